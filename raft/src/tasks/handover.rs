//! Gives the lead to another node: before a planned stop, after the leader has left the roster, or when the leader
//! cannot do its work. The last case goes like this:
//!
//! ```text
//!   the leader is not fit ─▶ a follower is fit ─▶ the leader is still not fit ─▶ that follower campaigns
//! ```
//!
//! `redlatch-node` supplies the test of whether a node is fit to do a leader's work. If no
//! follower is fit, the leader stays. So an outage that every node sees causes no election.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use redlatch_base::Ignore;
use redlatch_base::world;
use redlatch_proto::v1;
use redlatch_store::Engine;
use tonic::Status;

use crate::members::membership::CAUGHT_UP_ENTRIES;
use crate::planted::Bug;
use crate::shared::{Raft, SharedNode};

/// How often a leader checks whether it is fit.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// Time limit for a follower to find out whether it is fit.
const FITNESS_DEADLINE: Duration = Duration::from_secs(3);
/// Time limit for the other nodes to elect a new leader, in leases.
const HANDOVER_LEASES: u32 = 3;

/// Hands over whenever this node leads and is not fit, but a follower is. Runs until openraft stops.
pub(crate) async fn when_unfit<E: Engine>(shared: &SharedNode<E>, raft: &Raft<E>) {
    let leads = || raft.metrics().borrow_watched().state == ServerState::Leader;
    while raft.metrics().borrow_watched().running_state.is_ok() {
        world::sleep(PROBE_INTERVAL).await;
        if !leads() || shared.is_fit().await || Bug::UnfitLeaderStays.planted() {
            continue;
        }
        let Some(PossibleSuccessor { node: successor, is_fit }) = best_follower(shared, raft).await else { continue };
        if !is_fit {
            continue;
        }
        // Probe this node again. An outage of all nodes may have ended between its first probe and the follower's.
        if !shared.is_fit().await && leads() {
            tracing::warn!(successor, "this leader cannot do its work: handing over");
            hand_over(shared, raft, successor).await;
        }
    }
}

/// Gives the lead to a voter before this node stops. So the other nodes need not wait for an election timeout.
pub(crate) async fn before_stop<E: Engine>(shared: &SharedNode<E>, raft: &Raft<E>) {
    let handing_over = async {
        if let Some(PossibleSuccessor { node: successor, .. }) = best_follower(shared, raft).await {
            tracing::info!(successor, "this leader stops: handing over");
            hand_over(shared, raft, successor).await;
        }
    };
    // Limit the wait, because all nodes may be stopping, and then no successor wins.
    world::timeout(HANDOVER_LEASES * shared.lease(), handing_over).await.ignore("the caller goes on after the timeout");
}

/// The other nodes that have nearly the whole log. Empty unless this node leads.
pub(crate) fn caught_up<E: Engine>(shared: &SharedNode<E>, raft: &Raft<E>) -> impl Iterator<Item = u64> + use<E> {
    let metrics = raft.metrics().borrow_watched().clone();
    let last = metrics.last_log_index.unwrap_or_default();
    let own_id = shared.own_id;
    let log_ends = metrics.replication.into_iter().flatten();
    log_ends.filter_map(move |(peer, log_end)| {
        (peer != own_id && log_end?.index + CAUGHT_UP_ENTRIES >= last).then_some(peer)
    })
}

struct PossibleSuccessor {
    node: u64,
    is_fit: bool,
}

/// Returns a voter that has caught up and answers. A fit voter is preferred.
async fn best_follower<E: Engine>(shared: &SharedNode<E>, raft: &Raft<E>) -> Option<PossibleSuccessor> {
    let voters = shared.seats().voters;
    let mut calls = FuturesUnordered::new();
    for peer in caught_up(shared, raft).filter(|it| voters.contains(it)) {
        calls.push(async move { (peer, ask_fitness(shared, peer).await) });
    }
    let mut unfit = None;
    while let Some((peer, answer)) = calls.next().await {
        match answer {
            Ok(true) => return Some(PossibleSuccessor { node: peer, is_fit: true }),
            Ok(false) => unfit = Some(PossibleSuccessor { node: peer, is_fit: false }),
            Err(_) => {}
        }
    }
    unfit
}

async fn ask_fitness<E: Engine>(shared: &SharedNode<E>, peer: u64) -> Result<bool, Status> {
    let connections = &shared.connections;
    let sender = shared.own_id;
    let mut client = connections.control(peer)?;
    let message = v1::FitnessRequest { sender };
    let answer =
        connections.call(peer, FITNESS_DEADLINE, message, |request| async move { client.fitness(request).await });
    Ok(answer.await?.is_fit)
}

/// Gives the lead to the remaining voter with the longest log, because this node has left the roster.
pub(crate) async fn after_removal<E: Engine>(shared: &SharedNode<E>, raft: &Raft<E>) {
    let log_ends = raft.metrics().borrow_watched().replication.clone().unwrap_or_default();
    let voters = shared.seats().voters;
    let remaining = raft.voter_ids().filter(|it| voters.contains(it));
    if let Some(successor) = remaining.max_by_key(|it| log_ends.get(it)) {
        hand_over(shared, raft, successor).await;
    }
}

/// Transfers the lead, and waits until another node has it. After the time limit this node may
/// campaign again.
async fn hand_over<E: Engine>(shared: &SharedNode<E>, raft: &Raft<E>, successor: u64) {
    let _guard = HandoverGuard::new(&shared.is_handing_over);
    if raft.trigger().transfer_leader(successor).await.is_ok() {
        let mut metrics = raft.metrics();
        let replaced = metrics.wait_until(|now| now.current_leader.is_some_and(|leader| leader != shared.own_id));
        world::timeout(HANDOVER_LEASES * shared.lease(), replaced).await.ignore("the caller goes on after the timeout");
    }
}

/// Keeps the node from writing and campaigning until the guard is dropped.
///
/// A guard is needed because a handover can be cancelled. For example, the proposer runs `after_removal` as a step of
/// the membership, and drops that future when the term ends.
struct HandoverGuard<'a>(&'a AtomicBool);

impl<'a> HandoverGuard<'a> {
    fn new(flag: &'a AtomicBool) -> HandoverGuard<'a> {
        flag.store(true, Ordering::Relaxed);
        HandoverGuard(flag)
    }
}

impl Drop for HandoverGuard<'_> {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}
