//! Tests test pulses: when one is due, and which proof counts.

use redlatch_types::event::Event;
use redlatch_types::limits::{PROOF_TEST_AGE_MS_MAX, PROOF_TEST_EVERY_MS};
use redlatch_types::records::*;
use redlatch_types::*;
use redlatch_watch::pulse::{PULSE_AGAIN_MS, Pulses, clock_skew};

use crate::world::*;

/// Shows the leaf of a pulse. The journal took the pulse at `known_at`.
fn show_proof(pulses: &mut Pulses, as_of: u64, known_at: u64) {
    let scope = World::new().scope();
    let pulse = Envelope::sign(scope, &key(SENTINEL), &TestPulse { state_time: as_of });
    let event =
        Event::StopPathProven { pulse_time: as_of, recorded_at: known_at, pulse: pulse.clone(), confirmation: pulse };
    pulses.handle_event(&prove(scope, &event));
}

#[test]
fn repeats_a_pulse_until_it_is_proven() {
    let mut pulses = Pulses::default();
    let sent = |pulses: &mut Pulses, now, state_time| {
        let pulse = pulses.handle_timeout(now, state_time);
        pulse.map(|it| it.state_time)
    };
    assert_eq!(sent(&mut pulses, 0, START), Some(START));
    assert_eq!(sent(&mut pulses, PULSE_AGAIN_MS - 1, START), None);
    assert_eq!(sent(&mut pulses, PULSE_AGAIN_MS, START), Some(START));
    assert_eq!((pulses.age(5), pulses.is_proven(5)), (None, false));
    // A pulse of another process does not count here.
    show_proof(&mut pulses, START - 1, START);
    assert_eq!(pulses.age(5), None);
    show_proof(&mut pulses, START, START + 1);
    assert_eq!(pulses.age(3_000), Some(3_000), "measured from the first sending");
    assert_eq!(sent(&mut pulses, PROOF_TEST_EVERY_MS - 1, START + 2), None);
    let next = sent(&mut pulses, PROOF_TEST_EVERY_MS, START + 2);
    assert_eq!(next, Some(START + 2));
    assert!(pulses.is_proven(PROOF_TEST_AGE_MS_MAX));
    assert!(!pulses.is_proven(PROOF_TEST_AGE_MS_MAX + 1));
}

#[test]
fn sends_a_second_pulse_soon_after_a_long_idle_time() {
    let mut pulses = Pulses::default();
    pulses.handle_timeout(0, START);
    let today = START + 10 * PROOF_TEST_AGE_MS_MAX;
    show_proof(&mut pulses, START, today);
    let second = pulses.handle_timeout(PULSE_AGAIN_MS, today);
    assert_eq!(second, Some(TestPulse { state_time: today }));
}

#[test]
fn remembers_only_the_latest_pending_pulses() {
    let mut pulses = Pulses::default();
    for n in 0..1_000 {
        pulses.handle_timeout(n * PULSE_AGAIN_MS, START + n);
    }
    show_proof(&mut pulses, START, START + 1);
    assert_eq!(pulses.age(0), None, "no longer remembered");
    show_proof(&mut pulses, START + 999, START + 1_000);
    assert_eq!(pulses.age(999 * PULSE_AGAIN_MS), Some(0));
}

#[test]
fn clock_skew_allows_for_the_time_between_sending_and_reading() {
    // The journal may take the pulse at any time between sending and reading, and its tick may be
    // one second old. No skew is measurable then.
    for known_at in [START - 1_000, START, START + 700] {
        assert_eq!(clock_skew(known_at, START, START + 700), 0);
    }
    assert_eq!(clock_skew(START + 705, START, START + 700), 5);
    assert_eq!(clock_skew(START - 1_003, START, START + 700), -3);
    assert_eq!(clock_skew(u64::MAX, 0, 0), i64::MAX);
}
