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
pub enum Acceptance {
    /// The organism started.
    #[n(1)]
    Bootstrapped,
    /// State time has moved forward.
    #[n(2)]
    Ticked {
        /// Number of the tick.
        #[n(0)]
        tick: TickNumber,
        /// The new state time.
        #[n(1)]
        state_time: u64,
    },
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
    /// The effect is claimed. The number is its fencing token.
    #[n(10)]
    EffectClaimed(#[n(0)] MarkerNumber),
    /// The outcome is recorded.
    #[n(11)]
    EffectReported(#[n(0)] OutcomeKind),
    /// The REDs are latched. Contains the latches' numbers, in the order of the REDs in the command. REDs that were
    /// latched before keep their numbers.
    #[n(12)]
    Latched(#[n(0)] Vec<LatchNumber>),
    /// The attempt to carry out a stop is stored.
    #[n(13)]
    SafetyStored {
        /// Digest of the attempt.
        #[n(0)]
        attempt_digest: Digest,
    },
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
    /// The change is in force.
    #[n(20)]
    Activated {
        /// Its transaction.
        #[n(0)]
        transaction_id: TransactionId,
        /// The autonomy epoch at which it is in force.
        #[n(1)]
        autonomy_epoch: AutonomyEpoch,
    },
    /// The act of the root is in force.
    #[n(21)]
    RootActed {
        /// Number of the act.
        #[n(0)]
        number: u64,
    },
    /// Commands of a higher feature level are allowed.
    #[n(22)]
    FeatureLevelRaised {
        /// The new level.
        #[n(0)]
        level: u64,
    },
    /// The node has returned as a learner.
    #[n(23)]
    Rejoined(#[n(0)] NodeId),
    /// The stop path is proven.
    #[n(24)]
    StopPathProven {
        /// The state time up to which it is proven.
        #[n(0)]
        proven_until: u64,
    },
    /// The verifier's latest boot is recorded.
    #[n(25)]
    BootCounted {
        /// Number of the boot.
        #[n(0)]
        boot: u64,
    },
    /// The approval of this intent is recorded.
    #[n(26)]
    ApprovalRecorded(#[n(0)] IntentDigest),
    /// The decline of this intent is recorded.
    #[n(27)]
    DeclineRecorded(#[n(0)] IntentDigest),
    /// The command is recorded. It may cause further events of the mission.
    #[n(28)]
    Mission {
        /// The mission.
        #[n(0)]
        mission: MissionNumber,
        /// Number of the mission's event that records the command.
        #[n(1)]
        event_number: u64,
    },
    /// The records of ended missions are confirmed.
    #[n(29)]
    MissionsRecorded {
        /// How many missions.
        #[n(0)]
        count: u64,
    },
    /// This roster is in force.
    #[n(30)]
    RosterAdvanced(#[n(0)] RosterEpoch),
    /// The check is requested.
    #[n(31)]
    CheckRequested {
        /// Id of its job.
        #[n(0)]
        job_id: Digest,
    },
    /// The result of the check is recorded.
    #[n(32)]
    CheckReported {
        /// Id of its job.
        #[n(0)]
        job_id: Digest,
    },
    /// The gate's report is recorded.
    #[n(33)]
    GateReported {
        /// Digest of the report.
        #[n(0)]
        report_digest: Digest,
    },
    /// The act about evidence is recorded.
    #[n(34)]
    Evidence {
        /// Digest of the act.
        #[n(0)]
        act_digest: Digest,
    },
    /// The landing request, or an act on it, is recorded.
    #[n(35)]
    Queued {
        /// Id of the request.
        #[n(0)]
        request_id: Digest,
    },
}

/// The reply to a command: its outcome, or why nothing happened.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum Reply {
    /// The command was accepted, with this outcome.
    #[n(1)]
    Accepted(#[n(0)] Acceptance),
    /// The command was refused. Nothing happened.
    #[n(2)]
    Refused(#[n(0)] Refusal),
}

impl From<Result<Acceptance, Refusal>> for Reply {
    fn from(result: Result<Acceptance, Refusal>) -> Self {
        match result {
            Ok(accepted) => Reply::Accepted(accepted),
            Err(refusal) => Reply::Refused(refusal),
        }
    }
}

impl From<Reply> for Result<Acceptance, Refusal> {
    fn from(reply: Reply) -> Self {
        match reply {
            Reply::Accepted(accepted) => Ok(accepted),
            Reply::Refused(refusal) => Err(refusal),
        }
    }
}
