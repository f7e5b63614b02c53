//! What the folder of a development organism adds to a status and to a failure.

use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

use redlatch_base::exit::ExitCode;

use crate::config::ClientConfig;
use crate::failure::Failure;
use crate::in_force::InForce;
use crate::trial_result::{Trial, WARNING};

/// How long a node on this machine may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(200);

impl ClientConfig {
    fn development_folder(&self) -> Option<&Path> {
        self.genesis.parent().filter(|it| it.join("DEVELOPMENT").exists())
    }

    /// How to start a development organism in which no node runs.
    pub(super) fn start_hint(&self) -> Option<String> {
        let folder = self.development_folder()?.canonicalize().ok()?;
        let is_down = |address: &str| {
            let local = address.parse().ok().filter(|it: &SocketAddr| it.ip().is_loopback());
            local.is_some_and(|it| TcpStream::connect_timeout(&it, CONNECT_TIMEOUT).is_err())
        };
        let are_down = self.nodes.values().all(|it| is_down(it));
        are_down.then(|| {
            format!("this development organism is not running: start it with redlatch dev {}", folder.display())
        })
    }

    /// Says in a failure how to start a development organism that is not running.
    #[must_use]
    pub fn with_start_hint(&self, failure: Failure) -> Failure {
        if failure.code != ExitCode::Unavailable {
            return failure;
        }
        match self.start_hint() {
            Some(start) => {
                let own = failure.hint.iter().map(|it| format!("; then: {it}"));
                let hint = start + &String::from_iter(own);
                failure.hint(hint)
            }
            None => failure,
        }
    }

    /// The warnings from the trial of a check that is still in force.
    pub(super) fn trial_warnings(&self, rules: &InForce) -> Vec<String> {
        let is_in_force =
            |trial: &Trial| rules.constitution.checks.iter().any(|it| it.digest().to_string() == trial.check);
        let Some(trial) = self.development_folder().and_then(Trial::stored).filter(is_in_force) else {
            return Vec::new();
        };
        let mut lines = trial.text.lines();
        let verdict = lines.next().filter(|_| trial.verdict.is_warning()).map(|it| format!("{WARNING}{it}"));
        verdict.into_iter().chain(lines.filter(|it| it.starts_with(WARNING)).map(str::to_owned)).collect()
    }
}
