//! Changes of the organism: amendments, modes, grants, subjects, keys and resets.
//!
//! A change is frozen, decided and committed like any action. It takes effect only when it is
//! activated.
//!
//! A test is `pub(super)` if `planted.rs` runs it again with a planted bug, to prove that it fails
//! then.

use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

fn grant_change(change: GrantPayload) -> ActionPayload {
    ActionPayload::GrantChange(Box::new(change))
}

#[test]
fn m1_l12_an_amendment_is_decided_before_and_active_after_at_a_later_epoch() {
    let mut world = World::new();
    let before = world.governance();
    let change = world.amendment(|c| c.objectives_non_goals = vec![Text::lossy("other")]);
    let id = world.commit_change(change);
    // A committed amendment is not in force yet.
    assert_eq!(world.governance().constitution, before.constitution);
    world.ok(RawCommand::Activate(id));
    let after = world.governance();
    assert_eq!(after.constitution.constitution_epoch, ConstitutionEpoch(2));
    assert_eq!(after.constitution.previous_constitution_digest, before.constitution.digest());
    assert_ne!(after.constitution.old_runtime_approval_digest, Digest::ZERO);
    assert_eq!(after.epoch.autonomy_epoch, before.epoch.autonomy_epoch.next());
    assert_eq!(after.epoch.constitution_digest, after.constitution.digest());
    // A repeat gets the first answer, without events.
    let events = world.events.len();
    world.ok(RawCommand::Activate(id));
    assert_eq!(world.events.len(), events);
    // Landings work under the new constitution.
    world.land("refs/heads/main", NO_COMMIT, 1);
}

#[test]
pub(super) fn m1_i21_no_amendment_lowers_a_floor() {
    let mut world = World::new();
    type Change = fn(&mut Constitution);
    let changes: [(&str, Change); 16] = [
        ("threshold", |c| c.independence_spec.quorum_threshold = 2),
        ("threshold above the seats", |c| c.independence_spec.quorum_threshold = 5),
        ("domains", |c| c.independence_spec.minimum_failure_domains = 2),
        ("voting proposer", |c| c.independence_spec.proposer_executor_nonvoting = false),
        ("seats", |c| {
            c.independence_spec.four_voting_verifier_principals.pop();
        }),
        ("sentinel", |c| c.independence_spec.nonvoting_sentinel_id = id("va")),
        ("kernel", |c| c.safety_kernel_digest = digest("other")),
        ("registry", |c| c.budgets_risk_actions_digest = digest("other")),
        ("no person", |c| c.human_approvals_required = 0),
        ("no mode for persons", |c| c.allowed_autonomy_modes = vec![Mode::PolicyAutonomous]),
        ("forbids the mode in force", |c| c.allowed_autonomy_modes = vec![Mode::HumanGated]),
        ("same epoch", |c| c.constitution_epoch = ConstitutionEpoch(1)),
        ("later epoch", |c| c.constitution_epoch = ConstitutionEpoch(3)),
        ("another predecessor", |c| c.previous_constitution_digest = digest("other")),
        ("approves itself", |c| c.old_runtime_approval_digest = digest("me")),
        ("clause without evidence", |c| {
            c.set_policy_clauses(vec![PolicyClause {
                clause_id: id("any"),
                action_classes: vec![ActionClass::Land],
                risk_domains: vec![RiskClass::Low],
                resource_environment_scope: vec![ResourceScope {
                    repository: id("repo"),
                    ref_prefix: Text::lossy("refs/"),
                }],
                required_gates: Vec::new(),
                runners: Vec::new(),
            }]);
        }),
    ];
    for (case, change) in changes {
        let payload = world.amendment(change);
        assert_eq!(world.refused_change(payload), Refusal::KernelFloor, "{case}");
    }
}

#[test]
pub(super) fn m1_i18_a_mode_is_active_only_by_its_activation() {
    let mut world = World::new();
    let mode = |world: &World, mode, gates| {
        ActionPayload::ModeActivate(ModePayload {
            mode,
            activates_at: world.now() + MINUTE,
            gate_receipts_digest: gates,
            rollback_plan_digest: digest("rollback"),
        })
    };
    let refused = [
        mode(&world, Mode::FullAutonomy, digest("gates")),
        mode(&world, Mode::PolicyAutonomous, digest("gates")),
        mode(&world, Mode::HumanGated, Digest::ZERO),
    ];
    for payload in refused {
        assert_eq!(world.refused_change(payload), Refusal::KernelFloor);
    }
    let payload = mode(&world, Mode::HumanGated, digest("gates"));
    let id = world.commit_change(payload);
    assert_eq!(world.refused(RawCommand::Activate(id)), Refusal::NotDue);
    assert_eq!(world.governance().epoch.active_mode, Mode::PolicyAutonomous);
    let due = world.now() + MINUTE;
    world.tick(due);
    // The mode does not change merely because time passes.
    assert_eq!(world.governance().epoch.active_mode, Mode::PolicyAutonomous);
    world.ok(RawCommand::Activate(id));
    let epoch = world.governance().epoch;
    assert_eq!(epoch.active_mode, Mode::HumanGated);
    let receipt = world.events.iter().rev().find_map(|e| match e {
        Event::Activated { receipt, .. } => Some(receipt.clone()),
        _ => None,
    });
    let receipt = receipt.expect("the activation must have a receipt");
    assert_eq!(epoch.activation_receipt_id, receipt.id());
    assert_eq!(receipt.activated_mode, Mode::HumanGated);
    // Grants of the other mode cover nothing now.
    let proposal = world.proposal("agent", MAIN, NO_COMMIT, 1);
    let command = world.freeze_command(AGENT, "agent", &proposal);
    assert_eq!(world.refused(command), Refusal::Unauthorized);
}

#[test]
pub(super) fn refuses_an_activation_after_its_deadline() {
    let mut world = World::new();
    // The deadline counts from the time at which the change is due, and not from its commit.
    let due = world.now() + 20 * MINUTE;
    let id = world.commit_change(ActionPayload::ModeActivate(ModePayload {
        mode: Mode::HumanGated,
        activates_at: due,
        gate_receipts_digest: digest("gates"),
        rollback_plan_digest: digest("rollback"),
    }));
    let committed = world.state.clone();
    world.tick(due + 10 * MINUTE);
    let late = world.refused(RawCommand::Activate(id));
    assert_eq!(late, Refusal::EffectLapsed);
    world.state = committed;
    world.tick(due + 10 * MINUTE - 1);
    world.ok(RawCommand::Activate(id));
    let mut world = World::new();
    let change = grant_change(GrantPayload::Revoke(world.grant("other")));
    let id = world.commit_change(change);
    let late = world.now() + 10 * MINUTE;
    world.tick(late);
    assert_eq!(world.refused(RawCommand::Activate(id)), Refusal::EffectLapsed);
}

/// Commits a change that can be activated for half an hour.
fn committed_for_long(world: &mut World, payload: ActionPayload) -> TransactionId {
    let mut proposal = world.change(payload);
    proposal.effect_deadline_ms = 30 * MINUTE;
    let command = world.freeze_command(GOVERNOR, "governor", &proposal);
    let digest = world.freeze(command);
    let capability = world.decide(digest);
    let Acceptance::Prepared(id) = world.ok(RawCommand::Prepare { intent_digest: digest, capability_id: capability })
    else {
        panic!("the change must be prepared");
    };
    world.ok(RawCommand::Commit(id));
    id
}

#[test]
pub(super) fn a_planned_key_rotation_waits_up_to_ten_minutes_for_open_ballots() {
    let rotation = |world: &World| {
        let unchanged = world.governance().roster.verifiers;
        ActionPayload::VerifierSetChange(unchanged)
    };
    // No ballot is open.
    let mut world = World::new();
    let payload = rotation(&world);
    world.make_change(payload);
    assert!(world.governance().quorum_key.is_none());
    assert_eq!(world.governance().last_key_epoch, KeyEpoch(1));

    // One ballot stays open.
    let mut world = World::new();
    world.freeze_landing(MAIN, NO_COMMIT, 1);
    let payload = rotation(&world);
    let id = committed_for_long(&mut world, payload);
    let committed = world.now();
    assert_eq!(world.refused(RawCommand::Activate(id)), Refusal::NotDue);
    world.tick(committed + 10 * MINUTE - 1);
    assert_eq!(world.refused(RawCommand::Activate(id)), Refusal::NotDue);
    world.tick(committed + 10 * MINUTE);
    world.ok(RawCommand::Activate(id));

    // A replacement of a verifier waits for no ballot.
    let mut world = World::new();
    world.freeze_landing(MAIN, NO_COMMIT, 1);
    let mut verifiers = world.governance().roster.verifiers;
    verifiers[0].policy_digest = digest("another policy");
    world.make_change(ActionPayload::VerifierSetChange(verifiers));
    assert!(world.governance().quorum_key.is_none());
}

#[test]
pub(super) fn a_latch_stops_an_activation_and_the_new_epoch_voids_it() {
    let mut world = World::new();
    let change = grant_change(GrantPayload::Revoke(world.grant("other")));
    let id = world.commit_change(change);
    let mut outbox = Outbox::new();
    let red = outbox.red(&world, &RedScope::Subject(super::world::id("gate")));
    let latch = world.latch(red);
    assert_eq!(world.refused(RawCommand::Activate(id)), Refusal::RedLatched);
    world.stop(latch);
    assert_eq!(world.refused(RawCommand::Activate(id)), Refusal::Frozen);
    assert!(world.governance().grants.contains_key(&world.grant("other")));
}

#[test]
pub(super) fn m1_i11_m1_i17_a_promotion_raises_one_grant_by_one_tier_and_needs_data_and_a_rollback() {
    let mut world = World::new();
    type Change = fn(&mut PromotionPayload);
    let changes: [(&str, Change); 11] = [
        ("no data", |p| p.dataset_digest = Digest::ZERO),
        ("no rollback plan", |p| p.rollback_digest = Digest::ZERO),
        ("two tiers", |p| p.grant.max_tier = Tier::A5),
        ("the same tier", |p| p.grant.max_tier = Tier::A3),
        ("another mode", |p| p.grant.mode = Mode::HumanGated),
        ("another action", |p| p.grant.action_classes.push(ActionClass::ReleasePromote)),
        ("another risk", |p| p.grant.risk_domains.push(RiskClass::High)),
        ("another resource", |p| p.grant.resource_environment_scope[0].ref_prefix = Text::lossy("refs/")),
        ("more budget", |p| p.grant.budget += 1),
        ("no budget", |p| p.grant.budget = 0),
        ("a first grant above A1", |p| {
            p.replaces = None;
            p.grant.max_tier = Tier::A2;
        }),
    ];
    for (case, change) in changes {
        let payload = world.promotion(change);
        assert_eq!(world.refused_change(payload), Refusal::KernelFloor, "{case}");
    }
    let payload = world.promotion(|_| {});
    world.make_change(payload);
    let grant = world.governance().grants[&world.grant("agent")].grant.clone();
    assert_eq!(grant.max_tier, Tier::A4);
    assert_ne!(grant.promotion_receipt_id, Digest::ZERO);
    let other = world.governance().grants[&world.grant("other")].grant.clone();
    assert_eq!(other.max_tier, Tier::A3, "grants of other subjects stay");
}

#[test]
fn m1_l7_nobody_promotes_themselves() {
    let mut world = World::new();
    let payload = world.promotion(|_| {});
    let mut proposal = world.change(payload.clone());
    let command = world.freeze_command(AGENT, "agent", &proposal);
    assert_eq!(world.refused(command), Refusal::SelfAuthorization);
    proposal.promotion_target_subject_id = None;
    let command = world.freeze_command(GOVERNOR, "governor", &proposal);
    assert_eq!(world.refused(command), Refusal::SelfAuthorization, "the proposal must name the target");
}

#[test]
fn m1_i14_a_demotion_voids_what_was_minted_before_it() {
    let mut world = World::new();
    let landing = world.freeze_landing(MAIN, NO_COMMIT, 1);
    let prepared = world.prepare(landing);
    let change = grant_change(GrantPayload::Demote { grant_id: world.grant("agent"), tier: Tier::A2 });
    world.make_change(change);
    assert_eq!(world.refused(RawCommand::Commit(prepared)), Refusal::EpochFenced);
    let proposal = world.proposal("agent", MAIN, NO_COMMIT, 1);
    let command = world.freeze_command(AGENT, "agent", &proposal);
    assert_eq!(world.refused(command), Refusal::Unauthorized);
}

#[test]
pub(super) fn a_subject_is_enrolled_rotated_and_revoked_by_decision_only() {
    let mut world = World::new();
    for used_name_or_key in [
        new_subject("agent", 60),
        new_subject("owner", 60),
        new_subject("journal", 60),
        new_subject("va", 60),
        new_subject("new", AGENT),
        new_subject("new", SENTINEL),
        new_subject("new", ROOT),
        new_subject("new", GROUP),
        // The log key of the first node.
        new_subject("new", 101),
    ] {
        assert_eq!(world.refused_change(enrol(used_name_or_key)), Refusal::KernelFloor);
    }
    world.make_change(enrol(new_subject("new", 60)));
    assert!(world.governance().subjects.contains_key(&id("new")));
    let rotate = SubjectPayload::Rotate(new_subject("agent", 61));
    world.make_change(ActionPayload::SubjectChange(Box::new(rotate)));
    let proposal = world.proposal("agent", MAIN, NO_COMMIT, 1);
    let command = world.freeze_command(AGENT, "agent", &proposal);
    assert_eq!(world.refused(command), Refusal::Unauthorized, "the old key");
    let command = world.freeze_command(61, "agent", &proposal);
    world.ok(command);
    let revoke = SubjectPayload::Revoke(id("agent"));
    world.make_change(ActionPayload::SubjectChange(Box::new(revoke)));
    let command = world.freeze_command(61, "agent", &proposal);
    assert_eq!(world.refused(command), Refusal::Unauthorized);
    assert!(world.governance().grants.values().all(|g| g.grant.subject_id != id("agent")));
}

#[test]
pub(super) fn refuses_unsuitable_approval_keys_and_the_loss_of_the_last_one() {
    let mut world = World::new();
    let change = |payload| ActionPayload::KeyChange(Box::new(payload));
    let (alice, bob) = (human_key("alice", OWNER), human_key("bob", DEPUTY));
    let new_key = EnrolledKey { subject_id: id("bob"), ..human_key("bob", 70) };
    type Change = fn(&mut EnrolledKey);
    let changes: [(&str, Change); 5] = [
        ("no person", |k| k.subject_id = id("agent")),
        ("a known key", |k| k.public_key = human_key("bob", DEPUTY).public_key),
        ("a known credential", |k| k.credential_id = human_key("bob", DEPUTY).credential_id),
        ("not a point of the curve", |k| k.public_key = Bytes(vec![1; 77])),
        ("no id", |k| k.credential_id = Bytes(Vec::new())),
    ];
    for (case, alter) in changes {
        let mut key = new_key.clone();
        alter(&mut key);
        let refused = world.refused_change(change(KeyPayload::Enrol(key)));
        assert_eq!(refused, Refusal::KernelFloor, "{case}");
    }
    world.make_change(change(KeyPayload::Rotate { old_id: bob.id(), key: new_key.clone() }));
    let keys = world.governance().human_keys;
    assert!(keys[&bob.id()].key.revoked_at.is_some());
    assert!(keys[&new_key.id()].key.revoked_at.is_none());
    world.make_change(change(KeyPayload::Revoke(new_key.id())));
    let last = change(KeyPayload::Revoke(alice.id()));
    assert_eq!(world.refused_change(last), Refusal::KernelFloor, "at least one approver must remain");
}

#[test]
pub(super) fn a_reset_must_name_every_ground_and_lowers_the_grants() {
    let mut world = World::new();
    let mut outbox = Outbox::new();
    let agent = RedScope::Subject(id("agent"));
    let first = outbox.red(&world, &agent);
    let first = world.latch(first);
    let second = outbox.red(&world, &RedScope::Everything);
    let second = world.latch(second);
    world.stop(first);
    let digest = world.freeze_change(reset(&[1, 2]));
    let challenge = world.challenge(digest, &alice());
    let mut person = alice();
    let approval = world.approve(challenge, &mut person);
    let command = world.decision_by(digest, vec![approval]);
    assert_eq!(world.refused(command), Refusal::RedLatched, "one latch is not terminal");
    world.stop(second);
    for grounds in [&[1][..], &[2], &[1, 2, 3]] {
        let digest = world.freeze_change(reset(grounds));
        let challenge = world.challenge(digest, &alice());
        let approval = world.approve(challenge, &mut person);
        let command = world.decision_by(digest, vec![approval]);
        assert_eq!(world.refused(command), Refusal::Frozen, "{grounds:?}");
    }
    assert_eq!(world.refused_change(reset(&[2, 1])), Refusal::KernelFloor, "the grounds must ascend");
    let epoch = world.governance().epoch.autonomy_epoch;
    world.alice = Some(person.authenticator);
    world.make_change(reset(&[1, 2]));
    assert!(world.state.authority.stops.is_empty());
    let after = world.governance();
    assert_eq!(after.epoch.autonomy_epoch, epoch.next());
    assert!(after.grants.values().all(|g| g.grant.max_tier == Tier::A0));
    // The freeze is over, and no grant is left that permits a landing.
    let proposal = world.proposal("agent", MAIN, NO_COMMIT, 1);
    let command = world.freeze_command(AGENT, "agent", &proposal);
    assert_eq!(world.refused(command), Refusal::Unauthorized);
}

#[test]
fn a_red_after_the_decision_of_a_reset_stops_the_reset() {
    let mut world = World::new();
    let mut outbox = Outbox::new();
    let red = outbox.red(&world, &RedScope::Everything);
    let latch = world.latch(red);
    world.stop(latch);
    let id = world.commit_change(reset(&[1]));
    let red = outbox.red(&world, &RedScope::Subject(super::world::id("agent")));
    let latch = world.latch(red);
    assert_eq!(world.refused(RawCommand::Activate(id)), Refusal::RedLatched);
    world.stop(latch);
    assert_eq!(world.refused(RawCommand::Activate(id)), Refusal::Frozen);
}

/// After a reset no subject has a grant with which the quorum could change the organism. So persons
/// must be able to decide.
#[test]
fn persons_govern_without_a_grant_in_full_autonomy_too() {
    let mut world = World::new();
    let modes = vec![Mode::HumanGated, Mode::PolicyAutonomous, Mode::FullAutonomy];
    let allowed = world.amendment(|c| c.allowed_autonomy_modes = modes);
    world.make_change(allowed);
    let mode = |mode| {
        ActionPayload::ModeActivate(ModePayload {
            mode,
            activates_at: 0,
            gate_receipts_digest: digest("gates"),
            rollback_plan_digest: digest("rollback"),
        })
    };
    world.make_change(mode(Mode::FullAutonomy));
    let red = Outbox::new().red(&world, &RedScope::Everything);
    let latch = world.latch(red);
    world.stop(latch);
    world.make_change(reset(&[1]));
    world.make_change(mode(Mode::PolicyAutonomous));
    assert_eq!(world.governance().epoch.active_mode, Mode::PolicyAutonomous);
}

/// A second stop fences a committed reset. The next reset must not wait for the deadline of the
/// first one.
#[test]
fn a_fenced_reset_does_not_block_the_next_reset() {
    let mut world = World::new();
    let mut outbox = Outbox::new();
    let red = outbox.red(&world, &RedScope::Everything);
    let latch = world.latch(red);
    world.stop(latch);
    world.commit_change(reset(&[1]));
    let red = outbox.red(&world, &RedScope::Everything);
    let latch = world.latch(red);
    world.stop(latch);
    world.make_change(reset(&[1, 2]));
    assert!(world.state.authority.stops.is_empty());
}

#[test]
fn a_fenced_change_can_be_proposed_again_at_once() {
    let mut world = World::new();
    let revoked = grant_change(GrantPayload::Revoke(world.grant("other")));
    let fenced = world.commit_change(revoked.clone());
    world.make_change(enrol(new_subject("newcomer", 60)));
    assert_eq!(world.refused(RawCommand::Activate(fenced)), Refusal::EpochFenced);
    world.make_change(revoked);
}

#[test]
pub(super) fn only_a_reset_is_decided_in_a_frozen_organism() {
    let mut world = World::new();
    let mut outbox = Outbox::new();
    let red = outbox.red(&world, &RedScope::Everything);
    let latch = world.latch(red);
    world.stop(latch);
    let change = grant_change(GrantPayload::Revoke(world.grant("other")));
    let digest = world.freeze_change(change);
    let mut person = alice();
    let challenge = world.challenge(digest, &person);
    let approval = world.approve(challenge, &mut person);
    let command = world.decision_by(digest, vec![approval]);
    assert_eq!(world.refused(command), Refusal::Frozen);
}

#[test]
fn a_person_says_how_an_unknown_effect_ended() {
    let mut world = World::new();
    let landing = world.freeze_landing(MAIN, NO_COMMIT, 1);
    let (id, marker) = world.commit(landing);
    let resolve = |outcome| {
        ActionPayload::ResolveEffect(ResolvePayload { transaction_id: id, outcome, observed_head: Bytes(vec![1; 20]) })
    };
    assert_eq!(world.refused_change(resolve(OutcomeKind::Done)), Refusal::WrongState, "unclaimed");
    let claim = world.claim(id, marker);
    world.ok(claim);
    let unknown = world.outcome(id, marker, OutcomeKind::OutcomeUnknown, 0);
    world.ok(unknown);
    let refused = world.refused_change(resolve(OutcomeKind::OutcomeUnknown));
    assert_eq!(refused, Refusal::WrongState, "no answer");
    world.make_change(resolve(OutcomeKind::Done));
    let resource = world.intent(landing).payload.resource().id();
    let stored = &world.state.authority.resources[&resource];
    assert_eq!(stored.reserved_by, None);
    assert_eq!(stored.head, Some(Bytes(vec![1; 20])));
}

#[test]
pub(super) fn a_caller_acts_in_its_own_realms_only() {
    let mut world = World::new();
    let change = world.promotion(|_| {});
    let mut proposal = world.change(change);
    proposal.payload = grant_change(GrantPayload::Revoke(world.grant("other")));
    proposal.promotion_target_subject_id = None;
    let command = world.freeze_command(AGENT, "agent", &proposal);
    assert_eq!(world.refused(command), Refusal::Unauthorized);
}

#[test]
pub(super) fn m1_l7_refuses_to_promote_the_proposers_own_client() {
    let mut world = World::new();
    world.make_change(enrol(ClientIdentity { person: Some(id("alice")), ..new_subject("helper", 60) }));
    let payload = world.promotion(|p| {
        p.replaces = None;
        p.grant.subject_id = id("helper");
        p.grant.max_tier = Tier::A1;
    });
    let proposal = world.change(payload.clone());
    let command = world.freeze_command(OWNER, "alice", &proposal);
    assert_eq!(world.refused(command), Refusal::SelfAuthorization);
    world.freeze_change(payload);
}

#[test]
fn an_activation_after_its_intent_has_expired_is_refused() {
    let mut world = World::new();
    let payload = grant_change(GrantPayload::Revoke(world.grant("other")));
    let mut proposal = world.change(payload);
    proposal.expires_at = world.now() + 5 * MINUTE;
    let command = world.freeze_command(GOVERNOR, "governor", &proposal);
    let digest = world.freeze(command);
    let capability = world.decide(digest);
    let Acceptance::Prepared(id) = world.ok(RawCommand::Prepare { intent_digest: digest, capability_id: capability })
    else {
        panic!("the transaction must be prepared");
    };
    world.ok(RawCommand::Commit(id));
    let late = world.now() + 6 * MINUTE;
    world.tick(late);
    assert_eq!(world.refused(RawCommand::Activate(id)), Refusal::Expired);
}

#[test]
fn a_person_cannot_overwrite_an_outcome_that_the_gate_reported() {
    let mut world = World::new();
    let landing = world.freeze_landing(MAIN, NO_COMMIT, 1);
    let (id, marker) = world.commit(landing);
    let claim = world.claim(id, marker);
    world.ok(claim);
    let resolve = world.commit_change(ActionPayload::ResolveEffect(ResolvePayload {
        transaction_id: id,
        outcome: OutcomeKind::Done,
        observed_head: Bytes(vec![1; 20]),
    }));
    let failed = world.outcome(id, marker, OutcomeKind::Failed, 9);
    world.ok(failed);
    assert_eq!(world.refused(RawCommand::Activate(resolve)), Refusal::WrongState);
}
