//! One node of the cluster: opens its store, starts Raft with all tasks around it, and offers what
//! the client API needs.
//!
//! `redlatch-node` boots a node in three steps: it calls `open`, which sends nothing, serves the peer service, and
//! calls `start`. `start` first asks the peers what they remember of this node's disk (`Hello`). If they remember more
//! than the disk holds, the disk has lost data, and the node must not vote. This file judges no command.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use openraft::async_runtime::WatchReceiver;
use openraft::{Instant, ServerState};
use redlatch_base::Ignore;
use redlatch_base::routine::Routines;
use redlatch_base::server_type;
use redlatch_base::setup::signed_genesis;
use redlatch_base::transport::Dialer;
use redlatch_base::world;
use redlatch_journal::State;
use redlatch_model::settings::{ArchiveSettings, NodeSigningKeys, Timing};
use redlatch_proto::v1::peer_server::PeerServer;
use redlatch_store::{Engine, StorageFault, WriteBatch};
use redlatch_types::policy::RequiredSigners;
use redlatch_types::receipt::Receipt;
use redlatch_types::records::OrganismKind;
use redlatch_types::{Envelope, Name, NodeId, Refusal, RosterEpoch};
use tokio::sync::{Notify, watch};

use crate::alarm::{Alarm, FatalCause};
use crate::apply::base::JournalStart;
use crate::apply::bumps::BumpCounts;
use crate::apply::machine::{AppliedPosition, StateMachine};
use crate::archive::folder::{ArchiveFolderState, open_archive};
use crate::heads::cosign::{Cosigner, WithholdReason};
use crate::heads::{JournalFork, MajorityTreeHead, TreeHeadKeys};
use crate::leader::forwarded::ForwardedCommands;
use crate::leader::leader_complaints::{GrievanceCounts, LeaderComplaints};
use crate::leader::proposal_queues::{
    CommandClass, CommittedCommand, Proposal, ProposalQueues, ProposeError, ProposerLimits, QueueLengths,
};
use crate::log::config::openraft_config;
use crate::log::log_store::LogStore;
use crate::members::membership::MembershipStep;
use crate::members::rejoined::RejoinRecord;
use crate::members::roster_status::RosterStatus;
use crate::peer::connections::PeerConnections;
use crate::peer::memory::PeerMemory;
use crate::planted::Hostile;
use crate::rpc::network::PeerNetworkFactory;
use crate::rpc::server::PeerService;
use crate::shared::{Raft, RejoinedNodes, SharedNode, WallClock};
use crate::tasks::depose::{self, UnlatchedReds};
use crate::tasks::read_point::{self, ReadPoint, ReadPointError};
use crate::tasks::{forward, handover, hello, history};
use background::{is_this_node, spawn_tasks};

mod background;
mod begin;
mod leaves;

pub use crate::members::rejoined::data_loss_record;
pub use crate::start_error::StartError;
pub use begin::BeginError;
pub use leaves::RootWithProof;

/// The configuration of a node.
#[derive(Debug)]
pub struct RaftNodeConfig<E> {
    /// Its number in the roster.
    pub node_id: NodeId,
    /// Its name in the roster and in its certificate.
    pub name: Name,
    /// Its store.
    pub engine: E,
    /// The first record of the journal, signed by the offline root key. Its roster is used until the genesis is
    /// applied. A node that is not in this roster joins later: it waits until a majority has a newer roster with it.
    pub genesis: Envelope,
    /// Its three signing keys: the log key and the cosigner key for tree heads, and the key for records.
    pub keys: NodeSigningKeys,
    /// `host:port` of the other nodes, by name. It may also name nodes that join later.
    pub peers: BTreeMap<String, String>,
    /// Whether this node may come back as a learner after its disk has lost data (`Rejoin`).
    pub may_rejoin: bool,
    /// Connects to peers with this node's certificate.
    pub dialer: Dialer,
    /// The node's wall clock.
    pub clock: WallClock,
    /// Timing of heartbeats and elections.
    pub timing: Timing,
    /// Limits for waiting commands.
    pub limits: ProposerLimits,
    /// Where the oldest leaves go. `None`: they stay in the store.
    pub archive: Option<ArchiveSettings>,
    /// Where its background routines report.
    pub routines: Routines,
}

/// A node that has read its disk and answers `Hello`, but does not run Raft yet.
#[derive(Debug)]
pub struct OpenedNode<E: Engine> {
    shared: Arc<SharedNode<E>>,
    genesis: Envelope,
    limits: ProposerLimits,
    may_rejoin: bool,
    kind: OrganismKind,
    routines: Routines,
}

/// A running node. Clones share it.
pub struct RaftNode<E: Engine> {
    shared: Arc<SharedNode<E>>,
    raft: Raft<E>,
    queues: Arc<ProposalQueues>,
}

impl<E: Engine> std::fmt::Debug for RaftNode<E> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "RaftNode({})", self.shared.own_id)
    }
}

impl<E: Engine> Clone for RaftNode<E> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared), raft: self.raft.clone(), queues: Arc::clone(&self.queues) }
    }
}

/// A node's role in its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RaftRole {
    /// Receives the log only.
    Learner,
    /// Follows a leader or waits for one.
    Follower,
    /// Campaigns.
    Candidate,
    /// Leads.
    Leader,
    /// Has stopped.
    Stopped,
}

/// Metrics for operators. The node decides nothing by them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftMetrics {
    /// This node.
    pub node_id: NodeId,
    /// This boot's number. After a rejoin, the numbers continue above those that the peers remember.
    pub incarnation: u64,
    /// Its role.
    pub role: RaftRole,
    /// The node's status in the applied roster.
    pub roster_status: RosterStatus,
    /// Epoch of that roster.
    pub roster_epoch: RosterEpoch,
    /// The membership's next step towards the roster. `None` unless this node leads.
    pub step: Option<MembershipStep>,
    /// Nodes of the roster without a configured address.
    pub unreachable: Vec<NodeId>,
    /// Its term.
    pub term: u64,
    /// The leader, if it is known.
    pub leader: Option<NodeId>,
    /// Index of the last entry in the log.
    pub last_log_index: Option<u64>,
    /// The position up to which the journal is applied.
    pub applied_position: AppliedPosition,
    /// Index of the last entry in the stored snapshot.
    pub snapshot_index: Option<u64>,
    /// Index up to which the log is purged.
    pub purged_index: Option<u64>,
    /// Size of the highest tree head with a majority.
    pub cosigned_size: u64,
    /// Size of the highest tree head that the witnesses have cosigned too.
    pub witnessed_size: u64,
    /// Size of the highest tree head that this boot has signed.
    pub signed_size: u64,
    /// Number of waiting commands.
    pub queues: QueueLengths,
    /// Milliseconds since a majority acknowledged this leader. `None` unless this node leads.
    pub majority_ack_age_ms: Option<u64>,
    /// Leaves below a snapshot that this node still lacks.
    pub leaves_missing: u64,
    /// Number of the oldest leaves that are only in the archive folder.
    pub leaves_moved: u64,
    /// Why this node cannot use its archive folder.
    pub archive_problem: Option<String>,
    /// How often entries that this process applied have raised the autonomy epoch.
    pub epoch_bumps: BumpCounts,
    /// How often this node has stopped answering a leader.
    pub grievances: GrievanceCounts,
}

/// Why there is no receipt.
#[derive(Debug, thiserror::Error)]
pub enum ReceiptWaitError {
    /// No majority has signed a tree head that covers the leaf.
    #[error("no majority has cosigned a head above that leaf yet")]
    NotYet,
    /// A majority of nodes has cosigned a tree head, but too few witnesses have.
    #[error("{}: too few witnesses have cosigned a head above that leaf yet", Refusal::WitnessesMissing.code())]
    WitnessesMissing,
    /// The store has failed.
    #[error(transparent)]
    Storage(#[from] StorageFault),
}

impl<E: Engine> RaftNode<E> {
    /// Opens log and state, and counts this boot on disk. Sends nothing.
    ///
    /// # Errors
    /// [`StartError`] if the store, the genesis, the keys or the addresses cannot be used.
    pub async fn open(config: RaftNodeConfig<E>) -> Result<OpenedNode<E>, StartError> {
        let genesis = signed_genesis(&config.genesis).ok_or(StartError::Genesis)?;
        let organism = genesis.record().organism_id();
        let kind = genesis.record().kind;
        let own_id = config.node_id.0;
        let name = &config.name;
        let engine = config.engine;
        let journal_start = JournalStart::open(&engine, genesis.record())?;
        let origin = *journal_start.trust.policy().origin();
        let history = journal_start.history();
        let cosigner_name = origin.cosigner_name(name.as_str())?;
        let roster_keys = TreeHeadKeys::new(origin, journal_start.trust.roster())?;
        let log_store = LogStore::open(engine.clone())?;
        let archive = open_archive(engine.clone(), config.archive.as_ref());
        let archive_folder = ArchiveFolderState::new(&archive, config.archive)?;
        let rejoined = Arc::new(RejoinRecord::open(engine)?);
        let cosigner =
            Arc::new(Cosigner::open(own_id, config.keys.clone(), roster_keys, cosigner_name, archive.clone())?);
        let machine =
            StateMachine::open(&log_store, config.node_id, journal_start, Arc::clone(&cosigner), Arc::clone(&rejoined))
                .await?;
        let roster = machine.roster();
        if !is_this_node(&roster, config.node_id, name, &config.keys) {
            return Err(StartError::WrongKeys);
        }
        let connections = PeerConnections::new(own_id, organism, &roster, config.peers, config.dialer, history)?;
        let peer_memory = PeerMemory::open(own_id, log_store.clone()).await?;
        let shared = Arc::new(SharedNode {
            own_id,
            name: config.name,
            organism,
            keys: config.keys,
            clock: config.clock,
            timing: config.timing,
            log_store,
            archive,
            archive_folder,
            peer_memory,
            machine,
            cosigner,
            connections,
            rejoined,
            rejoined_nodes: RejoinedNodes::default(),
            learned_roster: watch::Sender::new(None),
            unknown_leader: Notify::new(),
            membership_step: Mutex::new(None),
            is_handing_over: AtomicBool::new(false),
            has_followed: AtomicBool::new(false),
            successor: Mutex::new(None),
            read_point_peers: Mutex::default(),
            fitness: OnceLock::new(),
            forwarded: ForwardedCommands::default(),
            complaints: LeaderComplaints::new(own_id, config.timing),
            role_changes: watch::Sender::new(()),
            alarm: Alarm::new("node"),
            is_stopping: AtomicBool::new(false),
            unconfirmed_by: Mutex::default(),
            raft: OnceLock::new(),
            queues: OnceLock::new(),
        });
        let RaftNodeConfig { genesis, limits, may_rejoin, routines, .. } = config;
        Ok(OpenedNode { shared, genesis, limits, may_rejoin, kind, routines })
    }

    /// Its number.
    pub fn node_id(&self) -> NodeId {
        NodeId(self.shared.own_id)
    }

    /// Proposes `command` and waits at most `deadline` for its outcome. A proposed command continues if the caller
    /// gives up or drops the future.
    ///
    /// # Errors
    /// [`ProposeError`]. The command may have taken effect only if the error is `Indeterminate`.
    pub async fn propose(
        &self,
        class: CommandClass,
        command: impl Into<Proposal>,
        deadline: Duration,
    ) -> Result<CommittedCommand, ProposeError> {
        let command = command.into();
        if self.shared.alarm.cause().is_some() {
            return Err(ProposeError::Unavailable);
        }
        if !self.leads() {
            return Err(ProposeError::NotLeader { leader: self.leader() });
        }
        if Hostile::leaves_out(self.shared.own_id, class == CommandClass::Red, &command.bytes) {
            return Err(ProposeError::Unavailable);
        }
        let mut ticket = self.queues.enqueue(class, command)?;
        match world::timeout(deadline, ticket.outcome()).await {
            Ok(outcome) => outcome,
            Err(_) => Err(ticket.give_up()),
        }
    }

    /// The position up to which this node has applied the journal. It may lag. See [`RaftNode::read_point`].
    pub fn applied_position(&self) -> AppliedPosition {
        self.shared.machine.applied_position()
    }

    /// Follows [`RaftNode::applied_position`].
    pub fn watch_applied_position(&self) -> watch::Receiver<AppliedPosition> {
        self.shared.machine.watch_applied_position()
    }

    /// Reads the applied state under a short lock. Apply waits meanwhile.
    pub fn read<R>(&self, query: impl FnOnce(&State) -> R) -> R {
        self.shared.machine.read(query)
    }

    /// Waits until this node has applied everything that was committed before this call. A majority confirms that.
    ///
    /// # Errors
    /// [`ReadPointError`] if the state may be stale. No permission may rest on it then.
    pub async fn read_point(&self, deadline: Duration) -> Result<ReadPoint, ReadPointError> {
        read_point::reach(&self.shared, deadline).await
    }

    /// The receipt of a leaf: its proof under the highest tree head with the required signers. `None` if
    /// that head does not cover the leaf yet.
    pub fn receipt(&self, position: u64, required_signers: RequiredSigners) -> Result<Option<Receipt>, StorageFault> {
        self.shared.cosigner.receipt(position, required_signers)
    }

    /// Waits at most `deadline` for the receipt of a leaf.
    ///
    /// # Errors
    /// [`ReceiptWaitError`] if there is no receipt in time.
    pub async fn wait_receipt(
        &self,
        position: u64,
        required_signers: RequiredSigners,
        deadline: Duration,
    ) -> Result<Receipt, ReceiptWaitError> {
        let cosigner = &self.shared.cosigner;
        let mut tree_heads = match required_signers {
            RequiredSigners::Nodes => {
                cosigner.needs_tree_head(position.saturating_add(1));
                cosigner.watch_cosigned()
            }
            RequiredSigners::Quorum => {
                cosigner.needs_witnesses(position.saturating_add(1));
                cosigner.watch_witnessed()
            }
        };
        let waited = world::timeout(deadline, async {
            loop {
                tree_heads.borrow_and_update();
                if let Some(receipt) = self.receipt(position, required_signers)? {
                    return Ok(receipt);
                }
                if tree_heads.changed().await.is_err() {
                    return Err(ReceiptWaitError::NotYet);
                }
            }
        });
        waited.await.unwrap_or_else(|_| {
            let cosigned = self.cosigned().is_some_and(|tree_head| tree_head.size > position);
            Err(match required_signers {
                RequiredSigners::Quorum if cosigned => ReceiptWaitError::WitnessesMissing,
                RequiredSigners::Quorum | RequiredSigners::Nodes => ReceiptWaitError::NotYet,
            })
        })
    }

    /// The highest tree head with a majority.
    pub fn cosigned(&self) -> Option<MajorityTreeHead> {
        self.shared.cosigner.cosigned()
    }

    /// The highest tree head that enough witnesses have cosigned too.
    pub fn witnessed(&self) -> Option<MajorityTreeHead> {
        self.shared.cosigner.witnessed()
    }

    /// Follows the size of the highest tree head with a majority.
    pub fn watch_cosigned(&self) -> watch::Receiver<u64> {
        self.shared.cosigner.watch_cosigned()
    }

    /// The cosigner of this node.
    pub fn cosigner(&self) -> &Cosigner<E> {
        &self.shared.cosigner
    }

    /// Sets whether the cosigner withholds its signature from tree heads with new events that permit something.
    pub async fn set_withhold_reason(&self, reason: WithholdReason) -> Result<(), StorageFault> {
        self.shared.machine.set_withhold_reason(reason).await
    }

    /// The evidence, if this node has seen two histories. The node is then degraded and cosigns nothing more.
    pub fn fork(&self) -> Option<JournalFork> {
        self.shared.cosigner.fork()
    }

    /// The leader, if this node knows it.
    pub fn leader(&self) -> Option<NodeId> {
        self.raft.metrics().borrow_watched().current_leader.map(NodeId)
    }

    /// Whether this node believes that it leads. It may be wrong, so batches name the term.
    pub fn leads(&self) -> bool {
        self.raft.metrics().borrow_watched().state == ServerState::Leader
    }

    /// Waits for the next possible change of role, term or leader.
    pub fn watch_leadership(&self) -> impl Future<Output = ()> + Send + use<E> {
        let mut role_changes = self.shared.role_changes.subscribe();
        async move {
            if role_changes.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Metrics for operators.
    pub fn metrics(&self) -> RaftMetrics {
        // Clone the metrics, to release their read lock at once. `roster_status` takes that lock again, and would
        // deadlock if openraft had begun to wait for the write lock in between.
        let metrics = self.raft.metrics().borrow_watched().clone();
        RaftMetrics {
            node_id: self.node_id(),
            incarnation: self.shared.peer_memory.incarnation(),
            role: role_of(metrics.state),
            roster_status: self.roster_status(),
            roster_epoch: self.shared.machine.roster().roster_epoch,
            step: self.shared.membership_step(),
            unreachable: self.shared.connections.missing(&self.shared.machine.roster()),
            term: metrics.current_term,
            leader: metrics.current_leader.map(NodeId),
            last_log_index: metrics.last_log_index,
            applied_position: self.applied_position(),
            snapshot_index: metrics.snapshot.map(|id| id.index),
            purged_index: metrics.purged.map(|id| id.index),
            cosigned_size: self.cosigned().map_or(0, |tree_head| tree_head.size),
            witnessed_size: *self.shared.cosigner.watch_witnessed().borrow(),
            signed_size: *self.shared.cosigner.watch_signed().borrow(),
            queues: self.queues.lengths(),
            majority_ack_age_ms: metrics.last_quorum_acked.and_then(|at| at.elapsed().as_millis().try_into().ok()),
            leaves_missing: self.shared.machine.gap().map_or(0, |gap| gap.to - gap.from),
            leaves_moved: self.shared.archive.moved().unwrap_or(0),
            archive_problem: self.shared.archive_folder.problem(),
            epoch_bumps: self.shared.machine.epoch_bumps(),
            grievances: self.shared.complaints.counts(),
        }
    }

    /// The node's status in the applied roster.
    pub fn roster_status(&self) -> RosterStatus {
        self.shared.roster_status()
    }

    /// Receipts of all roster changes, in order, each signed by the previous roster.
    pub fn chain(&self) -> Result<Vec<Receipt>, StorageFault> {
        crate::heads::chain::links(self.shared.log_store.engine())
    }

    /// Like [`RaftNode::chain`], without the changes up to roster `after`.
    pub fn chain_after(&self, after: RosterEpoch) -> Result<Vec<Receipt>, StorageFault> {
        crate::heads::chain::links_from(self.shared.log_store.engine(), after.next())
    }

    /// Sends a `LatchRed` command to every peer, once.
    pub async fn forward_reds(&self, command: &[u8]) {
        forward::forward(&self.shared, command).await;
    }

    /// Waits for the next command that a peer has forwarded. It is not checked yet. Only one task may call this.
    pub async fn forwarded_reds(&self) -> Vec<u8> {
        self.shared.forwarded.next().await
    }

    /// Deposes a leader that keeps a RED or a clock tick out of the journal. Runs until openraft stops.
    /// `unlatched` returns the REDs that this node holds and the given state has not latched.
    pub async fn watch_leader(&self, unlatched: impl Fn(&State) -> Option<UnlatchedReds>) {
        depose::watch_leader(Arc::clone(&self.shared), self.raft.clone(), unlatched).await;
    }

    /// Gives the lead to a fit node whenever this node leads and is not fit. Runs until openraft stops.
    /// `is_fit` finds out whether this node could do a leader's work. It is also called when a peer asks. It must
    /// answer within two seconds. The node stores it, so it must hold no strong reference to this node.
    pub async fn hand_over_when_unfit(&self, is_fit: impl Fn() -> BoxFuture<'static, bool> + Send + Sync + 'static) {
        if self.shared.fitness.set(Box::new(is_fit)).is_ok() {
            handover::when_unfit(&self.shared, &self.raft).await;
        }
    }

    /// Gives the lead to another node, if this node leads. Call it before a planned stop.
    pub async fn hand_over_before_stop(&self) {
        handover::before_stop(&self.shared, &self.raft).await;
    }

    /// Whether this node leads, openraft's membership equals the roster, and `node` has nearly the whole log.
    pub fn is_ready_with(&self, node: NodeId) -> bool {
        let mut caught_up = handover::caught_up(&self.shared, &self.raft).chain([self.shared.own_id]);
        self.leads()
            && self.shared.membership_step() == Some(MembershipStep::MatchesRoster)
            && caught_up.any(|it| it == node.0)
    }

    /// Asks all nodes. Returns those that answer, and have the whole journal.
    pub async fn nodes_with_whole_journal(&self) -> BTreeSet<NodeId> {
        history::nodes_with_whole_journal(&self.shared).await
    }

    /// Waits for a reason to end the process with an error.
    pub async fn fatal(&self) -> FatalCause {
        self.shared.alarm.raised().await
    }

    /// Stops Raft. Waiting commands get an answer. The store closes with its last clone.
    pub async fn shutdown(&self) {
        self.shared.is_stopping.store(true, Ordering::Release);
        self.raft.shutdown().await.ignore("if this fails, the alarm already has the reason");
    }
}

impl<E: Engine> OpenedNode<E> {
    /// The peer service. Serve it before [`OpenedNode::start`], because peers that start at the same
    /// time wait for this node's `Hello`. `stopped` resolves when the node begins to stop.
    pub fn peer_service(
        &self,
        stopped: impl Future<Output = ()> + Send + 'static,
    ) -> server_type!(PeerServer<PeerService<E>>) {
        PeerService::server(Arc::clone(&self.shared), stopped)
    }

    /// The position up to which this disk had applied the journal.
    pub fn applied_position(&self) -> AppliedPosition {
        self.shared.machine.applied_position()
    }

    /// Waits for a reason to end the process with an error.
    pub fn fatal(&self) -> impl Future<Output = FatalCause> + Send + use<E> {
        let shared = Arc::clone(&self.shared);
        async move { shared.alarm.raised().await }
    }

    /// Asks the peers about this disk, then runs Raft. Waits until a majority, this node included,
    /// has answered.
    ///
    /// # Errors
    /// [`StartError::RolledBack`], or an error if openraft does not start.
    pub async fn start(self) -> Result<RaftNode<E>, StartError> {
        let Self { shared, genesis, limits, may_rejoin, kind, routines } = self;
        let floor = hello::check_own_disk(&shared, may_rejoin)
            .await
            .map_err(|hello::DiskRolledBack { peer, row }| StartError::RolledBack { peer: NodeId(peer), row })?;
        if let Some(floor) = floor {
            // The disk has lost data, and the node rejoins. Raise its vote above all that it may have promised.
            let mut batch = WriteBatch::new();
            shared.rejoined.begin(&mut batch);
            shared.peer_memory.raise(&floor, batch).await?;
        }
        let config = openraft_config(shared.timing).map_err(|error| StartError::Timing(error.to_string()))?;
        let network = PeerNetworkFactory::new(Arc::clone(&shared));
        let log_store = shared.log_store.clone();
        let machine = shared.machine.clone();
        let raft = Raft::new(shared.own_id, config, network, log_store, machine).await.map_err(|error| {
            let fault = shared.log_store.engine().failed().now_or_never();
            fault.map_or_else(|| StartError::Consensus(error.to_string()), StartError::Storage)
        })?;
        begin::at_start(&shared, &raft, kind).await?;
        // These cells are empty, because `start` consumes the only `OpenedNode`.
        let queues = Arc::new(ProposalQueues::new(limits));
        shared.queues.set(Arc::clone(&queues)).ignore("only the first value counts");
        shared.raft.set(raft.clone()).ignore("only the first value counts");
        spawn_tasks(&shared, &raft, &queues, genesis, routines);
        Ok(RaftNode { shared, raft, queues })
    }
}

fn role_of(state: ServerState) -> RaftRole {
    match state {
        ServerState::Learner => RaftRole::Learner,
        ServerState::Follower => RaftRole::Follower,
        ServerState::Candidate => RaftRole::Candidate,
        ServerState::Leader => RaftRole::Leader,
        ServerState::Shutdown => RaftRole::Stopped,
    }
}
