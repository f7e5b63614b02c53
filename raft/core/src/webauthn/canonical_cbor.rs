//! Checks whether bytes are one CBOR map in the CTAP2 canonical form, without interpreting them.
//!
//! WebAuthn §2 lets every decoder refuse other forms. That form has shortest item headers, definite lengths, no tags,
//! ascending and unique keys, and at most four levels. Below feature level 7 the extensions of an assertion must have
//! this form. From that level on they are ignored.

/// Levels of nesting (CTAP 2.1 §8, "Message Encoding").
const DEPTH_MAX: u8 = 4;

// Major types of CBOR.
const UNSIGNED: u8 = 0;
const NEGATIVE: u8 = 1;
const BYTES: u8 = 2;
const TEXT: u8 = 3;
const ARRAY: u8 = 4;
const MAP: u8 = 5;
const SIMPLE_OR_FLOAT: u8 = 7;

/// `true` if all of `bytes` is one canonical map whose keys are text.
pub(super) fn is_map_by_name(bytes: &[u8]) -> bool {
    let Some(ItemHeader { major, argument: pairs, mut rest }) = read_header(bytes) else {
        return false;
    };
    let mut previous_key: &[u8] = &[];
    for _ in 0..pairs {
        let Some((key, after)) = split_map_entry(rest, 1) else {
            return false;
        };
        // Each key must be text, and its encoding must be greater than that of the previous key.
        if key[0] >> 5 != TEXT || key <= previous_key {
            return false;
        }
        previous_key = key;
        rest = after;
    }
    major == MAP && rest.is_empty()
}

/// Reads one key and value of a map. Returns the encoded key, and the bytes after the value.
fn split_map_entry(bytes: &[u8], depth: u8) -> Option<(&[u8], &[u8])> {
    let after_key = skip_item(bytes, depth)?;
    let key = &bytes[..bytes.len() - after_key.len()];
    Some((key, skip_item(after_key, depth)?))
}

/// Skips one item, and returns the bytes after it. `None` if the item is not canonical. Each item takes at least one
/// byte, so the loop over an array that claims a huge length still ends with the input.
fn skip_item(bytes: &[u8], depth: u8) -> Option<&[u8]> {
    let ItemHeader { major, argument, rest } = read_header(bytes)?;
    if matches!(major, ARRAY | MAP) && depth >= DEPTH_MAX {
        return None;
    }
    match major {
        UNSIGNED | NEGATIVE | SIMPLE_OR_FLOAT => Some(rest),
        BYTES => rest.get(usize::try_from(argument).ok()?..),
        TEXT => {
            let (text, rest) = rest.split_at_checked(usize::try_from(argument).ok()?)?;
            std::str::from_utf8(text).ok()?;
            Some(rest)
        }
        ARRAY => (0..argument).try_fold(rest, |rest, _| skip_item(rest, depth + 1)),
        MAP => {
            // The fold keeps the previous key, because the keys must ascend.
            let empty: &[u8] = &[];
            let (_, rest) = (0..argument).try_fold((empty, rest), |(last, rest), _| {
                split_map_entry(rest, depth + 1).filter(|(key, _)| *key > last)
            })?;
            Some(rest)
        }
        _ => None,
    }
}

struct ItemHeader<'a> {
    /// The major type, from the top three bits of the first byte.
    major: u8,
    /// A number or a length. It has no meaning for simple values and floats.
    argument: u64,
    /// The bytes after the header.
    rest: &'a [u8],
}

/// `None` unless the argument has its shortest form.
fn read_header(bytes: &[u8]) -> Option<ItemHeader<'_>> {
    let (&first, rest) = bytes.split_first()?;
    let major = first >> 5;
    let info = first & 0x1f;
    // Up to 23, `info` is the argument itself. 24 to 27 announce an argument of 1, 2, 4 or 8 bytes.
    let width = match info {
        0..=23 => 0,
        24..=27 => 1usize << (info - 24),
        _ => return None,
    };
    let (bytes, rest) = rest.split_at_checked(width)?;
    let argument = match width {
        0 => u64::from(info),
        _ => bytes.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte)),
    };
    let canonical = match (major, info) {
        // false, true, null, undefined, and floats of any width.
        (SIMPLE_OR_FLOAT, _) => matches!(info, 20..=23 | 25..=27),
        (_, 24) => argument > 23,
        (_, 25) => argument > 0xff,
        (_, 26) => argument > 0xffff,
        (_, 27) => argument > 0xffff_ffff,
        _ => true,
    };
    canonical.then_some(ItemHeader { major, argument, rest })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn accepted(text: &str) -> bool {
        is_map_by_name(&hex::decode(text.replace(' ', "")).unwrap())
    }

    #[test]
    fn canonical_maps_are_accepted() {
        for text in [
            "a0",                                          // empty map
            "a1 63 757669 01",                             // uvi
            "a2 61 61 f5 62 6161 40",                      // shorter key first
            "a1 6b 6372656450726f74656374 02",             // credProtect
            "a1 61 61 83 01 20 f6",                        // array
            "a1 61 61 a2 01 02 61 61 fb 3ff0000000000000", // map inside, float
            "a1 61 61 81 81 80",                           // four levels
            "a1 61 61 81 81 81 01",                        // and a number in the last one
            "a1 61 61 19 0100",                            // integer of two bytes
            "a1 61 61 1a 00010000",                        // of four
            "a1 61 61 1b 0000000100000000",                // of eight
            "a1 61 61 58 18 000000000000000000000000000000000000000000000000",
        ] {
            assert!(accepted(text), "{text}");
        }
    }

    #[test]
    fn a_repeated_name_is_refused() {
        for text in [
            "a2 61 61 01 61 61 02",       // same name twice
            "a1 61 61 a2 01 02 01 03",    // same key twice inside
            "a1 61 61 81 a2 01 02 01 03", // deeper inside
        ] {
            assert!(!accepted(text), "{text}");
        }
    }

    #[test]
    fn every_other_spelling_is_refused() {
        for text in [
            "",                       // nothing at all
            "a1",                     // truncated
            "a1 61 61",               // without value
            "a0 00",                  // trailing byte
            "80",                     // no map
            "40",                     // no map, and nothing follows
            "a1 01 02",               // key is no text
            "a2 62 6161 01 61 61 02", // order
            "bf ff",                  // indefinite
            "a1 61 61 9f ff",         // indefinite inside
            "a1 78 01 61 01",         // longer head of a text
            "a1 61 61 18 17",         // longer integers
            "a1 61 61 19 00ff",       //
            "a1 61 61 1a 0000ffff",   //
            "a1 61 61 1b 00000000ffffffff",
            "b8 01 61 61 01",               // longer head of a map
            "a1 61 61 c1 00",               // tag
            "a1 61 c3 01",                  // not UTF-8
            "a1 61 61 f8 20",               // simple value
            "a1 61 61 f0",                  // simple value
            "a1 61 61 1c",                  // reserved head
            "a1 61 61 81 81 81 80",         // five levels
            "a1 61 61 81 81 a1 01 80",      // five levels through a map
            "a1 61 61 42 00",               // truncated bytes
            "a1 61 61 5b ffffffffffffffff", // longer than memory
            "bb ffffffffffffffff 61 61 01", // more pairs than bytes
            "a1 61 61 9b ffffffffffffffff", // more items than bytes
        ] {
            assert!(!accepted(text), "{text}");
        }
    }
}
