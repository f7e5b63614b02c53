//! Policy clauses, and the decisions that are based on them.
//!
//! A clause is part of the constitution. It says which actions need no vote and no person, and
//! which evidence they need instead. Every replica matches the clauses itself and builds the same
//! decision.

use minicbor::{Decode, Encode};

use super::base::{ActionClass, RiskClass};
use super::binding::CommonBindingSet;
use super::governance::{Constitution, ResourceScope};
use super::owners::OwnerRule;
use crate::bytes::{Digest, PublicKey};
use crate::codec::Canonical;
use crate::ids::Name;

/// An entry of a constitution's policy. Clauses and owner rules share one list, whose order is a part of its digest.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum PolicyEntry {
    /// What a policy may decide alone.
    Clause(PolicyClause),
    /// Who must approve.
    Owners(OwnerRule),
}

impl Constitution {
    /// The clauses of the policy, in their order.
    pub fn policy_clauses(&self) -> impl Iterator<Item = &PolicyClause> {
        self.policy.iter().filter_map(PolicyEntry::clause)
    }

    /// Replaces the clauses of the policy. The owner rules stay, and follow them.
    pub fn set_policy_clauses(&mut self, clauses: Vec<PolicyClause>) {
        self.policy.retain(|it| it.clause().is_none());
        self.policy.splice(..0, clauses.into_iter().map(PolicyEntry::Clause));
    }
}

impl PolicyEntry {
    /// The clause, if the entry is one.
    pub fn clause(&self) -> Option<&PolicyClause> {
        match self {
            PolicyEntry::Clause(clause) => Some(clause),
            PolicyEntry::Owners(_) => None,
        }
    }
}

/// One policy clause. If any of its lists is empty, the clause allows nothing.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct PolicyClause {
    /// The clause's name.
    #[n(0)]
    pub clause_id: Name,
    /// Action classes that the clause may decide. Only day-to-day classes are allowed, and none
    /// that changes the organism itself.
    #[n(1)]
    pub action_classes: Vec<ActionClass>,
    /// Risk classes that the clause may decide.
    #[n(2)]
    pub risk_domains: Vec<RiskClass>,
    /// Resources that the clause covers.
    #[n(3)]
    pub resource_environment_scope: Vec<ResourceScope>,
    /// Checks that exactly this candidate must have passed. Each needs a receipt from one of the runners below.
    #[n(4)]
    pub required_gates: Vec<Name>,
    /// Keys of the runners whose receipts count.
    #[n(5)]
    pub runners: Vec<PublicKey>,
}

/// The policy's decision. Every replica builds it from the clauses and the receipts.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct PolicyDecision {
    /// The common binding set.
    #[n(0)]
    pub binding: CommonBindingSet,
    /// Digest of all clauses in force.
    #[n(1)]
    pub policy_digest: Digest,
    /// Digest of the clauses that matched.
    #[n(2)]
    pub matched_clauses_digest: Digest,
    /// Names of the clauses that matched, in the constitution's order.
    #[n(3)]
    pub matched_clauses: Vec<Name>,
    /// Digest of risk, budget and scope.
    #[n(4)]
    pub risk_budget_scope_digest: Digest,
    /// Digest of the gate receipts.
    #[n(5)]
    pub proof_receipts_digest: Digest,
    /// Digest of the sentinel's GREEN.
    #[n(6)]
    pub sentinel_verdict_digest: Option<Digest>,
    /// Digest of evidence, rollout and rollback. Equals the intent's.
    #[n(7)]
    pub metric_evidence_rollout_rollback_digest: Digest,
    /// When the decision expires: at the same time as the sentinel's GREEN.
    #[n(8)]
    pub expires_at: u64,
}

impl PolicyDecision {
    /// The digest that the [`super::AuthorityDecision`] names.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }
}
