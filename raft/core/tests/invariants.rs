//! Invariants about several commands: roles, bindings, recovery, and the separation of stops from
//! positive steps.
//!
//! A test is `pub(super)` if `planted.rs` runs it again with a planted bug, to prove that it fails
//! then.

#![allow(clippy::unwrap_used, reason = "a test that unwraps fails with its reason in sight")]

use super::world::*;
use redlatch_journal::State;
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::*;
use redlatch_types::*;

#[test]
pub(super) fn m1_i2_refuses_a_positive_step_before_its_predecessor() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let zero_id = CapabilityId(Digest::ZERO);
    assert_eq!(
        world.refused(RawCommand::Prepare { intent_digest: digest, capability_id: zero_id }),
        Refusal::WrongState
    );
    let unknown = IntentDigest(Digest::ZERO);
    assert_eq!(
        world.refused(RawCommand::Prepare { intent_digest: unknown, capability_id: zero_id }),
        Refusal::UnknownIntent
    );
    let capability = world.authorize(digest);
    let id = PositiveTransaction::id_of(&capability);
    assert_eq!(world.refused(RawCommand::Commit(id)), Refusal::UnknownTransaction);
    assert_eq!(
        world.refused(RawCommand::Prepare { intent_digest: digest, capability_id: zero_id }),
        Refusal::Unauthorized
    );
}

#[test]
fn m1_i12_a_verifier_cannot_be_a_subject_and_an_executor_is_never_the_proposer() {
    for verifier in VERIFIERS {
        let mut record = development_genesis();
        record.subjects[0].subject_id = id(verifier.0);
        record.subjects.sort_by(|a, b| a.subject_id.cmp(&b.subject_id));
        let mut world = World::before_genesis();
        assert_eq!(world.refused(seal_genesis(&record)), Refusal::BadGenesis);
    }
    for pinned in ["sentinel", "actuator"] {
        let mut record = development_genesis();
        record.subjects[2].subject_id = id(pinned);
        record.subjects.sort_by(|a, b| a.subject_id.cmp(&b.subject_id));
        record.grants.clear();
        record.activations[1].grants_digest = grants_digest(record.grants.iter());
        let mut world = World::before_genesis();
        assert_eq!(world.refused(seal_genesis(&record)), Refusal::BadGenesis);
    }
}

#[test]
fn m1_i13_without_an_active_quorum_key_nothing_is_decided() {
    let mut world = World::before_genesis();
    world.ok(seal_genesis(&development_genesis()));
    world.tick(START + 1_000);
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let authorization = world.authorization(digest, &approvals());
    assert_eq!(world.refused(RawCommand::Authorize(Box::new(authorization))), Refusal::StaleRoster);
}

#[test]
fn m1_i15_four_of_four_votes_do_not_override_a_red() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let all_approve: Vec<_> = (0..4).map(|v| (v, VoteVerdict::Approve)).collect();
    let authorization = world.authorization(digest, &all_approve);
    let red = Outbox::new().red(&world, &RedScope::Intent(digest));
    let outcomes = world.apply_together(vec![red, RawCommand::Authorize(Box::new(authorization.clone()))]);
    assert_eq!(outcomes[1].reply, Err(Refusal::RedLatched));
    world.stop(LatchNumber(1));
    assert_eq!(world.refused(RawCommand::Authorize(Box::new(authorization))), Refusal::Frozen);
}

/// Makes the activations name the current constitution.
fn update_constitution_digests(genesis: &mut Genesis) {
    let digest = genesis.constitution.digest();
    for receipt in &mut genesis.activations {
        receipt.target_constitution_digest = digest;
        if receipt.previous_constitution_epoch != ConstitutionEpoch(0) {
            receipt.previous_constitution_digest = digest;
        }
    }
}

#[test]
fn m1_i18_a_mode_without_activation_receipt_is_not_active() {
    // The constitution allows full autonomy, but no activation has put it into force.
    let mut record = development_genesis();
    record.constitution.allowed_autonomy_modes.push(Mode::FullAutonomy);
    update_constitution_digests(&mut record);
    let mut world = World::before_genesis();
    world.ok(seal_genesis(&record));
    let epoch = &world.state.authority.governance.as_ref().unwrap().epoch;
    assert_eq!(epoch.active_mode, Mode::PolicyAutonomous);
    assert_eq!(epoch.activation_receipt_id, record.activations[1].id());
}

#[test]
fn m1_i23_no_digest_depends_on_itself() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    world.authorize(digest);
    let intent = world.intent(digest);
    let bytes = intent.to_canonical();
    assert_eq!(IntentDigest(Digest::of(&bytes)), digest);
    let Some(Event::Authorized { authorization: body }) = world.events.last() else {
        panic!("unexpected kind of event or reply")
    };
    let later_digests = [
        digest.0,
        body.green.digest(),
        body.quorum().unwrap().decision.digest(),
        body.decision.digest(),
        body.capability_id.0,
    ];
    for excluded in later_digests {
        assert!(!bytes.windows(32).any(|w| w == excluded.as_bytes()));
    }
    assert_eq!(body.decision.sentinel_verdict_digest, Some(body.green.digest()));
    assert_eq!(body.decision.binding.intent_core_ref, digest);
}

#[test]
pub(super) fn m1_i24_the_frozen_leaf_holds_the_bytes_that_its_digest_names() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let Some(Event::Frozen { digest: named, frozen_at: time, intent, .. }) = world.events.last() else {
        panic!("unexpected kind of event or reply")
    };
    assert_eq!(*named, digest);
    assert_eq!(intent.digest(), digest);
    assert_eq!(*time, world.now());
    // A verdict from before the freeze is refused.
    let mut green = world.green_record(digest);
    green.issued_at = world.now() - 1;
    let votes = (0..3).map(|v| world.vote(digest, v, VoteVerdict::Approve)).collect();
    let authorization = world.authorization_with_votes(digest, green, votes);
    assert_eq!(world.refused(RawCommand::Authorize(Box::new(authorization))), Refusal::SentinelRequired);
}

/// Changes each field of the binding set. Each change must be refused.
#[test]
fn m1_l8_every_field_of_the_binding_set_is_compared() {
    type Change = fn(&mut CommonBindingSet);
    let changes: &[Change] = &[
        |b| b.intent_digest = IntentDigest(Digest::of(b"x")),
        |b| b.intent_core_ref = IntentDigest(Digest::of(b"x")),
        |b| b.intent_canonicalization_version = 2,
        |b| b.issuer_subject_id = id("x"),
        |b| b.decision_subject_id = id("x"),
        |b| b.caller_subject_id = id("x"),
        |b| b.proposer_subject_id = id("x"),
        |b| b.executor_subject_id = Some(id("x")),
        |b| b.delegation_grant_digest = Some(Digest::of(b"x")),
        |b| b.required_authority_variant = AuthorityVariant::Policy,
        |b| b.action_policy_registry_digest = Digest::of(b"x"),
        |b| b.classifier_decision_digest = Digest::of(b"x"),
        |b| b.active_mode = Mode::FullAutonomy,
        |b| b.autonomy_activation_receipt_id = Digest::of(b"x"),
        |b| b.risk_scope_digest = Digest::of(b"x"),
        |b| b.candidate_digest = Some(Digest::of(b"x")),
        |b| b.constitution_digest = Digest::of(b"x"),
        |b| b.constitution_epoch = ConstitutionEpoch(9),
        |b| b.autonomy_epoch = AutonomyEpoch(9),
        |b| b.expected_store_epoch = 9,
        |b| b.expected_store_version = 9,
        |b| b.expected_boundary_version = 9,
        |b| b.expected_contract_version = 9,
    ];
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    // There must be one change for each field of the set. The low bits of the first CBOR byte have
    // the number of fields that are present.
    let fields = CommonBindingSet::of(&world.intent(digest), digest).to_canonical()[0] & 0x1f;
    assert_eq!(changes.len(), field_count(fields));
    for (i, change) in changes.iter().enumerate() {
        let mut authorization = world.authorization(digest, &approvals());
        let mut decision = QuorumDecision::from_canonical(&authorization.decision.body.0).unwrap();
        change(&mut decision.binding);
        authorization.decision = Envelope::sign(world.scope(), &key(GROUP), &decision);
        assert_eq!(
            world.refused(RawCommand::Authorize(Box::new(authorization))),
            Refusal::CandidateMismatch,
            "field {i}"
        );
    }
}

/// Adds the delegation, the only field that is absent here.
fn field_count(present: u8) -> usize {
    usize::from(present) + 1
}

#[test]
fn m1_i28_recovery_reads_state_only() {
    // A prepared transaction without a marker is checked against the current state.
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let id = world.prepare(digest);
    world.state = State::from_bytes(&world.state.to_bytes()).unwrap();
    let mut after_expiry = World::new();
    after_expiry.state = world.state.clone();
    after_expiry.tick(after_expiry.now() + 3 * MINUTE);
    assert_eq!(after_expiry.refused(RawCommand::Commit(id)), Refusal::Expired);
    after_expiry.ok(RawCommand::Abort { transaction_id: id, reason: AbortReason::Expired });
    // A committed transaction continues without a new decision.
    world.ok(RawCommand::Commit(id));
    world.state = State::from_bytes(&world.state.to_bytes()).unwrap();
    let red = Outbox::new().red(&world, &RedScope::Everything);
    world.latch(red);
    let again = world.apply(RawCommand::Commit(id));
    assert_eq!(again.reply, Ok(Acceptance::Committed(MarkerNumber(1))));
    assert!(again.events.is_empty());
}

#[test]
fn m1_i29_no_safety_step_without_the_one_before_it() {
    let mut world = World::new();
    let zero_id = TransactionId(Digest::ZERO);
    for command in [RawCommand::ClaimSafety(zero_id), RawCommand::FinishSafety(zero_id)] {
        assert_eq!(world.refused(command), Refusal::UnknownTransaction);
    }
    let red = Outbox::new().red(&world, &RedScope::Everything);
    let latch = world.latch(red);
    let attempt = world.attempt(latch);
    let unstored = world.capability_command(&attempt, ACTUATOR);
    assert_eq!(world.refused(unstored), Refusal::WrongState);
    world.store_attempt(latch);
    let mut other = attempt;
    other.latch_epoch = LatchNumber(2);
    assert_eq!(world.refused(RawCommand::StoreSafetyIntent(Box::new(other))), Refusal::WrongState);
    // A positive transaction cannot be used for a stop.
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let positive = world.prepare(digest);
    assert_eq!(world.refused(RawCommand::ClaimSafety(positive)), Refusal::UnknownTransaction);
}

#[test]
fn m1_i30_the_verbs_of_a_stop_are_six_and_all_negative() {
    let verbs: Vec<_> = (0..=300).filter_map(NegativeVerb::from_number).collect();
    let names: Vec<_> = verbs.iter().map(ToString::to_string).collect();
    assert_eq!(names, ["freeze", "fence_epoch", "revoke", "abort_prepare", "demote", "rollback"]);
    assert_eq!(NegativeVerb::from_number(u64::MAX), None);
}

#[test]
fn m1_i17_a_grant_covers_only_its_own_subject() {
    let mut world = World::new();
    let agent = world.grant("agent");
    let other = world.grant("other");
    assert_ne!(agent, other);
    let mut proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
    proposal.applicable_grant_id = Some(other);
    let command = world.freeze_command(AGENT, "agent", &proposal);
    assert_eq!(world.refused(command), Refusal::Unauthorized);
}

#[test]
pub(super) fn m1_l3_safety_and_positive_capabilities_are_signed_under_different_names() {
    let mut world = World::new();
    let red = Outbox::new().red(&world, &RedScope::Everything);
    let latch = world.latch(red);
    let attempt = world.store_attempt(latch);
    let RawCommand::PrepareSafety(envelope) = world.capability_command(&attempt, ACTUATOR) else {
        panic!("unexpected kind of event or reply")
    };
    assert!(envelope.open::<SafetyCapability>().is_ok());
    assert!(envelope.open::<EffectClaim>().is_err());
    assert!(envelope.open::<QuorumDecision>().is_err());
    // A repeated attempt gives the same transaction.
    let first = world.ok(RawCommand::PrepareSafety(envelope.clone()));
    let again = world.apply(RawCommand::PrepareSafety(envelope));
    assert_eq!(again.reply, Ok(first));
    assert!(again.events.is_empty());
}

#[test]
fn m1_l4_the_latch_comes_from_the_journal_and_stays_until_its_end() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let id = world.prepare(digest);
    let red = Outbox::new().red(&world, &RedScope::Intent(digest));
    // A RED stops nothing in the journal before it is latched.
    let RawCommand::LatchRed(_) = &red else { panic!("unexpected kind of event or reply") };
    world.ok(RawCommand::Commit(id));
    world.latch(red);
    // Time ends neither a latch nor a freeze.
    world.tick(world.now() + 60 * MINUTE);
    let next = world.unaware_of_stops(|it| it.freeze_landing("refs/heads/next", NO_COMMIT, 8));
    let authorization = world.authorization(next, &approvals());
    assert_eq!(world.refused(RawCommand::Authorize(Box::new(authorization))), Refusal::RedLatched);
}

/// Changes each field of the governance between decision and COMMIT. Each change must stop the
/// COMMIT.
#[test]
pub(super) fn m1_i27_nothing_is_substituted_after_the_verdict() {
    type Change = fn(&mut redlatch_journal::authority::Governance);
    let changes: &[Change] = &[
        |g| g.epoch.active_mode = Mode::FullAutonomy,
        |g| g.epoch.activation_receipt_id = Digest::of(b"x"),
        |g| g.constitution.constitution_epoch = ConstitutionEpoch(2),
        |g| g.constitution.objectives_non_goals.clear(),
        |g| g.constitution.quorum_signature_required = false,
        |g| g.constitution.independence_spec.quorum_threshold = 4,
        |g| g.kernel.minimum_quorum_threshold = 4,
        |g| g.organism_epoch = 2,
    ];
    for (i, change) in changes.iter().enumerate() {
        let mut world = World::new();
        let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
        let capability = world.authorize(digest);
        let governance = world.state.authority.governance.clone();
        change(world.state.authority.governance.as_mut().unwrap());
        assert_eq!(
            world.refused(RawCommand::Prepare { intent_digest: digest, capability_id: capability }),
            Refusal::EpochFenced,
            "before PREPARE, change {i}"
        );
        world.state.authority.governance = governance;
        let Acceptance::Prepared(id) =
            world.ok(RawCommand::Prepare { intent_digest: digest, capability_id: capability })
        else {
            panic!("unexpected kind of event or reply")
        };
        change(world.state.authority.governance.as_mut().unwrap());
        assert_eq!(world.refused(RawCommand::Commit(id)), Refusal::EpochFenced, "before COMMIT, change {i}");
    }
}

#[test]
pub(super) fn m1_l13_an_expired_constitution_and_a_revoked_party_stop_everything_positive() {
    type Change = fn(&mut redlatch_journal::authority::Governance);
    let changes: &[(Refusal, Change)] = &[
        (Refusal::Expired, |g| {
            g.constitution.expires_at = Some(START + 1_000);
        }),
        (Refusal::Unauthorized, |g| {
            g.subjects.get_mut(&id("agent")).unwrap().revoked_at = Some(START);
        }),
        (Refusal::Unauthorized, |g| {
            g.subjects.get_mut(&id("gate")).unwrap().revoked_at = Some(START);
        }),
        (Refusal::Unauthorized, |g| g.grants.clear()),
    ];
    for (expected, change) in changes {
        let mut world = World::new();
        if *expected == Refusal::Expired {
            // The grant is valid from the start, so only its end can stop the step.
            let mut record = development_genesis();
            record.constitution.expires_at = Some(START + 3 * MINUTE);
            update_constitution_digests(&mut record);
            world = World::before_genesis();
            world.ok(seal_genesis(&record));
            world.tick(START + 2 * MINUTE);
            let confirmations = world.key_confirmations(|_, _| {});
            world.ok(RawCommand::ActivateQuorumKey(confirmations));
        }
        let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
        let id = world.prepare(digest);
        if *expected == Refusal::Expired {
            world.tick(START + 3 * MINUTE);
        } else {
            change(world.state.authority.governance.as_mut().unwrap());
        }
        assert_eq!(world.refused(RawCommand::Commit(id)), *expected);
    }
}
