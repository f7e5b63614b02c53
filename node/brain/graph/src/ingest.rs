//! An *ingest* builds the snapshot of a commit: the index of its files, words, references and history that queries
//! read.
//!
//! The *extractor* parses each file, with a *provider* (a parser) for its format. The snapshot is made of *pages*, and
//! its word index is split into *segments* that each cover some of the files. Unchanged pages are copied from the
//! previous snapshot.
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

use redlatch_brain_model::{Extractor, Outcome};

use crate::calibration::{Base, Calibration};
use crate::error::Error;
use crate::git::{Entry, Mode, ObjectId, Repository};
use crate::kinds;
use crate::pages::{Page, Pages};
use crate::snapshot::{self, BUCKETS, Content, FIRST_FILE_PAGE, FIRST_INDEX_PAGE, File, Head, LINK_GROUP, Snapshot};
use crate::words::Splitter;

/// The most files of one commit.
pub const FILES_MAX: usize = 1_000_000;
const THREADS_MAX: usize = 8;

/// The paths that may enter a snapshot.
#[derive(Clone)]
pub struct Paths {
    patterns: Vec<String>,
    permits: Arc<dyn Fn(&str) -> bool + Send + Sync>,
}

impl Paths {
    /// Every path.
    pub fn all() -> Paths {
        Paths::new(vec!["**".to_owned()], |_| true)
    }

    /// The paths that `permits` accepts. Snapshots identify this selection by `patterns` alone, so equal patterns must
    /// come with equal functions. If `patterns` is empty, no path is permitted.
    pub fn new(patterns: Vec<String>, permits: impl Fn(&str) -> bool + Send + Sync + 'static) -> Paths {
        Paths { patterns, permits: Arc::new(permits) }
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
pub struct Progress {
    /// The number of files read so far.
    pub done: usize,
    /// The number of files to read in all.
    pub total: usize,
}

/// What to ingest.
#[derive(Clone, Copy)]
pub struct Plan<'a> {
    /// The commit.
    pub commit: ObjectId,
    /// The permitted paths.
    pub paths: &'a Paths,
    /// Any earlier snapshot of this repository.
    pub previous: Option<&'a Snapshot>,
    /// Reads the files.
    pub extractor: &'a dyn Extractor,
    /// Is called before each file, from several threads. `Break` cancels the ingest.
    pub progress: &'a (dyn Fn(Progress) -> ControlFlow<()> + Sync),
}

/// Where the time of an ingest went.
#[derive(Clone, Copy, Debug, Default)]
pub struct Timing {
    /// Listing, parsing and indexing the files.
    pub files: Duration,
    /// Reading the history, and calibrating on it.
    pub history: Duration,
    /// Resolving the references.
    pub references: Duration,
    /// The number of files that were parsed.
    pub parsed: usize,
}

/// The number of threads that read files.
pub fn threads() -> usize {
    std::thread::available_parallelism().map_or(1, NonZero::get).min(THREADS_MAX)
}

/// Builds the snapshot of `plan.commit`.
///
/// # Errors
/// [`Error::Cancelled`], [`Error::Corrupt`] for a damaged previous snapshot, and failures of git or the extractor.
pub fn ingest(repository: &Repository, plan: &Plan<'_>) -> Result<(Snapshot, Timing), Error> {
    let (snapshot, mut timing) = build(repository, plan)?;
    // Measure a calibration only if the history has a base commit, and `build` could not inherit one.
    let Some(base) = snapshot.head.base.filter(|_| inherited(plan, snapshot.head.base).is_none()) else {
        return Ok((snapshot, timing));
    };
    let began = Instant::now();
    // The calibration needs a second snapshot, of the base commit. While that is built, keep reporting the finished
    // count of files, so that the caller can still cancel but does not see its progress start again.
    let progress = |_| (plan.progress)(Progress { done: timing.parsed, total: timing.parsed });
    let base_plan = Plan { commit: base.commit, previous: Some(&snapshot), progress: &progress, ..*plan };
    let calibration = replay::calibrate(repository, &build(repository, &base_plan)?.0)?;
    // Store the calibration by replacing the first page.
    let mut pages: Vec<_> = (0..snapshot.pages.count()).map(|it| snapshot.pages.copy(it)).collect::<Result<_, _>>()?;
    pages[0] = Page::of(&Head { calibration, ..snapshot.head });
    timing.history += began.elapsed();
    Ok((Snapshot::of_pages(Pages::join(&pages)?)?, timing))
}

/// The calibration of the previous snapshot, if measuring at `base` would give the same.
fn inherited(plan: &Plan<'_>, base: Option<Base>) -> Option<Calibration> {
    let previous = plan.previous.filter(|it| it.head.base == base && it.patterns() == plan.paths.patterns())?;
    previous.has_providers_of(plan.extractor).then_some(previous.head.calibration)
}

/// Like [`ingest`], but measures no calibration.
fn build(repository: &Repository, plan: &Plan<'_>) -> Result<(Snapshot, Timing), Error> {
    let began = Instant::now();
    let mut entries = repository.entries(plan.commit)?;
    entries.retain(|it| plan.paths.permits(&it.path));
    if entries.len() > FILES_MAX {
        return Err(Error::Invalid(format!(
            "the commit has {} files, and the brain reads at most {FILES_MAX}",
            entries.len()
        )));
    }
    let providers = providers(&entries, plan.extractor);
    let (files, file_pages, is_new) = read_files(repository, plan, &entries)?;
    let contents: Vec<Content<'_>> =
        file_pages.iter().map(|it| minicbor::decode(&it.bytes)).collect::<Result<_, _>>()?;
    let index = index(&files, &contents, &is_new, plan.previous)?;

    let resolving = Instant::now();
    // Verify the reused pages. The links are computed from them, so damage would otherwise get into new pages with
    // valid digests.
    for (page, &is_new) in file_pages.iter().zip(&is_new) {
        if !is_new {
            page.verify()?;
        }
    }
    let links = resolve::links(&files, &contents);
    let links: Vec<Page<'_>> = links.chunks(LINK_GROUP).map(|it| Page::of(&it)).collect();
    let references = resolving.elapsed();

    let reading = Instant::now();
    let past = history::read(repository, plan, &files)?;
    let history = reading.elapsed();

    let head = Head {
        commit: plan.commit,
        patterns: plan.paths.patterns.clone(),
        is_shallow: past.is_shallow,
        providers,
        files,
        base: past.base,
        calibration: inherited(plan, past.base).unwrap_or_default(),
    };
    let mut pages = vec![Page::of(&head), past.commits, past.changes];
    pages.extend(index.into_iter().chain(file_pages).chain(links));
    let snapshot = Snapshot::of_pages(Pages::join(&pages)?)?;
    let parsed = is_new.iter().filter(|it| **it).count();
    let files = began.elapsed().saturating_sub(history + references);
    Ok((snapshot, Timing { files, history, references, parsed }))
}

/// For each extension, one example path and the name of the provider that reads it.
fn providers(entries: &[Entry], extractor: &dyn Extractor) -> Vec<(String, String)> {
    let mut samples = BTreeMap::new();
    for entry in entries {
        samples.entry(kinds::extension(&entry.path)).or_insert(&entry.path);
    }
    samples.into_values().map(|path| (path.clone(), extractor.provider(path).to_owned())).collect()
}

/// The file and its page in the previous snapshot, if blob and provider are the same.
fn reuse<'a>(plan: &Plan<'a>, entry: &Entry) -> Result<Option<(File, Page<'a>)>, Error> {
    let Some((previous, id)) = plan.previous.and_then(|it| Some((it, it.find(&entry.path)?))) else {
        return Ok(None);
    };
    let file = &previous.files()[id];
    // A file that failed is read again, because its parser may have timed out only because the machine was busy.
    if file.blob != entry.blob || entry.mode != Mode::File || file.outcome == Outcome::Failed {
        return Ok(None);
    }
    let page = previous.pages.copy(FIRST_FILE_PAGE + id)?;
    let is_same = minicbor::decode::<Content<'_>>(&page.bytes)?.provider == plan.extractor.provider(&entry.path);
    Ok(is_same.then(|| (file.clone(), page)))
}

/// Three lists in the same order: the files, their pages, and whether each file was read anew instead of reused.
type Files<'a> = (Vec<File>, Vec<Page<'a>>, Vec<bool>);

fn read_files<'a>(repository: &Repository, plan: &Plan<'a>, entries: &[Entry]) -> Result<Files<'a>, Error> {
    let mut slots: Vec<_> = entries.iter().map(|it| reuse(plan, it)).collect::<Result<_, _>>()?;
    let is_new: Vec<bool> = slots.iter().map(Option::is_none).collect();
    let pending: Vec<usize> = (0..entries.len()).filter(|it| is_new[*it]).collect();
    let read = in_parallel(pending.len(), |done, splitter| {
        if (plan.progress)(Progress { done, total: pending.len() }).is_break() {
            return Err(Error::Cancelled);
        }
        content::read(repository, plan.extractor, &entries[pending[done]], splitter)
    })?;
    for (at, file) in pending.iter().zip(read) {
        slots[*at] = Some(file);
    }
    let (files, pages) = slots.into_iter().flatten().unzip();
    Ok((files, pages, is_new))
}

/// The pages of the word index. A segment with the same files as before is copied.
fn index<'a>(
    files: &[File],
    contents: &[Content<'_>],
    is_new: &[bool],
    previous: Option<&'a Snapshot>,
) -> Result<Vec<Page<'a>>, Error> {
    let segments = snapshot::segments(files);
    let pages = in_parallel(segments.len(), |segment, splitter| {
        let members = &segments[segment];
        // A reused file was in this segment before. So the segment is unchanged if it has no new file and the same
        // size.
        match previous.filter(|it| it.segments[segment].len() == members.len() && members.iter().all(|id| !is_new[*id]))
        {
            Some(previous) => {
                (0..BUCKETS).map(|it| previous.pages.copy(FIRST_INDEX_PAGE + segment * BUCKETS + it)).collect()
            }
            None => Ok(content::segment(members.iter().map(|id| (&files[*id], &contents[*id])), splitter)),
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
