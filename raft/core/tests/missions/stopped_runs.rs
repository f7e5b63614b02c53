//! What ends a run from outside: a RED, a rollback, a recovery, a branch, a change of the organism, and time.

use redlatch_types::limits::{RUN_GRACE_SECONDS, RUN_MERGE_WAIT_SECONDS};

use super::red::order_rollback;
use super::runs::{OPEN_PHASES, duties, ends, failure, run_in, stall, take_over};
use super::*;

fn subject(name: &str) -> RedScope {
    RedScope::Subject(id(name))
}

#[test]
pub(crate) fn a_red_ends_a_run_in_each_phase_and_its_reset_dispatches_another() {
    for phase in OPEN_PHASES {
        let before = run_in(phase);
        for scope in
            [RedScope::Mission(WORK.id()), RedScope::Repository(id("repo")), subject("worker"), subject("agent")]
        {
            let mut world = World::at(before.state.authority.clone(), 1_000);
            world.latch(Outbox::new().red(&world, &scope));
            assert_eq!(ends(&world), [RunEnd::Stopped], "{scope:?} in {phase}");
            assert!(take_over(&mut world).is_err());
            assert!(world.report_as("worker", RunAct::Start { base: world.run_base() }).is_err());
            let cleaned = world.report_as("worker", RunAct::Clean);
            assert_eq!(cleaned.is_ok(), phase != RunPhase::Dispatching);
            assert_eq!(duties(&world, "worker"), []);
        }
        let mut world = before;
        let latch = world.latch(Outbox::new().red(&world, &RedScope::Everything));
        world.stop(latch);
        world.pass_seconds(2 * RUN_GRACE_SECONDS);
        assert_eq!(world.mission(WORK).open_run(), None);
        world.make_change(reset(&[1]));
        assert_eq!(world.mission(WORK).current_progress().unwrap().runs, 1, "a RED costs no attempt");
        world.run_until(RunPhase::MergeWait);
        assert_replays(&world);
    }
}

#[test]
fn a_stopped_reviewer_approves_nothing_and_a_stopped_fallback_gets_no_work() {
    let mut world = run_in(RunPhase::Review);
    world.latch(Outbox::new().red(&world, &subject("reviewer")));
    assert_eq!(world.review_as("reviewer", ReviewVerdict::Approve), Err(Refusal::RedLatched));

    let mut world = run_in(RunPhase::Executing);
    world.latch(Outbox::new().red(&world, &subject("fallback")));
    assert_eq!(take_over(&mut world), Err(Refusal::RedLatched));
    world.report_as("worker", failure(RunEnd::RateLimited)).unwrap();
    assert_eq!(duties(&world, "worker"), [DutyKind::Clean, DutyKind::Execute]);
}

#[test]
fn a_red_on_any_party_of_a_run_withholds_its_committed_landing() {
    let mut before = run_in(RunPhase::MergeWait);
    take_over(&mut before).unwrap();
    let intent = before.freeze_run().unwrap();
    let (transaction, marker) = before.commit(intent);
    for party in ["agent", "worker", "fallback", "reviewer"] {
        let mut world = World::at(before.state.authority.clone(), 1_000);
        world.latch(Outbox::new().red(&world, &subject(party)));
        let claimed = world.apply(world.claim(transaction, marker));
        assert_eq!(claimed.reply, Err(Refusal::RedLatched), "{party}");
        assert_eq!(ends(&world), [RunEnd::Stopped]);
    }
}

#[test]
pub(crate) fn only_the_gate_ends_a_run_whose_landing_is_claimed() {
    let mut world = run_in(RunPhase::MergeWait);
    let intent = world.freeze_run().unwrap();
    let (transaction, marker) = world.commit(intent);
    world.ok(world.claim(transaction, marker));
    assert_eq!(world.report_as("worker", failure(RunEnd::Refused)), Err(Refusal::ResourceReserved));
    take_over(&mut world).unwrap();
    assert_eq!(world.freeze_run(), Err(Refusal::ResourceReserved));
    world.pass_seconds(RUN_MERGE_WAIT_SECONDS + RUN_GRACE_SECONDS);
    world.latch(Outbox::new().red(&world, &RedScope::Everything));
    world.ok(world.outcome(transaction, marker, OutcomeKind::Done, world.run_commit()));
    assert_eq!((world.last_run().phase, ends(&world)), (RunPhase::Landed, Vec::new()));
    assert_replays(&world);
}

#[test]
fn after_a_rollback_the_work_needs_a_new_run_and_a_new_review() {
    let (mut world, mut brief) = (World::with_crew(), brief_with_step(work_contract(|_| {})));
    brief.steps.insert(0, work_contract(|_| {}));
    world.start_mission(brief);
    world.run_until(RunPhase::MergeWait);
    let (first, commit) = (world.last_run(), world.run_commit());
    let intent = world.freeze_run().unwrap();
    let landed = world.finish_landing(intent);
    world.run_until(RunPhase::Executing);
    let order = order_rollback(&mut world, landed);
    assert_eq!(ends(&world), [RunEnd::Stopped]);
    world.ok(world.rollback_report(&order, OutcomeKind::Done, &order.old, GATE));
    world.make_change(reset(&[1]));
    assert_eq!(world.mission(WORK).open_run(), None);
    alice_says(&mut world, WORK, MissionDecision::Approve);
    let next = world.last_run();
    assert!(next.position == first.position && next.id != first.id);
    let mut again = world.checked(world.run_proposal(commit), |_| {});
    (again.applicable_grant_id, again.asks_persons) = (None, Some(true));
    assert_eq!(world.freeze_as("worker", &again), Err(Refusal::NotProven));
    assert_replays(&world);
}

#[test]
fn a_recovery_ends_the_run_and_repeats_no_execution_id() {
    let mut world = run_in(RunPhase::Executing);
    let (backup, kept) = (Backup::of(&world), world.last_run().id);
    world.report_as("worker", failure(RunEnd::Lost)).unwrap();
    let (lost, head) = (world.last_run().id, world.mission(WORK).event_number);
    backup.recover(&mut world, |_| {});
    assert_eq!(world.mission(WORK).open_run(), None);
    world.pass_seconds(1);
    let grounds: Vec<_> = world.state.authority.stops.keys().map(|it| it.0).collect();
    world.make_change(reset(&grounds));
    assert_eq!(world.mission(WORK).event_number, head);
    world.run_until(RunPhase::Executing);
    for old in [kept, lost] {
        assert_eq!(world.report_about(old, "worker", run_result(2)), Err(Refusal::StaleScope));
    }
    assert_replays(&world);
}

#[test]
fn a_blocking_branch_and_the_end_of_the_mission_end_a_run() {
    let mut world = run_in(RunPhase::MergeWait);
    let first = world.last_run().id;
    world.act_as("worker", MissionAct::Branch(Box::new(blocker("any")))).unwrap();
    assert_eq!(ends(&world), [RunEnd::Interrupted]);
    alice_says(&mut world, WORK, MissionDecision::Unblock { branch: 1 });
    world.run_until(RunPhase::Executing);
    let run = world.last_run().id;
    alice_says(&mut world, WORK, MissionDecision::Close(MissionDisposition::Cancelled));
    assert_eq!(ends(&world), [RunEnd::Interrupted; 2]);
    assert_eq!(world.report_about(run, "worker", run_result(2)), Err(Refusal::WrongState));
    for checkout in [first, run] {
        world.report_about(checkout, "worker", RunAct::Clean).unwrap();
    }
    assert_eq!(world.report_about(run, "worker", run_result(2)), Err(Refusal::UnknownMission));
    assert_replays(&world);
}

#[test]
fn a_removed_check_or_reviewer_ends_the_run_and_calls_a_founder() {
    for removes_check in [true, false] {
        let mut world = run_in(RunPhase::MergeWait);
        world.make_change(match removes_check {
            true => world.amendment(|it| it.checks.clear()),
            false => ActionPayload::SubjectChange(Box::new(SubjectPayload::Revoke(id("reviewer")))),
        });
        assert_eq!(ends(&world), [RunEnd::StaleScope]);
        assert_eq!(stall(&world), Some(StallCause::Terms));
    }
}

#[test]
fn each_phase_has_a_time_limit() {
    for (phase, seconds) in OPEN_PHASES.into_iter().zip([0, 60, 60, 60, RUN_MERGE_WAIT_SECONDS]) {
        let mut world = run_in(phase);
        world.pass_seconds(seconds + RUN_GRACE_SECONDS - 1);
        assert_eq!(ends(&world), []);
        world.pass_seconds(1);
        assert_eq!(ends(&world), [RunEnd::TimedOut]);
        match phase < RunPhase::Gate {
            true => assert_eq!(world.last_run().worker, id("fallback")),
            false => assert_eq!(stall(&world), Some(StallCause::Unanswered)),
        }
    }
}

#[test]
fn the_deadline_of_any_step_calls_a_founder_and_begins_again_after_the_answer() {
    for mut step in [work_contract(|_| {}), blocker("any").contract] {
        step.terms.deadline_seconds = Some(30);
        let mut world = World::with_work(step);
        for answer in [MissionDecision::Unblock { branch: 1 }, MissionDecision::Approve] {
            world.pass_seconds(29);
            assert_eq!(stall(&world), None);
            world.pass_seconds(1);
            assert_eq!(stall(&world), Some(StallCause::Deadline));
            assert_eq!(world.mission(WORK).open_run(), None);
            world.pass_seconds(100);
            alice_says(&mut world, WORK, answer);
        }
        assert!(world.mission(WORK).branches.is_empty());
        assert_replays(&world);
    }
}
