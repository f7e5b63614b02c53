//! Every encoded type has exactly one encoding for each value, and no bytes have two meanings.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::draw::encoded::{ENUMS, STRUCTS, WORDS};
use super::draw::{Gen, Type};
use super::source::encoded_types;

fn types() -> impl Iterator<Item = &'static Type> {
    STRUCTS.iter().chain(ENUMS).chain(WORDS)
}

#[test]
fn every_encoded_type_can_be_generated() {
    let drawn: BTreeSet<String> = types().map(|t| t.name.to_owned()).collect();
    let encoded = encoded_types();
    let forgotten: Vec<_> = encoded.difference(&drawn).collect();
    let gone: Vec<_> = drawn.difference(&encoded).collect();
    assert!(
        forgotten.is_empty() && gone.is_empty(),
        "tests/records/draw/encoded.rs: add {forgotten:?}, and remove {gone:?}, which no longer exist"
    );
    assert_eq!(drawn.len(), types().count(), "a type is listed twice");
}

/// Flips every bit of one instance of each type, and also adds and removes a byte at the end.
#[test]
fn no_altered_byte_of_any_type_says_the_same() {
    for ty in types() {
        // Take the longest of 16 instances, because its options and lists are filled.
        let bytes = (0..16).map(|seed| (ty.draw)(&mut Gen::new(seed)));
        let bytes = bytes.filter(|b| b.len() <= 8_192).max_by_key(Vec::len);
        let bytes = bytes.unwrap_or_else(|| (ty.draw)(&mut Gen::empty()));
        let tells_apart = (ty.compare_with)(&bytes);
        for at in 0..bytes.len() {
            let flips = (0..8).map(|bit| bytes[at] ^ (1 << bit));
            for byte in flips.chain([0x00, 0xff]).filter(|b| *b != bytes[at]) {
                let mut altered = bytes.clone();
                altered[at] = byte;
                assert!(tells_apart(&altered), "{} byte {at} as {byte:#04x}", ty.name);
            }
        }
        let longer = [&bytes[..], &[0]].concat();
        assert!(tells_apart(&longer), "{} with one more byte", ty.name);
        let shorter = &bytes[..bytes.len() - 1];
        assert!(tells_apart(shorter), "{} without its last byte", ty.name);
    }
}

#[test]
fn the_empty_instance_of_every_type_has_one_spelling() {
    for ty in types() {
        let bytes = (ty.draw)(&mut Gen::empty());
        assert_eq!(bytes, (ty.draw)(&mut Gen::empty()), "{}", ty.name);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn a_changed_byte_never_decodes_to_the_same_value(
        seed: u64,
        at: prop::sample::Index,
        flip in 1..=255u8,
    ) {
        for ty in types() {
            let bytes = (ty.draw)(&mut Gen::new(seed));
            let mut altered = bytes.clone();
            altered[at.index(bytes.len())] ^= flip;
            let tells_apart = (ty.compare_with)(&bytes);
            prop_assert!(tells_apart(&altered), "{}", ty.name);
        }
    }
}
