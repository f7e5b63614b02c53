//! JSON answers about actions and keys: `intent freeze`, `withdraw` and `list`, `propose`, `approve`, `decline`, `land`,
//! `effect`, `gate`, `authenticator`, `console enrol`, `key new`, `raise-level`.
//!
//! `old` and `new` are the heads of the resource before and after the change, hexadecimal.

use redlatch_types::{EventId, IntentDigest};
use serde::{Deserialize, Serialize};

use super::Decimal;

/// `intent freeze` and `intent withdraw`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct SubmittedIntent {
    /// What has happened to the intent: `frozen` or `withdrawn`.
    pub result: String,
    /// Digest of the intent.
    #[serde(with = "super::as_text")]
    pub intent: IntentDigest,
    /// The id under which the journal knows the request.
    #[serde(with = "super::as_text")]
    pub event_id: EventId,
    /// Position of the new leaf. `None` for a repeated command, which writes no leaf.
    pub position: Option<Decimal>,
    /// The Raft term of the command. `None` if this run repeats a command, and did not need to send it again.
    pub term: Option<Decimal>,
    /// The Raft index of the command. `None` in the same case as `term`.
    pub index: Option<Decimal>,
}

/// `intent list`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct LiveIntents {
    /// The intents. The most recently frozen intent comes first.
    pub intents: Vec<LiveIntent>,
    /// Always false: the list is complete.
    #[serde(default)]
    pub is_cut: bool,
}

/// An intent that has not ended.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct LiveIntent {
    /// Digest of the intent.
    pub intent: String,
    /// `frozen`, `authorized`, `prepared` or `committed`. `void` if it can never commit.
    pub stage: String,
    /// Who decides: `HUMAN`, `POLICY` or `AGENT_QUORUM`.
    pub decided_by: String,
    /// The class of the action, such as `land`.
    pub action: String,
    /// The requested change, in a few words.
    pub change: String,
    /// Realm and path of the resource, with a blank between them.
    pub resource: String,
    /// The subject that has proposed the intent.
    pub proposer: String,
    /// The risk class.
    pub risk: String,
    /// The persons who have approved.
    pub approvers: Vec<String>,
    /// Number of persons who must approve; 0 if persons do not decide.
    pub required: u32,
    /// The persons who have declined.
    pub decliners: Vec<String>,
    /// The persons whose approval would still help.
    pub awaited: Vec<String>,
    /// When it expires.
    pub expires_at: String,
}

/// `propose`, `node join`, `node promote`, `node remove`, `key dkg`, `key replace`, `block ratify` and `block archive`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ProposedIntent {
    /// Digest of the intent.
    #[serde(with = "super::as_text")]
    pub intent: IntentDigest,
    /// Who decides: `HUMAN`, `POLICY` or `AGENT_QUORUM`.
    pub decided_by: String,
    /// The id under which the journal knows the request.
    #[serde(with = "super::as_text")]
    pub event_id: EventId,
}

/// `approve`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ApprovedIntent {
    /// Digest of the intent.
    pub intent: String,
    /// The person who approves.
    pub approver: String,
    /// Id of the journal's challenge, which the person has signed.
    pub challenge: String,
    /// The stage that the intent has reached: usually `committed`. A review is `approved`, and a change to the organism
    /// is `in_force` if it has no delay.
    pub stage: String,
    /// Position of the leaf in the journal.
    pub position: Decimal,
}

/// `decline`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct DeclinedIntent {
    /// Digest of the intent.
    pub intent: String,
    /// The person who declined last.
    pub person: String,
    /// The person's reason.
    pub reason: String,
    /// Whether the intent has ended.
    pub ended: bool,
}

/// `authenticator`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct CreatedAuthenticator {
    /// Name of the person.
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
    /// Name of the person.
    pub person: String,
    /// Paths of the public records, for `propose key enrol`.
    pub records: Vec<String>,
}

/// `key new`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct NewKey {
    /// The public key.
    pub public_key: String,
    /// Path of the written file.
    pub file: String,
}

/// `effect claim`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct EffectClaimView {
    /// Digest of the intent.
    pub intent: String,
    /// Number of the journal's history. This number, followed by `marker`, is the fencing token.
    pub history: Decimal,
    /// The commit marker: a number that grows with each COMMIT.
    pub marker: Decimal,
    /// A key that stays the same if the claim is repeated, so that the resource can recognize a repetition. Without
    /// `--fenced`, the key is random.
    pub effect_key: String,
    /// Realm and path of the resource, with a blank between them.
    pub resource: String,
    /// The head before the change.
    pub old: String,
    /// The head after the change.
    pub new: String,
}

/// `effect report`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct EffectReportView {
    /// Id of the transaction.
    pub transaction: String,
    /// How the effect has ended.
    pub outcome: String,
}

/// `raise-level`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct RaisedLevel {
    /// The feature level in force.
    pub feature_level: Decimal,
}

/// `land`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct LandedCommit {
    /// Digest of the intent.
    #[serde(with = "super::as_text")]
    pub intent: IntentDigest,
    /// Id of the transaction.
    pub transaction: String,
    /// The commit marker: a number that grows with each COMMIT.
    pub marker: Decimal,
    /// Position of the COMMIT in the journal.
    pub position: Decimal,
    /// Name of the repository.
    pub repository: String,
    /// Full name of the ref.
    pub r#ref: String,
    /// The head before the change.
    pub old: String,
    /// The head after the change.
    pub new: String,
    /// `done`, `failed`, `outcome_unknown` or `not_reported_yet`.
    pub outcome: String,
    /// Position of the leaf with the outcome.
    pub outcome_position: Option<Decimal>,
    /// Whether the landing has created a protected branch or tag.
    #[serde(default)]
    pub creates_protected_ref: bool,
    /// Where the commit is now.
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
    /// Brings the commit to `origin`, if that is another repository. After a landing through the queue, this line for a
    /// shell also brings the journal receipts.
    pub push_command: Option<String>,
    /// Brings the commit to the current branch, if that lacks it.
    pub pull_command: Option<String>,
}

/// `gate attest`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct AttestedCommand {
    /// The verdict of the gate receipt.
    pub verdict: String,
    /// What the runner has found.
    pub findings: Vec<String>,
    /// The command's exit code. `None` if the command was stopped or killed.
    pub exit_code: Option<u32>,
    /// SHA-256 of the receipt file.
    pub digest: String,
    /// Path of the receipt file.
    pub receipt: String,
    /// Path of the log file.
    pub log: String,
    /// SHA-256 of the log.
    pub log_digest: String,
}

/// `gate reconcile`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct OpenClaims {
    /// Number of claims without an outcome.
    pub open: u32,
    /// Number of rollbacks that a stop ordered and that are not done.
    pub not_undone: u32,
}

/// `gate claims`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct GateClaims {
    /// The claims that have no outcome yet, and the claims that the journal has lost.
    pub claims: Vec<GateClaim>,
}

/// A claim in the git gate's state.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct GateClaim {
    /// Whether the journal has lost the claim. Otherwise the claim is open.
    pub lost: bool,
    /// Full name of the ref.
    pub r#ref: String,
    /// The head before the change.
    pub old: String,
    /// The head after the change.
    pub new: String,
    /// For a lost claim: the ref's commit when the git gate noticed the loss.
    pub head: Option<String>,
    /// Digest of the intent.
    pub intent: String,
    /// The commit marker: a number that grows with each COMMIT.
    pub marker: Decimal,
}

/// `gate install`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct InstalledGate {
    /// Path of the repository that is now protected.
    pub installed: String,
}

/// `gate check`, `gate connect` and `gate disconnect`: the subject of the git gate, and its repository.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct GateIdentity {
    /// Name of the subject.
    pub subject: String,
    /// Name of the repository.
    pub repository: String,
}
