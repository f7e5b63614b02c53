//! `redlatch-types`, the data formats of redlatch: records, identifiers, canonical bytes, signatures and receipts.
//!
//! ```text
//!   record ──codec──▶ canonical CBOR ──sign──▶ Envelope ──open: checks the signature──▶ Signed<T>
//!   leaf of the journal ──merkle──▶ root ──checkpoint──▶ note + cosignatures ──policy──▶ verified receipt
//! ```
//!
//! Everything here is a value: no clock, no randomness, no I/O, no unordered map. Journal,
//! verifiers, sentinel, actuator, gate and the offline verifier all use these definitions. They
//! therefore agree on what was signed.
//!
//! This crate does not decide anything about state (`redlatch-journal` does), does not use the
//! network (`redlatch-link` does) and knows no protobuf (`redlatch-proto` does).

#![forbid(unsafe_code)]
// A catch-all arm would silently accept a new kind of event or command.
#![cfg_attr(not(test), deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants))]

pub mod builds;
pub mod bytes;
pub mod chain;
pub mod checkpoint;
pub mod codec;
pub mod command;
pub mod endpoint;
pub mod event;
pub mod founding;
pub mod ids;
pub mod in_force;
pub mod limits;
pub mod mandate;
pub mod merkle;
pub mod note;
pub mod pattern;
pub mod pins;
pub mod planted;
pub mod policy;
pub mod proven;
pub mod reach;
pub mod receipt;
pub mod records;
pub mod refusal;
pub mod roster_chain;
pub mod sentinel_rules;
pub mod sign;
mod stored;
pub mod time;
pub mod tree;

pub use bytes::{Bytes, Digest, PublicKey, Signature};
pub use codec::{Canonical, NotCanonical};
pub use ids::*;
pub use refusal::Refusal;
pub use sign::{Envelope, Record, SignatureScope, Signed, SigningKey};
