//! JSON answers about earned autonomy: `autonomy` and `autonomy wrong`.

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `autonomy`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Autonomy {
    /// The mode in force.
    pub mode: String,
    /// How many leaves were counted. Without a rule, no leaf is read.
    pub leaves: Decimal,
    /// `None` if nothing is measured.
    pub rule: Option<EvidenceRule>,
    pub standings: Vec<Standing>,
    /// What concerns all subjects, such as a stop or a missing runner.
    pub hints: Vec<String>,
}

/// The evidence rule in force.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct EvidenceRule {
    pub runners: Vec<String>,
    pub reviewers: Vec<String>,
    pub hides_verdicts: bool,
    pub agent: MetricSpec,
    pub reviewer: MetricSpec,
    pub canary_actions: Decimal,
    pub canary_seconds: Decimal,
    pub mode_delay_seconds: Decimal,
    pub mode_release: Option<String>,
    pub releases: Vec<String>,
}

/// The numbers that a subject must reach.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MetricSpec {
    pub cases: Decimal,
    pub approvals: Decimal,
    pub high_risk: Decimal,
    pub error_bound_ppm: Decimal,
    pub reversal_seconds: Decimal,
    pub valid_seconds: Decimal,
    /// The same for people.
    pub summary: String,
}

/// The numbers of one subject for one action on one set of resources.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Standing {
    pub subject: String,
    /// `agent` or `reviewer`.
    pub role: String,
    /// Id, tier and mode of the grant, if there is one.
    pub grant: Option<String>,
    pub tier: Option<String>,
    pub mode: Option<String>,
    pub action: String,
    pub resources: String,
    pub cases: Decimal,
    pub approvals: Decimal,
    pub errors: Decimal,
    pub high_risk: Decimal,
    /// Actions that are no cases yet.
    pub pending: Decimal,
    /// The latest actions, also those that no person has decided, and their errors.
    pub recent: Decimal,
    pub recent_errors: Decimal,
    pub upper_bound_ppm: Decimal,
    /// The same for people, such as `4.8703%`.
    pub upper_bound: String,
    /// Whether the numbers meet the rule.
    pub proven: bool,
    /// Whether the grant allows the next action without a person.
    pub acts_alone: bool,
    /// Why, or why not.
    pub summary: String,
    /// What the numbers lack.
    pub missing: Vec<String>,
    /// The command for the next step, if one is possible now.
    pub next: Option<String>,
}

/// `autonomy wrong`, for one action.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Marked {
    pub intent: String,
    /// The agent whose error it is.
    pub subject: String,
    pub change: String,
    /// Whether the journal had the mark already.
    pub is_repeat: bool,
}
