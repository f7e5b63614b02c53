//! `redlatch journal`: prints the journal's leaves (its events), exports them to a folder, and audits or replays an
//! export offline.

use std::path::PathBuf;

use clap::Subcommand;
use redlatch_client::answer::{LeafView, VerifiedJournal};
use redlatch_client::describe;
use redlatch_client::journal::LeafReader;
use redlatch_client::snapshot::{SaveSource, replay};
use redlatch_terminal::output::{self, Format, ReaderState};
use redlatch_terminal::{CommonOptions, ExitResult};

use crate::snapshot;

#[derive(Subcommand)]
pub(crate) enum JournalCommand {
    /// Print the latest leaves, or all leaves from a position on.
    Tail {
        /// Position of the first leaf to print.
        #[arg(long, value_name = "POSITION")]
        from: Option<u64>,
        /// Wait for new leaves and print them, until Ctrl-C.
        #[arg(long)]
        follow: bool,
    },
    /// Copy the journal to a folder, up to the last signed head. Unlike `snapshot save`, it needs no operator, and also
    /// copies a bad leaf. Repeat it to add the new leaves.
    Export {
        /// The folder. It is created if it does not exist.
        folder: PathBuf,
    },
    /// Audit every leaf and measurement of an export or a backup, from its files alone. Exit code 1 names the first bad
    /// leaf or false measurement.
    Verify {
        /// The folder of the export.
        folder: PathBuf,
    },
    /// Print the digest of the state that the leaves of an export or a backup lead to.
    Replay {
        /// The folder of the export.
        folder: PathBuf,
        /// Stop after this number of leaves.
        #[arg(long, value_name = "SIZE")]
        to: Option<u64>,
    },
}

pub(crate) async fn run(command: &JournalCommand, common: &CommonOptions) -> ExitResult {
    match command {
        JournalCommand::Tail { from, follow } => {
            let leaves = common.client("operator")?.leaves(*from, *follow).await?;
            tokio::select! {
                biased;
                () = output::reader_gone(), if *follow => Ok(0),
                printed = print(leaves, common.output) => printed,
            }
        }
        JournalCommand::Export { folder } => snapshot::save(folder, SaveSource::Export, common).await,
        JournalCommand::Verify { folder } => snapshot::verify(folder, VerifiedJournal::audit_failure, common),
        JournalCommand::Replay { folder, to } => common.print(&replay(folder, *to, &output::reporter())?, |answer| {
            output::lines(&[("leaves", answer.leaves.to_string()), ("digest", answer.digest.clone())])
        }),
    }
}

/// Prints leaves until they end, or until the program that reads standard output has closed it.
async fn print(mut leaves: LeafReader, format: Format) -> ExitResult {
    let line = |leaf: &LeafView| {
        let position = leaf.position.0;
        let event = &leaf.event_view;
        format!("{position:>8}  {:<22} {}\n", describe::word(event), describe::line(event))
    };
    while let Some(leaf) = leaves.next().await? {
        if output::print(format, &leaf, line)? == ReaderState::Gone {
            break;
        }
    }
    Ok(0)
}
