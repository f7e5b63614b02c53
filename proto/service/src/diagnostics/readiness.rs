//! Readiness: the named conditions of a process. Each is met, or unmet for a reason.
//!
//! The process is ready while all its conditions are met, and no routine is overdue. The diagnostics endpoint shows
//! both at `/readyz`. Each condition is also a routine, so one that stays unmet shows in `redlatch status`.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use redlatch_base::routine::{Routine, RoutinePlan, Routines};
use redlatch_base::{Ignore, world};
use tokio::sync::Notify;

use super::probes;

/// How long a condition may be unmet before the process reports it.
const UNMET_MAX: Duration = Duration::from_secs(60);
/// How often a watcher checks for overdue routines. A routine becomes overdue without any notification.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The conditions of a process. Clones share one set.
#[derive(Clone, Default)]
pub struct Readiness(Arc<SharedReadiness>);

#[derive(Default)]
struct SharedReadiness {
    conditions: ArcSwap<Vec<Arc<NamedCondition>>>,
    changed: Notify,
    routines: Routines,
}

struct NamedCondition {
    name: &'static str,
    /// If a condition is listed under two names, both entries share this state.
    state: Arc<ArcSwap<ConditionState>>,
}

enum ConditionState {
    Met,
    /// Met, but operators must act to keep it met.
    MetWithNote(String),
    /// Met, but the last run of its routine has failed.
    Failing(String),
    Unmet(String),
}

/// A handle for the part of the process that knows whether the condition is met.
#[derive(Clone)]
pub struct Condition {
    state: Arc<ArcSwap<ConditionState>>,
    readiness: Readiness,
    routine: Routine,
}

/// The current state of a condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConditionReport {
    /// Its name.
    pub name: &'static str,
    /// Why it is unmet. `None` if it is met.
    pub unmet: Option<String>,
    /// What operators must do to keep it met. `None` if nothing.
    pub note: Option<String>,
}

impl Readiness {
    /// Creates a set without conditions, which counts as ready.
    pub fn new() -> Readiness {
        Readiness::default()
    }

    /// The background routines of the process.
    pub fn routines(&self) -> &Routines {
        &self.0.routines
    }

    /// Adds a condition, which is unmet for `reason` at first.
    pub fn condition(&self, name: &'static str, reason: &str) -> Condition {
        let plan = RoutinePlan { patience: UNMET_MAX, silence_max: None, ..RoutinePlan::new(name, "") };
        let condition = self.condition_of(self.routines().add(plan, ""), reason);
        condition.unmet(reason);
        condition
    }

    /// Adds a condition that is set after each run of `routine`. It is unmet for `reason` until the first run ends.
    pub fn condition_of(&self, routine: Routine, reason: &str) -> Condition {
        let state = ArcSwap::from_pointee(ConditionState::Unmet(reason.to_owned()));
        let name = routine.plan().name;
        let condition = Condition { state: Arc::new(state), readiness: self.clone(), routine };
        condition.list_as(name);
        condition
    }

    /// Returns all conditions, in the order in which they were added, and then the overdue routines.
    pub fn states(&self) -> Vec<ConditionReport> {
        let conditions = self.0.conditions.load();
        let mut states = Vec::from_iter(conditions.iter().map(|named| {
            let (unmet, note) = match &**named.state.load() {
                ConditionState::Met => (None, None),
                ConditionState::MetWithNote(note) | ConditionState::Failing(note) => (None, Some(note.clone())),
                ConditionState::Unmet(reason) => (Some(reason.clone()), None),
            };
            ConditionReport { name: named.name, unmet, note }
        }));
        let already_listed = Vec::from_iter(
            states.iter().filter(|state| state.unmet.is_some() || state.note.is_some()).map(|it| it.name),
        );
        for routine in self.routines().statuses().into_iter().filter(|state| !already_listed.contains(&state.plan.name))
        {
            let Some(trouble) = routine.overdue_reason else { continue };
            let name = routine.plan.name;
            let seconds = routine.idle.as_secs();
            let text = format!("{} {trouble} (no success for {seconds} s)", routine.repository).trim().to_owned();
            // A service that cannot reach one repository still works for the others.
            states.push(match name {
                probes::NAME => ConditionReport { name, unmet: None, note: Some(text) },
                _ => ConditionReport { name, unmet: Some(text), note: None },
            });
        }
        states
    }

    /// Whether every condition is met, and no routine is overdue.
    pub fn is_ready(&self) -> bool {
        self.states().iter().all(|it| it.unmet.is_none())
    }

    /// Returns once [`Readiness::is_ready`] differs from `was_ready`.
    pub async fn changed_from(&self, was_ready: bool) {
        loop {
            let changed = self.0.changed.notified();
            if self.is_ready() != was_ready {
                return;
            }
            world::timeout(POLL_INTERVAL, changed).await.ignore("the timeout only asks for another look");
        }
    }
}

impl Condition {
    /// Marks the condition as met.
    pub fn met(&self) {
        self.set(ConditionState::Met);
    }

    /// Marks the condition as met, and says what operators must do to keep it met.
    pub fn noted(&self, note: impl Into<String>) {
        self.set(ConditionState::MetWithNote(note.into()));
    }

    /// Records a failed run of work that the process can do without. It stays ready, but the routine becomes overdue.
    pub fn failing(&self, note: impl Into<String>) {
        self.set(ConditionState::Failing(note.into()));
    }

    /// Marks the condition as unmet for this reason.
    pub fn unmet(&self, reason: impl Into<String>) {
        self.set(ConditionState::Unmet(reason.into()));
    }

    /// Lists the condition also under an earlier name, for scripts that know only that one.
    #[must_use]
    pub fn also_known_as(self, earlier: &'static str) -> Condition {
        self.list_as(earlier);
        self
    }

    fn list_as(&self, name: &'static str) {
        let named = Arc::new(NamedCondition { name, state: Arc::clone(&self.state) });
        self.readiness.0.conditions.rcu(|before| {
            let mut conditions = Vec::clone(before);
            conditions.push(Arc::clone(&named));
            conditions
        });
        self.readiness.0.changed.notify_waiters();
    }

    fn set(&self, state: ConditionState) {
        match &state {
            ConditionState::Unmet(reason) | ConditionState::Failing(reason) => self.routine.note(Err(reason)),
            ConditionState::Met | ConditionState::MetWithNote(_) => self.routine.succeeded(),
        }
        self.state.store(Arc::new(state));
        self.readiness.0.changed.notify_waiters();
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn lists_a_condition_under_both_of_its_names() {
        let readiness = Readiness::new();
        let peers = readiness.condition("peers", "waiting");
        peers.also_known_as("fellows").met();
        let states = readiness.states();
        let names: Vec<_> = states.iter().map(|it| (it.name, &it.unmet)).collect();
        assert_eq!(names, [("peers", &None), ("fellows", &None)]);
    }

    #[test]
    fn ready_means_every_condition_is_met() {
        let readiness = Readiness::new();
        assert!(readiness.is_ready());
        let journal = readiness.condition("journal", "replaying");
        let peers = readiness.condition("peers", "none answered");
        journal.met();
        assert!(!readiness.is_ready());
        peers.met();
        assert!(readiness.is_ready());
        journal.unmet("disk failed");
        peers.noted("one is slow");
        assert_eq!(
            readiness.states(),
            [
                ConditionReport { name: "journal", unmet: Some("disk failed".into()), note: None },
                ConditionReport { name: "peers", unmet: None, note: Some("one is slow".into()) },
            ]
        );
        journal.met();
        assert!(readiness.is_ready(), "a note does not make it unready");
    }

    #[test]
    fn an_overdue_routine_makes_the_process_unready_without_being_listed_by_hand() {
        let readiness = Readiness::new();
        let plan = RoutinePlan { patience: Duration::ZERO, ..RoutinePlan::new("survey", "compare the refs") };
        let survey = readiness.routines().add(plan, "demo");
        assert!(readiness.is_ready());
        survey.note(Err("locked"));
        let unmet = readiness.states().remove(0).unmet.expect("a reason");
        assert!(unmet.starts_with("demo cannot compare the refs yet: locked"), "{unmet}");
        survey.succeeded();
        assert!(readiness.is_ready());
    }

    #[test]
    fn failing_side_work_is_reported_and_leaves_the_process_ready() {
        let readiness = Readiness::new();
        let plan = RoutinePlan { patience: Duration::ZERO, ..RoutinePlan::new("backup", "copy the records") };
        let backup = readiness.condition_of(readiness.routines().add(plan, ""), "not copied yet");
        backup.failing("no space");
        assert_eq!(
            readiness.states(),
            [ConditionReport { name: "backup", unmet: None, note: Some("no space".to_owned()) }]
        );
        assert_eq!(readiness.routines().faults()[0].text, "cannot copy the records yet: no space");
        backup.met();
        assert_eq!(readiness.routines().faults(), []);
    }

    #[tokio::test]
    async fn a_change_wakes_waiting_tasks() {
        let readiness = Readiness::new();
        let journal = readiness.condition("journal", "replaying");
        let waiting = tokio::spawn({
            let readiness = readiness.clone();
            async move { readiness.changed_from(false).await }
        });
        tokio::task::yield_now().await;
        journal.unmet("still replaying");
        tokio::task::yield_now().await;
        assert!(!waiting.is_finished());
        journal.met();
        waiting.await.expect("the task must not panic");
    }
}
