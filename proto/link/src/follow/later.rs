//! Proves an old leaf whose receipt only a later roster has signed.
//!
//! ```text
//!   roster in force ──link──▶ next roster ──link──▶ … until the receipt meets the policy of one
//! ```
//!
//! Nodes issue a receipt for their present head only. A reader with an empty disk, or one that was away, is still at an
//! earlier roster, whose nodes and witnesses may have been replaced since. It will trust each later roster once it has
//! read that far, so it may trust that roster's receipts now.

use redlatch_types::chain::TrustedRoster;
use redlatch_types::policy::RequiredSigners;
use redlatch_types::proven::ProvenEvent;
use redlatch_types::receipt::Receipt;

use super::{CALL_DEADLINE, Trust};
use crate::nodes::Nodes;

/// Returns the event of a receipt, if it meets the policy of a proven later roster of the same history.
pub(super) async fn prove(trust: &Trust, nodes: &Nodes, receipt: &Receipt) -> Option<ProvenEvent> {
    let (own_policy, in_force) = (trust.policy(), trust.in_force());
    let (origin, roster) = (*own_policy.origin(), in_force.roster.clone());
    let mut trusted = TrustedRoster::of_roster(origin, roster, in_force.root_in_force()).ok()?;
    let mut is_past_own_policy = false;
    loop {
        let next = trusted.roster().roster_epoch.next();
        let link = nodes.roster_link(next, CALL_DEADLINE).await.ok()?;
        let link = Receipt::parse(link.as_bytes()).ok()?;
        // A configured policy may demand more than its roster does, and may be that of a later roster.
        if own_policy.has_keys_of(trusted.roster()) {
            trust.prove(&link).ok()?;
            is_past_own_policy = true;
        }
        trusted = trusted.follow(&link, RequiredSigners::Quorum).ok()?;
        if *trusted.policy().origin() != origin {
            return None;
        }
        if is_past_own_policy && let Ok(proven) = ProvenEvent::of(receipt, trusted.policy()) {
            return Some(proven);
        }
    }
}
