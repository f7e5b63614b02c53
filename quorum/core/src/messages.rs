//! Messages between coordinator and verifiers, and among the verifiers.
//!
//! They are canonical CBOR like every record. A verifier signs its messages with its vote key. So
//! the coordinator that relays them cannot change them, and a wrong one is evidence against its
//! sender. The signature of the quorum is a FROST signature (RFC 9591) by three of the four.
//!
//! `lib.rs` shows the order of the messages.

use minicbor::{Decode, Encode};
use redlatch_types::records::{SealList, SealedVote};
use redlatch_types::{
    Bytes, Canonical, Digest, Envelope, IntentDigest, KeyEpoch, PublicKey, Record, RosterEpoch, VerifierId,
};

use crate::tally::SignerSubset;

/// A coordinator's request for a sealed vote. The freeze receipt and the evidence are sent with it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct SealedVoteRequest {
    /// Canonical bytes of the intent, the same for all four verifiers.
    #[n(0)]
    pub intent: Bytes,
    /// The coordinator's term. A higher term asks for fresh commitments.
    #[n(1)]
    pub term: u64,
    /// A fresh value, such as the root of the latest journal head. The verifier mixes it into its nonces, so that two
    /// copies of one virtual machine generate different nonces.
    #[n(2)]
    pub fresh: Digest,
}

/// The public half of a nonce pair (RFC 9591 §5.1), for one group of three signers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(map)]
pub struct EncodedNonceCommitment {
    /// The three signers. The nonce can be used for no other group.
    #[n(0)]
    pub subset: SignerSubset,
    /// Hiding commitment, 32 bytes.
    #[n(1)]
    pub hiding: Bytes,
    /// Binding commitment, 32 bytes.
    #[n(2)]
    pub binding: Bytes,
}

/// The commitments that a verifier sends together with its sealed vote.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct SigningCommitments {
    /// The intent.
    #[n(0)]
    pub intent_digest: IntentDigest,
    /// The verifier.
    #[n(1)]
    pub verifier_id: VerifierId,
    /// Digest of the verifier's vote, which is its seal.
    #[n(2)]
    pub vote_digest: Digest,
    /// Epoch of the quorum key.
    #[n(3)]
    pub quorum_key_epoch: KeyEpoch,
    /// Number of the verifier's boot that has generated the nonces. They are lost when that boot ends.
    #[n(4)]
    pub boot_number: u64,
    /// How many times the verifier has sent commitments for this intent, from 1 to
    /// [`crate::verifier::NONCE_BATCHES_MAX`].
    #[n(5)]
    pub batch_number: u64,
    /// One commitment for each subset that the verifier belongs to, in ascending order.
    #[n(6)]
    pub commitments: Vec<EncodedNonceCommitment>,
}

impl SigningCommitments {
    /// The commitment for `subset`.
    pub fn for_subset(&self, subset: SignerSubset) -> Option<&EncodedNonceCommitment> {
        self.commitments.iter().find(|c| c.subset == subset)
    }
}

/// A verifier's answer to a vote request.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct SealedAnswer {
    /// Its sealed vote.
    #[n(0)]
    pub sealed: SealedVote,
    /// Signed [`SigningCommitments`]. `None` if the verifier has no usable nonces for this intent, and has not
    /// generated new ones.
    #[n(1)]
    pub commitments: Option<Envelope>,
    /// The seal list for which the verifier has revealed its vote. A new coordinator adopts it.
    #[n(2)]
    pub opened_seal_list: Option<SealList>,
}

/// A coordinator's request for three signature shares. It does not contain the message: each signer
/// builds it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct SigningRequest {
    /// The intent.
    #[n(0)]
    pub intent_digest: IntentDigest,
    /// The three signers.
    #[n(1)]
    pub subset: SignerSubset,
    /// The seals of the votes that count. All three signers have opened it.
    #[n(2)]
    pub seal_list: SealList,
    /// The opened votes of the seal list, in ascending order of voter.
    #[n(3)]
    pub votes: Vec<Envelope>,
    /// The sentinel's GREEN.
    #[n(4)]
    pub green: Envelope,
    /// The three signed [`SigningCommitments`], in ascending order of identifier.
    #[n(5)]
    pub commitments: Vec<Envelope>,
}

impl SigningRequest {
    /// The digest of the whole package. A nonce signs at most one package, which this digest identifies.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }
}

/// A verifier's share of the group signature (RFC 9591 §5.2).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct SignatureShare {
    /// The intent.
    #[n(0)]
    pub intent_digest: IntentDigest,
    /// The verifier.
    #[n(1)]
    pub verifier_id: VerifierId,
    /// Digest of the package that it answers.
    #[n(2)]
    pub package_digest: Digest,
    /// The scalar, 32 bytes.
    #[n(3)]
    pub share: Bytes,
}

/// A member's public share.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct PublicShare {
    /// FROST identifier.
    #[n(0)]
    pub identifier: u16,
    /// Point, 32 bytes.
    #[n(1)]
    pub share: Bytes,
}

/// The public result of a ceremony. The journal pins its digest, and coordinators combine shares
/// with it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct GroupKeyPackage {
    /// Epoch of the key.
    #[n(0)]
    pub quorum_key_epoch: KeyEpoch,
    /// The group's Ed25519 key.
    #[n(1)]
    pub group_key: PublicKey,
    /// The four public shares, in ascending order.
    #[n(2)]
    pub verifying_shares: Vec<PublicShare>,
}

impl GroupKeyPackage {
    /// Digest of the package. A key confirmation names it.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }
}

/// The identity of a ceremony. Threshold and members are not in it, because they are fixed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(map)]
pub struct CeremonyId {
    /// Distinguishes this ceremony from all others. A failed one is never resumed.
    #[n(0)]
    pub nonce: Digest,
    /// The roster whose four verifiers take part.
    #[n(1)]
    pub roster_epoch: RosterEpoch,
    /// Epoch of the future key.
    #[n(2)]
    pub quorum_key_epoch: KeyEpoch,
}

/// Round 1 of the ceremony, sent to all members.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct CeremonyRound1 {
    /// The ceremony.
    #[n(0)]
    pub ceremony: CeremonyId,
    /// The sender.
    #[n(1)]
    pub verifier_id: VerifierId,
    /// The sender's FROST identifier. The roster pins it to the sender.
    #[n(2)]
    pub identifier: u16,
    /// Commitments to the three coefficients of the sender's secret polynomial, 32 bytes each.
    #[n(3)]
    pub commitment: Vec<Bytes>,
    /// Proof of possession of the first coefficient, 64 bytes.
    #[n(4)]
    pub proof: Bytes,
}

/// Round 2 of the ceremony, sent to one recipient over a confidential channel.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct CeremonyRound2 {
    /// The ceremony.
    #[n(0)]
    pub ceremony: CeremonyId,
    /// The sender's FROST identifier.
    #[n(1)]
    pub sender: u16,
    /// The recipient's FROST identifier.
    #[n(2)]
    pub recipient: u16,
    /// Digest of the four round-1 messages that the sender has received.
    #[n(3)]
    pub round1_digest: Digest,
    /// The secret share, 32 bytes.
    #[n(4)]
    pub share: Bytes,
}

impl Record for SigningCommitments {
    const TYPE: &'static str = "signing-commitments";
}
impl Record for SignatureShare {
    const TYPE: &'static str = "signature-share";
}
impl Record for CeremonyRound1 {
    const TYPE: &'static str = "ceremony-round-1";
}
impl Record for CeremonyRound2 {
    const TYPE: &'static str = "ceremony-round-2";
}
