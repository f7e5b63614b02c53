//! Transactions: how a decided intent is carried out. PREPARE reserves the resource, and COMMIT issues a numbered
//! marker, which permits the effect.
//!
//! The transaction of a stop has its records in `safety.rs`.

use std::fmt;

use minicbor::{Decode, Encode};

use super::base::{AuthorityVariant, Mode, Tier, words};
use super::binding::CommonBindingSet;
use super::block::BlockReceipt;
use crate::bytes::Digest;
use crate::codec::Canonical;
use crate::ids::{
    AutonomyEpoch, CapabilityId, ConstitutionEpoch, EventId, GrantId, IntentDigest, LatchNumber, MarkerNumber,
    SubjectId, TickNumber, TransactionId,
};

words! {
    /// The kind of a transaction. Each transaction is of exactly one kind.
    TransactionVariant {
        /// Needs a positive decision and a capability that can be used once.
        1 PositiveAuthority "POSITIVE_AUTHORITY",
        /// Needs a RED, its latch and the actuator's capability. Never needs a decision.
        2 SafetyKernel "SAFETY_KERNEL",
    }
}

/// The transaction that carries out a decision, as PREPARE stores it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct PositiveTransaction {
    /// The fields that bind the transaction to its intent.
    #[n(0)]
    pub binding: CommonBindingSet,
    /// Always POSITIVE_AUTHORITY.
    #[n(1)]
    pub transaction_variant: TransactionVariant,
    /// The authority that made the decision from which the capability comes.
    #[n(2)]
    pub capability_kind: AuthorityVariant,
    /// The capability. This PREPARE uses it up.
    #[n(3)]
    pub capability_id: CapabilityId,
    /// Digest of the decision.
    #[n(4)]
    pub authority_decision_digest: Digest,
    /// Grant that the intent uses.
    #[n(5)]
    pub applicable_grant_id: Option<GrantId>,
    /// Digest of the sentinel's verdict.
    #[n(6)]
    pub sentinel_verdict_digest: Option<Digest>,
    /// The subject that gets a new grant, if the action is a promotion.
    #[n(7)]
    pub promotion_target_subject_id: Option<SubjectId>,
    /// Mode expected at COMMIT.
    #[n(8)]
    pub expected_active_mode: Mode,
    /// Activation receipt expected at COMMIT.
    #[n(9)]
    pub expected_activation_receipt_id: Digest,
    /// Digest of the subjects and their roles.
    #[n(10)]
    pub identity_role_binding_digest: Digest,
    /// Digest of the pending REDs at PREPARE.
    #[n(11)]
    pub expected_pending_red_set_digest: Digest,
    /// Highest latch number at PREPARE.
    #[n(12)]
    pub expected_red_latch_epoch: LatchNumber,
    /// Tick at PREPARE. It proves `prepared_at`.
    #[n(13)]
    pub tick: TickNumber,
    /// State time of PREPARE.
    #[n(14)]
    pub prepared_at: u64,
    /// State time after which COMMIT is refused.
    #[n(15)]
    pub expires_at: u64,
    /// Digest of the authority's decision.
    #[n(16)]
    pub decision_digest: Digest,
    /// Tier at which the capability was valid. Equals the intent's.
    #[n(17)]
    pub effective_tier: Option<Tier>,
    /// Idempotency key of the proposal. Equals the intent's.
    #[n(18)]
    pub idempotency_key: EventId,
    /// The capability's nonce. This PREPARE uses it up.
    #[n(19)]
    pub nonce: Digest,
    /// Digest of the intent's rollback plan.
    #[n(20)]
    pub rollback_plan_digest: Digest,
}

impl PositiveTransaction {
    /// The transaction's id. It is derived from the capability, so a capability has only one
    /// transaction.
    pub fn id_of(capability: &CapabilityId) -> TransactionId {
        TransactionId(Digest::of_parts(&[b"redlatch/v1/transaction-id\0", &capability.0.0]))
    }

    /// Digest of the subjects in the binding set and their roles.
    pub fn role_binding(binding: &CommonBindingSet) -> Digest {
        let roles = (
            &binding.decision_subject_id,
            &binding.caller_subject_id,
            &binding.proposer_subject_id,
            &binding.executor_subject_id,
        );
        Digest::of(&minicbor::to_vec(roles).expect("encoding into memory cannot fail"))
    }
}

/// What was in force at COMMIT, so that anyone can check the marker long afterwards.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct AuthorizationSnapshot {
    /// Mode in force.
    #[n(0)]
    pub active_mode: Mode,
    /// Receipt that activated the mode.
    #[n(1)]
    pub activation_receipt_id: Digest,
    /// Constitution version in force.
    #[n(2)]
    pub constitution_epoch: ConstitutionEpoch,
    /// Autonomy epoch in force.
    #[n(3)]
    pub autonomy_epoch: AutonomyEpoch,
    /// Digest of the grants in force.
    #[n(4)]
    pub grants_digest: Digest,
    /// Highest latch number.
    #[n(5)]
    pub latch_epoch: LatchNumber,
    /// The tick that set `state_time`.
    #[n(6)]
    pub tick: TickNumber,
    /// State time.
    #[n(7)]
    pub state_time: u64,
}

impl AuthorizationSnapshot {
    /// Digest of the snapshot.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }
}

/// The commit marker of a positive transaction. From this leaf on, its executor may claim the
/// effect.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct CommitMarker {
    /// Number of the marker. Together with the history it is the fencing token.
    #[n(0)]
    pub marker: MarkerNumber,
    /// The transaction.
    #[n(1)]
    pub transaction_id: TransactionId,
    /// The intent.
    #[n(2)]
    pub intent_digest: IntentDigest,
    /// Digest of the stored transaction.
    #[n(3)]
    pub transaction_digest: Digest,
    /// State time of COMMIT.
    #[n(4)]
    pub committed_at: u64,
    /// The authority that was valid at COMMIT.
    #[n(5)]
    pub authorization_snapshot: AuthorizationSnapshot,
    /// State time after which the effect can no longer be claimed.
    #[n(6)]
    pub effect_deadline: u64,
    /// The block receipts of a landing. Not encoded if empty.
    #[n(7)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub blocks: Vec<BlockReceipt>,
}

/// Why a transaction or intent ended without an effect.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum AbortReason {
    /// The proposer withdrew it.
    #[n(1)]
    Withdrawn,
    /// It expired.
    #[n(2)]
    Expired,
    /// A RED is latched in its scope.
    #[n(3)]
    RedLatched,
    /// Its scope is frozen.
    #[n(4)]
    Frozen,
    /// The autonomy epoch changed.
    #[n(5)]
    EpochFenced,
    /// The resource changed.
    #[n(6)]
    StaleHead,
    /// The grant has ended, or its budget is used up.
    #[n(7)]
    GrantEnded,
}
