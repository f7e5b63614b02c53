//! The blind ballot, in which four verifiers vote on an intent, and the quorum's key.
//!
//! A vote is an ordinary signed record, but the verifier withholds its body at first. It sends a [`SealedVote`] with
//! the body's digest and the signature. The body contains a random salt, so no one can guess the verdict from the
//! digest. The verifier opens its vote only after the [`SealList`] is fixed. So no verifier sees another vote before
//! its own.

use std::fmt;

use minicbor::{Decode, Encode};

use super::base::words;
use crate::bytes::{Digest, PublicKey, Signature};
use crate::codec::Canonical;
use crate::ids::{FailureDomain, IntentDigest, KeyEpoch, RosterEpoch, VerifierId};
use crate::sign::{Envelope, SignatureScope};

words! {
    /// A verifier's verdict.
    VoteVerdict {
        /// The intent may be carried out.
        1 Approve "APPROVE",
        /// The intent may not be carried out.
        2 Reject "REJECT",
    }
}

/// One verifier's vote on one intent. Signed with the vote key. A verifier casts only one vote for
/// each intent.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct VerifierVote {
    /// The intent.
    #[n(0)]
    pub intent_digest: IntentDigest,
    /// The voter.
    #[n(1)]
    pub verifier_id: VerifierId,
    /// The voter's verdict.
    #[n(2)]
    pub verdict: VoteVerdict,
    /// Digest of the voter's findings.
    #[n(3)]
    pub findings_digest: Digest,
    /// 32 random bytes that hide the verdict while the vote is sealed.
    #[n(4)]
    pub salt: Digest,
    /// Roster in force at the vote.
    #[n(5)]
    pub roster_epoch: RosterEpoch,
    /// Epoch of the quorum's key at the vote.
    #[n(6)]
    pub quorum_key_epoch: KeyEpoch,
}

/// A vote without its body.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct SealedVote {
    /// Scope of the signature: organism and epoch.
    #[n(0)]
    pub scope: SignatureScope,
    /// The voter's key.
    #[n(1)]
    pub key: PublicKey,
    /// The voter.
    #[n(2)]
    pub verifier_id: VerifierId,
    /// SHA-256 of the canonical [`VerifierVote`].
    #[n(3)]
    pub seal: Digest,
    /// Signature over the vote.
    #[n(4)]
    pub signature: Signature,
}

impl SealedVote {
    /// Seals a signed vote: keeps everything except the body.
    pub fn of(vote: &Envelope, verifier_id: VerifierId) -> SealedVote {
        SealedVote { scope: vote.scope, key: vote.key, verifier_id, seal: vote.digest(), signature: vote.signature }
    }
}

/// One line of a seal list: a voter and its seal.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(map)]
pub struct SealLine {
    /// The voter.
    #[n(0)]
    pub verifier_id: VerifierId,
    /// The vote's seal.
    #[n(1)]
    pub seal: Digest,
}

/// The seal list: the fixed set of seals of one ballot. Only votes on this list ever count.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct SealList {
    /// The intent.
    #[n(0)]
    pub intent_digest: IntentDigest,
    /// At least three lines, strictly ascending by voter.
    #[n(1)]
    pub seals: Vec<SealLine>,
}

impl SealList {
    /// The list's digest. Equal seals give an equal digest.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }

    /// Whether the lines are strictly ascending, so that no voter appears twice.
    pub fn is_sorted_set(&self) -> bool {
        self.seals.windows(2).all(|pair| pair[0].verifier_id < pair[1].verifier_id)
    }

    /// The seal of `verifier`.
    pub fn seal_of(&self, verifier: &VerifierId) -> Option<&Digest> {
        self.seals.iter().find(|line| line.verifier_id == *verifier).map(|line| &line.seal)
    }

    /// The lines whose votes are not in `counted`: sealed but not opened. Ascending by voter.
    pub fn unopened(&self, counted: &[CountedVote]) -> Vec<SealLine> {
        let is_open = |line: &SealLine| counted.iter().any(|it| it.verifier_id == line.verifier_id);
        let unopened = self.seals.iter().filter(|line| !is_open(line));
        unopened.cloned().collect()
    }
}

/// A counted vote, as a decision lists it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(map)]
pub struct CountedVote {
    /// The voter.
    #[n(0)]
    pub verifier_id: VerifierId,
    /// The voter's verdict.
    #[n(1)]
    pub verdict: VoteVerdict,
    /// Digest of the voter's findings.
    #[n(2)]
    pub findings_digest: Digest,
    /// The voter's failure domain at that time.
    #[n(3)]
    pub failure_domain: FailureDomain,
    /// Digest of the signed vote.
    #[n(4)]
    pub vote_digest: Digest,
}

/// One verifier's signed confirmation of a key ceremony's result. The key becomes active only if
/// all four confirm the same result.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct KeyConfirmation {
    /// The verifier.
    #[n(0)]
    pub verifier_id: VerifierId,
    /// Epoch of the new key.
    #[n(1)]
    pub quorum_key_epoch: KeyEpoch,
    /// Roster whose four verifiers took part.
    #[n(2)]
    pub roster_epoch: RosterEpoch,
    /// Digest of all messages of the ceremony.
    #[n(3)]
    pub transcript_digest: Digest,
    /// The group's Ed25519 key.
    #[n(4)]
    pub group_key: PublicKey,
    /// Digest of the FROST public key package.
    #[n(5)]
    pub public_key_package_digest: Digest,
}
