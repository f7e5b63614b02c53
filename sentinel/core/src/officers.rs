//! Officers: the enrolled operators and persons who may order a stop, as far as the journal has
//! proven their enrolment.
//!
//! ```text
//!   genesis ─▶ subjects ──SubjectChanged, proven──▶ enrolled · another key · revoked
//! ```
//!
//! Leaves can arrive out of order, because the proof of an enrolment waits for witnesses and that of a
//! revocation does not. So of all proven leaves about a subject, only the leaf with the highest position
//! counts, and an older leaf never enrols a revoked subject again.
//!
//! The sentinel checks an order against this list, without asking a node. So a stop can be ordered while
//! the whole cluster is down.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};
use redlatch_types::event::Event;
use redlatch_types::proven::ProvenEvent;
use redlatch_types::records::{ActorKind, ClientIdentity};
use redlatch_types::{Envelope, PublicKey, SubjectId};

use crate::outbox::verdict_of;

/// A subject and the leaf that describes it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct EnrolledOfficer {
    /// Position of the leaf. It is 0 for a subject from the genesis.
    #[n(0)]
    pub position: u64,
    /// The subject.
    #[n(1)]
    pub subject: ClientIdentity,
}

impl EnrolledOfficer {
    fn may_order(&self) -> bool {
        matches!(self.subject.actor_kind, ActorKind::Operator | ActorKind::Human) && self.subject.revoked_at.is_none()
    }
}

/// All known subjects. Only some of them may order a stop: see [`Officers::officer_with_key`].
#[derive(Debug, Clone, Default)]
pub struct Officers(BTreeMap<SubjectId, EnrolledOfficer>);

impl Officers {
    /// The subjects of the genesis, updated by the stored ones.
    pub fn resume(genesis: &[ClientIdentity], stored: Vec<EnrolledOfficer>) -> Officers {
        let founding = genesis.iter().map(|subject| EnrolledOfficer { position: 0, subject: subject.clone() });
        let mut officers = Officers::default();
        for officer in founding.chain(stored) {
            officers.insert_if_later(officer);
        }
        officers
    }

    /// Applies a proven event. Returns the subject's record if it has changed. The caller must store it before
    /// the next leaf is read.
    pub fn handle_event(&mut self, proven: &ProvenEvent) -> Option<EnrolledOfficer> {
        let Event::SubjectChanged { subject } = proven.event() else {
            return None;
        };
        let officer = EnrolledOfficer { position: proven.index(), subject: (**subject).clone() };
        self.insert_if_later(officer.clone()).then_some(officer)
    }

    /// Inserts the record, unless the same or a later leaf about this subject is known. Returns whether it did.
    fn insert_if_later(&mut self, officer: EnrolledOfficer) -> bool {
        let id = &officer.subject.subject_id;
        let known = self.0.get(id).map(|it| it.position);
        let is_later = known.is_none_or(|known| known < officer.position);
        if is_later {
            self.0.insert(id.clone(), officer);
        }
        is_later
    }

    /// Whether this subject is proven to be enrolled and is not revoked.
    pub fn is_enrolled(&self, subject: &SubjectId) -> bool {
        let known = self.0.get(subject);
        known.is_some_and(|it| it.subject.revoked_at.is_none())
    }

    /// Whether this subject is proven to be an agent.
    pub fn is_agent(&self, subject: &SubjectId) -> bool {
        self.0.get(subject).is_some_and(|known| known.subject.actor_kind == ActorKind::Agent)
    }

    /// Whether this subject is proven to be revoked.
    pub fn is_revoked(&self, subject: &SubjectId) -> bool {
        self.0.contains_key(subject) && !self.is_enrolled(subject)
    }

    /// The subject on whose order the sentinel has raised the RED in this outbox entry.
    pub fn author_of(&self, entry: &Envelope) -> Option<&SubjectId> {
        let red = verdict_of(entry)?;
        self.0.keys().find(|it| red.is_ordered_by(it))
    }

    /// Whether this subject may order a stop.
    pub fn is_officer(&self, subject: &SubjectId) -> bool {
        self.0.get(subject).is_some_and(EnrolledOfficer::may_order)
    }

    /// The owner of this key, if the owner may order a stop.
    pub fn officer_with_key(&self, key: &PublicKey) -> Option<&SubjectId> {
        self.0
            .values()
            .find(|known| known.may_order() && known.subject.public_key == *key)
            .map(|it| &it.subject.subject_id)
    }
}
