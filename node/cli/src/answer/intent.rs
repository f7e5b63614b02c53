//! JSON answers about actions and keys: `intent freeze`, `withdraw` and `list`, `propose`, `approve`, `decline`, `land`,
//! `effect`, `gate`, `authenticator`, `console enrol`, `key new`, `raise-level`.
//!
//! `old` and `new` are the heads of the resource before and after the change, hexadecimal.

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `intent freeze` and `intent withdraw`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Submitted {
    /// `frozen` or `withdrawn`.
    pub(crate) result: String,
    pub(crate) intent: String,
    pub(crate) event_id: String,
    /// Position of the new leaf. `None` for a repeated command, which writes no leaf.
    pub(crate) position: Option<Decimal>,
    /// Raft's term and index of the command. `None` if the command was not sent again.
    pub(crate) term: Option<Decimal>,
    pub(crate) index: Option<Decimal>,
}

/// `intent list`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct LiveIntents {
    /// The latest freeze first.
    pub(crate) intents: Vec<LiveIntent>,
}

/// An intent that is not over.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct LiveIntent {
    pub(crate) intent: String,
    /// `frozen`, `authorized`, `prepared` or `committed`. `void` if it can never commit.
    pub(crate) stage: String,
    /// `HUMAN`, `POLICY` or `AGENT_QUORUM`.
    pub(crate) decided_by: String,
    pub(crate) action: String,
    pub(crate) change: String,
    pub(crate) resource: String,
    pub(crate) proposer: String,
    pub(crate) risk: String,
    pub(crate) approvers: Vec<String>,
    /// Number of persons who must approve; 0 if persons do not decide.
    pub(crate) required: u32,
    pub(crate) decliners: Vec<String>,
    pub(crate) expires_at: String,
}

/// `propose`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Proposed {
    pub(crate) intent: String,
    /// `HUMAN`, `POLICY` or `AGENT_QUORUM`.
    pub(crate) decided_by: String,
    pub(crate) event_id: String,
}

/// `approve`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Approved {
    pub(crate) intent: String,
    pub(crate) approver: String,
    /// Id of the journal's challenge, which the person has signed.
    pub(crate) challenge: String,
    /// `committed`, or `in_force` for a change to the organism.
    pub(crate) stage: String,
    pub(crate) position: Decimal,
}

/// `decline`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Declined {
    pub(crate) intent: String,
    pub(crate) person: String,
    pub(crate) reason: String,
    /// Whether the intent has ended, because too few persons remain who could approve it.
    pub(crate) ended: bool,
}

/// `authenticator`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct CreatedAuthenticator {
    pub(crate) person: String,
    /// Id of the person's new key.
    pub(crate) key: String,
    /// Path of the secret file.
    pub(crate) authenticator: String,
    /// Path of the public record, for `propose key enrol`.
    pub(crate) record: String,
}

/// `console enrol`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct EnrolledPasskeys {
    pub(crate) person: String,
    /// Paths of the public records, for `propose key enrol`.
    pub(crate) records: Vec<String>,
}

/// `key new`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct NewKey {
    pub(crate) public_key: String,
    pub(crate) file: String,
}

/// `effect claim`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Claimed {
    pub(crate) intent: String,
    /// The fencing token is the history followed by the marker.
    pub(crate) history: Decimal,
    pub(crate) marker: Decimal,
    /// The same for each repetition of the claim, so that the resource can recognize one.
    pub(crate) effect_key: String,
    pub(crate) resource: String,
    pub(crate) old: String,
    pub(crate) new: String,
}

/// `effect report`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Reported {
    pub(crate) transaction: String,
    pub(crate) outcome: String,
}

/// `raise-level`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Level {
    pub(crate) feature_level: Decimal,
}

/// `land`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Landed {
    pub(crate) intent: String,
    pub(crate) transaction: String,
    pub(crate) marker: Decimal,
    pub(crate) position: Decimal,
    pub(crate) repository: String,
    pub(crate) r#ref: String,
    pub(crate) old: String,
    pub(crate) new: String,
    /// `done`, `failed`, `outcome_unknown` or `not_reported_yet`.
    pub(crate) outcome: String,
    pub(crate) outcome_position: Option<Decimal>,
}

/// `gate attest`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Attested {
    pub(crate) verdict: String,
    pub(crate) findings: Vec<String>,
    /// `None` if the command was stopped or killed.
    pub(crate) exit_code: Option<u32>,
    /// SHA-256 of the receipt file.
    pub(crate) digest: String,
    /// Path of the receipt file.
    pub(crate) receipt: String,
    /// Path of the log file.
    pub(crate) log: String,
    pub(crate) log_digest: String,
}

/// `gate reconcile`: the number of claims without an outcome.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct OpenClaims {
    pub(crate) open: u32,
    /// Rollbacks that a stop ordered and that are not done.
    pub(crate) not_undone: u32,
}

/// `gate claims`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct GateClaims {
    pub(crate) claims: Vec<GateClaim>,
}

/// A claim in the gate's state.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct GateClaim {
    /// Whether the journal has lost the claim. Otherwise the claim is open.
    pub(crate) lost: bool,
    pub(crate) r#ref: String,
    pub(crate) old: String,
    pub(crate) new: String,
    /// The ref's commit when the gate noticed the loss.
    pub(crate) head: Option<String>,
    pub(crate) intent: String,
    pub(crate) marker: Decimal,
}

/// `gate install`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Installed {
    /// Path of the repository that is now protected.
    pub(crate) installed: String,
}

/// `gate check`: the subject of the gate, and its repository.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct GateIdentity {
    pub(crate) subject: String,
    pub(crate) repository: String,
}
