//! Branches: what the work did not foresee. Only the last one on the path is
//! active.

use redlatch_types::limits::{MISSION_BRANCHES_MAX, MISSION_NESTED_BRANCHES_MAX};
use redlatch_types::records::{BranchKind, BranchV1, MissionChange, OpenBranchV1, ProofMethod, StepPhase};
use redlatch_types::{Digest, Refusal};

use super::{LiveMission, runs};
use crate::guard::ensure;
use crate::mission::heads;
use crate::planted::Bug;

/// Opens a branch. A cause that has an open branch gets no second one.
pub(super) fn open(live: &LiveMission<'_>, branch: &BranchV1) -> Result<MissionChange, Refusal> {
    ensure(live.has_slot(), Refusal::WrongState)?;
    check(live, branch)?;
    let mission = live.mission;
    let mut open = mission.branches.values();
    if let Some(same) = open.find(|it| it.cause == branch.cause)
        && !Bug::CauseBranchesTwice.planted()
    {
        return if branch.is_blocking && !mission.is_on_path(same.number) {
            enter(live, same.number)
        } else {
            Ok(MissionChange::BranchJoined(same.number))
        };
    }
    let has_room = mission.branches.len() < MISSION_BRANCHES_MAX;
    ensure(has_room, Refusal::LimitExceeded)?;
    let opened = OpenBranchV1 {
        number: mission.last_branch + 1,
        kind: branch.kind,
        is_blocking: branch.is_blocking,
        cause: branch.cause.clone(),
        contract: branch.contract.frozen(),
        amount: branch.amount,
    };
    let heads = if branch.is_blocking { interrupt(live)? } else { heads(live.state, mission) };
    Ok(MissionChange::BranchOpened(Box::new(opened), heads))
}

/// Checks that the branch is complete. Questions to persons ask for consent, spending or judgement,
/// and only a person can answer them. A missing tool is no question to a person.
fn check(live: &LiveMission<'_>, branch: &BranchV1) -> Result<(), Refusal> {
    let contract = &branch.contract;
    let is_complete = contract.check(&live.mission.scope.places).is_ok();
    ensure(is_complete, Refusal::Incomplete)?;
    let asks_a_person = match branch.kind {
        BranchKind::Consent | BranchKind::Spending | BranchKind::Judgement | BranchKind::CarryForward => true,
        BranchKind::Issue | BranchKind::ToolGap | BranchKind::Delegation => false,
        BranchKind::Undone | BranchKind::Stalled => return Err(Refusal::Unauthorized),
    };
    let is_judged = contract.method == ProofMethod::Judgement;
    ensure(contract.phase == StepPhase::Work, Refusal::Incomplete)?;
    let method_fits = if is_judged { branch.kind != BranchKind::ToolGap } else { !asks_a_person };
    let amount_fits = if branch.kind == BranchKind::Spending { branch.amount > 0 } else { branch.amount == 0 };
    ensure(method_fits && amount_fits, Refusal::Incomplete)?;
    runs::check_branch(live, branch)
}

/// The heads at which a branch interrupts the work. Refuses one more level of nesting than allowed.
fn interrupt(live: &LiveMission<'_>) -> Result<Digest, Refusal> {
    // The first position is the step.
    let has_room = live.mission.path.len() <= MISSION_NESTED_BRANCHES_MAX;
    ensure(has_room, Refusal::LimitExceeded)?;
    Ok(heads(live.state, live.mission))
}

/// Works on an open branch now.
pub(super) fn enter(live: &LiveMission<'_>, number: u64) -> Result<MissionChange, Refusal> {
    check_waits(live, number)?;
    Ok(MissionChange::BranchEntered(number, interrupt(live)?))
}

/// Leaves a branch to a later mission.
pub(super) fn park(live: &LiveMission<'_>, number: u64) -> Result<MissionChange, Refusal> {
    check_waits(live, number)?;
    Ok(MissionChange::BranchParked(number))
}

/// Refuses a branch that is not open, or that interrupts the work.
fn check_waits(live: &LiveMission<'_>, number: u64) -> Result<(), Refusal> {
    let is_open = live.mission.branches.contains_key(&number);
    let waits = live.has_slot() && is_open && !live.mission.is_on_path(number);
    ensure(waits, Refusal::WrongState)
}
