//! A RED stops the steps of a mission. It also stops the proofs of runners, but no answer of a person.

use redlatch_types::event::Event;
use redlatch_types::{Bytes, TransactionId};

use super::*;

const CANCELLED: MissionDecision = MissionDecision::Close(MissionDisposition::Cancelled);

/// Stops a landing, and orders that the gate undoes it.
pub(super) fn order_rollback(world: &mut World, landed: TransactionId) -> RollbackOrder {
    let transaction = &world.state.authority.transactions[&landed].transaction;
    let source = transaction.binding.intent_digest;
    let scope = RedScope::Intent(source);
    let red = Outbox::new().red_with_rollback(world, &scope, source);
    let latch = world.latch(red);
    world.stop(latch);
    let rollback = world.state.authority.rollbacks.values().next();
    let rollback = rollback.expect("the stop must order a rollback");
    rollback.order.clone()
}

/// The gate cannot undo the landing, because the branch has moved on.
pub(super) fn report_failure(world: &mut World, order: &RollbackOrder) {
    let newer_head = Bytes(vec![9; 20]);
    let failed = world.rollback_report(order, OutcomeKind::Failed, &newer_head, GATE);
    world.ok(failed);
}

#[test]
pub(crate) fn a_red_stops_the_steps_of_a_mission_and_keeps_its_slot() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    let waiting = world.start_mission(brief());
    world.land_for(mission, NO_COMMIT, 1);
    prove_tests(&mut world, mission);
    let red = Outbox::new().red(&world, &RedScope::Mission(mission.id()));
    let latch = world.latch(red);
    alice_says(&mut world, mission, MissionDecision::Approve);
    assert_eq!(world.mission(mission).current_step(), Some(2));
    assert_eq!(slot(&world), Some(mission));
    let stopped_by = world.state.authority.mission_stopped_by(mission);
    assert_eq!(stopped_by, Some(Refusal::RedLatched));
    assert_eq!(world.state.authority.mission_stopped_by(waiting), None);
    world.stop(latch);
    assert_eq!(world.mission(mission).current_step(), Some(2));
    world.make_change(reset(&[1]));
    assert_eq!(world.mission(mission).current_step(), Some(3), "after the reset the mission goes on by itself");
}

#[test]
fn a_red_never_stops_a_person_who_closes_a_mission() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief_without_reset());
    let red = Outbox::new().red(&world, &RedScope::Everything);
    world.latch(red);
    open(&mut world, mission, &blocker("stopped"));
    alice_says(&mut world, mission, CANCELLED);
    assert_eq!(slot(&world), None);
}

#[test]
fn a_red_stops_the_completion() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    prove_all(&mut world, mission);
    let red = Outbox::new().red(&world, &RedScope::Subject(id("agent")));
    world.latch(red);
    let refusal = refused_act(&mut world, mission, complete());
    assert_eq!(refusal, Refusal::RedLatched);
}

#[test]
fn a_red_stops_the_proof_of_a_tool_but_no_consent_and_no_confirmation() {
    let mut world = World::with_runner();
    let [mission, unproven] = [(); 2].map(|()| world.propose_mission(brief_with_readiness()));
    prove_tool(&mut world, mission);
    let latch = world.latch(Outbox::new().red(&world, &RedScope::Everything));
    world.claim_value(unproven, candidate(&world));
    let receipt = world.command_passed(unproven, "git --version");
    let proof = world.reading(unproven, &brief_with_readiness().steps[0], receipt);
    assert_eq!(world.refused(proof), Refusal::RedLatched);
    alice_says(&mut world, mission, MissionDecision::Approve);
    alice_says(&mut world, mission, MissionDecision::Confirm);
    assert_eq!(slot(&world), None);
    world.stop(latch);
    world.make_change(reset(&[1]));
    assert_eq!(slot(&world), Some(mission));
}

/// Otherwise the agent could give the work to a client that the RED does not name.
#[test]
fn a_stopped_agent_cannot_pass_its_mission_on() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    let red = Outbox::new().red(&world, &RedScope::Subject(id("agent")));
    world.latch(red);
    let assign = || MissionAct::Assign(id("other"));
    let refusal = refused_act(&mut world, mission, assign());
    assert_eq!(refusal, Refusal::RedLatched);
    let by_alice = world.act_command(OWNER, "alice", mission, assign());
    world.ok(by_alice);
}

#[test]
fn a_red_that_undoes_a_landing_voids_its_proof_and_later_ones() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    let landed = world.land_for(mission, NO_COMMIT, 1);
    prove_tests(&mut world, mission);
    let order = order_rollback(&mut world, landed);
    let live = world.mission(mission);
    assert!(live.proofs.iter().all(Option::is_none));
    let branches: Vec<_> = live.branches.values().collect();
    assert_eq!(branches.len(), 1);
    assert_eq!((branches[0].kind, branches[0].is_blocking), (BranchKind::Undone, true));
    let undone = world.rollback_report(&order, OutcomeKind::Done, &order.old, GATE);
    world.ok(undone);
    alice_says(&mut world, mission, MissionDecision::Approve);
    assert_eq!(world.mission(mission).path.len(), 2, "the RED still stops it");
    world.make_change(reset(&[1]));
    assert_eq!(world.mission(mission).path.len(), 1);
    assert_eq!(world.mission(mission).current_step(), Some(0));
    assert_replays(&world);
}

/// The outcome of a failed rollback is known. So a person need not reset the stop first.
#[test]
fn ksp_g7_a_person_ends_a_mission_after_a_failed_rollback() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief_without_reset());
    let landed = world.land_for(mission, NO_COMMIT, 1);
    let order = order_rollback(&mut world, landed);
    let early = world.alice_answers(mission, CANCELLED);
    assert_eq!(world.refused(early), Refusal::WrongState);
    let no_head = Bytes::default();
    let unknown = world.rollback_report(&order, OutcomeKind::OutcomeUnknown, &no_head, GATE);
    world.ok(unknown);
    let early = world.alice_answers(mission, CANCELLED);
    assert_eq!(world.refused(early), Refusal::WrongState);
    report_failure(&mut world, &order);
    alice_says(&mut world, mission, CANCELLED);
    assert_eq!(slot(&world), None);
}

/// The landing is still there, although a stop has ordered to undo it.
#[test]
fn ksp_g7_no_success_over_a_failed_rollback() {
    let mut world = World::with_runner();
    // A stop of the proposer would cover the whole mission, so the second agent proposes it.
    let mission = MissionNumber(1);
    let draft = world.act_command(OTHER_AGENT, "other", mission, MissionAct::New(Box::new(short_brief())));
    world.ok(draft);
    readiness::renew(&mut world, mission);
    alice_says(&mut world, mission, MissionDecision::Confirm);
    let fix =
        MissionBranch { contract: contract(StepPhase::Work, ProofMethod::Landing, MAIN, "done"), ..blocker("a-bug") };
    open(&mut world, mission, &fix);
    let landed = world.land_for(mission, NO_COMMIT, 1);
    prove_short(&mut world, mission);
    let order = order_rollback(&mut world, landed);
    report_failure(&mut world, &order);
    alice_says(&mut world, mission, MissionDecision::Approve);
    // The RED names the first agent, so another one goes on.
    let assign = MissionAct::Assign(id("other"));
    let given = world.act_command(OWNER, "alice", mission, assign);
    world.ok(given);
    let early = world.act_command(OTHER_AGENT, "other", mission, complete());
    assert_eq!(world.refused(early), Refusal::WrongState);
    world.make_change(reset(&[1]));
    let completed = world.act_command(OTHER_AGENT, "other", mission, complete());
    world.ok(completed);
}

/// A RED can then come before each step.
#[test]
fn a_mission_makes_one_step_in_an_entry() {
    let mut world = World::with_runner();
    let mission = world.start_mission(short_brief());
    solve(&mut world, mission);
    let accepted = world.alice_answers(mission, MissionDecision::Approve);
    let completed = MissionCommand {
        mission,
        // The proof and the step that follows from it come before.
        event_number: world.mission(mission).event_number + 2,
        act: complete(),
    };
    let completed = world.mission_command(AGENT, "agent", &completed);
    let outcomes = world.apply_together(vec![accepted, completed]);
    assert!(outcomes[0].reply.is_ok());
    assert_eq!(outcomes[1].reply, Err(Refusal::TooEarly));
    world.act(mission, complete());
}

#[test]
fn only_the_steps_of_a_mission_need_witnesses() {
    let mut world = World::with_runner();
    let mission = world.start_mission(short_brief());
    prove_short(&mut world, mission);
    world.act(mission, complete());
    let cancelled = world.start_mission(short_brief());
    alice_says(&mut world, cancelled, CANCELLED);
    let steps = world.events.iter().filter_map(|it| match it {
        Event::Mission { record: event } if it.needs_witnesses() => Some(event.change.word()),
        _ => None,
    });
    let steps: Vec<&str> = steps.collect();
    assert_eq!(steps, ["opened", "advanced", "advanced", "closed", "opened"]);
}
