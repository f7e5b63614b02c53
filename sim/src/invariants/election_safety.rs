//! `election_safety`: at most one node leads in a term (Raft §5.2 and §3.6.3, `ElectionSafety` in TLA+).
//!
//! A node is recorded as the leader of a term in two cases: it reports that it leads, or any disk stores a committed
//! vote for it. A node that still believes that it leads an *earlier* term is no contradiction.

use super::Invariant;
use crate::history::{History, contradiction};

pub(super) const INVARIANT: Invariant =
    Invariant { id: "election_safety", statement: "at most one node leads in a term", reason: "Raft 5.2", check };

fn check(history: &History) -> Result<(), String> {
    match contradiction(&history.leaders) {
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
        let mut history = History::default();
        for (term, leader, seen_by) in [(1, 1, 1), (1, 1, 2), (2, 3, 3)] {
            History::observe(&mut history.leaders, term, leader, seen_by);
        }
        assert_eq!(check(&history), Ok(()));
        History::observe(&mut history.leaders, 2, 1, 1);
        assert_eq!(check(&history), Err("term 2 has the leaders [1, 3]".into()));
    }
}
