//! Evidence for grants, modes and releases.
//!
//! - `state` is what the journal keeps about evidence. `canary` is the trial period of a raised grant.
//! - `decide` checks what clients send about evidence, and `evolve` applies it. `evolve` also voids a measurement
//!   when an action turns out to be an error that the measurement does not include.
//! - `summary` renders evidence for persons.
//! - `bound` compares counts of cases and errors with the numbers that the evidence rule demands.
//! - `build` has the rules by which runners build a release.
//! - `demand` finds the evidence that an action needs.
//! - `metric` judges the value that a release test has printed.
//! - `ladder` says what a promotion to each tier needs, and what costs an agent a tier.
//! - `drill` says when a rollback is proven, and which landing is a drill.
//! - `release` judges the results of a release candidate.
//! - `cases` counts cases from the leaves, which it replays. `decide` does not use it: the state keeps no cases.
//! - `jobs` says what runners and reviewers have to do.

mod bound;
mod build;
mod canary;
mod cases;
mod decide;
mod demand;
mod drill;
mod evolve;
mod jobs;
mod ladder;
mod metric;
mod release;
mod state;
pub(crate) mod summary;

pub(crate) use bound::has_too_many_errors;
pub use bound::{Shortfall, percent, shortfall, upper_bound_ppm};
pub(crate) use build::{check_builder, check_built};
pub use canary::Canary;
pub use cases::{CaseLedger, Cases, NextTier, TrackRecord};
pub(crate) use decide::{
    check_measurer, check_release_reporter, check_release_terms, check_sealer, command, is_undecided, with_rule,
};
pub use demand::MissingEvidence;
pub(crate) use demand::{check_intent, check_proposal};
pub use drill::DRILL_BRANCH;
pub(crate) use evolve::{demoted, recorded, void_stale};
pub use jobs::EvidenceJob;
pub use ladder::Setback;
pub(crate) use ladder::{ReportedViolation, violation};
pub use metric::{UnmetMetric, check_metric};
pub use release::ReleaseTestState;
pub use state::{EvidenceState, MeasurementRequest, ReleaseBuild, ReleaseCandidate};

/// A pattern for the events that have no side effect on cases or evidence. The `match` statements that use it have no
/// catch-all arm, so a new kind of event must either be listed here or be handled there.
macro_rules! without_side_effect {
    () => {
        Event::Bootstrapped { .. }
            | Event::QuorumKeyActivated { .. }
            | Event::Frozen { .. }
            | Event::Prepared { .. }
            | Event::Committed { .. }
            | Event::Aborted { .. }
            | Event::Withdrawn { .. }
            | Event::EffectClaimed { .. }
            | Event::EffectWithheld { .. }
            | Event::RedChained { .. }
            | Event::SafetyIntentStored { .. }
            | Event::SafetyPrepared { .. }
            | Event::LatchCommitting { .. }
            | Event::SafetyCommitted { .. }
            | Event::EpochPublished { .. }
            | Event::SafetyTerminal { .. }
            | Event::OutboxAcknowledged { .. }
            | Event::Refused { .. }
            | Event::StateRoot { .. }
            | Event::ChallengeIssued { .. }
            | Event::GrantGiven { .. }
            | Event::HumanKeyChanged { .. }
            | Event::RosterChanged { .. }
            | Event::QuorumKeyVoided { .. }
            | Event::StopsReset { .. }
            | Event::FeatureLevelRaised { .. }
            | Event::NodeRejoined { .. }
            | Event::StopPathProven { .. }
            | Event::BootCounted { .. }
            | Event::ApprovalRecorded { .. }
            | Event::Declined { .. }
            | Event::MissionsRecorded { .. }
            | Event::Voided { .. }
            | Event::RepositoryAdded { .. }
            | Event::CheckRequested { .. }
            | Event::CheckReported { .. }
            | Event::GateReported { .. }
            | Event::HeadAdopted { .. }
            | Event::Evidence { .. }
    };
}
pub(crate) use without_side_effect;
