//! Snapshots of the journal's state, with their proof. A StateRoot leaf of the journal holds the
//! digest of the state at that point. A snapshot holds exactly such a state, and a tree head that
//! ends with this leaf and that a majority of nodes has signed. This module defines the form of snapshots on disk and
//! on the wire, and verifies them.
//!
//! The receiver trusts nothing in a snapshot. Starting with the roster in force, it verifies each
//! change of the roster with the keys of the previous one. The last roster proves the head, the
//! head proves the leaf, and the leaf proves the state and the log id. The membership must equal
//! the state's roster. `machine` creates snapshots.

use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};
use redlatch_journal::State;
use redlatch_proto::v1;
use redlatch_store::{Engine, Family, StorageFault, WriteBatch, framed, unframed};
use redlatch_types::chain::TrustedRoster;
use redlatch_types::checkpoint::Checkpoint;
use redlatch_types::event::{Event, StateRoot};
use redlatch_types::note::Note;
use redlatch_types::policy::RequiredSigners;
use redlatch_types::receipt::Receipt;
use redlatch_types::{Canonical, Digest, RosterEpoch, merkle};

use crate::heads::chain;
use crate::heads::{MajorityTreeHead, TreeHeadKeys};
use crate::log::config::{LogId, Snapshot, SnapshotMeta, StoredMembership, Vote};
use crate::log::entry::{decode_membership, encode_membership};
use crate::members::membership::Seats;
use crate::peer::connections::MESSAGE_BYTES_MAX;
use crate::peer::wire;
use crate::planted::Bug;

/// Most bytes of one part on the wire.
pub const PART_BYTES: usize = 256 << 10;
const _: () = assert!(PART_BYTES < MESSAGE_BYTES_MAX);
/// Most bytes of one part on disk.
const STORED_PART_BYTES: usize = 1 << 20;
/// Most bytes of a snapshot. Longer ones are refused before they are received.
pub const SNAPSHOT_BYTES_MAX: u64 = 4 << 30;

/// The name of a snapshot in errors of the store.
const WHAT: &str = "snapshot";
const HEADER_KEY: &[u8] = b"header";
const PART_PREFIX: &[u8] = b"part/";
/// The first key after all parts: `0` follows `/` in ASCII.
const PARTS_END: &[u8] = b"part0";

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
struct SnapshotContent {
    /// Canonical bytes of the state.
    #[n(0)]
    state: ByteVec,
    /// The StateRoot leaf, which is the last leaf of the tree.
    #[n(1)]
    leaf: ByteVec,
    /// The leaf's inclusion proof.
    #[n(2)]
    hashes: Vec<Digest>,
    /// The cosigned tree head.
    #[n(3)]
    tree_head: String,
    /// The time of that tree head, in milliseconds.
    #[n(4)]
    time_ms: u64,
    /// The receipts of all changes of the roster since the genesis, in order.
    #[n(5)]
    links: Vec<String>,
}

/// Why a snapshot is refused. The sender is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadSnapshot {
    /// It is not canonical.
    #[error("the snapshot is not canonical")]
    NotCanonical,
    /// The tree head belongs to another journal.
    #[error("the snapshot belongs to another journal")]
    OtherJournal,
    /// A change of the roster is not proven by the previous roster.
    #[error("the snapshot does not prove its changes of the roster")]
    BadChain,
    /// Fewer than a majority of the roster's voters have cosigned the tree head.
    #[error("the snapshot's head is cosigned by {found} nodes, {needed} are needed")]
    NotCosigned {
        /// Number of valid cosignatures by voters.
        found: usize,
        /// Number of voters in a majority.
        needed: usize,
    },
    /// The last leaf under the tree head is not the given StateRoot.
    #[error("the snapshot's leaf is not the state root under its head")]
    NotTheLeaf,
    /// The state does not match the leaf.
    #[error("the snapshot's state does not match its state root")]
    OtherState,
    /// The log id does not match the leaf.
    #[error("the snapshot's log id does not match its state root")]
    OtherEntry,
    /// openraft's membership differs from the state's roster.
    #[error("the snapshot's membership differs from its roster")]
    OtherMembership,
}

/// Only [`verify`] creates this.
#[derive(Debug)]
pub struct VerifiedSnapshot {
    /// The state.
    pub state: State,
    /// The tree head that proves it.
    pub tree_head: MajorityTreeHead,
    /// The links from the trusted roster to the roster that proves the tree head, each with the epoch that it leads to.
    pub links: Vec<(RosterEpoch, Receipt)>,
}

/// Encodes a snapshot.
#[must_use]
pub fn encode(
    state: Vec<u8>,
    leaf: Vec<u8>,
    hashes: Vec<Digest>,
    links: &[Receipt],
    tree_head: &MajorityTreeHead,
) -> Vec<u8> {
    SnapshotContent {
        state: state.into(),
        leaf: leaf.into(),
        hashes,
        links: links.iter().map(ToString::to_string).collect(),
        tree_head: tree_head.note.to_string(),
        time_ms: tree_head.time_ms,
    }
    .to_canonical()
}

/// Verifies a snapshot, starting from a trusted roster. This may be the roster in force or an
/// earlier one.
pub fn verify(meta: &SnapshotMeta, bytes: &[u8], trust: &TrustedRoster) -> Result<VerifiedSnapshot, BadSnapshot> {
    let content = SnapshotContent::from_canonical(bytes).map_err(|_| BadSnapshot::NotCanonical)?;
    let mut trust = trust.clone();
    let links = follow_links(&mut trust, &content.links)?;
    let keys = TreeHeadKeys::new(*trust.policy().origin(), trust.roster()).map_err(|_| BadSnapshot::OtherJournal)?;
    let note = Note::parse(&content.tree_head).map_err(|_| BadSnapshot::NotCanonical)?;
    let checkpoint = Checkpoint::parse(note.text()).map_err(|_| BadSnapshot::NotCanonical)?;
    if checkpoint.origin != keys.origin {
        return Err(BadSnapshot::OtherJournal);
    }
    let found = keys.cosigners(&note);
    let needed = keys.majority();
    if found < needed && !Bug::SnapshotOfOne.planted() {
        return Err(BadSnapshot::NotCosigned { found, needed });
    }
    let root = state_root(&content, &checkpoint).ok_or(BadSnapshot::NotTheLeaf)?;
    let state = State::from_bytes(&content.state).map_err(|_| BadSnapshot::NotCanonical)?;
    let frontier = &state.log.frontier;
    let same_tree = frontier.size() == checkpoint.size && frontier.root() == checkpoint.root;
    if !same_tree || state.digest() != root.authority_digest {
        return Err(BadSnapshot::OtherState);
    }
    if meta.last_log_id != Some(LogId::new_term_index(root.term, root.index)) {
        return Err(BadSnapshot::OtherEntry);
    }
    let roster = state.authority.governance.as_ref().map(|governance| &governance.roster);
    let membership = meta.last_membership.membership();
    if !roster.is_some_and(|roster| Seats::of(roster).equals(membership)) {
        return Err(BadSnapshot::OtherMembership);
    }
    let tree_head = MajorityTreeHead { size: checkpoint.size, root: checkpoint.root, time_ms: content.time_ms, note };
    Ok(VerifiedSnapshot { state, tree_head, links })
}

/// Moves `trust` along the links that come after it, and skips earlier ones. Returns the verified links by epoch.
fn follow_links(trust: &mut TrustedRoster, links: &[String]) -> Result<Vec<(RosterEpoch, Receipt)>, BadSnapshot> {
    let mut followed = Vec::new();
    for link in links {
        let link = Receipt::parse(link.as_bytes()).map_err(|_| BadSnapshot::NotCanonical)?;
        let event = Event::from_canonical(&link.leaf).map_err(|_| BadSnapshot::BadChain)?;
        let epoch = chain::roster_of(&event).ok_or(BadSnapshot::BadChain)?.roster_epoch;
        if epoch > trust.roster().roster_epoch {
            *trust = trust.follow(&link, RequiredSigners::Nodes).map_err(|_| BadSnapshot::BadChain)?;
            followed.push((epoch, link));
        }
    }
    Ok(followed)
}

/// Decodes the snapshot's leaf. Returns `None` unless it is a StateRoot, and the inclusion proof shows that it is the
/// last leaf of the checkpoint's tree.
fn state_root(content: &SnapshotContent, checkpoint: &Checkpoint) -> Option<StateRoot> {
    let Ok(Event::StateRoot { root }) = Event::from_canonical(&content.leaf) else {
        return None;
    };
    if root.size.checked_add(1) != Some(checkpoint.size) {
        return None;
    }
    let leaf = merkle::leaf_hash(&content.leaf);
    let size = checkpoint.size;
    let hashes = &content.hashes;
    merkle::verify_inclusion(root.size, size, &leaf, hashes, &checkpoint.root).ok()?;
    Some(root)
}

/// A name for the snapshot that ends with this entry.
#[must_use]
pub fn id_of(log_id: Option<&LogId>) -> String {
    log_id.map_or_else(|| String::from("none"), |id| format!("{}-{}", id.leader_id.term, id.index))
}

/// Cuts a snapshot into parts for the wire. The first part has the header.
pub(crate) fn parts(own_id: u64, vote: &Vote, snapshot: Snapshot) -> Vec<v1::SnapshotPart> {
    let Snapshot { meta, snapshot: bytes } = snapshot;
    let mut membership = Vec::new();
    encode_membership(meta.last_membership.membership(), &mut membership);
    let header = v1::SnapshotHeader {
        sender: own_id,
        vote: Some(wire::vote_out(vote)),
        last_log_id: meta.last_log_id.as_ref().map(wire::log_id_out),
        membership_log_id: meta.last_membership.log_id().as_ref().map(wire::log_id_out),
        membership,
        length: bytes.len() as u64,
    };
    let first = v1::SnapshotPart { header: Some(header), data: Vec::new(), done: false };
    let data = bytes.chunks(PART_BYTES).map(|data| v1::SnapshotPart { header: None, data: data.to_vec(), done: false });
    let last = v1::SnapshotPart { header: None, data: Vec::new(), done: true };
    std::iter::once(first).chain(data).chain(std::iter::once(last)).collect()
}

/// Converts the header of a received snapshot into openraft's description of the snapshot.
pub(crate) fn meta_in(header: &v1::SnapshotHeader) -> Result<SnapshotMeta, wire::Malformed> {
    let membership = decode_membership(&header.membership).map_err(|_| wire::Malformed("membership of a snapshot"))?;
    let last_log_id = header.last_log_id.map(wire::log_id_in);
    Ok(SnapshotMeta {
        last_log_id,
        last_membership: StoredMembership::new(header.membership_log_id.map(wire::log_id_in), membership),
    })
}

/// Puts a snapshot into `batch`, in place of the stored snapshot.
pub(crate) fn put(batch: &mut WriteBatch, meta: &SnapshotMeta, bytes: &[u8]) {
    batch.delete_range(Family::Snapshot, PART_PREFIX, PARTS_END);
    let mut membership = Vec::new();
    encode_membership(meta.last_membership.membership(), &mut membership);
    let header = StoredHeader {
        last: meta.last_log_id.map(|id| (id.leader_id.term, id.index)),
        membership_at: meta.last_membership.log_id().map(|id| (id.leader_id.term, id.index)),
        membership: membership.into(),
        length: bytes.len() as u64,
    };
    batch.put(Family::Snapshot, HEADER_KEY, framed(&header.to_canonical()));
    for (number, part) in (0_u32..).zip(bytes.chunks(STORED_PART_BYTES)) {
        batch.put(Family::Snapshot, part_key(number), framed(part));
    }
}

/// Reads the stored snapshot.
///
/// # Errors
/// Any fault of the store. `Corrupt` if the snapshot is damaged.
pub(crate) fn load<E: Engine>(engine: &E) -> Result<Option<Snapshot>, StorageFault> {
    let corrupt = |detail: &str| corrupt(engine, detail);
    let Some(header) = stored_header(engine)? else {
        return Ok(None);
    };
    let mut bytes = Vec::new();
    let mut number = 0_u32;
    while (bytes.len() as u64) < header.length {
        let part = engine.get(Family::Snapshot, &part_key(number))?;
        let part = part.ok_or_else(|| corrupt("a part is missing"))?;
        bytes.extend_from_slice(unframed(WHAT, &part).map_err(|fault| engine.record_fault(fault))?);
        number += 1;
    }
    let membership = decode_membership(&header.membership).map_err(|_| corrupt("membership"))?;
    let id = |(term, index)| LogId::new_term_index(term, index);
    let last_log_id = header.last.map(id);
    let meta =
        SnapshotMeta { last_log_id, last_membership: StoredMembership::new(header.membership_at.map(id), membership) };
    Ok(Some(Snapshot { meta, snapshot: bytes }))
}

/// Length of the stored snapshot in bytes.
///
/// # Errors
/// Any fault of the store. `Corrupt` if the header is damaged.
pub(crate) fn stored_length<E: Engine>(engine: &E) -> Result<Option<u64>, StorageFault> {
    Ok(stored_header(engine)?.map(|header| header.length))
}

fn stored_header<E: Engine>(engine: &E) -> Result<Option<StoredHeader>, StorageFault> {
    let Some(stored) = engine.get(Family::Snapshot, HEADER_KEY)? else {
        return Ok(None);
    };
    let header = unframed(WHAT, &stored).map_err(|fault| engine.record_fault(fault))?;
    let header = StoredHeader::from_canonical(header).map_err(|_| corrupt(engine, "header"))?;
    Ok(Some(header))
}

fn corrupt<E: Engine>(engine: &E, detail: &str) -> StorageFault {
    engine.record_fault(StorageFault::Corrupt { what: WHAT.into(), detail: detail.into() })
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
struct StoredHeader {
    /// Term and index of the last entry in the snapshot.
    #[n(0)]
    last: Option<(u64, u64)>,
    /// Term and index of the membership's entry.
    #[n(1)]
    membership_at: Option<(u64, u64)>,
    #[n(2)]
    membership: ByteVec,
    #[n(3)]
    length: u64,
}

fn part_key(number: u32) -> Vec<u8> {
    let mut key = PART_PREFIX.to_vec();
    key.extend_from_slice(&number.to_be_bytes());
    key
}
