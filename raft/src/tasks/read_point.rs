//! The read point: a log position that is at least as high as every entry committed before the
//! request. After this node has applied it, reads are linearizable. A majority confirms the
//! position. The leader alone cannot, because it may have been deposed.
//!
//! Every committed entry is durable on a majority. So the highest last log id of any majority is at
//! least as high. Once this node has applied that entry, its state is not stale. A deposed or
//! isolated leader gets no majority and so no read point.

use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use redlatch_base::world;
use redlatch_proto::v1;
use tonic::Status;

use crate::apply::machine::AppliedPosition;
use crate::engine::Engine;
use crate::log::config::LogId;
use crate::members::membership::Seats;
use crate::peer::wire;
use crate::shared::Shared;

const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);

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
pub(crate) async fn reach<E: Engine>(shared: &Shared<E>, deadline: Duration) -> Result<ReadPoint, ReadPointError> {
    if shared.raft().is_err() {
        return Err(ReadPointError::NoMajority);
    }
    let started = world::Monotonic::now();
    let target = world::timeout(deadline, majority_log_end(shared)).await.unwrap_or(Err(ReadPointError::NoMajority))?;
    let left = deadline.saturating_sub(started.elapsed());
    let mut applied_positions = shared.machine.watch_applied_position();
    let applied =
        world::timeout(left, applied_positions.wait_for(|applied_position| applied_position.log_id() >= target)).await;
    match applied {
        // If the process was suspended, the answers may be older than the deadline allows.
        Ok(Ok(_)) if started.elapsed() > deadline => Err(ReadPointError::Behind),
        Ok(Ok(applied_position)) => Ok(ReadPoint { applied_position: *applied_position }),
        Ok(Err(_)) | Err(_) => Err(ReadPointError::Behind),
    }
}

/// The highest last log id among a majority of voters, this node included if it is a voter.
async fn majority_log_end<E: Engine>(shared: &Shared<E>) -> Result<Option<LogId>, ReadPointError> {
    let seats = Seats::of(&shared.known_roster());
    let mut calls: FuturesUnordered<_> = shared
        .links
        .peers()
        .into_iter()
        .filter(|peer| seats.voters.contains(peer))
        .map(|peer| fetch_log_end(shared, peer))
        .collect();
    let mut answered = usize::from(shared.machine.counts());
    let mut highest = shared.log_store.durable().last;
    while answered < seats.majority() {
        match calls.next().await {
            None => return Err(ReadPointError::NoMajority),
            Some(Err(status)) => tracing::debug!(%status, "no answer for a read point"),
            Some(Ok(last)) => {
                highest = highest.max(last);
                answered += 1;
            }
        }
    }
    Ok(highest)
}

async fn fetch_log_end<E: Engine>(shared: &Shared<E>, peer: u64) -> Result<Option<LogId>, Status> {
    let links = &shared.links;
    let mut client = links.control(peer)?;
    let message = v1::ReadPointRequest { sender: shared.own_id };
    let answer = links.call(peer, ANSWER_TIMEOUT, message, |request| async move { client.read_point(request).await });
    let answer = answer.await?;
    Ok(answer.last_log_id.map(wire::log_id_in))
}
