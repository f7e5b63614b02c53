//! Keeps the files of a runner's checkout for its next job, and updates them to another commit.
//!
//! Nothing that is kept is trusted. A file stays only if its path, mode and hash are those in the new commit. Git's own
//! folder is never kept, so no object, ref or setting of one job reaches the next.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::{fs, io};

use redlatch_types::Digest;

use super::{Content, Files, committed, difference, entry, failed, found, without_conversion};
use crate::environment::blocking;
use crate::failure::Failure;
use crate::git::{Git, ObjectFormat, ObjectId};

/// Most kept checkouts of one repository. A job can begin while another one fills a cache.
const CHECKOUTS_MAX: usize = 2;
/// The bits of a mode that a checkout determines: kind, special bits, and the owner's rights. The umask decides the others.
const MODE_MASK: u32 = 0o175_700;
/// Those bits for a folder.
const FOLDER_MODE: u32 = 0o040_700;

/// Most entries of [`BLOB_IDS`].
const BLOB_IDS_MAX: usize = 200_000;

/// The blob ids that this process has computed, by the SHA-256 of the content. SHA-1 with its search for collisions takes
/// several times as long.
static BLOB_IDS: Mutex<BTreeMap<Digest, Content>> = Mutex::new(BTreeMap::new());

/// A file, link or submodule of a commit.
struct Entry {
    mode: u32,
    /// `None` for a submodule.
    bytes: Option<u64>,
    content: Content,
}

/// The entries of a commit, by path.
type Entries = BTreeMap<Vec<u8>, Entry>;

/// The files of one job. Dropping this keeps them for the next job, if a place is free.
pub(crate) struct KeptFiles {
    tree: PathBuf,
    places: [PathBuf; CHECKOUTS_MAX],
}

impl KeptFiles {
    /// For the clone of `source` in the folder `tree`. Between jobs the files lie below `parent`.
    pub(crate) fn new(parent: &Path, source: &str, tree: &Path) -> KeptFiles {
        let name = Digest::of(source.as_bytes());
        KeptFiles { tree: tree.to_owned(), places: std::array::from_fn(|it| parent.join(format!("files-{it}-{name}"))) }
    }

    /// Moves kept files into a clone without files. Returns whether the clone has files now.
    pub(crate) fn take(&self) -> io::Result<bool> {
        if self.has_files() {
            return Ok(true);
        }
        // Only one job can rename a place.
        let taken = self.tree.with_file_name("kept");
        if !self.places.iter().any(|it| fs::rename(it, &taken).is_ok()) {
            return Ok(false);
        }
        for entry in fs::read_dir(&taken)? {
            let entry = entry?;
            fs::rename(entry.path(), self.tree.join(entry.file_name()))?;
        }
        Ok(true)
    }

    fn has_files(&self) -> bool {
        let Ok(entries) = fs::read_dir(&self.tree) else { return false };
        entries.flatten().any(|it| it.file_name() != ".git")
    }
}

impl Drop for KeptFiles {
    fn drop(&mut self) {
        if self.has_files() && fs::rename(self.tree.join(".git"), self.tree.with_file_name("used.git")).is_ok() {
            // A place with files cannot be replaced. Without a free place, the files go with the job's folder.
            let _ = self.places.iter().any(|it| fs::rename(&self.tree, it).is_ok());
        }
    }
}

/// Changes whatever files a clone has to those of a commit, and hashes each of them.
///
/// # Errors
/// [`Failure`] if the files may differ from the commit. The caller then removes them all.
pub(crate) fn update(git: &Git, id: &ObjectId, format: ObjectFormat) -> Result<(), Failure> {
    let tree = git.folder();
    let name = id.to_string();
    let listed = git.run(&["ls-tree", "-r", "-z", "-l", "--full-tree", &name])?;
    let entries: Entries = listed.split(|it| *it == 0).filter_map(long_entry).collect();
    let kept = blocking(|| prune(tree, &entries, format)).map_err(|error| failed("clean the checkout", &error))?;
    let missing = entries.keys().filter(|it| !kept.contains_key(*it));
    let missing = Vec::from_iter(missing.flat_map(|it| it.iter().copied().chain([0])));
    git.run(&["read-tree", &name])?;
    // Without `--force` git replaces no file, so the hashes of the kept files stay true.
    without_conversion(git, || git.run_with_input(&["checkout-index", "-z", "--stdin"], &missing))?;
    git.run(&["update-ref", "--no-deref", "HEAD", &name])?;
    let files = blocking(|| found(tree, format, kept)).map_err(|error| failed("read the checkout", &error))?;
    difference(&committed(&listed)?, &files).map_or(Ok(()), |it| Err(Failure::usage(it)))
}

/// Parses an entry of `ls-tree -l`, which has the size before the tab.
fn long_entry(line: &[u8]) -> Option<(Vec<u8>, Entry)> {
    let (path, content) = entry(line)?;
    let mut fields = str::from_utf8(line.split(|it| *it == b'\t').next()?).ok()?.split(' ');
    let mode = u32::from_str_radix(fields.next()?, 8).ok()? & MODE_MASK;
    Some((path, Entry { mode, bytes: fields.next_back()?.parse().ok(), content }))
}

/// Removes all but the regular files that equal their entries, and the folders above entries. Follows no link. Returns the
/// files that stay.
fn prune(tree: &Path, entries: &Entries, format: ObjectFormat) -> io::Result<Files> {
    let above = entries.keys().flat_map(|path| (0..path.len()).filter(|at| path[*at] == b'/').map(|at| &path[..at]));
    let needed: BTreeSet<&[u8]> = above.collect();
    let mut kept = Files::new();
    let mut folders = vec![tree.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let path = entry.path();
            let metadata = entry.metadata()?;
            let name = path.strip_prefix(tree).unwrap_or(&path).as_os_str().as_bytes();
            let mode = metadata.mode() & MODE_MASK;
            let is_plain = metadata.is_file() && metadata.nlink() == 1;
            // The size comes first, because content of Git LFS may not fit into memory.
            let similar =
                entries.get(name).filter(|it| is_plain && it.mode == mode && it.bytes == Some(metadata.len()));
            match similar {
                _ if name == b".git" => {}
                Some(Entry { content, .. }) if is_blob(&fs::read(&path)?, content, format) => {
                    kept.insert(name.to_vec(), content.clone());
                }
                _ if mode == FOLDER_MODE && needed.contains(name) => folders.push(path),
                _ if metadata.is_dir() => fs::remove_dir_all(path)?,
                _ => fs::remove_file(path)?,
            }
        }
    }
    Ok(kept)
}

/// Whether a regular file with these bytes has the expected content.
fn is_blob(bytes: &[u8], expected: &Content, format: ObjectFormat) -> bool {
    let digest = Digest::of(bytes);
    let known = || BLOB_IDS.lock().unwrap_or_else(PoisonError::into_inner);
    if known().get(&digest) == Some(expected) {
        return true;
    }
    let content = Content { is_link: false, id: format.id_of("blob", bytes) };
    let mut known = known();
    if known.len() >= BLOB_IDS_MAX {
        known.clear();
    }
    known.insert(digest, content.clone());
    content == *expected
}
