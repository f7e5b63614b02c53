//! Backups and exports of the journal, in folders.
//!
//! ```text
//!   nodes ══ signed tree head, leaves ══▶ save ──▶ folder ──▶ verify: replay every leaf, compare with the tree head
//! ```
//!
//! `redlatch snapshot` uses this module. A backup is replayed through the journal's rules when it is saved, and an
//! export is not.
//!
//! Only the journal is saved. The stores of verifiers, sentinel and actuator get no backup, because they must never
//! return to an earlier state.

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
pub use meter::LeafProgress;
pub use save::{Save, SaveSource, store};
pub use verify::{replay, verify};
