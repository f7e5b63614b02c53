//! A mission from its brief to its end, and what stops it on the way.
//!
//! There is one file per family of rules. The name of a test begins with the id of its rule.
//! `ksp_g1` to `ksp_g15` are explained in docs/invariants.md. A test is `pub(crate)` if
//! `planted.rs` runs it again with a planted bug, to prove that it fails then.

pub(super) mod branches;
mod check_hosts;
pub(super) mod close;
pub(super) mod closing;
pub(super) mod delegation;
pub(super) mod delivery;
pub(super) mod intake;
pub(super) mod panels;
pub(super) mod people;
pub(super) mod programs;
pub(super) mod proof;
pub(super) mod readiness;
pub(super) mod red;
mod replay;
pub(super) mod rules;
pub(super) mod runs;
pub(super) mod seats;
mod sequences;
pub(super) mod stopped_runs;

use redlatch_journal::mission::NextAct;
use redlatch_types::command::RawCommand;
use redlatch_types::records::*;
use redlatch_types::{Digest, MissionNumber, Refusal};

use super::world::*;

/// The digest of the candidate in the receipt of [`World::command_passed`].
fn candidate(world: &World) -> Digest {
    let payload = world.proposal("agent", MAIN, NO_COMMIT, 1).payload;
    payload.candidate_digest()
}

pub(super) fn prove_tests(world: &mut World, mission: MissionNumber) {
    let claimed = candidate(world);
    world.claim_value(mission, claimed);
    let receipt = world.command_passed(mission, "make test");
    let command = world.reading(mission, &brief().steps[1], receipt);
    world.ok(command);
}

/// Proves the first readiness step of [`brief_with_readiness`].
fn prove_tool(world: &mut World, mission: MissionNumber) {
    let claimed = candidate(world);
    world.claim_value(mission, claimed);
    let receipt = world.command_passed(mission, "git --version");
    let command = world.reading(mission, &brief_with_readiness().steps[0], receipt);
    world.ok(command);
}

/// Proves the readiness of [`brief_with_readiness`].
pub(super) fn prove_readiness(world: &mut World, mission: MissionNumber) {
    prove_tool(world, mission);
    alice_says(world, mission, MissionDecision::Approve);
}

/// Alice's answer, which must be accepted.
pub(super) fn alice_says(world: &mut World, mission: MissionNumber, decision: MissionDecision) {
    let answer = world.alice_answers(mission, decision);
    world.ok(answer);
}

fn prove_reset(world: &mut World, mission: MissionNumber) {
    world.claim_value(mission, digest("gone"));
    let reset = world.readback(mission, &brief().steps[3], digest("gone"));
    world.ok(reset);
}

/// Proves all steps of [`brief`].
pub(super) fn prove_all(world: &mut World, mission: MissionNumber) {
    world.land_for(mission, NO_COMMIT, 1);
    prove_tests(world, mission);
    alice_says(world, mission, MissionDecision::Approve);
    prove_reset(world, mission);
}

/// A readback, and Alice's acceptance.
pub(super) fn short_brief() -> MissionBrief {
    let (work, acceptance) = (StepPhase::Work, StepPhase::Acceptance);
    MissionBrief {
        steps: vec![
            contract(work, ProofMethod::Readback, "notes", "solved"),
            contract(acceptance, ProofMethod::Judgement, "README.md", "yes"),
        ],
        ..brief()
    }
}

/// The steps of [`brief`] without the reset. So an end without success waits for no cleanup.
fn brief_without_reset() -> MissionBrief {
    let mut brief = brief();
    brief.steps.truncate(3);
    brief
}

pub(super) fn complete() -> MissionAct {
    MissionAct::Complete { carry_forward: vec![LongText::lossy("the notes are in the wiki")] }
}

/// Why an act of the mission's first agent is refused.
fn refused_act(world: &mut World, mission: MissionNumber, act: MissionAct) -> Refusal {
    let command = world.act_command(AGENT, "agent", mission, act);
    world.refused(command)
}

fn open(world: &mut World, mission: MissionNumber, branch: &MissionBranch) {
    world.act(mission, MissionAct::Branch(Box::new(branch.clone())));
}

/// Proves all steps of [`short_brief`].
fn prove_short(world: &mut World, mission: MissionNumber) {
    solve(world, mission);
    alice_says(world, mission, MissionDecision::Approve);
}

/// Ends the active [`blocker`], or proves the first step of [`short_brief`]. Both have the same
/// contract.
fn solve(world: &mut World, mission: MissionNumber) {
    world.claim_value(mission, digest("solved"));
    let solved = world.readback(mission, &blocker("any").contract, digest("solved"));
    world.ok(solved);
}

/// A proposal of the agent to land for the mission.
fn landing_for(world: &mut World, mission: MissionNumber, reference: &str, old: u8, new: u8) -> RawCommand {
    let mut proposal = world.proposal("agent", reference, old, new);
    proposal.mission_id = Some(mission.id());
    world.freeze_command(AGENT, "agent", &proposal)
}

fn slot(world: &World) -> Option<MissionNumber> {
    world.state.authority.mission_in_slot()
}

#[test]
pub(crate) fn a_mission_advances_on_proof_and_frees_the_slot_at_its_end() {
    let mut world = World::with_runner();
    let first = world.start_mission(brief());
    let second = world.start_mission(brief());
    assert_eq!(slot(&world), Some(first));
    world.land_for(first, NO_COMMIT, 1);
    assert_eq!(world.mission(first).current_step(), Some(1));
    prove_tests(&mut world, first);
    assert_eq!(world.mission(first).current_step(), Some(2));
    alice_says(&mut world, first, MissionDecision::Approve);
    assert_eq!(world.mission(first).current_step(), Some(3));
    prove_reset(&mut world, first);
    world.act(first, complete());
    assert!(world.state.authority.mission(first).is_none());
    assert_eq!(slot(&world), Some(second));
}

#[test]
fn names_what_a_mission_waits_for() {
    let mut world = World::with_runner();
    let next = |world: &World, mission| world.state.authority.mission_next_act(mission);
    let first = world.propose_mission(brief());
    assert_eq!(next(&world, first), Some(NextAct::Confirm));
    let confirm = world.alice_answers(first, MissionDecision::Confirm);
    world.ok(confirm);
    let second = world.start_mission(brief());
    assert_eq!(next(&world, first), Some(NextAct::Land));
    assert_eq!(next(&world, second), Some(NextAct::Wait));
    world.land_for(first, NO_COMMIT, 1);
    assert_eq!(next(&world, first), Some(NextAct::Claim));
    world.claim_value(first, digest("value"));
    assert_eq!(next(&world, first), Some(NextAct::Verify));
    assert_eq!(next(&world, second.next()), None);
}
