//! Runs git as a child process, with a limit on its memory.
//!
//! Git sees neither this process's environment nor the system's configuration. If the caller drops the future, git and
//! its helper processes are killed.

use std::ffi::{OsStr, OsString};
use std::io::{self, Seek, Write};
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use futures::future::BoxFuture;
use redlatch_base::Ignore;
use redlatch_link::fetch_checks::reports_missing_or_bad_objects;
use redlatch_link::rebuild;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::AsyncReadExt;
use tokio::process::{Child, Command};

use super::id::ObjectId;

/// Why git returned no usable result.
#[derive(Debug, thiserror::Error)]
pub enum GitFault {
    /// The process has not started.
    #[error("cannot start git: {0}")]
    Start(#[source] io::Error),
    /// Git has ended with an error.
    #[error("git {what} failed: {stderr}")]
    Failed {
        /// The subcommand.
        what: &'static str,
        /// The last line of standard error.
        stderr: String,
    },
    /// The source lacks the ref, or git refuses its objects.
    #[error("git fetch failed: {0}")]
    NotFetched(String),
    /// A signal has ended this subcommand.
    #[error("git {0} was killed")]
    Killed(&'static str),
    /// Git ended early, or its output is malformed.
    #[error("cannot read the output of git {0}")]
    Unreadable(&'static str),
    /// The object does not exist, or has another kind.
    #[error("{kind} {id} does not exist")]
    Missing {
        /// The expected kind.
        kind: &'static str,
        /// The object.
        id: ObjectId,
    },
    /// The bytes do not match the object's id.
    #[error("object {0} is corrupt: its content does not match its id")]
    HashMismatch(ObjectId),
    /// The object is larger than the limit.
    #[error("{kind} {id} has {size} bytes; at most {max} are allowed")]
    TooLarge {
        /// Its kind.
        kind: &'static str,
        /// The object.
        id: ObjectId,
        /// Its bytes.
        size: u64,
        /// The limit.
        max: u64,
    },
    /// A tree or commit is malformed.
    #[error("{kind} {id} is malformed")]
    Malformed {
        /// Its kind.
        kind: &'static str,
        /// The object.
        id: ObjectId,
    },
    /// Jujutsu has stored a conflict in the commit.
    #[error("commit {0} has an unresolved conflict: run jj resolve")]
    Conflicted(ObjectId),
    /// A count exceeds its limit.
    #[error("more than {max} {what}")]
    TooMany {
        /// What is counted.
        what: &'static str,
        /// The limit.
        max: u64,
    },
    /// Two changed paths look the same as text.
    #[error("more than one changed path looks like {0:?}")]
    Ambiguous(String),
    /// The folder cannot be used.
    #[error("quarantine: {0}")]
    Folder(#[from] redlatch_base::file::FileError),
}

impl GitFault {
    /// Whether the commit certainly is the cause. An unknown cause is this machine's.
    pub fn is_caused_by_commit(&self) -> bool {
        use GitFault::{Ambiguous, Conflicted, Malformed, NotFetched, TooLarge, TooMany};
        matches!(
            self,
            NotFetched(_) | Conflicted(_) | TooLarge { .. } | Malformed { .. } | TooMany { .. } | Ambiguous(_)
        )
    }
}

/// Settings for running git.
#[derive(Clone)]
pub struct Git {
    /// The bare repository.
    pub folder: PathBuf,
    /// The global configuration file. Git reads only this one and the repository's own.
    pub configuration: PathBuf,
    /// `PATH` for git and its helpers.
    pub search_path: String,
    /// Protocols that a fetch may use, colon-separated.
    pub protocols: String,
    /// Limit for the address space of git, and of each of its helpers.
    pub memory_bytes_max: u64,
    /// Further environment variables for git.
    pub variables: Vec<(&'static str, OsString)>,
}

/// A shell sets the memory limit and then becomes git. So the limit applies from the start, and to all helpers.
const RUN_WITH_MEMORY_LIMIT: &str = "ulimit -v \"$1\" && shift && exec git \"$@\"";

impl Git {
    /// The command that runs git with these arguments.
    pub fn command<S: AsRef<OsStr>>(&self, folder: &Path, arguments: &[S]) -> Command {
        // Use the shell's full path. With a bare name, the standard library would first fork this whole process.
        let mut command = Command::new("/bin/sh");
        command
            .args(["-c", RUN_WITH_MEMORY_LIMIT, "git"])
            .arg((self.memory_bytes_max / 1024).to_string())
            .env_clear()
            .env("PATH", &self.search_path)
            .env("LC_ALL", "C")
            .env("HOME", "/nonexistent")
            .env("GIT_CONFIG_NOSYSTEM", "1")
            .env("GIT_CONFIG_GLOBAL", &self.configuration)
            .env("GIT_ATTR_NOSYSTEM", "1")
            .env("GIT_NO_REPLACE_OBJECTS", "1")
            .env("GIT_NO_LAZY_FETCH", "1")
            .env("GIT_TERMINAL_PROMPT", "0")
            .env("GIT_ALLOW_PROTOCOL", &self.protocols)
            .envs(self.variables.iter().cloned())
            .current_dir(folder)
            .args(arguments)
            .stdin(Stdio::null())
            .kill_on_drop(true);
        command
    }

    /// Runs git in the repository. A non-zero exit code is an error. `what` names the subcommand in errors.
    pub async fn run<S: AsRef<OsStr>>(&self, what: &'static str, arguments: &[S]) -> Result<Output, GitFault> {
        self.run_in(&self.folder, what, arguments).await
    }

    /// Like [`Git::run`], with these bytes as standard input.
    pub async fn run_with_input(&self, what: &'static str, arguments: &[&str], input: &[u8]) -> Result<(), GitFault> {
        let mut file = tempfile::tempfile_in(&self.folder).map_err(GitFault::Start)?;
        file.write_all(input).and_then(|()| file.rewind()).map_err(GitFault::Start)?;
        let mut command = self.command(&self.folder, arguments);
        command.stdin(file);
        Git::finish(command, what).await.map(drop)
    }

    /// Like [`Git::run`], but returns only standard output. `None` if that has more than `bytes_max` bytes.
    pub async fn read(
        &self,
        what: &'static str,
        arguments: &[&str],
        bytes_max: u64,
    ) -> Result<Option<Vec<u8>>, GitFault> {
        let mut command = self.command(&self.folder, arguments);
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().map_err(GitFault::Start)?;
        let stdout = child.stdout.take().ok_or(GitFault::Unreadable(what))?;
        let mut bytes = Vec::new();
        let mut limited = stdout.take(bytes_max.saturating_add(1));
        limited.read_to_end(&mut bytes).await.map_err(GitFault::Start)?;
        // The reader allows one byte more than `bytes_max`. If that byte was read too, the output is too long.
        if limited.limit() == 0 {
            return Ok(None);
        }
        let status = child.wait().await.map_err(GitFault::Start)?;
        if status.success() { Ok(Some(bytes)) } else { Err(GitFault::Unreadable(what)) }
    }

    /// Like [`Git::run`], in another folder.
    pub async fn run_in<S: AsRef<OsStr>>(
        &self,
        folder: &Path,
        what: &'static str,
        arguments: &[S],
    ) -> Result<Output, GitFault> {
        Git::finish(self.command(folder, arguments), what).await
    }

    /// Runs a command to its end. A non-zero exit code is an error.
    pub async fn finish(mut command: Command, what: &'static str) -> Result<Output, GitFault> {
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let child = command.process_group(0).spawn().map_err(GitFault::Start)?;
        let _helpers = HelperProcesses::of(&child);
        let output = child.wait_with_output().await.map_err(GitFault::Start)?;
        if output.status.success() {
            return Ok(output);
        }
        let stderr = String::from_utf8_lossy(&output.stderr);
        let last_line = stderr.lines().rfind(|line| !line.trim().is_empty());
        let last_line = last_line.unwrap_or("no error message").trim().to_owned();
        Err(match output.status.code() {
            None => GitFault::Killed(what),
            Some(_) if what == "fetch" && reports_missing_or_bad_objects(&stderr) => GitFault::NotFetched(last_line),
            Some(_) => GitFault::Failed { what, stderr: last_line },
        })
    }
}

impl rebuild::Objects for Git {
    fn git<'a>(&'a self, arguments: &'a [&'a str], input: &'a [u8]) -> BoxFuture<'a, Result<Output, String>> {
        let output = async move {
            let mut file = tempfile::tempfile_in(&self.folder)?;
            file.write_all(input).and_then(|()| file.rewind())?;
            self.command(&self.folder, arguments).stdin(file).output().await
        };
        Box::pin(async move { output.await.map_err(|it| it.to_string()) })
    }
}

/// The process group of git. Helper processes can outlive git, so the group is killed on drop.
struct HelperProcesses(Option<Pid>);

impl HelperProcesses {
    fn of(child: &Child) -> HelperProcesses {
        let id = child.id().and_then(|id| i32::try_from(id).ok());
        HelperProcesses(id.and_then(Pid::from_raw))
    }
}

impl Drop for HelperProcesses {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            kill_process_group(group, Signal::KILL).ignore("fails if no process is left, which is normal");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::AsyncReadExt;
    use tokio::net::unix::pipe;
    use tokio::time::timeout;

    use super::*;

    fn git(folder: &Path) -> Git {
        Git {
            folder: folder.to_owned(),
            configuration: "/dev/null".into(),
            search_path: "/usr/local/bin:/usr/bin:/bin".to_owned(),
            protocols: String::new(),
            memory_bytes_max: 300 << 20,
            variables: Vec::new(),
        }
    }

    #[tokio::test]
    async fn limits_the_memory_of_git_and_its_helpers() {
        let folder = tempfile::tempdir().expect("a folder");
        let git = git(folder.path());
        let helper = ["-c", "alias.limit=!ulimit -v", "limit"];
        let limit = git.run("limit", &helper).await;
        let limit = limit.expect("git must succeed");
        assert_eq!(limit.stdout, b"307200\n");
        let hungry = ["-c", "alias.eat=!head -c 400m /dev/zero | tail", "eat"];
        assert!(git.run("eat", &hungry).await.is_err(), "a helper must not get 400 MiB");
    }

    #[tokio::test]
    async fn kills_the_helper_processes_of_git() {
        let folder = tempfile::tempdir().expect("a folder");
        let line = folder.path().join("line");
        let made = std::process::Command::new("mkfifo").arg(&line).status();
        assert!(made.expect("mkfifo must start").success());
        let mut line = pipe::OpenOptions::new().open_receiver(&line).expect("open");
        // The helper keeps the pipe open for an hour, unless it is killed.
        let leave = "alias.leave=!exec 3>line; echo here >&3; sleep 3600 >/dev/null 2>&1 &";
        let (git, leave) = (git(folder.path()), ["-c", leave, "leave"]);
        git.run("leave", &leave).await.expect("git must succeed");
        let mut received = String::new();
        let ended = timeout(Duration::from_secs(30), line.read_to_string(&mut received));
        ended.await.expect("the helper must end").expect("read");
        assert_eq!(received, "here\n");
    }
}
