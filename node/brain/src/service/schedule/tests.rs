//! Examples and seeded histories of the schedule.

use redlatch_base::Ignore;
use redlatch_types::Digest;

use super::*;

const LIMITS: ScheduleLimits = ScheduleLimits { workers: 1, queue: 2, loaded_max: 1, job_ms: 100 };
const NAMES: [&str; 4] = ["a", "b", "c", "d"];

fn only_job(schedule: &mut JobSchedule, now_ms: u64) -> ScheduledJob {
    match &schedule.advance(now_ms)[..] {
        [ScheduleAction::Start(job)] => job.clone(),
        other => panic!("expected one job: {other:?}"),
    }
}

fn run(schedule: &mut JobSchedule, outcome: JobOutcome, now_ms: u64) -> JobVerdict {
    let job = only_job(schedule, now_ms);
    schedule.finish(&job, outcome, now_ms)
}

fn loaded() -> JobSchedule {
    let mut schedule = JobSchedule::new(LIMITS);
    schedule.change_source("a", true);
    run(&mut schedule, JobOutcome::Loaded(Some(6)), 0);
    schedule
}

#[test]
fn a_full_queue_refuses_writes_and_admits_reads() {
    let mut schedule = loaded();
    let entered = [CallAccess::Write; 3].map(|it| schedule.enter("a", it));
    assert_eq!(entered, [Ok(()), Ok(()), Err(CallRefusal::QueueFull)]);
    assert_eq!(schedule.enter("a", CallAccess::Read), Ok(()));
    schedule.leave("a", CallAccess::Write);
    assert_eq!(schedule.enter("a", CallAccess::Write), Ok(()));
    assert_eq!(schedule.enter("b", CallAccess::Read), Err(CallRefusal::NotServed));
}

#[test]
fn an_ingest_of_earlier_paths_is_cancelled_and_dropped() {
    let mut schedule = loaded();
    let job = only_job(&mut schedule, 0);
    schedule.change_source("a", true);
    assert_eq!(schedule.advance(1), [ScheduleAction::Cancel("a".into())]);
    assert_eq!(schedule.finish(&job, JobOutcome::Ingested, 2), JobVerdict::Stale);
    assert_eq!(run(&mut schedule, JobOutcome::Ingested, 3), JobVerdict::Publish(7));
}

#[test]
fn a_late_job_is_cancelled_once_and_keeps_its_worker() {
    let mut schedule = loaded();
    let job = only_job(&mut schedule, 0);
    schedule.change_source("b", true);
    assert_eq!(schedule.advance(100), [ScheduleAction::Cancel("a".into())]);
    assert_eq!(schedule.advance(200), []);
    assert!(schedule.repositories["a"].is_late);
    assert_eq!(schedule.finish(&job, JobOutcome::Ingested, 200), JobVerdict::Late);
    assert_eq!(only_job(&mut schedule, 200).repository, "b");
}

#[test]
fn m1_i5_a_brain_is_evicted_only_after_its_checkpoint_is_acknowledged() {
    let mut schedule = loaded();
    run(&mut schedule, JobOutcome::Ingested, 0);
    schedule.change_source("a", false);
    assert_eq!(run(&mut schedule, JobOutcome::Failed, 0), JobVerdict::Failed);
    assert!(schedule.repositories["a"].is_degraded);
    assert_eq!(schedule.advance(RETRY_PAUSE_MS - 1), []);
    run(&mut schedule, JobOutcome::Saved, RETRY_PAUSE_MS);
    assert!(!schedule.repositories["a"].is_degraded);
    assert_eq!(schedule.advance(RETRY_PAUSE_MS), [ScheduleAction::Evict("a".into())]);
}

fn idle() -> JobSchedule {
    let mut schedule = loaded();
    run(&mut schedule, JobOutcome::Unchanged, 0);
    schedule
}

fn ticket(schedule: &JobSchedule, id: u64) -> &IngestTicket {
    schedule.repositories["a"].tickets.iter().find(|it| it.id == id).unwrap()
}

#[test]
fn a_subject_cancels_only_its_own_ticket_and_the_last_one_stops_the_ingest() {
    let mut schedule = idle();
    let [ann, bob, repeat] = ["ann", "bob", "ann"].map(|it| schedule.request("a", it, 1).unwrap());
    let job = only_job(&mut schedule, 3);
    assert_eq!((job.id, repeat), (ann, ann));
    assert_eq!(schedule.cancel("a", bob, "ann", 4), Err(CancelError::NotOwn));
    assert_eq!(schedule.cancel("a", 0, "ann", 4), Err(CancelError::Unknown));
    schedule.cancel("a", ann, "ann", 4).unwrap();
    assert_eq!(schedule.advance(4), []);
    schedule.cancel("a", bob, "bob", 8).unwrap();
    assert_eq!(schedule.advance(8), [ScheduleAction::Cancel("a".into())]);
    schedule.refresh("a");
    assert_eq!(schedule.finish(&job, JobOutcome::Ingested, 9), JobVerdict::Cancelled);
    assert_eq!((ticket(&schedule, bob).waited_ms(50), ticket(&schedule, bob).ran_ms(50)), (2, 5));
    assert_eq!(run(&mut schedule, JobOutcome::Ingested, 9), JobVerdict::Publish(7));
}

#[test]
fn no_subject_stops_an_ingest_that_the_service_needs() {
    for lands_meanwhile in [false, true] {
        let mut schedule = if lands_meanwhile { idle() } else { loaded() };
        let own = schedule.request("a", "ann", 0).unwrap();
        let job = only_job(&mut schedule, 0);
        match lands_meanwhile {
            true => schedule.refresh("a"),
            false => assert_eq!(schedule.cancel("a", job.id, "ann", 1), Err(CancelError::NotOwn)),
        }
        schedule.cancel("a", own, "ann", 1).unwrap();
        assert_eq!(schedule.advance(1), []);
        assert_eq!(schedule.finish(&job, JobOutcome::Ingested, 2), JobVerdict::Publish(7));
        assert_eq!(ticket(&schedule, own).verdict, Some(JobVerdict::Cancelled));
    }
}

#[test]
fn cancelled_tickets_start_nothing_and_displace_only_those_of_their_caller() {
    let mut schedule = idle();
    let done = schedule.request("a", "bob", 0).unwrap();
    run(&mut schedule, JobOutcome::Unchanged, 0);
    for _ in 0..100 {
        let id = schedule.request("a", "ann", 0).unwrap();
        schedule.cancel("a", id, "ann", 0).unwrap();
    }
    schedule.cancel("a", done, "bob", 0).unwrap();
    assert_eq!(schedule.advance(0), []);
    assert_eq!(ticket(&schedule, done).verdict, Some(JobVerdict::Done));
    assert_eq!(schedule.repositories["a"].tickets.iter().count(), 18);
}

/// What a runtime would hold after the schedule's actions.
#[derive(Default)]
struct Model {
    now_ms: u64,
    jobs: Vec<(ScheduledJob, bool)>,
    calls: Vec<(&'static str, CallAccess)>,
    memory: BTreeMap<String, u64>,
    disk: BTreeMap<String, u64>,
    /// For each waiting repository, how many jobs of others have started.
    passed_over: BTreeMap<String, usize>,
}

impl Model {
    fn advance(&mut self, schedule: &mut JobSchedule) -> Result<(), String> {
        for action in schedule.advance(self.now_ms) {
            match action {
                ScheduleAction::Evict(name) => {
                    assert!(self.calls.iter().all(|it| it.0 != name));
                    if self.memory.remove(&name) != self.disk.get(&name).copied() {
                        return Err(format!("{name} is evicted without its checkpoint"));
                    }
                }
                ScheduleAction::Start(job) => {
                    assert!(self.jobs.iter().all(|it| it.0.repository != job.repository));
                    self.passed_over.values_mut().for_each(|it| *it += 1);
                    self.jobs.push((job, false));
                }
                ScheduleAction::Cancel(_) => {}
            }
        }
        assert!(self.jobs.len() <= schedule.limits.workers);
        for (name, repository) in schedule.repositories() {
            assert!(repository.writes <= LIMITS.queue);
            assert!(
                repository.tickets.iter().all(|it| it.caller.is_some() || it.verdict != Some(JobVerdict::Cancelled))
            );
            if repository.next_job(self.now_ms).is_some() {
                assert_eq!(self.jobs.len(), schedule.limits.workers, "a worker idles");
                assert!(*self.passed_over.entry(name.clone()).or_default() < NAMES.len());
            } else {
                self.passed_over.remove(name);
            }
        }
        Ok(())
    }

    fn finish(&mut self, schedule: &mut JobSchedule, at: usize, fails: bool) {
        let (job, is_stale) = self.jobs.remove(at);
        let name = &job.repository;
        let outcome = match job.kind {
            _ if fails => JobOutcome::Failed,
            JobKind::Load => JobOutcome::Loaded(self.disk.get(name).copied()),
            JobKind::Ingest => JobOutcome::Ingested,
            JobKind::Checkpoint => {
                self.disk.insert(name.clone(), self.memory[name]);
                JobOutcome::Saved
            }
        };
        if let JobVerdict::Publish(generation) = schedule.finish(&job, outcome, self.now_ms) {
            assert!(job.kind == JobKind::Load || !is_stale && self.now_ms < job.deadline_ms);
            assert!(self.memory.insert(name.clone(), generation) < Some(generation));
        }
    }
}

fn history(seed: usize) -> Result<(), String> {
    let mut schedule = JobSchedule::new(ScheduleLimits { workers: 1 + seed % 2, ..LIMITS });
    let mut model = Model::default();
    for step in 0..400 {
        let drawn = Digest::of(format!("{seed} {step}").as_bytes()).0.map(usize::from);
        let name = NAMES[drawn[1] % NAMES.len()];
        let access = [CallAccess::Read, CallAccess::Write][drawn[2] % 2];
        let subject = ["ann", "bob"][drawn[3] % 2];
        match drawn[0] % 14 {
            0 => {
                schedule.change_source(name, drawn[2] > 50);
                model.jobs.iter_mut().for_each(|it| it.1 |= it.0.repository == name);
            }
            1 => schedule.refresh(name),
            2 => model.calls.extend(schedule.enter(name, access).ok().map(|()| (name, access))),
            3 | 4 => model.calls.pop().into_iter().for_each(|it| schedule.leave(it.0, it.1)),
            5 => model.now_ms += [10, 60, RETRY_PAUSE_MS][drawn[2] % 3],
            6 => {
                schedule.request(name, subject, model.now_ms).ignore("the model tracks only accepted requests");
            }
            7 => {
                for ticket in schedule.repositories.get(name).cloned().unwrap_or_default().tickets.iter() {
                    let cancelled = schedule.cancel(name, ticket.id, subject, model.now_ms);
                    assert_eq!(cancelled.is_ok(), ticket.caller.as_deref() == Some(subject));
                }
            }
            _ if model.jobs.is_empty() => {}
            _ => model.finish(&mut schedule, drawn[2] % model.jobs.len(), drawn[3] < 60),
        }
        model.advance(&mut schedule)?;
    }
    // Without new work and faults, everything is saved and the memory is within its limit.
    model.calls.drain(..).for_each(|it| schedule.leave(it.0, it.1));
    for _ in 0..100 {
        match model.jobs.is_empty() {
            true => model.now_ms += RETRY_PAUSE_MS,
            false => model.finish(&mut schedule, 0, false),
        }
        model.advance(&mut schedule)?;
    }
    assert!(model.jobs.is_empty() && model.memory.len() <= LIMITS.loaded_max, "seed {seed}");
    assert!(!schedule.repositories.values().flat_map(|it| it.tickets.iter()).any(IngestTicket::is_open), "seed {seed}");
    assert!(model.memory.iter().all(|it| model.disk.get(it.0) == Some(it.1)), "seed {seed}");
    Ok(())
}

#[test]
fn m1_i5_seeded_histories_are_bounded_and_fair_and_evict_nothing_unsaved() {
    for seed in 0..200 {
        assert_eq!(history(seed), Ok(()), "seed {seed}");
    }
    let _planted = Bug::EvictsUnsaved.plant();
    assert!((0..200).any(|seed| history(seed).is_err()));
}
