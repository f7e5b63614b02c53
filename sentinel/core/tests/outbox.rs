//! Tests the outbox: it loses and reorders no RED, stays bounded, and detects a rollback.

use std::collections::BTreeMap;

use proptest::prelude::*;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Event;
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::*;
use redlatch_types::*;
use redlatch_watch::outbox::{
    ActuatorRollback, INCOMPLETE_STOPS_MAX, OtherParties, Outbox, OutboxDamage, OutboxEffect, OutboxPosition,
    REDS_IN_FORCE_MAX, RETRY_FIRST_MS, RETRY_MAX_MS, RedDelivery, RedReceiver, RememberingParty,
};
use redlatch_watch::{BeatCounter, OutboxHealth};

use crate::world::*;

fn scope() -> redlatch_types::SignatureScope {
    World::new().scope()
}

fn numbers(segment: &[Envelope]) -> Vec<u64> {
    let record = |e: &Envelope| RedRecord::from_canonical(&e.body.0).unwrap();
    segment.iter().map(|e| record(e).outbox_epoch.0).collect()
}

fn verdict(envelope: &Envelope) -> RedVerdict {
    let record = RedRecord::from_canonical(&envelope.body.0).unwrap();
    RedVerdict::from_canonical(&record.red_verdict.0).unwrap()
}

fn scope_of(envelope: &Envelope) -> RedScope {
    let verdict = verdict(envelope);
    RedScope::from_kind_and_value(verdict.scope_kind, &verdict.scope_value).unwrap()
}

#[test]
fn a_red_is_persisted_then_sent_to_the_actuator_then_to_every_node() {
    let mut sentinel = Sentinel::new(scope());
    let mut out = Vec::new();
    sentinel.outbox.handle_reds(vec![request(1, subject("agent"))], 0, &mut out);
    let words: Vec<_> = out
        .iter()
        .map(|e| match e {
            OutboxEffect::Persist(_) => "persist".to_owned(),
            OutboxEffect::Deliver(d) => format!("{:?} {:?}", d.to, numbers(&d.segment)),
            OutboxEffect::Alarm(_) => "alarm".to_owned(),
        })
        .collect();
    let nodes = (1..=3).map(|n| format!("Node(NodeId({n})) [1]"));
    let mut expected = vec!["persist".to_owned(), "Actuator [1]".to_owned()];
    expected.extend(nodes);
    assert_eq!(words, expected);
}

#[test]
fn each_receiver_gets_the_whole_segment_until_it_acknowledges() {
    let mut sentinel = Sentinel::new(scope());
    for i in 0..3 {
        sentinel.red(request(i, subject(&format!("s{i}"))));
    }
    let head = sentinel.outbox.last_red();
    let due = sentinel.outbox.next_wakeup().unwrap();
    assert_eq!(due, RETRY_FIRST_MS);
    for delivery in sentinel.timeout(due) {
        assert_eq!(numbers(&delivery.segment), [1, 2, 3]);
    }
    // The actuator has two entries. Then its disk goes back and it has one. Then it has all, and
    // says so twice.
    let roots: BTreeMap<_, _> = sentinel
        .outbox
        .entries()
        .map(|(n, e)| {
            let record = RedRecord::from_canonical(&e.envelope.body.0).unwrap();
            (n, record.signed_outbox_root_digest)
        })
        .collect();
    let at = |n: u64| OutboxPosition { number: OutboxEpoch(n), hash: roots[&OutboxEpoch(n)] };
    let actuator = |sentinel: &mut Sentinel| {
        let now = sentinel.now + RETRY_MAX_MS;
        let deliveries = sentinel.timeout(now);
        let found = deliveries.into_iter().find(|d| d.to == RedReceiver::Actuator);
        found.map(|d| numbers(&d.segment))
    };
    sentinel.remembered(RememberingParty::Actuator, at(2));
    assert_eq!(actuator(&mut sentinel), Some(vec![3]));
    sentinel.remembered(RememberingParty::Actuator, at(1));
    assert_eq!(actuator(&mut sentinel), Some(vec![2, 3]));
    sentinel.remembered(RememberingParty::Actuator, head);
    sentinel.remembered(RememberingParty::Actuator, head);
    assert_eq!(actuator(&mut sentinel), None);
    assert_eq!(sentinel.alarms, []);
    // Only a proven latch counts as the acknowledgement of a node. So the nodes still get
    // deliveries.
    let deliveries = sentinel.timeout(sentinel.now + RETRY_MAX_MS);
    assert_eq!(deliveries.len(), 3);
}

#[test]
fn reports_an_actuator_that_has_lost_a_red() {
    let mut sentinel = Sentinel::new(scope());
    sentinel.red(request(1, subject("first")));
    let first = sentinel.outbox.last_red();
    sentinel.red(request(2, subject("second")));
    let second = sentinel.outbox.last_red();
    let answer = |sentinel: &mut Sentinel, stored, head| {
        let (now, mut out) = (sentinel.now, Vec::new());
        sentinel.outbox.handle_answer(stored, head, now, &mut out);
        sentinel.outbox.actuator_rollback()
    };
    let stored_before = sentinel.outbox.acknowledged();
    assert_eq!(answer(&mut sentinel, stored_before, second), None);
    // This request was sent before the last acknowledgement, so the two answers have crossed.
    assert_eq!(answer(&mut sentinel, stored_before, first), None);
    let stored_before = sentinel.outbox.acknowledged();
    let actuator_rollback = ActuatorRollback { acknowledged: second.number, remembered: first.number };
    assert_eq!(answer(&mut sentinel, stored_before, first), Some(actuator_rollback));
    // The actuator has the RED again. The loss is still reported.
    assert_eq!(answer(&mut sentinel, stored_before, second), Some(actuator_rollback));
}

#[test]
fn retries_with_growing_pauses_until_there_is_progress() {
    let mut sentinel = Sentinel::new(scope());
    sentinel.red(request(1, subject("agent")));
    let mut pauses = Vec::new();
    for _ in 0..9 {
        let due = sentinel.outbox.next_wakeup().unwrap();
        pauses.push(due - sentinel.now);
        assert!(!sentinel.timeout(due).is_empty());
    }
    assert_eq!(pauses, [50, 100, 200, 400, 800, 1_600, 3_200, 5_000, 5_000]);
    sentinel.red(request(2, subject("other")));
    assert_eq!(sentinel.outbox.next_wakeup(), Some(sentinel.now + 50));
}

#[test]
fn m1_i32_an_entry_is_closed_by_proven_latch_terminal_and_acknowledgement_only() {
    let mut world = World::new();
    let mut sentinel = Sentinel::confirmed(world.scope());
    let (_, deliveries) = sentinel.red(request(1, subject("agent")));
    let latch = world.latch(RawCommand::LatchRed(deliveries[1].segment.clone()));
    let latched = world.events.last().unwrap().clone();
    // A minority of the nodes proves nothing.
    let minority = receipt(world.scope(), &latched, &[1]);
    assert!(redlatch_types::proven::ProvenEvent::of(&minority, &policy(world.scope())).is_err());
    let deliveries = sentinel.event(&latched);
    let node = deliveries.iter().find(|d| d.to == RedReceiver::Node(NodeId(1)));
    assert_eq!(node.unwrap().running_stops, [latch]);
    assert!(node.unwrap().segment.is_empty());
    // A terminal event of another latch closes nothing.
    sentinel.event(&Event::SafetyTerminal { latch: LatchNumber(9), transaction_id: TransactionId(digest("x")) });
    world.stop(latch);
    let deliveries = sentinel.event(&world.events.last().unwrap().clone());
    let node = deliveries.iter().find(|d| d.to == RedReceiver::Node(NodeId(1)));
    let [ack] = &node.unwrap().acknowledgements[..] else { panic!("{node:?}") };
    // After a crash the same acknowledgement is sent again, with the same bytes.
    let again = sentinel.restart();
    let node = again.iter().find(|d| d.to == RedReceiver::Node(NodeId(2)));
    assert_eq!(&node.unwrap().acknowledgements[..], std::slice::from_ref(ack));
    world.ok(RawCommand::AcknowledgeOutbox(ack.clone()));
    sentinel.event(&world.events.last().unwrap().clone());
    assert_eq!(sentinel.outbox.entries().count(), 0);
    assert!(sentinel.disk.entries.is_empty());
    let head = sentinel.outbox.last_red();
    assert_eq!(head.number, OutboxEpoch(1));
    sentinel.remembered(RememberingParty::Actuator, head);
    sentinel.remembered(RememberingParty::Journal, head);
    assert_eq!(sentinel.outbox.health(), OutboxHealth::Healthy);
    assert_eq!(sentinel.timeout(1 << 40), []);
    assert_eq!(sentinel.outbox.next_wakeup(), None);
    // The chain continues after a restart.
    sentinel.restart();
    let (number, _) = sentinel.red(request(2, subject("other")));
    assert_eq!(number, OutboxEpoch(2));
    // A latched RED is in force until its reset.
    assert_eq!(sentinel.scopes_in_force(), [subject("agent"), subject("other")]);
    sentinel.event(&Event::StopsReset { stops: vec![StopNumber(1)] });
    assert_eq!(sentinel.scopes_in_force(), [subject("other")]);
}

#[test]
fn merges_equal_requests_and_drops_none_when_full() {
    let mut sentinel = Sentinel::confirmed(scope());
    let (first, _) = sentinel.red(request(0, subject("same")));
    for i in 1..1_000 {
        assert_eq!(sentinel.red(request(i, subject("same"))).0, first);
    }
    assert_eq!(sentinel.outbox.entries().count(), 1);
    // A request with more verbs needs a RED of its own.
    let more = with_verbs(request(1_000, subject("same")), &[NegativeVerb::Revoke]);
    let (second, _) = sentinel.red(more.clone());
    assert_ne!(second, first);
    assert_eq!(sentinel.red(more).0, second);
    for i in 0..2 * INCOMPLETE_STOPS_MAX as u64 {
        sentinel.red(request(i, subject(&format!("s{i}"))));
        sentinel.outbox.check();
    }
    assert_eq!(sentinel.outbox.entries().count(), INCOMPLETE_STOPS_MAX);
    assert_eq!(sentinel.outbox.health(), OutboxHealth::Full);
    let last = sentinel.outbox.entries().last().unwrap().1;
    assert_eq!(scope_of(&last.envelope), RedScope::Everything);
    let reds_on_everything = sentinel.outbox.entries().filter(|(_, e)| scope_of(&e.envelope) == RedScope::Everything);
    assert_eq!(reds_on_everything.count(), 1);
    sentinel.restart();
    assert_eq!(sentinel.outbox.entries().count(), INCOMPLETE_STOPS_MAX);
}

#[test]
fn too_many_standing_reds_stop_everything() {
    let mut world = World::new();
    let mut sentinel = Sentinel::confirmed(world.scope());
    for i in 0..REDS_IN_FORCE_MAX as u64 + 1 {
        let (number, _) = sentinel.red(request(i, subject(&format!("s{i}"))));
        let entry = sentinel.outbox.entries().find(|(n, _)| *n == number);
        let latch = world.latch(RawCommand::LatchRed(vec![entry.unwrap().1.envelope.clone()]));
        sentinel.event(&world.events.last().unwrap().clone());
        sentinel.event(&Event::SafetyTerminal { latch, transaction_id: TransactionId(digest("t")) });
        let ack = world.ack(latch, number.0);
        let RawCommand::AcknowledgeOutbox(ack) = ack else { unreachable!() };
        sentinel.event(&Event::OutboxAcknowledged { latch, envelope: ack });
    }
    // With too many REDs in force, everything is stopped. Each RED still needs its own reset.
    let stops = |sentinel: &Sentinel| sentinel.outbox.outbox_status().covers_scope(&subject("nobody"));
    assert!(stops(&sentinel));
    assert_eq!(sentinel.outbox.entries().count(), 0);
    sentinel.restart();
    assert!(stops(&sentinel));
    sentinel.event(&Event::StopsReset { stops: vec![StopNumber(7)] });
    assert!(!stops(&sentinel));
    assert_eq!(sentinel.scopes_in_force().len(), REDS_IN_FORCE_MAX);
    assert!(!sentinel.scopes_in_force().contains(&subject("s6")));
}

#[test]
fn merges_equal_requests_of_one_batch() {
    let mut sentinel = Sentinel::new(scope());
    let batch = vec![
        with_verbs(request(1, subject("a")), &[NegativeVerb::Revoke]),
        request(2, subject("b")),
        with_verbs(request(3, subject("a")), &[NegativeVerb::Demote]),
    ];
    let mut out = Vec::new();
    let red_numbers = sentinel.outbox.handle_reds(batch, 0, &mut out);
    assert_eq!(red_numbers, [OutboxEpoch(1), OutboxEpoch(2), OutboxEpoch(1)]);
    let writes = out.iter().filter(|e| matches!(e, OutboxEffect::Persist(_)));
    assert_eq!(writes.count(), 1);
    sentinel.run(out);
    let first = sentinel.outbox.entries().next().unwrap().1;
    let verdict = verdict(&first.envelope);
    assert_eq!(verdict.negative_verbs, [3, 5]);
    assert_eq!(verdict.reason, Text::lossy("because of 3"));
}

#[test]
fn a_rolled_back_outbox_stops_everything_for_good() {
    let world = World::new();
    let mut sentinel = Sentinel::confirmed(world.scope());
    sentinel.red(request(1, subject("a")));
    let snapshot = sentinel.disk.clone();
    for (i, name) in [(2, "b"), (3, "c")] {
        sentinel.red(request(i, subject(name)));
    }
    let known = sentinel.outbox.last_red();
    let all: Vec<_> = sentinel.outbox.entries().map(|(_, e)| e.envelope.clone()).collect();
    for memory in [RememberingParty::Journal, RememberingParty::Actuator] {
        let mut old = Sentinel::new(world.scope());
        old.disk = snapshot.clone();
        old.restart();
        assert_eq!(old.outbox.health(), OutboxHealth::Unconfirmed);
        let deliveries = old.remembered(memory, known);
        assert_eq!(old.alarms, [OutboxDamage::RolledBack(known)]);
        assert_eq!(old.outbox.health(), OutboxHealth::Damaged);
        let stated = deliveries[0].segment.last().unwrap();
        assert_eq!(scope_of(stated), RedScope::Everything);
        assert_eq!(old.outbox.last_red().number, OutboxEpoch(4));
        // The new RED follows the last one that the journal knows, so the journal latches it.
        let mut after = World::new();
        after.latch(RawCommand::LatchRed(all.clone()));
        after.latch(RawCommand::LatchRed(vec![stated.clone()]));
        assert_eq!(after.state.authority.outbox.number, OutboxEpoch(4));
        // The damage is permanent. A restart and matching answers do not change it.
        old.restart();
        let head = old.outbox.last_red();
        old.remembered(RememberingParty::Journal, head);
        old.remembered(RememberingParty::Actuator, head);
        assert_eq!(old.outbox.health(), OutboxHealth::Damaged);
    }
}

#[test]
fn a_fork_or_lost_records_stop_everything() {
    let mut sentinel = Sentinel::confirmed(scope());
    sentinel.red(request(1, subject("a")));
    let other = OutboxPosition { number: OutboxEpoch(1), hash: digest("another") };
    sentinel.remembered(RememberingParty::Journal, other);
    assert_eq!(sentinel.alarms, [OutboxDamage::Forked(other)]);
    let last = sentinel.outbox.entries().last().unwrap().1;
    assert_eq!(scope_of(&last.envelope), RedScope::Everything);

    for known in [OutboxPosition::ZERO, other] {
        let mut out = Vec::new();
        let outbox = Outbox::after_loss(writer(scope()), None, &mut out);
        let mut lost = Sentinel::new(scope());
        lost.outbox = outbox;
        lost.disk = Disk::default();
        lost.run(out);
        assert_eq!(lost.outbox.health(), OutboxHealth::Damaged);
        lost.remembered(RememberingParty::Journal, known);
        let last = lost.outbox.entries().last().unwrap().1;
        assert_eq!(scope_of(&last.envelope), RedScope::Everything);
        assert_eq!(lost.outbox.last_red().number, known.number.next());
        lost.restart();
        assert_eq!(lost.outbox.health(), OutboxHealth::Damaged);
    }
}

#[test]
fn a_damaged_outbox_raises_a_new_red_after_each_reset() {
    let mut world = World::new();
    let mut sentinel = Sentinel::confirmed(world.scope());
    let mut out = Vec::new();
    sentinel.outbox = Outbox::after_loss(writer(world.scope()), Some(1), &mut out);
    sentinel.run(out);
    let deliveries = sentinel.remembered(RememberingParty::Journal, OutboxPosition::ZERO);
    let latch = world.latch(RawCommand::LatchRed(deliveries[1].segment.clone()));
    world.stop(latch);
    let RawCommand::AcknowledgeOutbox(ack) = world.ack(latch, 1) else { unreachable!() };
    world.ok(RawCommand::AcknowledgeOutbox(ack));
    for event in &world.events {
        sentinel.event(event);
    }
    assert_eq!(sentinel.outbox.entries().count(), 0);
    let head = sentinel.outbox.last_red();
    for _ in 0..3 {
        sentinel.remembered(RememberingParty::Journal, head);
        sentinel.restart();
        assert_eq!(sentinel.outbox.last_red(), head);
    }
    // A reset does not repair a damaged outbox.
    sentinel.event(&Event::StopsReset { stops: vec![StopNumber(1)] });
    assert_eq!(sentinel.scopes_in_force(), []);
    sentinel.remembered(RememberingParty::Journal, head);
    assert_eq!(sentinel.outbox.last_red().number, head.number.next());
}

/// A sentinel with four verifiers that remember it. Journal and actuator have answered already.
fn sentinel_with_verifiers() -> Sentinel {
    let verifiers = ["va", "vb", "vc", "vd"].map(id);
    let others = OtherParties { verifiers: verifiers.into(), counter: false };
    let mut sentinel = Sentinel::known_to(others, scope());
    for memory in [RememberingParty::Journal, RememberingParty::Actuator] {
        sentinel.remembered(memory, OutboxPosition::ZERO);
    }
    sentinel
}

#[test]
fn a_green_needs_the_answers_of_all_verifiers_but_one() {
    let mut sentinel = sentinel_with_verifiers();
    for name in ["va", "vb", "vb"] {
        sentinel.remembered(RememberingParty::Verifier(id(name)), OutboxPosition::ZERO);
        assert_eq!(sentinel.outbox.health(), OutboxHealth::Unconfirmed);
    }
    let missing = ["vc", "vd"].map(|name| RememberingParty::Verifier(id(name)));
    assert_eq!(sentinel.outbox.missing_answers(), missing);
    sentinel.remembered(RememberingParty::Verifier(id("vd")), OutboxPosition::ZERO);
    assert_eq!(sentinel.outbox.health(), OutboxHealth::Healthy);
    // New verifiers must answer too. After a restart all must answer again.
    let mut out = Vec::new();
    let verifiers = ["va", "vb", "ve", "vf"].map(id);
    let nodes = [NodeId(1)];
    sentinel.outbox.handle_roster(&nodes, verifiers.into(), 0, &mut out);
    sentinel.run(out);
    assert_eq!(sentinel.outbox.health(), OutboxHealth::Unconfirmed);
    sentinel.remembered(RememberingParty::Verifier(id("ve")), OutboxPosition::ZERO);
    assert_eq!(sentinel.outbox.health(), OutboxHealth::Healthy);
    sentinel.restart();
    assert_eq!(sentinel.outbox.health(), OutboxHealth::Unconfirmed);
}

#[test]
fn one_verifier_detects_a_rolled_back_outbox() {
    let mut sentinel = sentinel_with_verifiers();
    sentinel.red(request(1, subject("a")));
    let snapshot = sentinel.disk.clone();
    sentinel.red(request(2, subject("b")));
    let known = sentinel.outbox.last_red();
    sentinel.disk = snapshot;
    sentinel.restart();
    // Journal and actuator have lost the last RED as well.
    let head = sentinel.outbox.last_red();
    for memory in [RememberingParty::Journal, RememberingParty::Actuator] {
        sentinel.remembered(memory, head);
    }
    sentinel.remembered(RememberingParty::Verifier(id("vc")), known);
    assert_eq!(sentinel.alarms, [OutboxDamage::RolledBack(known)]);
    assert_eq!(sentinel.outbox.health(), OutboxHealth::Damaged);
    assert_eq!(sentinel.scopes_in_force().last(), Some(&RedScope::Everything));
}

/// A sentinel with a counter on other storage.
fn sentinel_with_counter() -> Sentinel {
    let others = OtherParties { counter: true, ..OtherParties::default() };
    let mut sentinel = Sentinel::known_to(others, scope());
    for memory in [RememberingParty::Journal, RememberingParty::Actuator] {
        sentinel.remembered(memory, OutboxPosition::ZERO);
    }
    sentinel
}

#[test]
fn no_green_before_the_counter_has_the_head() {
    let mut sentinel = sentinel_with_counter();
    assert_eq!(sentinel.outbox.missing_answers(), [RememberingParty::CounterFile]);
    assert_eq!(sentinel.outbox.position_for_counter(), None, "the counter was not read yet");
    sentinel.remembered(RememberingParty::CounterFile, OutboxPosition::ZERO);
    assert_eq!(sentinel.outbox.health(), OutboxHealth::Healthy);
    assert_eq!(sentinel.outbox.position_for_counter(), None, "the counter is current");
    // A RED is sent at once. Only the next GREEN waits for the counter.
    let (_, deliveries) = sentinel.red(request(1, subject("a")));
    assert_eq!(deliveries.len(), 4);
    assert_eq!(sentinel.outbox.health(), OutboxHealth::Unconfirmed);
    let head = sentinel.outbox.last_red();
    assert_eq!(sentinel.outbox.position_for_counter(), Some(head));
    sentinel.remembered(RememberingParty::CounterFile, head);
    assert_eq!(sentinel.outbox.health(), OutboxHealth::Healthy);
}

#[test]
fn a_counter_that_contradicts_the_outbox_stops_everything() {
    let ahead = OutboxPosition { number: OutboxEpoch(7), hash: digest("lost") };
    let other = OutboxPosition { number: OutboxEpoch(1), hash: digest("another") };
    for (known, damage) in [(ahead, OutboxDamage::RolledBack(ahead)), (other, OutboxDamage::Forked(other))] {
        let mut sentinel = sentinel_with_counter();
        sentinel.red(request(1, subject("a")));
        sentinel.remembered(RememberingParty::CounterFile, known);
        assert_eq!(sentinel.alarms, [damage]);
        assert_eq!(sentinel.outbox.health(), OutboxHealth::Damaged);
        assert_eq!(sentinel.scopes_in_force().last(), Some(&RedScope::Everything));
        assert_eq!(sentinel.outbox.position_for_counter(), None);
    }
}

#[test]
fn an_unreadable_counter_stops_everything_once() {
    let fail_to_read_counter = |sentinel: &mut Sentinel| {
        let mut out = Vec::new();
        sentinel.outbox.handle_counter_unreadable(sentinel.now, &mut out);
        sentinel.run(out);
    };
    let mut sentinel = sentinel_with_counter();
    for _ in 0..3 {
        fail_to_read_counter(&mut sentinel);
        assert_eq!(sentinel.scopes_in_force(), [RedScope::Everything]);
        assert_eq!(sentinel.outbox.health(), OutboxHealth::Unconfirmed);
    }
    // The disk is mounted again, and nothing was lost.
    sentinel.remembered(RememberingParty::CounterFile, OutboxPosition::ZERO);
    let head = sentinel.outbox.position_for_counter().unwrap();
    sentinel.remembered(RememberingParty::CounterFile, head);
    assert_eq!(sentinel.outbox.health(), OutboxHealth::Healthy);
    assert_eq!(sentinel.alarms, []);
    // From now on a failed write only prevents a GREEN, and stops nothing.
    fail_to_read_counter(&mut sentinel);
    assert_eq!(sentinel.outbox.last_red(), head);
}

#[test]
fn a_latch_of_a_red_that_this_writer_never_signed_is_damage() {
    let mut world = World::new();
    let mut sentinel = Sentinel::confirmed(world.scope());
    let red = journal::Outbox::new().red(&world, &RedScope::Everything);
    world.latch(red);
    sentinel.event(&world.events.last().unwrap().clone());
    assert_eq!(sentinel.outbox.health(), OutboxHealth::Damaged);
}

#[test]
fn beats_are_numbered_and_name_the_last_red() {
    let mut sentinel = Sentinel::new(scope());
    let mut beats = BeatCounter::default();
    let first = beats.next(&sentinel.outbox);
    assert_eq!((first.sequence, first.writer_generation), (1, 1));
    assert_eq!(first.outbox_root_digest, Digest::ZERO);
    sentinel.red(request(1, subject("a")));
    let second = beats.next(&sentinel.outbox);
    assert_eq!((second.sequence, second.outbox_epoch), (2, OutboxEpoch(1)));
    sentinel.restart();
    let after = BeatCounter::default().next(&sentinel.outbox);
    assert_eq!((after.sequence, after.writer_generation), (1, 2));
}

/// One random step of the simulation.
#[derive(Debug, Clone)]
enum OutboxEvent {
    Raise(u8, u8),
    RaiseThenCrash(u8, usize),
    Restart,
    Time(u64),
    /// Delivers this pending delivery so many times.
    Deliver(usize, usize),
    Lose(usize),
    Progress,
}

fn step() -> impl Strategy<Value = OutboxEvent> {
    prop_oneof![
        4 => (0..6u8, 0..4u8).prop_map(|(s, v)| OutboxEvent::Raise(s, v)),
        1 => (0..6u8, 0..4usize).prop_map(|(s, kept)| OutboxEvent::RaiseThenCrash(s, kept)),
        1 => Just(OutboxEvent::Restart),
        3 => (0..6_000u64).prop_map(OutboxEvent::Time),
        6 => (0..9usize, 1..3usize).prop_map(|(at, times)| OutboxEvent::Deliver(at, times)),
        2 => (0..9usize).prop_map(OutboxEvent::Lose),
        3 => Just(OutboxEvent::Progress),
    ]
}

/// A sentinel with a journal and an actuator. Their messages can be lost, repeated and reordered.
struct Simulation {
    world: World,
    sentinel: Sentinel,
    pending: Vec<RedDelivery>,
    /// The REDs that the actuator has stored.
    actuator: Vec<u64>,
    /// Scope and verbs of every RED that the sentinel has accepted.
    accepted_reds: Vec<(RedScope, Vec<NegativeVerb>)>,
    /// How many events of the journal the sentinel has seen.
    events_shown: usize,
}

fn verbs(v: u8) -> Vec<NegativeVerb> {
    let all = [NegativeVerb::Revoke, NegativeVerb::Demote];
    let bits = all.iter().zip([1, 2]);
    bits.filter(|(_, bit)| v & bit != 0).map(|(v, _)| *v).collect()
}

impl Simulation {
    fn new() -> Simulation {
        let world = World::new();
        Simulation {
            sentinel: Sentinel::new(world.scope()),
            world,
            pending: Vec::new(),
            actuator: Vec::new(),
            accepted_reds: Vec::new(),
            events_shown: 0,
        }
    }

    fn step(&mut self, step: OutboxEvent, serial: u64) {
        match step {
            OutboxEvent::Raise(s, v) => {
                let red = with_verbs(request(serial, subject(&format!("s{s}"))), &verbs(v));
                self.accepted_reds.push((red.scope.clone(), red.verbs.clone()));
                let (_, deliveries) = self.sentinel.red(red);
                self.pending.extend(deliveries);
            }
            OutboxEvent::RaiseThenCrash(s, kept) => {
                let red = request(serial, subject(&format!("s{s}")));
                let scope = red.scope.clone();
                if self.sentinel.red_then_crash(red, kept).is_some() {
                    self.accepted_reds.push((scope, Vec::new()));
                }
            }
            OutboxEvent::Restart => self.pending.extend(self.sentinel.restart()),
            OutboxEvent::Time(ms) => {
                let now = self.sentinel.now + ms;
                self.pending.extend(self.sentinel.timeout(now));
            }
            OutboxEvent::Deliver(at, times) if at < self.pending.len() => {
                let delivery = self.pending.remove(at);
                for _ in 0..times {
                    self.deliver(&delivery);
                }
            }
            OutboxEvent::Lose(at) if at < self.pending.len() => {
                self.pending.remove(at);
            }
            OutboxEvent::Deliver(..) | OutboxEvent::Lose(_) => {}
            OutboxEvent::Progress => self.progress(),
        }
    }

    fn deliver(&mut self, delivery: &RedDelivery) {
        let found = numbers(&delivery.segment);
        assert!(found.is_sorted() && found.windows(2).all(|w| w[1] == w[0] + 1));
        if delivery.to == RedReceiver::Actuator {
            for (number, envelope) in found.iter().zip(&delivery.segment) {
                let expected = self.actuator.last().map_or(1, |n| n + 1);
                assert!(*number <= expected, "a segment has no gaps");
                if *number == expected {
                    self.actuator.push(*number);
                }
                let record = RedRecord::from_canonical(&envelope.body.0).unwrap();
                if Some(&record.outbox_epoch.0) == self.actuator.last() {
                    let head = OutboxPosition { number: record.outbox_epoch, hash: record.signed_outbox_root_digest };
                    let more = self.sentinel.remembered(RememberingParty::Actuator, head);
                    self.pending.extend(more);
                }
            }
            return;
        }
        if !delivery.segment.is_empty() {
            self.world.ok(RawCommand::LatchRed(delivery.segment.clone()));
        }
        for ack in &delivery.acknowledgements {
            self.world.ok(RawCommand::AcknowledgeOutbox(ack.clone()));
        }
    }

    /// Completes the stop of the lowest latch. Then shows the journal's new events to the sentinel.
    fn progress(&mut self) {
        let pending = self.world.state.authority.pending_latches();
        let next = pending.map(|l| l.receipt.latch_epoch).next();
        if let Some(latch) = next {
            self.world.stop(latch);
        }
        let news: Vec<_> = self.world.events[self.events_shown..].to_vec();
        self.events_shown = self.world.events.len();
        for event in news {
            self.pending.extend(self.sentinel.event(&event));
        }
    }

    fn deliver_everything(&mut self) {
        for _ in 0..2_000 {
            if self.sentinel.outbox.entries().next().is_none() {
                return;
            }
            let due = self.sentinel.outbox.next_wakeup().expect("a delivery is pending");
            let now = due.max(self.sentinel.now);
            let deliveries = self.sentinel.timeout(now);
            self.pending.extend(deliveries);
            for delivery in std::mem::take(&mut self.pending) {
                self.deliver(&delivery);
            }
            self.progress();
        }
        panic!("the outbox does not close all entries");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    /// Deliveries are lost, repeated and reordered, and the sentinel crashes. Every accepted RED is
    /// still latched in order, with the scope and the verbs that were requested.
    #[test]
    fn m1_i32_no_red_is_lost_or_reordered(steps in proptest::collection::vec(step(), 1..60)) {
        let mut simulation = Simulation::new();
        for (serial, step) in (0..).zip(steps) {
            simulation.step(step, serial);
            simulation.sentinel.outbox.check();
        }
        simulation.deliver_everything();
        let latched: Vec<_> = simulation.world.events.iter().filter_map(|e| match e {
            Event::RedLatched { receipt, envelope, .. } => Some((receipt, verdict(envelope))),
            _ => None,
        }).collect();
        let order: Vec<_> = latched.iter().map(|(r, _)| r.sentinel_outbox_epoch.0).collect();
        let expected: Vec<_> = (1..=simulation.sentinel.outbox.last_red().number.0).collect();
        prop_assert_eq!(order, expected);
        for (scope, verbs) in &simulation.accepted_reds {
            let kind = scope.verdict_kind();
            let value = scope.verdict_value();
            let is_latched = latched.iter().any(|(_, v)| {
                v.scope_kind == kind && v.scope_value == value
                    && verbs.iter().all(|verb| v.negative_verbs.contains(&verb.number()))
            });
            prop_assert!(is_latched, "{scope:?} {verbs:?}");
        }
        prop_assert_eq!(&simulation.sentinel.alarms, &[]);
    }
}
