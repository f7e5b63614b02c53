//! Evidence for grants, modes and releases.
//!
//! - `cases` counts cases from the leaves. Runners and tools use it, and `decide` does not: the state keeps no cases.
//! - `bound` compares counts with a spec.
//! - `decide` checks the acts of clients, and `evolve` applies them. An error voids the measurements that lack it.
//! - `demand` finds the evidence that an action needs.
//! - `canary` limits a grant that has just risen, and `release` keeps the results of a candidate.
//! - `jobs` says what runners and reviewers have to do.

mod bound;
mod canary;
mod cases;
mod decide;
mod demand;
mod evolve;
mod jobs;
mod release;

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};
use redlatch_types::records::{CohortV1, EvidenceRuleV1, MeasurementV1};
use redlatch_types::{Digest, EventId, IntentDigest, Name, SubjectId};

pub use bound::{Shortfall, percent, shortfall, upper_bound_ppm};
pub use canary::Canary;
pub use cases::{Cases, Ledger, Standing};
pub(crate) use decide::{check_release_terms, command, with_rule};
pub use demand::Missing;
pub(crate) use demand::{check_intent, check_proposal};
pub(crate) use evolve::{follow, recorded};
pub use jobs::EvidenceJob;
pub use release::{Candidate, GateState};

use crate::authority::{Authority, Governance};

/// The evidence in the replicated state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Evidence {
    /// Requests and measurements, by the digest of their cohort.
    #[n(0)]
    pub measurings: BTreeMap<Digest, Measuring>,
    /// Seal and expiry of each verdict that is not shown yet, by reviewer and landing.
    #[n(1)]
    pub seals: BTreeMap<(SubjectId, IntentDigest), (Digest, u64)>,
    /// The latest candidate of each release.
    #[n(2)]
    pub candidates: BTreeMap<Name, Candidate>,
}

/// The last request for a cohort, and the answers.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Measuring {
    /// The cohort.
    #[n(0)]
    pub cohort: CohortV1,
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
    pub agreed: Option<MeasurementV1>,
}

impl Evidence {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Evidence::default()
    }
}

impl Measuring {
    /// Whether the request needs another runner.
    pub fn is_open(&self) -> bool {
        self.reports.len() < 2
    }
}

impl Governance {
    /// The evidence rule in force.
    pub fn evidence_rule(&self) -> Option<&EvidenceRuleV1> {
        self.constitution.evidence_optional.as_deref()
    }
}

impl Authority {
    /// The evidence rule in force.
    pub fn evidence_rule(&self) -> Option<&EvidenceRuleV1> {
        self.governance.as_ref()?.evidence_rule()
    }
}

/// The events without a side effect on cases or evidence. A new event must be listed here, or be followed.
macro_rules! without_side_effect {
    () => {
        Event::Bootstrapped(..)
            | Event::QuorumKeyActivated(..)
            | Event::Frozen(..)
            | Event::Prepared(..)
            | Event::Committed(..)
            | Event::Aborted(..)
            | Event::Withdrawn(..)
            | Event::EffectClaimed(..)
            | Event::EffectWithheld(..)
            | Event::RedChained(..)
            | Event::SafetyIntentStored(..)
            | Event::SafetyPrepared(..)
            | Event::LatchCommitting(..)
            | Event::SafetyCommitted(..)
            | Event::EpochPublished(..)
            | Event::SafetyTerminal(..)
            | Event::OutboxAcknowledged(..)
            | Event::Refused(..)
            | Event::StateRoot(..)
            | Event::ChallengeIssued(..)
            | Event::GrantGiven(..)
            | Event::HumanKeyChanged(..)
            | Event::RosterChanged(..)
            | Event::QuorumKeyVoided(..)
            | Event::GroundsReset(..)
            | Event::FeatureLevelRaised(..)
            | Event::NodeRejoined(..)
            | Event::StopPathProven(..)
            | Event::BootCounted(..)
            | Event::ApprovalRecorded(..)
            | Event::Declined(..)
            | Event::MissionsRecorded(..)
            | Event::Voided(..)
            | Event::RepositoryAdded(..)
            | Event::CheckRequested(..)
            | Event::CheckReported(..)
            | Event::GateReported(..)
            | Event::HeadAdopted(..)
            | Event::Evidence(..)
    };
}
use without_side_effect;
