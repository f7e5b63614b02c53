//! Records repeat fields of other records. Wherever the journal uses a record, it compares these
//! fields with the originals.
//!
//! A test is `pub(super)` if `planted.rs` runs it again with a planted bug, to prove that it fails
//! then.

#![allow(clippy::unwrap_used, reason = "a test that unwraps fails with its reason in sight")]

use super::world::*;
use redlatch_journal::authority::{Authority, IntentStage};
use redlatch_types::command::RawCommand;
use redlatch_types::records::*;
use redlatch_types::*;

/// Freezes a proposal for a mission, after `change` has altered its envelope.
fn freeze_with_envelope(change: fn(&mut CommandHeader)) -> Result<(), Refusal> {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    let mut proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
    proposal.mission_id = Some(mission.id());
    let payload = proposal.to_canonical();
    let mut record = world.envelope_record("agent", &payload);
    change(&mut record);
    let sealed = Envelope::sign(world.scope(), &key(AGENT), &record);
    let outcome = world.apply(RawCommand::FreezeIntent { envelope: sealed, payload: Bytes(payload) });
    outcome.reply.map(|_| ())
}

#[test]
fn refuses_an_envelope_that_contradicts_its_payload() {
    type Change = fn(&mut CommandHeader);
    let agreeing: [Change; 4] = [
        |_| {},
        |e| e.mission_id = Some(MissionNumber(1).id()),
        |e| e.store_version = Some(0),
        |e| {
            let land = LandPayload {
                resource: GitRef { repository: id("repo"), reference: Text::new(MAIN).unwrap() },
                old: Bytes::default(),
                new: Bytes(vec![7; 20]),
            };
            e.target_digest = Some(land.candidate_digest());
        },
    ];
    for (index, change) in agreeing.into_iter().enumerate() {
        assert_eq!(freeze_with_envelope(change), Ok(()), "agreeing field {index}");
    }
    let contradicting: [Change; 4] = [
        |e| e.mission_id = Some(id("another")),
        |e| e.store_version = Some(1),
        |e| e.target_digest = Some(digest("another")),
        |e| e.delegation_id = Some(digest("unknown")),
    ];
    for (index, change) in contradicting.into_iter().enumerate() {
        let outcome = freeze_with_envelope(change);
        assert_eq!(outcome, Err(Refusal::CandidateMismatch), "contradicting field {index}");
    }
}

#[test]
fn refuses_envelope_fields_that_the_journal_cannot_compare() {
    let incomparable: [fn(&mut CommandHeader); 5] = [
        |e| e.capability_id = Some(CapabilityId(digest("x"))),
        |e| e.mission_head_id = Some(digest("x")),
        |e| e.block_id = Some(digest("x")),
        |e| e.receipt_id = Some(digest("x")),
        |e| e.presence_id = Some(digest("x")),
    ];
    for (index, change) in incomparable.into_iter().enumerate() {
        let outcome = freeze_with_envelope(change);
        assert_eq!(outcome, Err(Refusal::NotSupported), "incomparable field {index}");
    }
}

#[test]
fn m1_l8_prepare_compares_the_capability_with_intent_decision_and_grant() {
    let changes: [fn(&mut AutonomyCapability); 11] = [
        |c| c.binding.caller_subject_id = id("other"),
        |c| c.authority_decision_digest = digest("x"),
        |c| c.effective_tier = Tier::A5,
        |c| c.audience = id("other"),
        |c| c.action = ActionClass::ReleasePromote,
        |c| c.applicable_grant_id = Some(GrantId(digest("x"))),
        |c| c.applicable_grant_digest = Some(digest("x")),
        |c| c.nonce = digest("x"),
        |c| c.budget = None,
        |c| c.capability_kind = AuthorityVariant::Human,
        |c| c.idempotency_key = EventId(digest("x")),
    ];
    for (index, change) in changes.into_iter().enumerate() {
        let mut world = World::new();
        let intent = world.freeze_landing(MAIN, NO_COMMIT, 7);
        world.authorize(intent);
        let state: &mut Authority = &mut world.state.authority;
        let live = state.intents.get_mut(&intent).unwrap();
        let IntentStage::Authorized(permit) = &mut live.stage else { panic!("{:?}", live.stage) };
        change(&mut permit.capability);
        let id = permit.capability.id();
        assert_eq!(
            world.refused(RawCommand::Prepare { intent_digest: intent, capability_id: id }),
            Refusal::Unauthorized,
            "change {index}"
        );
    }
}

#[test]
fn m1_i27_commit_compares_the_stored_transaction_with_the_intent() {
    let changes: [fn(&mut PositiveTransaction); 10] = [
        |t| t.identity_role_binding_digest = digest("x"),
        |t| t.expected_activation_receipt_id = digest("x"),
        |t| t.expected_active_mode = Mode::HumanGated,
        |t| {
            t.binding.candidate_digest = None;
            let binding = &t.binding;
            t.identity_role_binding_digest = PositiveTransaction::role_binding(binding);
        },
        |t| t.binding.executor_subject_id = None,
        |t| t.effective_tier = Some(Tier::A5),
        |t| t.idempotency_key = EventId(digest("x")),
        |t| t.nonce = digest("x"),
        |t| t.rollback_plan_digest = digest("x"),
        |t| t.authority_decision_digest = digest("x"),
    ];
    for (index, change) in changes.into_iter().enumerate() {
        let mut world = World::new();
        let intent = world.freeze_landing(MAIN, NO_COMMIT, 7);
        let id = world.prepare(intent);
        let stored = world.state.authority.transactions.get_mut(&id).unwrap();
        change(&mut stored.transaction);
        assert_eq!(world.refused(RawCommand::Commit(id)), Refusal::EpochFenced, "change {index}");
    }
}

/// Checks that the capability has the same values as the attempt.
fn assert_repeats(capability: &SafetyCapability, attempt: &SafetyActionIntent) {
    let (c, a) = (capability, attempt);
    let version = a.safety_intent_canonicalization_version;
    assert_eq!(c.safety_intent_digest, a.digest());
    assert_eq!(c.safety_intent_core_ref, a.digest());
    assert_eq!(c.safety_intent_canonicalization_version, version);
    assert_eq!(c.sentinel_red_verdict_digest, a.sentinel_red_verdict_digest);
    assert_eq!(c.expected_constitution_epoch, a.expected_constitution_epoch);
    assert_eq!(c.affected_grants_scope_digest, a.affected_grants_scope_digest);
    assert_eq!(c.allowed_negative_actions_digest, a.allowed_negative_actions_digest);
    assert_eq!(c.rollback_candidate_plan_digest, a.rollback_candidate_plan_digest);
}

#[test]
fn m1_i31_a_safety_capability_repeats_its_attempt_field_by_field() {
    let changes: [fn(&mut SafetyCapability); 6] = [
        |c| c.safety_intent_canonicalization_version += 1,
        |c| c.sentinel_red_verdict_digest = digest("x"),
        |c| c.expected_constitution_epoch = ConstitutionEpoch(2),
        |c| c.affected_grants_scope_digest = digest("x"),
        |c| c.allowed_negative_actions_digest = digest("x"),
        |c| c.rollback_candidate_plan_digest = Some(digest("x")),
    ];
    for (index, change) in changes.into_iter().enumerate() {
        let mut world = World::new();
        let red = Outbox::new().red(&world, &RedScope::Everything);
        let latch = world.latch(red);
        let attempt = world.store_attempt(latch);
        let mut capability = SafetyCapability::of(&attempt);
        assert_repeats(&capability, &attempt);
        change(&mut capability);
        let sealed = Envelope::sign(world.scope(), &key(ACTUATOR), &capability);
        assert_eq!(world.refused(RawCommand::PrepareSafety(sealed)), Refusal::MandateMismatch, "change {index}");
    }
}

#[test]
pub(super) fn m1_i29_a_stop_forbids_a_positive_decision_and_publishes_a_stopped_epoch() {
    let mut world = World::new();
    let before = world.state.authority.governance.clone().unwrap().epoch;
    assert_eq!(before.safety_state, SafetyState::Normal);
    let red = Outbox::new().red(&world, &RedScope::Everything);
    let latch = world.latch(red);
    world.tick(START + MINUTE);
    let attempt = world.store_attempt(latch);
    let command = world.capability_command(&attempt, ACTUATOR);
    world.ok(command);
    let capability = SafetyCapability::of(&attempt);
    world.ok(RawCommand::ClaimSafety(capability.transaction_id()));
    let marker = world.events.iter().find_map(|event| match event {
        redlatch_types::event::Event::SafetyCommitted { marker } => Some((**marker).clone()),
        _ => None,
    });
    let marker = marker.unwrap();
    assert!(marker.is_sound());
    assert!(marker.positive_authority_decision_forbidden);
    assert_eq!(marker.transaction_variant, TransactionVariant::SafetyKernel);
    assert_eq!(marker.safety_capability_id, capability.id());
    assert_eq!(marker.authorization_snapshot.autonomy_epoch, before.autonomy_epoch);
    let after = world.state.authority.governance.clone().unwrap().epoch;
    assert_eq!(after.safety_state, SafetyState::Stopped);
    assert_eq!(after.effective_at, marker.committed_at);
    assert_eq!(after.constitution_digest, before.constitution_digest);
    let invalid: [fn(&mut SafetyMarker); 6] = [
        |m| m.transaction_variant = TransactionVariant::PositiveAuthority,
        |m| m.positive_authority_decision_forbidden = false,
        |m| m.safety_capability_id = CapabilityId(digest("x")),
        |m| m.authorization_snapshot.autonomy_epoch = AutonomyEpoch(9),
        |m| m.new_autonomy_epoch = m.old_autonomy_epoch,
        |m| m.committed_at += 1,
    ];
    for (index, change) in invalid.into_iter().enumerate() {
        let mut changed = marker.clone();
        change(&mut changed);
        assert!(!changed.is_sound(), "change {index} must make the marker invalid");
    }
}
