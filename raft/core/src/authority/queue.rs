//! What the state keeps about open landing requests. [`crate::queue`] has their rules.

use minicbor::{Decode, Encode};
use redlatch_types::records::{
    BuildResult, BuildV1, ContentsV1, GitRef, LandPayload, LandingRequestV1, OnForgeV1, ParentV1, PullRequestV1,
    RequestedV1, ReviewedV1, Text,
};
use redlatch_types::{AutonomyEpoch, Bytes, Digest, IntentDigest, PublicKey, SubjectId};

/// An open landing request.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Entry {
    /// Digest of the envelope that the agent has signed.
    #[n(0)]
    pub id: Digest,
    /// The agent.
    #[n(1)]
    pub agent: SubjectId,
    /// The request.
    #[n(2)]
    pub request: LandingRequestV1,
    /// Its state time.
    #[n(3)]
    pub requested_at: u64,
    /// The last build.
    #[n(4)]
    pub built: Option<Built>,
    /// The one intent that can commit.
    #[n(5)]
    pub intent: Option<IntentDigest>,
    /// The review that persons answer.
    #[n(6)]
    pub review: Option<ReviewedV1>,
    /// The review before that one.
    #[n(7)]
    pub earlier_review: Option<ReviewedV1>,
    /// How many intents the request has had.
    #[n(8)]
    pub intents_frozen: u32,
    /// The key that has signed the request.
    #[n(9)]
    pub key: PublicKey,
    /// How often it has begun again after a failed push.
    #[n(10)]
    pub push_retries: u32,
    /// What the relay has seen on the forge.
    #[n(11)]
    pub on_forge: OnForgeV1,
}

/// A build, and when it was made.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Built {
    /// What the gate has reported.
    #[n(0)]
    pub build: BuildV1,
    /// Whether the commit below had not landed.
    #[n(1)]
    pub is_ahead: bool,
    /// A later epoch voids the build, because a rollback or other defining paths may have come between.
    #[n(2)]
    pub epoch: AutonomyEpoch,
}

/// What the state keeps about an open request from feature level 11 on. [`Entry`] is released, so it cannot grow.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RequestFacts {
    /// Its own commits and lines, or the newest of very many commits. `None` until the gate has listed them.
    #[n(0)]
    pub own: Option<ContentsV1>,
    /// The request on whose commits it builds.
    #[n(1)]
    pub parent: Option<ParentV1>,
    /// Its review and the epoch in which that holds, if the review has survived a change of the organism.
    #[n(2)]
    pub kept_review: Option<(IntentDigest, AutonomyEpoch)>,
    /// The verifiers' size limit that it exceeds. Persons then decide it.
    #[n(3)]
    pub too_large: Option<Text>,
}

/// A request that has landed as a rebase or a squash. The branch has its change, but not its commits.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Rewritten {
    /// Its id.
    #[n(0)]
    pub request_id: Digest,
    /// The branch.
    #[n(1)]
    pub branch: GitRef,
    /// Its own commits.
    #[n(2)]
    pub commits: Vec<Bytes>,
    /// The commit that has landed.
    #[n(3)]
    pub landed_as: Bytes,
}

impl Entry {
    /// The request as checks and intents name it, unless it has a parent.
    pub fn requested(&self) -> RequestedV1 {
        RequestedV1 {
            request_id: self.id,
            method: self.request.method,
            base: self.request.land.old.clone(),
            head: self.request.land.new.clone(),
            requested_at: self.requested_at,
            pull_request_optional: self.pull_request().map(|it| it.number),
            asker_optional: self.request.asker_optional.clone(),
        }
    }

    /// The pull request that the request names, or that the relay has opened for it.
    pub fn pull_request(&self) -> Option<PullRequestV1> {
        let opened = |number| PullRequestV1 { number, head: self.request.land.new.clone() };
        self.request.pull_request_optional.clone().or(self.on_forge.opened_optional.map(opened))
    }

    /// The landing of the last build, if that has made a commit.
    pub fn landing(&self) -> Option<LandPayload> {
        let BuildV1 { onto, result: BuildResult::Commit(commit, ..) } = &self.built.as_ref()?.build else {
            return None;
        };
        Some(LandPayload { resource: self.request.land.resource.clone(), old: onto.clone(), new: commit.clone() })
    }

    /// What the last build brings, if that has made a commit.
    pub(crate) fn contents(&self) -> Option<&ContentsV1> {
        match &self.built.as_ref()?.build.result {
            BuildResult::Commit(_, contents, _) => Some(contents),
            BuildResult::Conflict(_) | BuildResult::Empty => None,
        }
    }

    /// The intent that can commit, and then the review.
    pub fn intents(&self) -> impl Iterator<Item = IntentDigest> + use<> {
        self.intent.into_iter().chain(self.review.as_ref().map(|it| it.intent_digest))
    }
}
