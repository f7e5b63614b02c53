//! A runner's cache of the git objects of a repository's default branch. Each job's new clone starts with these
//! objects, and fetches only the rest.
//!
//! Candidates never get into the cache, and a sandbox does not see it. The cache only saves time. If a prefilled clone
//! fails to fetch, the clone starts empty and fetches everything, and the cache is deleted.
//!
//! Usually the objects are copied into the clone. If the check runs in an overlay, the clone gets hard links instead,
//! in a folder beside the clone that the sandbox mounts read-only. Git never writes into an existing object file. So
//! the cache can be updated or deleted while such a job runs.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::file::{self, Access};
use redlatch_types::Digest;

use crate::checkout;
use crate::environment::blocking;
use crate::failure::{Failure, failed};
use crate::git::{Git, ObjectFormat};
use crate::progress::Reporter;

/// The ref of the default branch, in the cache and during a clone's fetch.
const BRANCH: &str = "refs/redlatch/history";

/// Name of the folder beside a checkout that holds the hard links to the objects of the default branch. The clone
/// itself then has only the newer objects, and names this folder in `.git/objects/info/alternates`. No command may own
/// or write its files.
pub const LINKED_HISTORY: &str = "history";

/// The file with the tip of the cached branch. It is written after each attempt to update the cache, so its age tells
/// when the next update is due. It is empty if that attempt failed.
const TIP_FILE: &str = "head";

/// How long a cache is used before it is updated.
const AGE_MAX: Duration = Duration::from_secs(10 * 60);

/// The cache of one repository.
pub(crate) struct HistoryCache {
    folder: PathBuf,
    source: String,
    format: ObjectFormat,
    is_linked: bool,
}

struct LockedCache {
    lock: File,
    tip: String,
}

impl HistoryCache {
    /// The cache of `source` below `parent`. It is created at its first use.
    pub(crate) fn of(parent: &Path, source: &str, format: ObjectFormat) -> HistoryCache {
        let name = format!("history-{}-{}", format.digits(), Digest::of(source.as_bytes()));
        HistoryCache { folder: parent.join(name), source: source.to_owned(), format, is_linked: false }
    }

    /// Sets whether clones get hard links in [`LINKED_HISTORY`], instead of their own copies of the objects.
    pub(crate) fn linked(self, is_linked: bool) -> HistoryCache {
        HistoryCache { is_linked, ..self }
    }

    /// Fills an empty clone with the objects of the default branch, and then calls `fetch`. Leaves no ref in the clone.
    /// If either step fails, empties the clone and calls `fetch` without the cache.
    pub(super) fn prefill_and_fetch(
        &self,
        clone: &Git,
        fetch: impl Fn() -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let Some(LockedCache { lock, tip }) = blocking(|| self.open()) else {
            return fetch();
        };
        let copied = blocking(|| self.prefill(clone.folder()));
        drop(lock);
        if copied.is_ok() && with_known_commit(clone, &tip, &fetch).is_ok() {
            return Ok(());
        }
        // Start again with an empty clone.
        for folder in [clone.folder().join(".git"), clone.folder().with_file_name(LINKED_HISTORY)] {
            if folder.exists() {
                fs::remove_dir_all(folder).map_err(|error| failed("empty the clone", &error))?;
            }
        }
        Git::init(clone.folder(), self.format)?;
        fetch()?;
        // The fetch has worked without the cache, so the cache caused the failure. Delete it. If a part remains, a
        // later job fails in the same way, and tries the deletion again.
        fs::remove_dir_all(&self.folder).ignore("the next job tries the deletion again");
        Ok(())
    }

    /// Copies or links the objects of the cache for the clone in the folder `clone`.
    fn prefill(&self, clone: &Path) -> io::Result<()> {
        let objects = |repository: &Path| repository.join(".git/objects");
        if !self.is_linked {
            return copy_folder(&objects(&self.folder), &objects(clone));
        }
        link_folder(&objects(&self.folder), &clone.with_file_name(LINKED_HISTORY))?;
        let info = objects(clone).join("info");
        fs::create_dir_all(&info)?;
        let alternates = format!("../../../{LINKED_HISTORY}\n");
        File::create(info.join("alternates"))?.write_all(alternates.as_bytes())
    }

    /// Updates the cache if an update is due, and locks it against further updates. Returns `None` if another job is
    /// updating the cache, or if there is no usable cache.
    fn open(&self) -> Option<LockedCache> {
        fs::create_dir_all(&self.folder).ok()?;
        let lock = File::open(&self.folder).ok()?;
        let tip_file = self.folder.join(TIP_FILE);
        let age = fs::metadata(&tip_file).ok().and_then(|it| it.modified().ok()?.elapsed().ok());
        let is_update_due = age.is_none_or(|it| it >= AGE_MAX);
        if is_update_due && lock.try_lock().is_ok() {
            // Without a cache, each job fetches the whole history, and reports what goes wrong there.
            let tip = self.update().or_else(|failure| self.rebuild(failure)).unwrap_or_default();
            file::replace_file(&tip_file, tip.as_bytes(), Access::Private).ok()?;
            lock.unlock().ok()?;
        }
        lock.try_lock_shared().ok()?;
        let tip = fs::read_to_string(tip_file).ok()?;
        if tip.is_empty() { None } else { Some(LockedCache { lock, tip }) }
    }

    /// Replaces a cache that cannot be updated although its source answers.
    fn rebuild(&self, failure: Failure) -> Result<String, Failure> {
        if checkout::source::refs(&self.source, &["HEAD".to_owned()])?.is_empty() {
            return Err(failure);
        }
        fs::remove_dir_all(self.folder.join(".git")).map_err(|error| failed("remove the history", &error))?;
        self.update()
    }

    /// Fetches the default branch. Returns its tip.
    fn update(&self) -> Result<String, Failure> {
        let git = Git::init(&self.folder, self.format)?;
        checkout::fetch(&self.folder, &self.source, &format!("+HEAD:{BRANCH}"), &Reporter::default())?;
        git.run(&["-c", "gc.auto=256", "-c", "gc.autoDetach=false", "gc", "--auto", "-q", "--prune=now"])?;
        Ok(git.line(&["rev-parse", "--verify", BRANCH])?)
    }
}

/// Runs `fetch` while a temporary ref tells git that the clone has this commit. Git looks only at refs, and would
/// otherwise fetch and check the commit's whole history again.
pub(super) fn with_known_commit(
    clone: &Git,
    commit: &str,
    fetch: impl Fn() -> Result<(), Failure>,
) -> Result<(), Failure> {
    clone.run(&["update-ref", BRANCH, commit])?;
    let fetched = fetch();
    clone.run(&["update-ref", "-d", BRANCH])?;
    fetched
}

/// Copies a folder, file by file. Hard links will not do inside a clone: the user account that runs a command becomes
/// the owner of the clone's files, and so would own the files of the cache too.
fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let from = entry.path();
        let to = to.join(entry.file_name());
        if entry.file_type()?.is_dir() { copy_folder(&from, &to)? } else { fs::copy(from, to).map(drop)? }
    }
    Ok(())
}

/// Recreates a folder with a hard link to each file. Makes everything readable for the user account that runs a
/// command, whatever the umask.
fn link_folder(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    fs::set_permissions(to, Permissions::from_mode(0o755))?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let to = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            link_folder(&entry.path(), &to)?;
        } else {
            fs::hard_link(entry.path(), &to)?;
            fs::set_permissions(to, Permissions::from_mode(0o444))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::git::ObjectId;

    struct Source {
        folder: tempfile::TempDir,
        git: Git,
        is_linked: bool,
    }

    impl Source {
        fn new() -> Source {
            let folder = tempfile::tempdir().expect("a folder");
            let git = Git::init(folder.path(), ObjectFormat::Sha1).expect("a repository");
            Source { folder, git, is_linked: false }
        }

        /// A commit on top of HEAD, to which `reference` then points.
        fn commit(&self, reference: &str) -> ObjectId {
            let parent = self.git.line(&["rev-parse", "--verify", "-q", "HEAD"]);
            let from = parent.map_or(String::new(), |it| format!("from {it}\n"));
            let input =
                format!("commit {reference}\ncommitter a <a@b> 0 +0000\ndata {}\n{reference}\n{from}", reference.len());
            self.git.run_with_input(&["fast-import", "--quiet"], input.as_bytes()).expect("a commit");
            self.git.named_commit(reference).expect("the commit").0
        }

        fn clone_with(&self, runner: &Path, commit: &ObjectId) -> Git {
            let source = self.folder.path().to_string_lossy();
            let work = runner.join(commit.to_string());
            fs::create_dir(&work).expect("a folder");
            let history = HistoryCache::of(runner, &source, ObjectFormat::Sha1).linked(self.is_linked);
            checkout::clone_commit(&work, &source, commit, ObjectFormat::Sha1, Some(&history), &Reporter::default())
                .expect("a clone")
        }
    }

    #[test]
    fn a_clone_gets_the_default_branch_from_the_copy_and_no_other_candidate() {
        let (source, runner) = (Source::new(), tempfile::tempdir().expect("a folder"));
        let unrelated = source.commit("refs/unrelated");
        let landed = source.commit(&source.git.line(&["symbolic-ref", "HEAD"]).expect("a branch"));
        let first = source.commit("refs/first");
        source.clone_with(runner.path(), &first);

        let clone = source.clone_with(runner.path(), &unrelated);
        assert!(clone.commit(&landed, ObjectFormat::Sha1).is_ok());
        assert!(clone.commit(&first, ObjectFormat::Sha1).is_err());
        assert_eq!(clone.line(&["for-each-ref"]).expect("a list"), "");
    }

    #[test]
    fn a_second_fetch_needs_no_history_that_the_clone_has() {
        let source = Source::new();
        let runner = tempfile::tempdir().expect("a folder");
        let branch = source.git.line(&["symbolic-ref", "HEAD"]).expect("a branch");
        let [oldest, ..] = [(); 3].map(|()| source.commit(&branch).to_string());
        let first = source.commit("refs/first");
        let clone = source.clone_with(runner.path(), &first);
        let second = source.commit("refs/second");
        let (folder, name) = oldest.split_at(2);
        fs::remove_file(source.folder.path().join(".git/objects").join(folder).join(name)).expect("removed");

        let address = source.folder.path().to_string_lossy();
        assert!(checkout::fetch(clone.folder(), &address, &second, &Reporter::default()).is_err());
        checkout::fetch_beside(&clone, &first, &address, &second).expect("fetched");
        assert!(clone.commit(&second, ObjectFormat::Sha1).is_ok());
        assert_eq!(clone.line(&["for-each-ref"]).expect("a list"), "");
    }

    #[test]
    fn a_damaged_copy_fails_no_commit() {
        let (source, runner) = (Source::new(), tempfile::tempdir().expect("a folder"));
        source.commit(&source.git.line(&["symbolic-ref", "HEAD"]).expect("a branch"));
        source.clone_with(runner.path(), &source.commit("refs/first"));
        let history = HistoryCache::of(runner.path(), &source.folder.path().to_string_lossy(), ObjectFormat::Sha1);
        file::replace_file(&history.folder.join(TIP_FILE), &[b'1'; 40], Access::Private).expect("a file");

        source.clone_with(runner.path(), &source.commit("refs/second"));
        assert!(!history.folder.exists());
    }

    #[test]
    fn a_linked_clone_has_no_copy_of_the_history_and_survives_its_removal() {
        let source = Source { is_linked: true, ..Source::new() };
        let runner = tempfile::tempdir().expect("a folder");
        let landed = source.commit(&source.git.line(&["symbolic-ref", "HEAD"]).expect("a branch"));
        let clone = source.clone_with(runner.path(), &source.commit("refs/first"));
        let history = HistoryCache::of(runner.path(), &source.folder.path().to_string_lossy(), ObjectFormat::Sha1);
        let has_landed = || clone.run(&["cat-file", "-e", &landed.to_string()]).is_ok();

        // A damaged cache is removed, and the next clone gets no links.
        file::replace_file(&history.folder.join(TIP_FILE), &[b'1'; 40], Access::Private).expect("a file");
        let second = source.clone_with(runner.path(), &source.commit("refs/second"));
        assert!(!history.folder.exists() && !second.folder().with_file_name(LINKED_HISTORY).exists());
        assert!(has_landed());

        fs::remove_dir_all(clone.folder().with_file_name(LINKED_HISTORY)).expect("removed");
        assert!(!has_landed());
    }

    #[test]
    fn a_repository_without_a_default_branch_needs_no_copy() {
        let (source, runner) = (Source::new(), tempfile::tempdir().expect("a folder"));
        let commit = source.commit("refs/first");
        let clone = source.clone_with(runner.path(), &commit);
        assert!(clone.commit(&commit, ObjectFormat::Sha1).is_ok());
    }
}
