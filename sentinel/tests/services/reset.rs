//! Tests resets: a person proposes one, the sentinel judges it, and both processes follow its
//! receipt.

use redlatch_kit::id;
use redlatch_proto::v1;
use redlatch_sentinel::rules::RulesConfig;
use redlatch_sentinel::signals::SignalConfig;
use redlatch_types::records::*;
use redlatch_types::{IntentDigest, StopNumber};

use crate::parties::Parties;
use crate::{cluster, wait_until};

fn subject(name: &str) -> RedScope {
    RedScope::Subject(name.parse().unwrap())
}

fn reset(grounds: &[u64]) -> ActionPayload {
    ActionPayload::ResetFrozen(ResetPayload {
        grounds: grounds.iter().map(|n| StopNumber(*n)).collect(),
        cause: Text::lossy("the deployment that went wrong is rolled back"),
    })
}

/// An intent that is not a reset. A RED on its proposer withholds it.
fn freeze_revocation(parties: &Parties) -> IntentDigest {
    parties.cluster.world(|world| {
        let change = GrantPayload::Revoke(world.grant("other"));
        world.unaware_of_stops(|it| it.freeze_change(ActionPayload::GrantChange(Box::new(change))))
    })
}

fn rules_that_allow(resources: &[&str]) -> RulesConfig {
    RulesConfig { allowed: resources.iter().map(|it| (*it).to_owned()).collect(), ..RulesConfig::default() }
}

async fn holds(parties: &Parties, scopes: &[RedScope]) -> bool {
    let beat = parties.permit().await;
    beat.is_ok_and(|beat| beat.held == scopes)
}

/// Whether the outbox has this many REDs, and all their stops are complete and acknowledged.
async fn closed(parties: &Parties, head: u64) -> bool {
    let outbox = parties.outbox().await;
    outbox.is_ok_and(|outbox| outbox.entries.is_empty() && outbox.head == head)
}

/// Whether the sentinel gives this verdict on the intent.
async fn says(parties: &Parties, intent: IntentDigest, verdict: VerdictKind) -> bool {
    let answer = parties.evaluate(intent).await;
    answer.is_ok_and(|it| it.verdict == verdict)
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_proven_reset_reopens_the_scope_that_it_names() {
    let mut parties = Parties::new().await;
    let (actuator, _) = parties.actuator().await;
    let rules = rules_that_allow(&["organism:grants", "organism:grounds"]);
    let (sentinel, ready) = parties.sentinel_with_rules(rules.clone()).await;
    wait_until("ready", || async { ready.is_ready() }).await;
    let (governor, other) = (subject("governor"), subject("other"));
    parties.raise(1, governor.clone()).await.unwrap();
    wait_until("the first is closed", || closed(&parties, 1)).await;
    parties.raise(2, other.clone()).await.unwrap();
    wait_until("the second is closed", || closed(&parties, 2)).await;
    let both = [governor.clone(), other.clone()];
    wait_until("both are held", || holds(&parties, &both)).await;
    let change = freeze_revocation(&parties);
    wait_until("withheld", || says(&parties, change, VerdictKind::Withheld)).await;
    // The sentinel judges the reset itself, not the scope that the reset reopens.
    let intent = parties.cluster.world(|world| world.unaware_of_stops(|it| it.freeze_change(reset(&[1]))));
    wait_until("green", || says(&parties, intent, VerdictKind::Green)).await;
    // Neither the GREEN nor the commit ends the stop.
    assert!(holds(&parties, &both).await);
    let id = parties.cluster.world(|world| world.commit_change(reset(&[1])));
    assert!(holds(&parties, &both).await);
    parties.cluster.world(|world| {
        world.ok(redlatch_types::command::RawCommand::Activate(id));
    });
    let still_held = [other.clone()];
    wait_until("one is left", || holds(&parties, &still_held)).await;
    let change = freeze_revocation(&parties);
    wait_until("green again", || says(&parties, change, VerdictKind::Green)).await;
    // Both processes remember the reset after a power loss, while the whole cluster is down.
    parties.cluster.set_down(true);
    actuator.stop().await;
    sentinel.stop().await;
    parties.actuator_disk.crash();
    parties.sentinel_disk.crash();
    let (_actuator, _) = parties.actuator().await;
    wait_until("still one", || holds(&parties, &still_held)).await;
    parties.cluster.set_down(false);
    let (_sentinel, ready) = parties.sentinel_with_rules(rules).await;
    wait_until("ready again", || async { ready.is_ready() }).await;
    parties.cluster.world(|world| {
        world.make_change(reset(&[2]));
    });
    wait_until("nothing is held", || holds(&parties, &[])).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn withholds_no_intent_while_the_proof_of_a_reset_is_late() {
    let mut parties = Parties::new().await;
    let (_actuator, _) = parties.actuator().await;
    let rules = rules_that_allow(&["organism:grants"]);
    let (_sentinel, ready) = parties.sentinel_with_rules(rules).await;
    wait_until("ready", || async { ready.is_ready() }).await;
    parties.raise(1, subject("governor")).await.unwrap();
    wait_until("closed", || closed(&parties, 1)).await;
    let id = parties.cluster.world(|it| it.commit_change(reset(&[1])));
    // The sentinel reads nothing until the receipt of the reset is withheld.
    parties.cluster.set_down(true);
    parties.cluster.world(|world| {
        world.ok(redlatch_types::command::RawCommand::Activate(id));
    });
    let position = parties.cluster.lock().positions("grounds_reset")[0];
    let receipts = (1..=5).map(|node| (node, position));
    parties.cluster.lock().withheld.extend(receipts);
    parties.cluster.set_down(false);
    let change = freeze_revocation(&parties);
    wait_until("the epoch of the reset is known", || async {
        let silence = parties.evaluate(change).await.unwrap_err();
        silence.message().contains("was not reset yet")
    })
    .await;
    parties.cluster.lock().withheld.clear();
    wait_until("green", || says(&parties, change, VerdictKind::Green)).await;
}

/// After a restart the sentinel does not know whether the cause is gone. It must get a new reading
/// first.
#[tokio::test(flavor = "multi_thread")]
async fn a_reset_waits_for_a_new_reading_of_the_signal() {
    let mut parties = Parties::new().await;
    parties.signals = vec![SignalConfig {
        name: "load".into(),
        reporter: "gate".into(),
        at_most: Some(80),
        scope: "subject:other".into(),
        ..SignalConfig::default()
    }];
    let (_actuator, _) = parties.actuator().await;
    let rules = rules_that_allow(&["organism:grounds"]);
    let (sentinel, _) = parties.sentinel_with_rules(rules.clone()).await;
    assert_eq!(parties.report("gate", "load", (99, 99)).await.unwrap(), [1]);
    wait_until("closed", || closed(&parties, 1)).await;
    sentinel.stop().await;
    let (_sentinel, ready) = parties.sentinel_with_rules(rules).await;
    wait_until("ready", || async { ready.is_ready() }).await;
    let intent = parties.cluster.world(|world| world.freeze_change(reset(&[1])));
    let unread = parties.evaluate(intent).await.unwrap_err();
    assert!(unread.message().contains("was not read"), "{unread:?}");
    parties.report("gate", "load", (5, 5)).await.unwrap();
    wait_until("green", || says(&parties, intent, VerdictKind::Green)).await;
    // The value is out of bounds for a moment after that verdict. The RED is still in force, so no new
    // one follows before the reset.
    assert_eq!(parties.report("gate", "load", (5, 99)).await.unwrap(), [1]);
    assert!(says(&parties, intent, VerdictKind::Withheld).await);
    assert!(parties.report("gate", "load", (5, 5)).await.unwrap().is_empty());
    // The rules are satisfied again, but the sentinel repeats its WITHHELD. Only a GREEN would cover the peak.
    assert!(says(&parties, intent, VerdictKind::Withheld).await);
    parties.cluster.world(|world| {
        world.make_change(reset(&[1]));
    });
    wait_until("stopped again", || closed(&parties, 2)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_actuator_with_an_empty_store_holds_only_live_grounds() {
    let mut parties = Parties::new().await;
    let (actuator, _) = parties.actuator().await;
    let (_sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    parties.raise(1, subject("agent")).await.unwrap();
    wait_until("closed", || closed(&parties, 1)).await;
    parties.raise(2, subject("other")).await.unwrap();
    wait_until("closed", || closed(&parties, 2)).await;
    actuator.stop().await;
    // The reset ends the highest latch. The actuator must still know how many latches there were.
    parties.cluster.world(|world| {
        world.make_change(reset(&[2]));
    });
    parties.actuator_disk = redlatch_service::store::SimDisk::new();
    let (actuator, narrowed) = parties.actuator().await;
    wait_until("narrowed", || async { narrowed.is_ready() }).await;
    assert!(holds(&parties, &[subject("agent")]).await);
    actuator.stop().await;
    let (_actuator, narrowed) = parties.actuator().await;
    wait_until("narrowed", || async { narrowed.is_ready() }).await;
    parties.raise(3, subject("third")).await.unwrap();
    wait_until("closed", || closed(&parties, 3)).await;
    let held = [subject("agent"), subject("third")];
    wait_until("narrowed to the live grounds", || holds(&parties, &held)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn finds_a_latch_that_one_node_hides() {
    let mut parties = Parties::new().await;
    // Both processes ask node 1 first.
    parties.cluster.hide_first(1, "red_latched");
    let (_sentinel, compared) = parties.sentinel("repo:refs/heads/").await;
    parties.raise(1, subject("agent")).await.unwrap();
    wait_until("latched", || async { parties.cluster.count("red_latched") == 1 }).await;
    // The actuator was down and has not received the first RED.
    let (_actuator, narrowed) = parties.actuator().await;
    parties.raise(2, subject("other")).await.unwrap();
    wait_until("closed", || closed(&parties, 2)).await;
    wait_until("ready", || async { narrowed.is_ready() && compared.is_ready() }).await;
    let held = [subject("agent"), subject("other")];
    wait_until("both are held", || holds(&parties, &held)).await;
    assert_eq!(parties.cluster.count("safety_terminal"), 2);
}

/// A runner's reading about an agent, in the journal's present epoch.
fn errors_of(parties: &Parties, agent: &str, errors: i64) -> v1::Reading {
    v1::Reading {
        name: DEMOTION_SIGNAL.into(),
        lowest: errors,
        highest: errors,
        subject: agent.into(),
        autonomy_epoch: parties.cluster.world(|it| it.governance().epoch.autonomy_epoch.0),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn two_runners_demote_an_agent_once_and_the_reset_needs_no_reading_after_a_restart() {
    let mut parties = Parties::of(cluster::with_runners(&["first", "second"])).await;
    let named = |name: &str| SignalConfig { name: name.into(), ..SignalConfig::default() };
    let load =
        SignalConfig { reporter: "first".into(), at_most: Some(0), scope: "subject:other".into(), ..named("load") };
    parties.signals = vec![named(DEMOTION_SIGNAL), load];
    let (_actuator, _) = parties.actuator().await;
    let rules = rules_that_allow(&["organism:grounds"]);
    let (sentinel, ready) = parties.sentinel_with_rules(rules.clone()).await;
    wait_until("ready", || async { ready.is_ready() }).await;
    let early = parties.send_reading("first", errors_of(&parties, "agent", 2)).await;
    assert!(early.unwrap_err().message().contains("does not list"));
    let rule = Box::new(EvidenceRequirements::new(vec![id("first"), id("second")]));
    parties.cluster.world(|it| it.make_change(ActionPayload::EvidenceChange(Some(rule))));
    wait_until("the rule is known", || async {
        parties.send_reading("first", errors_of(&parties, "first", 0)).await.is_ok()
    })
    .await;

    let reading = errors_of(&parties, "agent", 2);
    assert_eq!(parties.send_reading("first", reading.clone()).await.unwrap(), [1]);
    wait_until("closed", || closed(&parties, 1)).await;
    sentinel.stop().await;
    parties.sentinel_disk.crash();
    let (_sentinel, _) = parties.sentinel_with_rules(rules).await;
    let intent = parties.cluster.world(|it| it.freeze_change(reset(&[1])));
    wait_until("green", || says(&parties, intent, VerdictKind::Green)).await;
    assert_eq!(parties.send_reading("second", errors_of(&parties, "agent", 2)).await.unwrap(), [1]);
    parties.cluster.world(|it| it.make_change(reset(&[1])));
    wait_until("the RED has ended", || async { parties.outbox().await.unwrap().causes.is_empty() }).await;
    assert!(parties.send_reading("second", reading).await.unwrap().is_empty(), "a late report must not demote again");

    // This RED has the same reporter and scope, but demotes no agent.
    assert_eq!(parties.report("first", "load", (1, 1)).await.unwrap(), [2]);
    wait_until("closed", || closed(&parties, 2)).await;
    assert_eq!(parties.send_reading("first", errors_of(&parties, "other", 1)).await.unwrap(), [3]);
    wait_until("closed", || closed(&parties, 3)).await;
    let grant = |name| parties.cluster.world(|it| it.governance().grants[&it.grant(name)].grant.clone());
    assert_eq!((grant("agent").restorable_tier, grant("other").max_tier), (Some(Tier::A2), Tier::A2));
}
