//! Runs the demo's `redlatch` commands. Each command starts this executable as a separate process, as a user would,
//! and its output and exit code are captured.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use redlatch_base::Ignore;
use redlatch_base::config::ENV_PREFIX;
use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, JoinHandle};
use redlatch_client::Failure;
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::Command;

use super::timeline::short;

/// The executable, and the folder in which commands run.
pub(super) struct DemoTool {
    program: PathBuf,
    folder: PathBuf,
}

/// The result of a finished command.
pub(super) struct CommandOutput {
    /// The command line as a user would type it, for error messages.
    command_line: String,
    /// The exit code, or `None` if a signal ended the process.
    pub(super) code: Option<i32>,
    pub(super) out: String,
    pub(super) err: String,
}

/// A running command. Dropping it kills the process.
pub(super) struct RunningCommand {
    command_line: String,
    pid: u32,
    ended: JoinHandle<std::io::Result<Output>>,
}

impl DemoTool {
    /// Uses this executable. Printed commands show paths relative to `folder`.
    ///
    /// # Errors
    /// [`Failure`] if the path of this executable is unknown.
    pub(super) fn new(folder: &Path) -> Result<DemoTool, Failure> {
        let program = std::env::current_exe().map_err(|error| {
            let text = format!("cannot find this executable: {error}");
            Failure::new(ExitCode::Error, text)
        })?;
        Ok(DemoTool { program, folder: folder.to_owned() })
    }

    /// The command line as a user would type it in the demo's folder. Long ids are shortened.
    pub(super) fn command_line(&self, arguments: &[&str]) -> String {
        let folder = format!("{}/", self.folder.display());
        let words = arguments.iter().map(|word| {
            let word = word.replace(&folder, "");
            let is_long_id = word.len() >= 40 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
            match (is_long_id, word.contains(' ')) {
                (true, _) => short(word),
                (false, true) => format!("\"{word}\""),
                (false, false) => word,
            }
        });
        format!("redlatch {}", words.collect::<Vec<_>>().join(" "))
    }

    /// Starts a command.
    pub(super) fn start(&self, arguments: &[&str]) -> Result<RunningCommand, Failure> {
        let command_line = self.command_line(arguments);
        let child = command(&self.program, &self.folder)
            .args(arguments)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .map_err(|error| Failure::new(ExitCode::Error, format!("{command_line}: {error}")))?;
        Ok(RunningCommand { command_line, pid: child.id().unwrap_or(0), ended: world::spawn(child.wait_with_output()) })
    }

    /// Runs a command and waits for its end, whatever its exit code.
    pub(super) async fn run(&self, arguments: &[&str]) -> Result<CommandOutput, Failure> {
        self.start(arguments)?.end().await
    }

    /// Runs a command that must succeed. Returns its standard output.
    ///
    /// # Errors
    /// [`Failure`] with the command's output.
    pub(super) async fn run_to_success(&self, arguments: &[&str]) -> Result<String, Failure> {
        self.run(arguments).await?.expect_exit_code(0).map(|finished| finished.out)
    }
}

impl RunningCommand {
    /// Whether the process has ended.
    pub(super) fn has_ended(&self) -> bool {
        self.ended.is_finished()
    }

    /// Kills the process without warning, and waits for its end.
    pub(super) async fn kill(self) -> Result<CommandOutput, Failure> {
        let pid = i32::try_from(self.pid).ok().and_then(Pid::from_raw);
        if let Some(pid) = pid.filter(|_| !self.has_ended()) {
            kill_process(pid, Signal::KILL)
                .ignore("fails only if the process has just ended; its exit code then shows that");
        }
        self.end().await
    }

    /// Waits for the end of the process.
    ///
    /// # Errors
    /// [`Failure`] if its result is unknown.
    pub(super) async fn end(mut self) -> Result<CommandOutput, Failure> {
        let ended = (&mut self.ended).await;
        let lost =
            |error: &dyn std::fmt::Display| Failure::new(ExitCode::Error, format!("{}: {error}", self.command_line));
        let output = ended.map_err(|error| lost(&error))?;
        let output = output.map_err(|error| lost(&error))?;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Ok(CommandOutput {
            code: output.status.code(),
            out: text(&output.stdout),
            err: text(&output.stderr),
            command_line: self.command_line.clone(),
        })
    }
}

impl Drop for RunningCommand {
    fn drop(&mut self) {
        self.ended.abort();
    }
}

impl CommandOutput {
    /// Expects a certain exit code.
    ///
    /// # Errors
    /// [`Failure`] with both codes and the command's output.
    pub(super) fn expect_exit_code(self, code: i32) -> Result<CommandOutput, Failure> {
        if self.code == Some(code) {
            return Ok(self);
        }
        let ended = self.code.map_or("a signal".to_owned(), |it| it.to_string());
        let output = format!("{}{}", self.err, self.out);
        let text = format!(
            "expected exit code {code} from `{}`; it ended with {ended}:\n{}",
            self.command_line,
            output.trim_end()
        );
        Err(Failure::new(ExitCode::Error, text))
    }

    /// The error message on standard error.
    pub(super) fn error(&self) -> &str {
        let line = self.err.lines().find_map(|line| line.split_once("error: "));
        line.map_or("no error message", |(_, text)| text.trim())
    }
}

/// Prepares a command that runs in `folder` and inherits none of redlatch's environment variables.
fn command(program: &Path, folder: &Path) -> Command {
    let mut command = Command::new(program);
    let variables = std::env::vars_os().map(|(name, _)| name);
    let redlatch_variables = variables.filter(|name| name.to_string_lossy().starts_with(ENV_PREFIX));
    for name in redlatch_variables {
        command.env_remove::<&OsStr>(&name);
    }
    // A killed command cannot delete its temporary files, so keep them in the demo's folder.
    command.env("TMPDIR", folder);
    command.current_dir(folder).stdin(Stdio::null());
    command
}
