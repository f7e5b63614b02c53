//! JSON answers about the founding of a production organism: `enrol`, `found plan`, `found sign`.
//!
//! With `enrol`, each process and person generates its keys, and writes the public keys to a file. `found plan`
//! combines these files into a plan, and the root signs the plan with `found sign`.

use serde::{Deserialize, Serialize};

/// `enrol`: the keys and the public file of one party.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct NewEnrolment {
    /// Role and name, for example `node/n1`.
    pub party: String,
    /// The public file.
    pub file: String,
    /// A short hash of the file's content. Two people compare it by reading it aloud.
    pub fingerprint: String,
}

/// `found plan`: the plan, and what it lacks.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct FoundingPlan {
    /// Path of the written file.
    pub file: String,
    /// The enrolled parties.
    pub parties: Vec<EnrolledParty>,
    /// What must change before the plan can be signed.
    pub problems: Vec<String>,
    /// Weaknesses that do not prevent signing the plan.
    pub warnings: Vec<String>,
    /// Which of the parties with their own hosts may be missing.
    pub hosts: AbsenceTolerance,
    /// Which failure domains may be missing.
    pub domains: AbsenceTolerance,
    /// Which persons may be missing.
    pub persons: AbsenceTolerance,
}

/// A party in a founding plan.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct EnrolledParty {
    /// Role and name, such as `node/n1`.
    pub party: String,
    /// Fingerprint of its enrolment.
    pub fingerprint: String,
}

/// Divides the hosts, failure domains or persons by whether the organism can still decide if one of them is missing.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct AbsenceTolerance {
    /// The organism can still decide if any single one of these is missing.
    pub may_be_missing: Vec<String>,
    /// The organism decides nothing if any one of these is missing.
    pub needed: Vec<String>,
}

impl AbsenceTolerance {
    /// Returns both lists as one sentence for people. `kind` is the noun for one entry, such as "person".
    pub fn sentence(&self, kind: &str) -> String {
        let spare = self.may_be_missing.join(", ");
        let needed = self.needed.join(", ");
        match (spare.is_empty(), needed.is_empty()) {
            (true, _) => format!("no {kind} may be missing"),
            (false, true) => format!("any single {kind} may be missing"),
            (false, false) => {
                format!("one of {spare} may be missing; nothing is decided without {needed}")
            }
        }
    }
}

/// `found sign`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct SignedFounding {
    /// Id of the organism.
    pub organism: String,
    /// Public key of the root.
    pub root: String,
    /// Path of the bundle, or of the folder with the requests for certificates.
    pub file: String,
    /// What people compare when they install the bundle. `None` without a bundle.
    pub fingerprint: Option<String>,
}
