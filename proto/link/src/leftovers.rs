//! Removes what a killed git or a power loss leaves in a clone that can be fetched again.

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

/// The arguments with which git checks a clone. If this check fails, the clone is damaged.
pub const CHECK: [&str; 4] = ["fsck", "--connectivity-only", "--no-dangling", "--no-progress"];

/// Removes the locks and the empty objects below `folder` that have at least this age. Git never replaces an object
/// whose file exists, even if the file is empty.
///
/// # Errors
/// If the folder cannot be read or changed.
pub fn remove(folder: &Path, age_min: Duration) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        // Git may remove a file meanwhile.
        let Ok(metadata) = path.symlink_metadata() else { continue };
        let is_object = folder.parent().is_some_and(|it| it.ends_with("objects"));
        let is_leftover = path.extension().is_some_and(|it| it == "lock") || is_object && metadata.len() == 0;
        if metadata.is_dir() {
            remove(&path, age_min)?;
        } else if is_leftover && metadata.modified()?.elapsed().unwrap_or_default() >= age_min {
            fs::remove_file(path)?;
        }
    }
    Ok(())
}
