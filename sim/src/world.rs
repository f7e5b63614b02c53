//! One simulated world: nodes with disks and clocks, the network between them, faults, and the invariant
//! checks.
//!
//! ```text
//!   Seed ─▶ organism, network, plan
//!            n1 10.0.0.1   n2 10.0.0.2   n3 10.0.0.3 …    all clients 10.0.1.1
//!   a fault      ─▶ madsim: kill, restart, pause, clog      disks: kill, power_loss, rollback
//!   run(span)    ─▶ simulated time passes, invariants::check twice a second
//! ```
//!
//! The scenario decides what happens and when. This file carries it out, with the simulation library madsim.

use std::ops::RangeInclusive;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use madsim::net::NetSim;
use madsim::runtime::{Handle, NodeHandle};
use madsim::task::NodeId;
use redlatch_base::transport::{self, Arrival, DeliveryOutcome};
use redlatch_base::world::{Monotonic, now_unix_ms, set_clock, sleep};
use redlatch_store::SimDisk;

use crate::disk::DiskBug;
use crate::faults::Fault;
use crate::half_open::HalfOpen;
use crate::invariants::{self, Violation};
use crate::narrow_links::NarrowLinks;
use crate::observations::DiskEvent;
use crate::organism::{NODE_NUMBERS, Organism, node_name};
use crate::parties::Parties;
use crate::process::{NodeMachine, Raft, RunContext};
use crate::refs::Refs;
use crate::replayed_messages::{self, SentMessages};
use crate::scenarios::Scenario;
use crate::seed::Seed;
use crate::timeline::moment::HEALTHY_MS;
use crate::trace::{Trace, What, Who, Word};

/// Simulated time between two checks of the invariants.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How often [`World::until`] tests its condition.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Why a run failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// An invariant is violated.
    #[error(transparent)]
    Violated(#[from] Violation),
    /// The cluster did not reach an expected state in time.
    #[error("liveness: {what}: not reached within {span:?} of simulated time")]
    Stuck {
        /// The expected state.
        what: String,
        /// How long the run waited.
        span: Duration,
    },
    /// An assertion of the scenario failed.
    #[error("scenario: {0}")]
    Unexpected(String),
    /// Not an error: the run was asked to stop after this number of operations.
    #[error("halted after operation {0}")]
    Halted(usize),
}

impl Failure {
    /// The cause without its details, so that runs with the same cause compare as equal.
    pub fn cause(&self) -> String {
        match self {
            Failure::Violated(violation) => format!("invariant {}", violation.id),
            Failure::Stuck { what, .. } => format!("liveness: {what}"),
            Failure::Unexpected(_) | Failure::Halted(_) => self.to_string(),
        }
    }
}

/// A node as the world controls it: its machine, and madsim's handle for its process.
struct SimulatedNode {
    machine: Arc<NodeMachine>,
    handle: NodeHandle,
    is_up: bool,
    /// Whether the node has left the cluster, or is lost for good.
    is_retired: bool,
}

/// The world of one run.
pub struct World {
    /// The source of all random choices.
    pub seed: Seed,
    /// What all processes of the run share.
    pub context: RunContext,
    /// A machine for every node that can ever exist in this world, including nodes that have not joined yet.
    machines: Vec<Arc<NodeMachine>>,
    /// The nodes that exist, in ascending order.
    simulated_nodes: Vec<SimulatedNode>,
    /// The machine of all clients.
    outside: NodeHandle,
    narrow_links: NarrowLinks,
    /// How often the invariants were checked.
    pub invariant_checks: u64,
    /// Operations of the script that were carried out. 0 if the scenario is not a script.
    pub operations: usize,
    /// Verifiers, sentinel, actuator and gate. Empty in a world without them.
    pub parties: OnceLock<Parties>,
}

impl World {
    /// Creates a world with `nodes` running nodes, the scenario's persons, healthy disks and a healthy network.
    /// Call it inside the simulation.
    pub fn new(seed: Seed, nodes: u64, scenario: &Scenario, trace: Trace, disk_bug: DiskBug) -> World {
        let organism = Organism::new(seed, nodes, scenario.persons(), scenario.first_level(), now_unix_ms());
        let organism = if scenario.is_on_one_server() { organism.on_one_server() } else { organism };
        let context = RunContext {
            organism: Arc::new(organism),
            observed: Arc::default(),
            trace,
            states: Arc::default(),
            begun: Instant::now(),
            parties: Arc::default(),
            sent_messages: SentMessages::default(),
            refs: Refs::default(),
            half_open: HalfOpen::default(),
        };
        watch_calls(context.clone());
        let handle = Handle::current();
        let outside = handle.create_node().name("outside").ip([10, 0, 1, 1].into()).build();
        let mut world = World {
            seed,
            machines: NODE_NUMBERS.map(|id| Arc::new(NodeMachine::new(id, context.clone(), disk_bug))).collect(),
            context,
            simulated_nodes: Vec::new(),
            outside,
            narrow_links: NarrowLinks::install(),
            invariant_checks: 0,
            operations: 0,
            parties: OnceLock::new(),
        };
        for _ in 0..nodes {
            world.add();
        }
        world.set_latency(HEALTHY_MS);
        world
    }

    /// Adds a node with an empty disk and returns its number. The roster must contain the node already.
    pub fn add(&mut self) -> u64 {
        let machine = Arc::clone(&self.machines[self.simulated_nodes.len()]);
        let (id, node_machine) = (machine.id, Arc::clone(&machine));
        let handle = Handle::current()
            .create_node()
            .name(node_name(id))
            .ip(format!("10.0.0.{id}").parse().expect("an address"))
            .init(move || Arc::clone(&node_machine).run_process())
            .build();
        self.simulated_nodes.push(SimulatedNode { machine, handle, is_up: true, is_retired: false });
        self.set_sync_time(id, HEALTHY_MS);
        id
    }

    /// Runs a client or another process outside the cluster until the world ends.
    pub fn spawn<F: Future<Output = ()> + Send + 'static>(&self, party: F) {
        self.outside.spawn(party);
    }

    /// The machine of a node.
    pub fn machine(&self, node: u64) -> &Arc<NodeMachine> {
        &self.simulated_node(node).machine
    }

    /// The numbers of all nodes that exist or existed.
    pub fn nodes(&self) -> RangeInclusive<u64> {
        1..=self.simulated_nodes.len() as u64
    }

    /// The next node by number. After the last node comes the first.
    pub fn next_node(&self, node: u64) -> u64 {
        node % self.nodes().end() + 1
    }

    /// The ids that the simulation gave to the nodes, in ascending order.
    pub fn node_ids(&self) -> Vec<NodeId> {
        self.simulated_nodes.iter().map(|it| it.handle.id()).collect()
    }

    /// All machines in ascending order, used or not.
    pub fn machines(&self) -> impl Iterator<Item = &Arc<NodeMachine>> {
        self.machines.iter()
    }

    /// The node that claims to lead in the highest term.
    pub fn leader(&self) -> Option<(u64, Raft)> {
        leader_of(self.machines())
    }

    /// Lets time pass and checks the invariants meanwhile.
    pub async fn run(&mut self, span: Duration) -> Result<(), Failure> {
        let begun = Monotonic::now();
        while begun.elapsed() < span {
            sleep(CHECK_INTERVAL.min(span.saturating_sub(begun.elapsed()))).await;
            self.check_invariants()?;
        }
        Ok(())
    }

    /// Waits until `met` returns a value. Tests `met` every 10 ms and checks the invariants meanwhile.
    ///
    /// # Errors
    /// The first violation, or [`Failure::Stuck`].
    pub async fn until<T>(
        &mut self,
        what: &str,
        span: Duration,
        mut met: impl FnMut(&World) -> Option<T>,
    ) -> Result<T, Failure> {
        let begun = Monotonic::now();
        let mut last_check = Monotonic::now();
        loop {
            if let Some(value) = met(self) {
                self.check_invariants()?;
                return Ok(value);
            }
            if begun.elapsed() >= span {
                self.check_invariants()?;
                return Err(Failure::Stuck { what: what.to_owned(), span });
            }
            if last_check.elapsed() >= CHECK_INTERVAL {
                self.check_invariants()?;
                last_check = Monotonic::now();
            }
            sleep(POLL_INTERVAL).await;
            self.reap_exited();
        }
    }

    /// Checks every invariant.
    pub fn check_invariants(&mut self) -> Result<(), Failure> {
        self.invariant_checks += 1;
        self.reap_exited();
        let mut observed = self.context.observed();
        observed.checked_us = self.context.now_us();
        Ok(invariants::check(&observed)?)
    }

    /// Writes the state of every process into the trace.
    pub fn log_states(&self) {
        for simulated_node in &self.simulated_nodes {
            let machine = &simulated_node.machine;
            let state = match (machine.raft(), machine.exit()) {
                (Some(raft), _) => describe_node(&raft),
                (None, Some(reason)) => format!("has exited: {reason}"),
                (None, None) if simulated_node.is_up => "is starting".to_owned(),
                (None, None) => "is down".to_owned(),
            };
            self.context.note(Who::Node(machine.id), state);
        }
        if let Some(parties) = self.parties.get() {
            parties.log_states();
        }
    }

    /// Records that the faults have ended. Invariants about liveness count their deadlines from this moment.
    pub fn mark_faults_ended(&self) {
        self.context.observed().faults_ended_us = Some(self.context.now_us());
    }

    /// Carries out a fault. A fault that is impossible at this moment does nothing.
    pub fn apply_fault(&mut self, fault: Fault) {
        self.context.note(Who::World, fault);
        match fault {
            Fault::Kill(node) => self.kill(node),
            Fault::PowerLoss { node, keep } => self.power_loss(&[node], keep),
            Fault::PowerLossEverywhere(keep) => {
                let all: Vec<u64> = self.nodes().collect();
                self.power_loss(&all, keep);
            }
            Fault::StartAll => self.nodes().for_each(|node| self.start(node)),
            Fault::Isolate(node) => {
                for peer in self.nodes().filter(|peer| *peer != node) {
                    self.clog(node, peer);
                    self.clog(peer, node);
                }
            }
            Fault::OneWay(from, to) => self.clog(from, to),
            Fault::HalfOpen(from, to) => {
                let (from, to) = (Who::Node(from), Who::Node(to));
                self.context.half_open.begin(from, to);
                self.context.note(to, What::deaf(from));
            }
            Fault::Narrow(node) => self.narrow_links.begin(node),
            Fault::Heal => self.heal(),
            Fault::Pause(node) if self.simulated_node(node).is_up => {
                Handle::current().pause(self.simulated_node(node).handle.id());
                self.context.note(Who::Node(node), What::Paused);
            }
            Fault::Pause(_) => {}
            Fault::ResumeAll => {
                for simulated_node in self.simulated_nodes.iter().filter(|simulated_node| simulated_node.is_up) {
                    Handle::current().resume(simulated_node.handle.id());
                }
            }
            Fault::SlowDisk { node, ms } => self.set_sync_time(node, ms),
            Fault::FailedSync(node) => self.machine(node).disk().fail_syncs(1),
            Fault::FullDisk(node, free_bytes) => {
                let disk = self.machine(node).disk();
                disk.set_budget(Some(disk.used() + free_bytes));
            }
            Fault::FreeDisks => {
                for node in self.nodes() {
                    self.machine(node).disk().set_budget(None);
                }
            }
            Fault::Clock { node, ahead_ms, percent } => {
                set_clock(self.simulated_node(node).handle.id(), ahead_ms, percent);
            }
            Fault::SlowNetwork(ms) => self.set_latency(ms),
            Fault::Replay(node, ago) => self.spawn(replayed_messages::deliver_again(self.context.clone(), node, ago)),
            Fault::Loss(percent) => {
                let rate = f64::from(percent.min(100)) / 100.0;
                NetSim::current().update_config(|config| config.packet_loss_rate = rate);
            }
        }
    }

    /// Kills a node with SIGKILL.
    fn kill(&mut self, node: u64) {
        self.take_down(node);
        self.machine(node).disk().kill();
    }

    /// Cuts the power of these nodes at the same moment. On each disk, the oldest `keep` unsynced writes survive.
    fn power_loss(&mut self, nodes: &[u64], keep: usize) {
        for node in nodes {
            self.take_down(*node);
            let lost = self.machine(*node).disk().power_loss(keep);
            self.context.note(Who::Node(*node), format_args!("lost {lost} unsynced writes"));
        }
    }

    /// Cuts a node's power and damages what it was writing. Returns whether it was writing anything.
    pub fn damage(&mut self, node: u64) -> bool {
        self.take_down(node);
        let damaged = self.machine(node).disk().damage();
        let word = if damaged { "damaged" } else { "intact" };
        let what = format_args!("power loss: its log is {word}");
        self.context.note(Who::Node(node), what);
        damaged
    }

    /// Ends the node's process in any state and drops its handles.
    fn take_down(&mut self, node: u64) {
        if self.simulated_node(node).is_up {
            self.context.note(Who::Node(node), What::Killed);
        }
        let simulated_node = self.simulated_node_mut(node);
        simulated_node.is_up = false;
        Handle::current().kill(simulated_node.handle.id());
        simulated_node.machine.forget_process();
    }

    /// Starts a node that is down, whether a fault or an error ended it.
    pub fn start(&mut self, node: u64) {
        self.reap_exited();
        let simulated_node = self.simulated_node_mut(node);
        if simulated_node.is_up {
            return;
        }
        simulated_node.is_up = true;
        simulated_node.machine.forget_process();
        simulated_node.machine.disk().kill();
        Handle::current().restart(simulated_node.handle.id());
    }

    /// Closes the sockets of processes that exited by themselves, as an operating system would.
    fn reap_exited(&mut self) {
        for simulated_node in &mut self.simulated_nodes {
            if simulated_node.is_up && simulated_node.machine.exit().is_some() {
                simulated_node.is_up = false;
                Handle::current().kill(simulated_node.handle.id());
            }
        }
    }

    /// Stops a node and replaces its disk, either with an older image of the same disk or with a new disk.
    pub fn replace_disk(&mut self, node: u64, disk: SimDisk) {
        self.take_down(node);
        self.context.note(Who::Node(node), "its disk is replaced");
        self.machine(node).replace_disk(disk, false);
        let mut observed = self.context.observed();
        observed.disks.entry(node).or_default().push(DiskEvent::Replaced);
        drop(observed);
        self.set_sync_time(node, HEALTHY_MS);
    }

    /// Stops a node and gives it a store, for the scenarios with a recovery. `is_outdated` says that the store is from
    /// before the recovery. Otherwise the store belongs to the journal's present history.
    pub fn insert_store(&mut self, node: u64, store: SimDisk, is_outdated: bool) {
        self.take_down(node);
        let what = if is_outdated { "old" } else { "restored" };
        let what = format_args!("gets its {what} store");
        self.context.note(Who::Node(node), what);
        self.machine(node).replace_disk(store, is_outdated);
        self.set_sync_time(node, HEALTHY_MS);
    }

    /// Starts a node on its present disk. If the disk has lost data, the node rejoins as a learner.
    pub fn allow_rejoin(&mut self, node: u64) {
        self.context.note(Who::Node(node), "may rejoin as a learner");
        self.machine(node).allow_rejoin();
        let mut observed = self.context.observed();
        observed.disks.entry(node).or_default().push(DiskEvent::MayRejoin);
        drop(observed);
        self.start(node);
    }

    /// Sets how long messages between nodes take: from 1 ms up to `max_ms`.
    fn set_latency(&self, max_ms: u64) {
        let latency = Duration::from_millis(1)..Duration::from_millis(max_ms.max(2));
        NetSim::current().update_config(|config| config.send_latency = latency);
    }

    /// Sets how long a node's fsyncs take: from 1 ms up to `max_ms`.
    fn set_sync_time(&self, node: u64, max_ms: u64) {
        let mut rng = self.seed.rng(&format!("disk {node} {}", self.context.now_us()));
        let delay = move || Duration::from_micros(rng.between(1_000, (max_ms + 1) * 1_000));
        self.machine(node).disk().set_sync_delay(Box::new(delay));
    }

    /// Drops all messages from one node to another.
    fn clog(&self, from: u64, to: u64) {
        self.context.note(Who::Node(to), What::deaf(Who::Node(from)));
        let (from, to) = (self.simulated_node(from).handle.id(), self.simulated_node(to).handle.id());
        NetSim::current().clog_link(from, to);
    }

    /// Repairs all links between nodes.
    fn heal(&self) {
        self.context.half_open.end_between_nodes();
        self.narrow_links.end();
        for from in self.nodes() {
            for to in self.nodes().filter(|to| *to != from) {
                let (from, to) = (self.simulated_node(from).handle.id(), self.simulated_node(to).handle.id());
                NetSim::current().unclog_link(from, to);
            }
        }
    }

    /// Marks a node that need not run or agree with the others any more. It does not stop the node.
    pub fn retire(&mut self, node: u64) {
        self.simulated_node_mut(node).is_retired = true;
    }

    /// The numbers of the nodes that are not retired.
    pub fn members(&self) -> Vec<u64> {
        self.nodes().filter(|node| !self.simulated_node(*node).is_retired).collect()
    }

    /// Ends every fault and starts every node that is not retired.
    pub fn repair(&mut self) {
        self.apply_fault(Fault::Heal);
        self.apply_fault(Fault::ResumeAll);
        self.apply_fault(Fault::SlowNetwork(HEALTHY_MS));
        self.apply_fault(Fault::Loss(0));
        self.apply_fault(Fault::FreeDisks);
        for node in self.nodes() {
            self.apply_fault(Fault::SlowDisk { node, ms: HEALTHY_MS });
            self.apply_fault(Fault::Clock { node, ahead_ms: 0, percent: 100 });
            self.machine(node).disk().fail_syncs(0);
        }
        self.members().into_iter().for_each(|node| self.start(node));
    }

    fn simulated_node(&self, node: u64) -> &SimulatedNode {
        &self.simulated_nodes[node_index(node)]
    }

    fn simulated_node_mut(&mut self, node: u64) -> &mut SimulatedNode {
        &mut self.simulated_nodes[node_index(node)]
    }
}

/// Writes every call that reaches a process into the trace, and drops calls over half-open connections.
fn watch_calls(context: RunContext) {
    transport::watch(move |arrival| {
        let Arrival { caller, callee, method, sent } = arrival;
        if context.half_open.loses(&caller.name, &callee.name) {
            return DeliveryOutcome::Lost;
        }
        // `sent` is `None` for a message within a stream. The trace has one line for the stream, and none for these.
        let Some(sent) = sent else {
            return DeliveryOutcome::Arrives;
        };
        let after_us = u64::try_from(sent.elapsed().as_micros()).unwrap_or(u64::MAX);
        let hears = What::Hears { call: Word(method.to_owned()), from: Word(caller.name.clone()), after_us };
        context.trace.add(context.now_us(), &callee.name, hears);
        DeliveryOutcome::Arrives
    });
}

/// A node's role, term and progress in words.
fn describe_node(raft: &Raft) -> String {
    let metrics = raft.metrics();
    let applied = metrics.applied_position.entry.map_or(0, |entry| entry.index);
    format!(
        "is {:?} in term {}, has applied {applied} entries and holds {} leaves",
        metrics.role, metrics.term, metrics.applied_position.size
    )
}

/// Returns the number and the handle of the node that claims to lead in the highest term.
pub fn leader_of<'a>(machines: impl Iterator<Item = &'a Arc<NodeMachine>>) -> Option<(u64, Raft)> {
    let running = machines.filter_map(|machine| machine.raft().map(|raft| (machine.id, raft)));
    running.filter(|(_, raft)| raft.leads()).max_by_key(|(_, raft)| raft.metrics().term)
}

/// The index of a node in a list. Node numbers begin with 1.
fn node_index(node: u64) -> usize {
    usize::try_from(node - 1).expect("few nodes")
}
