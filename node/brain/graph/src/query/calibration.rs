//! Fits the thresholds of `seek` to a repository's history, and measures how often each verdict was right.
//!
//! ```text
//!   latest commits ─▶ base commit ─▶ its snapshot ─▶ replay of earlier subjects ─▶ thresholds, hit rates
//! ```
//!
//! The result depends on the base commit, and not on later ones. So most ingests copy it from the previous snapshot.

mod replay;
#[cfg(test)]
mod tests;

use minicbor::{Decode, Encode};
use redlatch_brain_model::{HitRate, Verdict};

use super::verdict::{SHORT_HISTORY, Thresholds};
use crate::error::Error;
use crate::git::{ObjectId, Repository};
use crate::snapshot::{Change, Snapshot};

/// The base is the lowest id among this many commits, so it changes about twice in as many.
const BASE_WINDOW: usize = 64;
const TASKS_MIN: usize = 50;
/// Fewer answers give no percentage.
const ANSWERS_MIN: u32 = 10;

/// What the history says about the verdicts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Calibration {
    #[default]
    #[n(0)]
    ShortHistory,
    #[n(1)]
    MissingFiles,
    #[n(2)]
    Measured(#[n(0)] Measurement),
}

/// The fitted thresholds. Each verdict has the number of its answers, and of the hits among them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Measurement {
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
    /// The latest changes, among which the base commit is. Empty if the history is too short.
    pub(crate) fn window(changes: &[Change]) -> &[Change] {
        &changes[..changes.len().saturating_sub(SHORT_HISTORY + TASKS_MIN).div_ceil(4).min(BASE_WINDOW)]
    }

    /// Measures on the snapshot of the base commit.
    pub(crate) fn measure(repository: &Repository, base: &Snapshot) -> Result<Calibration, Error> {
        let Some(trials) = replay::trials(repository, base)? else {
            return Ok(Calibration::MissingFiles);
        };
        if trials.len() < TASKS_MIN {
            return Ok(Calibration::ShortHistory);
        }
        let thresholds = Thresholds::fit(&trials);
        let [act, verify, abstain] = [Verdict::Act, Verdict::Verify, Verdict::Abstain].map(|verdict| {
            let given = trials.iter().filter(|it| thresholds.verdict(it.0) == verdict);
            given.fold((0, 0), |(answers, hits), it| (answers + 1, hits + u32::from(it.1)))
        });
        Ok(Calibration::Measured(Measurement { thresholds, act, verify, abstain }))
    }

    pub(super) fn thresholds(&self) -> Thresholds {
        match self {
            Calibration::Measured(it) => it.thresholds,
            Calibration::ShortHistory | Calibration::MissingFiles => Thresholds::UNMEASURED,
        }
    }

    pub(super) fn hit_rate(&self, verdict: Verdict) -> HitRate {
        let cause = match self {
            Calibration::Measured(it) => return it.hit_rate(verdict),
            Calibration::ShortHistory => "the history is too short",
            Calibration::MissingFiles => "the clone lacks the files of earlier commits",
        };
        HitRate { text: format!("not measured, because {cause}"), ..HitRate::default() }
    }
}

impl Measurement {
    fn hit_rate(&self, verdict: Verdict) -> HitRate {
        let tasks = self.act.0 + self.verify.0 + self.abstain.0;
        let ((answers, hits), had) = match verdict {
            Verdict::Act => (self.act, "had"),
            Verdict::Verify => (self.verify, "had"),
            Verdict::Abstain => (self.abstain, "would have had"),
        };
        let percent = (answers >= ANSWERS_MIN).then(|| 100 * hits / answers);
        let given = format!("{answers} of {tasks} earlier commits got `{}`", verdict.word());
        let text = match percent {
            Some(percent) => format!("{percent} % ({given}, and {hits} {had} a changed file among the first five)"),
            None => format!("not known, because only {given}"),
        };
        HitRate { tasks, answers, hits, percent, text }
    }
}

/// What a calibration depends on, besides the permitted paths and the providers.
#[derive(Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Base {
    #[n(0)]
    pub(crate) commit: ObjectId,
    /// In a shallow clone, the number of commits from this one to the oldest.
    #[n(1)]
    pub(crate) depth: Option<usize>,
}
