//! The JSON answer of `intent show`: what happened to an intent, and why.
//!
//! Journal receipts back the parts whose `proven` is true. The other parts are only what one node reports.

use serde::{Deserialize, Serialize};

use super::LeafView;

/// `intent show`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct IntentReport {
    /// Digest of the intent.
    pub intent: String,
    /// The outcome in one word, as listed in docs/reference/output.md.
    pub state: String,
    /// The outcome in a sentence.
    pub summary: String,
    /// The class of the action, such as `land`.
    pub action: String,
    /// Realm and path of the resource, with a blank between them.
    pub resource: String,
    /// The requested change, in a few words.
    pub change: String,
    /// The subject that has proposed the intent.
    pub proposer: String,
    /// The subject that carries out the effect.
    pub executor: Option<String>,
    /// The decision, or its progress so far.
    pub decision: DecisionView,
    /// The verifiers' advice to the persons who decide. No receipt proves it.
    pub advice: Vec<VerifierAdvice>,
    /// Only while persons decide: how earlier intents for the same commit have ended. No receipt proves this.
    pub earlier: Vec<String>,
    /// Only while persons decide: the last result and the tries of each named check, as a node reports them.
    pub checks: Vec<String>,
    /// What a decision still needs. Empty once the intent is decided.
    pub missing: Vec<String>,
    /// What the reader can do next, if anything.
    pub next: Option<String>,
    /// The journal's leaves about the intent.
    pub leaves: Vec<IntentLeaf>,
}

/// A leaf about the intent, and whether a receipt proves it.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct IntentLeaf {
    /// Whether a journal receipt proves the leaf.
    pub proven: bool,
    /// The leaf.
    #[serde(flatten)]
    pub leaf: LeafView,
}

/// The decision, or its current state.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct DecisionView {
    /// Who decides: `HUMAN`, `POLICY` or `AGENT_QUORUM`.
    pub decided_by: String,
    /// Whether a receipt proves the decision. If not, the decision is only one node's report.
    pub proven: bool,
    /// The sentinel's verdict.
    pub sentinel: SentinelVerdictView,
    /// The verifiers' votes.
    pub votes: Vec<VoteView>,
    /// The verifiers whose shares form the group signature.
    pub signers: Vec<String>,
    /// The persons who approved.
    pub approvers: Vec<String>,
    /// The policy clauses that allowed the action.
    pub clauses: Vec<String>,
    /// Refusal code that currently prevents the decision.
    pub refusal: Option<String>,
    /// Remarks for people.
    pub notes: Vec<String>,
}

/// The sentinel's verdict.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct SentinelVerdictView {
    /// `GREEN` or `WITHHELD`. `None` until the sentinel answers.
    pub verdict: Option<String>,
    /// The sentinel's reason.
    pub reason: String,
}

/// The vote of one verifier.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct VoteView {
    /// Name of the verifier.
    pub verifier: String,
    /// The verifier's failure domain.
    pub failure_domain: String,
    /// The state of the vote in one word, as listed in docs/reference/output.md.
    pub state: String,
    /// `APPROVE` or `REJECT`, once the verifier has revealed its sealed vote.
    pub verdict: Option<String>,
    /// Refusal code, if the verifier refused to vote.
    pub refusal: Option<String>,
    /// What its evaluators have found.
    pub findings: Vec<FindingsView>,
}

/// How one verifier would vote. It is only advice, because persons decide this intent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct VerifierAdvice {
    /// Name of the verifier.
    pub verifier: String,
    /// The verifier's failure domain.
    pub failure_domain: String,
    /// `APPROVE` or `REJECT`.
    pub verdict: String,
    /// What its evaluators have found.
    pub findings: Vec<FindingsView>,
}

/// The findings of one evaluator.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FindingsView {
    /// Name of the evaluator.
    pub evaluator: String,
    /// Its verdict.
    pub verdict: String,
    /// Its reasons.
    pub sentences: Vec<String>,
}
