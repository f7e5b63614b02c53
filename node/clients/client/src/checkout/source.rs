//! Looks up commits and refs in the source of a checkout: the local or remote repository that a user passes with
//! `--repo`.
//!
//! If that repository is the user's own partial clone, this module also fetches the files that the clone lacks.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use redlatch_base::text::pasted_id;

use crate::escape;
use crate::failure::Failure;
use crate::git::{Git, GitError, ObjectFormat, ObjectId, as_caller, full_ref};
use crate::progress::{Progress, Reporter};

/// The folder of a repository on this machine. `None` for a remote repository, and for a folder that does not exist.
pub(crate) fn folder(repo: &str) -> Option<PathBuf> {
    let path = Path::new(repo.strip_prefix("file://").unwrap_or(repo));
    path.canonicalize().ok().filter(|it| it.is_dir())
}

/// Resolves the user's `text` to a commit id and its object format. `text` is a full id, or a name that `repo` knows,
/// such as `HEAD` or `main`.
///
/// # Errors
/// [`Failure`] for an abbreviated id, and for a name that the repository does not have.
pub(crate) fn commit(text: &str, repo: &str, reporter: &Reporter) -> Result<(ObjectId, ObjectFormat), Failure> {
    let name = text.trim();
    let id = match pasted_id(text) {
        Some(id) => id,
        // Refuse an abbreviated id, because anyone who can push can make it mean another commit. The empty string fails
        // to parse below, which produces the error.
        None if name.bytes().all(|it| it.is_ascii_hexdigit()) => String::new(),
        None => {
            let shown = escape::value(name);
            let id = resolve(name, repo)?.ok_or_else(|| {
                let repo = folder(repo).map_or(repo.to_owned(), |it| it.display().to_string());
                Failure::usage(format!("--commit: {repo} has no commit named {shown}"))
                    .hint("name a branch, a tag or HEAD of that repository, or the full id of the commit")
            })?;
            reporter.report(Progress::CommitNamed { name: name.to_owned(), id: id.clone() });
            id
        }
    };
    let parse = |format| Some((ObjectId::parse(&id, format)?, format));
    let parsed = parse(ObjectFormat::Sha1).or_else(|| parse(ObjectFormat::Sha256));
    parsed.ok_or_else(|| {
        Failure::usage("--commit is not a full object id").hint("git rev-parse prints one; HEAD works too")
    })
}

/// Fetches the files of the commit's history, if `repo` is a partial clone and the caller works in it. Does nothing for
/// any other clone, because the fetch would use that clone's settings, which are not trusted.
///
/// # Errors
/// [`Failure`] if the clone's remote does not send them.
pub(crate) fn complete_own_clone(repo: &str, commit: &ObjectId, reporter: &Reporter) -> Result<(), Failure> {
    let Some(git) = folder(repo).map(|it| Git::in_folder(&it)).filter(|it| it.promisor().is_some()) else {
        return Ok(());
    };
    if is_callers_clone(&git)? {
        let count = git.fetch_files(&[&commit.to_string()])?;
        if count > 0 {
            reporter.detail(format!("fetched {count} objects that the partial clone lacked"));
        }
    }
    Ok(())
}

/// Whether the caller works in this repository, and the caller's own git accepts it.
fn is_callers_clone(git: &Git) -> Result<bool, GitError> {
    let ask_for_git_dir = ["rev-parse", "--path-format=absolute", "--git-common-dir"];
    // Ask plain git for the repository of the current folder. Git refuses a folder that belongs to another user, unless
    // the caller has declared it safe.
    let callers_git_dir = as_caller(&ask_for_git_dir);
    let repo_git_dir = git.run(&ask_for_git_dir)?;
    Ok(callers_git_dir.is_ok_and(|it| it.stdout == repo_git_dir))
}

/// The option that `fetch` and `ls-remote` need if `repo` is the caller's clone, and another account owns it.
///
/// The sending side of a local fetch checks the owner again. It gets no `safe.directory` from the command line or the
/// variables, and an entry for the clone's folder does not cover the git folder.
pub(crate) fn upload_pack(repo: &str) -> Option<&'static str> {
    let folder = folder(repo)?;
    let is_of_other_account = folder.metadata().ok()?.uid() != rustix::process::geteuid().as_raw();
    let is_accepted = is_of_other_account && is_callers_clone(&Git::in_folder(&folder)).is_ok_and(|it| it);
    is_accepted.then_some("--upload-pack=git -c 'safe.directory=*' upload-pack")
}

/// The id of the commit that `repo` knows by this name. `None` if `repo` has no such name.
fn resolve(name: &str, repo: &str) -> Result<Option<String>, Failure> {
    if let Some(folder) = folder(repo) {
        let git = Git::in_folder(&folder);
        return match git.format().and_then(|format| git.resolve(name, format)) {
            Ok(id) => Ok(Some(id.to_string())),
            Err(GitError::NoCommit(_) | GitError::Failed { .. }) => Ok(None),
            Err(error) => Err(error.into()),
        };
    }
    // For a remote repository, try the names in the same order as git does. For an annotated tag, git lists the commit
    // under `NAME^{}`, so that form is tried first.
    let names = [name.to_owned(), format!("refs/tags/{name}"), full_ref(name)];
    let names = names.map(|full_name| [format!("{full_name}^{{}}"), full_name]).concat();
    let listed = refs(repo, &names)?;
    let id_of = |name: &String| listed.iter().find(|(it, _)| it == name);
    Ok(names.iter().find_map(id_of).map(|(_, id)| id.clone()))
}

/// Name and object id of each ref whose name ends with one of the patterns.
pub(crate) fn refs(repo: &str, patterns: &[String]) -> Result<Vec<(String, String)>, Failure> {
    let mut arguments = vec!["ls-remote"];
    arguments.extend(upload_pack(repo));
    arguments.extend(["--end-of-options", repo]);
    arguments.extend(patterns.iter().map(String::as_str));
    let listed = Git::in_folder(Path::new(".")).for_remote().run(&arguments)?;
    let listed = String::from_utf8_lossy(&listed);
    let refs = listed.lines().filter_map(|line| line.split_once('\t'));
    Ok(refs.map(|(id, name)| (name.into(), id.into())).collect())
}
