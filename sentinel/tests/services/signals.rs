//! Tests signals: reported readings, nodes without a heartbeat, and a journal that has become
//! shorter.

use redlatch_base::world::now_unix_ms;
use redlatch_proto::answer::NoAnswer;
use redlatch_sentinel::signals::SignalConfig;
use redlatch_types::event::Event;
use redlatch_types::records::*;

use crate::cluster;
use crate::parties::{Parties, red_of};
use crate::wait_until;

/// A signal that the subject `gate` reports. Its highest allowed value is 80.
fn load() -> SignalConfig {
    SignalConfig {
        name: "load".into(),
        // The genesis enrols this subject.
        reporter: "gate".into(),
        at_most: Some(80),
        scope: "subject:other".into(),
        ..SignalConfig::default()
    }
}

/// The number of the last RED.
async fn last_red_number(parties: &Parties) -> u64 {
    parties.outbox().await.unwrap().head
}

#[tokio::test(flavor = "multi_thread")]
async fn a_peak_between_two_reports_raises_one_red() {
    let mut parties = Parties::new().await;
    parties.signals = vec![load()];
    let (sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    for (reporter, name) in [("stranger", "load"), ("agent", "load"), ("gate", "lost")] {
        let refused = parties.report(reporter, name, (99, 99)).await;
        let refused = NoAnswer::of(&refused.unwrap_err());
        assert!(matches!(refused, Some(NoAnswer::Denied | NoAnswer::Invalid)), "{name}");
    }
    let no_red: Vec<u64> = Vec::new();
    assert_eq!(parties.report("gate", "load", (5, 80)).await.unwrap(), no_red);
    assert_eq!(last_red_number(&parties).await, 0);
    // The value is back in bounds, but its peak was not. The RED stays, and is stored.
    assert_eq!(parties.report("gate", "load", (5, 81)).await.unwrap(), [1]);
    assert_eq!(parties.report("gate", "load", (5, 99)).await.unwrap(), [1]);
    sentinel.stop().await;
    parties.sentinel_disk.crash();
    let (_sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    assert_eq!(parties.report("gate", "load", (5, 99)).await.unwrap(), [1]);
    assert_eq!(last_red_number(&parties).await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_reporter_with_many_signals_stops_a_scope_once() {
    let mut parties = Parties::new().await;
    let errors = SignalConfig { name: "errors".into(), ..load() };
    let wider = SignalConfig { name: "queue".into(), scope: "everything".into(), ..load() };
    parties.signals = vec![load(), errors, wider];
    let (sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    for name in ["load", "errors"] {
        assert_eq!(parties.report("gate", name, (99, 99)).await.unwrap(), [1]);
    }
    // The sentinel remembers the RED of each signal after a power loss, and shows it to people.
    sentinel.stop().await;
    parties.sentinel_disk.crash();
    let (_sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    assert_eq!(parties.report("gate", "errors", (99, 99)).await.unwrap(), [1]);
    let causes = parties.outbox().await.unwrap().causes;
    let causes: Vec<_> = causes.iter().map(|it| (it.name.as_str(), it.outbox_epoch)).collect();
    assert_eq!(causes, [("errors", 1), ("load", 1)]);
    // A wider scope needs a RED of its own.
    assert_eq!(parties.report("gate", "queue", (99, 99)).await.unwrap(), [2]);
    assert_eq!(last_red_number(&parties).await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stale_signal_blocks_verdicts_in_its_scope() {
    let mut parties = Parties::new().await;
    parties.signals = vec![SignalConfig { silent_ms: 1, scope: "action:land".into(), ..load() }];
    let (_actuator, _) = parties.actuator().await;
    let (_sentinel, readiness) = parties.sentinel("repo:refs/heads/").await;
    wait_until("compared", || async { readiness.is_ready() }).await;
    let intent = parties.cluster.freeze_landing();
    let status = parties.evaluate(intent).await.unwrap_err();
    assert!(status.message().contains("was not read"), "{status:?}");
}

/// A node's heartbeat is a reading of 0 for each answer.
fn heartbeat(at_least: Option<i64>, silent_ms: u64) -> SignalConfig {
    SignalConfig {
        name: "node/n1".into(),
        at_least,
        silent_ms,
        silence_stops: true,
        scope: "everything".into(),
        ..SignalConfig::default()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_node_misses_its_heartbeat() {
    let mut parties = Parties::new().await;
    parties.cluster.set_down(true);
    parties.signals = vec![heartbeat(None, 100)];
    let (_sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    wait_until("stopped", || async { last_red_number(&parties).await == 1 }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_answer_of_a_node_is_a_heartbeat() {
    let mut parties = Parties::new().await;
    parties.signals = vec![heartbeat(Some(1), 0)];
    let (_sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    wait_until("read", || async { last_red_number(&parties).await == 1 }).await;
}

/// A signal for state time minus this machine's clock, in milliseconds, with these bounds.
fn clock_skew(at_least: i64, at_most: i64) -> SignalConfig {
    SignalConfig {
        name: "clock/skew-ms".into(),
        at_least: Some(at_least),
        at_most: Some(at_most),
        scope: "everything".into(),
        ..SignalConfig::default()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn clock_skew_out_of_bounds_stops_everything() {
    const HOUR: i64 = 3_600_000;
    let mut parties = Parties::of(cluster::with_real_pulses()).await;
    let (_actuator, narrowed) = parties.actuator().await;
    let state_time = parties.cluster.world(|world| world.now());
    let skew = state_time.cast_signed() - now_unix_ms().cast_signed();
    parties.signals = vec![clock_skew(skew - HOUR, skew + HOUR)];
    let (sentinel, ready) = parties.sentinel("repo:refs/heads/").await;
    // A test pulse has reached the journal, so the sentinel knows the journal's time.
    wait_until("ready", || async { ready.is_ready() && narrowed.is_ready() }).await;
    assert_eq!(last_red_number(&parties).await, 0);
    assert_eq!(parties.permit().await.unwrap().held, []);
    sentinel.stop().await;
    parties.signals = vec![clock_skew(skew + HOUR, skew + 2 * HOUR)];
    let (_sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    wait_until("stopped", || async { last_red_number(&parties).await == 1 }).await;
    wait_until("held", || async { parties.permit().await.unwrap().held == [RedScope::Everything] }).await;
    let latched = || {
        parties.cluster.world(|world| {
            let mut events = world.events.iter();
            events.find_map(|event| match event {
                Event::RedLatched { envelope: entry, .. } => Some(red_of(entry)),
                _ => None,
            })
        })
    };
    wait_until("latched", || async { latched().is_some() }).await;
    let (scope, reason) = latched().unwrap();
    assert_eq!(scope, Some(RedScope::Everything));
    assert!(reason.starts_with("signal clock/skew-ms: was "), "{reason}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_journal_that_has_become_shorter_stops_everything() {
    let mut parties = Parties::new().await;
    let (_sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    parties.raise(1, RedScope::Subject("agent".parse().unwrap())).await.unwrap();
    wait_until("latched", || async { parties.cluster.count("red_latched") == 1 }).await;
    let proven = || async {
        let outbox = parties.outbox().await.unwrap();
        outbox.entries.iter().any(|it| it.progress == "latched")
    };
    wait_until("proven", proven).await;
    // A majority of the nodes was restored from an old copy.
    parties.cluster.lock().is_shorter = true;
    wait_until("stopped", || async { last_red_number(&parties).await >= 2 }).await;
}
