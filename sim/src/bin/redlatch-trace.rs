//! `redlatch-trace` shows the trace of a simulated run as a page, as a picture, or step by step.
//!
//! Exit codes: 0 shown; 1 the file cannot be read or is not a trace; 2 wrong usage.

#![forbid(unsafe_code)]

use std::io::{self, BufRead, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use redlatch_sim::timeline::picture::Picture;
use redlatch_sim::timeline::step::Session;
use redlatch_sim::timeline::{html, svg};
use redlatch_sim::trace::line::{self, Line, NotATrace};

/// Shows a trace that `redlatch-sim --trace FILE` has written.
#[derive(Parser)]
#[command(name = "redlatch-trace", version)]
struct Arguments {
    #[command(subcommand)]
    command: Show,
}

#[derive(Subcommand)]
enum Show {
    /// Write an HTML page that needs no network.
    Html {
        /// The trace file.
        trace: PathBuf,
        /// Title of the page. By default the name of the file.
        #[arg(long)]
        title: Option<String>,
    },
    /// Write a part of the run as an SVG picture.
    Svg {
        /// The trace file.
        trace: PathBuf,
        /// Beginning of the part, in seconds. By default the beginning of the run.
        #[arg(long, default_value_t = 0.0)]
        from: f64,
        /// Show only this many seconds before the end.
        #[arg(long, conflicts_with_all = ["from", "to"])]
        last: Option<f64>,
        /// End of the part, in seconds. By default the end of the run.
        #[arg(long)]
        to: Option<f64>,
        /// Lanes to draw, from the top down. By default all lanes.
        #[arg(long, value_delimiter = ',')]
        lanes: Vec<String>,
        /// Methods whose calls are drawn as lines.
        #[arg(long, value_delimiter = ',')]
        calls: Vec<String>,
    },
    /// Step through the run. The command `help` lists all commands.
    Step {
        /// The trace file.
        trace: PathBuf,
    },
}

/// Why the trace could not be shown.
#[derive(Debug, thiserror::Error)]
enum ShowError {
    #[error("{}: {source}", path.display())]
    File { path: PathBuf, source: io::Error },
    #[error("{}: {source}", path.display())]
    NotATrace { path: PathBuf, source: NotATrace },
    #[error("cannot read commands or write the output: {0}")]
    Output(#[from] io::Error),
}

fn main() -> ExitCode {
    match show(Arguments::parse().command) {
        Ok(()) => ExitCode::SUCCESS,
        // The reader has closed the output, so it needs no more.
        Err(ShowError::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("redlatch-trace: {failure}");
            ExitCode::FAILURE
        }
    }
}

fn show(command: Show) -> Result<(), ShowError> {
    match command {
        Show::Html { trace, title } => {
            let picture = Picture::of(&read(&trace)?);
            let name = || trace.file_name().unwrap_or_default().to_string_lossy().into_owned();
            let page = html::page(&title.unwrap_or_else(name), &picture);
            io::stdout().write_all(page.as_bytes())?;
        }
        Show::Svg { trace, from, last, to, lanes, calls } => {
            let picture = Picture::of(&read(&trace)?);
            let last_part_begins_us = last.map(|last| picture.end_us.saturating_sub(microseconds(last)));
            let from_us = last_part_begins_us.unwrap_or_else(|| microseconds(from));
            let part = svg::Part { from_us, to_us: to.map_or(picture.end_us, microseconds).max(from_us), lanes, calls };
            io::stdout().write_all(svg::draw(&picture, &part).as_bytes())?;
        }
        Show::Step { trace } => step(Session::new(read(&trace)?))?,
    }
    Ok(())
}

fn read(path: &Path) -> Result<Vec<Line>, ShowError> {
    let text = std::fs::read_to_string(path).map_err(|source| ShowError::File { path: path.to_owned(), source })?;
    line::read(&text).map_err(|source| ShowError::NotATrace { path: path.to_owned(), source })
}

/// Reads debugger commands from standard input and carries them out, until the input or the session ends.
fn step(mut session: Session) -> io::Result<()> {
    let (input, mut output) = (io::stdin(), io::stdout());
    // Only a person needs a prompt. A script gets the same output without it.
    let prompt = if input.is_terminal() { "> " } else { "" };
    write!(output, "{}{prompt}", session.current_line())?;
    output.flush()?;
    for command in input.lock().lines() {
        let Some(answer) = session.take(&command?) else {
            break;
        };
        write!(output, "{answer}{prompt}")?;
        output.flush()?;
    }
    Ok(())
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a cast from a float saturates: what is no time of a run shows nothing"
)]
fn microseconds(seconds: f64) -> u64 {
    (seconds * 1e6).round() as u64
}
