//! The benchmark behind `redlatch brain bench`. It measures the brain's answers and speed on the history of any clone.
//!
//! A *task* is a past commit: its subject line is the question, and the source files that it modified are the right
//! answer. *Baselines*, such as ripgrep, get the same questions for comparison. A *gate* is a target for one measure.
//!
//! ```text
//!   history ─▶ tasks ─┬─▶ quality: the parent's snapshot answers ─▶ Run ─▶ Report: rows, gates
//!                     └─▶ speed: whole processes, first and later ingests ─▶ Speed: gates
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

pub use quality::{Question, Run, Sample};
pub use report::{Gate, Report, Row};
pub use speed::{Cost, Programs, Speed};
pub use statistics::Estimate;

use crate::error::Error;
use crate::git::{ObjectId, Repository};
use crate::ingest::{Paths, Plan, Timing, ingest};
use crate::snapshot::Snapshot;

/// A clone under measurement. Nothing is written to it.
#[derive(Clone, Copy)]
pub struct Bench<'a> {
    /// The clone.
    pub repository: &'a Repository,
    /// The newest commit that the benchmark looks at.
    pub head: ObjectId,
    /// Reads the files.
    pub extractor: &'a dyn Extractor,
    /// Is called with the number of finished steps and the total number of steps.
    pub progress: &'a dyn Fn(usize, usize),
}

/// Whether incremental and full ingests agree.
#[derive(Debug, Serialize)]
pub struct Digests {
    /// The number of commits that were ingested both ways.
    pub commits: usize,
    /// The commits for which the two ingests gave snapshots with different digests.
    pub different: Vec<String>,
}

impl Bench<'_> {
    fn ingest(
        &self,
        commit: ObjectId,
        paths: &Paths,
        previous: Option<&Snapshot>,
    ) -> Result<(Snapshot, Timing), Error> {
        ingest(
            self.repository,
            &Plan { commit, paths, previous, extractor: self.extractor, progress: &|_| ControlFlow::Continue(()) },
        )
    }

    /// Ingests each of the newest `count` commits twice: from the snapshot of the commit before, and from nothing.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the head has no parent, and any error of [`ingest`].
    pub fn digests(&self, count: usize) -> Result<Digests, Error> {
        let max_count = format!("--max-count={}", count.saturating_add(1));
        let list =
            self.repository.run(&["rev-list", "--date-order", "--reverse", &max_count, &self.head.to_string()], &[])?;
        let commits: Vec<ObjectId> = list.split(|it| *it == b'\n').filter_map(ObjectId::parse).collect();
        let Some((first, later)) = commits.split_first().filter(|(_, later)| !later.is_empty()) else {
            return Err(Error::Invalid("the clone has only one commit: fetch more of its history".to_owned()));
        };
        let paths = Paths::all();
        let mut different = Vec::new();
        let mut snapshot = self.ingest(*first, &paths, None)?.0;
        for (done, commit) in later.iter().enumerate() {
            (self.progress)(done, later.len());
            snapshot = self.ingest(*commit, &paths, Some(&snapshot))?.0;
            let (from_nothing, _) = self.ingest(*commit, &paths, None)?;
            if snapshot.digest() != from_nothing.digest() {
                different.push(commit.to_string());
            }
        }
        Ok(Digests { commits: later.len(), different })
    }
}
