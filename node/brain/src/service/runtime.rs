//! Executes what `schedule` decides. It runs loads, ingests and checkpoints on worker threads, and lets the calls of
//! agents and persons use the snapshots. Reads run in parallel, but the writes of one repository run one at a time.
//!
//! Git, parsers and disks are behind [`Backend`], so the simulated world runs this file as it is. The state's lock is
//! never held while the backend works, so health checks and reads do not wait for a job.

#[cfg(not(madsim))]
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::FutureExt;
use redlatch_base::Ignore;
use redlatch_base::world::{self, Monotonic};
use redlatch_service::diagnostics::Diagnostics;
use tokio::sync::Notify;

use super::health::Health;
use super::schedule::{
    CallAccess, CallRefusal, JobKind, JobOutcome, JobSchedule, JobVerdict, RepositoryStatus, ScheduleAction,
    ScheduleLimits, ScheduledJob,
};
use super::tickets::CancelError;

/// How often deadlines and pauses are compared with the clock.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a call waits for a snapshot.
const SNAPSHOT_WAIT: Duration = Duration::from_secs(10);

/// The blocking work of the jobs. An error is one sentence for the log.
pub trait Backend: Send + Sync + 'static {
    /// The address and the served paths of a repository.
    type Source: Clone + PartialEq + Send + Sync;
    /// What calls read.
    type Snapshot: Send + Sync;

    /// Whether a snapshot was built for exactly the served paths of this source.
    fn fits(snapshot: &Self::Snapshot, source: &Self::Source) -> bool;

    /// Loads the snapshot of the latest checkpoint. `None` if there is no usable checkpoint.
    fn load(&self, name: &str) -> Result<Option<NumberedSnapshot<Self::Snapshot>>, String>;

    /// Fetches the branch, and builds its snapshot. Returns `None` if `previous` is still up to date.
    ///
    /// # Errors
    /// If the repository cannot be read, or soon after `is_cancelled` is set.
    fn ingest(
        &self,
        name: &str,
        source: &Self::Source,
        previous: Option<&Self::Snapshot>,
        is_cancelled: &AtomicBool,
    ) -> Result<Option<Self::Snapshot>, String>;

    /// Makes a snapshot durable.
    fn checkpoint(&self, name: &str, snapshot: &Self::Snapshot, generation: u64) -> Result<(), String>;
}

/// A snapshot with its generation.
#[derive(Clone)]
pub struct NumberedSnapshot<S> {
    /// The snapshot.
    pub snapshot: S,
    /// Rises with each new snapshot of the repository.
    pub generation: u64,
}

/// The snapshot that answers one call.
pub struct PublishedSnapshot<B: Backend> {
    /// The snapshot. It fits the source.
    pub snapshot: Arc<B::Snapshot>,
    /// Its generation.
    pub generation: u64,
    /// The repository's address and served paths.
    pub source: B::Source,
    /// The state of the repository when the call began to read.
    pub status: RepositoryStatus,
}

/// What the runtime holds for one repository.
struct RepositorySlot<B: Backend> {
    /// `None` if the repository is not served.
    source: Option<B::Source>,
    /// The snapshot that answers calls.
    snapshot: Option<NumberedSnapshot<Arc<B::Snapshot>>>,
    /// Admits waiting writes in the order of their arrival.
    writer: Arc<tokio::sync::Mutex<()>>,
    is_cancelled: Arc<AtomicBool>,
}

struct RuntimeState<B: Backend> {
    schedule: JobSchedule,
    slots: BTreeMap<String, RepositorySlot<B>>,
}

/// All repositories of one process.
pub struct Runtime<B: Backend> {
    backend: B,
    state: Mutex<RuntimeState<B>>,
    health: Health,
    begun: Monotonic,
    /// Wakes [`Runtime::run`].
    has_work: Notify,
    /// Wakes the calls that wait for a snapshot.
    has_changed: Notify,
}

/// A guard for a call that the schedule has admitted. Dropping it tells the schedule that the call has ended.
struct AdmittedCall<B: Backend> {
    runtime: Arc<Runtime<B>>,
    name: String,
    access: CallAccess,
}

impl<B: Backend> Drop for AdmittedCall<B> {
    fn drop(&mut self) {
        self.runtime.change(|state| state.schedule.leave(&self.name, self.access));
    }
}

struct JobOutput<B: Backend> {
    outcome: JobOutcome,
    /// The snapshot that the job has loaded or built.
    snapshot: Option<B::Snapshot>,
}

impl<B: Backend> Runtime<B> {
    /// A runtime without repositories.
    pub fn new(backend: B, limits: ScheduleLimits, diagnostics: &Diagnostics) -> Arc<Runtime<B>> {
        let schedule = JobSchedule::new(limits).with_ids_after(world::now_unix_ms());
        Arc::new(Runtime {
            backend,
            state: Mutex::new(RuntimeState { schedule, slots: BTreeMap::new() }),
            health: Health::new(diagnostics),
            begun: Monotonic::now(),
            has_work: Notify::new(),
            has_changed: Notify::new(),
        })
    }

    /// The backend.
    pub fn backend(&self) -> &B {
        &self.backend
    }

    fn lock(&self) -> MutexGuard<'_, RuntimeState<B>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the state under its lock, and wakes the loop that advances the schedule.
    fn change<R>(&self, work: impl FnOnce(&mut RuntimeState<B>) -> R) -> R {
        let result = work(&mut self.lock());
        self.has_work.notify_one();
        result
    }

    /// The clock of the schedule and its tickets.
    pub fn now_ms(&self) -> u64 {
        u64::try_from(self.begun.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Serves exactly these repositories from here on. Once this returns, no call begins to read a snapshot that was
    /// built for other served paths.
    pub fn serve(&self, mut sources: BTreeMap<String, B::Source>) {
        self.change(|RuntimeState { schedule, slots }| {
            for name in sources.keys() {
                slots.entry(name.clone()).or_insert_with(|| RepositorySlot {
                    source: None,
                    snapshot: None,
                    writer: Arc::default(),
                    is_cancelled: Arc::default(),
                });
            }
            for (name, slot) in slots {
                let source = sources.remove(name);
                if slot.source != source {
                    schedule.change_source(name, source.is_some());
                    slot.source = source;
                }
            }
        });
        self.has_changed.notify_waiters();
    }

    /// Asks for an ingest, because the branch may have moved.
    pub fn refresh(&self, name: &str) {
        self.change(|it| it.schedule.refresh(name));
    }

    /// Asks for an ingest on behalf of a subject. Returns the id of the ticket that tracks this request.
    pub fn request(&self, name: &str, subject: &str) -> Result<u64, CallRefusal> {
        self.change(|state| state.schedule.request(name, subject, self.now_ms()))
    }

    /// Cancels a subject's own ticket: see [`JobSchedule::cancel`].
    pub fn cancel(&self, name: &str, id: u64, subject: &str) -> Result<(), CancelError> {
        self.change(|state| state.schedule.cancel(name, id, subject, self.now_ms()))
    }

    /// The state of a repository, with its tickets. It needs no snapshot.
    pub fn status(&self, name: &str) -> RepositoryStatus {
        self.lock().schedule.repositories().get(name).cloned().unwrap_or_default()
    }

    /// The snapshot that answers now. Unlike a call, this does not load the repository or protect it from eviction.
    ///
    /// # Errors
    /// [`CallRefusal`] with the reason why there is no such snapshot.
    pub fn published(&self, name: &str) -> Result<PublishedSnapshot<B>, CallRefusal> {
        let state = self.lock();
        let slot = state.slots.get(name).ok_or(CallRefusal::NotServed)?;
        let status = state.schedule.repositories().get(name).ok_or(CallRefusal::NotServed)?;
        let source = slot.source.clone().ok_or(CallRefusal::NotServed)?;
        match slot.snapshot.clone().filter(|it| B::fits(&it.snapshot, &source)) {
            Some(NumberedSnapshot { snapshot, generation }) => {
                Ok(PublishedSnapshot { snapshot, generation, source, status: status.clone() })
            }
            None if status.is_failing => Err(CallRefusal::Failing),
            None => Err(CallRefusal::Building),
        }
    }

    async fn wait_for_snapshot(&self, name: &str) -> Result<PublishedSnapshot<B>, CallRefusal> {
        let published = async {
            loop {
                let changed = self.has_changed.notified();
                match self.published(name) {
                    Err(CallRefusal::Building) => changed.await,
                    other => return other,
                }
            }
        };
        world::timeout(SNAPSHOT_WAIT, published).await.unwrap_or(Err(CallRefusal::Building))
    }

    /// Runs `work` on the published snapshot. Writes of one repository run one after the other.
    ///
    /// # Errors
    /// [`CallRefusal`]. Then `work` has not run.
    pub async fn call<R: Send + 'static>(
        self: &Arc<Self>,
        name: &str,
        access: CallAccess,
        work: impl FnOnce(&B, &PublishedSnapshot<B>) -> R + Send + 'static,
    ) -> Result<R, CallRefusal> {
        let writer = self.change(|state| {
            let slot = state.slots.get(name).ok_or(CallRefusal::NotServed)?;
            state.schedule.enter(name, access).map(|()| Arc::clone(&slot.writer))
        })?;
        let admitted = AdmittedCall { runtime: Arc::clone(self), name: name.to_owned(), access };
        let wait = self.health.begin_wait(access);
        let writer_guard = match access {
            CallAccess::Write => Some(writer.lock_owned().await),
            CallAccess::Read => None,
        };
        let published = self.wait_for_snapshot(name).await?;
        drop(wait);
        // Move both guards into the closure, because the work continues even if the caller drops this future.
        Ok(world::blocking(move || {
            let admitted = admitted;
            let _writer_guard = writer_guard;
            work(&admitted.runtime.backend, &published)
        })
        .await)
    }

    /// Runs the jobs until the future is dropped.
    pub async fn run(self: Arc<Self>) {
        loop {
            self.advance();
            world::timeout(POLL_INTERVAL, self.has_work.notified()).await.ignore("the timeout only ends the wait");
        }
    }

    /// Cancels the jobs, and waits for their end. Call it after [`Runtime::run`] is dropped.
    pub async fn drain(&self) {
        self.lock().slots.values().for_each(|slot| slot.is_cancelled.store(true, Ordering::Relaxed));
        loop {
            let changed = self.has_changed.notified();
            if self.lock().schedule.repositories().values().all(|it| it.job.is_none()) {
                return;
            }
            changed.await;
        }
    }

    /// Executes the actions that the schedule has due now, and updates the metrics.
    fn advance(self: &Arc<Self>) {
        let mut state = self.lock();
        let now_ms = self.now_ms();
        for action in state.schedule.advance(now_ms) {
            let (ScheduleAction::Start(ScheduledJob { repository, .. })
            | ScheduleAction::Cancel(repository)
            | ScheduleAction::Evict(repository)) = &action;
            if let (ScheduleAction::Start(_), Some(status)) = (&action, state.schedule.repositories().get(repository)) {
                self.health.count_waits(status, now_ms);
            }
            let Some(slot) = state.slots.get_mut(repository) else {
                continue;
            };
            match action {
                ScheduleAction::Start(job) => self.start(job, slot),
                ScheduleAction::Cancel(_) => slot.is_cancelled.store(true, Ordering::Relaxed),
                ScheduleAction::Evict(_) => slot.snapshot = None,
            }
        }
        self.health.update(state.schedule.repositories(), now_ms);
    }

    fn start(self: &Arc<Self>, job: ScheduledJob, slot: &mut RepositorySlot<B>) {
        slot.is_cancelled = Arc::default();
        let source = slot.source.clone();
        let snapshot = slot.snapshot.clone();
        let is_cancelled = Arc::clone(&slot.is_cancelled);
        let runtime = Arc::clone(self);
        let name = job.repository.clone();
        let kind = job.kind;
        let work = world::blocking(move || -> Result<JobOutput<B>, String> {
            let backend = &runtime.backend;
            match (kind, source, snapshot) {
                (JobKind::Load, ..) => {
                    let loaded = backend.load(&name)?;
                    let outcome = JobOutcome::Loaded(loaded.as_ref().map(|it| it.generation));
                    Ok(JobOutput { outcome, snapshot: loaded.map(|it| it.snapshot) })
                }
                (JobKind::Ingest, Some(source), previous) => {
                    let built =
                        backend.ingest(&name, &source, previous.as_ref().map(|it| &*it.snapshot), &is_cancelled)?;
                    let outcome = built.as_ref().map_or(JobOutcome::Unchanged, |_| JobOutcome::Ingested);
                    Ok(JobOutput { outcome, snapshot: built })
                }
                (JobKind::Checkpoint, _, Some(NumberedSnapshot { snapshot, generation })) => {
                    backend.checkpoint(&name, &snapshot, generation)?;
                    Ok(JobOutput { outcome: JobOutcome::Saved, snapshot: None })
                }
                _ => Err("the job has no input".to_owned()),
            }
        });
        let runtime = Arc::clone(self);
        world::spawn(async move {
            let ended = AssertUnwindSafe(work).catch_unwind().await;
            runtime.finish(&job, ended.unwrap_or_else(|_| Err("the job has panicked".to_owned())));
        });
    }

    /// Reports a job's result to the schedule, and publishes the job's snapshot if the schedule accepts it.
    fn finish(&self, job: &ScheduledJob, ended: Result<JobOutput<B>, String>) {
        let JobOutput { outcome, snapshot } = ended.unwrap_or_else(|error| {
            tracing::warn!(
                job = job.id,
                kind = job.kind.word(),
                repository = job.repository,
                error,
                "a job has failed"
            );
            JobOutput { outcome: JobOutcome::Failed, snapshot: None }
        });
        let verdict = self.change(|state| {
            let verdict = state.schedule.finish(job, outcome, self.now_ms());
            if let (JobVerdict::Publish(generation), Some(slot)) = (verdict, state.slots.get_mut(&job.repository)) {
                slot.snapshot = snapshot.map(|snapshot| NumberedSnapshot { snapshot: Arc::new(snapshot), generation });
            }
            verdict
        });
        if let JobVerdict::Publish(generation) = verdict {
            tracing::info!(
                job = job.id,
                kind = job.kind.word(),
                repository = job.repository,
                generation,
                "published a snapshot"
            );
        }
        self.health.count(job.kind, verdict);
        self.has_changed.notify_waiters();
    }
}
