//! `redlatch-tiles`: a folder with the journal as static files. It is a backup, an export for
//! auditors, and what a web server can serve.
//!
//! A *tile* is one file with up to 256 consecutive hashes or leaves of the journal's Merkle tree. As in C2SP's
//! tlog-tiles, a tile of leaves is a bundle, and the last tile of a row may be partial.
//!
//! ```text
//!   a node's archive, `snapshot save` ──▶ TileFolder ──▶ restore, recovery, auditors
//! ```
//!
//! | file | content |
//! |---|---|
//! | `checkpoint` | the signed tree head that covers the leaves |
//! | `tile/…` | hashes and leaves, see [`redlatch_journal::tiles`] |
//! | `genesis` | the signed genesis |
//! | `rosters` | receipts of all changes of the roster |
//! | `act` | the act of the root that began the present history. Absent in the first history |
//! | `recovery/leaves` | later leaves from the nodes that outlived a lost majority, and the position of the first |
//! | `owner` | the node that writes the folder, if it is a node's archive |
//!
//! A writer stores the checkpoint last and then removes outdated partial tiles. So the folder is
//! complete at every moment. This crate does not check whether the files belong together:
//! [`redlatch_journal::replay`] does. Clients use this crate, so it must not link RocksDB or
//! openraft.

#![forbid(unsafe_code)]

use std::fs;
use std::path::{Path, PathBuf};

use minicbor::{Decode, Encode};
use redlatch_base::Ignore;
use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_base::file::{self, Access, FileError};
use redlatch_journal::tiles::{self, BadTile, Tile, TileContent};
use redlatch_types::event::Event;
use redlatch_types::note::Note;
use redlatch_types::receipt::Receipt;
use redlatch_types::{Bytes, Canonical, Digest, Envelope};

const CHECKPOINT: &str = "checkpoint";
const GENESIS: &str = "genesis";
const ROSTERS: &str = "rosters";
const ACT: &str = "act";
const SURVIVORS: &str = "recovery/leaves";
const OWNER: &str = "owner";

/// The advice for an operator if the files of a saved journal were changed after saving.
pub const CHANGED_HINT: &str =
    "the folder was changed after it was saved: use another backup, and keep this one for an investigation";

/// The file `recovery/leaves`: consecutive leaves that the surviving nodes had after a majority was lost.
#[derive(Debug, Default, Encode, Decode)]
#[cbor(map)]
struct SurvivingLeaves {
    /// Position of the first leaf in the journal.
    #[n(0)]
    first: u64,
    #[n(1)]
    leaves: Vec<Bytes>,
}

/// Why a folder cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum TileFolderError {
    /// A file is missing, or the system refuses it.
    #[error(transparent)]
    File(#[from] FileError),
    /// A tile is cut off, or has another number of elements than its path says.
    #[error("{} is damaged: {why}", path.display())]
    Tile {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        why: BadTile,
    },
    /// A file that is not a tile has invalid content.
    #[error("{} is damaged: {why}", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        why: String,
    },
    /// The folder is the archive folder of a node. Only that node may write there.
    #[error("{} belongs to {owner}: it is the archive folder of that node", path.display())]
    Taken {
        /// The folder.
        path: PathBuf,
        /// The node.
        owner: String,
    },
}

impl ProcessError for TileFolderError {
    fn code(&self) -> ExitCode {
        match self {
            TileFolderError::File(error) => error.code(),
            TileFolderError::Tile { .. } | TileFolderError::Damaged { .. } => ExitCode::Error,
            TileFolderError::Taken { .. } => ExitCode::Refused,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            TileFolderError::File(FileError::Missing { .. }) => Some(
                "copy the whole folder again, with the files behind its links (cp -RL), or use another backup"
                    .to_owned(),
            ),
            TileFolderError::File(error) => error.hint(),
            TileFolderError::Tile { .. } | TileFolderError::Damaged { .. } => Some(
                "use another copy of the folder. Its files are binary: copy them without converting line ends"
                    .to_owned(),
            ),
            TileFolderError::Taken { .. } => {
                Some("name another folder. If this one is a copy, remove its file `owner`".to_owned())
            }
        }
    }
}

struct TileFile {
    /// The tile that the file stores. It may be the full one, although a partial one was requested.
    tile: Tile,
    bytes: Vec<u8>,
    path: PathBuf,
}

/// A folder with a journal.
#[derive(Clone, Debug)]
pub struct TileFolder {
    path: PathBuf,
}

impl TileFolder {
    /// The folder at `path`. It may be missing or empty.
    pub fn new(path: &Path) -> TileFolder {
        TileFolder { path: path.to_owned() }
    }

    /// Where the folder is.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Makes `owner` the only node that writes this folder. That node stays the owner for ever.
    ///
    /// # Errors
    /// [`TileFolderError::Taken`] if another node was first.
    pub fn claim(&self, owner: &str) -> Result<(), TileFolderError> {
        let mut found = self.owner()?;
        if found.is_none() {
            create_folder(&self.path)?;
            let path = self.path.join(OWNER);
            match file::create_file(&path, format!("{owner}\n").as_bytes(), Access::Public) {
                // Another node has claimed the folder at the same time.
                Err(FileError::Exists { .. }) => found = self.owner()?,
                created => return created.map_err(TileFolderError::from),
            }
        }
        let found = found.unwrap_or_default();
        if found == owner {
            return Ok(());
        }
        Err(self.taken(found))
    }

    /// Checks that this is not the archive folder of a node, because only that node may write there.
    ///
    /// # Errors
    /// [`TileFolderError::Taken`] if a node has claimed the folder.
    pub fn check_unclaimed(&self) -> Result<(), TileFolderError> {
        match self.owner()? {
            Some(owner) => Err(self.taken(owner)),
            None => Ok(()),
        }
    }

    /// The node that has claimed the folder, if any.
    fn owner(&self) -> Result<Option<String>, TileFolderError> {
        let found = file::read_if_exists(&self.path.join(OWNER))?;
        Ok(found.map(|name| String::from_utf8_lossy(&name).trim().to_owned()))
    }

    fn taken(&self, owner: String) -> TileFolderError {
        TileFolderError::Taken { path: self.path.clone(), owner }
    }

    /// The signed tree head. `None` if the folder has no journal yet.
    pub fn checkpoint(&self) -> Result<Option<Note>, TileFolderError> {
        let path = self.path.join(CHECKPOINT);
        let Some(bytes) = file::read_if_exists(&path)? else {
            return Ok(None);
        };
        let text = String::from_utf8(original_text(&bytes));
        let text = text.map_err(|error| damaged(&path, &error))?;
        let note = Note::parse(&text).map_err(|error| damaged(&path, &error))?;
        Ok(Some(note))
    }

    /// Replaces the signed tree head. Everything that it covers must be in the folder.
    pub fn store_checkpoint(&self, tree_head: &Note) -> Result<(), TileFolderError> {
        self.store(CHECKPOINT, tree_head.to_string().as_bytes())
    }

    /// The signed genesis.
    ///
    /// # Errors
    /// [`TileFolderError`] if the file is missing or damaged.
    pub fn genesis(&self) -> Result<Envelope, TileFolderError> {
        let path = self.path.join(GENESIS);
        Envelope::from_canonical(&file::read_file(&path)?).map_err(|error| damaged(&path, &error))
    }

    /// Stores the signed genesis.
    pub fn store_genesis(&self, genesis: &Envelope) -> Result<(), TileFolderError> {
        self.store(GENESIS, &genesis.to_canonical())
    }

    /// The receipts of all changes of the roster, in order.
    ///
    /// # Errors
    /// [`TileFolderError`] if the file is damaged.
    pub fn rosters(&self) -> Result<Vec<Receipt>, TileFolderError> {
        let links: Vec<Bytes> = self.read_record(ROSTERS).or_else(|error| {
            // The file is mostly text, so git and similar tools may have converted its line ends. Undo that, and
            // decode again. If this fails too, report the first error.
            let bytes = file::read_file(&self.path.join(ROSTERS))?;
            Canonical::from_canonical(&original_text(&bytes)).map_err(|_| error)
        })?;
        let links = links.iter().map(|link| Receipt::parse(&link.0));
        let links: Result<Vec<Receipt>, _> = links.collect();
        links.map_err(|error| damaged(&self.path.join(ROSTERS), &error))
    }

    /// Replaces the receipts of all changes of the roster. Also stores the act of the root that
    /// began the present history, if one of the receipts contains that act. Restoring a node that joins later needs the
    /// act.
    pub fn store_rosters(&self, links: &[Receipt]) -> Result<(), TileFolderError> {
        if let Some(act) = links.iter().rev().find_map(recovery_act) {
            self.store(ACT, &act.to_canonical())?;
        }
        let links = links.iter().map(|link| Bytes(link.to_string().into_bytes()));
        self.store(ROSTERS, &links.collect::<Vec<_>>().to_canonical())
    }

    /// Checks that the folder has the act that began the present history, if an act began it.
    ///
    /// # Errors
    /// [`TileFolderError`] if the file is missing or has other content.
    pub fn check_act(&self) -> Result<(), TileFolderError> {
        let Some(act) = self.rosters()?.iter().rev().find_map(recovery_act) else {
            return Ok(());
        };
        let path = self.path.join(ACT);
        if file::read_file(&path)? == act.to_canonical() {
            Ok(())
        } else {
            Err(damaged(&path, &"it is not the act that began this history"))
        }
    }

    /// Returns the leaves of `recovery/leaves` from position `from` on, in order. These leaves may lack the
    /// signatures of nodes and witnesses.
    ///
    /// The journal in the folder may have grown since the leaves were stored, so those before `from` are
    /// skipped. If the stored leaves begin after `from`, there would be a gap, and the result is empty.
    ///
    /// # Errors
    /// [`TileFolderError`] if the file is damaged.
    pub fn survivors(&self, from: u64) -> Result<Vec<Vec<u8>>, TileFolderError> {
        let found: SurvivingLeaves = self.read_record(SURVIVORS)?;
        let positions = found.first..;
        let later = positions.zip(found.leaves);
        let later = later.filter(|(at, _)| found.first <= from && *at >= from);
        Ok(later.map(|(_, leaf)| leaf.0).collect())
    }

    /// Replaces `recovery/leaves`. `first` is the position of the first of `leaves`.
    pub fn store_survivors(&self, first: u64, leaves: &[Vec<u8>]) -> Result<(), TileFolderError> {
        let leaves = leaves.iter().cloned().map(Bytes).collect();
        self.store(SURVIVORS, &SurvivingLeaves { first, leaves }.to_canonical())
    }

    /// Reads the hashes of a tile. If a partial tile is requested and only the full tile exists, returns the
    /// first hashes of the full tile.
    ///
    /// # Errors
    /// [`TileFolderError`] if the tile is missing or damaged.
    pub fn hashes(&self, tile: Tile) -> Result<Vec<Digest>, TileFolderError> {
        let TileFile { tile: found, bytes, path } = self.read_tile(tile)?;
        let hashes = found.read_hashes(&bytes);
        let mut hashes = hashes.map_err(|why| TileFolderError::Tile { path, why })?;
        hashes.truncate(width(tile));
        Ok(hashes)
    }

    /// Reads the leaves of a bundle, which may be stored in the usual form or in the form for long leaves. If
    /// a partial bundle is requested and only the full bundle exists, returns the first leaves of the full bundle.
    ///
    /// # Errors
    /// [`TileFolderError`] if the bundle is missing or damaged.
    pub fn leaves(&self, bundle: Tile) -> Result<Vec<Vec<u8>>, TileFolderError> {
        let TileFile { tile: found, bytes, path } = self.read_tile(bundle)?;
        let leaves = found.read_leaves(&bytes);
        let leaves = leaves.map_err(|why| TileFolderError::Tile { path, why })?;
        let leaves = leaves.into_iter().take(width(bundle));
        Ok(leaves.map(<[u8]>::to_vec).collect())
    }

    /// Returns the first tile that a journal of `size` leaves needs and that the folder lacks. `None` if no
    /// tile is missing.
    pub fn first_missing(&self, size: u64) -> Option<Tile> {
        let mut needed = tiles::bundles(0, size).chain(tiles::hash_tiles(0, size));
        let is_there = |tile: &Tile| {
            let mut candidates = self.candidates(*tile).into_iter();
            candidates.any(|(_, path)| path.is_file())
        };
        needed.find(|tile| !is_there(tile))
    }

    /// Stores the leaves of a bundle.
    pub fn store_leaves(&self, bundle: Tile, leaves: &[Vec<u8>]) -> Result<(), TileFolderError> {
        let tiles::BundleFile { content, bytes } = tiles::leaves_to_bytes(leaves);
        self.store(&Tile { content, ..bundle }.to_string(), &bytes)?;
        // A bundle has two possible files: one for usual leaves, and one for long leaves. An interrupted run may
        // have stored different leaves in the other file, so remove that file.
        let other = match content {
            TileContent::LongLeaves => TileContent::Leaves,
            TileContent::Leaves | TileContent::Hashes(_) => TileContent::LongLeaves,
        };
        let other = Tile { content: other, ..bundle };
        self.remove(other).map(drop)
    }

    /// Stores the hashes of a tile.
    pub fn store_hashes(&self, tile: Tile, hashes: &[Digest]) -> Result<(), TileFolderError> {
        self.store(&tile.to_string(), &tiles::hashes_to_bytes(hashes))
    }

    /// Removes the partial tiles that the journal had at `old_size` leaves, except those that it still needs
    /// at `new_size` leaves.
    pub fn remove_outdated(&self, old_size: u64, new_size: u64) -> Result<(), TileFolderError> {
        let current: Vec<Tile> = tiles::partial_tiles(new_size).collect();
        for tile in tiles::partial_tiles(old_size).filter(|tile| !current.contains(tile)) {
            let path = self.remove(tile)?;
            // Remove the tile's folder too. If the folder has other files, this fails and the folder stays.
            if let Some(folder) = path.parent() {
                fs::remove_dir(folder).ignore("fails unless the folder is empty");
            }
        }
        Ok(())
    }

    /// Removes the file of a tile, if it exists. Returns its path.
    fn remove(&self, tile: Tile) -> Result<PathBuf, TileFolderError> {
        let path = self.path.join(tile.to_string());
        match fs::remove_file(&path) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(FileError::io("remove", &path)(error).into())
            }
            _ => Ok(path),
        }
    }

    /// Reads the first of the tile's `candidates` that exists.
    fn read_tile(&self, tile: Tile) -> Result<TileFile, TileFolderError> {
        for (candidate, path) in self.candidates(tile) {
            if let Some(bytes) = file::read_if_exists(&path)? {
                return Ok(TileFile { tile: candidate, bytes, path });
            }
        }
        let path = self.path.join(tile.to_string());
        Err(FileError::Missing { path }.into())
    }

    /// The files that can contain a tile's elements: the tile itself, or the full tile at the same position.
    /// For a bundle, each of the two can also be in the form for long leaves.
    fn candidates(&self, tile: Tile) -> Vec<(Tile, PathBuf)> {
        let contents = match tile.content {
            TileContent::Hashes(_) => vec![tile.content],
            TileContent::Leaves | TileContent::LongLeaves => vec![TileContent::Leaves, TileContent::LongLeaves],
        };
        let mut candidates = Vec::new();
        for width in [tile.width, tiles::TILE_WIDTH] {
            for content in &contents {
                let candidate = Tile { content: *content, width, ..tile };
                candidates.push((candidate, self.path.join(candidate.to_string())));
            }
        }
        candidates
    }

    /// Reads a canonical record. Returns `T::default()` if the file is missing.
    fn read_record<T: Canonical + Default>(&self, name: &str) -> Result<T, TileFolderError> {
        let path = self.path.join(name);
        let Some(bytes) = file::read_if_exists(&path)? else {
            return Ok(T::default());
        };
        T::from_canonical(&bytes).map_err(|error| damaged(&path, &error))
    }

    fn store(&self, name: &str, bytes: &[u8]) -> Result<(), TileFolderError> {
        let path = self.path.join(name);
        if let Some(folder) = path.parent() {
            create_folder(folder)?;
        }
        file::replace_file(&path, bytes, Access::Public)?;
        Ok(())
    }
}

/// Undoes what editors and copy tools do to a text. Removes a byte-order mark, turns CRLF into LF, and
/// ends the text with exactly one line end. The signatures in the text are checked afterwards.
pub fn original_text(bytes: &[u8]) -> Vec<u8> {
    let bytes = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
    let mut text = Vec::with_capacity(bytes.len() + 1);
    for line in bytes.trim_ascii_end().split(|byte| *byte == b'\n') {
        text.extend_from_slice(line.strip_suffix(b"\r").unwrap_or(line));
        text.push(b'\n');
    }
    text
}

/// The act of the root in this receipt, if it begins a history.
fn recovery_act(link: &Receipt) -> Option<Envelope> {
    match Event::from_canonical(&link.leaf) {
        Ok(Event::RootActed { act, envelope: signed, .. }) if act.recovery.is_some() => Some(signed),
        _ => None,
    }
}

fn width(tile: Tile) -> usize {
    usize::try_from(tile.width).unwrap_or(usize::MAX)
}

/// Creates a folder with its parents, and syncs the directory entry of each new folder. Otherwise a power
/// loss could remove the folder, including the synced files in it.
fn create_folder(path: &Path) -> Result<(), FileError> {
    if path.as_os_str().is_empty() || path.is_dir() {
        return Ok(());
    }
    if let Some(parent) = path.parent() {
        create_folder(parent)?;
    }
    match fs::create_dir(path) {
        Err(error) if error.kind() != std::io::ErrorKind::AlreadyExists => Err(FileError::io("create", path)(error)),
        _ => file::sync_folder(path),
    }
}

fn damaged(path: &Path, why: &dyn std::fmt::Display) -> TileFolderError {
    TileFolderError::Damaged { path: path.to_owned(), why: why.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leaves_come_back_from_partial_full_and_long_bundles() {
        let place = tempfile::tempdir().expect("a folder");
        let folder = TileFolder::new(&place.path().join("backup"));
        assert_eq!(folder.checkpoint().expect("readable"), None);
        let leaves: Vec<Vec<u8>> = (0..=255_u8).map(|byte| vec![byte; 3]).collect();
        let [partial, full] = [8, 256].map(|size| {
            let bundle = tiles::bundles(0, size).next();
            bundle.expect("one bundle")
        });
        folder.store_leaves(partial, &leaves[..8]).expect("written");
        assert_eq!(folder.leaves(partial).expect("stored"), leaves[..8]);
        assert!(folder.leaves(full).is_err(), "only eight leaves are there");

        folder.store_leaves(full, &leaves).expect("written");
        folder.remove_outdated(8, 256).expect("removed");
        assert_eq!(folder.leaves(full).expect("stored"), leaves);
        let first = folder.leaves(partial).expect("the full one has them");
        assert_eq!(first, leaves[..8]);

        let long = vec![vec![7; 70_000]];
        let last = tiles::bundles(256, 257).next().expect("one bundle");
        folder.store_leaves(last, &long).expect("written");
        assert_eq!(folder.leaves(last).expect("stored"), long);
        let short = vec![vec![7]];
        folder.store_leaves(last, &short).expect("replaced");
        assert_eq!(folder.leaves(last).expect("stored"), short);
        folder.store_leaves(last, &long).expect("replaced");
        assert_eq!(folder.leaves(last).expect("stored"), long);
        assert_eq!(folder.first_missing(0), None);
        let hashes = folder.first_missing(257).expect("there are no hashes");
        assert_eq!(hashes.content, TileContent::Hashes(0));
    }

    #[test]
    fn keeps_the_leaves_of_survivors_beside_the_journal() {
        let place = tempfile::tempdir().expect("a folder");
        let folder = TileFolder::new(place.path());
        let survivors = |from| folder.survivors(from).expect("readable");
        assert!(survivors(0).is_empty(), "there is no file");
        let leaves = vec![vec![1], vec![2; 70_000]];
        folder.store_survivors(5, &leaves).expect("written");
        assert_eq!(survivors(5), leaves);
        assert_eq!(survivors(6), leaves[1..], "the journal has grown");
        assert!(survivors(7).is_empty() && survivors(9).is_empty());
        assert!(survivors(4).is_empty(), "leaf 4 is missing");
        folder.store_survivors(5, &[]).expect("written");
        assert!(survivors(5).is_empty());
        assert_eq!(folder.checkpoint().expect("readable"), None);
    }

    #[test]
    fn a_folder_has_one_owner() {
        let place = tempfile::tempdir().expect("a folder");
        let folder = TileFolder::new(&place.path().join("deep/archive"));
        folder.claim("n1").expect("a new folder");
        folder.claim("n1").expect("the same node again");
        let refused = folder.claim("n2").expect_err("it belongs to n1");
        assert!(matches!(refused, TileFolderError::Taken { owner, .. } if owner == "n1"));
        assert!(folder.check_unclaimed().is_err(), "only n1 may write there");
        let backup = TileFolder::new(&place.path().join("backup"));
        backup.check_unclaimed().expect("a new folder");
    }
}
