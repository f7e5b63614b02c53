//! Events, and the replies to commands. An accepted command adds events to the journal, a Merkle
//! tree.
//!
//! A leaf of the tree is the canonical CBOR of one [`Event`]. It contains the signed records that
//! it is based on, so that a replay can repeat every check from the leaves alone. It also contains
//! everything that the state machine needs to apply the event.
//!
//! This module also classifies the events: by who must sign the journal's head after them, and by whether they change
//! the *governance* (roster, constitution, keys and epochs), which processes outside the cluster must follow.

use std::fmt;

use minicbor::{Decode, Encode};

use crate::bytes::{Bytes, Digest, PublicKey};
use crate::ids::{
    AutonomyEpoch, CapabilityId, ChallengeId, EventId, GrantId, GroundNumber, IntentDigest, KeyEpoch, LatchNumber,
    MarkerNumber, OutboxEpoch, RosterEpoch, SubjectId, TickNumber, TransactionId,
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
pub use reply::{Accepted, Reply};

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

/// Why a scope is frozen.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum GroundCause {
    /// A latched RED freezes the scopes of its mandate.
    #[n(1)]
    Latch(#[n(0)] LatchNumber),
    /// A RED arrived before its predecessors.
    #[n(2)]
    ChainGap(#[n(0)] OutboxEpoch),
    /// Two signed REDs contradict each other: they cannot be in one chain.
    #[n(3)]
    ChainBreak(#[n(0)] OutboxEpoch),
    /// The offline root replaced pins. Everything stays frozen until a reset.
    #[n(4)]
    RootAct(#[n(0)] u64),
}

/// One stop: it says which scopes are frozen, and why. It lasts until persons name it in a reset.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Ground {
    /// Number of the stop.
    #[n(0)]
    pub number: GroundNumber,
    /// The frozen scopes, ascending.
    #[n(1)]
    pub scopes: Vec<RedScope>,
    /// Why they are frozen.
    #[n(2)]
    pub cause: GroundCause,
}

/// Where a RED (signed stop) fits into the sentinel's numbered chain of REDs. The *watermark* is
/// the last RED without a gap before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(index_only)]
pub enum ChainPlace {
    /// It follows the watermark, which moves to it.
    #[n(1)]
    Next,
    /// Its predecessors are missing. The watermark does not move.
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
    Bootstrapped(#[n(0)] Box<Genesis>, #[n(1)] Envelope),
    /// State time moved forward. Contains the tick's number, the new state time and the nodes' clock readings.
    #[n(2)]
    Ticked(#[n(0)] TickNumber, #[n(1)] u64, #[n(2)] Vec<Envelope>),
    /// The quorum has a new key. Contains its epoch, the group key, the digest of its public key package and the
    /// verifiers' confirmations.
    #[n(3)]
    QuorumKeyActivated(#[n(0)] KeyEpoch, #[n(1)] PublicKey, #[n(2)] Digest, #[n(3)] Vec<Envelope>),
    /// The intent is frozen. From now on verifiers and sentinel may sign statements about it. The number is the state
    /// time of this event. The origination is absent if the journal has frozen a waiting revocation again.
    #[n(4)]
    Frozen(#[n(0)] IntentDigest, #[n(1)] u64, #[n(2)] Box<Intent>, #[n(3)] Option<Box<Origination>>),
    /// An authority has decided, and the capability is issued.
    #[n(5)]
    Authorized(#[n(0)] Box<Authorized>),
    /// The capability is used up and the transaction is stored. No effect is visible yet.
    #[n(6)]
    Prepared(#[n(0)] TransactionId, #[n(1)] Box<PositiveTransaction>),
    /// The commit marker: the executor may now claim the effect.
    #[n(7)]
    Committed(#[n(0)] Box<CommitMarker>),
    /// The transaction ended without an effect.
    #[n(8)]
    Aborted(#[n(0)] TransactionId, #[n(1)] IntentDigest, #[n(2)] AbortReason),
    /// The proposer withdrew the intent.
    #[n(9)]
    Withdrawn(#[n(0)] IntentDigest, #[n(1)] Box<Origination>),
    /// The executor has claimed the effect and is about to carry it out. The digest is the effect's key.
    #[n(10)]
    EffectClaimed(#[n(0)] TransactionId, #[n(1)] MarkerNumber, #[n(2)] Digest, #[n(3)] Envelope),
    /// The executor reported the outcome. The bytes are the resource's head that it observed.
    #[n(11)]
    EffectReported(#[n(0)] TransactionId, #[n(1)] OutcomeKind, #[n(2)] Bytes, #[n(3)] Envelope),
    /// A latch came before the claim. The effect was not made, so there is nothing to undo.
    #[n(12)]
    EffectWithheld(#[n(0)] TransactionId, #[n(1)] MarkerNumber),
    /// A RED is latched. From now on nothing positive happens in its scope.
    #[n(13)]
    RedLatched(#[n(0)] Box<RedLatchReceipt>, #[n(1)] ChainPlace, #[n(2)] Ground, #[n(3)] Envelope),
    /// The missing predecessors of an early RED have arrived, so the watermark moves to it.
    #[n(14)]
    RedChained(#[n(0)] OutboxEpoch, #[n(1)] Digest),
    /// A stop revoked a grant in its mandate's scope.
    #[n(15)]
    GrantRevoked(#[n(0)] GrantId),
    /// A stop lowered a grant in its mandate's scope by one tier. Contains the old id and the new
    /// grant.
    #[n(25)]
    GrantDemoted(#[n(0)] GrantId, #[n(1)] Box<AutonomyGrant>),
    /// An attempt to carry out a stop is stored.
    #[n(16)]
    SafetyIntentStored(#[n(0)] Box<SafetyActionIntent>),
    /// A safety transaction is prepared. No effect is visible yet.
    #[n(17)]
    SafetyPrepared(#[n(0)] TransactionId, #[n(1)] Box<SafetyCapability>, #[n(2)] Envelope),
    /// This transaction, and no other, has claimed the latch.
    #[n(18)]
    LatchCommitting(#[n(0)] LatchNumber, #[n(1)] TransactionId),
    /// The commit marker of a stop. It is in the same Raft entry as the claim of the latch.
    #[n(19)]
    SafetyCommitted(#[n(0)] Box<SafetyMarker>),
    /// The next autonomy epoch is in force. It is in the same Raft entry as the marker.
    #[n(20)]
    EpochPublished(#[n(0)] Box<EpochRecord>),
    /// The stop is finished.
    #[n(21)]
    SafetyTerminal(#[n(0)] LatchNumber, #[n(1)] TransactionId),
    /// The sentinel knows that the stop is finished.
    #[n(22)]
    OutboxAcknowledged(#[n(0)] LatchNumber, #[n(1)] Envelope),
    /// A command of an enrolled subject was refused. Kept for audits. The digest is that of the command's signed
    /// record.
    #[n(23)]
    Refused(#[n(0)] SubjectId, #[n(1)] Refusal, #[n(2)] Digest),
    /// Digest of the state after all previous events.
    #[n(24)]
    StateRoot(#[n(0)] StateRoot),
    /// A person may now be asked to approve an intent.
    #[n(26)]
    ChallengeIssued(#[n(0)] ChallengeId, #[n(1)] Box<ApprovalChallenge>, #[n(2)] Box<Origination>),
    /// A committed change of the organism is in force. The change itself follows in the same entry.
    #[n(27)]
    Activated(#[n(0)] TransactionId, #[n(1)] MarkerNumber, #[n(2)] Box<AutonomyActivationReceipt>),
    /// This constitution is now in force.
    #[n(28)]
    ConstitutionAmended(#[n(0)] Box<Constitution>),
    /// This grant is now in force. If the event has a grant id, the new grant replaces the grant with that id.
    #[n(29)]
    GrantGiven(#[n(0)] Option<GrantId>, #[n(1)] Box<AutonomyGrant>),
    /// This subject is enrolled, changed or revoked.
    #[n(30)]
    SubjectChanged(#[n(0)] Box<ClientIdentity>),
    /// This key of a person is enrolled, changed or revoked.
    #[n(31)]
    HumanKeyChanged(#[n(0)] Box<EnrolledKey>),
    /// This roster is now in force.
    #[n(32)]
    RosterChanged(#[n(0)] Box<Roster>),
    /// The quorum's key is void. The verifiers must confirm a new one.
    #[n(33)]
    QuorumKeyVoided(#[n(0)] KeyEpoch),
    /// A reset ended these stops.
    #[n(34)]
    GroundsReset(#[n(0)] Vec<GroundNumber>),
    /// The offline root acted. There is no stop if the act only added builds.
    #[n(35)]
    RootActed(#[n(0)] Box<RootAct>, #[n(1)] Option<Ground>, #[n(2)] Envelope),
    /// Commands of this feature level are allowed.
    #[n(36)]
    FeatureLevelRaised(#[n(0)] u64, #[n(1)] Vec<Envelope>),
    /// A person decided the outcome of an effect that the executor could not determine.
    #[n(37)]
    EffectResolved(#[n(0)] TransactionId, #[n(1)] OutcomeKind, #[n(2)] Bytes),
    /// A node that lost its disk has returned.
    #[n(38)]
    NodeRejoined(#[n(0)] Box<Roster>, #[n(1)] Envelope),
    /// The stop path is proven. The first number is the state time that the test pulse names; the
    /// second is the state time of this event. Contains the sentinel's pulse and the actuator's
    /// statement that it stored the pulse.
    #[n(39)]
    StopPathProven(#[n(0)] u64, #[n(1)] u64, #[n(2)] Envelope, #[n(3)] Envelope),
    /// A stop orders the rollback of a committed effect. The executor reports its outcome like that
    /// of any effect.
    #[n(40)]
    RollbackOrdered(#[n(0)] Box<RollbackOrder>),
    /// A verifier has started. The journal keeps the boot's number even if the verifier's disk loses it.
    #[n(41)]
    BootCounted(#[n(0)] Box<BootClaim>, #[n(1)] Envelope),
    /// A person approved the intent. The approval counts until the intent is decided or ends.
    #[n(42)]
    ApprovalRecorded(#[n(0)] IntentDigest, #[n(1)] SubjectId, #[n(2)] Box<HumanApproval>),
    /// A person declined the intent. Their approval of it no longer counts.
    #[n(43)]
    DeclineRecorded(#[n(0)] IntentDigest, #[n(1)] SubjectId, #[n(2)] Box<HumanDecline>),
    /// The intent ended, because too few persons remain who could approve it. Names the person who
    /// declined last, and their reason.
    #[n(44)]
    Declined(#[n(0)] IntentDigest, #[n(1)] SubjectId, #[n(2)] Text),
    /// A mission changed.
    #[n(45)]
    Mission(#[n(0)] Box<MissionEventRecord>),
    /// An operator has confirmed the export of the records of this many missions, counted in the order in which they
    /// ended.
    #[n(46)]
    MissionsRecorded(#[n(0)] u64, #[n(1)] Box<Origination>),
    /// The intent ended, because the activation of this transaction has ended its epoch.
    #[n(47)]
    Voided(#[n(0)] IntentDigest, #[n(1)] TransactionId),
    /// Persons have added a repository.
    #[n(48)]
    RepositoryAdded(#[n(0)] Box<AddedRepository>),
    /// A proposer has asked for a named check.
    #[n(49)]
    CheckRequested(#[n(0)] Box<CheckAssignment>, #[n(1)] Box<Origination>),
    /// This runner has reported how a named check ended.
    #[n(50)]
    CheckReported(#[n(0)] SubjectId, #[n(1)] Box<GateReceipt>, #[n(2)] Envelope),
    /// A gate has reported what it has seen of its repository.
    #[n(51)]
    GateReported(#[n(0)] Box<GateReport>, #[n(1)] Envelope),
    /// Persons have accepted that a ref has moved without its gate.
    #[n(52)]
    HeadAdopted(#[n(0)] Box<LandPayload>),
    /// A client has recorded evidence, or has asked for it.
    #[n(53)]
    Evidence(#[n(0)] Box<EvidenceAct>, #[n(1)] Box<Origination>),
    /// A landing request has changed. The origination is absent if no client command caused the change, as can happen
    /// when a request ends.
    #[n(54)]
    Queue(#[n(0)] Box<QueueEvent>, #[n(1)] Option<Box<Origination>>),
}

/// Body of [`Event::Authorized`].
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Authorized {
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
    pub basis: Basis,
    /// The verifiers' confirmations, if persons have approved a change. Not encoded if empty.
    #[n(6)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub confirmations: Vec<Envelope>,
}

/// The evidence for a decision. Exactly one variant applies.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum Basis {
    /// The verifiers decided by their votes.
    #[n(1)]
    Quorum(#[n(0)] Box<QuorumBasis>),
    /// Persons decided. Contains the decision, and the approvals in the order of its approvers.
    #[n(2)]
    Human(#[n(0)] Box<HumanDecision>, #[n(1)] Vec<HumanApproval>),
    /// Policy clauses decided. Contains the decision and the gate receipts.
    #[n(3)]
    Policy(#[n(0)] Box<PolicyDecision>, #[n(1)] Vec<Envelope>),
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

impl Authorized {
    /// The quorum's evidence, or `None` if the quorum did not decide.
    pub fn quorum(&self) -> Option<&QuorumBasis> {
        match &self.basis {
            Basis::Quorum(basis) => Some(basis),
            Basis::Human(..) | Basis::Policy(..) => None,
        }
    }

    /// The votes. Empty if the quorum did not decide.
    pub fn votes(&self) -> &[Envelope] {
        self.quorum().map_or(&[], |basis| &basis.votes)
    }
}

/// How nodes and witnesses treat an event when they sign a head.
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
    /// It only records something, and no party waits for its receipt. So the nodes need not sign a head after it.
    WithoutHead,
}

/// A change of the governance that processes outside the cluster follow.
#[derive(Clone, Copy)]
pub(crate) enum GovernanceChange<'a> {
    /// This roster is in force.
    Roster(&'a Roster),
    /// This constitution is in force.
    Constitution(&'a Constitution),
    /// The quorum has this key, with the digest of its public key package.
    KeyActivated(KeyEpoch, PublicKey, Digest),
    /// The quorum's key of this epoch is void.
    KeyVoided(KeyEpoch),
    /// This autonomy epoch is in force.
    Epoch(AutonomyEpoch),
    /// The offline root signed this act.
    RootAct(&'a RootAct, &'a Envelope),
    /// This subject has this admission.
    Subject(&'a ClientIdentity, &'a TlsAdmission),
    /// Persons have added this repository.
    Repository(&'a AddedRepository),
}

impl Event {
    /// A short, stable name for lists and logs.
    pub fn word(&self) -> &'static str {
        self.into()
    }

    /// Whether the nodes sign a head after the entry that contains this event.
    pub fn needs_head(&self) -> bool {
        self.signing_class() != SigningClass::WithoutHead
    }

    /// Whether the event is positive, which means that it permits something. While a node has received a RED that the
    /// journal has not latched yet, the node does not cosign a positive event.
    pub fn is_positive_marker(&self) -> bool {
        self.signing_class() == SigningClass::Positive
    }

    /// Whether a receipt of this event needs the witnesses' cosignatures. Nodes alone cannot prove
    /// an event that permits something.
    pub fn needs_witnesses(&self) -> bool {
        self.is_positive_marker() || self.widens_trust()
    }

    /// Whether a party may do more after this event, or is trusted more.
    pub fn widens_trust(&self) -> bool {
        self.signing_class() == SigningClass::WidensTrust
    }

    /// Whether the event belongs to a stop. Nodes always cosign a head over such an event, even
    /// while they have a RED that the journal has not latched yet.
    pub fn is_stop(&self) -> bool {
        self.signing_class() == SigningClass::Stop
    }

    /// Classifies the event. A change of a subject or of a person's key widens trust, unless it is a revocation.
    fn signing_class(&self) -> SigningClass {
        match self {
            Event::Committed(..)
            | Event::QuorumKeyActivated(..)
            | Event::EffectClaimed(..)
            | Event::Activated(..)
            | Event::FeatureLevelRaised(..) => SigningClass::Positive,
            Event::Mission(event) if event.change.is_positive() => SigningClass::Positive,
            Event::SubjectChanged(it) if it.revoked_at.is_none() => SigningClass::WidensTrust,
            Event::HumanKeyChanged(it) if it.revoked_at.is_none() => SigningClass::WidensTrust,
            Event::GrantGiven(..)
            | Event::GroundsReset(..)
            | Event::RosterChanged(..)
            | Event::NodeRejoined(..)
            | Event::RepositoryAdded(..)
            | Event::ConstitutionAmended(..) => SigningClass::WidensTrust,
            Event::RedLatched(..)
            | Event::GrantRevoked(..)
            | Event::GrantDemoted(..)
            | Event::SafetyIntentStored(..)
            | Event::SafetyPrepared(..)
            | Event::LatchCommitting(..)
            | Event::SafetyCommitted(..)
            | Event::EpochPublished(..)
            | Event::SafetyTerminal(..)
            | Event::OutboxAcknowledged(..)
            | Event::RootActed(..)
            | Event::RollbackOrdered(..) => SigningClass::Stop,
            Event::Withdrawn(..) | Event::Aborted(..) | Event::Refused(..) | Event::RedChained(..) => {
                SigningClass::WithoutHead
            }
            Event::Bootstrapped(..)
            | Event::Ticked(..)
            | Event::Frozen(..)
            | Event::Authorized(..)
            | Event::Prepared(..)
            | Event::EffectReported(..)
            | Event::EffectWithheld(..)
            | Event::StateRoot(..)
            | Event::ChallengeIssued(..)
            | Event::SubjectChanged(..)
            | Event::HumanKeyChanged(..)
            | Event::QuorumKeyVoided(..)
            | Event::EffectResolved(..)
            | Event::HeadAdopted(..)
            | Event::StopPathProven(..)
            | Event::BootCounted(..)
            | Event::ApprovalRecorded(..)
            | Event::DeclineRecorded(..)
            | Event::Declined(..)
            | Event::Mission(..)
            | Event::Voided(..)
            | Event::CheckRequested(..)
            | Event::CheckReported(..)
            | Event::GateReported(..)
            | Event::Queue(..)
            | Event::Evidence(..)
            | Event::MissionsRecorded(..) => SigningClass::Record,
        }
    }

    /// The roster that this event puts into force, if any.
    pub fn roster(&self) -> Option<&Roster> {
        match self.governance_change()? {
            GovernanceChange::Roster(roster) => Some(roster),
            GovernanceChange::RootAct(act, _) => Some(&act.roster),
            GovernanceChange::Constitution(_)
            | GovernanceChange::KeyActivated(..)
            | GovernanceChange::KeyVoided(_)
            | GovernanceChange::Subject(..)
            | GovernanceChange::Repository(_)
            | GovernanceChange::Epoch(_) => None,
        }
    }

    /// The recovery that begins a new history with this event, if any.
    pub fn recovery(&self) -> Option<&JournalRecovery> {
        let GovernanceChange::RootAct(act, _) = self.governance_change()? else {
            return None;
        };
        act.recovery.as_ref()
    }

    /// Returns what the event changes for processes outside the cluster, or `None` if it changes nothing for them. A
    /// change of a subject counts only if the subject has an admission.
    pub(crate) fn governance_change(&self) -> Option<GovernanceChange<'_>> {
        Some(match self {
            Event::RosterChanged(roster) | Event::NodeRejoined(roster, _) => GovernanceChange::Roster(roster),
            Event::ConstitutionAmended(it) => GovernanceChange::Constitution(it),
            Event::QuorumKeyActivated(epoch, key, package, _) => GovernanceChange::KeyActivated(*epoch, *key, *package),
            Event::QuorumKeyVoided(epoch) => GovernanceChange::KeyVoided(*epoch),
            Event::EpochPublished(epoch) => GovernanceChange::Epoch(epoch.autonomy_epoch),
            Event::RootActed(act, _, envelope) => GovernanceChange::RootAct(act, envelope),
            Event::SubjectChanged(it) => GovernanceChange::Subject(it, it.admission.as_ref()?),
            Event::RepositoryAdded(it) => GovernanceChange::Repository(it),
            Event::Bootstrapped(..)
            | Event::Ticked(..)
            | Event::Frozen(..)
            | Event::Authorized(..)
            | Event::Prepared(..)
            | Event::Committed(..)
            | Event::Aborted(..)
            | Event::Withdrawn(..)
            | Event::EffectClaimed(..)
            | Event::EffectReported(..)
            | Event::EffectWithheld(..)
            | Event::RedLatched(..)
            | Event::RedChained(..)
            | Event::GrantRevoked(..)
            | Event::GrantDemoted(..)
            | Event::SafetyIntentStored(..)
            | Event::SafetyPrepared(..)
            | Event::LatchCommitting(..)
            | Event::SafetyCommitted(..)
            | Event::SafetyTerminal(..)
            | Event::OutboxAcknowledged(..)
            | Event::Refused(..)
            | Event::StateRoot(..)
            | Event::ChallengeIssued(..)
            | Event::Activated(..)
            | Event::GrantGiven(..)
            | Event::HumanKeyChanged(..)
            | Event::GroundsReset(..)
            | Event::FeatureLevelRaised(..)
            | Event::EffectResolved(..)
            | Event::HeadAdopted(..)
            | Event::StopPathProven(..)
            | Event::RollbackOrdered(..)
            | Event::BootCounted(..)
            | Event::ApprovalRecorded(..)
            | Event::DeclineRecorded(..)
            | Event::Declined(..)
            | Event::Mission(..)
            | Event::Voided(..)
            | Event::CheckRequested(..)
            | Event::CheckReported(..)
            | Event::GateReported(..)
            | Event::Queue(..)
            | Event::Evidence(..)
            | Event::MissionsRecorded(..) => return None,
        })
    }
}

impl fmt::Display for GroundCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            GroundCause::Latch(n) => write!(f, "latch {n}"),
            GroundCause::ChainGap(n) => write!(f, "gap before outbox entry {n}"),
            GroundCause::ChainBreak(n) => write!(f, "fork at outbox entry {n}"),
            GroundCause::RootAct(n) => write!(f, "root act {n}"),
        }
    }
}
