//! Proves changes of the governance by the root's signature, when their witnesses are lost.
//!
//! A process that follows the journal applies these changes in order, and for most it needs the witnesses'
//! cosignatures. When an act of the root replaces lost witnesses, earlier changes may lack these cosignatures. The new
//! witnesses cannot supply them, because they cosign only after they have applied that act.
//!
//! But the act states the size and Merkle root of the leaves that it keeps. So the root's signature vouches for those
//! leaves, and the process takes the earlier changes from them.

use super::{GovernanceInForce, NotApplied};
use crate::codec::Canonical;
use crate::event::Event;
use crate::ids::RosterEpoch;
use crate::merkle::leaf_hash;
use crate::records::{JournalTreeHead, RootAct, Roster};
use crate::sign::Envelope;
use crate::tree::Frontier;

/// The leaves that an act of the root keeps when it replaces parties. They are unproven until all have been read.
#[derive(Debug, Clone)]
pub struct VouchedLeaves {
    act: RootAct,
    envelope: Envelope,
    kept: JournalTreeHead,
    tree: Frontier,
    in_force: GovernanceInForce,
}

impl VouchedLeaves {
    /// Starts before the first leaf. `known` is the governance that the process has proven. Returns `None` unless
    /// `event` is an act of the root that replaces parties.
    pub fn new(event: &Event, known: &GovernanceInForce) -> Option<VouchedLeaves> {
        let Event::RootActed { act, envelope, .. } = event else {
            return None;
        };
        Some(VouchedLeaves {
            kept: act.replacement()?.kept,
            act: RootAct::clone(act),
            envelope: envelope.clone(),
            tree: Frontier::new(),
            in_force: known.clone(),
        })
    }

    /// The roster that the act puts into force.
    pub fn roster_epoch(&self) -> RosterEpoch {
        self.act.roster.roster_epoch
    }

    /// The roster after the leaves so far. It is unproven.
    pub fn roster(&self) -> &Roster {
        &self.in_force.roster
    }

    /// The position of the next leaf.
    pub fn size(&self) -> u64 {
        self.tree.size()
    }

    /// Takes the next leaf. Returns `None` while kept leaves are missing. After the last leaf, returns
    /// the process's governance, updated with every change in these leaves that must be applied in order.
    ///
    /// # Errors
    /// [`NotApplied`] if the root in force has not signed these leaves, or if they contain a recovery that the process
    /// has not applied yet.
    pub fn take(&mut self, leaf: &[u8]) -> Result<Option<GovernanceInForce>, NotApplied> {
        let position = self.size();
        if let Some(event) = Event::from_canonical(leaf).ok().filter(GovernanceInForce::needs_order) {
            if event.recovery().is_some() && !self.in_force.has_applied(&event, position) {
                return Err(NotApplied::OutOfOrder);
            }
            self.in_force.apply(&event, position)?;
        }
        self.tree.append(leaf_hash(leaf), &mut Vec::new());
        if self.size() < self.kept.size {
            return Ok(None);
        }
        if self.tree.root() != self.kept.root {
            return Err(NotApplied::NotByTheRoot);
        }
        self.in_force.check_root_act(&self.act, &self.envelope)?;
        Ok(Some(self.in_force.clone()))
    }
}
