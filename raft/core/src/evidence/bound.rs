//! The statistics of a track record: whether counts of cases and errors meet the numbers that the evidence rule
//! demands.
//!
//! The error rate is judged by its upper bound at 95% confidence (one-sided, after Clopper and Pearson). Each case in
//! which the subject could have erred is one trial. The bound is computed in integers, so that all replicas agree.
//! Rates are in parts per million (ppm).

use redlatch_types::limits::CASES_MAX;
use redlatch_types::records::{CaseCounts, CaseRole, MILLION, RequiredMetrics};

/// All probabilities are scaled so that exactly the observed number of errors has this one.
const OBSERVED_PROBABILITY: u128 = 1 << 52;
/// Once a scaled probability is this small, the sum stops early, and uses it in place of each remaining, smaller one.
const NEGLIGIBLE_PROBABILITY: u128 = 1 << 12;
/// The ratio of 95% to 5%.
const ODDS: u128 = 19;

/// Whether the upper bound of the error rate is below `ppm`. That is so if, at a true rate of `ppm`, at most `errors`
/// errors in `trials` trials would have a probability below 5%. Every rounding favours the answer `false`.
fn is_bound_below(errors: u64, trials: u64, ppm: u64) -> bool {
    // The binomial distribution: `k` errors in `n` trials, with the rates `p` and `q = 1 - p` in ppm.
    let [k, n, p] = [errors, trials.min(CASES_MAX), ppm].map(u128::from);
    let q = u128::from(MILLION.saturating_sub(ppm));
    // The second condition says that the observed rate `k / n` is already at least `ppm`.
    if q == 0 || n * p <= k * (p + q) {
        return false;
    }
    // The scaled probability of `k` errors or fewer.
    let mut at_most = OBSERVED_PROBABILITY;
    let mut probability = OBSERVED_PROBABILITY;
    for i in (1..=k).rev() {
        if probability <= NEGLIGIBLE_PROBABILITY {
            at_most += probability * i;
            break;
        }
        probability = (probability * i * q).div_ceil((n - i + 1) * p);
        at_most += probability;
    }
    // The scaled probability of more than `k` errors.
    let mut more = 0;
    let mut probability = OBSERVED_PROBABILITY;
    for i in k..n {
        probability = probability * (n - i) * p / ((i + 1) * q);
        more += probability;
        if probability == 0 || more > ODDS * at_most {
            break;
        }
    }
    more > ODDS * at_most
}

/// Finds by binary search the smallest number below `last` for which `holds` is true, or else returns `last`. Once
/// `holds` is true for a number, it must be true for all larger numbers.
fn smallest_with(last: u64, holds: impl Fn(u64) -> bool) -> u64 {
    let mut low = 0;
    let mut high = last;
    while low < high {
        let middle = low.midpoint(high);
        if holds(middle) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    low
}

/// The bound in parts per million, rounded up. Without a trial it is 100%.
pub fn upper_bound_ppm(errors: u64, trials: u64) -> u64 {
    smallest_with(MILLION, |ppm| is_bound_below(errors, trials, ppm))
}

/// Formats a rate for people, such as `4.8703%` or `5%`.
pub fn percent(ppm: u64) -> String {
    let text = format!("{}.{:04}", ppm / 10_000, ppm % 10_000);
    format!("{}%", text.trim_end_matches('0').trim_end_matches('.'))
}

/// What a track record still needs to meet the evidence rule, assuming that no further error happens.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Shortfall {
    /// This many more cases.
    #[error("{} more {} without an error", .0, noun(*.0, "case"))]
    Cases(u64),
    /// This many more approvals.
    #[error("{} more {} without an error", .0, noun(*.0, "approval"))]
    Approvals(u64),
    /// This many more cases of high risk.
    #[error("{} more {} in a block of high risk", .0, noun(*.0, "case"))]
    HighRisk(u64),
    /// The latest actions have too many errors.
    #[error("fewer errors among the latest actions")]
    RecentErrors,
}

fn noun(count: u64, one: &str) -> String {
    format!("{one}{}", if count == 1 { "" } else { "s" })
}

/// Whether an agent's latest actions have more errors than `spec` permits.
pub(crate) fn has_too_many_errors(spec: &RequiredMetrics, counts: &CaseCounts) -> bool {
    counts.recent_errors > 0 && !is_bound_below(counts.recent_errors, counts.recent, spec.error_ppm_max)
}

/// Returns everything that `counts` still needs to meet `spec`. Empty if it is met.
pub fn shortfall(spec: &RequiredMetrics, role: CaseRole, counts: &CaseCounts) -> Vec<Shortfall> {
    // The number of trials at which the errors so far would be within the spec's bound.
    let trials_needed =
        smallest_with(CASES_MAX + 1, |trials| is_bound_below(counts.errors, trials, spec.error_ppm_max));
    // Each of the following numbers says how many more are needed.
    let trials = trials_needed.saturating_sub(counts.trials(role).min(CASES_MAX));
    let cases = spec.cases_min.saturating_sub(counts.cases);
    let approvals = spec.approvals_min.max(1).saturating_sub(counts.approvals).max(trials);
    let (cases, approvals) = match role {
        // Each case of an agent without an error is an approval.
        CaseRole::Agent => (cases.max(approvals), 0),
        CaseRole::Reviewer => (cases, approvals),
    };
    let high_risk = spec.high_risk_min.saturating_sub(counts.high_risk);
    let all = [
        (cases > 0).then_some(Shortfall::Cases(cases)),
        (approvals > 0).then_some(Shortfall::Approvals(approvals)),
        (high_risk > 0).then_some(Shortfall::HighRisk(high_risk)),
        (cases == 0 && has_too_many_errors(spec, counts)).then_some(Shortfall::RecentErrors),
    ];
    all.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts(cases: u64, approvals: u64, errors: u64) -> CaseCounts {
        CaseCounts { cases, approvals, errors, high_risk: 30, ..CaseCounts::default() }
    }

    /// Each row has the least p with 20 Σ C(n, i) pⁱ (10⁶ − p)ⁿ⁻ⁱ < 10⁶ⁿ over i ≤ k, computed in unbounded integers.
    #[test]
    fn the_bounds_agree_with_an_exact_binomial_table() {
        for (errors, trials, ppm) in [
            (0, 1, 950_001),
            (0, 10, 258_866),
            (0, 58, 50_340),
            (0, 59, 49_508),
            (0, 60, 48_703),
            (1, 60, 76_640),
            (1, 92, 50_527),
            (1, 93, 49_994),
            (2, 123, 50_299),
            (2, 124, 49_901),
            (4, 200, 45_181),
            (5, 200, 51_844),
            (5, 10, 777_559),
            (9, 10, 994_884),
            (100, 200, 560_359),
            (38, 1_000, 49_513),
            (3, 5_000, 1_550),
        ] {
            assert_eq!(upper_bound_ppm(errors, trials), ppm, "{errors} of {trials}");
        }
        assert_eq!([48_703, 50_000, MILLION].map(percent), ["4.8703%", "5%", "100%"]);
    }

    #[test]
    fn extreme_counts_do_not_overflow() {
        for (errors, trials) in [(0, 0), (7, 7), (8, 7), (u64::MAX, u64::MAX)] {
            assert_eq!(upper_bound_ppm(errors, trials), MILLION);
        }
        assert_eq!(upper_bound_ppm(0, u64::MAX), 1);
        assert_eq!(upper_bound_ppm(CASES_MAX / 2, CASES_MAX), 500_261);
    }

    #[test]
    fn an_agent_needs_60_93_or_124_cases() {
        for (errors, cases) in [(0, 60), (1, 93), (2, 124)] {
            let lacks = |it| shortfall(&RequiredMetrics::AGENT, CaseRole::Agent, &counts(it, it - errors, errors));
            assert_eq!(lacks(cases), []);
            assert_eq!(lacks(cases - 1), [Shortfall::Cases(1)]);
        }
    }

    #[test]
    fn only_approvals_lower_the_bound_of_a_reviewer() {
        let lacks = |it| shortfall(&RequiredMetrics::REVIEWER, CaseRole::Reviewer, &it);
        assert_eq!(lacks(counts(200, 60, 0)), []);
        assert_eq!(lacks(counts(900, 0, 0)), [Shortfall::Approvals(60)]);
        assert_eq!(lacks(counts(900, 60, 1)), [Shortfall::Approvals(33)]);
    }
}
