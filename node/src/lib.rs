//! `redlatch-node`, one replica of the journal, with its API.
//!
//! ```text
//!   clients, gates, verifiers, sentinel, actuator          peers (nodes only)
//!            │ mutual TLS                                      │ mutual TLS
//!            ▼                                                 ▼
//!   service: role ▸ admit ▸ propose / signed reads      redlatch-raft's peer service
//!            │                                                 │
//!            └──────────────▶ RaftNode (redlatch-raft) ◀───────┘
//!                                │        ▲
//!           pending_reds, clock, view   drivers: REDs (stops), time, void transactions
//!                                       coordinator ─▶ verifiers, sentinel (leader only)
//!                                       witnesses ─▶ verifiers: tree heads to be cosigned
//! ```
//!
//! [`NodeProcess`] is the whole node over any storage engine, both in production and in the simulator.
//! `main` adds the configuration file, RocksDB, diagnostics, logs and process signals.
//!
//! The node does not decide about intents. Every replica judges commands with `redlatch-journal`. The authority is in
//! the signatures of a command, and not in the certificate of its sender. The node itself does not vote on intents,
//! give verdicts, or execute actions.

#![forbid(unsafe_code)]

mod admissions;
mod answer;
pub mod clock;

mod context;
pub mod coordinator;
pub mod data_folder;
mod disk;
mod dispatch;
pub mod drivers;
pub mod files;
mod fitness;
mod founding;
mod held_work;
pub mod ingress;
mod majority;
mod metrics;
pub mod pending_reds;
mod precedence;
mod presence;
pub mod process;
pub mod quarantine;
mod reports;
#[cfg(not(madsim))]
pub mod restore;
#[cfg(not(madsim))]
pub mod salvage;
mod service;
#[cfg(not(madsim))]
pub mod shell;
mod start;

mod witnesses;

pub use files::NodeFiles;
pub use process::{NodeParts, NodeProcess};
pub use start::StartFailure;
