//! Reads the results that test tools print.
//!
//! A tool prints one line for each test, and then its totals, such as `3 passed, 1 failed`. But the tests themselves
//! print too, and may print anything. So a line about one test counts only once the totals follow it, and the totals
//! decide whether any test has failed. If the totals count more tests than the lines have named, the further tests are
//! recorded without a name.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::sync::LazyLock;

use regex::Regex;
use serde::Deserialize;

use crate::TestOutcome::{self, Failed, Passed, Skipped};
use crate::{ReportSource, SUBTEST_SUFFIX, TESTS_MAX, TestReport, UnreadableReport, pattern, tap, truncate_name};

/// How one tool prints its results. The words in backticks below are the names of capture groups in the patterns.
struct OutputFormat {
    /// A line that names the `group` of the following tests.
    heading: Option<Regex>,
    /// Lines about one test, each with its `name` and its `outcome`, and perhaps its `group`. A `suffix` belongs to
    /// the name. A test is skipped if its line has an `excuse`, or says that it was only `compiled`. The line
    /// may be about a `subtest` of the named test.
    tests: Vec<Regex>,
    /// Lines with totals. They have the `counts`, or else one `outcome` for all tests since the last such line.
    totals: Vec<Regex>,
    /// Whether the tool retries tests, and prints a line for each try. Its totals count only the last try.
    has_retries: bool,
    /// Whether the totals can count too few passes. unittest counts each skipped or failed subtest like a test.
    misses_passes: bool,
}

fn output_format(heading: Option<&str>, tests: &[&str], totals: &[&str]) -> OutputFormat {
    let all = |texts: &[&str]| texts.iter().map(|it| pattern(it)).collect();
    let heading = heading.map(pattern);
    OutputFormat { heading, tests: all(tests), totals: all(totals), has_retries: false, misses_passes: false }
}

static FORMATS: LazyLock<[OutputFormat; 7]> = LazyLock::new(|| {
    let cargo = output_format(
        Some(r"^ +(?:Running|Doc-tests) (?:unittests )?(?<group>\S+)"),
        &[
            r"^test (?<group>\S+) - (?<name>.*?) ?\(line \d+\)(?:(?<compiled> - compile)|(?<suffix>.*)) \.\.\. (?<outcome>ok|FAILED|ignored)",
            r"^test (?:(?<group>\S*)::)?(?<name>.+?) \.\.\. (?<outcome>ok|FAILED|ignored)",
        ],
        &[r"^test result: \w+\. (?<counts>\d+ passed; \d+ failed; \d+ ignored)"],
    );
    let nextest = output_format(
        None,
        &[
            r"^ +(?:TRY \d+ )?(?<outcome>PASS|LEAK|FAIL|SKIP|TIMEOUT) \[.*?\] (?:\(.*?\) )?(?<group>\S+ (?:\S*::)?)(?<name>.+)",
        ],
        &[r"^ +Summary \[.*?\] \S+ tests? run: (?<counts>.*)"],
    );
    let go = output_format(
        None,
        &[r"--- (?<outcome>PASS|FAIL|SKIP): (?<name>\S+) \("],
        &[r"^(?<outcome>ok|FAIL) *\t(?<group>\S+)(?:\t| \[)"],
    );
    let unittest = output_format(
        None,
        &[
            r"^(?<outcome>FAIL|ERROR): (?<name>\w+) \((?<group>[\w.]+)\)",
            r"^(?<name>\w+) \((?<group>[\w.]+)\) \.\.\. (?<outcome>ok|skipped|expected failure)",
            r"^  (?<name>\w+) \((?<group>[\w.]+)\) (?<subtest>[\[(].*) \.\.\. (?<outcome>skipped)",
        ],
        &[r"^unittest: (?<counts>.*)"],
    );
    // Mocha, Node's runner, AVA and Bun.
    let spec = output_format(
        Some(r"^ *▶ (?<group>.+?)(?: \([\d.]+ms\))?$"),
        &[
            r"^ *(?<outcome>[✓✔✖✘﹣⚠]|\(pass\)|\(fail\)|\(skip\)) (?<name>.+?)(?: [(\[][\d.]+m?s[)\]](?<excuse> # )?.*)?$",
            r"^  +(?<outcome>-|\d+\)) (?<name>.+)",
        ],
        &[
            r"^  (?<counts>\d+ (?:passing|pending|failing|tests? (?:passed|failed|skipped)))(?: \(\w+\))?$",
            r"^ +(?<counts>\d+ (?:pass|fail|skip))$",
            r"^ℹ (?<counts>(?:pass|fail|skipped) \d+(?:, \d+ todo)?)$",
        ],
    );
    let ctest = output_format(
        None,
        &[
            r"^ *(?:\d+/\d+)? Test +#\d+: (?<name>.+?) \.*[ *]+(?<outcome>Passed|Skipped|Not Run \(Disabled\)|Failed|Timeout|Exception)",
        ],
        &[r"^\d+% tests passed, [1-9]\d* tests? (?<outcome>failed)", r"^100% tests (?<outcome>passed)"],
    );
    let minitest = output_format(None, &[], &[r"^minitest: (?<counts>.*)"]);
    let [nextest, ctest] = [nextest, ctest].map(|tool| OutputFormat { has_retries: true, ..tool });
    let unittest = OutputFormat { misses_passes: true, ..unittest };
    [cargo, nextest, go, unittest, spec, ctest, minitest]
});

static COLOUR: LazyLock<Regex> = LazyLock::new(|| pattern(r"\x1b\[[0-9;]*[A-Za-z]"));
static COUNT: LazyLock<Regex> = LazyLock::new(|| pattern(r"(\d+) (?:tests? )?(\w+)|^(\w+) (\d+)"));
/// Totals that give the number of all tests and of those that have not passed, but not the number of passed tests.
/// `normalised` rewrites them to the usual form, and begins that line with the tool's name, which is listed here.
static TOTALS_WITHOUT_PASSES: LazyLock<[(&str, Regex); 2]> = LazyLock::new(|| {
    [
        ("unittest", pattern(r"(?m)^Ran (?<all>\d+) tests? in \S+\n\n(?:OK|FAILED|NO TESTS RAN)(?<rest>.*)")),
        ("minitest", pattern(r"(?m)^(?<all>\d+) (?:runs|tests), \d+ assertions,(?<rest>.*)")),
    ]
});
/// One count in such totals, such as `2 failures` or `skipped=1`.
static OTHER_COUNT: LazyLock<Regex> = LazyLock::new(|| pattern(r"(\d+) (?:tests? )?([a-z]+)|(\w[\w ]*)=(\d+)"));
/// A test or subtest of unittest with a docstring has its result on the next line.
static DOCSTRING: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"(?m)^(\w+ \([\w.]+\)|  \w+ \([\w.]+\) [\[(].*[\])])\n.* \.\.\. "));
/// The line of a subtest of unittest. Only skipped and failed subtests have one.
static SUBTEST_END: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"(?m)^  \w+ \([\w.]+\) [\[(].* \.\.\. (skipped|FAIL|ERROR)"));
/// The start of a test of unittest. Before Python 3.11, a test with a failed subtest does not end its line.
static UNITTEST_START: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?m)^(?:(\w+ \([\w.]+\)) \.\.\. )+"));
/// An outcome of unittest on a line of its own, and one that follows output without a final newline.
static UNITTEST_ENDS: LazyLock<[Regex; 2]> = LazyLock::new(|| {
    let outcome = r#"(ok|FAIL|ERROR|skipped ['"].*|expected failure|unexpected success)$"#;
    [pattern(&format!("(?m)^{outcome}")), pattern(&format!("(?m){outcome}"))]
});
/// Node's runner prints the totals `skipped` and `todo` on two lines. Both count as skipped here, so they are joined.
static NODE_TODO: LazyLock<Regex> = LazyLock::new(|| pattern(r"\nℹ todo (\d+)"));

fn outcome_of(word: &str) -> Option<TestOutcome> {
    let word = word.trim_start_matches('(').to_lowercase();
    let begins = |starts: &str| starts.split('|').any(|it| word.starts_with(it));
    if begins("ok|pass|leak|✓|✔") {
        Some(Passed)
    } else if begins("skip|ignored|pending|omissions|expected|todo|not run|-|﹣|⚠") {
        Some(Skipped)
    } else {
        // Mocha numbers its failures: `1)`.
        (begins("fail|error|time|exception|exec|unexpected|✖|✘") || word.ends_with(')')).then_some(Failed)
    }
}

/// Returns the counts in a text, indexed by `TestOutcome`: failed, skipped, passed. A count is `None` if the text does
/// not mention its outcome. Each match of `pattern` has a number and a word, in either order.
fn counts(pattern: &Regex, text: &str) -> [Option<u64>; 3] {
    let mut counts = [None::<u64>; 3];
    for found in pattern.captures_iter(text) {
        let number = found.get(1).or(found.get(4));
        let word = found.get(2).or(found.get(3));
        // nextest includes its leaky tests in the passed ones, so do not count them twice.
        let word = word.map(|it| it.as_str()).filter(|it| *it != "leaky");
        if let (Some(number), Some(outcome)) = (number, word.and_then(outcome_of)) {
            let count = counts[outcome as usize].get_or_insert(0);
            *count = count.saturating_add(number.as_str().parse().unwrap_or(u64::MAX));
        }
    }
    counts
}

/// Puts the outcome of each test of unittest directly after its name, in front of what the test has printed.
///
/// unittest prints no outcome for a test that has skipped a subtest. That test has passed, unless another subtest has
/// failed, or its name follows again with an outcome.
fn with_outcomes_after_names(text: &str) -> String {
    let mut between = UNITTEST_START.split(text);
    let mut joined = between.next().unwrap_or_default().to_owned();
    let mut tests = UNITTEST_START.captures_iter(text).zip(between).peekable();
    while let Some((start, rest)) = tests.next() {
        let before_totals = rest.split_once("\nunittest: ").map_or(rest, |(before, _)| before);
        let subtests = Vec::from_iter(SUBTEST_END.captures_iter(before_totals).map(|it| &it[1] == "skipped"));
        let outcome = if subtests.is_empty() {
            UNITTEST_ENDS.iter().find_map(|it| it.captures(before_totals)?.get(1)).map_or("", |it| it.as_str())
        } else {
            let follows_again = before_totals == rest && tests.peek().is_some_and(|(next, _)| next[1] == start[1]);
            if follows_again || subtests.contains(&false) { "" } else { "ok" }
        };
        joined.extend([&start[1], " ... ", outcome, "\n> ", rest]);
    }
    joined
}

/// The text with plain line ends, without colours, and with all totals in the form `1 passed, 0 failed`.
fn normalised(text: &str) -> String {
    let text = COLOUR.replace_all(text, "").replace("\r\n", "\n");
    let text = NODE_TODO.replace_all(&text, ", $1 todo");
    let mut text = DOCSTRING.replace_all(&text, "$1 ... ").into_owned();
    for (tool, totals_pattern) in TOTALS_WITHOUT_PASSES.iter() {
        let totals = |found: &regex::Captures<'_>| {
            let [failed, skipped, _] = counts(&OTHER_COUNT, &found["rest"]).map(|it| it.unwrap_or(0));
            let passed = found["all"].parse().unwrap_or(0_u64).saturating_sub(failed).saturating_sub(skipped);
            format!("{tool}: {passed} passed, {failed} failed, {skipped} skipped")
        };
        text = totals_pattern.replace_all(&text, totals).into_owned();
    }
    with_outcomes_after_names(&text)
}

/// Adds the results in `text` to the report. Returns whether the text has the results of any known tool.
pub(crate) fn read(text: &str, source: ReportSource, report: &mut TestReport) -> Result<bool, UnreadableReport> {
    let text = normalised(text);
    let mut is_known = read_go_events(&text, report);
    for format in FORMATS.iter() {
        is_known |= format.read(&text, report)?;
    }
    Ok(tap::read(&text, source, report)? || is_known)
}

impl OutputFormat {
    /// Returns whether the text has totals in this format.
    fn read(&self, text: &str, report: &mut TestReport) -> Result<bool, UnreadableReport> {
        let mut has_totals = false;
        let mut heading = "";
        let mut suites = BTreeSet::new();
        let mut pending = PendingTests::default();
        for (line_number, line) in text.lines().filter(|it| !is_go_event(it)).enumerate() {
            let first_match = |patterns: &[Regex]| patterns.iter().find_map(|it| it.captures(line));
            let part = |found: &regex::Captures<'_>, name| found.name(name).map_or("", |it| &line[it.range()]);
            if let Some(found) = first_match(&self.totals) {
                if pending.tests.iter().any(|it| it.len() > TESTS_MAX) {
                    return Err(UnreadableReport::TooLarge);
                }
                has_totals = true;
                let retried = if self.has_retries { pending.take_retried() } else { Vec::new() };
                match outcome_of(part(&found, "outcome")) {
                    Some(outcome) => {
                        pending.apply_package_outcome(outcome, truncate_name(part(&found, "group")), report)
                    }
                    None => pending.apply_totals(counts(&COUNT, part(&found, "counts")), self.misses_passes, report),
                }
                retried.iter().for_each(|test| report.note_retry(test.group, test.name));
            } else if let Some(found) = first_match(&self.tests) {
                let name = part(&found, "name");
                let group = part(&found, "group").trim_end_matches(&format!(".{name}"));
                let name = if name.is_empty() { "the module's example" } else { name };
                let Some(outcome) = outcome_of(part(&found, "outcome")) else { continue };
                // Node's runner ends a suite with a line that looks like a test's result.
                if suites.remove(truncate_name(name)) {
                    pending.push_parent(outcome, name);
                    continue;
                }
                let is_only_compiled = outcome == Passed && found.name("compiled").is_some();
                pending.only_compiled += u64::from(is_only_compiled);
                let outcome = if is_only_compiled || found.name("excuse").is_some() { Skipped } else { outcome };
                let suffix = if found.name("subtest").is_some() { SUBTEST_SUFFIX } else { part(&found, "suffix") };
                pending.push(outcome, PendingTest { heading, group, name, suffix, line_number });
            } else if let Some(found) = first_match(self.heading.as_slice()) {
                heading = truncate_name(part(&found, "group"));
                if line.contains('▶') && suites.len() < TESTS_MAX {
                    suites.insert(heading);
                }
            }
        }
        Ok(has_totals)
    }
}

struct PendingTest<'a> {
    heading: &'a str,
    group: &'a str,
    name: &'a str,
    suffix: &'a str,
    line_number: usize,
}

/// The tests whose totals have not followed yet.
#[derive(Default)]
struct PendingTests<'a> {
    /// One list for each outcome. A list longer than [`TESTS_MAX`] is incomplete.
    tests: [Vec<PendingTest<'a>>; 3],
    /// The names of Node's suites, and of its tests with subtests, for each outcome. Both kinds look the same.
    parents: [Vec<&'a str>; 3],
    /// How many of the skipped tests the totals will count as passed.
    only_compiled: u64,
}

impl<'a> PendingTests<'a> {
    fn push(&mut self, outcome: TestOutcome, test: PendingTest<'a>) {
        let tests = &mut self.tests[outcome as usize];
        if tests.len() <= TESTS_MAX {
            tests.push(test);
        }
    }

    fn push_parent(&mut self, outcome: TestOutcome, name: &'a str) {
        let parents = &mut self.parents[outcome as usize];
        if parents.len() <= TESTS_MAX {
            parents.push(name);
        }
    }

    /// Drops each failure that a pass of the same test follows. Returns the dropped failures.
    fn take_retried(&mut self) -> Vec<PendingTest<'a>> {
        let [failed, _, passed] = &mut self.tests;
        let last_passes = BTreeMap::from_iter(passed.iter().map(|test| ((test.group, test.name), test.line_number)));
        failed.extract_if(.., |test| last_passes.get(&(test.group, test.name)) > Some(&test.line_number)).collect()
    }

    /// Handles a line of totals. For each outcome that has a count, moves the pending tests into the report.
    fn apply_totals(&mut self, counts: [Option<u64>; 3], misses_passes: bool, report: &mut TestReport) {
        let only_compiled = take(&mut self.only_compiled);
        // Two tests may have the same name, so the failures come last.
        for outcome in [Passed, Skipped, Failed] {
            let Some(count) = counts[outcome as usize] else { continue };
            let count = match outcome {
                Failed => count,
                Skipped => count.saturating_add(only_compiled),
                Passed => count.saturating_sub(only_compiled),
            };
            let named = take(&mut self.tests[outcome as usize]);
            // Take no more failures than the totals count, because some tools list their failures twice. If the count
            // is 0, take no test at all. Otherwise take all named tests.
            let is_limited = outcome == Failed || (count == 0 && !misses_passes);
            let limit = if is_limited { usize::try_from(count).unwrap_or(usize::MAX) } else { usize::MAX };
            for PendingTest { heading, group, name, suffix, .. } in named.iter().take(limit) {
                report.add(outcome, &format!("{heading} {group}"), &format!("{name}{suffix}"), 1);
            }
            // Node counts a test with subtests, but no suite. If a test is still missing, any parent may be that test.
            let missing = count.saturating_sub(named.len() as u64);
            let parents = take(&mut self.parents[outcome as usize]);
            parents.iter().for_each(|parent| report.add(outcome, "", parent, missing.min(1)));
            report.add(outcome, "", "", missing.saturating_sub(parents.len() as u64));
        }
    }

    /// Like `apply_totals`, for totals that give only one outcome for a whole Go package or CTest run. If that outcome
    /// is a pass, drops the pending failures, because their lines can only be text that some test has printed.
    fn apply_package_outcome(&mut self, outcome: TestOutcome, package: &str, report: &mut TestReport) {
        let tests = take(&mut self.tests);
        let has_unnamed_failure = outcome == Failed && tests[Failed as usize].is_empty();
        report.add(Failed, package, "", u64::from(has_unnamed_failure));
        for test_outcome in [Passed, Skipped, Failed].into_iter().filter(|it| *it != Failed || outcome == Failed) {
            tests[test_outcome as usize].iter().for_each(|test| report.add(test_outcome, package, test.name, 1));
        }
    }
}

pub(crate) fn is_go_event(line: &str) -> bool {
    line.starts_with("{\"Time\":") || line.starts_with("{\"Action\":")
}

/// A line of `go test -json`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct GoEvent {
    action: String,
    package: String,
    test: String,
}

/// Returns whether the text has any event.
fn read_go_events(text: &str, report: &mut TestReport) -> bool {
    // The packages in which a test has failed since the package's last result.
    let mut explained = BTreeSet::new();
    for line in text.lines().filter(|it| is_go_event(it)) {
        let event: GoEvent = serde_json::from_str(line).unwrap_or_default();
        let Some(outcome) = outcome_of(&event.action) else { continue };
        if event.test.is_empty() {
            // This event is about the package. It counts only as a failure that no test explains.
            let is_explained = explained.remove(&event.package);
            report.add(Failed, &event.package, "", u64::from(outcome == Failed && !is_explained));
        } else {
            report.add(outcome, &event.package, &event.test, 1);
            explained.extend((outcome == Failed).then_some(event.package));
        }
    }
    text.lines().any(is_go_event)
}
