//! The service's scheduler. It decides which job runs, whether a job's result is used, which calls are admitted, and
//! which snapshot is *evicted* from memory. It does no I/O: `runtime` reports events, and carries out the actions.
//!
//! A *brain* is the state for one repository, and its *source* is the repository's address and served paths. A *call*
//! is a request of an agent or person, and a *ticket* is a request for an ingest. The *published* snapshot answers
//! calls, and each new snapshot gets a higher *generation* number. A brain moves through these states:
//!
//! ```text
//!   evicted ─ load ─▶ clean ─ ingest ─▶ unsaved ─ checkpoint ─▶ clean ─ least recently used ─▶ evicted
//!                                          └─ failed: degraded_persistence, serves on, retries
//! ```
//!
//! A brain runs one job at a time. A job that is past its deadline (*late*) keeps its worker until it ends, so the
//! number of threads stays bounded.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::tickets::{CancelError, Ticket, Tickets};
use crate::planted::Bug;

/// Pause after a failed job, in milliseconds.
pub const RETRY_PAUSE_MS: u64 = 5_000;

/// The bounds of the service.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The most jobs that run at the same time.
    pub workers: usize,
    /// The most writes that one brain admits, including the running write.
    pub queue: usize,
    /// The most brains in memory. The number is exceeded while too many brains cannot be evicted.
    pub loaded_max: usize,
    /// How long one job may run, in milliseconds.
    pub job_ms: u64,
}

/// What a job does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Reads the latest checkpoint.
    Load,
    /// Fetches the branch, and builds its snapshot.
    Ingest,
    /// Writes the published snapshot to the disk.
    Checkpoint,
}

impl Kind {
    /// The word in logs and metrics.
    pub fn word(self) -> &'static str {
        match self {
            Kind::Load => "load",
            Kind::Ingest => "ingest",
            Kind::Checkpoint => "checkpoint",
        }
    }
}

/// One piece of work for a worker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// Unique in this process. An ingest has the id of its oldest ticket.
    pub id: u64,
    /// The repository.
    pub brain: String,
    /// What it does.
    pub kind: Kind,
    /// When it becomes late.
    pub deadline_ms: u64,
    /// The revision of the brain's source when the job started. If it differs when an ingest ends, the result is stale.
    pub expected_revision: u64,
}

/// How a job has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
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
pub enum Verdict {
    /// Its snapshot answers from now on, with this generation.
    Publish(u64),
    /// The job has succeeded, but has no new snapshot to publish.
    Done,
    /// The source has changed meanwhile.
    Stale,
    /// The deadline has passed.
    Late,
    /// The job has failed, and is repeated after a pause.
    Failed,
    /// Its callers have cancelled it.
    Cancelled,
}

impl Verdict {
    /// The word in logs and metrics.
    pub fn word(self) -> &'static str {
        match self {
            Verdict::Publish(_) | Verdict::Done => "done",
            Verdict::Stale => "stale",
            Verdict::Late => "late",
            Verdict::Failed => "failed",
            Verdict::Cancelled => "cancelled",
        }
    }
}

/// What the runtime must do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Run the job, and report its end with [`Schedule::finish`].
    Start(Job),
    /// Ask the job of this brain to end.
    Cancel(String),
    /// Drop the snapshot of this brain.
    Evict(String),
}

/// Whether a call only reads, or also writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// It reads a snapshot.
    Read,
    /// It writes, so it waits in a queue until the brain's earlier writes have ended.
    Write,
}

/// Why a call has not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The repository has no served paths.
    NotServed,
    /// Too many writes wait.
    QueueFull,
    /// The snapshot of the served paths is not built yet.
    Building,
    /// The served paths have no snapshot, and the last attempt to build it has failed.
    Failing,
}

/// The state of one brain.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// Whether the repository has served paths.
    pub is_served: bool,
    /// Whether the checkpoint has been read since the last eviction.
    pub is_loaded: bool,
    /// The generation in memory.
    pub published: Option<u64>,
    /// The generation of the last acknowledged checkpoint.
    pub saved: Option<u64>,
    /// Whether the last checkpoint has failed.
    pub is_degraded: bool,
    /// Whether the last load or ingest has failed.
    pub is_failing: bool,
    /// The running job.
    pub job: Option<Job>,
    /// Whether that job runs after its deadline.
    pub is_late: bool,
    /// Waiting and running writes.
    pub writes: usize,
    /// The requests for ingests.
    pub tickets: Tickets,
    /// Admitted calls, both reads and writes, that have not ended.
    calls: usize,
    /// Rises when the address or the served paths change.
    revision: u64,
    highest_generation: u64,
    /// Whether the service itself needs an ingest.
    is_due: bool,
    /// Whether all tickets of the running ingest were cancelled while no other ticket waited.
    is_abandoned: bool,
    /// Whether the runtime has already been told to cancel the running job.
    is_cancelled: bool,
    /// The earliest time for the next load or ingest. A failure moves it into the future.
    ingest_at_ms: u64,
    /// The earliest time for the next checkpoint.
    checkpoint_at_ms: u64,
    /// The schedule's counter at the latest call. The brain with the lowest value is evicted first.
    last_call: u64,
    /// The schedule's counter when the latest job started. The brain with the lowest value gets the next worker.
    last_job: u64,
}

impl Status {
    fn needs_ingest(&self) -> bool {
        self.is_due || self.tickets.iter().any(Ticket::is_waiting)
    }

    fn next_job(&self, now_ms: u64) -> Option<Kind> {
        let may_build = self.is_served && self.ingest_at_ms <= now_ms;
        if self.job.is_some() {
            None
        } else if !self.is_loaded {
            (may_build && (self.needs_ingest() || self.calls > 0)).then_some(Kind::Load)
        } else if self.published != self.saved && self.checkpoint_at_ms <= now_ms {
            Some(Kind::Checkpoint)
        } else {
            (may_build && self.needs_ingest()).then_some(Kind::Ingest)
        }
    }

    fn may_be_evicted(&self) -> bool {
        let is_saved = self.published == self.saved || Bug::EvictsUnsaved.planted();
        let has_work = self.is_served && self.needs_ingest() && !self.is_failing;
        is_saved && !has_work && self.job.is_none() && self.calls == 0
    }

    /// Decides whether the result of a job is used. If it is, updates the published and saved generations.
    fn judge(&mut self, job: &Job, outcome: Outcome, now_ms: u64) -> Verdict {
        match (job.kind, outcome) {
            (Kind::Ingest, _) if self.is_abandoned => Verdict::Cancelled,
            (Kind::Ingest, _) if job.expected_revision != self.revision => Verdict::Stale,
            (Kind::Ingest, _) if now_ms >= job.deadline_ms => Verdict::Late,
            (Kind::Ingest, Outcome::Unchanged) => Verdict::Done,
            (Kind::Ingest, Outcome::Ingested) => {
                self.highest_generation += 1;
                self.published = Some(self.highest_generation);
                Verdict::Publish(self.highest_generation)
            }
            (Kind::Load, Outcome::Loaded(generation)) => {
                self.is_loaded = true;
                // The branch may have moved since the checkpoint.
                self.is_due = true;
                self.published = generation;
                self.saved = generation;
                self.highest_generation = self.highest_generation.max(generation.unwrap_or(0));
                generation.map_or(Verdict::Done, Verdict::Publish)
            }
            (Kind::Checkpoint, Outcome::Saved) => {
                self.saved = self.published;
                Verdict::Done
            }
            _ => Verdict::Failed,
        }
    }
}

/// The state of all brains.
#[derive(Clone, Debug)]
pub struct Schedule {
    limits: Limits,
    brains: BTreeMap<String, Status>,
    /// Rises with each call, job and ticket. It supplies their ids and their order.
    counter: u64,
}

impl Schedule {
    /// A schedule without brains.
    pub fn new(limits: Limits) -> Schedule {
        Schedule { limits, brains: BTreeMap::new(), counter: 0 }
    }

    /// Makes all ids greater than `last`, so that an id from before a restart cannot refer to a job of this process.
    #[must_use]
    pub fn with_ids_after(self, last: u64) -> Schedule {
        Schedule { counter: last, ..self }
    }

    /// The brains, by repository.
    pub fn brains(&self) -> &BTreeMap<String, Status> {
        &self.brains
    }

    /// The address or the served paths of a repository have changed. A running ingest becomes stale.
    pub fn change_source(&mut self, name: &str, is_served: bool) {
        let brain = self.brains.entry(name.to_owned()).or_default();
        brain.revision += 1;
        brain.is_served = is_served;
        brain.is_due = true;
        brain.is_failing = false;
        brain.ingest_at_ms = 0;
    }

    /// Asks for another ingest, because the branch may have moved. The result of a running ingest is still published.
    /// Otherwise frequent landings could keep the brain from ever getting a new snapshot.
    pub fn refresh(&mut self, name: &str) {
        if let Some(brain) = self.brains.get_mut(name) {
            brain.is_due = true;
        }
    }

    /// A subject asks for an ingest. Returns the id of its ticket.
    pub fn request(&mut self, name: &str, subject: &str, now_ms: u64) -> Result<u64, Refusal> {
        let brain = self.brains.get_mut(name).filter(|it| it.is_served).ok_or(Refusal::NotServed)?;
        Ok(brain.tickets.open(Some(subject), &mut self.counter, now_ms))
    }

    /// Cancels a subject's own ticket. The ingest stops only if neither the service nor another open ticket needs an
    /// ingest.
    pub fn cancel(&mut self, name: &str, id: u64, subject: &str, now_ms: u64) -> Result<(), CancelError> {
        let brain = self.brains.get_mut(name).ok_or(CancelError::Unknown)?;
        brain.tickets.cancel(id, subject, now_ms)?;
        let is_needed = brain.is_due || brain.tickets.iter().any(Ticket::is_open);
        brain.is_abandoned |= !is_needed && brain.job.as_ref().is_some_and(|it| it.kind == Kind::Ingest);
        Ok(())
    }

    /// Admits a call. The brain stays in memory until [`Schedule::leave`].
    pub fn enter(&mut self, name: &str, access: Access) -> Result<(), Refusal> {
        let brain = self.brains.get_mut(name).filter(|it| it.is_served);
        let brain = brain.ok_or(Refusal::NotServed)?;
        if access == Access::Write && brain.writes >= self.limits.queue {
            return Err(Refusal::QueueFull);
        }
        self.counter += 1;
        brain.last_call = self.counter;
        brain.calls += 1;
        brain.writes += usize::from(access == Access::Write);
        Ok(())
    }

    /// An admitted call has ended.
    pub fn leave(&mut self, name: &str, access: Access) {
        if let Some(brain) = self.brains.get_mut(name) {
            brain.calls -= 1;
            brain.writes -= usize::from(access == Access::Write);
        }
    }

    /// Records that a job has ended, and returns what becomes of its result.
    pub fn finish(&mut self, job: &Job, outcome: Outcome, now_ms: u64) -> Verdict {
        let brain = self.brains.get_mut(&job.brain);
        let Some(brain) = brain.filter(|it| it.job.as_ref() == Some(job)) else {
            return Verdict::Stale;
        };
        brain.job = None;
        brain.is_late = false;
        brain.is_cancelled = false;
        let verdict = brain.judge(job, outcome, now_ms);
        brain.is_abandoned = false;
        brain.tickets.end(Ticket::is_running, verdict, now_ms);
        // An ingest cannot start before the load succeeds, so the waiting tickets fail with the load.
        if job.kind == Kind::Load && verdict == Verdict::Failed {
            brain.tickets.end(Ticket::is_waiting, verdict, now_ms);
        }
        let has_failed = matches!(verdict, Verdict::Failed | Verdict::Late);
        let retry_at_ms = if has_failed { now_ms + RETRY_PAUSE_MS } else { 0 };
        if job.kind == Kind::Checkpoint {
            brain.is_degraded = has_failed;
            brain.checkpoint_at_ms = retry_at_ms;
        } else {
            brain.is_failing = has_failed;
            brain.ingest_at_ms = retry_at_ms;
            brain.is_due |= has_failed;
        }
        verdict
    }

    /// Returns the actions that are due at `now_ms`: cancel useless jobs, evict brains, and start jobs on free workers.
    pub fn advance(&mut self, now_ms: u64) -> Vec<Action> {
        let mut actions = Vec::new();
        for (name, brain) in &mut self.brains {
            if !brain.is_served {
                brain.tickets.end(Ticket::is_waiting, Verdict::Stale, now_ms);
            } else if brain.is_due || (!brain.is_loaded && brain.calls > 0) {
                // The service itself needs an ingest, so it opens a ticket without a caller.
                brain.tickets.open(None, &mut self.counter, now_ms);
            }
            let Some(job) = &brain.job else { continue };
            brain.is_late = now_ms >= job.deadline_ms;
            let is_useless = brain.is_late || brain.is_abandoned || job.expected_revision != brain.revision;
            if is_useless && !brain.is_cancelled {
                brain.is_cancelled = true;
                actions.push(Action::Cancel(name.clone()));
            }
        }
        self.evict(&mut actions, now_ms);
        let running = self.brains.values().filter(|it| it.job.is_some()).count();
        let started = (running..self.limits.workers).map_while(|_| self.start(now_ms));
        actions.extend(started.map(Action::Start));
        actions
    }

    /// Evicts the brains that are not served, and the least recently used ones beyond `loaded_max`. Skips a brain that
    /// is busy or unsaved.
    fn evict(&mut self, actions: &mut Vec<Action>, now_ms: u64) {
        let mut loaded = Vec::from_iter(self.brains.iter_mut().filter(|(_, brain)| brain.is_loaded));
        loaded.sort_by_key(|(_, it)| Reverse((it.is_served, it.last_call)));
        for (rank, (name, brain)) in loaded.into_iter().enumerate() {
            if (rank >= self.limits.loaded_max || !brain.is_served) && brain.may_be_evicted() {
                brain.is_loaded = false;
                brain.is_due = false;
                brain.is_failing = false;
                brain.published = None;
                // Tickets can still be waiting here only if the brain is failing, so they end as failed.
                brain.tickets.end(Ticket::is_waiting, Verdict::Failed, now_ms);
                actions.push(Action::Evict(name.clone()));
            }
        }
    }

    /// Starts one job. Among the brains that have a job to run, it chooses the one whose last job began longest ago.
    fn start(&mut self, now_ms: u64) -> Option<Job> {
        let waiting = self.brains.iter_mut();
        let waiting = waiting.filter_map(|(name, it)| Some((it.next_job(now_ms)?, name, it)));
        let (kind, name, brain) = waiting.min_by_key(|(_, _, brain)| brain.last_job)?;
        self.counter += 1;
        brain.last_job = self.counter;
        let ticket = if kind == Kind::Ingest {
            brain.is_due = false;
            brain.tickets.start(now_ms)
        } else {
            None
        };
        brain.job = Some(Job {
            id: ticket.unwrap_or(self.counter),
            brain: name.clone(),
            kind,
            deadline_ms: now_ms.saturating_add(self.limits.job_ms),
            expected_revision: brain.revision,
        });
        brain.job.clone()
    }
}
