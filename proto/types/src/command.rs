//! Commands to the journal, as they arrive before any check. Clients send them. So do the leading node, which submits
//! the steps of an intent, and the actuator, which submits those of a stop.
//!
//! A command is canonical CBOR. Its signed parts are [`Envelope`]s. Nothing in it is trusted: `admit` in the journal
//! verifies every envelope, and `decide` compares the signers with the state. Steps such as PREPARE and COMMIT have no
//! signature. Each refers to something that is authorised already, such as a transaction, and takes effect only if its
//! target is in the expected state.

use minicbor::{Decode, Encode};

use crate::bytes::Bytes;
use crate::ids::{CapabilityId, IntentDigest, TickNumber, TransactionId};
use crate::records::{
    AbortReason, ContractEvidence, HumanApproval, HumanDecline, MissionAnswer, Roster, SafetyActionIntent, SealList,
};
use crate::sign::Envelope;

/// Defines two enums from one list of commands: [`RawCommand`], whose variants have the commands' contents, and
/// [`CommandKind`], whose variants have no fields.
macro_rules! commands {
    ($($(#[doc = $doc:literal])+ #[n($number:tt)] $name:ident $(($($field:tt)*))? $({ $($named:tt)* })?,)+) => {
        /// A command that `admit` has not checked yet.
        #[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
        pub enum RawCommand {
            $($(#[doc = $doc])+ #[n($number)] $name $(($($field)*))? $({ $($named)* })?,)+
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
    /// Move state time forward.
    #[n(2)]
    Tick {
        /// Number of the tick.
        #[n(0)]
        tick: TickNumber,
        /// The signed clock readings of a majority of the nodes.
        #[n(1)]
        readings: Vec<Envelope>,
    },
    /// Activate the quorum's first key. Contains the confirmations of the four verifiers.
    #[n(3)]
    ActivateQuorumKey(#[n(0)] Vec<Envelope>),
    /// Freeze an intent.
    #[n(4)]
    FreezeIntent {
        /// The signed header.
        #[n(0)]
        envelope: Envelope,
        /// The proposal's canonical bytes.
        #[n(1)]
        payload: Bytes,
    },
    /// Decide an intent by the verifiers' votes, and issue the capability. See [`Authorization`].
    #[n(5)]
    Authorize(#[n(0)] Box<Authorization>),
    /// PREPARE: use up the intent's capability, and store a transaction for it.
    #[n(6)]
    Prepare {
        /// The intent.
        #[n(0)]
        intent_digest: IntentDigest,
        /// Its capability.
        #[n(1)]
        capability_id: CapabilityId,
    },
    /// Write the commit marker.
    #[n(7)]
    Commit(#[n(0)] TransactionId),
    /// End a transaction without an effect.
    #[n(8)]
    Abort {
        /// The transaction.
        #[n(0)]
        transaction_id: TransactionId,
        /// Why. The state must show that the reason is true.
        #[n(1)]
        reason: AbortReason,
    },
    /// Withdraw an intent.
    #[n(9)]
    Withdraw {
        /// The header, signed by the proposer.
        #[n(0)]
        envelope: Envelope,
        /// The withdrawal's canonical bytes.
        #[n(1)]
        payload: Bytes,
    },
    /// Claim an effect before making it. Signed by the executor.
    #[n(10)]
    ClaimEffect(#[n(0)] Envelope),
    /// Report an effect's outcome. Signed by the executor.
    #[n(11)]
    ReportOutcome(#[n(0)] Envelope),
    /// Latch REDs. Contains a segment of the sentinel's outbox, in ascending order.
    #[n(12)]
    LatchRed(#[n(0)] Vec<Envelope>),
    /// Store an attempt to carry out a stop, before the actuator signs the attempt.
    #[n(13)]
    StoreSafetyIntent(#[n(0)] Box<SafetyActionIntent>),
    /// Prepare a safety transaction, which is the transaction that carries out a stop. Signed by the pinned actuator.
    #[n(14)]
    PrepareSafety(#[n(0)] Envelope),
    /// Claim the latch for this safety transaction, and write the stop's commit marker.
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
    /// Ask the journal for a challenge, which a person signs to answer an intent.
    #[n(19)]
    OpenChallenge {
        /// The signed header.
        #[n(0)]
        envelope: Envelope,
        /// The request's canonical bytes.
        #[n(1)]
        payload: Bytes,
    },
    /// Decide an intent by the approvals of persons, and issue the capability.
    #[n(20)]
    AuthorizeHuman(#[n(0)] Box<HumanAuthorization>),
    /// Decide an intent by policy clauses, and issue the capability.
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
    /// Record that a test pulse passed the stop path.
    #[n(26)]
    ProveStopPath {
        /// The sentinel's signed pulse.
        #[n(0)]
        pulse: Envelope,
        /// The actuator's signed statement that it stored the pulse.
        #[n(1)]
        confirmation: Envelope,
    },
    /// Record a boot (a numbered start) of a verifier. Signed by its vote key.
    #[n(27)]
    CountBoot(#[n(0)] Envelope),
    /// Record a person's approval. Signed by the person's authenticator.
    #[n(28)]
    RecordApproval(#[n(0)] Box<HumanApproval>),
    /// Record that a person declines an intent. Signed by the person's authenticator.
    #[n(29)]
    RecordDecline(#[n(0)] Box<HumanDecline>),
    /// Act on a mission.
    #[n(30)]
    Mission {
        /// The signed header.
        #[n(0)]
        envelope: Envelope,
        /// The command's canonical bytes.
        #[n(1)]
        payload: Bytes,
    },
    /// Prove that a mission's current step or branch has met its contract. Contains the evidence that a runner signed.
    #[n(31)]
    VerifyMission(#[n(0)] Box<ContractEvidence>),
    /// Record a person's answer about a mission. Signed by the person's authenticator.
    #[n(32)]
    AnswerMission(#[n(0)] Box<MissionAnswer>),
    /// Take the next step in adding a node that persons have approved. Contains the roster after the step.
    #[n(33)]
    AdvanceRoster(#[n(0)] Box<Roster>),
    /// Ask the runners for a named check.
    #[n(34)]
    RequestCheck {
        /// The signed header.
        #[n(0)]
        envelope: Envelope,
        /// The request's canonical bytes.
        #[n(1)]
        payload: Bytes,
    },
    /// Record the result of a named check. Contains the gate receipt that a runner signed.
    #[n(35)]
    ReportCheck(#[n(0)] Envelope),
    /// Record what a gate has seen of its repository. Contains its signed report.
    #[n(36)]
    ReportGate(#[n(0)] Envelope),
    /// Record evidence, or ask for it.
    #[n(37)]
    Evidence {
        /// The signed header.
        #[n(0)]
        envelope: Envelope,
        /// The act's canonical bytes.
        #[n(1)]
        payload: Bytes,
    },
    /// Ask for a landing, or act on such a request.
    #[n(38)]
    Queue {
        /// The signed header.
        #[n(0)]
        envelope: Envelope,
        /// The act's canonical bytes.
        #[n(1)]
        payload: Bytes,
    },
}

/// The first byte of an enum in canonical CBOR: an array of two, which begins with the variant's
/// number.
const ARRAY_OF_TWO: u8 = 0x82;
/// CBOR encodes an integer from 24 to 255 as this byte, followed by a byte with the value (RFC 8949 §3.1). A smaller
/// integer is a single byte.
const ONE_BYTE_FOLLOWS: u8 = 0x18;

impl CommandKind {
    /// Reads the kind of an encoded command from its first bytes, without decoding the rest. Returns `None` if those
    /// bytes are not canonical, or if the kind is unknown.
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
    /// Approvals, ascending by challenge. Empty from feature level 7 on, because the journal then records
    /// each approval when it arrives.
    #[n(2)]
    pub approvals: Vec<HumanApproval>,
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

/// Body of `Authorize`: GREEN, the opened votes, their seal list and the quorum's decision.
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
    /// The list of the votes' seals.
    #[n(3)]
    pub sheet: SealList,
    /// The decision, signed with the group key.
    #[n(4)]
    pub decision: Envelope,
}
