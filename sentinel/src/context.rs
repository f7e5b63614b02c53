//! Handles every input of the sentinel, for the RPC handlers in `service` and the tasks in `follow`. The judge and the
//! outbox share one lock.
//!
//! ```text
//!   frozen intent ──▶ evaluate ──┐
//!   signed order ───▶ raise ─────┤        ┌─▶ verdict, answer
//!   alarm ──────────▶ alarm ─────┤        │
//!   actuator, nodes ▶ compare ───┼─ lock ─┤
//!   proven event ───▶ apply ─────┤        └─▶ deliveries, after their Persist
//!   time ───────────▶ tick, beat ┘
//! ```
//!
//! The sentinel handles one input at a time, and stores each change before it answers or sends. If
//! the store fails, the state is dropped for good and the process ends.
//!
//! Requests for verdicts, and the decisions that use them, can pile up, and each holds the lock during a disk sync. So
//! they wait in a queue of their own (`lock_low_priority`), and a stop waits for at most one of them.

mod former_reds;
mod monitoring;
mod remembering_parties;

use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use rand_chacha::ChaCha20Rng;
use rand_core::RngCore;
use redlatch_base::failpoint;
use redlatch_base::key_value::Store;
use redlatch_base::world::{self, Monotonic};
use redlatch_cedar::Policies;
use redlatch_link::follow::FollowerTrust;
use redlatch_service::alarm::MustExit;
use redlatch_service::logs::INTENT_ID;
use redlatch_service::stored_state::StoredState;
use redlatch_types::event::{Event, RedArrival};
use redlatch_types::policy::Policy;
use redlatch_types::proven::{EventWithProof, NotProven, ProvenEvent};
use redlatch_types::receipt::{Receipt, ReceiptError};
use redlatch_types::records::{RaiseOrder, RedScope, RedVerdict, SentinelVerdict, VerdictKind};
use redlatch_types::sign::CannotSign;
use redlatch_types::{
    Canonical, Digest, Envelope, LatchNumber, Name, NodeId, OrganismId, OutboxEpoch, PublicKey, Refusal, Signed,
    SigningKey, SubjectId,
};
use redlatch_watch::beats::BeatCounter;
use redlatch_watch::outbox::{
    ActuatorRollback, EntryProgress, OutboxEffect, OutboxPosition, RedRequest, RememberingParty, StoredEntry,
};
use redlatch_watch::rules::{Epochs, RuleFinding};
use redlatch_watch::verdict::{FreezeFacts, NoVerdictReason, VerdictIds};
use redlatch_watch::{ForkAlarms, IntentJudge, Officers, Outbox, OutboxHealth, Pulses, RedsByCause, Signals};
use tokio::sync::{Mutex, Notify};

use crate::alarm::{Alarm, FatalCause};
use crate::delivery::DeliveryClients;
use crate::driver;
use crate::metrics::{RedOrigin, SentinelMetrics};
use crate::policies;
use crate::store::{self, SentinelReadState, StoredDataError};

/// Why there is no verdict.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EvaluateError {
    /// The text is not a receipt, or the receipt does not prove a freeze.
    #[error("the freeze is not proven: {0}")]
    NotProven(#[from] NotProven),
    /// The judge gives no verdict. The caller may ask again.
    #[error(transparent)]
    NoVerdict(#[from] NoVerdictReason),
    /// The sentinel is about to end.
    #[error("the sentinel is stopping")]
    MustExit,
}

/// Why an order, alarm or report is refused. It had no effect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RequestError {
    /// It is invalid, or its signer is not allowed to send it.
    #[error("{}: {why}", refusal.code())]
    Refused {
        /// The refusal code.
        refusal: Refusal,
        /// The reason, for people.
        why: String,
    },
    /// Another stop of everything is in progress. When it is complete, a new request gets a RED of
    /// its own.
    #[error("another stop of everything is in progress; try again when it is complete")]
    OtherStopRunning,
    /// A new sentinel does not know yet which REDs of its predecessor the journal lacks.
    #[error("the new sentinel waits for the journal and the actuator; try again")]
    NotCompared,
    /// The sentinel's token has failed.
    #[error(transparent)]
    CannotSign(#[from] CannotSign),
    /// The sentinel is about to end.
    #[error("the sentinel is stopping")]
    MustExit,
}

impl From<MustExit> for EvaluateError {
    fn from(_: MustExit) -> EvaluateError {
        EvaluateError::MustExit
    }
}

impl RequestError {
    fn refused(refusal: Refusal, why: impl std::fmt::Display) -> RequestError {
        let why = why.to_string();
        RequestError::Refused { refusal, why }
    }
}

/// An intent that the journal is proven to have stored.
struct ProvenFreeze {
    event: ProvenEvent,
    /// When the intent was stored, by the journal's clock.
    frozen_at: u64,
    /// When the nodes signed the proof, by their clocks.
    proven_at: u64,
}

pub(crate) struct ReadProgress {
    pub(crate) read_state: SentinelReadState,
    /// Position of the highest proven latch. 0 if it is unknown.
    pub(crate) last_latch_leaf: u64,
}

/// The outbox as people see it.
pub(crate) struct OutboxView {
    pub(crate) entries: Vec<StoredEntry>,
    pub(crate) last_red: OutboxPosition,
    pub(crate) health: OutboxHealth,
    /// The causes of the REDs in force, each with the number of its RED.
    pub(crate) causes: Vec<(Name, OutboxEpoch)>,
}

struct VerifiedOrder {
    order: Signed<RaiseOrder>,
    officer: SubjectId,
}

/// The RED that an officer's order has raised.
pub(crate) struct OrderedRed {
    pub(crate) number: OutboxEpoch,
    /// `None` if the outbox has deleted the entry already.
    pub(crate) entry: Option<Envelope>,
}

/// A signed beat, with the last RED that it names.
pub(crate) struct CachedBeat {
    last_red: OutboxPosition,
    beat: Envelope,
}

/// The state of a sentinel.
pub(crate) struct SentinelState {
    pub(crate) judge: IntentJudge,
    pub(crate) outbox: Outbox,
    pub(crate) beats: BeatCounter,
    /// The last beat for verifiers. It is reused until the next RED.
    pub(crate) verifiers_beat: Option<CachedBeat>,
    pub(crate) rng: ChaCha20Rng,
    /// How far the journal was read, and which latches and REDs it is proven to have.
    pub(crate) read_state: SentinelReadState,
    /// Position of the highest proven latch. 0 if it is unknown.
    pub(crate) last_latch_leaf: u64,
    /// The highest proven state time.
    pub(crate) state_time: u64,
    /// The roster, constitution and epochs in force, and the policy that receipts must meet.
    pub(crate) trust: FollowerTrust,
    /// The alarms about contradicting tree heads that the sentinel has answered with a RED.
    pub(crate) alarms: ForkAlarms,
    /// The test pulses, which show whether a RED would get through.
    pub(crate) pulses: Pulses,
    /// The measured values that are watched.
    pub(crate) signals: Signals,
    /// The REDs that no intent has triggered, by cause.
    pub(crate) causes: RedsByCause,
    /// When a reset last got a GREEN. A signal that triggers later gets a new RED after that reset.
    pub(crate) reset_green_at: u64,
    /// Number of leaves that the journal is proven to have.
    pub(crate) proven_leaves: u64,
}

/// State and clients that handlers and tasks share.
pub(crate) struct SentinelContext<S> {
    pub(crate) store: S,
    pub(crate) organism: OrganismId,
    pub(crate) key: SigningKey,
    pub(crate) policies: Option<Arc<Policies>>,
    pub(crate) delivery_clients: DeliveryClients,
    pub(crate) metrics: SentinelMetrics,
    pub(crate) alarm: Alarm,
    pub(crate) started_at: Monotonic,
    pub(crate) state: StoredState<SentinelState, FatalCause>,
    /// The subjects that may order a stop. They have a lock of their own, so that the check of an
    /// order does not wait until a change of the state is stored.
    pub(crate) officers: RwLock<Officers>,
    /// Held while an order is carried out. Two copies of one order must not raise two REDs.
    pub(crate) order_lock: Mutex<()>,
    /// Notified when the next due time may have changed.
    pub(crate) rescheduled: Notify,
    /// Notified when the journal may have new leaves.
    pub(crate) journal_changed: Notify,
}

impl SentinelState {
    pub(crate) fn random_digest(&mut self) -> Digest {
        let mut bytes = Digest::ZERO;
        self.rng.fill_bytes(&mut bytes.0);
        bytes
    }

    fn ordered_red(&self, number: OutboxEpoch) -> OrderedRed {
        let found = self.outbox.entries().find(|(it, _)| *it == number);
        OrderedRed { number, entry: found.map(|(_, entry)| entry.envelope.clone()) }
    }

    /// The proven epochs in force.
    fn epochs(&self) -> Epochs {
        Epochs {
            constitution: self.trust.in_force().constitution.constitution_epoch,
            autonomy: self.trust.in_force().autonomy_epoch,
        }
    }
}

impl<S: Store> SentinelContext<S> {
    /// Milliseconds since this process started, by its monotonic clock.
    pub(crate) fn now(&self) -> u64 {
        u64::try_from(self.started_at.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Runs the closure with the locked state and the present time, and carries out the outbox effects that it adds.
    async fn update<R>(
        self: &Arc<Self>,
        update: impl FnOnce(&mut SentinelState, u64, &mut Vec<OutboxEffect>) -> R,
    ) -> Result<R, MustExit> {
        let result = self.run_without_wakeup(update).await?;
        self.rescheduled.notify_one();
        Ok(result)
    }

    /// Like `update`, but without waking the task that repeats deliveries. That task uses this
    /// function itself, and would otherwise never pause.
    async fn run_without_wakeup<R>(
        self: &Arc<Self>,
        update: impl FnOnce(&mut SentinelState, u64, &mut Vec<OutboxEffect>) -> R,
    ) -> Result<R, MustExit> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let mut out = Vec::new();
        let result = update(state, self.now(), &mut out);
        driver::run_outbox(self, state.outbox.acknowledged(), out).await?;
        Ok(result)
    }

    /// The roster, constitution and epochs in force, and the policy that receipts must meet.
    pub(crate) async fn trust(&self) -> Result<FollowerTrust, MustExit> {
        let guard = self.state.lock().await?;
        Ok(guard.trust.clone())
    }

    /// The policy that receipts must meet now.
    async fn policy(&self) -> Result<Policy, MustExit> {
        let guard = self.state.lock_low_priority().await?;
        Ok(guard.trust.policy().clone())
    }

    /// Judges the intent of a freeze receipt. Returns the signed verdict.
    pub(crate) async fn evaluate(self: &Arc<Self>, text: &str) -> Result<Envelope, EvaluateError> {
        let policy = self.policy().await?;
        let freeze = verify_freeze(text, &policy)?;
        let policy_finding = self.policy_finding(freeze.event.event()).await;
        let mut guard = self.state.lock_low_priority().await?;
        let state = &mut *guard;
        state.state_time = state.state_time.max(freeze.frozen_at);
        let ids = VerdictIds { verdict_id: state.random_digest(), nonce: state.random_digest() };
        let now = self.now();
        let mut other_findings = match freeze.event.event() {
            Event::Frozen { intent, .. } => state.missing_readings(intent, now),
            _ => Vec::new(),
        };
        other_findings.extend(policy_finding);
        let facts = FreezeFacts {
            freeze: &freeze.event,
            proven_at: freeze.proven_at,
            state_time: state.state_time,
            epochs: state.epochs(),
            may_lack_reset: state.read_state.next < state.trust.in_force().epoch_next,
            // The verifiers check evidence. The sentinel fetches none and holds none.
            evidence_held: &Default::default(),
            other_findings: &other_findings,
            signal_triggers: &state.signals.active_triggers(now),
        };
        let mut out = Vec::new();
        let outbox_status = state.outbox.outbox_status();
        let findings = state.judge.handle_intent(&facts, outbox_status, ids, &mut out);
        let answer = driver::run_judge(self, state, out).await;
        // The findings alone do not show a GREEN, because the judge also answers from its memory.
        if monitoring::is_reset(freeze.event.event()) && verdict(&answer) == Some(VerdictKind::Green) {
            state.reset_green_at = now;
        }
        if let Event::Frozen { digest: intent, .. } = freeze.event.event() {
            for finding in &findings {
                let rule = &finding.rule;
                let outcome = finding.outcome;
                tracing::debug!({ INTENT_ID } = %intent, %rule, ?outcome, text = %finding.text);
            }
            tracing::info!({ INTENT_ID } = %intent, said = describe_answer(&answer), "judged");
        }
        self.rescheduled.notify_one();
        answer?.map_err(EvaluateError::NoVerdict)
    }

    /// What the Cedar policies say about a frozen intent. `None` if no policies are configured.
    async fn policy_finding(&self, event: &Event) -> Option<RuleFinding> {
        let policies = Arc::clone(self.policies.as_ref()?);
        let Event::Frozen { digest, frozen_at, intent, .. } = event else {
            return None;
        };
        let digest = *digest;
        let frozen_at = *frozen_at;
        let intent = intent.clone();
        // Policies may take long, so they run without the lock, and other intents are judged meanwhile.
        let judge = move || policies::judge(&policies, digest, &intent, frozen_at);
        Some(world::blocking(judge).await)
    }

    /// Raises and stores the RED for an officer's signed order. A repeated order returns the same RED.
    pub(crate) async fn raise(self: &Arc<Self>, order: &[u8]) -> Result<OrderedRed, RequestError> {
        let VerifiedOrder { order, officer } = self.verify_order(order)?;
        let id = order.record().order_id;
        let _order_guard = self.order_lock.lock().await;
        if let Some(number) = self.red_for_order(id).await? {
            let state = self.state.lock().await?;
            return Ok(state.ordered_red(number));
        }
        failpoint::reach("sentinel.ordered");
        let raised = self.update(|state, now, out| {
            // State time stands still while the nodes are down, so an order is dated by the clock.
            let request = red_request(order.record(), &officer, world::now_unix_ms());
            let number = state.outbox.handle_order(&request, now, out);
            state.ordered_red(number)
        });
        let red = raised.await?;
        let number = red.number;
        self.metrics.count_red(RedOrigin::Order);
        tracing::warn!(outbox_epoch = %number, %officer, reason = %order.record().reason, "RED raised by a signed order");
        failpoint::reach("sentinel.chained");
        let store = self.store.clone();
        let written = world::blocking(move || store::save_order(&store, &id, number)).await;
        written.map_err(|error| self.fatal(&error))?;
        self.journal_changed.notify_one();
        Ok(red)
    }

    /// Checks an order. The signer must be an enrolled operator or person of this
    /// organism. Agents can connect too, so their orders are refused before the slow check of the signature.
    fn verify_order(&self, order: &[u8]) -> Result<VerifiedOrder, RequestError> {
        let refused = |refusal, why: &str| RequestError::refused(refusal, why);
        let envelope = Envelope::from_canonical(order)
            .map_err(|_| refused(Refusal::NotCanonical, "the order is not a canonical envelope"))?;
        if envelope.scope.organism_id != self.organism {
            return Err(refused(Refusal::WrongOrganism, "the order is for another organism"));
        }
        let Some(officer) = self.officers().officer_with_key(&envelope.key).cloned() else {
            let why = "the signer is not an enrolled operator or person";
            return Err(refused(Refusal::Unauthorized, why));
        };
        let signed = envelope
            .open::<RaiseOrder>()
            .map_err(|_| refused(Refusal::BadSignature, "the signature of the order is invalid"))?;
        if signed.record().reason.as_str().trim().is_empty() {
            return Err(refused(Refusal::NotCanonical, "the order gives no reason"));
        }
        Ok(VerifiedOrder { order: signed, officer })
    }

    /// The RED that this order has caused. `None` if the order is new.
    async fn red_for_order(&self, id: Digest) -> Result<Option<OutboxEpoch>, RequestError> {
        let store = self.store.clone();
        let red = world::blocking(move || store::red_for_order(&store, &id)).await;
        red.map_err(|error| self.fatal(&error))
    }

    /// The subjects that may order a stop. Never hold this lock across an await.
    pub(crate) fn officers(&self) -> RwLockReadGuard<'_, Officers> {
        self.officers.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a subject of this name is proven to be revoked.
    pub(crate) fn is_revoked(&self, name: &str) -> bool {
        name.parse().is_ok_and(|it| self.officers().is_revoked(&it))
    }

    fn fatal(&self, error: &StoredDataError) -> RequestError {
        driver::fatal(&self.alarm, error).into()
    }

    /// The outbox, for people.
    pub(crate) async fn outbox_view(&self) -> Result<OutboxView, MustExit> {
        let guard = self.state.lock().await?;
        let SentinelState { outbox, causes, .. } = &*guard;
        let entries = outbox.entries().map(|(_, entry)| entry.clone());
        let causes = causes.in_force(outbox.outbox_status());
        Ok(OutboxView {
            entries: entries.collect(),
            last_red: outbox.last_red(),
            health: outbox.health(),
            causes: causes.map(|(cause, red)| (cause.clone(), red)).collect(),
        })
    }

    /// Updates the metrics of the outbox. Returns a reason if the signing key or the outbox allows no GREEN.
    pub(crate) async fn update_metrics(&self) -> Result<Option<String>, MustExit> {
        let guard = self.state.lock().await?;
        let outbox = &guard.outbox;
        let entries = outbox.entries();
        let open = entries.filter(|(_, entry)| entry.progress != EntryProgress::Closed);
        let open: Vec<OutboxEpoch> = open.map(|(number, _)| number).collect();
        self.metrics.update_metrics(outbox.last_red().number, &open);
        Ok(self.key.fault().map(|it| it.0).or_else(|| remembering_parties::unhealthy_reason(outbox)))
    }

    /// Handles an answer of the actuator. `acknowledged` is its last acknowledged RED when the request was sent.
    /// Returns the actuator's first loss of REDs since this process started, if there was one.
    pub(crate) async fn handle_actuator_answer(
        self: &Arc<Self>,
        acknowledged: OutboxEpoch,
        remembered: OutboxPosition,
    ) -> Result<Option<ActuatorRollback>, MustExit> {
        let update = self.update(|state, now, out| {
            let earlier_loss = state.outbox.actuator_rollback();
            state.outbox.handle_answer(acknowledged, remembered, now, out);
            let actuator_rollback = state.outbox.actuator_rollback();
            if let (None, Some(new_loss)) = (earlier_loss, actuator_rollback) {
                tracing::error!("{new_loss}");
            }
            actuator_rollback
        });
        update.await
    }

    /// Compares the outbox with the last RED that the journal or the counter remembers.
    pub(crate) async fn compare_remembered(
        self: &Arc<Self>,
        party: RememberingParty,
        remembered: OutboxPosition,
    ) -> Result<(), MustExit> {
        let update = self.update(|state, now, out| {
            state.outbox.handle_remembered(party, remembered, now, out);
        });
        update.await
    }

    /// Applies a proven event of the journal. Decisions, changed subjects and test pulses have handlers of their own.
    /// All other events go to the outbox.
    pub(crate) async fn handle_event(self: &Arc<Self>, event: &ProvenEvent) -> Result<(), MustExit> {
        {
            let mut state = self.state.lock().await?;
            let leaves = event.index().saturating_add(1);
            state.proven_leaves = state.proven_leaves.max(leaves);
        }
        match event.event() {
            Event::Authorized { .. } => return self.handle_decisions(&[event]).await,
            Event::SubjectChanged { .. } => return self.handle_subject_changed(event).await,
            Event::StopPathProven { .. } => return self.handle_pulse_proven(event).await,
            // The journal has this RED of a former sentinel, so this sentinel need not raise it again.
            Event::RedLatched { receipt, envelope: red, .. } if red.key != self.key.public_key() => {
                self.skip_former_red(receipt.sentinel_outbox_root_digest, event.index()).await?;
            }
            Event::RedLatched { .. } => failpoint::reach("sentinel.latched"),
            Event::SafetyTerminal { .. } => failpoint::reach("sentinel.terminal"),
            _ => {}
        }
        let update = self.update(|state, now, out| {
            if update_read_state(&mut state.read_state, event, self.key.public_key()) {
                state.last_latch_leaf = event.index();
            }
            state.outbox.handle_event(event, now, out);
        });
        update.await?;
        match event.event() {
            Event::StopsReset { .. } => self.handle_reset().await,
            _ => Ok(()),
        }
    }

    /// Raises a RED again for each rule or signal whose cause is still present after a reset. If
    /// the process dies before that is stored, the next process reads the reset again.
    async fn handle_reset(self: &Arc<Self>) -> Result<(), MustExit> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let mut out = Vec::new();
        let epochs = state.epochs();
        let outbox_status = state.outbox.outbox_status();
        state.judge.handle_reset(epochs, outbox_status, &mut out);
        let mut run = driver::run_judge(self, state, out).await.map(drop);
        if run.is_ok() {
            run = self.raise_again_after_reset(state).await;
        }
        self.rescheduled.notify_one();
        run
    }

    /// Stores a changed subject before the position in the journal advances.
    async fn handle_subject_changed(&self, event: &ProvenEvent) -> Result<(), MustExit> {
        let changed = {
            let mut officers = self.officers.write().unwrap_or_else(PoisonError::into_inner);
            officers.handle_event(event)
        };
        let Some(officer) = changed else {
            return Ok(());
        };
        let store = self.store.clone();
        let written = world::blocking(move || store::save_officers(&store, &[officer])).await;
        driver::exit_on_store_error(self, written)
    }

    /// Records with one sync that each proven decision (an [`Event::Authorized`]) has used its GREEN.
    pub(crate) async fn handle_decisions(self: &Arc<Self>, decisions: &[&ProvenEvent]) -> Result<(), MustExit> {
        let mut guard = self.state.lock_low_priority().await?;
        let state = &mut *guard;
        let mut out = Vec::new();
        for event in decisions {
            let leaves = event.index().saturating_add(1);
            state.proven_leaves = state.proven_leaves.max(leaves);
            state.judge.handle_used(event, &mut out);
        }
        let run = driver::run_judge(self, state, out).await;
        run.map(drop)
    }

    /// Switches to a new trust, and sends REDs to the nodes of its roster from now on. Returns `true` if an act of the
    /// root has raised the organism's epoch. The process must then restart before it signs anything. An act that only
    /// adds builds or repositories does not raise the epoch.
    pub(crate) async fn set_trust(self: &Arc<Self>, trust: &FollowerTrust) -> Result<bool, MustExit> {
        let roster = &trust.in_force().roster;
        self.delivery_clients.set_roster(roster);
        let nodes: Vec<NodeId> = roster.nodes.iter().map(|it| it.node_id).collect();
        let verifiers = roster.verifiers.iter().map(|it| it.verifier_id.clone());
        let update = self.update(|state, now, out| {
            let previous = state.trust.in_force();
            let root_has_acted = previous.scope != trust.scope();
            if previous.roster.roster_epoch != roster.roster_epoch {
                let verifiers = verifiers.collect();
                state.outbox.handle_roster(&nodes, verifiers, now, out);
            }
            state.judge.set_repositories(trust.in_force().repositories.keys());
            state.trust = trust.clone();
            root_has_acted
        });
        update.await
    }

    /// Records the state time that a majority of nodes has reached.
    pub(crate) async fn advance_state_time(self: &Arc<Self>, state_time: u64) -> Result<(), MustExit> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        state.state_time = state.state_time.max(state_time);
        let mut out = Vec::new();
        state.judge.handle_state_time(state_time, &mut out);
        let run = driver::run_judge(self, state, out).await;
        run.map(drop)
    }

    /// Records that all leaves before `next` were read, and stores this if `must_save` is set. Returns the new state.
    /// The lock is released before the write, so that a RED need not wait for it. That is safe, because only the task
    /// that reads the journal calls this.
    pub(crate) async fn advance_read_position(
        &self,
        next: u64,
        must_save: bool,
    ) -> Result<SentinelReadState, MustExit> {
        let (read_state, trust) = {
            let mut guard = self.state.lock().await?;
            let state = &mut *guard;
            state.read_state.next = next;
            (state.read_state, must_save.then(|| state.trust.stored().clone()))
        };
        if let Some(trust) = trust {
            let store = self.store.clone();
            let write = world::blocking(move || store::save_read_state(&store, &read_state, Some(&trust)));
            driver::exit_on_store_error(self, write.await)?;
        }
        Ok(read_state)
    }

    pub(crate) async fn read_progress(&self) -> Result<ReadProgress, MustExit> {
        let state = self.state.lock().await?;
        Ok(ReadProgress { read_state: state.read_state, last_latch_leaf: state.last_latch_leaf })
    }

    /// Repeats the deliveries that are due. Returns the time until the next one, or `None` if none is pending.
    pub(crate) async fn repeat_due_deliveries(self: &Arc<Self>) -> Result<Option<Duration>, MustExit> {
        let due = self.run_without_wakeup(|state, now, out| {
            state.outbox.handle_timeout(now, out);
            let due = state.outbox.next_wakeup();
            due.map(|due| Duration::from_millis(due.saturating_sub(now).max(1)))
        });
        due.await
    }

    /// The last RED that the actuator has acknowledged. Read it before a request is sent to the
    /// actuator.
    pub(crate) async fn acknowledged(&self) -> Result<OutboxEpoch, MustExit> {
        let guard = self.state.lock().await?;
        Ok(guard.outbox.acknowledged())
    }

    pub(crate) async fn random_digest(&self) -> Result<Digest, MustExit> {
        let mut guard = self.state.lock().await?;
        Ok(guard.random_digest())
    }

    /// Whether an entry of the outbox waits for the journal.
    pub(crate) async fn waits_for_journal(&self) -> bool {
        let state = self.state.lock().await;
        state.is_ok_and(|state| state.outbox.entries().next().is_some())
    }
}

/// Updates `read_state` with a proven event. Reading an old leaf again changes nothing. Returns whether the event was
/// the next latch.
fn update_read_state(read_state: &mut SentinelReadState, event: &ProvenEvent, own_key: PublicKey) -> bool {
    let position = event.index();
    // Leaves before `chain_start_leaf` are about the REDs of a former sentinel, or of an earlier history.
    let in_chain = position >= read_state.chain_start_leaf;
    let mut advance = |number, hash| {
        if in_chain && number > read_state.last_latched_red.number {
            read_state.last_latched_red = OutboxPosition { number, hash };
        }
    };
    match event.event() {
        Event::RedLatched { receipt, arrival: chain_place, envelope, .. } => {
            if *chain_place == RedArrival::Next && envelope.key == own_key {
                let hash = receipt.sentinel_outbox_root_digest;
                advance(receipt.sentinel_outbox_epoch, hash);
            }
            // Count a latch only if all earlier ones are proven, because a node may have hidden an earlier latch.
            if receipt.latch_epoch == read_state.last_proven_latch.next() {
                read_state.last_proven_latch = receipt.latch_epoch;
                return true;
            }
        }
        Event::RedChained { outbox_epoch: number, outbox_root: hash } => advance(*number, *hash),
        Event::RootActed { act, .. } if in_chain => {
            let recovery = act.recovery.as_ref();
            if recovery.is_some() || act.replaces_sentinel() {
                read_state.last_latched_red = recovery.map_or(OutboxPosition::ZERO, OutboxPosition::named_by);
                read_state.chain_start_leaf = position.saturating_add(1);
            }
        }
        _ => {}
    }
    false
}

pub(crate) const NOTHING_READ: SentinelReadState = SentinelReadState {
    next: 0,
    last_proven_latch: LatchNumber(0),
    last_latched_red: OutboxPosition::ZERO,
    chain_start_leaf: 0,
    history: None,
};

/// The request to the outbox that follows from an order.
fn red_request(order: &RaiseOrder, officer: &SubjectId, issued_at: u64) -> RedRequest {
    let mut verbs = order.verbs.clone();
    verbs.sort();
    verbs.dedup();
    RedRequest {
        verdict_id: RedVerdict::id_of_order(&order.order_id, officer),
        scope: order.scope.clone(),
        verbs,
        rollback_plan: order.rollback_candidate_plan_digest,
        source: match order.scope {
            RedScope::Intent(intent) => Some(intent),
            _ => None,
        },
        proposer: None,
        reason: order.reason.clone(),
        issued_at,
    }
}

/// Checks the receipt of a freeze.
fn verify_freeze(text: &str, policy: &Policy) -> Result<ProvenFreeze, NotProven> {
    let receipt = Receipt::parse(text.as_bytes()).map_err(ReceiptError::from)?;
    let EventWithProof { event, verified } = ProvenEvent::with_proof(&receipt, policy)?;
    let frozen_at = match event.event() {
        Event::Frozen { frozen_at, .. } => *frozen_at,
        // The judge refuses an event that is not a freeze.
        _ => 0,
    };
    // The receipt's time is in whole seconds, so it can seem earlier than the freeze. But no proof is older than that.
    let proven_at = verified.time_s.saturating_mul(1_000).max(frozen_at);
    Ok(ProvenFreeze { event, frozen_at, proven_at })
}

/// The verdict in an answer. This sentinel has just signed it, so the signature needs no check.
fn verdict(answer: &Result<Result<Envelope, NoVerdictReason>, MustExit>) -> Option<VerdictKind> {
    let Ok(Ok(envelope)) = answer else { return None };
    Some(SentinelVerdict::from_canonical(&envelope.body.0).ok()?.verdict)
}

/// The answer about an intent, for the log.
fn describe_answer(answer: &Result<Result<Envelope, NoVerdictReason>, MustExit>) -> String {
    match answer {
        Ok(Ok(_)) => verdict(answer).map_or_else(|| "unreadable".to_owned(), |it| it.to_string()),
        Ok(Err(why)) => format!("no verdict: {why}"),
        Err(_) => "no verdict: stopping".to_owned(),
    }
}
