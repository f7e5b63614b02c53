//! JSON answers of `bench`. `deploy/bench.sh --record` stores the [`Comparison`], and docs/reference/performance.md shows it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `bench append`, `read`, `verify`, `land` and `red`: one run of the load generator.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Bench {
    /// What was measured, for example `append`.
    pub(crate) operation: String,
    pub(crate) clients: u16,
    /// Planned operations per second. `None` if each client waited for its last answer.
    pub(crate) rate: Option<f64>,
    pub(crate) seconds: u32,
    pub(crate) warmup_seconds: u32,
    /// Successful operations.
    pub(crate) operations: Decimal,
    pub(crate) operations_per_second: f64,
    /// The same number as `operations`. `None` if something else than appends was measured.
    pub(crate) appends: Option<Decimal>,
    pub(crate) appends_per_second: Option<f64>,
    pub(crate) p50_ms: f64,
    pub(crate) p90_ms: f64,
    pub(crate) p99_ms: f64,
    pub(crate) p999_ms: f64,
    pub(crate) max_ms: f64,
    /// Number of errors by code.
    pub(crate) errors: BTreeMap<String, Decimal>,
}

/// `bench decide`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct DecisionTimes {
    pub(crate) clients: u16,
    /// Planned decisions per second. `None` if each client waited for its last decision.
    pub(crate) rate: Option<f64>,
    pub(crate) seconds: u32,
    pub(crate) warmup_seconds: u32,
    pub(crate) decisions: Decimal,
    pub(crate) decisions_per_second: f64,
    /// From the freeze to COMMIT, as the client sees it.
    pub(crate) p50_ms: f64,
    pub(crate) p90_ms: f64,
    pub(crate) p99_ms: f64,
    pub(crate) max_ms: f64,
    /// Number of errors by code.
    pub(crate) errors: BTreeMap<String, Decimal>,
    pub(crate) cryptography_ms: f64,
    pub(crate) verifier_sync_ms: f64,
    pub(crate) journal_entry_ms: f64,
    pub(crate) round_trip_ms: f64,
    /// Cryptography, two syncs of a verifier and four journal entries.
    pub(crate) parts_ms: f64,
    /// `p50_ms` divided by `parts_ms`.
    pub(crate) ratio: f64,
}

/// `bench recovery`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct RecoveryTimes {
    /// From each kill to the next commit, ascending.
    pub(crate) times_ms: Vec<f64>,
    pub(crate) p50_ms: f64,
    pub(crate) max_ms: f64,
    pub(crate) lease_ms: f64,
    pub(crate) election_max_ms: f64,
    /// `max_ms` divided by the sum of `lease_ms` and `election_max_ms`.
    pub(crate) ratio: f64,
}

/// `bench growth`: an organism after each tenfold growth of its journal.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct GrowthReport {
    /// Clients that measured `p99_ms`.
    pub(crate) clients: u16,
    pub(crate) points: Vec<GrowthPoint>,
}

/// The measurements at one size of the journal.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct GrowthPoint {
    /// Finished actions in the journal.
    pub(crate) actions: Decimal,
    /// Time to commit one entry.
    pub(crate) p99_ms: f64,
    /// Memory that a node has in RAM.
    pub(crate) memory_bytes: Decimal,
    /// Time from the start of a killed node until it is ready.
    pub(crate) restart_ms: f64,
    /// `None` if the node has stored no snapshot yet.
    pub(crate) snapshot_bytes: Option<Decimal>,
    pub(crate) snapshot_ms: Option<f64>,
    /// Time to fetch the receipt of the first leaf.
    pub(crate) proof_ms: f64,
    pub(crate) disk_bytes_per_action: Decimal,
    /// Leaves of an export that `journal verify` has checked.
    pub(crate) verified_leaves: Decimal,
    pub(crate) verified_per_second: Decimal,
    /// The most memory that `journal verify` had in RAM.
    pub(crate) verify_memory_bytes: Decimal,
}

/// `bench --beside`: redlatch compared with another system, and with its own targets.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Comparison {
    /// The day of the measurement, in UTC.
    pub(crate) date: String,
    /// Version and SHA-256 of this executable.
    pub(crate) build: String,
    /// `release`, or `dev` for a build with debug assertions.
    pub(crate) profile: String,
    /// Name and version of the other system.
    pub(crate) beside: String,
    pub(crate) machine: Machine,
    pub(crate) rows: Vec<ComparedRow>,
    /// The single runs from which the first rows are computed, in their order.
    pub(crate) runs: Vec<ComparedRun>,
}

/// The machine on which everything ran.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Machine {
    pub(crate) processor: String,
    pub(crate) memory: String,
    pub(crate) system: String,
    /// File system and device of the data folders.
    pub(crate) disk: String,
    /// Average load of the minute before the start.
    pub(crate) load_before: f64,
}

/// One measure with its target.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct ComparedRow {
    pub(crate) measure: String,
    /// Written after both values, for example ` ms`.
    pub(crate) unit: String,
    /// `None` if another command measures this.
    pub(crate) measured: Option<f64>,
    pub(crate) reference: Option<f64>,
    /// What the value is compared with, for example `etcd`.
    pub(crate) reference_name: String,
    /// The measured value over the reference.
    pub(crate) ratio: Option<f64>,
    /// For example `≥ 0.9`. Empty if there is none.
    pub(crate) target: String,
    /// `None` without a ratio or without a target.
    pub(crate) met: Option<bool>,
    /// The command that measures this, if it takes longer than all other rows together.
    pub(crate) command: String,
}

/// One run of the load generator on one of the two systems.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct ComparedRun {
    pub(crate) system: String,
    /// Whether verifiers, sentinel and actuator worked meanwhile.
    pub(crate) all_awake: bool,
    pub(crate) clients: u16,
    pub(crate) seconds: u32,
    pub(crate) operations: Decimal,
    pub(crate) operations_per_second: f64,
    /// Without the processor time of the clients.
    pub(crate) operations_per_cpu_second: f64,
    pub(crate) p50_ms: f64,
    pub(crate) p99_ms: f64,
    /// Number of errors by kind.
    pub(crate) errors: BTreeMap<String, Decimal>,
}
