//! Finds and makes one step of openraft's membership towards the roster.
//!
//! [`MembershipView::next`] decides which step is next, from the current membership. So any leader
//! can continue after an interrupted step.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::{ChangeMembers, EmptyNode};
use redlatch_link::world;
use redlatch_types::NodeId;

use crate::engine::Engine;
use crate::log::config::Raft;
use crate::members::membership::{CAUGHT_UP_ENTRIES, MembershipView, Step};
use crate::shared::Shared;
use crate::tasks::handover::hand_over;

/// Pause after openraft has refused a step, so that the proposer does not retry in a tight loop.
const MEMBERSHIP_RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The next step.
pub(super) fn next_step<E: Engine>(shared: &Shared<E>, raft: &Raft) -> Step {
    let metrics = raft.metrics().borrow().clone();
    let membership = metrics.membership_config.membership();
    let last = metrics.last_log_index.unwrap_or_default();
    let replication = metrics.replication.iter().flatten();
    let is_near_end = |at: u64| at.saturating_add(CAUGHT_UP_ENTRIES) >= last;
    let log_ends: BTreeMap<u64, u64> = replication.filter_map(|(node, at)| Some((*node, at.as_ref()?.index))).collect();
    let nodes_with = |log_end: &dyn Fn(u64) -> bool| -> BTreeSet<u64> {
        let nodes = log_ends.iter().filter(|(_, at)| log_end(**at));
        nodes.map(|(node, _)| *node).collect()
    };
    let seats = shared.seats();
    // A node can be promoted again before it has left the membership. It then stays a voter. Its
    // vote is above this leader's term (see `rejoin::floor`), so it refuses this leader. The leader
    // of the next term remembers no log of it.
    let remains_voter = |node| seats.voters.contains(&node) && membership.voter_ids().any(|it| it == node);
    let rejoined_nodes =
        shared.rejoined_nodes.retain(|node| membership.get_node(&node).is_some() && !remains_voter(node));
    MembershipView {
        own_id: shared.own_id,
        seats: &seats,
        membership,
        caught_up: &nodes_with(&is_near_end),
        fully_caught_up: &nodes_with(&|at| at >= last),
        rejoined_nodes: &rejoined_nodes,
    }
    .next()
}

/// Makes a step and waits until openraft has committed it. For a joint step these are two entries.
pub(super) async fn make_step<E: Engine>(shared: Arc<Shared<E>>, raft: Raft, step: Step) {
    let only = |node: NodeId| BTreeSet::from([node.0]);
    let change = match step {
        Step::Followed | Step::Await(_) => return,
        Step::HandOver => return hand_over(&shared, &raft, None).await,
        Step::Close => ChangeMembers::AddVoterIds(BTreeSet::new()),
        Step::Drop(node) => ChangeMembers::RemoveNodes(only(node)),
        Step::AddLearner(node) => ChangeMembers::AddNodes(BTreeMap::from([(node.0, EmptyNode {})])),
        Step::Promote(node) => ChangeMembers::AddVoterIds(only(node)),
        Step::Retire(node) => ChangeMembers::RemoveVoters(only(node)),
    };
    // A node that stops voting leaves the membership at once. If it comes back, it starts as a new
    // learner.
    if let Err(error) = raft.change_membership(change, false).await {
        tracing::warn!(%step, %error, "openraft refused a membership step; it is retried");
        world::sleep(MEMBERSHIP_RETRY_PAUSE).await;
    }
}
