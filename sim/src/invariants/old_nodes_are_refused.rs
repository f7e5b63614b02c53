//! `old_nodes_are_refused`: a node with the store of a lost history never gets past its start, because no node of
//! the next history answers it.

use super::Invariant;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "old_nodes_are_refused",
    statement: "no node runs with the store of an earlier history of the journal",
    reason: "its log and its votes would mix with those of the next history",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    match observed.outdated_nodes.first() {
        None => Ok(()),
        Some(node) => Err(format!("node {node} runs beside the others with the store of an earlier history")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_a_node_with_an_old_store() {
        let mut observed = RunObservations::default();
        assert_eq!(check(&observed), Ok(()));
        observed.outdated_nodes.insert(2);
        assert!(check(&observed).is_err());
    }
}
