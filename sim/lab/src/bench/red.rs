//! `redlatch bench red`: measures how long a RED takes from its signature to its latch in the journal.
//!
//! ```text
//!   officer ─ signed order ─▶ sentinel: RED in its outbox ─▶ nodes: latched in the journal
//!      └────────────────────────────── measured ──────────────────────────────┘
//! ```
//!
//! Each RED stops a different mission that does not exist, so it stops no real work. But every RED stays in force until
//! persons reset it, and too many REDs stop everything. So each run raises only a few REDs, and only a few runs are
//! possible on one organism. This benchmark resets nothing, because a reset lowers every grant.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use clap::Args;
use redlatch_base::client_type;
use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::client::random;
use redlatch_client::red::show;
use redlatch_client::{Client, Failure};
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_proto::v1::sentinel_client::SentinelClient;
use redlatch_terminal::{CommonOptions, ExitResult};
use redlatch_types::event::Event;
use redlatch_types::records::{RaiseOrder, RedScope, Text};
use redlatch_types::{Canonical, Envelope, MissionId, OutboxEpoch, SignatureScope, SigningKey};

use super::decide::candidate::development_folder;
use super::decide::waiter::{AwaitedOutcome, EventWaiter};
use super::load::{self, Load, LoadOperation};

/// The benchmark's limit for the REDs in force on one organism. With more than 256, sentinel and actuator stop
/// everything.
const IN_FORCE_MAX: usize = 200;
/// The maximum number of REDs that one run raises. If 127 stops are open, the sentinel's next RED stops everything.
const REDS_PER_RUN: u16 = 100;
/// How long a client waits for the sentinel's answer, and then for the latch.
const TIMEOUT: Duration = Duration::from_secs(30);
/// How long a client waits if it may not raise another RED.
const EXHAUSTED_PAUSE: Duration = Duration::from_secs(1);
/// How long the stops of one run may take, and the pause between two checks.
const COMPLETE_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

type Sentinel = client_type!(SentinelClient);

#[derive(Args)]
pub(super) struct RedBenchArguments {
    #[command(flatten)]
    load: Load,
}

pub(super) async fn run(arguments: &RedBenchArguments, common: &CommonOptions) -> ExitResult {
    let load = spread(&arguments.load);
    let clients = clients(common, load.clients).await?;
    let measured = load::run(&load, clients, "red").await?;
    load::report("red", &load, &measured, common)
}

/// Returns `load` with a fixed rate. If `load` has no rate, chooses the rate that spreads the REDs of one run evenly
/// over the warm-up and the measurement.
pub(super) fn spread(load: &Load) -> Load {
    let seconds = f64::from(load.warmup) + f64::from(load.seconds);
    let rate = load.rate.unwrap_or(f64::from(REDS_PER_RUN) / seconds);
    Load { rate: Some(rate), ..load.clone() }
}

/// What all clients share.
struct RedContext {
    scope: SignatureScope,
    key: SigningKey,
    latches: EventWaiter<OutboxEpoch>,
    /// How many REDs this run may raise.
    reds_max: usize,
    /// How many REDs the clients have tried to raise.
    tries: AtomicUsize,
}

/// Creates clients that raise REDs, as a safety officer.
///
/// # Errors
/// [`Failure`] if this is not a development organism, if a party does not answer, or if too many REDs are in force.
pub(super) async fn clients(common: &CommonOptions, count: u16) -> Result<Vec<RedClient>, Failure> {
    let client = common.current_client("operator").await?;
    // This call only refuses a production organism. The folder is not needed.
    development_folder(common, &client)?;
    let in_force = client.in_force().await?.stops.len();
    let open = open_stops(&client).await?;
    let reds_max = reds_max(in_force, open);
    if reds_max == 0 {
        let text = format!("refused: {in_force} REDs are in force, and {open} are not complete");
        return Err(Failure::new(ExitCode::Refused, text)
            .hint("measure on a new development organism: more REDs would stop everything"));
    }
    let tree_size = client.signed_status().await?.record().tree_size;
    let context = Arc::new(RedContext {
        scope: client.genesis.scope(),
        key: client.key()?,
        latches: EventWaiter::start(&client.nodes, tree_size, latch),
        reds_max,
        tries: AtomicUsize::new(0),
    });
    let new_client = |_| -> Result<RedClient, Failure> {
        let link = client.sentinel()?;
        Ok(RedClient {
            sentinel: SentinelClient::with_interceptor(link.channel(), link.interceptor()),
            context: Arc::clone(&context),
        })
    };
    (0..count).map(new_client).collect()
}

/// Counts the stops that are incomplete, or that the sentinel has not yet acknowledged in the journal.
async fn open_stops(client: &Client) -> Result<usize, Failure> {
    Ok(show::outbox(client).await?.open.iter().filter(|it| it.progress != "closed").count())
}

/// Waits until no stop is open. Then the logs have the records of all REDs, and open stops do not reduce the number of
/// REDs that the next run may raise.
pub(super) async fn until_complete(common: &CommonOptions) -> Result<(), Failure> {
    let client = common.client("operator")?;
    let begun = Monotonic::now();
    while open_stops(&client.for_call().await?).await? > 0 {
        if begun.elapsed() > COMPLETE_TIMEOUT {
            return Err(Failure::new(ExitCode::Unavailable, "the stops of the REDs were not complete in time")
                .hint("run the benchmark again on a machine with less load"));
        }
        world::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Returns how many REDs a run may raise. `in_force` is the number of REDs in force, and `open` the number of open
/// stops.
fn reds_max(in_force: usize, open: usize) -> usize {
    let room_in_organism = IN_FORCE_MAX.saturating_sub(in_force.max(open));
    room_in_organism.min(usize::from(REDS_PER_RUN).saturating_sub(open))
}

/// If this event latches a RED, returns the RED's number with a successful outcome.
fn latch(event: &Event) -> Option<(OutboxEpoch, AwaitedOutcome)> {
    match event {
        Event::RedLatched { receipt, .. } => Some((receipt.sentinel_outbox_epoch, Ok(()))),
        _ => None,
    }
}

/// Raises one RED after the other, each on a new mission.
pub(super) struct RedClient {
    sentinel: Sentinel,
    context: Arc<RedContext>,
}

impl LoadOperation for RedClient {
    async fn perform(&mut self) -> Result<(), String> {
        self.raise().await.map(drop)
    }
}

impl RedClient {
    /// Signs and sends an order, and waits for its latch. Returns the number of its RED.
    pub(super) async fn raise(&mut self) -> Result<OutboxEpoch, String> {
        if self.context.tries.fetch_add(1, Ordering::Relaxed) >= self.context.reds_max {
            // Pause, because a client in a closed loop would otherwise spin and record this error over and over.
            world::sleep(EXHAUSTED_PAUSE).await;
            return Err("reds_used_up".to_owned());
        }
        let request = v1::RaiseRequest { order: self.context.new_order()? };
        let raised = match world::timeout(TIMEOUT, self.sentinel.raise(request)).await {
            Ok(Ok(answer)) => OutboxEpoch(answer.into_inner().outbox_epoch),
            Ok(Err(status)) => {
                return Err(match NoAnswer::of(&status) {
                    Some(NoAnswer::Denied | NoAnswer::Invalid) => "refused".to_owned(),
                    _ => "unavailable".to_owned(),
                });
            }
            Err(_) => return Err("timeout".to_owned()),
        };
        match self.context.latches.wait(&raised, TIMEOUT).await {
            Some(outcome) => outcome.map(|()| raised).map_err(str::to_owned),
            None => Err("not_latched".to_owned()),
        }
    }
}

impl RedContext {
    /// A signed order to stop a mission that does not exist.
    fn new_order(&self) -> Result<Vec<u8>, String> {
        let order_id = random();
        let unique = order_id.to_string();
        let mission = format!("bench-{}", unique.get(..16).unwrap_or(&unique));
        let mission: MissionId = mission.parse().map_err(|_| "invalid".to_owned())?;
        let order = RaiseOrder {
            order_id,
            scope: RedScope::Mission(mission),
            verbs: Vec::new(),
            rollback_candidate_plan_digest: None,
            reason: Text::lossy("a benchmark"),
        };
        Ok(Envelope::sign(self.scope, &self.key, &order).to_canonical())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// See `REDS_IN_FORCE_MAX`, `HELD_MAX` and `INCOMPLETE_STOPS_MAX` of the sentinel and the actuator.
    #[test]
    fn a_run_never_raises_so_many_reds_that_everything_stops() {
        for in_force in 0..300 {
            for open in 0..=in_force {
                let left = reds_max(in_force, open);
                assert!(left == 0 || in_force + left <= 200, "{in_force} {open}");
                assert!(left == 0 || open + left <= 100, "{in_force} {open}");
            }
        }
        assert_eq!(reds_max(0, 0), 100);
    }

    #[test]
    fn spreads_the_reds_over_the_run_unless_the_user_gives_a_rate() {
        let load = |rate| Load { clients: 1, rate, seconds: 8, warmup: 2 };
        assert_eq!(spread(&load(None)).rate, Some(10.0));
        assert_eq!(spread(&load(Some(3.0))).rate, Some(3.0));
    }
}
