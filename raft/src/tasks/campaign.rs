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
//! A node without a vote never campaigns. A node also ignores its leader for a while if the leader
//! keeps a RED (a signed order to stop) or a clock tick out of the journal, see `depose`. It then
//! hears from no leader, although there is one. So it campaigns only if a majority has the same
//! complaint.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use openraft::ServerState;
use redlatch_link::world::{self, Monotonic};
use redlatch_types::Digest;
use tokio::sync::Notify;

use crate::engine::Engine;
use crate::log::config::{Raft, Timing};
use crate::shared::Shared;

/// Pause before a node checks again whether it may campaign.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Pause before a campaign is repeated. The votes of other nodes may still arrive and decide it.
const REPEAT_PAUSE: Duration = Duration::from_millis(50);

/// The last event after which this node waits before it campaigns.
#[derive(Debug)]
pub(crate) struct LastContact {
    contact: Mutex<Contact>,
    /// Wakes the campaign task if it has to repeat a campaign.
    repeat: Notify,
}

#[derive(Clone, Copy, Debug)]
struct Contact {
    at: Monotonic,
    /// Whether it was a message of a leader. The other nodes then give no vote for one lease.
    with_leader: bool,
    /// How many snapshots of a leader are being installed.
    installations: usize,
    repetition: Repetition,
    /// How many nodes have refused the last campaign, because they had voted for another candidate.
    other_votes: usize,
}

/// Whether this node repeats its last campaign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Repetition {
    /// No: it has not campaigned since the last contact, or this was a repetition already.
    Never,
    /// Yes, if another candidate refuses its vote.
    IfRefused,
    /// Yes, at this time.
    At(Monotonic),
}

/// While this value exists, this node installs a leader's snapshot and does not campaign. openraft
/// accepts no other message of the leader meanwhile.
#[derive(Debug)]
pub(crate) struct Installation<'a>(&'a LastContact);

impl Drop for Installation<'_> {
    fn drop(&mut self) {
        self.0.lock().installations -= 1;
        self.0.with_leader();
    }
}

impl LastContact {
    pub(crate) fn new() -> Self {
        Self {
            contact: Mutex::new(Contact {
                at: Monotonic::now(),
                with_leader: false,
                installations: 0,
                repetition: Repetition::Never,
                other_votes: 0,
            }),
            repeat: Notify::new(),
        }
    }

    /// Records that this node has accepted a message of a leader, or leads.
    pub(crate) fn with_leader(&self) {
        self.set(true, Repetition::Never);
    }

    /// Records that this node has given its vote, deposes its leader, or starts.
    pub(crate) fn with_candidate(&self) {
        self.set(false, Repetition::Never);
    }

    /// Records that this node campaigns because it hears from no leader.
    fn campaign(&self) {
        let is_repeated = matches!(self.lock().repetition, Repetition::At(_));
        let repetition = if is_repeated {
            Repetition::Never
        } else {
            Repetition::IfRefused
        };
        self.set(false, repetition);
    }

    /// Records that a node has refused its vote, because it has voted for another candidate.
    /// `repeats` is set if the node is that candidate, and this node is the one of the two that
    /// repeats its campaign. `majority` is the number of votes that a leader needs.
    pub(crate) fn refused(&self, repeats: bool, majority: usize) {
        let mut contact = self.lock();
        contact.other_votes += 1;
        if contact.other_votes >= majority {
            contact.repetition = Repetition::Never;
        } else if repeats && contact.repetition == Repetition::IfRefused {
            contact.repetition = Repetition::At(Monotonic::now().plus(REPEAT_PAUSE));
            self.repeat.notify_one();
        }
    }

    /// Records that this node begins to install a leader's snapshot.
    pub(crate) fn begin_installation(&self) -> Installation<'_> {
        self.lock().installations += 1;
        Installation(self)
    }

    fn set(&self, with_leader: bool, repetition: Repetition) {
        let mut contact = self.lock();
        contact.at = Monotonic::now();
        contact.with_leader = with_leader;
        contact.repetition = repetition;
        contact.other_votes = 0;
    }

    fn lock(&self) -> MutexGuard<'_, Contact> {
        // The values are plain, so they stay usable after a panic elsewhere.
        self.contact.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// When this node campaigns if nothing happens until then.
    fn campaign_at(&self, lease: Duration, wait: Duration) -> Monotonic {
        let contact = *self.lock();
        if contact.installations > 0 {
            return Monotonic::now().plus(lease + wait);
        }
        if let Repetition::At(at) = contact.repetition {
            return at;
        }
        let lease = if contact.with_leader {
            lease
        } else {
            Duration::ZERO
        };
        contact.at.plus(lease + wait)
    }
}

/// Campaigns whenever there is no leader, until openraft stops.
pub(crate) async fn campaign_without_leader<E: Engine>(
    shared: Arc<Shared<E>>,
    raft: Raft,
    timing: Timing,
) {
    raft.runtime_config().elect(false);
    // The peers may have taken long to answer `Hello`. A leader needs a moment to reach this node.
    shared.last_contact.with_candidate();
    let (own_id, incarnation) = (shared.own_id, shared.memory.incarnation());
    let lease = Duration::from_millis(timing.election_ms_max);
    let metrics = raft.metrics();
    let mut campaigns = 0;
    loop {
        let (is_running, leads) = {
            let metrics = metrics.borrow();
            (
                metrics.running_state.is_ok(),
                metrics.state == ServerState::Leader,
            )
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
            shared.last_contact.campaign();
            // Fails only if openraft has stopped.
            let _ = raft.trigger().elect().await;
        } else {
            world::sleep(RETRY_PAUSE).await;
        }
    }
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
            assert!(
                close.count() < 20,
                "nodes {one} and {other} often campaign together"
            );
        }
    }

    #[test]
    fn waits_for_the_lease_only_after_a_leader() {
        let (lease, wait) = (Duration::from_secs(60), Duration::from_secs(1));
        let contact = LastContact::new();
        let at_start = contact.campaign_at(lease, wait);
        contact.with_leader();
        let after_leader = contact.campaign_at(lease, wait);
        contact.with_candidate();
        let after_vote = contact.campaign_at(lease, wait);
        assert!(after_leader.since(at_start) >= lease);
        assert!(after_leader.since(after_vote) > wait);
        let installation = contact.begin_installation();
        let during_installation = contact.campaign_at(lease, wait);
        drop(installation);
        let after_installation = contact.campaign_at(lease, wait);
        assert!(during_installation.since(at_start) >= lease);
        assert!(after_installation.since(at_start) >= lease);
    }
    #[test]
    fn repeats_a_refused_campaign_once() {
        let (lease, wait) = (Duration::from_secs(60), Duration::from_secs(10));
        let contact = LastContact::new();
        let left = || {
            let campaign_at = contact.campaign_at(lease, wait);
            campaign_at.since(Monotonic::now())
        };
        contact.refused(true, 2);
        assert!(left() > REPEAT_PAUSE, "it has not campaigned");
        contact.campaign();
        assert!(left() > REPEAT_PAUSE, "no one has refused yet");
        contact.refused(true, 2);
        assert!(left() <= REPEAT_PAUSE);
        contact.campaign();
        contact.refused(true, 2);
        assert!(left() > REPEAT_PAUSE, "this was the repetition");
    }

    #[test]
    fn does_not_repeat_a_campaign_that_another_candidate_may_have_won() {
        let (lease, wait) = (Duration::from_secs(60), Duration::from_secs(10));
        let contact = LastContact::new();
        let left = || {
            let campaign_at = contact.campaign_at(lease, wait);
            campaign_at.since(Monotonic::now())
        };
        contact.campaign();
        contact.refused(true, 3);
        contact.refused(false, 3);
        assert!(left() <= REPEAT_PAUSE, "two of five votes elect no leader");
        contact.refused(false, 3);
        assert!(left() > REPEAT_PAUSE, "three of five votes elect a leader");
    }

    #[test]
    fn does_not_repeat_a_campaign_after_another_node_has_won() {
        let (lease, wait) = (Duration::from_secs(60), Duration::from_secs(10));
        let contact = LastContact::new();
        contact.campaign();
        contact.refused(true, 2);
        contact.with_leader();
        let campaign_at = contact.campaign_at(lease, wait);
        assert!(campaign_at.since(Monotonic::now()) > wait);
    }
}
