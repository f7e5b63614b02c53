//! The gate's decisions as pure functions, without network, clock or disk.
//!
//! ```text
//!   intent and its proven COMMIT ──binding──▶ permit for one ref update
//!   token of the permit, last accepted token ──token──▶ accept | refuse
//!   signed statuses of the nodes ──status──▶ wait | permit | deny
//!   current ref, is the push still running? ──settle──▶ outcome to report, or none yet
//!   commit marker, signed statuses ──retry──▶ a claim waits for a retry | it ends
//!   subjects that the voters report ──subjects──▶ enrolled subjects
//!   proven rollback order, current ref ──rollback_step──▶ move the ref back | outcome to report
//! ```
//!
//! These functions verify no signatures. The caller does that first.

pub mod binding;
pub(crate) mod retry;
pub mod rollback_step;
pub mod settle;
pub mod status;
pub mod subjects;
pub mod token;
