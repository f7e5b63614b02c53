//! Tests that every load of `redlatch bench` runs on real processes and prints its answer as JSON. No test judges how
//! fast anything was.

use redlatch_tests::binary;
use redlatch_tests::cluster::Cluster;
use redlatch_tests::organism::Organism;
use redlatch_tests::process::{Answer, command};
use serde_json::Value;

const USAGE: i32 = 2;

/// Checks the members that every load prints. The exit code says whether any operation succeeded.
#[track_caller]
fn measured(answer: &Answer, load: &str, clients: u16) -> Value {
    assert_eq!(answer.code, Some(0), "{load}: {answer:#?}");
    let measured = answer.json();
    assert_eq!(measured["clients"], clients, "{load}: {measured:#}");
    let ms = |name: &str| measured[name].as_f64().expect("a number");
    assert!(ms("p50_ms") <= ms("max_ms"), "{load}: {measured:#}");
    measured
}

#[test]
fn every_load_runs_on_nine_processes() {
    let organism = Organism::start("bench-loads");
    for load in ["append", "read", "verify", "decide", "land", "red"] {
        let options = ["--clients", "2", "--seconds", "1", "--warmup", "0"];
        let answer = organism.tool(&[&["-o", "json", "bench", load][..], &options].concat());
        measured(&answer, load, 2);
    }
    // `bench --beside` reads the time of each step of a RED from these records.
    let log = |name: &str| std::fs::read_to_string(organism.organism_folder().join(format!("logs/{name}.log")));
    let nodes = ["n1", "n2", "n3"].map(|it| log(it).expect("a log")).concat();
    assert!(nodes.contains("RED latched outbox_epoch=1 "), "{nodes}");
}

#[test]
fn serves_many_clients_and_a_planned_rate() {
    let cluster = Cluster::start("bench-clients");
    for load in ["append", "read"] {
        let answer = cluster.tool(&["bench", load, "--clients", "512", "--seconds", "1"]);
        let measured = measured(&answer, load, 512);
        assert_eq!(measured["operation"], load);
        let errors = measured["errors"].as_object().expect("errors by kind");
        // On a busy machine, some answers come too late.
        let is_late = |kind: &String| kind == "indeterminate" || kind == "unavailable";
        assert!(errors.keys().all(is_late), "{load}: {measured:#}");
    }
    let answer = cluster.tool(&["bench", "read", "--rate", "20", "--seconds", "1"]);
    let measured = measured(&answer, "read", 16);
    let reads = measured["operations"].as_str().expect("a text");
    let reads: u64 = reads.parse().expect("an integer as text");
    assert!(reads <= 20, "{measured:#}");
    assert_eq!(measured["appends"], Value::Null);
}

#[test]
fn compares_landings_and_checks_with_git() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut tool = command(&binary("redlatch"));
    tool.args(["-o", "json", "bench", "repository", "--rounds", "1", "--landings", "1", "--files", "0"]);
    let answer = Answer::of(tool.current_dir(folder.path()));
    assert_eq!(answer.code, Some(0), "{answer:#?}");
    let rows = answer.json()["rows"].as_array().cloned().expect("rows");
    assert_eq!(rows.iter().filter(|it| it["ratio"].is_f64()).count(), 5, "{rows:#?}");
}

#[test]
fn the_queue_needs_one_approval_for_each_landing() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut tool = command(&binary("redlatch"));
    tool.args(["-o", "json", "bench", "queue", "--agents", "2", "--check-seconds", "0"]);
    let answer = Answer::of(tool.current_dir(folder.path()));
    assert_eq!(answer.code, Some(0), "{answer:#?}");
    let rows = answer.json()["rows"].as_array().cloned().expect("rows");
    for (measure, count) in [("queue: approvals", 0.0), ("queue with persons: approvals", 2.0)] {
        let row = rows.iter().find(|it| it["measure"] == format!("2 landings, {measure}"));
        assert_eq!(row.expect("a row")["measured"], count, "{rows:#?}");
    }
}

#[test]
fn says_what_can_be_measured() {
    let mut tool = command(&binary("redlatch"));
    let answer = Answer::of(tool.arg("bench"));
    answer.assert_exit(USAGE, &["redlatch bench append", "--beside etcd"]);
}
