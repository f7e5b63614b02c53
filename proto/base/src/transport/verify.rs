//! Checks the peer's certificate during the TLS handshake, at both ends.
//!
//! Both ends make the same checks. rustls checks the chain to the organism's authority, the validity and the
//! signatures. Then [`crate::certificate`] checks identity, usage and pin. Host names have no effect. Each handshake
//! uses the credentials that are in force at that moment. A key that the journal has admitted needs neither the
//! authority nor a configured pin. A key that the journal has replaced is refused even if it has both.
//!
//! On the RED line the pinned key suffices if the holder's certificate has expired, or is not valid yet by the clock
//! here. So an expiry never delays a RED.

use std::io;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, OtherError, ServerConfig,
    SignatureScheme,
};

use super::Credentials;
use super::credentials::{CredentialFiles, check_dates};
use super::dialer::LinkPurpose;
use crate::certificate::{AllowedPeers, ConnectionEnd, NotAuthorised, ProcessCertificate};
use crate::identity::{PeerIdentity, Role};

/// The application protocol: HTTP/2 and nothing else.
const ALPN: &[u8] = b"h2";

/// Returns the TLS configuration of a listener. A peer with the role `pin_suffices_for` is accepted
/// by its pinned key even if its certificate has expired.
pub(super) fn server_config(
    credentials: &Credentials,
    allowed_peers: AllowedPeers,
    pin_suffices_for: Option<Role>,
) -> Result<ServerConfig, Error> {
    let check = Arc::new(PeerCertificateCheck {
        credentials: credentials.clone(),
        allowed_peers,
        pin_suffices_for,
        purpose: LinkPurpose::Ordinary,
    });
    let mut config = ServerConfig::builder_with_provider(credentials.provider())
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .with_client_cert_verifier(check)
        .with_cert_resolver(Arc::new(credentials.clone()));
    config.alpn_protocols = vec![ALPN.to_vec()];
    config.session_storage = Arc::new(rustls::server::NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

/// Returns the TLS configuration for connections to `peer`.
pub(super) fn client_config(
    credentials: &Credentials,
    peer: &PeerIdentity,
    purpose: LinkPurpose,
) -> Result<ClientConfig, Error> {
    let check = Arc::new(PeerCertificateCheck {
        credentials: credentials.clone(),
        allowed_peers: AllowedPeers::Exactly(peer.clone()),
        pin_suffices_for: (purpose == LinkPurpose::Red).then_some(peer.role),
        purpose,
    });
    let mut config = ClientConfig::builder_with_provider(credentials.provider())
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(check)
        .with_client_cert_resolver(Arc::new(credentials.clone()));
    config.alpn_protocols = vec![ALPN.to_vec()];
    config.resumption = rustls::client::Resumption::disabled();
    config.enable_sni = false;
    Ok(config)
}

#[derive(Debug)]
struct PeerCertificateCheck {
    credentials: Credentials,
    allowed_peers: AllowedPeers,
    /// The role for which a pinned key suffices if the certificate is not valid now.
    pin_suffices_for: Option<Role>,
    /// A listener has [`LinkPurpose::Ordinary`].
    purpose: LinkPurpose,
}

impl PeerCertificateCheck {
    /// Decides whether to accept the peer's certificate.
    ///
    /// `check_chain` lets rustls check the chain to the authority, and the dates. For a key that the journal has
    /// admitted, only the dates are checked, and neither the chain nor a configured pin. On an unverified link, the
    /// certificate only has to name the expected peer and allow this usage.
    fn authorise(
        &self,
        files: &CredentialFiles,
        end_entity: &CertificateDer<'_>,
        end: ConnectionEnd,
        now: UnixTime,
        check_chain: impl FnOnce() -> Result<(), Error>,
    ) -> Result<(), Error> {
        let certificate = ProcessCertificate::parse(end_entity);
        if self.purpose == LinkPurpose::Unverified {
            return certificate.and_then(|parsed| parsed.check_caller(end, &self.allowed_peers)).map_err(refusal);
        }
        let directory = self.credentials.directory();
        if let Ok(certificate) = &certificate
            && directory.is_replaced(certificate)
        {
            if certificate.identity.role == Role::Node {
                // The node's key may be newer than the roster that this process knows, so ask for newer rosters.
                directory.note_unknown_node();
            }
            return Err(refusal(NotAuthorised::WrongKey(certificate.identity.short())));
        }
        // The link for rosters accepts any key with an admission or a pin, even if the admission is out of date.
        let is_known = |parsed: &ProcessCertificate| {
            directory.admitted_until(parsed).is_some()
                || (files.pins.knows(&parsed.identity) && files.pins.check(&parsed.identity, &parsed.spki).is_ok())
        };
        let admitted = certificate
            .as_ref()
            .ok()
            .filter(|parsed| directory.admits(parsed) || (self.purpose == LinkPurpose::Rosters && is_known(parsed)));
        let chain_result = match admitted {
            Some(admitted) => check_dates(admitted, now),
            None => check_chain(),
        };
        let is_admitted = admitted.is_some();
        if chain_result.is_err() && certificate.as_ref().is_ok_and(|it| it.identity.role == Role::Node) {
            directory.note_unknown_node();
        }
        // On the RED line, an error about the dates is put aside until the peer's role and key have been checked.
        let out_of_validity = match chain_result {
            Err(error) if self.pin_suffices_for.is_some() && is_out_of_validity(&error) => Some(error),
            Err(error) => return Err(as_unknown_issuer(error)),
            Ok(()) => None,
        };
        let certificate = certificate.map_err(refusal)?;
        let identity = if is_admitted {
            certificate.check_caller(end, &self.allowed_peers).map_err(refusal)?;
            certificate.identity
        } else {
            // This also rejects a node, verifier, sentinel or actuator whose key is not pinned.
            certificate.authorise(end, &self.allowed_peers, &files.pins).map_err(refusal)?
        };
        match out_of_validity {
            Some(error) if self.pin_suffices_for != Some(identity.role) || !identity.role.is_in_roster() => Err(error),
            Some(error) => {
                tracing::error!(peer = %identity, %error, "accepted on the RED line by its pinned key alone");
                Ok(())
            }
            None => Ok(()),
        }
    }

    fn tls12(&self, message: &[u8], cert: &CertificateDer<'_>, dss: &DigitallySignedStruct) -> SignatureCheckResult {
        verify_tls12_signature(message, cert, dss, &self.credentials.provider().signature_verification_algorithms)
    }

    fn tls13(&self, message: &[u8], cert: &CertificateDer<'_>, dss: &DigitallySignedStruct) -> SignatureCheckResult {
        verify_tls13_signature(message, cert, dss, &self.credentials.provider().signature_verification_algorithms)
    }

    fn schemes(&self) -> Vec<SignatureScheme> {
        self.credentials.provider().signature_verification_algorithms.supported_schemes()
    }
}

type SignatureCheckResult = Result<HandshakeSignatureValid, Error>;

/// Whether a certificate was rejected only because it is not valid now.
pub(super) fn is_out_of_validity(error: &Error) -> bool {
    use CertificateError as C;
    matches!(
        error,
        Error::InvalidCertificate(
            C::Expired | C::ExpiredContext { .. } | C::NotValidYet | C::NotValidYetContext { .. }
        )
    )
}

/// Reports a bad signature on a certificate as an unknown issuer. Two authorities may have the same name, and then a
/// bad signature means that the other authority issued the certificate.
fn as_unknown_issuer(error: Error) -> Error {
    match error {
        Error::InvalidCertificate(CertificateError::BadSignature) => {
            Error::InvalidCertificate(CertificateError::UnknownIssuer)
        }
        other => other,
    }
}

fn refusal(reason: NotAuthorised) -> Error {
    Error::InvalidCertificate(CertificateError::Other(OtherError(Arc::new(reason))))
}

/// Returns the [`NotAuthorised`] inside the error of a handshake, or else the error itself.
pub(super) fn extract_refusal(error: io::Error) -> io::Error {
    let reason = match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
        Some(Error::InvalidCertificate(CertificateError::Other(OtherError(reason)))) => {
            reason.downcast_ref::<NotAuthorised>().cloned()
        }
        _ => None,
    };
    match reason {
        Some(reason) => io::Error::new(io::ErrorKind::PermissionDenied, reason),
        None => error,
    }
}

impl ClientCertVerifier for PeerCertificateCheck {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        // A peer has only one certificate. Hints would only reveal the authority to strangers.
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let files = self.credentials.files();
        let client_verifier = &files.client_verifier;
        let chain = || client_verifier.verify_client_cert(end_entity, intermediates, now).map(drop);
        self.authorise(&files, end_entity, ConnectionEnd::Client, now, chain)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> SignatureCheckResult {
        self.tls12(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> SignatureCheckResult {
        self.tls13(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.schemes()
    }
}

impl ServerCertVerifier for PeerCertificateCheck {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let files = self.credentials.files();
        let provider = self.credentials.provider();
        let parsed = ParsedCertificate::try_from(end_entity)?;
        let algorithms = provider.signature_verification_algorithms.all;
        let chain = || {
            rustls::client::verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &files.roots,
                intermediates,
                now,
                algorithms,
            )
        };
        self.authorise(&files, end_entity, ConnectionEnd::Server, now, chain)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> SignatureCheckResult {
        self.tls12(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> SignatureCheckResult {
        self.tls13(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.schemes()
    }
}
