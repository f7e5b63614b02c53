//! The reasons for a verifier's vote: what each of its evaluators has found.
//!
//! The vote contains only a digest of the findings. People fetch the findings afterwards. No decision depends on their
//! text.

use minicbor::{Decode, Encode};

use super::ballot::VoteVerdict;
use super::base::Text;
use crate::bytes::Digest;
use crate::codec::Canonical;
use crate::ids::{IntentDigest, KeyEpoch, Name, VerifierId};

/// The result of one evaluator.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct EvaluatorFinding {
    /// Name of the evaluator.
    #[n(0)]
    pub evaluator: Name,
    /// The evaluator's verdict. If one evaluator rejects, the verifier rejects.
    #[n(1)]
    pub verdict: VoteVerdict,
    /// Sentences for people: what the evaluator checked, and every reason to reject.
    #[n(2)]
    pub sentences: Vec<Text>,
    /// Whether the evaluator objects only to the size of the change, so that the queue may ask persons. Not encoded if
    /// false. Below feature level 12 it is always false, and the last sentence begins with `size: ` in that case.
    #[n(3)]
    #[cbor(skip_if = "super::base::is_false")]
    pub is_only_too_large: bool,
}

/// The results of all evaluators of one verifier for one intent.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct EvaluatorFindings {
    /// The intent.
    #[n(0)]
    pub intent_digest: IntentDigest,
    /// The verifier.
    #[n(1)]
    pub verifier_id: VerifierId,
    /// One finding for each evaluator, in the order in which they ran.
    #[n(2)]
    pub findings: Vec<EvaluatorFinding>,
}

impl EvaluatorFindings {
    /// The digest that the vote names.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }

    /// The vote's verdict. It is APPROVE only if there is at least one evaluator and all of them
    /// approve.
    pub fn verdict(&self) -> VoteVerdict {
        let approve = |finding: &EvaluatorFinding| finding.verdict == VoteVerdict::Approve;
        if !self.findings.is_empty() && self.findings.iter().all(approve) {
            VoteVerdict::Approve
        } else {
            VoteVerdict::Reject
        }
    }
}

/// A verifier tells the other verifiers the number of its current boot. They remember the number, so they notice if
/// the verifier's disk was rolled back. Signed with the vote key.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct BootClaim {
    /// The verifier.
    #[n(0)]
    pub verifier_id: VerifierId,
    /// Number of the boot.
    #[n(1)]
    pub generation: u64,
    /// Random value that distinguishes two boots with the same number.
    #[n(2)]
    pub boot: Digest,
    /// Highest epoch of a quorum key of which the verifier holds a share. 0 if it holds none.
    #[n(3)]
    pub key_epoch: KeyEpoch,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(verdicts: &[VoteVerdict]) -> EvaluatorFindings {
        EvaluatorFindings {
            intent_digest: IntentDigest(Digest::of(b"intent")),
            verifier_id: "va".parse().unwrap(),
            findings: verdicts
                .iter()
                .map(|verdict| EvaluatorFinding {
                    evaluator: "git".parse().unwrap(),
                    verdict: *verdict,
                    sentences: vec![Text::lossy("checked")],
                    is_only_too_large: false,
                })
                .collect(),
        }
    }

    #[test]
    fn rejects_without_findings_and_on_one_rejection() {
        use VoteVerdict::{Approve, Reject};
        assert_eq!(findings(&[]).verdict(), Reject);
        assert_eq!(findings(&[Approve, Approve]).verdict(), Approve);
        assert_eq!(findings(&[Approve, Reject]).verdict(), Reject);
        let read = EvaluatorFindings::from_canonical(&findings(&[Approve]).to_canonical());
        assert_eq!(read.unwrap().digest(), findings(&[Approve]).digest());
    }
}
