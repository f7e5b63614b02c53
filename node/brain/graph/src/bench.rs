//! The benchmark behind `redlatch brain bench`. It measures the brain's answers and speed on the history of any clone.
//!
//! It asks the subject line of a past commit as a question, and expects the source files that the commit modified.
//! Baselines, such as ripgrep, get the same questions for comparison.
//!
//! ```text
//!   history ─▶ tasks ─┬─▶ quality: the parent's snapshot answers ─▶ QualityRun ─▶ QualityReport
//!                     └─▶ speed: whole processes, first and later ingests ─▶ SpeedReport
//!   history ─▶ digests: each commit ingested from the last one, and from nothing
//! ```

mod quality;
mod report;
mod ripgrep;
mod speed;
mod statistics;
pub mod tasks;
#[cfg(test)]
mod tests;

use std::ops::ControlFlow;

use redlatch_brain_model::Extractor;
use serde::Serialize;

pub use quality::{QualityRun, QualitySample, QuestionKind};
pub use report::{BenchGoal, MeasureRow, QualityReport};
pub use speed::{Cost, SpeedCallbacks, SpeedReport};
pub use statistics::Estimate;

use crate::error::Error;
use crate::git::{IndexedRepository, ObjectId};
use crate::ingest::{IngestOutput, IngestPlan, PermittedPaths, ingest};
use crate::snapshot::Snapshot;

/// A clone under measurement. Nothing is written to it.
#[derive(Clone, Copy)]
pub struct BrainBench<'a> {
    /// The clone.
    pub repository: &'a IndexedRepository,
    /// The newest commit that the benchmark looks at.
    pub tip: ObjectId,
    /// Reads the files.
    pub extractor: &'a dyn Extractor,
    /// Is called with the number of finished steps and the total number of steps.
    pub progress: &'a dyn Fn(usize, usize),
}

/// Whether incremental and full ingests agree.
#[derive(Debug, Serialize)]
pub struct DigestComparison {
    /// The number of commits that were ingested both ways.
    pub commits: usize,
    /// The commits for which the two ingests gave snapshots with different digests.
    pub different: Vec<String>,
}

impl BrainBench<'_> {
    fn ingest(
        &self,
        commit: ObjectId,
        paths: &PermittedPaths,
        previous: Option<&Snapshot>,
    ) -> Result<IngestOutput, Error> {
        ingest(
            self.repository,
            &IngestPlan {
                commit,
                paths,
                previous,
                extractor: self.extractor,
                progress: &|_| ControlFlow::Continue(()),
            },
        )
    }

    /// Ingests each of the newest `count` commits twice: from the snapshot of the commit before, and from nothing.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the tip has no parent, and any error of [`ingest`].
    pub fn digests(&self, count: usize) -> Result<DigestComparison, Error> {
        let max_count = format!("--max-count={}", count.saturating_add(1));
        let list =
            self.repository.run(&["rev-list", "--date-order", "--reverse", &max_count, &self.tip.to_string()], &[])?;
        let commits: Vec<ObjectId> = list.split(|it| *it == b'\n').filter_map(ObjectId::parse).collect();
        let Some((first, later)) = commits.split_first().filter(|(_, later)| !later.is_empty()) else {
            return Err(Error::Invalid("the clone has only one commit: fetch more of its history".to_owned()));
        };
        let paths = PermittedPaths::all();
        let mut different = Vec::new();
        let mut snapshot = self.ingest(*first, &paths, None)?.snapshot;
        for (done, commit) in later.iter().enumerate() {
            (self.progress)(done, later.len());
            snapshot = self.ingest(*commit, &paths, Some(&snapshot))?.snapshot;
            let from_nothing = self.ingest(*commit, &paths, None)?.snapshot;
            if snapshot.digest() != from_nothing.digest() {
                different.push(commit.to_string());
            }
        }
        Ok(DigestComparison { commits: later.len(), different })
    }
}
