//! Answers the command line's questions from the user's clone, without the service. The first question about a
//! commit builds its snapshot, and caches it.
//!
//! A question is about the work tree, unless it names a commit. Patches, their proof marks and perspectives (saved
//! queries) are the exception: by default they refer to `HEAD`.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use redlatch_base::world;
use redlatch_brain_graph::{
    self as graph, CachedSnapshot, CallerFolder, IndexedRepository, IngestPlan, IngestProgress, ObjectId,
    PermittedPaths, SnapshotCache, View, WORK_TREE, WorkTree,
};
use redlatch_brain_memory::{Error, LocalBrain, OrganismFacts};
use redlatch_brain_model::record::RecordKind;
use redlatch_brain_model::{
    BrainAnswer, Confidence, ExtractionOutcome, Extractor, HitKind, Impact, Limit, LimitKind, Request,
};
use redlatch_client::{ExitCode, Failure};
use redlatch_terminal::output;
use serde::Serialize;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// A clone with the brain's folder.
pub(crate) struct CloneWithCache {
    repository: IndexedRepository,
    folder: PathBuf,
}

/// What an answer depends on, besides the request.
pub(crate) struct AnswerOptions<'a> {
    /// The commit that the user has chosen with `--at`.
    pub(crate) at: Option<&'a str>,
    pub(crate) subject: Option<&'a str>,
    pub(crate) organism: OrganismFacts,
    pub(crate) extractor: &'a dyn Extractor,
}

/// The result of an ingest, with the outcome for each file.
#[derive(Serialize)]
pub(crate) struct IngestReport {
    pub(crate) commit: String,
    pub(crate) snapshot: String,
    pub(crate) generation: u64,
    pub(crate) files: Vec<FileOutcome>,
}

#[derive(Serialize)]
pub(crate) struct FileOutcome {
    pub(crate) path: String,
    pub(crate) provider: String,
    pub(crate) outcome: ExtractionOutcome,
    pub(crate) reason: String,
}

/// Extends `proof`, an answer of `prove`, with the impact of the same file in the caller's work tree. `proof` alone
/// covers only the commit for which its mark was given, so it misses the caller's newer code.
pub(crate) fn widen_proof(
    mut proof: BrainAnswer,
    ask_clone: impl Fn(&Request) -> Result<BrainAnswer, Failure>,
) -> Result<BrainAnswer, Failure> {
    let path = proof.mark.as_ref().map(|it| it.path.clone()).unwrap_or_default();
    let in_work_tree = ask_clone(&Request::Impact(Impact { target: path.clone(), limit: None }))?;
    if !in_work_tree.hits.iter().any(|hit| hit.kind == HitKind::Target && hit.anchor.path == path) {
        let text = format!("the work tree lacks {path}, so your own files were not searched for its users");
        proof.limits.push(Limit { kind: LimitKind::Lag, text });
        return Ok(proof);
    }
    // Take the work tree's verdict if the commit gave no hits, or if the brain abstains for the work tree.
    if proof.hits.is_empty() || in_work_tree.verdict == Confidence::Abstain {
        proof.verdict = in_work_tree.verdict;
        proof.reason = in_work_tree.reason;
    } else if proof.reason != in_work_tree.reason {
        proof.reason = format!("{}; for the file in the work tree, {}", proof.reason, in_work_tree.reason);
    }
    let mut hits = in_work_tree.hits;
    let mut limits = in_work_tree.limits;
    hits.retain(|hit| proof.hits.iter().all(|known| known.anchor.path != hit.anchor.path || known.kind != hit.kind));
    limits.retain(|it| !proof.limits.contains(it));
    proof.hits.append(&mut hits);
    proof.limits.append(&mut limits);
    Ok(BrainAnswer { uncommitted: in_work_tree.uncommitted, ..proof })
}

impl CloneWithCache {
    pub(crate) fn open(path: &Path, folder: Option<&Path>) -> Result<CloneWithCache, Failure> {
        let repository = IndexedRepository::open(path).map_err(Error::from)?;
        let folder = folder.map_or_else(|| repository.common_dir().join("redlatch/brain"), Path::to_owned);
        Ok(CloneWithCache { repository, folder })
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    pub(crate) fn repository(&self) -> &IndexedRepository {
        &self.repository
    }

    pub(crate) fn work_tree(&self) -> WorkTree {
        WorkTree::read(&self.repository, &self.folder)
    }

    /// Chooses whether the request is about a commit or about the work tree, and answers it there.
    pub(crate) fn answer(&self, request: &Request, options: &AnswerOptions<'_>) -> Result<BrainAnswer, Failure> {
        let at_commit = |at: &str| {
            let commit = self.repository.resolve(at).map_err(Error::from)?;
            self.answer_at(&self.repository, commit, request, options)
        };
        // The `NEW` in `impact OLD..NEW`.
        let range_end = match request {
            Request::Impact(it) => CallerFolder::last_commit(&self.repository, &it.target),
            _ => None,
        };
        match (request, options.at, range_end) {
            (Request::Impact(impact), None, Some(WORK_TREE)) if self.repository.work_tree().is_some() => {
                let tree = self.work_tree();
                let change = Impact { target: tree.change(&impact.target), limit: impact.limit };
                self.answer_in(&tree, &Request::Impact(change), options)
            }
            (_, _, Some(WORK_TREE)) => Err(Failure::new(ExitCode::Usage, "this question has no work tree")
                .hint("ask without --at, in a clone that is not bare")),
            (_, Some(at), _) => at_commit(at),
            (_, None, Some(range_end)) => {
                let mut answer = at_commit(range_end)?;
                if range_end == "HEAD" && self.work_tree().is_dirty() {
                    let text = format!("your uncommitted changes do not count here: ask about HEAD..{WORK_TREE}");
                    answer.limits.push(Limit { kind: LimitKind::Lag, text });
                }
                Ok(answer)
            }
            (Request::Apply(_), ..) => at_commit("HEAD"),
            (Request::Remember(it), ..) if it.kind == RecordKind::Perspective => at_commit("HEAD"),
            (Request::Prove(_), ..) => {
                let proof = at_commit("HEAD")?;
                let tree = self.work_tree();
                if tree.is_dirty() { widen_proof(proof, |it| self.answer_in(&tree, it, options)) } else { Ok(proof) }
            }
            _ => self.answer_in(&self.work_tree(), request, options),
        }
    }

    /// Answers about the work tree, and adds remarks on what the answer could not see there.
    fn answer_in(
        &self,
        tree: &WorkTree,
        request: &Request,
        options: &AnswerOptions<'_>,
    ) -> Result<BrainAnswer, Failure> {
        let mut answer = self.answer_at(tree.repository(), tree.commit().map_err(Error::from)?, request, options)?;
        tree.add_warnings(request, &mut answer);
        Ok(answer)
    }

    fn answer_at(
        &self,
        repository: &IndexedRepository,
        commit: ObjectId,
        request: &Request,
        options: &AnswerOptions<'_>,
    ) -> Result<BrainAnswer, Failure> {
        let brain = LocalBrain::new(&self.folder).with_organism(options.organism.clone());
        self.with_snapshot(repository, commit, options.extractor, |cached| {
            let view = View {
                repository,
                snapshot: &cached.snapshot,
                generation: cached.generation,
                extractor: options.extractor,
            };
            let mut answer = brain.answer(view, options.subject, request, world::now_unix_ms())?;
            if let Some(error) = &cached.save_error {
                let text = format!(
                    "cannot store the brain's snapshot in {}, so the next question is slow too: {error}",
                    self.folder.display()
                );
                answer.limits.push(Limit { kind: LimitKind::DegradedPersistence, text });
            }
            Ok(answer)
        })
    }

    /// Ingests the commit `at`, or else the work tree, and lists the outcome for each file.
    pub(crate) fn files(&self, at: Option<&str>, extractor: &dyn Extractor) -> Result<IngestReport, Failure> {
        let tree = at.is_none().then(|| self.work_tree());
        let (repository, commit) = match &tree {
            Some(tree) => (tree.repository(), tree.commit()),
            None => (&self.repository, self.repository.resolve(at.unwrap_or("HEAD"))),
        };
        let commit = commit.map_err(Error::from)?;
        self.with_snapshot(repository, commit, extractor, |CachedSnapshot { snapshot, generation, .. }| {
            let mut files = Vec::new();
            for (id, file) in snapshot.files().iter().enumerate() {
                let provider = snapshot.parser(id)?;
                let reason = snapshot.extraction(id)?.reason;
                files.push(FileOutcome { path: file.path.clone(), provider, outcome: file.outcome, reason });
            }
            Ok(IngestReport {
                commit: repository.shown_commit(snapshot.commit()).to_string(),
                snapshot: snapshot.digest(),
                generation: *generation,
                files,
            })
        })
    }

    /// Calls `read` with the snapshot of a commit. If the cached snapshot is damaged, rebuilds it and calls `read`
    /// again.
    fn with_snapshot<T>(
        &self,
        repository: &IndexedRepository,
        commit: ObjectId,
        extractor: &dyn Extractor,
        read: impl Fn(&CachedSnapshot) -> Result<T, Error>,
    ) -> Result<T, Failure> {
        let last_shown = Mutex::new(Instant::now());
        let progress = |IngestProgress { done, total }| {
            let mut last_shown = last_shown.lock().unwrap_or_else(PoisonError::into_inner);
            if last_shown.elapsed() >= PROGRESS_INTERVAL {
                *last_shown = Instant::now();
                output::note(&format!("reading file {done} of {total}; later questions read only what has changed"));
            }
            ControlFlow::Continue(())
        };
        let plan = IngestPlan { commit, paths: &PermittedPaths::all(), previous: None, extractor, progress: &progress };
        let cache = SnapshotCache::new(&self.folder);
        Ok(match read(&cache.get(repository, &plan).map_err(Error::from)?) {
            Err(Error::Graph(graph::Error::Corrupt)) => read(&cache.rebuild(repository, &plan).map_err(Error::from)?),
            other => other,
        }?)
    }
}
