//! The part of the client library for persons and operators. Its modules propose and decide changes of the rules, stop
//! the organism, and review the track records of agents.

pub mod approve;
pub mod autonomy;
pub mod deciders;
pub mod drill;
pub mod governance;
pub mod propose;
pub mod red;
