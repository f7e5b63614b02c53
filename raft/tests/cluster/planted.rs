//! The planted faults that the cluster tests find. Each test that plants one stands beside the test
//! that it checks. `docs/internals/mutants.md` lists these faults.

use redlatch_raft::planted::Bug;

/// A fault, its description, and the test that fails if the fault is planted.
const FOUND_HERE: [(Bug, &str, &str); 5] = [
    (
        Bug::PromisesUnsynced,
        "a node answers, commits and applies without waiting for its own fsync",
        "an_acknowledged_entry_is_synced_if_the_leader_is_slow",
    ),
    (
        Bug::AnyHistoryJoins,
        "a node accepts calls and answers of another history of the journal",
        "a_node_of_the_old_history_changes_no_term_and_ends",
    ),
    (
        Bug::RestoredUnconfirmed,
        "a restored disk takes part before every other voter has confirmed it",
        "hosts_that_are_restored_twice_begin_no_second_log",
    ),
    (
        Bug::HalfRestoredOpens,
        "a node opens a store whose restore was interrupted",
        "only_the_mark_of_a_restore_keeps_a_node_from_an_incomplete_store",
    ),
    (
        Bug::MovedUnread,
        "a node deletes old leaves from its store without reading their files",
        "a_damaged_file_never_replaces_the_leaves_in_the_store",
    ),
];

#[test]
fn the_document_lists_the_faults_that_cluster_tests_find() {
    let document = include_str!("../../../docs/internals/mutants.md");
    for (bug, what, test) in FOUND_HERE {
        let row = format!("| {what} (`{}`) | `{test}` |\n", bug.name());
        assert!(document.contains(&row), "docs/internals/mutants.md lacks:\n{row}");
    }
}
