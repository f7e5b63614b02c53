//! The benchmark of quality: asks the brain about past commits, and scores its answers.
//!
//! The questions go to the snapshot of the commit's parent, so the brain cannot see the solution. The right answer is
//! the source files that the commit modified. Three baselines get the same questions: ripgrep, BM25 (ranking by words
//! alone) and co-change (ranking by how often files changed together).

use std::collections::BTreeSet;

use redlatch_brain_model::{Confidence, HitKind, Impact, Seek, SymbolKind};
use serde::{Deserialize, Serialize};

use super::BrainBench;
use super::ripgrep::Ripgrep;
use super::tasks::{self, BenchTask, is_source};
use crate::error::Error;

use crate::ingest::PermittedPaths;
use crate::kinds::FileRole;
use crate::query::RankingWeights;
use crate::snapshot::{self, FileId, Snapshot};
use crate::view::View;
use crate::words;

/// How many of the best files of a `seek` are scored.
const SEEK_FILES: u32 = 5;
/// How many of the best files of an `impact` are scored.
const IMPACT_FILES: usize = 10;
/// The most questions about deleted symbols for one task, so that one large deletion does not decide the result.
const DELETED_PER_TASK: usize = 3;

/// The kind of question that a sample asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum QuestionKind {
    /// `seek` with the task's subject.
    Subject,
    /// `impact` of one modified file.
    Impact,
    /// `seek` with a deleted symbol.
    Deleted,
    /// `seek` with a subject of another repository.
    Unrelated,
}

/// One question and its result.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct QualitySample {
    /// The kind of the question.
    pub question: QuestionKind,
    /// The task's commit. The answer comes from the snapshot of its parent.
    pub commit: String,
    /// The words of a `seek`, or the file of an `impact`.
    pub input: String,
    /// The right files.
    pub expected: Vec<String>,
    /// The source files that the brain ranked highest, even if it abstained.
    pub found: Vec<String>,
    /// The brain's verdict.
    pub verdict: Confidence,
    /// The hit rate that the answer printed with its verdict, in percent.
    #[serde(default)]
    pub printed_rate: Option<u32>,
    /// The brain's score, from 0 to 1. Abstaining scores 1 if there is no right file, and otherwise 0.
    pub score: f64,
    /// The score of BM25 alone, or for an impact that of co-change alone.
    pub baseline: Option<f64>,
    /// The score of ripgrep, if it is installed.
    pub ripgrep: Option<f64>,
    /// Whether a right file is among the first five hits as `seek` shows them, including documents and other files.
    pub is_shown: bool,
    /// Whether the subject contains a compound name, such as `open_file`, that the parent commit defines.
    pub is_findable: bool,
    /// For an impact: the share of all source files that its references reach.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reached: Option<f64>,
}

/// The samples of one clone.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct QualityRun {
    /// The clone's name.
    pub name: String,
    /// The newest commit that the benchmark looked at.
    pub commit: String,
    /// The number of files in the last snapshot.
    pub files: usize,
    /// The samples, oldest task first.
    pub samples: Vec<QualitySample>,
}

impl BrainBench<'_> {
    /// Runs the newest `count` tasks. `unrelated` is a clone of another project. Its subjects are asked too, as
    /// questions on which the brain should abstain.
    ///
    /// # Errors
    /// [`Error::Invalid`] if a clone has no task, or if the two clones share history. Failures of `rg` and of an
    /// ingest.
    pub fn quality(&self, name: &str, count: usize, unrelated: Option<&BrainBench<'_>>) -> Result<QualityRun, Error> {
        let tasks = tasks::newest(self.repository, self.tip, count)?;
        let unrelated_tasks = match unrelated {
            Some(other) => tasks::newest(other.repository, other.tip, count)?,
            None => Vec::new(),
        };
        if let Some(shared) =
            unrelated_tasks.first().filter(|task| self.repository.resolve(&task.commit.to_string()).is_ok())
        {
            return Err(Error::Invalid(format!(
                "{name} and the unrelated clone both have the commit {}: name another project",
                shared.commit
            )));
        }
        let mut ripgrep = Ripgrep::new()?;
        let mut samples = Vec::new();
        let mut previous = None;
        let mut asked_names = BTreeSet::new();
        for (done, task) in tasks.iter().enumerate() {
            (self.progress)(done, tasks.len());
            let snapshot = self.ingest(task.parent, &PermittedPaths::all(), previous.as_ref())?.snapshot;
            ripgrep.copy(self.repository, snapshot.files().iter().filter(|it| is_source(&it.path)))?;
            let view =
                View { repository: self.repository, snapshot: &snapshot, generation: 1, extractor: self.extractor };
            let scorer = TaskScorer { view, task, ripgrep: &ripgrep };
            samples.push(scorer.ask_subject()?);
            samples.extend(scorer.ask_impact()?);
            if let Some(previous) = &previous {
                samples.extend(scorer.ask_deleted(previous, &mut asked_names)?);
            }
            if let Some(other) = unrelated_tasks.get(done) {
                samples.push(scorer.ask_seek(QuestionKind::Unrelated, &other.subject, &[])?);
            }
            previous = Some(snapshot);
        }
        let files = previous.map_or(0, |it| it.files().len());
        Ok(QualityRun { name: name.to_owned(), commit: self.tip.to_string(), files, samples })
    }
}

/// Asks the questions of one task on the snapshot of its parent, and scores the answers.
struct TaskScorer<'a> {
    view: View<'a>,
    task: &'a BenchTask,
    ripgrep: &'a Ripgrep,
}

impl TaskScorer<'_> {
    fn first_sources(&self, ranking: Vec<(FileId, u32)>, count: usize) -> Vec<String> {
        let paths = ranking.into_iter().map(|(file, _)| self.view.path(file));
        paths.filter(|it| is_source(it)).take(count).map(str::to_owned).collect()
    }

    /// The source files that rank highest for `words` under `weights`.
    fn best_sources(&self, words: &str, weights: &RankingWeights) -> Result<Vec<String>, Error> {
        Ok(self.first_sources(self.view.ranking(words, weights)?, SEEK_FILES as usize))
    }

    fn ask_seek(&self, question: QuestionKind, words: &str, expected: &[String]) -> Result<QualitySample, Error> {
        let answer = self.view.seek(&Seek { words: words.to_owned(), limit: Some(SEEK_FILES) })?;
        let found = self.best_sources(words, &RankingWeights::MIXED)?;
        let is_right = match answer.verdict {
            Confidence::Abstain => expected.is_empty(),
            Confidence::Act | Confidence::Verify => found.iter().any(|it| expected.contains(it)),
        };
        Ok(QualitySample {
            question,
            commit: self.task.commit.to_string(),
            input: words.to_owned(),
            expected: expected.to_vec(),
            found,
            verdict: answer.verdict,
            printed_rate: answer.hit_rate.and_then(|it| it.percent),
            score: is_right.into(),
            baseline: None,
            ripgrep: None,
            is_shown: answer.hits.iter().any(|it| expected.contains(&it.anchor.path)),
            is_findable: false,
            reached: None,
        })
    }

    /// Asks `seek` with the task's subject, and adds the scores of BM25 and ripgrep.
    fn ask_subject(&self) -> Result<QualitySample, Error> {
        let BenchTask { subject, modified, .. } = self.task;
        let is_bm25_right = self.best_sources(subject, &RankingWeights::BM25)?.iter().any(|it| modified.contains(it));
        let is_ripgrep_right = self
            .ripgrep
            .ranking(subject)?
            .iter()
            .take(SEEK_FILES as usize)
            .any(|path| modified.iter().any(|it| it == path));
        Ok(QualitySample {
            baseline: Some(is_bm25_right.into()),
            ripgrep: self.ripgrep.is_installed.then_some(is_ripgrep_right.into()),
            is_findable: self.is_findable()?,
            ..self.ask_seek(QuestionKind::Subject, subject, modified)?
        })
    }

    fn is_findable(&self) -> Result<bool, Error> {
        let snapshot = self.view.snapshot;
        for name in words::identifiers(&self.task.subject).filter(|it| words::is_compound(it)) {
            for file in snapshot.definitions(name)? {
                if snapshot.extraction(file)?.symbols.iter().any(|it| it.name == name) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Asks for the impact of one modified file, and expects the task's other modified files. Returns `None` if there
    /// is no other file, or if the snapshot lacks the chosen file.
    ///
    /// A hash of the commit's id chooses the file, so that neither code nor tests are preferred.
    fn ask_impact(&self) -> Result<Option<QualitySample>, Error> {
        let commit = self.task.commit.to_string();
        let mut expected = self.task.modified.clone();
        let input = expected.remove(snapshot::slot(&commit, expected.len()));
        let Some(file) = self.view.snapshot.find(&input).filter(|_| !expected.is_empty()) else {
            return Ok(None);
        };
        let by_history = self.first_sources(self.view.related(file, &RankingWeights::CO_CHANGE)?, IMPACT_FILES);
        let recall =
            |found: &[String]| expected.iter().filter(|it| found.contains(it)).count() as f64 / expected.len() as f64;
        // Score only the hits of a default answer. That answer lists tests first, so sort the hits by score.
        let answer = self.view.impact(&Impact { target: input.clone(), limit: None })?;
        let verdict = answer.verdict;
        let mut hits = answer.hits;
        hits.retain(|hit| hit.kind != HitKind::Target && is_source(&hit.anchor.path));
        hits.sort_by_key(|it| std::cmp::Reverse(it.score));
        let found = Vec::from_iter(hits.into_iter().take(IMPACT_FILES).map(|it| it.anchor.path));
        let sources = self.view.snapshot.files().iter().filter(|it| is_source(&it.path)).count();
        // Leave tests out of `reached`: almost nothing depends on a test, so the median would look too good.
        let is_test = self.view.snapshot.files()[file].role == FileRole::Test;
        let reached = if is_test { None } else { Some(self.view.reached_sources(file)?) };
        Ok(Some(QualitySample {
            question: QuestionKind::Impact,
            printed_rate: None,
            score: if verdict == Confidence::Abstain { 0.0 } else { recall(&found) },
            baseline: Some(recall(&by_history)),
            reached: reached.map(|it| it as f64 / sources as f64),
            commit,
            input,
            expected,
            found,
            verdict,
            ripgrep: None,
            is_shown: false,
            is_findable: false,
        }))
    }

    /// Asks `seek` for functions and types that the `previous` snapshot defined, and that no source file mentions any
    /// more. The brain should abstain. `asked_names` keeps a name from being asked twice in one run.
    fn ask_deleted(
        &self,
        previous: &Snapshot,
        asked_names: &mut BTreeSet<String>,
    ) -> Result<Vec<QualitySample>, Error> {
        let snapshot = self.view.snapshot;
        let mut samples = Vec::new();
        for (id, file) in previous.files().iter().enumerate().filter(|(_, file)| is_source(&file.path)) {
            let current_symbols = match snapshot.find(&file.path) {
                Some(current_id) if snapshot.files()[current_id].blob == file.blob => continue,
                Some(current_id) => snapshot.extraction(current_id)?.symbols,
                None => Vec::new(),
            };
            for symbol in previous.extraction(id)?.symbols {
                let name = symbol.name;
                if samples.len() < DELETED_PER_TASK
                    && matches!(symbol.kind, SymbolKind::Function | SymbolKind::Type)
                    && words::identifiers(&name).eq([name.as_str()])
                    && !asked_names.contains(&name)
                    && current_symbols.iter().all(|it| it.name != name)
                    && snapshot.definitions(&name)?.is_empty()
                    && !self.ripgrep.contains(&name)?
                {
                    samples.push(self.ask_seek(QuestionKind::Deleted, &name, &[])?);
                    asked_names.insert(name);
                }
            }
        }
        Ok(samples)
    }
}
