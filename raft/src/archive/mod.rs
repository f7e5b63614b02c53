//! The journal on disk: its leaves, the nodes of its Merkle tree, its index, and the proofs that are made from them.
//!
//! | family | key | value |
//! |---|---|---|
//! | `Leaves` | position, u64 big-endian | canonical bytes of the event |
//! | `Nodes` | level u8, index u64 big-endian | RFC 6962 hash of that complete subtree |
//! | `Index` | bytes of the index key | position, u64 big-endian |
//! | `Meta` | `archive/moved` | how many leaves are only in the folder: u64 big-endian, framed |
//!
//! The oldest leaves may be in a folder of static files instead. `offload` moves them there, in bundles of
//! 256 leaves. The store keeps the root of each bundle and all nodes above. So this module can check
//! everything that it reads from the folder, and proofs of later leaves need no file.
//!
//! Apart from that, this module checks nothing. The reader of a proof verifies it against a signed
//! tree head. `machine` and `exchange` write these rows as part of their batches. `folder` holds the
//! settings of the folder.

pub(crate) mod folder;

use redlatch_base::exit;
use redlatch_journal::tiles::{TILE_WIDTH, Tile, TileContent};
use redlatch_store::{Engine, FORMAT_KEY, Family, FormatRecord, StorageFault, WriteBatch, framed, unframed};
use redlatch_tiles::{TileFolder, TileFolderError};
use redlatch_types::tree::{self, Frontier, NodeIndex};
use redlatch_types::{Digest, merkle};

use crate::planted::Bug;

/// Most leaves that one scan of the store reads: one bundle.
const SCAN_ROWS: usize = 256;

/// The level in the tree of a full bundle's root. Leaves have level 0.
pub(crate) const BUNDLE_LEVEL: u8 = 8;

const MOVED_KEY: &[u8] = b"archive/moved";

/// Reads the journal of one engine.
#[derive(Clone, Debug)]
pub struct Archive<E> {
    engine: E,
    /// The folder with the leaves that were moved out of the store.
    folder: Option<TileFolder>,
}

impl<E: Engine> Archive<E> {
    /// Returns an archive that reads only from `engine`. Reading a leaf that was moved to the folder is an error.
    pub fn new(engine: E) -> Self {
        Self::with_folder(engine, None)
    }

    /// Returns an archive that reads from `engine`, and reads moved leaves from `folder`.
    pub fn with_folder(engine: E, folder: Option<TileFolder>) -> Self {
        Self { engine, folder }
    }

    /// The store.
    pub(crate) fn engine(&self) -> &E {
        &self.engine
    }

    /// Number of leaves that are only in the folder: a multiple of [`TILE_WIDTH`].
    ///
    /// # Errors
    /// Any fault of the store. `Corrupt` if the record is damaged.
    pub fn moved(&self) -> Result<u64, StorageFault> {
        let Some(stored) = self.engine.get(Family::Meta, MOVED_KEY)? else {
            return Ok(0);
        };
        let what = "number of moved leaves";
        let moved = unframed(what, &stored).and_then(|bytes| match <[u8; 8]>::try_from(bytes) {
            Ok(moved) => Ok(u64::from_be_bytes(moved)),
            Err(_) => Err(StorageFault::Corrupt { what: what.into(), detail: "not 8 bytes".into() }),
        });
        moved.map_err(|fault| self.engine.record_fault(fault))
    }

    /// Returns the leaf at `position`. `None` if neither the store nor the folder has it.
    ///
    /// # Errors
    /// Any fault of the store. `Archive` if the leaf is in the folder and cannot be read there.
    pub fn leaf(&self, position: u64) -> Result<Option<Vec<u8>>, StorageFault> {
        let stored = self.engine.get(Family::Leaves, &leaf_key(position))?;
        if stored.is_some() || position >= self.moved()? {
            return Ok(stored);
        }
        let bundle = position / TILE_WIDTH;
        let leaves = self.bundle(bundle)?.into_iter().zip(bundle * TILE_WIDTH..);
        let mut leaves = leaves.filter(|(_, at)| *at == position);
        Ok(leaves.next().map(|(leaf, _)| leaf))
    }

    /// Returns consecutive leaves of `[from, to)`. Stops at a missing leaf, or after the leaf with which the total size
    /// reaches `bytes_max`. So the first leaf is returned even if it is larger than that.
    pub fn leaves(&self, from: u64, to: u64, bytes_max: usize) -> Result<Vec<Vec<u8>>, StorageFault> {
        let mut leaves = Vec::new();
        let mut next = from;
        let mut bytes = 0;
        while next < to && bytes < bytes_max {
            let found = self.leaves_of_bundle(next, to)?;
            if found.is_empty() {
                break;
            }
            for leaf in found {
                if bytes >= bytes_max {
                    return Ok(leaves);
                }
                bytes += leaf.len();
                leaves.push(leaf);
                next += 1;
            }
        }
        Ok(leaves)
    }

    /// Consecutive leaves of `[from, to)`, up to the end of the bundle that `from` is in.
    fn leaves_of_bundle(&self, from: u64, to: u64) -> Result<Vec<Vec<u8>>, StorageFault> {
        let bundle_start = from - from % TILE_WIDTH;
        let to = to.min(bundle_start.saturating_add(TILE_WIDTH));
        let rows = self.engine.scan(Family::Leaves, &leaf_key(from), &leaf_key(to), SCAN_ROWS)?;
        let rows = rows.into_iter().zip(from..);
        let consecutive = rows.take_while(|((key, _), position)| *key == leaf_key(*position));
        let leaves: Vec<_> = consecutive.map(|((_, leaf), _)| leaf).collect();
        if !leaves.is_empty() || from >= self.moved()? {
            return Ok(leaves);
        }
        let moved = self.bundle(bundle_start / TILE_WIDTH)?.into_iter().zip(bundle_start..);
        let moved = moved.filter(|(_, position)| (from..to).contains(position));
        Ok(moved.map(|(leaf, _)| leaf).collect())
    }

    /// The leaves of a full bundle in the folder. They are checked against the bundle's root in the store.
    fn bundle(&self, index: u64) -> Result<Vec<Vec<u8>>, StorageFault> {
        let leaves = self.read_folder(index, TileContent::Leaves, TileFolder::leaves)?;
        self.checked_subtree(index, leaves.iter().map(|leaf| merkle::leaf_hash(leaf)))?;
        Ok(leaves)
    }

    /// The nodes of a full bundle, made from its hashes in the folder. Their indices count from the
    /// bundle's first leaf. They are checked against the bundle's root in the store.
    fn bundle_nodes(&self, index: u64) -> Result<Vec<(NodeIndex, Digest)>, StorageFault> {
        let hashes = self.read_folder(index, TileContent::Hashes(0), TileFolder::hashes)?;
        self.checked_subtree(index, hashes)
    }

    /// Checks that the folder has the right leaves and hashes of the full bundle with this index.
    ///
    /// # Errors
    /// `Archive` with what is wrong, or any fault of the store.
    pub(crate) fn check_bundle(&self, index: u64) -> Result<(), StorageFault> {
        self.bundle(index)?;
        self.bundle_nodes(index).map(drop)
    }

    fn read_folder<T>(
        &self,
        index: u64,
        content: TileContent,
        read: impl FnOnce(&TileFolder, Tile) -> Result<T, TileFolderError>,
    ) -> Result<T, StorageFault> {
        let Some(folder) = &self.folder else {
            return Err(unreadable(index, "`archive.folder` is not set"));
        };
        let tile = Tile { content, index, width: TILE_WIDTH };
        read(folder, tile).map_err(|error| unreadable(index, &exit::chain(&error)))
    }

    /// Computes the nodes of a bundle from its leaf hashes. Fails if their root differs from the root in the store.
    fn checked_subtree(
        &self,
        index: u64,
        hashes: impl IntoIterator<Item = Digest>,
    ) -> Result<Vec<(NodeIndex, Digest)>, StorageFault> {
        let mut nodes = Vec::new();
        let mut frontier = Frontier::new();
        for hash in hashes {
            frontier.append(hash, &mut nodes);
        }
        let root = NodeIndex { level: BUNDLE_LEVEL, index };
        if self.stored_node(&root)? == Some(frontier.root()) {
            return Ok(nodes);
        }
        Err(unreadable(index, "a file has other leaves than this journal"))
    }

    /// The leaf position that the index has under `key`.
    ///
    /// # Errors
    /// Any fault of the store. `Corrupt` if the value is not a position.
    pub fn find(&self, key: &[u8]) -> Result<Option<u64>, StorageFault> {
        let value = self.engine.get(Family::Index, key)?;
        value.map(|it| self.position(it)).transpose()
    }

    /// Returns the leaf positions that the index has under the keys in `[from, to)`, for at most `limit` keys.
    pub fn find_between(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<u64>, StorageFault> {
        let rows = self.engine.scan(Family::Index, from, to, limit)?;
        rows.into_iter().map(|(_, value)| self.position(value)).collect()
    }

    fn position(&self, value: Vec<u8>) -> Result<u64, StorageFault> {
        match <[u8; 8]>::try_from(value) {
            Ok(position) => Ok(u64::from_be_bytes(position)),
            Err(_) => Err(self.engine.record_fault(StorageFault::Corrupt {
                what: "archive index".into(),
                detail: "a position is not 8 bytes".into(),
            })),
        }
    }

    /// Root of the first `size` leaves. `None` if a node is missing.
    pub fn root_at(&self, size: u64) -> Result<Option<Digest>, StorageFault> {
        let mut fault = None;
        let root = root_at(size, &mut |node| self.node_or_fault(node, &mut fault));
        fault.map_or(Ok(root), Err)
    }

    /// Returns the roots of the complete subtrees of the first `size` leaves. `None` if a node is missing.
    pub(crate) fn frontier(&self, size: u64) -> Result<Option<Frontier>, StorageFault> {
        let mut fault = None;
        let frontier = Frontier::restore(size, &mut |node| self.node_or_fault(node, &mut fault));
        fault.map_or(Ok(frontier), Err)
    }

    /// Inclusion proof of a leaf in the tree of the first `size` leaves.
    pub fn inclusion(&self, size: u64, position: u64) -> Result<Option<Vec<Digest>>, StorageFault> {
        let mut fault = None;
        let mut proof = tree::inclusion_proof(size, position, &mut |node| self.node_or_fault(node, &mut fault));
        if Bug::ProofReversed.planted() {
            proof.iter_mut().for_each(|hashes| hashes.reverse());
        }
        fault.map_or(Ok(proof), Err)
    }

    /// Consistency proof between two sizes of this journal.
    pub fn consistency(&self, old: u64, new: u64) -> Result<Option<Vec<Digest>>, StorageFault> {
        let mut fault = None;
        let proof = tree::consistency_proof(old, new, &mut |node| self.node_or_fault(node, &mut fault));
        fault.map_or(Ok(proof), Err)
    }

    /// Returns the hash of a complete subtree. `None` if neither the store nor the folder has it.
    pub(crate) fn node_hash(&self, node: NodeIndex) -> Result<Option<Digest>, StorageFault> {
        let stored = self.stored_node(&node)?;
        let levels_below_root = BUNDLE_LEVEL.saturating_sub(node.level);
        let bundle = node.index >> levels_below_root;
        // Only the nodes below the root of a moved bundle must be computed from the folder.
        if stored.is_some() || levels_below_root == 0 || bundle >= self.moved()? / TILE_WIDTH {
            return Ok(stored);
        }
        let in_bundle = NodeIndex { level: node.level, index: node.index - (bundle << levels_below_root) };
        let mut nodes = self.bundle_nodes(bundle)?.into_iter();
        Ok(nodes.find_map(|(at, hash)| (at == in_bundle).then_some(hash)))
    }

    fn stored_node(&self, node: &NodeIndex) -> Result<Option<Digest>, StorageFault> {
        let value = self.engine.get(Family::Nodes, &node_key(node))?;
        Ok(value.and_then(|value| value.try_into().ok()).map(Digest))
    }

    /// Like `node_hash`, for callbacks that cannot return an error. Stores the first error in `fault`.
    fn node_or_fault(&self, node: NodeIndex, fault: &mut Option<StorageFault>) -> Option<Digest> {
        self.node_hash(node).unwrap_or_else(|error| {
            fault.get_or_insert(error);
            None
        })
    }
}

fn unreadable(bundle: u64, detail: &str) -> StorageFault {
    StorageFault::Archive { first: bundle.saturating_mul(TILE_WIDTH), detail: detail.to_owned() }
}

/// Root of the first `size` leaves, computed from the complete subtrees (RFC 6962 §2.1).
fn root_at(size: u64, fetch: &mut dyn FnMut(NodeIndex) -> Option<Digest>) -> Option<Digest> {
    let mut root = None;
    let mut rest = size;
    // From the smallest subtree, on the right, to the largest.
    while rest > 0 {
        let level = rest.trailing_zeros();
        // Clear the lowest set bit: `rest` is now the first leaf of this subtree.
        rest &= rest - 1;
        let node = NodeIndex { level: u8::try_from(level).ok()?, index: rest >> level };
        let peak = fetch(node)?;
        root = Some(match root {
            None => peak,
            Some(right) => merkle::node_hash(&peak, &right),
        });
    }
    Some(root.unwrap_or_else(merkle::empty_root))
}

/// Key of a leaf.
pub(crate) fn leaf_key(position: u64) -> [u8; 8] {
    position.to_be_bytes()
}

fn node_key(node: &NodeIndex) -> [u8; 9] {
    let mut key = [0; 9];
    key[0] = node.level;
    key[1..].copy_from_slice(&node.index.to_be_bytes());
    key
}

/// Puts leaves from position `first` on into `batch`, with their nodes and index rows.
pub(crate) fn put(
    batch: &mut WriteBatch,
    first: u64,
    leaves: impl IntoIterator<Item = Vec<u8>>,
    nodes: &[(NodeIndex, Digest)],
    index: impl IntoIterator<Item = (Vec<u8>, u64)>,
) {
    for (position, leaf) in (first..).zip(leaves) {
        batch.put(Family::Leaves, leaf_key(position), leaf);
    }
    // Sort the nodes by level, which their keys begin with. The store inserts a key fastest if it directly follows the
    // previous key.
    let mut nodes = nodes.to_vec();
    nodes.sort_by_key(|(node, _)| node.level);
    for (node, digest) in &nodes {
        batch.put(Family::Nodes, node_key(node), digest.0);
    }
    for (key, position) in index {
        batch.put(Family::Index, key, position.to_be_bytes());
    }
}

/// The rows of a family with keys in `[first, end)`.
pub(crate) struct RowRange {
    pub(crate) family: Family,
    pub(crate) first: Vec<u8>,
    pub(crate) end: Vec<u8>,
}

/// The rows that the store no longer needs once the folder has the leaves `[from, to)`: the leaves,
/// and their nodes below the roots of bundles. Both ends are multiples of [`TILE_WIDTH`].
pub(crate) fn moved_rows(from: u64, to: u64) -> Vec<RowRange> {
    let node = |level: u8, position: u64| {
        let index = position >> level;
        node_key(&NodeIndex { level, index }).to_vec()
    };
    let nodes = (0..BUNDLE_LEVEL).map(|level| RowRange {
        family: Family::Nodes,
        first: node(level, from),
        end: node(level, to),
    });
    let first = leaf_key(from).to_vec();
    let end = leaf_key(to).to_vec();
    let leaves = RowRange { family: Family::Leaves, first, end };
    std::iter::once(leaves).chain(nodes).collect()
}

/// Returns the batch that deletes the leaves `[from, to)` from the store, so that they are only in the folder.
/// It also sets the store's format, so that earlier releases, which do not know the folder, refuse the store.
pub(crate) fn move_out(from: u64, to: u64) -> WriteBatch {
    let mut batch = WriteBatch::new();
    for RowRange { family, first, end } in moved_rows(from, to) {
        batch.delete_range(family, first, end);
    }
    batch.put(Family::Meta, MOVED_KEY, framed(&to.to_be_bytes()));
    let format = FormatRecord::CURRENT_ONLY.to_bytes();
    batch.put(Family::Meta, FORMAT_KEY, format);
    batch
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn computes_the_root_of_every_earlier_size() {
        let mut frontier = Frontier::new();
        let mut nodes = BTreeMap::new();
        let mut roots = vec![frontier.root()];
        for leaf in 0..70_u8 {
            let mut out = Vec::new();
            frontier.append(merkle::leaf_hash(&[leaf]), &mut out);
            nodes.extend(out.into_iter().map(|(node, digest)| (node_key(&node), digest)));
            roots.push(frontier.root());
        }
        for (size, root) in (0..).zip(&roots) {
            let found = root_at(size, &mut |node| nodes.get(&node_key(&node)).copied());
            assert_eq!(found, Some(*root), "size {size}");
        }
        assert_eq!(root_at(3, &mut |_| None), None);
    }
}
