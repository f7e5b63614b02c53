//! Tests of the ballot, the key ceremony and the witness. They form one program, so their fixtures are compiled once.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod ballot;
mod ceremony;
mod copied_seal;
mod hostile;
mod properties;
mod signatures;
mod witness;
mod world;
