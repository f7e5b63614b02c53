//! `leader_completeness`: the winner of an election holds every entry that any node has applied before (Raft
//! §5.4.1, `LeaderCompleteness` in TLA+).
//!
//! An applied entry was committed in an earlier term. Entries before the start of the winner's log are not
//! checked, because its snapshot holds them.

use super::Invariant;
use crate::observations::{Elected, RunObservations};

pub(super) const INVARIANT: Invariant = Invariant {
    id: "leader_completeness",
    statement: "a new leader's log holds every entry that was applied before its election",
    reason: "Raft 5.4.1",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    for (term, elected) in &observed.elected {
        let Elected { node, from, log, applied } = elected;
        let missing = observed.entries.range(*from..).find(|(index, entries)| {
            let in_log = log.get(*index);
            *index <= applied && !in_log.is_some_and(|it| entries.contains_key(it))
        });
        if let Some((index, entries)) = missing {
            let in_log = log.get(index).map_or("no entry".to_owned(), |it| format!("{it:?}"));
            return Err(format!(
                "node {node} leads term {term} and has {in_log} at index {index}, but {entries:?} was applied there"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;

    use super::*;

    fn verdict(from: u64, log: &[(u64, &str)]) -> Result<(), String> {
        let entry = |word: &str| (1, Digest::of(word.as_bytes()));
        let mut observed = RunObservations::default();
        for (index, word) in [(1, "a"), (2, "b"), (3, "later")] {
            RunObservations::observe(&mut observed.entries, index, entry(word), 1);
        }
        let elected =
            Elected { node: 2, from, log: log.iter().map(|(at, word)| (*at, entry(word))).collect(), applied: 2 };
        observed.elected.insert(2, elected);
        check(&observed)
    }

    #[test]
    fn rejects_a_leader_without_an_applied_entry() {
        assert_eq!(verdict(1, &[(1, "a"), (2, "b")]), Ok(()));
        assert_eq!(verdict(2, &[(2, "b"), (3, "own")]), Ok(()));
        assert_eq!(verdict(3, &[]), Ok(()), "a snapshot holds them");
        assert!(verdict(1, &[(1, "a")]).is_err());
        assert!(verdict(1, &[(1, "a"), (2, "other")]).is_err());
    }
}
