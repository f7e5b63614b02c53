//! JSON answers about earned autonomy: `autonomy` and `autonomy wrong`.
//!
//! An agent earns the right to act alone through its track record. Runners count the agent's cases and errors in the
//! journal, and the evidence rule says which numbers are enough.

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `autonomy`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AutonomyReport {
    /// The mode in force.
    pub mode: String,
    /// How many leaves of the journal were counted. Without an evidence rule, the command reads no leaves.
    pub leaves: Decimal,
    /// The evidence rule. `None` if there is no rule, so that nothing is measured.
    pub rule: Option<EvidenceRuleView>,
    /// The track record of each subject.
    pub standings: Vec<AutonomyRow>,
    /// Hints that concern all subjects, such as a stop or a missing runner.
    pub hints: Vec<String>,
}

/// The evidence rule in force.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct EvidenceRuleView {
    /// The runners that measure the track records.
    pub runners: Vec<String>,
    /// The reviewers whose verdicts are measured.
    pub reviewers: Vec<String>,
    /// Whether the reviewers seal a verdict on each landing that persons decide. If not, reviewers collect no cases.
    pub hides_verdicts: bool,
    /// The numbers that an agent must reach.
    pub agent: MetricSpec,
    /// The numbers that a reviewer must reach.
    pub reviewer: MetricSpec,
    /// How many actions a grant allows at first, after it has risen to A3 or above.
    pub canary_actions: Decimal,
    /// How long these actions must stay without an error before the whole budget applies.
    pub canary_seconds: Decimal,
    /// How long a change waits if it leads to a mode with more autonomy.
    pub mode_delay_seconds: Decimal,
    /// The product whose latest candidate must pass its release gates and review before such a change.
    pub mode_release: Option<String>,
    /// The products for which the rule prescribes the release gates.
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
    /// The limit for the upper bound of the error rate, in parts per million.
    pub error_bound_ppm: Decimal,
    /// How long an action must stay unreversed before it counts as a case.
    pub reversal_seconds: Decimal,
    /// How long a measurement is valid.
    pub valid_seconds: Decimal,
    /// These numbers as a text for people.
    pub summary: String,
}

/// The numbers of one subject for one action on one set of resources.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AutonomyRow {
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
    /// Number of recent actions that the runners watch, including actions that no person has decided.
    pub recent: Decimal,
    /// Number of errors among these recent actions.
    pub recent_errors: Decimal,
    /// Upper bound of the error rate, in parts per million.
    pub upper_bound_ppm: Decimal,
    /// That bound as a text for people, such as `4.8703%`.
    pub upper_bound: String,
    /// Whether the numbers meet the rule.
    pub proven: bool,
    /// Whether the grant allows the next action without a person.
    pub acts_alone: bool,
    /// Why the subject may or may not act alone.
    pub summary: String,
    /// What the numbers still lack to meet the rule.
    pub missing: Vec<String>,
    /// The next tier above the grant's tier. `None` if there is no grant, or if its tier is A5.
    #[serde(default)]
    pub next_tier: Option<String>,
    /// Everything that is missing for a promotion to that tier, including conditions other than these numbers.
    #[serde(default)]
    pub next_tier_lacks: Vec<String>,
    /// The command for the next step, if one is possible now.
    pub next: Option<String>,
}

/// `autonomy wrong`: one line for each landing of the commit.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WrongLanding {
    /// Digest of the intent.
    pub intent: String,
    /// The agent for which the landing counts as an error.
    pub subject: String,
    /// The requested change, in a few words.
    pub change: String,
    /// Whether the landing was already marked as wrong.
    pub is_repeat: bool,
}
