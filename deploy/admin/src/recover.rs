//! `redlatch recover`: prepares the recovery of a journal after the loss of a majority of its nodes.
//!
//! ```text
//!   backup ─┐
//!   nodes, verifiers, sentinel, ─┴▶ collect ─▶ recovery/ ─▶ draft ─▶ root sign ─▶ redlatch restore,
//!   stopped stores, people                                                        on every node host
//! ```
//!
//! The backup lacks the last leaves of the journal. So it lacks some revocations, acts of the root and REDs, and the
//! numbers that were issued last. `collect` asks everyone who may still know them, and `draft` writes them into an act
//! of the root. The act begins a new history after the leaves that are left.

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

pub use collect::{Collect, collect};
pub use draft::{DraftRecovery, ReplacedNode, draft_act, draft_act_replacing};
pub use known::Known;
