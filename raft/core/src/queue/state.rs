//! What the state keeps about open landing requests. [`crate::queue`] has their rules.
//!
//! A *review intent* is never decided. It only collects persons' answers about a request's change, so that their
//! approvals outlast a new build of that change.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};
use redlatch_types::records::{
    BuildResult, CandidateBuild, ForgeObservation, GitRef, LandPayload, LandingContents, LandingRequest, ParentRequest,
    PullRequestLink, RequestedLanding, ReviewedCommits, Text,
};
use redlatch_types::{AutonomyEpoch, Bytes, Digest, IntentDigest, Name, PublicKey, SubjectId};

/// An open landing request.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct QueuedRequest {
    /// Digest of the envelope that the agent has signed.
    #[n(0)]
    pub id: Digest,
    /// The agent.
    #[n(1)]
    pub agent: SubjectId,
    /// The request.
    #[n(2)]
    pub request: LandingRequest,
    /// The state time of the request.
    #[n(3)]
    pub requested_at: u64,
    /// The last build.
    #[n(4)]
    pub built: Option<QueuedBuild>,
    /// The current intent to land the build. It is the only intent of this request that can be committed.
    #[n(5)]
    pub intent: Option<IntentDigest>,
    /// The review intent that persons answer.
    #[n(6)]
    pub review: Option<ReviewedCommits>,
    /// The previous review intent, which has ended.
    #[n(7)]
    pub earlier_review: Option<ReviewedCommits>,
    /// How many intents the request has had.
    #[n(8)]
    pub intents_frozen: u32,
    /// The key that has signed the request.
    #[n(9)]
    pub key: PublicKey,
    /// How often the request has started again after a failed push.
    #[n(10)]
    pub push_retries: u32,
    /// What the relay has seen on the forge.
    #[n(11)]
    pub on_forge: ForgeObservation,
}

/// The git gate's build of the commit that would land, on top of the branch or of the previous request's build.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct QueuedBuild {
    /// What the gate has reported.
    #[n(0)]
    pub build: CandidateBuild,
    /// Whether the gate has built on top of an earlier request's commit, which had not landed yet.
    #[n(1)]
    pub is_ahead: bool,
    /// The autonomy epoch of the build. A later epoch voids the build, because in the meantime a rollback may have
    /// happened, or the defining paths of the checks may have changed.
    #[n(2)]
    pub epoch: AutonomyEpoch,
}

/// What the state keeps about an open request from feature level 11 on. These fields are not in
/// [`QueuedRequest`], because stored `StateRoot` leaves hash this layout.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RequestFacts {
    /// The request's own commits and changed lines. If there are very many commits, only the newest are listed. `None`
    /// until the gate has listed them.
    #[n(0)]
    pub own: Option<LandingContents>,
    /// The request on whose commits it builds.
    #[n(1)]
    pub parent: Option<ParentRequest>,
    /// If the request's review has survived a change of the organism: that review, and the new epoch in which it is
    /// valid.
    #[n(2)]
    pub kept_review: Option<(IntentDigest, AutonomyEpoch)>,
    /// The verifiers' size limit that the change exceeds, if any. Persons then decide the request.
    #[n(3)]
    pub too_large: Option<Text>,
    /// The checks that a runner could not run on the request's commit, each with the log that says why. They are
    /// waived, so persons decide the request.
    #[n(4)]
    pub not_run: Option<BTreeMap<Name, Digest>>,
}

/// A request that has landed as a rebase or a squash. The branch has its change, but not its commits.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RewrittenLanding {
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

impl QueuedRequest {
    /// The request in the form in which check jobs and intents contain it. This form is only right for a request
    /// without a parent, because a parent changes the base.
    pub fn requested(&self) -> RequestedLanding {
        RequestedLanding {
            request_id: self.id,
            method: self.request.method,
            base: self.request.land.old.clone(),
            head: self.request.land.new.clone(),
            requested_at: self.requested_at,
            pull_request: self.pull_request().map(|it| it.number),
            asker: self.request.asker.clone(),
        }
    }

    /// The pull request that the request names, or that the relay has opened for it.
    pub fn pull_request(&self) -> Option<PullRequestLink> {
        let opened = |number| PullRequestLink { number, head: self.request.land.new.clone() };
        self.request.pull_request.clone().or(self.on_forge.opened.map(opened))
    }

    /// The landing of the last build's commit. `None` if there is no build, or if it has produced no commit.
    pub fn landing(&self) -> Option<LandPayload> {
        let CandidateBuild { onto, result: BuildResult::Commit { commit, .. } } = &self.built.as_ref()?.build else {
            return None;
        };
        Some(LandPayload { resource: self.request.land.resource.clone(), old: onto.clone(), new: commit.clone() })
    }

    /// The git objects that the last build would add to the branch. `None` if there is no build with a commit.
    pub(crate) fn contents(&self) -> Option<&LandingContents> {
        match &self.built.as_ref()?.build.result {
            BuildResult::Commit { contents, .. } => Some(contents),
            BuildResult::Conflict(_) | BuildResult::Empty => None,
        }
    }

    /// The request's current intents: first the intent that can be committed, and then the review.
    pub fn intents(&self) -> impl Iterator<Item = IntentDigest> + use<> {
        self.intent.into_iter().chain(self.review.as_ref().map(|it| it.intent_digest))
    }
}
