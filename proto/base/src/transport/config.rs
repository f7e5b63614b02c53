//! Configuration of connections: the `[tls]` section, and the limits of a listener.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// How long a connection may be silent before the caller sends a keepalive.
pub(super) const KEEPALIVE: Duration = Duration::from_secs(5);
/// Timeout for the answer to a keepalive.
pub(super) const KEEPALIVE_DEADLINE: Duration = Duration::from_secs(3);

/// The `[tls]` section of a configuration file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Tls {
    /// The organism's id, 64 hex digits.
    pub organism: String,
    /// PEM file with this process's certificate, leaf first.
    pub certificate: PathBuf,
    /// PEM file with its private key. Only the owner may read it.
    pub key: PathBuf,
    /// PEM file with the organism's certificate authority. It has two certificates while the authority changes.
    pub authority: PathBuf,
    /// File with the roster at the time of this party's admission. It has the first pins and addresses of parties that
    /// joined after the founding.
    #[serde(skip_serializing_if = "is_unset")]
    pub roster: PathBuf,
    /// Pinned keys of fixed roles: `"node/n1" = ["<sha256 of the public key info, hex>"]`.
    pub pins: BTreeMap<String, Vec<String>>,
}

fn is_unset(path: &Path) -> bool {
    path.as_os_str().is_empty()
}

/// The limits of a listener. They bound what a single peer can use up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Concurrent streams on one connection.
    pub streams_max: u32,
    /// Bytes of headers in one request.
    pub header_list_bytes_max: u32,
    /// Streams that a peer has opened and reset, and that wait for cleanup. Above this number the connection is closed.
    pub reset_streams_max: usize,
    /// Concurrent handshakes, at most a quarter of the process's descriptors. At the limit, a new handshake replaces
    /// the oldest handshake of the source address that has the most handshakes.
    pub handshakes_max: usize,
    /// Concurrent handshakes from one source address. At the limit, a new one replaces the oldest one of that source.
    pub handshakes_per_source_max: usize,
    /// Established connections from one source address. At the limit, a new one is rejected.
    pub connections_per_source_max: usize,
    /// Whether the upper half of the process's descriptors is reserved for other listeners. A connection that would
    /// take one of them is closed at once.
    pub low_priority: bool,
    /// Open calls of one identity, over all its connections. A further call gets the status `limit`.
    pub calls_per_caller_max: usize,
    /// Timeout of a handshake.
    pub handshake_deadline: Duration,
    /// How long a connection may be silent before the listener sends a keepalive, and the timeout for its answer.
    pub keepalive: Duration,
    /// How long open calls may continue after shutdown has begun.
    pub drain: Duration,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            streams_max: 64,
            header_list_bytes_max: 8 * 1024,
            reset_streams_max: 20,
            handshakes_max: 256,
            handshakes_per_source_max: 64,
            connections_per_source_max: 1024,
            low_priority: false,
            // As many as the limits on streams and connections allow.
            calls_per_caller_max: 64 * 1024,
            handshake_deadline: Duration::from_secs(3),
            keepalive: Duration::from_secs(10),
            drain: Duration::from_secs(5),
        }
    }
}
