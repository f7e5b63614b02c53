//! Runs one simulated node. The product's node process runs on a [`NodeMachine`], which outlives it.
//! This file also has the [`RunContext`].
//!
//! ```text
//!   disk, clock, crash trap   ──start─▶ RecordedEngine ─▶ NodeProcess ─▶ exit, with its reason
//!                                                  └─▶ observer: states, leaders, trace
//! ```
//!
//! A process that exits by itself stays down until the world starts it again.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use redlatch_base::transport::{Credentials, Dialer};
use redlatch_base::world;
use redlatch_base::{PeerIdentity, Role, exit};
use redlatch_journal::Authority;
use redlatch_model::settings::{DiskLimits, PartyAddresses, Timing};
use redlatch_node::quarantine::{DataFault, Quarantine};
use redlatch_node::{NodeParts, NodeProcess, StartFailure};
use redlatch_raft::node::{RaftNode, RaftRole, StartError, data_loss_record};
use redlatch_raft::proposal_queues::ProposerLimits;
use redlatch_raft::shared::WallClock;
use redlatch_service::diagnostics::Diagnostics;
use redlatch_store::{Durability, Engine, SimDisk};
use redlatch_types::Digest;
use redlatch_types::limits::LATEST_LEVEL;

use crate::disk::{CrashTrap, DiskBug, RecordedEngine};
use crate::half_open::HalfOpen;
use crate::observations::{DiskEvent, RunObservations};
use crate::organism::{Organism, node_name};
use crate::refs::Refs;
use crate::replayed_messages::SentMessages;
use crate::states::States;
use crate::trace::{Trace, What, Who};

/// A handle to a running node.
pub type Raft = RaftNode<RecordedEngine>;

/// How often the observer checks whether a node leads.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The port for other nodes.
const PEERS_PORT: u16 = 7400;
/// The port for all other callers.
const CLIENTS_PORT: u16 = 7401;

/// What all processes of one run share.
#[derive(Clone)]
pub struct RunContext {
    /// Names and keys of all participants.
    pub organism: Arc<Organism>,
    /// What happened, for the invariants.
    pub observed: Arc<Mutex<RunObservations>>,
    /// What happened, as text.
    pub trace: Trace,
    /// Digests of the latest states.
    pub states: Arc<Mutex<States>>,
    /// When the run began, by a clock that no fault changes.
    pub begun: Instant,
    /// Addresses of verifiers and sentinel, in a world that has them.
    pub parties: Arc<OnceLock<PartyAddresses>>,
    /// Messages between nodes that can be delivered a second time.
    pub sent_messages: SentMessages,
    /// The repository behind the gate, in a world that has one.
    pub refs: Refs,
    /// Connections that only the caller still considers open.
    pub half_open: HalfOpen,
}

impl RunContext {
    /// Microseconds of simulated time since the run began.
    pub fn now_us(&self) -> u64 {
        u64::try_from(self.begun.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    /// Writes a line into the trace.
    pub fn note(&self, who: Who, what: impl std::fmt::Display) {
        self.trace.add(self.now_us(), who, what);
    }

    /// Records a node's state after the entry at `index`. Returns the fingerprint of the state.
    pub fn show_state(&self, node: u64, index: u64, authority: &Authority) -> Digest {
        let mut states = self.states.lock().unwrap_or_else(PoisonError::into_inner);
        let digest = states.digest(index, authority);
        let mut observed = self.observed();
        RunObservations::observe(&mut observed.states, index, digest, node);
        observed.take_mission_path(authority);
        digest
    }

    /// Begins the record of the journal's next history, which keeps these leaves. All nodes must be down.
    pub fn begin_history(&self, kept: &[Vec<u8>]) {
        *self.states.lock().unwrap_or_else(PoisonError::into_inner) = States::default();
        let mut observed = self.observed();
        let earlier = std::mem::take(&mut *observed);
        *observed = RunObservations::after(earlier, kept);
    }

    /// Locks the observations.
    pub fn observed(&self) -> MutexGuard<'_, RunObservations> {
        // If a node panics, the run ends. The report can still read the observations.
        self.observed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The machine of a node, with its disk and its settings.
pub struct NodeMachine {
    /// The node's number.
    pub id: u64,
    context: RunContext,
    /// Whether the node may rejoin as a learner after its disk lost data.
    may_rejoin: AtomicBool,
    /// Whether the node's setting `quarantine` is on.
    has_quarantine: AtomicBool,
    /// The feature level of the installed build.
    build: AtomicU64,
    crash_trap: CrashTrap,
    disk_bug: DiskBug,
    inner: Mutex<MachineState>,
}

struct MachineState {
    disk: SimDisk,
    /// Whether the disk has the store of an earlier history of the journal.
    is_outdated: bool,
    /// The bad data that an earlier process has found. While this is set, the node starts in quarantine.
    finding: Option<DataFault>,
    raft: Option<Raft>,
    exit: Option<String>,
}

/// A node's address for other nodes.
pub fn peers_address(node: u64) -> String {
    format!("10.0.0.{node}:{PEERS_PORT}")
}

/// A node's address for all other callers.
pub fn clients_address(node: u64) -> String {
    format!("10.0.0.{node}:{CLIENTS_PORT}")
}

impl NodeMachine {
    /// A machine with a new disk.
    pub fn new(id: u64, context: RunContext, disk_bug: DiskBug) -> NodeMachine {
        NodeMachine {
            id,
            context,
            may_rejoin: AtomicBool::new(false),
            has_quarantine: AtomicBool::new(false),
            build: AtomicU64::new(LATEST_LEVEL),
            crash_trap: CrashTrap::default(),
            disk_bug,
            inner: Mutex::new(MachineState {
                disk: SimDisk::new(),
                is_outdated: false,
                finding: None,
                raft: None,
                exit: None,
            }),
        }
    }

    /// The node's disk.
    pub fn disk(&self) -> SimDisk {
        self.lock().disk.clone()
    }

    /// Replaces the node's disk. `is_outdated` means that the new one has the store of an earlier history of
    /// the journal.
    pub fn replace_disk(&self, disk: SimDisk, is_outdated: bool) {
        let mut inner = self.lock();
        (inner.disk, inner.is_outdated, inner.finding) = (disk, is_outdated, None);
    }

    /// The context for the next process. If the store is outdated, it has throwaway observations, so the invariants
    /// do not see what the store contains.
    fn context_for_disk(&self) -> RunContext {
        let mut context = self.context.clone();
        if self.lock().is_outdated {
            context.observed = Arc::default();
        }
        context
    }

    /// The crash trap in the node's storage engine.
    pub fn crash_trap(&self) -> &CrashTrap {
        &self.crash_trap
    }

    /// The node's handle, while it runs.
    pub fn raft(&self) -> Option<Raft> {
        self.lock().raft.clone()
    }

    /// Why the last process exited by itself, if it did.
    pub fn exit(&self) -> Option<String> {
        self.lock().exit.clone()
    }

    /// From the next start on, the node may rejoin as a learner after its disk lost data.
    pub fn allow_rejoin(&self) {
        self.may_rejoin.store(true, Ordering::Relaxed);
    }

    /// From now on, a process that finds bad data records its finding, and the next process runs in quarantine.
    pub fn enable_quarantine(&self) {
        self.has_quarantine.store(true, Ordering::Relaxed);
    }

    /// Installs a build with this feature level. The node runs it from its next start on.
    pub fn install(&self, feature_level: u64) {
        self.build.store(feature_level, Ordering::Relaxed);
    }

    /// Drops the handles of a process that has ended, so that its disk can be opened again.
    pub fn forget_process(&self) {
        let raft = {
            let mut inner = self.lock();
            inner.exit = None;
            inner.raft.take()
        };
        drop(raft);
    }

    /// Runs one process, from opening the disk to its exit.
    pub async fn run_process(self: Arc<Self>) {
        self.context.note(Who::Node(self.id), What::Starts);
        let reason = match self.run().await {
            Ok(()) => "stopped".to_owned(),
            Err(failure) => {
                if let Some(finding) = DataFault::of(&failure).filter(|_| self.has_quarantine.load(Ordering::Relaxed)) {
                    self.lock().finding = Some(finding);
                }
                exit::chain(&failure)
            }
        };
        let exits = What::Exits { reason: reason.clone() };
        self.context.note(Who::Node(self.id), exits);
        self.forget_process();
        self.disk().kill();
        self.lock().exit = Some(reason);
    }

    async fn run(self: &Arc<Self>) -> Result<(), StartFailure> {
        let finding = self.lock().finding.clone();
        if let Some(finding) = finding {
            return self.run_in_quarantine(&finding).await;
        }
        let context = self.context_for_disk();
        let mut process = NodeProcess::start(self.parts(&context)?).await?;
        if self.lock().is_outdated {
            self.context.observed().outdated_nodes.insert(self.id);
        }
        if let Some(parties) = self.context.parties.get() {
            let organism = &self.context.organism;
            let credentials = credentials(organism, Role::Node, &node_name(self.id));
            process.coordinate(&Dialer::new(credentials), parties)?;
        }
        self.lock().raft = Some(process.raft().clone());
        let detail = String::new();
        self.context.note(Who::Node(self.id), What::Runs { detail });
        world::spawn(observe(context, self.id, process.raft().clone()));
        process.run(std::future::pending()).await
    }

    /// Waits until an operator ends the quarantine. Then marks the store as a real node does, so that the node rejoins
    /// as a learner at its next start. A damaged store is first replaced by an empty one.
    async fn run_in_quarantine(&self, finding: &DataFault) -> Result<(), StartFailure> {
        let credentials = credentials(&self.context.organism, Role::Node, &node_name(self.id));
        let address = socket(&clients_address(self.id));
        let quarantine = Quarantine::start(finding, address, &credentials, &Diagnostics::default()).await?;
        self.context.note(Who::Node(self.id), "is in quarantine");
        quarantine.run(std::future::pending()).await?;
        let disk = if finding.cause.keeps_store() { self.disk() } else { SimDisk::new() };
        let store = disk.open_cutting(&data_loss_record()).map_err(StartError::from)?;
        store.write(data_loss_record(), Durability::Synced).await.map_err(StartError::from)?;
        self.replace_disk(disk, false);
        self.context.observed().disks.entry(self.id).or_default().extend([DiskEvent::Replaced, DiskEvent::MayRejoin]);
        Ok(())
    }

    fn parts(&self, context: &RunContext) -> Result<NodeParts<RecordedEngine>, StartFailure> {
        let organism = &context.organism;
        let engine = RecordedEngine::open(&self.disk(), self.id, context, &self.crash_trap, self.disk_bug)
            .map_err(|fault| StartFailure::Raft(fault.into()))?;
        // The configuration lists the nodes that existed when this node was installed. The node learns the addresses of
        // later nodes from their admissions.
        let others = (1..=self.id.max(*organism.nodes().end())).filter(|node| *node != self.id);
        let peers: BTreeMap<String, String> = others.map(|node| (node_name(node), peers_address(node))).collect();
        let diagnostics = Diagnostics::default();
        Ok(NodeParts {
            engine,
            genesis: organism.sealed.clone(),
            keys: organism.node_keys(self.id),
            bundle_digest: None,
            // Only a node that joins later is told its number. 0 means that the genesis names the node.
            number: if organism.nodes().contains(&self.id) { 0 } else { self.id },
            rejoin: self.may_rejoin.load(Ordering::Relaxed),
            credentials: credentials(organism, Role::Node, &node_name(self.id)),
            peers_address: socket(&peers_address(self.id)),
            clients_address: socket(&clients_address(self.id)),
            peers,
            clock: WallClock::system(),
            timing: Timing::default(),
            limits: ProposerLimits::default(),
            archive: None,
            disk: DiskLimits::default(),
            feature_level: self.build.load(Ordering::Relaxed),
            metrics: diagnostics.metrics,
            readiness: diagnostics.readiness,
        })
    }

    fn lock(&self) -> MutexGuard<'_, MachineState> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The credentials with which a process connects.
pub fn credentials(organism: &Organism, role: Role, name: &str) -> Credentials {
    let identity = PeerIdentity::new(organism.id(), role, name).expect("simulated names are valid");
    Credentials::simulated(identity)
}

pub(crate) fn socket(address: &str) -> SocketAddr {
    address.parse().expect("simulated addresses are valid")
}

/// Records when a node gains or loses leadership, until its process ends.
async fn observe(context: RunContext, node: u64, raft: Raft) {
    let mut applied_positions = raft.watch_applied_position();
    let mut recorded_term = None;
    loop {
        applied_positions.borrow_and_update();
        let metrics = raft.metrics();
        let leading_term = (metrics.role == RaftRole::Leader).then_some(metrics.term);
        if leading_term != recorded_term {
            recorded_term = leading_term;
            let what = if let Some(term) = leading_term {
                RunObservations::observe(&mut context.observed().leaders, term, node, node);
                What::Leads { term }
            } else {
                let term = metrics.term;
                What::LeadsNoMore { term }
            };
            context.note(Who::Node(node), what);
        }
        tokio::select! {
            biased;
            changed = applied_positions.changed() => if changed.is_err() { return },
            () = world::sleep(POLL_INTERVAL) => {}
        }
    }
}
