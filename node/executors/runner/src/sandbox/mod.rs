//! The sandbox: runs a check, a setup, or the program of a worker or reviewer under bubblewrap.
//!
//! The command sees mainly these parts of the host. `MOUNTS` in `launch` has the others, such as the caches and the
//! output file.
//!
//! ```text
//!   /usr, toolchains, a few files of /etc     read-only
//!   /artifacts, for a release                 read-only
//!   /check/tree                               a copy of the checkout, or an overlay whose changes are in memory
//!   /history, for an overlay                  read-only
//!   /check, /tmp, /var/tmp, /dev/shm          in memory, of limited size, gone at the end
//!   processes, network, IPC                   namespaces of its own
//!   listed hosts                              through the proxy, on one socket
//! ```
//!
//! A cgroup limits memory and processes, if the service manager has delegated one. Otherwise `watch` limits the
//! memory, and a resource limit the processes. The address space is not limited, because Node and Java reserve far more
//! than they use.

mod cgroup;
mod launch;
mod log;
mod logins;
mod observe;
mod overlay;
mod probe;
mod progress;
mod setup;
mod socket;
#[cfg(test)]
mod tests;
mod used_paths;
mod watch;

use std::collections::BTreeMap;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use std::{fs, io};

use futures::channel::oneshot;
use futures::future::BoxFuture;
use redlatch_base::Ignore;
use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::file::{self, Access, FileError};
use redlatch_base::world;
use redlatch_client::attest::{
    Artifacts, CacheUse, CheckObserver, HostAccess, Sandbox, SandboxTask, SetupRunner, TaskEnd,
};
use redlatch_client::secret::Masker;
use redlatch_types::Digest;
use redlatch_types::endpoint::as_typed;
use tempfile::TempDir;

use crate::config::SandboxConfig;
use crate::proxy::{Proxy, ProxyDialer, SetupRules};
use cgroup::DelegatedCgroup;
use launch::Launch;
pub(crate) use launch::reclaim_checkout;
pub(crate) use log::LiveLog;
use overlay::CheckoutMode;
pub(crate) use probe::probe;
pub(crate) use progress::{LiveProgress, PROGRESS};
pub(crate) use setup::SetupProgram;
pub use socket::listen_if_asked;

/// Time limit of the commands that test whether the sandbox and overlays work on this host.
const PROBE_TIME_LIMIT: Duration = Duration::from_secs(60);
/// The runner creates this file in the host's checkout to ask a program to end. The program sees that checkout as
/// `/source`.
pub(crate) const END_FILE: &str = ".git/redlatch/end";
/// How long a program may take to end after `END_FILE` was created. Meanwhile its proxy forwards no model calls.
const END_TIME_LIMIT: Duration = Duration::from_secs(120);

/// A check, or the program of a worker or reviewer.
pub(crate) struct SandboxProgram {
    /// The checkout. The command cannot change it.
    pub(crate) tree: PathBuf,
    /// Whether the command gets an overlay of the checkout in place of a copy.
    pub(crate) has_overlay: bool,
    /// A file that lists the files whose reads are observed, with NUL after each path.
    pub(crate) watched: Option<PathBuf>,
    pub(crate) command: String,
    /// Lines of the shell that run before the command.
    pub(crate) before: String,
    /// Lines of the shell that run after the command has passed.
    pub(crate) after: Option<String>,
    /// Lines of the shell that run after the command, whatever its exit code.
    pub(crate) finally: Option<String>,
    /// Whether the command is a check. A check fails if any command inside one of its pipes fails.
    pub(crate) is_check: bool,
    pub(crate) cache: CacheUse,
    pub(crate) time_limit: Duration,
    /// The command is stopped if it prints nothing for this long.
    pub(crate) idle_limit: Duration,
    /// Environment variables, in addition to those that the sandbox sets.
    pub(crate) variables: BTreeMap<String, String>,
    /// The only file of the host that the command can write. The command finds the path in `$REDLATCH_OUTPUT`.
    pub(crate) output: Option<PathBuf>,
    /// The files of the release that the command checks or reviews.
    pub(crate) artifacts: Option<Artifacts>,
    /// If set, the command reaches other hosts only through this proxy, whatever the network settings say.
    pub(crate) proxy: Option<Arc<Proxy>>,
    /// The archive of what a setup has installed. It is unpacked before the command starts.
    pub(crate) installed: Option<PathBuf>,
    /// Whether the command is a setup. A setup unpacks `installed` by itself, and only a setup gets the logins.
    pub(crate) is_setup: bool,
    /// Receives the output in one piece, whereas the log may omit the middle. Collecting stops one byte beyond the size
    /// limit of a test report.
    pub(crate) whole_log: Option<Arc<Mutex<Vec<u8>>>>,
    /// Whether the command watches for [`END_FILE`]. Such a command gets time to end by itself once the budget or the
    /// token limit has refused a call. Any other command is killed at once.
    pub(crate) ends_on_request: bool,
    pub(crate) masker: Masker,
    pub(crate) live: Arc<LiveLog>,
}

impl SandboxProgram {
    pub(crate) fn new(tree: &Path, command: &str, time_limit: Duration) -> SandboxProgram {
        SandboxProgram {
            tree: tree.to_owned(),
            has_overlay: false,
            watched: None,
            command: command.to_owned(),
            before: String::new(),
            after: None,
            finally: None,
            is_check: false,
            cache: CacheUse::None,
            time_limit,
            idle_limit: Duration::MAX,
            variables: BTreeMap::new(),
            output: None,
            artifacts: None,
            proxy: None,
            installed: None,
            is_setup: false,
            whole_log: None,
            ends_on_request: false,
            masker: Masker::default(),
            live: Arc::default(),
        }
    }

    fn of_task(task: SandboxTask<'_>) -> SandboxProgram {
        SandboxProgram {
            is_check: true,
            cache: task.cache,
            artifacts: task.artifacts.cloned(),
            after: task.build.map(|it| it.script.clone()),
            output: task.build.map(|it| it.file.clone()),
            variables: task.build.iter().flat_map(|it| it.variables.clone()).collect(),
            ..SandboxProgram::new(task.tree, task.command, task.time_limit)
        }
    }
}

/// The sandbox of a runner.
pub struct Bubblewrap {
    shared: Arc<SandboxState>,
    checkout_mode: CheckoutMode,
}

/// The state that all commands share.
struct SandboxState {
    config: SandboxConfig,
    dialer: Arc<ProxyDialer>,
    /// For checkouts and caches.
    folder: TempDir,
    /// The results of setups. Unlike `folder`, it survives a restart.
    setups: setup::SetupCache,
    cgroups: Option<DelegatedCgroup>,
    /// The cached home folders, by their keys. A replaced folder stays on the disk until its last reader has ended.
    caches: Mutex<BTreeMap<Digest, Arc<TempDir>>>,
}

impl Bubblewrap {
    /// Creates the sandbox, and removes the work folder that an earlier process has left in `data`. The caller must
    /// have locked `data`.
    ///
    /// # Errors
    /// [`Failure`] with the remedy if no sandbox starts on this host, if a command could read one of the `hidden`
    /// paths, or if `data` cannot be used.
    pub fn new(config: SandboxConfig, hidden: &[&Path], data: &Path) -> Result<Bubblewrap, Failure> {
        probe(&config, hidden)?;
        let work = data.join("work");
        fs::remove_dir_all(&work).ignore("files that cannot be removed do no harm");
        let folder = fs::create_dir_all(&work)
            .and_then(|()| tempfile::tempdir_in(&work))
            .map_err(|error| Failure::new(ExitCode::Error, format!("cannot use {}: {error}", work.display())))?;
        let cgroups = DelegatedCgroup::delegated();
        tracing::info!(has_cgroup = cgroups.is_some(), "the sandbox is ready");
        for (name, value) in &config.environment {
            if logins::is_login(name, value) {
                tracing::info!("the variable {name} is a login, so only setups get it");
            } else if !logins::is_for_command(name, value, |_| config.network) {
                tracing::info!("the variable {name} has a URL with a path, so a command needs that host to get it");
            }
        }
        let shared = SandboxState {
            setups: setup::SetupCache::new(data, &config),
            dialer: Arc::new(ProxyDialer::new(&config.private_addresses)?),
            config,
            folder,
            cgroups,
            caches: Mutex::default(),
        };
        Ok(Bubblewrap { shared: Arc::new(shared), checkout_mode: CheckoutMode::default() })
    }

    /// Whether commands reach only what a proxy permits.
    pub(crate) fn is_confined(&self) -> bool {
        !self.shared.config.network
    }

    /// The rules for the connections of proxies.
    pub(crate) fn dialer(&self) -> &Arc<ProxyDialer> {
        &self.shared.dialer
    }

    /// Whether a setup is to learn its hosts, but the operator gives a setup without hosts no network.
    fn refuses_learning(&self, hosts: &HostAccess) -> bool {
        hosts.is_learning() && self.is_confined() && !self.shared.config.setup_network
    }

    /// Creates the proxy for a check or setup that may reach `hosts`. `None` for a check without hosts, for a setup
    /// that may not learn, and if commands can use the host's network anyway.
    fn proxy_for(&self, hosts: &HostAccess) -> Option<Arc<Proxy>> {
        if !self.is_confined() || self.refuses_learning(hosts) || (hosts.listed.is_empty() && !hosts.is_of_setup()) {
            return None;
        }
        let setup = hosts.is_of_setup().then(|| SetupRules::new(&self.shared.config.environment, hosts.is_learning()));
        let listed = as_typed(&hosts.listed);
        Some(Arc::new(Proxy { setup, ..Proxy::new(listed.iter().map(String::as_str), self.dialer()) }))
    }

    /// Runs a program to its end. Dropping the future ends all its processes and connections.
    pub(crate) async fn run_program(&self, program: SandboxProgram) -> Result<TaskEnd, redlatch_client::Failure> {
        // Only the job of a check has a progress.
        let live = PROGRESS.try_with(|it| it.start(program.is_setup)).unwrap_or_else(|_| Arc::clone(&program.live));
        // A setup always gets a copy. To observe its reads, the access times of all files are reset, and an overlay
        // would have to copy each file for that.
        let has_overlay = matches!(self.checkout_mode, CheckoutMode::Overlay) && !program.is_setup;
        // Mask the logins in every log, because a setup can leave them in a file for the next command.
        let secrets = logins::secrets(&self.shared.config.environment);
        let masker = program.masker.clone().with(secrets.iter().map(String::as_str));
        let end = self.supervise(SandboxProgram { has_overlay, masker, live, ..program }).await;
        end.map_err(|error| Failure::new(ExitCode::Error, format!("the sandbox does not work: {error}")).into())
    }

    /// Runs the program on a thread of its own, and meanwhile serves its proxy, if it has one.
    async fn supervise(&self, program: SandboxProgram) -> io::Result<TaskEnd> {
        let shared = Arc::clone(&self.shared);
        let is_cancelled = Arc::new(AtomicBool::new(false));
        let proxy = program.proxy.clone();
        let live = Arc::clone(&program.live);
        let end_file = program.ends_on_request.then(|| program.tree.join(END_FILE));
        let masker = program.masker.clone();
        let (handover_socket, inside) = proxy.as_ref().map(|_| UnixStream::pair()).transpose()?.unzip();
        let (sender, ended) = oneshot::channel();
        let cancel = Arc::clone(&is_cancelled);
        let thread = thread::spawn(move || {
            sender.send(shared.run(&program, inside, &is_cancelled)).ignore("the receiver has stopped waiting")
        });
        let supervisor = Supervisor { is_cancelled: cancel, thread: Some(thread) };
        let (Some(proxy), Some(handover_socket)) = (proxy, handover_socket) else {
            return ended.await.map_err(io::Error::other)?;
        };
        let stop_at_limit = async {
            proxy.meter.exhausted().await;
            if end_file.is_some_and(|path| file::replace_file(&path, b"", Access::Private).is_ok()) {
                world::sleep(END_TIME_LIMIT).await;
            }
            supervisor.is_cancelled.store(true, Ordering::Relaxed);
            std::future::pending().await
        };
        let mut end = tokio::select! {
            end = ended => end.map_err(io::Error::other)??,
            failed = socket::serve(&proxy, handover_socket) => match failed? {},
            never = stop_at_limit => never,
        };
        // Put the proxy's lines at the start of the log, because a verdict or a summary is expected at the end.
        let notes = masker.masked(proxy.meter.notes().concat().as_bytes());
        live.add(&notes);
        end.log.splice(..0, notes);
        Ok(end)
    }

    /// Drops a cache.
    pub(crate) fn drop_cache(&self, key: &Digest) {
        self.shared.caches.lock().unwrap_or_else(PoisonError::into_inner).remove(key);
    }

    /// Finds a remaining checkout whose name begins with `prefix`. This process or an earlier one may have left it.
    pub(crate) fn leftover(&self, prefix: &str) -> Result<Option<PathBuf>, FileError> {
        let list = |folder: &Path| {
            let paths = fs::read_dir(folder)
                .and_then(|entries| entries.map(|it| Ok(it?.path())).collect::<io::Result<Vec<_>>>());
            paths.map_err(FileError::io("read", folder))
        };
        let folders = self.folder().parent().map(list).transpose()?.unwrap_or_default();
        let checkouts = folders.iter().map(|it| list(it)).collect::<Result<Vec<_>, _>>()?;
        let has_prefix =
            |path: &PathBuf| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(prefix));
        Ok(checkouts.into_iter().flatten().find(has_prefix))
    }
}

impl SandboxState {
    /// Runs a program, and blocks until it ends. If it was to fill a cache and has passed, stores the new cache.
    fn run(
        &self,
        program: &SandboxProgram,
        handover_socket: Option<UnixStream>,
        is_cancelled: &AtomicBool,
    ) -> io::Result<TaskEnd> {
        let caches = || self.caches.lock().unwrap_or_else(PoisonError::into_inner);
        if let CacheUse::Replace(key) = program.cache {
            caches().remove(&key);
        }
        let (cache_to_read, cache_to_fill) = match program.cache {
            CacheUse::None => (None, None),
            CacheUse::Copy(key) => (caches().get(&key).cloned(), None),
            CacheUse::Fill(key) | CacheUse::Replace(key) => {
                (caches().get(&key).cloned(), Some((key, tempfile::tempdir_in(self.folder.path())?)))
            }
        };
        let read = cache_to_read.as_deref().map(TempDir::path);
        let write = cache_to_fill.as_ref().map(|(_, it)| it.path());
        let mut launch = Launch::new(&self.config, program, read, write)?;
        launch.handover_socket = handover_socket;
        let cgroup = self.cgroups.as_ref().map(|it| it.create(&self.config)).transpose()?;
        let watch::WatchedCommand { end, has_started } =
            watch::run(launch, &self.config, cgroup.as_ref(), program, is_cancelled)?;
        if !has_started {
            // The cache may be the cause, so the next try starts without it.
            if let CacheUse::Copy(key) | CacheUse::Fill(key) = program.cache {
                caches().remove(&key);
            }
            return Err(io::Error::other(String::from_utf8_lossy(&end.log).lines().next().unwrap_or_default()));
        }
        if let Some((key, folder)) = cache_to_fill
            && end.status.as_ref().is_ok_and(|it| it.success())
        {
            caches().insert(key, Arc::new(folder));
        }
        Ok(end)
    }
}

/// The thread of a command. Dropping this ends the command.
///
/// Bubblewrap dies with the thread that has started it, so a thread of a pool will not do.
struct Supervisor {
    is_cancelled: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

impl Sandbox for Bubblewrap {
    fn folder(&self) -> &Path {
        self.shared.folder.path()
    }

    fn disk_bytes_max(&self) -> u64 {
        self.shared.config.disk_bytes_max
    }

    fn is_isolated(&self) -> bool {
        true
    }

    fn run<'a>(&'a self, task: SandboxTask<'a>) -> BoxFuture<'a, Result<TaskEnd, redlatch_client::Failure>> {
        Box::pin(self.run_program(SandboxProgram::of_task(task)))
    }

    fn run_with_hosts<'a>(
        &'a self,
        task: SandboxTask<'a>,
        hosts: &'a HostAccess,
    ) -> BoxFuture<'a, Result<TaskEnd, redlatch_client::Failure>> {
        Box::pin(self.run_behind_proxy(SandboxProgram::of_task(task), hosts))
    }

    fn setups(&self) -> Option<&dyn SetupRunner> {
        Some(self)
    }

    fn observer(&self) -> Option<&dyn CheckObserver> {
        Some(self)
    }

    fn with_overlay(&self) -> Option<&dyn Sandbox> {
        Some(self.overlay()?)
    }
}
