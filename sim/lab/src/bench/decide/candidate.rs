//! Prepares a real commit that the verifiers approve, for the benchmarks of decisions and landings. The commit is in
//! the gated repository, with a gate receipt of a passed check.
//!
//! ```text
//!   commit ─▶ gate attest ─▶ receipt ─▶ land ─▶ gated repository: commit, receipt, first new branch
//! ```
//!
//! The setup uses the commands that a user types. Afterwards the same commit can be proposed for any number of new
//! branches, and the verifiers judge it again each time.
//!
//! The file also has the helpers with which all benchmarks make commits and run the program `redlatch`.

use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_client::client::{SubjectSigner, random};
use redlatch_client::git::{Git, ObjectId};
use redlatch_client::{Client, Failure};
use redlatch_terminal::CommonOptions;
use redlatch_types::records::{GitRef, LandPayload, OrganismKind, Text};
use redlatch_types::{Bytes, Digest, Name};
use tempfile::TempDir;
use tokio::process::Command;

/// The exit codes of `redlatch`, except for success and the general error code. A failed command passes these on.
const PRECISE_CODES: [ExitCode; 4] =
    [ExitCode::Usage, ExitCode::Refused, ExitCode::Unavailable, ExitCode::Indeterminate];

/// A commit that can be landed on any new branch.
pub(in crate::bench) struct BenchCandidate {
    organism: PathBuf,
    repository: Name,
    parent: ObjectId,
    commit: ObjectId,
    /// Contains the source repository and the receipt. Deleted on drop.
    folder: TempDir,
}

impl BenchCandidate {
    /// Creates the commit and its receipt, and lands the commit on a first branch. If the organism has no repository
    /// yet, also creates the repository and installs its git gate.
    ///
    /// # Errors
    /// [`Failure`] if this is not a development organism, or if the landing fails.
    pub(in crate::bench) async fn create(
        common: &CommonOptions,
        client: &Client,
        signer: &SubjectSigner,
    ) -> Result<BenchCandidate, Failure> {
        let organism = development_folder(common, client)?;
        let repository = signer.subject.scopes.first().cloned();
        let repository = repository.ok_or_else(|| signer.no_repository())?;
        let folder = tempfile::tempdir().map_err(|error| {
            let text = format!("cannot create a temporary folder: {error}");
            Failure::new(ExitCode::Error, text)
        })?;
        let source = folder.path().join("source");
        file::create_private_folder(&source)?;
        let TwoCommits { parent, commit } = create_two_commits(&source)?;
        let candidate = BenchCandidate { parent, commit, organism, repository, folder };
        candidate.create_gated_repository().await?;
        let mut attest = redlatch(&candidate.organism, &["gate", "attest", "--repo"])?;
        attest.arg(candidate.source());
        attest.args(["--commit", &candidate.commit.to_string()]);
        attest.args(["--command", "ls", "--out"]);
        attest.arg(candidate.receipt());
        run("redlatch gate attest", attest).await?;
        candidate.land(&new_branch()).await?;
        Ok(candidate)
    }

    fn source(&self) -> PathBuf {
        self.folder.path().join("source")
    }

    fn receipt(&self) -> PathBuf {
        self.folder.path().join("receipt")
    }

    pub(in crate::bench) fn gated_repository(&self) -> PathBuf {
        let name = format!("{}.git", self.repository);
        self.organism.join("repositories").join(name)
    }

    /// Creates the gated repository and installs its git gate, unless the repository exists. The verifiers of a
    /// development organism read candidates from this repository.
    async fn create_gated_repository(&self) -> Result<(), Failure> {
        let folder = self.gated_repository();
        if folder.exists() {
            return Ok(());
        }
        file::create_private_folder(&folder)?;
        let create = ["init", "-q", "--bare", "--template=", "-b", "main", "."];
        Git::in_folder(&folder).run(&create)?;
        let mut install = redlatch(&self.organism, &["gate", "install", "--repo"])?;
        install.arg(&folder);
        run("redlatch gate install", install).await
    }

    /// Lands the commit on a new branch: decision, push through the gate, and report of the effect.
    ///
    /// # Errors
    /// [`Failure`] with the exit code and the message of `redlatch land`.
    pub(in crate::bench) async fn land(&self, branch: &str) -> Result<(), Failure> {
        let mut land = redlatch(&self.organism, &["land", "--repo"])?;
        land.arg(self.gated_repository());
        land.arg("--source").arg(self.source());
        land.args(["--repository", self.repository.as_str()]);
        land.args(["--ref", branch, "--commit", &self.commit.to_string()]);
        land.arg("--evidence").arg(self.receipt());
        run("redlatch land", land).await
    }

    /// Returns the payload of an intent that moves `branch` from the commit's parent to the commit.
    pub(in crate::bench) fn landing(&self, branch: &str) -> LandPayload {
        LandPayload {
            resource: GitRef { repository: self.repository.clone(), reference: Text::lossy(branch) },
            old: Bytes(self.parent.bytes().to_vec()),
            new: Bytes(self.commit.bytes().to_vec()),
        }
    }

    /// Returns the digest of the gate receipt, which an intent lists as its evidence.
    pub(in crate::bench) fn evidence(&self) -> Result<Digest, Failure> {
        Ok(Digest::of(&file::read_file(&self.receipt())?))
    }
}

/// The full name of a branch that does not exist yet.
pub(in crate::bench) fn new_branch() -> String {
    let unique = random().to_string();
    format!("refs/heads/bench-{}", unique.get(..16).unwrap_or(&unique))
}

/// Returns the absolute path of the organism's folder, from `--dir`. Refuses a production organism, because the
/// benchmarks that call this leave branches and stops behind.
///
/// # Errors
/// [`Failure`] if there is no such folder, or if the organism is not for development.
pub(in crate::bench) fn development_folder(common: &CommonOptions, client: &Client) -> Result<PathBuf, Failure> {
    if client.genesis.kind != OrganismKind::Development {
        let text = "refused: this benchmark leaves branches and stops behind, and this is a production organism";
        return Err(Failure::new(ExitCode::Refused, text).hint("run it on a development organism: redlatch dev DIR"));
    }
    let folder = common.dir.as_ref().ok_or_else(|| {
        let text = "this benchmark needs the folder of a development organism";
        Failure::new(ExitCode::Usage, text).hint("pass --dir DIR")
    })?;
    // Git runs in another folder, so a relative path would name another repository there.
    folder.canonicalize().map_err(|error| {
        let text = format!("cannot find {}: {error}", folder.display());
        Failure::new(ExitCode::Usage, text)
    })
}

pub(in crate::bench) struct TwoCommits {
    parent: ObjectId,
    commit: ObjectId,
}

/// Creates a repository with two commits. Their content is random, so no other repository has the same commits.
pub(in crate::bench) fn create_two_commits(source: &Path) -> Result<TwoCommits, Failure> {
    let git = Git::in_folder(source);
    git.run(&["init", "-q", "--template=", "-b", "main", "."])?;
    Ok(TwoCommits { parent: commit_file(source)?, commit: commit_file(source)? })
}

/// Writes random content to the file `FILE`, and commits it.
pub(in crate::bench) fn commit_file(source: &Path) -> Result<ObjectId, Failure> {
    commit_named_file(source, "FILE")
}

/// Writes random content to the file `name`, and commits it.
pub(in crate::bench) fn commit_named_file(source: &Path, name: &str) -> Result<ObjectId, Failure> {
    let git = Git::in_folder(source);
    let content = format!("{}\n", random());
    file::replace_file(&source.join(name), content.as_bytes(), Access::Public)?;
    git.run(&["add", "--", name])?;
    git.run(&[
        "-c",
        "user.name=bench",
        "-c",
        "user.email=bench@localhost",
        "-c",
        "commit.gpgSign=false",
        "commit",
        "-q",
        "-m",
        "Change a file",
    ])?;
    Ok(git.named_commit("HEAD")?.0)
}

/// Returns the path of the program `redlatch` to measure: the one in the folder of this executable, or else this
/// executable itself. The services are taken from that folder too. So to measure another build, copy this executable
/// into that build's folder under another name.
///
/// # Errors
/// [`Failure`] if the path of this executable is unknown.
pub(in crate::bench) fn tool() -> Result<PathBuf, Failure> {
    let this_executable = std::env::current_exe().map_err(|error| {
        let text = format!("cannot find this executable: {error}");
        Failure::new(ExitCode::Error, text)
    })?;
    let sibling = this_executable.with_file_name("redlatch");
    Ok(if sibling.is_file() { sibling } else { this_executable })
}

/// Builds a command that runs [`tool`] with these arguments on the organism in `folder`.
///
/// # Errors
/// [`Failure`] if the path of this executable is unknown.
pub(in crate::bench) fn redlatch(folder: &Path, arguments: &[&str]) -> Result<Command, Failure> {
    let mut command = Command::new(tool()?);
    command.arg("--dir").arg(folder).args(arguments);
    command.stdin(Stdio::null()).kill_on_drop(true);
    Ok(command)
}

/// Runs a command that must succeed. `name` identifies the command in the error message.
pub(in crate::bench) async fn run(name: &str, mut command: Command) -> Result<(), Failure> {
    let output = command.output().await.map_err(|error| {
        let text = format!("cannot run {name}: {error}");
        Failure::new(ExitCode::Error, text)
    })?;
    if output.status.success() { Ok(()) } else { Err(failure(name, &output)) }
}

/// Converts the output of a failed command to a failure with that command's exit code and error message.
pub(in crate::bench) fn failure(name: &str, output: &Output) -> Failure {
    let code = output.status.code();
    let precise = PRECISE_CODES.into_iter().find(|it| code == Some(*it as i32));
    let messages = String::from_utf8_lossy(&output.stderr);
    let message = messages.lines().find_map(|line| line.strip_prefix("error: "));
    let message = message.unwrap_or("it ended without a message");
    Failure::new(precise.unwrap_or(ExitCode::Error), format!("{name}: {message}"))
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::process::ExitStatus;

    use super::*;

    #[test]
    fn keeps_exit_code_and_message_of_a_failed_command() {
        let ended = |wait_status: i32, stderr: &str| Output {
            status: ExitStatus::from_raw(wait_status),
            stdout: Vec::new(),
            stderr: stderr.as_bytes().to_vec(),
        };
        let refused = failure("a", &ended(3 << 8, "note\nerror: refused: frozen\n hint: b\n"));
        assert_eq!(refused.code, ExitCode::Refused);
        assert_eq!(refused.text, "a: refused: frozen");
        let killed = failure("a", &ended(9, ""));
        assert_eq!(killed.code, ExitCode::Error);
    }

    #[test]
    fn every_branch_is_new() {
        let (one, other) = (new_branch(), new_branch());
        assert_ne!(one, other);
        assert!(one.starts_with("refs/heads/bench-"), "{one}");
    }

    #[test]
    fn creates_a_commit_with_a_parent() {
        let folder = tempfile::tempdir().expect("a folder");
        let TwoCommits { parent, commit } = create_two_commits(folder.path()).expect("two commits");
        let found = Git::in_folder(folder.path()).named_commit(&format!("{commit}^"));
        assert_eq!(found.expect("a parent").0, parent);
    }
}
