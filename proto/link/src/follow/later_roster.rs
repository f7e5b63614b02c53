//! Proves an old leaf whose receipt only a later roster has signed. A follower calls this module if a receipt does not
//! meet its own trust policy.
//!
//! ```text
//!   roster in force ── receipt of the change ─▶ next roster ─▶ … until the leaf's receipt meets the policy of one
//! ```
//!
//! Nodes issue a receipt for their present tree head only. A follower with an empty disk, or one that was offline, is
//! still at an earlier roster, whose nodes and witnesses may have been replaced since. It will trust each later roster
//! once it has read that far. So it may already accept that roster's receipts, but only for the leaves up to the next
//! change of the roster that it has not applied.

use redlatch_types::Canonical;
use redlatch_types::chain::{TrustedRoster, replaces_parties};
use redlatch_types::event::Event;
use redlatch_types::policy::RequiredSigners;
use redlatch_types::proven::ProvenEvent;
use redlatch_types::receipt::Receipt;

use super::{CALL_DEADLINE, FollowerTrust};
use crate::nodes::Nodes;

/// Returns the event of a receipt, if it meets the policy of a proven later roster of the same history.
pub(super) async fn prove(trust: &FollowerTrust, nodes: &Nodes, receipt: &Receipt) -> Option<ProvenEvent> {
    let own_policy = trust.policy();
    let in_force = trust.in_force();
    let origin = *own_policy.origin();
    let roster = in_force.roster.clone();
    let mut trusted = TrustedRoster::of_roster(origin, roster, in_force.root_in_force()).ok()?;
    let mut has_reached_own_policy = false;
    loop {
        let next = trusted.roster().roster_epoch.next();
        let roster_change = nodes.roster_receipt(next, CALL_DEADLINE).await.ok()?;
        let roster_change = Receipt::parse(roster_change.as_bytes()).ok()?;
        // This change precedes the leaf, so the follower has passed it without applying it. A node may have hidden the
        // change, so the follower must read the journal again.
        if roster_change.proof.index < receipt.proof.index {
            return None;
        }
        // The follower's configured policy may belong to a later roster, and may demand more signatures than usual. So
        // a change that the keys of this policy sign must also meet the policy, unless it is an act of the root.
        if own_policy.has_keys_of(trusted.roster()) {
            has_reached_own_policy = true;
            if !matches!(Event::from_canonical(&roster_change.leaf), Ok(Event::RootActed { .. })) {
                trust.prove(&roster_change).ok()?;
            }
        }
        // New witnesses cannot cosign the act that lets them in, so the nodes alone prove a replacement of parties.
        let signers = if replaces_parties(&roster_change) { RequiredSigners::Nodes } else { RequiredSigners::Quorum };
        trusted = trusted.follow(&roster_change, signers).ok()?;
        if *trusted.policy().origin() != origin {
            return None;
        }
        // Accept the receipt only under a roster that comes after the roster of the follower's own policy.
        if has_reached_own_policy
            && !own_policy.has_keys_of(trusted.roster())
            && let Ok(proven) = ProvenEvent::of(receipt, trusted.policy())
        {
            return Some(proven);
        }
    }
}
