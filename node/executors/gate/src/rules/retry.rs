//! Decides how long a claim waits for a retry of its push.
//!
//! An outage can end a push after the gate has claimed the move. The claim then waits for the
//! push to be repeated. The wait has the same limits as a committed effect that is not claimed yet:
//! it ends at the effect's deadline, at a stop, or with the next autonomy epoch.

use redlatch_types::records::{EffectState, NodeStatement, ScopeState};
use redlatch_types::{AutonomyEpoch, Refusal};

use crate::refusal::Refused;

/// The limits of a permission, from its commit marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Validity {
    /// The state time at which the permission ends.
    pub(crate) deadline: u64,
    /// The autonomy epoch in which the intent was committed.
    pub(crate) epoch: AutonomyEpoch,
}

/// Returns a refusal if one node reports a stop, or if all nodes that answered report that the
/// effect has ended. `statuses` are the answers of a majority.
pub(crate) fn stopped(statuses: &[NodeStatement]) -> Option<Refused> {
    let stop = statuses.iter().find_map(|it| match it.scope {
        ScopeState::Latched | ScopeState::RedHeld => Some(Refusal::RedLatched),
        ScopeState::Frozen => Some(Refusal::Frozen),
        ScopeState::Free => None,
    });
    let has_ended = |it: &NodeStatement| it.effect == EffectState::NotOutstanding;
    let ended = statuses.iter().all(has_ended);
    stop.map(Refused::Journal).or(ended.then_some(Refused::NotOutstanding))
}

/// Returns a refusal if one node reports that the permission has ended. Each stop raises the
/// autonomy epoch, so this also detects a stop that persons have already reset.
pub(crate) fn expired(validity: Validity, statuses: &[NodeStatement]) -> Option<Refused> {
    let refusal = |status: &NodeStatement| {
        if status.state_time >= validity.deadline {
            return Some(Refusal::EffectLapsed);
        }
        (status.autonomy_epoch > validity.epoch).then_some(Refusal::EpochFenced)
    };
    statuses.iter().find_map(refusal).map(Refused::Journal)
}
