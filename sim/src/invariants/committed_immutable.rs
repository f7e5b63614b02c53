//! `committed_immutable`: the entry applied at an index and the leaf written at a position are the same on
//! every node, for ever. See Raft §5.4, and `StateMachineSafety` in TLA+.
//!
//! The check reads the disks, so it includes nodes that have crashed since. An entry counts from the moment a
//! node stored it as applied, and a leaf from the moment a node wrote it.

use super::Invariant;
use crate::observations::{RunObservations, contradiction};

pub(super) const INVARIANT: Invariant = Invariant {
    id: "committed_immutable",
    statement: "an applied entry and a written leaf are the same on every node and never change",
    reason: "Raft 5.4",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    if let Some((index, values)) = contradiction(&observed.entries) {
        return Err(format!("nodes applied different entries at index {index}: {values:?}"));
    }
    match contradiction(&observed.leaves) {
        None => Ok(()),
        Some((position, values)) => Err(format!("nodes wrote different leaves at position {position}: {values:?}")),
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;

    use super::*;

    #[test]
    fn rejects_a_node_with_a_different_entry() {
        let mut observed = RunObservations::default();
        for node in 1..=3 {
            RunObservations::observe(&mut observed.entries, 7, (2, Digest::of(b"a")), node);
            RunObservations::observe(&mut observed.leaves, 0, Digest::of(b"leaf"), node);
        }
        assert_eq!(check(&observed), Ok(()));
        let mut other_term = observed.clone();
        RunObservations::observe(&mut other_term.entries, 7, (3, Digest::of(b"a")), 1);
        assert!(check(&other_term).is_err());
        RunObservations::observe(&mut observed.leaves, 0, Digest::of(b"other"), 3);
        assert!(check(&observed).is_err());
    }
}
