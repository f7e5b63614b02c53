//! The actuator's shared state: HOLD (the scopes that gates must deny) and attempts (the stops in
//! progress), behind one lock. The RPC handlers in `service` and the tasks in `follow` pass their inputs
//! to this file. It handles one input at a time, and makes changes durable before it answers or sends.
//!
//! A *ground* is the journal's numbered reason for a freeze, and is *live* until a reset. The sentinel's
//! REDs form a hash *chain*, and the *watermark* is the last RED that the journal has latched in the
//! order of that chain. A latch is *open* until its stop is complete.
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
use redlatch_link::follow::Trust;
use redlatch_link::nodes::Nodes;
use redlatch_service::alarm::Stopping;
use redlatch_service::stored_state::StoredState;
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Accepted, ChainPlace, Event, Ground};
use redlatch_types::in_force::HistoryStart;
use redlatch_types::proven::ProvenEvent;
use redlatch_types::records::{Intent, PulseHeard};
use redlatch_types::sign::CannotSign;
use redlatch_types::{
    AutonomyEpoch, Canonical, Digest, Envelope, GroundNumber, IntentDigest, LatchNumber, Refusal, Scope, SigningKey,
};
use tokio::sync::Notify;

use crate::alarm::{Alarm, FatalCause};
use crate::attempts::{self, Attempts, LatchRefused};
use crate::driver;
use crate::hold::{self, Hold, LiveGrounds, NOTHING_SEEN, NotNarrowed, RedChainPosition};
use crate::metrics::ActuatorMetrics;
use crate::signed_reds::SignedReds;
use crate::store::{self, JournalKnowledge};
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
    Stopping,
}

impl From<Stopping> for MessageRefused {
    fn from(_: Stopping) -> MessageRefused {
        MessageRefused::Stopping
    }
}

/// Bytes of frozen intents, by digest. The oldest are dropped first.
#[derive(Default)]
struct Intents {
    by_digest: BTreeMap<IntentDigest, Intent>,
    order: VecDeque<IntentDigest>,
}

impl Intents {
    fn keep(&mut self, intent: Intent) {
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
    pub(crate) attempts: Attempts,
    rng: ChaCha20Rng,
    intents: Intents,
    /// All grounds that are not reset. A ground is the journal's numbered reason for a freeze.
    grounds: BTreeMap<GroundNumber, Ground>,
    /// Changes of grounds that are not stored yet. `None` means that the ground was reset.
    unstored_grounds: Vec<(GroundNumber, Option<Ground>)>,
    /// All latches up to this one are proven.
    latches: LatchNumber,
    /// Position of that latch's leaf. 0 if it is unknown.
    latched_at: u64,
    /// The last RED that the journal latched in order.
    watermark: RedChainPosition,
    /// Latches before this leaf belong to a sentinel that the root has replaced.
    chain_from: u64,
    /// The first leaf of each latch whose stop is not complete.
    open_latches: BTreeMap<LatchNumber, u64>,
    /// How the present history of the journal began. `None` if there has been no recovery.
    history_start: Option<HistoryStart>,
}

impl ActuatorState {
    pub(crate) fn new(
        hold: Hold,
        reds: SignedReds,
        attempts: Attempts,
        rng: ChaCha20Rng,
        grounds: BTreeMap<GroundNumber, Ground>,
        known: Option<JournalKnowledge>,
        history_start: Option<HistoryStart>,
    ) -> ActuatorState {
        let mut state = ActuatorState {
            hold,
            reds,
            attempts,
            rng,
            intents: Intents::default(),
            grounds,
            unstored_grounds: Vec::new(),
            latches: LatchNumber(0),
            latched_at: 0,
            watermark: known.map_or(NOTHING_SEEN, |known| known.watermark),
            chain_from: known.map_or(0, |known| known.chain_from),
            open_latches: BTreeMap::new(),
            history_start,
        };
        state.count_latches(known.map(|known| known.latches).unwrap_or_default());
        state
    }

    /// Records that all latches up to `up_to` are proven. If a recovery has skipped the numbers directly after
    /// `up_to`, those numbers count as proven too.
    fn count_latches(&mut self, up_to: LatchNumber) {
        let start = self.history_start.as_ref();
        self.latches = start.map_or(up_to, |it| it.latches_through(up_to));
    }
}

/// State and clients that handlers and drivers share.
pub(crate) struct ActuatorContext<S> {
    pub(crate) store: S,
    pub(crate) scope: Scope,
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
    pub(crate) news: Notify,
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
    pub(crate) fn follow(&self, nodes: Nodes) {
        *self.nodes.write().unwrap_or_else(PoisonError::into_inner) = nodes;
    }

    /// Holds the scopes of all REDs in `segment`, a part of the sentinel's outbox. Returns the last stored RED, which
    /// is the answer to the sentinel.
    pub(crate) async fn red(self: &Arc<Self>, segment: &[Vec<u8>]) -> Result<RedChainPosition, MessageRefused> {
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
        let last_seen = state.hold.seen();
        let is_persist = |effect: &&hold::Effect| matches!(effect, hold::Effect::Persist(_));
        let stored_reds = out.iter().filter(is_persist).count();
        let stored = driver::run_hold(self, &mut state.reds, out).await?;
        self.metrics.count_reds(stored_reds);
        state.update_metrics(&self.metrics);
        self.news.notify_one();
        Ok(stored.unwrap_or(last_seen))
    }

    /// Handles a beat, the sentinel's regular sign of life. Returns the last RED that is stored here,
    /// and the REDs of former sentinels.
    pub(crate) async fn beat(&self, beat: &[u8]) -> Result<(RedChainPosition, Vec<Vec<u8>>), MessageRefused> {
        let envelope = Envelope::from_canonical(beat).map_err(|_| MessageRefused::NotCanonical)?;
        let beat = self.verifier.beat(&envelope)?;
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        state.hold.handle_beat(&beat, self.now());
        self.metrics.count_beat();
        Ok((state.hold.seen(), state.reds.of_former_sentinels(self.verifier.sentinel)))
    }

    /// Stores a test pulse and sends it to the journal, with the actuator's signed confirmation that it has
    /// stored the pulse. This proves that the stop path works.
    pub(crate) async fn prove(self: &Arc<Self>, pulse: &[u8]) -> Result<(), MessageRefused> {
        let envelope = Envelope::from_canonical(pulse).map_err(|_| MessageRefused::NotCanonical)?;
        let pulse_digest = self.verifier.pulse(&envelope)?.digest();
        // The state is not needed here. The lock only orders this write among the other writes to the store.
        let guard = self.state.lock().await?;
        driver::keep_pulse(self, &envelope).await?;
        drop(guard);
        let Ok(confirmation) = Envelope::try_seal(self.scope, &self.key, &PulseHeard { pulse_digest }) else {
            // Signing has failed. The sentinel will repeat the pulse.
            return Ok(());
        };
        let command = RawCommand::ProveStopPath(envelope, confirmation);
        driver::prove(Arc::clone(self), command);
        Ok(())
    }

    /// Returns the signed permit beat that answers a gate's `nonce`. The inner error means that signing has failed.
    pub(crate) async fn permit(&self, nonce: Digest) -> Result<Result<Envelope, CannotSign>, Stopping> {
        let state = self.state.lock().await?;
        let beat = state.hold.permit_beat(nonce, self.now());
        drop(state);
        self.metrics.count_permit();
        Ok(Envelope::try_seal(self.scope, &self.key, &beat))
    }

    /// Keeps the bytes of a frozen intent in memory, under the intent's digest.
    pub(crate) async fn keep_intent(&self, intent: Intent) -> Result<(), Stopping> {
        let mut state = self.state.lock().await?;
        state.intents.keep(intent);
        Ok(())
    }

    /// Applies a proven event to HOLD and to the attempts. Returns `Some(digest)` if the bytes of that frozen
    /// intent are missing. The caller must then fetch them, call `keep_intent`, and pass the same event again.
    pub(crate) async fn handle_event(self: &Arc<Self>, event: &ProvenEvent) -> Result<Option<IntentDigest>, Stopping> {
        if matches!(event.event(), Event::RedLatched(..)) {
            failpoint::reach("actuator.latched");
        }
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let mut hold_effects = Vec::new();
        state.hold.handle_latch(event, &mut hold_effects);
        // If the latch has changed HOLD, keep its RED too, because the RED may not have arrived directly.
        if let Event::RedLatched(_, _, _, red) = event.event()
            && red.key == self.verifier.sentinel
            && !hold_effects.is_empty()
        {
            state.reds.add(red);
        }
        state.hold.handle_reset(event, &mut hold_effects);
        state.hold.handle_root_act(event, &mut hold_effects);
        let mut attempt_effects = Vec::new();
        let missing = state.apply_event(event, &self.verifier, self.now(), &mut attempt_effects);
        self.run(state, hold_effects, attempt_effects).await?;
        Ok(missing)
    }

    /// Tells the attempts which autonomy epoch is in force.
    pub(crate) async fn in_force(self: &Arc<Self>, epoch: AutonomyEpoch) -> Result<(), Stopping> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let ActuatorState { attempts, rng, .. } = state;
        let mut out = Vec::new();
        attempts.handle_in_force(epoch, self.now(), &mut || draw(rng), &mut out);
        self.run(state, Vec::new(), out).await
    }

    /// Passes a node's answer to a command on to the attempts.
    pub(crate) async fn reply(
        self: &Arc<Self>,
        latch: LatchNumber,
        attempt: Digest,
        reply: &Result<Accepted, Refusal>,
    ) -> Result<(), Stopping> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let ActuatorState { attempts, rng, .. } = state;
        let mut out = Vec::new();
        let now = self.now();
        attempts.handle_reply(latch, attempt, reply, now, &mut || draw(rng), &mut out);
        self.run(state, Vec::new(), out).await
    }

    /// Repeats the commands that are due. Returns the time until the next command is due, or `None` if no
    /// stop is in progress.
    pub(crate) async fn repeat_due_commands(self: &Arc<Self>) -> Result<Option<Duration>, Stopping> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let mut out = Vec::new();
        state.attempts.handle_timeout(self.now(), &mut out);
        let due = state.attempts.next_wakeup();
        self.run_without_wakeup(state, Vec::new(), out).await?;
        Ok(due.map(|due| Duration::from_millis(due.saturating_sub(self.now()).max(1))))
    }

    /// Stores the read position `next`, with what the actuator has learned from the leaves before it. If a
    /// latch is open, the stored position does not pass that latch's leaf. So a restart reads the leaves of
    /// every incomplete stop again.
    pub(crate) async fn advance_read_position(&self, next: u64, trust: Option<&Trust>) -> Result<(), Stopping> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let unstored_grounds = std::mem::take(&mut state.unstored_grounds);
        let first_open = state.open_latches.values().min().copied();
        let known = JournalKnowledge {
            next: first_open.unwrap_or(next).min(next),
            watermark: state.watermark,
            latches: state.latches,
            chain_from: state.chain_from,
            history: state.history_start.as_ref().map(|it| it.recovery.history),
        };
        let store = self.store.clone();
        let trust = trust.map(|it| it.kept().clone());
        let keep = move || store::keep_known(&store, &known, &unstored_grounds, trust.as_ref());
        let kept = world::blocking(keep).await;
        driver::durable(self, kept)
    }

    /// The position of the earliest open latch in the journal. `None` if no latch is open, or if the actuator is
    /// exiting.
    pub(crate) async fn first_open_leaf(&self) -> Option<u64> {
        let state = self.state.lock().await.ok()?;
        state.open_latches.values().min().copied()
    }

    /// Returns the highest latch number up to which every latch is proven, and the position of that latch's leaf.
    pub(crate) async fn latches(&self) -> Result<(LatchNumber, u64), Stopping> {
        let state = self.state.lock().await?;
        Ok((state.latches, state.latched_at))
    }

    /// Whether the journal's grounds could narrow HOLD, and whether a stop is in progress.
    pub(crate) async fn pending_work(&self) -> (bool, bool) {
        self.state.lock().await.map_or((false, false), |state| {
            let working = state.attempts.active_stops().next().is_some();
            (state.hold.could_narrow(), working)
        })
    }

    /// Replaces HOLD by the journal's live grounds. Returns `false` if HOLD stays wider than those grounds.
    ///
    /// `size` is the length of the journal that a majority of the nodes has reported. The caller must have
    /// checked that the actuator knows every latch up to there.
    pub(crate) async fn narrow(self: &Arc<Self>, size: u64) -> Result<bool, Stopping> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let live = LiveGrounds { size, watermark: state.watermark, grounds: state.grounds.values().cloned().collect() };
        let mut out = Vec::new();
        let narrowed = state.hold.narrow(&live, self.now(), &mut out);
        match &narrowed {
            Ok(()) => {
                let scopes = state.hold.held().count();
                tracing::info!(size, scopes, "HOLD now matches the journal's live grounds");
            }
            Err(not_narrowed) => tracing::debug!(%not_narrowed, "HOLD cannot be narrowed yet"),
        }
        self.run(state, out, Vec::new()).await?;
        // `Stale` counts as success, because HOLD was already narrowed at this size or a later one.
        Ok(matches!(narrowed, Ok(()) | Err(NotNarrowed::Stale)))
    }

    /// Carries out the effects of HOLD and then those of the attempts, and wakes the task that repeats commands.
    async fn run(
        self: &Arc<Self>,
        state: &mut ActuatorState,
        hold_effects: Vec<hold::Effect>,
        attempt_effects: Vec<attempts::Effect>,
    ) -> Result<(), Stopping> {
        let done = self.run_without_wakeup(state, hold_effects, attempt_effects).await;
        self.rescheduled.notify_one();
        done
    }

    /// Like `run`, but without waking the task that repeats commands. That task uses this function
    /// itself, and would otherwise never pause.
    async fn run_without_wakeup(
        self: &Arc<Self>,
        state: &mut ActuatorState,
        hold_effects: Vec<hold::Effect>,
        attempt_effects: Vec<attempts::Effect>,
    ) -> Result<(), Stopping> {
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
        metrics.set_hold(self.hold.seen().number, self.hold.held().count());
    }

    /// Applies a proven event. Returns the intent whose bytes are needed first, if there is one.
    fn apply_event(
        &mut self,
        event: &ProvenEvent,
        verifier: &RedVerifier,
        now: u64,
        out: &mut Vec<attempts::Effect>,
    ) -> Option<IntentDigest> {
        match event.event() {
            Event::RedLatched(..) => return self.apply_latch(event, verifier, now, out),
            Event::RedChained(number, root) => {
                self.advance_watermark(event.index(), RedChainPosition { number: *number, root: *root });
            }
            Event::SafetyTerminal(latch, _) => {
                self.open_latches.remove(latch);
            }
            Event::GroundsReset(grounds) => self.remove_grounds(grounds),
            Event::RootActed(act, ground, _) => {
                if let Some(ground) = ground {
                    self.add_ground(ground);
                }
                let recovery = act.recovery.as_ref();
                // A new sentinel begins a new chain. After a recovery, the chain continues from the RED that the
                // act names. In both cases, earlier leaves must not move the watermark any more.
                let has_other_chain = recovery.is_some() || act.replaces_sentinel();
                if has_other_chain && event.index() >= self.chain_from {
                    self.watermark = recovery.map_or(NOTHING_SEEN, RedChainPosition::named_by);
                    self.chain_from = event.index().saturating_add(1);
                }
            }
            _ => {}
        }
        let ActuatorState { attempts, rng, .. } = self;
        attempts.handle_event(event, now, &mut || draw(rng), out);
        None
    }

    /// Raises the watermark to `to`, unless the leaf at `position` belongs to an earlier chain.
    fn advance_watermark(&mut self, position: u64, to: RedChainPosition) {
        if position >= self.chain_from && to.number > self.watermark.number {
            self.watermark = to;
        }
    }

    /// Adds a live ground.
    fn add_ground(&mut self, ground: &Ground) {
        let known = self.grounds.insert(ground.number, ground.clone());
        if known.is_none() {
            self.unstored_grounds.push((ground.number, Some(ground.clone())));
        }
    }

    /// Removes the grounds that a reset has ended. This does not change `latches`.
    fn remove_grounds(&mut self, numbers: &[GroundNumber]) {
        for number in numbers {
            if self.grounds.remove(number).is_some() {
                self.unstored_grounds.push((*number, None));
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
        out: &mut Vec<attempts::Effect>,
    ) -> Option<IntentDigest> {
        let Event::RedLatched(receipt, place, ground, envelope) = event.event() else {
            return None;
        };
        let latch = receipt.latch_epoch;
        self.add_ground(ground);
        // Count a latch only if all earlier ones are proven, because a node may have hidden an
        // earlier latch.
        if latch == self.latches.next() {
            self.count_latches(latch);
            self.latched_at = event.index();
        }
        // Mark the latch as open even if this leaf was read before. If the stop is complete, the reader will
        // reach its terminal event again, and that event removes the entry.
        self.open_latches.insert(latch, event.index());
        if *place == ChainPlace::Next {
            let seen =
                RedChainPosition { number: receipt.sentinel_outbox_epoch, root: receipt.sentinel_outbox_root_digest };
            self.advance_watermark(event.index(), seen);
        }
        let red = verifier.latched(envelope).ok();
        let source = red.and_then(|red| self.intents.by_digest.get(&red.source()?));
        let ActuatorState { attempts, rng, .. } = self;
        let mut draw = || draw(rng);
        match attempts.handle_latch(event, verifier, source, now, &mut draw, out) {
            Ok(()) => None,
            Err(LatchRefused::SourceMissing(intent)) => Some(intent),
            Err(refused) => {
                tracing::error!(%latch, %refused, "cannot start the stop of this latch; its scope stays held");
                None
            }
        }
    }
}

/// Generates 32 random bytes.
fn draw(rng: &mut ChaCha20Rng) -> Digest {
    let mut bytes = Digest::ZERO;
    rng.fill_bytes(&mut bytes.0);
    bytes
}
