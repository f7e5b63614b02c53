//! Reads the Test Anything Protocol, with the indented subtests of Node's runner.
//!
//! The result of a suite comes after the indented results of its subtests. A text may hold the output of several
//! programs, each with its plan, such as `1..5`, first or last.

use std::cmp::Reverse;
use std::sync::LazyLock;

use regex::Regex;

use crate::TestOutcome::{self, Failed, Passed, Skipped};
use crate::{ReportSource, TESTS_MAX, TestReport, UnreadableReport, pattern, truncate_name};

static RESULT_LINE: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"^(?<indent>(?:    )*)(?<not>not )?ok(?<number> +\d+)?(?: +-)?(?<description> .*)?$"));
static PLAN: LazyLock<Regex> = LazyLock::new(|| pattern(r"^1\.\.(\d+)\s*(?:#|$)"));
static VERSION: LazyLock<Regex> = LazyLock::new(|| pattern(r"^TAP version \d+\b"));
/// Where the name of a result ends. A comment or a directive follows, such as `# SKIP` or `#todo`.
static COMMENT: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"(?i-u) #(?:(?<excuse> +(?:skip|todo)|(?:skip|skipped|todo)\b)| )"));
/// How many levels of subtests are told apart.
const DEPTH_MAX: usize = 16;

/// The line with one test's result, such as `ok 1 - name`.
struct TapResult {
    has_number: bool,
    depth: usize,
    outcome: TestOutcome,
    group: String,
    name: String,
}

impl TapResult {
    fn parse(line: &str) -> Option<TapResult> {
        // `go test` prints such a line for each package.
        let found = RESULT_LINE.captures(line).filter(|_| !line.starts_with("ok  \t"))?;
        let description = found.name("description").map_or("", |it| it.as_str());
        let comment = COMMENT.captures(description);
        let name = comment.as_ref().map_or(description, |comment| &description[..comment.get_match().start()]);
        let outcome = match found.name("not") {
            _ if comment.is_some_and(|it| it.name("excuse").is_some()) => Skipped,
            Some(_) => Failed,
            None => Passed,
        };
        let depth = DEPTH_MAX.min(found["indent"].len() / 4);
        let has_number = found.name("number").is_some();
        Some(TapResult {
            has_number,
            depth,
            outcome,
            group: String::new(),
            name: truncate_name(name.trim()).to_owned(),
        })
    }

    /// Adds this result to the earlier ones.
    ///
    /// If deeper results precede this one, it is their suite, and its name becomes a part of their group. The suite is
    /// recorded as a test of its own only if it has failed although none of its subtests has.
    fn append_to(self, results: &mut Vec<TapResult>) {
        let mut is_covered_by_subtests = false;
        for inner in results.iter_mut().rev().take_while(|it| it.depth > self.depth) {
            inner.depth = self.depth;
            inner.group = truncate_name(&format!("{:.80} {}", self.name, inner.group)).to_owned();
            // A failed subtest counts as skipped, unless its suite has failed too.
            inner.outcome = if self.outcome == Failed { inner.outcome } else { inner.outcome.max(Skipped) };
            is_covered_by_subtests |= self.outcome != Failed || inner.outcome == Failed;
        }
        if !is_covered_by_subtests {
            results.push(self);
        }
    }
}

/// The totals of all programs in a text, without their subtests.
#[derive(Default)]
struct TapTotals {
    versions: u64,
    plans: u64,
    planned: u64,
    numbered: u64,
    unnumbered: u64,
}

impl TapTotals {
    fn of(text: &str) -> TapTotals {
        let mut totals = TapTotals::default();
        for line in text.lines() {
            if let Some(plan) = PLAN.captures(line) {
                totals.plans += 1;
                totals.planned = totals.planned.saturating_add(plan[1].parse().unwrap_or(u64::MAX));
            } else if let Some(TapResult { depth: 0, has_number, .. }) = TapResult::parse(line) {
                *(if has_number { &mut totals.numbered } else { &mut totals.unnumbered }) += 1;
            }
            totals.versions += u64::from(VERSION.is_match(line));
        }
        totals
    }
}

/// Adds the results in `text` to the report, and returns whether the text is TAP. That needs a plan or a line
/// `TAP version`, because other output can look like results by chance.
pub(crate) fn read(text: &str, source: ReportSource, report: &mut TestReport) -> Result<bool, UnreadableReport> {
    let totals = TapTotals::of(text);
    let count = totals.numbered + totals.unnumbered;
    // In a command's output, a line such as `1..5` alone may mean anything.
    if totals.versions == 0 && (totals.plans == 0 || (count == 0 && source == ReportSource::Output)) {
        return Ok(false);
    }
    let mut results: Vec<TapResult> = Vec::new();
    let mut has_failure = false;
    // The last plan ends the last program's output.
    for line in text.lines().chain(["1..0"]) {
        if line.starts_with("Bail out!") {
            results.push(TapResult {
                has_number: false,
                depth: 0,
                outcome: Failed,
                group: String::new(),
                name: truncate_name(line).to_owned(),
            });
        } else if PLAN.is_match(line) {
            // Two results of one program may have the same name, so the failures come last.
            results.sort_by_key(|it| Reverse(it.outcome));
            has_failure |= results.last().is_some_and(|it| it.outcome == Failed);
            results.drain(..).for_each(|result| report.add(result.outcome, &result.group, &result.name, 1));
        } else if let Some(result) = TapResult::parse(line) {
            // If the numbered results fulfil the plans, a further `ok` is other output.
            if result.has_number || result.depth > 0 || result.outcome == Failed || totals.numbered < totals.planned {
                result.append_to(&mut results);
            }
        }
        if results.len() > TESTS_MAX {
            return Err(UnreadableReport::TooLarge);
        }
    }
    // A failure explains an early end, and says more.
    let is_complete = count >= totals.planned && totals.plans >= totals.versions;
    if is_complete || has_failure { Ok(true) } else { Err(UnreadableReport::Incomplete) }
}
