//! Builds the error for a user who has named a path that is not the folder of a saved journal.
//!
//! It looks for a saved journal above and below that path, so that the hint can say which path is needed.

use std::fs;
use std::path::{Path, PathBuf};

use redlatch_base::text::cut_list;
use redlatch_tiles::TileFolder;

use crate::failure::Failure;

/// How many levels below a folder are searched. An unpacked archive often has the whole original path.
const DEPTH_MAX: usize = 6;
/// Most entries of folders that a search reads.
const ENTRIES_MAX: usize = 10_000;
/// Most saved journals that a hint names.
const NAMED_MAX: usize = 5;

/// The failure for a path without the tree head of a saved journal.
pub(super) fn no_journal(path: &Path) -> Failure {
    let shown = path.display();
    let (what, hint) = if path.is_dir() {
        ("has no saved journal", folder_hint(path))
    } else if path.exists() {
        ("is a file, and a backup is a folder", file_hint(path))
    } else if let Ok(target) = fs::read_link(path) {
        let hint = format!("it is a link to {}: mount that place", target.display());
        ("does not exist", hint)
    } else {
        let hint = "name the folder that redlatch snapshot save has written";
        ("does not exist", hint.to_owned())
    };
    Failure::usage(format!("{shown} {what}")).hint(hint)
}

fn file_hint(path: &Path) -> String {
    let is_zip = path.extension().is_some_and(|it| it.eq_ignore_ascii_case("zip"));
    let unpack = if is_zip { "unzip" } else { "tar -xf" };
    hint_above(path).unwrap_or_else(|| {
        let shown = path.display();
        format!("if it is an archive, unpack it ({unpack} {shown}), and name the unpacked folder")
    })
}

fn folder_hint(path: &Path) -> String {
    if TileFolder::new(path).genesis().is_ok() {
        return "its file `checkpoint` is missing: copy the whole folder again, or repeat the interrupted save"
            .to_owned();
    }
    let found = journals_below(path);
    let named = cut_list(found.iter().map(|it| it.display().to_string()), NAMED_MAX);
    match found.first().and_then(|it| it.parent()) {
        Some(parent) => format!(
            "name one of the backups in it: {}. To compare them: redlatch snapshot list {}",
            named.join(", "),
            parent.display()
        ),
        None => hint_above(path).unwrap_or_else(|| {
            "name the folder with the file `checkpoint`, or save one: redlatch snapshot save FOLDER".to_owned()
        }),
    }
}

/// The hint for a path that lies inside a saved journal. `None` if no folder above the path has a saved journal.
fn hint_above(path: &Path) -> Option<String> {
    let path = std::path::absolute(path).ok()?;
    let folder = path.ancestors().skip(1).find(|it| has_journal(it))?;
    Some(format!("name the whole backup: {}", folder.display()))
}

/// The nearest saved journals below a folder, sorted by name.
fn journals_below(path: &Path) -> Vec<PathBuf> {
    let mut folders = vec![path.to_owned()];
    for _ in 0..DEPTH_MAX {
        // Skip the folders and entries that cannot be read.
        let entries = folders.iter().flat_map(fs::read_dir).flatten().flatten();
        let entries = entries.take(ENTRIES_MAX / DEPTH_MAX).map(|it| it.path());
        folders = entries.filter(|it| it.is_dir()).collect();
        if folders.iter().any(|it| has_journal(it)) {
            break;
        }
    }
    folders.retain(|it| has_journal(it));
    folders.sort();
    folders
}

fn has_journal(path: &Path) -> bool {
    matches!(TileFolder::new(path).checkpoint(), Ok(Some(_)))
}
