//! The *provider* of a worker or reviewer: the configured program, which runs in the sandbox, or the configured model.
//! This file starts the program or asks the model, tracks whether this host is ready for that, and pauses after
//! failures.
//!
//! A *question* is one request for a verdict, identified by a digest. A *try* is one attempt to answer it, and each
//! question has a limited number of tries. A *round* is the work on one mission until a founder's next answer. Each
//! round starts with fresh tries and without a pause.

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
use super::permit::Permit;
use super::prompt::{Prompt, Role};
use super::reply;
use crate::proxy::{Allowance, Meter, Proxy};
use crate::sandbox::{Bubblewrap, END_FILE, LiveLog, Program};
use install::Installed;
pub use section::ProviderSetup;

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
/// How many recent tries are remembered, to limit the tries of each question.
const ASKS_KEPT: usize = 4_096;
/// Most bytes of a program's answer, patch and new content of Git LFS.
const OUTPUT_BYTES_MAX: u64 = 64 << 20;
/// How many bytes from the end of its log are quoted as the reason why a program has failed.
const REASON_BYTES: usize = 600;

/// Why a run has failed: the kind of end for the journal, and a text for people.
pub(super) struct Fault(pub(super) RunEnd, pub(super) String);

impl From<Failure> for Fault {
    fn from(failure: Failure) -> Fault {
        Fault(RunEnd::ProgramFailed, failure.text)
    }
}

/// The output of a program that has succeeded, or of a worker's program that has run out of budget.
pub(super) struct Output {
    pub(super) reply: Vec<u8>,
    pub(super) patch: Vec<u8>,
    /// The new content of Git LFS files. The patch has their pointers.
    pub(super) lfs_contents: Vec<Vec<u8>>,
    /// Finds the keys that the program had.
    pub(super) masker: Masker,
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
    /// Why this host is not ready. `None` if it is ready.
    unready: Option<String>,
    /// No run starts before this time, so that a short outage does not use up all attempts.
    paused_until: Option<Monotonic>,
    /// The meter of the last program that has run for a mission. It is kept for `settle_last`.
    meter: Option<Arc<Meter>>,
    /// The live log, with the id of the duty to which it belongs.
    log: Option<(Digest, Arc<LiveLog>)>,
    /// The question of each recent try, the latest first. Several questions can be open at a time.
    asked: VecDeque<Digest>,
    /// Identifies the current round: the mission, and the number of its last branch (an extra step, not a git branch).
    round: Option<(MissionNumber, u64)>,
    /// How many runs in a row have failed quickly in this round, and the time of the last failure.
    quick_failures: Option<(u64, Monotonic)>,
}

/// The pause after so many failures in a row.
fn pause_after(failures: u64) -> Duration {
    (0..failures).fold(Duration::ZERO, |pause, _| (pause * 4).clamp(FIRST_PAUSE, FAILURE_PAUSE))
}

impl State {
    fn tries(&self, id: Digest) -> u64 {
        self.asked.iter().filter(|it| **it == id).count() as u64
    }

    fn has_tries(&self, id: Digest) -> bool {
        self.tries(id) < VERDICT_TRIES_MAX
    }

    /// Updates the count of quick failures. `failed_after` is how long the program has run, if the run has failed.
    fn count_run(&mut self, failed_after: Option<Duration>, now: Monotonic) {
        let before = self.quick_failures.map_or(0, |(count, _)| count);
        let has_failed_quickly = failed_after.is_some_and(|it| it < FAILURE_PAUSE);
        self.quick_failures = if has_failed_quickly { Some((before + 1, now)) } else { None };
    }

    /// How long the next run must still wait.
    fn pause(&self, now: Monotonic) -> Duration {
        let after_failures = self.quick_failures.map(|(count, at)| at.plus(pause_after(count)));
        self.paused_until.max(after_failures).map_or(Duration::ZERO, |it| it.since(now))
    }

    fn count_try(&mut self, id: Digest) {
        self.asked.push_front(id);
        self.asked.truncate(ASKS_KEPT);
    }
}

impl Provider {
    /// Creates the provider, and tests whether the host is ready. A host that is not ready still announces itself, with
    /// the reason.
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
        let config = &self.setup.config;
        let state = self.state();
        v1::Announcement {
            role: <&str>::from(self.setup.role).to_owned(),
            provider: Text::lossy(&config.provider).to_string(),
            capabilities: config.capabilities.clone(),
            hosts: config.hosts.clone(),
            priority: config.priority,
            is_confined: self.is_confined(),
            is_priced: self.is_priced(),
            unready: state.unready.clone().unwrap_or_default(),
            log: state.log.as_ref().map(|(id, log)| {
                let (offset, end) = log.end();
                v1::LiveLog { id: id.0.to_vec(), offset, end }
            }),
        }
    }

    /// The log that `mission watch` shows for the duty `id`. All tries of one review share it. Another id starts a new
    /// log.
    fn live_log(&self, id: Digest) -> Arc<LiveLog> {
        let log = &mut self.state().log;
        log.take_if(|(logged_id, _)| *logged_id != id);
        let (_, live) = log.get_or_insert_with(|| (id, Arc::default()));
        Arc::clone(live)
    }

    /// Adds a line to that log, unless it only repeats the last one.
    pub(super) fn show(&self, id: Digest, line: &str) {
        let log = self.live_log(id);
        let (_, end) = log.end();
        if !end.ends_with(line.as_bytes()) {
            log.add(line.as_bytes());
        }
    }

    /// Refuses to show code to a host that persons have not confirmed.
    pub(super) fn check_hosts(&self, confirmed: &[Name]) -> Result<(), Failure> {
        let other = self.setup.config.hosts.iter().find(|host| confirmed.iter().all(|it| it.as_str() != *host));
        other.map_or(Ok(()), |it| Err(failure(format!("persons have not confirmed the provider's host {it}"))))
    }

    /// Whether the provider can reach only permitted hosts. A model is always confined, because no program runs for it.
    fn is_confined(&self) -> bool {
        self.setup.model.is_some() || self.sandbox.is_confined()
    }

    fn is_priced(&self) -> bool {
        !self.setup.config.prices.is_empty()
    }

    /// The limit in tokens, or `None` if there is no limit.
    pub(super) fn tokens_max(&self) -> Option<u64> {
        self.setup.tokens_max()
    }

    /// Creates the permit for a duty. Persons have confirmed the mission on the basis of what this service announced:
    /// that it reaches only confirmed hosts, or that its calls are priced. Fails if the configuration does not match
    /// that.
    pub(super) fn permit(
        &self,
        assignment: &Arc<Assignment>,
        access: &StepAccess,
        allowance: Option<Allowance>,
    ) -> Result<Permit, Failure> {
        let subject = assignment.subject();
        if access.confined.contains(subject) && !self.is_confined() {
            return Err(failure("persons have confirmed only some hosts: set `api` or `proxy = true`"));
        } else if access.priced.contains(subject) && !self.is_priced() {
            return Err(failure("persons have confirmed calls within the budget: set `prices`"));
        }
        let permit = Permit::new(assignment, access, allowance);
        self.state().meter = Some(Arc::clone(&permit.meter));
        Ok(permit)
    }

    /// Forgets tries and pauses if the assignment belongs to another round.
    pub(super) fn enter_round(&self, assignment: &Assignment) {
        let mut state = self.state();
        let round = (assignment.facts.number, assignment.facts.state.last_branch);
        if state.round.replace(round) != Some(round) {
            state.quick_failures = None;
            state.paused_until = None;
            state.asked.retain(|it| *it != assignment.id);
        }
    }

    /// Makes the next run wait if this one has failed quickly, even if the provider has reported no rate limit.
    pub(super) fn count_run(&self, failed_after: Option<Duration>) {
        self.state().count_run(failed_after, Monotonic::now());
    }

    pub(super) fn check_reviewer(&self) -> Result<(), Failure> {
        match self.setup.role {
            Role::Reviewer => Ok(()),
            _ => Err(failure("this service is no reviewer")),
        }
    }

    fn check_capabilities(&self, needed: &[Name]) -> Result<(), Failure> {
        let missing = needed.iter().find(|it| !self.setup.config.capabilities.contains(&it.to_string()));
        missing.map_or(Ok(()), |it| Err(failure(format!("the provider lacks the capability {it}"))))
    }

    /// Refuses work that the configuration does not fit.
    fn check_work(&self, terms: &WorkTerms, is_delegated: bool) -> Result<(), Failure> {
        let config = &self.setup.config;
        if self.setup.role != Role::Worker {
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
    pub(super) async fn pause(&self, id: Digest) {
        let wait = self.state().pause(Monotonic::now());
        if !wait.is_zero() {
            self.show(
                id,
                &format!("redlatch: the last run has failed, so this one waits {:.0} s\n", wait.as_secs_f32()),
            );
            world::sleep(wait).await;
        }
    }

    /// Reports the cost of the last program, if a cancelled job has not done that yet.
    pub(super) async fn settle_last(&self) {
        let meter = self.state().meter.take();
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
        let permit = Permit::of_operator(None);
        let script = format!("git --version >/dev/null || exit\n{}", self.setup.config.ready_command);
        let end = self.sandbox.run_program(self.program(&tree, &script, READY_TIME_LIMIT, &permit)?).await?;
        self.check_end(&end).map_err(|Fault(_, reason)| failure(format!("`ready_command`: {reason}")))
    }

    /// The proxy for one program. It permits the hosts of this service and of the step, but not the hosts of the step's
    /// other services. `None` if the sandbox has the host's network, or if the program needs no proxy.
    fn proxy(&self, permit: &Permit) -> Option<Arc<Proxy>> {
        let own_hosts = Vec::from_iter(self.setup.config.hosts.iter().filter_map(|it| Name::new(it).ok()));
        let hosts = [as_typed(&own_hosts), as_typed(&permit.access.hosts)].concat();
        let proxy = Proxy {
            upstream: self.setup.upstream.clone(),
            has_fetch_tools: permit.access.has_fetch_tools,
            meter: Arc::clone(&permit.meter),
            ..Proxy::new(hosts.iter().map(String::as_str), self.sandbox.dialer())
        };
        let is_wanted = self.setup.needs_proxy() || !proxy.hosts.is_empty();
        (self.sandbox.is_confined() && is_wanted).then(|| Arc::new(proxy))
    }

    fn program(&self, tree: &Path, script: &str, time_limit: Duration, permit: &Permit) -> Result<Program, Failure> {
        if let Some(upstream) = &self.setup.upstream {
            // Fails before the program starts if the proxy cannot read its key.
            upstream.key().map_err(failure)?;
        }
        let variables = self.setup.keys()?;
        Ok(Program {
            masker: Masker::new(variables.values().map(String::as_str)),
            variables,
            proxy: self.proxy(permit),
            idle_limit: Duration::from_secs(self.setup.config.idle_seconds),
            ..Program::new(tree, script, time_limit)
        })
    }

    /// Runs the program in a copy of `tree`. Returns its log, and either its output or the reason why it has failed.
    /// The outer error means that the program could not be run at all.
    pub(super) async fn run(
        &self,
        id: Digest,
        tree: &Path,
        prompt: &Prompt<'_>,
        seconds: u64,
        permit: &Permit,
        installed: &Installed,
    ) -> Result<(Vec<u8>, Result<Output, Fault>), Failure> {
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
            ("REDLATCH_COMMAND", self.setup.config.command.clone()),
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
        if matches!(prompt.role, Role::Worker | Role::Reviewer) {
            program.live = self.live_log(id);
        }
        // If a limit ends a worker's program, the script must still write the change. So let the script end the
        // program, once the file in `REDLATCH_END` exists.
        if prompt.role == Role::Worker && self.setup.upstream.is_some() {
            program.variables.insert("REDLATCH_END".to_owned(), format!("/source/{END_FILE}"));
            program.ends_on_request = true;
        }
        let masker = program.masker.clone();
        let end = self.sandbox.run_program(program).await?;
        // If the proxy refuses a call, the program may print only the HTTP status. So add the proxy's last note to the
        // reason of a failure.
        let note = String::from_utf8_lossy(&masker.masked(permit.meter.notes().pop().unwrap_or_default().as_bytes()))
            .into_owned();
        let explained = |Fault(end, text)| {
            if text.contains(note.trim_end()) { Fault(end, text) } else { Fault(end, format!("{note}{text}")) }
        };
        // A worker that has run out of budget or tokens has an output, whatever its exit code is.
        let is_unfinished = prompt.role == Role::Worker && permit.shortage().is_some() && end.status.is_ok();
        let ended = if is_unfinished { Ok(()) } else { self.check_end(&end).map_err(explained) };
        let result = ended.and_then(|()| Ok(read_output(&output, masker)?));
        Ok(([(prompt.log_head() + &installed.log).into_bytes(), end.log].concat(), result))
    }

    /// Fails unless the program has exited successfully. The fault quotes the end of the log. After a rate limit, this
    /// also pauses the next run.
    fn check_end(&self, end: &TaskEnd) -> Result<(), Fault> {
        let status = end.status.clone().map_err(|limit| Fault(RunEnd::NoProgress, limit))?;
        if status.success() {
            return Ok(());
        }
        // `logs::steps` turns the program's JSON events into sentences, and joins messages that came in parts. That can
        // reassemble a key, so mask the keys again.
        let steps = logs::steps(&String::from_utf8_lossy(&end.log)).join("\n");
        let steps = Masker::new(self.setup.keys()?.values().map(String::as_str)).masked(steps.as_bytes());
        let last = String::from_utf8_lossy(&steps[steps.len().saturating_sub(REASON_BYTES)..]);
        let reason = format!("the program has ended with {status}. {last}").trim_end().to_owned();
        // Also search the log's whole last line for a rate limit. In a line of JSON, statistics can follow the
        // provider's error, and push it out of `last`.
        let line = end.log.trim_ascii_end().rsplit(|it| *it == b'\n').next().unwrap_or_default();
        let searched = format!("{last}\n{}", String::from_utf8_lossy(line)).to_lowercase();
        let mut texts = self.setup.config.rate_limit_texts.iter().filter(|it| !it.is_empty());
        if status.code() == Some(RATE_LIMITED) || texts.any(|it| searched.contains(&it.to_lowercase())) {
            self.state().paused_until = Some(Monotonic::now().plus(FAILURE_PAUSE));
            return Err(Fault(RunEnd::RateLimited, reason));
        }
        Err(Fault(RunEnd::ProgramFailed, reason))
    }

    /// Refuses a question that has had all its tries.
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
        permit: &Permit,
    ) -> Result<ReviewAnswer, Failure> {
        self.check_capabilities(&prompt.packet.seat.capabilities)?;
        self.check_tries(id)?;
        // Pause longer with each failed try. Subtract one try, because the job loop has already paused after the last
        // one.
        let tries = self.state().tries(id);
        world::sleep(pause_after(tries.saturating_sub(1))).await;
        self.state().count_try(id);
        let mut review = if let Some(model) = &self.setup.model {
            let price = self.setup.model_price()?;
            let answer = model.ask_within(&prompt.instructions(), &prompt.data(), &permit.meter, price).await;
            reply::review(&answer.map_err(failure)?, b"")?
        } else {
            let (log, output) = self.run(id, tree, prompt, seconds, permit, &Installed::default()).await?;
            reply::review(&output.map_err(|Fault(_, reason)| failure(reason))?.reply, &log)?
        };
        if prompt.threats.is_empty() {
            review.release = None;
        }
        Ok(review)
    }

    /// Fails if the review would be unable to name its provider and model. Call this before any paid call. With `api`,
    /// the model need not be configured, because the proxy sees its name.
    pub(super) fn check_names(&self, permit: &Permit) -> Result<(), Failure> {
        let [has_provider, has_model] = self.names(permit).map(|it| !it.as_str().trim().is_empty());
        if has_provider && (has_model || self.setup.upstream.is_some()) {
            Ok(())
        } else {
            Err(failure("this review must name its model: set `reviewer.provider` and `reviewer.model_name`"))
        }
    }

    /// The names of the provider, and of the model that has answered under this permit. The models that the proxy has
    /// seen take precedence over the configured name.
    pub(super) fn names(&self, permit: &Permit) -> [Text; 2] {
        let config = &self.setup.config;
        let called = permit.meter.models().join(", ");
        let configured = config.model.as_ref().map_or(&config.model_name, |it| &it.model);
        [&config.provider, if called.is_empty() { configured } else { &called }].map(|it| Text::lossy(it))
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
    fn the_pause_grows_with_each_quick_failure_in_a_row() {
        let (mut state, now, quick) = (State::default(), Monotonic::now(), Some(Duration::from_secs(2)));
        let pauses = [quick, quick, quick, quick, quick, None, quick, Some(FAILURE_PAUSE)].map(|failed_after| {
            state.count_run(failed_after, now);
            state.pause(now).as_secs()
        });
        assert_eq!(pauses, [5, 20, 80, 300, 300, 0, 5, 0]);
    }

    #[test]
    fn two_questions_that_fail_in_turn_each_get_their_tries_once() {
        let mut state = State::default();
        let questions = [Digest([1; 32]), Digest([2; 32])];
        for id in (0..VERDICT_TRIES_MAX).flat_map(|_| questions) {
            assert!(state.has_tries(id));
            state.count_try(id);
        }
        assert_eq!(questions.map(|it| state.has_tries(it)), [false; 2]);
    }
}
