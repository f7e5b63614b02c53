//! JSON answers about the founding of a production organism: `enrol`, `found plan`, `found sign`.

use serde::{Deserialize, Serialize};

/// `enrol`: the keys and the public file of one party.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Enrolled {
    /// Role and name, for example `node/n1`.
    pub party: String,
    /// The public file.
    pub file: String,
    /// A short text over the file's content, which two people compare by voice.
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
    /// Weaknesses that do not prevent the signature.
    pub warnings: Vec<String>,
    /// The parties with hosts of their own.
    pub hosts: Missing,
    /// The failure domains of the hosts.
    pub domains: Missing,
    /// The persons who decide.
    pub persons: Missing,
}

/// A party in a founding plan.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct EnrolledParty {
    /// Role and name, such as `node/n1`.
    pub party: String,
    /// Fingerprint of its enrolment.
    pub fingerprint: String,
}

/// Whether the others can decide without a single one.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Missing {
    /// Any single one of these may be missing.
    pub may_be_missing: Vec<String>,
    /// Without any one of these nothing is decided.
    pub needed: Vec<String>,
}

impl Missing {
    /// Says which single one of a kind may be missing.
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
    /// The bundle, or the folder with the requests for certificates.
    pub file: String,
    /// What people compare when they install the bundle. `None` without a bundle.
    pub fingerprint: Option<String>,
}
