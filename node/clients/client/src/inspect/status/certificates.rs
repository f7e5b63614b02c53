//! The part of `redlatch status` that says when TLS certificates expire.
//!
//! It covers the caller's own certificate, those of the parties that have answered, and those that the leader has seen.

use redlatch_base::Role;
use redlatch_base::validity::{CertificateHealth, Validity};
use redlatch_proto::v1::ClusterResponse;

use crate::answer::CertificateExpiry;
use crate::inspect::health::ServiceObservations;

/// Holder and validity of a node's certificate.
pub(super) fn of_node(shown: &ClusterResponse) -> Option<(String, Validity)> {
    let holder = format!("{}/{}", Role::Node, shown.node);
    Some((holder, shown.certificate.clone()?.into()))
}

/// Adds to `known` the certificates from the parties' reports whose holders it does not list yet. These are mostly
/// certificates that only the leader has seen.
pub(super) fn add_reported(known: &mut Vec<CertificateExpiry>, observed: &ServiceObservations, now_ms: u64) {
    let others = observed.reports.iter().filter(|(holder, _)| known.iter().all(|it| it.holder != **holder));
    let others =
        others.filter_map(|(holder, report)| Some((holder.clone(), Validity::from(report.certificate.clone()?))));
    let judged = judge(others, now_ms);
    known.extend(judged);
}

/// Describes each certificate, given as its holder and its validity. The description has a note if the certificate
/// needs attention at `now_ms`, in milliseconds since 1970.
pub(super) fn judge(certificates: impl Iterator<Item = (String, Validity)>, now_ms: u64) -> Vec<CertificateExpiry> {
    let judged = certificates.map(|(holder, validity)| CertificateExpiry {
        holder,
        expires_at_ms: validity.expires_at_ms.into(),
        note: match validity.health(now_ms) {
            CertificateHealth::Good => String::new(),
            CertificateHealth::Warning(text) | CertificateHealth::Expired(text) => text,
        },
    });
    judged.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_only_the_certificate_that_expires_soon() {
        const DAY_MS: u64 = 86_400_000;
        let of = |holder: &str, days: u64| {
            let validity = Validity { starts_at_ms: 0, expires_at_ms: days * DAY_MS, refused_reload: String::new() };
            (holder.to_owned(), validity)
        };
        let all = [of("node/n1", 20), of("node/n2", 400)];
        let judged = judge(all.into_iter(), 0);
        assert_eq!(judged.len(), 2);
        assert!(judged[0].note.starts_with("it expires at "), "{judged:?}");
        assert_eq!(judged[1].note, "");
    }
}
