//! Keys of the archive index. They lead from a number or id to the journal's leaf about it.
//!
//! A node writes the index beside the leaves when it applies an entry, and its API reads the index. `decide` never
//! reads it.

use redlatch_types::event::{AuthorizationRecord, Event, Origination};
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
    /// The event that a client's command has caused.
    Origin {
        /// The client.
        sender: SubjectId,
        /// The id that the client gave its command.
        event_id: EventId,
    },
    /// The last `StateRoot`, a leaf with the digest of the state.
    StateRoot,
    /// The activation of a committed change.
    Activated(TransactionId),
    /// An act of the offline root.
    RootAct(u64),
    /// The last rollback order for a transaction's effect.
    Rollback(TransactionId),
    /// An event of a mission.
    Mission {
        /// The mission.
        mission: MissionNumber,
        /// The number of the event in the mission.
        event_number: u64,
    },
    /// The end of a mission. The number counts the missions in the order in which they have ended.
    MissionEnd(u64),
    /// The freeze of a landing. One commit can have many intents.
    Candidate {
        /// The digest of the landing's candidate.
        candidate: Digest,
        /// The frozen intent.
        intent: IntentDigest,
    },
    /// A person's recorded decline. If the decline ends the intent, that end is a separate leaf under `Ended`.
    Decline {
        /// The declined intent.
        intent: IntentDigest,
        /// The digest of the person's name.
        person: Digest,
    },

    /// A result of a named check.
    CheckResult {
        /// The digest of the checked candidate.
        candidate: Digest,
        /// The digest of the receipt's envelope.
        receipt: Digest,
    },
    /// The last result of a release test.
    ReleaseTest {
        /// The mission of the release.
        mission: MissionNumber,
        /// The name of the test.
        test: Name,
    },
    /// The last verdict of a reviewer on a release.
    ReleaseReview {
        /// The mission of the release.
        mission: MissionNumber,
        /// The reviewer.
        reviewer: SubjectId,
    },
    /// The last statement of a person that this action was wrong.
    MarkedWrong(IntentDigest),
    /// A landing request.
    Requested(Digest),
    /// The end of a landing request.
    RequestEnded(Digest),
    /// The order to build a release.
    BuildOrder(Digest),
    /// A runner's statement that it has built a release.
    ReleaseBuild {
        /// The digest of the release's manifest.
        manifest: Digest,
        /// The runner.
        runner: SubjectId,
    },
}

impl IndexKey {
    /// The key's bytes: a tag and the identifier. Numbers are big-endian, so they sort.
    pub fn to_bytes(&self) -> Vec<u8> {
        let (tag, rest): (u8, Vec<u8>) = match self {
            IndexKey::Genesis => (1, Vec::new()),
            IndexKey::Tick(number) => (2, number.0.to_be_bytes().to_vec()),
            IndexKey::Frozen(digest) => (3, digest.0.0.to_vec()),
            IndexKey::Authorized(digest) => (4, digest.0.0.to_vec()),
            IndexKey::Capability(digest) => (5, digest.0.0.to_vec()),
            IndexKey::Prepared(digest) => (6, digest.0.0.to_vec()),
            IndexKey::Committed(digest) => (7, digest.0.0.to_vec()),
            IndexKey::Ended(digest) => (8, digest.0.0.to_vec()),
            IndexKey::Marker(number) => (9, number.0.to_be_bytes().to_vec()),
            IndexKey::Effect(digest) => (10, digest.0.0.to_vec()),
            IndexKey::Latch(number) => (11, number.0.to_be_bytes().to_vec()),
            IndexKey::Terminal(number) => (12, number.0.to_be_bytes().to_vec()),
            IndexKey::Origin { sender, event_id } => {
                let mut rest = event_id.0.0.to_vec();
                rest.extend_from_slice(sender.as_str().as_bytes());
                (13, rest)
            }
            IndexKey::StateRoot => (14, Vec::new()),
            IndexKey::Activated(digest) => (15, digest.0.0.to_vec()),
            IndexKey::RootAct(number) => (16, number.to_be_bytes().to_vec()),
            IndexKey::Rollback(digest) => (17, digest.0.0.to_vec()),
            IndexKey::Mission { mission, event_number } => {
                (18, [mission.0.to_be_bytes(), event_number.to_be_bytes()].concat())
            }
            IndexKey::MissionEnd(number) => (19, number.to_be_bytes().to_vec()),
            IndexKey::Candidate { candidate, intent } => (20, [candidate.0, intent.0.0].concat()),
            IndexKey::Decline { intent, person } => (21, [intent.0.0, person.0].concat()),

            IndexKey::CheckResult { candidate, receipt } => (22, [candidate.0, receipt.0].concat()),
            IndexKey::ReleaseTest { mission, test } => {
                (23, [&mission.0.to_be_bytes(), test.as_str().as_bytes()].concat())
            }
            IndexKey::ReleaseReview { mission, reviewer } => {
                (24, [&mission.0.to_be_bytes(), reviewer.as_str().as_bytes()].concat())
            }
            IndexKey::MarkedWrong(digest) => (25, digest.0.0.to_vec()),
            IndexKey::Requested(id) => (26, id.0.to_vec()),
            IndexKey::RequestEnded(id) => (27, id.0.to_vec()),
            IndexKey::BuildOrder(digest) => (28, digest.0.to_vec()),
            IndexKey::ReleaseBuild { manifest, runner } => (29, [&manifest.0[..], runner.as_str().as_bytes()].concat()),
        };
        let mut bytes = vec![tag];
        bytes.extend(rest);
        bytes
    }

    /// The keys under which `event` can be found.
    pub fn of(event: &Event) -> Vec<IndexKey> {
        match event {
            Event::Bootstrapped { .. } => vec![IndexKey::Genesis],
            Event::Ticked { tick: number, .. } => vec![IndexKey::Tick(*number)],
            Event::Frozen { digest, intent, origination, .. } => of_freeze(*digest, intent, origination.as_deref()),
            Event::Authorized { authorization } => of_decision(authorization),
            Event::Prepared { transaction_id: id, .. } => vec![IndexKey::Prepared(*id)],
            Event::Committed { marker } => of_marker(marker.transaction_id, marker.marker),
            Event::Aborted { intent_digest: intent, .. }
            | Event::Declined { intent_digest: intent, .. }
            | Event::Voided { intent_digest: intent, .. } => {
                vec![IndexKey::Ended(*intent)]
            }
            Event::DeclineRecorded { intent_digest: intent, person, .. } => vec![of_decline(*intent, person)],
            Event::Withdrawn { intent_digest: intent, origination } => {
                vec![IndexKey::Ended(*intent), of_command(origination)]
            }
            Event::EffectClaimed { transaction_id: id, .. }
            | Event::EffectReported { transaction_id: id, .. }
            | Event::EffectResolved { transaction_id: id, .. }
            | Event::EffectWithheld { transaction_id: id, .. } => vec![IndexKey::Effect(*id)],
            Event::RedLatched { receipt, .. } => vec![IndexKey::Latch(receipt.latch_epoch)],
            Event::SafetyCommitted { marker } => of_marker(marker.transaction_id, marker.marker),
            Event::RollbackOrdered { order } => {
                vec![IndexKey::Committed(order.transaction_id), IndexKey::Rollback(order.compensates)]
            }
            Event::SafetyTerminal { latch, .. } => vec![IndexKey::Terminal(*latch)],
            Event::StateRoot { .. } => vec![IndexKey::StateRoot],
            Event::ChallengeIssued { origination, .. }
            | Event::MissionsRecorded { origination, .. }
            | Event::CheckRequested { origination, .. } => {
                vec![of_command(origination)]
            }
            Event::Queue { record: event, origination } => of_request(event, origination.as_deref()),
            Event::CheckReported { receipt, envelope, .. } => vec![of_result(receipt, envelope)],
            Event::Mission { record: event } => of_mission(event),
            Event::Evidence { act, origination } => of_evidence(act, origination),
            Event::Activated { transaction_id: id, .. } => vec![IndexKey::Effect(*id), IndexKey::Activated(*id)],
            Event::RootActed { act, .. } => vec![IndexKey::RootAct(act.number)],
            Event::QuorumKeyActivated { .. }
            | Event::RedChained { .. }
            | Event::GrantRevoked { .. }
            | Event::GrantDemoted { .. }
            | Event::SafetyIntentStored { .. }
            | Event::SafetyPrepared { .. }
            | Event::LatchCommitting { .. }
            | Event::EpochPublished { .. }
            | Event::OutboxAcknowledged { .. }
            | Event::ConstitutionAmended { .. }
            | Event::GrantGiven { .. }
            | Event::SubjectChanged { .. }
            | Event::HumanKeyChanged { .. }
            | Event::RosterChanged { .. }
            | Event::QuorumKeyVoided { .. }
            | Event::StopsReset { .. }
            | Event::FeatureLevelRaised { .. }
            | Event::NodeRejoined { .. }
            | Event::StopPathProven { .. }
            | Event::BootCounted { .. }
            | Event::ApprovalRecorded { .. }
            | Event::RepositoryAdded { .. }
            | Event::GateReported { .. }
            | Event::HeadAdopted { .. }
            | Event::Refused { .. } => Vec::new(),
        }
    }
}

fn of_decision(body: &AuthorizationRecord) -> Vec<IndexKey> {
    vec![IndexKey::Authorized(body.decision.binding.intent_digest), IndexKey::Capability(body.capability_id)]
}

fn of_decline(intent: IntentDigest, person: &SubjectId) -> IndexKey {
    IndexKey::Decline { intent, person: Digest::of(person.as_str().as_bytes()) }
}

fn of_result(receipt: &GateReceipt, envelope: &Envelope) -> IndexKey {
    IndexKey::CheckResult { candidate: receipt.release_candidate_digest, receipt: envelope.digest() }
}

/// The keys under which an event of a mission can be found.
fn of_mission(event: &MissionEventRecord) -> Vec<IndexKey> {
    let mut keys = vec![IndexKey::Mission { mission: event.mission, event_number: event.event_number }];
    if let MissionBasis::Command(origination) = &event.basis {
        keys.push(of_command(origination));
    }
    if let MissionChange::Closed(packet) = &event.change {
        keys.push(IndexKey::MissionEnd(packet.end_number));
    }
    keys
}

/// The key of the client's command that an event answers.
fn of_command(origination: &Origination) -> IndexKey {
    IndexKey::Origin { sender: origination.subject_id.clone(), event_id: origination.event_id }
}

fn of_freeze(digest: IntentDigest, intent: &Intent, origination: Option<&Origination>) -> Vec<IndexKey> {
    let land = intent.payload.land();
    let candidate = land.map(|land| IndexKey::Candidate { candidate: land.candidate_digest(), intent: digest });
    [IndexKey::Frozen(digest)].into_iter().chain(origination.map(of_command)).chain(candidate).collect()
}

fn of_marker(id: TransactionId, marker: MarkerNumber) -> Vec<IndexKey> {
    vec![IndexKey::Committed(id), IndexKey::Marker(marker)]
}

fn of_evidence(act: &EvidenceAct, origination: &Origination) -> Vec<IndexKey> {
    let key_of_kind = match act {
        EvidenceAct::Gate { mission, receipt: it } => {
            IndexKey::ReleaseTest { mission: *mission, test: it.gate_id.clone() }
        }
        EvidenceAct::Review { mission, .. } => {
            IndexKey::ReleaseReview { mission: *mission, reviewer: origination.subject_id.clone() }
        }
        EvidenceAct::MarkWrong { intent, .. } => IndexKey::MarkedWrong(*intent),
        EvidenceAct::OrderBuild(it) => IndexKey::BuildOrder(it.digest()),
        EvidenceAct::Build(it) => {
            IndexKey::ReleaseBuild { manifest: it.digest(), runner: origination.subject_id.clone() }
        }
        EvidenceAct::FailBuild { .. }
        | EvidenceAct::Request(_)
        | EvidenceAct::Measure(_)
        | EvidenceAct::Seal { .. }
        | EvidenceAct::Reveal { .. } => {
            return vec![of_command(origination)];
        }
    };
    vec![of_command(origination), key_of_kind]
}

fn of_request(event: &QueueEvent, origination: Option<&Origination>) -> Vec<IndexKey> {
    let key_of_kind = match event.change {
        QueueChange::Requested(_) => Some(IndexKey::Requested(event.request_id)),
        QueueChange::Ended(_) => Some(IndexKey::RequestEnded(event.request_id)),
        QueueChange::Built { .. }
        | QueueChange::Dropped(_)
        | QueueChange::Repeated { .. }
        | QueueChange::OnForge(_)
        | QueueChange::Listed(_)
        | QueueChange::Stacked(_)
        | QueueChange::ReviewKept(_)
        | QueueChange::TooLarge { .. }
        | QueueChange::MovedToFront => None,
    };
    event
        .ended_intents
        .iter()
        .copied()
        .map(IndexKey::Ended)
        .chain(key_of_kind)
        .chain(origination.map(of_command))
        .collect()
}
