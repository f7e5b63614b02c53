//! `redlatch-proto`, the gRPC messages of redlatch, compiled from `redlatch/v1/*.proto` for real and simulated runs.
//!
//! ```text
//!   redlatch/v1/*.proto --protox--> descriptor set --tonic-build--> v1 (messages, clients, servers)
//!                                        |
//!                                        +--> FILE_DESCRIPTOR_SET (gRPC reflection)
//! ```
//!
//! Signed records travel as opaque bytes inside these messages and are never encoded again. This crate checks no
//! signature, size or identity, and does not know what a message means. Servers reject a request that is not encoded
//! exactly as this crate would encode it.

pub mod answer;
#[cfg(not(madsim))]
pub mod strict;
mod witness;

/// Package `redlatch.v1`.
#[allow(
    missing_docs,
    unreachable_pub,
    clippy::all,
    clippy::unwrap_used,
    reason = "generated; the .proto files carry the documentation"
)]
pub mod v1 {
    tonic::include_proto!("redlatch.v1");
}

/// The compiled descriptors of package `redlatch.v1`, for gRPC reflection.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/redlatch_descriptor.bin"));
