//! `redlatch-ballot`, the rules by which four verifiers vote on an intent, and three of them sign
//! the decision.
//!
//! The ballot is blind: a verifier first sends a seal, the digest of its signed vote. A seal list fixes the seals that
//! count. Then each verifier *opens* that list: it reveals its vote. The quorum's key is shared among the four (FROST,
//! RFC 9591), so any three can sign, and fewer cannot.
//!
//! ```text
//!   coordinator (untrusted)                 each verifier
//!     vote:    vote on this intent   ─▶     evaluate, store the vote
//!                                    ◀─     seal, and commitments for the signature
//!     open:    these seals count     ─▶     store the seal list
//!                                    ◀─     opened vote
//!     sign:    three of you, sign    ─▶     check the votes, build the message, use up a nonce
//!                                    ◀─     signature share
//!     three shares ─▶ signature of the quorum ─▶ command `Authorization` for the journal
//!
//!   key ceremony: round 1 ─▶ round 2 ─▶ stored share ─▶ four confirmations in the journal ─▶ active share
//! ```
//!
//! - [`verifier`]: the state of one verifier. Its methods return ordered [`VerifierEffect`]s, and a
//!   write comes before the message that needs it. The caller executes the effects one by one, and
//!   stops the process if one fails.
//! - [`coordinator`]: the rules of the party that relays messages between four verifiers, the
//!   sentinel and the journal. It needs no trust, because every receiver checks what it sends.
//! - [`ceremony`]: the generation of the key by the four verifiers. Three of them can sign.
//! - [`tally`], [`decision`]: pure functions that count votes and build the decision.
//! - [`missing`]: tells people how many approvals a decision still needs, and which verifiers may be down.
//! - [`witness`]: when a witness cosigns a tree head, and when it has seen two histories.
//!
//! A verifier builds the message that it signs from its own stored vote, and never signs bytes from
//! the wire. The nonce type has no `Clone`, and signing consumes it. So no nonce can sign twice.
//!
//! This crate does not do I/O, has no clock and generates no randomness of its own. It does not
//! evaluate candidates, does not verify receipts, and does not know who is connected.

#![forbid(unsafe_code)]
// A catch-all arm would silently accept a new kind of event or command.
#![cfg_attr(not(test), deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants))]

pub mod ceremony;
pub mod coordinator;
pub mod decision;
mod group;
pub mod messages;
pub mod missing;
mod nonce;
pub mod planted;
pub mod records;
pub mod rules;
pub mod share;
pub mod tally;
pub mod verifier;
pub mod witness;

#[cfg(test)]
extern crate self as redlatch_ballot;

pub use ceremony::{Ceremony, CeremonyEffect, CeremonyFault};
pub use coordinator::{Abstention, Coordinator, CoordinatorStep};
pub use records::{Row, VerifierEffect};
pub use rules::{BallotRules, FreezeProof, FrozenIntent, OwnSeat, QuorumKey};
pub use share::{InactiveShare, KeyShare, ShareError};
pub use tally::SignerSubset;
pub use verifier::{BallotAnswer, BallotRefusal, Verifier, VoteProgress};
