//! `redlatch recover`: prepares the recovery of a journal after the loss of a majority of its nodes.
//!
//! ```text
//!   backup ─┐
//!   nodes, verifiers, sentinel, ─┴▶ collect ─▶ recovery/ ─▶ draft ─▶ root sign ─▶ redlatch restore,
//!   stopped stores, people                                                        on every node host
//! ```
//!
//! The backup lacks the last leaves of the journal. So it lacks some revocations, acts of the root and REDs, and the
//! last values of the journal's counters, such as marker numbers and epochs. `collect` asks every party and person that
//! may still know them, and `draft` writes them into an act of the root.
//!
//! The act begins a new history after the *kept leaves*: those of the backup, followed by the later leaves that a
//! surviving node still has. All leaves after them are lost.

mod collect;
pub(crate) mod development;
mod draft;
mod findings;
mod history;
mod known;
mod survivors;
mod tail;
#[cfg(test)]
mod tests;

pub use collect::{CollectRecovery, collect};
pub use draft::{DraftRecovery, ReplacedNode, draft_act};
pub use known::KnownFacts;
