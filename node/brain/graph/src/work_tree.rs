//! Reads the uncommitted changes of a clone, as a temporary commit on top of `HEAD`.
//!
//! ```text
//!   git status ─▶ changed paths ─▶ temporary index and objects ─▶ temporary commit ─▶ ingest, as for any commit
//! ```
//!
//! This lets the brain answer questions about edits before they are committed. The same files always give the same
//! commit id, so the snapshot can be cached. The commit itself is gone when the process ends, so answers and records
//! show the id of `HEAD` instead. Git converts line endings, but runs no filter and follows no symbolic link.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::io::{self, Write};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use digest_io::IoWrapper;
use redlatch_brain_model::{BrainAnswer, Confidence, FILE_BYTES_MAX, HitKind, Limit, LimitKind, Request};
use sha2::{Digest, Sha256};
use tempfile::TempDir;

use crate::error::Error;
use crate::git::{Blob, IndexedRepository, ObjectId, WorkTreeCommit, output_of, path_text};
use crate::view::{counted, some_of};

/// The word that stands for the work tree in a range of commits, as in `HEAD..WORKTREE`.
pub const WORK_TREE: &str = "WORKTREE";
/// If a top-level folder exceeds either of these two limits, its untracked files are not read. Such a folder usually
/// holds the output of a build.
const UNTRACKED_FILES_MAX: usize = 1_000;
const UNTRACKED_BYTES_MAX: u64 = 64 << 20;
/// The name of an environment variable that is set to the empty string. Each setting of a git filter gets its value
/// from this variable, which turns the filter off.
const EMPTY_VARIABLE: &str = "BRAIN_NO_FILTER";
/// The settings for building the temporary index. With other values, git could write files outside that index, or skip
/// or refuse a file.
const INDEX_SETTINGS: [&str; 4] =
    ["core.splitIndex=false", "core.sparseCheckout=false", "core.ignoreStat=false", "core.safecrlf=false"];
/// The author of the temporary commit. The date is far in the future, because git's walks through the history expect a
/// commit to be younger than its parent.
const AUTHOR: &str = "brain <brain@redlatch.invalid> 4000000000 +0000";

/// The files of a clone as they are now.
pub struct WorkTree {
    repository: IndexedRepository,
    /// Which changes could not be read, and why. `None` if all were read.
    unread_warning: Option<String>,
    /// The paths with an unresolved merge conflict.
    conflicts: Vec<String>,
}

impl WorkTree {
    /// Reads the work tree, without the untracked files in the brain's `own_folder`. A bare repository has no changes.
    /// If reading fails, the result has the files of `HEAD`, and [`WorkTree::add_warnings`] reports that.
    pub fn read(clone: &IndexedRepository, own_folder: &Path) -> WorkTree {
        let mut tree = WorkTree { repository: clone.reopen(), unread_warning: None, conflicts: Vec::new() };
        if let Some(top) = clone.work_tree()
            && let Err(error) = tree.add_changes(clone, top, own_folder)
        {
            tree.unread_warning = Some(format!("uncommitted changes are not read: {error}"));
        }
        tree
    }

    fn add_changes(&mut self, clone: &IndexedRepository, top: &Path, own_folder: &Path) -> Result<(), Error> {
        let scanner = WorkTreeScanner { clone, top, no_filters: no_filters(clone)? };
        let mut status = scanner.status()?;
        status.files.extend(scanner.unchecked_files()?);
        if let Ok(own) = own_folder.canonicalize() {
            status.untracked.retain(|path| !scanner.file(path).starts_with(&own));
        }
        self.unread_warning = scanner.admit_untracked(&mut status);
        if !status.entries.is_empty() || !status.files.is_empty() {
            self.repository.work_tree_commit = Some(scanner.commit(&status)?).filter(|it| !it.paths.is_empty());
        }
        self.conflicts = status.conflicts;
        Ok(())
    }

    /// The repository, with the objects of [`WorkTree::commit`].
    pub fn repository(&self) -> &IndexedRepository {
        &self.repository
    }

    /// The commit to ingest. Without changes it is `HEAD`.
    pub fn commit(&self) -> Result<ObjectId, Error> {
        self.repository.work_tree_commit.as_ref().map_or_else(|| self.repository.resolve("HEAD"), |it| Ok(it.commit))
    }

    fn paths(&self) -> &[String] {
        self.repository.work_tree_commit.as_ref().map_or(&[], |it| &it.paths)
    }

    /// Whether the files may differ from `HEAD`.
    pub fn is_dirty(&self) -> bool {
        self.unread_warning.is_some() || !self.paths().is_empty()
    }

    /// Rewrites `OLD..WORKTREE` as `OLD..`, which ends at the snapshot of [`WorkTree::commit`]. If the branch has no
    /// commit yet, `HEAD..WORKTREE` becomes `..`, so that every file counts as added.
    pub fn change(&self, target: &str) -> String {
        match target.trim().trim_end_matches(WORK_TREE) {
            "HEAD.." if self.repository.work_tree_commit.as_ref().is_some_and(|it| it.base.is_none()) => {
                "..".to_owned()
            }
            range => range.to_owned(),
        }
    }

    /// Adds warnings to an answer about this work tree: open conflicts, a target with uncommitted changes, and changes
    /// that could not be read. Unread changes also lower the verdict.
    pub fn add_warnings(&self, request: &Request, answer: &mut BrainAnswer) {
        if !self.conflicts.is_empty() {
            let text = format!("a merge conflict is open in {}", some_of(self.conflicts.iter().map(String::as_str)));
            answer.limits.push(Limit { kind: LimitKind::UnreadFiles, text });
        }
        if let Request::Impact(impact) = request {
            let mut targets = answer.hits.iter().filter(|it| it.kind == HitKind::Target);
            if crate::commits_of(&impact.target).is_none() && targets.any(|hit| self.paths().contains(&hit.anchor.path))
            {
                let text = format!("the target has changed: only `impact HEAD..{WORK_TREE}` follows what was removed");
                answer.limits.push(Limit { kind: LimitKind::NamesOnly, text });
            } else if answer.hits.is_empty() && answer.verdict == Confidence::Verify {
                answer.reason = "no file of the work tree differs".to_owned();
            }
        }
        if let Some(unread_warning) = &self.unread_warning {
            warn_of_unseen_files(request, answer, unread_warning.clone());
        }
    }
}

/// Lowers the verdict of an answer for which the brain has not seen all of the caller's files, and adds `text` as a
/// warning.
pub fn warn_of_unseen_files(request: &Request, answer: &mut BrainAnswer, text: String) {
    match (request, answer.verdict) {
        (Request::Impact(_) | Request::Prove(_), Confidence::Act | Confidence::Verify) => {
            answer.verdict = Confidence::Abstain;
            answer.reason = "the brain has not seen all your files, so the change may reach more".to_owned();
        }
        (Request::Seek(_) | Request::North(_) | Request::Context(_), Confidence::Act) => {
            answer.verdict = Confidence::Verify;
            answer.hit_rate = None;
        }
        _ => {}
    }
    answer.limits.push(Limit { kind: LimitKind::Lag, text });
}

/// The options that turn off every configured git filter. They use `--config-env`, because `-c` cannot set a key whose
/// name contains an equals sign.
fn no_filters(clone: &IndexedRepository) -> Result<Vec<OsString>, Error> {
    let keys = clone.run(&["config", "--list", "--name-only", "-z"], &[])?;
    let filters = keys.split(|it| *it == 0).filter(|it| it.starts_with(b"filter."));
    Ok(filters
        .map(|key| OsString::from_vec([b"--config-env=", key, b"=", EMPTY_VARIABLE.as_bytes()].concat()))
        .collect())
}

/// What may differ from `HEAD`.
#[derive(Default)]
struct WorkTreeStatus {
    /// Staged and deleted files, as the input of `update-index --index-info`.
    entries: Vec<u8>,
    /// The files to read from the disk.
    files: Vec<Vec<u8>>,
    untracked: Vec<Vec<u8>>,
    conflicts: Vec<String>,
}

fn may_be_secret(path: &[u8]) -> bool {
    let name = path.rsplit(|it| *it == b'/').next().unwrap_or_default();
    name == b".env" || name.starts_with(b".env.") || name.ends_with(b".key") || name.ends_with(b".pem")
}

fn entry(mode: &[u8], blob: &[u8], path: &[u8]) -> Vec<u8> {
    [mode, b" ", blob, b"\t", path, b"\0"].concat()
}

/// Runs git on a work tree.
struct WorkTreeScanner<'a> {
    clone: &'a IndexedRepository,
    top: &'a Path,
    no_filters: Vec<OsString>,
}

impl WorkTreeScanner<'_> {
    fn file(&self, path: &[u8]) -> PathBuf {
        self.top.join(OsStr::from_bytes(path))
    }

    /// Runs git with all filters turned off. A command that writes must be given a `temporary` folder, which then takes
    /// the place of the repository's index and object store.
    fn run(&self, temporary: Option<&Path>, arguments: &[&str], input: &[u8]) -> Result<Vec<u8>, Error> {
        let mut git = self.clone.git();
        git.current_dir(self.top).args(["--work-tree=.", "--no-optional-locks", "-c", "index.sparse=false"]);
        git.env(EMPTY_VARIABLE, "").args(&self.no_filters);
        if let Some(folder) = temporary {
            git.env("GIT_OBJECT_DIRECTORY", folder).env("GIT_INDEX_FILE", folder.join("index"));
            git.args(INDEX_SETTINGS.iter().flat_map(|it| ["-c", it]));
        }
        output_of(git, arguments, input)
    }

    fn status(&self) -> Result<WorkTreeStatus, Error> {
        // Ignore edits inside submodules, because looking for them would run the submodule's own filters.
        let arguments = ["status", "--porcelain=v2", "-z", "-uall", "--no-renames", "--ignore-submodules=dirty"];
        let mut status = WorkTreeStatus::default();
        for record in self.run(None, &arguments, &[])?.split(|it| *it == 0) {
            // changed:   1 XY submodule mode-HEAD mode-index mode-file blob-HEAD blob-index path
            // unmerged:  u XY submodule mode-1 mode-2 mode-3 mode-file blob-1 blob-2 blob-3 path
            // untracked: ? path
            let field_count = match record.first() {
                Some(b'1') => 9,
                Some(b'u') => 11,
                _ => 2,
            };
            let fields = Vec::from_iter(record.splitn(field_count, |it| *it == b' '));
            if let [b"u", .., path] = fields[..] {
                status.conflicts.push(path_text(path));
            }
            match fields[..] {
                // The file is as in the index, or it is deleted. So nothing is read from the disk.
                [b"1", [_, b'.'], _, _, mode, _, _, blob, path]
                | [b"1", _, _, _, _, mode @ b"000000", _, blob, path]
                | [b"u", _, _, _, _, _, mode @ b"000000", _, _, blob, path] => {
                    status.entries.extend(entry(mode, blob, path));
                }
                [b"1", _, _, _, _, mode, _, blob, path] if self.is_lfs_content(blob, path) => {
                    status.entries.extend(entry(mode, blob, path));
                }
                [b"1" | b"u", .., path] => status.files.push(path.to_vec()),
                // With `-uall`, git lists an untracked folder only if it is another repository, so skip folders.
                [b"?", path] if !path.ends_with(b"/") && !may_be_secret(path) => status.untracked.push(path.to_vec()),
                _ => {}
            }
        }
        Ok(status)
    }

    /// The files that `git status` does not check, because they are marked `assume-unchanged` or `skip-worktree`.
    fn unchecked_files(&self) -> Result<Vec<Vec<u8>>, Error> {
        let mut files = Vec::new();
        for record in self.run(None, &["ls-files", "-v", "--stage", "-z"], &[])?.split(|it| *it == 0) {
            let fields = Vec::from_iter(record.splitn(5, u8::is_ascii_whitespace));
            // The tag is `h` for `assume-unchanged`, `S` for `skip-worktree`, and `s` for both.
            let [tag @ (b"h" | b"s" | b"S"), _, blob, _, path] = fields[..] else {
                continue;
            };
            let is_outside_checkout = tag != b"h" && self.file(path).symlink_metadata().is_err();
            if !is_outside_checkout && !may_be_secret(path) && !self.is_lfs_content(blob, path) {
                files.push(path.to_vec());
            }
        }
        Ok(files)
    }

    /// Whether `blob` is the Git LFS pointer of this file. With the LFS filter turned off, git reports such a file as
    /// changed although it is not.
    fn is_lfs_content(&self, blob: &[u8], path: &[u8]) -> bool {
        let Some(Ok(Blob::Bytes(pointer))) = ObjectId::parse(blob).map(|it| self.clone.read(it)) else {
            return false;
        };
        let file = self.file(path);
        let mut hash = IoWrapper(Sha256::new());
        let Some(size) = file.symlink_metadata().ok().filter(fs::Metadata::is_file).map(|it| it.len()) else {
            return false;
        };
        pointer.ends_with(format!("\nsize {size}\n").as_bytes())
            && fs::File::open(file).and_then(|mut it| io::copy(&mut it, &mut hash)).is_ok()
            && pointer.ends_with(format!("\noid sha256:{}\nsize {size}\n", hex::encode(hash.0.finalize())).as_bytes())
    }

    /// Adds the untracked files to `status.files`, except for the top-level folders that exceed the limits. Returns a
    /// message about the files that are left out, or `None` if there are none.
    fn admit_untracked(&self, status: &mut WorkTreeStatus) -> Option<String> {
        let mut folders = BTreeMap::<String, Vec<Vec<u8>>>::new();
        for path in status.untracked.drain(..) {
            let end = path.iter().position(|it| *it == b'/');
            folders.entry(end.map_or_else(|| "./".to_owned(), |end| path_text(&path[..=end]))).or_default().push(path);
        }
        // `append` empties an admitted folder, so only the folders that are left out remain.
        folders.retain(|_, paths| {
            let sizes = paths.iter().filter_map(|path| self.file(path).symlink_metadata().ok()).map(|it| it.len());
            if paths.len() <= UNTRACKED_FILES_MAX
                && sizes.filter(|it| *it <= FILE_BYTES_MAX).sum::<u64>() <= UNTRACKED_BYTES_MAX
            {
                status.files.append(paths);
            }
            !paths.is_empty()
        });
        let files = counted(folders.values().map(Vec::len).sum(), "untracked file");
        let names = some_of(folders.keys().map(String::as_str));
        (!folders.is_empty()).then(|| format!("{files} in {names} not read: let git ignore them, or run `git add`"))
    }

    /// The content to commit in place of a huge, special or unreadable file, or `None` for any other path. The content
    /// is binary, so that the snapshot lists the file as not read.
    fn placeholder(&self, path: &[u8]) -> Option<String> {
        let file = self.file(path);
        let found = file.symlink_metadata().ok().filter(|metadata| !metadata.is_symlink() && !metadata.is_dir())?;
        let is_readable = found.is_file() && found.len() <= FILE_BYTES_MAX && fs::File::open(file).is_ok();
        (!is_readable).then(|| format!("{}{} {}", "\0".repeat(64), found.len(), found.mtime()))
    }

    /// Creates a temporary object store. Through its `alternates` file, git can still read the clone's own objects.
    fn temporary_folder(&self) -> io::Result<TempDir> {
        let folder = tempfile::Builder::new().permissions(fs::Permissions::from_mode(0o700)).tempdir()?;
        fs::create_dir(folder.path().join("info"))?;
        let objects = self.clone.common_dir().join("objects");
        fs::File::create_new(folder.path().join("info/alternates"))?.write_all(objects.as_os_str().as_bytes())?;
        Ok(folder)
    }

    /// Builds the temporary commit: loads `HEAD` into a temporary index, applies the changes in `status`, and commits
    /// it.
    fn commit(&self, status: &WorkTreeStatus) -> Result<WorkTreeCommit, Error> {
        let folder = self.temporary_folder().map_err(Error::io("create a temporary folder"))?;
        let run = |arguments: &[&str], input: &[u8]| self.run(Some(folder.path()), arguments, input);
        let create = |arguments: &[&str], input: &str| {
            ObjectId::parse(run(arguments, input.as_bytes())?.trim_ascii()).ok_or_else(|| Error::Git {
                command: arguments[0].to_owned(),
                cause: "it has printed no id".to_owned(),
            })
        };
        let base = match self.clone.resolve("HEAD") {
            Err(Error::NoCommit(_)) => None,
            other => Some(other?),
        };
        let mut entries = status.entries.clone();
        let mut files = Vec::new();
        for path in &status.files {
            match self
                .placeholder(path)
                .map(|content| create(&["hash-object", "-w", "--stdin"], &content))
                .transpose()?
            {
                Some(blob) => entries.extend(entry(b"100644", blob.to_string().as_bytes(), path)),
                None => files.extend(path.iter().chain(b"\0")),
            }
        }
        let start = base.map_or_else(|| "--empty".to_owned(), |it| it.to_string());
        run(&["read-tree", "--no-recurse-submodules", &start], &[])?;
        run(&["update-index", "-z", "--index-info"], &entries)?;
        run(&["update-index", "--add", "--remove", "--replace", "-z", "--stdin"], &files)?;
        let tree = create(&["write-tree", "--missing-ok"], "")?;
        let parent = base.map(|it| format!("parent {it}\n")).unwrap_or_default();
        let text = format!("tree {tree}\n{parent}author {AUTHOR}\ncommitter {AUTHOR}\n\n");
        let commit = create(&["hash-object", "-w", "-t", "commit", "--stdin"], &text)?;
        let list =
            ["diff-tree", "--stdin", "--root", "--no-commit-id", "-r", "-z", "--name-only", "--ignore-submodules=none"];
        let names = run(&list, format!("{commit}\n").as_bytes())?;
        let paths = names.split(|it| *it == 0).filter(|it| !it.is_empty()).map(path_text).collect();
        Ok(WorkTreeCommit { folder, commit, base, paths })
    }
}
