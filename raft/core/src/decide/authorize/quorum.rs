//! AGENT_QUORUM: the verifiers decide. Each verifier first publishes the seal (a hash) of its vote, and reveals the
//! vote once the seal list is fixed. The journal checks each vote. Three verifiers also sign the decision record with
//! the quorum's shared key. That signature is only a compact proof: the authority is in the votes.
//!
//! The journal builds the decision record from the state and the votes. The signed record must have the same bytes. So
//! a coordinator cannot get another record signed.

use std::collections::BTreeSet;

use redlatch_types::event::{DecisionBasis, QuorumBasis};
use redlatch_types::limits::GROUP_SIGNERS;
use redlatch_types::records::{
    CommonBindingSet, CountedVote, Intent, QuorumDecision, SealLine, SealList, VerifierVote, VoteVerdict,
};
use redlatch_types::{Canonical, Digest, Envelope, IntentDigest, Refusal, Signed, SubjectId, VerifierId};

use super::VariantDecision;
use crate::admit::QuorumAuthorization;
use crate::authority::{Governance, TrackedIntent};
use crate::guard::{check_scope, require};
use crate::planted::Bug;

/// Decides by the revealed votes of one seal list.
pub(super) fn decide(
    governance: &Governance,
    tracked: &TrackedIntent,
    submitted: &QuorumAuthorization,
) -> Result<VariantDecision, Refusal> {
    let digest = submitted.intent_digest;
    let counted = count_votes(governance, &tracked.intent, digest, submitted)?;
    check_enough_approvals(governance, &counted)?;
    check_signers(&submitted.decision.record().signers, &counted)?;
    let expected = expected_decision(governance, &tracked.intent, digest, submitted, counted)?;
    check_signature(governance, &expected, &submitted.decision)?;
    Ok(VariantDecision {
        decision_digest: submitted.decision.digest(),
        basis: DecisionBasis::Quorum(Box::new(QuorumBasis {
            votes: recorded_votes(&submitted.votes),
            sheet: submitted.seal_list.clone(),
            decision: submitted.decision.envelope().clone(),
        })),
    })
}

/// All votes, dissents included, so that no dissent is missing from the record.
fn recorded_votes(votes: &[Signed<VerifierVote>]) -> Vec<Envelope> {
    let is_recorded =
        |v: &&Signed<VerifierVote>| v.record().verdict == VoteVerdict::Approve || !Bug::DissentHidden.planted();
    let votes = votes.iter().filter(is_recorded);
    votes.map(|v| v.envelope().clone()).collect()
}

/// Whether the list holds distinct seals for this intent, in order, each by a different verifier of the roster. So
/// every missing vote belongs to a verifier that could still reveal it.
fn is_valid_seal_list(governance: &Governance, digest: IntentDigest, seal_list: &SealList) -> bool {
    let seals: BTreeSet<_> = seal_list.seals.iter().map(|line| &line.seal).collect();
    let enrolled = |line: &SealLine| governance.roster.verifier(&line.verifier_id).is_some();
    seal_list.intent_digest == digest
        && seal_list.is_sorted_set()
        && seals.len() == seal_list.seals.len()
        && seal_list.seals.iter().all(enrolled)
}

/// Checks the revealed votes, and returns them sorted. Each vote must be in the seal list, be signed with its voter's
/// enrolled key, and have a different voter. A vote may stay hidden: the decision record then names its seal.
fn count_votes(
    governance: &Governance,
    intent: &Intent,
    digest: IntentDigest,
    submitted: &QuorumAuthorization,
) -> Result<Vec<CountedVote>, Refusal> {
    let seal_list = &submitted.seal_list;
    if !is_valid_seal_list(governance, digest, seal_list) {
        return Err(Refusal::InsufficientQuorum);
    }
    let key_epoch = governance.quorum_key.as_ref().map(|k| k.epoch).ok_or(Refusal::StaleRoster)?;
    let mut voters = BTreeSet::new();
    let mut counted = Vec::new();
    for vote in &submitted.votes {
        let counted_vote = count_vote(governance, vote)?;
        let record = vote.record();
        if record.intent_digest != digest {
            return Err(Refusal::InsufficientQuorum);
        }
        if record.roster_epoch != governance.roster.roster_epoch || record.quorum_key_epoch != key_epoch {
            return Err(Refusal::StaleRoster);
        }
        // Only votes of this one seal list count, each exactly as it was sealed. So no verifier
        // can vote after seeing another vote.
        let sealed = seal_list.seal_of(&record.verifier_id) == Some(&vote.digest());
        require(sealed, Refusal::InsufficientQuorum, Bug::VotesOutsideTheSheet)?;
        // Proposer, executor and promotion target do not vote.
        let voter: SubjectId = SubjectId(record.verifier_id.0.clone());
        if intent.involves(&voter) {
            return Err(Refusal::SelfAuthorization);
        }
        if !voters.insert(record.verifier_id.clone()) {
            return Err(Refusal::InsufficientQuorum);
        }
        counted.push(counted_vote);
    }
    counted.sort();
    Ok(counted)
}

fn count_vote(governance: &Governance, vote: &Signed<VerifierVote>) -> Result<CountedVote, Refusal> {
    check_scope(governance, vote.scope())?;
    let record = vote.record();
    let verifier = governance
        .roster
        .verifier_by_vote_key(vote.key())
        .filter(|v| v.verifier_id == record.verifier_id)
        .ok_or(Refusal::Unauthorized)?;
    Ok(CountedVote {
        verifier_id: verifier.verifier_id.clone(),
        verdict: record.verdict,
        findings_digest: record.findings_digest,
        failure_domain: verifier.failure_domain.clone(),
        vote_digest: vote.digest(),
    })
}

/// Checks that there are enough approvals, from enough failure domains. The constitution sets both numbers, and the
/// kernel sets a minimum for each.
fn check_enough_approvals(governance: &Governance, counted: &[CountedVote]) -> Result<(), Refusal> {
    let spec = &governance.constitution.independence_spec;
    let kernel = &governance.kernel;
    let threshold = spec.quorum_threshold.max(kernel.minimum_quorum_threshold);
    let domains = spec.minimum_failure_domains.max(kernel.minimum_failure_domains);
    let approvals: Vec<_> = counted.iter().filter(|v| v.verdict == VoteVerdict::Approve).collect();
    let enough = approvals.len() as u64 >= threshold;
    require(enough, Refusal::InsufficientQuorum, Bug::ThresholdUnchecked)?;
    let distinct: BTreeSet<_> = approvals.iter().map(|v| &v.failure_domain).collect();
    let independent = distinct.len() as u64 >= domains;
    require(independent, Refusal::InsufficientIndependence, Bug::DomainsUnchecked)
}

/// Refuses a decision unless its three signers approved. An Ed25519 signature does not show who
/// made it. So the record names the signers, and a verifier signs only a record that names it.
fn check_signers(signers: &[VerifierId], counted: &[CountedVote]) -> Result<(), Refusal> {
    let approved = |signer: &VerifierId| {
        let mut votes = counted.iter();
        votes.any(|v| v.verifier_id == *signer && v.verdict == VoteVerdict::Approve)
    };
    let are_three_sorted = signers.len() == GROUP_SIGNERS && signers.windows(2).all(|pair| pair[0] < pair[1]);
    let all_approved = are_three_sorted && signers.iter().all(approved);
    require(all_approved, Refusal::InsufficientQuorum, Bug::ThresholdUnchecked)
}

/// Builds the decision record that follows from these votes and this state.
fn expected_decision(
    governance: &Governance,
    intent: &Intent,
    digest: IntentDigest,
    submitted: &QuorumAuthorization,
    counted: Vec<CountedVote>,
) -> Result<QuorumDecision, Refusal> {
    let spec = &governance.constitution.independence_spec;
    let key = governance.quorum_key.as_ref().ok_or(Refusal::StaleRoster)?;
    let executor = intent.executor_subject_id.clone().ok_or(Refusal::Unauthorized)?;
    Ok(QuorumDecision {
        binding: CommonBindingSet::of(intent, digest),
        executor_subject_id: executor,
        four_verifier_principals: spec.four_voting_verifier_principals.iter().map(|s| s.verifier_id.clone()).collect(),
        unopened_seals: submitted.seal_list.unopened(&counted),
        signed_votes_dissents: counted,
        sentinel_verdict_digest: submitted.green.digest(),
        evidence_rollout_rollback_digest: intent.metric_evidence_rollout_rollback_digest,
        quorum_threshold: spec.quorum_threshold,
        minimum_failure_domains: spec.minimum_failure_domains,
        quorum_policy_digest: governance.quorum_policy_digest(),
        independence_spec_digest: spec.digest(),
        applicable_grant_id: intent.applicable_grant_id.ok_or(Refusal::Unauthorized)?,
        applicable_grant_digest: intent.applicable_grant_digest.ok_or(Refusal::Unauthorized)?,
        seal_sheet_digest: submitted.seal_list.digest(),
        roster_epoch: governance.roster.roster_epoch,
        quorum_key_epoch: key.epoch,
        expires_at: submitted.green.record().expires_at,
        signers: submitted.decision.record().signers.clone(),
    })
}

/// Checks that the signed record equals the rebuilt one, and that the quorum's key signed it.
fn check_signature(
    governance: &Governance,
    expected: &QuorumDecision,
    submitted: &Signed<QuorumDecision>,
) -> Result<(), Refusal> {
    check_scope(governance, submitted.scope())?;
    let same = submitted.digest() == Digest::of(&expected.to_canonical());
    require(same, Refusal::CandidateMismatch, Bug::DecisionBelieved)?;
    let key = governance.quorum_key.as_ref().ok_or(Refusal::StaleRoster)?;
    if submitted.key() != &key.group_key {
        return Err(Refusal::InsufficientQuorum);
    }
    Ok(())
}
