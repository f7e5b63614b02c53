//! Starts and runs a whole sentinel, over any store. Both `shell` and the simulator use this file. The
//! parts start in this order:
//!
//! ```text
//!   does the stored roster name this process? ─▶ open the outbox, store its new generation ─▶ server, tasks
//!     └─ no: read the journal to its end, and check the roster that is in force there
//! ```
//!
//! The start waits for no other process, with one exception: a sentinel that replaces a lost one first asks the nodes
//! whether the root has named it. A sentinel that reaches no other process accepts orders to stop, but gives no GREEN.

use std::collections::BTreeMap;
use std::future::Future;
use std::net::SocketAddr;
use std::sync::{Arc, RwLock};

use rand_chacha::ChaCha20Rng;
use redlatch_base::key_value::Store;
use redlatch_base::routine::Routine;
use redlatch_base::transport::{Credentials, Dialer, Listener, Routes};
use redlatch_base::world::Monotonic;
use redlatch_base::{Role, setup, world};
use redlatch_cedar::Policies;
use redlatch_link::follow::{FOLLOWING, Follower, FollowerTrust, catch_up_and_check};
use redlatch_service::diagnostics::{Condition, Readiness, Registry};
use redlatch_service::pins::{ExpectedParty, PartyService, monitor_party};
use redlatch_service::running::RunningService;
use redlatch_service::stored_state::StoredState;
use redlatch_types::pins::ReportedPins;
use redlatch_types::policy::Policy;
use redlatch_types::records::{Genesis, Roster};
use redlatch_types::{Envelope, NodeId, SigningKey};
use redlatch_watch::beats::BeatCounter;
use redlatch_watch::outbox::{CorruptOutbox, OtherParties, OutboxEffect, OutboxWriter};
use redlatch_watch::signals::Signal;
use redlatch_watch::verdict::JudgeSettings;
use redlatch_watch::{ForkAlarms, IntentJudge, JudgeRules, Officers, Outbox, Pulses, RedsByCause, Signals};
use tokio::sync::{Mutex, Notify, watch};

use crate::alarm::Alarm;
use crate::context::{SentinelContext, SentinelState};
use crate::counter::{self, CounterFile};
use crate::delivery::{self, DeliveryClients};
use crate::driver;
use crate::follow;
use crate::history;
use crate::metrics::SentinelMetrics;
use crate::service::{self, CALLERS, SentinelService};
use crate::start::StartFailure;
use crate::store::{self, SentinelStoreContents};

/// The parts of a sentinel.
pub struct SentinelParts<S> {
    /// The store.
    pub store: S,
    /// The genesis, signed by the root.
    pub genesis: Envelope,
    /// The trust policy that receipts must meet.
    pub policy: Policy,
    /// Signs verdicts, REDs, beats and acknowledgements.
    pub key: SigningKey,
    /// The build and policy of this process. They must match the pins in the roster.
    pub reported_pins: ReportedPins,
    /// The rules for verdicts and REDs.
    pub rules: JudgeRules,
    /// Cedar policies that must permit an intent too.
    pub policies: Option<Policies>,
    /// Measured values that the sentinel watches, besides intents.
    pub signals: Vec<Signal>,
    /// Lifetime of a verdict in milliseconds of state time, which is the journal's clock.
    pub verdict_ttl_ms: u64,
    /// The sentinel's certificate, with the role sentinel and the name in the roster.
    pub credentials: Credentials,
    /// Address for nodes, verifiers, reporters of signals, safety officers and persons.
    pub address: SocketAddr,
    /// `host:port` of the nodes' client listeners, by name.
    pub nodes: BTreeMap<String, String>,
    /// `host:port` of the actuator's RED listener.
    pub actuator: String,
    /// The copy of the last RED's number and hash on other storage.
    pub counter: Option<CounterFile>,
    /// Source of random values.
    pub rng: ChaCha20Rng,
    /// Registry for its metrics.
    pub metrics: Registry,
    /// Reports what the sentinel is waiting for.
    pub readiness: Readiness,
}

/// A running sentinel.
pub struct SentinelProcess {
    address: SocketAddr,
    alarm: Alarm,
    generation: u64,
    running: RunningService,
}

/// The parts of the readiness check, by name.
struct Conditions {
    journal: Condition,
    actuator: Condition,
    stop_path: Condition,
    pins: Condition,
    outbox: Condition,
    following: Routine,
}

impl Conditions {
    fn new(readiness: &Readiness) -> Conditions {
        Conditions {
            journal: readiness
                .condition("journal", "the outbox was not yet compared with what a majority of the nodes remembers"),
            actuator: readiness.condition("actuator", "the actuator has not answered yet"),
            stop_path: readiness.condition("stop_path", "no test pulse was sent yet"),
            pins: readiness.condition("pins", "the actuator was not yet asked for its build and policy"),
            outbox: readiness.condition("outbox", "not started yet"),
            following: readiness.routines().add(FOLLOWING, ""),
        }
    }
}

impl SentinelProcess {
    /// Starts a sentinel.
    ///
    /// # Errors
    /// [`StartFailure`] if the parts do not fit together, or if the listener or the store fails.
    pub async fn start<S: Store>(parts: SentinelParts<S>) -> Result<SentinelProcess, StartFailure> {
        let mut parts = parts;
        let conditions = Conditions::new(&parts.readiness);
        let genesis = own_genesis(&parts.genesis, &parts.credentials, &parts.policy)?;
        let dialer = Dialer::new(parts.credentials.clone());
        let node_addresses = parts.nodes.clone();
        let start_state = load_start_state(&mut parts, &genesis, &dialer, &conditions.journal).await?;
        let credentials = parts.credentials.clone();
        let reported_pins = parts.reported_pins;
        let listener = Listener::bind(parts.address, &credentials, &CALLERS, service::limits()).await?;
        let address = listener.address();
        let actuator = start_state.trust.in_force().roster.actuator.clone();
        let name = actuator.name.as_str();
        let actuator_link = delivery::link(&dialer, Role::Actuator, name, &parts.actuator)?;
        let counter = parts.counter.clone().map(|counter| {
            let reason = "the counter of the outbox was not read yet";
            (counter, parts.readiness.condition("counter", reason))
        });
        let routines = parts.readiness.routines().clone();
        let party_service = PartyService { credentials, own: reported_pins, caller: None, routines };
        let SentinelCore { context, generation } = assemble(parts, start_state, &genesis, &dialer).await?;
        let follower = follower(&context, &dialer, &node_addresses).await?;
        let (report_sender, report_receiver) = watch::channel(Default::default());
        let routes = Routes::new()
            .service(SentinelService::server(Arc::clone(&context)))
            .service(party_service.reporting(report_receiver));
        let mut running = RunningService::default();
        running.serve(listener, routes);
        let alarm = context.alarm.clone();
        running.spawn(follow::repeat_deliveries(Arc::clone(&context)));
        running.spawn(follow::send_beats(Arc::clone(&context), conditions.actuator));
        running.spawn(follow::send_pulses(Arc::clone(&context), conditions.stop_path));
        running.spawn(follow::update_metrics(Arc::clone(&context), conditions.outbox, report_sender));
        let actuator = ExpectedParty::new(actuator, genesis.kind);
        running.spawn(monitor_party(actuator_link, reported_pins, actuator.clone(), conditions.pins));
        let journal =
            follow::read_journal(Arc::clone(&context), follower, actuator, conditions.journal, conditions.following);
        running.spawn(journal);
        if let Some((counter, condition)) = counter {
            running.spawn(counter::keep_current(context, counter, condition));
        }
        Ok(SentinelProcess { address, alarm, generation, running })
    }

    /// The address on which the sentinel listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The number of times that a process has opened the outbox.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// Runs until `stop` resolves, then lets open calls finish.
    ///
    /// # Errors
    /// [`StartFailure::Fatal`] at once if the sentinel must exit. [`StartFailure::Transport`] if
    /// the server ends by itself.
    pub async fn run(self, stop: impl Future<Output = ()> + Send) -> Result<(), StartFailure> {
        Ok(self.running.run(self.alarm.raised(), stop).await?)
    }
}

/// The reader of the journal. It begins at the stored position.
async fn follower<S: Store>(
    context: &SentinelContext<S>,
    dialer: &Dialer,
    node_addresses: &BTreeMap<String, String>,
) -> Result<Follower, StartFailure> {
    let store_failed = |_| StartFailure::setting("data", "the store failed while starting");
    let trust = context.trust().await.map_err(store_failed)?;
    let read_state = context.read_progress().await.map_err(store_failed)?.read_state;
    Ok(Follower::new(dialer, node_addresses, trust, read_state.next)?)
}

/// Opens the genesis, and checks that certificate and policy are those of a sentinel of its
/// organism.
///
/// # Errors
/// [`StartFailure`] that says which of the three does not match the others.
pub(crate) fn own_genesis(
    genesis: &Envelope,
    credentials: &Credentials,
    policy: &Policy,
) -> Result<Genesis, StartFailure> {
    let genesis = setup::own_genesis(genesis, credentials, policy)?;
    let identity = credentials.identity();
    if identity.role != Role::Sentinel {
        return Err(StartFailure::NotTheSentinel(identity.short()));
    }
    Ok(genesis)
}

/// What a sentinel starts with.
struct StartState {
    stored: SentinelStoreContents,
    trust: FollowerTrust,
}

/// Reads the store and finds the roster that names this sentinel. Refuses a store that a different
/// sentinel created, because it contains the outbox of that sentinel.
async fn load_start_state<S: Store>(
    parts: &mut SentinelParts<S>,
    genesis: &Genesis,
    dialer: &Dialer,
    journal_condition: &Condition,
) -> Result<StartState, StartFailure> {
    let store = parts.store.clone();
    let stored = world::blocking(move || store::load(&store)).await?;
    let own_key = parts.key.public_key();
    // A store of the first release records no owner. Such a store belongs to the sentinel in the genesis.
    let owner = stored.owner.unwrap_or(genesis.roster.sentinel.key);
    if !stored.is_new && owner != own_key {
        return Err(StartFailure::OtherSentinelsStore);
    }
    let trust = FollowerTrust::resume(parts.policy.clone(), genesis, stored.trust.clone())
        .map_err(|error| StartFailure::setting("policy", error.to_string()))?;
    let next = trust.in_force().next;
    let mut follower = Follower::new(dialer, &parts.nodes, trust, next)?;
    let reported_pins = parts.reported_pins;
    let kind = genesis.kind;
    let is_as_pinned =
        |roster: &Roster| roster.sentinel.key == own_key && reported_pins.check(&roster.sentinel, kind).is_ok();
    let asks_nodes = !is_as_pinned(&follower.trust().in_force().roster);
    if asks_nodes {
        journal_condition
            .unmet("no known roster names this key, build and policy; asking the nodes for a later roster");
        catch_up_and_check(&mut follower, is_as_pinned, &mut parts.rng).await;
        if follower.trust().in_force().roster.sentinel.key != own_key {
            return Err(StartFailure::WrongKey);
        }
    }
    let trust = follower.trust().clone();
    let identity = parts.credentials.identity();
    if identity.name != trust.in_force().roster.sentinel.name.as_str() {
        return Err(StartFailure::NotTheSentinel(identity.short()));
    }
    let pinned = &trust.in_force().roster.sentinel;
    reported_pins.check(pinned, kind)?;
    let new_trust = asks_nodes.then(|| trust.stored().clone());
    let store = parts.store.clone();
    world::blocking(move || store::save_owner(&store, &own_key, new_trust.as_ref())).await?;
    // From here on, an admitted gate, runner or brain is accepted only with the key of its admission.
    dialer.directory().pin_services();
    let has_replacement = trust.in_force().roster.replacement().is_some();
    // A new sentinel may be a successor. It must then raise the REDs of its predecessor that the journal lacks.
    if stored.is_new && has_replacement {
        let store = parts.store.clone();
        world::blocking(move || store::enable_repeating_former_reds(&store)).await?;
    }
    Ok(StartState { stored, trust })
}

struct SentinelCore<S> {
    context: Arc<SentinelContext<S>>,
    /// The outbox's new generation, which is already stored.
    generation: u64,
}

/// Builds the shared context from the stored data, and opens the outbox.
async fn assemble<S: Store>(
    parts: SentinelParts<S>,
    start_state: StartState,
    genesis: &Genesis,
    dialer: &Dialer,
) -> Result<SentinelCore<S>, StartFailure> {
    let StartState { mut stored, trust } = start_state;
    let read_state = history::read_state_at_start(&parts.store, &mut stored, &trust).await?;
    let scope = trust.scope();
    let roster = trust.in_force().roster.clone();
    let settings = JudgeSettings { pin: roster.sentinel.pin_digest(), verdict_ttl_ms: parts.verdict_ttl_ms };
    let mut judge = IntentJudge::open(settings, parts.rules, stored.judgements.iter().map(Vec::as_slice))?;
    judge.set_repositories(trust.in_force().repositories.keys());
    let mut effects = Vec::new();
    let others = OtherParties {
        verifiers: roster.verifiers.iter().map(|it| it.verifier_id.clone()).collect(),
        counter: parts.counter.is_some(),
    };
    let outbox = open_outbox(&stored, &parts.key, others, &trust, &mut effects);
    let generation = outbox.generation();
    let delivery_clients = DeliveryClients::new(dialer, &roster, &parts.nodes, &parts.actuator)?;
    let metrics = SentinelMetrics::new(&parts.metrics, delivery_clients.targets());
    metrics.set_generation(generation);
    let alarm = Alarm::new("sentinel");
    let acknowledged = outbox.acknowledged();
    let state = SentinelState {
        judge,
        outbox,
        beats: BeatCounter::default(),
        verifiers_beat: None,
        rng: parts.rng,
        read_state,
        last_latch_leaf: 0,
        state_time: genesis.created_at,
        proven_leaves: trust.in_force().next,
        trust,
        alarms: ForkAlarms::resume(stored.alarms),
        pulses: Pulses::default(),
        signals: Signals::new(parts.signals, 0),
        causes: RedsByCause::resume(stored.causes),
        reset_green_at: 0,
    };
    let officers = Officers::resume(&genesis.subjects, stored.officers);
    let context = Arc::new(SentinelContext {
        store: parts.store,
        organism: scope.organism_id,
        key: parts.key,
        policies: parts.policies.map(Arc::new),
        delivery_clients,
        metrics,
        started_at: Monotonic::now(),
        state: StoredState::new(state, alarm.clone()),
        officers: RwLock::new(officers),
        alarm,
        order_lock: Mutex::default(),
        rescheduled: Notify::new(),
        journal_changed: Notify::new(),
    });
    if driver::run_outbox(&context, acknowledged, effects).await.is_err() {
        return Err(StartFailure::Fatal(context.alarm.raised().await));
    }
    Ok(SentinelCore { context, generation })
}

/// Opens the stored outbox. If the journal has begun a new history, the outbox enters that history here.
///
/// An empty store gets a new outbox, as for a new sentinel. That is safe even if an earlier store was deleted:
/// the journal and the actuator still remember the last RED, and the outbox is compared with them. If the outbox
/// is missing or unreadable in a store with other data, the new outbox is marked as damaged.
fn open_outbox(
    stored: &SentinelStoreContents,
    key: &SigningKey,
    others: OtherParties,
    trust: &FollowerTrust,
    effects: &mut Vec<OutboxEffect>,
) -> Outbox {
    let nodes = trust.in_force().roster.nodes.iter();
    let nodes: Vec<NodeId> = nodes.map(|it| it.node_id).collect();
    let writer =
        || OutboxWriter { scope: trust.scope(), key: key.clone(), nodes: nodes.clone(), others: others.clone() };
    // The sentinel's clock counts milliseconds since its start.
    let now = 0;
    let mut outbox = match Outbox::open(writer(), &stored.outbox, now, effects) {
        Ok(outbox) => outbox,
        Err(CorruptOutbox::Missing) if stored.is_new => Outbox::first(writer(), effects),
        Err(corrupt) => {
            tracing::error!(%corrupt, "the stored outbox cannot be used; this sentinel states no GREEN any more");
            Outbox::after_loss(writer(), stored.generation(), effects)
        }
    };
    if let Some(start) = trust.history_start() {
        outbox.enter_history(start, now, effects);
    }
    outbox
}
