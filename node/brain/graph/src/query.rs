//! The four queries. Each is a method of [`crate::View`].
//!
//! Scores are integers and ties are ordered by path, so equal snapshots give equal answers on every machine.

mod context;
mod impact;
mod rank;
mod seek;
mod sentences;
#[cfg(test)]
mod tests;

pub use impact::commits_of;
pub use rank::Weights;
