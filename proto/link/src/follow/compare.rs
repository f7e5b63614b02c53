//! Compares what a follower has read with the statuses of a majority of nodes. Finds out whether a node has left out
//! leaves, and where to read again.
//!
//! ```text
//!   fresh statuses of a majority ─▶ ReadPoint ─┬─ more leaves than were read          ─▶ behind: read on
//!                                              ├─ fewer, after an expired time slice  ─▶ invented: read again
//!                                              ├─ later governance than was read      ─▶ left out: read again
//!                                              ├─ more latches than are proven        ─▶ left out: read again
//!                                              └─ none of these                       ─▶ caught up
//! ```
//!
//! Every majority holds every committed leaf. So a follower that has caught up with a majority has missed nothing that
//! is compared here. A node that overstates its progress only makes the follower read again. It cannot make the
//! follower accept anything.
//!
//! A status from another history of the journal does not count as an answer. If that history is a later one, the
//! follower searches for the root's act that began it.

use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use redlatch_base::world::Monotonic;
use redlatch_types::in_force::GovernanceInForce;
use redlatch_types::records::{NodeStatement, Roster};
use redlatch_types::{AutonomyEpoch, ConstitutionEpoch, Digest, KeyEpoch, LatchNumber, RosterEpoch};

use super::{Follower, PendingReadPoint, TIME_SLICE_MIN};
use crate::nodes::{CallError, Nodes};

/// How long the follower tries to reach a read point. There is a limit, because a faulty node may have overstated the
/// journal's size.
const READ_POINT_LIFETIME: Duration = Duration::from_secs(10);

/// The highest values in fresh statuses of a majority of the voters. A follower must reach them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadPoint {
    /// The journal has at least this many leaves.
    pub size: u64,
    /// The number of the last latch; 0 if there is none.
    pub latches: LatchNumber,
    /// A state time that at least one honest node has reached.
    pub state_time: u64,
    /// Epoch of the roster in force.
    pub roster_epoch: RosterEpoch,
    /// Epoch of the constitution in force.
    pub constitution_epoch: ConstitutionEpoch,
    /// The autonomy epoch in force.
    pub autonomy_epoch: AutonomyEpoch,
    /// Epoch of the quorum key in force; 0 if there is none.
    pub quorum_key_epoch: KeyEpoch,
}

impl ReadPoint {
    /// Returns the position from which to read again if the majority has later governance than `known`, because then a
    /// node has left something out. `None` if `known` is up to date.
    pub fn missing_from(&self, known: &GovernanceInForce) -> Option<u64> {
        let key = known.quorum_key.as_ref().map(|it| it.epoch);
        let has_later_change = self.roster_epoch > known.roster.roster_epoch
            || self.constitution_epoch > known.constitution.constitution_epoch
            || self.quorum_key_epoch > key.unwrap_or_default();
        let has_later_epoch = self.autonomy_epoch > known.autonomy_epoch;
        // Autonomy epochs are applied independently of the other changes, so they have their own position. The leaf of
        // a missed epoch may lie before the last known change.
        let from_change = has_later_change.then_some(known.next);
        let from_epoch = has_later_epoch.then_some(known.epoch_next);
        from_change.into_iter().chain(from_epoch).min()
    }
}

/// The latches that a follower has proven.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProvenLatches {
    /// Every latch up to this one is proven.
    pub up_to: LatchNumber,
    /// Position of that latch; 0 if it is not known.
    pub at: u64,
}

/// How far a follower is, compared with a majority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncState {
    /// Some leaves are not read or not proven yet.
    Behind,
    /// Something was left out. The follower reads again, from another node.
    Incomplete,
    /// The follower has missed nothing that is compared.
    CaughtUp,
}

impl Follower {
    /// Asks the voters of the roster in force how far the journal is.
    ///
    /// Returns the previous read point again until the follower has reached it. Otherwise the follower would never
    /// catch up with a journal that grows all the time.
    ///
    /// # Errors
    /// [`CallError::Unavailable`] if no majority answers before the deadline.
    pub async fn read_point(&mut self, nonce: Digest, deadline: Duration) -> Result<ReadPoint, CallError> {
        if let Some(PendingReadPoint { point, requested_at }) = self.pending_point {
            if requested_at.elapsed() < READ_POINT_LIFETIME {
                return Ok(point);
            }
            self.pending_point = None;
        }
        let history = self.trust().policy().origin().history;
        let roster = &self.trust().in_force().roster;
        let answers = ask_voters(self.nodes(), roster, history, nonce, deadline).await;
        if answers.may_have_later_history {
            self.start_history_search();
        }
        answers.read_point
    }

    /// Returns the position at which reading must pause: the size of the pending read point, if there is one. That read
    /// point says nothing about later leaves, so the comparison must happen exactly there. Forgets a read point that is
    /// reached or too old. So if the caller does not compare during the pause, the next read simply continues.
    pub(super) fn pause_position(&mut self) -> Option<u64> {
        let pending_point = self.pending_point.filter(|pending| {
            pending.point.size > self.position() && pending.requested_at.elapsed() < READ_POINT_LIFETIME
        });
        self.pending_point = pending_point;
        pending_point.map(|pending| pending.point.size)
    }

    /// Whether the follower has just reached a pending read point.
    pub fn has_reached_read_point(&self) -> bool {
        self.pending_point.is_some_and(|pending| pending.point.size == self.position())
    }

    /// Compares the follower with a read point. Callers that follow latches pass the `latches` that they have proven.
    /// If something was left out, reading begins again there.
    pub fn compare(&mut self, point: &ReadPoint, latches: Option<ProvenLatches>) -> SyncState {
        if self.position() < point.size {
            self.pending_point =
                self.pending_point.or_else(|| Some(PendingReadPoint { point: *point, requested_at: Monotonic::now() }));
            return SyncState::Behind;
        }
        self.pending_point = None;
        // A node that has used up its time slice may have invented the leaves beyond the read point. So if the follower
        // is past that point, it reads again from where the slice began.
        let is_past_end = self.position() > point.size;
        if let Some(from) = self.maybe_invented_from.take_if(|_| is_past_end) {
            self.rewind(from);
            return SyncState::Incomplete;
        }
        let incomplete_latches = latches.filter(|proven| proven.up_to < point.latches);
        let missing_change = point.missing_from(self.trust().in_force());
        if missing_change.is_some() && self.awaits_change() {
            return SyncState::Behind;
        }
        match missing_change.or(incomplete_latches.map(|proven| proven.at)) {
            Some(from) => {
                self.reread(from);
                SyncState::Incomplete
            }
            None => {
                // Go back to the read point. Leaves beyond it may be invented, and the follower must not skip the real
                // leaves at those positions.
                self.rewind(point.size);
                self.time_slice = None;
                self.slice_length = TIME_SLICE_MIN;
                self.maybe_invented_from = None;
                SyncState::CaughtUp
            }
        }
    }
}

/// What the voters say about the end of the journal.
struct VoterAnswers {
    read_point: Result<ReadPoint, CallError>,
    may_have_later_history: bool,
}

/// Asks every voter for a fresh signed status until a majority has answered. Only statuses of this history count.
async fn ask_voters(nodes: &Nodes, roster: &Roster, history: u64, nonce: Digest, deadline: Duration) -> VoterAnswers {
    let mut requested: FuturesUnordered<_> =
        roster.voters().map(|voter| nodes.status(voter.name.as_str(), nonce, None, deadline)).collect();
    let mut statuses = Vec::new();
    let mut failure = CallError::Unavailable("no node of the roster has an address".to_owned());
    let mut may_have_later_history = false;
    while let Some(answer) = requested.next().await {
        match answer {
            Ok(status) if status.record().history == history => {
                statuses.push(status.record().clone());
            }
            Ok(status) => {
                let found = status.record().history;
                may_have_later_history |= found > history;
                let text = format!("a node is in history {found} of the journal, not in {history}");
                failure = CallError::Unavailable(text);
            }
            Err(error) => {
                // An invalid status also hints at a later history, because a recovery may have replaced the node's
                // keys.
                may_have_later_history |= matches!(error, CallError::Misbehaved { .. });
                failure = error;
            }
        }
        if statuses.len() >= roster.majority() {
            return VoterAnswers {
                read_point: Ok(majority_read_point(&statuses, roster)),
                may_have_later_history: false,
            };
        }
    }
    VoterAnswers { read_point: Err(failure), may_have_later_history }
}

fn majority_read_point(statuses: &[NodeStatement], roster: &Roster) -> ReadPoint {
    let mut times: Vec<u64> = statuses.iter().map(|it| it.state_time).collect();
    times.sort_unstable_by(|a, b| b.cmp(a));
    // At most `faulty_max` voters are faulty. So skip that many of the highest times: an honest voter has reached the
    // next.
    let faulty_max = roster.voters().count().saturating_sub(1) / 2;
    let highest = |of: fn(&NodeStatement) -> u64| statuses.iter().map(of).max().unwrap_or(0);
    ReadPoint {
        size: highest(|it| it.tree_size),
        latches: LatchNumber(highest(|it| it.latch_epoch.0)),
        state_time: times.get(faulty_max).copied().unwrap_or(0),
        roster_epoch: RosterEpoch(highest(|it| it.roster_epoch.0)),
        constitution_epoch: ConstitutionEpoch(highest(|it| it.constitution_epoch.0)),
        autonomy_epoch: AutonomyEpoch(highest(|it| it.autonomy_epoch.0)),
        quorum_key_epoch: KeyEpoch(highest(|it| it.quorum_key_epoch.0)),
    }
}
