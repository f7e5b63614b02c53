//! The leaves that a follower has read past, but has not proven or applied yet, usually because witnesses have not
//! cosigned them. The follower retries these leaves before each read.
//!
//! The number of deferred leaves is bounded, but the bound does not stop the follower. Leaves that do not fit are read
//! again once there is room. A leaf stays deferred until it is proven, or until reading begins again before it.

use std::collections::BTreeMap;

/// Most deferred leaves that are kept.
pub(super) const DEFERRED_MAX: usize = 1_024;

/// Whether later leaves depend on a deferred leaf.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DeferredKind {
    /// No later leaf depends on it. Only its proof is missing.
    Proof,
    /// It changes the governance in force, so later changes depend on it.
    Change,
}

#[derive(Debug)]
struct DeferredLeaf {
    leaf: Vec<u8>,
    kind: DeferredKind,
}

/// The deferred leaves, by position.
#[derive(Debug, Default)]
pub(super) struct DeferredLeaves {
    kept: BTreeMap<u64, DeferredLeaf>,
    /// Position of the first leaf that did not fit into `kept`.
    first_overflow: Option<u64>,
    /// Position of the first leaf that did not fit into `kept` and changes the governance in force.
    first_change_overflow: Option<u64>,
    /// The last leaf that could not be proven.
    last_failed: Option<u64>,
}

impl DeferredLeaves {
    /// Position of the first deferred leaf.
    pub(super) fn first(&self) -> Option<u64> {
        let kept = self.kept.keys().next().copied();
        kept.into_iter().chain(self.first_overflow).min()
    }

    /// Whether a change before this position is deferred. Then no later change can be applied.
    pub(super) fn blocks(&self, position: u64) -> bool {
        let is_change = |(_, leaf): (&u64, &DeferredLeaf)| leaf.kind == DeferredKind::Change;
        self.kept.range(..position).any(is_change) || self.first_change_overflow.is_some_and(|it| it < position)
    }

    /// Defers the leaf at this position.
    pub(super) fn add(&mut self, position: u64, leaf: Vec<u8>, kind: DeferredKind) {
        if self.kept.len() < DEFERRED_MAX || self.kept.contains_key(&position) {
            self.kept.insert(position, DeferredLeaf { leaf, kind });
            return;
        }
        // There is no room, so remember only the position from which to read again.
        let earliest = |known: Option<u64>| Some(known.map_or(position, |it| it.min(position)));
        self.first_overflow = earliest(self.first_overflow);
        if kind == DeferredKind::Change {
            self.first_change_overflow = earliest(self.first_change_overflow);
        }
    }

    /// Returns the deferred leaf at this position, if it is kept.
    pub(super) fn leaf(&self, position: u64) -> Option<&[u8]> {
        self.kept.get(&position).map(|it| it.leaf.as_slice())
    }

    /// Removes the leaf at this position, because it is proven.
    pub(super) fn remove(&mut self, position: u64) {
        self.kept.remove(&position);
    }

    /// Records that this leaf cannot be proven now. The next attempt begins with another leaf.
    pub(super) fn record_failure(&mut self, position: u64) {
        self.last_failed = Some(position);
    }

    /// Returns the positions of the kept leaves in the order in which to try them: first those after the last failure,
    /// and then the rest.
    pub(super) fn retry_order(&self) -> Vec<u64> {
        let is_after_failure = |position: &&u64| self.last_failed.is_none_or(|last_failed| **position > last_failed);
        let (later, earlier): (Vec<&u64>, Vec<&u64>) = self.kept.keys().partition(is_after_failure);
        later.into_iter().chain(earlier).copied().collect()
    }

    /// Forgets all leaves from `from` on, because reading begins again there.
    pub(super) fn forget_from(&mut self, from: u64) {
        self.kept.retain(|it, _| *it < from);
        self.first_overflow = self.first_overflow.filter(|it| *it < from);
        self.first_change_overflow = self.first_change_overflow.filter(|it| *it < from);
    }

    /// Returns where to read again, once there is room for the leaves that did not fit.
    pub(super) fn refill_from(&self) -> Option<u64> {
        self.first_overflow.filter(|_| self.kept.len() <= DEFERRED_MAX / 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn full() -> DeferredLeaves {
        let mut deferred = DeferredLeaves::default();
        for position in 0..DEFERRED_MAX as u64 {
            deferred.add(position, vec![1], DeferredKind::Proof);
        }
        deferred
    }

    #[test]
    fn a_deferred_change_blocks_only_later_changes() {
        let mut deferred = DeferredLeaves::default();
        deferred.add(3, vec![1], DeferredKind::Proof);
        assert!(!deferred.blocks(9));
        deferred.add(5, vec![1], DeferredKind::Change);
        assert!(!deferred.blocks(5));
        assert!(deferred.blocks(6));
        deferred.remove(5);
        assert!(!deferred.blocks(6));
        assert_eq!(deferred.first(), Some(3));
    }

    #[test]
    fn rereads_leaves_that_did_not_fit() {
        let mut deferred = full();
        let end = DEFERRED_MAX as u64;
        deferred.add(end, vec![1], DeferredKind::Proof);
        deferred.add(end + 1, vec![1], DeferredKind::Change);
        deferred.add(end + 2, vec![1], DeferredKind::Change);
        assert_eq!(deferred.retry_order().len(), DEFERRED_MAX, "it grows no further");
        assert!(!deferred.blocks(end + 1));
        assert!(deferred.blocks(end + 2));
        assert_eq!(deferred.refill_from(), None);
        for position in 0..end / 2 {
            deferred.remove(position);
        }
        assert_eq!(deferred.refill_from(), Some(end));
        for position in end / 2..end {
            deferred.remove(position);
        }
        assert_eq!(deferred.first(), Some(end), "a restart begins there");
        deferred.forget_from(end);
        assert_eq!(deferred.first(), None);
        assert!(!deferred.blocks(u64::MAX));
    }

    #[test]
    fn an_unprovable_leaf_does_not_delay_others() {
        let mut deferred = DeferredLeaves::default();
        for position in [2, 4, 6] {
            deferred.add(position, vec![1], DeferredKind::Proof);
        }
        deferred.record_failure(2);
        assert_eq!(deferred.retry_order(), [4, 6, 2]);
        deferred.record_failure(6);
        assert_eq!(deferred.retry_order(), [2, 4, 6]);
        deferred.forget_from(4);
        assert_eq!(deferred.retry_order(), [2]);
    }
}
