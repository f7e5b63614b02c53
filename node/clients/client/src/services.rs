//! What enrolled services do: run checks, drive the landing queue, verify claims, do duties, and carry out effects.

pub mod access;
pub mod attest;
pub mod duty;
pub mod effect;
pub mod queue_driver;
pub mod runner;
mod source_files;
pub mod trial;
pub mod verification;
