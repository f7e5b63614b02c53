//! Carries out what `schedule` decides. It runs background *jobs* (load, ingest, checkpoint) on worker threads, and
//! lets *calls*, the requests of agents and persons, use the snapshots.
//!
//! A *brain* is the state for one repository. Its *source* is the repository's address and served paths.
//! Its *published* snapshot is the index that answers calls now, and each new snapshot gets a higher *generation*
//! number. Reads run in parallel, but the writes of one brain run one at a time.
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
use super::schedule::{Access, Action, Job, Kind, Limits, Outcome, Refusal, Schedule, Status, Verdict};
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

    /// Loads the snapshot of the latest checkpoint, with its generation. `None` if there is no usable checkpoint.
    fn load(&self, name: &str) -> Result<Option<(Self::Snapshot, u64)>, String>;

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

/// What one call reads.
pub struct Published<B: Backend> {
    /// The snapshot. It fits the source.
    pub snapshot: Arc<B::Snapshot>,
    /// Its generation.
    pub generation: u64,
    /// The source.
    pub source: B::Source,
    /// The state of the brain when the call began to read.
    pub status: Status,
}

/// What the runtime holds for one brain.
struct Slot<B: Backend> {
    /// `None` if the repository is not served.
    source: Option<B::Source>,
    /// The published snapshot, and its generation.
    snapshot: Option<(Arc<B::Snapshot>, u64)>,
    /// Admits waiting writes in the order of their arrival.
    writer: Arc<tokio::sync::Mutex<()>>,
    is_cancelled: Arc<AtomicBool>,
}

struct State<B: Backend> {
    schedule: Schedule,
    slots: BTreeMap<String, Slot<B>>,
}

/// All brains of one process.
pub struct Runtime<B: Backend> {
    backend: B,
    state: Mutex<State<B>>,
    health: Health,
    begun: Monotonic,
    /// Wakes [`Runtime::run`].
    has_work: Notify,
    /// Wakes the calls that wait for a snapshot.
    has_changed: Notify,
}

/// A guard for a call that the schedule has admitted. Dropping it tells the schedule that the call has ended.
struct Admitted<B: Backend> {
    runtime: Arc<Runtime<B>>,
    name: String,
    access: Access,
}

impl<B: Backend> Drop for Admitted<B> {
    fn drop(&mut self) {
        self.runtime.change(|it| it.schedule.leave(&self.name, self.access));
    }
}

/// The result of a job, with the snapshot that it has loaded or built.
type Ended<B> = Result<(Outcome, Option<<B as Backend>::Snapshot>), String>;

impl<B: Backend> Runtime<B> {
    /// A runtime without brains.
    pub fn new(backend: B, limits: Limits, diagnostics: &Diagnostics) -> Arc<Runtime<B>> {
        let schedule = Schedule::new(limits).with_ids_after(world::now_unix_ms());
        Arc::new(Runtime {
            backend,
            state: Mutex::new(State { schedule, slots: BTreeMap::new() }),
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

    fn lock(&self) -> MutexGuard<'_, State<B>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the state under its lock, and wakes the loop that advances the schedule.
    fn change<R>(&self, work: impl FnOnce(&mut State<B>) -> R) -> R {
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
        self.change(|State { schedule, slots }| {
            for name in sources.keys() {
                slots.entry(name.clone()).or_insert_with(|| Slot {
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

    /// Asks for an ingest on behalf of a subject. Returns the id of the *ticket* that tracks this request.
    pub fn request(&self, name: &str, subject: &str) -> Result<u64, Refusal> {
        self.change(|it| it.schedule.request(name, subject, self.now_ms()))
    }

    /// Cancels a subject's own ticket: see [`Schedule::cancel`].
    pub fn cancel(&self, name: &str, id: u64, subject: &str) -> Result<(), CancelError> {
        self.change(|it| it.schedule.cancel(name, id, subject, self.now_ms()))
    }

    /// The state of a brain, with its tickets. It needs no snapshot.
    pub fn status(&self, name: &str) -> Status {
        self.lock().schedule.brains().get(name).cloned().unwrap_or_default()
    }

    /// The snapshot that answers now. Unlike a call, this does not load the brain or protect it from eviction.
    ///
    /// # Errors
    /// [`Refusal`] with the reason why there is no such snapshot.
    pub fn published(&self, name: &str) -> Result<Published<B>, Refusal> {
        let state = self.lock();
        let slot = state.slots.get(name).ok_or(Refusal::NotServed)?;
        let status = state.schedule.brains().get(name).ok_or(Refusal::NotServed)?;
        let source = slot.source.clone().ok_or(Refusal::NotServed)?;
        match slot.snapshot.clone().filter(|(snapshot, _)| B::fits(snapshot, &source)) {
            Some((snapshot, generation)) => Ok(Published { snapshot, generation, source, status: status.clone() }),
            None if status.is_failing => Err(Refusal::Failing),
            None => Err(Refusal::Building),
        }
    }

    async fn wait_for_snapshot(&self, name: &str) -> Result<Published<B>, Refusal> {
        let published = async {
            loop {
                let changed = self.has_changed.notified();
                match self.published(name) {
                    Err(Refusal::Building) => changed.await,
                    other => return other,
                }
            }
        };
        world::timeout(SNAPSHOT_WAIT, published).await.unwrap_or(Err(Refusal::Building))
    }

    /// Runs `work` on the published snapshot. Writes of one brain run one after the other.
    ///
    /// # Errors
    /// [`Refusal`]. Then `work` has not run.
    pub async fn call<R: Send + 'static>(
        self: &Arc<Self>,
        name: &str,
        access: Access,
        work: impl FnOnce(&B, &Published<B>) -> R + Send + 'static,
    ) -> Result<R, Refusal> {
        let writer = self.change(|it| {
            let slot = it.slots.get(name).ok_or(Refusal::NotServed)?;
            it.schedule.enter(name, access).map(|()| Arc::clone(&slot.writer))
        })?;
        let admitted = Admitted { runtime: Arc::clone(self), name: name.to_owned(), access };
        let wait = self.health.begin_wait(access);
        let writer_guard = match access {
            Access::Write => Some(writer.lock_owned().await),
            Access::Read => None,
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
        self.lock().slots.values().for_each(|it| it.is_cancelled.store(true, Ordering::Relaxed));
        loop {
            let changed = self.has_changed.notified();
            if self.lock().schedule.brains().values().all(|it| it.job.is_none()) {
                return;
            }
            changed.await;
        }
    }

    /// Carries out the actions that the schedule has due now, and updates the metrics.
    fn advance(self: &Arc<Self>) {
        let mut state = self.lock();
        let now_ms = self.now_ms();
        for action in state.schedule.advance(now_ms) {
            let (Action::Start(Job { brain, .. }) | Action::Cancel(brain) | Action::Evict(brain)) = &action;
            if let (Action::Start(_), Some(status)) = (&action, state.schedule.brains().get(brain)) {
                self.health.count_waits(status, now_ms);
            }
            let Some(slot) = state.slots.get_mut(brain) else {
                continue;
            };
            match action {
                Action::Start(job) => self.start(job, slot),
                Action::Cancel(_) => slot.is_cancelled.store(true, Ordering::Relaxed),
                Action::Evict(_) => slot.snapshot = None,
            }
        }
        self.health.show(state.schedule.brains(), now_ms);
    }

    fn start(self: &Arc<Self>, job: Job, slot: &mut Slot<B>) {
        slot.is_cancelled = Arc::default();
        let source = slot.source.clone();
        let snapshot = slot.snapshot.clone();
        let is_cancelled = Arc::clone(&slot.is_cancelled);
        let runtime = Arc::clone(self);
        let name = job.brain.clone();
        let kind = job.kind;
        let work = world::blocking(move || -> Ended<B> {
            let backend = &runtime.backend;
            match (kind, source, snapshot) {
                (Kind::Load, ..) => {
                    let (snapshot, generation) = backend.load(&name)?.unzip();
                    Ok((Outcome::Loaded(generation), snapshot))
                }
                (Kind::Ingest, Some(source), previous) => {
                    let built = backend.ingest(
                        &name,
                        &source,
                        previous.as_ref().map(|(snapshot, _)| &**snapshot),
                        &is_cancelled,
                    )?;
                    Ok((built.as_ref().map_or(Outcome::Unchanged, |_| Outcome::Ingested), built))
                }
                (Kind::Checkpoint, _, Some((snapshot, generation))) => {
                    backend.checkpoint(&name, &snapshot, generation)?;
                    Ok((Outcome::Saved, None))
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
    fn finish(&self, job: &Job, ended: Ended<B>) {
        let (outcome, snapshot) = ended.unwrap_or_else(|error| {
            tracing::warn!(job = job.id, kind = job.kind.word(), repository = job.brain, error, "a job has failed");
            (Outcome::Failed, None)
        });
        let verdict = self.change(|state| {
            let verdict = state.schedule.finish(job, outcome, self.now_ms());
            if let (Verdict::Publish(generation), Some(slot)) = (verdict, state.slots.get_mut(&job.brain)) {
                slot.snapshot = snapshot.map(|it| (Arc::new(it), generation));
            }
            verdict
        });
        if let Verdict::Publish(generation) = verdict {
            tracing::info!(
                job = job.id,
                kind = job.kind.word(),
                repository = job.brain,
                generation,
                "published a snapshot"
            );
        }
        self.health.count(job.kind, verdict);
        self.has_changed.notify_waiters();
    }
}
