//! Tests for the layout of tiles: its paths, its files, and the proofs made from them.

use std::collections::BTreeMap;

use redlatch_types::merkle::{leaf_hash, verify_consistency, verify_inclusion};
use redlatch_types::tree::{consistency_proof, inclusion_proof};

use super::*;

fn paths(tiles: impl Iterator<Item = Tile>) -> Vec<String> {
    tiles.map(|tile| tile.to_string()).collect()
}

#[test]
fn paths_are_those_of_the_specification() {
    let path = |content, index, width| Tile { content, index, width }.to_string();
    let hashes = TileContent::Hashes;
    assert_eq!(path(hashes(0), 5, 256), "tile/0/005");
    assert_eq!(path(hashes(3), 1_234_067, 256), "tile/3/x001/x234/067");
    assert_eq!(path(hashes(0), 1_000, 7), "tile/0/x001/000.p/7");
    assert_eq!(path(TileContent::Leaves, 273, 112), "tile/entries/273.p/112");
    assert_eq!(path(TileContent::LongLeaves, 0, 1), "tile/large/000.p/1");
}

/// The example of C2SP tlog-tiles: a tree of 70,000 leaves.
#[test]
fn a_tree_has_the_tiles_of_the_specification() {
    let tiles: Vec<Tile> = hash_tiles(0, 70_000).collect();
    let row = |row| {
        let tiles = tiles.iter().filter(|it| it.content == TileContent::Hashes(row));
        let widths: Vec<u64> = tiles.map(|it| it.width).collect();
        let full = widths.iter().filter(|width| **width == TILE_WIDTH).count();
        (full, widths.last().copied())
    };
    assert_eq!(row(0), (273, Some(112)));
    assert_eq!(row(1), (1, Some(17)));
    assert_eq!(row(2), (0, Some(1)));
    assert_eq!(row(3), (0, None));
    assert_eq!(
        paths(partial_tiles(70_000)),
        ["tile/0/273.p/112", "tile/1/001.p/17", "tile/2/000.p/1", "tile/entries/273.p/112", "tile/large/273.p/112",]
    );
    assert_eq!(paths(hash_tiles(0, 256)), ["tile/0/000", "tile/1/000.p/1"]);
    assert_eq!(paths(hash_tiles(0, 0)), [""; 0]);
}

#[test]
fn a_larger_tree_needs_only_the_new_tiles() {
    assert_eq!(paths(bundles(300, 300)), [""; 0]);
    assert_eq!(paths(bundles(256, 257)), ["tile/entries/001.p/1"]);
    assert_eq!(paths(bundles(300, 600)), ["tile/entries/001", "tile/entries/002.p/88"]);
    assert_eq!(paths(hash_tiles(300, 600)), ["tile/0/001", "tile/0/002.p/88", "tile/1/000.p/2"]);
}

#[test]
fn leaves_come_back_from_their_bundle() {
    let short = vec![b"one".to_vec(), Vec::new(), vec![7; 65_535]];
    let mut long = short.clone();
    long.push(vec![8; 65_536]);
    for (leaves, expected) in [(short, TileContent::Leaves), (long, TileContent::LongLeaves)] {
        let BundleFile { content, bytes } = leaves_to_bytes(&leaves);
        assert_eq!(content, expected);
        let width = leaves.len() as u64;
        let bundle = Tile { content, index: 0, width };
        let read = bundle.read_leaves(&bytes).expect("a complete bundle");
        assert_eq!(read, leaves);
        let cut = bundle.read_leaves(&bytes[..bytes.len() - 1]);
        assert_eq!(cut, Err(BadTile::CutOff));
        let wider = Tile { width: width + 1, ..bundle };
        let other = wider.read_leaves(&bytes);
        assert!(matches!(other, Err(BadTile::OtherWidth { .. })));
    }
}

#[test]
fn hashes_come_back_from_their_tile() {
    let hashes = [leaf_hash(b"a"), leaf_hash(b"b")];
    let bytes = hashes_to_bytes(&hashes);
    let tile = Tile { content: TileContent::Hashes(0), index: 0, width: 2 };
    assert_eq!(tile.read_hashes(&bytes).as_deref(), Ok(&hashes[..]));
    assert_eq!(tile.read_hashes(&bytes[1..]), Err(BadTile::CutOff));
    let one = tile.read_hashes(&bytes[DIGEST_LEN..]);
    assert!(matches!(one, Err(BadTile::OtherWidth { found: 1, .. })));
}

/// The tiles of a journal, as files.
#[derive(Default)]
struct Folder {
    files: BTreeMap<String, Vec<u8>>,
    roots: Vec<Digest>,
}

impl Folder {
    /// Appends leaves until there are `size`. Removes the partial tiles of the smaller tree, like a
    /// second backup into the same folder.
    fn grow(&mut self, writer: &mut TileWriter, size: u64) {
        let before = writer.frontier().size();
        for leaf in before..size {
            self.roots.push(writer.frontier().root());
            for (tile, hashes) in writer.append(leaf_hash(&leaf.to_be_bytes())) {
                self.write(tile, &hashes);
            }
        }
        for (tile, hashes) in writer.partial() {
            self.write(tile, hashes);
        }
        for outdated in partial_tiles(before) {
            if !partial_tiles(size).any(|tile| tile == outdated) {
                self.files.remove(&outdated.to_string());
            }
        }
    }

    fn write(&mut self, tile: Tile, hashes: &[Digest]) {
        self.files.insert(tile.to_string(), hashes_to_bytes(hashes));
    }

    fn read(&self, tile: Tile) -> Option<Vec<Digest>> {
        let bytes = self.files.get(&tile.to_string())?;
        tile.read_hashes(bytes).ok()
    }
}

#[test]
fn a_folder_grows_and_proves_every_leaf() {
    let (mut folder, mut writer) = (Folder::default(), TileWriter::default());
    for size in [1, 255, 256, 300, 70_000] {
        folder.grow(&mut writer, size);
        let expected = paths(hash_tiles(0, size));
        assert_eq!(folder.files.len(), expected.len(), "{size}");
        assert!(expected.iter().all(|path| folder.files.contains_key(path)));
        // A second program continues from the files alone.
        writer = TileWriter::restore(size, &mut |tile| folder.read(tile)).expect("all tiles");
        let root = writer.frontier().root();
        for index in [0, size / 2, size - 1] {
            let mut fetch = |node| stored_hash(size, node, &mut |tile| folder.read(tile));
            let proof = inclusion_proof(size, index, &mut fetch).expect("all tiles");
            let leaf = leaf_hash(&index.to_be_bytes());
            assert_eq!(verify_inclusion(index, size, &leaf, &proof, &root), Ok(()));
            let proof = consistency_proof(index, size, &mut fetch).expect("all tiles");
            let old = &folder.roots[usize::try_from(index).expect("small")];
            assert_eq!(verify_consistency(index, old, size, &root, &proof), Ok(()));
        }
    }
    folder.files.remove("tile/1/001.p/17");
    let incomplete = TileWriter::restore(70_000, &mut |tile| folder.read(tile));
    assert!(incomplete.is_none());
}
