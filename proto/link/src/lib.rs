//! `redlatch-link`, the client of the cluster for all other processes.
//!
//! ```text
//!   process ─▶ nodes, follow ─▶ transport (redlatch-base) ═ mutual TLS ═▶ the cluster
//! ```
//!
//! - [`nodes`] calls the nodes.
//! - [`follow`] reads the journal.
//! - [`accuse`] reports that the journal was shown in two conflicting versions.
//! - [`founding`] lets a party agree to the beginning of a journal.
//! - [`attestation`] reads what build systems sign, for agents and verifiers.
//! - [`rebuild`] builds the commit of a landing request, and [`changed_lines`] lists what a commit changes.
//! - [`fetch_checks`] says how git checks a fetch, and [`candidate_pack`] says what can replace a fetch.
//! - [`leftovers`] clears a clone after a killed git.
//! - `model` asks a language model, for verifiers and reviewers. It needs the feature `outside-http`.
//! - [`prefix`] checks the resource prefixes that people type, and [`spelling`] checks their patterns and refs.
//!
//! This crate must not decide what a caller may do. Laptops build it, so it must not use `redlatch-service`.

#![forbid(unsafe_code)]

pub mod accuse;
pub mod attestation;
pub mod candidate_pack;
pub mod changed_lines;
pub mod fetch_checks;
pub mod follow;
pub mod founding;
pub mod json;
pub mod leftovers;
#[cfg(all(feature = "outside-http", not(madsim)))]
pub mod model;
pub mod nodes;
pub mod prefix;
pub mod rebuild;
pub mod spelling;
pub mod trailers;
