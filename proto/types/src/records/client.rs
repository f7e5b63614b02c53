//! What a client sends: a payload, such as a proposal, and a signed header that says who acts and which event caused
//! the command.

use minicbor::{Decode, Encode};

use super::action::{ActionPayload, RollbackPlan};
use super::base::{ActorKind, Ingress, Text};
use super::block::FIRST_VERSIONS;
use super::check::BaseBranch;
use super::refs::PullRequestLink;
use crate::bytes::Digest;
use crate::ids::{CapabilityId, EventId, GrantId, IntentDigest, MissionId, Name, SubjectId};

/// The header that binds a command to its actor and its cause. Signed by the actor.
///
/// The actor's key and the signature are in the [`crate::Envelope`] around this record. The
/// organism is in that envelope's scope.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct CommandHeader {
    /// Id of the command, unique for this actor. A repeat with the same id has no further effect.
    #[n(0)]
    pub event_id: EventId,
    /// The acting subject. It must be enrolled with the signing key.
    #[n(1)]
    pub actor_id: SubjectId,
    /// The kind of subject. It must be the enrolled kind.
    #[n(2)]
    pub actor_kind: ActorKind,
    /// The subject that issued the header. It must be the actor.
    #[n(3)]
    pub issuer: SubjectId,
    /// The mission that the event belongs to.
    #[n(4)]
    pub mission_id: Option<MissionId>,
    /// Version of the resource that the command is based on.
    #[n(5)]
    pub store_version: Option<u64>,
    /// Digest of the target that the command acts on.
    #[n(6)]
    pub target_digest: Option<Digest>,
    /// Event that caused this one.
    #[n(7)]
    pub causation_id: Option<EventId>,
    /// The first event of the flow that the command belongs to.
    #[n(8)]
    pub correlation_id: EventId,
    /// Digest of the payload that is sent with this header.
    #[n(9)]
    pub payload_digest: Digest,
    /// State time at signing, from a signed Status.
    #[n(10)]
    pub issued_at: u64,
    /// State time after which the journal neither accepts the command nor answers a repeat. At most
    /// 24 h ahead.
    #[n(11)]
    pub expires_at: u64,
    /// Capability used. A client must not set it. PREPARE names the capability.
    #[n(12)]
    pub capability_id: Option<CapabilityId>,
    /// The mission's event that this one was based on. Must not be set, because the journal cannot compare it.
    #[n(13)]
    pub mission_head_id: Option<Digest>,
    /// The delegation, as in the payload.
    #[n(14)]
    pub delegation_id: Option<Digest>,
    /// For a landing: a digest of the repository and of its blocks' expected versions. Absent if both versions are 1.
    #[n(15)]
    pub block_id: Option<Digest>,
    /// The receipt that the event is about. Must not be set, because no command acts on a receipt
    /// yet.
    #[n(16)]
    pub receipt_id: Option<Digest>,
    /// The presence or session that the event is about. Must not be set, because the journal keeps
    /// none.
    #[n(17)]
    pub presence_id: Option<Digest>,
}

impl CommandHeader {
    /// The header for a payload that the actor itself issues. The event starts a new flow, and all
    /// optional references are unset.
    pub fn new(
        event_id: EventId,
        actor_id: SubjectId,
        actor_kind: ActorKind,
        payload: &[u8],
        issued_at: u64,
        expires_at: u64,
    ) -> CommandHeader {
        CommandHeader {
            event_id,
            issuer: actor_id.clone(),
            actor_id,
            actor_kind,
            mission_id: None,
            store_version: None,
            target_digest: None,
            causation_id: None,
            correlation_id: event_id,
            payload_digest: Digest::of(payload),
            issued_at,
            expires_at,
            capability_id: None,
            mission_head_id: None,
            delegation_id: None,
            block_id: None,
            receipt_id: None,
            presence_id: None,
        }
    }
}

/// A request for one action. The journal adds caller, authority, tier, epochs and digests itself,
/// so that the client cannot lie about them, and freezes the result as an intent.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ActionProposal {
    /// A label that tells people who the action is meant for.
    #[n(0)]
    pub audience: Name,
    /// The action.
    #[n(1)]
    pub payload: ActionPayload,
    /// Grant that the proposal uses. `None` if a human decides and no grant is needed.
    #[n(2)]
    pub applicable_grant_id: Option<GrantId>,
    /// The subject that carries out the action. For `land` it is the repository's gate. `None` for
    /// a change inside the journal.
    #[n(3)]
    pub executor_subject_id: Option<SubjectId>,
    /// Digest of the grant, if the caller uses the grant of another subject.
    #[n(4)]
    pub delegation_grant_digest: Option<Digest>,
    /// The subject that gets a new grant, if the action is a promotion.
    #[n(5)]
    pub promotion_target_subject_id: Option<SubjectId>,
    /// Version of the resource that the proposer has seen.
    #[n(6)]
    pub expected_store_version: u64,
    /// The boundary version that the proposer has seen: [`super::Constitution::versions_for`].
    #[n(7)]
    pub expected_boundary_version: u64,
    /// The contract version that the proposer has seen.
    #[n(8)]
    pub expected_contract_version: u64,
    /// Digests of the evidence (gate receipts), ascending.
    #[n(9)]
    pub evidence: Vec<Digest>,
    /// How to undo the effect if a stop asks for it.
    #[n(10)]
    pub rollback: RollbackPlan,
    /// State time after which the intent is void. At most 30 d ahead.
    #[n(11)]
    pub expires_at: u64,
    /// Milliseconds after COMMIT within which the effect must be claimed. At most 24 h.
    #[n(12)]
    pub effect_deadline_ms: u64,
    /// The mission that the proposal belongs to.
    #[n(13)]
    pub mission_id: Option<MissionId>,
    /// How the request arrived.
    #[n(14)]
    pub ingress: Ingress,
    /// `true` asks persons to decide the landing if no grant covers it.
    #[n(15)]
    pub asks_persons: Option<bool>,
    /// If a landing creates a branch: the protected branch from which it starts.
    #[n(16)]
    pub base: Option<BaseBranch>,
    /// The named checks that the proposer asks to skip, ascending. Persons then decide the landing. Not encoded if
    /// empty.
    #[n(17)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub waived_checks: Vec<Name>,
    /// The pull request that a landing is for.
    #[n(18)]
    pub pull_request: Option<PullRequestLink>,
    /// The commits and trees that a landing adds to the branch. If the list is missing and a landing in this repository
    /// was declined before, persons decide.
    #[n(19)]
    pub contents: Option<Box<super::LandingContents>>,
}

impl ActionProposal {
    /// Builds a proposal with defaults for all other fields. It comes from the command line, expects version 0 of its
    /// resource and no blocks, and names no grant, executor or evidence.
    pub fn new(
        audience: Name,
        payload: ActionPayload,
        rollback: RollbackPlan,
        expires_at: u64,
        effect_deadline_ms: u64,
    ) -> ActionProposal {
        ActionProposal {
            audience,
            payload,
            applicable_grant_id: None,
            executor_subject_id: None,
            delegation_grant_digest: None,
            promotion_target_subject_id: None,
            expected_store_version: 0,
            expected_boundary_version: FIRST_VERSIONS.0,
            expected_contract_version: FIRST_VERSIONS.1,
            evidence: Vec::new(),
            rollback,
            expires_at,
            effect_deadline_ms,
            mission_id: None,
            ingress: Ingress::Cli,
            asks_persons: None,
            base: None,
            waived_checks: Vec::new(),
            pull_request: None,
            contents: None,
        }
    }
}

/// The proposer withdraws an intent or transaction that is not committed yet.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Withdrawal {
    /// The intent.
    #[n(0)]
    pub intent_digest: IntentDigest,
    /// Why, for people.
    #[n(1)]
    pub reason: Text,
}
