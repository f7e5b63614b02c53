//! The actuator's shared state behind one lock: HOLD, and the attempts at the stops in progress. The RPC handlers in
//! `service` and the tasks in `follow` pass their inputs to this file. It handles one input at a time, and makes
//! changes durable before it answers or sends.
//!
//! ```text
//!   RED, beat, pulse ─────▶┐                ┌─▶ what is stored, to the sentinel
//!   nonce (gate) ─────────▶├─ lock, no I/O ─┤   permit beat, signed
//!   leaves, proven ───────▶│  but the store └─▶ safety commands, to the nodes
//!   replies, time ────────▶┘
//! ```
//!
//! Nothing waits for the network under the lock, so the network never delays a RED. If the store fails, the state
//! is dropped for good and the process ends.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use rand_chacha::ChaCha20Rng;
use rand_core::RngCore;
use redlatch_base::failpoint;
use redlatch_base::key_value::Store;
use redlatch_base::world::{self, Monotonic};
use redlatch_link::follow::{FollowerTrust, ProvenLatches};
use redlatch_link::nodes::Nodes;
use redlatch_service::alarm::MustExit;
use redlatch_service::stored_state::StoredState;
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event, RedArrival, StopInForce};
use redlatch_types::in_force::HistoryStart;
use redlatch_types::proven::ProvenEvent;
use redlatch_types::records::{Intent, PulseConfirmation};
use redlatch_types::sign::CannotSign;
use redlatch_types::{
    AutonomyEpoch, Canonical, Digest, Envelope, IntentDigest, LatchNumber, Refusal, SignatureScope, SigningKey,
    StopNumber,
};
use tokio::sync::Notify;

use crate::alarm::{Alarm, FatalCause};
use crate::attempts::{AttemptEffect, LatchRefused, StopAttempts};
use crate::driver;
use crate::hold::{Hold, HoldEffect, JournalStops, NO_RED, NotNarrowed, RedChainPosition};
use crate::metrics::ActuatorMetrics;
use crate::signed_reds::SignedReds;
use crate::store::{self, ActuatorReadState};
use crate::verify_red::{NotAuthentic, RedVerifier};

/// Most frozen intents whose bytes are kept in memory. If the actuator has the bytes, a RED about an
/// intent holds only that intent and its proposer. Without them, the actuator must hold everything.
const INTENTS_MAX: usize = 4_096;

/// Why a message of the sentinel is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MessageRefused {
    /// It is not a canonical envelope.
    #[error("the message is not a canonical envelope")]
    NotCanonical,
    /// The pinned sentinel did not sign it.
    #[error(transparent)]
    NotAuthentic(#[from] NotAuthentic),
    /// The actuator is about to end.
    #[error("the actuator is stopping")]
    MustExit,
}

impl From<MustExit> for MessageRefused {
    fn from(_: MustExit) -> MessageRefused {
        MessageRefused::MustExit
    }
}

/// The answer to a beat of the sentinel.
pub(crate) struct BeatAnswer {
    /// The last RED that is stored here.
    pub(crate) last_red: RedChainPosition,
    /// The signed REDs of former sentinels.
    pub(crate) former_reds: Vec<Vec<u8>>,
}

#[derive(Default)]
pub(crate) struct PendingStopWork {
    /// Whether the journal's stops in force could narrow HOLD.
    pub(crate) could_narrow: bool,
    pub(crate) has_active_stop: bool,
}

/// Bytes of frozen intents, by digest. The oldest are dropped first.
#[derive(Default)]
struct IntentCache {
    by_digest: BTreeMap<IntentDigest, Intent>,
    order: VecDeque<IntentDigest>,
}

impl IntentCache {
    fn insert(&mut self, intent: Intent) {
        let digest = intent.digest();
        if self.by_digest.insert(digest, intent).is_none() {
            self.order.push_back(digest);
        }
        if self.order.len() > INTENTS_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.by_digest.remove(&oldest);
        }
    }
}

/// The state of an actuator.
pub(crate) struct ActuatorState {
    pub(crate) hold: Hold,
    /// The signed REDs that have led to HOLD.
    reds: SignedReds,
    pub(crate) attempts: StopAttempts,
    rng: ChaCha20Rng,
    intents: IntentCache,
    /// All stops that are not reset.
    stops_in_force: BTreeMap<StopNumber, StopInForce>,
    /// Changes of `stops_in_force` that are not stored yet. `None` means that the stop was reset.
    unstored_stops: Vec<(StopNumber, Option<StopInForce>)>,
    /// All latches up to this one are proven.
    last_proven_latch: LatchNumber,
    /// Position of that latch's leaf. 0 if it is unknown.
    last_latch_leaf: u64,
    /// The last RED that the journal latched in order.
    last_latched_red: RedChainPosition,
    /// Latches before this leaf belong to a sentinel that the root has replaced.
    chain_start_leaf: u64,
    /// The first leaf of each latch whose stop is not complete.
    incomplete_latches: BTreeMap<LatchNumber, u64>,
    /// How the present history of the journal began. `None` if there has been no recovery.
    history_start: Option<HistoryStart>,
}

impl ActuatorState {
    pub(crate) fn new(
        hold: Hold,
        reds: SignedReds,
        attempts: StopAttempts,
        rng: ChaCha20Rng,
        stops_in_force: BTreeMap<StopNumber, StopInForce>,
        read_state: Option<ActuatorReadState>,
        history_start: Option<HistoryStart>,
    ) -> ActuatorState {
        let mut state = ActuatorState {
            hold,
            reds,
            attempts,
            rng,
            intents: IntentCache::default(),
            stops_in_force,
            unstored_stops: Vec::new(),
            last_proven_latch: LatchNumber(0),
            last_latch_leaf: 0,
            last_latched_red: read_state.map_or(NO_RED, |read_state| read_state.last_latched_red),
            chain_start_leaf: read_state.map_or(0, |read_state| read_state.chain_start_leaf),
            incomplete_latches: BTreeMap::new(),
            history_start,
        };
        state.set_last_proven_latch(read_state.map(|read_state| read_state.last_proven_latch).unwrap_or_default());
        state
    }

    /// Records that all latches up to `up_to` are proven. If a recovery has skipped the numbers directly after
    /// `up_to`, those numbers count as proven too.
    fn set_last_proven_latch(&mut self, up_to: LatchNumber) {
        let start = self.history_start.as_ref();
        self.last_proven_latch = start.map_or(up_to, |it| it.latches_through(up_to));
    }
}

/// State and clients that handlers and drivers share.
pub(crate) struct ActuatorContext<S> {
    pub(crate) store: S,
    pub(crate) scope: SignatureScope,
    pub(crate) key: SigningKey,
    pub(crate) verifier: RedVerifier,
    /// The nodes of the roster in force.
    pub(crate) nodes: RwLock<Nodes>,
    pub(crate) alarm: Alarm,
    pub(crate) metrics: ActuatorMetrics,
    pub(crate) started_at: Monotonic,
    pub(crate) state: StoredState<ActuatorState, FatalCause>,
    /// Notified when the next due time may have changed.
    pub(crate) rescheduled: Notify,
    /// Notified when the journal may have new leaves.
    pub(crate) journal_changed: Notify,
}

impl<S: Store> ActuatorContext<S> {
    /// Milliseconds since this process started, by its monotonic clock.
    pub(crate) fn now(&self) -> u64 {
        u64::try_from(self.started_at.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// The nodes of the roster in force.
    pub(crate) fn nodes(&self) -> Nodes {
        self.nodes.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Sends commands to these nodes from now on.
    pub(crate) fn set_nodes(&self, nodes: Nodes) {
        *self.nodes.write().unwrap_or_else(PoisonError::into_inner) = nodes;
    }

    /// Holds the scopes of all REDs in `segment`, a part of the sentinel's outbox. Returns the last stored RED, which
    /// is the answer to the sentinel.
    pub(crate) async fn handle_reds(self: &Arc<Self>, segment: &[Vec<u8>]) -> Result<RedChainPosition, MessageRefused> {
        let mut reds = Vec::new();
        for bytes in segment {
            let envelope = Envelope::from_canonical(bytes).map_err(|_| MessageRefused::NotCanonical)?;
            reds.push(self.verifier.red(&envelope)?);
        }
        failpoint::reach("actuator.red");
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let mut out = Vec::new();
        for red in &reds {
            let source = red.source();
            let source = source.and_then(|intent| state.intents.by_digest.get(&intent));
            state.hold.handle_red(red, source, &mut out);
            state.reds.add(red.envelope());
        }
        let last_red = state.hold.last_red();
        let is_persist = |effect: &&HoldEffect| matches!(effect, HoldEffect::Persist(_));
        let stored_reds = out.iter().filter(is_persist).count();
        let stored = driver::run_hold(self, &mut state.reds, out).await?;
        self.metrics.count_reds(stored_reds);
        state.update_metrics(&self.metrics);
        self.journal_changed.notify_one();
        Ok(stored.unwrap_or(last_red))
    }

    /// Records that the sentinel is alive.
    pub(crate) async fn handle_beat(&self, beat: &[u8]) -> Result<BeatAnswer, MessageRefused> {
        let envelope = Envelope::from_canonical(beat).map_err(|_| MessageRefused::NotCanonical)?;
        let beat = self.verifier.beat(&envelope)?;
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        state.hold.handle_beat(&beat, self.now());
        self.metrics.count_beat();
        Ok(BeatAnswer {
            last_red: state.hold.last_red(),
            former_reds: state.reds.of_former_sentinels(self.verifier.sentinel),
        })
    }

    /// Stores a test pulse and sends it to the journal, with the actuator's signed confirmation that it has
    /// stored the pulse. This proves that the stop path works.
    pub(crate) async fn handle_pulse(self: &Arc<Self>, pulse: &[u8]) -> Result<(), MessageRefused> {
        let envelope = Envelope::from_canonical(pulse).map_err(|_| MessageRefused::NotCanonical)?;
        let pulse_digest = self.verifier.pulse(&envelope)?.digest();
        // The state is not needed here. The lock only orders this write among the other writes to the store.
        let guard = self.state.lock().await?;
        driver::save_pulse(self, &envelope).await?;
        drop(guard);
        let Ok(confirmation) = Envelope::try_sign(self.scope, &self.key, &PulseConfirmation { pulse_digest }) else {
            // Signing has failed. The sentinel will repeat the pulse.
            return Ok(());
        };
        let command = RawCommand::ProveStopPath { pulse: envelope, confirmation };
        driver::submit_pulse(Arc::clone(self), command);
        Ok(())
    }

    /// Returns the signed permit beat that answers a gate's `nonce`. The inner error means that signing has failed.
    pub(crate) async fn permit_beat(&self, nonce: Digest) -> Result<Result<Envelope, CannotSign>, MustExit> {
        let state = self.state.lock().await?;
        let beat = state.hold.permit_beat(nonce, self.now());
        drop(state);
        self.metrics.count_permit();
        Ok(Envelope::try_sign(self.scope, &self.key, &beat))
    }

    /// Keeps the bytes of a frozen intent in memory, under the intent's digest.
    pub(crate) async fn cache_intent(&self, intent: Intent) -> Result<(), MustExit> {
        let mut state = self.state.lock().await?;
        state.intents.insert(intent);
        Ok(())
    }

    /// Applies a proven event to HOLD and to the attempts. Returns `Some(digest)` if the bytes of that frozen
    /// intent are missing. The caller must then fetch them, call `cache_intent`, and pass the same event again.
    pub(crate) async fn handle_event(self: &Arc<Self>, event: &ProvenEvent) -> Result<Option<IntentDigest>, MustExit> {
        if matches!(event.event(), Event::RedLatched { .. }) {
            failpoint::reach("actuator.latched");
        }
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let mut hold_effects = Vec::new();
        state.hold.handle_latch(event, &mut hold_effects);
        // If the latch has changed HOLD, keep its RED too, because the RED may not have arrived directly.
        if let Event::RedLatched { envelope: red, .. } = event.event()
            && red.key == self.verifier.sentinel
            && !hold_effects.is_empty()
        {
            state.reds.add(red);
        }
        state.hold.handle_reset(event, &mut hold_effects);
        state.hold.handle_root_act(event, &mut hold_effects);
        let mut attempt_effects = Vec::new();
        let missing = state.apply_event(event, &self.verifier, self.now(), &mut attempt_effects);
        self.run_effects(state, hold_effects, attempt_effects).await?;
        Ok(missing)
    }

    /// Tells the attempts which autonomy epoch is in force.
    pub(crate) async fn handle_epoch_in_force(self: &Arc<Self>, epoch: AutonomyEpoch) -> Result<(), MustExit> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let ActuatorState { attempts, rng, .. } = state;
        let mut out = Vec::new();
        attempts.handle_epoch_in_force(epoch, self.now(), &mut || random_digest(rng), &mut out);
        self.run_effects(state, Vec::new(), out).await
    }

    /// Passes a node's answer to a command on to the attempts.
    pub(crate) async fn handle_reply(
        self: &Arc<Self>,
        latch: LatchNumber,
        attempt: Digest,
        reply: &Result<Acceptance, Refusal>,
    ) -> Result<(), MustExit> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let ActuatorState { attempts, rng, .. } = state;
        let mut out = Vec::new();
        let now = self.now();
        attempts.handle_reply(latch, attempt, reply, now, &mut || random_digest(rng), &mut out);
        self.run_effects(state, Vec::new(), out).await
    }

    /// Repeats the commands that are due. Returns the time until the next command is due, or `None` if no
    /// stop is in progress.
    pub(crate) async fn repeat_due_commands(self: &Arc<Self>) -> Result<Option<Duration>, MustExit> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let mut out = Vec::new();
        state.attempts.handle_timeout(self.now(), &mut out);
        let due = state.attempts.next_wakeup();
        self.run_without_wakeup(state, Vec::new(), out).await?;
        Ok(due.map(|due| Duration::from_millis(due.saturating_sub(self.now()).max(1))))
    }

    /// Stores the read position `next`, with what the actuator has learned from the leaves before it. If a
    /// stop is not complete, the stored position does not pass its latch. So a restart reads the leaves of
    /// every incomplete stop again.
    pub(crate) async fn advance_read_position(&self, next: u64, trust: Option<&FollowerTrust>) -> Result<(), MustExit> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let unstored_stops = std::mem::take(&mut state.unstored_stops);
        let first_incomplete = state.incomplete_latches.values().min().copied();
        let read_state = ActuatorReadState {
            next: first_incomplete.unwrap_or(next).min(next),
            last_latched_red: state.last_latched_red,
            last_proven_latch: state.last_proven_latch,
            chain_start_leaf: state.chain_start_leaf,
            history: state.history_start.as_ref().map(|it| it.recovery.history),
        };
        let store = self.store.clone();
        let trust = trust.map(|it| it.stored().clone());
        let save = move || store::save_read_state(&store, &read_state, &unstored_stops, trust.as_ref());
        driver::exit_on_store_error(self, world::blocking(save).await)
    }

    /// The earliest leaf of a latch whose stop is not complete. `None` also if the actuator is exiting.
    pub(crate) async fn first_incomplete_leaf(&self) -> Option<u64> {
        let state = self.state.lock().await.ok()?;
        state.incomplete_latches.values().min().copied()
    }

    /// Returns the highest latch number up to which every latch is proven, and the position of that latch's leaf.
    pub(crate) async fn proven_latches(&self) -> Result<ProvenLatches, MustExit> {
        let state = self.state.lock().await?;
        Ok(ProvenLatches { up_to: state.last_proven_latch, at: state.last_latch_leaf })
    }

    /// No work is pending once the actuator must exit.
    pub(crate) async fn pending_work(&self) -> PendingStopWork {
        let Ok(state) = self.state.lock().await else {
            return PendingStopWork::default();
        };
        let has_active_stop = state.attempts.active_stops().next().is_some();
        PendingStopWork { could_narrow: state.hold.could_narrow(), has_active_stop }
    }

    /// Replaces HOLD by the journal's stops in force. Returns `false` if HOLD stays wider than those.
    ///
    /// `size` is the length of the journal that a majority of the nodes has reported. The caller must have
    /// checked that the actuator knows every latch up to there.
    pub(crate) async fn narrow(self: &Arc<Self>, size: u64) -> Result<bool, MustExit> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let journal_stops = JournalStops {
            size,
            last_latched_red: state.last_latched_red,
            stops_in_force: state.stops_in_force.values().cloned().collect(),
        };
        let mut out = Vec::new();
        let narrowed = state.hold.narrow(&journal_stops, self.now(), &mut out);
        match &narrowed {
            Ok(()) => {
                let scopes = state.hold.held().count();
                tracing::info!(size, scopes, "HOLD now matches the journal's live grounds");
            }
            Err(not_narrowed) => tracing::debug!(%not_narrowed, "HOLD cannot be narrowed yet"),
        }
        self.run_effects(state, out, Vec::new()).await?;
        // `Stale` counts as success, because HOLD was already narrowed at this size or a later one.
        Ok(matches!(narrowed, Ok(()) | Err(NotNarrowed::Stale)))
    }

    /// Carries out the effects of HOLD and then those of the attempts, and wakes the task that repeats commands.
    async fn run_effects(
        self: &Arc<Self>,
        state: &mut ActuatorState,
        hold_effects: Vec<HoldEffect>,
        attempt_effects: Vec<AttemptEffect>,
    ) -> Result<(), MustExit> {
        let done = self.run_without_wakeup(state, hold_effects, attempt_effects).await;
        self.rescheduled.notify_one();
        done
    }

    /// Like `run_effects`, but without waking the task that repeats commands. That task uses this function
    /// itself, and would otherwise never pause.
    async fn run_without_wakeup(
        self: &Arc<Self>,
        state: &mut ActuatorState,
        hold_effects: Vec<HoldEffect>,
        attempt_effects: Vec<AttemptEffect>,
    ) -> Result<(), MustExit> {
        if state.hold.held().next().is_none() {
            state.reds.clear();
        }
        driver::run_hold(self, &mut state.reds, hold_effects).await?;
        driver::run_attempts(self, attempt_effects).await?;
        state.update_metrics(&self.metrics);
        Ok(())
    }
}

impl ActuatorState {
    /// The current attempt for each latch whose stop is not complete.
    pub(crate) fn current_attempts(&self) -> impl Iterator<Item = (LatchNumber, Digest)> {
        let active_stops = self.attempts.active_stops();
        active_stops.map(|stop| (stop.latch.latch_epoch, stop.attempt.digest()))
    }

    /// Updates the metrics of HOLD.
    pub(crate) fn update_metrics(&self, metrics: &ActuatorMetrics) {
        metrics.set_hold(self.hold.last_red().number, self.hold.held().count());
    }

    /// Applies a proven event. Returns the intent whose bytes are needed first, if there is one.
    fn apply_event(
        &mut self,
        event: &ProvenEvent,
        verifier: &RedVerifier,
        now: u64,
        out: &mut Vec<AttemptEffect>,
    ) -> Option<IntentDigest> {
        match event.event() {
            Event::RedLatched { .. } => return self.apply_latch(event, verifier, now, out),
            Event::RedChained { outbox_epoch: number, outbox_root: hash } => {
                self.advance_last_latched_red(event.index(), RedChainPosition { number: *number, hash: *hash });
            }
            Event::SafetyTerminal { latch, .. } => {
                self.incomplete_latches.remove(latch);
            }
            Event::StopsReset { stops: numbers } => self.remove_stops(numbers),
            Event::RootActed { act, stop, .. } => {
                if let Some(stop) = stop {
                    self.add_stop(stop);
                }
                let recovery = act.recovery.as_ref();
                // A new sentinel begins a new chain. After a recovery, the chain continues from the RED that the
                // act names. In both cases, earlier leaves must not move `last_latched_red` any more.
                let has_other_chain = recovery.is_some() || act.replaces_sentinel();
                if has_other_chain && event.index() >= self.chain_start_leaf {
                    self.last_latched_red = recovery.map_or(NO_RED, RedChainPosition::named_by);
                    self.chain_start_leaf = event.index().saturating_add(1);
                }
            }
            _ => {}
        }
        let ActuatorState { attempts, rng, .. } = self;
        attempts.handle_event(event, now, &mut || random_digest(rng), out);
        None
    }

    /// Ignores a `leaf` that belongs to an earlier chain.
    fn advance_last_latched_red(&mut self, leaf: u64, to: RedChainPosition) {
        if leaf >= self.chain_start_leaf && to.number > self.last_latched_red.number {
            self.last_latched_red = to;
        }
    }

    fn add_stop(&mut self, stop: &StopInForce) {
        if self.stops_in_force.insert(stop.number, stop.clone()).is_none() {
            self.unstored_stops.push((stop.number, Some(stop.clone())));
        }
    }

    /// Removes the stops that a reset has ended. This does not change `last_proven_latch`.
    fn remove_stops(&mut self, numbers: &[StopNumber]) {
        for number in numbers {
            if self.stops_in_force.remove(number).is_some() {
                self.unstored_stops.push((*number, None));
            }
        }
    }

    /// Starts the stop of a latch. Returns the intent whose bytes are needed first, if there is
    /// one.
    fn apply_latch(
        &mut self,
        event: &ProvenEvent,
        verifier: &RedVerifier,
        now: u64,
        out: &mut Vec<AttemptEffect>,
    ) -> Option<IntentDigest> {
        let Event::RedLatched { receipt, arrival: chain_place, stop, envelope } = event.event() else {
            return None;
        };
        let latch = receipt.latch_epoch;
        self.add_stop(stop);
        // Count a latch only if all earlier ones are proven, because a node may have hidden an
        // earlier latch.
        if latch == self.last_proven_latch.next() {
            self.set_last_proven_latch(latch);
            self.last_latch_leaf = event.index();
        }
        // Mark the latch as incomplete even if this leaf was read before. If the stop is complete, the reader will
        // reach its terminal event again, and that event removes the entry.
        self.incomplete_latches.insert(latch, event.index());
        if *chain_place == RedArrival::Next {
            let latched_red =
                RedChainPosition { number: receipt.sentinel_outbox_epoch, hash: receipt.sentinel_outbox_root_digest };
            self.advance_last_latched_red(event.index(), latched_red);
        }
        let red = verifier.latched_red(envelope).ok();
        let source = red.and_then(|red| self.intents.by_digest.get(&red.source()?));
        let ActuatorState { attempts, rng, .. } = self;
        let mut random = || random_digest(rng);
        match attempts.handle_latch(event, verifier, source, now, &mut random, out) {
            Ok(()) => None,
            Err(LatchRefused::SourceMissing(intent)) => Some(intent),
            Err(refused) => {
                tracing::error!(%latch, %refused, "cannot start the stop of this latch; its scope stays held");
                None
            }
        }
    }
}

fn random_digest(rng: &mut ChaCha20Rng) -> Digest {
    let mut bytes = Digest::ZERO;
    rng.fill_bytes(&mut bytes.0);
    bytes
}
