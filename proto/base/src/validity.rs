//! The validity of a process's certificate, and the warnings for operators. The caller passes the time.

use redlatch_proto::v1;
use redlatch_types::time::rfc3339;

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;
/// How long before the expiry the warnings begin.
const WARNING_PERIOD_MS: u64 = 30 * DAY_MS;

/// The validity of a process's certificate, and the result of the last reload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Validity {
    /// The first millisecond since 1970 at which the certificate is valid.
    pub starts_at_ms: u64,
    /// The first millisecond since 1970 at which it is no longer valid.
    pub expires_at_ms: u64,
    /// Why the last reload was refused. Empty if it succeeded.
    pub refused_reload: String,
}

/// The state of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CertificateHealth {
    /// Nothing has to be done.
    Good,
    /// An operator must act, but peers still accept it.
    Warning(String),
    /// Peers reject it. It must be replaced.
    Expired(String),
}

impl Validity {
    /// Returns the state of the certificate at `now_ms`, in milliseconds since 1970.
    pub fn health(&self, now_ms: u64) -> CertificateHealth {
        const ADVICE: &str = "issue a new one, then reload the process";
        let expiry = rfc3339(self.expires_at_ms);
        if now_ms >= self.expires_at_ms {
            return CertificateHealth::Expired(format!("it expired at {expiry}: {ADVICE}"));
        }
        let mut warnings = Vec::new();
        if now_ms < self.starts_at_ms {
            let start = rfc3339(self.starts_at_ms);
            warnings.push(format!("it is valid from {start} on: set the clock of this machine"));
        }
        let left_ms = self.expires_at_ms - now_ms;
        if left_ms <= WARNING_PERIOD_MS {
            let days = left_ms / DAY_MS;
            warnings.push(format!("it expires at {expiry}, in {days} days: {ADVICE}"));
        }
        if !self.refused_reload.is_empty() {
            let why = &self.refused_reload;
            warnings.push(format!("the last reload was refused: {why}"));
        }
        if warnings.is_empty() { CertificateHealth::Good } else { CertificateHealth::Warning(warnings.join("; ")) }
    }
}

impl From<Validity> for v1::Certificate {
    fn from(validity: Validity) -> v1::Certificate {
        v1::Certificate {
            starts_at_ms: validity.starts_at_ms,
            expires_at_ms: validity.expires_at_ms,
            refused_reload: validity.refused_reload,
        }
    }
}

impl From<v1::Certificate> for Validity {
    fn from(shown: v1::Certificate) -> Validity {
        Validity {
            starts_at_ms: shown.starts_at_ms,
            expires_at_ms: shown.expires_at_ms,
            refused_reload: shown.refused_reload,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXPIRY: u64 = 100 * DAY_MS;

    fn health(now_ms: u64, refused_reload: &str) -> CertificateHealth {
        let validity =
            Validity { starts_at_ms: DAY_MS, expires_at_ms: EXPIRY, refused_reload: refused_reload.to_owned() };
        validity.health(now_ms)
    }

    #[track_caller]
    fn warns(health: &CertificateHealth, words: &str) {
        assert!(matches!(health, CertificateHealth::Warning(text) if text.contains(words)), "{words}: {health:?}");
    }

    #[test]
    fn warns_thirty_days_before_the_expiry() {
        assert_eq!(health(EXPIRY - WARNING_PERIOD_MS - 1, ""), CertificateHealth::Good);
        warns(&health(EXPIRY - WARNING_PERIOD_MS, ""), "in 30 days");
        warns(&health(EXPIRY - 1, ""), "in 0 days");
        assert!(matches!(health(EXPIRY, ""), CertificateHealth::Expired(_)));
    }

    #[test]
    fn warns_of_a_refused_reload_and_of_a_clock_that_is_behind() {
        warns(&health(DAY_MS, "no such file"), "refused: no such file");
        warns(&health(DAY_MS - 1, ""), "set the clock");
        assert_eq!(health(DAY_MS, ""), CertificateHealth::Good);
    }
}
