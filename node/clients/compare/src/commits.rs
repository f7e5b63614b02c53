//! Finds the commits to compare in the user's clone.

use std::path::Path;
use std::process::{Command, Stdio};

use redlatch_client::git::{self, Git, GitError, ObjectId, USUAL_DEFAULTS};
use redlatch_client::{Failure, escape};

const SHALLOW_HINT: &str = "this clone is shallow: run git fetch --unshallow, or let the CI fetch the whole history";

/// The repository of the current folder.
pub(crate) struct UserClone {
    pub(crate) git: Git,
    /// The absolute path of its git folder.
    pub(crate) path: String,
}

pub(crate) struct NamedBase {
    /// How the output names the commit.
    pub(crate) name: String,
    pub(crate) commit: ObjectId,
}

pub(crate) struct CommitWithParent {
    pub(crate) parent: ObjectId,
    pub(crate) commit: ObjectId,
}

/// Fails if the user's own git refuses the current folder. Our calls ignore who owns a clone, and a clone's settings
/// can name programs.
fn check_git_accepts_clone() -> Result<(), Failure> {
    let asked = Command::new("git").args(["rev-parse", "--git-dir"]).stdin(Stdio::null()).output();
    let output = asked.map_err(GitError::Start)?;
    if output.status.success() {
        return Ok(());
    }
    let reason = git::reason(&String::from_utf8_lossy(&output.stderr));
    Err(Failure::usage(format!("your git refuses this clone: {reason}"))
        .hint("if you trust the account that owns it, add its folder to git's setting safe.directory"))
}

impl UserClone {
    pub(crate) fn here() -> Result<UserClone, Failure> {
        let git = Git::in_folder(Path::new("."));
        match git.line(&["rev-parse", "--path-format=absolute", "--git-common-dir"]) {
            Err(GitError::Failed { stderr, .. }) => {
                Err(Failure::usage(format!("there is no clone here: {stderr}")).hint("go to a clone of your project"))
            }
            found => {
                let path = found?;
                check_git_accepts_clone()?;
                Ok(UserClone { path, git })
            }
        }
    }

    /// The commit that the user has named.
    pub(crate) fn commit(&self, name: &str) -> Result<ObjectId, Failure> {
        self.find(name)?.ok_or_else(|| {
            let hint =
                if self.git.is_shallow() { SHALLOW_HINT } else { "name a branch, a tag or an id; fetch it first" };
            Failure::usage(format!("this clone has no commit named {}", escape::value(name))).hint(hint)
        })
    }

    fn find(&self, name: &str) -> Result<Option<ObjectId>, GitError> {
        match self.git.named_commit(name) {
            Err(GitError::NoCommit(_)) => Ok(None),
            found => Ok(Some(found?.0)),
        }
    }

    /// The tip of the default branch. If that branch has `head` already, the parent of `head`. The remote's branch
    /// counts first, because the local one may have the change itself.
    pub(crate) fn usual_base(&self, head: &ObjectId) -> Result<NamedBase, Failure> {
        let of_remote =
            ["HEAD"].into_iter().chain(USUAL_DEFAULTS).map(|branch| ("refs/remotes/", format!("origin/{branch}")));
        for (prefix, name) in of_remote.chain(USUAL_DEFAULTS.map(|it| ("refs/heads/", it.to_owned()))) {
            match self.find(&format!("{prefix}{name}"))? {
                Some(base) if self.git.is_ancestor(head, &base)? => {
                    let parent = self.last_commits(head, 1)?.remove(0).parent;
                    return Ok(NamedBase { name: "its parent".to_owned(), commit: parent });
                }
                Some(base) => return Ok(NamedBase { name, commit: base }),
                None => {}
            }
        }
        Err(Failure::usage("cannot tell which branch is the default").hint("name the base: redlatch compare BRANCH"))
    }

    /// Up to `count` commits that end with `newest`, along first parents. The oldest is first, so that each result
    /// serves the next comparison. The list is not empty.
    pub(crate) fn last_commits(&self, newest: &ObjectId, count: usize) -> Result<Vec<CommitWithParent>, Failure> {
        let limit = format!("--max-count={}", count + 1);
        let listed = self.git.line(&["rev-list", "--first-parent", "--reverse", &limit, &newest.to_string(), "--"])?;
        let format = self.git.format()?;
        let ids = Option::<Vec<_>>::from_iter(listed.lines().map(|it| ObjectId::parse(it, format)));
        let ids = ids.ok_or(GitError::Unreadable("rev-list"))?;
        if ids.len() < 2 {
            let hint = if self.git.is_shallow() { SHALLOW_HINT } else { "commit a change first" };
            return Err(Failure::usage("nothing to compare: the commit has no parent").hint(hint));
        }
        Ok(ids.windows(2).map(|pair| CommitWithParent { parent: pair[0].clone(), commit: pair[1].clone() }).collect())
    }

    pub(crate) fn subject(&self, commit: &ObjectId) -> Result<String, GitError> {
        let printed = self.git.run(&["log", "-1", "--no-show-signature", "--format=%s", &commit.to_string(), "--"])?;
        Ok(String::from_utf8_lossy(&printed).trim_end().to_owned())
    }

    /// Whether a tracked file differs from `HEAD`.
    pub(crate) fn has_uncommitted_changes(&self) -> Result<bool, GitError> {
        let status = self.git.output(&["status", "--porcelain", "--untracked-files=no"])?;
        // A bare repository has no status, and prints none.
        Ok(!status.stdout.is_empty())
    }
}
