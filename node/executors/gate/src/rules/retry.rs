//! Decides how long a claim waits for a retry of its push.
//!
//! An outage can end a push after the gate has claimed the move. The claim then waits for the
//! push to be repeated. The wait has the same limits as a committed effect that is not claimed yet:
//! it ends at the effect's deadline, at a stop, or with the next autonomy epoch.

use redlatch_types::records::{EffectState, NodeStatement, ScopeState};
use redlatch_types::{AutonomyEpoch, Refusal};

use crate::refusal::GateRefusal;

/// The limits of a permission, from its commit marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PermitLimits {
    /// The state time at which the permission ends.
    pub(crate) deadline: u64,
    /// The autonomy epoch in which the intent was committed.
    pub(crate) epoch: AutonomyEpoch,
}

/// Returns a refusal if one node reports a stop, or if all nodes that answered report that the
/// effect has ended. `statuses` are the answers of a majority.
pub(crate) fn refusal_if_stopped(statuses: &[NodeStatement]) -> Option<GateRefusal> {
    let stop = statuses.iter().find_map(|status| match status.scope {
        ScopeState::Latched | ScopeState::RedHeld => Some(Refusal::RedLatched),
        ScopeState::Frozen => Some(Refusal::Frozen),
        ScopeState::Free => None,
    });
    let has_ended = |status: &NodeStatement| status.effect == EffectState::NotOutstanding;
    let ended = statuses.iter().all(has_ended);
    stop.map(GateRefusal::Journal).or(ended.then_some(GateRefusal::NotOutstanding))
}

/// Returns a refusal if one node reports that the permission has ended. Each stop raises the
/// autonomy epoch, so this also detects a stop that persons have already reset.
pub(crate) fn refusal_if_expired(limits: PermitLimits, statuses: &[NodeStatement]) -> Option<GateRefusal> {
    let refusal = |status: &NodeStatement| {
        if status.state_time >= limits.deadline {
            return Some(Refusal::EffectLapsed);
        }
        (status.autonomy_epoch > limits.epoch).then_some(Refusal::EpochFenced)
    };
    statuses.iter().find_map(refusal).map(GateRefusal::Journal)
}
