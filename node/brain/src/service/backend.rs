//! The service's blocking work, which `runtime` schedules. For each repository, `DiskBackend` fetches the default
//! branch into a bare clone, builds the commit's snapshot, saves it as a checkpoint, and answers questions from it.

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
use redlatch_brain_graph::{self as graph, IndexedRepository, IngestPlan, ObjectId, PermittedPaths, Snapshot, View};
use redlatch_brain_memory::checkpoint::Checkpoints;
use redlatch_brain_memory::{Brain, BrainCaller, OrganismFacts, ProofMarks};
use redlatch_brain_model::{BrainAnswer, Request};
use redlatch_client::git::Git;

use super::garden_counts::{GardenCache, GardenInputs};
use super::runtime::{Backend, NumberedSnapshot, PublishedSnapshot};
use super::stores::{SHARED, Stores, folder_name};

/// The only ref of the service's clone.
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
pub(super) struct IngestSource {
    pub(super) url: Option<String>,
    pub(super) paths: PermittedPaths,
}

impl PartialEq for IngestSource {
    fn eq(&self, other: &IngestSource) -> bool {
        self.url == other.url && self.paths.patterns() == other.paths.patterns()
    }
}

/// A snapshot with the clone that has its files.
pub(super) struct IngestedCommit {
    repository: IndexedRepository,
    pub(super) snapshot: Snapshot,
    /// The journal's position before the fetch.
    position: u64,
}

/// One request, with its caller and the facts about the organism that were read for it.
pub(super) struct BrainQuestion {
    pub(super) repository: String,
    pub(super) request: Request,
    pub(super) caller: BrainCaller,
    pub(super) organism: OrganismFacts,
    pub(super) min_revision: u64,
}

/// An answer that reflects at least the records up to `revision` of the store.
pub(super) struct AnswerWithRevision {
    pub(super) answer: BrainAnswer,
    pub(super) revision: u64,
}

#[derive(Debug, PartialEq)]
struct RemoteDefaultBranch<'a> {
    name: &'a str,
    tip: ObjectId,
}

pub(super) struct DiskBackend {
    data: PathBuf,
    parsers: ParserPool,
    garden_cache: GardenCache,
    pub(super) stores: Stores,
    /// The journal's latest position.
    pub(super) position: AtomicU64,
    /// The default branch of each repository, once an ingest has looked it up.
    branches: Mutex<BTreeMap<String, String>>,
    /// The proof marks, by repository. They stay when a snapshot is evicted from memory, and are lost at a restart.
    marks: Mutex<BTreeMap<String, Arc<ProofMarks>>>,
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
fn default_branch(listed: &str) -> Option<RemoteDefaultBranch<'_>> {
    let mut heads = listed.lines().filter_map(|it| it.strip_suffix("\tHEAD"));
    let branch = heads.clone().find_map(|it| it.strip_prefix("ref: "));
    let of_head =
        heads.find_map(ObjectId::parse).map(|tip| RemoteDefaultBranch { name: branch.unwrap_or("HEAD"), tip });
    let mut others = listed.lines().filter_map(|line| line.strip_suffix(MAIN)?.strip_suffix('\t'));
    of_head.or_else(|| Some(RemoteDefaultBranch { name: MAIN, tip: others.find_map(ObjectId::parse)? }))
}

fn fetch(clone: &Path, url: &str, branch: &str, tip: ObjectId, is_cancelled: &AtomicBool) -> Result<(), String> {
    let run = |git: &Git, arguments: &[&str]| run(git, arguments, is_cancelled);
    // Remove the lock files that a killed git may have left. That is safe: no other git writes here while this job
    // runs.
    for lock in ["config", "HEAD", "packed-refs", FETCHED] {
        std::fs::remove_file(file::beside(&clone.join(lock), ".lock")).ignore("the next fetch reports a lasting fault");
    }
    let git = Git::of_directory(clone);
    let format = if tip.to_string().len() == 64 { "sha256" } else { "sha1" };
    run(&git, &["init", "--quiet", "--bare", "--template=", "--object-format", format])?;
    let refspec = format!("+{branch}:{FETCHED}");
    let options = ["fetch", "--quiet", "--no-tags", "--no-recurse-submodules", "--no-write-fetch-head"];
    run(&git.for_remote(), &[&options[..], &["--end-of-options", url, &refspec]].concat())?;
    // Ignore a failure of `gc`, because a clone that is not packed is only slower.
    run(&git, &["-c", "gc.auto=6700", "-c", "gc.autoDetach=false", "gc", "--auto", "--quiet"])
        .ignore("the next fetch reports a lasting fault");
    Ok(())
}

impl DiskBackend {
    pub(super) fn open(data: &Path, parsers: ParserPool) -> Result<DiskBackend, Failure> {
        let unstarted = |error| Failure::new(ExitCode::Error, format!("cannot start the parsers: {error}"));
        for protection in parsers.missing_protections().map_err(unstarted)? {
            tracing::warn!(%protection, "the parsers run without this protection");
        }
        Ok(DiskBackend {
            data: std::path::absolute(data).map_err(file::FileError::io("find", data))?,
            parsers,
            garden_cache: GardenCache::default(),
            stores: Stores::open(data)?,
            position: AtomicU64::new(0),
            branches: Mutex::default(),
            marks: Mutex::default(),
        })
    }

    fn clone_of(&self, name: &str) -> PathBuf {
        self.data.join("clones").join(folder_name(name))
    }

    fn checkpoints(&self, name: &str) -> Checkpoints {
        Checkpoints::new(&self.data.join("checkpoints").join(folder_name(name)))
    }

    /// The repositories whose default branch an ingest has looked up.
    pub(super) fn fetched(&self) -> Vec<String> {
        self.branches.lock().unwrap_or_else(PoisonError::into_inner).keys().cloned().collect()
    }

    pub(super) fn branch(&self, name: &str) -> Option<String> {
        self.branches.lock().unwrap_or_else(PoisonError::into_inner).get(name).cloned()
    }

    /// Answers a `garden` request like [`DiskBackend::answer`], but from the cache, without a snapshot. `None` if no
    /// cached counts are valid for this generation and question.
    pub(super) fn cached_garden(&self, question: &BrainQuestion, generation: u64) -> Option<AnswerWithRevision> {
        let BrainQuestion { repository: name, organism, min_revision, .. } = question;
        let revision = self.stores.get(&folder_name(name)).ok()?.revision().ok().filter(|it| it >= min_revision)?;
        let patterns = organism.served.get(name)?.patterns().to_vec();
        let inputs = GardenInputs { generation, patterns, revision, blocks: organism.blocks.clone() };
        Some(AnswerWithRevision { answer: self.garden_cache.cached_answer(name, &inputs)?, revision })
    }

    pub(super) fn answer(
        &self,
        published: &PublishedSnapshot<DiskBackend>,
        question: &BrainQuestion,
    ) -> Result<AnswerWithRevision, Failure> {
        let name = &question.repository;
        let store = self.stores.get(&folder_name(name))?;
        let shared = self.stores.get(SHARED)?;
        let revision = store.revision()?;
        if revision < question.min_revision {
            let text = format!("the records of {name} have revision {revision}, and not yet {}", question.min_revision);
            return Err(Failure::new(ExitCode::Unavailable, text)
                .hint("if a write has returned that revision, the service needs its backup"));
        }
        let marks =
            Arc::clone(self.marks.lock().unwrap_or_else(PoisonError::into_inner).entry(name.clone()).or_default());
        let IngestedCommit { repository, snapshot, .. } = &*published.snapshot;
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
            return Ok(AnswerWithRevision { answer: self.garden_cache.answer(&brain, revision)?, revision });
        }
        let answer = brain.answer(&question.request, &question.caller, world::now_unix_ms())?;
        let revision = answer.revision.unwrap_or(revision);
        Ok(AnswerWithRevision { answer, revision })
    }
}

impl Backend for DiskBackend {
    type Source = IngestSource;
    type Snapshot = IngestedCommit;

    fn fits(ingested: &IngestedCommit, source: &IngestSource) -> bool {
        ingested.snapshot.patterns() == source.paths.patterns()
    }

    fn load(&self, name: &str) -> Result<Option<NumberedSnapshot<IngestedCommit>>, String> {
        let Some(checkpoint) = self.checkpoints(name).latest().map_err(text)? else {
            return Ok(None);
        };
        let open = || {
            let repository = IndexedRepository::open(&self.clone_of(name))?;
            let snapshot = Snapshot::open(&checkpoint.snapshot)?;
            repository.resolve(&snapshot.commit().to_string())?;
            Ok::<_, graph::Error>(NumberedSnapshot {
                snapshot: IngestedCommit { repository, snapshot, position: checkpoint.position },
                generation: checkpoint.generation,
            })
        };
        // Opening fails if another version has written the snapshot, or if the clone is gone. Report no checkpoint
        // then, so that an ingest builds the snapshot again.
        Ok(open().inspect_err(|error| tracing::warn!(repository = name, %error, "the snapshot is built again")).ok())
    }

    fn ingest(
        &self,
        name: &str,
        source: &IngestSource,
        previous: Option<&IngestedCommit>,
        is_cancelled: &AtomicBool,
    ) -> Result<Option<IngestedCommit>, String> {
        let url = source.url.as_deref().ok_or("the repository has no address: add it to [repositories]")?;
        let clone = self.clone_of(name);
        let position = self.position.load(Ordering::Relaxed);
        file::create_private_folder(&clone).map_err(text)?;
        let listed = run(
            &Git::of_directory(&clone).for_remote(),
            &["ls-remote", "--symref", "--end-of-options", url, "HEAD", MAIN],
            is_cancelled,
        )?;
        let RemoteDefaultBranch { name: branch, tip } =
            default_branch(&listed).ok_or("the repository's default branch has no commit")?;
        self.branches.lock().unwrap_or_else(PoisonError::into_inner).insert(name.to_owned(), branch.to_owned());
        let is_current = previous.is_some_and(|previous| {
            previous.snapshot.commit() == tip
                && DiskBackend::fits(previous, source)
                && previous.snapshot.matches_parsers_of(&self.parsers)
        });
        if is_current {
            return Ok(None);
        }
        fetch(&clone, url, branch, tip, is_cancelled)?;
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
        Ok(Some(IngestedCommit { snapshot, repository, position }))
    }

    fn checkpoint(&self, name: &str, ingested: &IngestedCommit, generation: u64) -> Result<(), String> {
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
        assert_eq!(
            default_branch(&listed),
            ObjectId::parse(own).map(|tip| RemoteDefaultBranch { name: "refs/heads/trunk", tip })
        );
        assert_eq!(
            default_branch(&format!("{other}\t{MAIN}\n")),
            ObjectId::parse(other).map(|tip| RemoteDefaultBranch { name: MAIN, tip })
        );
        assert_eq!(default_branch(""), None);
    }
}
