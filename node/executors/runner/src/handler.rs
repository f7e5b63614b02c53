//! Runs the jobs of a runner: checks, claims of missions, measurements, and tests and builds of releases.
//!
//! While no job runs, the runner prepares for later jobs. It prefetches the history of a repository before its first
//! check. And it runs a passed check again after its commit has landed, to keep the home folder as that check's cache.
//! Only landed commits fill caches, so an unapproved commit cannot leave files in a cache.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use futures::future::BoxFuture;
use redlatch_base::Ignore;
use redlatch_base::routine::{Routine, RoutinePlan, Routines};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::in_force::InForce;
use redlatch_client::runner::{EvidenceJob, ProvenJob, RecentResults, fetch_history};
use redlatch_client::{Client, Failure};
use redlatch_link::nodes::Nodes;
use redlatch_proto::v1;
use redlatch_proto::v1::job::Kind;
use redlatch_types::records::GateVerdict;
use redlatch_types::{Bytes, Canonical, Digest, MissionNumber, Name};
use tokio::sync::{Notify, watch};

use crate::config::RunnerConfig;
use crate::job_loop::JobHandler;
use crate::measure::MeasureLoop;
use crate::probes;
use crate::sandbox::{Bubblewrap, LiveProgress, PROGRESS};

/// How often the runner reads the rules, to learn of new repositories and of the evidence rule.
const RULES_INTERVAL: Duration = Duration::from_secs(5);
/// How long a check waits for the prefetch of its repository. That fetch may hang on a dead connection.
const PREFETCH_WAIT_MAX: Duration = Duration::from_secs(60);
/// The longest pause after a failed prefetch. Forges ban an address after many refused logins.
const PREFETCH_PAUSE_MAX: Duration = Duration::from_secs(60 * 60);
/// How often an idle runner checks whether a passed commit has landed.
const FILL_INTERVAL: Duration = Duration::from_secs(2);
/// How often the runner checks for a stop while it fills the cache of a check that may reach hosts.
const STOP_INTERVAL: Duration = Duration::from_millis(500);
/// Most caches that are kept. The cache whose check has passed least recently is dropped first.
const CACHES_MAX: usize = 16;
/// How long a job may take in addition to its commands. After that the job fails here, and another runner gets it.
const OVERHEAD_MAX: Duration = Duration::from_secs(10 * 60);
/// Most commands of one job, each with the whole time limit: two runs, and two setups for each.
const COMMANDS_MAX: u64 = 6;
/// A job that transfers the files of a release gets more time: one second for this many bytes.
const BYTES_PER_SECOND_MIN: u64 = 1 << 20;

/// Runs jobs with a client and a sandbox.
pub struct RunnerHandler {
    client: Client,
    sandbox: Bubblewrap,
    config: RunnerConfig,
    measuring: MeasureLoop,
    /// For each cache, the last job that has passed, whose commit may land. The list is ordered from oldest to newest.
    passed: Mutex<Vec<PassedCheck>>,
    recent: RecentResults,
    /// The progress of each running check, by its index key.
    progress: Mutex<BTreeMap<Vec<u8>, Weak<LiveProgress>>>,
    running_jobs: AtomicUsize,
    /// Notified when a job ends without a result.
    job_failed: Notify,
    /// Notified when a cache begins to wait for a landing.
    cache_due: Notify,
    /// The repository whose history is being prefetched.
    prefetching: watch::Sender<Option<Name>>,
}

/// The last job that has passed with one cache.
#[derive(Clone)]
struct PassedCheck {
    /// The job. Its `cached_commit` is the commit that has filled the cache.
    job: ProvenJob,
    /// Whether the cache is to be filled once the job's commit has landed.
    is_due: bool,
}

/// A guard that decrements `running_jobs` when its job ends or is aborted.
struct RunningJobGuard<'a>(&'a AtomicUsize);

impl Drop for RunningJobGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl RunnerHandler {
    /// A handler without jobs.
    pub fn new(client: Client, sandbox: Bubblewrap, config: RunnerConfig, measuring: MeasureLoop) -> RunnerHandler {
        let recent = RecentResults::in_file(config.data.join("history.json"));
        RunnerHandler {
            client,
            sandbox,
            config,
            measuring,
            passed: Mutex::default(),
            recent,
            progress: Mutex::default(),
            running_jobs: AtomicUsize::new(0),
            job_failed: Notify::new(),
            cache_due: Notify::new(),
            prefetching: watch::Sender::new(None),
        }
    }

    fn passed(&self) -> MutexGuard<'_, Vec<PassedCheck>> {
        self.passed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn cached_commit(passed: &[PassedCheck], key: Digest) -> Option<Bytes> {
        passed.iter().find(|it| it.job.cache_key() == key)?.job.cached_commit.clone()
    }

    /// Remembers a passed job, so that its cache is filled if its commit lands.
    fn await_landing(&self, mut job: ProvenJob) {
        let mut passed = self.passed();
        let key = job.cache_key();
        job.cached_commit = Self::cached_commit(&passed, key);
        passed.retain(|it| it.job.cache_key() != key);
        passed.push(PassedCheck { job, is_due: true });
        self.cache_due.notify_one();
        if passed.len() > CACHES_MAX {
            self.sandbox.drop_cache(&passed.remove(0).job.cache_key());
        }
    }

    /// Creates the progress of a check, and registers it for `progress_of`.
    fn new_progress(&self, key: Vec<u8>, proven: &ProvenJob) -> Arc<LiveProgress> {
        let progress = Arc::new(LiveProgress::new(proven.job.check.terms.setup.is_some()));
        let mut all = self.progress.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, it| it.strong_count() > 0);
        all.insert(key, Arc::downgrade(&progress));
        progress
    }

    fn progress_of(&self, job: &Kind) -> Option<Arc<LiveProgress>> {
        let Kind::Check(key) = job else {
            return None;
        };
        self.progress.lock().unwrap_or_else(PoisonError::into_inner).get(key).and_then(Weak::upgrade)
    }

    /// Runs the check job with this index key, and reports its result. Returns whether the check has passed.
    async fn check(&self, key: Vec<u8>) -> Result<bool, Failure> {
        let begun = Monotonic::now();
        let mut proven = self.client.proven_job(key.clone()).await?;
        proven.cached_commit = Self::cached_commit(&self.passed(), proven.cache_key());
        proven.recent = self.recent.clone();
        let check = &proven.job.check;
        let ci = check.terms.ci.as_ref().and(self.config.ci.get(check.repository.as_str()));
        proven.ci = ci.map(|it| it.open()).transpose().map_err(|failure| Failure::new(failure.code, failure.text))?;
        let run = async {
            // Wait for a running prefetch of this repository, so that the same history is not fetched twice.
            let mut prefetching = self.prefetching.subscribe();
            world::timeout(
                PREFETCH_WAIT_MAX,
                prefetching.wait_for(|repository| repository.as_ref() != Some(&check.repository)),
            )
            .await
            .ignore("the timeout only ends the wait");
            self.client.run_check(&proven, &self.sandbox).await
        };
        let run = PROGRESS.scope(self.new_progress(key, &proven), Box::pin(run));
        let verdict = with_job_timeout(check.time_limit_seconds, run).await?;
        let microseconds = begun.elapsed().as_micros();
        tracing::info!(repository = %check.repository, check = %check.name, %verdict, microseconds, "reported a check");
        if verdict == GateVerdict::Passed && self.config.sandbox.cache && ci.is_none() {
            self.await_landing(proven);
        }
        Ok(verdict == GateVerdict::Passed)
    }

    async fn mission(&self, mission: MissionNumber) -> Result<bool, Failure> {
        let allowed = &self.config.allowed_commands;
        let seconds = self.config.mission_time_limit;
        let holds =
            with_job_timeout(seconds, self.client.serve_mission(mission, &self.sandbox, allowed, seconds)).await?;
        tracing::info!(mission = %mission.id(), holds, "verified a claim");
        Ok(holds)
    }

    async fn release_test(&self, mission: MissionNumber, gate: &Name) -> Result<bool, Failure> {
        let release = self.client.proven_release(mission).await?;
        let bytes: u64 = release.manifest.files().map(|it| it.bytes).sum();
        let seconds = release.manifest.terms.time_limit_seconds + bytes / BYTES_PER_SECOND_MIN;
        let verdict = with_job_timeout(seconds, release.run_test(gate, &self.sandbox)).await?;
        tracing::info!(mission = %mission.id(), %gate, %verdict, "reported a gate of a release");
        Ok(verdict == GateVerdict::Passed)
    }

    async fn release_build(&self, order: Digest) -> Result<bool, Failure> {
        let build = self.client.proven_build(order).await?;
        let terms = &build.order.terms;
        // `with_job_timeout` multiplies by `COMMANDS_MAX`, and the time for the files counts only once.
        let seconds =
            terms.time_limit_seconds + self.config.sandbox.disk_bytes_max / BYTES_PER_SECOND_MIN / COMMANDS_MAX;
        let is_built = with_job_timeout(seconds, build.run(&self.sandbox)).await?;
        tracing::info!(release = %terms.name, is_built, "reported a build of a release");
        Ok(is_built)
    }

    /// What the runner does besides its jobs. Never returns.
    pub async fn run_background_tasks(self: Arc<Self>, routines: Routines) {
        // The other loops get tasks of their own, because git blocks this task while it fills a cache.
        let mut tasks = tokio::task::JoinSet::new();
        let (sender, rules) = watch::channel(None);
        let reading = routines.add(RoutinePlan::new("rules", "read the rules"), "");
        tasks.spawn(read_rules(self.client.clone(), sender.clone(), reading));
        let handler = Arc::clone(&self);
        tasks.spawn(async move { handler.measuring.follow(rules).await });
        let handler = Arc::clone(&self);
        tasks.spawn(async move { handler.prefetch_histories(sender.subscribe()).await });
        let handler = Arc::clone(&self);
        tasks.spawn(async move { probes::run(&handler.client, &routines, &handler.recent, &handler.job_failed).await });
        self.fill_caches().await;
    }

    /// Fetches the history of each repository for which this runner is enrolled.
    ///
    /// A fetch begins only while no job runs. A successful fetch is not repeated, and a failed one is repeated after a
    /// pause that doubles each time.
    async fn prefetch_histories(&self, mut rules: watch::Receiver<Option<InForce>>) {
        // For each address, the time of the last failure and the pause after it. `None` after a success.
        let mut tried: BTreeMap<String, Option<(Monotonic, Duration)>> = BTreeMap::new();
        loop {
            let repositories = rules.borrow_and_update().as_ref().map(|it| self.repositories(it));
            for (repository, address) in repositories.unwrap_or_default() {
                let pause = match tried.get(&address) {
                    None => RULES_INTERVAL,
                    Some(Some((failed_at, pause))) if failed_at.elapsed() >= *pause => {
                        PREFETCH_PAUSE_MAX.min(*pause * 2)
                    }
                    Some(_) => continue,
                };
                self.prefetching.send_replace(Some(repository.clone()));
                if self.running_jobs.load(Ordering::Relaxed) == 0 {
                    let fetched = fetch_history(&self.sandbox, &address);
                    match &fetched {
                        Ok(()) => tracing::info!(%repository, "fetched the history"),
                        // A debug line is enough, because the probes report a repository that does not answer.
                        Err(failure) => tracing::debug!(%repository, %failure, "cannot fetch the history yet"),
                    }
                    tried.insert(address, fetched.is_err().then(|| (Monotonic::now(), pause)));
                }
                self.prefetching.send_replace(None);
                // The fetch blocks. Yield, so that a stopping runner can abort this task before the next repository.
                tokio::task::yield_now().await;
            }
            if rules.changed().await.is_err() {
                return;
            }
        }
    }

    /// The repositories for which this runner is enrolled, each with its path or URL.
    fn repositories(&self, rules: &InForce) -> Vec<(Name, String)> {
        let name = &self.client.credentials().identity().name;
        let enrolments =
            rules.subjects.iter().filter(|subject| subject.subject_id.as_str() == name && subject.revoked_at.is_none());
        let with_address =
            |repository: &Name| Some((repository.clone(), probes::address_of(&self.client, rules, repository)?));
        enrolments.flat_map(|it| &it.scopes).filter_map(with_address).collect()
    }

    /// Fills the caches: when the commit of a passed check has landed, runs that check again on the tip of the branch.
    /// A fill begins only while no job runs. Never returns.
    async fn fill_caches(&self) {
        loop {
            if !self.passed().iter().any(|it| it.is_due) {
                self.cache_due.notified().await;
            }
            world::sleep(FILL_INTERVAL).await;
            let passed = self.passed().clone();
            for PassedCheck { job, .. } in passed.into_iter().filter(|it| it.is_due) {
                if self.running_jobs.load(Ordering::Relaxed) == 0
                    && let Ok(Some(tip)) = self.client.landed_tip(&job).await
                    && job.cached_commit.as_ref() != Some(&tip)
                {
                    self.fill_cache(&job, tip).await;
                }
            }
        }
    }

    /// Returns an error as soon as a stop covers the check, or the nodes cannot be asked. Never returns `Ok`.
    ///
    /// A fill is not a job, so the leader cannot cancel it. The runner has to watch for a stop itself.
    async fn until_stopped(&self, job: &ProvenJob) -> Result<GateVerdict, Failure> {
        loop {
            world::sleep(STOP_INTERVAL).await;
            if self.client.is_check_stopped(job).await? {
                return Err(Failure::new(redlatch_client::ExitCode::Unavailable, "a stop covers the check"));
            }
        }
    }

    async fn fill_cache(&self, job: &ProvenJob, tip: Bytes) {
        let key = job.cache_key();
        let commit = hex::encode(&tip.0);
        let result = tokio::select! {
            biased;
            result = job.fill_cache(&commit, &self.sandbox) => result,
            stopped = self.until_stopped(job), if job.job.check.terms.has_hosts() => stopped,
        };
        let mut passed = self.passed();
        let entry = passed.iter_mut().find(|it| it.job.cache_key() == key);
        // Unless the fill has passed, the cache is dropped below, because it may still hold files of an undone commit.
        let is_filled = entry.is_some() && matches!(result, Ok(GateVerdict::Passed));
        if let Some(entry) = entry {
            // The cache stays due only if another job has passed during the fill.
            entry.is_due = entry.job.job != job.job;
            entry.job.cached_commit = is_filled.then_some(tip);
        }
        if !is_filled {
            self.sandbox.drop_cache(&key);
        }
        match result {
            Ok(verdict) => tracing::info!(commit, %verdict, "ran a check to fill its cache"),
            Err(failure) => tracing::warn!(%failure, "cannot fill a cache"),
        }
    }
}

/// Reads the rules for the parts of the runner that wait for a change in them. Never returns.
async fn read_rules(client: Client, rules: watch::Sender<Option<InForce>>, routine: Routine) {
    let read = || async {
        rules.send_replace(Some(client.for_call().await?.in_force().await?));
        Ok::<(), Failure>(())
    };
    match routine.repeat(RULES_INTERVAL, read).await {}
}

/// Runs a job with a timeout. `seconds` is the time limit of one of its commands.
async fn with_job_timeout<T>(seconds: u64, job: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let ended =
        world::timeout(Duration::from_secs(seconds.saturating_mul(COMMANDS_MAX)).saturating_add(OVERHEAD_MAX), job)
            .await;
    ended
        .unwrap_or_else(|_| Err(Failure::new(redlatch_client::ExitCode::Unavailable, "git or the nodes took too long")))
}

/// The nodes of the newest known roster.
pub(crate) async fn current_nodes(client: &Client) -> Nodes {
    client.for_call().await.map_or_else(|_| client.nodes.clone(), |it| it.nodes)
}

impl JobHandler for RunnerHandler {
    fn nodes(&self) -> BoxFuture<'_, Nodes> {
        Box::pin(current_nodes(&self.client))
    }

    fn is_in_setup(&self, job: &Kind) -> bool {
        self.progress_of(job).is_some_and(|it| it.is_in_setup())
    }

    fn progress(&self, job: &Kind) -> Option<v1::JobProgress> {
        self.progress_of(job).map(|it| it.report())
    }

    fn run(&self, job: Kind) -> BoxFuture<'_, Result<bool, String>> {
        Box::pin(async move {
            self.running_jobs.fetch_add(1, Ordering::Relaxed);
            let _running = RunningJobGuard(&self.running_jobs);
            // Refresh the rosters first. With a roster from before a recovery the job would fail, and then be skipped.
            self.client.refresh_rosters().await.map_err(|failure| failure.to_string())?;
            self.client.check_may_work().await.map_err(|failure| failure.to_string())?;
            let result = match job {
                Kind::Check(key) => self.check(key).await,
                Kind::Mission(number) => self.mission(MissionNumber(number)).await,
                Kind::Evidence(job) => match EvidenceJob::from_canonical(&job) {
                    Ok(EvidenceJob::Measure { cohort, request }) => {
                        Box::pin(self.measuring.answer(cohort, request)).await.map(|()| true)
                    }
                    Ok(EvidenceJob::Test { mission, name: gate }) => Box::pin(self.release_test(mission, &gate)).await,
                    Ok(EvidenceJob::Build { order, .. }) => Box::pin(self.release_build(order)).await,
                    _ => return Err("a runner of this version has no such job".to_owned()),
                },
                Kind::Duty(_) => {
                    return Err("a runner of checks is no worker or reviewer".to_owned());
                }
            };
            result.inspect_err(|_| self.job_failed.notify_one()).map_err(|failure| failure.to_string())
        })
    }
}
