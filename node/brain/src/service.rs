//! `redlatch-brain serve`, the service that answers questions about an organism's repositories. For each
//! repository it keeps a clone, a snapshot and the records.
//!
//! ```text
//!   remote ═ mutual TLS ═▶ listener ─▶ runtime (schedule decides) ─▶ backend: clone, parsers, checkpoints, stores
//!                             │           ▲
//!                             └▶ watch ───┘ ◀─ nodes: served paths, subjects, landed commits
//! ```
//!
//! The simulated world runs `runtime` and `schedule` with a backend of its own.

#[cfg(not(madsim))]
mod backend;
#[cfg(not(madsim))]
pub mod config;
#[cfg(not(madsim))]
mod garden_counts;
mod health;
#[cfg(not(madsim))]
mod jobs;
#[cfg(not(madsim))]
mod listener;
#[cfg(not(madsim))]
pub mod remote;
pub mod runtime;
pub mod schedule;
#[cfg(not(madsim))]
mod shell;
#[cfg(not(madsim))]
mod stores;
pub mod tickets;
#[cfg(not(madsim))]
mod watch;

#[cfg(not(madsim))]
pub use shell::main;
