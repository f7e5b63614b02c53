//! Runs a command in the sandbox of a runner service, and stores its log in the gated repository.
//!
//! The runner's crate implements `Sandbox`. For each job, the runner fetches the commit into a `Workspace`, runs the
//! command there, and pushes the log. Only the tip of the protected branch may fill caches: it has landed, so it is
//! trusted, and a candidate is not.

mod learn;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use redlatch_base::exit::ExitCode;
use redlatch_base::world;
use redlatch_gate::push::{EVIDENCE, LOGS};
use redlatch_types::records::{
    BlockScope, CheckRule, CheckTerms, GateReceipt, GateVerdict, RefProtection, RepositoryBlock, TestProtection, Text,
    candidate_digest,
};
use redlatch_types::{Bytes, Canonical, Digest, Envelope, Name};
use tempfile::TempDir;

use super::ci::{self, CiReader};
use super::observe::{CheckObserver, Observations, ObservedRun};
use super::setup::{Setup, SetupEnd, SetupRunner, TaskAfterSetup};
use super::{Attest, CommandEnd, CommandRun, HostAccess, failed, findings, missing_landing, receipt};
use crate::checkout::history::HistoryCache;
use crate::checkout::kept::{CheckoutEntries, KeptFiles};
use crate::checkout::lfs::LfsFiles;
use crate::checkout::{self, source, tags};
use crate::checks::cause::{SETUP_CUT_OFF, setup_outage};
use crate::clone::GatedRemote;
use crate::environment::together;
use crate::failure::{Culprit, Failure};
use crate::git::{Git, ObjectFormat, ObjectId};
use crate::progress::Reporter;
use crate::push::{self, ImmutableRef, ScopedSigner};

/// Most bytes of a list of files.
const LIST_BYTES_MAX: u64 = 64 << 20;
/// How long git may take for such a list.
const LIST_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs commands that are not trusted.
pub trait Sandbox: Send + Sync {
    /// The folder for checkouts.
    fn folder(&self) -> &Path;

    /// Most bytes that the files of a commit may have.
    fn disk_bytes_max(&self) -> u64;

    /// Whether commands are isolated from the host. Only then may a build's provenance state that a sandbox was used.
    fn is_isolated(&self) -> bool {
        false
    }

    /// Runs a command to its end. Dropping the future ends all its processes.
    fn run<'a>(&'a self, task: SandboxTask<'a>) -> BoxFuture<'a, Result<TaskEnd, Failure>>;

    /// Runs a command that may reach some hosts, and records its traffic. The default implementation ignores the hosts,
    /// and gives the command no additional network.
    fn run_with_hosts<'a>(
        &'a self,
        task: SandboxTask<'a>,
        _hosts: &'a HostAccess,
    ) -> BoxFuture<'a, Result<TaskEnd, Failure>> {
        self.run(task)
    }

    /// The part that runs setups. Without it, a check with a setup fails.
    fn setups(&self) -> Option<&dyn SetupRunner> {
        None
    }

    /// The part that observes checks. Without it, a check fails unless its test protection is `Paths`.
    fn observer(&self) -> Option<&dyn CheckObserver> {
        None
    }

    /// The same sandbox, but its commands get an overlay of the checkout in place of a copy. They also see the folder
    /// [`LINKED_HISTORY`](super::LINKED_HISTORY). `None` if this host cannot mount an overlay.
    fn with_overlay(&self) -> Option<&dyn Sandbox> {
        None
    }
}

/// Selects files of a commit by their mode and path.
pub(crate) type FileFilter = Box<dyn Fn(&str, &str) -> bool + Send + Sync>;

/// A command, and its checkout.
#[derive(Clone, Copy, Debug)]
pub struct SandboxTask<'a> {
    /// The checkout. The command gets a copy.
    pub tree: &'a Path,
    /// One line for `/bin/sh`.
    pub command: &'a str,
    /// How long it may run.
    pub time_limit: Duration,
    /// How the command uses a cache.
    pub cache: CacheUse,
    /// The release that it checks.
    pub artifacts: Option<&'a Artifacts>,
    /// The release that it builds.
    pub build: Option<&'a BuildOutput>,
}

/// How the files of a build leave the sandbox.
#[derive(Clone, Debug)]
pub struct BuildOutput {
    /// An empty file, which the sandbox shows as `$REDLATCH_OUTPUT`.
    pub file: PathBuf,
    /// Shell commands that write into `file`. They run in the checkout, after the command has passed.
    pub script: String,
    /// More variables for the command.
    pub variables: Vec<(String, String)>,
}

/// The files of a release candidate. A command can read them, and cannot change them.
#[derive(Clone, Debug)]
pub struct Artifacts {
    /// The folder with exactly the files of the manifest.
    pub folder: PathBuf,
    /// The version in the manifest.
    pub version: String,
}

/// How a command uses the cache with this key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CacheUse {
    /// The command starts without cached files.
    None,
    /// The command gets a copy of the cache. The copy is thrown away afterwards.
    Copy(Digest),
    /// The command gets a copy, which becomes the cache if the command passes. Only for a commit that has landed.
    Fill(Digest),
    /// Like `Fill`, but the old cache is dropped first.
    Replace(Digest),
}

/// How a command has ended.
#[derive(Debug)]
pub struct TaskEnd {
    /// Its exit status, or the limit at which it was stopped.
    pub status: Result<ExitStatus, String>,
    /// Its output, cut to the size that a git gate accepts.
    pub log: Vec<u8>,
    /// Digest of its variables.
    pub environment: Digest,
}

/// One run of a command in a clone.
#[derive(Debug)]
pub(crate) struct CheckRun {
    /// The receipt, which is not signed yet.
    pub(crate) receipt: GateReceipt,
    pub(crate) log: Vec<u8>,
    pub(crate) observations: Observations,
}

impl CheckRun {
    pub(crate) fn has_passed(&self) -> bool {
        self.receipt.verdict_and_findings.verdict == GateVerdict::Passed
    }
}

/// Which cache a setup uses, and which commit may fill it.
pub(crate) struct SetupCacheScope {
    /// Separates this cache from other caches.
    pub(crate) owner: Digest,
    /// The tip of the protected branch.
    pub(crate) tip: Bytes,
}

struct RunnableSetup<'a> {
    runner: &'a dyn SetupRunner,
    setup: Setup,
}

struct TaskRun {
    setup_end: Option<SetupEnd>,
    run: CommandRun,
    observations: Observations,
}

/// A new clone for one commit.
pub(crate) struct Workspace<'a> {
    sandbox: &'a dyn Sandbox,
    attest: &'a Attest,
    remote: GatedRemote,
    git: Git,
    commit: ObjectId,
    format: ObjectFormat,
    /// Why the commit could not be fetched, although the repository answers. `None` if the fetch has succeeded.
    fetch_error: Option<String>,
    /// The release that the command checks.
    pub(crate) artifacts: Option<Artifacts>,
    /// The release that the command builds.
    pub(crate) build: Option<BuildOutput>,
    /// What the command needs besides the files of the commit.
    pub(crate) terms: CheckTerms,
    /// The named check that has these terms. `None` for a command that borrows them.
    check_name: Option<Name>,
    /// Whether the hosts of the setup come from a run on the base, and not from persons.
    has_learned_hosts: bool,
    /// Says what the sandbox observes.
    pub(crate) test_protection: TestProtection,
    /// Whether commands get an overlay of the checkout.
    pub(crate) has_overlay: bool,
    /// Selects the files whose reads the sandbox observes in an overlay. The sandbox has to copy each of them, because
    /// an overlay records reads only of copied files.
    pub(crate) is_watched: FileFilter,
    /// Says which tags are protected. The checkout gets only those tags, and so no tag if this is `None`.
    pub(crate) protection: Option<RefProtection>,
    /// If this is `None`, each run performs the setup itself.
    pub(crate) setup_cache: Option<SetupCacheScope>,
    /// Reads the result, if the terms name the forge's CI.
    pub(crate) ci: Option<Arc<dyn CiReader>>,
    /// Collects the network traffic of all runs in this clone, if the terms list a host. The journal accepts no traffic
    /// of other checks.
    pub(crate) all_hosts: HostAccess,
    /// Keeps the files of the checkout for the next job. Declared before `folder`, so that it is dropped first.
    files: KeptFiles,
    pub(crate) folder: TempDir,
}

impl<'a> Workspace<'a> {
    /// Fetches the commit. If the repository answers but the commit cannot be fetched, this call still succeeds, and
    /// the check fails later with that reason.
    ///
    /// # Errors
    /// [`Failure`] if the repository does not answer, or this machine fails. Another runner may do better.
    pub(crate) fn fetch(sandbox: &'a dyn Sandbox, attest: &'a Attest) -> Result<Workspace<'a>, Failure> {
        let has_overlay = false;
        Workspace::fetch_for(sandbox, has_overlay, attest)
    }

    /// Like [`Workspace::fetch`], with the terms of a named check, and with an overlay if the check allows one.
    pub(crate) fn for_check(
        check: &CheckRule,
        sandbox: &'a dyn Sandbox,
        attest: &'a Attest,
    ) -> Result<Workspace<'a>, Failure> {
        let overlay = if check.options.allows_overlay { sandbox.with_overlay() } else { None };
        let mut workspace = Workspace::fetch_for(overlay.unwrap_or(sandbox), overlay.is_some(), attest)?;
        workspace.terms = check.terms.clone();
        workspace.check_name = Some(check.name.clone());
        Ok(workspace)
    }

    fn fetch_for(sandbox: &'a dyn Sandbox, has_overlay: bool, attest: &'a Attest) -> Result<Workspace<'a>, Failure> {
        let name = attest.repository.clone().ok_or_else(|| Failure::usage("the repository has no name"))?;
        let (id, format) = source::commit(&attest.commit, &attest.repo, &Reporter::default())?;
        let folder = tempfile::tempdir_in(sandbox.folder()).map_err(|error| failed("make a folder", &error))?;
        let fetch_error = checkout::clone_commit(
            folder.path(),
            &attest.repo,
            &id,
            format,
            Some(&HistoryCache::of(sandbox.folder(), &attest.repo, format).linked(has_overlay)),
            &Reporter::default(),
        )
        .err();
        if let Some(failure) = fetch_error.as_ref().filter(|it| it.culprit() == Culprit::Machine) {
            return Err(failure.clone());
        }
        if fetch_error.is_some() {
            // A refused login also looks like a verdict. This call fails if the repository does not answer.
            source::refs(&attest.repo, &["HEAD".to_owned()])?;
        }
        Ok(Workspace {
            sandbox,
            attest,
            remote: GatedRemote { name, address: attest.repo.clone() },
            git: Git::in_folder(&folder.path().join("tree")),
            commit: id,
            format,
            fetch_error: fetch_error.map(|it| it.text),
            artifacts: None,
            build: None,
            terms: CheckTerms::default(),
            check_name: None,
            has_learned_hosts: false,
            test_protection: TestProtection::Paths,
            has_overlay,
            is_watched: Box::new(|_, _| true),
            protection: None,
            setup_cache: None,
            ci: None,
            all_hosts: HostAccess::default(),
            files: KeptFiles::new(
                sandbox.folder(),
                &attest.repo,
                &folder.path().join("tree"),
                format,
                sandbox.is_isolated(),
            ),
            folder,
        })
    }

    /// The clone.
    pub(crate) fn git(&self) -> &Git {
        &self.git
    }

    /// The commit.
    pub(crate) fn commit(&self) -> &ObjectId {
        &self.commit
    }

    /// Fetches a further commit into the clone.
    pub(crate) fn fetch_also(&self, id: &str) -> Result<(), Failure> {
        match self.fetch_error {
            None => checkout::fetch_beside(&self.git, self.commit(), &self.attest.repo, &id),
            Some(_) => checkout::fetch(self.git.folder(), &self.attest.repo, &id, &Reporter::default()),
        }
    }

    /// The paths in which the commit differs from `base`. If `base` is not a commit id, compares with the empty tree.
    ///
    /// # Errors
    /// [`Failure`] if the repository lacks the other commit, or if there are too many paths.
    pub(crate) async fn paths_against(&self, base: &Bytes) -> Result<Vec<String>, Failure> {
        let Workspace { commit: id, format, .. } = self;
        let base = ObjectId::of_bytes(&base.0).map(|(it, _)| it.to_string());
        let empty_tree = hex::encode(format.id_of("tree", b"").unwrap_or_default());
        let old = base.as_ref().unwrap_or(&empty_tree);
        let arguments = ["diff-tree", "-r", "-z", "--name-only", "--no-renames", old, &id.to_string()];
        let listed = match (self.list(&arguments).await, &base) {
            // The base is usually an ancestor, which the clone already has. Otherwise fetch the base, and try again.
            (Err(_), Some(base)) if self.git.resolve(base, *format).is_err() => {
                self.fetch_also(base)?;
                self.list(&arguments).await?
            }
            (listed, _) => listed?,
        };
        Ok(listed.split_terminator('\0').map(str::to_owned).collect())
    }

    /// Whether the commit has landed on a branch. If the journal has recorded a tip for the branch, that tip must
    /// contain the commit too, because the branch may have moved without the git gate's permission.
    ///
    /// # Errors
    /// [`Failure`] if the branch cannot be fetched.
    pub(crate) fn is_on(&self, reference: &str, journal_tip: Option<&Bytes>) -> Result<bool, Failure> {
        let Workspace { commit: id, format, .. } = self;
        let repo = &self.attest.repo;
        let listed = source::refs(repo, &[reference.to_owned()])?;
        let Some((_, tip)) = listed.iter().find(|(name, _)| name == reference) else {
            return Ok(false);
        };
        self.fetch_also(tip)?;
        let tip = Bytes(self.git.resolve(tip, *format)?.bytes().to_vec());
        let commit = Bytes(id.bytes().to_vec());
        if !self.git.has_landed(&commit, &tip)? {
            return Ok(false);
        }
        match journal_tip {
            Some(journal_tip) => Ok(self.git.has_landed(&commit, journal_tip)?),
            None => Ok(true),
        }
    }

    /// Whether a cache that was filled on the commit `cached` may be used when the branch is at `tip`. That requires
    /// that `tip` contains the commit, and that its landing was not undone.
    pub(crate) fn may_reuse(&self, cached: Option<&Bytes>, tip: &Bytes) -> bool {
        cached.is_some_and(|commit| self.git.has_landed(commit, tip).unwrap_or(false))
    }

    /// Resolves the definition of each block against the files of the commit. `changed` lists the paths in which the
    /// commit differs from its base.
    ///
    /// # Errors
    /// [`Failure`] if git does not list the files.
    pub(crate) async fn resolve(
        &self,
        blocks: &[RepositoryBlock],
        changed: &[String],
    ) -> Result<Vec<BlockScope>, Failure> {
        if blocks.is_empty() {
            return Ok(Vec::new());
        }
        let listing = self.list(&["ls-tree", "-r", "-z", &self.commit().to_string()]).await?;
        Ok(blocks.iter().map(|it| it.resolve(changed, &listing)).collect())
    }

    /// Runs a git command that lists files, and returns its output. Fails if the commit could not be fetched, or if the
    /// list is too long.
    pub(crate) async fn list(&self, arguments: &[&str]) -> Result<String, Failure> {
        Ok(String::from_utf8_lossy(&self.list_bytes(arguments).await?).into_owned())
    }

    async fn list_bytes(&self, arguments: &[&str]) -> Result<Vec<u8>, Failure> {
        if let Some(reason) = &self.fetch_error {
            return Err(Failure::usage(reason));
        }
        let (listed, is_cut) = self.git.run_limited(arguments, LIST_BYTES_MAX, LIST_TIMEOUT).await?;
        if is_cut {
            return Err(Failure::usage("the commit has too many files"));
        }
        Ok(listed)
    }

    /// Checks out a commit in place of the previous one. Fails if the commit does not contain `landed`, which its
    /// mission has landed, or if it is too large. Returns a note for the user if tags are left out.
    ///
    /// For a release, git's attributes are applied and LFS files are downloaded. That holds for its build and for its
    /// release tests, so that both see the same files.
    async fn check_out(&self, id: &ObjectId, landed: Option<&Bytes>) -> Result<Option<String>, Failure> {
        let entries = CheckoutEntries::parse(&self.list_bytes(&["ls-tree", "-r", "-z", "-l", &id.to_string()]).await?)?;
        if let Some(reason) = missing_landing(&self.git, id, landed) {
            return Err(Failure::usage(reason));
        }
        let bytes = entries.bytes();
        let limit = self.sandbox.disk_bytes_max();
        if bytes > limit {
            return Err(Failure::usage(format!(
                "the files of the commit have {bytes} bytes, but the limit is {limit}"
            )));
        }
        let format = self.format;
        let git = &self.git;
        let source = &self.attest.repo;
        // Files that were kept from an earlier job only save time. If reusing them fails, that says nothing about the
        // commit, so make a full checkout.
        let has_files = self.files.take().unwrap_or(false);
        let write_files = || {
            if has_files && self.files.update(git, id, &entries).is_ok() {
                return Ok(());
            }
            empty(git.folder()).map_err(|error| failed("empty the checkout", &error))?;
            checkout::check_out(git, id, format)
        };
        let (written, listed_tags) = together(write_files, || tags::list(git, source));
        written?;
        self.files.hash_later(entries);
        let revision = id.to_string();
        let is_release = self.artifacts.is_some() || self.build.is_some();
        if is_release {
            checkout::convert(git, &revision)?;
        }
        if is_release || self.terms.needs_lfs {
            LfsFiles::of(git, &revision)?.within(bytes, limit)?.download(source)?.write_files()?;
        }
        tags::add_listed(git, source, &listed_tags?, id, |tag| {
            self.protection.as_ref().is_some_and(|it| it.covers(tag))
        })
    }

    async fn setup_of(&self, id: &ObjectId) -> Result<Option<Setup>, Failure> {
        let owner = self.setup_cache.as_ref().map_or(Digest::ZERO, |it| it.owner);
        let listing = self.list(&["ls-tree", "-r", "-z", &id.to_string()]).await?;
        Ok(Setup::of(&self.terms, owner, &listing))
    }

    /// The setup for a commit. `None` if the check has no setup.
    ///
    /// If the setup's cache is empty or outdated, and the protected tip has the same dependency files as the commit,
    /// this first runs the setup on that tip to fill the cache.
    async fn prepare_setup(&self, id: &ObjectId, hosts: &HostAccess) -> Result<Option<RunnableSetup<'_>>, Failure> {
        if self.terms.setup.is_none() {
            return Ok(None);
        }
        let (Some(setups), Some(mut setup)) = (self.sandbox.setups(), self.setup_of(id).await?) else {
            return Err(Failure::usage("this sandbox runs no setup"));
        };
        setup.hosts = hosts.clone();
        if let Some(SetupCacheScope { tip, .. }) = &self.setup_cache
            && let Some((tip_id, _)) = ObjectId::of_bytes(&tip.0)
        {
            let key = setup.key;
            let cached = || setups.cached_commit(&key).filter(|it| self.may_reuse(Some(it), tip));
            let is_outdated = || setups.is_outdated(&self.git, &key, &tip_id, id);
            if (cached().is_none() || is_outdated())
                && self.setup_of(&tip_id).await?.is_some_and(|it| it.key == key)
                && self.check_out(&tip_id, None).await.is_ok()
            {
                setups.fill(self.task(CacheUse::None), &setup, tip).await;
            }
            setup.cached_commit = cached();
        }
        Ok(Some(RunnableSetup { runner: setups, setup }))
    }

    fn task(&self, cache: CacheUse) -> SandboxTask<'_> {
        SandboxTask {
            tree: self.git.folder(),
            command: &self.attest.command,
            time_limit: Duration::from_secs(self.attest.time_limit),
            cache,
            artifacts: self.artifacts.as_ref(),
            build: self.build.as_ref(),
        }
    }

    /// Runs the command, unless `obstacle` says why it cannot run. If `landed` is given, the run fails unless the
    /// commit contains that commit.
    ///
    /// # Errors
    /// [`Failure`] if the sandbox does not work, or if the repository does not answer.
    pub(crate) async fn run(
        &self,
        landed: Option<&Bytes>,
        obstacle: Option<Failure>,
        cache: CacheUse,
    ) -> Result<CheckRun, Failure> {
        self.run_on(self.commit(), landed, obstacle, cache).await
    }

    /// Runs the command on another commit of the clone.
    ///
    /// # Errors
    /// [`Failure`] if the sandbox does not work, or if the repository does not answer.
    pub(crate) async fn run_other(&self, id: &ObjectId, cache: CacheUse) -> Result<CheckRun, Failure> {
        let landed = None;
        let obstacle = None;
        self.run_on(id, landed, obstacle, cache).await
    }

    /// Like [`Workspace::run_other`], for a changed copy of a commit. An outage of its setup is a [`Failure`] too,
    /// because it must not read as an effect of the change.
    pub(crate) async fn run_copy(&self, copy: &ObjectId, cache: CacheUse) -> Result<CheckRun, Failure> {
        let run = self.run_other(copy, cache).await?;
        match setup_outage(&run.receipt) {
            Some(outage) => Err(Failure::new(ExitCode::Unavailable, outage)),
            None => Ok(run),
        }
    }

    /// Like [`Workspace::run`], for any commit of the clone.
    pub(crate) async fn run_on(
        &self,
        id: &ObjectId,
        landed: Option<&Bytes>,
        obstacle: Option<Failure>,
        cache: CacheUse,
    ) -> Result<CheckRun, Failure> {
        let attest = self.attest;
        let candidate = candidate_digest(&self.remote.name, &Bytes(id.bytes().to_vec()));
        let command = Text::lossy(&attest.command);
        if obstacle.is_none()
            && let Some(reader) = self.ci.as_deref()
            && let Some(terms) = self.terms.ci.as_deref()
        {
            let run = match ci::run(reader, terms, &self.git, attest, id).await {
                Err(failure) if failure.culprit() == Culprit::Change => CommandRun::prevented(failure.text),
                run => run?,
            };
            let mut run_findings = findings(&run, None);
            if run_findings.verdict == GateVerdict::Passed {
                run_findings.findings = vec![Text::lossy("the forge's CI reports success")];
            }
            let receipt = receipt(attest, command, candidate, run_findings, run.environment);
            return Ok(CheckRun { receipt, log: run.log, observations: Observations::default() });
        }
        let hosts = HostAccess::of_check(&self.terms);
        let setup_hosts =
            if self.has_learned_hosts { HostAccess::learned(&self.terms) } else { HostAccess::of_setup(&self.terms) };
        let prepared = async {
            if let Some(obstacle) = obstacle {
                return Err(obstacle);
            }
            // This call only refuses a command in whose pipes a failure could stay unnoticed. Its script is discarded.
            super::pipes::self_checking(&attest.command, Path::new(""))?;
            if self.test_protection != TestProtection::Paths && self.sandbox.observer().is_none() {
                return Err(Failure::usage("this sandbox observes no check"));
            }
            let setup = self.prepare_setup(id, &setup_hosts).await?;
            self.check_out(id, landed).await.map(|note| (setup, note))
        };
        let (TaskRun { setup_end, mut run, observations }, note) = match prepared.await {
            Ok((setup, note)) => (self.run_task(id, setup, &hosts, cache).await?, note),
            Err(failure) if failure.culprit() == Culprit::Machine => return Err(failure),
            Err(failure) => (
                TaskRun {
                    setup_end: None,
                    run: CommandRun::prevented(failure.text),
                    observations: Observations::default(),
                },
                None,
            ),
        };
        let mut run_findings = findings(&run, None);
        observations.add_to(&mut run_findings);
        // Append the lines about hosts only after the verdict is known, so that they do not count as output of the
        // command.
        let has_failed = run_findings.verdict == GateVerdict::Failed;
        for hosts in [&setup_hosts, &hosts] {
            let lines = hosts.log_lines(self.check_name.as_ref(), has_failed);
            if !lines.is_empty() && !run.log.ends_with(b"\n") {
                run.log.push(b'\n');
            }
            run.log.extend(lines.bytes());
            if self.terms.has_hosts() {
                self.all_hosts.record(&hosts.traffic());
            }
        }
        run_findings.findings.extend(setup_hosts.finding(self.check_name.as_ref()).filter(|_| has_failed));
        run_findings.log_digest = Digest::of(&run.log);
        run_findings.log_bytes = run.log.len() as u64;
        if setup_end == Some(SetupEnd::Failed) && setup_hosts.is_cut_off() {
            run_findings.findings.push(Text::lossy(SETUP_CUT_OFF));
        }
        if let Some(end) = setup_end {
            end.add_to(&mut run_findings.findings);
        }
        let note = note.filter(|_| run_findings.verdict != GateVerdict::Passed);
        run_findings.findings.extend(note.as_deref().map(Text::lossy));
        Ok(CheckRun {
            receipt: receipt(attest, command, candidate, run_findings, run.environment),
            log: run.log,
            observations,
        })
    }

    /// The failed result for a candidate whose command has not started.
    pub(crate) fn prevented(&self, candidate: Digest, reason: String) -> CheckRun {
        let run = CommandRun::prevented(reason);
        let command = Text::lossy(&self.attest.command);
        let receipt = receipt(self.attest, command, candidate, findings(&run, None), run.environment);
        CheckRun { receipt, log: run.log, observations: Observations::default() }
    }

    /// The paths of the watched files of a commit. They need not be UTF-8.
    async fn watched(&self, id: &ObjectId) -> Result<Vec<Vec<u8>>, Failure> {
        let listing = self.list_bytes(&["ls-tree", "-r", "-z", &id.to_string()]).await?;
        // Each entry is `MODE TYPE ID\tPATH`, and a mode has six digits.
        let watched_path = |entry: &[u8]| {
            let path = entry.splitn(2, |it| *it == b'\t').nth(1)?;
            let mode = str::from_utf8(entry.get(..6)?).ok()?;
            (self.is_watched)(mode, &String::from_utf8_lossy(path)).then(|| path.to_vec())
        };
        Ok(listing.split(|it| *it == 0).filter_map(watched_path).collect())
    }

    /// Runs the setup, if there is one, and then the command in the sandbox.
    async fn run_task(
        &self,
        id: &ObjectId,
        setup: Option<RunnableSetup<'_>>,
        hosts: &HostAccess,
        cache: CacheUse,
    ) -> Result<TaskRun, Failure> {
        let started_at = world::now_unix_ms();
        let task = self.task(cache);
        let observer = self.sandbox.observer().filter(|_| self.test_protection != TestProtection::Paths);
        let (setup_end, end, observations) = match (observer, setup) {
            (Some(observer), setup) => {
                let wants_report = self.test_protection == TestProtection::Report;
                let setup = setup.as_ref().map(|it| &it.setup);
                let watched = if self.has_overlay { Some(self.watched(id).await?) } else { None };
                let ObservedRun { setup_end, end, observed } =
                    observer.run_observed(task, hosts, setup, wants_report, watched.as_deref()).await?;
                (setup_end, end, Observations::of(observed, wants_report))
            }
            (None, Some(RunnableSetup { runner, setup })) => {
                let TaskAfterSetup { setup_end, end } = runner.run_after(task, hosts, &setup).await?;
                (Some(setup_end), end, Observations::default())
            }
            (None, None) => (None, self.sandbox.run_with_hosts(task, hosts).await?, Observations::default()),
        };
        let run = CommandRun {
            end: end.status.map_or_else(CommandEnd::Stopped, CommandEnd::Exit),
            started_at,
            ended_at: world::now_unix_ms().max(started_at),
            environment: end.environment,
            log: end.log,
        };
        Ok(TaskRun { setup_end, run, observations })
    }

    /// Pushes a log to the gated repository. Also pushes `receipt`, if given, so that verifiers can fetch it from
    /// there.
    pub(crate) fn push(&self, log: &[u8], receipt: Option<&Envelope>, signer: ScopedSigner<'_>) -> Result<(), Failure> {
        self.push_all(&[log], receipt, signer)
    }

    /// Like [`Workspace::push`], for several logs.
    pub(crate) fn push_all(
        &self,
        logs: &[&[u8]],
        receipt: Option<&Envelope>,
        signer: ScopedSigner<'_>,
    ) -> Result<(), Failure> {
        let logs = BTreeSet::from_iter(logs).into_iter().map(|it| ImmutableRef::blob(&self.git, LOGS, it));
        let mut refs = logs.collect::<Result<Vec<_>, _>>()?;
        if let Some(receipt) = receipt {
            refs.push(ImmutableRef::blob(&self.git, EVIDENCE, &receipt.to_canonical())?);
        }
        push::store(&self.git, &self.remote, &refs, signer)
    }
}

/// Removes the files of a checkout, and its index.
fn empty(tree: &Path) -> std::io::Result<()> {
    for entry in fs::read_dir(tree)?.chain(fs::read_dir(tree.join(".git"))?) {
        let entry = entry?;
        let path = entry.path();
        let git = tree.join(".git");
        if path.starts_with(&git) && path != git.join("index") {
            continue;
        }
        if entry.file_type()?.is_dir() { fs::remove_dir_all(path)? } else { fs::remove_file(path)? }
    }
    Ok(())
}
