//! A planted bug switches off one check of the journal. Each of them must make a named test fail,
//! which proves that the test works.

use std::panic::{AssertUnwindSafe, catch_unwind};

use redlatch_journal::planted::Bug;

use super::{
    added_pins, admissions, authorize, bindings, blocks, boot, checks, deciders, declined_work, declines, gates,
    genesis, governance, heads, human, invariants, laws, missions, old_tests, passkeys, positive, proof,
    recorded_approvals, recovery, red, replacement, revocations, rollback, root, scope,
};

/// The test that must fail with this bug.
fn noticed_by(bug: Bug) -> fn() {
    match bug {
        Bug::ActivationUnfenced => governance::a_latch_stops_an_activation_and_the_new_epoch_voids_it,
        Bug::SourceUnfenced | Bug::MissionIgnoresRepository | Bug::StoppedRunnerProves => {
            scope::every_scope_stops_exactly_the_commands_that_it_reaches
        }
        Bug::StoppedPersonDecides => scope::a_stopped_person_declines_and_approves_nothing,
        Bug::RevocationIsLost => revocations::a_revocation_returns_after_a_change_a_stop_and_its_expiry,
        Bug::RevokedPersonKeepsClients => {
            revocations::the_revocation_of_a_person_covers_their_clients_but_not_their_agents
        }
        Bug::StoppedSubjectProposes => revocations::a_stopped_subject_proposes_nothing_but_a_person_proposes_the_reset,
        Bug::ResultOutlivesStop => scope::a_result_from_before_the_stop_of_its_runner_never_counts,
        Bug::UndoneIsReleased => heads::a_rollback_voids_the_open_release_and_later_ones_of_its_commit,
        Bug::FreeHeadIsBase => heads::a_free_branch_has_no_head_and_is_no_base,
        Bug::DeclinedWorkLands => declined_work::persons_decide_a_declined_commit_or_tree_on_every_branch,
        Bug::DeclinedStepLands => declined_work::persons_decide_all_later_attempts_at_a_declined_step,
        Bug::DeclineComesTooLate => declined_work::a_decline_stops_the_same_work_in_an_open_intent,
        Bug::ActivatedBeforeItsTime => governance::m1_i18_a_mode_is_active_only_by_its_activation,
        Bug::RotationEndsBallots => governance::a_planned_key_rotation_waits_up_to_ten_minutes_for_open_ballots,
        Bug::ActivatedAfterItsTime => governance::refuses_an_activation_after_its_deadline,
        Bug::ClaimedAfterItsTime => positive::an_unclaimed_effect_lapses_and_a_claimed_one_keeps_the_resource,
        Bug::ResetKeepsTiers => governance::a_reset_must_name_every_ground_and_lowers_the_grants,
        Bug::ResetForgetsGrounds => governance::a_reset_must_name_every_ground_and_lowers_the_grants,
        Bug::LatchUnseen => red::a_latch_stops_every_positive_step_that_comes_after_it,
        Bug::FreezeUnseen => governance::only_a_reset_is_decided_in_a_frozen_organism,
        Bug::EpochUnfenced => red::m1_i14_an_epoch_bump_fences_what_was_issued_before,
        Bug::StepsShareAnEntry => positive::two_steps_of_one_intent_never_share_an_entry,
        Bug::VariantUnchecked => human::m1_i25_a_variant_other_than_the_frozen_one_decides_nothing,
        Bug::GreenUnchecked => authorize::m1_i22_without_a_valid_current_green_nothing_is_decided,
        Bug::DecidedTwice => authorize::m1_i33_one_intent_has_one_decision,
        Bug::VotesOutsideTheSheet => authorize::only_votes_of_the_sheet_count,
        Bug::ThresholdUnchecked => authorize::needs_three_approvals_from_three_failure_domains,
        Bug::DomainsUnchecked => authorize::m1_l1_refuses_approvals_from_two_failure_domains,
        Bug::DecisionBelieved => authorize::the_decision_must_be_the_one_that_follows_from_the_votes,
        Bug::ProposerApproves => human::m1_i12_nobody_decides_what_they_or_their_clients_proposed,
        Bug::ApprovalServesAnyIntent => human::below_level_7_an_approval_counts_once_for_one_intent,
        Bug::KeyOfAnybody => human::refuses_an_assertion_for_another_challenge_origin_or_relying_party,
        Bug::ClaimsUnchecked => human::detects_a_cloned_authenticator_by_its_counter,
        Bug::CounterIgnored => recorded_approvals::refuses_a_counter_that_has_not_grown,
        Bug::ApprovalDeclines => declines::an_approval_is_no_decline_and_a_decline_no_approval,
        Bug::DeclinedIntentGoesOn => declines::an_intent_ends_once_too_few_persons_remain,
        Bug::AgentHoldsKeys => root::an_act_of_the_root_gives_persons_only_sound_keys,
        Bug::ClassUnchecked => passkeys::judges_the_class_of_a_new_key_by_its_backup_flag,
        Bug::DeclineApproves => declines::the_last_answer_of_a_person_counts,
        Bug::PersonCountsTwice => human::below_level_7_two_approvals_of_one_person_count_once,
        Bug::FloorsLowered => governance::m1_i21_no_amendment_lowers_a_floor,
        Bug::AmendmentOfAnother => governance::m1_i21_no_amendment_lowers_a_floor,
        Bug::PromotesItself => governance::m1_l7_refuses_to_promote_the_proposers_own_client,
        Bug::PromotionOfAnotherTuple => {
            governance::m1_i11_m1_i17_a_promotion_raises_one_grant_by_one_tier_and_needs_data_and_a_rollback
        }
        Bug::PromotionWithoutData => {
            governance::m1_i11_m1_i17_a_promotion_raises_one_grant_by_one_tier_and_needs_data_and_a_rollback
        }
        Bug::KeyInTwoPlaces => governance::a_subject_is_enrolled_rotated_and_revoked_by_decision_only,
        Bug::StaleHeadAccepted => positive::a_moved_head_is_stale_at_every_step,
        Bug::RealmUnchecked => governance::a_caller_acts_in_its_own_realms_only,
        Bug::ReservationIgnored => positive::one_transaction_holds_a_resource_and_an_expired_one_holds_nothing,
        Bug::BudgetIgnored => positive::a_budget_counts_commits_and_live_preparations,
        Bug::AbortForNoReason => positive::an_abort_needs_a_reason_that_is_true,
        Bug::MandateUnchecked => red::m1_i31_only_the_four_rebased_fields_may_differ,
        Bug::AnybodyActuates => red::m1_l2_only_the_pinned_actuator_starts_a_safety_transaction,
        Bug::UnreadableRedIgnored => red::an_unreadable_but_authentic_red_stops_everything_once,
        Bug::SubjectUnfenced => red::a_latch_stops_every_positive_step_that_comes_after_it,
        Bug::RedLatchedAgain => red::latches_a_segment_in_order_and_recognises_repeats,
        Bug::AnyReadingCounts => genesis::ticks_need_a_majority_of_distinct_voters_and_the_tick_before,
        Bug::RepeatRefused => positive::a_repeat_gets_the_first_outcome_and_another_payload_is_a_conflict,
        Bug::AnyCapabilityPrepares => invariants::m1_i2_refuses_a_positive_step_before_its_predecessor,
        Bug::PreparedIsEnough => laws::m1_l9_a_restart_checks_prepared_transactions_again_and_keeps_latches_and_markers,
        Bug::AnyIngressServes => laws::m1_i3_refuses_proposals_from_recovery_and_migration,
        Bug::EmptyListAllows => positive::m1_i8_empty_lists_in_a_grant_cover_nothing,
        Bug::ModeWithoutGates => laws::m1_l14_an_amendment_allows_a_mode_and_does_not_activate_it,
        Bug::VerdictBeforeTheFreeze => invariants::m1_i24_the_frozen_leaf_holds_the_bytes_that_its_digest_names,
        Bug::CallerFromTheBody => positive::m1_i26_the_caller_follows_from_the_key,
        Bug::GovernanceUnchecked => invariants::m1_i27_nothing_is_substituted_after_the_verdict,
        Bug::EndedConstitutionServes => {
            invariants::m1_l13_an_expired_constitution_and_a_revoked_party_stop_everything_positive
        }
        Bug::StopRestsOnADecision => bindings::m1_i29_a_stop_forbids_a_positive_decision_and_publishes_a_stopped_epoch,
        Bug::GapStopsItsScopeOnly => red::m1_i32_a_gap_latches_everything_and_its_predecessor_latches_in_turn,
        Bug::AttemptNeverDies => red::m1_i35_an_expired_attempt_can_be_replaced_and_the_stop_stays_in_force,
        Bug::LatchHasTwoStops => red::m1_i36_one_marker_per_latch_and_no_effect_before_it,
        Bug::AttemptSpentTwice => invariants::m1_l3_safety_and_positive_capabilities_are_signed_under_different_names,
        Bug::EpochNotPublished => red::m1_l10_claim_marker_and_epoch_are_one_entry,
        Bug::DissentHidden => laws::m1_l11_only_the_root_key_changes_the_kernel_and_dissents_stay_recorded,
        Bug::ConstitutionOwnsTheMode => {
            laws::m1_i20_m1_l15_only_a_new_epoch_record_changes_mode_receipt_grants_and_fence
        }
        Bug::OutcomeOfAnyMarker => laws::m1_i1_an_effect_is_done_only_under_the_marker_of_its_transaction,
        Bug::AmendmentApprovesItself => laws::m1_i16_an_amendment_is_decided_under_the_constitution_in_force,
        Bug::NobodyLeft => deciders::refuses_a_change_that_leaves_too_few_approvers,
        Bug::EndedOnArrival => deciders::refuses_an_amendment_that_expires_before_it_takes_effect,
        Bug::AnybodyAsks => human::only_a_persons_own_clients_request_their_challenges,
        Bug::AddedBuildsUnchecked => added_pins::an_act_that_adds_builds_drops_none,
        Bug::AddedPoliciesUnchecked => added_pins::an_act_that_adds_repositories_keeps_every_rule,
        Bug::ReplacementUnchecked => replacement::refuses_a_missing_or_false_statement,
        Bug::DecidedBeforeNewKey | Bug::OldQuorumKeyKept => {
            replacement::only_a_reset_is_decided_before_all_four_verifiers_have_made_a_new_key
        }
        Bug::RecoveredWhileRunning => recovery::a_running_journal_refuses_a_recovery,
        Bug::OtherLeavesKept => recovery::a_recovery_keeps_exactly_the_leaves_of_the_backup,
        Bug::HistoryRepeated => recovery::a_recovery_begins_a_later_history,
        Bug::NumbersRepeated => recovery::a_recovery_never_repeats_a_number,
        Bug::RevocationsForgotten => recovery::a_key_that_was_revoked_in_lost_leaves_stays_revoked,
        Bug::OlderBootCounted => boot::refuses_a_boot_number_that_was_counted_before,
        Bug::StopPathUntested => proof::refuses_positive_steps_while_the_stop_path_is_not_proven,
        Bug::BuiltOnWhatIsUndone => rollback::m1_i34_refuses_changes_of_a_resource_with_an_open_rollback,
        Bug::UndoneByWord => rollback::m1_i34_a_rollback_is_done_only_at_the_old_head,
        Bug::EffectClaimedAgain => positive::a_claim_needs_the_executor_the_marker_and_its_time,
        Bug::ClosedBeforeItsEnd => red::an_outbox_entry_is_closed_only_by_the_sentinel_and_only_when_terminal,
        Bug::QuorumCalledHuman => authorize::m1_l16_a_quorum_decision_is_labelled_quorum_ratified,
        Bug::UndecidedRosterStep => admissions::a_node_replaces_another_only_in_the_decided_steps,
        Bug::FingerprintUnchecked => admissions::an_admission_needs_the_keys_of_its_enrolment,
        Bug::RestoredTooHigh => admissions::restores_a_grant_to_at_most_what_a_reset_has_taken,
        Bug::AgentPicksItsJudge => admissions::persons_decide_a_landing_only_if_no_grant_reaches_it,
        Bug::LandsUnchecked => checks::a_landing_needs_the_passed_receipt_of_its_check_among_its_evidence,
        Bug::RedefinedCheckCounts => checks::persons_decide_if_a_check_is_redefined_or_waived,
        Bug::WeakenedTestsCount => old_tests::persons_decide_a_landing_that_weakens_old_tests,
        Bug::AnyBaseCounts => checks::a_new_branch_begins_at_a_known_head_that_has_passed_the_same_checks,
        Bug::DeliversUnchecked => {
            missions::delivery::a_command_that_passed_on_another_commit_is_repeated_on_the_landed_one
        }
        Bug::TagsMove => gates::a_landing_creates_a_tag_and_moves_no_tag_or_fence,
        Bug::AnyHeadAdopted => gates::an_adoption_names_both_heads_and_waits_for_open_claims,
        mission_bug => mission_bug_noticed_by(mission_bug),
    }
}

/// The same for the bugs in missions.
fn mission_bug_noticed_by(bug: Bug) -> fn() {
    use missions::{branches, close, intake, people, proof, readiness, red};
    match bug {
        Bug::SlotTakenTwice => intake::ksp_g1_of_two_missions_in_one_entry_one_takes_the_slot,
        Bug::MovedHeadUnseen => branches::ksp_g5_a_moved_ref_starts_a_new_attempt,
        Bug::MissionIgnoresRed => red::a_red_stops_the_steps_of_a_mission_and_keeps_its_slot,
        Bug::MissionHeadIgnored => people::prd_n14_a_repeat_with_an_old_head_changes_nothing,
        Bug::MissionOfAnybody => people::prd_n03_another_agent_cannot_extend_a_mission,
        Bug::PlacesUnchecked => close::ksp_g12_the_privacy_receipt_lists_the_used_places_of_the_scope,
        Bug::SpendsTooMuch => branches::ksp_g13_spending_stays_within_the_budget_that_a_person_agreed_to,
        Bug::MoneyMoves => close::ksp_g14_effects_on_money_are_refused,
        Bug::ClaimantVerifies => people::prd_n20_a_person_never_judges_their_own_work,
        Bug::AnybodyVerifies => proof::ksp_g2_only_listed_runners_verify,
        Bug::AnyContractProven => proof::ksp_g2_a_proof_for_another_contract_is_refused,
        Bug::EvidenceCountsTwice => proof::prd_n14_one_receipt_proves_one_step,
        Bug::ClaimContradicted | Bug::AnyResultProves => {
            proof::ksp_g2_a_readback_proves_only_its_contract_scope_and_moment
        }
        Bug::CauseBranchesTwice => branches::ksp_g3_one_cause_has_one_open_branch,
        Bug::AnyQuestionAnswered => people::prd_n15_an_answer_to_another_question_is_refused,
        Bug::ContactDecides => people::ksp_g9_a_contact_confirms_and_accepts_and_decides_nothing_else,
        Bug::ClosesOverBranches => close::ksp_g6_no_success_over_an_open_branch,
        Bug::StepUnproven => super::missions::a_mission_advances_on_proof_and_frees_the_slot_at_its_end,
        Bug::ClaimForgotten => branches::ksp_g5_a_branch_returns_to_the_claim_that_it_interrupted,
        Bug::ClosesUnproven => close::ksp_g7_no_success_without_the_reset_proof,
        Bug::ClosesOverEffects => close::ksp_g7_an_effect_without_outcome_prevents_the_end,
        Bug::ConfirmedUnready => readiness::ksp_pb4_readiness_is_proven_before_persons_confirm,
        Bug::OldReadinessCounts => readiness::a_new_readiness_record_asks_for_new_proofs,
        Bug::AnyReceiptProves => proof::ksp_g2_a_gate_receipt_proves_only_its_contract_and_commit,
        Bug::AnybodyRecords | Bug::RecordedEarly => close::ksp_g11_an_operator_confirms_records_of_ended_missions_only,
        run_bug => run_bug_noticed_by(run_bug),
    }
}

/// The same for the bugs in runs and blocks.
fn run_bug_noticed_by(bug: Bug) -> fn() {
    use missions::{delegation, panels, programs, runs, stopped_runs};
    match bug {
        Bug::RunIgnoresRed => stopped_runs::a_red_ends_a_run_in_each_phase_and_its_reset_dispatches_another,
        Bug::RunStartsTwice | Bug::RunDeliversTwice => runs::prd_n06_an_execution_has_one_start_and_one_result,
        Bug::OldRunReports => runs::refuses_a_result_for_an_old_attempt_and_an_empty_change,
        Bug::AnybodyReviews => runs::prd_n20_only_a_confirmed_reviewer_judges_the_checked_commit_once,
        Bug::LandsUnreviewed => runs::only_the_checked_and_reviewed_commit_lands,
        Bug::RunEndsInFlight => stopped_runs::only_the_gate_ends_a_run_whose_landing_is_claimed,
        Bug::RunOverBudget => runs::a_budget_that_ends_during_a_run_prevents_only_the_next_one,
        Bug::OpensUnprepared => missions::seats::ksp_pb4_a_mission_opens_once_its_required_workers_are_ready,
        Bug::CallOverBudget => programs::a_reservation_needs_budget_and_its_rest_returns,
        Bug::FailsUncleaned => missions::closing::ksp_g7_an_end_without_success_waits_for_the_reset,
        Bug::ClosingMissionWorks => missions::closing::a_closing_mission_ends_its_intents_and_starts_nothing,
        Bug::ClosingIgnoresRed => missions::closing::only_a_founder_ends_a_stopped_closing_mission,
        Bug::GivesUpOverBlocker => missions::closing::ksp_g6_giving_up_over_a_blocker_asks_a_founder,
        Bug::AnswerOutlivesQuestion => missions::closing::an_answer_outlives_records_and_no_other_answer,
        Bug::ClosesUncleaned => runs::a_run_lands_and_its_mission_completes_only_after_the_cleanup,
        Bug::PanelRevealsEarly => panels::each_answer_is_sealed_before_any_is_shown,
        Bug::DelegationWidens => delegation::a_delegation_has_fewer_paths_less_budget_and_the_same_judges,
        Bug::BlockUnchecked => blocks::a_landing_that_touches_a_block_needs_its_checks,
        Bug::StaleBlockLands => blocks::a_changed_block_makes_open_candidates_stale,
        Bug::StaleReceiptIsFresh => blocks::a_receipt_is_fresh_until_its_files_or_versions_change,
        Bug::AmendmentChangesBlocks => blocks::only_persons_change_blocks_and_each_must_be_valid,
        other => autonomy_bug_noticed_by(other),
    }
}

/// The same for the bugs in the evidence for grants and modes.
fn autonomy_bug_noticed_by(bug: Bug) -> fn() {
    use super::evidence::{cases, grants, measurements, modes, rule};
    match bug {
        Bug::AmendmentChangesEvidence => rule::only_persons_change_the_rule_and_the_keys_that_it_lists,
        Bug::PromotedUnmeasured | Bug::AnyCountsPass => {
            grants::m1_i11_a_promotion_needs_a_measurement_that_meets_the_spec_and_a_way_back
        }
        Bug::RestoredUnmeasured => grants::m1_i11_a3_is_renewed_and_restored_only_with_a_current_measurement,
        Bug::DelegatesUnmeasured => grants::a_grant_with_delegates_does_not_rise,
        Bug::AnyCohortCounts => grants::m1_l7_the_cases_of_another_agent_prove_nothing,
        Bug::CanarySkipped => grants::persons_decide_after_the_canary_until_its_actions_have_stood,
        Bug::RetriesBelowA2 => grants::in_an_autonomous_mode_a_worker_below_a2_needs_a_founder_for_its_next_attempt,
        Bug::ModeUnmeasured | Bug::ModeUndelayed => {
            modes::m1_i18_a_higher_mode_needs_its_measurement_its_delay_and_its_activation
        }
        Bug::LoweringWaits => modes::a_lowering_overtakes_a_committed_rise,
        Bug::ReviewerUncalibrated => modes::full_autonomy_and_its_releases_need_a_calibrated_reviewer,
        Bug::AnyRangeMeasured => measurements::a_measurement_answers_the_last_request,
        Bug::AnybodyMeasures => measurements::two_listed_runners_of_two_other_persons_measure,
        Bug::OneRunnerSuffices => measurements::a_chosen_range_fails_at_the_second_runner_and_in_an_audit,
        Bug::MeasurementNeverEnds => measurements::a_measurement_ends_on_time_even_if_a_new_request_is_open,
        Bug::LateErrorHidden | Bug::EvidenceCheckedOnce => {
            measurements::an_error_after_the_measurement_stops_each_later_step
        }
        Bug::StoppedSignerCounts => measurements::a_stop_a_new_key_or_a_revocation_of_a_runner_voids_its_measurements,
        Bug::SpecFollowsCases => cases::cases_begin_after_the_ratification_of_their_spec,
        Bug::DemotionKeepsCases => cases::a_demotion_ends_the_cases_of_its_agent_only,
        Bug::CommitCountsTwice => cases::a_commit_counts_once_and_keeps_its_error,
        Bug::WindowIgnored => cases::a_landing_counts_after_its_reversal_window_and_an_error_at_once,
        Bug::AnybodyMarks => cases::a_person_marks_a_decided_action_with_a_reason_even_under_a_red,
        other => release_bug_noticed_by(other),
    }
}

/// The same for the bugs in reviews and releases.
fn release_bug_noticed_by(bug: Bug) -> fn() {
    use super::evidence::{releases, reviewers};
    match bug {
        Bug::VerdictSealedLate => reviewers::a_listed_reviewer_seals_once_before_any_person_answers,
        Bug::VerdictShownEarly => reviewers::a_verdict_that_persons_could_read_is_no_case,
        Bug::AnyVerdictOpens => reviewers::the_sealed_verdict_opens_after_the_decision_even_under_a_red,
        Bug::UnopenedSealFlatters => reviewers::a_verdict_that_stays_sealed_counts_only_against_its_reviewer,
        Bug::ReleaseWithoutManifest => releases::m1_i10_only_the_mission_of_a_release_changes_its_channels,
        Bug::ReleasePicksItsGates => releases::a_release_has_the_terms_of_the_rule_in_force,
        Bug::OtherCandidateCounts => releases::m1_i10_the_results_of_the_previous_candidate_do_not_count,
        Bug::OtherBytesTested | Bug::OtherBytesPromoted => {
            releases::m1_i10_an_artifact_with_one_changed_byte_neither_passes_nor_is_promoted
        }
        Bug::AnybodyAttests => releases::only_listed_and_independent_parties_report_the_listed_commands,
        Bug::ReleaseUngated => releases::a_failed_gate_is_final_even_after_a_stop_of_its_runner,
        Bug::SilenceApproves => releases::a_reviewer_that_never_answers_approves_nothing_and_a_founder_is_called,
        Bug::StableBeforeCanary => releases::stable_waits_for_the_effect_in_canary,
        Bug::FinalGateClaimedEarly => releases::m1_i19_the_final_gate_needs_every_gate_and_both_ratified_promotions,
        other => queue_bug_noticed_by(other),
    }
}

/// The same for the bugs in the landing queue. A bug without a test of its own gets a test that passes.
fn queue_bug_noticed_by(bug: Bug) -> fn() {
    use super::queue::{delegation, ends, lasting, order, refusals, reviews, stacks, tries};
    match bug {
        Bug::RequestOutlivesStop => ends::a_red_ends_the_requests_in_its_scope_at_each_step_and_no_reset_restores_them,
        Bug::AnySubjectCarries => delegation::only_the_named_gate_carries_a_request_and_another_gate_blocks_nothing,
        Bug::GateSwapsTheCommit => delegation::refuses_a_build_of_another_commit_or_on_another_base,
        Bug::CommittedRequestRetries => delegation::the_gate_replaces_only_an_undecided_intent,
        Bug::UnlandedBaseCounts => order::entries_are_checked_side_by_side_and_land_in_order_without_another_check,
        Bug::BlamedForEarlierEntry => order::an_entry_is_not_blamed_for_the_failure_of_an_earlier_one,
        Bug::ApprovalCoversAnyChange => reviews::another_change_needs_a_new_review_that_names_the_earlier_one,
        Bug::ApprovalOutlivesEpoch => reviews::the_stop_of_another_agent_voids_an_approval,
        Bug::ChangeUnconfirmed => reviews::three_verifiers_must_confirm_the_final_intent,
        Bug::ReviewIsDecided => reviews::a_review_is_never_decided,
        Bug::RemovedWorkLands | Bug::RefusedLinesLand => refusals::persons_decide_removed_work_under_any_id,
        Bug::UndoneWorkLands => refusals::persons_decide_undone_work_that_another_agent_brings,
        Bug::FailedRollbackIsForgotten => refusals::persons_decide_the_next_landing_after_a_failed_rollback,
        Bug::TriesAreForgotten => tries::persons_decide_a_pass_after_the_last_try_of_a_tree,
        Bug::ChildOutlivesParent => stacks::a_child_ends_unless_its_parent_lands,
        Bug::AnyChangeIsHarmless => lasting::an_approval_survives_only_harmless_changes,
        Bug::CommittedReviewIsAnswered => lasting::no_answer_and_no_withdrawal_ends_a_committed_request,
        other => call_bug_noticed_by(other),
    }
}

/// The same for the bugs about repeated calls.
fn call_bug_noticed_by(bug: Bug) -> fn() {
    use super::calls::repeats;
    match bug {
        Bug::CallRepeats => repeats::refuses_the_same_call_of_another_agent_at_every_stage,
        Bug::DoneCallIsForgotten => repeats::a_done_call_counts_for_its_time_through_a_stop_and_a_snapshot,
        Bug::CallMemoryOverflows => repeats::a_full_memory_refuses_new_calls_and_forgets_none,
        Bug::GrantDecidesSecondRun => repeats::persons_decide_a_second_run_and_sign_that_it_is_one,
        Bug::LostCallsRepeat => repeats::persons_decide_calls_that_lost_leaves_may_have_had,
        _ => || (),
    }
}

/// The invariants and laws that a bug breaks.
fn breaks(bug: Bug) -> &'static [&'static str] {
    match bug {
        Bug::AnyCapabilityPrepares => &["M1-I2", "M1-I13"],
        Bug::PreparedIsEnough => &["M1-I28", "M1-L9"],
        Bug::SourceUnfenced | Bug::MissionIgnoresRepository | Bug::StoppedRunnerProves | Bug::StoppedPersonDecides => {
            &["M1-L4"]
        }
        Bug::StoppedSubjectProposes => &["M1-L4"],
        Bug::RevocationIsLost | Bug::RevokedPersonKeepsClients => &["M1-I26"],
        Bug::ResultOutlivesStop => &["M1-I14"],
        Bug::UndoneIsReleased => &["M1-I34"],
        Bug::FreeHeadIsBase => &["M1-I27"],
        Bug::AnyIngressServes => &["M1-I3"],
        Bug::EmptyListAllows => &["M1-I8"],
        Bug::ModeWithoutGates => &["M1-I18", "M1-L14"],
        Bug::VerdictBeforeTheFreeze => &["M1-I24", "M1-L5"],
        Bug::CallerFromTheBody => &["M1-I26"],
        Bug::GovernanceUnchecked => &["M1-I27", "M1-L6"],
        Bug::EndedConstitutionServes => &["M1-L13"],
        Bug::StopRestsOnADecision => &["M1-I29"],
        Bug::GapStopsItsScopeOnly => &["M1-I32"],
        Bug::AttemptNeverDies => &["M1-I35"],
        Bug::LatchHasTwoStops => &["M1-I36"],
        Bug::AttemptSpentTwice => &["M1-L3"],
        Bug::EpochNotPublished => &["M1-L10"],
        Bug::DissentHidden => &["M1-L11"],
        Bug::ConstitutionOwnsTheMode => &["M1-I20", "M1-L15"],
        Bug::OutcomeOfAnyMarker => &["M1-I1"],
        Bug::AmendmentApprovesItself => &["M1-I16"],
        Bug::QuorumCalledHuman => &["M1-L16"],
        Bug::LatchUnseen | Bug::SubjectUnfenced => &["M1-I15", "M1-I34", "M1-L4"],
        Bug::BuiltOnWhatIsUndone | Bug::UndoneByWord => &["M1-I34"],
        Bug::FreezeUnseen | Bug::ActivationUnfenced => &["M1-I14", "M1-L4"],
        Bug::EpochUnfenced | Bug::ClaimedAfterItsTime | Bug::ActivatedAfterItsTime => &["M1-I14"],
        Bug::ActivatedBeforeItsTime => &["M1-I18"],
        Bug::VariantUnchecked => &["M1-I25", "M1-L6"],
        Bug::GreenUnchecked => &["M1-I22"],
        Bug::EffectClaimedAgain => &["M1-I13"],
        Bug::DecidedTwice => &["M1-I33"],
        Bug::ThresholdUnchecked | Bug::DomainsUnchecked => &["M1-L1"],
        Bug::DecisionBelieved => &["M1-L8"],
        Bug::ProposerApproves => &["M1-I12"],
        Bug::FloorsLowered => &["M1-I21"],
        Bug::AmendmentOfAnother => &["M1-L12"],
        Bug::PromotesItself => &["M1-L7"],
        Bug::PromotionOfAnotherTuple => &["M1-I17", "M1-L7"],
        Bug::PromotionWithoutData => &["M1-I11"],
        Bug::StaleHeadAccepted => &["M1-I27"],
        Bug::MandateUnchecked => &["M1-I31"],
        Bug::AnybodyActuates => &["M1-L2"],
        Bug::OtherCandidateCounts | Bug::OtherBytesTested | Bug::OtherBytesPromoted | Bug::ReleaseWithoutManifest => {
            &["M1-I10"]
        }
        Bug::PromotedUnmeasured | Bug::RestoredUnmeasured | Bug::AnyCountsPass => &["M1-I11"],
        Bug::ModeUnmeasured | Bug::ModeUndelayed => &["M1-I18"],
        Bug::FinalGateClaimedEarly => &["M1-I19"],
        // These rules have no id in the requirements.
        Bug::ResetKeepsTiers
        | Bug::RotationEndsBallots
        | Bug::ResetForgetsGrounds
        | Bug::StepsShareAnEntry
        | Bug::VotesOutsideTheSheet
        | Bug::ApprovalServesAnyIntent
        | Bug::KeyOfAnybody
        | Bug::ClaimsUnchecked
        | Bug::CounterIgnored
        | Bug::ApprovalDeclines
        | Bug::DeclinedIntentGoesOn
        | Bug::AgentHoldsKeys
        | Bug::ClassUnchecked
        | Bug::DeclineApproves
        | Bug::PersonCountsTwice
        | Bug::KeyInTwoPlaces
        | Bug::RealmUnchecked
        | Bug::ReservationIgnored
        | Bug::BudgetIgnored
        | Bug::AbortForNoReason
        | Bug::UnreadableRedIgnored
        | Bug::RedLatchedAgain
        | Bug::AnyReadingCounts
        | Bug::RepeatRefused
        | Bug::NobodyLeft
        | Bug::EndedOnArrival
        | Bug::AnybodyAsks
        | Bug::OlderBootCounted
        | Bug::ClosedBeforeItsEnd
        | Bug::AddedBuildsUnchecked
        | Bug::AddedPoliciesUnchecked
        | Bug::RecoveredWhileRunning
        | Bug::ReplacementUnchecked
        | Bug::DecidedBeforeNewKey
        | Bug::OldQuorumKeyKept
        | Bug::OtherLeavesKept
        | Bug::HistoryRepeated
        | Bug::NumbersRepeated
        | Bug::RevocationsForgotten
        | Bug::SlotTakenTwice
        | Bug::MovedHeadUnseen
        | Bug::MissionIgnoresRed
        | Bug::MissionHeadIgnored
        | Bug::MissionOfAnybody
        | Bug::PlacesUnchecked
        | Bug::SpendsTooMuch
        | Bug::MoneyMoves
        | Bug::ClaimantVerifies
        | Bug::AnybodyVerifies
        | Bug::AnyContractProven
        | Bug::EvidenceCountsTwice
        | Bug::ClaimContradicted
        | Bug::AnyResultProves
        | Bug::CauseBranchesTwice
        | Bug::AnyQuestionAnswered
        | Bug::ContactDecides
        | Bug::ClosesOverBranches
        | Bug::ClosesUnproven
        | Bug::StepUnproven
        | Bug::ClaimForgotten
        | Bug::ClosesOverEffects
        | Bug::ConfirmedUnready
        | Bug::OldReadinessCounts
        | Bug::AnyReceiptProves
        | Bug::AnybodyRecords
        | Bug::RecordedEarly
        | Bug::UndecidedRosterStep
        | Bug::FingerprintUnchecked
        | Bug::RestoredTooHigh
        | Bug::AgentPicksItsJudge
        | Bug::LandsUnchecked
        | Bug::RedefinedCheckCounts
        | Bug::WeakenedTestsCount
        | Bug::DeclinedWorkLands
        | Bug::DeclinedStepLands
        | Bug::DeclineComesTooLate
        | Bug::AnyBaseCounts
        | Bug::DeliversUnchecked
        | Bug::TagsMove
        | Bug::AnyHeadAdopted
        | Bug::RunIgnoresRed
        | Bug::RunStartsTwice
        | Bug::RunDeliversTwice
        | Bug::OldRunReports
        | Bug::AnybodyReviews
        | Bug::LandsUnreviewed
        | Bug::RunEndsInFlight
        | Bug::RunOverBudget
        | Bug::CallOverBudget
        | Bug::OpensUnprepared
        | Bug::ClosesUncleaned
        | Bug::FailsUncleaned
        | Bug::ClosingMissionWorks
        | Bug::ClosingIgnoresRed
        | Bug::GivesUpOverBlocker
        | Bug::AnswerOutlivesQuestion
        | Bug::PanelRevealsEarly
        | Bug::DelegationWidens
        | Bug::BlockUnchecked
        | Bug::StaleBlockLands
        | Bug::StaleReceiptIsFresh
        | Bug::AmendmentChangesBlocks
        | Bug::DelegatesUnmeasured
        | Bug::LoweringWaits
        | Bug::AmendmentChangesEvidence
        | Bug::AnyCohortCounts
        | Bug::AnyRangeMeasured
        | Bug::AnybodyMeasures
        | Bug::OneRunnerSuffices
        | Bug::MeasurementNeverEnds
        | Bug::LateErrorHidden
        | Bug::EvidenceCheckedOnce
        | Bug::SpecFollowsCases
        | Bug::DemotionKeepsCases
        | Bug::CommitCountsTwice
        | Bug::WindowIgnored
        | Bug::AnybodyMarks
        | Bug::CanarySkipped
        | Bug::RetriesBelowA2
        | Bug::VerdictSealedLate
        | Bug::VerdictShownEarly
        | Bug::AnyVerdictOpens
        | Bug::UnopenedSealFlatters
        | Bug::ReviewerUncalibrated
        | Bug::StoppedSignerCounts
        | Bug::ReleasePicksItsGates
        | Bug::AnybodyAttests
        | Bug::ReleaseUngated
        | Bug::SilenceApproves
        | Bug::StableBeforeCanary
        | Bug::RequestOutlivesStop
        | Bug::AnySubjectCarries
        | Bug::GateSwapsTheCommit
        | Bug::CommittedRequestRetries
        | Bug::UnlandedBaseCounts
        | Bug::BlamedForEarlierEntry
        | Bug::ApprovalCoversAnyChange
        | Bug::ApprovalOutlivesEpoch
        | Bug::ChangeUnconfirmed
        | Bug::ReviewIsDecided
        | Bug::RemovedWorkLands
        | Bug::UndoneWorkLands
        | Bug::FailedRollbackIsForgotten
        | Bug::TriesAreForgotten
        | Bug::RefusedLinesLand
        | Bug::ChildOutlivesParent
        | Bug::AnyChangeIsHarmless
        | Bug::CommittedReviewIsAnswered
        | Bug::CallRepeats
        | Bug::DoneCallIsForgotten
        | Bug::CallMemoryOverflows
        | Bug::GrantDecidesSecondRun
        | Bug::LostCallsRepeat
        | Bug::StopPathUntested => &[],
    }
}

/// Invariants without a planted bug, each with the reason.
const NO_BUG: &[(&str, &str)] = &[
    ("M1-I6", "the processes implement the liveness check"),
    ("M1-I7", "the processes implement the transport"),
    ("M1-I23", "a digest that named itself could not be computed"),
    ("M1-I30", "the type of a verb has only the six values"),
];

/// The ids in the tables of docs/invariants.md.
fn rows() -> Vec<String> {
    let document = std::fs::read_to_string("../../docs/invariants.md").expect("tests run in the crate's folder");
    let cells = document.lines().filter_map(|line| {
        let cell = line.strip_prefix("| ")?.split(" |").next()?;
        (cell.starts_with("M1-I") || cell.starts_with("M1-L")).then(|| cell.to_owned())
    });
    cells.collect()
}

#[test]
fn every_invariant_has_a_row_and_a_planted_bug_or_a_reason() {
    let rows = rows();
    let numbered = |letter: &str, last: u32| {
        let names = (1..=last).map(|n| format!("M1-{letter}{n}"));
        names.collect::<Vec<_>>()
    };
    let mut expected = [numbered("I", 36), numbered("L", 16)].concat();
    let mut found = rows.clone();
    expected.sort();
    found.sort();
    assert_eq!(found, expected, "each invariant must have one row in docs/invariants.md");
    for row in &rows {
        let planted = Bug::ALL.iter().any(|bug| breaks(*bug).contains(&&**row));
        let exempt = NO_BUG.iter().any(|(name, _)| name == row) || OF_THE_BRAIN.contains(&&**row);
        assert!(planted != exempt, "{row}: needs a planted bug or a reason in NO_BUG, and not both");
    }
}

/// Invariants of the brain, which no bug in the journal can break.
const OF_THE_BRAIN: [&str; 3] = ["M1-I4", "M1-I5", "M1-I9"];

#[test]
fn every_planted_bug_is_noticed_by_its_test() {
    let unnoticed = |bug: &&Bug| {
        let test = noticed_by(**bug);
        let planted = bug.plant();
        let outcome = catch_unwind(AssertUnwindSafe(test));
        drop(planted);
        outcome.is_ok()
    };
    let names: Vec<&str> = Bug::ALL.iter().filter(unnoticed).map(|bug| bug.name()).collect();
    assert!(names.is_empty(), "no test failed with {names:?}, of {} planted bugs", Bug::ALL.len());
}
