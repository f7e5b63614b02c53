//! Compares redlatch's signature check with other Ed25519 verifiers.
//!
//! `frozen/ed25519.txt` has signatures about which verifiers disagree, and those of Project
//! Wycheproof, with the verdict of five verifiers on each. `frozen/make_ed25519.py` makes the file
//! without redlatch's code, and explains its columns.

use redlatch_types::sign::{check_key, verify};
use redlatch_types::{PublicKey, Signature};

/// The verdicts of the five verifiers on one signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Verdicts {
    strict: bool,
    lax: bool,
    cofactored: bool,
    openssl: bool,
    sodium: bool,
}

struct Vector {
    name: &'static str,
    key: [u8; 32],
    message: Vec<u8>,
    signature: Vec<u8>,
    verdicts: Verdicts,
}

impl Vector {
    /// Whether redlatch accepts the signature. Bytes of another length are no signature.
    fn is_accepted(&self) -> bool {
        let signature = self.signature.as_slice().try_into().map(Signature);
        signature.is_ok_and(|it| verify(&PublicKey(self.key), &self.message, &it).is_ok())
    }

    /// Whether the lenient function of the same library accepts it. redlatch calls the strict one.
    fn is_accepted_by_lenient_check(&self) -> bool {
        use ed25519_dalek::Verifier as _;
        let Ok(key) = ed25519_dalek::VerifyingKey::from_bytes(&self.key) else {
            return false;
        };
        let signature = ed25519_dalek::Signature::from_slice(&self.signature);
        signature.is_ok_and(|it| key.verify(&self.message, &it).is_ok())
    }
}

fn from_hex(text: &str) -> Vec<u8> {
    assert!(text.len().is_multiple_of(2), "hex: {text}");
    let pairs = (0..text.len()).step_by(2).map(|at| &text[at..at + 2]);
    pairs.map(|pair| u8::from_str_radix(pair, 16).expect("hex")).collect()
}

fn vector(line: &'static str) -> Vector {
    let columns: Vec<&str> = line.split('|').collect();
    let [name, key, message, signature, verdicts] = columns[..] else {
        panic!("columns are missing or too many: {line}");
    };
    let verdicts: Vec<bool> = verdicts.chars().map(|verdict| verdict == 'y').collect();
    let [strict, lax, cofactored, openssl, sodium] = verdicts[..] else {
        panic!("five verdicts are needed: {line}");
    };
    Vector {
        name,
        key: from_hex(key).try_into().expect("32 bytes"),
        message: from_hex(message),
        signature: from_hex(signature),
        verdicts: Verdicts { strict, lax, cofactored, openssl, sodium },
    }
}

fn vectors() -> Vec<Vector> {
    let lines = include_str!("frozen/ed25519.txt").lines();
    lines.filter(|line| !line.starts_with('#')).map(vector).collect()
}

#[test]
fn every_vector_gets_the_verdict_of_the_strict_rule() {
    let vectors = vectors();
    for vector in &vectors {
        assert_eq!(vector.is_accepted(), vector.verdicts.strict, "{}", vector.name);
    }
    let accepted = vectors.iter().filter(|vector| vector.is_accepted()).count();
    assert_eq!((vectors.len(), accepted), (517, 133));
}

/// A receipt that redlatch accepts must also be valid for every other verifier.
#[test]
fn what_is_accepted_here_is_accepted_by_every_other_verifier() {
    for vector in vectors().iter().filter(|vector| vector.is_accepted()) {
        let all = Verdicts { strict: true, lax: true, cofactored: true, openssl: true, sodium: true };
        assert_eq!(vector.verdicts, all, "{}", vector.name);
        assert!(vector.is_accepted_by_lenient_check(), "{}", vector.name);
    }
}

/// The file must contain signatures that only some verifiers accept.
#[test]
fn what_only_a_lenient_verifier_accepts_is_refused() {
    let vectors = vectors();
    let refused = |others: fn(&Verdicts) -> bool| {
        let disputed = vectors.iter().filter(|vector| others(&vector.verdicts));
        disputed.filter(|vector| !vector.is_accepted()).count()
    };
    assert_eq!(refused(|other| other.lax), 28);
    assert_eq!(refused(|other| other.cofactored), 288);
    assert_eq!(refused(|other| other.openssl), 28);
    for vector in &vectors {
        let lax = vector.is_accepted_by_lenient_check();
        assert_eq!(lax, vector.verdicts.lax, "{}", vector.name);
    }
}

/// A signature of a small-order key is valid for every message, so no such key is accepted.
#[test]
fn no_key_of_small_order_or_of_another_spelling_is_acceptable() {
    let keys = vectors().into_iter().filter(|it| it.name.starts_with("A=T"));
    let keys: std::collections::BTreeSet<[u8; 32]> = keys.map(|vector| vector.key).collect();
    assert_eq!(keys.len(), 14);
    for key in keys {
        assert!(check_key(&PublicKey(key)).is_err(), "{key:02x?}");
    }
}
