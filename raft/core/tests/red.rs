//! A RED is the sentinel's order to stop. The journal latches every RED. A latch stops all positive
//! steps in its scope, until the actuator has carried out the stop and persons have reset the
//! freeze.
//!
//! A test is `pub(super)` if `planted.rs` runs it again with a planted bug, to prove that it fails
//! then.

#![allow(clippy::unwrap_used, reason = "a test that unwraps fails with its reason in sight")]

use super::world::*;
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event, StopCause};
use redlatch_types::mandate::{Mandate, NegativeVerb};
use redlatch_types::records::*;
use redlatch_types::*;

fn mandate_of(world: &World, latch: LatchNumber) -> Mandate {
    world.state.authority.latches[&latch].receipt.mandate.clone()
}

/// A RED and a step may arrive together. The one that is first in the journal wins, at
/// every step.
#[test]
pub(super) fn a_latch_stops_every_positive_step_that_comes_after_it() {
    for scope in scopes() {
        // The RED comes after the freeze.
        let mut world = World::new();
        let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
        let red = Outbox::new().red(&world, &scope(digest));
        world.latch(red);
        let authorization = world.authorization(digest, &approvals());
        let command = RawCommand::Authorize(Box::new(authorization));
        assert_eq!(world.refused(command), Refusal::RedLatched);
        // After the decision.
        let mut world = World::new();
        let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
        let capability = world.authorize(digest);
        let red = Outbox::new().red(&world, &scope(digest));
        world.latch(red);
        assert_eq!(
            world.refused(RawCommand::Prepare { intent_digest: digest, capability_id: capability }),
            Refusal::RedLatched
        );
        // After PREPARE.
        let mut world = World::new();
        let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
        let id = world.prepare(digest);
        let red = Outbox::new().red(&world, &scope(digest));
        world.latch(red);
        assert_eq!(world.refused(RawCommand::Commit(id)), Refusal::RedLatched);
        world.ok(RawCommand::Abort { transaction_id: id, reason: AbortReason::RedLatched });
        // After COMMIT: the marker stays, and the effect is withheld.
        let mut world = World::new();
        let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
        let (id, marker) = world.commit(digest);
        let red = Outbox::new().red(&world, &scope(digest));
        world.latch(red);
        let claim = world.claim(id, marker);
        let outcome = world.apply(claim.clone());
        assert_eq!(outcome.reply, Err(Refusal::RedLatched));
        assert_eq!(outcome.events, [Event::EffectWithheld { transaction_id: id, marker }]);
        assert_eq!(world.refused(claim), Refusal::RedLatched);
    }
}

/// Every scope that covers the intent of these tests.
fn scopes() -> Vec<fn(IntentDigest) -> RedScope> {
    vec![
        RedScope::Intent,
        |_| RedScope::Subject(id("agent")),
        |_| RedScope::Subject(id("gate")),
        |_| RedScope::ActionClass(ActionClass::Land),
        |_| RedScope::Everything,
    ]
}

#[test]
fn m1_i34_the_order_within_an_entry_decides_between_a_red_and_a_commit() {
    for red_first in [true, false] {
        let mut world = World::new();
        let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
        let id = world.prepare(digest);
        let red = Outbox::new().red(&world, &RedScope::Intent(digest));
        let commit = RawCommand::Commit(id);
        let outcomes = if red_first {
            let outcomes = world.apply_together(vec![red, commit]);
            [outcomes[0].clone(), outcomes[1].clone()]
        } else {
            let outcomes = world.apply_together(vec![commit, red]);
            [outcomes[1].clone(), outcomes[0].clone()]
        };
        assert!(outcomes[0].reply.is_ok());
        let expected = if red_first { Err(Refusal::RedLatched) } else { Ok(Acceptance::Committed(MarkerNumber(1))) };
        assert_eq!(outcomes[1].reply, expected);
    }
}

#[test]
fn a_latch_outside_the_scope_stops_nothing() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let id = world.prepare(digest);
    let mut outbox = Outbox::new();
    for scope in [
        RedScope::Subject(subject_id("other")),
        RedScope::ActionClass(ActionClass::ReleasePromote),
        RedScope::Mission(super::world::id("mission")),
    ] {
        let red = outbox.red(&world, &scope);
        world.latch(red);
    }
    world.ok(RawCommand::Commit(id));
}

fn subject_id(text: &str) -> SubjectId {
    super::world::id(text)
}

#[test]
fn a_finished_stop_keeps_its_scope_frozen() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let mut outbox = Outbox::new();
    let red = outbox.red(&world, &RedScope::Intent(digest));
    let latch = world.latch(red);
    let id = world.stop(latch);
    let event_names: Vec<_> = world.events.iter().rev().take(6).map(Event::word).collect();
    assert_eq!(
        event_names,
        [
            "safety_terminal",
            "epoch_published",
            "safety_committed",
            "latch_committing",
            "safety_prepared",
            "safety_intent_stored"
        ]
    );
    let epoch = &world.state.authority.governance.as_ref().unwrap().epoch;
    assert_eq!(epoch.autonomy_epoch, AutonomyEpoch(3));
    let ack = world.ack(latch, 1);
    world.ok(ack.clone());
    assert!(world.apply(ack).events.is_empty());
    assert!(world.state.authority.latches.is_empty());
    // A new intent of the same subject can still be frozen. It permits nothing.
    let again = world.unaware_of_stops(|it| it.freeze_landing("refs/heads/side", NO_COMMIT, 8));
    let authorization = world.authorization(again, &approvals());
    assert_eq!(world.refused(RawCommand::Authorize(Box::new(authorization))), Refusal::Frozen);
    assert_eq!(world.refused(RawCommand::ClaimSafety(id)), Refusal::UnknownTransaction);
}

#[test]
pub(super) fn m1_i14_an_epoch_bump_fences_what_was_issued_before() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let id = world.prepare(digest);
    // Every stop raises the autonomy epoch, also for other subjects.
    let red = Outbox::new().red(&world, &RedScope::Subject(subject_id("other")));
    let latch = world.latch(red);
    world.stop(latch);
    assert_eq!(world.refused(RawCommand::Commit(id)), Refusal::EpochFenced);
    world.ok(RawCommand::Abort { transaction_id: id, reason: AbortReason::EpochFenced });
    let fresh = world.freeze_landing(MAIN, NO_COMMIT, 7);
    world.commit(fresh);
}

#[test]
fn an_intent_scoped_red_freezes_its_proposer_too() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let red = Outbox::new().red(&world, &RedScope::Intent(digest));
    let latch = world.latch(red);
    assert_eq!(mandate_of(&world, latch).scopes, [RedScope::Intent(digest), RedScope::Subject(subject_id("agent"))]);
}

#[test]
fn a_red_that_cannot_be_interpreted_freezes_everything() {
    type Case = fn(&mut World, IntentDigest) -> (Option<IntentDigest>, Vec<u8>);
    let cases: &[Case] = &[
        // An unknown intent.
        |_, _| {
            let unknown = IntentDigest(digest("unknown"));
            let scope = RedScope::Intent(unknown);
            (Some(unknown), Outbox::verdict(&scope, &[], None).to_canonical())
        },
        // The scope names an intent, and the entry names none.
        |_, d| {
            let scope = RedScope::Intent(d);
            (None, Outbox::verdict(&scope, &[], None).to_canonical())
        },
        // An unknown kind of scope.
        |_, d| {
            let mut verdict = Outbox::verdict(&RedScope::Intent(d), &[], None);
            verdict.scope_kind = 9;
            (Some(d), verdict.to_canonical())
        },
        // A scope value that cannot be decoded.
        |_, d| {
            let mut verdict = Outbox::verdict(&RedScope::Intent(d), &[], None);
            verdict.scope_value = Bytes(vec![1, 2, 3]);
            (Some(d), verdict.to_canonical())
        },
        // A verb with an unknown number.
        |_, d| {
            let verdict = Outbox::verdict(&RedScope::Intent(d), &[7], None);
            (Some(d), verdict.to_canonical())
        },
        |_, d| {
            let verdict = Outbox::verdict(&RedScope::Intent(d), &[0], None);
            (Some(d), verdict.to_canonical())
        },
        // A rollback without a plan, or with another plan than the bound one.
        |_, d| {
            let plan = Some(digest("other plan"));
            let verdict = Outbox::verdict(&RedScope::Intent(d), &[NegativeVerb::Rollback.number()], plan);
            (Some(d), verdict.to_canonical())
        },
        |_, d| {
            let verbs = [NegativeVerb::Rollback.number()];
            let verdict = Outbox::verdict(&RedScope::Intent(d), &verbs, None);
            (Some(d), verdict.to_canonical())
        },
        // Bytes that are no verdict.
        |_, d| (Some(d), vec![0xff; 9]),
    ];
    for (i, case) in cases.iter().enumerate() {
        let mut world = World::new();
        let intent = world.freeze_landing(MAIN, NO_COMMIT, 7);
        let (source, verdict) = case(&mut world, intent);
        let envelope = Outbox::new().push(world.scope(), source, verdict);
        let latch = world.latch(RawCommand::LatchRed(vec![envelope]));
        assert_eq!(mandate_of(&world, latch), Mandate::everything(), "case {i}");
    }
}

#[test]
fn a_bound_rollback_is_part_of_the_mandate_and_orders_compensation() {
    let mut world = World::new();
    // Effects of other subjects stay.
    let proposal = world.proposal("other", "refs/heads/other", NO_COMMIT, 6);
    let command = world.freeze_command(OTHER_AGENT, "other", &proposal);
    let others = world.freeze(command);
    let (other_transaction, marker) = world.commit(others);
    let claim = world.claim(other_transaction, marker);
    world.ok(claim);
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let (id, marker) = world.commit(digest);
    let claim = world.claim(id, marker);
    world.ok(claim);
    let done = world.outcome(id, marker, OutcomeKind::Done, 7);
    world.ok(done);
    let intent = world.intent(digest);
    let plan = intent.rollback.digest(&intent.payload);
    let verbs = [NegativeVerb::Rollback.number()];
    let verdict = Outbox::verdict(&RedScope::Intent(digest), &verbs, Some(plan)).to_canonical();
    let envelope = Outbox::new().push(world.scope(), Some(digest), verdict);
    let latch = world.latch(RawCommand::LatchRed(vec![envelope]));
    assert!(mandate_of(&world, latch).verbs.contains(&NegativeVerb::Rollback));
    world.stop(latch);
    let marker = world.events.iter().rev().find_map(|e| match e {
        Event::SafetyCommitted { marker } => Some(marker),
        _ => None,
    });
    assert_eq!(marker.unwrap().compensates, [id]);
}

#[test]
fn revoke_demote_and_abort_do_what_the_mandate_says() {
    let verdict = |verbs: &[NegativeVerb]| {
        let verbs: Vec<u64> = verbs.iter().map(|verb| verb.number()).collect();
        Outbox::verdict(&RedScope::Subject(subject_id("agent")), &verbs, None).to_canonical()
    };
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let id = world.prepare(digest);
    let grant = world.grant("agent");
    let envelope =
        Outbox::new().push(world.scope(), None, verdict(&[NegativeVerb::Revoke, NegativeVerb::AbortPrepare]));
    let latch = world.latch(RawCommand::LatchRed(vec![envelope]));
    world.stop(latch);
    let governance = world.state.authority.governance.as_ref().unwrap();
    assert!(!governance.grants.contains_key(&grant));
    assert_eq!(governance.epoch.grants_digest, governance.grants_digest());
    assert!(!world.state.authority.transactions.contains_key(&id));

    let mut world = World::new();
    let envelope = Outbox::new().push(world.scope(), None, verdict(&[NegativeVerb::Demote]));
    let latch = world.latch(RawCommand::LatchRed(vec![envelope]));
    world.stop(latch);
    let governance = world.state.authority.governance.as_ref().unwrap();
    let lowered = &governance.grants[&world.grant("agent")].grant;
    assert_eq!(lowered.max_tier, Tier::A2);
    assert_eq!(governance.epoch.grants_digest, governance.grants_digest());
}

#[test]
fn red_by_a_wrong_key_or_for_another_organism_is_refused() {
    let mut world = World::new();
    let verdict = Outbox::verdict(&RedScope::Everything, &[], None).to_canonical();
    let envelope = Outbox::new().push(world.scope(), None, verdict.clone());
    let record = RedRecord::from_canonical(&envelope.body.0).unwrap();
    for n in [AGENT, ACTUATOR, GROUP] {
        let forged = Envelope::sign(world.scope(), &key(n), &record);
        assert_eq!(world.refused(RawCommand::LatchRed(vec![forged])), Refusal::Unauthorized);
    }
    let mut scope = world.scope();
    scope.organism_id = OrganismId(digest("other"));
    let foreign = Outbox::new().push(scope, None, verdict.clone());
    assert_eq!(world.refused(RawCommand::LatchRed(vec![foreign])), Refusal::WrongOrganism);
    let mut broken = envelope;
    broken.signature.0[0] ^= 1;
    assert_eq!(world.refused(RawCommand::LatchRed(vec![broken])), Refusal::BadSignature);
    assert_eq!(world.refused(RawCommand::LatchRed(Vec::new())), Refusal::LimitExceeded);
}

#[test]
fn a_red_of_an_earlier_organism_epoch_latches_everything() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let mut scope = world.scope();
    scope.organism_epoch = 0;
    let verdict = Outbox::verdict(&RedScope::Intent(digest), &[], None).to_canonical();
    let old = Outbox::new().push(scope, Some(digest), verdict);
    let latch = world.latch(RawCommand::LatchRed(vec![old]));
    assert_eq!(mandate_of(&world, latch), Mandate::everything());
}

#[test]
pub(super) fn an_unreadable_but_authentic_red_stops_everything_once() {
    let mut world = World::new();
    let scope = world.scope();
    let body = vec![0xa1, 0x01, 0x02];
    let signature = key(SENTINEL).sign(&sign::preimage(RedRecord::TYPE, &scope, &Digest::of(&body)));
    let envelope = Envelope { scope, key: key(SENTINEL).public_key(), body: Bytes(body), signature };
    let latch = world.latch(RawCommand::LatchRed(vec![envelope.clone()]));
    assert_eq!(mandate_of(&world, latch), Mandate::everything());
    let again = world.apply(RawCommand::LatchRed(vec![envelope]));
    assert!(again.reply.is_ok() && again.events.is_empty());
}

#[test]
fn a_red_whose_root_does_not_follow_from_it_stops_everything() {
    let mut world = World::new();
    let verdict = Outbox::verdict(&RedScope::Subject(subject_id("agent")), &[], None).to_canonical();
    let honest = Outbox::new().push(world.scope(), None, verdict);
    let mut record = RedRecord::from_canonical(&honest.body.0).unwrap();
    record.signed_outbox_root_digest = digest("not the root");
    let wrong = Envelope::sign(world.scope(), &key(SENTINEL), &record);
    let latch = world.latch(RawCommand::LatchRed(vec![wrong]));
    assert_eq!(mandate_of(&world, latch), Mandate::everything());
    assert_eq!(world.state.authority.outbox.number, OutboxEpoch(0));
}

#[test]
pub(super) fn latches_a_segment_in_order_and_recognises_repeats() {
    let mut world = World::new();
    let mut outbox = Outbox::new();
    for subject in ["agent", "other", "gate"] {
        outbox.red(&world, &RedScope::Subject(subject_id(subject)));
    }
    let all_entries = outbox.entries.clone();
    let first = world.ok(RawCommand::LatchRed(all_entries[..2].to_vec()));
    assert_eq!(first, Acceptance::Latched(vec![LatchNumber(1), LatchNumber(2)]));
    let second = world.ok(RawCommand::LatchRed(all_entries.clone()));
    assert_eq!(second, Acceptance::Latched(vec![LatchNumber(1), LatchNumber(2), LatchNumber(3)]));
    let third = world.apply(RawCommand::LatchRed(all_entries));
    assert!(third.events.is_empty());
    assert_eq!(world.state.authority.outbox.number, OutboxEpoch(3));
}

#[test]
pub(super) fn m1_i32_a_gap_latches_everything_and_its_predecessor_latches_in_turn() {
    let mut world = World::new();
    let mut outbox = Outbox::new();
    for subject in ["agent", "other"] {
        outbox.red(&world, &RedScope::Subject(subject_id(subject)));
    }
    let [first, second] = [outbox.entries[0].clone(), outbox.entries[1].clone()];
    let early = world.latch(RawCommand::LatchRed(vec![second.clone()]));
    assert_eq!(mandate_of(&world, early), Mandate::everything());
    assert_eq!(world.state.authority.outbox.number, OutboxEpoch(0));
    let gap = world.state.authority.stops.values().next().unwrap();
    assert_eq!(gap.cause, StopCause::ChainGap(OutboxEpoch(2)));
    assert!(world.apply(RawCommand::LatchRed(vec![second.clone()])).events.is_empty());
    let late = world.latch(RawCommand::LatchRed(vec![first.clone()]));
    assert_eq!(mandate_of(&world, late).scopes, [RedScope::Subject(subject_id("agent"))]);
    assert_eq!(world.state.authority.outbox.number, OutboxEpoch(1));
    let chained = world.apply(RawCommand::LatchRed(vec![first, second]));
    assert_eq!(chained.events.len(), 1);
    assert_eq!(world.state.authority.outbox.number, OutboxEpoch(2));
    assert!(world.state.authority.outbox.early.is_empty());
}

#[test]
fn two_reds_that_cannot_be_in_one_chain_freeze_everything() {
    let mut world = World::new();
    let mut outbox = Outbox::new();
    let red = outbox.red(&world, &RedScope::Subject(subject_id("agent")));
    world.latch(red);
    let fork = Outbox::new().red(&world, &RedScope::Subject(subject_id("other")));
    let latch = world.latch(fork.clone());
    assert_eq!(mandate_of(&world, latch), Mandate::everything());
    let causes: Vec<_> = world.state.authority.stops.values().map(|g| g.cause.clone()).collect();
    assert!(causes.contains(&StopCause::ChainBreak(OutboxEpoch(1))));
    assert!(world.apply(fork).events.is_empty());
    // The honest chain continues.
    let next = outbox.red(&world, &RedScope::Subject(subject_id("gate")));
    let latch = world.latch(next);
    assert_eq!(mandate_of(&world, latch).scopes, [RedScope::Subject(subject_id("gate"))]);
    // A next entry with another previous root is a fork too.
    let mut other = Outbox::new();
    other.number = 2;
    other.root = digest("elsewhere");
    let fork = other.red(&world, &RedScope::Subject(subject_id("gate")));
    let latch = world.latch(fork);
    assert_eq!(mandate_of(&world, latch), Mandate::everything());
}

#[test]
pub(super) fn m1_i31_only_the_four_rebased_fields_may_differ() {
    type Change = fn(&mut SafetyActionIntent);
    let changes: &[Change] = &[
        |a| a.safety_intent_canonicalization_version = 2,
        |a| a.attempt_sequence = 2,
        |a| a.previous_attempt_digest = Some(digest("x")),
        |a| a.source_intent_core_ref = None,
        |a| a.sentinel_red_verdict_digest = digest("x"),
        |a| a.red_latch_receipt_digest = digest("x"),
        |a| a.actuator_identity_key_binary_policy_digest = digest("x"),
        |a| a.expected_constitution_epoch = ConstitutionEpoch(9),
        |a| a.expected_autonomy_epoch = AutonomyEpoch(9),
        |a| a.affected_grants_scope_digest = digest("x"),
        |a| a.allowed_negative_actions_digest = digest("x"),
        |a| a.rollback_candidate_plan_digest = Some(digest("x")),
        |a| a.immutable_negative_mandate_digest = digest("x"),
        |a| a.valid_while_latch_pending = false,
    ];
    let mut world = World::new();
    let intent = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let red = Outbox::new().red(&world, &RedScope::Intent(intent));
    let latch = world.latch(red);
    for (i, change) in changes.iter().enumerate() {
        let mut attempt = world.attempt(latch);
        change(&mut attempt);
        assert_eq!(
            world.refused(RawCommand::StoreSafetyIntent(Box::new(attempt))),
            Refusal::MandateMismatch,
            "change {i}"
        );
    }
    world.store_attempt(latch);
}

#[test]
pub(super) fn m1_l2_only_the_pinned_actuator_starts_a_safety_transaction() {
    let mut world = World::new();
    let red = Outbox::new().red(&world, &RedScope::Everything);
    let latch = world.latch(red);
    let attempt = world.store_attempt(latch);
    for signer in [SENTINEL, AGENT, GROUP, VERIFIERS[0].1] {
        let command = world.capability_command(&attempt, signer);
        assert_eq!(world.refused(command), Refusal::Unauthorized);
    }
    // An attempt must be stored before it is prepared.
    let unstored = world.attempt(latch);
    let command = world.capability_command(&unstored, ACTUATOR);
    assert_eq!(world.refused(command), Refusal::MandateMismatch);
    let command = world.capability_command(&attempt, ACTUATOR);
    world.ok(command);
}

#[test]
pub(super) fn m1_i35_an_expired_attempt_can_be_replaced_and_the_stop_stays_in_force() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let positive = world.prepare(digest);
    let red = Outbox::new().red(&world, &RedScope::Everything);
    let latch = world.latch(red);
    let first = world.store_attempt(latch);
    // A live attempt blocks a second one.
    let second = world.attempt(latch);
    assert_eq!(world.refused(RawCommand::StoreSafetyIntent(Box::new(second))), Refusal::WrongState);
    world.tick(world.now() + 2 * MINUTE);
    let late = world.capability_command(&first, ACTUATOR);
    assert_eq!(world.refused(late), Refusal::Expired);
    let second = world.attempt(latch);
    let mut reused = second.clone();
    reused.nonce = first.nonce;
    assert_eq!(world.refused(RawCommand::StoreSafetyIntent(Box::new(reused))), Refusal::MandateMismatch);
    world.ok(RawCommand::StoreSafetyIntent(Box::new(second.clone())));
    let old = world.capability_command(&first, ACTUATOR);
    assert_eq!(world.refused(old), Refusal::MandateMismatch);
    let command = world.capability_command(&second, ACTUATOR);
    let Acceptance::SafetyPrepared(id) = world.ok(command) else { panic!("unexpected kind of event or reply") };
    assert_eq!(world.refused(RawCommand::Commit(positive)), Refusal::RedLatched);
    world.ok(RawCommand::ClaimSafety(id));
    world.ok(RawCommand::FinishSafety(id));
}

#[test]
pub(super) fn m1_i36_one_marker_per_latch_and_no_effect_before_it() {
    let mut world = World::new();
    let red = Outbox::new().red(&world, &RedScope::Everything);
    let latch = world.latch(red);
    let id = world.prepare_safety(latch);
    let epoch = |w: &World| w.state.authority.governance.as_ref().unwrap().epoch.autonomy_epoch;
    assert_eq!(epoch(&world), AutonomyEpoch(2));
    assert_eq!(world.refused(RawCommand::FinishSafety(id)), Refusal::WrongState);
    world.ok(RawCommand::ClaimSafety(id));
    assert_eq!(epoch(&world), AutonomyEpoch(3));
    assert_eq!(world.refused(RawCommand::ClaimSafety(id)), Refusal::WrongState);
    let late_attempt = world.attempt(latch);
    assert_eq!(world.refused(RawCommand::StoreSafetyIntent(Box::new(late_attempt))), Refusal::StaleLatchClaim);
    world.ok(RawCommand::FinishSafety(id));
    let again = world.apply(RawCommand::FinishSafety(id));
    assert!(again.reply.is_ok() && again.events.is_empty());
    let markers = world.events.iter().filter(|e| matches!(e, Event::SafetyCommitted { .. }));
    assert_eq!(markers.count(), 1);
}

#[test]
pub(super) fn m1_l10_claim_marker_and_epoch_are_one_entry() {
    let mut world = World::new();
    let red = Outbox::new().red(&world, &RedScope::Everything);
    let latch = world.latch(red);
    let id = world.prepare_safety(latch);
    let outcome = world.apply(RawCommand::ClaimSafety(id));
    let event_names: Vec<_> = outcome.events.iter().map(Event::word).collect();
    assert_eq!(event_names[..3], ["latch_committing", "safety_committed", "epoch_published"]);
}

#[test]
fn two_latches_are_stopped_one_after_the_other() {
    let mut world = World::new();
    let mut outbox = Outbox::new();
    let one = outbox.red(&world, &RedScope::Subject(subject_id("agent")));
    let one = world.latch(one);
    let two = outbox.red(&world, &RedScope::Subject(subject_id("other")));
    let two = world.latch(two);
    let first = world.prepare_safety(one);
    let second = world.prepare_safety(two);
    world.ok(RawCommand::ClaimSafety(first));
    // The epoch has changed, so the second attempt is void. A new one names the new epoch.
    assert_eq!(world.refused(RawCommand::ClaimSafety(second)), Refusal::Expired);
    world.ok(RawCommand::FinishSafety(first));
    let second = world.prepare_safety(two);
    world.ok(RawCommand::ClaimSafety(second));
    world.ok(RawCommand::FinishSafety(second));
    let epoch = &world.state.authority.governance.as_ref().unwrap().epoch;
    assert_eq!(epoch.autonomy_epoch, AutonomyEpoch(4));
}

#[test]
pub(super) fn an_outbox_entry_is_closed_only_by_the_sentinel_and_only_when_terminal() {
    let mut world = World::new();
    let red = Outbox::new().red(&world, &RedScope::Everything);
    let latch = world.latch(red);
    let early = world.ack(latch, 1);
    assert_eq!(world.refused(early), Refusal::WrongState);
    world.stop(latch);
    let record = OutboxAck { latch, outbox_epoch: OutboxEpoch(1), sentinel_key: key(SENTINEL).public_key() };
    let forged = Envelope::sign(world.scope(), &key(ACTUATOR), &record);
    assert_eq!(world.refused(RawCommand::AcknowledgeOutbox(forged)), Refusal::Unauthorized);
    let wrong = world.ack(latch, 2);
    assert_eq!(world.refused(wrong), Refusal::WrongState);
    let unknown = world.ack(LatchNumber(9), 1);
    assert_eq!(world.refused(unknown), Refusal::WrongState);
    let record = OutboxAck { latch, outbox_epoch: OutboxEpoch(1), sentinel_key: key(ACTUATOR).public_key() };
    let names_other_key = Envelope::sign(world.scope(), &key(SENTINEL), &record);
    let names_other_key = RawCommand::AcknowledgeOutbox(names_other_key);
    assert_eq!(world.refused(names_other_key), Refusal::WrongState);
    let right = world.ack(latch, 1);
    world.ok(right.clone());
    let again = world.apply(right);
    let accepted = Acceptance::OutboxAcknowledged(latch);
    assert_eq!((again.reply, again.events), (Ok(accepted), vec![]));
}
