//! The peer service: this node's answers to every call of `peer.proto`.
//!
//! Each method first checks the sender. Then it checks the conditions that openraft only asserts, because openraft
//! would panic if a faulty peer broke one of them.
//!
//! `Hello` asks what this node remembers of another node's disk. It is answered even before Raft
//! runs here. Most other calls need Raft.
//!
//! This node records each vote and acknowledged entry in its row of the peer table before it sends them. Many messages
//! include that table, so peers notice if this disk later forgets them.

use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, TryStreamExt};
use openraft::async_runtime::WatchReceiver;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use openraft::{EntryPayload, LogIdOptionExt, ServerState};
use redlatch_base::identity::{PeerIdentity, Role};
use redlatch_base::{keys, server_type, transport, world};
use redlatch_proto::v1;
use redlatch_proto::v1::peer_server::{Peer, PeerServer};
use redlatch_store::Engine;
use redlatch_types::command::RawCommand;
use redlatch_types::limits::COMMAND_BYTES_MAX;
use redlatch_types::records::{ClockReading, Rejoin};
use redlatch_types::{Canonical, Envelope, NodeId, RosterEpoch, SignatureScope, TickNumber};
use tonic::{Request, Response, Status, Streaming};

use crate::apply::machine::AppliedMembership;
use crate::apply::snapshot::{self, SNAPSHOT_BYTES_MAX};
use crate::heads::chain;
use crate::leader::proposal_queues::CommandClass;
use crate::log::config::{Entry, LogId, Snapshot, TypeConfig, Vote};
use crate::log::entry;
use crate::members::rejoined::DiskCoveredSince;
use crate::peer::connections::MESSAGE_BYTES_MAX;
use crate::peer::wire;
use crate::planted::{Bug, Hostile};
use crate::shared::{Raft, SharedNode};
use crate::tasks::exchange;

/// Time limit between two parts of a snapshot.
const PART_DEADLINE: Duration = Duration::from_secs(10);

/// Pause before the answer to an append of which no entry was accepted. Otherwise the leader would
/// retry in a tight loop.
const EMPTY_APPEND_PAUSE: Duration = Duration::from_millis(50);

/// Most bytes of leaves in one answer.
const LEAVES_BYTES_MAX: usize = 1 << 20;

/// Time limit for journaling a `Rejoin`.
const REJOIN_DEADLINE: Duration = Duration::from_secs(2);

/// Most links (receipts of roster changes) in one answer.
const LINKS_MAX: usize = 1_024;

/// Answers peers.
#[derive(Clone, Debug)]
pub struct PeerService<E: Engine> {
    shared: Arc<SharedNode<E>>,
    /// Resolves when the node begins to stop. That ends the streams that peers keep open.
    stopped: futures::future::Shared<BoxFuture<'static, ()>>,
}

impl<E: Engine> PeerService<E> {
    /// The service of a node, with its limits. `stopped` resolves when the node begins to stop.
    pub(crate) fn server(
        shared: Arc<SharedNode<E>>,
        stopped: impl Future<Output = ()> + Send + 'static,
    ) -> server_type!(PeerServer<Self>) {
        let stopped = stopped.boxed().shared();
        PeerServer::new(Self { shared, stopped })
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    /// Wraps `message` in a response whose metadata states the history of this node's journal.
    fn answer<T>(&self, message: T) -> Response<T> {
        let mut answer = Response::new(message);
        self.shared.connections.history.add_to(answer.metadata_mut());
        answer
    }

    /// Checks one append, passes it to openraft and returns the answer. Each append of a stream is
    /// checked again, because roster, vote and leader may have changed since the last one.
    async fn answer_append(
        &self,
        caller: &PeerIdentity,
        message: v1::AppendRequest,
    ) -> Result<v1::AppendResponse, Status> {
        let sender = message.sender;
        self.shared.check_leader_identity(caller, sender)?;
        let vote = wire::vote_in(message.vote)?;
        self.check_leader(sender, &vote)?;
        // Fail early if this node may not accept entries yet.
        self.shared.raft_for_leader()?;
        let prev_log_id = message.previous.map(wire::log_id_in);
        let entries = entries_in(&message.entries, prev_log_id, &vote)?;
        // Merge the leader's rows before the append, so that the append's fsync makes them durable.
        self.shared.merge_rows(message.rows)?;
        let leader_commit = message.committed.map(wire::log_id_in);
        let rpc = AppendEntriesRequest { vote, prev_log_id, entries, leader_commit };
        let last = rpc.last_log_id();
        let result = wire::append_result_out(&self.append_accepted(rpc).await?, last);
        Ok(v1::AppendResponse { result: Some(result), rows: wire::rows_out(&self.shared.peer_memory.table()) })
    }

    /// Passes the entries to openraft, up to the first membership that the roster forbids. Records what openraft
    /// acknowledges as a promise.
    async fn append_accepted(
        &self,
        mut rpc: AppendEntriesRequest<TypeConfig>,
    ) -> Result<AppendResult<TypeConfig>, Status> {
        let vote = rpc.vote;
        let previous = rpc.prev_log_id;
        let mut accepted_count = self.accepted_count(previous.as_ref(), &rpc.entries)?;
        if Bug::AnyMembership.planted() {
            accepted_count = rpc.entries.len();
        }
        let accepts_none = accepted_count == 0 && !rpc.entries.is_empty();
        rpc.entries.truncate(accepted_count);
        let result = self.shared.raft()?.append_entries(rpc).await.map_err(consensus_stopped)?;
        match &result {
            Ok(acknowledged) => {
                // Normally openraft has waited for the fsync already. This wait covers the case that a faulty leader
                // has sent a wrong previous entry.
                self.shared.log_store.synced(acknowledged.map_or(0, |it| it.index)).await.map_err(storage_failed)?;
                self.shared.peer_memory.promise(&vote, acknowledged.as_ref());
                self.shared.has_followed.fetch_or(acknowledged.is_some(), Ordering::Relaxed);
            }
            Err(AppendError::Conflict { .. }) => self.shared.peer_memory.promise(&vote, None),
            Err(AppendError::HigherVote(higher)) => self.shared.peer_memory.promise(higher, None),
        }
        if accepts_none && result.is_ok() {
            world::sleep(EMPTY_APPEND_PAUSE).await;
        }
        Ok(result)
    }

    /// Returns how many of `entries` come before the first membership that the roster forbids. `previous` is the entry
    /// before `entries`.
    ///
    /// Each membership is compared with the membership before it in the log. It is not compared with this node's latest
    /// membership, because a new leader may send entries that this node already has.
    fn accepted_count(&self, previous: Option<&LogId>, entries: &[Entry]) -> Result<usize, Status> {
        let is_membership = |entry: &Entry| matches!(entry.payload, EntryPayload::Membership(_));
        if !entries.iter().any(is_membership) {
            return Ok(entries.len());
        }
        let AppliedMembership { index: applied, membership: mut before } = self.shared.machine.applied_membership();
        let is_new_membership = |entry: &Entry| is_membership(entry) && Some(entry.log_id.index) > applied;
        if !entries.iter().any(is_new_membership) {
            return Ok(entries.len());
        }
        // The log may have a later membership than the applied one, up to `previous`. Then compare with that one.
        let first_unapplied = applied.map_or(0, |index| index + 1);
        let unapplied = first_unapplied..previous.map_or(0, |previous| previous.index + 1);
        let log_store = &self.shared.log_store;
        if let Some(stored) = log_store.membership_in(unapplied).map_err(storage_failed)? {
            before = stored;
        }
        let seats = self.shared.seats();
        Ok(seats.accepted_count(&before, applied, entries))
    }

    /// Checks that the vote is committed and belongs to the sender, and that its term has no other leader. Also refuses
    /// a leader that this node ignores because of a complaint.
    fn check_leader(&self, sender: u64, vote: &Vote) -> Result<(), Status> {
        if !vote.committed || vote.leader_id.voted_for != sender {
            return Err(Status::permission_denied("the vote is not the sender's"));
        }
        if !self.shared.complaints.accepts_leader(sender, vote.leader_id.term) {
            return Err(Status::unavailable("this node has a grievance against its leader"));
        }
        let stored = self.shared.log_store.durable().vote;
        let other_leader = stored.is_some_and(|stored| {
            stored.committed && stored.leader_id.term == vote.leader_id.term && stored.leader_id != vote.leader_id
        });
        if other_leader {
            return Err(Status::failed_precondition("this term has another leader"));
        }
        Ok(())
    }

    /// Checks that this node may vote, and that it may give its vote to `candidate`.
    fn check_candidate(&self, candidate: u64) -> Result<(), Status> {
        if !self.shared.accepts_candidate(candidate) {
            return Err(Status::permission_denied("the sender is not a voter"));
        }
        if !self.shared.may_vote() {
            return Err(Status::failed_precondition("this node has no vote"));
        }
        if !self.shared.complaints.accepts_candidate(candidate) {
            return Err(Status::unavailable("this node has a grievance against the sender"));
        }
        Ok(())
    }

    /// Lets openraft answer a request for a vote. If the candidate is the current leader, it must pass a pre-vote
    /// first.
    ///
    /// During a leader's lease, openraft refuses other candidates, but would vote for that leader again. The leader
    /// could then escape each complaint with a new term. openraft's pre-vote makes no exception for the leader.
    async fn decide_vote(&self, sender: u64, rpc: VoteRequest<TypeConfig>) -> Result<VoteResponse<TypeConfig>, Status> {
        let raft = self.shared.raft()?;
        if self.shared.check_own_leader(sender).is_ok() {
            let response = raft.pre_vote(rpc.clone()).await.map_err(consensus_stopped)?;
            if !response.vote_granted {
                return Ok(response);
            }
        }
        raft.vote(rpc).await.map_err(consensus_stopped)
    }

    /// Returns the end of a candidate's log, as the candidate claims it. Only in a simulation with the planted bug
    /// `ShortLogElected` can the result be higher.
    fn log_end_of_candidate(&self, claimed: Option<v1::RaftLogId>) -> Option<LogId> {
        let applied = self.shared.machine.applied_position().entry.filter(|_| Bug::ShortLogElected.planted());
        claimed.map(wire::log_id_in).max(applied.map(|entry| LogId::new_term_index(entry.term, u64::MAX)))
    }

    /// Receives the parts of a snapshot and checks their total length.
    async fn receive_snapshot(&self, parts: &mut Streaming<v1::SnapshotPart>, length: u64) -> Result<Vec<u8>, Status> {
        if length > SNAPSHOT_BYTES_MAX {
            return Err(Status::resource_exhausted("the snapshot is too long"));
        }
        let mut bytes = Vec::new();
        loop {
            let part = next_part(parts).await?;
            bytes.extend_from_slice(&part.data);
            if bytes.len() as u64 > length {
                return Err(Status::invalid_argument("the snapshot is longer than its header says"));
            }
            if part.done {
                break;
            }
        }
        if bytes.len() as u64 != length {
            return Err(Status::invalid_argument("the snapshot is shorter than its header says"));
        }
        Ok(bytes)
    }
}

async fn next_part(parts: &mut Streaming<v1::SnapshotPart>) -> Result<v1::SnapshotPart, Status> {
    match world::timeout(PART_DEADLINE, parts.message()).await {
        Err(_) => Err(Status::deadline_exceeded("the next part of the snapshot did not arrive in time")),
        Ok(part) => part?.ok_or_else(|| Status::invalid_argument("the snapshot ended early")),
    }
}

#[tonic::async_trait]
impl<E: Engine> Peer for PeerService<E> {
    type AppendsStream = BoxStream<'static, Result<v1::AppendResponse, Status>>;

    /// Answers one append after the other, so each membership is judged by the whole log before it.
    async fn appends(
        &self,
        request: Request<Streaming<v1::AppendRequest>>,
    ) -> Result<Response<Self::AppendsStream>, Status> {
        self.shared.connections.check_call(request.metadata())?;
        let caller = transport::caller(&request)?;
        // The stream outlives this method. It holds the permit, so that it still counts towards the caller's limit.
        let permit = transport::call_permit(&request);
        let appends = request.into_inner().take_until(self.stopped.clone());
        let answers = futures::stream::try_unfold((self.clone(), caller, appends, permit), |mut call| async move {
            let (service, caller, appends, _permit) = &mut call;
            let Some(message) = appends.try_next().await? else { return Ok(None) };
            Ok(Some((service.answer_append(caller, message).await?, call)))
        });
        Ok(self.answer(answers.boxed()))
    }

    async fn vote(&self, request: Request<v1::VoteRequest>) -> Result<Response<v1::VoteResponse>, Status> {
        let sender = self.shared.sender(&request, request.get_ref().sender)?;
        let message = request.into_inner();
        let vote = wire::vote_in(message.vote)?;
        if vote.committed || vote.leader_id.voted_for != sender {
            return Err(Status::permission_denied("the vote is not the sender's"));
        }
        self.check_candidate(sender)?;
        let last_log_id = self.log_end_of_candidate(message.last_log_id);
        // During its own lease, a leader votes only for the successor that it has chosen.
        let successor = *self.shared.successor.lock().unwrap_or_else(PoisonError::into_inner);
        let leadership_transfer_from = successor.filter(|chosen| chosen.node == sender).map(|chosen| chosen.own_vote);
        let rpc = VoteRequest { vote, last_log_id, leadership_transfer_from };
        let mut response = self.decide_vote(sender, rpc).await?;
        let same_term = response.vote.leader_id.term == vote.leader_id.term;
        if same_term && response.last_log_id <= last_log_id && Bug::VoteGivenTwice.planted() {
            response.vote = vote;
            response.vote_granted = true;
        }
        self.shared.peer_memory.promise(&response.vote, None);
        Ok(self.answer(v1::VoteResponse {
            vote: Some(wire::vote_out(&response.vote)),
            granted: response.vote_granted,
            last_log_id: response.last_log_id.as_ref().map(wire::log_id_out),
            rows: wire::rows_out(&self.shared.peer_memory.table()),
        }))
    }

    async fn pre_vote(&self, request: Request<v1::PreVoteRequest>) -> Result<Response<v1::PreVoteResponse>, Status> {
        let sender = self.shared.sender(&request, request.get_ref().sender)?;
        self.check_candidate(sender)?;
        // The request has no term, so pass the highest possible one. Then only the lease and the log decide.
        let rpc =
            VoteRequest::new(Vote::new(u64::MAX, sender), self.log_end_of_candidate(request.get_ref().last_log_id));
        let granted = self.shared.raft()?.pre_vote(rpc).await.map_err(consensus_stopped)?.vote_granted;
        Ok(self.answer(v1::PreVoteResponse { granted }))
    }

    async fn fitness(&self, request: Request<v1::FitnessRequest>) -> Result<Response<v1::FitnessResponse>, Status> {
        let sender = self.shared.sender(&request, request.get_ref().sender)?;
        self.shared.check_own_leader(sender)?;
        // Only a node that could be elected may become the successor.
        self.check_candidate(self.shared.own_id)?;
        let is_fit = self.shared.is_fit().await;
        Ok(self.answer(v1::FitnessResponse { is_fit }))
    }

    async fn hand_over(&self, request: Request<v1::HandOverRequest>) -> Result<Response<v1::HandOverResponse>, Status> {
        let sender = self.shared.sender(&request, request.get_ref().sender)?;
        let v1::HandOverRequest { vote, successor, last_log_id, .. } = request.into_inner();
        let vote = wire::vote_in(vote)?;
        self.check_leader(sender, &vote)?;
        self.check_candidate(successor)?;
        let rpc = TransferLeaderRequest::new(vote, successor, last_log_id.map(wire::log_id_in));
        let handled = self.shared.raft()?.handle_transfer_leader(rpc).await.map_err(consensus_stopped)?;
        handled.map_err(|error| Status::failed_precondition(error.to_string()))?;
        Ok(self.answer(v1::HandOverResponse {}))
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<v1::SnapshotPart>>,
    ) -> Result<Response<v1::SnapshotResponse>, Status> {
        self.shared.connections.check_call(request.metadata())?;
        // The sender's number is in the header, so the full check comes after reading it.
        let caller = transport::caller(&request)?;
        let mut parts = request.into_inner();
        let header = next_part(&mut parts).await?.header.ok_or(wire::Malformed("no header"))?;
        self.shared.check_leader_identity(&caller, header.sender)?;
        let vote = wire::vote_in(header.vote)?;
        self.check_leader(header.sender, &vote)?;
        let raft = self.shared.raft_for_leader()?;
        let meta = snapshot::meta_in(&header)?;
        check_term(meta.last_log_id, &vote)?;
        let bytes = self.receive_snapshot(&mut parts, header.length).await?;
        // An older snapshot needs no check, because the state machine ignores it.
        if meta.last_log_id > self.shared.machine.applied_position().log_id() {
            self.shared
                .machine
                .verify_snapshot(&meta, &bytes)
                .map_err(|error| Status::failed_precondition(error.to_string()))?;
        }
        let snapshot = Snapshot { meta, snapshot: bytes };
        let response = raft.install_full_snapshot(vote, snapshot).await.map_err(consensus_stopped)?;
        self.shared.peer_memory.promise(&response.vote, None);
        let vote = Some(wire::vote_out(&response.vote));
        Ok(self.answer(v1::SnapshotResponse { vote }))
    }

    async fn hello(&self, request: Request<v1::HelloRequest>) -> Result<Response<v1::HelloResponse>, Status> {
        self.shared.sender(&request, request.get_ref().sender)?;
        if !self.shared.machine.roster_covers_disk() {
            // This node has lost its data, and with it what it knew of other disks. So its answer would prove nothing.
            return Err(Status::failed_precondition("this node has lost its disk"));
        }
        let organism_epoch = self.shared.organism_epoch();
        let roster_epoch = self.shared.machine.roster().roster_epoch;
        Ok(self.answer(v1::HelloResponse {
            rows: wire::rows_out(&self.shared.peer_memory.table()),
            roster_epoch: roster_epoch.0,
            organism_epoch,
        }))
    }

    async fn rejoin(&self, request: Request<v1::RejoinRequest>) -> Result<Response<v1::RejoinResponse>, Status> {
        let sender = self.shared.sender(&request, request.get_ref().sender)?;
        let index = self.shared.journal_rejoin(sender, request.into_inner().command).await?;
        Ok(self.answer(v1::RejoinResponse { index }))
    }

    async fn chain(&self, request: Request<v1::ChainRequest>) -> Result<Response<v1::ChainResponse>, Status> {
        // Any node of the organism may ask, of any history. A node that is to join is in no roster
        // yet, and a node of an earlier history learns here that its journal has ended.
        let caller = transport::caller(&request)?;
        if caller.role != Role::Node || caller.organism != self.shared.organism {
            return Err(Status::permission_denied("the caller is not a node of this organism"));
        }
        let links = chain::links(self.shared.log_store.engine()).map_err(storage_failed)?;
        let links = links.iter().map(|link| link.to_string().into_bytes());
        Ok(self.answer(v1::ChainResponse { links: links.take(LINKS_MAX).collect() }))
    }

    async fn reading(&self, request: Request<v1::ReadingRequest>) -> Result<Response<v1::ReadingResponse>, Status> {
        self.shared.sender(&request, request.get_ref().sender)?;
        self.shared.raft()?;
        let message = request.get_ref();
        let previous = TickNumber(message.previous_tick);
        let envelope =
            self.shared.clock_reading(RosterEpoch(message.roster_epoch), previous).await.ok_or_else(|| {
                Status::failed_precondition("this node has another roster or a later tick, or cannot sign")
            })?;
        Ok(self.answer(v1::ReadingResponse { reading: envelope.to_canonical() }))
    }

    async fn heads(&self, request: Request<v1::HeadsRequest>) -> Result<Response<v1::HeadsResponse>, Status> {
        let sender = self.shared.sender(&request, request.get_ref().sender)?;
        let message = request.into_inner();
        if message.heads.len() > exchange::HEADS_MAX {
            return Err(Status::resource_exhausted("too many heads"));
        }
        let heads = message.heads.into_iter().map(wire::tree_head_in).collect::<Result<Vec<_>, _>>()?;
        if heads.iter().any(|tree_head| tree_head.node != sender) {
            return Err(Status::permission_denied("a head is not the sender's"));
        }
        let first_size = heads.first().map_or(u64::MAX, |tree_head| tree_head.size);
        let last_size = heads.last().map_or(0, |tree_head| tree_head.size);
        self.shared.cosigner.receive(heads);
        if message.awaited {
            exchange::sign_awaited(&self.shared, last_size).await;
        }
        exchange::witnessed_in(&self.shared, &message.witnessed);
        let heads = self.shared.cosigner.recent(first_size).iter().map(wire::tree_head_out).collect();
        let whole_size = Some(crate::tasks::history::whole_size(&self.shared));
        Ok(self.answer(v1::HeadsResponse { heads, witnessed: exchange::witnessed_out(&self.shared), whole_size }))
    }

    async fn leaves(&self, request: Request<v1::LeavesRequest>) -> Result<Response<v1::LeavesResponse>, Status> {
        self.shared.sender(&request, request.get_ref().sender)?;
        let message = request.get_ref();
        // After a snapshot, this node may still be fetching a gap of leaves. They are not proven yet, so they are not
        // sent.
        let to = match self.shared.machine.gap() {
            Some(gap) if message.from < gap.to => gap.from.min(message.to),
            _ => message.to.min(self.shared.machine.applied_position().size),
        };
        let archive = &self.shared.archive;
        let leaves = archive.leaves(message.from, to, LEAVES_BYTES_MAX);
        let leaves = leaves.map_err(storage_failed)?;
        Ok(self.answer(v1::LeavesResponse { leaves }))
    }

    async fn reds(&self, request: Request<v1::RedsRequest>) -> Result<Response<v1::RedsResponse>, Status> {
        self.shared.sender(&request, request.get_ref().sender)?;
        let command = request.into_inner().command;
        if command.len() > COMMAND_BYTES_MAX || !self.shared.forwarded.push(command) {
            return Err(Status::resource_exhausted("no room for more REDs now"));
        }
        Ok(self.answer(v1::RedsResponse {}))
    }

    async fn grieve(&self, request: Request<v1::GrieveRequest>) -> Result<Response<v1::GrieveResponse>, Status> {
        let sender = self.shared.sender(&request, request.get_ref().sender)?;
        let message = request.into_inner();
        self.shared.receive_grievance(sender, &message.grievance)?;
        if message.evidence.len() <= COMMAND_BYTES_MAX {
            // The evidence is the command that the leader has left out. Queue it like a forwarded command. If the queue
            // has no room, the peer sends the evidence again.
            self.shared.forwarded.push(message.evidence);
        }
        Ok(self.answer(v1::GrieveResponse {}))
    }

    async fn read_point(
        &self,
        request: Request<v1::ReadPointRequest>,
    ) -> Result<Response<v1::ReadPointResponse>, Status> {
        self.shared.sender(&request, request.get_ref().sender)?;
        // A node that may have forgotten entries must not confirm a read point. So refuse until the peers have
        // confirmed this disk, and after a rejoin until the node is a voter again.
        self.shared.raft()?;
        if !self.shared.machine.counts_for_majority() || !self.shared.is_disk_confirmed() {
            return Err(Status::failed_precondition("this node does not count"));
        }
        let durable = self.shared.log_store.durable();
        Ok(self.answer(v1::ReadPointResponse {
            vote: durable.vote.as_ref().map(wire::vote_out),
            last_log_id: durable.last.as_ref().map(wire::log_id_out),
            applied: self.shared.machine.applied_position().log_id().as_ref().map(wire::log_id_out),
        }))
    }
}

impl<E: Engine> SharedNode<E> {
    /// Returns openraft, if this node may accept entries and snapshots from a leader.
    ///
    /// A node with a new disk may not until its `Rejoin` is journaled, because the leader still remembers the log of
    /// the lost disk. A node whose empty disk is not confirmed yet may not either.
    fn raft_for_leader(&self) -> Result<&Raft<E>, Status> {
        if self.rejoined.since() == DiskCoveredSince::Unknown {
            return Err(Status::unavailable("the `Rejoin` of this node is not journaled yet"));
        }
        if !self.is_disk_confirmed() {
            return Err(Status::unavailable("not every node has confirmed the empty disk of this node yet"));
        }
        self.raft()
    }

    /// Checks that this node follows `sender`.
    fn check_own_leader(&self, sender: u64) -> Result<(), Status> {
        let leader = self.raft()?.metrics().borrow_watched().current_leader;
        if leader == Some(sender) { Ok(()) } else { Err(Status::failed_precondition("the sender does not lead")) }
    }

    /// Whether this node may vote. It must be a member, the roster must refer to its current disk, and that disk must
    /// need no further confirmation by the peers.
    ///
    /// A learner answers candidates too, because it may have missed its own promotion. But a leader must have reached
    /// the learner since its start. Otherwise its disk could be an old copy from before a promotion.
    pub(crate) fn may_vote(&self) -> bool {
        let is_in_roster = self.known_roster().node(NodeId(self.own_id)).is_some();
        let is_member =
            self.accepts_candidate(self.own_id) || (is_in_roster && self.has_followed.load(Ordering::Relaxed));
        is_member && self.machine.roster_covers_disk() && self.is_disk_confirmed()
    }

    fn organism_epoch(&self) -> u64 {
        self.machine.read(|state| {
            let governance = state.authority.governance.as_ref();
            governance.map_or(1, |governance| governance.organism_epoch)
        })
    }

    /// Journals the `Rejoin` command of `sender`, if this node leads. Returns the entry's index.
    async fn journal_rejoin(&self, sender: u64, command: Vec<u8>) -> Result<u64, Status> {
        let raft = self.raft()?;
        let rejoin = match RawCommand::from_canonical(&command) {
            Ok(RawCommand::Rejoin(envelope)) => envelope.open::<Rejoin>().ok(),
            _ => None,
        };
        if rejoin.map(|signed| signed.record().node_id) != Some(NodeId(sender)) {
            return Err(Status::invalid_argument("the command is not a `Rejoin` of the sender"));
        }
        let leads = raft.metrics().borrow_watched().state == ServerState::Leader;
        let queues = self.queues.get().filter(|_| leads);
        let queues = queues.ok_or_else(|| Status::unavailable("this node does not lead"))?;
        let mut ticket =
            queues.enqueue(CommandClass::Client, command).map_err(|error| Status::unavailable(error.to_string()))?;
        let committed = match world::timeout(REJOIN_DEADLINE, ticket.outcome()).await {
            Ok(outcome) => outcome,
            Err(_) => Err(ticket.give_up()),
        };
        let committed = committed.map_err(|error| Status::unavailable(error.to_string()))?;
        match committed.outcome.reply {
            Ok(_) => {
                // Record the new disk before the sender gets its answer. Until then the sender
                // accepts no entry. So this leader never mistakes an answer from the new disk for an answer from the
                // old disk.
                self.rejoined_nodes.add(sender);
                Ok(committed.entry.index)
            }
            Err(refusal) => Err(Status::failed_precondition(refusal.to_string())),
        }
    }

    /// Returns a signed reading of this node's clock, for the tick after `previous_tick`.
    ///
    /// Returns `None` if this node does not count as a voter or cannot sign, if it has another roster, or if it has
    /// already applied a later tick.
    pub(crate) async fn clock_reading(&self, roster_epoch: RosterEpoch, previous_tick: TickNumber) -> Option<Envelope> {
        if !self.machine.counts_for_majority() {
            return None;
        }
        let (scope, epoch, tick) = self.machine.read(|state| {
            let governance = state.authority.governance.as_ref()?;
            let scope =
                SignatureScope { organism_id: governance.organism_id, organism_epoch: governance.organism_epoch };
            Some((scope, governance.roster.roster_epoch, state.authority.clock.tick))
        })?;
        if epoch != roster_epoch || previous_tick < tick {
            return None;
        }
        let reading = ClockReading {
            node_id: NodeId(self.own_id),
            roster_epoch,
            previous_tick,
            clock_ms: Hostile::clock_ms(self.own_id, self.clock.now_ms()),
        };
        keys::sign_record(scope, &self.keys.record, reading).await.ok()
    }
}

/// Decodes entries and checks what openraft asserts: they are consecutive, and no entry has a later term than the
/// leader.
fn entries_in(encoded: &[Vec<u8>], previous: Option<LogId>, vote: &Vote) -> Result<Vec<Entry>, Status> {
    let mut entries = Vec::with_capacity(encoded.len());
    let mut last = previous;
    for bytes in encoded {
        let entry = entry::decode(bytes).map_err(|error| Status::invalid_argument(error.to_string()))?;
        let id = entry.log_id;
        let follows = id.index == last.next_index() && last.is_none_or(|last| last < id);
        if !follows {
            return Err(Status::invalid_argument("the entries do not follow each other in one log"));
        }
        last = Some(id);
        entries.push(entry);
    }
    check_term(last, vote)?;
    Ok(entries)
}

fn check_term(last: Option<LogId>, vote: &Vote) -> Result<(), Status> {
    if last.is_some_and(|last| last.leader_id.term > vote.leader_id.term) {
        Err(Status::invalid_argument("an entry has a later term than its leader"))
    } else {
        Ok(())
    }
}

fn consensus_stopped(error: impl std::fmt::Display) -> Status {
    Status::unavailable(format!("consensus has stopped: {error}"))
}

fn storage_failed(fault: redlatch_store::StorageFault) -> Status {
    Status::unavailable(fault.to_string())
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;

    use super::*;

    fn id(term: u64, index: u64) -> LogId {
        LogId::new_term_index(term, index)
    }

    #[test]
    fn refuses_entries_that_openraft_would_panic_on() {
        let vote = Vote::new_committed(3, 1);
        let blank = |term, index| entry::encode(&Entry { log_id: id(term, index), payload: EntryPayload::Blank });
        let accepts = |entries: &[Vec<u8>], previous| entries_in(entries, previous, &vote).is_ok();
        assert!(accepts(&[], None));
        assert!(accepts(&[blank(0, 0), blank(1, 1)], None));
        assert!(accepts(&[blank(2, 8), blank(3, 9)], Some(id(2, 7))));
        assert!(!accepts(&[blank(2, 9)], Some(id(2, 7))), "a hole must be refused");
        assert!(!accepts(&[blank(1, 8)], Some(id(2, 7))), "an older term must be refused");
        assert!(!accepts(&[blank(4, 8)], Some(id(2, 7))), "a term above the leader's must be refused");
        assert!(!accepts(&[], Some(id(4, 7))), "also in the previous entry");
        assert!(!accepts(&[vec![1, 2, 3]], None), "malformed bytes must be refused");
    }
}
