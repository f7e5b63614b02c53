//! The node's configuration file.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

use redlatch_base::log_config::Logs;
use redlatch_base::setup::{self, SetupFailure};
use redlatch_base::transport::Tls;
use serde::{Deserialize, Serialize};

use crate::settings::{ArchiveSettings, DiskLimits, NodeSigningKeys, PartyAddresses, Timing};

/// The node's configuration. Relative paths are relative to the folder of the file.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct NodeConfig {
    /// Folder of the store. It is created if missing.
    pub data: PathBuf,
    /// The genesis, signed by the root.
    pub genesis: PathBuf,
    /// The number of a node that joins later. 0 if the genesis names the node.
    pub number: u64,
    /// Whether a node whose disk has lost acknowledged data may come back as a learner.
    pub rejoin: bool,
    /// Whether a node with damaged or rolled-back data keeps running in quarantine. Otherwise it exits.
    pub quarantine: bool,
    /// `host:port` of the other nodes' peer listeners, by name.
    pub peers: BTreeMap<String, String>,
    /// `host:port` of the verifiers, by name. Without them the quorum decides nothing.
    pub verifiers: BTreeMap<String, String>,
    /// `host:port` of the sentinel. Without the sentinel, no action is permitted.
    pub sentinel: String,
    /// The node's three signing keys.
    pub keys: KeyFiles,
    /// Addresses on which the node listens.
    pub listen: Listen,
    /// Timing of heartbeats and elections.
    pub timing: TimingConfig,
    /// How much space the store may take.
    pub disk: DiskConfig,
    /// Where the oldest leaves of the journal go.
    pub archive: ArchiveConfig,
    /// What to write to the log.
    pub logs: Logs,
    /// The node's certificate, the certificate authority, and the pinned keys of others.
    pub tls: Tls,
}

impl Default for NodeConfig {
    fn default() -> NodeConfig {
        NodeConfig {
            data: PathBuf::default(),
            genesis: PathBuf::default(),
            number: 0,
            rejoin: false,
            quarantine: true,
            peers: BTreeMap::default(),
            verifiers: BTreeMap::default(),
            sentinel: String::default(),
            keys: KeyFiles::default(),
            listen: Listen::default(),
            timing: TimingConfig::default(),
            disk: DiskConfig::default(),
            archive: ArchiveConfig::default(),
            logs: Logs::default(),
            tls: Tls::default(),
        }
    }
}

/// Files of the node's signing keys: PKCS#8 PEM, readable by their owner only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct KeyFiles {
    /// Signs tree heads as the log.
    pub log: PathBuf,
    /// Cosigns tree heads.
    pub cosigner: PathBuf,
    /// Signs statuses and clock readings.
    pub record: PathBuf,
}

/// Addresses on which the node listens.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Listen {
    /// For nodes.
    pub peers: SocketAddr,
    /// For all other callers.
    pub clients: SocketAddr,
    /// Health and metrics, for this machine only.
    pub diagnostics: SocketAddr,
}

impl Default for Listen {
    fn default() -> Listen {
        let loopback = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        Listen { peers: loopback(7400), clients: loopback(7401), diagnostics: loopback(7402) }
    }
}

/// Timing of heartbeats and elections, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct TimingConfig {
    /// Interval between heartbeats. It must be above the time of the slowest healthy fsync.
    pub heartbeat_ms: u64,
    /// Shortest wait before a follower campaigns.
    pub election_ms_min: u64,
    /// Longest such wait. This is also the length of the leader's lease.
    pub election_ms_max: u64,
}

impl Default for TimingConfig {
    fn default() -> TimingConfig {
        let Timing { heartbeat_ms, election_ms_min, election_ms_max } = Timing::default();
        TimingConfig { heartbeat_ms, election_ms_min, election_ms_max }
    }
}

impl From<TimingConfig> for Timing {
    fn from(config: TimingConfig) -> Timing {
        Timing {
            heartbeat_ms: config.heartbeat_ms,
            election_ms_min: config.election_ms_min,
            election_ms_max: config.election_ms_max,
        }
    }
}

/// How much space the store may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct DiskConfig {
    /// Size limit of the store, in megabytes. 0: as much as the volume has.
    pub max_mb: u64,
    /// Operators are warned when the store reaches this percentage of its limit.
    pub alarm_percent: u64,
}

impl Default for DiskConfig {
    fn default() -> DiskConfig {
        DiskConfig { max_mb: 0, alarm_percent: DiskLimits::default().alarm_percent }
    }
}

/// Where the oldest leaves of the journal go.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct ArchiveConfig {
    /// A folder for this node alone. Empty: all leaves stay in the store.
    pub folder: PathBuf,
    /// Number of the newest leaves that always stay in the store.
    pub keep_leaves: u64,
}

impl Default for ArchiveConfig {
    fn default() -> ArchiveConfig {
        ArchiveConfig { folder: PathBuf::new(), keep_leaves: 100_000 }
    }
}

impl NodeConfig {
    /// Addresses of the verifiers and the sentinel.
    pub fn parties(&self) -> PartyAddresses {
        PartyAddresses {
            verifiers: self.verifiers.clone(),
            sentinel: Some(self.sentinel.clone()).filter(|it| !it.is_empty()),
        }
    }

    /// Where the oldest leaves go. `None` if they stay in the store.
    pub fn archive_settings(&self) -> Option<ArchiveSettings> {
        let ArchiveConfig { folder, keep_leaves } = self.archive.clone();
        let is_set = !folder.as_os_str().is_empty();
        is_set.then_some(ArchiveSettings { folder, keep_leaves })
    }

    /// How much space the store may take.
    pub fn disk_limits(&self) -> DiskLimits {
        let max_mb = Some(self.disk.max_mb).filter(|max| *max > 0);
        DiskLimits {
            max_bytes: max_mb.map(|max| max.saturating_mul(1_000_000)),
            alarm_percent: self.disk.alarm_percent,
        }
    }

    /// Refuses an incomplete configuration.
    pub fn check(&self) -> Result<(), SetupFailure> {
        let paths = [
            ("data", &self.data),
            ("genesis", &self.genesis),
            ("keys.log", &self.keys.log),
            ("keys.cosigner", &self.keys.cosigner),
            ("keys.record", &self.keys.record),
        ];
        setup::require_paths(paths)?;
        if self.timing.heartbeat_ms == 0 {
            let what = "must be above 0: a follower has this long to store an entry";
            return Err(SetupFailure::setting("timing.heartbeat_ms", what));
        }
        if !(1..=100).contains(&self.disk.alarm_percent) {
            let what = "must be between 1 and 100";
            return Err(SetupFailure::setting("disk.alarm_percent", what));
        }
        Ok(())
    }

    /// Reads the signing keys.
    pub fn read_keys(&self) -> Result<NodeSigningKeys, SetupFailure> {
        let read = |key, path| setup::read_key(key, path).map(Arc::new);
        Ok(NodeSigningKeys {
            log: read("keys.log", &self.keys.log)?,
            cosigner: read("keys.cosigner", &self.keys.cosigner)?,
            record: read("keys.record", &self.keys.record)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use redlatch_base::config::{Sources, load, print};
    use redlatch_base::file;

    use super::*;

    #[test]
    fn the_printed_configuration_reads_back() {
        let mut config = NodeConfig { data: "/srv/data".into(), ..NodeConfig::default() };
        config.peers.insert("n2".into(), "127.0.0.1:7410".into());
        let text = print(&config).expect("printable");
        let sources = text.lines().fold(String::new(), |all, line| all + line + "\n");
        let folder = std::env::temp_dir().join(format!("redlatch-config-{}", std::process::id()));
        file::replace_file(&folder, sources.as_bytes(), file::Access::Public).expect("written");
        let read: NodeConfig = load(&Sources::none().file(&folder)).expect("readable");
        std::fs::remove_file(&folder).expect("removed");
        assert_eq!(read, config);
    }

    #[test]
    fn an_unknown_key_is_refused_with_the_nearest_known_key() {
        let sources = Sources::none().flag("listen.client", "127.0.0.1:1");
        let error = load::<NodeConfig>(&sources).expect_err("unknown").to_string();
        assert!(error.contains("listen.clients"), "{error}");
    }

    #[test]
    fn the_sample_file_names_every_key_and_no_other() {
        let sample = Path::new("../../deploy/config/node.toml");
        let config: NodeConfig = load(&Sources::none().file(sample)).expect("valid");
        assert_eq!(config.check().map_err(|failure| failure.to_string()), Ok(()));
        assert_eq!(config.timing, TimingConfig::default());
        assert_eq!(config.disk, DiskConfig::default());
        let defaults = ArchiveConfig::default();
        assert_eq!(config.archive.keep_leaves, defaults.keep_leaves);
        assert_eq!(config.listen.clients.port(), Listen::default().clients.port());
    }

    #[test]
    fn a_missing_path_is_named() {
        let failure = NodeConfig::default().check().expect_err("empty");
        assert_eq!(failure.to_string(), "`data`: not set");
    }

    #[test]
    fn refuses_a_heartbeat_of_zero() {
        let sample = Path::new("../../deploy/config/node.toml");
        let sources = Sources::none().file(sample).flag("timing.heartbeat_ms", "0");
        let config: NodeConfig = load(&sources).expect("readable");
        let failure = config.check().expect_err("no append could succeed");
        assert!(failure.to_string().starts_with("`timing.heartbeat_ms`"));
    }
}
