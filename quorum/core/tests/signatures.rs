//! Compares the signature check of the FROST library with the strict check that the journal uses.
//!
//! If the library accepted more, a ballot could end in a signature that the journal refuses. The
//! test vectors come from `redlatch-types`. Other Ed25519 libraries disagree about them.

use frost_ed25519::{Signature as GroupSignature, VerifyingKey};
use redlatch_types::sign::verify;
use redlatch_types::{PublicKey, Signature};

struct Vector {
    name: &'static str,
    key: PublicKey,
    message: Vec<u8>,
    signature: Signature,
}

impl Vector {
    fn is_valid_for_frost(&self) -> bool {
        let key = VerifyingKey::deserialize(&self.key.0);
        let signature = GroupSignature::deserialize(&self.signature.0);
        let (Ok(key), Ok(signature)) = (key, signature) else {
            return false;
        };
        key.verify(&self.message, &signature).is_ok()
    }

    fn is_valid_for_journal(&self) -> bool {
        verify(&self.key, &self.message, &self.signature).is_ok()
    }
}

fn bytes(text: &str) -> Vec<u8> {
    let pairs = (0..text.len()).step_by(2).map(|at| &text[at..at + 2]);
    pairs.map(|pair| u8::from_str_radix(pair, 16).expect("hex")).collect()
}

/// The vectors whose signature has a valid length.
fn vectors() -> Vec<Vector> {
    let lines = include_str!("../../../proto/types/tests/frozen/ed25519.txt").lines();
    let lines = lines.filter(|line| !line.starts_with('#'));
    let read = |line: &'static str| {
        let columns: Vec<&str> = line.split('|').collect();
        let [name, key, message, signature, _] = columns[..] else {
            panic!("columns are missing or too many: {line}");
        };
        Some(Vector {
            name,
            key: key.parse().expect("32 bytes"),
            message: bytes(message),
            signature: signature.parse().ok()?,
        })
    };
    lines.filter_map(read).collect()
}

/// The library multiplies by the cofactor, and refuses points with a torsion component.
#[test]
fn the_journal_accepts_every_signature_that_the_library_accepts() {
    let vectors = vectors();
    let accepted: Vec<&Vector> = vectors.iter().filter(|it| it.is_valid_for_frost()).collect();
    for vector in &accepted {
        assert!(vector.is_valid_for_journal(), "{}", vector.name);
    }
    assert!(accepted.len() > 80, "{} accepted", accepted.len());
}

/// A key from a ceremony has no torsion component. Only a forged key can have one.
#[test]
fn the_library_additionally_refuses_only_keys_with_a_torsion_component() {
    for vector in vectors() {
        if vector.is_valid_for_journal() && !vector.is_valid_for_frost() {
            let mixed = vector.name.starts_with("A+T") && !vector.name.starts_with("A+T0 R+T0");
            assert!(mixed, "{}", vector.name);
        }
    }
}
