//! What persons do: propose and decide changes of the rules, stop the organism, and judge agents.

pub mod approve;
pub mod autonomy;
pub mod deciders;
pub mod drill;
pub mod governance;
pub mod propose;
pub mod red;
