//! A runner's signed result of a check or a release test, and a client's signed push of a candidate to a git gate.

use std::fmt;

use minicbor::{Decode, Encode};

use super::base::{Text, words};
use super::check::CheckReport;
use crate::bytes::{Bytes, Digest};
use crate::ids::Name;

words! {
    /// The result of the command of a check or release test.
    GateVerdict {
        /// The command finished and succeeded, and its output shows that it checked something.
        1 Passed "passed",
        /// The command failed, was stopped or did not start.
        2 Failed "failed",
        /// The command succeeded, but nothing shows that it checked anything. This counts as a
        /// failure.
        3 NothingChecked "nothing_checked",
        /// The check took far longer than usual, or the runner itself has failed three times on this commit, but not on
        /// its base. In the landing queue, persons then decide. Elsewhere this counts as a failure.
        4 NotRun "not_run",
    }
}

/// The result of one run. Times are milliseconds of the runner's clock.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct GateFindings {
    /// The verdict.
    #[n(0)]
    pub verdict: GateVerdict,
    /// Exit code of the command. `None` if a signal ended it.
    #[n(1)]
    pub exit_code: Option<u64>,
    /// When the command started.
    #[n(2)]
    pub started_at_clock: u64,
    /// When the command ended.
    #[n(3)]
    pub ended_at_clock: u64,
    /// SHA-256 of the command's whole output.
    #[n(4)]
    pub log_digest: Digest,
    /// Number of bytes in that output.
    #[n(5)]
    pub log_bytes: u64,
    /// Sentences for people.
    #[n(6)]
    pub findings: Vec<Text>,
    /// The value that a release test has printed for its metric.
    #[n(7)]
    pub metric: Option<Text>,
}

/// A runner's statement about the result of one command on exactly one candidate. Signed by the
/// runner.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct GateReceipt {
    /// Name of the check or release test.
    #[n(0)]
    pub gate_id: Name,
    /// Version of its definition.
    #[n(1)]
    pub spec_version: Text,
    /// Digest of the test harness and its fixtures. redlatch's runner states the digest of its own build.
    #[n(2)]
    pub harness_fixture_digest: Digest,
    /// Digest of the environment that the command was given.
    #[n(3)]
    pub environment_digest: Digest,
    /// The command.
    #[n(4)]
    pub command: Text,
    /// Verdict and findings.
    #[n(5)]
    pub verdict_and_findings: GateFindings,
    /// Version of the runner's key.
    #[n(6)]
    pub provider_key_version: u64,
    /// Unique id of the receipt.
    #[n(7)]
    pub receipt_id: Digest,
    /// Digest of the repository's name and the commit: [`super::LandPayload::candidate_digest`].
    #[n(8)]
    pub release_candidate_digest: Digest,
    /// Digests of the files that the command created, ascending. A named check with a test report has one
    /// digest: that of its list of tests.
    #[n(9)]
    pub artifact_digests: Vec<Digest>,
    /// When the runner made the receipt, in milliseconds of the runner's clock.
    #[n(10)]
    pub generated_at_clock: u64,
    /// Digests of further evidence, ascending. If the command verifies a mission's contract, one of
    /// them identifies that contract. For a named check with tries, the list has the digest of the commit's tree,
    /// unless an outage has prevented the run.
    #[n(11)]
    pub evidence_refs: Vec<Digest>,
    /// Present if the command is that of a named check.
    #[n(12)]
    pub check: Option<CheckReport>,
}

/// Why a gate receipt is not evidence for a candidate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NoEvidence {
    /// The receipt is for another commit or repository.
    #[error("the gate receipt is for another candidate")]
    OtherCandidate,
    /// The command failed.
    #[error("the gate receipt says that the command failed")]
    Failed,
    /// The command checked nothing, even if the receipt says that it passed.
    #[error("the gate receipt shows nothing that was checked")]
    NothingChecked,
    /// The verdict does not match the other fields.
    #[error("the gate receipt contradicts itself")]
    Contradiction,
}

impl GateReceipt {
    /// Checks that the receipt is evidence that `candidate` passed. The caller must check who
    /// signed the receipt.
    pub fn check(&self, candidate: &Digest) -> Result<(), NoEvidence> {
        let findings = &self.verdict_and_findings;
        if self.release_candidate_digest != *candidate {
            return Err(NoEvidence::OtherCandidate);
        }
        match findings.verdict {
            GateVerdict::Failed | GateVerdict::NotRun => return Err(NoEvidence::Failed),
            GateVerdict::NothingChecked => return Err(NoEvidence::NothingChecked),
            GateVerdict::Passed => {}
        }
        if findings.log_bytes == 0 || self.command.as_str().trim().is_empty() {
            return Err(NoEvidence::NothingChecked);
        }
        let is_consistent = findings.exit_code == Some(0)
            && findings.started_at_clock <= findings.ended_at_clock
            && findings.ended_at_clock <= self.generated_at_clock;
        if !is_consistent {
            return Err(NoEvidence::Contradiction);
        }
        Ok(())
    }
}

/// An enrolled client pushes a candidate commit, or evidence about one, to a git gate. Signed by
/// the client. A repeated push sets the same ref to the same object, so the record needs no nonce.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct CandidatePush {
    /// The repository's name in gates and grants.
    #[n(0)]
    pub repository: Name,
    /// Full object id of the commit, or of the blob with the evidence.
    #[n(1)]
    pub object: Bytes,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::{GitRef, LandPayload};
    use crate::{Canonical, Envelope, OrganismId, SignatureScope, SigningKey};

    fn candidate(commit: u8) -> Digest {
        let land = LandPayload {
            resource: GitRef { repository: "repo".parse().unwrap(), reference: Text::lossy("refs/heads/main") },
            old: Bytes(vec![]),
            new: Bytes(vec![commit; 20]),
        };
        land.candidate_digest()
    }

    fn receipt() -> GateReceipt {
        GateReceipt {
            gate_id: "unit".parse().unwrap(),
            spec_version: Text::lossy("1"),
            harness_fixture_digest: Digest::of(b"harness"),
            environment_digest: Digest::of(b"environment"),
            command: Text::lossy("make test"),
            verdict_and_findings: GateFindings {
                verdict: GateVerdict::Passed,
                exit_code: Some(0),
                started_at_clock: 10,
                ended_at_clock: 20,
                log_digest: Digest::of(b"log"),
                log_bytes: 3,
                findings: vec![],
                metric: None,
            },
            provider_key_version: 1,
            receipt_id: Digest::of(b"id"),
            release_candidate_digest: candidate(1),
            artifact_digests: vec![],
            generated_at_clock: 20,
            evidence_refs: vec![],
            check: None,
        }
    }

    #[test]
    fn a_receipt_serves_its_own_candidate_and_only_if_something_was_checked() {
        assert_eq!(receipt().check(&candidate(1)), Ok(()));
        assert_eq!(receipt().check(&candidate(2)), Err(NoEvidence::OtherCandidate));
        type Change = fn(&mut GateReceipt);
        let changes: [(Change, NoEvidence); 8] = [
            (|r| r.verdict_and_findings.verdict = GateVerdict::Failed, NoEvidence::Failed),
            (|r| r.verdict_and_findings.verdict = GateVerdict::NothingChecked, NoEvidence::NothingChecked),
            (|r| r.verdict_and_findings.log_bytes = 0, NoEvidence::NothingChecked),
            (|r| r.command = Text::lossy("  "), NoEvidence::NothingChecked),
            (|r| r.verdict_and_findings.exit_code = Some(1), NoEvidence::Contradiction),
            (|r| r.verdict_and_findings.exit_code = None, NoEvidence::Contradiction),
            (|r| r.verdict_and_findings.ended_at_clock = 9, NoEvidence::Contradiction),
            (|r| r.generated_at_clock = 19, NoEvidence::Contradiction),
        ];
        for (at, (change, expected)) in changes.into_iter().enumerate() {
            let mut changed = receipt();
            change(&mut changed);
            assert_eq!(changed.check(&candidate(1)), Err(expected), "change {at}");
        }
    }

    #[test]
    fn a_signed_gate_record_opens_only_as_its_own_type() {
        let scope = SignatureScope { organism_id: OrganismId(Digest::ZERO), organism_epoch: 1 };
        let key = SigningKey::from_seed([7; 32]);
        let sealed = Envelope::sign(scope, &key, &receipt());
        let received = Envelope::from_canonical(&sealed.to_canonical()).unwrap();
        assert_eq!(*received.open::<GateReceipt>().unwrap().record(), receipt());
        assert!(received.open::<CandidatePush>().is_err());
        let mut altered = sealed;
        altered.body.0[3] ^= 1;
        assert!(altered.open::<GateReceipt>().is_err());
    }
}
