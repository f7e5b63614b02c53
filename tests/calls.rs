//! Guarded calls with a real effector: decisions, bad input, stops, crashes and a recovery. tests/interop/calls.sh runs
//! the shipped definitions.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use redlatch_base::transport::Dialer;
use redlatch_base::{PeerIdentity, Role};
use redlatch_client::{Client, ClientConfig};
use redlatch_proto::v1::InputRequest;
use redlatch_proto::v1::effector_client::EffectorClient;
use redlatch_tests::cluster::{STEP_TIMEOUT, free_port};
use redlatch_tests::organism::{LAND_TIMEOUT_S, Organism};
use redlatch_tests::process::{Answer, Process, command, page};
use redlatch_tests::steps::Failpoints;
use redlatch_tests::{binary, eventually};
use redlatch_types::Digest;
use rustix::process::Signal;
use serde_json::Value;
use tokio::runtime::Runtime;

const USAGE: i32 = 2;
const REFUSED: i32 = 3;
const UNAVAILABLE: i32 = 4;
const UNKNOWN: i32 = 5;
const TOKEN: &str = "the-token-of-the-operator";

/// Each start leaves a line in `starts`. The first word says what the program does then.
const SCRIPT: &str = r#"#!/bin/sh
[ "$1" = check ] && { grep -qx "$2" "$OUT/starts" && exit 0 || exit 3; }
echo "$1" >>"$OUT/starts"
case "$1" in
held*) until [ -e "$OUT/$1" ] || [ ! -d "$OUT" ]; do sleep 0.1; done ;;
endless) exec yes "$TOKEN" ;;
long) yes "$TOKEN" | head -c 3000000; exit 1 ;;
broken) exit 7 ;;
after) exec printf %s "$IDEMPOTENCY_KEY" ;;
esac
echo "token $TOKEN, input $(cat "${2:-/dev/null}"), leaked ${REDLATCH_LEAK:-nothing}"
"#;

/// The actions: name, and settings besides the usual ones.
const ACTIONS: [(&str, &str); 7] = [
    (
        "refund",
        "command = ['./run.sh', '{word}']\narguments.note.default = 'a'\nonce_within = '1h'\nidentified_by = ['word']",
    ),
    ("reading", "command = ['./run.sh', '{word}']\nchanges_nothing = true"),
    ("deploy", "command = ['./run.sh', '{word}', '{file}']\ninputs.file = { file = 'f', bytes_max = 100 }"),
    ("plain", "command = ['./run.sh', '{word}']"),
    ("checked", "command = ['./run.sh', '{word}']\ncheck = ['./run.sh', 'check', '{word}']"),
    ("stoppable", "command = ['./run.sh', '{word}']\non_red = 'interrupt'"),
    ("short", "command = ['./run.sh', '{word}']\nseconds_max = 1\nchanges_nothing = true"),
];

/// An organism with an admitted effector, whose realm is `ops`.
struct Ops {
    organism: Organism,
    folder: PathBuf,
    effector: Option<Process>,
}

impl Ops {
    fn of(organism: Organism) -> Ops {
        let realm = format!("ops=127.0.0.1:{}", free_port());
        let admit = ["admit", "effector", "--new", "effector", "--realm", &realm, "--for", "agent"];
        organism.tool_as("operator", &[], &admit).assert_exit(0, &[]);
        let folder = organism.organism_folder().join("clients/effector");
        let mut ops = Ops { organism, folder, effector: None };
        let usual =
            format!("arguments.word = {{}}\ncredentials = ['TOKEN']\nenvironment.OUT = '{}'", ops.folder.display());
        let tables =
            ACTIONS.map(|(name, own)| format!("[actions.{name}]\nresource = 'calls/{name}'\n{usual}\n{own}\n"));
        for (name, content) in [
            ("actions/all.toml", &tables.concat()[..]),
            ("actions/run.sh", SCRIPT),
            ("credentials/TOKEN", TOKEN),
            ("starts", ""),
        ] {
            ops.write(name, content);
        }
        ops.start();
        ops.await_answers();
        ops
    }

    fn write(&self, name: &str, content: &str) {
        let (path, fresh) = (self.folder.join(name), self.folder.join("fresh"));
        fs::create_dir_all(path.parent().expect("a folder")).expect("writable");
        fs::write(&fresh, content).expect("writable");
        fs::set_permissions(&fresh, fs::Permissions::from_mode(0o600)).expect("own file");
        fs::rename(fresh, path).expect("writable");
    }

    fn failpoints(&self) -> Failpoints {
        Failpoints::of(self.folder.clone())
    }

    fn spawn(&self, folder: &Path) -> Process {
        let mut effector = command(&binary("redlatch-failpoints"));
        effector.arg(folder).arg("effector").arg(folder.join("gate.toml")).env("REDLATCH_LEAK", "all");
        Process::start(&mut effector, &folder.join("log"))
    }

    /// Kills the effector if it runs, and starts it.
    fn start(&mut self) {
        self.kill();
        self.effector = Some(self.spawn(&self.folder));
    }

    fn kill(&mut self) {
        if let Some(mut effector) = self.effector.take() {
            effector.kill();
        }
    }

    fn await_answers(&self) {
        eventually("the effector answers", STEP_TIMEOUT, || {
            self.agent("effect actions").out.contains("ops:calls/deploy").then_some(())
        });
    }

    fn agent(&self, line: &str) -> Answer {
        self.organism.tool_as("agent", &[], &Vec::from_iter(line.split(' ')))
    }

    /// Proposes a call that persons decide. Returns its intent.
    #[track_caller]
    fn propose(&self, call: &str) -> String {
        let answer = eventually("the call is proposed", STEP_TIMEOUT, || {
            let answer = self.agent(&format!("effect call {call} --wait 0"));
            assert_eq!(answer.code, Some(UNAVAILABLE), "{answer:#?}");
            Some(answer.json()).filter(|it| it["intent"].is_string())
        });
        assert_eq!(answer["decided_by"], "HUMAN");
        text(&answer["intent"])
    }

    #[track_caller]
    fn approved(&self, call: &str) -> String {
        let intent = self.propose(call);
        self.organism.approve("approver", &intent).assert_exit(0, &[]);
        intent
    }

    fn wait(&self, intent: &str) -> Answer {
        self.agent(&format!("effect wait {intent} --wait 300"))
    }

    fn starts(&self, word: &str) -> usize {
        let starts = fs::read_to_string(self.folder.join("starts")).expect("readable");
        starts.lines().filter(|it| *it == word).count()
    }

    fn await_start(&self, word: &str) {
        eventually("the program starts", STEP_TIMEOUT, || (self.starts(word) > 0).then_some(()));
    }

    fn await_step(&self, step: &str) {
        eventually(step, STEP_TIMEOUT, || self.failpoints().is_reached(step).then_some(()));
    }

    /// Waits until the effector has finished with its calls, so that none reaches the next failpoint.
    fn await_idle(&self) {
        let config: toml::Table =
            fs::read_to_string(self.folder.join("gate.toml")).expect("readable").parse().expect("TOML");
        let address = config["diagnostics"].as_str().and_then(|it| it.parse().ok()).expect("an address");
        eventually("the effector is idle", STEP_TIMEOUT, || {
            let is_ready = page(address, "/readyz")?.0 == 200;
            (is_ready && page(address, "/metrics")?.1.contains("open_calls_count 0")).then_some(())
        });
    }

    fn raise(&self, scope: &str) {
        self.organism
            .tool_as("operator", &[], &["red", "raise", "--scope", scope, "--reason", "drill"])
            .assert_exit(0, &[]);
        self.organism.wait_until_stops_end(scope);
    }

    /// Follows the hint after an unknown outcome.
    fn resolve(&self, unknown: &Answer) {
        let hint = text(&unknown.json()["error"]["hint"]);
        let (_, line) = hint.split_once("redlatch propose ").expect("a command");
        let status = self.organism.status();
        assert!(line.contains(&text(&status["unresolved"][0]["transaction"])), "{status:#?}");
        assert_ne!(status["state"], "green");
        self.organism.propose_and_approve(&Vec::from_iter(line.split(' ')));
    }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("no text: {value}")).to_owned()
}

#[test]
fn persons_approve_the_exact_call_and_the_agent_gets_the_masked_output() {
    let mut ops = Ops::of(Organism::start("calls"));
    let call = format!("deploy --arg word=one --input file={}", ops.organism.file("input", "approved"));
    let intent = ops.propose(&call);
    assert_eq!(ops.propose(&call), intent);
    let waited = ops.agent(&format!("effect call {call} --wait 0")).json();
    assert_eq!(waited["error"]["retry_is_safe"], false, "{waited:#}");
    ops.agent(&format!("effect call {call} --event-id {}", "cd".repeat(32))).assert_exit(REFUSED, &["still open"]);
    ops.organism.file("input", "swapped");
    let shown = [
        "run the action deploy",
        "argument: word = one",
        "input: file, 8 bytes",
        "| approved",
        "SHA-256 of \"./run.sh\"",
    ];
    ops.organism.approve("approver", &intent).assert_exit(0, &shown);
    let frozen = eventually("a freeze", STEP_TIMEOUT, || {
        ops.organism.last_leaf("frozen").filter(|it| it["fields"]["intent"] == *intent)
    });
    assert!(text(&frozen["fields"]["call"]).contains(" word=\"one\" file@"), "{frozen}");
    let done = ops.wait(&intent).json();
    assert_eq!(done["output"], "token [masked], input approved, leaked nothing\n", "{done:#}");
    let leaf = eventually("an outcome", STEP_TIMEOUT, || ops.organism.last_leaf("effect_reported"))["fields"].clone();
    assert_eq!((&leaf["exit_code"], &leaf["output_digest"]), (&0.into(), &done["output_digest"]));
    ops.organism.tool_as("operator", &[], &["admit", "sam", "--new", "agent", "--realm", "ops"]).assert_exit(0, &[]);
    eventually("the effector knows the second agent", STEP_TIMEOUT, || {
        ops.organism.tool_as("sam", &[], &["effect", "wait", &intent]).out.contains("only its proposer").then_some(())
    });

    two_agents_refund_an_order_once(&ops);

    // The realm is no second repository.
    ops.organism.land(&ops.organism.commit("a"), LAND_TIMEOUT_S).assert_exit(0, &[]);
    another_agent_reads_no_input(&ops);
    bad_calls_are_refused(&ops);
    a_changed_input_or_definition_does_not_start(&mut ops, &call);
    failures_are_told_apart(&ops);
}

/// Needs a boot policy that refuses the effector's build.
pub(crate) fn an_unlisted_effector_starts_no_call(organism: Organism) {
    let ops = Ops::of(organism);
    let refusal = format!("{}: refused build_unlisted", ops.approved("plain --arg word=unlisted"));
    eventually(&refusal, STEP_TIMEOUT, || ops.effector.as_ref()?.output().contains(&refusal).then_some(()));
    assert_eq!(ops.starts("unlisted"), 0);
    crate::roster::await_alarm(&ops.organism, "gate effector");
}

fn two_agents_refund_an_order_once(ops: &Ops) {
    let call = "refund --arg word=order";
    let repeat_by = |agent: &str, note: &str| {
        let line = format!("effect call {call} --arg note={note} --wait 0");
        let answer = ops.organism.tool_as(agent, &[], &Vec::from_iter(line.split(' ')));
        answer.assert_exit(REFUSED, &["repeated_call"]);
        answer.json()
    };
    let first = ops.propose(call);
    assert_eq!(ops.propose(call), first);
    for (agent, note) in [("sam", "a"), ("agent", "b")] {
        let open = repeat_by(agent, note);
        assert_eq!([&open["intent"], &open["state"]], [first.as_str(), "undecided"]);
    }
    ops.organism.approve("approver", &first).assert_exit(0, &[]);
    let done = ops.wait(&first).json();
    assert!(done["output"].is_string(), "{done:#}");
    for (agent, output) in [("agent", &done["output"]), ("sam", &Value::Null)] {
        let result = eventually("the repeat gets the outcome", STEP_TIMEOUT, || {
            Some(repeat_by(agent, "b")).filter(|it| it["state"] == "done")
        });
        assert_eq!((&result["intent"], &result["output"]), (&done["intent"], output));
    }
    assert_eq!(ops.starts("order"), 1);

    let second = ops.propose(&format!("{call} --again"));
    assert_eq!(ops.propose(call), second);
    ops.organism.approve("approver", &second).assert_exit(0, &["the proposer asks for a second run", &first]);
    ops.wait(&second).assert_exit(0, &[]);
    assert_eq!(ops.starts("order"), 2);
}

fn another_agent_reads_no_input(ops: &Ops) {
    let config = ClientConfig::read(&ops.organism.organism_folder().join("clients/sam/client.toml"));
    let asking = async {
        let client = Client::open(config.expect("valid")).expect("a client");
        // This call learns the effector's key.
        client.actions().await.expect("a list");
        let rules = client.in_force().await.expect("the rules");
        let address = rules.effector_address(&redlatch_kit::id("ops")).expect("an address");
        let peer = PeerIdentity::new(client.genesis.organism_id(), Role::Gate, "effector").expect("a name");
        let link = Dialer::new(client.credentials().clone()).channel(address, &peer).expect("a link");
        let request = InputRequest { caller: "agent".to_owned(), digest: Digest::of(b"approved").0.to_vec() };
        EffectorClient::with_interceptor(link.channel(), link.interceptor()).input(request).await
    };
    let refused = Runtime::new().expect("a runtime").block_on(asking).expect_err("denied");
    assert!(refused.message().contains("only persons"), "{refused}");
}

fn bad_calls_are_refused(ops: &Ops) {
    let large = format!("deploy --arg word=a --input file={}", ops.organism.file("large", &"x".repeat(101)));
    for (call, reason) in [
        ("plain --arg word=--force", "must not begin with -"),
        ("plain --arg word=a;id", "must be a word"),
        ("plain", "word is missing"),
        ("deploy --arg word=a", "exactly these input files: [file]"),
        ("other", "no action"),
        (&large, "more than 100 bytes"),
    ] {
        ops.agent(&format!("effect call {call}")).assert_exit(USAGE, &[reason]);
    }
}

fn a_changed_input_or_definition_does_not_start(ops: &mut Ops, call: &str) {
    let intent = ops.propose(&call.replace("=one", "=two"));
    ops.kill();
    ops.organism.approve("approver", &intent).assert_exit(0, &[]);
    let inputs = fs::read_dir(ops.folder.join("state/inputs").join(hex::encode("agent"))).expect("inputs");
    inputs.flatten().for_each(|it| fs::write(it.path(), "changed").expect("writable"));
    ops.start();
    ops.wait(&intent).assert_exit(REFUSED, &["not started", "the input file"]);
    let shown = ops.organism.approve("deputy", &intent).err;
    assert!(shown.contains("an input has changed") && !shown.contains("| changed"), "{shown}");

    let intent = ops.propose("plain --arg word=two");
    ops.write("actions/run.sh", &format!("{SCRIPT}true\n"));
    ops.organism.approve("approver", &intent).assert_exit(0, &["WARNING"]);
    ops.wait(&intent).assert_exit(REFUSED, &["not started", "definition has changed"]);
    assert_eq!(ops.starts("two"), 0);
}

fn failures_are_told_apart(ops: &Ops) {
    ops.wait(&ops.approved("short --arg word=endless")).assert_exit(REFUSED, &["its time was up"]);
    let long = ops.wait(&ops.approved("reading --arg word=long"));
    let output = text(&long.json()["output"]);
    assert!(output.len() < 2 << 20 && output.contains("bytes are left out") && !output.contains("operator"));

    let checked = ops.wait(&ops.approved("checked --arg word=broken")).json();
    assert_eq!([&checked["state"], &checked["detail"]], ["done", "exit code 7; its check has found the effect"]);
    let unknown = ops.wait(&ops.approved("plain --arg word=broken"));
    unknown.assert_exit(UNKNOWN, &["exit code 7", "may have changed something"]);
    crate::console::resolve_from_the_inbox(&ops.organism);
    let intent = ops.approved("plain --arg word=after");
    let done = ops.wait(&intent);
    done.assert_exit(0, &[]);
    assert_eq!(done.json()["output"], *intent, "the idempotency key");
    ops.agent("effect call plain --arg word=after --wait 0").assert_exit(REFUSED, &["repeated_call", &intent]);
    let repeat = ops.propose("plain --arg word=after --again");
    let shown = ops.agent(&format!("intent show {repeat}")).out;
    assert!(shown.contains("the same call was done"), "{shown}");
}

#[test]
fn no_crash_and_no_second_effector_starts_a_call_twice() {
    let mut ops = Ops::of(Organism::start_with_failpoints("call-crashes"));
    for (step, code, starts) in [
        ("effector.store", 0, 1),
        ("effector.claim", REFUSED, 0),
        ("effector.ask", REFUSED, 0),
        // The check finds nothing, but the program of a dead effector could still run.
        ("effector.start", UNKNOWN, 0),
        ("effector.end", 0, 1),
        ("effector.report", 0, 1),
        ("effector.forget", 0, 1),
    ] {
        ops.failpoints().arm(step);
        let intent = ops.approved(&format!("checked --arg word={step}"));
        ops.await_step(step);
        ops.kill();
        ops.failpoints().disarm(step);
        ops.start();
        let ended = ops.wait(&intent);
        assert_eq!((ended.code, ops.starts(step)), (Some(code), starts), "{step}: {ended:#?}");
        if code == UNKNOWN {
            ops.resolve(&ended);
        }
        ops.await_idle();
    }

    let intent = ops.approved("plain --arg word=held");
    ops.await_start("held");
    ops.start();
    ops.wait(&intent).assert_exit(UNKNOWN, &["interrupted"]);
    ops.write("held", "");
    assert_eq!(ops.starts("held"), 1);
    a_copy_of_the_effector_loses_the_claim(&mut ops);
}

fn a_copy_of_the_effector_loses_the_claim(ops: &mut Ops) {
    let mut same_folder = ops.spawn(&ops.folder);
    assert_eq!(same_folder.wait("the second process ends").code(), Some(UNAVAILABLE));

    let intent = ops.propose("checked --arg word=held-twice");
    ops.kill();
    let copy = ops.folder.with_file_name("copy");
    Answer::of(command(Path::new("cp")).arg("-a").arg(&ops.folder).arg(&copy)).assert_exit(0, &[]);
    for (file, key) in [("gate.toml", "diagnostics"), ("effector.toml", "listen")] {
        let mut config: toml::Table = fs::read_to_string(copy.join(file)).expect("readable").parse().expect("TOML");
        config.insert(key.to_owned(), format!("127.0.0.1:{}", free_port()).into());
        fs::write(copy.join(file), config.to_string()).expect("writable");
    }
    fs::remove_file(copy.join("log")).expect("removable");
    let of_copy = Failpoints::of(copy.clone());
    of_copy.arm("effector.claim");
    let second = ops.spawn(&copy);
    ops.organism.approve("approver", &intent).assert_exit(0, &[]);
    eventually("the copy is about to claim", STEP_TIMEOUT, || of_copy.is_reached("effector.claim").then_some(()));
    ops.start();
    ops.await_start("held-twice");
    of_copy.disarm("effector.claim");
    eventually("the journal refuses the copy", STEP_TIMEOUT, || {
        assert_eq!(ops.starts("held-twice"), 1);
        second.output().contains("already_spent").then_some(())
    });

    // SIGTERM lets the call end.
    let mut first = ops.effector.take().expect("it runs");
    first.signal(Signal::TERM);
    ops.write("held-twice", "");
    assert!(first.wait("the effector ends").success());
    ops.wait(&intent).assert_exit(0, &[]);
    assert_eq!(ops.starts("held-twice"), 1);
}

#[test]
fn a_red_prevents_a_start_and_interrupts_only_what_its_definition_says() {
    let ops = Ops::of(Organism::start_with_failpoints("call-stops"));
    let running = [("plain", "held-on"), ("stoppable", "held-off")].map(|(action, word)| {
        let intent = ops.approved(&format!("{action} --arg word={word}"));
        ops.await_start(word);
        intent
    });
    ops.failpoints().arm("effector.ask");
    let late = ops.approved("checked --arg word=late");
    ops.await_step("effector.ask");
    ops.raise("repository:ops");
    ops.failpoints().disarm("effector.ask");
    ops.wait(&late).assert_exit(REFUSED, &["not started"]);
    assert_eq!(ops.starts("late"), 0);
    let interrupted = ops.wait(&running[1]);
    interrupted.assert_exit(UNKNOWN, &["a stop has interrupted it"]);
    ops.write("held-on", "");
    ops.wait(&running[0]).assert_exit(0, &[]);
    ops.agent("effect call plain --arg word=frozen").assert_exit(REFUSED, &["frozen"]);

    ops.organism.propose_and_approve(&["reset", "--cause", "drill"]);
    let done = ops.approved("plain --arg word=again");
    ops.wait(&done).assert_exit(0, &[]);
    assert_eq!(ops.organism.order_rollback(&done).wait("the rollback fails").code(), Some(1));
    eventually("the effector says that it cannot undo the call", STEP_TIMEOUT, || {
        (ops.wait(&done).json()["state"] == "not_undone").then_some(())
    });
}

#[test]
fn a_grant_lets_verifiers_decide_unless_the_constitution_reserves_the_resource() {
    let ops = Ops::of(Organism::start_with_failpoints("call-grants"));
    let (organism, data) = (&ops.organism, ops.organism.file("data", "100 drills"));
    let evidence = format!("--dataset {data} --rollback-plan {data}");
    let promote = |line: &str| {
        organism.propose_and_approve(&Vec::from_iter(format!("grant promote {line} {evidence}").split(' ')))
    };
    promote("--subject agent --tier A1 --action external_effect --risk medium --resource ops:calls/plain");
    for _ in ["A2", "A3"] {
        let governance = ops.agent("governance").json();
        let grant =
            governance["grants"].as_array().expect("a list").iter().find(|it| it.to_string().contains("calls/plain"));
        promote(&format!("--replaces {}", text(&grant.expect("a grant")["grant"])));
    }
    let granted = format!("effect call plain --arg word=granted --event-id {}", "ab".repeat(32));
    for _ in 0..2 {
        let done = ops.agent(&granted).json();
        assert_eq!([&done["state"], &done["decided_by"]], ["done", "AGENT_QUORUM"]);
    }
    assert_eq!(ops.starts("granted"), 1);
    ops.propose("plain --arg word=granted --again");
    ops.propose("checked --arg word=other");
    only_a_person_with_the_scope_decides_an_owned_call(&ops);

    let reserve = |prefix: &str| {
        organism.file(
            "constitution.toml",
            &format!("reserved_resources = ['{prefix}']\n{}", organism.tool(&["constitution"]).out),
        )
    };
    organism
        .tool_as("operator", &[], &["propose", "constitution", &reserve("ops:plain")])
        .assert_exit(USAGE, &["would reserve nothing"]);
    organism.propose_and_approve(&["constitution", &reserve("ops:calls/plain")]);
    ops.propose("plain --arg word=reserved");
}

/// Needs a grant for `calls/plain`, and leaves no owners.
fn only_a_person_with_the_scope_decides_an_owned_call(ops: &Ops) {
    let organism = &ops.organism;
    let decide = |line: &str| {
        organism.approve("deputy", &organism.propose(&Vec::from_iter(line.split(' ')))).assert_exit(0, &[]);
    };
    decide("subject scopes approver organism");
    decide("owners --realm ops --resource calls/plain --person deputy");
    let intent = ops.propose("plain --arg word=owned");
    organism.approve("approver", &intent).assert_exit(REFUSED, &["outside_scope"]);
    organism.approve("deputy", &intent).assert_exit(0, &["1 of deputy"]);
    ops.wait(&intent).assert_exit(0, &[]);
    decide("owners --realm ops --resource calls/plain --remove");
}

#[test]
fn a_call_that_a_backup_shows_as_committed_does_not_run_again_after_a_recovery() {
    let mut ops = Ops::of(Organism::start("call-recovery"));
    let (intent, backup) = (ops.propose("plain --arg word=once"), ops.organism.path("backup"));
    ops.kill();
    ops.organism.approve("approver", &intent).assert_exit(0, &[]);
    eventually("the backup has the commit", STEP_TIMEOUT, || {
        let shown = ops.agent(&format!("intent show {intent}")).json();
        let is_proven =
            shown["state"] == "committed" && shown["leaves"].as_array()?.iter().all(|it| it["proven"] == true);
        is_proven.then(|| ops.organism.tool(&["snapshot", "save", &backup]).assert_exit(0, &[]))
    });
    ops.start();
    ops.wait(&intent).assert_exit(0, &[]);
    ops.organism.kill_all();
    ["n1", "n2", "n3"].iter().for_each(|it| ops.organism.wipe(it));
    ops.organism.tool(&["restore", &backup, "--yes"]).assert_exit(0, &[]);

    let mut dev = command(&binary("redlatch"));
    dev.args(["dev", "--ready-within", "600"]).arg(ops.organism.organism_folder());
    ops.kill();
    let mut dev = Process::start(&mut dev, Path::new(&ops.organism.path("dev.log")));
    eventually("the stop path works", STEP_TIMEOUT, || {
        let status = ops.organism.tool(&["status", "--verbose"]);
        status.out.contains("tested successfully").then_some(())
    });
    // Until the witnesses have signed the new history, both commands say that a retry is safe.
    let when_available = |run: &dyn Fn() -> Answer| {
        let answer = eventually("the new history is proven", STEP_TIMEOUT, || {
            Some(run()).filter(|it| it.code != Some(UNAVAILABLE))
        });
        answer.assert_exit(0, &[]);
        answer.json()
    };
    let reset = ["propose", "reset", "--cause", "the nodes are new"];
    let reset = when_available(&|| ops.organism.tool_as("operator", &[], &reset));
    let reset = reset["intent"].as_str().expect("a digest");
    let approved = when_available(&|| ops.organism.approve("approver", reset));
    assert_eq!(approved["stage"], "in_force");
    eventually("all processes are ready", STEP_TIMEOUT, || dev.output().contains("ready; try").then_some(()));
    ops.await_answers();
    ops.wait(&ops.approved("checked --arg word=new")).assert_exit(0, &[]);
    assert_eq!(ops.starts("once"), 1);
    dev.signal(Signal::TERM);
    assert!(dev.wait("redlatch dev stops").success());
}
