//! Runs the landing queue of one repository, in `gate watch` and in the relay.
//!
//! To *carry* a landing request is to take it through its steps: build the commit, ask for checks, freeze the intent
//! and move the ref. The client library's `Carrier` does that, and this file keeps it running. Two more loops run
//! beside it: one publishes receipts, and one reports the service's health to the nodes.

use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_base::routine::{RoutinePlan, Routine, Routines};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::carrier::{Carrier, GatedRepository};
use redlatch_client::{Failure, Progress, Reporter};
use redlatch_gate::GateError;
use redlatch_service::diagnostics::keep_reporting;
use redlatch_terminal::output::note;
use redlatch_types::Name;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::service::RETRY_PAUSE;
use crate::{config, receipts};

/// How often the gate's files and the login of a forge are read again.
const RELOAD_INTERVAL: Duration = Duration::from_secs(60);

const PLAN: RoutinePlan =
    RoutinePlan { patience: Duration::from_secs(20), is_blocking: true, ..RoutinePlan::new("queue", "carry landing requests") };

/// Where a repository is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Home {
    /// On this host, behind hooks.
    Here,
    /// On a forge, behind a relay.
    Forge,
}

/// Carries the requests of a repository until `stopped` resolves. If a ref is being moved then, that move finishes
/// first.
///
/// The work runs on a thread of its own, so that waiting for git delays no rollback. Another thread publishes the
/// receipts meanwhile. The service reports the overdue ones among `routines` to the nodes.
pub async fn carry(
    config: PathBuf,
    repository: Name,
    home: Home,
    routines: Routines,
    open: impl FnMut() -> Result<GatedRepository, GateError> + Clone + Send + 'static,
    stopped: impl Future<Output = ()> + Send + 'static,
) {
    let add = |plan| routines.add(RoutinePlan { quotes_servers: home == Home::Forge, ..plan }, repository.as_str());
    let publishing = add(receipts::PLAN);
    let carrying = add(PLAN);
    let reports = Box::pin(report(config.clone(), repository.clone(), routines));
    let file = config.clone();
    let name = repository.clone();
    let open_again = open.clone();
    let receipts = on_own_thread(async move || receipts::publish(&file, &name, open_again, &publishing).await);
    let requests = on_own_thread(async move || until(stopped, rounds(&config, &repository, open, &carrying)).await);
    // `reports` and `receipts` never end by themselves, so all three loops end with `requests`.
    until(requests, until(reports, receipts)).await;
}

/// Reports to the nodes what concerns this repository or realm. Never returns.
pub async fn report(config: PathBuf, repository: Name, routines: Routines) {
    let mut client = None;
    let mut opened_at = Monotonic::now();
    let reporting = keep_reporting(&routines, |mut report| {
        if client.is_none() || opened_at.elapsed() >= RELOAD_INTERVAL {
            // If the configuration cannot be read, keep the previous client. The other loops report that error.
            client = config::client(&config).ok().or(client.take());
            opened_at = Monotonic::now();
        }
        report.faults.retain(|it| it.repository.is_empty() || it.repository == repository.as_str());
        let client = client.clone();
        async move {
            if let Some(client) = client {
                client.send_report(report).await;
            }
        }
    });
    match reporting.await {}
}

/// Runs `work` until it ends, or until this future is dropped.
pub async fn on_own_thread(work: impl AsyncFnOnce() + Send + 'static) {
    let runtime = Handle::current();
    // Dropping this future drops the sender, which resolves `dropped`.
    let (_running, dropped) = oneshot::channel::<()>();
    world::blocking(move || runtime.block_on(until(dropped, work()))).await;
}

/// Runs `work` until it finishes, or until `end` resolves.
async fn until(end: impl Future, work: impl Future<Output = ()>) {
    tokio::select! {
        biased;
        _ = end => {}
        () = work => {}
    }
}

/// Runs the carrier for ever. Each round opens the repository and reads the configuration again.
async fn rounds(
    config: &Path,
    repository: &Name,
    mut open: impl FnMut() -> Result<GatedRepository, GateError>,
    routine: &Routine,
) {
    let mut carrier = Carrier::new(repository.clone(), routine.clone());
    let reporter = Reporter::new(|progress| {
        if let Progress::Notice(text) = progress {
            note(&format!("redlatch: {text}"));
        }
    });
    loop {
        let carried = async {
            let gated = open().map_err(redlatch_base::exit::Failure::from)?;
            carrier.run(&config::client(config)?.with_reporter(reporter.clone()), &gated, RELOAD_INTERVAL).await
        };
        if let Err(Failure { text, .. }) = carried.await {
            routine.note(Err(text));
            world::sleep(RETRY_PAUSE).await;
        }
    }
}
