//! Decisions by persons: their keys, the challenge that each person answers, and the approval.
//!
//! ```text
//!   frozen intent ─▶ ApprovalChallenge: summary and nonce ─▶ the person's authenticator signs its digest
//!                                                             ├─▶ HumanApproval ─▶ HumanDecision
//!                                                             └─▶ HumanDecline
//! ```
//!
//! Approvals are counted by person. Two credentials of one person count once. A person cannot
//! approve what one of their own subjects proposed.

use std::fmt;

use minicbor::{Decode, Encode};

use super::base::{Text, words};
use super::binding::CommonBindingSet;
use crate::bytes::{Bytes, Digest};
use crate::codec::Canonical;
use crate::ids::{ChallengeId, HumanKeyId, IntentDigest, SubjectId};

words! {
    /// How well a key is protected.
    AttestationClass {
        /// On one device, which does not release it. From feature level 7 on, such a key has `backup_eligible` false.
        1 Hardware "hardware",
        /// In a keystore that may copy it to other devices. From feature level 7 on, such a key has
        /// `backup_eligible` true.
        2 Platform "platform",
        /// In a file. Only development organisms allow this.
        3 Software "software",
    }
}

impl AttestationClass {
    /// Where keys of this class are stored, as a word for people.
    pub fn location(self) -> &'static str {
        match self {
            AttestationClass::Hardware => "device-bound",
            AttestationClass::Platform => "synced",
            AttestationClass::Software => "file",
        }
    }
}

/// An enrolled key of a person.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct EnrolledKey {
    /// The person.
    #[n(0)]
    pub subject_id: SubjectId,
    /// The authenticator's id for the credential, 1 to 1,023 bytes.
    #[n(1)]
    pub credential_id: Bytes,
    /// The public key: an ES256, EdDSA or RS256 key in its canonical COSE encoding (RFC 9053 §7,
    /// RFC 8230 §4).
    #[n(2)]
    pub public_key: Bytes,
    /// Platform of the authenticator, for people.
    #[n(3)]
    pub platform: Text,
    /// How well the key is protected.
    #[n(4)]
    pub attestation_class: AttestationClass,
    /// Application or host in which the key was enrolled, for people.
    #[n(5)]
    pub app_host_identity: Text,
    /// Digest of the evidence from enrolment.
    #[n(6)]
    pub enrollment_evidence: Digest,
    /// Action classes that the key may decide. Empty means none.
    #[n(7)]
    pub scopes: Vec<super::base::ActionClass>,
    /// When it was enrolled.
    #[n(8)]
    pub created_at: u64,
    /// When it replaced another key of the same person.
    #[n(9)]
    pub rotated_at: Option<u64>,
    /// When it was revoked.
    #[n(10)]
    pub revoked_at: Option<u64>,
    /// Signature counter at enrolment.
    #[n(11)]
    pub counter: u32,
    /// Whether the authenticator said at enrolment that it may copy the key to other devices. This
    /// never changes.
    #[n(12)]
    pub backup_eligible: bool,
    /// The relying party for which the key was made, one of `Constitution.relying_parties`.
    /// Absent for the constitution's first relying party.
    #[n(13)]
    pub relying_party: Option<Text>,
}

impl EnrolledKey {
    /// Where the key is stored, as a word for people. Unless the key is in a file, `backup_eligible` decides. The
    /// attestation class of a key that was enrolled below feature level 7 may disagree with that flag.
    pub fn location(&self) -> &'static str {
        let class = match (self.attestation_class, self.backup_eligible) {
            (AttestationClass::Software, _) => AttestationClass::Software,
            (_, false) => AttestationClass::Hardware,
            (_, true) => AttestationClass::Platform,
        };
        class.location()
    }

    /// The key's id. It is computed from person, credential id and key, which never change.
    pub fn id(&self) -> HumanKeyId {
        let identity = (&self.subject_id, &self.credential_id, &self.public_key);
        let bytes = minicbor::to_vec(identity).expect("encoding into memory cannot fail");
        HumanKeyId(Digest::of_parts(&[b"redlatch/v1/human-key-id\0", &bytes]))
    }

    /// The short form of its id, which two people compare by voice.
    pub fn fingerprint(&self) -> String {
        super::admission::fingerprint(&self.id().0)
    }
}

/// A client asks the journal for a challenge, which a person signs to approve or decline a frozen intent.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ChallengeRequest {
    /// The intent.
    #[n(0)]
    pub intent_digest: IntentDigest,
    /// The person.
    #[n(1)]
    pub approver_subject_id: SubjectId,
    /// Random value from the person's own client, so that no one else can predict the challenge.
    #[n(2)]
    pub nonce: Digest,
}

/// What a person is asked to approve. Built by the journal. The receipt of its leaf proves that it
/// is authentic.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ApprovalChallenge {
    /// The common binding set of the intent.
    #[n(0)]
    pub binding: CommonBindingSet,
    /// Audience of the intent.
    #[n(1)]
    pub audience: crate::ids::Name,
    /// Action of the intent.
    #[n(2)]
    pub action: super::base::ActionClass,
    /// Digest of the action.
    #[n(3)]
    pub payload_digest: Digest,
    /// Idempotency key of the proposal.
    #[n(4)]
    pub idempotency_key: crate::ids::EventId,
    /// Digest of the kernel in force.
    #[n(5)]
    pub safety_kernel_digest: Digest,
    /// The person who is asked.
    #[n(6)]
    pub approver_subject_id: SubjectId,
    /// The exact bytes of the text that the person sees.
    #[n(7)]
    pub canonical_summary: Bytes,
    /// Single-use value, derived from the client's nonce and the journal's position.
    #[n(8)]
    pub nonce: Digest,
    /// State time of issue.
    #[n(9)]
    pub issued_at: u64,
    /// State time after which it is void.
    #[n(10)]
    pub expires_at: u64,
}

impl ApprovalChallenge {
    /// The challenge's id: the digest of the record.
    pub fn id(&self) -> ChallengeId {
        ChallengeId(Digest::of(&self.to_canonical()))
    }
}

/// A person's approval: a WebAuthn assertion over the challenge. The authenticator has signed it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct HumanApproval {
    /// The challenge.
    #[n(0)]
    pub challenge_id: ChallengeId,
    /// The key that signed.
    #[n(1)]
    pub key_id: HumanKeyId,
    /// The authenticator's data: relying party, presence flags, counter.
    #[n(2)]
    pub authenticator_data: Bytes,
    /// The client's data: type, challenge, origin.
    #[n(3)]
    pub client_data_json: Bytes,
    /// The assertion's signature.
    #[n(4)]
    pub signature: Bytes,
    /// The public key in its COSE encoding. It must be the enrolled one.
    #[n(5)]
    pub public_key: Bytes,
    /// The flags in the authenticator's data. Bit 0: the person was present. Bit 2: the person was
    /// verified (WebAuthn §6.1).
    #[n(6)]
    pub user_presence_flags: u8,
    /// The counter in the authenticator's data.
    #[n(7)]
    pub counter: u32,
}

impl HumanApproval {
    /// The digest that the decision names.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }
}

/// A person's decline of an intent. The authenticator has signed the challenge together with the
/// reason. So a decline can never be used as an approval.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct HumanDecline {
    /// The assertion. It has the same form as an approval and signs other bytes.
    #[n(0)]
    pub assertion: HumanApproval,
    /// Why the person declines, in their own words.
    #[n(1)]
    pub reason: Text,
}

/// The human decision. Built by the journal from the approvals.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct HumanDecision {
    /// The common binding set.
    #[n(0)]
    pub binding: CommonBindingSet,
    /// The challenges that were answered, ascending.
    #[n(1)]
    pub challenge_ids: Vec<ChallengeId>,
    /// Digests of the approvals, one for each approver, in the order of `approvers`.
    #[n(2)]
    pub human_approval_digests: Vec<Digest>,
    /// The persons, ascending. Each appears once.
    #[n(3)]
    pub approvers: Vec<SubjectId>,
    /// State time of the decision.
    #[n(4)]
    pub issued_at: u64,
    /// When the decision expires: at the same time as the sentinel's GREEN.
    #[n(5)]
    pub expires_at: u64,
}

impl HumanDecision {
    /// The digest that the authority's decision names.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }
}
