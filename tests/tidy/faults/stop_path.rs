//! Faults of the stop path, from a signal to a gate that denies, with the tests that cover them.

use super::Case;

pub(super) const STOP_PATH: [Case; 14] = [
    (
        "a RED arrives between PREPARE and COMMIT",
        &[
            ("a latch stops every later positive step", "a_latch_stops_every_positive_step_that_comes_after_it"),
            (
                "RED and COMMIT in one entry, in both orders",
                "m1_i34_the_order_within_an_entry_decides_between_a_red_and_a_commit",
            ),
            ("HOLD rises before the latch", "a_red_after_prepare_stops_the_commit"),
            ("HOLD rises while no node answers", "hold_rises_at_once_while_the_whole_cluster_is_down"),
            ("real nodes, also after SIGKILL", "a_red_is_latched_on_every_node_and_survives_sigkill"),
            ("the simulator detects a commit after the latch", "rejects_an_act_in_the_scope_of_a_latch"),
        ],
    ),
    (
        "a signal exceeds its limit between two polls",
        &[
            ("the sentinel notices the short excess", "a_short_peak_between_two_reports_trips"),
            ("the service stops once until the next reset", "a_peak_between_two_reports_raises_one_red"),
            (
                "the actuator keeps HOLD after the cause is gone",
                "a_red_of_one_moment_is_held_until_the_journal_has_no_ground_for_it",
            ),
            ("a hidden latch is still found", "finds_a_latch_that_one_node_hides"),
        ],
    ),
    (
        "a latch is lost, or derived from the current state",
        &[
            ("an unreadable state means HOLD for everything", "an_absent_or_unreadable_state_is_hold_everything"),
            ("HOLD survives restarts", "hold_survives_restarts_of_both_processes"),
            (
                "a new actuator holds everything at first",
                "a_fresh_actuator_holds_everything_until_a_majority_shows_every_ground",
            ),
            ("nodes hide latches", "hidden_latches_keep_hold_as_wide_as_it_is"),
            ("real processes restart in every order", "an_officer_can_stop_without_nodes_and_restarts_keep_the_stop"),
        ],
    ),
    (
        "a stop does not reach running work",
        &[
            ("an unreachable source denies", "denies_everything_without_a_stored_state"),
            ("the actuator dies during the stop", "a_restarted_actuator_continues_the_running_stop"),
            ("the gate denies after the RED", "nothing_lands_after_a_red"),
            ("the gate undoes an earlier push", "undoes_a_push_that_was_accepted_before_the_red"),
        ],
    ),
    (
        "the stop path blocks itself",
        &[
            ("beats and permits continue beside a stuck stop", "a_stuck_stop_leaves_beats_and_permits_alone"),
            ("no receiver is online at first", "delivers_a_stored_red_after_a_crash"),
            ("one node forwards the RED to all others", "reds_that_one_node_hands_on_reach_every_other"),
            ("a reset reopens what it names", "only_a_proven_reset_reopens_the_scope_that_it_names"),
        ],
    ),
    (
        "a paused leader resumes and acts on old state",
        &[
            ("a batch of an older term is ignored", "does_not_admit_a_batch_of_another_term"),
            (
                "the journal judges a late command at its new position",
                "judges_a_late_command_at_its_position_in_the_journal",
            ),
            ("real nodes", "a_leader_that_slept_through_a_red_never_says_free"),
        ],
    ),
    (
        "the record of REDs goes back in time",
        &[
            ("the sentinel's outbox", "a_rolled_back_outbox_stops_everything_for_good"),
            ("a fork, and lost records", "a_fork_or_lost_records_stop_everything"),
            ("the sentinel reports the damage once", "a_damaged_outbox_raises_a_new_red_after_each_reset"),
            ("no GREEN without actuator and journal", "no_green_before_actuator_and_journal_have_answered"),
            ("the actuator's disk", "reports_an_actuator_whose_disk_went_back_in_time"),
            ("the disk of each real process in turn", "detects_rolled_back_disks_and_gives_no_green"),
        ],
    ),
    (
        "a chain loses its tail or has two writers",
        &[
            ("every single change is detected", "detects_every_edit_deletion_and_repetition_in_a_chain"),
            ("a removed tail and a rebuilt chain", "rejects_a_shortened_or_forged_chain"),
            ("a stored outbox with a gap", "refuses_an_incomplete_stored_outbox"),
            ("a second writer", "a_second_writer_stops_the_first"),
            ("a second writer on the same store", "a_second_writer_stops_the_first_at_its_next_write"),
            ("the journal receives two chains", "two_reds_that_cannot_be_in_one_chain_freeze_everything"),
            ("the journal becomes shorter", "a_journal_that_has_become_shorter_stops_everything"),
        ],
    ),
    (
        "one signature fits two statements",
        &[
            ("every record type against every other", "a_signature_serves_one_statement_only"),
            ("records of the sentinel", "a_signature_is_valid_for_one_kind_of_record"),
            ("records in every command", "refuses_records_signed_as_another_type"),
            ("records of another place or party", "refuses_records_for_another_organism_epoch_or_signer"),
            ("encodings of all record types", "no_record_type_can_be_read_as_another"),
        ],
    ),
    (
        "one bad handshake stops the listener",
        &[
            ("no accept error ends the loop", "no_accept_error_ends_the_loop"),
            ("the process has no free descriptors", "lack_of_descriptors_backs_off_and_a_gone_peer_does_not"),
            ("a client sends garbage", "closes_a_connection_with_garbage_and_serves_the_next_one"),
            ("a client stays silent", "a_handshake_ends_at_its_deadline"),
            ("many clients crowd the RED listener", "a_red_gets_through_a_crowded_port"),
            ("half of the descriptors stay free", "a_low_priority_listener_leaves_half_of_the_descriptors_to_others"),
            ("real processes", "bad_handshakes_and_silent_connections_block_no_client"),
        ],
    ),
    (
        "the RED connection looks alive but is dead",
        &[
            ("silence, and old or repeated beats", "denies_everything_without_a_fresh_beat"),
            ("a beat names a RED that has not arrived", "a_beat_names_the_red_that_did_not_arrive"),
            ("a beat arrives before its RED", "a_beat_that_overtakes_its_red_denies"),
            ("an open connection forwards nothing", "a_dead_connection_denies_gates_and_delays_no_latch"),
            ("the gate asks with a fresh nonce", "rejects_a_permit_beat_with_another_key_nonce_or_organism"),
        ],
    ),
    (
        "a RED or an effect is delivered twice, or its answer is lost",
        &[
            ("the sentinel repeats its REDs", "each_receiver_gets_the_whole_segment_until_it_acknowledges"),
            ("REDs arrive in any order and number", "reordered_and_repeated_reds_lead_to_the_same_hold"),
            ("the actuator receives events twice or late", "repeated_and_reordered_events_change_nothing"),
            ("every process is killed at every step", "a_stop_completes_once_if_a_process_is_killed_at_any_step"),
            ("every process hangs at every step", "a_stop_completes_once_if_a_process_hangs_at_any_step"),
            ("the gate is killed after its claim", "the_same_push_succeeds_after_it_was_killed"),
            ("the gate is killed before its report", "reconcile_reports_a_landing_without_a_report"),
        ],
    ),
    (
        "a RED waits behind other commands",
        &[
            ("a batch puts REDs first", "the_entry_of_a_red_contains_neither_tick_nor_client_commands"),
            ("a batch is full of REDs", "other_commands_wait_if_reds_fill_a_batch"),
            ("the queue of forwarded REDs is bounded and ordered", "keeps_forwarded_reds_in_order_up_to_a_limit"),
            ("the sentinel's disk fails", "sends_no_red_that_it_could_not_store"),
            (
                "under load, and after all nine processes are killed",
                "sigkill_of_all_nine_under_load_keeps_every_acknowledged_commit_and_red",
            ),
            ("no node is online", "an_officer_can_stop_without_nodes_and_restarts_keep_the_stop"),
        ],
    ),
    (
        "a queue or a log grows without limit",
        &[
            ("clients are limited, REDs are not", "limits_client_commands_but_not_reds"),
            ("a full outbox loses nothing", "merges_equal_requests_and_drops_none_when_full"),
            ("stored REDs", "too_many_standing_reds_stop_everything"),
            ("scopes of HOLD", "too_many_scopes_are_everything"),
            ("REDs that arrive early or damaged", "broken_and_early_reds_are_kept_apart_up_to_a_bound"),
            ("causes", "remembers_a_limited_number_of_causes"),
            ("alarms", "remembers_a_limited_number_of_alarms"),
            ("unanswered pulses", "remembers_only_the_latest_pending_pulses"),
            ("open intents of one subject", "limits_the_open_intents_of_each_subject"),
        ],
    ),
];
