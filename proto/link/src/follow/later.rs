//! Proves an old leaf whose receipt only a later roster has signed.
//!
//! ```text
//!   roster in force ──link──▶ next roster ──link──▶ … until the receipt meets the policy of one
//! ```
//!
//! The reader of the journal calls this module if a receipt does not meet its own trust policy. A *link* is the receipt
//! of one change of the roster.
//!
//! Nodes issue a receipt for their present head only. A reader with an empty disk, or one that was offline, is still at
//! an earlier roster, whose nodes and witnesses may have been replaced since. The reader will trust each later roster
//! once it has read that far. So it may already accept that roster's receipts, but only for the leaves up to the next
//! change of the roster that it has not applied.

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
        // This change precedes the leaf, so the reader has passed it without applying it. A node may have hidden the
        // change, so the reader must read the journal again.
        if link.proof.index < receipt.proof.index {
            return None;
        }
        // The reader's configured policy may belong to a later roster, and may demand more signatures than usual. So a
        // link that the keys of this policy sign must also meet the policy, unless the link is an act of the root.
        if own_policy.has_keys_of(trusted.roster()) {
            has_reached_own_policy = true;
            if !matches!(Event::from_canonical(&link.leaf), Ok(Event::RootActed(..))) {
                trust.prove(&link).ok()?;
            }
        }
        // New witnesses cannot cosign the act that lets them in, so the nodes alone prove a replacement of parties.
        let signers = if replaces_parties(&link) { RequiredSigners::Nodes } else { RequiredSigners::Quorum };
        trusted = trusted.follow(&link, signers).ok()?;
        if *trusted.policy().origin() != origin {
            return None;
        }
        // Accept the receipt only under a roster that comes after the roster of the reader's own policy.
        if has_reached_own_policy
            && !own_policy.has_keys_of(trusted.roster())
            && let Ok(proven) = ProvenEvent::of(receipt, trusted.policy())
        {
            return Some(proven);
        }
    }
}
