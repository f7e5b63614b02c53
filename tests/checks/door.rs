//! An agent's tools on a real organism: restarts, repeats, stops and outages. tests/interop/agents.sh runs other
//! people's clients.

mod dry_run;
mod stopped;

use std::io::{BufRead, BufReader, Read};
use std::net::TcpStream;
use std::process::{Child, ChildStdout, Stdio};

use redlatch_base::Ignore;
use redlatch_client::{Client, ClientConfig};
use redlatch_journal::IndexKey;
use redlatch_types::Canonical;
use redlatch_types::event::Event;
use redlatch_types::records::Ingress;

use super::*;

/// The exit code that blocks a host's tool call.
const BLOCKED: i32 = 2;
const DONE: &str = r#""state":"done""#;

/// A running `redlatch mcp`, and its host.
struct Mcp {
    child: Child,
    answers: BufReader<ChildStdout>,
}

impl Mcp {
    fn start(clone: &Checkout) -> Mcp {
        Mcp::of(&mut clone.command("agent", "mcp --wait 0"))
    }

    fn with_few_tools(clone: &Checkout) -> Mcp {
        Mcp::of(&mut clone.command("agent", "mcp --wait 0 --few-tools"))
    }

    fn lists(&mut self, tool: &str) -> bool {
        let answer = self.ask("tools/list", "{}");
        answer["result"]["tools"].as_array().expect("a list").iter().any(|it| it["name"] == tool)
    }

    fn of(server: &mut Command) -> Mcp {
        let mut child = server.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
        let answers = BufReader::new(child.stdout.take().expect("a pipe"));
        let mut mcp = Mcp { child, answers };
        let client = json!({ "name": "test", "version": "1" });
        mcp.ask(
            "initialize",
            &json!({ "protocolVersion": "2025-11-25", "capabilities": {}, "clientInfo": client }).to_string(),
        );
        mcp.send(r#"{"jsonrpc":"2.0","method":"notifications/initialized"}"#);
        mcp
    }

    fn send(&mut self, line: &str) {
        writeln!(self.child.stdin.as_ref().expect("a pipe"), "{line}").expect("the server reads");
    }

    fn ask(&mut self, method: &str, parameters: &str) -> Value {
        self.send(&format!(r#"{{"jsonrpc":"2.0","id":1,"method":"{method}","params":{parameters}}}"#));
        let mut line = String::new();
        self.answers.read_line(&mut line).expect("an answer");
        serde_json::from_str(&line).expect("JSON")
    }

    fn call(&mut self, tool: &str, arguments: &Value) -> Value {
        let answer = self.ask("tools/call", &json!({ "name": tool, "arguments": arguments }).to_string());
        answer["result"]["structuredContent"].clone()
    }

    /// Repeats a call until its answer has `text`.
    #[track_caller]
    fn until(&mut self, tool: &str, arguments: &Value, text: &str) -> Value {
        eventually(text, STEP_TIMEOUT, || {
            let reply = self.call(tool, arguments);
            let is_found = reply.to_string().contains(text);
            assert!(is_found || reply["state"] != "refused", "{reply:#}");
            is_found.then_some(reply)
        })
    }
}

impl Drop for Mcp {
    fn drop(&mut self) {
        self.child.kill().and_then(|()| self.child.wait()).ignore("fails only if the process has ended");
    }
}

/// The tool finds a log with this line for HEAD, and for a branch at the same commit.
pub(super) fn check_log_has(clone: &Checkout, branch: &str, line: &str) {
    let mut mcp = Mcp::start(clone);
    for arguments in [json!({}), json!({ "commit": branch })] {
        assert_eq!(mcp.until("check_log", &arguments, line)["untrusted_data"]["outcome"], "failed");
    }
}

/// Runs the hook as a host does, for a shell command.
fn hook(clone: &Checkout, line: &str, command: &str) -> Answer {
    let call = clone.folder.with_extension("call");
    std::fs::write(&call, json!({ "tool_name": "Bash", "tool_input": { "command": command } }).to_string())
        .expect("writable");
    Answer::of(clone.command(&clone.subject, line).stdin(std::fs::File::open(call).expect("readable")))
}

#[test]
fn a_restarted_server_finishes_the_landing_that_persons_have_approved() {
    let (organism, clone) = checked_organism("mcp", &[]);
    let _runner = Runner::start(&organism, "runner", "runner");
    // The server also starts if the nodes are slow. Its input is closed, so it then ends with success.
    let refusal = || Some(Answer::of(&mut clone.command("operator", "mcp"))).filter(|it| it.code != Some(0));
    eventually("another key is refused", STEP_TIMEOUT, refusal).assert_exit(2, &["only an agent's key"]);
    // Persons decide a change of the check's own script.
    let commit = clone.commit("check.sh", "echo changed\n");
    let (mut first, mut second) = (Mcp::start(&clone), Mcp::start(&clone));
    let waiting = first.until("land", &json!({}), "Persons decide");
    let intent = &waiting["untrusted_data"]["intent"];
    assert_eq!(second.call("land", &json!({}))["untrusted_data"]["intent"], *intent);
    eventually("both connections are present", STEP_TIMEOUT, || {
        let present = clone.json("operator", "manifest")["present"].as_array()?.clone();
        let is_landing = |it: &&Value| it["subject"] == "agent" && it["ingress"] == "mcp" && it["activity"] == "land";
        (present.iter().filter(is_landing).count() == 2).then_some(())
    });

    drop((first, second));
    clone.approve();
    let mut restarted = Mcp::start(&clone);
    eventually("it lands without a call", STEP_TIMEOUT, || (clone.landed("main") == commit).then_some(()));
    let done = restarted.until("wait", &waiting["next"]["arguments"], "has landed");
    assert_eq!(done["untrusted_data"]["intent"], *intent);
    assert_eq!(done["untrusted_data"]["progress"], "landed");
    assert_eq!(restarted.until("land", &json!({}), "has landed"), done);

    assert_eq!(ingress(&organism, intent), Ingress::Mcp);

    bad_calls_are_refused(&mut restarted, &clone);
    the_next_call_names_the_refused_commit(&mut restarted, &clone);

    // Without the actuator the stop stays incomplete, and the landing goes on waiting.
    clone.commit("check.sh", "echo again\n");
    let waiting = restarted.until("land", &json!({ "rebase": true }), "Persons decide");
    organism.suspend("actuator");
    let raise = "red raise --scope subject:agent --reason drill";
    Answer::of(&mut clone.command("operator", raise));
    restarted.until("wait", &waiting["next"]["arguments"], "(pending): subject agent");
    organism.resume("actuator");
}

/// The channel that the frozen intent names, and that policies read.
fn ingress(organism: &Organism, intent: &Value) -> Ingress {
    let config = ClientConfig::read(&organism.organism_folder().join("clients/agent/client.toml"));
    let key = IndexKey::Frozen(intent.as_str().and_then(|it| it.parse().ok()).expect("a digest"));
    let leaf = async { Client::open(config.expect("valid")).expect("valid").leaf(&key).await };
    let (_, leaf) = tokio::runtime::Runtime::new().expect("a runtime").block_on(leaf).expect("a leaf");
    match Event::from_canonical(&leaf) {
        Ok(Event::Frozen { intent, .. }) => intent.ingress,
        other => panic!("{other:?}"),
    }
}

/// The agent works on while it waits. The advice must not land that work.
fn the_next_call_names_the_refused_commit(mcp: &mut Mcp, clone: &Checkout) {
    clone.git("reset -q --hard HEAD~1");
    let commit = clone.commit("outdated", "");
    let refused = mcp.until("land", &json!({ "key": "outdated" }), "stale_head");
    clone.commit("unfinished", "");
    assert_eq!(refused["next"]["arguments"], json!({ "commit": commit, "ref": "refs/heads/main", "rebase": true }));
    let done = mcp.until("land", &refused["next"]["arguments"], "has landed");
    let pull = done["untrusted_data"]["location"]["pull_command"].as_str();
    assert!(pull.is_some_and(|it| it.starts_with("git pull --rebase")), "{done}");
    let files = git(&clone.organism.join("repositories/demo.git"), &["ls-tree", "--name-only", "main"]);
    assert!(files.contains("outdated") && !files.contains("unfinished"), "{files}");
}

fn bad_calls_are_refused(mcp: &mut Mcp, clone: &Checkout) {
    let commit = clone.commit("keyed", "");
    mcp.until("land", &json!({ "key": "one" }), "has landed");
    assert_eq!(mcp.call("land", &json!({ "key": "one", "ref": "topic" }))["code"], "idempotency_conflict");
    for arguments in [json!({ "commit": "--all" }), json!({ "ref": "a; b" }), json!({ "approve": true })] {
        let refused = mcp.call("land", &arguments);
        assert_eq!(refused["code"], "usage", "{arguments}");
        let name = arguments.as_object().and_then(|it| it.keys().next()).expect("an argument");
        assert!(refused.to_string().contains(&format!("argument `{name}`")), "{refused}");
    }
    mcp.until("land", &json!({ "key": "one", "rebase": null }), "has landed");
    for fact in [r#"{"branch":"refs/heads/main","checks":""#, "all branches and tags", "*: sh check.sh", r#""yours":["#]
    {
        mcp.until("status", &json!({}), fact);
    }
    let repeated = mcp.ask("tools/call", r#"{"name":"land","arguments":{"ref":"topic","ref":"main"}}"#);
    let long = mcp.ask("tools/call", &json!({ "name": "x".repeat(2 << 20) }).to_string());
    assert_eq!([&repeated["error"]["code"], &long["error"]["code"]], [-32600; 2]);
    assert_eq!(long["id"], 1);

    let brief = |goal: &str| json!({ "key": "two", "brief": format!("goal = '{goal}'\n[[steps]]\nland = 'main'") });
    for _ in 0..2 {
        mcp.until("mission_new", &brief("first"), "m1");
    }
    assert_eq!(mcp.call("mission_new", &brief("second"))["code"], "idempotency_conflict");
    assert_eq!(clone.landed("main"), commit);
}

#[test]
fn the_hook_blocks_pushes_and_all_calls_during_a_stop_or_an_outage() {
    let (mut organism, clone) = checked_organism("hook", &["second"]);
    let (claude, cursor) = ("hook claude --within 50", "hook cursor --within 50");
    for (options, untracked) in [("--hook", "?? CLAUDE.md"), ("--undo", "")] {
        clone.run(&format!("attach claude {options}")).assert_exit(0, &[]);
        assert_eq!(clone.git("status --porcelain"), untracked);
        let servers = std::fs::read_to_string(clone.folder.join(".mcp.json")).unwrap_or_default();
        assert_eq!(servers.contains("--few-tools"), options == "--hook");
    }
    hook(&clone, claude, "git status").assert_exit(0, &[]);
    assert_eq!(hook(&clone, cursor, "ls").json()["permission"], "allow");
    hook(&clone, claude, "git push").assert_exit(BLOCKED, &["`land`"]);
    clone.run(claude).assert_exit(BLOCKED, &["description of the call"]);
    eventually("an agent without a mission gets no tool for one", STEP_TIMEOUT, || {
        (!Mcp::with_few_tools(&clone).lists("mission_next")).then_some(())
    });
    every_tool_names_the_runner_that_has_never_run(&organism, &clone);

    clone.json("operator", "red raise --scope subject:second --reason drill");
    eventually("the stop of another subject is complete", STEP_TIMEOUT, || {
        let stops = organism.status()["stops"].to_string();
        (stops.contains("freeze") && hook(&clone, claude, "ls").code == Some(0)).then_some(())
    });
    clone.json("operator", "red raise --scope repository:demo --reason drill");
    eventually("the stop covers the agent", STEP_TIMEOUT, || {
        hook(&clone, claude, "ls").err.contains("repository:demo is stopped").then_some(())
    });
    let denied = hook(&clone, cursor, "ls");
    assert_eq!((denied.code, &denied.json()["permission"]), (Some(BLOCKED), &json!("deny")));

    the_brain_leads_from_a_task_to_a_candidate(&mut Mcp::start(&clone), &clone);
    the_brain_can_be_missing_or_slow(&organism, &clone);

    organism.kill_all();
    hook(&clone, "hook claude", "ls").assert_exit(BLOCKED, &["is unknown"]);
    let mut mcp = Mcp::with_few_tools(&clone);
    assert!(mcp.lists("mission_next") && !mcp.lists("recall"));
    let status = mcp.call("status", &json!({}));
    assert_eq!(status["state"], "unavailable", "{status:#}");
    assert!(status["untrusted_data"]["stops"] == "unknown" && status["untrusted_data"]["facts"].is_null());
    let whole = mcp.call("status", &json!({ "manifest": true }));
    assert_eq!(whole["untrusted_data"]["facts"][0]["freshness"], "unknown");
    mcp.until("more", &json!({ "tool": "recall" }), "input_schema");
    mcp.until("remember", &json!({ "text": "outage" }), DONE);
    let notes = mcp.until("more", &json!({ "tool": "recall", "arguments": {} }), "outage");
    assert_eq!(notes["untrusted_data"]["records"][0]["author"], "agent");
}

fn every_tool_names_the_runner_that_has_never_run(organism: &Organism, clone: &Checkout) {
    const SILENT: &str = "the runner second for the check lint is silent";
    organism.propose_and_approve(&["check", "lint", "--command", "ls", "--runner", "second"]);
    let status = Mcp::start(clone).until("status", &json!({}), SILENT);
    assert_eq!(status["state"], "unavailable", "{status:#}");
    // A call of `doctor` with the runner's own key is no sign that the runner runs.
    let [of_agent, of_runner] = ["agent", "second"].map(|it| {
        let folder = organism.path(&format!("organism/clients/{it}"));
        format!("doctor --folder {folder}")
    });
    for words in ["status", "manifest", &of_agent, &of_runner] {
        eventually(words, STEP_TIMEOUT, || clone.run(words).out.contains(SILENT).then_some(()));
    }
}

fn the_brain_leads_from_a_task_to_a_candidate(mcp: &mut Mcp, clone: &Checkout) {
    binary("redlatch-brain");
    let head = clone.commit("leap.py", "def is_leap(year):\n    return year % 4 == 0\n");
    clone.commit("days.py", "from leap import is_leap\nis_leap(2000)\n");
    let north = mcp.until("north", &json!({ "task": "Repair is_leap" }), DONE);
    assert_eq!(north["next"]["tool"], "context", "{north:#}");
    assert_eq!(north["untrusted_data"]["hit_rate"]["tasks"], 0, "{north:#}");
    let context = mcp.until("context", &north["next"]["arguments"], DONE);
    assert!(context["untrusted_data"].to_string().contains("year % 4"));
    mcp.until("impact", &json!({ "target": "is_leap" }), "days.py");
    let short = context["untrusted_data"]["hits"][0]["anchor"]["commit"].as_str().expect("a commit");
    assert_eq!(short, &clone.git("rev-parse HEAD")[..12]);
    mcp.until("impact", &json!({ "target": format!("{head}..{short}") }), DONE);
    let unknown = mcp.until("seek", &json!({ "words": "no_such_name" }), DONE);
    assert_eq!(unknown["untrusted_data"]["verdict"], "abstain");

    std::fs::write(clone.folder.join("leap.py"), "").expect("writable");
    mcp.until("impact", &json!({ "target": "HEAD..WORKTREE" }), "days.py");
    assert!(clone.run("brain impact --worktree").out.contains("days.py"));
    let patch = json!({ "patch": clone.git("diff") + "\n", "message": "Empty it" });
    assert!(mcp.until("apply", &patch, r#""state":"refused""#).to_string().contains("leap.py"));
    mcp.until("prove", &json!({ "target": "leap.py" }), DONE);
    let applied = mcp.until("apply", &patch, DONE);
    let commit = applied["untrusted_data"]["candidate"]["commit"].as_str();
    let grandparent = format!("rev-parse {}~2", commit.expect("a commit"));
    assert_eq!(clone.git(&grandparent), head);

    let found = clone.json("agent", "brain seek is_leap --at HEAD");
    assert_eq!(found["hits"][0]["anchor"]["path"], "leap.py");
    let with_dir = |words: &[&str]| {
        let mut tool = command(&binary("redlatch"));
        tool.current_dir(&clone.folder).arg("--dir");
        Answer::of(tool.arg(&clone.organism).arg("brain").args(words))
    };
    with_dir(&["north", "is_leap", "--at", "HEAD"]).assert_exit(0, &["next: redlatch --dir "]);
    with_dir(&["prove", "leap.py"]).assert_exit(0, &[]);
    clone.git("diff --output=.git/fix.patch");
    with_dir(&["apply", ".git/fix.patch", "-m", "Empty it"])
        .assert_exit(0, &["next: redlatch --dir ", " land --commit "]);
    clone.git("checkout -q -- leap.py");
    clone.run("brain --help").assert_exit(0, &[]);
    clone.run("brain seek").assert_exit(2, &[]);
}

/// A copy of the tool has no brain beside it. Later a slow one is on its PATH.
fn the_brain_can_be_missing_or_slow(organism: &Organism, clone: &Checkout) {
    let copy = organism.path("redlatch");
    let mut copying = command(Path::new("cp"));
    Answer::of(copying.arg(binary("redlatch")).arg(&copy)).assert_exit(0, &[]);
    let tool = |line: &str| {
        let mut tool = command(Path::new(&copy));
        tool.current_dir(&clone.folder).args(line.split(' '));
        tool.env("REDLATCH_DIR", &clone.organism).env("PATH", organism.path(""));
        tool
    };
    let missing = Answer::of(&mut tool("brain seek is_leap -o json"));
    missing.assert_exit(1, &["cargo install"]);
    assert_eq!(missing.json()["error"]["code"], "error");
    let (mut mcp, words) = (Mcp::of(&mut tool("mcp --wait 0")), json!({ "words": "is_leap" }));
    mcp.until("seek", &words, "cargo install");
    mcp.until("status", &json!({}), r#""state":"stopped""#);

    let (starts, brain) = (organism.path("starts"), binary("redlatch-brain"));
    let hold = organism.file("hold", "");
    let script = format!(
        "#!/bin/sh\nPATH='{}'\necho >>{starts}\nwhile [ -e {hold} ]; do sleep 0.1; done\nexec {} \"$@\"\n",
        std::env::var("PATH").expect("a PATH"),
        brain.display()
    );
    let slow = organism.file("redlatch-brain", &script);
    Answer::of(command(Path::new("chmod")).args(["+x", &slow])).assert_exit(0, &[]);
    let waiting = mcp.until("seek", &words, r#""state":"waiting""#);
    assert_eq!(waiting["next"]["arguments"], words);
    mcp.until("north", &json!({ "task": "never starts" }), "has the id q2");
    mcp.until("jobs", &json!({}), r#""kind":"seek","state":"running""#);
    mcp.until("jobs", &json!({ "id": "q2", "cancel": true }), r#""state":"cancelled""#);
    std::fs::remove_file(hold).expect("a file");
    mcp.until("seek", &words, "leap.py");
    assert_eq!(std::fs::read(starts).expect("a file"), b"\n");
}

/// A running `redlatch serve`.
struct Rest {
    server: Landing,
    port: u16,
    token: String,
}

impl Rest {
    /// Sends a request with the token. `headers` ends with a line break, unless it is empty.
    fn send(&self, line: &str, headers: &str, body: &str) -> TcpStream {
        let mut stream = TcpStream::connect(("127.0.0.1", self.port)).expect("the server listens");
        stream.set_read_timeout(Some(STEP_TIMEOUT)).expect("a timeout");
        let length = if body.is_empty() { String::new() } else { format!("Content-Length: {}\r\n", body.len()) };
        let request = format!(
            "{line} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {}\r\n{length}{headers}\r\n{body}",
            self.token
        );
        stream.write_all(request.as_bytes()).expect("the server reads");
        stream
    }

    /// The status and the body of the answer.
    fn post(&self, name: &str, headers: &str, body: &str) -> (u16, Value) {
        let mut answer = String::new();
        self.send(&format!("POST /v1/{name}"), headers, body).read_to_string(&mut answer).expect("an answer");
        let (head, body) = answer.split_once("\r\n\r\n").expect("a body");
        (head[9..12].parse().expect("a status"), serde_json::from_str(body).expect("JSON"))
    }
}

#[test]
fn rest_lands_once_for_a_key_and_streams_from_a_cursor_beside_slow_callers() {
    let (organism, clone) = checked_organism("rest", &[]);
    let _runner = Runner::start(&organism, "runner", "runner");
    let (port, file) = (free_port(), organism.path("token"));
    let serve = |address: &str| clone.command("agent", &format!("serve --token-file {file} --listen {address}:{port}"));
    Answer::of(&mut serve("0.0.0.0")).assert_exit(2, &["needs TLS"]);
    let mut server = Landing(Process::start(&mut serve("127.0.0.1"), Path::new(&organism.path("serve.log"))));
    server.wait_for("Ctrl-C");
    let token = std::fs::read_to_string(&file).expect("a token").trim().to_owned();
    let mut rest = Rest { server, port, token };
    let _never_read = rest.send("GET /v1/events?cursor=0", "", "");
    let mut never_written = rest.send("POST /v1/land", "Content-Length: 2\r\n", "");

    let (commit, key) = (clone.commit("by-rest", ""), "Idempotency-Key: one\r\n");
    let landed = eventually("it lands", STEP_TIMEOUT, || Some(rest.post("land", key, "{}")).filter(|it| it.0 != 202));
    assert_eq!((landed.0, clone.landed("main")), (200, commit), "{landed:#?}");
    assert_eq!(rest.post("land", key, "{}"), landed);
    for (headers, body, status) in [
        (key, r#"{"ref":"topic"}"#, 409),
        ("", r#"{"ref":"a","ref":"b"}"#, 400),
        ("", r#"{"ref":"-a"}"#, 422),
        ("Origin: https://example.org\r\n", "", 403),
        ("Content-Length: 9000000\r\n", "", 413),
    ] {
        assert_eq!(rest.post("land", headers, body).1["status"], status, "{headers}{body}");
    }

    clone.commit("after-the-key", "");
    assert_eq!(rest.post("land", key, "{}").1["status"], 409, "the key must not report the new commit as landed");

    let page = rest.post("journal", "", r#"{"cursor":"1","limit":2}"#).1;
    assert_eq!(page["next"]["arguments"]["cursor"], "3");
    let status = rest.post("status", "", "{}").1;
    assert_eq!(status["untrusted_data"]["manifest_sha256"].as_str().map(str::len), Some(64), "{status}");
    let stream = BufReader::new(rest.send("GET /v1/events?cursor=0", "Last-Event-ID: 1\r\n", ""));
    let first = stream
        .lines()
        .map_while(Result::ok)
        .find_map(|it| serde_json::from_str::<Value>(it.strip_prefix("data: ")?).ok());
    assert_eq!(first.as_ref(), Some(&page["untrusted_data"]["events"][1]));
    let mut late = String::new();
    never_written.read_to_string(&mut late).expect("an answer");
    assert!(late.starts_with("HTTP/1.1 408"), "{late}");
    logs_refusals_without_secrets_and_within_a_limit(&mut rest);
}

fn logs_refusals_without_secrets_and_within_a_limit(rest: &mut Rest) {
    let _malformed = rest.send("GET /", "no header\r\n", "");
    rest.server.wait_for("refused a connection from 127.0.0.1: invalid HTTP header");
    let token = std::mem::replace(&mut rest.token, "secret".to_owned());
    eventually("the log reaches its limit", STEP_TIMEOUT, || {
        assert_eq!(rest.post("land?secret", "", "").0, 401);
        rest.server.0.output().contains("are not logged").then_some(())
    });
    rest.token.clone_from(&token);
    assert_eq!(rest.post("absent", "", "").0, 404);
    rest.server.wait_for("refused POST /v1/absent");
    let log = rest.server.0.output();
    for cause in
        ["401 Unauthorized: Send", "403 Forbidden: A request with Origin", "409 Conflict: ", "400 Bad Request\n"]
    {
        assert!(log.contains(&format!("refused POST /v1/land from 127.0.0.1: {cause}")), "no {cause} in {log}");
    }
    assert!(![token.as_str(), "secret", "/v1/status"].iter().any(|it| log.contains(it)), "{log}");
}

#[test]
fn a_tool_answers_although_its_work_never_ends() {
    let organism = Organism::start("hung");
    let clone = Checkout::new(organism.path("work/hung").into(), organism.organism_folder());
    let git = organism.file("git", "#!/bin/sh\nwhile [ -e \"$0\" ]; do /bin/sleep 1; done\n");
    Answer::of(command(Path::new("chmod")).args(["+x", &git])).assert_exit(0, &[]);
    let mut mcp = Mcp::of(clone.command("agent", "mcp").env("PATH", organism.path("")));
    let reply = mcp.until("land", &json!({}), "has not ended in time");
    assert_eq!(reply["state"], "unknown");
}
