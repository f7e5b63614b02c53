//! What the state keeps about named checks and blocks. [`crate::checks`] has their rules.

use minicbor::{Decode, Encode};
use redlatch_types::records::{
    BlockReceipt, BlockScope, CheckRequest, LandingNote, OldTests, RequestedLanding, UntestedFiles,
};
use redlatch_types::{Bytes, Digest, Envelope, EventId, MissionNumber, SubjectId};

/// One check of one commit on one base.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct CheckJob {
    /// The last request.
    #[n(0)]
    pub request: CheckRequest,
    /// The subject that has sent the request. If a git gate has sent it for an agent, this is the agent.
    #[n(1)]
    pub requester: SubjectId,
    /// The event id of the request.
    #[n(2)]
    pub request_id: EventId,
    /// The state time of the request.
    #[n(3)]
    pub requested_at: u64,
    /// The runner's result. `None` until a runner has answered the request.
    #[n(4)]
    pub result: Option<CheckResult>,
    /// If a git gate has asked for the check for an entry of the landing queue: that gate, and the landing request.
    #[n(5)]
    pub queued: Option<(SubjectId, RequestedLanding)>,
    /// The mission that the commit is for, if the check lists hosts. The job stores the mission because the result can
    /// arrive after the worker's run has ended.
    #[n(6)]
    pub mission: Option<MissionNumber>,
}

/// What the state keeps of a runner's receipt.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct CheckResult {
    /// The runner.
    #[n(0)]
    pub runner: SubjectId,
    /// The receipt.
    #[n(1)]
    pub receipt: Envelope,
    /// Whether the check has passed.
    #[n(2)]
    pub has_passed: bool,
    /// Whether the commit changes a defining path of the check.
    #[n(3)]
    pub is_redefined: bool,
    /// What the runner has signed about the blocks. Not encoded if empty.
    #[n(4)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub blocks: Vec<BlockScope>,
    /// What the runner has signed about the old tests, if the commit weakens them.
    #[n(5)]
    pub weakened: Option<Box<OldTests>>,
    /// Notes about this check. A landing that uses this result copies them into its intent. Not encoded if empty, which
    /// it always is below feature level 11.
    #[n(6)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub notes: Vec<LandingNote>,
    /// Whether the check has failed, and has a try left. Not encoded if false.
    #[n(7)]
    #[cbor(skip_if = "is_false")]
    pub has_try_left: bool,
    /// The changed files that the check has not tested, if it observes its reads.
    #[n(8)]
    pub untested: Option<UntestedFiles>,
}

fn is_false(value: &bool) -> bool {
    !value
}

/// What the journal remembers about the tries of one check on one git tree.
///
/// A tree can have two kinds of record. One counts the failed tries. The other holds a runner's warning that the commit
/// weakens the tests. A warning compares the tree with a base commit, so there is one such record for each base.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct TriedTree {
    /// Digest of the check's definition and of the tree. In the record that holds a warning, the digest also covers the
    /// base.
    #[n(0)]
    pub key: Digest,
    /// How many tries have failed.
    #[n(1)]
    pub failures: u64,
    /// Digests of the logs of the first few failed tries.
    #[n(2)]
    pub failed_logs: Vec<Digest>,
    /// The first warning of a try that has passed. The pair is the digest of the warning's sentences, and the digest of
    /// that try's log.
    #[n(3)]
    pub warned: Option<(Digest, Digest)>,
    /// Whether the first try has failed only in tests that are known as flaky. Not encoded if false.
    #[n(4)]
    #[cbor(skip_if = "is_false")]
    pub is_flaky: bool,
}

/// The last receipt of a block on its branch.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct LatestBlockReceipt {
    /// The receipt.
    #[n(0)]
    pub receipt: BlockReceipt,
    /// The last tip of the branch at which the block is known to have the same files.
    #[n(1)]
    pub tip: Bytes,
}
