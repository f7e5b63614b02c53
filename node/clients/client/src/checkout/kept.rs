//! Keeps the files of a runner's checkout for its next job, and updates them to another commit. Between two jobs, the
//! files wait in a cache folder, outside the folder of any job.
//!
//! The runner does not trust the kept files. A file stays only if its path, mode and hash match the new commit. Git's
//! own folder is never kept, so no object, ref or setting of one job reaches the next.
//!
//! If commands are isolated from these files, a thread hashes the files between two jobs. The next job then reads only
//! the files that have changed. Without isolation, each job reads all files, because a command could write through a
//! memory mapping without changing a file's times.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::{fs, io, thread};

use redlatch_base::Ignore;
use redlatch_types::Digest;

use super::{ContentHash, FilesByPath, difference, failed, hash_files, hashes, parse_entry, without_conversion};
use crate::environment::{blocking, together};
use crate::failure::Failure;
use crate::git::{Git, GitError, ObjectFormat, ObjectId};

/// Most kept checkouts of one repository. There are two, because a job can begin while another job still fills a cache.
const CHECKOUTS_MAX: usize = 2;
/// The bits of a mode that a checkout determines: kind, special bits, and the owner's rights. The umask decides the others.
const MODE_MASK: u32 = 0o175_700;
/// Those bits for a folder.
const FOLDER_MODE: u32 = 0o040_700;
/// Those bits for a submodule.
const SUBMODULE_MODE: u32 = 0o160_000;

/// A file, link or submodule of a commit.
struct CheckoutEntry {
    mode: u32,
    /// The size. `None` for a submodule.
    bytes: Option<u64>,
    content: ContentHash,
}

/// The entries of a commit, by path.
pub(crate) struct CheckoutEntries(BTreeMap<Vec<u8>, CheckoutEntry>);

impl CheckoutEntries {
    /// Parses the output of `ls-tree -r -z -l`.
    pub(crate) fn parse(listed: &[u8]) -> Result<CheckoutEntries, GitError> {
        let entries: Option<_> =
            listed.split(|it| *it == 0).filter(|it| !it.is_empty()).map(parse_long_entry).collect();
        entries.map(CheckoutEntries).ok_or(GitError::Unreadable("ls-tree"))
    }

    /// The size of all files.
    pub(crate) fn bytes(&self) -> u64 {
        self.0.values().filter_map(|it| it.bytes).fold(0, u64::saturating_add)
    }
}

/// The files of one job. Dropping this keeps them for the next job, if a cache folder is free.
pub(crate) struct KeptFiles {
    tree: PathBuf,
    cache_folders: [PathBuf; CHECKOUTS_MAX],
    format: ObjectFormat,
    /// Whether commands are isolated from the files.
    is_isolated: bool,
    /// The entries whose files are hashed after the job. `None` if nothing is to be hashed.
    last_entries: Mutex<Option<CheckoutEntries>>,
}

impl KeptFiles {
    /// Prepares to keep the files of the clone of `source` in the folder `tree`. They are kept below `parent`.
    pub(crate) fn new(parent: &Path, source: &str, tree: &Path, format: ObjectFormat, is_isolated: bool) -> KeptFiles {
        let name = Digest::of(source.as_bytes());
        let cache_folders = std::array::from_fn(|number| parent.join(format!("files-{number}-{name}")));
        KeptFiles { tree: tree.to_owned(), cache_folders, format, is_isolated, last_entries: Mutex::default() }
    }

    /// Moves kept files into a clone without files. Returns whether the clone has files now.
    pub(crate) fn take(&self) -> io::Result<bool> {
        if self.has_files() {
            return Ok(true);
        }
        // A job takes a cache folder by renaming it. Only one job's rename can succeed, so no lock is needed.
        let taken = self.tree.with_file_name("kept");
        let is_taken = self.cache_folders.iter().any(|it| fs::rename(it, &taken).is_ok());
        if !is_taken || !fs::symlink_metadata(&taken)?.is_dir() {
            return Ok(false);
        }
        // Move `.git` into the kept folder, and let that folder replace the clone's folder. Moving the single files
        // instead would give each file a new change time, which voids its remembered hash.
        fs::set_permissions(&taken, fs::metadata(&self.tree)?.permissions())?;
        fs::rename(self.tree.join(".git"), taken.join(".git"))?;
        if let Err(error) = fs::rename(&taken, &self.tree) {
            fs::rename(taken.join(".git"), self.tree.join(".git"))?;
            return Err(error);
        }
        Ok(true)
    }

    /// Updates the clone's files, whatever they are, so that they match `entries`, the entries of the commit `id`.
    /// Checks the hash of every file, both kept and newly written.
    ///
    /// # Errors
    /// [`Failure`] if the files may differ from the commit. The caller then removes them all.
    pub(crate) fn update(&self, git: &Git, id: &ObjectId, entries: &CheckoutEntries) -> Result<(), Failure> {
        let name = id.to_string();
        let (missing, indexed) = together(
            || self.prune(entries),
            || git.run(&["read-tree", &name]).and_then(|_| git.run(&["update-ref", "--no-deref", "HEAD", &name])),
        );
        indexed?;
        let missing = missing.map_err(|error| failed("clean the checkout", &error))?;
        let missing_paths = Vec::from_iter(missing.keys().flat_map(|it| it.iter().copied().chain([0])));
        // Without `--force` git replaces no file, so the hashes of the kept files stay true.
        without_conversion(git, || git.run_with_input(&["checkout-index", "-z", "--stdin"], &missing_paths))?;
        // `prune` has checked the kept files, so check only the files that git has just written.
        let files = missing.iter().filter(|(_, it)| it.mode != SUBMODULE_MODE);
        let expected = FilesByPath::from_iter(files.map(|(path, entry)| (path.to_vec(), entry.content.clone())));
        let above = folders_above(missing.keys().copied());
        let written =
            blocking(|| hash_files(&self.tree, self.format, |path| missing.contains_key(path) || above.contains(path)));
        let written = written.map_err(|error| failed("read the checkout", &error))?;
        difference(&expected, &written).map_or(Ok(()), |it| Err(Failure::usage(it)))
    }

    /// Records which files the clone has now. If commands are isolated, these files are hashed after the job.
    pub(crate) fn hash_later(&self, entries: CheckoutEntries) {
        *self.last_entries.lock().unwrap_or_else(PoisonError::into_inner) = self.is_isolated.then_some(entries);
    }

    /// Removes everything from the clone except `.git`, the regular files that match their entries, and the folders
    /// that contain an entry. Follows no link. Returns the entries whose files must still be written.
    fn prune<'a>(&self, entries: &'a CheckoutEntries) -> io::Result<BTreeMap<&'a [u8], &'a CheckoutEntry>> {
        let mut missing = BTreeMap::from_iter(entries.0.iter().map(|(path, it)| (path.as_slice(), it)));
        let needed = folders_above(missing.keys().copied());
        let mut folders = vec![self.tree.clone()];
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(folder)? {
                let entry = entry?;
                let path = entry.path();
                let metadata = entry.metadata()?;
                let name = path.strip_prefix(&self.tree).unwrap_or(&path).as_os_str().as_bytes();
                let mode = metadata.mode() & MODE_MASK;
                let is_plain_file = metadata.is_file() && metadata.nlink() == 1;
                // Compare the size before reading the file, because Git LFS content may not fit into memory.
                let entry_with_same_metadata = entries
                    .0
                    .get(name)
                    .filter(|listed| is_plain_file && listed.mode == mode && listed.bytes == Some(metadata.len()));
                match entry_with_same_metadata {
                    _ if name == b".git" => {}
                    Some(CheckoutEntry { content, .. }) if self.content_of(&path, &metadata)? == *content => {
                        missing.remove(name);
                    }
                    _ if mode == FOLDER_MODE && needed.contains(name) => folders.push(path),
                    _ if metadata.is_dir() => fs::remove_dir_all(path)?,
                    _ => fs::remove_file(path)?,
                }
            }
        }
        Ok(missing)
    }

    /// Hashes a file. Trusts a remembered hash only if commands are isolated.
    fn content_of(&self, path: &Path, metadata: &fs::Metadata) -> io::Result<ContentHash> {
        match hashes::remembered(metadata).filter(|_| self.is_isolated) {
            Some(content) => Ok(content),
            None => Ok(hashes::content_of(&fs::read(path)?, self.format)),
        }
    }

    fn has_files(&self) -> bool {
        let Ok(entries) = fs::read_dir(&self.tree) else { return false };
        entries.flatten().any(|it| it.file_name() != ".git")
    }
}

impl Drop for KeptFiles {
    fn drop(&mut self) {
        // Move `.git` out of the folder first, because it must never reach the next job.
        if self.has_files() && fs::rename(self.tree.join(".git"), self.tree.with_file_name("used.git")).is_ok() {
            // The rename fails for a cache folder that already has files. If all have files, ours are deleted with the
            // job's folder.
            let cache_folder = self.cache_folders.iter().find(|it| fs::rename(&self.tree, it).is_ok());
            let entries = self.last_entries.get_mut().unwrap_or_else(PoisonError::into_inner).take();
            if let (Some(cache_folder), Some(entries)) = (cache_folder, entries) {
                hash_in_background(cache_folder.clone(), entries, self.format);
            }
        }
    }
}

/// Hashes kept files at the lowest priority. The next job hashes whatever this leaves out, so failures do not matter.
fn hash_in_background(cache_folder: PathBuf, entries: CheckoutEntries, format: ObjectFormat) {
    // Use a new thread. A thread cannot raise its priority again, so a thread of a pool would stay slow.
    thread::Builder::new()
        .name("hash-kept-files".to_owned())
        .spawn(move || {
            rustix::process::setpriority_process(None, 19)
                .ignore("only Linux isolates commands, and there each thread has its own priority");
            let files = entries.0.into_iter().filter_map(|(path, it)| Some((path, it.bytes?)));
            hashes::remember_all(&cache_folder, files, format)
        })
        .ignore("without the thread, the first job that needs the hashes computes them");
}

/// The folders that contain these paths, at any depth.
fn folders_above<'a>(paths: impl Iterator<Item = &'a [u8]>) -> BTreeSet<&'a [u8]> {
    paths.flat_map(|path| (0..path.len()).filter(move |at| path[*at] == b'/').map(move |at| &path[..at])).collect()
}

/// Parses an entry of `ls-tree -l`, which has the size before the tab.
fn parse_long_entry(line: &[u8]) -> Option<(Vec<u8>, CheckoutEntry)> {
    let (path, content) = parse_entry(line)?;
    let mut fields = str::from_utf8(line.split(|it| *it == b'\t').next()?).ok()?.split(' ');
    let mode = u32::from_str_radix(fields.next()?, 8).ok()? & MODE_MASK;
    Some((path, CheckoutEntry { mode, bytes: fields.next_back()?.parse().ok(), content }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_isolated_job_uses_a_remembered_hash() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("a");
        fs::write(&path, "other").expect("a file");
        hashes::tests::pretend(&path, b"right");
        let id = hex::encode(ObjectFormat::Sha1.id_of("blob", b"right").expect("an id"));
        let entries = CheckoutEntries::parse(format!("100644 blob {id}       5\ta\0").as_bytes()).expect("a list");
        for is_isolated in [true, false] {
            let files = KeptFiles::new(folder.path(), "source", folder.path(), ObjectFormat::Sha1, is_isolated);
            assert_eq!(files.prune(&entries).expect("the files").is_empty(), is_isolated);
            assert_eq!(path.exists(), is_isolated);
        }
    }
}
