//! Converts the evidence rule, measurements of track records, and releases to JSON, for the document that external
//! evaluators read. The parent module defines the macro `fields`, and explains the format.

use redlatch_types::records::*;
use serde_json::{Value, json};

use super::{branch, hex, list, number_or_flag, optional, scope, text, time};

pub(super) fn change(it: Option<&EvidenceRequirements>) -> Value {
    json!({ "evidence": it.map(rule) })
}

pub(super) fn rule(it: &EvidenceRequirements) -> Value {
    fields!(EvidenceRequirements {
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
    })(it)
}

fn spec(it: &RequiredMetrics) -> Value {
    fields!(RequiredMetrics {
        "cases_min" = cases_min: text,
        "approvals_min" = approvals_min: text,
        "high_risk_min" = high_risk_min: text,
        "error_ppm_max" = error_ppm_max: text,
        "reversal_seconds" = reversal_seconds: text,
        "valid_seconds" = valid_seconds: text,
    })(it)
}

pub(super) fn measured(it: &FrozenEvidence) -> Value {
    fields!(FrozenEvidence {
        "has_rule" = has_rule: number_or_flag,
        "measurements" = measurements: list(measurement),
        "manifest" = manifest: optional(manifest),
    })(it)
}

fn measurement(it: &CohortMeasurement) -> Value {
    fields!(CohortMeasurement {
        "cohort" = cohort: cohort,
        "spec_digest" = spec_digest: text,
        "request_id" = request_id: text,
        "first_leaf" = first_leaf: text,
        "end" = end: head,
        "counts" = counts: list(counts),
        "expires_at" = expires_at: time,
    })(it)
}

fn cohort(it: &Cohort) -> Value {
    fields!(Cohort {
        "subject_id" = subject_id: text,
        "role" = role: text,
        "action_classes" = action_classes: list(text),
        "risk_domains" = risk_domains: list(text),
        "resources" = resources: list(scope),
    })(it)
}

fn counts(it: &CaseCounts) -> Value {
    fields!(CaseCounts {
        "cases" = cases: text,
        "approvals" = approvals: text,
        "errors" = errors: text,
        "high_risk" = high_risk: text,
        "pending" = pending: text,
        "recent" = recent: text,
        "recent_errors" = recent_errors: text,
    })(it)
}

fn head(it: &JournalHead) -> Value {
    fields!(JournalHead { "size" = size: text, "root" = root: text })(it)
}

fn manifest(it: &CandidateManifest) -> Value {
    fields!(CandidateManifest {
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

fn terms(it: &ReleaseTerms) -> Value {
    fields!(ReleaseTerms {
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
        "build" = build: build,
        "threats" = threats: list(text),
    })(it)
}

fn gate(it: &ReleaseTest) -> Value {
    fields!(ReleaseTest {
        "name" = name: text,
        "about" = about: text,
        "command" = command: optional(text),
        "metric" = metric: optional(metric),
    })(it)
}

fn metric(it: &TestMetric) -> Value {
    fields!(TestMetric {
        "name" = name: text,
        "min" = min: optional(text),
        "max" = max: optional(text),
    })(it)
}

fn build(it: &Option<Box<BuildRecipe>>) -> Value {
    let form = fields!(BuildRecipe {
        "command" = command: text,
        "artifacts" = artifacts: list(text),
        "sbom" = sbom: text,
        "rollback_plan" = rollback_plan: text,
        "builders" = builders: text,
    });
    it.as_deref().map_or(Value::Null, form)
}

fn file(it: &ManifestFile) -> Value {
    fields!(ManifestFile { "name" = name: text, "digest" = digest: text, "bytes" = bytes: text })(it)
}

pub(super) fn builds(it: &AllowedBuilds) -> Value {
    fields!(AllowedBuilds {
        "nodes" = nodes: list(text),
        "verifiers" = verifiers: list(text),
        "services" = services: list(text),
    })(it)
}
