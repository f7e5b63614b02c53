//! The canary of a grant: a trial period that begins when the grant's tier is raised to A3 or higher, if an evidence
//! rule is in force. The grant allows only a few actions at first. Its whole budget applies once these actions are
//! used, and a waiting time has passed without an error.

use minicbor::{Decode, Encode};
use redlatch_types::records::{AutonomyGrant, Tier};

use crate::authority::{Governance, Grant};
use crate::planted::Bug;

/// The state of a grant's trial period. It limits the grant's actions in addition to the budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Canary {
    /// How many more actions it allows.
    #[n(0)]
    pub actions_left: u64,
    /// The waiting time after the last of these actions.
    #[n(1)]
    pub wait_ms: u64,
    /// The state time from which the whole budget applies. `None` while actions are left, and after an error.
    #[n(2)]
    pub ends_at: Option<u64>,
}

impl Canary {
    /// Returns the canary for the grant `new`, which replaces `old`. A new canary starts if the tier rises, or if the
    /// grant is renewed after its canary has failed. Otherwise the old grant's canary continues. Returns `None` below
    /// tier A3, and without an evidence rule.
    pub(crate) fn of(governance: &Governance, old: Option<&Grant>, new: &AutonomyGrant) -> Option<Canary> {
        let rule = governance.evidence_rule().filter(|_| new.max_tier >= Tier::A3 && !Bug::CanarySkipped.planted())?;
        let (old_tier, old_canary) = old.map_or((Tier::A0, None), |stored| (stored.grant.max_tier, stored.canary));
        let is_raised = old_tier < new.max_tier;
        let is_renewed_after_error = old_tier == new.max_tier && old_canary.is_some_and(|it| it.has_failed());
        let new_canary = Canary {
            actions_left: rule.canary_actions,
            wait_ms: rule.canary_seconds.saturating_mul(1_000),
            ends_at: None,
        };
        if is_raised || is_renewed_after_error { Some(new_canary) } else { old_canary }
    }

    /// Whether the trial period is over, so that the canary does not limit its grant.
    pub fn has_ended(&self, now: u64) -> bool {
        self.ends_at.is_some_and(|it| it <= now)
    }

    /// Whether an error has closed the grant until persons renew it.
    pub fn has_failed(&self) -> bool {
        self.actions_left == 0 && self.ends_at.is_none()
    }

    /// How many actions it allows at state time `now`.
    pub fn left(&self, now: u64) -> u64 {
        if self.has_ended(now) { u64::MAX } else { self.actions_left }
    }

    /// Counts one action. The last allowed action starts the waiting time.
    pub(crate) fn spend(&mut self, now: u64) {
        if self.actions_left == 1 {
            self.ends_at = Some(now.saturating_add(self.wait_ms));
        }
        self.actions_left = self.actions_left.saturating_sub(1);
    }

    /// Records an error of the agent. During the trial period, this closes the grant until persons renew it.
    pub(crate) fn fail(&mut self, now: u64) {
        if !self.has_ended(now) {
            self.actions_left = 0;
            self.ends_at = None;
        }
    }
}
