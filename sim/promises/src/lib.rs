//! `redlatch-promises`, checks of the rules that the events of every journal must obey. The simulator and
//! `redlatch chaos` share them. The crate does no I/O.
//!
//! ```text
//!   events ─┬─▶ facts, acts ─▶ latches: nothing positive in a stopped scope
//!           ├─▶ heads: only what has landed is a base or a release
//!           └─▶ steps: each permission in its order, and once
//! ```
//!
//! Each check returns the first contradiction as a sentence. This crate must not use the rules of `redlatch-journal`,
//! because it could then not detect mistakes in those rules.

#![forbid(unsafe_code)]

pub mod acts;
pub mod branches;
pub mod facts;
pub mod latches;
pub mod steps;
