//! Tests that a RED is latched on every node, survives restarts, and has a valid receipt.

use std::time::Duration;

use redlatch_base::world;
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_tests::caller::{Caller, Outbox, Signer, random};
use redlatch_tests::cluster::{Cluster, STEP_TIMEOUT};
use redlatch_tests::eventually;
use redlatch_tests::journal::{agreed_journal, submit};
use redlatch_tests::process::{Answer, command};
use redlatch_types::event::{Acceptance, Event, Reply};
use redlatch_types::records::{EffectState, RedScope, ScopeState};
use redlatch_types::{Canonical, EventId, IntentDigest, Refusal};
use tonic::Status;

/// Submits a command to several nodes at once. Returns their answers.
fn submit_to_nodes(caller: &Caller, nodes: &[&str], command: &[u8]) -> Vec<Result<Reply, Status>> {
    let calls = nodes.iter().map(|node| {
        let mut client = caller.authority(node);
        let request = v1::SubmitRequest { command: command.to_vec(), receipt_wait_ms: 0 };
        async move {
            let answer = client.submit(request).await?.into_inner();
            Ok(Reply::from_canonical(&answer.reply).expect("canonical"))
        }
    });
    caller.run(futures::future::join_all(calls))
}

/// Submits a RED to these nodes until one of them reports the latch.
fn latch(caller: &Caller, nodes: &[&str], command: &[u8]) {
    eventually("latched", STEP_TIMEOUT, || {
        for answer in submit_to_nodes(caller, nodes, command) {
            match answer {
                Ok(Reply::Accepted(Acceptance::Latched(numbers))) => {
                    assert_eq!(numbers.len(), 1);
                    return Some(());
                }
                Ok(other) => panic!("{other:?}"),
                Err(status) => assert!(NoAnswer::of(&status).is_some(), "{status}"),
            }
        }
        None
    });
}

fn scope_at(caller: &Caller, node: &str) -> Option<ScopeState> {
    let status = caller.status(node, Duration::from_secs(5))?;
    Some(status.record().scope)
}

fn wait_until_latched(caller: &Caller, node: &str) {
    eventually(&format!("{node} reports the latch"), STEP_TIMEOUT, || {
        let scope = scope_at(caller, node)?;
        assert_ne!(scope, ScopeState::Free, "{node} after an acknowledged RED");
        (scope == ScopeState::Latched).then_some(())
    });
}

#[test]
fn a_red_is_latched_on_every_node_and_survives_sigkill() {
    let mut cluster = Cluster::start("red");
    let sentinel = Caller::of(&cluster, "sentinel");
    cluster.freeze("refs/heads/before");
    assert_eq!(scope_at(&sentinel, "n1"), Some(ScopeState::Free));
    let command = Outbox::of(&cluster).red(&RedScope::Everything);
    latch(&sentinel, &Cluster::names(), &command);
    stopped_everywhere(&cluster, &sentinel, "refs/heads/after");
    let folder = cluster.folder().process("receipt");
    let receipt = latch_receipt(&cluster, &folder.join("latch.tlog-proof"));
    assert_eq!(receipt["event"], "red_latched");
    // The signatures of the nodes are enough to prove a stop.
    assert_eq!(receipt["group"], "nodes");

    cluster.kill_all();
    cluster.start_all();
    stopped_everywhere(&cluster, &sentinel, "refs/heads/after-restart");
    // The sentinel may not have received the answer, so it submits the RED again. There must still
    // be only one latch.
    latch(&sentinel, &Cluster::names(), &command);
    let events = agreed_journal(&cluster, &sentinel).events;
    let latched = events.iter().filter(|it| matches!(it, Event::RedLatched { .. }));
    assert_eq!(latched.count(), 1);
}

#[track_caller]
fn stopped_everywhere(cluster: &Cluster, sentinel: &Caller, reference: &str) {
    for node in Cluster::names() {
        wait_until_latched(sentinel, node);
    }
    let answer = cluster.tool(&["status"]);
    assert_eq!(answer.code, Some(2), "{answer:#?}");
    let report = answer.json();
    assert_eq!(report["state"], "stopped");
    let stops = report["stops"].to_string();
    assert!(stops.contains("latch 1") && stops.contains("everything"), "{stops}");
    // An intent can still be frozen, because frozen bytes permit nothing. But no node reports its
    // scope as free.
    let (intent, _) = cluster.freeze(reference);
    let intent: IntentDigest = intent.parse().expect("a digest");
    for node in Cluster::names() {
        let nodes = sentinel.only_node(node);
        let asked = nodes.status(node, random(), Some(intent), STEP_TIMEOUT);
        let status = sentinel.run(asked).expect("a status");
        assert_eq!(status.record().scope, ScopeState::Latched, "{node}");
        assert_eq!(status.record().effect, EffectState::NotOutstanding, "{node}");
    }
}

/// Verifies the receipt of latch 1 offline, with the organism's policy.
#[track_caller]
fn latch_receipt(cluster: &Cluster, path: &std::path::Path) -> serde_json::Value {
    let answer = cluster.ask(&["receipt", "get", "--latch", "1", "--wait", "60"]);
    let text = answer["receipt"].as_str().expect("a text");
    std::fs::write(path, text).expect("the folder of this test is writable");
    let mut verify = command(&redlatch_tests::binary("redlatch"));
    verify.args(["-o", "json", "receipt", "verify"]).arg(path);
    verify.arg("--policy").arg(cluster.organism_folder().join("trust-policy.txt"));
    let verified = Answer::of(&mut verify);
    verified.assert_exit(0, &[]);
    verified.json()
}

#[test]
fn a_leader_that_slept_through_a_red_never_says_free() {
    let cluster = Cluster::start("slept-through");
    let sentinel = Caller::of(&cluster, "sentinel");
    cluster.freeze("refs/heads/before");
    let leader = cluster.leader();
    let asleep = sentinel.only_node(&leader);
    let first = sentinel.run(asleep.fetch_any_status(random(), STEP_TIMEOUT)).expect("the node must answer");
    assert_eq!(first.record().scope, ScopeState::Free);
    cluster.suspend(&leader);
    let questions: Vec<_> = (0..8)
        .map(|_| {
            let (nodes, leader) = (asleep.clone(), leader.clone());
            sentinel.spawn(async move { nodes.status(&leader, random(), None, STEP_TIMEOUT).await })
        })
        .collect();
    let names = Cluster::names();
    let awake: Vec<&str> = names.into_iter().filter(|node| *node != leader).collect();
    let command = Outbox::of(&cluster).red(&RedScope::Everything);
    latch(&sentinel, &awake, &command);
    cluster.resume(&leader);
    for question in questions {
        if let Ok(status) = sentinel.run(question).expect("the task must end") {
            assert_ne!(status.record().scope, ScopeState::Free, "{leader} slept");
            assert!(status.record().tree_size > first.record().tree_size);
        }
    }
    wait_until_latched(&sentinel, &leader);
}

#[test]
fn a_node_without_a_majority_holds_a_red_and_latches_it_later() {
    let mut cluster = Cluster::start("held");
    let sentinel = Caller::of(&cluster, "sentinel");
    let leader = cluster.leader();
    let names = Cluster::names();
    let others: Vec<&str> = names.into_iter().filter(|node| *node != leader).collect();
    for node in &others {
        cluster.kill(node);
    }
    let command = Outbox::of(&cluster).red(&RedScope::Everything);
    let answer = submit_to_nodes(&sentinel, &[&leader], &command).remove(0);
    assert!(answer.is_err(), "{answer:?}");
    let held = sentinel.cluster_report(&leader).expect("the process must be running").held_reds;
    assert_eq!(held, 1);
    let shown = cluster.tool(&["status"]);
    assert_eq!(shown.code, Some(2), "a held RED shows: {shown:#?}");
    // The node that holds the RED must forward it, because the sentinel does not send it again. The
    // other nodes do not know the RED yet, so they may report the scope as free until the latch.
    cluster.start_all();
    wait_until_latched(&sentinel, &leader);
    for node in others {
        eventually(&format!("{node} reports the latch"), STEP_TIMEOUT, || {
            (scope_at(&sentinel, node)? == ScopeState::Latched).then_some(())
        });
    }
}

#[test]
fn rejects_forged_reds_and_reds_from_other_roles() {
    let cluster = Cluster::start("false-red");
    let sentinel = Caller::of(&cluster, "sentinel");
    let agent = Caller::of(&cluster, "clients/agent");
    let genuine = Outbox::of(&cluster).red(&RedScope::Everything);
    for answer in submit_to_nodes(&agent, &Cluster::names(), &genuine) {
        let status = answer.expect_err("the role may not");
        assert_eq!(NoAnswer::of(&status), Some(NoAnswer::Denied), "{status}");
    }
    let mut altered = genuine.clone();
    let last = altered.last_mut().expect("not empty");
    *last ^= 1;
    for answer in submit_to_nodes(&sentinel, &Cluster::names(), &altered) {
        assert_eq!(answer.expect("an answer"), Reply::Refused(Refusal::BadSignature));
    }
    let signer = Signer::agent(&cluster);
    let event = EventId(random());
    let command = signer.freeze(world::now_unix_ms(), event);
    let nodes = agent.nodes();
    let reply = agent.run(submit(&nodes, &signer, event, &command, STEP_TIMEOUT));
    assert!(matches!(reply.expect("an answer").reply, Reply::Accepted(_)));
    cluster.assert_nodes_work();
}
