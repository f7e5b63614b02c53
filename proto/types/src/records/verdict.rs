//! The sentinel's verdict on an intent. A RED is a separate record: see [`super::red`].

use std::fmt;

use minicbor::{Decode, Encode};

use super::base::{Text, words};
use crate::bytes::Digest;
use crate::ids::{AutonomyEpoch, ConstitutionEpoch, IntentDigest};

words! {
    /// What the sentinel decided about an intent.
    VerdictKind {
        /// No objection. Every positive decision needs a GREEN, but a GREEN alone permits nothing.
        1 Green "GREEN",
        /// No permission, but also no stop: the sentinel could not complete its checks.
        2 Withheld "WITHHELD",
    }
}

/// The sentinel's signed verdict on a frozen intent. The sentinel judges only the intent, and never the decision on it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct SentinelVerdict {
    /// Unique id.
    #[n(0)]
    pub verdict_id: Digest,
    /// Digest of the sentinel's identity, key, build list and policy.
    #[n(1)]
    pub sentinel_identity_key_binary_policy_digest: Digest,
    /// Digest of metrics, evidence and rollback. Equals the intent's.
    #[n(2)]
    pub metric_evidence_rollback_digest: Digest,
    /// GREEN or WITHHELD.
    #[n(3)]
    pub verdict: VerdictKind,
    /// The intent.
    #[n(4)]
    pub intent_digest: IntentDigest,
    /// Content address of the intent's bytes.
    #[n(5)]
    pub intent_core_ref: IntentDigest,
    /// Version of the canonicalization rule.
    #[n(6)]
    pub intent_canonicalization_version: u64,
    /// Constitution version in force.
    #[n(7)]
    pub constitution_epoch: ConstitutionEpoch,
    /// Autonomy epoch in force.
    #[n(8)]
    pub autonomy_epoch: AutonomyEpoch,
    /// Digest of risk and scope.
    #[n(9)]
    pub risk_scope_digest: Digest,
    /// Digest of the candidate.
    #[n(10)]
    pub candidate_digest: Option<Digest>,
    /// Single-use value.
    #[n(11)]
    pub nonce: Digest,
    /// State time when it was signed, from the receipt of the frozen intent.
    #[n(12)]
    pub issued_at: u64,
    /// State time after which the verdict is void. At most 10 minutes after `issued_at`.
    #[n(13)]
    pub expires_at: u64,
    /// The reason, for people. A WITHHELD always has one.
    #[n(14)]
    pub reason: Option<Text>,
}
