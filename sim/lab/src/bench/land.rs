//! `redlatch bench land`: measures whole landings, as a user types them.
//!
//! ```text
//!   redlatch land ─▶ freeze ─▶ decision ─▶ COMMIT ─▶ git push through the gate ─▶ effect reported
//! ```
//!
//! Each landing creates another branch at the same commit. The gate has the commit and its receipt from the setup, so a
//! landing does not upload them again. It includes the start of the process `redlatch`, of git and of the gate's hooks.

use std::sync::Arc;

use clap::Args;
use redlatch_client::Failure;
use redlatch_link::exit::ExitCode;
use redlatch_terminal::output::note;
use redlatch_terminal::{Common, Done};

use super::decide::candidate::{Candidate, new_branch};
use super::load::{self, Load, Operation};

#[derive(Args)]
pub(super) struct Land {
    #[command(flatten)]
    load: Load,
}

pub(super) async fn run(arguments: &Land, common: &Common) -> Done {
    let load = &arguments.load;
    let clients = clients(common, load.clients).await?;
    let measured = load::run(load, clients, "land").await?;
    load::report("land", load, &measured, common)
}

/// Creates clients that land a commit on new branches.
///
/// # Errors
/// [`Failure`] if this is no development organism, or if it cannot land the commit.
pub(super) async fn clients(common: &Common, count: u16) -> Result<Vec<LandClient>, Failure> {
    let client = common.current_client("agent").await?;
    let (signer, _) = client.signer().await?;
    note("landing a first commit, which all clients land again");
    let candidate = Arc::new(Candidate::create(common, &client, &signer).await?);
    let client = |_| LandClient { candidate: Arc::clone(&candidate) };
    Ok((0..count).map(client).collect())
}

/// Lands the commit on one new branch after the other.
pub(super) struct LandClient {
    candidate: Arc<Candidate>,
}

impl Operation for LandClient {
    async fn perform(&mut self) -> Result<(), String> {
        let landed = self.candidate.land(&new_branch()).await;
        landed.map_err(|failure| kind(failure.code).to_owned())
    }
}

/// The kind of an error, by the exit code of `redlatch land`.
fn kind(code: ExitCode) -> &'static str {
    match code {
        ExitCode::Refused => "refused",
        ExitCode::Unavailable => "unavailable",
        ExitCode::Indeterminate => "indeterminate",
        ExitCode::Ok | ExitCode::Error | ExitCode::Usage => "failed",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distinguishes_a_refused_landing_from_a_failed_one() {
        assert_eq!(kind(ExitCode::Refused), "refused");
        assert_eq!(kind(ExitCode::Error), "failed");
    }
}
