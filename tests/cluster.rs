//! Tests three node processes that are killed, paused, stopped and restarted.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use redlatch_link::nodes::CallError;
use redlatch_proto::v1::leaf_at::At;
use redlatch_tests::caller::{Caller, Signer, random};
use redlatch_tests::cluster::{Cluster, STEP_TIMEOUT};
use redlatch_tests::journal::{agreed_journal, load, submit};
use redlatch_tests::launcher::files_below;
use redlatch_tests::{eventually, process};
use redlatch_types::EventId;
use redlatch_types::event::Reply;
use redlatch_types::records::ScopeState;

/// How often the test kills all nodes.
const ROUNDS: usize = 3;
/// Number of clients.
const CLIENTS: usize = 6;
/// Acknowledged commands before each kill.
const ACKNOWLEDGED: usize = 60;

#[test]
fn keys_and_state_of_each_process_are_separate_and_private() {
    let cluster = Cluster::start("own-state");
    let mut keys = BTreeSet::new();
    let mut count = 0;
    for path in files_below(&cluster.organism_folder()) {
        if path.extension().is_some_and(|it| it == "key") {
            let key = std::fs::read(&path).expect("readable");
            let mode = path.metadata().expect("it must exist").permissions().mode();
            assert_eq!(mode & 0o077, 0, "{} is private", path.display());
            keys.insert(key);
            count += 1;
        }
    }
    assert_eq!(keys.len(), count, "no two parties share a key");
    // At least 2 keys of authority and root, 4 keys of each node, 3 of each verifier, and 2 of each
    // other party.
    assert!(count >= 2 + 3 * 4 + 4 * 3 + 5 * 2, "{count} keys");
    for node in Cluster::names() {
        let data = cluster.disk(node);
        let mode = data.metadata().expect("made by the node").permissions().mode();
        assert_eq!(mode & 0o077, 0, "{} is private", data.display());
        assert!(files_below(&data).len() > 3, "{node} keeps its state there");
    }
    let report = cluster.assert_nodes_work();
    let nodes = report["nodes"].as_array().expect("a list");
    assert_eq!(nodes.len(), 3);
    for node in nodes {
        let digest = node["state_digest"].as_str().expect("a text");
        let size = node["state_digest_size"].as_str().map(str::parse::<u64>);
        assert!(digest.len() == 64 && size.is_some_and(|it| it.is_ok_and(|size| size > 0)), "{node}");
    }
}

#[test]
fn sigkill_of_every_node_under_load_loses_nothing_that_was_acknowledged() {
    let mut cluster = Cluster::start("kill-all");
    let caller = Caller::of(&cluster, "clients/agent");
    let signer = Arc::new(Signer::agent(&cluster));
    let acknowledged = Arc::new(Mutex::new(Vec::new()));
    for round in 1..=ROUNDS {
        let clients: Vec<_> = (0..CLIENTS)
            .map(|_| {
                let give_up = Duration::from_secs(3);
                let (signer, acknowledged) = (Arc::clone(&signer), Arc::clone(&acknowledged));
                caller.spawn(load(caller.nodes(), signer, acknowledged, give_up, usize::MAX))
            })
            .collect();
        eventually("load", STEP_TIMEOUT, || {
            let count = acknowledged.lock().expect("no thread may panic with the lock").len();
            (count >= round * ACKNOWLEDGED).then_some(())
        });
        cluster.kill_all();
        for client in clients {
            caller.run(client).expect("a client ends by itself");
        }
        cluster.start_all();
        let agreed_journal = agreed_journal(&cluster, &caller);
        let event_ids = agreed_journal.event_ids();
        let acknowledged = acknowledged.lock().expect("no thread may panic with the lock");
        let lost: Vec<_> = acknowledged.iter().filter(|it| !event_ids.contains(it)).collect();
        assert!(lost.is_empty(), "round {round}: {lost:?} of {}", acknowledged.len());
    }
}

#[test]
fn a_killed_leader_is_replaced_and_nothing_acknowledged_is_lost() {
    let mut cluster = Cluster::start("kill-leader");
    let (before, position) = cluster.freeze("refs/heads/before");
    let leader = cluster.leader();
    cluster.kill(&leader);
    let (after, later) = cluster.freeze("refs/heads/after");
    assert!(later > position && before != after);
    let shown = cluster.ask(&["intent", "show", &before]);
    assert_eq!(shown["leaves"][0]["position"], position.to_string());
    let next = cluster.leader();
    assert_ne!(next, leader);
    cluster.start_again(&leader);
    let caller = Caller::of(&cluster, "clients/operator");
    assert_eq!(agreed_journal(&cluster, &caller).state.authority.intents.len(), 2);
}

#[test]
fn a_leader_that_is_asked_to_stop_hands_over_first() {
    let mut cluster = Cluster::start("handover");
    // A leader stops without a handover if no follower answers in time.
    eventually("a leader hands over", STEP_TIMEOUT, || {
        let leader = cluster.leader();
        cluster.process(&leader).signal(rustix::process::Signal::TERM);
        let (code, output) = cluster.wait_for_exit(&leader);
        assert_eq!(code, Some(0));
        cluster.start_again(&leader);
        output.contains("this leader stops: handing over").then_some(())
    });
    cluster.freeze("refs/heads/next");
}

#[test]
fn a_resumed_leader_does_not_answer_from_stale_state() {
    let cluster = Cluster::start("sleeping-leader");
    let caller = Caller::of(&cluster, "clients/agent");
    let signer = Signer::agent(&cluster);
    cluster.freeze("refs/heads/before");
    let leader = cluster.leader();
    // Open the connection first, so that the questions wait in the sockets of the paused leader.
    let paused = caller.only_node(&leader);
    let first = caller.run(paused.fetch_any_status(random(), STEP_TIMEOUT)).expect("the node must answer");
    assert_eq!(first.record().scope, ScopeState::Free);
    cluster.suspend(&leader);
    let event = EventId(random());
    let command = signer.freeze(first.record().state_time, event);
    let waiting: Vec<_> = (0..8)
        .map(|_| {
            let (nodes, leader) = (paused.clone(), leader.clone());
            let ask = async move { nodes.status(&leader, random(), None, STEP_TIMEOUT).await };
            caller.spawn(ask)
        })
        .collect();
    let (_, position) = cluster.freeze("refs/heads/while-it-slept");
    cluster.resume(&leader);
    for question in waiting {
        // Any answer must include what was acknowledged before the leader resumed.
        if let Ok(status) = caller.run(question).expect("the task must end") {
            let size = status.record().tree_size;
            assert!(size > position, "{leader} reported {size} leaves, but leaf {position} was acknowledged");
        }
    }
    let submitted = caller.run(submit(&caller.nodes(), &signer, event, &command, STEP_TIMEOUT));
    assert!(matches!(submitted.expect("an answer").reply, Reply::Accepted(_)));
    let agreed_journal = agreed_journal(&cluster, &caller);
    assert!(agreed_journal.event_ids().contains(&event));
}

#[test]
fn a_node_without_a_majority_reports_no_status_and_accepts_nothing() {
    let mut cluster = Cluster::start("minority");
    let leader = cluster.leader();
    let caller = Caller::of(&cluster, "clients/agent");
    let status = caller.status(&leader, STEP_TIMEOUT).expect("a status with a majority");
    for node in Cluster::names() {
        if node != leader {
            cluster.kill(node);
        }
    }
    let timeout = Duration::from_secs(5);
    assert!(caller.status(&leader, timeout).is_none(), "without a majority there must be no status");
    let nodes = caller.nodes();
    let leaf = caller.run(nodes.leaf(At::Position(u64::MAX), timeout));
    assert!(matches!(leaf, Err(CallError::Unavailable(_))), "the majority may have this leaf: {leaf:?}");
    let signer = Signer::agent(&cluster);
    let event = EventId(random());
    let command = signer.freeze(status.record().state_time, event);
    let submitted = caller.run(submit(&nodes, &signer, event, &command, timeout));
    assert!(submitted.is_err(), "{submitted:?}");
    let answer = cluster.tool(&["status"]);
    assert_eq!(answer.code, Some(1), "{answer:#?}");
    assert_eq!(answer.json()["state"], "unavailable");
    // The failed command has left nothing behind: with a majority, its repeat is accepted once.
    cluster.start_all();
    let repeat = caller.run(submit(&nodes, &signer, event, &command, STEP_TIMEOUT));
    assert!(matches!(repeat.expect("an answer").reply, Reply::Accepted(_)));
    let events = agreed_journal(&cluster, &caller).events;
    let frozen = |it: &&redlatch_types::event::Event| matches!(it, redlatch_types::event::Event::Frozen { .. });
    assert_eq!(events.iter().filter(frozen).count(), 1);
}

#[test]
fn a_clean_stop_drains_with_exit_code_0_and_loses_nothing() {
    let mut cluster = Cluster::start("clean-stop");
    let (intent, _) = cluster.freeze("refs/heads/kept");
    let caller = Caller::of(&cluster, "clients/operator");
    let before = agreed_journal(&cluster, &caller);
    for node in Cluster::names() {
        let address = cluster.address(node, "diagnostics");
        assert_eq!(process::page(address, "/livez").map(|it| it.0), Some(200));
        cluster.stop(node);
        assert!(process::page(address, "/livez").is_none(), "{node} must not listen any more");
    }
    cluster.start_all();
    let after = agreed_journal(&cluster, &caller);
    assert!(after.events.len() >= before.events.len());
    assert_eq!(after.events[..before.events.len()], before.events);
    let shown = cluster.ask(&["intent", "show", &intent]);
    assert_eq!(shown["leaves"][0]["event"], "frozen");
}
