//! Starts the configured program of a worker or reviewer in the sandbox, or asks the configured model.
//!
//! This file also tracks whether this host is ready for that, pauses after failures, and limits the tries for each
//! verdict.

mod install;
mod ready;
mod script;
mod section;

use std::collections::VecDeque;
use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_base::file::{self, Access, FileError};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::attest::{Sandbox, TaskEnd};
use redlatch_client::duty::Assignment;
use redlatch_client::secret::Masker;
use redlatch_client::{Failure, logs};
use redlatch_proto::v1;
use redlatch_service::diagnostics::Condition;
use redlatch_types::endpoint::as_typed;
use redlatch_types::limits::VERDICT_TRIES_MAX;
use redlatch_types::records::{ReviewAnswer, RunEnd, StepAccess, Text, WorkTerms};
use redlatch_types::{Digest, MissionNumber, Name};

use super::failure;
use super::permit::ProgramPermit;
use super::prompt::{Prompt, PromptRole};
use super::reply;
use crate::proxy::{Proxy, TokenAllowance, UsageMeter};
use crate::sandbox::{Bubblewrap, END_FILE, LiveLog, SandboxProgram};
use install::SetupOutcome;
pub use section::ProviderSettings;

/// The environment variable with the run's id. Every process of the run has it, so the cleanup can find leftovers.
pub(super) const EXECUTION_VARIABLE: &str = "REDLATCH_EXECUTION";
/// The exit code for a rate limit: `EX_TEMPFAIL`.
const RATE_LIMITED: i32 = 75;
/// How long no run starts after a rate limit, or after the host was not ready for one.
const FAILURE_PAUSE: Duration = Duration::from_secs(5 * 60);
/// How long `ready_command` may take.
const READY_TIME_LIMIT: Duration = Duration::from_secs(60);
/// How often a host that is not ready is tried again.
const READY_INTERVAL: Duration = Duration::from_secs(10);
/// The pause after the first quick failure. Each further one is four times as long, up to [`FAILURE_PAUSE`].
const FIRST_PAUSE: Duration = Duration::from_secs(5);
/// How many recent tries are remembered, to limit the tries for each verdict.
const TRIES_KEPT: usize = 4_096;
/// Most bytes of a program's answer, patch and new content of Git LFS.
const OUTPUT_BYTES_MAX: u64 = 64 << 20;
/// How many bytes from the end of its log are quoted as the reason why a program has failed.
const REASON_BYTES: usize = 600;

/// Why a run has failed.
pub(super) struct RunFault {
    /// For the journal.
    pub(super) end: RunEnd,
    /// For people.
    pub(super) reason: String,
}

impl From<Failure> for RunFault {
    fn from(failure: Failure) -> RunFault {
        RunFault { end: RunEnd::ProgramFailed, reason: failure.text }
    }
}

/// The output of a program that has succeeded, or of a worker's program that has run out of budget.
pub(super) struct ProviderOutput {
    pub(super) reply: Vec<u8>,
    pub(super) patch: Vec<u8>,
    /// The new content of Git LFS files. The patch has their pointers.
    pub(super) lfs_contents: Vec<Vec<u8>>,
    /// Finds the keys that the program had.
    pub(super) masker: Masker,
}

/// A program that has started and ended.
pub(super) struct ProgramRun {
    pub(super) log: Vec<u8>,
    pub(super) output: Result<ProviderOutput, RunFault>,
}

/// Who has given a review.
pub(super) struct ModelNames {
    pub(super) provider: Text,
    pub(super) model: Text,
}

/// The program or model of one service.
pub struct Provider {
    settings: ProviderSettings,
    sandbox: Bubblewrap,
    readiness: Condition,
    state: Mutex<ProviderState>,
}

#[derive(Default)]
struct ProviderState {
    /// Why this host is not ready. `None` if it is ready.
    unready: Option<String>,
    /// No run starts before this time, so that a short outage does not use up all attempts.
    paused_until: Option<Monotonic>,
    /// The meter of the last program that has run for a mission.
    last_meter: Option<Arc<UsageMeter>>,
    duty_log: Option<DutyLog>,
    /// The id of the wanted verdict for each recent try, the latest first. Several verdicts can be open at a time.
    recent_tries: VecDeque<Digest>,
    retry_scope: Option<RetryScope>,
    quick_failures: Option<QuickFailures>,
}

struct DutyLog {
    duty_id: Digest,
    log: Arc<LiveLog>,
}

/// The work on one mission until a founder's next answer. Each scope starts with fresh tries and without a pause.
#[derive(Clone, Copy, PartialEq, Eq)]
struct RetryScope {
    mission: MissionNumber,
    /// The number of the mission's last extra step. It is not a git branch.
    last_branch: u64,
}

/// The runs that have failed quickly, one after the other.
#[derive(Clone, Copy)]
struct QuickFailures {
    count: u64,
    last_at: Monotonic,
}

/// The pause after so many failures in a row.
fn pause_after(failures: u64) -> Duration {
    (0..failures).fold(Duration::ZERO, |pause, _| (pause * 4).clamp(FIRST_PAUSE, FAILURE_PAUSE))
}

impl ProviderState {
    fn tries(&self, id: Digest) -> u64 {
        self.recent_tries.iter().filter(|it| **it == id).count() as u64
    }

    fn has_tries(&self, id: Digest) -> bool {
        self.tries(id) < VERDICT_TRIES_MAX
    }

    /// Updates the count of quick failures. `failed_after` is how long the program has run, if the run has failed.
    fn count_run(&mut self, failed_after: Option<Duration>, now: Monotonic) {
        let before = self.quick_failures.map_or(0, |it| it.count);
        let has_failed_quickly = failed_after.is_some_and(|it| it < FAILURE_PAUSE);
        self.quick_failures =
            if has_failed_quickly { Some(QuickFailures { count: before + 1, last_at: now }) } else { None };
    }

    /// How long the next run must still wait.
    fn pause(&self, now: Monotonic) -> Duration {
        let after_failures = self.quick_failures.map(|failures| failures.last_at.plus(pause_after(failures.count)));
        self.paused_until.max(after_failures).map_or(Duration::ZERO, |it| it.since(now))
    }

    fn count_try(&mut self, id: Digest) {
        self.recent_tries.push_front(id);
        self.recent_tries.truncate(TRIES_KEPT);
    }
}

impl Provider {
    /// Creates the provider, and tests whether the host is ready. A host that is not ready still announces itself, with
    /// the reason.
    pub async fn start(settings: ProviderSettings, sandbox: Bubblewrap, readiness: Condition) -> Provider {
        let state = Mutex::default();
        let provider = Provider { settings, sandbox, readiness, state };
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

    fn state(&self) -> MutexGuard<'_, ProviderState> {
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
        Duration::from_secs(self.settings.config.brain_seconds)
    }

    pub(super) fn announcement(&self) -> v1::Announcement {
        let config = &self.settings.config;
        let state = self.state();
        v1::Announcement {
            role: <&str>::from(self.settings.role).to_owned(),
            provider: Text::lossy(&config.provider).to_string(),
            capabilities: config.capabilities.clone(),
            hosts: config.hosts.clone(),
            priority: config.priority,
            is_confined: self.is_confined(),
            is_priced: self.is_priced(),
            unready: state.unready.clone().unwrap_or_default(),
            log: state.duty_log.as_ref().map(|DutyLog { duty_id, log }| {
                let tail = log.tail();
                v1::LiveLog { id: duty_id.0.to_vec(), offset: tail.dropped_bytes, end: tail.bytes }
            }),
        }
    }

    /// The log that `mission watch` shows for the duty `id`. All tries of one review share it. Another id starts a new
    /// log.
    fn live_log(&self, id: Digest) -> Arc<LiveLog> {
        let duty_log = &mut self.state().duty_log;
        duty_log.take_if(|it| it.duty_id != id);
        Arc::clone(&duty_log.get_or_insert_with(|| DutyLog { duty_id: id, log: Arc::default() }).log)
    }

    /// Adds a line to the log of the duty `id`, unless it only repeats the last one.
    pub(super) fn add_to_live_log(&self, id: Digest, line: &str) {
        let log = self.live_log(id);
        if !log.tail().bytes.ends_with(line.as_bytes()) {
            log.add(line.as_bytes());
        }
    }

    /// Refuses to show code to a host that persons have not confirmed.
    pub(super) fn check_hosts(&self, confirmed: &[Name]) -> Result<(), Failure> {
        let other = self.settings.config.hosts.iter().find(|host| confirmed.iter().all(|it| it.as_str() != *host));
        other.map_or(Ok(()), |host| Err(failure(format!("persons have not confirmed the provider's host {host}"))))
    }

    /// Whether the provider can reach only permitted hosts. A model is always confined, because no program runs for it.
    fn is_confined(&self) -> bool {
        self.settings.model.is_some() || self.sandbox.is_confined()
    }

    fn is_priced(&self) -> bool {
        !self.settings.config.prices.is_empty()
    }

    /// The limit in tokens, or `None` if there is no limit.
    pub(super) fn tokens_max(&self) -> Option<u64> {
        self.settings.tokens_max()
    }

    /// Creates the permit for a duty. Persons have confirmed the mission on the basis of what this service announced:
    /// that it reaches only confirmed hosts, or that its calls are priced. Fails if the configuration does not match
    /// that.
    pub(super) fn permit(
        &self,
        assignment: &Arc<Assignment>,
        access: &StepAccess,
        allowance: Option<TokenAllowance>,
    ) -> Result<ProgramPermit, Failure> {
        let subject = assignment.subject();
        if access.confined.contains(subject) && !self.is_confined() {
            return Err(failure("persons have confirmed only some hosts: set `api` or `proxy = true`"));
        } else if access.priced.contains(subject) && !self.is_priced() {
            return Err(failure("persons have confirmed calls within the budget: set `prices`"));
        }
        let permit = ProgramPermit::new(assignment, access, allowance);
        self.state().last_meter = Some(Arc::clone(&permit.meter));
        Ok(permit)
    }

    /// Forgets tries and pauses if the assignment belongs to another `RetryScope`.
    pub(super) fn enter_retry_scope(&self, assignment: &Assignment) {
        let mut state = self.state();
        let scope = RetryScope { mission: assignment.facts.number, last_branch: assignment.facts.state.last_branch };
        if state.retry_scope.replace(scope) != Some(scope) {
            state.quick_failures = None;
            state.paused_until = None;
            state.recent_tries.retain(|it| *it != assignment.id);
        }
    }

    /// Makes the next run wait if this one has failed quickly, even if the provider has reported no rate limit.
    pub(super) fn count_run(&self, failed_after: Option<Duration>) {
        self.state().count_run(failed_after, Monotonic::now());
    }

    pub(super) fn check_reviewer(&self) -> Result<(), Failure> {
        match self.settings.role {
            PromptRole::Reviewer => Ok(()),
            _ => Err(failure("this service is no reviewer")),
        }
    }

    fn check_capabilities(&self, needed: &[Name]) -> Result<(), Failure> {
        let missing =
            needed.iter().find(|capability| !self.settings.config.capabilities.contains(&capability.to_string()));
        missing.map_or(Ok(()), |capability| Err(failure(format!("the provider lacks the capability {capability}"))))
    }

    /// Refuses work that the configuration does not fit.
    fn check_work(&self, terms: &WorkTerms, is_delegated: bool) -> Result<(), Failure> {
        let config = &self.settings.config;
        if self.settings.role != PromptRole::Worker {
            return Err(failure("this service is no worker"));
        } else if is_delegated && !config.accepts_delegation {
            return Err(failure(
                "no person has confirmed a delegated task, and `worker.accepts_delegation` is not set",
            ));
        }
        self.check_capabilities(&terms.capabilities)?;
        self.check_hosts(&terms.hosts)
    }

    /// Waits if the last run has failed.
    pub(super) async fn wait_after_failure(&self, id: Digest) {
        let wait = self.state().pause(Monotonic::now());
        if !wait.is_zero() {
            self.add_to_live_log(
                id,
                &format!("redlatch: the last run has failed, so this one waits {:.0} s\n", wait.as_secs_f32()),
            );
            world::sleep(wait).await;
        }
    }

    /// Reports the cost of the last program, if a cancelled job has not done that yet.
    pub(super) async fn settle_last_meter(&self) {
        let meter = self.state().last_meter.take();
        if let Some(meter) = meter {
            meter.settle().await;
        }
    }

    /// Checks that this host can do the work now.
    pub(super) async fn admit_work(&self, terms: &WorkTerms, is_delegated: bool) -> Result<(), Failure> {
        self.check_work(terms, is_delegated)?;
        let pause = |_: &Failure| self.state().paused_until = Some(Monotonic::now().plus(FAILURE_PAUSE));
        self.check_ready().await.inspect_err(pause)
    }

    /// Tests whether the host is ready, and records the result for the announcement and the readiness endpoint.
    async fn check_ready(&self) -> Result<(), Failure> {
        let tried = self.run_ready_command().await;
        let unready = tried.as_ref().err().map(|it| Text::lossy(&it.text).to_string());
        match &unready {
            Some(reason) => self.readiness.unmet(reason.clone()),
            None => self.readiness.met(),
        }
        self.state().unready = unready;
        tried
    }

    async fn run_ready_command(&self) -> Result<(), Failure> {
        let folder = tempfile::tempdir_in(self.folder()).map_err(FileError::io("write", self.folder()))?;
        let tree = folder.path().join("tree");
        fs::create_dir(&tree).map_err(FileError::io("create", &tree))?;
        let permit = ProgramPermit::outside_mission(None);
        let script = format!("git --version >/dev/null || exit\n{}", self.settings.config.ready_command);
        let end = self.sandbox.run_program(self.program(&tree, &script, READY_TIME_LIMIT, &permit)?).await?;
        self.check_end(&end).map_err(|RunFault { reason, .. }| failure(format!("`ready_command`: {reason}")))
    }

    /// The proxy for one program. It permits the hosts of this service and of the step, but not the hosts of the step's
    /// other services. `None` if the sandbox has the host's network, or if the program needs no proxy.
    fn proxy(&self, permit: &ProgramPermit) -> Option<Arc<Proxy>> {
        let own_hosts = Vec::from_iter(self.settings.config.hosts.iter().filter_map(|it| Name::new(it).ok()));
        let hosts = [as_typed(&own_hosts), as_typed(&permit.access.hosts)].concat();
        let proxy = Proxy {
            upstream: self.settings.upstream.clone(),
            has_fetch_tools: permit.access.has_fetch_tools,
            meter: Arc::clone(&permit.meter),
            ..Proxy::new(hosts.iter().map(String::as_str), self.sandbox.dialer())
        };
        let is_wanted = self.settings.needs_proxy() || !proxy.hosts.is_empty();
        (self.sandbox.is_confined() && is_wanted).then(|| Arc::new(proxy))
    }

    fn program(
        &self,
        tree: &Path,
        script: &str,
        time_limit: Duration,
        permit: &ProgramPermit,
    ) -> Result<SandboxProgram, Failure> {
        if let Some(upstream) = &self.settings.upstream {
            // Fails before the program starts if the proxy cannot read its key.
            upstream.key().map_err(failure)?;
        }
        let variables = self.settings.keys()?;
        Ok(SandboxProgram {
            masker: Masker::new(variables.values().map(String::as_str)),
            variables,
            proxy: self.proxy(permit),
            idle_limit: Duration::from_secs(self.settings.config.idle_seconds),
            ..SandboxProgram::new(tree, script, time_limit)
        })
    }

    /// Runs the program in a copy of `tree`. An error means that the program could not be run at all.
    pub(super) async fn run(
        &self,
        id: Digest,
        tree: &Path,
        prompt: &Prompt<'_>,
        seconds: u64,
        permit: &ProgramPermit,
        installed: &SetupOutcome,
    ) -> Result<ProgramRun, Failure> {
        let input_folder = tree.join(".git/redlatch");
        let output = tree.with_file_name("output");
        let packet = serde_json::to_vec(prompt).map_err(|error| failure(error.to_string()))?;
        fs::create_dir(&input_folder).map_err(FileError::io("create", &input_folder))?;
        file::create_file(&input_folder.join("prompt.md"), prompt.text().as_bytes(), Access::Private)?;
        file::create_file(&input_folder.join("packet.json"), &packet, Access::Private)?;
        file::create_file(&output, b"", Access::Private)?;

        let mut program = self.program(tree, script::SCRIPT, Duration::from_secs(seconds), permit)?;
        let variables = [
            (EXECUTION_VARIABLE, id.to_string()),
            ("REDLATCH_COMMAND", self.settings.config.command.clone()),
            ("REDLATCH_SETUP", prompt.packet.seat.setup.clone()),
            ("REDLATCH_ROLE", <&str>::from(prompt.role).to_owned()),
            ("REDLATCH_BASE", prompt.base.clone()),
            ("REDLATCH_COMMIT", prompt.commit.clone()),
        ];
        program.variables.extend(variables.map(|(name, value)| (name.to_owned(), value)));
        program.output = Some(output.clone());
        program.artifacts = prompt.artifacts.cloned();
        installed.add_to(&mut program);
        // Only a worker and the reviewer of a run have a live log. A panel member's log would reveal its sealed answer.
        if matches!(prompt.role, PromptRole::Worker | PromptRole::Reviewer) {
            program.live = self.live_log(id);
        }
        // If a limit ends a worker's program, the script must still write the change. So let the script end the
        // program, once the file in `REDLATCH_END` exists.
        if prompt.role == PromptRole::Worker && self.settings.upstream.is_some() {
            program.variables.insert("REDLATCH_END".to_owned(), format!("/source/{END_FILE}"));
            program.ends_on_request = true;
        }
        let masker = program.masker.clone();
        let end = self.sandbox.run_program(program).await?;
        // If the proxy refuses a call, the program may print only the HTTP status. So add the proxy's last note to the
        // reason of a failure.
        let note = String::from_utf8_lossy(&masker.masked(permit.meter.notes().pop().unwrap_or_default().as_bytes()))
            .into_owned();
        let explained = |RunFault { end, reason: text }| {
            if text.contains(note.trim_end()) {
                RunFault { end, reason: text }
            } else {
                RunFault { end, reason: format!("{note}{text}") }
            }
        };
        // A worker that has run out of budget or tokens has an output, whatever its exit code is.
        let is_unfinished =
            prompt.role == PromptRole::Worker && permit.exhausted_limit().is_some() && end.status.is_ok();
        let ended = if is_unfinished { Ok(()) } else { self.check_end(&end).map_err(explained) };
        let result = ended.and_then(|()| Ok(read_output(&output, masker)?));
        let log = [(prompt.log_preamble() + &installed.log).into_bytes(), end.log].concat();
        Ok(ProgramRun { log, output: result })
    }

    /// Fails unless the program has exited successfully. The fault quotes the end of the log. After a rate limit, this
    /// also pauses the next run.
    fn check_end(&self, end: &TaskEnd) -> Result<(), RunFault> {
        let status = end.status.clone().map_err(|limit| RunFault { end: RunEnd::NoProgress, reason: limit })?;
        if status.success() {
            return Ok(());
        }
        // `logs::readable_lines` turns the program's JSON events into sentences, and joins messages that came in parts. That can
        // reassemble a key, so mask the keys again.
        let steps = logs::readable_lines(&String::from_utf8_lossy(&end.log)).join("\n");
        let steps = Masker::new(self.settings.keys()?.values().map(String::as_str)).masked(steps.as_bytes());
        let last = String::from_utf8_lossy(&steps[steps.len().saturating_sub(REASON_BYTES)..]);
        let reason = format!("the program has ended with {status}. {last}").trim_end().to_owned();
        // Also search the log's whole last line for a rate limit. In a line of JSON, statistics can follow the
        // provider's error, and push it out of `last`.
        let line = end.log.trim_ascii_end().rsplit(|it| *it == b'\n').next().unwrap_or_default();
        let searched = format!("{last}\n{}", String::from_utf8_lossy(line)).to_lowercase();
        let mut texts = self.settings.config.rate_limit_texts.iter().filter(|it| !it.is_empty());
        if status.code() == Some(RATE_LIMITED) || texts.any(|text| searched.contains(&text.to_lowercase())) {
            self.state().paused_until = Some(Monotonic::now().plus(FAILURE_PAUSE));
            return Err(RunFault { end: RunEnd::RateLimited, reason });
        }
        Err(RunFault { end: RunEnd::ProgramFailed, reason })
    }

    /// Fails if the verdict `id` has had all its tries.
    pub(super) fn check_tries(&self, id: Digest) -> Result<(), Failure> {
        if !self.state().has_tries(id) {
            return Err(failure(format!("no verdict after {VERDICT_TRIES_MAX} tries"))
                .hint("repair the provider, and restart this service"));
        }
        Ok(())
    }

    /// The verdict of the model or program. Every failure is an error, and is never turned into an approval.
    pub(super) async fn ask(
        &self,
        id: Digest,
        tree: &Path,
        prompt: &Prompt<'_>,
        seconds: u64,
        permit: &ProgramPermit,
    ) -> Result<ReviewAnswer, Failure> {
        self.check_capabilities(&prompt.packet.seat.capabilities)?;
        self.check_tries(id)?;
        // Pause longer with each failed try. Subtract one try, because the job loop has already paused after the last
        // one.
        let tries = self.state().tries(id);
        world::sleep(pause_after(tries.saturating_sub(1))).await;
        self.state().count_try(id);
        let mut review = if let Some(model) = &self.settings.model {
            let price = self.settings.model_price()?;
            let answer = model.ask_metered(&prompt.instructions(), &prompt.data(), &permit.meter, price).await;
            reply::review(&answer.map_err(failure)?, b"")?
        } else {
            let ProgramRun { log, output } =
                self.run(id, tree, prompt, seconds, permit, &SetupOutcome::default()).await?;
            reply::review(&output.map_err(|RunFault { reason, .. }| failure(reason))?.reply, &log)?
        };
        if prompt.threats.is_empty() {
            review.release = None;
        }
        Ok(review)
    }

    /// Fails if the review would be unable to name its provider and model. Call this before any paid call. With `api`,
    /// the model need not be configured, because the proxy sees its name.
    pub(super) fn check_names(&self, permit: &ProgramPermit) -> Result<(), Failure> {
        let names = self.model_names(permit);
        let is_set = |name: &Text| !name.as_str().trim().is_empty();
        if is_set(&names.provider) && (is_set(&names.model) || self.settings.upstream.is_some()) {
            Ok(())
        } else {
            Err(failure("this review must name its model: set `reviewer.provider` and `reviewer.model_name`"))
        }
    }

    /// The names of the provider, and of the model that has answered under this permit. The models that the proxy has
    /// seen take precedence over the configured name.
    pub(super) fn model_names(&self, permit: &ProgramPermit) -> ModelNames {
        let config = &self.settings.config;
        let called = permit.meter.models().join(", ");
        let configured = config.model.as_ref().map_or(&config.model_name, |it| &it.model);
        let model = if called.is_empty() { configured } else { &called };
        ModelNames { provider: Text::lossy(&config.provider), model: Text::lossy(model) }
    }
}

fn read_output(path: &Path, masker: Masker) -> Result<ProviderOutput, Failure> {
    if fs::metadata(path).is_ok_and(|it| it.len() > OUTPUT_BYTES_MAX) {
        return Err(failure(format!("the change has more than {OUTPUT_BYTES_MAX} bytes, with its content of Git LFS")));
    }
    let bytes = file::read_at_most(path, OUTPUT_BYTES_MAX)?;
    let parts = script::split(&bytes).ok_or_else(|| failure("the content of a Git LFS file is incomplete"))?;
    Ok(ProviderOutput {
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
    fn the_pause_grows_with_each_quick_failure_in_a_row() {
        let (mut state, now, quick) = (ProviderState::default(), Monotonic::now(), Some(Duration::from_secs(2)));
        let pauses = [quick, quick, quick, quick, quick, None, quick, Some(FAILURE_PAUSE)].map(|failed_after| {
            state.count_run(failed_after, now);
            state.pause(now).as_secs()
        });
        assert_eq!(pauses, [5, 20, 80, 300, 300, 0, 5, 0]);
    }

    #[test]
    fn two_questions_that_fail_in_turn_each_get_their_tries_once() {
        let mut state = ProviderState::default();
        let questions = [Digest([1; 32]), Digest([2; 32])];
        for id in (0..VERDICT_TRIES_MAX).flat_map(|_| questions) {
            assert!(state.has_tries(id));
            state.count_try(id);
        }
        assert_eq!(questions.map(|it| state.has_tries(it)), [false; 2]);
    }
}
