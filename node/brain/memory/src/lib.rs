//! `redlatch-brain-memory`: notes, other authored records and proof marks, and the one place that answers a request.
//!
//! ```text
//!   Request, BrainCaller, time ─▶ Brain ─▶ BrainAnswer
//!                                   ├─ View            the snapshot
//!                                   ├─ RecordStore     signed records: the repository's own, and the shared ones
//!                                   ├─ ProofMarks      unused proof marks
//!                                   └─ OrganismFacts   blocks, missions, maintainers and keys
//! ```
//!
//! This crate must not link a parser, call a node, read a clock or move a ref.

#![forbid(unsafe_code)]

mod brain;
#[cfg(not(madsim))]
pub mod checkpoint;
mod entry;
mod error;
mod local;
mod marks;
#[cfg(not(madsim))]
pub mod migration;
mod organism;
mod patch;
mod pin;
mod quota;
mod store;

pub use brain::{Brain, is_write};
pub use entry::{AuthoredRecord, plain_note, sign};
pub use error::Error;
pub use local::LocalBrain;
pub use marks::ProofMarks;
pub use organism::{BrainCaller, BrainMission, OrganismFacts};
pub use patch::{PATCH_BYTES_MAX, receive};
pub use store::{BACKUP_BYTES_MAX, RecordStore, StoreSummary};
