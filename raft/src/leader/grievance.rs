//! Decides when a node deposes its leader. Pure: the caller passes what the node sees and the time,
//! and performs the returned actions. `tasks/depose.rs` does so several times a second.
//!
//! ```text
//!   missing command ─▶ Offer ─▶ 4 election timeouts ─▶ StopAnswering, SendComplaint ─▶ a majority does ─▶ Campaign
//!                        └─ journaled, or another leader: start again                    └─ else: answer again
//! ```
//!
//! A leader is deposed only for a command that it leaves out of the journal, and only by a majority. The command is a
//! RED or a clock tick. Each node of this majority has the missing command itself, has sent it to this leader, and is
//! caught up. Such a node complains: it sends its peers a `Grievance` record, and ignores the leader for a moment.
//!
//! So one node can neither depose a leader nor persuade others to do so. If it is the only one that complains, it
//! starts no election. After each complaint a node pauses, longer each time. So a command that no leader can put into
//! the journal causes only a few elections.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use redlatch_base::world::Monotonic;
use redlatch_model::settings::Timing;
use redlatch_types::records::GrievanceCause;

use crate::peer::peers::LogPosition;

/// Longest pause between two complaints of a node.
pub(crate) const COMPLAINT_PAUSE_MAX: Duration = Duration::from_secs(60);

/// The time within which a leader must put an offered command into the journal, in election timeouts. A node also waits
/// at least this long between two complaints.
const JOURNAL_WAIT_ELECTIONS: u32 = 4;

/// A leader in one term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaderTerm {
    pub(crate) leader: u64,
    pub(crate) term: u64,
}

/// What the node knows about its leader and itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LeaderObservation {
    /// The leader that this node follows. `None` if it follows none.
    pub(crate) leader_term: Option<LeaderTerm>,
    /// Commands that this node holds and its applied journal lacks.
    pub(crate) missing_commands: BTreeSet<GrievanceCause>,
    pub(crate) log_end: LogPosition,
    /// Whether the node has applied everything that a majority has.
    pub(crate) caught_up: bool,
    /// The voters.
    pub(crate) voters: BTreeSet<u64>,
}

/// What the caller must do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum WatchdogAction {
    /// Offer the leader the missing commands, and confirm it with [`LeaderWatchdog::offered`].
    Offer { leader_term: LeaderTerm, causes: BTreeSet<GrievanceCause> },
    /// Accept nothing from this leader until the given time.
    StopAnswering { leader_term: LeaderTerm, cause: GrievanceCause, until: Monotonic },
    /// Send the complaint with its evidence to the peers. This is repeated until the complaint
    /// ends, because messages can be lost.
    SendComplaint { leader_term: LeaderTerm, cause: GrievanceCause },
    /// Start an election, because a majority complains.
    Campaign { leader_term: LeaderTerm, cause: GrievanceCause },
}

impl WatchdogAction {
    /// Whether the action still applies while this node follows `leader_term`. It never applies to the next leader,
    /// because that leader has not left out anything yet.
    pub(crate) fn is_due(&self, leader_term: Option<LeaderTerm>) -> bool {
        let (WatchdogAction::Offer { leader_term: target, .. }
        | WatchdogAction::StopAnswering { leader_term: target, .. }
        | WatchdogAction::SendComplaint { leader_term: target, .. }
        | WatchdogAction::Campaign { leader_term: target, .. }) = self;
        leader_term == Some(*target)
    }
}

/// A complaint about a leader.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Complaint {
    pub(crate) leader_term: LeaderTerm,
    pub(crate) cause: GrievanceCause,
    /// The last entry in the complaining node's log.
    pub(crate) log_end: LogPosition,
    /// When this node made the complaint, or first received it from the peer.
    pub(crate) at: Monotonic,
}

/// The complaints of this node and of its peers.
#[derive(Debug)]
pub(crate) struct LeaderWatchdog {
    own_id: u64,
    timing: ComplaintTiming,
    /// The leader that this node followed last.
    leader_term: Option<LeaderTerm>,
    /// The commands that this leader was offered, and since when.
    offered: BTreeMap<GrievanceCause, Monotonic>,
    /// This node's last complaint, about any leader.
    last_complaint: Option<Complaint>,
    /// How long this node pauses after that complaint.
    pause: Duration,
    /// Whether this node has campaigned because of that complaint.
    campaigned: bool,
    /// The last complaint of each peer.
    peer_complaints: BTreeMap<u64, Complaint>,
}

/// Durations that follow from the election timing.
#[derive(Clone, Copy, Debug)]
struct ComplaintTiming {
    heartbeat: Duration,
    /// For this long after its last answer to a leader, a follower elects no other node.
    lease: Duration,
    /// The time within which a leader must put an offered command into the journal. This is also the shortest pause
    /// between two complaints.
    journal_wait: Duration,
}

impl ComplaintTiming {
    /// How long a complaint lasts, and the complaining node ignores the leader: until the leader's current lease has
    /// run out, and for one more lease.
    fn complaint_duration(&self) -> Duration {
        self.lease * 2
    }
}

impl LeaderWatchdog {
    pub(crate) fn new(own_id: u64, timing: Timing) -> LeaderWatchdog {
        let lease = Duration::from_millis(timing.election_ms_max);
        LeaderWatchdog {
            own_id,
            timing: ComplaintTiming {
                heartbeat: Duration::from_millis(timing.heartbeat_ms),
                lease,
                journal_wait: lease * JOURNAL_WAIT_ELECTIONS,
            },
            leader_term: None,
            offered: BTreeMap::new(),
            last_complaint: None,
            pause: Duration::ZERO,
            campaigned: false,
            peer_complaints: BTreeMap::new(),
        }
    }

    /// Records that the leader was offered these commands.
    pub(crate) fn offered(&mut self, now: Monotonic, leader_term: LeaderTerm, causes: &BTreeSet<GrievanceCause>) {
        if self.leader_term == Some(leader_term) {
            for cause in causes {
                self.offered.entry(*cause).or_insert(now);
            }
        }
    }

    /// Records a peer's complaint. It has no effect unless this node complains too.
    ///
    /// A peer sends each complaint repeatedly, and a repeat keeps the time of the first message. An equal complaint
    /// counts as a new one only after `journal_wait`, because the peer pauses at least that long.
    pub(crate) fn record_peer_complaint(&mut self, peer: u64, mut complaint: Complaint) {
        let previous = self.peer_complaints.get(&peer);
        let repeated = previous.filter(|earlier| {
            let is_same = (earlier.leader_term, earlier.cause) == (complaint.leader_term, complaint.cause);
            is_same && complaint.at.since(earlier.at) < self.timing.journal_wait
        });
        complaint.at = repeated.map_or(complaint.at, |it| it.at);
        self.peer_complaints.insert(peer, complaint);
    }

    /// Checks the situation and returns what to do.
    pub(crate) fn check(&mut self, now: Monotonic, observation: &LeaderObservation) -> Vec<WatchdogAction> {
        if self.last_complaint.is_some_and(|complaint| !observation.missing_commands.contains(&complaint.cause)) {
            // The journal has the command now, so the pauses start short again.
            self.pause = Duration::ZERO;
        }
        if let Some(leader_term) = observation.leader_term.filter(|it| self.leader_term != Some(*it)) {
            self.follow_leader(leader_term);
        }
        self.offered.retain(|cause, _| observation.missing_commands.contains(cause));
        let Some(leader_term) = observation.leader_term.filter(|_| observation.voters.contains(&self.own_id)) else {
            // Only a voter that follows a leader complains.
            return Vec::new();
        };
        let mut actions = Vec::new();
        let is_not_offered = |cause: &&GrievanceCause| !self.offered.contains_key(cause);
        let not_offered: BTreeSet<_> = observation.missing_commands.iter().filter(is_not_offered).copied().collect();
        if !not_offered.is_empty() {
            actions.push(WatchdogAction::Offer { leader_term, causes: not_offered });
        }
        let current = self.current_complaint(now, leader_term, observation);
        let new = match current {
            Some(_) => None,
            None => self.complain(now, leader_term, observation),
        };
        if let Some(complaint) = new {
            let until = now.plus(self.timing.complaint_duration());
            actions.push(WatchdogAction::StopAnswering { leader_term, cause: complaint.cause, until });
        }
        if let Some(complaint) = current.or(new) {
            actions.push(WatchdogAction::SendComplaint { leader_term, cause: complaint.cause });
            if !self.campaigned && self.may_campaign(now, leader_term, &observation.voters) {
                self.campaigned = true;
                actions.push(WatchdogAction::Campaign { leader_term, cause: complaint.cause });
            }
        }
        actions
    }

    /// Follows a leader in a new term.
    ///
    /// If the leader is the same node as before, the earlier offers still count, so that a leader cannot escape by
    /// getting itself re-elected. The leader gets half a lease more for these offers, because the election took time.
    fn follow_leader(&mut self, leader_term: LeaderTerm) {
        if self.leader_term.is_some_and(|it| it.leader == leader_term.leader) {
            let extra_time = self.timing.lease / 2;
            self.offered.values_mut().for_each(|at| *at = at.plus(extra_time));
        } else {
            self.offered.clear();
        }
        self.leader_term = Some(leader_term);
    }

    /// This node's current complaint about this leader. `None` if it has ended.
    fn current_complaint(
        &self,
        now: Monotonic,
        leader_term: LeaderTerm,
        observation: &LeaderObservation,
    ) -> Option<Complaint> {
        self.last_complaint.filter(|complaint| {
            complaint.leader_term == leader_term
                && self.is_active(complaint, now)
                && observation.missing_commands.contains(&complaint.cause)
        })
    }

    /// Complains if there is a cause and the pause after the last complaint is over.
    fn complain(
        &mut self,
        now: Monotonic,
        leader_term: LeaderTerm,
        observation: &LeaderObservation,
    ) -> Option<Complaint> {
        let cause = self.due_cause(now, leader_term).filter(|_| observation.caught_up)?;
        self.last_complaint = Some(Complaint { leader_term, cause, log_end: observation.log_end, at: now });
        self.pause =
            (self.pause * 2).clamp(self.timing.journal_wait, COMPLAINT_PAUSE_MAX.max(self.timing.journal_wait));
        self.campaigned = false;
        self.last_complaint
    }

    /// Returns the cause for a new complaint, or `None` if this node may not complain now.
    ///
    /// Once the pause is over, the cause is the overdue command that the leader was offered first. After half of the
    /// pause, a node can already join a peer's complaint about a command that is overdue for both. So two nodes whose
    /// pauses are equally long, but begin at different times, still complain together.
    fn due_cause(&self, now: Monotonic, leader_term: LeaderTerm) -> Option<GrievanceCause> {
        let since_last_complaint = self.last_complaint.map(|it| now.since(it.at));
        let has_paused =
            |pause: Duration| since_last_complaint.is_none_or(|since| since >= pause.max(self.timing.journal_wait));
        let is_overdue = |at: Monotonic| now.since(at) >= self.timing.journal_wait;
        let overdue = self.offered.iter().filter(|(_, at)| is_overdue(**at));
        if has_paused(self.pause) {
            return overdue.min_by_key(|(_, at)| **at).map(|(cause, _)| *cause);
        }
        let has_peer_complaint = |cause: &GrievanceCause| {
            let mut complaints = self.peer_complaints.values();
            complaints.any(|complaint| {
                complaint.leader_term == leader_term && complaint.cause == *cause && self.is_active(complaint, now)
            })
        };
        let mut overdue = overdue.map(|(cause, _)| *cause);
        overdue.find(has_peer_complaint).filter(|_| has_paused(self.pause / 2))
    }

    /// Whether this node may campaign now.
    ///
    /// A majority must complain, and the leases that it gave this leader must have run out. The complaining nodes then
    /// campaign one after another. The node with the longest log goes first, because a node with a shorter log could
    /// not get its vote.
    fn may_campaign(&self, now: Monotonic, leader_term: LeaderTerm, voters: &BTreeSet<u64>) -> bool {
        let Some(last_complaint) = self.last_complaint else {
            return false;
        };
        let own_rank = (last_complaint.log_end, self.own_id);
        let peer_complaints = self.peer_complaints.iter().map(|(peer, complaint)| (*peer, *complaint));
        let complaints = peer_complaints.chain([(self.own_id, last_complaint)]).filter(|(node, complaint)| {
            voters.contains(node) && complaint.leader_term == leader_term && self.is_active(complaint, now)
        });
        let mut complaint_times = Vec::new();
        let mut nodes_ahead: u32 = 0;
        for (node, complaint) in complaints {
            complaint_times.push(complaint.at);
            if (complaint.log_end, node) > own_rank {
                nodes_ahead += 1;
            }
        }
        complaint_times.sort();
        // The time of the complaint that has completed the majority.
        let Some(majority_since) = complaint_times.get(voters.len() / 2) else {
            return false;
        };
        // Add one heartbeat, because a message just before the complaint may still have been
        // answered. Add two more heartbeats for each node that campaigns before this one.
        let wait = self.timing.lease + self.timing.heartbeat * (1 + 2 * nodes_ahead);
        now.since(*majority_since) >= wait
    }

    fn is_active(&self, complaint: &Complaint, now: Monotonic) -> bool {
        now.since(complaint.at) < self.timing.complaint_duration()
    }
}

#[cfg(test)]
mod tests;
