//! Runs a program once: writes its standard input, reads the answer, and decides whose fault a failure is.
//!
//! The child process is the sandbox's keeper, which kills the program when the output pipes close ([`super::sandbox`]).

use std::io;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use redlatch_base::world;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, ChildStdin, Command};

use super::ProgramJob;
use super::sandbox::{self, SandboxPlan};
use crate::evaluate::{EvaluatorError, EvaluatorReport};

/// A run fails if the program writes more bytes than this to standard error. Only the end of that output is shown.
const ERROR_BYTES_MAX: usize = 1024 * 1024;
/// Bytes at the end of standard error that are kept.
const TAIL_BYTES: usize = 2_048;
/// Lines at the end of standard error that are shown.
const TAIL_LINES: usize = 4;

struct ProgramOutput {
    status: ExitStatus,
    answer: Vec<u8>,
}

/// Why a run returned no answer.
#[derive(Debug, thiserror::Error)]
enum ProgramFault {
    #[error("cannot start the sandbox: {0}")]
    Start(#[source] io::Error),
    #[error("no answer within {} ms", .0.as_millis())]
    Late(Duration),
    #[error("it wrote more than {max} bytes to standard {stream}")]
    TooMuch { stream: &'static str, max: usize },
    #[error("its output cannot be read: {0}")]
    Unreadable(#[from] io::Error),
}

/// Runs a program for at most `time_left`, and lets `judge` convert its exit status and output to a report. An unusable
/// answer becomes the report's objection. That report and a trouble both show the end of standard error. Returns after
/// all processes of the program have ended.
pub(super) async fn run(
    binary: &Path,
    plan: &SandboxPlan,
    job: &ProgramJob,
    time_left: Duration,
    judge: impl FnOnce(ExitStatus, &[u8]) -> Result<EvaluatorReport, EvaluatorError>,
) -> Result<EvaluatorReport, EvaluatorError> {
    let mut tail = ErrorTail::default();
    let report = match run_in_sandbox(binary, plan, job, time_left, &mut tail).await {
        Ok(ProgramOutput { status, answer }) => judge(status, &answer),
        Err(fault @ (ProgramFault::Start(_) | ProgramFault::Unreadable(_))) => {
            Err(EvaluatorError::Trouble(fault.to_string()))
        }
        Err(fault) => Err(EvaluatorError::Unusable(fault.to_string())),
    };
    match report {
        Err(EvaluatorError::Unusable(reason)) => {
            Ok(EvaluatorReport { observations: tail.lines(), objections: vec![reason], ..EvaluatorReport::default() })
        }
        Err(EvaluatorError::Trouble(reason)) => {
            Err(EvaluatorError::Trouble([vec![reason], tail.lines()].concat().join("; ")))
        }
        report => report,
    }
}

/// Runs the program. `tail` receives the end of its standard error.
async fn run_in_sandbox(
    binary: &Path,
    plan: &SandboxPlan,
    job: &ProgramJob,
    time_left: Duration,
    tail: &mut ErrorTail,
) -> Result<ProgramOutput, ProgramFault> {
    let command = sandbox::command(binary, plan).map_err(ProgramFault::Start)?;
    let mut keeper = Command::from(command)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(ProgramFault::Start)?;
    let exchanged = world::timeout(time_left, exchange(&mut keeper, job, tail)).await;
    // The pipes are closed now, so the keeper ends the program and then itself.
    let status = keeper.wait().await?;
    let answer = exchanged.map_err(|_| ProgramFault::Late(time_left))??;
    Ok(ProgramOutput { status, answer })
}

/// Writes the input and reads the answer. Owns the pipes, so that they close when this future ends or is dropped.
async fn exchange(keeper: &mut Child, job: &ProgramJob, tail: &mut ErrorTail) -> Result<Vec<u8>, ProgramFault> {
    let pipes = (keeper.stdin.take(), keeper.stdout.take(), keeper.stderr.take());
    let (Some(input), Some(output), Some(errors)) = pipes else {
        return Err(io::Error::from(io::ErrorKind::BrokenPipe).into());
    };
    // The first failure cancels the others.
    let (answer, (), ()) = tokio::try_join!(
        read_answer(output, job.answer_bytes_max),
        tail.follow(errors),
        write_input(input, &job.input),
    )?;
    Ok(answer)
}

/// Writes the input. The program may answer before it has read all of it.
async fn write_input(mut input: ChildStdin, bytes: &[u8]) -> Result<(), ProgramFault> {
    match input.write_all(bytes).await {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error.into()),
        _ => Ok(()),
    }
}

async fn read_answer(output: impl AsyncRead + Unpin, max: usize) -> Result<Vec<u8>, ProgramFault> {
    let mut answer = Vec::new();
    let mut output = output.take(max as u64 + 1);
    output.read_to_end(&mut answer).await?;
    if answer.len() > max { Err(ProgramFault::TooMuch { stream: "output", max }) } else { Ok(answer) }
}

/// The end of a program's standard error.
#[derive(Default)]
struct ErrorTail(Vec<u8>);

impl ErrorTail {
    /// Reads standard error to its end, and keeps the last `TAIL_BYTES`.
    async fn follow(&mut self, mut errors: impl AsyncRead + Unpin) -> Result<(), ProgramFault> {
        let mut total = 0;
        let mut buffer = [0; TAIL_BYTES];
        loop {
            let count = errors.read(&mut buffer).await?;
            if count == 0 {
                return Ok(());
            }
            self.0.extend_from_slice(&buffer[..count]);
            let surplus = self.0.len().saturating_sub(TAIL_BYTES);
            self.0.drain(..surplus);
            total += count;
            if total > ERROR_BYTES_MAX {
                return Err(ProgramFault::TooMuch { stream: "error", max: ERROR_BYTES_MAX });
            }
        }
    }

    /// The last non-empty lines, as sentences for the report. Control characters stay, because they are escaped later,
    /// when the report becomes a finding.
    fn lines(&self) -> Vec<String> {
        let text = String::from_utf8_lossy(&self.0);
        let lines = text.lines().filter(|line| !line.trim().is_empty());
        let mut last: Vec<String> =
            lines.rev().take(TAIL_LINES).map(|line| format!("standard error: {}", line.trim())).collect();
        last.reverse();
        last
    }
}
