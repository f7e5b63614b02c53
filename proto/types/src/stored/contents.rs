//! A landing stores its touched owner rules and its changed lines as the last of its ancestors. Each of the two begins
//! with a tag that is longer than any object id.

use minicbor::{Decode, Encode};

use super::HasStoredForm;
use crate::bytes::Bytes;
use crate::codec::Canonical;
use crate::limits::{OWNER_RULES_BYTES_MAX, TEAM_LEVEL};
use crate::records::{self, ChangedLines};

const TOUCHED_RULES: &[u8] = b"redlatch/v1/owned-paths-of-a-landing\0";
const LINES: &[u8] = b"redlatch/v1/changed-lines-of-a-landing\0";
/// A list has a digest, and one byte for each rule. A rule takes more than 16 bytes of the constitution.
const TOUCHED_RULES_BYTES_MAX: usize = OWNER_RULES_BYTES_MAX / 16;

/// The ids of a candidate's ancestors that are new to the branch, and of their trees. Two more elements can follow, in
/// this order. The first is `redlatch/v1/owned-paths-of-a-landing`, a zero byte, the digest of the repository's patterns
/// for owners, and a byte for each pattern that is 1 if the landing touches it. The second is
/// `redlatch/v1/changed-lines-of-a-landing`, a zero byte, and an encoded `ChangedLines`.
#[derive(Encode, Decode)]
#[cbor(transparent)]
pub(super) struct ContentsListing(#[n(0)] Vec<Bytes>);

impl HasStoredForm for records::ContentsListing {
    type Form = ContentsListing;

    fn from_stored(ContentsListing(mut ancestors): ContentsListing) -> Self {
        let lines = take_last(&mut ancestors, LINES).map(|encoded| {
            ChangedLines::from_canonical(&encoded.0).ok().filter(ChangedLines::is_within_limits).ok_or(encoded)
        });
        let touched_rules = take_last(&mut ancestors, TOUCHED_RULES);
        Self { ancestors, touched_rules, lines }
    }

    fn to_stored(&self) -> ContentsListing {
        let touched_rules = self.touched_rules.iter().map(|rules| Bytes([TOUCHED_RULES, &rules.0].concat()));
        let lines = self.lines.iter().map(|lines| match lines {
            Ok(lines) => Bytes([LINES, &lines.to_canonical()].concat()),
            Err(encoded) => Bytes([LINES, &encoded.0].concat()),
        });
        ContentsListing(self.ancestors.iter().cloned().chain(touched_rules).chain(lines).collect())
    }
}

fn take_last(elements: &mut Vec<Bytes>, tag: &[u8]) -> Option<Bytes> {
    let value = Bytes(elements.last()?.0.strip_prefix(tag)?.to_vec());
    elements.pop();
    Some(value)
}

impl records::ContentsListing {
    /// The stored elements that a journal of this feature level counts and measures as object ids. A tagged element that
    /// is malformed or too large, or that comes below level 11, is among them, and so is refused for its length.
    pub fn elements_checked_as_ids(&self, feature_level: u64) -> Vec<Bytes> {
        let ContentsListing(mut elements) = self.to_stored();
        if feature_level >= TEAM_LEVEL {
            let has_touched_rules =
                self.touched_rules.as_ref().is_some_and(|rules| rules.0.len() <= TOUCHED_RULES_BYTES_MAX);
            let has_lines = self.lines.iter().flatten().any(ChangedLines::is_within_limits);
            elements.truncate(elements.len() - usize::from(has_touched_rules) - usize::from(has_lines));
        }
        elements
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::testing::{decoded, lists_of};
    use super::*;

    fn id() -> Bytes {
        Bytes(vec![1; 20])
    }

    fn touched_rules(length: usize) -> Bytes {
        Bytes([&b"redlatch/v1/owned-paths-of-a-landing\0"[..], &vec![1; length]].concat())
    }

    fn lines(encoded: &[u8]) -> Bytes {
        Bytes([&b"redlatch/v1/changed-lines-of-a-landing\0"[..], encoded].concat())
    }

    fn no_lines() -> Bytes {
        lines(&ChangedLines::default().to_canonical())
    }

    #[test]
    fn lifts_rules_and_lines_out_of_the_ancestors_and_older_levels_take_them_for_ids() {
        let listing: records::ContentsListing = decoded(&ContentsListing(vec![id(), touched_rules(2), no_lines()]));
        assert_eq!(listing.ancestors, [id()]);
        assert_eq!(listing.touched_rules, Some(Bytes(vec![1, 1])));
        assert_eq!(listing.lines, Some(Ok(ChangedLines::default())));
        assert_eq!(listing.elements_checked_as_ids(TEAM_LEVEL), [id()]);
        assert_eq!(listing.elements_checked_as_ids(TEAM_LEVEL - 1).len(), 3);
    }

    #[test]
    fn a_misplaced_malformed_or_large_element_is_checked_as_an_id() {
        for elements in [
            vec![no_lines(), id()],
            vec![no_lines(), touched_rules(2)],
            vec![touched_rules(2), lines(b"?")],
            vec![touched_rules(TOUCHED_RULES_BYTES_MAX + 1), no_lines()],
        ] {
            let listing: records::ContentsListing = decoded(&ContentsListing(elements.clone()));
            assert!(listing.elements_checked_as_ids(TEAM_LEVEL).iter().any(|it| *it != id()), "{elements:?}");
        }
    }

    #[test]
    fn malformed_lines_hide_neither_the_rules_nor_the_end_of_the_ancestors() {
        let listing: records::ContentsListing = decoded(&ContentsListing(vec![id(), touched_rules(2), lines(b"?")]));
        assert_eq!(listing.ancestors, [id()]);
        assert_eq!(listing.touched_rules, Some(Bytes(vec![1, 1])));
    }

    proptest! {
        #[test]
        fn any_elements_keep_their_bytes(elements in lists_of(vec![id(), touched_rules(2), no_lines(), lines(b"?")])) {
            let listing: records::ContentsListing = decoded(&ContentsListing(elements.clone()));
            prop_assert_eq!(listing.elements_checked_as_ids(TEAM_LEVEL - 1), elements);
        }
    }
}
