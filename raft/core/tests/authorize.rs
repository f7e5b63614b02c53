//! Decisions of the quorum: GREEN, votes, sheet and group signature, with all refusals.
//!
//! GREEN is the sentinel's consent. A verifier first publishes a seal, the hash of its vote. The
//! sheet lists the seals. A verifier that later publishes the vote opens its seal.
//!
//! A test is `pub(super)` if `planted.rs` runs it again with a planted bug, to prove that it fails
//! then.

#![allow(clippy::unwrap_used, reason = "a test that unwraps fails with its reason in sight")]

use super::world::*;
use redlatch_types::command::{Authorization, RawCommand};
use redlatch_types::event::Event;
use redlatch_types::records::*;
use redlatch_types::*;

fn authorize(authorization: Authorization) -> RawCommand {
    RawCommand::Authorize(Box::new(authorization))
}

#[test]
fn refuses_a_vote_signed_by_another_key() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let mut authorization = world.authorization(digest, &approvals());
    authorization.votes[0].signature.0[3] ^= 1;
    assert_eq!(world.refused(authorize(authorization)), Refusal::BadSignature);
    let (other_verifier, stranger) = (VERIFIERS[1].1, 77);
    for signer in [other_verifier, stranger] {
        let mut authorization = world.authorization(digest, &approvals());
        let vote = VerifierVote::from_canonical(&authorization.votes[0].body.0).unwrap();
        authorization.votes[0] = Envelope::sign(world.scope(), &key(signer), &vote);
        assert_eq!(world.refused(authorize(authorization)), Refusal::Unauthorized);
    }
}

#[test]
pub(super) fn needs_three_approvals_from_three_failure_domains() {
    use VoteVerdict::{Approve, Reject};
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let too_few_approvals: [&[(usize, VoteVerdict)]; 4] = [
        &[(0, Approve), (1, Approve)],
        &[(0, Approve), (1, Approve), (2, Reject)],
        &[(0, Approve), (1, Approve), (2, Reject), (3, Reject)],
        &[],
    ];
    for verdicts in too_few_approvals {
        let authorization = world.authorization(digest, verdicts);
        assert_eq!(world.refused(authorize(authorization)), Refusal::InsufficientQuorum);
    }
    // A repeated vote does not count as a third one.
    let authorization = world.authorization(digest, &[(0, Approve), (1, Approve), (1, Approve)]);
    assert_eq!(world.refused(authorize(authorization)), Refusal::InsufficientQuorum);
    // A dissent counts as a vote and stays in the record.
    let authorization = world.authorization(digest, &[(0, Approve), (1, Reject), (2, Approve), (3, Approve)]);
    world.ok(authorize(authorization));
    let Some(Event::Authorized { authorization: body }) = world.events.last() else {
        panic!("unexpected kind of event or reply")
    };
    assert_eq!(body.votes().len(), 4);
}

#[test]
pub(super) fn m1_l1_refuses_approvals_from_two_failure_domains() {
    let mut parties = parties();
    parties.verifiers[1].failure_domain = id("east");
    let mut world = World::founded_by(&redlatch_journal::development::genesis(parties));
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let authorization = world.authorization(digest, &approvals());
    assert_eq!(world.refused(authorize(authorization)), Refusal::InsufficientIndependence);
    use VoteVerdict::Approve;
    let authorization = world.authorization(digest, &[(0, Approve), (2, Approve), (3, Approve)]);
    world.ok(authorize(authorization));
}

#[test]
fn m1_l1_enforces_the_kernels_floors_even_if_the_constitution_is_below_them() {
    use VoteVerdict::Approve;
    type Change = fn(&mut redlatch_journal::authority::Governance);
    type Votes = &'static [(usize, VoteVerdict)];
    let below: [(Change, Votes, Refusal); 2] = [
        (
            |g| g.constitution.independence_spec.quorum_threshold = 2,
            &[(0, Approve), (1, Approve)],
            Refusal::InsufficientQuorum,
        ),
        (
            |g| {
                g.constitution.independence_spec.minimum_failure_domains = 2;
                g.roster.verifiers[1].failure_domain = id("east");
            },
            &[(0, Approve), (1, Approve), (2, Approve)],
            Refusal::InsufficientIndependence,
        ),
    ];
    for (change, votes, expected) in below {
        let mut world = World::new();
        let governance = world.state.authority.governance.as_mut().unwrap();
        change(governance);
        governance.epoch.constitution_digest = governance.constitution.digest();
        let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
        let authorization = world.authorization(digest, votes);
        assert_eq!(world.refused(authorize(authorization)), expected);
    }
}

/// The same decision, but one verifier has not opened its vote. The decision record names its seal.
fn with_unopened_vote(world: &World, mut authorization: Authorization, vote: usize) -> Authorization {
    authorization.votes.remove(vote);
    let mut decision = QuorumDecision::from_canonical(&authorization.decision.body.0).unwrap();
    decision.signed_votes_dissents.remove(vote);
    decision.unopened_seals = vec![authorization.sheet.seals[vote].clone()];
    authorization.decision = Envelope::sign(world.scope(), &key(GROUP), &decision);
    authorization
}

#[test]
fn three_opened_approvals_suffice_and_the_record_names_the_unopened_seal() {
    use VoteVerdict::{Approve, Reject};
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let votes = [(0, Approve), (1, Approve), (2, Approve), (3, Reject)];
    // Three votes whose record names no unopened seal.
    let mut hidden = world.authorization(digest, &votes);
    hidden.votes.pop();
    assert_eq!(world.refused(authorize(hidden)), Refusal::CandidateMismatch);
    let authorization = world.authorization(digest, &votes);
    let mut unnamed = with_unopened_vote(&world, authorization, 3);
    let mut decision = QuorumDecision::from_canonical(&unnamed.decision.body.0).unwrap();
    decision.unopened_seals.clear();
    unnamed.decision = Envelope::sign(world.scope(), &key(GROUP), &decision);
    assert_eq!(world.refused(authorize(unnamed)), Refusal::CandidateMismatch);
    // Two opened approvals are not enough, whatever the third vote is.
    let authorization = world.authorization(digest, &approvals());
    let authorization = with_unopened_vote(&world, authorization, 1);
    assert_eq!(world.refused(authorize(authorization)), Refusal::InsufficientQuorum);

    let authorization = world.authorization(digest, &votes);
    let seal = authorization.sheet.seals[3].clone();
    let authorization = with_unopened_vote(&world, authorization, 3);
    world.ok(authorize(authorization));
    let Some(Event::Authorized { authorization: body }) = world.events.last() else {
        panic!("unexpected kind of event or reply")
    };
    let signed = &body.quorum().unwrap().decision;
    let decision = QuorumDecision::from_canonical(&signed.body.0).unwrap();
    assert_eq!(decision.unopened_seals, [seal]);
}

#[test]
fn refuses_a_sheet_with_a_seal_that_no_verifier_can_open() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let lines: [fn(&SealList) -> SealLine; 2] = [
        // A line of an unknown verifier, and a repeated seal.
        |_| SealLine { verifier_id: id("vz"), seal: other_digest() },
        |sheet| SealLine { verifier_id: id("vd"), seal: sheet.seals[0].seal },
    ];
    for line in lines {
        let mut authorization = world.authorization(digest, &approvals());
        authorization.sheet.seals.push(line(&authorization.sheet));
        let mut decision = QuorumDecision::from_canonical(&authorization.decision.body.0).unwrap();
        decision.unopened_seals = authorization.sheet.seals[3..].to_vec();
        decision.seal_sheet_digest = authorization.sheet.digest();
        authorization.decision = Envelope::sign(world.scope(), &key(GROUP), &decision);
        assert_eq!(world.refused(authorize(authorization)), Refusal::InsufficientQuorum);
    }
}

#[test]
pub(super) fn only_votes_of_the_sheet_count() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let mut missing_line = world.authorization(digest, &approvals());
    missing_line.sheet.seals.remove(0);
    assert_eq!(world.refused(authorize(missing_line)), Refusal::InsufficientQuorum);
    let mut other_seal = world.authorization(digest, &approvals());
    other_seal.sheet.seals[0].seal = other_digest();
    assert_eq!(world.refused(authorize(other_seal)), Refusal::InsufficientQuorum);
    let mut unsorted = world.authorization(digest, &approvals());
    unsorted.sheet.seals.reverse();
    assert_eq!(world.refused(authorize(unsorted)), Refusal::InsufficientQuorum);
}

fn other_digest() -> Digest {
    digest("other")
}

#[test]
fn votes_for_another_intent_or_epoch_do_not_count() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let other = world.freeze_landing("refs/heads/side", NO_COMMIT, 8);
    type Case = (Refusal, fn(&mut VerifierVote, IntentDigest));
    let cases: &[Case] = &[
        (Refusal::InsufficientQuorum, |v, other| v.intent_digest = other),
        (Refusal::StaleRoster, |v, _| v.roster_epoch = RosterEpoch(2)),
        (Refusal::StaleRoster, |v, _| v.quorum_key_epoch = KeyEpoch(2)),
    ];
    for (expected, change) in cases {
        let green = world.green_record(digest);
        let mut votes: Vec<_> = (0..3).map(|v| world.vote(digest, v, VoteVerdict::Approve)).collect();
        change(&mut votes[0], other);
        let authorization = world.authorization_with_votes(digest, green, votes);
        assert_eq!(world.refused(authorize(authorization)), *expected);
    }
}

#[test]
pub(super) fn the_decision_must_be_the_one_that_follows_from_the_votes() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    type Change = fn(&mut QuorumDecision);
    let changes: &[Change] = &[
        |d| d.expires_at += 1,
        |d| d.quorum_threshold = 2,
        |d| d.signed_votes_dissents[0].verdict = VoteVerdict::Reject,
        |d| d.binding.executor_subject_id = None,
        |d| d.binding.autonomy_epoch = AutonomyEpoch(9),
        |d| d.seal_sheet_digest = other_digest(),
        |d| d.sentinel_verdict_digest = other_digest(),
        |d| d.applicable_grant_id = GrantId(other_digest()),
    ];
    for change in changes {
        let mut authorization = world.authorization(digest, &approvals());
        let mut decision = QuorumDecision::from_canonical(&authorization.decision.body.0).unwrap();
        change(&mut decision);
        authorization.decision = Envelope::sign(world.scope(), &key(GROUP), &decision);
        assert_eq!(world.refused(authorize(authorization)), Refusal::CandidateMismatch);
    }
    // The correct decision, signed with a single verifier's key and not with the group key.
    let mut authorization = world.authorization(digest, &approvals());
    let decision = QuorumDecision::from_canonical(&authorization.decision.body.0).unwrap();
    authorization.decision = Envelope::sign(world.scope(), &key(VERIFIERS[0].1), &decision);
    assert_eq!(world.refused(authorize(authorization)), Refusal::InsufficientQuorum);
}

/// The group signature does not show who signed. So the record must name three distinct signers,
/// and each of them must have approved.
#[test]
fn refuses_a_decision_unless_its_three_signers_approved() {
    use VoteVerdict::{Approve, Reject};
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let votes = [(0, Approve), (1, Approve), (2, Approve), (3, Reject)];
    let [a, b, c, dissenter] = VERIFIERS.map(|it| id::<VerifierId>(it.0));
    let stranger: VerifierId = id("zz");
    for signers in [
        vec![],
        vec![a.clone(), b.clone()],
        vec![a.clone(), b.clone(), b.clone()],
        vec![b.clone(), a.clone(), c.clone()],
        vec![a.clone(), b.clone(), dissenter.clone()],
        vec![a.clone(), b.clone(), stranger],
        vec![a.clone(), b.clone(), c.clone(), dissenter],
    ] {
        let mut authorization = world.authorization(digest, &votes);
        let mut decision = QuorumDecision::from_canonical(&authorization.decision.body.0).unwrap();
        decision.signers = signers;
        authorization.decision = Envelope::sign(world.scope(), &key(GROUP), &decision);
        assert_eq!(world.refused(authorize(authorization)), Refusal::InsufficientQuorum);
    }
    let authorization = world.authorization(digest, &votes);
    world.ok(authorize(authorization));
}

#[test]
pub(super) fn m1_i22_without_a_valid_current_green_nothing_is_decided() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    type Case = (Refusal, fn(&mut SentinelVerdict));
    let cases: &[Case] = &[
        (Refusal::SentinelRequired, |v| v.verdict = VerdictKind::Withheld),
        (Refusal::SentinelRequired, |v| v.intent_digest = IntentDigest(other_digest())),
        (Refusal::SentinelRequired, |v| v.intent_core_ref = IntentDigest(other_digest())),
        (Refusal::SentinelRequired, |v| v.intent_canonicalization_version = 2),
        (Refusal::SentinelRequired, |v| {
            v.sentinel_identity_key_binary_policy_digest = other_digest();
        }),
        (Refusal::SentinelRequired, |v| v.metric_evidence_rollback_digest = other_digest()),
        (Refusal::SentinelRequired, |v| v.risk_scope_digest = other_digest()),
        (Refusal::SentinelRequired, |v| v.candidate_digest = None),
        (Refusal::SentinelRequired, |v| v.constitution_epoch = ConstitutionEpoch(2)),
        (Refusal::SentinelRequired, |v| v.autonomy_epoch = AutonomyEpoch(1)),
        (Refusal::SentinelRequired, |v| v.issued_at = START - 1),
        (Refusal::TimeStale, |v| v.issued_at += 1),
        (Refusal::TimeStale, |v| v.expires_at += 11 * MINUTE),
        (Refusal::Expired, |v| v.expires_at = v.issued_at),
    ];
    for (i, (expected, change)) in cases.iter().enumerate() {
        let mut green = world.green_record(digest);
        change(&mut green);
        let votes = (0..3).map(|v| world.vote(digest, v, VoteVerdict::Approve)).collect();
        let authorization = world.authorization_with_votes(digest, green, votes);
        assert_eq!(world.refused(authorize(authorization)), *expected, "case {i}");
    }
    let mut authorization = world.authorization(digest, &approvals());
    let verdict = SentinelVerdict::from_canonical(&authorization.green.body.0).unwrap();
    authorization.green = Envelope::sign(world.scope(), &key(ACTUATOR), &verdict);
    assert_eq!(world.refused(authorize(authorization)), Refusal::SentinelRequired);
}

#[test]
pub(super) fn m1_i33_one_intent_has_one_decision() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let first = world.authorization(digest, &approvals());
    world.ok(authorize(first.clone()));
    let repeat = world.apply(authorize(first));
    assert!(repeat.reply.is_ok() && repeat.events.is_empty());
    let second = world.authorization(digest, &approvals());
    assert_eq!(world.refused(authorize(second)), Refusal::AlreadySpent);
}

#[test]
fn m1_i25_a_human_gated_intent_is_not_decided_by_the_quorum() {
    let mut record = development_genesis();
    record.activations.truncate(1);
    for grant in &mut record.grants {
        grant.mode = Mode::HumanGated;
        grant.autonomy_epoch = AutonomyEpoch(1);
    }
    record.activations[0].grants_digest = grants_digest(record.grants.iter());
    let mut world = World::founded_by(&record);
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let authorization = world.authorization(digest, &approvals());
    assert_eq!(world.refused(authorize(authorization)), Refusal::WrongVariant);
}

#[test]
fn refuses_a_decision_in_the_entry_of_its_freeze() {
    let mut world = World::new();
    let proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
    let freeze_command = world.freeze_command(AGENT, "agent", &proposal);
    let before = world.state.clone();
    let digest = world.freeze(freeze_command.clone());
    let authorization = authorize(world.authorization(digest, &approvals()));
    world.state = before;
    let outcomes = world.apply_together(vec![freeze_command, authorization.clone()]);
    assert!(outcomes[0].reply.is_ok());
    assert_eq!(outcomes[1].reply, Err(Refusal::TooEarly));
    world.ok(authorization);
}

#[test]
fn m1_i12_refuses_votes_from_parties_to_the_intent() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let live = world.state.authority.intents.get_mut(&digest).unwrap();
    live.intent.promotion_target_subject_id = Some(id("va"));
    let authorization = world.authorization(digest, &approvals());
    assert_eq!(world.refused(authorize(authorization)), Refusal::SelfAuthorization);
}

#[test]
fn counts_a_repeated_vote_once() {
    use VoteVerdict::Approve;
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let mut authorization = world.authorization(digest, &[(0, Approve), (1, Approve), (2, Approve)]);
    authorization.votes[2] = authorization.votes[1].clone();
    assert_eq!(world.refused(authorize(authorization)), Refusal::InsufficientQuorum);
}

#[test]
fn refuses_a_sheet_or_vote_for_another_intent_or_epoch() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let mut authorization = world.authorization(digest, &approvals());
    authorization.sheet.intent_digest = IntentDigest(other_digest());
    assert_eq!(world.refused(authorize(authorization)), Refusal::InsufficientQuorum);
    // A vote and a decision of another organism epoch.
    let mut scope = world.scope();
    scope.organism_epoch = 2;
    let mut authorization = world.authorization(digest, &approvals());
    let vote = VerifierVote::from_canonical(&authorization.votes[0].body.0).unwrap();
    authorization.votes[0] = Envelope::sign(scope, &key(VERIFIERS[0].1), &vote);
    assert_eq!(world.refused(authorize(authorization)), Refusal::WrongOrganism);
    let mut authorization = world.authorization(digest, &approvals());
    let decision = QuorumDecision::from_canonical(&authorization.decision.body.0).unwrap();
    authorization.decision = Envelope::sign(scope, &key(GROUP), &decision);
    assert_eq!(world.refused(authorize(authorization)), Refusal::WrongOrganism);
}

#[test]
pub(super) fn m1_l16_a_quorum_decision_is_labelled_quorum_ratified() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    world.authorize(digest);
    let Some(Event::Authorized { authorization: body }) = world.events.last() else {
        panic!("unexpected kind of event or reply")
    };
    assert_eq!(body.decision.label, RatificationLabel::QuorumRatified);
    assert_eq!(body.decision.authority_kind, AuthorityVariant::AgentQuorum);
}

/// The decision record lists votes by voter, in any order of the command.
#[test]
fn accepts_votes_in_any_order() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let mut authorization = world.authorization(digest, &approvals());
    authorization.votes.reverse();
    world.ok(authorize(authorization));
}
