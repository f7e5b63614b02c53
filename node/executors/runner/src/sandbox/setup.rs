//! Runs the setup of a check in a sandbox of its own, and caches the result on the disk.
//!
//! The setup's result is one tar file with everything that it has installed. Only sandboxes pack and unpack it, so the
//! runner never follows a path that a setup has made.
//!
//! Only a setup on the tip of a protected branch fills the cache. Another commit reuses the result if it changes no
//! path that the setup has used: see `used_paths`. The list of these paths is appended after the end of the archive, where
//! tar does not read. The list's length follows in the last 8 bytes.

use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use redlatch_base::Ignore;
use redlatch_client::attest::{
    HostAccess, SandboxTask, Setup, SetupEnd, SetupRunner, TaskAfterSetup, TaskEnd, self_checking,
};
use redlatch_client::git::{Git, ObjectId};
use redlatch_client::secret::MASK;
use redlatch_client::{ExitCode, Failure};
use redlatch_types::{Bytes, Canonical, Digest};
use tokio::sync::OnceCell;

use super::launch::quoted;
use super::used_paths::{self, UsedPaths};
use super::{Bubblewrap, SandboxProgram};
use crate::config::SandboxConfig;
use crate::proxy::is_java_notice;

const SCRIPT: &str = concat!(include_str!("index.sh"), include_str!("setup.sh"));
/// Lets a command use the programs that its setup installs: in a virtual environment, or in the home folder.
const SET_PATH: &str = r#"PATH="$PWD/.venv/bin:$HOME/.local/bin:$PATH""#;
/// How long a cached result is used. It expires because toolchains change, and so do dependencies without a lock file.
const AGE_MAX: Duration = Duration::from_secs(7 * 24 * 60 * 60);
/// The file extension of a result. Files with another extension are ignored: they come from earlier builds, which did
/// not record what a setup uses.
const RESULT_EXTENSION: &str = "result";

/// The note in the log of a failed setup that has sent no request to the proxy.
const PROXY_UNUSED: &str = "\nredlatch: if a download has failed: the setup has not used the proxy, which is its only \
                            network. A download must follow HTTPS_PROXY, so SSH fails, and so does an unlisted server \
                            on loopback\n";
/// The note in the log of a failed setup that could not learn its hosts.
const LEARNING_REFUSED: &str = "\nredlatch: the setup has no network, because runner.toml has `sandbox.setup_network = \
                                false`. Name its hosts with --setup-host, or delete that line to let the trial learn \
                                them\n";
/// The exit code of a shell that cannot find a program.
const PROGRAM_MISSING: i32 = 127;

/// A setup that runs, or has run, to fill the cache.
struct CacheFill {
    key: Digest,
    commit: Bytes,
    /// Set when the setup has ended, with or without a result. Several runs can wait for it.
    ended: Arc<OnceCell<()>>,
}

/// A file in the cache's folder. The newest one sorts first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SetupCacheFile {
    age: Duration,
    bytes: u64,
    path: PathBuf,
}

struct CachedSetup {
    path: PathBuf,
    /// The commit on which the setup ran.
    commit: Bytes,
}

/// The program that runs a setup, and the file to which it writes its result.
pub(crate) struct SetupProgram {
    pub(crate) program: SandboxProgram,
    pub(crate) archive: PathBuf,
}

#[derive(PartialEq, Eq)]
enum SetupPurpose {
    FillCache,
    SingleRun,
}

pub(super) struct CheckAfterSetup {
    /// Where the dependencies came from.
    pub(super) setup_end: SetupEnd,
    /// How the check has ended. If the setup has failed, the check has not run, and this describes the setup.
    pub(super) end: TaskEnd,
    pub(super) setup_reads: BTreeSet<String>,
}

/// The cached results, each in a file `KEY-COMMIT.result`.
pub(super) struct SetupCache {
    folder: PathBuf,
    /// Digest of the configured toolchains and variables. It goes into each file name, so a change of these settings
    /// invalidates all cached results.
    environment: Digest,
    bytes_max: u64,
    /// Other runs wait for this fill, and do not repeat it even if it has failed.
    last_fill: Mutex<Option<CacheFill>>,
}

impl SetupCache {
    pub(super) fn new(data: &Path, config: &SandboxConfig) -> SetupCache {
        let toolchains = Vec::from_iter(config.toolchains.iter().map(|it| it.display().to_string()));
        SetupCache {
            folder: data.join("setups"),
            environment: Digest::of(&(toolchains, config.environment.clone()).to_canonical()),
            bytes_max: config.setup_cache_bytes_max,
            last_fill: Mutex::default(),
        }
    }

    /// Returns the last fill if it has this key and commit. Otherwise replaces it by a new fill, which has not started.
    fn fill_of(&self, key: Digest, commit: &Bytes) -> Arc<OnceCell<()>> {
        let mut last = self.last_fill.lock().unwrap_or_else(PoisonError::into_inner);
        last.take_if(|fill| fill.key != key || fill.commit != *commit);
        let fill = last.get_or_insert_with(|| CacheFill { key, commit: commit.clone(), ended: Arc::default() });
        Arc::clone(&fill.ended)
    }

    fn prefix(&self, key: &Digest) -> String {
        format!("{}-", Digest::of_parts(&[&self.environment.0, &key.0]))
    }

    /// All files, the newest one first.
    fn entries(&self) -> Vec<SetupCacheFile> {
        let entries = fs::read_dir(&self.folder).into_iter().flatten().flatten();
        let mut entries = Vec::from_iter(entries.filter_map(|entry| {
            let about = entry.metadata().ok()?;
            let age = about.modified().ok()?.elapsed().unwrap_or_default();
            Some(SetupCacheFile { age, bytes: about.len(), path: entry.path() })
        }));
        entries.sort();
        entries
    }

    /// The newest result under a key.
    fn find(&self, key: &Digest) -> Option<CachedSetup> {
        let prefix = self.prefix(key);
        let entries = self.entries().into_iter();
        let mut usable =
            entries.filter(|file| file.age < AGE_MAX && file.path.extension() == Some(RESULT_EXTENSION.as_ref()));
        usable.find_map(|SetupCacheFile { path, .. }| {
            let commit = hex::decode(path.file_stem()?.to_str()?.strip_prefix(&prefix)?).ok()?;
            Some(CachedSetup { path, commit: Bytes(commit) })
        })
    }

    /// Appends `uses` to a result, and moves the result into the cache, where it replaces the previous one for `key`.
    /// Then removes expired results, and the oldest results beyond the size limit.
    fn insert(&self, key: &Digest, commit: &Bytes, archive: &Path, uses: &str) -> io::Result<()> {
        let mut file = File::options().append(true).open(archive)?;
        file.write_all(&[uses.as_bytes(), &(uses.len() as u64).to_be_bytes()].concat())?;
        if file.metadata()?.len() > self.bytes_max {
            return Err(io::Error::other("its result is larger than `sandbox.setup_cache_bytes_max`"));
        }
        file.sync_all()?;
        fs::create_dir_all(&self.folder)?;
        if let Some(previous) = self.find(key) {
            fs::remove_file(previous.path)?;
        }
        let name = format!("{}{}.{RESULT_EXTENSION}", self.prefix(key), hex::encode(&commit.0));
        fs::rename(archive, self.folder.join(name))?;
        let mut kept = 0;
        for SetupCacheFile { age, bytes, path } in self.entries() {
            kept += bytes;
            if kept > self.bytes_max || age >= AGE_MAX {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }
}

fn failed(error: impl std::fmt::Display) -> Failure {
    Failure::new(ExitCode::Error, format!("cannot keep the files of a setup: {error}"))
}

/// Reads, from the end of a result's file, what its setup has used.
fn read_used_paths(result: &Path) -> io::Result<UsedPaths> {
    let file = File::open(result)?;
    let end = file.metadata()?.len().saturating_sub(8);
    let mut length = [0; 8];
    file.read_exact_at(&mut length, end)?;
    let length = u64::from_be_bytes(length).min(end);
    let mut path_list = vec![0; usize::try_from(length).map_err(io::Error::other)?];
    file.read_exact_at(&mut path_list, end - length)?;
    Ok(UsedPaths::of(&String::from_utf8_lossy(&path_list)))
}

/// Whether a setup for the commit `new` may start from the Python environment in `result`, which was made for `old`.
fn keeps_packages(result: &Path, git: &Git, old: &str, new: &str) -> bool {
    match (read_used_paths(result), used_paths::changes(git, old, new)) {
        (Ok(uses), Ok(changes)) => uses.keeps_packages(&changes),
        _ => false,
    }
}

/// Assumes that `result` fits the commit `old`, and returns why `new` cannot reuse it. `None` if it can.
fn reason_to_rerun(result: &Path, git: &Git, old: &str, new: &str) -> Option<SetupEnd> {
    match (read_used_paths(result), used_paths::changes(git, old, new)) {
        (Ok(uses), Ok(changes)) => uses.reason_to_rerun(&changes),
        _ => Some(SetupEnd::Ran),
    }
}

fn has_passed(end: &TaskEnd) -> bool {
    end.status.as_ref().is_ok_and(|it| it.success())
}

/// The list of used paths at the end of a passed setup's log. `None` if the log has none.
fn used_paths_in(log: &[u8]) -> Option<String> {
    let log = String::from_utf8_lossy(log);
    let (_, path_list) = log.rsplit_once(used_paths::HEADING)?;
    // If a path contains a login's secret, the log does not say which file the setup has used.
    let is_masked = path_list.contains(&*String::from_utf8_lossy(MASK));
    Some(if is_masked { format!("everything\n{path_list}") } else { path_list.to_owned() })
}

impl SandboxProgram {
    /// Lets the command use the result of a setup.
    pub(crate) fn use_setup_archive(&mut self, archive: &Path) {
        self.installed = Some(archive.to_owned());
        // The setup's programs come last in `PATH`, because they must not replace the operator's program.
        self.before.insert_str(0, "PATH=\"$PATH:$PWD/.venv/bin:$HOME/.local/bin\"\n");
    }
}

impl Bubblewrap {
    /// Runs a check or a setup behind a proxy for its hosts, if it needs one.
    pub(super) async fn run_behind_proxy(
        &self,
        program: SandboxProgram,
        hosts: &HostAccess,
    ) -> Result<TaskEnd, Failure> {
        let Some(proxy) = self.proxy_for(hosts) else {
            let mut end = self.run_program(program).await?;
            if self.refuses_learning(hosts) && !has_passed(&end) {
                end.log.extend(LEARNING_REFUSED.bytes());
            }
            return Ok(end);
        };
        let mut end = self.run_program(SandboxProgram { proxy: Some(Arc::clone(&proxy)), ..program }).await?;
        let traffic = proxy.traffic();
        hosts.record(&traffic);
        let is_cut_off = proxy.meter.has_lost_connection();
        hosts.set_cut_off(is_cut_off);
        let lacks_program = end.status.as_ref().is_ok_and(|it| it.code() == Some(PROGRAM_MISSING));
        if hosts.is_of_setup() && !has_passed(&end) && !lacks_program && !is_cut_off && traffic.is_empty() {
            end.log.extend(PROXY_UNUSED.bytes());
        }
        // A check that prints nothing must not pass. So clear a log that has only lines caused by the proxy.
        let is_output =
            |line: &str| !line.trim().is_empty() && !line.starts_with("redlatch: the proxy ") && !is_java_notice(line);
        if has_passed(&end) && !String::from_utf8_lossy(&end.log).lines().any(is_output) {
            end.log.clear();
        }
        Ok(end)
    }

    /// Prepares a setup, and creates the file for its result in `folder`.
    fn setup_program(
        &self,
        tree: &Path,
        time_limit: Duration,
        command: &str,
        folder: &Path,
        purpose: SetupPurpose,
    ) -> Result<SetupProgram, Failure> {
        let archive = folder.join("archive");
        // Everyone may read the archive, because a check can run under another account than its setup.
        File::create(&archive).and_then(|file| file.set_permissions(Permissions::from_mode(0o644))).map_err(failed)?;
        let command = format!("{SET_PATH}\n{}", self_checking(command, Path::new("/check/pipes"))?);
        let script = format!(
            "for_cache={}\nsetup={}\n{SCRIPT}",
            if purpose == SetupPurpose::FillCache { "yes" } else { "" },
            quoted(&command)
        );
        let program = SandboxProgram {
            is_setup: true,
            output: Some(archive.clone()),
            ..SandboxProgram::new(tree, &script, time_limit)
        };
        Ok(SetupProgram { program, archive })
    }

    /// Prepares a setup that uses no cache. The file for its result is beside `tree`.
    pub(crate) fn uncached_setup(
        &self,
        tree: &Path,
        time_limit: Duration,
        command: &str,
        hosts: &HostAccess,
    ) -> Result<SetupProgram, Failure> {
        let folder = tree.parent().ok_or_else(|| failed("its checkout is in no folder"))?;
        let SetupProgram { program, archive } =
            self.setup_program(tree, time_limit, command, folder, SetupPurpose::SingleRun)?;
        Ok(SetupProgram { program: SandboxProgram { proxy: self.proxy_for(hosts), ..program }, archive })
    }

    /// Runs the setup on `tip`, and caches its result if it passes.
    async fn fill_setup(&self, task: SandboxTask<'_>, setup: &Setup, tip: &Bytes) -> Result<(), Failure> {
        let folder = tempfile::tempdir_in(self.shared.folder.path()).map_err(failed)?;
        let SetupProgram { program, archive } =
            self.setup_program(task.tree, task.time_limit, &setup.command, folder.path(), SetupPurpose::FillCache)?;
        let end = self.run_behind_proxy(program, &setup.hosts).await?;
        match used_paths_in(&end.log).filter(|_| has_passed(&end)) {
            Some(path_list) => {
                self.shared.setups.insert(&setup.result_key(), tip, &archive, &path_list).map_err(failed)
            }
            None => Ok(()),
        }
    }

    /// Runs a check with its dependencies, which come from the cache or from a setup that runs first.
    pub(super) async fn run_after_setup(
        &self,
        mut check: SandboxProgram,
        hosts: &HostAccess,
        setup: &Setup,
    ) -> Result<CheckAfterSetup, Failure> {
        check.before.insert_str(0, &format!("{SET_PATH}\n"));
        let folder = tempfile::tempdir_in(self.shared.folder.path()).map_err(failed)?;
        let cached =
            self.shared.setups.find(&setup.key).filter(|cached| Some(&cached.commit) == setup.cached_commit.as_ref());
        // A hard link keeps the file alive, even if the cache drops the result while this check runs.
        let link = folder.path().join("cached");
        let cached_path = cached.as_ref().map(|it| it.path.clone());
        let cached_commit = cached
            .and_then(|CachedSetup { path, commit }| fs::hard_link(path, &link).ok().map(|()| hex::encode(commit.0)));
        // Why this commit needs a setup of its own. `None` if it reuses the cached result.
        let rerun_reason = match &cached_commit {
            Some(commit) => reason_to_rerun(&link, &Git::in_folder(&check.tree), commit, "HEAD"),
            None => Some(SetupEnd::Ran),
        };
        let keeps_packages = rerun_reason.is_some()
            && cached_commit
                .as_ref()
                .is_some_and(|commit| keeps_packages(&link, &Git::in_folder(&check.tree), commit, "HEAD"));
        check.installed = cached_commit.map(|_| link.clone());
        let uses = if rerun_reason.is_some() {
            let SetupProgram { mut program, archive } = self.setup_program(
                &check.tree,
                check.time_limit,
                &setup.command,
                folder.path(),
                SetupPurpose::SingleRun,
            )?;
            // The setup gets the cached result, and the check gets the setup's new one.
            program.installed = check.installed.replace(archive);
            if keeps_packages {
                program.before += "export keeps_packages=yes\n";
            }
            let end = self.run_behind_proxy(program, &setup.hosts).await?;
            if !has_passed(&end) {
                return Ok(CheckAfterSetup { setup_end: SetupEnd::Failed, end, setup_reads: BTreeSet::new() });
            }
            UsedPaths::of(&used_paths_in(&end.log).unwrap_or_default())
        } else {
            read_used_paths(&link).map_err(failed)?
        };
        let end = self.run_behind_proxy(check, hosts).await;
        if let Some(path) = cached_path.filter(|path| end.is_err() || read_used_paths(path).is_err()) {
            // The cached result may be damaged, so the next job makes it again.
            fs::remove_file(path).ignore("the cache may have dropped the result already");
            self.shared.setups.last_fill.lock().unwrap_or_else(PoisonError::into_inner).take();
        }
        let setup_end = rerun_reason.unwrap_or(SetupEnd::Cached);
        Ok(CheckAfterSetup { setup_end, end: end?, setup_reads: uses.into_reads() })
    }
}

impl SetupRunner for Bubblewrap {
    fn cached_commit(&self, key: &Digest) -> Option<Bytes> {
        self.shared.setups.find(key).map(|it| it.commit)
    }

    fn is_outdated(&self, git: &Git, key: &Digest, tip: &ObjectId, commit: &ObjectId) -> bool {
        let Some(cached) = self.shared.setups.find(key).filter(|it| it.commit.0 != tip.bytes()) else {
            return false;
        };
        let is_reusable_from = |old: &str| reason_to_rerun(&cached.path, git, old, &commit.to_string()).is_none();
        !is_reusable_from(&hex::encode(&cached.commit.0)) && is_reusable_from(&tip.to_string())
    }

    fn fill<'a>(&'a self, task: SandboxTask<'a>, setup: &'a Setup, tip: &'a Bytes) -> BoxFuture<'a, ()> {
        let fill = async move {
            if let Err(failure) = self.fill_setup(task, setup, tip).await {
                tracing::warn!(%failure, "cannot cache a setup");
            }
        };
        Box::pin(async move { *self.shared.setups.fill_of(setup.key, tip).get_or_init(|| fill).await })
    }

    fn run_after<'a>(
        &'a self,
        task: SandboxTask<'a>,
        hosts: &'a HostAccess,
        setup: &'a Setup,
    ) -> BoxFuture<'a, Result<TaskAfterSetup, Failure>> {
        Box::pin(async move {
            let CheckAfterSetup { setup_end: how, end, .. } =
                self.run_after_setup(SandboxProgram::of_task(task), hosts, setup).await?;
            Ok(TaskAfterSetup { setup_end: how, end })
        })
    }
}
