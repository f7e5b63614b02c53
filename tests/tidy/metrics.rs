//! Checks that docs/reference/metrics.md lists exactly the metrics of the shipped code, and that the alerting
//! rules and the Grafana board use no others.
//!
//! The page lists metrics in the first column of its tables, in backticks. The code names them in
//! `CounterName`, `GaugeName` and `HistogramName`.

use crate::finding::{Finding, assert_no_findings, places};
use crate::source::{self, Source};

const PAGE: &str = "docs/reference/metrics.md";
const ALERTS: &str = "deploy/config/alerts.yml";
const BOARD: &str = "deploy/config/grafana.json";
const KINDS: [&str; 3] = ["CounterName::new(", "GaugeName::new(", "HistogramName::new("];

/// Returns name and line of each metric that the page lists.
fn listed(page: &str) -> Vec<(usize, String)> {
    let numbered = page.lines().enumerate();
    numbered
        .filter_map(|(index, line)| {
            let cell = line.strip_prefix("| `redlatch_")?.split('`').next()?;
            // Skip cells that contain a sentence.
            let whole = line.starts_with(&format!("| `redlatch_{cell}` | "));
            whole.then(|| (index + 1, format!("redlatch_{cell}")))
        })
        .filter(|(line, _)| !is_in_explanations(page, *line))
        .collect()
}

/// Whether the line belongs to the section *What to watch*. That section explains metrics and does
/// not list them.
fn is_in_explanations(page: &str, line: usize) -> bool {
    let before = page.lines().take(line);
    let heading = before.filter(|it| it.starts_with("## ")).last();
    heading == Some("## What to watch")
}

/// Returns file, line and name of each metric in shipped code.
fn used(sources: &[Source]) -> Vec<(String, usize, String)> {
    let mut found = Vec::new();
    for source in sources.iter().filter(|source| source.shipped()) {
        for (number, code) in source.production() {
            if !KINDS.iter().any(|kind| code.contains(kind)) {
                continue;
            }
            // rustfmt may have put the name on the next line.
            let raw = source.lines[number - 1..].iter().take(2);
            let text = raw.map(|line| line.raw.as_str()).collect::<String>();
            let name = text.split('"').nth(1).unwrap_or_default();
            if name.starts_with("redlatch_") {
                found.push((source.path.clone(), number, name.to_owned()));
            }
        }
    }
    found
}

fn mismatches(page: &str, sources: &[Source]) -> Vec<Finding> {
    let (listed, used) = (listed(page), used(sources));
    let mut findings = Vec::new();
    for (path, line, name) in &used {
        if !listed.iter().any(|(_, it)| it == name) {
            findings.push(Finding::new(path, *line, format!("{name} is not in {PAGE}")));
        }
    }
    for (index, (line, name)) in listed.iter().enumerate() {
        if !used.iter().any(|(_, _, it)| it == name) {
            findings.push(Finding::new(PAGE, *line, format!("nothing counts {name}")));
        }
        if listed[..index].iter().any(|(_, it)| it == name) {
            findings.push(Finding::new(PAGE, *line, format!("{name} twice")));
        }
    }
    findings
}

/// Finds metrics of redlatch in the queries of a file that the page does not list. Such a query never has a result.
fn unknown_in_queries(path: &str, text: &str, page: &str) -> Vec<Finding> {
    let listed = listed(page);
    let mut findings = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let Some((_, query)) = line.split_once("expr") else {
            continue;
        };
        let words = query.split(|it: char| !it.is_ascii_alphanumeric() && it != '_');
        for name in words.filter(|it| it.starts_with("redlatch_")) {
            let metric = name.replace("_seconds_bucket", "_seconds");
            if !listed.iter().any(|(_, it)| *it == metric) {
                findings.push(Finding::new(path, number, format!("{name} is unknown")));
            }
        }
    }
    findings
}

#[test]
fn alerting_rules_and_the_board_use_only_listed_metrics() {
    let read = |path| source::read(&redlatch_tests::repository(), path);
    serde_json::from_str::<serde_json::Value>(&read(BOARD)).expect("the board must be JSON");
    for path in [ALERTS, BOARD] {
        assert!(unknown_in_queries(path, &read(path), "").len() > 5, "{path} is not read");
        assert_no_findings(
            unknown_in_queries(path, &read(path), &read(PAGE)),
            "Use the names of docs/reference/metrics.md.",
        );
    }
    let page = "| `redlatch_a_used_bytes` | | x |\n";
    let alerts = "- expr: redlatch_a_used_bytes > 1\n- expr: redlatch_a_used_bytes / redlatch_b_bytes > 1\n";
    assert_eq!(places(&unknown_in_queries(ALERTS, alerts, page)), [(ALERTS, 2)]);
}

#[test]
fn the_page_lists_the_metrics_that_the_code_counts() {
    let page = source::read(&redlatch_tests::repository(), PAGE);
    let sources = source::all();
    assert!(listed(&page).len() > 40, "the page's tables are not read");
    assert_no_findings(
        mismatches(&page, &sources),
        "Add a row to docs/reference/metrics.md for each new metric, and remove the rows of deleted ones.",
    );
}

#[test]
fn a_missing_an_extra_and_a_repeated_name_are_found() {
    let page = "| name | labels | what |\n|---|---|---|\n\
        | `redlatch_a_b_total` | | x |\n| `redlatch_a_c_count` | | x |\n| `redlatch_a_b_total` | | x |\n\
        ## What to watch\n| `redlatch_a_d_count` | x |\n";
    let code = "const A: CounterName = CounterName::new(\"redlatch_a_b_total\");\n\
        const D: GaugeName =\n    GaugeName::new(\n        \"redlatch_a_d_count\",\n    );\n";
    let sources = [Source::parse("x/src/metrics.rs", code)];
    let found = mismatches(page, &sources);
    let expected = [("x/src/metrics.rs", 3), (PAGE, 4), (PAGE, 5)];
    assert_eq!(places(&found), expected);
}
