//! The end of a mission. Nothing that it used in the journal remains.
//!
//! An end without success has two events if reset steps or checkouts remain. `Closing` ends the work at once, and
//! `Closed` follows after the cleanup, or with a founder's waiver.

use redlatch_types::limits::CLOSING_LEVEL;
use redlatch_types::records::{
    CleanupV1, ClosePacketV1, LongText, MissionChange, MissionDisposition, SovereignActionIntentV1, Text,
};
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
    let is_free = mission.branches.is_empty();
    require(is_free, Refusal::MissionBlocked, Bug::ClosesOverBranches)?;
    let is_proven = mission.current_step().is_none() && mission.stale_step().is_none();
    require(is_proven, Refusal::NotProven, Bug::ClosesUnproven)?;
    require(mission.work.uncleaned.is_empty(), Refusal::NotProven, Bug::ClosesUncleaned)?;
    check_may_step(live.state, live.number, &mission.agent)?;
    closed(live, MissionDisposition::Complete, carry_forward)
}

/// Cancels a mission that persons have not confirmed yet. It has done nothing.
pub(super) fn cancel(live: &LiveMission<'_>) -> Result<MissionChange, Refusal> {
    let is_draft = !live.has_slot() && !live.is_queued();
    ensure(is_draft, Refusal::WrongState)?;
    closed(live, MissionDisposition::Cancelled, &[])
}

/// Ends a mission as failed. The agent of a stopped mission cannot, because the RED would then no longer stop it.
/// Over a blocking branch the agent only asks a founder.
pub(super) fn give_up(live: &LiveMission<'_>, reason: &Text) -> Result<MissionChange, Refusal> {
    ensure(!reason.as_str().trim().is_empty(), Refusal::Incomplete)?;
    check_no_red(live)?;
    let mission = live.mission;
    let is_blocked = mission.path.iter().any(|it| it.branch.is_some() && !mission.may_leave(it));
    if is_blocked && live.governance.feature_level >= CLOSING_LEVEL && !Bug::GivesUpOverBlocker.planted() {
        ensure(!mission.path.iter().any(|it| mission.asks_to_give_up(it)), Refusal::MissionBlocked)?;
        return work::give_up_question(live.state, live.number).ok_or(Refusal::WrongState);
    }
    without_success(live, MissionDisposition::Failed)
}

/// Ends the work, and also the mission if it has nothing to clean.
pub(super) fn without_success(
    live: &LiveMission<'_>,
    disposition: MissionDisposition,
) -> Result<MissionChange, Refusal> {
    if open_cleanup(live).is_none() || Bug::FailsUncleaned.planted() {
        return closed(live, disposition, &[]);
    }
    ensure(live.mission.closing.is_none(), Refusal::NotProven)?;
    Ok(MissionChange::Closing(disposition, intents_to_end(live, disposition)?))
}

/// The end of a closing mission that is clean. A RED delays it, because the RED would then no longer stop the agent.
pub(in crate::mission) fn end_after_cleanup(state: &Authority, number: MissionNumber) -> Option<MissionChange> {
    let mission = state.mission(number)?;
    let disposition = mission.closing.as_ref()?.disposition;
    let live = LiveMission::at(state, number, mission.head).ok()?;
    let is_free = check_no_red(&live).is_ok() || Bug::ClosingIgnoresRed.planted();
    let is_clean = mission.branches.is_empty() && mission.open_cleanup().is_none();
    if is_free && is_clean { closed(&live, disposition, &[]).ok() } else { None }
}

fn open_cleanup(live: &LiveMission<'_>) -> Option<CleanupV1> {
    live.mission.open_cleanup().filter(|_| live.governance.feature_level >= CLOSING_LEVEL)
}

/// Builds the close packet, which also ends the mission's intents.
pub(super) fn closed(
    live: &LiveMission<'_>,
    disposition: MissionDisposition,
    carry_forward: &[LongText],
) -> Result<MissionChange, Refusal> {
    let mission = live.mission;
    let ended = live.state.missions.as_ref().map_or(0, Missions::ended);
    let left = mission.closing.iter().flat_map(|it| &it.open_branches);
    // A mission gets the slot only after a founder has signed the statement.
    let no_reset = mission.no_reset.filter(|_| live.has_slot());
    Ok(MissionChange::Closed(Box::new(ClosePacketV1 {
        disposition,
        scope_digest: mission.scope.scope_digest,
        proofs: mission.proofs.iter().copied().chain(no_reset.map(Some)).collect(),
        ended_branches: mission.ended_branches,
        open_branches: left.chain(mission.branches.keys()).copied().collect(),
        ended_intents: intents_to_end(live, disposition)?,
        spent: mission.spent,
        used: mission.used.iter().cloned().collect(),
        carry_forward: carry_forward.to_vec(),
        end_number: ended + 1,
        ended_at: live.state.clock.state_time,
        usage: mission.work.usage.clone(),
        waived_optional: open_cleanup(live),
    })))
}

/// The mission's intents that can still end without an effect. Refuses to close while the outcome
/// of an effect or of a rollback is open, and to succeed over a failed rollback.
fn intents_to_end(live: &LiveMission<'_>, disposition: MissionDisposition) -> Result<Vec<IntentDigest>, Refusal> {
    // An intent from before the feature level of missions can have the same name.
    if !live.has_slot() {
        return Ok(Vec::new());
    }
    let state = live.state;
    let id = live.number.id();
    let is_own = |it: &SovereignActionIntentV1| it.mission_id_optional.as_ref() == Some(&id);
    let mut rollbacks = state.rollbacks.values();
    let prevents_end = rollbacks.any(|it| {
        let has_ended = match disposition {
            MissionDisposition::Complete => it.is_done(),
            MissionDisposition::Failed | MissionDisposition::Cancelled | MissionDisposition::Superseded => {
                it.has_outcome()
            }
        };
        let intent = state.intents.get(&it.order.intent_digest);
        !has_ended && intent.is_some_and(|undone| is_own(&undone.intent))
    });
    ensure(!prevents_end, Refusal::WrongState)?;
    let mut ended = Vec::new();
    for (digest, intent) in state.unfinished_intents() {
        if !is_own(&intent.intent) {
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
