//! The main loop of a runner, worker or reviewer: polls the leader for jobs, and runs each job in a task of its own.
//!
//! Each poll lists the running jobs, which renews their lease at the leader. A job is cancelled when the leader no
//! longer needs its result.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use redlatch_base::routine::{Routine, RoutinePlan};
use redlatch_base::world::{self, JoinHandle, Monotonic};
use redlatch_link::nodes::Nodes;
use redlatch_proto::v1;
use redlatch_proto::v1::job::Kind;
use redlatch_service::diagnostics::{Condition, Counter, CounterName, Diagnostics, Gauge, GaugeName};
use redlatch_types::Digest;
use redlatch_types::records::DutyKind;

/// Pause between two calls to the leader.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Time limit of a call. It is shorter than the leader's lease.
const CALL_DEADLINE: Duration = Duration::from_secs(5);
/// How long a job is left to other runners after it has ended here without a result.
const SKIP_TIME: Duration = Duration::from_secs(45);
/// Replaces `SKIP_TIME` for a duty that can be repeated without starting a program again.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// Replaces `SKIP_TIME` after the first failure of a check, which may be an accident.
const FIRST_SKIP_TIME: Duration = Duration::from_secs(2);
/// Overdue while a check has failed twice without a result. The failures say nothing about its commit.
const CHECKS: RoutinePlan =
    RoutinePlan { patience: Duration::ZERO, quotes_servers: true, ..RoutinePlan::new("checks", "run a check") };
/// How long a worker or reviewer continues its duty while no leader answers. Without a leader it cannot learn of a RED.
const DISCONNECTED_MAX: Duration = Duration::from_secs(60);
/// Most skipped jobs that one call to the leader lists.
const SKIPPED_MAX: usize = 512;
/// Most bytes of the logs of all running checks in one call to the leader.
const LOGS_BYTES_MAX: usize = 128 * 1_024;

/// Jobs that have ended: passed, failed, cancelled by a stop or a change, or unreported and left to other runners.
/// Labels: `end`.
const JOBS: CounterName = CounterName::new("redlatch_runner_jobs_total");
/// Jobs that run now.
const RUNNING: GaugeName = GaugeName::new("redlatch_runner_running_count");

/// Does the jobs of a runner.
pub trait JobHandler: Send + Sync + 'static {
    /// The nodes of the newest known roster.
    fn nodes(&self) -> BoxFuture<'_, Nodes>;

    /// What a worker or reviewer says about itself. `None` for a runner of checks.
    fn announcement(&self) -> Option<v1::Announcement> {
        None
    }

    /// Whether the leader should show a running job as being in its setup.
    fn is_in_setup(&self, _job: &Kind) -> bool {
        false
    }

    /// The time and the output so far of a running check, without the job's id.
    fn progress(&self, _job: &Kind) -> Option<v1::JobProgress> {
        None
    }

    /// Runs a job and reports its result. Returns whether the job has passed. An error says why no result has reached
    /// the journal.
    fn run(&self, job: Kind) -> BoxFuture<'_, Result<bool, String>>;
}

/// A running job. It ends when this is dropped.
struct RunningJob {
    task: JoinHandle<Result<bool, String>>,
    kind: Kind,
}

impl Drop for RunningJob {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// How long a job is skipped if it ends without a result.
fn skip_time(job: &Kind) -> Duration {
    let starts_program = |kind: DutyKind| kind.gives_verdict() || kind == DutyKind::Prepare;
    match job {
        Kind::Duty(duty) if !duty.kind.parse().is_ok_and(starts_program) => RETRY_PAUSE,
        _ => SKIP_TIME,
    }
}

/// A check that has ended without a result.
struct CheckTrouble {
    reason: String,
    is_repeated: bool,
    /// When it is forgotten, unless the check runs again.
    until: Monotonic,
}

/// The loop of one runner process.
pub struct JobLoop {
    handler: Arc<dyn JobHandler>,
    slots: usize,
    instance: Digest,
    running: BTreeMap<Vec<u8>, RunningJob>,
    /// The jobs that have ended without a result, and until when they are skipped.
    skipped: BTreeMap<Vec<u8>, Monotonic>,
    troubles: BTreeMap<Vec<u8>, CheckTrouble>,
    checks: Routine,
    /// The running jobs whose result is no longer needed, according to the leader's previous answer.
    ended: BTreeSet<Vec<u8>>,
    /// Whether the leader's previous answer said that another process asks for work under this runner's name.
    has_namesake: bool,
    leader: Condition,
    running_count: Gauge,
    passed: Counter,
    failed: Counter,
    unreported: Counter,
    cancelled: Counter,
}

impl JobLoop {
    /// A loop that runs at most `slots` jobs at a time. `instance` is a random id of this process.
    pub fn new(handler: Arc<dyn JobHandler>, slots: usize, instance: Digest, diagnostics: &Diagnostics) -> JobLoop {
        let metrics = &diagnostics.metrics;
        let jobs = |end| metrics.counter(JOBS, "Jobs that have ended on this runner", &[("end", end)]);
        JobLoop {
            handler,
            slots,
            instance,
            running: BTreeMap::new(),
            skipped: BTreeMap::new(),
            troubles: BTreeMap::new(),
            checks: diagnostics.readiness.routines().add(CHECKS, ""),
            ended: BTreeSet::new(),
            has_namesake: false,
            leader: diagnostics.readiness.condition("leader", "no leader has answered yet"),
            running_count: metrics.gauge(RUNNING, "Jobs that run now", &[]),
            passed: jobs("passed"),
            failed: jobs("failed"),
            unreported: jobs("unreported"),
            cancelled: jobs("cancelled"),
        }
    }

    /// Runs until it is dropped. While no leader answers, checks continue, but duties end after `DISCONNECTED_MAX`.
    pub async fn run(mut self) {
        let mut answered_at = Monotonic::now();
        loop {
            self.collect_ended().await;
            let in_setup = self.running.iter().filter(|(_, job)| self.handler.is_in_setup(&job.kind));
            let in_setup = in_setup.map(|(id, _)| id.clone()).collect();
            let request = v1::WorkRequest {
                instance: self.instance.0.to_vec(),
                running: self.running.keys().cloned().collect(),
                skipped: self.skipped.keys().take(SKIPPED_MAX).cloned().collect(),
                has_room: self.running.len() < self.slots,
                announcement: self.handler.announcement(),
                in_setup,
                progress: self.progress(),
            };
            let has_duties = request.announcement.is_some() && !self.running.is_empty();
            let asked_at = Monotonic::now();
            match self.handler.nodes().await.work(request, CALL_DEADLINE).await {
                Ok(answer) => {
                    answered_at = Monotonic::now();
                    self.handle_answer(answer);
                }
                Err(error) if has_duties && answered_at.elapsed() >= DISCONNECTED_MAX => {
                    tracing::warn!(%error, "ended the running duty, because no leader answers");
                    self.running.clear();
                    self.cancelled.increment();
                }
                Err(error) => self.leader.unmet(error.to_string()),
            }
            self.running_count.set(self.running.len());
            // The leader delays its answer to an idle runner while it waits for a job. Subtract that time from the
            // pause.
            let waited = if self.running.is_empty() { asked_at.elapsed() } else { Duration::ZERO };
            world::sleep(POLL_INTERVAL.saturating_sub(waited)).await;
        }
    }

    /// The progress of the running checks, which share the room for logs.
    fn progress(&self) -> Vec<v1::JobProgress> {
        let of_job = |(id, job): (&Vec<u8>, &RunningJob)| {
            let mut progress = self.handler.progress(&job.kind)?;
            let excess = progress.log_end.len().saturating_sub(LOGS_BYTES_MAX / self.running.len());
            progress.log_end.drain(..excess);
            Some(v1::JobProgress { id: id.clone(), ..progress })
        };
        self.running.iter().filter_map(of_job).collect()
    }

    /// Removes and counts the jobs whose tasks have finished. A job without a result is skipped for a while.
    async fn collect_ended(&mut self) {
        self.skipped.retain(|_, until| Monotonic::now() < *until);
        let ended: Vec<_> = self.running.extract_if(.., |_, job| job.task.is_finished()).collect();
        for (id, mut job) in ended {
            let is_repeated = self.troubles.remove(&id).is_some();
            match (&mut job.task).await.unwrap_or_else(|error| Err(error.to_string())) {
                Ok(true) => self.passed.increment(),
                Ok(false) => self.failed.increment(),
                Err(reason) => {
                    tracing::warn!(reason, "left a job to other runners");
                    self.unreported.increment();
                    let is_check = matches!(job.kind, Kind::Check(_));
                    let pause = if is_check && !is_repeated { FIRST_SKIP_TIME } else { skip_time(&job.kind) };
                    self.skipped.insert(id.clone(), Monotonic::now().plus(pause));
                    let until = Monotonic::now().plus(pause + CALL_DEADLINE);
                    self.troubles.extend(is_check.then_some((id, CheckTrouble { reason, is_repeated, until })));
                }
            }
        }
        // While all slots are busy, the leader cannot offer a skipped job again.
        let is_busy = self.running.len() >= self.slots;
        self.troubles
            .retain(|id, trouble| is_busy || self.running.contains_key(id) || Monotonic::now() < trouble.until);
        self.checks.note(self.troubles.values().find(|it| it.is_repeated).map_or(Ok(()), |it| Err(&it.reason)));
    }

    /// Cancels the jobs that the leader has ended, and starts the new job if a slot is free.
    fn handle_answer(&mut self, answer: v1::WorkResponse) {
        self.leader.met();
        if answer.has_namesake && !self.has_namesake {
            tracing::warn!("another process has asked for work under this runner's name; both get jobs");
        }
        self.has_namesake = answer.has_namesake;
        // Cancel a job only if two answers in a row list it as ended. The leader also lists a job that has just
        // reported its result, and such a job gets one more poll to finish by itself.
        let ended: BTreeSet<_> = answer.ended.into_iter().collect();
        for id in ended.intersection(&self.ended) {
            if self.running.get(id).is_some_and(|it| !it.task.is_finished()) {
                self.running.remove(id);
                self.cancelled.increment();
            }
        }
        self.ended = ended;
        if let Some(v1::Job { id, kind: Some(kind) }) = answer.job.filter(|_| self.running.len() < self.slots) {
            let handler = Arc::clone(&self.handler);
            let job = kind.clone();
            self.running.insert(id, RunningJob { task: world::spawn(async move { handler.run(job).await }), kind });
        }
    }
}
