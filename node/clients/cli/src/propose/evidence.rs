//! The options of `redlatch propose evidence`, which changes the evidence rule: the track record that agents and
//! reviewers need, and the tests that releases need. An option that is not given keeps its current value. "At first" in
//! a help text gives the value for a new rule.

use std::path::PathBuf;

use clap::Args;
use redlatch_client::propose::parse::{duration, percent};
use redlatch_client::propose::{EvidenceEdit, ProposedChange, ThresholdsEdit};
use redlatch_types::records::CaseRole;
use redlatch_types::{Name, SubjectId};

#[derive(Args)]
pub(super) struct EvidenceChange {
    #[command(flatten)]
    rule: Rule,
    /// Remove the rule, unless the root requires it. Any file then justifies a promotion again.
    #[arg(long, conflicts_with = "Rule")]
    remove: bool,
}

#[derive(Args)]
struct Rule {
    /// A runner that measures; may be repeated. At first: all runners.
    #[arg(long = "runner", value_name = "NAME")]
    runners: Vec<SubjectId>,
    /// A reviewer that is measured; may be repeated.
    #[arg(long = "reviewer", value_name = "NAME")]
    reviewers: Vec<SubjectId>,
    /// Measure no reviewer any more.
    #[arg(long, conflicts_with = "reviewers")]
    no_reviewers: bool,
    /// Let these reviewers seal a verdict on each landing that persons decide. Their providers see that code.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    hide_verdicts: Option<bool>,
    /// Whose numbers the next six options change: agent (default) or reviewer. Their cases then begin again.
    #[arg(long = "for", value_name = "ROLE")]
    role: Option<CaseRole>,
    /// Fewest cases. At first: 60 for agents, 200 for reviewers.
    #[arg(long, value_name = "NUMBER")]
    cases: Option<u64>,
    /// Fewest approvals among them. At first: all for agents, 60 for reviewers.
    #[arg(long, value_name = "NUMBER")]
    approvals: Option<u64>,
    /// Fewest cases in blocks of high risk. At first: 0 for agents, 30 for reviewers.
    #[arg(long, value_name = "NUMBER")]
    high_risk: Option<u64>,
    /// The 95% upper bound of the error rate must be below this. At first: 5.
    #[arg(long, value_name = "PERCENT", value_parser = percent)]
    error_bound: Option<u64>,
    /// How long a landing must stand before it is a case, such as 0, 90s, 30m or 12h. At first: 1d.
    #[arg(long, value_name = "TIME", value_parser = duration)]
    reversal_window: Option<u64>,
    /// How long a measurement counts. At first: 7d.
    #[arg(long, value_name = "TIME", value_parser = duration)]
    valid_for: Option<u64>,
    /// How many actions a grant allows after it has risen to A3 or above. At first: 5.
    #[arg(long, value_name = "NUMBER")]
    canary: Option<u64>,
    /// How long these must stand before the whole budget applies. At first: 1d.
    #[arg(long, value_name = "TIME", value_parser = duration)]
    canary_wait: Option<u64>,
    /// How long a higher mode waits after its proposal. At first: 1d.
    #[arg(long, value_name = "TIME", value_parser = duration)]
    mode_delay: Option<u64>,
    /// Allow the release of this brief, with exactly its release gates, runners and reviewers; may be repeated.
    #[arg(long = "release", value_name = "FILE")]
    releases: Vec<PathBuf>,
    /// Allow this release no more; may be repeated.
    #[arg(long = "drop-release", value_name = "NAME")]
    dropped_releases: Vec<Name>,
    /// A release whose latest candidate must have passed before a mode rises.
    #[arg(long, value_name = "NAME")]
    mode_release: Option<Name>,
    /// Let modes rise without a release again.
    #[arg(long, conflicts_with = "mode_release")]
    no_mode_release: bool,
}

impl From<EvidenceChange> for ProposedChange {
    fn from(EvidenceChange { rule, remove }: EvidenceChange) -> ProposedChange {
        if remove {
            return ProposedChange::RemoveEvidence;
        }
        ProposedChange::Evidence(Box::new(EvidenceEdit {
            runners: rule.runners,
            // `None` keeps the current reviewers, and an empty list removes them.
            reviewers: (rule.no_reviewers || !rule.reviewers.is_empty()).then_some(rule.reviewers),
            hide_verdicts: rule.hide_verdicts,
            thresholds: ThresholdsEdit {
                role: rule.role,
                cases: rule.cases,
                approvals: rule.approvals,
                high_risk: rule.high_risk,
                error_bound_ppm: rule.error_bound,
                reversal_window: rule.reversal_window,
                valid_for: rule.valid_for,
            },
            canary: rule.canary,
            canary_wait: rule.canary_wait,
            mode_delay: rule.mode_delay,
            releases: rule.releases,
            dropped_releases: rule.dropped_releases,
            // `None` keeps the current release, and `Some(None)` removes it.
            mode_release: (rule.no_mode_release || rule.mode_release.is_some()).then_some(rule.mode_release),
        }))
    }
}
