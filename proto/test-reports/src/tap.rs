//! Reads the Test Anything Protocol, with the indented subtests of Node's runner.
//!
//! A *point* is the line with one test's result, such as `ok 1 - name`. The *plan* is a line such as `1..5`. The point
//! of a suite comes after the indented points of its subtests.

use std::sync::LazyLock;

use regex::Regex;

use crate::Outcome::{self, Failed, Passed, Skipped};
use crate::{Report, TESTS_MAX, Unreadable, cut, pattern};

static POINT: LazyLock<Regex> = LazyLock::new(|| pattern(r"^((?:    )*)(not )?ok(?: +\d+)(?: +-)?( .*)?$"));
static PLAN: LazyLock<Regex> = LazyLock::new(|| pattern(r"^(?:1\.\.\d+|TAP version \d+)\b"));
/// How many levels of subtests are told apart.
const DEPTH_MAX: usize = 16;

struct Point {
    depth: usize,
    outcome: Outcome,
    group: String,
    name: String,
}

/// Adds the points in `text` to the report. Does nothing unless the text has a plan or a line `TAP version`, because
/// other output can look like points by chance.
pub(crate) fn read(text: &str, report: &mut Report) -> Result<(), Unreadable> {
    if !text.lines().any(|it| PLAN.is_match(it)) {
        return Ok(());
    }
    let mut points: Vec<Point> = Vec::new();
    for line in text.lines() {
        if line.starts_with("Bail out!") {
            report.add(Failed, "", line, 1);
        }
        let Some(found) = POINT.captures(line) else { continue };
        let description = found.get(3).map_or("", |it| it.as_str());
        let (name, directive) = description.split_once(" # ").unwrap_or((description, ""));
        let outcome = match found.get(2) {
            _ if ["skip", "todo"].iter().any(|it| directive.to_lowercase().starts_with(it)) => Skipped,
            Some(_) => Failed,
            None => Passed,
        };
        let depth = DEPTH_MAX.min(found[1].len() / 4);
        let name = cut(name.trim());
        let mut is_covered_by_subtests = false;
        // If deeper points precede this one, it is their suite, and its name becomes a part of their group. The suite
        // is recorded as a test of its own only if it has failed although none of its subtests has.
        for inner in points.iter_mut().rev().take_while(|it| it.depth > depth) {
            inner.depth = depth;
            inner.group = cut(&format!("{name:.80} {}", inner.group)).to_owned();
            // A failed subtest counts as skipped, unless its suite has failed too.
            inner.outcome = if outcome == Failed { inner.outcome } else { inner.outcome.max(Skipped) };
            is_covered_by_subtests |= outcome != Failed || inner.outcome == Failed;
        }
        if !is_covered_by_subtests {
            points.push(Point { depth, outcome, group: String::new(), name: name.to_owned() });
        }
        if points.len() > TESTS_MAX {
            return Err(Unreadable::TooLarge);
        }
    }
    points.iter().for_each(|it| report.add(it.outcome, &it.group, &it.name, 1));
    Ok(())
}
