//! Release gates whose metric has a specification.

use redlatch_journal::evidence::{UnmetMetric, check_metric};

use super::*;

fn metric(cases_min: u64) -> TestMetric {
    TestMetric::with_spec(id("wrong"), &digest("corpus"), cases_min, "5").unwrap()
}

fn with_spec(terms: &mut ReleaseTerms) {
    terms.gates[0].metric = Some(metric(60));
}

fn value(counts: &str) -> Text {
    Text::lossy(&format!("{counts} {}  cases.jsonl", digest("corpus")))
}

fn manifest() -> CandidateManifest {
    let mut manifest = release_manifest();
    with_spec(&mut manifest.terms);
    manifest
}

#[test]
fn a_sample_needs_its_corpus_its_fewest_cases_and_the_bound_of_autonomy() {
    for (cases_min, counts, expected) in [
        (60, "0/60", Ok(())),
        (60, "0/59", Err(UnmetMetric::Sample { upper_bound_ppm: 49_508, shortfall: Shortfall::Cases(1) })),
        (10, "0/10", Err(UnmetMetric::Sample { upper_bound_ppm: 258_866, shortfall: Shortfall::Cases(49) })),
        (60, "1/93", Ok(())),
        (60, "1/92", Err(UnmetMetric::Sample { upper_bound_ppm: 50_527, shortfall: Shortfall::Cases(1) })),
        (60, "0/0", Err(UnmetMetric::Sample { upper_bound_ppm: MILLION, shortfall: Shortfall::Cases(60) })),
        (60, "61/60", Err(UnmetMetric::Form)),
        (60, "-1/600", Err(UnmetMetric::Form)),
        (60, "0/10000001", Err(UnmetMetric::Form)),
        (60, "0", Err(UnmetMetric::Form)),
    ] {
        assert_eq!(check_metric(&metric(cases_min), &value(counts)), expected, "{counts}");
    }
    let check = |text: &str| check_metric(&metric(60), &Text::lossy(text));
    assert_eq!(check("0/60"), Err(UnmetMetric::Form));
    assert_eq!(check(&format!("0/60 {}", digest("easier"))), Err(UnmetMetric::Corpus));
}

#[test]
fn the_journal_accepts_a_passed_gate_only_with_a_sample_that_meets_its_specification() {
    let mut world = World::with_measurers();
    world.open_release(&manifest());
    for (counts, expected) in [("0/59", Err(Refusal::NotProven)), ("1/92", Err(Refusal::NotProven)), ("1/93", Ok(()))] {
        let act = world.release_gate("install", |it| it.verdict_and_findings.metric = Some(value(counts)));
        assert_eq!(world.attest("runner", &act), expected, "{counts}");
    }
    assert_replays(&world);
}

/// Earlier builds know only `is_met_by`, and accept a metric only if its own threshold meets it.
#[test]
fn an_earlier_build_finds_no_value_that_meets_a_specification() {
    let metric = metric(60);
    let signed = format!("wrong must be at most 5% errors in at least 60 cases of corpus {}", digest("corpus"));
    assert_eq!(metric.to_string(), format!("{signed}, with 95% confidence"));
    for value in [value("0/60"), Text::lossy("0"), metric.max.clone().unwrap()] {
        assert!(!metric.is_met_by(&value), "{value}");
    }
}
