//! The safety properties, one in each file. An invariant has an id, a statement, a reason and a check of the
//! [`RunObservations`].
//!
//! A check reads what was recorded and reports what contradicts the statement. Its tests show it one history
//! that it accepts and one that it rejects. `crate::planted` has at least one fault for each invariant, to
//! show that it can fail in a real run. The checks that compare the journals of all nodes wait for
//! `crate::liveness`.

mod acked_never_lost;
mod admissions_are_decided;
mod answers_repeat;
mod applied_monotone;
mod approvals_bind_changes;
mod bases_have_landed;
mod brains_lose_nothing;
mod budgets_cover_calls;
mod callers_have_signed;
mod calls_run_once;
mod committed_immutable;
mod decisions_rest_on_votes;
mod election_safety;
mod epochs_fence;
mod gaps_stop_everything;
mod gates_obey_holds;
mod gates_obey_latches;
mod green_before_decisions;
mod held_reds_withhold_cosignatures;
mod history_never_forks;
mod landings_are_checked;
mod leader_completeness;
mod mission_heads_have_no_gaps;
mod missions_need_proof;
mod missions_return;
mod new_verifiers_make_a_key;
mod nonce_once;
mod nothing_after_its_end;
mod nothing_positive_after_latch;
mod old_nodes_are_refused;
mod one_effect_per_capability;
mod one_history_is_signed;
mod one_mission_works;
mod one_stop_per_latch;
mod only_landed_commits_count;
mod outcomes_are_true;
mod permission_reads_never_stale;
mod permissions_are_used_once;
mod persons_decide;
mod promotions_are_measured;
mod receipts_never_contradict;
mod red_never_lost;
mod red_reaches_terminal;
mod reds_outlive_the_journal;
mod reds_outlive_the_sentinel;
mod refusals_stay;
mod refused_never_happens;
mod releases_are_tested;
mod replaced_keys_are_void;
mod requests_land_once;
mod revocations_return;
mod revoked_stays_revoked;
mod runs_happen_once;
mod sheet_opened_once;
mod state_roots_equal;
mod steps_in_order;
mod subjects_are_covered;
mod ticks_are_read_anew;
mod time_goes_on;
mod verifier_votes_once;
mod vote_monotone;
mod work_is_reviewed;

use crate::observations::RunObservations;

/// One safety property.
pub struct Invariant {
    /// The name of its file.
    pub id: &'static str,
    /// What must hold.
    pub statement: &'static str,
    /// Why it must hold: the reason in words, or a section of the Raft paper.
    pub reason: &'static str,
    /// Returns what contradicts the statement, if anything does.
    pub check: fn(&RunObservations) -> Result<(), String>,
}

/// All invariants.
pub const ALL: [Invariant; 62] = [
    election_safety::INVARIANT,
    vote_monotone::INVARIANT,
    committed_immutable::INVARIANT,
    leader_completeness::INVARIANT,
    applied_monotone::INVARIANT,
    state_roots_equal::INVARIANT,
    acked_never_lost::INVARIANT,
    refused_never_happens::INVARIANT,
    red_never_lost::INVARIANT,
    runs_happen_once::INVARIANT,
    nothing_positive_after_latch::INVARIANT,
    receipts_never_contradict::INVARIANT,
    permission_reads_never_stale::INVARIANT,
    verifier_votes_once::INVARIANT,
    sheet_opened_once::INVARIANT,
    nonce_once::INVARIANT,
    red_reaches_terminal::INVARIANT,
    answers_repeat::INVARIANT,
    callers_have_signed::INVARIANT,
    green_before_decisions::INVARIANT,
    decisions_rest_on_votes::INVARIANT,
    persons_decide::INVARIANT,
    steps_in_order::INVARIANT,
    one_effect_per_capability::INVARIANT,
    nothing_after_its_end::INVARIANT,
    epochs_fence::INVARIANT,
    one_stop_per_latch::INVARIANT,
    held_reds_withhold_cosignatures::INVARIANT,
    gaps_stop_everything::INVARIANT,
    time_goes_on::INVARIANT,
    one_history_is_signed::INVARIANT,
    ticks_are_read_anew::INVARIANT,
    gates_obey_latches::INVARIANT,
    gates_obey_holds::INVARIANT,
    outcomes_are_true::INVARIANT,
    mission_heads_have_no_gaps::INVARIANT,
    one_mission_works::INVARIANT,
    missions_need_proof::INVARIANT,
    missions_return::INVARIANT,
    permissions_are_used_once::INVARIANT,
    reds_outlive_the_journal::INVARIANT,
    revoked_stays_revoked::INVARIANT,
    revocations_return::INVARIANT,
    subjects_are_covered::INVARIANT,
    admissions_are_decided::INVARIANT,
    landings_are_checked::INVARIANT,
    only_landed_commits_count::INVARIANT,
    work_is_reviewed::INVARIANT,
    budgets_cover_calls::INVARIANT,
    promotions_are_measured::INVARIANT,
    releases_are_tested::INVARIANT,
    old_nodes_are_refused::INVARIANT,
    history_never_forks::INVARIANT,
    brains_lose_nothing::INVARIANT,
    requests_land_once::INVARIANT,
    bases_have_landed::INVARIANT,
    approvals_bind_changes::INVARIANT,
    refusals_stay::INVARIANT,
    replaced_keys_are_void::INVARIANT,
    new_verifiers_make_a_key::INVARIANT,
    reds_outlive_the_sentinel::INVARIANT,
    calls_run_once::INVARIANT,
];

/// For each of the product's processes: the ids of the invariants that check it, in a world that runs that process.
pub const WATCHED: [(&str, &[&str]); 8] = [
    (
        "redlatch-node",
        &["committed_immutable", "state_roots_equal", "acked_never_lost", "nothing_positive_after_latch"],
    ),
    ("redlatch-verifier", &["verifier_votes_once", "sheet_opened_once", "nonce_once"]),
    ("redlatch-sentinel", &["red_never_lost", "red_reaches_terminal"]),
    ("redlatch-actuator", &["red_reaches_terminal"]),
    ("redlatch-brain", &["brains_lose_nothing"]),
    ("redlatch effect serve", &["gates_obey_latches", "outcomes_are_true"]),
    (
        "redlatch-runner",
        &[
            "landings_are_checked",
            "runs_happen_once",
            "work_is_reviewed",
            "promotions_are_measured",
            "releases_are_tested",
        ],
    ),
    ("redlatch gate", &["gates_obey_latches", "gates_obey_holds", "outcomes_are_true"]),
];

/// An invariant that does not hold.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invariant {id} is violated: {detail} (expected: {statement})")]
pub struct Violation {
    /// The id of the invariant.
    pub id: &'static str,
    /// What should hold.
    pub statement: &'static str,
    /// What contradicts it.
    pub detail: String,
}

/// Checks all invariants.
///
/// # Errors
/// The first violation, in the order of [`ALL`].
pub fn check(observed: &RunObservations) -> Result<(), Violation> {
    for Invariant { id, statement, check, .. } in ALL {
        check(observed).map_err(|detail| Violation { id, statement, detail })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn ids_are_unique_and_statements_have_reasons() {
        let ids: BTreeSet<&str> = ALL.iter().map(|it| it.id).collect();
        assert_eq!(ids.len(), ALL.len());
        assert!(ALL.iter().all(|it| !it.statement.is_empty() && !it.reason.is_empty()));
    }

    #[test]
    fn every_process_has_existing_invariants() {
        for (process, watching) in WATCHED {
            assert!(!watching.is_empty(), "{process}");
            for id in watching {
                assert!(ALL.iter().any(|it| it.id == *id), "{process}: {id}");
            }
        }
    }

    #[test]
    fn accepts_an_empty_history() {
        assert_eq!(check(&RunObservations::default()), Ok(()));
    }
}
