//! `state_roots_equal`: two nodes that have applied the same entry have the same state.
//!
//! The check compares a digest of the whole state after every single entry, also when a node applies entries
//! again at its start. If a state depends on anything but the log, the check names the first entry after which
//! the states differ.

use super::Invariant;
use crate::observations::{RunObservations, contradiction};

pub(super) const INVARIANT: Invariant = Invariant {
    id: "state_roots_equal",
    statement: "after the same entry every node has the same state",
    reason: "the state depends on the log alone",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    if let Some((index, states)) = contradiction(&observed.states) {
        return Err(format!("after entry {index} nodes have different states: {states:?}"));
    }
    let mut settled = observed.final_journals.iter();
    let Some((first, first_settled)) = settled.next() else {
        return Ok(());
    };
    match settled.find(|(_, other)| other.state != first_settled.state) {
        None => Ok(()),
        Some((node, _)) => Err(format!("in the settled run, nodes {first} and {node} have different states")),
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;

    use super::*;
    use crate::observations::FinalJournal;

    #[test]
    fn rejects_different_states_after_the_same_entry() {
        let mut observed = RunObservations::default();
        for (index, node) in [(5, 1), (5, 2), (6, 1)] {
            RunObservations::observe(&mut observed.states, index, Digest::of(&[5]), node);
        }
        assert_eq!(check(&observed), Ok(()));
        RunObservations::observe(&mut observed.states, 6, Digest::of(&[6]), 3);
        assert!(check(&observed).is_err());
    }

    #[test]
    fn rejects_settled_nodes_with_different_states() {
        let mut observed = RunObservations::default();
        for (node, state) in [(1, b"a"), (2, b"a"), (3, b"b")] {
            assert_eq!(check(&observed), Ok(()));
            let settled = FinalJournal { leaves: vec![], state: Digest::of(state) };
            observed.final_journals.insert(node, settled);
        }
        assert!(check(&observed).is_err());
    }
}
