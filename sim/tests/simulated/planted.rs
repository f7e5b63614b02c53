//! Each planted fault must be found, and by the invariant that it names.

use std::ops::RangeInclusive;

use redlatch_sim::planted::{self, Planted};

use crate::scenarios;
use crate::support::{printed, simulate};

/// The seeds on which a fault is looked for. Each change of the product changes what a seed does.
const SEEDS: RangeInclusive<u64> = 1..=32;

/// Runs the scenario of a planted fault until its invariant fails. That seed must pass without the fault.
fn expect_found(name: &str) {
    let fault = planted::find(name).expect("a planted fault must have this name");
    let named = format!("invariant {} is violated", fault.invariant);
    let mut results = Vec::new();
    for seed in SEEDS {
        let (code, text) = run(fault, seed, &["--plant", name]);
        if !text.contains(&named) {
            results.push((seed, text));
            continue;
        }
        assert_eq!(code, Some(1), "the run must fail:\n{text}");
        let again = format!("repeat: redlatch-sim --seed {seed}");
        assert!(text.contains(&again), "{text}");
        let is_tested = |it: &(&str, &[u64])| it.0 == fault.scenario && it.1.contains(&seed);
        if !scenarios::TESTED.iter().any(is_tested) {
            scenarios::passes(fault.scenario, &[seed]);
        }
        return;
    }
    let results = results.iter().map(|(seed, text)| format!("seed {seed}: {}\n", effect(fault, *seed, text)));
    panic!("{} never finds {name}:\n{}", fault.invariant, results.collect::<String>());
}

/// The exit code and the output of one run.
fn run(fault: &Planted, seed: u64, more: &[&str]) -> (Option<i32>, String) {
    let arguments = ["--seed", &seed.to_string(), "--scenario", fault.scenario];
    let output = simulate(&[&arguments, more].concat());
    (output.status.code(), printed(&output))
}

/// Says what the fault did to a run in which its invariant held.
fn effect<'a>(fault: &Planted, seed: u64, text: &'a str) -> &'a str {
    let digest = |text: &str| text.lines().find(|it| it.contains(", digest ")).map(str::to_owned);
    match text.lines().find(|it| it.starts_with("FAILED")) {
        Some(other_failure) => other_failure,
        None if digest(text) == digest(&run(fault, seed, &[]).1) => {
            "not provoked: the trace is the same without the fault"
        }
        None => "provoked, and not noticed",
    }
}

/// Makes one test for each planted fault, with the same name.
macro_rules! planted {
    ($($name:ident;)*) => {
        /// What is tested here, for the comparison with the full list.
        const TESTED: &[&str] = &[$(stringify!($name)),*];
        $(
            #[test]
            fn $name() {
                expect_found(&stringify!($name).replace('_', "-"));
            }
        )*
    };
}

planted! {
    append_unsynced;
    append_answered_early;
    vote_unsynced;
    leaves_dropped;
    verifier_unsynced;
    status_without_read_point;
    vote_given_twice;
    short_log_elected;
    start_from_snapshot;
    outcomes_forgotten;
    one_cosigner;
    proof_reversed;
    cosigned_under_red;
    any_tick_counts;
    snapshot_of_one;
    any_membership;
    vote_forgotten;
    sheet_forgotten;
    nonce_derived;
    any_history_witnessed;
    dead_attempt_kept;
    nodes_unasked;
    actuator_unasked;
    push_thought_gone;
    fence_stays;
    call_key_shared;
    evicts_unsaved;
    subject_unfenced;
    freeze_unseen;
    red_latched_again;
    unreadable_red_ignored;
    gap_stops_its_scope_only;
    any_reading_counts;
    repeat_refused;
    repeat_answered_anew;
    caller_from_the_body;
    any_ingress_serves;
    green_unchecked;
    verdict_before_the_freeze;
    votes_outside_the_sheet;
    decision_believed;
    dissent_hidden;
    quorum_called_human;
    decline_approves;
    decided_twice;
    life_begun_anew;
    effect_claimed_again;
    any_capability_prepares;
    outcome_of_any_marker;
    prepared_is_enough;
    claimed_after_its_time;
    epoch_unfenced;
    anybody_actuates;
    attempt_spent_twice;
    latch_has_two_stops;
    epoch_not_published;
    closed_before_its_end;
    slot_taken_twice;
    mission_head_ignored;
    step_unproven;
    closes_over_branches;
    claim_forgotten;
    confirmed_unready;
    mission_unfenced;
    numbers_repeated;
    revocations_forgotten;
    other_leaves_kept;
    fingerprint_unchecked;
    undecided_roster_step;
    lands_unchecked;
    redefined_check_counts;
    weakened_tests_count;
    block_unchecked;
    stale_block_lands;
    run_starts_twice;
    run_delivers_twice;
    run_ignores_red;
    anybody_reviews;
    lands_unreviewed;
    call_over_budget;
    promoted_unmeasured;
    commit_counts_twice;
    one_runner_suffices;
    other_bytes_tested;
    other_bytes_promoted;
    silence_approves;
    source_unfenced;
    stopped_person_decides;
    stopped_subject_proposes;
    revoked_person_keeps_clients;
    revocation_is_lost;
    stopped_runner_proves;
    mission_ignores_repository;
    result_outlives_stop;
    undone_is_released;
    free_head_is_base;
    request_outlives_stop;
    any_subject_carries;
    gate_swaps_the_commit;
    committed_request_retries;
    unlanded_base_counts;
    blamed_for_earlier_entry;
    approval_covers_any_change;
    approval_outlives_epoch;
    change_unconfirmed;
    review_is_decided;
    child_outlives_parent;
    removed_work_lands;
    refused_lines_land;
    any_change_is_harmless;
    call_repeats;
    standing_forgotten;
    any_history_joins;
    replacement_unchecked;
    kept_head_ignored;
    decided_before_new_key;
    old_actuator_counts;
    former_reds_forgotten;
}

#[test]
fn each_stalling_fault_fails_its_scenario() {
    for fault in &planted::STALLING {
        let (code, text) = run(fault, 1, &["--plant", fault.name]);
        assert_eq!(code, Some(1), "{} must fail the run:\n{text}", fault.name);
    }
}

#[test]
fn every_planted_fault_is_tested() {
    let all = planted::ALL.iter().map(|it| it.name.replace('-', "_"));
    assert_eq!(all.collect::<Vec<_>>(), TESTED);
}
