//! Runs the landing queue of one repository, in `gate watch` and in the relay.
//!
//! To *carry* a landing request is to take it through its steps: build the commit, ask for checks, freeze the intent
//! and move the ref. The client library's `Carrier` does that, and this file keeps it running. Two more loops run
//! beside it: one publishes receipts, and one reports the service's health to the nodes.

use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_client::carrier::{Carrier, GatedRepository};
use redlatch_client::{Failure, Progress, Reporter};
use redlatch_gate::GateError;
use redlatch_service::diagnostics::Faults;
use redlatch_terminal::output::note;
use redlatch_types::Name;
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};

use crate::service::RETRY_PAUSE;
use crate::{config, receipts};

/// How often the gate's files and the login of a forge are read again.
const RELOAD_INTERVAL: Duration = Duration::from_secs(60);

/// Carries the requests of a repository until `stopped` resolves. If a ref is being moved then, that move finishes
/// first.
///
/// The work runs on a thread of its own, so that waiting for git delays no rollback. Another thread publishes the
/// receipts meanwhile. The service's reports to the nodes include `faults`.
pub async fn carry(
    config: PathBuf,
    repository: Name,
    faults: Faults,
    open: impl FnMut() -> Result<GatedRepository, GateError> + Clone + Send + 'static,
    stopped: impl Future<Output = ()> + Send + 'static,
) {
    let (caught_up, caught_up_at) = watch::channel(Monotonic::now());
    let reports = Box::pin(report(config.clone(), repository.clone(), faults, caught_up_at));
    let file = config.clone();
    let name = repository.clone();
    let open_again = open.clone();
    let receipts = on_own_thread(async move || receipts::publish(&file, &name, open_again, &caught_up).await);
    let requests = on_own_thread(async move || until(stopped, rounds(&config, &repository, open)).await);
    // `reports` and `receipts` never end by themselves, so all three loops end with `requests`.
    until(requests, until(reports, receipts)).await;
}

/// Reports this service's faults to the nodes at regular intervals. Never returns. `caught_up_at` is the last time at
/// which all receipts were published.
async fn report(config: PathBuf, repository: Name, faults: Faults, caught_up_at: watch::Receiver<Monotonic>) {
    let mut client = None;
    loop {
        // If the configuration cannot be read, keep the previous client. `rounds` logs that error.
        client = config::client(&config).ok().or(client);
        let opened_at = Monotonic::now();
        while opened_at.elapsed() < RELOAD_INTERVAL {
            let mut report = faults.report();
            report.faults.extend(receipts::lag(repository.as_str(), caught_up_at.borrow().elapsed()));
            if let Some(client) = &client {
                client.send_report(report).await;
            }
            world::sleep(Faults::REPORT_INTERVAL).await;
        }
    }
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

/// Runs the carrier for ever. Each round opens the repository and reads the configuration again. A fault is logged only
/// if it differs from the previous round's fault.
async fn rounds(config: &Path, repository: &Name, mut open: impl FnMut() -> Result<GatedRepository, GateError>) {
    let mut carrier = Carrier::new(repository.clone());
    let mut last_fault = String::new();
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
        let fault = carried.await.err().map(|it: Failure| it.text).unwrap_or_default();
        if !fault.is_empty() {
            if fault != last_fault {
                note(&format!("redlatch: {repository}: cannot carry landing requests yet: {fault}"));
            }
            world::sleep(RETRY_PAUSE).await;
        }
        last_fault = fault;
    }
}
