//! The encoding of a Raft entry, for the log on disk and for AppendEntries.
//!
//! Layout, big-endian: term u64, index u64, kind u8, then the payload. Kind 0 is blank and has no
//! payload. Kind 1 is a batch: its bytes up to the end. The log store adds checksums and keys.
//!
//! Kind 2 is a membership: the number of voter sets as u8 (two while the voters change), each voter set, and then the
//! set of all nodes. Each set is encoded as a u8 count and ascending ids u64.

use std::collections::BTreeSet;

use openraft::EntryPayload;

use crate::log::batch::Batch;
use crate::log::config::{Entry, LogId, Membership};

const KIND_BLANK: u8 = 0;
const KIND_BATCH: u8 = 1;
/// The byte before a membership, after term and index.
pub const KIND_MEMBERSHIP: u8 = 2;

/// Why bytes are not an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed raft entry: {0}")]
pub struct NotAnEntry(&'static str);

/// Encodes `entry`. A batch then counts as written (see [`Batch::bytes_for_log`]).
#[must_use]
pub fn encode(entry: &Entry) -> Vec<u8> {
    let mut out = Vec::with_capacity(32);
    out.extend_from_slice(&entry.log_id.leader_id.term.to_be_bytes());
    out.extend_from_slice(&entry.log_id.index.to_be_bytes());
    match &entry.payload {
        EntryPayload::Blank => out.push(KIND_BLANK),
        EntryPayload::Normal(batch) => {
            let bytes = batch.bytes_for_log();
            out.reserve_exact(1 + bytes.len());
            out.push(KIND_BATCH);
            out.extend_from_slice(bytes);
        }
        EntryPayload::Membership(membership) => {
            out.push(KIND_MEMBERSHIP);
            encode_membership(membership, &mut out);
        }
    }
    out
}

/// Decodes an entry.
///
/// # Errors
/// [`NotAnEntry`] if the bytes are malformed. The bytes of a batch are checked only when it is
/// applied.
pub fn decode(bytes: &[u8]) -> Result<Entry, NotAnEntry> {
    let mut rest = bytes;
    let term = u64::from_be_bytes(take(&mut rest)?);
    let index = u64::from_be_bytes(take(&mut rest)?);
    let [kind] = take::<1>(&mut rest)?;
    let payload = match kind {
        KIND_BLANK if rest.is_empty() => EntryPayload::Blank,
        KIND_BLANK => return Err(NotAnEntry("too long")),
        KIND_BATCH => EntryPayload::Normal(Batch::from_log(rest.to_vec())),
        KIND_MEMBERSHIP => EntryPayload::Membership(decode_membership(rest)?),
        _ => return Err(NotAnEntry("unknown kind")),
    };
    Ok(Entry { log_id: LogId::new_term_index(term, index), payload })
}

/// Encodes a membership. The record of the last applied entry and snapshots use the same layout.
pub fn encode_membership(membership: &Membership, out: &mut Vec<u8>) {
    let voter_sets = membership.get_joint_config();
    push_count(voter_sets.len(), out);
    for voters in voter_sets {
        push_ids(voters.iter().copied(), voters.len(), out);
    }
    let nodes: BTreeSet<u64> = membership.nodes().map(|(id, _)| *id).collect();
    push_ids(nodes.iter().copied(), nodes.len(), out);
}

/// Decodes a membership.
///
/// # Errors
/// [`NotAnEntry`] if the bytes are malformed or too long.
pub fn decode_membership(bytes: &[u8]) -> Result<Membership, NotAnEntry> {
    let mut rest = bytes;
    let [count] = take::<1>(&mut rest)?;
    let mut voter_sets = Vec::with_capacity(usize::from(count));
    for _ in 0..count {
        voter_sets.push(take_ids(&mut rest)?);
    }
    let nodes = take_ids(&mut rest)?;
    if !rest.is_empty() {
        return Err(NotAnEntry("too long"));
    }
    Membership::new(voter_sets, nodes).map_err(|_| NotAnEntry("a voter is not in the list of nodes"))
}

fn push_count(count: usize, out: &mut Vec<u8>) {
    // A roster has at most 9 nodes, and a joint configuration has two sets of voters.
    out.push(u8::try_from(count).unwrap_or(u8::MAX));
}

fn push_ids(ids: impl Iterator<Item = u64>, count: usize, out: &mut Vec<u8>) {
    push_count(count, out);
    for id in ids {
        out.extend_from_slice(&id.to_be_bytes());
    }
}

fn take_ids(rest: &mut &[u8]) -> Result<BTreeSet<u64>, NotAnEntry> {
    let [count] = take::<1>(rest)?;
    let mut ids = BTreeSet::new();
    for _ in 0..count {
        let id = u64::from_be_bytes(take(rest)?);
        if ids.last().is_some_and(|last| *last >= id) {
            return Err(NotAnEntry("ids not ascending"));
        }
        ids.insert(id);
    }
    Ok(ids)
}

fn take<const N: usize>(rest: &mut &[u8]) -> Result<[u8; N], NotAnEntry> {
    let (first, tail) = rest.split_first_chunk::<N>().ok_or(NotAnEntry("ends early"))?;
    *rest = tail;
    Ok(*first)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::batch::BatchContent;
    use proptest::prelude::*;

    fn entry(payload: EntryPayload<Batch, Membership>) -> Entry {
        Entry { log_id: LogId::new_term_index(7, 42), payload }
    }

    #[test]
    fn every_kind_round_trips() {
        let batch =
            Batch::new(&BatchContent { term: 7, leader: 1, commands: vec![vec![1, 2], vec![]] }).expect("small");
        let joint = Membership::new_with_defaults(
            vec![BTreeSet::from([1, 2, 3]), BTreeSet::from([1, 2, 4])],
            BTreeSet::from([5]),
        );
        for payload in [EntryPayload::Blank, EntryPayload::Normal(batch), EntryPayload::Membership(joint)] {
            let entry = entry(payload);
            assert_eq!(decode(&encode(&entry)), Ok(entry));
        }
    }

    #[test]
    fn a_voter_that_is_no_node_is_refused() {
        // One configuration with voter 9, and an empty list of nodes.
        let mut bytes = vec![1, 1];
        bytes.extend_from_slice(&9_u64.to_be_bytes());
        bytes.push(0);
        assert_eq!(decode_membership(&bytes), Err(NotAnEntry("a voter is not in the list of nodes")));
    }

    #[test]
    fn a_blank_entry_with_a_payload_is_too_long() {
        let mut bytes = encode(&entry(EntryPayload::Blank));
        bytes.push(0);
        assert_eq!(decode(&bytes), Err(NotAnEntry("too long")));
    }

    fn memberships() -> impl Strategy<Value = Membership> {
        let ids = || proptest::collection::btree_set(1_u64..=9, 0..=9);
        let voter_sets = proptest::collection::vec(ids(), 0..=2);
        (voter_sets, ids()).prop_map(|(voters, learners)| Membership::new_with_defaults(voters, learners))
    }

    fn entries() -> impl Strategy<Value = Entry> {
        let bytes = proptest::collection::vec(any::<u8>(), 0..40);
        prop_oneof![
            Just(()).prop_map(|()| entry(EntryPayload::Blank)),
            bytes.prop_map(|it| entry(EntryPayload::Normal(Batch::from_log(it)))),
            memberships().prop_map(|it| entry(EntryPayload::Membership(it))),
        ]
    }

    proptest! {
        #[test]
        fn no_changed_byte_panics_and_each_entry_has_one_encoding(
            valid in entries(),
            at in any::<proptest::sample::Index>(),
            replacement in proptest::collection::vec(any::<u8>(), 0..=2),
        ) {
            let mut bytes = encode(&valid);
            prop_assert_eq!(decode(&bytes), Ok(valid));
            let at = at.index(bytes.len());
            drop(bytes.splice(at..=at, replacement));
            if let Ok(entry) = decode(&bytes) {
                prop_assert_eq!(encode(&entry), bytes);
            }
        }
    }
}
