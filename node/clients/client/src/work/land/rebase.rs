//! Rebases a commit on the tip of its branch, for `land --rebase` if the git gate's service does not build the commit.
//!
//! A rebase drops merge commits, and commits that the branch seems to contain already, so it can lose changes. To
//! notice that, this module also makes a true merge, and compares the two results.
//!
//! The work is done in a scratch repository, which stores the new commits among the objects of the caller's clone. The
//! refs, index and files of that clone stay as they are.

use std::path::Path;

use redlatch_base::exit::ExitCode;
use redlatch_types::Refusal;

use crate::failure::Failure;
use crate::git::{FETCH_OBJECTS, Git, GitError, ObjectFormat, ObjectId};
use crate::intent::request_end::conflict_hint;
use crate::lost_changes::BuildCommits;
use crate::progress::{Progress, Reporter};
use crate::{clone, escape, push};

/// Most files that an error message lists.
const LISTED_FILES_MAX: usize = 20;

/// The commit to land: `commit` itself if it needs no rebase, or else the rebased commit. If a rebase would lose what a
/// merge commit has changed, the result is instead a merge of `commit` into the branch.
///
/// # Errors
/// [`Failure`] that names the files in conflict, or the files whose changes a rebase would lose.
pub(super) fn on_branch(
    git: &Git,
    remote: &str,
    reference: &str,
    commit: &ObjectId,
    format: ObjectFormat,
    reporter: &Reporter,
) -> Result<ObjectId, Failure> {
    let Some(tip) = push::remote_tip(git, remote, reference, format)? else {
        return Ok(commit.clone());
    };
    fetch(git, remote, reference, &tip, format)?;
    deepen(git, &tip, commit, reporter)?;
    if git.is_ancestor(&tip, commit)? || git.is_ancestor(commit, &tip)? {
        return Ok(commit.clone());
    }
    let folder = tempfile::tempdir().map_err(GitError::Start)?;
    let scratch = scratch_repository(git, folder.path(), &tip, commit, format)?;
    let onto = tip.to_string();
    let from = commit.to_string();
    let has_merges = !scratch.run(&["rev-list", "--merges", &format!("{onto}..{from}")])?.is_empty();
    let result_of = |start: &str, command: &[&str]| {
        scratch.run(&["checkout", "-q", "--force", "--detach", start])?;
        let verb = if has_merges { "merge" } else { "rebase" };
        let hint = format!(
            "run git {verb} {onto}, resolve the conflicts, run git {verb} --continue, and run redlatch land again"
        );
        scratch.run(command).map_err(|error| conflict(&scratch, error, reference, hint))?;
        Ok::<_, Failure>(scratch.resolve("HEAD", format)?)
    };
    let message = format!("Merge commit {from} into {reference}");
    let merged = result_of(&onto, &["merge", "-q", "--no-ff", "-m", &message, &from]);
    let rebased = result_of(&from, &["rebase", "-q", &onto]);
    let differing_files = match (&merged, &rebased) {
        (Ok(merged), Ok(rebased)) => changed_files(&scratch, &[&merged.to_string(), &rebased.to_string()])?,
        _ => None,
    };
    if has_merges && (merged.is_err() || rebased.is_err() || differing_files.is_some()) {
        let merged = merged?;
        reporter.notice(format!(
            "merged into {tip}, because a rebase would lose the work in a merge commit: the commit is now {merged}, \
             and your files are unchanged"
        ));
        return Ok(merged);
    }
    if let Some(files) = differing_files {
        let text = format!(
            "refused: {}: a rebase on {reference} and a merge give different results in {files}",
            Refusal::StaleHead.code()
        );
        return Err(Failure::new(ExitCode::Refused, text).hint(format!(
            "the branch may have had one of your commits before: run git rebase {onto}, check those files, and run \
             redlatch land again"
        )));
    }
    // A failed merge is ignored here if the rebase has succeeded. That happens if one of the caller's commits has
    // already landed under another id, and later commits change the same lines.
    let rebased = rebased?;
    if let Some(objection) =
        (BuildCommits { authored: &from, onto: &onto, result: &rebased.to_string(), landed: None }).objection(git)?
    {
        let text = format!("refused: {}: {objection}", Refusal::StaleHead.code());
        return Err(Failure::new(ExitCode::Refused, text).hint(conflict_hint(git.folder(), remote, reference)));
    }
    reporter.report(Progress::Rebased { onto, commit: rebased.to_string() });
    Ok(rebased)
}

/// Fetches the whole history of a shallow clone, if the clone lacks the history back to where the two commits meet.
///
/// # Errors
/// [`Failure`] if the clone's remote does not have that history.
pub(super) fn deepen(git: &Git, tip: &ObjectId, commit: &ObjectId, reporter: &Reporter) -> Result<(), Failure> {
    if !git.is_cut_between(tip, commit)? {
        return Ok(());
    }
    let hint = "the source repository lacks a part of its history: run git fetch --unshallow in it";
    if let Some(remote) = clone::remote_of(git) {
        reporter
            .detail(format!("the shallow clone ends too early: fetching its history from {}", escape::value(&remote)));
        git.unshallow(&remote).map_err(|error| Failure::from(error).hint(hint))?;
    }
    if git.is_cut_between(tip, commit)? {
        Err(Failure::new(ExitCode::Error, format!("the shallow clone cannot compare the commit with {tip}")).hint(hint))
    } else {
        Ok(())
    }
}

/// Fetches the objects of `reference`, unless the clone already has the commit `tip`. No ref of the clone changes.
pub(crate) fn fetch(
    git: &Git,
    remote: &str,
    reference: &str,
    tip: &ObjectId,
    format: ObjectFormat,
) -> Result<(), GitError> {
    if git.resolve(&tip.to_string(), format).is_err() {
        let options = ["--refmap=", "--end-of-options", remote, reference];
        git.for_remote().run(&[&FETCH_OBJECTS[..], &options].concat())?;
    }
    Ok(())
}

/// The files that `git diff` lists with these arguments, as a part of a sentence. `None` if there is no file.
fn changed_files(scratch: &Git, arguments: &[&str]) -> Result<Option<String>, GitError> {
    let listed = scratch.run(&[&["diff", "--name-only", "--ignore-submodules=none", "-z"], arguments].concat())?;
    let listed = String::from_utf8_lossy(&listed);
    let files: Vec<String> = listed.split_terminator('\0').map(escape::value).collect();
    let ending = if files.len() > LISTED_FILES_MAX { ", and more" } else { "" };
    Ok((!files.is_empty()).then(|| files[..files.len().min(LISTED_FILES_MAX)].join(", ") + ending))
}

/// The failure of a rebase or merge, with the files in conflict if there are any.
pub(super) fn conflict(scratch: &Git, error: GitError, reference: &str, hint: String) -> Failure {
    let Ok(Some(files)) = changed_files(scratch, &["--diff-filter=U"]) else {
        return error.into();
    };
    let text = format!("refused: {}: the commit conflicts with {reference} in {files}", Refusal::StaleHead.code());
    Failure::new(ExitCode::Refused, text).hint(hint)
}

/// Creates an empty repository in `folder`, in which `tip` and `commit` can be merged or rebased. It shares the
/// objects of `source`.
///
/// New commits get the committer of `commit`, and the later date of the two commits. So a repeated command builds the
/// same commit id, and finds the intent of the first command.
pub(super) fn scratch_repository(
    source: &Git,
    folder: &Path,
    tip: &ObjectId,
    commit: &ObjectId,
    format: ObjectFormat,
) -> Result<Git, GitError> {
    let path = |name| source.line(&["rev-parse", "--path-format=absolute", "--git-path", name]);
    let committer =
        |field| source.line(&["log", "-1", "--no-show-signature", &format!("--format={field}"), &commit.to_string()]);
    source.fetch_files(&[&format!("{tip}...{commit}")])?;
    let scratch = Git::init(folder, format)?;
    if source.is_shallow() {
        std::fs::copy(path("shallow")?, folder.join(".git/shallow")).map_err(GitError::Start)?;
    }
    let name = committer("%cn")?;
    let email = committer("%ce")?;
    // Ignore dates in the future. Otherwise a commit from a wrong clock would pass its date on to all later landings.
    let latest = ["log", "-1", "--until=now", "--no-show-signature", "--format=%cI"];
    let date = source.line(&[&latest[..], &[tip.to_string().as_str(), commit.to_string().as_str()]].concat())?;
    Ok(scratch
        .with("GIT_OBJECT_DIRECTORY", path("objects")?)
        .with("GIT_AUTHOR_NAME", &name)
        .with("GIT_AUTHOR_EMAIL", &email)
        .with("GIT_AUTHOR_DATE", &date)
        .with("GIT_COMMITTER_DATE", date)
        .with("GIT_COMMITTER_NAME", name)
        .with("GIT_COMMITTER_EMAIL", email))
}
