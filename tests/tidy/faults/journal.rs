//! Faults of the journal and its nodes, with the tests that cover them.

use super::Case;

pub(super) const JOURNAL: [Case; 13] = [
    (
        "a stored vote is counted again",
        &[
            ("two candidates stand at once", "one_leader_per_term_after_split_votes"),
            ("the invariant detects a second vote in one term", "rejects_a_second_vote_in_one_term"),
        ],
    ),
    (
        "a candidate disturbs the cluster for ever",
        &[("a candidate that was isolated for a minute returns", "an_isolated_candidate_rejoins")],
    ),
    (
        "a snapshot replaces a conflicting log",
        &[
            ("a node installs a snapshot after a long absence", "a_snapshot_is_installed"),
            ("the invariant detects a rewound log", "rejects_an_applied_index_that_goes_back"),
        ],
    ),
    (
        "a node answers before its disk has the data",
        &[
            ("all nodes lose unsynced data at once", "all_nodes_lose_unsynced_pages_at_once"),
            ("a node loses power after its vote", "a_voter_loses_power"),
            (
                "the kernel has synced before every acknowledgement",
                "the_kernel_has_synced_before_every_acknowledgement",
            ),
        ],
    ),
    (
        "index and data are saved separately",
        &[
            ("the state root is right at every boundary", "a_state_root_follows_every_boundary"),
            (
                "replay leads to the recorded state root",
                "a_state_root_after_a_step_in_its_entry_equals_the_replayed_state",
            ),
        ],
    ),
    (
        "a disk goes back in time",
        &[
            ("the node does not vote", "a_rolled_back_disk_does_not_vote"),
            ("the node returns as a learner", "a_disk_that_went_back_in_time_comes_back_as_a_learner"),
            ("real processes", "a_node_whose_disk_went_back_in_time_refuses_and_the_others_go_on"),
        ],
    ),
    (
        "a node with an empty disk uses its old id",
        &[
            ("the node does not vote", "a_wiped_disk_does_not_vote"),
            ("the node returns as a learner", "a_wiped_node_comes_back_only_by_rejoin_and_promote"),
            (
                "the node does not repeat earlier votes after its return",
                "rejects_a_returned_node_that_votes_below_its_last_leader",
            ),
            (
                "a leader that joined meanwhile accepts the node",
                "a_node_comes_back_to_a_leader_that_it_has_never_heard_of",
            ),
        ],
    ),
    (
        "the roster changes during a partition",
        &[
            ("the leader is cut off", "a_roster_change_in_a_partition_loses_nothing"),
            ("the roster changes among all other faults", "the_roster_changes_under_random_faults"),
            (
                "a leader invents a membership",
                "a_membership_that_is_not_the_roster_is_cut_off_and_what_stands_before_it_is_taken",
            ),
        ],
    ),
    (
        "one log leads to two states",
        &[
            ("replay is deterministic", "the_same_entries_give_the_same_state_and_leaves"),
            ("the invariant detects two different states", "rejects_different_states_after_the_same_entry"),
        ],
    ),
    (
        "a deposed leader reports a scope as free",
        &[
            ("a deposed leader is asked repeatedly", "a_deposed_leader_never_answers_free"),
            ("an isolated leader has no read point", "an_isolated_leader_has_no_read_point_and_commits_nothing"),
        ],
    ),
    (
        "a capability is spent twice",
        &[
            ("leaders are killed", "leaders_are_killed"),
            ("the capability is submitted again much later", "a_capability_stays_spent_however_late_it_comes_again"),
        ],
    ),
    (
        "a change of leader extends an expiry",
        &[
            ("no record lives longer under a new leader", "a_change_of_leader_does_not_extend_a_lifetime"),
            ("leaders are killed before a decision expires", "a_new_leader_does_not_extend_a_decision"),
        ],
    ),
    (
        "the simulator hides faults",
        &[
            ("one seed gives one trace", "equal_seeds_give_equal_traces"),
            ("every invariant detects a planted fault", "every_invariant_has_a_planted_fault"),
        ],
    ),
];
