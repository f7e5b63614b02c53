//! `redlatch-relay` protects a repository on GitHub, GitLab or Gitea. A forge runs no hooks, so the relay pushes each
//! landing itself.
//!
//! ```text
//!   redlatch gate rehearse ▶ Rehearse ▶ tries the forge on a scratch repository
//!   redlatch gate connect ─▶ Connect ─▶ the forge's rules, forge.toml; Disconnect undoes that
//!   redlatch gate check ───▶ check ───▶ tests the rules, and reports to the journal
//!   redlatch gate relay ───▶ run ─────▶ landings, rollbacks, comments on pull requests
//! ```
//!
//! This crate must not decide whether a ref may move: `redlatch-gate` does that. It runs only on Linux.

#![forbid(unsafe_code)]

mod connect;
mod forge;
mod service;

pub use connect::{Connect, Disconnect, Rehearse, RepairedRepository, check, reconnect};
pub use forge::ci::CiConfig;
pub use forge::{ForgeConfig, is_connected};
pub use service::{configurations, run, run_folder};
