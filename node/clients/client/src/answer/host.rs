//! JSON answers about one host: `doctor`, `certificate issue`, `certificate install`.

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `doctor`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Diagnosis {
    /// The examined folder.
    pub folder: String,
    /// Whether nothing is wrong.
    pub healthy: bool,
    /// What is wrong, the worst first.
    pub troubles: Vec<DoctorFinding>,
    /// What works, but is unsafe. It does not change `healthy`.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// The processes that this host calls.
    pub peers: Vec<AskedPeer>,
}

/// How urgent a finding is. The worst comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// Something does not work.
    Broken,
    /// A check could not run.
    Unknown,
    /// Something works, but will stop working unless people act.
    Soon,
}

impl Severity {
    /// The word in the text output.
    pub fn word(self) -> &'static str {
        match self {
            Severity::Broken => "broken",
            Severity::Unknown => "unknown",
            Severity::Soon => "soon",
        }
    }
}

/// One finding, with one next step.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct DoctorFinding {
    /// How urgent it is.
    pub severity: Severity,
    /// The configuration or the peer that the finding is about.
    pub place: String,
    /// What is wrong.
    pub what: String,
    /// What to do.
    pub next: String,
}

/// A process that this host calls.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct AskedPeer {
    /// `role/name`.
    pub name: String,
    /// The address at which the tool has asked it.
    pub address: String,
    /// Whether the process answered, and both ends accepted each other's certificates.
    pub answered: bool,
    /// SHA-256 of its program, if the process reports it.
    pub build_id: Option<String>,
    /// Its clock minus the clock of this host, if the process reports its time.
    pub clock_skew_ms: Option<Decimal<i64>>,
}

/// `certificate issue`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct IssuedCertificates {
    /// The issued certificates.
    pub certificates: Vec<IssuedCertificate>,
}

/// A certificate for one party.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct IssuedCertificate {
    /// Role and name, such as `node/n1`.
    pub party: String,
    /// Fingerprint of the party's enrolment. The party's host must show the same fingerprint.
    pub fingerprint: String,
    /// Path of the written file.
    pub file: String,
}

/// `certificate install`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct InstalledCertificate {
    /// `role/name`.
    pub holder: String,
    /// The replaced files.
    pub files: Vec<String>,
    /// When the certificate expires, in milliseconds since 1970.
    pub expires_at_ms: Decimal,
    /// Commands that make the running processes use the new certificate.
    pub reload: Vec<String>,
}
