//! Remembers the hashes of the files that a runner keeps between two jobs (see `kept.rs`). The next job then reads only
//! the files that have changed since they were hashed.
//!
//! Every change of a file sets its change time (ctime), and no program can choose that time. But the file system's clock
//! moves in steps, and two changes within one step get the same time. So a hash is remembered only if the clock had passed
//! the file's change time before the file was read.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use redlatch_types::Digest;

use super::ContentHash;
use crate::git::ObjectFormat;

/// Most entries of a [`BoundedMap`]. A full map is emptied.
const ENTRIES_MAX: usize = 200_000;

/// The blob ids that this process has computed, by the SHA-256 of the content. The lookup saves time, because git's
/// SHA-1 with its search for collisions takes several times as long as SHA-256.
static BLOB_IDS: BoundedMap<Digest, ContentHash> = BoundedMap(Mutex::new(BTreeMap::new()));
static HASHED_FILES: BoundedMap<FileId, HashedFile> = BoundedMap(Mutex::new(BTreeMap::new()));

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct FileId {
    device: u64,
    inode: u64,
}

impl FileId {
    fn of(file: &Metadata) -> FileId {
        FileId { device: file.dev(), inode: file.ino() }
    }
}

#[derive(Clone)]
struct HashedFile {
    version: FileVersion,
    content: ContentHash,
}

/// A map of limited size that threads share.
struct BoundedMap<K, V>(Mutex<BTreeMap<K, V>>);

impl<K: Ord, V: Clone> BoundedMap<K, V> {
    fn get(&self, key: &K) -> Option<V> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(key).cloned()
    }

    fn insert(&self, key: K, value: V) {
        let mut map = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if map.len() >= ENTRIES_MAX {
            map.clear();
        }
        map.insert(key, value);
    }
}

/// A time on the clock of a file system.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct FileTime {
    seconds: i64,
    nanoseconds: i64,
}

/// The metadata by which a change of a file is detected. Every change gives the file another version.
#[derive(Clone, Copy, PartialEq, Eq)]
struct FileVersion {
    changed_at: FileTime,
    bytes: u64,
    mode: u32,
}

impl FileVersion {
    fn of(file: &Metadata) -> FileVersion {
        let changed_at = FileTime { seconds: file.ctime(), nanoseconds: file.ctime_nsec() };
        FileVersion { changed_at, bytes: file.len(), mode: file.mode() }
    }
}

/// Returns the remembered hash of a file. `None` if [`remember_all`] has not hashed the file, or if the file has
/// changed since then.
pub(super) fn remembered(file: &Metadata) -> Option<ContentHash> {
    let HashedFile { version, content } = HASHED_FILES.get(&FileId::of(file))?;
    (version == FileVersion::of(file)).then_some(content)
}

/// Hashes the bytes of a regular file.
pub(super) fn content_of(bytes: &[u8], format: ObjectFormat) -> ContentHash {
    let digest = Digest::of(bytes);
    // A remembered id may come from a repository with another hash function. The length of the id tells.
    let has_format = |content: &ContentHash| content.id.as_ref().is_some_and(|id| 2 * id.len() == format.digits());
    BLOB_IDS.get(&digest).filter(has_format).unwrap_or_else(|| {
        let content = ContentHash { is_link: false, id: format.id_of("blob", bytes) };
        BLOB_IDS.insert(digest, content.clone());
        content
    })
}

/// Hashes the files below `folder` that have these paths and sizes, unless their hashes are remembered.
///
/// # Errors
/// [`io::Error`] at the first missing file. A new job takes the folder by renaming it. That ends the hashing, so the
/// job need not wait.
pub(super) fn remember_all(
    folder: &Path,
    files: impl Iterator<Item = (Vec<u8>, u64)>,
    format: ObjectFormat,
) -> io::Result<()> {
    let begun = file_time(folder.parent().ok_or(io::ErrorKind::NotFound)?)?;
    for (name, bytes) in files {
        let path = folder.join(OsStr::from_bytes(&name));
        let metadata = fs::symlink_metadata(&path)?;
        if metadata.is_file() && metadata.len() == bytes && remembered(&metadata).is_none() {
            remember(&path, bytes, format, begun)?;
        }
    }
    Ok(())
}

/// Hashes a file and remembers the hash. Does nothing unless the file has `bytes` bytes, and was last changed before
/// `begun`.
fn remember(path: &Path, bytes: u64, format: ObjectFormat, begun: FileTime) -> io::Result<()> {
    let mut file = File::open(path)?;
    // The path may lead to another file by now, so take the metadata from the open file.
    let metadata = file.metadata()?;
    let version = FileVersion::of(&metadata);
    if version.changed_at < begun && version.bytes == bytes {
        let mut read = Vec::new();
        file.read_to_end(&mut read)?;
        HASHED_FILES.insert(FileId::of(&metadata), HashedFile { version, content: content_of(&read, format) });
    }
    Ok(())
}

/// The change time that a file in this folder would get now.
fn file_time(folder: &Path) -> io::Result<FileTime> {
    Ok(FileVersion::of(&tempfile::tempfile_in(folder)?.metadata()?).changed_at)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Remembers that a file has these bytes, whatever it has.
    pub(in crate::checkout) fn pretend(path: &Path, bytes: &[u8]) {
        let file = path.metadata().expect("a file");
        let content = content_of(bytes, ObjectFormat::Sha1);
        HASHED_FILES.insert(FileId::of(&file), HashedFile { version: FileVersion::of(&file), content });
    }

    #[test]
    fn forgets_a_hash_after_a_change_that_keeps_size_and_modification_time() {
        let folder = tempfile::tempdir().expect("a folder");
        let tree = folder.path().join("tree");
        let path = tree.join("a");
        fs::create_dir(&tree).expect("a folder");
        fs::write(&path, "old").expect("a file");
        let before = path.metadata().expect("a file");
        let changed_at = FileVersion::of(&before).changed_at;

        remember(&path, 3, ObjectFormat::Sha1, changed_at).expect("a file");
        assert_eq!(remembered(&before), None, "a change in the same step of the clock would not show");

        while file_time(folder.path()).expect("a time") <= changed_at {}
        remember_all(&tree, [(b"a".to_vec(), 3)].into_iter(), ObjectFormat::Sha1).expect("the files");
        assert_eq!(remembered(&before).and_then(|it| it.id), ObjectFormat::Sha1.id_of("blob", b"old"));

        fs::write(&path, "new").expect("a file");
        let file = File::options().write(true).open(&path).expect("a file");
        file.set_modified(before.modified().expect("a time")).expect("the time");
        assert_eq!(remembered(&path.metadata().expect("a file")), None);
    }
}
