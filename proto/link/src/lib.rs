//! `redlatch-link`, what every redlatch process needs around its core: configuration, identity, transport, storage and
//! diagnostics.
//!
//! ```text
//!            config ──▶ T            certificate ──▶ identity (spiffe://organism/role/name)
//!                                         │
//!  shell ─┬─ logs, exit, supervisor   transport: Dialer ─▶ Link ═ mutual TLS ═▶ Listener ─▶ services
//!         ├─ world: clock, tasks, randomness                                     caller(&request)
//!         ├─ diagnostics: /livez /readyz /metrics, gRPC health (loopback only)
//!         ├─ store, keys, file: what must survive power loss
//!         └─ failpoint: steps at which a test may stop it
//! ```
//!
//! With `--cfg madsim` the same names run in a simulation. There the transport has no TLS, a store in memory replaces
//! redb, and time and randomness come from the seed. So code above this crate needs no `cfg`.
//!
//! This crate decides nothing about what a caller may do. Only these modules know the journal or other formats:
//!
//! - [`nodes`] is the client of the cluster, for all other processes.
//! - [`follow`] reads the journal.
//! - [`accuse`] reports two histories.
//! - [`founding`] agrees to the beginning of a journal.
//! - [`attestation`] reads what build systems sign, for agents and verifiers.
//! - [`prefix`] checks the resource prefixes that people type.

#![forbid(unsafe_code)]

pub mod accuse;
pub mod alarm;
pub mod attestation;
pub mod build_id;
pub mod certificate;
pub mod config;
#[cfg(not(madsim))]
mod descriptors;
pub mod diagnostics;
pub mod exit;
pub mod failpoint;
pub mod file;
pub mod flaw;
pub mod follow;
pub mod founding;
pub mod identity;
pub mod json;
pub mod keys;
pub mod logs;
pub mod nodes;
pub mod passphrase;
pub mod pins;
pub mod prefix;
#[cfg(not(madsim))]
pub mod private_memory;
pub mod running;
pub mod setup;
#[cfg(not(madsim))]
pub mod shell;
pub mod store;
pub mod stored_state;
pub mod supervisor;
pub mod text;
pub mod transport;
pub mod validity;
pub mod waiting;
pub mod world;

pub use identity::{PeerIdentity, Role};
