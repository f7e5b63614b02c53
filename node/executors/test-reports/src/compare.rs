//! Finds the tests that passed on a base, and no longer pass. A runner uses this to compare the report of a candidate
//! with the reports of its base.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;

use regex::Regex;

use crate::TestOutcome::{self, Passed, Skipped};
use crate::{SUBTEST_SUFFIX, Test, TestReport, pattern};

/// Matches the row numbers in the name of a parametrised test, such as the 7 in `test_a[url7-out7]`. pytest names an
/// argument that has no short text by its parameter and its row in the table of cases.
static ROW_NUMBER: LazyLock<Regex> = LazyLock::new(|| pattern(r"([A-Za-z_])[0-9]+([-\]])"));

/// One way in which a run passes fewer tests than its base.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TestLoss {
    /// The test has not run.
    Missing(Test),
    /// The test is skipped.
    Skipped(Test),
    /// This many fewer tests pass among those that have no name, or another name in each run.
    Fewer(u64),
}

impl fmt::Display for TestLoss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TestLoss::Missing(test) => write!(f, "no longer runs: {test}"),
            TestLoss::Skipped(test) => write!(f, "is now skipped: {test}"),
            TestLoss::Fewer(1) => f.write_str("1 test fewer passes than on the base"),
            TestLoss::Fewer(count) => write!(f, "{count} tests fewer pass than on the base"),
        }
    }
}

/// Takes up to `wanted` from a count, and returns how many are still wanted.
fn deduct(available: Option<&mut u64>, wanted: u64) -> u64 {
    let Some(available) = available else { return wanted };
    let taken = wanted.min(*available);
    *available -= taken;
    wanted - taken
}

/// The name of a test without the number of its row, which changes when the table gets a row above it.
fn without_row_number(name: &str) -> String {
    match name.split_once('[') {
        Some((function, row)) => format!("{function}[{}", ROW_NUMBER.replace_all(row, "${1}#${2}")),
        None => name.to_owned(),
    }
}

fn sums_by_name<'a>(tests: impl IntoIterator<Item = (&'a Test, u64)>) -> BTreeMap<String, u64> {
    let mut sums: BTreeMap<String, u64> = BTreeMap::new();
    for (test, count) in tests {
        let sum = sums.entry(without_row_number(&test.name)).or_default();
        *sum = sum.saturating_add(count);
    }
    sums
}

impl TestReport {
    /// How many tests with this outcome have each name, in any group and in any row.
    fn by_name(&self, outcome: TestOutcome) -> BTreeMap<String, u64> {
        sums_by_name(self.tests(outcome))
    }

    /// The tests that still pass, but skip more of their subtests than in either run of the base.
    fn newly_skipped_subtests(&self, bases: [&TestReport; 2]) -> impl Iterator<Item = &Test> {
        let skipped = self.by_name(Skipped);
        let bases = bases.map(|base| (base.by_name(Passed), base.by_name(Skipped)));
        self.tests(Skipped).map(|(test, _)| test).filter(move |test| {
            let Some(parent) = test.name.strip_suffix(SUBTEST_SUFFIX).map(without_row_number) else { return false };
            let name = without_row_number(&test.name);
            bases.iter().all(|(passed, before)| passed.contains_key(&parent) && skipped.get(&name) > before.get(&name))
        })
    }

    /// Lists the tests that passed in both runs of the base, but have not passed in this run. `base` and `base_again`
    /// may be the same report.
    ///
    /// A test is not lost if it passes under the same name in another group, because its file has moved. Nor is it lost
    /// if it passes in another row of its table. Tests without a name, or with another name in each run of the base,
    /// are only counted: any passed test that is left over can stand in for one of them.
    pub fn lost_since(&self, base: &TestReport, base_again: &TestReport) -> Vec<TestLoss> {
        let mut unmatched = BTreeMap::from_iter(self.tests(Passed));
        let mut nameless = base.count(Passed).min(base_again.count(Passed));
        // First match each test by group and name. `absent` has each test with the number of its unmatched passes.
        let mut absent = Vec::new();
        for (test, count) in base.tests(Passed).filter(|(test, _)| !test.name.is_empty()) {
            let in_both_bases = count.min(base_again.count_of(Passed, test));
            nameless = nameless.saturating_sub(in_both_bases);
            absent.push((test, deduct(unmatched.get_mut(test), in_both_bases)));
        }
        // Then match the remaining tests by name alone, without row numbers.
        let mut by_name = sums_by_name(unmatched);
        let mut lost = Vec::new();
        for (test, count) in absent.into_iter().filter(|(_, count)| *count > 0) {
            let name = without_row_number(&test.name);
            let is_newly_skipped = self.count_of(Skipped, test) > base.count_of(Skipped, test);
            // A newly skipped test is lost, unless its name has a row number. The skipped test may then be another row
            // that was always skipped, and that has moved to this number.
            let may_have_moved = !is_newly_skipped || name != test.name;
            if may_have_moved && deduct(by_name.get_mut(&name), count) == 0 {
                continue;
            }
            lost.push(if is_newly_skipped { TestLoss::Skipped(test.clone()) } else { TestLoss::Missing(test.clone()) });
        }
        lost.extend(self.newly_skipped_subtests([base, base_again]).cloned().map(TestLoss::Skipped));
        // Missing tests come first.
        lost.sort_by_key(|loss| !matches!(loss, TestLoss::Missing(_)));
        // The passes that are still left over stand in for the nameless tests.
        let fewer = by_name.into_values().fold(nameless, u64::saturating_sub);
        if fewer > 0 {
            lost.push(TestLoss::Fewer(fewer));
        }
        lost
    }
}
