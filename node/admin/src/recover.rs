//! `redlatch recover`: prepares the recovery of a journal after the loss of a majority of its nodes.
//!
//! ```text
//!   backup ─┐
//!   nodes, verifiers, sentinel, ─┴▶ collect ─▶ recovery/ ─▶ draft ─▶ root sign ─▶ redlatch restore,
//!   stopped stores, people                                                        on every node host
//! ```
//!
//! The backup lacks the last leaves of the journal. So it lacks some revocations, acts of the root and REDs, and the
//! numbers that were issued last. `collect` asks everyone who may still know them, and `draft` writes them into an act
//! of the root. The act begins a new history after the leaves that are left.

pub mod collect;
pub(crate) mod development;
pub(crate) mod draft;
mod findings;
mod known;
mod survivors;
mod tail;
#[cfg(test)]
mod tests;

use clap::Subcommand;
use redlatch_terminal::{Common, Done};

/// Commands of `redlatch recover`.
#[derive(Subcommand)]
pub enum RecoverCommand {
    /// Ask every survivor what a backup lacks, and store it in the backup. Repeat it when you learn more.
    Collect(collect::Collect),
    /// Draft the act of the root that begins a new history after a backup.
    Draft(Box<draft::DraftArguments>),
}

/// Runs `redlatch recover`.
pub async fn run(command: &RecoverCommand, common: &Common) -> Done {
    match command {
        RecoverCommand::Collect(arguments) => collect::run(arguments, common).await,
        RecoverCommand::Draft(arguments) => draft::run(arguments, common.output),
    }
}
