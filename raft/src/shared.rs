//! The state that all tasks of one node share. It also checks the identity of calling peers.
//!
//! The roster of this node's journal decides whose votes and signatures count. Peers may have proven a newer one
//! (`known_roster`), which decides who may call. openraft's membership follows the former, one node at a time.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use openraft::async_runtime::WatchReceiver;
use redlatch_base::identity::{PeerIdentity, Role};
use redlatch_base::transport;
use redlatch_model::settings::{NodeSigningKeys, Timing};
use redlatch_proto::v1;
use redlatch_store::Engine;
use redlatch_types::chain::TrustedRoster;
use redlatch_types::policy::RequiredSigners;
use redlatch_types::receipt::Receipt;
use redlatch_types::records::Roster;
use redlatch_types::{Name, NodeId, OrganismId};
use tokio::sync::{Notify, watch};
use tonic::{Request, Status};

use crate::alarm::{Alarm, FatalCause};
use crate::apply::machine::StateMachine;
use crate::archive::Archive;
use crate::archive::folder::ArchiveFolderState;
use crate::heads::cosign::Cosigner;
use crate::leader::forwarded::ForwardedCommands;
use crate::leader::leader_complaints::LeaderComplaints;
use crate::leader::proposal_queues::ProposalQueues;
use crate::log::config::{self, Membership, Vote};
use crate::log::log_store::LogStore;
use crate::members::membership::{MembershipStep, Seats, is_in_every_majority};
use crate::members::rejoined::{DiskCoveredSince, RejoinRecord};
use crate::members::roster_status::RosterStatus;
use crate::peer::connections::PeerConnections;
use crate::peer::memory::PeerMemory;
use crate::peer::wire;

/// openraft with the state machine of the journal.
pub(crate) type Raft<E> = config::Raft<StateMachine<E>>;

/// A wall clock: milliseconds since 1970. It is used only for this node's own readings.
#[derive(Clone)]
pub struct WallClock(Arc<dyn Fn() -> u64 + Send + Sync>);

impl WallClock {
    /// The system's clock, or the simulated one.
    #[must_use]
    pub fn system() -> Self {
        Self(Arc::new(redlatch_base::world::now_unix_ms))
    }

    /// A clock that the caller controls.
    pub fn new(now_ms: impl Fn() -> u64 + Send + Sync + 'static) -> Self {
        Self(Arc::new(now_ms))
    }

    /// The current time.
    #[must_use]
    pub fn now_ms(&self) -> u64 {
        (self.0)()
    }
}

impl fmt::Debug for WallClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WallClock")
    }
}

/// Finds out whether this node could do a leader's work now.
pub(crate) type FitnessProbe = Box<dyn Fn() -> BoxFuture<'static, bool> + Send + Sync>;

/// The node to which this node has handed the lead.
#[derive(Clone, Copy)]
pub(crate) struct ChosenSuccessor {
    pub(crate) node: u64,
    /// This node's vote as leader at that time.
    pub(crate) own_vote: Vote,
}

/// The parts of one node.
pub struct SharedNode<E: Engine> {
    pub(crate) own_id: u64,
    /// The node's name in the roster and in its certificate.
    pub(crate) name: Name,
    pub(crate) organism: OrganismId,
    pub(crate) keys: NodeSigningKeys,
    pub(crate) clock: WallClock,
    pub(crate) timing: Timing,
    pub(crate) log_store: LogStore<E>,
    /// All leaves, also those that have left the store.
    pub(crate) archive: Archive<E>,
    pub(crate) archive_folder: ArchiveFolderState,
    /// The peer table: what this node remembers of each node's disk.
    pub(crate) peer_memory: PeerMemory<E>,
    pub(crate) machine: StateMachine<E>,
    pub(crate) cosigner: Arc<Cosigner<E>>,
    pub(crate) connections: PeerConnections,
    /// Whether the roster refers to this node's current disk.
    pub(crate) rejoined: Arc<RejoinRecord<E>>,
    /// Nodes that rejoined with a new disk, while this leader remembers the old one.
    pub(crate) rejoined_nodes: RejoinedNodes,
    /// The newest roster that peers have proven to this node, ahead of its own journal. It only
    /// decides which nodes may call. Votes and signatures count by the applied roster.
    pub(crate) learned_roster: watch::Sender<Option<TrustedRoster>>,
    /// Notified when an unknown node calls as the leader.
    pub(crate) unknown_leader: Notify,
    /// The membership's next step, while this node leads.
    pub(crate) membership_step: Mutex<Option<MembershipStep>>,
    pub(crate) is_handing_over: AtomicBool,
    /// Whether this process has acknowledged an entry to a leader.
    pub(crate) has_followed: AtomicBool,
    pub(crate) successor: Mutex<Option<ChosenSuccessor>>,
    /// The peers that have confirmed the last read point. Empty after a failure.
    pub(crate) read_point_peers: Mutex<Vec<u64>>,
    /// Set by `RaftNode::hand_over_when_unfit`. Without a probe, this node always reports that it is not fit to lead.
    pub(crate) fitness: OnceLock<FitnessProbe>,
    /// REDs that peers have forwarded.
    pub(crate) forwarded: ForwardedCommands,
    /// The complaints of this node and its peers about leaders.
    pub(crate) complaints: LeaderComplaints,
    /// Changes with this node's role, term, leader or membership.
    pub(crate) role_changes: watch::Sender<()>,
    /// Raising the alarm ends the process.
    pub(crate) alarm: Alarm,
    /// Whether this process has asked openraft to stop.
    pub(crate) is_stopping: AtomicBool,
    /// Voters that have not confirmed yet that they remember nothing of this disk. Until this set is empty, the node
    /// must not vote or accept entries. Only a production organism's empty disk and a restored disk need this.
    pub(crate) unconfirmed_by: Mutex<BTreeSet<u64>>,
    /// Set once the peers have confirmed that this disk has lost no data.
    pub(crate) raft: OnceLock<Raft<E>>,
    /// The queues of waiting commands. Set together with `raft`.
    pub(crate) queues: OnceLock<Arc<ProposalQueues>>,
}

/// Nodes that have rejoined while this node leads. The leader sends them nothing until openraft has
/// dropped what it remembers of their log. openraft assumes that a log never becomes shorter.
#[derive(Debug, Default)]
pub(crate) struct RejoinedNodes(Mutex<BTreeSet<u64>>);

impl RejoinedNodes {
    pub(crate) fn add(&self, node: u64) {
        self.lock().insert(node);
    }

    pub(crate) fn contains(&self, node: u64) -> bool {
        self.lock().contains(&node)
    }

    /// Forgets the nodes for which `keep` is false, and returns the remaining nodes.
    pub(crate) fn retain(&self, keep: impl Fn(u64) -> bool) -> BTreeSet<u64> {
        let mut nodes = self.lock();
        nodes.retain(|node| keep(*node));
        nodes.clone()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        // The values are plain numbers, so they stay usable after a panic elsewhere.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<E: Engine> fmt::Debug for SharedNode<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Shared({})", self.own_id)
    }
}

impl<E: Engine> SharedNode<E> {
    /// openraft, once it runs.
    pub(crate) fn raft(&self) -> Result<&Raft<E>, Status> {
        if self.alarm.cause().is_some() {
            return Err(Status::unavailable("this node is stopping"));
        }
        self.raft.get().ok_or_else(|| Status::unavailable("this node has not started yet"))
    }

    /// Merges the rows of a peer's table, which say what the peer remembers of each node's disk. If
    /// the peer remembers more of this node than the disk ever had, the process stops.
    pub(crate) fn merge_rows(&self, rows: Vec<v1::PeerRow>) -> Result<(), Status> {
        let table = wire::rows_in(rows)?;
        let roster_nodes: BTreeSet<u64> = Seats::of(&self.known_roster()).all();
        self.peer_memory.merge_rows(&table, &roster_nodes).map_err(|remembered| {
            self.alarm.raise(FatalCause::RolledBack(remembered.row));
            Status::unavailable("rolled_back")
        })
    }

    /// Whether this node is handing the lead to another node. Meanwhile it neither writes nor campaigns.
    pub(crate) fn is_handing_over(&self) -> bool {
        self.is_handing_over.load(Ordering::Relaxed)
    }

    /// Whether this node could do a leader's work now.
    pub(crate) async fn is_fit(&self) -> bool {
        match self.fitness.get() {
            Some(probe) => probe().await,
            None => false,
        }
    }

    /// For this long after a message of its leader, a follower gives no vote.
    pub(crate) fn lease(&self) -> Duration {
        Duration::from_millis(self.timing.election_ms_max)
    }

    /// openraft's membership. Empty before openraft runs.
    pub(crate) fn membership(&self) -> Membership {
        self.raft.get().map_or_else(Membership::default, |raft| {
            let metrics = raft.metrics();
            let metrics = metrics.borrow_watched();
            metrics.membership_config.membership().clone()
        })
    }

    /// Whether `node` takes part in elections: as a voter of the roster, or as a voter of
    /// openraft's membership, which follows the roster later. While the voters change, Raft needs majorities of both
    /// the old and the new voters.
    pub(crate) fn accepts_candidate(&self, node: u64) -> bool {
        Seats::of(&self.known_roster()).voters.contains(&node)
            || self.membership().voter_ids().any(|voter| voter == node)
    }

    /// The newest roster that this node can trust: the applied one, or a newer one that the chain
    /// proves.
    pub(crate) fn known_roster(&self) -> Arc<Roster> {
        let applied = self.machine.roster();
        let learned = self.learned_roster.borrow();
        let newer =
            learned.as_ref().map(TrustedRoster::roster).filter(|learned| learned.roster_epoch > applied.roster_epoch);
        newer.map_or(applied, |newer| Arc::new(newer.clone()))
    }

    /// Updates `learned_roster` from a peer's chain of rosters. Only valid links count. If
    /// they lead to a later history of the journal, this node's journal has ended, and the process stops.
    pub(crate) fn learn_rosters(&self, links: &[Vec<u8>]) {
        let links = links.iter().filter_map(|link| Receipt::parse(link).ok());
        let own_history = self.cosigner.origin().history;
        let mut latest_history = own_history;
        self.learned_roster.send_modify(|learned| {
            let trust = learned.take().or_else(|| self.machine.trust());
            let Some(mut trust) = trust else { return };
            for link in links {
                let next = trust.follow(&link, RequiredSigners::Nodes);
                // Skip a link that does not follow, for example because it is known already.
                let next = next.unwrap_or_else(|_| trust.clone());
                let history = next.policy().origin().history;
                latest_history = latest_history.max(history);
                if history == own_history {
                    trust = next;
                }
            }
            *learned = Some(trust);
        });
        if latest_history > own_history {
            let cause = FatalCause::HistoryReplaced(latest_history);
            self.alarm.raise(cause);
        }
    }

    /// Returns the node's status in the applied roster.
    ///
    /// A promoted node is reported as a voter only once openraft's membership has followed. That matters because
    /// operators take the report as the sign that they may stop another voter.
    pub(crate) fn roster_status(&self) -> RosterStatus {
        let roster = self.machine.roster();
        let seat = roster.node(NodeId(self.own_id)).map(|node| node.seat);
        let votes = self.machine.counts_for_majority() && is_in_every_majority(&self.membership(), self.own_id);
        match seat {
            None => RosterStatus::Outside,
            Some(_) if votes => RosterStatus::Voter,
            Some(_) if self.rejoined.since() != DiskCoveredSince::Always => RosterStatus::Returning,
            Some(_) => RosterStatus::Learner,
        }
    }

    /// Whether this disk may vote and accept entries: see `unconfirmed_by`.
    pub(crate) fn is_disk_confirmed(&self) -> bool {
        self.unconfirmed_by().is_empty()
    }

    /// The voters that have not confirmed this disk yet.
    pub(crate) fn unconfirmed_by(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        // The set is replaced as a whole, so it stays usable after a panic elsewhere.
        let unconfirmed_by = self.unconfirmed_by.lock();
        unconfirmed_by.unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the voters that have not confirmed this disk yet, and logs them if they changed.
    pub(crate) fn set_unconfirmed_by(&self, voters: BTreeSet<u64>) {
        let mut unconfirmed_by = self.unconfirmed_by();
        if *unconfirmed_by != voters {
            tracing::info!(?voters, "voters that have not confirmed this disk yet");
            *unconfirmed_by = voters;
        }
    }

    /// Whether this store was restored from a backup with an act of the root. Only such an act
    /// begins a later history.
    pub(crate) fn is_restored(&self) -> bool {
        self.cosigner.origin().history > 0
    }

    /// The membership's next step. `None` unless this node leads.
    pub(crate) fn membership_step(&self) -> Option<MembershipStep> {
        *self.membership_step.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Publishes the next step for the metrics, and logs it if it is new.
    pub(crate) fn publish_step(&self, step: Option<MembershipStep>) {
        let mut published = self.membership_step.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(step) = step.filter(|step| *published != Some(*step)) {
            tracing::info!(%step, "membership");
        }
        *published = step;
    }

    /// Refuses to send to a node that has rejoined with a new disk, while this leader remembers the
    /// old one.
    pub(crate) fn check_known_disk(&self, target: u64) -> Result<(), Status> {
        if self.rejoined_nodes.contains(target) {
            return Err(Status::unavailable("the node has rejoined on another disk"));
        }
        Ok(())
    }

    /// The seats of the roster in force.
    pub(crate) fn seats(&self) -> Seats {
        Seats::of(&self.machine.roster())
    }

    /// Checks that the caller is the node that it claims to be, and returns that node's number. The
    /// caller's certificate must have the role node, belong to this organism, and contain the name
    /// that the roster has under the claimed number.
    pub(crate) fn sender<T>(&self, request: &Request<T>, claimed: u64) -> Result<u64, Status> {
        // The history comes first, because the new roster may not name a node of the old history.
        self.connections.check_call(request.metadata())?;
        self.check_node_identity(&transport::caller(request)?, claimed)?;
        Ok(claimed)
    }

    /// Like [`SharedNode::check_node_identity`], for a caller that claims to lead. An unknown leader may have
    /// joined while this node was away, so this node then asks for newer rosters.
    pub(crate) fn check_leader_identity(&self, caller: &PeerIdentity, claimed: u64) -> Result<(), Status> {
        self.check_node_identity(caller, claimed).inspect_err(|_| self.unknown_leader.notify_one())
    }

    /// Checks that the certificate identity `caller` belongs to the node with the number `claimed`. Unlike
    /// [`SharedNode::sender`], this does not check the call's metadata.
    pub(crate) fn check_node_identity(&self, caller: &PeerIdentity, claimed: u64) -> Result<(), Status> {
        let roster = self.known_roster();
        // A removed node stays known until openraft no longer uses it.
        let name = match roster.node(NodeId(claimed)) {
            Some(node) => Some(node.name.clone()),
            None => self.connections.name(claimed),
        };
        let is_claimed_node = name.is_some_and(|name| {
            caller.role == Role::Node
                && caller.organism == self.organism
                && caller.name == name.as_str()
                && claimed != self.own_id
        });
        if is_claimed_node {
            Ok(())
        } else {
            Err(Status::permission_denied("the caller's certificate does not match the node number in the request"))
        }
    }
}
