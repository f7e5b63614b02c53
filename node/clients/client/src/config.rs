//! A client's configuration file: the addresses of the organism's services, and the paths of the subject's keys.
//!
//! `Client::open` takes this configuration. This module also reads the trust policy, and other files that a caller
//! names.

mod development;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use redlatch_base::config::{self, Sources};
use redlatch_base::exit::ExitCode;
use redlatch_base::transport::Tls;
use redlatch_base::{file, text};
use redlatch_types::policy::Policy;
use serde::{Deserialize, Serialize};

use crate::failure::Failure;

/// A client's configuration file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct ClientConfig {
    /// The root-signed genesis, which names the first nodes.
    pub genesis: PathBuf,
    /// The trust policy for verifying receipts.
    pub policy: PathBuf,
    /// The subject's signing key.
    pub signing_key: PathBuf,
    /// `host:port` of each node's client listener, by node name.
    pub nodes: BTreeMap<String, String>,
    /// `host:port` of each verifier, by name. Operators need them to see which one is missing, and to recover a lost
    /// journal.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub verifiers: BTreeMap<String, String>,
    /// `host:port` of the sentinel. Operators and persons need it to stop something.
    pub sentinel: String,
    /// `host:port` of the actuator's hold line.
    pub actuator: String,
    /// `host:port` of the brain's service. If empty, the brain reads the caller's clone.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub brain: String,
    /// A person's software authenticator. Development organisms only.
    pub authenticator: PathBuf,
    /// Folder that stores roster changes, and the cases that `autonomy` has counted. If empty, nothing is stored.
    pub state: PathBuf,
    /// Folder with the backup on this machine. `status` shows the age of this backup.
    #[serde(skip_serializing_if = "is_unset")]
    pub backup: PathBuf,
    /// Path or URL of each gated repository, by its name in grants. Without an entry, the clone's remote is used.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub repositories: BTreeMap<String, RepositoryAddress>,
    /// What a runner may read for missions.
    #[serde(skip_serializing_if = "MissionSources::is_empty")]
    pub missions: MissionSources,
    /// Certificate, key, authority and pinned peers.
    pub tls: Tls,
}

impl ClientConfig {
    /// The configured path or URL of a repository.
    pub fn address_of(&self, repository: &str) -> Option<&str> {
        let of_missions = self.missions.repositories.get(repository);
        Some(&of_missions.or(self.repositories.get(repository))?.0)
    }

    /// Reads a configuration file. Environment variables do not override it.
    ///
    /// # Errors
    /// [`Failure`] that names the invalid file or key.
    pub fn read(file: &Path) -> Result<ClientConfig, Failure> {
        Ok(config::load(&Sources::none().file(file))?)
    }
}

/// What `redlatch mission verify` may read. An agent chooses the target, so nothing is allowed by default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct MissionSources {
    /// Hosts from which missions may read URLs, on any port.
    pub hosts: Vec<String>,
    /// Folder below which missions may read files. If empty, missions may read no files.
    pub folder: PathBuf,
    /// URLs below which the server shows everything without a login. Only for these URLs does the status 404 prove that
    /// something is absent.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub public: Vec<String>,
    /// Path or URL of each repository, by its name in grants.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub repositories: BTreeMap<String, RepositoryAddress>,
}

impl MissionSources {
    fn is_empty(&self) -> bool {
        *self == MissionSources::default()
    }
}

/// Path or URL of a repository.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(transparent)]
pub struct RepositoryAddress(#[serde(deserialize_with = "config::path_or_url")] pub String);

/// Whether a path in a configuration is not set, and so is empty.
pub fn is_unset(path: &Path) -> bool {
    path.as_os_str().is_empty()
}

/// Reads a trust policy.
///
/// # Errors
/// [`Failure`] if the file cannot be read or is not a valid policy.
pub fn read_policy(file: &Path) -> Result<Policy, Failure> {
    text::trust_policy(&read_named(file)?).map_err(|error| {
        let text = format!("{} must not be used: {error}", file.display());
        Failure::usage(text).hint("use the trust policy that was published for this organism")
    })
}

/// Reads a file that the caller has named. A failure counts as a usage error, because a missing file is the caller's
/// mistake.
pub(crate) fn read_named(path: &Path) -> Result<Vec<u8>, Failure> {
    file::read_file(path).map_err(|error| {
        let failure = Failure::from(error);
        Failure { code: ExitCode::Usage, ..failure }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sample_file_is_valid() {
        let sample = Path::new("../../../deploy/config/client.toml");
        let config: ClientConfig = config::load(&Sources::none().file(sample)).expect("valid");
        assert_eq!((config.nodes.len(), config.verifiers.len()), (3, 4));
    }

    #[test]
    fn a_configuration_can_list_what_missions_may_read() {
        let sources = Sources::none().flag("missions.hosts", "example.org,localhost");
        let config: ClientConfig = config::load(&sources).expect("valid");
        assert_eq!(config.missions.hosts, ["example.org", "localhost"]);
        let unset = config::print(&ClientConfig::default()).expect("printed");
        for table in ["missions", "verifiers", "backup", "brain"] {
            assert!(!unset.contains(table), "{unset}");
        }
    }
}
