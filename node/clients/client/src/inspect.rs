//! The commands that read and verify the organism, and change nothing in it.

pub mod audit;
pub mod block;
pub mod health;
pub mod manifest;
pub mod observe;
pub mod status;
pub mod trust_policy;
