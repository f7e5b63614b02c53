//! Describes a subject for a proposal that enrols it or rotates its key.

use redlatch_types::records::{ActorKind, ClientIdentity, Text};
use redlatch_types::{Digest, Name, PublicKey, SubjectId};

use crate::client::request::RequestContent;

/// A subject with its key.
#[derive(Clone, Debug)]
pub struct SubjectDefinition {
    /// Name of the subject.
    pub subject: SubjectId,
    /// The subject's Ed25519 public key.
    pub key: PublicKey,
    /// Kind of subject. A rotation keeps the current kind.
    pub kind: ActorKind,
    /// Realms in which the subject may act. If the list is empty, a rotation keeps the current realms.
    pub scopes: Vec<Name>,
    /// The person who owns this client. If this is `None`, a subject of kind `human` is a new person, whose approvals
    /// count separately.
    pub person: Option<SubjectId>,
}

impl SubjectDefinition {
    pub(super) fn content(&self, command: &'static str) -> RequestContent {
        RequestContent::of(command)
            .text("subject", &self.subject)
            .text("key", self.key)
            .unless("kind", self.kind, "agent")
            .texts("scopes", &self.scopes)
            .texts("person", &self.person)
    }

    /// Builds the subject's record. For a rotation, `current` is the record in force. The new record then keeps the
    /// kind and the person of `current`, and also its realms if `scopes` is empty.
    pub fn record(&self, current: Option<&ClientIdentity>, now: u64) -> ClientIdentity {
        let mut record = ClientIdentity {
            subject_id: self.subject.clone(),
            actor_kind: self.kind,
            public_key: self.key,
            app_host_identity: Text::lossy("redlatch propose"),
            enrollment_evidence: Digest::of(&self.key.0),
            scopes: self.scopes.clone(),
            issuer: self.subject.clone(),
            created_at: now,
            revoked_at: None,
            person: self.person.clone(),
            admission: None,
        };
        if let Some(current) = current {
            record.actor_kind = current.actor_kind;
            record.person.clone_from(&current.person);
            if self.scopes.is_empty() {
                record.scopes.clone_from(&current.scopes);
            }
        }
        record
    }
}
