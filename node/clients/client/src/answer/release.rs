//! The JSON answers about releases.

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `release new` and `release show`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ReleaseReport {
    pub mission: String,
    /// The state of the mission: `draft`, `queued`, `open`, or how it has ended. `verified` in an offline check.
    pub state: String,
    pub manifest: ReleaseManifest,
    /// The runners that have signed the build, or else the agent.
    #[serde(default)]
    pub built_by: Vec<String>,
    #[serde(default)]
    pub is_built_by_runners: bool,
    /// In the order in which they run.
    pub gates: Vec<ReleaseResult>,
    pub review: ReleaseResult,
    /// The channels that have got the candidate.
    pub channels: Vec<String>,
    pub final_gate: String,
    /// Whether every gate has passed, also those that are not required, and both channels have got the candidate.
    pub is_final_gate_claimed: bool,
    /// What an open release waits for, in a sentence.
    pub next: Option<String>,
}

impl ReleaseReport {
    /// Who has built the candidate, for people.
    pub fn builders(&self) -> String {
        let names = self.built_by.join(" and ");
        match (self.is_built_by_runners, self.built_by.len()) {
            (false, _) => format!("{names} itself, and by no runner"),
            (true, 0) => "no runner whose signature still counts".to_owned(),
            (true, 1) => format!("the runner {names}"),
            (true, _) => format!("{names}, with the same bytes"),
        }
    }
}

/// A candidate. This is also the content of `manifest.json`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ReleaseManifest {
    /// SHA-256 of the manifest's canonical bytes, which the journal has.
    pub digest: String,
    pub name: String,
    pub version: String,
    pub repository: String,
    pub commit: String,
    pub files: Vec<ReleaseFile>,
}

/// One file of a candidate.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ReleaseFile {
    /// `artifact`, `sbom`, `provenance` or `rollback_plan`.
    pub kind: String,
    pub name: String,
    pub bytes: Decimal,
    pub sha256: String,
}

/// The result of a gate, or of the review.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ReleaseResult {
    pub name: String,
    /// `passed`, `failed` or `not_run`.
    pub state: String,
    pub is_required: bool,
    pub about: String,
    /// The runner or reviewer.
    pub by: Option<String>,
    pub findings: Vec<String>,
    pub log_digest: Option<String>,
    /// What a gate has printed for its metric.
    pub value: Option<String>,
    /// The provider and the model of the review, as its reviewer states them.
    pub provider: Option<String>,
    pub model: Option<String>,
}

impl ReleaseResult {
    /// The runner, or the reviewer with its provider and model. Empty without a result.
    pub fn signer(&self) -> String {
        let model = self.model.clone().or_else(|| self.provider.as_ref().map(|_| "no named model".to_owned()));
        Vec::from_iter([&self.by, &self.provider, &model].into_iter().flatten().cloned()).join(", ")
    }
}

/// `release verify`: a valid release.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct VerifiedRelease {
    pub valid: bool,
    /// Name of the journal.
    pub origin: String,
    /// Whether an evidence rule has fixed the gates.
    pub has_rule: bool,
    pub release: ReleaseReport,
}
