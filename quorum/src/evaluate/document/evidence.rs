//! Converts the evidence rule, measurements of track records, and releases to JSON, for the document that external
//! evaluators read. The parent module defines the macro `fields`, and explains the format.

use redlatch_types::records::*;
use serde_json::{Value, json};

use super::{branch, hex, list, name, number_or_flag, optional, scope, text, time};

pub(super) fn change(it: Option<&EvidenceRuleV1>) -> Value {
    json!({ "evidence": it.map(rule) })
}

pub(super) fn rule(it: &EvidenceRuleV1) -> Value {
    fields!(EvidenceRuleV1 {
        runners: list(text),
        agent_spec: spec,
        reviewer_spec: spec,
        reviewers: list(text),
        hides_verdicts: number_or_flag,
        canary_actions: text,
        canary_seconds: text,
        mode_delay_seconds: text,
        mode_release_optional: optional(text),
        releases: list(terms),
    })(it)
}

fn spec(it: &MetricSpecV1) -> Value {
    fields!(MetricSpecV1 {
        cases_min: text,
        approvals_min: text,
        high_risk_min: text,
        error_ppm_max: text,
        reversal_seconds: text,
        valid_seconds: text,
    })(it)
}

pub(super) fn measured(it: &MeasuredV1) -> Value {
    fields!(MeasuredV1 {
        has_rule: number_or_flag,
        measurements: list(measurement),
        manifest_optional: optional(manifest)
    })(it)
}

fn measurement(it: &MeasurementV1) -> Value {
    fields!(MeasurementV1 {
        cohort: cohort,
        spec_digest: text,
        request_id: text,
        first_leaf: text,
        end: head,
        counts: list(counts),
        expires_at: time,
    })(it)
}

fn cohort(it: &CohortV1) -> Value {
    fields!(CohortV1 {
        subject_id: text,
        role: text,
        action_classes: list(text),
        risk_domains: list(text),
        resources: list(scope),
    })(it)
}

fn counts(it: &CaseCountsV1) -> Value {
    fields!(CaseCountsV1 {
        cases: text,
        approvals: text,
        errors: text,
        high_risk: text,
        pending: text,
        recent: text,
        recent_errors: text,
    })(it)
}

fn head(it: &JournalHeadV1) -> Value {
    fields!(JournalHeadV1 { size: text, root: text })(it)
}

fn manifest(it: &ManifestV1) -> Value {
    fields!(ManifestV1 {
        terms: terms,
        version: text,
        commit: hex,
        artifacts: list(file),
        sbom: file,
        provenance: file,
        rollback_plan: file,
        definition_digest: text,
        created_at: time,
    })(it)
}

fn terms(it: &ReleaseTermsV1) -> Value {
    fields!(ReleaseTermsV1 {
        name: text,
        branch: branch,
        realm: text,
        gates: list(gate),
        rehearsal: text,
        final_gate: text,
        time_limit_seconds: text,
        runners: list(text),
        reviewers: list(text),
        hosts: list(text),
        build_optional: build,
        threats: list(text),
    })(it)
}

fn gate(it: &ReleaseGateV1) -> Value {
    fields!(ReleaseGateV1 {
        name: text,
        about: text,
        command_optional: optional(text),
        metric_optional: optional(metric)
    })(it)
}

fn metric(it: &GateMetricV1) -> Value {
    fields!(GateMetricV1 { name: text, min_optional: optional(text), max_optional: optional(text) })(it)
}

fn build(it: &Option<Box<ReleaseBuildV1>>) -> Value {
    let form = fields!(ReleaseBuildV1 {
        command: text,
        artifacts: list(text),
        sbom: text,
        rollback_plan: text,
        builders: text
    });
    it.as_deref().map_or(Value::Null, form)
}

fn file(it: &ReleaseFileV1) -> Value {
    fields!(ReleaseFileV1 { name: text, digest: text, bytes: text })(it)
}

pub(super) fn builds(it: &BuildsV1) -> Value {
    fields!(BuildsV1 { nodes: list(text), verifiers: list(text), services: list(text) })(it)
}
