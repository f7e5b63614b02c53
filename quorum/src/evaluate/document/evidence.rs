//! Converts the evidence rule, measurements of track records, and releases to JSON, for the document that external
//! evaluators read. The parent module defines the macro `object_converter`, and explains the format.

use redlatch_types::records::*;
use serde_json::{Value, json};

use super::{branch, hex, list, number_or_flag, optional, scope, text, time};

pub(super) fn change(record: Option<&EvidenceRequirements>) -> Value {
    json!({ "evidence": record.map(rule) })
}

pub(super) fn rule(record: &EvidenceRequirements) -> Value {
    object_converter!(EvidenceRequirements {
        "runners" = runners: list(text),
        "agent_spec" = agent_spec: spec,
        "reviewer_spec" = reviewer_spec: spec,
        "reviewers" = reviewers: list(text),
        "hides_verdicts" = hides_verdicts: number_or_flag,
        "canary_actions" = canary_actions: text,
        "canary_seconds" = canary_seconds: text,
        "mode_delay_seconds" = mode_delay_seconds: text,
        "mode_release" = mode_release: optional(text),
        "releases" = releases: list(terms),
    })(record)
}

fn spec(record: &RequiredMetrics) -> Value {
    object_converter!(RequiredMetrics {
        "cases_min" = cases_min: text,
        "approvals_min" = approvals_min: text,
        "high_risk_min" = high_risk_min: text,
        "error_ppm_max" = error_ppm_max: text,
        "reversal_seconds" = reversal_seconds: text,
        "valid_seconds" = valid_seconds: text,
    })(record)
}

pub(super) fn measured(record: &FrozenEvidence) -> Value {
    object_converter!(FrozenEvidence {
        "has_rule" = has_rule: number_or_flag,
        "measurements" = measurements: list(measurement),
        "manifest" = manifest: optional(manifest),
    })(record)
}

fn measurement(record: &CohortMeasurement) -> Value {
    object_converter!(CohortMeasurement {
        "cohort" = cohort: cohort,
        "spec_digest" = spec_digest: text,
        "request_id" = request_id: text,
        "first_leaf" = first_leaf: text,
        "end" = end: tree_head,
        "counts" = counts: list(counts),
        "expires_at" = expires_at: time,
    })(record)
}

fn cohort(record: &Cohort) -> Value {
    object_converter!(Cohort {
        "subject_id" = subject_id: text,
        "role" = role: text,
        "action_classes" = action_classes: list(text),
        "risk_domains" = risk_domains: list(text),
        "resources" = resources: list(scope),
    })(record)
}

fn counts(record: &CaseCounts) -> Value {
    object_converter!(CaseCounts {
        "cases" = cases: text,
        "approvals" = approvals: text,
        "errors" = errors: text,
        "high_risk" = high_risk: text,
        "pending" = pending: text,
        "recent" = recent: text,
        "recent_errors" = recent_errors: text,
    })(record)
}

fn tree_head(record: &JournalTreeHead) -> Value {
    object_converter!(JournalTreeHead { "size" = size: text, "root" = root: text })(record)
}

fn manifest(record: &CandidateManifest) -> Value {
    object_converter!(CandidateManifest {
        "terms" = terms: terms,
        "version" = version: text,
        "commit" = commit: hex,
        "artifacts" = artifacts: list(file),
        "sbom" = sbom: file,
        "provenance" = provenance: file,
        "rollback_plan" = rollback_plan: file,
        "definition_digest" = definition_digest: text,
        "created_at" = created_at: time,
    })(record)
}

fn terms(record: &ReleaseTerms) -> Value {
    object_converter!(ReleaseTerms {
        "name" = name: text,
        "branch" = branch: branch,
        "realm" = realm: text,
        "gates" = gates: list(release_test),
        "rehearsal" = rehearsal: text,
        "final_gate" = final_gate: text,
        "time_limit_seconds" = time_limit_seconds: text,
        "runners" = runners: list(text),
        "reviewers" = reviewers: list(text),
        "hosts" = hosts: list(text),
        "build" = build: build,
        "threats" = threats: list(text),
    })(record)
}

fn release_test(record: &ReleaseTest) -> Value {
    object_converter!(ReleaseTest {
        "name" = name: text,
        "about" = about: text,
        "command" = command: optional(text),
        "metric" = metric: optional(metric),
    })(record)
}

fn metric(record: &TestMetric) -> Value {
    object_converter!(TestMetric {
        "name" = name: text,
        "min" = min: optional(text),
        "max" = max: optional(text),
    })(record)
}

fn build(record: &Option<Box<BuildRecipe>>) -> Value {
    let to_json = object_converter!(BuildRecipe {
        "command" = command: text,
        "artifacts" = artifacts: list(text),
        "sbom" = sbom: text,
        "rollback_plan" = rollback_plan: text,
        "builders" = builders: text,
    });
    record.as_deref().map_or(Value::Null, to_json)
}

fn file(record: &ManifestFile) -> Value {
    object_converter!(ManifestFile { "name" = name: text, "digest" = digest: text, "bytes" = bytes: text })(record)
}

pub(super) fn builds(record: &AllowedBuilds) -> Value {
    object_converter!(AllowedBuilds {
        "nodes" = nodes: list(text),
        "verifiers" = verifiers: list(text),
        "services" = services: list(text),
    })(record)
}
