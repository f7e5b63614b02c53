//! Tests the service with four verifiers over mutual TLS on loopback: key ceremony, ballots, signatures, crashes,
//! roles, limits, and stores that must not be used again.
#![cfg(not(madsim))]
#![allow(clippy::unwrap_used, reason = "a test binary")]

mod advice;
mod ballot;
mod coordinator;
mod keys;
mod limits;
mod memory;
mod node;
mod outbox;
mod quorum;
mod recovery;
mod roles;
mod trace;
mod witness;
