//! `redlatch-service`, what a long-running redlatch process needs around its core.
//!
//! ```text
//!  shell ─┬─ logs, supervisor, running, alarm: start, run and stop
//!         ├─ diagnostics: /livez /readyz /metrics, gRPC health (loopback only)
//!         ├─ store, stored_state: what must survive power loss
//!         └─ pins, build_alarm, passphrase: which build may run, and what unlocks its key
//! ```
//!
//! With `--cfg madsim` a store in memory replaces redb.
//!
//! This crate must not decide what a caller may do, or read the journal. The client of the cluster is in
//! `redlatch-link`.

#![forbid(unsafe_code)]

pub mod alarm;
pub mod build_alarm;
pub mod diagnostics;
pub mod logs;
pub mod passphrase;
pub mod pins;
pub mod running;
#[cfg(not(madsim))]
pub mod shell;
pub mod store;
pub mod stored_state;
pub mod supervisor;
