//! Tests signals: values out of bounds, stale signals, and who may report them.

use std::collections::BTreeMap;

use proptest::prelude::*;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Event;
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::*;
use redlatch_types::*;
use redlatch_watch::RedsByCause;
use redlatch_watch::causes::{CAUSES_MAX, RedTrigger, StoredCauses};
use redlatch_watch::outbox::RedRequest;
use redlatch_watch::rules::RuleOutcome;
use redlatch_watch::signals::{ReportRefused, Signal, SignalReading, Signals, WhenSilent};

use crate::world::*;

fn signal(name: &str) -> Signal {
    Signal {
        name: id(name),
        reporter: Some(id("watchdog")),
        at_least: Some(10),
        at_most: Some(20),
        silent_ms: 1_000,
        when_silent: WhenSilent::CannotJudge,
        scope: subject("agent"),
        verbs: vec![NegativeVerb::Revoke],
    }
}

fn reading(name: &str, lowest: i64, highest: i64) -> SignalReading {
    SignalReading { name: id(name), lowest, highest }
}

fn watchdog() -> Option<SubjectId> {
    Some(id("watchdog"))
}

#[test]
fn a_short_peak_between_two_reports_trips() {
    let mut signals = Signals::new([signal("load")], 0);
    let report = |signals: &mut Signals, lowest, highest| {
        let readings = [reading("load", lowest, highest)];
        let triggers = signals.handle_readings(watchdog().as_ref(), &readings, 5);
        let reasons = triggers.unwrap().into_iter();
        reasons.map(|trigger| trigger.demand.reason.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(report(&mut signals, 10, 20), [""; 0]);
    let high = "signal load: was 21, at most 20 is allowed";
    assert_eq!(report(&mut signals, 15, 21), [high]);
    let low = "signal load: was 9, at least 10 is allowed";
    assert_eq!(report(&mut signals, 9, 15), [low]);
    let triggers = signals.active_triggers(5);
    assert_eq!(triggers[0].demand.scope, subject("agent"));
    assert_eq!(triggers[0].demand.verbs, [NegativeVerb::Revoke]);
    // The RED stays in force. Only a reset asks whether the cause is still present.
    assert_eq!(report(&mut signals, 15, 15), [""; 0]);
    assert_eq!(signals.active_triggers(5), []);
}

#[test]
fn refuses_a_whole_report_if_one_reading_is_invalid() {
    let own = Signal { reporter: None, ..signal("own") };
    let mut signals = Signals::new([signal("load"), own], 0);
    let not_yours = |name: &str| Err(ReportRefused::NotReportedByCaller(id(name)));
    let load = reading("load", 99, 99);
    for (reporter, readings, refused) in [
        (Some(id("agent")), vec![load.clone()], not_yours("load")),
        (None, vec![load.clone()], not_yours("load")),
        (watchdog(), vec![load.clone(), reading("own", 0, 0)], not_yours("own")),
        (watchdog(), vec![load.clone(), reading("lost", 0, 0)], not_yours("lost")),
        (watchdog(), vec![load.clone(), reading("load", 2, 1)], Err(ReportRefused::InvalidRange(id("load")))),
    ] {
        let taken = signals.handle_readings(reporter.as_ref(), &readings, 1);
        assert_eq!(taken, refused);
    }
    assert_eq!(signals.active_triggers(1), []);
}

#[test]
fn a_stale_signal_blocks_verdicts_and_trips_if_configured() {
    let heartbeat = Signal {
        at_least: None,
        at_most: None,
        when_silent: WhenSilent::Stop,
        scope: RedScope::Everything,
        ..signal("mission/m1")
    };
    let ignored = Signal { when_silent: WhenSilent::Ignore, ..signal("ignored") };
    let mut signals = Signals::new([signal("load"), heartbeat, ignored], 0);
    let mut world = World::new();
    let frozen = world.freeze_landing(MAIN, 0, 7);
    let intent = world.intent(frozen);
    assert_eq!(signals.stale_findings(&intent, 1_000), []);
    assert_eq!(signals.active_triggers(1_000), []);
    let stale = signals.stale_findings(&intent, 1_001);
    assert!(stale.iter().all(|it| it.outcome == RuleOutcome::CannotJudge));
    assert_eq!(stale.len(), 2);
    let triggers = signals.active_triggers(1_001);
    assert_eq!(triggers.len(), 1);
    assert_eq!(triggers[0].cause, id("mission/m1"));
    let beat = [reading("mission/m1", 0, 0)];
    signals.handle_readings(watchdog().as_ref(), &beat, 1_001).unwrap();
    assert_eq!(signals.active_triggers(2_001), []);
    // A signal with another scope does not affect this intent.
    let elsewhere = Signal { scope: RedScope::ActionClass(ActionClass::ReleasePromote), ..signal("release") };
    let signals = Signals::new([elsewhere], 0);
    assert_eq!(signals.stale_findings(&intent, 9_000), []);
}

/// The trigger of a signal that is out of bounds.
fn trigger(name: &str, reporter: &str, scope: RedScope) -> RedTrigger {
    let watched = Signal { reporter: Some(id(reporter)), scope, ..signal(name) };
    let readings = [reading(name, 99, 99)];
    let mut signals = Signals::new([watched], 0);
    let triggers = signals.handle_readings(Some(&id(reporter)), &readings, 1);
    triggers.unwrap().remove(0)
}

#[test]
fn a_cause_has_one_red_until_the_reset_of_its_own_ground() {
    let mut sentinel = Sentinel::confirmed(World::new().scope());
    let mut causes = RedsByCause::default();
    let load = trigger("load", "watchdog", subject("agent"));
    let standing = |sentinel: &Sentinel, causes: &RedsByCause| {
        let outbox_status = sentinel.outbox.outbox_status();
        causes.covering_red(&load, outbox_status)
    };
    assert_eq!(standing(&sentinel, &causes), None);
    // A RED of another cause does not count, even if it stops everything.
    sentinel.red(request(1, RedScope::Everything));
    assert_eq!(standing(&sentinel, &causes), None);
    let (red, _) = sentinel.red(request(2, subject("agent")));
    let kept = causes.record_red(id("load"), watchdog(), red).to_canonical();
    let causes = RedsByCause::resume(StoredCauses::from_canonical(&kept).unwrap());
    assert_eq!(standing(&sentinel, &causes), Some(red));
    // The signal now has a wider scope in the configuration.
    let wider = trigger("load", "watchdog", RedScope::Everything);
    assert_eq!(causes.covering_red(&wider, sentinel.outbox.outbox_status()), None);
}

#[test]
fn a_red_covers_other_signals_of_the_same_reporter_only() {
    let mut sentinel = Sentinel::confirmed(World::new().scope());
    let mut causes = RedsByCause::default();
    let (red, _) = sentinel.red(request(1, subject("agent")));
    causes.record_red(id("load"), watchdog(), red);
    let outbox_status = sentinel.outbox.outbox_status();
    let standing = |name, reporter, scope| causes.covering_red(&trigger(name, reporter, scope), outbox_status);
    assert_eq!(standing("errors", "watchdog", subject("agent")), Some(red));
    assert_eq!(standing("errors", "watchdog", subject("other")), None);
    assert_eq!(standing("errors", "watchdog", RedScope::Everything), None);
    assert_eq!(standing("errors", "deputy", subject("agent")), None);
    // Signals that the sentinel measures itself do not share a RED.
    let own = |name| RedTrigger { reporter: None, ..trigger(name, "watchdog", subject("agent")) };
    causes.record_red(id("node/n1"), None, red);
    let outbox_status = sentinel.outbox.outbox_status();
    assert_eq!(causes.covering_red(&own("node/n2"), outbox_status), None);
    // An intent of this reporter triggered the RED. Such a RED also stops the subject.
    let (red, _) = sentinel.red(RedRequest {
        proposer: Some(id("deputy")),
        ..request(2, RedScope::Intent(IntentDigest(digest("theirs"))))
    });
    let outbox_status = sentinel.outbox.outbox_status();
    let standing = |scope| causes.covering_red(&trigger("errors", "deputy", scope), outbox_status);
    assert_eq!(standing(subject("deputy")), Some(red));
    assert_eq!(standing(subject("agent")), None);
}

#[test]
fn merges_signals_that_trip_together() {
    let with = |name, scope, verb| Signal { scope, verbs: vec![verb], ..signal(name) };
    let mut signals = Signals::new(
        [
            with("a", subject("agent"), NegativeVerb::Revoke),
            with("b", subject("agent"), NegativeVerb::Demote),
            with("c", RedScope::Everything, NegativeVerb::AbortPrepare),
        ],
        0,
    );
    let readings = ["a", "b", "c"].map(|name| reading(name, 99, 99));
    let triggers = signals.handle_readings(watchdog().as_ref(), &readings, 1);
    let asked = |triggers: Vec<RedTrigger>| {
        let demands = triggers.into_iter().map(|it| it.demand);
        demands.map(|it| (it.scope, it.verbs)).collect::<Vec<_>>()
    };
    let both = vec![NegativeVerb::Revoke, NegativeVerb::Demote];
    let expected = [
        (RedScope::Everything, vec![NegativeVerb::AbortPrepare]),
        (subject("agent"), both.clone()),
        (subject("agent"), both),
    ];
    assert_eq!(asked(triggers.unwrap()), expected);
    assert_eq!(asked(signals.active_triggers(1)), expected);
    assert_eq!(asked(signals.triggers_since(1)), expected);
}

/// A random step of a reporter, or of the people who handle it.
#[derive(Debug, Clone)]
enum SignalEvent {
    /// These signals go out of bounds together.
    Report(Vec<usize>),
    /// All running stops complete.
    Stop,
    /// All completed stops are reset.
    Reset,
    Restart,
}

fn step() -> impl Strategy<Value = SignalEvent> {
    prop_oneof![
        6 => proptest::collection::vec(0..SCOPES.len() * 3, 1..4).prop_map(SignalEvent::Report),
        3 => Just(SignalEvent::Stop),
        1 => Just(SignalEvent::Reset),
        1 => Just(SignalEvent::Restart),
    ]
}

const SCOPES: [&str; 4] = ["subject:agent", "mission:m1", "action:land", "everything"];

/// One reporter with three signals on each scope, and the journal that latches the REDs.
struct Simulation {
    world: World,
    sentinel: Sentinel,
    signals: Signals,
    causes: RedsByCause,
    events_shown: usize,
    /// How often stops have raised the epoch for each scope, since its last reset.
    epoch_raises: BTreeMap<RedScope, usize>,
}

impl Simulation {
    fn new() -> Simulation {
        let world = World::new();
        let watched = (0..SCOPES.len() * 3)
            .map(|n| Signal { scope: SCOPES[n % SCOPES.len()].parse().unwrap(), ..signal(&format!("s{n}")) });
        Simulation {
            sentinel: Sentinel::confirmed(world.scope()),
            signals: Signals::new(watched, 0),
            causes: RedsByCause::default(),
            events_shown: world.events.len(),
            world,
            epoch_raises: BTreeMap::new(),
        }
    }

    fn step(&mut self, step: SignalEvent) {
        match step {
            SignalEvent::Report(tripping) => self.report(&tripping),
            SignalEvent::Stop => self.stop(),
            SignalEvent::Reset => self.reset(),
            SignalEvent::Restart => drop(self.sentinel.restart()),
        }
    }

    fn report(&mut self, tripping: &[usize]) {
        let readings = tripping.iter().map(|n| reading(&format!("s{n}"), 99, 99));
        let readings: Vec<_> = readings.collect();
        let triggers = self.signals.handle_readings(watchdog().as_ref(), &readings, 1);
        for trigger in triggers.unwrap() {
            let scope = trigger.demand.scope.clone();
            let standing = self.causes.covering_red(&trigger, self.sentinel.outbox.outbox_status());
            let RedTrigger { cause, reporter, demand } = trigger;
            let red = standing.unwrap_or_else(|| {
                let id = self.world.unused_digest();
                self.sentinel.red(demand.into_request(id, START)).0
            });
            self.causes.record_red(cause, reporter, red);
            // Every trigger is covered, by its own RED or by another one.
            assert!(self.sentinel.outbox.outbox_status().covers_scope(&scope));
        }
    }

    fn stop(&mut self) {
        let entries = self.sentinel.outbox.entries();
        let segment: Vec<_> = entries.map(|(_, it)| it.envelope.clone()).collect();
        if !segment.is_empty() {
            self.world.ok(RawCommand::LatchRed(segment));
        }
        let pending = self.world.state.authority.pending_latches();
        let pending: Vec<_> = pending.map(|it| it.receipt.latch_epoch).collect();
        for latch in pending {
            let scope = self.world.state.authority.pending_latches().next();
            let scope = scope.expect("it is pending").receipt.mandate.scopes[0].clone();
            let epoch = |world: &World| world.governance().epoch.autonomy_epoch;
            let before = epoch(&self.world);
            self.world.stop(latch);
            assert!(epoch(&self.world) > before, "a stop raises the epoch");
            *self.epoch_raises.entry(scope).or_default() += 1;
        }
        self.show_new_events();
    }

    fn show_new_events(&mut self) {
        let news = self.world.events[self.events_shown..].to_vec();
        self.events_shown = self.world.events.len();
        for event in &news {
            self.sentinel.event(event);
        }
    }

    fn reset(&mut self) {
        self.stop();
        let standing = self.sentinel.outbox.outbox_status().reds_in_force;
        let grounds = standing.iter().filter_map(|it| it.stop_number).collect();
        self.sentinel.event(&Event::StopsReset { stops: grounds });
        assert_eq!(self.sentinel.scopes_in_force(), []);
        self.epoch_raises.clear();
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    /// One reporter raises the epoch at most once for each scope until its reset. Every trigger is
    /// stopped nevertheless.
    #[test]
    fn one_reporter_raises_the_epoch_once_for_a_scope_until_its_reset(
        steps in proptest::collection::vec(step(), 1..40),
    ) {
        let mut simulation = Simulation::new();
        for step in steps {
            simulation.step(step);
            let raises = &simulation.epoch_raises;
            prop_assert!(raises.values().all(|times| *times <= 1), "{raises:?}");
        }
        simulation.stop();
        let raises = &simulation.epoch_raises;
        prop_assert!(raises.values().all(|times| *times <= 1), "{raises:?}");
    }
}

#[test]
fn remembers_a_limited_number_of_causes() {
    let mut causes = RedsByCause::default();
    for n in 0..=CAUSES_MAX as u64 {
        causes.record_red(id(&format!("c{n}")), None, OutboxEpoch(n + 1));
    }
    assert_eq!(causes.last_red(&id("c0")), OutboxEpoch(0), "the oldest goes first");
    assert_eq!(causes.last_red(&id("c1")), OutboxEpoch(2));
}

#[test]
fn remembers_a_trip_after_the_value_is_back_in_bounds() {
    let mut signals = Signals::new([signal("load"), signal("other")], 0);
    assert_eq!(signals.unread().count(), 2);
    let mut read = |value, now| {
        let readings = [reading("load", value, value)];
        signals.handle_readings(watchdog().as_ref(), &readings, now).unwrap();
    };
    read(99, 5);
    read(15, 6);
    let names = |triggers: Vec<RedTrigger>| triggers.into_iter().map(|it| it.cause).collect::<Vec<_>>();
    assert_eq!(names(signals.triggers_since(5)), [id::<Name>("load")]);
    assert_eq!(names(signals.triggers_since(6)), []);
    assert_eq!(signals.unread().collect::<Vec<_>>(), [&id::<Name>("other")]);
}
