//! Runs a command on exactly one commit, and signs the result as a gate receipt.
//!
//! ```text
//!   repository ──fetch by id──▶ new clone, hashed again ──checkout──▶ command, in the sandbox
//!                                                                       │ log, exit code, times
//!                          signed receipt ◀── runner's key ◀────────────┘
//! ```
//!
//! This is the code of `redlatch gate attest`. The runner service makes its checkouts in the module `isolated` instead,
//! but builds its receipts with the functions here.
//!
//! The new clone has no hooks, filters, submodules or branches. Its files are byte for byte those of the commit. The
//! command runs only in a [`Sandbox`], because it is the agent's code, and this process holds a runner's key.

mod children;
pub(crate) mod ci;
mod hosts;
pub(crate) mod isolated;
mod local;
pub(crate) mod observe;
mod pipes;
pub(crate) mod setup;
mod shell;

use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::file::{Access, Destination};
use redlatch_base::{build_id, world};
use redlatch_types::records::{ActorKind, GateFindings, GateReceipt, GateVerdict, Text, candidate_digest};
use redlatch_types::{Bytes, Canonical, Digest, Name};

use crate::answer::AttestedCommand;
use crate::checkout::{self, source};
use crate::client::{Client, SubjectSigner, random};
use crate::failure::{Failure, FailureWithAnswer, failed};
use crate::git::{Git, ObjectId};
use crate::in_force::repository_at;
use crate::limits::bounded;
use crate::progress::Reporter;
use children::Children;
use pipes::{FailedWriter, PipeCheckingScript};

pub use crate::checkout::history::LINKED_HISTORY;
pub use ci::{CiReader, CiResult};
pub use hosts::HostAccess;
pub use isolated::{Artifacts, BuildOutput, CacheUse, Sandbox, SandboxTask, TaskEnd};
pub use local::{OpenSandbox, SandboxRequest};
pub use observe::{CheckObserver, ObservedRun, RawObservations};
pub use pipes::{check_passable, self_checking};
pub use setup::{Setup, SetupEnd, SetupRunner, TaskAfterSetup};

/// The exit code by which a shell reports SIGPIPE.
const BROKEN_PIPE: u8 = 141;

/// What to run, on which commit, and where to write the results.
#[derive(Clone, Debug)]
pub struct Attest {
    /// Path or URL of a repository that contains the commit.
    pub repo: String,
    /// The repository's name in grants. It can be left out if the runner may use only one repository, or if `repo` or
    /// the URL of its origin ends in the name.
    pub repository: Option<Name>,
    /// The commit: its full id, or a name in that repository such as HEAD or main.
    pub commit: String,
    /// The command, run by /bin/sh. It does not pass if a command inside a pipe fails.
    pub command: String,
    /// Name of this check, which policies can require.
    pub gate_id: Name,
    /// Version of the check.
    pub spec_version: String,
    /// Version of the runner's key.
    pub key_version: u64,
    /// Text that the log must contain. Without that text, exit code 0 gives the verdict "nothing checked".
    pub expect: Option<String>,
    /// The caller's variables that the command gets. The sandbox withholds a login even so.
    pub pass_env: Vec<String>,
    /// How long the command may run, in seconds.
    pub time_limit: u64,
    /// File for the signed receipt; `-` is standard output.
    pub out: PathBuf,
    /// File for the full log; `-` is standard output. Default: beside the receipt, with the ending .log.
    pub log: Option<PathBuf>,
    /// What the receipt refers to.
    pub evidence_refs: Vec<Digest>,
}

/// The caller's promise that its process does nothing but one check.
///
/// A check handles SIGINT, SIGTERM, SIGQUIT and SIGHUP from its start on, and such a signal kills all new child
/// processes. A program with other work runs each check in a process of its own.
#[derive(Clone, Copy, Debug)]
pub struct DedicatedProcess;

impl Attest {
    /// A request to run a command on a commit, with default options and no `pass_env`. `repository` is the repository's
    /// name in grants, and `repo` is its path or URL.
    pub(crate) fn of(
        gate_id: Name,
        repository: &Name,
        repo: &str,
        commit: &str,
        command: &Text,
        time_limit: u64,
    ) -> Attest {
        Attest {
            repo: repo.to_owned(),
            repository: Some(repository.clone()),
            commit: commit.to_owned(),
            command: command.to_string(),
            gate_id,
            spec_version: "1".to_owned(),
            key_version: 1,
            expect: None,
            pass_env: Vec::new(),
            time_limit,
            out: PathBuf::new(),
            log: None,
            evidence_refs: Vec::new(),
        }
    }

    /// Builds a failed receipt without running the command. `reason` says why an agent's claim about `candidate` is
    /// false.
    pub(crate) fn refutation(&self, candidate: Digest, reason: &str) -> GateReceipt {
        let run = CommandRun::prevented(reason.to_owned());
        receipt(self, Text::lossy(&self.command), candidate, findings(&run, None), run.environment)
    }
}

/// How the command ended.
#[derive(Clone, Debug, PartialEq, Eq)]
enum CommandEnd {
    /// The command ended by itself.
    Exit(ExitStatus),
    /// The shell reported success, but a command inside a pipe had failed.
    FailedInPipe(FailedWriter),
    /// The command was stopped at its time limit, in seconds.
    TimeLimit(u64),
    /// The command was stopped or did not start, for this reason.
    Stopped(String),
}

/// The result of a check on the caller's own machine.
pub(crate) struct LocalCheckResult {
    /// The receipt, which is not signed yet.
    pub(crate) receipt: GateReceipt,
    /// How to change the command or its options, if that may make the check pass.
    advice: Option<String>,
}

impl LocalCheckResult {
    /// Checks that the command has passed.
    ///
    /// # Errors
    /// [`Failure`] with the findings and the name of the log.
    pub(crate) fn passed(&self, log: &Path) -> Result<(), Failure> {
        let findings = &self.receipt.verdict_and_findings;
        if findings.verdict == GateVerdict::Passed {
            return Ok(());
        }
        let sentences: Vec<&str> = findings.findings.iter().map(Text::as_str).collect();
        let verdict = findings.verdict;
        let sentences = sentences.join("; ");
        let text = format!("the check did not pass: {verdict} ({sentences})");
        let hints = self.advice.iter().cloned();
        let hints = hints.chain([format!("see the log: {}", log.display())]);
        Err(Failure::new(ExitCode::Error, text).hint(hints.collect::<Vec<_>>().join("; ")))
    }
}

struct CommandRun {
    end: CommandEnd,
    started_at: u64,
    ended_at: u64,
    environment: Digest,
    log: Vec<u8>,
}

impl CommandRun {
    /// A command that did not start. The reason is its log.
    fn prevented(reason: String) -> CommandRun {
        let now = world::now_unix_ms();
        CommandRun {
            log: format!("redlatch: {reason}\n").into_bytes(),
            end: CommandEnd::Stopped(reason),
            started_at: now,
            ended_at: now,
            environment: Digest::ZERO,
        }
    }
}

/// Returns an error text if `commit` does not contain `landed`, the commit that its mission has landed. `None` if
/// `commit` contains it, or if `landed` is `None`.
fn missing_landing(git: &Git, commit: &ObjectId, landed: Option<&Bytes>) -> Option<String> {
    let landed = &landed?.0;
    let contains =
        ObjectId::of_bytes(landed).is_some_and(|(landed_id, _)| git.is_ancestor(&landed_id, commit).unwrap_or(false));
    (!contains)
        .then(|| format!("commit {commit} does not contain {}, which the mission has landed", hex::encode(landed)))
}

impl Client {
    /// Runs a check as a runner, in the sandbox of `open`, and writes its log and its signed receipt.
    ///
    /// # Errors
    /// The command could not run, or it did not pass. If it did not pass, the error also contains the `AttestedCommand`
    /// answer.
    pub async fn attest(
        &self,
        request: &Attest,
        open: OpenSandbox,
        _: DedicatedProcess,
    ) -> Result<AttestedCommand, FailureWithAnswer<AttestedCommand>> {
        let AttestOutcome { answer, failure } = attest(self, request, open).await?;
        FailureWithAnswer::unless(failure, answer)
    }
}

struct AttestOutcome {
    answer: AttestedCommand,
    /// Set if the check has not passed.
    failure: Option<Failure>,
}

/// Runs the check, and writes its log and receipt.
async fn attest(client: &Client, arguments: &Attest, open: OpenSandbox) -> Result<AttestOutcome, Failure> {
    let command: Text = bounded("--command", &arguments.command)?;
    if command.as_str().trim().is_empty() {
        return Err(Failure::usage("--command is empty"));
    }
    let outputs = outputs(arguments, client.reporter())?;
    // The receipt names the organism's epoch. Use the newest epoch that a node proves, or else the epoch that this host
    // already knows.
    let client = client.for_call().await?;
    let signer = client.signer_by_genesis().await?;
    let result = check(&client, arguments, command, None, &signer, &outputs.log, open).await?;
    let envelope = signer.sign(client.rosters().scope(), &result.receipt);
    let bytes = envelope.to_canonical();
    outputs.receipt.write(&bytes, Access::Public)?;
    let findings = &result.receipt.verdict_and_findings;
    let exit_code = findings.exit_code;
    let answer = AttestedCommand {
        verdict: findings.verdict.word().to_owned(),
        findings: findings.findings.iter().map(Text::to_string).collect(),
        // Exit codes have only 8 bits.
        exit_code: exit_code.and_then(|it| u32::try_from(it).ok()),
        digest: Digest::of(&bytes).to_string(),
        receipt: arguments.out.display().to_string(),
        log: outputs.log_name.display().to_string(),
        log_digest: findings.log_digest.to_string(),
    };
    Ok(AttestOutcome { answer, failure: result.passed(&outputs.log_name).err() })
}

/// The destinations of receipt and log.
struct Outputs {
    receipt: Destination,
    log: Destination,
    /// The log's path as the user knows it.
    log_name: PathBuf,
}

/// Checks the destinations of receipt and log before anything runs.
fn outputs(arguments: &Attest, reporter: &Reporter) -> Result<Outputs, Failure> {
    let receipt = reporter.destination(&arguments.out)?;
    let log_name = match (&arguments.log, receipt.file()) {
        (Some(log), _) => log.clone(),
        (None, Some(_)) => arguments.out.with_extension("log"),
        (None, None) => {
            let out = arguments.out.display();
            return Err(Failure::usage(format!("{out} is not a regular file, so the log cannot be written beside it"))
                .hint("choose a file for the log with --log"));
        }
    };
    let log = reporter.destination(&log_name)?;
    if log == receipt && !matches!(log, Destination::Stream(_)) {
        return Err(Failure::usage("--out and --log name the same file"));
    }
    Ok(Outputs { receipt, log, log_name })
}

/// Runs the command on the commit, which must contain `landed`, and writes the log. Leaves no process and no checkout
/// behind.
///
/// # Errors
/// [`Failure`] if the command could not run, or if a signal cancelled the check. A command that fails is a result.
pub(crate) async fn check(
    client: &Client,
    arguments: &Attest,
    command: Text,
    landed: Option<&Bytes>,
    signer: &SubjectSigner,
    log_destination: &Destination,
    open: OpenSandbox,
) -> Result<LocalCheckResult, Failure> {
    let reporter = client.reporter();
    let repository = repository(arguments, signer)?;
    let (id, format) = source::commit(&arguments.commit, &arguments.repo, reporter)?;
    source::complete_own_clone(&arguments.repo, &id, reporter)?;
    let children = Children::watch()?;
    let folder = tempfile::tempdir().map_err(|error| failed("make a folder", &error))?;
    let work = folder.path();
    let run = async {
        // The sandbox prepares the line again. This script only names a command that fails inside a pipe.
        let script = PipeCheckingScript::new(&arguments.command, Path::new(""))?;
        let git = checkout::clone_commit(work, &arguments.repo, &id, format, None, reporter)?;
        if let Some(reason) = missing_landing(&git, &id, landed) {
            return Ok(CommandRun::prevented(reason));
        }
        checkout::check_out(&git, &id, format)?;
        // Treat every tag as protected, so that none is left out. The caller has chosen the repository, and may be
        // unable to ask the journal which tags are protected.
        checkout::tags::add(&git, &arguments.repo, &id, |_| true)?;
        let request = SandboxRequest::of(client, work, &arguments.command);
        let sandbox = open(&SandboxRequest { pass_env: &arguments.pass_env, ..request })?;
        execute(arguments, &script, &*sandbox, git.folder()).await
    };
    let run = run.await;
    if let Err(error) = folder.close() {
        reporter.notice(format!("cannot remove the checkout: {error}"));
    }
    children.finish()?;
    let run = run?;
    log_destination.write(&run.log, Access::Public)?;
    let findings = findings(&run, arguments.expect.as_deref());
    let environment = run.environment;
    Ok(LocalCheckResult {
        advice: advice(&run.end, &run.log),
        receipt: receipt(
            arguments,
            command,
            candidate_digest(&repository, &Bytes(id.bytes().to_vec())),
            findings,
            environment,
        ),
    })
}

/// The repository for the receipt. The runner must be enrolled for it.
fn repository(arguments: &Attest, signer: &SubjectSigner) -> Result<Name, Failure> {
    let subject = &signer.subject;
    if subject.actor_kind != ActorKind::Runner {
        let text = format!("{} is enrolled as {}, not as runner", subject.subject_id, subject.actor_kind);
        return Err(Failure::new(ExitCode::Refused, text).hint("configure the key of an enrolled runner"));
    }
    match (&arguments.repository, &subject.scopes[..]) {
        (Some(name), scopes) if scopes.contains(name) => Ok(name.clone()),
        (None, [only]) => Ok(only.clone()),
        (None, []) => Err(signer.no_repository()),
        (Some(name), _) => Err(Failure::new(
            ExitCode::Refused,
            format!("{} is not enrolled for repository {name}", subject.subject_id),
        )
        .hint("use a runner of that repository: redlatch governance lists the subjects")),
        (None, scopes) => {
            let origin = || Git::in_folder(Path::new(&arguments.repo)).line(&["remote", "get-url", "origin"]).ok();
            let found = repository_at(&origin().unwrap_or_default(), &[], scopes)
                .or_else(|| repository_at(&arguments.repo, &[], scopes));
            found
                .cloned()
                .ok_or_else(|| Failure::usage("this runner may use several repositories: choose one with --repository"))
        }
    }
}

/// Runs the command in the sandbox, on a copy of the checkout `tree`.
async fn execute(
    arguments: &Attest,
    script: &PipeCheckingScript,
    sandbox: &dyn Sandbox,
    tree: &Path,
) -> Result<CommandRun, Failure> {
    let time_limit = Duration::from_secs(arguments.time_limit);
    let task = SandboxTask {
        tree,
        command: &arguments.command,
        time_limit,
        cache: CacheUse::None,
        artifacts: None,
        build: None,
    };
    let started_at = world::now_unix_ms();
    let begun = world::Monotonic::now();
    let ended = sandbox.run(task).await?;
    let ended_at = world::now_unix_ms().max(started_at);
    let end = match (ended.status, script.failed_writer(&ended.log)) {
        (Ok(status), Some(writer)) if !status.success() => CommandEnd::FailedInPipe(writer),
        (Ok(status), _) => CommandEnd::Exit(status),
        (Err(_), _) if begun.elapsed() >= time_limit => CommandEnd::TimeLimit(arguments.time_limit),
        (Err(reason), _) => CommandEnd::Stopped(reason),
    };
    Ok(CommandRun { end, started_at, ended_at, environment: ended.environment, log: ended.log })
}

fn findings(run: &CommandRun, expect: Option<&str>) -> GateFindings {
    let has_expected_text = expect.is_none_or(|text| contains(&run.log, text.as_bytes()));
    let has_output = !run.log.trim_ascii().is_empty();
    let CommandVerdict { verdict, finding } = judge(&run.end, has_output, has_expected_text);
    let exit_code = match &run.end {
        CommandEnd::Exit(status) => status.code().and_then(|code| u64::try_from(code).ok()),
        CommandEnd::FailedInPipe(writer) => Some(writer.code.into()),
        CommandEnd::TimeLimit(_) | CommandEnd::Stopped(_) => None,
    };
    GateFindings {
        verdict,
        exit_code,
        started_at_clock: run.started_at,
        ended_at_clock: run.ended_at,
        log_digest: Digest::of(&run.log),
        log_bytes: u64::try_from(run.log.len()).unwrap_or(u64::MAX),
        findings: vec![Text::lossy(&finding)],
        metric: None,
    }
}

/// Advice on how to change the command or its options so that the check may pass. `None` if the way in which the
/// command has ended suggests no such change.
fn advice(end: &CommandEnd, log: &[u8]) -> Option<String> {
    Some(match end {
        CommandEnd::Exit(status) if status.success() && log.trim_ascii().is_empty() => {
            "a command must print something: append && echo ok".to_owned()
        }
        CommandEnd::Exit(_) | CommandEnd::Stopped(_) => return None,
        CommandEnd::FailedInPipe(FailedWriter { command, code }) => {
            let condition = match *code {
                BROKEN_PIPE => "if this command never ends by itself",
                _ => "if this command may fail",
            };
            format!("{condition}, write {{ {command} || true; }} in the pipe")
        }
        CommandEnd::TimeLimit(_) => "allow more seconds with --time-limit".to_owned(),
    })
}

fn contains(bytes: &[u8], expected: &[u8]) -> bool {
    expected.is_empty() || bytes.windows(expected.len()).any(|window| window == expected)
}

struct CommandVerdict {
    verdict: GateVerdict,
    /// A sentence that explains the verdict.
    finding: String,
}

/// A command that succeeds without output, or without the expected text, has checked nothing.
fn judge(end: &CommandEnd, has_output: bool, has_expected_text: bool) -> CommandVerdict {
    let failed = |finding| CommandVerdict { verdict: GateVerdict::Failed, finding };
    let status = match end {
        CommandEnd::TimeLimit(seconds) => {
            return failed(format!("stopped at the time limit of {seconds} s"));
        }
        CommandEnd::FailedInPipe(FailedWriter { command, code }) => {
            return failed(format!("exit code {code} inside a pipe: {command}"));
        }
        CommandEnd::Stopped(reason) => return failed(reason.clone()),
        CommandEnd::Exit(status) => status,
    };
    if let Some(signal) = status.signal() {
        return failed(format!("ended by signal {signal}"));
    }
    let (verdict, finding) = match status.code() {
        Some(0) if !has_output => (GateVerdict::NothingChecked, "exit code 0 and an empty log".into()),
        Some(0) if !has_expected_text => {
            (GateVerdict::NothingChecked, "exit code 0, but the log does not contain the expected text".into())
        }
        Some(0) => (GateVerdict::Passed, "exit code 0".into()),
        code => (GateVerdict::Failed, format!("exit code {}", code.unwrap_or(-1))),
    };
    CommandVerdict { verdict, finding }
}

fn receipt(
    arguments: &Attest,
    command: Text,
    candidate: Digest,
    findings: GateFindings,
    environment: Digest,
) -> GateReceipt {
    let ended_at = findings.ended_at_clock;
    GateReceipt {
        gate_id: arguments.gate_id.clone(),
        spec_version: Text::lossy(&arguments.spec_version),
        harness_fixture_digest: Digest::of(build_id::build_id().as_bytes()),
        environment_digest: environment,
        command,
        verdict_and_findings: findings,
        provider_key_version: arguments.key_version,
        receipt_id: random(),
        release_candidate_digest: candidate,
        artifact_digests: Vec::new(),
        generated_at_clock: world::now_unix_ms().max(ended_at),
        evidence_refs: arguments.evidence_refs.clone(),
        check: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_run_that_checked_something_passes() {
        let exit = |code: i32| CommandEnd::Exit(ExitStatus::from_raw(code << 8));
        let table = [
            (exit(0), true, true, GateVerdict::Passed),
            (exit(0), false, true, GateVerdict::NothingChecked),
            (exit(0), true, false, GateVerdict::NothingChecked),
            (exit(1), true, true, GateVerdict::Failed),
            (exit(127), true, true, GateVerdict::Failed),
            (CommandEnd::Exit(ExitStatus::from_raw(9)), true, true, GateVerdict::Failed),
            (CommandEnd::TimeLimit(1), true, true, GateVerdict::Failed),
        ];
        for (end, wrote, found, expected) in table {
            assert_eq!(judge(&end, wrote, found).verdict, expected, "{end:?} {wrote} {found}");
        }
    }
}
