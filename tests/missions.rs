//! Tests the refusals, hints and proofs of missions on nine real processes.
//! docs/guides/missions.md takes a mission from its brief to its record.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::process::Stdio;
use std::thread::JoinHandle;

use redlatch_tests::binary;
use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::eventually;
use redlatch_tests::organism::{LAND_TIMEOUT_S, Organism};
use redlatch_tests::process::{Answer, command};

const FAILED: i32 = 1;
const USAGE: i32 = 2;
const REFUSED: i32 = 3;
const UNAVAILABLE: i32 = 4;

/// A landing, a test command, and the default acceptance by a person.
const BRIEF: &str = "goal = 'a file on the branch'\n\
    [[steps]]\nland = 'mission'\n\
    [[steps]]\ncommand = 'ls'\n";

/// Runs a mission command as this party. It must succeed.
#[track_caller]
fn mission(organism: &Organism, who: &str, arguments: &[&str]) -> serde_json::Value {
    let answer = organism.tool_as(who, &[], &[&["mission"], arguments].concat());
    assert_eq!(answer.code, Some(0), "{answer:#?}");
    answer.json()
}

/// Waits until a mission waits for this act. The journal itself makes the steps between.
fn wait_for(organism: &Organism, mission: &str, next: &str) {
    eventually(&format!("the mission waits for {next}"), STEP_TIMEOUT, || {
        let shown = organism.tool_as("agent", &[], &["mission", "next", mission]);
        let is_next = shown.code == Some(0) && shown.json()["next"] == next;
        is_next.then_some(())
    });
}

#[test]
fn refuses_unproven_steps_and_gives_hints_that_work() {
    let organism = Organism::start("missions");
    let incomplete = organism.file("incomplete.toml", "[[steps]]\ncommand = 'ls'\n");
    let refused = organism.tool_as("agent", &[], &["mission", "new", &incomplete]);
    refused.assert_exit(USAGE, &["goal is missing"]);

    let brief = organism.file("brief.toml", BRIEF);
    let proposed = mission(&organism, "agent", &["new", &brief]);
    assert_eq!(proposed["mission"], "m1");
    let event = proposed["event_id"].as_str().expect("an id");
    let repeated = mission(&organism, "agent", &["new", &brief, "--event-id", event]);
    assert_eq!(repeated, proposed);
    mission(&organism, "agent", &["close", "m1", "--draft"]);

    let author = organism.author("mission");
    let commit = author.commit("a");
    author.land(&commit, LAND_TIMEOUT_S).assert_exit(0, &[]);
    prove_readiness(&organism, &commit);
    let user = User(&organism);
    user.follows_hints_about_an_open_mission();
    user.follows_the_hint_about_a_stop();
    user.follows_hints_about_branches();
    user.follows_hints_about_commands();
    user.closes_cleanly();
    user.proves_refs(&commit);
    user.proves_files();
    user.proves_pages();
    user.follows_hints_about_limits();
}

/// A tool must work before a person can confirm the next mission.
fn prove_readiness(organism: &Organism, commit: &str) {
    let item = "[[steps]]\nphase = 'readiness'\ncommand = 'git --version'\n";
    let brief = organism.file("readiness.toml", &format!("{BRIEF}{item}"));
    mission(organism, "agent", &["new", &brief]);
    let confirm = ["mission", "confirm", "m2", "--yes"];
    let early = organism.tool_as("approver", &[], &confirm);
    let waits = "m2 is at step 1 and waits for `claim`";
    early.assert_exit(REFUSED, &["not_proven", waits]);
    mission(organism, "agent", &["claim", "m2", "--commit", commit]);
    let (repo, log) = (organism.path("work/mission"), organism.path("tool.log"));
    let verify = ["verify", "m2", "--repo", &repo, "--commit", commit, "--log", &log];
    mission(organism, "runner", &verify);
    wait_for(organism, "m2", "confirm");
    let confirmed = organism.tool_as("approver", &[], &confirm);
    confirmed.assert_exit(0, &["step 1, found: passed"]);
    wait_for(organism, "m2", "land");
}

/// Types mission commands in the work tree of the branch `mission`.
struct User<'a>(&'a Organism);

impl User<'_> {
    fn run_with(&self, who: &str, settings: &[(&str, &str)], line: &str) -> Answer {
        let mut tool = command(&binary("redlatch"));
        tool.current_dir(self.0.path("work/mission"));
        tool.env("REDLATCH_DIR", self.0.organism_folder());
        tool.envs(settings.iter().copied());
        tool.args(["--as", who, "-o", "json", "mission"]);
        Answer::of(tool.args(line.split(' ')))
    }

    #[track_caller]
    fn ok(&self, who: &str, line: &str) -> serde_json::Value {
        let answer = self.run_with(who, &[], line);
        answer.assert_exit(0, &[]);
        answer.json()
    }

    #[track_caller]
    fn fails(&self, who: &str, line: &str, code: i32, words: &[&str]) {
        self.run_with(who, &[], line).assert_exit(code, words);
    }

    /// Provokes a refusal with this cause, and runs the command that its hint names as `helper`.
    #[track_caller]
    fn follows(&self, (who, line): (&str, &str), cause: &str, (helper, hinted): (&str, &str)) {
        let hint = format!("redlatch mission {hinted}");
        self.fails(who, line, REFUSED, &[cause, &hint]);
        let yes = if helper == "approver" { " --yes" } else { "" };
        self.ok(helper, &(hinted.replace(" N ", " 5 ") + yes));
    }

    fn git(&self, line: &str) {
        let arguments: Vec<&str> = line.split(' ').collect();
        redlatch_fakes::git::run(Path::new(&self.0.path("work/mission")), &arguments);
    }

    /// Proposes a mission whose first step shows its readiness, and so needs no slot. Returns its id.
    #[track_caller]
    fn draft(&self, step: &str) -> String {
        let brief = format!("{BRIEF}[[steps]]\nphase = 'readiness'\n{step}\n");
        let proposed = self.ok("agent", &format!("new {}", self.0.file("draft.toml", &brief)));
        proposed["mission"].as_str().expect("an id").to_owned()
    }

    /// Proposes a readback, and claims its expected value.
    #[track_caller]
    fn claims(&self, target: &str, expected: &str) -> String {
        let id = self.draft(&format!("read = '{target}'\nexpected = '{expected}'"));
        self.ok("agent", &format!("claim {id}"));
        id
    }

    /// What the record says about the runner's proof.
    #[track_caller]
    fn recorded(&self, id: &str) -> String {
        let shown = self.ok("agent", &format!("show {id}"));
        let mut events = shown["events"].as_array().expect("a list").iter();
        let proven = events.find(|it| it["change"] == "proven").expect("a proof");
        proven["note"].as_str().expect("a text").to_owned()
    }

    /// m1 has ended, and m2 waits for a landing.
    fn follows_hints_about_an_open_mission(&self) {
        let agent = |line| ("agent", line);
        self.follows(agent("claim m1"), "m1 has ended", agent("show m1"));
        self.follows(agent("show m99"), "no mission m99", agent("list"));
        self.follows(("runner", "verify m2"), "a landing", agent("next m2"));
        self.follows(("approver", "answer m2 --yes"), "`land`", agent("next m2"));
        self.follows(agent("resolve m2 9"), "no open branch 9", agent("show m2"));
        let renew = format!("new {} --renew m2", self.0.path("readiness.toml"));
        self.follows(("agent", &renew), "m2 is open", agent("next m2"));
        for (who, line, cause) in [
            ("agent", "assign m2 agent", "the agent of m2 already"),
            ("agent", "assign m2 runner", "cannot do the work"),
            ("agent", "assign m2 stranger", "stranger is not enrolled"),
            ("operator", "spend m2 1 --for a", "agent is the agent of m2"),
            ("agent", "spend m2 0 --for a", "greater than 0"),
        ] {
            self.fails(who, line, REFUSED, &[cause]);
        }
        let more = "branch m2 --cause budget --kind spending --amount N --judge TARGET --claim TEXT";
        self.follows(agent("spend m2 5 --for a"), "0 is left", agent(more));
        // Any founder can answer, not only the one who has confirmed the brief.
        self.ok("deputy", "answer m2 --yes");
        wait_for(self.0, "m2", "land");
        self.ok("agent", "spend m2 5 --for a");
    }

    fn follows_the_hint_about_a_stop(&self) {
        let raise = ["red", "raise", "--scope", "mission:m2", "--reason", "a test"];
        self.0.tool(&raise).assert_exit(0, &[]);
        self.0.wait_until_stops_end("the mission is stopped");
        let words = ["a stop covers", "redlatch propose reset --cause TEXT"];
        self.fails("agent", "assign m2 operator", REFUSED, &words);
        self.0.propose_and_approve(&["reset", "--cause", "TEXT"]);
        self.ok("agent", "assign m2 operator");
        self.ok("operator", "assign m2 agent");
    }

    fn follows_hints_about_branches(&self) {
        let branch = |options| format!("branch m2 --cause flaky {options}");
        for (options, code, cause) in [
            ("--land refs/tags/v1", USAGE, "name one branch"),
            ("--read https://example.org/a --expected 2", USAGE, "and not example.org"),
            ("--command ls --verifier agent", USAGE, "no enrolled runner"),
            ("--command ls --kind undone", REFUSED, "another --kind"),
            ("--command ls --kind consent", REFUSED, "use --judge"),
        ] {
            self.fails("agent", &branch(options), code, &[cause]);
        }
        self.ok("agent", &branch("--land main"));
        let unblock = ("approver", "answer m2 --unblock 2 --reason TEXT");
        self.follows(("agent", "resolve m2 2 --park"), "interrupts", unblock);
        eventually("the work has left the branch", STEP_TIMEOUT, || {
            (self.ok("agent", "next m2")["contract"]["step"] == "2").then_some(())
        });
        self.fails("agent", "close m2", REFUSED, &["resolve m2 2", "--park"]);
        self.ok("agent", "resolve m2 2 --park");
        let cancel = ("approver", "close m2 --outcome cancelled --reason TEXT");
        self.follows(("agent", "close m2 --draft"), "only a person", cancel);
    }

    fn closes_cleanly(&self) {
        let brief = format!("{BRIEF}[[steps]]\nphase = 'reset'\nread = 'token'\nexpected = 'absent'\n");
        let open = |goal: &str| {
            let file = self.0.file("reset.toml", &brief.replace("a file", goal));
            let id = self.ok("agent", &format!("new {file}"))["mission"].as_str().expect("an id").to_owned();
            self.ok("approver", &format!("confirm {id} --yes"));
            wait_for(self.0, &id, "land");
            id
        };
        let id = open("a cleaned token");
        self.ok("agent", &format!("branch {id} --cause stuck --land main"));
        assert_eq!(self.ok("agent", &format!("give-up {id} --reason hopeless"))["result"], "asked");
        self.ok("agent", &format!("note {id} meanwhile"));
        self.run_with("approver", &[], &format!("answer {id} --yes"))
            .assert_exit(0, &["hopeless", "after its cleanup"]);
        self.ok("agent", &format!("claim {id} --absent"));
        self.ok("runner", &format!("verify {id} --folder {}", self.0.path("")));
        assert_eq!(self.ok("agent", &format!("show {id}"))["state"], "failed");

        let id = open("a waived token");
        let close = format!("close {id} --outcome cancelled --reason TEXT --yes");
        assert_eq!(self.ok("approver", &close)["result"], "closing");
        let waive = format!("close {id} --outcome cancelled --waive-cleanup --reason TEXT");
        self.follows(("approver", &close), "no more work", ("approver", &waive));
        let shown = self.ok("agent", &format!("show {id}"));
        assert!(shown["state"] == "cancelled" && shown.to_string().contains("has waived reset step 4"), "{shown:#}");
    }

    fn follows_hints_about_commands(&self) {
        let id = self.draft("command = 'grep b a | wc -l'");
        let (verify, next) = (format!("verify {id}"), format!("next {id}"));
        self.follows(("runner", &verify), "claim first", ("agent", &next));
        self.fails("agent", &format!("claim {id}"), USAGE, &["--commit HEAD"]);
        self.ok("agent", &format!("claim {id} --commit HEAD"));
        self.fails("operator", &verify, REFUSED, &["verified by: runner"]);
        let elsewhere = format!("{verify} --repo {}", self.0.path("organism"));
        self.fails("runner", &elsewhere, USAGE, &["--repo"]);
        let rewritten = "{ grep b a || true; }";
        self.fails("runner", &verify, FAILED, &["inside a pipe", rewritten]);

        let id = self.draft(&format!("command = '{rewritten} | wc -l'"));
        self.ok("agent", &format!("claim {id} --commit main"));
        self.git("commit -q --allow-empty -m later");
        let verify = format!("verify {id} --commit HEAD");
        self.fails("runner", &verify, REFUSED, &["leave out --commit"]);
        self.ok("runner", &format!("verify {id}"));
        wait_for(self.0, &id, "confirm");
        self.ok("agent", &format!("close {id} --draft"));
    }

    /// The gated repository has `commit` on the branch `mission`. The work tree has no such branch.
    fn proves_refs(&self, commit: &str) {
        let bare = self.0.bare().canonicalize().expect("it exists");
        let bare = bare.display().to_string();
        let configured = [("REDLATCH_MISSIONS__REPOSITORIES__DEMO", bare.as_str())];
        let verify = format!("verify {}", self.claims("refs/heads/mission", "absent"));
        for line in [&verify, &format!("{verify} --repo .")] {
            self.fails("runner", line, REFUSED, &["missions.repositories.demo"]);
        }
        let present = self.run_with("runner", &configured, &verify);
        present.assert_exit(REFUSED, &["the runner read `present`"]);

        let id = self.claims("refs/heads/gone", "absent");
        let proven = self.run_with("runner", &configured, &format!("verify {id}"));
        proven.assert_exit(0, &[]);
        let seen = format!("absent, read from refs/heads/gone in {bare}");
        assert_eq!(self.recorded(&id), seen);
        let id = self.claims("refs/heads/gone", "absent");
        self.ok("runner", &format!("verify {id} --repo file://{bare}"));

        self.git(&format!("tag -a -m v1 release/v1 {commit}"));
        let id = self.claims("refs/tags/release/v1", commit);
        self.ok("runner", &format!("verify {id}"));
        let id = self.claims("refs/tags/release", commit);
        self.fails("runner", &format!("verify {id}"), REFUSED, &["folder of refs"]);
    }

    fn proves_files(&self) {
        let id = self.draft("read = 'status'\nexpected = '2.0'");
        let (claim, status) = (format!("claim {id}"), self.0.file("status", "2.0\nup 1\n"));
        self.follows(("agent", &format!("{claim} --absent")), "expects `2.0`", ("agent", &claim));
        self.ok("agent", &format!("{claim} --file {status}"));
        self.fails("runner", &format!("verify {id}"), REFUSED, &["--folder"]);
        let verify = format!("verify {id} --folder {}", self.0.path(""));
        self.0.file("status", "2.0\nup 2\n");
        self.follows(("runner", &verify), "other content", ("agent", &claim));
        self.0.file("status", "1.9\nup 3\n");
        self.fails("runner", &verify, REFUSED, &["the runner read `1.9`"]);
        self.0.file("status", "2.0\nup 4\n");
        self.ok("runner", &verify);
    }

    fn proves_pages(&self) {
        let (site, server) = site_without_pages(3);
        let id = self.claims(&format!("{site}/@acme/token"), "absent");
        self.fails("runner", &format!("verify {id}"), REFUSED, &["--host 127.0.0.1"]);
        let verify = format!("verify {id} --host 127.0.0.1");
        self.fails("runner", &verify, REFUSED, &["want of a login", "--public"]);
        self.ok("runner", &format!("{verify} --public {site}"));
        assert!(self.recorded(&id).ends_with("404 Not Found without a login"));

        // The same server is now the proxy, and refuses the tunnel.
        let id = self.claims(&site.replace("http:", "https:"), "2.0");
        let proxy = [("HTTPS_PROXY", site.as_str()), ("NO_PROXY", ""), ("no_proxy", "")];
        let verify = format!("verify {id} --host 127.0.0.1");
        let unreached = self.run_with("runner", &proxy, &verify);
        unreached.assert_exit(UNAVAILABLE, &["HTTPS_PROXY"]);
        let requests = server.join().expect("no panic");
        assert!(requests[2].starts_with("CONNECT 127.0.0.1:"), "{requests:?}");
    }

    fn follows_hints_about_limits(&self) {
        let step = format!("[[steps]]\ncommand = 'ls'\nclaim = '{}'\n", "c".repeat(900));
        let large = self.0.file("large.toml", &(BRIEF.to_owned() + &step.repeat(100)));
        let words = ["limit_exceeded: the brief has", "the limit is 65536"];
        self.fails("agent", &format!("new {large}"), REFUSED, &words);
        // Proposals at the same time compete for the next number.
        let new = format!("new {}", self.0.path("brief.toml"));
        let listed = self.ok("agent", "list");
        let drafts = listed["missions"].as_array().expect("a list").len();
        let propose = |tool: &mut std::process::Command| {
            tool.env("REDLATCH_DIR", self.0.organism_folder());
            tool.arg("mission").args(new.split(' '));
            tool.stdout(Stdio::null()).stderr(Stdio::piped());
            tool.spawn().expect("it starts")
        };
        let tools = (drafts..16).map(|_| propose(&mut command(&binary("redlatch"))));
        for tool in tools.collect::<Vec<_>>() {
            let output = tool.wait_with_output().expect("it ends");
            assert!(output.status.success(), "{output:?}");
        }
        self.fails("agent", &new, REFUSED, &["16 missions", "close M --draft"]);
        self.ok("agent", "close m3 --draft");
        self.ok("agent", &new);
    }
}

/// Starts a server on this machine that answers this many requests with 404. Returns its URL, and
/// the first line of each request.
fn site_without_pages(requests: usize) -> (String, JoinHandle<Vec<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("bound");
    let server = std::thread::spawn(move || {
        let mut first_lines = Vec::new();
        for mut stream in listener.incoming().flatten().take(requests) {
            let mut head = BufReader::new(&stream).lines().map_while(Result::ok);
            first_lines.extend(head.next());
            assert!(head.any(|line| line.is_empty()), "the request is cut off");
            let answer = b"HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n";
            stream.write_all(answer).expect("sent");
        }
        first_lines
    });
    (format!("http://{address}"), server)
}
