//! Tests the answers to a freeze receipt: GREEN, WITHHELD or no verdict. Each verdict is stored
//! first.

use redlatch_base::Role;
use redlatch_proto::v1;
use redlatch_sentinel::rules::RulesConfig;
use redlatch_types::command::RawCommand;
use redlatch_types::records::*;
use tonic::Code;

use crate::parties::Parties;
use crate::wait_until;
use crate::world::journal::approvals;

/// Allows every branch.
const ALL_BRANCHES: &str = "repo:refs/heads/";

#[tokio::test(flavor = "multi_thread")]
async fn the_journal_accepts_a_green_for_a_proven_freeze() {
    let mut parties = Parties::new().await;
    let (_actuator, _) = parties.actuator().await;
    let (_sentinel, readiness) = parties.sentinel(ALL_BRANCHES).await;
    wait_until("compared", || async { readiness.is_ready() }).await;
    let intent = parties.cluster.freeze_landing();
    let verdict = parties.evaluate(intent).await.unwrap();
    assert_eq!(verdict.verdict, VerdictKind::Green);
    parties.cluster.world(|world| {
        let votes: Vec<VerifierVote> =
            approvals().iter().map(|(verifier, verdict)| world.vote(intent, *verifier, *verdict)).collect();
        let authorization = world.authorization_with_votes(intent, verdict, votes);
        world.ok(RawCommand::Authorize(Box::new(authorization)));
    });
    // After a decision has used a GREEN, no further one follows.
    wait_until("used", || async {
        let again = parties.evaluate(intent).await;
        again.is_err_and(|status| status.message().contains("already used"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_withheld_stays_after_power_loss_and_a_change_of_rules() {
    let mut parties = Parties::new().await;
    let (_actuator, _) = parties.actuator().await;
    let (sentinel, readiness) = parties.sentinel("other:refs/").await;
    wait_until("compared", || async { readiness.is_ready() }).await;
    let intent = parties.cluster.freeze_landing();
    let verdict = parties.evaluate(intent).await.unwrap();
    assert_eq!(verdict.verdict, VerdictKind::Withheld);
    let reason = verdict.reason.expect("a WITHHELD must have a reason");
    assert_eq!(sentinel.stop().await, "stopped");
    parties.sentinel_disk.crash();
    let (_sentinel, readiness) = parties.sentinel(ALL_BRANCHES).await;
    wait_until("compared", || async { readiness.is_ready() }).await;
    let again = parties.evaluate(intent).await.unwrap();
    assert_eq!(again.verdict, VerdictKind::Withheld);
    assert_eq!(again.reason, Some(reason));
}

/// The verdict on a landing under these Cedar policies.
async fn verdict_under(policies: &str) -> Result<SentinelVerdict, tonic::Status> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("sentinel.cedar");
    std::fs::write(&file, policies).unwrap();
    let config = RulesConfig { allowed: vec![ALL_BRANCHES.to_owned()], policies: file, ..RulesConfig::default() };
    let mut parties = Parties::new().await;
    let (_actuator, _) = parties.actuator().await;
    let (_sentinel, readiness) = parties.sentinel_with_rules(config).await;
    wait_until("compared", || async { readiness.is_ready() }).await;
    let intent = parties.cluster.freeze_landing();
    parties.evaluate(intent).await
}

#[tokio::test(flavor = "multi_thread")]
async fn withholds_without_a_permit_and_gives_no_verdict_if_a_policy_fails() {
    let landings = r#"permit(principal, action == Action::"land", resource);"#;
    let verdict = verdict_under(landings).await.unwrap();
    assert_eq!(verdict.verdict, VerdictKind::Green);
    let forbid_all = r#"@id("night") forbid(principal, action, resource);"#;
    let verdict = verdict_under(&format!("{landings}{forbid_all}")).await.unwrap();
    assert_eq!(verdict.verdict, VerdictKind::Withheld);
    let reason = verdict.reason.expect("a WITHHELD must have a reason");
    assert_eq!(reason.as_str(), "forbidden by night");
    let overflow = "when { context.frozen_at * 9223372036854775807 > 0 }";
    let fails = format!("{landings} forbid(principal, action, resource) {overflow};");
    let status = verdict_under(&fails).await.unwrap_err();
    assert!(status.message().contains("overflow"), "{status:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn states_no_verdict_that_it_could_not_store() {
    let mut parties = Parties::new().await;
    let (_actuator, _) = parties.actuator().await;
    let (sentinel, readiness) = parties.sentinel(ALL_BRANCHES).await;
    wait_until("compared", || async { readiness.is_ready() }).await;
    let intent = parties.cluster.freeze_landing();
    parties.sentinel_disk.fail_next_sync(redlatch_service::store::SyncFailure::Lost);
    let answer = parties.evaluate(intent).await;
    assert!(answer.is_err(), "{answer:?}");
    assert!(sentinel.ended().await.contains("the store failed"));
}

#[tokio::test(flavor = "multi_thread")]
async fn no_green_before_actuator_and_journal_have_answered() {
    let mut parties = Parties::new().await;
    let (_sentinel, _) = parties.sentinel(ALL_BRANCHES).await;
    let intent = parties.cluster.freeze_landing();
    let status = parties.evaluate(intent).await.unwrap_err();
    assert_eq!(status.code(), Code::Unavailable, "{status:?}");
    assert!(status.message().starts_with("sentinel_required"), "{status:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_a_receipt_that_does_not_prove_a_freeze() {
    let mut parties = Parties::new().await;
    let (_sentinel, _) = parties.sentinel(ALL_BRANCHES).await;
    let intent = parties.cluster.freeze_landing();
    let receipt = parties.cluster.freeze_receipt(intent);
    let unsigned: Vec<&str> = receipt.lines().filter(|it| !it.contains("/n")).collect();
    let genesis = parties.cluster.lock().receipt(0).to_string();
    let mut sentinel = parties.sentinel_client(Role::Node, "n1");
    for text in ["", "x", &unsigned.join("\n"), &genesis] {
        let freeze_receipt = text.to_owned();
        let request = v1::EvaluateRequest { freeze_receipt };
        assert!(sentinel.evaluate(request).await.is_err(), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_sentinel_is_unavailable() {
    let mut parties = Parties::new().await;
    let (sentinel, _) = parties.sentinel(ALL_BRANCHES).await;
    assert_eq!(sentinel.stop().await, "stopped");
    let intent = parties.cluster.freeze_landing();
    let status = parties.evaluate(intent).await.unwrap_err();
    assert_eq!(status.code(), Code::Unavailable, "{status:?}");
}
