//! The four queries on a snapshot. Each is a method of [`crate::View`].
//!
//! `seek` finds the files that fit some words, and `north` does the same for a task and suggests what to read next.
//! `context` returns source code, and `impact` lists the files that a change may affect.
//!
//! Scores are integers and ties are ordered by path, so equal snapshots give equal answers on every machine.

mod context;
mod impact;
mod seek;
#[cfg(test)]
mod tests;

pub use impact::{RevisionRange, commits_of};

use crate::rank;
pub use crate::rank::RankingWeights;
