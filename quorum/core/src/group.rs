//! Converts between the bytes of records and the values of the FROST library.
//!
//! A verifier's public share is what FROST calls a verifying share: its signature shares are checked against it.
//!
//! Callers must check the signatures and epochs of a record first. This ensures that the curve arithmetic here gets
//! only bytes from a verifier of the roster.

use std::cell::RefCell;
use std::collections::BTreeMap;

use curve25519_dalek::Scalar;
use curve25519_dalek::edwards::{CompressedEdwardsY, EdwardsPoint};
use frost_ed25519::keys::{PublicKeyPackage, VerifyingShare};
use frost_ed25519::round1::{NonceCommitment, SigningCommitments};
use frost_ed25519::round2::SignatureShare;
use frost_ed25519::{CheaterDetection, Identifier, SigningPackage, VerifyingKey, aggregate_custom};
use redlatch_types::{Bytes, PublicKey, Signature};

use crate::messages::{EncodedNonceCommitment, GroupKeyPackage, PublicShare};
use crate::tally::{MEMBERS, THRESHOLD};

/// The bytes are not a valid point or scalar of the group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("bytes are not a valid element of the group")]
pub(crate) struct NotOfTheGroup;

impl From<frost_ed25519::Error> for NotOfTheGroup {
    fn from(_: frost_ed25519::Error) -> Self {
        NotOfTheGroup
    }
}

pub(crate) fn identifier(number: u16) -> Result<Identifier, NotOfTheGroup> {
    Ok(Identifier::try_from(number)?)
}

/// The member number of a FROST identifier.
pub(crate) fn number(identifier: Identifier) -> Option<u16> {
    (1..=MEMBERS).find(|n| Identifier::try_from(*n) == Ok(identifier))
}

pub(crate) fn group_key(key: &VerifyingKey) -> Result<PublicKey, NotOfTheGroup> {
    let bytes = key.serialize()?;
    bytes.try_into().map(PublicKey).map_err(|_| NotOfTheGroup)
}

thread_local! {
    /// A cache of the public key package that this thread has decoded last. Decoding checks each point, which takes as
    /// long as a signature check, and all ballots use the same package.
    static DECODED: RefCell<Option<(GroupKeyPackage, PublicKeyPackage)>> = const { RefCell::new(None) };
}

/// Decodes a record into the library's public key package, with a threshold of three. The record must list exactly the
/// four members.
pub(crate) fn public_key_package(record: &GroupKeyPackage) -> Result<PublicKeyPackage, NotOfTheGroup> {
    DECODED.with_borrow_mut(|last| match last {
        Some((cached_record, package)) if cached_record == record => Ok(package.clone()),
        _ => {
            let package = decode_package(record)?;
            *last = Some((record.clone(), package.clone()));
            Ok(package)
        }
    })
}

fn decode_package(record: &GroupKeyPackage) -> Result<PublicKeyPackage, NotOfTheGroup> {
    let numbers: Vec<u16> = record.verifying_shares.iter().map(|s| s.identifier).collect();
    if numbers != [1, 2, 3, 4] {
        return Err(NotOfTheGroup);
    }
    let mut shares = BTreeMap::new();
    for line in &record.verifying_shares {
        shares.insert(identifier(line.identifier)?, VerifyingShare::deserialize(&line.share.0)?);
    }
    let key = VerifyingKey::deserialize(&record.group_key.0)?;
    Ok(PublicKeyPackage::new(shares, key, Some(THRESHOLD)))
}

/// The four public shares as lines of a record, in ascending order.
pub(crate) fn verifying_shares(package: &PublicKeyPackage) -> Result<Vec<PublicShare>, NotOfTheGroup> {
    let mut lines = Vec::new();
    for member in 1..=MEMBERS {
        let share = package.verifying_shares().get(&identifier(member)?).ok_or(NotOfTheGroup)?;
        lines.push(PublicShare { identifier: member, share: Bytes(share.serialize()?) });
    }
    Ok(lines)
}

/// The four public shares as points of the curve.
pub(crate) fn points(record: &GroupKeyPackage) -> Result<BTreeMap<u16, EdwardsPoint>, NotOfTheGroup> {
    let point = |line: &PublicShare| {
        let bytes = CompressedEdwardsY::from_slice(&line.share.0).map_err(|_| NotOfTheGroup)?;
        let point = bytes.decompress().ok_or(NotOfTheGroup)?;
        Ok((line.identifier, point))
    };
    record.verifying_shares.iter().map(point).collect()
}

/// Computes the group key from the public shares of all members except `left_out`, by Lagrange interpolation at 0 (RFC
/// 9591 §4.2).
pub(crate) fn combined_without(left_out: u16, shares: &BTreeMap<u16, EdwardsPoint>) -> PublicKey {
    let three = || shares.iter().filter(|(member, _)| **member != left_out);
    let sum: EdwardsPoint = three()
        .map(|(member, share)| {
            let others = three().filter(|(other, _)| *other != member);
            let coefficient: Scalar = others
                .map(|(other, _)| {
                    let at = Scalar::from(*member);
                    let other = Scalar::from(*other);
                    other * (other - at).invert()
                })
                .product();
            share * coefficient
        })
        .sum();
    PublicKey(sum.compress().0)
}

/// A signer's own commitment in both forms, so that it need not be decoded again.
#[derive(Clone, Copy)]
pub(crate) struct OwnCommitment<'a> {
    pub(crate) encoded: &'a EncodedNonceCommitment,
    pub(crate) points: SigningCommitments,
}

/// Builds the library's signing package from the commitments of three members. The caller must have built `message`
/// itself.
///
/// A signer passes `own`. The coordinator passes `None`.
pub(crate) fn signing_package(
    commitments: &[(u16, &EncodedNonceCommitment)],
    own: Option<OwnCommitment<'_>>,
    message: &[u8],
) -> Result<SigningPackage, NotOfTheGroup> {
    let mut lines = BTreeMap::new();
    for (member, commitment) in commitments {
        let pair = match own {
            Some(OwnCommitment { encoded, points }) if encoded == *commitment => points,
            _ => SigningCommitments::new(
                NonceCommitment::deserialize(&commitment.hiding.0)?,
                NonceCommitment::deserialize(&commitment.binding.0)?,
            ),
        };
        lines.insert(identifier(*member)?, pair);
    }
    if lines.len() != usize::from(THRESHOLD) {
        return Err(NotOfTheGroup);
    }
    Ok(SigningPackage::new(lines, message))
}

/// Why three shares did not make a signature.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum AggregateFault {
    /// The shares of these members are wrong.
    Culprits(Vec<u16>),
    /// The shares cannot be combined, and no member is known to be at fault.
    NoCulprit,
}

/// Combines the shares, verifies the signature, and names every member with a wrong share.
pub(crate) fn aggregate(
    package: &SigningPackage,
    shares: &BTreeMap<u16, Bytes>,
    keys: &PublicKeyPackage,
) -> Result<Signature, AggregateFault> {
    let mut decoded = BTreeMap::new();
    for (member, bytes) in shares {
        let identifier = identifier(*member).map_err(|_| AggregateFault::NoCulprit)?;
        let share = SignatureShare::deserialize(&bytes.0).map_err(|_| AggregateFault::Culprits(vec![*member]))?;
        decoded.insert(identifier, share);
    }
    let signature = aggregate_custom(package, &decoded, keys, CheaterDetection::AllCheaters).map_err(|e| {
        let culprits: Vec<u16> = e.culprits().into_iter().filter_map(number).collect();
        if culprits.is_empty() { AggregateFault::NoCulprit } else { AggregateFault::Culprits(culprits) }
    })?;
    let bytes = signature.serialize().map_err(|_| AggregateFault::NoCulprit)?;
    bytes.try_into().map(Signature).map_err(|_| AggregateFault::NoCulprit)
}

#[cfg(test)]
mod tests {
    use curve25519_dalek::constants::ED25519_BASEPOINT_COMPRESSED;

    use super::*;
    use crate::tally::SignerSubset;

    #[test]
    fn decodes_every_commitment_except_the_exact_bytes_of_the_signer() {
        let record = |bytes: &[u8]| EncodedNonceCommitment {
            subset: SignerSubset::ALL[0],
            hiding: Bytes(bytes.to_vec()),
            binding: Bytes(bytes.to_vec()),
        };
        let valid = record(&ED25519_BASEPOINT_COMPRESSED.0);
        let point = NonceCommitment::deserialize(&valid.hiding.0).unwrap();
        let points = SigningCommitments::new(point, point);
        // These bytes are no point, so only a package that skips them can be built.
        let own = record(&[1]);
        let lines = [(1, &own), (2, &valid), (3, &valid)];
        assert!(signing_package(&lines, Some(OwnCommitment { encoded: &own, points }), b"").is_ok());
        assert!(signing_package(&lines, Some(OwnCommitment { encoded: &record(&[2]), points }), b"").is_err());
        assert!(signing_package(&lines, None, b"").is_err());
    }
}
