//! Checks that the alerting rules and the Grafana board use only metrics that exist.
//!
//! `make docs` lists the metrics of the code in docs/reference/metrics.md.

use crate::finding::{Finding, assert_no_findings, places};
use crate::source;

const PAGE: &str = "docs/reference/metrics.md";
const ALERTS: &str = "deploy/config/alerts.yml";
const BOARD: &str = "deploy/config/grafana.json";

/// Finds metrics of redlatch in the queries of a file that the page does not list. Such a query never has a result.
fn unknown_in_queries(path: &str, text: &str, page: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let Some((_, query)) = line.split_once("expr") else {
            continue;
        };
        let words = query.split(|it: char| !it.is_ascii_alphanumeric() && it != '_');
        for name in words.filter(|it| it.starts_with("redlatch_")) {
            let metric = name.replace("_seconds_bucket", "_seconds");
            if !page.contains(&format!("| `{metric}` |")) {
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
