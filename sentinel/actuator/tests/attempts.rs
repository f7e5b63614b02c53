//! Tests attempts: they follow from the latch, are signed only after the proof of their storage,
//! and end only with a proof.

use redlatch_actuator::SafetyCommand;
use redlatch_actuator::attempts::{AttemptEffect, AttemptStage, LatchRefused, StopInProgress, StuckStop};
use redlatch_base::Ignore;
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event, RedArrival};
use redlatch_types::mandate::{Mandate, NegativeVerb};
use redlatch_types::records::*;
use redlatch_types::*;

use crate::bench;
use crate::bench::world::{
    ACTUATOR, AGENT, MAIN, MINUTE, START, World, approvals, digest, journal, key, prove, subject,
};
use crate::bench::{Actuator, Submitted, verifier};

/// A journal with one pending latch on `agent`, and an actuator that does not know of it.
fn setup_with_latch() -> (World, journal::Outbox, LatchNumber, Actuator) {
    let mut world = World::new();
    let mut outbox = journal::Outbox::new();
    let red = outbox.red(&world, &subject("agent"));
    let latch = world.latch(red);
    let actuator = Actuator::new(&world);
    (world, outbox, latch, actuator)
}

fn last_event(world: &World) -> Event {
    world.events.last().unwrap().clone()
}

fn take_submitted(actuator: &mut Actuator) -> Submitted {
    let mut submitted = std::mem::take(&mut actuator.submitted);
    assert_eq!(submitted.len(), 1, "{submitted:?}");
    submitted.remove(0)
}

/// Applies the submitted command. Shows the answer and the new events to the actuator.
fn apply_command(world: &mut World, actuator: &mut Actuator) -> Result<Acceptance, Refusal> {
    let sent = take_submitted(actuator);
    let outcome = world.apply(sent.command.clone().into());
    actuator.reply(&sent, &outcome.reply);
    for event in &outcome.events {
        actuator.event(event, None);
    }
    outcome.reply
}

/// Completes the stop without a refusal.
fn finish_stop(world: &mut World, actuator: &mut Actuator) {
    for _ in 0..3 {
        if actuator.submitted.is_empty() {
            actuator.timeout();
        }
        apply_command(world, actuator).unwrap();
    }
    assert_eq!(actuator.attempts.active_stops().count(), 0);
}

/// The stored record of the only latch in progress.
fn active_stop(actuator: &Actuator) -> StopInProgress {
    actuator.attempts.active_stops().next().unwrap().clone()
}

#[test]
fn the_stop_takes_four_commands_and_ends_with_the_proof() {
    let (mut world, _, latch, mut actuator) = setup_with_latch();
    actuator.event(&last_event(&world), None);
    for word in ["Store", "Prepare", "Claim", "Finish"] {
        let sent = &actuator.submitted[0].command;
        assert!(format!("{sent:?}").starts_with(word), "{sent:?}");
        apply_command(&mut world, &mut actuator).unwrap();
    }
    assert_eq!(actuator.attempts.active_stops().count(), 0);
    assert!(actuator.attempt_disk.is_empty() && actuator.submitted.is_empty());
    assert_eq!(actuator.attempts.next_wakeup(), None);
    let state = world.state.authority.latches[&latch].state;
    assert!(format!("{state:?}").starts_with("Terminal"));
    // A repeated latch starts nothing.
    let event = world.events.iter().find(|e| e.word() == "red_latched");
    actuator.event(&event.unwrap().clone(), None);
    assert!(actuator.submitted.is_empty());
}

/// The actuator signs nothing before the storage of its bytes is proven.
#[test]
fn signs_no_attempt_before_its_storage_is_proven() {
    let (mut world, _, latch, mut actuator) = setup_with_latch();
    actuator.event(&last_event(&world), None);
    let sent = take_submitted(&mut actuator);
    for _ in 0..3 {
        let said = Ok(Acceptance::SafetyStored { attempt_digest: sent.attempt });
        actuator.reply(&sent, &said);
        assert!(actuator.submitted.is_empty());
        assert_eq!(actuator.asks.pop(), Some(Some(latch)));
    }
    // A node's claim that the stop is complete does not end it either.
    actuator.reply(&sent, &Ok(Acceptance::SafetyTerminal(latch)));
    actuator.reply(&sent, &Err(Refusal::StaleLatchClaim));
    assert_eq!(active_stop(&actuator).stage, AttemptStage::Derived);
    assert!(actuator.attempt_disk.contains_key(&latch));
    world.ok(sent.command.into());
    actuator.event(&last_event(&world), None);
    assert!(matches!(take_submitted(&mut actuator).command, SafetyCommand::Prepare(_)));
}

#[test]
fn m1_i31_a_rebase_changes_only_the_fields_that_it_may() {
    let (mut world, _, latch, mut actuator) = setup_with_latch();
    actuator.event(&last_event(&world), None);
    apply_command(&mut world, &mut actuator).unwrap();
    let first = active_stop(&actuator).attempt;
    world.tick(START + 3 * MINUTE);
    assert_eq!(apply_command(&mut world, &mut actuator), Err(Refusal::Expired));
    let second = active_stop(&actuator).attempt;
    let allowed = SafetyActionIntent {
        attempt_sequence: 2,
        previous_attempt_digest: Some(first.digest()),
        expected_autonomy_epoch: second.expected_autonomy_epoch,
        attempt_idempotency_key: second.attempt_idempotency_key,
        nonce: second.nonce,
        ..first.clone()
    };
    assert_eq!(second, allowed);
    assert_ne!(second.nonce, first.nonce);
    assert_ne!(second.attempt_idempotency_key, first.attempt_idempotency_key);
    let held = &world.state.authority.latches[&latch];
    assert_eq!(held.attempt.as_ref().unwrap().intent, first);
}

/// The actuator signs only attempts that follow from the latch.
#[test]
fn m1_i31_a_stored_attempt_that_does_not_follow_is_not_signed() {
    let (world, _, latch, mut actuator) = setup_with_latch();
    actuator.event(&last_event(&world), None);
    actuator.submitted.clear();
    let good = active_stop(&actuator).attempt;
    type Edit = fn(&mut SafetyActionIntent);
    let edits: &[Edit] = &[
        |a| a.safety_intent_canonicalization_version += 1,
        |a| a.source_intent_core_ref = Some(IntentDigest(digest("x"))),
        |a| a.sentinel_red_verdict_digest = digest("x"),
        |a| a.red_latch_receipt_digest = digest("x"),
        |a| a.actuator_identity_key_binary_policy_digest = digest("x"),
        |a| a.expected_constitution_epoch = ConstitutionEpoch(9),
        |a| a.affected_grants_scope_digest = digest("x"),
        |a| a.allowed_negative_actions_digest = digest("x"),
        |a| a.rollback_candidate_plan_digest = Some(digest("x")),
        |a| a.immutable_negative_mandate_digest = digest("x"),
        |a| a.valid_while_latch_pending = false,
    ];
    for edit in edits {
        let mut wrong = good.clone();
        edit(&mut wrong);
        actuator.event(&Event::SafetyIntentStored { attempt: Box::new(wrong) }, None);
        assert_eq!(actuator.alarms.pop(), Some(StuckStop::NotDerived(latch)));
        assert!(actuator.submitted.is_empty());
    }
    assert_eq!(active_stop(&actuator).stage, AttemptStage::Derived);
}

/// Expiry, a new epoch or another party's attempt end an attempt, and never the latch. No
/// positive command passes meanwhile.
#[test]
fn m1_i35_no_expiry_spent_nonce_or_stale_epoch_ends_a_latch() {
    let (mut world, mut outbox, _, mut actuator) = setup_with_latch();
    let intent = world.unaware_of_stops(|it| it.freeze_landing(MAIN, 0, 7));
    let latch = world.events.iter().find(|e| e.word() == "red_latched");
    actuator.event(&latch.unwrap().clone(), None);
    let refuse = |world: &mut World| {
        let authorization = world.authorization(intent, &approvals());
        let refused = world.apply(RawCommand::Authorize(Box::new(authorization))).reply;
        assert_eq!(refused, Err(Refusal::RedLatched));
    };
    // The attempt expires when it is stored, and the next one when it is prepared.
    for (at, steps) in [(3, 1), (6, 2)] {
        for _ in 0..steps {
            apply_command(&mut world, &mut actuator).unwrap();
        }
        world.tick(START + at * MINUTE);
        refuse(&mut world);
        assert_eq!(apply_command(&mut world, &mut actuator), Err(Refusal::Expired));
        actuator.submitted.clear();
        actuator.timeout();
    }
    // The stop of another latch raises the epoch, which ends the stored attempt.
    apply_command(&mut world, &mut actuator).unwrap();
    let red = outbox.red(&world, &subject("other"));
    let second = world.latch(red);
    let before = world.events.len();
    world.stop(second);
    refuse(&mut world);
    actuator.submitted.clear();
    for event in &world.events[before..] {
        if event.word() == "epoch_published" {
            actuator.event(event, None);
        }
    }
    // Another party stores the next attempt first. It follows from the latch, so the actuator
    // continues with it.
    let stored = world.store_attempt(LatchNumber(1));
    refuse(&mut world);
    assert_eq!(apply_command(&mut world, &mut actuator), Err(Refusal::WrongState));
    actuator.event(&Event::SafetyIntentStored { attempt: Box::new(stored.clone()) }, None);
    assert_eq!(active_stop(&actuator).attempt, stored);
    actuator.submitted.clear();
    finish_stop(&mut world, &mut actuator);
    assert_eq!(actuator.alarms, []);
}

#[test]
fn continues_the_stop_after_a_false_expiry() {
    let (mut world, _, _, mut actuator) = setup_with_latch();
    actuator.event(&last_event(&world), None);
    apply_command(&mut world, &mut actuator).unwrap();
    let stored = active_stop(&actuator).attempt;
    let sent = take_submitted(&mut actuator);
    actuator.reply(&sent, &Err(Refusal::Expired));
    assert_eq!(active_stop(&actuator).stage, AttemptStage::Derived);
    actuator.timeout();
    // An honest node refuses the new attempt, because the stored one is still valid. The actuator
    // returns to it.
    assert_eq!(apply_command(&mut world, &mut actuator), Err(Refusal::WrongState));
    assert_eq!(active_stop(&actuator).attempt, stored);
    finish_stop(&mut world, &mut actuator);
}

#[test]
fn repeated_and_reordered_events_change_nothing() {
    let (mut world, _, _, mut actuator) = setup_with_latch();
    actuator.event(&last_event(&world), None);
    let store = take_submitted(&mut actuator);
    world.ok(store.command.clone().into());
    let stored = last_event(&world);
    actuator.event(&stored, None);
    let prepare = take_submitted(&mut actuator);
    for _ in 0..2 {
        actuator.event(&stored, None);
        actuator.reply(&store, &Ok(Acceptance::SafetyStored { attempt_digest: store.attempt }));
        assert!(actuator.submitted.is_empty());
    }
    let before = world.events.len();
    world.ok(prepare.command.clone().into());
    let SafetyCommand::Prepare(envelope) = &prepare.command else { unreachable!() };
    let id = SafetyCapability::from_canonical(&envelope.body.0).unwrap().transaction_id();
    world.ok(RawCommand::ClaimSafety(id));
    // The events arrive in reverse order.
    let news: Vec<_> = world.events[before..].iter().rev().cloned().collect();
    for event in news.iter().chain(&news) {
        actuator.event(event, None);
    }
    assert_eq!(active_stop(&actuator).stage, AttemptStage::Claimed(id));
    // A late refusal of an earlier command changes nothing.
    actuator.reply(&prepare, &Err(Refusal::Expired));
    assert_eq!(active_stop(&actuator).stage, AttemptStage::Claimed(id));
    world.ok(RawCommand::FinishSafety(id));
    actuator.event(&last_event(&world), None);
    actuator.event(&last_event(&world), None);
    assert_eq!(actuator.attempts.active_stops().count(), 0);
}

#[test]
fn resumes_the_stop_after_a_crash_at_any_step() {
    let mut crashes = 0;
    for effects_before_crash in 0..40 {
        let (mut world, _, latch, mut actuator) = setup_with_latch();
        actuator.effects_before_crash = Some(effects_before_crash);
        actuator.event(&last_event(&world), None);
        for _ in 0..60 {
            let terminal = world.state.authority.pending_latches().all(|l| l.receipt.latch_epoch != latch);
            if terminal && actuator.attempts.active_stops().count() == 0 {
                break;
            }
            if actuator.effects_before_crash == Some(0) {
                crashes += 1;
                actuator.restart();
                let events: Vec<_> = world.events.iter().filter(|e| bench::latch_of(e).is_some()).cloned().collect();
                events.iter().for_each(|e| actuator.event(e, None));
            }
            if actuator.submitted.is_empty() {
                actuator.timeout();
            }
            for sent in std::mem::take(&mut actuator.submitted) {
                let outcome = world.apply(sent.command.clone().into());
                actuator.reply(&sent, &outcome.reply);
                outcome.events.iter().for_each(|e| actuator.event(e, None));
            }
        }
        let state = world.state.authority.latches[&latch].state;
        assert!(format!("{state:?}").starts_with("Terminal"), "{effects_before_crash}: {state:?}");
        let attempts = world.events.iter().filter(|e| e.word() == "safety_intent_stored");
        assert_eq!(attempts.count(), 1, "{effects_before_crash}: a crash costs no attempt");
    }
    assert!(crashes > 5);
}

#[test]
fn starts_a_stop_only_if_the_latch_matches_its_red() {
    let (mut world, _, _, _) = setup_with_latch();
    let intent = world.unaware_of_stops(|it| it.freeze_landing(MAIN, 0, 7));
    let red = journal::Outbox::new().red(&world, &RedScope::Intent(intent));
    let mut fresh = World::new();
    fresh.freeze_landing(MAIN, 0, 7);
    fresh.latch(red);
    let Event::RedLatched { receipt, arrival: place, stop: ground, envelope } = last_event(&fresh) else {
        unreachable!()
    };
    let start_stop = |receipt: &RedLatchReceipt, place, envelope: &Envelope, source: bool| {
        let event = Event::RedLatched {
            receipt: Box::new(receipt.clone()),
            arrival: place,
            stop: ground.clone(),
            envelope: envelope.clone(),
        };
        let mut actuator = Actuator::new(&fresh);
        let source = source.then(|| fresh.intent(intent));
        let mut out: Vec<AttemptEffect> = Vec::new();
        let started = actuator.attempts.handle_latch(
            &prove(fresh.scope(), &event),
            &verifier(fresh.scope()),
            source.as_ref(),
            0,
            &mut || digest("draw"),
            &mut out,
        );
        assert_eq!(started.is_err(), out.is_empty());
        started
    };
    assert_eq!(start_stop(&receipt, place, &envelope, true), Ok(()));
    assert_eq!(start_stop(&receipt, place, &envelope, false), Err(LatchRefused::SourceMissing(intent)));
    // The mandate is narrower, or has other verbs.
    let mut other = (*receipt).clone();
    other.mandate.scopes = vec![RedScope::Intent(intent)];
    assert_eq!(start_stop(&other, place, &envelope, true), Err(LatchRefused::OtherMandate));
    let mut other = (*receipt).clone();
    other.mandate.verbs.push(NegativeVerb::Revoke);
    assert_eq!(start_stop(&other, place, &envelope, true), Err(LatchRefused::OtherMandate));
    // The journal may always widen the mandate, even if the intent is unknown.
    let mut wide = (*receipt).clone();
    wide.mandate = Mandate::everything();
    assert_eq!(start_stop(&wide, RedArrival::Early, &envelope, false), Ok(()));
    // The latch names another RED, or another key signed the RED.
    let mut other = (*receipt).clone();
    other.red_verdict_digest = digest("x");
    assert_eq!(start_stop(&other, place, &envelope, true), Err(LatchRefused::OtherRed));
    let record = RedRecord::from_canonical(&envelope.body.0).unwrap();
    let forged = Envelope::sign(envelope.scope, &key(AGENT), &record);
    assert!(matches!(start_stop(&receipt, place, &forged, true), Err(LatchRefused::NotAuthentic(_))));
}

/// The root replaces sentinel and actuator during a stop. The new actuator completes the stop.
/// It does so although another sentinel signed the RED, and another actuator's pin is in
/// the attempt.
#[test]
fn a_new_actuator_completes_the_running_stop() {
    let (mut world, _, latch, mut before) = setup_with_latch();
    before.event(&last_event(&world), None);
    apply_command(&mut world, &mut before).unwrap();
    let old = world.governance().roster.sentinel.key;
    let root = world.state.authority.outbox.root;
    let act = journal::root_act(&world, |act| {
        act.roster.actuator.key = key(71).public_key();
        act.kernel.safety_actuator_identity_binary_policy_digest = act.roster.actuator.pin_digest();
        act.old_outbox_root = root;
    });
    world.ok(journal::sealed_root_act(&world, &act, journal::ROOT));
    let red = world.events.iter().find_map(|event| match event {
        Event::RedLatched { envelope, .. } => Some(envelope.clone()),
        _ => None,
    });
    let mut next = Actuator::with_key(&world, 71, vec![old]);
    assert!(next.verifier.red(&red.unwrap()).is_err(), "its RED line accepts only the new sentinel");
    for event in world.events.clone() {
        next.event(&event, None);
    }
    assert_eq!(next.alarms, []);
    let stored = active_stop(&next).stored.expect("the attempt of the old actuator");
    next.submitted.clear();
    next.timeout();
    apply_command(&mut world, &mut next).unwrap();
    let ours = active_stop(&next).attempt;
    assert_eq!(ours.previous_attempt_digest, Some(stored.digest()));
    assert_eq!(ours.actuator_identity_key_binary_policy_digest, next.pin);
    finish_stop(&mut world, &mut next);
    assert!(!world.state.authority.latches.contains_key(&latch), "the latch needs no acknowledgement");
    // A latched RED of an unknown sentinel is refused.
    let mut stranger = Actuator::with_key(&world, 71, Vec::new());
    let latched = world.events.iter().find(|it| it.word() == "red_latched");
    let started = stranger.attempts.handle_latch(
        &prove(world.scope(), latched.unwrap()),
        &stranger.verifier,
        None,
        0,
        &mut || digest("draw"),
        &mut Vec::new(),
    );
    assert!(matches!(started, Err(LatchRefused::NotAuthentic(_))));
}

/// An act of the root raises the epochs even if it replaces nobody. The RED then comes from an
/// earlier epoch.
#[test]
fn completes_the_running_stop_after_a_root_act_without_replacement() {
    let (mut world, _, latch, mut actuator) = setup_with_latch();
    actuator.event(&last_event(&world), None);
    apply_command(&mut world, &mut actuator).unwrap();
    let act = journal::root_act(&world, |act| {
        act.roster.sentinel = world.governance().roster.sentinel;
        act.kernel.sentinel_identity_binary_policy_digest = act.roster.sentinel.pin_digest();
        act.old_outbox_root = None;
    });
    world.ok(journal::sealed_root_act(&world, &act, journal::ROOT));
    // First with the old store, then with an empty one.
    let governance = world.governance();
    actuator.epoch = governance.epoch.autonomy_epoch;
    actuator.verifier.scope = world.scope();
    actuator.restart();
    while actuator.attempts.active_stops().next().is_some() {
        while actuator.submitted.is_empty() {
            actuator.timeout();
        }
        // The journal refuses the old attempt first.
        apply_command(&mut world, &mut actuator).ignore("the journal refuses the old attempt first");
    }
    let state = world.state.authority.latches[&latch].state;
    assert!(format!("{state:?}").starts_with("Terminal"));
    let mut restarted = Actuator::with_key(&world, ACTUATOR, Vec::new());
    let latched = world.events.iter().find(|it| it.word() == "red_latched");
    restarted.event(&latched.unwrap().clone(), None);
    assert_eq!(active_stop(&restarted).latch.latch_epoch, latch);
}

/// The actuator may read an epoch after an act of the root that includes it. So it must use the
/// epoch in force, and not the published one.
#[test]
fn an_attempt_uses_the_epoch_in_force() {
    let (mut world, _, _, mut actuator) = setup_with_latch();
    actuator.event(&last_event(&world), None);
    let published = actuator.epoch;
    let mut out = Vec::new();
    let mut draw = || digest("draw");
    let attempts = &mut actuator.attempts;
    attempts.handle_epoch_in_force(published.next(), 0, &mut draw, &mut out);
    actuator.run_attempts(out);
    assert_eq!(active_stop(&actuator).attempt.expected_autonomy_epoch, published.next());
    // A lower epoch changes nothing.
    let mut out = Vec::new();
    let attempts = &mut actuator.attempts;
    attempts.handle_epoch_in_force(published, 0, &mut draw, &mut out);
    assert_eq!(active_stop(&actuator).attempt.expected_autonomy_epoch, published.next());
    world.tick(START + MINUTE);
}

#[test]
fn handles_one_latch_at_a_time_and_skips_a_stuck_one() {
    let mut world = World::new();
    let mut outbox = journal::Outbox::new();
    let mut actuator = Actuator::new(&world);
    for i in 0..12 {
        let red = outbox.red(&world, &subject(&format!("s{i}")));
        world.latch(red);
        actuator.event(&last_event(&world), None);
    }
    assert_eq!(actuator.submitted.len(), 1);
    let mut commands = 0;
    for _ in 0..1_000 {
        if actuator.attempts.active_stops().count() == 0 {
            break;
        }
        if actuator.submitted.is_empty() {
            actuator.timeout();
        }
        for sent in std::mem::take(&mut actuator.submitted) {
            // Loses every command for the first latch.
            if sent.latch == LatchNumber(1) && actuator.attempts.active_stops().count() > 1 {
                continue;
            }
            commands += 1;
            let outcome = world.apply(sent.command.clone().into());
            actuator.reply(&sent, &outcome.reply);
            outcome.events.iter().for_each(|e| actuator.event(e, None));
        }
    }
    assert_eq!(world.state.authority.pending_latches().count(), 0);
    // Four commands for each latch, and a few more for attempts that a new epoch has ended.
    assert!(commands <= 12 * 5, "{commands}");
}

#[test]
fn repeats_a_capability_with_the_same_bytes() {
    let (mut world, _, _, mut actuator) = setup_with_latch();
    actuator.event(&last_event(&world), None);
    apply_command(&mut world, &mut actuator).unwrap();
    let first = take_submitted(&mut actuator).command;
    for _ in 0..5 {
        actuator.timeout();
        assert_eq!(take_submitted(&mut actuator).command, first);
    }
    actuator.restart();
    assert_eq!(take_submitted(&mut actuator).command, first);
    let SafetyCommand::Prepare(envelope) = &first else { panic!("{first:?}") };
    assert_eq!(envelope.key, key(ACTUATOR).public_key());
}
