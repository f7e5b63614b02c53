//! `redlatch-lab`, the commands that put a development organism to work: the demo and the benchmarks.
//!
//! No other command may depend on this crate, and it must never change a production organism.

#![forbid(unsafe_code)]

pub mod bench;
pub mod demo;
