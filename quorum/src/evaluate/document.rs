//! Writes an intent, with what the verifier knows about it, as one JSON document. The evaluator `command` passes it to
//! an external program. The evaluator `http` uses only the part that describes a guarded call.
//!
//! Most functions here convert one value to JSON, and are named after that value. Records are destructured field by
//! field, so a new field does not compile until it is listed here.
//!
//! Users' programs read the members by name, so each name is a literal that never changes. A missing value is `null`.
//! Integers of 64 bits, digests, keys and times are text, as in `docs/reference/output.md`.

use std::fmt::Display;

use redlatch_types::Bytes;
use redlatch_types::records::BaseBranch;
use redlatch_types::records::CheckRule;
use redlatch_types::records::PullRequestLink;
use redlatch_types::records::*;
use redlatch_types::time::rfc3339;
use serde_json::{Map, Value, json};

use super::{BallotCount, BallotHistory, EvaluatorInput};

/// Version of the document. It rises when a field is removed or changes its meaning, not when a field is added.
pub(super) const VERSION: u32 = 1;

/// Expands to a closure that converts a record to a JSON object. List each field as `"member" = field: to_json`, where
/// `to_json` is the function that converts it, or after `without` if the object leaves it out.
macro_rules! object_converter {
    ($type:ident { $($member:literal = $field:ident: $to_json:expr),* $(,)? } $(without $($omitted:ident),+)?) => {
        |record: &$type| {
            let $type { $($field: _,)* $($($omitted: _,)+)? } = record;
            let members = [$(($member.to_owned(), $to_json(&record.$field)),)*];
            Value::Object(members.into_iter().collect())
        }
    };
}

// These modules use the macro `object_converter`, so they must be declared after it.
mod declined;
mod evidence;
mod paths;
mod queue;

/// Returns the document for an input. The calling evaluator may add members of its own.
pub(super) fn of(input: &EvaluatorInput) -> Map<String, Value> {
    let members = [
        ("version", json!(VERSION)),
        ("intent_digest", text(&input.frozen.digest())),
        ("frozen_at", time(&input.frozen.state_time())),
        ("intent", intent(input.intent())),
        ("grant", optional(grant)(&input.grant)),
        ("past", ballot_history(&input.past)),
    ];
    let members = members.into_iter();
    members.map(|(name, value)| (name.to_owned(), value)).collect()
}

fn text(value: &impl Display) -> Value {
    Value::String(value.to_string())
}

fn hex(value: &Bytes) -> Value {
    Value::String(hex::encode(&value.0))
}

fn time(value: &u64) -> Value {
    Value::String(rfc3339(*value))
}

fn number_or_flag<T: Copy + Into<Value>>(value: &T) -> Value {
    (*value).into()
}

fn optional<T>(to_json: impl Fn(&T) -> Value) -> impl Fn(&Option<T>) -> Value {
    move |value| value.as_ref().map_or(Value::Null, &to_json)
}

fn list<T>(to_json: impl Fn(&T) -> Value) -> impl Fn(&Vec<T>) -> Value {
    move |values| values.iter().map(&to_json).collect()
}

fn ballot_history(record: &BallotHistory) -> Value {
    object_converter!(BallotHistory {
        "proposer_hour" = proposer_hour: ballot_count,
        "proposer_day" = proposer_day: ballot_count,
        "resource_hour" = resource_hour: ballot_count,
        "resource_day" = resource_day: ballot_count,
    })(record)
}

fn ballot_count(record: &BallotCount) -> Value {
    object_converter!(BallotCount { "ballots" = ballots: text, "approved" = approved: text })(record)
}

fn intent(record: &Intent) -> Value {
    let mut written = object_converter!(Intent {
        "intent_canonicalization_version" = intent_canonicalization_version: text,
        "issuer_subject_id" = issuer_subject_id: text,
        "decision_subject_id" = decision_subject_id: text,
        "caller_subject_id" = caller_subject_id: text,
        "proposer_subject_id" = proposer_subject_id: text,
        "executor_subject_id" = executor_subject_id: optional(text),
        "delegation_grant_digest" = delegation_grant_digest: optional(text),
        "promotion_target_subject_id" = promotion_target_subject_id: optional(text),
        "audience" = audience: text,
        "action" = action: text,
        "payload" = payload: payload,
        "action_payload_digest" = action_payload_digest: text,
        "required_authority_variant" = required_authority_variant: text,
        "action_policy_registry_digest" = action_policy_registry_digest: text,
        "classifier_decision_digest" = classifier_decision_digest: text,
        "active_mode" = active_mode: text,
        "autonomy_activation_receipt_id" = autonomy_activation_receipt_id: text,
        "applicable_grant_id" = applicable_grant_id: optional(text),
        "applicable_grant_digest" = applicable_grant_digest: optional(text),
        "tier" = tier: text,
        "risk" = risk: text,
        "risk_scope_digest" = risk_scope_digest: text,
        "candidate_digest" = candidate_digest: optional(text),
        "constitution_digest" = constitution_digest: text,
        "constitution_epoch" = constitution_epoch: text,
        "autonomy_epoch" = autonomy_epoch: text,
        "safety_kernel_digest" = safety_kernel_digest: text,
        "quorum_policy_digest" = quorum_policy_digest: text,
        "independence_spec_digest" = independence_spec_digest: text,
        "expected_store_epoch" = expected_store_epoch: text,
        "expected_store_version" = expected_store_version: text,
        "expected_boundary_version" = expected_boundary_version: text,
        "expected_contract_version" = expected_contract_version: text,
        "organism_repo_brain_digest" = organism_repo_brain_digest: text,
        "mission_head_block_candidate_promotion_digest" = mission_head_block_candidate_promotion_digest: text,
        "mode_grant_tier_risk_scope_budget_digest" = mode_grant_tier_risk_scope_budget_digest: text,
        "metric_evidence_rollout_rollback_digest" = metric_evidence_rollout_rollback_digest: text,
        "evidence" = evidence: list(text),
        "rollback" = rollback: rollback,
        "mission_id" = mission_id: optional(text),
        "idempotency_key" = idempotency_key: text,
        "nonce" = nonce: text,
        "expires_at" = expires_at: time,
        "effect_deadline_ms" = effect_deadline_ms: text,
        "ingress" = ingress: text,
        "effects" = effects: list(text),
        "base" = base: optional(base),
        "waived_checks" = waived_checks: list(text),
        "redefined_checks" = redefined_checks: list(text),
        "blocks" = blocks: list(block_receipt),
        "measured" = measured: optional(|boxed: &Box<_>| evidence::measured(boxed)),
        "contents" = contents: optional(|boxed: &Box<_>| declined::contents(boxed)),
        "request" = request: optional(|boxed: &Box<_>| queue::request(boxed)),
        "change" = change: optional(|boxed: &Box<_>| queue::change(boxed)),
        "declined" = declined: optional(|boxed: &Box<_>| declined::earlier(boxed)),
        "pull_request" = pull_request: optional(pull_request),
    } without legacy_notes, typed_notes, feature_level, void_receipts)(record);
    written["weakened_checks"] = warnings(record);
    written
}

/// Lists the warnings among the intent's notes, each with its check and its reason.
///
/// The notes that name owners, or only record an earlier failed run of a check, are left out. Otherwise a policy that
/// refuses all warnings would refuse them.
fn warnings(intent: &Intent) -> Value {
    let warnings =
        intent.notes().into_iter().filter(|(_, note)| note.kind.is_warning() && note.kind != NoteKind::Owners);
    warnings.map(|(name, note)| json!({ "check": text(&name), "reasons": [text(&note.text)] })).collect()
}

fn rollback(plan: &RollbackPlan) -> Value {
    match plan {
        RollbackPlan::MoveRefBack => json!("move_ref_back"),
        RollbackPlan::FreezeRef => json!("freeze_ref"),
        RollbackPlan::Revert => json!("revert"),
    }
}

/// Converts the payload of an action. The result does not name the action, because the intent's member `action` does.
/// If an action has several kinds of changes, the result is an object with one member, named after the kind.
fn payload(action: &ActionPayload) -> Value {
    match action {
        ActionPayload::Land(record) => land(record),
        ActionPayload::ReleasePromote(record)
        | ActionPayload::BlockRatify(record)
        | ActionPayload::BlockArchive(record)
        | ActionPayload::ExternalEffect(record) => swap(record),
        ActionPayload::Call(record) => {
            let mut members = swap(&record.swap);
            members["call"] = call(&record.call);
            members
        }
        ActionPayload::ConstitutionAmend(record) => object_converter!(AmendPayload {
            "constitution" = constitution: constitution,
        })(record),
        ActionPayload::ModeActivate(record) => object_converter!(ModePayload {
            "mode" = mode: text,
            "activates_at" = activates_at: time,
            "gate_receipts_digest" = gate_receipts_digest: text,
            "rollback_plan_digest" = rollback_plan_digest: text,
        })(record),
        ActionPayload::GrantChange(change) => match &**change {
            GrantPayload::Promote(record) => json!({ "promote": promotion(record) }),
            GrantPayload::Demote { grant_id: grant, tier } => {
                json!({ "demote": { "grant_id": text(grant), "max_tier": text(tier) } })
            }
            GrantPayload::Revoke(grant) => json!({ "revoke": { "grant_id": text(grant) } }),
            GrantPayload::Renew(record) => json!({ "renew": renewal(record) }),
            GrantPayload::Restore(record) => json!({ "restore": restoration(record) }),
        },
        ActionPayload::SubjectChange(record) => subject_change(record),
        ActionPayload::BlockChange(record) => block_change(record),
        ActionPayload::EvidenceChange(record) => evidence::change(record.as_deref()),
        ActionPayload::KeyChange(change) => match &**change {
            KeyPayload::Enrol(record) => json!({ "enrol": human_key(record) }),
            KeyPayload::Rotate { old_id: old, key: record } => {
                json!({ "rotate": { "key_id": text(old), "key": human_key(record) } })
            }
            KeyPayload::Revoke(old) => json!({ "revoke": { "key_id": text(old) } }),
        },
        ActionPayload::RosterChange(record) => roster_change(record),
        ActionPayload::VerifierSetChange(record) => json!({ "verifiers": list(verifier)(record) }),
        ActionPayload::ResetFrozen(record) => object_converter!(ResetPayload {
            "grounds" = grounds: list(text),
            "cause" = cause: text,
        })(record),
        ActionPayload::AdoptHead(record) => {
            json!({ "adopt": payload(&ActionPayload::Land(record.clone())) })
        }
        ActionPayload::ResolveEffect(record) => object_converter!(ResolvePayload {
            "transaction_id" = transaction_id: text,
            "outcome" = outcome: text,
            "observed_head" = observed_head: hex,
        })(record),
    }
}

fn subject_change(change: &SubjectPayload) -> Value {
    match change {
        SubjectPayload::Enrol(record) => json!({ "enrol": subject(record) }),
        SubjectPayload::Rotate(record) => json!({ "rotate": subject(record) }),
        SubjectPayload::Revoke(id) => json!({ "revoke": { "subject_id": text(id) } }),
        SubjectPayload::Admit(record) => json!({ "admit": admit(record) }),
        SubjectPayload::AddRepository(record) => json!({ "add_repository": repository(record) }),
        SubjectPayload::Rescope { subject_id: id, scopes } => {
            json!({ "rescope": { "subject_id": text(id), "scopes": scopes.iter().map(text).collect::<Vec<_>>() } })
        }
        SubjectPayload::Readmit { subject_id: id, admission: record } => {
            json!({ "readmit": { "subject_id": text(id), "admission": admission(record) } })
        }
    }
}

fn land(record: &LandPayload) -> Value {
    let resource = object_converter!(GitRef { "repository" = repository: text, "reference" = reference: text });
    object_converter!(LandPayload { "resource" = resource: resource, "old" = old: hex, "new" = new: hex })(record)
}

fn swap(record: &SwapPayload) -> Value {
    let resource = object_converter!(ExternalResource { "realm" = realm: text, "path" = path: text });
    object_converter!(SwapPayload { "resource" = resource: resource, "old" = old: hex, "new" = new: hex })(record)
}

/// Converts a guarded call as its action receives it, and so without its rule about repeats.
pub(super) fn call(record: &GuardedCall) -> Value {
    let GuardedCall { action, definition_digest, arguments, inputs, repeat_rule: _, is_again: _ } = record;
    let argument = object_converter!(CallArgument { "name" = name: text, "value" = value: text });
    let input = object_converter!(CallInput { "name" = name: text, "digest" = digest: text, "bytes" = bytes: text });
    json!({
        "action": text(action),
        "definition_digest": text(definition_digest),
        "arguments": list(argument)(arguments),
        "inputs": list(input)(inputs),
    })
}

fn constitution(record: &Constitution) -> Value {
    let mut written = object_converter!(Constitution {
        "constitution_epoch" = constitution_epoch: text,
        "previous_constitution_digest" = previous_constitution_digest: text,
        "effective_at" = effective_at: time,
        "expires_at" = expires_at: optional(time),
        "allowed_autonomy_modes" = allowed_autonomy_modes: list(text),
        "objectives_non_goals" = objectives_non_goals: list(text),
        "budgets_risk_actions_digest" = budgets_risk_actions_digest: text,
        "independence_spec" = independence_spec: independence,
        "amendment_rules" = amendment_rules: list(text),
        "old_runtime_approval_digest" = old_runtime_approval_digest: text,
        "safety_kernel_digest" = safety_kernel_digest: text,
        "quorum_signature_required" = quorum_signature_required: number_or_flag,
        "human_approvals_required" = human_approvals_required: text,
        "webauthn_rp_id" = webauthn_rp_id: text,
        "webauthn_origins" = webauthn_origins: list(text),
        "relying_parties" = relying_parties: list(relying_party),
        "mission_refs" = mission_refs: list(scope),
        "checks" = checks: list(check),
        "protections" = protections: list(paths::protection),
        "reserved_resources" = reserved_resources: list(scope),
        "blocks" = blocks: list(block),
        "evidence" = evidence: optional(|boxed: &Box<_>| evidence::rule(boxed)),
        "served_paths" = served_paths: list(paths::served),
        "change_approvals" = change_approvals: list(text),
        "forges" = forges: list(queue::forge_rules),
    } without policy)(record);
    written["policy_clauses"] = record.policy_clauses().map(clause).collect();
    written["owner_rules"] = record.owner_rules().iter().map(paths::owner_rule).collect();
    written
}

fn base(record: &BaseBranch) -> Value {
    object_converter!(BaseBranch { "reference" = reference: text, "head" = head: hex })(record)
}

fn pull_request(record: &PullRequestLink) -> Value {
    object_converter!(PullRequestLink { "number" = number: text, "head" = head: hex })(record)
}

fn check(record: &CheckRule) -> Value {
    object_converter!(CheckRule {
        "repository" = repository: text,
        "name" = name: text,
        "ref_prefixes" = ref_prefixes: list(text),
        "command" = command: text,
        "time_limit_seconds" = time_limit_seconds: text,
        "runners" = runners: list(text),
        "defining_paths" = defining_paths: list(text),
        "options" = options: check_options,
        "terms" = terms: check_terms,
    })(record)
}

fn check_options(record: &CheckOptions) -> Value {
    object_converter!(CheckOptions {
        "protection" = protection: text,
        "tries" = tries: optional(text),
        "allows_overlay" = allows_overlay: number_or_flag,
    })(record)
}

fn check_terms(record: &CheckTerms) -> Value {
    object_converter!(CheckTerms {
        "setup" = setup: optional(text),
        "dependency_paths" = dependency_paths: list(text),
        "test_paths" = test_paths: list(text),
        "old_tests_may_change" = old_tests_may_change: number_or_flag,
        "needs_lfs" = needs_lfs: number_or_flag,
        "ci" = ci: optional(text),
        "hosts" = hosts: list(text),
        "setup_hosts" = setup_hosts: list(text),
        "exempt_paths" = exempt_paths: list(text),
        "cannot_fail" = cannot_fail: number_or_flag,
    })(record)
}

fn block_change(change: &BlockPayload) -> Value {
    match change {
        BlockPayload::Ratify(record) => json!({ "ratify_block": block(record) }),
        BlockPayload::Archive { repository, name } => {
            json!({ "archive_block": { "repository": text(repository), "name": text(name) } })
        }
    }
}

fn branch(record: &GitRef) -> Value {
    json!({ "repository": text(&record.repository), "reference": text(&record.reference) })
}

fn block(record: &RepositoryBlock) -> Value {
    object_converter!(RepositoryBlock {
        "name" = name: text,
        "branch" = branch: branch,
        "paths" = paths: list(text),
        "checks" = checks: list(check),
        "boundary_version" = boundary_version: text,
        "contract_version" = contract_version: text,
        "risk" = risk: optional(text),
    })(record)
}

fn block_receipt(BlockReceipt { scope, checks }: &BlockReceipt) -> Value {
    let scope = object_converter!(BlockScope {
        "name" = name: text,
        "boundary_version" = boundary_version: text,
        "contract_version" = contract_version: text,
        "resolution_hash" = resolution_hash: text,
        "is_touched" = is_touched: number_or_flag,
    })(scope);
    let checks = checks.iter().map(|(name, value)| (name.to_string(), text(value)));
    json!({ "scope": scope, "checks": Value::Object(checks.collect()) })
}

fn relying_party(record: &PasskeySite) -> Value {
    object_converter!(PasskeySite { "rp_id" = rp_id: text, "origins" = origins: list(text) })(record)
}

fn independence(record: &IndependenceRule) -> Value {
    let seat =
        object_converter!(VerifierSeat { "verifier_id" = verifier_id: text, "failure_domain" = failure_domain: text });
    object_converter!(IndependenceRule {
        "four_voting_verifier_principals" = four_voting_verifier_principals: list(seat),
        "quorum_threshold" = quorum_threshold: text,
        "minimum_failure_domains" = minimum_failure_domains: text,
        "blind_isolation_policy_digest" = blind_isolation_policy_digest: text,
        "nonvoting_sentinel_id" = nonvoting_sentinel_id: text,
        "proposer_executor_nonvoting" = proposer_executor_nonvoting: number_or_flag,
    })(record)
}

fn clause(record: &PolicyClause) -> Value {
    object_converter!(PolicyClause {
        "clause_id" = clause_id: text,
        "action_classes" = action_classes: list(text),
        "risk_domains" = risk_domains: list(text),
        "resource_environment_scope" = resource_environment_scope: list(scope),
        "required_gates" = required_gates: list(text),
        "runners" = runners: list(text),
    })(record)
}

fn scope(record: &ResourceScope) -> Value {
    object_converter!(ResourceScope { "repository" = repository: text, "ref_prefix" = ref_prefix: text })(record)
}

fn promotion(record: &PromotionPayload) -> Value {
    object_converter!(PromotionPayload {
        "grant" = grant: grant,
        "replaces" = replaces: optional(text),
        "dataset_digest" = dataset_digest: text,
        "rollback_digest" = rollback_digest: text,
    })(record)
}

fn grant(record: &AutonomyGrant) -> Value {
    object_converter!(AutonomyGrant {
        "subject_id" = subject_id: text,
        "role_id" = role_id: text,
        "mode" = mode: text,
        "max_tier" = max_tier: text,
        "action_classes" = action_classes: list(text),
        "risk_domains" = risk_domains: list(text),
        "resource_environment_scope" = resource_environment_scope: list(scope),
        "budget" = budget: text,
        "promotion_receipt_id" = promotion_receipt_id: text,
        "issued_at" = issued_at: time,
        "expires_at" = expires_at: time,
        "constitution_epoch" = constitution_epoch: text,
        "autonomy_epoch" = autonomy_epoch: text,
        "delegate_subject_ids" = delegate_subject_ids: list(text),
        "daily_budget" = daily_budget: optional(text),
        "restorable_tier" = restorable_tier: optional(text),
    })(record)
}

fn subject(record: &ClientIdentity) -> Value {
    object_converter!(ClientIdentity {
        "subject_id" = subject_id: text,
        "actor_kind" = actor_kind: text,
        "public_key" = public_key: text,
        "app_host_identity" = app_host_identity: text,
        "enrollment_evidence" = enrollment_evidence: text,
        "scopes" = scopes: list(text),
        "issuer" = issuer: text,
        "created_at" = created_at: time,
        "revoked_at" = revoked_at: optional(time),
        "person" = person: optional(text),
        "admission" = admission: optional(|boxed: &Box<_>| admission(boxed)),
    })(record)
}

fn human_key(record: &EnrolledKey) -> Value {
    object_converter!(EnrolledKey {
        "subject_id" = subject_id: text,
        "credential_id" = credential_id: hex,
        "public_key" = public_key: hex,
        "platform" = platform: text,
        "attestation_class" = attestation_class: text,
        "app_host_identity" = app_host_identity: text,
        "enrollment_evidence" = enrollment_evidence: text,
        "scopes" = scopes: list(text),
        "created_at" = created_at: time,
        "rotated_at" = rotated_at: optional(time),
        "revoked_at" = revoked_at: optional(time),
        "counter" = counter: number_or_flag,
        "backup_eligible" = backup_eligible: number_or_flag,
        "relying_party" = relying_party: optional(text),
    })(record)
}

fn node(record: &RosterNode) -> Value {
    object_converter!(RosterNode {
        "node_id" = node_id: text,
        "name" = name: text,
        "seat" = seat: text,
        "log_key" = log_key: text,
        "cosigner_key" = cosigner_key: text,
        "record_key" = record_key: text,
        "admission" = admission: optional(|boxed: &Box<_>| admission(boxed)),
        "joining" = joining: optional(joining),
    })(record)
}

fn verifier(record: &RosterVerifier) -> Value {
    object_converter!(RosterVerifier {
        "verifier_id" = verifier_id: text,
        "identifier" = identifier: number_or_flag,
        "failure_domain" = failure_domain: text,
        "vote_key" = vote_key: text,
        "witness_key" = witness_key: text,
        "builds_digest" = builds_digest: text,
        "policy_digest" = policy_digest: text,
        "admission" = admission: optional(|boxed: &Box<_>| admission(boxed)),
    })(record)
}

fn admission(record: &TlsAdmission) -> Value {
    object_converter!(TlsAdmission {
        "tls_key" = tls_key: hex,
        "expires_at" = expires_at: time,
        "enrolment" = enrolment: hex,
        "address" = address: text,
        "peer_address" = peer_address: text,
    })(record)
}

fn joining(record: &NodeJoining) -> Value {
    object_converter!(NodeJoining { "replaces" = replaces: optional(text) })(record)
}

fn admit(record: &AdmitPayload) -> Value {
    object_converter!(AdmitPayload {
        "subject" = subject: subject,
        "human_keys" = human_keys: list(human_key),
        "grant" = grant: optional(promotion),
    })(record)
}

fn repository(record: &RepositoryPayload) -> Value {
    object_converter!(RepositoryPayload {
        "repository" = repository: location,
        "gate" = gate: subject,
        "subjects" = subjects: list(text),
        "constitution" = constitution: |boxed: &Option<Box<_>>| boxed.as_deref().map_or(Value::Null, constitution),
    })(record)
}

fn location(record: &AddedRepository) -> Value {
    object_converter!(AddedRepository { "name" = name: text, "url" = url: text })(record)
}

fn renewal(record: &RenewalPayload) -> Value {
    object_converter!(RenewalPayload {
        "grant_id" = grant_id: text,
        "subject_id" = subject_id: text,
        "budget" = budget: text,
        "daily_budget" = daily_budget: optional(text),
        "expires_at" = expires_at: time,
        "dataset_digest" = dataset_digest: text,
        "rollback_digest" = rollback_digest: text,
    })(record)
}

fn restoration(record: &RestorationPayload) -> Value {
    object_converter!(RestorationPayload {
        "grants" = grants: list(restored),
        "dataset_digest" = dataset_digest: text,
        "rollback_digest" = rollback_digest: text,
    })(record)
}

fn restored(record: &RestoredGrant) -> Value {
    object_converter!(RestoredGrant { "grant_id" = grant_id: text, "subject_id" = subject_id: text, "tier" = tier: text })(
        record,
    )
}

fn roster_change(change: &RosterPayload) -> Value {
    match change {
        RosterPayload::Join(record) => json!({ "join": node(record) }),
        RosterPayload::Promote(id) => json!({ "promote": { "node_id": text(id) } }),
        RosterPayload::Remove(id) => json!({ "remove": { "node_id": text(id) } }),
        RosterPayload::Builds(record) => json!({ "builds": evidence::builds(record) }),
        RosterPayload::Readmit { node_id: node, admission: record } => {
            json!({ "readmit": { "node_id": text(node), "admission": admission(record) } })
        }
    }
}

#[cfg(test)]
mod tests;
