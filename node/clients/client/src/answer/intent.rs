//! JSON answers about actions and keys: `intent freeze`, `withdraw` and `list`, `propose`, `approve`, `decline`, `land`,
//! `effect`, `gate`, `authenticator`, `console enrol`, `key new`, `raise-level`.
//!
//! `old` and `new` are the heads of the resource before and after the change, hexadecimal.

use redlatch_types::{EventId, IntentDigest};
use serde::{Deserialize, Serialize};

use super::Decimal;

/// `intent freeze` and `intent withdraw`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Submitted {
    /// `frozen` or `withdrawn`.
    pub result: String,
    #[serde(with = "super::as_text")]
    pub intent: IntentDigest,
    #[serde(with = "super::as_text")]
    pub event_id: EventId,
    /// Position of the new leaf. `None` for a repeated command, which writes no leaf.
    pub position: Option<Decimal>,
    /// Raft's term and index of the command. `None` if the command was not sent again.
    pub term: Option<Decimal>,
    pub index: Option<Decimal>,
}

/// `intent list`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct LiveIntents {
    /// The latest freeze first.
    pub intents: Vec<LiveIntent>,
    /// Whether older intents may be missing, because a node of an earlier build has answered.
    #[serde(default)]
    pub is_cut: bool,
}

/// An intent that is not over.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct LiveIntent {
    pub intent: String,
    /// `frozen`, `authorized`, `prepared` or `committed`. `void` if it can never commit.
    pub stage: String,
    /// `HUMAN`, `POLICY` or `AGENT_QUORUM`.
    pub decided_by: String,
    pub action: String,
    pub change: String,
    pub resource: String,
    pub proposer: String,
    pub risk: String,
    pub approvers: Vec<String>,
    /// Number of persons who must approve; 0 if persons do not decide.
    pub required: u32,
    pub decliners: Vec<String>,
    pub expires_at: String,
}

/// `propose`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Proposed {
    #[serde(with = "super::as_text")]
    pub intent: IntentDigest,
    /// `HUMAN`, `POLICY` or `AGENT_QUORUM`.
    pub decided_by: String,
    #[serde(with = "super::as_text")]
    pub event_id: EventId,
}

/// `approve`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Approved {
    pub intent: String,
    pub approver: String,
    /// Id of the journal's challenge, which the person has signed.
    pub challenge: String,
    /// `committed`, or `in_force` for a change to the organism.
    pub stage: String,
    pub position: Decimal,
}

/// `decline`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Declined {
    pub intent: String,
    pub person: String,
    pub reason: String,
    /// Whether the intent has ended.
    pub ended: bool,
}

/// `authenticator`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct CreatedAuthenticator {
    pub person: String,
    /// Id of the person's new key.
    pub key: String,
    /// Path of the secret file.
    pub authenticator: String,
    /// Path of the public record, for `propose key enrol`.
    pub record: String,
}

/// `console enrol`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct EnrolledPasskeys {
    pub person: String,
    /// Paths of the public records, for `propose key enrol`.
    pub records: Vec<String>,
}

/// `key new`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct NewKey {
    pub public_key: String,
    pub file: String,
}

/// `effect claim`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Claimed {
    pub intent: String,
    /// The fencing token is the history followed by the marker.
    pub history: Decimal,
    pub marker: Decimal,
    /// The same for each repetition of the claim, so that the resource can recognize one. Random with `--once`.
    pub effect_key: String,
    pub resource: String,
    pub old: String,
    pub new: String,
}

/// `effect report`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Reported {
    pub transaction: String,
    pub outcome: String,
}

/// `raise-level`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Level {
    pub feature_level: Decimal,
}

/// `land`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Landed {
    #[serde(with = "super::as_text")]
    pub intent: IntentDigest,
    pub transaction: String,
    pub marker: Decimal,
    pub position: Decimal,
    pub repository: String,
    pub r#ref: String,
    pub old: String,
    pub new: String,
    /// `done`, `failed`, `outcome_unknown` or `not_reported_yet`.
    pub outcome: String,
    pub outcome_position: Option<Decimal>,
    /// Whether the landing has created a protected branch or tag.
    #[serde(default)]
    pub creates_protected_ref: bool,
    #[serde(default)]
    pub location: Location,
}

/// Where a commit has landed, seen from the caller's clone.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Location {
    /// Path or URL of the repository that has the commit.
    pub address: String,
    /// Whether that repository is the clone's `origin`.
    pub is_origin: bool,
    /// Brings the commit to `origin`, if that is another repository.
    pub push_command: Option<String>,
    /// Brings the commit to the current branch, if that lacks it.
    pub pull_command: Option<String>,
}

/// `gate attest`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Attested {
    pub verdict: String,
    pub findings: Vec<String>,
    /// `None` if the command was stopped or killed.
    pub exit_code: Option<u32>,
    /// SHA-256 of the receipt file.
    pub digest: String,
    /// Path of the receipt file.
    pub receipt: String,
    /// Path of the log file.
    pub log: String,
    pub log_digest: String,
}

/// `gate reconcile`: the number of claims without an outcome.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct OpenClaims {
    pub open: u32,
    /// Rollbacks that a stop ordered and that are not done.
    pub not_undone: u32,
}

/// `gate claims`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct GateClaims {
    pub claims: Vec<GateClaim>,
}

/// A claim in the gate's state.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct GateClaim {
    /// Whether the journal has lost the claim. Otherwise the claim is open.
    pub lost: bool,
    pub r#ref: String,
    pub old: String,
    pub new: String,
    /// The ref's commit when the gate noticed the loss.
    pub head: Option<String>,
    pub intent: String,
    pub marker: Decimal,
}

/// `gate install`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Installed {
    /// Path of the repository that is now protected.
    pub installed: String,
}

/// `gate check`: the subject of the gate, and its repository.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct GateIdentity {
    pub subject: String,
    pub repository: String,
}
