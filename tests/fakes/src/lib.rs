//! What a process under test finds around it: nodes, certificates, git and a model's provider.
//!
//! ```text
//!   process under test ── mutual TLS (certificates) ─▶ fake nodes (cluster) ─▶ one real journal
//!                      └─ repositories (git)
//! ```
//!
//! Unlike `redlatch-kit`, this crate uses files, sockets and child processes, so the simulated world
//! does not have it. It must not depend on a service crate or on Raft. No product crate may depend
//! on it outside its tests.

#![cfg(not(madsim))]
#![forbid(unsafe_code)]

pub mod certificates;
pub mod cluster;
pub mod git;
pub mod model;
