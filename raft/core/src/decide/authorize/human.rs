//! HUMAN: persons decide, each by signing one challenge with a passkey. This file issues challenges, checks approvals
//! and declines, and counts the approvals.
//!
//! A challenge binds the intent, the exact bytes that the person reads, the person and the organism. Its nonce is
//! reserved while the challenge is open. The decision uses the nonce up. The nonce is free again when the challenge
//! expires or the intent ends.

use std::collections::BTreeSet;

use redlatch_types::event::{Acceptance, DecisionBasis, Event};
use redlatch_types::limits::{CHALLENGE_TTL_MS, CHALLENGES_PER_INTENT_MAX};
use redlatch_types::records::{
    ApprovalChallenge, ChallengeRequest, CommonBindingSet, EnrolledKey, HumanApproval, HumanDecision, Intent, Text,
};
use redlatch_types::{Bytes, ChallengeId, Digest, IntentDigest, Refusal, SubjectId};

use super::{VariantDecision, recorded};
use crate::admit::{ClientCommand, HumanAuthorization, SignedApproval};
use crate::authority::{Authority, Governance, IntentStage, TrackedIntent};
use crate::client::{ClientCheck, check_client, origination};
use crate::guard::{Decision, governance, require};
use crate::persons::{GroupTally, able_persons, check_approver, check_assertion, may_approve, to_sign};
use crate::planted::Bug;
use crate::stops::fence::fence;
use crate::stops::scope::PositiveAct;
use crate::summary::summary;

/// Issues a challenge to a person and reserves its nonce. Only a client of that person may ask. Otherwise other
/// subjects could use up the few challenges that an intent may have for each person. From [`APPROVAL_LEVEL`] on, a
/// person who already has an open challenge gets the same challenge again, if it leaves enough time.
///
/// [`APPROVAL_LEVEL`]: redlatch_types::limits::APPROVAL_LEVEL
pub(in crate::decide) fn open_challenge(state: &Authority, command: &ClientCommand<ChallengeRequest>) -> Decision {
    let subject = match check_client(state, command)? {
        ClientCheck::Repeat(accepted) => return Ok((Vec::new(), accepted)),
        ClientCheck::New(subject) => subject,
    };
    let governance = governance(state)?;
    let request = &command.payload;
    let tracked = state.intents.get(&request.intent_digest).ok_or(Refusal::UnknownIntent)?;
    // An answer is too late if the intent is decided, if it takes its approvals from an earlier review, or if it is
    // itself a review intent whose approvals a committed landing uses.
    if tracked.stage != IntentStage::Frozen
        || tracked.intent.approved_review().is_some()
        || state.is_in_use(request.intent_digest)
    {
        return Err(Refusal::AlreadySpent);
    }
    if tracked.intent.required_authority_variant != redlatch_types::records::AuthorityVariant::Human {
        return Err(Refusal::WrongVariant);
    }
    let approver = &request.approver_subject_id;
    check_approver(governance, &tracked.intent, approver)?;
    usable_keys(governance, &tracked.intent, approver).next().ok_or(Refusal::ApproverExcluded)?;
    let asks_for_itself = subject.person() == approver;
    require(asks_for_itself, Refusal::Unauthorized, Bug::AnybodyAsks)?;
    let open_challenges = state.challenges.values().filter(|challenge| {
        challenge.binding.intent_digest == request.intent_digest && challenge.approver_subject_id == *approver
    });
    let has_room = open_challenges.clone().count() < CHALLENGES_PER_INTENT_MAX;
    let latest = open_challenges.max_by_key(|it| it.expires_at);
    let challenge = match latest.filter(|challenge| state.records_approvals() && leaves_enough_time(state, challenge)) {
        Some(latest) => {
            let requests = recent_requests(state, &subject.subject_id, latest.id());
            if requests >= CHALLENGES_PER_INTENT_MAX {
                return Err(Refusal::LimitExceeded);
            }
            latest.clone()
        }
        None if has_room => new_challenge(state, &tracked.intent, request),
        None => return Err(Refusal::LimitExceeded),
    };
    let id = challenge.id();
    let event = Event::ChallengeIssued {
        challenge_id: id,
        challenge: Box::new(challenge),
        origination: origination(command, &subject.subject_id),
    };
    Ok((vec![event], Acceptance::ChallengeIssued(id)))
}

/// Whether the challenge leaves enough time to a person who asks now. It does if half of its lifetime remains, or if it
/// expires together with the intent.
fn leaves_enough_time(state: &Authority, challenge: &ApprovalChallenge) -> bool {
    let remaining = challenge.expires_at.saturating_sub(state.clock.state_time);
    let intent = state.intents.get(&challenge.binding.intent_digest);
    let ends_with_intent = intent.is_some_and(|tracked| tracked.intent.expires_at == challenge.expires_at);
    remaining >= CHALLENGE_TTL_MS / 2 || ends_with_intent
}

/// How often a client has lately asked for this challenge. Each request writes a leaf, so a client that asks in a loop
/// must stop until the journal has forgotten some of its requests.
fn recent_requests(state: &Authority, client: &SubjectId, challenge: ChallengeId) -> usize {
    let outcomes = state.idempotency.get(client).into_iter().flatten();
    let issued = Acceptance::ChallengeIssued(challenge);
    outcomes.filter(|(_, it)| it.accepted == issued).count()
}

/// Builds a new challenge. It expires no later than the intent.
fn new_challenge(state: &Authority, intent: &Intent, request: &ChallengeRequest) -> ApprovalChallenge {
    let now = state.clock.state_time;
    ApprovalChallenge {
        binding: CommonBindingSet::of(intent, request.intent_digest),
        audience: intent.audience.clone(),
        action: intent.action,
        payload_digest: intent.action_payload_digest,
        idempotency_key: intent.idempotency_key,
        safety_kernel_digest: intent.safety_kernel_digest,
        approver_subject_id: request.approver_subject_id.clone(),
        canonical_summary: Bytes(summary(intent, &request.intent_digest).into_bytes()),
        nonce: Digest::of_parts(&[
            b"redlatch/v1/challenge-nonce\0",
            &request.nonce.0,
            &state.clock.tick.0.to_be_bytes(),
        ]),
        issued_at: now,
        expires_at: (now + CHALLENGE_TTL_MS).min(intent.expires_at),
    }
}

/// The person's unrevoked keys that may decide this action and are of a kind that the kernel allows.
fn usable_keys<'a>(
    governance: &'a Governance,
    intent: &'a Intent,
    approver: &'a SubjectId,
) -> impl Iterator<Item = &'a EnrolledKey> {
    governance
        .human_keys
        .values()
        .map(|enrolled| &enrolled.key)
        .filter(move |key| key.subject_id == *approver && may_approve(governance, intent, key))
}

/// Whether enough persons could still approve the intent without the `decliners`. Stopped persons do not count.
pub(super) fn can_be_approved(
    state: &Authority,
    governance: &Governance,
    intent: &Intent,
    decliners: &BTreeSet<&SubjectId>,
) -> bool {
    let able = able_persons(governance, intent);
    let remaining = able
        .difference(decliners)
        .filter(|person| fence(state, PositiveAct::Consent { subject: person, intent: Some(intent) }).is_ok());
    GroupTally::of(governance, intent, &Vec::from_iter(remaining.copied())).is_complete()
}

/// Decides the intent if enough persons approved. Each person counts once.
pub(super) fn decide(
    state: &Authority,
    governance: &Governance,
    tracked: &TrackedIntent,
    submitted: &HumanAuthorization,
) -> Result<VariantDecision, Refusal> {
    let mut approvals = if state.records_approvals() {
        recorded::approvals(state, governance, tracked, submitted)?
    } else {
        check_submitted(state, governance, tracked, submitted)?
    };
    let challenge_ids = approvals.iter().map(|it| it.record.challenge_id).collect();
    approvals.sort_by(|a, b| a.person.cmp(&b.person));
    let persons: BTreeSet<&SubjectId> = approvals.iter().map(|it| &it.person).collect();
    let mut counted = Vec::from_iter(approvals.iter().map(|it| &it.person));
    if !Bug::PersonCountsTwice.planted() {
        counted.dedup();
    }
    if !GroupTally::of(governance, &tracked.intent, &counted).is_complete() {
        return Err(Refusal::InsufficientQuorum);
    }
    let decision = HumanDecision {
        binding: CommonBindingSet::of(&tracked.intent, submitted.intent_digest),
        challenge_ids,
        human_approval_digests: approvals.iter().map(|it| it.record.digest()).collect(),
        approvers: persons.into_iter().cloned().collect(),
        issued_at: state.clock.state_time,
        expires_at: submitted.green.record().expires_at,
    };
    let approval_records = approvals.iter().map(|it| it.record.clone()).collect();
    Ok(VariantDecision {
        decision_digest: decision.digest(),
        basis: DecisionBasis::Human { decision: Box::new(decision), approvals: approval_records },
    })
}

pub(super) struct PersonApproval<'a> {
    pub(super) person: SubjectId,
    pub(super) record: &'a HumanApproval,
}

/// An approval or a decline that would count now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValidAnswer {
    /// The intent that the answer is about.
    pub intent: IntentDigest,
    /// The person who answers.
    pub person: SubjectId,
}

/// Checks and returns the approvals that the command itself contains, as it does while the journal does not record
/// approvals. They must be sorted by challenge id, and one invalid approval refuses the whole command.
fn check_submitted<'a>(
    state: &Authority,
    governance: &Governance,
    tracked: &TrackedIntent,
    submitted: &'a HumanAuthorization,
) -> Result<Vec<PersonApproval<'a>>, Refusal> {
    let are_sorted = submitted.approvals.windows(2).all(|w| w[0].record().challenge_id < w[1].record().challenge_id);
    if !are_sorted {
        return Err(Refusal::NotCanonical);
    }
    let with_person = |approval: &'a SignedApproval| {
        let digest = submitted.intent_digest;
        let person = check_challenge_answer(state, governance, tracked, digest, approval, None)?;
        Ok(PersonApproval { person, record: approval.record() })
    };
    submitted.approvals.iter().map(with_person).collect()
}

/// Checks whether an approval would count now. The command that records the approval or decides with it checks it
/// again.
///
/// # Errors
/// The [`Refusal`] that a decision with this approval would get.
pub fn check_approval(state: &Authority, approval: &SignedApproval) -> Result<ValidAnswer, Refusal> {
    let decline_reason = None;
    check_answer(state, approval, decline_reason)
}

/// Checks whether an approval, or a decline with this reason, would count now.
pub(super) fn check_answer(
    state: &Authority,
    assertion: &SignedApproval,
    decline_reason: Option<&Text>,
) -> Result<ValidAnswer, Refusal> {
    let governance = governance(state)?;
    let challenge = state.challenges.get(&assertion.record().challenge_id).ok_or(Refusal::UnknownChallenge)?;
    let digest = challenge.binding.intent_digest;
    let tracked = state.intents.get(&digest).ok_or(Refusal::UnknownIntent)?;
    if tracked.stage != IntentStage::Frozen || state.is_in_use(digest) {
        return Err(Refusal::AlreadySpent);
    }
    let person = check_challenge_answer(state, governance, tracked, digest, assertion, decline_reason)?;
    Ok(ValidAnswer { intent: digest, person })
}

/// Checks that an assertion answers an open challenge for exactly this intent, with a usable key of the person who was
/// asked. Returns that person. `decline_reason` is `None` for an approval.
fn check_challenge_answer(
    state: &Authority,
    governance: &Governance,
    tracked: &TrackedIntent,
    digest: IntentDigest,
    assertion: &SignedApproval,
    decline_reason: Option<&Text>,
) -> Result<SubjectId, Refusal> {
    let record = assertion.record();
    let challenge = state.challenges.get(&record.challenge_id).ok_or(Refusal::UnknownChallenge)?;
    if state.clock.state_time >= challenge.expires_at {
        return Err(Refusal::Expired);
    }
    let is_for_this_intent = challenge.binding == CommonBindingSet::of(&tracked.intent, digest);
    require(is_for_this_intent, Refusal::CandidateMismatch, Bug::ApprovalServesAnyIntent)?;
    let enrolled = governance.human_keys.get(&record.key_id).ok_or(Refusal::BadAssertion)?;
    let person = &challenge.approver_subject_id;
    let is_own_key = enrolled.key.subject_id == *person && enrolled.key.public_key == record.public_key;
    require(is_own_key, Refusal::BadAssertion, Bug::KeyOfAnybody)?;
    check_approver(governance, &tracked.intent, person)?;
    if !may_approve(governance, &tracked.intent, &enrolled.key) {
        return Err(Refusal::ApproverExcluded);
    }
    if !Bug::ClaimsUnchecked.planted() {
        let expected = to_sign(governance, challenge, decline_reason);
        check_assertion(state, governance, &expected, enrolled, assertion)?;
    }
    Ok(person.clone())
}
