//! What the state keeps for the evidence rule: measurements of track records, reviewers' sealed verdicts, and the
//! builds and candidates of releases. The rule says what agents must show to act alone, and what releases must pass.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};
use redlatch_types::records::{
    BuildOrder, CandidateManifest, Cohort, CohortMeasurement, EvidenceRequirements, ReleaseChannel, ReviewVerdict, Text,
};
use redlatch_types::{Digest, EventId, IntentDigest, LatchNumber, MissionNumber, Name, SubjectId};

use crate::authority::{Authority, Governance};

/// The evidence in the replicated state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct EvidenceState {
    /// Requests and measurements, by the digest of their cohort.
    #[n(0)]
    pub measurement_requests: BTreeMap<Digest, MeasurementRequest>,
    /// Seal and expiry of each verdict that is not revealed yet, by reviewer and landing.
    #[n(1)]
    pub seals: BTreeMap<(SubjectId, IntentDigest), (Digest, u64)>,
    /// The latest candidate of each release.
    #[n(2)]
    pub candidates: BTreeMap<Name, ReleaseCandidate>,
    /// The latest stop whose rollbacks have all been carried out, which proves that rollbacks work. Below feature
    /// level 11 it is kept only while the kernel requires an evidence rule.
    #[n(3)]
    pub drill: Option<LatchNumber>,
    /// The builds whose missions have not opened, by the digest of their order. Not encoded if empty.
    #[n(4)]
    #[cbor(skip_if = "BTreeMap::is_empty")]
    pub builds: BTreeMap<Digest, ReleaseBuild>,
}

/// An order to build a release, and the runners' answers.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ReleaseBuild {
    /// The order.
    #[n(0)]
    pub order: BuildOrder,
    /// The subject that has sent it.
    #[n(1)]
    pub agent: SubjectId,
    /// When the journal forgets the build.
    #[n(2)]
    pub expires_at: u64,
    /// What the first runner has built.
    #[n(3)]
    pub manifest: Option<CandidateManifest>,
    /// The runners that have signed this manifest.
    #[n(4)]
    pub builders: Vec<SubjectId>,
    /// The runner whose build has failed, its reason, and the digest of its log. A failure ends the build for good.
    #[n(5)]
    pub failure: Option<(SubjectId, Text, Digest)>,
}

/// The last request to count the cases of a cohort, and the runners' answers. Two runners must agree.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct MeasurementRequest {
    /// The cohort.
    #[n(0)]
    pub cohort: Cohort,
    /// Event id of the request.
    #[n(1)]
    pub request_id: EventId,
    /// When the answers expire.
    #[n(2)]
    pub expires_at: u64,
    /// At most two runners, each with the digest of its measurement.
    #[n(3)]
    pub reports: Vec<(SubjectId, Digest)>,
    /// The last measurement on which two runners agreed. It stays while a new request is open.
    #[n(4)]
    pub agreed: Option<CohortMeasurement>,
}

/// The built files of a release whose mission has opened, with the results of their tests and review.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ReleaseCandidate {
    /// The mission.
    #[n(0)]
    pub mission: MissionNumber,
    /// The manifest.
    #[n(1)]
    pub manifest: CandidateManifest,
    /// The runner of each release test that has run, and whether the test has passed.
    #[n(2)]
    pub tests: BTreeMap<Name, (SubjectId, bool)>,
    /// The verdict of each reviewer that has answered.
    #[n(3)]
    pub reviews: BTreeMap<SubjectId, ReviewVerdict>,
    /// The promotions that have taken effect, and that no stop has ordered to be undone.
    #[n(4)]
    pub promoted: BTreeMap<ReleaseChannel, IntentDigest>,
    /// Whether a stop has undone a landing that may have added the candidate's commit to the branch. This is never
    /// reset. Not encoded if false.
    #[n(5)]
    #[cbor(skip_if = "is_false")]
    pub is_undone: bool,
    /// The runners that have built it. Not encoded if empty.
    #[n(6)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub builders: Vec<SubjectId>,
    /// Whether a runner, builder or reviewer that has signed for the candidate has lost trust after the release. Not
    /// encoded if false.
    #[n(7)]
    #[cbor(skip_if = "is_false")]
    pub is_distrusted: bool,
}

fn is_false(value: &bool) -> bool {
    !value
}

impl EvidenceState {
    pub(crate) fn is_empty(&self) -> bool {
        *self == EvidenceState::default()
    }
}

impl MeasurementRequest {
    /// Whether the request needs another runner.
    pub fn is_open(&self) -> bool {
        self.reports.len() < 2
    }
}

impl ReleaseBuild {
    /// The manifest of the built files, once enough runners have signed it.
    pub fn built(&self) -> Option<&CandidateManifest> {
        self.manifest.as_ref().filter(|manifest| self.builders.len() as u64 >= manifest.terms.builders())
    }

    /// Whether the order needs another runner.
    pub fn is_open(&self) -> bool {
        self.failure.is_none() && self.built().is_none()
    }
}

impl ReleaseCandidate {
    /// A candidate without results.
    pub fn new(mission: MissionNumber, manifest: CandidateManifest) -> ReleaseCandidate {
        ReleaseCandidate {
            mission,
            manifest,
            tests: BTreeMap::new(),
            reviews: BTreeMap::new(),
            promoted: BTreeMap::new(),
            is_undone: false,
            builders: Vec::new(),
            is_distrusted: false,
        }
    }

    /// Whether the candidate has been promoted to both channels, canary and stable.
    pub fn is_released(&self) -> bool {
        self.promoted.len() == ReleaseChannel::ALL.len()
    }
}

impl Governance {
    /// The evidence rule in force.
    pub fn evidence_rule(&self) -> Option<&EvidenceRequirements> {
        self.constitution.evidence.as_deref()
    }
}

impl Authority {
    /// The evidence rule in force.
    pub fn evidence_rule(&self) -> Option<&EvidenceRequirements> {
        self.governance.as_ref()?.evidence_rule()
    }

    /// The candidate of a mission, unless a later candidate of the same release has replaced it.
    pub fn candidate(&self, mission: MissionNumber) -> Option<&ReleaseCandidate> {
        self.evidence.candidates.values().find(|it| it.mission == mission)
    }

    /// The candidate of the mission that has the slot, unless that mission is closing.
    pub fn open_candidate(&self) -> Option<&ReleaseCandidate> {
        let is_working = |number: &MissionNumber| self.mission(*number).is_some_and(|it| it.closing.is_none());
        self.candidate(self.mission_in_slot().filter(is_working)?)
    }
}
