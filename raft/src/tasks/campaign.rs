//! Decides when this node campaigns to become the leader: once it has heard from no leader for a
//! lease and a random time after it.
//!
//! ```text
//!   last append of a leader ── lease ──▶ others would refuse their vote ── random time ──▶ campaign
//!   last vote, or last own campaign ───────────────────────────────────── random time ──▶ campaign
//!   another candidate has refused its vote ── REPEAT_PAUSE ──▶ the same campaign once more
//! ```
//!
//! openraft draws its random time once per start and checks it only every 300 ms. Two nodes that
//! started together and lose their leader together would campaign at the same time again and again.
//! This task draws a new time for each campaign, and replaces openraft's check.
//!
//! A node votes once per term, and a candidate votes for itself. So two candidates of one term refuse
//! each other. The one with the longer log, or with the higher number, repeats its campaign at once
//! in the next term. The other one waits, so they do not collide again. A candidate repeats only
//! once. After that it draws a new time like any other node. It does not repeat if the other candidates
//! may have a majority. Otherwise its higher term would depose the new leader, and the other nodes
//! would give no vote until that leader's lease has ended.
//!
//! Before each campaign the node asks whether it would win, see `pre_vote`.
//!
//! A node without a vote never campaigns. A node also ignores its leader for a while if the leader
//! keeps a RED (a signed order to stop) or a clock tick out of the journal, see `depose`. It then
//! hears from no leader, although there is one. So it campaigns only if a majority has the same
//! complaint.

use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use redlatch_link::world::{self, Monotonic};
use redlatch_types::Digest;

use crate::engine::Engine;
use crate::log::config::{Raft, Timing};
use crate::shared::Shared;
use crate::tasks::pre_vote;

/// Pause before a node checks again whether it may campaign.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Campaigns whenever there is no leader, until openraft stops.
pub(crate) async fn campaign_without_leader<E: Engine>(shared: Arc<Shared<E>>, raft: Raft) {
    raft.runtime_config().elect(false);
    // The peers may have taken long to answer `Hello`. A leader needs a moment to reach this node.
    shared.last_contact.with_candidate();
    let (own_id, incarnation) = (shared.own_id, shared.memory.incarnation());
    let (timing, lease) = (shared.timing, shared.lease());
    let metrics = raft.metrics();
    let mut campaigns = 0;
    loop {
        let (is_running, leads) = {
            let metrics = metrics.borrow();
            (metrics.running_state.is_ok(), metrics.state == ServerState::Leader)
        };
        if !is_running {
            return;
        }
        if leads {
            shared.last_contact.with_leader();
        }
        let wait = wait_before(own_id, incarnation, campaigns, timing);
        let campaign_at = shared.last_contact.campaign_at(lease, wait);
        let left = campaign_at.since(Monotonic::now());
        if !left.is_zero() {
            // Either the time has passed, or a repetition is due earlier.
            let _ = world::timeout(left, shared.last_contact.repeat.notified()).await;
        } else if shared.may_vote() && shared.complaints.may_campaign() {
            campaigns += 1;
            campaign(&shared, &raft).await;
        } else {
            world::sleep(RETRY_PAUSE).await;
        }
    }
}

/// Campaigns if a majority would vote for this node. Otherwise the node waits again.
async fn campaign<E: Engine>(shared: &Shared<E>, raft: &Raft) {
    let contacts = shared.last_contact.count();
    let would_win = pre_vote::would_win(shared).await;
    if shared.last_contact.count() != contacts {
        // This node has heard from a leader meanwhile, or has given its vote.
        return;
    }
    if !would_win {
        return shared.last_contact.with_candidate();
    }
    shared.last_contact.campaign();
    // Fails only if openraft has stopped.
    let _ = raft.trigger().elect().await;
}

/// The random time before a campaign. A hash makes it the same in every run, and different for two
/// nodes.
fn wait_before(own_id: u64, incarnation: u64, campaign: u64, timing: Timing) -> Duration {
    let parts = [own_id, incarnation, campaign].map(u64::to_be_bytes);
    let digest = Digest::of_parts(&[b"campaign", &parts[0], &parts[1], &parts[2]]);
    let random = u64::from(u16::from_be_bytes([digest.0[0], digest.0[1]]));
    let range = timing.election_ms_max - timing.election_ms_min;
    Duration::from_millis(timing.election_ms_min + random % (range + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_stays_in_its_range_and_differs_between_nodes_and_campaigns() {
        let timing = Timing::default();
        let wait = |node, campaign| wait_before(node, 1, campaign, timing).as_millis();
        let range = u128::from(timing.election_ms_min)..=u128::from(timing.election_ms_max);
        for campaign in 0..200 {
            assert!(range.contains(&wait(1, campaign)));
        }
        // One message takes a few milliseconds, so the earlier candidate usually wins.
        for (one, other) in [(1, 2), (1, 3), (2, 3), (4, 5)] {
            let close = (0..200).filter(|it| wait(one, *it).abs_diff(wait(other, *it)) < 10);
            assert!(close.count() < 20, "nodes {one} and {other} often campaign together");
        }
    }
}
