//! The brain's access to a git repository. Ingests and queries read commits, trees and blobs through it.
//!
//! It uses git's plumbing commands. It runs no hook or other code from the repository, and fetches nothing.

use std::ffi::OsStr;
use std::fmt::{self, Write as _};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::{Mutex, PoisonError};

use minicbor::{Decode, Encode};
use redlatch_brain_model::FILE_BYTES_MAX;
use tempfile::TempDir;

use crate::error::Error;

/// Environment variables that are removed before git starts. If a git hook runs the brain, they would point git to
/// another repository or configuration.
const FOREIGN_VARIABLES: [&str; 5] = ["GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_COMMON_DIR", "GIT_CONFIG"];

const FIXED_REVISIONS: [&str; 7] =
    ["HEAD", "FETCH_HEAD", "ORIG_HEAD", "MERGE_HEAD", "REBASE_HEAD", "REVERT_HEAD", "CHERRY_PICK_HEAD"];

/// Whether `spec` is based on one of git's fixed names, as `HEAD^` is. Such a text means a revision in every
/// repository.
pub(crate) fn is_head(spec: &str) -> bool {
    spec.split(['~', '^', '@']).next().is_some_and(|it| FIXED_REVISIONS.contains(&it))
}

/// The uncommitted changes of a work tree, as a temporary commit. Its objects are in a temporary folder, so that the
/// repository stays unchanged.
pub(crate) struct WorkTreeCommit {
    pub(crate) folder: TempDir,
    pub(crate) commit: ObjectId,
    /// The commit of `HEAD`. `None` if the branch has no commit yet.
    pub(crate) base: Option<ObjectId>,
    /// The files that differ from `base`.
    pub(crate) paths: Vec<String>,
}

/// The id of a git object, with SHA-1 or SHA-256.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct ObjectId {
    #[cbor(n(0), with = "minicbor::bytes")]
    bytes: [u8; 32],
    #[n(1)]
    is_sha256: bool,
}

impl ObjectId {
    /// Parses a full id.
    pub fn parse(text: impl AsRef<[u8]>) -> Option<ObjectId> {
        let text = text.as_ref();
        let mut bytes = [0; 32];
        let is_sha256 = text.len() == 64;
        hex::decode_to_slice(text, &mut bytes[..if is_sha256 { 32 } else { 20 }]).ok()?;
        Some(ObjectId { bytes, is_sha256 })
    }
}

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(&self.bytes[..if self.is_sha256 { 32 } else { 20 }]))
    }
}

impl fmt::Debug for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EntryMode {
    File,
    Link,
    Submodule,
}

impl EntryMode {
    fn parse(mode: &[u8]) -> EntryMode {
        match mode {
            b"120000" => EntryMode::Link,
            b"160000" => EntryMode::Submodule,
            _ => EntryMode::File,
        }
    }
}

/// An entry of a commit's tree.
pub(crate) struct CommitEntry {
    pub(crate) path: String,
    pub(crate) mode: EntryMode,
    pub(crate) blob: ObjectId,
}

/// Two commits to compare.
#[derive(Clone, Copy)]
pub(crate) struct CommitPair {
    pub(crate) old: ObjectId,
    pub(crate) new: ObjectId,
}

/// A path that differs between two trees, with its blob in each. `old` is `None` for an added file, and `new` is `None`
/// for a deleted file.
pub(crate) struct PathDifference {
    pub(crate) path: String,
    pub(crate) old: Option<ObjectId>,
    pub(crate) new: Option<ObjectId>,
}

/// The content of a blob, or why there is none.
pub enum Blob {
    /// The content.
    Bytes(Vec<u8>),
    /// It has more than [`FILE_BYTES_MAX`] bytes.
    TooLarge,
    /// A partial or damaged clone lacks it.
    Missing,
}

/// A clone, bare or with a work tree.
pub struct IndexedRepository {
    git_dir: PathBuf,
    common_dir: PathBuf,
    work_tree: Option<PathBuf>,
    is_shallow: bool,
    /// The git process that reads blobs. It starts on first use.
    reader: Mutex<Option<BlobReader>>,
    pub(crate) work_tree_commit: Option<WorkTreeCommit>,
}

impl IndexedRepository {
    /// Opens the repository that contains the folder `path`.
    pub fn open(path: &Path) -> Result<IndexedRepository, Error> {
        let output = command()
            .arg("-C")
            .arg(path)
            .args(["rev-parse", "--path-format=absolute", "--git-dir", "--git-common-dir"])
            .args(["--is-shallow-repository", "--show-toplevel"])
            .output()
            .map_err(Error::io("start git"))?;
        // The exit status is ignored: in a bare repository, git prints three lines and then fails at `--show-toplevel`.
        let mut lines = output.stdout.split(|it| *it == b'\n').filter(|it| !it.is_empty());
        let mut next = || lines.next().map(|line| PathBuf::from(OsStr::from_bytes(line)));
        match (next(), next(), next()) {
            (Some(git_dir), Some(common_dir), Some(shallow)) => Ok(IndexedRepository {
                git_dir,
                common_dir,
                work_tree: next(),
                is_shallow: shallow == Path::new("true"),
                reader: Mutex::default(),
                work_tree_commit: None,
            }),
            _ => Err(Error::NoRepository { path: path.to_owned(), cause: first_line(&output.stderr) }),
        }
    }

    /// Git's folder that all work trees of this clone share.
    pub fn common_dir(&self) -> &Path {
        &self.common_dir
    }

    /// The top of the work tree, unless the repository is bare.
    pub fn work_tree(&self) -> Option<&Path> {
        self.work_tree.as_deref()
    }

    /// Whether the clone lacked older commits when it was opened.
    pub fn is_shallow(&self) -> bool {
        self.is_shallow
    }

    /// Whether this is a partial clone that leaves out the trees of older commits.
    pub(crate) fn is_treeless(&self) -> bool {
        let filters = ["config", "--get-regexp", r"^remote\..*\.partialclonefilter$", "tree:"];
        self.run(&filters, &[]).is_ok()
    }

    /// A git command for this repository. It runs no hook, and fetches nothing.
    pub fn git(&self) -> Command {
        let mut git = command();
        git.arg("--git-dir").arg(&self.git_dir);
        git.envs(self.work_tree_commit.iter().map(|temporary| ("GIT_OBJECT_DIRECTORY", temporary.folder.path())));
        git
    }

    /// The same repository, with a reader of its own and without uncommitted changes.
    pub(crate) fn reopen(&self) -> IndexedRepository {
        IndexedRepository {
            git_dir: self.git_dir.clone(),
            common_dir: self.common_dir.clone(),
            work_tree: self.work_tree.clone(),
            is_shallow: self.is_shallow,
            reader: Mutex::default(),
            work_tree_commit: None,
        }
    }

    /// The uncommitted changes, if `commit` is their temporary commit.
    pub(crate) fn work_tree_commit(&self, commit: ObjectId) -> Option<&WorkTreeCommit> {
        self.work_tree_commit.as_ref().filter(|it| it.commit == commit)
    }

    /// The commit id to show in an answer. This is `commit` itself, unless that is the temporary commit of a work tree.
    /// Then it is the id of `HEAD`, or all zeros if the branch has no commit yet.
    pub fn shown_commit(&self, commit: ObjectId) -> ObjectId {
        self.work_tree_commit(commit)
            .map_or(commit, |temporary| temporary.base.unwrap_or(ObjectId { bytes: [0; 32], ..commit }))
    }

    /// The commit that `revision` names.
    pub fn resolve(&self, revision: &str) -> Result<ObjectId, Error> {
        let name = format!("{revision}^{{commit}}");
        let id = match self.run(&["rev-parse", "--verify", "--quiet", "--end-of-options", &name], &[]) {
            Ok(output) => ObjectId::parse(output.trim_ascii()),
            Err(Error::Git { .. }) => None,
            Err(other) => return Err(other),
        };
        id.ok_or_else(|| Error::NoCommit(revision.to_owned()))
    }

    /// Runs git with `input`, and returns its output.
    ///
    /// # Errors
    /// [`Error::Git`] if git ends with an error.
    pub fn run(&self, arguments: &[&str], input: &[u8]) -> Result<Vec<u8>, Error> {
        output_of(self.git(), arguments, input)
    }

    /// Reads a blob.
    ///
    /// # Errors
    /// [`Error::Io`] if git does not answer.
    pub fn read(&self, blob: ObjectId) -> Result<Blob, Error> {
        let mut idle_reader = self.reader.lock().unwrap_or_else(PoisonError::into_inner);
        let mut reader = match idle_reader.take() {
            Some(reader) => reader,
            None => BlobReader::start(self.git()).map_err(Error::io("start git"))?,
        };
        let content = reader.read(blob).map_err(Error::io("read a file from git"))?;
        // Keep the reader only after a complete read. Ending git is quicker than skipping a blob that is too large, and
        // after a missing blob git may have ended by itself.
        if matches!(content, Blob::Bytes(_)) {
            *idle_reader = Some(reader);
        }
        Ok(content)
    }

    /// All entries of a commit, sorted by path.
    pub(crate) fn entries(&self, commit: ObjectId) -> Result<Vec<CommitEntry>, Error> {
        let output = self.run(&["ls-tree", "-r", "-z", "--full-tree", &commit.to_string()], &[])?;
        // A record is `MODE TYPE ID`, a tab, and the path.
        let entry = |record: &[u8]| {
            let (metadata, path) = record.split_at(record.iter().position(|it| *it == b'\t')?);
            let mut words = metadata.split(|it| *it == b' ');
            let mode = EntryMode::parse(words.next()?);
            let blob = ObjectId::parse(words.nth(1)?)?;
            Some(CommitEntry { path: path_text(&path[1..]), mode, blob })
        };
        let mut entries: Vec<CommitEntry> = output.split(|it| *it == 0).filter_map(entry).collect();
        entries.sort_by(|a, b| a.path.cmp(&b.path));
        entries.dedup_by(|a, b| a.path == b.path);
        Ok(entries)
    }

    /// For each pair of commits, the paths that differ.
    pub(crate) fn differences(&self, pairs: &[CommitPair]) -> Result<Vec<Vec<PathDifference>>, Error> {
        if pairs.is_empty() {
            return Ok(Vec::new());
        }
        let input: String = pairs.iter().map(|CommitPair { old, new }| format!("{new} {old}\n")).collect();
        let arguments = [
            "diff-tree",
            "--stdin",
            "--always",
            "-r",
            "-z",
            "--raw",
            "--no-abbrev",
            "--no-renames",
            "--ignore-submodules=none",
        ];
        let output = self.run(&arguments, input.as_bytes())?;
        let mut all: Vec<Vec<PathDifference>> = Vec::new();
        let mut records = output.split(|it| *it == 0).filter(|it| !it.is_empty());
        while let Some(record) = records.next() {
            // Git prints the commit's id, and then `:MODE MODE OLD NEW STATUS` and a path for each difference.
            let (Some(metadata), Some(current_pair)) = (record.strip_prefix(b":"), all.last_mut()) else {
                // This record is a commit's id, so the differences of the next pair begin.
                all.push(Vec::new());
                continue;
            };
            let mut ids = metadata.split(|it| *it == b' ').skip(2);
            let mut id = || ids.next().and_then(ObjectId::parse).filter(|it| it.bytes != [0; 32]);
            current_pair.push(PathDifference {
                old: id(),
                new: id(),
                path: path_text(records.next().unwrap_or_default()),
            });
        }
        if all.len() != pairs.len() {
            let cause = format!("it has compared {} of {} commits", all.len(), pairs.len());
            return Err(Error::Git { command: "diff-tree".to_owned(), cause });
        }
        Ok(all)
    }
}

/// Runs a prepared git command, and returns its standard output.
pub(crate) fn output_of(mut git: Command, arguments: &[&str], input: &[u8]) -> Result<Vec<u8>, Error> {
    let mut child = git
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(Error::io("start git"))?;
    let stdin = child.stdin.take().filter(|_| !input.is_empty());
    let output = std::thread::scope(|scope| {
        if let Some(mut stdin) = stdin {
            // A failed write is ignored: if git stops reading, its exit code says why.
            scope.spawn(move || stdin.write_all(input));
        }
        child.wait_with_output()
    });
    let output = output.map_err(Error::io("read from git"))?;
    if !output.status.success() {
        let command = arguments.first().copied().unwrap_or_default().to_owned();
        return Err(Error::Git { command, cause: first_line(&output.stderr) });
    }
    Ok(output.stdout)
}

fn command() -> Command {
    let mut git = Command::new("git");
    for name in FOREIGN_VARIABLES {
        git.env_remove(name);
    }
    git.envs([
        ("GIT_NO_REPLACE_OBJECTS", "1"),
        ("GIT_NO_LAZY_FETCH", "1"),
        ("GIT_ALLOW_PROTOCOL", ""),
        ("LC_ALL", "C"),
    ])
    .args(["-c", "core.hooksPath=/dev/null", "-c", "core.fsmonitor=false"]);
    git
}

fn first_line(stderr: &[u8]) -> String {
    let text = String::from_utf8_lossy(stderr);
    text.lines().next().unwrap_or_default().trim_start_matches("fatal: ").to_owned()
}

/// Converts a path to text, and writes each byte that is not UTF-8 as `\xNN`. A literal `\x` in the path is escaped
/// too, so different paths always give different texts.
pub fn path_text(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        match chunk.valid() {
            valid if valid.contains('\\') => text.push_str(&valid.replace("\\x", "\\x5cx")),
            valid => text.push_str(valid),
        }
        for byte in chunk.invalid() {
            #[expect(clippy::let_underscore_must_use, reason = "writing to a string cannot fail")]
            let _ = write!(text, "\\x{byte:02x}");
        }
    }
    text
}

/// A running `git cat-file --batch`.
struct BlobReader {
    child: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl BlobReader {
    fn start(mut git: Command) -> io::Result<BlobReader> {
        git.args(["cat-file", "--batch"]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = git.spawn()?;
        let input = child.stdin.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let output = child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
        Ok(BlobReader { child, input, output: BufReader::new(output) })
    }

    fn read(&mut self, blob: ObjectId) -> io::Result<Blob> {
        self.input.write_all(format!("{blob}\n").as_bytes())?;
        let mut header = String::new();
        self.output.read_line(&mut header)?;
        // For a missing blob, git prints "missing". In a partial clone it exits silently instead, because it may not
        // fetch.
        let Some(size) = header.trim_end().split_once(" blob ").and_then(|(_, size)| size.parse::<usize>().ok()) else {
            return Ok(Blob::Missing);
        };
        if size as u64 > FILE_BYTES_MAX {
            return Ok(Blob::TooLarge);
        }
        // A line feed follows the content.
        let mut bytes = vec![0; size + 1];
        self.output.read_exact(&mut bytes)?;
        bytes.pop();
        Ok(Blob::Bytes(bytes))
    }
}

impl Drop for BlobReader {
    fn drop(&mut self) {
        #[expect(clippy::let_underscore_must_use, reason = "fails only if the process has ended")]
        let _ = self.child.kill();
        #[expect(clippy::let_underscore_must_use, reason = "fails only if the process has ended")]
        let _ = self.child.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_is_not_utf8_differs_from_its_escaped_spelling() {
        assert_eq!(path_text(b"caf\xe9.rs"), "caf\\xe9.rs");
        assert_eq!(path_text(b"caf\\xe9.rs"), "caf\\x5cxe9.rs");
        assert_eq!(path_text("café.rs".as_bytes()), "café.rs");
    }
}
