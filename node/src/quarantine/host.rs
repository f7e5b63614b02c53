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

use super::folder::{self, MarkedStore};
use super::{Finding, Quarantine};
use crate::start::StartFailure;

/// A process in quarantine, with its store.
#[derive(Debug)]
pub struct QuarantinedProcess {
    quarantine: Quarantine,
    store: MarkedStore,
}

impl QuarantinedProcess {
    /// Starts the quarantine if the store is marked. Returns `None` if the node may start normally, because the store
    /// has no mark, or because the setting `rejoin` has ended the quarantine.
    pub(crate) async fn start(
        config: &NodeConfig,
        credentials: &Credentials,
        diagnostics: &Diagnostics,
    ) -> Result<Option<QuarantinedProcess>, Failure> {
        let Some(store) = MarkedStore::find(&config.data)? else {
            return Ok(None);
        };
        if store.is_answered_by(config.rejoin)? {
            return world::blocking(move || store.end()).await.map(|()| None);
        }
        let (copied, store) = world::blocking(move || (store.keep_evidence(), store)).await;
        let evidence = match copied {
            Ok(()) => format!("the evidence is in {}", store.evidence.display()),
            Err(error) => format!("it cannot rejoin before its store is copied: {}", exit::chain(&error)),
        };
        let finding = Finding { cause: store.finding.cause, reason: format!("{}; {evidence}", store.finding.reason) };
        let quarantine = Quarantine::start(&finding, config.listen.clients, credentials, diagnostics).await?;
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

/// Marks the store and restarts the process in quarantine, if `failure` shows a fault of the data and the configuration
/// allows a quarantine. Otherwise, or if that fails, returns the failure with which the process must exit.
pub(crate) fn enter_or_exit(config: &NodeConfig, failure: StartFailure) -> Failure {
    if let Some(finding) = Finding::of(&failure).filter(|_| config.quarantine) {
        tracing::error!("this node goes into quarantine: {}", finding.reason);
        let obstacle = folder::mark(&config.data, &finding, config.rejoin).map_or_else(Failure::from, |()| restart());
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
