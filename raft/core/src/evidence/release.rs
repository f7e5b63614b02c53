//! Checks and records the builds, test receipts and reviews of a release candidate, and says whether the candidate has
//! passed. The journal and the offline check of a release share these rules.

use redlatch_types::records::{CandidateManifest, EvidenceAct, ReviewVerdict};
use redlatch_types::{Name, Refusal, SubjectId};

use super::state::ReleaseCandidate;
use super::{MissingEvidence, check_metric};
use crate::authority::Authority;
use crate::guard::{ensure, require};
use crate::planted::Bug;

/// The state of a release test or of the review.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReleaseTestState {
    /// It has passed.
    Passed,
    /// It has failed. That is final for the candidate.
    Failed,
    /// It has no result.
    NotRun,
}

impl ReleaseTestState {
    /// The stable word for tools.
    pub fn word(self) -> &'static str {
        match self {
            ReleaseTestState::Passed => "passed",
            ReleaseTestState::Failed => "failed",
            ReleaseTestState::NotRun => "not_run",
        }
    }

    fn of(has_passed: Option<bool>) -> ReleaseTestState {
        match has_passed {
            Some(true) => ReleaseTestState::Passed,
            Some(false) => ReleaseTestState::Failed,
            None => ReleaseTestState::NotRun,
        }
    }
}

impl ReleaseCandidate {
    /// Checks that an act is a result for exactly this candidate, by a party that the terms list. Each test may be
    /// reported once, and each builder and reviewer may answer once.
    pub fn check(&self, signer: &SubjectId, act: &EvidenceAct) -> Result<(), Refusal> {
        let terms = &self.manifest.terms;
        let digest = self.manifest.digest();
        let check_target =
            |target| require(target == (self.mission, digest), Refusal::CandidateMismatch, Bug::OtherCandidateCounts);
        if let EvidenceAct::Build(manifest) = act {
            check_target((self.mission, manifest.digest()))?;
            ensure(terms.runners.contains(signer), Refusal::Unauthorized)?;
            return ensure(!self.builders.contains(signer), Refusal::AlreadySpent);
        }
        if let EvidenceAct::Review { mission, manifest_digest, review } = act {
            check_target((*mission, *manifest_digest))?;
            require(terms.reviewers.contains(signer), Refusal::Unauthorized, Bug::AnybodyAttests)?;
            ensure(!review.summary.as_str().trim().is_empty(), Refusal::Incomplete)?;
            ensure(terms.is_answered_by(review), Refusal::Incomplete)?;
            return ensure(!self.reviews.contains_key(signer), Refusal::AlreadySpent);
        }
        let EvidenceAct::Gate { mission, receipt } = act else {
            return Err(Refusal::WrongState);
        };
        check_target((*mission, receipt.release_candidate_digest))?;
        require(terms.runners.contains(signer), Refusal::Unauthorized, Bug::AnybodyAttests)?;
        ensure(terms.required().any(|test| test == (&receipt.gate_id, &receipt.command)), Refusal::StaleScope)?;
        // A passed receipt must name the candidate's files and meet the metric. A failed receipt, for which
        // `receipt.check` returns an error, is exempt from both.
        let has_files = receipt.artifact_digests == self.manifest.file_digests();
        require(has_files || receipt.check(&digest).is_err(), Refusal::CandidateMismatch, Bug::OtherBytesTested)?;
        let value = receipt.verdict_and_findings.metric.as_ref();
        let is_met = terms
            .metric_of(&receipt.gate_id)
            .is_none_or(|metric| value.is_some_and(|it| check_metric(metric, it).is_ok()));
        ensure(is_met || receipt.check(&digest).is_err(), Refusal::NotProven)?;
        ensure(!self.tests.contains_key(&receipt.gate_id), Refusal::AlreadySpent)
    }

    /// Adds a result that [`ReleaseCandidate::check`] has accepted.
    pub fn record(&mut self, signer: &SubjectId, act: &EvidenceAct) {
        if let EvidenceAct::Gate { receipt, .. } = act {
            let has_passed = receipt.check(&receipt.release_candidate_digest).is_ok();
            self.tests.insert(receipt.gate_id.clone(), (signer.clone(), has_passed));
        } else if let EvidenceAct::Review { review, .. } = act {
            self.reviews.insert(signer.clone(), review.verdict);
        } else if let EvidenceAct::Build(_) = act {
            self.builders.push(signer.clone());
        }
    }

    /// The state of a release test.
    pub fn test_state(&self, name: &Name) -> ReleaseTestState {
        ReleaseTestState::of(self.tests.get(name).map(|(_, has_passed)| *has_passed))
    }

    /// The state of the review. One objection outweighs all approvals.
    pub fn review(&self) -> ReleaseTestState {
        if self.reviews.is_empty() {
            ReleaseTestState::NotRun
        } else if self.reviews.values().all(|it| *it == ReviewVerdict::Approve) {
            ReleaseTestState::Passed
        } else {
            ReleaseTestState::Failed
        }
    }

    /// Checks that the build, the required tests and the review have passed.
    ///
    /// # Errors
    /// [`MissingEvidence`] names the first of them that has not passed, or says that a rollback has voided the candidate.
    pub fn check_passed(&self) -> Result<(), MissingEvidence> {
        if self.is_undone {
            return Err(MissingEvidence::Undone);
        }
        if (self.builders.len() as u64) < self.manifest.terms.builders() {
            return Err(MissingEvidence::Build);
        }
        for (name, _) in self.manifest.terms.required().filter(|_| !Bug::ReleaseUngated.planted()) {
            match self.test_state(name) {
                ReleaseTestState::Passed => {}
                ReleaseTestState::Failed => return Err(MissingEvidence::TestFailed(name.clone())),
                ReleaseTestState::NotRun => return Err(MissingEvidence::TestNotRun(name.clone())),
            }
        }
        match self.review() {
            ReleaseTestState::Failed => Err(MissingEvidence::ReviewFailed),
            ReleaseTestState::NotRun if !Bug::SilenceApproves.planted() => Err(MissingEvidence::ReviewNotRun),
            ReleaseTestState::NotRun | ReleaseTestState::Passed => Ok(()),
        }
    }

    /// Whether tools may report the release as complete, under the name `terms.final_gate`. Every test must have
    /// passed, including those that are not required. Both promotions, to canary and to stable, must have been
    /// approved as the mode demands, and have taken effect.
    pub fn claims_final_gate(&self) -> bool {
        let is_complete =
            self.manifest.terms.gates.iter().all(|test| self.test_state(&test.name) == ReleaseTestState::Passed)
                && self.is_released();
        self.check_passed().is_ok() && (is_complete || Bug::FinalGateClaimedEarly.planted())
    }
}

impl Authority {
    /// Refuses a release whose commit cannot count as landed, because its branch is not protected or a stop has undone
    /// the commit. The journal does not know the branch's history, so runners check that the commit is in it.
    pub(crate) fn check_landed(&self, manifest: &CandidateManifest) -> Result<(), MissingEvidence> {
        let branch = &manifest.terms.branch;
        if self.governance.as_ref().is_some_and(|it| it.is_unprotected(branch)) {
            return Err(MissingEvidence::Protection);
        }
        // Until a rollback is done, the history of the branch does not show which commits it undoes. So an open
        // rollback excludes every commit, except the old tip to which it returns.
        let mut open_rollbacks =
            self.rollbacks.values().filter(|rollback| !rollback.is_done() && self.voids_releases());
        let is_undone = open_rollbacks
            .any(|rollback| rollback.order.resource.git_ref() == Some(branch) && rollback.order.old != manifest.commit)
            || self.undone.iter().any(|(undone_branch, commit)| undone_branch == branch && *commit == manifest.commit);
        if is_undone { Err(MissingEvidence::Undone) } else { Ok(()) }
    }
}
