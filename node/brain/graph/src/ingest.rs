//! Builds the snapshot of a commit: the index of its files, words, references and history that queries read.
//!
//! The module `snapshot` describes the layout. Unchanged pages are copied from the previous snapshot.
//!
//! ```text
//!   tree ─▶ changed blobs ─▶ extractor ─▶ content ─┬─▶ changed segments of the word index ─┐
//!           the previous snapshot has the others   └─▶ references, always resolved afresh ─┼─▶ snapshot
//!   latest commits ─▶ subjects and co-changes ─────────────────────────────────────────────┘
//! ```
//!
//! The previous snapshot only saves time. The result is the same without it, byte for byte.

mod content;
pub(crate) mod history;
pub(crate) mod replay;
mod resolve;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::num::NonZero;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use redlatch_brain_model::{ExtractionOutcome, Extractor};

use crate::calibration::{Calibration, CalibrationBase};
use crate::error::Error;
use crate::git::{CommitEntry, EntryMode, IndexedRepository, ObjectId};
use crate::kinds;
use crate::pages::{SnapshotPage, SnapshotPages};
use crate::snapshot::{
    self, BUCKETS, CommittedFile, FIRST_FILE_PAGE, FIRST_INDEX_PAGE, IndexedContent, LINK_GROUP, Snapshot,
    SnapshotHeader,
};
use crate::words::Splitter;

/// The most files of one commit.
pub const FILES_MAX: usize = 1_000_000;
const THREADS_MAX: usize = 8;

/// The paths that may enter a snapshot.
#[derive(Clone)]
pub struct PermittedPaths {
    patterns: Vec<String>,
    permits: Arc<dyn Fn(&str) -> bool + Send + Sync>,
}

impl PermittedPaths {
    /// Every path.
    pub fn all() -> PermittedPaths {
        PermittedPaths::new(vec!["**".to_owned()], |_| true)
    }

    /// The paths that `permits` accepts. Snapshots identify this selection by `patterns` alone, so equal patterns must
    /// come with equal functions. If `patterns` is empty, no path is permitted.
    pub fn new(patterns: Vec<String>, permits: impl Fn(&str) -> bool + Send + Sync + 'static) -> PermittedPaths {
        PermittedPaths { patterns, permits: Arc::new(permits) }
    }

    /// The patterns.
    pub fn patterns(&self) -> &[String] {
        &self.patterns
    }

    /// Whether a path may enter a snapshot.
    pub fn permits(&self, path: &str) -> bool {
        !self.patterns.is_empty() && (self.permits)(path)
    }
}

/// How many of the changed files an ingest has read.
#[derive(Clone, Copy, Debug)]
pub struct IngestProgress {
    /// The number of files read so far.
    pub done: usize,
    /// The number of files to read in all.
    pub total: usize,
}

/// What to ingest.
#[derive(Clone, Copy)]
pub struct IngestPlan<'a> {
    /// The commit.
    pub commit: ObjectId,
    /// The permitted paths.
    pub paths: &'a PermittedPaths,
    /// Any earlier snapshot of this repository.
    pub previous: Option<&'a Snapshot>,
    /// Reads the files.
    pub extractor: &'a dyn Extractor,
    /// Is called before each file, from several threads. `Break` cancels the ingest.
    pub progress: &'a (dyn Fn(IngestProgress) -> ControlFlow<()> + Sync),
}

/// Where the time of an ingest went.
#[derive(Clone, Copy, Debug, Default)]
pub struct IngestTiming {
    /// Listing, parsing and indexing the files.
    pub files: Duration,
    /// Reading the history, and calibrating on it.
    pub history: Duration,
    /// Resolving the references.
    pub references: Duration,
    /// The number of files that were parsed.
    pub parsed: usize,
}

/// The result of [`ingest`].
pub struct IngestOutput {
    /// The new snapshot.
    pub snapshot: Snapshot,
    /// How long each step took.
    pub timing: IngestTiming,
}

/// The number of threads that read files.
pub fn threads() -> usize {
    std::thread::available_parallelism().map_or(1, NonZero::get).min(THREADS_MAX)
}

/// Builds the snapshot of `plan.commit`.
///
/// # Errors
/// [`Error::Cancelled`], [`Error::Corrupt`] for a damaged previous snapshot, and failures of git or the extractor.
pub fn ingest(repository: &IndexedRepository, plan: &IngestPlan<'_>) -> Result<IngestOutput, Error> {
    let IngestOutput { snapshot, mut timing } = build(repository, plan)?;
    // Measure a calibration only if the history has a base commit, and `build` could not inherit one.
    let Some(base) = snapshot.header.base.filter(|_| inherited_calibration(plan, snapshot.header.base).is_none())
    else {
        return Ok(IngestOutput { snapshot, timing });
    };
    let began = Instant::now();
    // The calibration needs a second snapshot, of the base commit. While that is built, keep reporting the finished
    // count of files, so that the caller can still cancel but does not see its progress start again.
    let progress = |_| (plan.progress)(IngestProgress { done: timing.parsed, total: timing.parsed });
    let base_plan = IngestPlan { commit: base.commit, previous: Some(&snapshot), progress: &progress, ..*plan };
    let calibration = replay::calibrate(repository, &build(repository, &base_plan)?.snapshot)?;
    // Store the calibration by replacing the first page.
    let mut pages: Vec<_> =
        (0..snapshot.pages.count()).map(|it| snapshot.pages.read_unverified(it)).collect::<Result<_, _>>()?;
    pages[0] = SnapshotPage::of(&SnapshotHeader { calibration, ..snapshot.header });
    timing.history += began.elapsed();
    Ok(IngestOutput { snapshot: Snapshot::of_pages(SnapshotPages::join(&pages)?)?, timing })
}

/// The previous snapshot's calibration, if measuring at `base` would give the same.
fn inherited_calibration(plan: &IngestPlan<'_>, base: Option<CalibrationBase>) -> Option<Calibration> {
    let previous = plan
        .previous
        .filter(|snapshot| snapshot.header.base == base && snapshot.patterns() == plan.paths.patterns())?;
    previous.matches_parsers_of(plan.extractor).then_some(previous.header.calibration)
}

/// Like [`ingest`], but measures no calibration.
fn build(repository: &IndexedRepository, plan: &IngestPlan<'_>) -> Result<IngestOutput, Error> {
    let began = Instant::now();
    let mut entries = repository.entries(plan.commit)?;
    entries.retain(|it| plan.paths.permits(&it.path));
    if entries.len() > FILES_MAX {
        return Err(Error::Invalid(format!(
            "the commit has {} files, and the brain reads at most {FILES_MAX}",
            entries.len()
        )));
    }
    let parser_versions = parser_versions(&entries, plan.extractor);
    let CommitFiles { files, pages: file_pages, is_new } = read_files(repository, plan, &entries)?;
    let contents: Vec<IndexedContent<'_>> =
        file_pages.iter().map(|it| minicbor::decode(&it.bytes)).collect::<Result<_, _>>()?;
    let index = build_index(&files, &contents, &is_new, plan.previous)?;

    let resolving = Instant::now();
    // Verify the reused pages. The links are computed from them, so damage would otherwise get into new pages with
    // valid digests.
    for (page, &is_new) in file_pages.iter().zip(&is_new) {
        if !is_new {
            page.verify()?;
        }
    }
    let links = resolve::links(&files, &contents);
    let links: Vec<SnapshotPage<'_>> = links.chunks(LINK_GROUP).map(|it| SnapshotPage::of(&it)).collect();
    let references = resolving.elapsed();

    let reading = Instant::now();
    let history_pages = history::read(repository, plan, &files)?;
    let history = reading.elapsed();

    let header = SnapshotHeader {
        commit: plan.commit,
        patterns: plan.paths.patterns.clone(),
        is_shallow: history_pages.is_shallow,
        parser_versions,
        files,
        base: history_pages.base,
        calibration: inherited_calibration(plan, history_pages.base).unwrap_or_default(),
    };
    let mut pages = vec![SnapshotPage::of(&header), history_pages.commits, history_pages.changes];
    pages.extend(index.into_iter().chain(file_pages).chain(links));
    let snapshot = Snapshot::of_pages(SnapshotPages::join(&pages)?)?;
    let parsed = is_new.iter().filter(|it| **it).count();
    let files = began.elapsed().saturating_sub(history + references);
    Ok(IngestOutput { snapshot, timing: IngestTiming { files, history, references, parsed } })
}

/// For each extension, one example path and the name of the parser that reads it.
fn parser_versions(entries: &[CommitEntry], extractor: &dyn Extractor) -> Vec<(String, String)> {
    let mut samples = BTreeMap::new();
    for entry in entries {
        samples.entry(kinds::extension(&entry.path)).or_insert(&entry.path);
    }
    samples.into_values().map(|path| (path.clone(), extractor.provider(path).to_owned())).collect()
}

struct FileWithPage<'a> {
    file: CommittedFile,
    page: SnapshotPage<'a>,
}

/// The file and its page in the previous snapshot, if blob and parser are the same.
fn reuse<'a>(plan: &IngestPlan<'a>, entry: &CommitEntry) -> Result<Option<FileWithPage<'a>>, Error> {
    let Some((previous, id)) = plan.previous.and_then(|snapshot| Some((snapshot, snapshot.find(&entry.path)?))) else {
        return Ok(None);
    };
    let file = &previous.files()[id];
    // A file that failed is read again, because its parser may have timed out only because the machine was busy.
    if file.blob != entry.blob || entry.mode != EntryMode::File || file.outcome == ExtractionOutcome::Failed {
        return Ok(None);
    }
    let page = previous.pages.read_unverified(FIRST_FILE_PAGE + id)?;
    let is_same = minicbor::decode::<IndexedContent<'_>>(&page.bytes)?.parser == plan.extractor.provider(&entry.path);
    Ok(is_same.then(|| FileWithPage { file: file.clone(), page }))
}

/// The files of a commit, as three lists in the same order.
struct CommitFiles<'a> {
    files: Vec<CommittedFile>,
    pages: Vec<SnapshotPage<'a>>,
    /// Whether the file was read anew instead of reused.
    is_new: Vec<bool>,
}

fn read_files<'a>(
    repository: &IndexedRepository,
    plan: &IngestPlan<'a>,
    entries: &[CommitEntry],
) -> Result<CommitFiles<'a>, Error> {
    let mut all_files: Vec<_> = entries.iter().map(|it| reuse(plan, it)).collect::<Result<_, _>>()?;
    let is_new: Vec<bool> = all_files.iter().map(Option::is_none).collect();
    let pending: Vec<usize> = (0..entries.len()).filter(|it| is_new[*it]).collect();
    let read = in_parallel(pending.len(), |done, splitter| {
        if (plan.progress)(IngestProgress { done, total: pending.len() }).is_break() {
            return Err(Error::Cancelled);
        }
        content::read(repository, plan.extractor, &entries[pending[done]], splitter)
    })?;
    for (at, file) in pending.iter().zip(read) {
        all_files[*at] = Some(file);
    }
    let (files, pages) = all_files.into_iter().flatten().map(|FileWithPage { file, page }| (file, page)).unzip();
    Ok(CommitFiles { files, pages, is_new })
}

/// The pages of the word index. A segment with the same files as before is copied.
fn build_index<'a>(
    files: &[CommittedFile],
    contents: &[IndexedContent<'_>],
    is_new: &[bool],
    previous: Option<&'a Snapshot>,
) -> Result<Vec<SnapshotPage<'a>>, Error> {
    let segments = snapshot::segments(files);
    let pages = in_parallel(segments.len(), |segment, splitter| {
        let members = &segments[segment];
        // A reused file was in this segment before. So the segment is unchanged if it has no new file and the same
        // size.
        match previous.filter(|snapshot| {
            snapshot.segments[segment].len() == members.len() && members.iter().all(|id| !is_new[*id])
        }) {
            Some(previous) => (0..BUCKETS)
                .map(|bucket| previous.pages.read_unverified(FIRST_INDEX_PAGE + segment * BUCKETS + bucket))
                .collect(),
            None => Ok(content::segment_pages(members.iter().map(|id| (&files[*id], &contents[*id])), splitter)),
        }
    })?;
    Ok(pages.into_iter().flatten().collect())
}

/// Calls `work` for each number below `count`, and returns the results in that order. The first error ends all threads.
fn in_parallel<T: Send>(
    count: usize,
    work: impl Fn(usize, &mut Splitter) -> Result<T, Error> + Sync,
) -> Result<Vec<T>, Error> {
    let next = AtomicUsize::new(0);
    let run = || {
        let mut splitter = Splitter::default();
        let numbers = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed)).take_while(|it| *it < count);
        let results: Result<Vec<_>, Error> = numbers.map(|at| Ok((at, work(at, &mut splitter)?))).collect();
        results.inspect_err(|_| next.store(count, Ordering::Relaxed))
    };
    let mut all = std::thread::scope(|scope| {
        let others: Vec<_> = (1..threads().min(count)).map(|_| scope.spawn(run)).collect();
        let mut all = run()?;
        for other in others {
            all.extend(other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?);
        }
        Ok::<_, Error>(all)
    })?;
    all.sort_unstable_by_key(|(at, _)| *at);
    Ok(all.into_iter().map(|(_, result)| result).collect())
}
