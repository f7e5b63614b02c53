//! Moves the content of Git LFS files between a repository and a checkout. For such a file, a commit has only a pointer
//! with the content's hash and size.
//!
//! The program `git-lfs` is used only for the transfer. It runs in an empty, temporary bare repository, where it sees
//! no `.lfsconfig` and no attributes of a candidate. This module compares the content with its pointer, and writes the
//! files.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_base::file::{self, Access, FileError};
use redlatch_types::Digest;
use tempfile::TempDir;

use super::{SourceAccess, source_access};
use crate::environment::blocking;
use crate::escape;
use crate::git::{Git, GitError};

/// The first lines with which a pointer can begin.
const VERSIONS: [&str; 2] = ["version https://git-lfs.github.com/spec/v1", "version https://hawser.github.com/spec/v1"];
/// A pointer is smaller than this.
pub(crate) const POINTER_BYTES_LIMIT: u64 = 1_024;
/// Most object ids on one command line.
const IDS_PER_CALL: usize = 512;
/// Overrides the caller's settings that move the content, or change which content is transferred.
const SETTINGS: [&str; 5] = [
    "lfs.storage=lfs",
    "lfs.fetchinclude=",
    "lfs.fetchexclude=",
    "lfs.fetchrecentalways=false",
    "lfs.allowincompletepush=false",
];
/// Parts of the error messages with which `git-lfs` reports an unreachable server.
const OUTAGE_SIGNS: [&str; 3] = ["dial tcp", "i/o timeout", "connection reset"];

/// Why the content of Git LFS is not available.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LfsError {
    #[error("the commit has files of Git LFS, and git-lfs is not installed on this host")]
    NotInstalled,
    #[error("with the content of Git LFS, the files of the commit have {bytes} bytes, but the limit is {limit}")]
    TooLarge { bytes: u64, limit: u64 },
    #[error("the gated repository does not give the Git LFS content of {path}: {reason}")]
    Missing { path: String, reason: String },
    #[error("the Git LFS content of {0} does not match its pointer")]
    Mismatch(String),
    #[error("cannot upload the content of Git LFS: {0}")]
    Upload(String),
    #[error("unavailable: the server of Git LFS does not answer: {0}")]
    Outage(String),
    #[error(transparent)]
    Git(#[from] GitError),
    #[error(transparent)]
    File(#[from] FileError),
}

impl ProcessError for LfsError {
    fn code(&self) -> ExitCode {
        match self {
            LfsError::Outage(_) => ExitCode::Unavailable,
            LfsError::TooLarge { .. } | LfsError::Mismatch(_) => ExitCode::Refused,
            _ => ExitCode::Error,
        }
    }

    fn hint(&self) -> Option<String> {
        let hint = match self {
            LfsError::NotInstalled => "install git-lfs",
            LfsError::Missing { .. } | LfsError::Mismatch(_) => {
                "in a clone that has the content, run git lfs push --all with the gated repository"
            }
            LfsError::Upload(_) | LfsError::Outage(_) => "check that the repository's host serves Git LFS to this user",
            _ => return None,
        };
        Some(hint.to_owned())
    }
}

/// What a commit has instead of a file's content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LfsPointer {
    pub(crate) id: Digest,
    bytes: u64,
}

impl LfsPointer {
    /// Parses a blob as a pointer. Returns `None` if the blob is no pointer, or if it points to an empty file, which
    /// has no content to transfer.
    pub(crate) fn parse(blob: &[u8]) -> Option<LfsPointer> {
        let lines: Vec<&str> = str::from_utf8(blob).ok()?.lines().collect();
        let field = |name: &str| lines.iter().find_map(|it| it.strip_prefix(name));
        let pointer = LfsPointer { id: field("oid sha256:")?.parse().ok()?, bytes: field("size ")?.parse().ok()? };
        (VERSIONS.contains(lines.first()?) && pointer.bytes > 0).then_some(pointer)
    }

    /// The path at which the git directory `directory` keeps this pointer's content.
    fn content_path_in(&self, directory: &Path) -> PathBuf {
        let [first, second, ..] = self.id.0;
        directory.join(format!("lfs/objects/{first:02x}/{second:02x}/{}", self.id))
    }
}

/// The Git LFS files of a commit: those with the attribute `filter=lfs` and a pointer.
pub(crate) struct LfsFiles<'a> {
    clone: &'a Git,
    files: Vec<LfsFile>,
}

struct LfsFile {
    path: PathBuf,
    pointer: LfsPointer,
}

impl<'a> LfsFiles<'a> {
    /// Lists the files of a commit or tree. It need not be checked out.
    pub(crate) fn of(clone: &'a Git, revision: &str) -> Result<LfsFiles<'a>, LfsError> {
        let listed = clone.run(&["ls-tree", "-r", "-z", "-l", "--full-tree", revision])?;
        let mut files = Vec::new();
        if !super::has_attributes(&listed) {
            return Ok(LfsFiles { clone, files });
        }
        // Only a small file can be a pointer.
        let small: Vec<SmallFile> = listed.split(|it| *it == 0).filter_map(small_file).collect();
        // Ask git for the `filter` attribute of these files. A temporary index leaves the clone's index unchanged.
        let folder = scratch_folder(clone)?;
        let indexed = clone.clone().with("GIT_INDEX_FILE", folder.path().join("index"));
        indexed.run(&["read-tree", revision])?;
        let paths: Vec<&[u8]> = small.iter().flat_map(|file| [file.path, b"\0"]).collect();
        let filters =
            indexed.run_with_input(&["check-attr", "--cached", "--stdin", "-z", "filter"], &paths.concat())?;
        // Git prints three fields for each file: the path, the attribute and its value. Keep the values.
        let filters = filters.split(|it| *it == 0).skip(2).step_by(3);
        let tracked: Vec<_> =
            small.iter().zip(filters).filter(|(_, filter)| *filter == b"lfs").map(|(file, _)| file).collect();
        // Read the blobs with `filter=lfs`, and keep the blobs that are pointers.
        let ids: Vec<&str> = tracked.iter().flat_map(|file| [file.blob_id, "\n"]).collect();
        let blobs = clone.run_with_input(&["cat-file", "--batch=%(objectsize)"], ids.concat().as_bytes())?;
        let mut rest = blobs.as_slice();
        for file in tracked {
            let blob = next_blob(&mut rest).ok_or(GitError::Unreadable("cat-file"))?;
            files.extend(
                LfsPointer::parse(blob).map(|pointer| LfsFile { path: OsStr::from_bytes(file.path).into(), pointer }),
            );
        }
        Ok(LfsFiles { clone, files })
    }

    /// Leaves out the files whose content the commit `revision` has too.
    pub(crate) fn not_in(mut self, revision: &str) -> Result<LfsFiles<'a>, LfsError> {
        if !self.files.is_empty() {
            let in_revision = LfsFiles::of(self.clone, revision)?.pointers();
            self.files.retain(|file| !in_revision.contains(&file.pointer));
        }
        Ok(self)
    }

    /// Fails if the size of the content, plus the `used` bytes of the commit's other files, exceeds `limit`.
    pub(crate) fn within(self, used: u64, limit: u64) -> Result<LfsFiles<'a>, LfsError> {
        let bytes = self.files.iter().map(|file| file.pointer.bytes).fold(used, u64::saturating_add);
        if bytes > limit { Err(LfsError::TooLarge { bytes, limit }) } else { Ok(self) }
    }

    fn pointers(&self) -> BTreeSet<LfsPointer> {
        self.files.iter().map(|file| file.pointer).collect()
    }

    /// Downloads the content from `source`, and compares it with the pointers.
    pub(crate) fn download(self, source: &str) -> Result<DownloadedLfs<'a>, LfsError> {
        let git_dir = scratch_folder(self.clone)?;
        if !self.files.is_empty() {
            self.fetch(&LfsTransfer::new(git_dir.path(), source)?)?;
        }
        Ok(DownloadedLfs { lfs: self, git_dir })
    }

    /// Uploads each item of `contents` that matches a pointer of these files. Fails unless `source` already has the
    /// content of all other pointers.
    pub(crate) fn upload(&self, source: &str, contents: &[Vec<u8>]) -> Result<(), LfsError> {
        if self.files.is_empty() {
            return Ok(());
        }
        let git_dir = scratch_folder(self.clone)?;
        let pointers = self.pointers();
        let mut ids = Vec::new();
        let transfer = LfsTransfer::new(git_dir.path(), source)?;
        for content in contents {
            let pointer = LfsPointer { id: Digest::of(content), bytes: content.len() as u64 };
            if pointers.contains(&pointer) {
                file::replace_file(&prepare_content_path(&pointer, git_dir.path())?, content, Access::Public)?;
                ids.push(pointer.id.to_string());
            }
        }
        // Before uploading anything, check that `source` provides the content that `contents` lacks.
        self.fetch(&transfer)?;
        for ids in ids.chunks(IDS_PER_CALL) {
            let mut push = vec!["push", "--object-id", "origin"];
            push.extend(ids.iter().map(String::as_str));
            if let Some(reason) = transfer.run(&push)? {
                return Err(LfsError::Upload(reason));
            }
        }
        Ok(())
    }

    /// Downloads the content that `transfer.git_dir` lacks. Then checks the content of every file against its
    /// pointer.
    fn fetch(&self, transfer: &LfsTransfer) -> Result<(), LfsError> {
        // `git-lfs` can only fetch the content of a commit. So create a commit that has nothing but the wanted
        // pointers.
        let mut commit = vec!["commit refs/wanted\ncommitter redlatch <> 0 +0000\ndata 0\n".to_owned()];
        for (name, LfsPointer { id, bytes }) in self.pointers().into_iter().enumerate() {
            let text = format!("{}\noid sha256:{id}\nsize {bytes}\n", VERSIONS[0]);
            commit.push(format!("M 644 inline {name}\ndata {}\n{text}", text.len()));
        }
        Git::of_directory(&transfer.git_dir).run_with_input(&["fast-import", "--quiet"], commit.concat().as_bytes())?;
        let reason = transfer.run(&["fetch", "origin", "refs/wanted"])?;
        for LfsFile { path, pointer } in &self.files {
            let path = escape::value(&path.to_string_lossy());
            let content_path = pointer.content_path_in(&transfer.git_dir);
            let Ok(metadata) = content_path.metadata() else {
                let reason = reason.unwrap_or_else(|| "git-lfs gave no reason".to_owned());
                return Err(LfsError::Missing { path, reason });
            };
            if metadata.len() != pointer.bytes || blocking(|| file::digest_file(&content_path))? != pointer.id {
                return Err(LfsError::Mismatch(path));
            }
        }
        Ok(())
    }
}

/// Verified content, in a folder beside the clone.
pub(crate) struct DownloadedLfs<'a> {
    lfs: LfsFiles<'a>,
    git_dir: TempDir,
}

impl DownloadedLfs<'_> {
    /// Replaces the checked-out pointers by their content. Tells git to assume that these files are unchanged, so that
    /// git finds the checkout clean without a Git LFS filter.
    pub(crate) fn write_files(&self) -> Result<(), LfsError> {
        let LfsFiles { clone, files } = &self.lfs;
        if files.is_empty() {
            return Ok(());
        }
        let tree = clone.folder().canonicalize().map_err(FileError::io("find", clone.folder()))?;
        for LfsFile { path, pointer } in files {
            let path = tree.join(path);
            // Never write through a symbolic link. If the file system ignores letter case, a link in the commit can
            // replace a file.
            if path.canonicalize().map_err(FileError::io("find", &path))? != path {
                return Err(FileError::NotRegular { path }.into());
            }
            self.copy(pointer, &path)?;
        }
        let paths: Vec<&[u8]> = files.iter().flat_map(|file| [file.path.as_os_str().as_bytes(), b"\0"]).collect();
        clone.run_with_input(&["update-index", "--assume-unchanged", "-z", "--stdin"], &paths.concat())?;
        Ok(())
    }

    /// Stores the content in the clone, where `git-lfs` finds it without the network.
    pub(crate) fn store_in_clone(&self) -> Result<(), LfsError> {
        let directory = self.lfs.clone.folder().join(".git");
        self.lfs
            .pointers()
            .iter()
            .try_for_each(|pointer| self.copy(pointer, &prepare_content_path(pointer, &directory)?))
    }

    /// Copies a pointer's content from `git_dir` to the file `to`.
    ///
    /// A hard link will not do. If the source is a local repository, `git-lfs` has linked `git_dir` to that
    /// repository's files. With a further link, the user account that runs a command would come to own those files.
    fn copy(&self, pointer: &LfsPointer, to: &Path) -> Result<(), LfsError> {
        let copy = || io::copy(&mut File::open(pointer.content_path_in(self.git_dir.path()))?, &mut File::create(to)?);
        blocking(copy).map_err(FileError::io("write", to))?;
        Ok(())
    }
}

/// An empty bare repository in which `git-lfs` runs. Its `origin` is the gated repository.
struct LfsTransfer {
    git_dir: PathBuf,
    remote: Git,
}

impl LfsTransfer {
    fn new(git_dir: &Path, source: &str) -> Result<LfsTransfer, LfsError> {
        let SourceAccess { git: remote, address: source } = source_access(git_dir, source);
        let local = Git::of_directory(git_dir);
        local.run(&["init", "-q", "--bare", "--template="])?;
        local.run(&["config", "--", "remote.origin.url", &source])?;
        remote.run(&["lfs", "version"]).map_err(|_| LfsError::NotInstalled)?;
        Ok(LfsTransfer { git_dir: git_dir.to_owned(), remote })
    }

    /// Runs `git-lfs`. Returns `None` on success, and the reason if `git-lfs` fails. Only an outage of the server is
    /// returned as an error.
    fn run(&self, arguments: &[&str]) -> Result<Option<String>, LfsError> {
        let settings = SETTINGS.map(|it| ["-c", it]).concat();
        let Err(error) = self.remote.run(&[&settings, &["lfs"][..], arguments].concat()) else {
            return Ok(None);
        };
        let reason = error.to_string();
        if error.code() == ExitCode::Unavailable || OUTAGE_SIGNS.iter().any(|it| reason.contains(it)) {
            Err(LfsError::Outage(reason))
        } else {
            Ok(Some(reason))
        }
    }
}

/// Creates a temporary folder beside the clone, with an absolute path. A command in a sandbox cannot see the folder.
fn scratch_folder(clone: &Git) -> Result<TempDir, FileError> {
    let parent = clone.folder().join("..");
    parent.canonicalize().and_then(tempfile::tempdir_in).map_err(FileError::io("write", &parent))
}

/// Returns the path for a pointer's content in a git directory, and creates the folders above that path.
fn prepare_content_path(pointer: &LfsPointer, directory: &Path) -> Result<PathBuf, FileError> {
    let content_path = pointer.content_path_in(directory);
    content_path.parent().map_or(Ok(()), fs::create_dir_all).map_err(FileError::io("write", &content_path))?;
    Ok(content_path)
}

struct SmallFile<'a> {
    blob_id: &'a str,
    path: &'a [u8],
}

/// Parses an entry of `ls-tree -l`, if it is a regular file that is small enough for a pointer.
fn small_file(entry: &[u8]) -> Option<SmallFile<'_>> {
    let (header, path) = entry.split_at(entry.iter().position(|it| *it == b'\t')?);
    let mut fields = str::from_utf8(header).ok()?.split_whitespace();
    let mode = fields.next()?;
    let blob_id = fields.nth(1)?;
    let bytes = fields.next()?.parse::<u64>().ok()?;
    (mode.starts_with("100") && bytes < POINTER_BYTES_LIMIT).then_some(SmallFile { blob_id, path: path.get(1..)? })
}

/// Takes the next blob from the output of `cat-file --batch=%(objectsize)`.
pub(crate) fn next_blob<'a>(blobs: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (size, rest) = blobs.split_at(blobs.iter().position(|it| *it == b'\n')?);
    let (blob, rest) = rest.get(1..)?.split_at_checked(str::from_utf8(size).ok()?.parse().ok()?)?;
    *blobs = rest.get(1..)?;
    Some(blob)
}
