//! Decisions on intents, and the capability that follows from a decision: the permission to execute the intent once.

use minicbor::{Decode, Encode};

use super::ballot::{CountedVote, SealLine};
use super::base::{ActionClass, AuthorityVariant, RatificationLabel, Tier};
use super::binding::CommonBindingSet;
use crate::bytes::Digest;
use crate::codec::Canonical;
use crate::ids::{CapabilityId, EventId, GrantId, IntentDigest, KeyEpoch, Name, RosterEpoch, SubjectId, VerifierId};

/// The quorum's decision. Signed with the group key. Every replica builds the same bytes from its
/// own state and the votes.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct QuorumDecision {
    /// The common binding set.
    #[n(0)]
    pub binding: CommonBindingSet,
    /// The subject that carries out the action. A quorum decides only actions that have an executor.
    #[n(1)]
    pub executor_subject_id: SubjectId,
    /// The four voters of the roster, ascending.
    #[n(2)]
    pub four_verifier_principals: Vec<VerifierId>,
    /// All counted votes, including rejections, ascending by voter.
    #[n(3)]
    pub signed_votes_dissents: Vec<CountedVote>,
    /// Digest of the sentinel's GREEN.
    #[n(4)]
    pub sentinel_verdict_digest: Digest,
    /// Digest of evidence, rollout and rollback. Equals the intent's.
    #[n(5)]
    pub evidence_rollout_rollback_digest: Digest,
    /// How many approvals are required.
    #[n(6)]
    pub quorum_threshold: u64,
    /// How many failure domains are required.
    #[n(7)]
    pub minimum_failure_domains: u64,
    /// Digest of the quorum policy in force.
    #[n(8)]
    pub quorum_policy_digest: Digest,
    /// Digest of the independence rule in force.
    #[n(9)]
    pub independence_spec_digest: Digest,
    /// Grant that the intent uses.
    #[n(10)]
    pub applicable_grant_id: GrantId,
    /// Digest of the grant.
    #[n(11)]
    pub applicable_grant_digest: Digest,
    /// Digest of the seal list.
    #[n(12)]
    pub seal_sheet_digest: Digest,
    /// Roster of the ballot.
    #[n(13)]
    pub roster_epoch: RosterEpoch,
    /// Epoch of the key that signs the decision.
    #[n(14)]
    pub quorum_key_epoch: KeyEpoch,
    /// When the decision expires: at the same time as the sentinel's GREEN.
    #[n(15)]
    pub expires_at: u64,
    /// The three verifiers whose shares make the group's signature, ascending. A verifier signs
    /// only a decision that lists it here, so the share of any other verifier cannot be used.
    #[n(16)]
    pub signers: Vec<VerifierId>,
    /// Listed seals whose votes were not opened for this decision, ascending by voter. Each
    /// of these voters has cast a vote. If one opens its vote later, anyone can compare it with the
    /// seal.
    #[n(17)]
    pub unopened_seals: Vec<SealLine>,
}

/// The final decision. Exactly one authority made it: the one that the intent required.
/// Built by the journal.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct AuthorityDecision {
    /// The common binding set.
    #[n(0)]
    pub binding: CommonBindingSet,
    /// The authority that decided. Equals the required one.
    #[n(1)]
    pub authority_kind: AuthorityVariant,
    /// Digest of that authority's decision.
    #[n(2)]
    pub decision_digest: Digest,
    /// Grant that the intent uses.
    #[n(3)]
    pub grant_id: Option<GrantId>,
    /// Tier at which the decision is valid.
    #[n(4)]
    pub effective_tier: Option<Tier>,
    /// The subject that gets a new grant, if the action is a promotion.
    #[n(5)]
    pub promotion_subject: Option<SubjectId>,
    /// Digest of the sentinel's verdict.
    #[n(6)]
    pub sentinel_verdict_digest: Option<Digest>,
    /// Digest of metrics, evidence, rollout and rollback.
    #[n(7)]
    pub metric_evidence_rollout_rollback_digest: Digest,
    /// Says which authority has ratified the action.
    #[n(8)]
    pub label: RatificationLabel,
    /// When the decision expires.
    #[n(9)]
    pub expires_at: u64,
}

impl AuthorityDecision {
    /// The digest that capability and transaction name.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }
}

/// The one-shot permission to start the intent's transaction with PREPARE. The journal issues it
/// from the final decision.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct AutonomyCapability {
    /// The common binding set.
    #[n(0)]
    pub binding: CommonBindingSet,
    /// Digest of the decision.
    #[n(1)]
    pub authority_decision_digest: Digest,
    /// Digest of the decision and its policy.
    #[n(2)]
    pub decision_policy_digest: Digest,
    /// Tier at which the capability is valid.
    #[n(3)]
    pub effective_tier: Tier,
    /// The subject that gets a new grant, if the action is a promotion.
    #[n(4)]
    pub promotion_target_subject_id: Option<SubjectId>,
    /// A label that tells people who the action is meant for.
    #[n(5)]
    pub audience: Name,
    /// Class of the action.
    #[n(6)]
    pub action: ActionClass,
    /// Grant that the intent uses.
    #[n(7)]
    pub applicable_grant_id: Option<GrantId>,
    /// Digest of the grant.
    #[n(8)]
    pub applicable_grant_digest: Option<Digest>,
    /// Digest of the sentinel's verdict.
    #[n(9)]
    pub sentinel_verdict_digest: Option<Digest>,
    /// Single-use value.
    #[n(10)]
    pub nonce: Digest,
    /// State time at which it was issued.
    #[n(11)]
    pub issued_at: u64,
    /// State time after which it is void.
    #[n(12)]
    pub expires_at: u64,
    /// How many actions the grant may commit in total. Equals the grant's budget. `None` without a
    /// grant.
    #[n(13)]
    pub budget: Option<u64>,
    /// Idempotency key of the proposal. Equals the intent's.
    #[n(14)]
    pub idempotency_key: EventId,
    /// The authority whose decision it was issued from.
    #[n(15)]
    pub capability_kind: AuthorityVariant,
}

impl AutonomyCapability {
    /// The nonce of the capability that is issued from this decision.
    pub fn nonce_of(authority_decision_digest: &Digest) -> Digest {
        Digest::of_parts(&[b"redlatch/v1/capability-nonce\0", &authority_decision_digest.0])
    }

    /// The capability's id: the digest of the record.
    pub fn id(&self) -> CapabilityId {
        CapabilityId(Digest::of(&self.to_canonical()))
    }

    /// The intent that the capability is for.
    pub fn intent(&self) -> IntentDigest {
        self.binding.intent_digest
    }
}
