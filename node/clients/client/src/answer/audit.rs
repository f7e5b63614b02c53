//! JSON answers of `audit`, `gate receipts` and `receipt fetch`.
//!
//! An audit checks that journal receipts explain how each commit has reached a branch.

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `audit`.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct AuditedBranch {
    /// Whether `unproven` and `problems` are empty.
    pub proven: bool,
    /// Name of the journal.
    pub origin: String,
    /// Whether the organism runs on a single server, or did so when it decided one of the `moves`. Absent if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub one_server: bool,
    /// Name of the repository.
    pub repository: Option<String>,
    /// Full name of the ref.
    #[serde(rename = "ref")]
    pub reference: String,
    /// This commit and its ancestors are not audited.
    pub since: Option<String>,
    /// The audited commit.
    pub head: String,
    /// The latest time of a valid receipt, in RFC 3339.
    pub seen_at: Option<String>,
    /// The moves of the branch, in the order of the journal.
    pub moves: Vec<AuditedMove>,
    /// The commits that no receipt explains.
    pub unproven: Vec<AuditedCommit>,
    /// What else the audit has found wrong.
    pub problems: Vec<String>,
    /// Sentences that say what an audit cannot prove.
    pub limits: Vec<String>,
    /// The parties that the root has replaced, with their old and new keys. Absent if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaced: Vec<String>,
}

/// A move of the branch that receipts prove, such as a landing or a rollback.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct AuditedMove {
    /// `landing`, `adoption`, `rollback` or `rollback_ordered`.
    pub kind: String,
    /// The head before the change. Empty if the branch did not exist.
    pub old: String,
    /// The head after the change.
    pub new: String,
    /// The commit marker: a number that grows with each COMMIT.
    pub marker: Decimal,
    /// Whether the organism ran on a single server when it decided the move. Absent if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub one_server: bool,
    /// For a rollback, the intent of the undone landing.
    pub intent: String,
    /// Only for a rollback that was ordered but not done: the later intent with which persons have reverted the
    /// landing, or have decided to keep it.
    pub closed_by: Option<String>,
    /// Time of the COMMIT.
    pub committed_at: Option<String>,
    /// The subject that has proposed the intent.
    pub proposer: Option<String>,
    /// The forge account that has asked for the landing.
    pub asker: Option<String>,
    /// Number of the pull request.
    pub pull_request: Option<Decimal>,
    /// Who has decided the move: `verifiers`, `persons`, `policy` or `stop`.
    pub decided_by: String,
    /// The approving verifiers or persons, the clauses of the policy, or the latch.
    pub deciders: Vec<String>,
    /// The verifiers whose vote was counted, and was not an approval.
    pub dissenters: Vec<String>,
    /// The groups of owners that the landing has needed, such as `1 of anna, ben`.
    #[serde(default)]
    pub owners: Vec<String>,
    /// The review in which persons have approved the change.
    pub review: Option<String>,
    /// How many verifiers have confirmed that the landed commit makes the reviewed change.
    pub confirmations: Decimal,
    /// The named checks of the landing.
    pub checks: Vec<AuditedCheck>,
    /// Digests of the intent's other evidence, for which the audit has no runner's receipt.
    pub other_evidence: Vec<String>,
    /// The commits that this move has brought to the branch.
    pub commits: Vec<AuditedCommit>,
}

/// A named check of a landing.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct AuditedCheck {
    /// Name of the check.
    pub name: String,
    /// The runner's verdict, or `waived`.
    pub state: String,
    /// Name of the runner.
    pub runner: Option<String>,
    /// The command of the check.
    pub command: Option<String>,
    /// Whether the landing changes a defining path of the check.
    pub redefined: bool,
    /// Whether the landing weakens the tests of the check.
    pub weakened: bool,
    /// The logs of earlier runs that had failed on the same tree, if the check may be tried several times.
    #[serde(default)]
    pub failed_tries: Vec<String>,
}

/// A commit, with the first line of its message.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AuditedCommit {
    /// Id of the commit.
    pub commit: String,
    /// First line of its message.
    pub summary: String,
}

/// `gate receipts` and `receipt fetch`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct PublishedReceipts {
    /// How many receipts the git ref with the published receipts contains.
    pub receipts: Decimal,
}
