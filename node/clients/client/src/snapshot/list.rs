//! Lists the saved journals in a folder. It checks their heads and whether all files are there, and
//! decides no leaf.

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

/// The folders in a folder, sorted by name. The folder itself, if it has a saved journal.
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

/// Describes a saved journal. `None` if the folder has none.
pub(super) fn describe(path: &Path) -> Option<ListedJournal> {
    let folder = TileFolder::new(path);
    if matches!(folder.checkpoint(), Ok(None)) && folder.genesis().is_err() {
        return None;
    }
    let name = path.file_name().unwrap_or(path.as_os_str());
    let head = folder::signed_head(&folder);
    let missing = |size| {
        let tile = folder.first_missing(size)?;
        Some(format!("{tile} is missing"))
    };
    let problem = match &head {
        Ok(head) => missing(head.checkpoint.size).or_else(|| Some(folder.check_act().err()?.to_string())),
        Err(failure) => Some(failure.text.clone()),
    };
    let head = head.ok();
    Some(ListedJournal {
        name: name.to_string_lossy().into_owned(),
        leaves: head.as_ref().map(|it| it.checkpoint.size.into()),
        history: head.as_ref().map(|it| it.checkpoint.origin.history.into()),
        signed_at: head.map(|it| it.signed_at()),
        problem,
    })
}
