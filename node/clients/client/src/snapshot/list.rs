//! Lists the saved journals in a folder, for `redlatch snapshot list`.
//!
//! It checks the signatures of each journal's tree head, and that no file is missing. It does not replay the leaves.

use std::fs;
use std::path::{Path, PathBuf};

use redlatch_base::file::FileError;
use redlatch_tiles::TileFolder;

use super::folder;
use crate::answer::{ListedJournal, ListedJournals};
use crate::failure::Failure;

/// The saved journals in a folder.
pub fn list(path: &Path) -> Result<ListedJournals, Failure> {
    let journals = folders(path)?.iter().filter_map(|it| describe(it)).collect();
    Ok(ListedJournals { journals })
}

/// The folders to examine: `path` itself if it contains a saved journal, and otherwise its subfolders, sorted by name.
fn folders(path: &Path) -> Result<Vec<PathBuf>, Failure> {
    if TileFolder::new(path).checkpoint()?.is_some() {
        return Ok(vec![path.to_owned()]);
    }
    let mut folders = Vec::new();
    for entry in fs::read_dir(path).map_err(FileError::io("read", path))? {
        let entry = entry.map_err(FileError::io("read", path))?.path();
        if entry.is_dir() {
            folders.push(entry);
        }
    }
    folders.sort();
    Ok(folders)
}

/// Describes a saved journal. `None` if the folder has neither a tree head nor a genesis.
pub(super) fn describe(path: &Path) -> Option<ListedJournal> {
    let folder = TileFolder::new(path);
    if matches!(folder.checkpoint(), Ok(None)) && folder.genesis().is_err() {
        return None;
    }
    let name = path.file_name().unwrap_or(path.as_os_str());
    let tree_head = folder::signed_tree_head(&folder);
    let missing = |size| {
        let tile = folder.first_missing(size)?;
        Some(format!("{tile} is missing"))
    };
    let problem = match &tree_head {
        Ok(tree_head) => missing(tree_head.checkpoint.size).or_else(|| Some(folder.check_act().err()?.to_string())),
        Err(failure) => Some(failure.text.clone()),
    };
    let tree_head = tree_head.ok();
    Some(ListedJournal {
        name: name.to_string_lossy().into_owned(),
        leaves: tree_head.as_ref().map(|it| it.checkpoint.size.into()),
        history: tree_head.as_ref().map(|tree_head| tree_head.checkpoint.origin.history.into()),
        signed_at: tree_head.map(|it| it.signed_at()),
        problem,
    })
}
