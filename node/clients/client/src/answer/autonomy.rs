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
    /// The record of each subject.
    pub standings: Vec<Standing>,
    /// What concerns all subjects, such as a stop or a missing runner.
    pub hints: Vec<String>,
}

/// The evidence rule in force.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct EvidenceRule {
    /// The runners that measure.
    pub runners: Vec<String>,
    /// The reviewers whose verdicts are measured.
    pub reviewers: Vec<String>,
    /// Whether the reviewers seal a verdict on each landing that persons decide. Otherwise they have no cases.
    pub hides_verdicts: bool,
    /// What an agent must reach.
    pub agent: MetricSpec,
    /// What a reviewer must reach.
    pub reviewer: MetricSpec,
    /// How many actions a grant allows at first, after it has risen to A3 or above.
    pub canary_actions: Decimal,
    /// How long these actions must stay without an error before the whole budget applies.
    pub canary_seconds: Decimal,
    /// How long a change to a wider mode waits.
    pub mode_delay_seconds: Decimal,
    /// The release that a wider mode needs.
    pub mode_release: Option<String>,
    /// The products whose release gates the rule fixes.
    pub releases: Vec<String>,
}

/// The numbers that a subject must reach.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MetricSpec {
    /// Least number of cases.
    pub cases: Decimal,
    /// Least number of approvals among them.
    pub approvals: Decimal,
    /// Least number of cases that touch a block of high risk.
    pub high_risk: Decimal,
    /// Highest upper bound of the error rate, in parts per million.
    pub error_bound_ppm: Decimal,
    /// How long an action must stay unreversed before it counts.
    pub reversal_seconds: Decimal,
    /// How long a measurement is valid.
    pub valid_seconds: Decimal,
    /// The same for people.
    pub summary: String,
}

/// The numbers of one subject for one action on one set of resources.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Standing {
    /// Name of the subject.
    pub subject: String,
    /// `agent` or `reviewer`.
    pub role: String,
    /// Id of the grant, if there is one.
    pub grant: Option<String>,
    /// Tier of the grant.
    pub tier: Option<String>,
    /// Mode of the grant.
    pub mode: Option<String>,
    /// The class of the action, such as `land`.
    pub action: String,
    /// The resources that these numbers cover.
    pub resources: String,
    /// Number of cases.
    pub cases: Decimal,
    /// Number of approvals among them.
    pub approvals: Decimal,
    /// Number of errors among them.
    pub errors: Decimal,
    /// Number of cases that touch a block of high risk.
    pub high_risk: Decimal,
    /// Number of actions that do not count as cases yet.
    pub pending: Decimal,
    /// Number of the latest actions, also of those that no person has decided.
    pub recent: Decimal,
    /// Number of errors among the latest actions.
    pub recent_errors: Decimal,
    /// Upper bound of the error rate, in parts per million.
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
    /// The tier above that of the grant. `None` without a grant, and at A5.
    #[serde(default)]
    pub next_tier: Option<String>,
    /// Everything that a promotion to that tier lacks, also outside these numbers.
    #[serde(default)]
    pub next_tier_lacks: Vec<String>,
    /// The command for the next step, if one is possible now.
    pub next: Option<String>,
}

/// `autonomy wrong`: one line for each landing of the commit.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Marked {
    /// Digest of the intent.
    pub intent: String,
    /// The agent whose error it is.
    pub subject: String,
    /// The requested change, in a few words.
    pub change: String,
    /// Whether the journal had the mark already.
    pub is_repeat: bool,
}
