//! The cryptography of every TLS connection.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;

/// The algorithms of ring. They include no post-quantum key exchange.
#[expect(
    deprecated,
    reason = "the other provider, aws-lc, would add a large C build and a second source of randomness"
)]
pub fn tls_provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}
