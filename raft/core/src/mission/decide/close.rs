//! Decides the end of a mission: completing, cancelling, giving up, and an end by a founder. The end also ends the
//! mission's open intents, and the mission leaves the state. Its committed intents stay until they expire.
//!
//! An end without success has two events if reset steps are unproven, or if workers have not removed their checkouts.
//! `Closing` ends the work at once, and `Closed` follows after that cleanup, or with a founder's waiver.

use redlatch_types::limits::CLOSING_LEVEL;
use redlatch_types::records::{Intent, LongText, MissionChange, MissionDisposition, MissionEnd, PendingCleanup, Text};
use redlatch_types::{IntentDigest, MissionNumber, Refusal};

use super::{LiveMission, check_may_step, check_no_red};
use crate::authority::intent_index::is_open;
use crate::authority::{Authority, IntentStage};
use crate::guard::{ensure, require};
use crate::mission::{Missions, work};
use crate::planted::Bug;

/// Completes a mission if all its steps are proven, the reset included, and no branch is open.
pub(super) fn complete(live: &LiveMission<'_>, carry_forward: &[LongText]) -> Result<MissionChange, Refusal> {
    let mission = live.mission;
    ensure(live.has_slot(), Refusal::WrongState)?;
    let has_no_open_branch = mission.branches.is_empty();
    require(has_no_open_branch, Refusal::MissionBlocked, Bug::ClosesOverBranches)?;
    let is_proven = mission.current_step().is_none() && mission.stale_step().is_none();
    require(is_proven, Refusal::NotProven, Bug::ClosesUnproven)?;
    require(mission.work.uncleaned.is_empty(), Refusal::NotProven, Bug::ClosesUncleaned)?;
    check_may_step(live.state, live.number, &mission.agent)?;
    final_record(live, MissionDisposition::Complete, carry_forward)
}

/// Cancels a mission that persons have not confirmed yet. Such a mission has done no work, so it needs no cleanup.
pub(super) fn cancel(live: &LiveMission<'_>) -> Result<MissionChange, Refusal> {
    let is_draft = !live.has_slot() && !live.is_queued();
    ensure(is_draft, Refusal::WrongState)?;
    final_record(live, MissionDisposition::Cancelled, &[])
}

/// Ends a mission as failed, at its agent's request. Refuses while a RED stops the mission, because the agent could
/// otherwise escape that RED by giving up.
///
/// While a branch blocks the work, the mission does not end at once. The command then opens a question to a founder.
pub(super) fn give_up(live: &LiveMission<'_>, reason: &Text) -> Result<MissionChange, Refusal> {
    ensure(!reason.as_str().trim().is_empty(), Refusal::Incomplete)?;
    check_no_red(live)?;
    let mission = live.mission;
    let is_blocked = mission.path.iter().any(|position| position.branch.is_some() && !mission.may_leave(position));
    if is_blocked && live.governance.feature_level >= CLOSING_LEVEL && !Bug::GivesUpOverBlocker.planted() {
        ensure(!mission.path.iter().any(|it| mission.asks_to_give_up(it)), Refusal::MissionBlocked)?;
        return work::give_up_question(live.state, live.number).ok_or(Refusal::WrongState);
    }
    end_without_success(live, MissionDisposition::Failed)
}

/// Ends the mission at once if no cleanup remains. Otherwise ends only the work, with `Closing`.
pub(super) fn end_without_success(
    live: &LiveMission<'_>,
    disposition: MissionDisposition,
) -> Result<MissionChange, Refusal> {
    if open_cleanup(live).is_none() || Bug::FailsUncleaned.planted() {
        return final_record(live, disposition, &[]);
    }
    ensure(live.mission.closing.is_none(), Refusal::NotProven)?;
    Ok(MissionChange::Closing { disposition, ended_intents: intents_to_end(live, disposition)? })
}

/// Returns the final `Closed` change of a closing mission, once its cleanup is done. `None` until then, and also while
/// a RED stops the mission, because the end would free the agent from that RED.
pub(in crate::mission) fn end_after_cleanup(state: &Authority, number: MissionNumber) -> Option<MissionChange> {
    let mission = state.mission(number)?;
    let disposition = mission.closing.as_ref()?.disposition;
    let live = LiveMission::at(state, number, mission.event_number).ok()?;
    let is_unstopped = check_no_red(&live).is_ok() || Bug::ClosingIgnoresRed.planted();
    let is_clean = mission.branches.is_empty() && mission.open_cleanup().is_none();
    if is_unstopped && is_clean { final_record(&live, disposition, &[]).ok() } else { None }
}

/// The cleanup that remains. `None` if nothing remains, or if the feature level does not wait for a cleanup.
fn open_cleanup(live: &LiveMission<'_>) -> Option<PendingCleanup> {
    live.mission.open_cleanup().filter(|_| live.governance.feature_level >= CLOSING_LEVEL)
}

/// Builds the final record of the mission, which also ends the mission's intents.
pub(super) fn final_record(
    live: &LiveMission<'_>,
    disposition: MissionDisposition,
    carry_forward: &[LongText],
) -> Result<MissionChange, Refusal> {
    let mission = live.mission;
    let ended_missions = live.state.missions.as_ref().map_or(0, Missions::ended);
    let open_when_work_ended = mission.closing.iter().flat_map(|it| &it.open_branches);
    // The statement that nothing will be reset is listed as a proof only if a founder has signed it. That is certain
    // once the mission has the slot.
    let no_reset = mission.no_reset.filter(|_| live.has_slot());
    Ok(MissionChange::Closed(Box::new(MissionEnd {
        disposition,
        scope_digest: mission.scope.scope_digest,
        proofs: mission.proofs.iter().copied().chain(no_reset.map(Some)).collect(),
        ended_branches: mission.ended_branches,
        open_branches: open_when_work_ended.chain(mission.branches.keys()).copied().collect(),
        ended_intents: intents_to_end(live, disposition)?,
        spent: mission.spent,
        used: mission.used.iter().cloned().collect(),
        carry_forward: carry_forward.to_vec(),
        end_number: ended_missions + 1,
        ended_at: live.state.clock.state_time,
        usage: mission.work.usage.clone(),
        waived: open_cleanup(live),
    })))
}

/// Returns the mission's intents that can still end without an effect.
///
/// Refuses while one of the mission's effects or rollbacks has no known outcome. After a failed rollback, the mission
/// can end, but not as complete.
fn intents_to_end(live: &LiveMission<'_>, disposition: MissionDisposition) -> Result<Vec<IntentDigest>, Refusal> {
    // A mission without the slot has no intents. An intent from before `MISSION_LEVEL` can carry the same mission id,
    // but does not belong to this mission.
    if !live.has_slot() {
        return Ok(Vec::new());
    }
    let state = live.state;
    let id = live.number.id();
    let belongs_to_mission = |intent: &Intent| intent.mission_id.as_ref() == Some(&id);
    let mut rollbacks = state.rollbacks.values();
    let prevents_end = rollbacks.any(|rollback| {
        let has_ended = match disposition {
            MissionDisposition::Complete => rollback.is_done(),
            MissionDisposition::Failed | MissionDisposition::Cancelled | MissionDisposition::Superseded => {
                rollback.has_outcome()
            }
        };
        let intent = state.intents.get(&rollback.order.intent_digest);
        !has_ended && intent.is_some_and(|undone| belongs_to_mission(&undone.intent))
    });
    ensure(!prevents_end, Refusal::WrongState)?;
    let mut ended = Vec::new();
    for (digest, intent) in state.unfinished_intents() {
        if !belongs_to_mission(&intent.intent) {
            continue;
        }
        if is_open(state, &intent.stage) {
            ended.push(*digest);
        } else if let IntentStage::InTransaction(id) = &intent.stage {
            let has_ended = !state.has_pending_effect(id);
            require(has_ended, Refusal::WrongState, Bug::ClosesOverEffects)?;
        }
    }
    Ok(ended)
}
