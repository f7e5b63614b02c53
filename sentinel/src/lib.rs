//! `redlatch-sentinel`, the sentinel as a service: it answers intents with GREEN or WITHHELD, and
//! raises REDs.
//!
//! ```text
//!   node ─────────── evaluate ─▶┐                 ┌─▶ actuator, directly
//!   safety officer ─ raise ────▶├─ judge, outbox ─┼─▶ node 1, node 2, … in parallel
//!   journal ─ proven events ───▶┘   store first   └─▶ signed verdict
//! ```
//!
//! [`SentinelProcess`] runs the whole sentinel over any store, in the real and in the simulated
//! world. `main` adds the configuration file, the database (redb), diagnostics, logs and signal handling. The sentinel
//! can raise a RED alone, without a node, a quorum or the network.
//!
//! The sentinel does not authorize anything: a decision needs more than its GREEN. Its rules come
//! from its own configuration. It accepts frozen intents, latches and ends of stops only with receipts,
//! and trusts no single node.

#![forbid(unsafe_code)]

mod alarm;
pub mod config;
mod context;
mod counter;
mod delivery;
mod driver;
mod follow;
mod history;
mod metrics;
pub mod policies;
pub mod process;
pub mod rules;
mod service;
#[cfg(not(madsim))]
pub mod shell;
pub mod signals;
mod start;
pub mod store;

pub use alarm::FatalCause;
pub use config::SentinelConfig;
pub use counter::CounterFile;
pub use process::{SentinelParts, SentinelProcess};
pub use start::StartFailure;
