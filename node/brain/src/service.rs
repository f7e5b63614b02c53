//! `redlatch-brain serve`: one brain for each served repository of an organism.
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
mod gardener;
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
