//! POLICY: the constitution's clauses decide. Each clause requires passed checks, signed by the runners that it names.
//!
//! The command does not contain the decision record. Every replica matches the clauses and builds the record itself.

use std::collections::BTreeSet;

use redlatch_types::event::DecisionBasis;
use redlatch_types::records::{CommonBindingSet, GateReceipt, Intent, PolicyClause, PolicyDecision};
use redlatch_types::{Canonical, Digest, Name, Refusal, Signed};

use super::VariantDecision;
use crate::admit::PolicyAuthorization;
use crate::authority::{Authority, Governance, TrackedIntent};
use crate::guard::{check_scope, ensure};
use crate::registry::matching_clauses;

/// Decides by all clauses that match. Each of them must be satisfied.
pub(super) fn decide(
    state: &Authority,
    governance: &Governance,
    tracked: &TrackedIntent,
    submitted: &PolicyAuthorization,
) -> Result<VariantDecision, Refusal> {
    let intent = &tracked.intent;
    let constitution = &governance.constitution;
    let matched: Vec<&PolicyClause> = matching_clauses(&constitution.policy, &intent.payload, intent.risk).collect();
    if matched.is_empty() {
        return Err(Refusal::WrongVariant);
    }
    check_receipts(governance, intent, &submitted.receipts)?;
    for receipt in &submitted.receipts {
        // If a stop has named the runner, only receipts from after the reset count. The journal has not seen the
        // receipt before, so only the runner's clock tells its age.
        let runner = governance.subject_by_key(receipt.key());
        let trusted_since = runner.and_then(|runner| state.trusted_since.get(&runner.subject_id));
        ensure(trusted_since.is_none_or(|since| receipt.record().generated_at_clock > *since), Refusal::Expired)?;
    }
    for clause in &matched {
        check_clause(clause, &submitted.receipts)?;
    }
    let clauses: Vec<PolicyClause> = matched.iter().map(|c| (*c).clone()).collect();
    let receipts: Vec<Digest> = submitted.receipts.iter().map(evidence_digest).collect();
    let decision = PolicyDecision {
        binding: CommonBindingSet::of(intent, submitted.intent_digest),
        policy_digest: constitution.policy_digest(),
        matched_clauses_digest: Digest::of(&clauses.to_canonical()),
        matched_clauses: matched.iter().map(|c| c.clause_id.clone()).collect(),
        risk_budget_scope_digest: intent.mode_grant_tier_risk_scope_budget_digest,
        proof_receipts_digest: Digest::of(&receipts.to_canonical()),
        sentinel_verdict_digest: Some(submitted.green.digest()),
        metric_evidence_rollout_rollback_digest: intent.metric_evidence_rollout_rollback_digest,
        expires_at: submitted.green.record().expires_at,
    };
    let receipt_envelopes = submitted.receipts.iter().map(|r| r.envelope().clone()).collect();
    Ok(VariantDecision {
        decision_digest: decision.digest(),
        basis: DecisionBasis::Policy { decision: Box::new(decision), receipts: receipt_envelopes },
    })
}

/// Checks that the receipts are among the evidence frozen with the intent, and are about its
/// candidate.
fn check_receipts(governance: &Governance, intent: &Intent, receipts: &[Signed<GateReceipt>]) -> Result<(), Refusal> {
    let candidate = intent.candidate_digest.ok_or(Refusal::CandidateMismatch)?;
    let digests: BTreeSet<Digest> = receipts.iter().map(evidence_digest).collect();
    let frozen: BTreeSet<Digest> = intent.evidence.iter().copied().collect();
    if digests.len() != receipts.len() || !digests.is_subset(&frozen) {
        return Err(Refusal::CandidateMismatch);
    }
    for receipt in receipts {
        check_scope(governance, receipt.scope())?;
        receipt.record().check(&candidate).map_err(|_| Refusal::CandidateMismatch)?;
    }
    Ok(())
}

fn evidence_digest(receipt: &Signed<GateReceipt>) -> Digest {
    receipt.envelope().evidence_digest()
}

/// Refuses unless every required check of the clause has passed, on one of the clause's runners.
fn check_clause(clause: &PolicyClause, receipts: &[Signed<GateReceipt>]) -> Result<(), Refusal> {
    // A clause without checks or without runners approves nothing.
    if clause.required_gates.is_empty() || clause.runners.is_empty() {
        return Err(Refusal::InsufficientQuorum);
    }
    let passed =
        |check: &Name| receipts.iter().any(|r| r.record().gate_id == *check && clause.runners.contains(r.key()));
    ensure(clause.required_gates.iter().all(passed), Refusal::InsufficientQuorum)
}
