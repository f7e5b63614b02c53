//! The journal as static files, in the layout of C2SP tlog-tiles (c2sp.org/tlog-tiles). Any web
//! server can serve them, and every leaf can be proven from them.
//!
//! ```text
//!   256 leaves ──▶ tile/entries/x001/067     each leaf after its length
//!        └──────▶ tile/0/x001/067            the hashes of these leaves
//!                    └──▶ tile/1/004.p/44    the roots of 44 such tiles
//! ```
//!
//! A tile has up to 256 hashes, and a bundle has up to 256 leaves.
//!
//! A full tile never changes. The last tile of a row is partial until it is full. The path of a partial tile contains
//! its width, so the same tile in a larger tree is a different file.
//!
//! C2SP gives each leaf two bytes for its length, so a leaf has at most 65,535 bytes. Some leaves of
//! redlatch are longer. A bundle with such a leaf is stored under `tile/large/`, and has four bytes for
//! each length. The hashes have the same layout for all leaves.

use std::fmt;

use redlatch_types::bytes::Digest;
use redlatch_types::merkle::node_hash;
use redlatch_types::tree::{Frontier, NodeIndex};
use thiserror::Error;

/// Hashes of a full tile, and leaves of a full bundle.
pub const TILE_WIDTH: u64 = 256;
/// Levels of the tree in one tile: a full tile has one root, 8 levels above its hashes.
const TILE_HEIGHT: u8 = 8;
/// Rows of tiles that the largest tree needs.
const ROWS: u8 = 8;
const DIGEST_LEN: usize = 32;

/// What the elements of a tile are.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub enum TileContent {
    /// Hashes. Row 0 has the hashes of leaves. Each further row has the roots of the full tiles
    /// below it.
    Hashes(u8),
    /// Leaves, each with two bytes for its length.
    Leaves,
    /// Leaves, each with four bytes for its length.
    LongLeaves,
}

/// One file of the layout. Its path is what `Display` writes.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub struct Tile {
    /// What the tile contains.
    pub content: TileContent,
    /// Position in its row.
    pub index: u64,
    /// Number of elements: [`TILE_WIDTH`], or fewer in the last tile of a row.
    pub width: u64,
}

/// Why a file is not the tile that its path names.
#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
pub enum BadTile {
    /// The last element is incomplete.
    #[error("its last element is cut off")]
    CutOff,
    /// The file has more or fewer elements.
    #[error("it has {found} elements, but needs {expected}")]
    OtherWidth {
        /// Elements in the file.
        found: usize,
        /// Elements that the path names.
        expected: u64,
    },
}

impl Tile {
    /// Position of the tile's first element in its row.
    pub fn first(&self) -> u64 {
        self.index * TILE_WIDTH
    }

    /// Reads the hashes of a tile.
    ///
    /// # Errors
    /// [`BadTile`] if the file does not have exactly the tile's hashes.
    pub fn read_hashes(&self, bytes: &[u8]) -> Result<Vec<Digest>, BadTile> {
        let (hashes, rest) = bytes.as_chunks::<DIGEST_LEN>();
        if !rest.is_empty() {
            return Err(BadTile::CutOff);
        }
        self.check_width(hashes.len())?;
        Ok(hashes.iter().copied().map(Digest).collect())
    }

    /// Reads the leaves of a bundle.
    ///
    /// # Errors
    /// [`BadTile`] if the file does not have exactly the bundle's leaves.
    pub fn read_leaves<'a>(&self, bytes: &'a [u8]) -> Result<Vec<&'a [u8]>, BadTile> {
        let prefix_len = match self.content {
            TileContent::LongLeaves => 4,
            TileContent::Leaves | TileContent::Hashes(_) => 2,
        };
        let mut leaves = Vec::new();
        let mut rest = bytes;
        while !rest.is_empty() {
            let (length, after) = rest.split_at_checked(prefix_len).ok_or(BadTile::CutOff)?;
            let length = length.iter().fold(0, |length, byte| (length << 8) | usize::from(*byte));
            let (leaf, after) = after.split_at_checked(length).ok_or(BadTile::CutOff)?;
            leaves.push(leaf);
            rest = after;
        }
        self.check_width(leaves.len())?;
        Ok(leaves)
    }

    fn check_width(&self, found: usize) -> Result<(), BadTile> {
        let expected = self.width;
        if u64::try_from(found) == Ok(expected) { Ok(()) } else { Err(BadTile::OtherWidth { found, expected }) }
    }
}

/// Writes the path, for example `tile/0/x001/067.p/8`.
impl fmt::Display for Tile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.content {
            TileContent::Hashes(row) => write!(f, "tile/{row}/")?,
            TileContent::Leaves => f.write_str("tile/entries/")?,
            TileContent::LongLeaves => f.write_str("tile/large/")?,
        }
        // Three digits at a time. All parts but the last begin with an `x`.
        let mut parts = vec![self.index % 1000];
        let mut higher_digits = self.index / 1000;
        while higher_digits > 0 {
            parts.push(higher_digits % 1000);
            higher_digits /= 1000;
        }
        for part in parts.iter().skip(1).rev() {
            write!(f, "x{part:03}/")?;
        }
        write!(f, "{:03}", parts[0])?;
        if self.width < TILE_WIDTH {
            write!(f, ".p/{}", self.width)?;
        }
        Ok(())
    }
}

/// The bundles that are new when the journal grows from `before` to `size` leaves. All are returned with the content
/// `Leaves`. The file of a bundle with a long leaf has [`TileContent::LongLeaves`] instead.
pub fn bundles(before: u64, size: u64) -> impl Iterator<Item = Tile> {
    new_in_row(TileContent::Leaves, before, size)
}

/// The tiles of hashes that are new when the journal grows from `before` to `size` leaves.
pub fn hash_tiles(before: u64, size: u64) -> impl Iterator<Item = Tile> {
    (0..ROWS).flat_map(move |row| {
        let before = row_len(row, before);
        let len = row_len(row, size);
        new_in_row(TileContent::Hashes(row), before, len)
    })
}

/// All partial tiles of a journal. A larger journal no longer needs these files.
pub fn partial_tiles(size: u64) -> impl Iterator<Item = Tile> {
    let rows = (0..ROWS).map(move |row| (TileContent::Hashes(row), row_len(row, size)));
    let bundles = [TileContent::Leaves, TileContent::LongLeaves].map(|content| (content, size));
    let last =
        rows.chain(bundles).map(|(content, len)| Tile { content, index: len / TILE_WIDTH, width: len % TILE_WIDTH });
    last.filter(|tile| tile.width > 0)
}

/// Number of hashes in a row.
fn row_len(row: u8, size: u64) -> u64 {
    size >> (TILE_HEIGHT * row)
}

/// The tiles that are new when one row grows from `before` to `len` elements. A partial tile that grows counts as new.
fn new_in_row(content: TileContent, before: u64, len: u64) -> impl Iterator<Item = Tile> {
    let end = len.div_ceil(TILE_WIDTH);
    let first = if before < len { before / TILE_WIDTH } else { end };
    (first..end).map(move |index| Tile { content, index, width: (len - index * TILE_WIDTH).min(TILE_WIDTH) })
}

/// The file of a tile of hashes.
pub fn hashes_to_bytes(hashes: &[Digest]) -> Vec<u8> {
    hashes.iter().flat_map(|hash| hash.0).collect()
}

/// The encoded leaves of a bundle.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct BundleFile {
    /// [`TileContent::LongLeaves`] if a leaf needs it.
    pub content: TileContent,
    /// Each leaf after its length.
    pub bytes: Vec<u8>,
}

/// Encodes the leaves of a bundle.
pub fn leaves_to_bytes(leaves: &[Vec<u8>]) -> BundleFile {
    let is_long = |leaf: &Vec<u8>| u16::try_from(leaf.len()).is_err();
    let (content, prefix_len) =
        if leaves.iter().any(is_long) { (TileContent::LongLeaves, 4) } else { (TileContent::Leaves, 2) };
    let mut bytes = Vec::new();
    for leaf in leaves {
        let length = u32::try_from(leaf.len()).expect("a leaf has less than 4 GiB");
        bytes.extend_from_slice(&length.to_be_bytes()[4 - prefix_len..]);
        bytes.extend_from_slice(leaf);
    }
    BundleFile { content, bytes }
}

/// The hash of a complete subtree, from the tiles of a journal of `size` leaves. `read` yields the
/// hashes of a tile. Returns `None` if a needed tile is missing or too short. With this function, [`Frontier::restore`]
/// and the proofs of [`redlatch_types::tree`] need nothing but the files.
pub fn stored_hash(size: u64, node: NodeIndex, read: &mut dyn FnMut(Tile) -> Option<Vec<Digest>>) -> Option<Digest> {
    // Tiles store only every eighth level of the tree. So read the node's descendants on the nearest stored level, and
    // hash them in pairs up to the node.
    let row = node.level / TILE_HEIGHT;
    let height = node.level % TILE_HEIGHT;
    if row >= ROWS {
        return None;
    }
    let first = node.index.checked_mul(1 << height)?;
    let index = first / TILE_WIDTH;
    let width = row_len(row, size).checked_sub(index * TILE_WIDTH)?;
    let hashes = read(Tile { content: TileContent::Hashes(row), index, width: width.min(TILE_WIDTH) })?;
    let start = usize::try_from(first % TILE_WIDTH).ok()?;
    let mut hashes = hashes.get(start..start + (1 << height))?.to_vec();
    while hashes.len() > 1 {
        let (pairs, _) = hashes.as_chunks::<2>();
        hashes = pairs.iter().map(|[left, right]| node_hash(left, right)).collect();
    }
    hashes.pop()
}

/// Makes the tiles of hashes while leaves are appended. It keeps at most one partial tile for each
/// row, however many leaves there are.
#[derive(Clone, Debug, Default)]
pub struct TileWriter {
    frontier: Frontier,
    partial: [Vec<Digest>; ROWS as usize],
}

impl TileWriter {
    /// Continues after the first `size` leaves. `read` yields the hashes of their tiles. `None` if a
    /// tile is missing or too short.
    pub fn restore(size: u64, read: &mut dyn FnMut(Tile) -> Option<Vec<Digest>>) -> Option<TileWriter> {
        let frontier = Frontier::restore(size, &mut |node| stored_hash(size, node, read))?;
        let mut partial: [Vec<Digest>; ROWS as usize] = Default::default();
        for tile in partial_tiles(size) {
            if let TileContent::Hashes(row) = tile.content {
                partial[usize::from(row)] = read(tile)?;
            }
        }
        Some(TileWriter { frontier, partial })
    }

    /// The tree so far.
    pub fn frontier(&self) -> &Frontier {
        &self.frontier
    }

    /// Appends the hash of a leaf. Returns the tiles that are full now, with their hashes.
    pub fn append(&mut self, leaf_hash: Digest) -> Vec<(Tile, Vec<Digest>)> {
        let mut completed = Vec::new();
        self.frontier.append(leaf_hash, &mut completed);
        let mut full = Vec::new();
        for (node, hash) in completed {
            if node.level % TILE_HEIGHT != 0 {
                continue;
            }
            let row = node.level / TILE_HEIGHT;
            let hashes = &mut self.partial[usize::from(row)];
            hashes.push(hash);
            if node.index % TILE_WIDTH == TILE_WIDTH - 1 {
                let tile =
                    Tile { content: TileContent::Hashes(row), index: node.index / TILE_WIDTH, width: TILE_WIDTH };
                full.push((tile, std::mem::take(hashes)));
            }
        }
        full
    }

    /// The partial tiles, with their hashes.
    pub fn partial(&self) -> impl Iterator<Item = (Tile, &[Digest])> {
        partial_tiles(self.frontier.size()).filter_map(move |tile| match tile.content {
            TileContent::Hashes(row) => Some((tile, self.partial[usize::from(row)].as_slice())),
            TileContent::Leaves | TileContent::LongLeaves => None,
        })
    }
}

#[cfg(test)]
mod tests;
