//! Starts the configured program or asks the configured model, and knows whether this host is ready for that.

mod script;

use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_client::attest::{Sandbox, TaskEnd};
use redlatch_client::mission::DELEGATION_CAPABILITY;
use redlatch_client::secret::Masker;
use redlatch_client::{ExitCode, Failure};
use redlatch_link::file::{self, Access, FileError};
use redlatch_link::text;
use redlatch_link::world::{self, Monotonic};
use redlatch_proto::v1;
use redlatch_service::diagnostics::Condition;
use redlatch_types::limits::MISSION_LISTED_MAX;
use redlatch_types::records::{ReviewV1, RunEnd, Text, WorkTermsV1};
use redlatch_types::{Digest, Name};

use super::failure;
use super::prompt::{Prompt, Role};
use super::reply;
use crate::config::{ProviderConfig, RunnerConfig};
use crate::model::Model;
use crate::sandbox::{Bubblewrap, LiveLog, Program};

/// The variable with the execution id. It marks every process of a run.
pub(super) const EXECUTION_VARIABLE: &str = "REDLATCH_EXECUTION";
/// The exit code for a rate limit: `EX_TEMPFAIL`.
const RATE_LIMITED: i32 = 75;
/// How long no run starts after a rate limit, or after the host was not ready for one.
const FAILURE_PAUSE: Duration = Duration::from_secs(5 * 60);
/// How long `ready_command` may take.
const READY_TIME_LIMIT: Duration = Duration::from_secs(60);
/// How often a host that is not ready is tried again.
const READY_INTERVAL: Duration = Duration::from_secs(10);
/// Longest wait for the brain. The journal gives a run ten minutes beyond its time limit.
const BRAIN_SECONDS_MAX: u64 = 120;
/// How often one question is asked at most. No budget covers these calls.
const ASKS_MAX: usize = 5;
/// How many calls are remembered for that limit.
const ASKS_KEPT: usize = 4_096;
/// Most bytes of a program's answer, patch and new content of Git LFS.
const OUTPUT_BYTES_MAX: u64 = 64 << 20;
/// How much of the end of a log says why a program has failed.
const REASON_BYTES: usize = 600;

/// Why a run has failed.
pub(super) struct Fault(pub(super) RunEnd, pub(super) String);

impl From<Failure> for Fault {
    fn from(failure: Failure) -> Fault {
        Fault(RunEnd::ProgramFailed, failure.text)
    }
}

/// What a program that has succeeded leaves.
pub(super) struct Output {
    pub(super) reply: Vec<u8>,
    pub(super) patch: Vec<u8>,
    /// The new content of Git LFS files. The patch has their pointers.
    pub(super) lfs_contents: Vec<Vec<u8>>,
    /// Finds the keys that the program had.
    pub(super) masker: Masker,
}

/// A checked section `[worker]` or `[reviewer]`.
pub struct ProviderSetup {
    role: Role,
    config: ProviderConfig,
    model: Option<Model>,
}

impl ProviderSetup {
    /// `None` for a runner of checks.
    pub fn of(config: &RunnerConfig) -> Result<Option<ProviderSetup>, Failure> {
        let usage = |text: &str| Err(Failure::new(ExitCode::Usage, text));
        let (role, mut config) = match (&config.worker, &config.reviewer) {
            (None, None) => return Ok(None),
            (Some(it), None) => (Role::Worker, it.clone()),
            (None, Some(it)) => (Role::Reviewer, it.clone()),
            (Some(_), Some(_)) => {
                return usage("[worker] and [reviewer] need two processes, each with its own key");
            }
        };
        let section: &str = role.into();
        match (config.command.trim(), &config.model) {
            (_, Some(_)) if role == Role::Worker => {
                return usage("a model cannot edit files: set `worker.command`");
            }
            ("", None) => return usage(&format!("`{section}.command` is not set")),
            ("", Some(_)) | (_, None) => {}
            (_, Some(_)) => {
                return usage("set `reviewer.command` or [reviewer.model], and not both");
            }
        }
        let model = config.model.as_ref().map(Model::new).transpose()?;
        config.hosts.extend(model.iter().map(Model::host));
        config.capabilities.extend(config.accepts_delegation.then(|| DELEGATION_CAPABILITY.to_owned()));
        for (key, names) in [("hosts", &mut config.hosts), ("capabilities", &mut config.capabilities)] {
            names.iter_mut().for_each(|it| it.make_ascii_lowercase());
            if let Some((name, error)) = names.iter().find_map(|it| Some((it, Name::new(it).err()?))) {
                return usage(&format!("`{section}.{key}` has {name:?}: {error}"));
            } else if names.len() > MISSION_LISTED_MAX {
                return usage(&format!("`{section}.{key}` has more than {MISSION_LISTED_MAX} entries"));
            }
        }
        if config.idle_seconds == 0 {
            return usage(&format!("`{section}.idle_seconds` must be at least 1"));
        }
        if config.brain_seconds > BRAIN_SECONDS_MAX {
            return usage(&format!("`{section}.brain_seconds` must be at most {BRAIN_SECONDS_MAX}"));
        }
        let setup = ProviderSetup { role, config, model };
        setup.keys()?;
        Ok(Some(setup))
    }

    /// Whether the program needs the host's network.
    pub fn needs_network(&self) -> bool {
        self.model.is_none() && !self.config.hosts.is_empty()
    }

    /// Read for each program, so that a new key needs no restart.
    fn keys(&self) -> Result<BTreeMap<String, String>, Failure> {
        let mut keys = BTreeMap::new();
        for (variable, path) in &self.config.key_files {
            let bytes = file::read_private(path)?;
            let key = text::decode(&bytes).map(|it| it.trim().to_owned()).unwrap_or_default();
            if key.is_empty() || key.contains(char::is_control) {
                return Err(Failure::new(ExitCode::Usage, format!("{} must have the key on one line", path.display())));
            }
            keys.insert(variable.clone(), key);
        }
        Ok(keys)
    }
}

/// The program or model of one service.
pub struct Provider {
    setup: ProviderSetup,
    sandbox: Bubblewrap,
    readiness: Condition,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    unready: Option<String>,
    /// No run starts before, so that a short outage does not use up all attempts.
    paused_until: Option<Monotonic>,
    log: Option<(Digest, Arc<LiveLog>)>,
    /// The question of each recent call, the latest first. Several questions can be open at a time.
    asked: VecDeque<Digest>,
}

impl State {
    fn has_tries(&self, id: Digest) -> bool {
        self.asked.iter().filter(|it| **it == id).count() < ASKS_MAX
    }

    fn count_try(&mut self, id: Digest) {
        self.asked.push_front(id);
        self.asked.truncate(ASKS_KEPT);
    }
}

impl Provider {
    /// Tries whether the host is ready. A host that is not ready still announces itself, with the reason.
    pub async fn start(setup: ProviderSetup, sandbox: Bubblewrap, readiness: Condition) -> Provider {
        let state = Mutex::default();
        let provider = Provider { setup, sandbox, readiness, state };
        if let Err(failure) = provider.check_ready().await {
            tracing::warn!(%failure, "this host is not ready");
        }
        provider
    }

    /// Tries again while the host is not ready. Never returns.
    pub async fn watch_readiness(&self) {
        loop {
            world::sleep(READY_INTERVAL).await;
            let is_unready = self.state().unready.is_some();
            if is_unready && self.check_ready().await.is_ok() {
                tracing::info!("this host is ready");
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn sandbox(&self) -> &Bubblewrap {
        &self.sandbox
    }

    /// The folder for checkouts.
    pub(super) fn folder(&self) -> &Path {
        self.sandbox.folder()
    }

    /// How long a run waits for the brain.
    pub(super) fn brain_wait(&self) -> Duration {
        Duration::from_secs(self.setup.config.brain_seconds)
    }

    pub(super) fn announcement(&self) -> v1::Announcement {
        let (config, state) = (&self.setup.config, self.state());
        v1::Announcement {
            role: <&str>::from(self.setup.role).to_owned(),
            provider: Text::lossy(&config.provider).to_string(),
            capabilities: config.capabilities.clone(),
            hosts: config.hosts.clone(),
            priority: config.priority,
            is_confined: false,
            is_priced: false,
            unready: state.unready.clone().unwrap_or_default(),
            log: state.log.as_ref().map(|(id, log)| {
                let (offset, end) = log.end();
                v1::LiveLog { id: id.0.to_vec(), offset, end }
            }),
        }
    }

    /// The log that `mission watch` shows. It goes on through all tries of one review.
    fn live_log(&self, id: Digest) -> Arc<LiveLog> {
        let log = &mut self.state().log;
        log.take_if(|(it, _)| *it != id);
        Arc::clone(&log.get_or_insert_with(|| (id, Arc::default())).1)
    }

    /// Adds a line to that log, unless it only repeats the last one.
    pub(super) fn show(&self, id: Digest, line: &str) {
        let log = self.live_log(id);
        if !log.end().1.ends_with(line.as_bytes()) {
            log.add(line.as_bytes());
        }
    }

    /// Refuses to show code to a host that persons have not confirmed.
    pub(super) fn check_hosts(&self, confirmed: &[Name]) -> Result<(), Failure> {
        let other = self.setup.config.hosts.iter().find(|host| confirmed.iter().all(|it| it.as_str() != *host));
        other.map_or(Ok(()), |it| Err(failure(format!("persons have not confirmed the provider's host {it}"))))
    }

    pub(super) fn check_reviewer(&self) -> Result<(), Failure> {
        match self.setup.role {
            Role::Reviewer => Ok(()),
            _ => Err(failure("this service is no reviewer")),
        }
    }

    /// Checks that this host can do the work now. Waits if the provider has just refused a run.
    pub(super) async fn admit_work(&self, terms: &WorkTermsV1, is_delegated: bool) -> Result<(), Failure> {
        let config = &self.setup.config;
        if self.setup.role != Role::Worker {
            return Err(failure("this service is no worker"));
        } else if is_delegated && !config.accepts_delegation {
            return Err(failure(
                "no person has confirmed a delegated task, and `worker.accepts_delegation` is not set",
            ));
        } else if let Some(missing) =
            terms.capabilities.iter().find(|it| !config.capabilities.contains(&it.to_string()))
        {
            return Err(failure(format!("the provider lacks the capability {missing}")));
        }
        self.check_hosts(&terms.hosts)?;
        let paused_until = self.state().paused_until;
        if let Some(until) = paused_until {
            world::sleep(until.since(Monotonic::now())).await;
        }
        let pause = |_: &Failure| self.state().paused_until = Some(Monotonic::now().plus(FAILURE_PAUSE));
        self.check_ready().await.inspect_err(pause)
    }

    async fn check_ready(&self) -> Result<(), Failure> {
        let tried = self.try_host().await;
        let unready = tried.as_ref().err().map(|it| Text::lossy(&it.text).to_string());
        match &unready {
            Some(reason) => self.readiness.unmet(reason.clone()),
            None => self.readiness.met(),
        }
        self.state().unready = unready;
        tried
    }

    async fn try_host(&self) -> Result<(), Failure> {
        let folder = tempfile::tempdir_in(self.folder()).map_err(FileError::io("write", self.folder()))?;
        let tree = folder.path().join("tree");
        fs::create_dir(&tree).map_err(FileError::io("create", &tree))?;
        let script = format!("git --version >/dev/null || exit\n{}", self.setup.config.ready_command);
        let end = self.sandbox.run_program(self.program(&tree, &script, READY_TIME_LIMIT)?).await?;
        self.check_end(&end).map_err(|Fault(_, reason)| failure(format!("`ready_command`: {reason}")))
    }

    fn program(&self, tree: &Path, script: &str, time_limit: Duration) -> Result<Program, Failure> {
        let variables = self.setup.keys()?;
        Ok(Program {
            masker: Masker::new(variables.values().map(String::as_str)),
            variables,
            idle_limit: Duration::from_secs(self.setup.config.idle_seconds),
            ..Program::new(tree, script, time_limit)
        })
    }

    /// Runs the program in a copy of `tree`. Returns its log, and what it has left.
    pub(super) async fn run(
        &self,
        id: Digest,
        tree: &Path,
        prompt: &Prompt<'_>,
        seconds: u64,
    ) -> Result<(Vec<u8>, Result<Output, Fault>), Failure> {
        let (own, output) = (tree.join(".git/redlatch"), tree.with_file_name("output"));
        let packet = serde_json::to_vec(prompt).map_err(|error| failure(error.to_string()))?;
        fs::create_dir(&own).map_err(FileError::io("create", &own))?;
        file::create_file(&own.join("prompt.md"), prompt.text().as_bytes(), Access::Private)?;
        file::create_file(&own.join("packet.json"), &packet, Access::Private)?;
        file::create_file(&output, b"", Access::Private)?;

        let mut program = self.program(tree, script::SCRIPT, Duration::from_secs(seconds))?;
        let variables = [
            (EXECUTION_VARIABLE, id.to_string()),
            ("REDLATCH_COMMAND", self.setup.config.command.clone()),
            ("REDLATCH_ROLE", <&str>::from(prompt.role).to_owned()),
            ("REDLATCH_BASE", prompt.base.clone()),
            ("REDLATCH_COMMIT", prompt.commit.clone()),
        ];
        program.variables.extend(variables.map(|(name, value)| (name.to_owned(), value)));
        program.output = Some(output.clone());
        program.artifacts = prompt.artifacts.cloned();
        // Only a run has a live log. That of a member would show its sealed answer.
        if matches!(prompt.role, Role::Worker | Role::Reviewer) {
            program.live = self.live_log(id);
        }
        let masker = program.masker.clone();
        let end = self.sandbox.run_program(program).await?;
        let left = self.check_end(&end).and_then(|()| Ok(read_output(&output, masker)?));
        Ok(([prompt.log_head().into_bytes(), end.log].concat(), left))
    }

    fn check_end(&self, end: &TaskEnd) -> Result<(), Fault> {
        let status = end.status.clone().map_err(|limit| Fault(RunEnd::NoProgress, limit))?;
        if status.success() {
            return Ok(());
        }
        let last = String::from_utf8_lossy(&end.log[end.log.len().saturating_sub(REASON_BYTES)..]);
        let reason = format!("the program has ended with {status}. {last}").trim_end().to_owned();
        let mut texts = self.setup.config.rate_limit_texts.iter().filter(|it| !it.is_empty());
        if status.code() == Some(RATE_LIMITED) || texts.any(|it| last.to_lowercase().contains(&it.to_lowercase())) {
            self.state().paused_until = Some(Monotonic::now().plus(FAILURE_PAUSE));
            return Err(Fault(RunEnd::RateLimited, reason));
        }
        Err(Fault(RunEnd::ProgramFailed, reason))
    }

    /// Refuses a question that has had all its tries.
    pub(super) fn check_tries(&self, id: Digest) -> Result<(), Failure> {
        if !self.state().has_tries(id) {
            return Err(failure(format!("no verdict after {ASKS_MAX} tries"))
                .hint("repair the provider, and restart this service"));
        }
        Ok(())
    }

    /// The verdict of the model or program. Any failure is no verdict, and never an approval.
    pub(super) async fn ask(
        &self,
        id: Digest,
        tree: &Path,
        prompt: &Prompt<'_>,
        seconds: u64,
    ) -> Result<ReviewV1, Failure> {
        self.check_tries(id)?;
        self.state().count_try(id);
        if let Some(model) = &self.setup.model {
            let answer = model.ask(&prompt.instructions(), &prompt.data()).await;
            return reply::review(&answer.map_err(failure)?, b"");
        }
        let (log, output) = self.run(id, tree, prompt, seconds).await?;
        reply::review(&output.map_err(|Fault(_, reason)| failure(reason))?.reply, &log)
    }
}

fn read_output(path: &Path, masker: Masker) -> Result<Output, Failure> {
    if fs::metadata(path).is_ok_and(|it| it.len() > OUTPUT_BYTES_MAX) {
        return Err(failure(format!("the change has more than {OUTPUT_BYTES_MAX} bytes, with its content of Git LFS")));
    }
    let bytes = file::read_at_most(path, OUTPUT_BYTES_MAX)?;
    let parts = script::split(&bytes).ok_or_else(|| failure("the content of a Git LFS file is incomplete"))?;
    Ok(Output {
        reply: masker.masked(parts.reply),
        patch: parts.patch.to_vec(),
        lfs_contents: parts.lfs_contents,
        masker,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_questions_that_fail_in_turn_each_get_their_tries_once() {
        let mut state = State::default();
        let questions = [Digest([1; 32]), Digest([2; 32])];
        for id in questions.repeat(ASKS_MAX) {
            assert!(state.has_tries(id));
            state.count_try(id);
        }
        assert_eq!(questions.map(|it| state.has_tries(it)), [false; 2]);
    }
}
