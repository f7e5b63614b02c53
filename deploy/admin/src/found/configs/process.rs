//! What the configuration of every process names: its own files, and the addresses of the other processes.

use std::collections::BTreeMap;
use std::path::PathBuf;

use minicbor::{Decode, Encode};
use redlatch_base::transport::Tls;

/// The files of one process, as its configuration names them.
pub(crate) struct ProcessFiles {
    /// Folder of the store, or of a client's state.
    pub(crate) data: PathBuf,
    pub genesis: PathBuf,
    pub(crate) policy: PathBuf,
    /// Folder with the signing keys.
    pub keys: PathBuf,
    /// The list of allowed builds. Empty if every build may run.
    pub(crate) builds: PathBuf,
    pub tls: Tls,
}

/// The addresses at which the processes reach each other, as `host:port`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub(crate) struct MemberAddresses {
    /// Nodes, for other nodes, by name.
    #[n(0)]
    pub peers: BTreeMap<String, String>,
    /// Nodes, for all other callers, by name.
    #[n(1)]
    pub nodes: BTreeMap<String, String>,
    /// Verifiers by name.
    #[n(2)]
    pub verifiers: BTreeMap<String, String>,
    #[n(3)]
    pub sentinel: String,
    /// The actuator, for the sentinel.
    #[n(4)]
    pub(crate) red_line: String,
    /// The actuator, for gates and operators.
    #[n(5)]
    pub(crate) hold_line: String,
}
