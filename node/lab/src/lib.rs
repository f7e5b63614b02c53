//! `redlatch-lab`, the commands that put a development organism to work: the demo and the benchmarks.
//!
//! ```text
//!   development organism ◀─┬─ demo: runs the tool, and checks each step
//!                          └─ bench: makes load through the client, and measures it
//! ```
//!
//! No other command may depend on this crate, and it must never change a production organism.

#![forbid(unsafe_code)]

pub mod bench;
pub mod demo;
