//! `history_never_forks`: after the loss of the journal, all nodes begin its next history with the same state and
//! with the leaves that the root key has signed. After that, no witness signs a new tree head of the lost history.
//!
//! Three of four witnesses must sign a tree head before anything is permitted.

use super::Invariant;
use crate::observations::{RunObservations, contradiction};

pub(super) const INVARIANT: Invariant = Invariant {
    id: "history_never_forks",
    statement: "all nodes begin a history with the leaves that the root signed, and then no witness signs a new head of an earlier one",
    reason: "two histories could permit what the other one stops",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    if let Some((number, states)) = contradiction(&observed.beginnings) {
        return Err(format!("nodes begin history {number} with different states: {states:?}"));
    }
    if observed.kept_heads.len() > 1 {
        return Err(format!("the root has signed other leaves than the history keeps: {:?}", observed.kept_heads));
    }
    match observed.outdated_heads.first() {
        None => Ok(()),
        Some((witness, size)) => Err(format!("{witness} has signed a head of size {size} of an earlier history")),
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;
    use redlatch_types::checkpoint::{Checkpoint, DeploymentStage, Origin};
    use redlatch_types::limits::LATEST_LEVEL;

    use super::*;
    use crate::organism::{Organism, PERSON};
    use crate::seed::Seed;

    #[test]
    fn rejects_nodes_that_begin_with_different_states() {
        let mut observed = RunObservations::default();
        for (node, state, is_sound) in [(1, "one", true), (2, "one", true), (3, "other", false)] {
            let state = Digest::of(state.as_bytes());
            RunObservations::observe(&mut observed.beginnings, 1, state, node);
            assert_eq!(check(&observed).is_ok(), is_sound, "node {node}");
        }
    }

    #[test]
    fn rejects_other_leaves_than_the_root_signed() {
        let head = |root: &str| (4, Digest::of(root.as_bytes()));
        let mut observed = RunObservations::default();
        observed.kept_heads.extend([head("one"), head("one")]);
        assert_eq!(check(&observed), Ok(()));
        observed.kept_heads.insert(head("other"));
        assert!(check(&observed).is_err());
    }

    #[test]
    fn rejects_a_new_head_of_the_lost_history() {
        let organism = Organism::new(Seed(1), 3, &[PERSON], LATEST_LEVEL, 1_000).id();
        let head = |history, size| Checkpoint {
            origin: Origin { stage: DeploymentStage::Development, organism, history },
            size,
            root: Digest::ZERO,
        };
        let mut lost = RunObservations::default();
        lost.witness(&head(0, 7), "va");
        let mut observed = RunObservations::after(lost, &[]);
        // The store still has the last head of the lost history.
        observed.witness(&head(0, 7), "va");
        observed.witness(&head(1, 4), "va");
        assert_eq!(check(&observed), Ok(()));
        observed.witness(&head(0, 8), "va");
        assert!(check(&observed).is_err());
    }
}
