//! Checks that the documents show the figures that `deploy/bench.sh --record` measured last.
//!
//! ```text
//!   docs/measured/beside-etcd.json ─▶ docs/reference/performance.md: every row, machine and day
//!                                  ─▶ README.md: three of the rows
//! ```

use crate::finding::{Finding, assert_no_findings};
use crate::source;
use serde_json::Value;

const README: &str = "README.md";
const PAGE: &str = "docs/reference/performance.md";
const RECORD: &str = "docs/measured/beside-etcd.json";
/// Heading of the table in both documents.
const HEADING: &str = "| measure | measured | compared with | ratio | target | met |";
/// The measures that the README shows.
const README_MEASURES: [&str; 3] = [
    "landing with a ready receipt, p50",
    "appends per second, 64 clients",
    "RED signed to latched at a node, saturated, longest",
];

/// Formats a number as `redlatch bench` does for people.
fn number(value: f64) -> String {
    match value {
        100.0.. => format!("{value:.0}"),
        10.0.. => format!("{value:.1}"),
        _ => format!("{value:.2}"),
    }
}

/// Returns the table's line for a row of the record.
fn line(row: &Value) -> Option<String> {
    let text = |name: &str| row[name].as_str();
    let value = |name: &str| Some(number(row[name].as_f64()?) + text("unit")?);
    let measured = match text("command")? {
        "" => value("measured")?,
        command => format!("see `{command}`"),
    };
    let reference = match value("reference") {
        Some(reference) => format!("{reference} ({})", text("reference_name")?),
        None => String::new(),
    };
    let ratio = row["ratio"].as_f64().map(|it| format!("{it:.2}"));
    let met = match row["met"].as_bool() {
        Some(true) => "yes",
        Some(false) => "no",
        None => "",
    };
    let cells = [text("measure")?, &measured, &reference, &ratio.unwrap_or_default(), text("target")?, met];
    Some(format!("| {} |", cells.join(" | ")))
}

/// Returns the lines of all rows. Returns `None` if the record is invalid, or if a run had errors.
fn lines(record: &Value) -> Option<Vec<String>> {
    let result = &record["result"];
    let mut runs = result["runs"].as_array()?.iter();
    let is_clean = runs.all(|run| run["errors"].as_object().is_some_and(|it| it.is_empty()));
    let rows = result["rows"].as_array()?.iter();
    rows.map(line).collect::<Option<_>>().filter(|_| is_clean)
}

/// Returns the sentence that the page must contain about the measurement.
fn circumstances(record: &Value) -> Option<String> {
    let result = &record["result"];
    let text = |name: &str| result[name].as_str();
    let machine = |name: &str| result["machine"][name].as_str();
    let load = result["machine"]["load_before"].as_f64()?;
    Some(format!(
        "Measured on {} at commit {}, {} profile, beside {}: {}, {}, {}, {}, load {load:.1} before it began.",
        text("date")?,
        record["commit"].as_str()?,
        text("profile")?,
        text("beside")?,
        machine("processor")?,
        machine("memory")?,
        machine("disk")?,
        machine("system")?,
    ))
}

/// Returns the rows of a document's table, with the line number of the first.
fn shown(document: &str) -> (usize, Vec<&str>) {
    let lines: Vec<&str> = document.lines().collect();
    let heading = lines.iter().position(|it| *it == HEADING);
    let first = heading.map_or(lines.len(), |at| at + 2);
    let rows = lines.iter().skip(first);
    let rows = rows.take_while(|it| it.starts_with('|')).copied().collect();
    (first + 1, rows)
}

fn departures(readme: &str, page: &str, record: &Value) -> Vec<Finding> {
    let (Some(rows), Some(said)) = (lines(record), circumstances(record)) else {
        let what = "is missing or invalid, or a run had errors";
        return vec![Finding::new(RECORD, 0, what)];
    };
    let of_readme = |row: &&String| {
        let mut measures = README_MEASURES.iter();
        measures.any(|it| row.starts_with(&format!("| {it} |")))
    };
    let in_readme: Vec<String> = rows.iter().filter(of_readme).cloned().collect();
    let mut findings = Vec::new();
    for (path, document, rows) in [(PAGE, page, rows), (README, readme, in_readme)] {
        let (line, shown) = shown(document);
        if shown != rows {
            let what = format!("the table has to be:\n{}", rows.join("\n"));
            findings.push(Finding::new(path, line, what));
        }
    }
    let prose = page.split_whitespace().collect::<Vec<_>>().join(" ");
    if !prose.contains(&said) {
        findings.push(Finding::new(PAGE, 0, format!("has to say: {said}")));
    }
    findings
}

#[test]
fn the_documents_show_the_figures_that_were_measured_last() {
    let root = redlatch_tests::repository();
    let read = |path: &str| source::read(&root, path);
    let record = serde_json::from_str(&read(RECORD)).unwrap_or_default();
    assert_no_findings(
        departures(&read(README), &read(PAGE), &record),
        "Measure again with `make bench ARGS=--record`, and show what it recorded.",
    );
}

mod bad_examples {
    use super::*;

    fn record() -> Value {
        let row = |measure: &str, unit: &str, measured: f64, met: bool| {
            serde_json::json!({
                "measure": measure, "unit": unit, "measured": measured, "reference": 4.0,
                "reference_name": "etcd", "ratio": measured / 4.0, "target": "≥ 1", "met": met,
                "command": "",
            })
        };
        let elsewhere = serde_json::json!({
            "measure": "memory", "unit": "", "measured": null, "reference": null, "reference_name": "",
            "ratio": null, "target": "≤ 1.2", "met": null, "command": "redlatch bench growth",
        });
        serde_json::json!({
            "commit": "abc",
            "result": {
                "date": "2026-01-02", "profile": "release", "beside": "etcd 3",
                "machine": {
                    "processor": "2 cores, X", "memory": "8 GiB", "disk": "ext4 on a", "system": "Linux",
                    "load_before": 0.04,
                },
                "rows": [
                    row("appends per second, 64 clients", "/s", 1234.0, true),
                    row("landing with a ready receipt, p50", " ms", 2.0, false),
                    elsewhere,
                ],
                "runs": [{ "errors": {} }],
            }
        })
    }

    const TABLE: &str = "| measure | measured | compared with | ratio | target | met |\n|---|---|---|---|---|---|\n| appends per second, 64 clients | 1234/s | 4.00/s (etcd) | 308.50 | ≥ 1 | yes |\n| landing with a ready receipt, p50 | 2.00 ms | 4.00 ms (etcd) | 0.50 | ≥ 1 | no |\n";

    fn page() -> String {
        format!(
            "Measured on 2026-01-02 at commit abc, release profile, beside etcd 3: 2 cores, X, 8 GiB,\n\
             ext4 on a, Linux, load 0.0 before it began.\n\n\
             {TABLE}| memory | see `redlatch bench growth` |  |  | ≤ 1.2 |  |\n"
        )
    }

    #[test]
    fn another_number_row_or_day_is_found() {
        assert_eq!(departures(TABLE, &page(), &record()), []);
        let wrong = [
            ("2.00 ms", "1.00 ms"),
            ("| memory", "\n| memory"),
            ("2026-01-02", "2026-01-03"),
            ("| measure |", "| what |"),
        ];
        for (right, wrong) in wrong {
            let page = page().replace(right, wrong);
            assert_eq!(departures(TABLE, &page, &record()).len(), 1, "{wrong}");
        }
        let readme = TABLE.replace("1234/s", "1235/s");
        assert_eq!(departures(&readme, &page(), &record()).len(), 1);
    }

    #[test]
    fn a_missing_record_or_one_with_errors_is_found() {
        let mut failed = record();
        failed["result"]["runs"][0]["errors"]["limit"] = "3".into();
        for record in [failed, Value::Null] {
            assert_eq!(departures(TABLE, &page(), &record).len(), 1);
        }
    }
}
