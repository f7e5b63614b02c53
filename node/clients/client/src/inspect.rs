//! Reads and verifies the organism, and changes nothing in it.

pub mod audit;
pub mod block;
pub mod health;
pub mod manifest;
pub mod observe;
pub mod status;
pub mod trust_policy;
