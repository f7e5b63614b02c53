//! A background task that tests regularly whether this runner can fetch the repositories of its checks, and reports
//! faults to the nodes.

use std::collections::BTreeMap;

use redlatch_base::routine::Routines;
use redlatch_base::{Ignore, world};
use redlatch_client::in_force::InForce;
use redlatch_client::runner::RecentResults;
use redlatch_client::{Client, Failure, access};
use redlatch_proto::v1::PartyReport;
use redlatch_service::diagnostics::{Probe, Probes, keep_reporting};
use redlatch_types::Name;
use tokio::sync::Notify;

/// Probes and reports for ever. `job_failed` starts the next probes early.
pub(crate) async fn run(client: &Client, routines: &Routines, recent: &RecentResults, job_failed: &Notify) {
    let with_flaky_tests = |report: PartyReport| PartyReport { flaky_tests: recent.flaky_tests(), ..report };
    let reports = keep_reporting(routines, |report| client.send_report(with_flaky_tests(report)));
    tokio::select! {
        biased;
        () = probe(client, Probes::new(routines), job_failed) => {}
        never = reports => never,
    }
}

async fn probe(client: &Client, probes: Probes, job_failed: &Notify) {
    let routine = probes.routine("");
    loop {
        world::sleep(Probes::RETRY_PAUSE).await;
        let addresses = addresses(client).await;
        routine.note(addresses.as_ref().map(drop).map_err(|it| &it.text));
        let Ok(addresses) = addresses else {
            continue;
        };
        probes.retain(|it| addresses.contains_key(it));
        let count = addresses.len();
        for (repository, address) in addresses {
            let result = match address {
                Some(address) => world::blocking(move || access::probe(&address)).await,
                None => Err(format!("cannot fetch: `repositories.{repository}` is not set")),
            };
            probes.note(&repository, Probe::Git, result);
        }
        let rest = probes.pause(count).saturating_sub(Probes::RETRY_PAUSE);
        world::timeout(rest, job_failed.notified()).await.ignore("the timeout is the usual end of the pause");
    }
}

/// The repositories that have a check for this runner, each with its path or URL (`None` if no address is known).
async fn addresses(client: &Client) -> Result<BTreeMap<String, Option<String>>, Failure> {
    let rules = client.for_call().await?.in_force().await?;
    let runner_name = client.credentials().identity().name.clone();
    let checks =
        rules.constitution.checks.iter().filter(|check| check.runners.iter().any(|it| it.as_str() == runner_name));
    Ok(checks.map(|check| (check.repository.to_string(), address_of(client, &rules, &check.repository))).collect())
}

/// The path or URL of a repository, from the runner's configuration or else from the journal.
pub(crate) fn address_of(client: &Client, rules: &InForce, repository: &Name) -> Option<String> {
    let in_journal = rules.repositories.iter().find(|it| it.name == *repository).map(|it| it.url.as_str());
    client.config().address_of(repository.as_str()).or(in_journal).map(str::to_owned)
}
