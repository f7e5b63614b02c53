//! Writes an intent, with what the verifier knows about it, as one JSON object: the *document*. The evaluator `command`
//! passes the document to an external program. The evaluator `http` uses only the part that describes a guarded call.
//!
//! A *form* is a function that converts one value to JSON. Most functions here are forms, and are named after the value
//! that they convert. Records are destructured field by field, so a new field does not compile until it has a form.
//!
//! Each field of a record keeps its name in JSON, except that the suffix `_optional` is removed. A missing value is
//! `null`. Integers of 64 bits, digests, keys and times are text, as in `docs/reference/output.md`.

use std::fmt::Display;

use redlatch_types::Bytes;
use redlatch_types::records::BaseV1;
use redlatch_types::records::CheckV1;
use redlatch_types::records::PullRequestV1;
use redlatch_types::records::*;
use redlatch_types::time::rfc3339;
use serde_json::{Map, Value, json};

use super::{BallotCount, BallotHistory, Case};

/// Version of the document. It rises when a field is removed or changes its meaning, not when a field is added.
pub(super) const VERSION: u32 = 1;

/// Expands to a closure that writes all fields of a record as a JSON object. The macro's input lists each field as
/// `field: form`. So `fields!(Type { ... })(it)` builds the closure, and at once applies it to the record `it`.
macro_rules! fields {
    ($type:ident { $($field:ident: $form:expr),* $(,)? }) => {
        |record: &$type| {
            let $type { $($field: _,)* } = record;
            let members = [$((name(stringify!($field)), $form(&record.$field)),)*];
            Value::Object(members.into_iter().collect())
        }
    };
}

// These modules use the macro `fields`, so they must be declared after it.
mod declined;
mod evidence;
mod paths;
mod queue;

/// Returns the document for a case. The calling evaluator may add members of its own.
pub(super) fn of(case: &Case) -> Map<String, Value> {
    let members = [
        ("version", json!(VERSION)),
        ("intent_digest", text(&case.frozen.digest())),
        ("frozen_at", time(&case.frozen.state_time())),
        ("intent", intent(case.intent())),
        ("grant", optional(grant)(&case.grant)),
        ("past", ballot_history(&case.past)),
    ];
    let members = members.into_iter();
    members.map(|(name, value)| (name.to_owned(), value)).collect()
}

/// The JSON name of a field.
fn name(field: &str) -> String {
    field.strip_suffix("_optional").unwrap_or(field).to_owned()
}

fn text(it: &impl Display) -> Value {
    Value::String(it.to_string())
}

fn hex(it: &Bytes) -> Value {
    Value::String(hex::encode(&it.0))
}

fn time(it: &u64) -> Value {
    Value::String(rfc3339(*it))
}

fn number_or_flag<T: Copy + Into<Value>>(it: &T) -> Value {
    (*it).into()
}

fn optional<T>(form: impl Fn(&T) -> Value) -> impl Fn(&Option<T>) -> Value {
    move |it| it.as_ref().map_or(Value::Null, &form)
}

fn list<T>(form: impl Fn(&T) -> Value) -> impl Fn(&Vec<T>) -> Value {
    move |it| it.iter().map(&form).collect()
}

fn ballot_history(it: &BallotHistory) -> Value {
    fields!(BallotHistory {
        proposer_hour: ballot_count,
        proposer_day: ballot_count,
        resource_hour: ballot_count,
        resource_day: ballot_count,
    })(it)
}

fn ballot_count(it: &BallotCount) -> Value {
    fields!(BallotCount { ballots: text, approved: text })(it)
}

#[rustfmt::skip]
fn intent(it: &SovereignActionIntentV1) -> Value {
    let mut written = fields!(SovereignActionIntentV1 {
        intent_canonicalization_version: text,
        issuer_subject_id: text,
        decision_subject_id: text,
        caller_subject_id: text,
        proposer_subject_id: text,
        executor_subject_id_optional: optional(text),
        delegation_grant_digest_optional: optional(text),
        promotion_target_subject_id_optional: optional(text),
        audience: text,
        action: text,
        payload: payload,
        action_payload_digest: text,
        required_authority_variant: text,
        action_policy_registry_digest: text,
        classifier_decision_digest: text,
        active_mode: text,
        autonomy_activation_receipt_id: text,
        applicable_grant_id: optional(text),
        applicable_grant_digest: optional(text),
        tier: text, risk: text, risk_scope_digest: text,
        candidate_digest_optional: optional(text),
        constitution_digest: text,
        constitution_epoch: text,
        autonomy_epoch: text,
        safety_kernel_digest: text,
        quorum_policy_digest: text,
        independence_spec_digest: text,
        expected_store_epoch: text,
        expected_store_version: text,
        expected_boundary_version: text,
        expected_contract_version: text,
        organism_repo_brain_digest: text,
        mission_head_block_candidate_promotion_digest: text,
        mode_grant_tier_risk_scope_budget_digest: text,
        metric_evidence_rollout_rollback_digest: text,
        evidence: list(text),
        rollback: rollback,
        mission_id_optional: optional(text),
        idempotency_key: text,
        nonce: text,
        expires_at: time,
        effect_deadline_ms: text,
        ingress: text,
        effects: list(text),
        base_optional: optional(base),
        waived_checks: list(text),
        redefined_checks: list(text),
        marked_notes: |_| Value::Null,
        typed_notes: |_| Value::Null,
        feature_level_optional: |_| Value::Null,
        void_receipts: |_| Value::Null,
        blocks: list(block_receipt),
        measured_optional: optional(|it: &Box<_>| evidence::measured(it)),
        contents_optional: optional(|it: &Box<_>| declined::contents(it)),
        request_optional: optional(|it: &Box<_>| queue::request(it)),
        change_optional: optional(|it: &Box<_>| queue::change(it)),
        declined_optional: optional(|it: &Box<_>| declined::earlier(it)),
        pull_request_optional: optional(pull_request),
    })(it);
    written["weakened_checks"] = warnings(it);
    without(written, &["marked_notes", "typed_notes", "feature_level", "void_receipts"])
}

/// Lists the warnings among the intent's notes, each with its check and its reason.
///
/// The notes that name owners, or only record an earlier failed run of a check, are left out. Otherwise a policy that
/// refuses all warnings would refuse them.
fn warnings(intent: &SovereignActionIntentV1) -> Value {
    let warnings = intent.notes().into_iter().filter(|(_, it)| it.kind.is_warning() && it.kind != NoteKind::Owners);
    warnings.map(|(name, it)| json!({ "check": text(&name), "reasons": [text(&it.text)] })).collect()
}

/// Removes the fields that the document shows under other names.
fn without(mut record: Value, fields: &[&str]) -> Value {
    if let Some(members) = record.as_object_mut() {
        members.retain(|name, _| !fields.contains(&name.as_str()));
    }
    record
}

fn rollback(it: &RollbackPlan) -> Value {
    match it {
        RollbackPlan::MoveRefBack => json!("move_ref_back"),
        RollbackPlan::FreezeRef => json!("freeze_ref"),
        RollbackPlan::Revert => json!("revert"),
    }
}

/// Converts the payload of an action. The result does not name the action, because the intent's member `action` does.
/// If an action has several kinds of changes, the result is an object with one member, named after the kind.
fn payload(it: &ActionPayload) -> Value {
    match it {
        ActionPayload::Land(it) => land(it),
        ActionPayload::ReleasePromote(it)
        | ActionPayload::BlockRatify(it)
        | ActionPayload::BlockArchive(it)
        | ActionPayload::ExternalEffect(it) => swap(it),
        ActionPayload::Call(it) => {
            let mut members = swap(&it.swap);
            members["call"] = call(&it.call);
            members
        }
        ActionPayload::ConstitutionAmend(it) => fields!(AmendPayload { constitution: constitution })(it),
        ActionPayload::ModeActivate(it) => fields!(ModePayload {
            mode: text,
            activates_at: time,
            gate_receipts_digest: text,
            rollback_plan_digest: text
        })(it),
        ActionPayload::GrantChange(it) => match &**it {
            GrantPayload::Promote(it) => json!({ "promote": promotion(it) }),
            GrantPayload::Demote(grant, tier) => {
                json!({ "demote": { "grant_id": text(grant), "max_tier": text(tier) } })
            }
            GrantPayload::Revoke(grant) => json!({ "revoke": { "grant_id": text(grant) } }),
            GrantPayload::Renew(it) => json!({ "renew": renewal(it) }),
            GrantPayload::Restore(it) => json!({ "restore": restoration(it) }),
        },
        ActionPayload::SubjectChange(it) => subject_change(it),
        ActionPayload::BlockChange(it) => block_change(it),
        ActionPayload::EvidenceChange(it) => evidence::change(it.as_deref()),
        ActionPayload::KeyChange(it) => match &**it {
            KeyPayload::Enrol(it) => json!({ "enrol": human_key(it) }),
            KeyPayload::Rotate(old, it) => {
                json!({ "rotate": { "key_id": text(old), "key": human_key(it) } })
            }
            KeyPayload::Revoke(old) => json!({ "revoke": { "key_id": text(old) } }),
        },
        ActionPayload::RosterChange(it) => roster_change(it),
        ActionPayload::VerifierSetChange(it) => json!({ "verifiers": list(verifier)(it) }),
        ActionPayload::ResetFrozen(it) => fields!(ResetPayload { grounds: list(text), cause: text })(it),
        ActionPayload::AdoptHead(it) => {
            json!({ "adopt": payload(&ActionPayload::Land(it.clone())) })
        }
        ActionPayload::ResolveEffect(it) => {
            fields!(ResolvePayload { transaction_id: text, outcome: text, observed_head: hex })(it)
        }
    }
}

fn subject_change(change: &SubjectPayload) -> Value {
    match change {
        SubjectPayload::Enrol(it) => json!({ "enrol": subject(it) }),
        SubjectPayload::Rotate(it) => json!({ "rotate": subject(it) }),
        SubjectPayload::Revoke(it) => json!({ "revoke": { "subject_id": text(it) } }),
        SubjectPayload::Admit(it) => json!({ "admit": admit(it) }),
        SubjectPayload::AddRepository(it) => json!({ "add_repository": repository(it) }),
        SubjectPayload::Rescope(id, scopes) => {
            json!({ "rescope": { "subject_id": text(id), "scopes": scopes.iter().map(text).collect::<Vec<_>>() } })
        }
        SubjectPayload::Readmit(id, it) => {
            json!({ "readmit": { "subject_id": text(id), "admission": admission(it) } })
        }
    }
}

fn land(it: &LandPayload) -> Value {
    let resource = fields!(GitRef { repository: text, reference: text });
    fields!(LandPayload { resource: resource, old: hex, new: hex })(it)
}

fn swap(it: &SwapPayload) -> Value {
    let resource = fields!(ExternalResource { realm: text, path: text });
    fields!(SwapPayload { resource: resource, old: hex, new: hex })(it)
}

/// Converts a guarded call as its action receives it, and so without its rule about repeats.
pub(super) fn call(it: &CallV1) -> Value {
    let CallV1 { action, definition_digest, arguments, inputs, repeat_rule: _, is_again: _ } = it;
    let argument = fields!(CallArgumentV1 { name: text, value: text });
    let input = fields!(CallInputV1 { name: text, digest: text, bytes: text });
    json!({
        "action": text(action),
        "definition_digest": text(definition_digest),
        "arguments": list(argument)(arguments),
        "inputs": list(input)(inputs),
    })
}

fn constitution(it: &ConstitutionV1) -> Value {
    let mut written = fields!(ConstitutionV1 {
        constitution_epoch: text,
        previous_constitution_digest: text,
        effective_at: time,
        expires_at_optional: optional(time),
        allowed_autonomy_modes: list(text),
        objectives_non_goals: list(text),
        budgets_risk_actions_digest: text,
        independence_spec: independence,
        amendment_rules: list(text),
        old_runtime_approval_digest: text,
        safety_kernel_digest: text,
        quorum_signature_required: number_or_flag,
        policy: |_| Value::Null,
        human_approvals_required: text,
        webauthn_rp_id: text,
        webauthn_origins: list(text),
        relying_parties: list(relying_party),
        mission_refs: list(scope),
        checks: list(check),
        protections: list(paths::protection),
        reserved_resources: list(scope),
        blocks: list(block),
        evidence_optional: optional(|it: &Box<_>| evidence::rule(it)),
        served_paths: list(paths::served),
        change_approvals: list(text),
        forges: list(queue::forge_rules),
    })(it);
    written["policy_clauses"] = it.policy_clauses().map(clause).collect();
    written["owner_rules"] = it.owner_rules().iter().map(paths::owner_rule).collect();
    without(written, &["policy"])
}

fn base(it: &BaseV1) -> Value {
    fields!(BaseV1 { reference: text, head: hex })(it)
}

fn pull_request(it: &PullRequestV1) -> Value {
    fields!(PullRequestV1 { number: text, head: hex })(it)
}

fn check(it: &CheckV1) -> Value {
    fields!(CheckV1 {
        repository: text,
        name: text,
        ref_prefixes: list(text),
        command: text,
        time_limit_seconds: text,
        runners: list(text),
        defining_paths: list(text),
        options: check_options,
        terms: check_terms,
    })(it)
}

fn check_options(it: &CheckOptions) -> Value {
    fields!(CheckOptions { protection: text, tries: optional(text), allows_overlay: number_or_flag })(it)
}

fn check_terms(it: &CheckTermsV1) -> Value {
    fields!(CheckTermsV1 {
        setup_optional: optional(text),
        dependency_paths: list(text),
        test_paths: list(text),
        old_tests_may_change: |it: &bool| json!(it),
        needs_lfs: |it: &bool| json!(it),
        ci_optional: optional(text),
        hosts: list(text),
        setup_hosts: list(text),
        exempt_paths: list(text),
        cannot_fail: |it: &bool| json!(it),
    })(it)
}

fn block_change(it: &BlockPayload) -> Value {
    match it {
        BlockPayload::Ratify(it) => json!({ "ratify_block": block(it) }),
        BlockPayload::Archive(repository, name) => {
            json!({ "archive_block": { "repository": text(repository), "name": text(name) } })
        }
    }
}

fn branch(it: &GitRef) -> Value {
    json!({ "repository": text(&it.repository), "reference": text(&it.reference) })
}

fn block(it: &BlockV1) -> Value {
    fields!(BlockV1 {
        name: text,
        branch: branch,
        paths: list(text),
        checks: list(check),
        boundary_version: text,
        contract_version: text,
        risk_optional: optional(text),
    })(it)
}

fn block_receipt(BlockReceiptV1 { scope, checks }: &BlockReceiptV1) -> Value {
    let scope = fields!(BlockScopeV1 {
        name: text,
        boundary_version: text,
        contract_version: text,
        resolution_hash: text,
        is_touched: number_or_flag,
    })(scope);
    let checks = checks.iter().map(|(name, it)| (name.to_string(), text(it)));
    json!({ "scope": scope, "checks": Value::Object(checks.collect()) })
}

fn relying_party(it: &RelyingPartyV1) -> Value {
    fields!(RelyingPartyV1 { rp_id: text, origins: list(text) })(it)
}

fn independence(it: &IndependenceSpecV1) -> Value {
    let seat = fields!(VerifierSeat { verifier_id: text, failure_domain: text });
    fields!(IndependenceSpecV1 {
        four_voting_verifier_principals: list(seat),
        quorum_threshold: text,
        minimum_failure_domains: text,
        blind_isolation_policy_digest: text,
        nonvoting_sentinel_id: text,
        proposer_executor_nonvoting: number_or_flag,
    })(it)
}

fn clause(it: &PolicyClauseV1) -> Value {
    fields!(PolicyClauseV1 {
        clause_id: text,
        action_classes: list(text),
        risk_domains: list(text),
        resource_environment_scope: list(scope),
        required_gates: list(text),
        runners: list(text),
    })(it)
}

fn scope(it: &ResourceScope) -> Value {
    fields!(ResourceScope { repository: text, ref_prefix: text })(it)
}

fn promotion(it: &PromotionPayload) -> Value {
    fields!(PromotionPayload {
        grant: grant,
        replaces_optional: optional(text),
        dataset_digest: text,
        rollback_digest: text,
    })(it)
}

fn grant(it: &AutonomyGrantV1) -> Value {
    fields!(AutonomyGrantV1 {
        subject_id: text,
        role_id: text,
        mode: text,
        max_tier: text,
        action_classes: list(text),
        risk_domains: list(text),
        resource_environment_scope: list(scope),
        budget: text,
        promotion_receipt_id: text,
        issued_at: time,
        expires_at: time,
        constitution_epoch: text,
        autonomy_epoch: text,
        delegate_subject_ids: list(text),
        daily_budget_optional: optional(text),
        restorable_tier_optional: optional(text),
    })(it)
}

fn subject(it: &ClientIdentityV1) -> Value {
    fields!(ClientIdentityV1 {
        subject_id: text,
        actor_kind: text,
        public_key: text,
        app_host_identity: text,
        enrollment_evidence: text,
        scopes: list(text),
        issuer: text,
        created_at: time,
        revoked_at_optional: optional(time),
        person_optional: optional(text),
        admission_optional: optional(|it: &Box<_>| admission(it)),
    })(it)
}

fn human_key(it: &HumanKeyV1) -> Value {
    fields!(HumanKeyV1 {
        subject_id: text,
        credential_id: hex,
        public_key: hex,
        platform: text,
        attestation_class: text,
        app_host_identity: text,
        enrollment_evidence: text,
        scopes: list(text),
        created_at: time,
        rotated_at_optional: optional(time),
        revoked_at_optional: optional(time),
        counter: number_or_flag,
        backup_eligible: number_or_flag,
        relying_party_optional: optional(text),
    })(it)
}

fn node(it: &RosterNode) -> Value {
    fields!(RosterNode {
        node_id: text,
        name: text,
        seat: text,
        log_key: text,
        cosigner_key: text,
        record_key: text,
        admission_optional: optional(|it: &Box<_>| admission(it)),
        joining_optional: optional(joining),
    })(it)
}

fn verifier(it: &RosterVerifier) -> Value {
    fields!(RosterVerifier {
        verifier_id: text,
        identifier: number_or_flag,
        failure_domain: text,
        vote_key: text,
        witness_key: text,
        builds_digest: text,
        policy_digest: text,
        admission_optional: optional(|it: &Box<_>| admission(it)),
    })(it)
}

fn admission(it: &AdmissionV1) -> Value {
    fields!(AdmissionV1 { tls_key: hex, expires_at: time, enrolment: hex, address: text, peer_address: text })(it)
}

fn joining(it: &JoiningV1) -> Value {
    fields!(JoiningV1 { replaces_optional: optional(text) })(it)
}

fn admit(it: &AdmitPayload) -> Value {
    fields!(AdmitPayload { subject: subject, human_keys: list(human_key), grant_optional: optional(promotion) })(it)
}

fn repository(it: &RepositoryPayload) -> Value {
    fields!(RepositoryPayload {
        repository: location,
        gate: subject,
        subjects: list(text),
        constitution_optional: |it: &Option<Box<_>>| it.as_deref().map_or(Value::Null, constitution),
    })(it)
}

fn location(it: &RepositoryV1) -> Value {
    fields!(RepositoryV1 { name: text, url: text })(it)
}

fn renewal(it: &RenewalPayload) -> Value {
    fields!(RenewalPayload {
        grant_id: text,
        subject_id: text,
        budget: text,
        daily_budget_optional: optional(text),
        expires_at: time,
        dataset_digest: text,
        rollback_digest: text,
    })(it)
}

fn restoration(it: &RestorationPayload) -> Value {
    fields!(RestorationPayload { grants: list(restored), dataset_digest: text, rollback_digest: text })(it)
}

fn restored(it: &RestoredGrant) -> Value {
    fields!(RestoredGrant { grant_id: text, subject_id: text, tier: text })(it)
}

fn roster_change(it: &RosterPayload) -> Value {
    match it {
        RosterPayload::Join(it) => json!({ "join": node(it) }),
        RosterPayload::Promote(it) => json!({ "promote": { "node_id": text(it) } }),
        RosterPayload::Remove(it) => json!({ "remove": { "node_id": text(it) } }),
        RosterPayload::Builds(it) => json!({ "builds": evidence::builds(it) }),
        RosterPayload::Readmit(node, it) => {
            json!({ "readmit": { "node_id": text(node), "admission": admission(it) } })
        }
    }
}

#[cfg(test)]
mod tests;
