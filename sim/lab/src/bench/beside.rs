//! `redlatch bench --beside etcd`: puts the same load on redlatch and on etcd, and compares redlatch with its targets.
//!
//! ```text
//!   for each part: run ─▶ run ─▶ run ─▶ the median of each row
//!
//!   a temporary organism, all processes but the nodes paused ─┐   for 1, 64 and 256 clients:
//!   three members of etcd on the same disk                   ─┴─▶ redlatch, etcd, etcd, redlatch ─▶ ratios
//! ```
//!
//! Each run of a part, such as landings or appends, starts new processes with new data. Only the appends are compared
//! with etcd. The two systems take short turns under the same load, because the speed of a disk changes within minutes.
//!
//! If a part fails, or if the user stops the command, the finished parts are still printed.

mod ballots;
mod costs;
mod machine;
pub(super) mod rows;
mod stop;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, ValueEnum};
use redlatch_base::build_id::build_id;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::Access;
use redlatch_base::waiting::waiting_for;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_client::answer::{BenchComparison, ComparedRow, ComparedRun};
use redlatch_terminal::{CommonOptions, ExitResult, output};

use super::etcd::{self, Etcd};
use super::load::{self, Load, LoadOperation};
use super::organism::{BenchOrganism, until_stopped};
use super::{append, decide, queue, recovery, repository};
use rows::{RatioTarget, row};

/// Numbers of clients with which both systems are measured.
const CLIENTS: [u16; 3] = [1, 64, 256];
/// The processes that pause while only the journal is measured.
const NON_NODE_PROCESSES: [&str; 6] = ["v1", "v2", "v3", "v4", "sentinel", "actuator"];
/// Clients that wait for decisions at the same time.
const DECIDING_CLIENTS: u16 = 32;

/// How often the leader is killed.
const KILLS: u32 = 5;
/// How long the verifiers may take to cosign what the journal has done in earlier runs.
const WITNESS_TIMEOUT: Duration = Duration::from_secs(60);
/// Pause between two checks.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The names of the two systems.
const REDLATCH: &str = "redlatch";
const ETCD: &str = "etcd";
/// The order in which the systems take turns, for each number of clients. If the disk steadily becomes slower, this
/// order favours neither system.
const TURNS: [&str; 4] = [REDLATCH, ETCD, ETCD, REDLATCH];
/// The load of a turn. `take_turns` replaces its number of clients.
const TURN: Load = Load { clients: 1, rate: None, seconds: 4, warmup: 1 };
/// The number of runs of a part with `--median`.
const MEDIAN_RUNS: usize = 3;
/// A part is given up after this many failed runs.
const FAILURES_MAX: usize = 2;

/// A system to compare with.
#[derive(Clone, Copy, ValueEnum)]
pub(super) enum ComparedSystem {
    /// Three members of etcd. For the appends, the program etcd must be installed.
    Etcd,
}

/// The options of `--beside`.
#[derive(Args)]
pub(super) struct ComparisonOptions {
    /// With --beside: measure landings on a copy of this git repository. Default: a generated one with 1000 files.
    #[arg(long, value_name = "PATH", requires = "beside")]
    source: Option<PathBuf>,
    /// With --beside: measure only these parts. Most take one or two minutes.
    #[arg(long, value_name = "PART", value_enum, value_delimiter = ',', requires = "beside")]
    only: Vec<ComparisonPart>,
    /// With --beside: folder with the programs of an earlier build. The same run measures their processor time and
    /// memory. Without this option, these rows have no ratio.
    #[arg(long, value_name = "FOLDER", requires = "beside")]
    earlier: Option<PathBuf>,
    /// With --beside: measure three times, and show the median of each ratio with its range.
    #[arg(long, requires = "beside")]
    median: bool,
    /// With --beside: file for a chart of throughput against latency.
    #[arg(long, value_name = "SVG", requires = "beside")]
    chart: Option<PathBuf>,
}

/// A part of the benchmark, in the order of the measurement.
#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum ComparisonPart {
    /// Landings and checks beside git.
    Landings,
    /// The landing of a rebase of 1,000 commits, beside git.
    Rebase,
    /// Eight agents that land on one branch at once. It has one run, also with --median.
    Queue,
    /// Appends beside etcd, while only the journal works.
    Appends,
    /// An officer's order while 32 ballots wait at the sentinel.
    Order,
    /// REDs on an idle, a saturated and a half loaded journal.
    Red,
    /// Processor time of a decision, and the peak memory of the services.
    Processor,
    /// Processor time of the services without work.
    Idle,
    /// Decisions of the verifiers.
    Decisions,
    /// The next commit after the leader was killed.
    Recovery,
    /// Landings with an empty check, in a repository with 50,000 files.
    // This part is last, because some disks need minutes to delete its files.
    Large,
}

struct PartResult {
    rows: Vec<ComparedRow>,
    /// The measurement of each turn. Only the part `Appends` has turns.
    turns: Vec<ComparedRun>,
}

impl ComparisonPart {
    fn name(self) -> String {
        self.to_possible_value().map(|it| it.get_name().to_owned()).unwrap_or_default()
    }
}

impl ComparisonOptions {
    fn has(&self, part: ComparisonPart) -> bool {
        self.has_all() || self.only.contains(&part)
    }

    fn has_all(&self) -> bool {
        self.only.is_empty()
    }

    /// Returns how many runs of `part` to make. The queue always gets one run: most of its time is spent in a check
    /// that only sleeps, so one run is enough.
    fn runs(&self, part: ComparisonPart) -> usize {
        if self.median && part != ComparisonPart::Queue { MEDIAN_RUNS } else { 1 }
    }
}

pub(super) async fn run(options: &ComparisonOptions, common: &CommonOptions) -> ExitResult {
    if options.chart.is_some() && !options.has(ComparisonPart::Appends) {
        return Err(Failure::new(ExitCode::Usage, "--chart needs the appends").hint("add --only appends"));
    }
    // Check the chart's destination first, because the measurement takes minutes.
    let chart = options.chart.as_deref().map(output::destination).transpose()?;
    let earlier = options.earlier.as_deref().map(costs::earlier_tool).transpose()?;
    let mut comparison = empty_comparison(options).await?;
    let result = until_stopped(measure_parts(options, earlier.as_deref(), common, &mut comparison)).await;
    if comparison.rows.is_empty() {
        return result;
    }
    output::print(common.output, &comparison, rows::text)?;
    if let Some(chart) = chart.filter(|_| !comparison.runs.is_empty()) {
        chart.write(rows::chart(&comparison).as_bytes(), Access::Public)?;
    }
    // Print a failure as a note, and return only its exit code. With `-o json`, returning the failure would print a
    // second JSON object after the comparison.
    result.or_else(|failure| {
        output::note(&format!("error: {}. The answer has only the finished parts", failure.text));
        Ok(failure.code as u8)
    })
}

/// Returns a comparison that describes the date, the build and the machine, and has no rows yet.
async fn empty_comparison(options: &ComparisonOptions) -> Result<BenchComparison, Failure> {
    let machine = machine::describe(&std::env::current_dir().unwrap_or_default(), machine::load());
    let version = match etcd::version().await {
        Err(_) if !options.has(ComparisonPart::Appends) => "(not needed)".to_owned(),
        version => version?,
    };
    let now = output::time(world::now_unix_ms());
    let profile = match env!("BASE_PROFILE") {
        _ if cfg!(debug_assertions) => "dev",
        "release" => "release",
        _ => "quick",
    };
    Ok(BenchComparison {
        date: now.split('T').next().unwrap_or_default().to_owned(),
        build: format!("{} {}", env!("CARGO_PKG_VERSION"), build_id()),
        profile: profile.to_owned(),
        beside: format!("{ETCD} {version}"),
        machine,
        rows: Vec::new(),
        runs: Vec::new(),
    })
}

/// Adds each finished part to `comparison`. Continues after a failed part, and returns the first failure.
async fn measure_parts(
    options: &ComparisonOptions,
    earlier: Option<&Path>,
    common: &CommonOptions,
    comparison: &mut BenchComparison,
) -> ExitResult {
    let mut result = Ok(0);
    for &part in ComparisonPart::value_variants().iter().filter(|it| options.has(**it)) {
        let name = part.name();
        match median_of(&name, options.runs(part), async || measure_part(part, options, earlier, common).await).await {
            Ok(PartResult { rows, turns }) => {
                comparison.rows.extend(rows);
                comparison.runs.extend(turns);
            }
            Err(failure) => {
                let text = format!("the part {name} failed: {}", failure.text);
                result = result.and(Err(Failure { text, ..failure }));
            }
        }
    }
    result
}

/// Makes `runs` successful runs of a part, and returns the median of each row with the turns of all runs. Shows each
/// run on standard error as soon as it ends, and repeats a failed run.
async fn median_of(
    name: &str,
    runs: usize,
    mut run_once: impl AsyncFnMut() -> Result<PartResult, Failure>,
) -> Result<PartResult, Failure> {
    let mut tables = Vec::new();
    let mut all_turns = Vec::new();
    let mut failures = 0;
    while tables.len() < runs {
        let title = format!("{name}, run {} of {runs}", tables.len() + 1);
        let begun = Monotonic::now();
        let outcome = run_once().await;
        let seconds = begun.elapsed().as_secs();
        match outcome {
            Ok(PartResult { rows, turns }) => {
                output::note(&format!("{title}, took {seconds} s\n{}", rows::table(&rows)));
                tables.push(rows);
                all_turns.extend(turns);
            }
            Err(failure) => {
                output::note(&format!("{title}, failed after {seconds} s: {}", failure.text));
                failures += 1;
                if failures == FAILURES_MAX {
                    return Err(failure);
                }
            }
        }
    }
    Ok(PartResult { rows: rows::medians(tables), turns: all_turns })
}

/// One run of a part.
async fn measure_part(
    part: ComparisonPart,
    options: &ComparisonOptions,
    earlier: Option<&Path>,
    common: &CommonOptions,
) -> Result<PartResult, Failure> {
    let rows = match part {
        ComparisonPart::Landings => repository::rows(options.source.as_deref(), common).await?,
        ComparisonPart::Large => vec![repository::large_row(common).await?],
        ComparisonPart::Rebase => vec![repository::rebase_row(common).await?],
        ComparisonPart::Queue => queue::rows(common).await?,
        // This part returns its turns as well as its rows.
        ComparisonPart::Appends => return appends(options, common).await,
        ComparisonPart::Order => ballots::rows(common).await?,
        ComparisonPart::Red => stop::rows(common).await?,
        ComparisonPart::Processor => costs::decision_rows(earlier).await?.into(),
        ComparisonPart::Idle => vec![costs::idle_row(earlier).await?],
        ComparisonPart::Decisions => {
            let organism = BenchOrganism::start().await?;
            let organism_options = organism.common(common);
            vec![decision_latency(&organism_options).await?, decision_throughput(&organism_options).await?]
        }
        ComparisonPart::Recovery => vec![next_commit(&mut BenchOrganism::start().await?, common).await?],
    };
    Ok(PartResult { rows, turns: Vec::new() })
}

/// Compares redlatch's appends with etcd's puts, while all processes except the nodes are paused. If the user has not
/// limited the benchmark with `--only`, measures a second time with all processes running.
async fn appends(options: &ComparisonOptions, common: &CommonOptions) -> Result<PartResult, Failure> {
    let mut organism = BenchOrganism::start().await?;
    let organism_options = organism.common(common);
    let etcd = Etcd::start(&organism).await?;
    organism.pause(&NON_NODE_PROCESSES);
    let all_awake = false;
    let mut turns = take_turns(&organism, &etcd, &organism_options, all_awake).await?;
    organism.resume(&NON_NODE_PROCESSES);
    if options.has_all() {
        organism.until_ready().await?;
        let all_awake = true;
        turns.extend(take_turns(&organism, &etcd, &organism_options, all_awake).await?);
    }
    let mut rows = rows::beside_etcd(&turns);
    rows.push(rows::peak_memory("appends", &organism.pids()));
    Ok(PartResult { rows, turns })
}

/// Measures both systems in turns, for each number of clients. Returns one measurement for each turn.
async fn take_turns(
    organism: &BenchOrganism,
    etcd: &Etcd,
    organism_options: &CommonOptions,
    all_awake: bool,
) -> Result<Vec<ComparedRun>, Failure> {
    let value_bytes = append::command_bytes(organism_options).await?;
    let names = organism.names();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let mut runs = Vec::new();
    for clients in CLIENTS {
        let load = Load { clients, ..TURN };
        for system in TURNS {
            if all_awake {
                until_witnessed(organism_options).await?;
            }
            let run = if system == REDLATCH {
                let appends = append::clients(organism_options, clients).await?;
                measure(&load, appends, system, || organism.cpu_seconds(&names)).await?
            } else {
                let puts = etcd.clients(clients, value_bytes).await?;
                measure(&load, puts, system, || etcd.cpu_seconds()).await?
            };
            runs.push(ComparedRun { all_awake, ..run });
        }
    }
    Ok(runs)
}

/// A load in which each client starts its next operation as soon as its previous operation has ended.
fn closed_loop(clients: u16) -> Load {
    Load { clients, rate: None, seconds: 8, warmup: 2 }
}

/// Puts load on one system. `cpu_seconds` returns the processor time that its processes have used so far.
async fn measure<O: LoadOperation>(
    load: &Load,
    clients: Vec<O>,
    system: &'static str,
    cpu_seconds: impl Fn() -> f64,
) -> Result<ComparedRun, Failure> {
    let after_warmup = async {
        world::sleep(Duration::from_secs(load.warmup.into())).await;
        cpu_seconds()
    };
    let (measured, cpu_before) = tokio::join!(load::run(load, clients, system), after_warmup);
    let measured = measured?;
    let cpu = cpu_seconds() - cpu_before;
    Ok(ComparedRun {
        system: system.to_owned(),
        all_awake: false,
        clients: load.clients,
        seconds: load.seconds,
        operations: measured.latencies.len().into(),
        operations_per_second: measured.per_second(),
        operations_per_cpu_second: if cpu > 0.0 { measured.per_second() * measured.seconds / cpu } else { 0.0 },
        p50_ms: measured.ms(0.5),
        p99_ms: measured.ms(0.99),
        errors: measured.errors,
    })
}

/// Waits until the verifiers have cosigned everything in the journal. Otherwise they would still be cosigning during
/// the next measurement and slow it down, even if that measurement is of etcd.
pub(super) async fn until_witnessed(organism_options: &CommonOptions) -> Result<(), Failure> {
    let _waiting = waiting_for("the verifiers to cosign the journal");
    let client = organism_options.client("operator")?;
    let size = client.signed_status().await?.record().tree_size;
    let begun = Monotonic::now();
    loop {
        client.restart_deadline();
        for member in client.nodes.members() {
            let status = client.nodes.cluster(&member.name, client.left()).await?;
            if status.witnessed_size >= size {
                return Ok(());
            }
        }
        if begun.elapsed() > WITNESS_TIMEOUT {
            let text = "the verifiers have not cosigned the journal in time";
            return Err(Failure::new(ExitCode::Unavailable, text));
        }
        world::sleep(POLL_INTERVAL).await;
    }
}

/// Compares the time of a decision with the time of its unavoidable work: cryptography, syncs and journal entries.
async fn decision_latency(organism_options: &CommonOptions) -> Result<ComparedRow, Failure> {
    let times = decide::measure(&closed_loop(1), organism_options).await?;
    Ok(row(
        "quorum decision p50, freeze to COMMIT",
        " ms",
        times.p50_ms,
        times.parts_ms,
        "cryptography, syncs, journal entries",
        RatioTarget::AtMost(2.0),
    ))
}

/// Compares the decisions per second of many clients with the rate that this machine would reach if a decision
/// consisted only of its cryptography.
async fn decision_throughput(organism_options: &CommonOptions) -> Result<ComparedRow, Failure> {
    let times = decide::measure(&closed_loop(DECIDING_CLIENTS), organism_options).await?;
    let cores = std::thread::available_parallelism().map_or(1, |count| u16::try_from(count.get()).unwrap_or(u16::MAX));
    Ok(row(
        format!("quorum decisions per second, {DECIDING_CLIENTS} clients"),
        "/s",
        times.decisions_per_second,
        f64::from(cores) * 1_000.0 / times.cryptography_ms,
        "their cryptography alone",
        RatioTarget::Unbounded,
    ))
}

/// The longest time without a commit after the leader was killed.
async fn next_commit(organism: &mut BenchOrganism, common: &CommonOptions) -> Result<ComparedRow, Failure> {
    let times = recovery::measure(organism, common, KILLS).await?;
    let allowed_ms = times.lease_ms + times.election_max_ms;
    Ok(row(
        "leader killed to next commit, longest",
        " ms",
        times.max_ms,
        allowed_ms,
        "lease and longest election timeout",
        RatioTarget::AtMost(1.2),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ratios of three runs. Each run has the next of these values, and fails at `None`.
    async fn ratios(values: &[Option<f64>]) -> Result<Vec<f64>, Failure> {
        let mut values = values.iter().copied();
        let run_once = async || -> Result<PartResult, Failure> {
            let value = values.next().expect("no further run").ok_or_else(|| Failure::new(ExitCode::Error, "lost"))?;
            Ok(PartResult {
                rows: vec![row("time", "", value, 1.0, "idle", RatioTarget::Unbounded)],
                turns: Vec::new(),
            })
        };
        let mut rows = median_of("part", MEDIAN_RUNS, run_once).await?.rows;
        Ok(rows.remove(0).ratios)
    }

    #[tokio::test]
    async fn repeats_one_failed_run_and_gives_up_after_a_second() {
        assert_eq!(ratios(&[Some(3.0), None, Some(1.0), Some(2.0)]).await, Ok(vec![1.0, 2.0, 3.0]));
        assert!(ratios(&[None, Some(1.0), None]).await.is_err());
    }
}
