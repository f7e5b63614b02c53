//! Checks that a change of the nodes leaves a working majority.
//!
//! The journal cannot know which nodes run, so `decide` has no such rule. The leader applies it just before it makes a
//! change take effect, and the tool applies it before it proposes one.

use std::collections::BTreeSet;

use redlatch_types::NodeId;
use redlatch_types::records::{Roster, RosterPayload};

/// The voters after a promotion or a removal. `None` for a change that keeps the voters.
pub fn voters_after(roster: &Roster, change: &RosterPayload) -> Option<BTreeSet<NodeId>> {
    let mut voters = voters(roster);
    let has_changed = match change {
        RosterPayload::Promote(node) => voters.insert(*node),
        RosterPayload::Remove(node) => voters.remove(node),
        RosterPayload::Join(_) | RosterPayload::Builds(_) | RosterPayload::Readmit { .. } => false,
    };
    has_changed.then_some(voters)
}

/// The nodes that vote.
pub fn voters(roster: &Roster) -> BTreeSet<NodeId> {
    roster.voters().map(|it| it.node_id).collect()
}

/// Checks that a majority of `voters` is running and has every leaf.
///
/// # Errors
/// The other voters, if they leave no such majority.
pub fn check(voters: &BTreeSet<NodeId>, caught_up: &BTreeSet<NodeId>) -> Result<(), Vec<NodeId>> {
    let lagging = Vec::from_iter(voters.difference(caught_up).copied());
    if voters.len() - lagging.len() > voters.len() / 2 { Ok(()) } else { Err(lagging) }
}
