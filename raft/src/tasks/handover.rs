//! Gives the lead to another node.
//!
//! ```text
//!   the leader is not fit ─▶ a follower is fit ─▶ the leader is still not fit ─▶ silence ─▶ that follower campaigns
//! ```
//!
//! A node is *fit* if it could do a leader's work. The owner of the node says what that needs. If no
//! follower is fit, the leader stays. So an outage that every node sees causes no election.
//!
//! openraft cannot transfer the lead. The leader sends nothing instead, and the followers' leases
//! end. The chosen follower campaigns then, before the random wait of the others is over.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use openraft::{EmptyNode, RaftMetrics, ServerState};
use redlatch_link::world;
use redlatch_proto::v1;
use tonic::Status;

use crate::engine::Engine;
use crate::log::config::Raft;
use crate::members::membership::CAUGHT_UP_ENTRIES;
use crate::planted::Bug;
use crate::shared::Shared;

/// How often a leader checks whether it is fit.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// Time limit for a follower to find out whether it is fit.
const FITNESS_DEADLINE: Duration = Duration::from_secs(3);
/// Time limit for the other nodes to elect a new leader.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(5);

/// Hands over whenever this node leads and only another one is fit. Runs until openraft stops.
pub(crate) async fn when_unfit<E: Engine>(shared: &Shared<E>, raft: &Raft) {
    let leads = || raft.metrics().borrow().state == ServerState::Leader;
    while raft.metrics().borrow().running_state.is_ok() {
        world::sleep(PROBE_INTERVAL).await;
        if !leads() || shared.is_fit().await || Bug::UnfitLeaderStays.planted() {
            continue;
        }
        let Some((successor, true)) = best_follower(shared, raft).await else {
            continue;
        };
        // An outage may have ended between the two probes.
        if !shared.is_fit().await && leads() {
            tracing::warn!(successor, "this leader cannot do its work: handing over");
            hand_over(shared, raft, Some(successor)).await;
        }
    }
}

/// Gives the lead to a voter before this node stops. The others need not wait until they miss it.
pub(crate) async fn before_stop<E: Engine>(shared: &Shared<E>, raft: &Raft) {
    let handing_over = async {
        if let Some((successor, _)) = best_follower(shared, raft).await {
            tracing::info!(successor, "this leader stops: handing over");
            hand_over(shared, raft, Some(successor)).await;
        }
    };
    // All nodes may be stopping, and then no successor wins.
    let _ = world::timeout(3 * shared.lease(), handing_over).await;
}

/// The other nodes that have nearly the whole log. Empty unless this node leads.
pub(crate) fn caught_up<E: Engine>(shared: &Shared<E>, raft: &Raft) -> impl Iterator<Item = u64> + use<E> {
    let metrics = raft.metrics().borrow().clone();
    let (last, own_id) = (metrics.last_log_index.unwrap_or_default(), shared.own_id);
    let log_ends = metrics.replication.into_iter().flatten();
    log_ends.filter_map(move |(peer, log_end)| {
        (peer != own_id && log_end?.index + CAUGHT_UP_ENTRIES >= last).then_some(peer)
    })
}

/// A voter that has caught up and answers, and whether it is fit. A fit one is preferred.
async fn best_follower<E: Engine>(shared: &Shared<E>, raft: &Raft) -> Option<(u64, bool)> {
    let voters = shared.seats().voters;
    let mut calls = FuturesUnordered::new();
    for peer in caught_up(shared, raft).filter(|it| voters.contains(it)) {
        calls.push(async move { (peer, ask_fitness(shared, peer).await) });
    }
    let mut unfit = None;
    while let Some((peer, answer)) = calls.next().await {
        match answer {
            Ok(true) => return Some((peer, true)),
            Ok(false) => unfit = Some((peer, false)),
            Err(_) => {}
        }
    }
    unfit
}

async fn ask_fitness<E: Engine>(shared: &Shared<E>, peer: u64) -> Result<bool, Status> {
    let (links, sender) = (&shared.links, shared.own_id);
    let mut client = links.control(peer)?;
    let message = v1::FitnessRequest { sender };
    let answer = links.call(FITNESS_DEADLINE, message, |request| async move { client.fitness(request).await });
    Ok(answer.await?.is_fit)
}

/// Sends nothing until another node leads, or until the time limit. Without a successor, any node
/// may win.
pub(crate) async fn hand_over<E: Engine>(shared: &Shared<E>, raft: &Raft, successor: Option<u64>) {
    let _silence = SilenceGuard::new(&shared.is_handing_over);
    if let Some(successor) = successor
        && let Err(status) = ask_to_take_over(shared, successor).await
    {
        tracing::warn!(successor, %status, "the successor does not take over");
        return;
    }
    let has_lost = |it: &RaftMetrics<u64, EmptyNode>| it.state != ServerState::Leader;
    let mut metrics = raft.metrics();
    let lost = metrics.wait_for(has_lost);
    // If no other node leads by then, this leader continues and tries again later.
    let _ = world::timeout(HANDOVER_TIMEOUT, lost).await;
}

async fn ask_to_take_over<E: Engine>(shared: &Shared<E>, peer: u64) -> Result<(), Status> {
    // The last appends must arrive first. A later one would cancel the successor's campaign.
    world::sleep(Duration::from_millis(shared.timing.heartbeat_ms / 2)).await;
    let (links, sender) = (&shared.links, shared.own_id);
    let mut client = links.control(peer)?;
    let message = v1::TakeOverRequest { sender };
    let answer = links.call(shared.lease(), message, |request| async move { client.take_over(request).await });
    answer.await.map(drop)
}

/// Keeps the leader silent until it is dropped. A step of the membership is dropped when its term
/// ends.
struct SilenceGuard<'a>(&'a AtomicBool);

impl<'a> SilenceGuard<'a> {
    fn new(flag: &'a AtomicBool) -> SilenceGuard<'a> {
        flag.store(true, Ordering::Relaxed);
        SilenceGuard(flag)
    }
}

impl Drop for SilenceGuard<'_> {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}
