//! Starts and runs a whole actuator, over any store. Both `shell` and the simulator use this file. The
//! parts start in this order:
//!
//! ```text
//!   does the stored roster name this process? ─▶ load HOLD and attempts ─▶ RED line, hold line ─▶ background tasks
//!     └─ no: read the journal to its end, and check the roster that is in force there
//! ```
//!
//! The start waits for no node, with one exception: an actuator that replaces a lost one first asks the nodes whether
//! the root has named it. HOLD stays as it was stored until a majority has shown all stops in force. Without a
//! readable store, HOLD is everything.

use std::collections::BTreeMap;
use std::future::Future;
use std::net::SocketAddr;
use std::sync::{Arc, RwLock};

use rand_chacha::ChaCha20Rng;
use redlatch_base::key_value::Store;
use redlatch_base::transport::{Credentials, Dialer, Listener, Routes};
use redlatch_base::world::Monotonic;
use redlatch_base::{PeerIdentity, Role, setup, world};
use redlatch_link::follow::{FOLLOWING, Follower, FollowerTrust, catch_up_and_check};
use redlatch_service::diagnostics::{Condition, Readiness, Registry};
use redlatch_service::pins::{ExpectedParty, PartyService};
use redlatch_service::running::RunningService;
use redlatch_service::stored_state::StoredState;
use redlatch_types::pins::ReportedPins;
use redlatch_types::policy::Policy;
use redlatch_types::records::{Genesis, Roster};
use redlatch_types::{Envelope, SigningKey};
use tokio::sync::Notify;

use crate::alarm::Alarm;
use crate::attempts::{AttemptSigner, ResumedAttempts, StopAttempts};
use crate::context::{ActuatorContext, ActuatorState};
use crate::driver;
use crate::follow::{self, JournalReader};
use crate::hold::Hold;
use crate::metrics::ActuatorMetrics;
use crate::service::{HOLD_CALLERS, HoldService, RED_CALLERS, RedService, hold_limits, red_limits};
use crate::signed_reds::SignedReds;
use crate::start::StartFailure;
use crate::store::{self, ActuatorStoreContents};
use crate::verify_red::RedVerifier;

/// The parts of an actuator.
pub struct ActuatorParts<S> {
    /// The store.
    pub store: S,
    /// The genesis, signed by the root.
    pub genesis: Envelope,
    /// The trust policy that receipts must meet.
    pub policy: Policy,
    /// Signs safety capabilities and permit beats.
    pub key: SigningKey,
    /// The build and policy of this process. They must match the pins in the roster.
    pub reported_pins: ReportedPins,
    /// The actuator's certificate, with the role actuator and the name in the roster.
    pub credentials: Credentials,
    /// Address for the sentinel.
    pub red_line: SocketAddr,
    /// Address for gates.
    pub hold_line: SocketAddr,
    /// `host:port` of the nodes' client listeners, by name.
    pub nodes: BTreeMap<String, String>,
    /// Source of random values.
    pub rng: ChaCha20Rng,
    /// Registry for its metrics.
    pub metrics: Registry,
    /// Reports what the actuator is waiting for.
    pub readiness: Readiness,
}

/// A running actuator.
pub struct ActuatorProcess {
    red_line: SocketAddr,
    hold_line: SocketAddr,
    alarm: Alarm,
    running: RunningService,
}

impl ActuatorProcess {
    /// Starts an actuator.
    ///
    /// # Errors
    /// [`StartFailure`] if the parts do not fit together, or if a listener or the store fails.
    pub async fn start<S: Store>(parts: ActuatorParts<S>) -> Result<ActuatorProcess, StartFailure> {
        let stops_condition = parts
            .readiness
            .condition("grounds", "HOLD was not yet compared with the latched REDs that a majority of the nodes shows");
        let mut parts = parts;
        let genesis = own_genesis(&parts.genesis, &parts.credentials, &parts.policy)?;
        let start_state = load_start_state(&mut parts, &genesis, &stops_condition).await?;
        let credentials = &parts.credentials;
        let red = Listener::bind(parts.red_line, credentials, &RED_CALLERS, red_limits()).await?.on_red_line();
        let hold = Listener::bind(parts.hold_line, credentials, &HOLD_CALLERS, hold_limits()).await?;
        let red_line = red.address();
        let hold_line = hold.address();
        let organism = genesis.organism_id();
        let pinned_sentinel = start_state.trust.in_force().roster.sentinel.clone();
        let name = pinned_sentinel.name.as_str();
        let sentinel = PeerIdentity::new(organism, Role::Sentinel, name)
            .map_err(|_| StartFailure::setting("genesis", "the sentinel's name is invalid"))?;
        let reader_rng = world::fork(&mut parts.rng);
        let service_for_gates = PartyService {
            credentials: parts.credentials.clone(),
            own: parts.reported_pins,
            caller: None,
            routines: parts.readiness.routines().clone(),
        };
        let expected_sentinel = ExpectedParty::new(pinned_sentinel, genesis.kind);
        let service_for_sentinel =
            PartyService { caller: Some(expected_sentinel.clone()), ..service_for_gates.clone() };
        let following = parts.readiness.routines().add(FOLLOWING, "");
        let ActuatorCore { context, follower } = assemble(parts, start_state).await?;
        let mut running = RunningService::default();
        let routes = Routes::new()
            .service(RedService::server(Arc::clone(&context), sentinel))
            .service(service_for_sentinel.server());
        running.serve(red, routes);
        let routes =
            Routes::new().service(HoldService::server(Arc::clone(&context))).service(service_for_gates.server());
        running.serve(hold, routes);
        let alarm = context.alarm.clone();
        running.spawn(follow::repeat_commands(Arc::clone(&context)));
        let reader = JournalReader::new(context, follower, expected_sentinel, reader_rng, stops_condition, following);
        running.spawn(reader.run());
        Ok(ActuatorProcess { red_line, hold_line, alarm, running })
    }

    /// The address for the sentinel.
    pub fn red_line(&self) -> SocketAddr {
        self.red_line
    }

    /// The address for gates.
    pub fn hold_line(&self) -> SocketAddr {
        self.hold_line
    }

    /// Runs until `stop` resolves, then lets open calls finish.
    ///
    /// # Errors
    /// [`StartFailure::Fatal`] at once if the actuator must exit. [`StartFailure::Transport`] if a
    /// server ends by itself.
    pub async fn run(self, stop: impl Future<Output = ()> + Send) -> Result<(), StartFailure> {
        Ok(self.running.run(self.alarm.raised(), stop).await?)
    }
}

/// Opens the genesis, and checks that certificate and policy are those of an actuator of its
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
    if identity.role != Role::Actuator {
        return Err(StartFailure::NotTheActuator(identity.short()));
    }
    Ok(genesis)
}

/// What an actuator starts with.
struct StartState {
    stored: ActuatorStoreContents,
    trust: FollowerTrust,
}

/// Reads the store and finds the roster that names this actuator. A replacement reads the whole
/// journal again, and holds everything meanwhile.
async fn load_start_state<S: Store>(
    parts: &mut ActuatorParts<S>,
    genesis: &Genesis,
    stops_condition: &Condition,
) -> Result<StartState, StartFailure> {
    let store = parts.store.clone();
    let stored = world::blocking(move || store::load(&store)).await?;
    let trust = FollowerTrust::resume(parts.policy.clone(), genesis, stored.trust.clone())
        .map_err(|error| StartFailure::setting("policy", error.to_string()))?;
    let dialer = Dialer::new(parts.credentials.clone());
    let next = trust.in_force().next;
    let mut follower = Follower::new(&dialer, &parts.nodes, trust, next)?;
    let own_key = parts.key.public_key();
    let reported_pins = parts.reported_pins;
    let kind = genesis.kind;
    let names_own_key = |roster: &Roster| roster.actuator.key == own_key;
    let is_as_pinned = |roster: &Roster| names_own_key(roster) && reported_pins.check(&roster.actuator, kind).is_ok();
    let stored_roster = follower.trust().in_force().roster.clone();
    if !is_as_pinned(&stored_roster) {
        stops_condition.unmet("no known roster names this key, build and policy; asking the nodes for a later roster");
        catch_up_and_check(&mut follower, is_as_pinned, &mut parts.rng).await;
        if !names_own_key(&follower.trust().in_force().roster) {
            return Err(StartFailure::WrongKey);
        }
    }
    let mut stored = stored;
    // The stored roster names another key, so this actuator is a replacement, and cannot rely on the stored HOLD.
    if !names_own_key(&stored_roster) {
        let store = parts.store.clone();
        let stored_trust = follower.trust().stored().clone();
        stored = world::blocking(move || {
            store::reset_for_new_actuator(&store, &stored_trust)?;
            store::load(&store)
        })
        .await?;
    }
    let trust = follower.trust().clone();
    let identity = parts.credentials.identity();
    if identity.name != trust.in_force().roster.actuator.name.as_str() {
        return Err(StartFailure::NotTheActuator(identity.short()));
    }
    let pinned = &trust.in_force().roster.actuator;
    reported_pins.check(pinned, kind)?;
    // There has been a recovery, so the store may still describe an earlier history.
    if trust.history() > 0 {
        let store = parts.store.clone();
        let stored_trust = trust.stored().clone();
        let history = trust.history();
        let enter_history = move || store::enter_history(&store, stored, history, &stored_trust);
        stored = world::blocking(enter_history).await?;
    }
    Ok(StartState { stored, trust })
}

struct ActuatorCore<S> {
    context: Arc<ActuatorContext<S>>,
    /// Reads the journal from the stored position.
    follower: Follower,
}

/// Builds the shared context from the stored data, and resumes the stored attempts.
async fn assemble<S: Store>(parts: ActuatorParts<S>, start_state: StartState) -> Result<ActuatorCore<S>, StartFailure> {
    let StartState { stored, trust } = start_state;
    let dialer = Dialer::new(parts.credentials.clone());
    let next = stored.read_state.map_or(0, |read_state| read_state.next);
    let in_force = trust.in_force().clone();
    let history_start = trust.history_start().cloned();
    let scope = trust.scope();
    let roster = in_force.roster;
    let follower = Follower::new(&dialer, &parts.nodes, trust, next)?;
    let signer = AttemptSigner { scope, key: parts.key.clone(), pin: roster.actuator.pin_digest() };
    let mut effects = Vec::new();
    let verifier = RedVerifier { scope, sentinel: roster.sentinel.key, former: in_force.former_sentinels };
    let attempts = stored.attempts.iter().map(Vec::as_slice);
    // The actuator's clock counts milliseconds since its start.
    let now = 0;
    let ResumedAttempts { attempts, unreadable } =
        StopAttempts::open(signer, in_force.autonomy_epoch, attempts, now, &mut effects);
    for error in unreadable {
        tracing::warn!(%error, "the journal's events will restore this attempt");
    }
    let hold = Hold::load(stored.hold.as_deref(), verifier.sentinel);
    let reds = SignedReds::load(stored.reds.as_deref());
    let state =
        ActuatorState::new(hold, reds, attempts, parts.rng, stored.stops_in_force, stored.read_state, history_start);
    let metrics = ActuatorMetrics::new(&parts.metrics, state.current_attempts());
    state.update_metrics(&metrics);
    let alarm = Alarm::new("actuator");
    let context = Arc::new(ActuatorContext {
        store: parts.store,
        scope,
        key: parts.key,
        verifier,
        nodes: RwLock::new(follower.nodes().clone()),
        state: StoredState::new(state, alarm.clone()),
        alarm,
        metrics,
        started_at: Monotonic::now(),
        rescheduled: Notify::new(),
        journal_changed: Notify::new(),
    });
    if driver::run_attempts(&context, effects).await.is_err() {
        return Err(StartFailure::Fatal(context.alarm.raised().await));
    }
    Ok(ActuatorCore { context, follower })
}
