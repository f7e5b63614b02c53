//! `redlatch-admin`, the typed calls of those who run an organism: found it, install and check its hosts, change its
//! nodes, draft acts of the root, and recover its journal. It also creates and runs development organisms.
//!
//! ```text
//!   found ─▶ hosts ─▶ doctor, node, root ─▶ after a loss: recover ─▶ restore
//!   found::init ─▶ dev: all processes on one machine
//! ```
//!
//! The members of a request are the options of its command. A call that signs or replaces something asks its argument
//! `confirm` first, and changes nothing without a yes.
//!
//! Only [`dev`] may print or read a terminal. This crate must not hold what agents and persons do every day: that is
//! `redlatch-client`.

#![forbid(unsafe_code)]
#![cfg_attr(not(feature = "host"), allow(dead_code, reason = "the commands of a host use these items"))]

pub mod admit;
mod advised;
mod approvers;
pub mod dev;
pub mod doctor;
pub mod firewall;
pub mod found;
mod instance;
pub mod invite;
mod kinds;

#[cfg(feature = "host")]
pub mod node;
#[cfg(feature = "host")]
pub mod recover;
#[cfg(feature = "host")]
pub mod restore;
pub mod root;
#[cfg(feature = "host")]
pub mod server;
mod services;

pub use advised::Advised;
