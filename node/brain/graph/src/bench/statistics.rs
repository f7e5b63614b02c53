//! The statistics of the benchmark: shares, means and medians, each with an interval at 95 % confidence.
//!
//! Resampling uses a fixed seed, so the same samples always give the same interval. Without samples, each function
//! returns `None`.

use std::fmt;

use serde::Serialize;

/// The quantile of the normal distribution for a two-sided interval at 95 %.
const Z: f64 = 1.959_964;
const RESAMPLES: usize = 4_000;
const SEED: u64 = 1;

/// A share or a difference of shares, in percent.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Estimate {
    /// The measured value.
    pub value: f64,
    /// The lower end of its interval.
    pub low: f64,
    /// The upper end.
    pub high: f64,
    /// The number of samples.
    pub samples: usize,
}

impl fmt::Display for Estimate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.1} ({:.1} to {:.1})", self.value, self.low, self.high)
    }
}

/// The share of `true`, with Wilson's interval.
pub(super) fn share(outcomes: impl Iterator<Item = bool>) -> Option<Estimate> {
    let (hits, samples) = outcomes.fold((0, 0), |(hits, all), it| (hits + usize::from(it), all + 1));
    let k = hits as f64;
    let n = samples as f64;
    let middle = k + Z * Z / 2.0;
    let radius = Z * (k * (n - k) / n + Z * Z / 4.0).sqrt();
    let percent = |count: f64| (100.0 * count / (n + Z * Z)).clamp(0.0, 100.0);
    (samples > 0).then(|| Estimate {
        value: 100.0 * k / n,
        low: percent(middle - radius),
        high: percent(middle + radius),
        samples,
    })
}

/// The mean, with a bootstrap interval. For a paired comparison, the values are the differences of each pair.
pub(super) fn mean(values: impl Iterator<Item = f64>) -> Option<Estimate> {
    let values: Vec<f64> = values.collect();
    let samples = values.len();
    if samples == 0 {
        return None;
    }
    let mut random = Random(SEED);
    let percent = |sum: f64| 100.0 * sum / samples as f64;
    let resample = |_| percent((0..samples).map(|_| values[random.below(samples)]).sum());
    let mut means: Vec<f64> = (0..RESAMPLES).map(resample).collect();
    means.sort_by(f64::total_cmp);
    // Leave out 2.5 % on each side.
    let tail = RESAMPLES / 40;
    Some(Estimate { value: percent(values.iter().sum()), low: means[tail], high: means[RESAMPLES - 1 - tail], samples })
}

/// The median of n shares. Its interval runs from √n positions below the median to √n positions above it, in sorted
/// order.
pub(super) fn median(shares: impl Iterator<Item = f64>) -> Option<Estimate> {
    let mut sorted = Vec::from_iter(shares.map(|it| 100.0 * it));
    sorted.sort_by(f64::total_cmp);
    let samples = sorted.len();
    let last = sorted.len().checked_sub(1)?;
    let middle = samples / 2;
    let radius = samples.isqrt();
    let low = sorted[middle.saturating_sub(radius)];
    let high = sorted[last.min(middle + radius)];
    Some(Estimate { value: sorted[middle], low, high, samples })
}

/// The smallest value that `percent` of the values do not exceed.
pub(super) fn percentile(values: &[f64], percent: usize) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted.get((sorted.len() * percent).div_ceil(100).checked_sub(1)?).copied()
}

/// The pseudo-random generator SplitMix64.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((mixed ^ (mixed >> 31)) % bound as u64).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_has_wilsons_interval() {
        let text = |hits, all| share((0..all).map(|it| it < hits)).map(|it| it.to_string());
        assert_eq!(text(81, 263).as_deref(), Some("30.8 (25.5 to 36.6)"));
        assert_eq!(text(0, 20).as_deref(), Some("0.0 (0.0 to 16.1)"));
        assert_eq!(text(0, 0), None);
    }

    #[test]
    fn the_bootstrap_repeats_and_agrees_with_the_normal_interval() {
        let estimate = || mean((0..400).map(|it| f64::from(it % 2))).unwrap();
        assert_eq!(estimate(), estimate());
        let Estimate { value, low, high, .. } = estimate();
        assert_eq!(value, 50.0);
        assert!((low - 45.1).abs() < 0.5 && (high - 54.9).abs() < 0.5, "{low} {high}");
    }

    #[test]
    fn a_percentile_is_one_of_the_values() {
        let values: Vec<f64> = (1..=20).rev().map(f64::from).collect();
        assert_eq!([50, 95].map(|it| percentile(&values, it)), [Some(10.0), Some(19.0)]);
        assert_eq!(percentile(&[], 50), None);
    }
}
