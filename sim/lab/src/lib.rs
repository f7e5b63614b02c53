//! `redlatch-lab`, the commands that put a development organism to work: the demo, chaos runs and the benchmarks.
//!
//! ```text
//!   development organism ◀─┬─ demo: runs the tool, and checks each step
//!                          ├─ chaos: races REDs against landings under faults, and checks the promises
//!                          └─ bench: generates load through the client, and measures it
//! ```
//!
//! No other command may depend on this crate. It must never change a production organism, except by the landings and
//! the RED that a user asks of `chaos --observe`.

#![forbid(unsafe_code)]

pub mod bench;
pub mod chaos;
pub mod demo;
