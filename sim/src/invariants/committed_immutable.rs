//! `committed_immutable`: the entry applied at an index and the leaf written at a position are the same on
//! every node, for ever. This is *state machine safety* (Raft §5.4, `StateMachineSafety` in TLA+).
//!
//! The check reads the disks, so it includes nodes that have crashed since. An entry counts from the moment a
//! node stored it as applied, and a leaf from the moment a node wrote it.

use super::Invariant;
use crate::history::{History, contradiction};

pub(super) const INVARIANT: Invariant = Invariant {
    id: "committed_immutable",
    statement: "an applied entry and a written leaf are the same on every node and never change",
    reason: "Raft 5.4",
    check,
};

fn check(history: &History) -> Result<(), String> {
    if let Some((index, values)) = contradiction(&history.entries) {
        return Err(format!("nodes applied different entries at index {index}: {values:?}"));
    }
    match contradiction(&history.leaves) {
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
        let mut history = History::default();
        for node in 1..=3 {
            History::observe(&mut history.entries, 7, (2, Digest::of(b"a")), node);
            History::observe(&mut history.leaves, 0, Digest::of(b"leaf"), node);
        }
        assert_eq!(check(&history), Ok(()));
        let mut other_term = history.clone();
        History::observe(&mut other_term.entries, 7, (3, Digest::of(b"a")), 1);
        assert!(check(&other_term).is_err());
        History::observe(&mut history.leaves, 0, Digest::of(b"other"), 3);
        assert!(check(&history).is_err());
    }
}
