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
//! Each large feature has one folder, in which `state` is its part of `Authority`, `decide` checks its commands,
//! `evolve` applies its events, and `summary` renders it for persons. Not every feature needs all four files. Features
//! refer to each other, because they share the state.
//!
//! ```text
//!   large features   queue, checks, mission, evidence, stops
//!   small features   declined, gates, old_defaults, owners, repeats, revocations
//!   dispatchers      state, decide, evolve, summary       hand work to the features, and have the life of an intent
//!   helpers          persons, client, grants, heads,      the checks and changes that features share
//!                    updates, rules_digests, guard
//!   data             authority, admit, index, tiles,      the shared state, and code that needs no state
//!                    development, founding, majority,
//!                    registry, webauthn, planted
//!   reader           replay                               rebuilds the state from leaves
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
pub mod evolve;
pub mod founding;
mod gates;
mod grants;
mod guard;
mod heads;
pub mod index;
pub mod majority;
pub mod mission;
mod old_defaults;
mod owners;
mod persons;
pub mod planted;
pub mod queue;
pub mod registry;
pub mod repeats;
pub mod replay;
mod revocations;
mod rules_digests;
pub mod state;
pub mod stops;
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
