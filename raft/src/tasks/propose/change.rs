//! Finds and makes one step of openraft's membership towards the roster. The leader's proposer calls this between two
//! batches.
//!
//! [`MembershipView::next`] decides which step is next, from the current membership. So any leader
//! can continue after an interrupted step.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::{EntryPayload, Precondition};
use redlatch_base::world;
use redlatch_store::Engine;

use crate::members::membership::{CAUGHT_UP_ENTRIES, MembershipStep, MembershipView};
use crate::shared::{Raft, SharedNode};
use crate::tasks::handover;

/// Pause after openraft has refused a step, so that the proposer does not retry in a tight loop.
const MEMBERSHIP_RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Returns the next step, from the applied roster and from how much of the log each follower has.
pub(super) fn next_step<E: Engine>(shared: &SharedNode<E>, raft: &Raft<E>) -> MembershipStep {
    let metrics = raft.metrics().borrow_watched().clone();
    let membership = metrics.membership_config.membership();
    let last_index = metrics.last_log_index.unwrap_or_default();
    let replication = metrics.replication.iter().flatten();
    let is_near_end = |log_end: u64| log_end.saturating_add(CAUGHT_UP_ENTRIES) >= last_index;
    let log_ends: BTreeMap<u64, u64> =
        replication.filter_map(|(node, log_end)| Some((*node, log_end.as_ref()?.index))).collect();
    let nodes_with = |is_far_enough: &dyn Fn(u64) -> bool| -> BTreeSet<u64> {
        let nodes = log_ends.iter().filter(|(_, log_end)| is_far_enough(**log_end));
        nodes.map(|(node, _)| *node).collect()
    };
    let seats = shared.seats();
    // A node that has rejoined with a new disk must leave the membership once, so that openraft forgets its old log.
    // But the roster can promote it again before it has left, and then it stays a voter. That is safe: its vote is
    // above this leader's term (see `peer::floor`), so it refuses this leader. And the leader of the next term does not
    // remember its old log.
    let remains_voter = |node| seats.voters.contains(&node) && membership.voter_ids().any(|it| it == node);
    let rejoined_nodes =
        shared.rejoined_nodes.retain(|node| membership.get_node(&node).is_some() && !remains_voter(node));
    MembershipView {
        own_id: shared.own_id,
        seats: &seats,
        membership,
        caught_up: &nodes_with(&is_near_end),
        fully_caught_up: &nodes_with(&|log_end| log_end >= last_index),
        rejoined_nodes: &rejoined_nodes,
    }
    .next()
}

/// Makes a step and waits until openraft has applied it.
pub(super) async fn make_step<E: Engine>(shared: Arc<SharedNode<E>>, raft: Raft<E>, step: MembershipStep) {
    if step == MembershipStep::HandOver {
        return handover::after_removal(&shared, &raft).await;
    }
    let current = Arc::clone(&raft.metrics().borrow_watched().membership_config);
    let unchanged = Precondition::LastMembershipLogId { last_membership_log_id: *current.log_id() };
    let next = step.membership_after(current.membership());
    if let Err(error) = raft.append_membership(next, EntryPayload::Blank, [unchanged]).await {
        tracing::warn!(%step, %error, "openraft refused a membership step; it is retried");
        world::sleep(MEMBERSHIP_RETRY_PAUSE).await;
    }
}
