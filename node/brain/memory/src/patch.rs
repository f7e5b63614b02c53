//! Runs git for the `apply` request: puts a patch on top of a commit, and creates the new commit.
//!
//! Git works with a temporary index and a temporary folder for objects. So the repository does not change, and none of
//! its hooks or filters run. The new commit is returned as a git pack, which `receive` unpacks into the caller's clone.

use std::io::{self, Seek, Write};
use std::process::Command;

use redlatch_base::file::{self, Access};
use redlatch_brain_graph::{self as graph, IndexedRepository, ObjectId, PermittedPaths, path_text};
use redlatch_brain_model::{BrainAnswer, Limit, LimitKind};

use crate::error::{Error, at_most};

/// The most bytes of a patch.
pub const PATCH_BYTES_MAX: usize = 1 << 20;
const FILES_MAX: usize = 256;
/// Overrides of the clone's git settings. With other values, git could write files other than the temporary index, or
/// change the patch.
const SETTINGS: [&str; 5] = [
    "core.splitIndex=false",
    "core.sparseCheckout=false",
    "index.sparse=false",
    "apply.whitespace=nowarn",
    "apply.ignoreWhitespace=no",
];

/// A commit with a patch on top.
pub(crate) struct PatchedTree<'a> {
    repository: &'a IndexedRepository,
    base: String,
    tree: String,
    folder: tempfile::TempDir,
}

/// A file that differs from the base.
pub(crate) struct FileDifference {
    pub(crate) path: String,
    /// The id of the file's blob in the base. `None` if the patch adds the file.
    pub(crate) old: Option<String>,
    pub(crate) is_deleted: bool,
}

/// The id of a commit, and a git pack of its new objects.
pub(crate) struct PackedCommit {
    pub(crate) commit: String,
    pub(crate) pack: Vec<u8>,
}

fn io_error(what: &'static str) -> impl Fn(io::Error) -> Error {
    move |source| graph::Error::Io { what, source }.into()
}

fn first_line(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).lines().next().unwrap_or_default().to_owned()
}

/// Splits the output of a git command with `-z` at its zero bytes.
fn records(output: &[u8]) -> impl Iterator<Item = &[u8]> {
    output.split(|it| *it == 0).filter(|it| !it.is_empty())
}

/// Returns `path` as text, or refuses it if it is outside the served paths.
fn permitted(paths: &PermittedPaths, path: &[u8]) -> Result<String, Error> {
    let path = path_text(path);
    if !paths.permits(&path) {
        return Err(Error::Refused(format!("{path} is outside the served paths")));
    }
    Ok(path)
}

impl<'a> PatchedTree<'a> {
    /// Applies `patch` to `base`, if it names only permitted files.
    pub(crate) fn new(
        repository: &'a IndexedRepository,
        base: ObjectId,
        paths: &PermittedPaths,
        patch: &str,
    ) -> Result<PatchedTree<'a>, Error> {
        at_most("bytes in the patch", patch.len(), PATCH_BYTES_MAX)?;
        let patch = patch.trim_start_matches('\u{feff}');
        let ending = if patch.ends_with('\n') { "" } else { "\n" };
        let patch = format!("{patch}{ending}");
        let folder = tempfile::tempdir().map_err(io_error("create a temporary folder"))?;
        let info = folder.path().join("objects/info");
        file::create_private_folder(&info)?;
        // Through the file `alternates`, git reads the repository's objects, but writes only to the temporary folder.
        let objects = repository.common_dir().join("objects");
        file::create_file(&info.join("alternates"), objects.as_os_str().as_encoded_bytes(), Access::Private)?;
        let mut patched = PatchedTree { repository, base: base.to_string(), tree: String::new(), folder };
        // Check the file names before applying the patch, because git's errors must reveal nothing about a file that is
        // not served. List the patch in both directions: only the reversed patch lists the sources of renames and
        // copies.
        for direction in ["--no-reverse", "--reverse"] {
            let listing = patched.apply(&["--numstat", "-z", direction], &patch)?;
            at_most("files in the patch", records(&listing).count(), FILES_MAX)?;
            for record in records(&listing) {
                // A record has added lines, deleted lines and path, separated by tabs. A binary file's counts are `-`.
                let path = permitted(paths, record.splitn(3, |it| *it == b'\t').last().unwrap_or_default())?;
                if record.starts_with(b"-") {
                    return Err(Error::Invalid(format!("{path} is binary: commit it with git")));
                }
            }
        }
        patched.run(&["read-tree", &patched.base], "")?;
        patched.apply(&["--cached"], &patch)?;
        patched.tree = first_line(&patched.run(&["write-tree"], "")?);
        Ok(patched)
    }

    fn git(&self) -> Command {
        let mut git = self.repository.git();
        let folder = self.folder.path();
        git.current_dir(folder)
            .env("GIT_INDEX_FILE", folder.join("index"))
            .env("GIT_OBJECT_DIRECTORY", folder.join("objects"));
        git.args(SETTINGS.iter().flat_map(|it| ["-c", it]));
        git
    }

    fn run(&self, arguments: &[&str], input: &str) -> Result<Vec<u8>, Error> {
        self.run_with(self.git(), arguments, input)
    }

    /// Runs `git` with `arguments`, and with `input` as its standard input. Returns its standard output.
    fn run_with(&self, mut git: Command, arguments: &[&str], input: &str) -> Result<Vec<u8>, Error> {
        let fill_with_input =
            |mut file: std::fs::File| file.write_all(input.as_bytes()).and_then(|()| file.rewind()).map(|()| file);
        let stdin = tempfile::tempfile_in(self.folder.path())
            .and_then(fill_with_input)
            .map_err(io_error("write a temporary file"))?;
        let output = git.args(arguments).stdin(stdin).output().map_err(io_error("start git"))?;
        if output.status.success() {
            Ok(output.stdout)
        } else {
            Err(graph::Error::Git { command: arguments[0].to_owned(), cause: first_line(&output.stderr) }.into())
        }
    }

    fn apply(&self, options: &[&str], patch: &str) -> Result<Vec<u8>, Error> {
        self.run(&[&["apply"], options].concat(), patch).map_err(|error| match error {
            Error::Graph(graph::Error::Git { cause, .. }) => {
                let advice = if patch.contains("\r\n") {
                    "it has CRLF line ends, which must match those of the file"
                } else {
                    "make it with `git diff` against that commit"
                };
                Error::Invalid(format!(
                    "the patch does not fit commit {:.12} ({}): {advice}",
                    self.base,
                    cause.trim_start_matches("error: ")
                ))
            }
            other => other,
        })
    }

    /// The touched files. A rename is a deletion and an addition.
    pub(crate) fn differences(&self, paths: &PermittedPaths) -> Result<Vec<FileDifference>, Error> {
        let arguments = [
            "diff-tree",
            "-r",
            "-z",
            "--raw",
            "--no-abbrev",
            "--no-renames",
            "--ignore-submodules=none",
            &self.base,
            &self.tree,
        ];
        let output = self.run(&arguments, "")?;
        let mut records = records(&output);
        let mut differences = Vec::new();
        while let (Some(summary), Some(path)) = (records.next(), records.next()) {
            // `:OLD_MODE NEW_MODE OLD_BLOB NEW_BLOB STATUS`, where `A` is added and `D` is deleted.
            let summary = String::from_utf8_lossy(summary);
            let old = summary.split(' ').nth(2).filter(|_| !summary.ends_with('A')).map(str::to_owned);
            differences.push(FileDifference { path: permitted(paths, path)?, old, is_deleted: summary.ends_with('D') });
        }
        if differences.is_empty() {
            return Err(Error::Invalid("the patch changes nothing".to_owned()));
        }
        Ok(differences)
    }

    /// Creates the commit.
    pub(crate) fn commit(&self, message: &str, name: &str, email: &str, seconds: u64) -> Result<PackedCommit, Error> {
        let mut git = self.git();
        for role in ["AUTHOR", "COMMITTER"] {
            git.env(format!("GIT_{role}_NAME"), name)
                .env(format!("GIT_{role}_EMAIL"), email)
                .env(format!("GIT_{role}_DATE"), format!("@{seconds} +0000"));
        }
        let arguments = ["commit-tree", "--no-gpg-sign", "-p", &self.base, &self.tree];
        let commit = first_line(&self.run_with(git, &arguments, &format!("{message}\n"))?);
        let pack =
            self.run(&["pack-objects", "--quiet", "--revs", "--stdout"], &format!("{commit}\n^{}\n", self.base))?;
        Ok(PackedCommit { commit, pack })
    }
}

/// Moves the candidate commit of an answer into the caller's clone. No ref changes.
///
/// # Errors
/// If git cannot unpack the commit.
pub fn receive(repository: &IndexedRepository, answer: &mut BrainAnswer) -> Result<(), Error> {
    let Some(candidate) = &mut answer.candidate else {
        return Ok(());
    };
    let (Some(pack), Some(commit)) = (candidate.pack.take(), &candidate.commit) else {
        return Ok(());
    };
    let pack =
        hex::decode(pack).map_err(|_| Error::Invalid("the pack of the candidate is not hexadecimal".to_owned()))?;
    repository.run(&["unpack-objects", "-q"], &pack)?;
    repository.resolve(commit)?;
    if repository.resolve(&answer.commit).is_err() {
        let text = format!("your clone lacks the parent {:.12}: run `git fetch` before you land", answer.commit);
        answer.limits.push(Limit { kind: LimitKind::Lag, text });
    }
    Ok(())
}

/// A value of git's configuration.
pub(crate) fn git_setting(repository: &IndexedRepository, name: &str) -> Option<String> {
    let output = repository.run(&["config", "--get", name], &[]).ok()?;
    Some(first_line(&output)).filter(|it| !it.is_empty())
}
