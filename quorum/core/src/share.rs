//! A verifier's share of the quorum's key, and its stored form.
//!
//! ```text
//!  magic ‖ suite ‖ organism ‖ group key hash ‖ epochs ‖ id ‖ group key ‖ transcript ‖ public shares ‖ share ‖ sum
//! ```
//!
//! Above, `suite` is the FROST ciphersuite, `id` the verifier's FROST identifier, and `sum` a checksum.
//!
//! A ceremony creates an [`InactiveShare`]. It cannot sign, because the journal may not have activated
//! its key yet. Only [`InactiveShare::activate`], which needs the journaled key, makes a
//! [`KeyShare`], which can sign. The store encrypts the bytes, this file does not.
//!
//! Suite, organism, member, key epoch and group key are compared before the secret is used. So a
//! share of another key never signs. Both types erase the secret on drop, but not the temporary
//! copies of the FROST library. Neither type has `Clone`, `Debug` or serde.

use frost_ed25519::keys::{KeyPackage, SigningShare, VerifyingShare};
use redlatch_types::records::KeyConfirmation;
use redlatch_types::{Bytes, Digest, Envelope, KeyEpoch, OrganismId, PublicKey, RosterEpoch};
use zeroize::Zeroizing;

use crate::group;
use crate::messages::{GroupKeyPackage, PublicShare};
use crate::rules::{BallotRules, OwnSeat, QuorumKey};
use crate::tally::{MEMBERS, THRESHOLD};

const MAGIC: &[u8; 8] = b"RLQSHARE";
const SUITE: &[u8; 23] = b"FROST-ED25519-SHA512-v1";
/// Magic, suite, organism, hash of the group key, key epoch, roster epoch and identifier.
const HEADER_LEN: usize = 8 + 23 + 32 + 32 + 8 + 8 + 2;
/// Header, group key, transcript digest, four public shares, secret share and checksum.
const LEN: usize = HEADER_LEN + 32 + 32 + 4 * 32 + 32 + 32;

/// Why bytes are not the expected share.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ShareError {
    /// The bytes have another format or length, or were damaged.
    #[error("not a key share that this build can read (wrong magic, length or checksum)")]
    NotAShare,
    /// A share of another ciphersuite.
    #[error("the share belongs to another ciphersuite")]
    OtherSuite,
    /// A share of another organism.
    #[error("the share belongs to another organism")]
    OtherOrganism,
    /// A share of another member.
    #[error("the share belongs to another verifier")]
    OtherMember,
    /// A share of another key epoch.
    #[error("the share belongs to another key epoch")]
    StaleEpoch,
    /// A share of another group, or of a ceremony whose key was not activated.
    #[error("the share belongs to another quorum key")]
    OtherGroup,
    /// The secret share does not match its public share.
    #[error("the secret share does not match its public share")]
    Contradiction,
    /// The vote key cannot sign the confirmation.
    #[error("the token with the vote key has failed")]
    CannotSign,
    /// Without the member with this number, the other three could not sign for the group. The key would depend on that
    /// one member.
    #[error("without verifier {0}, the other three could not sign with this key")]
    NeedsMember(u16),
}

/// A share that cannot sign, because its key may not be in force yet.
pub struct InactiveShare {
    organism_id: OrganismId,
    identifier: u16,
    roster_epoch: RosterEpoch,
    transcript_digest: Digest,
    public: GroupKeyPackage,
    secret: Zeroizing<[u8; 32]>,
}

impl InactiveShare {
    pub(crate) fn of_ceremony(
        organism_id: OrganismId,
        identifier: u16,
        roster_epoch: RosterEpoch,
        transcript_digest: Digest,
        public: GroupKeyPackage,
        package: &KeyPackage,
    ) -> Result<InactiveShare, ShareError> {
        let bytes = Zeroizing::new(package.signing_share().serialize());
        let mut secret = Zeroizing::new([0; 32]);
        if bytes.len() != secret.len() {
            return Err(ShareError::Contradiction);
        }
        secret.copy_from_slice(&bytes);
        Ok(InactiveShare { organism_id, identifier, roster_epoch, transcript_digest, public, secret })
    }

    /// Epoch of the share's key.
    pub fn epoch(&self) -> KeyEpoch {
        self.public.quorum_key_epoch
    }

    /// The group's key.
    pub fn group_key(&self) -> PublicKey {
        self.public.group_key
    }

    /// Digest of the ceremony's transcript.
    pub fn transcript_digest(&self) -> Digest {
        self.transcript_digest
    }

    /// The public key package. Coordinators need it to combine signature shares.
    pub fn public(&self) -> &GroupKeyPackage {
        &self.public
    }

    /// Epoch of the roster that held the ceremony.
    pub fn roster_epoch(&self) -> RosterEpoch {
        self.roster_epoch
    }

    /// Tests the share before its member confirms it. The share must match its own public share,
    /// and every three of the four public shares must give the group key. If the other three
    /// members pass the same test with the same public shares, every three secret shares can sign
    /// for the group.
    ///
    /// # Errors
    /// [`ShareError::Contradiction`], or [`ShareError::NeedsMember`] with the member that was left out
    /// when the other three gave another group key.
    pub fn self_test(&self) -> Result<(), ShareError> {
        self.key_package()?;
        let shares = group::points(&self.public).map_err(|_| ShareError::Contradiction)?;
        for left_out in 1..=MEMBERS {
            if group::combined_without(left_out, &shares) != self.public.group_key {
                return Err(ShareError::NeedsMember(left_out));
            }
        }
        Ok(())
    }

    /// This member's signed confirmation of the ceremony. It is the same after a restart.
    ///
    /// # Errors
    /// As [`InactiveShare::self_test`]. A share that could not sign is never confirmed.
    pub fn confirm(&self, rules: &BallotRules, seat: &OwnSeat) -> Result<Envelope, ShareError> {
        Envelope::try_sign(rules.scope(), &seat.key, &self.confirmation(seat)?).map_err(|_| ShareError::CannotSign)
    }

    /// The record that [`InactiveShare::confirm`] signs.
    ///
    /// # Errors
    /// As [`InactiveShare::self_test`].
    pub fn confirmation(&self, seat: &OwnSeat) -> Result<KeyConfirmation, ShareError> {
        self.self_test()?;
        Ok(KeyConfirmation {
            verifier_id: seat.verifier_id.clone(),
            quorum_key_epoch: self.epoch(),
            roster_epoch: self.roster_epoch,
            transcript_digest: self.transcript_digest,
            group_key: self.group_key(),
            public_key_package_digest: self.public.digest(),
        })
    }

    /// The unencrypted bytes for the store. Erased on drop.
    pub fn to_bytes(&self) -> Zeroizing<Vec<u8>> {
        let mut bytes = Zeroizing::new(Vec::with_capacity(LEN));
        bytes.extend_from_slice(MAGIC);
        bytes.extend_from_slice(SUITE);
        bytes.extend_from_slice(&self.organism_id.0.0);
        bytes.extend_from_slice(&Digest::of(&self.public.group_key.0).0);
        bytes.extend_from_slice(&self.public.quorum_key_epoch.0.to_be_bytes());
        bytes.extend_from_slice(&self.roster_epoch.0.to_be_bytes());
        bytes.extend_from_slice(&self.identifier.to_be_bytes());
        bytes.extend_from_slice(&self.public.group_key.0);
        bytes.extend_from_slice(&self.transcript_digest.0);
        for line in &self.public.verifying_shares {
            bytes.extend_from_slice(&line.share.0);
        }
        bytes.extend_from_slice(&self.secret[..]);
        let sum = Digest::of(&bytes);
        bytes.extend_from_slice(&sum.0);
        bytes
    }

    /// Decodes a share of this member and organism.
    ///
    /// # Errors
    /// [`ShareError`] for the first wrong field. No arithmetic happens before that.
    pub fn from_bytes(bytes: &[u8], organism_id: OrganismId, identifier: u16) -> Result<InactiveShare, ShareError> {
        let mut reader = FieldReader(bytes);
        if reader.take::<8>()? != *MAGIC {
            return Err(ShareError::NotAShare);
        }
        if reader.take::<23>()? != *SUITE {
            return Err(ShareError::OtherSuite);
        }
        let sum_at = LEN - 32;
        if bytes.len() != LEN || bytes[sum_at..] != Digest::of(&bytes[..sum_at]).0 {
            return Err(ShareError::NotAShare);
        }
        if reader.take::<32>()? != organism_id.0.0 {
            return Err(ShareError::OtherOrganism);
        }
        let group_key_hash = reader.take::<32>()?;
        let quorum_key_epoch = KeyEpoch(u64::from_be_bytes(reader.take()?));
        let roster_epoch = RosterEpoch(u64::from_be_bytes(reader.take()?));
        if u16::from_be_bytes(reader.take()?) != identifier {
            return Err(ShareError::OtherMember);
        }
        let group_key = PublicKey(reader.take()?);
        if group_key_hash != Digest::of(&group_key.0).0 {
            return Err(ShareError::OtherGroup);
        }
        let transcript_digest = Digest(reader.take()?);
        let mut verifying_shares = Vec::new();
        for member in 1..=MEMBERS {
            verifying_shares.push(PublicShare { identifier: member, share: Bytes(reader.take::<32>()?.to_vec()) });
        }
        Ok(InactiveShare {
            organism_id,
            identifier,
            roster_epoch,
            transcript_digest,
            public: GroupKeyPackage { quorum_key_epoch, group_key, verifying_shares },
            secret: Zeroizing::new(reader.take()?),
        })
    }

    /// Returns the share in the form that can sign, if it belongs to `key`. `key` must be the journal's key in force.
    ///
    /// # Errors
    /// [`ShareError::StaleEpoch`] or [`ShareError::OtherGroup`] if another key is in force. The
    /// share then stays in the store. [`ShareError::Contradiction`] if the share does not match its
    /// public share.
    pub fn activate(&self, key: &QuorumKey) -> Result<KeyShare, ShareError> {
        if self.public.quorum_key_epoch != key.epoch {
            return Err(ShareError::StaleEpoch);
        }
        if self.public.group_key != key.group_key || self.public.digest() != key.public_key_package_digest {
            return Err(ShareError::OtherGroup);
        }
        Ok(KeyShare { epoch: key.epoch, public: self.public.clone(), package: self.key_package()? })
    }

    /// The share in the form of the FROST library, if it matches its own public share.
    fn key_package(&self) -> Result<KeyPackage, ShareError> {
        let keys = group::public_key_package(&self.public).map_err(|_| ShareError::Contradiction)?;
        let identifier = group::identifier(self.identifier).map_err(|_| ShareError::Contradiction)?;
        let secret = SigningShare::deserialize(&self.secret[..]).map_err(|_| ShareError::Contradiction)?;
        let public_share = VerifyingShare::from(secret);
        if keys.verifying_shares().get(&identifier) != Some(&public_share) {
            return Err(ShareError::Contradiction);
        }
        let group_key = *keys.verifying_key();
        Ok(KeyPackage::new(identifier, secret, public_share, group_key, THRESHOLD))
    }
}

/// A share of the key in force. It can sign, and can be neither copied nor printed.
pub struct KeyShare {
    epoch: KeyEpoch,
    public: GroupKeyPackage,
    package: KeyPackage,
}

impl KeyShare {
    /// Epoch of the key.
    pub fn epoch(&self) -> KeyEpoch {
        self.epoch
    }

    /// The public key package.
    pub fn public(&self) -> &GroupKeyPackage {
        &self.public
    }

    pub(crate) fn package(&self) -> &KeyPackage {
        &self.package
    }
}

/// Reads fixed-length fields from the front.
struct FieldReader<'a>(&'a [u8]);

impl FieldReader<'_> {
    fn take<const N: usize>(&mut self) -> Result<[u8; N], ShareError> {
        let (field, rest) = self.0.split_first_chunk::<N>().ok_or(ShareError::NotAShare)?;
        self.0 = rest;
        Ok(*field)
    }
}
