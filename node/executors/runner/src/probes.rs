//! Tests regularly whether this runner can fetch the repositories of its checks, and reports faults to the nodes.
//!
//! One such test is a *probe*. `worker` starts the loop as a background task.

use std::collections::BTreeMap;

use redlatch_base::world;
use redlatch_client::in_force::InForce;
use redlatch_client::{Client, Failure, access};
use redlatch_service::diagnostics::{Faults, Probe};
use redlatch_types::Name;
use tokio::sync::Notify;

/// Probes and reports for ever. `job_failed` starts the next round of probes early.
///
/// A failed job is not itself reported as a fault, because a bad request can also make a job fail.
pub(crate) async fn run(client: &Client, job_failed: &Notify) {
    let faults = Faults::default();
    futures::future::join(probe(client, &faults, job_failed), report(client, &faults)).await;
}

async fn probe(client: &Client, faults: &Faults, job_failed: &Notify) {
    loop {
        world::sleep(Faults::RETRY_PAUSE).await;
        let Ok(addresses) = addresses(client).await else {
            continue;
        };
        faults.retain(|it| addresses.contains_key(it));
        let count = addresses.len();
        for (repository, address) in addresses {
            let result = match address {
                Some(address) => world::blocking(move || access::probe(&address)).await,
                None => Err(format!("cannot fetch: `repositories.{repository}` is not set")),
            };
            faults.note(&repository, Probe::Git, result);
        }
        // Wait for the rest of the pause, or until a job fails. The timeout is the usual case, and is no error.
        let _ = world::timeout(faults.pause(count).saturating_sub(Faults::RETRY_PAUSE), job_failed.notified()).await;
    }
}

async fn report(client: &Client, faults: &Faults) {
    loop {
        client.send_report(faults.report()).await;
        world::sleep(world::poll_pause(Faults::REPORT_INTERVAL)).await;
    }
}

/// The repositories that have a check for this runner, each with its path or URL (`None` if no address is known).
async fn addresses(client: &Client) -> Result<BTreeMap<String, Option<String>>, Failure> {
    let rules = client.for_call().await?.in_force().await?;
    let runner_name = client.credentials().identity().name.clone();
    let checks =
        rules.constitution.checks.iter().filter(|check| check.runners.iter().any(|it| it.as_str() == runner_name));
    Ok(checks.map(|it| (it.repository.to_string(), address_of(client, &rules, &it.repository))).collect())
}

/// The path or URL of a repository, from the runner's configuration or else from the journal.
pub(crate) fn address_of(client: &Client, rules: &InForce, repository: &Name) -> Option<String> {
    let in_journal = rules.repositories.iter().find(|it| it.name == *repository).map(|it| it.url.as_str());
    client.config().address_of(repository.as_str()).or(in_journal).map(str::to_owned)
}
