//! What a service reports about its program: what it spends, which hosts it asks for, and that it has no verdict.
//!
//! A service reserves before its proxy forwards a call. If the service crashes, the reservation stays spent.

use redlatch_types::limits::{MISSION_EVENTS_MAX, TEAM_LEVEL};
use redlatch_types::records::{DutyKind, MeterV1, RunChange};
use redlatch_types::{Digest, Refusal, SubjectId};

use super::LiveMission;
use crate::guard::{ensure, require};
use crate::mission::preparation;
use crate::planted::Bug;

/// Refuses a worker that is not asked to prove its readiness now.
pub(super) fn check_prepares(live: &LiveMission<'_>, worker: &SubjectId, id: &Digest) -> Result<(), Refusal> {
    let duty = preparation::duty(live.state, worker);
    ensure(duty.is_some_and(|it| (it.mission, it.id) == (live.number, *id)), Refusal::WrongState)
}

/// The duty for which a service may run its program now. The id of a release's review is its manifest's digest.
fn duty(live: &LiveMission<'_>, service: &SubjectId, id: &Digest) -> Result<DutyKind, Refusal> {
    if check_prepares(live, service, id).is_ok() {
        return ensure(live.mission.head < MISSION_EVENTS_MAX, Refusal::LimitExceeded).map(|()| DutyKind::Prepare);
    }
    ensure(live.has_slot() && !live.mission.waits_for_founder(), Refusal::WrongState)?;
    ensure(live.mission.head < MISSION_EVENTS_MAX, Refusal::LimitExceeded)?;
    if live.mission.manifest().is_some_and(|it| it.digest() == *id) {
        let is_awaited = live.governance.enrolled(service).is_some_and(|it| live.state.reviews_release(it));
        return ensure(is_awaited, Refusal::WrongState).map(|()| DutyKind::Review);
    }
    let mut kinds = live.state.duties(service).into_iter().filter(|it| it.id == *id).map(|it| it.kind);
    kinds.find(|it| *it == DutyKind::Execute || it.gives_verdict()).ok_or(Refusal::WrongState)
}

/// What the program has reserved so far. `None` before its first report, and after its last one.
fn reserved(live: &LiveMission<'_>, service: &SubjectId, meter: &MeterV1) -> Option<u64> {
    live.mission.work.meters.get(service).filter(|it| it.program == meter.program).map(|it| it.cost)
}

fn check_traffic(live: &LiveMission<'_>, meter: &MeterV1) -> Result<(), Refusal> {
    ensure(meter.usage.traffic.is_bounded(), Refusal::LimitExceeded)?;
    live.check_places(&Vec::from_iter(meter.usage.traffic.contacted.iter().cloned()))
}

pub(super) fn reserve(
    live: &LiveMission<'_>,
    service: &SubjectId,
    id: &Digest,
    meter: &MeterV1,
) -> Result<RunChange, Refusal> {
    duty(live, service, id)?;
    check_traffic(live, meter)?;
    // A delayed report must not take back a later reservation.
    let more = meter.cost.checked_sub(reserved(live, service, meter).unwrap_or(0)).ok_or(Refusal::StaleHead)?;
    let is_covered = more <= live.mission.budget.saturating_sub(live.mission.spent);
    require(is_covered, Refusal::BudgetExceeded, Bug::CallOverBudget)?;
    Ok(RunChange::Reserved(service.clone(), meter.clone()))
}

/// Only records what has happened. So it needs no duty, no RED refuses it, and the cost can exceed the budget.
pub(super) fn settle(live: &LiveMission<'_>, service: &SubjectId, meter: &MeterV1) -> Result<RunChange, Refusal> {
    ensure(reserved(live, service, meter).is_some(), Refusal::WrongState)?;
    check_traffic(live, meter)?;
    Ok(RunChange::Settled(service.clone(), meter.clone()))
}

/// Only the service knows the maximum of its call. A wrong report calls a founder, and permits nothing.
/// A program that needs 0 has reached its service's limit in tokens.
pub(super) fn over_budget(
    live: &LiveMission<'_>,
    service: &SubjectId,
    id: &Digest,
    needed: u64,
) -> Result<RunChange, Refusal> {
    duty(live, service, id)?;
    ensure(needed > 0 || live.governance.feature_level >= TEAM_LEVEL, Refusal::Incomplete)?;
    Ok(RunChange::OverBudget(service.clone(), needed))
}

pub(super) fn no_verdict(live: &LiveMission<'_>, service: &SubjectId, id: &Digest) -> Result<RunChange, Refusal> {
    ensure(duty(live, service, id)?.gives_verdict(), Refusal::WrongState)?;
    Ok(RunChange::NoVerdict(service.clone()))
}
