//! What programs spend, which hosts they ask for, and reviewers that fail.

use redlatch_types::limits::{LATEST_LEVEL, TEAM_LEVEL, USAGE_LEVEL, VERDICT_TRIES_MAX};

use super::panels::{panel, seal, with_panel};
use super::runs::{duties, ends, run_at_level, run_in, stall};
use super::*;

fn meter(program: &str, cost: u64) -> ProgramUsage {
    ProgramUsage { program: digest(program), cost, usage: ModelUsage { input_tokens: 7, ..ModelUsage::default() } }
}

fn reserve(world: &mut World, service: &str, cost: u64) -> Result<(), Refusal> {
    world.report_as(service, RunAct::Reserve(meter("first", cost)))
}

fn left(world: &World) -> u64 {
    world.mission(WORK).budget - world.mission(WORK).spent
}

fn fail_all_tries(world: &mut World, id: Digest, service: &str) {
    for _ in 0..VERDICT_TRIES_MAX {
        assert_eq!(stall(world), None);
        world.report_about(id, service, RunAct::NoVerdict(Text::lossy("invalid key"))).unwrap();
    }
    assert_eq!(duties(world, service), []);
}

#[test]
pub(crate) fn a_reservation_needs_budget_and_its_rest_returns() {
    let mut world = run_at_level(USAGE_LEVEL - 1, RunPhase::Executing);
    assert_eq!(reserve(&mut world, "worker", 1), Err(Refusal::FeatureLevel));
    world.raise_level(LATEST_LEVEL);
    let all = left(&world);
    assert_eq!(reserve(&mut world, "reviewer", 1), Err(Refusal::WrongState));
    assert_eq!(reserve(&mut world, "worker", all + 1), Err(Refusal::BudgetExceeded));
    for cost in [5, all, all] {
        reserve(&mut world, "worker", cost).unwrap();
    }
    assert_eq!(reserve(&mut world, "worker", 5), Err(Refusal::StaleHead));
    let settle = || RunAct::Settle(meter("first", 3));
    assert_eq!(world.report_as("fallback", settle()), Err(Refusal::WrongState));
    world.report_as("worker", settle()).unwrap();
    assert_eq!(world.report_as("worker", settle()), Err(Refusal::WrongState));
    assert_eq!((left(&world), world.mission(WORK).work.usage.input_tokens), (all - 3, 7));
    assert_replays(&world);
}

#[test]
fn the_reservation_of_a_lost_program_stays_spent() {
    let mut world = run_in(RunPhase::Review);
    let all = left(&world);
    reserve(&mut world, "reviewer", 5).unwrap();
    world.report_as("reviewer", RunAct::Reserve(meter("second", 2))).unwrap();
    assert_eq!(world.report_as("reviewer", RunAct::Settle(meter("first", 0))), Err(Refusal::WrongState));
    assert_eq!(left(&world), all - 7);
}

#[test]
fn a_red_refuses_a_reservation_and_records_what_was_used() {
    let mut world = run_in(RunPhase::Executing);
    let mut used = meter("first", 5);
    used.usage.traffic.contacted.insert(id("unlisted.example"));
    assert_eq!(world.report_as("worker", RunAct::Reserve(used.clone())), Err(Refusal::Unauthorized));
    reserve(&mut world, "worker", 5).unwrap();
    world.latch(Outbox::new().red(&world, &RedScope::Mission(WORK.id())));
    assert_eq!(reserve(&mut world, "worker", 6), Err(Refusal::WrongState), "the RED has ended the run");
    used.usage.traffic.refused = std::mem::take(&mut used.usage.traffic.contacted);
    world.report_as("worker", RunAct::Settle(used.clone())).unwrap();
    assert_eq!(world.mission(WORK).work.usage, used.usage);
}

#[test]
fn the_end_of_the_budget_ends_the_run_and_calls_a_founder() {
    for (phase, service) in [(RunPhase::Executing, "worker"), (RunPhase::Review, "reviewer")] {
        let mut world = run_in(phase);
        assert_eq!(world.report_as("fallback", RunAct::OverBudget { needed: 500 }), Err(Refusal::WrongState));
        world.report_as(service, RunAct::OverBudget { needed: 500 }).unwrap();
        assert_eq!((ends(&world), stall(&world)), (vec![RunEnd::OverBudget], Some(StallCause::OverBudget)));
        assert_eq!(reserve(&mut world, service, 1), Err(Refusal::WrongState));
        alice_says(&mut world, WORK, MissionDecision::Approve);
        world.run_until(phase);
        reserve(&mut world, service, 1_000).unwrap();
        assert_replays(&world);
    }
}

#[test]
fn a_limit_in_tokens_calls_a_founder_and_adds_no_budget() {
    let mut world = run_at_level(TEAM_LEVEL - 1, RunPhase::Executing);
    assert_eq!(world.report_as("worker", RunAct::OverBudget { needed: 0 }), Err(Refusal::Incomplete));
    world.raise_level(LATEST_LEVEL);
    let budget = world.mission(WORK).budget;
    world.report_as("worker", RunAct::OverBudget { needed: 0 }).unwrap();
    assert_eq!((ends(&world), stall(&world)), (vec![RunEnd::OverBudget], Some(StallCause::OverBudget)));
    alice_says(&mut world, WORK, MissionDecision::Approve);
    world.run_until(RunPhase::Executing);
    assert_eq!(world.mission(WORK).budget, budget);
    assert_replays(&world);
}

#[test]
fn the_members_of_a_panel_share_the_budget() {
    let mut world = with_panel(work_contract(|_| {}));
    let (panel, all) = (panel(&world), RunAct::Reserve(meter("first", left(&world))));
    world.report_about(panel, "worker", all.clone()).unwrap();
    assert_eq!(world.report_about(panel, "fallback", all), Err(Refusal::BudgetExceeded));
    world.report_about(panel, "fallback", RunAct::OverBudget { needed: 1 }).unwrap();
    assert_eq!(stall(&world), Some(StallCause::OverBudget));
}

#[test]
fn a_reviewer_calls_a_founder_after_its_last_try() {
    let mut world = run_in(RunPhase::Review);
    let run = world.last_run().id;
    fail_all_tries(&mut world, run, "reviewer");
    assert_eq!((ends(&world), stall(&world)), (vec![RunEnd::NoVerdict], Some(StallCause::NoVerdict)));
    alice_says(&mut world, WORK, MissionDecision::Approve);
    world.run_until(RunPhase::Review);
    assert_eq!(duties(&world, "reviewer"), [DutyKind::Review]);
    assert_replays(&world);
}

#[test]
fn a_panel_goes_on_without_a_failed_member_while_two_are_left() {
    for answers in [true, false] {
        let mut world = with_panel(work_contract(|_| {}));
        let panel = panel(&world);
        fail_all_tries(&mut world, panel, "other");
        seal(&mut world, "worker", "worker").unwrap();
        if answers {
            seal(&mut world, "fallback", "fallback").unwrap();
            assert_eq!(duties(&world, "worker"), [DutyKind::Reveal]);
        } else {
            fail_all_tries(&mut world, panel, "fallback");
            assert_eq!(stall(&world), Some(StallCause::NoVerdict));
        }
    }
}

#[test]
fn the_review_of_a_release_has_a_budget_and_a_last_try() {
    let mut world = World::with_rule(|_| {});
    world.open_release(&release_manifest());
    let review = release_manifest().digest();
    let reserve = |world: &mut World| world.report_about(review, "reviewer", RunAct::Reserve(meter("first", 50)));
    assert_eq!(reserve(&mut world), Err(Refusal::WrongState), "the gates come first");
    world.pass_release_gates();
    assert_eq!(reserve(&mut world), Err(Refusal::BudgetExceeded));
    world.report_about(review, "reviewer", RunAct::OverBudget { needed: 50 }).unwrap();
    alice_says(&mut world, WORK, MissionDecision::Approve);
    reserve(&mut world).unwrap();
    fail_all_tries(&mut world, review, "reviewer");
    assert_eq!(stall(&world), Some(StallCause::NoVerdict));
}
