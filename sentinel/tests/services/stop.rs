//! Tests a RED from the officer's order to the closed outbox, while other parties are down.

use redlatch_base::Role;
use redlatch_fakes::cluster::NodeBehaviour;
use redlatch_kit::token::Token;
use redlatch_proto::answer::NoAnswer;
use redlatch_service::store::SyncFailure;
use redlatch_types::records::*;
use redlatch_types::{Canonical, Digest, Envelope, SignatureScope};

use crate::parties::{Parties, reserve_port};
use crate::wait_until;
use crate::world::{head, key};

fn agent() -> RedScope {
    RedScope::Subject("agent".parse().unwrap())
}

/// Whether the stops of all REDs are complete and acknowledged.
async fn closed(parties: &Parties) -> bool {
    let outbox = parties.outbox().await;
    outbox.is_ok_and(|outbox| outbox.entries.is_empty() && outbox.head > 0)
}

async fn holds(parties: &Parties, scope: RedScope) -> bool {
    parties.permit().await.is_ok_and(|beat| beat.held.contains(&scope))
}

async fn holds_only(parties: &Parties, scopes: Vec<RedScope>) -> bool {
    parties.permit().await.is_ok_and(|beat| beat.held == scopes)
}

#[tokio::test(flavor = "multi_thread")]
async fn m1_i32_a_red_is_latched_carried_out_and_acknowledged() {
    let mut parties = Parties::new().await;
    let (_actuator, narrowed) = parties.actuator().await;
    let (_sentinel, compared) = parties.sentinel("repo:refs/heads/").await;
    wait_until("ready", || async { narrowed.is_ready() && compared.is_ready() }).await;
    let intent = parties.cluster.freeze_landing();
    let frozen = parties.cluster.world(|world| world.intent(intent));
    wait_until("permitted", || async { parties.permit().await.is_ok_and(|beat| beat.permits(&frozen)) }).await;
    assert_eq!(parties.raise(1, RedScope::Intent(intent)).await.unwrap().outbox_epoch, 1);
    wait_until("closed", || closed(&parties)).await;
    for kind in ["red_latched", "safety_committed", "safety_terminal", "outbox_acknowledged"] {
        assert_eq!(parties.cluster.count(kind), 1, "{kind}");
    }
    for node in 1..=3 {
        assert!(parties.cluster.received("latch_red", node) > 0, "n{node}");
    }
    // The mandate covers the intent and its proposer. It does not cover everything, because the
    // intent's bytes are known.
    let held = vec![RedScope::Intent(intent), agent()];
    wait_until("held by its ground alone", || holds_only(&parties, held.clone())).await;
    assert!(!parties.permit().await.unwrap().permits(&frozen));
    let verdict = parties.evaluate(intent).await;
    let withheld = verdict.is_ok_and(|it| it.verdict == VerdictKind::Withheld);
    assert!(withheld, "a standing RED must withhold the intent");
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_an_actuator_whose_disk_went_back_in_time() {
    let mut parties = Parties::new().await;
    let (actuator, narrowed) = parties.actuator().await;
    let (_sentinel, readiness) = parties.sentinel("repo:refs/heads/").await;
    wait_until("narrowed", || async { narrowed.is_ready() }).await;
    let before = parties.actuator_disk.syncs();
    parties.raise(1, agent()).await.unwrap();
    wait_until("closed", || closed(&parties)).await;
    actuator.stop().await;
    let writes_since = parties.actuator_disk.syncs() - before;
    parties.actuator_disk.rollback(writes_since);
    let (_actuator, _) = parties.actuator().await;
    wait_until("reported", || async {
        let mut states = readiness.states().into_iter();
        states.any(|it| it.unmet.is_some_and(|why| why.contains("went back in time")))
    })
    .await;
    wait_until("held again", || holds(&parties, agent())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn hold_rises_at_once_while_the_whole_cluster_is_down() {
    let mut parties = Parties::new().await;
    let (actuator, narrowed) = parties.actuator().await;
    let (_sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    wait_until("narrowed", || async { narrowed.is_ready() }).await;
    assert!(holds_only(&parties, vec![]).await);
    parties.cluster.set_down(true);
    parties.raise(1, agent()).await.unwrap();
    wait_until("held", || holds(&parties, agent())).await;
    assert_eq!(parties.cluster.count("red_latched"), 0);
    // HOLD survives a power loss while the cluster is still down.
    actuator.stop().await;
    parties.actuator_disk.crash();
    let (_actuator, _) = parties.actuator().await;
    wait_until("held again", || holds_only(&parties, vec![agent()])).await;
    parties.cluster.set_down(false);
    wait_until("closed", || closed(&parties)).await;
    assert_eq!(parties.cluster.count("safety_terminal"), 1);
    assert!(holds(&parties, agent()).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_of_one_order_raise_one_red() {
    let mut parties = Parties::new().await;
    let _sentinel = parties.sentinel("repo:refs/heads/").await;
    let copies = (0..8).map(|_| parties.raise(1, agent()));
    for raised in futures::future::join_all(copies).await {
        assert_eq!(raised.unwrap().outbox_epoch, 1);
    }
    assert_eq!(parties.outbox().await.unwrap().head, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn delivers_a_stored_red_after_a_crash() {
    let mut parties = Parties::new().await;
    parties.cluster.set_down(true);
    // Neither the actuator nor a node can receive it.
    let (sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    let syncs = parties.sentinel_disk.syncs();
    assert_eq!(parties.raise(1, agent()).await.unwrap().outbox_epoch, 1);
    assert!(parties.sentinel_disk.syncs() > syncs);
    parties.sentinel_disk.crash();
    drop(sentinel);
    let (_actuator, _) = parties.actuator().await;
    parties.service = reserve_port();
    let (_sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    wait_until("held", || holds(&parties, RedScope::Everything)).await;
    parties.cluster.set_down(false);
    wait_until("closed", || closed(&parties)).await;
    assert_eq!(parties.cluster.count("red_latched"), 1);
    wait_until("narrowed", || holds_only(&parties, vec![agent()])).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sends_no_red_that_it_could_not_store() {
    let mut parties = Parties::new().await;
    let (_actuator, narrowed) = parties.actuator().await;
    let (sentinel, compared) = parties.sentinel("repo:refs/heads/").await;
    wait_until("ready", || async { narrowed.is_ready() && compared.is_ready() }).await;
    parties.sentinel_disk.fail_next_sync(SyncFailure::Lost);
    assert!(parties.raise(1, agent()).await.is_err());
    assert!(sentinel.ended().await.contains("the store failed"));
    assert_eq!(parties.permit().await.unwrap().seen_outbox_epoch.0, 0);
    assert_eq!(parties.cluster.count("red_latched"), 0);
    // The sentinel has ended. Its silence denies everything.
    wait_until("silent", || async { parties.permit().await.is_ok_and(|beat| beat.sentinel == SentinelHealth::Silent) })
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fresh_actuator_holds_everything_until_a_majority_shows_every_ground() {
    let mut parties = Parties::new().await;
    parties.cluster.set_down(true);
    let (_actuator, narrowed) = parties.actuator().await;
    assert!(holds_only(&parties, vec![RedScope::Everything]).await);
    parties.cluster.set_down(false);
    // The sentinel is not running, so the actuator cannot know which REDs exist.
    wait_until("silent", || async { parties.permit().await.is_ok_and(|beat| beat.sentinel == SentinelHealth::Silent) })
        .await;
    assert!(holds_only(&parties, vec![RedScope::Everything]).await);
    let (_sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    wait_until("narrowed", || holds_only(&parties, vec![])).await;
    wait_until("ready", || async { narrowed.is_ready() }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_actuator_continues_the_running_stop() {
    let mut parties = Parties::new().await;
    let (_sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    parties.raise(1, agent()).await.unwrap();
    wait_until("latched", || async { parties.cluster.count("red_latched") == 1 }).await;
    // The actuator was down. It learns of the RED only by its latch.
    let (actuator, _) = parties.actuator().await;
    wait_until("stored", || async { parties.cluster.count("safety_intent_stored") > 0 }).await;
    parties.actuator_disk.crash();
    actuator.stop().await;
    let (_actuator, _) = parties.actuator().await;
    wait_until("terminal", || async { parties.cluster.count("safety_terminal") == 1 }).await;
    assert_eq!(parties.cluster.count("safety_committed"), 1);
    wait_until("closed", || closed(&parties)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_wrong_receipts_delays_no_stop() {
    let mut parties = Parties::new().await;
    // Both processes ask node 1 first.
    parties.cluster.set_behaviour(1, NodeBehaviour::WrongReceipts);
    let (_actuator, _) = parties.actuator().await;
    let (_sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    parties.raise(1, agent()).await.unwrap();
    wait_until("closed", || closed(&parties)).await;
    assert_eq!(parties.cluster.count("safety_terminal"), 1);
}

/// Freezes an intent and stops it. To check the stop's mandate, the actuator needs the intent.
async fn stop_new_intent(parties: &Parties) {
    let intent = parties.cluster.freeze_landing();
    let raised = parties.raise(1, RedScope::Intent(intent)).await;
    raised.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stop_starts_if_one_node_alone_shows_its_intent() {
    let mut parties = Parties::new().await;
    for node in 1..=2 {
        parties.cluster.hide_first(node, "frozen");
    }
    let (_actuator, _) = parties.actuator().await;
    let (_sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    stop_new_intent(&parties).await;
    wait_until("terminal", || async { parties.cluster.count("safety_terminal") == 1 }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stop_starts_without_a_restart_once_a_node_shows_its_intent() {
    let mut parties = Parties::new().await;
    for node in 1..=3 {
        parties.cluster.hide_first(node, "frozen");
    }
    let (_actuator, _) = parties.actuator().await;
    let (_sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    stop_new_intent(&parties).await;
    wait_until("every node was asked for the intent", || async {
        (1..=3).all(|node| parties.cluster.received("leaf", node) > 0)
    })
    .await;
    assert_eq!(parties.cluster.count("safety_intent_stored"), 0);
    parties.cluster.lock().hidden_kinds.clear();
    wait_until("terminal", || async { parties.cluster.count("safety_terminal") == 1 }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn hidden_latches_keep_hold_as_wide_as_it_is() {
    let mut parties = Parties::new().await;
    let (sentinel, compared) = parties.sentinel("repo:refs/heads/").await;
    let end = parties.cluster.lock().size();
    parties.raise(1, agent()).await.unwrap();
    wait_until("latched", || async { parties.cluster.count("red_latched") == 1 }).await;
    assert!(!compared.is_ready());
    sentinel.stop().await;
    // A sentinel without its outbox sends beats as if there had never been a RED.
    parties.sentinel_disk = redlatch_service::store::SimDisk::new();
    parties.cluster.lock().hidden_from = Some(end);
    let (_actuator, narrowed) = parties.actuator().await;
    let (_sentinel, compared) = parties.sentinel("repo:refs/heads/").await;
    wait_until("beating", || async {
        parties.permit().await.is_ok_and(|beat| beat.sentinel == SentinelHealth::Beating)
    })
    .await;
    // A majority reports a latch that no node shows. The actuator keeps asking.
    let asked = |node| parties.cluster.received("status", node);
    let before: usize = (1..=3).map(asked).sum();
    wait_until("asked on", || async { (1..=3).map(asked).sum::<usize>() > before + 6 }).await;
    assert!(holds_only(&parties, vec![RedScope::Everything]).await);
    assert!(!narrowed.is_ready() && !compared.is_ready());
    // When the nodes show the latch, the sentinel notices that it has lost its outbox. It stops
    // everything.
    parties.cluster.lock().hidden_from = None;
    wait_until("stated", || async {
        let outbox = parties.outbox().await;
        outbox.is_ok_and(|outbox| outbox.health.contains("another chain"))
    })
    .await;
    wait_until("everything", || async { parties.cluster.count("red_latched") >= 2 }).await;
    assert!(holds(&parties, RedScope::Everything).await);
}

/// Enrols, rotates or revokes a subject in the journal.
fn change(parties: &Parties, change: SubjectPayload) {
    parties.cluster.world(|world| {
        world.make_change(ActionPayload::SubjectChange(Box::new(change)));
    });
}

fn officer(n: u8) -> ClientIdentity {
    ClientIdentity { actor_kind: ActorKind::Operator, ..crate::world::journal::new_subject("deputy", n) }
}

/// Whether the sentinel accepts this key for orders. The order gives no reason, so it is refused in
/// any case and stops nothing. An officer gets another refusal than an unknown signer.
async fn is_officer(parties: &Parties, n: u8) -> bool {
    let order = RaiseOrder { reason: Text::lossy(" "), ..parties.order(n, agent()) };
    let sealed = Envelope::sign(parties.scope(), &key(n), &order);
    let refused = parties.raise_bytes(sealed.to_canonical()).await;
    match NoAnswer::of(&refused.expect_err("no reason is given")) {
        Some(NoAnswer::Invalid) => true,
        Some(NoAnswer::Denied) => false,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn officers_follow_the_journal_and_need_no_node() {
    let mut parties = Parties::new().await;
    let (sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    assert!(!is_officer(&parties, 60).await, "only enrolled officers may order");
    change(&parties, SubjectPayload::Enrol(officer(60)));
    wait_until("enrolled", || is_officer(&parties, 60)).await;
    change(&parties, SubjectPayload::Rotate(officer(61)));
    wait_until("another key", || is_officer(&parties, 61)).await;
    assert!(!is_officer(&parties, 60).await, "the old key must be refused");
    // The sentinel has stored the officers, so it needs no node.
    parties.cluster.set_down(true);
    sentinel.stop().await;
    let (sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    assert!(is_officer(&parties, 61).await && !is_officer(&parties, 60).await);
    parties.cluster.set_down(false);
    let revoked = SubjectPayload::Revoke("deputy".parse().unwrap());
    change(&parties, revoked);
    wait_until("revoked", || async { !is_officer(&parties, 61).await }).await;
    parties.cluster.set_down(true);
    sentinel.stop().await;
    let (_sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    assert!(!is_officer(&parties, 61).await, "the revocation must be stored");
    let raised = parties.raise(1, agent()).await;
    assert!(raised.is_ok(), "the officer of the genesis may order: {raised:?}");
}

/// An alarm about two signed tree heads of one size with different roots, signed with this key.
fn accusation(scope: SignatureScope, signer: u8) -> Vec<u8> {
    let signed = |root: &str| head(scope, 7, Digest::of(root.as_bytes()), &[1]);
    let accusation = ForkReport::of(&signed("a"), &signed("b"));
    Envelope::sign(scope, &key(signer), &accusation).to_canonical()
}

#[tokio::test(flavor = "multi_thread")]
async fn two_heads_that_contradict_each_other_stop_everything() {
    let mut parties = Parties::new().await;
    let (_actuator, narrowed) = parties.actuator().await;
    let (sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    wait_until("narrowed", || async { narrowed.is_ready() }).await;
    let scope = parties.scope();
    let alarm = |signer| accusation(scope, signer);
    let denied = parties.alarm(Role::Operator, "operator", alarm(20)).await;
    assert_eq!(NoAnswer::of(&denied.unwrap_err()), Some(NoAnswer::Denied));
    let denied = parties.alarm(Role::Verifier, "va", alarm(99)).await;
    assert_eq!(NoAnswer::of(&denied.unwrap_err()), Some(NoAnswer::Denied));
    assert!(holds_only(&parties, vec![]).await);
    assert_eq!(parties.alarm(Role::Verifier, "va", alarm(20)).await.unwrap(), 1);
    wait_until("held", || holds(&parties, RedScope::Everything)).await;
    // A node reports the same tree heads. The sentinel remembers its answer after a power loss.
    sentinel.stop().await;
    parties.sentinel_disk.crash();
    let (_sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    assert_eq!(parties.alarm(Role::Node, "n1", alarm(121)).await.unwrap(), 1);
    assert_eq!(parties.outbox().await.unwrap().head, 1);
}

/// Otherwise the officer's RED would cover the alarm, and one reset would end both.
#[tokio::test(flavor = "multi_thread")]
async fn an_alarm_is_accepted_after_the_running_stop_of_everything() {
    let mut parties = Parties::new().await;
    parties.cluster.set_down(true);
    let (_actuator, _) = parties.actuator().await;
    let (_sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    parties.raise(1, RedScope::Everything).await.unwrap();
    let send_alarm = || parties.alarm(Role::Verifier, "va", accusation(parties.scope(), 20));
    let waits = NoAnswer::of(&send_alarm().await.unwrap_err());
    assert_eq!(waits, Some(NoAnswer::Unavailable));
    parties.cluster.set_down(false);
    wait_until("heard", || async { send_alarm().await.is_ok_and(|red| red == 2) }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sentinel_without_its_token_is_silent_and_delivers_its_stored_order_later() {
    let (mut parties, token) = (Parties::new().await, Token::default());
    let (_actuator, narrowed) = parties.actuator().await;
    parties.token = Some(token.clone());
    let (sentinel, readiness) = parties.sentinel("repo:refs/heads/").await;
    wait_until("ready", || async { narrowed.is_ready() && readiness.is_ready() }).await;
    let intent = parties.cluster.freeze_landing();
    token.set_removed(true);
    assert!(parties.evaluate(intent).await.unwrap_err().message().contains("the token is removed"));
    wait_until("not ready", || async { !readiness.is_ready() }).await;
    wait_until("silent", || async { parties.permit().await.is_ok_and(|it| it.sentinel == SentinelHealth::Silent) })
        .await;
    assert!(parties.raise(1, agent()).await.unwrap_err().message().contains("RED 1 is stored"));
    sentinel.stop().await;
    parties.sentinel_disk.crash();
    parties.token = Some(token.clone());
    let (_sentinel, readiness) = parties.sentinel("repo:refs/heads/").await;
    assert_eq!(parties.outbox().await.unwrap().entries[0].progress, "unsigned");
    token.set_removed(false);
    wait_until("closed", || closed(&parties)).await;
    wait_until("sound", || async { readiness.is_ready() }).await;
    assert_eq!(parties.raise(1, agent()).await.unwrap().outbox_epoch, 1);
    assert_eq!(parties.cluster.count("red_latched"), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_actuator_without_its_token_permits_nothing_and_completes_the_stop_later() {
    let (mut parties, token) = (Parties::new().await, Token::default());
    token.set_removed(true);
    parties.token = Some(token.clone());
    let (_actuator, _sentinel) = (parties.actuator().await, parties.sentinel("repo:refs/heads/").await);
    assert!(parties.permit().await.unwrap_err().message().contains("the token is removed"));
    parties.raise(1, agent()).await.unwrap();
    wait_until("attempted", || async { parties.cluster.count("safety_intent_stored") > 0 }).await;
    token.set_removed(false);
    wait_until("closed", || closed(&parties)).await;
}
