//! Workers that prove their readiness before the mission opens, and what a delegation keeps of the seats.

use redlatch_types::limits::READY_TRIES_MAX;

use super::delegation::delegation;
use super::runs::duties;
use super::*;

fn step() -> Contract {
    let mut step = work_contract(|_| {});
    step.terms.required_workers = vec![id("worker"), id("fallback")];
    step.terms.setup = Some(Text::lossy("make tools"));
    step.terms.seats = vec![SeatTerms {
        role: SeatRole::Reviewer,
        member: None,
        capabilities: Vec::new(),
        instruction: Text::lossy("look for races"),
    }];
    step
}

/// A confirmed mission, and the id of its workers' duty.
fn confirmed() -> (World, Digest) {
    let mut world = World::with_crew();
    world.propose_mission(brief_with_step(step()));
    assert_eq!(duties(&world, "worker"), [], "no person has confirmed the setup");
    alice_says(&mut world, WORK, MissionDecision::Confirm);
    assert_eq!(next(&world), Some(NextAct::Prepare));
    let duty = world.state.authority.duties(&id("worker"))[0].id;
    (world, duty)
}

fn next(world: &World) -> Option<NextAct> {
    world.state.authority.mission_next_act(WORK)
}

#[test]
pub(crate) fn ksp_pb4_a_mission_opens_once_its_required_workers_are_ready() {
    let (mut world, duty) = confirmed();
    world.start_mission(brief());
    assert_eq!(world.report_about(duty, "reviewer", RunAct::Ready), Err(Refusal::WrongState));
    assert_eq!(world.report_about(Digest::ZERO, "worker", RunAct::Ready), Err(Refusal::WrongState));
    world.report_about(duty, "worker", RunAct::Ready).unwrap();
    world.report_about(duty, "fallback", RunAct::Unready(Text::lossy("no compiler"))).unwrap();
    assert_eq!(slot(&world), None);
    world.report_about(duty, "fallback", RunAct::Ready).unwrap();
    assert_eq!(duties(&world, "worker"), [DutyKind::Execute]);
    assert_replays(&world);
}

#[test]
fn a_founder_waives_the_proof_of_a_worker_that_is_not_ready() {
    let (mut world, duty) = confirmed();
    let waiver = world.alice_answers(WORK, MissionDecision::WaiveReadiness);
    for _ in 0..READY_TRIES_MAX {
        world.report_about(duty, "worker", RunAct::Unready(Text::lossy("no compiler"))).unwrap();
    }
    assert_eq!((next(&world), duties(&world, "worker")), (Some(NextAct::Unready), Vec::new()));
    world.ok(waiver);
    assert_eq!(slot(&world), Some(WORK));
    assert_replays(&world);
}

#[test]
fn only_a_founder_waives() {
    let (mut world, _) = confirmed();
    world.governance_mut().human_keys.values_mut().for_each(|it| it.key.scopes.clear());
    let waiver = world.alice_answers(WORK, MissionDecision::WaiveReadiness);
    assert_eq!(world.refused(waiver), Refusal::ApproverExcluded);
}

#[test]
fn a_red_ends_the_duty_and_voids_the_proof_of_its_worker() {
    for (stopped, expected) in [("fallback", NextAct::Prepare), ("worker", NextAct::Confirm)] {
        let (mut world, duty) = confirmed();
        world.report_about(duty, "worker", RunAct::Ready).unwrap();
        world.latch(Outbox::new().red(&world, &RedScope::Subject(id(stopped))));
        assert_eq!(world.report_about(duty, "fallback", RunAct::Ready), Err(Refusal::WrongState));
        assert_eq!(next(&world), Some(expected));
    }
}

#[test]
fn a_delegation_keeps_the_setup_and_the_instructions() {
    let (mut world, _) = confirmed();
    alice_says(&mut world, WORK, MissionDecision::WaiveReadiness);
    let mut delegate = |seats, setup| {
        let MissionAct::Branch(mut branch) = delegation(|_| {}) else { panic!("a delegation is a branch") };
        (branch.contract.terms.seats, branch.contract.terms.setup) = (seats, Some(Text::lossy(setup)));
        world.act_as("worker", MissionAct::Branch(branch))
    };
    assert_eq!(delegate(Vec::new(), "make tools"), Err(Refusal::Unauthorized));
    assert_eq!(delegate(step().terms.seats, "make more"), Err(Refusal::Unauthorized));
    assert_eq!(delegate(step().terms.seats, "make tools"), Ok(()));
}

#[test]
fn a_red_on_all_landings_stops_a_setup() {
    let (mut world, _) = confirmed();
    world.latch(Outbox::new().red(&world, &RedScope::ActionClass(ActionClass::Land)));
    assert_eq!(duties(&world, "worker"), []);
}
