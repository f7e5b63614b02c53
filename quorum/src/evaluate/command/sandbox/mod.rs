//! The sandbox of a command. It consists of two processes of the verifier's own binary around the operator's program.
//!
//! ```text
//!   verifier ─▶ sandbox keep ──▶ sandbox enter ──exec──▶ the program, with all processes that it starts
//!     │ pipes     own session      own process group        cannot leave the group, open other files,
//!     │           private folder   limits                   or use the network
//!     │                            Landlock, seccomp
//!     └ stops reading, or is killed ─▶ the keeper kills the group, reaps it and deletes the folder
//! ```
//!
//! Both processes are started by an internal subcommand, which no help page lists. The first is the *keeper*, which
//! cleans up after the program. The second restricts itself and then executes the program. So no code has to run
//! between fork and exec, which would need `unsafe`. `docs/internals/sandbox.md` explains each protection, and what the
//! sandbox does not prevent.

mod account;
mod confine;
mod keeper;
mod system_calls;

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use serde::{Deserialize, Serialize};

use account::VerifierThreads;

/// The internal subcommand.
const SUBCOMMAND: &str = "sandbox";
/// The binary of this process, even if an upgrade has replaced the file.
pub const OWN_BINARY: &str = "/proc/self/exe";
/// The exit code for a [`SandboxFault`] of the sandbox itself, as with `env` and `timeout`.
const OWN_FAULT: u8 = 125;

/// The restrictions of one run. The verifier passes them to the sandbox's processes on the command line.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(super) struct SandboxPlan {
    /// Absolute path of the program.
    pub(super) program: PathBuf,
    /// Its arguments.
    pub(super) arguments: Vec<String>,
    /// Files and folders that the program may read and execute, besides [`SYSTEM_PATHS`].
    pub(super) read: Vec<PathBuf>,
    /// Folders that the program may change, besides its private folder. They outlive the run.
    #[serde(default)]
    pub(super) write: Vec<PathBuf>,
    /// The folder for temporary files. The keeper replaces it by the private folder of this run.
    pub(super) scratch: PathBuf,
    /// Whether the program may connect to other machines.
    pub(super) network: bool,
    pub(super) limits: ProgramLimits,
    /// Protections without which the program may still run, if the kernel lacks them.
    pub(super) may_lack: Vec<Protection>,
}

/// Resource limits of a program.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(super) struct ProgramLimits {
    /// Seconds of processor time, for each process.
    pub(super) cpu_seconds: u64,
    /// Bytes of address space, for each process.
    pub(super) memory_bytes: u64,
    /// Processes and threads, in addition to those that the verifier's user already runs.
    pub(super) processes: u64,
    /// Bytes of one file.
    pub(super) file_bytes: u64,
}

/// A protection that not every kernel has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Protection {
    /// The program can access only the files that the settings allow.
    Files,
    /// The program can signal only its own processes.
    Signals,
}

/// Paths that every program may read and execute: the system's programs and libraries.
pub(super) const SYSTEM_PATHS: [&str; 8] =
    ["/usr", "/bin", "/sbin", "/lib", "/lib32", "/lib64", "/etc/alternatives", "/etc/ld.so.cache"];

/// Why a program was not run.
#[derive(Debug, thiserror::Error)]
pub(super) enum SandboxFault {
    /// A system call failed.
    #[error("cannot {what}: {source}")]
    Step { what: &'static str, source: io::Error },
    /// The kernel lacks a protection.
    #[error("this kernel cannot stop a program from {}", .0.explanation())]
    Lacks(Protection),
    /// The process runs as root, to whom the limits do not apply.
    #[error("a program never runs as root: start the verifier as another user")]
    Root,
    /// The arguments are not in the form that this build passes, for example because a person has typed the subcommand.
    #[error("`{SUBCOMMAND}` is an internal command of the verifier")]
    NotForPeople,
}

impl Protection {
    /// The end of the message of `SandboxFault::Lacks`: what this protection prevents, and what the operator can do.
    fn explanation(self) -> &'static str {
        match self {
            Protection::Files => {
                "reading other files: enable Landlock of Linux 6.2 or later, \
                 or add `files` to may_lack to run without this protection"
            }
            Protection::Signals => {
                "signalling other processes: enable Landlock of Linux 6.12 or later, \
                 or add `signals` to may_lack to run without this protection"
            }
        }
    }
}

impl SandboxFault {
    /// Returns a function for `map_err` that reports the error as a failure to do `what`.
    fn step<E: Into<io::Error>>(what: &'static str) -> impl Fn(E) -> SandboxFault {
        move |source| SandboxFault::Step { what, source: source.into() }
    }
}

/// The processes of the sandbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SandboxStage {
    /// Starts the program and ends it.
    Keep,
    /// Restricts itself and executes the program.
    Enter,
    /// Restricts itself and exits, to test whether this machine supports the restrictions.
    Try,
}

impl SandboxStage {
    const ALL: [SandboxStage; 3] = [SandboxStage::Keep, SandboxStage::Enter, SandboxStage::Try];

    fn argument(self) -> &'static str {
        match self {
            SandboxStage::Keep => "keep",
            SandboxStage::Enter => "enter",
            SandboxStage::Try => "try",
        }
    }

    /// The command that starts this process.
    fn command(self, binary: &Path, plan: &SandboxPlan, verifier_threads: VerifierThreads) -> Command {
        let mut command = Command::new(binary);
        command
            .arg(SUBCOMMAND)
            .arg(self.argument())
            // Encoding cannot fail, because all paths and texts come from a configuration in UTF-8.
            .arg(serde_json::to_string(plan).unwrap_or_default())
            .arg(verifier_threads.argument())
            .current_dir("/");
        command
    }
}

/// The command that runs `plan`. Its input, output and exit code are the program's.
///
/// # Errors
/// [`io::Error`] if this process cannot count its own threads.
pub(super) fn command(binary: &Path, plan: &SandboxPlan) -> io::Result<Command> {
    Ok(SandboxStage::Keep.command(binary, plan, VerifierThreads::this_process()?))
}

/// Tests whether this machine can enforce `plan`.
pub(super) fn probe(binary: &Path, plan: &SandboxPlan) -> Result<(), String> {
    let verifier_threads =
        VerifierThreads::this_process().map_err(|error| format!("this process cannot count its threads: {error}"))?;
    let output = SandboxStage::Try
        .command(binary, plan, verifier_threads)
        .stdin(Stdio::null())
        .output()
        .map_err(|error| format!("cannot start the sandbox: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let error = String::from_utf8_lossy(&output.stderr);
    match error.trim() {
        "" => Err(format!("the sandbox fails: {}", output.status)),
        error => Err(error.to_owned()),
    }
}

/// If this process was started with the internal subcommand, runs that stage of the sandbox and returns its exit code.
/// Otherwise returns `None`, and the caller starts as usual.
pub fn main(arguments: impl IntoIterator<Item = OsString>) -> Option<ExitCode> {
    let mut arguments = arguments.into_iter().skip(1);
    if arguments.next()? != SUBCOMMAND {
        return None;
    }
    let rest: Vec<OsString> = arguments.collect();
    Some(run_stage(&rest).unwrap_or_else(|fault| {
        eprintln!("{fault}");
        ExitCode::from(OWN_FAULT)
    }))
}

fn run_stage(arguments: &[OsString]) -> Result<ExitCode, SandboxFault> {
    let [stage, plan, verifier_threads] = arguments else {
        return Err(SandboxFault::NotForPeople);
    };
    let stage = SandboxStage::ALL.into_iter().find(|known| stage == known.argument());
    let plan = plan.to_str().and_then(|it| serde_json::from_str(it).ok());
    let verifier_threads = verifier_threads.to_str().and_then(VerifierThreads::parse);
    let (Some(stage), Some(plan), Some(verifier_threads)) = (stage, plan, verifier_threads) else {
        return Err(SandboxFault::NotForPeople);
    };
    match stage {
        SandboxStage::Keep => keeper::keep(plan, verifier_threads),
        SandboxStage::Enter => Err(confine::become_program(&plan, verifier_threads)),
        SandboxStage::Try => confine::confine(&plan, verifier_threads).map(|()| ExitCode::SUCCESS),
    }
}
