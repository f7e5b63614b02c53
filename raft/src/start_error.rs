//! The error of a node that does not start.

use redlatch_store::StorageFault;
use redlatch_types::NodeId;
use redlatch_types::note::KeyError;
use redlatch_types::policy::PolicyError;

use crate::peer::connections::PeerAddressError;
use crate::peer::peers::PeerRow;

/// Why a node does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The store cannot be used.
    #[error("storage: {0}")]
    Storage(#[from] StorageFault),
    /// The genesis file is not signed by the root that it names, or is signed for another organism.
    #[error("the genesis is not signed by the root it names")]
    Genesis,
    /// The genesis file's roster is invalid.
    #[error("the genesis' roster: {0}")]
    Roster(#[from] PolicyError),
    /// The roster has another name or other keys under this node's number.
    #[error("this node's name or one of its keys is not the one in the roster")]
    WrongKeys,
    /// A key in the roster cannot be used to verify signatures.
    #[error("a key in the roster cannot verify signatures: {0}")]
    RosterKeys(#[from] KeyError),
    /// A peer cannot be called.
    #[error(transparent)]
    PeerAddress(#[from] PeerAddressError),
    /// The timing contradicts itself.
    #[error("timing: {0}")]
    Timing(String),
    /// A peer remembers more of this node than its disk holds. The node must not vote. It can come
    /// back only by `Rejoin`, if its configuration allows that.
    #[error("rolled_back: node {peer} remembers {row}; this disk went back in time or was wiped")]
    RolledBack {
        /// The peer.
        peer: NodeId,
        /// What the peer remembers of this node's disk.
        row: PeerRow,
    },
    /// The store was not completely restored from a backup.
    #[error("the restore of this store was interrupted")]
    HalfRestored,
    /// openraft did not start.
    #[error("consensus: {0}")]
    Consensus(String),
}
