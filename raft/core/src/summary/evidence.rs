//! Renders an evidence rule, measurements and releases, for the summary that persons read before they decide.
//!
//! A *term* is one line of that summary: a name and a value. A *measurement* is a runner's count of the cases and
//! errors of one agent or reviewer, whose *cohort* says which actions and resources are counted. A *spec* is the track
//! record that the evidence rule requires.

use redlatch_types::records::{
    AllowedBuilds, BuildRecipe, CandidateManifest, CaseRole, CohortMeasurement, EvidenceRequirements, FrozenEvidence,
    ManifestFile, ReleaseTerms, ReleaseTest, RequiredMetrics,
};
use redlatch_types::time::rfc3339;

use super::terms::{Term, hex, list, term, yes_or_no};
use crate::evidence_rules::{percent, upper_bound_ppm};

pub(super) fn rule(it: Option<&EvidenceRequirements>) -> Vec<Term> {
    let Some(it) = it else {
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
    } = it;
    let mut terms = vec![
        term("measured by two of", list(runners)),
        term("measured reviewers", list(reviewers)),
        term("verdicts hidden from persons", yes_or_no(*hides_verdicts)),
        term("actions of a canary", canary_actions),
        term("seconds after a canary", canary_seconds),
        term("seconds before a higher mode", mode_delay_seconds),
    ];
    terms.extend(mode_release.iter().map(|it| term("a higher mode needs release", it)));
    terms.extend(spec(CaseRole::Agent, agent_spec));
    terms.extend(spec(CaseRole::Reviewer, reviewer_spec));
    terms.extend(releases.iter().flat_map(release));
    terms
}

fn spec(role: CaseRole, it: &RequiredMetrics) -> Vec<Term> {
    let RequiredMetrics { cases_min, approvals_min, high_risk_min, error_ppm_max, reversal_seconds, valid_seconds } =
        it;
    vec![
        term("required of each", role),
        term("  cases", cases_min),
        term("  approvals", approvals_min),
        term("  cases of high risk", high_risk_min),
        term("  upper bound of errors below", percent(*error_ppm_max)),
        term("  seconds before a case counts", reversal_seconds),
        term("  seconds that a measurement counts", valid_seconds),
    ]
}

fn release(it: &ReleaseTerms) -> Vec<Term> {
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
    } = it;
    let mut terms = vec![
        term("release", format!("{name} in {realm}")),
        term("  from", format!("{} {}", branch.repository, branch.reference)),
    ];
    if let Some(BuildRecipe { command, artifacts, sbom, rollback_plan, builders }) = build.as_deref() {
        terms.extend([
            term("  runners build it with", command),
            term("  runners that must get the same bytes", builders),
        ]);
        terms.extend(artifacts.iter().map(|it| term("  path of artifacts", it)));
        terms.extend([term("  path of the SBOM", sbom), term("  path of the rollback plan", rollback_plan)]);
    }
    terms.extend(threats.iter().map(|it| term("  threat that the review answers", it)));
    for ReleaseTest { name, about, command, metric } in gates {
        terms.push(match command {
            Some(command) => term("  required gate", format!("{name}: {command}")),
            None => term("  gate that is NOT RUN", name),
        });
        terms.extend(metric.iter().map(|it| term("  metric", format!("{name}: {it}"))));
        terms.extend((!about.as_str().is_empty()).then(|| term("  about", format!("{name}: {about}"))));
    }
    terms.extend([
        term("  rehearsal", rehearsal),
        term("  name of the final gate", final_gate),
        term("  seconds", time_limit_seconds),
        term("  runners", list(runners)),
        term("  reviewers", list(reviewers)),
        term("  hosts that see the code", list(hosts)),
    ]);
    terms
}

/// The terms that show a release candidate to persons, each as a name and a value.
pub fn manifest_terms(it: &CandidateManifest) -> Vec<(&'static str, String)> {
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
    } = it;
    let file = |kind, ManifestFile { name, digest, bytes }: &ManifestFile| {
        term(kind, format!("{name}, {bytes} bytes, SHA-256 {digest}"))
    };
    let mut terms = release(terms);
    terms.extend([
        term("manifest", it.digest()),
        term("  version", version),
        term("  commit", hex(commit)),
        term("  written", rfc3339(*created_at)),
    ]);
    terms.extend(artifacts.iter().map(|it| file("  artifact", it)));
    terms.extend([
        file("  SBOM", sbom),
        file("  provenance", provenance),
        file("  rollback plan", rollback_plan),
        term("  promoted by definition", definition_digest),
    ]);
    terms
}

/// The terms that show the evidence of an intent to persons, each as a name and a value.
pub fn measured_terms(it: &FrozenEvidence) -> Vec<(&'static str, String)> {
    let FrozenEvidence { has_rule, measurements, manifest } = it;
    let has_no_evidence = measurements.is_empty() && manifest.is_none();
    let verdict = match (has_rule, has_no_evidence) {
        (false, _) => "not measured, because the constitution has no evidence rule",
        (true, true) => "not measured, because persons still decide each action",
        (true, false) => "meets the evidence rule",
    };
    let mut terms = vec![term("evidence", verdict)];
    terms.extend(measurements.iter().flat_map(measurement));
    if let Some(manifest) = manifest {
        terms.push(term("required gates and review", "passed"));
        terms.extend(manifest_terms(manifest));
    }
    terms
}

fn measurement(it: &CohortMeasurement) -> Vec<Term> {
    let cohort = &it.cohort;
    let end = &it.end;
    let mut terms = vec![
        term("measured", format!("{} as {}", cohort.subject_id, cohort.role)),
        term("  leaves", format!("from {} before {}, root {}", it.first_leaf, end.size, end.root)),
        term("  counts until", rfc3339(it.expires_at)),
    ];
    for ((action, scope), counts) in cohort.parts().zip(&it.counts) {
        terms.extend([
            term("  for", format!("{action} on {} {}*", scope.repository, scope.ref_prefix)),
            term("  cases", counts.cases),
            term("  approvals", counts.approvals),
            term("  errors", counts.errors),
            term("  upper bound", percent(upper_bound_ppm(counts.errors, counts.trials(cohort.role)))),
        ]);
        terms.push(match cohort.role {
            CaseRole::Agent => {
                term("  errors in the latest actions", format!("{} of {}", counts.recent_errors, counts.recent))
            }
            CaseRole::Reviewer => term("  cases of high risk", counts.high_risk),
        });
    }
    terms
}

pub(super) fn listed_builds(AllowedBuilds { nodes, verifiers, services }: &AllowedBuilds) -> Vec<Term> {
    let nodes = nodes.iter().map(|it| term("build of a node", it));
    let verifiers = verifiers.iter().map(|it| term("build of a verifier", it));
    nodes.chain(verifiers).chain(services.iter().map(|it| term("build of a service", it))).collect()
}
