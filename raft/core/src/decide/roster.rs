//! Computes the roster that follows the one in force, and checks that it is valid. The checks of a proposal, its
//! activation and the acts of the root use this file.
//!
//! A `RosterPayload` changes at most one node, so that the majorities before and after the change overlap. While a new
//! node has steps of its join left, its `joining` is set, and may name the node that it replaces.

use std::collections::BTreeSet;

use redlatch_types::limits::{NODES_MAX, VERIFIER_SEATS, VOTERS_MAX, VOTERS_MIN};
use redlatch_types::records::{Constitution, NodeJoining, NodeSeat, Roster, RosterNode, RosterPayload, RosterVerifier};
use redlatch_types::sign::check_key;
use redlatch_types::{NodeId, PublicKey};

use super::requirements;
use crate::authority::Governance;

/// The roster after `change`. `None` if the change is not allowed.
pub(super) fn after(governance: &Governance, change: &RosterPayload) -> Option<Roster> {
    let roster = &governance.roster;
    let mut next = roster.clone();
    next.roster_epoch = roster.roster_epoch.next();
    match change {
        RosterPayload::Join(node) => {
            let can_join = node.seat == NodeSeat::Learner
                && roster.nodes.len() < NODES_MAX
                && node_is_new(governance, node)
                && node.joining.is_none_or(|it| can_complete(roster, it));
            if !can_join {
                return None;
            }
            next.nodes.push(node.clone());
            next.nodes.sort_by_key(|n| n.node_id);
        }
        RosterPayload::Promote(id) => {
            let node = next.nodes.iter_mut().find(|n| n.node_id == *id)?;
            let can_be_promoted = node.seat == NodeSeat::Learner && roster.voters().count() < VOTERS_MAX;
            if !can_be_promoted {
                return None;
            }
            node.seat = NodeSeat::Voter;
            // The join is complete, unless the node must still replace another one.
            node.joining.take_if(|it| it.replaces.is_none());
        }
        RosterPayload::Remove(id) => {
            let node = roster.node(*id)?;
            let can_leave = node.seat == NodeSeat::Learner || roster.voters().count() > VOTERS_MIN;
            if !can_leave {
                return None;
            }
            next.nodes.retain(|n| n.node_id != *id);
            next.nodes.iter_mut().for_each(|node| forget_replaced(node, *id));
        }
        RosterPayload::Builds(builds) => {
            if !builds.is_valid() || *builds == roster.builds {
                return None;
            }
            next.builds = builds.clone();
        }
        RosterPayload::Readmit { node_id: id, admission } => {
            let node = next.nodes.iter_mut().find(|n| n.node_id == *id)?;
            // Refuse an unchanged admission. Readers of the journal would mistake a new roster with identical nodes for
            // a change of the verifiers.
            if node.admission.as_ref() == Some(admission) {
                return None;
            }
            node.admission = Some(admission.clone());
        }
    }
    Some(next)
}

/// Whether a new node could become a voter, and the node that it replaces exists.
fn can_complete(roster: &Roster, joining: NodeJoining) -> bool {
    roster.voters().count() < VOTERS_MAX && joining.replaces.is_none_or(|id| roster.node(id).is_some())
}

/// Updates the join of `node` if it was to replace the node `removed`. A learner then only awaits its promotion, and
/// the join of a voter is complete.
fn forget_replaced(node: &mut RosterNode, removed: NodeId) {
    if node.joining.is_some_and(|it| it.replaces == Some(removed)) {
        let promotion = NodeJoining { replaces: None };
        node.joining = (node.seat == NodeSeat::Learner).then_some(promotion);
    }
}

/// The roster in which `node` is a learner because it lost its disk. `None` if fewer than two
/// voters would remain.
pub(super) fn rejoined(governance: &Governance, node: NodeId) -> Option<Roster> {
    let mut next = governance.roster.clone();
    next.roster_epoch = next.roster_epoch.next();
    let seat = next.nodes.iter_mut().find(|n| n.node_id == node)?;
    seat.seat = NodeSeat::Learner;
    (next.voters().count() >= 2).then_some(next)
}

/// Whether the nodes have ascending numbers from 1 on. Two nodes with the same number would be one
/// node with two votes.
pub(super) fn nodes_are_numbered(nodes: &[RosterNode]) -> bool {
    nodes.windows(2).all(|w| w[0].node_id < w[1].node_id) && nodes.iter().all(|n| n.node_id.0 != 0)
}

/// Whether the verifiers have the numbers 1 to 4, in this order. The number identifies the verifier's share of the
/// quorum's key (RFC 9591).
pub(super) fn verifiers_are_numbered(verifiers: &[RosterVerifier]) -> bool {
    verifiers.len() == VERIFIER_SEATS && verifiers.iter().zip(1u16..).all(|(v, n)| v.identifier == n)
}

fn node_is_new(governance: &Governance, node: &RosterNode) -> bool {
    let roster = &governance.roster;
    let node_keys = [node.log_key, node.cosigner_key, node.record_key];
    let distinct: BTreeSet<_> = node_keys.iter().collect();
    let roster_keys = keys(roster);
    node.node_id.0 != 0
        && roster.node(node.node_id).is_none()
        && !names(roster).contains(node.name.as_str())
        && distinct.len() == node_keys.len()
        && node_keys.iter().all(|key| {
            check_key(key).is_ok()
                && !roster_keys.contains(key)
                && *key != governance.kernel.pinned_external_root_key
                && governance.subjects.values().all(|s| s.public_key != *key)
        })
}

pub(super) struct VerifierChange {
    pub(super) roster: Roster,
    pub(super) constitution: Constitution,
}

/// Roster and constitution with these verifiers. `None` if they would violate a minimum requirement of the kernel.
pub(super) fn with_verifiers(governance: &Governance, verifiers: &[RosterVerifier]) -> Option<VerifierChange> {
    let mut roster = governance.roster.clone();
    roster.roster_epoch = roster.roster_epoch.next();
    roster.verifiers = verifiers.to_vec();
    let named: BTreeSet<_> = verifiers.iter().map(|v| v.verifier_id.as_str()).collect();
    let sound = verifiers_are_numbered(verifiers)
        && named.len() == verifiers.len()
        && keys_are_distinct(governance, &roster)
        && !governance.subjects.keys().any(|s| named.contains(s.as_str()));
    let mut constitution = governance.constitution.successor();
    constitution.independence_spec.four_voting_verifier_principals = roster.verifier_seats();
    let is_allowed = sound && requirements::is_valid_constitution(&constitution, &governance.kernel, &roster);
    is_allowed.then_some(VerifierChange { roster, constitution })
}

/// Checks that every key is valid and appears once. So no party counts twice or signs in two roles.
pub(super) fn keys_are_distinct(governance: &Governance, roster: &Roster) -> bool {
    let mut all = keys_with_repeats(roster);
    all.push(governance.kernel.pinned_external_root_key);
    all.extend(governance.subjects.values().map(|s| s.public_key));
    let distinct: BTreeSet<_> = all.iter().collect();
    distinct.len() == all.len() && all.iter().all(|key| check_key(key).is_ok())
}

/// Every key of a roster.
pub(super) fn keys(roster: &Roster) -> BTreeSet<PublicKey> {
    keys_with_repeats(roster).into_iter().collect()
}

/// Every key of a roster. Unlike `keys`, this keeps duplicates, so that callers can detect them.
pub(super) fn keys_with_repeats(roster: &Roster) -> Vec<PublicKey> {
    let mut keys = vec![roster.sentinel.key, roster.actuator.key];
    for node in &roster.nodes {
        keys.extend([node.log_key, node.cosigner_key, node.record_key]);
    }
    for verifier in &roster.verifiers {
        keys.extend([verifier.vote_key, verifier.witness_key]);
    }
    keys
}

/// All names in a roster. No subject may use one of them.
pub(super) fn names(roster: &Roster) -> BTreeSet<&str> {
    let nodes = roster.nodes.iter().map(|n| n.name.as_str());
    let verifiers = roster.verifiers.iter().map(|v| v.verifier_id.as_str());
    let pinned = [roster.sentinel.name.as_str(), roster.actuator.name.as_str()];
    nodes.chain(verifiers).chain(pinned).collect()
}
