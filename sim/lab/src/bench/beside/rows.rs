//! Builds the rows of a benchmark's result, and formats them as a table or a chart.
//!
//! The rows about appends come from the turns (`ComparedRun`) in which redlatch and etcd alternate. In a turn with
//! `all_awake`, all of redlatch's processes run, and not only the nodes.

use redlatch_client::answer::{BenchComparison, ComparedRow, ComparedRun};
use redlatch_terminal::output;

use super::{CLIENTS, ETCD, REDLATCH};
use crate::bench::svg::ChartPoint;
use crate::bench::{load, number, svg, usage};

/// The targets for the ratio of redlatch's appends per second to etcd's, one for each of [`CLIENTS`].
const RATE_TARGETS: [RatioTarget; 3] = [RatioTarget::Unbounded, RatioTarget::AtLeast(0.9), RatioTarget::AtLeast(0.9)];
/// The fraction of that ratio that must remain when the verifiers, the sentinel and the actuator run too.
const AWAKE_TARGET: f64 = 0.8;
/// The target of `bench growth --count`: how much longer it may take to bring a stored count of cases up to date on a
/// long journal than on a short journal.
pub(in crate::bench) const COUNT_TARGET: RatioTarget = RatioTarget::AtMost(1.5);
/// The measures that the chart shows.
const RATE: &str = "appends per second";
const LATENCY: &str = "latency p50";

/// The bound for the ratio of a measured value to its reference value.
#[derive(Clone, Copy)]
pub(in crate::bench) enum RatioTarget {
    AtLeast(f64),
    AtMost(f64),
    /// The ratio is only shown.
    Unbounded,
}

impl RatioTarget {
    fn text(self) -> String {
        match self {
            RatioTarget::AtLeast(bound) => format!("≥ {bound}"),
            RatioTarget::AtMost(bound) => format!("≤ {bound}"),
            RatioTarget::Unbounded => String::new(),
        }
    }

    fn is_met(self, ratio: f64) -> Option<bool> {
        match self {
            RatioTarget::AtLeast(bound) => Some(ratio >= bound),
            RatioTarget::AtMost(bound) => Some(ratio <= bound),
            RatioTarget::Unbounded => None,
        }
    }
}

/// Builds a row that compares a measured value with a reference value.
pub(in crate::bench) fn row(
    measure: impl Into<String>,
    unit: &str,
    measured: f64,
    reference: f64,
    reference_name: &str,
    target: RatioTarget,
) -> ComparedRow {
    // A latency of 0 means that no operation succeeded. Such a row gets no ratio, so it cannot meet its target.
    let ratio = (measured > 0.0 && reference > 0.0).then(|| measured / reference);
    ComparedRow {
        measure: measure.into(),
        unit: unit.to_owned(),
        measured: Some(measured),
        reference: Some(reference),
        reference_name: reference_name.to_owned(),
        ratio,
        ratios: Vec::new(),
        target: target.text(),
        met: ratio.and_then(|it| target.is_met(it)),
        command: String::new(),
    }
}

pub(super) fn row_without_ratio(measure: &str, unit: &str, measured: f64, target: RatioTarget) -> ComparedRow {
    ComparedRow { reference: None, ..row(measure, unit, measured, 0.0, "", target) }
}

/// The peak memory of these processes so far. `load` says what work they have done, for the title of the row.
pub(in crate::bench) fn peak_memory(load: &str, pids: &[u32]) -> ComparedRow {
    row_without_ratio(
        &format!("peak memory of the services, {load}"),
        " MiB",
        usage::peak_mebibytes(pids),
        RatioTarget::Unbounded,
    )
}

/// Combines the tables of an odd number of runs. Each row of the result is taken from the run in which that row has its
/// median ratio.
pub(super) fn medians(tables: Vec<Vec<ComparedRow>>) -> Vec<ComparedRow> {
    let mut tables = Vec::from_iter(tables.into_iter().map(Vec::into_iter));
    // All tables have their rows in the same order. Each step takes the next row of every table.
    std::iter::from_fn(|| median(tables.iter_mut().filter_map(Iterator::next).collect())).collect()
}

/// Takes the same row from several runs, and returns the row with the median ratio. If there were several runs, the
/// result also lists all their ratios. Returns `None` if `rows` is empty.
fn median(mut rows: Vec<ComparedRow>) -> Option<ComparedRow> {
    // A failed measurement has no ratio. If one run has failed, keep only the failed rows, so that the successful runs
    // do not hide the failure.
    if rows.iter().any(|it| it.ratio.is_none()) {
        rows.retain(|it| it.ratio.is_none());
    }
    let value = |row: &ComparedRow| row.ratio.or(row.measured).unwrap_or_default();
    rows.sort_by(|a, b| value(a).total_cmp(&value(b)));
    let count = rows.len();
    let ratios = rows.iter().filter_map(|it| it.ratio).filter(|_| count > 1).collect();
    Some(ComparedRow { ratios, ..rows.into_iter().nth(count / 2)? })
}

/// Draws throughput against latency: the values of the table as lines, and each turn as a dot.
pub(super) fn chart(comparison: &BenchComparison) -> String {
    let labels = CLIENTS.map(number_of_clients);
    let series = |name: &'static str, value: fn(&ComparedRow) -> Option<f64>| {
        let cell = |measure: String| comparison.rows.iter().find(|it| it.measure == measure).and_then(value);
        let point = |label| {
            Some(ChartPoint { rate: cell(format!("{RATE}, {label}"))?, ms: cell(format!("{LATENCY}, {label}"))? })
        };
        let turns = comparison.runs.iter().filter(|turn| turn.system == name && !turn.all_awake);
        let samples = turns.map(|turn| ChartPoint { rate: turn.operations_per_second, ms: turn.p50_ms }).collect();
        svg::ChartSeries { name, points: labels.iter().map_while(point).collect(), samples }
    };
    svg::throughput_and_latency(&labels, &[series(REDLATCH, |it| it.measured), series(ETCD, |it| it.reference)])
}

/// The rows about appends, from the runs of both systems.
pub(super) fn beside_etcd(runs: &[ComparedRun]) -> Vec<ComparedRow> {
    let rate = |it: &ComparedRun| it.operations_per_second;
    let mut rows = Vec::new();
    for (clients, target) in CLIENTS.into_iter().zip(RATE_TARGETS) {
        let measure = format!("{RATE}, {}", number_of_clients(clients));
        rows.push(row_against_etcd(runs, clients, measure, "/s", rate, target));
    }
    for clients in CLIENTS {
        let measure = format!("{LATENCY}, {}", number_of_clients(clients));
        rows.push(row_against_etcd(runs, clients, measure, " ms", |it| it.p50_ms, RatioTarget::Unbounded));
    }
    for clients in CLIENTS {
        let measure = format!("appends per CPU second, {}", number_of_clients(clients));
        let rate = |it: &ComparedRun| it.operations_per_cpu_second;
        rows.push(row_against_etcd(runs, clients, measure, "", rate, RatioTarget::Unbounded));
    }
    if !runs.iter().any(|it| it.all_awake) {
        return rows;
    }
    for clients in CLIENTS {
        let ratio = |all_awake| {
            let mean_of = |system| mean(runs, system, all_awake, clients, rate);
            mean_of(REDLATCH) / mean_of(ETCD)
        };
        rows.push(row(
            format!("all processes awake, {}", number_of_clients(clients)),
            " × etcd",
            ratio(true),
            ratio(false),
            "only the journal",
            RatioTarget::AtLeast(AWAKE_TARGET),
        ));
    }
    rows
}

fn number_of_clients(clients: u16) -> String {
    match clients {
        1 => "1 client".to_owned(),
        _ => format!("{clients} clients"),
    }
}

/// Builds a row that compares `value` of both systems, from the turns in which only redlatch's nodes were running.
fn row_against_etcd(
    runs: &[ComparedRun],
    clients: u16,
    measure: String,
    unit: &str,
    value: fn(&ComparedRun) -> f64,
    target: RatioTarget,
) -> ComparedRow {
    let all_awake = false;
    let mean_of = |system| mean(runs, system, all_awake, clients, value);
    row(measure, unit, mean_of(REDLATCH), mean_of(ETCD), ETCD, target)
}

/// The mean of `value` over the turns that match `system`, `all_awake` and `clients`. Returns 0 if no turn matches.
fn mean(runs: &[ComparedRun], system: &str, all_awake: bool, clients: u16, value: fn(&ComparedRun) -> f64) -> f64 {
    let matching =
        runs.iter().filter(|turn| turn.system == system && turn.all_awake == all_awake && turn.clients == clients);
    let (count, sum) = matching.fold((0.0, 0.0), |(count, sum), it| (count + 1.0, sum + value(it)));
    sum / f64::max(count, 1.0)
}

/// Formats rows as a text table.
pub(in crate::bench) fn table(rows: &[ComparedRow]) -> String {
    let headings = ["MEASURE", "MEASURED", "COMPARED WITH", "RATIO", "TARGET", "MET"];
    output::table(&headings, &rows.iter().map(cells).collect::<Vec<_>>())
}

/// Formats the whole comparison as text: the table, the build and machine, and the errors of the turns.
pub(super) fn text(comparison: &BenchComparison) -> String {
    let machine = &comparison.machine;
    let mut text = table(&comparison.rows);
    text.push('\n');
    text.push_str(&output::lines(&[
        ("beside", comparison.beside.clone()),
        ("build", format!("{}, {}", comparison.build, comparison.profile)),
        ("machine", format!("{}, {}", machine.processor, machine.memory)),
        ("system", machine.system.clone()),
        ("disk", machine.disk.clone()),
        ("load before", machine.load_before.to_string()),
    ]));
    if comparison.rows.iter().all(|it| it.ratios.is_empty()) {
        text.push_str("\nThis is one run. A target counts as met only by the median of three: add --median.\n");
    }
    for run in comparison.runs.iter().filter(|it| !it.errors.is_empty()) {
        let turn = format!("{}, {}", run.system, number_of_clients(run.clients));
        let errors = load::error_text(&run.errors);
        text.push_str(&output::lines(&[("errors", format!("{turn}: {errors}"))]));
    }
    text
}

fn cells(row: &ComparedRow) -> Vec<String> {
    let value = |value: Option<f64>| value.map(|it| number(it) + &row.unit);
    let reference = value(row.reference).map(|text| format!("{text} ({})", row.reference_name));
    let met = row.met.map(|met| if met { "yes" } else { "no" });
    let range = match row.ratios[..] {
        [lowest, .., highest] => format!(" ({lowest:.2} to {highest:.2})"),
        _ => String::new(),
    };
    vec![
        row.measure.clone(),
        value(row.measured).unwrap_or_default(),
        reference.unwrap_or_default(),
        row.ratio.map(|it| format!("{it:.2}{range}")).unwrap_or_default(),
        row.target.clone(),
        met.unwrap_or_default().to_owned(),
    ]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn run(system: &str, all_awake: bool, clients: u16, per_second: f64) -> ComparedRun {
        ComparedRun {
            system: system.to_owned(),
            all_awake,
            clients,
            seconds: 1,
            operations: 1.into(),
            operations_per_second: per_second,
            operations_per_cpu_second: per_second,
            p50_ms: 1_000.0 / per_second,
            p99_ms: 0.0,
            errors: BTreeMap::new(),
        }
    }

    #[test]
    fn compares_the_means_of_all_rounds_with_the_targets() {
        let mut runs = vec![
            run(REDLATCH, false, 1, 700.0),
            run(ETCD, false, 1, 1_000.0),
            run(REDLATCH, false, 1, 900.0),
            run(ETCD, false, 1, 600.0),
        ];
        let rows = beside_etcd(&runs);
        assert_eq!(rows.len(), 9);
        assert_eq!(rows[0].ratio, Some(1.0));
        assert_eq!((rows[0].target.as_str(), rows[0].met), ("", None));
        // Without a run, there is no ratio, and no target counts as met.
        assert_eq!((rows[1].ratio, rows[1].met), (None, None));
        runs.push(run(REDLATCH, false, 64, 900.0));
        runs.push(run(ETCD, false, 64, 1_000.0));
        let many_clients = &beside_etcd(&runs)[1];
        assert_eq!((many_clients.target.as_str(), many_clients.met), ("≥ 0.9", Some(true)));
        runs.push(run(REDLATCH, true, 1, 500.0));
        runs.push(run(ETCD, true, 1, 1_000.0));
        assert_eq!(beside_etcd(&runs)[9].ratio, Some(0.5));
        assert_eq!(beside_etcd(&runs)[9].met, Some(false));
    }

    #[test]
    fn only_the_median_of_complete_runs_meets_a_target() {
        let shown = |runs: [(f64, f64); 3]| {
            let tables = runs.map(|(own, etcd)| vec![row("rate", "", own, etcd, ETCD, RatioTarget::AtLeast(1.3))]);
            cells(&medians(tables.into())[0])[1..].join("|")
        };
        assert_eq!(shown([(6.0, 2.0), (4.0, 4.0), (2.4, 2.0)]), "2.40|2.00 (etcd)|1.20 (1.00 to 3.00)|≥ 1.3|no");
        assert_eq!(shown([(3.0, 2.0), (4.0, 4.0), (4.0, 2.0)]), "3.00|2.00 (etcd)|1.50 (1.00 to 2.00)|≥ 1.3|yes");
        assert_eq!(shown([(3.0, 2.0), (0.0, 4.0), (4.0, 2.0)]), "0.00|4.00 (etcd)||≥ 1.3|");
    }

    #[test]
    fn numbers_have_about_three_digits() {
        let numbers = [1234.6, 12.34, 1.234, 0.0].map(number);
        assert_eq!(numbers, ["1235", "12.3", "1.23", "0.00"]);
    }
}
