//! Every scenario on fixed seeds.

use crate::support::{printed, simulate};

pub(crate) fn passes(scenario: &str, seeds: &[u64]) {
    for seed in seeds {
        let output = simulate(&["--seed", &seed.to_string(), "--scenario", scenario]);
        assert!(output.status.success(), "{}", printed(&output));
    }
}

macro_rules! scenarios {
    ($($test:ident $name:literal [$($seed:literal),*];)*) => {
        /// Each scenario that is tested here, with its seeds.
        pub(crate) const TESTED: &[(&str, &[u64])] = &[$(($name, &[$($seed),*])),*];
        $(
            #[test]
            fn $test() {
                passes($name, &[$($seed),*]);
            }
        )*
    };
}

scenarios! {
    calm_runs_serve_all_clients "calm" [1, 2, 3];
    leaders_are_killed "leader_killed" [1, 2, 3];
    one_leader_per_term_after_split_votes "split_votes" [1, 2];
    all_nodes_lose_unsynced_pages_at_once
        "all_nodes_lose_unsynced_pages_at_once" [1, 2, 3];
    a_voter_loses_power "voter_loses_power" [1, 2];
    crash_between_truncate_and_append "crash_between_truncate_and_append" [1, 2, 3];
    a_failed_sync_ends_the_process "failed_sync" [1, 2];
    a_rolled_back_disk_does_not_vote "rolled_back_disk" [1, 2];
    a_wiped_disk_does_not_vote "wiped_disk" [1, 2];
    a_snapshot_is_installed "snapshot_install" [1];
    an_isolated_candidate_rejoins "partition_heal" [1, 2];
    a_returning_follower_deposes_no_leader "follower_returns" [1, 2];
    a_follower_catches_up_behind_a_narrow_link "narrow_link" [1];
    an_actuator_that_lags_completes_its_stops "actuator_lags" [1];
    a_node_that_reaches_the_parties_takes_over "leader_loses_parties" [1, 2];
    a_deposed_leader_never_answers_free "deposed_leader_status" [1, 2, 3];
    a_clock_steps "clock_step" [1, 2];
    the_whole_organism_decides_and_stops "organism" [1, 2];
    the_whole_organism_survives_faults_of_its_parties "organism_faults" [1, 2];
    broken_ballots_end_with_the_same_votes "ballots_broken_off" [1, 2, 3];
    a_rolled_back_verifier_does_not_vote "rolled_back_verifier" [1, 2];
    rolled_back_verifiers_do_not_vote "rolled_back_verifiers" [1, 2];
    a_rolled_back_sentinel_stops_everything "rolled_back_sentinel" [1, 2];
    a_rolling_upgrade_ends_at_the_latest_level "rolling_upgrade" [1];
    a_damaged_log_is_refused_and_its_node_returns "damaged_log" [1];
    a_quarantined_node_rejoins_while_landings_go_on "quarantine" [1];
    a_roster_change_in_a_partition_loses_nothing "roster_change_in_partition" [1, 2];
    a_removed_leader_hands_over "leader_is_replaced" [1, 2];
    the_history_outlives_every_node "every_node_is_replaced" [1, 2];
    an_admitted_node_replaces_a_dead_one "node_is_replaced" [1, 2];
    the_roster_changes_under_random_faults "roster_random" [1, 5024, 5030, 6066, 65103];
    a_leader_that_keeps_a_red_is_deposed "leader_keeps_a_red" [1, 2, 3];
    a_new_leader_latches_pending_reds_first "red_between_leaders" [1, 2, 3];
    a_leader_that_keeps_no_time_is_deposed "leader_keeps_no_time" [1, 2];
    a_leader_that_holds_time_back_is_deposed "leader_holds_time_back" [1, 2, 3];
    an_idle_organism_ticks_only_for_deadlines "idle" [1];
    leaders_are_not_deposed_in_a_storm "no_election_storm" [1, 2];
    followers_reject_forged_snapshots "leader_forges_snapshots" [1, 2];
    followers_reject_forged_memberships "leader_forges_memberships" [1, 2];
    a_second_history_stops_everything "leader_tells_two_histories" [1, 2];
    a_new_leader_does_not_extend_a_decision "life_across_leaders" [1, 2];
    the_journal_refuses_a_hostile_coordinator "hostile_coordinator" [1, 2];
    a_gate_obeys_every_stop "gate_under_stops" [1, 2, 3, 4];
    no_late_push_lands_after_a_failure_is_reported "late_pushes" [1, 2, 3, 4];
    no_call_starts_twice "calls" [1, 2, 3, 4];
    two_agents_refund_an_order_once "repeated_calls" [1, 2];
    persons_decide_although_they_disagree "persons_disagree" [1, 2];
    scopes_and_owners_bind_approvals "owners" [1];
    missions_end_although_nodes_fail "missions" [1, 2];
    a_mission_continues_after_each_leader "mission_across_leaders" [1];
    a_check_survives_its_runner_and_the_leader "checks" [1, 2];
    requests_end_as_their_changes_deserve "queue" [1];
    requests_land_once_under_faults "queue_faults" [1, 2];
    a_removal_stays_and_stacks_land "queue_stacks" [1, 2];
    an_approval_survives_a_dead_gate_and_a_new_agent "queue_approvals" [1];
    work_lands_once_although_each_party_dies_in_each_phase "runs" [1];
    tiers_and_releases_need_evidence_under_each_leader "evidence" [1, 2];
    a_stop_covers_every_workload "all_workloads" [1, 2];
    brains_lose_no_write_and_no_snapshot "brain" [1, 2];
    revocations_survive_each_other "leavers" [1, 2];
    an_organism_comes_back_without_its_nodes "nodes_lost" [1, 2];
    the_root_replaces_two_verifiers "verifiers_lost" [1, 2];
    the_root_replaces_sentinel_and_actuator "stop_path_lost" [1, 2];
    a_recovery_replaces_lost_parties "servers_lost" [1, 2];
    one_server_returns_from_its_backup "one_server" [1];
    random_faults "random" [1, 3, 6];
}

#[test]
fn every_scenario_is_tested() {
    let all: Vec<&str> = redlatch_sim::scenarios::ALL.iter().map(|it| it.name).collect();
    assert_eq!(all, TESTED.iter().map(|it| it.0).collect::<Vec<_>>());
}
