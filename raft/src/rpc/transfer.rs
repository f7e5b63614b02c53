//! The append that is on its way to one follower. It may take longer than openraft waits.
//!
//! ```text
//!   openraft   append ──200 ms──✗ the same ──200 ms──✗ the same ──▶ answer
//!   here       ├─────────────── one transfer ─────────────────────▶┘
//! ```
//!
//! openraft drops an append after one heartbeat, and then repeats it. On a narrow or long link no
//! repeat would ever arrive. So the transfer has a deadline of its own, which grows with its size,
//! and the repeat waits for the same transfer.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use openraft::raft::AppendEntriesRequest;
use redlatch_link::world::Monotonic;
use redlatch_proto::v1;
use tonic::Status;

use crate::engine::Engine;
use crate::log::config::{LogId, Timing, TypeConfig};
use crate::peer::links::Links;
use crate::peer::wire;
use crate::planted::Bug;
use crate::rpc::append_stream::{AppendPath, append_alone};
use crate::shared::Shared;

/// An append gets no further entry once its entries have this many bytes.
pub const APPEND_BYTES_MAX: usize = 2 << 20;

/// A larger append takes the link for snapshots, so that heartbeats and read points do not wait
/// behind it. At 5 Mbit/s this many bytes take 105 ms.
const CONTROL_BYTES_MAX: usize = 64 << 10;

/// Slowest allowed rate of a transfer. Four followers that share 5 Mbit/s get half as much again.
const BYTES_PER_SECOND_MIN: u64 = 100_000;

/// Heartbeats that an append may take in addition to the time for its bytes.
const ALLOWANCE_HEARTBEATS: u64 = 5;

/// How long this many bytes may take.
pub(crate) fn time_for(bytes: usize) -> Duration {
    Duration::from_millis(bytes as u64 * 1_000 / BYTES_PER_SECOND_MIN)
}

fn deadline(timing: Timing, bytes: usize) -> Duration {
    Duration::from_millis(timing.heartbeat_ms * ALLOWANCE_HEARTBEATS) + time_for(bytes)
}

/// The entries of an append, and when it was sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sent {
    pub(crate) previous: Option<LogId>,
    /// The last entry, or `previous` if the append has none.
    pub(crate) last: Option<LogId>,
    pub(crate) at: Monotonic,
}

impl Sent {
    pub(crate) fn now(previous: Option<LogId>, last: Option<LogId>) -> Sent {
        let at = Monotonic::now();
        Sent { previous, last, at }
    }

    pub(crate) fn has_entries(&self) -> bool {
        self.last != self.previous
    }

    /// Whether this append is the beginning of `rpc`, or all of it.
    fn begins(&self, rpc: &AppendEntriesRequest<TypeConfig>) -> bool {
        let mut ids = rpc.entries.iter().map(|entry| Some(entry.log_id));
        self.previous == rpc.prev_log_id && (!self.has_entries() || ids.any(|id| id == self.last))
    }
}

/// An append that has ended.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) sent: Sent,
    pub(crate) answer: Result<v1::AppendResponse, Status>,
}

impl Ended {
    /// Whether the peer's answer is also an answer to `rpc`.
    pub(crate) fn answers(&self, rpc: &AppendEntriesRequest<TypeConfig>) -> bool {
        self.answer.is_ok() && self.sent.begins(rpc)
    }
}

/// The appends to one follower. At most one is on its way.
#[derive(Debug)]
pub(crate) struct Transfers {
    /// Closed while a transfer has it.
    pub(crate) path: AppendPath,
    running: Option<Transfer>,
    bytes_max: usize,
}

struct Transfer {
    sent: Sent,
    /// Never locked. The mutex only makes this type `Sync`, as openraft demands.
    end: Mutex<BoxFuture<'static, (AppendPath, Result<v1::AppendResponse, Status>)>>,
}

impl fmt::Debug for Transfer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.sent.fmt(f)
    }
}

impl Transfers {
    pub(crate) fn new() -> Transfers {
        Transfers { path: AppendPath::default(), running: None, bytes_max: APPEND_BYTES_MAX }
    }

    /// The next append gets no further entry once its entries have this many bytes.
    pub(crate) fn bytes_max(&self) -> usize {
        self.bytes_max
    }

    /// The append that an earlier call has left on its way.
    pub(crate) fn running(&self) -> Option<Sent> {
        let running = self.running.as_ref().map(|it| it.sent);
        running.filter(|_| !Bug::SlowAppendsRepeated.planted())
    }

    /// Sends an append and waits for its end. If the future is dropped, the append goes on.
    pub(crate) async fn send<E: Engine>(
        &mut self,
        shared: &Arc<Shared<E>>,
        peer: u64,
        sent: Sent,
        message: v1::AppendRequest,
    ) -> Ended {
        let (shared, mut path) = (Arc::clone(shared), std::mem::take(&mut self.path));
        let end = async move {
            let bytes = message.entries.iter().map(Vec::len).sum();
            let (links, deadline) = (&shared.links, deadline(shared.timing, bytes));
            let answer = match bytes > CONTROL_BYTES_MAX {
                true => append_in_bulk(links, peer, deadline, message).await,
                false => path.append(links, peer, deadline, message).await,
            };
            (path, answer)
        };
        let end = Mutex::new(end.boxed());
        let end = self.running.insert(Transfer { sent, end }).end().await;
        self.record(sent, end)
    }

    /// Waits for the end of the append that is on its way. `None` if there is none.
    pub(crate) async fn resume(&mut self) -> Option<Ended> {
        let running = self.running.as_mut()?;
        let (sent, end) = (running.sent, running.end().await);
        Some(self.record(sent, end))
    }

    fn record(&mut self, sent: Sent, (path, answer): (AppendPath, Result<v1::AppendResponse, Status>)) -> Ended {
        (self.path, self.running) = (path, None);
        if sent.has_entries() {
            self.bytes_max = next_bytes_max(self.bytes_max, answer.is_ok());
        }
        Ended { sent, answer }
    }
}

impl Transfer {
    async fn end(&mut self) -> (AppendPath, Result<v1::AppendResponse, Status>) {
        let end = self.end.get_mut();
        end.unwrap_or_else(PoisonError::into_inner).await
    }
}

/// Appends become smaller while they fail. A link that loses connections then still makes progress.
fn next_bytes_max(bytes_max: usize, was_answered: bool) -> usize {
    let next = match was_answered {
        true => bytes_max * 2,
        false => bytes_max / 2,
    };
    next.clamp(CONTROL_BYTES_MAX / 2, APPEND_BYTES_MAX)
}

async fn append_in_bulk(
    links: &Links,
    peer: u64,
    deadline: Duration,
    message: v1::AppendRequest,
) -> Result<v1::AppendResponse, Status> {
    let mut client = links.bulk(peer)?;
    let answer = links.call(deadline, message, |request| async move { client.append(request).await });
    answer.await
}

/// Sends an append without entries beside a transfer, so that the follower still hears its leader.
pub(crate) async fn heartbeat<E: Engine>(
    shared: Arc<Shared<E>>,
    peer: u64,
    previous: Option<LogId>,
    mut message: v1::AppendRequest,
) -> Ended {
    message.previous = previous.as_ref().map(wire::log_id_out);
    let sent = Sent::now(previous, previous);
    let answer = append_alone(&shared.links, peer, deadline(shared.timing, 0), message).await;
    Ended { sent, answer }
}

#[cfg(test)]
mod tests {
    use openraft::{CommittedLeaderId, EntryPayload};

    use super::*;
    use crate::log::config::{Entry, Vote};

    fn id(index: u64) -> LogId {
        LogId::new(CommittedLeaderId::new(3, 0), index)
    }

    #[test]
    fn a_late_answer_counts_only_for_an_append_with_the_same_beginning() {
        let blank = |index| Entry { log_id: id(index), payload: EntryPayload::Blank };
        let rpc = AppendEntriesRequest {
            vote: Vote::new_committed(3, 1),
            prev_log_id: Some(id(9)),
            entries: (10..=12).map(blank).collect(),
            leader_commit: None,
        };
        let begins = |previous, last| Sent::now(Some(id(previous)), Some(id(last))).begins(&rpc);
        assert!(begins(9, 9) && begins(9, 11) && begins(9, 12));
        assert!(!begins(9, 13) && !begins(8, 11) && !begins(10, 12));
    }

    #[test]
    fn appends_shrink_while_they_fail_and_grow_again() {
        let after = |start, answers: &[bool]| {
            let answers = answers.iter().copied();
            answers.fold(start, next_bytes_max)
        };
        assert_eq!(after(APPEND_BYTES_MAX, &[false]), APPEND_BYTES_MAX / 2);
        let smallest = after(APPEND_BYTES_MAX, &[false; 20]);
        assert!(smallest > 0 && smallest < CONTROL_BYTES_MAX);
        assert_eq!(after(smallest, &[true; 20]), APPEND_BYTES_MAX);
    }
}
