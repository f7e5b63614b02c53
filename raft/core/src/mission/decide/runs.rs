//! Decides what workers and reviewers report about a run, and keeps unreviewed work from landing.

use std::collections::BTreeSet;

use redlatch_types::limits::MISSION_EVENTS_MAX;
use redlatch_types::records::{
    ActorKind, BranchKind, ClientIdentity, LandPayload, MissionBranch, MissionChange, ProofMethod, ReviewAnswer,
    ReviewVerdict, RunAct, RunChange, RunEnd, RunPhase, StepTerms, TaskPacket,
};
use redlatch_types::{Bytes, Digest, Name, Refusal, SubjectId};

use super::{LiveMission, check_may_step, check_no_red, check_no_red_on, panels, programs};
use crate::authority::{Authority, Governance};
use crate::guard::{ensure, require};
use crate::mission::work::has_checks;
use crate::mission::{Mission, WorkerRun, is_in_flight};
use crate::planted::Bug;

/// Decides an act about the run or panel with this id.
pub(super) fn act(
    live: &LiveMission<'_>,
    caller: &SubjectId,
    id: &Digest,
    act: &RunAct,
) -> Result<MissionChange, Refusal> {
    let run = || {
        let run = live.mission.work.run.as_ref().ok_or(Refusal::WrongState)?;
        require(run.id == *id, Refusal::StaleScope, Bug::OldRunReports).map(|()| run)
    };
    // The run's worker reports as the mission's agent.
    let own_run = || {
        let run = run()?;
        ensure(live.mission.agent == *caller, Refusal::Unauthorized).map(|()| run)
    };
    let change = match act {
        RunAct::Start { base } => start(live, own_run()?, base)?,
        RunAct::Deliver { commit, .. } => deliver(own_run()?, commit)?,
        RunAct::Fail { end, .. } => fail(live, own_run()?, *end)?,
        RunAct::Review { commit, packet_digest: packet, answer } => {
            review(live, run()?, caller, commit, packet, answer)?
        }
        RunAct::TakeOver(silent) => return take_over(live, run()?, caller, silent),
        RunAct::Clean => {
            let worker = live.mission.work.uncleaned.get(id).ok_or(Refusal::WrongState)?;
            ensure(worker == caller, Refusal::Unauthorized)?;
            ensure(!run().is_ok_and(|it| it.phase == RunPhase::Executing), Refusal::WrongState)?;
            RunChange::Cleaned
        }
        RunAct::Seal(seal) => panels::seal(live, id, caller, seal)?,
        RunAct::Reveal { answer, salt } => panels::reveal(live, id, caller, answer, salt)?,
        RunAct::Choose(answer) => panels::choose(live, id, caller, answer)?,
        RunAct::Reserve(report) => programs::reserve(live, caller, id, report)?,
        RunAct::Settle(report) => programs::settle(live, caller, report)?,
        RunAct::OverBudget { needed } => programs::over_budget(live, caller, id, *needed)?,
        RunAct::NoVerdict(_) => programs::no_verdict(live, caller, id)?,
        RunAct::Ready => {
            programs::check_prepares(live, caller, id)?;
            RunChange::Ready(caller.clone())
        }
        RunAct::Unready(_) => {
            programs::check_prepares(live, caller, id)?;
            RunChange::Unready(caller.clone())
        }
    };
    Ok(MissionChange::Run { id: *id, change })
}

/// Lets the worker start its program on the commit `base`, once for each run. After a RED, the journal ends the run
/// before the next command is decided, so a late start finds the run in the wrong phase.
fn start(live: &LiveMission<'_>, run: &WorkerRun, base: &Bytes) -> Result<RunChange, Refusal> {
    require(run.phase == RunPhase::Dispatching, Refusal::WrongState, Bug::RunStartsTwice)?;
    check_may_step(live.state, live.number, &run.worker)?;
    // A commit id has 20 bytes with SHA-1, and 32 with SHA-256.
    ensure(matches!(base.0.len(), 20 | 32), Refusal::UnlandableCandidate)?;
    let tip = live.state.tip_of(&run.terms.branch);
    ensure(tip.is_none_or(|it| it == base), Refusal::StaleHead)?;
    let packet = live.mission.packet(live.number, base.clone());
    let versions = live.governance.constitution.block_versions(&run.terms.branch.repository);
    Ok(RunChange::Started(TaskPacket { block_versions: Some(versions), ..packet.ok_or(Refusal::WrongState)? }))
}

/// Records the commit that the worker has made. It must differ from the base, and have an id of the same length.
fn deliver(run: &WorkerRun, commit: &Bytes) -> Result<RunChange, Refusal> {
    require(run.phase == RunPhase::Executing, Refusal::WrongState, Bug::RunDeliversTwice)?;
    let base = &run.packet.as_ref().ok_or(Refusal::WrongState)?.base;
    ensure(commit != base && commit.0.len() == base.0.len(), Refusal::UnlandableCandidate)?;
    Ok(RunChange::Delivered { commit: commit.clone() })
}

/// Ends the run for a reason that only its worker can know.
fn fail(live: &LiveMission<'_>, run: &WorkerRun, end: RunEnd) -> Result<RunChange, Refusal> {
    let is_possible = match end {
        RunEnd::Unready => matches!(run.phase, RunPhase::Dispatching | RunPhase::Executing),
        RunEnd::RateLimited | RunEnd::NoProgress | RunEnd::ProgramFailed | RunEnd::ForbiddenPath | RunEnd::Lost => {
            run.phase == RunPhase::Executing
        }
        RunEnd::Refused => matches!(run.phase, RunPhase::Gate | RunPhase::MergeWait),
        // Only the journal or another party ends a run for these reasons.
        RunEnd::Silent
        | RunEnd::TimedOut
        | RunEnd::CheckFailed
        | RunEnd::ChangeRequested
        | RunEnd::Rejected
        | RunEnd::BaseMoved
        | RunEnd::StaleScope
        | RunEnd::Stopped
        | RunEnd::OverBudget
        | RunEnd::NoVerdict
        | RunEnd::Interrupted => return Err(Refusal::Unauthorized),
    };
    ensure(is_possible, Refusal::WrongState)?;
    let position = live.mission.depth_of(run).and_then(|it| live.mission.path.get(it));
    let has_landing_in_flight = position.and_then(|it| it.landing).is_some_and(|it| is_in_flight(live.state, &it));
    require(!has_landing_in_flight, Refusal::ResourceReserved, Bug::RunEndsInFlight)?;
    Ok(RunChange::Ended { end, failed_check: None })
}

/// Records a reviewer's verdict on the run's commit. An approval lets the run go on to its landing, and any other
/// verdict ends the run. `packet` is the digest of the packet that the reviewer has seen.
fn review(
    live: &LiveMission<'_>,
    run: &WorkerRun,
    reviewer: &SubjectId,
    commit: &Bytes,
    packet: &Digest,
    answer: &ReviewAnswer,
) -> Result<RunChange, Refusal> {
    let shares_person_with_worker =
        run.terms.workers.iter().any(|worker| live.person_of(worker) == live.person_of(reviewer));
    require(!shares_person_with_worker, Refusal::SelfAuthorization, Bug::AnybodyReviews)?;
    require(run.terms.reviewers.contains(reviewer), Refusal::Unauthorized, Bug::AnybodyReviews)?;
    ensure(run.phase == RunPhase::Review, Refusal::WrongState)?;
    let is_same = run.commit.as_ref() == Some(commit) && run.packet.as_ref().is_some_and(|it| it.digest() == *packet);
    ensure(is_same, Refusal::CandidateMismatch)?;
    check_summary(answer)?;
    Ok(match answer.verdict {
        ReviewVerdict::Approve => {
            check_no_red_on(live.state, live.number, reviewer)?;
            RunChange::Approved(reviewer.clone())
        }
        ReviewVerdict::Change => RunChange::Ended { end: RunEnd::ChangeRequested, failed_check: None },
        ReviewVerdict::Reject => RunChange::Ended { end: RunEnd::Rejected, failed_check: None },
    })
}

pub(super) fn check_summary(answer: &ReviewAnswer) -> Result<(), Refusal> {
    ensure(!answer.summary.as_str().trim().is_empty(), Refusal::Incomplete)
}

/// Lets a confirmed fallback replace the worker `silent`, which has missed its heartbeats. If the run is open and has
/// no commit yet, the run ends. Otherwise the fallback becomes the agent, and a delivered commit keeps its checks and
/// its review.
///
/// The journal does not record heartbeats, so it believes the fallback. A wrong report costs an attempt, and permits
/// nothing.
fn take_over(
    live: &LiveMission<'_>,
    run: &WorkerRun,
    fallback: &SubjectId,
    silent: &SubjectId,
) -> Result<MissionChange, Refusal> {
    ensure(run.terms.fallbacks_of(silent).any(|it| it == fallback), Refusal::Unauthorized)?;
    check_no_red(live)?;
    check_no_red_on(live.state, live.number, fallback)?;
    let is_awaited = live.state.duties(silent).iter().any(|it| it.kind.is_transferable());
    ensure(is_awaited, Refusal::WrongState)?;
    ensure(live.mission.event_number < MISSION_EVENTS_MAX, Refusal::LimitExceeded)?;
    Ok(if run.phase.is_open() && run.commit.is_none() {
        MissionChange::Run { id: run.id, change: RunChange::Ended { end: RunEnd::Silent, failed_check: None } }
    } else {
        MissionChange::Assigned(fallback.clone())
    })
}

/// Checks the terms of a step. Each party must be an enrolled agent with the repository in its scopes. No person may be
/// behind both a worker and a reviewer, or behind both a panel's member and its chair. The constitution must require
/// each named check.
pub(super) fn check_terms(governance: &Governance, terms: &StepTerms) -> Result<(), Refusal> {
    let persons = |agents: &[SubjectId], repository: &Name| -> Result<BTreeSet<SubjectId>, Refusal> {
        let is_agent = |identity: &&ClientIdentity| {
            identity.actor_kind == ActorKind::Agent && identity.scopes.contains(repository)
        };
        let persons = agents.iter().map(|agent| Some(governance.enrolled(agent).filter(is_agent)?.person().clone()));
        persons.collect::<Option<_>>().ok_or(Refusal::Unauthorized)
    };
    if let Some(work) = &terms.work {
        let repository = &work.branch.repository;
        let are_apart = persons(&work.workers, repository)?.is_disjoint(&persons(&work.reviewers, repository)?);
        ensure(are_apart, Refusal::SelfAuthorization)?;
        ensure(has_checks(governance, work), Refusal::CheckMissing)?;
    }
    if let Some(panel) = &terms.panel {
        let chair = persons(std::slice::from_ref(&panel.chair), &panel.repository)?;
        ensure(persons(&panel.members, &panel.repository)?.is_disjoint(&chair), Refusal::SelfAuthorization)?;
    }
    Ok(())
}

/// Checks that a new branch cannot bypass what persons have confirmed, because no person confirms a branch.
///
/// Only a delegation, in which other workers land a part of the step's work, may have terms. They must be narrower than
/// the terms of that work. No other branch may land on a ref where the mission's work needs a review, or land at all
/// while a worker is the agent.
pub(super) fn check_branch(live: &LiveMission<'_>, branch: &MissionBranch) -> Result<(), Refusal> {
    let mission = live.mission;
    let contract = &branch.contract;
    ensure(branch.is_blocking || !branch.kind.is_about_runs(), Refusal::Incomplete)?;
    if branch.kind == BranchKind::Delegation {
        check_no_red(live)?;
        let current = live.current()?.contract;
        let whole = mission.current_work().ok_or(Refusal::WrongState)?;
        let part = contract.terms.work.as_ref().ok_or(Refusal::Incomplete)?;
        // A delegation needs an open run of the whole work, and interrupts that run. So each delegation uses up an
        // attempt, which limits the number of delegations.
        ensure(mission.open_run().is_some(), Refusal::WrongState)?;
        let is_part = whole.includes(part)
            && !part.workers.contains(&mission.agent)
            && contract.terms.panel.is_none()
            && contract.terms.seats == current.terms.work_seats()
            && contract.terms.setup == current.terms.setup
            && contract.terms.access == current.terms.access;
        return require(is_part, Refusal::Unauthorized, Bug::DelegationWidens);
    }
    if branch.kind == BranchKind::CarryForward {
        ensure(contract.task.is_some(), Refusal::Incomplete)?;
        ensure(mission.branches.values().all(|it| it.kind != branch.kind), Refusal::WrongState)?;
    }
    ensure(contract.terms.is_empty(), Refusal::Unauthorized)?;
    let is_reviewed = mission.confirmed_work().any(|work| Some(work.branch.id()) == contract.landing());
    let avoids_review = contract.method == ProofMethod::Landing && (is_reviewed || mission.is_unattended());
    require(!avoids_review, Refusal::Unauthorized, Bug::LandsUnreviewed)
}

/// If workers make the landing of the current position, refuses every landing except that of the run's checked and
/// approved commit. That landing may waive no check.
pub(super) fn check_landing(mission: &Mission, land: &LandPayload, waived: &[Name]) -> Result<(), Refusal> {
    if mission.current_work().is_none() {
        return Ok(());
    }
    let is_current = |run: &&WorkerRun| mission.depth_of(run).is_some_and(|depth| depth + 1 == mission.path.len());
    let run = mission.open_run().filter(|it| it.phase == RunPhase::MergeWait).filter(is_current);
    require(run.is_some(), Refusal::NotProven, Bug::LandsUnreviewed)?;
    let is_same = run.and_then(WorkerRun::landing).as_ref() == Some(land);
    require(is_same, Refusal::CandidateMismatch, Bug::LandsUnreviewed)?;
    ensure(waived.is_empty(), Refusal::CheckMissing)
}

/// Checks a landing that names no mission. Refuses it if the proposer is a worker of the open mission on the same ref,
/// because the worker would bypass its reviewer.
pub(super) fn check_no_worker(state: &Authority, proposer: &SubjectId, land: &LandPayload) -> Result<(), Refusal> {
    let mission = state.mission_in_slot().and_then(|it| state.mission(it));
    let mut work = mission.into_iter().flat_map(Mission::confirmed_work);
    let avoids_review = work.any(|terms| terms.branch == land.resource && terms.workers.contains(proposer));
    require(!avoids_review, Refusal::UnknownMission, Bug::LandsUnreviewed)
}
