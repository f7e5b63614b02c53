//! Diagnostics for operators: liveness, readiness and metrics of a process.
//!
//! ```text
//!   Counter, Gauge, Histogram ──▶ Registry ──▶ /metrics          one loopback address,
//!   Condition ──▶ Readiness ─────────────────▶ /readyz, health   one thread of its own
//!                  nothing ──────────────────▶ /livez, /healthz
//! ```
//!
//! Liveness depends on nothing that a working thread could block: the endpoint has its own thread and answers
//! with a constant. Readiness is a set of named conditions and routines. Diagnostics never change what the
//! process does, and other machines cannot reach them.

mod certificate;
pub mod disk;
#[cfg(not(madsim))]
mod endpoint;
mod metrics;
mod probes;
mod readiness;
mod report;

use redlatch_base::transport::TransportError;

pub use certificate::CertificateStatus;
pub use metrics::{Counter, CounterName, Gauge, GaugeName, Histogram, HistogramName, LATENCY_BUCKETS, Registry};
pub use probes::{Probe, Probes};
pub use readiness::{Condition, ConditionReport, Readiness};
pub use report::{keep_reporting, report};

use std::net::SocketAddr;

/// The data that the endpoint shows.
#[derive(Clone, Default)]
pub struct Diagnostics {
    /// The process's metrics.
    pub metrics: Registry,
    /// The conditions of the process.
    pub readiness: Readiness,
    /// Encoded descriptor sets of the process's gRPC services, for reflection.
    pub descriptors: Vec<&'static [u8]>,
}

/// A running endpoint. Dropping it stops the endpoint.
pub struct Endpoint {
    address: SocketAddr,
    #[cfg(not(madsim))]
    _stop: tokio::sync::oneshot::Sender<()>,
}

impl Endpoint {
    /// The bound address, with the real port if port 0 was requested.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

/// Starts the endpoint on a loopback address. A simulated process has no endpoint.
pub fn start(address: SocketAddr, diagnostics: Diagnostics) -> Result<Endpoint, TransportError> {
    let address = redlatch_base::transport::loopback_only(address)?;
    #[cfg(not(madsim))]
    return endpoint::start(address, diagnostics);
    #[cfg(madsim)]
    {
        drop(diagnostics);
        Ok(Endpoint { address })
    }
}
