//! Deterministic CBOR (RFC 8949 §4.2): the bytes that are hashed and signed.
//!
//! Records are maps with ascending integer keys. Lengths are definite, integers take their shortest
//! form, and there are no floats. Every value has exactly one encoding. To enforce this, decoding
//! encodes the value again and compares the bytes. Another encoding of the same value, a repeated
//! key or an unknown key is [`NotCanonical`], and no field is used.

use minicbor::{Decode, Encode, encode};

/// Room for most records, so that encoding them allocates once.
const INITIAL_CAPACITY_BYTES: usize = 512;

/// The bytes are not the canonical encoding of a value of the expected type.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotCanonical {
    /// The bytes are not CBOR of the expected shape.
    #[error("not the expected CBOR: {0}")]
    Malformed(String),
    /// The bytes decode, but the canonical encoding of the value differs from them.
    #[error("the value has another canonical encoding")]
    OtherSpelling,
}

/// A value that has exactly one encoding.
pub trait Canonical: Sized {
    /// The one encoding of this value.
    fn to_canonical(&self) -> Vec<u8>;

    /// Decodes `bytes`, which must be the canonical encoding of a value.
    ///
    /// # Errors
    /// [`NotCanonical`] for all other bytes: truncated, with trailing bytes, unknown or repeated
    /// keys, integers that are not in their shortest form, indefinite lengths, or floats.
    fn from_canonical(bytes: &[u8]) -> Result<Self, NotCanonical>;
}

impl<T> Canonical for T
where
    T: Encode<()> + for<'b> Decode<'b, ()>,
{
    fn to_canonical(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(INITIAL_CAPACITY_BYTES);
        minicbor::encode(self, &mut bytes).expect("encoding into memory cannot fail");
        bytes
    }

    fn from_canonical(bytes: &[u8]) -> Result<Self, NotCanonical> {
        let value: T = minicbor::decode(bytes).map_err(|e| NotCanonical::Malformed(e.to_string()))?;
        let mut expected = ExpectedBytes(bytes);
        match minicbor::encode(&value, &mut expected) {
            Ok(()) if expected.0.is_empty() => Ok(value),
            _ => Err(NotCanonical::OtherSpelling),
        }
    }
}

/// A writer that stores nothing, and fails if the written bytes differ from the expected ones. It holds the expected
/// bytes that have not been written yet.
struct ExpectedBytes<'a>(&'a [u8]);

/// The encoding differs from the expected bytes.
#[derive(Debug)]
struct OtherBytes;

impl encode::Write for ExpectedBytes<'_> {
    type Error = OtherBytes;

    fn write_all(&mut self, written: &[u8]) -> Result<(), OtherBytes> {
        self.0 = self.0.strip_prefix(written).ok_or(OtherBytes)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[derive(Debug, Clone, PartialEq, Encode, Decode)]
    #[cbor(map)]
    struct Sample {
        #[n(1)]
        op: String,
        #[n(2)]
        seq: u64,
        #[n(3)]
        note: Option<String>,
    }

    fn sample() -> Sample {
        Sample { op: "RUN".into(), seq: 7, note: None }
    }

    #[test]
    fn every_other_spelling_is_refused() {
        let canonical = sample().to_canonical();
        assert_eq!(hex::encode(&canonical), "a2016352554e0207");
        for other in [
            "a2016352554e021807",               // longer integer
            "a2016352554e02190007",             //
            "a2016352554e021a00000007",         //
            "a2016352554e021b0000000000000007", //
            "a2016352554e02f94700",             // float
            "a2016352554e02c24107",             // bignum
            "a201780352554e0207",               // longer string head
            "bf016352554e0207ff",               // indefinite map
            "a2017f615261556 14eff0207",        // text in chunks (and a stray blank)
            "a202070163 52554e",                // keys swapped (and a stray blank)
            "a20207016352554e",                 // keys swapped
            "d9d9f7a2016352554e0207",           // self-describe prefix
            "a2016352554e020700",               // trailing byte
            "a20162c3280207",                   // not UTF-8
            "a3016352554e020703f6",             // explicit null
            "a3016352554e02070400",             // unknown key
            "a1016352554e",                     // missing key
            "a2016352554e02",                   // truncated
        ] {
            let bytes = hex::decode(other.replace(' ', "")).unwrap();
            assert!(Sample::from_canonical(&bytes).is_err(), "{other}");
        }
        assert_eq!(Sample::from_canonical(&canonical), Ok(sample()));
    }

    #[test]
    fn a_repeated_key_is_refused() {
        let bytes = hex::decode("a3016352554e020702 08".replace(' ', "")).unwrap();
        assert!(Sample::from_canonical(&bytes).is_err());
    }

    proptest! {
        #[test]
        fn decoding_implies_the_same_encoding(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            if let Ok(value) = Sample::from_canonical(&bytes) {
                prop_assert_eq!(value.to_canonical(), bytes);
            }
        }

        #[test]
        fn a_changed_byte_never_decodes_to_the_same_value(
            op in "[a-z]{0,8}",
            seq: u64,
            at: prop::sample::Index,
            flip in 1..=255u8,
        ) {
            let value = Sample { op, seq, note: None };
            let mut bytes = value.to_canonical();
            let i = at.index(bytes.len());
            bytes[i] ^= flip;
            if let Ok(other) = Sample::from_canonical(&bytes) {
                prop_assert_ne!(other, value);
            }
        }
    }
}
