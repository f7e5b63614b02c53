//! Branches: what interrupts the work, and how the work returns.

use redlatch_types::limits::{MISSION_BRANCHES_MAX, MISSION_NESTED_BRANCHES_MAX};

use super::*;

/// A question to persons. A spending branch adds this amount to the budget.
fn question(kind: BranchKind, amount: u64) -> MissionBranch {
    let judged = contract(StepPhase::Work, ProofMethod::Judgement, "offer", "yes");
    MissionBranch { kind, contract: judged, amount, ..blocker("question") }
}

fn contract_digest(world: &World, mission: MissionNumber) -> Option<Digest> {
    let contract = world.mission(mission).current_contract();
    contract.map(|it| it.digest)
}

#[test]
pub(crate) fn ksp_g3_one_cause_has_one_open_branch() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    let noticed = MissionBranch { is_blocking: false, ..blocker("flaky-test") };
    open(&mut world, mission, &noticed);
    open(&mut world, mission, &noticed);
    assert_eq!(world.mission(mission).branches.len(), 1);
    assert_eq!(world.mission(mission).path.len(), 1, "it does not block");
    open(&mut world, mission, &blocker("flaky-test"));
    assert_eq!(world.mission(mission).branches.len(), 1);
    assert_eq!(world.mission(mission).path.len(), 2, "now it blocks");
}

#[test]
fn ksp_g4_only_the_deepest_branch_is_active() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    let causes = ["a", "b", "c"];
    let branches = causes.map(|cause| MissionBranch {
        contract: contract(StepPhase::Work, ProofMethod::Readback, cause, "solved"),
        ..blocker(cause)
    });
    for branch in &branches {
        open(&mut world, mission, branch);
    }
    for branch in branches.iter().rev() {
        let active = branch.contract.digest();
        assert_eq!(contract_digest(&world, mission), Some(active));
        world.claim_value(mission, digest("solved"));
        let solved = world.readback(mission, &branch.contract, digest("solved"));
        world.ok(solved);
    }
    let step = brief().steps[0].digest();
    assert_eq!(contract_digest(&world, mission), Some(step));
}

#[test]
fn branches_are_nested_up_to_a_limit() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    for n in 0..MISSION_NESTED_BRANCHES_MAX {
        open(&mut world, mission, &blocker(&format!("cause-{n}")));
    }
    let next = MissionAct::Branch(Box::new(blocker("one-more")));
    let refusal = refused_act(&mut world, mission, next);
    assert_eq!(refusal, Refusal::LimitExceeded);
}

#[test]
fn a_mission_has_a_limited_number_of_open_branches() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    let noticed = |n: usize| MissionBranch { is_blocking: false, ..blocker(&format!("cause-{n}")) };
    for n in 0..MISSION_BRANCHES_MAX {
        open(&mut world, mission, &noticed(n));
    }
    let one_more = || MissionAct::Branch(Box::new(noticed(MISSION_BRANCHES_MAX)));
    let refusal = refused_act(&mut world, mission, one_more());
    assert_eq!(refusal, Refusal::LimitExceeded);
    world.act(mission, MissionAct::Park { branch: 1 });
    world.act(mission, one_more());
}

#[test]
fn ksp_g4_a_founder_unblocks_a_branch_that_then_stays_open() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    open(&mut world, mission, &blocker("flaky-test"));
    alice_says(&mut world, mission, MissionDecision::Unblock { branch: 1 });
    assert_eq!(world.mission(mission).path.len(), 1);
    assert!(!world.mission(mission).branches[&1].is_blocking);
    prove_all(&mut world, mission);
    let refusal = refused_act(&mut world, mission, complete());
    assert_eq!(refusal, Refusal::MissionBlocked);
    world.act(mission, MissionAct::Park { branch: 1 });
    world.act(mission, complete());
}

#[test]
pub(crate) fn ksp_g5_a_branch_returns_to_the_claim_that_it_interrupted() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    world.land_for(mission, NO_COMMIT, 1);
    let claimed = candidate(&world);
    world.claim_value(mission, claimed);
    let interrupted = world.mission(mission).path[0].clone();
    open(&mut world, mission, &blocker("flaky-test"));
    solve(&mut world, mission);
    assert_eq!(world.mission(mission).path, [interrupted]);
}

#[test]
pub(crate) fn ksp_g5_a_moved_ref_starts_a_new_attempt() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    world.land_for(mission, NO_COMMIT, 1);
    let claimed = candidate(&world);
    world.claim_value(mission, claimed);
    open(&mut world, mission, &blocker("flaky-test"));
    world.land(MAIN, 1, 2);
    solve(&mut world, mission);
    let position = &world.mission(mission).path[0];
    assert_eq!(position.attempt, 2);
    assert_eq!(position.claim, None);
}

/// The outcome of the landing arrives while the branch is open.
#[test]
fn ksp_g5_a_landing_on_its_way_counts_for_the_interrupted_step() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    let landing = landing_for(&mut world, mission, MAIN, NO_COMMIT, 1);
    let landing = world.freeze(landing);
    let (id, marker) = world.commit(landing);
    let claim = world.claim(id, marker);
    world.ok(claim);
    open(&mut world, mission, &blocker("flaky-test"));
    let outcome = world.outcome(id, marker, OutcomeKind::Done, 1);
    world.ok(outcome);
    assert_eq!(world.mission(mission).current_step(), Some(0));
    solve(&mut world, mission);
    world.tick(world.now() + 1_000);
    assert_eq!(world.mission(mission).current_step(), Some(1));
}

#[test]
fn ksp_g10_questions_ask_for_consent_spending_or_judgement() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    let manual_work = question(BranchKind::ToolGap, 0);
    let read_consent = MissionBranch { kind: BranchKind::Consent, ..blocker("login") };
    let free_spending = question(BranchKind::Spending, 0);
    for branch in [manual_work, read_consent, free_spending] {
        let act = MissionAct::Branch(Box::new(branch));
        let refusal = refused_act(&mut world, mission, act);
        assert_eq!(refusal, Refusal::Incomplete);
    }
    let undone = MissionAct::Branch(Box::new(question(BranchKind::Undone, 0)));
    let refusal = refused_act(&mut world, mission, undone);
    assert_eq!(refusal, Refusal::Unauthorized);
    let tool_gap = MissionBranch { kind: BranchKind::ToolGap, ..blocker("no-compiler") };
    open(&mut world, mission, &tool_gap);
    solve(&mut world, mission);
    open(&mut world, mission, &question(BranchKind::Consent, 0));
    alice_says(&mut world, mission, MissionDecision::Approve);
    assert!(world.mission(mission).branches.is_empty());
}

#[test]
pub(crate) fn ksp_g13_spending_stays_within_the_budget_that_a_person_agreed_to() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    let spend = |amount| MissionAct::Spend { amount, purpose: Text::lossy("a domain") };
    world.act(mission, spend(60));
    for amount in [41, u64::MAX] {
        let refusal = refused_act(&mut world, mission, spend(amount));
        assert_eq!(refusal, Refusal::BudgetExceeded);
    }
    open(&mut world, mission, &question(BranchKind::Spending, 1));
    let asked = world.mission(mission).question(&MissionDecision::Approve);
    alice_says(&mut world, mission, MissionDecision::Approve);
    world.act(mission, spend(41));
    open(&mut world, mission, &question(BranchKind::Spending, 50));
    let other = world.mission(mission).question(&MissionDecision::Approve);
    assert_ne!(asked, other, "the question must contain the amount");
}

/// A node could otherwise show a person another kind of question than the one that is signed.
#[test]
fn prd_n15_the_question_contains_the_kind_of_the_branch() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    let questions = [BranchKind::Consent, BranchKind::Judgement].map(|kind| {
        open(&mut world, mission, &question(kind, 0));
        let asked = world.mission(mission).question(&MissionDecision::Approve);
        alice_says(&mut world, mission, MissionDecision::Approve);
        asked
    });
    assert_ne!(questions[0], questions[1]);
}
