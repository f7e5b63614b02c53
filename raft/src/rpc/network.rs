//! openraft's outgoing calls to the peers.
//!
//! A node without a leader campaigns only if it wins a pre-vote. The node does not even ask while it has no vote
//! itself, while it hands the lead over, or while it ignores its leader because of a complaint.

use std::fmt;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, Stream, StreamExt, TryStreamExt};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption, RaftNetworkFactory,
};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
    VoteResponse,
};
use openraft::{EmptyNode, OptionalSend};
use redlatch_proto::v1;
use redlatch_store::Engine;
use tonic::Status;

use crate::apply::snapshot;
use crate::log::config::{LogId, NO_CANDIDATE, Snapshot, TypeConfig, Vote};
use crate::peer::wire;
use crate::planted::Bug;
use crate::rpc::append_stream::{AppendPath, Traffic, time_for};
use crate::shared::{ChosenSuccessor, SharedNode};

/// How long the transfer of a snapshot may take in addition to the time for its bytes.
const SNAPSHOT_ALLOWANCE: Duration = Duration::from_secs(20);

type CallResult<T> = Result<T, RPCError<TypeConfig>>;

/// Creates the networks of the peers.
#[derive(Debug)]
pub struct PeerNetworkFactory<E: Engine> {
    shared: Arc<SharedNode<E>>,
}

impl<E: Engine> PeerNetworkFactory<E> {
    /// The network of this node.
    pub(crate) fn new(shared: Arc<SharedNode<E>>) -> Self {
        Self { shared }
    }

    fn peer(&self, target: u64, traffic: Traffic) -> PeerNetwork<E> {
        let appends = AppendPath::new(Arc::clone(&self.shared), target, traffic);
        PeerNetwork { shared: Arc::clone(&self.shared), target, appends }
    }
}

impl<E: Engine> RaftNetworkFactory<TypeConfig> for PeerNetworkFactory<E> {
    type Network = PeerNetwork<E>;

    async fn new_client(&mut self, target: u64, _: &EmptyNode) -> PeerNetwork<E> {
        self.peer(target, Traffic::Entries)
    }

    async fn new_heartbeat_client(&mut self, target: u64, _: &EmptyNode) -> PeerNetwork<E> {
        self.peer(target, Traffic::Heartbeats)
    }
}

/// Calls to one peer.
pub struct PeerNetwork<E: Engine> {
    shared: Arc<SharedNode<E>>,
    target: u64,
    appends: AppendPath<E>,
}

impl<E: Engine> fmt::Debug for PeerNetwork<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PeerNetwork({})", self.target)
    }
}

impl<E: Engine> PeerNetwork<E> {
    async fn ask_for_vote(&self, rpc: &VoteRequest<TypeConfig>) -> Result<VoteResponse<TypeConfig>, Status> {
        let Self { shared, target, .. } = self;
        let message = v1::VoteRequest {
            sender: shared.own_id,
            vote: Some(wire::vote_out(&rpc.vote)),
            last_log_id: rpc.last_log_id.as_ref().map(wire::log_id_out),
        };
        let mut client = shared.connections.control(*target)?;
        let answer = shared.connections.call(*target, shared.lease(), message, |request| client.vote(request)).await?;
        shared.merge_rows(answer.rows)?;
        let vote = wire::answered_vote_in(answer.vote, &rpc.vote)?;
        Ok(VoteResponse::new(vote, answer.last_log_id.map(wire::log_id_in), answer.granted))
    }

    async fn ask_for_pre_vote(&self, last_log_id: Option<&LogId>) -> Result<bool, Status> {
        let Self { shared, target, .. } = self;
        let message = v1::PreVoteRequest { sender: shared.own_id, last_log_id: last_log_id.map(wire::log_id_out) };
        let mut client = shared.connections.control(*target)?;
        Ok(shared.connections.call(*target, shared.lease(), message, |request| client.pre_vote(request)).await?.granted)
    }

    /// Tells the peer that this leader gives the lead to a successor.
    async fn hand_over(&self, rpc: &TransferLeaderRequest<TypeConfig>) -> Result<(), Status> {
        let Self { shared, target, .. } = self;
        let sender = shared.own_id;
        let successor = *rpc.to_node_id();
        let vote = rpc.from_leader();
        *shared.successor.lock().unwrap_or_else(PoisonError::into_inner) =
            Some(ChosenSuccessor { node: successor, own_vote: *vote });
        let last_log_id = rpc.last_log_id().map(wire::log_id_out);
        let message = v1::HandOverRequest { sender, vote: Some(wire::vote_out(vote)), successor, last_log_id };
        let mut client = shared.connections.control(*target)?;
        shared.connections.call(*target, shared.lease(), message, |request| client.hand_over(request)).await.map(drop)
    }
}

impl<E: Engine> NetStreamAppend<TypeConfig> for PeerNetwork<E> {
    fn stream_append<'s, S>(
        &'s mut self,
        appends: S,
        _: RPCOption,
    ) -> BoxFuture<'s, CallResult<BoxStream<'s, CallResult<AppendResult<TypeConfig>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let results = self.appends.send(appends).map(|results| results.map_err(unreachable).boxed());
        std::future::ready(results.map_err(unreachable)).boxed()
    }
}

impl<E: Engine> NetVote<TypeConfig> for PeerNetwork<E> {
    async fn vote(&mut self, rpc: VoteRequest<TypeConfig>, _: RPCOption) -> CallResult<VoteResponse<TypeConfig>> {
        self.ask_for_vote(&rpc).await.map_err(unreachable)
    }

    async fn pre_vote(&mut self, rpc: VoteRequest<TypeConfig>, _: RPCOption) -> CallResult<VoteResponse<TypeConfig>> {
        let shared = &self.shared;
        let granted = shared.may_vote()
            && shared.accepts_candidate(shared.own_id)
            && shared.complaints.may_campaign()
            && !shared.is_handing_over()
            && (Bug::CampaignsUnasked.planted()
                || self.ask_for_pre_vote(rpc.last_log_id.as_ref()).await.is_ok_and(|granted| granted));
        // openraft needs a vote in the response, but the peer's answer has none. So pass the lowest possible vote,
        // which changes nothing on this node.
        Ok(VoteResponse::new(Vote::new(0, NO_CANDIDATE), None, granted))
    }
}

impl<E: Engine> NetTransferLeader<TypeConfig> for PeerNetwork<E> {
    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<TypeConfig>,
        _: RPCOption,
    ) -> CallResult<TransferLeaderResponse<TypeConfig>> {
        self.hand_over(&rpc).await.map(Ok).map_err(unreachable)
    }
}

impl<E: Engine> NetSnapshot<TypeConfig> for PeerNetwork<E> {
    type SnapshotData = Vec<u8>;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        self.shared.check_known_disk(self.target).map_err(|status| snapshot_failed(&status))?;
        let deadline = SNAPSHOT_ALLOWANCE + time_for(snapshot.snapshot.len());
        let parts = snapshot::parts(self.shared.own_id, &vote, snapshot);
        let mut client = self.shared.connections.bulk(self.target).map_err(|status| snapshot_failed(&status))?;
        // The simulated transport keeps reading a request stream after its call was dropped. So the
        // stream must end together with the call.
        let (stream_guard, call_ended) = tokio::sync::oneshot::channel::<()>();
        let parts = futures::stream::iter(parts).take_until(call_ended);
        let connections = &self.shared.connections;
        let transfer =
            connections.call(self.target, deadline, parts, |request| async move { client.snapshot(request).await });
        let answer = tokio::select! {
            biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            answer = transfer => answer.map_err(|status| snapshot_failed(&status)),
        };
        drop(stream_guard);
        self.shared.check_known_disk(self.target).map_err(|status| snapshot_failed(&status))?;
        let vote =
            wire::answered_vote_in(answer?.vote, &vote).map_err(|error| snapshot_failed(&Status::from(error)))?;
        Ok(SnapshotResponse { vote })
    }
}

impl<E: Engine> NetBackoff<TypeConfig> for PeerNetwork<E> {
    /// Returns `None`, so that openraft uses the pauses of its configuration (`log/config.rs`).
    fn backoff(&self) -> Option<Backoff> {
        None
    }
}

fn unreachable(status: Status) -> RPCError<TypeConfig> {
    RPCError::Unreachable(Unreachable::new(&status))
}

fn snapshot_failed(status: &Status) -> StreamingError<TypeConfig> {
    StreamingError::Unreachable(Unreachable::new(status))
}
