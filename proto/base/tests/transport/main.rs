//! Tests the transport over real sockets: who is admitted, who is rejected, and what strangers cannot break.
//!
//! A simulation has no TLS: see `sim/tests/simulated/transport.rs`.

#![cfg(not(madsim))]

mod admitted;
mod certificate_cases;
mod credentials;
mod peers;
mod red_line;
mod refusals;
mod replaced;
mod service;
mod unauthenticated;
