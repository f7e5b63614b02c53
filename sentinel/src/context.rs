//! Handles every input of the sentinel, for the RPC handlers in `service` and the tasks in `follow`. The *judge*, which
//! gives verdicts, and the outbox share one lock. A *freeze* is the journal's leaf that stores an intent.
//!
//! ```text
//!   freeze receipt ─▶ evaluate ──┐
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
//! they wait in a queue of their own (`lock_in_turn`), and a stop waits for at most one of them.

mod former_reds;
mod memories;
mod monitoring;

use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use rand_chacha::ChaCha20Rng;
use rand_core::RngCore;
use redlatch_base::failpoint;
use redlatch_base::key_value::Store;
use redlatch_base::world::{self, Monotonic};
use redlatch_cedar::Policies;
use redlatch_link::follow::Trust;
use redlatch_service::alarm::Stopping;
use redlatch_service::logs::INTENT_ID;
use redlatch_service::stored_state::StoredState;
use redlatch_types::event::{ChainPlace, Event};
use redlatch_types::policy::Policy;
use redlatch_types::proven::{NotProven, ProvenEvent};
use redlatch_types::receipt::{Receipt, ReceiptError};
use redlatch_types::records::{RaiseOrder, RedScope, RedVerdict, SentinelVerdict, Verdict};
use redlatch_types::sign::CannotSign;
use redlatch_types::{
    Canonical, Digest, Envelope, LatchNumber, Name, NodeId, OrganismId, OutboxEpoch, PublicKey, Refusal, Signed,
    SigningKey, SubjectId,
};
use redlatch_watch::beats::BeatCounter;
use redlatch_watch::outbox::{Effect, Forgotten, Head, Memory, Progress, RedRequest};
use redlatch_watch::rules::{Epochs, Finding};
use redlatch_watch::verdict::{FreezeFacts, Silence, VerdictIds};
use redlatch_watch::{Alarms, Causes, Health, Judge, Officers, Outbox, Pulses, Signals};
use tokio::sync::{Mutex, Notify};

use crate::alarm::{Alarm, FatalCause};
use crate::delivery::DeliveryClients;
use crate::driver;
use crate::metrics::{Cause, SentinelMetrics};
use crate::policies;
use crate::store::{self, JournalKnowledge, StoredDataError};

/// Why there is no verdict.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NoVerdict {
    /// The text is not a receipt, or the receipt does not prove a freeze.
    #[error("the freeze is not proven: {0}")]
    NotProven(#[from] NotProven),
    /// The judge gives no verdict. The caller may ask again.
    #[error(transparent)]
    Silent(#[from] Silence),
    /// The sentinel is about to end.
    #[error("the sentinel is stopping")]
    Stopping,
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
    Stopping,
}

impl From<Stopping> for NoVerdict {
    fn from(_: Stopping) -> NoVerdict {
        NoVerdict::Stopping
    }
}

impl RequestError {
    fn refused(refusal: Refusal, why: impl std::fmt::Display) -> RequestError {
        let why = why.to_string();
        RequestError::Refused { refusal, why }
    }
}

/// A proven freeze.
struct Freeze {
    event: ProvenEvent,
    /// State time of the freeze. State time is the journal's clock.
    frozen_at: u64,
    /// When the nodes signed the proof, by their clocks.
    proven_at: u64,
}

/// The outbox as people see it.
pub(crate) struct OutboxView {
    /// The stored entries with their progress.
    pub(crate) entries: Vec<(Envelope, Progress)>,
    pub(crate) head: Head,
    pub(crate) health: Health,
    /// The causes of standing REDs, each with the number of its RED.
    pub(crate) causes: Vec<(Name, OutboxEpoch)>,
}

/// The state of a sentinel.
pub(crate) struct SentinelState {
    pub(crate) judge: Judge,
    pub(crate) outbox: Outbox,
    pub(crate) beats: BeatCounter,
    /// The last signed beat for verifiers, with the outbox head that it names. It is reused until the head changes.
    pub(crate) verifiers_beat: Option<(Head, Envelope)>,
    pub(crate) rng: ChaCha20Rng,
    /// How far the journal was read, and which latches and REDs it is proven to have.
    pub(crate) known: JournalKnowledge,
    /// Position of the highest proven latch. 0 if it is unknown.
    pub(crate) latched_at: u64,
    /// The highest proven state time.
    pub(crate) state_time: u64,
    /// The roster, constitution and epochs in force, and the policy that receipts must meet.
    pub(crate) trust: Trust,
    /// The alarms about contradicting journal heads that the sentinel has answered with a RED.
    pub(crate) alarms: Alarms,
    /// The test pulses, which show whether a RED would get through.
    pub(crate) pulses: Pulses,
    /// The measured values that are watched.
    pub(crate) signals: Signals,
    /// The REDs that no intent has triggered, by cause.
    pub(crate) causes: Causes,
    /// When a reset last got a GREEN. A signal that trips later gets a new RED after that reset.
    pub(crate) cleared_at: u64,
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
    pub(crate) current_order: Mutex<()>,
    /// Notified when the next due time may have changed.
    pub(crate) rescheduled: Notify,
    /// Notified when the journal may have new leaves.
    pub(crate) news: Notify,
}

impl SentinelState {
    /// Generates 32 random bytes.
    pub(crate) fn draw(&mut self) -> Digest {
        let mut bytes = Digest::ZERO;
        self.rng.fill_bytes(&mut bytes.0);
        bytes
    }

    /// The stored RED with this number.
    fn red(&self, number: OutboxEpoch) -> Option<Envelope> {
        let mut entries = self.outbox.entries();
        let found = entries.find(|(it, _)| *it == number);
        found.map(|(_, entry)| entry.envelope.clone())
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
        update: impl FnOnce(&mut SentinelState, u64, &mut Vec<Effect>) -> R,
    ) -> Result<R, Stopping> {
        let result = self.run_without_wakeup(update).await?;
        self.rescheduled.notify_one();
        Ok(result)
    }

    /// Like `update`, but without waking the task that repeats deliveries. That task uses this
    /// function itself, and would otherwise never pause.
    async fn run_without_wakeup<R>(
        self: &Arc<Self>,
        update: impl FnOnce(&mut SentinelState, u64, &mut Vec<Effect>) -> R,
    ) -> Result<R, Stopping> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let mut out = Vec::new();
        let result = update(state, self.now(), &mut out);
        driver::run_outbox(self, state.outbox.stored(), out).await?;
        Ok(result)
    }

    /// The roster, constitution and epochs in force, and the policy that receipts must meet.
    pub(crate) async fn trust(&self) -> Result<Trust, Stopping> {
        let guard = self.state.lock().await?;
        Ok(guard.trust.clone())
    }

    /// The policy that receipts must meet now.
    async fn policy(&self) -> Result<Policy, Stopping> {
        let guard = self.state.lock_in_turn().await?;
        Ok(guard.trust.policy().clone())
    }

    /// Judges the intent of a freeze receipt. Returns the signed verdict.
    pub(crate) async fn evaluate(self: &Arc<Self>, text: &str) -> Result<Envelope, NoVerdict> {
        let policy = self.policy().await?;
        let freeze = verify_freeze(text, &policy)?;
        let policy_finding = self.policy_finding(freeze.event.event()).await;
        let mut guard = self.state.lock_in_turn().await?;
        let state = &mut *guard;
        state.state_time = state.state_time.max(freeze.frozen_at);
        let fresh = VerdictIds { verdict_id: state.draw(), nonce: state.draw() };
        let now = self.now();
        let mut other_findings = match freeze.event.event() {
            Event::Frozen(_, _, intent, _) => state.missing_readings(intent, now),
            _ => Vec::new(),
        };
        other_findings.extend(policy_finding);
        let facts = FreezeFacts {
            freeze: &freeze.event,
            proven_at: freeze.proven_at,
            state_time: state.state_time,
            epochs: state.epochs(),
            may_lack_reset: state.known.next < state.trust.in_force().epoch_next,
            // The verifiers check evidence. The sentinel fetches none and holds none.
            evidence_held: &Default::default(),
            other_findings: &other_findings,
            tripping: &state.signals.tripping(now),
        };
        let mut out = Vec::new();
        let outbox_status = state.outbox.outbox_status();
        let findings = state.judge.handle_intent(&facts, outbox_status, fresh, &mut out);
        let answer = driver::run_judge(self, state, out).await;
        // The findings alone do not show a GREEN, because the judge also answers from its memory.
        if monitoring::is_reset(freeze.event.event()) && verdict(&answer) == Some(Verdict::Green) {
            state.cleared_at = now;
        }
        if let Event::Frozen(intent, ..) = freeze.event.event() {
            for finding in &findings {
                let rule = &finding.rule;
                let outcome = finding.outcome;
                tracing::debug!({ INTENT_ID } = %intent, %rule, ?outcome, text = %finding.text);
            }
            tracing::info!({ INTENT_ID } = %intent, said = verdict_word(&answer), "judged");
        }
        self.rescheduled.notify_one();
        answer?.map_err(NoVerdict::Silent)
    }

    /// What the Cedar policies say about a frozen intent. `None` if no policies are configured.
    async fn policy_finding(&self, event: &Event) -> Option<Finding> {
        let policies = Arc::clone(self.policies.as_ref()?);
        let Event::Frozen(digest, frozen_at, intent, _) = event else {
            return None;
        };
        let digest = *digest;
        let frozen_at = *frozen_at;
        let intent = intent.clone();
        // Policies may take long, so they run without the lock, and other intents are judged meanwhile.
        let judge = move || policies::judge(&policies, digest, &intent, frozen_at);
        Some(world::blocking(judge).await)
    }

    /// Raises and stores the RED for an officer's signed order. Returns the RED's number, and its entry unless the
    /// outbox has deleted that entry already. A repeated order returns the same RED.
    pub(crate) async fn raise(self: &Arc<Self>, order: &[u8]) -> Result<(OutboxEpoch, Option<Envelope>), RequestError> {
        let (order, officer) = self.verify_order(order)?;
        let id = order.record().order_id;
        let _current = self.current_order.lock().await;
        if let Some(number) = self.red_for_order(id).await? {
            let state = self.state.lock().await?;
            return Ok((number, state.red(number)));
        }
        failpoint::reach("sentinel.ordered");
        let raised = self.update(|state, now, out| {
            // State time stands still while the nodes are down, so an order is dated by the clock.
            let request = red_request(order.record(), &officer, world::now_unix_ms());
            let number = state.outbox.handle_order(&request, now, out);
            (number, state.red(number))
        });
        let (number, red) = raised.await?;
        self.metrics.raised(Cause::Order);
        tracing::warn!(outbox_epoch = %number, %officer, reason = %order.record().reason, "RED raised by a signed order");
        failpoint::reach("sentinel.chained");
        let store = self.store.clone();
        let written = world::blocking(move || store::keep_order(&store, &id, number)).await;
        written.map_err(|error| self.fatal(&error))?;
        self.news.notify_one();
        Ok((number, red))
    }

    /// Checks an order, and returns it with its signer. The signer must be an enrolled operator or person of this
    /// organism. Agents can connect too, so their orders are refused before the slow check of the signature.
    fn verify_order(&self, order: &[u8]) -> Result<(Signed<RaiseOrder>, SubjectId), RequestError> {
        let refused = |refusal, why: &str| RequestError::refused(refusal, why);
        let envelope = Envelope::from_canonical(order)
            .map_err(|_| refused(Refusal::NotCanonical, "the order is not a canonical envelope"))?;
        if envelope.scope.organism_id != self.organism {
            return Err(refused(Refusal::WrongOrganism, "the order is for another organism"));
        }
        let Some(officer) = self.officers().name_of(&envelope.key).cloned() else {
            let why = "the signer is not an enrolled operator or person";
            return Err(refused(Refusal::Unauthorized, why));
        };
        let signed = envelope
            .open::<RaiseOrder>()
            .map_err(|_| refused(Refusal::BadSignature, "the signature of the order is invalid"))?;
        if signed.record().reason.as_str().trim().is_empty() {
            return Err(refused(Refusal::NotCanonical, "the order gives no reason"));
        }
        Ok((signed, officer))
    }

    /// The RED that this order has caused. `None` if the order is new.
    async fn red_for_order(&self, id: Digest) -> Result<Option<OutboxEpoch>, RequestError> {
        let store = self.store.clone();
        let known = world::blocking(move || store::red_for_order(&store, &id)).await;
        known.map_err(|error| self.fatal(&error))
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
    pub(crate) async fn outbox(&self) -> Result<OutboxView, Stopping> {
        let guard = self.state.lock().await?;
        let SentinelState { outbox, causes, .. } = &*guard;
        let entries = outbox.entries();
        let entries = entries.map(|(_, entry)| (entry.envelope.clone(), entry.progress));
        let causes = causes.all_standing(outbox.outbox_status());
        Ok(OutboxView {
            entries: entries.collect(),
            head: outbox.head(),
            health: outbox.health(),
            causes: causes.map(|(cause, red)| (cause.clone(), red)).collect(),
        })
    }

    /// Updates the metrics of the outbox. Returns a reason if the signing key or the outbox allows no GREEN.
    pub(crate) async fn update_metrics(&self) -> Result<Option<String>, Stopping> {
        let guard = self.state.lock().await?;
        let outbox = &guard.outbox;
        let entries = outbox.entries();
        let open = entries.filter(|(_, entry)| entry.progress != Progress::Closed);
        let open: Vec<OutboxEpoch> = open.map(|(number, _)| number).collect();
        self.metrics.update_metrics(outbox.head().number, &open);
        Ok(self.key.fault().map(|it| it.0).or_else(|| memories::unsound_reason(outbox)))
    }

    /// Handles an answer of the actuator. `stored` is the last RED that the actuator had acknowledged when the request
    /// was sent. Returns the actuator's first loss of memory since this process started, if there was one.
    pub(crate) async fn handle_actuator_answer(
        self: &Arc<Self>,
        stored: OutboxEpoch,
        head: Head,
    ) -> Result<Option<Forgotten>, Stopping> {
        let update = self.update(|state, now, out| {
            let known_loss = state.outbox.forgotten();
            state.outbox.handle_answer(stored, head, now, out);
            let forgotten = state.outbox.forgotten();
            if let (None, Some(new_loss)) = (known_loss, forgotten) {
                tracing::error!("{new_loss}");
            }
            forgotten
        });
        update.await
    }

    /// Compares the outbox with the head that the journal or the counter remembers.
    pub(crate) async fn compare_remembered(self: &Arc<Self>, memory: Memory, head: Head) -> Result<(), Stopping> {
        let update = self.update(|state, now, out| {
            state.outbox.handle_remembered(memory, head, now, out);
        });
        update.await
    }

    /// Applies a proven event of the journal. Decisions, changed subjects and test pulses have handlers of their own.
    /// All other events go to the outbox.
    pub(crate) async fn handle_event(self: &Arc<Self>, event: &ProvenEvent) -> Result<(), Stopping> {
        {
            let mut state = self.state.lock().await?;
            let leaves = event.index().saturating_add(1);
            state.proven_leaves = state.proven_leaves.max(leaves);
        }
        match event.event() {
            Event::Authorized(_) => return self.handle_decisions(&[event]).await,
            Event::SubjectChanged(_) => return self.handle_subject_changed(event).await,
            Event::StopPathProven(..) => return self.handle_pulse_proven(event).await,
            // The journal has this RED of a former sentinel, so this sentinel need not raise it again.
            Event::RedLatched(receipt, _, _, red) if red.key != self.key.public_key() => {
                self.settle_former_red(receipt.sentinel_outbox_root_digest, event.index()).await?;
            }
            Event::RedLatched(..) => failpoint::reach("sentinel.latched"),
            Event::SafetyTerminal(..) => failpoint::reach("sentinel.terminal"),
            _ => {}
        }
        let update = self.update(|state, now, out| {
            if update_known(&mut state.known, event, self.key.public_key()) {
                state.latched_at = event.index();
            }
            state.outbox.handle_event(event, now, out);
        });
        update.await?;
        match event.event() {
            Event::GroundsReset(_) => self.handle_reset().await,
            _ => Ok(()),
        }
    }

    /// Raises a RED again for each rule or signal whose cause is still present after a reset. If
    /// the process dies before that is stored, the next process reads the reset again.
    async fn handle_reset(self: &Arc<Self>) -> Result<(), Stopping> {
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
    async fn handle_subject_changed(&self, event: &ProvenEvent) -> Result<(), Stopping> {
        let changed = {
            let mut officers = self.officers.write().unwrap_or_else(PoisonError::into_inner);
            officers.take(event)
        };
        let Some(officer) = changed else {
            return Ok(());
        };
        let store = self.store.clone();
        let written = world::blocking(move || store::keep_officers(&store, &[officer])).await;
        driver::durable(self, written)
    }

    /// Marks the GREEN of each proven decision (an [`Event::Authorized`]) as used, and stores the marks with one sync.
    pub(crate) async fn handle_decisions(self: &Arc<Self>, decisions: &[&ProvenEvent]) -> Result<(), Stopping> {
        let mut guard = self.state.lock_in_turn().await?;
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
    pub(crate) async fn follow(self: &Arc<Self>, trust: &Trust) -> Result<bool, Stopping> {
        let roster = &trust.in_force().roster;
        self.delivery_clients.follow(roster);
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
    pub(crate) async fn state_time(self: &Arc<Self>, state_time: u64) -> Result<(), Stopping> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        state.state_time = state.state_time.max(state_time);
        let mut out = Vec::new();
        state.judge.handle_state_time(state_time, &mut out);
        let run = driver::run_judge(self, state, out).await;
        run.map(drop)
    }

    /// Records that all leaves before `next` were read, and stores this if `must_save` is set. Returns the current
    /// knowledge of the journal. The lock is released before the write, so that a RED need not wait for it. That is
    /// safe, because only the task that reads the journal calls this.
    pub(crate) async fn advance_read_position(&self, next: u64, must_save: bool) -> Result<JournalKnowledge, Stopping> {
        let (known, trust) = {
            let mut guard = self.state.lock().await?;
            let state = &mut *guard;
            state.known.next = next;
            (state.known, must_save.then(|| state.trust.kept().clone()))
        };
        if let Some(trust) = trust {
            let store = self.store.clone();
            let write = world::blocking(move || store::keep_known(&store, &known, Some(&trust)));
            driver::durable(self, write.await)?;
        }
        Ok(known)
    }

    /// The knowledge of the journal, and the position of its highest proven latch.
    pub(crate) async fn known(&self) -> Result<(JournalKnowledge, u64), Stopping> {
        let state = self.state.lock().await?;
        Ok((state.known, state.latched_at))
    }

    /// Repeats the deliveries that are due. Returns the time until the next one, or `None` if none is pending.
    pub(crate) async fn repeat_due_deliveries(self: &Arc<Self>) -> Result<Option<Duration>, Stopping> {
        let due = self.run_without_wakeup(|state, now, out| {
            state.outbox.handle_timeout(now, out);
            let due = state.outbox.next_wakeup();
            due.map(|due| Duration::from_millis(due.saturating_sub(now).max(1)))
        });
        due.await
    }

    /// The last RED that the actuator has acknowledged. Read it before a request is sent to the
    /// actuator.
    pub(crate) async fn stored(&self) -> Result<OutboxEpoch, Stopping> {
        let guard = self.state.lock().await?;
        Ok(guard.outbox.stored())
    }

    /// Generates 32 random bytes.
    pub(crate) async fn draw(&self) -> Result<Digest, Stopping> {
        let mut guard = self.state.lock().await?;
        Ok(guard.draw())
    }

    /// Whether an entry of the outbox waits for the journal.
    pub(crate) async fn waits_for_journal(&self) -> bool {
        let state = self.state.lock().await;
        state.is_ok_and(|state| state.outbox.entries().next().is_some())
    }
}

/// Updates the knowledge of the journal with a proven event. Reading an old leaf again changes nothing. Returns whether
/// the event was the latch that follows `known.latches`. The *watermark* is the last RED of this sentinel that the
/// journal has latched in order.
fn update_known(known: &mut JournalKnowledge, event: &ProvenEvent, own_key: PublicKey) -> bool {
    let position = event.index();
    // Leaves before `chain_from` are about the REDs of a former sentinel, or of an earlier history.
    let in_chain = position >= known.chain_from;
    let mut advance = |number, root| {
        if in_chain && number > known.watermark.number {
            known.watermark = Head { number, root };
        }
    };
    match event.event() {
        Event::RedLatched(receipt, place, _, envelope) => {
            if *place == ChainPlace::Next && envelope.key == own_key {
                let root = receipt.sentinel_outbox_root_digest;
                advance(receipt.sentinel_outbox_epoch, root);
            }
            // Count a latch only if all earlier ones are proven, because a node may have hidden an earlier latch.
            if receipt.latch_epoch == known.latches.next() {
                known.latches = receipt.latch_epoch;
                return true;
            }
        }
        Event::RedChained(number, root) => advance(*number, *root),
        Event::RootActed(act, ..) if in_chain => {
            let recovery = act.recovery.as_ref();
            if recovery.is_some() || act.replaces_sentinel() {
                known.watermark = recovery.map_or(Head::ZERO, Head::named_by);
                known.chain_from = position.saturating_add(1);
            }
        }
        _ => {}
    }
    false
}

/// The knowledge of the journal before the first leaf is read.
pub(crate) const NOTHING_KNOWN: JournalKnowledge =
    JournalKnowledge { next: 0, latches: LatchNumber(0), watermark: Head::ZERO, chain_from: 0, history: None };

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
fn verify_freeze(text: &str, policy: &Policy) -> Result<Freeze, NotProven> {
    let receipt = Receipt::parse(text.as_bytes()).map_err(ReceiptError::from)?;
    let (event, verified) = ProvenEvent::with_proof(&receipt, policy)?;
    let frozen_at = match event.event() {
        Event::Frozen(_, frozen_at, ..) => *frozen_at,
        // The judge refuses an event that is not a freeze.
        _ => 0,
    };
    // The receipt's time is in whole seconds, so it can seem earlier than the freeze. But no proof is older than that.
    let proven_at = verified.time_s.saturating_mul(1_000).max(frozen_at);
    Ok(Freeze { event, frozen_at, proven_at })
}

/// The verdict in an answer. This sentinel has just signed it, so the signature needs no check.
fn verdict(answer: &Result<Result<Envelope, Silence>, Stopping>) -> Option<Verdict> {
    let Ok(Ok(envelope)) = answer else { return None };
    Some(SentinelVerdict::from_canonical(&envelope.body.0).ok()?.verdict)
}

/// The answer about an intent, for the log.
fn verdict_word(answer: &Result<Result<Envelope, Silence>, Stopping>) -> String {
    match answer {
        Ok(Ok(_)) => verdict(answer).map_or_else(|| "unreadable".to_owned(), |it| it.to_string()),
        Ok(Err(silence)) => format!("no verdict: {silence}"),
        Err(_) => "no verdict: stopping".to_owned(),
    }
}
