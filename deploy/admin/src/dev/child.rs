//! The one handle for a started process. `redlatch dev`, the demo, the benchmarks, chaos runs and the tests all use it.
//!
//! Only the methods that wait asynchronously need a runtime, so a synchronous test can use the others.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::config::ENV_PREFIX;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_base::world;
use redlatch_client::Failure;
use redlatch_terminal::output;
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::Command;
use tokio::runtime::Handle;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task;

use super::orphan_guard::OrphanGuard;

/// How long a process may take to stop before it is killed.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(15);
/// How many lines of the log are shown if a process does not start.
const LOG_LINES_SHOWN: usize = 5;

/// Prefixes of variables that configure redlatch's processes and etcd.
const CONFIGURING_PREFIXES: [&str; 2] = [ENV_PREFIX, "ETCD_"];

/// A started process. Dropping this value kills the process.
pub struct Child {
    process: std::process::Child,
    log: PathBuf,
    pid_file: Option<PathBuf>,
    orphan_guard: Option<OrphanGuard>,
    /// `None` until the process has ended.
    exit_status: Option<ExitStatus>,
    has_ignored_stop: bool,
}

impl Child {
    /// Starts a command as it is, and appends its output to the file `log`.
    pub fn spawn(command: &mut std::process::Command, log: &Path) -> io::Result<Child> {
        let output = File::options().create(true).append(true).open(log)?;
        let process = command.stdout(output.try_clone()?).stderr(output).spawn()?;
        Ok(Child {
            process,
            log: log.to_owned(),
            pid_file: None,
            orphan_guard: None,
            exit_status: None,
            has_ignored_stop: false,
        })
    }

    /// Starts a service. Its output goes to `logs/NAME.log`, and its pid to `run/NAME.pid`, both in `folder`. It does
    /// not outlive this process.
    pub fn start(name: &str, mut command: Command, folder: &Path) -> Result<Child, Failure> {
        for subfolder in ["logs", "run"] {
            file::create_private_folder(&folder.join(subfolder))?;
        }
        // The user has set these variables for the tool. A service takes all settings from its file or its arguments.
        let is_setting = |variable: &OsString| {
            let variable = variable.to_string_lossy();
            CONFIGURING_PREFIXES.iter().any(|it| variable.starts_with(it))
        };
        for variable in std::env::vars_os().map(|(name, _)| name).filter(is_setting) {
            command.env_remove(variable);
        }
        let log = folder.join("logs").join(format!("{name}.log"));
        let not_started = |error| Failure::new(ExitCode::Error, format!("cannot start {name}: {error}"));
        let mut child = Child::spawn(command.stdin(Stdio::null()).as_std_mut(), &log).map_err(not_started)?;
        child.orphan_guard = Some(OrphanGuard::spawn(child.pid()).map_err(not_started)?);
        let pid_file = folder.join("run").join(format!("{name}.pid"));
        file::replace_file(&pid_file, format!("{}\n", child.pid()).as_bytes(), Access::Public)?;
        child.pid_file = Some(pid_file);
        Ok(child)
    }

    /// The id of the process.
    pub fn pid(&self) -> u32 {
        self.process.id()
    }

    /// The file that has its output.
    pub fn log(&self) -> &Path {
        &self.log
    }

    /// Whether the process was killed because it did not stop when asked.
    pub fn has_ignored_stop(&self) -> bool {
        self.has_ignored_stop
    }

    /// The exit status, or `None` while the process runs.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.try_wait().ok().flatten()
    }

    fn try_wait(&mut self) -> io::Result<Option<ExitStatus>> {
        self.exit_status = self.process.try_wait()?;
        if self.exit_status.is_some()
            && let Some(pid_file) = self.pid_file.take()
        {
            // The system may give this pid to another process.
            self.orphan_guard = None;
            std::fs::remove_file(pid_file).ignore("the file may be gone already");
        }
        Ok(self.exit_status)
    }

    /// Waits until the process has ended, and returns its exit status as text.
    pub(crate) async fn until_ended(&mut self) -> String {
        self.wait().await.map_or_else(|error| error.to_string(), |status| status.to_string())
    }

    async fn wait(&mut self) -> io::Result<ExitStatus> {
        // Subscribe before the first poll, so that an exit between the two is not missed.
        let mut any_child_changed = signal(SignalKind::child())?;
        loop {
            if let Some(status) = self.try_wait()? {
                return Ok(status);
            }
            any_child_changed.recv().await;
        }
    }

    /// Why the process has ended, with the last lines of its log. `None` while it runs.
    pub fn failure(&mut self, name: &str) -> Option<Failure> {
        let ended = self.ended()?;
        let text = format!("{name} stopped ({ended})\n{}", self.log_tail());
        let failure = Failure::new(ExitCode::Error, text.trim_end().to_owned());
        Some(failure.hint(format!("see its log: {}", self.log.display())))
    }

    fn log_tail(&self) -> String {
        let text = file::read_file(&self.log).unwrap_or_default();
        let text = String::from_utf8_lossy(&text).into_owned();
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..].join("\n")
    }

    /// Sends a signal, unless the process has ended.
    pub fn signal(&self, signal: Signal) {
        let pid = i32::try_from(self.pid()).ok().and_then(Pid::from_raw);
        if let (Some(pid), None) = (pid, self.exit_status) {
            kill_process(pid, signal).ignore("fails only if the process has just ended");
        }
    }

    /// Kills the process without warning, and waits until it has ended.
    pub async fn kill(&mut self) {
        self.signal(Signal::KILL);
        self.until_ended().await;
    }

    /// Like [`Child::kill`], but blocks the thread and needs no runtime.
    pub fn kill_now(&mut self) {
        self.signal(Signal::KILL);
        self.process.wait().ignore("`ended` then reads the status that this call has collected");
        self.ended();
    }

    /// Waits until the process has ended. Kills it after a timeout.
    pub async fn wait_or_kill(&mut self) {
        if world::timeout(DRAIN_TIMEOUT, self.wait()).await.is_err() {
            output::note(&format!("process {} did not stop when asked; killing it", self.pid()));
            self.has_ignored_stop = true;
            self.kill().await;
        }
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        // Do not wait here: a process that a chaos run traces cannot be collected while its tracer is paused.
        self.signal(Signal::KILL);
    }
}

/// Asks processes to stop, also paused ones, and waits until all have ended. Kills those that take too long.
pub(super) async fn stop(mut children: Vec<&mut Child>) {
    for child in &children {
        child.signal(Signal::TERM);
        child.signal(Signal::CONT);
    }
    for child in &mut children {
        child.wait_or_kill().await;
    }
}

/// Like [`stop`], for destructors. Blocks the thread, so that no process outlives the value that owns it.
pub fn stop_now(children: Vec<&mut Child>) {
    task::block_in_place(|| Handle::current().block_on(stop(children)));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str, folder: &Path) -> Child {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        Child::start("shell", command, folder).unwrap()
    }

    #[tokio::test]
    async fn reports_the_exit_code_and_the_log_of_an_ended_process() {
        let folder = tempfile::tempdir().unwrap();
        let mut child = shell("echo broken >&2; exit 3", folder.path());
        assert_eq!(child.until_ended().await, "exit status: 3");
        assert!(child.failure("shell").unwrap().to_string().contains("broken"));
    }

    #[tokio::test]
    async fn the_pid_file_exists_until_the_process_has_ended() {
        let folder = tempfile::tempdir().unwrap();
        let pid_file = folder.path().join("run/shell.pid");
        let mut child = shell("exec sleep 600", folder.path());
        assert_eq!(child.ended(), None);
        assert_eq!(std::fs::read_to_string(&pid_file).unwrap(), format!("{}\n", child.pid()));
        child.kill().await;
        assert!(child.ended().is_some());
        assert!(!pid_file.exists());
    }
}
