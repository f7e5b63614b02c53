//! Builds the record of a quorum's decision. Coordinator, verifiers and journal build the same
//! bytes.
//!
//! A coordinator sends the votes, the seal list and the sentinel's GREEN, but never
//! the record itself. Each verifier checks these inputs, builds the record from them, and signs only that. So a
//! coordinator cannot make the verifiers sign a different record. The journal has its own code for this rule and
//! compares the bytes.

use redlatch_types::limits::VERDICT_TTL_MS_MAX;
use redlatch_types::records::{
    CommonBindingSet, CountedVote, Intent, QuorumDecision, SealList, SentinelVerdict, VerdictKind,
};
use redlatch_types::sign::{Record, preimage};
use redlatch_types::{Bytes, Canonical, Digest, Envelope, IntentDigest, Signature, Signed};

use crate::rules::BallotRules;
use crate::tally::SignerSubset;

/// The intent on which a ballot decides.
#[derive(Debug, Clone, Copy)]
pub struct BallotIntent<'a> {
    /// The frozen intent.
    pub intent: &'a Intent,
    /// Its digest.
    pub digest: IntentDigest,
    /// State time of the freeze.
    pub frozen_at: u64,
}

/// The verdict is not a valid GREEN for this decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("there is no valid GREEN of the sentinel about this intent")]
pub struct NoGreen;

/// Checks that `green` is a GREEN of the sentinel in the roster, about exactly this intent,
/// and not expired at `now` (state time in milliseconds).
///
/// A verifier's state time may lag behind the journal's. So this check accepts a GREEN that was
/// issued after `now`. The journal itself refuses a GREEN that was issued after its own state time.
///
/// # Errors
/// [`NoGreen`] for anything else, WITHHELD included.
pub fn check_green(
    rules: &BallotRules,
    ballot_intent: BallotIntent<'_>,
    now: u64,
    green: &Signed<SentinelVerdict>,
) -> Result<(), NoGreen> {
    let sentinel = &rules.roster().sentinel;
    let verdict = green.record();
    let intent = ballot_intent.intent;
    let is_by_sentinel = green.key() == &sentinel.key && *green.scope() == rules.scope();
    let is_about_intent = verdict.verdict == VerdictKind::Green
        && verdict.intent_digest == ballot_intent.digest
        && verdict.intent_core_ref == ballot_intent.digest
        && verdict.intent_canonicalization_version == intent.intent_canonicalization_version
        && verdict.sentinel_identity_key_binary_policy_digest == sentinel.pin_digest()
        && verdict.metric_evidence_rollback_digest == intent.metric_evidence_rollout_rollback_digest
        && verdict.risk_scope_digest == intent.risk_scope_digest
        && verdict.candidate_digest == intent.candidate_digest
        && verdict.constitution_epoch == intent.constitution_epoch
        && verdict.autonomy_epoch == intent.autonomy_epoch;
    let is_in_time = verdict.issued_at >= ballot_intent.frozen_at
        && verdict.expires_at > now
        && verdict.expires_at.checked_sub(verdict.issued_at).is_some_and(|lifetime| lifetime <= VERDICT_TTL_MS_MAX);
    if !is_by_sentinel || !is_about_intent || !is_in_time {
        return Err(NoGreen);
    }
    Ok(())
}

/// The decision record for these counted votes. `subset` names the three verifiers that sign it.
/// `None` if the quorum has no key, or the intent names no executor or no grant.
pub fn build_decision(
    rules: &BallotRules,
    ballot_intent: BallotIntent<'_>,
    green: &Signed<SentinelVerdict>,
    seal_list: &SealList,
    counted: Vec<CountedVote>,
    subset: SignerSubset,
) -> Option<QuorumDecision> {
    let spec = rules.independence();
    let intent = ballot_intent.intent;
    let members = subset.members().into_iter();
    let signers = members.map(|member| Some(rules.by_identifier(member)?.verifier_id.clone()));
    let mut signers = signers.collect::<Option<Vec<_>>>()?;
    signers.sort();
    Some(QuorumDecision {
        binding: CommonBindingSet::of(intent, ballot_intent.digest),
        executor_subject_id: intent.executor_subject_id.clone()?,
        four_verifier_principals: spec.four_voting_verifier_principals.iter().map(|s| s.verifier_id.clone()).collect(),
        unopened_seals: seal_list.unopened(&counted),
        signed_votes_dissents: counted,
        sentinel_verdict_digest: green.digest(),
        evidence_rollout_rollback_digest: intent.metric_evidence_rollout_rollback_digest,
        quorum_threshold: spec.quorum_threshold,
        minimum_failure_domains: spec.minimum_failure_domains,
        quorum_policy_digest: rules.quorum_policy_digest(),
        independence_spec_digest: spec.digest(),
        applicable_grant_id: intent.applicable_grant_id?,
        applicable_grant_digest: intent.applicable_grant_digest?,
        seal_sheet_digest: seal_list.digest(),
        roster_epoch: rules.roster().roster_epoch,
        quorum_key_epoch: rules.quorum_key()?.epoch,
        expires_at: green.record().expires_at,
        signers,
    })
}

/// The bytes that the three verifiers sign together for `decision`.
pub fn message(rules: &BallotRules, decision: &QuorumDecision) -> Vec<u8> {
    let digest = Digest::of(&decision.to_canonical());
    preimage(QuorumDecision::TYPE, &rules.scope(), &digest)
}

/// The decision with the quorum's signature. `None` if the quorum has no key.
pub fn envelope(rules: &BallotRules, decision: &QuorumDecision, signature: Signature) -> Option<Envelope> {
    Some(Envelope {
        scope: rules.scope(),
        key: rules.quorum_key()?.group_key,
        body: Bytes(decision.to_canonical()),
        signature,
    })
}
