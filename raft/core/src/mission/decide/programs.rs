//! Decides what a worker, a reviewer or a panel's agent reports about the program that it runs, such as a coding agent:
//! what the program spends, which hosts it asks for, and that it has failed to give a verdict.
//!
//! Such a service reserves budget before its proxy forwards a call, and settles the real cost when the program ends. If
//! the service crashes in between, the reservation stays spent. Each report has the program's totals so far.

use redlatch_types::limits::{MISSION_EVENTS_MAX, TEAM_LEVEL};
use redlatch_types::records::{DutyKind, ProgramUsage, RunChange};
use redlatch_types::{Digest, Refusal, SubjectId};

use super::LiveMission;
use crate::guard::{ensure, require};
use crate::mission::preparation;
use crate::planted::Bug;

/// Refuses a worker that is not asked to prove its readiness now.
pub(super) fn check_prepares(live: &LiveMission<'_>, worker: &SubjectId, id: &Digest) -> Result<(), Refusal> {
    let duty = preparation::duty(live.state, worker);
    ensure(duty.is_some_and(|duty| (duty.mission, duty.id) == (live.number, *id)), Refusal::WrongState)
}

/// Returns the kind of the duty `id`, and refuses unless the service may run its program for that duty now. For the
/// review of a release, `id` is the digest of the release's manifest.
fn check_duty(live: &LiveMission<'_>, service: &SubjectId, id: &Digest) -> Result<DutyKind, Refusal> {
    if check_prepares(live, service, id).is_ok() {
        return ensure(live.mission.event_number < MISSION_EVENTS_MAX, Refusal::LimitExceeded)
            .map(|()| DutyKind::Prepare);
    }
    ensure(live.has_slot() && !live.mission.waits_for_founder(), Refusal::WrongState)?;
    ensure(live.mission.event_number < MISSION_EVENTS_MAX, Refusal::LimitExceeded)?;
    if live.mission.manifest().is_some_and(|it| it.digest() == *id) {
        let is_awaited = live.governance.enrolled(service).is_some_and(|it| live.state.reviews_release(it));
        return ensure(is_awaited, Refusal::WrongState).map(|()| DutyKind::Review);
    }
    let mut kinds = live.state.duties(service).into_iter().filter(|it| it.id == *id).map(|it| it.kind);
    kinds.find(|kind| *kind == DutyKind::Execute || kind.gives_verdict()).ok_or(Refusal::WrongState)
}

/// What the program has reserved so far. `None` before its first report, and after its last one.
fn reserved(live: &LiveMission<'_>, service: &SubjectId, report: &ProgramUsage) -> Option<u64> {
    live.mission.work.meters.get(service).filter(|it| it.program == report.program).map(|it| it.cost)
}

fn check_traffic(live: &LiveMission<'_>, report: &ProgramUsage) -> Result<(), Refusal> {
    ensure(report.usage.traffic.is_bounded(), Refusal::LimitExceeded)?;
    live.check_listed_in_scope(&Vec::from_iter(report.usage.traffic.contacted.iter().cloned()))
}

/// Raises the program's reservation to the reported cost, if the budget covers the increase.
pub(super) fn reserve(
    live: &LiveMission<'_>,
    service: &SubjectId,
    id: &Digest,
    report: &ProgramUsage,
) -> Result<RunChange, Refusal> {
    check_duty(live, service, id)?;
    check_traffic(live, report)?;
    // A delayed report must not take back a later reservation.
    let increase = report.cost.checked_sub(reserved(live, service, report).unwrap_or(0)).ok_or(Refusal::StaleHead)?;
    let is_covered = increase <= live.mission.budget.saturating_sub(live.mission.spent);
    require(is_covered, Refusal::BudgetExceeded, Bug::CallOverBudget)?;
    Ok(RunChange::Reserved { service: service.clone(), usage: report.clone() })
}

/// Replaces the reservation of an ended program by its measured cost. This only records what has happened. So the
/// service needs no duty, no RED refuses the report, and the cost can exceed the budget.
pub(super) fn settle(live: &LiveMission<'_>, service: &SubjectId, report: &ProgramUsage) -> Result<RunChange, Refusal> {
    ensure(reserved(live, service, report).is_some(), Refusal::WrongState)?;
    check_traffic(live, report)?;
    Ok(RunChange::Settled { service: service.clone(), usage: report.clone() })
}

/// Records that a program was ended because the budget did not cover the amount `needed`. If `needed` is 0, the program
/// has reached its service's limit in tokens instead.
///
/// The journal cannot check the amount, because only the service knows the most that a call can cost. That is safe: a
/// wrong report only calls a founder, and permits nothing.
pub(super) fn over_budget(
    live: &LiveMission<'_>,
    service: &SubjectId,
    id: &Digest,
    needed: u64,
) -> Result<RunChange, Refusal> {
    check_duty(live, service, id)?;
    ensure(needed > 0 || live.governance.feature_level >= TEAM_LEVEL, Refusal::Incomplete)?;
    Ok(RunChange::OverBudget { service: service.clone(), needed })
}

/// Records that the service has used one of its tries without giving a verdict.
pub(super) fn no_verdict(live: &LiveMission<'_>, service: &SubjectId, id: &Digest) -> Result<RunChange, Refusal> {
    ensure(check_duty(live, service, id)?.gives_verdict(), Refusal::WrongState)?;
    Ok(RunChange::NoVerdict(service.clone()))
}
