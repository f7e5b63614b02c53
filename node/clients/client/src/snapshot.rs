//! Backups and exports of the journal, in folders.
//!
//! ```text
//!   nodes ══ signed head, leaves ══▶ save ──▶ folder ──▶ verify: decide every leaf again, compare with the head
//! ```
//!
//! Only the journal is saved. The stores of verifiers, sentinel and actuator must never go back in time.

pub mod folder;
mod list;
mod locate;
mod meter;
mod save;

#[cfg(test)]
pub(crate) mod tests;
mod verify;
mod writer;

pub use list::list;
pub use meter::Meter;
pub use save::{Save, Source, store};
pub use verify::{replay, verify};
