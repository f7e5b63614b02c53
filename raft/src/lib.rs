//! `redlatch-raft`, the part that uses openraft: storage of the Raft log and the journal, calls between
//! nodes, batches of commands, and cosigned tree heads. The Raft log holds commands. Applying them
//! gives events, which are the leaves of a Merkle tree. This tree is the journal, and a tree head
//! is its size and root.
//!
//! ```text
//!   API (redlatch-node)                      peers
//!        |  commands                           ^  |  AppendEntries, Vote, Snapshot, Hello, heads
//!        v                                     |  v
//!   +----------+   one entry = one batch   +----------+
//!   | proposer |-------------------------->| openraft |
//!   +----------+                           +----------+
//!        ^                                   |      |
//!        | outcomes              log, vote   |      |  committed entries, in order
//!        |                                   v      v
//!        |                          +-----------+ +---------+    heads    +--------+
//!        +--------------------------| log_store | | machine |------------>| cosign |
//!                                   +-----------+ +---------+             +--------+
//!                                     synced |       | buffered, one write per entry
//!                                            v       v
//!                                   +------------------------+
//!                                   |         engine         |   RocksDB, or a simulated disk
//!                                   +------------------------+
//! ```
//!
//! This crate does not decide anything about intents, REDs or receipts. `machine` calls the pure
//! crate `redlatch-journal` for that. This crate does not know the client API, the drivers or the
//! diagnostics of a node. It never repairs a failed disk: a storage fault ends the process.

#![forbid(unsafe_code)]

mod admission;
pub mod alarm;
mod append_stream;
pub mod applied;
pub mod archive;
mod base;
pub mod batch;
pub mod bumps;
mod campaign;
mod chain;
pub mod config;
pub mod cosign;
pub mod depose;
pub mod entry;
mod exchange;
mod floor;
mod forward;
mod forwarded;
mod grievance;
pub mod heads;
mod hello;
mod history;
mod leader_complaints;
pub mod links;
pub mod log_store;
pub mod machine;
pub mod membership;
pub mod memory;
pub mod network;
pub mod node;
pub mod offload;
pub mod peers;
pub mod planted;
pub mod proposal_queues;
mod propose;
pub mod read_point;
mod recent_entries;
mod record;
mod rejoin;
mod rejoined;
pub mod runtime;
pub mod salvage;
pub mod seed;
pub mod server;
pub mod shared;
pub mod snapshot;
pub mod standing;
mod state_time_monitor;
pub mod wire;

pub use redlatch_store as engine;
pub use redlatch_tiles as tile_folder;
