//! Checks out one commit into a new clone, so that every file has exactly the bytes in the commit. Runners, workers and
//! reviewers do this before they run a command. `source` is always the path or URL of the repository to fetch from.
//!
//! Attributes in a commit can make git convert files on checkout: line endings, encodings, keywords, filters. The
//! conversions are turned off here. Afterwards every file is compared with the commit, because file systems can also
//! change names and links.
//!
//! For builds and agents, a second step applies the conversions, so that they get the same files as from `git clone`.
//! Git's own conversions start no program, and the clone defines no filter. So an attribute never starts a program on
//! this host.

#[cfg(test)]
mod clone_tests;
mod hashes;
pub(crate) mod history;
pub(crate) mod kept;
pub(crate) mod lfs;
pub(crate) mod source;
pub(crate) mod tags;

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fmt::Display;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::{fs, io};

use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_link::fetch_checks::{checked_fetch, reports_missing_or_bad_objects};

use self::history::HistoryCache;
use self::lfs::LfsFiles;
use crate::escape;
use crate::failure::{Failure, failed};
use crate::git::{self, Git, GitError, ObjectFormat, ObjectId};
use crate::progress::Reporter;

/// Overrides every attribute that makes git change a file on checkout.
const NO_CONVERSION: &str = "* -text -ident -filter !working-tree-encoding\n";
/// Most bytes of Git LFS content that a worker or reviewer downloads for one commit.
const AGENT_LFS_BYTES_MAX: u64 = 16 << 30;
/// The options of every fetch. The next argument must be the source.
const FETCH_OPTIONS: [&str; 5] =
    ["-q", "--no-tags", "--no-recurse-submodules", "--no-write-fetch-head", "--end-of-options"];
const FILES_IN_ERROR_MAX: usize = 5;
/// Mode of a symbolic link in a git tree.
const LINK_MODE: &[u8] = b"120000";
/// Mode of a submodule in a git tree.
const SUBMODULE_MODE: &[u8] = b"160000";

/// Identifies the content of a file, or the target of a symbolic link.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ContentHash {
    is_link: bool,
    /// Blob id of the content. `None` if the content is crafted to cause a SHA-1 collision.
    id: Option<Vec<u8>>,
}

type FilesByPath = BTreeMap<Vec<u8>, ContentHash>;

/// Fetches a commit from `source` into a new clone in `work/tree`, and returns the clone. Checks out no files.
///
/// Git checks the received objects, and this function hashes the commit again. With `history`, only the objects that
/// this cache lacks are fetched.
pub(crate) fn clone_commit(
    work: &Path,
    source: &str,
    id: &ObjectId,
    format: ObjectFormat,
    history: Option<&HistoryCache>,
    reporter: &Reporter,
) -> Result<Git, Failure> {
    let tree = work.join("tree");
    for name in ["tree", "home", "tmp"] {
        fs::create_dir(work.join(name)).map_err(|error| failed("make a folder", &error))?;
    }
    let git = Git::init(&tree, format)?;
    let fetch = || fetch(&tree, source, id, reporter);
    match history {
        Some(history) => history.prefill_and_fetch(&git, fetch)?,
        None => fetch()?,
    }
    // Reading the commit also checks its hash.
    git.commit(id, format)?;
    Ok(git)
}

/// Fetches a further commit into a clone that has the commit `present`. Their common history does not travel again.
pub(crate) fn fetch_beside(clone: &Git, present: &ObjectId, source: &str, id: &impl Display) -> Result<(), Failure> {
    history::with_known_commit(clone, &present.to_string(), || fetch(clone.folder(), source, id, &Reporter::default()))
}

/// Checks out a fetched commit. A submodule is an empty folder.
///
/// # Errors
/// [`Failure`] with git's reason, or with the names of the files that differ from the commit.
pub(crate) fn check_out(git: &Git, id: &ObjectId, format: ObjectFormat) -> Result<(), Failure> {
    let name = id.to_string();
    without_conversion(git, || git.run(&["-c", "checkout.workers=0", "checkout", "-q", "--detach", &name]))?;
    let listed = git.run(&["ls-tree", "-r", "-z", "--full-tree", &name])?;
    let every_path = |_: &[u8]| true;
    let checked_out =
        hash_files(git.folder(), format, every_path).map_err(|error| failed("read the checkout", &error))?;
    match difference(&parse_tree(&listed)?, &checked_out) {
        None => Ok(()),
        Some(difference) => {
            let text = format!("the checkout differs from commit {id}: {difference}");
            Err(Failure::new(ExitCode::Error, text)
                .hint("set TMPDIR to a folder whose file system supports symbolic links and case-sensitive names"))
        }
    }
}

/// Changes a checkout to the files of a commit or tree, for a program that edits them with git and `git-lfs`. Downloads
/// all Git LFS content first, so no file changes if a download fails.
///
/// # Errors
/// [`Failure`] with git's reason, or if `source` does not provide the Git LFS content.
pub(crate) fn make_editable(git: &Git, source: &str, revision: &str) -> Result<(), Failure> {
    let content = LfsFiles::of(git, revision)?.within(0, AGENT_LFS_BYTES_MAX)?.download(source)?;
    content.store_in_clone()?;
    convert(git, revision)?;
    content.write_files()?;
    // Rebuild the index. `write_files` has told git to ignore changes to the Git LFS files, and the old index still has
    // the sizes of their pointers.
    Ok(git.run(&["read-tree", revision]).map(drop)?)
}

/// Stores in a clone the Git LFS content that `commit` adds to `base`.
///
/// # Errors
/// [`lfs::LfsError`] if `source` does not provide the content.
pub(crate) fn keep_added_lfs(git: &Git, source: &str, base: &str, commit: &str) -> Result<(), lfs::LfsError> {
    let added = LfsFiles::of(git, commit)?.not_in(base)?;
    added.within(0, AGENT_LFS_BYTES_MAX)?.download(source)?.store_in_clone()
}

/// Changes a checkout to a commit or tree, and applies its attributes to all files.
pub(crate) fn convert(git: &Git, revision: &str) -> Result<(), GitError> {
    if has_attributes(&git.run(&["ls-tree", "-r", "-z", "--full-tree", revision])?) {
        // Git skips a file whose times match the index. Rebuild the index without times, so that git writes and
        // converts every file.
        git.run(&["read-tree", "HEAD"])?;
    }
    git.run(&["read-tree", "--reset", "-u", revision]).map(drop)
}

/// Whether the output of `ls-tree -r -z` lists a `.gitattributes` file.
fn has_attributes(listed: &[u8]) -> bool {
    listed.split(|byte| *byte == 0).any(|it| it.ends_with(b".gitattributes"))
}

struct SourceAccess {
    git: Git,
    /// The URL of the source, or its absolute path.
    address: String,
}

/// Prepares calls from the git directory `directory` to `source`.
///
/// The calls run in the caller's folder, because relative paths in the caller's git settings start there.
fn source_access(directory: &Path, source: &str) -> SourceAccess {
    let git = Git::in_folder(Path::new(".")).with("GIT_DIR", directory).for_remote();
    if let Ok(folder) = Path::new(source).canonicalize() {
        return SourceAccess { git, address: folder.to_string_lossy().into_owned() };
    }
    let settings = git::settings_around_caller().into_iter();
    SourceAccess { git: settings.fold(git, |git, (name, value)| git.with(name, value)), address: source.to_owned() }
}

/// Fetches from `source` into the clone in the folder `tree`. `id` is a commit id or a refspec.
pub(crate) fn fetch(tree: &Path, source: &str, id: &impl Display, reporter: &Reporter) -> Result<(), Failure> {
    let source_folder = Path::new(source).canonicalize().ok();
    let SourceAccess { git, address: source } = source_access(&tree.join(".git"), source);
    let id_text = id.to_string();
    let mut options: Vec<&str> = Vec::from_iter(source::upload_pack(&source));
    options.extend(FETCH_OPTIONS);
    options.extend([source.as_str(), id_text.as_str()]);
    let fetched = git.success(&checked_fetch(&options));
    // If the source is a local clone with an incomplete history, this is the git command that fetches the rest.
    let completing_command = || Git::in_folder(source_folder.as_deref()?).completing_command();
    match fetched {
        Ok(output) => {
            let messages = String::from_utf8_lossy(&output.stderr);
            if messages.contains("shallow roots are not allowed") {
                reporter.notice(
                    "the source is a shallow clone, so the command does not see the full history; \
                         to complete it, run git fetch --unshallow in the source",
                );
            }
            Ok(())
        }
        Err(GitError::Failed { stderr, .. }) if stderr.contains("not our ref") => {
            Err(GitError::NoCommit(id_text).into())
        }
        Err(GitError::Failed { stderr, .. })
            if reports_missing_or_bad_objects(&stderr) && completing_command().is_none() =>
        {
            Err(GitError::NotFetched { name: id_text, reason: stderr }.into())
        }
        Err(error @ GitError::Failed { .. }) => {
            let failure = Failure::from(error);
            Err(match completing_command() {
                Some(command) => {
                    failure.hint(format!("the source repository lacks a part of its history: run {command} in it"))
                }
                None => failure,
            })
        }
        Err(error) => Err(error.into()),
    }
}

/// Calls `write`, which checks out files, while git's conversions are turned off. Afterwards the attributes in the
/// commit apply again.
fn without_conversion(git: &Git, write: impl FnOnce() -> Result<Vec<u8>, GitError>) -> Result<(), Failure> {
    let folder = git.folder().join(".git/info");
    let attributes = folder.join("attributes");
    fs::create_dir_all(&folder).map_err(|error| failed("make a folder", &error))?;
    file::replace_file(&attributes, NO_CONVERSION.as_bytes(), Access::Private)?;
    write()?;
    fs::remove_file(&attributes).map_err(|error| failed("remove the clone's attributes", &error))
}

/// The files in the output of `ls-tree -r -z`.
fn parse_tree(listed: &[u8]) -> Result<FilesByPath, GitError> {
    let entries = listed.split(|byte| *byte == 0).filter(|line| !line.is_empty() && !line.starts_with(SUBMODULE_MODE));
    let files: Option<FilesByPath> = entries.map(parse_entry).collect();
    files.ok_or(GitError::Unreadable("ls-tree"))
}

/// Parses an entry of `ls-tree` into path and content. An entry has mode, kind and id, then a tab and the path.
fn parse_entry(entry: &[u8]) -> Option<(Vec<u8>, ContentHash)> {
    let tab = entry.iter().position(|byte| *byte == b'\t')?;
    let header = entry.get(..tab)?;
    let path = entry.get(tab + 1..)?;
    let mut fields = header.split(|byte| *byte == b' ');
    let mode = fields.next()?;
    let id = fields.nth(1)?;
    let content = ContentHash { is_link: mode == LINK_MODE, id: Some(hex::decode(id).ok()?) };
    Some((path.to_vec(), content))
}

/// Hashes the files in a folder, without `.git`. Skips each file or folder whose path is not wanted.
fn hash_files(tree: &Path, format: ObjectFormat, is_wanted: impl Fn(&[u8]) -> bool) -> io::Result<FilesByPath> {
    let mut files = FilesByPath::new();
    let mut folders = vec![tree.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder)? {
            let entry = entry?;
            let path = entry.path();
            let kind = entry.file_type()?;
            let name = path.strip_prefix(tree).unwrap_or(&path).as_os_str().as_bytes();
            if name == b".git" || !is_wanted(name) {
                continue;
            }
            if kind.is_dir() {
                folders.push(path);
            } else {
                files.insert(name.to_vec(), content_of(&path, kind.is_symlink(), format)?);
            }
        }
    }
    Ok(files)
}

/// Hashes a file, or the target of a link.
fn content_of(path: &Path, is_link: bool, format: ObjectFormat) -> io::Result<ContentHash> {
    let bytes = if is_link { fs::read_link(path)?.as_os_str().as_bytes().to_vec() } else { fs::read(path)? };
    Ok(ContentHash { is_link, id: format.id_of("blob", &bytes) })
}

/// Describes how the checked-out files differ from the commit. `None` if they are equal.
fn difference(committed: &FilesByPath, checked_out: &FilesByPath) -> Option<String> {
    let missing_or_changed = committed.iter().filter_map(|(path, content)| {
        let how = match checked_out.get(path) {
            None => "is missing",
            Some(actual) if actual.is_link && !content.is_link => "is a symbolic link",
            Some(actual) if !actual.is_link && content.is_link => "is not a symbolic link",
            Some(actual) if actual.id.is_none() || actual.id != content.id => "has different content",
            Some(_) => return None,
        };
        Some((path, how))
    });
    let added = checked_out.keys().filter(|path| !committed.contains_key(*path));
    let differences: Vec<String> = missing_or_changed
        .chain(added.map(|path| (path, "is not in the commit")))
        .map(|(path, how)| {
            let path = OsStr::from_bytes(path).to_string_lossy();
            format!("{} {how}", escape::value(&path))
        })
        .collect();
    let more = differences.len().saturating_sub(FILES_IN_ERROR_MAX);
    let named = differences.get(..differences.len() - more)?.join(", ");
    match (differences.len(), more) {
        (0, _) => None,
        (_, 0) => Some(named),
        _ => Some(format!("{named}, and {more} more files")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(all: &[(&str, bool, u8)]) -> FilesByPath {
        let content = |is_link, id| ContentHash { is_link, id: Some(vec![id]) };
        let all = all.iter();
        all.map(|(path, is_link, id)| (path.as_bytes().to_vec(), content(*is_link, *id))).collect()
    }

    #[test]
    fn names_the_files_that_a_file_system_changed() {
        let committed = files(&[("README", false, 1), ("link", true, 2), ("readme", false, 3)]);
        assert_eq!(difference(&committed, &committed), None);
        // The result on a file system without symbolic links and case-sensitive names.
        let checked_out = files(&[("README", false, 3), ("link", false, 2)]);
        assert_eq!(
            difference(&committed, &checked_out).as_deref(),
            Some("README has different content, link is not a symbolic link, readme is missing")
        );
        let added = files(&[("a\u{1b}", false, 1)]);
        assert_eq!(difference(&FilesByPath::new(), &added).as_deref(), Some("a\\u{1b} is not in the commit"));
    }

    #[test]
    fn names_a_bounded_number_of_files() {
        let names: Vec<String> = (0..30).map(|n| format!("{n:02}")).collect();
        let all: Vec<_> = names.iter().map(|name| (name.as_str(), false, 1)).collect();
        assert_eq!(
            difference(&files(&all), &FilesByPath::new()).as_deref(),
            Some(
                "00 is missing, 01 is missing, 02 is missing, 03 is missing, 04 is missing, \
                 and 25 more files"
            )
        );
    }
}
