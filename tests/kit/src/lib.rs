//! Fixtures that the tests of several crates share. The items of [`journal`] are also at the top.
//!
//! ```text
//!   journal    parties, keys, state and commands ◀── sentinel: receipts of its events, an outbox
//!   history    forks of a journal, with signed heads
//!   tampers    what a hostile coordinator can alter in a signing package
//!   token      keys that can fail
//! ```
//!
//! This crate builds on the pure crates only: it must not do I/O, read a clock or start a task. No
//! product crate may depend on it outside its tests.
//!
//! The unit tests of `redlatch-journal` and `redlatch-ballot` include their fixture by `#[path]`.
//! Cargo compiles a crate anew for its unit tests, so its types differ from those that this crate
//! sees. For that reason [`journal`] and [`history`] must not use other modules of this crate.

#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "most fixtures are named after what they make")]
#![allow(clippy::new_without_default, reason = "tests always call the constructor")]

mod development;
pub mod heads;
pub mod history;
pub mod journal;
pub mod sentinel;
pub mod tampers;
pub mod token;

pub use development::{genesis_of_init, numbered_parties};
pub use journal::*;
