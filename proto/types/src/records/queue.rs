//! The landing queue: an agent's request, the commits that its gate builds for it, and its end.
//!
//! ```text
//!   agent ──LandingRequestV1──▶ journal ◀──BuildV1── gate
//!                                  └──RequestedV1──▶ check jobs and intents ──▶ runners and verifiers build again
//! ```

use std::fmt;

use minicbor::{Decode, Encode};

use super::action::LandPayload;
use super::base::{Ingress, Text, words};
use super::check::BaseV1;
use super::declined::ContentsV1;
use super::forge::AskerV1;
use super::refs::PullRequestV1;
use crate::bytes::{Bytes, Digest};
use crate::ids::{AutonomyEpoch, IntentDigest, MissionId, Name, SubjectId};
use crate::refusal::Refusal;
use crate::sign::Envelope;

words! {
    /// How a change gets onto a branch that has moved.
    LandingMethod {
        /// The commit lands as it is, or not at all.
        1 Exact "exact",
        /// Each commit is applied again.
        2 Rebase "rebase",
        /// A merge commit joins the change and the branch.
        3 Merge "merge",
        /// One new commit has the whole change.
        4 Squash "squash",
    }
}

/// An agent asks its gate to land a change.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct LandingRequestV1 {
    /// The ref, the commit at which the change leaves it, and the head of the change.
    #[n(0)]
    pub land: LandPayload,
    /// The method.
    #[n(1)]
    pub method: LandingMethod,
    /// The gate that carries the request.
    #[n(2)]
    pub executor_subject_id: SubjectId,
    /// State time at which the request ends.
    #[n(3)]
    pub expires_at: u64,
    /// How the request has arrived.
    #[n(4)]
    pub ingress: Ingress,
    /// Whether persons decide if no grant reaches the landing.
    #[n(5)]
    pub asks_persons: bool,
    /// The mission that the landing is for.
    #[n(6)]
    pub mission_id_optional: Option<MissionId>,
    /// Digests of the agent's own evidence, ascending. Only for the method `exact`.
    #[n(7)]
    pub evidence: Vec<Digest>,
    /// The named checks without which persons are to decide, ascending.
    #[n(8)]
    pub waived_checks: Vec<Name>,
    /// Where a new branch begins. Only for the method `exact`.
    #[n(9)]
    pub base_optional: Option<BaseV1>,
    /// The pull request that the landing is for.
    #[n(10)]
    pub pull_request_optional: Option<PullRequestV1>,
    /// The forge account for which the relay signs the request.
    #[n(11)]
    pub asker_optional: Option<AskerV1>,
}

impl LandingRequestV1 {
    /// A request from the command line without options.
    pub fn new(land: LandPayload, method: LandingMethod, gate: SubjectId, expires_at: u64) -> LandingRequestV1 {
        LandingRequestV1 {
            land,
            method,
            executor_subject_id: gate,
            expires_at,
            ingress: Ingress::Cli,
            asks_persons: false,
            mission_id_optional: None,
            evidence: Vec::new(),
            waived_checks: Vec::new(),
            base_optional: None,
            pull_request_optional: None,
            asker_optional: None,
        }
    }

    /// The subject that asks, if `signer` has signed the request.
    pub fn agent<'a>(&'a self, signer: &'a SubjectId) -> &'a SubjectId {
        self.asker_optional.as_ref().map_or(signer, |it| &it.subject_id)
    }

    /// Whether an account asks that the rules do not name. No grant counts for it.
    pub fn is_of_unmapped_account(&self) -> bool {
        self.asker_optional.as_ref().is_some_and(|it| !it.is_mapped)
    }

    /// Whether both ask for the same landing, at whatever time and by whatever channel.
    pub fn repeats(&self, first: &LandingRequestV1) -> bool {
        LandingRequestV1 { expires_at: first.expires_at, ingress: first.ingress, ..self.clone() } == *first
    }
}

/// The request behind a check or an intent. With the commit below the candidate, it determines the candidate.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RequestedV1 {
    /// Digest of the envelope that the agent has signed.
    #[n(0)]
    pub request_id: Digest,
    /// The method.
    #[n(1)]
    pub method: LandingMethod,
    /// The commit at which the change leaves the branch, or its parent.
    #[n(2)]
    pub base: Bytes,
    /// The head of the change.
    #[n(3)]
    pub head: Bytes,
    /// State time of the request. Built commits have this date.
    #[n(4)]
    pub requested_at: u64,
    /// Number of the pull request, for the message of a merge.
    #[n(5)]
    pub pull_request_optional: Option<u64>,
    /// The forge account that has asked.
    #[n(6)]
    pub asker_optional: Option<AskerV1>,
}

/// The request on whose commits another request builds.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ParentV1 {
    /// Its id.
    #[n(0)]
    pub request_id: Digest,
    /// Its newest commit that the child contains. The child's own commits begin above that one.
    #[n(1)]
    pub commit: Bytes,
    /// The commit as which it has landed. `None` while it is open.
    #[n(2)]
    pub landed_as_optional: Option<Bytes>,
}

/// What the relay has seen on the forge, before a request joins the line.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct OnForgeV1 {
    /// Number of the pull request that the relay has opened for a mission.
    #[n(0)]
    pub opened_optional: Option<u64>,
    /// Whether the pull request has the approvals that the repository demands.
    #[n(1)]
    pub is_ready: bool,
}

/// What a gate has made of a request on top of one commit.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct BuildV1 {
    /// The commit below. Empty for a new ref.
    #[n(0)]
    pub onto: Bytes,
    /// The result.
    #[n(1)]
    pub result: BuildResult,
}

/// The result of a build.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum BuildResult {
    /// The candidate, what it brings, and the digest of its change. That digest is zero for the method `exact`.
    #[n(1)]
    Commit(#[n(0)] Bytes, #[n(1)] ContentsV1, #[n(2)] Digest),
    /// The change does not apply, for this reason.
    #[n(2)]
    Conflict(#[n(0)] Text),
    /// The commit below has the change already.
    #[n(3)]
    Empty,
}

/// A review, and the commits that it has shown to persons.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ReviewedV1 {
    /// The review.
    #[n(0)]
    pub intent_digest: IntentDigest,
    /// Its landing.
    #[n(1)]
    pub land: LandPayload,
}

/// The part that an intent has in the approval of a change. Both variants have the digest of the change.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum ChangeApprovalV1 {
    /// Persons answer this intent, and it is never decided. Contains the request's previous review.
    #[n(1)]
    Review(#[n(0)] Digest, #[n(1)] Option<ReviewedV1>),
    /// The approvals of this review decide the intent.
    #[n(2)]
    Approved(#[n(0)] Digest, #[n(1)] ReviewedV1),
}

/// A verifier has computed that an intent lands the change that persons have approved. Signed with the vote key.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ChangeConfirmationV1 {
    /// The intent. It names the request, the review and the digest of the change.
    #[n(0)]
    pub intent_digest: IntentDigest,
}

words! {
    /// Why a request has ended.
    RequestEnd {
        /// The ref has moved to its commit.
        1 Landed "landed",
        /// Its agent has withdrawn it, or a person who lets the agent ask again.
        2 Withdrawn "withdrawn",
        /// A person or an operator has taken it out.
        3 Removed "removed",
        /// A person has asked for changes, or persons have declined it.
        4 SentBack "sent_back",
        /// A stop covers it.
        5 Stopped "stopped",
        /// Its agent or its gate is revoked.
        6 Revoked "revoked",
        /// Its time is over.
        7 Expired "expired",
        /// It does not apply to the branch.
        8 Conflict "conflict",
        /// The branch has the change already.
        9 Empty "empty",
        /// A named check has failed.
        10 CheckFailed "check_failed",
        /// The journal, the deciders or the gate have refused its landing.
        11 Refused "refused",
        /// Its intent is committed, but the ref has not moved, or the gate cannot tell.
        12 NotMoved "not_moved",
    }
}

/// The end of a request, with all that its agent needs for the next attempt.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RequestEndV1 {
    /// The cause.
    #[n(0)]
    pub cause: RequestEnd,
    /// The refusal behind the cause.
    #[n(1)]
    pub refusal_optional: Option<Refusal>,
    /// Reasons and comments, each with its author.
    #[n(2)]
    pub remarks: Vec<(SubjectId, Text)>,
    /// The receipt of the failed check.
    #[n(3)]
    pub receipt_optional: Option<Envelope>,
    /// The request's last intent.
    #[n(4)]
    pub intent_optional: Option<IntentDigest>,
}

/// What a client asks of the queue. All variants but the first name a request by its id.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum QueueActV1 {
    /// An agent asks for a landing.
    #[n(1)]
    Request(#[n(0)] Box<LandingRequestV1>),
    /// The gate reports a build.
    #[n(2)]
    Build(#[n(0)] Digest, #[n(1)] BuildV1),
    /// The gate asks for the step that is due: a check, a freeze, or an end.
    #[n(3)]
    Advance(#[n(0)] Digest),
    /// The gate gives up an intent whose ballot an outage has ended. The request gets a new one.
    #[n(4)]
    Retry(#[n(0)] Digest, #[n(1)] IntentDigest),
    /// The agent, a person or the gate ends the request, with these reasons and comments.
    #[n(5)]
    End(#[n(0)] Digest, #[n(1)] RequestEnd, #[n(2)] Option<Refusal>, #[n(3)] Vec<Text>),
    /// The relay reports what it has seen on the forge.
    #[n(6)]
    Forge(#[n(0)] Digest, #[n(1)] OnForgeV1),
    /// The gate lists the commits and lines of a request, above this commit of its parent.
    #[n(7)]
    List(#[n(0)] Digest, #[n(1)] Option<Bytes>, #[n(2)] ContentsV1),
    /// A person moves a request to the front.
    #[n(8)]
    Front(#[n(0)] Digest),
    /// The gate gives up an intent that verifiers reject only for its size, and says why. Persons then decide.
    #[n(9)]
    TooLarge(#[n(0)] Digest, #[n(1)] IntentDigest, #[n(2)] Text),
}

/// A change of one request.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct QueueEventV1 {
    /// The request.
    #[n(0)]
    pub request_id: Digest,
    /// The change.
    #[n(1)]
    pub change: QueueChange,
    /// The intents that end with it. None of them is claimed.
    #[n(2)]
    pub ended_intents: Vec<IntentDigest>,
}

/// What has happened to a request.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum QueueChange {
    /// It has joined the queue.
    #[n(1)]
    Requested(#[n(0)] Box<LandingRequestV1>),
    /// It has this build. The flag is set if the commit below had not landed.
    #[n(2)]
    Built(#[n(0)] BuildV1, #[n(1)] bool),
    /// It goes on without this intent.
    #[n(3)]
    Dropped(#[n(0)] IntentDigest),
    /// It has ended.
    #[n(4)]
    Ended(#[n(0)] Box<RequestEndV1>),
    /// Its agent has asked again, and it now expires at this state time.
    #[n(5)]
    Repeated(#[n(0)] u64),
    /// The relay has seen this on the forge.
    #[n(6)]
    OnForge(#[n(0)] OnForgeV1),
    /// These are its own commits and lines.
    #[n(7)]
    Listed(#[n(0)] ContentsV1),
    /// It builds on this request.
    #[n(8)]
    Stacked(#[n(0)] ParentV1),
    /// Its approved review also holds in this epoch.
    #[n(9)]
    ReviewKept(#[n(0)] AutonomyEpoch),
    /// A person has moved it to the front.
    #[n(10)]
    MovedToFront,
    /// It goes on without this intent, and persons decide it, because it exceeds this limit of the verifiers.
    #[n(11)]
    TooLarge(#[n(0)] IntentDigest, #[n(1)] Text),
}

impl QueueEventV1 {
    /// The end, if the request has ended.
    pub fn end(&self) -> Option<&RequestEndV1> {
        if let QueueChange::Ended(end) = &self.change { Some(end) } else { None }
    }

    /// The intent that a person has sent back, and that person.
    pub fn sent_back(&self) -> Option<(IntentDigest, &SubjectId)> {
        let end = self.end().filter(|it| it.cause == RequestEnd::SentBack)?;
        Some((end.intent_optional?, &end.remarks.last()?.0))
    }
}
