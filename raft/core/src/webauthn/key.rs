//! Public keys of credentials: ES256, EdDSA and RS256, in COSE encoding (RFC 9053 §7, RFC 8230 §4).
//!
//! WebAuthn requires the canonical CBOR of a COSE key with the required parameters only (§6.5.1.1).
//! So each kind has exactly one layout, and only the coordinates or the modulus vary. The code therefore parses no
//! CBOR, and compares the bytes with this layout. That excludes compressed points, private parts, other curves and
//! algorithms, and any other order or length of the parameters.
//!
//! ES256 accepts both signatures `(r, s)` and `(r, -s)`, because authenticators produce both. Anyone
//! can turn one into the other. That does no harm, because an approval is identified by its
//! challenge and not by its signature bytes, and each challenge is used once. The DER encoding of
//! each signature is unique. Ed25519 signatures go through the one verification function of
//! redlatch.
//!
//! RS256 is for Windows Hello, which often has no other algorithm. Its exponent is always 65537, so
//! a signature is cheap to check, and the forgeries that an exponent of 3 allows do not work.

use std::ops::RangeInclusive;

use p256::ecdsa::signature::Verifier as _;
use p256::ecdsa::{self, VerifyingKey};
use redlatch_types::limits::APPROVAL_LEVEL;
use redlatch_types::{PublicKey, Signature, sign};

use super::AssertionRefused;

/// The encoding of `{1: EC2, 3: ES256, -1: P-256, -2: x` up to the 32 bytes of x.
const ES256_X: [u8; 10] = [0xa5, 0x01, 0x02, 0x03, 0x26, 0x20, 0x01, 0x21, 0x58, 0x20];
/// The encoding of `-3: y` up to the 32 bytes of y.
const ES256_Y: [u8; 3] = [0x22, 0x58, 0x20];
/// The encoding of `{1: OKP, 3: EdDSA, -1: Ed25519, -2: x` up to the 32 bytes of x.
const EDDSA_X: [u8; 10] = [0xa4, 0x01, 0x01, 0x03, 0x27, 0x20, 0x06, 0x21, 0x58, 0x20];

/// The encoding of `{1: RSA, 3: RS256, -1: n` up to the two bytes with the length of n.
const RS256_N: [u8; 9] = [0xa4, 0x01, 0x03, 0x03, 0x39, 0x01, 0x00, 0x20, 0x59];
/// The encoding of `-2: 65537`.
const RS256_E: [u8; 5] = [0x21, 0x43, 0x01, 0x00, 0x01];
/// The exponent of each RS256 key.
#[cfg(feature = "rs256")]
const RSA_EXPONENT: u32 = 65_537;
/// Bytes of an RSA modulus: 2048 to 4096 bits.
const RSA_MODULUS_LEN: RangeInclusive<usize> = 256..=512;

/// The bytes are not an acceptable public key of a credential.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not the COSE key of an ES256, EdDSA or RS256 credential with valid numbers")]
pub struct BadCredentialKey;

/// The public key of a credential: a valid point of its curve, or an RSA modulus.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CredentialKey(KeyAlgorithm);

#[derive(Debug, Clone, PartialEq, Eq)]
enum KeyAlgorithm {
    Es256(VerifyingKey),
    EdDsa(PublicKey),
    /// The modulus, big-endian.
    Rs256(Vec<u8>),
}

impl CredentialKey {
    /// Decodes a key from its COSE encoding.
    ///
    /// # Errors
    /// [`BadCredentialKey`] for any other encoding, kind or curve, and for invalid numbers.
    pub fn from_cose(bytes: &[u8]) -> Result<CredentialKey, BadCredentialKey> {
        match CredentialKey::split_cose(bytes)? {
            (key, []) => Ok(key),
            _ => Err(BadCredentialKey),
        }
    }

    /// Decodes the key at the beginning of `bytes`, and returns it with the bytes after it. The
    /// attested data of a new credential has a key followed by extensions (§6.5.1).
    pub fn split_cose(bytes: &[u8]) -> Result<(CredentialKey, &[u8]), BadCredentialKey> {
        let bad = BadCredentialKey;
        if let Some(rest) = bytes.strip_prefix(&EDDSA_X) {
            let (x, rest) = rest.split_first_chunk::<32>().ok_or(bad)?;
            return Ok((CredentialKey::ed_dsa(PublicKey(*x))?, rest));
        }
        if let Some(rest) = bytes.strip_prefix(&RS256_N) {
            let (length, rest) = rest.split_first_chunk::<2>().ok_or(bad)?;
            let length = usize::from(u16::from_be_bytes(*length));
            let (modulus, rest) = rest.split_at_checked(length).ok_or(bad)?;
            let rest = rest.strip_prefix(&RS256_E).ok_or(bad)?;
            return Ok((CredentialKey::rs256(modulus)?, rest));
        }
        let rest = bytes.strip_prefix(&ES256_X).ok_or(bad)?;
        let (x, rest) = rest.split_first_chunk::<32>().ok_or(bad)?;
        let rest = rest.strip_prefix(&ES256_Y).ok_or(bad)?;
        let (y, rest) = rest.split_first_chunk::<32>().ok_or(bad)?;
        // 0x04 is the SEC1 tag of an uncompressed point.
        let point = [&[0x04], x.as_slice(), y.as_slice()].concat();
        Ok((CredentialKey::es256(&point)?, rest))
    }

    /// The ES256 key of an uncompressed SEC1 point, 65 bytes.
    ///
    /// # Errors
    /// [`BadCredentialKey`] for another length or form, and if the point is not on the curve.
    pub fn es256(sec1: &[u8]) -> Result<CredentialKey, BadCredentialKey> {
        // The decoder would also accept compressed, compact and identity forms.
        if sec1.len() != 65 || sec1[0] != 0x04 {
            return Err(BadCredentialKey);
        }
        let key = VerifyingKey::from_sec1_bytes(sec1).map_err(|_| BadCredentialKey)?;
        Ok(CredentialKey(KeyAlgorithm::Es256(key)))
    }

    /// The EdDSA key with these Ed25519 bytes.
    ///
    /// # Errors
    /// [`BadCredentialKey`] if the bytes are not a canonical point, or if the point has small
    /// order. A signature under such a key could be valid for many messages.
    pub fn ed_dsa(key: PublicKey) -> Result<CredentialKey, BadCredentialKey> {
        sign::check_key(&key).map_err(|_| BadCredentialKey)?;
        Ok(CredentialKey(KeyAlgorithm::EdDsa(key)))
    }

    /// The RS256 key with this modulus, big-endian, and the exponent 65537.
    ///
    /// # Errors
    /// [`BadCredentialKey`] unless the modulus is odd and has 2048 to 4096 bits in whole bytes.
    pub fn rs256(modulus: &[u8]) -> Result<CredentialKey, BadCredentialKey> {
        let has_top_bit = modulus.first().is_some_and(|it| it & 0x80 != 0);
        let is_odd = modulus.last().is_some_and(|it| it & 1 != 0);
        (has_top_bit && is_odd && RSA_MODULUS_LEN.contains(&modulus.len()))
            .then(|| CredentialKey(KeyAlgorithm::Rs256(modulus.to_vec())))
            .ok_or(BadCredentialKey)
    }

    /// The lowest feature level at which a key of this kind may be enrolled.
    pub fn feature_level(&self) -> u64 {
        match &self.0 {
            KeyAlgorithm::Es256(_) | KeyAlgorithm::EdDsa(_) => 1,
            KeyAlgorithm::Rs256(_) => APPROVAL_LEVEL,
        }
    }

    /// The key's COSE encoding, as it is stored.
    pub fn to_cose(&self) -> Vec<u8> {
        match &self.0 {
            KeyAlgorithm::Es256(key) => {
                let point = key.to_sec1_point(false);
                // The bytes are tag, x and y. A verifying key is never the identity, which would
                // have one byte.
                let (x, y) = point.as_bytes()[1..].split_at(32);
                [&ES256_X, x, &ES256_Y, y].concat()
            }
            KeyAlgorithm::EdDsa(key) => [EDDSA_X.as_slice(), key.as_bytes()].concat(),
            KeyAlgorithm::Rs256(modulus) => {
                // The constructor limits the length, so it always fits into two bytes.
                let length = u16::try_from(modulus.len()).unwrap_or(u16::MAX);
                let length = length.to_be_bytes();
                [&RS256_N[..], &length[..], modulus.as_slice(), &RS256_E[..]].concat()
            }
        }
    }

    /// Checks a signature as an authenticator encodes it (§6.5.5).
    pub(super) fn verify(&self, message: &[u8], signature: &[u8]) -> Result<(), AssertionRefused> {
        let malformed = AssertionRefused::SignatureMalformed;
        let holds = match &self.0 {
            KeyAlgorithm::Es256(key) => {
                let parsed = ecdsa::Signature::from_der(signature).map_err(|_| malformed)?;
                // The decoder may accept other encodings. Only the canonical one counts.
                if parsed.to_der().as_bytes() != signature {
                    return Err(malformed);
                }
                key.verify(message, &parsed).is_ok()
            }
            KeyAlgorithm::EdDsa(key) => {
                let parsed = Signature(signature.try_into().map_err(|_| malformed)?);
                sign::verify(key, message, &parsed).is_ok()
            }
            KeyAlgorithm::Rs256(modulus) if signature.len() != modulus.len() => return Err(malformed),
            KeyAlgorithm::Rs256(modulus) => rs256_holds(modulus, message, signature),
        };
        if holds { Ok(()) } else { Err(AssertionRefused::BadSignature) }
    }
}

/// Whether an RSA key with this modulus has signed the message (PKCS #1 v1.5 with SHA-256).
#[cfg(feature = "rs256")]
fn rs256_holds(modulus: &[u8], message: &[u8], signature: &[u8]) -> bool {
    let modulus = rsa::BoxedUint::from_be_slice_vartime(modulus);
    let hash = redlatch_types::Digest::of(message);
    let verify = |key: rsa::PublicKey| key.pkcs1v15_verify_prehash::<rsa::sha2::Sha256>(hash.as_bytes(), signature);
    rsa::PublicKey::new(modulus, RSA_EXPONENT.into()).and_then(verify).is_ok()
}

/// Without the feature `rs256`, the RSA library is not linked, and every RS256 signature is refused.
#[cfg(not(feature = "rs256"))]
fn rs256_holds(_: &[u8], _: &[u8], _: &[u8]) -> bool {
    false
}

#[cfg(test)]
mod tests;
