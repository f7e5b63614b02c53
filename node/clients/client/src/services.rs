//! What enrolled services do: run checks, work on duties, and carry out effects.

pub mod attest;
pub mod duty;
pub mod effect;
pub mod runner;
pub mod trial;
