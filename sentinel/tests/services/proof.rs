//! Tests the test pulses: without a recent one in the journal, no positive decision is possible.

use redlatch_service::diagnostics::Readiness;
use redlatch_types::Refusal;
use redlatch_types::command::RawCommand;

use crate::cluster;
use crate::parties::Parties;
use crate::wait_until;
use crate::world::journal::approvals;

/// The text of `/readyz` if no recent test pulse has reached the journal.
fn stop_path_fault(readiness: &Readiness) -> Option<String> {
    let states = readiness.states().into_iter();
    let mut stop_path = states.filter(|it| it.name == "stop_path");
    stop_path.next().expect("the condition must exist").unmet
}

#[tokio::test(flavor = "multi_thread")]
async fn refuses_decisions_until_a_test_pulse_reaches_the_journal() {
    let mut parties = Parties::of(cluster::with_real_pulses()).await;
    let (_sentinel, readiness) = parties.sentinel("repo:refs/heads/").await;
    let intent = parties.cluster.freeze_landing();
    let authorize = |parties: &Parties| {
        parties.cluster.world(|world| {
            let authorization = world.authorization(intent, &approvals());
            world.apply(RawCommand::Authorize(Box::new(authorization))).reply
        })
    };
    // The sentinel reads the journal and sends beats, but the actuator is down.
    assert_eq!(authorize(&parties), Err(Refusal::SentinelRequired));
    assert!(stop_path_fault(&readiness).is_some());
    let (_actuator, _) = parties.actuator().await;
    wait_until("proven", || async { stop_path_fault(&readiness).is_none() }).await;
    assert!(parties.cluster.count("stop_path_proven") > 0);
    assert!(authorize(&parties).is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_test_pulse_that_is_not_stored_proves_nothing() {
    let mut parties = Parties::of(cluster::with_real_pulses()).await;
    let (actuator, _) = parties.actuator().await;
    parties.actuator_disk.fail_next_sync(redlatch_service::store::SyncFailure::Lost);
    let (_sentinel, readiness) = parties.sentinel("repo:refs/heads/").await;
    assert!(actuator.ended().await.contains("the store failed"));
    assert!(stop_path_fault(&readiness).is_some());
    assert_eq!(parties.cluster.count("stop_path_proven"), 0);
}
