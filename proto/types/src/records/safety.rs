//! The records of a stop. All of them come from one RED, which the sentinel signs.
//!
//! ```text
//!   RED ─▶ latch: the journal stops what the RED covers ─▶ attempt to carry out the rest: a safety transaction
//!       ─▶ capability, signed by the actuator ─▶ marker: the stop is committed
//! ```
//!
//! None of them can permit anything. If an attempt fails, the actuator makes a new one.

use minicbor::{Decode, Encode};

use super::transaction::{AuthorizationSnapshot, TransactionVariant};
use crate::bytes::Digest;
use crate::codec::Canonical;
use crate::ids::{
    AutonomyEpoch, CapabilityId, ConstitutionEpoch, IntentDigest, LatchNumber, MarkerNumber, OutboxEpoch, TickNumber,
    TransactionId,
};
use crate::mandate::Mandate;

/// The latch of a RED. The journal builds it, so the receipt of its leaf proves it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RedLatchReceipt {
    /// Number of the latch.
    #[n(0)]
    pub latch_epoch: LatchNumber,
    /// Number of the RED in the sentinel's outbox.
    #[n(1)]
    pub sentinel_outbox_epoch: OutboxEpoch,
    /// Root hash of the sentinel's outbox after the RED.
    #[n(2)]
    pub sentinel_outbox_root_digest: Digest,
    /// Digest of the RED's verdict.
    #[n(3)]
    pub red_verdict_digest: Digest,
    /// The intent that the RED is about, if any.
    #[n(4)]
    pub source_intent_digest: Option<IntentDigest>,
    /// What the latch stops. The mandate never changes.
    #[n(5)]
    pub mandate: Mandate,
    /// State time of the latch.
    #[n(6)]
    pub latched_at: u64,
    /// Tick that set this time.
    #[n(7)]
    pub tick: TickNumber,
    /// Constitution version in force.
    #[n(8)]
    pub constitution_epoch: ConstitutionEpoch,
    /// Autonomy epoch in force.
    #[n(9)]
    pub autonomy_epoch: AutonomyEpoch,
}

impl RedLatchReceipt {
    /// The digest by which attempts refer to this latch.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }
}

/// One numbered attempt of the actuator to carry out a mandate.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct SafetyActionIntent {
    /// Version of the canonicalization rule.
    #[n(0)]
    pub safety_intent_canonicalization_version: u64,
    /// Number of the attempt for this latch. Starts at 1.
    #[n(1)]
    pub attempt_sequence: u64,
    /// Digest of the previous attempt, which this one replaces.
    #[n(2)]
    pub previous_attempt_digest: Option<Digest>,
    /// The intent that the RED is about.
    #[n(3)]
    pub source_intent_core_ref: Option<IntentDigest>,
    /// Digest of the RED's verdict.
    #[n(4)]
    pub sentinel_red_verdict_digest: Digest,
    /// Digest of the latch.
    #[n(5)]
    pub red_latch_receipt_digest: Digest,
    /// Number of the latch.
    #[n(6)]
    pub latch_epoch: LatchNumber,
    /// Digest of the actuator's identity, build list and policy.
    #[n(7)]
    pub actuator_identity_key_binary_policy_digest: Digest,
    /// Expected constitution version.
    #[n(8)]
    pub expected_constitution_epoch: ConstitutionEpoch,
    /// Expected autonomy epoch. A new attempt may name a newer one.
    #[n(9)]
    pub expected_autonomy_epoch: AutonomyEpoch,
    /// Digest of the affected scopes. Equals the mandate's.
    #[n(10)]
    pub affected_grants_scope_digest: Digest,
    /// Digest of the allowed verbs. Equals the mandate's.
    #[n(11)]
    pub allowed_negative_actions_digest: Digest,
    /// Digest of the rollback plan. Equals the mandate's.
    #[n(12)]
    pub rollback_candidate_plan_digest: Option<Digest>,
    /// Digest of the mandate.
    #[n(13)]
    pub immutable_negative_mandate_digest: Digest,
    /// Idempotency key of the attempt. Each attempt has a new one.
    #[n(14)]
    pub attempt_idempotency_key: Digest,
    /// Single-use value. Each attempt has a new one.
    #[n(15)]
    pub nonce: Digest,
    /// Always true: the attempt is valid as long as the latch is PENDING.
    #[n(16)]
    pub valid_while_latch_pending: bool,
}

/// The only values in which a repeated attempt may differ from the previous one.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct AttemptParameters {
    /// Number of the attempt.
    pub attempt_sequence: u64,
    /// Digest of the previous attempt.
    pub previous_attempt: Option<Digest>,
    /// Autonomy epoch in force.
    pub expected_autonomy_epoch: AutonomyEpoch,
    /// New idempotency key.
    pub attempt_idempotency_key: Digest,
    /// New nonce.
    pub nonce: Digest,
}

impl SafetyActionIntent {
    /// Derives the attempt from the latch. The journal and the actuator both call this function, and require
    /// exactly equal attempts.
    pub fn derive(latch: &RedLatchReceipt, actuator_pin: Digest, parameters: AttemptParameters) -> Self {
        SafetyActionIntent {
            safety_intent_canonicalization_version: super::base::CANONICALIZATION_VERSION,
            attempt_sequence: parameters.attempt_sequence,
            previous_attempt_digest: parameters.previous_attempt,
            source_intent_core_ref: latch.source_intent_digest,
            sentinel_red_verdict_digest: latch.red_verdict_digest,
            red_latch_receipt_digest: latch.digest(),
            latch_epoch: latch.latch_epoch,
            actuator_identity_key_binary_policy_digest: actuator_pin,
            expected_constitution_epoch: latch.constitution_epoch,
            expected_autonomy_epoch: parameters.expected_autonomy_epoch,
            affected_grants_scope_digest: latch.mandate.scope_digest(),
            allowed_negative_actions_digest: latch.mandate.verbs_digest(),
            rollback_candidate_plan_digest: latch.mandate.rollback_candidate_plan_digest,
            immutable_negative_mandate_digest: latch.mandate.digest(),
            attempt_idempotency_key: parameters.attempt_idempotency_key,
            nonce: parameters.nonce,
            valid_while_latch_pending: true,
        }
    }

    /// The attempt's digest, which is also its id.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }
}

/// Permission for one attempt. It permits only negative actions and can be used once. Signed by the
/// pinned actuator.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct SafetyCapability {
    /// Digest of the stored attempt.
    #[n(0)]
    pub safety_intent_digest: Digest,
    /// Content address of the attempt's bytes. Equals the digest.
    #[n(1)]
    pub safety_intent_core_ref: Digest,
    /// Number of the attempt.
    #[n(2)]
    pub attempt_sequence: u64,
    /// Digest of the latch.
    #[n(3)]
    pub red_latch_receipt_digest: Digest,
    /// Number of the latch.
    #[n(4)]
    pub latch_epoch: LatchNumber,
    /// Digest of the mandate.
    #[n(5)]
    pub immutable_negative_mandate_digest: Digest,
    /// Digest of the actuator's identity, build list and policy.
    #[n(6)]
    pub actuator_identity_key_binary_policy_digest: Digest,
    /// Expected autonomy epoch.
    #[n(7)]
    pub expected_autonomy_epoch: AutonomyEpoch,
    /// Idempotency key of the attempt.
    #[n(8)]
    pub attempt_idempotency_key: Digest,
    /// The attempt's nonce.
    #[n(9)]
    pub nonce: Digest,
    /// Version of the attempt's canonicalization rule.
    #[n(10)]
    pub safety_intent_canonicalization_version: u64,
    /// Digest of the RED's verdict.
    #[n(11)]
    pub sentinel_red_verdict_digest: Digest,
    /// Expected constitution version.
    #[n(12)]
    pub expected_constitution_epoch: ConstitutionEpoch,
    /// Digest of the affected scopes. Equals the mandate's.
    #[n(13)]
    pub affected_grants_scope_digest: Digest,
    /// Digest of the allowed verbs. Equals the mandate's.
    #[n(14)]
    pub allowed_negative_actions_digest: Digest,
    /// Digest of the rollback plan. Equals the mandate's.
    #[n(15)]
    pub rollback_candidate_plan_digest: Option<Digest>,
}

impl SafetyCapability {
    /// The capability for a stored attempt.
    pub fn of(attempt: &SafetyActionIntent) -> SafetyCapability {
        let digest = attempt.digest();
        SafetyCapability {
            safety_intent_digest: digest,
            safety_intent_core_ref: digest,
            attempt_sequence: attempt.attempt_sequence,
            red_latch_receipt_digest: attempt.red_latch_receipt_digest,
            latch_epoch: attempt.latch_epoch,
            immutable_negative_mandate_digest: attempt.immutable_negative_mandate_digest,
            actuator_identity_key_binary_policy_digest: attempt.actuator_identity_key_binary_policy_digest,
            expected_autonomy_epoch: attempt.expected_autonomy_epoch,
            attempt_idempotency_key: attempt.attempt_idempotency_key,
            nonce: attempt.nonce,
            safety_intent_canonicalization_version: attempt.safety_intent_canonicalization_version,
            sentinel_red_verdict_digest: attempt.sentinel_red_verdict_digest,
            expected_constitution_epoch: attempt.expected_constitution_epoch,
            affected_grants_scope_digest: attempt.affected_grants_scope_digest,
            allowed_negative_actions_digest: attempt.allowed_negative_actions_digest,
            rollback_candidate_plan_digest: attempt.rollback_candidate_plan_digest,
        }
    }

    /// The capability's id: the digest of the record.
    pub fn id(&self) -> CapabilityId {
        CapabilityId(Digest::of(&self.to_canonical()))
    }

    /// The id of the safety transaction that uses this capability.
    pub fn transaction_id(&self) -> TransactionId {
        SafetyMarker::transaction_of(&self.id())
    }
}

/// The commit marker of a stop's safety transaction. Each latch has only one.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct SafetyMarker {
    /// Number of the marker.
    #[n(0)]
    pub marker: MarkerNumber,
    /// The transaction.
    #[n(1)]
    pub transaction_id: TransactionId,
    /// The latch.
    #[n(2)]
    pub latch_epoch: LatchNumber,
    /// Digest of the attempt.
    #[n(3)]
    pub safety_intent_digest: Digest,
    /// Autonomy epoch before the stop.
    #[n(4)]
    pub old_autonomy_epoch: AutonomyEpoch,
    /// Autonomy epoch after the stop.
    #[n(5)]
    pub new_autonomy_epoch: AutonomyEpoch,
    /// State time of the marker.
    #[n(6)]
    pub committed_at: u64,
    /// The mandate that it carries out.
    #[n(7)]
    pub mandate: Mandate,
    /// Committed transactions in scope whose effects must be rolled back, ascending.
    #[n(8)]
    pub compensates: Vec<TransactionId>,
    /// Always SAFETY_KERNEL.
    #[n(9)]
    pub transaction_variant: TransactionVariant,
    /// Always true: a stop never needs a positive decision.
    #[n(10)]
    pub positive_authority_decision_forbidden: bool,
    /// The actuator's capability. The transaction's id is derived from it.
    #[n(11)]
    pub safety_capability_id: CapabilityId,
    /// The authority that was in force when the latch was claimed, before the epoch changed.
    #[n(12)]
    pub authorization_snapshot: AuthorizationSnapshot,
}

impl SafetyMarker {
    /// The transaction's id. It is derived from the capability, so a capability has only one
    /// transaction.
    pub fn transaction_of(capability: &CapabilityId) -> TransactionId {
        TransactionId(Digest::of_parts(&[b"redlatch/v1/safety-transaction-id\0", &capability.0.0]))
    }

    /// Whether the marker is consistent in itself. Its two constant fields must have their fixed values, and its
    /// transaction id must follow from the capability. Its old epoch and its time must match `authorization_snapshot`,
    /// and its new epoch must be the next one.
    pub fn is_sound(&self) -> bool {
        self.transaction_variant == TransactionVariant::SafetyKernel
            && self.positive_authority_decision_forbidden
            && self.transaction_id == SafetyMarker::transaction_of(&self.safety_capability_id)
            && self.old_autonomy_epoch == self.authorization_snapshot.autonomy_epoch
            && self.new_autonomy_epoch == self.old_autonomy_epoch.next()
            && self.committed_at == self.authorization_snapshot.state_time
    }
}
