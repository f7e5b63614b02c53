//! The proof test of the stop path: who can prove it, for which time, and which steps need it.
//!
//! The sentinel regularly sends a test pulse along the path of a RED, and the actuator signs it
//! too. If the last proof is too old, the journal refuses positive steps.
//!
//! A test is `pub(super)` if `planted.rs` runs it again with a planted bug, to prove that it fails
//! then.

use redlatch_types::command::RawCommand;
use redlatch_types::event::Acceptance;
use redlatch_types::limits::PROOF_TEST_AGE_MS_MAX;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

/// Proves the stop path with a pulse of the greatest age that still counts.
fn prove(world: &mut World) {
    let pulse = world.pulse(world.now() - PROOF_TEST_AGE_MS_MAX);
    world.ok(pulse);
}

/// Moves time so that the last proof is too old by one millisecond. Checks that the step is
/// refused, and accepted after the next proof.
fn refused_until_proven(world: &mut World, step: RawCommand) -> Acceptance {
    world.tick(world.now() + 1);
    assert_eq!(world.refused(step.clone()), Refusal::SentinelRequired);
    prove(world);
    world.ok(step)
}

#[test]
pub(super) fn refuses_positive_steps_while_the_stop_path_is_not_proven() {
    let mut world = World::without_pulses();
    world.tick(START + 20 * MINUTE);
    // Frozen bytes permit nothing, so a freeze needs no proof.
    let intent = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let authorization = world.authorization(intent, &approvals());
    let authorize = RawCommand::Authorize(Box::new(authorization));
    let Acceptance::Authorized(capability) = refused_until_proven(&mut world, authorize) else {
        panic!("the intent must be decided");
    };
    let prepare = RawCommand::Prepare { intent_digest: intent, capability_id: capability };
    let Acceptance::Prepared(id) = refused_until_proven(&mut world, prepare) else {
        panic!("the transaction must be prepared");
    };
    let commit = RawCommand::Commit(id);
    let Acceptance::Committed(marker) = refused_until_proven(&mut world, commit) else {
        panic!("the transaction must be committed");
    };
    // The claim is refused, but the effect is not withheld for good.
    let claim = world.claim(id, marker);
    refused_until_proven(&mut world, claim);
}

#[test]
fn a_stop_needs_no_proof_and_a_reset_does() {
    let mut world = World::without_pulses();
    world.tick(START + 20 * MINUTE);
    let red = Outbox::new().red(&world, &RedScope::Everything);
    let latch = world.latch(red);
    world.stop(latch);
    let reset = world.freeze_change(reset(&[1]));
    let mut alice = alice();
    let challenge = world.challenge(reset, &alice);
    let approval = world.approve(challenge, &mut alice);
    world.ok(record(&approval));
    let authorization = world.human_authorization(reset, Vec::new());
    refused_until_proven(&mut world, authorization);
}

#[test]
fn a_proof_needs_sentinel_and_actuator_and_no_future_time() {
    let mut world = World::without_pulses();
    let now = world.now();
    let RawCommand::ProveStopPath { pulse, confirmation: heard } = world.pulse(now) else {
        panic!("must be a test pulse");
    };
    let record = TestPulse { state_time: now };
    let pulse_by = |signer, record: &TestPulse| Envelope::sign(pulse.scope, &key(signer), record);
    let heard_by = |signer, pulse: &Envelope| {
        let pulse_digest = pulse.digest();
        Envelope::sign(pulse.scope, &key(signer), &PulseConfirmation { pulse_digest })
    };
    let another = pulse_by(SENTINEL, &TestPulse { state_time: now - 1 });
    for (pulse, heard, refusal) in [
        (pulse_by(ACTUATOR, &record), heard.clone(), Refusal::Unauthorized),
        (pulse.clone(), heard_by(SENTINEL, &pulse), Refusal::Unauthorized),
        (pulse.clone(), heard_by(ACTUATOR, &another), Refusal::CandidateMismatch),
    ] {
        assert_eq!(world.refused(RawCommand::ProveStopPath { pulse, confirmation: heard }), refusal);
    }
    for time in [0, now + 1] {
        let pulse = world.pulse(time);
        assert_eq!(world.refused(pulse), Refusal::TimeStale);
    }
}

#[test]
fn a_test_pulse_changes_only_the_time_of_the_last_proof() {
    let mut world = World::without_pulses();
    let (first, second) = (world.now(), world.now() + MINUTE);
    let pulse = world.pulse(first);
    let mut expected = world.state.authority.clone();
    expected.stop_path_proven_at = first;
    assert_eq!(world.ok(pulse.clone()), Acceptance::StopPathProven { proven_until: first });
    assert_eq!(world.state.authority, expected);
    // A repeat writes no leaf. An earlier pulse does not change the time of the last proof.
    let leaves = world.leaves.len();
    world.ok(pulse.clone());
    assert_eq!(world.leaves.len(), leaves);
    world.tick(second);
    let later = world.pulse(second);
    world.ok(later);
    assert_eq!(world.refused(pulse), Refusal::TimeStale);
}

#[test]
fn an_act_of_the_root_voids_the_last_proof() {
    let mut world = World::without_pulses();
    let pulse = world.pulse(world.now());
    world.ok(pulse);
    let act = root_act(&world, |_| {});
    let act = sealed_root_act(&world, &act, ROOT);
    world.ok(act);
    assert_eq!(world.state.authority.stop_path_proven_at, 0);
}
