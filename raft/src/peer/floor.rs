//! Computes the vote and the boot number with which a node returns after its disk has lost data. Both are above
//! everything that the node may have used before, as far as the peers' tables show it. `tasks/hello.rs` calls this.

use crate::peer::peers::{PeerTable, StoredVote};

/// Vote and incarnation for a node that comes back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PromiseFloor {
    /// A vote for no candidate, in a term above the terms of all rows.
    pub(crate) vote: StoredVote,
    /// Above every remembered boot of this node.
    pub(crate) incarnation: u64,
}

/// Returns a floor above the votes of all nodes in `tables`, and above the incarnations of this node there.
pub(crate) fn floor<'a>(own_id: u64, tables: impl Iterator<Item = &'a PeerTable>) -> PromiseFloor {
    let mut term = 0;
    let mut incarnation = 0;
    for row in tables.flat_map(PeerTable::rows) {
        term = term.max(row.vote.term);
        if row.node == own_id {
            incarnation = incarnation.max(row.incarnation);
        }
    }
    PromiseFloor {
        vote: StoredVote { term: term.saturating_add(1), node: None, committed: false },
        incarnation: incarnation.saturating_add(1),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::peers::{LogPosition, PeerRow};

    fn row(node: u64, incarnation: u64, term: u64) -> PeerRow {
        PeerRow {
            node,
            incarnation,
            vote: StoredVote { term, node: Some(node), committed: true },
            log: Some(LogPosition { term, index: 5 }),
        }
    }

    #[test]
    fn the_floor_exceeds_every_remembered_vote_and_boot() {
        let mut one = PeerTable::default();
        one.merge_row(&row(2, 7, 4));
        one.merge_row(&row(1, 90, 9));
        let mut other = PeerTable::default();
        other.merge_row(&row(2, 3, 6));
        let floor = floor(2, [&one, &other].into_iter());
        assert_eq!(floor.incarnation, 8);
        assert_eq!((floor.vote.term, floor.vote.node), (10, None));
        // No peer remembers anything above the floor.
        let disk = crate::peer::peers::DiskState { incarnation: floor.incarnation, vote: floor.vote, last_log: None };
        assert!(!one.rows().chain(other.rows()).any(|row| row.is_above(&disk)));
    }
}
