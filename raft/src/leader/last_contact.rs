//! When this node last heard from a leader or a candidate, and so when its next campaign is due.
//! [`crate::tasks::campaign`] explains the rules and runs the campaigns.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_link::world::Monotonic;
use tokio::sync::Notify;

/// Pause before a campaign is repeated. The votes of other nodes may still arrive and decide it.
const REPEAT_PAUSE: Duration = Duration::from_millis(50);

/// The last event after which this node waits before it campaigns.
#[derive(Debug)]
pub(crate) struct LastContact {
    contact: Mutex<Contact>,
    /// Wakes the campaign task if it has to repeat a campaign.
    pub(crate) repeat: Notify,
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
    /// How many contacts were recorded.
    count: u64,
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
                count: 0,
            }),
            repeat: Notify::new(),
        }
    }

    /// Records that this node has accepted a message of a leader, or leads.
    pub(crate) fn with_leader(&self) {
        self.set(true, Repetition::Never);
    }

    /// Records that this node has given its vote, deposes its leader, would lose a campaign, or starts.
    pub(crate) fn with_candidate(&self) {
        self.set(false, Repetition::Never);
    }

    /// Records that this node campaigns because it hears from no leader.
    pub(crate) fn campaign(&self) {
        let is_repeated = matches!(self.lock().repetition, Repetition::At(_));
        let repetition = if is_repeated { Repetition::Never } else { Repetition::IfRefused };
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

    /// Records that the leader has stopped sending, and wants this node to follow it.
    pub(crate) fn take_over(&self, lease: Duration) {
        self.lock().repetition = Repetition::At(Monotonic::now().plus(lease));
        self.repeat.notify_one();
    }

    /// Whether this node has heard from a leader within its lease.
    pub(crate) fn hears_leader(&self, lease: Duration) -> bool {
        let contact = *self.lock();
        contact.installations > 0 || (contact.with_leader && contact.at.elapsed() < lease)
    }

    /// A number that grows with each contact.
    pub(crate) fn count(&self) -> u64 {
        self.lock().count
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
        contact.count += 1;
    }

    fn lock(&self) -> MutexGuard<'_, Contact> {
        // The values are plain, so they stay usable after a panic elsewhere.
        self.contact.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// When this node campaigns if nothing happens until then.
    pub(crate) fn campaign_at(&self, lease: Duration, wait: Duration) -> Monotonic {
        let contact = *self.lock();
        if contact.installations > 0 {
            return Monotonic::now().plus(lease + wait);
        }
        if let Repetition::At(at) = contact.repetition {
            return at;
        }
        let lease = if contact.with_leader { lease } else { Duration::ZERO };
        contact.at.plus(lease + wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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

    #[test]
    fn a_successor_campaigns_first_unless_its_leader_sends_again() {
        let (lease, wait) = (Duration::from_secs(60), Duration::from_secs(10));
        let contact = LastContact::new();
        let left = || contact.campaign_at(lease, wait).since(Monotonic::now());
        assert!(!contact.hears_leader(lease));
        contact.with_leader();
        contact.take_over(lease);
        assert!(contact.hears_leader(lease) && left() <= lease);
        contact.with_leader();
        assert!(left() > lease);
    }
}
