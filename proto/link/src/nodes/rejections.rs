//! Decides when rejected certificates make further attempts of a call pointless.

use redlatch_base::transport::NotTrusted;

use super::call::AttemptOutcome;

/// Records whether any node and this process accept each other's certificates. A single node may be wrong about a
/// certificate, because of its clock or its pins. If all reachable nodes agree, a retry cannot help.
pub(super) struct CertificateRejections {
    /// Nodes that were not asked yet.
    unasked: usize,
    /// Whether this process has reached a node's service.
    accepted: bool,
    /// Why a certificate was rejected, in the first attempt that has failed in this way.
    rejection: Option<NotTrusted>,
}

impl CertificateRejections {
    pub(super) fn new(nodes: usize) -> CertificateRejections {
        CertificateRejections { unasked: nodes, accepted: false, rejection: None }
    }

    pub(super) fn record<T>(&mut self, outcome: &AttemptOutcome<T>) {
        self.unasked = self.unasked.saturating_sub(1);
        match outcome {
            AttemptOutcome::NotTrusted(reason) => {
                self.rejection.get_or_insert_with(|| reason.clone());
            }
            AttemptOutcome::NeverSent(_) => {}
            _ => self.accepted = true,
        }
    }

    /// Returns the reason to end the call, if a certificate was rejected and no attempt has reached a node's service.
    /// Returns `None` until every node was asked, or until the call's time `is_over`.
    pub(super) fn reason_to_give_up(&self, is_over: bool) -> Option<NotTrusted> {
        let complete = self.unasked == 0 || is_over;
        self.rejection.clone().filter(|_| complete && !self.accepted)
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn ends_a_call_only_if_every_reachable_node_rejects_a_certificate() {
        let stranger =
            || NotTrusted::TheirCertificate { peer: "node/n1 at h:1".to_owned(), reason: "it has expired".to_owned() };
        let no = || AttemptOutcome::<()>::NotTrusted(stranger());
        let down = || AttemptOutcome::<()>::NeverSent("refused".to_owned());
        let not_led = || AttemptOutcome::<()>::NotLeader { leader: None, text: String::new() };
        let after = |outcome: &[AttemptOutcome<()>]| {
            let mut trust = CertificateRejections::new(3);
            outcome.iter().for_each(|it| trust.record(it));
            trust.reason_to_give_up(false)
        };
        assert_eq!(after(&[no(), no()]), None, "one was not asked");
        assert_eq!(after(&[no(), no(), no()]), Some(stranger()));
        assert_eq!(after(&[down(), no(), down()]), Some(stranger()));
        assert_eq!(after(&[no(), not_led(), no()]), None, "one accepts us");
        assert_eq!(after(&[down(), down(), down()]), None);
        let mut trust = CertificateRejections::new(3);
        trust.record(&no());
        assert_eq!(trust.reason_to_give_up(true), Some(stranger()), "no time to ask more");
    }
}
