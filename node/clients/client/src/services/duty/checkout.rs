//! The git clone that a worker or reviewer service uses for one duty.
//!
//! The service's program, such as a coding agent, works on a copy of the clone, and returns a patch. So git never runs
//! in this clone with settings that the program has written.

use std::path::Path;
use std::time::Duration;

use redlatch_base::file::FileError;
use redlatch_gate::push::LOGS;
use redlatch_types::{Bytes, Digest, Name};
use tempfile::TempDir;

use super::{Assignment, bytes, through_outage};
use crate::checkout::history::HistoryCache;
use crate::checkout::lfs::{LfsError, LfsFiles};
use crate::checkout::{self, tags};
use crate::clone::GatedRemote;
use crate::failure::Failure;
use crate::git::{Git, GitError, ObjectFormat, ObjectId};
use crate::progress::Reporter;
use crate::push::{self, ImmutableRef};

/// Most bytes of a diff that a reviewer gets.
const DIFF_BYTES_MAX: u64 = 4 << 20;
/// How long git may take for that diff.
const DIFF_TIMEOUT: Duration = Duration::from_secs(60);

/// A new clone. The name of its folder begins with the id of the run or panel, and dropping it removes the folder.
pub struct DutyCheckout<'a> {
    assignment: &'a Assignment,
    pub(super) remote: GatedRemote,
    git: Git,
    /// The commit for which the clone was made.
    base: ObjectId,
    format: ObjectFormat,
    _folder: TempDir,
}

/// How a commit differs from the base.
pub struct CommitDiff {
    /// The changed paths.
    pub paths: Vec<String>,
    /// The diff, for a reader.
    pub diff: String,
}

pub(crate) fn object_id(commit: &Bytes) -> Result<(ObjectId, ObjectFormat), GitError> {
    ObjectId::of_bytes(&commit.0).ok_or_else(|| GitError::NoCommit(hex::encode(&commit.0)))
}

impl<'a> DutyCheckout<'a> {
    /// Fetches the commit into a new clone below `parent`. Checks out no files.
    pub(super) fn fetch(
        assignment: &'a Assignment,
        parent: &Path,
        repository: &Name,
        commit: &Bytes,
    ) -> Result<DutyCheckout<'a>, Failure> {
        let remote = assignment.remote(repository)?;
        let (base, format) = object_id(commit)?;
        let folder =
            TempDir::with_prefix_in(assignment.id.to_string(), parent).map_err(FileError::io("write", parent))?;
        let history = HistoryCache::of(parent, &remote.address, format);
        let git = checkout::clone_commit(
            folder.path(),
            &remote.address,
            &base,
            format,
            Some(&history),
            &Reporter::default(),
        )?;
        Ok(DutyCheckout { assignment, remote, git, base, format, _folder: folder })
    }

    /// Adds what `git clone` would provide: the files with their attributes, the content of Git LFS, and tags.
    pub(super) fn with_files(self) -> Result<DutyCheckout<'a>, Failure> {
        let git = &self.git;
        let GatedRemote { name, address } = &self.remote;
        let protection = self.assignment.rules.constitution.protection_of(name);
        tags::add(git, address, &self.base, |it| protection.covers(it))?;
        checkout::check_out(git, &self.base, self.format)?;
        checkout::make_editable(git, address, &self.base.to_string())?;
        Ok(self)
    }

    /// Stores the Git LFS content that the fetched commit adds to `old`. A landing uploads it from the clone.
    pub(super) fn keep_lfs_since(&self, old: &Bytes) -> Result<(), LfsError> {
        checkout::keep_added_lfs(&self.git, &self.remote.address, &hex::encode(&old.0), &self.base.to_string())
    }

    /// The folder with the files.
    pub fn tree(&self) -> &Path {
        self.git.folder()
    }

    /// The commit that is checked out.
    pub fn base(&self) -> Bytes {
        bytes(&self.base)
    }

    /// Fetches another commit, with the Git LFS content that it adds.
    ///
    /// # Errors
    /// [`Failure`] if the commit cannot be fetched.
    pub fn add(&self, commit: &Bytes) -> Result<(), Failure> {
        let (id, format) = object_id(commit)?;
        checkout::fetch_beside(&self.git, &self.base, &self.remote.address, &id)?;
        self.git.commit(&id, format)?;
        Ok(checkout::keep_added_lfs(&self.git, &self.remote.address, &self.base.to_string(), &id.to_string())?)
    }

    /// Applies the change of an earlier attempt to the files, completely or not at all.
    ///
    /// # Errors
    /// [`Failure`] if the commit is gone, or conflicts with the base.
    pub fn continue_from(&self, commit: &Bytes) -> Result<(), Failure> {
        self.add(commit)?;
        let patch = self.git.run(&["diff-tree", "--no-commit-id", "--binary", &hex::encode(&commit.0)])?;
        // Restore the index before returning an error of the patch.
        let tree = self.patched(&patch);
        self.git.run(&["read-tree", &self.base.to_string()])?;
        checkout::make_editable(&self.git, &self.remote.address, &tree?)
    }

    /// Applies a patch to the base, and returns the id of the resulting tree. Changes the index, but no file.
    fn patched(&self, patch: &[u8]) -> Result<String, GitError> {
        self.git.run(&["read-tree", &self.base.to_string()])?;
        self.git.run_with_input(&["apply", "--cached", "--whitespace=nowarn"], patch)?;
        self.git.line(&["write-tree"])
    }

    /// Makes one commit of a patch against the base.
    ///
    /// # Errors
    /// [`Failure`] if git refuses the patch.
    pub fn commit(&self, patch: &[u8], message: &str) -> Result<Bytes, Failure> {
        let git = &self.git;
        let base = self.base.to_string();
        let author = self.assignment.subject();
        let name = format!("user.name={author}");
        let address = format!("user.email={author}@redlatch.invalid");
        let tree = self.patched(patch)?;
        let id = git.line(&["-c", &name, "-c", &address, "commit-tree", "-p", &base, "-m", message, &tree])?;
        Ok(bytes(&git.resolve(&id, self.format)?))
    }

    /// Whether two commits of this clone have the same files.
    pub fn have_same_files(&self, one: &Bytes, other: &Bytes) -> bool {
        self.git.run(&["diff-tree", "--quiet", &hex::encode(&one.0), &hex::encode(&other.0)]).is_ok()
    }

    /// Compares a commit of this clone with the base.
    ///
    /// # Errors
    /// A usage failure if the diff is too large, or if the base is not the commit's only parent. Such a commit would
    /// add history that the diff does not show.
    pub async fn change(&self, commit: &Bytes) -> Result<CommitDiff, Failure> {
        let base = self.base.to_string();
        let commit = hex::encode(&commit.0);
        if self.git.line(&["rev-parse", &format!("{commit}^@")])? != base {
            return Err(Failure::usage("the base is not the only parent of the commit"));
        }
        compare(&self.git, &base, &commit).await
    }

    /// Uploads the content of the Git LFS files that a commit adds. `contents` holds the LFS contents that the program
    /// has written.
    ///
    /// # Errors
    /// [`Failure`] if neither `contents` nor the repository has the content of a new pointer, or after a long outage.
    pub async fn push_lfs(&self, commit: &Bytes, contents: &[Vec<u8>]) -> Result<(), Failure> {
        let added = &LfsFiles::of(&self.git, &hex::encode(&commit.0))?.not_in(&self.base.to_string())?;
        through_outage(move || async move { Ok(added.upload(&self.remote.address, contents)?) }).await
    }

    /// Pushes a commit to the gate as a candidate.
    ///
    /// # Errors
    /// [`Failure`] if the gate refuses it, or after a long outage.
    pub async fn push_commit(&self, commit: &Bytes) -> Result<(), Failure> {
        self.push(&[ImmutableRef::candidate(&object_id(commit)?.0)]).await
    }

    /// Pushes a log to the gate. Returns its digest.
    pub async fn push_log(&self, log: &[u8]) -> Result<Digest, Failure> {
        self.push(&[ImmutableRef::blob(&self.git, LOGS, log)?]).await?;
        Ok(Digest::of(log))
    }

    async fn push(&self, refs: &[ImmutableRef]) -> Result<(), Failure> {
        let Assignment { client, signer, .. } = self.assignment;
        through_outage(move || async move {
            let scope = *client.for_call().await?.signed_status().await?.scope();
            push::store(&self.git, &self.remote, refs, signer.in_scope(scope))
        })
        .await
    }
}

/// Compares two commits or trees of a clone.
///
/// # Errors
/// A usage failure if the diff is too large.
pub(crate) async fn compare(git: &Git, base: &str, commit: &str) -> Result<CommitDiff, Failure> {
    let compare = ["diff-tree", "-r", "--no-renames", "--ignore-submodules=none", base, commit];
    // Without `--text`, git would treat a source file with one zero byte as binary, and hide it from the reviewer.
    let arguments = [&compare[..], &["-p", "--text"]].concat();
    let (diff, is_cut) = git.run_limited(&arguments, DIFF_BYTES_MAX, DIFF_TIMEOUT).await?;
    if is_cut {
        return Err(Failure::usage(format!("the diff has more than {DIFF_BYTES_MAX} bytes")));
    }
    let paths = git.run(&[&compare[..], &["-z", "--name-only"]].concat())?;
    Ok(CommitDiff {
        paths: String::from_utf8_lossy(&paths).split_terminator('\0').map(str::to_owned).collect(),
        diff: String::from_utf8_lossy(&diff).replace('\0', "\\0"),
    })
}
