//! JSON answers of `audit` and `gate receipts`.

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `audit`.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct AuditedBranch {
    /// Whether `unproven` and `problems` are empty.
    pub proven: bool,
    /// Name of the journal.
    pub origin: String,
    pub repository: Option<String>,
    #[serde(rename = "ref")]
    pub reference: String,
    /// This commit and its ancestors are not audited.
    pub since: Option<String>,
    pub head: String,
    /// The latest time of a valid receipt, in RFC 3339.
    pub seen_at: Option<String>,
    /// In the order of the journal.
    pub moves: Vec<AuditedMove>,
    pub unproven: Vec<AuditedCommit>,
    pub problems: Vec<String>,
    /// What no audit proves.
    pub limits: Vec<String>,
}

/// A move of the branch that receipts prove.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct AuditedMove {
    /// `landing`, `adoption`, `rollback` or `rollback_ordered`.
    pub kind: String,
    /// Empty if the branch did not exist.
    pub old: String,
    pub new: String,
    pub marker: Decimal,
    /// For a rollback, the intent of the undone landing.
    pub intent: String,
    pub committed_at: Option<String>,
    pub proposer: Option<String>,
    /// The forge account that has asked.
    pub asker: Option<String>,
    pub pull_request: Option<Decimal>,
    /// `verifiers`, `persons`, `policy` or `stop`.
    pub decided_by: String,
    /// The approving verifiers or persons, the clauses of the policy, or the latch.
    pub deciders: Vec<String>,
    /// The verifiers whose counted vote is no approval.
    pub dissenters: Vec<String>,
    /// The review in which persons have approved the change.
    pub review: Option<String>,
    /// How many verifiers have confirmed that the commit is that change.
    pub confirmations: Decimal,
    pub checks: Vec<AuditedCheck>,
    /// Digests of the evidence that no receipt explains.
    pub other_evidence: Vec<String>,
    /// The commits that this move has brought to the branch.
    pub commits: Vec<AuditedCommit>,
}

/// A named check of a landing.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct AuditedCheck {
    pub name: String,
    /// The runner's verdict, or `waived`.
    pub state: String,
    pub runner: Option<String>,
    pub command: Option<String>,
    /// Whether the landing changes a defining path of the check.
    pub redefined: bool,
    /// Whether the landing weakens the tests of the check.
    pub weakened: bool,
}

/// A commit, with the first line of its message.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AuditedCommit {
    pub commit: String,
    pub summary: String,
}

/// `gate receipts`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct PublishedReceipts {
    /// How many receipts the ref has.
    pub receipts: Decimal,
}
