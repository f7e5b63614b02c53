//! `acked_never_lost`: if a command was acknowledged to a client, its leaf stays in every node's journal.
//!
//! The check needs a settled run, because a node that is behind may lack the leaf for a time. If the answer
//! named a position, the leaf must be there.

use super::Invariant;
use crate::observations::{Fact, RunObservations, Step};
use crate::oracle::{Acknowledged, Promised};

pub(super) const INVARIANT: Invariant = Invariant {
    id: "acked_never_lost",
    statement: "every acknowledged freeze, withdrawal, COMMIT and RED stays in every node's journal",
    reason: "an acknowledgement promises durability",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    if observed.final_journals.is_empty() {
        return Ok(());
    }
    for promise in &observed.promises.acknowledged {
        let position =
            find_promised_leaf(observed, promise).ok_or_else(|| format!("{:?} is in no journal", promise.what))?;
        let leaf = observed.leaves.get(&position).and_then(|shown| shown.keys().next());
        let node_without_leaf = observed.final_journals.iter().find(|(_, settled)| {
            let at = usize::try_from(position).unwrap_or(usize::MAX);
            settled.leaves.get(at) != leaf
        });
        if let Some((node, _)) = node_without_leaf {
            return Err(format!("node {node} lacks {:?} at {position}", promise.what));
        }
    }
    Ok(())
}

/// The position of the leaf that records an acknowledged command. `None` if there is no such leaf, or if it is not at
/// the position that the answer named.
fn find_promised_leaf(observed: &RunObservations, promise: &Acknowledged) -> Option<u64> {
    let fulfils_promise = |fact: &Fact| match (&promise.what, fact) {
        (Promised::Frozen(key, digest), Fact::Frozen { event, intent, .. })
        | (Promised::Withdrawn(key, digest), Fact::Withdrawn { event, intent }) => (key, digest) == (event, intent),
        (Promised::Committed(id), Fact::Positive { step: Step::Committed, transaction, .. }) => {
            Some(*id) == *transaction
        }
        (Promised::Latched(digest), Fact::Latched { record, .. }) => digest == record,
        _ => false,
    };
    match promise.position {
        Some(position) => observed.facts.get(&position).is_some_and(fulfils_promise).then_some(position),
        None => observed.facts.iter().find(|(_, fact)| fulfils_promise(fact)).map(|(position, _)| *position),
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::{Digest, EventId, IntentDigest};

    use super::*;
    use crate::observations::FinalJournal;

    fn observed(position: Option<u64>) -> RunObservations {
        let (event, intent) = (EventId(Digest::of(b"e")), IntentDigest(Digest::of(b"i")));
        let mut observed = RunObservations::default();
        observed.promises.acknowledge(1, Promised::Frozen(event, intent), position);
        let frozen = Fact::Frozen { event, intent, scopes: Default::default() };
        observed.facts.insert(1, frozen);
        let leaves = vec![Digest::of(b"0"), Digest::of(b"1")];
        for (position, leaf) in (0..).zip(&leaves) {
            RunObservations::observe(&mut observed.leaves, position, *leaf, 1);
        }
        for node in 1..=3 {
            let settled = FinalJournal { leaves: leaves.clone(), state: Digest::ZERO };
            observed.final_journals.insert(node, settled);
        }
        observed
    }

    #[test]
    fn accepts_a_leaf_that_every_node_has() {
        assert_eq!(check(&observed(None)), Ok(()));
        assert_eq!(check(&observed(Some(1))), Ok(()));
    }

    #[test]
    fn rejects_a_lost_or_moved_leaf() {
        assert!(check(&observed(Some(0))).is_err(), "another position");
        let mut one_node = observed(None);
        one_node.final_journals.get_mut(&2).expect("node 2").leaves.truncate(1);
        assert!(check(&one_node).is_err(), "one node lacks it");
        let mut nowhere = observed(None);
        nowhere.facts.clear();
        assert!(check(&nowhere).is_err(), "no node has it");
    }
}
