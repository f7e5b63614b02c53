//! Says where a commit has landed, and how it reaches `origin` and the caller's own branch.

use crate::answer::Location;

use crate::clone::{self, without_login};
use crate::escape::shell_word;
use crate::git::{Git, ObjectId};

/// The addresses of the gated repository, and of the clone's `origin`.
pub(super) struct Addresses {
    gated: String,
    origin: Option<String>,
}

pub(super) fn addresses(git: &Git, remote: &str) -> Addresses {
    let resolved = |url: String| {
        let near = git.folder().join(url.strip_prefix("file://").unwrap_or(&url));
        near.canonicalize().map_or_else(|_| without_login(&url), |it| it.display().to_string())
    };
    let gated = resolved(clone::url(git, remote));
    let origin = Some(clone::url(git, "origin")).filter(|it| it != "origin").map(resolved);
    Addresses { gated, origin }
}

/// The location of a commit that has landed on `reference`. `is_relayed` says that the repository is on a forge.
pub(super) fn of(
    git: &Git,
    (addresses, reference): (&Addresses, &str),
    commit: &ObjectId,
    is_relayed: bool,
) -> Location {
    let address = addresses.gated.clone();
    let origin = &addresses.origin;
    let is_origin = origin.as_ref().is_some_and(|it| *it == address || is_relayed && project(it) == project(&address));
    let word = shell_word(reference);
    let lacks_commit = git.run(&["rev-list", "-1", &commit.to_string(), "^HEAD", "--"]).is_ok_and(|it| !it.is_empty());
    let source = if is_origin { "origin" } else { &address };
    Location {
        push_command: (origin.is_some() && !is_origin).then(|| format!("git push origin {commit}:{word}")),
        pull_command: lacks_commit.then(|| format!("git pull --rebase {} {word}", shell_word(source))),
        is_origin,
        address,
    }
}

/// The host and the path in a URL of a forge. They are the same for https and ssh.
fn project(url: &str) -> String {
    let rest = url.split_once("://").map_or(url, |it| it.1);
    let rest = rest.split_once('@').map_or(rest, |it| it.1);
    rest.trim_end_matches('/').trim_end_matches(".git").replacen(':', "/", 1)
}
