//! A process that `redlatch dev`, the demo, a benchmark or a chaos run has started, with its log and pid file.

use std::ffi::OsString;
use std::fs::{File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use redlatch_base::config::ENV_PREFIX;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_base::world;
use redlatch_client::Failure;
use redlatch_terminal::output;
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::Command;
use tokio::runtime::Handle;
use tokio::task;

/// How long a process may take to stop before it is killed.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(15);
/// How many lines of the log are shown if a process does not start.
const LOG_LINES_SHOWN: usize = 5;

/// Prefixes of variables that configure redlatch's processes and etcd.
const CONFIGURING_PREFIXES: [&str; 2] = [ENV_PREFIX, "ETCD_"];

/// A started process.
pub struct Child {
    process: tokio::process::Child,
    pid: u32,
    log: PathBuf,
    pid_file: PathBuf,
    /// Its exit status, once it has ended.
    ended: Option<String>,
    has_ignored_stop: bool,
}

impl Child {
    /// Starts a process. Its output goes to `logs/NAME.log`, and its pid to `run/NAME.pid`, both in `folder`.
    pub fn start(name: &str, mut command: Command, folder: &Path) -> Result<Child, Failure> {
        let failed = |error: io::Error| {
            let text = format!("cannot start {name}: {error}");
            Failure::new(ExitCode::Error, text)
        };
        for subfolder in ["logs", "run"] {
            file::create_private_folder(&folder.join(subfolder))?;
        }
        let log = folder.join("logs").join(format!("{name}.log"));
        let out = open_log(&log).map_err(failed)?;
        // These variables are meant for this command. The process gets everything from its file or its arguments.
        let configures = |name: &OsString| {
            let name = name.to_string_lossy();
            CONFIGURING_PREFIXES.iter().any(|it| name.starts_with(it))
        };
        for variable in std::env::vars_os().map(|(name, _)| name).filter(configures) {
            command.env_remove(variable);
        }
        let process = command
            .stdin(Stdio::null())
            .stdout(out.try_clone().map_err(failed)?)
            .stderr(out)
            .kill_on_drop(true)
            .spawn()
            .map_err(failed)?;
        let pid = process.id().unwrap_or(0);
        let pid_file = folder.join("run").join(format!("{name}.pid"));
        file::replace_file(&pid_file, format!("{pid}\n").as_bytes(), Access::Public)?;
        Ok(Child { process, pid, log, pid_file, ended: None, has_ignored_stop: false })
    }

    /// The id of the process.
    pub fn pid(&self) -> u32 {
        self.pid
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
    pub(crate) fn ended(&mut self) -> Option<String> {
        self.update_status();
        self.ended.clone()
    }

    /// Waits until the process has ended, and returns its exit status.
    pub(crate) async fn until_ended(&mut self) -> String {
        let status = self.process.wait().await;
        self.update_status();
        status.map_or_else(|error| error.to_string(), |it| it.to_string())
    }

    fn update_status(&mut self) {
        if self.ended.is_none()
            && let Ok(Some(status)) = self.process.try_wait()
        {
            self.ended = Some(status.to_string());
            // The system may give this pid to another process.
            let _ = std::fs::remove_file(&self.pid_file);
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
        let pid = i32::try_from(self.pid).ok().and_then(Pid::from_raw);
        if let (Some(pid), None) = (pid, &self.ended) {
            // Fails only if the process has just ended.
            let _ = kill_process(pid, signal);
        }
    }

    /// Kills the process without warning, and waits until it has ended.
    pub async fn kill(&mut self) {
        // Fails only if the process has already ended.
        let _ = self.process.kill().await;
        self.update_status();
    }

    /// Waits until the process has ended. Kills it after a timeout.
    pub async fn wait_or_kill(&mut self) {
        if world::timeout(DRAIN_TIMEOUT, self.process.wait()).await.is_err() {
            output::note(&format!("process {} did not stop when asked; killing it", self.pid));
            self.has_ignored_stop = true;
            self.kill().await;
        }
        self.update_status();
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

fn open_log(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).open(path)
}
