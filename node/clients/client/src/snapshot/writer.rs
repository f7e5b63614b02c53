//! Writes leaves into the folder of a saved journal, bundle by bundle, with the hashes over them.
//!
//! The writer keeps one bundle in memory. It does not check the leaves: the caller compares the root with a signed
//! tree head.

use redlatch_journal::tiles::{self, TILE_WIDTH, Tile, TileContent, TileWriter};
use redlatch_tiles::TileFolder;
use redlatch_types::event::Event;
use redlatch_types::merkle::leaf_hash;
use redlatch_types::{Canonical, Digest, RosterEpoch};

use super::folder::damaged;
use crate::failure::Failure;

/// Appends leaves to a folder.
#[derive(Clone, Debug)]
pub(super) struct LeafWriter<'a> {
    folder: &'a TileFolder,
    tiles: TileWriter,
    /// Leaves of the last bundle, which is not full yet.
    bundle: Vec<Vec<u8>>,
    last_roster: RosterEpoch,
}

impl<'a> LeafWriter<'a> {
    /// Continues after the first `size` leaves of the folder.
    ///
    /// # Errors
    /// [`Failure`] if the folder does not have them.
    pub(super) fn open(folder: &'a TileFolder, size: u64) -> Result<LeafWriter<'a>, Failure> {
        let mut read = |tile| folder.hashes(tile).ok();
        let tiles = TileWriter::restore(size, &mut read).ok_or_else(|| {
            let path = folder.path().display();
            damaged(format!("{path} does not have the hashes of its {size} leaves"))
        })?;
        let bundle = partial_bundle(size).map(|it| folder.leaves(it));
        Ok(LeafWriter {
            folder,
            tiles,
            bundle: bundle.transpose()?.unwrap_or_default(),
            last_roster: RosterEpoch::default(),
        })
    }

    /// The folder.
    pub(super) fn folder(&self) -> &'a TileFolder {
        self.folder
    }

    /// Number of leaves so far.
    pub(super) fn size(&self) -> u64 {
        self.tiles.frontier().size()
    }

    /// Root of the tree over the leaves so far.
    pub(super) fn root(&self) -> Digest {
        self.tiles.frontier().root()
    }

    /// The last roster that an added leaf puts into force. 0 if no added leaf changes the roster.
    pub(super) fn last_roster(&self) -> RosterEpoch {
        self.last_roster
    }

    /// Reuses the full bundles that an interrupted run has left in the folder, up to `size` leaves. Returns whether any
    /// bundle was reused.
    pub(super) fn resume(&mut self, size: u64) -> Result<bool, Failure> {
        let first = self.size();
        for bundle in tiles::bundles(first, size).take_while(|it| it.width == TILE_WIDTH) {
            // The full bundle will replace the partial one, so it must begin with the same leaves.
            let leaves = self.folder.leaves(bundle).ok();
            let Some(leaves) = leaves.filter(|it| it.starts_with(&self.bundle)) else {
                break;
            };
            let already_added = self.bundle.len();
            for leaf in leaves.into_iter().skip(already_added) {
                let is_stored = true;
                self.append(leaf, is_stored)?;
            }
        }
        Ok(self.size() > first)
    }

    /// Adds the next leaf.
    pub(super) fn add(&mut self, leaf: Vec<u8>) -> Result<(), Failure> {
        let is_stored = false;
        self.append(leaf, is_stored)
    }

    /// Adds a leaf, and writes each file that it completes. `is_stored` says that the leaf's bundle is on disk already.
    fn append(&mut self, leaf: Vec<u8>, is_stored: bool) -> Result<(), Failure> {
        let event = Event::from_canonical(&leaf).ok();
        if let Some(Event::Bootstrapped { envelope: genesis, .. }) = &event {
            self.folder.store_genesis(genesis)?;
        }
        if let Some(roster) = event.as_ref().and_then(Event::roster) {
            self.last_roster = roster.roster_epoch;
        }
        let full_tiles = self.tiles.append(leaf_hash(&leaf));
        self.bundle.push(leaf);
        // A tile becomes full only when the bundle does. The first of the full tiles has the hashes of this bundle.
        if let Some((tile, _)) = full_tiles.first() {
            let leaves = std::mem::take(&mut self.bundle);
            if !is_stored {
                self.folder.store_leaves(*tile, &leaves)?;
            }
        }
        for (tile, hashes) in &full_tiles {
            self.folder.store_hashes(*tile, hashes)?;
        }
        Ok(())
    }

    /// Writes the tiles that are not full.
    pub(super) fn finish(&self) -> Result<(), Failure> {
        if let Some(bundle) = partial_bundle(self.size()) {
            self.folder.store_leaves(bundle, &self.bundle)?;
        }
        for (tile, hashes) in self.tiles.partial() {
            self.folder.store_hashes(tile, hashes)?;
        }
        Ok(())
    }
}

/// The last bundle of a journal of `size` leaves, if it is not full.
fn partial_bundle(size: u64) -> Option<Tile> {
    tiles::partial_tiles(size).find(|it| it.content == TileContent::Leaves)
}
