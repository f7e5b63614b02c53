//! A simulated agent of `redlatch chaos`. It lands commits on one branch, with the commands that a user types, and
//! writes the outcome of each attempt to the run's record.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::file::{self, Access};
use redlatch_base::world;
use redlatch_client::answer::{FailureAnswer, LandedCommit};
use redlatch_client::client::random;
use redlatch_client::git::Git;
use redlatch_client::{Client, Failure};
use redlatch_types::records::{GateFindings, GateReceipt, GateVerdict, Text, candidate_digest};
use redlatch_types::{Bytes, Canonical, Digest, Envelope, Name};
use tokio::process::Command;
use tokio::sync::Notify;

use super::record::{AcknowledgedLanding, AgentAttempt, RunRecorder};
use super::system::{self, failed};

const AUTHOR: [&str; 4] = ["-c", "user.name=redlatch chaos", "-c", "user.email=chaos@localhost"];

/// The program `redlatch` and the options that select a subject, such as `--dir` and `--as`. The subcommand follows.
pub(super) type CommandPrefix = Vec<OsString>;

/// How a runner signs the gate receipt for a commit.
#[derive(Clone)]
pub(super) enum ReceiptSource {
    /// With `gate attest`.
    Tool(CommandPrefix),
    /// In this process, for this repository. No command runs, so this works on a host without a sandbox. It is only for
    /// the empty commits that this process makes itself.
    Key { runner: Box<Client>, repository: Name },
}

pub(super) struct LandingAgent {
    pub(super) caller: CommandPrefix,
    /// The runner that signs a gate receipt for each commit. With `None`, the agent lands without such evidence.
    pub(super) runner: Option<ReceiptSource>,
    /// The full name of the branch.
    pub(super) branch: String,
    /// The file that each commit changes. `None`: the commits are empty.
    pub(super) file: Option<&'static str>,
    /// The path or URL of the repository from which the agent reads the branch.
    pub(super) source: String,
    /// The options of `land` that identify the gated repository: `--repo` with its address, and optionally
    /// `--repository` with its name.
    pub(super) destination: Vec<String>,
    /// An empty folder of the agent's own.
    pub(super) folder: PathBuf,
    /// Ends the agent's pause.
    pub(super) wake: Notify,
}

impl LandingAgent {
    /// Creates the agent's repository.
    pub(super) fn begin(self) -> Result<LandingAgent, Failure> {
        file::create_private_folder(&self.folder)?;
        Git::in_folder(&self.folder).run(&["init", "-q", "--bare", "--template=", "."])?;
        Ok(self)
    }

    /// Tries to land a new commit with these further options, and records the outcome.
    pub(super) async fn attempt(&self, recorder: &RunRecorder, options: &[&str]) {
        let begun = recorder.now();
        let answer = self.land(options).await.map_err(|it| it.text);
        let attempt = AgentAttempt { branch: self.branch.clone(), begun, ended: recorder.now(), answer };
        recorder.write(|record| record.attempts.push(attempt));
    }

    /// Waits for this time, or until the agent is woken.
    pub(super) async fn pause(&self, pause: Duration) {
        world::timeout(pause, self.wake.notified()).await.ignore("the timeout only ends the wait");
    }

    /// Makes a commit and lands it.
    async fn land(&self, options: &[&str]) -> Result<AcknowledgedLanding, Failure> {
        let source = self.source.clone();
        let branch = self.branch.clone();
        let file = self.file;
        let git = Git::in_folder(&self.folder);
        let commit = world::blocking(move || new_commit(&git, &source, &branch, file)).await?;
        let mut land = command(&self.caller);
        land.args(["-o", "json", "land", "--ref", &self.branch, "--commit", &commit]);
        land.args(&self.destination).args(options);
        land.arg("--source").arg(&self.folder);
        if let Some(runner) = &self.runner {
            let receipt = self.folder.join("receipt");
            match runner {
                ReceiptSource::Tool(caller) => {
                    let mut attest = command(caller);
                    attest.args(["gate", "attest", "--commit", &commit, "--command", "echo chaos"]);
                    attest.arg("--repo").arg(&self.folder).arg("--out").arg(&receipt);
                    // Skip `--repo` and the address, because the runner needs only the repository's name.
                    attest.args(self.destination.iter().skip(2));
                    system::succeed(&mut attest).await?;
                }
                ReceiptSource::Key { runner, repository } => {
                    sign_empty_commit(runner, repository, &commit, &receipt).await?
                }
            }
            land.arg("--evidence").arg(receipt);
        }
        let output = system::output(&mut land).await?;
        if let Ok(FailureAnswer { error }) = serde_json::from_slice(&output.stdout) {
            return Err(failed(error.cause));
        }
        let landed: LandedCommit = serde_json::from_slice(&output.stdout)
            .map_err(|_| failed(format!("land has ended without an answer ({})", output.status)))?;
        Ok(AcknowledgedLanding { intent: landed.intent, position: landed.position.0 })
    }
}

/// Writes a gate receipt that says only that the commit is an empty one of this run.
async fn sign_empty_commit(runner: &Client, repository: &Name, commit: &str, out: &Path) -> Result<(), Failure> {
    let commit = Bytes(hex::decode(commit).map_err(|error| failed(format!("git has printed no id: {error}")))?);
    let runner = runner.for_call().await?;
    let log = "an empty commit of redlatch chaos";
    let now = world::now_unix_ms();
    let receipt = GateReceipt {
        gate_id: "gate".parse::<Name>().map_err(|error| failed(error.to_string()))?,
        spec_version: Text::lossy("1"),
        harness_fixture_digest: Digest::ZERO,
        environment_digest: Digest::ZERO,
        command: Text::lossy("# no command has run"),
        verdict_and_findings: GateFindings {
            verdict: GateVerdict::Passed,
            exit_code: Some(0),
            started_at_clock: now,
            ended_at_clock: now,
            log_digest: Digest::of(log.as_bytes()),
            log_bytes: log.len() as u64,
            findings: vec![Text::lossy(log)],
            metric: None,
        },
        provider_key_version: 1,
        receipt_id: random(),
        release_candidate_digest: candidate_digest(repository, &commit),
        artifact_digests: Vec::new(),
        generated_at_clock: now,
        evidence_refs: Vec::new(),
        check: None,
    };
    let envelope = Envelope::sign(runner.rosters().scope(), &runner.key()?, &receipt);
    Ok(file::replace_file(out, &envelope.to_canonical(), Access::Public)?)
}

pub(super) fn command(caller: &CommandPrefix) -> Command {
    let mut command = Command::new(caller.first().cloned().unwrap_or_default());
    command.args(caller.iter().skip(1));
    command
}

/// Makes a commit on top of the branch's tip in `source`, or a root commit if the branch does not exist. Returns the
/// commit's id.
fn new_commit(git: &Git, source: &str, branch: &str, file: Option<&str>) -> Result<String, Failure> {
    let tip = tip(git, source, branch)?;
    let message = format!("Chaos {}", random());
    let mut arguments = [&AUTHOR[..], &["commit-tree", "-m", &message]].concat();
    let mut tree = if tip.is_empty() { git.line(&["mktree"])? } else { format!("{tip}^{{tree}}") };
    if !tip.is_empty() {
        if git.run(&["cat-file", "-e", &tip]).is_err() {
            let fetch = ["fetch", "-q", "--no-tags", "--end-of-options", source, branch];
            git.for_remote().run(&fetch)?;
        }
        arguments.extend(["-p", &tip]);
    }
    if let Some(file) = file {
        let blob = git.run_with_input(&["hash-object", "-w", "--stdin"], format!("{message}\n").as_bytes())?;
        git.run(&["read-tree", &tree])?;
        git.run(&["update-index", "--add", "--cacheinfo", "100644", String::from_utf8_lossy(&blob).trim(), file])?;
        tree = git.line(&["write-tree"])?;
    }
    arguments.push(&tree);
    Ok(git.line(&arguments)?)
}

/// Returns the id of the branch's tip in `source`. The id is empty if the branch does not exist.
pub(super) fn tip(git: &Git, source: &str, branch: &str) -> Result<String, Failure> {
    let listed = git.for_remote().run(&["ls-remote", "--end-of-options", source, branch])?;
    let listed = String::from_utf8_lossy(&listed);
    let mut refs = listed.lines().filter_map(|line| line.split_once('\t'));
    let found = refs.find(|(_, name)| *name == branch);
    Ok(found.map_or("", |(id, _)| id).to_owned())
}
