//! Starts, runs and stops a whole node over any storage engine. Both the real program and the simulator use it. The
//! parts of the node start in this order:
//!
//! ```text
//!   bind both listeners ─▶ open raft ─▶ serve peers ─▶ Hello, start raft ─▶ serve clients ─▶ drivers ─▶ run
//! ```
//!
//! Raft starts only when a majority has answered this node's `Hello` message. So the node serves peers before its own
//! Raft runs, and clients only afterwards.

use std::collections::BTreeMap;
use std::future::Future;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use redlatch_base::transport::{Credentials, Dialer, Limits, Listener, Routes, TransportError};
use redlatch_base::{Role, setup, world};
use redlatch_model::settings::{ArchiveSettings, DiskLimits, NodeSigningKeys, PartyAddresses, Timing};
use redlatch_model::view;
use redlatch_raft::node::{OpenedNode, RaftNode, RaftNodeConfig, StartError};
use redlatch_raft::proposal_queues::ProposerLimits;
use redlatch_raft::roster_status::RosterStatus;
use redlatch_raft::shared::WallClock;
use redlatch_service::diagnostics::{Condition, Readiness, Registry};
use redlatch_service::running::RunningService;
use redlatch_store::Engine;
use redlatch_types::records::Genesis;
use redlatch_types::{Digest, Envelope, Name, NodeId};
use tokio::sync::Semaphore;

use crate::admissions;
use crate::clock::ClockFitness;
use crate::context::CLIENT_CHECKS_MAX;
use crate::coordinator::{self, DecisionProgress, PartyClients};
use crate::disk::{self, DiskMonitor};
use crate::drivers;
use crate::files::{NodeIdentity, node_identity};
use crate::fitness;
use crate::founding::{FoundingService, NodeFounding};
use crate::ingress::CLIENT_LISTENER_ROLES;
use crate::metrics::{NodeMetrics, StateValues};
use crate::pending_reds::PendingReds;
use crate::service::{AuthorityService, NodeContext, StateDigestCache};
use crate::start::StartFailure;
use crate::witnesses;

/// How often metrics and readiness are updated.
const REPORT_INTERVAL: Duration = Duration::from_millis(250);

/// The parts of a node.
pub struct NodeParts<E> {
    /// The store.
    pub engine: E,
    /// The genesis, signed by the root.
    pub genesis: Envelope,
    /// Log key, cosigner key and record key.
    pub keys: NodeSigningKeys,
    /// Digest of the bundle with which the organism was founded. Development organisms have none.
    pub bundle_digest: Option<Digest>,
    /// The number of a node that joins later. 0 if the genesis names the node.
    pub number: u64,
    /// Whether the node may come back as a learner if its disk has lost a vote or entries that it had acknowledged.
    pub rejoin: bool,
    /// The node's certificate, with the role node and the name in the roster.
    pub credentials: Credentials,
    /// Address for peers.
    pub peers_address: SocketAddr,
    /// Address for all other callers.
    pub clients_address: SocketAddr,
    /// `host:port` of all other nodes, by name.
    pub peers: BTreeMap<String, String>,
    /// The node's wall clock.
    pub clock: WallClock,
    /// Timing of heartbeats and elections.
    pub timing: Timing,
    /// Limits for waiting commands.
    pub limits: ProposerLimits,
    /// Where the oldest leaves go. `None`: they stay in the store.
    pub archive: Option<ArchiveSettings>,
    /// How much space the store may take.
    pub disk: DiskLimits,
    /// The highest feature level that this build supports.
    pub feature_level: u64,
    /// Registry for its metrics.
    pub metrics: Registry,
    /// Reports what the node is waiting for.
    pub readiness: Readiness,
}

/// A running node.
pub struct NodeProcess<E: Engine> {
    context: Arc<NodeContext<E>>,
    peers_address: SocketAddr,
    clients_address: SocketAddr,
    /// Both servers, the drivers, and the task that updates the metrics.
    running: RunningService,
}

/// The conditions of the readiness check, by name.
struct NodeConditions {
    peers: Condition,
    genesis: Condition,
    roster: Condition,
    leader: Condition,
    clock: Condition,
    journal: Condition,
    disk: Condition,
}

impl NodeConditions {
    fn new(readiness: &Readiness) -> NodeConditions {
        NodeConditions {
            peers: readiness.condition("peers", "a majority has not answered yet"),
            genesis: readiness.condition("genesis", "not applied yet"),
            roster: readiness.condition("roster", "not applied yet"),
            leader: readiness.condition("leader", "no leader is known"),
            clock: readiness.condition("clock", "not judged yet"),
            journal: readiness.condition("journal", "not checked yet"),
            disk: readiness.condition("disk", "not measured yet"),
        }
    }
}

impl<E: Engine> NodeProcess<E> {
    /// Starts a node and waits until a majority, this node included, has answered its Hello. If the
    /// future is dropped earlier, its tasks run until the process ends.
    ///
    /// # Errors
    /// [`StartFailure`] if the parts contradict each other, or if a listener or the store fails.
    pub async fn start(parts: NodeParts<E>) -> Result<NodeProcess<E>, StartFailure> {
        let conditions = NodeConditions::new(&parts.readiness);
        let genesis = open_genesis(&parts)?;
        let NodeIdentity { node_id, name } = node_identity(
            &genesis.roster,
            &parts.credentials.identity(),
            parts.number,
            parts.keys.record.public_key(),
        )?;
        let NodeListeners { peers, clients } = bind_listeners(&parts).await?;
        let peers_address = peers.address();
        let clients_address = clients.address();
        let clock = parts.clock.clone();
        let record_key = Arc::clone(&parts.keys.record);
        let credentials = parts.credentials.clone();
        let metrics = NodeMetrics::new(&parts.metrics);
        let disk = DiskMonitor::new(parts.disk);
        let feature_level = parts.feature_level;
        let node_founding =
            Arc::new(NodeFounding::new(&genesis, parts.bundle_digest, name.as_str(), &record_key, clock.clone()));
        let peer_addresses = parts.peers.clone();
        let routines = parts.readiness.routines().clone();
        let opened = RaftNode::open(raft_config(parts, node_id, name)).await?;
        let mut running = RunningService::default();
        let routes = Routes::new()
            .service(opened.peer_service(running.stopped()))
            .service(FoundingService::server(Arc::clone(&node_founding)));
        running.serve(peers, routes);
        let raft = start_raft(opened).await?;
        node_founding.set_raft(raft.clone());
        conditions.peers.met();
        let last_tick = raft.read(|state| state.authority.clock.tick);
        let context = Arc::new(NodeContext {
            raft,
            credentials,
            record_key,
            pending_reds: Arc::new(PendingReds::default()),
            clock: Arc::new(ClockFitness::new(clock, last_tick)),
            client_checks: Semaphore::new(CLIENT_CHECKS_MAX),
            metrics,
            disk,
            genesis_roster: genesis.roster,
            progress: DecisionProgress::default(),
            decision_inputs: Mutex::default(),
            dispatch: Mutex::default(),
            presence: Mutex::default(),
            precedence: Default::default(),
            last_calls: Default::default(),
            queue_services: Default::default(),
            step_errors: Default::default(),
            step_timers: Default::default(),
            reports: Default::default(),
            routines,
            started_at: world::Monotonic::now(),
            parties: OnceLock::new(),
            witnesses_missing: AtomicBool::new(false),
            allows_quarantine: AtomicBool::new(false),
            state_digest_cache: StateDigestCache::default(),
            feature_level,
        });
        disk::start(&context, &mut running);
        admissions::update_transport(&context, None);
        let routes = Routes::new()
            .service(AuthorityService::server(Arc::clone(&context), running.stopped()))
            .service(FoundingService::server(Arc::clone(&node_founding)));
        running.serve(clients, routes);
        drivers::start(&context, &mut running);
        let dialer = Dialer::new(context.credentials.clone());
        running.spawn(Arc::clone(&node_founding).send_own_consent(dialer, peer_addresses));
        running.spawn(update_diagnostics(Arc::clone(&context), node_founding, conditions));
        Ok(NodeProcess { context, peers_address, clients_address, running })
    }

    /// Starts the tasks that need verifiers and sentinel: decisions while this node leads, and
    /// witnesses' cosignatures. Without this call intents stay undecided. Only the first call
    /// counts.
    ///
    /// # Errors
    /// [`StartFailure::Transport`] for an unusable address or name.
    pub fn coordinate(&mut self, dialer: &Dialer, addresses: &PartyAddresses) -> Result<(), StartFailure> {
        let parties = PartyClients::new(dialer, &self.context.genesis_roster, addresses)?;
        let parties = Arc::new(parties);
        if self.context.parties.set(Arc::clone(&parties)).is_ok() {
            admissions::update_transport(&self.context, None);
            let context = || Arc::clone(&self.context);
            let running = &mut self.running;
            running.spawn(witnesses::request_cosignatures(context(), Arc::clone(&parties)));
            running.spawn(witnesses::report_fork(context(), Arc::clone(&parties)));
            running.spawn(coordinator::coordinate(context(), parties));
            running.spawn(fitness::hand_over_when_unfit(context()));
        }
        Ok(())
    }

    /// Records the setting `quarantine`, so that `redlatch status` can show it. The setting is not enforced here.
    pub fn report_quarantine_setting(&self, is_allowed: bool) {
        self.context.allows_quarantine.store(is_allowed, Ordering::Relaxed);
    }

    /// The replicated journal.
    pub fn raft(&self) -> &RaftNode<E> {
        &self.context.raft
    }

    /// REDs that the journal has not latched yet.
    pub fn pending_reds(&self) -> &PendingReds {
        &self.context.pending_reds
    }

    /// The address for peers.
    pub fn peers_address(&self) -> SocketAddr {
        self.peers_address
    }

    /// The address for all other callers.
    pub fn clients_address(&self) -> SocketAddr {
        self.clients_address
    }

    /// Runs until `stop` resolves. Then a leader hands over, open calls finish, Raft stops, and the
    /// store closes.
    ///
    /// # Errors
    /// [`StartFailure::Fatal`] at once if the node must stop. [`StartFailure::Transport`] if a
    /// server ends by itself.
    pub async fn run(self, stop: impl Future<Output = ()> + Send) -> Result<(), StartFailure> {
        let stop = async {
            stop.await;
            self.context.raft.hand_over_before_stop().await;
        };
        self.running.run(self.context.raft.fatal(), stop).await?;
        self.context.raft.shutdown().await;
        Ok(())
    }
}

/// Opens the genesis, and checks that the certificate belongs to its organism.
fn open_genesis<E>(parts: &NodeParts<E>) -> Result<Genesis, StartFailure> {
    let signed = parts.genesis.open::<Genesis>().map_err(|_| StartFailure::Raft(StartError::Genesis))?;
    let genesis = signed.record();
    setup::check_organism(genesis.organism_id(), &parts.credentials)?;
    Ok(genesis.clone())
}

struct NodeListeners {
    peers: Listener,
    /// For all other callers.
    clients: Listener,
}

async fn bind_listeners<E>(parts: &NodeParts<E>) -> Result<NodeListeners, TransportError> {
    let credentials = &parts.credentials;
    let limits = Limits::default();
    let peers = Listener::bind(parts.peers_address, credentials, &[Role::Node], limits.clone()).await?;
    let clients = Listener::bind(parts.clients_address, credentials, &CLIENT_LISTENER_ROLES, limits).await?;
    // The sentinel sends REDs to the client listener. An expired certificate must not block a RED, so `on_red_line`
    // accepts the sentinel by its pinned key alone.
    Ok(NodeListeners { peers, clients: clients.on_red_line() })
}

fn raft_config<E>(parts: NodeParts<E>, node_id: NodeId, name: Name) -> RaftNodeConfig<E> {
    RaftNodeConfig {
        node_id,
        name,
        engine: parts.engine,
        genesis: parts.genesis,
        keys: parts.keys,
        peers: parts.peers,
        may_rejoin: parts.rejoin,
        dialer: Dialer::new(parts.credentials),
        clock: parts.clock,
        timing: parts.timing,
        limits: parts.limits,
        archive: parts.archive,
        routines: parts.readiness.routines().clone(),
    }
}

/// Starts Raft, unless a fatal error comes first.
async fn start_raft<E: Engine>(opened: OpenedNode<E>) -> Result<RaftNode<E>, StartFailure> {
    let fatal = opened.fatal();
    tokio::select! {
        biased;
        cause = fatal => Err(StartFailure::Fatal(cause)),
        started = opened.start() => Ok(started?),
    }
}

/// Updates metrics and readiness until it is aborted.
async fn update_diagnostics<E: Engine>(
    context: Arc<NodeContext<E>>,
    node_founding: Arc<NodeFounding<E>>,
    conditions: NodeConditions,
) {
    let mut leader = None;
    loop {
        let metrics = context.raft.metrics();
        if metrics.leader.is_some() && metrics.leader != leader {
            if leader.is_some() {
                context.metrics.leader_changed();
            }
            leader = metrics.leader;
        }
        let (has_genesis, values) = context.raft.read(|state| {
            let authority = &state.authority;
            let governance = authority.governance.as_ref();
            let values = StateValues {
                latched: authority.pending_latches().count(),
                pending_reds: context.pending_reds.len(),
                rollbacks: authority.rollbacks.values().filter(|it| !it.is_done()).count(),
                epoch: governance.map_or(0, |it| it.epoch.autonomy_epoch.0),
                skew_ms: context.clock.skew_ms(),
                proof_age_ms: view::stop_path_age_ms(authority, context.clock.now_ms()).unwrap_or(0),
                disk: context.disk.space(),
                grants_running_out: view::grants_running_out(authority),
            };
            (governance.is_some(), values)
        });
        context.metrics.update(&metrics, values);
        let unlisted = context.unlisted_builds(metrics.node_id);
        context.metrics.builds_compared(&unlisted);
        set_condition(&conditions.genesis, has_genesis, || {
            let waits_for = node_founding.waits_for();
            waits_for.unwrap_or_else(|| "not applied yet".to_owned())
        });
        let standing = metrics.roster_status;
        let is_member = matches!(standing, RosterStatus::Voter | RosterStatus::Learner);
        set_condition(&conditions.roster, is_member, || standing.to_string());
        set_condition(&conditions.leader, metrics.leader.is_some(), || why_no_leader(&context.raft));
        set_condition(&conditions.clock, !context.clock.is_unfit_too_long(), || {
            format!("clock_unfit: {} ms from state time", context.clock.skew_ms())
        });
        let fork = context.raft.fork();
        set_condition(&conditions.journal, fork.is_none(), || {
            format!("degraded: {}", fork.as_ref().map(ToString::to_string).unwrap_or_default())
        });
        let note = context.disk_note(&metrics);
        match context.disk.full() {
            Some(_) => conditions.disk.unmet(note),
            None if note.is_empty() => conditions.disk.met(),
            None => conditions.disk.noted(note),
        }
        world::sleep(world::poll_pause(REPORT_INTERVAL)).await;
    }
}

/// Explains why this node knows no leader. A node with a new disk takes no part in elections until the other voters
/// have confirmed that disk.
fn why_no_leader<E: Engine>(raft: &RaftNode<E>) -> String {
    let unconfirmed_by = raft.unconfirmed_by();
    if unconfirmed_by.is_empty() {
        return "no leader is known".to_owned();
    }
    let nodes: Vec<String> = unconfirmed_by.iter().map(ToString::to_string).collect();
    format!("no leader is known: this disk is new, and node {} has not confirmed it yet", nodes.join(", "))
}

fn set_condition(condition: &Condition, met: bool, reason: impl FnOnce() -> String) {
    if met {
        condition.met();
    } else {
        condition.unmet(reason());
    }
}
