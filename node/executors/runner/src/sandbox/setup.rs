//! Runs the setup of a check in a sandbox of its own, and keeps the results of protected heads on the disk.
//!
//! A result is one tar file. Only sandboxes pack and unpack it, so the runner never follows a path that a setup has made.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use redlatch_client::attest::{Hosts, Setup, SetupEnd, Setups, Task, TaskEnd, self_checking};
use redlatch_client::{ExitCode, Failure};
use redlatch_link::file::{self, Access};
use redlatch_types::{Bytes, Canonical, Digest};
use tokio::sync::OnceCell;

use super::{Bubblewrap, Program};
use crate::config::SandboxConfig;

const SCRIPT: &str = include_str!("setup.sh");
/// How the last line of the script's output begins.
const HAS_READ: &str = "redlatch: besides its dependency files, the setup has read:";
/// Lets a command use the programs that its setup installs: in a virtual environment, or in the home folder.
const SET_PATH: &str = r#"PATH="$PWD/.venv/bin:$HOME/.local/bin:$PATH""#;
/// How long a result is used. Dependencies without a lock file change, and so do toolchains.
const AGE_MAX: Duration = Duration::from_secs(7 * 24 * 60 * 60);
/// The ending of a result with all that the setup has installed.
const WHOLE: &str = "whole";
/// The ending of a result with only the downloads. The setup runs again on top of it.
const DOWNLOADS: &str = "downloads";

/// A fill of the cache. It is set when the fill has ended, with or without a result.
type Fill = Arc<OnceCell<()>>;

/// The cached results, each in a file `KEY-COMMIT.ENDING`.
pub(super) struct Store {
    folder: PathBuf,
    /// Digest of what a setup sees. With other toolchains or variables, no old result serves.
    environment: Digest,
    bytes_max: u64,
    /// The last fill, with its key and commit. Other runs wait for it, and do not repeat it if it has failed.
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

    fn fill_of(&self, key: Digest, commit: &Bytes) -> Fill {
        let mut last = self.last_fill.lock().unwrap_or_else(PoisonError::into_inner);
        last.take_if(|(last_key, last_commit, _)| *last_key != key || last_commit != commit);
        Arc::clone(&last.get_or_insert_with(|| (key, commit.clone(), Fill::default())).2)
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
        let (prefix, entries) = (self.prefix(key), self.entries().into_iter());
        entries.filter(|(age, ..)| *age < AGE_MAX).find_map(|(.., path)| {
            let commit = hex::decode(path.file_stem()?.to_str()?.strip_prefix(&prefix)?).ok()?;
            Some((path, Bytes(commit)))
        })
    }

    /// Moves a result into the cache, and drops the oldest ones beyond the limit.
    fn insert(&self, key: &Digest, commit: &Bytes, ending: &str, archive: &Path) -> io::Result<()> {
        let file = fs::File::open(archive)?;
        if file.metadata()?.len() > self.bytes_max {
            return Err(io::Error::other("its result is larger than `sandbox.setup_cache_bytes_max`"));
        }
        file.sync_all()?;
        fs::create_dir_all(&self.folder)?;
        let name = format!("{}{}.{ending}", self.prefix(key), hex::encode(&commit.0));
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

/// Writes a file that the account of a command can read.
fn write_shared(path: PathBuf, bytes: &[u8]) -> Result<PathBuf, Failure> {
    file::create_file(&path, bytes, Access::Public)?;
    fs::set_permissions(&path, Permissions::from_mode(0o644)).map_err(failed)?;
    Ok(path)
}

/// How a setup with this end has gone.
fn setup_end(end: &TaskEnd) -> SetupEnd {
    if !end.status.as_ref().is_ok_and(|it| it.success()) {
        return SetupEnd::Failed;
    }
    let log = String::from_utf8_lossy(&end.log);
    match log.lines().last().and_then(|it| it.strip_prefix(HAS_READ)).map(str::trim) {
        Some("") => SetupEnd::Ran,
        other => SetupEnd::Read(other.unwrap_or("unknown files").to_owned()),
    }
}

impl Bubblewrap {
    /// Runs a check or a setup behind a proxy for its hosts, if it lists any.
    pub(super) async fn run_behind_proxy(&self, program: Program, hosts: &Hosts) -> Result<TaskEnd, Failure> {
        let Some(proxy) = self.proxy_for(&hosts.listed) else {
            return self.run_program(program).await;
        };
        let mut end = self.run_program(Program { proxy: Some(Arc::clone(&proxy)), ..program }).await?;
        hosts.record(&proxy.traffic());
        // A command that prints nothing must not pass because of the proxy's lines.
        let is_output = |line: &str| !line.trim().is_empty() && !line.starts_with("redlatch: the proxy ");
        if end.status.as_ref().is_ok_and(|it| it.success()) && !String::from_utf8_lossy(&end.log).lines().any(is_output)
        {
            end.log.clear();
        }
        Ok(end)
    }

    /// The program that runs a setup, and writes its result to a new file in `folder`.
    fn setup_program(
        &self,
        task: Task<'_>,
        setup: &Setup,
        folder: &Path,
        is_for_cache: bool,
    ) -> Result<(Program, PathBuf), Failure> {
        let listed = String::from_iter(setup.dependency_files.iter().map(|it| format!("{it}\0")));
        let archive = write_shared(folder.join("result"), b"")?;
        let script = format!(
            "only_downloads={}\nsetup() {{\n{SET_PATH}\n{}\n}}\n{SCRIPT}",
            if is_for_cache { "yes" } else { "" },
            self_checking(&setup.command, Path::new("/check/pipes"))?
        );
        let program = Program {
            has_network: self.0.config.setup_network,
            dependency_files: Some(write_shared(folder.join("dependency-files"), listed.as_bytes())?),
            output: Some(archive.clone()),
            ..Program::new(task.tree, &script, task.time_limit)
        };
        Ok((program, archive))
    }

    async fn fill_setup(&self, task: Task<'_>, setup: &Setup, head: &Bytes) -> Result<(), Failure> {
        if !self.0.is_isolated {
            return Ok(());
        }
        let folder = tempfile::tempdir_in(self.0.folder.path()).map_err(failed)?;
        let (program, archive) = self.setup_program(task, setup, folder.path(), true)?;
        let ending = match setup_end(&self.run_behind_proxy(program, &setup.hosts).await?) {
            SetupEnd::Ran => WHOLE,
            SetupEnd::Read(_) => DOWNLOADS,
            SetupEnd::Cached | SetupEnd::Failed => return Ok(()),
        };
        self.0.setups.insert(&setup.key, head, ending, &archive).map_err(failed)
    }

    async fn run_after_setup(
        &self,
        task: Task<'_>,
        hosts: &Hosts,
        setup: &Setup,
    ) -> Result<(SetupEnd, TaskEnd), Failure> {
        let mut check = Program::of_task(task);
        if !self.0.is_isolated {
            // Each command has another folder then, and an installation does not survive a move.
            let command = self_checking(&setup.command, Path::new("../setup-pipes"))?;
            check.before =
                format!("{SET_PATH}\n(\n{command}\n) >../setup.log 2>&1 || {{ cat ../setup.log; exit 1; }}\n");
            return Ok((SetupEnd::Ran, self.run_program(check).await?));
        }
        check.before = format!("{SET_PATH}\n");
        let folder = tempfile::tempdir_in(self.0.folder.path()).map_err(failed)?;
        let cached = self.0.setups.find(&setup.key).filter(|(_, it)| Some(it) == setup.cached_commit.as_ref());
        // The link keeps the result if the cache drops it meanwhile.
        check.installed = cached.and_then(|(path, _)| {
            let link = folder.path().join(path.file_name()?);
            fs::hard_link(path, &link).ok().map(|()| link)
        });
        let mut how = SetupEnd::Cached;
        if check.installed.as_ref().and_then(|it| it.extension()) != Some(WHOLE.as_ref()) {
            let (mut program, archive) = self.setup_program(task, setup, folder.path(), false)?;
            program.installed = check.installed.replace(archive);
            let mut end = self.run_behind_proxy(program, &setup.hosts).await?;
            how = setup_end(&end);
            if how == SetupEnd::Failed {
                if !self.0.config.setup_network && !self.0.config.network && setup.hosts.listed.is_empty() {
                    end.log.extend(b"\nredlatch: the setup has no network on this runner\n");
                }
                return Ok((how, end));
            }
        }
        Ok((how, self.run_behind_proxy(check, hosts).await?))
    }
}

impl Setups for Bubblewrap {
    fn cached_commit(&self, key: &Digest) -> Option<Bytes> {
        self.0.setups.find(key).map(|(_, commit)| commit)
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
        Box::pin(self.run_after_setup(task, hosts, setup))
    }
}
