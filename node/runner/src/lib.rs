//! `redlatch-runner`, the service that runs named checks and verifies the steps of missions.
//!
//! ```text
//!   leader ◀─ asks for work ─ pull ─▶ worker: prove the job ─▶ fetch ─▶ sandbox ─▶ log, receipt ─▶ gate, journal
//! ```
//!
//! The runner listens for nothing and stores nothing that it needs after a restart. It must not decide a landing, and
//! must not run a command outside the sandbox.

#![forbid(unsafe_code)]

#[cfg(not(madsim))]
pub mod config;
pub mod pull;
#[cfg(not(madsim))]
pub mod sandbox;
#[cfg(not(madsim))]
pub mod worker;
