//! Computes how many approvals and failure domains a decision still needs, and which verifiers may be down without
//! blocking decisions.

use std::collections::BTreeSet;
use std::fmt;

use redlatch_types::records::RosterVerifier;
use redlatch_types::{FailureDomain, VerifierId};

use crate::tally::QuorumMinimums;

/// How far a set of approvals is from a decision.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MissingApprovals {
    /// Number of missing approvals.
    pub approvals: u64,
    /// Number of missing failure domains among the approvals.
    pub domains: u64,
}

impl MissingApprovals {
    /// Computes what is still missing if these verifiers approve. A verifier that is listed twice counts once.
    pub fn of<'a>(
        minimums: QuorumMinimums,
        approving: impl IntoIterator<Item = (&'a VerifierId, &'a FailureDomain)>,
    ) -> MissingApprovals {
        let (verifiers, domains): (BTreeSet<_>, BTreeSet<_>) = approving.into_iter().unzip();
        MissingApprovals {
            approvals: minimums.threshold.saturating_sub(verifiers.len() as u64),
            domains: minimums.domains.saturating_sub(domains.len() as u64),
        }
    }

    /// Whether nothing is missing.
    pub fn is_none(self) -> bool {
        self == MissingApprovals::default()
    }
}

/// Which verifiers may be down while the others can still decide.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tolerance {
    /// Any one of these may be down.
    pub spare: Vec<VerifierId>,
    /// Without any one of these no decision is possible.
    pub needed: Vec<VerifierId>,
    /// What is missing even if all verifiers approve. Usually nothing.
    pub missing: MissingApprovals,
}

impl Tolerance {
    /// The tolerance of these verifiers under these minimums.
    pub fn of(verifiers: &[RosterVerifier], minimums: QuorumMinimums) -> Tolerance {
        let missing_without = |absent: Option<&VerifierId>| {
            let present = verifiers.iter().filter(|it| Some(&it.verifier_id) != absent);
            MissingApprovals::of(minimums, present.map(|verifier| (&verifier.verifier_id, &verifier.failure_domain)))
        };
        let names = verifiers.iter().map(|it| it.verifier_id.clone());
        let (spare, needed) = names.partition(|name| missing_without(Some(name)).is_none());
        Tolerance { spare, needed, missing: missing_without(None) }
    }
}

impl fmt::Display for Tolerance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = |verifiers: &[VerifierId], separator: &str| {
            let names: Vec<&str> = verifiers.iter().map(VerifierId::as_str).collect();
            names.join(separator)
        };
        if !self.missing.is_none() {
            write!(f, "nothing can be decided: the verifiers lack {}", self.missing)
        } else if self.needed.is_empty() {
            f.write_str("any one verifier may be down")
        } else if self.spare.is_empty() {
            f.write_str("no verifier may be down: all of them are needed")
        } else {
            let spare = names(&self.spare, " and ");
            let needed = names(&self.needed, " or ");
            write!(f, "only one of {spare} may be down; without {needed} nothing is decided")
        }
    }
}

impl fmt::Display for MissingApprovals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = |n: u64, one: &str, many: &str| match n {
            0 => None,
            1 => Some(format!("1 {one}")),
            n => Some(format!("{n} {many}")),
        };
        let approvals = count(self.approvals, "approval", "approvals");
        let domains = count(self.domains, "failure domain", "failure domains");
        match (approvals, domains) {
            (Some(approvals), Some(domains)) => write!(f, "{approvals} and {domains}"),
            (Some(one), None) | (None, Some(one)) => f.write_str(&one),
            (None, None) => f.write_str("nothing"),
        }
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::{Digest, SigningKey};

    use super::*;

    const KERNEL: QuorumMinimums = QuorumMinimums { threshold: 3, domains: 3 };

    fn four(domains: [&str; 4]) -> Vec<RosterVerifier> {
        let verifier = |(number, domain): (u8, &str)| RosterVerifier {
            verifier_id: format!("v{number}").parse().expect("a name"),
            identifier: number.into(),
            failure_domain: domain.parse().expect("a name"),
            vote_key: SigningKey::from_seed([number; 32]).public_key(),
            witness_key: SigningKey::from_seed([10 + number; 32]).public_key(),
            builds_digest: Digest::ZERO,
            policy_digest: Digest::ZERO,
            admission: None,
        };
        (1..).zip(domains).map(verifier).collect()
    }

    #[test]
    fn shows_which_verifiers_may_be_down() {
        let stricter = QuorumMinimums { threshold: 3, domains: 4 };
        let cases = [
            (["a", "b", "c", "d"], KERNEL, "any one verifier may be down"),
            (["a", "b", "a", "c"], KERNEL, "only one of v1 and v3 may be down; without v2 or v4 nothing is decided"),
            (["a", "a", "b", "b"], KERNEL, "nothing can be decided: the verifiers lack 1 failure domain"),
            (["a", "a", "a", "a"], KERNEL, "nothing can be decided: the verifiers lack 2 failure domains"),
            (["a", "b", "c", "d"], stricter, "no verifier may be down: all of them are needed"),
        ];
        for (domains, minimums, text) in cases {
            let tolerance = Tolerance::of(&four(domains), minimums);
            assert_eq!(tolerance.to_string(), text, "{domains:?}");
        }
    }

    #[test]
    fn counts_missing_approvals_and_domains_once_per_verifier() {
        let verifiers = four(["a", "a", "b", "c"]);
        let lack = |approving: &[usize]| {
            let approving = approving.iter().map(|at| &verifiers[*at]);
            let approving = approving.map(|it| (&it.verifier_id, &it.failure_domain));
            MissingApprovals::of(KERNEL, approving).to_string()
        };
        assert_eq!(lack(&[]), "3 approvals and 3 failure domains");
        assert_eq!(lack(&[0, 0, 1]), "1 approval and 2 failure domains");
        assert_eq!(lack(&[0, 1, 2]), "1 failure domain");
        assert_eq!(lack(&[2, 3]), "1 approval and 1 failure domain");
        assert_eq!(lack(&[0, 2, 3]), "nothing");
    }
}
