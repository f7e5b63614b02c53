//! What agents pass on: a part of the work, work notes, and the carry-forward.

use super::runs::{failure, next_event, run_in, sources};
use super::*;

/// Gives a part of [`work_contract`] to the fallback, after `change` has altered the part.
pub(super) fn delegation(change: impl FnOnce(&mut WorkTerms)) -> MissionAct {
    let contract = work_contract(|it| {
        (it.workers, it.attempts) = (vec![id("fallback")], 1);
        it.paths = vec![Text::lossy("src/part")];
        change(it);
    });
    MissionAct::Branch(Box::new(MissionBranch { kind: BranchKind::Delegation, contract, ..blocker("part") }))
}

#[test]
pub(crate) fn a_delegation_has_fewer_paths_less_budget_and_the_same_judges() {
    let mut world = run_in(RunPhase::Executing);
    for wider in [
        delegation(|it| it.paths = vec![Text::lossy("src/**")]),
        delegation(|it| it.paths = vec![Text::lossy("src2")]),
        delegation(|it| it.attempts = 3),
        delegation(|it| it.cost = 0),
        delegation(|it| it.workers = vec![id("worker")]),
        delegation(|it| it.workers = vec![id("other")]),
        delegation(|it| it.reviewers = vec![id("worker")]),
    ] {
        assert_eq!(world.act_as("worker", wider), Err(Refusal::Unauthorized));
    }
    world.latch(Outbox::new().red(&world, &RedScope::Subject(id("worker"))));
    assert_eq!(world.act_as("worker", delegation(|_| {})), Err(Refusal::RedLatched));
}

#[test]
fn a_delegation_lands_its_part_and_returns_its_debrief() {
    let mut world = run_in(RunPhase::Executing);
    world.act_as("worker", delegation(|_| {})).unwrap();
    assert_eq!(world.last_run().worker, id("fallback"));
    world.run_until(RunPhase::Executing);
    let debrief = next_event(&world);
    world.run_until(RunPhase::Landed);
    assert_eq!(world.last_run().worker, id("worker"));
    assert!(sources(&mut world).contains(&debrief));
    world.run_until(RunPhase::Landed);
    assert_eq!(world.mission(WORK).spent, 30);
}

#[test]
fn a_failed_delegation_returns_the_work_with_its_last_report() {
    let mut world = run_in(RunPhase::Executing);
    world.act_as("worker", delegation(|_| {})).unwrap();
    let report = next_event(&world);
    world.report_as("fallback", failure(RunEnd::Unready)).unwrap();
    assert!(world.mission(WORK).branches.is_empty());
    assert_eq!(world.last_run().worker, id("worker"));
    assert!(sources(&mut world).contains(&report));
    assert_replays(&world);
}

#[test]
fn a_work_note_changes_only_the_head() {
    let mut world = run_in(RunPhase::Executing);
    let mut expected = world.mission(WORK).clone();
    let note = || MissionAct::Note(LongText::lossy("APPROVE"));
    world.act_as("worker", note()).unwrap();
    world.act_as("agent", note()).unwrap();
    assert_eq!(world.act_as("other", note()), Err(Refusal::Unauthorized));
    // The notes keep the question, so an answer to the earlier head stays valid.
    expected.asked_at = Some(expected.question_event_number());
    expected.event_number += 2;
    assert_eq!(*world.mission(WORK), expected);
}

#[test]
fn the_next_mission_receives_only_an_approved_carry_forward() {
    for answer in [MissionDecision::Approve, MissionDecision::Decline, MissionDecision::Unblock { branch: 1 }] {
        let mut world = World::with_work(blocker("any").contract);
        prove_short(&mut world, WORK);
        let mut contract = contract(StepPhase::Work, ProofMethod::Judgement, "notes", "yes");
        contract.task = Some(LongText::lossy("the test needs a clock"));
        let expected = (answer == MissionDecision::Approve).then_some(next_event(&world));
        open(&mut world, WORK, &MissionBranch { kind: BranchKind::CarryForward, contract, ..blocker("notes") });
        alice_says(&mut world, WORK, answer);
        world.act(WORK, complete());
        world.start_mission(brief_with_step(work_contract(|_| {})));
        assert_eq!(sources(&mut world), Vec::from_iter(expected));
        assert_replays(&world);
    }
}
