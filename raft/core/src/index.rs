//! Keys of the archive index. They lead from a number or id to the journal's leaf about it.
//!
//! A node writes the index beside the leaves when it applies an entry, and its API reads the index. `decide` never
//! reads it.

use redlatch_types::event::{Authorized, Event, Origination};
use redlatch_types::records::{
    EvidenceAct, GateReceipt, Intent, MissionBasis, MissionChange, MissionEventRecord, QueueChange, QueueEvent,
};
use redlatch_types::{
    CapabilityId, Digest, Envelope, EventId, IntentDigest, LatchNumber, MarkerNumber, MissionNumber, Name, SubjectId,
    TickNumber, TransactionId,
};

/// A key under which a leaf can be found.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum IndexKey {
    /// The genesis.
    Genesis,
    /// A tick.
    Tick(TickNumber),
    /// The freeze of an intent.
    Frozen(IntentDigest),
    /// The decision on an intent.
    Authorized(IntentDigest),
    /// An issued capability.
    Capability(CapabilityId),
    /// PREPARE of a transaction.
    Prepared(TransactionId),
    /// The marker of a transaction, or the order of a rollback.
    Committed(TransactionId),
    /// The abort or withdrawal of an intent.
    Ended(IntentDigest),
    /// A marker by number.
    Marker(MarkerNumber),
    /// The last event about a transaction's effect.
    Effect(TransactionId),
    /// A latch.
    Latch(LatchNumber),
    /// The end of a latch.
    Terminal(LatchNumber),
    /// The event that a client's command has caused, by the sender and the command's event id.
    Origin(SubjectId, EventId),
    /// The last `StateRoot`, a leaf with the digest of the state.
    StateRoot,
    /// The activation of a committed change.
    Activated(TransactionId),
    /// An act of the offline root.
    RootAct(u64),
    /// The last rollback order for a transaction's effect.
    Rollback(TransactionId),
    /// An event of a mission, by its number in the mission.
    Mission(MissionNumber, u64),
    /// The end of a mission. The number counts the missions in the order in which they have ended.
    MissionEnd(u64),
    /// The freeze of a landing, by the digest of its candidate. One commit can have many intents.
    Candidate(Digest, IntentDigest),
    /// A person's recorded decline, by the intent and the digest of the person's name. If the decline ends the intent,
    /// that end is a separate leaf under `Ended`.
    Decline(IntentDigest, Digest),

    /// A result of a named check, by the digest of its candidate and of the receipt.
    CheckResult(Digest, Digest),
    /// The last result of a gate of this mission's release.
    ReleaseGate(MissionNumber, Name),
    /// The last verdict of a reviewer on this mission's release.
    ReleaseReview(MissionNumber, SubjectId),
    /// The last statement of a person that this action was wrong.
    MarkedWrong(IntentDigest),
    /// A landing request.
    Requested(Digest),
    /// The end of a landing request.
    RequestEnded(Digest),
    /// The order to build a release.
    BuildOrder(Digest),
    /// A runner's statement that it has built the manifest with this digest.
    ReleaseBuild(Digest, SubjectId),
}

impl IndexKey {
    /// The key's bytes: a tag and the identifier. Numbers are big-endian, so they sort.
    pub fn to_bytes(&self) -> Vec<u8> {
        let (tag, rest): (u8, Vec<u8>) = match self {
            IndexKey::Genesis => (1, Vec::new()),
            IndexKey::Tick(n) => (2, n.0.to_be_bytes().to_vec()),
            IndexKey::Frozen(d) => (3, d.0.0.to_vec()),
            IndexKey::Authorized(d) => (4, d.0.0.to_vec()),
            IndexKey::Capability(d) => (5, d.0.0.to_vec()),
            IndexKey::Prepared(d) => (6, d.0.0.to_vec()),
            IndexKey::Committed(d) => (7, d.0.0.to_vec()),
            IndexKey::Ended(d) => (8, d.0.0.to_vec()),
            IndexKey::Marker(n) => (9, n.0.to_be_bytes().to_vec()),
            IndexKey::Effect(d) => (10, d.0.0.to_vec()),
            IndexKey::Latch(n) => (11, n.0.to_be_bytes().to_vec()),
            IndexKey::Terminal(n) => (12, n.0.to_be_bytes().to_vec()),
            IndexKey::Origin(subject, event) => {
                let mut rest = event.0.0.to_vec();
                rest.extend_from_slice(subject.as_str().as_bytes());
                (13, rest)
            }
            IndexKey::StateRoot => (14, Vec::new()),
            IndexKey::Activated(d) => (15, d.0.0.to_vec()),
            IndexKey::RootAct(n) => (16, n.to_be_bytes().to_vec()),
            IndexKey::Rollback(d) => (17, d.0.0.to_vec()),
            IndexKey::Mission(n, head) => (18, [n.0.to_be_bytes(), head.to_be_bytes()].concat()),
            IndexKey::MissionEnd(n) => (19, n.to_be_bytes().to_vec()),
            IndexKey::Candidate(candidate, intent) => (20, [candidate.0, intent.0.0].concat()),
            IndexKey::Decline(intent, person) => (21, [intent.0.0, person.0].concat()),

            IndexKey::CheckResult(candidate, receipt) => (22, [candidate.0, receipt.0].concat()),
            IndexKey::ReleaseGate(n, it) => (23, [&n.0.to_be_bytes(), it.as_str().as_bytes()].concat()),
            IndexKey::ReleaseReview(n, it) => (24, [&n.0.to_be_bytes(), it.as_str().as_bytes()].concat()),
            IndexKey::MarkedWrong(d) => (25, d.0.0.to_vec()),
            IndexKey::Requested(id) => (26, id.0.to_vec()),
            IndexKey::RequestEnded(id) => (27, id.0.to_vec()),
            IndexKey::BuildOrder(d) => (28, d.0.to_vec()),
            IndexKey::ReleaseBuild(d, it) => (29, [&d.0[..], it.as_str().as_bytes()].concat()),
        };
        let mut bytes = vec![tag];
        bytes.extend(rest);
        bytes
    }

    /// The keys under which `event` can be found.
    pub fn of(event: &Event) -> Vec<IndexKey> {
        match event {
            Event::Bootstrapped(..) => vec![IndexKey::Genesis],
            Event::Ticked(n, ..) => vec![IndexKey::Tick(*n)],
            Event::Frozen(d, _, intent, o) => of_freeze(*d, intent, o.as_deref()),
            Event::Authorized(a) => of_decision(a),
            Event::Prepared(id, _) => vec![IndexKey::Prepared(*id)],
            Event::Committed(m) => of_marker(m.transaction_id, m.marker),
            Event::Aborted(_, intent, _) | Event::Declined(intent, ..) | Event::Voided(intent, _) => {
                vec![IndexKey::Ended(*intent)]
            }
            Event::DeclineRecorded(intent, person, _) => vec![of_decline(*intent, person)],
            Event::Withdrawn(intent, o) => vec![IndexKey::Ended(*intent), origin(o)],
            Event::EffectClaimed(id, ..)
            | Event::EffectReported(id, ..)
            | Event::EffectResolved(id, ..)
            | Event::EffectWithheld(id, ..) => vec![IndexKey::Effect(*id)],
            Event::RedLatched(receipt, ..) => vec![IndexKey::Latch(receipt.latch_epoch)],
            Event::SafetyCommitted(m) => of_marker(m.transaction_id, m.marker),
            Event::RollbackOrdered(order) => {
                vec![IndexKey::Committed(order.transaction_id), IndexKey::Rollback(order.compensates)]
            }
            Event::SafetyTerminal(latch, _) => vec![IndexKey::Terminal(*latch)],
            Event::StateRoot(_) => vec![IndexKey::StateRoot],
            Event::ChallengeIssued(.., o) | Event::MissionsRecorded(_, o) | Event::CheckRequested(_, o) => {
                vec![origin(o)]
            }
            Event::Queue(event, o) => of_request(event, o.as_deref()),
            Event::CheckReported(_, receipt, envelope) => vec![of_result(receipt, envelope)],
            Event::Mission(event) => of_mission(event),
            Event::Evidence(act, o) => of_evidence(act, o),
            Event::Activated(id, ..) => vec![IndexKey::Effect(*id), IndexKey::Activated(*id)],
            Event::RootActed(act, ..) => vec![IndexKey::RootAct(act.number)],
            Event::QuorumKeyActivated(..)
            | Event::RedChained(..)
            | Event::GrantRevoked(..)
            | Event::GrantDemoted(..)
            | Event::SafetyIntentStored(..)
            | Event::SafetyPrepared(..)
            | Event::LatchCommitting(..)
            | Event::EpochPublished(..)
            | Event::OutboxAcknowledged(..)
            | Event::ConstitutionAmended(..)
            | Event::GrantGiven(..)
            | Event::SubjectChanged(..)
            | Event::HumanKeyChanged(..)
            | Event::RosterChanged(..)
            | Event::QuorumKeyVoided(..)
            | Event::GroundsReset(..)
            | Event::FeatureLevelRaised(..)
            | Event::NodeRejoined(..)
            | Event::StopPathProven(..)
            | Event::BootCounted(..)
            | Event::ApprovalRecorded(..)
            | Event::RepositoryAdded(..)
            | Event::GateReported(..)
            | Event::HeadAdopted(..)
            | Event::Refused(..) => Vec::new(),
        }
    }
}

fn of_decision(body: &Authorized) -> Vec<IndexKey> {
    vec![IndexKey::Authorized(body.decision.binding.intent_digest), IndexKey::Capability(body.capability_id)]
}

fn of_decline(intent: IntentDigest, person: &SubjectId) -> IndexKey {
    IndexKey::Decline(intent, Digest::of(person.as_str().as_bytes()))
}

fn of_result(receipt: &GateReceipt, envelope: &Envelope) -> IndexKey {
    IndexKey::CheckResult(receipt.release_candidate_digest, envelope.digest())
}

/// The keys under which an event of a mission can be found.
fn of_mission(event: &MissionEventRecord) -> Vec<IndexKey> {
    let mut keys = vec![IndexKey::Mission(event.mission, event.head)];
    if let MissionBasis::Command(o) = &event.basis {
        keys.push(origin(o));
    }
    if let MissionChange::Closed(packet) = &event.change {
        keys.push(IndexKey::MissionEnd(packet.end_number));
    }
    keys
}

/// The key of the client's command that an event answers.
fn origin(origination: &Origination) -> IndexKey {
    IndexKey::Origin(origination.subject_id.clone(), origination.event_id)
}

fn of_freeze(digest: IntentDigest, intent: &Intent, by: Option<&Origination>) -> Vec<IndexKey> {
    let land = intent.payload.land();
    let candidate = land.map(|it| IndexKey::Candidate(it.candidate_digest(), digest));
    [IndexKey::Frozen(digest)].into_iter().chain(by.map(origin)).chain(candidate).collect()
}

fn of_marker(id: TransactionId, marker: MarkerNumber) -> Vec<IndexKey> {
    vec![IndexKey::Committed(id), IndexKey::Marker(marker)]
}

fn of_evidence(act: &EvidenceAct, by: &Origination) -> Vec<IndexKey> {
    let key_of_kind = match act {
        EvidenceAct::Gate(mission, it) => IndexKey::ReleaseGate(*mission, it.gate_id.clone()),
        EvidenceAct::Review(mission, ..) => IndexKey::ReleaseReview(*mission, by.subject_id.clone()),
        EvidenceAct::MarkWrong(intent, ..) => IndexKey::MarkedWrong(*intent),
        EvidenceAct::OrderBuild(it) => IndexKey::BuildOrder(it.digest()),
        EvidenceAct::Build(it) => IndexKey::ReleaseBuild(it.digest(), by.subject_id.clone()),
        EvidenceAct::FailBuild(..)
        | EvidenceAct::Request(_)
        | EvidenceAct::Measure(_)
        | EvidenceAct::Seal(..)
        | EvidenceAct::Reveal(..) => {
            return vec![origin(by)];
        }
    };
    vec![origin(by), key_of_kind]
}

fn of_request(event: &QueueEvent, by: Option<&Origination>) -> Vec<IndexKey> {
    let key_of_kind = match event.change {
        QueueChange::Requested(_) => Some(IndexKey::Requested(event.request_id)),
        QueueChange::Ended(_) => Some(IndexKey::RequestEnded(event.request_id)),
        QueueChange::Built(..)
        | QueueChange::Dropped(_)
        | QueueChange::Repeated(_)
        | QueueChange::OnForge(_)
        | QueueChange::Listed(_)
        | QueueChange::Stacked(_)
        | QueueChange::ReviewKept(_)
        | QueueChange::TooLarge(..)
        | QueueChange::MovedToFront => None,
    };
    event.ended_intents.iter().copied().map(IndexKey::Ended).chain(key_of_kind).chain(by.map(origin)).collect()
}
