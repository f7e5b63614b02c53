//! The journal's replies to commands: the outcome of an accepted command, or the reason for a refusal.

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
    /// The tick with this number has moved state time to this value.
    #[n(2)]
    Ticked(#[n(0)] TickNumber, #[n(1)] u64),
    /// The quorum's key of this epoch is active.
    #[n(3)]
    QuorumKeyActivated(#[n(0)] KeyEpoch),
    /// The intent is frozen, and has this digest.
    #[n(4)]
    Frozen(#[n(0)] IntentDigest),
    /// The intent is decided, and its capability has this id.
    #[n(5)]
    Authorized(#[n(0)] CapabilityId),
    /// The transaction is prepared, and has this id.
    #[n(6)]
    Prepared(#[n(0)] TransactionId),
    /// The transaction is committed, and its marker has this number.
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
    /// The REDs are latched. Contains the latches' numbers, in the order of the REDs in the command. REDs that were
    /// latched before keep their numbers.
    #[n(12)]
    Latched(#[n(0)] Vec<LatchNumber>),
    /// The attempt to carry out a stop is stored under this digest.
    #[n(13)]
    SafetyStored(#[n(0)] Digest),
    /// The safety transaction has this id.
    #[n(14)]
    SafetyPrepared(#[n(0)] TransactionId),
    /// The safety marker has this number.
    #[n(15)]
    SafetyCommitted(#[n(0)] MarkerNumber),
    /// The stop of this latch is finished.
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
    /// The journal has recorded this number as the verifier's latest boot.
    #[n(25)]
    BootCounted(#[n(0)] u64),
    /// The approval of this intent is recorded.
    #[n(26)]
    ApprovalRecorded(#[n(0)] IntentDigest),
    /// The decline of this intent is recorded.
    #[n(27)]
    DeclineRecorded(#[n(0)] IntentDigest),
    /// The command is recorded. Contains the mission's number, and the number of the mission's event that records the
    /// command. The command may cause further events of the mission.
    #[n(28)]
    Mission(#[n(0)] MissionNumber, #[n(1)] u64),
    /// The records of this many ended missions are confirmed.
    #[n(29)]
    MissionsRecorded(#[n(0)] u64),
    /// This roster is in force.
    #[n(30)]
    RosterAdvanced(#[n(0)] RosterEpoch),
    /// The check is requested, and its job has this id.
    #[n(31)]
    CheckRequested(#[n(0)] Digest),
    /// The result of the check job with this id is recorded.
    #[n(32)]
    CheckReported(#[n(0)] Digest),
    /// The gate's report with this digest is recorded.
    #[n(33)]
    GateReported(#[n(0)] Digest),
    /// The act about evidence is recorded, and has this digest.
    #[n(34)]
    Evidence(#[n(0)] Digest),
    /// The landing request with this id is recorded, or an act on that request is recorded.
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
