//! Runs the setup of a check, which installs its dependencies, in a sandbox of its own, and caches the result on the
//! disk.
//!
//! A *result* is one tar file with everything that the setup has installed. Only sandboxes pack and unpack it, so the
//! runner never follows a path that a setup has made.
//!
//! A *fill* runs the setup on the head of a protected branch, and caches the result. A cached result *serves* another
//! commit if that commit changes nothing that the setup has used: see `uses`. The list of what the setup has used is
//! appended after the end of the archive, where tar does not read. The list's length follows in the last 8 bytes.

use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use redlatch_base::Ignore;
use redlatch_client::attest::{Hosts, Setup, SetupEnd, Setups, Task, TaskEnd, self_checking};
use redlatch_client::git::{Git, ObjectId};
use redlatch_client::secret::MASK;
use redlatch_client::{ExitCode, Failure};
use redlatch_types::{Bytes, Canonical, Digest};
use tokio::sync::OnceCell;

use super::launch::quoted;
use super::uses::{self, Uses};
use super::{Bubblewrap, Program};
use crate::config::SandboxConfig;
use crate::proxy::is_java_notice;

const SCRIPT: &str = concat!(include_str!("index.sh"), include_str!("setup.sh"));
/// Lets a command use the programs that its setup installs: in a virtual environment, or in the home folder.
const SET_PATH: &str = r#"PATH="$PWD/.venv/bin:$HOME/.local/bin:$PATH""#;
/// How long a cached result is used. It expires because toolchains change, and so do dependencies without a lock file.
const AGE_MAX: Duration = Duration::from_secs(7 * 24 * 60 * 60);
/// The file extension of a result. Files with another extension are ignored: they come from earlier builds, which did
/// not record what a setup uses.
const ENDING: &str = "result";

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

/// Lets several runs wait for one fill. The cell is set when the fill has ended, with or without a result.
type Fill = Arc<OnceCell<()>>;

/// The cached results, each in a file `KEY-COMMIT.result`.
pub(super) struct Store {
    folder: PathBuf,
    /// Digest of the configured toolchains and variables. It goes into each file name, so a change of these settings
    /// invalidates all cached results.
    environment: Digest,
    bytes_max: u64,
    /// The last fill, with its key and commit. Other runs wait for this fill, and do not repeat it even if it has
    /// failed.
    last_fill: Mutex<Option<(Digest, Bytes, Fill)>>,
}

impl Store {
    pub(super) fn new(data: &Path, config: &SandboxConfig) -> Store {
        let toolchains = Vec::from_iter(config.toolchains.iter().map(|it| it.display().to_string()));
        Store {
            folder: data.join("setups"),
            environment: Digest::of(&(toolchains, config.environment.clone()).to_canonical()),
            bytes_max: config.setup_cache_bytes_max,
            last_fill: Mutex::default(),
        }
    }

    /// Returns the last fill if it has this key and commit. Otherwise replaces it by a new fill, which has not started.
    fn fill_of(&self, key: Digest, commit: &Bytes) -> Fill {
        let mut last = self.last_fill.lock().unwrap_or_else(PoisonError::into_inner);
        last.take_if(|(last_key, last_commit, _)| *last_key != key || last_commit != commit);
        let (_, _, fill) = last.get_or_insert_with(|| (key, commit.clone(), Fill::default()));
        Arc::clone(fill)
    }

    fn prefix(&self, key: &Digest) -> String {
        format!("{}-", Digest::of_parts(&[&self.environment.0, &key.0]))
    }

    /// Age, size and path of each result, the newest one first.
    fn entries(&self) -> Vec<(Duration, u64, PathBuf)> {
        let entries = fs::read_dir(&self.folder).into_iter().flatten().flatten();
        let mut entries = Vec::from_iter(entries.filter_map(|entry| {
            let about = entry.metadata().ok()?;
            let age = about.modified().ok()?.elapsed().unwrap_or_default();
            Some((age, about.len(), entry.path()))
        }));
        entries.sort();
        entries
    }

    /// The newest result under a key, and the commit that it is from.
    fn find(&self, key: &Digest) -> Option<(PathBuf, Bytes)> {
        let prefix = self.prefix(key);
        let entries = self.entries().into_iter();
        entries.filter(|(age, _, path)| *age < AGE_MAX && path.extension() == Some(ENDING.as_ref())).find_map(
            |(.., path)| {
                let commit = hex::decode(path.file_stem()?.to_str()?.strip_prefix(&prefix)?).ok()?;
                Some((path, Bytes(commit)))
            },
        )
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
        if let Some((previous, _)) = self.find(key) {
            fs::remove_file(previous)?;
        }
        let name = format!("{}{}.{ENDING}", self.prefix(key), hex::encode(&commit.0));
        fs::rename(archive, self.folder.join(name))?;
        let mut kept = 0;
        for (age, bytes, path) in self.entries() {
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
fn read_uses(result: &Path) -> io::Result<Uses> {
    let file = File::open(result)?;
    let end = file.metadata()?.len().saturating_sub(8);
    let mut length = [0; 8];
    file.read_exact_at(&mut length, end)?;
    let length = u64::from_be_bytes(length).min(end);
    let mut facts = vec![0; usize::try_from(length).map_err(io::Error::other)?];
    file.read_exact_at(&mut facts, end - length)?;
    Ok(Uses::of(&String::from_utf8_lossy(&facts)))
}

/// Whether a setup for the commit `new` may start from the Python environment in `result`, which was made for `old`.
fn keeps_packages(result: &Path, git: &Git, old: &str, new: &str) -> bool {
    match (read_uses(result), uses::changes(git, old, new)) {
        (Ok(uses), Ok(changes)) => uses.keeps_packages(&changes),
        _ => false,
    }
}

/// Assumes that `result` serves the commit `old`, and returns why it does not serve `new`. `None` if it serves `new`
/// too.
fn obstacle(result: &Path, git: &Git, old: &str, new: &str) -> Option<SetupEnd> {
    match (read_uses(result), uses::changes(git, old, new)) {
        (Ok(uses), Ok(changes)) => uses.obstacle(&changes),
        _ => Some(SetupEnd::Ran),
    }
}

fn has_passed(end: &TaskEnd) -> bool {
    end.status.as_ref().is_ok_and(|it| it.success())
}

/// The facts at the end of a passed setup's log. `None` if the log has none.
fn facts_in(log: &[u8]) -> Option<String> {
    let log = String::from_utf8_lossy(log);
    let (_, facts) = log.rsplit_once(uses::HEADING)?;
    // If a path contains a login's secret, the log does not say which file the setup has used.
    let is_masked = facts.contains(&*String::from_utf8_lossy(MASK));
    Some(if is_masked { format!("everything\n{facts}") } else { facts.to_owned() })
}

impl Program {
    /// Lets the command use the result of a setup.
    pub(crate) fn begin_with(&mut self, archive: &Path) {
        self.installed = Some(archive.to_owned());
        // The setup's programs come last in `PATH`, because they must not replace the operator's program.
        self.before.insert_str(0, "PATH=\"$PATH:$PWD/.venv/bin:$HOME/.local/bin\"\n");
    }
}

impl Bubblewrap {
    /// Runs a check or a setup behind a proxy for its hosts, if it needs one.
    pub(super) async fn run_behind_proxy(&self, program: Program, hosts: &Hosts) -> Result<TaskEnd, Failure> {
        let Some(proxy) = self.proxy_for(hosts) else {
            let mut end = self.run_program(program).await?;
            if self.refuses_learning(hosts) && !has_passed(&end) {
                end.log.extend(LEARNING_REFUSED.bytes());
            }
            return Ok(end);
        };
        let mut end = self.run_program(Program { proxy: Some(Arc::clone(&proxy)), ..program }).await?;
        let traffic = proxy.traffic();
        hosts.record(&traffic);
        hosts.set_cut_off(proxy.meter.is_cut_off());
        let lacks_program = end.status.as_ref().is_ok_and(|it| it.code() == Some(PROGRAM_MISSING));
        if hosts.is_of_setup() && !has_passed(&end) && !lacks_program && traffic.is_empty() {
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

    /// Returns the program that runs a setup, and the new file in `folder` to which that program writes its result.
    fn setup_program(
        &self,
        tree: &Path,
        time_limit: Duration,
        command: &str,
        folder: &Path,
        is_for_cache: bool,
    ) -> Result<(Program, PathBuf), Failure> {
        let archive = folder.join("archive");
        // Everyone may read the archive, because a check can run under another account than its setup.
        File::create(&archive).and_then(|it| it.set_permissions(Permissions::from_mode(0o644))).map_err(failed)?;
        let command = format!("{SET_PATH}\n{}", self_checking(command, Path::new("/check/pipes"))?);
        let script =
            format!("for_cache={}\nsetup={}\n{SCRIPT}", if is_for_cache { "yes" } else { "" }, quoted(&command));
        let program =
            Program { is_setup: true, output: Some(archive.clone()), ..Program::new(tree, &script, time_limit) };
        Ok((program, archive))
    }

    /// Returns the program of a setup that uses no cache, and the file beside `tree` that gets its result.
    pub(crate) fn lone_setup(
        &self,
        tree: &Path,
        time_limit: Duration,
        command: &str,
        hosts: &Hosts,
    ) -> Result<(Program, PathBuf), Failure> {
        let folder = tree.parent().ok_or_else(|| failed("its checkout is in no folder"))?;
        let (program, archive) = self.setup_program(tree, time_limit, command, folder, false)?;
        Ok((Program { proxy: self.proxy_for(hosts), ..program }, archive))
    }

    /// Runs the setup on `head`, and caches its result if it passes.
    async fn fill_setup(&self, task: Task<'_>, setup: &Setup, head: &Bytes) -> Result<(), Failure> {
        let folder = tempfile::tempdir_in(self.0.folder.path()).map_err(failed)?;
        let (program, archive) = self.setup_program(task.tree, task.time_limit, &setup.command, folder.path(), true)?;
        let end = self.run_behind_proxy(program, &setup.hosts).await?;
        match facts_in(&end.log).filter(|_| has_passed(&end)) {
            Some(facts) => self.0.setups.insert(&setup.result_key(), head, &archive, &facts).map_err(failed),
            None => Ok(()),
        }
    }

    /// Runs a check with its dependencies, which come from the cache or from a setup that runs first.
    ///
    /// Returns where the dependencies came from, how the check has ended, and which files the setup has read. If the
    /// setup fails, the check does not run, and the `TaskEnd` describes the setup.
    pub(super) async fn run_after_setup(
        &self,
        mut check: Program,
        hosts: &Hosts,
        setup: &Setup,
    ) -> Result<(SetupEnd, TaskEnd, BTreeSet<String>), Failure> {
        check.before.insert_str(0, &format!("{SET_PATH}\n"));
        let folder = tempfile::tempdir_in(self.0.folder.path()).map_err(failed)?;
        let cached = self.0.setups.find(&setup.key).filter(|(_, it)| Some(it) == setup.cached_commit.as_ref());
        // A hard link keeps the file alive, even if the cache drops the result while this check runs.
        let link = folder.path().join("cached");
        let cached_path = cached.as_ref().map(|(path, _)| path.clone());
        let cached_commit =
            cached.and_then(|(path, commit)| fs::hard_link(path, &link).ok().map(|()| hex::encode(commit.0)));
        // Why this commit needs a setup of its own. `None` if the cached result serves.
        let rerun_reason = match &cached_commit {
            Some(commit) => obstacle(&link, &Git::in_folder(&check.tree), commit, "HEAD"),
            None => Some(SetupEnd::Ran),
        };
        let keeps_packages = rerun_reason.is_some()
            && cached_commit.as_ref().is_some_and(|it| keeps_packages(&link, &Git::in_folder(&check.tree), it, "HEAD"));
        check.installed = cached_commit.map(|_| link.clone());
        let uses = if rerun_reason.is_some() {
            let (mut program, archive) =
                self.setup_program(&check.tree, check.time_limit, &setup.command, folder.path(), false)?;
            // The setup gets the cached result, and the check gets the setup's new one.
            program.installed = check.installed.replace(archive);
            if keeps_packages {
                program.before += "export keeps_packages=yes\n";
            }
            let end = self.run_behind_proxy(program, &setup.hosts).await?;
            if !has_passed(&end) {
                return Ok((SetupEnd::Failed, end, BTreeSet::new()));
            }
            Uses::of(&facts_in(&end.log).unwrap_or_default())
        } else {
            read_uses(&link).map_err(failed)?
        };
        let end = self.run_behind_proxy(check, hosts).await;
        if let Some(path) = cached_path.filter(|it| end.is_err() || read_uses(it).is_err()) {
            // The cached result may be damaged, so the next job makes it again.
            fs::remove_file(path).ignore("the cache may have dropped the result already");
            self.0.setups.last_fill.lock().unwrap_or_else(PoisonError::into_inner).take();
        }
        Ok((rerun_reason.unwrap_or(SetupEnd::Cached), end?, uses.into_reads()))
    }
}

impl Setups for Bubblewrap {
    fn cached_commit(&self, key: &Digest) -> Option<Bytes> {
        self.0.setups.find(key).map(|(_, commit)| commit)
    }

    fn is_outdated(&self, git: &Git, key: &Digest, head: &ObjectId, commit: &ObjectId) -> bool {
        let Some((result, cached)) = self.0.setups.find(key).filter(|(_, it)| it.0 != head.bytes()) else {
            return false;
        };
        let serves = |old: &str| obstacle(&result, git, old, &commit.to_string()).is_none();
        !serves(&hex::encode(cached.0)) && serves(&head.to_string())
    }

    fn fill<'a>(&'a self, task: Task<'a>, setup: &'a Setup, head: &'a Bytes) -> BoxFuture<'a, ()> {
        let fill = async move {
            if let Err(failure) = self.fill_setup(task, setup, head).await {
                tracing::warn!(%failure, "cannot cache a setup");
            }
        };
        Box::pin(async move { *self.0.setups.fill_of(setup.key, head).get_or_init(|| fill).await })
    }

    fn run_after<'a>(
        &'a self,
        task: Task<'a>,
        hosts: &'a Hosts,
        setup: &'a Setup,
    ) -> BoxFuture<'a, Result<(SetupEnd, TaskEnd), Failure>> {
        Box::pin(async move {
            let (how, end, _) = self.run_after_setup(Program::of_task(task), hosts, setup).await?;
            Ok((how, end))
        })
    }
}
