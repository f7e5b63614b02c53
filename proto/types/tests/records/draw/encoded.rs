//! Lists every encoded type with its fields or variants.
//!
//! ```text
//!   structs! · enums! · words! ──▶ impl Draw for each ──▶ STRUCTS, ENUMS, WORDS
//!        (a missing field or variant does not compile)        │ compared by codec.rs:
//!   sources of the crate ──▶ source.rs ───────────────────────┘ no encoded type is missing
//! ```

use redlatch_types::command::{Authorization, HumanAuthorization, PolicyAuthorization, RawCommand};
use redlatch_types::event::{
    Accepted, Authorized, Basis, ChainPlace, Event, Ground, GroundCause, Origination, QuorumBasis, Reply, StateRootV1,
};
use redlatch_types::mandate::{Mandate, NegativeVerb};

use super::*;

macro_rules! structs {
    ($($ty:ident { $($field:ident),* $(,)? })*) => {
        $(impl Draw for $ty {
            fn draw(g: &mut Gen) -> $ty {
                $ty { $($field: g.part(stringify!($field)),)* }
            }
        })*

        /// Every encoded struct.
        pub const STRUCTS: &[Type] = &[$(Type::of::<$ty>(stringify!($ty)),)*];
    };
}

macro_rules! enums {
    ($($ty:ident { $($variant:ident $(($($part:tt),*))?,)* })*) => {
        $(impl Ways for $ty {
            fn ways() -> Vec<Way<$ty>> {
                // A variant that is not listed does not compile here.
                let _all = |value: &$ty| match value { $($ty::$variant { .. } => (),)* };
                vec![$((stringify!($variant), |g| {
                    let _: &Gen = g;
                    $ty::$variant $(($(g.part(stringify!($part))),*))?
                }),)*]
            }
        }

        impl Draw for $ty {
            fn draw(g: &mut Gen) -> $ty {
                let ways = $ty::ways();
                let (_, way) = ways[g.below(ways.len())];
                way(g)
            }
        })*

        /// Every encoded enum except those of the macro `words!`.
        pub const ENUMS: &[Type] = &[$(Type::of::<$ty>(stringify!($ty)),)*];
    };
}

macro_rules! words {
    ($($ty:ident)*) => {
        $(impl Draw for $ty {
            fn draw(g: &mut Gen) -> $ty {
                $ty::ALL[g.below($ty::ALL.len())]
            }
        })*

        /// Every encoded enum of the macro `words!`.
        pub const WORDS: &[Type] = &[$(Type::of::<$ty>(stringify!($ty)),)*];
    };
}

structs! {
    AdmissionV1 { tls_key, expires_at, enrolment, address, peer_address }
    JoiningV1 { replaces_optional }
    RepositoryV1 { name, url }
    CheckV1 { repository, name, ref_prefixes, command, time_limit_seconds, runners, defining_paths, options, terms }
    CheckTermsV1 {
        setup_optional, dependency_paths, test_paths, old_tests_may_change, needs_lfs, ci_optional, hosts, setup_hosts,
        exempt_paths, cannot_fail
    }
    BaseV1 { reference, head }
    ContentsV1 { tree, listing_optional, rebased_from_optional }
    ChangedLinesV1 { files }
    FileLinesV1 { path, added, removed }
    ParentV1 { request_id, commit, landed_as_optional }
    DeclinerV1 { person, intent_digest }
    EarlierDeclineV1 { relation, decliner_optional }
    CheckRequestV1 { land, base_optional, definition_digest, pull_request_optional }
    ProtectionV1 { repository, ref_prefixes, allows_submodules }
    PullRequestV1 { number, head }
    GateReportV1 { repository, previous_digest, is_relay, moved, weakness, unknown }
    CheckJobV1 { request, check, url_optional, blocks, requested_optional }
    LandingRequestV1 {
        land, method, executor_subject_id, expires_at, ingress, asks_persons, mission_id_optional, evidence,
        waived_checks, base_optional, pull_request_optional, asker_optional
    }
    RequestedV1 { request_id, method, base, head, requested_at, pull_request_optional, asker_optional }
    AskerV1 { account_id, account, message_optional, subject_id, is_mapped, asked_at, order_id }
    ForgeRulesV1 { repository, accounts, others_optional, approvals }
    OnForgeV1 { opened_optional, is_ready }
    BuildV1 { onto, result }
    ReviewedV1 { intent_digest, land }
    ChangeConfirmationV1 { intent_digest }
    RequestEndV1 { cause, refusal_optional, remarks, receipt_optional, intent_optional }
    QueueEventV1 { request_id, change, ended_intents }
    CheckedV1 { definition_digest, base_commit, is_redefined, request_id, blocks, old_tests_optional, traffic_optional, notes_optional }
    CheckNotesV1 { redefinition_optional, weakenings, untested_optional, guarded_optional, is_flaky }
    UntestedV1 { cause, paths, has_more }
    LandingNote { kind, text, log_optional }
    OwnerRule { realm, owned, owners }
    Owners { approvals, persons }
    OldTestsV1 { paths_digest, log_digest_optional, failure_optional, change_optional }
    AdmitPayload { subject, human_keys, grant_optional }
    RepositoryPayload { repository, gate, subjects, constitution_optional }
    RenewalPayload {
        grant_id, subject_id, budget, daily_budget_optional, expires_at, dataset_digest,
        rollback_digest
    }
    RestorationPayload { grants, dataset_digest, rollback_digest }
    RestoredGrant { grant_id, subject_id, tier }
    LandPayload { resource, old, new }
    SwapPayload { resource, old, new }
    AmendPayload { constitution }
    ModePayload { mode, activates_at, gate_receipts_digest, rollback_plan_digest }
    PromotionPayload { grant, replaces_optional, dataset_digest, rollback_digest }
    ResetPayload { grounds, cause }
    ResolvePayload { transaction_id, outcome, observed_head }
    GitRef { repository, reference }
    ExternalResource { realm, path }
    VoteV1 {
        intent_digest, verifier_id, verdict, findings_digest, salt, roster_epoch, quorum_key_epoch
    }
    SealedVoteV1 { scope, key, verifier_id, seal, signature }
    SealLine { verifier_id, seal }
    SealSheetV1 { intent_digest, seals }
    CountedVote { verifier_id, verdict, findings_digest, failure_domain, vote_digest }
    KeyConfirmationV1 {
        verifier_id, quorum_key_epoch, roster_epoch, transcript_digest, group_key,
        public_key_package_digest
    }
    SentinelBeatV1 { sequence, writer_generation, outbox_epoch, outbox_root_digest }
    PermitBeatV1 { nonce, held, sentinel, seen_outbox_epoch }
    HeadsContradictV1 { first, second }
    TestPulseV1 { state_time }
    PulseHeardV1 { pulse_digest }
    CommonBindingSet {
        intent_digest, intent_core_ref, intent_canonicalization_version, issuer_subject_id,
        decision_subject_id, caller_subject_id, proposer_subject_id, executor_subject_id_optional,
        delegation_grant_digest_optional, required_authority_variant,
        action_policy_registry_digest, classifier_decision_digest, active_mode,
        autonomy_activation_receipt_id, risk_scope_digest, candidate_digest_optional,
        constitution_digest, constitution_epoch, autonomy_epoch, expected_store_epoch,
        expected_store_version, expected_boundary_version, expected_contract_version
    }
    PolicyClauseV1 {
        clause_id, action_classes, risk_domains, resource_environment_scope, required_gates,
        runners
    }
    PolicyDecisionV1 {
        binding, policy_digest, matched_clauses_digest, matched_clauses, risk_budget_scope_digest,
        proof_receipts_digest, sentinel_verdict_digest_optional,
        metric_evidence_rollout_rollback_digest, expires_at
    }
    CausalEnvelopeV1 {
        event_id, actor_id, actor_kind, issuer, mission_id_optional, store_version_optional,
        target_digest_optional, causation_id_optional, correlation_id, payload_digest, issued_at,
        expires_at, capability_id_optional, mission_head_id_optional, delegation_id_optional,
        block_id_optional, receipt_id_optional, presence_id_optional
    }
    ProposalV1 {
        audience, payload, applicable_grant_id, executor_subject_id_optional,
        delegation_grant_digest_optional, promotion_target_subject_id_optional,
        expected_store_version, expected_boundary_version, expected_contract_version, evidence,
        rollback, expires_at, effect_deadline_ms, mission_id_optional, ingress,
        asks_persons_optional, base_optional, waived_checks, pull_request_optional, contents_optional
    }
    VoidReceiptsV1 { signer, reset_at_optional }
    WithdrawalV1 { intent_digest, reason }
    AgentQuorumDecisionV1 {
        binding, executor_subject_id, four_verifier_principals, signed_votes_dissents,
        sentinel_verdict_digest, evidence_rollout_rollback_digest, quorum_threshold,
        minimum_failure_domains, quorum_policy_digest, independence_spec_digest,
        applicable_grant_id, applicable_grant_digest, seal_sheet_digest, roster_epoch,
        quorum_key_epoch, expires_at, signers, unopened_seals
    }
    AuthorityDecisionV1 {
        binding, authority_kind, decision_digest, grant_id_optional, effective_tier_optional,
        promotion_subject_optional, sentinel_verdict_digest_optional,
        metric_evidence_rollout_rollback_digest, label, expires_at
    }
    AutonomyCapabilityV1 {
        binding, authority_decision_digest, decision_policy_digest, effective_tier,
        promotion_target_subject_id_optional, audience, action, applicable_grant_id,
        applicable_grant_digest, sentinel_verdict_digest_optional, nonce, issued_at, expires_at,
        budget, idempotency_key, capability_kind
    }
    EffectClaimV1 { transaction_id, marker, resource_id, effect_key }
    EffectOutcomeV1 { transaction_id, marker, claim_digest, outcome, observed_head, detail, result_optional }
    CallV1 { action, definition_digest, arguments, inputs, repeat_rule, is_again }
    CallArgumentV1 { name, value }
    CallInputV1 { name, digest, bytes }
    CallPayload { swap, call }
    CallResultV1 { exit_code_optional, output_digest }
    FindingV1 { evaluator, verdict, sentences, is_only_too_large }
    FindingsV1 { intent_digest, verifier_id, findings }
    BootClaimV1 { verifier_id, generation, boot, key_epoch }
    GateFindingsV1 {
        verdict, exit_code_optional, started_at_clock, ended_at_clock, log_digest, log_bytes,
        findings, metric_optional
    }
    GateReceiptV1 {
        gate_id, spec_version, harness_fixture_digest, environment_digest, command,
        verdict_and_findings, provider_key_version, receipt_id, release_candidate_digest,
        artifact_digests, generated_at_clock, evidence_refs, check_optional
    }
    CandidatePushV1 { repository, object }
    ClientIdentityV1 {
        subject_id, actor_kind, public_key, app_host_identity, enrollment_evidence, scopes,
        issuer, created_at, revoked_at_optional, person_optional, admission_optional
    }
    GenesisV1 {
        organism_name, kind, created_at, nonce, kernel, constitution, roster, subjects, grants,
        activations, human_keys, feature_level
    }
    SafetyKernelV1 {
        kernel_id, verifier_binary_digest, canonicalization_version, pinned_external_root_key,
        verified_boot_policy_digest, immutable_invariants_digest, minimum_verifier_seats,
        minimum_quorum_threshold, minimum_failure_domains, proposer_executor_nonvoting,
        sentinel_required_and_nonvoting, sentinel_red_absolute_veto,
        sentinel_outbox_antirollback_required, sentinel_identity_binary_policy_digest,
        safety_actuator_identity_binary_policy_digest, required_sentinel_unavailable_fail_closed,
        human_attestation_classes, evidence_rule_required
    }
    ConstitutionV1 {
        constitution_epoch, previous_constitution_digest, effective_at, expires_at_optional,
        allowed_autonomy_modes, objectives_non_goals, budgets_risk_actions_digest,
        independence_spec, amendment_rules, old_runtime_approval_digest, safety_kernel_digest,
        quorum_signature_required, policy, human_approvals_required, webauthn_rp_id,
        webauthn_origins, relying_parties, mission_refs, checks, protections, reserved_resources, blocks,
        evidence_optional, served_paths, change_approvals, forges
    }
    ServedPathsV1 { repository, paths }
    RelyingPartyV1 { rp_id, origins }
    IndependenceSpecV1 {
        four_voting_verifier_principals, quorum_threshold, minimum_failure_domains,
        blind_isolation_policy_digest, nonvoting_sentinel_id, proposer_executor_nonvoting
    }
    VerifierSeat { verifier_id, failure_domain }
    AutonomyEpochV1 {
        autonomy_epoch, active_mode, activation_receipt_id, grants_digest, issuance_frozen,
        constitution_epoch, quorum_key_epoch, constitution_digest, effective_at, safety_state
    }
    AutonomyGrantV1 {
        subject_id, role_id, mode, max_tier, action_classes, risk_domains,
        resource_environment_scope, budget, promotion_receipt_id, issued_at, expires_at,
        constitution_epoch, autonomy_epoch, delegate_subject_ids, daily_budget_optional,
        restorable_tier_optional
    }
    ResourceScope { repository, ref_prefix }
    AutonomyActivationReceiptV1 {
        previous_mode_epoch_digest, previous_constitution_epoch, previous_autonomy_epoch,
        target_constitution_digest, activated_autonomy_epoch, activated_mode,
        gate_receipts_digest, rollback_plan_digest, activates_at, authority_decision_digest,
        grants_digest, safety_kernel_digest, previous_constitution_digest, quorum_policy_digest,
        issued_at
    }
    HumanKeyV1 {
        subject_id, credential_id, public_key, platform, attestation_class, app_host_identity,
        enrollment_evidence, scopes, created_at, rotated_at_optional, revoked_at_optional,
        counter, backup_eligible, relying_party_optional
    }
    ChallengeRequestV1 { intent_digest, approver_subject_id, nonce }
    OwnerChallengeV1 {
        binding, audience, action, payload_digest, idempotency_key, safety_kernel_digest,
        approver_subject_id, canonical_summary, nonce, issued_at, expires_at
    }
    HumanApprovalV1 {
        challenge_id, key_id, authenticator_data, client_data_json, signature, public_key,
        user_presence_flags, counter
    }
    HumanDeclineV1 { assertion, reason }
    HumanDecisionV1 {
        binding, challenge_ids, human_approval_digests, approvers, issued_at, expires_at
    }
    SovereignActionIntentV1 {
        intent_canonicalization_version, issuer_subject_id, decision_subject_id,
        caller_subject_id, proposer_subject_id, executor_subject_id_optional,
        delegation_grant_digest_optional, promotion_target_subject_id_optional, audience, action,
        payload, action_payload_digest, required_authority_variant, action_policy_registry_digest,
        classifier_decision_digest, active_mode, autonomy_activation_receipt_id,
        applicable_grant_id, applicable_grant_digest, tier, risk, risk_scope_digest,
        candidate_digest_optional, constitution_digest, constitution_epoch, autonomy_epoch,
        safety_kernel_digest, quorum_policy_digest, independence_spec_digest,
        expected_store_epoch, expected_store_version, expected_boundary_version,
        expected_contract_version, organism_repo_brain_digest,
        mission_head_block_candidate_promotion_digest, mode_grant_tier_risk_scope_budget_digest,
        metric_evidence_rollout_rollback_digest, evidence, rollback, mission_id_optional,
        idempotency_key, nonce, expires_at, effect_deadline_ms, ingress, effects,
        base_optional, waived_checks, redefined_checks, marked_notes, typed_notes, feature_level_optional, void_receipts,
        pull_request_optional, blocks, measured_optional,
        request_optional, change_optional,
        contents_optional, declined_optional
    }
    SentinelRedOutboxV1 {
        outbox_epoch, previous_outbox_root_digest, red_verdict, source_intent_digest_optional,
        signed_outbox_root_digest, protected_latest_outbox_epoch
    }
    RedVerdictV1 {
        verdict_id, scope_kind, scope_value, negative_verbs,
        rollback_candidate_plan_digest_optional, reason, issued_at
    }
    OutboxAckV1 { latch, outbox_epoch, sentinel_key }
    RaiseOrderV1 { order_id, scope, verbs, rollback_candidate_plan_digest_optional, reason }
    RootActV1 {
        number, previous_kernel_digest, kernel, roster, old_outbox_root_optional, reason,
        persons_optional, added_builds, added_policies, recovery_optional
    }
    JournalHeadV1 { size, root }
    RecoveryV1 {
        history, kept, last_seen, last_number, outbox_epoch, outbox_root, root_acts, earlier_acts,
        subjects, revoked_keys
    }
    AddedPinV1 { party, earlier, later }
    ReplacementV1 { roster_epoch, kept, parties, sentinel_optional, actuator_optional }
    ReplacedPartyV1 { role, name, old_keys, new_keys }
    ReplacedPersonsV1 { subjects, human_keys }
    FeatureSupportV1 { node_id, roster_epoch, feature_level }
    BundleV1 { genesis, plan, authority, certificates }
    PartyCertificate { party, certificate }
    FoundingWordV1 { bundle_digest, party, is_empty, signed_at }
    RejoinV1 { node_id, roster_epoch, incarnation, record_key }
    RosterNode {
        node_id, name, seat, log_key, cosigner_key, record_key, admission_optional, joining_optional
    }
    RosterVerifier {
        verifier_id, identifier, failure_domain, vote_key, witness_key, builds_digest,
        policy_digest, admission_optional
    }
    PinnedParty { name, key, builds_digest, policy_digest, added_builds, added_policies, replacement }
    RosterV1 { roster_epoch, nodes, verifiers, sentinel, actuator, builds }
    RedLatchReceiptV1 {
        latch_epoch, sentinel_outbox_epoch, sentinel_outbox_root_digest, red_verdict_digest,
        source_intent_digest_optional, mandate, latched_at, tick, constitution_epoch,
        autonomy_epoch
    }
    SafetyActionIntentV1 {
        safety_intent_canonicalization_version, attempt_sequence,
        rebased_from_attempt_digest_optional, source_intent_core_ref_optional,
        sentinel_red_verdict_digest, red_latch_receipt_digest, latch_epoch,
        actuator_identity_key_binary_policy_digest, expected_constitution_epoch,
        expected_autonomy_epoch, affected_grants_scope_digest, allowed_negative_actions_digest,
        rollback_candidate_plan_digest_optional, immutable_negative_mandate_digest,
        attempt_idempotency_key, nonce, valid_while_latch_pending
    }
    SafetyCapabilityV1 {
        safety_intent_digest, safety_intent_core_ref, attempt_sequence, red_latch_receipt_digest,
        latch_epoch, immutable_negative_mandate_digest,
        actuator_identity_key_binary_policy_digest, expected_autonomy_epoch,
        attempt_idempotency_key, nonce, safety_intent_canonicalization_version,
        sentinel_red_verdict_digest, expected_constitution_epoch, affected_grants_scope_digest,
        allowed_negative_actions_digest, rollback_candidate_plan_digest_optional
    }
    SafetyMarkerV1 {
        marker, transaction_id, latch_epoch, safety_intent_digest, old_autonomy_epoch,
        new_autonomy_epoch, committed_at, mandate, compensates, transaction_variant,
        positive_authority_decision_forbidden, safety_capability_id, authorization_snapshot
    }
    RollbackOrderV1 {
        transaction_id, marker, latch_epoch, compensates, compensated_marker, intent_digest,
        executor_subject_id, plan, resource, old, new
    }
    StatusV1 {
        node_id, nonce, intent_digest_optional, scope, effect, marker, active_mode,
        autonomy_epoch, constitution_epoch, roster_epoch, quorum_key_epoch, latch_epoch, history,
        tree_size, tick, state_time
    }
    ClockReadingV1 { node_id, roster_epoch, previous_tick, clock_ms }
    GrievanceV1 { node_id, leader, term, cause, log_term, log_index }
    PositiveAuthorityTransactionV1 {
        binding, transaction_variant, capability_kind, capability_id, authority_decision_digest,
        applicable_grant_id, sentinel_verdict_digest_optional,
        promotion_target_subject_id_optional, expected_active_mode,
        expected_activation_receipt_id, identity_role_binding_digest,
        expected_pending_red_set_digest, expected_red_latch_epoch, tick, prepared_at, expires_at,
        decision_digest, effective_tier_optional, idempotency_key, nonce, rollback_plan_digest
    }
    AuthorizationSnapshotV1 {
        active_mode, activation_receipt_id, constitution_epoch, autonomy_epoch, grants_digest,
        latch_epoch, tick, state_time
    }
    CommitMarkerV1 {
        marker, transaction_id, intent_digest, transaction_digest, committed_at,
        authorization_snapshot, effect_deadline, blocks
    }
    SentinelVerdictV1 {
        verdict_id, sentinel_identity_key_binary_policy_digest, metric_evidence_rollback_digest,
        verdict, intent_digest, intent_core_ref, intent_canonicalization_version,
        constitution_epoch, autonomy_epoch, risk_scope_digest, candidate_digest_optional, nonce,
        issued_at, expires_at, reason_optional
    }
    ContractV1 { phase, claim, method, place, target, expected, verifiers, task_optional, terms }
    BriefV1 { goal, steps, agent, contacts, budget, places, supersedes_optional }
    ReadinessV1 { tools, access, cost, fallbacks, consents, expires_at }
    ClaimV1 { value, note, used }
    BranchV1 { kind, is_blocking, cause, contract, amount }
    MissionCommandV1 { mission, head, act }
    ReadbackV1 {
        mission, head, scope_digest, contract_digest, resolved_place, resolved_target, result,
        content_digest, read_at_clock
    }
    MissionReadingV1 { mission, head, contract, evidence }
    MissionAnswerV1 { mission, head, question, decision, reason, assertion }
    FrozenContractV1 { digest, phase, method, landing_optional, terms }
    MissionScopeV1 {
        scope_digest, steps, first_agent, contacts, budget, places, supersedes_optional
    }
    OpenBranchV1 { number, kind, is_blocking, cause, contract, amount }
    ClosePacketV1 {
        disposition, scope_digest, proofs, ended_branches, open_branches, ended_intents, spent,
        used, carry_forward, end_number, ended_at, usage, waived_optional
    }
    CleanupV1 { steps, workers }
    MissionEventV1 { mission, head, change, basis }
    StepTermsV1 {
        work_optional, panel_optional, deadline_seconds_optional, release_optional, access, seats, required_workers,
        setup_optional
    }
    SeatTermsV1 { role, member_optional, capabilities, instruction }
    AccessV1 { hosts, has_fetch_tools, confined, priced }
    TrafficV1 { contacted, refused, is_cut }
    UsageV1 { input_tokens, output_tokens, traffic }
    MeterV1 { program, cost, usage }
    WorkTermsV1 {
        branch, workers, reviewers, checks, paths, attempts, cost, time_limit_seconds, capabilities, hosts
    }
    PanelTermsV1 { members, chair, time_limit_seconds, hosts, repository }
    ReviewV1 { verdict, summary, findings, release_optional }
    DebriefV1 { outcome, deviations, notes, carry_forward, log_optional }
    DispatchV1 { worker, attempt, cost }
    PacketV1 { scope_digest, contract_digest, base, sources, block_versions_optional }
    BlockV1 { name, branch, paths, checks, boundary_version, contract_version, risk_optional }
    BlockScopeV1 { name, boundary_version, contract_version, resolution_hash, is_touched }
    BlockReceiptV1 { scope, checks }
    MetricSpecV1 { cases_min, approvals_min, high_risk_min, error_ppm_max, reversal_seconds, valid_seconds }
    EvidenceRuleV1 {
        runners, agent_spec, reviewer_spec, reviewers, hides_verdicts, canary_actions, canary_seconds,
        mode_delay_seconds, mode_release_optional, releases
    }
    CohortV1 { subject_id, role, action_classes, risk_domains, resources }
    CaseCountsV1 { cases, approvals, errors, high_risk, pending, recent, recent_errors }
    MeasurementV1 { cohort, spec_digest, request_id, first_leaf, end, counts, expires_at }
    MeasuredV1 { has_rule, measurements, manifest_optional }
    ReleaseGateV1 { name, about, command_optional, metric_optional }
    GateMetricV1 { name, min_optional, max_optional }
    ReleaseBuildV1 { command, artifacts, sbom, rollback_plan, builders }
    BuildOrderV1 { terms, version, commit, definition_digest, created_at }
    ReleaseReviewV1 { provider, model, answers }
    ReleaseTermsV1 {
        name, branch, realm, gates, rehearsal, final_gate, time_limit_seconds, runners, reviewers, hosts,
        build_optional, threats
    }
    ReleaseFileV1 { name, digest, bytes }
    ManifestV1 {
        terms, version, commit, artifacts, sbom, provenance, rollback_plan, definition_digest, created_at
    }
    BuildsV1 { nodes, verifiers, services }
    Mandate { scopes, verbs, rollback_candidate_plan_digest }
    Origination { subject_id, event_id, payload_digest, expires_at, envelope, payload }
    Ground { number, scopes, cause }
    StateRootV1 { authority_digest, term, index, roster_epoch, size }
    Authorized { decision, capability, capability_id, verdict_expires_at, green, basis, confirmations }
    QuorumBasis { votes, sheet, decision }
    HumanAuthorization { intent_digest, green, approvals, confirmations }
    PolicyAuthorization { intent_digest, green, receipts }
    Authorization { intent_digest, green, votes, sheet, decision }
    Scope { organism_id, organism_epoch }
    Envelope { scope, key, body, signature }
}

enums! {
    NoteV1 { Remark(name, note), Owners(rule), OldTests(check, statement), }
    Owned { Realm, Resources(prefix), Paths(pattern), }
    ActionPayload {
        Land(_), ReleasePromote(_), ConstitutionAmend(_), ModeActivate(_), GrantChange(_),
        RosterChange(_), ResetFrozen(_), BlockRatify(_), BlockArchive(_), SubjectChange(_),
        KeyChange(_), VerifierSetChange(_), ExternalEffect(_), ResolveEffect(_), AdoptHead(_),
        Call(_), BlockChange(_), EvidenceChange(_),
    }
    GrantPayload { Promote(_), Demote(_, _), Revoke(_), Renew(_), Restore(_), }
    RosterPayload { Join(_), Promote(_), Remove(_), Readmit(_, _), Builds(_), }
    SubjectPayload { Enrol(_), Rotate(_), Revoke(_), Admit(_), AddRepository(_), Rescope(_, _), Readmit(_, _), }
    KeyPayload { Enrol(_), Rotate(_, _), Revoke(_), }
    ResourceRef { GitRef(_), External(_), Organism(_), }
    RollbackPlan { MoveRefBack, FreezeRef, Revert, }
    RedScope { Intent(_), Mission(_), Subject(_), ActionClass(_), Everything, Repository(_), }
    AbortReason { Withdrawn, Expired, RedLatched, Frozen, EpochFenced, StaleHead, GrantEnded, }
    NegativeVerb { Freeze, FenceEpoch, Revoke, AbortPrepare, Demote, Rollback, }
    GroundCause { Latch(_), ChainGap(_), ChainBreak(_), RootAct(_), }
    GrievanceCause { RedKept(_), TimeKept(_), }
    ChainPlace { Next, Early, Broken, Unreadable, }
    Event {
        Bootstrapped(_, _), Ticked(_, _, _), QuorumKeyActivated(_, _, _, _), Frozen(_, _, _, _),
        Authorized(_), Prepared(_, _), Committed(_), Aborted(_, _, _), Withdrawn(_, _),
        EffectClaimed(_, _, _, _), EffectReported(_, _, _, _), EffectWithheld(_, _),
        RedLatched(_, _, _, _), RedChained(_, _), GrantRevoked(_), GrantDemoted(_, _),
        SafetyIntentStored(_), SafetyPrepared(_, _, _), LatchCommitting(_, _), SafetyCommitted(_),
        EpochPublished(_), SafetyTerminal(_, _), OutboxAcknowledged(_, _), Refused(_, _, _),
        StateRoot(_), ChallengeIssued(_, _, _), Activated(_, _, _), ConstitutionAmended(_),
        GrantGiven(_, _), SubjectChanged(_), HumanKeyChanged(_), RosterChanged(_),
        QuorumKeyVoided(_), GroundsReset(_), RootActed(_, _, _), FeatureLevelRaised(_, _),
        EffectResolved(_, _, _), NodeRejoined(_, _), StopPathProven(_, _, _, _), RollbackOrdered(_),
        BootCounted(_, _), ApprovalRecorded(_, _, _),
        DeclineRecorded(_, _, _), Declined(_, _, _), Mission(_), MissionsRecorded(_, _),
        Voided(_, _), RepositoryAdded(_), CheckRequested(_, _), CheckReported(_, _, _),
        GateReported(_, _), HeadAdopted(_), Evidence(_, _), Queue(_, _),
    }
    ForgeCiV1 { GiteaStatus(_, _), GithubStatus(_, _), GithubCheckRun(_, _), GithubWorkflow(_), }
    BuildResult { Commit(_, _, _), Conflict(_), Empty, }
    ChangeApprovalV1 { Review(_, _), Approved(_, _), }
    QueueActV1 {
        Request(_), Build(_, _), Advance(_), Retry(_, _), End(_, _, _, _), Forge(_, _), List(_, _, _), Front(_),
        TooLarge(_, _, _),
    }
    QueueChange {
        Requested(_), Built(_, _), Dropped(_), Ended(_), Repeated(_), OnForge(_), Listed(_), Stacked(_), ReviewKept(_),
        MovedToFront, TooLarge(_, _),
    }
    Basis { Quorum(_), Human(_, _), Policy(_, _), }
    MissionActV1 {
        New(_), Ready(_), Claim(_), Branch(_), Enter(_), Park(_), Spend(_, _), Assign(_),
        Complete(_), Cancel, Record(_), GiveUp(_), Run(_, _), Note(_),
    }
    BlockPayload { Ratify(_), Archive(_, _), }
    EvidenceActV1 {
        Request(_), Measure(_), MarkWrong(_, _, _), Seal(_, _), Reveal(_, _, _), Gate(_, _), Review(_, _, _),
        OrderBuild(_), Build(_), FailBuild(_, _, _),
    }
    RunActV1 {
        Start(_), Deliver(_, _), Fail(_, _), Review(_, _, _), TakeOver(_), Clean, Seal(_),
        Reveal(_, _), Choose(_), Reserve(_), Settle(_), OverBudget(_), NoVerdict(_), Ready, Unready(_),
    }
    RunChange {
        Dispatched(_), Started(_), Delivered(_), Checked(_), Approved(_), Ended(_, _), Cleaned,
        PanelOpened(_), Sealed(_, _), SealsClosed, Revealed(_), AnswersClosed(_), Chosen(_),
        Reserved(_, _), Settled(_, _), OverBudget(_, _), NoVerdict(_), Ready(_), Unready(_), ReadinessWaived(_),
    }
    RunnerEvidence { Receipt(_), Readback(_), Failure(_), }
    MissionDecision { Confirm, Approve, Unblock(_), Close(_), Decline, WaiveCleanup(_), WaiveReadiness, }
    MissionBasis { Journal, Command(_), Reading(_), Answer(_), }
    MissionChange {
        Drafted(_), Readied(_, _), Confirmed(_, _), Opened, Claimed(_, _), Proven(_), Landed(_),
        Advanced(_), BranchOpened(_, _), BranchJoined(_), BranchEntered(_, _), BranchParked(_),
        BranchUnblocked(_), ProofVoided(_), Spent(_), Assigned(_), Closed(_), Declined(_),
        Failed(_), Repeated(_, _), Run(_, _), Noted, Distrusted(_),
        Closing(_, _),
    }
    Accepted {
        Bootstrapped, Ticked(_, _), QuorumKeyActivated(_), Frozen(_), Authorized(_), Prepared(_),
        Committed(_), Aborted(_), Withdrawn(_), EffectClaimed(_), EffectReported(_), Latched(_),
        SafetyStored(_), SafetyPrepared(_), SafetyCommitted(_), SafetyTerminal(_),
        OutboxAcknowledged(_), Checkpointed, ChallengeIssued(_), Activated(_, _), RootActed(_),
        FeatureLevelRaised(_), Rejoined(_), StopPathProven(_), BootCounted(_),
        ApprovalRecorded(_), DeclineRecorded(_), Mission(_, _), MissionsRecorded(_),
        RosterAdvanced(_), CheckRequested(_), CheckReported(_), GateReported(_), Evidence(_), Queued(_),
    }
    Reply { Accepted(_), Refused(_), }
    RawCommand {
        Bootstrap(_), Tick(_, _), ActivateQuorumKey(_), FreezeIntent(_, _), Authorize(_),
        Prepare(_, _), Commit(_), Abort(_, _), Withdraw(_, _), ClaimEffect(_), ReportOutcome(_),
        LatchRed(_), StoreSafetyIntent(_), PrepareSafety(_), ClaimSafety(_), FinishSafety(_),
        AcknowledgeOutbox(_), Checkpoint, OpenChallenge(_, _), AuthorizeHuman(_),
        AuthorizePolicy(_), Activate(_), RootAct(_), RaiseFeatureLevel(_), Rejoin(_),
        ProveStopPath(_, _), CountBoot(_), RecordApproval(_), RecordDecline(_),
        Mission(_, _), VerifyMission(_), AnswerMission(_), AdvanceRoster(_), RequestCheck(_, _),
        ReportCheck(_), ReportGate(_), Evidence(_, _), Queue(_, _),
    }
}

words! {
    VoteVerdict ActorKind Mode AuthorityVariant Tier ActionClass RiskClass Effect Ingress
    RatificationLabel SentinelLine OutcomeKind GateVerdict OrganismKind SafetyState
    AttestationClass Seat ScopeState EffectState TransactionVariant Verdict StepPhase ProofMethod
    BranchKind MissionDisposition RunPhase RunEnd Stall ReviewVerdict DutyKind CaseRole ReleaseChannel
    DeclineRelation LandingMethod RequestEnd SeatRole NoteKind TestProtection PartyRole OrganismClass Allowance
    UntestedCause
}
