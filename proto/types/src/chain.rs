//! Follows roster changes from a trusted roster to the roster in force.
//!
//! ```text
//!   genesis ──▶ roster 1 ──▶ roster 2 ──▶ … ──▶ roster in force
//!                    each link is a receipt: of a change, under the previous roster,
//!                    or of an act of the offline root, under the roster that it names
//!
//!   history 0   roster 1 ──▶ roster 2 ┄┄▶ roster 3 (lost)
//!                                └── recovery ──▶ roster 1001 ──▶ …   history 1
//! ```
//!
//! For `RosterChanged` and `NodeRejoined`, the nodes of the previous roster have signed the tree head. For `RootActed`,
//! the root in force has signed the envelope as its next act, and the nodes that the act names have signed the tree
//! head. Within one history, versions have no gaps, so neither an old change nor a later one can pose as the next
//! change. A client with an old roster can therefore reach the current one without trusting anyone else.
//!
//! Only an act that names a recovery leads to a new history of the journal. From then on tree heads of the earlier
//! history are refused, so its nodes can prove nothing more.

use thiserror::Error;

use crate::checkpoint::Origin;
use crate::codec::Canonical;
use crate::event::{Event, GovernanceChange};
use crate::ids::RosterEpoch;
use crate::in_force::{NotApplied, RootInForce};
use crate::policy::{Policy, PolicyError, RequiredSigners};
use crate::receipt::{Receipt, ReceiptError, verify_for};
use crate::records::{Genesis, RootAct, Roster};
use crate::sign::SignatureScope;

/// Why a link does not lead to the next roster.
#[derive(Debug, Error)]
pub enum BadLink {
    /// The leaf is not an event, or the event does not change the roster.
    #[error("the leaf does not change the roster")]
    NotARosterChange,
    /// The roster in the leaf is not the next version.
    #[error("roster {found} does not follow roster {trusted}")]
    NotTheNext {
        /// The last trusted version.
        trusted: RosterEpoch,
        /// The version in the leaf.
        found: RosterEpoch,
    },
    /// The link's receipt is invalid, or too few nodes and witnesses have signed its tree head.
    #[error("the previous roster has not signed the change: {0}")]
    Receipt(#[from] ReceiptError),
    /// The root has not signed the act, or the act is for another organism.
    #[error("the act is not signed by the root of this organism")]
    NotTheRoot,
    /// The root has signed the act, but it is not the next one. Its number, the kernel or roster
    /// that it replaces, or its organism epoch does not follow.
    #[error("the act does not follow the last act of the root")]
    NotTheNextAct,
    /// The root has signed a recovery, but not into a later history of the journal.
    #[error("the act begins history {found}, which does not follow history {trusted}")]
    NotALaterHistory {
        /// The last trusted history.
        trusted: u64,
        /// The history that the act begins.
        found: u64,
    },
    /// The roster cannot be turned into a policy.
    #[error("the roster does not give a valid policy: {0}")]
    Policy(#[from] PolicyError),
}

/// The version of the roster that a link leads to, unproven. `None` if its leaf changes no roster.
pub fn roster_epoch_of(link: &Receipt) -> Option<RosterEpoch> {
    let event = Event::from_canonical(&link.leaf).ok()?;
    event.roster().map(|it| it.roster_epoch)
}

/// Whether a link claims to be an act of the root that replaces parties. Such a link needs no witnesses, because new
/// witnesses cannot cosign before the other hosts have let them in.
pub fn replaces_parties(link: &Receipt) -> bool {
    matches!(Event::from_canonical(&link.leaf), Ok(Event::RootActed { act, .. }) if act.replacement().is_some())
}

/// A trusted roster, with what is needed to check the next link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrustedRoster {
    origin: Origin,
    roster: Roster,
    root: RootInForce,
    policy: Policy,
}

impl TrustedRoster {
    /// Trusts the roster of a genesis. It begins the journal's first history.
    ///
    /// # Errors
    /// [`PolicyError`] if the roster cannot be turned into a policy.
    pub fn of_genesis(genesis: &Genesis) -> Result<TrustedRoster, PolicyError> {
        let root = RootInForce::of_genesis(genesis);
        TrustedRoster::of_roster(genesis.origin(), genesis.roster.clone(), root)
    }

    /// Trusts a roster that the caller has checked in another way, for example by applying the
    /// journal. `root` is the root in force under that roster.
    ///
    /// # Errors
    /// [`PolicyError`] if the roster cannot be turned into a policy.
    pub fn of_roster(origin: Origin, roster: Roster, root: RootInForce) -> Result<TrustedRoster, PolicyError> {
        let policy = Policy::of(&origin, &roster)?;
        let root = RootInForce { roster_epoch: roster.roster_epoch, ..root };
        Ok(TrustedRoster { origin, roster, root, policy })
    }

    /// The organism, and its epoch after the last act of the root.
    pub fn scope(&self) -> SignatureScope {
        self.root.scope
    }

    /// The trusted roster.
    pub fn roster(&self) -> &Roster {
        &self.roster
    }

    /// The policy that follows from the roster: who must sign a tree head.
    pub fn policy(&self) -> &Policy {
        &self.policy
    }

    /// Returns the next roster if `link` proves it. `required_signers` must have signed the link's
    /// tree head. For an ordinary change, the signers come from this roster. For an act of the root, they
    /// come from the next roster.
    ///
    /// # Errors
    /// [`BadLink`] if the link does not prove the next roster.
    pub fn follow(&self, link: &Receipt, required_signers: RequiredSigners) -> Result<TrustedRoster, BadLink> {
        let event = Event::from_canonical(&link.leaf).map_err(|_| BadLink::NotARosterChange)?;
        match event.governance_change().ok_or(BadLink::NotARosterChange)? {
            GovernanceChange::Roster(roster) => {
                verify_for(link, &self.policy, required_signers)?;
                self.follow_change(roster.clone())
            }
            GovernanceChange::RootAct { act, envelope } => {
                self.root.check(act, envelope).map_err(|why| match why {
                    NotApplied::OutOfOrder => BadLink::NotTheNextAct,
                    NotApplied::NotByTheRoot | NotApplied::OtherPins => BadLink::NotTheRoot,
                })?;
                let root = self.root.after(act);
                let origin = self.origin_after(act)?;
                let next = TrustedRoster::of_roster(origin, act.roster.clone(), root)?;
                verify_for(link, &next.policy, required_signers)?;
                Ok(next)
            }
            GovernanceChange::Constitution(_)
            | GovernanceChange::KeyActivated { .. }
            | GovernanceChange::KeyVoided(_)
            | GovernanceChange::Subject { .. }
            | GovernanceChange::Repository(_)
            | GovernanceChange::Epoch(_) => Err(BadLink::NotARosterChange),
        }
    }

    /// Returns the journal's name (its origin) after an act of the root. Only a recovery changes it.
    fn origin_after(&self, act: &RootAct) -> Result<Origin, BadLink> {
        let Some(recovery) = &act.recovery else {
            return Ok(self.origin);
        };
        let trusted = self.origin.history;
        let found = recovery.history;
        if found <= trusted {
            return Err(BadLink::NotALaterHistory { trusted, found });
        }
        let next = self.origin.under(&act.kernel, found);
        // A recovery may lead from the class "one server" to separate servers, but never back.
        if !self.origin.stage.leads_to(next.stage) {
            return Err(BadLink::NotTheNextAct);
        }
        Ok(next)
    }

    fn follow_change(&self, roster: Roster) -> Result<TrustedRoster, BadLink> {
        let trusted = self.roster.roster_epoch;
        let found = roster.roster_epoch;
        if found != trusted.next() {
            return Err(BadLink::NotTheNext { trusted, found });
        }
        Ok(TrustedRoster::of_roster(self.origin, roster, self.root)?)
    }
}

#[cfg(test)]
pub(crate) mod tests;
