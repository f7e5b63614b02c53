//! Writes an intent, with what the verifier knows about it, as one JSON object: the *document*. The evaluator `command`
//! passes the document to an external program. The evaluator `http` uses only the part that describes a guarded call.
//!
//! A *form* is a function that converts one value to JSON. Most functions here are forms, and are named after the value
//! that they convert. Records are destructured field by field, so a new field does not compile until it has a form.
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

use super::{BallotCount, BallotHistory, Case};

/// Version of the document. It rises when a field is removed or changes its meaning, not when a field is added.
pub(super) const VERSION: u32 = 1;

/// Expands to a closure that writes a record as a JSON object. The macro's input lists each field as
/// `"member" = field: form`, or after `without` if the object leaves it out. So `fields!(Type { ... })(it)` builds the
/// closure, and at once applies it to the record `it`.
macro_rules! fields {
    ($type:ident { $($member:literal = $field:ident: $form:expr),* $(,)? } $(without $($omitted:ident),+)?) => {
        |record: &$type| {
            let $type { $($field: _,)* $($($omitted: _,)+)? } = record;
            let members = [$(($member.to_owned(), $form(&record.$field)),)*];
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
        "proposer_hour" = proposer_hour: ballot_count,
        "proposer_day" = proposer_day: ballot_count,
        "resource_hour" = resource_hour: ballot_count,
        "resource_day" = resource_day: ballot_count,
    })(it)
}

fn ballot_count(it: &BallotCount) -> Value {
    fields!(BallotCount { "ballots" = ballots: text, "approved" = approved: text })(it)
}

fn intent(it: &Intent) -> Value {
    let mut written = fields!(Intent {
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
        "measured" = measured: optional(|it: &Box<_>| evidence::measured(it)),
        "contents" = contents: optional(|it: &Box<_>| declined::contents(it)),
        "request" = request: optional(|it: &Box<_>| queue::request(it)),
        "change" = change: optional(|it: &Box<_>| queue::change(it)),
        "declined" = declined: optional(|it: &Box<_>| declined::earlier(it)),
        "pull_request" = pull_request: optional(pull_request),
    } without marked_notes, typed_notes, feature_level, void_receipts)(it);
    written["weakened_checks"] = warnings(it);
    written
}

/// Lists the warnings among the intent's notes, each with its check and its reason.
///
/// The notes that name owners, or only record an earlier failed run of a check, are left out. Otherwise a policy that
/// refuses all warnings would refuse them.
fn warnings(intent: &Intent) -> Value {
    let warnings = intent.notes().into_iter().filter(|(_, it)| it.kind.is_warning() && it.kind != NoteKind::Owners);
    warnings.map(|(name, it)| json!({ "check": text(&name), "reasons": [text(&it.text)] })).collect()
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
        ActionPayload::ConstitutionAmend(it) => fields!(AmendPayload {
            "constitution" = constitution: constitution,
        })(it),
        ActionPayload::ModeActivate(it) => fields!(ModePayload {
            "mode" = mode: text,
            "activates_at" = activates_at: time,
            "gate_receipts_digest" = gate_receipts_digest: text,
            "rollback_plan_digest" = rollback_plan_digest: text,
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
        ActionPayload::ResetFrozen(it) => fields!(ResetPayload {
            "grounds" = grounds: list(text),
            "cause" = cause: text,
        })(it),
        ActionPayload::AdoptHead(it) => {
            json!({ "adopt": payload(&ActionPayload::Land(it.clone())) })
        }
        ActionPayload::ResolveEffect(it) => fields!(ResolvePayload {
            "transaction_id" = transaction_id: text,
            "outcome" = outcome: text,
            "observed_head" = observed_head: hex,
        })(it),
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
    let resource = fields!(GitRef { "repository" = repository: text, "reference" = reference: text });
    fields!(LandPayload { "resource" = resource: resource, "old" = old: hex, "new" = new: hex })(it)
}

fn swap(it: &SwapPayload) -> Value {
    let resource = fields!(ExternalResource { "realm" = realm: text, "path" = path: text });
    fields!(SwapPayload { "resource" = resource: resource, "old" = old: hex, "new" = new: hex })(it)
}

/// Converts a guarded call as its action receives it, and so without its rule about repeats.
pub(super) fn call(it: &GuardedCall) -> Value {
    let GuardedCall { action, definition_digest, arguments, inputs, repeat_rule: _, is_again: _ } = it;
    let argument = fields!(CallArgument { "name" = name: text, "value" = value: text });
    let input = fields!(CallInput { "name" = name: text, "digest" = digest: text, "bytes" = bytes: text });
    json!({
        "action": text(action),
        "definition_digest": text(definition_digest),
        "arguments": list(argument)(arguments),
        "inputs": list(input)(inputs),
    })
}

fn constitution(it: &Constitution) -> Value {
    let mut written = fields!(Constitution {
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
        "evidence" = evidence: optional(|it: &Box<_>| evidence::rule(it)),
        "served_paths" = served_paths: list(paths::served),
        "change_approvals" = change_approvals: list(text),
        "forges" = forges: list(queue::forge_rules),
    } without policy)(it);
    written["policy_clauses"] = it.policy_clauses().map(clause).collect();
    written["owner_rules"] = it.owner_rules().iter().map(paths::owner_rule).collect();
    written
}

fn base(it: &BaseBranch) -> Value {
    fields!(BaseBranch { "reference" = reference: text, "head" = head: hex })(it)
}

fn pull_request(it: &PullRequestLink) -> Value {
    fields!(PullRequestLink { "number" = number: text, "head" = head: hex })(it)
}

fn check(it: &CheckRule) -> Value {
    fields!(CheckRule {
        "repository" = repository: text,
        "name" = name: text,
        "ref_prefixes" = ref_prefixes: list(text),
        "command" = command: text,
        "time_limit_seconds" = time_limit_seconds: text,
        "runners" = runners: list(text),
        "defining_paths" = defining_paths: list(text),
        "options" = options: check_options,
        "terms" = terms: check_terms,
    })(it)
}

fn check_options(it: &CheckOptions) -> Value {
    fields!(CheckOptions {
        "protection" = protection: text,
        "tries" = tries: optional(text),
        "allows_overlay" = allows_overlay: number_or_flag,
    })(it)
}

fn check_terms(it: &CheckTerms) -> Value {
    fields!(CheckTerms {
        "setup" = setup: optional(text),
        "dependency_paths" = dependency_paths: list(text),
        "test_paths" = test_paths: list(text),
        "old_tests_may_change" = old_tests_may_change: |it: &bool| json!(it),
        "needs_lfs" = needs_lfs: |it: &bool| json!(it),
        "ci" = ci: optional(text),
        "hosts" = hosts: list(text),
        "setup_hosts" = setup_hosts: list(text),
        "exempt_paths" = exempt_paths: list(text),
        "cannot_fail" = cannot_fail: |it: &bool| json!(it),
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

fn block(it: &RepositoryBlock) -> Value {
    fields!(RepositoryBlock {
        "name" = name: text,
        "branch" = branch: branch,
        "paths" = paths: list(text),
        "checks" = checks: list(check),
        "boundary_version" = boundary_version: text,
        "contract_version" = contract_version: text,
        "risk" = risk: optional(text),
    })(it)
}

fn block_receipt(BlockReceipt { scope, checks }: &BlockReceipt) -> Value {
    let scope = fields!(BlockScope {
        "name" = name: text,
        "boundary_version" = boundary_version: text,
        "contract_version" = contract_version: text,
        "resolution_hash" = resolution_hash: text,
        "is_touched" = is_touched: number_or_flag,
    })(scope);
    let checks = checks.iter().map(|(name, it)| (name.to_string(), text(it)));
    json!({ "scope": scope, "checks": Value::Object(checks.collect()) })
}

fn relying_party(it: &PasskeySite) -> Value {
    fields!(PasskeySite { "rp_id" = rp_id: text, "origins" = origins: list(text) })(it)
}

fn independence(it: &IndependenceRule) -> Value {
    let seat = fields!(VerifierSeat { "verifier_id" = verifier_id: text, "failure_domain" = failure_domain: text });
    fields!(IndependenceRule {
        "four_voting_verifier_principals" = four_voting_verifier_principals: list(seat),
        "quorum_threshold" = quorum_threshold: text,
        "minimum_failure_domains" = minimum_failure_domains: text,
        "blind_isolation_policy_digest" = blind_isolation_policy_digest: text,
        "nonvoting_sentinel_id" = nonvoting_sentinel_id: text,
        "proposer_executor_nonvoting" = proposer_executor_nonvoting: number_or_flag,
    })(it)
}

fn clause(it: &PolicyClause) -> Value {
    fields!(PolicyClause {
        "clause_id" = clause_id: text,
        "action_classes" = action_classes: list(text),
        "risk_domains" = risk_domains: list(text),
        "resource_environment_scope" = resource_environment_scope: list(scope),
        "required_gates" = required_gates: list(text),
        "runners" = runners: list(text),
    })(it)
}

fn scope(it: &ResourceScope) -> Value {
    fields!(ResourceScope { "repository" = repository: text, "ref_prefix" = ref_prefix: text })(it)
}

fn promotion(it: &PromotionPayload) -> Value {
    fields!(PromotionPayload {
        "grant" = grant: grant,
        "replaces" = replaces: optional(text),
        "dataset_digest" = dataset_digest: text,
        "rollback_digest" = rollback_digest: text,
    })(it)
}

fn grant(it: &AutonomyGrant) -> Value {
    fields!(AutonomyGrant {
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
    })(it)
}

fn subject(it: &ClientIdentity) -> Value {
    fields!(ClientIdentity {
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
        "admission" = admission: optional(|it: &Box<_>| admission(it)),
    })(it)
}

fn human_key(it: &EnrolledKey) -> Value {
    fields!(EnrolledKey {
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
    })(it)
}

fn node(it: &RosterNode) -> Value {
    fields!(RosterNode {
        "node_id" = node_id: text,
        "name" = name: text,
        "seat" = seat: text,
        "log_key" = log_key: text,
        "cosigner_key" = cosigner_key: text,
        "record_key" = record_key: text,
        "admission" = admission: optional(|it: &Box<_>| admission(it)),
        "joining" = joining: optional(joining),
    })(it)
}

fn verifier(it: &RosterVerifier) -> Value {
    fields!(RosterVerifier {
        "verifier_id" = verifier_id: text,
        "identifier" = identifier: number_or_flag,
        "failure_domain" = failure_domain: text,
        "vote_key" = vote_key: text,
        "witness_key" = witness_key: text,
        "builds_digest" = builds_digest: text,
        "policy_digest" = policy_digest: text,
        "admission" = admission: optional(|it: &Box<_>| admission(it)),
    })(it)
}

fn admission(it: &TlsAdmission) -> Value {
    fields!(TlsAdmission {
        "tls_key" = tls_key: hex,
        "expires_at" = expires_at: time,
        "enrolment" = enrolment: hex,
        "address" = address: text,
        "peer_address" = peer_address: text,
    })(it)
}

fn joining(it: &NodeJoining) -> Value {
    fields!(NodeJoining { "replaces" = replaces: optional(text) })(it)
}

fn admit(it: &AdmitPayload) -> Value {
    fields!(AdmitPayload {
        "subject" = subject: subject,
        "human_keys" = human_keys: list(human_key),
        "grant" = grant: optional(promotion),
    })(it)
}

fn repository(it: &RepositoryPayload) -> Value {
    fields!(RepositoryPayload {
        "repository" = repository: location,
        "gate" = gate: subject,
        "subjects" = subjects: list(text),
        "constitution" = constitution: |it: &Option<Box<_>>| it.as_deref().map_or(Value::Null, constitution),
    })(it)
}

fn location(it: &AddedRepository) -> Value {
    fields!(AddedRepository { "name" = name: text, "url" = url: text })(it)
}

fn renewal(it: &RenewalPayload) -> Value {
    fields!(RenewalPayload {
        "grant_id" = grant_id: text,
        "subject_id" = subject_id: text,
        "budget" = budget: text,
        "daily_budget" = daily_budget: optional(text),
        "expires_at" = expires_at: time,
        "dataset_digest" = dataset_digest: text,
        "rollback_digest" = rollback_digest: text,
    })(it)
}

fn restoration(it: &RestorationPayload) -> Value {
    fields!(RestorationPayload {
        "grants" = grants: list(restored),
        "dataset_digest" = dataset_digest: text,
        "rollback_digest" = rollback_digest: text,
    })(it)
}

fn restored(it: &RestoredGrant) -> Value {
    fields!(RestoredGrant { "grant_id" = grant_id: text, "subject_id" = subject_id: text, "tier" = tier: text })(it)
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
