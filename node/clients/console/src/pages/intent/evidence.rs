//! The parts of an intent's page that concern the evidence rule. That rule sets the track record that an agent needs to
//! act alone, and the tests that a release needs.
//!
//! An intent for a grant, a mode or a release contains the evidence that the journal found when it stored the intent.
//! `summary_line` and `add_to` show that evidence. For an intent that changes the rule itself, `concerns` lists where
//! the new rule is weaker.

use maud::{Html, html};
use redlatch_journal::evidence::{percent, upper_bound_ppm};
use redlatch_types::SubjectId;
use redlatch_types::records::{CaseRole, EvidenceRequirements, FrozenEvidence, ReleaseTerms, RequiredMetrics};

use super::IntentContent;
use crate::html::{Tone, badge, plain, sentence, spaced, table, time};

/// The evidence in one line.
pub(super) fn summary_line(measured: &FrozenEvidence) -> Html {
    html! {
        div #evidence {
            @if !measured.has_rule { (badge(Tone::Doubt, "not measured")) " The constitution has no evidence rule." }
            @else if measured.measurements.is_empty() && measured.manifest.is_none() { (badge(Tone::Plain, "not measured")) " Persons still decide each action." }
            @else {
                (badge(Tone::Good, "meets the rule"))
                @if !measured.measurements.is_empty() { " Two runners have counted the cases, and agree." }
                @if let Some(release) = &measured.manifest { " " (plain(&release.terms.name)) " " (plain(&release.version)) " has passed the release gates that the rule requires." }
            }
        }
    }
}

/// Puts the measurements that are stored in the intent before the content's body. Adds a concern if the constitution
/// had no evidence rule.
pub(super) fn add_to(content: &mut IntentContent, measured: &FrozenEvidence) {
    if !measured.has_rule {
        content.concerns.push(html! {
            strong { "Not measured." }
            @if measured.manifest.is_some() { " The proposer has chosen the release gates, the runners and the reviewers." }
            @else { " Nothing has checked the evidence that the proposer names." }
        });
    }
    let rows = measured.measurements.iter().flat_map(|measurement| {
        let cohort = &measurement.cohort;
        cohort.parts().zip(&measurement.counts).map(move |((action, scope), counts)| [
            html! {
                strong { (plain(&cohort.subject_id)) } " as " (cohort.role)
                span.about { (spaced(action)) " on " code { (plain(&scope.repository)) ":" (plain(&scope.ref_prefix)) } }
            },
            html! { (counts.cases) },
            html! { (counts.approvals) },
            html! { (counts.errors) },
            html! { (percent(upper_bound_ppm(counts.errors, counts.trials(cohort.role)))) },
            time(measurement.expires_at),
        ])
    });
    content.body = html! {
        @if !measured.measurements.is_empty() {
            div #measurements { (table(["Measured", "Cases", "Approvals", "Errors", "Upper bound", "Counts until"], rows)) }
            p { a href="/autonomy" { "The rule, and the numbers now" } }
        }
        (content.body)
    };
}

/// What speaks against replacing the rule `old` by `new`. `None` means that there is no rule.
pub(super) fn concerns(old: Option<&EvidenceRequirements>, new: Option<&EvidenceRequirements>) -> Vec<Html> {
    let Some(new) = new else {
        return vec![
            html! { strong { "Nothing is measured any more." } " Any file passes as evidence, and errors stop no agent." },
        ];
    };
    let weaker = old.into_iter().flat_map(|old| weakenings(old, new));
    let weaker = weaker.map(|weakening| html! { strong { "Weaker: " } (sentence(&weakening)) "." });
    let restarted = CaseRole::ALL.iter().filter(|role| old.is_some_and(|old| old.spec(**role) != new.spec(**role)));
    let restarted = restarted.map(|role| html! { "The cases of every " (role) " begin again at zero." });
    let unmeasurable =
        (new.runners.len() < 2).then(|| html! { "It lists fewer than two runners, so no measurement can count." });
    weaker.chain(restarted).chain(unmeasurable).collect()
}

/// A phrase for each way in which the rule `new` is weaker than `old`.
fn weakenings(old: &EvidenceRequirements, new: &EvidenceRequirements) -> Vec<String> {
    let mode_release = &old.mode_release;
    let general = texts_that_apply([
        (new.canary_actions > old.canary_actions, "a canary allows more actions"),
        (new.canary_seconds < old.canary_seconds, "a canary ends sooner"),
        (new.mode_delay_seconds < old.mode_delay_seconds, "a higher mode begins sooner"),
        (mode_release.is_some() && *mode_release != new.mode_release, "a higher mode no longer needs its release"),
        (adds_subject(&old.runners, &new.runners), "other runners may measure"),
        (new.runners.is_empty() && !old.runners.is_empty(), "no runner reports errors to the sentinel"),
    ]);
    let mut found = Vec::from_iter(general.map(str::to_owned));
    for &role in CaseRole::ALL {
        found.extend(metric_weakenings(old.spec(role), new.spec(role)).map(|it| format!("for each {role}, {it}")));
    }
    for new in &new.releases {
        let old = old.releases.iter().filter(|it| it.name == new.name);
        found.extend(
            old.flat_map(|old| release_weakenings(old, new))
                .map(|weakening| format!("in the release {}, {weakening}", new.name)),
        );
    }
    found
}

/// The ways in which the new requirements for a track record are weaker than the old requirements.
fn metric_weakenings(old: &RequiredMetrics, new: &RequiredMetrics) -> impl Iterator<Item = &'static str> {
    texts_that_apply([
        (new.cases_min < old.cases_min, "fewer cases are enough"),
        (new.approvals_min < old.approvals_min, "fewer approvals are enough"),
        (new.high_risk_min < old.high_risk_min, "fewer cases of high risk are enough"),
        (new.error_ppm_max > old.error_ppm_max, "more errors are allowed"),
        (new.reversal_seconds < old.reversal_seconds, "a case counts sooner"),
        (new.valid_seconds > old.valid_seconds, "a measurement counts longer"),
    ])
}

/// The ways in which the new requirements for a release are weaker than the old requirements.
fn release_weakenings(old: &ReleaseTerms, new: &ReleaseTerms) -> impl Iterator<Item = &'static str> {
    let changes_metric =
        old.gates.iter().any(|gate| gate.metric.is_some() && gate.metric.as_ref() != new.metric_of(&gate.name));
    let keeps_gates = old.required().all(|gate| new.required().any(|it| it == gate));
    texts_that_apply([
        (!keeps_gates, "a required release gate is dropped or changed"),
        (changes_metric, "a metric is dropped or changed"),
        (new.builders() < old.builders(), "fewer runners must build it"),
        (old.threats.iter().any(|it| !new.threats.contains(it)), "a threat is dropped or changed"),
        (old.branch != new.branch, "another branch counts"),
        (adds_subject(&old.runners, &new.runners), "other runners count"),
        (adds_subject(&old.reviewers, &new.reviewers), "other reviewers count"),
    ])
}

fn adds_subject(old: &[SubjectId], new: &[SubjectId]) -> bool {
    new.iter().any(|it| !old.contains(it))
}

/// The texts whose conditions hold.
fn texts_that_apply<const N: usize>(all: [(bool, &'static str); N]) -> impl Iterator<Item = &'static str> {
    all.into_iter().filter_map(|(holds, text)| holds.then_some(text))
}

#[cfg(test)]
mod tests {
    use redlatch_kit::id;

    use super::*;

    #[test]
    fn warns_when_a_release_loses_its_builders_a_metric_or_a_threat() {
        use redlatch_types::records::{BuildRecipe, TestMetric, Text};
        let weak = redlatch_kit::release_manifest().terms;
        let [command, sbom, rollback_plan, threat] = ["a"; 4].map(Text::lossy);
        let build = BuildRecipe { command, artifacts: Vec::new(), sbom, rollback_plan, builders: 1 };
        let mut strict = ReleaseTerms { build: Some(Box::new(build)), threats: vec![threat], ..weak.clone() };
        strict.gates[0].metric = Some(TestMetric { name: id("ms"), min: None, max: None });
        assert_eq!([release_weakenings(&strict, &weak).count(), release_weakenings(&weak, &strict).count()], [3, 0]);
    }

    #[test]
    fn names_each_weakening_and_calls_no_stricter_rule_weaker() {
        let strict = EvidenceRequirements::new(vec![id("a"), id("b")]);
        let mut weak = strict.clone();
        weak.agent_spec.error_ppm_max += 1;
        weak.reviewer_spec.high_risk_min -= 1;
        weak.mode_delay_seconds -= 1;
        weak.canary_actions += 1;
        weak.runners.push(id("c"));
        let count =
            |old, new, part| concerns(old, new).iter().filter(|it| crate::html::to_text(it).contains(part)).count();
        assert_eq!(count(Some(&strict), Some(&weak), "Weaker"), 5);
        assert_eq!(count(Some(&weak), Some(&strict), "Weaker"), 0);
        assert_eq!(count(Some(&weak), Some(&strict), "begin again"), 2);
        assert_eq!(count(Some(&strict), None, "Nothing is measured"), 1);
        assert!(concerns(None, Some(&strict)).is_empty());
    }

    #[test]
    fn an_intent_without_a_measurement_never_looks_measured() {
        for has_rule in [false, true] {
            let (measured, mut content) =
                (FrozenEvidence { has_rule, ..FrozenEvidence::default() }, IntentContent::default());
            add_to(&mut content, &measured);
            assert!(summary_line(&measured).into_string().contains("not measured"));
            assert_eq!(content.concerns.is_empty(), has_rule);
        }
    }
}
