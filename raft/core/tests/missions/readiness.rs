//! Readiness steps: what must be proven before persons confirm a mission.

use super::*;

/// A mission that has to prove its readiness.
fn world_with_draft() -> (World, MissionNumber) {
    let mut world = World::with_runner();
    let mission = world.propose_mission(brief_with_readiness());
    (world, mission)
}

fn next(world: &World, mission: MissionNumber) -> Option<NextAct> {
    world.state.authority.mission_next_act(mission)
}

pub(super) fn renew(world: &mut World, mission: MissionNumber) {
    let readiness = MissionReadiness {
        tools: Vec::new(),
        access: Vec::new(),
        cost: 0,
        fallbacks: Vec::new(),
        consents: Vec::new(),
        expires_at: world.now() + 10 * MINUTE,
    };
    world.act(mission, MissionAct::Ready(readiness));
}

#[test]
pub(crate) fn ksp_pb4_readiness_is_proven_before_persons_confirm() {
    let (mut world, mission) = world_with_draft();
    let working = world.start_mission(brief_without_reset());
    assert_eq!(next(&world, mission), Some(NextAct::Claim));
    let early = world.alice_answers(mission, MissionDecision::Confirm);
    assert_eq!(world.refused(early), Refusal::NotProven);
    let unproven = world.mission(mission).question(&MissionDecision::Confirm);
    prove_readiness(&mut world, mission);
    assert_eq!(next(&world, mission), Some(NextAct::Confirm));
    assert_eq!(slot(&world), Some(working), "readiness needs no slot");
    let proven = world.mission(mission).question(&MissionDecision::Confirm);
    assert_ne!(unproven, proven, "the person signs what was proven");
    alice_says(&mut world, mission, MissionDecision::Confirm);
    assert_eq!(next(&world, mission), Some(NextAct::Wait));
    let failed = MissionDecision::Close(MissionDisposition::Failed);
    alice_says(&mut world, working, failed);
    assert_eq!(slot(&world), Some(mission));
    assert_eq!(world.mission(mission).current_step(), Some(2));
}

/// What the first proofs relied on may be gone. So the earlier receipt does not count either.
#[test]
pub(crate) fn a_new_readiness_record_asks_for_new_proofs() {
    let (mut world, mission) = world_with_draft();
    let earlier = world.command_passed(mission, "git --version");
    prove_readiness(&mut world, mission);
    renew(&mut world, mission);
    assert_eq!(next(&world, mission), Some(NextAct::Claim));
    let claimed = candidate(&world);
    world.claim_value(mission, claimed);
    let contract = &brief_with_readiness().steps[0];
    let repeated = world.reading(mission, contract, earlier);
    assert_eq!(world.refused(repeated), Refusal::StaleScope);
    prove_readiness(&mut world, mission);
    alice_says(&mut world, mission, MissionDecision::Confirm);
    assert_eq!(slot(&world), Some(mission));
}

#[test]
fn a_mission_that_proves_its_readiness_does_nothing_else() {
    let (mut world, mission) = world_with_draft();
    let spend = MissionAct::Spend { amount: 1, purpose: Text::lossy("a domain") };
    let branch = MissionAct::Branch(Box::new(blocker("too-early")));
    for act in [spend, branch, complete()] {
        let refusal = refused_act(&mut world, mission, act);
        assert_eq!(refusal, Refusal::WrongState);
    }
    let landing = landing_for(&mut world, mission, MAIN, NO_COMMIT, 1);
    assert_eq!(world.refused(landing), Refusal::WrongState);
}

#[test]
fn a_no_to_a_consent_asks_the_agent_first() {
    let (mut world, mission) = world_with_draft();
    prove_tool(&mut world, mission);
    assert_eq!(next(&world, mission), Some(NextAct::Judge));
    alice_says(&mut world, mission, MissionDecision::Decline);
    assert_eq!(next(&world, mission), Some(NextAct::Claim));
    world.claim_value(mission, digest("another account"));
    alice_says(&mut world, mission, MissionDecision::Approve);
    assert_eq!(next(&world, mission), Some(NextAct::Confirm));
}

#[test]
fn an_expired_readiness_record_must_be_renewed() {
    let (mut world, mission) = world_with_draft();
    prove_readiness(&mut world, mission);
    world.tick(world.now() + 61 * MINUTE);
    assert_eq!(next(&world, mission), Some(NextAct::Ready));
    let late = world.alice_answers(mission, MissionDecision::Confirm);
    assert_eq!(world.refused(late), Refusal::Expired);
}
