//! `redlatch-runner`, the service that runs named checks and verifies the steps of missions.
//!
//! ```text
//!   leader ◀─ asks for work ─ job loop ─▶ prove the job ─▶ fetch ─▶ sandbox ─▶ log, receipt ─▶ git gate, journal
//! ```
//!
//! It also runs the tests of releases. If the constitution has an evidence rule, the runner also counts the cases in
//! each agent's track record: see `measure`.
//!
//! When it is started with the key of an agent, the same program serves as a worker or as a reviewer: see `agent`.
//!
//! The runner listens for connections only inside its sandboxes: see `proxy`. The runner must not decide a landing, and
//! must not run a command outside the sandbox.

#![forbid(unsafe_code)]

#[cfg(not(madsim))]
pub mod agent;
#[cfg(not(madsim))]
pub mod config;
#[cfg(not(madsim))]
pub mod handler;
pub mod job_loop;
#[cfg(not(madsim))]
pub mod measure;
#[cfg(not(madsim))]
pub mod model;
#[cfg(not(madsim))]
mod probes;
#[cfg(not(madsim))]
mod proxy;
#[cfg(not(madsim))]
pub mod sandbox;
#[cfg(not(madsim))]
pub mod shell;
#[cfg(not(madsim))]
mod trial;
