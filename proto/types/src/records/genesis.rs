//! The genesis: the first record of an organism, which the offline root key signs. Also the identity of a client.

use std::fmt;

use minicbor::{Decode, Encode};

use super::admission::TlsAdmission;
use super::base::{ActorKind, Text, words};
use super::governance::{AutonomyActivationReceipt, AutonomyGrant, Constitution, SafetyKernel};
use super::human::EnrolledKey;
use super::roster::Roster;
use crate::bytes::PublicKey;
use crate::codec::Canonical;
use crate::ids::{Name, OrganismId, SubjectId};
use crate::{Digest, SignatureScope};

words! {
    /// Whether an organism may authorise real actions. The receipts of the two kinds have different
    /// origins.
    OrganismKind {
        /// The organism authorises real actions.
        1 Production "production",
        /// For development. All its keys are on one disk, and production policies do not accept its
        /// receipts.
        2 Development "development",
    }
}

/// An enrolled subject: an agent, a person or a service with a signing key.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ClientIdentity {
    /// Name of the subject. The journal identifies a caller by its key, and not by a name that the client states.
    #[n(0)]
    pub subject_id: SubjectId,
    /// What kind of actor it is.
    #[n(1)]
    pub actor_kind: ActorKind,
    /// The subject's key. It is also the key's id.
    #[n(2)]
    pub public_key: PublicKey,
    /// Application or host that the subject runs in, for people.
    #[n(3)]
    pub app_host_identity: Text,
    /// Digest of the evidence from enrolment.
    #[n(4)]
    pub enrollment_evidence: Digest,
    /// Repositories and other realms that it may act on. Empty means none.
    #[n(5)]
    pub scopes: Vec<Name>,
    /// The subject that enrolled it.
    #[n(6)]
    pub issuer: SubjectId,
    /// When it was enrolled.
    #[n(7)]
    pub created_at: u64,
    /// When it was revoked.
    #[n(8)]
    pub revoked_at: Option<u64>,
    /// The person that this client belongs to. A person cannot approve what their own client
    /// proposed.
    #[n(9)]
    pub person: Option<SubjectId>,
    /// The TLS key with which it connects. `None` if it has a certificate from the organism's certificate authority.
    #[n(10)]
    pub admission: Option<Box<TlsAdmission>>,
}

impl ClientIdentity {
    /// The person that the subject belongs to. If the record names no person, returns the subject's own id.
    pub fn person(&self) -> &SubjectId {
        self.person.as_ref().unwrap_or(&self.subject_id)
    }

    /// The subject for which this client acts: the person behind a computer, a phone or an operator's tool. A stop, a
    /// revocation and the scopes of that person cover the client. A person's agents and services act for themselves.
    pub fn principal(&self) -> &SubjectId {
        if matches!(self.actor_kind, ActorKind::Human | ActorKind::Operator) { self.person() } else { &self.subject_id }
    }

    /// Whether this is the subject itself, or one of the clients that act for it.
    pub fn acts_for(&self, subject: &SubjectId) -> bool {
        self.subject_id == *subject || self.principal() == subject
    }
}

/// The record that an offline root signs to start an organism.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Genesis {
    /// The organism's name, for people.
    #[n(0)]
    pub organism_name: Name,
    /// Production or development.
    #[n(1)]
    pub kind: OrganismKind,
    /// When the genesis was made. State time starts here.
    #[n(2)]
    pub created_at: u64,
    /// Random value that distinguishes two organisms with the same content.
    #[n(3)]
    pub nonce: Digest,
    /// The safety kernel: minimum requirements and pinned keys.
    #[n(4)]
    pub kernel: SafetyKernel,
    /// The first constitution.
    #[n(5)]
    pub constitution: Constitution,
    /// The first roster.
    #[n(6)]
    pub roster: Roster,
    /// Enrolled subjects, ascending by name.
    #[n(7)]
    pub subjects: Vec<ClientIdentity>,
    /// Grants. Empty in production.
    #[n(8)]
    pub grants: Vec<AutonomyGrant>,
    /// Activation receipts in order. The first activates HUMAN_GATED at epoch 1. A development
    /// organism has one more.
    #[n(9)]
    pub activations: Vec<AutonomyActivationReceipt>,
    /// Enrolled keys of persons, ascending by id.
    #[n(10)]
    pub human_keys: Vec<EnrolledKey>,
    /// Feature level that all nodes of the first roster support. At least 1.
    #[n(11)]
    pub feature_level: u64,
}

impl Genesis {
    /// The id of the organism that this genesis starts.
    pub fn organism_id(&self) -> OrganismId {
        OrganismId(Digest::of(&self.to_canonical()))
    }

    /// The scope of signatures in organism epoch 1, including the one over the genesis.
    pub fn scope(&self) -> SignatureScope {
        SignatureScope { organism_id: self.organism_id(), organism_epoch: 1 }
    }
}
