//! Tests of the document that external evaluators read.

use redlatch_types::{Digest, Name};

use super::*;
use crate::evaluate::testing::{land_case, organism};

fn numbers(value: &Value) -> usize {
    match value {
        Value::Number(_) => 1,
        Value::Array(items) => items.iter().map(numbers).sum(),
        Value::Object(members) => members.values().map(numbers).sum(),
        _ => 0,
    }
}

#[test]
fn writes_a_landing_without_numbers_that_could_be_rounded() {
    let case = land_case(&[2; 20], &[1; 20], vec![Digest::of(b"evidence")]);
    let document = Value::Object(of(&case));
    let intent = &document["intent"];
    assert_eq!(document["intent_digest"], case.frozen.digest().to_string());
    assert_eq!(document["grant"], Value::Null);
    assert_eq!(document["past"]["proposer_hour"]["ballots"], "0");
    assert_eq!(intent["action"], "land");
    assert_eq!(intent["executor_subject_id"], "gate");
    assert_eq!(intent["expected_boundary_version"], "1");
    assert_eq!(intent["rollback"], "move_ref_back");
    assert_eq!(intent["evidence"][0], Digest::of(b"evidence").to_string());
    let payload = &intent["payload"];
    assert_eq!(payload["resource"]["reference"], "refs/heads/main");
    assert_eq!(payload["new"], "01".repeat(20));
    assert_eq!(numbers(&document), 1, "only the version may be a number: {document}");
}

#[test]
fn writes_changes_of_the_organism_with_all_fields() {
    let grant = GrantPayload::Demote { grant_id: redlatch_types::GrantId(Digest::ZERO), tier: Tier::A1 };
    let change = payload(&ActionPayload::GrantChange(Box::new(grant)));
    assert_eq!(change["demote"]["max_tier"], "A1");
    let verifier = RosterVerifier {
        verifier_id: "v2".parse().expect("a name"),
        identifier: 2,
        failure_domain: "north".parse().expect("a name"),
        vote_key: redlatch_types::PublicKey([7; 32]),
        witness_key: redlatch_types::PublicKey([8; 32]),
        builds_digest: Digest::ZERO,
        policy_digest: Digest::ZERO,
        admission: None,
    };
    let change = payload(&ActionPayload::VerifierSetChange(vec![verifier]));
    assert_eq!(change["verifiers"][0]["identifier"], 2);
    assert_eq!(change["verifiers"][0]["vote_key"], "07".repeat(32));
    let scope = ResourceScope { repository: Name::new("app").expect("a name"), ref_prefix: Text::lossy("refs/heads/") };
    assert_eq!(super::scope(&scope)["ref_prefix"], "refs/heads/");
}

/// Checks the names of an object's members, and their order. Spaces separate the `names`.
#[track_caller]
fn assert_members(object: &Value, names: &str) {
    let members = object.as_object().expect("an object").keys().map(String::as_str);
    assert_eq!(Vec::from_iter(members).join(" "), names);
}

#[test]
fn the_members_of_a_landing_are_stable() {
    let document = Value::Object(of(&land_case(&[2; 20], &[1; 20], vec![])));
    assert_members(&document, "version intent_digest frozen_at intent grant past");
    assert_members(&document["past"], "proposer_hour proposer_day resource_hour resource_day");
    assert_members(&document["past"]["resource_day"], "ballots approved");
    assert_members(&document["intent"]["payload"], "resource old new");
    assert_members(
        &document["intent"],
        "intent_canonicalization_version issuer_subject_id decision_subject_id caller_subject_id proposer_subject_id \
         executor_subject_id delegation_grant_digest promotion_target_subject_id audience action payload \
         action_payload_digest required_authority_variant action_policy_registry_digest classifier_decision_digest \
         active_mode autonomy_activation_receipt_id applicable_grant_id applicable_grant_digest tier risk \
         risk_scope_digest candidate_digest constitution_digest constitution_epoch autonomy_epoch \
         safety_kernel_digest quorum_policy_digest independence_spec_digest expected_store_epoch \
         expected_store_version expected_boundary_version expected_contract_version organism_repo_brain_digest \
         mission_head_block_candidate_promotion_digest mode_grant_tier_risk_scope_budget_digest \
         metric_evidence_rollout_rollback_digest evidence rollback mission_id idempotency_key nonce expires_at \
         effect_deadline_ms ingress effects base waived_checks redefined_checks blocks measured contents request \
         change declined pull_request weakened_checks",
    );
}

#[test]
fn the_members_of_grants_subjects_and_constitutions_are_stable() {
    let genesis = organism();
    assert_members(
        &grant(&genesis.grants[0]),
        "subject_id role_id mode max_tier action_classes risk_domains resource_environment_scope budget \
         promotion_receipt_id issued_at expires_at constitution_epoch autonomy_epoch delegate_subject_ids \
         daily_budget restorable_tier",
    );
    assert_members(
        &subject(&genesis.subjects[0]),
        "subject_id actor_kind public_key app_host_identity enrollment_evidence scopes issuer created_at revoked_at \
         person admission",
    );
    assert_members(
        &constitution(&genesis.constitution),
        "constitution_epoch previous_constitution_digest effective_at expires_at allowed_autonomy_modes \
         objectives_non_goals budgets_risk_actions_digest independence_spec amendment_rules \
         old_runtime_approval_digest safety_kernel_digest quorum_signature_required human_approvals_required \
         webauthn_rp_id webauthn_origins relying_parties mission_refs checks protections reserved_resources blocks \
         evidence served_paths change_approvals forges policy_clauses owner_rules",
    );
}
