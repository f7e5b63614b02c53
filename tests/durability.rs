//! Tests that acknowledged data is on disk, and that a process detects a disk that went back in
//! time.

use std::fs::OpenOptions;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use redlatch_tests::ballots::Ballots;
use redlatch_tests::caller::{Caller, Signer, random};
use redlatch_tests::cluster::{Cluster, STEP_TIMEOUT};
use redlatch_tests::eventually;
use redlatch_tests::journal::{agreed_journal, submit, wait_until_settled};
use redlatch_tests::organism::Organism;
use redlatch_tests::process::{Answer, preload};
use redlatch_types::event::{Acceptance, Event, Reply};
use redlatch_types::{Canonical, EventId};

/// Number of freezes, each with its withdrawal, whose syncs the test counts.
const PAIRS: usize = 5;

/// A log file in which the nodes write their syncs, and the test writes marks.
struct Syncs(PathBuf);

impl Syncs {
    fn mark(&self, line: &str) {
        let log = OpenOptions::new().append(true).create(true).open(&self.0);
        let mut log = log.expect("the folder of this test is writable");
        log.write_all(format!("{line}\n").as_bytes()).expect("the write must succeed");
    }

    /// Returns the nodes whose write-ahead log was synced between two marks.
    fn between(&self, from: &str, to: &str) -> Vec<&'static str> {
        let text = std::fs::read_to_string(&self.0).expect("the nodes have written it");
        let lines = text.lines().skip_while(|line| *line != from);
        let window: Vec<&str> = lines.take_while(|line| *line != to).collect();
        let synced = |node: &&str| {
            let place = format!("/nodes/{node}/data/");
            window.iter().any(|line| {
                let wal = line.ends_with(".log") && line.contains(&place);
                wal && (line.starts_with("fdatasync 0 ") || line.starts_with("fsync 0 "))
            })
        };
        Cluster::names().into_iter().filter(synced).collect()
    }
}

#[test]
fn every_acknowledgement_follows_a_sync_on_a_majority() {
    let mut cluster = Cluster::create("sync");
    let library = preload("count_sync", cluster.folder().path());
    let syncs = Syncs(cluster.folder().path().join("syncs"));
    for node in Cluster::names() {
        let mut command = cluster.command_of(node);
        command.env("LD_PRELOAD", &library).env("COUNT_SYNC_LOG", &syncs.0);
        cluster.spawn(node, &mut command);
    }
    cluster.start_all();
    let caller = Caller::of(&cluster, "clients/agent");
    let signer = Signer::agent(&cluster);
    let nodes = caller.nodes();
    let step = |name: String, event, command: &[u8]| {
        // Wait until every node is up to date, so that no earlier sync is counted.
        wait_until_settled(&caller);
        syncs.mark(&format!("propose {name}"));
        let submitted = caller.run(submit(&nodes, &signer, event, command, STEP_TIMEOUT));
        syncs.mark(&format!("ack {name}"));
        let reply = submitted.expect("an answer").reply;
        let synced = syncs.between(&format!("propose {name}"), &format!("ack {name}"));
        assert!(synced.len() >= 2, "{name} was acknowledged after syncs on {synced:?}");
        reply
    };
    for pair in 0..PAIRS {
        let status = caller.run(nodes.fetch_any_status(random(), STEP_TIMEOUT)).expect("a status");
        let time = status.record().state_time;
        let event = EventId(random());
        let frozen = step(format!("freeze {pair}"), event, &signer.freeze(time, event));
        let Reply::Accepted(Acceptance::Frozen(intent)) = frozen else {
            panic!("{frozen:?}");
        };
        let event = EventId(random());
        let command = signer.withdraw(time, event, intent);
        let withdrawn = step(format!("withdraw {pair}"), event, &command);
        assert_eq!(withdrawn, Reply::Accepted(Acceptance::Withdrawn(intent)));
    }
    // Without a command there must be no sync. This proves that the check above can fail.
    wait_until_settled(&caller);
    syncs.mark("quiet");
    caller.run(nodes.fetch_any_status(random(), STEP_TIMEOUT)).expect("a status");
    syncs.mark("end");
    assert_eq!(syncs.between("quiet", "end"), [""; 0]);
}

fn copy_folder(from: &Path, to: &Path) {
    let copied = Answer::of(Command::new("cp").arg("-a").arg(from).arg(to));
    copied.assert_exit(0, &[]);
}

fn rename(from: &Path, to: &Path) {
    std::fs::rename(from, to).expect("both lie in the folder of this test");
}

/// Starts n3 with its current disk and without quarantine, as earlier configurations do. Checks that it refuses to run.
#[track_caller]
fn assert_n3_refuses_to_start(cluster: &mut Cluster) {
    cluster.spawn_with("n3", &["quarantine=false"]);
    let earlier_output = cluster.process("n3").output().len();
    let (code, text) = cluster.wait_for_exit("n3");
    assert_eq!(code, Some(3), "{text}");
    let new_text = &text[earlier_output.min(text.len())..];
    let new_text = if new_text.is_empty() { &text } else { new_text };
    assert!(new_text.contains("rolled_back"), "{text}");
    assert!(new_text.contains("hint: start it once with `--set rejoin=true`"), "{text}");
}

#[test]
fn a_node_whose_disk_went_back_in_time_refuses_and_the_others_go_on() {
    let mut cluster = Cluster::start("rolled-back");
    let data = cluster.disk("n3");
    let (old, newest) = (data.with_extension("old"), data.with_extension("newest"));
    cluster.freeze("refs/heads/one");
    cluster.stop("n3");
    copy_folder(&data, &old);
    cluster.start_again("n3");
    cluster.freeze("refs/heads/two");
    let caller = Caller::of(&cluster, "clients/operator");
    wait_until_settled(&caller);
    cluster.kill("n3");
    rename(&data, &newest);
    copy_folder(&old, &data);
    assert_n3_refuses_to_start(&mut cluster);
    // A second start does not help.
    assert_n3_refuses_to_start(&mut cluster);
    cluster.freeze("refs/heads/three");
    // With its latest disk, the node starts.
    rename(&data, &data.with_extension("refused"));
    rename(&newest, &data);
    cluster.start_again("n3");
    assert_eq!(agreed_journal(&cluster, &caller).state.authority.intents.len(), 3);
}

#[test]
fn a_wiped_node_does_not_come_back_under_its_old_id() {
    let mut cluster = Cluster::start("wiped");
    let data = cluster.disk("n3");
    cluster.freeze("refs/heads/one");
    let caller = Caller::of(&cluster, "clients/operator");
    wait_until_settled(&caller);
    cluster.kill("n3");
    let kept = data.with_extension("kept");
    rename(&data, &kept);
    assert_n3_refuses_to_start(&mut cluster);
    cluster.freeze("refs/heads/two");
    rename(&data, &data.with_extension("refused"));
    rename(&kept, &data);
    cluster.start_again("n3");
    assert_eq!(agreed_journal(&cluster, &caller).state.authority.intents.len(), 2);
}

/// Restores the disk from before the RED, and starts the process.
fn restore_old_disk(organism: &mut Organism, name: &'static str) {
    organism.kill(name);
    let data = organism.disk(name);
    rename(&data, &data.with_extension("newest"));
    rename(&data.with_extension("old"), &data);
    organism.spawn_with(name, &[]);
}

/// Freezes a landing in the stopped scope, and checks that it gets neither a GREEN nor a decision.
fn assert_nothing_is_permitted(organism: &Organism, ballots: &mut Ballots, after: &str) {
    let intent = ballots.begin();
    let refusal = ballots.wait_for_end(intent);
    assert!(refusal.is_some(), "decided although the disk of {after} went back in time");
    let verdict = ballots.progress(intent).expect("a leader").verdict;
    assert_ne!(verdict, "GREEN", "after the disk of {after} went back in time");
    assert_eq!(organism.status()["state"], "stopped", "{after}");
}

#[test]
fn detects_rolled_back_disks_and_gives_no_green() {
    let mut organism = Organism::start_with_failpoints("older-disks");
    let mut ballots = Ballots::of(&organism);
    let first = ballots.begin();
    assert_eq!(ballots.wait_for_end(first), None, "the first landing is decided before any stop");
    for name in ["actuator", "n3", "sentinel"] {
        organism.stop(name);
        let data = organism.disk(name);
        copy_folder(&data, &data.with_extension("old"));
    }
    organism.start_all();
    let raise = ["--deadline", "600", "red", "raise", "--scope", "repository:demo"];
    let raised = organism.tool(&[&raise[..], &["--reason", "smoke"]].concat());
    assert_eq!(raised.code, Some(0), "{raised:#?}");
    organism.wait_until_stops_end("before any disk goes back");

    restore_old_disk(&mut organism, "actuator");
    eventually("the sentinel names the actuator", STEP_TIMEOUT, || {
        let waits = organism.unready_reason("sentinel");
        waits.contains("RED 0: its disk went back in time").then_some(())
    });
    assert_nothing_is_permitted(&organism, &mut ballots, "the actuator");

    restore_old_disk(&mut organism, "n3");
    organism.wait_for_quarantine("n3", "rolled_back");
    assert_nothing_is_permitted(&organism, &mut ballots, "n3");

    restore_old_disk(&mut organism, "sentinel");
    eventually("the sentinel names itself", STEP_TIMEOUT, || {
        let shown = organism.tool(&["-o", "json", "red", "show"]).json();
        let health = shown["outbox"]["health"].as_str()?.to_owned();
        (health == "others remember another chain").then_some(())
    });
    assert_nothing_is_permitted(&organism, &mut ballots, "the sentinel");
    assert_nothing_positive_follows_the_latch(&organism);
}

fn assert_nothing_positive_follows_the_latch(organism: &Organism) {
    let leaves = Caller::of(organism, "clients/agent").leaves("n1");
    let events = leaves.iter().map(|it| Event::from_canonical(it));
    let events = events.map(|it| it.expect("an event"));
    let mut after = events.skip_while(|it| !matches!(it, Event::RedLatched { .. }));
    assert!(after.next().is_some(), "a latch");
    let positive = after.find(|it| {
        let permits = matches!(it, Event::Authorized { .. } | Event::Prepared { .. });
        permits || matches!(it, Event::Committed { .. } | Event::EffectClaimed { .. })
    });
    assert!(positive.is_none(), "{positive:?}");
}
