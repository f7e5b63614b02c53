//! Lists every encoded type with its fields or variants.
//!
//! ```text
//!   structs! · enums! · words! ──▶ impl Draw for each ──▶ STRUCTS, ENUMS, WORDS
//!        (a missing field or variant does not compile)        │ compared by codec.rs:
//!   sources of the crate ──▶ source.rs ───────────────────────┘ no encoded type is missing
//! ```

use redlatch_types::command::{Authorization, HumanAuthorization, PolicyAuthorization, RawCommand};
use redlatch_types::event::{
    Acceptance, AuthorizationRecord, DecisionBasis, Event, Origination, QuorumBasis, RedArrival, Reply, StateRoot,
    StopCause, StopInForce,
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
    ($($ty:ident { $($variant:ident $(($($part:tt),*))? $({ $($field:ident),* })?,)* })*) => {
        $(impl Ways for $ty {
            fn ways() -> Vec<Way<$ty>> {
                // A variant that is not listed does not compile here.
                let _all = |value: &$ty| match value { $($ty::$variant { .. } => (),)* };
                vec![$((stringify!($variant), |g| {
                    let _: &Gen = g;
                    $ty::$variant $(($(g.part(stringify!($part))),*))? $({ $($field: g.part(stringify!($field))),* })?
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
    TlsAdmission { tls_key, expires_at, enrolment, address, peer_address }
    NodeJoining { replaces }
    AddedRepository { name, url }
    CheckRule { repository, name, ref_prefixes, command, time_limit_seconds, runners, defining_paths, options, terms }
    CheckTerms {
        setup, dependency_paths, test_paths, old_tests_may_change, needs_lfs, ci, hosts, setup_hosts,
        exempt_paths, cannot_fail
    }
    BaseBranch { reference, head }
    LandingContents { tree, listing, rebased_from }
    ChangedLines { files }
    FileLines { path, added, removed }
    ParentRequest { request_id, commit, landed_as }
    LandingDecline { person, intent_digest }
    EarlierDecline { relation, decliner }
    CheckRequest { land, base, definition_digest, pull_request }
    RefProtection { repository, ref_prefixes, allows_submodules }
    PullRequestLink { number, head }
    GateReport { repository, previous_digest, is_relay, moved, weakness, unknown }
    CheckAssignment { request, check, url, blocks, requested }
    LandingRequest {
        land, method, executor_subject_id, expires_at, ingress, asks_persons, mission_id, evidence,
        waived_checks, base, pull_request, asker
    }
    RequestedLanding { request_id, method, base, head, requested_at, pull_request, asker }
    ForgeRequester { account_id, account, message, subject_id, is_mapped, asked_at, order_id }
    PullRequestRules { repository, accounts, others, approvals }
    ForgeObservation { opened, is_ready }
    CandidateBuild { onto, result }
    ReviewedCommits { intent_digest, land }
    ChangeConfirmation { intent_digest }
    EndedRequest { cause, refusal, remarks, receipt, intent }
    QueueEvent { request_id, change, ended_intents }
    CheckReport { definition_digest, base_commit, is_redefined, request_id, blocks, old_tests, traffic, notes }
    CheckNotes { redefinition, weakenings, untested, guarded, is_flaky }
    UntestedFiles { cause, paths, has_more }
    LandingNote { kind, text, log }
    OwnerRule { realm, owned, owners }
    Owners { approvals, persons }
    OldTests { paths_digest, log_digest, failure, change }
    AdmitPayload { subject, human_keys, grant }
    RepositoryPayload { repository, gate, subjects, constitution }
    RenewalPayload {
        grant_id, subject_id, budget, daily_budget, expires_at, dataset_digest,
        rollback_digest
    }
    RestorationPayload { grants, dataset_digest, rollback_digest }
    RestoredGrant { grant_id, subject_id, tier }
    LandPayload { resource, old, new }
    SwapPayload { resource, old, new }
    AmendPayload { constitution }
    ModePayload { mode, activates_at, gate_receipts_digest, rollback_plan_digest }
    PromotionPayload { grant, replaces, dataset_digest, rollback_digest }
    ResetPayload { grounds, cause }
    ResolvePayload { transaction_id, outcome, observed_head }
    GitRef { repository, reference }
    ExternalResource { realm, path }
    VerifierVote {
        intent_digest, verifier_id, verdict, findings_digest, salt, roster_epoch, quorum_key_epoch
    }
    SealedVote { scope, key, verifier_id, seal, signature }
    SealLine { verifier_id, seal }
    SealList { intent_digest, seals }
    CountedVote { verifier_id, verdict, findings_digest, failure_domain, vote_digest }
    KeyConfirmation {
        verifier_id, quorum_key_epoch, roster_epoch, transcript_digest, group_key,
        public_key_package_digest
    }
    SentinelBeat { sequence, writer_generation, outbox_epoch, outbox_root_digest }
    PermitBeat { nonce, held, sentinel, seen_outbox_epoch }
    ForkReport { first, second }
    TestPulse { state_time }
    PulseConfirmation { pulse_digest }
    CommonBindingSet {
        intent_digest, intent_core_ref, intent_canonicalization_version, issuer_subject_id,
        decision_subject_id, caller_subject_id, proposer_subject_id, executor_subject_id,
        delegation_grant_digest, required_authority_variant,
        action_policy_registry_digest, classifier_decision_digest, active_mode,
        autonomy_activation_receipt_id, risk_scope_digest, candidate_digest,
        constitution_digest, constitution_epoch, autonomy_epoch, expected_store_epoch,
        expected_store_version, expected_boundary_version, expected_contract_version
    }
    PolicyClause {
        clause_id, action_classes, risk_domains, resource_environment_scope, required_gates,
        runners
    }
    PolicyDecision {
        binding, policy_digest, matched_clauses_digest, matched_clauses, risk_budget_scope_digest,
        proof_receipts_digest, sentinel_verdict_digest,
        metric_evidence_rollout_rollback_digest, expires_at
    }
    CommandHeader {
        event_id, actor_id, actor_kind, issuer, mission_id, store_version,
        target_digest, causation_id, correlation_id, payload_digest, issued_at,
        expires_at, capability_id, mission_head_id, delegation_id,
        block_id, receipt_id, presence_id
    }
    ActionProposal {
        audience, payload, applicable_grant_id, executor_subject_id,
        delegation_grant_digest, promotion_target_subject_id,
        expected_store_version, expected_boundary_version, expected_contract_version, evidence,
        rollback, expires_at, effect_deadline_ms, mission_id, ingress,
        asks_persons, base, waived_checks, pull_request, contents
    }
    VoidReceipts { signer, reset_at }
    Withdrawal { intent_digest, reason }
    QuorumDecision {
        binding, executor_subject_id, four_verifier_principals, signed_votes_dissents,
        sentinel_verdict_digest, evidence_rollout_rollback_digest, quorum_threshold,
        minimum_failure_domains, quorum_policy_digest, independence_spec_digest,
        applicable_grant_id, applicable_grant_digest, seal_sheet_digest, roster_epoch,
        quorum_key_epoch, expires_at, signers, unopened_seals
    }
    AuthorityDecision {
        binding, authority_kind, decision_digest, grant_id, effective_tier,
        promotion_subject, sentinel_verdict_digest,
        metric_evidence_rollout_rollback_digest, label, expires_at
    }
    AutonomyCapability {
        binding, authority_decision_digest, decision_policy_digest, effective_tier,
        promotion_target_subject_id, audience, action, applicable_grant_id,
        applicable_grant_digest, sentinel_verdict_digest, nonce, issued_at, expires_at,
        budget, idempotency_key, capability_kind
    }
    EffectClaim { transaction_id, marker, resource_id, effect_key }
    EffectOutcome { transaction_id, marker, claim_digest, outcome, observed_head, detail, result }
    GuardedCall { action, definition_digest, arguments, inputs, repeat_rule, is_again }
    CallArgument { name, value }
    CallInput { name, digest, bytes }
    CallPayload { swap, call }
    CallExit { exit_code, output_digest }
    EvaluatorFinding { evaluator, verdict, sentences, is_only_too_large }
    EvaluatorFindings { intent_digest, verifier_id, findings }
    BootClaim { verifier_id, generation, boot, key_epoch }
    GateFindings {
        verdict, exit_code, started_at_clock, ended_at_clock, log_digest, log_bytes,
        findings, metric
    }
    GateReceipt {
        gate_id, spec_version, harness_fixture_digest, environment_digest, command,
        verdict_and_findings, provider_key_version, receipt_id, release_candidate_digest,
        artifact_digests, generated_at_clock, evidence_refs, check
    }
    CandidatePush { repository, object }
    ClientIdentity {
        subject_id, actor_kind, public_key, app_host_identity, enrollment_evidence, scopes,
        issuer, created_at, revoked_at, person, admission
    }
    Genesis {
        organism_name, kind, created_at, nonce, kernel, constitution, roster, subjects, grants,
        activations, human_keys, feature_level
    }
    SafetyKernel {
        kernel_id, verifier_binary_digest, canonicalization_version, pinned_external_root_key,
        verified_boot_policy_digest, immutable_invariants_digest, minimum_verifier_seats,
        minimum_quorum_threshold, minimum_failure_domains, proposer_executor_nonvoting,
        sentinel_required_and_nonvoting, sentinel_red_absolute_veto,
        sentinel_outbox_antirollback_required, sentinel_identity_binary_policy_digest,
        safety_actuator_identity_binary_policy_digest, required_sentinel_unavailable_fail_closed,
        human_attestation_classes, evidence_rule_required
    }
    Constitution {
        constitution_epoch, previous_constitution_digest, effective_at, expires_at,
        allowed_autonomy_modes, objectives_non_goals, budgets_risk_actions_digest,
        independence_spec, amendment_rules, old_runtime_approval_digest, safety_kernel_digest,
        quorum_signature_required, policy, human_approvals_required, webauthn_rp_id,
        webauthn_origins, relying_parties, mission_refs, checks, protections, reserved_resources, blocks,
        evidence, served_paths, change_approvals, forges
    }
    ServedFiles { repository, paths }
    PasskeySite { rp_id, origins }
    IndependenceRule {
        four_voting_verifier_principals, quorum_threshold, minimum_failure_domains,
        blind_isolation_policy_digest, nonvoting_sentinel_id, proposer_executor_nonvoting
    }
    VerifierSeat { verifier_id, failure_domain }
    EpochRecord {
        autonomy_epoch, active_mode, activation_receipt_id, grants_digest, issuance_frozen,
        constitution_epoch, quorum_key_epoch, constitution_digest, effective_at, safety_state
    }
    AutonomyGrant {
        subject_id, role_id, mode, max_tier, action_classes, risk_domains,
        resource_environment_scope, budget, promotion_receipt_id, issued_at, expires_at,
        constitution_epoch, autonomy_epoch, delegate_subject_ids, daily_budget,
        restorable_tier
    }
    ResourceScope { repository, ref_prefix }
    AutonomyActivationReceipt {
        previous_mode_epoch_digest, previous_constitution_epoch, previous_autonomy_epoch,
        target_constitution_digest, activated_autonomy_epoch, activated_mode,
        gate_receipts_digest, rollback_plan_digest, activates_at, authority_decision_digest,
        grants_digest, safety_kernel_digest, previous_constitution_digest, quorum_policy_digest,
        issued_at
    }
    EnrolledKey {
        subject_id, credential_id, public_key, platform, attestation_class, app_host_identity,
        enrollment_evidence, scopes, created_at, rotated_at, revoked_at,
        counter, backup_eligible, relying_party
    }
    ChallengeRequest { intent_digest, approver_subject_id, nonce }
    ApprovalChallenge {
        binding, audience, action, payload_digest, idempotency_key, safety_kernel_digest,
        approver_subject_id, canonical_summary, nonce, issued_at, expires_at
    }
    HumanApproval {
        challenge_id, key_id, authenticator_data, client_data_json, signature, public_key,
        user_presence_flags, counter
    }
    HumanDecline { assertion, reason }
    HumanDecision {
        binding, challenge_ids, human_approval_digests, approvers, issued_at, expires_at
    }
    Intent {
        intent_canonicalization_version, issuer_subject_id, decision_subject_id,
        caller_subject_id, proposer_subject_id, executor_subject_id,
        delegation_grant_digest, promotion_target_subject_id, audience, action,
        payload, action_payload_digest, required_authority_variant, action_policy_registry_digest,
        classifier_decision_digest, active_mode, autonomy_activation_receipt_id,
        applicable_grant_id, applicable_grant_digest, tier, risk, risk_scope_digest,
        candidate_digest, constitution_digest, constitution_epoch, autonomy_epoch,
        safety_kernel_digest, quorum_policy_digest, independence_spec_digest,
        expected_store_epoch, expected_store_version, expected_boundary_version,
        expected_contract_version, organism_repo_brain_digest,
        mission_head_block_candidate_promotion_digest, mode_grant_tier_risk_scope_budget_digest,
        metric_evidence_rollout_rollback_digest, evidence, rollback, mission_id,
        idempotency_key, nonce, expires_at, effect_deadline_ms, ingress, effects,
        base, waived_checks, redefined_checks, legacy_notes, typed_notes, feature_level, void_receipts,
        pull_request, blocks, measured,
        request, change,
        contents, declined
    }
    RedRecord {
        outbox_epoch, previous_outbox_root_digest, red_verdict, source_intent_digest,
        signed_outbox_root_digest, protected_latest_outbox_epoch
    }
    RedVerdict {
        verdict_id, scope_kind, scope_value, negative_verbs,
        rollback_candidate_plan_digest, reason, issued_at
    }
    OutboxAck { latch, outbox_epoch, sentinel_key }
    RaiseOrder { order_id, scope, verbs, rollback_candidate_plan_digest, reason }
    RootAct {
        number, previous_kernel_digest, kernel, roster, old_outbox_root, reason,
        persons, added_builds, added_policies, recovery
    }
    JournalTreeHead { size, root }
    JournalRecovery {
        history, kept, last_seen, last_number, outbox_epoch, outbox_root, root_acts, earlier_acts,
        subjects, revoked_keys
    }
    AddedPin { party, earlier, later }
    Replacement { roster_epoch, kept, parties, sentinel, actuator }
    ReplacedParty { role, name, old_keys, new_keys }
    ReplacedPersons { subjects, human_keys }
    FeatureSupport { node_id, roster_epoch, feature_level }
    FoundingBundle { genesis, plan, authority, certificates }
    PartyCertificate { party, certificate }
    FoundingConsent { bundle_digest, party, is_empty, signed_at }
    Rejoin { node_id, roster_epoch, incarnation, record_key }
    RosterNode {
        node_id, name, seat, log_key, cosigner_key, record_key, admission, joining
    }
    RosterVerifier {
        verifier_id, identifier, failure_domain, vote_key, witness_key, builds_digest,
        policy_digest, admission
    }
    PinnedParty { name, key, builds_digest, policy_digest, added_builds, added_policies, replacement }
    Roster { roster_epoch, nodes, verifiers, sentinel, actuator, builds }
    RedLatchReceipt {
        latch_epoch, sentinel_outbox_epoch, sentinel_outbox_root_digest, red_verdict_digest,
        source_intent_digest, mandate, latched_at, tick, constitution_epoch,
        autonomy_epoch
    }
    SafetyActionIntent {
        safety_intent_canonicalization_version, attempt_sequence,
        previous_attempt_digest, source_intent_core_ref,
        sentinel_red_verdict_digest, red_latch_receipt_digest, latch_epoch,
        actuator_identity_key_binary_policy_digest, expected_constitution_epoch,
        expected_autonomy_epoch, affected_grants_scope_digest, allowed_negative_actions_digest,
        rollback_candidate_plan_digest, immutable_negative_mandate_digest,
        attempt_idempotency_key, nonce, valid_while_latch_pending
    }
    SafetyCapability {
        safety_intent_digest, safety_intent_core_ref, attempt_sequence, red_latch_receipt_digest,
        latch_epoch, immutable_negative_mandate_digest,
        actuator_identity_key_binary_policy_digest, expected_autonomy_epoch,
        attempt_idempotency_key, nonce, safety_intent_canonicalization_version,
        sentinel_red_verdict_digest, expected_constitution_epoch, affected_grants_scope_digest,
        allowed_negative_actions_digest, rollback_candidate_plan_digest
    }
    SafetyMarker {
        marker, transaction_id, latch_epoch, safety_intent_digest, old_autonomy_epoch,
        new_autonomy_epoch, committed_at, mandate, compensates, transaction_variant,
        positive_authority_decision_forbidden, safety_capability_id, authorization_snapshot
    }
    RollbackOrder {
        transaction_id, marker, latch_epoch, compensates, compensated_marker, intent_digest,
        executor_subject_id, plan, resource, old, new
    }
    NodeStatement {
        node_id, nonce, intent_digest, scope, effect, marker, active_mode,
        autonomy_epoch, constitution_epoch, roster_epoch, quorum_key_epoch, latch_epoch, history,
        tree_size, tick, state_time
    }
    ClockReading { node_id, roster_epoch, previous_tick, clock_ms }
    Grievance { node_id, leader, term, cause, log_term, log_index }
    PositiveTransaction {
        binding, transaction_variant, capability_kind, capability_id, authority_decision_digest,
        applicable_grant_id, sentinel_verdict_digest,
        promotion_target_subject_id, expected_active_mode,
        expected_activation_receipt_id, identity_role_binding_digest,
        expected_pending_red_set_digest, expected_red_latch_epoch, tick, prepared_at, expires_at,
        decision_digest, effective_tier, idempotency_key, nonce, rollback_plan_digest
    }
    AuthorizationSnapshot {
        active_mode, activation_receipt_id, constitution_epoch, autonomy_epoch, grants_digest,
        latch_epoch, tick, state_time
    }
    CommitMarker {
        marker, transaction_id, intent_digest, transaction_digest, committed_at,
        authorization_snapshot, effect_deadline, blocks
    }
    SentinelVerdict {
        verdict_id, sentinel_identity_key_binary_policy_digest, metric_evidence_rollback_digest,
        verdict, intent_digest, intent_core_ref, intent_canonicalization_version,
        constitution_epoch, autonomy_epoch, risk_scope_digest, candidate_digest, nonce,
        issued_at, expires_at, reason
    }
    Contract { phase, claim, method, place, target, expected, verifiers, task, terms }
    MissionBrief { goal, steps, agent, contacts, budget, places, supersedes }
    MissionReadiness { tools, access, cost, fallbacks, consents, expires_at }
    StepClaim { value, note, used }
    MissionBranch { kind, is_blocking, cause, contract, amount }
    MissionCommand { mission, event_number, act }
    Readback {
        mission, event_number, scope_digest, contract_digest, resolved_place, resolved_target, result,
        content_digest, read_at_clock
    }
    ContractEvidence { mission, event_number, contract, evidence }
    MissionAnswer { mission, event_number, question, decision, reason, assertion }
    ContractSummary { digest, phase, method, landing, terms }
    MissionScope {
        scope_digest, steps, first_agent, contacts, budget, places, supersedes
    }
    OpenBranch { number, kind, is_blocking, cause, contract, amount }
    MissionEnd {
        disposition, scope_digest, proofs, ended_branches, open_branches, ended_intents, spent,
        used, carry_forward, end_number, ended_at, usage, waived
    }
    PendingCleanup { steps, workers }
    MissionEventRecord { mission, event_number, change, basis }
    StepTerms {
        work, panel, deadline_seconds, release, access, seats, required_workers,
        setup
    }
    SeatTerms { role, member, capabilities, instruction }
    StepAccess { hosts, has_fetch_tools, confined, priced }
    HostTraffic { contacted, refused, is_cut }
    ModelUsage { input_tokens, output_tokens, traffic }
    ProgramUsage { program, cost, usage }
    WorkTerms {
        branch, workers, reviewers, checks, paths, attempts, cost, time_limit_seconds, capabilities, hosts
    }
    PanelTerms { members, chair, time_limit_seconds, hosts, repository }
    ReviewAnswer { verdict, summary, findings, release }
    Debrief { outcome, deviations, notes, carry_forward, log }
    RunOrder { worker, attempt, cost }
    TaskPacket { scope_digest, contract_digest, base, sources, block_versions }
    RepositoryBlock { name, branch, paths, checks, boundary_version, contract_version, risk }
    BlockScope { name, boundary_version, contract_version, resolution_hash, is_touched }
    BlockReceipt { scope, checks }
    RequiredMetrics { cases_min, approvals_min, high_risk_min, error_ppm_max, reversal_seconds, valid_seconds }
    EvidenceRequirements {
        runners, agent_spec, reviewer_spec, reviewers, hides_verdicts, canary_actions, canary_seconds,
        mode_delay_seconds, mode_release, releases
    }
    Cohort { subject_id, role, action_classes, risk_domains, resources }
    CaseCounts { cases, approvals, errors, high_risk, pending, recent, recent_errors }
    CohortMeasurement { cohort, spec_digest, request_id, first_leaf, end, counts, expires_at }
    FrozenEvidence { has_rule, measurements, manifest }
    ReleaseTest { name, about, command, metric }
    TestMetric { name, min, max }
    BuildRecipe { command, artifacts, sbom, rollback_plan, builders }
    BuildOrder { terms, version, commit, definition_digest, created_at }
    ReleaseReview { provider, model, answers }
    ReleaseTerms {
        name, branch, realm, gates, rehearsal, final_gate, time_limit_seconds, runners, reviewers, hosts,
        build, threats
    }
    ManifestFile { name, digest, bytes }
    CandidateManifest {
        terms, version, commit, artifacts, sbom, provenance, rollback_plan, definition_digest, created_at
    }
    AllowedBuilds { nodes, verifiers, services }
    Mandate { scopes, verbs, rollback_candidate_plan_digest }
    Origination { subject_id, event_id, payload_digest, expires_at, envelope, payload }
    StopInForce { number, scopes, cause }
    StateRoot { authority_digest, term, index, roster_epoch, size }
    AuthorizationRecord { decision, capability, capability_id, verdict_expires_at, green, basis, confirmations }
    QuorumBasis { votes, sheet, decision }
    HumanAuthorization { intent_digest, green, approvals, confirmations }
    PolicyAuthorization { intent_digest, green, receipts }
    Authorization { intent_digest, green, votes, sheet, decision }
    SignatureScope { organism_id, organism_epoch }
    Envelope { scope, key, body, signature }
}

enums! {
    IntentNote { Remark { name, note }, Owners(rule), OldTests { check, statement }, }
    OwnedTarget { Realm, Resources(prefix), Paths(pattern), }
    ActionPayload {
        Land(_), ReleasePromote(_), ConstitutionAmend(_), ModeActivate(_), GrantChange(_),
        RosterChange(_), ResetFrozen(_), BlockRatify(_), BlockArchive(_), SubjectChange(_),
        KeyChange(_), VerifierSetChange(_), ExternalEffect(_), ResolveEffect(_), AdoptHead(_),
        Call(_), BlockChange(_), EvidenceChange(_),
    }
    GrantPayload { Promote(_), Demote { grant_id, tier }, Revoke(_), Renew(_), Restore(_), }
    RosterPayload { Join(_), Promote(_), Remove(_), Readmit { node_id, admission }, Builds(_), }
    SubjectPayload {
        Enrol(_), Rotate(_), Revoke(_), Admit(_), AddRepository(_), Rescope { subject_id, scopes },
        Readmit { subject_id, admission },
    }
    KeyPayload { Enrol(_), Rotate { old_id, key }, Revoke(_), }
    ResourceRef { GitRef(_), External(_), Organism(_), }
    RollbackPlan { MoveRefBack, FreezeRef, Revert, }
    RedScope { Intent(_), Mission(_), Subject(_), ActionClass(_), Everything, Repository(_), }
    AbortReason { Withdrawn, Expired, RedLatched, Frozen, EpochFenced, StaleHead, GrantEnded, }
    NegativeVerb { Freeze, FenceEpoch, Revoke, AbortPrepare, Demote, Rollback, }
    StopCause { Latch(_), ChainGap(_), ChainBreak(_), RootAct { number }, }
    GrievanceCause { RedNotLatched(_), ClockStalled(_), }
    RedArrival { Next, Early, Broken, Unreadable, }
    Event {
        Bootstrapped { genesis, envelope },
        Ticked { tick, state_time, readings },
        QuorumKeyActivated { epoch, group_key, package_digest, confirmations },
        Frozen { digest, frozen_at, intent, origination },
        Authorized { authorization },
        Prepared { transaction_id, transaction },
        Committed { marker },
        Aborted { transaction_id, intent_digest, reason },
        Withdrawn { intent_digest, origination },
        EffectClaimed { transaction_id, marker, effect_key, envelope },
        EffectReported { transaction_id, outcome, observed_head, envelope },
        EffectWithheld { transaction_id, marker },
        RedLatched { receipt, arrival, stop, envelope },
        RedChained { outbox_epoch, outbox_root },
        GrantRevoked { grant_id },
        GrantDemoted { old_id, grant },
        SafetyIntentStored { attempt },
        SafetyPrepared { transaction_id, capability, envelope },
        LatchCommitting { latch, transaction_id },
        SafetyCommitted { marker },
        EpochPublished { record },
        SafetyTerminal { latch, transaction_id },
        OutboxAcknowledged { latch, envelope },
        Refused { subject_id, refusal, record_digest },
        StateRoot { root },
        ChallengeIssued { challenge_id, challenge, origination },
        Activated { transaction_id, marker, receipt },
        ConstitutionAmended { constitution },
        GrantGiven { replaces, grant },
        SubjectChanged { subject },
        HumanKeyChanged { key },
        RosterChanged { roster },
        QuorumKeyVoided { epoch },
        StopsReset { stops },
        RootActed { act, stop, envelope },
        FeatureLevelRaised { level, statements },
        EffectResolved { transaction_id, outcome, observed_head },
        NodeRejoined { roster, envelope },
        StopPathProven { pulse_time, recorded_at, pulse, confirmation },
        RollbackOrdered { order },
        BootCounted { claim, envelope },
        ApprovalRecorded { intent_digest, person, approval },
        DeclineRecorded { intent_digest, person, decline },
        Declined { intent_digest, person, reason },
        Mission { record },
        MissionsRecorded { count, origination },
        Voided { intent_digest, transaction_id },
        RepositoryAdded { repository },
        CheckRequested { job, origination },
        CheckReported { runner, receipt, envelope },
        GateReported { report, envelope },
        HeadAdopted { land },
        Evidence { act, origination },
        Queue { record, origination },
    }
    ForgeCi {
        GiteaStatus { name, account_id }, GithubStatus { name, account_id }, GithubCheckRun { name, app_id },
        GithubWorkflow(_),
    }
    BuildResult { Commit { commit, contents, change_digest }, Conflict(_), Empty, }
    ChangeApproval { Review { change_digest, previous }, Approved { change_digest, review }, }
    QueueAct {
        Request(_), Build { request_id, build }, Advance { request_id }, Retry { request_id, intent },
        End { request_id, cause, refusal, remarks }, Forge { request_id, observation },
        List { request_id, parent_commit, contents }, Front { request_id }, TooLarge { request_id, intent, limit },
    }
    QueueChange {
        Requested(_), Built { build, is_ahead }, Dropped(_), Ended(_), Repeated { expires_at }, OnForge(_), Listed(_),
        Stacked(_), ReviewKept(_), MovedToFront, TooLarge { intent, limit },
    }
    DecisionBasis { Quorum(_), Human { decision, approvals }, Policy { decision, receipts }, }
    MissionAct {
        New(_), Ready(_), Claim(_), Branch(_), Enter { branch }, Park { branch }, Spend { amount, purpose }, Assign(_),
        Complete { carry_forward }, Cancel, Record { count }, GiveUp(_), Run { id, act }, Note(_),
    }
    BlockPayload { Ratify(_), Archive { repository, name }, }
    EvidenceAct {
        Request(_), Measure(_), MarkWrong { intent, agent, reason }, Seal { intent, seal },
        Reveal { intent, review, salt }, Gate { mission, receipt }, Review { mission, manifest_digest, review },
        OrderBuild(_), Build(_), FailBuild { order_digest, reason, log_digest },
    }
    RunAct {
        Start { base }, Deliver { commit, debrief }, Fail { end, debrief }, Review { commit, packet_digest, answer },
        TakeOver(_), Clean, Seal(_), Reveal { answer, salt }, Choose(_), Reserve(_), Settle(_), OverBudget { needed },
        NoVerdict(_), Ready, Unready(_),
    }
    RunChange {
        Dispatched(_), Started(_), Delivered { commit }, Checked { receipts }, Approved(_), Ended { end, failed_check },
        Cleaned, PanelOpened(_), Sealed { member, seal }, SealsClosed, Revealed(_), AnswersClosed { event_numbers },
        Chosen(_), Reserved { service, usage }, Settled { service, usage }, OverBudget { service, needed },
        NoVerdict(_), Ready(_), Unready(_), ReadinessWaived(_),
    }
    RunnerEvidence { Receipt(_), Readback(_), Failure(_), }
    MissionDecision { Confirm, Approve, Unblock { branch }, Close(_), Decline, WaiveCleanup(_), WaiveReadiness, }
    MissionBasis { Journal, Command(_), Evidence(_), Answer(_), }
    MissionChange {
        Drafted(_), Readied { digest, expires_at }, Confirmed { person, is_last }, Opened, Claimed { value, used },
        Proven { evidence }, Landed(_), Advanced { restarts }, BranchOpened { branch, tips }, BranchJoined { branch },
        BranchEntered { branch, tips }, BranchParked { branch }, BranchUnblocked { branch }, ProofVoided(_),
        Spent { amount }, Assigned(_), Closed(_), Declined(_), Failed { evidence }, Repeated { step, candidate },
        Run { id, change }, Noted, Distrusted(_), Closing { disposition, ended_intents },
    }
    Acceptance {
        Bootstrapped, Ticked { tick, state_time }, QuorumKeyActivated(_), Frozen(_), Authorized(_), Prepared(_),
        Committed(_), Aborted(_), Withdrawn(_), EffectClaimed(_), EffectReported(_), Latched(_),
        SafetyStored { attempt_digest }, SafetyPrepared(_), SafetyCommitted(_), SafetyTerminal(_),
        OutboxAcknowledged(_), Checkpointed, ChallengeIssued(_), Activated { transaction_id, autonomy_epoch },
        RootActed { number }, FeatureLevelRaised { level }, Rejoined(_), StopPathProven { proven_until },
        BootCounted { boot }, ApprovalRecorded(_), DeclineRecorded(_), Mission { mission, event_number },
        MissionsRecorded { count }, RosterAdvanced(_), CheckRequested { job_id }, CheckReported { job_id },
        GateReported { report_digest }, Evidence { act_digest }, Queued { request_id },
    }
    Reply { Accepted(_), Refused(_), }
    RawCommand {
        Bootstrap(_), Tick { tick, readings }, ActivateQuorumKey(_), FreezeIntent { envelope, payload }, Authorize(_),
        Prepare { intent_digest, capability_id }, Commit(_), Abort { transaction_id, reason },
        Withdraw { envelope, payload }, ClaimEffect(_), ReportOutcome(_), LatchRed(_), StoreSafetyIntent(_),
        PrepareSafety(_), ClaimSafety(_), FinishSafety(_), AcknowledgeOutbox(_), Checkpoint,
        OpenChallenge { envelope, payload }, AuthorizeHuman(_), AuthorizePolicy(_), Activate(_), RootAct(_),
        RaiseFeatureLevel(_), Rejoin(_), ProveStopPath { pulse, confirmation }, CountBoot(_), RecordApproval(_),
        RecordDecline(_), Mission { envelope, payload }, VerifyMission(_), AnswerMission(_), AdvanceRoster(_),
        RequestCheck { envelope, payload }, ReportCheck(_), ReportGate(_), Evidence { envelope, payload },
        Queue { envelope, payload },
    }
}

words! {
    VoteVerdict ActorKind Mode AuthorityVariant Tier ActionClass RiskClass Effect Ingress
    RatificationLabel SentinelHealth OutcomeKind GateVerdict OrganismKind SafetyState
    AttestationClass NodeSeat ScopeState EffectState TransactionVariant VerdictKind StepPhase ProofMethod
    BranchKind MissionDisposition RunPhase RunEnd StallCause ReviewVerdict DutyKind CaseRole ReleaseChannel
    DeclineRelation LandingMethod RequestEnd SeatRole NoteKind TestProtection PartyRole OrganismClass RootAllowance
    UntestedCause
}
