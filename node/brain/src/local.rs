//! Answers from a clone, without a service. The first question about a commit ingests it.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use redlatch_brain_graph::{self as graph, Cache, Cached, Paths, Plan, Progress, Repository, View};
use redlatch_brain_memory::{Error, Local, Organism};
use redlatch_brain_model::{Answer, Extractor, FILE_BYTES_MAX, Limit, LimitKind, Outcome, Request};
use redlatch_client::Failure;
use redlatch_link::{file, world};
use redlatch_terminal::output;
use serde::Serialize;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// How many hits are compared with the work tree.
const COMPARED_HITS: usize = 10;

/// A clone with the brain's folder.
pub(crate) struct Checkout {
    repository: Repository,
    folder: PathBuf,
}

/// What an answer depends on, besides the request.
pub(crate) struct Asking<'a> {
    pub(crate) at: Option<&'a str>,
    pub(crate) subject: Option<&'a str>,
    pub(crate) organism: Organism,
    pub(crate) extractor: &'a dyn Extractor,
}

/// What an ingest has made of each file.
#[derive(Serialize)]
pub(crate) struct Files {
    pub(crate) commit: String,
    pub(crate) snapshot: String,
    pub(crate) generation: u64,
    pub(crate) files: Vec<FileOutcome>,
}

#[derive(Serialize)]
pub(crate) struct FileOutcome {
    pub(crate) path: String,
    pub(crate) provider: String,
    pub(crate) outcome: Outcome,
    pub(crate) reason: String,
}

/// The second commit of `impact OLD..NEW`.
pub(crate) fn last_commit(request: &Request) -> Option<&str> {
    let Request::Impact(impact) = request else {
        return None;
    };
    let new = graph::commits_of(&impact.target)?.1.trim_start_matches('.');
    Some(if new.is_empty() { "HEAD" } else { new })
}

impl Checkout {
    pub(crate) fn open(path: &Path, folder: Option<&Path>) -> Result<Checkout, Failure> {
        let repository = Repository::open(path).map_err(Error::from)?;
        let folder = folder.map_or_else(|| repository.common_dir().join("redlatch/brain"), Path::to_owned);
        Ok(Checkout { repository, folder })
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    pub(crate) fn answer(&self, request: &Request, asking: &Asking<'_>) -> Result<Answer, Failure> {
        let at = asking.at.or(last_commit(request)).unwrap_or("HEAD");
        let request = self.with_relative_paths(request.clone());
        let brain = Local::new(&self.folder).with_organism(asking.organism.clone());
        let mut answer = self.with_snapshot(at, asking.extractor, |cached| {
            let view = View {
                repository: &self.repository,
                snapshot: &cached.snapshot,
                generation: cached.generation,
                extractor: asking.extractor,
            };
            let mut answer = brain.answer(view, asking.subject, &request, world::now_unix_ms())?;
            if let Some(error) = &cached.unsaved {
                let text = format!(
                    "cannot store the snapshot in {}, so the next question is slow too: {error}",
                    self.folder.display()
                );
                answer.limits.push(Limit { kind: LimitKind::DegradedPersistence, text });
            }
            Ok(answer)
        })?;
        if at == "HEAD" {
            answer.limits.extend(self.uncommitted(&answer));
        }
        Ok(answer)
    }

    pub(crate) fn files(&self, at: Option<&str>, extractor: &dyn Extractor) -> Result<Files, Failure> {
        self.with_snapshot(at.unwrap_or("HEAD"), extractor, |Cached { snapshot, generation, .. }| {
            let mut files = Vec::new();
            for (id, file) in snapshot.files().iter().enumerate() {
                let (provider, reason) = (snapshot.provider(id)?, snapshot.extraction(id)?.reason);
                files.push(FileOutcome { path: file.path.clone(), provider, outcome: file.outcome, reason });
            }
            Ok(Files {
                commit: snapshot.commit().to_string(),
                snapshot: snapshot.digest(),
                generation: *generation,
                files,
            })
        })
    }

    /// Calls `read` with the snapshot of a commit. If the stored one is damaged, calls it again with a new one.
    fn with_snapshot<T>(
        &self,
        at: &str,
        extractor: &dyn Extractor,
        read: impl Fn(&Cached) -> Result<T, Error>,
    ) -> Result<T, Failure> {
        let shown = Mutex::new(Instant::now());
        let progress = |Progress { done, total }| {
            let mut shown = shown.lock().unwrap_or_else(PoisonError::into_inner);
            if shown.elapsed() >= PROGRESS_INTERVAL {
                *shown = Instant::now();
                output::note(&format!("reading file {done} of {total}; later questions read only what has changed"));
            }
            ControlFlow::Continue(())
        };
        let commit = self.repository.resolve(at).map_err(Error::from)?;
        let plan = Plan { commit, paths: &Paths::all(), previous: None, extractor, progress: &progress };
        let cache = Cache::new(&self.folder);
        Ok(match read(&cache.get(&self.repository, &plan).map_err(Error::from)?) {
            Err(Error::Graph(graph::Error::Corrupt)) => {
                read(&cache.rebuild(&self.repository, &plan).map_err(Error::from)?)
            }
            other => other,
        }?)
    }

    /// Agents often name a file by its absolute path.
    fn with_relative_paths(&self, mut request: Request) -> Request {
        let anchors = match &mut request {
            Request::Seek(it) => std::slice::from_mut(&mut it.words),
            Request::Impact(it) => std::slice::from_mut(&mut it.target),
            Request::Prove(it) => std::slice::from_mut(&mut it.target),
            Request::Context(it) => &mut it.anchors,
            Request::Remember(it) => &mut it.on,
            _ => &mut [],
        };
        for (anchor, top) in anchors.iter_mut().zip(self.repository.work_tree().into_iter().cycle()) {
            if let Ok(relative) = Path::new(anchor).strip_prefix(top) {
                *anchor = relative.to_string_lossy().into_owned();
            }
        }
        request
    }

    /// Names the first hit whose lines differ in the work tree.
    fn uncommitted(&self, answer: &Answer) -> Option<Limit> {
        let top = self.repository.work_tree()?;
        let mut anchors =
            answer.hits.iter().take(COMPARED_HITS).map(|it| &it.anchor).filter(|it| it.commit == answer.commit);
        let differs = anchors.find(|anchor| {
            let path = top.join(&anchor.path);
            // Only source text is compared: the lines of other formats are not those of their bytes.
            let is_source = graph::kinds::Language::of(&anchor.path).is_some()
                && path.symlink_metadata().is_ok_and(|it| it.is_file());
            let bytes = is_source.then(|| file::read_at_most(&path, FILE_BYTES_MAX).ok()).flatten();
            bytes.is_some_and(|it| {
                std::str::from_utf8(&it).is_ok()
                    && graph::digest_of(&graph::text_of(&it), anchor.lines) != anchor.digest
            })
        })?;
        Some(Limit {
            kind: LimitKind::Lag,
            text: format!("{} has uncommitted changes, and the brain reads only commits", differs.path),
        })
    }
}
