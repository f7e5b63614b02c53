//! Renders an evidence rule, measurements and releases, for the summary that persons read before they decide.

use redlatch_types::records::{
    AllowedBuilds, BuildRecipe, CandidateManifest, CaseRole, CohortMeasurement, EvidenceRequirements, FrozenEvidence,
    ManifestFile, ReleaseTerms, ReleaseTest, RequiredMetrics,
};
use redlatch_types::time::rfc3339;

use super::{percent, upper_bound_ppm};
use crate::summary::records::{SummaryLine, hex, line, list, yes_or_no};

pub(crate) fn rule(rule: Option<&EvidenceRequirements>) -> Vec<SummaryLine> {
    let Some(rule) = rule else {
        return Vec::new();
    };
    let EvidenceRequirements {
        runners,
        agent_spec,
        reviewer_spec,
        reviewers,
        hides_verdicts,
        canary_actions,
        canary_seconds,
        mode_delay_seconds,
        mode_release,
        releases,
    } = rule;
    let mut lines = vec![
        line("measured by two of", list(runners)),
        line("measured reviewers", list(reviewers)),
        line("verdicts hidden from persons", yes_or_no(*hides_verdicts)),
        line("actions of a canary", canary_actions),
        line("seconds after a canary", canary_seconds),
        line("seconds before a higher mode", mode_delay_seconds),
    ];
    lines.extend(mode_release.iter().map(|release| line("a higher mode needs release", release)));
    lines.extend(spec(CaseRole::Agent, agent_spec));
    lines.extend(spec(CaseRole::Reviewer, reviewer_spec));
    lines.extend(releases.iter().flat_map(release));
    lines
}

fn spec(role: CaseRole, required: &RequiredMetrics) -> Vec<SummaryLine> {
    let RequiredMetrics { cases_min, approvals_min, high_risk_min, error_ppm_max, reversal_seconds, valid_seconds } =
        required;
    vec![
        line("required of each", role),
        line("  cases", cases_min),
        line("  approvals", approvals_min),
        line("  cases of high risk", high_risk_min),
        line("  upper bound of errors below", percent(*error_ppm_max)),
        line("  seconds before a case counts", reversal_seconds),
        line("  seconds that a measurement counts", valid_seconds),
    ]
}

fn release(release: &ReleaseTerms) -> Vec<SummaryLine> {
    let ReleaseTerms {
        name,
        branch,
        realm,
        gates,
        rehearsal,
        final_gate,
        time_limit_seconds,
        runners,
        reviewers,
        hosts,
        build,
        threats,
    } = release;
    let mut lines = vec![
        line("release", format!("{name} in {realm}")),
        line("  from", format!("{} {}", branch.repository, branch.reference)),
    ];
    if let Some(BuildRecipe { command, artifacts, sbom, rollback_plan, builders }) = build.as_deref() {
        lines.extend([
            line("  runners build it with", command),
            line("  runners that must get the same bytes", builders),
        ]);
        lines.extend(artifacts.iter().map(|it| line("  path of artifacts", it)));
        lines.extend([line("  path of the SBOM", sbom), line("  path of the rollback plan", rollback_plan)]);
    }
    lines.extend(threats.iter().map(|threat| line("  threat that the review answers", threat)));
    for ReleaseTest { name, about, command, metric } in gates {
        lines.push(match command {
            Some(command) => line("  required gate", format!("{name}: {command}")),
            None => line("  gate that is NOT RUN", name),
        });
        lines.extend(metric.iter().map(|metric| line("  metric", format!("{name}: {metric}"))));
        lines.extend((!about.as_str().is_empty()).then(|| line("  about", format!("{name}: {about}"))));
    }
    lines.extend([
        line("  rehearsal", rehearsal),
        line("  name of the final gate", final_gate),
        line("  seconds", time_limit_seconds),
        line("  runners", list(runners)),
        line("  reviewers", list(reviewers)),
        line("  hosts that see the code", list(hosts)),
    ]);
    lines
}

/// The lines that show a release candidate to persons, each as a name and a value.
pub fn manifest_lines(manifest: &CandidateManifest) -> Vec<(&'static str, String)> {
    let CandidateManifest {
        terms,
        version,
        commit,
        artifacts,
        sbom,
        provenance,
        rollback_plan,
        definition_digest,
        created_at,
    } = manifest;
    let file = |kind, ManifestFile { name, digest, bytes }: &ManifestFile| {
        line(kind, format!("{name}, {bytes} bytes, SHA-256 {digest}"))
    };
    let mut lines = release(terms);
    lines.extend([
        line("manifest", manifest.digest()),
        line("  version", version),
        line("  commit", hex(commit)),
        line("  written", rfc3339(*created_at)),
    ]);
    lines.extend(artifacts.iter().map(|it| file("  artifact", it)));
    lines.extend([
        file("  SBOM", sbom),
        file("  provenance", provenance),
        file("  rollback plan", rollback_plan),
        line("  promoted by definition", definition_digest),
    ]);
    lines
}

/// The lines that show the evidence of an intent to persons, each as a name and a value.
pub fn evidence_lines(evidence: &FrozenEvidence) -> Vec<(&'static str, String)> {
    let FrozenEvidence { has_rule, measurements, manifest } = evidence;
    let has_no_evidence = measurements.is_empty() && manifest.is_none();
    let verdict = match (has_rule, has_no_evidence) {
        (false, _) => "not measured, because the constitution has no evidence rule",
        (true, true) => "not measured, because persons still decide each action",
        (true, false) => "meets the evidence rule",
    };
    let mut lines = vec![line("evidence", verdict)];
    lines.extend(measurements.iter().flat_map(measurement));
    if let Some(manifest) = manifest {
        lines.push(line("required gates and review", "passed"));
        lines.extend(manifest_lines(manifest));
    }
    lines
}

fn measurement(measurement: &CohortMeasurement) -> Vec<SummaryLine> {
    let cohort = &measurement.cohort;
    let end = &measurement.end;
    let mut lines = vec![
        line("measured", format!("{} as {}", cohort.subject_id, cohort.role)),
        line("  leaves", format!("from {} before {}, root {}", measurement.first_leaf, end.size, end.root)),
        line("  counts until", rfc3339(measurement.expires_at)),
    ];
    for ((action, scope), counts) in cohort.parts().zip(&measurement.counts) {
        lines.extend([
            line("  for", format!("{action} on {} {}*", scope.repository, scope.ref_prefix)),
            line("  cases", counts.cases),
            line("  approvals", counts.approvals),
            line("  errors", counts.errors),
            line("  upper bound", percent(upper_bound_ppm(counts.errors, counts.trials(cohort.role)))),
        ]);
        lines.push(match cohort.role {
            CaseRole::Agent => {
                line("  errors in the latest actions", format!("{} of {}", counts.recent_errors, counts.recent))
            }
            CaseRole::Reviewer => line("  cases of high risk", counts.high_risk),
        });
    }
    lines
}

pub(crate) fn listed_builds(AllowedBuilds { nodes, verifiers, services }: &AllowedBuilds) -> Vec<SummaryLine> {
    let nodes = nodes.iter().map(|it| line("build of a node", it));
    let verifiers = verifiers.iter().map(|it| line("build of a verifier", it));
    nodes.chain(verifiers).chain(services.iter().map(|it| line("build of a service", it))).collect()
}
