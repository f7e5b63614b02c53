//! The leader times the step of each landing request, and tells `redlatch status` which branches do not move.
//!
//! Every open request has one next step, such as a build or a check. If a service must take that step, the step becomes
//! overdue after a time limit, whatever has caused the delay. The status then lists a fault for the request's branch.
//! Faults only inform persons: no decision depends on them.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_base::world::Monotonic;
use redlatch_journal::Authority;
use redlatch_journal::queue::{QueueStep, QueuedRequest};
use redlatch_proto::v1;
use redlatch_store::Engine;
use redlatch_types::limits::EVALUATION_MS_MAX;
use redlatch_types::records::{GitRef, LandPayload};
use redlatch_types::{Bytes, Digest};

use super::NodeContext;
use crate::dispatch::{Dispatch, check_attempt_id};
use crate::held_work;

/// How long a service may take for a step.
const STEP_TIME_MAX: Duration = Duration::from_secs(60);
/// How long a step may take if an agent may have caused the delay. If the request itself is at fault, its git gate ends
/// it much sooner.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(15 * 60);
/// After this silence a git gate's service counts as dead.
const SILENCE_MAX: Duration = Duration::from_secs(20);
/// How often the calls of git gates update the timers.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);
/// Most branches of each kind in one answer.
const BRANCHES_MAX: usize = 64;

/// The timers of one Raft term.
struct TermTimers {
    term: u64,
    started_at: Monotonic,
    sampled_at: Monotonic,
    /// The current step of each request, and when this leader first saw that step.
    steps: BTreeMap<Digest, (QueueStep, Monotonic)>,
    /// The branches that should have moved, each with its tip, and when this leader first saw the move due. A new
    /// intent or request does not restart this timer: only a new tip does.
    moves: BTreeMap<GitRef, (Bytes, Monotonic)>,
}

struct StepAges {
    ages: Vec<Duration>,
    /// How long this leader has been timing steps in this term.
    watched_for: Duration,
}

/// A landing that is built for the tip of its branch.
struct BuiltLanding {
    land: LandPayload,
    is_committed: bool,
}

/// Measures how long each request has been at its current step. The timers restart in each Raft term.
#[derive(Default)]
pub(crate) struct StepTimers(Mutex<Option<TermTimers>>);

impl StepTimers {
    fn lock(&self) -> MutexGuard<'_, Option<TermTimers>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the current step of each request. The ages are in the order of `steps`.
    fn update(&self, term: u64, steps: Vec<(Digest, QueueStep)>, now: Monotonic) -> StepAges {
        let mut timers = self.lock();
        let same_term = timers.take().filter(|it| it.term == term);
        let new =
            || TermTimers { term, started_at: now, sampled_at: now, steps: BTreeMap::new(), moves: BTreeMap::new() };
        let TermTimers { started_at, steps: earlier_steps, moves, .. } = same_term.unwrap_or_else(new);
        let mut next = TermTimers { started_at, moves, ..new() };
        let mut ages = Vec::new();
        for (id, step) in steps {
            let unchanged = earlier_steps.get(&id).filter(|(earlier_step, _)| *earlier_step == step);
            let since = unchanged.map_or(now, |(_, since)| *since);
            ages.push(now.since(since));
            next.steps.insert(id, (step, since));
        }
        *timers = Some(next);
        StepAges { ages, watched_for: now.since(started_at) }
    }

    /// Records the built landings, and returns the branches whose move is overdue. Call it after `update`.
    fn unmoved_branches(&self, landings: &[BuiltLanding], now: Monotonic) -> Vec<GitRef> {
        let mut timers = self.lock();
        let Some(TermTimers { moves, .. }) = &mut *timers else {
            return Vec::new();
        };
        moves.retain(|branch, (tip, _)| {
            landings.iter().any(|BuiltLanding { land, .. }| land.resource == *branch && land.old == *tip)
        });
        for BuiltLanding { land, .. } in
            landings.iter().filter(|built| built.is_committed && !built.land.old.0.is_empty())
        {
            moves.entry(land.resource.clone()).or_insert_with(|| (land.old.clone(), now));
        }
        moves.iter().filter(|(_, (_, since))| now.since(*since) > STEP_TIME_MAX).map(|(it, _)| it.clone()).collect()
    }
}

/// What the leader knows about the step of a request.
#[derive(Clone, Copy, Default)]
struct StepFacts {
    age: Duration,
    /// Whether the service of the request's git gate has ever called this node. An agent can name a git gate that runs
    /// no service.
    has_service: bool,
    is_gate_silent: bool,
    /// Whether the git gate tries the step, and reports an error.
    has_error: bool,
    /// Whether the request has a check that no runner takes: each runner of that check is silent or has skipped the
    /// job.
    lacks_runner: bool,
}

/// Returns why a request holds up its branch, as the end of a sentence about the branch. `None` if the step is not
/// overdue yet, or has no time limit. A wait for persons, for another request or for a running check has no limit.
fn stall_cause(step: &QueueStep, facts: StepFacts) -> Option<&'static str> {
    let gate_step_limit = if facts.has_error { REQUEST_TIME_MAX } else { STEP_TIME_MAX };
    let (limit, cause) = match step {
        QueueStep::Move(_) if facts.is_gate_silent => {
            return Some("is reserved by a git gate whose service does not run");
        }
        QueueStep::Move(_) => (STEP_TIME_MAX, "is reserved for a landing whose push is overdue"),
        _ if !facts.has_service => return None,
        // If the git gate cannot list a request's commits, the request is not in line yet, so it blocks no other.
        QueueStep::List(_) if facts.has_error => return None,
        // `true` marks a build on top of a commit that has not landed. Such a build can wait for the request in front.
        QueueStep::Build { is_ahead: true, .. }
        | QueueStep::Persons { .. }
        | QueueStep::Behind(_)
        | QueueStep::Forge(_) => return None,
        QueueStep::Checks(_) if !facts.lacks_runner => return None,
        QueueStep::Checks(_) => (STEP_TIME_MAX, "waits for a check that no runner takes"),
        QueueStep::Reserved => (REQUEST_TIME_MAX, "is reserved for a landing or rollback that is overdue"),
        QueueStep::Decision(_) => {
            (Duration::from_millis(EVALUATION_MS_MAX) + gate_step_limit, "waits for an overdue decision")
        }
        _ if facts.is_gate_silent => (STEP_TIME_MAX, "waits for a git gate whose service does not run"),
        _ => (gate_step_limit, "waits for an overdue step of its git gate"),
    };
    (facts.age > limit).then_some(cause)
}

/// Whether the request has an open check job for which none of the check's runners is alive and willing.
fn lacks_runner(authority: &Authority, dispatch: &Dispatch, entry: &QueuedRequest) -> bool {
    let landing = entry.landing();
    let mut jobs = authority.checks.values().filter(|job| Some(&job.request.land) == landing.as_ref());
    jobs.any(|job| {
        let willing = dispatch.willing_runners(&check_attempt_id(job));
        authority.open_check(job).is_some_and(|check| !willing.into_iter().any(|it| check.runners.contains(it)))
    })
}

/// Returns a fault while the verifiers need a new key. That happens after the root has replaced a verifier. Until the
/// key exists, no landing can be decided, not even by persons.
fn missing_key(authority: &Authority) -> Option<v1::Fault> {
    authority.governance.as_ref()?.awaits_key.then(|| v1::Fault {
        repository: String::new(),
        text: "every landing waits for the verifiers' new key".to_owned(),
        next: "See redlatch key status".to_owned(),
        is_blocking: true,
        ..v1::Fault::default()
    })
}

/// Keeps the timers running while no caller asks for the status.
pub(super) fn sample<E: Engine>(context: &NodeContext<E>) {
    let is_due =
        context.step_timers.lock().as_ref().is_none_or(|timers| timers.sampled_at.elapsed() >= SAMPLE_INTERVAL);
    if is_due {
        // Called only because it updates the timers.
        faults(context);
    }
}

/// Updates the timers, and returns the faults: first the branches that a request holds up, then the branches on which a
/// failed rollback is open, and last the verifiers' missing key.
pub(super) fn faults<E: Engine>(context: &NodeContext<E>) -> Vec<v1::Fault> {
    let term = context.raft.metrics().term;
    let gates_with_service = context.queue_services.names_within(Duration::MAX);
    let running_gates = context.queue_services.names_within(SILENCE_MAX);
    context.raft.read(|state| {
        let authority = &state.authority;
        let mut plan = authority.queue_plan(|_| true);
        if held_work::is_held(authority) {
            // Only the move of a committed landing is due. The other steps wait for the raise.
            plan.retain(|(_, step)| matches!(step, QueueStep::Move(_)));
        }
        let steps = plan.iter().map(|(entry, step)| (entry.id, step.clone())).collect();
        let StepAges { ages, watched_for } = context.step_timers.update(term, steps, Monotonic::now());
        let mut stalled = BTreeMap::new();
        for ((entry, step), age) in plan.iter().zip(ages) {
            let gate = entry.request.executor_subject_id.to_string();
            let facts = StepFacts {
                age,
                has_service: gates_with_service.contains(&gate),
                is_gate_silent: watched_for > SILENCE_MAX && !running_gates.contains(&gate),
                has_error: context.step_errors.has(&entry.id),
                lacks_runner: matches!(step, QueueStep::Checks(_))
                    && lacks_runner(authority, &context.dispatch(), entry),
            };
            let land = &entry.request.land;
            if let Some(cause) = stall_cause(step, facts) {
                stalled.entry(&land.resource).or_insert_with(|| v1::Fault {
                    repository: land.resource.repository.to_string(),
                    text: format!("{} {cause}", land.resource.reference),
                    next: format!("See redlatch queue show {}", entry.id),
                    // An empty `old` means that the ref does not exist yet. No other landing waits for such a ref.
                    is_blocking: !land.old.0.is_empty(),
                    ..v1::Fault::default()
                });
            }
        }
        // A request that waits for persons does not hold up its branch.
        let active = plan.iter().filter(|(_, step)| {
            !matches!(step, QueueStep::Persons { .. } | QueueStep::Behind(_) | QueueStep::Forge(_))
        });
        let landings = active.filter_map(|(entry, step)| {
            Some(BuiltLanding { land: entry.landing()?, is_committed: matches!(step, QueueStep::Move(_)) })
        });
        let unmoved_branches = context.step_timers.unmoved_branches(&Vec::from_iter(landings), Monotonic::now());
        for branch in &unmoved_branches {
            stalled.entry(branch).or_insert_with(|| v1::Fault {
                repository: branch.repository.to_string(),
                text: format!("{} has not moved, although a landing was committed for it", branch.reference),
                next: "Run redlatch doctor on the host of its git gate".to_owned(),
                is_blocking: true,
                ..v1::Fault::default()
            });
        }
        let failed_rollbacks = authority.not_undone.iter().map(|(branch, _)| v1::Fault {
            repository: branch.repository.to_string(),
            text: format!("a rollback of {} is still open, so persons decide every landing there", branch.reference),
            next: "Land the revert that redlatch red show names".to_owned(),
            is_blocking: false,
            ..v1::Fault::default()
        });
        let mut stalled = Vec::from_iter(stalled.into_values());
        stalled.sort_by_key(|it| !it.is_blocking);
        let branch_faults = stalled.into_iter().take(BRANCHES_MAX).chain(failed_rollbacks.take(BRANCHES_MAX));
        branch_faults.chain(missing_key(authority)).chain(blocked_revocations(authority).take(BRANCHES_MAX)).collect()
    })
}

/// The waiting revocations that persons cannot approve now, because of a stop, or because they have no open intent.
fn blocked_revocations(authority: &Authority) -> impl Iterator<Item = v1::Fault> {
    let is_stopped = !authority.stops.is_empty();
    authority.revocations.iter().filter(move |revocation| is_stopped || !authority.has_open_intent(revocation)).map(
        |revocation| {
            let intent = revocation.intent;
            let what = format!("the revocation that {} has proposed as intent {intent}", revocation.proposer);
            let (text, next) = match authority.next_intent_of(revocation) {
                Ok(_) => (format!("{what} waits, and returns after the reset"), "Propose the reset".to_owned()),
                Err(refusal) => (
                    format!("{what} waits, and cannot return: {}", refusal.code()),
                    format!("Propose it again to see why, or end it with redlatch intent withdraw {intent}"),
                ),
            };
            v1::Fault { text, next, ..v1::Fault::default() }
        },
    )
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use redlatch_types::IntentDigest;

    use super::*;

    #[test]
    fn only_the_step_of_a_service_becomes_overdue() {
        let intent = IntentDigest(Digest::ZERO);
        let usual = StepFacts { has_service: true, ..StepFacts::default() };
        let failing = StepFacts { has_error: true, ..usual };
        let silent = StepFacts { is_gate_silent: true, ..usual };
        for (step, facts, first_minute) in [
            (QueueStep::Move(intent), silent, Some(0)),
            (QueueStep::Move(intent), failing, Some(2)),
            (QueueStep::Freeze(Vec::new()), usual, Some(2)),
            (QueueStep::List(None), silent, Some(2)),
            (QueueStep::List(None), StepFacts { has_service: false, ..silent }, None),
            (QueueStep::List(None), failing, None),
            (QueueStep::Build { onto: None, is_ahead: false }, failing, Some(16)),
            (QueueStep::Build { onto: None, is_ahead: true }, usual, None),
            (QueueStep::Checks(Vec::new()), usual, None),
            (QueueStep::Checks(Vec::new()), StepFacts { lacks_runner: true, ..usual }, Some(2)),
            (QueueStep::Decision(intent), usual, Some(7)),
            (QueueStep::Reserved, usual, Some(16)),
            (QueueStep::Persons { intent, persons: Vec::new() }, silent, None),
            (QueueStep::Forge(1), usual, None),
            (QueueStep::Behind(Digest::ZERO), usual, None),
        ] {
            let is_stalled =
                |it: &u64| stall_cause(&step, StepFacts { age: Duration::from_secs(it * 60), ..facts }).is_some();
            assert_eq!((0..1_000).find(is_stalled), first_minute, "{step:?}");
        }
    }

    #[test]
    fn the_wait_for_a_new_key_blocks_every_repository() {
        let mut world = redlatch_kit::World::new();
        let authority = &mut world.state.authority;
        assert_eq!(missing_key(authority), None);
        authority.governance.as_mut().unwrap().awaits_key = true;
        assert!(missing_key(authority).is_some_and(|it| it.is_blocking && it.repository.is_empty()));
    }

    #[test]
    fn only_a_new_head_restarts_the_timer_of_a_branch() {
        let timers = StepTimers::default();
        let start = Monotonic::now();
        let resource = GitRef {
            repository: "demo".parse().unwrap(),
            reference: redlatch_types::records::Text::lossy("refs/heads/main"),
        };
        for (second, tip, is_committed, is_overdue) in [
            (0, 1, true, false),
            (50, 1, false, false),
            (61, 1, false, true),
            (62, 1, true, true),
            (63, 2, true, false),
        ] {
            let now = start.plus(Duration::from_secs(second));
            let land = LandPayload { resource: resource.clone(), old: Bytes(vec![tip]), new: Bytes(vec![9]) };
            timers.update(1, Vec::new(), now);
            assert_eq!(
                !timers.unmoved_branches(&[BuiltLanding { land, is_committed }], now).is_empty(),
                is_overdue,
                "at {second}"
            );
        }
    }

    #[test]
    fn a_new_step_or_term_restarts_the_timer() {
        let timers = StepTimers::default();
        let start = Monotonic::now();
        let age = |term, step, seconds| {
            let StepAges { ages, .. } =
                timers.update(term, vec![(Digest::ZERO, step)], start.plus(Duration::from_secs(seconds)));
            ages[0].as_secs()
        };
        assert_eq!([age(1, QueueStep::List(None), 0), age(1, QueueStep::List(None), 9)], [0, 9]);
        assert_eq!(
            [age(1, QueueStep::Reserved, 10), age(1, QueueStep::Reserved, 12), age(2, QueueStep::Reserved, 13)],
            [0, 2, 0]
        );
    }
}
