//! Prints what a command has to say. Answers go to standard output, as one line of JSON or as aligned text. Progress
//! and other notes for people go to standard error.
//!
//! The reader may close the pipe early (`redlatch status | head`). That is not an error and does not change the exit
//! code. Any other write error, such as a full disk, is a failure.
//!
//! Text for people is [escaped](escape). JSON has the exact text.
//!
//! Some commands also write a file that the user names. If that file is standard output, the answer goes to standard
//! error, so the two never mix.

pub mod progress;
pub mod waiting;

use std::ffi::OsString;
use std::io::{self, Write};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use clap::ValueEnum;
use redlatch_base::Ignore;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{Destination, FileError};
use redlatch_client::answer::{FailureAnswer, JsonAnswer, json};
use redlatch_client::{Failure, Reporter, escape};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use serde_json::{Map, Value, to_value};
use tokio::sync::oneshot;

/// Output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Text for people.
    Table,
    /// JSON for programs.
    Json,
}

/// Whether standard output can still be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReaderState {
    /// The text was written.
    Reads,
    /// The reader has closed the pipe.
    Gone,
}

/// Whether the command writes a file to standard output. Answers then go to standard error.
static IS_STDOUT_RESERVED: AtomicBool = AtomicBool::new(false);

/// Whether the failure of this command is printed as JSON already.
static HAS_PRINTED_FAILURE: AtomicBool = AtomicBool::new(false);

/// Prints an answer as one line of JSON, or as the text that `table` returns.
pub fn print<T: JsonAnswer>(
    format: Format,
    value: &T,
    table: impl FnOnce(&T) -> String,
) -> Result<ReaderState, Failure> {
    write_answer(&match format {
        Format::Json => json(value) + "\n",
        Format::Table => escape::lines(&table(value)),
    })
}

/// Prints a failure as one line of JSON. Later calls do nothing. The members of `answer` go into the same object, so
/// that a reader still gets only one object. Ignores write errors, because standard error also has the failure.
pub fn print_failure(failure: &Failure, answer: Option<&impl JsonAnswer>) {
    if HAS_PRINTED_FAILURE.swap(true, Ordering::Relaxed) {
        return;
    }
    let mut members = Map::new();
    for part in [to_value(answer), to_value(FailureAnswer::from(failure))] {
        if let Ok(Value::Object(part)) = part {
            members.extend(part);
        }
    }
    write_answer(&format!("{}\n", Value::Object(members))).ignore("a closed output has no reader to tell");
}

/// Ends the process with clap's message. A caller who asked for JSON also gets the failure in JSON.
pub fn refuse(error: &clap::Error) -> ! {
    if error.use_stderr() && asks_for_json(std::env::args_os()) {
        let text = error.to_string();
        // Take only the first paragraph of clap's message, because the usage follows it. If the user gave no command,
        // the message is the help text, which does not begin with "error: ".
        let cause = text.split("\n\n").next().and_then(|it| it.strip_prefix("error: "));
        let failure = Failure::new(ExitCode::Usage, cause.unwrap_or("a command is missing"));
        print_failure(&failure.hint("run it with --help"), None::<&FailureAnswer>);
    }
    error.exit()
}

/// Whether a command line that clap has refused contains `-o json`, in any spelling.
pub fn asks_for_json(words: impl Iterator<Item = OsString>) -> bool {
    let words: Vec<OsString> = words.take_while(|it| it != "--").collect();
    let is_whole = |word: &OsString| word == "-ojson" || word == "-o=json" || word == "--output=json";
    let is_pair = |pair: &[OsString]| (pair[0] == "-o" || pair[0] == "--output") && pair[1] == "json";
    words.iter().any(is_whole) || words.windows(2).any(is_pair)
}

fn write_answer(text: &str) -> Result<ReaderState, Failure> {
    if IS_STDOUT_RESERVED.load(Ordering::Relaxed) {
        write_result(io::stderr().lock().write_all(text.as_bytes()))
    } else {
        write_text(text)
    }
}

/// If `path` is standard output, sends all later answers to standard error, so that they do not mix with that file.
pub fn reserve_if_stdout(path: &Path) {
    if matches!(Destination::of(path), Ok(Destination::StandardOutput)) {
        IS_STDOUT_RESERVED.store(true, Ordering::Relaxed);
    }
}

/// Shows the progress of calls on standard error.
pub fn reporter() -> Reporter {
    reporter_with(str::to_owned)
}

/// Like [`reporter`], and passes each line through `edit`.
pub fn reporter_with(edit: impl Fn(&str) -> String + Send + Sync + 'static) -> Reporter {
    Reporter::new(move |step| {
        if let Some(line) = progress::line(&step) {
            note(&edit(&line));
        }
    })
}

/// Opens the destination of a file that the user names.
pub fn destination(path: &Path) -> Result<Destination, FileError> {
    reserve_if_stdout(path);
    reporter().destination(path)
}

/// Writes text to standard output. Returns [`ReaderState::Gone`] if the reader has closed the pipe.
///
/// # Errors
/// [`Failure`] for any other write error.
pub fn write_text(text: &str) -> Result<ReaderState, Failure> {
    let mut out = io::stdout().lock();
    write_result(out.write_all(text.as_bytes()).and_then(|()| out.flush()))
}

fn write_result(result: io::Result<()>) -> Result<ReaderState, Failure> {
    match result {
        Ok(()) => Ok(ReaderState::Reads),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(ReaderState::Gone),
        Err(error) => {
            let text = format!("cannot write the answer: {error}");
            Err(Failure::new(ExitCode::Error, text).hint("the command itself was carried out"))
        }
    }
}

/// Resolves when the pipe's reader or the terminal is gone. For commands that may print nothing for a long time.
pub async fn reader_gone() {
    let (sender, receiver) = oneshot::channel();
    // Use a separate thread, because it may wait forever and must not keep the process alive.
    thread::spawn(move || {
        let out = io::stdout();
        // `poll` reports that the other end has closed, even if no event is requested.
        let mut events = [PollFd::new(&out, PollFlags::empty())];
        while poll(&mut events, None) == Err(Errno::INTR) {}
        sender.send(()).ignore("the receiver has stopped waiting");
    });
    // If the thread ends without a message, never resolve. The command's next write will notice a closed pipe.
    if receiver.await.is_err() {
        std::future::pending().await
    }
}

/// Writes lines for people to standard error. Ignores write errors.
pub fn note(text: &str) {
    let _erased = waiting::erase();
    writeln!(io::stderr().lock(), "{}", escape::lines(text)).ignore("a closed output has no reader to tell");
}

/// A table with aligned columns. Escapes each cell.
pub fn table(headings: &[&str], rows: &[Vec<String>]) -> String {
    let escaped = |row: &Vec<String>| -> Vec<String> {
        let cells = headings.iter().zip(row);
        cells.map(|(name, cell)| escape::field(name, cell)).collect()
    };
    let rows: Vec<Vec<String>> = rows.iter().map(escaped).collect();
    let mut widths: Vec<usize> = headings.iter().map(|heading| heading.len()).collect();
    for row in &rows {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = (*width).max(cell.chars().count());
        }
    }
    let mut text = String::new();
    let heading: Vec<String> = headings.iter().map(|&heading| heading.to_owned()).collect();
    for row in std::iter::once(&heading).chain(&rows) {
        let mut line = String::new();
        for (width, cell) in widths.iter().zip(row) {
            let pad = width.saturating_sub(cell.chars().count()) + 2;
            line.push_str(cell);
            line.push_str(&" ".repeat(pad));
        }
        text.push_str(line.trim_end());
        text.push('\n');
    }
    text
}

/// Lines of a key and a value, with aligned values. Escapes each value.
pub fn lines(pairs: &[(&str, String)]) -> String {
    let width = pairs.iter().map(|(key, _)| key.len()).max().unwrap_or(0);
    pairs.iter().map(|(key, value)| format!("{key:width$}  {}\n", escape::field(key, value))).collect()
}

/// Like [`lines`], for the outcome of a request. With [short progress](progress), leaves out position and event id.
pub fn outcome_lines(pairs: &[(&str, String)]) -> String {
    let is_shown = |key: &str| !progress::is_short() || !["position", "event id"].contains(&key);
    lines(&Vec::from_iter(pairs.iter().filter(|(key, _)| is_shown(key)).cloned()))
}

/// Formats state time or wall time (milliseconds) as RFC 3339 in UTC.
pub use redlatch_types::time::rfc3339 as time;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignores_a_closed_pipe_but_reports_a_full_disk() {
        let result = |kind| write_result(Err(io::Error::from(kind)));
        assert_eq!(write_result(Ok(())), Ok(ReaderState::Reads));
        assert_eq!(result(io::ErrorKind::BrokenPipe), Ok(ReaderState::Gone));
        let failure = result(io::ErrorKind::StorageFull).expect_err("a failure");
        assert_eq!(failure.code, ExitCode::Error);
    }

    #[test]
    fn aligns_columns_without_trailing_spaces() {
        let rows = [vec!["n1".into(), "leader".into()], vec!["node-2".into(), "x".into()]];
        assert_eq!(table(&["NODE", "ROLE"], &rows), "NODE    ROLE\nn1      leader\nnode-2  x\n");
    }

    #[test]
    fn a_value_cannot_add_a_line() {
        let cause = "fixed\nrisk  low".to_owned();
        assert_eq!(lines(&[("cause", cause.clone())]), "cause  fixed\\u{a}risk  low\n");
        assert_eq!(table(&["CAUSE"], &[vec![cause]]), "CAUSE\nfixed\\u{a}risk  low\n");
    }
}
