//! Runs git as the account that receives pushes, with its rights, home folder and git configuration.
//!
//! Root may install or probe the gate, but the result must show what a real push would meet. So if this process is
//! root, git runs as the owner of the repository.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Output, Stdio};
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::file::FileError;
use redlatch_base::world;
use redlatch_client::git::GitError;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

/// Timeout for one call of git.
const GIT_TIMEOUT: Duration = Duration::from_secs(30);
/// The oldest git version that obeys `core.fsync` for refs and objects.
const VERSION_MIN: GitVersion = GitVersion { major: 2, minor: 36 };
/// Variables that would point git to another repository. Git's own server also removes them.
const LOCATIONS: [&str; 9] = [
    "GIT_DIR",
    "GIT_COMMON_DIR",
    "GIT_WORK_TREE",
    "GIT_INDEX_FILE",
    "GIT_NAMESPACE",
    "GIT_OBJECT_DIRECTORY",
    "GIT_ALTERNATE_OBJECT_DIRECTORIES",
    "GIT_QUARANTINE_PATH",
    "GIT_SHALLOW_FILE",
];

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct GitVersion {
    major: u32,
    minor: u32,
}

#[derive(Clone, Copy)]
struct UnixIds {
    user: u32,
    group: u32,
}

/// The account that receives the pushes to a repository.
pub(super) struct ReceivingAccount {
    /// User and group to switch to. `None` if this process already runs as that account.
    switch_to: Option<UnixIds>,
}

impl ReceivingAccount {
    /// Returns the owner of the repository's folder if this process runs as root, and otherwise this process's account.
    pub(super) fn of(repository: &Path) -> Result<ReceivingAccount, Failure> {
        let folder = fs::metadata(repository).map_err(|source| FileError::Io {
            verb: "read",
            path: repository.to_owned(),
            source,
        })?;
        let is_root = rustix::process::geteuid().is_root();
        let switch_to = (is_root && folder.uid() != 0).then(|| UnixIds { user: folder.uid(), group: folder.gid() });
        Ok(ReceivingAccount { switch_to })
    }

    fn git(&self) -> Command {
        let Some(UnixIds { user, group }) = self.switch_to else {
            return Command::new("git");
        };
        let mut command = Command::new("setpriv");
        command.arg(format!("--reuid={user}")).arg(format!("--regid={group}")).args([
            "--init-groups",
            "--reset-env",
            "git",
        ]);
        command
    }

    /// Runs git with these arguments and this standard input. Any exit code is accepted.
    ///
    /// # Errors
    /// [`Failure`] if git cannot be started or does not end in time.
    pub(super) async fn run(&self, arguments: &[&str], input: &[u8]) -> Result<Output, Failure> {
        let mut command = self.git();
        for name in LOCATIONS {
            command.env_remove(name);
        }
        let started = command
            .args(arguments)
            .current_dir("/")
            .env("LC_ALL", "C")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn();
        let mut child = started.map_err(|error| self.cannot_start(error))?;
        let call = async {
            if let Some(mut stdin) = child.stdin.take() {
                stdin.write_all(input).await.ignore("if git has ended early, it gives the reason on standard error");
            }
            child.wait_with_output().await
        };
        match world::timeout(GIT_TIMEOUT, call).await {
            Ok(output) => Ok(output.map_err(GitError::Start)?),
            Err(_) => {
                let command = arguments.join(" ");
                let text = format!("git {command} did not end within {} s", GIT_TIMEOUT.as_secs());
                Err(Failure::new(ExitCode::Error, text).hint("check for a hook or a file system that hangs"))
            }
        }
    }

    fn cannot_start(&self, error: std::io::Error) -> Failure {
        match self.switch_to {
            Some(UnixIds { user, .. }) if error.kind() == std::io::ErrorKind::NotFound => {
                let text = format!("cannot run git as user {user}: setpriv is not installed");
                Failure::new(ExitCode::Error, text)
                    .hint("install util-linux, or run this command as the account that receives pushes")
            }
            None if error.kind() == std::io::ErrorKind::NotFound => GitError::Missing.into(),
            _ => GitError::Start(error).into(),
        }
    }

    /// Checks that git is new enough for a gate.
    ///
    /// # Errors
    /// [`Failure`] with the installed and the required version.
    pub(super) async fn check_version(&self) -> Result<(), Failure> {
        let output = self.run(&["version"], b"").await?;
        let version_line = String::from_utf8_lossy(&output.stdout);
        let version_line = version_line.trim();
        if !output.status.success() {
            let why = String::from_utf8_lossy(&output.stderr);
            let text = format!("git version failed: {}", why.trim());
            return Err(Failure::new(ExitCode::Error, text));
        }
        if version(version_line).is_some_and(|found| found >= VERSION_MIN) {
            return Ok(());
        }
        let GitVersion { major, minor } = VERSION_MIN;
        let text = format!("a git gate needs git {major}.{minor} or later; found {version_line:?}");
        Err(Failure::new(ExitCode::Error, text).hint(
            "install a newer git for the account that receives pushes: older versions ignore core.fsync, so a \
                 power failure could undo a landing",
        ))
    }

    /// The account's name in messages.
    pub(super) fn name(&self) -> String {
        match self.switch_to {
            None => "this account".to_owned(),
            Some(UnixIds { user, .. }) => format!("user {user}"),
        }
    }
}

/// Parses the output of `git version`.
fn version(version_line: &str) -> Option<GitVersion> {
    let mut numbers = version_line.strip_prefix("git version ")?.split(['.', ' ', '-']);
    Some(GitVersion { major: numbers.next()?.parse().ok()?, minor: numbers.next()?.parse().ok()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn root_runs_git_as_the_owner_of_the_repository() {
        let folder = tempfile::tempdir().expect("a folder");
        if rustix::process::geteuid().is_root() {
            let nobody = Some(65_534);
            std::os::unix::fs::chown(folder.path(), nobody, nobody).expect("changed");
        }
        let owner = fs::metadata(folder.path()).expect("read").uid();
        let account = ReceivingAccount::of(folder.path()).expect("an account");
        let who = account.run(&["-c", "alias.who=!id -u", "who"], b"").await;
        let user_id = String::from_utf8(who.expect("git runs").stdout).expect("text");
        assert_eq!(user_id.trim(), owner.to_string());
    }

    #[test]
    fn parses_the_version_of_every_git() {
        for (version_line, found) in [
            ("git version 2.47.3", Some((2, 47))),
            ("git version 2.39.5 (Apple Git-154)", Some((2, 39))),
            ("git version 2.36.0-rc1", Some((2, 36))),
            ("git version 3.0", Some((3, 0))),
            ("git version 2.35.8.windows.1", Some((2, 35))),
            ("hub version 1.0", None),
            ("", None),
        ] {
            let found = found.map(|(major, minor)| GitVersion { major, minor });
            assert_eq!(version(version_line), found, "{version_line}");
        }
        assert!(GitVersion { major: 3, minor: 0 } > VERSION_MIN && GitVersion { major: 2, minor: 35 } < VERSION_MIN);
    }
}
