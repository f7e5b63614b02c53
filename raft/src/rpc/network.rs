//! openraft's outgoing calls to the peers.
//!
//! Each answer is checked against its request before openraft sees it. openraft asserts these
//! conditions, and would panic if a broken or hostile peer violated them. Entries are sent in the
//! encoding of the log.

use std::sync::Arc;

use std::time::Duration;

use futures::StreamExt;
use openraft::error::{Fatal, NetworkError, RPCError, RaftError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse};
use openraft::{EmptyNode, OptionalSend, RaftLogId};
use redlatch_link::world::{self, Monotonic};
use redlatch_proto::v1;
use tokio::sync::oneshot;
use tonic::Status;

use crate::apply::snapshot;
use crate::engine::Engine;
use crate::log::config::{LogId, Snapshot, TypeConfig, Vote};
use crate::log::entry;
use crate::peer::wire;
use crate::rpc::append_stream::append_alone;
use crate::rpc::transfer::{self, Ended, Sent, Transfers};
use crate::shared::Shared;

pub use crate::rpc::transfer::APPEND_BYTES_MAX;

/// How long a commit position waits for an entry that carries it.
const COMMIT_NOTICE_DELAY: Duration = Duration::from_millis(1);

/// Pause after a call to an unreachable peer.
const UNREACHABLE_PEER_PAUSE: Duration = Duration::from_millis(200);

/// What a snapshot may take in addition to the time for its bytes.
const SNAPSHOT_ALLOWANCE: Duration = Duration::from_secs(20);

type CallError = RPCError<u64, EmptyNode, RaftError<u64>>;

/// Creates the networks of the peers.
#[derive(Debug)]
pub struct Network<E> {
    shared: Arc<Shared<E>>,
}

impl<E: Engine> Network<E> {
    /// The network of this node.
    pub(crate) fn new(shared: Arc<Shared<E>>) -> Self {
        Self { shared }
    }
}

impl<E: Engine> RaftNetworkFactory<TypeConfig> for Network<E> {
    type Network = PeerNetwork<E>;

    async fn new_client(&mut self, target: u64, _: &EmptyNode) -> PeerNetwork<E> {
        PeerNetwork {
            shared: Arc::clone(&self.shared),
            target,
            transfers: Transfers::new(),
            answered: None,
            matching: None,
            committed: None,
            notice: None,
        }
    }
}

/// Calls to one peer.
#[derive(Debug)]
pub struct PeerNetwork<E> {
    shared: Arc<Shared<E>>,
    target: u64,
    transfers: Transfers,
    /// When the peer last answered an append.
    answered: Option<Monotonic>,
    /// The end of the log that the peer has confirmed. `None` if openraft still searches for it.
    matching: Option<LogId>,
    /// The last commit position that was passed on.
    committed: Option<LogId>,
    /// Withdraws the commit notice that is about to be sent.
    notice: Option<oneshot::Sender<()>>,
}

impl<E: Engine> PeerNetwork<E> {
    /// Sends a commit position beside the entries. openraft sends it in a message of its own, and
    /// the next entry would wait for the answer. So the message leaves after a short delay, and not
    /// at all if an entry carries the position before. If a receipt waits for the peer's head, the
    /// message leaves at once, because the peer signs only what it has applied. The next heartbeat
    /// repeats a lost one.
    fn notify_commit(&self, rpc: AppendEntriesRequest<TypeConfig>, deadline: Duration) -> oneshot::Sender<()> {
        let (withdraw, withdrawn) = oneshot::channel();
        let (shared, target) = (Arc::clone(&self.shared), self.target);
        let notices = self.transfers.path.notices();
        world::spawn(async move {
            let is_withdrawn = tokio::select! {
                biased;
                _ = withdrawn => true,
                () = shared.cosigner.head_awaited() => false,
                () = world::sleep(COMMIT_NOTICE_DELAY) => false,
            };
            if is_withdrawn {
                return;
            }
            let message = append_request(&shared, &rpc, Vec::new(), rpc.prev_log_id);
            match notices {
                Some(notices) => notices.send(message),
                None => {
                    let _ = append_alone(&shared.links, target, deadline, message).await;
                }
            }
        });
        withdraw
    }

    /// Refuses to send while this leader hands over, while its disk hangs, or to a replaced disk.
    fn check_may_send(&self, heartbeat: Duration) -> Result<(), Status> {
        if self.shared.is_handing_over() {
            return Err(Status::unavailable("this leader is handing over to another node"));
        }
        self.shared.check_known_disk(self.target)?;
        if self.shared.log_store.is_stalled(heartbeat) {
            // The others elect a leader whose disk works.
            return Err(Status::unavailable("the disk of this leader does not answer"));
        }
        Ok(())
    }

    /// Waits for the append that an earlier call has left on its way, and sends a heartbeat beside
    /// it. `None` if there is no such append, or if its end does not answer `rpc`.
    async fn resume(&mut self, rpc: &AppendEntriesRequest<TypeConfig>) -> Option<Ended> {
        let running = self.transfers.running()?;
        let previous = match rpc.entries.is_empty() {
            true => rpc.prev_log_id,
            false => self.matching,
        };
        let message = append_request(&self.shared, rpc, Vec::new(), previous);
        let shared = Arc::clone(&self.shared);
        let heartbeat = world::spawn(transfer::heartbeat(shared, self.target, previous, message));
        if rpc.entries.is_empty() && running.has_entries() {
            // openraft repeats the entries in its next call. Their answer must wait for that call.
            return heartbeat.await.ok();
        }
        self.transfers.resume().await.filter(|it| it.answers(rpc))
    }

    /// Checks a peer's answer, and waits until this node's own copy of the entries is durable.
    async fn accept_answer(
        &mut self,
        rpc: &AppendEntriesRequest<TypeConfig>,
        Ended { sent, answer }: Ended,
    ) -> Result<AppendEntriesResponse<u64>, CallError> {
        let answer = answer.map_err(unreachable)?;
        self.answered = Some(sent.at);
        // The peer may have rejoined with a new disk meanwhile. Its answer is then not for the old
        // log.
        self.shared.check_known_disk(self.target).map_err(unreachable)?;
        self.shared.merge_rows(answer.rows).map_err(invalid_answer)?;
        let response = wire::append_response_in(answer.result).map_err(|error| invalid_answer(error.into()))?;
        check_append(rpc, sent.last.as_ref(), &response).map_err(|reason| invalid_answer(internal_error(reason)))?;
        if response.is_success() || matches!(response, AppendEntriesResponse::PartialSuccess(_)) {
            // openraft counts this node's own copy from the write on. With the peer's copy it may
            // reach a majority, so both must be durable.
            let index = sent.last.map_or(0, |last| last.index);
            let own = self.shared.log_store.synced(index).await;
            own.map_err(|fault| unreachable(Status::unavailable(fault.to_string())))?;
        }
        self.matching = response.is_success().then_some(sent.last).flatten();
        let last = rpc.entries.last().map(|entry| entry.log_id);
        Ok(match response {
            AppendEntriesResponse::Success if sent.last < last => AppendEntriesResponse::PartialSuccess(sent.last),
            other => other,
        })
    }
}

impl<E: Engine> RaftNetwork<TypeConfig> for PeerNetwork<E> {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, CallError> {
        self.check_may_send(option.hard_ttl()).map_err(unreachable)?;
        if let Some(ended) = self.resume(&rpc).await {
            return self.accept_answer(&rpc, ended).await;
        }
        let has_new_commit = rpc.leader_commit > self.committed;
        self.committed = rpc.leader_commit;
        // This append carries the commit position of a notice that is not sent yet.
        self.notice = None;
        let is_alive = self.answered.is_some_and(|answered| answered.elapsed() < option.hard_ttl() / 2);
        // Without entries openraft also asks whether the peer has an entry. Only the peer can answer
        // that.
        let is_confirmed = rpc.entries.is_empty() && rpc.prev_log_id == self.matching;
        if has_new_commit && is_confirmed && is_alive {
            self.notice = Some(self.notify_commit(rpc, option.hard_ttl()));
            return Ok(AppendEntriesResponse::Success);
        }
        let (entries, last) = fitting_entries(&rpc, self.transfers.bytes_max());
        let message = append_request(&self.shared, &rpc, entries, last);
        let sent = Sent::now(rpc.prev_log_id, last);
        let transfer = self.transfers.send(&self.shared, self.target, sent, message);
        let ended = transfer.await;
        self.accept_answer(&rpc, ended).await
    }

    async fn vote(&mut self, rpc: VoteRequest<u64>, option: RPCOption) -> Result<VoteResponse<u64>, CallError> {
        let message = v1::VoteRequest {
            sender: self.shared.own_id,
            vote: Some(wire::vote_out(&rpc.vote)),
            last_log_id: rpc.last_log_id.as_ref().map(wire::log_id_out),
        };
        let mut client = self.shared.links.control(self.target).map_err(unreachable)?;
        let links = &self.shared.links;
        let answer = links.call(option.hard_ttl(), message, |request| async move { client.vote(request).await });
        let answer = answer.await.map_err(unreachable)?;
        self.shared.merge_rows(answer.rows).map_err(invalid_answer)?;
        let vote = wire::vote_in(answer.vote).map_err(|error| invalid_answer(error.into()))?;
        let response =
            VoteResponse { vote, vote_granted: answer.granted, last_log_id: answer.last_log_id.map(wire::log_id_in) };
        if has_voted_for_another(&rpc, &response) {
            let repeats = repeats_campaign(self.shared.own_id, &rpc, self.target, &response);
            let majority = self.shared.seats().majority();
            self.shared.last_contact.refused(repeats, majority);
        }
        Ok(response)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<u64>, StreamingError<TypeConfig, Fatal<u64>>> {
        self.shared.check_known_disk(self.target).map_err(|status| snapshot_failed(&status))?;
        let deadline = SNAPSHOT_ALLOWANCE + transfer::time_for(snapshot.snapshot.len());
        let parts = snapshot::parts(self.shared.own_id, &vote, snapshot);
        let mut client = self.shared.links.bulk(self.target).map_err(|status| snapshot_failed(&status))?;
        // The simulated transport keeps reading a request stream after its call was dropped. So the
        // stream must end together with the call.
        let (stream_guard, call_ended) = tokio::sync::oneshot::channel::<()>();
        let parts = futures::stream::iter(parts).take_until(call_ended);
        let links = &self.shared.links;
        let transfer = links.call(deadline, parts, |request| async move { client.snapshot(request).await });
        let answer = tokio::select! {
            biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            answer = transfer => answer.map_err(|status| snapshot_failed(&status)),
        };
        drop(stream_guard);
        self.shared.check_known_disk(self.target).map_err(|status| snapshot_failed(&status))?;
        let vote = wire::vote_in(answer?.vote).map_err(|error| snapshot_failed(&Status::from(error)))?;
        Ok(SnapshotResponse { vote })
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(UNREACHABLE_PEER_PAUSE))
    }
}

/// The message with these entries. The fsync of the last ones may still run on this node. Until it
/// ends, the node promises nothing about them, and sends no commit position above them.
fn append_request<E: Engine>(
    shared: &Shared<E>,
    rpc: &AppendEntriesRequest<TypeConfig>,
    entries: Vec<Vec<u8>>,
    last_sent: Option<LogId>,
) -> v1::AppendRequest {
    let durable = shared.log_store.durable().last;
    let promised = last_sent.min(durable);
    let committed = rpc.leader_commit.min(durable);
    shared.memory.promise(&rpc.vote, promised.as_ref());
    v1::AppendRequest {
        sender: shared.own_id,
        vote: Some(wire::vote_out(&rpc.vote)),
        previous: rpc.prev_log_id.as_ref().map(wire::log_id_out),
        committed: committed.as_ref().map(wire::log_id_out),
        entries,
        rows: wire::rows_out(&shared.memory.table()),
    }
}

/// The encoded entries that fit into one append, and the log id of the last one.
fn fitting_entries(rpc: &AppendEntriesRequest<TypeConfig>, bytes_max: usize) -> (Vec<Vec<u8>>, Option<LogId>) {
    let mut entries = Vec::with_capacity(rpc.entries.len());
    let mut reached = rpc.prev_log_id;
    let mut bytes = 0;
    for entry in &rpc.entries {
        if bytes >= bytes_max {
            break;
        }
        let encoded = entry::encode(entry);
        bytes += encoded.len();
        entries.push(encoded);
        reached = Some(*entry.get_log_id());
    }
    (entries, reached)
}

/// Checks an answer for the conditions that openraft asserts.
fn check_append(
    rpc: &AppendEntriesRequest<TypeConfig>,
    last_sent: Option<&LogId>,
    response: &AppendEntriesResponse<u64>,
) -> Result<(), &'static str> {
    let is_possible = match response {
        AppendEntriesResponse::Success => true,
        AppendEntriesResponse::PartialSuccess(matching) => {
            let sent_ids = rpc.entries.iter().map(|entry| entry.log_id);
            *matching == rpc.prev_log_id
                || sent_ids.take_while(|id| Some(id) <= last_sent).any(|id| Some(id) == *matching)
        }
        AppendEntriesResponse::Conflict => rpc.prev_log_id.is_some(),
        // A leader's vote is committed, so only a vote of a later term is higher.
        AppendEntriesResponse::HigherVote(vote) => vote.leader_id.term > rpc.vote.leader_id.term,
    };
    if is_possible { Ok(()) } else { Err("the answer does not match the append request") }
}

/// Whether the peer has refused its vote because it has voted for another candidate.
fn has_voted_for_another(request: &VoteRequest<u64>, response: &VoteResponse<u64>) -> bool {
    let (own, stored) = (&request.vote.leader_id, &response.vote.leader_id);
    !response.vote_granted && stored.term >= own.term && stored.voted_for != own.voted_for
}

/// Whether the peer has refused its vote because it is a candidate itself, and this node is the one
/// of the two that repeats its campaign: the one with the longer log, or with the higher number.
fn repeats_campaign(own_id: u64, request: &VoteRequest<u64>, peer: u64, response: &VoteResponse<u64>) -> bool {
    let is_candidate = !response.vote.committed
        && response.vote.leader_id.voted_for == Some(peer)
        && response.vote.leader_id.term >= request.vote.leader_id.term;
    !response.vote_granted && is_candidate && (request.last_log_id, own_id) > (response.last_log_id, peer)
}

fn internal_error(reason: &'static str) -> Status {
    Status::internal(reason)
}

fn unreachable(status: Status) -> CallError {
    RPCError::Unreachable(Unreachable::new(&status))
}

fn invalid_answer(status: Status) -> CallError {
    RPCError::Network(NetworkError::new(&status))
}

fn snapshot_failed(status: &Status) -> StreamingError<TypeConfig, Fatal<u64>> {
    StreamingError::Unreachable(Unreachable::new(status))
}

#[cfg(test)]
mod tests {
    use openraft::{CommittedLeaderId, EntryPayload};

    use super::*;
    use crate::log::batch::{Batch, BatchContent};
    use crate::log::config::Entry;

    fn id(term: u64, index: u64) -> LogId {
        LogId::new(CommittedLeaderId::new(term, 0), index)
    }

    fn request(count: u64, bytes: usize) -> AppendEntriesRequest<TypeConfig> {
        let batch = |index| {
            let commands = vec![vec![0; bytes]];
            let batch = Batch::new(&BatchContent { term: 3, leader: 1, commands }).expect("fits");
            Entry { log_id: id(3, index), payload: EntryPayload::Normal(batch) }
        };
        AppendEntriesRequest {
            vote: Vote::new_committed(3, 1),
            prev_log_id: Some(id(2, 9)),
            entries: (10..10 + count).map(batch).collect(),
            leader_commit: None,
        }
    }

    #[test]
    fn limits_the_bytes_of_an_append_but_always_sends_an_entry() {
        assert_eq!(fitting_entries(&request(3, 10), APPEND_BYTES_MAX).1, Some(id(3, 12)));
        assert_eq!(fitting_entries(&request(5, 1 << 20), APPEND_BYTES_MAX).1, Some(id(3, 11)));
        assert_eq!(fitting_entries(&request(0, 0), APPEND_BYTES_MAX), (vec![], Some(id(2, 9))));
    }

    #[test]
    fn refuses_answers_that_openraft_would_panic_on() {
        let rpc = request(3, 10);
        let last_sent = fitting_entries(&rpc, APPEND_BYTES_MAX).1;
        let check = |response| check_append(&rpc, last_sent.as_ref(), &response).is_ok();
        assert!(check(AppendEntriesResponse::PartialSuccess(Some(id(3, 11)))));
        assert!(check(AppendEntriesResponse::PartialSuccess(Some(id(2, 9)))));
        assert!(!check(AppendEntriesResponse::PartialSuccess(None)));
        assert!(!check(AppendEntriesResponse::PartialSuccess(Some(id(3, 99)))));
        assert!(!check(AppendEntriesResponse::HigherVote(Vote::new_committed(3, 2))));
        assert!(check(AppendEntriesResponse::HigherVote(Vote::new(4, 2))));
        assert!(check(AppendEntriesResponse::Conflict));
    }
    #[test]
    fn one_of_two_candidates_repeats_its_campaign() {
        let request = |candidate, index| VoteRequest { vote: Vote::new(4, candidate), last_log_id: Some(id(3, index)) };
        let refusal = |vote, index| VoteResponse { vote, vote_granted: false, last_log_id: Some(id(3, index)) };
        let first = |own, other| repeats_campaign(1, &request(1, own), 2, &refusal(Vote::new(4, 2), other));
        let second = |own, other| repeats_campaign(2, &request(2, own), 1, &refusal(Vote::new(4, 1), other));
        assert_eq!([first(9, 9), second(9, 9)], [false, true]);
        assert_eq!([first(9, 8), second(8, 9)], [true, false]);
        // The peer still follows a leader, or it has voted for a third node.
        let by_peer = |vote| repeats_campaign(2, &request(2, 9), 1, &refusal(vote, 9));
        assert!(!by_peer(Vote::new_committed(3, 3)));
        assert!(!by_peer(Vote::new(4, 3)));
    }

    #[test]
    fn counts_only_votes_for_another_candidate_of_this_term_or_a_later_one() {
        let request = VoteRequest { vote: Vote::new(4, 1), last_log_id: None };
        let counts = |vote, vote_granted| {
            let response = VoteResponse { vote, vote_granted, last_log_id: None };
            has_voted_for_another(&request, &response)
        };
        assert!(counts(Vote::new(4, 3), false));
        assert!(counts(Vote::new_committed(4, 3), false));
        assert!(!counts(Vote::new(4, 1), true));
        // The log of this node is too short, or the lease of the previous leader has not ended.
        assert!(!counts(Vote::new_committed(3, 3), false));
    }
}
