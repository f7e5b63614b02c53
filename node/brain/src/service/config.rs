//! The configuration of the brain's service.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use redlatch_base::log_config::Logs;
use redlatch_base::transport::Tls;
use redlatch_client::ClientConfig;
use redlatch_client::config::RepositoryAddress;
use serde::{Deserialize, Serialize};

/// The service's configuration file.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct BrainConfig {
    /// Folder for clones, checkpoints and authored records.
    pub data: PathBuf,
    /// The root-signed genesis.
    pub genesis: PathBuf,
    /// The trust policy for verifying receipts.
    pub policy: PathBuf,
    /// Folder in which the service keeps a current copy of all authored records. If empty, it keeps no copy.
    #[serde(skip_serializing_if = "redlatch_client::config::is_unset")]
    pub backup: PathBuf,
    /// How many ingests and checkpoints run at the same time.
    pub workers: usize,
    /// How many writes may wait for each repository.
    pub queue: usize,
    /// For how many repositories the service keeps the snapshot in memory.
    pub loaded_max: usize,
    /// How long a job may run, in seconds.
    pub job_seconds: u64,
    /// How many bytes of records one subject may store in each repository, and among the shared notes.
    pub quota_bytes: u64,
    /// `host:port` of each node's client listener, by node name.
    pub nodes: BTreeMap<String, String>,
    /// Path or URL of each repository, by name. A repository that persons have added needs no entry.
    pub repositories: BTreeMap<String, RepositoryAddress>,
    /// The addresses.
    pub listen: Listen,
    /// Format and filter of the log.
    pub logs: Logs,
    /// Certificate, key, authority and pinned peers.
    pub tls: Tls,
}

impl Default for BrainConfig {
    fn default() -> BrainConfig {
        BrainConfig {
            data: PathBuf::new(),
            genesis: PathBuf::new(),
            policy: PathBuf::new(),
            backup: PathBuf::new(),
            workers: 2,
            queue: 64,
            loaded_max: 8,
            job_seconds: 900,
            quota_bytes: 16 << 20,
            nodes: BTreeMap::new(),
            repositories: BTreeMap::new(),
            listen: Listen::default(),
            logs: Logs::default(),
            tls: Tls::default(),
        }
    }
}

impl BrainConfig {
    /// The configuration with which the service calls the nodes as a client. The service signs nothing, so it has no
    /// signing key.
    pub fn client(&self) -> ClientConfig {
        let config = self.clone();
        ClientConfig {
            genesis: config.genesis,
            policy: config.policy,
            nodes: config.nodes,
            state: config.data,
            repositories: config.repositories,
            tls: config.tls,
            ..ClientConfig::default()
        }
    }
}

/// The section `[listen]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Listen {
    /// The address for agents and persons.
    pub clients: SocketAddr,
    /// The loopback address for health and metrics.
    pub diagnostics: SocketAddr,
}

impl Default for Listen {
    fn default() -> Listen {
        Listen { clients: (Ipv4Addr::LOCALHOST, 7950).into(), diagnostics: (Ipv4Addr::LOCALHOST, 7952).into() }
    }
}
