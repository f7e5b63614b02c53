//! The fields of an intent that every decision, capability and transaction repeats.

use minicbor::{Decode, Encode};

use super::base::{AuthorityVariant, Mode};
use super::intent::Intent;
use crate::bytes::Digest;
use crate::ids::{AutonomyEpoch, ConstitutionEpoch, IntentDigest, SubjectId};

/// Binds a record to its intent. Only [`CommonBindingSet::of`] creates the set, from the frozen
/// intent. Checks compare the whole set, so no later record can replace a field.
/// [`Intent`] explains the fields.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct CommonBindingSet {
    /// The intent.
    #[n(0)]
    pub intent_digest: IntentDigest,
    /// Content address of the intent's bytes. Equals the digest.
    #[n(1)]
    pub intent_core_ref: IntentDigest,
    /// Version of the rule for the intent's canonical bytes.
    #[n(2)]
    pub intent_canonicalization_version: u64,
    /// The subject that issued the intent.
    #[n(3)]
    pub issuer_subject_id: SubjectId,
    /// The subject whose authority is used.
    #[n(4)]
    pub decision_subject_id: SubjectId,
    /// The subject that signed the proposal.
    #[n(5)]
    pub caller_subject_id: SubjectId,
    /// The subject that proposed the action.
    #[n(6)]
    pub proposer_subject_id: SubjectId,
    /// The subject that carries out the action.
    #[n(7)]
    pub executor_subject_id: Option<SubjectId>,
    /// Digest of the grant, if the caller uses the grant of another subject.
    #[n(8)]
    pub delegation_grant_digest: Option<Digest>,
    /// The authority that must decide.
    #[n(9)]
    pub required_authority_variant: AuthorityVariant,
    /// Digest of the registry: the journal's table that classifies all actions.
    #[n(10)]
    pub action_policy_registry_digest: Digest,
    /// Digest of the registry's classification of this action.
    #[n(11)]
    pub classifier_decision_digest: Digest,
    /// Autonomy mode in force at the freeze.
    #[n(12)]
    pub active_mode: Mode,
    /// Receipt that activated the mode.
    #[n(13)]
    pub autonomy_activation_receipt_id: Digest,
    /// Digest of risk class and resource.
    #[n(14)]
    pub risk_scope_digest: Digest,
    /// Digest of exactly what will be landed, promoted or put into force.
    #[n(15)]
    pub candidate_digest: Option<Digest>,
    /// Digest of the constitution at the freeze.
    #[n(16)]
    pub constitution_digest: Digest,
    /// Version of that constitution.
    #[n(17)]
    pub constitution_epoch: ConstitutionEpoch,
    /// Autonomy epoch at the freeze.
    #[n(18)]
    pub autonomy_epoch: AutonomyEpoch,
    /// Organism epoch at the freeze.
    #[n(19)]
    pub expected_store_epoch: u64,
    /// Version of the resource that the proposer has seen.
    #[n(20)]
    pub expected_store_version: u64,
    /// Version of the block's boundary (its extent) that the proposer has seen.
    #[n(21)]
    pub expected_boundary_version: u64,
    /// Version of the block's contract (its promise) that the proposer has seen.
    #[n(22)]
    pub expected_contract_version: u64,
}

impl CommonBindingSet {
    /// The binding set of `intent`, whose digest is `digest`.
    pub fn of(intent: &Intent, digest: IntentDigest) -> CommonBindingSet {
        CommonBindingSet {
            intent_digest: digest,
            intent_core_ref: digest,
            intent_canonicalization_version: intent.intent_canonicalization_version,
            issuer_subject_id: intent.issuer_subject_id.clone(),
            decision_subject_id: intent.decision_subject_id.clone(),
            caller_subject_id: intent.caller_subject_id.clone(),
            proposer_subject_id: intent.proposer_subject_id.clone(),
            executor_subject_id: intent.executor_subject_id.clone(),
            delegation_grant_digest: intent.delegation_grant_digest,
            required_authority_variant: intent.required_authority_variant,
            action_policy_registry_digest: intent.action_policy_registry_digest,
            classifier_decision_digest: intent.classifier_decision_digest,
            active_mode: intent.active_mode,
            autonomy_activation_receipt_id: intent.autonomy_activation_receipt_id,
            risk_scope_digest: intent.risk_scope_digest,
            candidate_digest: intent.candidate_digest,
            constitution_digest: intent.constitution_digest,
            constitution_epoch: intent.constitution_epoch,
            autonomy_epoch: intent.autonomy_epoch,
            expected_store_epoch: intent.expected_store_epoch,
            expected_store_version: intent.expected_store_version,
            expected_boundary_version: intent.expected_boundary_version,
            expected_contract_version: intent.expected_contract_version,
        }
    }
}
