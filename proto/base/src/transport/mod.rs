//! Calls between processes: gRPC over mutual TLS, or over the simulated network.
//!
//! ```text
//!   Dialer ── channel(address, peer) ──▶ Link ═══ TLS 1.3, both certificates ═══▶ Listener ── serve ──▶ Routes
//!     ▲                                                                              ▲            │
//!     └──────────── Credentials (certificate, key, authority, pins; reloadable) ─────┘     caller(&request)
//! ```
//!
//! [`classify_failure`] says why a call has failed, for example because of a rejected certificate.
//!
//! The real and the simulated transport have the same names and signatures, so code that calls or serves needs no
//! `cfg`. This module knows no RPC methods. Each method asks [`caller`] who is calling, and decides what it may do.
//!
//! The simulation has no TLS. There a link writes its identity into the metadata of each request, and the listener
//! applies the same rule to it. The real transport never reads that metadata.

mod address;
mod config;
mod directory;
mod error;
mod failure;

#[cfg(madsim)]
#[path = "simulated.rs"]
mod backend;

#[cfg(not(madsim))]
mod calls;
#[cfg(not(madsim))]
mod connection_limiter;
#[cfg(not(madsim))]
mod credentials;
#[cfg(not(madsim))]
mod dialer;
#[cfg(not(madsim))]
mod expiring;
#[cfg(all(feature = "outside-http", not(madsim)))]
mod external;
#[cfg(all(feature = "outside-http", not(madsim)))]
mod https;
#[cfg(not(madsim))]
mod last_message;
#[cfg(not(madsim))]
mod listener;
#[cfg(not(madsim))]
mod own_threads;
#[cfg(not(madsim))]
mod provider;
#[cfg(not(madsim))]
mod verify;
#[cfg(not(madsim))]
mod backend {
    pub use super::calls::{CallPermit, call_permit};
    pub use super::credentials::{Credentials, read_certificate};
    pub use super::dialer::{CallerHeader, Dialer, Link};
    pub use super::last_message::LinkChannel;
    pub use super::listener::{Listener, Routes, caller, caller_expiry_ms, serve};
}

#[cfg(not(madsim))]
pub use address::not_bound;
pub use address::{check_address, check_addresses, check_optional_addresses, loopback_only};
#[cfg(madsim)]
pub use backend::{Arrival, DeliveryOutcome, delay, watch};
pub use backend::{
    CallPermit, CallerHeader, Credentials, Dialer, Link, Listener, Routes, call_permit, caller, caller_expiry_ms, serve,
};
#[cfg(not(madsim))]
pub use backend::{LinkChannel, read_certificate};
pub use config::{Limits, Tls};
pub use directory::{Directory, ListenerKind};
pub use error::TransportError;
#[cfg(all(feature = "outside-http", not(madsim)))]
pub use external::ExternalConnector;
pub use failure::{CertificateRejection, NotTrusted, TransportFailure, classify_failure, status_text};
#[cfg(all(feature = "outside-http", not(madsim)))]
pub use https::{HttpError, HttpService};
#[cfg(not(madsim))]
pub use provider::tls_provider;

/// Names the type of a generated client that calls through a [`Link`]: `client_type!(path::to::NodeClient)`.
///
/// The value is `NodeClient::with_interceptor(link.channel(), link.interceptor())` with and without simulation.
#[cfg(not(madsim))]
#[macro_export]
macro_rules! client_type {
    ($($client:ident)::+) => {
        $($client)::+<
            tonic::service::interceptor::InterceptedService<
                $crate::transport::LinkChannel,
                $crate::transport::CallerHeader,
            >
        >
    };
}

/// Names the type of a generated client that calls through a [`Link`]: `client_type!(path::to::NodeClient)`.
#[cfg(madsim)]
#[macro_export]
macro_rules! client_type {
    ($($client:ident)::+) => {
        $($client)::+<tonic::transport::Channel, $crate::transport::CallerHeader>
    };
}

/// Names the type of a generated server, for [`Routes::service`]: `server_type!(path::to::NodeServer<Service>)`.
///
/// The value is `NodeServer::new(service)` with and without simulation.
#[cfg(not(madsim))]
#[macro_export]
macro_rules! server_type {
    ($($server:ident)::+ < $service:ty >) => {
        $($server)::+<$service>
    };
}

/// Names the type of a generated server, for [`Routes::service`]: `server_type!(path::to::NodeServer<Service>)`.
#[cfg(madsim)]
#[macro_export]
macro_rules! server_type {
    ($($server:ident)::+ < $service:ty >) => {
        $($server)::+<$service, tonic::codegen::IdentityInterceptor>
    };
}
