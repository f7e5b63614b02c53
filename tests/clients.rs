//! Tests clients while a node hangs, after their reader is gone, and when they repeat an
//! interrupted command.

use std::io::{BufRead, BufReader, pipe};
use std::process::Stdio;
use std::time::{Duration, Instant};

use redlatch_tests::caller::{Caller, Signer, random};
use redlatch_tests::cluster::{Cluster, STEP_TIMEOUT};
use redlatch_tests::journal::submit;
use redlatch_tests::process::command;
use redlatch_tests::{binary, eventually};
use redlatch_types::EventId;

/// Number of rounds. Each round calls the node that hangs first.
const CALLS: u32 = 12;
/// Maximum time of one call on a busy machine. A client that waits until the node's connection
/// counts as dead needs eight seconds.
const CALL_TIME_MAX: Duration = Duration::from_secs(4);

#[test]
fn a_node_that_hangs_slows_no_client() {
    let cluster = Cluster::start("hung-node");
    let caller = Caller::of(&cluster, "clients/agent");
    let signer = Signer::agent(&cluster);
    let nodes = caller.nodes();
    let leader = cluster.leader();
    let follower = Cluster::names().into_iter().find(|it| *it != leader);
    let hung = follower.expect("three nodes");
    cluster.suspend(hung);
    let started = Instant::now();
    for _ in 0..CALLS {
        nodes.prefer_node(hung);
        let status = caller.run(nodes.fetch_any_status(random(), STEP_TIMEOUT));
        let time = status.expect("a node that runs").record().state_time;
        nodes.prefer_node(hung);
        let event = EventId(random());
        let command = signer.freeze_on(&format!("refs/heads/{event}"), time, event);
        let frozen = caller.run(submit(&nodes, &signer, event, &command, STEP_TIMEOUT));
        frozen.expect("a leader that runs").accepted().expect("the intent must be frozen");
    }
    let (intent, position) = cluster.freeze("refs/heads/by-the-tool");
    let shown = cluster.ask(&["intent", "show", &intent]);
    assert_eq!(shown["leaves"][0]["position"], position.to_string());
    let elapsed = started.elapsed();
    assert!(elapsed < CALLS * CALL_TIME_MAX, "{CALLS} times two calls took {elapsed:?}");
}

#[test]
fn a_repeat_with_the_same_event_id_gets_the_first_outcome() {
    let cluster = Cluster::start("repeats");
    let commit = |digit: &str| digit.repeat(40);
    let (first, second) = (commit("a"), commit("b"));
    let freeze = ["intent", "freeze", "--repo", "demo", "--ref", "refs/heads/x", "--new"];
    // Close standard output, so that only standard error has the event id.
    let (_, closed) = pipe().expect("a pipe");
    let mut tool = command(&binary("redlatch"));
    tool.arg("--dir").arg(cluster.organism_folder()).args(freeze).arg(&first);
    let child = tool.stdout(closed).stderr(Stdio::piped()).spawn();
    drop(tool);
    let output = child.expect("the start must succeed").wait_with_output().expect("it must end");
    let messages = String::from_utf8(output.stderr).expect("text");
    let (_, event) = messages.split_once("event id ").expect("an event id");
    let event = event.split(':').next().expect("an id");

    let repeat = |arguments: &[&str], event: &str| {
        let mut all = arguments.to_vec();
        all.extend(["--event-id", event]);
        cluster.tool(&all)
    };
    let frozen = repeat(&[&freeze[..], &[&first]].concat(), event);
    frozen.assert_exit(0, &["sent before"]);
    let again = repeat(&[&freeze[..], &[&first]].concat(), event);
    assert_eq!(again.json()["intent"], frozen.json()["intent"]);
    assert_eq!(again.json()["event_id"], event);
    repeat(&[&freeze[..], &[&second]].concat(), event).assert_exit(3, &["idempotency_conflict"]);

    let revoke = ["propose", "subject", "revoke", "runner"];
    let proposed = cluster.ask(&revoke);
    let event = proposed["event_id"].as_str().expect("a text");
    assert_eq!(repeat(&revoke, event).json(), proposed);
    let another = ["propose", "subject", "revoke", "agent"];
    repeat(&another, event).assert_exit(3, &["idempotency_conflict"]);
    let frozen = frozen.json();
    let intent = frozen["intent"].as_str().expect("a digest");
    let withdraw = ["intent", "withdraw", "--intent", intent];
    let withdrawn = cluster.ask(&withdraw);
    let event = withdrawn["event_id"].as_str().expect("a text");
    assert_eq!(repeat(&withdraw, event).json()["result"], "withdrawn");
}

#[test]
fn journal_tail_ends_if_its_reader_is_gone() {
    let cluster = Cluster::start("reader-gone");
    let (reader, out) = pipe().expect("a pipe");
    let mut tool = command(&binary("redlatch"));
    tool.arg("--dir").arg(cluster.organism_folder());
    tool.args(["journal", "tail", "--from", "0", "--follow"]);
    let mut child = tool.stdout(out).spawn().expect("the start must succeed");
    drop(tool);
    let mut reader = BufReader::new(reader);
    let mut line = String::new();
    reader.read_line(&mut line).expect("the genesis");
    assert!(line.contains("bootstrapped"), "{line}");
    // Pause all nodes. Without new output, the tool must notice by itself that its reader is gone.
    for node in Cluster::names() {
        cluster.suspend(node);
    }
    drop(reader);
    let ended = eventually("the tool ends", STEP_TIMEOUT, || child.try_wait().expect("it is a child process"));
    assert_eq!(ended.code(), Some(0));
}

#[test]
fn reports_that_it_waits_for_a_pipe() {
    let cluster = Cluster::create("waits-for-a-pipe");
    let (reader, writer) = pipe().expect("a pipe");
    let (messages, err) = pipe().expect("a pipe");
    let policy = cluster.organism_folder().join("trust-policy.txt");
    let mut tool = command(&binary("redlatch"));
    tool.args(["receipt", "verify", "/dev/stdin", "--policy"]).arg(policy);
    let child = tool.stdin(reader).stderr(err).spawn();
    drop(tool);
    let mut line = String::new();
    BufReader::new(messages).read_line(&mut line).expect("a line");
    assert!(line.contains("waiting for") && line.contains("/dev/stdin"), "{line}");
    drop(writer);
    let ended = child.expect("the start must succeed").wait().expect("it must end");
    assert_eq!(ended.code(), Some(1), "an empty receipt is invalid");
}

#[test]
fn shows_what_persons_decide_and_warns_before_only_one_can() {
    let cluster = Cluster::start("deciders");
    live_intents_are_listed_with_the_next_command(&cluster);
    let rules = cluster.ask(&["governance"]);
    let deciders = rules["deciders"].as_array().expect("a list");
    assert_eq!(deciders.len(), 2, "{rules:#}");
    assert!(deciders.iter().all(|it| it["may_be_absent"] == true), "{rules:#}");
    let mut keys = rules["human_keys"].as_array().expect("a list").iter();
    let key = keys.find(|it| it["person"] == "deputy").expect("a key");
    let key = key["key"].as_str().expect("an id");
    let proposed = cluster.tool(&["propose", "key", "revoke", &key[..12]]);
    let warning = "warning: after this change, persons cannot decide without approver";
    proposed.assert_exit(0, &[warning]);
}

#[track_caller]
fn live_intents_are_listed_with_the_next_command(cluster: &Cluster) {
    let (landing, _) = cluster.freeze("refs/heads/listed");
    let proposed = cluster.ask(&["propose", "subject", "revoke", "runner"]);
    let change = proposed["intent"].as_str().expect("a digest");
    // The node that answers may be behind.
    let listed = eventually("both intents are listed", STEP_TIMEOUT, || {
        let listed = cluster.tool(&["intent", "list"]);
        let is_complete = listed.json()["intents"].as_array()?.len() == 2;
        is_complete.then_some(listed)
    });
    listed.assert_exit(0, &[&format!("next: redlatch approve {change}")]);
    let answer = listed.json();
    let find = |intent: &str| {
        let mut intents = answer["intents"].as_array().expect("a list").iter();
        let found = intents.find(|it| it["intent"] == intent);
        found.expect("the intent must be listed")
    };
    let change = find(change);
    assert_eq!(change["stage"], "frozen");
    assert_eq!(change["decided_by"], "HUMAN");
    assert_eq!(change["change"], "revoke runner");
    assert_eq!(change["required"], 1);
    let landing = find(&landing);
    assert_eq!(landing["action"], "land");
    let resource = landing["resource"].as_str().expect("a text");
    assert!(resource.contains("refs/heads/listed"), "{landing:#}");
}
