//! The benchmark on small repositories.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};

use redlatch_brain_extract::InProcessExtractor;
use redlatch_brain_model::{Confidence, Extraction, ExtractionOutcome};

use super::*;
use crate::testing::Project;

fn bench(project: &Project) -> BrainBench<'_> {
    let repository = &project.repository;
    BrainBench {
        repository,
        tip: repository.resolve("HEAD").unwrap(),
        extractor: &InProcessExtractor,
        progress: &|_, _| {},
    }
}

fn shop() -> Project {
    let project = Project::new();
    let cart = "from price import net_price\ndef cart_total():\n    return net_price()\n";
    // The commit's id chooses the file of an impact, so each file uses the other.
    let price = "from cart import cart_total\ndef net_price():\n    return 1 + cart_total()\n";
    let old = "def legacy_coupon():\n    pass\ndef still_named():\n    pass\n";
    project.commit("Start the little shop", &[("cart.py", cart), ("price.py", price), ("old.py", old)]);
    project.commit("Drop the old code", &[("old.py", "# See still_named.\n")]);
    project.commit(
        "Round net_price to cents",
        &[("price.py", &price.replace('1', "2")), ("cart.py", &format!("{cart}\n"))],
    );
    project.commit(
        "Teach zebra_crossing quokka juggling",
        &[("old.py", "def zebra_crossing():\n    'quokka juggling'\n")],
    );
    project
}

#[test]
fn a_task_modifies_few_source_files_and_has_three_words() {
    let project = Project::new();
    let names: Vec<String> = (0..11).map(|it| format!("m{it}.py")).collect();
    let files = |count, text| Vec::from_iter(names.iter().take(count).map(|it| (it.as_str(), text)));
    project.commit("The first commit of all", &files(11, "a = 1\n"));
    assert!(tasks::newest(&project.repository, bench(&project).tip, 9).is_err_and(|it| it.is_usage()));
    project.commit("Touch eleven source files", &files(11, "a = 2\n"));
    project.commit("Touch ten source files", &files(10, "a = 3\n"));
    project.commit("Two words", &files(1, "a = 4\n"));
    project.commit("Only add a file", &[("new.py", "b = 1\n"), ("README.md", "a\n")]);
    project.commit("Add, modify and document", &[("newer.py", "c = 1\n"), ("m0.py", "a = 5\n"), ("README.md", "b\n")]);
    let newest = |count| {
        let tasks = tasks::newest(&project.repository, bench(&project).tip, count).unwrap();
        Vec::from_iter(tasks.iter().map(|it| format!("{}: {}", it.subject, it.modified.len())))
    };
    assert_eq!(newest(9), ["Touch ten source files: 10", "Add, modify and document: 1"]);
    assert_eq!(newest(1), ["Add, modify and document: 1"]);
}

#[test]
fn asks_only_the_parent_and_counts_abstaining_as_a_miss() {
    let (project, other) = (shop(), Project::new());
    other.commit("Start", &[("a.go", "package a\n")]);
    other.commit("Rotate kerberos keytabs nightly", &[("a.go", "package b\n")]);
    let run = bench(&project).quality("shop", 200, Some(&bench(&other))).unwrap();
    let asked = |question| Vec::from_iter(run.samples.iter().filter(|it| it.question == question));
    let result = |it: &QualitySample| (it.is_findable, it.score, it.baseline, it.ripgrep);
    let has_rg = ripgrep::Ripgrep::new().unwrap().is_installed;
    let subjects = asked(QuestionKind::Subject);
    assert_eq!(result(subjects[1]), (true, 1.0, Some(1.0), has_rg.then_some(1.0)));
    // Only the commit itself has these words.
    assert_eq!(result(subjects[2]), (false, 0.0, Some(0.0), has_rg.then_some(0.0)));
    assert_eq!(subjects[2].verdict, Confidence::Abstain);
    assert_eq!(
        Vec::from_iter(asked(QuestionKind::Impact).iter().map(|it| (it.score, it.reached))),
        [(1.0, Some(1.0 / 3.0))]
    );
    for (question, input) in
        [(QuestionKind::Deleted, "legacy_coupon"), (QuestionKind::Unrelated, "Rotate kerberos keytabs nightly")]
    {
        assert_eq!(Vec::from_iter(asked(question).iter().map(|it| (it.input.as_str(), it.score))), [(input, 1.0)]);
    }
    let error = bench(&project).quality("shop", 200, Some(&bench(&project))).unwrap_err();
    assert!(error.to_string().contains("name another project"), "{error}");
}

/// 100 tasks. The brain acts on each, and misses the first ones.
fn run(name: &str, misses: usize) -> QualityRun {
    let sample = |number: usize| QualitySample {
        question: QuestionKind::Subject,
        commit: format!("{name}{number}"),
        input: String::new(),
        expected: Vec::new(),
        found: Vec::new(),
        verdict: Confidence::Act,
        printed_rate: Some(100),
        score: f64::from(number >= misses),
        baseline: Some(f64::from(number >= 10)),
        ripgrep: Some(0.0),
        is_shown: number >= misses,
        is_findable: true,
        reached: Some(number as f64 / 300.0),
    };
    QualityRun { name: name.to_owned(), commit: String::new(), files: 1, samples: (0..100).map(sample).collect() }
}

fn is_met(gates: &[BenchGoal], measure: &str) -> Option<bool> {
    gates.iter().find(|it| it.measure.starts_with(measure)).unwrap().met
}

#[test]
fn judges_the_pooled_samples_and_meets_no_gate_without_samples() {
    let report = QualityReport::new(vec![run("a", 2), run("b", 8)], &[]);
    let row = report.rows.iter().find(|it| it.measure == "seek: brain").unwrap();
    assert_eq!(Vec::from_iter(row.estimates.iter().map(|it| it.unwrap().value)), [98.0, 92.0, 95.0]);
    let gates = ["tasks", "findable", "seek minus BM25", "act on", "abstains", "seek minus the earlier"];
    assert_eq!(
        gates.map(|it| is_met(&report.gates, it)),
        [Some(true), Some(true), Some(true), Some(false), None, None]
    );
    assert_eq!(is_met(&report.gates, "median impact"), Some(false));
    assert!(["pooled", "| met", "| missed", "| not measured"].iter().all(|it| report.to_string().contains(it)));
}

#[test]
fn judges_the_verdicts_and_compares_the_printed_rate_with_the_true_one() {
    let mut now = run("a", 4);
    now.samples[80..].iter_mut().for_each(|it| it.verdict = Confidence::Abstain);
    now.samples[90..].iter_mut().for_each(|it| it.question = QuestionKind::Unrelated);
    let report = QualityReport::new(vec![now], &[run("a", 4)]);
    let gates = ["seek, top five", "abstains on unrelated", "abstains wrongly", "wrong among", "acts minus"];
    assert_eq!(gates.map(|it| is_met(&report.gates, it)), [true, true, false, false, false].map(Some));
    let row = report.rows.iter().find(|it| it.measure == "act: printed minus true hit rate").unwrap();
    assert_eq!(row.estimates[0].unwrap().value, 5.0);
}

#[test]
fn only_a_significant_loss_on_the_same_tasks_is_a_regression() {
    let against = |now, earlier| is_met(&QualityReport::new(vec![now], &[earlier]).gates, "seek minus the earlier");
    assert_eq!(against(run("a", 11), run("a", 10)), Some(true));
    assert_eq!(against(run("a", 20), run("a", 10)), Some(false));
    assert_eq!(against(run("a", 20), run("b", 10)), None);
}

#[test]
fn notices_an_incremental_ingest_that_differs() {
    /// Gives another result at each call.
    struct Unsteady(AtomicUsize);
    impl Extractor for Unsteady {
        fn provider(&self, _: &str) -> &'static str {
            "unsteady/1"
        }
        fn extract(&self, _: &str, _: &[u8]) -> io::Result<Extraction> {
            Ok(Extraction::empty(ExtractionOutcome::Degraded, self.0.fetch_add(1, Ordering::Relaxed).to_string()))
        }
    }
    let project = shop();
    let digests = bench(&project).digests(200).unwrap();
    assert_eq!((digests.commits, digests.different.len()), (3, 0));
    let unsteady = BrainBench { extractor: &Unsteady(AtomicUsize::new(0)), ..bench(&project) };
    assert_eq!(unsteady.digests(2).unwrap().different.len(), 2);
}

#[test]
fn measures_each_question_and_compares_the_times_with_their_targets() {
    let project = shop();
    let bench = bench(&project);
    let programs = SpeedCallbacks {
        query: &|_, _| Ok(()),
        cost: &|every| bench.cost(every).map_err(io::Error::other),
        parse: redlatch_brain_extract::parse_only,
    };
    let mut speed = bench.speed(200, &programs).unwrap();
    assert_eq!((speed.first.files, speed.tenth.files, speed.seek_ms.len()), (3, 1, 3));
    assert_eq!(speed.first.peak_kib.is_some(), cfg!(target_os = "linux"));
    (speed.seek_ms, speed.ripgrep_ms) = (vec![20.0, 30.0, 101.0], vec![31.0; 3]);
    (speed.first.total_ms, speed.parse_ms, speed.one_file.as_mut().unwrap().total_ms) = (300.0, 100.0, 16.0);
    let gates = ["warm seek beside", "warm seek, p95", "first ingest", "one-file"];
    assert_eq!(gates.map(|it| is_met(&speed.check_goals(), it)), [true, false, true, false].map(Some));
}
