//! Errors in setting up the transport: in the TLS settings and files, in addresses, or in starting a listener. Each has
//! its own text, exit code and hint.

use std::net::SocketAddr;
use std::path::PathBuf;

use redlatch_types::OrganismId;

use crate::certificate::{NotAPin, NotAuthorised};
use crate::exit::{ExitCode, ProcessError};
use crate::file::FileError;

/// Why a process cannot listen or connect.
#[derive(Debug, thiserror::Error)]
pub enum TransportError {
    /// A path or the organism is not configured.
    #[error("tls.{key} is not set")]
    NotSet {
        /// The key within `[tls]`.
        key: &'static str,
    },
    /// `tls.organism` is not an organism id.
    #[error("tls.organism is not an organism id (64 lower-case hex digits)")]
    NotAnOrganism,
    /// A pin is malformed.
    #[error("tls.pins: {0}")]
    NotAPin(#[from] NotAPin),
    /// A file cannot be read.
    #[error("{what}: {source}")]
    File {
        /// What the file must contain.
        what: &'static str,
        /// Why it cannot be read.
        source: FileError,
    },
    /// A file has no PEM block of the right kind.
    #[error("{what}: {} has no PEM block of this kind", path.display())]
    NotPem {
        /// What the file must contain.
        what: &'static str,
        /// The file.
        path: PathBuf,
    },
    /// An editor saved a PEM file in another encoding.
    #[error("{what}: {} is encoded in UTF-16", path.display())]
    Utf16 {
        /// What the file must contain.
        what: &'static str,
        /// The file.
        path: PathBuf,
    },
    /// The authority's file has a certificate that is not an authority.
    #[error("certificate authority: {} holds a certificate that cannot be a trust anchor", path.display())]
    NotAnAuthority {
        /// The file.
        path: PathBuf,
    },
    /// The file of `tls.roster` is damaged.
    #[error("roster: {} is not a roster; repeat redlatch install", path.display())]
    NotARoster {
        /// The file.
        path: PathBuf,
    },
    /// This process's own certificate gives it no valid identity.
    #[error("certificate {}: {source}", path.display())]
    OwnCertificate {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        source: NotAuthorised,
    },
    /// This process's certificate belongs to another organism than the configured one.
    #[error("certificate {} belongs to organism {found}, but tls.organism is {expected}", path.display())]
    WrongOrganism {
        /// The file.
        path: PathBuf,
        /// The configured organism.
        expected: OrganismId,
        /// The organism in the certificate.
        found: OrganismId,
    },
    /// This process's certificate is not valid now.
    #[error("certificate {} {}", path.display(), if *expired { "has expired" } else { "is not valid yet" })]
    OutOfValidity {
        /// The file.
        path: PathBuf,
        /// Whether it has expired. Otherwise it is not valid yet.
        expired: bool,
    },
    /// This process's certificate was not issued by the organism's authority.
    #[error("certificate {} was not issued by the configured authority", path.display())]
    WrongAuthority {
        /// The file.
        path: PathBuf,
    },
    /// The certificate and the key do not belong together.
    #[error("the key in {} does not belong to the certificate in {}", key.display(), certificate.display())]
    KeyMismatch {
        /// The certificate's file.
        certificate: PathBuf,
        /// The key's file.
        key: PathBuf,
    },
    /// TLS cannot use this kind of key.
    #[error("the key in {} cannot be used for TLS", path.display())]
    UnusableKey {
        /// The file.
        path: PathBuf,
    },
    /// Another process listens there.
    #[error("address {address} is already in use")]
    AddressInUse {
        /// The address.
        address: SocketAddr,
    },
    /// The system does not allow this process to listen there.
    #[error("cannot listen on {address}")]
    Bind {
        /// The address.
        address: SocketAddr,
        /// What the system said.
        source: std::io::Error,
    },
    /// Other machines can reach an address that must be local.
    #[error("address {address} is not a loopback address")]
    NotLoopback {
        /// The address.
        address: SocketAddr,
    },
    /// The text is not an address.
    #[error("`{0}` is not host:port")]
    NotAnAddress(String),
    /// The server stopped unexpectedly.
    #[error("the server stopped: {0}")]
    Stopped(String),
    /// The system has no certificate authorities.
    #[error("this system has no certificate authorities")]
    NoSystemRoots,
}

impl ProcessError for TransportError {
    fn code(&self) -> ExitCode {
        use TransportError as E;
        match self {
            E::NotSet { .. }
            | E::NotAnOrganism
            | E::NotAPin(_)
            | E::File { .. }
            | E::NotPem { .. }
            | E::Utf16 { .. }
            | E::NotAnAuthority { .. }
            | E::KeyMismatch { .. }
            | E::UnusableKey { .. }
            | E::NotLoopback { .. }
            | E::NoSystemRoots
            | E::NotARoster { .. }
            | E::NotAnAddress(_) => ExitCode::Usage,
            E::OwnCertificate { .. } | E::WrongOrganism { .. } | E::OutOfValidity { .. } | E::WrongAuthority { .. } => {
                ExitCode::Refused
            }
            E::AddressInUse { .. } => ExitCode::Unavailable,
            E::Bind { .. } | E::Stopped(_) => ExitCode::Error,
        }
    }

    fn hint(&self) -> Option<String> {
        use TransportError as E;
        let hint = match self {
            E::NotSet { key } => format!("set it in the file under [tls], or REDLATCH_TLS__{}", key.to_uppercase()),
            E::File { source, .. } => return source.hint(),
            E::Utf16 { .. } => "save it as UTF-8".into(),
            E::NotPem { .. } => "a PEM file has lines that begin with -----BEGIN".into(),
            E::WrongOrganism { .. } => "use a certificate that this organism's authority issued".into(),
            E::OutOfValidity { .. } => "issue a new certificate, or set this machine's clock".into(),
            E::WrongAuthority { .. } => "tls.authority must be the authority that signed tls.certificate".into(),
            E::KeyMismatch { .. } => "tls.key must be the private key of tls.certificate".into(),
            E::AddressInUse { .. } => "stop the process that listens there, or configure another port".into(),
            E::NoSystemRoots => "install the package ca-certificates, or name a file with the authority".into(),
            E::NotLoopback { .. } => "use 127.0.0.1 or [::1]".into(),
            _ => return None,
        };
        Some(hint)
    }
}
