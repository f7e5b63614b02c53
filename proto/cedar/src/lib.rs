//! `redlatch-cedar` evaluates Cedar policies about an intent: may this subject do this action on this resource?
//!
//! ```text
//!   policy file ── parsed, validated against the caller's schema ─▶ Policies ─┐
//!   PolicyQuestion: the frozen intent, and what else the caller knows ────────┴▶ PolicyAnswer
//! ```
//!
//! Verifiers and the sentinel use this crate. Each has its own policies, and a schema that names the facts it knows.
//! Evaluation has no loops, no clock and no randomness: the same question under the same policies has the same answer.

#![forbid(unsafe_code)]

mod literals;
mod policies;
mod request;
pub mod value;

pub use policies::{BadPolicies, Policies, PolicyAnswer};
pub use request::PolicyQuestion;
pub use value::Value;
