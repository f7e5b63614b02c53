//! Asks a majority before a campaign (Ongaro's thesis, §9.6). openraft 0.9 does not.
//!
//! A campaign raises the term, and the higher term deposes the leader. So a follower that was cut
//! off would depose a healthy leader when it returns. The question changes nothing on any node, and
//! a yes is no promise: the election itself checks everything again.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use openraft::ServerState;
use redlatch_proto::v1;
use tonic::{Code, Status};

use crate::engine::Engine;
use crate::log::config::{LogId, Membership, Raft};
use crate::peer::wire;
use crate::planted::Bug;
use crate::shared::Shared;

/// Whether a majority would vote for this node now.
pub(crate) async fn would_win<E: Engine>(shared: &Shared<E>) -> bool {
    let membership = shared.membership();
    let peers = membership.voter_ids().filter(|it| *it != shared.own_id);
    let mut calls: FuturesUnordered<_> = peers.map(|peer| async move { (peer, ask(shared, peer).await) }).collect();
    let mut granted = BTreeSet::from([shared.own_id]);
    while !is_majority(&membership, &granted) && !Bug::CampaignsUnasked.planted() {
        match calls.next().await {
            None => return false,
            Some((peer, answer)) => granted.extend(is_yes(answer).then_some(peer)),
        }
    }
    true
}

/// Whether this node would vote now for a candidate whose log ends at `last_log_id`.
pub(crate) fn would_vote<E: Engine>(shared: &Shared<E>, raft: &Raft, last_log_id: Option<LogId>) -> bool {
    let (metrics, lease) = (raft.metrics().borrow().clone(), shared.lease());
    let has_leader = match metrics.state {
        // A leader without a majority may be the only node that the candidate reaches.
        ServerState::Leader => {
            let age = metrics.millis_since_quorum_ack.map(Duration::from_millis);
            age.is_some_and(|age| age < lease)
        }
        _ => shared.last_contact.hears_leader(lease),
    };
    let has_whole_log = last_log_id >= shared.log_store.durable().last;
    !has_leader && (has_whole_log || Bug::ShortLogElected.planted())
}

/// During a joint step, a candidate needs majorities of both sets of voters.
fn is_majority(membership: &Membership, nodes: &BTreeSet<u64>) -> bool {
    let mut voter_sets = membership.get_joint_config().iter();
    voter_sets.all(|voters| voters.intersection(nodes).count() > voters.len() / 2)
}

/// An older build does not know the question. It must not prevent an election during an upgrade.
fn is_yes(answer: Result<bool, Status>) -> bool {
    answer.unwrap_or_else(|status| status.code() == Code::Unimplemented)
}

async fn ask<E: Engine>(shared: &Shared<E>, peer: u64) -> Result<bool, Status> {
    let links = &shared.links;
    let mut client = links.control(peer)?;
    let last = shared.log_store.durable().last;
    let message = v1::PreVoteRequest { sender: shared.own_id, last_log_id: last.as_ref().map(wire::log_id_out) };
    let answer = links.call(shared.lease(), message, |request| async move { client.pre_vote(request).await });
    Ok(answer.await?.granted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_joint_step_needs_majorities_of_both_sets() {
        let sets = vec![BTreeSet::from([1, 3]), BTreeSet::from([1, 2, 3])];
        let joint = Membership::new(sets, BTreeSet::new());
        assert!(is_majority(&joint, &[1, 3].into()));
        assert!(!is_majority(&joint, &[2, 3].into()));
    }

    #[test]
    fn an_older_build_counts_as_a_yes_and_silence_as_a_no() {
        assert!(is_yes(Err(Status::unimplemented(""))) && is_yes(Ok(true)));
        assert!(!is_yes(Err(Status::deadline_exceeded(""))) && !is_yes(Ok(false)));
    }
}
