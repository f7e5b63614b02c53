//! Asks the brain a question, by starting the program `redlatch-brain`. The brain is a separate program so that its
//! callers need not link its parsers for source code.
//!
//! ```text
//!   Brain ── Request as JSON ─▶ redlatch-brain OPTIONS ask ── JSON ─▶ Answer, or Failure
//! ```
//!
//! An answer is unsigned advice. It permits nothing, and its texts come from the repository.

mod service;

use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;

use futures::future::try_join3;
use redlatch_base::Ignore;
use redlatch_base::config::ENV_PREFIX;
use redlatch_base::exit::ExitCode;
use redlatch_base::world;
use redlatch_brain_model::{BrainAnswer, Request};
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, Command};

pub use redlatch_brain_model as model;

use crate::answer::FailureAnswer;
use crate::environment;
use crate::failure::Failure;
use crate::git::read_at_most;

/// The name of the program.
pub const PROGRAM: &str = "redlatch-brain";

const INSTALL: &str =
    "install it from a clone of redlatch: cargo install --locked --git \"file://$PWD\" redlatch-brain";
const SAME_VERSION: &str = "install redlatch and redlatch-brain in the same version";
const ANSWER_BYTES_MAX: u64 = 16 << 20;
const MESSAGE_BYTES_MAX: u64 = 64 << 10;
/// How many of the program's last messages a failure quotes.
const MESSAGE_LINES: usize = 5;

/// Finds the program: beside the running program, or else on the PATH.
pub fn program() -> Result<PathBuf, Failure> {
    let running_program = std::env::current_exe().map(|path| path.canonicalize().unwrap_or(path));
    let beside = running_program.ok().map(|it| it.with_file_name(PROGRAM));
    let on_path = || Some(environment::program(PROGRAM)).filter(|it| it.is_absolute());
    let found = beside.filter(|it| it.is_file()).or_else(on_path);
    found.ok_or_else(|| {
        let text = format!("{PROGRAM} is neither beside this program nor on the PATH");
        error(text).hint(INSTALL)
    })
}

/// The brain of one repository, and the options with which its program starts.
#[derive(Clone, Debug)]
pub struct Brain {
    program: PathBuf,
    options: Vec<OsString>,
    /// Whether the program gets the configuration variables of this process.
    has_variables: bool,
}

impl Brain {
    /// The brain of a clone or a bare repository, at HEAD. It has no configuration, so it asks no service.
    pub fn of_clone(repository: &Path) -> Result<Brain, Failure> {
        Ok(Brain::with_program(program()?, repository))
    }

    /// Like [`Brain::of_clone`], with the given path of the brain's program.
    pub fn with_program(program: PathBuf, repository: &Path) -> Brain {
        let brain = Brain { program, options: Vec::new(), has_variables: false };
        brain.option("--repo", repository)
    }

    /// Adds an option of the program, such as `--at`, `--cache` or `--config`.
    #[must_use]
    pub fn option(mut self, name: &str, value: impl AsRef<OsStr>) -> Brain {
        // Pass `NAME=VALUE` as one argument, so that a value is never mistaken for an option.
        let mut argument = OsString::from(format!("{name}="));
        argument.push(value);
        self.options.push(argument);
        self
    }

    /// Adds an option without a value, such as `--local`.
    #[must_use]
    pub fn flag(mut self, name: &str) -> Brain {
        self.options.push(name.into());
        self
    }

    /// Passes on the `REDLATCH_` variables. Use it only if this process is configured as a client, because the brain
    /// reads those variables as a client's configuration.
    #[must_use]
    pub fn with_variables(mut self) -> Brain {
        self.has_variables = true;
        self
    }

    /// Starts the program for one request. Kills it after the time `within`, or when the caller drops this future. To
    /// let a long ingest (the indexing of a repository) continue after the caller gives up, spawn this call as a task,
    /// and wait for that task.
    ///
    /// # Errors
    /// The program's own [`Failure`]. After the time limit, a failure with [`ExitCode::Unavailable`].
    pub async fn ask(&self, request: &Request, within: Duration) -> Result<BrainAnswer, Failure> {
        let failed = |why: io::Error| error(format!("cannot run {}: {why}", self.program.display())).hint(INSTALL);
        let request = serde_json::to_vec(request).map_err(|it| failed(it.into()))?;
        let child = self.command().spawn().map_err(failed)?;
        let Ok(output) = world::timeout(within, exchange(child, &request)).await else {
            let text = format!("the brain has not answered within {} s", within.as_secs());
            return Err(Failure::new(ExitCode::Unavailable, text)
                .hint("ask again; the first ingest of a large repository takes longest"));
        };
        answer_of(&output.map_err(failed)?)
    }

    fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        command.args(&self.options).args(["-o", "json", "ask"]);
        for (name, _) in environment::all() {
            if !self.has_variables && name.as_encoded_bytes().starts_with(ENV_PREFIX.as_bytes()) {
                command.env_remove(name);
            }
        }
        command.stdin(Stdio::piped()).kill_on_drop(true);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }
}

fn error(text: String) -> Failure {
    Failure::new(ExitCode::Error, text)
}

/// Writes the request, and reads both outputs up to their limits.
async fn exchange(mut child: Child, request: &[u8]) -> io::Result<Output> {
    let pipes = (child.stdin.take(), child.stdout.take(), child.stderr.take());
    let (Some(mut stdin), Some(stdout), Some(stderr)) = pipes else {
        return Err(io::ErrorKind::BrokenPipe.into());
    };
    let write = async move {
        stdin.write_all(request).await.ignore("if the program ends before it reads the request, its output says why");
        Ok::<_, io::Error>(())
    };
    let ((), (stdout, _), (stderr, _)) =
        try_join3(write, read_at_most(stdout, ANSWER_BYTES_MAX), read_at_most(stderr, MESSAGE_BYTES_MAX)).await?;
    Ok(Output { status: child.wait().await?, stdout, stderr })
}

/// Parses the program's output as an answer, or as the failure that the program reports.
fn answer_of(output: &Output) -> Result<BrainAnswer, Failure> {
    if output.stdout.len() as u64 >= ANSWER_BYTES_MAX {
        let text = format!("the brain's answer exceeds the limit of {ANSWER_BYTES_MAX} bytes");
        return Err(error(text).hint("ask for less"));
    }
    if output.status.success() {
        return serde_json::from_slice(&output.stdout)
            .map_err(|why| error(format!("cannot read the answer of {PROGRAM}: {why}")).hint(SAME_VERSION));
    }
    let Ok(FailureAnswer { error: view }) = serde_json::from_slice(&output.stdout) else {
        let messages = String::from_utf8_lossy(&output.stderr);
        let lines: Vec<&str> = messages.lines().filter(|it| !it.is_empty()).collect();
        let last = lines[lines.len().saturating_sub(MESSAGE_LINES)..].join(" ");
        let text = format!("{PROGRAM} has ended with {}: {last}", output.status);
        return Err(error(text).hint(SAME_VERSION));
    };
    use ExitCode::{Indeterminate, Refused, Unavailable, Usage};
    let mut codes = [Usage, Refused, Unavailable, Indeterminate].into_iter();
    let code = codes.find(|code| u32::from(*code as u8) == view.exit_code);
    Err(Failure { hint: view.hint, ..Failure::new(code.unwrap_or(ExitCode::Error), view.cause) })
}

#[cfg(test)]
mod tests {
    use redlatch_brain_model::North;

    use super::*;

    const LONG: Duration = Duration::from_secs(600);

    /// Asks a shell script, which gets the options as its arguments.
    async fn ask(script: &str, within: Duration) -> Result<BrainAnswer, Failure> {
        let mut brain = Brain::with_program("/bin/sh".into(), Path::new("-clone"));
        let before = ["-c", script, PROGRAM].map(OsString::from);
        brain.options.splice(..0, before);
        brain.ask(&Request::North(North::default()), within).await
    }

    #[tokio::test]
    async fn passes_options_and_request_and_reads_the_answer() {
        let answer = serde_json::to_string(&BrainAnswer::default()).unwrap();
        let script =
            format!(r#"[ "$* $(cat)" = '--repo=-clone -o json ask {{"north":{{"task":""}}}}' ] && echo '{answer}'"#);
        assert_eq!(ask(&script, LONG).await, Ok(BrainAnswer::default()));
    }

    #[tokio::test]
    async fn keeps_the_code_cause_and_hint_of_a_failure() {
        let failure = Failure::usage("no such commit").hint("fetch it");
        let printed = serde_json::to_string(&FailureAnswer::from(&failure)).unwrap();
        let script = format!("echo '{printed}'; exit 2");
        assert_eq!(ask(&script, LONG).await, Err(failure));
    }

    #[tokio::test]
    async fn fails_on_a_crash_and_on_unreadable_or_endless_output() {
        for (script, cause) in [
            ("echo broken >&2; exit 101", "101: broken"),
            ("echo '{}'", "cannot read the answer"),
            ("exec cat /dev/zero", "exceeds the limit"),
        ] {
            let failure = ask(script, LONG).await.unwrap_err();
            assert!(failure.text.contains(cause), "{failure}");
        }
    }

    #[tokio::test]
    async fn a_silent_program_is_unavailable() {
        let failure = ask("exec tail -f /dev/null", Duration::from_millis(1)).await;
        assert_eq!(failure.unwrap_err().code, ExitCode::Unavailable);
    }
}
