//! The keys and defaults of `gate.toml`, which configures the git hooks, a relay or an effector.
//!
//! The crate `redlatch-executor` reads the file, and builds a gate from it.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use redlatch_base::transport::Tls;
use serde::{Deserialize, Serialize};

use crate::gate::GateTimeLimits;

/// A gate's configuration file. Paths are relative to its folder, because git runs the hooks in the repository.
/// Environment variables are ignored, because the client that pushes may influence them.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct GateConfig {
    /// Name of the repository, as used in grants.
    pub repository: String,
    /// Folder for the gate's state. Created if it does not exist.
    pub state: PathBuf,
    /// The root-signed genesis with the first roster and subjects. The gate follows later changes of both.
    pub genesis: PathBuf,
    /// The trust policy that receipts must meet.
    pub policy: PathBuf,
    /// The gate's signing key.
    pub signing_key: PathBuf,
    /// Maximum age of the nodes' statuses when the ref moves, in milliseconds.
    pub freshness_ms: u64,
    /// Timeout for all other answers of the nodes, in milliseconds.
    pub deadline_ms: u64,
    /// `host:port` of the actuator's hold line. Only a development gate may lack it, and then asks only the nodes.
    pub hold_line: String,
    /// Maximum age of the actuator's answer when the ref moves, in milliseconds.
    pub hold_line_freshness_ms: u64,
    /// `host:port` of the sentinel, to which `gate watch` reports whether git asks the gate. If empty, there are no
    /// reports.
    pub sentinel: String,
    /// Address for health checks and metrics of `gate watch`, reachable only from this machine. If empty, there are
    /// none.
    pub diagnostics: String,
    /// How long a candidate or evidence ref stays after nothing needs it, in milliseconds. Only the gate's service removes
    /// such refs.
    pub unused_refs_ms: u64,
    /// `host:port` of every node's client listener, by node name. May include nodes that join later.
    pub nodes: BTreeMap<String, String>,
    /// Certificate, key, authority and pinned peers.
    pub tls: Tls,
}

impl Default for GateConfig {
    fn default() -> GateConfig {
        let GateTimeLimits { freshness, hold_line_freshness, deadline } = GateTimeLimits::default();
        GateConfig {
            repository: String::new(),
            state: PathBuf::new(),
            genesis: PathBuf::new(),
            policy: PathBuf::new(),
            signing_key: PathBuf::new(),
            freshness_ms: millis(freshness),
            deadline_ms: millis(deadline),
            hold_line: String::new(),
            hold_line_freshness_ms: millis(hold_line_freshness),
            sentinel: String::new(),
            diagnostics: String::new(),
            unused_refs_ms: 10 * 60 * 1_000,
            nodes: BTreeMap::new(),
            tls: Tls::default(),
        }
    }
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}
