//! Decides which membership entries may reach openraft, and which one a leader writes next. Pure.
//!
//! The roster is the list of nodes in the journal's state. Signed commands change it. openraft's
//! own membership then follows the roster, one node at a time:
//!
//! ```text
//!   roster event applied ─▶ next ─▶ add learner ─▶ caught up ─▶ joint ─▶ uniform ─▶ … ─▶ equal
//! ```
//!
//! A voter is added or removed by Raft's joint consensus: one entry begins the joint step, and another ends it.
//!
//! A follower checks each membership entry of the leader against its own applied roster. The entry
//! must leave the voters unchanged, begin a joint step towards the roster, or end the joint step in
//! progress. Otherwise the follower accepts only the entries before it, and answers with a partial
//! success. If the follower was only behind, it accepts the leader's retry once it has applied the change of the
//! roster.
//!
//! Applied entries are not checked again. Until the genesis is applied, the roster of the genesis file is used.

use std::collections::BTreeSet;
use std::fmt;

use openraft::EntryPayload;
use redlatch_types::NodeId;

use crate::log::config::{Entry, Membership};

/// A node has caught up if it lacks at most this many entries. It can write that many in a moment.
pub(crate) const CAUGHT_UP_ENTRIES: u64 = 64;

/// The nodes of a roster, divided into voters and learners.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Seats {
    /// Nodes that vote.
    pub voters: BTreeSet<u64>,
    /// Nodes that only receive the journal.
    pub learners: BTreeSet<u64>,
}

impl Seats {
    /// The seats of a roster.
    #[must_use]
    pub fn of(roster: &redlatch_types::records::Roster) -> Seats {
        let voters: BTreeSet<u64> = roster.voters().map(|node| node.node_id.0).collect();
        let all = roster.nodes.iter().map(|node| node.node_id.0);
        Seats { learners: all.filter(|node| !voters.contains(node)).collect(), voters }
    }

    /// All nodes of the roster.
    #[must_use]
    pub fn all(&self) -> BTreeSet<u64> {
        self.voters.union(&self.learners).copied().collect()
    }

    /// Number of voters in a majority.
    #[must_use]
    pub fn majority(&self) -> usize {
        self.voters.len() / 2 + 1
    }

    /// Whether the membership `next` may follow `now` while this roster is applied.
    #[must_use]
    pub fn permits(&self, now: &Membership, next: &Membership) -> bool {
        let allowed_nodes = self.all().union(&nodes(now)).copied().collect();
        let are_voters_allowed = match (now.get_joint_config().as_slice(), next.get_joint_config().as_slice()) {
            // The first entry of a log.
            ([], [first]) => *first == self.voters,
            // Only learners change.
            ([current], [next]) => current == next,
            // The start of a joint step.
            ([current], [before, after]) => current == before && self.is_step(before, after),
            // The end of a joint step.
            ([_, after], [next]) => after == next,
            _ => false,
        };
        are_voters_allowed && nodes(next).is_subset(&allowed_nodes)
    }

    /// Whether the voters `after` differ from those `before` in exactly one node, and the roster asks for that change.
    fn is_step(&self, before: &BTreeSet<u64>, after: &BTreeSet<u64>) -> bool {
        let mut changed = before.symmetric_difference(after);
        match (changed.next(), changed.next()) {
            (Some(node), None) => self.voters.contains(node) == after.contains(node),
            _ => false,
        }
    }

    /// Whether `membership` equals this roster, with no step in progress. A snapshot needs this. A learner of the
    /// roster may be missing in `membership`, because learners count for no majority.
    #[must_use]
    pub fn equals(&self, membership: &Membership) -> bool {
        let voters = membership.get_joint_config().as_slice();
        voters == [self.voters.clone()] && nodes(membership).is_subset(&self.all())
    }

    /// Returns how many of `entries` come before the first membership that this roster forbids. `now` is the membership
    /// before `entries`, and `applied` is the index of the last applied entry.
    #[must_use]
    pub fn accepted_count(&self, now: &Membership, applied: Option<u64>, entries: &[Entry]) -> usize {
        let mut now = now;
        for (accepted, entry) in entries.iter().enumerate() {
            let EntryPayload::Membership(next) = &entry.payload else {
                continue;
            };
            if Some(entry.log_id.index) <= applied {
                continue;
            }
            if !self.permits(now, next) {
                return accepted;
            }
            now = next;
        }
        entries.len()
    }
}

/// Whether `node` is in every set of voters of `membership`, and so counts for every majority. This is not yet so
/// during the joint step that promotes the node, because the old voters need a majority without it.
pub(crate) fn is_in_every_majority(membership: &Membership, node: u64) -> bool {
    let mut voter_sets = membership.get_joint_config().iter();
    voter_sets.all(|voters| voters.contains(&node))
}

fn nodes(membership: &Membership) -> BTreeSet<u64> {
    membership.nodes().map(|(node, _)| *node).collect()
}

/// The next step of openraft's membership towards the roster, or what that step waits for. The
/// leader makes the step, also if an earlier leader began it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MembershipStep {
    /// The membership equals the roster.
    #[default]
    MatchesRoster,
    /// A joint step is in progress and must end.
    EndJointStep,
    /// The node has left the roster, or has rejoined with another disk. openraft must forget its
    /// log.
    DropLearner(NodeId),
    /// The node is in the roster and not in the membership yet.
    AddLearner(NodeId),
    /// The node becomes a voter once it has caught up.
    AwaitCatchUp(NodeId),
    /// The node has caught up and becomes a voter.
    Promote(NodeId),
    /// The node stops voting.
    Retire(NodeId),
    /// This leader has left the roster, so another node must lead.
    HandOver,
}

impl MembershipStep {
    /// Returns the membership that this step writes after `now`. It is computed here, because openraft would change a
    /// single voter without a joint step, and [`Seats::permits`] refuses that.
    pub(crate) fn membership_after(self, now: &Membership) -> Membership {
        let mut voter_sets = now.get_joint_config().clone();
        let mut learners = BTreeSet::from_iter(now.non_write_voter_ids());
        let voters = voter_sets.last().cloned().unwrap_or_default();
        match self {
            MembershipStep::MatchesRoster | MembershipStep::AwaitCatchUp(_) | MembershipStep::HandOver => {}
            // A node that stops voting leaves the membership. If it comes back, it is a new learner.
            MembershipStep::EndJointStep => voter_sets = vec![voters],
            MembershipStep::DropLearner(node) => _ = learners.remove(&node.0),
            MembershipStep::AddLearner(node) => _ = learners.insert(node.0),
            // The symmetric difference adds a promoted node, and removes a retired one.
            MembershipStep::Promote(node) | MembershipStep::Retire(node) => {
                voter_sets.push(&voters ^ &BTreeSet::from([node.0]))
            }
        }
        Membership::new_with_defaults(voter_sets, learners)
    }
}

impl fmt::Display for MembershipStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MembershipStep::MatchesRoster => f.write_str("the membership is the roster"),
            MembershipStep::EndJointStep => f.write_str("the joint step must end"),
            MembershipStep::DropLearner(node) => write!(f, "node {node} leaves the membership"),
            MembershipStep::AddLearner(node) => write!(f, "node {node} joins as a learner"),
            MembershipStep::AwaitCatchUp(node) => write!(f, "node {node} must catch up before it becomes a voter"),
            MembershipStep::Promote(node) => write!(f, "node {node} becomes a voter"),
            MembershipStep::Retire(node) => write!(f, "node {node} stops voting"),
            MembershipStep::HandOver => f.write_str("this leader has left the roster, so another node must lead"),
        }
    }
}

/// What a leader knows when it looks for the next step.
#[derive(Debug)]
pub struct MembershipView<'a> {
    /// The leader.
    pub own_id: u64,
    /// The applied roster.
    pub seats: &'a Seats,
    /// The membership in effect.
    pub membership: &'a Membership,
    /// Nodes that have nearly the whole log.
    pub caught_up: &'a BTreeSet<u64>,
    /// Nodes that have the whole log.
    pub fully_caught_up: &'a BTreeSet<u64>,
    /// Nodes that rejoined with a new disk, while this leader remembers the log of the old one.
    pub rejoined_nodes: &'a BTreeSet<u64>,
}

impl MembershipView<'_> {
    /// Returns the next step.
    ///
    /// A leader that has left the roster hands over first, as soon as a remaining voter has the whole log. Nodes that
    /// join or restart accept nothing from such a leader, so its steps might never commit.
    ///
    /// Otherwise an open joint step is ended. Then learners are dropped and added, because that affects no majority.
    /// Then a new voter that has caught up is promoted. Last, a voter that leaves is retired, but a replaced voter
    /// stays until its replacement has caught up.
    #[must_use]
    pub fn next(&self) -> MembershipStep {
        let roster_nodes = self.seats.all();
        let mut remaining_voters = self.membership.voter_ids().filter(|it| self.seats.voters.contains(it));
        if !roster_nodes.contains(&self.own_id) && remaining_voters.any(|it| self.fully_caught_up.contains(&it)) {
            return MembershipStep::HandOver;
        }
        let voters = match self.membership.get_joint_config().as_slice() {
            [voters] => voters,
            // Before the first entry there is nothing to change.
            [] => return MembershipStep::MatchesRoster,
            _ => return MembershipStep::EndJointStep,
        };
        let member_nodes = nodes(self.membership);
        let learners = || member_nodes.difference(voters);
        if let Some(node) = learners().find(|node| !roster_nodes.contains(node) || self.rejoined_nodes.contains(node)) {
            return MembershipStep::DropLearner(NodeId(*node));
        }
        if let Some(node) = roster_nodes.difference(&member_nodes).next() {
            return MembershipStep::AddLearner(NodeId(*node));
        }
        let mut joining = self.seats.voters.difference(voters);
        let first_joining = joining.clone().next();
        if let Some(node) = joining.find(|node| self.caught_up.contains(node)) {
            return MembershipStep::Promote(NodeId(*node));
        }
        let leaving = voters.difference(&self.seats.voters).next();
        // While a new voter catches up, do not let the number of voters fall below that of the roster.
        let awaits_replacement = first_joining.is_some() && voters.len() <= self.seats.voters.len();
        match (leaving, first_joining) {
            (Some(node), _) if !awaits_replacement => MembershipStep::Retire(NodeId(*node)),
            (_, Some(node)) => MembershipStep::AwaitCatchUp(NodeId(*node)),
            _ => MembershipStep::MatchesRoster,
        }
    }
}

#[cfg(test)]
mod tests;
