//! Fits the thresholds of `seek` to a repository's history, and measures how often each verdict was right.
//!
//! An ingest picks one recent commit as the base, and replays older commits on its snapshot. A replay asks `seek` with
//! the commit's subject line, and is a hit if the commit modified one of the five best files.
//!
//! ```text
//!   latest commits ─▶ base commit ─▶ its snapshot ─▶ replay of earlier subjects ─▶ thresholds, hit rates
//! ```
//!
//! The result depends on the base commit, and not on later ones. So most ingests copy it from the previous snapshot.

use std::ops::RangeInclusive;

use minicbor::{Decode, Encode};
use redlatch_brain_model::{Confidence, HitRate};

use crate::git::ObjectId;

/// The base is the commit with the lowest id among this many of the latest, so it changes about once in 32 commits.
const BASE_WINDOW: usize = 64;
/// With fewer replays, nothing is measured.
const REPLAYS_MIN: usize = 50;
/// The hit rate of a verdict has a percentage only if at least this many replays got that verdict.
const ANSWERS_MIN: u32 = 10;
/// A history with fewer commits is short. There, a question may well be about the repository even if no commit
/// resembles it.
pub(crate) const SHORT_HISTORY: usize = 100;
/// The threshold of support is fitted so that about this share of a repository's own replays gets `abstain`.
const ABSTAINED_PERCENT: usize = 5;
/// The threshold of confidence is fitted so that less than this share of the `act` verdicts is wrong.
const WRONG_ACTS_PERCENT: usize = 2;
/// The range for the threshold of support. Subjects in a uniform style resemble each other, so they all get a high
/// support. Without the upper end, the threshold would rise so far that plainly worded questions got `abstain`.
const SUPPORT_RANGE: RangeInclusive<i64> = -2_000..=-500;
/// The range for the threshold of confidence. It is narrow, because the fit depends on only a few wrong answers, and
/// chance must not move the threshold far.
const CONFIDENCE_RANGE: RangeInclusive<i64> = 2_500..=3_200;

/// What the verdict for a question depends on. The log odds are in thousandths. Where a fixed rule decides, they are
/// `i64::MIN` or `i64::MAX`, which fail or pass every threshold.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Odds {
    /// The log odds that the question is about this repository.
    pub(crate) support: i64,
    /// The log odds that one of the best files is right.
    pub(crate) confidence: i64,
    /// Whether only the best file defines a name in the question, and every word of the question occurs in some file.
    pub(crate) is_unique: bool,
}

/// The result of replaying one commit.
#[derive(Clone, Copy)]
pub(crate) struct ReplayOutcome {
    pub(crate) odds: Odds,
    pub(crate) is_hit: bool,
}

/// The lowest support that gets an answer instead of `abstain`, and the lowest confidence that gets `act`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Thresholds {
    #[n(0)]
    support: i64,
    /// `None` if nothing was measured. Then `Odds::is_unique` alone decides whether the verdict is `act`.
    #[n(1)]
    confidence: Option<i64>,
}

impl Thresholds {
    const UNMEASURED: Thresholds = Thresholds { support: -1_200, confidence: None };

    fn fit(replays: &[ReplayOutcome]) -> Thresholds {
        let mut supports: Vec<i64> = replays.iter().map(|it| it.odds.support).collect();
        supports.sort_unstable();
        let support = supports.get(replays.len() * ABSTAINED_PERCENT / 100).copied().unwrap_or_default();
        let support = support.clamp(*SUPPORT_RANGE.start(), *SUPPORT_RANGE.end());
        let with_confidence = |confidence| Thresholds { support, confidence: Some(confidence) };
        let is_reliable = |thresholds: &Thresholds| {
            let acts = replays.iter().filter(|replay| thresholds.verdict(replay.odds) == Confidence::Act);
            100 * acts.clone().filter(|it| !it.is_hit).count() < WRONG_ACTS_PERCENT * acts.count()
        };
        CONFIDENCE_RANGE
            .step_by(100)
            .map(with_confidence)
            .find(is_reliable)
            .unwrap_or(with_confidence(*CONFIDENCE_RANGE.end()))
    }

    pub(crate) fn verdict(&self, odds: Odds) -> Confidence {
        if odds.support < self.support {
            Confidence::Abstain
        } else if self.confidence.map_or(odds.is_unique, |least| odds.confidence >= least) {
            Confidence::Act
        } else {
            Confidence::Verify
        }
    }
}

/// What the history says about the verdicts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Calibration {
    /// Not measured, because the history has too few commits to replay.
    #[default]
    #[n(0)]
    ShortHistory,
    /// Not measured, because the clone lacks the earlier contents of files.
    #[n(1)]
    MissingFiles,
    #[n(2)]
    Measured(#[n(0)] MeasuredVerdicts),
}

/// The fitted thresholds, and a pair for each verdict: how many replays got it, and how many of those were hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct MeasuredVerdicts {
    #[n(0)]
    thresholds: Thresholds,
    #[n(1)]
    act: (u32, u32),
    #[n(2)]
    verify: (u32, u32),
    #[n(3)]
    abstain: (u32, u32),
}

impl Calibration {
    /// How many of the latest commits are candidates for the base. Returns 0 if the history is too short.
    pub(crate) fn window(small_commits: usize) -> usize {
        small_commits.saturating_sub(SHORT_HISTORY + REPLAYS_MIN).div_ceil(4).min(BASE_WINDOW)
    }

    /// Fits the thresholds to the replays, and counts the hits of each verdict.
    pub(crate) fn of(replays: &[ReplayOutcome]) -> Calibration {
        if replays.len() < REPLAYS_MIN {
            return Calibration::ShortHistory;
        }
        let thresholds = Thresholds::fit(replays);
        let [act, verify, abstain] = [Confidence::Act, Confidence::Verify, Confidence::Abstain].map(|verdict| {
            let given = replays.iter().filter(|replay| thresholds.verdict(replay.odds) == verdict);
            given.fold((0, 0), |(answers, hits), replay| (answers + 1, hits + u32::from(replay.is_hit)))
        });
        Calibration::Measured(MeasuredVerdicts { thresholds, act, verify, abstain })
    }

    pub(crate) fn thresholds(&self) -> Thresholds {
        match self {
            Calibration::Measured(measurement) => measurement.thresholds,
            Calibration::ShortHistory | Calibration::MissingFiles => Thresholds::UNMEASURED,
        }
    }

    pub(crate) fn hit_rate(&self, verdict: Confidence) -> HitRate {
        let cause = match self {
            Calibration::Measured(measurement) => return measurement.hit_rate(verdict),
            Calibration::ShortHistory => "the history is too short",
            Calibration::MissingFiles => "the clone lacks the files of earlier commits",
        };
        HitRate { text: format!("not measured, because {cause}"), ..HitRate::default() }
    }
}

impl MeasuredVerdicts {
    fn hit_rate(&self, verdict: Confidence) -> HitRate {
        let tasks = self.act.0 + self.verify.0 + self.abstain.0;
        let ((answers, hits), files) = match verdict {
            Confidence::Act => (self.act, "files"),
            Confidence::Verify => (self.verify, "files"),
            Confidence::Abstain => (self.abstain, "guesses"),
        };
        let percent = (answers >= ANSWERS_MIN).then(|| 100 * hits / answers);
        let given = format!("{answers} of {tasks} earlier commits got `{}`", verdict.word());
        let text = match percent {
            Some(percent) => format!("{percent} % right ({given}; for {hits}, one of the best five {files} was right)"),
            None => format!("not known, because only {given}"),
        };
        HitRate { tasks, answers, hits, percent, text }
    }
}

/// What a calibration depends on, besides the permitted paths and the parsers.
#[derive(Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct CalibrationBase {
    #[n(0)]
    pub(crate) commit: ObjectId,
    /// In a shallow clone, the number of commits from the base to the oldest commit. `None` in a complete clone.
    #[n(1)]
    pub(crate) depth: Option<usize>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thresholds_follow_the_history_within_their_ranges() {
        let fit = |least_support: i64, misses: i64| {
            let odds = |it: i64| Odds { support: least_support + it, confidence: 2_400 + 10 * it, is_unique: false };
            let fitted = Thresholds::fit(&Vec::from_iter(
                (0..100).map(|it| ReplayOutcome { odds: odds(it), is_hit: it >= misses }),
            ));
            (fitted.support, fitted.confidence.unwrap())
        };
        assert_eq!(fit(-1_000, 40), (-995, 2_800));
        assert_eq!(fit(5_000, 0), (-500, 2_500));
        assert_eq!(fit(-2_020, 100), (-2_000, 3_200));
    }
}
