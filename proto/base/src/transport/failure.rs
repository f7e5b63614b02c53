//! Classifies a failed call: was the request sent, and was a certificate the reason?
//!
//! ```text
//!   dial ─┬─ no connection, or one that ended early ───▶ never connected: nothing was sent, try again
//!         ├─ a certificate that one end does not accept ▶ not trusted: nothing was sent, and a retry cannot help
//!         └─ the peer's first bytes of HTTP/2 ─────────▶ connected: what fails from here on is cut off
//! ```
//!
//! The real transport tells these cases apart by the error's type, which survives the gRPC layers, and never by its
//! text.

use tonic::Status;

use crate::exit::{self, ExitCode, ProcessError};

/// One end of a connection rejects the certificate of the other. No byte of a request was sent.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotTrusted {
    /// The peer rejects our certificate.
    #[error("{peer} does not accept this process's certificate: {reason}")]
    OurCertificate {
        /// The dialled peer and its address.
        peer: String,
        /// The reason, as far as TLS can transmit it.
        reason: CertificateRejection,
    },
    /// We reject the peer's certificate.
    #[error("the certificate shown for {peer} is not accepted here: {reason}")]
    TheirCertificate {
        /// The dialled peer and its address.
        peer: String,
        /// What is wrong with it.
        reason: String,
    },
}

/// Why a peer rejects a certificate, by the TLS alert that it sends (RFC 8446 §6.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum CertificateRejection {
    /// `unknown_ca`.
    #[error("it was not issued by the authority that is trusted there")]
    UnknownAuthority,
    /// `certificate_expired`.
    #[error("it has expired or is not valid yet, by the clock there")]
    OutOfValidity,
    /// `certificate_revoked`.
    #[error("it is revoked")]
    Revoked,
    /// `certificate_required`.
    #[error("none was shown")]
    Missing,
    /// `certificate_unknown`, `access_denied`: the certificate is valid, but its holder is not admitted.
    #[error("its organism, role or key is not admitted there")]
    NotAdmitted,
    /// Any other alert about a certificate.
    #[error("it cannot be used for this")]
    Unusable,
}

impl ProcessError for NotTrusted {
    fn code(&self) -> ExitCode {
        ExitCode::Refused
    }

    fn hint(&self) -> Option<String> {
        let hint = match self {
            NotTrusted::OurCertificate { reason, .. } => match reason {
                CertificateRejection::UnknownAuthority => {
                    "use a certificate of the organism that runs there, issued by its authority"
                }
                CertificateRejection::OutOfValidity => "issue a new certificate, or set the clocks of both machines",
                CertificateRejection::Revoked => "issue a new certificate",
                CertificateRejection::Missing | CertificateRejection::Unusable => {
                    "tls.certificate must be a certificate for TLS clients with one SAN URI"
                }
                CertificateRejection::NotAdmitted => {
                    "use a certificate of this organism whose role may call there; the key of a fixed role must be the pinned one"
                }
            },
            NotTrusted::TheirCertificate { .. } => {
                "check the address; if it is right, compare its certificate with tls.authority and tls.pins"
            }
        };
        Some(hint.to_owned())
    }
}

/// How a call has failed, if the failure came from the transport and not from the called service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransportFailure {
    /// No byte of the request was sent. Retries fail until a certificate is changed.
    NotTrusted(NotTrusted),
    /// No byte of the request was sent.
    NeverConnected,
    /// The connection broke after the request was sent. The outcome is unknown.
    CutOff,
}

/// Classifies an error status that came from the transport, and not from the called service.
#[cfg(not(madsim))]
pub fn classify_failure(status: &Status) -> TransportFailure {
    let mut kind = TransportFailure::CutOff;
    let mut next: Option<&(dyn std::error::Error + 'static)> = std::error::Error::source(status);
    while let Some(error) = next {
        if let Some(reason) = error.downcast_ref::<NotTrusted>() {
            return TransportFailure::NotTrusted(reason.clone());
        }
        if error.is::<tonic::ConnectError>() {
            kind = TransportFailure::NeverConnected;
        }
        next = error.source();
    }
    kind
}

/// Classifies an error status that came from the transport, and not from the called service. The simulated network has
/// no certificates, and marks a refused connection only by the word "refused" in the message.
#[cfg(madsim)]
pub fn classify_failure(status: &Status) -> TransportFailure {
    if status.message().to_ascii_lowercase().contains("refused") {
        TransportFailure::NeverConnected
    } else {
        TransportFailure::CutOff
    }
}

/// Returns the text of a status and of its sources, without repetitions.
pub fn status_text(status: &Status) -> String {
    let mut text = status.message().to_owned();
    if let Some(source) = std::error::Error::source(status) {
        let source_text = exit::chain(source);
        if source_text.contains(&text) {
            text = source_text;
        } else if !text.contains(&source_text) {
            text = format!("{text}: {source_text}");
        }
    }
    text
}

/// Returns which certificate was rejected, if the error of a handshake says so.
#[cfg(not(madsim))]
pub(super) fn not_trusted(peer: &str, error: &std::io::Error) -> Option<NotTrusted> {
    use rustls::{CertificateError, Error, OtherError};

    let theirs = |reason: String| Some(NotTrusted::TheirCertificate { peer: peer.to_owned(), reason });
    match error.get_ref()?.downcast_ref::<Error>()? {
        Error::AlertReceived(alert) => {
            Some(NotTrusted::OurCertificate { peer: peer.to_owned(), reason: rejection(*alert)? })
        }
        Error::InvalidCertificate(CertificateError::Other(OtherError(reason))) => theirs(exit::chain(&**reason)),
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            theirs("it was not issued by the configured authority".to_owned())
        }
        Error::InvalidCertificate(reason) => theirs(reason.to_string()),
        Error::NoCertificatesPresented => theirs("there is none".to_owned()),
        _ => None,
    }
}

#[cfg(not(madsim))]
fn rejection(alert: rustls::AlertDescription) -> Option<CertificateRejection> {
    use rustls::AlertDescription as A;

    Some(match alert {
        A::UnknownCA => CertificateRejection::UnknownAuthority,
        A::CertificateExpired => CertificateRejection::OutOfValidity,
        A::CertificateRevoked => CertificateRejection::Revoked,
        A::CertificateRequired | A::NoCertificate => CertificateRejection::Missing,
        A::CertificateUnknown | A::AccessDenied => CertificateRejection::NotAdmitted,
        A::BadCertificate | A::UnsupportedCertificate | A::DecryptError => CertificateRejection::Unusable,
        _ => return None,
    })
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::io;

    use rustls::{AlertDescription, Error};

    use super::*;

    fn ended(error: Error) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, error)
    }

    #[test]
    fn only_certificate_alerts_mean_that_our_certificate_was_rejected() {
        let expired = ended(Error::AlertReceived(AlertDescription::CertificateExpired));
        let ours = not_trusted("node/n1 at h:1", &expired).expect("about a certificate");
        assert_eq!(
            ours.to_string(),
            "node/n1 at h:1 does not accept this process's certificate: it has expired or is not valid yet, by the clock there"
        );
        assert_eq!(ours.code(), ExitCode::Refused);
        let other = ended(Error::AlertReceived(AlertDescription::InternalError));
        assert_eq!(not_trusted("node/n1", &other), None);
        assert_eq!(not_trusted("node/n1", &ended(Error::DecryptError)), None);
        let reset = io::Error::from(io::ErrorKind::ConnectionReset);
        assert_eq!(not_trusted("node/n1", &reset), None);
    }

    #[test]
    fn a_status_without_a_source_means_cut_off() {
        let status = Status::unavailable("transport error: connection refused");
        assert_eq!(classify_failure(&status), TransportFailure::CutOff);
    }
}
