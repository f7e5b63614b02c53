//! `redlatch-model`, what a node shares with the programs around it: its configuration, and its view of the journal's
//! state.
//!
//! ```text
//!   node.toml ─▶ config ─▶ settings ─▶ the node
//!   the journal's state ─▶ view ─▶ answers for clients
//! ```
//!
//! This crate must not depend on openraft or RocksDB, because the client library and the command-line tool use it. It
//! opens no store and no connection.

#![forbid(unsafe_code)]

pub mod builds;
pub mod config;
pub mod deadlines;
pub mod gates;
pub mod settings;
pub mod view;
