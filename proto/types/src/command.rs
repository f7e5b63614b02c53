//! Commands as clients and drivers send them, before any check.
//!
//! A command is canonical CBOR. Its signed parts are [`Envelope`]s. Nothing in it is trusted:
//! `admit` in the journal verifies every envelope, and `decide` compares the signers with the
//! state. The drivers' steps (PREPARE, COMMIT, …) have no signature. Each refers to something that
//! is authorised already, and takes effect only if that is in the expected state.

use minicbor::{Decode, Encode};

use crate::bytes::Bytes;
use crate::ids::{CapabilityId, IntentDigest, TickNumber, TransactionId};
use crate::records::{
    AbortReason, HumanApprovalV1, HumanDeclineV1, MissionAnswerV1, MissionReadingV1, RosterV1, SafetyActionIntentV1,
    SealSheetV1,
};
use crate::sign::Envelope;

/// Defines the commands once: [`RawCommand`] with their contents, and [`CommandKind`] without.
macro_rules! commands {
    ($($(#[doc = $doc:literal])+ #[n($number:tt)] $name:ident $(($($field:tt)*))?,)+) => {
        /// A command before admission.
        #[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
        pub enum RawCommand {
            $($(#[doc = $doc])+ #[n($number)] $name $(($($field)*))?,)+
        }

        /// The kinds of commands. The numbers are those on the wire.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(u8)]
        pub enum CommandKind {
            $($(#[doc = $doc])+ $name = $number,)+
        }

        impl CommandKind {
            /// All kinds, in ascending order.
            pub const ALL: &[CommandKind] = &[$(CommandKind::$name,)+];
        }
    };
}

commands! {
    /// Start the organism. Signed by the offline root.
    #[n(1)]
    Bootstrap(#[n(0)] Envelope),
    /// Move state time forward. Contains clock readings of a majority.
    #[n(2)]
    Tick(#[n(0)] TickNumber, #[n(1)] Vec<Envelope>),
    /// Activate the quorum's first key. Contains the confirmations of the four verifiers.
    #[n(3)]
    ActivateQuorumKey(#[n(0)] Vec<Envelope>),
    /// Freeze an intent. Contains the signed envelope and the proposal's canonical bytes.
    #[n(4)]
    FreezeIntent(#[n(0)] Envelope, #[n(1)] Bytes),
    /// Decide by quorum and issue the capability. See [`Authorization`].
    #[n(5)]
    Authorize(#[n(0)] Box<Authorization>),
    /// Consume the capability.
    #[n(6)]
    Prepare(#[n(0)] IntentDigest, #[n(1)] CapabilityId),
    /// Write the commit marker.
    #[n(7)]
    Commit(#[n(0)] TransactionId),
    /// End a transaction. The state must show that the reason is true.
    #[n(8)]
    Abort(#[n(0)] TransactionId, #[n(1)] AbortReason),
    /// Withdraw an intent. Contains the proposer's signed envelope and the withdrawal's canonical
    /// bytes.
    #[n(9)]
    Withdraw(#[n(0)] Envelope, #[n(1)] Bytes),
    /// Claim an effect before making it. Signed by the executor.
    #[n(10)]
    ClaimEffect(#[n(0)] Envelope),
    /// Report an effect's outcome. Signed by the executor.
    #[n(11)]
    ReportOutcome(#[n(0)] Envelope),
    /// Latch REDs. Contains a segment of the sentinel's outbox, in ascending order.
    #[n(12)]
    LatchRed(#[n(0)] Vec<Envelope>),
    /// Store a safety attempt before the actuator signs it.
    #[n(13)]
    StoreSafetyIntent(#[n(0)] Box<SafetyActionIntentV1>),
    /// Prepare a safety transaction. Signed by the pinned actuator.
    #[n(14)]
    PrepareSafety(#[n(0)] Envelope),
    /// Claim the latch and write the safety marker.
    #[n(15)]
    ClaimSafety(#[n(0)] TransactionId),
    /// End the latch once all its rollbacks are ordered.
    #[n(16)]
    FinishSafety(#[n(0)] TransactionId),
    /// Close an outbox entry: the sentinel has stored the acknowledgement of the finished stop.
    /// Signed by the sentinel.
    #[n(17)]
    AcknowledgeOutbox(#[n(0)] Envelope),
    /// Write a `StateRoot` leaf at the end of this entry.
    #[n(18)]
    Checkpoint,
    /// Ask for a challenge to a person. Contains the signed envelope and the request's canonical
    /// bytes.
    #[n(19)]
    OpenChallenge(#[n(0)] Envelope, #[n(1)] Bytes),
    /// Decide by persons and issue the capability.
    #[n(20)]
    AuthorizeHuman(#[n(0)] Box<HumanAuthorization>),
    /// Decide by policy and issue the capability.
    #[n(21)]
    AuthorizePolicy(#[n(0)] Box<PolicyAuthorization>),
    /// Put a committed change of the organism itself into force.
    #[n(22)]
    Activate(#[n(0)] TransactionId),
    /// Replace pins of the kernel. Signed by the offline root.
    #[n(23)]
    RootAct(#[n(0)] Envelope),
    /// Raise the feature level. Contains a statement from every node that it supports the level.
    #[n(24)]
    RaiseFeatureLevel(#[n(0)] Vec<Envelope>),
    /// Let a node that lost its disk return as a learner. Signed by its record key.
    #[n(25)]
    Rejoin(#[n(0)] Envelope),
    /// Record that a test pulse passed the stop path. The sentinel has signed the pulse; the
    /// actuator has signed that it stored the pulse.
    #[n(26)]
    ProveStopPath(#[n(0)] Envelope, #[n(1)] Envelope),
    /// Count a boot of a verifier. Signed by its vote key.
    #[n(27)]
    CountBoot(#[n(0)] Envelope),
    /// Record a person's approval. Signed by the person's authenticator.
    #[n(28)]
    RecordApproval(#[n(0)] Box<HumanApprovalV1>),
    /// Record that a person declines an intent. Signed by the person's authenticator.
    #[n(29)]
    RecordDecline(#[n(0)] Box<HumanDeclineV1>),
    /// Act on a mission. Contains the signed envelope and the command's canonical bytes.
    #[n(30)]
    Mission(#[n(0)] Envelope, #[n(1)] Bytes),
    /// Prove the current contract of a mission. Contains the evidence that a runner signed.
    #[n(31)]
    VerifyMission(#[n(0)] Box<MissionReadingV1>),
    /// Record a person's answer about a mission. Signed by the person's authenticator.
    #[n(32)]
    AnswerMission(#[n(0)] Box<MissionAnswerV1>),
    /// Make the next step of a node's joining that persons have decided. Contains the roster after
    /// the step.
    #[n(33)]
    AdvanceRoster(#[n(0)] Box<RosterV1>),
    /// Ask the runners for a named check. Contains the signed envelope and the request's canonical
    /// bytes.
    #[n(34)]
    RequestCheck(#[n(0)] Envelope, #[n(1)] Bytes),
    /// Record the result of a named check. Contains the gate receipt that a runner signed.
    #[n(35)]
    ReportCheck(#[n(0)] Envelope),
    /// Record what a gate has seen of its repository. Contains its signed report.
    #[n(36)]
    ReportGate(#[n(0)] Envelope),
    /// Record evidence, or ask for it. Contains the signed envelope and the act's canonical bytes.
    #[n(37)]
    Evidence(#[n(0)] Envelope, #[n(1)] Bytes),
    /// Ask for a landing, or act on such a request. Contains the signed envelope and the act's canonical bytes.
    #[n(38)]
    Queue(#[n(0)] Envelope, #[n(1)] Bytes),
}

/// The first byte of an enum in canonical CBOR: an array of two, which begins with the variant's
/// number.
const ARRAY_OF_TWO: u8 = 0x82;
/// Integers from 24 on follow in a byte of their own after this one (RFC 8949 §3.1). Smaller ones
/// are encoded in this place.
const ONE_BYTE_FOLLOWS: u8 = 0x18;

impl CommandKind {
    /// The kind of a command, from its first bytes. `None` if they are not canonical.
    pub fn peek(command: &[u8]) -> Option<CommandKind> {
        let number = match command {
            [ARRAY_OF_TWO, ONE_BYTE_FOLLOWS, long, ..] if *long >= ONE_BYTE_FOLLOWS => *long,
            [ARRAY_OF_TWO, short, ..] if *short < ONE_BYTE_FOLLOWS => *short,
            _ => return None,
        };
        let mut kinds = CommandKind::ALL.iter().copied();
        kinds.find(|kind| *kind as u8 == number)
    }
}

/// Body of `AuthorizeHuman`: GREEN and the persons' approvals.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct HumanAuthorization {
    /// The intent.
    #[n(0)]
    pub intent_digest: IntentDigest,
    /// The sentinel's GREEN.
    #[n(1)]
    pub green: Envelope,
    /// Approvals, ascending by challenge. Empty from the feature level on at which the journal
    /// records them when they arrive.
    #[n(2)]
    pub approvals: Vec<HumanApprovalV1>,
    /// The verifiers' confirmations, if persons have approved a change. Not encoded if empty.
    #[n(3)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub confirmations: Vec<Envelope>,
}

/// Body of `AuthorizePolicy`: GREEN and the gate receipts that the clauses require.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct PolicyAuthorization {
    /// The intent.
    #[n(0)]
    pub intent_digest: IntentDigest,
    /// The sentinel's GREEN.
    #[n(1)]
    pub green: Envelope,
    /// Gate receipts, each signed by its runner, ascending by digest.
    #[n(2)]
    pub receipts: Vec<Envelope>,
}

/// Body of `Authorize`: GREEN, the opened votes, their seal sheet and the quorum's decision.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct Authorization {
    /// The intent.
    #[n(0)]
    pub intent_digest: IntentDigest,
    /// The sentinel's GREEN.
    #[n(1)]
    pub green: Envelope,
    /// Opened votes, ascending by voter.
    #[n(2)]
    pub votes: Vec<Envelope>,
    /// The sheet with the votes' seals.
    #[n(3)]
    pub sheet: SealSheetV1,
    /// The decision, signed with the group key.
    #[n(4)]
    pub decision: Envelope,
}
