//! Evidence for grants, modes and releases, as runners, reviewers and tools read it.
//!
//! - `cases` counts cases from the leaves, which it replays. `decide` does not use it: the state keeps no cases.
//! - `jobs` says what runners and reviewers have to do.
//!
//! Both modules build on `evidence_rules`, which has the rules that `decide` and `evolve` apply.

mod cases;
mod jobs;

pub use cases::{CaseLedger, Cases, NextTier, TrackRecord};
pub use jobs::EvidenceJob;

pub use crate::authority::canary::Canary;
pub use crate::authority::evidence::{EvidenceState, MeasurementRequest, ReleaseBuild, ReleaseCandidate};
pub use crate::evidence_rules::{
    DRILL_BRANCH, ReleaseTestState, MissingEvidence, Setback, Shortfall, UnmetMetric, check_metric, percent, shortfall,
    upper_bound_ppm,
};
