//! `redlatch snapshot`: backups of the journal in folders. `redlatch journal` writes and reads the same folders.
//!
//! ```text
//!   nodes ══ signed head, leaves ══▶ save ──▶ folder ──▶ verify: decide every leaf again, compare with the head
//! ```
//!
//! Only the journal is saved. The stores of verifiers, sentinel and actuator must never go back in time.

pub(crate) mod folder;
mod list;
mod locate;
pub(crate) mod progress;
pub(crate) mod save;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod verify;
mod writer;

use std::path::PathBuf;

use clap::Subcommand;

use crate::{Common, Done};
use save::Source;

#[derive(Subcommand)]
pub(crate) enum SnapshotCommand {
    /// Save the journal to a folder, and check the whole folder. Repeat it to add the new leaves.
    Save {
        /// The folder. It is created if it does not exist.
        folder: PathBuf,
        /// Save what this node has. Use it if a majority of the nodes, or of the witnesses, is lost.
        #[arg(long, value_name = "NAME")]
        node: Option<String>,
    },
    /// Check every leaf of a saved journal from its files alone. Exit code 1 names the first bad leaf.
    Verify {
        /// The folder of the saved journal.
        folder: PathBuf,
    },
    /// List the saved journals in a folder.
    List {
        /// The folder that contains the folders of the saved journals.
        folder: PathBuf,
    },
}

pub(crate) async fn run(command: &SnapshotCommand, common: &Common) -> Done {
    match command {
        SnapshotCommand::Save { folder, node } => {
            let source = match node {
                Some(node) => Source::Node(node),
                None => Source::Checkpoint,
            };
            save::run(folder, source, common).await
        }
        SnapshotCommand::Verify { folder } => verify::run(folder, common.output),
        SnapshotCommand::List { folder } => list::run(folder, common.output),
    }
}
