//! Reads the Test Anything Protocol, with the indented subtests of Node's runner.
//!
//! A *point* is the line with one test's result, such as `ok 1 - name`. The *plan* is a line such as `1..5`. The point
//! of a suite comes after the indented points of its subtests. A *stream* is the output of one program, with its plan
//! first or last.

use std::cmp::Reverse;
use std::sync::LazyLock;

use regex::Regex;

use crate::Outcome::{self, Failed, Passed, Skipped};
use crate::{Report, Source, TESTS_MAX, Unreadable, cut, pattern};

static POINT: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"^(?<indent>(?:    )*)(?<not>not )?ok(?<number> +\d+)?(?: +-)?(?<description> .*)?$"));
static PLAN: LazyLock<Regex> = LazyLock::new(|| pattern(r"^1\.\.(\d+)\s*(?:#|$)"));
static VERSION: LazyLock<Regex> = LazyLock::new(|| pattern(r"^TAP version \d+\b"));
/// Where the name of a point ends. A comment or a directive follows, such as `# SKIP` or `#todo`.
static COMMENT: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"(?i-u) #(?:(?<excuse> +(?:skip|todo)|(?:skip|skipped|todo)\b)| )"));
/// How many levels of subtests are told apart.
const DEPTH_MAX: usize = 16;

struct Point {
    depth: usize,
    outcome: Outcome,
    group: String,
    name: String,
}

impl Point {
    /// The point in this line, and whether it has a number.
    fn parse(line: &str) -> Option<(Point, bool)> {
        // `go test` prints such a line for each package.
        let found = POINT.captures(line).filter(|_| !line.starts_with("ok  \t"))?;
        let description = found.name("description").map_or("", |it| it.as_str());
        let comment = COMMENT.captures(description);
        let name = comment.as_ref().map_or(description, |it| &description[..it.get_match().start()]);
        let outcome = match found.name("not") {
            _ if comment.is_some_and(|it| it.name("excuse").is_some()) => Skipped,
            Some(_) => Failed,
            None => Passed,
        };
        let depth = DEPTH_MAX.min(found["indent"].len() / 4);
        let point = Point { depth, outcome, group: String::new(), name: cut(name.trim()).to_owned() };
        Some((point, found.name("number").is_some()))
    }

    /// Adds this point to the earlier ones.
    ///
    /// If deeper points precede this one, it is their suite, and its name becomes a part of their group. The suite is
    /// recorded as a test of its own only if it has failed although none of its subtests has.
    fn follow(self, points: &mut Vec<Point>) {
        let mut is_covered_by_subtests = false;
        for inner in points.iter_mut().rev().take_while(|it| it.depth > self.depth) {
            inner.depth = self.depth;
            inner.group = cut(&format!("{:.80} {}", self.name, inner.group)).to_owned();
            // A failed subtest counts as skipped, unless its suite has failed too.
            inner.outcome = if self.outcome == Failed { inner.outcome } else { inner.outcome.max(Skipped) };
            is_covered_by_subtests |= self.outcome != Failed || inner.outcome == Failed;
        }
        if !is_covered_by_subtests {
            points.push(self);
        }
    }
}

/// The sums over all streams in a text, without their subtests.
#[derive(Default)]
struct Sums {
    versions: u64,
    plans: u64,
    planned: u64,
    numbered: u64,
    unnumbered: u64,
}

impl Sums {
    fn of(text: &str) -> Sums {
        let mut sums = Sums::default();
        for line in text.lines() {
            if let Some(plan) = PLAN.captures(line) {
                sums.plans += 1;
                sums.planned = sums.planned.saturating_add(plan[1].parse().unwrap_or(u64::MAX));
            } else if let Some((Point { depth: 0, .. }, has_number)) = Point::parse(line) {
                *(if has_number { &mut sums.numbered } else { &mut sums.unnumbered }) += 1;
            }
            sums.versions += u64::from(VERSION.is_match(line));
        }
        sums
    }
}

/// Adds the points in `text` to the report, and returns whether the text is TAP. That needs a plan or a line
/// `TAP version`, because other output can look like points by chance.
pub(crate) fn read(text: &str, source: Source, report: &mut Report) -> Result<bool, Unreadable> {
    let sums = Sums::of(text);
    let count = sums.numbered + sums.unnumbered;
    // In a command's output, a line such as `1..5` alone may mean anything.
    if sums.versions == 0 && (sums.plans == 0 || (count == 0 && source == Source::Output)) {
        return Ok(false);
    }
    let mut points: Vec<Point> = Vec::new();
    let mut has_failure = false;
    // The last plan ends the last stream.
    for line in text.lines().chain(["1..0"]) {
        if line.starts_with("Bail out!") {
            points.push(Point { depth: 0, outcome: Failed, group: String::new(), name: cut(line).to_owned() });
        } else if PLAN.is_match(line) {
            // Two points of one stream may have the same name, so the failures come last.
            points.sort_by_key(|it| Reverse(it.outcome));
            has_failure |= points.last().is_some_and(|it| it.outcome == Failed);
            points.drain(..).for_each(|it| report.add(it.outcome, &it.group, &it.name, 1));
        } else if let Some((point, has_number)) = Point::parse(line) {
            // If the numbered points fulfil the plans, a further `ok` is other output.
            if has_number || point.depth > 0 || point.outcome == Failed || sums.numbered < sums.planned {
                point.follow(&mut points);
            }
        }
        if points.len() > TESTS_MAX {
            return Err(Unreadable::TooLarge);
        }
    }
    // A failure explains an early end, and says more.
    let is_complete = count >= sums.planned && sums.plans >= sums.versions;
    if is_complete || has_failure { Ok(true) } else { Err(Unreadable::Incomplete) }
}
