//! The workload of a run: simulated clients that give the nodes something to do. Scenarios call it `load`.
//!
//! The basic workload has agents that freeze and withdraw intents and ask for statuses. It also has stand-ins for the
//! coordinator, the gate and the sentinel. If a scenario runs the real verifiers, sentinel, actuator and gate, it does
//! not start these stand-ins. The other modules add the clients for particular scenarios.
//!
//! ```text
//!   agent ─ Submit, Status, Receipt ─▶ any node          over the simulated network, as signed commands
//!   sentinel ─ LatchRed ─▶ every node, until latched
//!   coordinator ─ propose ─▶ directly inside the leader   authorize ▸ prepare ▸ commit
//! ```
//!
//! Each answer goes to [`crate::oracle`] as soon as it arrives.

mod actuator;
mod agent;
mod brain;
mod calls;
mod checks;
mod coordinator;
pub(crate) mod evidence;
mod evidence_workers;
mod missions;
mod people;
mod persons;
mod queue;
mod red_exercise;
mod replacement;
mod roster;
pub(crate) mod runs;
mod sentinel;
mod stop_ignoring;

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_base::Role;
use redlatch_base::transport::Dialer;
use redlatch_base::world::sleep;
use redlatch_link::nodes::{CallError, Nodes, Retry, members};
use redlatch_types::records::RedScope;
use redlatch_types::{Canonical, IntentDigest};

use crate::organism::{AGENTS, node_name};
use crate::process::{NodeMachine, RunContext, clients_address, credentials};
use crate::seed::{Rng, Seed};
use crate::trace::Who;
use crate::world::World;

pub use brain::BrainHost;
pub use checks::Candidate;
pub(crate) use checks::RUN_TIME;
pub use sentinel::{reds, sign_and_deliver_red};

const SUBMIT_DEADLINE: Duration = Duration::from_secs(8);

/// How much load the clients make.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// The longest pause of an agent between two calls, in milliseconds.
    pub pause_ms: u64,
    /// Number of REDs that the sentinel signs in this run.
    pub reds: u64,
    /// The longest pause before each RED, in milliseconds.
    pub red_pause_ms: u64,
}

impl Default for Plan {
    fn default() -> Self {
        Plan { pause_ms: 400, reds: 3, red_pause_ms: 9_000 }
    }
}

/// The counters of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts(BTreeMap<&'static str, u64>);

impl Counts {
    /// How often something happened.
    pub fn of(&self, what: &str) -> u64 {
        self.0.get(what).copied().unwrap_or_default()
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words: Vec<String> = self.0.iter().map(|(what, times)| format!("{what} {times}")).collect();
        f.write_str(&words.join(", "))
    }
}

/// The state that all simulated clients share. Clones refer to the same state.
#[derive(Clone)]
pub struct Workload {
    context: RunContext,
    machines: Vec<Arc<NodeMachine>>,
    seed: Seed,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    stopped: AtomicBool,
    /// Whether the quorum has its key. Before that, no simulated sentinel signs a RED.
    quorum_has_key: AtomicBool,
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    counts: Counts,
    /// Intents that are frozen and not withdrawn, each with the agent that proposed it.
    frozen: Vec<(u64, IntentDigest)>,
    /// Scopes to stop next.
    ordered: VecDeque<RedScope>,
    /// REDs that are signed and not yet latched.
    reds_waiting: usize,
    /// Number of goals that people were given.
    goals_set: u64,
    /// The first answer that no honest node gives.
    misbehaved: Option<String>,
}

impl Workload {
    /// Starts the basic workload: the agents, and the stand-ins for coordinator, gate and sentinel.
    pub fn start(world: &World, plan: Plan) -> Workload {
        let load = Workload::idle(world);
        world.spawn(activate(load.clone()));
        load.start_pulses(world);
        load.agents(world, plan);
        world.spawn(coordinator::run(load.clone(), plan));
        world.spawn(sentinel::run(load.clone(), plan));
        load
    }

    /// Starts the agents. A world with the real parties needs no other part of the basic workload.
    pub fn agents(&self, world: &World, plan: Plan) {
        (1..=AGENTS).for_each(|agent| self.start_agent(world, agent, plan));
    }

    /// Starts one agent.
    pub(crate) fn start_agent(&self, world: &World, agent: u64, plan: Plan) {
        world.spawn(agent::run(self.clone(), agent, plan));
    }

    /// A workload without running processes. The caller starts what it needs.
    pub fn idle(world: &World) -> Workload {
        Workload {
            context: world.context.clone(),
            machines: world.machines().cloned().collect(),
            seed: world.seed,
            shared: Arc::default(),
        }
    }

    /// Tells all processes to start nothing new.
    pub fn stop(&self) {
        self.shared.stopped.store(true, Ordering::Relaxed);
    }

    /// The counters so far.
    pub fn counts(&self) -> Counts {
        self.lock().counts.clone()
    }

    /// Number of REDs that are ordered or signed, and not yet latched.
    pub fn reds_waiting(&self) -> usize {
        let inner = self.lock();
        inner.reds_waiting + inner.ordered.len()
    }

    /// Starts a stand-in for the sentinel that signs a RED for each call of [`Workload::order`]. Do not combine it with
    /// a plan that has REDs, because the two stand-ins would each sign their own chain of REDs.
    pub fn start_ordered_reds(&self, world: &World) {
        world.spawn(sentinel::raise_ordered_reds(self.clone()));
    }

    /// Starts a stand-in for the sentinel's test pulses. Without a recent pulse, the journal permits nothing.
    fn start_pulses(&self, world: &World) {
        world.spawn(sentinel::keep_stop_path_proven(self.clone()));
    }

    /// Orders a stop.
    pub fn order(&self, scope: RedScope) {
        self.lock().ordered.push_back(scope);
    }

    /// An answer that no honest node gives, if there was one.
    pub fn misbehaved(&self) -> Option<String> {
        self.lock().misbehaved.clone()
    }

    /// Intents that are frozen and not withdrawn, each with the number of the agent that proposed it.
    pub fn frozen(&self) -> Vec<(u64, IntentDigest)> {
        self.lock().frozen.clone()
    }

    /// Returns a client with this role and name, for the nodes of the newest roster. With `only`, the client calls only
    /// that node.
    pub fn nodes(&self, role: Role, name: &str, only: Option<u64>) -> Nodes {
        let organism = &self.context.organism;
        let roster = self.newest_roster();
        let numbers = roster.nodes.iter().map(|node| node.node_id.0);
        let addresses = numbers
            .filter(|node| only.is_none_or(|only| only == *node))
            .map(|node| (node_name(node), clients_address(node)))
            .collect();
        let members = members(&roster, &addresses);
        let dialer = Dialer::new(credentials(organism, role, name));
        Nodes::new(&dialer, &members).expect("simulated addresses are valid")
    }

    /// The random stream of one process.
    pub fn rng(&self, party: &str) -> Rng {
        self.seed.rng(party)
    }

    fn is_running(&self) -> bool {
        !self.shared.stopped.load(Ordering::Relaxed)
    }

    fn count(&self, what: &'static str) {
        *self.lock().counts.0.entry(what).or_default() += 1;
    }

    /// Records the error if it is an answer that no honest node gives. `settle` then fails the run.
    fn report_misbehaviour(&self, error: &CallError) {
        let impossible = matches!(error, CallError::Misbehaved { .. } | CallError::Denied(_) | CallError::Invalid(_));
        if impossible {
            self.lock().misbehaved.get_or_insert(error.to_string());
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.shared.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Names an intent in the trace, by the first 12 characters of its digest. `None` means everything.
fn short(intent: Option<IntentDigest>) -> String {
    intent.map_or_else(|| "everything".into(), |digest| digest.to_string()[..12].into())
}

/// Submits the verifiers' confirmations until the quorum has its key. After that the sentinel may sign REDs.
async fn activate(load: Workload) {
    let nodes = load.nodes(Role::Verifier, "va", None);
    let command = load.context.organism.key_confirmations().to_canonical();
    while load.is_running() {
        let answer = nodes.submit(&command, &Retry::SameAnswer, SUBMIT_DEADLINE, Duration::ZERO).await;
        if answer.is_ok_and(|submitted| submitted.accepted().is_ok()) {
            load.context.note(Who::World, "the quorum has its key");
            load.shared.quorum_has_key.store(true, Ordering::Relaxed);
            return;
        }
        sleep(Duration::from_millis(200)).await;
    }
}
