//! The landing queue: an agent's request, the commits that its gate builds for it, and its end.
//!
//! The gate builds a candidate by applying the request's change, which is the agent's own commits, to another commit.
//!
//! ```text
//!   agent ──LandingRequest──▶ journal ◀──CandidateBuild── gate
//!                                  └──RequestedLanding──▶ check jobs and intents ──▶ runners and verifiers build again
//! ```

use std::fmt;

use minicbor::{Decode, Encode};

use super::action::LandPayload;
use super::base::{Ingress, Text, words};
use super::check::BaseBranch;
use super::declined::LandingContents;
use super::forge::ForgeRequester;
use super::refs::PullRequestLink;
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
pub struct LandingRequest {
    /// The ref. `old` is the commit from which the change starts, and `new` is the change's last commit.
    #[n(0)]
    pub land: LandPayload,
    /// The method.
    #[n(1)]
    pub method: LandingMethod,
    /// The git gate that builds and lands the request.
    #[n(2)]
    pub executor_subject_id: SubjectId,
    /// State time at which the request ends.
    #[n(3)]
    pub expires_at: u64,
    /// How the request has arrived.
    #[n(4)]
    pub ingress: Ingress,
    /// Whether persons decide if no grant covers the landing.
    #[n(5)]
    pub asks_persons: bool,
    /// The mission that the landing is for.
    #[n(6)]
    pub mission_id: Option<MissionId>,
    /// Digests of the agent's own evidence, ascending. Only for the method `exact`.
    #[n(7)]
    pub evidence: Vec<Digest>,
    /// The named checks that the agent asks to skip, ascending. Persons then decide the landing.
    #[n(8)]
    pub waived_checks: Vec<Name>,
    /// If the landing creates a branch: the protected branch from which it starts. Only for the method `exact`.
    #[n(9)]
    pub base: Option<BaseBranch>,
    /// The pull request that the landing is for.
    #[n(10)]
    pub pull_request: Option<PullRequestLink>,
    /// The forge account for which the relay signs the request.
    #[n(11)]
    pub asker: Option<ForgeRequester>,
}

impl LandingRequest {
    /// A request from the command line without options.
    pub fn new(land: LandPayload, method: LandingMethod, gate: SubjectId, expires_at: u64) -> LandingRequest {
        LandingRequest {
            land,
            method,
            executor_subject_id: gate,
            expires_at,
            ingress: Ingress::Cli,
            asks_persons: false,
            mission_id: None,
            evidence: Vec::new(),
            waived_checks: Vec::new(),
            base: None,
            pull_request: None,
            asker: None,
        }
    }

    /// Returns the subject that asks for the landing. That is `signer`, who has signed the request, unless the relay
    /// has signed it for a forge account. Then it is the subject of that account.
    pub fn agent<'a>(&'a self, signer: &'a SubjectId) -> &'a SubjectId {
        self.asker.as_ref().map_or(signer, |it| &it.subject_id)
    }

    /// Whether the request comes from a forge account that the forge rules do not list. No grant applies to such a
    /// request.
    pub fn is_from_unmapped_account(&self) -> bool {
        self.asker.as_ref().is_some_and(|it| !it.is_mapped)
    }

    /// Whether this request asks for the same landing as `first`. Only the expiry and the ingress may differ.
    pub fn repeats(&self, first: &LandingRequest) -> bool {
        LandingRequest { expires_at: first.expires_at, ingress: first.ingress, ..self.clone() } == *first
    }
}

/// The landing request that a check job or an intent is for. Runners and verifiers rebuild the candidate from this
/// record and from the commit on which the candidate was built.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RequestedLanding {
    /// Digest of the envelope that the agent has signed.
    #[n(0)]
    pub request_id: Digest,
    /// The method.
    #[n(1)]
    pub method: LandingMethod,
    /// The commit from which the change starts: a commit of the branch, or of the parent request.
    #[n(2)]
    pub base: Bytes,
    /// The last commit of the change.
    #[n(3)]
    pub head: Bytes,
    /// State time of the request. Built commits have this date.
    #[n(4)]
    pub requested_at: u64,
    /// Number of the pull request, for the message of a merge.
    #[n(5)]
    pub pull_request: Option<u64>,
    /// The forge account that has asked.
    #[n(6)]
    pub asker: Option<ForgeRequester>,
}

/// The request on whose commits another request builds.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ParentRequest {
    /// Its id.
    #[n(0)]
    pub request_id: Digest,
    /// The parent's newest commit that the other request contains. That request's own commits follow it.
    #[n(1)]
    pub commit: Bytes,
    /// The commit that has landed for the parent. `None` while the parent is open.
    #[n(2)]
    pub landed_as: Option<Bytes>,
}

/// What the relay has seen on the forge, before a request enters the queue.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ForgeObservation {
    /// Number of the pull request that the relay has opened for a mission.
    #[n(0)]
    pub opened: Option<u64>,
    /// Whether the pull request has the approvals that the repository demands.
    #[n(1)]
    pub is_ready: bool,
}

/// A gate's report that it has applied a request's change on top of one commit.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct CandidateBuild {
    /// The commit on which the change was applied. Empty for a new ref.
    #[n(0)]
    pub onto: Bytes,
    /// The result.
    #[n(1)]
    pub result: BuildResult,
}

/// The result of a build.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum BuildResult {
    /// The change applies.
    #[n(1)]
    Commit {
        /// The candidate.
        #[n(0)]
        commit: Bytes,
        /// What the candidate adds to the branch.
        #[n(1)]
        contents: LandingContents,
        /// Digest of the change. Zero for the method `exact`.
        #[n(2)]
        change_digest: Digest,
    },
    /// The change does not apply, for this reason.
    #[n(2)]
    Conflict(#[n(0)] Text),
    /// The commit `onto` contains the change already.
    #[n(3)]
    Empty,
}

/// An intent in which persons have reviewed a change, and the commits that it has shown to them.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ReviewedCommits {
    /// The review.
    #[n(0)]
    pub intent_digest: IntentDigest,
    /// The landing that the review has shown.
    #[n(1)]
    pub land: LandPayload,
}

/// The role of an intent where persons approve a change rather than one commit.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum ChangeApproval {
    /// The intent only collects the answers of persons, and is never decided itself.
    #[n(1)]
    Review {
        /// Digest of the change.
        #[n(0)]
        change_digest: Digest,
        /// The request's previous review, if any.
        #[n(1)]
        previous: Option<ReviewedCommits>,
    },
    /// The approvals of a review decide the intent.
    #[n(2)]
    Approved {
        /// Digest of the change.
        #[n(0)]
        change_digest: Digest,
        /// The approved review.
        #[n(1)]
        review: ReviewedCommits,
    },
}

/// A verifier has computed that an intent lands the change that persons have approved. Signed with the vote key.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ChangeConfirmation {
    /// The intent. It names the request, the review and the digest of the change.
    #[n(0)]
    pub intent_digest: IntentDigest,
}

words! {
    /// Why a request has ended.
    RequestEnd {
        /// The ref has moved to its commit.
        1 Landed "landed",
        /// Its agent or a person has withdrawn it. The agent may ask again.
        2 Withdrawn "withdrawn",
        /// A person or an operator has removed it from the queue.
        3 Removed "removed",
        /// A person has asked for changes, or persons have declined it.
        4 SentBack "sent_back",
        /// A stop covers it.
        5 Stopped "stopped",
        /// Its agent or its gate is revoked.
        6 Revoked "revoked",
        /// It has expired.
        7 Expired "expired",
        /// Its change conflicts with the branch.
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
pub struct EndedRequest {
    /// The cause.
    #[n(0)]
    pub cause: RequestEnd,
    /// The refusal behind the cause.
    #[n(1)]
    pub refusal: Option<Refusal>,
    /// Reasons and comments, each with its author.
    #[n(2)]
    pub remarks: Vec<(SubjectId, Text)>,
    /// The receipt of the failed check.
    #[n(3)]
    pub receipt: Option<Envelope>,
    /// The request's last intent.
    #[n(4)]
    pub intent: Option<IntentDigest>,
}

/// What a client asks of the queue.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum QueueAct {
    /// An agent asks for a landing.
    #[n(1)]
    Request(#[n(0)] Box<LandingRequest>),
    /// The gate reports a build.
    #[n(2)]
    Build {
        /// The request.
        #[n(0)]
        request_id: Digest,
        /// The build.
        #[n(1)]
        build: CandidateBuild,
    },
    /// The gate asks for the step that is due: a check, a freeze, or an end.
    #[n(3)]
    Advance {
        /// The request.
        #[n(0)]
        request_id: Digest,
    },
    /// The gate gives up an intent because an outage has ended its ballot. The request gets a new intent.
    #[n(4)]
    Retry {
        /// The request.
        #[n(0)]
        request_id: Digest,
        /// The intent that the gate gives up.
        #[n(1)]
        intent: IntentDigest,
    },
    /// The agent, a person or the gate ends a request.
    #[n(5)]
    End {
        /// The request.
        #[n(0)]
        request_id: Digest,
        /// Why it ends.
        #[n(1)]
        cause: RequestEnd,
        /// The refusal behind the cause.
        #[n(2)]
        refusal: Option<Refusal>,
        /// Reasons and comments.
        #[n(3)]
        remarks: Vec<Text>,
    },
    /// The relay reports what it has seen on the forge.
    #[n(6)]
    Forge {
        /// The request.
        #[n(0)]
        request_id: Digest,
        /// What the relay has seen.
        #[n(1)]
        observation: ForgeObservation,
    },
    /// The gate lists the commits and changed lines of a request.
    #[n(7)]
    List {
        /// The request.
        #[n(0)]
        request_id: Digest,
        /// If the request has a parent: the parent's commit after which the list starts.
        #[n(1)]
        parent_commit: Option<Bytes>,
        /// The commits and lines.
        #[n(2)]
        contents: LandingContents,
    },
    /// A person moves a request to the front.
    #[n(8)]
    Front {
        /// The request.
        #[n(0)]
        request_id: Digest,
    },
    /// The gate gives up an intent that verifiers reject only for its size. Persons then decide.
    #[n(9)]
    TooLarge {
        /// The request.
        #[n(0)]
        request_id: Digest,
        /// The rejected intent.
        #[n(1)]
        intent: IntentDigest,
        /// The size limit that the change exceeds.
        #[n(2)]
        limit: Text,
    },
}

/// A change of one request.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct QueueEvent {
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
#[cfg_attr(test, derive(strum::VariantNames))]
#[strum(serialize_all = "snake_case")]
pub enum QueueChange {
    /// It has joined the queue.
    #[n(1)]
    Requested(#[n(0)] Box<LandingRequest>),
    /// The gate has built it.
    #[n(2)]
    Built {
        /// The build.
        #[n(0)]
        build: CandidateBuild,
        /// Whether the commit on which it was built had not landed yet.
        #[n(1)]
        is_ahead: bool,
    },
    /// The request stays open, and goes on without this intent.
    #[n(3)]
    Dropped(#[n(0)] IntentDigest),
    /// It has ended.
    #[n(4)]
    Ended(#[n(0)] Box<EndedRequest>),
    /// Its agent has asked again.
    #[n(5)]
    Repeated {
        /// State time at which the request now expires.
        #[n(0)]
        expires_at: u64,
    },
    /// The relay has seen this on the forge.
    #[n(6)]
    OnForge(#[n(0)] ForgeObservation),
    /// The gate has listed its commits and changed lines, without those of a parent.
    #[n(7)]
    Listed(#[n(0)] LandingContents),
    /// It builds on this parent request.
    #[n(8)]
    Stacked(#[n(0)] ParentRequest),
    /// Its approved review stays valid in this autonomy epoch.
    #[n(9)]
    ReviewKept(#[n(0)] AutonomyEpoch),
    /// A person has moved it to the front.
    #[n(10)]
    MovedToFront,
    /// Its intent has ended, because the change is too large for the verifiers. The request stays open, and persons
    /// decide it.
    #[n(11)]
    TooLarge {
        /// The ended intent.
        #[n(0)]
        intent: IntentDigest,
        /// The size limit that the change exceeds.
        #[n(1)]
        limit: Text,
    },
}

/// A request that a person has sent back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SentBackRequest<'a> {
    /// Its last intent.
    pub intent: IntentDigest,
    /// The person, who is the author of the last remark.
    pub person: &'a SubjectId,
}

impl QueueEvent {
    /// The end, if the request has ended.
    pub fn end(&self) -> Option<&EndedRequest> {
        if let QueueChange::Ended(end) = &self.change { Some(end) } else { None }
    }

    /// Returns `None` unless the request has ended as `SentBack`.
    pub fn sent_back(&self) -> Option<SentBackRequest<'_>> {
        let end = self.end().filter(|it| it.cause == RequestEnd::SentBack)?;
        let (person, _) = end.remarks.last()?;
        Some(SentBackRequest { intent: end.intent?, person })
    }
}

#[cfg(test)]
mod tests {
    use strum::VariantNames;

    use super::*;

    #[test]
    fn the_words_of_changes_are_stable() {
        let words =
            "requested built dropped ended repeated on_forge listed stacked review_kept moved_to_front too_large";
        assert_eq!(QueueChange::VARIANTS.join(" "), words);
    }
}
