//! The part `order` of `redlatch bench --beside`: measures whether waiting ballots delay an officer's order to stop.
//!
//! Each ballot needs a verdict of the sentinel. This part times an order while many requests for verdicts wait at the
//! sentinel, and compares that with an order to an idle sentinel.
//!
//! ```text
//!   freeze new intents ─▶ ask for all their verdicts at once ─▶ first verdict ─▶ order ─▶ the actuator has stored HOLD
//!                                                                              └─────────── measured ──────────────┘
//! ```
//!
//! A coordinator spreads its ballots over time, so few of them would wait at the sentinel. Therefore the benchmark asks
//! for the verdicts itself, with the certificate of one of its organism's nodes. Each verdict is a WITHHELD, because
//! the sentinel's rules do not allow `refs/bench/`. The sentinel stores a WITHHELD with a sync, just like a GREEN.

use std::path::Path;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{StreamExt, TryStreamExt};
use redlatch_base::client_type;
use redlatch_base::config::{self, Sources};
use redlatch_base::exit::ExitCode;
use redlatch_base::transport::{Credentials, Dialer, Tls};
use redlatch_client::answer::ComparedRow;
use redlatch_client::{Client, Failure};
use redlatch_journal::IndexKey;
use redlatch_proto::v1;
use redlatch_proto::v1::leaf_at::At;
use redlatch_proto::v1::sentinel_client::SentinelClient;
use redlatch_terminal::CommonOptions;
use redlatch_terminal::output::note;
use redlatch_types::policy::RequiredSigners;

use super::rows::{RatioTarget, row};
use super::stop::{HOLD_STORED, LOW_PRIORITY_PROCESSES, LOW_PRIORITY_STEPS, first_times};
use super::until_witnessed;
use crate::bench::append::{self, AppendClient};
use crate::bench::load::LoadOperation;
use crate::bench::log::{self, ExactWallClock};
use crate::bench::organism::BenchOrganism;
use crate::bench::red::{self, RedClient};
use crate::bench::{median, ms};

/// How many ballots must wait at the sentinel when the order begins. An order that meets fewer ballots is ignored.
const BALLOTS: u16 = 32;
/// The maximum number of simultaneous requests for verdicts. The sentinel accepts no more on one connection.
const CALLS_MAX: u16 = 64;
/// How many orders are measured beside ballots, and how many on an idle sentinel.
const SAMPLES: usize = 15;
/// The maximum number of orders beside ballots, including the ignored ones. Together with the orders to the idle
/// sentinel, this stays below the number of REDs that one run may raise.
const TRIES_MAX: usize = 60;
/// The sentinel's log record of a stored verdict.
const VERDICT_RECORD: &str = " judged ";

type Sentinel = client_type!(SentinelClient);

/// The parties that send orders and ballots.
struct SentinelCallers<'a> {
    organism: &'a BenchOrganism,
    organism_options: CommonOptions,
    officer: RedClient,
    node: Sentinel,
    clock: ExactWallClock,
}

struct TimedOrder {
    /// From the order to the HOLD.
    time: Duration,
    /// How many ballots were still waiting when the order was sent.
    waiting: u16,
}

pub(super) async fn rows(common: &CommonOptions) -> Result<Vec<ComparedRow>, Failure> {
    let organism = BenchOrganism::start().await?;
    organism.lower_priority(&LOW_PRIORITY_PROCESSES, LOW_PRIORITY_STEPS)?;
    let organism_options = organism.common(common);
    let mut callers = SentinelCallers {
        officer: red::clients(&organism_options, 1).await?.pop().ok_or_else(|| failed("no officer"))?,
        node: as_node(organism.folder(), &organism_options.client("operator")?)?,
        clock: ExactWallClock::new(),
        organism: &organism,
        organism_options,
    };
    // The first order only opens the connections.
    callers.order_beside_ballots(1).await?;
    let mut idle = Vec::new();
    let mut busy = Vec::new();
    // Ask for one extra verdict, because the order is sent only after the sentinel has answered the first call.
    let mut calls = BALLOTS + 1;
    for _ in 0..TRIES_MAX {
        let TimedOrder { time, waiting } = callers.order_beside_ballots(calls).await?;
        if waiting < BALLOTS {
            // Too few ballots were still waiting, so ignore this order, and ask for more verdicts next time.
            calls = CALLS_MAX.min(calls + BALLOTS - waiting);
            continue;
        }
        busy.push(time);
        idle.push(callers.order_when_idle().await?);
        if busy.len() == SAMPLES {
            note(&format!("the last order followed {calls} calls, of which {waiting} still waited"));
            let measure = format!("officer's order to HOLD beside {BALLOTS} ballots, p50");
            return Ok(vec![row(measure, " ms", ms(median(busy)), ms(median(idle)), "idle", RatioTarget::AtMost(2.0))]);
        }
    }
    let text = format!("{BALLOTS} ballots waited at only {} of {TRIES_MAX} orders", busy.len());
    Err(failed(text).hint("run the benchmark on a quiet machine, in a folder on a real disk"))
}

impl SentinelCallers<'_> {
    async fn order_when_idle(&mut self) -> Result<Duration, Failure> {
        until_witnessed(&self.organism_options).await?;
        let sent = self.clock.now();
        let red = self.officer.raise().await.map_err(failed)?;
        self.time_to_hold(red.0, sent).await
    }

    /// Asks for `calls` verdicts at once, and sends an order when the first verdict arrives.
    async fn order_beside_ballots(&mut self, calls: u16) -> Result<TimedOrder, Failure> {
        let mut agents = append::clients(&self.organism_options, calls).await?;
        let receipts = freeze_receipts(&self.organism_options.client("operator")?, &mut agents).await?;
        until_witnessed(&self.organism_options).await?;
        let ask = |freeze_receipt| {
            let mut node = self.node.clone();
            async move { node.evaluate(v1::EvaluateRequest { freeze_receipt }).await.map(drop).map_err(failed) }
        };
        let mut verdicts: FuturesUnordered<_> = receipts.into_iter().map(ask).collect();
        verdicts.next().await.transpose()?;
        let sent = self.clock.now();
        let (red, answered) = tokio::join!(self.officer.raise(), verdicts.try_collect::<()>());
        answered?;
        let time = self.time_to_hold(red.map_err(failed)?.0, sent).await?;
        for agent in &mut agents {
            agent.finish().await;
        }
        Ok(TimedOrder { time, waiting: judged_after(&self.organism.log("sentinel"), sent) })
    }

    /// Returns the time from `sent` until the actuator has stored the HOLD for the RED with the number `red`.
    async fn time_to_hold(&self, red: u64, sent: Duration) -> Result<Duration, Failure> {
        red::until_complete(&self.organism_options).await?;
        let held = first_times(&self.organism.log("actuator"), HOLD_STORED);
        // One log record of the actuator may cover several REDs, so take the first record at or after this number.
        let (_, held_at) = held.range(red..).next().ok_or_else(|| failed("the actuator's log shows no HOLD"))?;
        Ok(held_at.saturating_sub(sent))
    }
}

/// Lets each agent freeze an intent, and returns the receipts of these freezes. The intents must be new, because the
/// sentinel would repeat an earlier verdict without a sync.
async fn freeze_receipts(client: &Client, agents: &mut [AppendClient]) -> Result<Vec<String>, Failure> {
    let freeze = async |agent: &mut AppendClient| {
        agent.perform().await.map_err(failed)?;
        let intent = agent.frozen().ok_or_else(|| failed("the journal has frozen no intent"))?;
        let at = At::IndexKey(IndexKey::Frozen(intent).to_bytes());
        Ok(client.nodes.receipt_for(at, RequiredSigners::Nodes, client.deadline()).await?)
    };
    futures::future::try_join_all(agents.iter_mut().map(freeze)).await
}

/// A client of the sentinel with the certificate of a node. Only nodes may ask for verdicts.
fn as_node(organism: &Path, client: &Client) -> Result<Sentinel, Failure> {
    let folder = organism.join("nodes/n1");
    let node: serde_json::Value = config::load(&Sources::none().file(folder.join("node.toml")))?;
    let tls: Tls = serde_json::from_value(node["tls"].clone()).map_err(failed)?;
    let tls = Tls {
        certificate: folder.join(&tls.certificate),
        key: folder.join(&tls.key),
        authority: folder.join(&tls.authority),
        ..tls
    };
    let link = Dialer::new(Credentials::load(&tls)?).channel(&client.config().sentinel, client.sentinel()?.peer())?;
    Ok(SentinelClient::with_interceptor(link.channel(), link.interceptor()))
}

/// How many verdicts the sentinel has stored after this time.
fn judged_after(log: &str, time: Duration) -> u16 {
    let later = log::records(log, VERDICT_RECORD).filter(|record| record.time().is_some_and(|at| at > time));
    u16::try_from(later.count()).unwrap_or(u16::MAX)
}

fn failed(why: impl std::fmt::Display) -> Failure {
    Failure::new(ExitCode::Error, format!("cannot measure an order beside ballots: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_only_the_ballots_that_waited_at_the_order() {
        let log = "1970-01-01T00:00:01Z  INFO a: judged intent_id=1\n\
            1970-01-01T00:00:03Z  WARN a: RED raised by a signed order outbox_epoch=1\n\
            1970-01-01T00:00:04Z  INFO a: judged intent_id=2\n";
        assert_eq!(judged_after(log, Duration::from_secs(2)), 1);
    }
}
