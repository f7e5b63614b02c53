//! The records that a verifier stores, and the effects that store them.
//!
//! The caller executes the effects one by one. A [`VerifierEffect::Persist`] must be durable before the next effect
//! begins, and before the next call about the same intent. Records are canonical CBOR and are always replaced as a
//! whole.

use minicbor::{Decode, Encode};
use redlatch_types::records::SealList;
use redlatch_types::{Bytes, Canonical, Digest, Envelope, IntentDigest, KeyEpoch, OrganismId, PublicKey, VerifierId};
use zeroize::Zeroizing;

use crate::messages::CeremonyId;
use crate::verifier::BallotAnswer;

/// The boot counter of a verifier. It is written at each start, before the verifier sends anything.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct BootRecord {
    /// The organism.
    #[n(0)]
    pub organism_id: OrganismId,
    /// The verifier.
    #[n(1)]
    pub verifier_id: VerifierId,
    /// Number of this boot, starting at 1.
    #[n(2)]
    pub boot_number: u64,
    /// The highest key epoch of which this store has held a share. 0 if there was none.
    #[n(3)]
    pub key_epoch: KeyEpoch,
}

/// A batch of commitments to nonces, which the verifier has sent to a coordinator. The nonces themselves are
/// in memory only, so they are lost when the boot `boot_number` ends.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct NonceBatch {
    /// Number of the boot that generated the nonces.
    #[n(0)]
    pub boot_number: u64,
    /// The coordinator's term.
    #[n(1)]
    pub term: u64,
    /// The signed commitments.
    #[n(2)]
    pub commitments: Envelope,
}

/// A signature share that the verifier has sent. It is the only share for its package. If the package arrives again
/// while the ballot is still in memory, the verifier repeats this share.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct SentShare {
    /// The package.
    #[n(0)]
    pub package_digest: Digest,
    /// The signed share.
    #[n(1)]
    pub share: Envelope,
}

/// Everything that a verifier stores about one ballot. It is never deleted.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct BallotRecord {
    /// The intent.
    #[n(0)]
    pub intent_digest: IntentDigest,
    /// Its canonical bytes.
    #[n(1)]
    pub intent: Bytes,
    /// State time of the freeze.
    #[n(2)]
    pub frozen_at: u64,
    /// The verifier's signed vote.
    #[n(3)]
    pub vote: Envelope,
    /// All batches of commitments, in ascending order.
    #[n(4)]
    pub nonce_batches: Vec<NonceBatch>,
    /// The seal list for which the verifier has revealed its vote. The verifier opens no other seal list for this
    /// intent.
    #[n(5)]
    pub opened_seal_list: Option<SealList>,
    /// The signature shares that earlier builds stored. This build stores no shares: a restart loses all
    /// nonces, so no stored record is needed to keep a nonce from signing twice.
    #[n(6)]
    pub released: Vec<SentShare>,
}

/// A ceremony that this verifier has begun. It is never resumed, because its secrets were in memory
/// only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct CeremonyRecord {
    /// The ceremony.
    #[n(0)]
    pub ceremony: CeremonyId,
}

/// A key share, with the epoch and group key under which it is stored.
pub struct ShareRow {
    /// Epoch of the key.
    pub quorum_key_epoch: KeyEpoch,
    /// The group's key. It distinguishes the shares of several ceremonies in one epoch.
    pub group_key: PublicKey,
    /// The share with its header, for [`crate::InactiveShare::from_bytes`]. Erased on drop.
    pub bytes: Zeroizing<Vec<u8>>,
}

/// One row of a verifier's store.
pub enum Row {
    /// The boot counter. There is one such row.
    Boot(BootRecord),
    /// One ballot, by intent.
    Ballot(Box<BallotRecord>),
    /// One begun ceremony, by its id.
    Ceremony(CeremonyRecord),
    /// One key share, by epoch and group key.
    Share(ShareRow),
}

impl Row {
    /// First byte of the store key of each ballot.
    pub const BALLOTS: u8 = b'v';
    /// First byte of the store key of each ceremony.
    pub const CEREMONIES: u8 = b'c';
    /// First byte of the store key of each share.
    pub const SHARES: u8 = b's';

    /// Key of the boot counter.
    pub fn boot_key() -> Vec<u8> {
        b"boot".to_vec()
    }

    /// Key of a ballot.
    pub fn ballot_key(intent: &IntentDigest) -> Vec<u8> {
        [&[Row::BALLOTS], &intent.0.0[..]].concat()
    }

    /// Key of a ceremony.
    pub fn ceremony_key(ceremony: &CeremonyId) -> Vec<u8> {
        let id = Digest::of(&ceremony.to_canonical());
        [&[Row::CEREMONIES], &id.0[..]].concat()
    }

    /// Key of a share. The shares of one epoch are adjacent.
    pub fn share_key(epoch: KeyEpoch, group_key: &PublicKey) -> Vec<u8> {
        [&[Row::SHARES], &epoch.0.to_be_bytes()[..], &group_key.0[..]].concat()
    }

    /// The key under which this row is written.
    pub fn key(&self) -> Vec<u8> {
        match self {
            Row::Boot(_) => Row::boot_key(),
            Row::Ballot(ballot) => Row::ballot_key(&ballot.intent_digest),
            Row::Ceremony(begun) => Row::ceremony_key(&begun.ceremony),
            Row::Share(share) => Row::share_key(share.quorum_key_epoch, &share.group_key),
        }
    }

    /// The row's value. It replaces the earlier one. Erased on drop, because it may be a share.
    pub fn value(&self) -> Zeroizing<Vec<u8>> {
        match self {
            Row::Boot(boot) => Zeroizing::new(boot.to_canonical()),
            Row::Ballot(ballot) => Zeroizing::new(ballot.to_canonical()),
            Row::Ceremony(begun) => Zeroizing::new(begun.to_canonical()),
            Row::Share(share) => share.bytes.clone(),
        }
    }
}

/// The work for the caller, in order.
pub enum VerifierEffect {
    /// Write all rows in one transaction and sync. If that fails, the process must end: no later
    /// effect may happen, and the verifier must not be used again.
    Persist(Vec<Row>),
    /// Answer the caller.
    Send(BallotAnswer),
}
