//! `Disk`, the backend that does the service's blocking work for `runtime`. For each repository, it fetches the default
//! branch into a bare clone, *ingests* the commit (reads it into an index, the snapshot), saves the snapshot as a
//! checkpoint, and answers questions from it. Each published snapshot has a rising number, its *generation*.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::exit::{ExitCode, Failure, chain};
use redlatch_base::{file, world};
use redlatch_brain_extract::ParserPool;
use redlatch_brain_graph::{self as graph, ObjectId, PermittedPaths, IngestPlan, IndexedRepository, Snapshot, View};
use redlatch_brain_memory::checkpoint::Checkpoints;
use redlatch_brain_memory::{Brain, Caller, Marks, Organism};
use redlatch_brain_model::{BrainAnswer, Request};
use redlatch_client::git::Git;

use super::gardener::{Gardener, Inputs};
use super::runtime::{Backend, Published};
use super::stores::{SHARED, Stores, key_of};

/// The only ref of a brain's clone.
const FETCHED: &str = "refs/served";
/// The branch to follow if a repository's `HEAD` points to a branch that does not exist, as after `git init --bare`.
const MAIN: &str = "refs/heads/main";
/// How often the service checks, while git runs, whether the job has been cancelled.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Only an upper bound for one git command. In practice the job's deadline cancels git earlier.
const GIT_TIME_MAX: Duration = Duration::from_secs(24 * 3_600);
const GIT_OUTPUT_BYTES_MAX: u64 = 1 << 20;

/// Where a repository is, and what the brain may read of it.
#[derive(Clone)]
pub(super) struct Source {
    pub(super) url: Option<String>,
    pub(super) paths: PermittedPaths,
}

impl PartialEq for Source {
    fn eq(&self, other: &Source) -> bool {
        self.url == other.url && self.paths.patterns() == other.paths.patterns()
    }
}

/// A snapshot with the clone that has its files.
pub(super) struct Ingested {
    repository: IndexedRepository,
    pub(super) snapshot: Snapshot,
    /// The journal's position before the fetch.
    position: u64,
}

/// One request, with its caller and the facts about the organism that were read for it.
pub(super) struct Question {
    pub(super) repository: String,
    pub(super) request: Request,
    pub(super) caller: Caller,
    pub(super) organism: Organism,
    pub(super) min_revision: u64,
}

pub(super) struct Disk {
    data: PathBuf,
    parsers: ParserPool,
    gardener: Gardener,
    pub(super) stores: Stores,
    /// The journal's latest position.
    pub(super) position: AtomicU64,
    /// The default branch of each repository, once an ingest has looked it up.
    branches: Mutex<BTreeMap<String, String>>,
    /// The proof marks, by repository. They stay when a snapshot is evicted from memory, and are lost at a restart.
    marks: Mutex<BTreeMap<String, Arc<Marks>>>,
}

fn text(error: impl std::error::Error) -> String {
    chain(&error)
}

/// Runs git, and kills it when the job is cancelled.
fn run(git: &Git, arguments: &[&str], is_cancelled: &AtomicBool) -> Result<String, String> {
    let cancelled = async {
        while !is_cancelled.load(Ordering::Relaxed) {
            world::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::runtime::Handle::current().block_on(async {
        tokio::select! {
            biased;
            () = cancelled => Err(text(graph::Error::Cancelled)),
            ended = git.run_limited(arguments, GIT_OUTPUT_BYTES_MAX, GIT_TIME_MAX) => {
                Ok(String::from_utf8_lossy(&ended.map_err(text)?.0).into_owned())
            }
        }
    })
}

/// The default branch and its commit, from the output of `git ls-remote --symref`. Falls back to `MAIN` if `HEAD` has
/// no commit.
fn default_branch(listed: &str) -> Option<(&str, ObjectId)> {
    let mut heads = listed.lines().filter_map(|it| it.strip_suffix("\tHEAD"));
    let branch = heads.clone().find_map(|it| it.strip_prefix("ref: "));
    let of_head = heads.find_map(ObjectId::parse).map(|it| (branch.unwrap_or("HEAD"), it));
    let mut others = listed.lines().filter_map(|it| it.strip_suffix(MAIN)?.strip_suffix('\t'));
    of_head.or_else(|| Some((MAIN, others.find_map(ObjectId::parse)?)))
}

fn fetch(clone: &Path, url: &str, branch: &str, head: ObjectId, is_cancelled: &AtomicBool) -> Result<(), String> {
    let run = |git: &Git, arguments: &[&str]| run(git, arguments, is_cancelled);
    // Remove the lock files that a killed git may have left. That is safe: no other git writes here while this job
    // runs.
    for lock in ["config", "HEAD", "packed-refs", FETCHED] {
        std::fs::remove_file(file::beside(&clone.join(lock), ".lock")).ignore("the next fetch reports a lasting fault");
    }
    let git = Git::of_directory(clone);
    let format = if head.to_string().len() == 64 { "sha256" } else { "sha1" };
    run(&git, &["init", "--quiet", "--bare", "--template=", "--object-format", format])?;
    let refspec = format!("+{branch}:{FETCHED}");
    let options = ["fetch", "--quiet", "--no-tags", "--no-recurse-submodules", "--no-write-fetch-head"];
    run(&git.for_remote(), &[&options[..], &["--end-of-options", url, &refspec]].concat())?;
    // Ignore a failure of `gc`, because a clone that is not packed is only slower.
    run(&git, &["-c", "gc.auto=6700", "-c", "gc.autoDetach=false", "gc", "--auto", "--quiet"])
        .ignore("the next fetch reports a lasting fault");
    Ok(())
}

impl Disk {
    pub(super) fn open(data: &Path, parsers: ParserPool) -> Result<Disk, Failure> {
        let unstarted = |error| Failure::new(ExitCode::Error, format!("cannot start the parsers: {error}"));
        for protection in parsers.missing_protections().map_err(unstarted)? {
            tracing::warn!(%protection, "the parsers run without this protection");
        }
        Ok(Disk {
            data: std::path::absolute(data).map_err(file::FileError::io("find", data))?,
            parsers,
            gardener: Gardener::default(),
            stores: Stores::open(data)?,
            position: AtomicU64::new(0),
            branches: Mutex::default(),
            marks: Mutex::default(),
        })
    }

    fn clone_of(&self, name: &str) -> PathBuf {
        self.data.join("clones").join(key_of(name))
    }

    fn checkpoints(&self, name: &str) -> Checkpoints {
        Checkpoints::new(&self.data.join("checkpoints").join(key_of(name)))
    }

    /// The repositories whose default branch an ingest has looked up.
    pub(super) fn fetched(&self) -> Vec<String> {
        self.branches.lock().unwrap_or_else(PoisonError::into_inner).keys().cloned().collect()
    }

    pub(super) fn branch(&self, name: &str) -> Option<String> {
        self.branches.lock().unwrap_or_else(PoisonError::into_inner).get(name).cloned()
    }

    /// Answers a `garden` request like [`Disk::answer`], but without a snapshot: it repeats the gardener's cached
    /// counts of what has gone stale. `None` if no cached counts are valid for this generation and question.
    pub(super) fn repeat_counts(&self, question: &Question, generation: u64) -> Option<(BrainAnswer, u64)> {
        let Question { repository: name, organism, min_revision, .. } = question;
        let revision = self.stores.get(&key_of(name)).ok()?.revision().ok().filter(|it| it >= min_revision)?;
        let patterns = organism.served.get(name)?.patterns().to_vec();
        let inputs = Inputs { generation, patterns, revision, blocks: organism.blocks.clone() };
        Some((self.gardener.repeat(name, &inputs)?, revision))
    }

    /// Returns the answer, and a revision of the store. The answer reflects at least the records up to that revision.
    pub(super) fn answer(&self, published: &Published<Disk>, question: &Question) -> Result<(BrainAnswer, u64), Failure> {
        let name = &question.repository;
        let store = self.stores.get(&key_of(name))?;
        let shared = self.stores.get(SHARED)?;
        let revision = store.revision()?;
        if revision < question.min_revision {
            let text = format!("the records of {name} have revision {revision}, and not yet {}", question.min_revision);
            return Err(Failure::new(ExitCode::Unavailable, text)
                .hint("if a write has returned that revision, the service needs its backup"));
        }
        let marks =
            Arc::clone(self.marks.lock().unwrap_or_else(PoisonError::into_inner).entry(name.clone()).or_default());
        let Ingested { repository, snapshot, .. } = &*published.snapshot;
        let brain = Brain {
            view: View { repository, snapshot, generation: published.generation, extractor: &self.parsers },
            name,
            paths: &published.source.paths,
            store: &store,
            shared: &shared,
            marks: &marks,
            organism: &question.organism,
        };
        if matches!(question.request, Request::Garden(_)) {
            return Ok((self.gardener.answer(&brain, revision)?, revision));
        }
        let answer = brain.answer(&question.request, &question.caller, world::now_unix_ms())?;
        let revision = answer.revision.unwrap_or(revision);
        Ok((answer, revision))
    }
}

impl Backend for Disk {
    type Source = Source;
    type Snapshot = Ingested;

    fn fits(ingested: &Ingested, source: &Source) -> bool {
        ingested.snapshot.patterns() == source.paths.patterns()
    }

    fn load(&self, name: &str) -> Result<Option<(Ingested, u64)>, String> {
        let Some(checkpoint) = self.checkpoints(name).latest().map_err(text)? else {
            return Ok(None);
        };
        let open = || {
            let repository = IndexedRepository::open(&self.clone_of(name))?;
            let snapshot = Snapshot::open(&checkpoint.snapshot)?;
            repository.resolve(&snapshot.commit().to_string())?;
            Ok::<_, graph::Error>((
                Ingested { repository, snapshot, position: checkpoint.position },
                checkpoint.generation,
            ))
        };
        // Opening fails if another version has written the snapshot, or if the clone is gone. Report no checkpoint
        // then, so that an ingest builds the snapshot again.
        Ok(open().inspect_err(|error| tracing::warn!(repository = name, %error, "the snapshot is built again")).ok())
    }

    fn ingest(
        &self,
        name: &str,
        source: &Source,
        previous: Option<&Ingested>,
        is_cancelled: &AtomicBool,
    ) -> Result<Option<Ingested>, String> {
        let url = source.url.as_deref().ok_or("the repository has no address: add it to [repositories]")?;
        let clone = self.clone_of(name);
        let position = self.position.load(Ordering::Relaxed);
        file::create_private_folder(&clone).map_err(text)?;
        let listed = run(
            &Git::of_directory(&clone).for_remote(),
            &["ls-remote", "--symref", "--end-of-options", url, "HEAD", MAIN],
            is_cancelled,
        )?;
        let (branch, head) = default_branch(&listed).ok_or("the repository's default branch has no commit")?;
        self.branches.lock().unwrap_or_else(PoisonError::into_inner).insert(name.to_owned(), branch.to_owned());
        let is_current = previous.is_some_and(|it| {
            it.snapshot.commit() == head && Disk::fits(it, source) && it.snapshot.has_providers_of(&self.parsers)
        });
        if is_current {
            return Ok(None);
        }
        fetch(&clone, url, branch, head, is_cancelled)?;
        let repository = IndexedRepository::open(&clone).map_err(text)?;
        let plan = IngestPlan {
            commit: repository.resolve(FETCHED).map_err(text)?,
            paths: &source.paths,
            previous: previous.map(|it| &it.snapshot),
            extractor: &self.parsers,
            progress: &|_| {
                if is_cancelled.load(Ordering::Relaxed) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            },
        };
        let built = match graph::ingest(&repository, &plan) {
            // The previous snapshot is damaged, so build the new one without it.
            Err(graph::Error::Corrupt) => graph::ingest(&repository, &IngestPlan { previous: None, ..plan }),
            other => other,
        };
        let snapshot = built.map_err(text)?.snapshot;
        Ok(Some(Ingested { snapshot, repository, position }))
    }

    fn checkpoint(&self, name: &str, ingested: &Ingested, generation: u64) -> Result<(), String> {
        let bytes = ingested.snapshot.bytes().map_err(text)?;
        self.checkpoints(name).write(&bytes, generation, ingested.position).map_err(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_branch_is_that_of_head_or_else_main() {
        let (own, other) = ("a".repeat(40), "b".repeat(40));
        let listed = format!("{other}\trefs/remotes/origin/HEAD\nref: refs/heads/trunk\tHEAD\n{own}\tHEAD\n");
        assert_eq!(default_branch(&listed), ObjectId::parse(own).map(|it| ("refs/heads/trunk", it)));
        assert_eq!(default_branch(&format!("{other}\t{MAIN}\n")), ObjectId::parse(other).map(|it| (MAIN, it)));
        assert_eq!(default_branch(""), None);
    }
}
