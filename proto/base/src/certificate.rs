//! Reads a peer's identity from its X.509 certificate, and checks its organism, role, usage and pinned key.
//!
//! The identity is a URI in the subject alternative name (SAN). Apart from it, only the extended key usages, the basic
//! constraints, the validity and the key are read. The subject (CN) and the serial number are ignored.
//! `transport::verify` has already checked the chain to the organism's authority.

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use redlatch_types::{Digest, OrganismId};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

use crate::identity::{NotAnIdentity, PeerIdentity, Role};
use crate::text;
use crate::validity::Validity;

/// The end of a connection that presents a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionEnd {
    /// The end that connects.
    Client,
    /// The end that listens.
    Server,
}

/// Why a certificate is rejected. Apart from its identity, these errors contain no text that the peer controls.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotAuthorised {
    /// It is not one X.509 certificate.
    #[error("the certificate cannot be parsed")]
    Unparsable,
    /// It belongs to a certificate authority, not to a process.
    #[error("the certificate is an authority's, not a process's")]
    Authority,
    /// It has no SAN URI.
    #[error("the certificate has no SAN URI (the common name is never read)")]
    NoUri,
    /// It has several SAN URIs.
    #[error("the certificate has {0} SAN URIs instead of one")]
    ManyUris(usize),
    /// Its URI is not an identity.
    #[error("the certificate's SAN URI is not an identity: {0}")]
    NotAnIdentity(#[from] NotAnIdentity),
    /// It may not be used at this end of a connection.
    #[error("the certificate may not be used by a {}", end_name(*.0))]
    WrongUsage(ConnectionEnd),
    /// It belongs to another organism.
    #[error("the certificate belongs to organism {found}, not {expected}")]
    WrongOrganism {
        /// Ours.
        expected: OrganismId,
        /// Theirs.
        found: OrganismId,
    },
    /// This listener does not admit its role.
    #[error("role {0} is not admitted here")]
    WrongRole(Role),
    /// Another peer answered than the one that was dialled.
    #[error("expected {expected}, found {found}")]
    WrongPeer {
        /// Who was dialled.
        expected: String,
        /// Who answered.
        found: String,
    },
    /// The peer has no pin, although a node, verifier, sentinel or actuator always needs one.
    #[error("{0} has no pinned key")]
    NotPinned(String),
    /// The right name with another key.
    #[error("the key of {0} is not the pinned one")]
    WrongKey(String),
}

fn end_name(end: ConnectionEnd) -> &'static str {
    match end {
        ConnectionEnd::Client => "client",
        ConnectionEnd::Server => "server",
    }
}

/// The certificate of a process, as opposed to that of an authority. Nothing is checked yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessCertificate {
    /// The identity that it names.
    pub identity: PeerIdentity,
    /// SHA-256 of its SubjectPublicKeyInfo in DER.
    pub spki: Digest,
    /// Start of its validity, in seconds since 1970.
    pub not_before_s: i64,
    /// End of its validity, in seconds since 1970.
    pub not_after_s: i64,
    has_client_usage: bool,
    has_server_usage: bool,
}

impl ProcessCertificate {
    /// Reads a DER certificate.
    ///
    /// # Errors
    /// [`NotAuthorised`] if it is not a process's certificate with exactly one SAN URI that is an identity.
    pub fn parse(der: &[u8]) -> Result<ProcessCertificate, NotAuthorised> {
        let (rest, certificate) = X509Certificate::from_der(der).map_err(|_| NotAuthorised::Unparsable)?;
        if !rest.is_empty() {
            return Err(NotAuthorised::Unparsable);
        }
        let unparsable = |_| NotAuthorised::Unparsable;
        if certificate.basic_constraints().map_err(unparsable)?.is_some_and(|basic| basic.value.ca) {
            return Err(NotAuthorised::Authority);
        }
        let usage = certificate.extended_key_usage().map_err(unparsable)?;
        let identity = sole_uri(&certificate)?.parse::<PeerIdentity>()?;
        Ok(ProcessCertificate {
            identity,
            spki: Digest::of(certificate.public_key().raw),
            not_before_s: certificate.validity().not_before.timestamp(),
            not_after_s: certificate.validity().not_after.timestamp(),
            has_client_usage: usage.as_ref().is_some_and(|usage| usage.value.client_auth),
            has_server_usage: usage.as_ref().is_some_and(|usage| usage.value.server_auth),
        })
    }

    /// Reads the first certificate of a PEM text, and checks that the first certificate of `authority` has signed it.
    /// Returns `None` if the authority has not signed it.
    ///
    /// # Errors
    /// [`NotAuthorised`] if either text has no certificate, or as from [`ProcessCertificate::parse`].
    pub fn issued_by(authority: &[u8], pem: &[u8]) -> Result<Option<ProcessCertificate>, NotAuthorised> {
        let authority = first_certificate(authority)?;
        let certificate = first_certificate(pem)?;
        let parse = |der| X509Certificate::from_der(der).map_err(|_| NotAuthorised::Unparsable);
        let (_, issuer) = parse(authority.as_ref())?;
        let (_, issued) = parse(certificate.as_ref())?;
        let is_signed = issuer.is_ca()
            && issued.issuer() == issuer.subject()
            && issued.verify_signature(Some(issuer.public_key())).is_ok();
        let parsed = ProcessCertificate::parse(certificate.as_ref())?;
        Ok(is_signed.then_some(parsed))
    }

    /// Its validity in milliseconds.
    pub fn validity(&self) -> Validity {
        let ms = |seconds: i64| u64::try_from(seconds).unwrap_or(0).saturating_mul(1_000);
        Validity {
            starts_at_ms: ms(self.not_before_s),
            // The certificate is valid throughout its last second (RFC 5280 §4.1.2.5).
            expires_at_ms: ms(self.not_after_s.saturating_add(1)),
            refused_reload: String::new(),
        }
    }

    /// Whether its extended key usages allow this end of a connection. A certificate without usages allows neither end.
    pub fn usable_by(&self, end: ConnectionEnd) -> bool {
        match end {
            ConnectionEnd::Client => self.has_client_usage,
            ConnectionEnd::Server => self.has_server_usage,
        }
    }

    /// Checks usage, identity and pin, in this order.
    pub fn authorise(
        self,
        end: ConnectionEnd,
        allowed_peers: &AllowedPeers,
        pins: &PinnedKeys,
    ) -> Result<PeerIdentity, NotAuthorised> {
        self.check_caller(end, allowed_peers)?;
        pins.check(&self.identity, &self.spki)?;
        Ok(self.identity)
    }

    /// Checks usage and identity, for a key that needs no configured pin.
    pub fn check_caller(&self, end: ConnectionEnd, allowed_peers: &AllowedPeers) -> Result<(), NotAuthorised> {
        if !self.usable_by(end) {
            return Err(NotAuthorised::WrongUsage(end));
        }
        allowed_peers.check(&self.identity)
    }
}

/// When any certificate is valid, also one that names no process. `None` if it cannot be parsed.
pub fn validity_of(der: &[u8]) -> Option<Validity> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    let milliseconds = |time: x509_parser::time::ASN1Time| u64::try_from(time.timestamp()).unwrap_or(0) * 1_000;
    let starts_at_ms = milliseconds(certificate.validity().not_before);
    Some(Validity {
        starts_at_ms,
        expires_at_ms: milliseconds(certificate.validity().not_after),
        refused_reload: String::new(),
    })
}

/// Whether a DER certificate is signed with its own key.
pub fn is_self_signed(der: &[u8]) -> bool {
    X509Certificate::from_der(der).is_ok_and(|(_, certificate)| {
        certificate.issuer() == certificate.subject() && certificate.verify_signature(None).is_ok()
    })
}

fn first_certificate(pem: &[u8]) -> Result<CertificateDer<'static>, NotAuthorised> {
    CertificateDer::from_pem_slice(text::without_byte_order_mark(pem)).map_err(|_| NotAuthorised::Unparsable)
}

fn sole_uri<'a>(certificate: &'a X509Certificate<'_>) -> Result<&'a str, NotAuthorised> {
    let names = certificate.subject_alternative_name().map_err(|_| NotAuthorised::Unparsable)?;
    let names = names.map(|extension| extension.value.general_names.as_slice()).unwrap_or_default();
    let uris: Vec<&str> = names
        .iter()
        .filter_map(|name| match name {
            GeneralName::URI(uri) => Some(*uri),
            _ => None,
        })
        .collect();
    match uris.as_slice() {
        [] => Err(NotAuthorised::NoUri),
        [uri] => Ok(uri),
        many => Err(NotAuthorised::ManyUris(many.len())),
    }
}

/// The peers that one end of a connection accepts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AllowedPeers {
    /// Every peer of the organism with one of these roles. Each method decides which roles may call it.
    Roles {
        /// The organism.
        organism: OrganismId,
        /// The roles.
        roles: BTreeSet<Role>,
    },
    /// Only this peer.
    Exactly(PeerIdentity),
}

impl AllowedPeers {
    /// Checks whether `identity` is one of these peers.
    pub fn check(&self, identity: &PeerIdentity) -> Result<(), NotAuthorised> {
        let expected = match self {
            AllowedPeers::Roles { organism, .. } => *organism,
            AllowedPeers::Exactly(peer) => peer.organism,
        };
        if identity.organism != expected {
            return Err(NotAuthorised::WrongOrganism { expected, found: identity.organism });
        }
        match self {
            AllowedPeers::Roles { roles, .. } if !roles.contains(&identity.role) => {
                Err(NotAuthorised::WrongRole(identity.role))
            }
            AllowedPeers::Exactly(peer) if peer != identity => {
                Err(NotAuthorised::WrongPeer { expected: peer.short(), found: identity.short() })
            }
            _ => Ok(()),
        }
    }
}

/// Pinned keys: for each `role/name`, the SHA-256 of each SubjectPublicKeyInfo that its holder may use.
///
/// Nodes, verifiers, sentinel and actuator need a pin. For other roles a pin is optional, but it is
/// enforced if it exists. During a key change a name may have two pins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PinnedKeys(BTreeMap<(Role, String), BTreeSet<Digest>>);

/// A malformed pin.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a pin: expected \"role/name\" = [\"<sha256 of the public key info, hex>\"]")]
pub struct NotAPin(pub String);

impl PinnedKeys {
    /// No pins.
    pub fn none() -> PinnedKeys {
        PinnedKeys::default()
    }

    /// Adds a pin.
    pub fn add(&mut self, role: Role, name: impl Into<String>, spki: Digest) {
        self.0.entry((role, name.into())).or_default().insert(spki);
    }

    /// Reads the `[tls.pins]` table of a configuration file.
    pub fn parse(table: &BTreeMap<String, Vec<String>>) -> Result<PinnedKeys, NotAPin> {
        let mut pins = PinnedKeys::none();
        for (holder, keys) in table {
            let (role, name) = holder.split_once('/').ok_or_else(|| NotAPin(holder.clone()))?;
            let role = Role::from_str(role).map_err(|_| NotAPin(holder.clone()))?;
            // Reject an invalid name. No process can have such a name, so its pin would silently have no effect.
            PeerIdentity::new(OrganismId(Digest::ZERO), role, name).map_err(|_| NotAPin(holder.clone()))?;
            for key in keys {
                let pasted = text::pasted_id(key);
                let pin = pasted.as_deref().unwrap_or(key).parse();
                pins.add(role, name, pin.map_err(|_| NotAPin(key.clone()))?);
            }
        }
        Ok(pins)
    }

    /// Checks the holder's key against its pins.
    pub fn check(&self, identity: &PeerIdentity, spki: &Digest) -> Result<(), NotAuthorised> {
        match self.0.get(&(identity.role, identity.name.clone())) {
            Some(keys) if keys.contains(spki) => Ok(()),
            Some(_) => Err(NotAuthorised::WrongKey(identity.short())),
            None if identity.role.is_in_roster() => Err(NotAuthorised::NotPinned(identity.short())),
            None => Ok(()),
        }
    }

    /// Whether any key is pinned for the holder.
    pub fn knows(&self, identity: &PeerIdentity) -> bool {
        self.0.contains_key(&(identity.role, identity.name.clone()))
    }
}
