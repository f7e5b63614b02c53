//! Runs a program once: writes the document, reads the answer, and decides whose fault a failure is.
//!
//! The *document* is the program's standard input. The child process that this file starts is the *keeper*, which runs
//! the program in the sandbox. When the output pipes are closed, the keeper kills the program (see [`super::sandbox`]).

use std::io;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use redlatch_base::world;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, ChildStdin, Command};

use super::Job;
use super::sandbox::{self, Plan};
use crate::evaluate::{NoReport, Report};

/// A run fails if the program writes more bytes than this to standard error. Only the end of that output is shown.
const ERROR_BYTES_MAX: usize = 1024 * 1024;
/// Bytes at the end of standard error that are kept.
const TAIL_BYTES: usize = 2_048;
/// Lines at the end of standard error that are shown.
const TAIL_LINES: usize = 4;

/// Why a run returned no answer.
#[derive(Debug, thiserror::Error)]
enum Fault {
    #[error("cannot start the sandbox: {0}")]
    Start(#[source] io::Error),
    #[error("no answer within {} ms", .0.as_millis())]
    Late(Duration),
    #[error("it wrote more than {max} bytes to standard {stream}")]
    TooMuch { stream: &'static str, max: usize },
    #[error("its output cannot be read: {0}")]
    Unreadable(#[from] io::Error),
}

/// Runs a program for at most `time_left`, and lets `judge` convert its exit status and output to a report. An unfit
/// answer becomes the report's objection. That report and a trouble both show the end of standard error. Returns after
/// all processes of the program have ended.
pub(super) async fn run(
    binary: &Path,
    plan: &Plan,
    job: &Job,
    time_left: Duration,
    judge: impl FnOnce(ExitStatus, &[u8]) -> Result<Report, NoReport>,
) -> Result<Report, NoReport> {
    let mut tail = ErrorTail::default();
    let report = match attempt(binary, plan, job, time_left, &mut tail).await {
        Ok((status, answer)) => judge(status, &answer),
        Err(fault @ (Fault::Start(_) | Fault::Unreadable(_))) => Err(NoReport::Trouble(fault.to_string())),
        Err(fault) => Err(NoReport::Unfit(fault.to_string())),
    };
    match report {
        Err(NoReport::Unfit(reason)) => Ok(Report { seen: tail.lines(), against: vec![reason], ..Report::default() }),
        Err(NoReport::Trouble(reason)) => Err(NoReport::Trouble([vec![reason], tail.lines()].concat().join("; "))),
        report => report,
    }
}

/// Runs the program. `tail` receives the end of its standard error.
async fn attempt(
    binary: &Path,
    plan: &Plan,
    job: &Job,
    time_left: Duration,
    tail: &mut ErrorTail,
) -> Result<(ExitStatus, Vec<u8>), Fault> {
    let command = sandbox::command(binary, plan).map_err(Fault::Start)?;
    let mut keeper = Command::from(command)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(Fault::Start)?;
    let exchanged = world::timeout(time_left, exchange(&mut keeper, job, tail)).await;
    // The pipes are closed now, so the keeper ends the program and then itself.
    let status = keeper.wait().await?;
    let answer = exchanged.map_err(|_| Fault::Late(time_left))??;
    Ok((status, answer))
}

/// Writes the document and reads the answer. Owns the pipes, so that they close when this future ends or is dropped.
async fn exchange(keeper: &mut Child, job: &Job, tail: &mut ErrorTail) -> Result<Vec<u8>, Fault> {
    let pipes = (keeper.stdin.take(), keeper.stdout.take(), keeper.stderr.take());
    let (Some(input), Some(output), Some(errors)) = pipes else {
        return Err(io::Error::from(io::ErrorKind::BrokenPipe).into());
    };
    // The first failure cancels the others.
    let (answer, (), ()) = tokio::try_join!(
        read_answer(output, job.answer_bytes_max),
        tail.follow(errors),
        write_document(input, &job.input),
    )?;
    Ok(answer)
}

/// Writes the document. The program may answer before it has read all of it.
async fn write_document(mut input: ChildStdin, document: &[u8]) -> Result<(), Fault> {
    match input.write_all(document).await {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error.into()),
        _ => Ok(()),
    }
}

async fn read_answer(output: impl AsyncRead + Unpin, max: usize) -> Result<Vec<u8>, Fault> {
    let mut answer = Vec::new();
    let mut output = output.take(max as u64 + 1);
    output.read_to_end(&mut answer).await?;
    if answer.len() > max { Err(Fault::TooMuch { stream: "output", max }) } else { Ok(answer) }
}

/// The end of a program's standard error.
#[derive(Default)]
struct ErrorTail(Vec<u8>);

impl ErrorTail {
    /// Reads standard error to its end, and keeps the last `TAIL_BYTES`.
    async fn follow(&mut self, mut errors: impl AsyncRead + Unpin) -> Result<(), Fault> {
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
                return Err(Fault::TooMuch { stream: "error", max: ERROR_BYTES_MAX });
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
