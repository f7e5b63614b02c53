//! `redlatch bench growth`: starts a temporary organism, and measures it while its journal grows.
//!
//! ```text
//!   256 clients write actions ─▶ 10,000 ─▶ measure ─▶ 100,000 ─▶ measure ─▶ 1,000,000 ─▶ measure ─▶ table, curves
//! ```
//!
//! Each action is an intent that is frozen and then withdrawn. The journal keeps it on disk, but nothing needs it any
//! more. So only the disk space should grow with the number of actions, and not the memory or the latencies.

mod count;

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use redlatch_admin::found::init::InitOptions;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::Access;
use redlatch_base::world::Monotonic;
use redlatch_client::answer::{ComparedRows, Decimal, GrowthPoint, GrowthReport};
use redlatch_client::{Client, Failure};
use redlatch_proto::v1::leaf_at::At;
use redlatch_terminal::output::{self, note};
use redlatch_terminal::{CommonOptions, ExitResult};
use redlatch_types::policy::RequiredSigners;

use super::beside::rows::table;
use super::load::{self, Load, LoadResult};
use super::organism::BenchOrganism;
use super::svg::{self, Curve};
use super::{append, export, leader, median, ms};

/// Finished actions at the first measurement. Each further measurement has ten times as many.
const FIRST_ACTIONS: u64 = 10_000;
/// Clients that write the actions.
const WRITERS: u16 = 256;
/// How long the writers run before their speed is known, in seconds.
const FIRST_WRITE_S: u32 = 2;
/// Longest run of the writers, in seconds.
const WRITE_S_MAX: u32 = 60;
/// Clients that measure the time to commit an entry.
const FEW_CLIENTS: u16 = 4;
/// Receipts that are fetched for each measurement.
const RECEIPTS: usize = 101;
const RECEIPT_TIMEOUT: Duration = Duration::from_secs(10);
/// The start of the message that a node logs when it has stored a snapshot (`raft/src/tasks/exchange.rs`).
const SNAPSHOT_RECORD: &str = "stored a snapshot";

#[derive(Args)]
pub(super) struct GrowthBenchArguments {
    /// Finished actions in the last measurement. There is one measurement at each power of ten from 10000 on.
    #[arg(
        long,
        value_name = "ACTIONS",
        default_value_t = 1_000_000,
        value_parser = clap::value_parser!(u64).range(FIRST_ACTIONS..)
    )]
    to: u64,
    /// File for the results as curves.
    #[arg(long, value_name = "SVG")]
    out: Option<PathBuf>,
    /// Measure only a repeated `autonomy` and a runner's restart, at 10000 leaves and at --to leaves.
    #[arg(long, conflicts_with = "out")]
    count: bool,
}

struct GrowingOrganism {
    organism: BenchOrganism,
    common: CommonOptions,
    client: Client,
    /// A node that runs all the time.
    running: &'static str,
    /// The node that is killed and started again.
    restarted: &'static str,
    /// Disk space of the running node before the first action.
    disk_before: u64,
}

pub(super) async fn run(arguments: &GrowthBenchArguments, common: &CommonOptions) -> ExitResult {
    if arguments.count {
        let rows = count::rows(arguments.to, common).await?;
        output::print(common.output, &ComparedRows { rows }, |it| table(&it.rows))?;
        return Ok(0);
    }
    // Check the picture's destination first, because the measurement takes many minutes.
    let picture = arguments.out.as_deref().map(output::destination);
    let picture = picture.transpose()?;
    let mut growing = GrowingOrganism::start(&InitOptions::for_benchmarks()?, common).await?;
    let mut actions = 0;
    let mut points = Vec::new();
    for target in targets(arguments.to) {
        actions += growing.write_actions(target.saturating_sub(actions)).await?;
        note(&format!("measuring at {actions} finished actions"));
        points.push(growing.measure(actions).await?);
    }
    let report = GrowthReport { clients: FEW_CLIENTS, points };
    if let Some(picture) = picture {
        picture.write(draw(&report).as_bytes(), Access::Public)?;
    }
    output::print(common.output, &report, text)?;
    Ok(0)
}

/// The numbers of actions at which to measure.
fn targets(to: u64) -> impl Iterator<Item = u64> {
    let powers = std::iter::successors(Some(FIRST_ACTIONS), |last| last.checked_mul(10));
    powers.take_while(move |it| *it <= to)
}

impl GrowingOrganism {
    async fn start(shape: &InitOptions, common: &CommonOptions) -> Result<GrowingOrganism, Failure> {
        let organism = BenchOrganism::start_as(shape).await?;
        let common = organism.common(common);
        let client = common.current_client("agent").await?;
        // Measure followers, so that the restart causes no election.
        let (running, restarted) = match leader(&client).await.as_deref() {
            Some("n1") => ("n2", "n3"),
            Some("n2") => ("n1", "n3"),
            _ => ("n1", "n2"),
        };
        Ok(GrowingOrganism { disk_before: organism.disk_bytes(running), organism, common, client, running, restarted })
    }

    /// Writes at least this many finished actions. Returns their number.
    async fn write_actions(&self, wanted: u64) -> Result<u64, Failure> {
        let mut written = 0;
        let mut seconds = FIRST_WRITE_S;
        while written < wanted {
            let warmup = 0;
            let measured = self.append(WRITERS, warmup, seconds, "write").await?;
            // Each action takes two appends: the freeze and the withdrawal.
            let actions = measured.latencies.len() / 2;
            written += actions;
            // Estimate from the speed so far how long the next run must be to write the remaining actions.
            let per_second = (actions / u64::from(seconds)).max(1);
            let missing_s = wanted.saturating_sub(written) / per_second + 1;
            seconds = u32::try_from(missing_s).map_or(WRITE_S_MAX, |it| it.min(WRITE_S_MAX));
        }
        Ok(written)
    }

    /// Lets `clients` clients append for `warmup` seconds, and then measures them for `seconds`. Fails if no append
    /// succeeds.
    async fn append(
        &self,
        clients: u16,
        warmup: u32,
        seconds: u32,
        label: &'static str,
    ) -> Result<LoadResult, Failure> {
        let load = Load { clients, rate: None, seconds, warmup };
        let operations = append::clients(&self.common, clients).await?;
        let measured = load::run(&load, operations, label).await?;
        if measured.latencies.is_empty() {
            let errors: Vec<&str> = measured.errors.keys().map(String::as_str).collect();
            let text = format!("the organism has accepted no append in {seconds} s: {}", errors.join(", "));
            return Err(
                Failure::new(ExitCode::Unavailable, text).hint("run the benchmark again on a machine with less load")
            );
        }
        Ok(measured)
    }

    async fn measure(&mut self, actions: u64) -> Result<GrowthPoint, Failure> {
        let memory = self.organism.resident_bytes(self.running);
        let disk = self.organism.disk_bytes(self.running);
        let disk_per_action = disk.saturating_sub(self.disk_before) / actions.max(1);
        let warmup = 2;
        let seconds = 10;
        let commits = self.append(FEW_CLIENTS, warmup, seconds, "commit").await?;
        let proof = self.receipt_time().await?;
        self.organism.kill(self.restarted).await?;
        let restart = self.organism.restart(self.restarted).await?;
        let verified = export::verify(&self.organism).await?;
        // If the log is missing or shows no snapshot, the answer only lacks the figures about the snapshot.
        let snapshot = last_snapshot(&self.organism.log(self.running));
        Ok(GrowthPoint {
            actions: Decimal(actions),
            p99_ms: commits.ms(0.99),
            memory_bytes: Decimal(memory),
            restart_ms: ms(restart),
            snapshot_bytes: snapshot.map(|it| Decimal(it.bytes)),
            snapshot_ms: snapshot.map(|it| ms(it.time_to_store)),
            proof_ms: ms(proof),
            disk_bytes_per_action: Decimal(disk_per_action),
            verified_leaves: Decimal(verified.leaves),
            verified_per_second: Decimal(verified.leaves_per_second),
            verify_memory_bytes: Decimal(verified.memory_bytes),
        })
    }

    /// Median time to fetch the receipt of the first leaf.
    async fn receipt_time(&self) -> Result<Duration, Failure> {
        let mut times = Vec::with_capacity(RECEIPTS);
        for _ in 0..RECEIPTS {
            let begun = Monotonic::now();
            let first = At::Position(0);
            let signers = RequiredSigners::Nodes;
            let receipt = self.client.nodes.receipt_for(first, signers, RECEIPT_TIMEOUT);
            receipt.await?;
            times.push(begun.elapsed());
        }
        Ok(median(times))
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct LoggedSnapshot {
    bytes: u64,
    time_to_store: Duration,
}

fn last_snapshot(log: &str) -> Option<LoggedSnapshot> {
    let record = super::log::records(log, SNAPSHOT_RECORD).next_back()?;
    Some(LoggedSnapshot {
        bytes: record.number("bytes")?,
        time_to_store: Duration::from_micros(record.number("microseconds")?),
    })
}

/// Converts bytes to whole KiB.
fn kib(bytes: Decimal) -> f64 {
    // All sizes here are far below 2^32 KiB, so they fit into a `u32`.
    f64::from(u32::try_from(bytes.0 / 1024).unwrap_or(u32::MAX))
}

fn text(report: &GrowthReport) -> String {
    let optional = |value: Option<String>| value.unwrap_or_else(|| "-".to_owned());
    let rows: Vec<Vec<String>> = report
        .points
        .iter()
        .map(|point| {
            let size = point.snapshot_bytes.map(|bytes| format!("{:.0} KiB", kib(bytes)));
            vec![
                point.actions.to_string(),
                format!("{:.1} ms", point.p99_ms),
                format!("{:.0} MiB", kib(point.memory_bytes) / 1024.0),
                format!("{:.0} ms", point.restart_ms),
                optional(size),
                optional(point.snapshot_ms.map(|ms| format!("{ms:.1} ms"))),
                format!("{:.2} ms", point.proof_ms),
                format!("{} bytes", point.disk_bytes_per_action),
                point.verified_leaves.to_string(),
                format!("{}/s", point.verified_per_second),
                format!("{:.0} MiB", kib(point.verify_memory_bytes) / 1024.0),
            ]
        })
        .collect();
    let headings = [
        "ACTIONS",
        "COMMIT P99",
        "MEMORY",
        "RESTART",
        "SNAPSHOT",
        "STORED IN",
        "RECEIPT",
        "DISK PER ACTION",
        "VERIFIED LEAVES",
        "VERIFY SPEED",
        "VERIFY MEMORY",
    ];
    output::table(&headings, &rows)
}

/// The curves of a report.
fn draw(report: &GrowthReport) -> String {
    let curve = |title, value: fn(&GrowthPoint) -> Option<f64>| Curve {
        title,
        values: report.points.iter().map(value).collect(),
    };
    let curves = [
        curve("commit, p99, ms", |it| Some(it.p99_ms)),
        curve("memory of a node, MiB", |point| Some(kib(point.memory_bytes) / 1024.0)),
        curve("restart until ready, ms", |it| Some(it.restart_ms)),
        curve("receipt of the first leaf, ms", |it| Some(it.proof_ms)),
        curve("snapshot, KiB", |it| it.snapshot_bytes.map(kib)),
        curve("storing a snapshot, ms", |it| it.snapshot_ms),
        curve("disk per action, KiB", |point| {
            // The value is small, so keep its fraction.
            let bytes = u32::try_from(point.disk_bytes_per_action.0).ok()?;
            Some(f64::from(bytes) / 1024.0)
        }),
        curve("journal verify, leaves per second", |point| {
            u32::try_from(point.verified_per_second.0).ok().map(f64::from)
        }),
        curve("memory of journal verify, MiB", |point| Some(kib(point.verify_memory_bytes) / 1024.0)),
    ];
    let actions = report.points.iter().map(|it| it.actions.to_string());
    svg::draw("finished actions", &actions.collect::<Vec<_>>(), &curves)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn point(actions: u64, snapshot_bytes: Option<u64>) -> GrowthPoint {
        GrowthPoint {
            actions: Decimal(actions),
            p99_ms: 4.25,
            memory_bytes: Decimal(200 << 20),
            restart_ms: 900.0,
            snapshot_bytes: snapshot_bytes.map(Decimal),
            snapshot_ms: snapshot_bytes.map(|_| 3.5),
            proof_ms: 0.75,
            disk_bytes_per_action: Decimal(3_072),
            verified_leaves: Decimal(2 * actions),
            verified_per_second: Decimal(8_123),
            verify_memory_bytes: Decimal(90 << 20),
        }
    }

    #[test]
    fn measures_at_each_power_of_ten() {
        let all = |to| targets(to).collect::<Vec<_>>();
        assert_eq!(all(10_000), [10_000]);
        assert_eq!(all(999_999), [10_000, 100_000]);
        assert_eq!(all(1_000_000), [10_000, 100_000, 1_000_000]);
    }

    #[test]
    fn reads_the_last_snapshot_from_a_log() {
        let record = |bytes| {
            format!(
                "2026-01-01T00:00:00Z  INFO redlatch_raft::exchange: stored a snapshot bytes={bytes} microseconds=1500\n"
            )
        };
        let log = record(10) + &record(20) + "2026-01-01T00:00:01Z  INFO other bytes=30\n";
        let expected = LoggedSnapshot { bytes: 20, time_to_store: Duration::from_micros(1_500) };
        assert_eq!(last_snapshot(&log), Some(expected));
        assert_eq!(last_snapshot("nothing"), None);
    }

    #[test]
    fn shows_every_point_in_the_table_and_in_the_curves() {
        let report =
            GrowthReport { clients: FEW_CLIENTS, points: vec![point(10_000, None), point(100_000, Some(2_048))] };
        let table = text(&report);
        assert_eq!(table.lines().count(), 3);
        assert!(table.contains("200 MiB") && table.contains("2 KiB"), "{table}");
        assert!(table.contains("8123/s") && table.contains("90 MiB"), "{table}");
        let picture = draw(&report);
        assert!(picture.contains("100000") && picture.contains("4.25"), "{picture}");
    }
}
