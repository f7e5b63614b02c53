//! Converts the evidence rule, measurements of track records, and releases to JSON, for the document that external
//! evaluators read. The parent module defines the macro `fields`, and explains the format.

use redlatch_types::records::*;
use serde_json::{Value, json};

use super::{branch, hex, list, number_or_flag, optional, scope, text, time};

pub(super) fn change(it: Option<&EvidenceRuleV1>) -> Value {
    json!({ "evidence": it.map(rule) })
}

pub(super) fn rule(it: &EvidenceRuleV1) -> Value {
    fields!(EvidenceRuleV1 {
        "runners" = runners: list(text),
        "agent_spec" = agent_spec: spec,
        "reviewer_spec" = reviewer_spec: spec,
        "reviewers" = reviewers: list(text),
        "hides_verdicts" = hides_verdicts: number_or_flag,
        "canary_actions" = canary_actions: text,
        "canary_seconds" = canary_seconds: text,
        "mode_delay_seconds" = mode_delay_seconds: text,
        "mode_release" = mode_release_optional: optional(text),
        "releases" = releases: list(terms),
    })(it)
}

fn spec(it: &MetricSpecV1) -> Value {
    fields!(MetricSpecV1 {
        "cases_min" = cases_min: text,
        "approvals_min" = approvals_min: text,
        "high_risk_min" = high_risk_min: text,
        "error_ppm_max" = error_ppm_max: text,
        "reversal_seconds" = reversal_seconds: text,
        "valid_seconds" = valid_seconds: text,
    })(it)
}

pub(super) fn measured(it: &MeasuredV1) -> Value {
    fields!(MeasuredV1 {
        "has_rule" = has_rule: number_or_flag,
        "measurements" = measurements: list(measurement),
        "manifest" = manifest_optional: optional(manifest),
    })(it)
}

fn measurement(it: &MeasurementV1) -> Value {
    fields!(MeasurementV1 {
        "cohort" = cohort: cohort,
        "spec_digest" = spec_digest: text,
        "request_id" = request_id: text,
        "first_leaf" = first_leaf: text,
        "end" = end: head,
        "counts" = counts: list(counts),
        "expires_at" = expires_at: time,
    })(it)
}

fn cohort(it: &CohortV1) -> Value {
    fields!(CohortV1 {
        "subject_id" = subject_id: text,
        "role" = role: text,
        "action_classes" = action_classes: list(text),
        "risk_domains" = risk_domains: list(text),
        "resources" = resources: list(scope),
    })(it)
}

fn counts(it: &CaseCountsV1) -> Value {
    fields!(CaseCountsV1 {
        "cases" = cases: text,
        "approvals" = approvals: text,
        "errors" = errors: text,
        "high_risk" = high_risk: text,
        "pending" = pending: text,
        "recent" = recent: text,
        "recent_errors" = recent_errors: text,
    })(it)
}

fn head(it: &JournalHeadV1) -> Value {
    fields!(JournalHeadV1 { "size" = size: text, "root" = root: text })(it)
}

fn manifest(it: &ManifestV1) -> Value {
    fields!(ManifestV1 {
        "terms" = terms: terms,
        "version" = version: text,
        "commit" = commit: hex,
        "artifacts" = artifacts: list(file),
        "sbom" = sbom: file,
        "provenance" = provenance: file,
        "rollback_plan" = rollback_plan: file,
        "definition_digest" = definition_digest: text,
        "created_at" = created_at: time,
    })(it)
}

fn terms(it: &ReleaseTermsV1) -> Value {
    fields!(ReleaseTermsV1 {
        "name" = name: text,
        "branch" = branch: branch,
        "realm" = realm: text,
        "gates" = gates: list(gate),
        "rehearsal" = rehearsal: text,
        "final_gate" = final_gate: text,
        "time_limit_seconds" = time_limit_seconds: text,
        "runners" = runners: list(text),
        "reviewers" = reviewers: list(text),
        "hosts" = hosts: list(text),
        "build" = build_optional: build,
        "threats" = threats: list(text),
    })(it)
}

fn gate(it: &ReleaseGateV1) -> Value {
    fields!(ReleaseGateV1 {
        "name" = name: text,
        "about" = about: text,
        "command" = command_optional: optional(text),
        "metric" = metric_optional: optional(metric),
    })(it)
}

fn metric(it: &GateMetricV1) -> Value {
    fields!(GateMetricV1 {
        "name" = name: text,
        "min" = min_optional: optional(text),
        "max" = max_optional: optional(text),
    })(it)
}

fn build(it: &Option<Box<ReleaseBuildV1>>) -> Value {
    let form = fields!(ReleaseBuildV1 {
        "command" = command: text,
        "artifacts" = artifacts: list(text),
        "sbom" = sbom: text,
        "rollback_plan" = rollback_plan: text,
        "builders" = builders: text,
    });
    it.as_deref().map_or(Value::Null, form)
}

fn file(it: &ReleaseFileV1) -> Value {
    fields!(ReleaseFileV1 { "name" = name: text, "digest" = digest: text, "bytes" = bytes: text })(it)
}

pub(super) fn builds(it: &BuildsV1) -> Value {
    fields!(BuildsV1 {
        "nodes" = nodes: list(text),
        "verifiers" = verifiers: list(text),
        "services" = services: list(text),
    })(it)
}
