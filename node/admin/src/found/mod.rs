//! Founds a production organism on hosts of its own. [`init`] founds a development organism on one machine.
//!
//! ```text
//!   enrol, on each host ─▶ NAME.enrol ─┐
//!   console enrol ─▶ PASSKEY.key ──────┴▶ found plan ─▶ founding.toml ─▶ found sign (no network) ─▶ bundle
//!   bundle ─▶ install, on each host ─▶ processes wait ─▶ found start: every party agrees ─▶ the journal begins
//! ```
//!
//! Every private key is drawn on the host that uses it. Only public files travel.

pub(crate) mod admission;
pub(crate) mod bundle;
pub(crate) mod certificates;
pub(crate) mod check;
pub(crate) mod configs;
pub mod enrol;
pub(crate) mod enrolment;
pub(crate) mod gather;
pub(crate) mod genesis;
pub mod init;
pub mod install;
mod media;
pub(crate) mod plan;
pub mod renew;
mod requests;
#[cfg(test)]
pub(crate) mod samples;
mod sign;
pub(crate) mod start;
mod terms;

use clap::Subcommand;
use redlatch_terminal::{Common, Done};

/// Commands of `redlatch found`.
#[derive(Subcommand)]
pub enum FoundCommand {
    /// Gather the enrolments and the persons' passkeys into one plan that people can read and edit.
    Plan(gather::Gather),
    /// Show every term of a founding plan, and sign the organism with the root's key. Needs no network.
    Sign(sign::SignArguments),
    /// Agree to the beginning of the journal, as a person of the new organism.
    Agree(start::Agree),
    /// Begin the journal of a new organism, once every process and every person has agreed.
    Start(start::Start),
}

/// Runs `redlatch found`.
pub async fn run(command: &FoundCommand, common: &Common) -> Done {
    match command {
        FoundCommand::Plan(arguments) => gather::run(arguments, common.output),
        FoundCommand::Sign(arguments) => sign::run(arguments, common.output),
        FoundCommand::Agree(arguments) => start::agree(arguments, common).await,
        FoundCommand::Start(arguments) => start::start(arguments, common).await,
    }
}
