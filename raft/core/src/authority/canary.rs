//! The canary: a grant that has risen allows a few actions, and more only once these have stood without an error.

use minicbor::{Decode, Encode};
use redlatch_types::records::{AutonomyGrantV1, Tier};

use super::{Governance, Grant};
use crate::planted::Bug;

/// The allowance of a grant, beside its budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Canary {
    /// How many more actions it allows.
    #[n(0)]
    pub actions_left: u64,
    /// How long the grant waits after the last of them.
    #[n(1)]
    pub wait_ms: u64,
    /// From when the whole budget applies. `None` while actions are left, and after an error.
    #[n(2)]
    pub ends_at: Option<u64>,
}

impl Canary {
    /// The canary of a grant that replaces `old`. A renewal keeps it, or repeats it after an error.
    pub(crate) fn of(governance: &Governance, old: Option<&Grant>, new: &AutonomyGrantV1) -> Option<Canary> {
        let rule = governance.evidence_rule().filter(|_| new.max_tier >= Tier::A3 && !Bug::CanarySkipped.planted())?;
        let (tier, kept) = old.map_or((Tier::A0, None), |it| (it.grant.max_tier, it.canary_optional));
        let is_raised = tier < new.max_tier;
        let is_renewed_after_error = tier == new.max_tier && kept.is_some_and(|it| it.has_failed());
        let first = Canary {
            actions_left: rule.canary_actions,
            wait_ms: rule.canary_seconds.saturating_mul(1_000),
            ends_at: None,
        };
        if is_raised || is_renewed_after_error { Some(first) } else { kept }
    }

    /// Whether it no longer limits its grant.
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

    pub(crate) fn spend(&mut self, now: u64) {
        if self.actions_left == 1 {
            self.ends_at = Some(now.saturating_add(self.wait_ms));
        }
        self.actions_left = self.actions_left.saturating_sub(1);
    }

    pub(crate) fn fail(&mut self, now: u64) {
        if !self.has_ended(now) {
            self.actions_left = 0;
            self.ends_at = None;
        }
    }
}
