//! Appends of a leader to one follower. They share one long gRPC stream, because opening a call for
//! each append would cost more than the append itself. The leader sends without waiting for answers.
//!
//! ```text
//!   leader    append 1, append 2, empty append 3  ─▶ one stream ─▶ each is checked, synced and answered
//!                     answers 1, 2, 3, in order ◀─────────────────────────┘
//! ```
//!
//! openraft passes its appends to `network.rs` in sequences. A stream is used for the next sequence only if all its
//! answers were read. Otherwise a late answer could be taken for the answer to a later append.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::channel::mpsc;
use futures::stream::{self, BoxStream, Fuse};
use futures::{Stream, StreamExt, TryStreamExt};
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};
use redlatch_base::Ignore;
use redlatch_base::world::{self, Monotonic};
use redlatch_proto::v1;
use redlatch_store::Engine;
use tonic::{Request, Status};

use crate::log::config::{LogId, TypeConfig, Vote};
use crate::log::entry;
use crate::peer::connections::PeerSession;
use crate::peer::wire;
use crate::planted::Bug;
use crate::shared::SharedNode;

/// A follower gets no further append while this many bytes of entries are unanswered.
pub(crate) const APPEND_BYTES_MAX: usize = 2 << 20;

/// Most unanswered appends to one follower. At this limit, new entries wait, and then go together in one append.
const UNANSWERED_MAX: usize = 8;

/// How long an empty append is held back. It only reports the commit position, as a later append with entries would.
const EMPTY_APPEND_DELAY: Duration = Duration::from_millis(1);

/// Slowest allowed rate of a transfer. Each of four followers that share 5 Mbit/s gets about 1.5 times this rate.
const BYTES_PER_SECOND_MIN: u64 = 100_000;

/// How long an append may take in addition to the time for its bytes, in heartbeat intervals.
const ALLOWANCE_HEARTBEATS: u32 = 5;

type Append = AppendEntriesRequest<TypeConfig>;

/// Returns how long the transfer of this many bytes may take.
pub(crate) fn time_for(bytes: usize) -> Duration {
    Duration::from_millis(bytes as u64 * 1_000 / BYTES_PER_SECOND_MIN)
}

/// What a stream is for. Heartbeats use another connection, so they never wait behind entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Traffic {
    Entries,
    Heartbeats,
}

/// How appends reach one follower.
pub(crate) struct AppendPath<E: Engine> {
    shared: Arc<SharedNode<E>>,
    peer: u64,
    traffic: Traffic,
    /// The last entry that this leader had applied when it created this path. Appends report at least this entry as
    /// committed.
    ///
    /// A restarted leader knows no other commit position at first. But a follower may need a commit position, to apply
    /// the roster that permits a membership in the log. The value is read only once, because later this node may have
    /// applied entries of the next leader.
    applied: Option<LogId>,
    /// The last entry that the peer has acknowledged.
    acknowledged: Option<LogId>,
    /// An open stream without unanswered appends. The mutex only makes this type `Sync` for openraft.
    idle: Mutex<Option<AppendStream>>,
}

struct AppendStream {
    session: Option<PeerSession>,
    requests: mpsc::UnboundedSender<v1::AppendRequest>,
    answers: BoxStream<'static, Result<v1::AppendResponse, Status>>,
}

impl<E: Engine> AppendPath<E> {
    pub(crate) fn new(shared: Arc<SharedNode<E>>, peer: u64, traffic: Traffic) -> Self {
        let applied = shared.machine.applied_position().log_id();
        Self { shared, peer, traffic, applied, acknowledged: None, idle: Mutex::new(None) }
    }

    /// Sends `appends`, and yields the checked answers. The stream ends after the first answer that is not a full
    /// success.
    pub(crate) fn send<S: Stream<Item = Append> + Send + Unpin>(
        &mut self,
        appends: S,
    ) -> Result<impl Stream<Item = Result<AppendResult<TypeConfig>, Status>> + Send, Status> {
        let idle = self.idle.get_mut().unwrap_or_else(PoisonError::into_inner).take();
        let stream = idle.map_or_else(|| self.open(), Ok)?;
        let pipeline = AppendPipeline {
            path: self,
            stream,
            appends: appends.fuse(),
            empty_append: None,
            unanswered: VecDeque::new(),
            waits_since: Monotonic::now(),
        };
        Ok(stream::try_unfold(Some(pipeline), |pipeline| async move {
            let Some(mut pipeline) = pipeline else { return Ok(None) };
            let Some(AnsweredAppend { result, last }) = pipeline.next_result().await? else {
                // All appends are answered, so the next sequence can use this stream.
                pipeline.path.idle = Mutex::new(Some(pipeline.stream));
                return Ok(None);
            };
            let is_full_success = result == Ok(last);
            Ok(Some((result, is_full_success.then_some(pipeline))))
        }))
    }

    /// Prepares a stream. Its first appends leave together with the call, which saves a round trip.
    fn open(&self) -> Result<AppendStream, Status> {
        let shared = Arc::clone(&self.shared);
        let session = self.shared.connections.session(self.peer);
        let mut client = match self.traffic {
            Traffic::Entries => shared.connections.bulk(self.peer)?,
            Traffic::Heartbeats => shared.connections.control(self.peer)?,
        };
        let (requests, queued) = mpsc::unbounded();
        let mut request = Request::new(queued);
        shared.connections.add_call_metadata(self.peer, request.metadata_mut());
        let opened = async move { shared.connections.history.check_answer(client.appends(request).await) };
        let answers = stream::once(opened).map_ok(tonic::Response::into_inner).try_flatten().boxed();
        Ok(AppendStream { session, requests, answers })
    }
}

struct AnsweredAppend {
    result: AppendResult<TypeConfig>,
    /// The last entry of the append.
    last: Option<LogId>,
}

/// One sequence of openraft's appends on a stream.
struct AppendPipeline<'a, E: Engine, S> {
    path: &'a mut AppendPath<E>,
    stream: AppendStream,
    appends: Fuse<S>,
    /// Held back for a moment, because the next append may make it unnecessary.
    empty_append: Option<Append>,
    unanswered: VecDeque<SentAppend>,
    /// When the wait for the next answer began.
    waits_since: Monotonic,
}

impl<E: Engine, S: Stream<Item = Append> + Unpin> AppendPipeline<'_, E, S> {
    /// Sends appends until an answer arrives. Returns `None` once all appends are answered.
    async fn next_result(&mut self) -> Result<Option<AnsweredAppend>, Status> {
        while !self.appends.is_done() || !self.unanswered.is_empty() {
            let bytes = self.unanswered.iter().map(|sent| sent.bytes).sum();
            let has_room = bytes < APPEND_BYTES_MAX && self.unanswered.len() < UNANSWERED_MAX;
            let time_left = self.answer_timeout(bytes).saturating_sub(self.waits_since.elapsed());
            // If a receipt waits for a signed tree head, send the empty append at once. A peer signs only what it has
            // applied, and it applies only what it knows to be committed.
            let empty_append_due = world::timeout(EMPTY_APPEND_DELAY, self.path.shared.cosigner.tree_head_awaited());
            let to_send = tokio::select! {
                biased;
                answer = self.stream.answers.next() => return self.accept(answer).map(Some),
                append = self.appends.next(), if has_room && !self.appends.is_done() => match append {
                    Some(append) if append.entries.is_empty() => {
                        self.empty_append = Some(append);
                        continue;
                    }
                    // Entries replace the waiting empty append. After the last append, it is sent itself.
                    append => append.or(self.empty_append.take()),
                },
                _ = empty_append_due, if self.empty_append.is_some() => self.empty_append.take(),
                () = world::sleep(time_left), if !self.unanswered.is_empty() => {
                    return Err(Status::deadline_exceeded("the peer did not answer in time"));
                }
            };
            if let Some(append) = to_send {
                self.send(&append)?;
            }
        }
        Ok(None)
    }

    fn heartbeat(&self) -> Duration {
        Duration::from_millis(self.path.shared.timing.heartbeat_ms)
    }

    fn answer_timeout(&self, bytes: usize) -> Duration {
        if Bug::SlowAppendsRepeated.planted() {
            self.heartbeat()
        } else {
            self.heartbeat() * ALLOWANCE_HEARTBEATS + time_for(bytes)
        }
    }

    fn send(&mut self, append: &Append) -> Result<(), Status> {
        let AppendPath { shared, peer, traffic, .. } = &*self.path;
        shared.check_known_disk(*peer)?;
        if shared.connections.session(*peer) != self.stream.session {
            return Err(Status::unavailable("the peer has another address"));
        }
        if *traffic == Traffic::Heartbeats && shared.log_store.is_stalled(self.heartbeat()) {
            // Send no heartbeats while this leader's fsync hangs, so that the others elect a leader whose disk works.
            return Err(Status::unavailable("the disk of this leader does not answer"));
        }
        let entries: Vec<Vec<u8>> = append.entries.iter().map(entry::encode).collect();
        let sent = SentAppend::new(append, entries.iter().map(Vec::len).sum());
        // Record in the peer table only entries that this leader has synced. The peers remember that table, so
        // otherwise a power loss would look like a restored disk.
        shared.peer_memory.promise(&append.vote, sent.last().min(shared.log_store.durable().last).as_ref());
        let message = v1::AppendRequest {
            sender: shared.own_id,
            vote: Some(wire::vote_out(&append.vote)),
            previous: append.prev_log_id.as_ref().map(wire::log_id_out),
            committed: append.leader_commit.max(self.path.applied).as_ref().map(wire::log_id_out),
            entries,
            rows: wire::rows_out(&shared.peer_memory.table()),
        };
        if self.unanswered.is_empty() {
            self.waits_since = Monotonic::now();
        }
        self.unanswered.push_back(sent);
        self.stream
            .requests
            .unbounded_send(message)
            .ignore("sending fails only if the stream has ended; reading the next answer then reports the reason");
        Ok(())
    }

    /// Checks the answer to the oldest unanswered append.
    fn accept(&mut self, answer: Option<Result<v1::AppendResponse, Status>>) -> Result<AnsweredAppend, Status> {
        let answer = answer.ok_or_else(|| Status::unavailable("the peer ended the stream"))??;
        self.waits_since = Monotonic::now();
        // The peer may have rejoined with a new disk meanwhile. Its answer must then not be counted for the log of its
        // old disk.
        self.path.shared.check_known_disk(self.path.peer)?;
        self.path.shared.merge_rows(answer.rows)?;
        let checked = self.unanswered.pop_front().and_then(|sent| Some((sent.check(answer.result?)?, sent.last())));
        let (result, last) = checked.ok_or_else(|| Status::internal("the answer does not match the append request"))?;
        let AppendPath { acknowledged, traffic, .. } = &mut *self.path;
        match result {
            Ok(matching) => *acknowledged = matching.max(*acknowledged),
            // A conflict at an acknowledged entry means that the peer has lost data. Heartbeats refer only to
            // acknowledged entries, so this holds for each of their conflicts.
            Err(AppendError::Conflict { log_id, .. })
                if Some(log_id) <= *acknowledged || *traffic == Traffic::Heartbeats =>
            {
                return Err(Status::data_loss("the peer lacks an entry that it has acknowledged"));
            }
            Err(_) => {}
        }
        Ok(AnsweredAppend { result, last })
    }
}

/// An append that waits for its answer.
struct SentAppend {
    vote: Vote,
    previous: Option<LogId>,
    entries: Vec<LogId>,
    bytes: usize,
}

impl SentAppend {
    fn new(append: &Append, bytes: usize) -> SentAppend {
        let entries = append.entries.iter().map(|entry| entry.log_id).collect();
        SentAppend { vote: append.vote, previous: append.prev_log_id, entries, bytes }
    }

    fn last(&self) -> Option<LogId> {
        self.entries.last().copied().or(self.previous)
    }

    /// Converts the peer's answer for openraft. Returns `None` if no correct peer could give that answer, because
    /// openraft would panic on it.
    fn check(&self, answer: v1::append_response::Result) -> Option<AppendResult<TypeConfig>> {
        use v1::append_response::Result as PeerResult;
        match answer {
            PeerResult::Success(_) => Some(Ok(self.last())),
            PeerResult::Partial(partial) => {
                let matching = partial.matching.map(wire::log_id_in);
                (matching == self.previous || self.entries.contains(&matching?)).then_some(Ok(matching))
            }
            PeerResult::Conflict(_) => Some(Err(AppendError::Conflict { log_id: self.previous?, hint: None })),
            // A leader's vote is committed, so only a vote of a later term is higher.
            PeerResult::HigherVote(vote) if vote.term <= self.vote.leader_id.term => None,
            PeerResult::HigherVote(vote) => {
                Some(Err(AppendError::HigherVote(wire::answered_vote_in(Some(vote), &self.vote).ok()?)))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_answers_that_a_correct_peer_could_give() {
        let id = LogId::new_term_index;
        let sent = SentAppend {
            vote: Vote::new_committed(3, 1),
            previous: Some(id(2, 9)),
            entries: vec![id(3, 10), id(3, 11)],
            bytes: 0,
        };
        let check = |sent: &SentAppend, result: &_| sent.check(wire::append_result_out(result, sent.last()));
        let higher = |term| Err(AppendError::HigherVote(Vote::new_committed(term, 2)));
        let conflict = Err(AppendError::Conflict { log_id: id(2, 9), hint: None });
        for possible in [Ok(sent.previous), Ok(Some(id(3, 10))), Ok(sent.last()), higher(4), conflict.clone()] {
            assert_eq!(check(&sent, &possible), Some(possible));
        }
        for impossible in [Ok(None), Ok(Some(id(2, 10))), Ok(Some(id(3, 12))), higher(3)] {
            assert_eq!(check(&sent, &impossible), None);
        }
        assert_eq!(check(&SentAppend { previous: None, ..sent }, &conflict), None);
    }
}
