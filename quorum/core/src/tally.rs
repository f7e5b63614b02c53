//! Counts votes: which ones count, how many approve, and from how many failure domains.
//!
//! Votes are counted by vote key, so none counts twice.
//! These are pure functions.

use std::collections::BTreeSet;

use minicbor::{Decode, Encode};
use redlatch_types::records::{
    CountedVote, IndependenceRule, Intent, SafetyKernel, SealList, VerifierVote, VoteVerdict,
};
use redlatch_types::{IntentDigest, Signed, SubjectId, VerifierId};

use crate::missing::MissingApprovals;
use crate::rules::BallotRules;

/// Number of verifiers that share the quorum's key.
pub const MEMBERS: u16 = 4;
/// Number of members that sign together. It is a constant, like `MEMBERS`, so that no request can change it.
pub const THRESHOLD: u16 = 3;
/// The minimum number of lines of a seal list. Each line is one voter with its seal.
pub const LISTED_SEALS_MIN: usize = 3;

/// The required number of approvals and failure domains: the constitution's numbers, but never less than the kernel's
/// minimums.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QuorumMinimums {
    /// Required approvals.
    pub threshold: u64,
    /// Required failure domains among the approvals.
    pub domains: u64,
}

impl QuorumMinimums {
    /// The stricter values of kernel and constitution.
    pub fn of(kernel: &SafetyKernel, spec: &IndependenceRule) -> QuorumMinimums {
        QuorumMinimums {
            threshold: spec.quorum_threshold.max(kernel.minimum_quorum_threshold),
            domains: spec.minimum_failure_domains.max(kernel.minimum_failure_domains),
        }
    }
}

/// Three of the four verifiers, which sign together. The value is the identifier of the verifier that is left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct SignerSubset(#[n(0)] u16);

impl SignerSubset {
    /// All four subsets, in the order of the member that is left out.
    pub const ALL: [SignerSubset; 4] = [SignerSubset(1), SignerSubset(2), SignerSubset(3), SignerSubset(4)];

    /// All members except `identifier`. `None` if there is no such member.
    pub fn without(identifier: u16) -> Option<SignerSubset> {
        SignerSubset::ALL.into_iter().find(|s| s.0 == identifier)
    }

    /// The members' identifiers, in ascending order. A subset from the wire may contain a number outside 1 to 4.
    /// It then leaves no verifier out, and has four members. So every caller must check that there are three.
    pub fn members(self) -> Vec<u16> {
        (1..=MEMBERS).filter(|i| *i != self.0).collect()
    }

    /// Whether `identifier` is one of the three.
    pub fn contains(self, identifier: u16) -> bool {
        self.members().contains(&identifier)
    }

    /// The three subsets that `identifier` belongs to.
    pub fn of_member(identifier: u16) -> impl Iterator<Item = SignerSubset> {
        SignerSubset::ALL.into_iter().filter(move |s| s.contains(identifier))
    }
}

/// Why votes do not make a decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TallyFault {
    /// The seal list is not a sorted set of at least three verifiers, or belongs to another intent.
    #[error("the seal list is not a sorted set of at least three seals for this intent")]
    BadSealList,
    /// The voter's enrolled key did not sign a vote, or the vote belongs to another organism.
    #[error("a vote is not signed with its voter's enrolled key")]
    Unauthorized,
    /// A vote belongs to another intent, is not on the seal list, or appears twice.
    #[error("a vote is not on the seal list, belongs to another intent, or appears twice")]
    NotOnSealList,
    /// A vote names a roster or quorum key that is not in force.
    #[error("a vote names another roster or quorum key")]
    StaleRoster,
    /// The voter has a role in the intent.
    #[error("a voter has a role in the intent")]
    SelfAuthorization,
    /// There are too few approvals.
    #[error("too few verifiers approve")]
    InsufficientQuorum,
    /// The approvals come from too few failure domains.
    #[error("the approvals come from too few failure domains")]
    InsufficientIndependence,
}

/// Whether this verifier may not vote, because it has a role in the intent.
pub fn is_excluded(intent: &Intent, verifier: &VerifierId) -> bool {
    intent.involves(&SubjectId(verifier.0.clone()))
}

/// Checks a seal list without its votes. It must be for this intent, be a sorted set, and list at least three voters,
/// all in the roster. Its seals must be distinct, because a repeated seal is a copy of another verifier's vote.
pub fn check_seal_list(rules: &BallotRules, intent: IntentDigest, seal_list: &SealList) -> Result<(), TallyFault> {
    let seals: BTreeSet<_> = seal_list.seals.iter().map(|l| &l.seal).collect();
    let is_valid = seal_list.intent_digest == intent
        && seal_list.is_sorted_set()
        && seal_list.seals.len() >= LISTED_SEALS_MIN
        && seals.len() == seal_list.seals.len()
        && seal_list.seals.iter().all(|l| rules.roster().verifier(&l.verifier_id).is_some());
    if !is_valid {
        return Err(TallyFault::BadSealList);
    }
    Ok(())
}

/// Counts the opened votes of the seal list. Each must be signed with its voter's enrolled key, and
/// each must have a different voter. Returns them in ascending order of voter. `votes` need not cover the
/// whole seal list, because the decision lists the seals that stayed unopened.
///
/// # Errors
/// [`TallyFault`] with the first fault. No vote counts then.
pub fn count(
    rules: &BallotRules,
    intent: &Intent,
    digest: IntentDigest,
    seal_list: &SealList,
    votes: &[Signed<VerifierVote>],
) -> Result<Vec<CountedVote>, TallyFault> {
    check_seal_list(rules, digest, seal_list)?;
    let mut counted: Vec<CountedVote> = Vec::new();
    let mut keys = BTreeSet::new();
    for vote in votes {
        let line = count_one(rules, intent, digest, seal_list, vote)?;
        if !keys.insert(*vote.key()) {
            return Err(TallyFault::NotOnSealList);
        }
        counted.push(line);
    }
    counted.sort();
    Ok(counted)
}

/// Checks one opened vote against the seal list, the roster and the intent. Returns the vote as the decision lists it.
pub fn count_one(
    rules: &BallotRules,
    intent: &Intent,
    digest: IntentDigest,
    seal_list: &SealList,
    vote: &Signed<VerifierVote>,
) -> Result<CountedVote, TallyFault> {
    let record = vote.record();
    let verifier = rules
        .roster()
        .verifier_by_vote_key(vote.key())
        .filter(|v| v.verifier_id == record.verifier_id && *vote.scope() == rules.scope())
        .ok_or(TallyFault::Unauthorized)?;
    let is_listed = seal_list.seal_of(&record.verifier_id) == Some(&vote.digest());
    if record.intent_digest != digest || !is_listed {
        return Err(TallyFault::NotOnSealList);
    }
    let key_epoch = rules.quorum_key().map(|k| k.epoch);
    if record.roster_epoch != rules.roster().roster_epoch || Some(record.quorum_key_epoch) != key_epoch {
        return Err(TallyFault::StaleRoster);
    }
    if is_excluded(intent, &record.verifier_id) {
        return Err(TallyFault::SelfAuthorization);
    }
    Ok(CountedVote {
        verifier_id: verifier.verifier_id.clone(),
        verdict: record.verdict,
        findings_digest: record.findings_digest,
        failure_domain: verifier.failure_domain.clone(),
        vote_digest: vote.digest(),
    })
}

/// Checks that the counted votes meet the minimums.
pub fn check_minimums(minimums: QuorumMinimums, counted: &[CountedVote]) -> Result<(), TallyFault> {
    let approvals = approving(counted).map(|v| (&v.verifier_id, &v.failure_domain));
    match MissingApprovals::of(minimums, approvals) {
        missing if missing.approvals > 0 => Err(TallyFault::InsufficientQuorum),
        missing if missing.domains > 0 => Err(TallyFault::InsufficientIndependence),
        _ => Ok(()),
    }
}

fn approving(counted: &[CountedVote]) -> impl Iterator<Item = &CountedVote> {
    counted.iter().filter(|v| v.verdict == VoteVerdict::Approve)
}

/// The subsets that may sign: three approvers from three failure domains, or from fewer if the
/// minimums allow it. This judges only the signers. [`check_minimums`] checks whether all counted votes together
/// decide.
pub fn signing_subsets(rules: &BallotRules, counted: &[CountedVote]) -> Vec<SignerSubset> {
    SignerSubset::ALL.into_iter().filter(|s| may_sign(rules, counted, *s)).collect()
}

/// Whether all three members of `subset` approved, and come from enough failure domains.
pub fn may_sign(rules: &BallotRules, counted: &[CountedVote], subset: SignerSubset) -> bool {
    let approvals: Vec<&CountedVote> = subset
        .members()
        .into_iter()
        .filter_map(|i| rules.by_identifier(i))
        .filter_map(|v| approving(counted).find(|c| c.verifier_id == v.verifier_id))
        .collect();
    let domains: BTreeSet<_> = approvals.iter().map(|v| &v.failure_domain).collect();
    let are_independent = (domains.len() as u64) >= rules.minimums().domains.min(u64::from(THRESHOLD));
    approvals.len() == usize::from(THRESHOLD) && are_independent
}

#[cfg(test)]
mod tests;
