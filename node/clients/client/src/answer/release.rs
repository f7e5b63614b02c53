//! JSON answers of `release new`, `release show` and `release verify`.
//!
//! A release is a mission. Its built files must pass the release tests (`gates` in JSON) and a review. They are then
//! published to the channels `canary` and `stable`.

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `release new` and `release show`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ReleaseReport {
    /// The mission, such as `m7`.
    pub mission: String,
    /// The state of the mission: `draft`, `queued`, `open`, or how it has ended. `verified` in an offline check.
    pub state: String,
    /// The candidate.
    pub manifest: ReleaseManifest,
    /// Who has built the candidate: the runners that have signed the build, or else the agent.
    #[serde(default)]
    pub built_by: Vec<String>,
    /// Whether runners, and not the agent, have built the candidate.
    #[serde(default)]
    pub is_built_by_runners: bool,
    /// The release gates, in the order in which they run.
    pub gates: Vec<ReleaseResult>,
    /// The result of the review.
    pub review: ReleaseResult,
    /// The channels to which the candidate is published.
    pub channels: Vec<String>,
    /// Name of the claim that every release gate has passed. It is no further test.
    pub final_gate: String,
    /// Whether every release gate has passed, required or not, and the candidate is published to both channels.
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
    /// SHA-256 of the manifest's canonical bytes. The journal records the manifest.
    pub digest: String,
    /// Name of the product.
    pub name: String,
    /// Version of the release.
    pub version: String,
    /// Name of the repository.
    pub repository: String,
    /// Id of the commit.
    pub commit: String,
    /// Its files.
    pub files: Vec<ReleaseFile>,
}

/// One file of a candidate.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ReleaseFile {
    /// `artifact`, `sbom`, `provenance` or `rollback_plan`.
    pub kind: String,
    /// Name of the file.
    pub name: String,
    /// Its size.
    pub bytes: Decimal,
    /// Its SHA-256.
    pub sha256: String,
}

/// The result of a release gate, or of the review.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ReleaseResult {
    /// Its name.
    pub name: String,
    /// `passed`, `failed` or `not_run`.
    pub state: String,
    /// Whether the release needs it to pass.
    pub is_required: bool,
    /// What the release gate or the review checks.
    pub about: String,
    /// The runner or reviewer that has signed the result.
    pub by: Option<String>,
    /// What was found. A review also gives its answer to each threat that the brief lists.
    pub findings: Vec<String>,
    /// SHA-256 of the log.
    pub log_digest: Option<String>,
    /// What a release gate has printed for its metric.
    pub value: Option<String>,
    /// The provider of the review, as its reviewer states it.
    pub provider: Option<String>,
    /// The model of the review, as its reviewer states it.
    pub model: Option<String>,
}

impl ReleaseResult {
    /// Names who has signed the result: the runner, or the reviewer with its provider and model. Empty if there is no
    /// result yet.
    pub fn signer(&self) -> String {
        let model = self.model.clone().or_else(|| self.provider.as_ref().map(|_| "no named model".to_owned()));
        Vec::from_iter([&self.by, &self.provider, &model].into_iter().flatten().cloned()).join(", ")
    }
}

/// `release verify`: a valid release.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct VerifiedRelease {
    /// Always `true`.
    pub valid: bool,
    /// Name of the journal.
    pub origin: String,
    /// Whether an evidence rule has prescribed the release gates.
    pub has_rule: bool,
    /// The release, with the state `verified`.
    pub release: ReleaseReport,
}
