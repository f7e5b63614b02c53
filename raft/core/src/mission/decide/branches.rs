//! Decides the commands that open, enter or park a branch: an extra step for something that the brief did not foresee.
//!
//! A blocking branch interrupts the work at once. Any other branch waits until the agent enters it, or parks it for a
//! later mission. Only the last branch on the mission's path is active.

use redlatch_types::limits::{MISSION_BRANCHES_MAX, MISSION_NESTED_BRANCHES_MAX};
use redlatch_types::records::{BranchKind, MissionBranch, MissionChange, OpenBranch, ProofMethod, StepPhase};
use redlatch_types::{Digest, Refusal};

use super::{LiveMission, runs};
use crate::guard::ensure;
use crate::mission::tips_digest;
use crate::planted::Bug;

/// Opens a branch. If an open branch has the same cause, no second branch opens. The existing branch is then entered if
/// the new request is blocking and the branch is not on the path yet. Otherwise the repeat is only recorded.
pub(super) fn open(live: &LiveMission<'_>, branch: &MissionBranch) -> Result<MissionChange, Refusal> {
    ensure(live.has_slot(), Refusal::WrongState)?;
    check(live, branch)?;
    let mission = live.mission;
    let mut open_branches = mission.branches.values();
    if let Some(same) = open_branches.find(|it| it.cause == branch.cause)
        && !Bug::CauseBranchesTwice.planted()
    {
        return if branch.is_blocking && !mission.is_on_path(same.number) {
            enter(live, same.number)
        } else {
            Ok(MissionChange::BranchJoined { branch: same.number })
        };
    }
    let has_room = mission.branches.len() < MISSION_BRANCHES_MAX;
    ensure(has_room, Refusal::LimitExceeded)?;
    let opened = OpenBranch {
        number: mission.last_branch + 1,
        kind: branch.kind,
        is_blocking: branch.is_blocking,
        cause: branch.cause.clone(),
        contract: branch.contract.summary(),
        amount: branch.amount,
    };
    let tips = if branch.is_blocking { tips_at_interruption(live)? } else { tips_digest(live.state, mission) };
    Ok(MissionChange::BranchOpened { branch: Box::new(opened), tips })
}

/// Checks that the branch is complete, and that its method of proof and its amount fit its kind.
///
/// A branch that asks for consent, spending, judgement or a carry-forward can be proven only by a person's judgement. A
/// branch for a missing tool must not be proven that way.
fn check(live: &LiveMission<'_>, branch: &MissionBranch) -> Result<(), Refusal> {
    let contract = &branch.contract;
    let is_complete = contract.check(&live.mission.scope.places).is_ok();
    ensure(is_complete, Refusal::Incomplete)?;
    let asks_a_person = match branch.kind {
        BranchKind::Consent | BranchKind::Spending | BranchKind::Judgement | BranchKind::CarryForward => true,
        BranchKind::Issue | BranchKind::ToolGap | BranchKind::Delegation => false,
        // Only the journal opens branches of these kinds.
        BranchKind::Undone | BranchKind::Stalled => return Err(Refusal::Unauthorized),
    };
    let is_judged = contract.method == ProofMethod::Judgement;
    ensure(contract.phase == StepPhase::Work, Refusal::Incomplete)?;
    let method_fits = if is_judged { branch.kind != BranchKind::ToolGap } else { !asks_a_person };
    let amount_fits = if branch.kind == BranchKind::Spending { branch.amount > 0 } else { branch.amount == 0 };
    ensure(method_fits && amount_fits, Refusal::Incomplete)?;
    runs::check_branch(live, branch)
}

/// Returns the digest of the current tips of the mission's refs, which is stored when a branch interrupts the work.
/// Refuses if one more branch would exceed the limit on nesting.
fn tips_at_interruption(live: &LiveMission<'_>) -> Result<Digest, Refusal> {
    // The first position is the step and not a branch, so the length is the depth that the new branch will have.
    let has_room = live.mission.path.len() <= MISSION_NESTED_BRANCHES_MAX;
    ensure(has_room, Refusal::LimitExceeded)?;
    Ok(tips_digest(live.state, live.mission))
}

/// Makes a waiting branch the current position.
pub(super) fn enter(live: &LiveMission<'_>, number: u64) -> Result<MissionChange, Refusal> {
    check_waits(live, number)?;
    Ok(MissionChange::BranchEntered { branch: number, tips: tips_at_interruption(live)? })
}

/// Leaves a branch to a later mission.
pub(super) fn park(live: &LiveMission<'_>, number: u64) -> Result<MissionChange, Refusal> {
    check_waits(live, number)?;
    Ok(MissionChange::BranchParked { branch: number })
}

/// Checks that the mission has the slot, and that the branch waits: it is open, but not on the path.
fn check_waits(live: &LiveMission<'_>, number: u64) -> Result<(), Refusal> {
    let is_open = live.mission.branches.contains_key(&number);
    let waits = live.has_slot() && is_open && !live.mission.is_on_path(number);
    ensure(waits, Refusal::WrongState)
}
