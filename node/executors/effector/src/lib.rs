//! `redlatch-effector`, the command `redlatch effect serve`. It holds credentials, and runs the calls that the journal
//! has committed. Each call runs one *action*: a named command that the effector's operator has defined.
//!
//! ```text
//!   agent ─▶ Stage: arguments checked, inputs kept ─▶ the agent proposes the call ─▶ decision ─▶ COMMIT
//!   poll  ─▶ committed call ─▶ definition and inputs compared ─▶ claim ─▶ program or tool ─▶ masked output, outcome
//! ```
//!
//! `redlatch-gate` decides when a call may start. This crate must not start a call for any other reason, and must not
//! show a credential. It runs only on Linux.

#![forbid(unsafe_code)]

mod actions;
mod definition;
mod folder;
mod hidden;
mod listener;
mod output;
mod process;
mod programs;
mod service;
mod tool;

pub use service::{check, serve};
