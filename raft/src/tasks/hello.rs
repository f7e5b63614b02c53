//! Checks this node's disk before Raft starts. The node asks every voter what it remembers of this
//! disk (`Hello`), until a majority, this node included, has answered. If a peer remembers more
//! than the disk holds, the disk has lost data. [`crate::peer::peers::judge_hello`] decides that.
//!
//! A node whose disk has lost data may rejoin, if its configuration allows that. It then starts with a vote and a boot
//! number above all that the peers remember ([`PromiseFloor`]).
//!
//! This file also fetches the chain of rosters, when the node meets peers that its own roster does not have.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use redlatch_base::world;
use redlatch_proto::v1;
use redlatch_store::Engine;
use tonic::Status;

use crate::alarm::FatalCause;
use crate::members::membership::Seats;
use crate::members::rejoined::{DiskCoveredSince, RejoinRecord};
use crate::peer::connections::call;
use crate::peer::floor::{self, PromiseFloor};
use crate::peer::peers::{DiskState, HelloVerdict, PeerRow, PeerTable, judge_hello};
use crate::peer::wire;
use crate::shared::SharedNode;

const ANSWER_TIMEOUT: Duration = Duration::from_millis(800);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// Pause between two requests for the chain of rosters. Each call of an unknown leader triggers a request, and a
/// removed node may keep calling for a long time.
const ROSTER_REQUEST_PAUSE: Duration = Duration::from_secs(1);

/// A peer remembers more of this node than its disk holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DiskRolledBack {
    /// The peer.
    pub(crate) peer: u64,
    /// The peer's row about this node.
    pub(crate) row: PeerRow,
}

/// The decision of [`check_own_disk`], without its calls.
struct DiskCheck {
    own_id: u64,
    disk: DiskState,
    may_rejoin: bool,
    /// Whether the disk counts as lost, even if no peer remembers more than it holds.
    must_rejoin: bool,
}

impl DiskCheck {
    fn new<E: Engine>(own_id: u64, disk: DiskState, rejoined: &RejoinRecord<E>, may_rejoin: bool) -> DiskCheck {
        let is_empty = disk.last_log.is_none() && rejoined.since() == DiskCoveredSince::Always;
        DiskCheck { own_id, disk, may_rejoin, must_rejoin: rejoined.was_log_cut() || (may_rejoin && is_empty) }
    }

    /// Returns the result of [`check_own_disk`], or `None` while more voters have to answer. The result is `Ok(None)`
    /// for an intact disk, and `Ok` with a floor if the node rejoins.
    fn judge(
        &self,
        answers: &BTreeMap<u64, PeerTable>,
        voters: &BTreeSet<u64>,
    ) -> Option<Result<Option<PromiseFloor>, DiskRolledBack>> {
        let rejoins = self.may_rejoin || self.must_rejoin;
        match judge_hello(self.own_id, &self.disk, answers, voters) {
            HelloVerdict::Start if !self.must_rejoin => Some(Ok(None)),
            HelloVerdict::Start | HelloVerdict::RolledBack { .. } if rejoins => {
                let mut floor = floor_above_others(self.own_id, answers, voters)?;
                // The disk may hold a vote that no table has. The floor must not lower it.
                floor.vote.term = floor.vote.term.max(self.disk.vote.term.saturating_add(1));
                Some(Ok(Some(floor)))
            }
            HelloVerdict::RolledBack { peer, row } => Some(Err(DiskRolledBack { peer, row })),
            HelloVerdict::Start | HelloVerdict::Wait => None,
        }
    }
}

/// Asks the peers about this disk until a majority has answered. Answers stay valid between retries, because peers do
/// not forget. Returns `None` if the disk has lost nothing.
///
/// With `may_rejoin`, a node whose disk has lost data may come back. The result is then a vote and an incarnation above
/// everything that a majority of the other voters remembers.
///
/// With `may_rejoin`, an empty disk always counts as lost, even if no peer remembers it. So if most disks are lost, the
/// organism stops and does not start anew.
///
/// A disk whose damaged log was cut also counts as lost. It rejoins even without `may_rejoin`, because the cut itself
/// has already needed that setting.
pub(crate) async fn check_own_disk<E: Engine>(
    shared: &SharedNode<E>,
    may_rejoin: bool,
) -> Result<Option<PromiseFloor>, DiskRolledBack> {
    let mut voters = shared.seats().voters;
    let mut answers = BTreeMap::new();
    // The table that an earlier boot left on this disk counts as this node's answer.
    answers.insert(shared.own_id, shared.peer_memory.table());
    let disk = shared.peer_memory.disk();
    let check = DiskCheck::new(shared.own_id, disk, &shared.rejoined, may_rejoin);
    loop {
        if let Some(outcome) = check.judge(&answers, &voters) {
            return outcome;
        }
        if !ask_remaining(shared, &mut answers).await {
            // No further peer has answered. All nodes that this disk knows may have been removed, so follow the chain
            // of rosters to the current nodes.
            fetch_rosters(shared).await;
            let update = shared.connections.follow(&shared.known_roster(), &BTreeSet::new());
            for error in update.errors {
                tracing::warn!(%error, "this node cannot connect to a node of the roster");
            }
            voters = Seats::of(&shared.known_roster()).voters;
            world::sleep(RETRY_PAUSE).await;
        }
    }
}

/// Asks until every other voter has confirmed a disk without a log: the empty disk of a production node, or a restored
/// disk. A majority is not enough: if two of three disks were wiped, only the third node remembers.
///
/// Until all voters have answered, this node neither votes nor accepts entries, and it cannot begin a journal.
pub(crate) async fn confirm_empty_disk<E: Engine>(shared: &SharedNode<E>) {
    let disk = shared.peer_memory.disk();
    let mut answers = BTreeMap::new();
    loop {
        ask_remaining(shared, &mut answers).await;
        let voters = shared.seats().voters;
        let verdict = judge_hello(shared.own_id, &disk, &answers, &voters);
        if let HelloVerdict::RolledBack { row, .. } = verdict {
            return shared.alarm.raise(FatalCause::RolledBack(row));
        }
        let is_silent = |node: &u64| *node != shared.own_id && !answers.contains_key(node);
        let silent: BTreeSet<u64> = voters.into_iter().filter(is_silent).collect();
        shared.set_unconfirmed_by(silent);
        if shared.is_disk_confirmed() {
            return;
        }
        world::sleep(RETRY_PAUSE).await;
    }
}

/// Returns the floor above everything that the other voters remember. `None` until the other voters that have answered
/// are a majority of all voters.
fn floor_above_others(own_id: u64, answers: &BTreeMap<u64, PeerTable>, voters: &BTreeSet<u64>) -> Option<PromiseFloor> {
    let is_other_with_answer = |node: &&u64| **node != own_id && answers.contains_key(node);
    let answered = voters.iter().filter(is_other_with_answer).count();
    (answered > voters.len() / 2).then(|| floor::floor(own_id, answers.values()))
}

/// Asks all configured nodes for the chain of rosters, and follows it as far as it is valid.
async fn fetch_rosters<E: Engine>(shared: &SharedNode<E>) {
    for (name, mut client) in shared.connections.configured_nodes() {
        let message = v1::ChainRequest { sender: shared.own_id };
        let answer = call(ANSWER_TIMEOUT, message, |request| async move { client.chain(request).await });
        match answer.await {
            Err(status) => tracing::debug!(name, %status, "the node sent no chain of rosters"),
            Ok(answer) => shared.learn_rosters(&answer.links),
        }
    }
}

/// Learns of new leaders. A node that was away does not know a leader that joined meanwhile. When
/// an unknown leader calls, this task asks for the chain of rosters. It also asks when a peer names
/// a later history of the journal.
pub(crate) async fn learn_unknown_leaders<E: Engine>(shared: Arc<SharedNode<E>>) {
    loop {
        tokio::select! {
                    biased;
                    () = shared.unknown_leader.notified() => {}
        () = shared.connections.directory().unknown_node_called() => {}
                    () = shared.connections.history.later_history_named() => {}
                }
        fetch_rosters(&shared).await;
        world::sleep(ROSTER_REQUEST_PAUSE).await;
    }
}

/// Asks the voters that have not answered yet. Returns whether any of them has answered now.
async fn ask_remaining<E: Engine>(shared: &SharedNode<E>, answers: &mut BTreeMap<u64, PeerTable>) -> bool {
    let unanswered: Vec<u64> =
        shared.connections.peers().into_iter().filter(|peer| !answers.contains_key(peer)).collect();
    let mut calls: FuturesUnordered<_> =
        unanswered.into_iter().map(|peer| say_hello(shared, peer).map(move |answer| (peer, answer))).collect();
    let before = answers.len();
    while let Some((peer, answer)) = calls.next().await {
        match answer {
            Ok(table) => {
                answers.insert(peer, table);
            }
            Err(status) => tracing::debug!(peer, %status, "no answer to hello"),
        }
    }
    answers.len() > before
}

async fn say_hello<E: Engine>(shared: &SharedNode<E>, peer: u64) -> Result<PeerTable, Status> {
    let connections = &shared.connections;
    let mut client = connections.control(peer)?;
    let message = v1::HelloRequest { sender: shared.own_id, incarnation: shared.peer_memory.incarnation() };
    let answer = connections.call(peer, ANSWER_TIMEOUT, message, |request| async move { client.hello(request).await });
    Ok(wire::rows_in(answer.await?.rows)?)
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;
    use redlatch_store::{Durability, SimDisk, WriteBatch};

    use super::*;
    use crate::members::rejoined::data_loss_record;
    use crate::peer::peers::{LogPosition, StoredVote};

    /// The term of the vote on the disk of node 1.
    const TERM: u64 = 7;
    const LOG: Option<LogPosition> = Some(LogPosition { term: 7, index: 40 });

    /// The check of node 1, whose store holds `stored`.
    fn check(stored: WriteBatch, last_log: Option<LogPosition>, may_rejoin: bool) -> DiskCheck {
        let engine = SimDisk::new().open().expect("opens");
        block_on(engine.write(stored, Durability::Buffered)).expect("writes");
        let disk =
            DiskState { incarnation: 3, vote: StoredVote { term: TERM, node: Some(2), committed: true }, last_log };
        let rejoined = RejoinRecord::open(engine).expect("opens");
        DiskCheck::new(1, disk, &rejoined, may_rejoin)
    }

    /// Judges the answers of these nodes, of three voters. They remember nothing of node 1. Returns
    /// `None` if the node waits, and otherwise the term of its floor.
    fn floor_term(check: &DiskCheck, answered: &[u64]) -> Option<Option<u64>> {
        let answers = answered.iter().map(|node| (*node, PeerTable::default()));
        let outcome = check.judge(&answers.collect(), &BTreeSet::from([1, 2, 3]))?;
        let floor = outcome.expect("no peer remembers more than the disk holds");
        Some(floor.map(|floor| floor.vote.term))
    }

    #[test]
    fn an_intact_disk_starts_without_a_floor_once_a_majority_has_answered() {
        for may_rejoin in [false, true] {
            let check = check(WriteBatch::new(), LOG, may_rejoin);
            assert_eq!(floor_term(&check, &[1]), None);
            assert_eq!(floor_term(&check, &[1, 2]), Some(None));
        }
    }

    #[test]
    fn a_cut_log_raises_the_vote_even_if_no_peer_remembers_more() {
        for may_rejoin in [false, true] {
            let check = check(data_loss_record(), LOG, may_rejoin);
            assert_eq!(floor_term(&check, &[1, 2]), None, "its own answer does not count");
            assert_eq!(floor_term(&check, &[1, 2, 3]), Some(Some(TERM + 1)));
        }
    }

    #[test]
    fn an_empty_disk_counts_as_lost_only_if_the_node_may_rejoin() {
        let returning = check(WriteBatch::new(), None, true);
        assert_eq!(floor_term(&returning, &[1, 2]), None);
        assert_eq!(floor_term(&returning, &[1, 2, 3]), Some(Some(TERM + 1)));
        let new = check(WriteBatch::new(), None, false);
        assert_eq!(floor_term(&new, &[1, 2]), Some(None));
    }
}
