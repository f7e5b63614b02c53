//! Keeps what subjects report about their own health, and when their certificates expire, for `redlatch status`.
//!
//! The data is only in this node's memory, and no decision depends on it.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_base::world::Monotonic;
use redlatch_base::{PeerIdentity, Role};
use redlatch_proto::v1;
use redlatch_types::records::Text;

/// How long a report is listed after it has arrived.
const REPORT_AGE_MAX: Duration = Duration::from_secs(60);
/// How long a failed backup is listed if no other follows. By then the status warns that no recent backup is known.
const BACKUP_ERROR_AGE_MAX: Duration = Duration::from_secs(2 * 24 * 3_600);
/// Most faults of one party.
const FAULTS_MAX: usize = 64;
/// Most flaky tests of one runner.
const FLAKY_TESTS_MAX: usize = 32;
/// Most listed subjects of which only the certificate is known. The earliest expiries come first.
const CERTIFICATES_MAX: usize = 64;

#[derive(Default)]
struct SubjectHealth {
    /// The expiry of the certificate of its last call.
    expires_at_ms: Option<u64>,
    backup_at_ms: u64,
    /// Why its last backup has failed, and when.
    backup_error: Option<(String, Monotonic)>,
    /// The last report of a service, and when it came.
    report: Option<(v1::PartyReport, Monotonic)>,
}

/// The subjects that have called this node since its start.
#[derive(Default)]
pub(crate) struct HealthReports(Mutex<BTreeMap<PeerIdentity, SubjectHealth>>);

impl HealthReports {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<PeerIdentity, SubjectHealth>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn note_certificate(&self, caller: &PeerIdentity, expires_at_ms: Option<u64>) {
        self.lock().entry(caller.clone()).or_default().expires_at_ms = expires_at_ms;
    }

    /// Stores a subject's report. Every subject can report a backup and its binary, but only runners, git gates,
    /// brains and operators can report faults. Reports of nodes, verifiers, sentinel and actuator are ignored, because
    /// they are not subjects.
    pub(crate) fn note(&self, caller: &PeerIdentity, report: v1::PartyReport, now: Monotonic) {
        if caller.role.is_in_roster() {
            return;
        }
        let mut subjects = self.lock();
        let subject = subjects.entry(caller.clone()).or_default();
        // A service's regular report names its binary or a fault, and a report about a backup does not.
        if !report.backup_error.is_empty() {
            subject.backup_error = Some((Text::lossy(&report.backup_error).to_string(), now));
        } else if report.binary.is_none() && report.faults.is_empty() {
            subject.backup_error.take_if(|_| report.backup_at_ms > subject.backup_at_ms);
            subject.backup_at_ms = report.backup_at_ms;
        }
        let is_console = caller.role == Role::Operator && !report.faults.is_empty();
        if is_console || matches!(caller.role, Role::Runner | Role::Gate | Role::Brain) {
            subject.report = Some((bounded(report), now));
        } else if report.binary.is_some() {
            subject.report = Some((bounded(v1::PartyReport { binary: report.binary, ..Default::default() }), now));
        }
    }

    /// The time since the last report of a git gate's service. `None` if it has sent none to this node.
    pub(crate) fn silence_of_gate(&self, name: &str, now: Monotonic) -> Option<Duration> {
        let subjects = self.lock();
        let (_, subject) = subjects.iter().find(|(party, _)| party.role == Role::Gate && party.name == name)?;
        subject.report.as_ref().map(|(_, at)| now.since(*at))
    }

    /// Lists the enrolled subjects: first all that have a recent report or a backup, and then those of which only the
    /// certificate is known.
    pub(crate) fn list(&self, now: Monotonic, is_enrolled: impl Fn(&PeerIdentity) -> bool) -> Vec<v1::PartyReport> {
        let mut listed = Vec::new();
        let mut certificate_only = Vec::new();
        for (party, subject) in self.lock().iter().filter(|(it, _)| is_enrolled(it)) {
            let recent = subject.report.as_ref().filter(|(_, at)| now.since(*at) < REPORT_AGE_MAX);
            let mut report = recent.map(|(it, _)| it.clone()).unwrap_or_default();
            let of_last_call =
                subject.expires_at_ms.map(|expires_at_ms| v1::Certificate { expires_at_ms, ..Default::default() });
            // Prefer the certificate that the service reports. Its connection may predate a reload of the certificate.
            report.certificate = report.certificate.or(of_last_call);
            report.party = party.short();
            report.backup_at_ms = subject.backup_at_ms;
            let backup_error = subject.backup_error.as_ref().filter(|(_, at)| now.since(*at) < BACKUP_ERROR_AGE_MAX);
            report.backup_error = backup_error.map(|(it, _)| it.clone()).unwrap_or_default();
            if recent.is_some() || report.backup_at_ms > 0 || backup_error.is_some() {
                listed.push(report);
            } else {
                certificate_only.push(report);
            }
        }
        certificate_only.sort_by_key(|report| report.certificate.as_ref().map(|certificate| certificate.expires_at_ms));
        listed.extend(certificate_only.into_iter().take(CERTIFICATES_MAX));
        listed
    }
}

/// Keeps only the faults, flaky tests, disk, certificate and binary of an untrusted report, and limits their sizes.
/// Drops everything else, such as a claimed number of open REDs.
pub(crate) fn bounded(report: v1::PartyReport) -> v1::PartyReport {
    let cut = |text: &str| Text::lossy(text).to_string();
    let faults = report.faults.iter().take(FAULTS_MAX).map(|fault| v1::Fault {
        repository: cut(&fault.repository),
        text: cut(&fault.text),
        next: cut(&fault.next),
        routine: cut(&fault.routine),
        is_blocking: fault.is_blocking,
        idle_ms: fault.idle_ms,
        is_condition: fault.is_condition,
    });
    v1::PartyReport {
        faults: faults.collect(),
        flaky_tests: report.flaky_tests.iter().take(FLAKY_TESTS_MAX).map(|it| cut(it)).collect(),
        disk: cut(&report.disk),
        binary: report
            .binary
            .map(|binary| v1::Binary { version: cut(&binary.version), build_id: cut(&binary.build_id) }),
        certificate: report
            .certificate
            .map(|certificate| v1::Certificate { refused_reload: cut(&certificate.refused_reload), ..certificate }),
        ..v1::PartyReport::default()
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use redlatch_types::{Digest, OrganismId};

    use super::*;

    #[test]
    fn only_a_running_service_has_faults_and_it_speaks_only_for_itself() {
        let now = Monotonic::now();
        let claim = v1::PartyReport {
            party: "node/n1".to_owned(),
            open_reds: 1,
            faults: vec![v1::Fault::default(); FAULTS_MAX + 1],
            binary: Some(v1::Binary::default()),
            ..Default::default()
        };
        for (role, at, faults) in [
            (Role::Runner, now, FAULTS_MAX),
            (Role::Brain, now, FAULTS_MAX),
            (Role::Runner, now.plus(REPORT_AGE_MAX), 0),
            (Role::Client, now, 0),
        ] {
            let reports = HealthReports::default();
            let caller = PeerIdentity::new(OrganismId(Digest::ZERO), role, "zed").unwrap();
            reports.note_certificate(&caller, Some(7));
            reports.note(&caller, claim.clone(), now);
            let report = reports.list(at, |_| true).remove(0);
            assert_eq!((report.party, report.open_reds, report.faults.len()), (caller.short(), 0, faults));
            assert_eq!(report.binary.is_some(), at == now);
            assert_eq!(report.certificate.unwrap().expires_at_ms, 7);
            assert!(reports.list(at, |_| false).is_empty());
        }
    }
}
