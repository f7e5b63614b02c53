//! The read point: a log position that is at least as high as every entry committed before the
//! request. After this node has applied it, reads are linearizable. A majority confirms the
//! position. The leader alone cannot, because it may have been deposed.
//!
//! This node asks a majority for the ends of their logs, and takes the highest. Every committed entry is durable on a
//! majority, so no committed entry is above that end. Once this node has applied the log up to there, its state is not
//! stale. A deposed or isolated leader gets no majority and so no read point.

use std::sync::PoisonError;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use redlatch_base::world;
use redlatch_proto::v1;
use redlatch_store::Engine;
use tonic::Status;

use crate::apply::machine::AppliedPosition;
use crate::log::config::LogId;
use crate::members::membership::Seats;
use crate::peer::wire;
use crate::shared::SharedNode;

const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);
/// The peers that have confirmed the last read point are asked first, and the other peers only
/// after this time. Together with this node they are a majority, so the other calls are usually needless.
const SPARE_CALL_DELAY: Duration = Duration::from_millis(5);

/// Proof that data read afterwards is at least as new as the request. Only
/// [`crate::node::RaftNode::read_point`] creates one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReadPoint {
    /// The applied position when the point was reached.
    pub applied_position: AppliedPosition,
}

/// Why there is no read point. No permission may rest on this node's state then.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadPointError {
    /// Too few nodes answered.
    #[error("no majority answered")]
    NoMajority,
    /// This node did not apply the entry in time.
    #[error("the state is behind the read point")]
    Behind,
}

/// Finds the point and waits until this node has applied it, both within `deadline`.
pub(crate) async fn reach<E: Engine>(shared: &SharedNode<E>, deadline: Duration) -> Result<ReadPoint, ReadPointError> {
    if shared.raft().is_err() {
        return Err(ReadPointError::NoMajority);
    }
    let preferred = shared.read_point_peers.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let (reached, peers) = match confirm(shared, deadline, &preferred).await {
        Ok(ConfirmedPoint { point, peers }) => (Ok(point), peers),
        // After a failure, prefer no peer. A peer may keep reporting an entry that never commits.
        Err(error) => (Err(error), Vec::new()),
    };
    *shared.read_point_peers.lock().unwrap_or_else(PoisonError::into_inner) = peers;
    reached
}

struct ConfirmedPoint {
    point: ReadPoint,
    peers: Vec<u64>,
}

/// The highest log end that some nodes have reported, and the peers among them.
struct HighestLogEnd {
    last: Option<LogId>,
    peers: Vec<u64>,
}

/// Like [`reach`], and asks the `preferred` peers first.
async fn confirm<E: Engine>(
    shared: &SharedNode<E>,
    deadline: Duration,
    preferred: &[u64],
) -> Result<ConfirmedPoint, ReadPointError> {
    let started = world::Monotonic::now();
    let log_end = world::timeout(deadline, majority_log_end(shared, preferred)).await;
    let HighestLogEnd { last: target, peers } = log_end.unwrap_or(Err(ReadPointError::NoMajority))?;
    let time_left = deadline.saturating_sub(started.elapsed());
    let mut applied_positions = shared.machine.watch_applied_position();
    let applied =
        world::timeout(time_left, applied_positions.wait_for(|applied_position| applied_position.log_id() >= target))
            .await;
    match applied {
        // If the process was suspended, the answers may be older than the deadline allows.
        Ok(Ok(_)) if started.elapsed() > deadline => Err(ReadPointError::Behind),
        Ok(Ok(applied_position)) => {
            Ok(ConfirmedPoint { point: ReadPoint { applied_position: *applied_position }, peers })
        }
        Ok(Err(_)) | Err(_) => Err(ReadPointError::Behind),
    }
}

/// Returns the highest last log id among a majority of voters. This node is part of the
/// majority if it is a voter.
async fn majority_log_end<E: Engine>(
    shared: &SharedNode<E>,
    preferred: &[u64],
) -> Result<HighestLogEnd, ReadPointError> {
    let seats = Seats::of(&shared.known_roster());
    let peers: Vec<u64> = shared.connections.peers().into_iter().filter(|peer| seats.voters.contains(peer)).collect();
    let needed = seats.majority().saturating_sub(usize::from(shared.machine.counts_for_majority()));
    let own_end = shared.log_store.durable().last;
    let calls = peers.into_iter().map(|peer| (peer, fetch_log_end(shared, peer))).collect();
    let of_peers = first_answers(calls, needed, preferred, SPARE_CALL_DELAY).await?;
    Ok(HighestLogEnd { last: of_peers.last.max(own_end), ..of_peers })
}

/// Runs the calls until `needed` peers have answered.
/// If any peers are preferred, the other calls begin only after `spare_call_delay`.
async fn first_answers<F: Future<Output = Result<Option<LogId>, Status>>>(
    calls: Vec<(u64, F)>,
    needed: usize,
    preferred: &[u64],
    spare_call_delay: Duration,
) -> Result<HighestLogEnd, ReadPointError> {
    let mut running = FuturesUnordered::new();
    for (peer, call) in calls {
        let is_spare = !preferred.is_empty() && !preferred.contains(&peer);
        running.push(async move {
            if is_spare {
                world::sleep(spare_call_delay).await;
            }
            (peer, call.await)
        });
    }
    let mut answered = Vec::new();
    let mut highest = None;
    while answered.len() < needed {
        match running.next().await {
            None => return Err(ReadPointError::NoMajority),
            Some((_, Err(status))) => tracing::debug!(%status, "no answer for a read point"),
            Some((peer, Ok(last))) => {
                highest = highest.max(last);
                answered.push(peer);
            }
        }
    }
    Ok(HighestLogEnd { last: highest, peers: answered })
}

async fn fetch_log_end<E: Engine>(shared: &SharedNode<E>, peer: u64) -> Result<Option<LogId>, Status> {
    let connections = &shared.connections;
    let mut client = connections.control(peer)?;
    let message = v1::ReadPointRequest { sender: shared.own_id };
    let answer =
        connections.call(peer, ANSWER_TIMEOUT, message, |request| async move { client.read_point(request).await });
    let answer = answer.await?;
    Ok(answer.last_log_id.map(wire::log_id_in))
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::cell::RefCell;

    use super::*;

    /// Asks the peers 2 and 3 for one answer. Returns who has answered, and who was asked.
    async fn ask(offline: &[u64], preferred: &[u64], spare_call_delay: Duration) -> (Option<Vec<u64>>, Vec<u64>) {
        let asked = RefCell::new(Vec::new());
        let call = async |peer: u64| {
            asked.borrow_mut().push(peer);
            if offline.contains(&peer) { Err(Status::unavailable("offline")) } else { Ok(None) }
        };
        let answered = first_answers(vec![(2, call(2)), (3, call(3))], 1, preferred, spare_call_delay).await;
        (answered.ok().map(|log_end| log_end.peers), asked.take())
    }

    #[tokio::test]
    async fn asks_other_peers_only_if_the_preferred_ones_do_not_answer() {
        let hour = Duration::from_secs(3_600);
        assert_eq!(ask(&[], &[3], hour).await, (Some(vec![3]), vec![3]));
        assert_eq!(ask(&[3], &[3], SPARE_CALL_DELAY).await.0, Some(vec![2]));
        assert_eq!(ask(&[2], &[], hour).await.0, Some(vec![3]));
        assert_eq!(ask(&[2, 3], &[3], SPARE_CALL_DELAY).await.0, None);
    }
}
