//! Stores the files of release candidates in the effector's state folder.
//!
//! Callers upload and download a file in pieces of limited size. Each caller has its own folder, so no caller can
//! disturb the upload of another.
//!
//! ```text
//!   artifacts/SUBJECT/DIGEST.part ── complete, and has its digest ──▶ artifacts/SUBJECT/DIGEST
//! ```

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use redlatch_base::Ignore;
use redlatch_base::file::{self, FileError};
use redlatch_client::release::PIECE_BYTES_MAX;
use redlatch_types::limits::RELEASE_BYTES_MAX;
use redlatch_types::records::CallInput;
use redlatch_types::{Digest, SubjectId};

use super::{entries, file_name, is_old, now};
use crate::actions::to_text;

/// Most bytes of one caller's files. Each file counts as at least [`FILE_BYTES_MIN`].
const CALLER_BYTES_MAX: u64 = 2 * RELEASE_BYTES_MAX;
const FILE_BYTES_MIN: u64 = 4 << 20;
/// The folder for the files of promoted releases, which are never removed. No subject can have this name.
const PROMOTED: &str = "+promoted";

/// Why the effector does not take a piece.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum UploadError {
    /// The piece is too large, or ends after the file.
    BadPiece,
    /// The caller's folder is full.
    FolderFull,
    /// The complete file does not have the announced digest, and was deleted.
    DigestMismatch,
    /// An error of the disk, for the log.
    Disk(String),
}

impl<E: std::error::Error> From<E> for UploadError {
    fn from(error: E) -> UploadError {
        UploadError::Disk(to_text(error))
    }
}

pub(crate) struct ArtifactStore(pub(crate) PathBuf);

impl ArtifactStore {
    /// Stores one piece of the file that has this `digest` and `size`. Ignores the piece unless `offset` is the end of
    /// what is stored so far. Returns how many bytes of the file are stored. Once the file is complete, it is durable.
    pub(crate) fn put(
        &self,
        caller: &SubjectId,
        digest: Digest,
        size: u64,
        offset: u64,
        piece: &[u8],
    ) -> Result<u64, UploadError> {
        let length = piece.len() as u64;
        if length > PIECE_BYTES_MAX || offset.saturating_add(length) > size {
            return Err(UploadError::BadPiece);
        }
        let folder = self.0.join(file_name(caller.as_str()));
        file::create_private_folder(&folder)?;
        let lock = File::open(&folder)?;
        lock.lock()?;
        let whole = folder.join(digest.to_string());
        // If the complete file is here and intact, the upload is done. A damaged file is removed, and uploaded again.
        if whole.exists() && keep_if_intact(&whole, digest)? {
            return Ok(whole.metadata()?.len());
        }
        let part = whole.with_extension("part");
        let others = entries(&folder).filter(|it| it.path() != part).filter_map(|it| it.metadata().ok());
        let needed_bytes = others.map(|it| it.len().max(FILE_BYTES_MIN)).fold(size, u64::saturating_add);
        if needed_bytes > CALLER_BYTES_MAX {
            return Err(UploadError::FolderFull);
        }
        let mut target = File::options().append(true).create(true).open(&part)?;
        if target.metadata()?.len() == offset {
            target.write_all(piece)?;
        }
        let stored = target.metadata()?.len();
        if stored >= size {
            if !keep_if_intact(&part, digest)? {
                return Err(UploadError::DigestMismatch);
            }
            target.sync_all()?;
            fs::rename(&part, &whole)?;
            [&whole, &folder, &self.0].into_iter().try_for_each(|it| file::sync_folder(it))?;
        }
        Ok(stored)
    }

    /// Finds the file with this digest in any caller's folder. Among several copies, returns the one whose digest was
    /// checked most recently: each check sets the modification time.
    fn find(&self, digest: Digest) -> Option<PathBuf> {
        let copies = entries(&self.0).map(|it| it.path().join(digest.to_string()));
        let dated = copies.filter_map(|path| Some((path.metadata().ok()?.modified().ok()?, path)));
        dated.max().map(|(_, it)| it)
    }

    /// Reads the piece of a file that begins at `offset`. Returns `None` if no file has this digest.
    pub(crate) fn get(&self, digest: Digest, offset: u64) -> Option<io::Result<Vec<u8>>> {
        self.find(digest).map(|path| {
            let mut source = File::open(path)?;
            let mut piece = Vec::new();
            source.seek(SeekFrom::Start(offset.min(CALLER_BYTES_MAX)))?;
            source.take(PIECE_BYTES_MAX).read_to_end(&mut piece)?;
            Ok(piece)
        })
    }

    /// Copies a file that a promoted release has `listed` into a program's folder, and keeps it for good. Returns `false`
    /// if the file is missing, or if the copy does not have the listed size and digest.
    pub(crate) fn copy(&self, listed: &CallInput, folder: &Path) -> Result<bool, FileError> {
        let Some(source) = self.find(listed.digest) else {
            return Ok(false);
        };
        file::create_private_folder(folder)?;
        let copy = folder.join(listed.name.as_str());
        let bytes = fs::copy(&source, &copy).map_err(FileError::io("write", &copy))?;
        let is_intact = bytes == listed.bytes && file::digest_file(&copy)? == listed.digest;
        if is_intact {
            self.keep_promoted(&source, listed.digest)?;
        }
        Ok(is_intact)
    }

    fn keep_promoted(&self, source: &Path, digest: Digest) -> Result<(), FileError> {
        let folder = self.0.join(PROMOTED);
        let kept = folder.join(digest.to_string());
        if !kept.exists() {
            file::create_private_folder(&folder)?;
            fs::hard_link(source, &kept).map_err(FileError::io("keep", &kept))?;
            [&kept, &folder].into_iter().try_for_each(|it| file::sync_folder(it))?;
        }
        Ok(())
    }

    /// Removes the old files, except the `needed` ones. Ignores errors, because the next cleanup tries again.
    pub(crate) fn remove_old(&self, needed: &[Digest]) {
        let callers = entries(&self.0).filter(|it| it.file_name() != PROMOTED);
        for entry in callers.flat_map(|it| entries(&it.path())).filter(is_old) {
            let digest = entry.file_name().to_str().and_then(|it| it.parse().ok());
            if digest.is_none_or(|it| !needed.contains(&it)) {
                fs::remove_file(entry.path()).ignore("what is left does no harm, and may be gone already");
            }
        }
    }
}

/// Returns whether the file has this digest. If it does, sets its modification time to now. If not, removes the file.
fn keep_if_intact(path: &Path, digest: Digest) -> Result<bool, UploadError> {
    let is_intact = file::digest_file(path)? == digest;
    if is_intact {
        File::open(path)?.set_modified(now())?
    } else {
        fs::remove_file(path)?
    }
    Ok(is_intact)
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;

    #[test]
    fn the_files_of_a_promoted_release_outlive_the_cleanup() {
        let [state, work] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let artifacts = ArtifactStore(state.path().to_owned());
        for content in [b"old", b"new"] {
            artifacts.put(&"robin".parse().unwrap(), Digest::of(content), 3, 0, content).unwrap();
            File::open(artifacts.find(Digest::of(content)).unwrap())
                .unwrap()
                .set_modified(std::time::UNIX_EPOCH)
                .unwrap();
        }
        let listed =
            CallInput { name: redlatch_types::records::Text::lossy("app"), digest: Digest::of(b"old"), bytes: 3 };
        assert!(artifacts.copy(&listed, work.path()).unwrap());
        artifacts.remove_old(&[]);
        assert_eq!([b"old", b"new"].map(|it| artifacts.find(Digest::of(it)).is_some()), [true, false]);
    }

    #[test]
    fn an_upload_can_be_repeated_and_is_kept_only_with_its_digest() {
        let state = tempfile::tempdir().unwrap();
        let (store, digest) = (ArtifactStore(state.path().to_owned()), Digest::of(b"abcd"));
        let put = |caller: &str, offset, piece: &str| {
            store.put(&caller.parse().unwrap(), digest, 4, offset, piece.as_bytes())
        };
        for (caller, offset, piece, expected) in [
            ("robin", 2, "cd", Ok(0)),
            ("robin", 0, "ab", Ok(2)),
            ("robin", 0, "ab", Ok(2)),
            ("robin", 2, "cde", Err(UploadError::BadPiece)),
            ("sam", 0, "abcx", Err(UploadError::DigestMismatch)),
            ("sam", 0, "", Ok(0)),
        ] {
            assert_eq!(put(caller, offset, piece), expected, "{caller} {offset} {piece}");
            assert!(store.get(digest, 0).is_none());
        }
        assert_eq!([put("robin", 2, "cd"), put("robin", 0, "")], [Ok(4), Ok(4)]);
        assert_eq!(store.get(digest, 1).unwrap().unwrap(), b"bcd");
        assert_eq!(
            store.put(&"robin".parse().unwrap(), Digest::ZERO, CALLER_BYTES_MAX, 0, b""),
            Err(UploadError::FolderFull)
        );

        let path = store.find(digest).unwrap();
        fs::write(&path, "abcx").unwrap();
        assert_eq!([put("robin", 0, ""), put("robin", 0, "abcd")], [Ok(0), Ok(4)]);

        store.remove_old(&[]);
        File::open(&path).unwrap().set_modified(UNIX_EPOCH).unwrap();
        store.remove_old(&[digest]);
        assert!(path.exists());
        store.remove_old(&[]);
        assert!(!path.exists());
    }
}
