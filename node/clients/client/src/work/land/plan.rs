//! The plan of a landing.

use super::*;

/// The resolved arguments. They are checked against source repository, journal and branch before anything is sent.
pub(super) struct Plan<'a> {
    /// The source repository.
    pub(super) git: Git,
    pub(super) source: &'a Path,
    pub(super) format: ObjectFormat,
    /// Path or URL of the gated repository.
    pub(super) remote: &'a str,
    pub(super) land: LandPayload,
    pub(super) creates_protected_ref: bool,
    /// Whether a prepared or committed intent has reserved the branch.
    pub(super) is_reserved: bool,
    pub(super) commit: ObjectId,
    /// The commit that the caller has named, if `commit` is a rebase of it.
    pub(super) rebased_from: Option<ObjectId>,
    pub(super) evidence: Vec<Evidence>,
    pub(super) executor: Option<&'a SubjectId>,
    pub(super) mission: Option<MissionNumber>,
    pub(super) start: Start,
    /// What the command asks for. A repeat with the same event id must ask for the same.
    pub(super) request_digest: Digest,
    /// The time limit that the caller has set.
    pub(super) wait: Option<Duration>,
    /// Whether persons decide if no grant reaches the landing.
    pub(super) ask: bool,
    /// The waived checks, ascending.
    pub(super) waived: Vec<Name>,
    pub(super) pull_request: Option<PullRequestV1>,
    /// The gate whose service carries the landing.
    pub(super) carrier: Option<SubjectId>,
}

impl Plan<'_> {
    /// The digests of the evidence, ascending.
    pub(super) fn evidence_digests(&self) -> Vec<Digest> {
        Vec::from_iter(BTreeSet::from_iter(self.evidence.iter().map(|it| it.digest)))
    }

    /// An earlier attempt keeps its route. A new landing uses the queue if a service carries it.
    pub(super) fn is_queued(&self) -> bool {
        match self.start {
            Start::Request(_) => true,
            Start::Resume(_) | Start::Found(..) => false,
            Start::Freeze(..) => self.carrier.is_some(),
        }
    }
}

/// Where a landing starts.
pub(super) enum Start {
    /// With a new intent, on this version of the branch in the journal. If the version changes before COMMIT, the
    /// landing is refused.
    Freeze(Request, u64),
    /// With the intent of an earlier attempt, which the caller has named.
    Resume(IntentDigest),
    /// With an open intent for the same landing, which the command with this event id has frozen.
    Found(IntentDigest, EventId),
    /// With the landing request of an earlier attempt.
    Request(Digest),
}
