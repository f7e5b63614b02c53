//! The first event of a new history: an act of the root, after the nodes have lost the journal.
//!
//! ```text
//!   backup: leaves 0…kept ──▶ RootActed (stops everything) ─▶ revocations ─▶ StateRoot ─▶ …
//!   lost journal:      └┄┄┄▶ leaves that no party has any more
//! ```
//!
//! No command leads here. Each node host begins the history from the same backup and the same act, so all nodes start
//! with equal states. The lost leaves may have revoked keys and issued numbers. The act therefore repeats the
//! revocations, and all counters continue after `last_number`, which the lost journal never reached.

use redlatch_types::event::Event;
use redlatch_types::in_force::NotApplied;
use redlatch_types::limits::{EVIDENCE_LEVEL, FOUNDED_RULE_LEVEL, SERVICE_BUILDS_LEVEL};
use redlatch_types::records::{JournalRecovery, JournalTreeHead, KeyPayload, RootAct, SubjectPayload};
use redlatch_types::{Refusal, Signed, StopNumber};

use super::activate::{key_changes, subject_changes};
use super::payload::subject_can_be_rotated;
use super::root::{apply, is_allowed, put_into_force};
use crate::authority::{Authority, Governance};
use crate::guard::{Decision, governance, require};
use crate::planted::Bug;

/// Decides whether `act` begins a new history after the leaves of `kept`.
///
/// # Errors
/// [`Refusal::StaleHead`] if the act keeps other leaves. Another [`Refusal`] if the root did not sign
/// it as its next act, or if its terms are not sound.
pub(crate) fn begin(state: &Authority, kept: JournalTreeHead, act: &Signed<RootAct>) -> Decision {
    let before = governance(state)?;
    let record = act.record();
    let recovery = record.recovery.as_ref();
    let recovery = recovery.ok_or(Refusal::WrongState)?;
    before.root_in_force().check(record, act.envelope()).map_err(|why| match why {
        NotApplied::NotByTheRoot | NotApplied::OtherPins => Refusal::Unauthorized,
        NotApplied::OutOfOrder => Refusal::WrongState,
    })?;
    require(recovery.kept == kept, Refusal::StaleHead, Bug::OtherLeavesKept)?;
    require(recovery.history > before.history, Refusal::WrongState, Bug::HistoryRepeated)?;
    // No leaf raises a counter by more than one, so `reached` is the highest value that the known leaves can have
    // issued. Some party may know more lost leaves than the act does, so `last_number` needs a margin.
    let lost_leaves = recovery.last_seen.size.saturating_sub(kept.size);
    let reached = highest_number(state, before).saturating_add(lost_leaves);
    let lowest = JournalRecovery::last_number_min(reached, before.feature_level);
    require(lowest.is_some_and(|it| recovery.last_number >= it), Refusal::WrongState, Bug::NumbersRepeated)?;
    // The roster may list builds only from `EVIDENCE_LEVEL` on, but lost leaves may have raised the level that far.
    let may_list_builds = before.feature_level >= EVIDENCE_LEVEL || lost_leaves > 0;
    let is_sound = (lost_leaves > 0 || recovery.last_seen == kept)
        && (may_list_builds || record.roster.builds.is_empty())
        && (before.feature_level >= FOUNDED_RULE_LEVEL || !record.kernel.evidence_rule_required)
        && (before.feature_level >= SERVICE_BUILDS_LEVEL || record.roster.builds.services.is_empty())
        && record.added_builds.is_empty()
        && record.added_policies.is_empty()
        && keeps_outbox(state, before, record, recovery)
        && is_allowed(before, record);
    if !is_sound {
        return Err(Refusal::KernelFloor);
    }
    let stop_number = StopNumber(recovery.last_number).next();
    put_into_force(state, act, stop_number)
}

/// The highest value that any counter has reached in the kept leaves.
pub(crate) fn highest_number(state: &Authority, governance: &Governance) -> u64 {
    let missions = state.missions.as_ref().map_or(0, |it| it.last.0);
    let numbers = [
        state.clock.tick.0,
        state.issued.marker.0,
        state.issued.latch.0,
        state.issued.stop.0,
        governance.epoch.autonomy_epoch.0,
        governance.last_key_epoch.0,
        governance.roster.roster_epoch.0,
        governance.organism_epoch,
        governance.root_acts,
        missions,
    ];
    numbers.into_iter().fold(0, u64::max)
}

/// Whether the act continues the sentinel's outbox at the last entry in the kept leaves, or at a
/// later one. A new sentinel has an outbox of its own.
fn keeps_outbox(state: &Authority, governance: &Governance, act: &RootAct, recovery: &JournalRecovery) -> bool {
    act.roster.sentinel.key != governance.roster.sentinel.key || recovery.outbox_epoch >= state.outbox.number
}

/// Repeats the revocations and key changes of the lost leaves. `after` is the state after the act,
/// and gets each change. Subjects and keys that the kept leaves do not have are lost, so they need
/// no revocation.
pub(super) fn revoke_again(after: &mut Authority, recovery: &JournalRecovery) -> Result<Vec<Event>, Refusal> {
    let now = after.clock.state_time;
    let mut events = Vec::new();
    if Bug::RevocationsForgotten.planted() {
        return Ok(events);
    }
    for subject in &recovery.subjects {
        let rules = governance(after)?;
        let Some(current) = rules.enrolled(&subject.subject_id) else {
            continue;
        };
        let change = match subject.revoked_at {
            Some(_) => SubjectPayload::Revoke(subject.subject_id.clone()),
            None if subject_can_be_rotated(rules, current, subject) => SubjectPayload::Rotate(subject.clone()),
            None => return Err(Refusal::KernelFloor),
        };
        let changes = subject_changes(rules, &change, now);
        events.extend(apply(after, changes));
    }
    for key in &recovery.revoked_keys {
        let changes = key_changes(governance(after)?, &KeyPayload::Revoke(*key), now);
        events.extend(apply(after, changes));
    }
    Ok(events)
}
