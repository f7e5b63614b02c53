//! `election_safety`: at most one node leads in a term (Raft §5.2 and §3.6.3, `ElectionSafety` in TLA+).
//!
//! A node is recorded as the leader of a term in two cases: it reports that it leads, or any disk stores a committed
//! vote for it. A node that still believes that it leads an earlier term is no contradiction.

use super::Invariant;
use crate::observations::{RunObservations, contradiction};

pub(super) const INVARIANT: Invariant =
    Invariant { id: "election_safety", statement: "at most one node leads in a term", reason: "Raft 5.2", check };

fn check(observed: &RunObservations) -> Result<(), String> {
    match contradiction(&observed.leaders) {
        None => Ok(()),
        Some((term, leaders_seen)) => {
            let leaders: Vec<&u64> = leaders_seen.keys().collect();
            Err(format!("term {term} has the leaders {leaders:?}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_two_leaders_of_one_term() {
        let mut observed = RunObservations::default();
        for (term, leader, seen_by) in [(1, 1, 1), (1, 1, 2), (2, 3, 3)] {
            RunObservations::observe(&mut observed.leaders, term, leader, seen_by);
        }
        assert_eq!(check(&observed), Ok(()));
        RunObservations::observe(&mut observed.leaders, 2, 1, 1);
        assert_eq!(check(&observed), Err("term 2 has the leaders [1, 3]".into()));
    }
}
