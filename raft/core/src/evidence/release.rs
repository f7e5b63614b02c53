//! What a release candidate has passed. The journal and the offline check of a release share these rules.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};
use redlatch_types::records::{EvidenceActV1, ManifestV1, ReleaseChannel, ReviewVerdict};
use redlatch_types::{IntentDigest, MissionNumber, Name, Refusal, SubjectId};

use super::Missing;
use crate::authority::Authority;
use crate::decide::{ensure, require};
use crate::planted::Bug;

/// The state of a gate or of the review.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GateState {
    /// It has passed.
    Passed,
    /// It has failed. That is final for the candidate.
    Failed,
    /// It has no result.
    NotRun,
}

impl GateState {
    /// The stable word for tools.
    pub fn word(self) -> &'static str {
        match self {
            GateState::Passed => "passed",
            GateState::Failed => "failed",
            GateState::NotRun => "not_run",
        }
    }

    fn of(has_passed: Option<bool>) -> GateState {
        match has_passed {
            Some(true) => GateState::Passed,
            Some(false) => GateState::Failed,
            None => GateState::NotRun,
        }
    }
}

/// A candidate whose mission has opened, with its results.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Candidate {
    /// The mission.
    #[n(0)]
    pub mission: MissionNumber,
    /// The manifest.
    #[n(1)]
    pub manifest: ManifestV1,
    /// The runner of each gate that has run, and whether the gate has passed.
    #[n(2)]
    pub gates: BTreeMap<Name, (SubjectId, bool)>,
    /// The verdict of each reviewer that has answered.
    #[n(3)]
    pub reviews: BTreeMap<SubjectId, ReviewVerdict>,
    /// The promotions that have taken effect, and that no stop has ordered to be undone.
    #[n(4)]
    pub promoted: BTreeMap<ReleaseChannel, IntentDigest>,
    /// Whether a stop has undone a landing that may have brought its commit. That is final. Not encoded if false.
    #[n(5)]
    #[cbor(skip_if = "is_false")]
    pub is_undone: bool,
}

fn is_false(value: &bool) -> bool {
    !value
}

impl Candidate {
    /// A candidate without results.
    pub fn new(mission: MissionNumber, manifest: ManifestV1) -> Candidate {
        Candidate {
            mission,
            manifest,
            gates: BTreeMap::new(),
            reviews: BTreeMap::new(),
            promoted: BTreeMap::new(),
            is_undone: false,
        }
    }

    /// Checks that an act is a first result for exactly this candidate, by a listed party (M1-I10).
    pub fn check(&self, signer: &SubjectId, act: &EvidenceActV1) -> Result<(), Refusal> {
        let (terms, digest) = (&self.manifest.terms, self.manifest.digest());
        let check_target =
            |target| require(target == (self.mission, digest), Refusal::CandidateMismatch, Bug::OtherCandidateCounts);
        if let EvidenceActV1::Review(mission, named, review) = act {
            check_target((*mission, *named))?;
            require(terms.reviewers.contains(signer), Refusal::Unauthorized, Bug::AnybodyAttests)?;
            ensure(!review.summary.as_str().trim().is_empty(), Refusal::Incomplete)?;
            return ensure(!self.reviews.contains_key(signer), Refusal::AlreadySpent);
        }
        let EvidenceActV1::Gate(mission, receipt) = act else {
            return Err(Refusal::WrongState);
        };
        check_target((*mission, receipt.release_candidate_digest))?;
        require(terms.runners.contains(signer), Refusal::Unauthorized, Bug::AnybodyAttests)?;
        ensure(terms.required().any(|it| it == (&receipt.gate_id, &receipt.command)), Refusal::StaleScope)?;
        let has_files = receipt.artifact_digests == self.manifest.file_digests();
        require(has_files || receipt.check(&digest).is_err(), Refusal::CandidateMismatch, Bug::OtherBytesTested)?;
        ensure(!self.gates.contains_key(&receipt.gate_id), Refusal::AlreadySpent)
    }

    /// Adds a result that [`Candidate::check`] has accepted.
    pub fn record(&mut self, signer: &SubjectId, act: &EvidenceActV1) {
        if let EvidenceActV1::Gate(_, receipt) = act {
            let has_passed = receipt.check(&receipt.release_candidate_digest).is_ok();
            self.gates.insert(receipt.gate_id.clone(), (signer.clone(), has_passed));
        } else if let EvidenceActV1::Review(_, _, review) = act {
            self.reviews.insert(signer.clone(), review.verdict);
        }
    }

    /// The state of a gate.
    pub fn gate(&self, name: &Name) -> GateState {
        GateState::of(self.gates.get(name).map(|(_, has_passed)| *has_passed))
    }

    /// The state of the review. One objection outweighs all approvals.
    pub fn review(&self) -> GateState {
        GateState::of(self.reviews.values().map(|it| *it == ReviewVerdict::Approve).min())
    }

    /// Checks that the required gates and the review have passed.
    ///
    /// # Errors
    /// [`Missing`] names the first one that has not.
    pub fn check_passed(&self) -> Result<(), Missing> {
        if self.is_undone {
            return Err(Missing::Undone);
        }
        for (name, _) in self.manifest.terms.required().filter(|_| !Bug::ReleaseUngated.planted()) {
            match self.gate(name) {
                GateState::Passed => {}
                GateState::Failed => return Err(Missing::GateFailed(name.clone())),
                GateState::NotRun => return Err(Missing::GateNotRun(name.clone())),
            }
        }
        match self.review() {
            GateState::Failed => Err(Missing::ReviewFailed),
            GateState::NotRun if !Bug::SilenceApproves.planted() => Err(Missing::ReviewNotRun),
            GateState::NotRun | GateState::Passed => Ok(()),
        }
    }

    /// Whether the final gate may be claimed: every gate has passed, including those that are not required, and the mode's
    /// authority has ratified both promotions (M1-I19).
    pub fn claims_final_gate(&self) -> bool {
        let is_complete =
            self.manifest.terms.gates.iter().all(|it| self.gate(&it.name) == GateState::Passed) && self.is_released();
        self.check_passed().is_ok() && (is_complete || Bug::FinalGateClaimedEarly.planted())
    }

    /// Whether both channels have got the candidate.
    pub fn is_released(&self) -> bool {
        self.promoted.len() == ReleaseChannel::ALL.len()
    }
}

impl Authority {
    /// The candidate of a mission, unless a later one has replaced it.
    pub fn candidate(&self, mission: MissionNumber) -> Option<&Candidate> {
        self.evidence.candidates.values().find(|it| it.mission == mission)
    }

    /// The candidate of the mission that has the slot.
    pub fn open_candidate(&self) -> Option<&Candidate> {
        self.candidate(self.mission_in_slot()?)
    }
}
