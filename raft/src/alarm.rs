//! The faults that end a running node, and the alarm that reports the first of them.

use redlatch_store::StorageFault;

use crate::peer::peers::PeerRow;

/// Why the process must exit with an error. From then on the node does not serve, vote or acknowledge.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FatalCause {
    /// The store has failed. Nothing is retried, because a second fsync may report success for lost
    /// data.
    #[error("storage: {0}")]
    Storage(StorageFault),
    /// A peer has seen this node in a later state than the node's disk holds. So the disk was rolled back, for example
    /// from a backup.
    #[error("rolled_back: a peer remembers {0}")]
    RolledBack(PeerRow),
    /// The roster in force lists a different name or different keys under this node's number.
    #[error("the roster in force names other keys for this node")]
    NotThisNode,
    /// The root has begun a later history of the journal, with this number, and a majority of its
    /// nodes has signed the act. The journal on this disk has ended.
    #[error("history {0} of the journal has replaced the one on this disk")]
    HistoryReplaced(u64),
    /// openraft has stopped.
    #[error("consensus stopped: {0}")]
    Consensus(String),
}

/// The alarm that stops the process.
pub type Alarm = redlatch_service::alarm::Alarm<FatalCause>;
