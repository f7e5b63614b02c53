//! Finds out whether a development organism is running, and tells the user how to start it.
//!
//! `redlatch dev` holds a lock file in the organism's folder while it runs. If `dev` has ended, a client gives up
//! early, and its failure names the command that starts the organism.

use std::fs::File;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_link::nodes::CallError;

use super::ClientConfig;
use crate::escape;
use crate::failure::Failure;

/// How long a process on this machine may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(200);
const NOT_RUNNING: &str = "this development organism is not running";

impl ClientConfig {
    /// The folder of the development organism. `None` if the configuration does not belong to such a folder.
    pub(crate) fn development_folder(&self) -> Option<&Path> {
        self.genesis.parent().filter(|it| it.join("DEVELOPMENT").exists())
    }

    /// The names of the agents that `redlatch attach` has added to a development organism, ascending.
    pub fn attached_agents(&self) -> Vec<String> {
        self.development_folder().map(crate::recorded::attached_agents).unwrap_or_default()
    }

    /// Whether `redlatch dev` holds the lock of its folder. `None` if it has never run there. The probe takes a shared
    /// lock for a moment, and a starting `dev` waits for that.
    pub(crate) fn is_locked(&self) -> Option<bool> {
        let lock = File::open(self.development_folder()?.join("run/dev.lock")).ok()?;
        Some(lock.try_lock_shared().is_err())
    }

    /// Whether `redlatch dev` has run this organism and has ended. False if any process of the organism still listens,
    /// for example because it was started by hand.
    pub(crate) fn has_dev_ended(&self) -> bool {
        let parties = self.nodes.values().chain(self.verifiers.values()).chain([&self.sentinel, &self.actuator]);
        self.is_locked() == Some(false) && parties.filter(|it| !it.is_empty()).all(|it| is_down(it))
    }

    /// The hint that says how to start the development organism. `None` if this is no development organism, if a node
    /// is running, or if `redlatch dev` is starting the organism.
    pub(crate) fn start_hint(&self) -> Option<String> {
        let folder = self.development_folder()?.canonicalize().ok()?;
        let folder = escape::shell_word(&folder.to_string_lossy());
        let are_down = self.is_locked() != Some(true) && self.nodes.values().all(|it| is_down(it));
        are_down.then(|| format!("{NOT_RUNNING}: start it with redlatch dev {folder}"))
    }

    /// Adds the hint on how to start the development organism, if the failure is an outage and the organism is not
    /// running.
    #[must_use]
    pub fn with_start_hint(&self, failure: Failure) -> Failure {
        if failure.code != ExitCode::Unavailable {
            return failure;
        }
        let Some(start) = self.start_hint() else { return failure };
        // Replace the general hint for an outage, because following it would only lead the user to the start hint.
        let is_general = failure.hint == ProcessError::hint(&CallError::Unavailable(String::new()));
        if is_general && self.has_dev_ended() {
            let command = start.trim_start_matches(NOT_RUNNING).trim_start_matches(": ");
            return Failure { text: NOT_RUNNING.to_owned(), ..failure }.hint(command);
        }
        match &failure.hint {
            Some(original) => {
                let both = format!("{start}; then: {original}");
                failure.hint(both)
            }
            None => failure.hint(start),
        }
    }
}

/// Whether the address is on this machine, and nothing listens there.
fn is_down(address: &str) -> bool {
    let local = address.parse().ok().filter(|it: &SocketAddr| it.ip().is_loopback());
    local.is_some_and(|socket| TcpStream::connect_timeout(&socket, CONNECT_TIMEOUT).is_err())
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn dev_has_ended_only_if_its_lock_is_free_and_no_party_listens() {
        let folder = tempfile::tempdir().expect("a folder");
        std::fs::write(folder.path().join("DEVELOPMENT"), "").expect("writable");
        let config = ClientConfig { genesis: folder.path().join("genesis.cbor"), ..ClientConfig::default() };
        assert!(!config.has_dev_ended(), "dev has never run");

        std::fs::create_dir(folder.path().join("run")).expect("writable");
        let lock = File::create(folder.path().join("run/dev.lock")).expect("writable");
        lock.lock().expect("free");
        assert!(!config.has_dev_ended() && config.start_hint().is_none(), "dev is starting");

        lock.unlock().expect("held");
        assert!(config.has_dev_ended());
        let failure = config.with_start_hint(CallError::Unavailable(String::new()).into());
        assert_eq!(failure.text, NOT_RUNNING);
        assert!(failure.hint.is_some_and(|it| it.starts_with("start it with redlatch dev ")));

        let by_hand = TcpListener::bind("127.0.0.1:0").expect("a port");
        let sentinel = by_hand.local_addr().expect("bound").to_string();
        assert!(!ClientConfig { sentinel, ..config }.has_dev_ended());
    }
}
