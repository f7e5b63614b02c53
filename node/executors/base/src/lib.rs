//! `redlatch-executor`: what the git hooks, the relay and the effector share. Each of these executors has
//! a `Gate`, which asks the nodes and the actuator whether an action may happen.
//!
//! ```text
//!   gate.toml ──config──▶ LoadedGate ──service──▶ poll loops, reloads, diagnostics
//!                              └──────sentinel──▶ the signal `gate/REPOSITORY`
//! ```
//!
//! This crate must not judge an action: `redlatch-gate` does that. It moves no ref and starts no program.

#![forbid(unsafe_code)]

pub mod config;
pub mod logs;
pub mod queue;
mod receipts;
pub mod sentinel;
pub mod service;
mod subjects;
