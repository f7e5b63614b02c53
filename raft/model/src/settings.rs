//! The values with which a node runs. They follow from its [configuration](crate::config).

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use redlatch_types::SigningKey;
use redlatch_types::records::RosterNode;

/// Heartbeat and election timing, in milliseconds of monotonic time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// Interval between heartbeats. A leader whose fsync takes longer loses the lead. So it must be
    /// well above the time of the slowest healthy disk.
    pub heartbeat_ms: u64,
    /// Shortest wait after the leader's lease before a follower campaigns.
    pub election_ms_min: u64,
    /// Longest such wait. This is also the length of the leader's lease.
    pub election_ms_max: u64,
}

impl Default for Timing {
    fn default() -> Self {
        // 200 ms leave room for one slow fsync. After a leader fails, its lease
        // ends within 1 s, and the next election starts at most 1 s later.
        Self { heartbeat_ms: 200, election_ms_min: 600, election_ms_max: 1_000 }
    }
}

/// Where a node keeps the oldest leaves.
#[derive(Clone, Debug)]
pub struct ArchiveSettings {
    /// A folder for this node alone.
    pub folder: PathBuf,
    /// Number of the newest leaves that always stay in the store.
    pub keep_leaves: u64,
}

/// The three keys of a node.
#[derive(Clone)]
pub struct NodeSigningKeys {
    /// Signs tree heads as the log.
    pub log: Arc<SigningKey>,
    /// Cosigns tree heads.
    pub cosigner: Arc<SigningKey>,
    /// Signs statuses and clock readings.
    pub record: Arc<SigningKey>,
}

impl NodeSigningKeys {
    /// Whether these are the keys that the roster lists for `node`.
    #[must_use]
    pub fn are_of(&self, node: &RosterNode) -> bool {
        node.log_key == self.log.public_key()
            && node.cosigner_key == self.cosigner.public_key()
            && node.record_key == self.record.public_key()
    }
}

impl std::fmt::Debug for NodeSigningKeys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("NodeSigningKeys")
    }
}

/// How much space the store of a node may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskLimits {
    /// Size limit of the store, in bytes. `None`: as much as the volume has.
    pub max_bytes: Option<u64>,
    /// Operators are warned when the store reaches this percentage of the limit.
    pub alarm_percent: u64,
}

impl Default for DiskLimits {
    fn default() -> DiskLimits {
        DiskLimits { max_bytes: None, alarm_percent: 80 }
    }
}

/// Addresses of the verifiers and the sentinel.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartyAddresses {
    /// `host:port` of the verifiers, by name.
    pub verifiers: BTreeMap<String, String>,
    /// `host:port` of the sentinel.
    pub sentinel: Option<String>,
}
