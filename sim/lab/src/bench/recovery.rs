//! `redlatch bench recovery`: measures how long the journal stands still after its leader was killed.
//!
//! ```text
//!   one client ─ append ─ append ─▶ leader killed ─ … no leader … ─▶ new leader ─ append committed
//!                                       └──────────────── measured ────────────────────┘
//! ```
//!
//! The followers start no election before the lease of the killed leader has ended. Then each follower waits for up to
//! one election timeout. So the benchmark compares the measured time with the sum of lease and longest election
//! timeout.

use std::path::Path;
use std::time::Duration;

use clap::Args;
use redlatch_base::config::{self, Sources};
use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::answer::RecoveryTimes;
use redlatch_client::{Client, Failure};
use redlatch_model::config::NodeConfig;
use redlatch_terminal::output::{self, note};
use redlatch_terminal::{CommonOptions, ExitResult};

use super::append::{self, AppendClient};
use super::load::LoadOperation;
use super::organism::BenchOrganism;
use super::{NODE_TIMEOUT, median, ms};

/// Timeout for a new leader, and for the next commit.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Pause before a failed append is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(5);
/// Pause before the nodes are asked again for their leader.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Appends before each kill, so that the client has a connection and the journal is in use.
const APPENDS_BEFORE: u32 = 20;

#[derive(Args)]
pub(super) struct RecoveryBenchArguments {
    /// How often the leader is killed.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=1000))]
    kills: u32,
}

pub(super) async fn run(arguments: &RecoveryBenchArguments, common: &CommonOptions) -> ExitResult {
    let mut organism = BenchOrganism::start().await?;
    let times = measure(&mut organism, common, arguments.kills).await?;
    output::print(common.output, &times, text)?;
    Ok(0)
}

/// Builds the result from the times between each kill and the next commit. `election_max` is the longest election
/// timeout of the configuration.
fn answer(mut times: Vec<Duration>, election_max: Duration) -> RecoveryTimes {
    times.sort();
    let longest = times.last().copied().unwrap_or_default();
    // The lease is as long as the longest election timeout.
    let lease = election_max;
    RecoveryTimes {
        times_ms: times.iter().copied().map(ms).collect(),
        p50_ms: ms(median(times)),
        max_ms: ms(longest),
        lease_ms: ms(lease),
        election_max_ms: ms(election_max),
        ratio: ms(longest) / ms(lease + election_max),
    }
}

fn text(answer: &RecoveryTimes) -> String {
    let ms = |ms: f64| format!("{ms:.0} ms");
    output::lines(&[
        ("kills", answer.times_ms.len().to_string()),
        ("p50 to next commit", ms(answer.p50_ms)),
        ("longest", ms(answer.max_ms)),
        ("lease", ms(answer.lease_ms)),
        ("longest election timeout", ms(answer.election_max_ms)),
        ("longest over their sum", format!("{:.2}", answer.ratio)),
    ])
}

/// Kills the leader `kills` times while one client appends. Starts each killed node again.
///
/// # Errors
/// [`Failure`] if there is no next commit in time, or if a node does not start again.
pub(super) async fn measure(
    organism: &mut BenchOrganism,
    common: &CommonOptions,
    kills: u32,
) -> Result<RecoveryTimes, Failure> {
    let organism_options = organism.common(common);
    let election_max = election_max(organism.folder())?;
    let client = organism_options.current_client("agent").await?;
    let mut clients = append::clients(&organism_options, 1).await?;
    let mut times = Vec::new();
    // There is exactly one client.
    for appending in &mut clients {
        for kill in 1..=kills {
            for _ in 0..APPENDS_BEFORE {
                commit_next(appending).await?;
            }
            let leader = leader(&client).await?;
            let killed_at = Monotonic::now();
            organism.kill(&leader).await?;
            commit_next(appending).await?;
            let time = killed_at.elapsed();
            let after = time.as_millis();
            note(&format!("{kill} of {kills}: killed {leader}; next commit after {after} ms"));
            times.push(time);
            organism.restart(&leader).await?;
        }
        appending.finish().await;
    }
    Ok(answer(times, election_max))
}

/// The longest election timeout, from the configuration of the first node.
fn election_max(organism: &Path) -> Result<Duration, Failure> {
    let file = organism.join("nodes/n1/node.toml");
    let config: NodeConfig = config::load(&Sources::none().file(&file))?;
    Ok(Duration::from_millis(config.timing.election_ms_max))
}

/// The name of the node that leads.
async fn leader(client: &Client) -> Result<String, Failure> {
    let until = Monotonic::now().plus(TIMEOUT);
    while Monotonic::now() < until {
        if let Some(name) = super::leader(client).await {
            // The node that has answered may still report the previous leader, so ask the named node itself.
            let status = client.nodes.cluster(&name, NODE_TIMEOUT).await;
            if status.is_ok_and(|it| it.role == "leader") {
                return Ok(name);
            }
        }
        world::sleep(POLL_INTERVAL).await;
    }
    let text = "the nodes have not elected a leader in time";
    Err(Failure::new(ExitCode::Unavailable, text))
}

/// Repeats an append until one is committed.
async fn commit_next(appending: &mut AppendClient) -> Result<(), Failure> {
    let until = Monotonic::now().plus(TIMEOUT);
    loop {
        match appending.perform().await {
            Ok(()) => return Ok(()),
            Err(kind) if Monotonic::now() >= until => {
                let text = format!("no append was committed in time: {kind}");
                return Err(Failure::new(ExitCode::Unavailable, text));
            }
            Err(_) => world::sleep(RETRY_PAUSE).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use redlatch_admin::found::init;

    #[test]
    fn reads_the_timing_of_a_new_organism() {
        let folder = tempfile::tempdir().expect("a folder");
        let organism = folder.path().join("organism");
        init::make(&organism, &init::InitOptions::default()).expect("made");
        assert!(!election_max(&organism).expect("valid").is_zero());
    }

    #[test]
    fn compares_the_longest_time_with_what_the_configuration_allows() {
        let times = [500, 3_000, 1_000].map(Duration::from_millis);
        let answer = answer(times.to_vec(), Duration::from_secs(1));
        assert_eq!((answer.p50_ms, answer.max_ms), (1_000.0, 3_000.0));
        assert_eq!(answer.ratio, 1.5);
    }
}
