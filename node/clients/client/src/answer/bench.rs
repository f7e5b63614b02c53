//! JSON answers of `bench`, the command that runs the benchmarks.
//!
//! `deploy/bench.sh --record` stores the [`BenchComparison`], and docs/reference/performance.md shows it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `bench append`, `read`, `verify`, `land` and `red`: one run of the load generator.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct BenchRun {
    /// What was measured, for example `append`.
    pub operation: String,
    /// Number of concurrent clients.
    pub clients: u16,
    /// Planned operations per second. `None` if each client only waited for its previous answer.
    pub rate: Option<f64>,
    /// Duration of the measurement.
    pub seconds: u32,
    /// Duration of the warm-up before it.
    pub warmup_seconds: u32,
    /// Successful operations.
    pub operations: Decimal,
    /// Successful operations per second.
    pub operations_per_second: f64,
    /// The same number as `operations`. `None` if the measured operation is not `append`.
    pub appends: Option<Decimal>,
    /// The same number as `operations_per_second`, for appends only.
    pub appends_per_second: Option<f64>,
    /// The median time of one operation.
    pub p50_ms: f64,
    /// The 90th percentile.
    pub p90_ms: f64,
    /// The 99th percentile. The same as `max_ms` with fewer than 100 operations.
    pub p99_ms: f64,
    /// The 99.9th percentile. The same as `max_ms` with fewer than 1,000 operations.
    pub p999_ms: f64,
    /// The longest time.
    pub max_ms: f64,
    /// Number of errors by code.
    pub errors: BTreeMap<String, Decimal>,
}

/// `bench decide`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct DecisionTimes {
    /// Number of concurrent clients.
    pub clients: u16,
    /// Planned decisions per second. `None` if each client only waited for its previous decision.
    pub rate: Option<f64>,
    /// Duration of the measurement.
    pub seconds: u32,
    /// Duration of the warm-up before it.
    pub warmup_seconds: u32,
    /// Number of decisions.
    pub decisions: Decimal,
    /// Decisions per second.
    pub decisions_per_second: f64,
    /// The median time from the freeze to COMMIT, as the client sees it.
    pub p50_ms: f64,
    /// The 90th percentile.
    pub p90_ms: f64,
    /// The 99th percentile.
    pub p99_ms: f64,
    /// The longest time.
    pub max_ms: f64,
    /// Number of errors by code.
    pub errors: BTreeMap<String, Decimal>,
    /// Time for the cryptography of one decision.
    pub cryptography_ms: f64,
    /// Time for one disk sync of a verifier.
    pub verifier_sync_ms: f64,
    /// Time for one journal entry.
    pub journal_entry_ms: f64,
    /// Time for one round trip.
    pub round_trip_ms: f64,
    /// The sum of a decision's parts: the cryptography, two disk syncs of a verifier and four journal entries.
    pub parts_ms: f64,
    /// `p50_ms` divided by `parts_ms`.
    pub ratio: f64,
}

/// `bench recovery`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct RecoveryTimes {
    /// The time from each kill of the leader to the next commit, in ascending order.
    pub times_ms: Vec<f64>,
    /// The median time.
    pub p50_ms: f64,
    /// The longest time.
    pub max_ms: f64,
    /// The leader's lease.
    pub lease_ms: f64,
    /// The longest election timeout.
    pub election_max_ms: f64,
    /// `max_ms` divided by the sum of `lease_ms` and `election_max_ms`.
    pub ratio: f64,
}

/// `bench growth`: an organism after each tenfold growth of its journal.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct GrowthReport {
    /// Number of concurrent clients with which each `p99_ms` was measured.
    pub clients: u16,
    /// One entry for each size.
    pub points: Vec<GrowthPoint>,
}

/// The measurements at one size of the journal.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct GrowthPoint {
    /// Finished actions in the journal.
    pub actions: Decimal,
    /// The 99th percentile of the time to commit one entry.
    pub p99_ms: f64,
    /// Memory that a node has in RAM.
    pub memory_bytes: Decimal,
    /// Time from the start of a killed node until it is ready.
    pub restart_ms: f64,
    /// Size of the Raft snapshot. `None` if the node has stored none yet.
    pub snapshot_bytes: Option<Decimal>,
    /// Time to make that snapshot.
    pub snapshot_ms: Option<f64>,
    /// Time to fetch the receipt of the first leaf.
    pub proof_ms: f64,
    /// Disk space for each action.
    pub disk_bytes_per_action: Decimal,
    /// Leaves of an export that `journal verify` has checked.
    pub verified_leaves: Decimal,
    /// Leaves that `journal verify` has checked per second.
    pub verified_per_second: Decimal,
    /// The most memory that `journal verify` had in RAM.
    pub verify_memory_bytes: Decimal,
}

/// `bench repository`, `bench queue` and `bench growth --count`: measures with their targets.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ComparedRows {
    /// One row for each measure.
    pub rows: Vec<ComparedRow>,
}

/// `bench --beside`: redlatch compared with another system, and with its own targets.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct BenchComparison {
    /// The day of the measurement, in UTC.
    pub date: String,
    /// Version and SHA-256 of this executable.
    pub build: String,
    /// `release`, or `dev` for a build with debug assertions.
    pub profile: String,
    /// Name and version of the other system.
    pub beside: String,
    /// The machine on which the benchmark ran.
    pub machine: BenchMachine,
    /// One row for each measure.
    pub rows: Vec<ComparedRow>,
    /// The single runs from which the first rows are computed, in their order.
    pub runs: Vec<ComparedRun>,
}

/// The machine on which everything ran.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct BenchMachine {
    /// Its processor.
    pub processor: String,
    /// Its memory.
    pub memory: String,
    /// Its operating system.
    pub system: String,
    /// File system and device of the data folders.
    pub disk: String,
    /// Average load of the minute before the start.
    pub load_before: f64,
}

/// One measure with its target.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ComparedRow {
    /// What is measured.
    pub measure: String,
    /// The unit that is printed after `measured` and `reference`, for example ` ms`.
    pub unit: String,
    /// The measured value. `None` if another command measures this.
    pub measured: Option<f64>,
    /// The value with which `measured` is compared.
    pub reference: Option<f64>,
    /// Where `reference` comes from, for example `etcd`.
    pub reference_name: String,
    /// `measured` divided by `reference`.
    pub ratio: Option<f64>,
    /// The ratios of all runs, in ascending order. Empty if there was only one run. The other members of this row
    /// describe the median run.
    #[serde(default)]
    pub ratios: Vec<f64>,
    /// The target for the ratio, for example `≥ 0.9`. Empty if there is no target.
    pub target: String,
    /// Whether the ratio meets the target. `None` without a ratio or without a target.
    pub met: Option<bool>,
    /// The separate command that measures this row, if the measurement takes longer than all other rows together.
    pub command: String,
}

/// One run of the load generator on one of the two systems.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ComparedRun {
    /// The measured system.
    pub system: String,
    /// Whether verifiers, sentinel and actuator were running, and not paused, during the run.
    pub all_awake: bool,
    /// Number of concurrent clients.
    pub clients: u16,
    /// Duration of the measurement.
    pub seconds: u32,
    /// Successful operations.
    pub operations: Decimal,
    /// Successful operations per second.
    pub operations_per_second: f64,
    /// Successful operations per second of processor time. The processor time of the clients is not counted.
    pub operations_per_cpu_second: f64,
    /// The median time.
    pub p50_ms: f64,
    /// The 99th percentile.
    pub p99_ms: f64,
    /// Number of errors by kind.
    pub errors: BTreeMap<String, Decimal>,
}
