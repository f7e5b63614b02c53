//! What a runner remembers about the runs of the last two weeks: which tests are flaky, and how long a check takes.
//!
//! A test counts as flaky only if it has both failed and passed on one landed tree, because an agent controls the files
//! of a candidate. This file does no I/O.

use std::collections::BTreeSet;

use redlatch_test_reports::{Test, TestOutcome, TestReport};
use redlatch_types::limits::DAY_MS;
use redlatch_types::records::CheckRule;
use serde::{Deserialize, Serialize};

/// How long a run counts.
const AGE_MAX_MS: u64 = 14 * DAY_MS;
/// Most trees whose runs are kept.
const TREES_MAX: usize = 128;
/// Most failed tests that are kept for one tree.
const FAILED_MAX: usize = 32;
/// Most flaky tests that are kept.
const FLAKY_MAX: usize = 256;

/// The group and the name of a test.
type TestId = (String, String);

fn id_of(test: &Test) -> TestId {
    (test.group.clone(), test.name.clone())
}

/// Names a check for people. A flaky test belongs to this name, so it stays known if persons change the check.
fn label(check: &CheckRule) -> String {
    format!("check {} in {}", check.name, check.repository)
}

/// The runs of one check on one tree.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct TreeRuns {
    /// The digest of the check's definition.
    definition: String,
    tree: String,
    /// The time of the last run, in milliseconds since 1970.
    at_ms: u64,
    is_landed: bool,
    /// The duration of the longest pass.
    passed_ms: Option<u64>,
    /// Whether a run has passed without a cache.
    has_cold_pass: bool,
    /// The duration of the longest run that the runner has ended early.
    ended_ms: Option<u64>,
    /// The tests that have failed, and have not passed yet.
    failed: BTreeSet<TestId>,
    /// The tests that have both failed and passed. They become flaky when the tree lands.
    unsteady: BTreeSet<TestId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct FlakyTest {
    /// From [`label`].
    check: String,
    test: TestId,
    /// The time of the last proof, in milliseconds since 1970.
    at_ms: u64,
}

/// How long a run has taken, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub(super) enum RunTiming {
    /// It has passed with a cache.
    WarmPass(u64),
    /// It has passed without a cache.
    ColdPass(u64),
    /// The runner has ended it early.
    EndedEarly(u64),
    /// It has failed, so its duration says nothing.
    Failed,
}

/// The recent runs of all checks. Both lists have their oldest entry first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RunHistory {
    trees: Vec<TreeRuns>,
    flaky: Vec<FlakyTest>,
}

impl RunHistory {
    /// Forgets what is too old.
    pub(super) fn expire(&mut self, now_ms: u64) {
        self.trees.retain(|runs| now_ms.abs_diff(runs.at_ms) < AGE_MAX_MS);
        self.flaky.retain(|flaky| now_ms.abs_diff(flaky.at_ms) < AGE_MAX_MS);
    }

    /// Adds a run on a tree. `reports` has its report, and any earlier report of the same tree.
    pub(super) fn add_run(
        &mut self,
        check: &CheckRule,
        tree: &str,
        timing: RunTiming,
        reports: &[&TestReport],
        now_ms: u64,
    ) {
        let mut runs = self.take(check, tree, now_ms);
        runs.at_ms = now_ms;
        match timing {
            RunTiming::WarmPass(ms) | RunTiming::ColdPass(ms) => runs.passed_ms = runs.passed_ms.max(Some(ms)),
            RunTiming::EndedEarly(ms) => runs.ended_ms = runs.ended_ms.max(Some(ms)),
            RunTiming::Failed => {}
        }
        runs.has_cold_pass |= matches!(timing, RunTiming::ColdPass(_));
        for report in reports {
            let room = FAILED_MAX.saturating_sub(runs.failed.len() + runs.unsteady.len());
            let failed = failed_tests(report).chain(report.retried()).filter(|it| !it.name.is_empty());
            runs.failed.extend(failed.take(room).map(id_of));
        }
        for report in reports {
            // One name can stand for several tests. If one of them has failed in this run, the others prove nothing.
            let failed = BTreeSet::from_iter(failed_tests(report));
            let passed = report.tests(TestOutcome::Passed).map(|(it, _)| it).filter(|it| !failed.contains(it));
            runs.unsteady.extend(passed.filter_map(|it| runs.failed.take(&id_of(it))));
        }
        self.put_back(check, runs);
    }

    /// Notes that a tree has been the tip of a protected branch.
    pub(super) fn add_landing(&mut self, check: &CheckRule, tree: &str, now_ms: u64) {
        let runs = TreeRuns { is_landed: true, ..self.take(check, tree, now_ms) };
        self.put_back(check, runs);
    }

    fn take(&mut self, check: &CheckRule, tree: &str, now_ms: u64) -> TreeRuns {
        let definition = check.digest().to_string();
        match self.trees.iter().position(|runs| runs.definition == definition && runs.tree == tree) {
            Some(position) => self.trees.remove(position),
            None => TreeRuns { definition, tree: tree.to_owned(), at_ms: now_ms, ..TreeRuns::default() },
        }
    }

    fn put_back(&mut self, check: &CheckRule, mut runs: TreeRuns) {
        if runs.is_landed {
            for test in std::mem::take(&mut runs.unsteady) {
                let proven = FlakyTest { check: label(check), test, at_ms: runs.at_ms };
                self.flaky.retain(|flaky| flaky.check != proven.check || flaky.test != proven.test);
                self.flaky.push(proven);
            }
        }
        self.trees.push(runs);
        self.trees.drain(..self.trees.len().saturating_sub(TREES_MAX));
        self.flaky.drain(..self.flaky.len().saturating_sub(FLAKY_MAX));
    }

    pub(super) fn is_flaky(&self, check: &CheckRule, test: &Test) -> bool {
        let check = label(check);
        self.flaky.iter().any(|flaky| flaky.check == check && flaky.test.0 == test.group && flaky.test.1 == test.name)
    }

    /// Whether the report has a failed test, and each failed test is flaky.
    pub(super) fn has_only_flaky_failures(&self, check: &CheckRule, report: &TestReport) -> bool {
        report.count(TestOutcome::Failed) > 0 && failed_tests(report).all(|it| self.is_flaky(check, it))
    }

    /// Names each flaky test with its check, the latest first.
    pub(super) fn flaky_tests(&self) -> Vec<String> {
        let line = |flaky: &FlakyTest| {
            let (group, name) = flaky.test.clone();
            format!("{} ({})", Test { group, name }, flaky.check)
        };
        self.flaky.iter().rev().map(line).collect()
    }

    /// The duration of the longest pass of a check, in milliseconds. `None` if it is unknown, as it is for a run
    /// without a cache if all passes had one.
    ///
    /// A run that was ended early counts too once its tree has landed. Persons have then accepted a slower check.
    pub(super) fn usual_ms(&self, check: &CheckRule, has_cache: bool) -> Option<u64> {
        let definition = check.digest().to_string();
        let trees = || self.trees.iter().filter(|it| it.definition == definition);
        let longest = trees().filter_map(|runs| runs.passed_ms.max(runs.ended_ms.filter(|_| runs.is_landed))).max();
        longest.filter(|_| has_cache || trees().any(|it| it.has_cold_pass))
    }
}

pub(super) fn failed_tests(report: &TestReport) -> impl Iterator<Item = &Test> {
    report.tests(TestOutcome::Failed).map(|(it, _)| it)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(name: &str) -> CheckRule {
        let world = redlatch_kit::World::with_check();
        let check = world.governance().constitution.checks[0].clone();
        CheckRule { name: name.parse().expect("a name"), repository: "demo".parse().expect("a name"), ..check }
    }

    /// A report from words such as `passed:a`.
    fn report(words: &str) -> TestReport {
        let lines = words.split_whitespace().map(|it| it.replace(':', "\t1\t\t") + "\n");
        TestReport::from_list(&String::from_iter(lines)).expect("a list")
    }

    /// The history after these runs. Each is a tree with the words of its report, or with `landed`.
    fn after(runs: &[(&str, &str)]) -> RunHistory {
        let check = check("test");
        let mut history = RunHistory::default();
        for (tree, words) in runs.iter().copied() {
            match words {
                "landed" => history.add_landing(&check, tree, 0),
                _ => history.add_run(&check, tree, RunTiming::Failed, &[&report(words)], 0),
            }
        }
        history
    }

    #[test]
    fn a_test_is_flaky_only_after_a_failure_and_a_pass_on_one_landed_tree() {
        let cases: [(&[(&str, &str)], bool); 7] = [
            (&[("1", "failed:a"), ("1", "passed:a"), ("1", "landed")], true),
            (&[("1", "landed"), ("1", "failed:a"), ("1", "passed:a failed:b")], true),
            (&[("1", "failed:a"), ("1", "passed:a"), ("2", "landed")], false),
            (&[("1", "landed"), ("2", "landed"), ("1", "failed:a"), ("2", "passed:a")], false),
            (&[("1", "landed"), ("1", "failed:a"), ("1", "skipped:a")], false),
            (&[("1", "landed"), ("1", "failed:a passed:a")], false),
            (&[("1", "landed"), ("1", "failed:"), ("1", "passed:")], false),
        ];
        for (runs, is_flaky) in cases {
            let expected = Vec::from_iter(is_flaky.then_some("a (check test in demo)"));
            assert_eq!(after(runs).flaky_tests(), expected, "{runs:?}");
        }
    }

    #[test]
    fn a_failure_is_flaky_only_if_it_names_a_test_and_each_one_is_lately_flaky() {
        let test = check("test");
        let mut history = after(&[("1", "landed")]);
        history.add_run(&test, "1", RunTiming::Failed, &[&report("failed:a"), &report("passed:a")], 0);
        for (words, is_flaky) in [
            ("failed:a passed:b", true),
            ("failed:a failed:b", false),
            ("failed:a failed:", false),
            ("passed:a", false),
        ] {
            assert_eq!(history.has_only_flaky_failures(&test, &report(words)), is_flaky, "{words}");
        }
        assert!(!history.has_only_flaky_failures(&check("other"), &report("failed:a")));
        // Many candidates push no flaky test out, but time does.
        for tree in 0..=TREES_MAX {
            history.add_run(&test, &format!("candidate {tree}"), RunTiming::Failed, &[], 0);
        }
        history.expire(AGE_MAX_MS - 1);
        assert_eq!((history.trees.len(), history.flaky.len()), (TREES_MAX, 1));
        history.expire(AGE_MAX_MS);
        assert_eq!(history, RunHistory::default());
    }

    #[test]
    fn the_usual_time_is_the_longest_pass_or_an_early_end_that_has_landed() {
        let test = check("test");
        let mut history = RunHistory::default();
        let usual = |history: &RunHistory| [true, false].map(|has_cache| history.usual_ms(&test, has_cache));
        history.add_run(&test, "1", RunTiming::EndedEarly(90), &[], 0);
        assert_eq!(usual(&history), [None, None]);
        history.add_run(&test, "2", RunTiming::WarmPass(7), &[], 0);
        assert_eq!(usual(&history), [Some(7), None]);
        history.add_run(&test, "3", RunTiming::ColdPass(5), &[], 0);
        assert_eq!(usual(&history), [Some(7), Some(7)]);
        history.add_landing(&test, "1", 0);
        assert_eq!(usual(&history), [Some(90), Some(90)]);
        assert_eq!(history.usual_ms(&check("other"), true), None);
    }
}
