//! `redlatch-base`, what every redlatch program needs: configuration, identity, transport, files and clocks.
//!
//! ```text
//!   config ──▶ T                        certificate ──▶ identity (spiffe://organism/role/name)
//!   exit: errors and exit codes              │
//!   world: clock, tasks, randomness     transport: Dialer ─▶ Link ═ mutual TLS ═▶ Listener ─▶ services
//!   keys, file: survive power loss                                                caller(&request)
//! ```
//!
//! With `--cfg madsim`, the same API runs in a simulation. There the transport has no TLS, and time and randomness come
//! from the seed. So code above this crate needs no `cfg`.
//!
//! This crate must not decide what a caller may do, or know the RPC methods of the cluster. It is also built for the
//! client tools on laptops, so it must not depend on a database, a command line parser or a log subscriber.

#![forbid(unsafe_code)]

pub mod build_id;
pub mod certificate;
pub mod config;
#[cfg(not(madsim))]
pub mod descriptors;
pub mod exit;
pub mod failpoint;
pub mod file;
pub mod flaw;
pub mod identity;
mod ignore;
pub mod key_value;
pub mod keys;
pub mod log_config;
pub mod metric_name;
pub mod party;
pub mod platform;
#[cfg(not(madsim))]
pub mod private_memory;
pub mod routine;
pub mod setup;
pub mod sha256;
pub mod short_id;
pub mod text;
pub mod transport;
pub mod validity;
pub mod version;
pub mod waiting;
pub mod world;

pub use identity::{PeerIdentity, Role};
pub use ignore::Ignore;
