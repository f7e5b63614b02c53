//! Checks the value that a release test has printed against its metric. Runners and the journal share this rule.

use redlatch_types::Digest;
use redlatch_types::limits::CASES_MAX;
use redlatch_types::records::{CaseCounts, CaseRole, ErrorRateSpec, RequiredMetrics, TestMetric, Text};

use super::{Shortfall, percent, shortfall, upper_bound_ppm};

/// Why a value does not meet its metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum UnmetMetric {
    /// The metric has thresholds, and the value is not a number within them.
    #[error("the value is no number within the thresholds")]
    Threshold,
    /// The metric has a specification, and the value has another form.
    #[error("the command must print ERRORS/CASES, a space, and the SHA-256 of the corpus")]
    Form,
    /// The command has run another set of test cases than the specification names.
    #[error("the command has measured another corpus")]
    Corpus,
    /// The sample is too small, or has too many errors.
    #[error("the upper bound is {}, so the corpus needs {}", percent(*.upper_bound_ppm), .shortfall)]
    Sample {
        /// The upper bound of the error rate, in parts per million.
        upper_bound_ppm: u64,
        /// What the sample lacks.
        shortfall: Shortfall,
    },
}

/// Checks a value against the specification of a metric, or else against its thresholds.
///
/// # Errors
/// [`UnmetMetric`] says what the value lacks.
pub fn check_metric(metric: &TestMetric, value: &Text) -> Result<(), UnmetMetric> {
    match metric.spec() {
        Some(spec) => check_sample(&spec, value),
        None if metric.is_met_by(value) => Ok(()),
        None => Err(UnmetMetric::Threshold),
    }
}

/// Checks the printed counts of errors and cases with the same statistics as an agent's track record.
fn check_sample(spec: &ErrorRateSpec, value: &Text) -> Result<(), UnmetMetric> {
    let PrintedSample { counts, corpus } = parse_sample(value).ok_or(UnmetMetric::Form)?;
    if corpus != spec.corpus {
        return Err(UnmetMetric::Corpus);
    }
    let spec = RequiredMetrics {
        cases_min: spec.cases_min,
        approvals_min: 1,
        high_risk_min: 0,
        error_ppm_max: spec.error_ppm_max,
        ..RequiredMetrics::AGENT
    };
    match shortfall(&spec, CaseRole::Agent, &counts).first() {
        Some(first) => Err(UnmetMetric::Sample {
            upper_bound_ppm: upper_bound_ppm(counts.errors, counts.cases),
            shortfall: *first,
        }),
        None => Ok(()),
    }
}

struct PrintedSample {
    counts: CaseCounts,
    /// The digest of the set of test cases.
    corpus: Digest,
}

/// Reads `ERRORS/CASES CORPUS`. Ignores further words, because `sha256sum` prints a file's name there.
fn parse_sample(value: &Text) -> Option<PrintedSample> {
    let mut words = value.as_str().split(' ').filter(|it| !it.is_empty());
    let (errors, cases) = words.next()?.split_once('/')?;
    let errors: u64 = errors.parse().ok()?;
    let cases: u64 = cases.parse().ok().filter(|it| *it <= CASES_MAX)?;
    let counts = CaseCounts { cases, approvals: cases.checked_sub(errors)?, errors, ..CaseCounts::default() };
    Some(PrintedSample { counts, corpus: words.next()?.parse().ok()? })
}
