//! The service's scheduler. It decides which job runs, whether a job's result is used, which calls are admitted, and
//! which snapshot is evicted from memory. It does no I/O: `runtime` reports events, and executes the actions.
//!
//! Each repository moves through these states:
//!
//! ```text
//!   evicted ─ load ─▶ clean ─ ingest ─▶ unsaved ─ checkpoint ─▶ clean ─ least recently used ─▶ evicted
//!                                          └─ failed: degraded_persistence, serves on, retries
//! ```
//!
//! A repository runs one job at a time. A job that is past its deadline keeps its worker until it ends, so the number
//! of threads stays bounded.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::tickets::{CancelError, IngestTicket, IngestTickets};
use crate::planted::Bug;

/// Pause after a failed job, in milliseconds.
pub const RETRY_PAUSE_MS: u64 = 5_000;

/// The bounds of the service.
#[derive(Clone, Copy, Debug)]
pub struct ScheduleLimits {
    /// The most jobs that run at the same time.
    pub workers: usize,
    /// The most writes that one repository admits, including the running write.
    pub queue: usize,
    /// The most snapshots in memory. The number is exceeded while too many of them cannot be evicted.
    pub loaded_max: usize,
    /// How long one job may run, in milliseconds.
    pub job_ms: u64,
}

/// What a job does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobKind {
    /// Reads the latest checkpoint.
    Load,
    /// Fetches the branch, and builds its snapshot.
    Ingest,
    /// Writes the published snapshot to the disk.
    Checkpoint,
}

impl JobKind {
    /// The word in logs and metrics.
    pub fn word(self) -> &'static str {
        match self {
            JobKind::Load => "load",
            JobKind::Ingest => "ingest",
            JobKind::Checkpoint => "checkpoint",
        }
    }
}

/// One piece of work for a worker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduledJob {
    /// Unique in this process. An ingest has the id of its oldest ticket.
    pub id: u64,
    /// The name of the repository.
    pub repository: String,
    /// What it does.
    pub kind: JobKind,
    /// When it becomes late.
    pub deadline_ms: u64,
    /// The `source_revision` when the job started. If it differs when an ingest ends, the result is stale.
    pub expected_revision: u64,
}

/// How a job has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobOutcome {
    /// The load has ended. It has the checkpoint's generation, or `None` if there was no checkpoint.
    Loaded(Option<u64>),
    /// There is a new snapshot.
    Ingested,
    /// The published snapshot is current.
    Unchanged,
    /// The checkpoint is durable.
    Saved,
    /// The job has no result.
    Failed,
}

/// What becomes of a job's result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobVerdict {
    /// Its snapshot answers from now on, with this generation.
    Publish(u64),
    /// The job has succeeded, but has no new snapshot to publish.
    Done,
    /// The address or the served paths have changed meanwhile.
    Stale,
    /// The deadline has passed.
    Late,
    /// The job has failed, and is repeated after a pause.
    Failed,
    /// Its callers have cancelled it.
    Cancelled,
}

impl JobVerdict {
    /// The word in logs and metrics.
    pub fn word(self) -> &'static str {
        match self {
            JobVerdict::Publish(_) | JobVerdict::Done => "done",
            JobVerdict::Stale => "stale",
            JobVerdict::Late => "late",
            JobVerdict::Failed => "failed",
            JobVerdict::Cancelled => "cancelled",
        }
    }
}

/// What the runtime must do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScheduleAction {
    /// Run the job, and report its end with [`JobSchedule::finish`].
    Start(ScheduledJob),
    /// Ask the job of this repository to end.
    Cancel(String),
    /// Drop the snapshot of this repository.
    Evict(String),
}

/// Whether a call only reads, or also writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallAccess {
    /// It reads a snapshot.
    Read,
    /// It writes, so it waits in a queue until the repository's earlier writes have ended.
    Write,
}

/// Why a call has not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallRefusal {
    /// The repository has no served paths.
    NotServed,
    /// Too many writes wait.
    QueueFull,
    /// The snapshot of the served paths is not built yet.
    Building,
    /// The served paths have no snapshot, and the last attempt to build it has failed.
    Failing,
}

/// The state of one repository.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RepositoryStatus {
    /// Whether the repository has served paths.
    pub is_served: bool,
    /// Whether the checkpoint has been read since the last eviction.
    pub is_loaded: bool,
    /// The generation of the snapshot that is in memory and answers calls.
    pub published: Option<u64>,
    /// The generation of the last acknowledged checkpoint.
    pub saved: Option<u64>,
    /// Whether the last checkpoint has failed.
    pub is_degraded: bool,
    /// Whether the last load or ingest has failed.
    pub is_failing: bool,
    /// The running job.
    pub job: Option<ScheduledJob>,
    /// Whether that job runs after its deadline.
    pub is_late: bool,
    /// Waiting and running writes.
    pub writes: usize,
    /// The requests for ingests.
    pub tickets: IngestTickets,
    /// Admitted calls, both reads and writes, that have not ended.
    calls: usize,
    /// Rises when the address or the served paths change.
    source_revision: u64,
    highest_generation: u64,
    /// Whether the service itself needs an ingest.
    service_needs_ingest: bool,
    /// Whether all tickets of the running ingest were cancelled while no other ticket waited.
    is_abandoned: bool,
    /// Whether the runtime has already been told to cancel the running job.
    is_cancelled: bool,
    /// The earliest time for the next load or ingest. A failure moves it into the future.
    ingest_at_ms: u64,
    /// The earliest time for the next checkpoint.
    checkpoint_at_ms: u64,
    /// The schedule's counter at the latest call. The repository with the lowest value is evicted first.
    last_call: u64,
    /// The schedule's counter when the latest job started. The lowest value gets the next worker.
    last_job: u64,
}

impl RepositoryStatus {
    fn needs_ingest(&self) -> bool {
        self.service_needs_ingest || self.tickets.iter().any(IngestTicket::is_waiting)
    }

    fn next_job(&self, now_ms: u64) -> Option<JobKind> {
        let may_build = self.is_served && self.ingest_at_ms <= now_ms;
        if self.job.is_some() {
            None
        } else if !self.is_loaded {
            (may_build && (self.needs_ingest() || self.calls > 0)).then_some(JobKind::Load)
        } else if self.published != self.saved && self.checkpoint_at_ms <= now_ms {
            Some(JobKind::Checkpoint)
        } else {
            (may_build && self.needs_ingest()).then_some(JobKind::Ingest)
        }
    }

    fn may_be_evicted(&self) -> bool {
        let is_saved = self.published == self.saved || Bug::EvictsUnsaved.planted();
        let has_work = self.is_served && self.needs_ingest() && !self.is_failing;
        is_saved && !has_work && self.job.is_none() && self.calls == 0
    }

    /// Decides whether the result of a job is used. If it is, updates the published and saved generations.
    fn judge(&mut self, job: &ScheduledJob, outcome: JobOutcome, now_ms: u64) -> JobVerdict {
        match (job.kind, outcome) {
            (JobKind::Ingest, _) if self.is_abandoned => JobVerdict::Cancelled,
            (JobKind::Ingest, _) if job.expected_revision != self.source_revision => JobVerdict::Stale,
            (JobKind::Ingest, _) if now_ms >= job.deadline_ms => JobVerdict::Late,
            (JobKind::Ingest, JobOutcome::Unchanged) => JobVerdict::Done,
            (JobKind::Ingest, JobOutcome::Ingested) => {
                self.highest_generation += 1;
                self.published = Some(self.highest_generation);
                JobVerdict::Publish(self.highest_generation)
            }
            (JobKind::Load, JobOutcome::Loaded(generation)) => {
                self.is_loaded = true;
                // The branch may have moved since the checkpoint.
                self.service_needs_ingest = true;
                self.published = generation;
                self.saved = generation;
                self.highest_generation = self.highest_generation.max(generation.unwrap_or(0));
                generation.map_or(JobVerdict::Done, JobVerdict::Publish)
            }
            (JobKind::Checkpoint, JobOutcome::Saved) => {
                self.saved = self.published;
                JobVerdict::Done
            }
            _ => JobVerdict::Failed,
        }
    }
}

/// The state of all repositories.
#[derive(Clone, Debug)]
pub struct JobSchedule {
    limits: ScheduleLimits,
    repositories: BTreeMap<String, RepositoryStatus>,
    /// Rises with each call, job and ticket. It supplies their ids and their order.
    counter: u64,
}

impl JobSchedule {
    /// A schedule without repositories.
    pub fn new(limits: ScheduleLimits) -> JobSchedule {
        JobSchedule { limits, repositories: BTreeMap::new(), counter: 0 }
    }

    /// Makes all ids greater than `last`, so that an id from before a restart cannot refer to a job of this process.
    #[must_use]
    pub fn with_ids_after(self, last: u64) -> JobSchedule {
        JobSchedule { counter: last, ..self }
    }

    /// The state of each repository, by name.
    pub fn repositories(&self) -> &BTreeMap<String, RepositoryStatus> {
        &self.repositories
    }

    /// The address or the served paths of a repository have changed. A running ingest becomes stale.
    pub fn change_source(&mut self, name: &str, is_served: bool) {
        let repository = self.repositories.entry(name.to_owned()).or_default();
        repository.source_revision += 1;
        repository.is_served = is_served;
        repository.service_needs_ingest = true;
        repository.is_failing = false;
        repository.ingest_at_ms = 0;
    }

    /// Asks for another ingest, because the branch may have moved. The result of a running ingest is still published.
    /// Otherwise frequent landings could keep the repository from ever getting a new snapshot.
    pub fn refresh(&mut self, name: &str) {
        if let Some(repository) = self.repositories.get_mut(name) {
            repository.service_needs_ingest = true;
        }
    }

    /// A subject asks for an ingest. Returns the id of its ticket.
    pub fn request(&mut self, name: &str, subject: &str, now_ms: u64) -> Result<u64, CallRefusal> {
        let repository = self.repositories.get_mut(name).filter(|it| it.is_served).ok_or(CallRefusal::NotServed)?;
        Ok(repository.tickets.open(Some(subject), &mut self.counter, now_ms))
    }

    /// Cancels a subject's own ticket. The ingest stops only if neither the service nor another open ticket needs an
    /// ingest.
    pub fn cancel(&mut self, name: &str, id: u64, subject: &str, now_ms: u64) -> Result<(), CancelError> {
        let repository = self.repositories.get_mut(name).ok_or(CancelError::Unknown)?;
        repository.tickets.cancel(id, subject, now_ms)?;
        let is_needed = repository.service_needs_ingest || repository.tickets.iter().any(IngestTicket::is_open);
        repository.is_abandoned |= !is_needed && repository.job.as_ref().is_some_and(|it| it.kind == JobKind::Ingest);
        Ok(())
    }

    /// Admits a call. The repository stays in memory until [`JobSchedule::leave`].
    pub fn enter(&mut self, name: &str, access: CallAccess) -> Result<(), CallRefusal> {
        let repository = self.repositories.get_mut(name).filter(|it| it.is_served);
        let repository = repository.ok_or(CallRefusal::NotServed)?;
        if access == CallAccess::Write && repository.writes >= self.limits.queue {
            return Err(CallRefusal::QueueFull);
        }
        self.counter += 1;
        repository.last_call = self.counter;
        repository.calls += 1;
        repository.writes += usize::from(access == CallAccess::Write);
        Ok(())
    }

    /// An admitted call has ended.
    pub fn leave(&mut self, name: &str, access: CallAccess) {
        if let Some(repository) = self.repositories.get_mut(name) {
            repository.calls -= 1;
            repository.writes -= usize::from(access == CallAccess::Write);
        }
    }

    /// Records that a job has ended, and returns what becomes of its result.
    pub fn finish(&mut self, job: &ScheduledJob, outcome: JobOutcome, now_ms: u64) -> JobVerdict {
        let repository = self.repositories.get_mut(&job.repository);
        let Some(repository) = repository.filter(|it| it.job.as_ref() == Some(job)) else {
            return JobVerdict::Stale;
        };
        repository.job = None;
        repository.is_late = false;
        repository.is_cancelled = false;
        let verdict = repository.judge(job, outcome, now_ms);
        repository.is_abandoned = false;
        repository.tickets.end(IngestTicket::is_running, verdict, now_ms);
        // An ingest cannot start before the load succeeds, so the waiting tickets fail with the load.
        if job.kind == JobKind::Load && verdict == JobVerdict::Failed {
            repository.tickets.end(IngestTicket::is_waiting, verdict, now_ms);
        }
        let has_failed = matches!(verdict, JobVerdict::Failed | JobVerdict::Late);
        let retry_at_ms = if has_failed { now_ms + RETRY_PAUSE_MS } else { 0 };
        if job.kind == JobKind::Checkpoint {
            repository.is_degraded = has_failed;
            repository.checkpoint_at_ms = retry_at_ms;
        } else {
            repository.is_failing = has_failed;
            repository.ingest_at_ms = retry_at_ms;
            repository.service_needs_ingest |= has_failed;
        }
        verdict
    }

    /// Returns the actions that are due: cancel useless jobs, evict snapshots, and start jobs on free workers.
    pub fn advance(&mut self, now_ms: u64) -> Vec<ScheduleAction> {
        let mut actions = Vec::new();
        for (name, repository) in &mut self.repositories {
            if !repository.is_served {
                repository.tickets.end(IngestTicket::is_waiting, JobVerdict::Stale, now_ms);
            } else if repository.service_needs_ingest || (!repository.is_loaded && repository.calls > 0) {
                // The service itself needs an ingest, so it opens a ticket without a caller.
                repository.tickets.open(None, &mut self.counter, now_ms);
            }
            let Some(job) = &repository.job else { continue };
            repository.is_late = now_ms >= job.deadline_ms;
            let is_useless =
                repository.is_late || repository.is_abandoned || job.expected_revision != repository.source_revision;
            if is_useless && !repository.is_cancelled {
                repository.is_cancelled = true;
                actions.push(ScheduleAction::Cancel(name.clone()));
            }
        }
        self.evict(&mut actions, now_ms);
        let running = self.repositories.values().filter(|it| it.job.is_some()).count();
        let started = (running..self.limits.workers).map_while(|_| self.start(now_ms));
        actions.extend(started.map(ScheduleAction::Start));
        actions
    }

    /// Evicts the repositories that are not served, and the least recently used ones beyond `loaded_max`. Skips those
    /// that are busy or unsaved.
    fn evict(&mut self, actions: &mut Vec<ScheduleAction>, now_ms: u64) {
        let mut loaded = Vec::from_iter(self.repositories.iter_mut().filter(|(_, repository)| repository.is_loaded));
        loaded.sort_by_key(|(_, repository)| Reverse((repository.is_served, repository.last_call)));
        for (rank, (name, repository)) in loaded.into_iter().enumerate() {
            if (rank >= self.limits.loaded_max || !repository.is_served) && repository.may_be_evicted() {
                repository.is_loaded = false;
                repository.service_needs_ingest = false;
                repository.is_failing = false;
                repository.published = None;
                // Tickets can still be waiting here only if the repository is failing, so they end as failed.
                repository.tickets.end(IngestTicket::is_waiting, JobVerdict::Failed, now_ms);
                actions.push(ScheduleAction::Evict(name.clone()));
            }
        }
    }

    /// Starts one job, for the waiting repository whose last job began longest ago.
    fn start(&mut self, now_ms: u64) -> Option<ScheduledJob> {
        let waiting = self.repositories.iter_mut();
        let waiting = waiting.filter_map(|(name, repository)| Some((repository.next_job(now_ms)?, name, repository)));
        let (kind, name, repository) = waiting.min_by_key(|(_, _, repository)| repository.last_job)?;
        self.counter += 1;
        repository.last_job = self.counter;
        let ticket = if kind == JobKind::Ingest {
            repository.service_needs_ingest = false;
            repository.tickets.start(now_ms)
        } else {
            None
        };
        repository.job = Some(ScheduledJob {
            id: ticket.unwrap_or(self.counter),
            repository: name.clone(),
            kind,
            deadline_ms: now_ms.saturating_add(self.limits.job_ms),
            expected_revision: repository.source_revision,
        });
        repository.job.clone()
    }
}
