//! Calls git in a controlled way: only the named repository and its objects influence the result.
//!
//! ```text
//!   Git ── cleared environment, no hooks, no system or user configuration, no replace objects,
//!          no lazy fetch, this machine only ──▶ git ──▶ exit code, standard output
//! ```
//!
//! A call to a remote repository ([`Git::for_remote`]) also uses the caller's environment and configuration, because
//! these say how to connect. The rules about objects stay the same.
//!
//! When this module reads a commit, it hashes the commit again and compares the result with the id. It checks nothing
//! else in a repository.

mod copy;
mod incomplete;
mod open_calls;
mod reader;
mod reason;
mod transport;

use std::ffi::{OsStr, OsString};
use std::fmt;
use std::io::{self, Seek, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Output, Stdio};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::future::try_join;
use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_base::world;
use redlatch_gate::GateError;
use redlatch_gate::comparison::Refs;
use redlatch_link::rebuild::Objects;
use redlatch_types::Digest;
use sha1_checked::{Digest as _, Sha1};
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::environment::{self, blocking};

pub(crate) use incomplete::FETCH_OBJECTS;
use open_calls::OPEN_CALLS;
pub(crate) use open_calls::as_caller;
pub use open_calls::report_slow_calls;
pub use reason::{lines, reason};
pub use transport::{ConnectionObstacle, obstacle, settings_around_caller};

/// A git call failed.
#[derive(Debug, thiserror::Error)]
pub enum GitError {
    /// Git is not installed.
    #[error("git is not installed, or not on the PATH")]
    Missing,
    /// Git could not be started.
    #[error("cannot start git")]
    Start(#[source] io::Error),
    /// Git ended with an error.
    #[error("git {command} failed: {stderr}")]
    Failed {
        /// The git subcommand.
        command: String,
        /// The reason in git's own words.
        stderr: String,
    },
    /// A signal has ended git.
    #[error("git {0} was killed")]
    Killed(String),
    /// Git took too long, and was ended.
    #[error("git {command} did not end within {seconds} seconds")]
    TimeLimit {
        /// The git subcommand.
        command: String,
        /// The time that it had.
        seconds: u64,
    },
    /// Git could not reach a remote repository.
    #[error("{obstacle}: {reason}")]
    Unreached {
        /// What prevents the connection.
        obstacle: ConnectionObstacle,
        /// The reason in git's own words.
        reason: String,
    },
    /// Git's output does not have the documented format.
    #[error("cannot parse the output of git {0}")]
    Unreadable(&'static str),
    /// The commit does not exist.
    #[error("commit {0} does not exist in the repository")]
    NoCommit(String),
    /// The source lacks the object or ref, or git refuses its objects.
    #[error("cannot fetch {name}: {reason}")]
    NotFetched {
        /// The id or the ref.
        name: String,
        /// The reason in git's own words.
        reason: String,
    },
    /// The content of an object does not match its id.
    #[error("the content of object {0} does not match its id")]
    HashMismatch(String),
}

impl ProcessError for GitError {
    fn code(&self) -> ExitCode {
        match self {
            GitError::NoCommit(_) | GitError::HashMismatch(_) | GitError::NotFetched { .. } => ExitCode::Refused,
            GitError::Unreached { obstacle, .. } => obstacle.code(),
            _ => ExitCode::Error,
        }
    }

    fn hint(&self) -> Option<String> {
        let hint = match self {
            GitError::Missing => "install git",
            GitError::NoCommit(_) => "name a commit that the repository has; fetch it first if necessary",
            GitError::Unreached { obstacle, .. } => obstacle.hint(),
            GitError::HashMismatch(_) => "do not trust this repository; run git fsck in a copy of it",
            _ => return None,
        };
        Some(hint.to_owned())
    }
}

/// The hash function for object ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectFormat {
    /// 20 bytes.
    Sha1,
    /// 32 bytes.
    Sha256,
}

impl ObjectFormat {
    /// Parses git's name of a format.
    ///
    /// # Errors
    /// [`GitError::Unreadable`] for an unknown name.
    pub fn of_name(name: &str) -> Result<ObjectFormat, GitError> {
        match name {
            "sha1" => Ok(ObjectFormat::Sha1),
            "sha256" => Ok(ObjectFormat::Sha256),
            _ => Err(GitError::Unreadable("rev-parse")),
        }
    }

    /// Number of hexadecimal digits in a full id.
    pub const fn digits(self) -> usize {
        match self {
            ObjectFormat::Sha1 => 40,
            ObjectFormat::Sha256 => 64,
        }
    }

    /// Computes the id of an object. Returns `None` for a crafted SHA-1 collision.
    pub fn id_of(self, kind: &str, content: &[u8]) -> Option<Vec<u8>> {
        let header = format!("{kind} {}\0", content.len());
        match self {
            ObjectFormat::Sha1 => {
                let mut hash = Sha1::new();
                hash.update(header.as_bytes());
                hash.update(content);
                let result = hash.try_finalize();
                (!result.has_collision()).then(|| result.hash().to_vec())
            }
            ObjectFormat::Sha256 => Some(Digest::of_parts(&[header.as_bytes(), content]).0.to_vec()),
        }
    }
}

/// The full id of an object.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ObjectId(Vec<u8>);

impl ObjectId {
    /// Parses a full id in lower-case hexadecimal. The all-zero id, which means "no object", returns `None`.
    pub fn parse(text: &str, format: ObjectFormat) -> Option<ObjectId> {
        let is_lower_case = !text.bytes().any(|byte| byte.is_ascii_uppercase());
        let bytes = hex::decode(text).ok()?;
        let is_nonzero = bytes.iter().any(|byte| *byte != 0);
        (is_lower_case && text.len() == format.digits() && is_nonzero).then_some(ObjectId(bytes))
    }

    /// The id with these bytes, and its format. `None` if the length fits no format, or if all bytes are zero.
    pub fn of_bytes(bytes: &[u8]) -> Option<(ObjectId, ObjectFormat)> {
        let parse = |format| Some((ObjectId::parse(&hex::encode(bytes), format)?, format));
        parse(ObjectFormat::Sha1).or_else(|| parse(ObjectFormat::Sha256))
    }

    /// The bytes.
    pub fn bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(&self.0))
    }
}

impl fmt::Debug for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ObjectId({self})")
    }
}

/// The folder in which git runs, and the environment that it gets.
#[derive(Clone, Debug)]
pub struct Git {
    folder: PathBuf,
    environment: Vec<(OsString, OsString)>,
    /// The variables of this process that a local call inherits.
    passed_variables: &'static [&'static str],
    /// Whether calls may connect to a remote repository, with the caller's settings.
    is_remote: bool,
    /// Whether a remote call may fetch the objects that a partial clone lacks.
    is_lazy: bool,
    time_limit: Option<Duration>,
    /// A running git process that reads objects, to save starting a process for each read.
    reader: Option<Arc<reader::ObjectReader>>,
}

/// Usual names of a default branch.
pub const USUAL_DEFAULTS: [&str; 3] = ["main", "master", "trunk"];

/// How much of git's standard error `run_limited` reads, in bytes.
const MESSAGE_BYTES_MAX: u64 = 64 * 1024;

/// Git settings for every call.
const SETTINGS: [&str; 8] = [
    "core.hooksPath=/dev/null",
    "core.fsmonitor=false",
    "core.attributesFile=/dev/null",
    "core.excludesFile=/dev/null",
    // Turn off git's check of the folder's owner. Its exceptions are in a configuration that most of these calls do not
    // read, and the caller has chosen the folder explicitly.
    "safe.directory=*",
    "protocol.version=2",
    "gc.auto=0",
    "maintenance.auto=false",
];

impl Git {
    /// Runs git on the repository with the git directory `folder`.
    pub fn of_directory(folder: &Path) -> Git {
        Git {
            environment: vec![("GIT_DIR".into(), folder.into())],
            passed_variables: &["PATH"],
            ..Git::in_folder(folder)
        }
    }

    /// Runs git in a folder. Git finds the repository from there.
    pub fn in_folder(folder: &Path) -> Git {
        Git {
            folder: folder.to_owned(),
            environment: Vec::new(),
            // The repository's configuration may name files in the home folder.
            passed_variables: &["PATH", "HOME"],
            is_remote: false,
            is_lazy: false,
            time_limit: None,
            reader: None,
        }
    }

    /// Creates an empty repository without hooks in `folder`.
    pub(crate) fn init(folder: &Path, format: ObjectFormat) -> Result<Git, GitError> {
        let format = match format {
            ObjectFormat::Sha1 => "--object-format=sha1",
            ObjectFormat::Sha256 => "--object-format=sha256",
        };
        let git = Git::in_folder(folder);
        git.run(&["init", "-q", "--template=", format, "."])?;
        Ok(git)
    }

    /// Prepares calls to a remote repository. The caller's environment and git configuration say how to connect:
    /// credentials, certificate authorities, proxies, ssh command and rewritten URLs.
    pub fn for_remote(&self) -> Git {
        Git { is_remote: true, ..self.clone() }
    }

    /// Kills each call with its helper processes after this time. Needs the program `timeout`.
    #[must_use]
    pub fn within(self, limit: Duration) -> Git {
        Git { time_limit: Some(limit), ..self }
    }

    /// The folder in which git runs.
    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Whether the repository's disk has room.
    pub(crate) fn has_room(&self) -> bool {
        redlatch_base::file::has_room(&self.folder)
    }

    /// Sets an additional environment variable.
    pub fn with(mut self, name: impl Into<OsString>, value: impl Into<OsString>) -> Git {
        self.environment.push((name.into(), value.into()));
        // Stop using the running reader, because the variable can change which objects git sees.
        self.reader = None;
        self
    }

    /// Builds the git command, with the controlled environment and settings.
    fn command<S: AsRef<OsStr>>(&self, arguments: &[S]) -> Command {
        let mut command = Command::new(environment::program(if self.time_limit.is_some() { "timeout" } else { "git" }));
        if let Some(limit) = self.time_limit {
            command.args(["-s", "KILL", &limit.as_secs_f64().to_string(), "git"]);
        }
        command.env_clear().current_dir(&self.folder);
        let mut settings = SETTINGS.to_vec();
        if self.is_remote {
            command.envs(transport::variables(environment::all()));
            settings.extend(transport::SETTINGS);
        } else {
            let passed_variables = self.passed_variables.iter();
            command
                .envs(passed_variables.filter_map(|name| Some((name, environment::variable(name)?))))
                .env("GIT_CONFIG_NOSYSTEM", "1")
                .env("GIT_CONFIG_GLOBAL", "/dev/null")
                .env("GIT_ALLOW_PROTOCOL", "file");
        }
        command
            .env("LC_ALL", "C")
            .env("GIT_ATTR_NOSYSTEM", "1")
            .env("GIT_NO_REPLACE_OBJECTS", "1")
            .env("GIT_NO_LAZY_FETCH", if self.is_remote && self.is_lazy { "0" } else { "1" })
            .env("GIT_OPTIONAL_LOCKS", "0")
            .env("GIT_TERMINAL_PROMPT", "0")
            .env("GIT_LITERAL_PATHSPECS", "1");
        command.envs(self.environment.iter().map(|(name, value)| (name, value)));
        for setting in settings {
            command.args(["-c", setting]);
        }
        command.args(arguments).stdin(Stdio::null());
        command
    }

    /// Runs git. Any exit code is accepted.
    pub fn output<S: AsRef<OsStr>>(&self, arguments: &[S]) -> Result<Output, GitError> {
        let output = wait_for(arguments, || self.command(arguments).output());
        output.map_err(|error| self.not_started(error))
    }

    /// Starts git with pipes for its standard input, output and error, so that the caller can exchange data with it.
    pub fn start_dialogue(&self, arguments: &[&str]) -> Result<tokio::process::Child, GitError> {
        let mut command = tokio::process::Command::from(self.command(arguments));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command.spawn().map_err(|error| self.not_started(error))
    }

    fn not_started(&self, error: io::Error) -> GitError {
        match error.kind() {
            // A missing folder gives the same error as a missing program.
            io::ErrorKind::NotFound if self.folder.is_dir() => GitError::Missing,
            _ => GitError::Start(error),
        }
    }

    /// Runs git, which must succeed `within` this time. Returns at most `bytes_max` of its standard output, and whether
    /// the output was cut there. Git is killed when the time is over.
    pub async fn run_limited<S: AsRef<OsStr>>(
        &self,
        arguments: &[S],
        bytes_max: u64,
        within: Duration,
    ) -> Result<(Vec<u8>, bool), GitError> {
        let mut command = tokio::process::Command::from(self.command(arguments));
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let started = command.kill_on_drop(true).spawn();
        let mut child = started.map_err(|error| self.not_started(error))?;
        let (Some(stdout), Some(stderr)) = (child.stdout.take(), child.stderr.take()) else {
            return Err(GitError::Unreadable("output"));
        };
        let run = async move {
            let ((stdout, is_cut), (stderr, _)) =
                try_join(read_at_most(stdout, bytes_max), read_at_most(stderr, MESSAGE_BYTES_MAX)).await?;
            let status = child.wait().await?;
            let output = Output { status, stdout, stderr };
            Ok::<_, io::Error>((output, is_cut))
        };
        match world::timeout(within, run).await {
            // Ignore the exit status if the output was cut: the pipe is then closed, which makes git fail.
            Ok(Ok((output, is_cut))) if is_cut || output.status.success() => Ok((output.stdout, is_cut)),
            Ok(Ok((output, _))) => Err(self.failure(arguments, &output)),
            Ok(Err(error)) => Err(GitError::Start(error)),
            Err(_) => Err(GitError::TimeLimit { command: subcommand(arguments), seconds: within.as_secs() }),
        }
    }

    /// Runs git, which must succeed. Returns its standard output.
    pub fn run<S: AsRef<OsStr>>(&self, arguments: &[S]) -> Result<Vec<u8>, GitError> {
        Ok(self.success(arguments)?.stdout)
    }

    /// Runs git, which must succeed. Returns its standard output and standard error.
    pub fn success<S: AsRef<OsStr>>(&self, arguments: &[S]) -> Result<Output, GitError> {
        let output = self.output(arguments)?;
        if output.status.success() { Ok(output) } else { Err(self.failure(arguments, &output)) }
    }

    /// Like [`Git::run`], with these bytes as standard input.
    pub fn run_with_input(&self, arguments: &[&str], input: &[u8]) -> Result<Vec<u8>, GitError> {
        let output = self.output_with_input(arguments, input)?;
        if output.status.success() { Ok(output.stdout) } else { Err(self.failure(arguments, &output)) }
    }

    fn output_with_input(&self, arguments: &[&str], input: &[u8]) -> Result<Output, GitError> {
        if let Some(stdout) = wait_for(arguments, || self.read_objects(arguments, input)) {
            return Ok(Output { status: ExitStatus::default(), stdout, stderr: Vec::new() });
        }
        // Pass the input in a file. Writing to a pipe could block forever while git waits for its output to be read.
        let file = tempfile::tempfile().and_then(|mut file| {
            file.write_all(input)?;
            file.rewind().map(|()| file)
        });
        let file = file.map_err(GitError::Start)?;
        let output = wait_for(arguments, || self.command(arguments).stdin(file).output());
        output.map_err(|error| self.not_started(error))
    }

    /// Whether git has at least this major and minor version.
    pub(crate) fn has_version(&self, least: [u32; 2]) -> Result<bool, GitError> {
        let version = self.line(&["version"])?;
        let numbers = version.split([' ', '.']).filter_map(|it| it.parse::<u32>().ok());
        Ok(numbers.ge(least))
    }

    /// Converts the output of a failed call into an error.
    fn failure<S: AsRef<OsStr>>(&self, arguments: &[S], output: &Output) -> GitError {
        let stderr = String::from_utf8_lossy(&output.stderr);
        let was_killed = output.status.code().is_none();
        if was_killed && let Some(limit) = self.time_limit {
            return GitError::TimeLimit { command: subcommand(arguments), seconds: limit.as_secs() };
        }
        if was_killed {
            return GitError::Killed(subcommand(arguments));
        }
        let reason = reason(&stderr);
        if self.is_remote
            && let Some(obstacle) = obstacle(&stderr)
        {
            return GitError::Unreached { obstacle, reason };
        }
        GitError::Failed { command: subcommand(arguments), stderr: reason }
    }

    /// Runs git, which must succeed. Returns its output as one line of text.
    pub fn line<S: AsRef<OsStr>>(&self, arguments: &[S]) -> Result<String, GitError> {
        let text = self.run(arguments)?;
        let text = String::from_utf8(text).map_err(|_| GitError::Unreadable("output"))?;
        Ok(text.trim_end_matches('\n').to_owned())
    }

    /// The hash function of this repository.
    pub fn format(&self) -> Result<ObjectFormat, GitError> {
        ObjectFormat::of_name(&self.line(&["rev-parse", "--show-object-format"])?)
    }

    /// Resolves a name to a commit.
    ///
    /// # Errors
    /// [`GitError::NoCommit`] if no commit has this name.
    pub fn resolve(&self, name: &str, format: ObjectFormat) -> Result<ObjectId, GitError> {
        let spec = format!("{name}^{{commit}}");
        let arguments = ["rev-parse", "--verify", "--quiet", "--end-of-options", &spec];
        let output = self.output(&arguments)?;
        if output.status.code().is_none() {
            return Err(self.failure(&arguments, &output));
        }
        let text = String::from_utf8_lossy(&output.stdout);
        ObjectId::parse(text.trim_end(), format)
            .filter(|_| output.status.success())
            .ok_or_else(|| GitError::NoCommit(name.chars().take(80).collect()))
    }

    /// Reads a commit and checks its content against its id.
    pub fn commit(&self, id: &ObjectId, format: ObjectFormat) -> Result<Vec<u8>, GitError> {
        let arguments = ["cat-file", "commit", &id.to_string()];
        let output = self.output(&arguments)?;
        if !output.status.success() {
            // Report other errors, such as a damaged file, in git's own words.
            let stderr = String::from_utf8_lossy(&output.stderr);
            return Err(if stderr.trim_end().ends_with(": bad file") {
                GitError::NoCommit(id.to_string())
            } else {
                self.failure(&arguments, &output)
            });
        }
        let hashed = format.id_of("commit", &output.stdout);
        if hashed.as_deref() == Some(id.bytes()) {
            Ok(output.stdout)
        } else {
            Err(GitError::HashMismatch(id.to_string()))
        }
    }

    /// Like [`Git::format`], [`Git::resolve`] and [`Git::commit`] together, in one call of git.
    pub fn named_commit(&self, name: &str) -> Result<(ObjectId, ObjectFormat), GitError> {
        // Accept a shortened id as the tool prints it, with `…` at the end.
        let name = name.strip_suffix('…').filter(|id| id.bytes().all(|it| it.is_ascii_hexdigit())).unwrap_or(name);
        let missing = || GitError::NoCommit(name.chars().take(80).collect());
        if name.contains(['\n', '\0']) {
            return Err(missing());
        }
        let read =
            self.run_with_input(&["cat-file", "--batch=%(objectname)"], format!("{name}^{{commit}}\n").as_bytes());
        // The call also fails for some names that just mean no commit, such as `@{u}` without an upstream. So after a
        // failure, let `resolve` report a missing commit. If `resolve` finds the commit, return the original error.
        let found = read.or_else(|error| self.resolve(name, self.format()?).and(Err(error)))?;
        let mut parts = found.splitn(2, |byte| *byte == b'\n');
        let id = parts.next().and_then(|hex_id| ObjectId::of_bytes(&hex::decode(hex_id).ok()?));
        let (id, format) = id.ok_or_else(missing)?;
        let content = parts.next().and_then(|it| it.strip_suffix(b"\n"));
        if content.and_then(|it| format.id_of("commit", it)).as_deref() == Some(id.bytes()) {
            Ok((id, format))
        } else {
            Err(GitError::HashMismatch(id.to_string()))
        }
    }

    /// Whether the commit `new` adds or changes a submodule entry (a gitlink, with mode 160000), compared with the
    /// commit `old`. Without `old`, any such entry counts. With `old`, reads only the trees that differ.
    pub fn changes_gitlinks(&self, old: Option<&ObjectId>, new: &ObjectId) -> Result<bool, GitError> {
        let Some(old) = old else {
            let listed = self.run(&["ls-tree", "-r", "-z", "--full-tree", &new.to_string()])?;
            return Ok(listed.split(|byte| *byte == 0).any(|entry| entry.starts_with(b"160000 ")));
        };
        let listed = self.run(&[
            "diff-tree",
            "-r",
            "-z",
            "--no-renames",
            "--ignore-submodules=none",
            &old.to_string(),
            &new.to_string(),
        ])?;
        // Each change has two fields: `:OLD_MODE NEW_MODE OLD_ID NEW_ID STATUS`, and the path. Look at the new mode.
        let mut changes = listed.split(|byte| *byte == 0).step_by(2);
        let old_mode_end = ":100644".len();
        Ok(changes.any(|change| change.get(old_mode_end..).is_some_and(|rest| rest.starts_with(b" 160000 "))))
    }

    /// Whether `older` is an ancestor of `newer`, or the same commit.
    pub fn is_ancestor(&self, older: &ObjectId, newer: &ObjectId) -> Result<bool, GitError> {
        let older = older.to_string();
        let newer = newer.to_string();
        let arguments = ["merge-base", "--is-ancestor", &older, &newer];
        let output = self.output(&arguments)?;
        match output.status.code() {
            Some(0) => Ok(true),
            Some(1) => Ok(false),
            _ => Err(self.failure(&arguments, &output)),
        }
    }
}

impl Objects for Git {
    fn git<'a>(&'a self, arguments: &'a [&'a str], input: &'a [u8]) -> BoxFuture<'a, Result<Output, String>> {
        Box::pin(async move { self.output_with_input(arguments, input).map_err(|it| it.to_string()) })
    }
}

/// Reads lines of an object id, a tab and the name of a ref, as `ls-remote` prints them.
pub fn listed_refs(listed: &[u8]) -> Refs {
    let text = String::from_utf8_lossy(listed);
    let refs = text.lines().filter_map(|line| line.split_once('\t'));
    refs.filter_map(|(id, name)| Some((name.to_owned(), hex::decode(id).ok()?))).collect()
}

/// The full name of a ref that a user typed: `main` and `heads/main` mean `refs/heads/main`. A name below `refs/` and an
/// empty name stay as they are.
pub fn full_ref(name: &str) -> String {
    if name.is_empty() || name.starts_with("refs/") {
        return name.to_owned();
    }
    format!("refs/heads/{}", name.strip_prefix("heads/").unwrap_or(name))
}

fn wait_for<S: AsRef<OsStr>, T>(arguments: &[S], call: impl FnOnce() -> T) -> T {
    OPEN_CALLS.during(subcommand(arguments), || blocking(call))
}

/// The subcommand in git's arguments. Settings (-c name=value) come before it.
fn subcommand<S: AsRef<OsStr>>(arguments: &[S]) -> String {
    let mut words = arguments.iter().map(|it| it.as_ref().to_string_lossy());
    let command = words.find(|word| word != "-c" && !word.contains('='));
    command.unwrap_or_default().into_owned()
}

/// Reads a pipe to its end, or to a limit, and then closes it. Returns the bytes, and whether the limit was reached.
pub(crate) async fn read_at_most(pipe: impl AsyncRead + Unpin, bytes_max: u64) -> io::Result<(Vec<u8>, bool)> {
    let mut bytes = Vec::new();
    let mut limited = pipe.take(bytes_max);
    limited.read_to_end(&mut bytes).await?;
    Ok((bytes, limited.limit() == 0))
}

impl From<GitError> for GateError {
    fn from(error: GitError) -> GateError {
        GateError::Failed(error.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_a_commit_by_name_in_both_formats_and_refuses_other_names() {
        for format in [ObjectFormat::Sha1, ObjectFormat::Sha256] {
            let folder = tempfile::tempdir().expect("a folder");
            let git = Git::init(folder.path(), format).expect("a repository");
            let commit = ["-c", "user.name=a", "-c", "user.email=a@b", "commit", "--allow-empty", "-m", "a b"];
            git.run(&commit).expect("a commit");
            let head = git.resolve("HEAD", format).expect("a head");
            assert_eq!(git.named_commit("HEAD").expect("a commit"), (head, format));
            for name in ["", "other", "@{u}", "HEAD@{9}", "HEAD^{tree}", "HEAD\nHEAD", "--all"] {
                assert!(matches!(git.named_commit(name), Err(GitError::NoCommit(_))), "{name}");
            }
        }
    }

    #[tokio::test]
    async fn limits_the_output_and_the_time_of_a_call() {
        let folder = tempfile::tempdir().expect("a folder");
        let git = Git::in_folder(folder.path());
        let minute = Duration::from_secs(60);
        let (whole, is_cut) = git.run_limited(&["--version"], 1_000, minute).await.expect("git must succeed");
        assert!(whole.starts_with(b"git version") && !is_cut);
        let endless = ["-c", "alias.yes=!yes", "yes"];
        let cut = git.run_limited(&endless, 10, minute).await;
        assert_eq!(cut.expect("cut"), (b"y\ny\ny\ny\ny\n".to_vec(), true));
        let slow = ["-c", "alias.wait=!exec sleep 5", "wait"];
        let late = git.run_limited(&slow, 10, Duration::from_millis(50)).await;
        assert!(matches!(late, Err(GitError::TimeLimit { .. })), "{late:?}");
    }

    #[test]
    fn objects_are_hashed_as_git_does() {
        // The empty tree, known under both names.
        let sha1 = ObjectFormat::Sha1.id_of("tree", b"").expect("no collision");
        assert_eq!(hex::encode(sha1), "4b825dc642cb6eb9a060e54bf8d69288fbee4904");
        let sha256 = ObjectFormat::Sha256.id_of("tree", b"").expect("a hash");
        assert_eq!(hex::encode(sha256), "6ef19b41225c5369f1c104d45d8d85efa9b057b53b14b4b9b939dd74decc5321");
    }

    #[test]
    fn a_short_name_means_a_branch() {
        for name in ["a/b", "heads/a/b", "refs/heads/a/b"] {
            assert_eq!(full_ref(name), "refs/heads/a/b");
        }
        assert_eq!(full_ref("refs/tags/v1"), "refs/tags/v1");
    }

    #[test]
    fn accepts_only_full_lower_case_ids() {
        let full = "4b825dc642cb6eb9a060e54bf8d69288fbee4904";
        assert!(ObjectId::parse(full, ObjectFormat::Sha1).is_some());
        assert!(ObjectId::parse(full, ObjectFormat::Sha256).is_none());
        for bad in [&full[..39], &full.to_uppercase(), &"0".repeat(40), "main", ""] {
            assert!(ObjectId::parse(bad, ObjectFormat::Sha1).is_none(), "{bad}");
        }
    }
}
