//! Counts votes: which ones count, how many approve, and from how many failure domains.
//!
//! A seal is the digest of a signed vote. The seal sheet lists the seals that count, and a vote is
//! opened when its verifier has revealed it. Votes are counted by vote key, so none counts twice.
//! These are pure functions.

use std::collections::BTreeSet;

use minicbor::{Decode, Encode};
use redlatch_types::records::{
    CountedVote, IndependenceRule, Intent, SafetyKernel, SealList, VerifierVote, VoteVerdict,
};
use redlatch_types::{IntentDigest, Signed, SubjectId, VerifierId};

use crate::missing::MissingApprovals;
use crate::terms::Terms;

/// Number of verifiers that share the quorum's key.
pub const MEMBERS: u16 = 4;
/// Number of members that sign together. It is a constant, like `MEMBERS`, so that no request can change it.
pub const THRESHOLD: u16 = 3;
/// The minimum number of lines of a seal sheet. Each line is one voter with its seal.
pub const SHEET_LINES_MIN: usize = 3;

/// The required number of approvals and failure domains: the constitution's numbers, but never less than the kernel's
/// minimums.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Floors {
    /// Required approvals.
    pub threshold: u64,
    /// Required failure domains among the approvals.
    pub domains: u64,
}

impl Floors {
    /// The stricter values of kernel and constitution.
    pub fn of(kernel: &SafetyKernel, spec: &IndependenceRule) -> Floors {
        Floors {
            threshold: spec.quorum_threshold.max(kernel.minimum_quorum_threshold),
            domains: spec.minimum_failure_domains.max(kernel.minimum_failure_domains),
        }
    }
}

/// Three of the four verifiers, which sign together. The value is the identifier of the verifier that is left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct Subset(#[n(0)] u16);

impl Subset {
    /// All four subsets, in the order of the member that is left out.
    pub const ALL: [Subset; 4] = [Subset(1), Subset(2), Subset(3), Subset(4)];

    /// All members except `identifier`. `None` if there is no such member.
    pub fn without(identifier: u16) -> Option<Subset> {
        Subset::ALL.into_iter().find(|s| s.0 == identifier)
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
    pub fn of_member(identifier: u16) -> impl Iterator<Item = Subset> {
        Subset::ALL.into_iter().filter(move |s| s.contains(identifier))
    }
}

/// Why votes do not make a decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TallyFault {
    /// The sheet is not a sorted set of at least three verifiers, or belongs to another intent.
    #[error("the seal list is not a sorted set of at least three seals for this intent")]
    BadSheet,
    /// The voter's enrolled key did not sign a vote, or the vote belongs to another organism.
    #[error("a vote is not signed with its voter's enrolled key")]
    Unauthorized,
    /// A vote belongs to another intent, is not on the sheet, or appears twice.
    #[error("a vote is not on the seal list, belongs to another intent, or appears twice")]
    NotOfTheSheet,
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

/// Checks a sheet without its votes. It must be for this intent, be a sorted set, and list at least three voters, all
/// in the roster. Its seals must be distinct, because a repeated seal is a copy of another verifier's vote.
pub fn check_sheet(terms: &Terms, intent: IntentDigest, sheet: &SealList) -> Result<(), TallyFault> {
    let seals: BTreeSet<_> = sheet.seals.iter().map(|l| &l.seal).collect();
    let is_valid = sheet.intent_digest == intent
        && sheet.is_sorted_set()
        && sheet.seals.len() >= SHEET_LINES_MIN
        && seals.len() == sheet.seals.len()
        && sheet.seals.iter().all(|l| terms.roster().verifier(&l.verifier_id).is_some());
    if !is_valid {
        return Err(TallyFault::BadSheet);
    }
    Ok(())
}

/// Counts the opened votes of the sheet. Each must be signed with its voter's enrolled key, and
/// each must have a different voter. Returns them in ascending order of voter. `votes` need not cover the
/// whole sheet, because the decision lists the seals that stayed unopened.
///
/// # Errors
/// [`TallyFault`] with the first fault. No vote counts then.
pub fn count(
    terms: &Terms,
    intent: &Intent,
    digest: IntentDigest,
    sheet: &SealList,
    votes: &[Signed<VerifierVote>],
) -> Result<Vec<CountedVote>, TallyFault> {
    check_sheet(terms, digest, sheet)?;
    let mut counted: Vec<CountedVote> = Vec::new();
    let mut keys = BTreeSet::new();
    for vote in votes {
        let line = count_one(terms, intent, digest, sheet, vote)?;
        if !keys.insert(*vote.key()) {
            return Err(TallyFault::NotOfTheSheet);
        }
        counted.push(line);
    }
    counted.sort();
    Ok(counted)
}

/// Checks one opened vote against the sheet, the roster and the intent. Returns the vote as the decision lists it.
pub fn count_one(
    terms: &Terms,
    intent: &Intent,
    digest: IntentDigest,
    sheet: &SealList,
    vote: &Signed<VerifierVote>,
) -> Result<CountedVote, TallyFault> {
    let record = vote.record();
    let verifier = terms
        .roster()
        .verifier_by_vote_key(vote.key())
        .filter(|v| v.verifier_id == record.verifier_id && *vote.scope() == terms.scope())
        .ok_or(TallyFault::Unauthorized)?;
    let is_on_sheet = sheet.seal_of(&record.verifier_id) == Some(&vote.digest());
    if record.intent_digest != digest || !is_on_sheet {
        return Err(TallyFault::NotOfTheSheet);
    }
    let key_epoch = terms.quorum_key().map(|k| k.epoch);
    if record.roster_epoch != terms.roster().roster_epoch || Some(record.quorum_key_epoch) != key_epoch {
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

/// Checks that the counted votes meet the floors.
pub fn check_floors(floors: Floors, counted: &[CountedVote]) -> Result<(), TallyFault> {
    let approvals = approving(counted).map(|v| (&v.verifier_id, &v.failure_domain));
    match MissingApprovals::of(floors, approvals) {
        missing if missing.approvals > 0 => Err(TallyFault::InsufficientQuorum),
        missing if missing.domains > 0 => Err(TallyFault::InsufficientIndependence),
        _ => Ok(()),
    }
}

fn approving(counted: &[CountedVote]) -> impl Iterator<Item = &CountedVote> {
    counted.iter().filter(|v| v.verdict == VoteVerdict::Approve)
}

/// The subsets that may sign: three approvers from three failure domains, or from fewer if the
/// floors allow it. This judges only the signers. [`check_floors`] checks whether all counted votes together decide.
pub fn signing_subsets(terms: &Terms, counted: &[CountedVote]) -> Vec<Subset> {
    Subset::ALL.into_iter().filter(|s| may_sign(terms, counted, *s)).collect()
}

/// Whether all three members of `subset` approved, and come from enough failure domains.
pub fn may_sign(terms: &Terms, counted: &[CountedVote], subset: Subset) -> bool {
    let approvals: Vec<&CountedVote> = subset
        .members()
        .into_iter()
        .filter_map(|i| terms.by_identifier(i))
        .filter_map(|v| approving(counted).find(|c| c.verifier_id == v.verifier_id))
        .collect();
    let domains: BTreeSet<_> = approvals.iter().map(|v| &v.failure_domain).collect();
    let are_independent = (domains.len() as u64) >= terms.floors().domains.min(u64::from(THRESHOLD));
    approvals.len() == usize::from(THRESHOLD) && are_independent
}

#[cfg(test)]
mod tests;
