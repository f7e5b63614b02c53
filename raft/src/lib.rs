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
//! The modules are grouped by topic. Each imports only from the rows below its own:
//!
//! | modules | hold |
//! |---|---|
//! | [`node`] | one node: it opens the store and starts everything else |
//! | `rpc` | Raft's calls to the peers, and the server that answers their calls |
//! | `tasks` | the work of a running node |
//! | [`shared`], `recovery` | the parts of a running node; the store of a stopped node |
//! | `apply`, `leader` | the state machine and snapshots; waiting commands and complaints |
//! | [`alarm`], `start_error` | why a node stops, or does not start |
//! | `peer` | connections, and what nodes remember of each other's disks |
//! | [`heads`], `members` | signed tree heads and receipts; voters and learners |
//! | [`archive`], `log` | the journal's leaves and proofs; the Raft log |
//!
//! This crate does not decide anything about intents, REDs or receipts. `machine` calls the pure
//! crate `redlatch-journal` for that. This crate does not know the client API, the drivers or the
//! diagnostics of a node. It never repairs a failed disk: a storage fault ends the process.

#![forbid(unsafe_code)]

pub mod alarm;
mod apply;
pub mod archive;
pub mod heads;
mod leader;
mod log;
mod members;
pub mod node;
mod peer;
pub mod planted;
mod recovery;
mod rpc;
pub mod shared;
mod start_error;
mod tasks;

pub use apply::{bumps, machine, snapshot};
pub use heads::cosign;
pub use leader::proposal_queues;
pub use log::{applied, batch, config, entry, log_store, runtime};
pub use members::{membership, roster_status};
pub use peer::{connections, memory, peers, wire};
pub use recovery::{salvage, seed};
pub use rpc::{network, server};
pub use tasks::{depose, offload, read_point};
