//! Tracks the results of a service's background loops, and reports those that are overdue.
//!
//! ```text
//!   iteration ─▶ Routine::note ─▶ Routines ─┬─▶ report to the nodes ─▶ redlatch status
//!                                           └─▶ /readyz, /metrics ─▶ the alert RedlatchRoutineOverdue
//! ```
//!
//! A routine is overdue if its iterations keep failing, or if none ends. The reader computes that from the clock, so a
//! loop that hangs or has panicked shows too. Routines only inform persons: no decision depends on them.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::Duration;

use redlatch_proto::v1;

use crate::metric_name::{GaugeName, gauge_text};
use crate::world::{self, Monotonic};

/// Time since the last success of a background routine, or since its start. Labels: `routine`, `repository`.
const IDLE: GaugeName = GaugeName::new("redlatch_routine_success_age_milliseconds");
/// 1 if a background routine keeps failing, or ends no round. See docs/operate/monitoring.md#background-routines.
/// Labels: `routine`, `repository`.
const IS_OVERDUE: GaugeName = GaugeName::new("redlatch_routine_is_overdue");

/// The shortest pause after a failure.
const RETRY_PAUSE_MIN: Duration = Duration::from_secs(2);
/// The longest pause after a failure. It must not be much shorter, because forges ban an address after many
/// refused logins.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(15);

/// What a routine does, and when it is overdue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoutinePlan {
    /// One word, for metrics and `/readyz`.
    pub name: &'static str,
    /// Completes the sentence "cannot …". Empty if each error is such a sentence already.
    pub task: &'static str,
    /// For how long its iterations may fail.
    pub patience: Duration,
    /// The longest time between two results. `None` for a condition, which is set only when it changes.
    pub silence_max: Option<Duration>,
    /// Whether the service cannot do its part of a landing while the routine is overdue.
    pub is_blocking: bool,
    /// Whether an error may quote a server, which could repeat a token. Only this host then sees the whole error.
    pub quotes_servers: bool,
}

impl RoutinePlan {
    /// A routine that may fail for half a minute, and that ends an iteration at least every ten minutes.
    #[must_use]
    pub const fn new(name: &'static str, task: &'static str) -> RoutinePlan {
        let silence_max = Some(Duration::from_secs(600));
        RoutinePlan {
            name,
            task,
            patience: Duration::from_secs(30),
            silence_max,
            is_blocking: false,
            quotes_servers: false,
        }
    }
}

#[derive(Debug)]
struct FailureStreak {
    since: Monotonic,
    error: String,
}

#[derive(Debug)]
struct IterationResults {
    succeeded_at: Monotonic,
    ended_at: Monotonic,
    failing: Option<FailureStreak>,
}

#[derive(Debug)]
struct RoutineState {
    plan: RoutinePlan,
    repository: String,
    results: Mutex<IterationResults>,
    log: fn(&str),
}

/// One background loop. Clones share it, and it is no longer listed once the last clone is dropped.
#[derive(Clone, Debug)]
pub struct Routine(Arc<RoutineState>);

/// The state of a routine at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoutineStatus {
    /// Its plan.
    pub plan: RoutinePlan,
    /// Empty if the routine works for all repositories.
    pub repository: String,
    /// The time since its last success, or since its start.
    pub idle: Duration,
    /// What is wrong, as the end of a sentence about the service. `None` unless the routine is overdue.
    pub overdue_reason: Option<String>,
}

impl Routine {
    fn results(&self) -> MutexGuard<'_, IterationResults> {
        self.0.results.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Its plan.
    pub fn plan(&self) -> RoutinePlan {
        self.0.plan
    }

    /// Records the result of an iteration. Logs an error unless the previous iteration had the same one.
    pub fn note<E: Display>(&self, result: Result<(), E>) {
        self.note_at(result.map_err(|it| it.to_string()), Monotonic::now());
    }

    /// Records an iteration without an error.
    pub fn succeeded(&self) {
        self.note_at(Ok(()), Monotonic::now());
    }

    fn note_at(&self, result: Result<(), String>, now: Monotonic) {
        let RoutineState { plan, repository, log, .. } = &*self.0;
        let mut results = self.results();
        results.ended_at = now;
        let earlier = results.failing.take();
        let Err(error) = result else {
            results.succeeded_at = now;
            return;
        };
        let is_new = earlier.as_ref().is_none_or(|it| it.error != error);
        let line = (is_new && plan.silence_max.is_some()).then(|| failure_sentence(plan, &error));
        results.failing = Some(FailureStreak { since: earlier.map_or(now, |it| it.since), error });
        drop(results);
        match line {
            Some(line) if repository.is_empty() => log(&line),
            Some(line) => log(&format!("{repository}: {line}")),
            None => {}
        }
    }

    /// Whether the last iteration has failed.
    pub fn is_failing(&self) -> bool {
        self.results().failing.is_some()
    }

    /// The pause before the next iteration: `usual` after a success, and a growing pause after failures.
    pub fn pause(&self, usual: Duration) -> Duration {
        let results = self.results();
        results
            .failing
            .as_ref()
            .map_or(usual, |failing| (failing.since.elapsed() / 2).clamp(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX))
    }

    /// Runs `iteration` for ever, with the `usual` pause after each success.
    pub async fn repeat<E: Display, F>(&self, usual: Duration, mut iteration: impl FnMut() -> F) -> !
    where
        F: Future<Output = Result<(), E>>,
    {
        loop {
            self.note(iteration().await);
            world::sleep(self.pause(world::poll_pause(usual))).await;
        }
    }

    fn status_at(&self, now: Monotonic) -> RoutineStatus {
        let plan = self.0.plan;
        let results = self.results();
        let is_silent = plan.silence_max.is_some_and(|it| now.since(results.ended_at) > it);
        // A running iteration may still succeed, so only ended ones count. A condition has no iterations.
        let known_until = if plan.silence_max.is_some() { results.ended_at } else { now };
        let failing =
            results.failing.as_ref().filter(|failing| is_silent || known_until.since(failing.since) >= plan.patience);
        let overdue_reason = match failing {
            Some(failing) => Some(failure_sentence(&plan, &failing.error)),
            None => is_silent.then(|| format!("ends no round of its routine {}", plan.name)),
        };
        let is_met = plan.silence_max.is_none() && results.failing.is_none();
        let idle = if is_met { Duration::ZERO } else { now.since(results.succeeded_at) };
        RoutineStatus { plan, repository: self.0.repository.clone(), idle, overdue_reason }
    }
}

fn failure_sentence(plan: &RoutinePlan, error: &str) -> String {
    if plan.task.is_empty() { error.to_owned() } else { format!("cannot {} yet: {error}", plan.task) }
}

impl RoutineStatus {
    /// The fault that every subject may read, if the routine is overdue.
    fn fault(&self) -> Option<v1::Fault> {
        let overdue_reason = self.overdue_reason.as_ref()?;
        // The task and the first clause of an error are redlatch's own words.
        let own_clauses = if self.plan.task.is_empty() { 1 } else { 2 };
        let clauses = overdue_reason.split(": ").take(if self.plan.quotes_servers { own_clauses } else { usize::MAX });
        let text = Vec::from_iter(clauses).join(": ");
        let is_condition = self.plan.silence_max.is_none();
        Some(v1::Fault {
            repository: self.repository.clone(),
            text: if is_condition { format!("is not ready ({}): {text}", self.plan.name) } else { text },
            next: "Run redlatch doctor on its host".to_owned(),
            is_blocking: self.plan.is_blocking,
            routine: self.plan.name.to_owned(),
            idle_ms: u64::try_from(self.idle.as_millis()).unwrap_or(u64::MAX),
            is_condition,
        })
    }
}

/// All routines of a process. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Routines {
    all: Arc<Mutex<Vec<Weak<RoutineState>>>>,
    log: Arc<OnceLock<fn(&str)>>,
}

impl Routines {
    /// Makes the routines that are added from now on log with this function, for a process without `tracing`.
    pub fn log_with(&self, log: fn(&str)) {
        self.log.get_or_init(|| log);
    }

    /// Adds a routine. `repository` is empty if it works for all repositories.
    #[must_use]
    pub fn add(&self, plan: RoutinePlan, repository: &str) -> Routine {
        let now = Monotonic::now();
        let results = Mutex::new(IterationResults { succeeded_at: now, ended_at: now, failing: None });
        let log = self.log.get().copied().unwrap_or(|line| tracing::warn!("{line}"));
        let state = Arc::new(RoutineState { plan, repository: repository.to_owned(), results, log });
        let mut all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|it| it.strong_count() > 0);
        all.push(Arc::downgrade(&state));
        Routine(state)
    }

    /// The present state of each routine.
    pub fn statuses(&self) -> Vec<RoutineStatus> {
        let all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Monotonic::now();
        all.iter().filter_map(Weak::upgrade).map(|it| Routine(it).status_at(now)).collect()
    }

    /// One fault for each overdue routine.
    pub fn faults(&self) -> Vec<v1::Fault> {
        self.statuses().iter().filter_map(RoutineStatus::fault).collect()
    }

    /// The metrics of all routines, in the text format of Prometheus.
    pub fn metrics(&self) -> String {
        // Several routines can have the same labels. The worst one counts.
        let mut worst: BTreeMap<String, (bool, Duration)> = BTreeMap::new();
        for status in self.statuses() {
            let labels = format!("{{repository={:?},routine={:?}}}", status.repository, status.plan.name);
            let worst_so_far = worst.entry(labels).or_default();
            *worst_so_far = (status.overdue_reason.is_some(), status.idle).max(*worst_so_far);
        }
        let idle = worst.iter().map(|(labels, (_, idle))| format!("{labels} {}", idle.as_millis()));
        let overdue = worst.iter().map(|(labels, (is_overdue, _))| format!("{labels} {}", u8::from(*is_overdue)));
        gauge_text(IDLE, "Time since the last success of a background routine.", idle)
            + &gauge_text(IS_OVERDUE, "Whether a background routine is overdue.", overdue)
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    const SURVEY: RoutinePlan = RoutinePlan::new("survey", "compare the refs");

    fn after(start: Monotonic, seconds: u64) -> Monotonic {
        start.plus(Duration::from_secs(seconds))
    }

    #[test]
    fn is_overdue_from_a_lasting_failure_until_the_next_success() {
        let routine = Routines::default().add(SURVEY, "demo");
        let start = Monotonic::now();
        for (second, result, is_overdue) in [
            (0, Err("locked"), false),
            (29, Err("locked"), false),
            (30, Err("disk full"), true),
            (31, Ok(()), false),
            (90, Err("locked"), false),
        ] {
            routine.note_at(result.map_err(str::to_owned), after(start, second));
            let expected = is_overdue.then(|| "cannot compare the refs yet: disk full".to_owned());
            assert_eq!(routine.status_at(after(start, second)).overdue_reason, expected, "at {second}");
        }
        assert_eq!(routine.status_at(after(start, 200)).overdue_reason, None, "one failure may be an accident");
        assert_eq!(routine.status_at(after(start, 200)).idle, Duration::from_secs(169));
    }

    #[test]
    fn a_loop_that_ends_no_round_is_overdue() {
        let routine = Routines::default().add(SURVEY, "demo");
        let start = Monotonic::now();
        routine.note_at(Ok(()), start);
        assert_eq!(routine.status_at(after(start, 600)).overdue_reason, None);
        let overdue_reason = routine.status_at(after(start, 601)).overdue_reason;
        assert_eq!(overdue_reason.as_deref(), Some("ends no round of its routine survey"));
    }

    #[test]
    fn every_routine_shows_in_faults_and_metrics_until_it_is_dropped() {
        let routines = Routines::default();
        let impatient = RoutinePlan { patience: Duration::ZERO, ..SURVEY };
        let local = routines.add(impatient, "demo");
        let remote = routines.add(RoutinePlan { quotes_servers: true, ..impatient }, "web");
        local.note(Err("git update-ref failed: packed-refs.lock exists"));
        remote.note(Err("git push failed: bad token hunter2"));
        assert_eq!(
            Vec::from_iter(routines.faults().into_iter().map(|it| it.text)),
            [
                "cannot compare the refs yet: git update-ref failed: packed-refs.lock exists",
                "cannot compare the refs yet: git push failed"
            ]
        );
        assert!(routines.metrics().contains("redlatch_routine_is_overdue{repository=\"web\",routine=\"survey\"} 1\n"));
        drop(remote);
        assert!(!routines.metrics().contains("web"));
    }
}
