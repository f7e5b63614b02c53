//! Backups and exports of the journal, in folders.
//!
//! ```text
//!   nodes ══ signed head, leaves ══▶ save ──▶ folder ──▶ verify: decide every leaf again, compare with the head
//! ```
//!
//! `redlatch snapshot` uses this module. To *decide a leaf again* is to replay it through the journal's rules. A backup
//! is replayed when it is saved, and an export is not.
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
pub use meter::Meter;
pub use save::{Save, Source, store};
pub use verify::{replay, verify};
