//! What the state keeps about named checks and blocks. [`crate::checks`] has their rules.

use minicbor::{Decode, Encode};
use redlatch_types::records::{BlockReceiptV1, BlockScopeV1, CheckRequestV1, LandingNote, OldTestsV1, RequestedV1};
use redlatch_types::{Bytes, Digest, Envelope, EventId, MissionNumber, SubjectId};

/// One check of one commit on one base.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct CheckJob {
    /// The last request.
    #[n(0)]
    pub request: CheckRequestV1,
    /// Who has sent it, or the agent for which a gate has.
    #[n(1)]
    pub requester: SubjectId,
    /// Its event id.
    #[n(2)]
    pub request_id: EventId,
    /// Its state time.
    #[n(3)]
    pub requested_at: u64,
    /// The answer to it.
    #[n(4)]
    pub result: Option<CheckResult>,
    /// The gate that has sent it for a landing request, and that request.
    #[n(5)]
    pub queued: Option<(SubjectId, RequestedV1)>,
    /// The mission that the commit is for, if the check lists hosts. The result can come after the end of its run.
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
    pub blocks: Vec<BlockScopeV1>,
    /// What the runner has signed about the old tests, if the commit weakens them.
    #[n(5)]
    pub weakened: Option<Box<OldTestsV1>>,
    /// What a landing with this result says about the check. Not encoded if empty, as it is below feature level 11.
    #[n(6)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub notes: Vec<LandingNote>,
    /// Whether the check has failed, and has a try left. Not encoded if not.
    #[n(7)]
    #[cbor(skip_if = "is_false")]
    pub has_try_left: bool,
}

fn is_false(it: &bool) -> bool {
    !it
}

/// The tries of one check on one tree.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct TriedTree {
    /// Digest of the check's definition and of the tree. For a warning, it also covers the base.
    #[n(0)]
    pub key: Digest,
    /// How many tries have failed.
    #[n(1)]
    pub failures: u64,
    /// The logs of the first of these tries.
    #[n(2)]
    pub failed_logs: Vec<Digest>,
    /// The digest of the sentences with which a pass has first weakened the tests, and the log of that pass.
    #[n(3)]
    pub warned: Option<(Digest, Digest)>,
}

/// The last receipt of a block on its branch.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct KeptReceipt {
    /// The receipt.
    #[n(0)]
    pub receipt: BlockReceiptV1,
    /// The last head at which the block is known to have the same files.
    #[n(1)]
    pub head: Bytes,
}
