//! The four queries. Each is a method of [`crate::View`].
//!
//! Scores are integers and ties are ordered by path, so equal snapshots give equal answers on every machine.

pub(crate) mod calibration;
mod context;
mod impact;
mod rank;
mod seek;
mod sentences;
#[cfg(test)]
mod tests;
mod verdict;

pub use impact::commits_of;
pub use rank::Weights;
