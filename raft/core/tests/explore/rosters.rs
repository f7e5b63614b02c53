//! Explores changes of the nodes, in every order with crashes, restarts and the end of a new node's catch-up.
//!
//! Time passes between a proposal and its effect, so the moment of the check matters.

use std::collections::BTreeSet;

use redlatch_journal::majority;
use redlatch_types::NodeId;
use stateright::{Checker, Model, Property};

const FOUNDERS: u64 = 3;
const NODES: u64 = 6;

/// When [`majority::check`] is applied.
#[derive(Clone, Copy, PartialEq)]
enum Moment {
    Proposal,
    Effect,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Cluster {
    voters: BTreeSet<NodeId>,
    down: BTreeSet<NodeId>,
    with_history: BTreeSet<NodeId>,
    /// The node whose promotion or removal persons have approved.
    proposed: Option<NodeId>,
    /// Whether the last change has left less than a running majority with the history.
    is_hurt: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    CrashOrRestart(NodeId),
    CatchUp(NodeId),
    Propose(NodeId),
    TakeEffect,
}

impl Cluster {
    fn whole(&self) -> BTreeSet<NodeId> {
        &self.with_history - &self.down
    }

    fn voters_after(&self, node: NodeId) -> BTreeSet<NodeId> {
        &self.voters ^ &BTreeSet::from([node])
    }
}

impl Model for Moment {
    type State = Cluster;
    type Action = Step;

    fn init_states(&self) -> Vec<Cluster> {
        let founders = BTreeSet::from_iter((1..=FOUNDERS).map(NodeId));
        vec![Cluster { voters: founders.clone(), with_history: founders, ..Cluster::default() }]
    }

    fn actions(&self, _: &Cluster, steps: &mut Vec<Step>) {
        let nodes = (1..=NODES).map(NodeId);
        steps.extend(nodes.flat_map(|it| [Step::CrashOrRestart(it), Step::CatchUp(it), Step::Propose(it)]));
        steps.push(Step::TakeEffect);
    }

    fn next_state(&self, cluster: &Cluster, step: Step) -> Option<Cluster> {
        let mut next = Cluster { is_hurt: false, ..cluster.clone() };
        let is_allowed =
            |moment, node| *self != moment || majority::check(&cluster.voters_after(node), &cluster.whole()).is_ok();
        match step {
            Step::CrashOrRestart(node) => next.down = &cluster.down ^ &BTreeSet::from([node]),
            Step::CatchUp(node) if !cluster.whole().is_disjoint(&cluster.voters) => next.with_history.extend([node]),
            Step::Propose(node) if cluster.proposed.is_none() && is_allowed(Moment::Proposal, node) => {
                next.proposed = Some(node);
            }
            Step::TakeEffect => {
                next.voters = cluster.voters_after(next.proposed.take().filter(|it| is_allowed(Moment::Effect, *it))?);
                next.is_hurt = 2 * next.voters.intersection(&cluster.whole()).count() <= next.voters.len();
            }
            Step::CatchUp(_) | Step::Propose(_) => return None,
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Moment>> {
        vec![
            Property::always("no change hurts", |_, it: &Cluster| !it.is_hurt),
            Property::always("a majority has the history", |_, it: &Cluster| {
                2 * it.voters.intersection(&it.with_history).count() > it.voters.len()
            }),
            Property::sometimes("every founder is replaced", |_, it: &Cluster| {
                it.voters == BTreeSet::from_iter((FOUNDERS + 1..=NODES).map(NodeId))
            }),
        ]
    }
}

#[test]
fn no_order_of_changes_and_crashes_leaves_the_journal_without_a_majority() {
    Moment::Effect.checker().spawn_bfs().join().assert_properties();
}

#[test]
fn a_check_at_the_proposal_would_not_be_enough() {
    Moment::Proposal.checker().spawn_bfs().join().assert_any_discovery("no change hurts");
}
