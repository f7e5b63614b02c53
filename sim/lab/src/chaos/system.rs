//! Helpers with which `redlatch chaos` runs other programs: system tools such as `ip` and `mount`, and `redlatch`
//! itself.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::{Output, Stdio};

use redlatch_base::exit::ExitCode;
use redlatch_client::Failure;
use tokio::process::Command;

/// The path of the program `name` in the folder of this executable, where the programs of one build are.
pub(super) fn sibling(name: &str) -> Result<PathBuf, Failure> {
    let this_executable = std::env::current_exe();
    let this_executable = this_executable.map_err(|error| failed(format!("cannot find this executable: {error}")))?;
    Ok(this_executable.with_file_name(name))
}

/// Builds a command by splitting `line` at whitespace. There is no quoting, so no argument can contain a space.
pub(super) fn command(line: &str) -> Command {
    let mut words = line.split_whitespace();
    let mut command = Command::new(words.next().unwrap_or_default());
    command.args(words);
    command
}

/// Splits `line` at whitespace, and runs it as a command that must succeed. Returns its standard output.
pub(super) async fn run(line: &str) -> Result<String, Failure> {
    succeed(&mut command(line)).await
}

/// Runs a command that must succeed. Returns its standard output.
pub(super) async fn succeed(command: &mut Command) -> Result<String, Failure> {
    let output = output(command).await?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let messages = String::from_utf8_lossy(&output.stderr);
    Err(failed(format!("{} failed: {}", program(command), messages.trim())))
}

/// Runs a command to its end, whatever its exit code. Dropping the future kills it.
pub(super) async fn output(command: &mut Command) -> Result<Output, Failure> {
    let output = command.stdin(Stdio::null()).kill_on_drop(true).output();
    let output = output.await;
    output.map_err(|error| failed(format!("cannot run {}: {error}", program(command))))
}

fn program(command: &Command) -> String {
    let program: &OsStr = command.as_std().get_program();
    program.to_string_lossy().into_owned()
}

pub(super) fn failed(text: impl Into<String>) -> Failure {
    Failure::new(ExitCode::Error, text)
}
