//! Tests the client library on real processes. docs/guides/library.md runs the example program.

use std::path::Path;
use std::sync::mpsc::channel;
use std::time::Duration;

use redlatch_admin::recover::{self, CollectRecovery, DraftRecovery};
use redlatch_admin::root::{self, ActChanges, SignAct};
use redlatch_admin::{node, restore};
use redlatch_client::intent::LandingFreeze;
use redlatch_client::propose::{ProposalOptions, ProposedChange};
use redlatch_client::snapshot::{Save, SaveSource};
use redlatch_client::{Client, ClientConfig, ExitCode, FollowUp, Progress, Refusal, Reporter};
use redlatch_tests::cluster::{Cluster, STEP_TIMEOUT};
use redlatch_tests::eventually;
use redlatch_tests::organism::Organism;
use serde_json::json;
use tokio::runtime::Runtime;

/// The client of a subject, and the runtime for its calls.
fn open(organism: &Path, subject: &str) -> (Client, Runtime) {
    let runtime = Runtime::new().expect("a runtime");
    let file = organism.join("clients").join(subject).join("client.toml");
    let config = ClientConfig::read(&file).expect("a valid file");
    let client = runtime.block_on(async { Client::open(config) });
    (client.expect("valid keys").with_deadline(STEP_TIMEOUT), runtime)
}

fn freeze(branch: &str) -> LandingFreeze {
    LandingFreeze {
        repo: "demo".parse().expect("a name"),
        reference: branch.to_owned(),
        old: String::new(),
        new: "a".repeat(40),
        executor: None,
        ttl: 3_600,
        event_id: None,
    }
}

#[test]
fn one_client_serves_concurrent_calls_and_returns_values() {
    let cluster = Cluster::start("library-calls");
    let (client, runtime) = open(&cluster.organism_folder(), "agent");
    let calls = [0, 1, 2, 3].map(|number| {
        let client = client.clone();
        runtime.spawn(async move { client.freeze(&freeze(&format!("b{number}"))).await })
    });
    let frozen = calls.map(|it| runtime.block_on(it).expect("no panic").expect("frozen"));
    let live = runtime.block_on(client.intents()).expect("a list").answer;
    for it in &frozen {
        let intent = it.intent.to_string();
        assert!(live.intents.iter().any(|it| it.intent == intent), "{live:?}");
    }

    let (sender, reported) = channel();
    let client = client.with_reporter(Reporter::new(move |it| drop(sender.send(it))));
    let first = runtime.block_on(client.freeze(&freeze("b4"))).expect("frozen");
    assert!(reported.try_iter().any(|it| it == Progress::EventId(first.event_id)));
    let other = LandingFreeze { event_id: Some(first.event_id), ..freeze("b5") };
    let refused = runtime.block_on(client.freeze(&other)).expect_err("another request");
    assert_eq!(refused.refusal, Some(Refusal::IdempotencyConflict));
    assert_eq!(refused.event_id, Some(first.event_id));

    let (operator, runtime) = open(&cluster.organism_folder(), "operator");
    let change = ProposedChange::RevokeSubject("runner".parse().expect("a name"));
    let proposed = runtime.block_on(operator.propose(&change, ProposalOptions::default()));
    let proposed = proposed.expect("frozen");
    let next = proposed.next.expect("persons decide");
    assert!(matches!(next, FollowUp::Approve { intent, .. } if intent == proposed.answer.intent));
}

/// Compiles only if a task on another thread can make each call.
#[expect(dead_code, reason = "compiling it is the check")]
fn calls_can_move_between_threads(client: &Client) {
    fn any<T>() -> T {
        unreachable!("the function only has to compile")
    }
    fn send(_: impl Future + Send) {}
    send(client.land(any()));
    send(client.withdraw(any(), any(), any()));
    send(client.intent(any()));
    send(client.intents());
    send(client.propose(any(), any()));
    send(client.approve(any(), |_: &_, _: &_| Ok(true)));
    send(client.decline(any(), |_: &_, _: &_| Ok(true)));
    send(client.propose_mission(any()));
    send(client.act_on_mission(any(), any(), any()));
    send(client.answer_mission(any(), |_| Ok(true)));
    send(client.next_step(any()));
    send(client.mission(any()));
    send(client.missions());
    send(client.export_missions(any()));
    send(client.claim_fenced_effect(any()));
    send(client.report_effect(any()));
    send(client.raise_red(any()));
    send(client.report_readings(any()));
    send(client.stops());
    send(client.status());
    send(client.governance());
    send(client.constitution());
    send(client.key_status());
    send(client.raise_level());
    send(client.receipt(any(), any()));
    send(async { client.leaves(any(), any()).await?.next().await });
    send(client.save(any()));
    send(client.update_trust_policy(any()));
}

#[test]
fn a_call_that_uses_up_its_deadline_leaves_the_next_call_its_own() {
    let mut cluster = Cluster::start("library-deadline");
    let (client, runtime) = open(&cluster.organism_folder(), "agent");
    let client = client.with_deadline(Duration::from_secs(2));
    cluster.kill_all();
    let late = runtime.block_on(client.intents()).expect_err("no node runs");
    assert_eq!(late.code, ExitCode::Unavailable);
    assert!(late.is_retry_safe());
    let error = cluster.tool(&["--deadline", "1", "intent", "list"]).failure();
    assert_eq!((&error["code"], &error["retry_is_safe"]), (&json!("unavailable"), &json!(true)));
    assert_eq!(cluster.tool(&["land", "--no-such-option"]).failure()["code"], "usage");
    cluster.start_all();
    eventually("the same client gets an answer", STEP_TIMEOUT, || runtime.block_on(client.intents()).ok());
}

#[test]
fn a_program_recovers_the_journal_and_nothing_changes_without_its_yes() {
    let mut organism = Organism::start("library-recovery");
    let folder = organism.organism_folder();
    let (operator, runtime) = open(&folder, "operator");
    let [backup, draft, act] = ["backup", "draft", "act"].map(|it| folder.with_file_name(it));
    let save = Save::new(&backup, SaveSource::Checkpoint).expect("a new folder");
    runtime.block_on(operator.save(save)).expect("saved");
    Cluster::names().iter().for_each(|it| organism.kill(it));

    let (sender, reported) = channel();
    let reporter = &Reporter::new(move |it| drop(sender.send(it.to_string())));
    let request = CollectRecovery { folder: backup.clone(), ..CollectRecovery::default() };
    let collected = runtime.block_on(recover::collect(|| Ok(operator), &request, reporter));
    assert_eq!(collected.expect("collected").answer.silent, Cluster::names());
    assert!(reported.try_iter().any(|it| it.starts_with("n1: no answer")));
    let request = DraftRecovery {
        folder: backup.clone(),
        out: draft.clone(),
        changes: ActChanges::with_reason("the nodes burnt"),
        ..DraftRecovery::default()
    };
    recover::draft_act(|| unreachable!("the act replaces no party"), &request, reporter).expect("drafted");

    let request = SignAct { file: draft, key: folder.join("authority/root.key"), out: act.clone() };
    let declined = root::sign(&request, reporter, |_| Ok(false)).expect_err("no yes");
    assert_eq!((declined.code, act.exists()), (ExitCode::Refused, false));
    let signed = root::sign(&request, reporter, |terms| Ok(terms.contains("the nodes burnt")));
    assert!(signed.expect("signed").advice[0].contains("redlatch restore"));

    let digests = Cluster::names().map(|name| {
        let node = node::configuration(&folder.join("nodes").join(name).join("node.toml")).expect("valid");
        restore::node(&node, &backup, &act, reporter, || Ok(false)).expect_err("no yes");
        let restored = restore::node(&node, &backup, &act, reporter, || Ok(true));
        let restored = restored.expect("restored").answer;
        assert_eq!((restored.history.0, restored.old_stores.len()), (1, 1));
        restored.digest
    });
    assert!(digests.iter().all(|it| *it == digests[0]), "{digests:?}");
}
