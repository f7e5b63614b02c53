//! `redlatch bench`: measures one thing at a time, with one load generator for all.
//!
//! ```text
//!   append, read, verify, decide, land, red ─▶ load ─▶ latencies, errors by kind ─▶ one answer
//!   --beside etcd ─▶ a temporary organism and three members of etcd, the same load on both ─▶ a table
//!   recovery, growth, repository ─▶ a temporary organism that loses its leader, or whose journal or repository grows
//!   queue ─▶ a temporary organism in which many agents land on one branch
//! ```
//!
//! The load generator shares the processors with what it measures. So its clients connect before the measurement, and
//! only to the nodes that they need.

mod append;
mod beside;
mod decide;
mod etcd;
mod export;
mod growth;
mod land;
mod load;
mod log;
mod organism;
mod queue;
mod read;
mod recovery;
mod red;
mod repository;
mod svg;
mod usage;
mod verify;

use std::time::Duration;

use clap::{Args, Subcommand};
use futures::future::join_all;
use redlatch_base::exit::ExitCode;
use redlatch_client::{Client, Failure};
use redlatch_link::nodes::{CallError, Nodes};
use redlatch_terminal::{CommonOptions, ExitResult};

use organism::until_stopped;

/// Most connections of one run to one node. Even with connections to all three nodes after an election, the process has
/// fewer open files than the usual limit of 1,024.
const CONNECTIONS_MAX: u16 = 256;
/// How many connections are opened at once. A node gives up older handshakes if one address begins more than 64.
const HANDSHAKES_MAX: usize = 32;
/// How long a node may take to answer before the measurement.
const NODE_TIMEOUT: Duration = Duration::from_secs(2);

/// Options of `redlatch bench`.
#[derive(Args)]
pub struct BenchArguments {
    /// Compare redlatch with another system and with its own targets, in about a quarter of an hour. Both run in a temporary
    /// folder of the current folder, so the current folder decides which disk is measured.
    #[arg(long, value_name = "SYSTEM", value_enum)]
    beside: Option<beside::ComparedSystem>,
    #[command(flatten)]
    comparison: beside::ComparisonOptions,
    #[command(subcommand)]
    command: Option<BenchCommand>,
}

#[derive(Subcommand)]
enum BenchCommand {
    /// Measure appends: each freezes an intent or withdraws one.
    Append(append::AppendBenchArguments),
    /// Measure reads: each fetches a fresh signed status and checks its signature.
    Read(read::ReadBenchArguments),
    /// Measure offline checks of a receipt.
    Verify(verify::VerifyBenchArguments),
    /// Measure decisions of the verifiers, from the freeze of an intent to its COMMIT.
    Decide(decide::DecideBenchArguments),
    /// Measure landings of commits on a protected branch.
    Land(land::LandBenchArguments),
    /// Measure how long a RED takes from its signature to its latch.
    Red(red::RedBenchArguments),
    /// Measure how long the journal stands still after its leader was killed.
    Recovery(recovery::RecoveryBenchArguments),
    /// Measure speed, memory and disk while the journal grows.
    Growth(growth::GrowthBenchArguments),
    /// Measure landings and checks beside git, also with many files and after many landings.
    Repository(repository::RepositoryBenchArguments),
    /// Measure many agents that land on one branch at once: in a race, and through the landing queue.
    Queue(queue::QueueBenchArguments),
}

/// Runs `redlatch bench`.
pub async fn run(arguments: &BenchArguments, common: &CommonOptions) -> ExitResult {
    let usage = |text: &str| {
        Failure::new(ExitCode::Usage, text).hint("for example: redlatch bench append, or redlatch bench --beside etcd")
    };
    match (&arguments.command, arguments.beside) {
        (Some(command), None) => until_stopped(measure(command, common)).await,
        (None, Some(beside::ComparedSystem::Etcd)) => beside::run(&arguments.comparison, common).await,
        (None, None) => Err(usage("nothing to measure: name a subcommand or --beside")),
        (Some(_), Some(_)) => Err(usage("--beside cannot be used with a subcommand")),
    }
}

async fn measure(command: &BenchCommand, common: &CommonOptions) -> ExitResult {
    match command {
        BenchCommand::Append(arguments) => append::run(arguments, common).await,
        BenchCommand::Read(arguments) => read::run(arguments, common).await,
        BenchCommand::Verify(arguments) => verify::run(arguments, common).await,
        BenchCommand::Decide(arguments) => decide::run(arguments, common).await,
        BenchCommand::Land(arguments) => land::run(arguments, common).await,
        BenchCommand::Red(arguments) => red::run(arguments, common).await,
        BenchCommand::Recovery(arguments) => recovery::run(arguments, common).await,
        BenchCommand::Growth(arguments) => growth::run(arguments, common).await,
        BenchCommand::Repository(arguments) => repository::run(arguments, common).await,
        BenchCommand::Queue(arguments) => queue::run(arguments, common).await,
    }
}

/// Connections for `count` clients, opened before the measurement. Up to [`CONNECTIONS_MAX`] clients get a
/// connection each. Further clients share these connections. Each connection prefers one node, which it asks first. The
/// nodes in `preferred` are assigned to the connections in turn.
async fn connections(client: &Client, preferred: &[String], count: u16) -> Result<Vec<Nodes>, Failure> {
    let distinct = (0..count.min(CONNECTIONS_MAX)).map(|_| client.another_connection());
    let distinct: Vec<Nodes> = distinct.collect::<Result<_, _>>()?;
    let pairs: Vec<(&Nodes, &String)> = distinct.iter().zip(preferred.iter().cycle()).collect();
    for group in pairs.chunks(HANDSHAKES_MAX) {
        let opened = group.iter().map(|(nodes, name)| {
            nodes.prefer_node(name);
            nodes.cluster(name, NODE_TIMEOUT)
        });
        // Ignore errors: if the node is gone, the first operation finds another one.
        join_all(opened).await;
    }
    let shared = distinct.iter().cycle().take(count.into());
    Ok(shared.cloned().collect())
}

/// Asks the nodes for the name of their leader. Returns `None` if no node reports a leader.
async fn leader(client: &Client) -> Option<String> {
    for member in client.nodes.members() {
        let status = client.nodes.cluster(&member.name, NODE_TIMEOUT).await;
        if let Ok(status) = status
            && !status.leader.is_empty()
        {
            return Some(status.leader);
        }
    }
    None
}

fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1_000.0
}

/// The median of these times. For an even number of times, this is the longer of the two in the middle.
fn median(mut times: Vec<Duration>) -> Duration {
    times.sort();
    times.get(times.len() / 2).copied().unwrap_or_default()
}

/// Formats a number with about three significant digits. `make docs` writes the documents' numbers the same way.
fn number(value: f64) -> String {
    match value {
        100.0.. => format!("{value:.0}"),
        10.0.. => format!("{value:.1}"),
        _ => format!("{value:.2}"),
    }
}

/// Returns the name under which a benchmark's result counts this error.
fn kind(error: &CallError) -> String {
    let kind = match error {
        CallError::Unavailable(_) => "unavailable",
        CallError::Limit(_) => "limit",
        CallError::Indeterminate(_) => "indeterminate",
        CallError::Denied(_) => "denied",
        CallError::NotTrusted(_) => "not_trusted",
        CallError::Invalid(_) => "invalid",
        CallError::NotYet(_) => "not_yet",
        CallError::Absent(_) => "absent",
        CallError::Misbehaved { .. } => "misbehaved",
    };
    kind.to_owned()
}
