//! Takes the program `redlatch-node` into quarantine and out of it. The simulator does not use this module.
//!
//! Each time, the process replaces itself with `exec` and keeps its process id, so no supervisor has to restart it.

use std::future::Future;
use std::os::unix::process::CommandExt;
use std::process::Command;

use redlatch_base::exit::{self, ExitCode, Failure};
use redlatch_base::transport::Credentials;
use redlatch_base::world;
use redlatch_model::config::NodeConfig;
use redlatch_service::diagnostics::Diagnostics;

use super::folder::{self, QuarantinedStore};
use super::{DataFault, Quarantine};
use crate::start::StartFailure;

/// A process in quarantine, with its store.
#[derive(Debug)]
pub struct QuarantinedProcess {
    quarantine: Quarantine,
    store: QuarantinedStore,
}

impl QuarantinedProcess {
    /// Starts the quarantine if the store has a quarantine file. Returns `None` if the node may start normally, because
    /// there is no such file, or because the setting `rejoin` has ended the quarantine.
    pub(crate) async fn start(
        config: &NodeConfig,
        credentials: &Credentials,
        diagnostics: &Diagnostics,
    ) -> Result<Option<QuarantinedProcess>, Failure> {
        let Some(store) = QuarantinedStore::find(&config.data)? else {
            return Ok(None);
        };
        if store.is_ended_by(config.rejoin)? {
            return world::blocking(move || store.end()).await.map(|()| None);
        }
        let (copied, store) = world::blocking(move || (store.keep_evidence(), store)).await;
        let evidence = match copied {
            Ok(()) => format!("the evidence is in {}", store.evidence.display()),
            Err(error) => format!("it cannot rejoin before its store is copied: {}", exit::chain(&error)),
        };
        let data_fault =
            DataFault { cause: store.data_fault.cause, reason: format!("{}; {evidence}", store.data_fault.reason) };
        let quarantine = Quarantine::start(&data_fault, config.listen.clients, credentials, diagnostics).await?;
        Ok(Some(QuarantinedProcess { quarantine, store }))
    }

    /// Runs until `stop` resolves. If an operator ends the quarantine first, restarts the process.
    pub(crate) async fn run(self, stop: impl Future<Output = ()> + Send) -> Result<(), Failure> {
        let QuarantinedProcess { quarantine, store } = self;
        let is_ended_by_operator = quarantine.run(stop).await?;
        if !is_ended_by_operator {
            return Ok(());
        }
        if let Err(failure) = world::blocking(move || store.end()).await {
            tracing::error!("the quarantine goes on: {}", failure.text);
        }
        Err(restart())
    }
}

/// Writes the quarantine file and restarts the process, if `failure` shows a fault of the data and the configuration
/// allows a quarantine. Otherwise, or if that fails, returns the failure with which the process must exit.
pub(crate) fn enter_or_exit(config: &NodeConfig, failure: StartFailure) -> Failure {
    if let Some(data_fault) = DataFault::of(&failure).filter(|_| config.quarantine) {
        tracing::error!("this node goes into quarantine: {}", data_fault.reason);
        let obstacle = folder::write_quarantine_file(&config.data, &data_fault, config.rejoin)
            .map_or_else(Failure::from, |()| restart());
        tracing::error!("cannot go into quarantine: {}", obstacle.text);
    }
    failure.into()
}

/// Replaces this process by a new one with the same arguments. Returns only if that fails.
fn restart() -> Failure {
    let error = match std::env::current_exe() {
        Ok(program) => Command::new(program).args(std::env::args_os().skip(1)).exec(),
        Err(error) => error,
    };
    Failure::new(ExitCode::Error, format!("the node cannot restart itself: {error}")).hint("start it again")
}
