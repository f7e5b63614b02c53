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
    /// Trusts only the authorities in the file `authority`, and speaks `protocol` (ALPN). If `own` gives the files of a
    /// certificate and its key, this process also proves its identity with them.
    pub fn new(
        authority: &Path,
        own: Option<(&Path, &Path)>,
        protocol: &str,
    ) -> Result<ExternalConnector, TransportError> {
        ExternalConnector::trusting(credentials::roots(authority)?, own, protocol)
    }

    /// Trusts the authorities of this system. `SSL_CERT_FILE` and `SSL_CERT_DIR` replace them.
    ///
    /// # Errors
    /// [`TransportError`] if the system has no authorities, or a file of `own` cannot be used.
    pub fn with_system_roots(own: Option<(&Path, &Path)>) -> Result<ExternalConnector, TransportError> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        if roots.is_empty() {
            return Err(TransportError::NoSystemRoots);
        }
        ExternalConnector::trusting(roots, own, HTTP)
    }

    /// Trusts no host.
    pub(super) fn without_roots() -> Result<ExternalConnector, TransportError> {
        ExternalConnector::trusting(RootCertStore::empty(), None, HTTP)
    }

    fn trusting(
        roots: RootCertStore,
        own: Option<(&Path, &Path)>,
        protocol: &str,
    ) -> Result<ExternalConnector, TransportError> {
        let provider = super::tls_provider();
        let pair = |(certificate, key)| credentials::pair(certificate, key, &provider);
        let own = own.map(pair).transpose()?;
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| TransportError::Stopped(error.to_string()))?
            .with_root_certificates(roots);
        let mut config = match own {
            Some(own) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own))),
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![protocol.as_bytes().to_vec()];
        // Session resumption is off, so every connection passes all checks.
        config.resumption = rustls::client::Resumption::disabled();
        Ok(ExternalConnector(config))
    }
}
