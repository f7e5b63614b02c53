//! Tests a mission on nine real processes, from its brief to its end.

use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::eventually;
use redlatch_tests::organism::{LAND_TIMEOUT_S, Organism};

const USAGE: i32 = 2;
const REFUSED: i32 = 3;

/// A landing, a test command, and the default acceptance by a person.
const BRIEF: &str = "goal = 'a file on the branch'\n\
    [[steps]]\nland = 'refs/heads/mission'\n\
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
    eventually(
        &format!("the mission waits for {next}"),
        STEP_TIMEOUT,
        || {
            let shown = organism.tool_as("agent", &[], &["mission", "next", mission]);
            let is_next = shown.code == Some(0) && shown.json()["next"] == next;
            is_next.then_some(())
        },
    );
}

#[test]
fn a_mission_advances_only_on_proof() {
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
    mission(&organism, "approver", &["confirm", "m1", "--yes"]);
    wait_for(&organism, "m1", "land");

    let author = organism.author("mission");
    let commit = author.commit("a");
    let receipt = author.attest(&commit);
    let land = |step: &str| {
        let options = ["--evidence", &receipt, "--mission", "m1", "--step", step];
        author.land_with(&[], &commit, LAND_TIMEOUT_S, &options)
    };
    land("2").assert_exit(REFUSED, &["step 2 is not the current position"]);
    land("1").assert_exit(0, &[]);
    wait_for(&organism, "m1", "claim");

    mission(&organism, "agent", &["claim", "m1", "--commit", &commit]);
    let early = organism.tool_as("agent", &[], &["mission", "close", "m1"]);
    early.assert_exit(REFUSED, &["refused: not_proven"]);
    let (repo, log) = (organism.path("work/mission"), organism.path("mission.log"));
    let verify = [
        "verify", "m1", "--repo", &repo, "--commit", &commit, "--log", &log,
    ];
    mission(&organism, "runner", &verify);
    wait_for(&organism, "m1", "judge");
    mission(&organism, "deputy", &["answer", "m1", "--yes"]);
    wait_for(&organism, "m1", "complete");
    mission(
        &organism,
        "agent",
        &["close", "m1", "--note", "the branch exists"],
    );

    let shown = mission(&organism, "agent", &["show", "m1"]);
    assert_eq!(shown["state"], "complete");
    let steps = shown["steps"].as_array().expect("a list");
    assert!(steps.iter().all(|it| it["proven"] == true), "{shown:#}");
    let listed = mission(&organism, "agent", &["list"]);
    assert_eq!(listed["missions"], serde_json::json!([]));
    export_records(&organism);
    prove_readiness(&organism, &commit);
}

/// An operator exports the records twice. The second time there is nothing new.
fn export_records(organism: &Organism) {
    let record = || mission(organism, "agent", &["show", "m1"])["record"].clone();
    assert_eq!(record(), "pending");
    let folder = organism.path("records");
    let export = || mission(organism, "operator", &["export", "--out", &folder]);
    let read = |name: &str| std::fs::read_to_string(format!("{folder}/{name}")).expect("text");
    let exported = export();
    assert_eq!(exported["missions"], serde_json::json!(["m1"]));
    assert_eq!(exported["confirmed"], "1");
    assert_eq!(record(), "written");
    let (text, lines) = (read("m1.md"), read("missions.jsonl"));
    assert!(text.starts_with("# m1: a file on the branch\n"), "{text}");
    let line: serde_json::Value = serde_json::from_str(&lines).expect("one line");
    assert_eq!(line, mission(organism, "agent", &["show", "m1"]));
    let events = line["events"].as_array().expect("a list").iter();
    let proofs = events.filter(|it| it["change"] == "proven");
    let authors: Vec<_> = proofs.map(|it| it["by"].clone()).collect();
    assert_eq!(authors, ["runner", "deputy"]);
    assert_eq!(export()["missions"], serde_json::json!([]));
    assert_eq!((read("m1.md"), read("missions.jsonl")), (text, lines));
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
    let verify = [
        "verify", "m2", "--repo", &repo, "--commit", commit, "--log", &log,
    ];
    mission(organism, "runner", &verify);
    wait_for(organism, "m2", "confirm");
    let confirmed = organism.tool_as("approver", &[], &confirm);
    confirmed.assert_exit(0, &["step 1, found: passed"]);
    wait_for(organism, "m2", "land");
}
