//! Runs the landing queue of one repository, in `gate watch` and in the relay.
//!
//! The client library's `QueueDriver` takes each request through its steps: build the commit, ask for checks, freeze the
//! intent and move the ref. This file keeps it running, beside two more loops: one publishes receipts, and one reports
//! the service's health to the nodes.

use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_base::routine::{Routine, RoutinePlan, Routines};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::queue_driver::{GatedRepository, QueueDriver};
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

const PLAN: RoutinePlan = RoutinePlan {
    patience: Duration::from_secs(20),
    is_blocking: true,
    ..RoutinePlan::new("queue", "carry landing requests")
};

/// Where a repository is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum RepositoryLocation {
    /// On this host, behind hooks.
    Local,
    /// On a forge, behind a relay.
    Forge,
}

/// Runs the landing queue of a repository until `stopped` resolves. If a ref is being moved then, that move finishes
/// first.
///
/// The work runs on a thread of its own, so that waiting for git delays no rollback. Another thread publishes the
/// receipts meanwhile. The service reports the overdue ones among `routines` to the nodes.
pub async fn run_queue(
    config: PathBuf,
    repository: Name,
    location: RepositoryLocation,
    routines: Routines,
    open: impl FnMut() -> Result<GatedRepository, GateError> + Clone + Send + 'static,
    stopped: impl Future<Output = ()> + Send + 'static,
) {
    let add = |plan| {
        routines.add(RoutinePlan { quotes_servers: location == RepositoryLocation::Forge, ..plan }, repository.as_str())
    };
    let publishing = add(receipts::PLAN);
    let queue_routine = add(PLAN);
    let reports = Box::pin(report(config.clone(), repository.clone(), routines));
    let file = config.clone();
    let name = repository.clone();
    let open_again = open.clone();
    let receipts = on_own_thread(async move || receipts::publish(&file, &name, open_again, &publishing).await);
    let requests =
        on_own_thread(async move || until(stopped, run_carrier(&config, &repository, open, &queue_routine)).await);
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
        report.faults.retain(|fault| fault.repository.is_empty() || fault.repository == repository.as_str());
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

/// Runs the carrier for ever. Each pass opens the repository and reads the configuration again.
async fn run_carrier(
    config: &Path,
    repository: &Name,
    mut open: impl FnMut() -> Result<GatedRepository, GateError>,
    routine: &Routine,
) {
    let mut carrier = QueueDriver::new(repository.clone(), routine.clone());
    let reporter = Reporter::new(|progress| {
        if let Progress::Notice(text) = progress {
            note(&format!("redlatch: {text}"));
        }
    });
    loop {
        let attempt = async {
            let gated = open().map_err(redlatch_base::exit::Failure::from)?;
            carrier.run(&config::client(config)?.with_reporter(reporter.clone()), &gated, RELOAD_INTERVAL).await
        };
        if let Err(Failure { text, .. }) = attempt.await {
            routine.note(Err(text));
            world::sleep(RETRY_PAUSE).await;
        }
    }
}
