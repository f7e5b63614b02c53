//! The Raft log: its entries, their results, and how they are stored.
//!
//! | module | holds |
//! |---|---|
//! | `config`, `runtime` | openraft's types, settings and asynchronous runtime |
//! | `batch`, `entry`, `applied` | the content of an entry, its encoding, and its results |
//! | `admission` | signature checks that run while an entry is written |
//! | `log_store`, `recent_entries` | log and vote on disk, and the newest entries in memory |

pub(crate) mod admission;
pub mod applied;
pub mod batch;
pub mod config;
pub mod entry;
pub mod log_store;
pub(crate) mod recent_entries;
pub mod runtime;
