//! Proves an old leaf whose receipt only a later roster has signed.
//!
//! ```text
//!   roster in force ──link──▶ next roster ──link──▶ … until the receipt meets the policy of one
//! ```
//!
//! Nodes issue a receipt for their present head only. A reader with an empty disk, or one that was away, is still at an
//! earlier roster, whose nodes and witnesses may have been replaced since. It will trust each later roster once it has
//! read that far, so it may trust that roster's receipts now, for the leaves up to the next change of the roster.

use redlatch_types::Canonical;
use redlatch_types::chain::{TrustedRoster, replaces_parties};
use redlatch_types::event::Event;
use redlatch_types::policy::RequiredSigners;
use redlatch_types::proven::ProvenEvent;
use redlatch_types::receipt::Receipt;

use super::{CALL_DEADLINE, Trust};
use crate::nodes::Nodes;

/// Returns the event of a receipt, if it meets the policy of a proven later roster of the same history.
pub(super) async fn prove(trust: &Trust, nodes: &Nodes, receipt: &Receipt) -> Option<ProvenEvent> {
    let own_policy = trust.policy();
    let in_force = trust.in_force();
    let origin = *own_policy.origin();
    let roster = in_force.roster.clone();
    let mut trusted = TrustedRoster::of_roster(origin, roster, in_force.root_in_force()).ok()?;
    let mut has_reached_own_policy = false;
    loop {
        let next = trusted.roster().roster_epoch.next();
        let link = nodes.roster_link(next, CALL_DEADLINE).await.ok()?;
        let link = Receipt::parse(link.as_bytes()).ok()?;
        // The reader has passed this change without applying it. A node may have hidden it, so it must read again.
        if link.proof.index < receipt.proof.index {
            return None;
        }
        // A configured policy may be that of a later roster, and may demand more than the usual thresholds. It then
        // judges everything that its keys sign, except an act of the root.
        if own_policy.has_keys_of(trusted.roster()) {
            has_reached_own_policy = true;
            if !matches!(Event::from_canonical(&link.leaf), Ok(Event::RootActed(..))) {
                trust.prove(&link).ok()?;
            }
        }
        let signers = if replaces_parties(&link) { RequiredSigners::Nodes } else { RequiredSigners::Quorum };
        trusted = trusted.follow(&link, signers).ok()?;
        if *trusted.policy().origin() != origin {
            return None;
        }
        if has_reached_own_policy
            && !own_policy.has_keys_of(trusted.roster())
            && let Ok(proven) = ProvenEvent::of(receipt, trusted.policy())
        {
            return Some(proven);
        }
    }
}
