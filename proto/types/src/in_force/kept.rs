//! Lets a process outside the cluster follow the journal through a recovery, by reading all leaves from the genesis on.
//!
//! ```text
//!   genesis ─▶ leaf 0, leaf 1, … ─▶ RootActed with a recovery ─▶ governance of the new history
//!                    └─ Merkle root ─ must be the one that the root has signed in the act
//! ```
//!
//! Receipts cannot do this job. No receipt of the earlier history can prove a leaf of the new one, and a witness signs
//! in the new history only after it has itself followed the recovery. But the act states the Merkle root of all leaves
//! that it keeps from the backup. So the offline root's signature proves these leaves, and none can be left out.
//!
//! The result is valid only if the act itself is in the journal. The caller must check that with a
//! receipt under the policy of the new history.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use super::{GovernanceInForce, NotApplied, RootInForce};
use crate::bytes::PublicKey;
use crate::codec::Canonical;
use crate::event::Event;
use crate::ids::LatchNumber;
use crate::merkle::leaf_hash;
use crate::records::{JournalRecovery, RootAct};
use crate::sign::Envelope;
use crate::tree::Frontier;

/// How the journal's present history began.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct HistoryStart {
    /// The recovery. Its lists of lost acts, subjects and keys are left out.
    #[n(0)]
    pub recovery: JournalRecovery,
    /// Key of the sentinel to whose outbox the recovery refers.
    #[n(1)]
    pub sentinel: PublicKey,
    /// One entry for each recovery so far. It maps the last latch before the recovery to the number after which the
    /// numbering of latches continues.
    #[n(2)]
    pub latch_gaps: BTreeMap<LatchNumber, LatchNumber>,
}

impl HistoryStart {
    /// Position of the act that began the history. The leaves before it are those of the earlier
    /// history.
    pub fn position(&self) -> u64 {
        self.recovery.kept.size
    }

    /// Returns the highest number up to which the caller misses no latch, given that it has all latches up to `known`.
    /// Latches are numbered without gaps, except at a recovery. So the result is `known`, unless a recovery has skipped
    /// the numbers directly after it.
    pub fn latches_through(&self, known: LatchNumber) -> LatchNumber {
        let mut through = known;
        while let Some(next) = self.latch_gaps.get(&through).filter(|it| **it > through) {
            through = *next;
        }
        through
    }
}

/// A new history that was found in the leaves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewHistory {
    /// How it began.
    pub start: HistoryStart,
    /// The governance after the act that began it.
    pub in_force: GovernanceInForce,
}

/// All leaves of a journal from the genesis on. They are not proven until an act of the root names
/// their Merkle root.
#[derive(Debug, Clone)]
pub struct KeptLeaves {
    tree: Frontier,
    /// The governance that follows from these leaves.
    in_force: GovernanceInForce,
    last_latch: LatchNumber,
    latch_gaps: BTreeMap<LatchNumber, LatchNumber>,
    /// The state of the offline root that this process has proven. Newer acts in the leaves must continue from this
    /// state.
    known_root: RootInForce,
    /// The higher of the autonomy epoch and the quorum's key epoch that this process has proven. The `last_number` of a
    /// new recovery must not be lower.
    known_epoch: u64,
}

impl KeptLeaves {
    /// Starts before the first leaf, with the governance of the genesis. `known` is the governance that this process
    /// has proven before.
    pub fn new(genesis: GovernanceInForce, known: &GovernanceInForce) -> KeptLeaves {
        KeptLeaves {
            tree: Frontier::new(),
            in_force: genesis,
            last_latch: LatchNumber(0),
            latch_gaps: BTreeMap::new(),
            known_root: known.root_in_force(),
            known_epoch: known.autonomy_epoch.0.max(known.last_key_epoch.0),
        }
    }

    /// Number of leaves so far. The next leaf has this position.
    pub fn size(&self) -> u64 {
        self.tree.size()
    }

    /// Takes the next leaf. Returns the new history if the leaf begins one.
    ///
    /// # Errors
    /// [`NotApplied`] if a leaf was changed or left out, or if an act of the root does not continue the state that
    /// this process has proven. The caller must then discard all these leaves.
    pub fn take(&mut self, leaf: &[u8]) -> Result<Option<Box<NewHistory>>, NotApplied> {
        // A leaf that does not decode may come from a later build. It changes no governance here, but is added to the
        // tree.
        let event = Event::from_canonical(leaf).ok();
        let mut new_history = None;
        if let Some(Event::RedLatched { receipt, .. }) = &event {
            self.last_latch = self.last_latch.max(receipt.latch_epoch);
        }
        if let Some(acted @ Event::RootActed { act, envelope, .. }) = &event {
            self.follow_root(act, envelope)?;
            self.in_force.apply(acted, self.size())?;
            if let Some(recovery) = &act.recovery {
                new_history = Some(Box::new(self.begin_history(act, recovery)));
            }
        } else if let Some(event) = &event {
            self.in_force.apply(event, self.size())?;
        }
        self.tree.append(leaf_hash(leaf), &mut Vec::new());
        Ok(new_history)
    }

    /// Checks that a recovery keeps exactly the leaves read so far. Then checks that the act continues `known_root`,
    /// and advances `known_root` past it. That second step is skipped for an act that this process has proven already.
    fn follow_root(&mut self, act: &RootAct, envelope: &Envelope) -> Result<(), NotApplied> {
        let recovery = act.recovery.as_ref();
        let tree_head = (self.size(), self.tree.root());
        let keeps_leaves_so_far = recovery.is_none_or(|recovery| (recovery.kept.size, recovery.kept.root) == tree_head);
        if !keeps_leaves_so_far {
            return Err(NotApplied::OutOfOrder);
        }
        if act.number <= self.known_root.acts {
            return Ok(());
        }
        if recovery.is_some_and(|it| it.last_number < self.known_epoch) {
            return Err(NotApplied::OutOfOrder);
        }
        self.known_root = self.known_root.follow(act, envelope)?;
        Ok(())
    }

    /// Records the gap that the recovery leaves in the latch numbers, and returns the history that it begins.
    fn begin_history(&mut self, act: &RootAct, recovery: &JournalRecovery) -> NewHistory {
        let last_number = LatchNumber(recovery.last_number);
        self.latch_gaps.insert(self.last_latch, last_number);
        self.last_latch = last_number;
        NewHistory {
            start: HistoryStart {
                recovery: JournalRecovery {
                    earlier_acts: Vec::new(),
                    subjects: Vec::new(),
                    revoked_keys: Vec::new(),
                    ..recovery.clone()
                },
                sentinel: act.roster.sentinel.key,
                latch_gaps: self.latch_gaps.clone(),
            },
            in_force: self.in_force.clone(),
        }
    }
}
