//! `redlatch-test-reports` reads which tests have passed, failed or were skipped, and compares two runs.
//!
//! ```text
//!   what a command has printed ──┐
//!   JUnit XML, JSON, TAP files ──┴─▶ TestReport ─▶ lost_since(base): the tests that no longer pass
//! ```
//!
//! The crate does no I/O. The code under test writes the reports, so they are not trusted: names are treated as plain
//! text, and all sizes are limited.

#![forbid(unsafe_code)]

mod compare;
mod files;
mod printed;
mod tap;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

pub use compare::TestLoss;

/// Most bytes of a command's output, and most bytes of its report files together.
pub const BYTES_MAX: usize = 64 << 20;
/// Most tests with different names.
const TESTS_MAX: usize = 500_000;
/// Most characters of a name or a group. Longer ones are cut.
const NAME_CHARS_MAX: usize = 300;
/// Follows the name of a test in the entry that counts its skipped subtests. `reports.py` of the runner writes it too.
const SUBTEST_SUFFIX: &str = " (subtest)";

fn pattern(text: &str) -> regex::Regex {
    regex::Regex::new(text).expect("a valid pattern")
}

/// The first [`NAME_CHARS_MAX`] characters.
fn truncate_name(text: &str) -> &str {
    text.char_indices().nth(NAME_CHARS_MAX).map_or(text, |(end, _)| &text[..end])
}

/// How a test has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TestOutcome {
    /// It has failed, or has broken off.
    Failed,
    /// It has not run, or was expected to fail.
    Skipped,
    /// It has passed.
    Passed,
}
use TestOutcome::{Failed, Passed, Skipped};

impl TestOutcome {
    fn word(self) -> &'static str {
        match self {
            Failed => "failed",
            Skipped => "skipped",
            Passed => "passed",
        }
    }
}

/// One test. Several tests of a run can have the same name.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Test {
    /// Its file, class or package. That changes when a file moves.
    pub group: String,
    /// Empty if the tool has only counted the test.
    pub name: String,
}

impl Test {
    fn new(group: &str, name: &str) -> Test {
        let plain = |text: &str| truncate_name(text.trim()).replace(char::is_control, " ");
        Test { group: plain(group), name: plain(name) }
    }
}

impl fmt::Display for Test {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.name.as_str(), self.group.as_str()) {
            ("", "") => f.write_str("a test without a name"),
            (only, "") | ("", only) => f.write_str(only),
            (name, group) => write!(f, "{name} in {group}"),
        }
    }
}

/// Why a run has no usable report.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnreadableReport {
    /// The output or the files exceed [`BYTES_MAX`], or they name too many tests.
    #[error("it has more than {BYTES_MAX} bytes or {TESTS_MAX} tests")]
    TooLarge,
    /// A file is no valid XML or JSON, or is no report in a known format.
    #[error("a file is malformed: {0}")]
    Malformed(String),
    /// TAP has fewer results than its plan announces, or has no plan.
    #[error("its TAP ends before all tests have reported")]
    Incomplete,
}

/// Where printed results come from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ReportSource {
    /// The command's output, which has other text too.
    Output,
    /// A file that claims to be a report.
    File,
}

/// The tests of one run: how often each test has ended with each outcome.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TestReport {
    counts: BTreeMap<(TestOutcome, Test), u64>,
    /// The tests whose last failure was followed by a pass.
    retried: BTreeSet<Test>,
}

impl TestReport {
    /// Reads all reports in the output of a command, and in the files that it has written, the oldest file first.
    /// Other text in the output is ignored, but each file must be a report.
    ///
    /// # Errors
    /// [`UnreadableReport`] if a part of the report would be missing.
    pub fn read(output: &[u8], files: &[&[u8]]) -> Result<TestReport, UnreadableReport> {
        if output.len() > BYTES_MAX || files.iter().map(|it| it.len()).sum::<usize>() > BYTES_MAX {
            return Err(UnreadableReport::TooLarge);
        }
        let mut report = TestReport::default();
        printed::read(&String::from_utf8_lossy(output), ReportSource::Output, &mut report)?;
        for file in files {
            files::read(&String::from_utf8_lossy(file), &mut report)?;
        }
        if report.counts.len() > TESTS_MAX { Err(UnreadableReport::TooLarge) } else { Ok(report) }
    }

    /// A pass that is added after a failure of the same test is a retry. Where one name can stand for several tests, as
    /// within one run of Jest, a reader therefore adds the failures last.
    fn add(&mut self, outcome: TestOutcome, group: &str, name: &str, count: u64) {
        if count == 0 || self.counts.len() > TESTS_MAX {
            return;
        }
        let test = Test::new(group, name);
        if outcome == Failed {
            self.retried.remove(&test);
        } else if outcome == Passed && !test.name.is_empty() && self.count_of(Failed, &test) > 0 {
            self.retried.insert(test.clone());
        }
        let total = self.counts.entry((outcome, test)).or_default();
        *total = total.saturating_add(count);
    }

    /// Notes that a passed test has needed a retry, for a tool that does not count the failed tries as tests.
    fn note_retry(&mut self, group: &str, name: &str) {
        let test = Test::new(group, name);
        if self.count_of(Passed, &test) > 0 && self.count_of(Failed, &test) == 0 {
            self.retried.insert(test);
        }
    }

    fn count_of(&self, outcome: TestOutcome, test: &Test) -> u64 {
        self.counts.get(&(outcome, test.clone())).copied().unwrap_or(0)
    }

    /// The tests that have failed and then passed in this run. [`TestReport::to_list`] does not store this fact.
    pub fn retried(&self) -> impl Iterator<Item = &Test> {
        self.retried.iter()
    }

    /// Drops the failed tries of the [retried](Report::retried) tests, so that only their passes count.
    ///
    /// Call this only if the command has exited with 0. Otherwise the pass may belong to another run of the same test,
    /// for example with another version of Python, and the failure is the reason for the exit code.
    #[must_use]
    pub fn accepting_retries(mut self) -> TestReport {
        self.counts.retain(|(outcome, test), _| *outcome != Failed || !self.retried.contains(test));
        self
    }

    /// The tests with this outcome, each with how often it occurs.
    pub fn tests(&self, outcome: TestOutcome) -> impl Iterator<Item = (&Test, u64)> {
        self.counts
            .iter()
            .filter(move |((ended_as, _), _)| *ended_as == outcome)
            .map(|((_, test), count)| (test, *count))
    }

    /// How many tests have this outcome.
    pub fn count(&self, outcome: TestOutcome) -> u64 {
        self.tests(outcome).fold(0, |sum, (_, count)| sum.saturating_add(count))
    }

    /// Whether the run has reported no test.
    pub fn is_empty(&self) -> bool {
        self.counts.is_empty()
    }

    /// Whether a test has passed, and each passed test has a name.
    pub fn names_its_tests(&self) -> bool {
        self.count(Passed) > 0 && self.tests(Passed).all(|(test, _)| !test.name.is_empty())
    }

    /// The counts, such as `12 tests passed, 1 skipped`.
    pub fn summary(&self) -> String {
        let others = [Failed, Skipped].into_iter().filter(|it| self.count(*it) > 0);
        let others = String::from_iter(others.map(|outcome| format!(", {} {}", self.count(outcome), outcome.word())));
        match self.count(Passed) {
            1 => format!("1 test passed{others}"),
            passed => format!("{passed} tests passed{others}"),
        }
    }

    /// The sorted list whose digest a runner signs. Each line has outcome, count, group and name, separated by tabs.
    pub fn to_list(&self) -> String {
        let lines = self
            .counts
            .iter()
            .map(|((outcome, test), count)| format!("{}\t{count}\t{}\t{}\n", outcome.word(), test.group, test.name));
        lines.collect()
    }

    /// Reads what [`TestReport::to_list`] has written.
    pub fn from_list(list: &str) -> Option<TestReport> {
        let entries = list.lines().map(|line| {
            let [word, count, group, name] = Vec::from_iter(line.split('\t'))[..] else { return None };
            let outcome = [Failed, Skipped, Passed].into_iter().find(|it| it.word() == word)?;
            Some(((outcome, Test { group: group.to_owned(), name: name.to_owned() }), count.parse().ok()?))
        });
        Some(TestReport { counts: entries.collect::<Option<_>>()?, retried: BTreeSet::new() })
    }
}
