//! `redlatch-journal`, the journal's rules: a pure, synchronous decider.
//!
//! ```text
//!             admit            decide                 evolve
//!   bytes ──────────▶ Command ────────▶ events,reply ────────▶ Authority'
//!          signatures          state                     │
//!          canonical           only read                 └──leaf──▶ Log (tree, positions)
//! ```
//!
//! `Authority` is the state that the rules read. `Log` is the Merkle tree of all events, each of which is one leaf.
//!
//! - `admit` reads no state. It decodes a command, checks that the encoding is canonical, and
//!   checks every signature against the key that the record names. It may run in parallel, and its
//!   result may be cached.
//! - `decide` checks everything else against the state and changes nothing.
//! - `evolve` applies one event to the state, checks nothing and cannot fail.
//! - [`State::apply`] runs one Raft entry, an ordered batch of commands, through these three functions.
//!
//! Time comes from `Tick` commands only, and only `decide` judges expiry. All collections are
//! ordered. So two replicas that apply the same entries have equal states.
//!
//! The modules form layers. A module uses only the layers below it, and the modules that follow it in its own layer:
//!
//! ```text
//!   readers       replay, evidence                        rebuild the state from leaves
//!   dispatchers   state, decide, evolve                   hand each command and event to its feature
//!   features      mission, summary, evidence_rules,       the rules of one topic each
//!                 checks, gates, declined, owners,
//!                 repeats
//!   helpers       fence, scope, persons, client, heads,   the checks and changes that features share
//!                 updates, rules_digests, guard
//!   data          authority, admit, index, tiles,         the state of all features, and code that
//!                 development, founding, registry,        needs no state
//!                 webauthn, planted
//! ```
//!
//! docs/invariants.md lists what these rules guarantee, and the tests that check it.
//!
//! This crate does no I/O, has no clock and no randomness, and knows neither Raft nor gRPC. The
//! archive of finished records is outside, and `decide` never reads it.

#![forbid(unsafe_code)]
// A catch-all arm would silently accept a new kind of event or command.
#![cfg_attr(not(test), deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants))]

pub mod admit;
pub mod authority;
pub mod checks;
mod client;
pub mod decide;
pub mod declined;
pub mod development;
pub mod evidence;
mod evidence_rules;
pub mod evolve;
mod fence;
pub mod founding;
mod gates;
mod grants;
mod guard;
mod heads;
pub mod index;
pub mod majority;
pub mod mission;
mod owners;
mod persons;
pub mod planted;
pub mod queue;
pub mod registry;
pub mod repeats;
pub mod replay;
mod review;
mod revocations;
mod rules_digests;
pub mod scope;
pub mod state;
pub mod summary;
pub mod tiles;
mod updates;
pub mod webauthn;

#[cfg(test)]
extern crate self as redlatch_journal;
// The tests are a module of the crate, because only there can they plant a `Bug`: switch a rule off on purpose.
#[cfg(test)]
#[path = "../tests/main.rs"]
mod tests;

pub use admit::{Command, admit};
pub use authority::Authority;
pub use decide::{CommandOutcome, check_approval, decide, explain_answer};
pub use evolve::evolve;
pub use index::IndexKey;
pub use state::{EntryId, EntryResults, Log, State, TreeHead};
