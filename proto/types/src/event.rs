//! Events, and the replies to commands. An accepted command adds events to the journal, a Merkle
//! tree.
//!
//! A leaf of the tree is the canonical CBOR of one [`Event`]. It contains the signed records that
//! it is based on, so that a replay can repeat every check from the leaves alone. It also contains
//! everything that the state machine needs to apply the event.
//!
//! This module also classifies the events: by who must sign the tree head after them, and by whether they change the
//! roster, constitution, keys or epochs, which processes outside the cluster must follow.

use std::fmt;

use minicbor::{Decode, Encode};

use crate::bytes::{Bytes, Digest, PublicKey};
use crate::ids::{
    AutonomyEpoch, CapabilityId, ChallengeId, EventId, GrantId, IntentDigest, KeyEpoch, LatchNumber, MarkerNumber,
    OutboxEpoch, RosterEpoch, StopNumber, SubjectId, TickNumber, TransactionId,
};
use crate::records::{
    AbortReason, AddedRepository, ApprovalChallenge, AuthorityDecision, AutonomyActivationReceipt, AutonomyCapability,
    AutonomyGrant, BootClaim, CheckAssignment, ClientIdentity, CommitMarker, Constitution, EnrolledKey, EpochRecord,
    EvidenceAct, GateReceipt, GateReport, Genesis, HumanApproval, HumanDecision, HumanDecline, Intent, JournalRecovery,
    LandPayload, MissionEventRecord, OutcomeKind, PolicyDecision, PositiveTransaction, QueueEvent, RedLatchReceipt,
    RedScope, RollbackOrder, RootAct, Roster, SafetyActionIntent, SafetyCapability, SafetyMarker, SealList, Text,
    TlsAdmission,
};
use crate::refusal::Refusal;
use crate::sign::Envelope;

mod reply;
pub use reply::{Acceptance, Reply};

/// The client command that caused an event. The journal remembers it until `expires_at`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Origination {
    /// The client.
    #[n(0)]
    pub subject_id: SubjectId,
    /// The idempotency key.
    #[n(1)]
    pub event_id: EventId,
    /// Digest of the payload.
    #[n(2)]
    pub payload_digest: Digest,
    /// Until when the journal answers a repeated command with the first outcome.
    #[n(3)]
    pub expires_at: u64,
    /// The signed envelope.
    #[n(4)]
    pub envelope: Envelope,
    /// The payload's canonical bytes.
    #[n(5)]
    pub payload: Bytes,
}

/// Why a scope is stopped.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum StopCause {
    /// A latched RED stops the scopes of its mandate.
    #[n(1)]
    Latch(#[n(0)] LatchNumber),
    /// A RED arrived before its predecessors.
    #[n(2)]
    ChainGap(#[n(0)] OutboxEpoch),
    /// Two signed REDs contradict each other: they cannot be in one chain.
    #[n(3)]
    ChainBreak(#[n(0)] OutboxEpoch),
    /// The offline root replaced pins. Everything stays stopped until a reset.
    #[n(4)]
    RootAct {
        /// Number of the act.
        #[n(0)]
        number: u64,
    },
}

/// One stop: it says which scopes are stopped, and why. It lasts until persons name it in a reset.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(map)]
pub struct StopInForce {
    /// Number of the stop.
    #[n(0)]
    pub number: StopNumber,
    /// The stopped scopes, ascending.
    #[n(1)]
    pub scopes: Vec<RedScope>,
    /// Why they are stopped.
    #[n(2)]
    pub cause: StopCause,
}

/// How a RED fits into the sentinel's numbered chain of REDs when it arrives.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(index_only)]
pub enum RedArrival {
    /// It extends the unbroken part of the chain.
    #[n(1)]
    Next,
    /// Its predecessors are missing, so it does not extend that part yet.
    #[n(2)]
    Early,
    /// It contradicts the chain: the sentinel has signed two different histories.
    #[n(3)]
    Broken,
    /// It cannot be decoded, so its number is unknown.
    #[n(4)]
    Unreadable,
}

/// A digest of the replicated state, with the position in the journal that it belongs to.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct StateRoot {
    /// Digest of the state's canonical bytes.
    #[n(0)]
    pub authority_digest: Digest,
    /// Raft term of the entry.
    #[n(1)]
    pub term: u64,
    /// Raft index of the entry.
    #[n(2)]
    pub index: u64,
    /// Roster in force.
    #[n(3)]
    pub roster_epoch: RosterEpoch,
    /// Number of leaves before this one.
    #[n(4)]
    pub size: u64,
}

/// One leaf of the journal. The names are in the past tense, because the event has happened.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Event {
    /// The organism started.
    #[n(1)]
    Bootstrapped {
        /// Its first rules and members.
        #[n(0)]
        genesis: Box<Genesis>,
        /// The genesis, signed by the offline root.
        #[n(1)]
        envelope: Envelope,
    },
    /// State time moved forward.
    #[n(2)]
    Ticked {
        /// Number of the tick.
        #[n(0)]
        tick: TickNumber,
        /// The new state time.
        #[n(1)]
        state_time: u64,
        /// The nodes' signed clock readings.
        #[n(2)]
        readings: Vec<Envelope>,
    },
    /// The quorum has a new key.
    #[n(3)]
    QuorumKeyActivated {
        /// Version of the key.
        #[n(0)]
        epoch: KeyEpoch,
        /// The group's public key.
        #[n(1)]
        group_key: PublicKey,
        /// Digest of the public key package.
        #[n(2)]
        package_digest: Digest,
        /// The verifiers' signed confirmations.
        #[n(3)]
        confirmations: Vec<Envelope>,
    },
    /// The intent is frozen. From now on verifiers and sentinel may sign statements about it.
    #[n(4)]
    Frozen {
        /// Digest of the intent.
        #[n(0)]
        digest: IntentDigest,
        /// State time of this event.
        #[n(1)]
        frozen_at: u64,
        /// The intent.
        #[n(2)]
        intent: Box<Intent>,
        /// The client's command. `None` if the journal has frozen a waiting revocation again.
        #[n(3)]
        origination: Option<Box<Origination>>,
    },
    /// An authority has decided, and the capability is issued.
    #[n(5)]
    Authorized {
        /// The decision and the capability.
        #[n(0)]
        authorization: Box<AuthorizationRecord>,
    },
    /// The capability is used up and the transaction is stored. No effect is visible yet.
    #[n(6)]
    Prepared {
        /// Id of the transaction.
        #[n(0)]
        transaction_id: TransactionId,
        /// The transaction.
        #[n(1)]
        transaction: Box<PositiveTransaction>,
    },
    /// The transaction is committed: the executor may now claim the effect.
    #[n(7)]
    Committed {
        /// The commit marker.
        #[n(0)]
        marker: Box<CommitMarker>,
    },
    /// The transaction ended without an effect.
    #[n(8)]
    Aborted {
        /// The transaction.
        #[n(0)]
        transaction_id: TransactionId,
        /// Its intent.
        #[n(1)]
        intent_digest: IntentDigest,
        /// Why it ended.
        #[n(2)]
        reason: AbortReason,
    },
    /// The proposer withdrew the intent.
    #[n(9)]
    Withdrawn {
        /// The intent.
        #[n(0)]
        intent_digest: IntentDigest,
        /// The client's command.
        #[n(1)]
        origination: Box<Origination>,
    },
    /// The executor has claimed the effect and is about to carry it out.
    #[n(10)]
    EffectClaimed {
        /// The transaction.
        #[n(0)]
        transaction_id: TransactionId,
        /// Number of its commit marker.
        #[n(1)]
        marker: MarkerNumber,
        /// Idempotency key of the effect.
        #[n(2)]
        effect_key: Digest,
        /// The signed claim.
        #[n(3)]
        envelope: Envelope,
    },
    /// The executor reported the outcome.
    #[n(11)]
    EffectReported {
        /// The transaction.
        #[n(0)]
        transaction_id: TransactionId,
        /// How its effect ended.
        #[n(1)]
        outcome: OutcomeKind,
        /// The resource's head, as the executor has found it.
        #[n(2)]
        observed_head: Bytes,
        /// The signed report.
        #[n(3)]
        envelope: Envelope,
    },
    /// A latch came before the claim. The effect was not made, so there is nothing to undo.
    #[n(12)]
    EffectWithheld {
        /// The transaction.
        #[n(0)]
        transaction_id: TransactionId,
        /// Number of its commit marker.
        #[n(1)]
        marker: MarkerNumber,
    },
    /// A RED is latched. From now on nothing positive happens in its scope.
    #[n(13)]
    RedLatched {
        /// The latch and its mandate.
        #[n(0)]
        receipt: Box<RedLatchReceipt>,
        /// How the RED fits into the sentinel's chain.
        #[n(1)]
        arrival: RedArrival,
        /// The stop that begins.
        #[n(2)]
        stop: StopInForce,
        /// The signed RED.
        #[n(3)]
        envelope: Envelope,
    },
    /// The missing predecessors of an early RED have arrived, so the unbroken chain now includes that RED.
    #[n(14)]
    RedChained {
        /// Number of the RED in the sentinel's outbox.
        #[n(0)]
        outbox_epoch: OutboxEpoch,
        /// The outbox root after the RED.
        #[n(1)]
        outbox_root: Digest,
    },
    /// A stop revoked a grant in its mandate's scope.
    #[n(15)]
    GrantRevoked {
        /// The grant.
        #[n(0)]
        grant_id: GrantId,
    },
    /// A stop lowered a grant in its mandate's scope by one tier.
    #[n(25)]
    GrantDemoted {
        /// Id of the old grant.
        #[n(0)]
        old_id: GrantId,
        /// The new grant.
        #[n(1)]
        grant: Box<AutonomyGrant>,
    },
    /// An attempt to carry out a stop is stored.
    #[n(16)]
    SafetyIntentStored {
        /// The attempt.
        #[n(0)]
        attempt: Box<SafetyActionIntent>,
    },
    /// A safety transaction is prepared. No effect is visible yet.
    #[n(17)]
    SafetyPrepared {
        /// The transaction.
        #[n(0)]
        transaction_id: TransactionId,
        /// The capability for the attempt.
        #[n(1)]
        capability: Box<SafetyCapability>,
        /// The capability, signed by the actuator.
        #[n(2)]
        envelope: Envelope,
    },
    /// This transaction, and no other, has claimed the latch.
    #[n(18)]
    LatchCommitting {
        /// The latch.
        #[n(0)]
        latch: LatchNumber,
        /// The safety transaction.
        #[n(1)]
        transaction_id: TransactionId,
    },
    /// A stop is committed. This event is in the same Raft entry as the claim of the latch.
    #[n(19)]
    SafetyCommitted {
        /// The commit marker.
        #[n(0)]
        marker: Box<SafetyMarker>,
    },
    /// The next autonomy epoch is in force. It is in the same Raft entry as the marker.
    #[n(20)]
    EpochPublished {
        /// The epoch.
        #[n(0)]
        record: Box<EpochRecord>,
    },
    /// The stop is finished.
    #[n(21)]
    SafetyTerminal {
        /// Its latch.
        #[n(0)]
        latch: LatchNumber,
        /// The safety transaction that has carried it out.
        #[n(1)]
        transaction_id: TransactionId,
    },
    /// The sentinel knows that the stop is finished.
    #[n(22)]
    OutboxAcknowledged {
        /// The stop's latch.
        #[n(0)]
        latch: LatchNumber,
        /// The sentinel's signed acknowledgement.
        #[n(1)]
        envelope: Envelope,
    },
    /// A command of an enrolled subject was refused. Kept for audits.
    #[n(23)]
    Refused {
        /// The subject.
        #[n(0)]
        subject_id: SubjectId,
        /// The reason.
        #[n(1)]
        refusal: Refusal,
        /// Digest of the command's signed record.
        #[n(2)]
        record_digest: Digest,
    },
    /// Digest of the state after all previous events.
    #[n(24)]
    StateRoot {
        /// The digest and its position.
        #[n(0)]
        root: StateRoot,
    },
    /// A person may now be asked to approve an intent.
    #[n(26)]
    ChallengeIssued {
        /// Id of the challenge.
        #[n(0)]
        challenge_id: ChallengeId,
        /// What the person must sign.
        #[n(1)]
        challenge: Box<ApprovalChallenge>,
        /// The client's command.
        #[n(2)]
        origination: Box<Origination>,
    },
    /// A committed change of the organism is in force. The change itself follows in the same entry.
    #[n(27)]
    Activated {
        /// The transaction.
        #[n(0)]
        transaction_id: TransactionId,
        /// Number of its commit marker.
        #[n(1)]
        marker: MarkerNumber,
        /// The record of the activation.
        #[n(2)]
        receipt: Box<AutonomyActivationReceipt>,
    },
    /// Another constitution is in force.
    #[n(28)]
    ConstitutionAmended {
        /// The new constitution.
        #[n(0)]
        constitution: Box<Constitution>,
    },
    /// A new grant is in force.
    #[n(29)]
    GrantGiven {
        /// The grant that it replaces, if any.
        #[n(0)]
        replaces: Option<GrantId>,
        /// The new grant.
        #[n(1)]
        grant: Box<AutonomyGrant>,
    },
    /// A subject is enrolled, changed or revoked.
    #[n(30)]
    SubjectChanged {
        /// Its record after the change.
        #[n(0)]
        subject: Box<ClientIdentity>,
    },
    /// A person's key is enrolled, changed or revoked.
    #[n(31)]
    HumanKeyChanged {
        /// Its record after the change.
        #[n(0)]
        key: Box<EnrolledKey>,
    },
    /// Another roster is in force.
    #[n(32)]
    RosterChanged {
        /// The new roster.
        #[n(0)]
        roster: Box<Roster>,
    },
    /// The quorum's key is void. The verifiers must confirm a new one.
    #[n(33)]
    QuorumKeyVoided {
        /// Version of the void key.
        #[n(0)]
        epoch: KeyEpoch,
    },
    /// A reset ended stops.
    #[n(34)]
    #[strum(serialize = "grounds_reset")]
    StopsReset {
        /// Their numbers.
        #[n(0)]
        stops: Vec<StopNumber>,
    },
    /// The offline root acted.
    #[n(35)]
    RootActed {
        /// The act.
        #[n(0)]
        act: Box<RootAct>,
        /// The stop that the act causes. `None` if the act only added builds.
        #[n(1)]
        stop: Option<StopInForce>,
        /// The act, signed by the root.
        #[n(2)]
        envelope: Envelope,
    },
    /// Commands of a higher feature level are allowed.
    #[n(36)]
    FeatureLevelRaised {
        /// The new level.
        #[n(0)]
        level: u64,
        /// Each node's signed statement that it supports the level.
        #[n(1)]
        statements: Vec<Envelope>,
    },
    /// A person decided the outcome of an effect that the executor could not determine.
    #[n(37)]
    EffectResolved {
        /// The transaction.
        #[n(0)]
        transaction_id: TransactionId,
        /// How its effect ended.
        #[n(1)]
        outcome: OutcomeKind,
        /// The resource's head, as persons have found it.
        #[n(2)]
        observed_head: Bytes,
    },
    /// A node that lost its disk has returned.
    #[n(38)]
    NodeRejoined {
        /// The new roster.
        #[n(0)]
        roster: Box<Roster>,
        /// The node's signed request.
        #[n(1)]
        envelope: Envelope,
    },
    /// The stop path is proven.
    #[n(39)]
    StopPathProven {
        /// The state time that the test pulse names.
        #[n(0)]
        pulse_time: u64,
        /// State time of this event.
        #[n(1)]
        recorded_at: u64,
        /// The sentinel's signed pulse.
        #[n(2)]
        pulse: Envelope,
        /// The actuator's signed statement that it stored the pulse.
        #[n(3)]
        confirmation: Envelope,
    },
    /// A stop orders the rollback of a committed effect. The executor reports its outcome like that
    /// of any effect.
    #[n(40)]
    RollbackOrdered {
        /// What to undo, and how.
        #[n(0)]
        order: Box<RollbackOrder>,
    },
    /// A verifier has started. The journal keeps the boot's number even if the verifier's disk loses it.
    #[n(41)]
    BootCounted {
        /// The verifier and the number of its boot.
        #[n(0)]
        claim: Box<BootClaim>,
        /// The claim, signed by the verifier.
        #[n(1)]
        envelope: Envelope,
    },
    /// A person approved the intent. The approval counts until the intent is decided or ends.
    #[n(42)]
    ApprovalRecorded {
        /// The intent.
        #[n(0)]
        intent_digest: IntentDigest,
        /// The person.
        #[n(1)]
        person: SubjectId,
        /// The signed approval.
        #[n(2)]
        approval: Box<HumanApproval>,
    },
    /// A person declined the intent. Their approval of it no longer counts.
    #[n(43)]
    DeclineRecorded {
        /// The intent.
        #[n(0)]
        intent_digest: IntentDigest,
        /// The person.
        #[n(1)]
        person: SubjectId,
        /// The signed decline.
        #[n(2)]
        decline: Box<HumanDecline>,
    },
    /// The intent ended, because too few persons remain who could approve it.
    #[n(44)]
    Declined {
        /// The intent.
        #[n(0)]
        intent_digest: IntentDigest,
        /// The person who declined last.
        #[n(1)]
        person: SubjectId,
        /// That person's reason.
        #[n(2)]
        reason: Text,
    },
    /// A mission changed.
    #[n(45)]
    Mission {
        /// The change and its cause.
        #[n(0)]
        record: Box<MissionEventRecord>,
    },
    /// An operator has confirmed the export of the records of ended missions.
    #[n(46)]
    MissionsRecorded {
        /// How many missions, counted in the order in which they ended.
        #[n(0)]
        count: u64,
        /// The client's command.
        #[n(1)]
        origination: Box<Origination>,
    },
    /// The intent ended, because an activation has ended its epoch.
    #[n(47)]
    Voided {
        /// The intent.
        #[n(0)]
        intent_digest: IntentDigest,
        /// The activated transaction.
        #[n(1)]
        transaction_id: TransactionId,
    },
    /// Persons have added a repository.
    #[n(48)]
    RepositoryAdded {
        /// The repository.
        #[n(0)]
        repository: Box<AddedRepository>,
    },
    /// A proposer has asked for a named check.
    #[n(49)]
    CheckRequested {
        /// The job for the runners.
        #[n(0)]
        job: Box<CheckAssignment>,
        /// The client's command.
        #[n(1)]
        origination: Box<Origination>,
    },
    /// A runner has reported how a named check ended.
    #[n(50)]
    CheckReported {
        /// The runner.
        #[n(0)]
        runner: SubjectId,
        /// The result.
        #[n(1)]
        receipt: Box<GateReceipt>,
        /// The result, signed by the runner.
        #[n(2)]
        envelope: Envelope,
    },
    /// A gate has reported what it has seen of its repository.
    #[n(51)]
    GateReported {
        /// The report.
        #[n(0)]
        report: Box<GateReport>,
        /// The report, signed by the gate.
        #[n(1)]
        envelope: Envelope,
    },
    /// Persons have accepted that a ref has moved without its gate.
    #[n(52)]
    HeadAdopted {
        /// The ref, with its old and its new commit.
        #[n(0)]
        land: Box<LandPayload>,
    },
    /// A client has recorded evidence, or has asked for it.
    #[n(53)]
    Evidence {
        /// What the client has recorded or asked for.
        #[n(0)]
        act: Box<EvidenceAct>,
        /// The client's command.
        #[n(1)]
        origination: Box<Origination>,
    },
    /// A landing request has changed.
    #[n(54)]
    Queue {
        /// The request and its change.
        #[n(0)]
        record: Box<QueueEvent>,
        /// The client's command. `None` if no command caused the change, as can happen when a request ends.
        #[n(1)]
        origination: Option<Box<Origination>>,
    },
}

/// The decision on an intent, with its evidence and the capability that it issues.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct AuthorizationRecord {
    /// The decision. An intent has only one.
    #[n(0)]
    pub decision: AuthorityDecision,
    /// The capability. It can be used once.
    #[n(1)]
    pub capability: AutonomyCapability,
    /// The capability's id.
    #[n(2)]
    pub capability_id: CapabilityId,
    /// When the sentinel's verdict expires.
    #[n(3)]
    pub verdict_expires_at: u64,
    /// The GREEN.
    #[n(4)]
    pub green: Envelope,
    /// The evidence for the decision.
    #[n(5)]
    pub basis: DecisionBasis,
    /// The verifiers' confirmations, if persons have approved a change. Not encoded if empty.
    #[n(6)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub confirmations: Vec<Envelope>,
}

/// The evidence for a decision.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum DecisionBasis {
    /// The verifiers decided by their votes.
    #[n(1)]
    Quorum(#[n(0)] Box<QuorumBasis>),
    /// Persons decided.
    #[n(2)]
    Human {
        /// The decision.
        #[n(0)]
        decision: Box<HumanDecision>,
        /// The approvals, in the order of the decision's approvers.
        #[n(1)]
        approvals: Vec<HumanApproval>,
    },
    /// Policy clauses decided.
    #[n(3)]
    Policy {
        /// The decision.
        #[n(0)]
        decision: Box<PolicyDecision>,
        /// The signed gate receipts.
        #[n(1)]
        receipts: Vec<Envelope>,
    },
}

/// The evidence for a quorum's decision.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct QuorumBasis {
    /// The votes.
    #[n(0)]
    pub votes: Vec<Envelope>,
    /// The list of the votes' seals.
    #[n(1)]
    pub sheet: SealList,
    /// The quorum's decision.
    #[n(2)]
    pub decision: Envelope,
}

impl AuthorizationRecord {
    /// The quorum's evidence, or `None` if the quorum did not decide.
    pub fn quorum(&self) -> Option<&QuorumBasis> {
        match &self.basis {
            DecisionBasis::Quorum(basis) => Some(basis),
            DecisionBasis::Human { .. } | DecisionBasis::Policy { .. } => None,
        }
    }

    /// The votes. Empty if the quorum did not decide.
    pub fn votes(&self) -> &[Envelope] {
        self.quorum().map_or(&[], |basis| &basis.votes)
    }
}

/// How nodes and witnesses treat an event when they sign a tree head.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SigningClass {
    /// It permits something.
    Positive,
    /// A party may do more after it, or is trusted more.
    WidensTrust,
    /// It belongs to a stop.
    Stop,
    /// It only records something.
    Record,
    /// It only records something, and no party waits for its receipt. So the nodes need not sign a tree head after it.
    WithoutTreeHead,
}

/// A change of the governance that processes outside the cluster follow.
#[derive(Clone, Copy)]
pub(crate) enum GovernanceChange<'a> {
    /// This roster is in force.
    Roster(&'a Roster),
    /// This constitution is in force.
    Constitution(&'a Constitution),
    /// The quorum has this key.
    KeyActivated { epoch: KeyEpoch, group_key: PublicKey, package_digest: Digest },
    /// The quorum's key of this epoch is void.
    KeyVoided(KeyEpoch),
    /// This autonomy epoch is in force.
    Epoch(AutonomyEpoch),
    /// The offline root signed this act.
    RootAct { act: &'a RootAct, envelope: &'a Envelope },
    /// This subject has this admission.
    Subject { subject: &'a ClientIdentity, admission: &'a TlsAdmission },
    /// Persons have added this repository.
    Repository(&'a AddedRepository),
}

impl Event {
    /// A short, stable name for lists and logs.
    pub fn word(&self) -> &'static str {
        self.into()
    }

    /// Whether the nodes sign a tree head after the entry that contains this event.
    pub fn needs_tree_head(&self) -> bool {
        self.signing_class() != SigningClass::WithoutTreeHead
    }

    /// Whether the event permits something. A node does not cosign such an event while it has a RED that the journal
    /// has not latched yet.
    pub fn permits_something(&self) -> bool {
        self.signing_class() == SigningClass::Positive
    }

    /// Whether a receipt of this event needs the witnesses' cosignatures. Nodes alone cannot prove
    /// an event that permits something.
    pub fn needs_witnesses(&self) -> bool {
        self.permits_something() || self.widens_trust()
    }

    /// Whether a party may do more after this event, or is trusted more.
    pub fn widens_trust(&self) -> bool {
        self.signing_class() == SigningClass::WidensTrust
    }

    /// Whether the event belongs to a stop. Nodes always cosign a tree head over such an event, even
    /// while they have a RED that the journal has not latched yet.
    pub fn is_stop(&self) -> bool {
        self.signing_class() == SigningClass::Stop
    }

    /// Classifies the event. A change of a subject or of a person's key widens trust, unless it is a revocation.
    fn signing_class(&self) -> SigningClass {
        match self {
            Event::Committed { .. }
            | Event::QuorumKeyActivated { .. }
            | Event::EffectClaimed { .. }
            | Event::Activated { .. }
            | Event::FeatureLevelRaised { .. } => SigningClass::Positive,
            Event::Mission { record } if record.change.is_positive() => SigningClass::Positive,
            Event::SubjectChanged { subject } if subject.revoked_at.is_none() => SigningClass::WidensTrust,
            Event::HumanKeyChanged { key } if key.revoked_at.is_none() => SigningClass::WidensTrust,
            Event::GrantGiven { .. }
            | Event::StopsReset { .. }
            | Event::RosterChanged { .. }
            | Event::NodeRejoined { .. }
            | Event::RepositoryAdded { .. }
            | Event::ConstitutionAmended { .. } => SigningClass::WidensTrust,
            Event::RedLatched { .. }
            | Event::GrantRevoked { .. }
            | Event::GrantDemoted { .. }
            | Event::SafetyIntentStored { .. }
            | Event::SafetyPrepared { .. }
            | Event::LatchCommitting { .. }
            | Event::SafetyCommitted { .. }
            | Event::EpochPublished { .. }
            | Event::SafetyTerminal { .. }
            | Event::OutboxAcknowledged { .. }
            | Event::RootActed { .. }
            | Event::RollbackOrdered { .. } => SigningClass::Stop,
            Event::Withdrawn { .. } | Event::Aborted { .. } | Event::Refused { .. } | Event::RedChained { .. } => {
                SigningClass::WithoutTreeHead
            }
            Event::Bootstrapped { .. }
            | Event::Ticked { .. }
            | Event::Frozen { .. }
            | Event::Authorized { .. }
            | Event::Prepared { .. }
            | Event::EffectReported { .. }
            | Event::EffectWithheld { .. }
            | Event::StateRoot { .. }
            | Event::ChallengeIssued { .. }
            | Event::SubjectChanged { .. }
            | Event::HumanKeyChanged { .. }
            | Event::QuorumKeyVoided { .. }
            | Event::EffectResolved { .. }
            | Event::HeadAdopted { .. }
            | Event::StopPathProven { .. }
            | Event::BootCounted { .. }
            | Event::ApprovalRecorded { .. }
            | Event::DeclineRecorded { .. }
            | Event::Declined { .. }
            | Event::Mission { .. }
            | Event::Voided { .. }
            | Event::CheckRequested { .. }
            | Event::CheckReported { .. }
            | Event::GateReported { .. }
            | Event::Queue { .. }
            | Event::Evidence { .. }
            | Event::MissionsRecorded { .. } => SigningClass::Record,
        }
    }

    /// The roster that this event puts into force, if any.
    pub fn roster(&self) -> Option<&Roster> {
        match self.governance_change()? {
            GovernanceChange::Roster(roster) => Some(roster),
            GovernanceChange::RootAct { act, .. } => Some(&act.roster),
            GovernanceChange::Constitution(_)
            | GovernanceChange::KeyActivated { .. }
            | GovernanceChange::KeyVoided(_)
            | GovernanceChange::Subject { .. }
            | GovernanceChange::Repository(_)
            | GovernanceChange::Epoch(_) => None,
        }
    }

    /// The recovery that begins a new history with this event, if any.
    pub fn recovery(&self) -> Option<&JournalRecovery> {
        let GovernanceChange::RootAct { act, .. } = self.governance_change()? else {
            return None;
        };
        act.recovery.as_ref()
    }

    /// Returns what the event changes for processes outside the cluster, or `None` if it changes nothing for them. A
    /// change of a subject counts only if the subject has an admission.
    pub(crate) fn governance_change(&self) -> Option<GovernanceChange<'_>> {
        Some(match self {
            Event::RosterChanged { roster } | Event::NodeRejoined { roster, .. } => GovernanceChange::Roster(roster),
            Event::ConstitutionAmended { constitution } => GovernanceChange::Constitution(constitution),
            Event::QuorumKeyActivated { epoch, group_key, package_digest, .. } => {
                GovernanceChange::KeyActivated { epoch: *epoch, group_key: *group_key, package_digest: *package_digest }
            }
            Event::QuorumKeyVoided { epoch } => GovernanceChange::KeyVoided(*epoch),
            Event::EpochPublished { record } => GovernanceChange::Epoch(record.autonomy_epoch),
            Event::RootActed { act, envelope, .. } => GovernanceChange::RootAct { act, envelope },
            Event::SubjectChanged { subject } => {
                GovernanceChange::Subject { subject, admission: subject.admission.as_ref()? }
            }
            Event::RepositoryAdded { repository } => GovernanceChange::Repository(repository),
            Event::Bootstrapped { .. }
            | Event::Ticked { .. }
            | Event::Frozen { .. }
            | Event::Authorized { .. }
            | Event::Prepared { .. }
            | Event::Committed { .. }
            | Event::Aborted { .. }
            | Event::Withdrawn { .. }
            | Event::EffectClaimed { .. }
            | Event::EffectReported { .. }
            | Event::EffectWithheld { .. }
            | Event::RedLatched { .. }
            | Event::RedChained { .. }
            | Event::GrantRevoked { .. }
            | Event::GrantDemoted { .. }
            | Event::SafetyIntentStored { .. }
            | Event::SafetyPrepared { .. }
            | Event::LatchCommitting { .. }
            | Event::SafetyCommitted { .. }
            | Event::SafetyTerminal { .. }
            | Event::OutboxAcknowledged { .. }
            | Event::Refused { .. }
            | Event::StateRoot { .. }
            | Event::ChallengeIssued { .. }
            | Event::Activated { .. }
            | Event::GrantGiven { .. }
            | Event::HumanKeyChanged { .. }
            | Event::StopsReset { .. }
            | Event::FeatureLevelRaised { .. }
            | Event::EffectResolved { .. }
            | Event::HeadAdopted { .. }
            | Event::StopPathProven { .. }
            | Event::RollbackOrdered { .. }
            | Event::BootCounted { .. }
            | Event::ApprovalRecorded { .. }
            | Event::DeclineRecorded { .. }
            | Event::Declined { .. }
            | Event::Mission { .. }
            | Event::Voided { .. }
            | Event::CheckRequested { .. }
            | Event::CheckReported { .. }
            | Event::GateReported { .. }
            | Event::Queue { .. }
            | Event::Evidence { .. }
            | Event::MissionsRecorded { .. } => return None,
        })
    }
}

impl fmt::Display for StopCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StopCause::Latch(n) => write!(f, "latch {n}"),
            StopCause::ChainGap(n) => write!(f, "gap before outbox entry {n}"),
            StopCause::ChainBreak(n) => write!(f, "fork at outbox entry {n}"),
            StopCause::RootAct { number } => write!(f, "root act {number}"),
        }
    }
}
