//! Records store endpoints in lists of [`Name`]s, and a name has at most 64 characters. So a longer endpoint is split
//! into several entries of the form `TAG/NUMBER/PART`, in any order. They share `TAG`, the start of the whole
//! endpoint's digest.

use std::collections::BTreeSet;

use crate::bytes::Digest;
use crate::endpoint::{Endpoint, HOST_LEN_MAX};
use crate::ids::Name;
use crate::limits::NAME_LEN_MAX;

/// Characters of the tag that the entries of a long endpoint share.
const TAG_LEN: usize = 12;
/// Characters of a long endpoint in one entry. The entry also has the tag, one digit and two slashes.
const PART_LEN: usize = NAME_LEN_MAX - TAG_LEN - 3;
/// Most entries of one endpoint.
pub(crate) const ENTRIES_MAX: usize = (HOST_LEN_MAX + "/65535".len()).div_ceil(PART_LEN);

/// Splits the text of an endpoint into entries. Returns `None` if the text has a character that names do not allow.
pub(crate) fn entries_of(text: &str) -> Option<Vec<Name>> {
    if text.len() <= NAME_LEN_MAX {
        return Some(vec![Name::new(text).ok()?]);
    }
    let digest = Digest::of(text.as_bytes());
    let parts = text.as_bytes().chunks(PART_LEN).enumerate();
    let entry =
        |(number, part)| format!("{:.TAG_LEN$}/{number}/{}", hex::encode(digest.0), String::from_utf8_lossy(part));
    parts.map(|it| Name::new(&entry(it)).ok()).collect()
}

struct EndpointPart<'a> {
    tag: &'a str,
    text: &'a str,
}

/// Parses an entry `TAG/NUMBER/PART` of a long endpoint. Returns `None` for any other entry.
fn as_part(entry: &Name) -> Option<EndpointPart<'_>> {
    let (tag, rest) = entry.as_str().split_once('/')?;
    let (_number, text) = rest.split_once('/')?;
    Some(EndpointPart { tag, text })
}

/// Whether a record's list has a part of a long endpoint.
pub(crate) fn has_long(entries: &[Name]) -> bool {
    entries.iter().any(|it| as_part(it).is_some())
}

/// Reads the endpoint whose first entry is `first`. Returns `None` if `first` is not the first entry of a valid
/// endpoint, or if the entries with its tag in `list` are not exactly the entries of that endpoint.
fn read_from(first: &Name, list: &BTreeSet<&Name>) -> Option<Endpoint> {
    let endpoint_entries = match as_part(first) {
        Some(EndpointPart { tag, .. }) => {
            list.iter().copied().filter(|entry| as_part(entry).is_some_and(|part| part.tag == tag)).collect()
        }
        None => vec![first],
    };
    let text =
        String::from_iter(endpoint_entries.iter().map(|entry| as_part(entry).map_or(entry.as_str(), |part| part.text)));
    text.parse().ok().filter(|endpoint: &Endpoint| {
        endpoint.entries().first() == Some(first) && endpoint.entries().iter().eq(endpoint_entries)
    })
}

/// Reads the endpoints of a record's list, in the order of their first entries. An entry that belongs to no endpoint is
/// returned as an `Err`.
pub(crate) fn read_all<'a>(entries: impl IntoIterator<Item = &'a Name>) -> Vec<Result<Endpoint, &'a Name>> {
    let entries = Vec::from_iter(entries);
    let list = BTreeSet::from_iter(entries.iter().copied());
    let read = Vec::from_iter(entries.into_iter().map(|entry| read_from(entry, &list).ok_or(entry)));
    // The later entries of a long endpoint are errors so far, because no endpoint begins with them. Drop those errors.
    let used = BTreeSet::from_iter(read.iter().flatten().flat_map(Endpoint::entries));
    read.into_iter().filter(|result| !matches!(result, Err(entry) if used.contains(*entry))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_changed_or_added_parts_give_no_endpoint() {
        let entries = "a".repeat(120).parse::<Endpoint>().unwrap().entries();
        assert!(entries.iter().all(|it| it.as_str().parse::<Endpoint>().is_err()));
        let other = |number| [Name::new(&format!("{:.TAG_LEN$}/{number}/b", entries[0].as_str())).unwrap()];
        for list in [entries[..2].to_vec(), [&entries[..2], &other(2)].concat(), [&entries[..], &other(3)].concat()] {
            assert_eq!(read_all(&list), Vec::from_iter(list.iter().map(Err)));
        }
    }
}
