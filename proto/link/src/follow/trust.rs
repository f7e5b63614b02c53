//! The trust of a process that follows the journal: the governance in force (roster, rules, root key and epochs) as of
//! the last leaf read, and the trust policy that receipts must meet.
//!
//! ```text
//!   configured policy ─▶ roster of the genesis ──proven change──▶ policy of the next roster ─▶ …
//!                                                 └─ stored, so that a restart does not need the previous nodes
//! ```
//!
//! A change counts only if it is proven under the previous roster. The only exception is an act of the offline root
//! key, which may replace lost nodes. Such an act needs the signature of the root in force, and a receipt from the
//! nodes of the roster in the act.
//!
//! If the configured policy does not have the keys of the genesis, the operator already trusts a later roster. The
//! follower then keeps using that policy until it has reached that roster.
//!
//! A recovery begins a new history of the journal. A follower enters the new history ([`FollowerTrust::in_history`])
//! only after it has compared all earlier leaves with the act of the recovery. Until then, the policy refuses the tree
//! heads of the new history.

use minicbor::{Decode, Encode};
use redlatch_types::event::Event;
use redlatch_types::in_force::{GovernanceInForce, GovernanceUpdate, HistoryStart, KeptLeaves, NewHistory, NotApplied};
use redlatch_types::policy::{Policy, PolicyError};
use redlatch_types::proven::{NotProven, ProvenEvent};
use redlatch_types::receipt::Receipt;
use redlatch_types::records::Genesis;
use redlatch_types::{Canonical, SignatureScope};

/// The part of the trust that a follower stores.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct StoredTrust {
    /// The governance in force.
    #[n(0)]
    pub in_force: GovernanceInForce,
    /// Whether the configured policy belongs to a later roster than `in_force`.
    #[n(1)]
    pub is_policy_ahead: bool,
    /// How the present history of the journal began. `None` in the first history.
    #[n(2)]
    pub history_start: Option<HistoryStart>,
}

impl StoredTrust {
    fn history(&self) -> u64 {
        let start = self.history_start.as_ref();
        start.map_or(0, |it| it.recovery.history)
    }
}

/// The governance in force, and the policy that receipts must meet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FollowerTrust {
    stored: StoredTrust,
    policy: Policy,
    /// The governance of the genesis.
    genesis: GovernanceInForce,
}

/// Why a proven event does not change the trust.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TrustError {
    /// The event does not follow from the governance in force.
    #[error(transparent)]
    NotApplied(#[from] NotApplied),
    /// No trust policy can be made from the new roster.
    #[error("the new roster makes no valid trust policy: {0}")]
    NoPolicy(#[from] PolicyError),
}

impl FollowerTrust {
    /// Creates the trust of a process that starts, from the configured policy and the stored state.
    ///
    /// # Errors
    /// [`PolicyError`] if no policy can be made from the stored roster.
    pub fn resume(
        configured: Policy,
        genesis: &Genesis,
        stored: Option<StoredTrust>,
    ) -> Result<FollowerTrust, PolicyError> {
        let genesis_in_force = GovernanceInForce::of_genesis(genesis);
        let mut stored = stored.unwrap_or_else(|| StoredTrust {
            in_force: genesis_in_force.clone(),
            is_policy_ahead: !configured.has_keys_of(&genesis.roster),
            history_start: None,
        });
        let origin = configured.origin().under(&stored.in_force.kernel, stored.history());
        // A policy of an earlier history cannot belong to a later roster.
        if configured.origin().history < origin.history {
            stored.is_policy_ahead = false;
        }
        let roster = &stored.in_force.roster;
        // Keep the configured policy if possible, because it may demand more than a majority. It is outdated once
        // another roster or another history is in force.
        let is_current = configured.has_keys_of(roster) && *configured.origin() == origin;
        let policy =
            if stored.is_policy_ahead || is_current { configured } else { configured.for_roster(&origin, roster)? };
        Ok(FollowerTrust { stored, policy, genesis: genesis_in_force })
    }

    /// The policy that receipts must meet.
    pub fn policy(&self) -> &Policy {
        &self.policy
    }

    /// The governance in force.
    pub fn in_force(&self) -> &GovernanceInForce {
        &self.stored.in_force
    }

    /// The organism and its epoch.
    pub fn scope(&self) -> SignatureScope {
        self.stored.in_force.scope
    }

    /// The history of the journal that this process follows.
    pub fn history(&self) -> u64 {
        self.stored.history()
    }

    /// How that history began. `None` in the first history.
    pub fn history_start(&self) -> Option<&HistoryStart> {
        self.stored.history_start.as_ref()
    }

    /// Returns an empty collection of leaves. The search for a later history adds the whole journal to it, from the
    /// first leaf on.
    pub(super) fn kept_leaves(&self) -> KeptLeaves {
        KeptLeaves::new(self.genesis.clone(), self.in_force())
    }

    /// Returns the trust for a later history. The caller may use the result only if the result proves the act that
    /// begins this history.
    ///
    /// # Errors
    /// [`PolicyError`] if no policy can be made from the roster of the act.
    pub fn in_history(&self, new_history: NewHistory) -> Result<FollowerTrust, PolicyError> {
        let origin = self.policy.origin().under(&new_history.in_force.kernel, new_history.start.recovery.history);
        let roster = &new_history.in_force.roster;
        let is_policy_ahead =
            self.stored.is_policy_ahead && *self.policy.origin() == origin && !self.policy.has_keys_of(roster);
        let policy = if is_policy_ahead { self.policy.clone() } else { self.policy.for_roster(&origin, roster)? };
        Ok(FollowerTrust {
            stored: StoredTrust {
                in_force: new_history.in_force,
                is_policy_ahead,
                history_start: Some(new_history.start),
            },
            policy,
            genesis: self.genesis.clone(),
        })
    }

    /// The state to store.
    pub fn stored(&self) -> &StoredTrust {
        &self.stored
    }

    /// Returns the event of a receipt, if the receipt meets the policy.
    pub fn prove(&self, receipt: &Receipt) -> Result<ProvenEvent, NotProven> {
        let not_proven = match ProvenEvent::of(receipt, &self.policy) {
            Ok(proven) => return Ok(proven),
            Err(not_proven) => not_proven,
        };
        // An act of the root may be proven by the nodes that it names.
        match Event::from_canonical(&receipt.leaf) {
            Ok(Event::RootActed { act, envelope, .. }) if self.in_force().check_root_act(&act, &envelope).is_ok() => {
                let new_policy = self.policy.with_roster(&act.roster);
                new_policy.map_or(Err(not_proven), |policy| ProvenEvent::of(receipt, &policy))
            }
            _ => Err(not_proven),
        }
    }

    /// Applies a proven event. Events that do not change the governance have no effect.
    pub fn apply(&mut self, proven: &ProvenEvent) -> Result<GovernanceUpdate, TrustError> {
        let mut next = self.stored.clone();
        let applied = next.in_force.take(proven)?;
        if matches!(applied, GovernanceUpdate::Roster | GovernanceUpdate::Root) {
            let roster = &next.in_force.roster;
            if self.policy.has_keys_of(roster) {
                next.is_policy_ahead = false;
            } else if !next.is_policy_ahead {
                self.policy = self.policy.with_roster(roster)?;
            }
        }
        self.stored = next;
        Ok(applied)
    }

    /// Replaces the governance with `next`, which the root's signature proves. A configured policy that is ahead stays
    /// in use, unless `has_passed_policy` says that the leaves up to `next` have already reached the policy's roster.
    pub(super) fn apply_vouched(
        &mut self,
        next: GovernanceInForce,
        has_passed_policy: bool,
    ) -> Result<(), PolicyError> {
        let is_policy_ahead = self.stored.is_policy_ahead && !has_passed_policy;
        if !is_policy_ahead && !self.policy.has_keys_of(&next.roster) {
            self.policy = self.policy.with_roster(&next.roster)?;
        }
        self.stored.is_policy_ahead = is_policy_ahead;
        self.stored.in_force = next;
        Ok(())
    }
}
