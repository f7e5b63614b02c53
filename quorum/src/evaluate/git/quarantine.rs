//! The quarantine: the verifier's own clones of the repository. They are bare and without hooks, so nothing in them
//! runs.
//!
//! The clones fetch only the refs of candidates and of their evidence, the branch from which a new branch forks, and,
//! once at the start, the history of the default branch. One fetch gets all refs of a landing, unless a git gate has
//! already sent them ([`packs`]). Git checks the packs ([`checked_fetch`]), and the evaluator hashes each object again.
//! A lost or damaged clone is created again ([`repair`]).
//!
//! A few git processes stay ready to read refs and objects. So the evaluation of a candidate that is already in the
//! clone starts no process, and the evaluation of a new candidate starts only a fetch.
//!
//! A node can announce a landing before its ballot. This starts a prefetch, which gets the same refs with
//! the same checks. A prefetch runs in parallel with the fetches of ballots. A ballot waits for a prefetch only
//! if the ballot needs every ref that the prefetch gets.

mod packs;
mod repair;

use std::path::{Path, PathBuf};
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_base::file::{self, Access};
use redlatch_base::world;
use redlatch_link::fetch_checks::checked_fetch;
use redlatch_types::Digest;
use redlatch_types::checkpoint::DeploymentStage;
use tokio::sync::{Mutex, Semaphore};

use super::HostConfig;
use super::command::{Git, GitFault};
use super::objects::{FolderId, ObjectFormat, ObjectId, Objects};
use super::upkeep::Upkeep;
use crate::evaluate::EvaluatorError;
use packs::ReceivedEvidence;

/// Refs of candidates in the source.
const CANDIDATES: &str = "refs/redlatch/candidate/";
/// Refs of evidence in the source. Each points to one blob and is named by its SHA-256.
const EVIDENCE: &str = "refs/redlatch/evidence/";
/// A ref in the clone. It points to the tip of the most recently fetched branch.
const BRANCH: &str = "refs/redlatch/branch";
/// A ref in the clone. It points to the tip that the default branch had before the first landing.
const HISTORY: &str = "refs/redlatch/history";
/// Name of the persistent ssh connection that the fetches for ballots share.
const BALLOT_CONNECTION: &str = "ssh-ballot";
/// Name of the ssh connection for prefetches. It is separate, so that their failure cannot break a ballot's fetch.
const PREFETCH_CONNECTION: &str = "ssh-early";
/// Largest evidence file, in bytes.
const EVIDENCE_BYTES_MAX: u64 = 64 * 1024;
/// Maximum number of idle git processes. Evaluators and ballots run at the same time, and each evaluation needs its
/// own.
const IDLE_MAX: usize = 32;
/// How long the first fetch of a clone may take. It gets the whole history, so it may outlast the ballot that started
/// it.
const FIRST_FETCH_TIME: Duration = Duration::from_secs(30 * 60);
/// Limits how many repositories this process fetches at once before their first landings.
static HISTORY_FETCHES: Semaphore = Semaphore::const_new(2);

/// How long the source may take to answer a probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(20);

/// The global git configuration for the clones. The two `packedGit` settings keep git from mapping whole packs into
/// memory, because mapped packs count against git's memory limit.
const CONFIGURATION: &str = "[safe]\n\tdirectory = *\n[core]\n\thooksPath = /dev/null\n\tfsmonitor = false\n\
    \tpackedGitWindowSize = 16m\n\tpackedGitLimit = 128m\n\
    [fetch]\n\tunpackLimit = 1\n[gc]\n\tauto = 0\n[maintenance]\n\tauto = false\n\
    [protocol]\n\tversion = 2\n[submodule]\n\trecurse = false\n[init]\n\tdefaultRefFormat = files\n";

/// Settings of the clones.
#[derive(Clone, Debug)]
pub struct QuarantineConfig {
    /// Folder of the clones, one for each object format.
    pub folder: PathBuf,
    /// Path or URL of the guarded repository.
    pub source: String,
    /// `PATH` for git and its helpers.
    pub search_path: String,
    /// Protocols that a fetch may use, colon-separated.
    pub protocols: String,
    /// Limit for the address space of git, and of each of its helpers.
    pub memory_bytes_max: u64,
}

/// The candidate and the evidence files of a landing. Each has a ref in the source, and the evaluators share one fetch
/// of these refs.
#[derive(Clone, Copy, Debug)]
pub(in crate::evaluate) struct LandingRefs<'a> {
    pub(in crate::evaluate) candidate: &'a ObjectId,
    /// Digests of the evidence files.
    pub(in crate::evaluate) evidence: &'a [Digest],
}

impl LandingRefs<'_> {
    /// The names of the refs.
    fn all(&self) -> impl Iterator<Item = String> {
        let evidence = self.evidence.iter().map(evidence_ref);
        std::iter::once(candidate_ref(self.candidate)).chain(evidence)
    }

    /// The refs that a clone lacks.
    async fn missing_in(&self, objects: &mut Objects) -> Result<Vec<String>, GitFault> {
        let all = Vec::from_iter(self.all());
        let mut missing = Vec::new();
        for reference in all {
            if objects.resolve(&reference).await?.is_none() {
                missing.push(reference);
            }
        }
        Ok(missing)
    }
}

/// The id to which a ref points, and a reader of the clone that has it.
struct FetchedRef {
    objects: Objects,
    id: ObjectId,
}

/// Whether a fetch into this clone has ever succeeded.
fn has_packs(git: &Git) -> bool {
    let Ok(entries) = std::fs::read_dir(git.folder.join("objects/pack")) else {
        return false;
    };
    entries.flatten().any(|entry| entry.path().extension().is_some_and(|extension| extension == "pack"))
}

fn refspecs(references: &[String]) -> Vec<String> {
    references.iter().map(|reference| format!("+{reference}:{reference}")).collect()
}

fn candidate_ref(id: &ObjectId) -> String {
    format!("{CANDIDATES}{id}")
}

fn evidence_ref(digest: &Digest) -> String {
    format!("{EVIDENCE}{digest}")
}

/// The clones, one for each object format.
pub struct Quarantine {
    config: QuarantineConfig,
    /// How to log in at the source.
    host: HostConfig,
    /// Held while git changes a clone, except for a prefetch. Contains the refs of the last prefetch.
    fetch_lock: Mutex<Vec<String>>,
    /// Lets prefetches run one at a time.
    prefetch_turn: Mutex<()>,
    /// Held while git runs for a prefetch.
    pub(super) running_prefetch: Mutex<()>,
    /// Held while git runs for the first fetch of a clone.
    pub(super) first_fetch: Arc<Mutex<()>>,
    /// Whether this process has tried to fetch the history. Held during that fetch.
    has_tried_history: Mutex<bool>,
    received: ReceivedEvidence,
    /// Running processes that no evaluation uses.
    idle: std::sync::Mutex<Vec<Objects>>,
    pub(super) upkeep: Upkeep,
}

impl Quarantine {
    /// Creates no clone yet.
    pub fn new(config: QuarantineConfig) -> Quarantine {
        Quarantine {
            config,
            host: HostConfig::default(),
            fetch_lock: Mutex::default(),
            prefetch_turn: Mutex::default(),
            running_prefetch: Mutex::default(),
            first_fetch: Arc::default(),
            has_tried_history: Mutex::default(),
            received: ReceivedEvidence::default(),
            idle: std::sync::Mutex::default(),
            upkeep: Upkeep::default(),
        }
    }

    /// Sets the credentials with which git logs in at the source.
    pub(super) fn with_host(self, host: HostConfig) -> Quarantine {
        Quarantine { host, ..self }
    }

    /// Fetches a candidate, and returns a git process that reads the clone's objects. After use, give the process back
    /// with [`Quarantine::release_reader`].
    pub(super) async fn candidate_reader(&self, landing: LandingRefs<'_>) -> Result<Objects, GitFault> {
        let reference = candidate_ref(landing.candidate);
        Ok(self.fetch(landing, &reference).await?.objects)
    }

    /// Keeps git running for the next evaluation. Ends the process instead if it cannot be reused, for example after a
    /// failed or cancelled request, or if enough processes are idle.
    pub(super) fn release_reader(&self, objects: Objects) {
        let mut idle = self.idle();
        if objects.is_reusable() && idle.len() < IDLE_MAX {
            idle.push(objects);
        }
    }

    /// Fetches a candidate and returns the absolute path of the bare clone that contains it.
    pub(in crate::evaluate) async fn clone_with_candidate(
        &self,
        landing: LandingRefs<'_>,
    ) -> Result<PathBuf, EvaluatorError> {
        self.release_reader(self.repairing(landing.candidate.format(), || self.candidate_reader(landing)).await?);
        let folder = self.folder_of(landing.candidate.format());
        let path = folder.canonicalize();
        path.map_err(|error| EvaluatorError::Trouble(format!("{}: {error}", folder.display())))
    }

    /// Returns the evidence file with this digest. Fetches the file first, unless a git gate has sent it.
    pub(in crate::evaluate) async fn evidence(
        &self,
        landing: LandingRefs<'_>,
        digest: &Digest,
    ) -> Result<Vec<u8>, EvaluatorError> {
        if let Some(bytes) = self.received.get(digest) {
            return Ok(bytes);
        }
        let format = landing.candidate.format();
        let bytes = match self.repairing(format, || self.fetch_evidence(landing, digest)).await {
            Err(EvaluatorError::Unusable(reason)) => return Err(format!("evidence {digest}: {reason}").into()),
            found => found?,
        };
        if Digest::of(&bytes) == *digest {
            return Ok(bytes);
        }
        // Delete the ref, so that a repaired file is fetched next time.
        self.delete_ref(format, &evidence_ref(digest)).await?;
        Err(format!("evidence {digest} is corrupt: its content does not match its digest").into())
    }

    async fn fetch_evidence(&self, landing: LandingRefs<'_>, digest: &Digest) -> Result<Vec<u8>, GitFault> {
        let FetchedRef { mut objects, id } = self.fetch(landing, &evidence_ref(digest)).await?;
        let bytes = objects.read("blob", &id, EVIDENCE_BYTES_MAX).await?;
        self.release_reader(objects);
        Ok(bytes)
    }

    /// Fetches one ref of a landing, unless the clone has it. If the candidate is new, the same fetch brings all refs
    /// of the landing.
    async fn fetch(&self, landing: LandingRefs<'_>, reference: &str) -> Result<FetchedRef, GitFault> {
        let format = landing.candidate.format();
        let prefetched_refs = self.fetch_lock.lock().await;
        // Do not wait for a prefetch that also gets other refs. An announcement could combine the refs of this landing
        // with a huge commit, and the ballot would then miss its deadline.
        let needs_all_prefetched_refs =
            prefetched_refs.iter().all(|prefetched| landing.all().any(|needed| needed == *prefetched));
        if needs_all_prefetched_refs {
            // Wait until the prefetch has ended.
            drop(self.running_prefetch.lock().await);
        }
        let git = self.clone_of(format).await?;
        let mut objects = self.objects(&git, format)?;
        // A ref's name contains the hash of its content, so a ref that the clone already has needs no new fetch.
        if let Some(id) = objects.resolve(reference).await? {
            return Ok(FetchedRef { objects, id });
        }
        let mut missing = landing.missing_in(&mut objects).await?;
        // Move the requested ref to the front.
        missing.retain(|it| it != reference);
        missing.insert(0, reference.to_owned());
        // First try all missing refs in one fetch. Git fetches nothing if the source lacks one of them, so after a
        // failure fetch only the requested ref. Once the clone has the candidate, each further ref is fetched alone.
        let lacks_candidate = missing.contains(&candidate_ref(landing.candidate));
        let has_fetched_all = lacks_candidate && missing.len() > 1 && self.fetch_refs(&git, &missing).await.is_ok();
        if !has_fetched_all {
            self.fetch_refs(&git, &missing[..1]).await?;
        }
        // The running process finds refs and packs that were added after its start.
        let id = objects.resolve(reference).await?;
        Ok(FetchedRef { objects, id: id.ok_or(GitFault::Unreadable("fetch"))? })
    }

    /// Fetches the refs of a landing before its ballot. After a failure the ballot fetches them itself.
    pub(in crate::evaluate) async fn prefetch(&self, candidate: &[u8], evidence: &[Digest]) -> Result<(), String> {
        let candidate = &ObjectId::new(candidate).ok_or("the candidate is not a full object id")?;
        self.run_prefetch(LandingRefs { candidate, evidence }).await.map_err(|fault| fault.to_string())
    }

    async fn run_prefetch(&self, landing: LandingRefs<'_>) -> Result<(), GitFault> {
        let format = landing.candidate.format();
        let _turn = self.prefetch_turn.lock().await;
        let mut prefetched_refs = self.fetch_lock.lock().await;
        let git = self.clone_of(format).await?;
        let mut objects = self.objects(&git, format)?;
        let missing = landing.missing_in(&mut objects).await?;
        self.release_reader(objects);
        if missing.is_empty() {
            return Ok(());
        }
        // Record which refs this prefetch gets. Then release `fetch_lock`, so that ballots can fetch in the meantime.
        prefetched_refs.clone_from(&missing);
        let running = self.running_prefetch.lock().await;
        drop(prefetched_refs);
        self.run_fetch(&git, refspecs(&missing), PREFETCH_CONNECTION).await?;
        drop(running);
        let _guard = self.fetch_lock.lock().await;
        self.upkeep.after_fetch(&git, &missing, [CANDIDATES, EVIDENCE]).await;
        Ok(())
    }

    /// Fetches refs from the source. Fetches nothing if the source lacks one of them.
    async fn fetch_refs(&self, git: &Git, references: &[String]) -> Result<(), GitFault> {
        self.run_fetch(git, refspecs(references), BALLOT_CONNECTION).await?;
        self.upkeep.after_fetch(git, references, [CANDIDATES, EVIDENCE]).await;
        Ok(())
    }

    /// Runs a fetch, after the first fetch of the clone has ended.
    async fn run_fetch(&self, git: &Git, refspecs: Vec<String>, connection: &str) -> Result<(), GitFault> {
        let first_fetch_lock = Arc::clone(&self.first_fetch).lock_owned().await;
        let fetch = self.fetch_specs(git, refspecs, connection)?;
        if has_packs(git) {
            drop(first_fetch_lock);
            return fetch.await;
        }
        // The first fetch runs in its own task, which keeps the lock even if the ballot or the prefetch runs out of
        // time.
        let task = world::spawn(async move {
            let _guard = first_fetch_lock;
            world::timeout(FIRST_FETCH_TIME, fetch).await
        });
        task.await.ok().and_then(Result::ok).ok_or(GitFault::Unreadable("fetch"))?
    }

    /// Begins to fetch the history in the background, if no clone has it. Then the first landing need not wait for it.
    pub(in crate::evaluate) fn start_history_fetch(self: Arc<Self>) {
        world::spawn(async move {
            if let Err(fault) = self.fetch_history().await {
                tracing::debug!(%fault, "cannot fetch the history of a repository; its first landing will fetch it");
            }
        });
    }

    /// Fetches the default branch into an empty clone. Tries only once, because a history can be large.
    pub(super) async fn fetch_history(&self) -> Result<(), GitFault> {
        // If the lock is held, another task is already fetching the history.
        let Ok(mut has_tried) = self.has_tried_history.try_lock() else {
            return Ok(());
        };
        let git = self.git(ObjectFormat::Sha1).await?;
        let sha256_git = Git { folder: self.folder_of(ObjectFormat::Sha256), ..git.clone() };
        if *has_tried || has_packs(&git) || has_packs(&sha256_git) {
            return Ok(());
        }
        // The semaphore is never closed.
        let _permit = HISTORY_FETCHES.acquire().await;
        let git = Git { variables: self.host.variables(None)?, ..git };
        let arguments = ["ls-remote", "--", self.config.source.as_str(), "HEAD"];
        let listed = world::timeout(PROBE_TIMEOUT, git.run("ls-remote", &arguments)).await;
        let listed = listed.map_err(|_| GitFault::Unreadable("ls-remote"))??;
        let listed = String::from_utf8_lossy(&listed.stdout);
        // An empty repository has no `HEAD` yet.
        let Some(tip) = listed.lines().find_map(|line| ObjectId::of_line(line.strip_suffix("\tHEAD")?.as_bytes()))
        else {
            return Ok(());
        };
        *has_tried = true;
        let git = self.git(tip.format()).await?;
        let fetch = self.run_fetch(&git, vec![format!("+HEAD:{HISTORY}")], PREFETCH_CONNECTION);
        world::timeout(FIRST_FETCH_TIME, fetch).await.map_err(|_| GitFault::Unreadable("fetch"))?
    }

    /// Returns a future that fetches `refspecs`. The future borrows nothing, so that it can outlive its ballot.
    fn fetch_specs(
        &self,
        git: &Git,
        refspecs: Vec<String>,
        connection: &str,
    ) -> Result<impl Future<Output = Result<(), GitFault>> + use<>, GitFault> {
        let options = checked_fetch(&[
            "--quiet",
            "--no-tags",
            "--no-write-fetch-head",
            "--no-recurse-submodules",
            "--refmap=",
            "--",
            &self.config.source,
        ]);
        let arguments = Vec::from_iter(options.into_iter().map(str::to_owned).chain(refspecs));
        let git = Git { variables: self.host.variables(Some(connection))?, ..git.clone() };
        Ok(async move { git.run("fetch", &arguments).await.map(drop) })
    }

    /// Fetches a branch, or `HEAD`, and returns its present tip.
    pub(super) async fn branch(&self, format: ObjectFormat, reference: &str) -> Result<ObjectId, GitFault> {
        let _guard = self.fetch_lock.lock().await;
        let git = self.clone_of(format).await?;
        self.fetch_specs(&git, vec![format!("+{reference}:{BRANCH}")], BALLOT_CONNECTION)?.await?;
        let tip = git.run("rev-parse", &["rev-parse", "--verify", BRANCH]).await?;
        ObjectId::of_line(&tip.stdout).ok_or(GitFault::Unreadable("rev-parse"))
    }

    /// The full name of the default branch. `None` if the source does not report that name.
    pub(super) async fn default_branch(&self, format: ObjectFormat) -> Result<Option<String>, GitFault> {
        let git = Git { variables: self.host.variables(None)?, ..self.git(format).await? };
        let listed = git.run("ls-remote", &["ls-remote", "--symref", "--", &self.config.source, "HEAD"]).await?;
        let listed = String::from_utf8_lossy(&listed.stdout);
        Ok(listed.lines().find_map(|line| line.strip_prefix("ref: ")?.strip_suffix("\tHEAD")).map(str::to_owned))
    }

    /// Tests whether the verifier can log in at the source, and fetches nothing. The error omits git's own message,
    /// which could contain a token.
    pub(in crate::evaluate) async fn probe(&self, stage: DeploymentStage) -> Result<(), String> {
        let git = self.git(ObjectFormat::Sha1).await.map_err(|_| "cannot create its clone")?;
        // `redlatch dev` without `--repo` names a folder that the user creates later, or never. So in a development
        // organism, a missing folder that was never fetched is not a fault.
        let path = Path::new(&self.config.source);
        if stage == DeploymentStage::Development && path.is_absolute() && !path.exists() && !has_packs(&git) {
            return Ok(());
        }
        let git = Git { variables: self.host.variables(None).map_err(|_| "cannot read its token")?, ..git };
        let arguments = ["ls-remote", "--heads", "--", self.config.source.as_str(), "HEAD"];
        let listed = world::timeout(PROBE_TIMEOUT, git.run("ls-remote", &arguments)).await;
        listed.ok().and_then(Result::ok).map(drop).ok_or_else(|| "cannot fetch".to_owned())
    }

    /// Returns the settings that run git in the clone for an object format. Creates the clone if needed.
    pub(super) async fn git(&self, format: ObjectFormat) -> Result<Git, GitFault> {
        let _guard = self.fetch_lock.lock().await;
        self.clone_of(format).await
    }

    /// Takes an idle process of this clone, or starts one.
    fn objects(&self, git: &Git, format: ObjectFormat) -> Result<Objects, GitFault> {
        let clone = FolderId::of(&git.folder)?;
        let found = {
            let mut idle = self.idle();
            // Each process that the search skips is removed and dropped. That ends the processes of a deleted clone.
            let mut of_format = idle.extract_if(.., |it| it.format() == format);
            of_format.find_map(|mut reader| reader.is_running_in(clone).then_some(reader))
        };
        found.map_or_else(|| Objects::open(git, format, clone), Ok)
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Objects>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn delete_ref(&self, format: ObjectFormat, reference: &str) -> Result<(), GitFault> {
        let _guard = self.fetch_lock.lock().await;
        let git = self.clone_of(format).await?;
        let delete = ["update-ref", "-d", reference];
        git.run("update-ref", &delete).await.map(drop)
    }

    fn folder_of(&self, format: ObjectFormat) -> PathBuf {
        self.config.folder.join(format!("{}.git", format.name()))
    }

    /// Returns the clone for an object format, and creates it if needed.
    async fn clone_of(&self, format: ObjectFormat) -> Result<Git, GitFault> {
        let folder = &self.config.folder;
        let configuration = folder.join("gitconfig");
        let git = Git {
            folder: self.folder_of(format),
            configuration: configuration.clone(),
            search_path: self.config.search_path.clone(),
            protocols: self.config.protocols.clone(),
            memory_bytes_max: self.config.memory_bytes_max,
            variables: Vec::new(),
        };
        // Git creates the folder of packs after `HEAD`, and may have been stopped in between.
        if git.folder.join("HEAD").is_file() && git.folder.join("objects/pack").is_dir() {
            return Ok(git);
        }
        file::create_private_folder(folder)?;
        file::replace_file(&configuration, CONFIGURATION.as_bytes(), Access::Private)?;
        let object_format = format!("--object-format={}", format.name());
        let bare = git.folder.display().to_string();
        let arguments = ["init", "--quiet", "--bare", "--template=", &object_format, "--", &bare];
        git.run_in(folder, "init", &arguments).await?;
        Ok(git)
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::super::Symlinks;
    use super::super::tests::{World, evaluator, expect_approval};
    use super::*;

    #[tokio::test]
    async fn a_missing_source_is_a_fault_unless_a_development_organism_has_never_used_it() {
        let world = World::new();
        let quarantine = world.quarantine();
        let hidden = world.source().with_file_name("hidden");
        std::fs::rename(world.source(), &hidden).expect("renamed");
        assert_eq!(quarantine.probe(DeploymentStage::Development).await, Ok(()));
        assert!(quarantine.probe(DeploymentStage::Production).await.is_err());

        std::fs::rename(&hidden, world.source()).expect("renamed");
        assert_eq!(quarantine.probe(DeploymentStage::Production).await, Ok(()));
        let old = world.commit(&[("a", b"")], &[]);
        let new = world.commit(&[("a", b"1")], &[&old]);
        world.offer(&new);
        expect_approval(&evaluator(Arc::clone(&quarantine), Symlinks::Reject), &old, &new).await;
        std::fs::rename(world.source(), &hidden).expect("renamed");
        assert!(quarantine.probe(DeploymentStage::Development).await.is_err());
    }
}
