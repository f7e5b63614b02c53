//! The replies to commands.

use minicbor::{Decode, Encode};

use crate::bytes::Digest;
use crate::ids::{
    AutonomyEpoch, CapabilityId, ChallengeId, IntentDigest, KeyEpoch, LatchNumber, MarkerNumber, MissionNumber, NodeId,
    RosterEpoch, TickNumber, TransactionId,
};
use crate::records::OutcomeKind;
use crate::refusal::Refusal;

/// The outcome of an accepted command. A repeated command gets the same answer.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum Accepted {
    /// The organism started.
    #[n(1)]
    Bootstrapped,
    /// State time has this value.
    #[n(2)]
    Ticked(#[n(0)] TickNumber, #[n(1)] u64),
    /// The quorum has this key epoch.
    #[n(3)]
    QuorumKeyActivated(#[n(0)] KeyEpoch),
    /// The intent has this digest.
    #[n(4)]
    Frozen(#[n(0)] IntentDigest),
    /// The capability has this id.
    #[n(5)]
    Authorized(#[n(0)] CapabilityId),
    /// The transaction has this id.
    #[n(6)]
    Prepared(#[n(0)] TransactionId),
    /// The marker has this number.
    #[n(7)]
    Committed(#[n(0)] MarkerNumber),
    /// The transaction has ended.
    #[n(8)]
    Aborted(#[n(0)] TransactionId),
    /// The intent is withdrawn.
    #[n(9)]
    Withdrawn(#[n(0)] IntentDigest),
    /// The effect is claimed under this fencing number.
    #[n(10)]
    EffectClaimed(#[n(0)] MarkerNumber),
    /// The outcome is recorded.
    #[n(11)]
    EffectReported(#[n(0)] OutcomeKind),
    /// The latches' numbers, in the order of the segment. REDs that were latched before keep their
    /// numbers.
    #[n(12)]
    Latched(#[n(0)] Vec<LatchNumber>),
    /// The attempt is stored under this digest.
    #[n(13)]
    SafetyStored(#[n(0)] Digest),
    /// The safety transaction has this id.
    #[n(14)]
    SafetyPrepared(#[n(0)] TransactionId),
    /// The safety marker has this number.
    #[n(15)]
    SafetyCommitted(#[n(0)] MarkerNumber),
    /// The latch is terminal.
    #[n(16)]
    SafetyTerminal(#[n(0)] LatchNumber),
    /// The outbox entry is closed.
    #[n(17)]
    OutboxAcknowledged(#[n(0)] LatchNumber),
    /// A `StateRoot` leaf follows.
    #[n(18)]
    Checkpointed,
    /// The challenge has this id.
    #[n(19)]
    ChallengeIssued(#[n(0)] ChallengeId),
    /// The change is in force, at this autonomy epoch.
    #[n(20)]
    Activated(#[n(0)] TransactionId, #[n(1)] AutonomyEpoch),
    /// The act of the root with this number is in force.
    #[n(21)]
    RootActed(#[n(0)] u64),
    /// Commands of this feature level are allowed.
    #[n(22)]
    FeatureLevelRaised(#[n(0)] u64),
    /// The node has returned as a learner.
    #[n(23)]
    Rejoined(#[n(0)] NodeId),
    /// The stop path is proven up to this state time.
    #[n(24)]
    StopPathProven(#[n(0)] u64),
    /// The verifier's boot of this number is the latest one.
    #[n(25)]
    BootCounted(#[n(0)] u64),
    /// The approval of this intent is recorded.
    #[n(26)]
    ApprovalRecorded(#[n(0)] IntentDigest),
    /// The decline of this intent is recorded.
    #[n(27)]
    DeclineRecorded(#[n(0)] IntentDigest),
    /// The event of this number in this mission records the command. More events of the mission may
    /// follow from it.
    #[n(28)]
    Mission(#[n(0)] MissionNumber, #[n(1)] u64),
    /// The records of this many ended missions are confirmed.
    #[n(29)]
    MissionsRecorded(#[n(0)] u64),
    /// This roster is in force.
    #[n(30)]
    RosterAdvanced(#[n(0)] RosterEpoch),
    /// The runners have the job with this id.
    #[n(31)]
    CheckRequested(#[n(0)] Digest),
    /// The job with this id has its result.
    #[n(32)]
    CheckReported(#[n(0)] Digest),
    /// The journal has the report with this digest.
    #[n(33)]
    GateReported(#[n(0)] Digest),
    /// The journal has the act about evidence with this digest.
    #[n(34)]
    Evidence(#[n(0)] Digest),
    /// The journal has the landing request with this id, or the act on it.
    #[n(35)]
    Queued(#[n(0)] Digest),
}

/// The reply to a command: its outcome, or why nothing happened.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum Reply {
    /// The command was accepted, with this outcome.
    #[n(1)]
    Accepted(#[n(0)] Accepted),
    /// The command was refused. Nothing happened.
    #[n(2)]
    Refused(#[n(0)] Refusal),
}

impl From<Result<Accepted, Refusal>> for Reply {
    fn from(result: Result<Accepted, Refusal>) -> Self {
        match result {
            Ok(accepted) => Reply::Accepted(accepted),
            Err(refusal) => Reply::Refused(refusal),
        }
    }
}

impl From<Reply> for Result<Accepted, Refusal> {
    fn from(reply: Reply) -> Self {
        match reply {
            Reply::Accepted(accepted) => Ok(accepted),
            Reply::Refused(refusal) => Err(refusal),
        }
    }
}
