//! `redlatch-admin`, the commands of those who run an organism: found it, install and check its hosts, change its nodes,
//! draft acts of the root, and recover its journal. It also creates and runs development organisms.
//!
//! This crate must not hold what agents and persons do every day: that is `redlatch-client`.

#![forbid(unsafe_code)]

pub mod dev;
pub mod doctor;
pub mod found;

pub mod node;
pub mod recover;
pub mod restore;
pub mod root;
mod services;
