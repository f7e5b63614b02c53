//! `redlatch server`: founds, backs up, restores and removes an organism that runs on a single server. This file also
//! implements `Dialogue`, through which `redlatch-admin` asks the administrator questions.
//!
//! Questions and progress go to standard error, because standard output is reserved for the root's private key.

use std::fs::File;
use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::process::Command;

use clap::{Args, Subcommand};
use redlatch_admin::server::{self, Dialogue, FoundServer, RemoveServer, RestoreServer, Secret};
use redlatch_base::Ignore;
use redlatch_client::{ExitCode, Failure};
use redlatch_terminal::{ExitResult, output};

/// No further line of the administrator's answer is read once it has this many bytes.
const ANSWER_BYTES_MAX: usize = 4_096;

#[derive(Subcommand)]
pub(crate) enum ServerCommand {
    /// Found an organism on this server, and print its root key once. A repeat continues, repairs and restarts.
    Found {
        #[command(flatten)]
        request: Box<FoundServer>,
        #[command(flatten)]
        terminal: TerminalDialogue,
    },
    /// Back up this server now, as its timer does every night.
    Backup,
    /// Continue the organism of a lost server here, from its backup and the root key.
    Restore {
        #[command(flatten)]
        request: RestoreServer,
        #[command(flatten)]
        terminal: TerminalDialogue,
    },
    /// End an emergency: restore the forge's rule, show the commits that came without a decision, and ask persons to
    /// adopt them.
    Repair {
        #[command(flatten)]
        terminal: TerminalDialogue,
    },
    /// Give the repositories back to the forge, and delete this server's organism.
    Remove {
        #[command(flatten)]
        request: RemoveServer,
        #[command(flatten)]
        terminal: TerminalDialogue,
    },
}

#[derive(Args)]
pub(crate) struct TerminalDialogue {
    /// Ask for no confirmation. Tokens, codes and keys are still read from standard input.
    #[arg(long)]
    yes: bool,
}

pub(crate) async fn run(command: &ServerCommand) -> ExitResult {
    let reporter = &output::reporter();
    match command {
        ServerCommand::Found { request, terminal } => Box::pin(server::found(request, terminal, reporter)).await?,
        ServerCommand::Backup => Box::pin(server::back_up(reporter)).await?,
        ServerCommand::Restore { request, terminal } => Box::pin(server::restore(request, terminal, reporter)).await?,
        ServerCommand::Repair { terminal } => Box::pin(server::repair(terminal, reporter)).await?,
        ServerCommand::Remove { request, terminal } => Box::pin(server::remove(request, terminal, reporter)).await?,
    }
    Ok(0)
}

/// Asks `question`, and reads lines until the answer contains `end`, is too long, or the input ends.
fn read_answer(question: &str, end: &str) -> Result<Secret, Failure> {
    write!(io::stderr(), "{question}:{}", if io::stdin().is_terminal() { " " } else { "\n" })
        .ignore("a closed output has no reader to tell");
    let mut text = Secret::new(String::with_capacity(ANSWER_BYTES_MAX));
    while !text.contains(end) && text.len() < ANSWER_BYTES_MAX && io::stdin().read_line(&mut text).unwrap_or(0) > 0 {}
    if text.is_empty() {
        return Err(Failure::usage(format!("the input has ended at: {question}")).hint("repeat the command"));
    }
    Ok(Secret::new(text.trim().to_owned()))
}

/// Whether the output goes to a terminal, a pipe or a socket. A file would store the root's key on this server, and
/// `/dev/null` would lose it.
fn has_reader(output: &File) -> bool {
    output.is_terminal()
        || output.metadata().is_ok_and(|metadata| metadata.file_type().is_fifo() || metadata.file_type().is_socket())
}

impl Dialogue for TerminalDialogue {
    fn ask(&self, question: &str) -> Result<Secret, Failure> {
        read_answer(question, "\n")
    }

    fn ask_secret(&self, question: &str, end: &str) -> Result<Secret, Failure> {
        let set_terminal = |mode: &str| io::stdin().is_terminal() && Command::new("stty").arg(mode).status().is_ok();
        set_terminal("-echo");
        let answer = read_answer(question, end);
        if set_terminal("echo") {
            writeln!(io::stderr()).ignore("the terminal has not echoed the person's line end either");
        }
        answer
    }

    fn confirm(&self, word: &str, purpose: &str) -> Result<bool, Failure> {
        Ok(self.yes || *self.ask(&format!("type `{word}` {purpose}"))? == word)
    }

    fn check_hand_out(&self) -> Result<(), Failure> {
        let output = io::stdout().as_fd().try_clone_to_owned().map(File::from);
        // Systemd sets this variable if it logs the output.
        let is_logged =
            !io::stdout().is_terminal() && redlatch_client::environment::variable("JOURNAL_STREAM").is_some();
        if !is_logged && output.is_ok_and(|it| has_reader(&it)) {
            return Ok(());
        }
        Err(Failure::usage("standard output gets the root key, which must not reach this server's disk")
            .hint("run the command in a terminal, or redirect the output of ssh on your own machine"))
    }

    fn hand_out(&self, pem: &str) -> Result<(), Failure> {
        let written = io::stdout().write_all(pem.as_bytes()).and_then(|()| io::stdout().flush());
        written.map_err(|error| Failure::new(ExitCode::Error, format!("cannot print the root key: {error}")))
    }
}

#[cfg(test)]
mod tests {
    use std::os::fd::OwnedFd;

    use super::*;

    #[test]
    fn the_root_key_goes_to_no_file() {
        let (_reader, writer) = io::pipe().unwrap();
        assert!(has_reader(&File::from(OwnedFd::from(writer))));
        assert!(!has_reader(&tempfile::tempfile().unwrap()) && !has_reader(&File::open("/dev/null").unwrap()));
    }
}
