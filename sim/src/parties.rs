//! Runs four verifiers, the sentinel, the actuator and the gate, and carries out their faults. All but the gate run the
//! product's whole process. [`crate::gate`] simulates the host of the gate.
//! Each process has a disk that outlives it.
//!
//! ```text
//!   va 10.0.2.1   vb 10.0.2.2   vc 10.0.2.3   vd 10.0.2.4      sentinel 10.0.3.1     actuator 10.0.3.2     gate 10.0.4.1
//!   disk ──start──▶ VerifierProcess │ SentinelProcess │ ActuatorProcess ─▶ exit, with its reason
//! ```
//!
//! The evaluators approve everything, because their evidence is not simulated. The one exception is a commit that the
//! landing queue has built: verifiers build it again, and reject it if it differs.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use madsim::net::NetSim;
use madsim::runtime::{Handle, NodeHandle};
use madsim::task::NodeId;
use redlatch_actuator::{ActuatorParts, ActuatorProcess};
use redlatch_base::transport::Dialer;
use redlatch_base::{PeerIdentity, Role, client_type, exit, world};
use redlatch_model::settings::PartyAddresses;
use redlatch_proto::v1::sentinel_client::SentinelClient;
use redlatch_sentinel::rules::{RulesConfig, rules};
use redlatch_sentinel::signals::{SignalConfig, signals};
use redlatch_sentinel::{SentinelParts, SentinelProcess};
use redlatch_service::diagnostics::{ConditionReport, Readiness, Registry};
use redlatch_service::passphrase::Passphrase;
use redlatch_service::store::{SimDisk, SimStore, SyncFailure};
use redlatch_types::pins::ReportedPins;
use redlatch_types::records::{DEMOTION_SIGNAL, PinnedParty};
use redlatch_types::{Digest, Name};
use redlatch_verifier::evaluate::{Evaluator, EvaluatorError, EvaluatorInput, EvaluatorReport, EvaluatorSet};
use redlatch_verifier::{StretchCost, VerifierParts, VerifierProcess};

use crate::builds::Builder;
use crate::gate::{self, GateHost};
use crate::organism::{ACTUATOR, GATE, Organism, SENTINEL, VERIFIERS, node_name};
use crate::party_faults::{Party, PartyFault, all_parties};
use crate::planted::PartyDiskBug;
use crate::process::{RunContext, clients_address, credentials, socket};
use crate::recorded_store::RecordedStore;
use crate::replacement::Server;
use crate::trace::{What, Who};
use crate::world::World;

/// The sentinel's address.
pub const SENTINEL_ADDRESS: &str = "10.0.3.1:7600";
/// Where the actuator receives REDs.
const RED_LINE: &str = "10.0.3.2:7700";
/// Where the actuator tells the gate which scopes it holds.
pub(crate) const HOLD_LINE: &str = "10.0.3.2:7701";
/// The address of the gate's host. No process calls it.
const GATE_ADDRESS: &str = "10.0.4.1:22";
/// Resources on which the sentinel allows actions.
const ALLOWED: [&str; 11] = [
    "repo:refs/heads/",
    "repo:calls/",
    "repo:channels/",
    "repo:releases/",
    "organism:constitution",
    "organism:grants",
    "organism:grounds",
    "organism:keys",
    "organism:mode",
    "organism:roster/",
    "organism:subjects",
];
/// A cheap key derivation: simulated passphrases need no protection.
const CHEAP_STRETCH: StretchCost = StretchCost { memory_kib: 8, passes: 1 };

/// The kind of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PartyKind {
    Verifier,
    Sentinel,
    Actuator,
    Gate,
}

/// A server with its disk.
#[derive(Clone)]
pub(crate) struct Installation {
    pub(crate) server: Server,
    pub(crate) disk: SimDisk,
    /// Whether another server has taken its place.
    pub(crate) is_replaced: bool,
}

impl Installation {
    /// A server with an empty disk.
    pub(crate) fn new(server: Server) -> Installation {
        Installation { server, disk: SimDisk::new(), is_replaced: false }
    }
}

/// The machine of a party, which outlives the party's process.
struct PartyHost {
    who: &'static str,
    kind: PartyKind,
    context: RunContext,
    installation: Mutex<Installation>,
    gate: GateHost,
    inner: Mutex<ProcessState>,
}

#[derive(Default)]
struct ProcessState {
    is_up: bool,
    readiness: Option<Readiness>,
    /// Why the last process exited by itself, if it did.
    exit: Option<String>,
}

impl ProcessState {
    fn starting() -> ProcessState {
        ProcessState { is_up: true, ..ProcessState::default() }
    }
}

/// One end of a link: its name in the trace, and its id in the simulation.
#[derive(Clone, Copy)]
struct LinkEnd {
    who: Who,
    id: NodeId,
}

/// All parties by name, and the nodes' ids in the simulation. Clones share the same parties.
#[derive(Clone)]
pub struct Parties {
    context: RunContext,
    hosts: Arc<BTreeMap<Party, (Arc<PartyHost>, NodeHandle)>>,
    nodes: Vec<NodeId>,
}

/// A verifier's address.
pub(crate) fn verifier_address(name: &str) -> String {
    let found = (1_u8..).zip(VERIFIERS).find(|(_, it)| it.0 == name);
    let (number, _) = found.expect("the name must be a verifier's");
    format!("10.0.2.{number}:7500")
}

fn verifier_addresses_without(excluded: &str) -> BTreeMap<String, String> {
    let names = VERIFIERS.iter().map(|(name, _)| *name).filter(|name| *name != excluded);
    names.map(|name| (name.to_owned(), verifier_address(name))).collect()
}

/// The nodes' addresses for clients, by name.
pub(crate) fn nodes(organism: &Organism) -> BTreeMap<String, String> {
    organism.nodes().map(|node| (node_name(node), clients_address(node))).collect()
}

/// This subject's connection to the sentinel.
pub(crate) fn sentinel_client(context: &RunContext, role: Role, name: &str) -> client_type!(SentinelClient) {
    let organism = &context.organism;
    let peer = PeerIdentity::new(organism.id(), Role::Sentinel, SENTINEL).expect("the name is valid");
    let connection = Dialer::new(credentials(organism, role, name))
        .channel(SENTINEL_ADDRESS, &peer)
        .expect("simulated addresses are valid");
    SentinelClient::with_interceptor(connection.channel(), connection.interceptor())
}

impl Parties {
    /// Starts all parties and gives their addresses to the nodes. Call it before simulated time passes: a
    /// node reads the addresses once, at its start.
    pub fn start_all(world: &World) -> Parties {
        let addresses =
            PartyAddresses { verifiers: verifier_addresses_without(""), sentinel: Some(SENTINEL_ADDRESS.to_owned()) };
        world.context.parties.get_or_init(|| addresses);
        let verifiers = VERIFIERS.iter().map(|(name, _)| (*name, PartyKind::Verifier, verifier_address(name)));
        let others = [
            (SENTINEL, PartyKind::Sentinel, SENTINEL_ADDRESS.to_owned()),
            (ACTUATOR, PartyKind::Actuator, RED_LINE.to_owned()),
            (GATE, PartyKind::Gate, GATE_ADDRESS.to_owned()),
        ];
        let all = verifiers.chain(others);
        let hosts = all.map(|(who, kind, address)| (who, create_host(&world.context, who, kind, &address)));
        let parties =
            Parties { context: world.context.clone(), hosts: Arc::new(hosts.collect()), nodes: world.node_ids() };
        world.parties.get_or_init(|| parties).clone()
    }

    /// Writes the state of every party into the trace.
    pub fn log_states(&self) {
        for (host, _) in self.hosts.values() {
            let inner = host.lock();
            let state = match (&inner.exit, &inner.readiness) {
                (Some(reason), _) => format!("has exited: {reason}"),
                (None, Some(readiness)) => describe_readiness(readiness),
                (None, None) => "is down".to_owned(),
            };
            drop(inner);
            self.context.note(Who::Party(host.who), state);
        }
    }

    /// Carries out a fault. A fault that is impossible at this moment does nothing.
    pub fn apply_fault(&self, fault: PartyFault) {
        self.context.note(Who::World, fault);
        match fault {
            PartyFault::Kill(who) => self.kill(who),
            PartyFault::StartAll => all_parties().into_iter().for_each(|who| self.start(who)),
            PartyFault::Pause(who) if self.host(who).is_up() => {
                Handle::current().pause(self.id(who));
                self.context.note(Who::Party(who), What::Paused);
            }
            PartyFault::Pause(_) => {}
            PartyFault::ResumeAll => {
                let up = self.hosts.values().filter(|(host, _)| host.is_up());
                up.for_each(|(_, handle)| Handle::current().resume(handle.id()));
            }
            PartyFault::CutFromNode(who, node) => self.cut_both_ways(self.end(who), self.node(node)),
            PartyFault::CutFromAllNodes(who) => {
                let nodes = (1..).zip(&self.nodes);
                nodes.for_each(|(node, id)| {
                    self.cut_both_ways(self.end(who), LinkEnd { who: Who::Node(node), id: *id })
                });
            }
            PartyFault::CutFromParty(one, other) => self.cut_both_ways(self.end(one), self.end(other)),
            PartyFault::OneWay(who, node) => self.clog(self.node(node), self.end(who)),
            PartyFault::HalfOpen(from, to) => {
                self.context.half_open.begin(from, to);
                self.context.note(to, What::deaf(from));
            }
            PartyFault::Heal => self.heal(),
            PartyFault::Clock { who, ahead_ms, percent } => {
                world::set_clock(self.id(who), ahead_ms, percent);
            }
            PartyFault::FailedSync(who) => {
                self.host(who).disk().fail_next_sync(SyncFailure::Lost);
            }
            PartyFault::FullDisk(who) => self.host(who).disk().set_full(true),
            PartyFault::FreeDisks => {
                let disks = self.hosts.values().map(|(host, _)| host.disk());
                disks.for_each(|disk| disk.set_full(false));
            }
            PartyFault::SlowDisk { who, ms } => {
                world::set_disk(self.id(who), Duration::from_millis(ms));
            }
        }
    }

    /// Ends every fault and starts all parties.
    pub fn repair(&self) {
        self.apply_fault(PartyFault::Heal);
        self.apply_fault(PartyFault::ResumeAll);
        self.apply_fault(PartyFault::FreeDisks);
        for who in all_parties() {
            self.apply_fault(PartyFault::Clock { who, ahead_ms: 0, percent: 100 });
            self.apply_fault(PartyFault::SlowDisk { who, ms: 0 });
            self.host(who).disk().cancel_sync_failure();
        }
        self.apply_fault(PartyFault::StartAll);
    }

    /// Kills a party with SIGKILL and power loss at once. Its disk loses all unsynced data.
    pub fn kill(&self, who: Party) {
        let host = self.host(who);
        self.context.note(Who::Party(who), What::Killed);
        self.context.observed().faults_ended_us = None;
        Handle::current().kill(self.id(who));
        host.disk().crash();
        if host.loses_last_commit() {
            host.disk().rollback(1);
        }
        *host.lock() = ProcessState::default();
    }

    /// Starts a party that is down, whether a fault or an error ended it.
    pub fn start(&self, who: Party) {
        let host = self.host(who);
        if host.is_up() {
            return;
        }
        // Clean up after a process that exited by itself.
        Handle::current().kill(self.id(who));
        *host.lock() = ProcessState::starting();
        Handle::current().restart(self.id(who));
    }

    /// Kills a party, and puts another server at its address. Returns the previous one.
    pub(crate) fn install(&self, installation: Installation) -> Installation {
        let Server { party, number } = installation.server;
        self.kill(party);
        self.context.note(Who::Party(party), format_args!("moves to its server {number}"));
        std::mem::replace(&mut *self.host(party).installation(), installation)
    }

    /// Runs a task on a party's machine, where it shares the party's faults.
    pub(crate) fn spawn(&self, who: Party, task: impl Future<Output = ()> + Send + 'static) {
        Handle::current().get_node(self.id(who)).expect("each party has a machine").spawn(task);
    }

    /// Number of writes that a party's disk has synced.
    pub fn synced_writes(&self, who: Party) -> usize {
        self.host(who).disk().syncs()
    }

    /// Kills a party and restores its disk to the state after `synced_writes` writes.
    pub fn roll_back(&self, who: Party, synced_writes: usize) {
        self.kill(who);
        let disk = self.host(who).disk();
        let commits = disk.syncs().saturating_sub(synced_writes);
        disk.rollback(commits);
        let what = format_args!("its disk goes back by {commits} commits");
        self.context.note(Who::Party(who), what);
    }

    /// Why a party exited by itself, if it did.
    pub fn exit(&self, who: Party) -> Option<String> {
        self.host(who).lock().exit.clone()
    }

    fn host(&self, who: Party) -> &PartyHost {
        &self.hosts[who].0
    }

    fn id(&self, who: Party) -> NodeId {
        self.hosts[who].1.id()
    }

    /// A party as an end of a link.
    fn end(&self, who: Party) -> LinkEnd {
        LinkEnd { who: Who::Party(who), id: self.id(who) }
    }

    /// A node as an end of a link.
    fn node(&self, node: u64) -> LinkEnd {
        let slot = usize::try_from(node - 1).expect("few nodes");
        LinkEnd { who: Who::Node(node), id: self.nodes[slot] }
    }

    fn cut_both_ways(&self, one: LinkEnd, other: LinkEnd) {
        self.clog(one, other);
        self.clog(other, one);
    }

    /// Drops all messages from the first end to the second end.
    fn clog(&self, from: LinkEnd, to: LinkEnd) {
        NetSim::current().clog_link(from.id, to.id);
        self.context.note(to.who, What::deaf(from.who));
    }

    fn heal(&self) {
        self.context.half_open.end_of_parties();
        let parties = || self.hosts.values().map(|(_, handle)| handle.id());
        for one in parties() {
            for other in self.nodes.iter().copied().chain(parties()) {
                NetSim::current().unclog_link(one, other);
                NetSim::current().unclog_link(other, one);
            }
        }
    }

    /// Whether a party runs and is ready.
    pub fn is_ready(&self, who: Party) -> bool {
        let inner = self.host(who).lock();
        inner.readiness.as_ref().is_some_and(Readiness::is_ready)
    }

    /// The first party that exited by itself, with the reason.
    pub fn ended(&self) -> Option<String> {
        self.hosts.values().find_map(|(host, _)| {
            let exit = host.lock().exit.clone()?;
            Some(format!("{} exited: {exit}", host.who))
        })
    }
}

/// The unmet readiness conditions of a running process, in words.
fn describe_readiness(readiness: &Readiness) -> String {
    let unmet = |condition: ConditionReport| Some(format!("{} ({})", condition.name, condition.unmet?));
    let waits: Vec<String> = readiness.states().into_iter().filter_map(unmet).collect();
    if waits.is_empty() { "is ready".to_owned() } else { format!("waits for {}", waits.join(", ")) }
}

/// Creates a party's machine with an empty disk. Its process starts at once.
fn create_host(
    context: &RunContext,
    who: &'static str,
    kind: PartyKind,
    address: &str,
) -> (Arc<PartyHost>, NodeHandle) {
    let host = Arc::new(PartyHost {
        who,
        kind,
        context: context.clone(),
        installation: Mutex::new(Installation::new(Server { party: who, number: 0 })),
        gate: GateHost::new(context),
        inner: Mutex::new(ProcessState::starting()),
    });
    let host_for_process = Arc::clone(&host);
    let handle = Handle::current()
        .create_node()
        .name(who)
        .ip(socket(address).ip())
        .init(move || Arc::clone(&host_for_process).run_process())
        .build();
    (host, handle)
}

impl PartyHost {
    /// Whether this disk loses a commit that it reported as synced. Only a planted fault does that.
    fn loses_last_commit(&self) -> bool {
        match self.kind {
            PartyKind::Verifier => PartyDiskBug::Verifier.planted(),
            PartyKind::Sentinel | PartyKind::Actuator | PartyKind::Gate => false,
        }
    }

    fn installation(&self) -> MutexGuard<'_, Installation> {
        self.installation.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn disk(&self) -> SimDisk {
        self.installation().disk.clone()
    }

    fn server(&self) -> Server {
        self.installation().server
    }

    /// Wraps a store so that its writes are recorded. A replaced server records into throwaway
    /// observations instead, so the invariants do not see its disk.
    fn recorded(&self, store: SimStore) -> RecordedStore {
        let mut context = self.context.clone();
        if self.installation().is_replaced {
            context.observed = Arc::default();
        }
        RecordedStore::new(store, self.who, context)
    }

    fn is_up(&self) -> bool {
        self.lock().is_up
    }

    fn note_running(&self, detail: String) {
        self.context.note(Who::Party(self.who), What::Runs { detail });
    }

    fn lock(&self) -> MutexGuard<'_, ProcessState> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs one process, from opening the disk to its exit.
    async fn run_process(self: Arc<Self>) {
        self.context.note(Who::Party(self.who), What::Starts);
        let readiness = Readiness::new();
        self.lock().readiness = Some(readiness.clone());
        let ended = match self.kind {
            PartyKind::Verifier => self.verifier(readiness).await,
            PartyKind::Sentinel => self.sentinel(readiness).await,
            PartyKind::Actuator => self.actuator(readiness).await,
            PartyKind::Gate => self.gate().await,
        };
        let reason = ended.err().unwrap_or_else(|| "stopped".to_owned());
        let exits = What::Exits { reason: reason.clone() };
        self.context.note(Who::Party(self.who), exits);
        self.disk().crash();
        *self.lock() = ProcessState { exit: Some(reason), ..ProcessState::default() };
    }

    async fn verifier(&self, readiness: Readiness) -> Result<(), String> {
        let organism = &self.context.organism;
        let store = self.disk().open().map_err(describe_error)?;
        let parts = VerifierParts {
            store: self.recorded(store),
            genesis: organism.sealed.clone(),
            policy: organism.policy(),
            vote_key: self.server().key(organism),
            witness_key: self.server().witness_key(organism),
            passphrase: Passphrase::new(self.who.into()),
            stretch_cost: CHEAP_STRETCH,
            evaluator_set: EvaluatorSet::new(vec![Arc::new(AlwaysApproves)], Duration::from_secs(5))
                .with_request_evaluator(Arc::new(Builder)),
            credentials: credentials(organism, Role::Verifier, self.who),
            address: socket(&verifier_address(self.who)),
            nodes: nodes(organism),
            peers: verifier_addresses_without(self.who),
            sentinel: Some(SENTINEL_ADDRESS.to_owned()),
            rng: world::rng(),
            metrics: Registry::new(),
            readiness,
        };
        let process = VerifierProcess::start(parts).await.map_err(describe_error)?;
        self.note_running(format!(", boot {}", process.boot_number()));
        process.run(std::future::pending()).await.map_err(describe_error)
    }

    async fn sentinel(&self, readiness: Readiness) -> Result<(), String> {
        let organism = &self.context.organism;
        let config = RulesConfig { allowed: ALLOWED.map(str::to_owned).to_vec(), ..RulesConfig::default() };
        let demotion = SignalConfig { name: DEMOTION_SIGNAL.to_owned(), ..SignalConfig::default() };
        let parts = SentinelParts {
            store: self.disk().open().map_err(describe_error)?,
            genesis: organism.sealed.clone(),
            policy: organism.policy(),
            key: self.server().key(organism),
            reported_pins: runs_as(&organism.genesis.roster.sentinel),
            rules: rules(&config).map_err(describe_error)?,
            policies: None,
            signals: signals(&[demotion]).map_err(describe_error)?,
            verdict_ttl_ms: config.verdict_ttl_ms,
            credentials: credentials(organism, Role::Sentinel, SENTINEL),
            address: socket(SENTINEL_ADDRESS),
            nodes: nodes(organism),
            actuator: RED_LINE.to_owned(),
            counter: None,
            rng: world::rng(),
            metrics: Registry::new(),
            readiness,
        };
        let process = SentinelProcess::start(parts).await.map_err(describe_error)?;
        self.note_running(format!(", writer {}", process.generation()));
        process.run(std::future::pending()).await.map_err(describe_error)
    }

    async fn actuator(&self, readiness: Readiness) -> Result<(), String> {
        let organism = &self.context.organism;
        let store = self.disk().open().map_err(describe_error)?;
        let parts = ActuatorParts {
            store: self.recorded(store),
            genesis: organism.sealed.clone(),
            policy: organism.policy(),
            key: self.server().key(organism),
            reported_pins: runs_as(&organism.genesis.roster.actuator),
            credentials: credentials(organism, Role::Actuator, ACTUATOR),
            red_line: socket(RED_LINE),
            hold_line: socket(HOLD_LINE),
            nodes: nodes(organism),
            rng: world::rng(),
            metrics: Registry::new(),
            readiness,
        };
        let process = ActuatorProcess::start(parts).await.map_err(describe_error)?;
        self.note_running(String::new());
        process.run(std::future::pending()).await.map_err(describe_error)
    }

    async fn gate(&self) -> Result<(), String> {
        self.note_running(String::new());
        gate::run(self.gate.clone(), self.disk()).await
    }
}

/// What a simulated party reports about itself: exactly the builds and the policy that the roster pins.
fn runs_as(party: &PinnedParty) -> ReportedPins {
    ReportedPins { build: Digest::ZERO, builds: party.builds_digest, policy: party.policy_digest }
}

/// The failure and its causes, in words.
fn describe_error(failure: impl Error) -> String {
    exit::chain(&failure)
}

/// An evaluator that approves everything.
struct AlwaysApproves;

impl Evaluator for AlwaysApproves {
    fn name(&self) -> Name {
        Name::new("approves").expect("a constant name is valid")
    }

    fn evaluate<'a>(&'a self, _: &'a EvaluatorInput) -> BoxFuture<'a, Result<EvaluatorReport, EvaluatorError>> {
        let report = EvaluatorReport { observations: vec!["it is simulated".to_owned()], ..EvaluatorReport::default() };
        Box::pin(async move { Ok(report) })
    }
}
