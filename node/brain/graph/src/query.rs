//! The four queries. Each is a method of [`crate::View`].
//!
//! Scores are integers and ties are ordered by path, so equal snapshots give equal answers on every machine.

mod context;
mod impact;
mod seek;
#[cfg(test)]
mod tests;

pub use impact::commits_of;

use crate::rank;
pub use crate::rank::Weights;
