//! Saves the brain's snapshot as a checkpoint, from which the service loads it later. A crash leaves either the whole
//! checkpoint or none of it, because a write takes these steps:
//!
//! ```text
//!   partial/{snapshot, manifest} ─ sync ─▶ rename to NUMBER ─ sync ─▶ replace CURRENT ─ sync ─▶ remove older ones
//! ```
//!
//! Each checkpoint is a numbered folder. The file `CURRENT` has one line for the latest checkpoint and one for the
//! previous one, each with the folder's number and the digest of its manifest. The manifest has the digest of the
//! snapshot. Only one process may write to a folder. Each call of `reach` marks a point at which tests inject a crash.

#[cfg(test)]
pub(crate) mod tests;

use std::fs;
use std::path::{Path, PathBuf};

use redlatch_base::Ignore;
use redlatch_base::failpoint::reach;
use redlatch_base::file::{self, Access, FileError};
use redlatch_types::Digest;
use serde::{Deserialize, Serialize};

const CURRENT: &str = "CURRENT";
const PARTIAL: &str = "partial";
const MANIFEST: &str = "manifest";
const SNAPSHOT: &str = "snapshot";

#[derive(Serialize, Deserialize)]
struct CheckpointManifest {
    generation: u64,
    position: u64,
    snapshot: String,
}

/// A checkpoint whose files match their digests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedCheckpoint {
    /// The generation of its snapshot: a number that rises with each snapshot that the brain publishes.
    pub generation: u64,
    /// The journal's position when the ingest began.
    pub position: u64,
    /// The file with the snapshot.
    pub snapshot: PathBuf,
    /// The name of its folder.
    number: u64,
    /// Its line in `CURRENT`.
    line: String,
}

/// The checkpoints of one brain.
pub struct Checkpoints {
    folder: PathBuf,
}

impl Checkpoints {
    /// The checkpoints in `folder`, which need not exist.
    pub fn new(folder: &Path) -> Checkpoints {
        Checkpoints { folder: folder.to_owned() }
    }

    /// The latest checkpoint, or the previous one if the latest is damaged. With `None` the snapshot must be rebuilt.
    ///
    /// # Errors
    /// [`FileError`] if `CURRENT` exists and cannot be read.
    pub fn latest(&self) -> Result<Option<VerifiedCheckpoint>, FileError> {
        let current = file::read_if_exists(&self.folder.join(CURRENT))?.unwrap_or_default();
        Ok(String::from_utf8_lossy(&current).lines().find_map(|it| self.verified(it)))
    }

    /// The checkpoint that a line of `CURRENT` refers to. `None` if a file is unreadable or a digest does not match.
    fn verified(&self, line: &str) -> Option<VerifiedCheckpoint> {
        let (number, digest) = line.split_once(' ')?;
        let number: u64 = number.parse().ok()?;
        let folder = self.folder.join(number.to_string());
        let bytes = file::read_file(&folder.join(MANIFEST)).ok()?;
        let manifest: CheckpointManifest = serde_json::from_slice(&bytes).ok()?;
        let snapshot = folder.join(SNAPSHOT);
        let is_whole = Digest::of(&bytes).to_string() == digest
            && file::digest_file(&snapshot).ok()?.to_string() == manifest.snapshot;
        is_whole.then(|| VerifiedCheckpoint {
            generation: manifest.generation,
            position: manifest.position,
            snapshot,
            number,
            line: line.to_owned(),
        })
    }

    /// Writes a checkpoint. After `Ok` it survives power loss.
    ///
    /// # Errors
    /// [`FileError`], for example on a full disk. The latest checkpoint is then the old or the new one.
    pub fn write(&self, snapshot: &[u8], generation: u64, position: u64) -> Result<(), FileError> {
        let manifest = CheckpointManifest { generation, position, snapshot: Digest::of(snapshot).to_string() };
        let manifest = serde_json::json!(manifest).to_string();
        let previous = self.latest()?;
        let number = previous.as_ref().map_or(1, |it| it.number + 1);
        let partial = self.folder.join(PARTIAL);
        let whole = self.folder.join(number.to_string());
        // Either folder may exist already: a crash may have left it, or a damaged checkpoint may have the same number.
        remove_folder(&partial).and_then(|()| remove_folder(&whole))?;
        // If the write fails, for example on a full disk, remove the partial folder to free its space.
        write_folder(&partial, snapshot, &manifest)
            .inspect_err(|_| remove_folder(&partial).ignore("the next checkpoint removes what is left"))?;
        reach("brain.checkpoint.rename");
        fs::rename(&partial, &whole).map_err(FileError::io("rename", &partial))?;
        reach("brain.checkpoint.sync");
        file::sync_folder(&whole)?;
        reach("brain.checkpoint.switch");
        let previous_line = previous.as_ref().map_or("", |it| &it.line);
        let current = format!("{number} {}\n{previous_line}", Digest::of(manifest.as_bytes()));
        file::replace_file(&self.folder.join(CURRENT), current.as_bytes(), Access::Private)?;
        reach("brain.checkpoint.prune");
        prune(&self.folder, &[number, number - 1]);
        Ok(())
    }
}

fn write_folder(folder: &Path, snapshot: &[u8], manifest: &str) -> Result<(), FileError> {
    file::create_private_folder(folder)?;
    reach("brain.checkpoint.snapshot");
    file::create_file(&folder.join(SNAPSHOT), snapshot, Access::Private)?;
    reach("brain.checkpoint.manifest");
    file::create_file(&folder.join(MANIFEST), manifest.as_bytes(), Access::Private)
}

/// Removes a folder, if it exists.
pub(crate) fn remove_folder(folder: &Path) -> Result<(), FileError> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(FileError::io("remove", folder)(error)),
        _ => Ok(()),
    }
}

/// Removes all numbered folders except those in `kept`. Ignores errors, because the next call tries again.
pub(crate) fn prune(folder: &Path, kept: &[u64]) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let number = entry.file_name().to_str().and_then(|it| it.parse().ok());
        if number.is_some_and(|it| !kept.contains(&it)) {
            remove_folder(&entry.path()).ignore("the next checkpoint removes what is left");
        }
    }
}
