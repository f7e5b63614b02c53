//! Reads DSSE envelopes: a payload, its type, and signatures over both (DSSE 1.0).
//!
//! ```text
//!   {"payload", "payloadType", "signatures": [{"sig"}, …]} ─▶ message_to_sign ─▶ keys that signed it, each once
//! ```
//!
//! The `keyid` beside a signature is an unsigned hint. It is ignored, and each known key is tried.

use std::collections::BTreeSet;

use base64::Engine;
use base64::alphabet::{STANDARD, URL_SAFE};
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use redlatch_types::{PublicKey, Signature, sign};
use serde::Deserialize;

use crate::json;

/// Most signatures in one envelope.
const SIGNATURES_MAX: usize = 16;

/// How base64 is decoded. A text may use the standard or the URL-safe alphabet, but not mix them. Padding is optional.
/// Leftover bits that are not zero are an error.
const BASE64: GeneralPurposeConfig =
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);

/// A decoded envelope. Its signatures are not checked yet.
#[derive(Debug)]
pub struct DsseEnvelope {
    /// The type of the payload.
    pub payload_type: String,
    /// The signed bytes.
    pub payload: Vec<u8>,
    signatures: Vec<Signature>,
}

/// The JSON form of an envelope. Unknown members are ignored, as DSSE requires.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Written {
    payload: String,
    payload_type: String,
    signatures: Vec<WrittenSignature>,
}

#[derive(Deserialize)]
struct WrittenSignature {
    sig: String,
}

impl DsseEnvelope {
    /// Reads an envelope.
    ///
    /// # Errors
    /// A message if the bytes are not an envelope, or have too many signatures.
    pub fn parse(bytes: &[u8]) -> Result<DsseEnvelope, String> {
        let json_form: Written = json::read(bytes)?;
        if json_form.signatures.len() > SIGNATURES_MAX {
            return Err(format!("more than {SIGNATURES_MAX} signatures"));
        }
        let signatures = json_form.signatures.iter().map(|it| decode("sig", &it.sig));
        let signatures: Vec<Vec<u8>> = signatures.collect::<Result<_, _>>()?;
        // Keep only signatures with the length of Ed25519's. Those of other schemes are ignored.
        let ed25519 = signatures.into_iter().filter_map(|it| it.try_into().ok());
        Ok(DsseEnvelope {
            payload: decode("payload", &json_form.payload)?,
            payload_type: json_form.payload_type,
            signatures: ed25519.map(Signature).collect(),
        })
    }

    /// Whether it has a signature with the length of Ed25519's.
    pub fn is_signed(&self) -> bool {
        !self.signatures.is_empty()
    }

    /// Returns the keys of `known` that have signed type and payload. A key that signed twice counts once.
    pub fn signers<'a>(&self, known: &'a BTreeSet<PublicKey>) -> BTreeSet<&'a PublicKey> {
        let message = message_to_sign(&self.payload_type, &self.payload);
        let signed = |key: &&PublicKey| {
            let mut signatures = self.signatures.iter();
            signatures.any(|signature| sign::verify(key, &message, signature).is_ok())
        };
        known.iter().filter(signed).collect()
    }
}

fn decode(what: &str, text: &str) -> Result<Vec<u8>, String> {
    let alphabet = if text.contains(['-', '_']) { &URL_SAFE } else { &STANDARD };
    let engine = GeneralPurpose::new(alphabet, BASE64);
    engine.decode(text).map_err(|fault| format!("`{what}` is not base64: {fault}"))
}

/// DSSE's pre-authentication encoding. It contains the type, so a payload cannot be taken for another type.
pub fn message_to_sign(payload_type: &str, payload: &[u8]) -> Vec<u8> {
    let type_length = payload_type.len();
    let payload_length = payload.len();
    let mut message = format!("DSSEv1 {type_length} {payload_type} {payload_length} ").into_bytes();
    message.extend_from_slice(payload);
    message
}

#[cfg(test)]
mod tests {
    use base64::prelude::{BASE64_STANDARD, BASE64_STANDARD_NO_PAD, BASE64_URL_SAFE};
    use redlatch_types::SigningKey;

    use super::*;

    /// Bytes whose base64 differs between the two alphabets.
    const PAYLOAD: &[u8] = b"\xfb\xff\xfe~?";

    fn key(n: u8) -> SigningKey {
        SigningKey::from_seed([n; 32])
    }

    fn known(of: &[u8]) -> BTreeSet<PublicKey> {
        of.iter().map(|n| key(*n).public_key()).collect()
    }

    fn sig(n: u8, kind: &str) -> Vec<u8> {
        key(n).sign(&message_to_sign(kind, PAYLOAD)).0.to_vec()
    }

    fn envelope(payload: &str, kind: &str, signatures: &[String]) -> String {
        let signatures = signatures.iter().map(|it| format!(r#"{{"sig":"{it}"}}"#));
        let signatures: Vec<String> = signatures.collect();
        let signatures = signatures.join(",");
        format!(r#"{{"payload":"{payload}","payloadType":"{kind}","signatures":[{signatures}]}}"#)
    }

    #[test]
    fn encodes_the_example_of_the_specification() {
        let encoded = message_to_sign("http://example.com/HelloWorld", b"hello world");
        assert_eq!(encoded, b"DSSEv1 29 http://example.com/HelloWorld 11 hello world");
    }

    #[test]
    fn accepts_both_base64_alphabets_but_no_mixture() {
        let signature = BASE64_STANDARD.encode(sig(1, "t"));
        for payload in
            [BASE64_STANDARD.encode(PAYLOAD), BASE64_STANDARD_NO_PAD.encode(PAYLOAD), BASE64_URL_SAFE.encode(PAYLOAD)]
        {
            let text = envelope(&payload, "t", std::slice::from_ref(&signature));
            let read = DsseEnvelope::parse(text.as_bytes()).expect("an envelope");
            assert_eq!(read.payload, PAYLOAD);
            assert_eq!(read.signers(&known(&[1, 2])).len(), 1);
        }
        for payload in ["+_==", "+/-_", "YQ =", "YR==", "YQ=\\n="] {
            let text = envelope(payload, "t", std::slice::from_ref(&signature));
            let fault = DsseEnvelope::parse(text.as_bytes()).expect_err(payload);
            assert!(fault.contains("base64"), "{fault}");
        }
    }

    #[test]
    fn one_key_counts_once_and_only_for_the_type_that_it_signed() {
        let payload = BASE64_STANDARD.encode(PAYLOAD);
        let signed = |of: &[(u8, &str)]| {
            let signatures = of.iter().map(|(n, kind)| BASE64_URL_SAFE.encode(sig(*n, kind)));
            let text = envelope(&payload, "t", &signatures.collect::<Vec<_>>());
            let read = DsseEnvelope::parse(text.as_bytes()).expect("an envelope");
            read.signers(&known(&[1, 2])).len()
        };
        assert_eq!(signed(&[(1, "t"), (2, "t")]), 2);
        assert_eq!(signed(&[(1, "t"), (1, "t")]), 1);
        assert_eq!(signed(&[(1, "u"), (3, "t")]), 0);
        assert_eq!(signed(&[]), 0);
    }

    #[test]
    fn rejects_malformed_envelopes() {
        let payload = BASE64_STANDARD.encode(PAYLOAD);
        let many = vec![BASE64_STANDARD.encode(sig(1, "t")); SIGNATURES_MAX + 1];
        for text in [
            envelope(&payload, "t", &many),
            format!(r#"{{"payload":"{payload}","payloadType":"t"}}"#),
            format!(r#"{{"payload":"{payload}","payload":"","payloadType":"t","signatures":[]}}"#),
            r#"{"payloadType":"t","signatures":[]}"#.to_owned(),
        ] {
            assert!(DsseEnvelope::parse(text.as_bytes()).is_err(), "{text}");
        }
    }
}
