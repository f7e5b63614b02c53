//! The steps of an effect: freeze, authorize, prepare, commit, claim and report, with all refusals.
//! All of them are positive steps. The steps of a stop are in `red.rs`.
//!
//! A test is `pub(super)` if `planted.rs` runs it again with a planted bug, to prove that it fails
//! then.

#![allow(clippy::unwrap_used, reason = "a test that unwraps fails with its reason in sight")]

use super::world::*;
use redlatch_types::command::{Authorization, RawCommand};
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::records::*;
use redlatch_types::*;

fn other_digest() -> Digest {
    digest("other")
}

fn authorize(authorization: Authorization) -> RawCommand {
    RawCommand::Authorize(Box::new(authorization))
}

#[test]
fn a_landing_goes_through_in_its_own_entries() {
    let mut world = World::new();
    let (id, marker) = world.land(MAIN, NO_COMMIT, 7);
    assert_eq!(marker, MarkerNumber(1));
    let names: Vec<_> = world.events.iter().map(Event::word).collect();
    // The first four events start the world.
    assert_eq!(names[4..], ["frozen", "authorized", "prepared", "committed", "effect_claimed", "effect_reported"]);
    let governance = world.state.authority.governance.as_ref().unwrap();
    assert_eq!(governance.grants[&world.grant("agent")].committed, 1);
    assert!(world.state.authority.transactions.contains_key(&id));
    // The next landing starts from the reported head, with the next version.
    world.land(MAIN, 7, 8);
}

#[test]
pub(super) fn m1_i26_the_caller_follows_from_the_key() {
    let mut world = World::new();
    let proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
    let payload = proposal.to_canonical();
    let changes: &[fn(&mut CommandHeader)] =
        &[|e| e.actor_id = id("other"), |e| e.issuer = id("other"), |e| e.actor_kind = ActorKind::Human];
    for change in changes {
        let mut record = world.envelope_record("agent", &payload);
        change(&mut record);
        let envelope = Envelope::sign(world.scope(), &key(AGENT), &record);
        assert_eq!(
            world.refused(RawCommand::FreezeIntent { envelope, payload: Bytes(payload.clone()) }),
            Refusal::Unauthorized
        );
    }
    // An unknown key, and the grant of another subject.
    let stranger = world.freeze_command(77, "agent", &proposal);
    assert_eq!(world.refused(stranger), Refusal::Unauthorized);
    let borrowed = world.freeze_command(OTHER_AGENT, "other", &proposal);
    assert_eq!(world.refused(borrowed), Refusal::Unauthorized);
}

#[test]
fn freeze_refuses_each_wrong_proposal_with_its_code() {
    type Case = (Refusal, fn(&mut ActionProposal));
    fn land(p: &mut ActionProposal) -> &mut LandPayload {
        let ActionPayload::Land(land) = &mut p.payload else { unreachable!() };
        land
    }
    let cases: &[Case] = &[
        (Refusal::Unauthorized, |p| p.applicable_grant_id = Some(GrantId(digest("x")))),
        (Refusal::Unauthorized, |p| p.executor_subject_id = None),
        (Refusal::Unauthorized, |p| p.executor_subject_id = Some(id("nobody"))),
        (Refusal::Unauthorized, |p| p.executor_subject_id = Some(id("other"))),
        (Refusal::SelfAuthorization, |p| p.executor_subject_id = Some(id("agent"))),
        (Refusal::SelfAuthorization, |p| {
            p.promotion_target_subject_id = Some(id("agent"));
        }),
        (Refusal::Unauthorized, |p| {
            p.delegation_grant_digest = Some(digest("x"));
        }),
        (Refusal::Unauthorized, |p| land(p).resource.repository = id("elsewhere")),
        (Refusal::Unauthorized, |p| {
            land(p).resource.reference = Text::new("refs/tags/v1").unwrap();
            p.rollback = RollbackPlan::FreezeRef;
        }),
        (Refusal::StaleScope, |p| p.expected_boundary_version = 2),
        (Refusal::StaleScope, |p| p.expected_contract_version = 2),
        (Refusal::StaleHead, |p| p.expected_store_version = 1),
        (Refusal::Expired, |p| p.expires_at = START),
        (Refusal::TimeStale, |p| p.expires_at = START + 31 * 24 * 60 * MINUTE),
        (Refusal::TimeStale, |p| p.effect_deadline_ms = 0),
        (Refusal::TimeStale, |p| p.effect_deadline_ms = 25 * 60 * MINUTE),
        (Refusal::UnlandableCandidate, |p| land(p).new = Bytes(vec![1; 19])),
        (Refusal::UnlandableCandidate, |p| land(p).new = Bytes(vec![0; 20])),
        (Refusal::UnlandableCandidate, |p| land(p).old = land(p).new.clone()),
        (Refusal::UnlandableCandidate, |p| land(p).old = Bytes(vec![1; 32])),
        (Refusal::NotCanonical, |p| p.evidence = vec![digest("b"), digest("b")]),
    ];
    for (i, (expected, change)) in cases.iter().enumerate() {
        let mut world = World::new();
        let mut proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
        change(&mut proposal);
        let command = world.freeze_command(AGENT, "agent", &proposal);
        assert_eq!(world.refused(command), *expected, "case {i}");
    }
}

#[test]
pub(super) fn m1_i8_empty_lists_in_a_grant_cover_nothing() {
    let narrow_grant: &[fn(&mut AutonomyGrant)] = &[
        |g| g.action_classes.clear(),
        |g| g.risk_domains.clear(),
        |g| g.resource_environment_scope.clear(),
        |g| g.resource_environment_scope[0].ref_prefix = Text::default(),
        |g| g.max_tier = Tier::A2,
        |g| g.mode = Mode::FullAutonomy,
    ];
    for narrow in narrow_grant {
        let mut record = development_genesis();
        for grant in &mut record.grants {
            narrow(grant);
        }
        record.activations[1].grants_digest = grants_digest(record.grants.iter());
        let mut world = World::before_genesis();
        world.ok(seal_genesis(&record));
        world.tick(START + 1_000);
        let proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
        let command = world.freeze_command(AGENT, "agent", &proposal);
        assert_eq!(world.refused(command), Refusal::Unauthorized);
    }
}

#[test]
pub(super) fn a_repeat_gets_the_first_outcome_and_another_payload_is_a_conflict() {
    let mut world = World::new();
    let proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
    let command = world.freeze_command(AGENT, "agent", &proposal);
    let first = world.ok(command.clone());
    let outcome = world.apply(command.clone());
    assert_eq!(outcome.reply, Ok(first));
    assert!(outcome.events.is_empty());
    let RawCommand::FreezeIntent { envelope, .. } = &command else { panic!("unexpected kind of event or reply") };
    let mut record = CommandHeader::from_canonical(&envelope.body.0).unwrap();
    let other = world.proposal("agent", MAIN, NO_COMMIT, 9).to_canonical();
    record.payload_digest = Digest::of(&other);
    let conflict = Envelope::sign(world.scope(), &key(AGENT), &record);
    assert_eq!(
        world.refused(RawCommand::FreezeIntent { envelope: conflict, payload: Bytes(other) }),
        Refusal::IdempotencyConflict
    );
    // An expired command is refused and not executed again.
    world.tick(START + 30 * MINUTE);
    assert_eq!(world.refused(command), Refusal::Expired);
}

#[test]
fn a_command_must_not_expire_too_late_or_be_issued_ahead_of_time() {
    let mut world = World::new();
    let payload = world.proposal("agent", MAIN, NO_COMMIT, 7).to_canonical();
    let changes: &[fn(&mut CommandHeader)] = &[|e| e.expires_at += 24 * 60 * MINUTE, |e| e.issued_at += 1];
    for change in changes {
        let mut record = world.envelope_record("agent", &payload);
        change(&mut record);
        let envelope = Envelope::sign(world.scope(), &key(AGENT), &record);
        assert_eq!(
            world.refused(RawCommand::FreezeIntent { envelope, payload: Bytes(payload.clone()) }),
            Refusal::TimeStale
        );
    }
}

#[test]
fn a_payload_that_the_envelope_does_not_name_is_refused() {
    let mut world = World::new();
    let proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
    let RawCommand::FreezeIntent { envelope, .. } = world.freeze_command(AGENT, "agent", &proposal) else {
        panic!("unexpected kind of event or reply")
    };
    let other = world.proposal("agent", MAIN, NO_COMMIT, 9).to_canonical();
    assert_eq!(world.refused(RawCommand::FreezeIntent { envelope, payload: Bytes(other) }), Refusal::CandidateMismatch);
}

#[test]
fn one_subject_cannot_fill_the_state_with_open_intents() {
    let mut world = World::new();
    for n in 0..limits::INTENTS_OPEN_PER_SUBJECT_MAX {
        let reference = format!("refs/heads/b{n}");
        world.freeze_landing(&reference, NO_COMMIT, 7);
    }
    let proposal = world.proposal("agent", "refs/heads/over", NO_COMMIT, 7);
    let command = world.freeze_command(AGENT, "agent", &proposal);
    assert_eq!(world.refused(command), Refusal::LimitExceeded);
}

#[test]
fn audit_lines_of_refusals_are_bounded_and_only_for_the_enrolled() {
    let mut world = World::new();
    let mut proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
    proposal.expected_boundary_version = 9;
    let mut lines = 0;
    for _ in 0..2 * limits::AUDITS_PER_SUBJECT_AND_TICK_MAX {
        let command = world.freeze_command(AGENT, "agent", &proposal);
        lines += world.apply(command).events.len() as u64;
    }
    assert_eq!(lines, limits::AUDITS_PER_SUBJECT_AND_TICK_MAX);
    world.tick(START + 3_000);
    let command = world.freeze_command(AGENT, "agent", &proposal);
    assert_eq!(world.apply(command).events.len(), 1);
    let stranger = world.freeze_command(77, "agent", &proposal);
    assert!(world.apply(stranger).events.is_empty());
}

#[test]
pub(super) fn two_steps_of_one_intent_never_share_an_entry() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let authorization = world.authorization(digest, &approvals());
    let outcomes = world.apply_together(vec![authorize(authorization)]);
    let Ok(Acceptance::Authorized(capability)) = outcomes[0].reply.clone() else {
        panic!("unexpected kind of event or reply")
    };
    let id = PositiveTransaction::id_of(&capability);
    let outcomes = world.apply_together(vec![
        RawCommand::Prepare { intent_digest: digest, capability_id: capability },
        RawCommand::Commit(id),
    ]);
    assert!(outcomes[0].reply.is_ok());
    assert_eq!(outcomes[1].reply, Err(Refusal::TooEarly));
    // A claim in the entry of its marker is refused, even if its marker number is correct.
    let effect_key = super::world::digest("effect");
    let claim = EffectClaim {
        transaction_id: id,
        marker: MarkerNumber(1),
        resource_id: world.intent(digest).payload.resource().id(),
        effect_key,
    };
    let claim = RawCommand::ClaimEffect(Envelope::sign(world.scope(), &key(GATE), &claim));
    let outcomes = world.apply_together(vec![RawCommand::Commit(id), claim.clone()]);
    assert!(outcomes[0].reply.is_ok());
    assert_eq!(outcomes[1].reply, Err(Refusal::TooEarly));
    assert!(outcomes[1].events.is_empty());
    world.ok(claim);
}

#[test]
fn a_capability_is_spent_once() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let capability = world.authorize(digest);
    let prepare = RawCommand::Prepare { intent_digest: digest, capability_id: capability };
    let first = world.ok(prepare.clone());
    let repeat = world.apply(prepare.clone());
    assert_eq!(repeat.reply, Ok(first));
    assert!(repeat.events.is_empty());
    assert_eq!(
        world.refused(RawCommand::Prepare { intent_digest: digest, capability_id: CapabilityId(other_digest()) }),
        Refusal::AlreadySpent
    );
    let id = PositiveTransaction::id_of(&capability);
    let marker = world.ok(RawCommand::Commit(id));
    let again = world.apply(RawCommand::Commit(id));
    assert_eq!(again.reply, Ok(marker));
    assert!(again.events.is_empty());
    assert!(world.apply(prepare).events.is_empty());
    assert_eq!(world.events.iter().filter(|e| matches!(e, Event::Committed { .. })).count(), 1);
}

#[test]
fn a_capability_of_another_intent_is_refused() {
    let mut world = World::new();
    let first_intent = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let second_intent = world.freeze_landing("refs/heads/side", NO_COMMIT, 8);
    let capability = world.authorize(first_intent);
    world.authorize(second_intent);
    assert_eq!(
        world.refused(RawCommand::Prepare { intent_digest: second_intent, capability_id: capability }),
        Refusal::Unauthorized
    );
}

#[test]
fn m1_i14_nothing_survives_its_expiry() {
    // The capability expires before PREPARE.
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let capability = world.authorize(digest);
    world.tick(world.now() + 5 * MINUTE);
    assert_eq!(
        world.refused(RawCommand::Prepare { intent_digest: digest, capability_id: capability }),
        Refusal::Expired
    );
    // The preparation expires before COMMIT.
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let id = world.prepare(digest);
    world.tick(world.now() + 2 * MINUTE);
    assert_eq!(world.refused(RawCommand::Commit(id)), Refusal::Expired);
    assert_eq!(
        world.refused(RawCommand::Abort { transaction_id: id, reason: AbortReason::RedLatched }),
        Refusal::WrongState
    );
    world.ok(RawCommand::Abort { transaction_id: id, reason: AbortReason::Expired });
    assert_eq!(world.refused(RawCommand::Commit(id)), Refusal::UnknownTransaction);
    // The verdict expires before PREPARE.
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let mut green = world.green_record(digest);
    green.expires_at = green.issued_at + 1_000;
    let votes = (0..3).map(|v| world.vote(digest, v, VoteVerdict::Approve)).collect();
    let authorization = world.authorization_with_votes(digest, green, votes);
    let Acceptance::Authorized(capability) = world.ok(authorize(authorization)) else {
        panic!("unexpected kind of event or reply")
    };
    let Acceptance::Prepared(id) = world.ok(RawCommand::Prepare { intent_digest: digest, capability_id: capability })
    else {
        panic!("unexpected kind of event or reply")
    };
    world.tick(world.now() + 1_000);
    assert_eq!(world.refused(RawCommand::Commit(id)), Refusal::Expired);
}

#[test]
pub(super) fn an_abort_needs_a_reason_that_is_true() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let id = world.prepare(digest);
    for reason in [
        AbortReason::Expired,
        AbortReason::RedLatched,
        AbortReason::Frozen,
        AbortReason::EpochFenced,
        AbortReason::StaleHead,
        AbortReason::GrantEnded,
        AbortReason::Withdrawn,
    ] {
        assert_eq!(world.refused(RawCommand::Abort { transaction_id: id, reason }), Refusal::WrongState);
    }
    world.ok(RawCommand::Commit(id));
    // A committed transaction ends with its effect and not with its preparation.
    world.tick(world.now() + limits::PREPARE_TTL_MS);
    assert_eq!(
        world.refused(RawCommand::Abort { transaction_id: id, reason: AbortReason::Expired }),
        Refusal::WrongState
    );
}

#[test]
fn the_proposer_can_withdraw_an_uncommitted_intent() {
    let mut world = World::new();
    let withdraw = |world: &mut World, n: u8, subject: &str, digest| {
        let payload = Withdrawal { intent_digest: digest, reason: Text::default() }.to_canonical();
        let record = world.envelope_record(subject, &payload);
        RawCommand::Withdraw { envelope: Envelope::sign(world.scope(), &key(n), &record), payload: Bytes(payload) }
    };
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let id = world.prepare(digest);
    let foreign = withdraw(&mut world, OTHER_AGENT, "other", digest);
    assert_eq!(world.refused(foreign), Refusal::Unauthorized);
    let own_withdrawal = withdraw(&mut world, AGENT, "agent", digest);
    world.ok(own_withdrawal);
    assert_eq!(world.refused(RawCommand::Commit(id)), Refusal::UnknownTransaction);
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    world.commit(digest);
    let late = withdraw(&mut world, AGENT, "agent", digest);
    assert_eq!(world.refused(late), Refusal::WrongState);
}

#[test]
pub(super) fn one_transaction_holds_a_resource_and_an_expired_one_holds_nothing() {
    let mut world = World::new();
    let first_intent = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let second_intent = world.freeze_landing(MAIN, NO_COMMIT, 8);
    world.prepare(first_intent);
    let capability = world.authorize(second_intent);
    let prepare = RawCommand::Prepare { intent_digest: second_intent, capability_id: capability };
    assert_eq!(world.refused(prepare.clone()), Refusal::ResourceReserved);
    // An expired preparation holds no resource, even before its ABORT.
    world.tick(world.now() + 2 * MINUTE);
    world.ok(prepare);
}

#[test]
pub(super) fn a_moved_head_is_stale_at_every_step() {
    let mut world = World::new();
    let late = world.freeze_landing(MAIN, NO_COMMIT, 8);
    let capability = world.authorize(late);
    world.land(MAIN, NO_COMMIT, 7);
    assert_eq!(
        world.refused(RawCommand::Prepare { intent_digest: late, capability_id: capability }),
        Refusal::StaleHead
    );
    let mut proposal = world.proposal("agent", MAIN, NO_COMMIT, 9);
    let command = world.freeze_command(AGENT, "agent", &proposal);
    assert_eq!(world.refused(command), Refusal::StaleHead);
    proposal.expected_store_version = 0;
    let command = world.freeze_command(AGENT, "agent", &proposal);
    assert_eq!(world.refused(command), Refusal::StaleHead);
}

#[test]
pub(super) fn a_claim_needs_the_executor_the_marker_and_its_time() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let id = world.prepare(digest);
    let early = world.claim(id, MarkerNumber(1));
    assert_eq!(world.refused(early), Refusal::WrongState);
    let Acceptance::Committed(marker) = world.ok(RawCommand::Commit(id)) else {
        panic!("unexpected kind of event or reply")
    };
    let record = world.claim_record(id, marker);
    let signed_by = |signer: u8, record: &EffectClaim, world: &World| {
        RawCommand::ClaimEffect(Envelope::sign(world.scope(), &key(signer), record))
    };
    assert_eq!(world.refused(signed_by(AGENT, &record, &world)), Refusal::Unauthorized);
    let mut other = record.clone();
    other.marker = MarkerNumber(2);
    assert_eq!(world.refused(signed_by(GATE, &other, &world)), Refusal::CandidateMismatch);
    let mut other = record.clone();
    other.resource_id = ResourceId(other_digest());
    assert_eq!(world.refused(signed_by(GATE, &other, &world)), Refusal::CandidateMismatch);
    world.ok(signed_by(GATE, &record, &world));
    assert!(world.apply(signed_by(GATE, &record, &world)).events.is_empty());
    // Another effect under the same marker is refused and is not a repeat.
    let mut other = record;
    other.effect_key = other_digest();
    assert_eq!(world.refused(signed_by(GATE, &other, &world)), Refusal::AlreadySpent);
}

#[test]
pub(super) fn an_unclaimed_effect_lapses_and_a_claimed_one_keeps_the_resource() {
    let mut world = World::new();
    let first_intent = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let (id, marker) = world.commit(first_intent);
    let lapses = world.now() + 10 * MINUTE;
    world.tick(lapses - 1);
    let other = world.freeze_landing(MAIN, NO_COMMIT, 6);
    let capability = world.authorize(other);
    let prepare = RawCommand::Prepare { intent_digest: other, capability_id: capability };
    assert_eq!(world.refused(prepare), Refusal::ResourceReserved);
    world.tick(lapses);
    let late = world.claim(id, marker);
    assert_eq!(world.refused(late), Refusal::EffectLapsed);
    let second_intent = world.freeze_landing(MAIN, NO_COMMIT, 8);
    let (second, marker) = world.commit(second_intent);
    let claim = world.claim(second, marker);
    world.ok(claim);
    world.tick(world.now() + 20 * MINUTE);
    let third_intent = world.freeze_landing(MAIN, NO_COMMIT, 9);
    let capability = world.authorize(third_intent);
    let prepare = RawCommand::Prepare { intent_digest: third_intent, capability_id: capability };
    assert_eq!(world.refused(prepare.clone()), Refusal::ResourceReserved);
    let unknown = world.outcome(second, marker, OutcomeKind::OutcomeUnknown, 0);
    world.ok(unknown);
    assert_eq!(world.refused(prepare.clone()), Refusal::ResourceReserved);
    let failed = world.outcome(second, marker, OutcomeKind::Failed, 5);
    world.ok(failed);
    assert_eq!(world.refused(prepare), Refusal::StaleHead);
}

#[test]
fn accepts_an_outcome_only_for_the_current_claim() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let (id, marker) = world.commit(digest);
    let done = world.outcome(id, marker, OutcomeKind::Done, 7);
    assert_eq!(world.refused(done.clone()), Refusal::WrongState);
    let claim = world.claim(id, marker);
    world.ok(claim);
    world.ok(done.clone());
    assert!(world.apply(done).events.is_empty());
    let failed = world.outcome(id, marker, OutcomeKind::Failed, 7);
    assert_eq!(world.refused(failed), Refusal::WrongState);
}

#[test]
fn an_outcome_of_another_claim_or_organism_epoch_is_refused() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let (id, marker) = world.commit(digest);
    let mut scope = world.scope();
    scope.organism_epoch = 2;
    let record = world.claim_record(id, marker);
    let foreign = RawCommand::ClaimEffect(Envelope::sign(scope, &key(GATE), &record));
    assert_eq!(world.refused(foreign), Refusal::WrongOrganism);
    let claim = world.claim(id, marker);
    world.ok(claim);
    let RawCommand::ReportOutcome(done) = world.outcome(id, marker, OutcomeKind::Done, 7) else {
        panic!("unexpected kind of event or reply")
    };
    let mut record = EffectOutcome::from_canonical(&done.body.0).unwrap();
    record.claim_digest = other_digest();
    let other = RawCommand::ReportOutcome(Envelope::sign(world.scope(), &key(GATE), &record));
    assert_eq!(world.refused(other), Refusal::WrongState);
    world.ok(RawCommand::ReportOutcome(done));
}

#[test]
fn commit_checks_head_and_reservation_again() {
    let mut world = World::new();
    let first_intent = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let id = world.prepare(first_intent);
    let second_intent = world.freeze_landing("refs/heads/side", NO_COMMIT, 8);
    let other = world.prepare(second_intent);
    let resource = world.intent(first_intent).payload.resource().id();
    let stored = world.state.authority.resources.get_mut(&resource).unwrap();
    stored.reserved_by = Some(other);
    assert_eq!(world.refused(RawCommand::Commit(id)), Refusal::ResourceReserved);
    let stored = world.state.authority.resources.get_mut(&resource).unwrap();
    stored.reserved_by = Some(id);
    stored.head = Some(Bytes(vec![5; 20]));
    assert_eq!(world.refused(RawCommand::Commit(id)), Refusal::StaleHead);
}

#[test]
pub(super) fn a_budget_counts_commits_and_live_preparations() {
    let mut record = development_genesis();
    for grant in &mut record.grants {
        grant.budget = 1;
    }
    record.activations[1].grants_digest = grants_digest(record.grants.iter());
    let mut world = World::founded_by(&record);
    let first_intent = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let second_intent = world.freeze_landing("refs/heads/side", NO_COMMIT, 8);
    let id = world.prepare(first_intent);
    let capability = world.authorize(second_intent);
    let prepare = RawCommand::Prepare { intent_digest: second_intent, capability_id: capability };
    assert_eq!(world.refused(prepare.clone()), Refusal::BudgetExceeded);
    world.ok(RawCommand::Commit(id));
    assert_eq!(world.refused(prepare), Refusal::BudgetExceeded);
    let third_intent = world.freeze_landing("refs/heads/third", NO_COMMIT, 9);
    let authorization = world.authorization(third_intent, &approvals());
    assert_eq!(world.refused(authorize(authorization)), Refusal::BudgetExceeded);
}

#[test]
fn refuses_steps_under_an_expired_grant() {
    let mut record = development_genesis();
    for grant in &mut record.grants {
        grant.expires_at = START + 3 * MINUTE;
    }
    record.activations[1].grants_digest = grants_digest(record.grants.iter());
    let mut world = World::before_genesis();
    world.ok(seal_genesis(&record));
    world.tick(START + 2 * MINUTE);
    let confirmations = world.key_confirmations(|_, _| {});
    world.ok(RawCommand::ActivateQuorumKey(confirmations));
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let id = world.prepare(digest);
    world.tick(START + 3 * MINUTE);
    assert_eq!(world.refused(RawCommand::Commit(id)), Refusal::Expired);
}

#[test]
fn another_organism_or_epoch_is_refused() {
    let mut world = World::new();
    let proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
    let payload = proposal.to_canonical();
    let record = world.envelope_record("agent", &payload);
    let mut scopes = [world.scope(), world.scope()];
    scopes[0].organism_id = OrganismId(other_digest());
    scopes[1].organism_epoch = 2;
    for scope in scopes {
        let envelope = Envelope::sign(scope, &key(AGENT), &record);
        assert_eq!(
            world.refused(RawCommand::FreezeIntent { envelope, payload: Bytes(payload.clone()) }),
            Refusal::WrongOrganism
        );
    }
}

#[test]
fn garbage_is_refused_and_never_panics() {
    let mut world = World::new();
    let big = vec![0; limits::COMMAND_BYTES_MAX + 1];
    let outcomes = world.apply_bytes(vec![Vec::new(), vec![0xff; 40], vec![0x82, 0x07], big]);
    let refusals: Vec<_> = outcomes.into_iter().map(|o| o.reply.unwrap_err()).collect();
    assert_eq!(refusals, [Refusal::NotCanonical, Refusal::NotCanonical, Refusal::NotCanonical, Refusal::LimitExceeded]);
}
