//! Tests of the peer table and of the judgement of `Hello`.

use super::*;
use proptest::prelude::*;

fn vote(term: u64, node: u64) -> StoredVote {
    StoredVote { term, node: Some(node), committed: false }
}

fn committed_vote(term: u64, node: u64) -> StoredVote {
    StoredVote { term, node: Some(node), committed: true }
}

fn log(term: u64, index: u64) -> Option<LogPosition> {
    Some(LogPosition { term, index })
}

fn row(incarnation: u64, vote: StoredVote, log: Option<LogPosition>) -> PeerRow {
    PeerRow { node: 2, incarnation, vote, log }
}

fn voters() -> BTreeSet<u64> {
    BTreeSet::from([1, 2, 3])
}

/// Node 2 starts with `disk`, and peer 1 remembers `row` of it.
fn judge(disk: DiskState, row: Option<PeerRow>) -> HelloVerdict {
    let mut table = PeerTable::default();
    if let Some(row) = row {
        table.merge_row(&row);
    }
    judge_hello(2, &disk, &BTreeMap::from([(1, table)]), &voters())
}

fn assert_rolled_back(disk: DiskState, row: PeerRow) {
    assert_eq!(judge(disk, Some(row)), HelloVerdict::RolledBack { peer: 1, row });
}

#[test]
fn a_disk_that_went_back_in_time_does_not_vote() {
    let disk = DiskState { incarnation: 5, vote: committed_vote(7, 1), last_log: log(7, 200) };
    // Entries 201 to 230 were acknowledged under the same leader.
    assert_rolled_back(disk, row(4, committed_vote(7, 1), log(7, 230)));
    // A vote of a later term was given and forgotten.
    assert_rolled_back(disk, row(4, vote(8, 3), None));
    // The same term with another candidate would be a second vote.
    let undecided = DiskState { vote: vote(7, 1), ..disk };
    assert_rolled_back(undecided, row(4, vote(7, 3), None));
    assert_rolled_back(undecided, row(4, committed_vote(7, 3), None));
    // A boot was forgotten, although vote and log are the same.
    assert_rolled_back(disk, row(5, committed_vote(7, 1), log(7, 200)));
    assert_rolled_back(disk, row(6, committed_vote(7, 1), log(7, 200)));
}

#[test]
fn a_wiped_disk_under_a_known_id_does_not_vote() {
    let wiped = DiskState { incarnation: 1, ..DiskState::default() };
    assert_rolled_back(wiped, row(1, vote(1, 1), None));
    assert_rolled_back(wiped, row(3, committed_vote(7, 1), log(7, 230)));
    // An empty disk with an id that no peer knows is a new node.
    assert_eq!(judge(wiped, None), HelloVerdict::Start);
}

#[test]
fn less_log_under_a_higher_vote_is_a_truncation() {
    let disk = DiskState { incarnation: 5, vote: committed_vote(8, 3), last_log: log(7, 180) };
    assert_eq!(judge(disk, Some(row(4, committed_vote(7, 1), log(7, 230)))), HelloVerdict::Start);
    // Within a term the majority's leader overrides an own vote for another candidate.
    assert_eq!(judge(disk, Some(row(4, vote(8, 1), None))), HelloVerdict::Start);
}

#[test]
fn a_crash_between_truncate_and_append_is_no_rollback() {
    // The node has followed the new leader 3 and stored its vote. The conflicting end of the log is
    // cut, and the leader's entries are not there yet. Peers remember what was acknowledged under
    // the vote: the common prefix, and never the end.
    let disk = DiskState { incarnation: 5, vote: committed_vote(8, 3), last_log: log(6, 180) };
    assert_eq!(judge(disk, Some(row(4, committed_vote(8, 3), log(6, 180)))), HelloVerdict::Start);
    assert_eq!(judge(disk, Some(row(4, committed_vote(8, 3), None))), HelloVerdict::Start);
}

#[test]
fn starts_only_after_a_majority_has_answered() {
    let disk = DiskState { incarnation: 1, ..DiskState::default() };
    let verdict_after = |from: &[u64], voters: &[u64]| {
        let answers = from.iter().map(|peer| (*peer, PeerTable::default())).collect();
        judge_hello(2, &disk, &answers, &voters.iter().copied().collect())
    };
    assert_eq!(verdict_after(&[], &[1, 2, 3]), HelloVerdict::Wait);
    assert_eq!(verdict_after(&[3], &[1, 2, 3]), HelloVerdict::Start);
    assert_eq!(verdict_after(&[3], &[1, 2, 3, 4, 5]), HelloVerdict::Wait);
    assert_eq!(verdict_after(&[3, 5], &[1, 2, 3, 4, 5]), HelloVerdict::Start);
    // A node that is not a voter does not count, neither as peer nor as itself.
    assert_eq!(verdict_after(&[9], &[1, 2, 3]), HelloVerdict::Wait);
    assert_eq!(verdict_after(&[3], &[1, 3, 4]), HelloVerdict::Wait);
}

#[test]
fn a_single_peer_can_stop_a_rolled_back_node() {
    let disk = DiskState { incarnation: 2, vote: committed_vote(7, 1), last_log: log(7, 200) };
    let mut table = PeerTable::default();
    let remembered_row = row(1, committed_vote(7, 1), log(7, 201));
    table.merge_row(&remembered_row);
    let five_voters = BTreeSet::from([1, 2, 3, 4, 5]);
    assert_eq!(
        judge_hello(2, &disk, &BTreeMap::from([(4, table)]), &five_voters),
        HelloVerdict::RolledBack { peer: 4, row: remembered_row }
    );
}

#[test]
fn a_peer_table_keeps_the_highest_vote_and_log() {
    let mut table = PeerTable::default();
    assert!(table.merge_row(&row(3, committed_vote(7, 1), log(7, 230))));
    assert!(!table.merge_row(&row(3, committed_vote(7, 1), log(7, 230))));
    assert!(!table.merge_row(&row(2, committed_vote(7, 1), log(7, 100))));
    assert!(!table.merge_row(&row(3, vote(7, 2), log(9, 999))));
    assert!(table.merge_row(&row(4, committed_vote(7, 1), None)));
    assert_eq!(table.row(2), Some(&row(4, committed_vote(7, 1), log(7, 230))));
    // A higher vote replaces the log, even by a shorter one.
    assert!(table.merge_row(&row(4, committed_vote(8, 3), log(7, 180))));
    assert_eq!(table.row(2), Some(&row(4, committed_vote(8, 3), log(7, 180))));
}

fn any_row() -> impl Strategy<Value = PeerRow> {
    (
        0..4_u64,
        0..4_u64,
        0..4_u64,
        proptest::option::of(1..4_u64),
        any::<bool>(),
        proptest::option::of((0..4_u64, 0..9_u64)),
    )
        .prop_map(|(node, incarnation, term, candidate, committed, log)| PeerRow {
            node,
            incarnation,
            vote: StoredVote { term, node: candidate, committed },
            log: log.map(|(term, index)| LogPosition { term, index }),
        })
}

proptest! {
    #[test]
    fn a_merged_row_stops_every_disk_that_forgot_it(rows in proptest::collection::vec(any_row(), 1..8)) {
        let mut table = PeerTable::default();
        for row in &rows {
            table.merge_row(row);
        }
        prop_assert_eq!(PeerTable::from_bytes(&table.to_bytes()), Ok(table.clone()));
        let forgotten = DiskState { incarnation: u64::MAX, ..DiskState::default() };
        for row in rows {
            let is_remembered = row.vote != StoredVote::default() || row.log.is_some();
            let answers = BTreeMap::from([(9, table.clone())]);
            let verdict = judge_hello(row.node, &forgotten, &answers, &BTreeSet::from([9]));
            prop_assert!(!is_remembered || verdict != HelloVerdict::Start);
        }
    }

    #[test]
    fn accepts_only_canonical_tables(bytes in proptest::collection::vec(any::<u8>(), 0..160)) {
        if let Ok(table) = PeerTable::from_bytes(&bytes) {
            prop_assert_eq!(table.to_bytes(), bytes);
        }
    }
}
