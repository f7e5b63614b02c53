//! `redlatch bench land`: measures whole landings, as a user types them.
//!
//! ```text
//!   redlatch land ─▶ request ─▶ freeze ─▶ decision ─▶ COMMIT ─▶ the gate moves the ref ─▶ effect reported
//! ```
//!
//! Each landing creates another branch at the same commit. The gate has the commit and its receipt from the setup, so a
//! landing does not upload them again. The measured time includes starting the processes `redlatch` and git.
//!
//! If `gate watch` does not serve the landing queue yet, the benchmark starts it. The exceptions are a feature level
//! without the queue, and a run with more clients than the queue accepts requests from one agent.

use std::sync::Arc;

use clap::Args;
use redlatch_base::exit::ExitCode;
use redlatch_terminal::output::note;
use redlatch_terminal::{CommonOptions, ExitResult};
use redlatch_types::limits::{QUEUE_LEVEL, REQUESTS_OPEN_PER_SUBJECT_MAX};

use super::decide::candidate::{BenchCandidate, development_folder, new_branch};
use super::load::{self, Load, LoadOperation};
use super::repository::project;

#[derive(Args)]
pub(super) struct LandBenchArguments {
    #[command(flatten)]
    load: Load,
}

pub(super) async fn run(arguments: &LandBenchArguments, common: &CommonOptions) -> ExitResult {
    let load = &arguments.load;
    let client = common.current_client("agent").await?;
    let (signer, rules) = client.signer().await?;
    note("landing a first commit, which all clients land again");
    let candidate = Arc::new(BenchCandidate::create(common, &client, &signer).await?);
    let fits_queue = rules.feature_level >= QUEUE_LEVEL && usize::from(load.clients) <= REQUESTS_OPEN_PER_SUBJECT_MAX;
    let service = if fits_queue && client.queue().await?.carriers.is_empty() {
        Some(project::watch(&development_folder(common, &client)?, &candidate.gated_repository()).await?)
    } else {
        None
    };
    let clients = (0..load.clients).map(|_| LandClient { candidate: Arc::clone(&candidate) }).collect();
    let measured = load::run(load, clients, "land").await?;
    if let Some(service) = service {
        drop(service);
        // Wait until the leader knows that the service has ended. Otherwise the next landing would wait for it.
        let is_served = false;
        project::until_queue_service(&client, is_served).await?;
    }
    load::report("land", load, &measured, common)
}

/// Lands the commit on one new branch after the other.
struct LandClient {
    candidate: Arc<BenchCandidate>,
}

impl LoadOperation for LandClient {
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
