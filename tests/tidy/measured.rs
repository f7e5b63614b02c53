//! Generates the tables of speed from the last record of `deploy/bench.sh --record`. The documents must contain them.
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
const HEADING: &str = "| measure | measured | compared with | ratio | target | met |\n|---|---|---|---|---|---|";
/// The measures that the README shows.
const README_MEASURES: [&str; 3] = [
    "landing with a ready receipt, p50",
    "appends per second, 64 clients",
    "RED signed to latched at a node, saturated, p50",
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
    let range = match row["ratios"].as_array().map(Vec::as_slice) {
        Some([lowest, _, highest]) => format!(" ({:.2} to {:.2})", lowest.as_f64()?, highest.as_f64()?),
        _ => String::new(),
    };
    let ratio = row["ratio"].as_f64().map(|it| format!("{it:.2}{range}"));
    let met = match row["met"].as_bool() {
        Some(true) if range.is_empty() => "in one run",
        Some(true) => "yes",
        Some(false) => "no",
        None => "",
    };
    let cells = [text("measure")?, &measured, &reference, &ratio.unwrap_or_default(), text("target")?, met];
    Some(format!("| {} |", cells.join(" | ")))
}

/// Returns the table of the rows that `is_shown` accepts. Returns `None` if the record is invalid, or a run had errors.
fn table(record: &Value, is_shown: fn(&Value) -> bool) -> Option<String> {
    let result = &record["result"];
    let is_clean = result["runs"].as_array()?.iter().all(|run| run["errors"] == serde_json::json!({}));
    let rows = result["rows"].as_array()?.iter().filter(|it| is_shown(it));
    let lines: Vec<String> = rows.map(line).collect::<Option<_>>()?;
    // The blank line ends the table, so a document cannot add a row.
    is_clean.then(|| format!("{HEADING}\n{}\n\n", lines.join("\n")))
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

/// Finds the generated texts that the documents lack.
fn departures(record: &Value) -> Vec<Finding> {
    let in_readme = |row: &Value| README_MEASURES.iter().any(|it| row["measure"] == *it);
    let (Some(all), Some(few), Some(sentence)) =
        (table(record, |_| true), table(record, in_readme), circumstances(record))
    else {
        return vec![Finding::new(RECORD, 0, "is missing or invalid, or a run had errors")];
    };
    let prose = read(PAGE).split_whitespace().collect::<Vec<_>>().join(" ");
    let expected = [(PAGE, read(PAGE), all), (README, read(README), few), (PAGE, prose, sentence)];
    let missing = expected.iter().filter(|(_, document, text)| !document.contains(text));
    missing.map(|(path, _, text)| Finding::new(path, 0, format!("must contain:\n{text}"))).collect()
}

fn read(path: &str) -> String {
    source::read(&redlatch_tests::repository(), path)
}

fn record() -> Value {
    serde_json::from_str(&read(RECORD)).unwrap_or_default()
}

#[test]
fn the_documents_show_the_figures_that_were_measured_last() {
    assert_no_findings(departures(&record()), "Copy this text, or measure again with `make bench ARGS=--record`.");
}

#[test]
fn the_record_has_every_measure_of_the_readme() {
    let all = table(&record(), |_| true).expect("a valid record");
    assert!(README_MEASURES.iter().all(|it| all.contains(&format!("| {it} |"))), "{all}");
}

#[test]
fn only_the_median_of_three_runs_meets_a_target() {
    let mut row = record()["result"]["rows"][0].take();
    (row["ratio"], row["ratios"], row["target"], row["met"]) = (2.into(), Value::Null, "≤ 2".into(), true.into());
    assert!(line(&row).expect("a line").ends_with("| 2.00 | ≤ 2 | in one run |"));
    row["ratios"] = serde_json::json!([1, 2, 3]);
    assert!(line(&row).expect("a line").ends_with("| 2.00 (1.00 to 3.00) | ≤ 2 | yes |"));
}

#[test]
fn another_number_day_or_row_and_a_run_with_errors_are_found() {
    let findings_after = |change: fn(&mut Value)| {
        let mut record = record();
        change(&mut record["result"]);
        departures(&record).into_iter().map(|it| it.path).collect::<Vec<_>>()
    };
    assert_eq!(findings_after(|it| it["rows"][0]["measured"] = 0.into()), [PAGE, README]);
    assert_eq!(findings_after(|it| it["date"] = "2020-01-01".into()), [PAGE]);
    assert_eq!(findings_after(|it| drop(it["rows"].as_array_mut().and_then(Vec::pop))), [PAGE]);
    assert_eq!(findings_after(|it| it["runs"][0]["errors"]["limit"] = "3".into()), [RECORD]);
    assert_eq!(findings_after(|it| *it = Value::Null), [RECORD]);
}
