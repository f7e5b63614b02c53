//! The complaints of this node and its peers about leaders. They decide which leader this node ignores, which
//! candidates get its vote, and whether it may campaign.
//!
//! `grievance.rs` has the rules. This file keeps their state behind a lock, because both `tasks/depose.rs` and the Raft
//! calls need it.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_base::world::Monotonic;
use redlatch_model::settings::Timing;
use redlatch_types::records::GrievanceCause;

use crate::leader::grievance::{Complaint, LeaderObservation, LeaderTerm, LeaderWatchdog, WatchdogAction};

/// How often this node has stopped answering a leader since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GrievanceCounts {
    /// Because of a RED that was not latched.
    pub red_kept: u64,
    /// Because state time stood still.
    pub time_kept: u64,
}

/// The complaints of this node and its peers about leaders.
#[derive(Debug)]
pub(crate) struct LeaderComplaints {
    state: Mutex<ComplaintState>,
    lease: Duration,
}

#[derive(Clone, Copy, Debug)]
struct IgnoredLeader {
    leader_term: LeaderTerm,
    until: Monotonic,
}

#[derive(Debug)]
struct ComplaintState {
    watchdog: LeaderWatchdog,
    ignored: Option<IgnoredLeader>,
    /// Until this time, an election timeout does not make this node campaign. While the node ignores the leader, it
    /// would wrongly conclude that there is no leader.
    no_campaign_until: Option<Monotonic>,
    counts: GrievanceCounts,
}

impl LeaderComplaints {
    pub(crate) fn new(own_id: u64, timing: Timing) -> LeaderComplaints {
        let state = ComplaintState {
            watchdog: LeaderWatchdog::new(own_id, timing),
            ignored: None,
            no_campaign_until: None,
            counts: GrievanceCounts::default(),
        };
        LeaderComplaints { state: Mutex::new(state), lease: Duration::from_millis(timing.election_ms_max) }
    }

    /// Whether this node accepts messages from this leader.
    pub(crate) fn accepts_leader(&self, leader: u64, term: u64) -> bool {
        let leader_term = LeaderTerm { leader, term };
        let ignored = self.lock().ignored;
        ignored.is_none_or(|ignored| ignored.leader_term != leader_term || Monotonic::now() >= ignored.until)
    }

    /// Whether this node may vote for a candidate. A leader that it ignores gets no vote until one
    /// lease after the complaint. By then the others have elected another leader. Without this rule, a leader
    /// could end every complaint by getting itself re-elected.
    pub(crate) fn accepts_candidate(&self, candidate: u64) -> bool {
        let ignored = self.lock().ignored;
        ignored.is_none_or(|ignored| {
            ignored.leader_term.leader != candidate || Monotonic::now() >= ignored.until.plus(self.lease)
        })
    }

    /// Whether this node may start an election when it hears nothing from a leader.
    pub(crate) fn may_campaign(&self) -> bool {
        let until = self.lock().no_campaign_until;
        until.is_none_or(|until| Monotonic::now() >= until)
    }

    pub(crate) fn counts(&self) -> GrievanceCounts {
        self.lock().counts
    }

    pub(crate) fn ignores_a_leader(&self) -> bool {
        let ignored = self.lock().ignored;
        ignored.is_some_and(|ignored| Monotonic::now() < ignored.until)
    }

    /// Ignores this leader until the given time, and counts the complaint.
    pub(crate) fn stop_answering(&self, leader_term: LeaderTerm, cause: GrievanceCause, until: Monotonic) {
        let mut state = self.lock();
        match cause {
            GrievanceCause::RedNotLatched(_) => state.counts.red_kept += 1,
            GrievanceCause::ClockStalled(_) => state.counts.time_kept += 1,
        }
        state.ignored = Some(IgnoredLeader { leader_term, until });
        // After the complaint the leader needs a moment until its messages arrive again.
        state.no_campaign_until = Some(until.plus(self.lease));
    }

    /// Decides what this node does about the leader now.
    pub(crate) fn check(&self, observation: &LeaderObservation) -> Vec<WatchdogAction> {
        self.lock().watchdog.check(Monotonic::now(), observation)
    }

    /// Records that the leader was offered the commands that it left out.
    pub(crate) fn offered(&self, leader_term: LeaderTerm, causes: &BTreeSet<GrievanceCause>) {
        let mut state = self.lock();
        state.watchdog.offered(Monotonic::now(), leader_term, causes);
    }

    /// Records a peer's complaint.
    pub(crate) fn record_peer_complaint(&self, peer: u64, complaint: Complaint) {
        self.lock().watchdog.record_peer_complaint(peer, complaint);
    }

    /// Lets this node campaign at once: a majority complains about the leader.
    pub(crate) fn allow_campaign(&self) {
        self.lock().no_campaign_until = None;
    }

    fn lock(&self) -> MutexGuard<'_, ComplaintState> {
        // The values are plain, so they stay usable after a panic elsewhere.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::TickNumber;

    use super::*;

    const LEADER_TERM: LeaderTerm = LeaderTerm { leader: 1, term: 5 };

    const HOUR: Duration = Duration::from_secs(3_600);

    /// A node that ignores leader 1 of term 5 until the given time.
    fn silent_until(until: Monotonic, lease: Duration) -> LeaderComplaints {
        let timing = Timing { election_ms_max: u64::try_from(lease.as_millis()).expect("short"), ..Timing::default() };
        let complaints = LeaderComplaints::new(2, timing);
        complaints.stop_answering(LEADER_TERM, GrievanceCause::ClockStalled(TickNumber(1)), until);
        complaints
    }

    #[test]
    fn ignores_only_the_leader_of_the_complaint_and_only_in_its_term() {
        let complaints = silent_until(Monotonic::now().plus(HOUR), HOUR);
        assert!(!complaints.accepts_leader(1, 5));
        assert!(complaints.accepts_leader(1, 6) && complaints.accepts_leader(3, 5));
        assert!(silent_until(Monotonic::now(), HOUR).accepts_leader(1, 5));
        assert_eq!(complaints.counts().time_kept, 1);
    }

    #[test]
    fn a_node_that_ignores_its_leader_does_not_campaign() {
        assert!(LeaderComplaints::new(2, Timing::default()).may_campaign());
        // One lease longer than the complaint, because the leader's messages must arrive again first.
        assert!(!silent_until(Monotonic::now(), HOUR).may_campaign());
    }

    #[test]
    fn a_leader_with_a_complaint_gets_no_vote_for_one_more_lease() {
        assert!(LeaderComplaints::new(2, Timing::default()).accepts_candidate(1));
        let complaints = silent_until(Monotonic::now(), HOUR);
        assert!(!complaints.accepts_candidate(1) && complaints.accepts_candidate(3));
        assert!(silent_until(Monotonic::now(), Duration::ZERO).accepts_candidate(1));
    }
}
