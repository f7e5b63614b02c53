//! The JSON answer of `intent show`: what happened to an intent, and why.

use serde::{Deserialize, Serialize};

use super::Leaf;

/// `intent show`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct IntentReport {
    pub(crate) intent: String,
    /// The outcome in one word, as listed in docs/reference/output.md.
    pub(crate) state: String,
    /// The outcome in a sentence.
    pub(crate) summary: String,
    pub(crate) action: String,
    pub(crate) resource: String,
    /// The requested change, in a few words.
    pub(crate) change: String,
    pub(crate) proposer: String,
    pub(crate) executor: Option<String>,
    pub(crate) decision: Decision,
    /// What the verifiers advise the persons who decide. Not proven.
    pub(crate) advice: Vec<Advice>,
    /// What a decision still needs. Empty once the intent is decided.
    pub(crate) missing: Vec<String>,
    /// What the reader can do next, if anything.
    pub(crate) next: Option<String>,
    pub(crate) leaves: Vec<IntentLeaf>,
}

/// A leaf about the intent, and whether a receipt proves it.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct IntentLeaf {
    pub(crate) proven: bool,
    #[serde(flatten)]
    pub(crate) leaf: Leaf,
}

/// The decision, or its current state.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Decision {
    /// `HUMAN`, `POLICY` or `AGENT_QUORUM`.
    pub(crate) decided_by: String,
    /// Whether a receipt proves the decision. Otherwise one node reported it.
    pub(crate) proven: bool,
    pub(crate) sentinel: Sentinel,
    pub(crate) votes: Vec<Vote>,
    /// The verifiers whose shares form the group signature.
    pub(crate) signers: Vec<String>,
    /// The persons who approved.
    pub(crate) approvers: Vec<String>,
    /// The policy clauses that allowed the action.
    pub(crate) clauses: Vec<String>,
    /// Refusal code that currently prevents the decision.
    pub(crate) refusal: Option<String>,
    pub(crate) notes: Vec<String>,
}

/// The sentinel's verdict.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Sentinel {
    /// `GREEN` or `WITHHELD`. `None` until the sentinel answers.
    pub(crate) verdict: Option<String>,
    pub(crate) reason: String,
}

/// The vote of one verifier.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Vote {
    pub(crate) verifier: String,
    pub(crate) failure_domain: String,
    /// The state of the vote in one word, as listed in docs/reference/output.md.
    pub(crate) state: String,
    /// `APPROVE` or `REJECT`, once the vote is opened.
    pub(crate) verdict: Option<String>,
    /// Refusal code, if the verifier refused to vote.
    pub(crate) refusal: Option<String>,
    pub(crate) findings: Vec<Finding>,
}

/// What one verifier would vote on an intent that persons decide.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Advice {
    pub(crate) verifier: String,
    pub(crate) failure_domain: String,
    /// `APPROVE` or `REJECT`.
    pub(crate) verdict: String,
    pub(crate) findings: Vec<Finding>,
}

/// The findings of one evaluator.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Finding {
    pub(crate) evaluator: String,
    pub(crate) verdict: String,
    pub(crate) sentences: Vec<String>,
}
