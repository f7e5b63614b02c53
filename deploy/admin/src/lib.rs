//! `redlatch-admin` has the functions behind the administrators' commands. They found an organism, install and check
//! its hosts, change its nodes, draft acts of the root, and recover its journal. The crate also creates and runs
//! development organisms.
//!
//! ```text
//!   found ─▶ hosts ─▶ doctor, node, root ─▶ after a loss: recover ─▶ restore
//!   found::init ─▶ dev: all processes on one machine
//! ```
//!
//! A function takes a request struct, whose members are the options of its command. A function that signs or replaces
//! something first calls its argument `confirm`, and changes nothing unless the answer is yes.
//!
//! Only [`dev`] may print or read a terminal. The daily commands of agents and persons do not belong in this crate, but
//! in `redlatch-client`.

#![forbid(unsafe_code)]
#![cfg_attr(not(feature = "host"), allow(dead_code, reason = "the commands of a host use these items"))]

pub mod admit;
mod advised;
mod approvers;
pub mod check;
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
