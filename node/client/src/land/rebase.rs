//! Rebases a commit on the head of its branch, in a working tree of its own.
//!
//! The new commits go into the objects of the source repository. Its refs, its index and its files stay as they are.

use std::path::Path;

use redlatch_link::exit::ExitCode;
use redlatch_types::Refusal;

use crate::failure::Failure;
use crate::git::{Git, GitError, ObjectFormat, ObjectId};
use crate::{escape, push};

/// Most conflicting files that are named.
const NAMED_MAX: usize = 20;

/// The head of the branch, and the commit rebased on it. `None` if the commit needs no rebase.
///
/// # Errors
/// [`Failure`] that names the files in conflict.
pub(super) fn on_branch(
    git: &Git,
    remote: &str,
    reference: &str,
    commit: &ObjectId,
    format: ObjectFormat,
) -> Result<Option<(ObjectId, ObjectId)>, Failure> {
    let Some(head) = push::remote_head(git, remote, reference, format)? else {
        return Ok(None);
    };
    fetch(git, remote, reference, &head, format)?;
    if git.is_ancestor(&head, commit)? || git.is_ancestor(commit, &head)? {
        return Ok(None);
    }
    let folder = tempfile::tempdir().map_err(GitError::Start)?;
    let own = workplace(git, folder.path(), commit, format)?;
    let (onto, from) = (head.to_string(), commit.to_string());
    own.run(&["checkout", "-q", "--detach", &from])?;
    let hint = format!("run git rebase {onto}, resolve the conflicts, and run redlatch land again");
    own.run(&["rebase", "-q", &onto])
        .map_err(|error| conflict(&own, error, reference, hint))?;
    let rebased = own.resolve("HEAD", format)?;
    Ok(Some((head, rebased)))
}

/// Fetches a ref unless the source repository has its commit. No ref of the source changes.
pub(crate) fn fetch(
    git: &Git,
    remote: &str,
    reference: &str,
    head: &ObjectId,
    format: ObjectFormat,
) -> Result<(), GitError> {
    if git.resolve(&head.to_string(), format).is_err() {
        let options = [
            "fetch",
            "-q",
            "--no-tags",
            "--no-write-fetch-head",
            "--no-recurse-submodules",
            "--refmap=",
            "--end-of-options",
        ];
        git.for_remote()
            .run(&[&options[..], &[remote, reference]].concat())?;
    }
    Ok(())
}

/// The failure of a rebase or merge, with the files in conflict if there are any.
pub(super) fn conflict(own: &Git, error: GitError, reference: &str, hint: String) -> Failure {
    let listed = own
        .run(&["diff", "--name-only", "--diff-filter=U", "-z"])
        .unwrap_or_default();
    let listed = String::from_utf8_lossy(&listed);
    let files: Vec<String> = listed
        .split_terminator('\0')
        .map(|it| escape::value(it).to_string())
        .collect();
    if files.is_empty() {
        return error.into();
    }
    let more = if files.len() > NAMED_MAX {
        ", and more"
    } else {
        ""
    };
    let named = files[..files.len().min(NAMED_MAX)].join(", ");
    let text = format!(
        "refused: {}: the commit conflicts with {reference} in {named}{more}",
        Refusal::StaleHead.code()
    );
    Failure::new(ExitCode::Refused, text).hint(hint)
}

/// An empty repository in `folder` that has the objects of the source, and commits as the commit's committer.
pub(super) fn workplace(
    source: &Git,
    folder: &Path,
    commit: &ObjectId,
    format: ObjectFormat,
) -> Result<Git, GitError> {
    let path = |name| source.line(&["rev-parse", "--path-format=absolute", "--git-path", name]);
    let committer = |field| {
        source.line(&[
            "log",
            "-1",
            "--no-show-signature",
            &format!("--format={field}"),
            &commit.to_string(),
        ])
    };
    let own = Git::init(folder, format)?;
    if source.is_shallow() {
        std::fs::copy(path("shallow")?, folder.join(".git/shallow")).map_err(GitError::Start)?;
    }
    Ok(own
        .with("GIT_OBJECT_DIRECTORY", path("objects")?)
        .with("GIT_COMMITTER_NAME", committer("%cn")?)
        .with("GIT_COMMITTER_EMAIL", committer("%ce")?))
}
