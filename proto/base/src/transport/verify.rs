//! Checks the peer's certificate during the TLS handshake, at both ends.
//!
//! The *leaf* is the peer's own certificate. `Verifier` is rustls's name for this check, and has nothing to do with the
//! verifiers that vote.
//!
//! Both ends make the same checks. rustls checks the chain to the organism's authority, the validity and the
//! signatures. Then [`crate::certificate`] checks identity, usage, admission and pin of the leaf. Host names have no
//! effect. Each handshake uses the credentials that are in force at that moment. A key that the journal has admitted
//! needs neither the authority nor a configured pin. A key that the journal has replaced is refused even if it has
//! both.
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
use super::credentials::{Material, check_dates};
use super::dialer::Line;
use crate::certificate::{Admission, End, Leaf, NotAuthorised};
use crate::identity::{PeerIdentity, Role};

/// The application protocol: HTTP/2 and nothing else.
const ALPN: &[u8] = b"h2";

/// Returns the TLS configuration of a listener that admits `admission`. A peer with the role given in `pin_suffices`
/// is accepted by its pinned key even if its certificate has expired.
pub(super) fn server_config(
    credentials: &Credentials,
    admission: Admission,
    pin_suffices: Option<Role>,
) -> Result<ServerConfig, Error> {
    let verifier =
        Arc::new(Verifier { credentials: credentials.clone(), admission, pin_suffices, line: Line::Ordinary });
    let mut config = ServerConfig::builder_with_provider(credentials.provider())
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(Arc::new(credentials.clone()));
    config.alpn_protocols = vec![ALPN.to_vec()];
    config.session_storage = Arc::new(rustls::server::NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

/// Returns the TLS configuration for connections to `peer` on this line.
pub(super) fn client_config(credentials: &Credentials, peer: &PeerIdentity, line: Line) -> Result<ClientConfig, Error> {
    let verifier = Arc::new(Verifier {
        credentials: credentials.clone(),
        admission: Admission::Exactly(peer.clone()),
        pin_suffices: (line == Line::Red).then_some(peer.role),
        line,
    });
    let mut config = ClientConfig::builder_with_provider(credentials.provider())
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_client_cert_resolver(Arc::new(credentials.clone()));
    config.alpn_protocols = vec![ALPN.to_vec()];
    config.resumption = rustls::client::Resumption::disabled();
    config.enable_sni = false;
    Ok(config)
}

#[derive(Debug)]
struct Verifier {
    credentials: Credentials,
    admission: Admission,
    /// The role for which a pinned key suffices if the certificate is not valid now.
    pin_suffices: Option<Role>,
    /// The purpose of the link. A listener has [`Line::Ordinary`].
    line: Line,
}

impl Verifier {
    /// Decides whether to accept the peer's certificate.
    ///
    /// `check_chain` lets rustls check the chain to the authority, and the dates. For a key that the journal has
    /// admitted, only the dates are checked, and neither the chain nor a configured pin. On an unverified line, the
    /// certificate only has to name the expected peer and allow this usage.
    fn authorise(
        &self,
        material: &Material,
        leaf: &CertificateDer<'_>,
        end: End,
        now: UnixTime,
        check_chain: impl FnOnce() -> Result<(), Error>,
    ) -> Result<(), Error> {
        let leaf = Leaf::parse(leaf);
        if self.line == Line::Unverified {
            return leaf.and_then(|it| it.check_caller(end, &self.admission)).map_err(refusal);
        }
        let directory = self.credentials.directory();
        if let Ok(leaf) = &leaf
            && directory.is_replaced(leaf)
        {
            if leaf.identity.role == Role::Node {
                // The node's key may be newer than the roster that this process knows, so ask for newer rosters.
                directory.note_unknown_node();
            }
            return Err(refusal(NotAuthorised::WrongKey(leaf.identity.short())));
        }
        // The line for rosters accepts any key with an admission or a pin, even if the admission is out of date.
        let is_known = |it: &Leaf| {
            directory.admitted_until(it).is_some()
                || (material.pins.knows(&it.identity) && material.pins.check(&it.identity, &it.spki).is_ok())
        };
        let admitted =
            leaf.as_ref().ok().filter(|it| directory.admits(it) || (self.line == Line::Rosters && is_known(it)));
        let chain_result = match admitted {
            Some(admitted) => check_dates(admitted, now),
            None => check_chain(),
        };
        let is_admitted = admitted.is_some();
        if chain_result.is_err() && leaf.as_ref().is_ok_and(|it| it.identity.role == Role::Node) {
            directory.note_unknown_node();
        }
        // On the RED line, an error about the dates is put aside until the peer's role and key have been checked.
        let out_of_validity = match chain_result {
            Err(error) if self.pin_suffices.is_some() && is_out_of_validity(&error) => Some(error),
            Err(error) => return Err(as_unknown_issuer(error)),
            Ok(()) => None,
        };
        let leaf = leaf.map_err(refusal)?;
        let identity = if is_admitted {
            leaf.check_caller(end, &self.admission).map_err(refusal)?;
            leaf.identity
        } else {
            // This also rejects a node, verifier, sentinel or actuator (a *fixed* role) whose key is not pinned.
            leaf.authorise(end, &self.admission, &material.pins).map_err(refusal)?
        };
        match out_of_validity {
            Some(error) if self.pin_suffices != Some(identity.role) || !identity.role.is_fixed() => Err(error),
            Some(error) => {
                tracing::error!(peer = %identity, %error, "accepted on the RED line by its pinned key alone");
                Ok(())
            }
            None => Ok(()),
        }
    }

    fn tls12(&self, message: &[u8], cert: &CertificateDer<'_>, dss: &DigitallySignedStruct) -> Checked {
        verify_tls12_signature(message, cert, dss, &self.credentials.provider().signature_verification_algorithms)
    }

    fn tls13(&self, message: &[u8], cert: &CertificateDer<'_>, dss: &DigitallySignedStruct) -> Checked {
        verify_tls13_signature(message, cert, dss, &self.credentials.provider().signature_verification_algorithms)
    }

    fn schemes(&self) -> Vec<SignatureScheme> {
        self.credentials.provider().signature_verification_algorithms.supported_schemes()
    }
}

type Checked = Result<HandshakeSignatureValid, Error>;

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
pub(super) fn unwrapped(error: io::Error) -> io::Error {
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

impl ClientCertVerifier for Verifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        // A peer has only one certificate. Hints would only reveal the authority to strangers.
        &[]
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let material = self.credentials.material();
        let clients = &material.clients;
        let chain = || clients.verify_client_cert(leaf, intermediates, now).map(drop);
        self.authorise(&material, leaf, End::Client, now, chain)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Checked {
        self.tls12(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Checked {
        self.tls13(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.schemes()
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let material = self.credentials.material();
        let provider = self.credentials.provider();
        let parsed = ParsedCertificate::try_from(leaf)?;
        let algorithms = provider.signature_verification_algorithms.all;
        let chain = || {
            rustls::client::verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &material.roots,
                intermediates,
                now,
                algorithms,
            )
        };
        self.authorise(&material, leaf, End::Server, now, chain)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Checked {
        self.tls12(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Checked {
        self.tls13(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.schemes()
    }
}
