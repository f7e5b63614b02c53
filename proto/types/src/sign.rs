//! Signatures. There is one verify function, one format of the signed bytes, and one way to get a
//! [`Signed`] record.
//!
//! The signed bytes are `"redlatch/v1/" || type || 0x00 || organism id || organism epoch ||
//! sha256(body)`. They name the kind of record, the organism and its epoch, so a signature is not
//! valid for anything else. Ed25519 is checked strictly: S is below the group order, A and R are
//! canonical, and no point has a small order. (A is the public key, and R and S are the two halves of
//! the signature, as in RFC 8032.) There is no batch verification, because it does not accept exactly the same
//! signatures as a single check.
//!
//! A signed record travels in an `Envelope`. Nothing is encrypted.
//!
//! This module does not know which key may sign what. That depends on the state.

mod valid;

use std::cell::RefCell;
use std::fmt;
use std::sync::Arc;

use curve25519_dalek::edwards::CompressedEdwardsY;
use ed25519_dalek::Signer as _;
use minicbor::{Decode, Encode};

use crate::bytes::{Bytes, Digest, PublicKey, Signature};
use crate::codec::{Canonical, NotCanonical};
use crate::ids::OrganismId;

/// The signature is not valid for this key and message under the strict rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the signature is not valid")]
pub struct BadSignature;

/// The bytes are not an acceptable Ed25519 public key. They are not a point, not canonical, or of
/// small order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not an acceptable Ed25519 public key (not a point, not canonical, or of small order)")]
pub struct BadKey;

/// The only Ed25519 verification in redlatch. A process does not repeat the check of a signature that it has just
/// found valid.
///
/// # Errors
/// [`BadSignature`] unless S is below the group order, A and R are canonical points that are not of small order, and
/// the cofactorless equation holds.
pub fn verify(key: &PublicKey, message: &[u8], signature: &Signature) -> Result<(), BadSignature> {
    valid::CACHE.check_once(key, message, signature, || verify_strictly(key, message, signature))
}

/// Makes this process check every signature again. For benchmarks that check one signature repeatedly.
pub fn forget_valid_signatures() {
    valid::CACHE.clear();
}

fn verify_strictly(key: &PublicKey, message: &[u8], signature: &Signature) -> Result<(), BadSignature> {
    let key = acceptable_point(key).ok_or(BadSignature)?;
    // `verify_strict` refuses an R of small order. It also compares the bytes of R with the
    // canonical bytes of the expected point, so another encoding of R cannot pass.
    key.verify_strict(message, &ed25519_dalek::Signature::from_bytes(&signature.0)).map_err(|_| BadSignature)
}

/// Checks that `key` is allowed in a configuration, a roster or a registry.
///
/// # Errors
/// [`BadKey`] if the key is not a point, not canonical, or of small order.
pub fn check_key(key: &PublicKey) -> Result<(), BadKey> {
    acceptable_point(key).map(|_| ()).ok_or(BadKey)
}

thread_local! {
    /// A cache of the keys that this thread has found acceptable, indexed by their first byte. The check of a key takes
    /// a fifth of the time of a verification, and a few keys sign most records. The result depends on the key's bytes
    /// alone, so a cached result never becomes wrong.
    static ACCEPTED_KEYS: RefCell<[Option<ed25519_dalek::VerifyingKey>; 256]> =
        const { RefCell::new([None; 256]) };
}

/// The key as a point, if it is acceptable.
fn acceptable_point(key: &PublicKey) -> Option<ed25519_dalek::VerifyingKey> {
    ACCEPTED_KEYS.with_borrow_mut(|accepted| {
        let slot = &mut accepted[usize::from(key.0[0])];
        if slot.is_none_or(|cached| *cached.as_bytes() != key.0) {
            *slot = Some(checked_point(key)?);
        }
        *slot
    })
}

/// The key as a point, if its bytes are canonical and it is not of small order. This check is
/// necessary because `verify_strict` alone accepts other encodings of A.
fn checked_point(key: &PublicKey) -> Option<ed25519_dalek::VerifyingKey> {
    let point = CompressedEdwardsY(key.0).decompress()?;
    let canonical = ed25519_dalek::VerifyingKey::from(point);
    (*canonical.as_bytes() == key.0 && !point.is_small_order()).then_some(canonical)
}

/// A text for people that says why an [`ExternalKey`] cannot sign at the moment.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct CannotSign(pub String);

/// A private key outside this process, such as in a PKCS #11 token.
pub trait ExternalKey: Send + Sync {
    /// Returns a valid signature within a bounded time.
    ///
    /// # Errors
    /// [`CannotSign`] if signing fails. While a fault is known, the call fails without waiting.
    fn sign(&self, message: &[u8]) -> Result<Signature, CannotSign>;

    /// The fault that is known to prevent signing, if there is one. Never waits.
    fn fault(&self) -> Option<CannotSign>;
}

/// Takes the place of a signature that a key could not make. Its R has a small order, so [`verify`] always refuses it.
pub(crate) const NO_SIGNATURE: Signature = Signature([0; 64]);

/// A private key. Its memory is erased on drop, and `Debug` prints only the public key.
#[derive(Clone)]
pub struct SigningKey(KeySource);

#[derive(Clone)]
enum KeySource {
    Memory(Box<ed25519_dalek::SigningKey>),
    External { public_key: PublicKey, key: Arc<dyn ExternalKey> },
}

// A key has no state that a panic could leave half changed.
impl std::panic::UnwindSafe for SigningKey {}
impl std::panic::RefUnwindSafe for SigningKey {}

impl SigningKey {
    /// The key for an RFC 8032 seed. The caller takes the seed from a cryptographic random
    /// generator.
    pub fn from_seed(seed: [u8; 32]) -> SigningKey {
        SigningKey(KeySource::Memory(Box::new(ed25519_dalek::SigningKey::from_bytes(&seed))))
    }

    /// Wraps a key outside this process. Signing with it can fail, so its users call [`SigningKey::try_sign`] and
    /// [`Envelope::try_sign`].
    pub fn external(public_key: PublicKey, key: Arc<dyn ExternalKey>) -> SigningKey {
        SigningKey(KeySource::External { public_key, key })
    }

    /// Whether signing can wait and fail.
    pub fn is_external(&self) -> bool {
        matches!(self.0, KeySource::External { .. })
    }

    /// The fault that is known to prevent signing, if there is one. Always `None` for a key in memory.
    pub fn fault(&self) -> Option<CannotSign> {
        match &self.0 {
            KeySource::Memory(_) => None,
            KeySource::External { key, .. } => key.fault(),
        }
    }

    /// The RFC 8032 seed. It may be written only to a protected file.
    ///
    /// # Panics
    /// If the key [is external](SigningKey::is_external).
    pub fn seed(&self) -> zeroize::Zeroizing<[u8; 32]> {
        match &self.0 {
            KeySource::Memory(key) => zeroize::Zeroizing::new(key.to_bytes()),
            KeySource::External { .. } => panic!("an external key cannot be exported"),
        }
    }

    /// The public key.
    pub fn public_key(&self) -> PublicKey {
        match &self.0 {
            KeySource::Memory(key) => PublicKey(key.verifying_key().to_bytes()),
            KeySource::External { public_key, .. } => *public_key,
        }
    }

    /// Signs `message` without any prefix (RFC 8032 §5.1.6). Use [`Envelope::try_sign`] for records.
    ///
    /// # Errors
    /// [`CannotSign`], only for an external key.
    pub fn try_sign(&self, message: &[u8]) -> Result<Signature, CannotSign> {
        match &self.0 {
            KeySource::Memory(key) => Ok(Signature(key.sign(message).to_bytes())),
            KeySource::External { key, .. } => key.sign(message),
        }
    }

    /// Like [`SigningKey::try_sign`], for a key in memory. If an external key fails, the signature is invalid.
    pub fn sign(&self, message: &[u8]) -> Signature {
        self.try_sign(message).unwrap_or(NO_SIGNATURE)
    }
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SigningKey({})", self.public_key())
    }
}

/// A kind of record that can be signed.
pub trait Record: Canonical {
    /// The record's name in the signed bytes. No other kind ever uses it.
    const TYPE: &'static str;
}

/// The organism and epoch that a signature is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct SignatureScope {
    /// The organism's id: SHA-256 of its genesis.
    #[n(0)]
    pub organism_id: OrganismId,
    /// Epoch of the organism. It is 1 at genesis, and restore, recover and acts of the root raise
    /// it.
    #[n(1)]
    pub organism_epoch: u64,
}

/// The exact bytes that are signed for a record of `record_type`.
pub fn preimage(record_type: &str, scope: &SignatureScope, body_digest: &Digest) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(96 + record_type.len());
    bytes.extend_from_slice(b"redlatch/v1/");
    bytes.extend_from_slice(record_type.as_bytes());
    bytes.push(0);
    bytes.extend_from_slice(&scope.organism_id.0.0);
    bytes.extend_from_slice(&scope.organism_epoch.to_be_bytes());
    bytes.extend_from_slice(&body_digest.0);
    bytes
}

/// The signed bytes of a record that a subject writes into the brain. They name no organism or epoch, because a git
/// clone may belong to no organism, and because the record outlives an epoch. No other record type is called
/// `brain-record`.
fn authored_preimage(body: &[u8]) -> Vec<u8> {
    [&b"redlatch/v1/brain-record\0"[..], &Digest::of(body).0].concat()
}

/// Signs a record for the brain. The journal never accepts such a signature.
pub fn sign_authored(key: &SigningKey, body: &[u8]) -> Signature {
    key.sign(&authored_preimage(body))
}

/// Checks a signature of [`sign_authored`].
///
/// # Errors
/// [`BadSignature`] unless `key` has signed exactly these bytes as a record for the brain.
pub fn verify_authored(key: &PublicKey, body: &[u8], signature: &Signature) -> Result<(), BadSignature> {
    verify(key, &authored_preimage(body), signature)
}

/// A signed record, as it is sent and stored. The envelope does not say which kind of record it contains. The reader
/// knows the kind from the field or call in which the envelope arrives.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Envelope {
    /// The organism and epoch that the signature is for.
    #[n(0)]
    pub scope: SignatureScope,
    /// The key that signed.
    #[n(1)]
    pub key: PublicKey,
    /// Canonical bytes of the record. They are forwarded as they are and never encoded again.
    #[n(2)]
    pub body: Bytes,
    /// Signature over [`preimage`].
    #[n(3)]
    pub signature: Signature,
}

/// Why an [`Envelope`] is not a signed record of the expected kind.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// The body is not the record's canonical encoding.
    #[error("the record is not canonical: {0}")]
    NotCanonical(#[from] NotCanonical),
    /// The signature is not valid.
    #[error(transparent)]
    BadSignature(#[from] BadSignature),
}

impl Envelope {
    /// Signs `record` with `key` for `scope`. If an external key fails, the envelope [lacks its
    /// signature](Envelope::lacks_signature).
    pub fn sign<T: Record>(scope: SignatureScope, key: &SigningKey, record: &T) -> Envelope {
        let body = record.to_canonical();
        let signature = key.sign(&preimage(T::TYPE, &scope, &Digest::of(&body)));
        Envelope { scope, key: key.public_key(), body: Bytes(body), signature }
    }

    /// Like [`Envelope::sign`], for a key that may be external.
    ///
    /// # Errors
    /// [`CannotSign`] if the key fails.
    pub fn try_sign<T: Record>(scope: SignatureScope, key: &SigningKey, record: &T) -> Result<Envelope, CannotSign> {
        let body = record.to_canonical();
        let signature = key.try_sign(&preimage(T::TYPE, &scope, &Digest::of(&body)))?;
        Ok(Envelope { scope, key: key.public_key(), body: Bytes(body), signature })
    }

    /// Whether the key failed in [`Envelope::sign`]. Such an envelope never opens.
    pub fn lacks_signature(&self) -> bool {
        self.signature == NO_SIGNATURE
    }

    /// SHA-256 of the body: the record's digest.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.body.0)
    }

    /// SHA-256 of the whole envelope. An intent names its evidence by this digest.
    pub fn evidence_digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }

    /// Checks the signature, then decodes the record. There is no other way to get a [`Signed`]
    /// record.
    ///
    /// # Errors
    /// [`OpenError`] if the signature is not valid for the named key, or if the body is not the
    /// canonical encoding of a `T`.
    pub fn open<T: Record>(&self) -> Result<Signed<T>, OpenError> {
        let digest = self.digest();
        verify(&self.key, &preimage(T::TYPE, &self.scope, &digest), &self.signature)?;
        Ok(Signed { record: T::from_canonical(&self.body.0)?, envelope: self.clone(), digest })
    }

    /// Checks only the signature. Use this for records that must take effect even if they cannot be decoded: a
    /// RED that this build cannot read still stops everything.
    ///
    /// # Errors
    /// [`BadSignature`] if the signature is not valid for `T`'s kind and the named key.
    pub fn open_leniently<T: Record>(&self) -> Result<SignedBytes, BadSignature> {
        let digest = self.digest();
        verify(&self.key, &preimage(T::TYPE, &self.scope, &digest), &self.signature)?;
        Ok(SignedBytes(self.clone()))
    }
}

/// Proof that these bytes were signed as a record of the expected kind. The bytes may not decode.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SignedBytes(Envelope);

impl SignedBytes {
    /// The envelope with scope, key and bytes.
    pub fn envelope(&self) -> &Envelope {
        &self.0
    }
}

/// Proof that the named key has signed the record. The state decides whether that key may sign it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Signed<T> {
    record: T,
    envelope: Envelope,
    digest: Digest,
}

impl<T> Signed<T> {
    /// The record.
    pub fn record(&self) -> &T {
        &self.record
    }

    /// The key that signed.
    pub fn key(&self) -> &PublicKey {
        &self.envelope.key
    }

    /// The organism and epoch that the signature is for.
    pub fn scope(&self) -> &SignatureScope {
        &self.envelope.scope
    }

    /// SHA-256 of the record's canonical bytes.
    pub fn digest(&self) -> Digest {
        self.digest
    }

    /// The original envelope. Events store it.
    pub fn envelope(&self) -> &Envelope {
        &self.envelope
    }
}

#[cfg(test)]
mod tests;
