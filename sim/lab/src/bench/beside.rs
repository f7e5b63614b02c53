//! `redlatch bench --beside etcd`: puts the same load on redlatch and on etcd, and compares redlatch with its targets.
//!
//! ```text
//!   landings and checks beside git ─▶ with 50,000 files ─▶ a long rebase
//!   an own organism, verifiers, sentinel and actuator paused ─┐   for 1, 64 and 256 clients:
//!   three members of etcd on the same disk                   ─┴─▶ redlatch, etcd, etcd, redlatch ─▶ ratios
//!   the same with all nine processes awake ─▶ decisions ─▶ REDs ─▶ leaders killed
//!   an order beside ballots ─▶ processor time and memory, beside an earlier build
//! ```
//!
//! The two systems take turns, because the speed of a disk changes within minutes. What takes longer than all of this
//! has a row with the command that measures it. Each of several runs has new processes and new data.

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
use redlatch_client::answer::{ComparedRow, ComparedRun, Comparison};
use redlatch_terminal::{Common, Done, output};

use super::etcd::{self, Etcd};
use super::load::{self, Load, Operation};
use super::organism::Organism;
use super::{append, decide, recovery, repository};
use rows::{Target, row};

/// Numbers of clients with which both systems are measured.
const CLIENTS: [u16; 3] = [1, 64, 256];
/// The processes that pause while only the journal is measured.
const PARTIES: [&str; 6] = ["v1", "v2", "v3", "v4", "sentinel", "actuator"];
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
/// The turns with each number of clients. If the disk steadily becomes slower, this order favours neither system.
const TURNS: [&str; 4] = [REDLATCH, ETCD, ETCD, REDLATCH];
/// The length of a turn.
const TURN: Load = Load { clients: 1, rate: None, seconds: 4, warmup: 1 };
/// Runs with `--median`.
const MEDIAN_RUNS: usize = 3;

/// A system to compare with.
#[derive(Clone, Copy, ValueEnum)]
pub(super) enum System {
    /// Three members of etcd. For the appends, the program etcd must be installed.
    Etcd,
}

/// The options of `--beside`.
#[derive(Args)]
pub(super) struct Options {
    /// With --beside: measure landings on a copy of this git repository. Default: a generated one with 1000 files.
    #[arg(long, value_name = "PATH", requires = "beside")]
    source: Option<PathBuf>,
    /// With --beside: measure only these parts. Each takes one or two minutes.
    #[arg(long, value_name = "PART", value_enum, value_delimiter = ',', requires = "beside")]
    only: Vec<Part>,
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

/// A part of a run.
#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum Part {
    /// Landings and checks beside git.
    Landings,
    /// Landings with an empty check, in a repository with 50,000 files.
    Large,
    /// The landing of a rebase of 1,000 commits, beside git.
    Rebase,
    /// Appends beside etcd, while only the journal works.
    Appends,
    /// Decisions of the verifiers.
    Decisions,
    /// REDs on an idle, a saturated and a half loaded journal.
    Red,
    /// An officer's order while 32 ballots wait at the sentinel.
    Order,
    /// Processor time of a decision, and the peak memory of the services.
    Processor,
    /// Processor time of the services without work.
    Idle,
}

impl Options {
    fn has(&self, part: Part) -> bool {
        self.has_all() || self.only.contains(&part)
    }

    fn has_all(&self) -> bool {
        self.only.is_empty()
    }
}

pub(super) async fn run(options: &Options, common: &Common) -> Done {
    if options.chart.is_some() && !options.has(Part::Appends) {
        return Err(Failure::new(ExitCode::Usage, "--chart needs the appends").hint("add --only appends"));
    }
    // Check the file first, because the measurement takes minutes.
    let chart = options.chart.as_deref().map(output::destination).transpose()?;
    let comparison = compare(options, common).await?;
    output::print(common.output, &comparison, rows::text)?;
    if let Some(chart) = chart {
        chart.write(rows::chart(&comparison).as_bytes(), Access::Public)?;
    }
    Ok(0)
}

async fn compare(options: &Options, common: &Common) -> Result<Comparison, Failure> {
    let machine = machine::describe(&std::env::current_dir().unwrap_or_default(), machine::load());
    let earlier = options.earlier.as_deref().map(costs::earlier_tool).transpose()?;
    let version = match etcd::version().await {
        Err(_) if !options.has(Part::Appends) => "(not needed)".to_owned(),
        version => version?,
    };
    let mut tables = Vec::new();
    let mut runs = Vec::new();
    for number in 1..=if options.median { MEDIAN_RUNS } else { 1 } {
        let begun = Monotonic::now();
        let (rows, turns) = run_once(options, earlier.as_deref(), common).await?;
        output::note(&format!("run {number} took {} s", begun.elapsed().as_secs()));
        tables.push(rows);
        runs.extend(turns);
    }
    let rows = rows::medians(tables);
    let now = output::time(world::now_unix_ms());
    let profile = match env!("BASE_PROFILE") {
        _ if cfg!(debug_assertions) => "dev",
        "release" => "release",
        _ => "quick",
    };
    Ok(Comparison {
        date: now.split('T').next().unwrap_or_default().to_owned(),
        build: format!("{} {}", env!("CARGO_PKG_VERSION"), build_id()),
        profile: profile.to_owned(),
        beside: format!("{ETCD} {version}"),
        machine,
        rows,
        runs,
    })
}

/// The rows of one run, and the turns of both systems.
async fn run_once(
    options: &Options,
    earlier: Option<&Path>,
    common: &Common,
) -> Result<(Vec<ComparedRow>, Vec<ComparedRun>), Failure> {
    let mut rows = Vec::new();
    let mut turns = Vec::new();
    if options.has(Part::Landings) {
        rows = repository::rows(options.source.as_deref(), common).await?;
    }
    if options.has(Part::Large) {
        rows.push(repository::large_row(common).await?);
    }
    if options.has(Part::Rebase) {
        rows.push(repository::rebase_row(common).await?);
    }
    if [Part::Appends, Part::Decisions, Part::Red].into_iter().any(|it| options.has(it)) {
        let (more_rows, more_turns) = measure_journal(options, common).await?;
        rows.extend(more_rows);
        turns = more_turns;
    }
    if options.has(Part::Order) {
        rows.extend(ballots::rows(common).await?);
    }
    if options.has(Part::Processor) {
        rows.extend(costs::decision_rows(earlier).await?);
    }
    if options.has(Part::Idle) {
        rows.push(costs::idle_row(earlier).await?);
    }
    if options.has_all() {
        rows.extend(rows::of_other_commands());
    }
    Ok((rows, turns))
}

/// The parts that share one organism.
async fn measure_journal(options: &Options, common: &Common) -> Result<(Vec<ComparedRow>, Vec<ComparedRun>), Failure> {
    let mut rows = Vec::new();
    let mut turns = Vec::new();
    let mut organism = Organism::start().await?;
    let own = organism.common(common);
    if options.has(Part::Appends) {
        let etcd = Etcd::start(&organism).await?;
        organism.pause(&PARTIES);
        let all_awake = false;
        turns = take_turns(&organism, &etcd, &own, all_awake).await?;
        organism.resume(&PARTIES);
        if options.only != [Part::Appends] {
            organism.until_ready().await?;
            until_witnessed(&own).await?;
        }
        if options.has_all() {
            let all_awake = true;
            turns.extend(take_turns(&organism, &etcd, &own, all_awake).await?);
        }
        rows.extend(rows::beside_etcd(&turns));
        rows.push(rows::peak_memory("appends", &organism.pids()));
    }
    if options.has(Part::Decisions) {
        rows.extend([decision_latency(&own).await?, decision_throughput(&own).await?]);
    }
    if options.has(Part::Red) {
        rows.extend(stop::rows(&organism, &own).await?);
    }
    if options.has_all() {
        rows.push(next_commit(&mut organism, common).await?);
    }
    Ok((rows, turns))
}

async fn take_turns(
    organism: &Organism,
    etcd: &Etcd,
    own: &Common,
    all_awake: bool,
) -> Result<Vec<ComparedRun>, Failure> {
    let value_bytes = append::command_bytes(own).await?;
    let names = organism.names();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let mut runs = Vec::new();
    for clients in CLIENTS {
        let load = Load { clients, ..TURN };
        for system in TURNS {
            if all_awake {
                until_witnessed(own).await?;
            }
            let run = if system == REDLATCH {
                let appends = append::clients(own, clients).await?;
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

fn closed_loop(clients: u16) -> Load {
    Load { clients, rate: None, seconds: 8, warmup: 2 }
}

/// Puts load on one system. `cpu_seconds` returns the processor time that its processes have used so far.
async fn measure<O: Operation>(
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

/// Waits until the verifiers have cosigned everything in the journal. Otherwise they would continue during the next run
/// and slow it, also if it measures etcd.
pub(super) async fn until_witnessed(own: &Common) -> Result<(), Failure> {
    let _waiting = waiting_for("the verifiers to cosign the journal");
    let client = own.client("operator")?;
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

/// A decision of the verifiers, compared with the work that no rule lets it avoid.
async fn decision_latency(own: &Common) -> Result<ComparedRow, Failure> {
    let times = decide::measure(&closed_loop(1), own).await?;
    Ok(row(
        "quorum decision p50, freeze to COMMIT",
        " ms",
        times.p50_ms,
        (times.parts_ms, "cryptography, syncs, journal entries"),
        Target::AtMost(2.0),
    ))
}

/// Decisions of many clients, compared with the number for which this machine could do the cryptography alone.
async fn decision_throughput(own: &Common) -> Result<ComparedRow, Failure> {
    let times = decide::measure(&closed_loop(DECIDING_CLIENTS), own).await?;
    let cores = std::thread::available_parallelism().map_or(1, |it| u16::try_from(it.get()).unwrap_or(u16::MAX));
    Ok(row(
        format!("quorum decisions per second, {DECIDING_CLIENTS} clients"),
        "/s",
        times.decisions_per_second,
        (f64::from(cores) * 1_000.0 / times.cryptography_ms, "their cryptography alone"),
        Target::Open,
    ))
}

/// The longest time without a commit after the leader was killed.
async fn next_commit(organism: &mut Organism, common: &Common) -> Result<ComparedRow, Failure> {
    let times = recovery::measure(organism, common, KILLS).await?;
    let allowed_ms = times.lease_ms + times.election_max_ms;
    Ok(row(
        "leader killed to next commit, longest",
        " ms",
        times.max_ms,
        (allowed_ms, "lease and longest election timeout"),
        Target::AtMost(1.2),
    ))
}
