//! Generates the speed tables that `make docs` inserts into the README and the performance page, from the JSON file
//! that the last run of `deploy/bench.sh --record` wrote.

use serde_json::{Value, json};

use crate::Result;
use crate::markdown::table;

pub(crate) const RESULTS_FILE: &str = "docs/measured/beside-etcd.json";
const COLUMNS: [&str; 6] = ["measure", "measured", "compared with", "ratio", "target", "met"];
/// The measures that the README shows: the name of each in the results, and its name in the README.
const HEADLINES: [(&str, &str); 4] = [
    ("landing with a ready receipt, p50", "a landing whose tests have already run"),
    ("8 landings, queue: time", "eight agents that land at once, with tests of ten seconds"),
    ("RED signed to latched at a node, saturated, p50", "a stop on a fully loaded server, until it is recorded"),
    ("appends per second, 64 clients", "writes to the journal, from 64 clients"),
];

/// The table of all measures.
pub(crate) fn all(results: &str) -> Result<String> {
    Ok(table(COLUMNS, &rows(results)?))
}

/// The table of the README. It leaves out the ratios and targets, which matter only to the benchmark.
pub(crate) fn headlines(results: &str) -> Result<String> {
    let rows = rows(results)?;
    let mut shown = Vec::new();
    for (measure, name) in HEADLINES {
        let row = rows.iter().find(|it| it[0] == measure);
        let [_, measured, baseline, ..] = row.ok_or(format!("the record lacks {measure}"))?;
        shown.push([name.to_owned(), measured.clone(), baseline.clone()]);
    }
    Ok(table(["you wait for", "redlatch", "compared with"], &shown))
}

/// The sentence that says on which day, at which commit and on which machine the benchmark ran.
pub(crate) fn circumstances(results: &str) -> Result<String> {
    let results: Value = serde_json::from_str(results)?;
    let text = |path: &str| results.pointer(path).and_then(Value::as_str).ok_or(format!("the record lacks {path}"));
    let machine = |name: &str| text(&format!("/result/machine/{name}"));
    Ok(format!(
        "Measured on {} at commit {}, {} profile, beside {}:\n{}, {}, {}, {},\nload {:.1} before it began.",
        text("/result/date")?,
        text("/commit")?,
        text("/result/profile")?,
        text("/result/beside")?,
        machine("processor")?,
        machine("memory")?,
        machine("disk")?,
        machine("system")?,
        results["result"]["machine"]["load_before"].as_f64().ok_or("the record lacks the load")?,
    ))
}

/// The cells of each measure, in the order of `COLUMNS`. Fails if any recorded run had errors.
fn rows(results: &str) -> Result<Vec<[String; 6]>> {
    let result = &serde_json::from_str::<Value>(results)?["result"];
    let list = |name: &str| result[name].as_array().ok_or(format!("the record lacks {name}"));
    if list("runs")?.iter().any(|run| run["errors"] != json!({})) {
        return Err("a recorded run had errors: measure again with `make bench ARGS=--record`".into());
    }
    list("rows")?.iter().map(|row| cells(row).ok_or_else(|| format!("invalid row: {row}").into())).collect()
}

/// Formats one row of the results. Returns `None` if the row lacks a required member.
fn cells(row: &Value) -> Option<[String; 6]> {
    let text = |name: &str| row[name].as_str();
    let value = |name: &str| Some(number(row[name].as_f64()?) + text("unit")?);
    let measured = value("measured")?;
    let reference = match value("reference") {
        Some(reference) => format!("{reference} ({})", text("reference_name")?),
        None => String::new(),
    };
    // A measure that ran three times lists the ratios of its runs in ascending order. A single run has no range.
    let range = match row["ratios"].as_array().map(Vec::as_slice) {
        Some([lowest, _, highest]) => format!(" ({:.2} to {:.2})", lowest.as_f64()?, highest.as_f64()?),
        _ => String::new(),
    };
    let ratio = row["ratio"].as_f64().map(|it| format!("{it:.2}{range}")).unwrap_or_default();
    let met = match row["met"].as_bool() {
        Some(true) if range.is_empty() => "in one run",
        Some(true) => "yes",
        Some(false) => "no",
        None => "",
    };
    Some([text("measure")?, &measured, &reference, &ratio, text("target")?, met].map(str::to_owned))
}

/// Formats a number as `redlatch bench` does for people.
fn number(value: f64) -> String {
    match value {
        100.0.. => format!("{value:.0}"),
        10.0.. => format!("{value:.1}"),
        _ => format!("{value:.2}"),
    }
}
