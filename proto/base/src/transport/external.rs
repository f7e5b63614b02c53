//! TLS settings for services outside the organism. Each service is identified by its host name.
//!
//! The simulation has no such services.

use std::path::Path;
use std::sync::Arc;

use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, RootCertStore};

use super::{TransportError, credentials};

/// The protocol (ALPN) of [`HttpService`](super::HttpService).
const HTTP: &str = "http/1.1";

/// The TLS settings of a connection: the trusted authorities and, optionally, this process's own certificate. The
/// connection may use TLS 1.2 or 1.3.
#[derive(Clone)]
pub struct ExternalConnector(pub(super) ClientConfig);

impl ExternalConnector {
    /// Trusts only the authorities in the file `authority`, and speaks `protocol` (ALPN). `client_certificate` has the
    /// files of a certificate and its key, for mutual TLS.
    pub fn new(
        authority: &Path,
        client_certificate: Option<(&Path, &Path)>,
        protocol: &str,
    ) -> Result<ExternalConnector, TransportError> {
        ExternalConnector::trusting(credentials::read_roots(authority)?, client_certificate, protocol)
    }

    /// Trusts the authorities of this system. `SSL_CERT_FILE` and `SSL_CERT_DIR` replace them.
    ///
    /// # Errors
    /// [`TransportError`] if the system has no authorities, or a file of `client_certificate` cannot be used.
    pub fn with_system_roots(client_certificate: Option<(&Path, &Path)>) -> Result<ExternalConnector, TransportError> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        if roots.is_empty() {
            return Err(TransportError::NoSystemRoots);
        }
        ExternalConnector::trusting(roots, client_certificate, HTTP)
    }

    /// Trusts no host.
    pub(super) fn without_roots() -> Result<ExternalConnector, TransportError> {
        ExternalConnector::trusting(RootCertStore::empty(), None, HTTP)
    }

    fn trusting(
        roots: RootCertStore,
        client_certificate: Option<(&Path, &Path)>,
        protocol: &str,
    ) -> Result<ExternalConnector, TransportError> {
        let provider = super::tls_provider();
        let read_files = |(certificate, key)| credentials::read_certified_key(certificate, key, &provider);
        let client_certificate = client_certificate.map(read_files).transpose()?;
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| TransportError::Stopped(error.to_string()))?
            .with_root_certificates(roots);
        let mut config = match client_certificate {
            Some(client_certificate) => {
                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(client_certificate)))
            }
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![protocol.as_bytes().to_vec()];
        // Session resumption is off, so every connection passes all checks.
        config.resumption = rustls::client::Resumption::disabled();
        Ok(ExternalConnector(config))
    }
}
