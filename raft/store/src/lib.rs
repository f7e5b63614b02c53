//! `redlatch-store`, the store of a node: an ordered key-value store with six key spaces (families)
//! behind one write-ahead log.
//!
//! ```text
//!   log_store, machine, cosign
//!        |  get, scan, last            |  write(batch, Synced | Buffered)
//!        v                             v
//!   +---------------------------------------------+     first fault
//!   |  Engine: Meta Log Leaves Nodes Index Snapshot|-------------------> process exits
//!   +---------------------------------------------+
//!        |                                   |
//!     RocksEngine (real disk)         SimEngine on a SimDisk (tests, simulation)
//! ```
//!
//! Every engine keeps these promises. One test suite checks both engines:
//!
//! 1. A batch is applied as a whole or not at all.
//! 2. Batches reach the disk in the order of their `write` calls. A crash loses a suffix of them.
//! 3. A `Synced` write returns `Ok` only after an fsync that began after the batch was written has
//!    succeeded. This also makes every earlier `Buffered` batch durable.
//! 4. The first failed write or sync is final. The engine does not retry it, and every later call
//!    fails. The caller must end the process. The next process may open the store again.
//! 5. `open` refuses a damaged write-ahead log. Only `open_cutting` drops the damaged record and all
//!    later ones. It then stores the caller's record of the loss.
//!    After a cut, no process can open the store without finding that record.
//!
//! This crate does not know what is stored: `redlatch-raft` defines the layouts. It never
//! repairs, resumes or falls back by itself.

#![forbid(unsafe_code)]

mod batch;
mod fault;
mod format;
mod frame;
#[cfg(not(madsim))]
mod rocks;
mod sim;
#[cfg(test)]
mod suite;

use std::future::Future;

pub use batch::{Op, WriteBatch};
pub use fault::{FirstFault, StorageFault};
pub use format::{FORMAT, FORMAT_KEY, FORMAT_MIN_READABLE, FormatRecord};
pub use frame::{framed, unframed};
#[cfg(not(madsim))]
pub use rocks::{BALLAST_BYTES, DB_FOLDER, RocksEngine, RocksOptions, StoreLock};
pub use sim::{FailedWrite, SimDisk, SimDiskImage, SimEngine, SyncDelay};

/// A separate, ordered key space. All families share one write-ahead log. So one batch can change
/// several families and stays atomic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Family {
    /// Small single records, such as the format, Raft's vote, the number of boots, and the last applied entry.
    Meta,
    /// The Raft log, one entry per key (index, big-endian).
    Log,
    /// Journal events in canonical bytes, one per key (position, big-endian).
    Leaves,
    /// The nodes of the journal's Merkle tree: the hashes of its complete subtrees.
    Nodes,
    /// Archive index: from a number or id to the position of a leaf.
    Index,
    /// Snapshots of the journal's state.
    Snapshot,
}

impl Family {
    /// All families, in the order of their numbers on disk.
    pub const ALL: [Family; 6] =
        [Family::Meta, Family::Log, Family::Leaves, Family::Nodes, Family::Index, Family::Snapshot];

    /// The name on disk (RocksDB column family) and in messages.
    pub fn name(self) -> &'static str {
        match self {
            Family::Meta => "meta",
            Family::Log => "log",
            Family::Leaves => "leaves",
            Family::Nodes => "nodes",
            Family::Index => "index",
            Family::Snapshot => "snapshot",
        }
    }

    /// Position in [`Family::ALL`].
    pub(crate) fn slot(self) -> usize {
        self as usize
    }
}

/// When a write is answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// After the fsync. A power loss cannot undo the write.
    Synced,
    /// After the write is in the write-ahead log. A power loss can undo it, together with every
    /// later write.
    Buffered,
}

/// A key with its value.
pub type Row = (Vec<u8>, Vec<u8>);

/// Space on the store's volume, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VolumeUsage {
    /// Space that the files of the store take.
    pub used: u64,
    /// Space that this process can still use.
    pub free: u64,
}

/// An open store. Clones share the store, which closes with the last of them.
pub trait Engine: Clone + Send + Sync + 'static {
    /// The value under `key`.
    ///
    /// # Errors
    /// Any [`StorageFault`]. After the first one every call fails with [`StorageFault::Stopped`].
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, StorageFault>;

    /// At most `limit` rows of `[from, to)`, in ascending order.
    fn scan(&self, family: Family, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StorageFault>;

    /// The row with the greatest key.
    fn last(&self, family: Family) -> Result<Option<Row>, StorageFault>;

    /// Applies `batch` as a whole. The call itself writes it, and readers see it from then on. The
    /// future resolves once the batch has the requested durability. Dropping the future does not
    /// undo the write.
    ///
    /// # Errors
    /// As [`Engine::get`]. After an error it is unknown whether the batch exists after the next
    /// open.
    fn write(
        &self,
        batch: WriteBatch,
        durability: Durability,
    ) -> impl Future<Output = Result<(), StorageFault>> + Send + 'static;

    /// Gives the space of deleted rows of `[from, to)` back to the volume. Blocks until that is
    /// done. Without this call, the engine frees the space at some later time.
    fn reclaim(&self, _family: Family, _from: &[u8], _to: &[u8]) -> Result<(), StorageFault> {
        Ok(())
    }

    /// Space on the volume. `None` if the engine has no volume.
    ///
    /// # Errors
    /// `Io` if the file system does not answer. The store stays usable.
    fn usage(&self) -> Result<Option<VolumeUsage>, StorageFault> {
        Ok(None)
    }

    /// Stops the store because of a fault that a caller noticed, such as a record that cannot be
    /// decoded. Returns the fault.
    fn record_fault(&self, fault: StorageFault) -> StorageFault;

    /// Waits for the first fault of this store, background faults included. The process waits for
    /// this and then exits.
    fn failed(&self) -> impl Future<Output = StorageFault> + Send + 'static;

    /// Passes the state after the entry at `index` to a simulated run, also while the state is
    /// rebuilt. So the run can check every applied entry.
    #[cfg(madsim)]
    fn show_state(&self, _index: u64, _state: &redlatch_journal::State) {}
}
