//! A run from its dispatch to its landing, and the reports that it refuses.

use redlatch_types::Bytes;
use redlatch_types::event::Event;
use redlatch_types::limits::{LATEST_LEVEL, RUN_GRACE_SECONDS};

use super::*;

pub(super) const OPEN_PHASES: [RunPhase; 5] =
    [RunPhase::Dispatching, RunPhase::Executing, RunPhase::Gate, RunPhase::Review, RunPhase::MergeWait];

/// A world whose first run is in this phase.
pub(super) fn run_in(phase: RunPhase) -> World {
    run_at_level(LATEST_LEVEL, phase)
}

pub(super) fn run_at_level(level: u64, phase: RunPhase) -> World {
    let mut world = World::with_crew_at(level);
    world.start_mission(brief_with_step(work_contract(|_| {})));
    world.run_until(phase);
    world
}

/// Why each run without a landing has ended.
pub(super) fn ends(world: &World) -> Vec<RunEnd> {
    let end = |event: &Event| match event {
        Event::Mission { record: it } => match it.change {
            MissionChange::Run { change: RunChange::Ended { end, .. }, .. } => Some(end),
            _ => None,
        },
        _ => None,
    };
    world.events.iter().filter_map(end).collect()
}

/// Why the journal waits for a founder.
pub(super) fn stall(world: &World) -> Option<StallCause> {
    let asked = world.mission(WORK).current_contract()?.digest;
    StallCause::ALL.iter().copied().find(|it| it.digest() == asked)
}

pub(super) fn duties(world: &World, subject: &str) -> Vec<DutyKind> {
    let duties = world.state.authority.duties(&id(subject));
    duties.iter().map(|it| it.kind).collect()
}

/// The number that the next event of the mission gets, as a packet names it.
pub(super) fn next_event(world: &World) -> (MissionNumber, u64) {
    (WORK, world.mission(WORK).event_number + 1)
}

/// Starts the last run, and returns the earlier events in its packet.
pub(super) fn sources(world: &mut World) -> Vec<(MissionNumber, u64)> {
    world.run_until(RunPhase::Executing);
    world.last_run().packet.unwrap().sources
}

pub(super) fn failure(end: RunEnd) -> RunAct {
    RunAct::Fail { end, debrief: Debrief::default() }
}

pub(super) fn take_over(world: &mut World) -> Result<(), Refusal> {
    world.report_as("fallback", RunAct::TakeOver(id("worker")))
}

fn request_change(world: &mut World) {
    world.run_until(RunPhase::Review);
    world.review_as("reviewer", ReviewVerdict::Change).unwrap();
}

#[test]
pub(crate) fn a_run_lands_and_its_mission_completes_only_after_the_cleanup() {
    let mut world = run_in(RunPhase::Dispatching);
    assert_eq!(duties(&world, "worker"), [DutyKind::Execute]);
    assert_eq!(duties(&world, "fallback"), []);
    world.run_until(RunPhase::Executing);
    assert_eq!(world.report_as("worker", RunAct::Clean), Err(Refusal::WrongState));
    world.run_until(RunPhase::Review);
    assert_eq!(duties(&world, "reviewer"), [DutyKind::Review]);
    world.run_until(RunPhase::Landed);
    assert_eq!(world.mission(WORK).spent, 10);
    alice_says(&mut world, WORK, MissionDecision::Approve);
    assert_eq!(world.act_as("worker", complete()), Err(Refusal::NotProven));
    assert_eq!(world.report_as("fallback", RunAct::Clean), Err(Refusal::Unauthorized));
    world.report_as("worker", RunAct::Clean).unwrap();
    assert_eq!(duties(&world, "worker"), [DutyKind::Complete]);
    world.act_as("worker", complete()).unwrap();
    assert_replays(&world);
}

#[test]
fn a_founder_answers_for_the_checkout_of_a_lost_worker() {
    let mut world = run_in(RunPhase::Landed);
    alice_says(&mut world, WORK, MissionDecision::Approve);
    world.pass_seconds(RUN_GRACE_SECONDS);
    alice_says(&mut world, WORK, MissionDecision::Unblock { branch: 1 });
    assert_eq!(stall(&world), Some(StallCause::Cleanup));
    alice_says(&mut world, WORK, MissionDecision::Approve);
    take_over(&mut world).unwrap();
    world.act_as("fallback", complete()).unwrap();
    assert_replays(&world);
}

#[test]
fn refuses_work_without_a_required_check_or_an_independent_reviewer() {
    let mut world = World::with_crew();
    for (step, refusal) in [
        (work_contract(|it| it.reviewers.clear()), Refusal::Incomplete),
        (work_contract(|it| it.checks.clear()), Refusal::Incomplete),
        (work_contract(|it| it.hosts.push(id("unlisted"))), Refusal::Incomplete),
        (work_contract(|it| it.checks.push(id("echo"))), Refusal::CheckMissing),
        (work_contract(|it| it.workers.push(id("runner"))), Refusal::Unauthorized),
        (work_contract(|it| it.reviewers.push(id("fallback"))), Refusal::SelfAuthorization),
    ] {
        let new = MissionAct::New(Box::new(brief_with_step(step)));
        assert_eq!(refused_act(&mut world, WORK, new), refusal);
    }
}

#[test]
fn prd_n05_only_the_named_worker_reports_and_only_what_it_can_know() {
    let mut world = run_in(RunPhase::Dispatching);
    for act in [RunAct::Start { base: world.run_base() }, run_result(2), failure(RunEnd::Refused)] {
        for subject in ["runner", "reviewer", "fallback", "agent"] {
            assert_eq!(world.report_as(subject, act.clone()), Err(Refusal::Unauthorized));
        }
        world.report_as("worker", act).unwrap();
    }
    assert_eq!(world.report_as("worker", failure(RunEnd::Stopped)), Err(Refusal::Unauthorized));
    assert_eq!(world.report_as("other", RunAct::TakeOver(id("worker"))), Err(Refusal::Unauthorized));
    assert_eq!(world.act_as("worker", MissionAct::Assign(id("fallback"))), Err(Refusal::Unauthorized));
}

#[test]
pub(crate) fn prd_n06_an_execution_has_one_start_and_one_result() {
    let mut world = run_in(RunPhase::Dispatching);
    assert_eq!(world.report_as("worker", run_result(2)), Err(Refusal::WrongState));
    for act in [RunAct::Start { base: world.run_base() }, run_result(2)] {
        world.report_as("worker", act.clone()).unwrap();
        let repeat = world.apply_bytes(world.entries.last().unwrap().clone());
        assert!(repeat[0].reply.is_ok() && repeat[0].events.is_empty());
        assert_eq!(world.report_as("worker", act), Err(Refusal::WrongState));
    }
}

#[test]
pub(crate) fn prd_n20_only_a_confirmed_reviewer_judges_the_checked_commit_once() {
    let (mut world, approve) = (run_in(RunPhase::Gate), ReviewVerdict::Approve);
    assert_eq!(world.review_as("reviewer", approve), Err(Refusal::WrongState));
    world.run_until(RunPhase::Review);
    for worker in ["worker", "fallback"] {
        assert_eq!(world.review_as(worker, approve), Err(Refusal::SelfAuthorization));
    }
    assert_eq!(world.review_as("other", approve), Err(Refusal::Unauthorized));
    let run = world.last_run();
    for (commit, packet) in [(world.run_base(), run.packet.unwrap().digest()), (run.commit.unwrap(), Digest::ZERO)] {
        let act = RunAct::Review { commit, packet_digest: packet, answer: review_answer(approve) };
        assert_eq!(world.report_as("reviewer", act), Err(Refusal::CandidateMismatch));
    }
    world.run_until(RunPhase::MergeWait);
    assert_eq!(world.review_as("reviewer", ReviewVerdict::Reject), Err(Refusal::WrongState));
}

#[test]
pub(crate) fn only_the_checked_and_reviewed_commit_lands() {
    let mut world = run_in(RunPhase::Review);
    assert_eq!(world.freeze_run(), Err(Refusal::NotProven));
    let mut proposal = world.run_proposal(world.run_commit());
    let outside = ActionProposal { mission_id: None, ..proposal.clone() };
    assert_eq!(world.freeze_as("worker", &outside), Err(Refusal::UnknownMission));
    let shortcut = MissionBranch { contract: brief().steps.remove(0), ..blocker("shortcut") };
    assert_eq!(world.act_as("worker", MissionAct::Branch(Box::new(shortcut))), Err(Refusal::Unauthorized));

    world.run_until(RunPhase::MergeWait);
    let other = world.checked(world.run_proposal(99), |_| {});
    assert_eq!(world.freeze_as("worker", &other), Err(Refusal::CandidateMismatch));
    proposal.waived_checks = vec![id("unit")];
    assert_eq!(world.freeze_as("worker", &proposal), Err(Refusal::CheckMissing));

    let intent = world.freeze_run().unwrap();
    let prepared = world.prepare(intent);
    world.report_as("worker", failure(RunEnd::Refused)).unwrap();
    assert_eq!(world.refused(RawCommand::Commit(prepared)), Refusal::StaleScope);
}

#[test]
pub(crate) fn refuses_a_result_for_an_old_attempt_and_an_empty_change() {
    let mut world = run_in(RunPhase::Executing);
    let old = world.last_run().id;
    world.report_as("worker", failure(RunEnd::Lost)).unwrap();
    world.run_until(RunPhase::Executing);
    assert_eq!(world.report_about(old, "worker", run_result(2)), Err(Refusal::StaleScope));
    for commit in [world.run_base(), Bytes::default()] {
        let empty = RunAct::Deliver { commit, debrief: Debrief::default() };
        assert_eq!(world.report_as("worker", empty), Err(Refusal::UnlandableCandidate));
    }
}

#[test]
fn a_fallback_takes_over_in_each_phase_and_the_replaced_worker_only_cleans() {
    for phase in OPEN_PHASES {
        let mut world = run_in(phase);
        let old = world.last_run();
        if phase == RunPhase::Review {
            assert_eq!(take_over(&mut world), Err(Refusal::WrongState));
            continue;
        }
        take_over(&mut world).unwrap();
        assert_eq!(world.last_run().id == old.id, old.commit.is_some());
        assert!(world.report_about(old.id, "worker", run_result(99)).is_err());
        assert_eq!(world.report_as("worker", run_result(99)), Err(Refusal::Unauthorized));
        let cleaned = world.report_about(old.id, "worker", RunAct::Clean);
        assert_eq!(cleaned.is_ok(), old.packet.is_some());
        assert_eq!(duties(&world, "worker"), []);
        world.run_until(RunPhase::Landed);
        assert_replays(&world);
    }
}

#[test]
fn a_rate_limit_no_progress_or_two_failures_give_the_work_to_the_fallback() {
    for end in [RunEnd::RateLimited, RunEnd::NoProgress, RunEnd::Unready] {
        let mut world = run_in(RunPhase::Executing);
        world.report_as("worker", failure(end)).unwrap();
        assert_eq!(world.last_run().worker, id("fallback"));
    }
    let mut world = run_in(RunPhase::Executing);
    world.report_as("worker", failure(RunEnd::ForbiddenPath)).unwrap();
    assert_eq!(world.last_run().worker, id("worker"));
    world.run_until(RunPhase::Gate);
    let proposal = world.run_proposal(world.run_commit());
    world.checked(proposal, |it| it.verdict_and_findings.verdict = GateVerdict::Failed);
    assert_eq!(ends(&world), [RunEnd::ForbiddenPath, RunEnd::CheckFailed]);
    assert_eq!(world.last_run().worker, id("fallback"));
    assert_replays(&world);
}

#[test]
fn a_moved_base_starts_a_new_attempt_on_the_new_head() {
    for phase in [RunPhase::Executing, RunPhase::MergeWait] {
        let mut world = run_in(phase);
        let old_start = RunAct::Start { base: world.run_base() };
        let other = world.checked(world.proposal("other", MAIN, 1, 99), |_| {});
        let intent = world.freeze_as("other", &other).unwrap();
        world.finish_landing(intent);
        if phase == RunPhase::Executing {
            world.report_as("worker", run_result(2)).unwrap();
        }
        assert_eq!(ends(&world), [RunEnd::BaseMoved]);
        assert_eq!(world.report_as("worker", old_start), Err(Refusal::StaleHead));
        world.run_until(RunPhase::Landed);
    }
}

#[test]
fn a_reviewer_that_always_asks_for_changes_leads_to_a_founder() {
    let mut world = run_in(RunPhase::Review);
    let findings = next_event(&world);
    request_change(&mut world);
    assert!(sources(&mut world).contains(&findings));
    request_change(&mut world);
    request_change(&mut world);
    alice_says(&mut world, WORK, MissionDecision::Decline);
    assert_eq!(stall(&world), Some(StallCause::Attempts));
    assert_eq!(world.last_run().phase, RunPhase::Archived);
    alice_says(&mut world, WORK, MissionDecision::Approve);
    assert_eq!(world.last_run().attempt, 4);
    world.run_until(RunPhase::Landed);
    assert_replays(&world);
}

#[test]
fn a_rejection_calls_a_founder_who_may_have_ordered_the_work() {
    let mut world = run_in(RunPhase::Review);
    let agent = world.governance_mut().subjects.get_mut(&id("agent"));
    agent.unwrap().person = Some(id("alice"));
    world.review_as("reviewer", ReviewVerdict::Reject).unwrap();
    assert_eq!(stall(&world), Some(StallCause::Rejected));
    alice_says(&mut world, WORK, MissionDecision::Approve);
    assert_eq!(world.last_run().phase, RunPhase::Dispatching);
}

#[test]
pub(crate) fn a_budget_that_ends_during_a_run_prevents_only_the_next_one() {
    let mut world = run_in(RunPhase::Executing);
    let spend = |amount| MissionAct::Spend { amount, purpose: Text::lossy("tokens") };
    assert_eq!(world.act_as("worker", spend(91)), Err(Refusal::BudgetExceeded));
    world.act_as("worker", spend(90)).unwrap();
    request_change(&mut world);
    assert_eq!(stall(&world), Some(StallCause::Budget));
    alice_says(&mut world, WORK, MissionDecision::Approve);
    let mission = world.mission(WORK);
    assert_eq!((mission.spent, mission.budget), (110, 130));
}

#[test]
fn the_worker_claims_a_later_command_and_its_failure_calls_a_founder() {
    let (mut world, mut brief) = (World::with_crew(), brief());
    brief.steps[0] = work_contract(|_| {});
    world.start_mission(brief.clone());
    world.run_until(RunPhase::Landed);
    let value = world.last_run().landing().unwrap().candidate_digest();
    let claim = StepClaim { value, note: LongText::default(), used: Vec::new() };
    world.act_as("worker", MissionAct::Claim(claim)).unwrap();
    let fail = |it: &mut GateReceipt| it.verdict_and_findings.verdict = GateVerdict::Failed;
    let RunnerEvidence::Receipt(receipt) = world.changed_receipt(WORK, world.run_commit(), fail) else {
        unreachable!();
    };
    world.ok(world.reading(WORK, &brief.steps[1], RunnerEvidence::Failure(receipt)));
    assert_eq!(stall(&world), Some(StallCause::FailedStep));
    alice_says(&mut world, WORK, MissionDecision::Approve);
    assert_eq!(duties(&world, "worker"), [DutyKind::Clean, DutyKind::Claim]);
}

#[test]
fn a_declined_acceptance_returns_the_mission_to_its_first_agent() {
    let mut world = run_in(RunPhase::Landed);
    alice_says(&mut world, WORK, MissionDecision::Decline);
    assert_eq!(world.mission(WORK).agent, id("agent"));
}
