//! Tests that the root can replace sentinel and actuator, and that the new ones complete running
//! stops.

use std::time::Duration;

use redlatch_actuator::StartFailure as ActuatorStartFailure;
use redlatch_base::Role;
use redlatch_base::transport::Dialer;
use redlatch_link::nodes::rosters;
use redlatch_sentinel::StartFailure as SentinelStartFailure;
use redlatch_sentinel::rules::RulesConfig;
use redlatch_service::store::SimDisk;
use redlatch_types::event::Event;
use redlatch_types::records::*;
use redlatch_types::roster_chain::RosterChain;
use redlatch_types::{Canonical, Digest, Envelope, OutboxEpoch, StopNumber};

use crate::parties::{Parties, red_of, reserve_port};
use crate::wait_until;
use crate::world::journal::{ACTUATOR, NEXT_SENTINEL, Outbox, ROOT, SENTINEL, root_act, sealed_root_act};
use crate::world::{key, subject};

const NEXT_ACTUATOR: u8 = 71;

/// Latches two more REDs of the sentinel in force, in the wrong order. The journal chains the
/// second one only after the first one has arrived.
fn latch_out_of_order(parties: &Parties) {
    parties.cluster.world(|world| {
        let outbox = &world.state.authority.outbox;
        let mut chain = Outbox::of(SENTINEL);
        (chain.number, chain.root) = (outbox.number.0, outbox.root.unwrap_or(Digest::ZERO));
        let first = chain.red(world, &subject("gate"));
        let second = chain.red(world, &subject("governor"));
        for red in [second.clone(), first, second] {
            world.ok(red);
        }
    });
}

/// Replaces sentinel and actuator by an act of the root.
fn replace_both(parties: &Parties) {
    parties.cluster.world(|world| {
        let last_outbox_root = world.state.authority.outbox.root;
        let act = root_act(world, |act| {
            act.roster.actuator.key = key(NEXT_ACTUATOR).public_key();
            act.kernel.safety_actuator_identity_binary_policy_digest = act.roster.actuator.pin_digest();
            act.old_outbox_root = Some(last_outbox_root.unwrap_or(Digest::ZERO));
        });
        world.ok(sealed_root_act(world, &act, ROOT));
    });
}

/// Starts the next processes with the new keys and with empty disks.
fn use_successors(parties: &mut Parties) {
    (parties.sentinel_key, parties.actuator_key) = (NEXT_SENTINEL, NEXT_ACTUATOR);
    parties.sentinel_disk = SimDisk::new();
    parties.actuator_disk = SimDisk::new();
}

async fn has_leaves(parties: &Parties, kind: &str, count: usize) -> bool {
    parties.cluster.count(kind) == count
}

async fn closed(parties: &Parties, head: u64) -> bool {
    let outbox = parties.outbox().await;
    outbox.is_ok_and(|it| it.entries.is_empty() && it.head == head)
}

#[tokio::test(flavor = "multi_thread")]
async fn replacements_of_sentinel_and_actuator_complete_the_running_stop() {
    let mut parties = Parties::new().await;
    let rules = RulesConfig::default();
    let (sentinel, _) = parties.sentinel_with_rules(rules.clone()).await;
    parties.raise(1, subject("agent")).await.unwrap();
    wait_until("latched", || has_leaves(&parties, "red_latched", 1)).await;

    // Before the act of the root, the new keys are refused.
    let old_sentinel_disk = parties.sentinel_disk.clone();
    let old_actuator_disk = parties.actuator_disk.clone();
    let service = std::mem::replace(&mut parties.service, reserve_port());
    use_successors(&mut parties);
    let refused = parties.try_sentinel(rules.clone()).await.err();
    assert!(matches!(refused, Some(SentinelStartFailure::WrongKey)), "{refused:?}");
    let refused = parties.try_actuator().await.err();
    assert!(matches!(refused, Some(ActuatorStartFailure::WrongKey)), "{refused:?}");

    latch_out_of_order(&parties);
    assert_eq!(parties.cluster.count("red_chained"), 1);
    replace_both(&parties);
    assert!(sentinel.ended().await.contains("root"), "the old sentinel must end when the root acts");
    // After the act, the old keys are refused, with any disk.
    (parties.sentinel_key, parties.actuator_key) = (SENTINEL, ACTUATOR);
    old_sentinel_disk.crash();
    parties.sentinel_disk = old_sentinel_disk;
    parties.actuator_disk = old_actuator_disk;
    parties.service = service;
    let refused = parties.try_sentinel(rules.clone()).await.err();
    assert!(matches!(refused, Some(SentinelStartFailure::WrongKey)), "{refused:?}");
    // The new sentinel does not use the old sentinel's store.
    parties.sentinel_key = NEXT_SENTINEL;
    let refused = parties.try_sentinel(rules.clone()).await.err();
    assert!(matches!(refused, Some(SentinelStartFailure::OtherSentinelsStore)), "{refused:?}");

    use_successors(&mut parties);
    let (actuator, narrowed) = parties.actuator().await;
    let (sentinel, compared) = parties.sentinel_with_rules(rules.clone()).await;
    wait_until("the running stop is complete", || has_leaves(&parties, "safety_terminal", 3)).await;
    wait_until("ready", || async { compared.is_ready() && narrowed.is_ready() }).await;
    // The chain of the new sentinel begins at 1. It closes the latches of its own REDs only.
    assert!(closed(&parties, 0).await);
    parties.raise(2, subject("other")).await.unwrap();
    wait_until("closed", || closed(&parties, 1)).await;
    assert!(has_leaves(&parties, "safety_terminal", 4).await);
    // The stop of the root's act stays until a person resets it.
    let held = parties.permit().await.unwrap().held;
    assert!(held.contains(&RedScope::Everything), "{held:?}");
    parties.cluster.world(|world| {
        let grounds = world.state.authority.stops.keys().copied();
        let grounds: Vec<StopNumber> = grounds.collect();
        let cause = Text::lossy("both are replaced");
        let reset = ResetPayload { grounds, cause };
        world.make_change(ActionPayload::ResetFrozen(reset));
    });
    let is_free = |beat: PermitBeat| beat.held.is_empty();
    wait_until("free", || async { parties.permit().await.is_ok_and(is_free) }).await;

    // With the same disks, both processes start without asking the nodes.
    sentinel.stop().await;
    actuator.stop().await;
    parties.cluster.set_down(true);
    parties.service = reserve_port();
    let (_sentinel, _) = parties.sentinel_with_rules(rules).await;
    let (_actuator, _) = parties.actuator().await;
    wait_until("beating", || async {
        let line = parties.permit().await.map(|beat| beat.sentinel);
        line.is_ok_and(|line| line == SentinelHealth::Beating)
    })
    .await;
}

/// An actuator with an empty store reads the whole journal again. It must also find the stop of
/// an old act of the root.
#[tokio::test(flavor = "multi_thread")]
async fn an_actuator_with_an_empty_store_holds_the_ground_of_a_root_act() {
    let mut parties = Parties::new().await;
    replace_both(&parties);
    use_successors(&mut parties);
    let (actuator, narrowed) = parties.actuator().await;
    let (_sentinel, _) = parties.sentinel_with_rules(RulesConfig::default()).await;
    wait_until("narrowed", || async { narrowed.is_ready() }).await;
    actuator.stop().await;
    parties.actuator_disk = SimDisk::new();
    let (_actuator, narrowed) = parties.actuator().await;
    wait_until("narrowed again", || async { narrowed.is_ready() }).await;
    let held = parties.permit().await.unwrap().held;
    assert!(held.contains(&RedScope::Everything), "{held:?}");
    // HOLD was narrowed, so the actuator does not hold everything only for lack of memory.
    let grounds = parties.cluster.world(|world| world.state.authority.stops.len());
    assert_eq!(grounds, 1);
}

/// No witness reads the kept tree head in these tests.
const KEPT: JournalTreeHead = JournalTreeHead { size: 0, root: Digest::ZERO };

fn last_latched_red(parties: &Parties) -> Envelope {
    let red = |event: &Event| match event {
        Event::RedLatched { envelope: red, .. } => Some(red.clone()),
        _ => None,
    };
    parties.cluster.world(|world| world.events.iter().rev().find_map(red)).unwrap()
}

fn verbs_of(red: &Envelope) -> Vec<u64> {
    let entry = RedRecord::from_canonical(&red.body.0).unwrap();
    RedVerdict::from_canonical(&entry.red_verdict.0).unwrap().negative_verbs
}

/// The journal has RED 1, only the actuator has RED 2, and only a verifier knows of RED 3.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_sentinel_raises_each_red_that_the_journal_lacks_once() {
    let mut parties = Parties::of(crate::cluster::with_real_pulses()).await;
    let (actuator, _) = parties.actuator().await;
    let (sentinel, _) = parties.sentinel_with_rules(RulesConfig::default()).await;
    parties.raise(1, subject("gate")).await.unwrap();
    wait_until("closed", || closed(&parties, 1)).await;
    let verbs = verbs_of(&last_latched_red(&parties));
    parties.cluster.set_down(true);
    parties.raise(2, subject("agent")).await.unwrap();
    wait_until("held", || async { parties.permit().await.is_ok_and(|it| it.held.contains(&subject("agent"))) }).await;
    let second_beat = parties.remember("va", Vec::new()).await.unwrap();
    sentinel.stop().await;
    parties.cluster.world(|world| {
        let before = world.governance().roster;
        let act = root_act(world, |act| act.record_replacement(&before, KEPT, None, None));
        world.ok(sealed_root_act(world, &act, ROOT));
    });
    parties.cluster.set_down(false);
    assert!(actuator.ended().await.contains("root"));
    parties.actuator_disk.crash();
    let (_actuator, _) = parties.actuator().await;

    parties.sentinel_key = NEXT_SENTINEL;
    parties.sentinel_disk = SimDisk::new();
    for _ in 0..2 {
        parties.service = reserve_port();
        let (sentinel, _) = parties.sentinel_with_rules(RulesConfig::default()).await;
        wait_until("sound", || async { parties.outbox().await.is_ok_and(|it| it.health == "sound") }).await;
        parties.remember("va", second_beat.clone()).await.unwrap();
        assert_eq!(parties.outbox().await.unwrap().head, 1);
        wait_until("repeated", || closed(&parties, 1)).await;
        sentinel.stop().await;
        parties.sentinel_disk.crash();
    }
    let repeated = last_latched_red(&parties);
    let reason = "repeats RED 2 of a replaced sentinel: the test says so".to_owned();
    assert_eq!(red_of(&repeated), (Some(subject("agent")), reason));
    assert_eq!(verbs_of(&repeated), verbs);

    parties.service = reserve_port();
    let (_sentinel, _) = parties.sentinel_with_rules(RulesConfig::default()).await;
    let third = SentinelBeat {
        sequence: 1,
        writer_generation: 1,
        outbox_epoch: OutboxEpoch(3),
        outbox_root_digest: Digest::of(b"third"),
    };
    for (signer, head) in [(ACTUATOR, 1), (SENTINEL, 2), (SENTINEL, 2)] {
        let beat = Envelope::sign(parties.scope(), &key(signer), &third).to_canonical();
        wait_until("compared", || async { parties.remember("vb", beat.clone()).await.is_ok() }).await;
        wait_until("closed", || closed(&parties, head)).await;
    }
    assert_eq!(red_of(&last_latched_red(&parties)).0, Some(RedScope::Everything));
    let invented = SentinelBeat { outbox_root_digest: Digest::of(b"invented"), ..third };
    parties.remember("vb", Envelope::sign(parties.scope(), &key(SENTINEL), &invented).to_canonical()).await.unwrap();
    assert!(closed(&parties, 2).await, "the old key stops everything only once");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_an_unknown_key_counts_only_with_a_valid_link() {
    let mut parties = Parties::of(crate::cluster::with_real_pulses()).await;
    let genesis = parties.cluster.genesis();
    parties.nodes.retain(|name, _| genesis.roster.has_seat(name));
    let mut other_keys = genesis.roster.clone();
    for node in &mut other_keys.nodes {
        node.admission = Some(redlatch_kit::admission("node", node.name.as_str(), &[], u64::MAX));
    }
    other_keys.set_replacement(&Replacement {
        roster_epoch: genesis.roster.roster_epoch,
        kept: KEPT,
        parties: Vec::new(),
        sentinel: None,
        actuator: None,
    });
    let dialer = Dialer::new(parties.identities.credentials(Role::Sentinel, "sentinel"));
    dialer.directory().learn_roster(&other_keys);
    let mut chain = RosterChain::of_genesis(&genesis).unwrap();
    let deadline = Duration::from_secs(60);
    assert!(rosters::follow(&dialer, &parties.nodes, &mut chain, deadline).await.is_err());

    parties.cluster.lock().witnesses = 3;
    let link = parties.cluster.recover(parties.cluster.backup());
    parties.cluster.lock().links.push(link);
    let summary = rosters::follow(&dialer, &parties.nodes, &mut chain, deadline).await.unwrap();
    assert_eq!((summary.taken, summary.answered), (1, 0));
}
