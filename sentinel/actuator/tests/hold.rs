//! Tests HOLD: a RED raises it at once, restarts keep it, and only a proof lowers it.

use redlatch_actuator::hold::{
    BEAT_AGE_MAX_MS, HELD_MAX, Hold, HoldAnswer, HoldCause, HoldDenial, HoldEffect, JournalStops, NotNarrowed,
    RedChainPosition,
};
use redlatch_actuator::verify_red::NotAuthentic;
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Event, StopCause, StopInForce};
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::proven::ProvenEvent;
use redlatch_types::records::*;
use redlatch_types::*;
use redlatch_watch::BeatCounter;

use crate::bench;
use crate::bench::world::{
    AGENT, MAIN, SENTINEL, START, Sentinel, World, digest, journal, key, request, subject, with_verbs,
};
use crate::bench::{Actuator, verifier};

/// A journal, a sentinel and an actuator that holds nothing.
struct Bench {
    world: World,
    sentinel: Sentinel,
    beats: BeatCounter,
    actuator: Actuator,
}

impl Bench {
    fn new() -> Bench {
        let world = World::new();
        let mut bench = Bench {
            sentinel: Sentinel::confirmed(world.scope()),
            actuator: Actuator::new(&world),
            beats: BeatCounter::default(),
            world,
        };
        bench.beat();
        bench.narrow().unwrap();
        bench
    }
    fn beat(&mut self) -> Envelope {
        let beat = self.beats.next(&self.sentinel.outbox);
        let beat = Envelope::sign(self.world.scope(), &key(SENTINEL), &beat);
        self.receive_beat(&beat);
        beat
    }
    fn receive_beat(&mut self, beat: &Envelope) {
        let beat = verifier(self.world.scope()).beat(beat).unwrap();
        self.actuator.hold.handle_beat(&beat, self.actuator.now);
    }
    fn journal_stops(&self) -> JournalStops {
        let authority = &self.world.state.authority;
        JournalStops {
            size: self.world.leaves.len() as u64,
            last_latched_red: RedChainPosition {
                number: authority.outbox.number,
                hash: authority.outbox.root.unwrap_or(Digest::ZERO),
            },
            stops_in_force: authority.stops.values().cloned().collect(),
        }
    }
    fn narrow(&mut self) -> Result<(), NotNarrowed> {
        let mut out = Vec::new();
        let (live, now) = (self.journal_stops(), self.actuator.now);
        let narrowed = self.actuator.hold.narrow(&live, now, &mut out);
        self.actuator.run_hold(out);
        narrowed
    }
    /// Raises a RED. Returns its entry, which is not delivered yet.
    fn red(&mut self, scope: RedScope) -> Envelope {
        let n = self.sentinel.outbox.last_red().number.0;
        let (_, deliveries) = self.sentinel.red(request(n, scope));
        deliveries[0].segment.last().unwrap().clone()
    }
    fn intent(&mut self) -> Intent {
        let digest = self.world.freeze_landing(MAIN, 0, 7);
        self.world.intent(digest)
    }
    fn answer(&self, intent: &Intent) -> HoldAnswer {
        self.actuator.hold.permits(intent, self.actuator.now)
    }
    /// Resets this stop, and shows the receipt to the actuator.
    fn reset(&mut self, ground: u64) {
        let payload = ResetPayload { grounds: vec![StopNumber(ground)], cause: Text::lossy("repaired") };
        self.world.make_change(ActionPayload::ResetFrozen(payload));
        let events = self.world.events.iter().rev();
        let mut resets = events.filter(|it| matches!(it, Event::StopsReset { .. }));
        let reset = resets.next().unwrap().clone();
        self.actuator.event(&reset, None);
    }
    fn latch(&mut self, envelope: &Envelope) -> LatchNumber {
        self.world.latch(RawCommand::LatchRed(vec![envelope.clone()]))
    }
}

/// The key of the sentinel in force.
fn sentinel_key() -> PublicKey {
    key(SENTINEL).public_key()
}

fn denied(cause: HoldCause) -> HoldAnswer {
    HoldAnswer::Deny(HoldDenial::Held(cause))
}

fn holds_everything(hold: &Hold) -> bool {
    hold.held().any(|h| h.scope == RedScope::Everything)
}

#[test]
fn an_absent_or_unreadable_state_is_hold_everything() {
    let mut bench = Bench::new();
    let red = bench.red(subject("other"));
    bench.actuator.red(&red, None);
    let stored = bench.actuator.hold_disk.clone().unwrap();
    assert!(!holds_everything(&Hold::load(Some(&stored), sentinel_key())));
    assert!(holds_everything(&Hold::load(None, sentinel_key())));
    for length in 0..stored.len() {
        assert!(holds_everything(&Hold::load(Some(&stored[..length]), sentinel_key())), "cut at {length}");
    }
    for at in 0..stored.len() {
        for bit in 0..8 {
            let mut altered = stored.clone();
            altered[at] ^= 1 << bit;
            assert!(holds_everything(&Hold::load(Some(&altered), sentinel_key())), "{at}.{bit}");
        }
    }
    let mut longer = stored.clone();
    longer.push(0);
    assert!(holds_everything(&Hold::load(Some(&longer), sentinel_key())));
}

#[test]
fn hold_survives_restarts_of_both_processes() {
    let mut bench = Bench::new();
    let intent = bench.intent();
    let red = bench.red(subject("agent"));
    bench.actuator.red(&red, None);
    for _ in 0..3 {
        bench.sentinel.restart();
        bench.actuator.restart();
        bench.beats = BeatCounter::default();
        bench.beat();
        assert_eq!(bench.answer(&intent), denied(HoldCause::Red(OutboxEpoch(1))));
    }
}

#[test]
fn a_red_of_one_moment_is_held_until_the_journal_has_no_ground_for_it() {
    let mut bench = Bench::new();
    let intent = bench.intent();
    assert_eq!(bench.answer(&intent), HoldAnswer::Permit);
    let red = bench.red(subject("agent"));
    bench.actuator.red(&red, None);
    // The RED is held at once, before it is latched, with or without beats.
    assert_eq!(bench.answer(&intent), denied(HoldCause::Red(OutboxEpoch(1))));
    bench.beat();
    assert_eq!(bench.answer(&intent), denied(HoldCause::Red(OutboxEpoch(1))));
    // The journal has not latched the RED yet, so its stops do not end it.
    bench.world.tick(START + 5_000);
    bench.narrow().unwrap();
    assert_eq!(bench.answer(&intent), denied(HoldCause::Red(OutboxEpoch(1))));
    let latch = bench.latch(&red);
    bench.world.stop(latch);
    bench.narrow().unwrap();
    assert_eq!(bench.answer(&intent), denied(HoldCause::Stop(StopNumber(1))));
    // The stop was reset. A repeated delivery of the same RED holds nothing.
    bench.world.state.authority.stops.clear();
    bench.world.tick(START + 9_000);
    bench.narrow().unwrap();
    bench.actuator.red(&red, None);
    assert_eq!(bench.answer(&intent), HoldAnswer::Permit);
    // An older list of stops changes nothing.
    assert_eq!(bench.narrow(), Err(NotNarrowed::Stale));
}

#[test]
fn the_latch_alone_raises_hold_too() {
    let mut bench = Bench::new();
    let intent = bench.intent();
    let red = bench.red(subject("agent"));
    bench.latch(&red);
    let event = bench.world.events.last().unwrap().clone();
    let proven = bench::world::prove(bench.world.scope(), &event);
    // In this test the proof is at position 0. HOLD already uses a later read point, so it would
    // ignore the event. A new actuator takes it.
    let mut fresh = Hold::load(None, sentinel_key());
    fresh.handle_latch(&proven, &mut Vec::new());
    assert!(fresh.held().any(|h| h.cause == HoldCause::Stop(StopNumber(1))));
    bench.narrow().unwrap();
    assert_eq!(bench.answer(&intent), denied(HoldCause::Stop(StopNumber(1))));
}

#[test]
fn denies_everything_without_a_fresh_beat() {
    let mut bench = Bench::new();
    let intent = bench.intent();
    let beat = bench.beat();
    bench.actuator.now += BEAT_AGE_MAX_MS;
    assert_eq!(bench.answer(&intent), HoldAnswer::Permit);
    bench.actuator.now += 1;
    assert_eq!(bench.answer(&intent), HoldAnswer::Deny(HoldDenial::SentinelSilent));
    bench.receive_beat(&beat);
    assert_eq!(bench.answer(&intent), HoldAnswer::Deny(HoldDenial::SentinelSilent));
    bench.beat();
    assert_eq!(bench.answer(&intent), HoldAnswer::Permit);
    // After a restart the actuator needs a new beat.
    bench.actuator.restart();
    assert_eq!(bench.answer(&intent), HoldAnswer::Deny(HoldDenial::SentinelSilent));
}

#[test]
fn a_beat_names_the_red_that_did_not_arrive() {
    let mut bench = Bench::new();
    let intent = bench.intent();
    let red = bench.red(subject("other"));
    bench.beat();
    assert_eq!(bench.answer(&intent), HoldAnswer::Deny(HoldDenial::RedOutstanding));
    bench.actuator.red(&red, None);
    assert_eq!(bench.answer(&intent), HoldAnswer::Permit);
    // A sentinel that remembers fewer REDs than the actuator has lost its outbox.
    let old = Sentinel::new(bench.world.scope());
    bench.sentinel = old;
    bench.sentinel.restart();
    bench.beat();
    assert_eq!(bench.answer(&intent), HoldAnswer::Deny(HoldDenial::OutboxBehind));
}

#[test]
fn a_missed_red_denies_until_the_journal_shows_it() {
    let mut bench = Bench::new();
    let intent = bench.intent();
    assert!(!bench.actuator.hold.could_narrow());
    // The nodes have the RED. The connection to the actuator is down until the stop is complete.
    let red = bench.red(subject("other"));
    let latch = bench.latch(&red);
    bench.world.stop(latch);
    bench.beat();
    assert_eq!(bench.answer(&intent), HoldAnswer::Deny(HoldDenial::RedOutstanding));
    assert!(bench.actuator.hold.could_narrow());
    bench.narrow().unwrap();
    assert_eq!(bench.answer(&intent), HoldAnswer::Permit);
    assert!(!bench.actuator.hold.could_narrow());
}

#[test]
fn denies_everything_without_a_stored_state() {
    let world = World::new();
    let mut bench = Bench::new();
    let intent = bench.intent();
    let actuator = Actuator::new(&world);
    assert_eq!(actuator.hold.permits(&intent, 0), denied(HoldCause::StateLost));
    // The journal's stops alone cannot narrow it: only the sentinel knows which REDs are missing.
    let mut hold = Hold::load(None, sentinel_key());
    let narrowed = hold.narrow(&bench.journal_stops(), 0, &mut Vec::new());
    assert_eq!(narrowed, Err(NotNarrowed::SentinelSilent));
    bench.red(subject("agent"));
    bench.actuator.hold = Hold::load(None, sentinel_key());
    bench.beat();
    assert_eq!(bench.narrow(), Err(NotNarrowed::NotLatched));
    assert_eq!(bench.answer(&intent), denied(HoldCause::StateLost));
}

#[test]
fn too_many_scopes_are_everything() {
    let mut bench = Bench::new();
    let mut outbox = journal::Outbox::new();
    for i in 0..=HELD_MAX {
        let command = outbox.red(&bench.world, &subject(&format!("s{i}")));
        let RawCommand::LatchRed(segment) = command else { unreachable!() };
        bench.actuator.red(&segment[0], None);
    }
    assert!(holds_everything(&bench.actuator.hold));
    assert!(bench.actuator.hold.held().count() <= HELD_MAX);
    bench.actuator.restart();
    assert!(holds_everything(&bench.actuator.hold));
    // HOLD becomes narrower only when the journal has latched all REDs.
    assert!(bench.narrow().is_err());
    let intent = bench.intent();
    assert_ne!(bench.answer(&intent), HoldAnswer::Permit);
}

#[test]
fn reordered_and_repeated_reds_lead_to_the_same_hold() {
    let mut bench = Bench::new();
    let names = ["a", "b", "c", "d"];
    let reds: Vec<_> = names.iter().map(|n| bench.red(subject(n))).collect();
    for order in [[0, 1, 2, 3], [3, 2, 1, 0], [1, 0, 3, 2], [2, 3, 0, 1]] {
        bench.actuator.restart();
        let mut hold = bench.actuator.hold.clone();
        let mut last = None;
        for at in order.into_iter().chain(order) {
            let red = verifier(bench.world.scope()).red(&reds[at]).unwrap();
            let mut out = Vec::new();
            hold.handle_red(&red, None, &mut out);
            assert!(matches!(out.last(), Some(HoldEffect::Stored(_))), "every RED is answered");
            last = out.pop();
        }
        let seen = hold.last_red();
        assert_eq!(seen.number, OutboxEpoch(4));
        assert_eq!(seen.hash, bench.sentinel.outbox.last_red().hash);
        assert_eq!(last, Some(HoldEffect::Stored(seen)));
        for name in names {
            let held = |h: &&redlatch_actuator::hold::HeldScope| h.scope == subject(name);
            assert_eq!(hold.held().filter(held).count(), 1, "{order:?} {name}");
        }
        assert!(!hold.held().any(|h| matches!(h.cause, HoldCause::Fork(_))), "{order:?}");
    }
}

#[test]
fn a_fork_holds_everything_until_the_journal_freezes_it() {
    let mut bench = Bench::new();
    let mut other = Sentinel::new(bench.world.scope());
    let ours = bench.red(subject("a"));
    let (_, theirs) = other.red(request(99, subject("b")));
    bench.actuator.red(&ours, None);
    bench.actuator.red(&theirs[0].segment[0], None);
    let fork = HoldCause::Fork(OutboxEpoch(1));
    assert!(bench.actuator.hold.held().any(|h| h.cause == fork));
    bench.latch(&ours);
    bench.narrow().unwrap();
    assert!(bench.actuator.hold.held().any(|h| h.cause == fork), "the journal does not know the fork yet");
    bench.latch(&theirs[0].segment[0]);
    bench.narrow().unwrap();
    assert!(!bench.actuator.hold.held().any(|h| h.cause == fork));
    assert!(holds_everything(&bench.actuator.hold), "the ground replaces the fork");
}

#[test]
fn only_the_pinned_sentinel_of_this_organism_raises_hold() {
    let mut bench = Bench::new();
    let red = bench.red(subject("agent"));
    let check = |envelope: &Envelope| verifier(bench.world.scope()).red(envelope).err();
    assert_eq!(check(&red), None);
    let record = RedRecord::from_canonical(&red.body.0).unwrap();
    let forged = Envelope::sign(red.scope, &key(AGENT), &record);
    assert_eq!(check(&forged), Some(NotAuthentic::WrongKey));
    let mut elsewhere = red.scope;
    elsewhere.organism_id = OrganismId(digest("other"));
    let foreign = Envelope::sign(elsewhere, &key(SENTINEL), &record);
    assert_eq!(check(&foreign), Some(NotAuthentic::WrongOrganism));
    let mut broken = red.clone();
    broken.signature.0[9] ^= 1;
    assert_eq!(check(&broken), Some(NotAuthentic::BadSignature));
    // A beat is not accepted as a RED, and a RED not as a beat.
    let beat = bench.beat();
    assert_eq!(verifier(bench.world.scope()).red(&beat).err(), Some(NotAuthentic::BadSignature));
    assert_eq!(verifier(bench.world.scope()).beat(&red).err(), Some(NotAuthentic::BadSignature));
}

#[test]
fn a_red_holds_everything_if_its_intent_is_unknown() {
    let mut bench = Bench::new();
    let intent = bench.intent();
    let red = bench.red(RedScope::Intent(intent.digest()));
    let red = verifier(bench.world.scope()).red(&red).unwrap();
    assert_eq!(red.source(), Some(intent.digest()));
    assert_eq!(red.scopes(None), [RedScope::Everything]);
    let narrow = [RedScope::Intent(intent.digest()), subject("agent")];
    assert_eq!(red.scopes(Some(&intent)), narrow);
    // The bytes of another intent do not narrow it.
    let digest = bench.world.freeze_landing("refs/heads/other", 0, 9);
    let other = bench.world.intent(digest);
    assert_eq!(red.scopes(Some(&other)), [RedScope::Everything]);
    // They do not bind a rollback plan either, because the named intent has another one.
    let mut asked = request(7, subject("other"));
    asked.verbs = vec![NegativeVerb::Rollback];
    asked.rollback_plan = Some(other.rollback.digest(&other.payload));
    asked.source = Some(intent.digest());
    let (_, deliveries) = bench.sentinel.red(asked);
    let unbound = deliveries[0].segment.last().unwrap();
    let unbound = verifier(bench.world.scope()).red(unbound).unwrap();
    assert_eq!(unbound.scopes(Some(&other)), [RedScope::Everything]);
    // An earlier organism epoch, and an unreadable body.
    let mut older = bench.world.scope();
    older.organism_epoch = 0;
    let envelope = Envelope::sign(older, &key(SENTINEL), red.entry().unwrap());
    let old = verifier(bench.world.scope()).red(&envelope).unwrap();
    assert_eq!(old.scopes(Some(&intent)), [RedScope::Everything]);
    let body = vec![0xa1, 0x01, 0x02];
    let scope = bench.world.scope();
    let bytes = sign::preimage(RedRecord::TYPE, &scope, &Digest::of(&body));
    let unreadable =
        Envelope { scope, key: key(SENTINEL).public_key(), signature: key(SENTINEL).sign(&bytes), body: Bytes(body) };
    bench.actuator.red(&unreadable, None);
    assert!(holds_everything(&bench.actuator.hold));
}

/// While a stop is stuck, beats and permits still work. The stop ends by a proof, and not by
/// silence.
#[test]
fn a_stuck_stop_leaves_beats_and_permits_alone() {
    let mut bench = Bench::new();
    let digest = bench.world.freeze_landing(MAIN, 0, 7);
    let intent = bench.world.intent(digest);
    let red = bench.red(subject("other"));
    bench.actuator.red(&red, None);
    bench.latch(&red);
    let latched = bench.world.events.last().unwrap().clone();
    bench.actuator.event(&latched, None);
    // The journal does not answer for ten minutes.
    while bench.actuator.now < 600_000 {
        bench.actuator.timeout();
        bench.beat();
        assert_eq!(bench.answer(&intent), HoldAnswer::Permit);
    }
    assert!(bench.actuator.submitted.len() > 100);
    assert!(bench.actuator.holds(&subject("other")));
    // The stop completes, a reset ends it, and its proof lowers HOLD.
    bench.world.stop(LatchNumber(1));
    bench.reset(1);
    bench.narrow().unwrap();
    assert!(!bench.actuator.holds(&subject("other")));
}

#[test]
fn only_the_proven_reset_of_its_ground_ends_a_hold() {
    let mut bench = Bench::new();
    let (agent, other) = (subject("agent"), subject("other"));
    for scope in [&agent, &other] {
        let red = bench.red(scope.clone());
        bench.actuator.red(&red, None);
        let latch = bench.latch(&red);
        bench.world.stop(latch);
    }
    bench.narrow().unwrap();
    let holds = |bench: &Bench| (bench.actuator.holds(&agent), bench.actuator.holds(&other));
    assert_eq!(holds(&bench), (true, true));
    // A reset needs the proof of a majority of this organism's nodes.
    let reset_of = |ground: u64| Event::StopsReset { stops: vec![StopNumber(ground)] };
    let policy = bench::world::policy(bench.world.scope());
    let minority = bench::world::receipt(bench.world.scope(), &reset_of(1), &[1]);
    assert!(ProvenEvent::of(&minority, &policy).is_err());
    let mut elsewhere = bench.world.scope();
    elsewhere.organism_id = OrganismId(digest("other"));
    let foreign = bench::world::receipt(elsewhere, &reset_of(1), &[1, 2]);
    assert!(ProvenEvent::of(&foreign, &policy).is_err());
    // Nothing is held for this stop.
    bench.actuator.event(&reset_of(3), None);
    assert_eq!(holds(&bench), (true, true));
    bench.reset(1);
    assert_eq!(holds(&bench), (false, true));
    // The change is stored.
    bench.actuator.restart();
    assert_eq!(holds(&bench), (false, true));
    // A new RED on the same subject has another stop number, so the old receipt does not end it.
    let again = with_verbs(request(9, agent.clone()), &[NegativeVerb::Revoke]);
    let (_, deliveries) = bench.sentinel.red(again);
    let red = deliveries[0].segment.last().unwrap().clone();
    bench.actuator.red(&red, None);
    let latch = bench.latch(&red);
    bench.world.stop(latch);
    bench.narrow().unwrap();
    bench.actuator.event(&reset_of(1), None);
    assert_eq!(holds(&bench), (true, true));
    // A RED without a latch has no stop number, so no reset ends it.
    let red = bench.red(subject("third"));
    bench.actuator.red(&red, None);
    bench.actuator.event(&Event::StopsReset { stops: (0..99).map(StopNumber).collect() }, None);
    assert!(bench.actuator.holds(&subject("third")));
}

#[test]
fn a_root_act_holds_everything_until_its_reset() {
    let root_act = |bench: &Bench, sentinel: u8| {
        let governance = bench.world.governance();
        let mut roster = governance.roster.clone();
        roster.sentinel.key = key(sentinel).public_key();
        let act = RootAct {
            number: 1,
            previous_kernel_digest: governance.kernel.digest(),
            kernel: governance.kernel.clone(),
            roster,
            old_outbox_root: None,
            reason: Text::lossy("a test"),
            persons: None,
            added_builds: Vec::new(),
            added_policies: Vec::new(),
            recovery: None,
        };
        let ground = StopInForce {
            number: StopNumber(5),
            scopes: vec![RedScope::Everything],
            cause: StopCause::RootAct { number: 1 },
        };
        let envelope = Envelope::sign(bench.world.scope(), &key(journal::ROOT), &act);
        Event::RootActed { act: Box::new(act), stop: Some(ground), envelope }
    };
    for (sentinel, replaced) in [(SENTINEL, false), (77, true)] {
        let mut bench = Bench::new();
        let red = bench.red(subject("agent"));
        bench.actuator.red(&red, None);
        let act = root_act(&bench, sentinel);
        bench.actuator.event(&act, None);
        assert!(holds_everything(&bench.actuator.hold));
        bench.actuator.verifier.sentinel = key(sentinel).public_key();
        bench.actuator.restart();
        let of_red = |h: &redlatch_actuator::hold::HeldScope| matches!(h.cause, HoldCause::Red(_));
        assert_eq!(bench.actuator.hold.held().any(of_red), !replaced);
        assert_eq!(bench.actuator.hold.last_red().number.0, u64::from(!replaced));
        // The memory of another sentinel's chain does not count. HOLD stays *everything* until the
        // stops are proven.
        bench.actuator.event(&Event::StopsReset { stops: vec![StopNumber(5)] }, None);
        assert_eq!(holds_everything(&bench.actuator.hold), replaced);
        if !replaced {
            assert_eq!(bench.actuator.hold.held().count(), 1);
        }
        bench.actuator.verifier.sentinel = key(SENTINEL).public_key();
    }
}

#[test]
fn a_new_history_holds_everything_and_forgets_no_red() {
    let mut bench = Bench::new();
    let red = bench.red(subject("agent"));
    bench.actuator.red(&red, None);
    let seen = bench.actuator.hold.last_red();
    let stored = bench.actuator.hold_disk.clone().unwrap();
    assert!(!holds_everything(&bench.actuator.hold));
    bench.actuator.hold_disk = Hold::in_new_history(&stored);
    bench.actuator.restart();
    assert!(holds_everything(&bench.actuator.hold));
    assert_eq!(bench.actuator.hold.last_red(), seen);
    // Nothing is released before the journal has latched this RED.
    bench.beat();
    assert_eq!(bench.narrow(), Err(NotNarrowed::NotLatched));
    bench.latch(&red);
    bench.narrow().unwrap();
    assert!(!holds_everything(&bench.actuator.hold));
    assert!(bench.actuator.holds(&subject("agent")));
    assert_eq!(Hold::in_new_history(&stored[1..]), None);
}
