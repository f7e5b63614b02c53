//! The TLS credentials of this process: its certificate and key, and the authority and pins by which it judges peers.
//!
//! All files are read, checked and replaced together. After a [`Credentials::reload`] new connections use the new
//! files. Open connections continue until one of their certificates expires. A failed reload changes nothing. Session
//! resumption is off, so every connection passes all checks.
//!
//! Nodes, sentinel and actuator can start with an expired certificate, because a pinned key suffices on the RED line.

use std::path::Path;
use std::sync::Arc;

use arc_swap::{ArcSwap, ArcSwapOption};
use redlatch_types::OrganismId;
use rustls::client::ResolvesClientCert;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ClientHello, ParsedCertificate, ResolvesServerCert, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, RootCertStore, SignatureScheme};

use super::{Directory, Tls, TransportError};
use crate::certificate::{ConnectionEnd, NotAuthorised, PinnedKeys, ProcessCertificate, is_self_signed};
use crate::exit;
use crate::file;
use crate::identity::{PeerIdentity, Role};
use crate::text;
use crate::validity::Validity;
use crate::world;

/// This process's identity, with the means to prove it and to check peers. Clones share one state.
#[derive(Clone)]
pub struct Credentials(Arc<CredentialsState>);

struct CredentialsState {
    config: Tls,
    provider: Arc<CryptoProvider>,
    current: ArcSwap<CredentialFiles>,
    directory: Directory,
    /// Why the last reload was refused.
    refused_reload: ArcSwapOption<String>,
}

/// The checked content of all files.
pub(super) struct CredentialFiles {
    pub(super) identity: PeerIdentity,
    pub(super) roots: Arc<RootCertStore>,
    pub(super) client_verifier: Arc<dyn ClientCertVerifier>,
    pub(super) pins: PinnedKeys,
    pub(super) validity: Validity,
    /// This process's certificate chain and private key.
    certified_key: Arc<CertifiedKey>,
}

/// What to do if this process's own certificate has expired or is not valid yet.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OwnExpiryPolicy {
    Reject,
    /// Accept the certificate of a node, the sentinel or the actuator.
    AcceptForRedLine,
}

impl Credentials {
    /// Reads and checks the files of a `[tls]` section.
    ///
    /// # Errors
    /// [`TransportError`] that names the key or file at fault.
    pub fn load(config: &Tls) -> Result<Credentials, TransportError> {
        let provider = super::tls_provider();
        let current =
            ArcSwap::from_pointee(CredentialFiles::load(config, &provider, OwnExpiryPolicy::AcceptForRedLine)?);
        Ok(Credentials(Arc::new(CredentialsState {
            config: config.clone(),
            provider,
            current,
            directory: Directory::load(config)?,
            refused_reload: ArcSwapOption::empty(),
        })))
    }

    /// Reads the same files again. New connections use them.
    ///
    /// # Errors
    /// [`TransportError`], also if the new certificate has another identity. The previous files stay in use, and
    /// [`Credentials::validity`] says why.
    pub fn reload(&self) -> Result<(), TransportError> {
        let reloaded = self.replace();
        match &reloaded {
            Ok(()) => self.0.refused_reload.store(None),
            Err(error) => self.refuse_reload(exit::chain(error)),
        }
        reloaded
    }

    /// Records why a reload was refused. Other code calls this if a reload fails before the certificates are read.
    pub fn refuse_reload(&self, why: String) {
        self.0.refused_reload.store(Some(Arc::new(why)));
    }

    fn replace(&self) -> Result<(), TransportError> {
        let config = &self.0.config;
        let provider = &self.0.provider;
        let fresh = CredentialFiles::load(config, provider, OwnExpiryPolicy::Reject)?;
        let before = self.identity();
        if fresh.identity != before {
            return Err(TransportError::OwnCertificate {
                path: self.0.config.certificate.clone(),
                source: NotAuthorised::WrongPeer { expected: before.short(), found: fresh.identity.short() },
            });
        }
        self.0.current.store(Arc::new(fresh));
        Ok(())
    }

    /// The identity of this process.
    pub fn identity(&self) -> PeerIdentity {
        self.0.current.load().identity.clone()
    }

    /// The admissions that this process knows.
    pub fn directory(&self) -> &Directory {
        &self.0.directory
    }

    /// The organism this process belongs to.
    pub fn organism(&self) -> OrganismId {
        self.0.current.load().identity.organism
    }

    /// Returns the validity of the certificate in use, and why the last reload was refused.
    pub fn validity(&self) -> Validity {
        let refused = self.0.refused_reload.load();
        Validity {
            refused_reload: refused.as_deref().cloned().unwrap_or_default(),
            ..self.0.current.load().validity.clone()
        }
    }

    pub(super) fn files(&self) -> Arc<CredentialFiles> {
        self.0.current.load_full()
    }

    pub(super) fn provider(&self) -> Arc<CryptoProvider> {
        Arc::clone(&self.0.provider)
    }
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Credentials").field(&self.identity().to_string()).finish()
    }
}

impl ResolvesServerCert for Credentials {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.0.current.load().certified_key))
    }
}

impl ResolvesClientCert for Credentials {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.0.current.load().certified_key))
    }

    fn has_certs(&self) -> bool {
        true
    }
}

impl CredentialFiles {
    fn load(
        config: &Tls,
        provider: &Arc<CryptoProvider>,
        expiry_policy: OwnExpiryPolicy,
    ) -> Result<CredentialFiles, TransportError> {
        let organism = parse_organism(config)?;
        let pins = PinnedKeys::parse(&config.pins)?;
        let roots = Arc::new(read_roots(required_path("authority", &config.authority)?)?);
        let certificate_file = required_path("certificate", &config.certificate)?;
        let key_file = required_path("key", &config.key)?;
        let certified_key = Arc::new(read_certified_key(certificate_file, key_file, provider)?);
        let client_verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(provider))
            .build()
            .map_err(|_| TransportError::NotAnAuthority { path: config.authority.clone() })?;
        let certificate = own_certificate(config, organism, &certified_key, &pins)?;
        let on_red_line = matches!(certificate.identity.role, Role::Node | Role::Sentinel | Role::Actuator);
        match check_chain(config, &certificate, &certified_key, &roots, &*client_verifier, provider) {
            Err(TransportError::OutOfValidity { .. })
                if on_red_line && expiry_policy == OwnExpiryPolicy::AcceptForRedLine => {}
            checked => checked?,
        }
        Ok(CredentialFiles {
            validity: certificate.validity(),
            identity: certificate.identity,
            roots,
            client_verifier,
            pins,
            certified_key,
        })
    }
}

fn parse_organism(config: &Tls) -> Result<OrganismId, TransportError> {
    if config.organism.is_empty() {
        return Err(TransportError::NotSet { key: "organism" });
    }
    let pasted = text::pasted_id(&config.organism);
    let organism = pasted.as_deref().unwrap_or(&config.organism);
    organism.parse().map_err(|_| TransportError::NotAnOrganism)
}

fn required_path<'a>(key: &'static str, path: &'a Path) -> Result<&'a Path, TransportError> {
    if path.as_os_str().is_empty() { Err(TransportError::NotSet { key }) } else { Ok(path) }
}

fn read_chain(what: &'static str, path: &Path) -> Result<Vec<CertificateDer<'static>>, TransportError> {
    let pem = file::read_file(path).map_err(|source| TransportError::File { what, source })?;
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text::without_byte_order_mark(&pem)).collect();
    match chain {
        Ok(chain) if !chain.is_empty() => Ok(chain),
        _ => Err(not_pem(what, path, &pem)),
    }
}

/// Reads the first certificate of a PEM file. Checks neither its issuer nor its validity.
///
/// # Errors
/// [`TransportError`] if the file has no certificate of a process.
pub fn read_certificate(path: &Path) -> Result<ProcessCertificate, TransportError> {
    let chain = read_chain("certificate", path)?;
    let der = chain.first().map(|first| first.as_ref()).unwrap_or_default();
    ProcessCertificate::parse(der).map_err(|source| TransportError::OwnCertificate { path: path.to_owned(), source })
}

fn not_pem(what: &'static str, path: &Path, bytes: &[u8]) -> TransportError {
    let path = path.to_owned();
    if text::is_utf16(bytes) { TransportError::Utf16 { what, path } } else { TransportError::NotPem { what, path } }
}

/// Reads the authorities in a file.
pub(super) fn read_roots(path: &Path) -> Result<RootCertStore, TransportError> {
    let mut roots = RootCertStore::empty();
    for certificate in read_chain("certificate authority", path)? {
        roots.add(certificate).map_err(|_| TransportError::NotAnAuthority { path: path.to_owned() })?;
    }
    Ok(roots)
}

/// Reads a certificate chain and its key from two files. They must belong together.
pub(super) fn read_certified_key(
    certificate: &Path,
    key: &Path,
    provider: &CryptoProvider,
) -> Result<CertifiedKey, TransportError> {
    let chain = read_chain("certificate", certificate)?;
    let pem = file::read_private(key).map_err(|source| TransportError::File { what: "private key", source })?;
    let der = PrivateKeyDer::from_pem_slice(text::without_byte_order_mark(&pem))
        .map_err(|_| not_pem("private key", key, &pem))?;
    let signing = provider
        .key_provider
        .load_private_key(der)
        .map_err(|_| TransportError::UnusableKey { path: key.to_owned() })?;
    let certified_key = CertifiedKey::new(chain, signing);
    certified_key
        .keys_match()
        .map_err(|_| TransportError::KeyMismatch { certificate: certificate.to_owned(), key: key.to_owned() })?;
    Ok(certified_key)
}

/// Reads and checks this process's own certificate.
fn own_certificate(
    config: &Tls,
    organism: OrganismId,
    certified_key: &CertifiedKey,
    pins: &PinnedKeys,
) -> Result<ProcessCertificate, TransportError> {
    let path = || config.certificate.clone();
    let refuse = |source| TransportError::OwnCertificate { path: path(), source };
    let der = certified_key.cert.first().map(|first| first.as_ref()).unwrap_or_default();
    let certificate = ProcessCertificate::parse(der).map_err(refuse)?;
    if certificate.identity.organism != organism {
        let found = certificate.identity.organism;
        return Err(TransportError::WrongOrganism { path: path(), expected: organism, found });
    }
    // If the configuration pins this process's own name, its key must match. Peers would reject another key anyway, but
    // an error here can name the file.
    if pins.knows(&certificate.identity) {
        pins.check(&certificate.identity, &certificate.spki).map_err(refuse)?;
    }
    Ok(certificate)
}

/// Checks whether peers with the same authority would accept our chain now.
fn check_chain(
    config: &Tls,
    certificate: &ProcessCertificate,
    certified_key: &CertifiedKey,
    roots: &RootCertStore,
    client_verifier: &dyn ClientCertVerifier,
    provider: &CryptoProvider,
) -> Result<(), TransportError> {
    let path = || config.certificate.clone();
    let Some((first, rest)) = certified_key.cert.split_first() else {
        return Err(TransportError::NotPem { what: "certificate", path: path() });
    };
    let now = UnixTime::since_unix_epoch(std::time::Duration::from_millis(world::now_unix_ms()));
    let checked = if is_self_signed(first) {
        // A self-signed certificate has no chain. Peers accept it if the journal has admitted its key.
        check_dates(certificate, now)
    } else if certificate.usable_by(ConnectionEnd::Client) {
        client_verifier.verify_client_cert(first, rest, now).map(drop)
    } else {
        let algorithms = provider.signature_verification_algorithms.all;
        ParsedCertificate::try_from(first).and_then(|parsed| {
            rustls::client::verify_server_cert_signed_by_trust_anchor(&parsed, roots, rest, now, algorithms)
        })
    };
    use CertificateError as C;
    match checked {
        Ok(()) => Ok(()),
        Err(rustls::Error::InvalidCertificate(C::Expired | C::ExpiredContext { .. })) => {
            Err(TransportError::OutOfValidity { path: path(), expired: true })
        }
        Err(rustls::Error::InvalidCertificate(C::NotValidYet | C::NotValidYetContext { .. })) => {
            Err(TransportError::OutOfValidity { path: path(), expired: false })
        }
        Err(_) => Err(TransportError::WrongAuthority { path: path() }),
    }
}

/// Checks that a certificate is valid now, as rustls does for a chain.
pub(super) fn check_dates(certificate: &ProcessCertificate, now: UnixTime) -> Result<(), rustls::Error> {
    let validity = certificate.validity();
    let now_ms = now.as_secs().saturating_mul(1_000);
    if now_ms < validity.starts_at_ms {
        return Err(CertificateError::NotValidYet.into());
    }
    if now_ms < validity.expires_at_ms { Ok(()) } else { Err(CertificateError::Expired.into()) }
}
