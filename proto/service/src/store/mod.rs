//! A small transactional key-value store: redb on a disk, or a simulated store in memory with the faults of a disk.
//!
//! ```text
//!   Store::read ──▶ one consistent view            RedbStore  (a file, fsync per commit)
//!   Store::write ─▶ all of it, durably, or none    SimStore   (volatile and durable image, SimDisk::crash)
//! ```
//!
//! When `write` returns `Ok`, its changes survive power loss. After an error of the storage the store answers no
//! further call. The process must exit and read its disk again, because a failed sync leaves the disk in an unknown
//! state.
//!
//! One test suite runs on both stores. A node keeps its journal elsewhere. This store is for the small state of the
//! other processes.

mod folder;
#[cfg(not(madsim))]
mod redb;
#[cfg(not(madsim))]
mod reserved;
mod simulated;
#[cfg(test)]
mod suite;

pub use folder::{DataFolder, is_new};
#[cfg(not(madsim))]
pub use redb::RedbStore;
pub use simulated::{SimDisk, SimStore, SyncFailure};
