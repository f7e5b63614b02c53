//! The rule that keeps a change of the nodes from hurting the journal.
//!
//! The journal cannot know which nodes run, so this is no rule of `decide`. The leader applies it just before it makes a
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
        RosterPayload::Join(_) | RosterPayload::Builds(_) | RosterPayload::Readmit(..) => false,
    };
    has_changed.then_some(voters)
}

/// The nodes that vote.
pub fn voters(roster: &Roster) -> BTreeSet<NodeId> {
    roster.voters().map(|it| it.node_id).collect()
}

/// Checks that a majority of `voters` is `whole`: running, and with every leaf.
///
/// # Errors
/// The other voters, if they leave no such majority.
pub fn check(voters: &BTreeSet<NodeId>, whole: &BTreeSet<NodeId>) -> Result<(), Vec<NodeId>> {
    let lacking = Vec::from_iter(voters.difference(whole).copied());
    if voters.len() - lacking.len() > voters.len() / 2 { Ok(()) } else { Err(lacking) }
}
