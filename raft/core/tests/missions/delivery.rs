//! A mission proves what it delivers, records failures, and does nothing under a stop.

use redlatch_journal::replay::decide_again;

use super::*;

/// The agent claims a commit, and the runner signs for it after `change` has altered the receipt.
fn verified(
    world: &mut World,
    mission: MissionNumber,
    commit: u8,
    change: impl FnOnce(&mut GateReceipt),
) -> RunnerEvidence {
    let claimed = world.proposal("agent", MAIN, NO_COMMIT, commit).payload.candidate_digest();
    world.claim_value(mission, claimed);
    world.changed_receipt(mission, commit, change)
}

fn report(world: &World, mission: MissionNumber, evidence: RunnerEvidence) -> RawCommand {
    world.reading(mission, &brief().steps[1], evidence)
}

fn next(world: &World, mission: MissionNumber) -> (Option<usize>, Option<NextAct>) {
    (world.mission(mission).current_step(), world.state.authority.mission_next_act(mission))
}

#[test]
pub(crate) fn a_command_that_passed_on_another_commit_is_repeated_on_the_landed_one() {
    let mut world = World::with_runner();
    let mut tests_first = brief();
    tests_first.steps.swap(0, 1);
    let mission = world.start_mission(tests_first);
    let earlier = verified(&mut world, mission, 7, |_| {});
    world.ok(report(&world, mission, earlier));
    world.land_for(mission, NO_COMMIT, 1);
    assert_eq!(next(&world, mission), (Some(0), Some(NextAct::Verify)));

    // Another commit may contain the landed one, but it is not what the mission delivers.
    let later = verified(&mut world, mission, 8, |_| {});
    world.ok(report(&world, mission, later));
    assert_eq!(next(&world, mission), (Some(0), Some(NextAct::Verify)));
    world.ok(report(&world, mission, world.changed_receipt(mission, 1, |_| {})));
    assert_eq!(next(&world, mission), (Some(2), Some(NextAct::Judge)));
    assert_eq!(decide_again(&world.leaves).expect("replayed").authority.missions, world.state.authority.missions);
}

#[test]
fn a_voided_receipt_never_counts_again() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    let landed = world.land_for(mission, NO_COMMIT, 1);
    let receipt = verified(&mut world, mission, 1, |_| {});
    world.ok(report(&world, mission, receipt.clone()));
    let order = red::order_rollback(&mut world, landed);
    world.ok(world.rollback_report(&order, OutcomeKind::Done, &order.old, GATE));
    let grants = world.governance().grants;
    world.make_change(reset(&[1]));
    world.governance_mut().grants = grants;
    alice_says(&mut world, mission, MissionDecision::Approve);

    // Persons decide the landing of undone work.
    let again = landing_for(&mut world, mission, MAIN, NO_COMMIT, 1);
    let again = world.freeze(again);
    world.finish_approved(again);
    let fresh = verified(&mut world, mission, 1, |_| {});
    assert_eq!(world.refused(report(&world, mission, receipt)), Refusal::StaleScope);
    world.ok(report(&world, mission, fresh));
}

#[test]
fn a_failure_is_recorded_and_the_agent_claims_again_or_gives_up() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief_without_reset());
    world.land_for(mission, NO_COMMIT, 1);
    let as_failure = |evidence| match evidence {
        RunnerEvidence::Receipt(it) => RunnerEvidence::Failure(it),
        other => other,
    };
    let passed = as_failure(verified(&mut world, mission, 1, |_| {}));
    assert_eq!(world.refused(report(&world, mission, passed)), Refusal::WrongState);
    let failed =
        as_failure(verified(&mut world, mission, 1, |it| it.verdict_and_findings.verdict = GateVerdict::Failed));
    world.ok(report(&world, mission, failed.clone()));
    assert_eq!(world.refused(report(&world, mission, failed)), Refusal::AlreadySpent);
    assert_eq!(next(&world, mission), (Some(1), Some(NextAct::Claim)));

    world.act(mission, MissionAct::GiveUp(Text::lossy("it cannot work")));
    assert_eq!(world.state.authority.mission(mission), None);
}

#[test]
fn the_agent_of_a_stopped_mission_neither_spends_nor_gives_up_nor_lands_on_its_refs() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    let earlier = world.freeze_landing(MAIN, NO_COMMIT, 1);
    world.latch(Outbox::new().red(&world, &RedScope::Mission(mission.id())));

    let reason = Text::lossy("a reason");
    let commands = [
        world.act_command(AGENT, "agent", mission, MissionAct::Spend { amount: 1, purpose: reason.clone() }),
        world.act_command(AGENT, "agent", mission, MissionAct::GiveUp(reason)),
        world.freeze_command(AGENT, "agent", &world.proposal("agent", MAIN, NO_COMMIT, 2)),
        RawCommand::Authorize(Box::new(world.authorization(earlier, &approvals()))),
    ];
    for command in commands {
        assert_eq!(world.refused(command), Refusal::RedLatched);
    }
    world.freeze_landing("refs/heads/other", NO_COMMIT, 1);
}
