//! Probes whether a service can still fetch from its repository, and push to it. The functions block.
//!
//! Runners and relays call them. The test push deletes a ref that does not exist, so no ref moves. A dry run would not
//! be enough, because Gitea checks the right to write only when a push arrives. The errors have fixed texts and never
//! quote the server, because a server's message can contain the access token.

use std::time::Duration;

use redlatch_gate::GateRefusal;

use crate::client::random;
use crate::git::{self, ConnectionObstacle, Git, GitError, ObjectFormat};

/// How long the repository may take for each answer.
const TIMEOUT: Duration = Duration::from_secs(20);
/// The words with which forges refuse an account, in lower case.
const DENIALS: [&str; 6] = ["denied", "permission", "not allowed to", "archived", "read-only", "read only"];

/// Lists the branches, and then pushes, with the git login of this process.
///
/// # Errors
/// A message for people that says what the service cannot do.
pub fn probe(url: &str) -> Result<(), String> {
    let folder = tempfile::tempdir().map_err(|_| "cannot create a temporary folder")?;
    let remote = Git::in_folder(folder.path()).for_remote().within(TIMEOUT);
    let listed = remote.run(&["ls-remote", "--heads", "--end-of-options", url]).map_err(|error| match error {
        GitError::Unreached { obstacle, .. } => format!("cannot fetch: {obstacle}"),
        GitError::TimeLimit { .. } => format!("cannot fetch: {}", ConnectionObstacle::Silence),
        _ => "cannot fetch".to_owned(),
    })?;
    let has_sha256_ids = git::listed_refs(&listed).values().any(|it| it.len() == 32);
    let format = if has_sha256_ids { ObjectFormat::Sha256 } else { ObjectFormat::Sha1 };
    Git::init(folder.path(), format).map_err(|_| "cannot create a temporary repository")?;
    probe_push(remote, url)
}

/// Probes only the push. `remote` must run git in a local repository, and with the login for `url`.
///
/// # Errors
/// A message for people that says what the service cannot do.
pub fn probe_push(remote: Git, url: &str) -> Result<(), String> {
    let deletion = format!(":refs/redlatch/trial/probe-{}", random());
    let arguments = ["push", "--no-verify", "--no-signed", "--no-follow-tags", "--end-of-options", url, &deletion];
    let output = remote.within(TIMEOUT).output(&arguments).map_err(|_| "cannot start git")?;
    if output.status.success() {
        return Ok(());
    }
    push_obstacle(&String::from_utf8_lossy(&output.stderr)).map_or(Ok(()), |it| Err(format!("cannot push: {it}")))
}

/// Finds in the output of a failed test push the obstacle that would also stop a real push. `None` if the repository
/// objects only to this deletion.
fn push_obstacle(messages: &str) -> Option<ConnectionObstacle> {
    // Two failures are harmless. A git gate refuses every deletion. And a repository without branches does not reveal
    // its hash algorithm, so `probe` may have guessed the wrong one.
    if messages.contains(GateRefusal::Delete.code()) || messages.contains("hash algorithm") {
        return None;
    }
    let is_from_server = |line: &&str| line.starts_with("remote:") || line.contains("[remote rejected]");
    let answer = String::from_iter(messages.lines().filter(is_from_server)).to_lowercase();
    if DENIALS.iter().any(|it| answer.contains(it)) {
        return Some(ConnectionObstacle::Credentials);
    }
    (!messages.contains("[remote rejected]")).then(|| git::obstacle(messages).unwrap_or(ConnectionObstacle::Silence))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tells_a_refused_account_from_a_refused_deletion() {
        let rejected =
            |line| format!("remote: {line}\nTo /srv/permissions.git\n ! [remote rejected] a (hook declined)");
        for (messages, expected) in [
            (rejected("error: User permission denied for writing."), Some(ConnectionObstacle::Credentials)),
            (rejected("error: refused delete_refused: Protected refs are not deleted"), None),
            (rejected("error: cannot lock ref"), None),
            (
                "fatal: unable to access 'a': The requested URL returned error: 403".into(),
                Some(ConnectionObstacle::Credentials),
            ),
            (String::new(), Some(ConnectionObstacle::Silence)),
        ] {
            assert_eq!(push_obstacle(&messages), expected, "{messages}");
        }
    }

    #[test]
    fn creates_no_ref_and_never_repeats_the_address() {
        for format in [ObjectFormat::Sha1, ObjectFormat::Sha256] {
            let folder = tempfile::tempdir().unwrap();
            let git = Git::init(folder.path(), format).unwrap();
            let url = folder.path().to_str().unwrap();
            assert_eq!(probe(url), Ok(()));
            assert!(git.run(&["for-each-ref"]).unwrap().is_empty());
            let lost = probe(&format!("{url}/secret")).unwrap_err();
            assert_eq!(lost, "cannot fetch: there is no repository at this address");
        }
    }
}
