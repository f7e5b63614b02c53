//! Shows operators the state of a process's TLS certificate: its expiry, failed reloads, and what to do about both.

use redlatch_base::validity::{CertificateHealth, Validity};

use super::{Condition, Counter, CounterName, Diagnostics, Gauge, GaugeName};

/// When the process's TLS certificate expires, in milliseconds since 1970. See docs/operate/deployment.md#certificates.
const EXPIRY: GaugeName = GaugeName::new("redlatch_tls_certificate_expiry_milliseconds");
/// Reloads of the certificate: accepted, or refused. After a refused reload the old certificate stays in use. Labels:
/// `result`.
const RELOADS: CounterName = CounterName::new("redlatch_tls_certificate_reloads_total");

/// The readiness condition `certificate`, and its metrics.
pub struct CertificateStatus {
    condition: Condition,
    expiry: Gauge,
    accepted: Counter,
    refused: Counter,
}

impl CertificateStatus {
    /// Registers the condition and the metrics, and sets them from `validity`. `now_ms` is in milliseconds since 1970.
    pub fn new(diagnostics: &Diagnostics, validity: &Validity, now_ms: u64) -> CertificateStatus {
        let metrics = &diagnostics.metrics;
        let reloads = |result| {
            let help = "Reloads of the TLS certificate.";
            metrics.counter(RELOADS, help, &[("result", result)])
        };
        let certificate_status = CertificateStatus {
            condition: diagnostics.readiness.condition("certificate", "not checked yet"),
            expiry: metrics.gauge(EXPIRY, "When the TLS certificate expires, since 1970.", &[]),
            accepted: reloads("accepted"),
            refused: reloads("refused"),
        };
        certificate_status.show(validity, now_ms);
        certificate_status
    }

    /// Updates condition and metrics as of `now_ms`. A warning leaves the process ready.
    pub fn show(&self, validity: &Validity, now_ms: u64) {
        self.expiry.set(validity.expires_at_ms);
        match validity.health(now_ms) {
            CertificateHealth::Good => self.condition.met(),
            CertificateHealth::Warning(text) => self.condition.noted(text),
            CertificateHealth::Expired(text) => self.condition.unmet(text),
        }
    }

    /// Counts a reload.
    pub fn reloaded(&self, accepted: bool) {
        if accepted { self.accepted.increment() } else { self.refused.increment() }
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn notes_a_near_expiry_and_is_not_ready_after_it() {
        let diagnostics = Diagnostics::default();
        let mut validity = Validity { starts_at_ms: 0, expires_at_ms: 1_000, refused_reload: String::new() };
        let certificate_status = CertificateStatus::new(&diagnostics, &validity, 999);
        let state = || diagnostics.readiness.states().remove(0);
        assert!(diagnostics.readiness.is_ready() && state().note.is_some());
        certificate_status.show(&validity, 1_000);
        assert!(!diagnostics.readiness.is_ready());
        validity.expires_at_ms = u64::MAX;
        certificate_status.show(&validity, 1_000);
        assert_eq!((state().unmet, state().note), (None, None));
        certificate_status.reloaded(false);
        let shown = diagnostics.metrics.render();
        let refused = "redlatch_tls_certificate_reloads_total{result=\"refused\"} 1\n";
        assert!(shown.contains(refused), "{shown}");
    }
}
