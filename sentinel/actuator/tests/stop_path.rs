//! Simulates the whole stop path: sentinel, actuator and journal. Messages are lost, repeated and
//! reordered, and processes crash between any two effects.
//!
//! ```text
//!   outbox ──Deliver──▶ actuator (HOLD) ──answer──▶ outbox
//!      └────Deliver──▶ journal ──events──▶ actuator (attempts) ──commands──▶ journal
//!                          └──────events──▶ outbox ──acknowledgement──▶ journal
//! ```

use std::collections::BTreeMap;

use proptest::prelude::*;
use redlatch_actuator::hold::{HoldAnswer, HoldDenial};
use redlatch_types::command::RawCommand;
use redlatch_types::event::Event;
use redlatch_types::records::*;
use redlatch_types::*;
use redlatch_watch::BeatCounter;
use redlatch_watch::outbox::{OutboxPosition, RedDelivery, RedReceiver, RememberingParty};

use crate::bench::world::{MAIN, SENTINEL, Sentinel, World, approvals, key, request, subject};
use crate::bench::{Actuator, Submitted, latch_of, verifier};

/// A message in transit.
#[derive(Debug, Clone)]
enum Packet {
    RedDelivery(RedDelivery),
    /// The actuator's answer to the sentinel.
    Stored(OutboxPosition),
    /// An event of the journal for the sentinel, by position.
    NewsToSentinel(usize),
    /// An event of the journal for the actuator, by position.
    NewsToActuator(usize),
    Command(Submitted),
    Reply(Submitted, Box<Result<redlatch_types::event::Acceptance, Refusal>>),
}

struct Net {
    world: World,
    sentinel: Sentinel,
    actuator: Actuator,
    packets: Vec<Packet>,
    events_shown: usize,
    raised: Vec<RedScope>,
    intents: BTreeMap<IntentDigest, Intent>,
}

impl Net {
    fn new() -> Net {
        let world = World::new();
        Net {
            sentinel: Sentinel::new(world.scope()),
            actuator: Actuator::new(&world),
            world,
            packets: Vec::new(),
            events_shown: 0,
            raised: Vec::new(),
            intents: BTreeMap::new(),
        }
    }

    fn freeze(&mut self, n: u8) -> IntentDigest {
        let reference = format!("refs/heads/r{n}");
        let intent = self.world.freeze_landing(&reference, 0, 7);
        self.intents.insert(intent, self.world.intent(intent));
        intent
    }

    fn raise(&mut self, n: u64, scope: RedScope) {
        let (_, deliveries) = self.sentinel.red(request(n, scope.clone()));
        self.raised.push(scope);
        self.send(deliveries);
    }

    fn send(&mut self, deliveries: Vec<RedDelivery>) {
        self.packets.extend(deliveries.into_iter().map(Packet::RedDelivery));
    }

    /// Puts all output of the actuator and the journal on the wire.
    fn collect(&mut self) {
        let submitted = std::mem::take(&mut self.actuator.submitted);
        self.packets.extend(submitted.into_iter().map(Packet::Command));
        for seen in std::mem::take(&mut self.actuator.answers) {
            self.packets.push(Packet::Stored(OutboxPosition { number: seen.number, hash: seen.hash }));
        }
        for at in self.events_shown..self.world.events.len() {
            self.packets.push(Packet::NewsToSentinel(at));
            self.packets.push(Packet::NewsToActuator(at));
        }
        self.events_shown = self.world.events.len();
        for ask in std::mem::take(&mut self.actuator.asks) {
            let about = |e: &Event| latch_of(e).is_some() && (ask.is_none() || latch_of(e) == ask);
            for (at, event) in self.world.events.iter().enumerate() {
                if about(event) {
                    self.packets.push(Packet::NewsToActuator(at));
                }
            }
        }
    }

    fn arrive(&mut self, packet: Packet) {
        match packet {
            Packet::RedDelivery(delivery) => self.deliver(delivery),
            Packet::Stored(head) => {
                let more = self.sentinel.remembered(RememberingParty::Actuator, head);
                self.send(more);
            }
            Packet::NewsToSentinel(at) => {
                let event = self.world.events[at].clone();
                let more = self.sentinel.event(&event);
                self.send(more);
            }
            Packet::NewsToActuator(at) => {
                let event = self.world.events[at].clone();
                let source = self.source_of(&event);
                self.actuator.event(&event, source.as_ref());
            }
            Packet::Command(sent) => {
                let reply = self.world.apply(sent.command.clone().into()).reply;
                self.packets.push(Packet::Reply(sent, Box::new(reply)));
            }
            Packet::Reply(sent, reply) => self.actuator.reply(&sent, &reply),
        }
        self.collect();
    }

    fn deliver(&mut self, delivery: RedDelivery) {
        if delivery.to == RedReceiver::Actuator {
            for envelope in &delivery.segment {
                let source = self.source_in(envelope);
                self.actuator.red(envelope, source.as_ref());
            }
            return;
        }
        if !delivery.segment.is_empty() {
            self.world.ok(RawCommand::LatchRed(delivery.segment));
        }
        for ack in delivery.acknowledgements {
            self.world.ok(RawCommand::AcknowledgeOutbox(ack));
        }
        // The node shows the events of the awaited latches again.
        for (at, event) in self.world.events.iter().enumerate() {
            let asked = latch_of(event).is_some_and(|l| delivery.running_stops.contains(&l));
            if asked || matches!(event, Event::RedLatched { .. } | Event::OutboxAcknowledged { .. }) {
                self.packets.push(Packet::NewsToSentinel(at));
            }
        }
    }

    fn source_in(&self, envelope: &Envelope) -> Option<Intent> {
        let record = RedRecord::from_canonical(&envelope.body.0).unwrap();
        let intent = record.source_intent_digest?;
        self.intents.get(&intent).cloned()
    }

    fn source_of(&self, event: &Event) -> Option<Intent> {
        match event {
            Event::RedLatched { envelope, .. } => self.source_in(envelope),
            _ => None,
        }
    }

    fn pass_time(&mut self, ms: u64) {
        let now = self.sentinel.now + ms;
        let more = self.sentinel.timeout(now);
        self.send(more);
        self.actuator.now = self.actuator.now.max(now);
        self.actuator.timeout();
        self.collect();
    }

    fn is_over(&self) -> bool {
        self.sentinel.outbox.entries().next().is_none() && self.actuator.attempts.active_stops().next().is_none()
    }

    /// Delivers everything from now on. All stops must complete.
    fn settle(&mut self) {
        self.actuator.restart();
        self.collect();
        for _ in 0..400 {
            if self.is_over() {
                return;
            }
            while !self.packets.is_empty() {
                let packet = self.packets.remove(0);
                self.arrive(packet);
            }
            self.pass_time(6_000);
        }
        panic!("not all stops are complete");
    }
}

#[derive(Debug, Clone)]
enum StopPathEvent {
    Raise(u8),
    RaiseIntent(u8),
    /// This message arrives so many times.
    Arrive(usize, usize),
    Lose(usize),
    Time(u64),
    CrashSentinel(u8, usize),
    /// The actuator carries out so many more effects, then it crashes.
    CrashActuatorAfter(usize),
    RestartActuator,
    Tick,
}

fn step() -> impl Strategy<Value = StopPathEvent> {
    prop_oneof![
        2 => (0..4u8).prop_map(StopPathEvent::Raise),
        1 => (0..3u8).prop_map(StopPathEvent::RaiseIntent),
        14 => (0..12usize, 1..3usize).prop_map(|(at, times)| StopPathEvent::Arrive(at, times)),
        2 => (0..12usize).prop_map(StopPathEvent::Lose),
        4 => (0..6_000u64).prop_map(StopPathEvent::Time),
        1 => (0..4u8, 0..3usize).prop_map(|(s, kept)| StopPathEvent::CrashSentinel(s, kept)),
        1 => (0..6usize).prop_map(StopPathEvent::CrashActuatorAfter),
        1 => Just(StopPathEvent::RestartActuator),
        1 => Just(StopPathEvent::Tick),
    ]
}

fn run_step(net: &mut Net, step: StopPathEvent, serial: u64) {
    match step {
        StopPathEvent::Raise(s) => net.raise(serial, subject(&format!("s{s}"))),
        StopPathEvent::RaiseIntent(n) => {
            let intent = net.intents.keys().nth(n.into()).copied().unwrap();
            net.raise(serial, RedScope::Intent(intent));
        }
        StopPathEvent::Arrive(at, times) if at < net.packets.len() => {
            let packet = net.packets.remove(at);
            for _ in 0..times {
                net.arrive(packet.clone());
            }
        }
        StopPathEvent::Lose(at) if at < net.packets.len() => {
            net.packets.remove(at);
        }
        StopPathEvent::Arrive(..) | StopPathEvent::Lose(_) => {}
        StopPathEvent::Time(ms) => net.pass_time(ms),
        StopPathEvent::CrashSentinel(s, kept) => {
            let scope = subject(&format!("s{s}"));
            let red = request(serial, scope.clone());
            if net.sentinel.red_then_crash(red, kept).is_some() {
                net.raised.push(scope);
            }
        }
        StopPathEvent::CrashActuatorAfter(effects) => net.actuator.effects_before_crash = Some(effects),
        StopPathEvent::RestartActuator => {
            net.actuator.restart();
            net.collect();
        }
        StopPathEvent::Tick => {
            let now = net.world.now() + 130_000;
            net.world.tick(now);
            net.collect();
        }
    }
    // The actuator has crashed. It restarts at once.
    if net.actuator.effects_before_crash == Some(0) {
        net.actuator.restart();
        net.collect();
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 20, ..ProptestConfig::default() })]

    /// Every RED is latched once. Exactly one marker ends each latch. The
    /// outbox closes, and HOLD covers every raised scope.
    #[test]
    fn m1_i32_every_red_comes_to_its_terminal_end(
        steps in proptest::collection::vec(step(), 1..80),
    ) {
        let mut net = Net::new();
        (0..3).for_each(|n| { net.freeze(n); });
        net.raise(1_000, subject("s0"));
        for (serial, step) in (0..).zip(steps) {
            run_step(&mut net, step, serial);
        }
        net.settle();
        let count = |word: &str| net.world.events.iter().filter(|e| e.word() == word).count();
        let reds = net.sentinel.outbox.last_red().number.0;
        for word in ["red_latched", "safety_committed", "safety_terminal", "outbox_acknowledged"] {
            prop_assert_eq!(count(word) as u64, reds, "{}", word);
        }
        prop_assert_eq!(net.world.state.authority.latches.len(), 0);
        for scope in &net.raised {
            prop_assert!(net.actuator.holds(scope), "{:?}", scope);
            let frozen = net.world.state.authority.stops.values();
            prop_assert!(frozen.into_iter().any(|g| g.scopes.contains(scope)));
        }
        prop_assert_eq!(&net.sentinel.alarms, &[]);
        prop_assert_eq!(&net.actuator.alarms, &[]);
    }
}

/// A RED arrives between PREPARE and COMMIT.
#[test]
fn a_red_after_prepare_stops_the_commit() {
    let mut net = Net::new();
    let digest = net.world.freeze_landing(MAIN, 0, 7);
    let intent = net.world.intent(digest);
    net.intents.insert(digest, intent.clone());
    let prepared = net.world.prepare(digest);
    let (_, deliveries) = net.sentinel.red(request(1, RedScope::Intent(digest)));
    // Only the actuator has the RED. Its gate denies, without a quorum or a latch.
    let to_actuator = deliveries.iter().find(|d| d.to == RedReceiver::Actuator);
    net.deliver(to_actuator.unwrap().clone());
    assert!(net.world.state.authority.latches.is_empty());
    assert!(matches!(net.actuator.hold.permits(&intent, 0), HoldAnswer::Deny(HoldDenial::Held(_))));
    // Only one node has the RED.
    let to_node = deliveries.iter().find(|d| d.to == RedReceiver::Node(NodeId(3)));
    net.deliver(to_node.unwrap().clone());
    let refused = net.world.refused(RawCommand::Commit(prepared));
    assert_eq!(refused, Refusal::RedLatched);
    net.collect();
    net.settle();
    assert_eq!(net.world.refused(RawCommand::Commit(prepared)), Refusal::Frozen);
}

#[test]
fn a_red_and_its_latch_lead_to_the_same_stop_in_either_order() {
    for latch_first in [true, false] {
        let mut net = Net::new();
        let intent = net.freeze(0);
        net.raise(1, RedScope::Intent(intent));
        let place = |p: &Packet| match p {
            Packet::RedDelivery(d) if d.to == RedReceiver::Actuator => 1,
            Packet::RedDelivery(_) => 0,
            _ => 2,
        };
        net.packets.sort_by_key(place);
        if !latch_first {
            net.packets.reverse();
        }
        while let Some(packet) = (!net.packets.is_empty()).then(|| net.packets.remove(0)) {
            net.arrive(packet);
        }
        net.settle();
        let frozen = net.world.state.authority.stops.values().next().unwrap();
        assert_eq!(frozen.scopes, [RedScope::Intent(intent), subject("agent")]);
        for scope in &frozen.scopes {
            assert!(net.actuator.holds(scope));
        }
        let authorization = net.world.authorization(intent, &approvals());
        let refused = net.world.refused(RawCommand::Authorize(Box::new(authorization)));
        assert_eq!(refused, Refusal::Frozen);
    }
}

/// A beat can arrive before its RED. The actuator then denies at once.
#[test]
fn a_beat_that_overtakes_its_red_denies() {
    let mut net = Net::new();
    let mut beats = BeatCounter::default();
    let intent = net.freeze(0);
    net.raise(1, subject("s1"));
    let beat = Envelope::sign(net.world.scope(), &key(SENTINEL), &beats.next(&net.sentinel.outbox));
    let beat = verifier(net.world.scope()).beat(&beat).unwrap();
    net.actuator.hold.handle_beat(&beat, 0);
    let answer = net.actuator.hold.permits(&net.intents[&intent], 0);
    assert!(matches!(answer, HoldAnswer::Deny(_)));
}
