//! Runs the key ceremony: the four verifiers generate the quorum's key together, and each gets one share of it.
//!
//! ```text
//!   member 1, if all peers are online and the journal has no key ─▶ begins a ceremony with a fresh nonce
//!   the others ─▶ join when member 1's first message arrives
//!   each ─▶ sends its messages until they are accepted ─▶ stores its share ─▶ sends its confirmation to member 1
//!   member 1, with four confirmations of one transcript ─▶ ActivateQuorumKey ─▶ journal
//! ```
//!
//! Members are named by their FROST identifiers. `redlatch_ballot::Ceremony` has the rules, and this file does their
//! I/O.
//!
//! Member 1 has no special power: all four verifiers must take part. A failed ceremony is never resumed, and a new one
//! can follow it. Each verifier keeps its share even if others fail, because the journal may still accept the four
//! confirmations.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex as Lock, PoisonError};
use std::time::Duration;

use rand_chacha::ChaCha20Rng;
use rand_core::RngCore;
use redlatch_ballot::messages::{CeremonyId, CeremonyRound1};
use redlatch_ballot::records::BootRecord;
use redlatch_ballot::{BallotRules, Ceremony, CeremonyEffect, InactiveShare, OwnSeat};
use redlatch_base::Ignore;
use redlatch_base::key_value::Store;
use redlatch_base::world::{self, Monotonic};
use redlatch_link::nodes::{Nodes, Retry};
use redlatch_proto::v1::ceremony_request::Message;
use redlatch_types::command::RawCommand;
use redlatch_types::records::KeyConfirmation;
use redlatch_types::{Canonical, Digest, Envelope, Refusal, Signed, VerifierId};
use tokio::sync::Mutex;
use zeroize::Zeroizing;

use crate::alarm::{Alarm, FatalCause};
use crate::driver;
use crate::peers::Peer;
use crate::store::{self, StorageError};
use crate::vault::Vault;

/// How long a ceremony may take.
const CEREMONY_TIMEOUT_MS: u64 = 30_000;
/// Pause between two checks for new work.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long the cluster may take to answer a submission.
const SUBMIT_DEADLINE: Duration = Duration::from_secs(10);
/// Pause before the activation is submitted again.
const SUBMIT_RETRY_PAUSE: Duration = Duration::from_secs(2);
/// Identifier of the member that begins ceremonies and submits the result.
const INITIATOR_IDENTIFIER: u16 = 1;

/// A message that is queued for a peer.
enum QueuedMessage {
    Round1(Vec<u8>),
    /// Contains a secret.
    Round2(Zeroizing<Vec<u8>>),
}

impl QueuedMessage {
    fn message(&self) -> Message {
        match self {
            QueuedMessage::Round1(bytes) => Message::Round1(bytes.clone()),
            QueuedMessage::Round2(bytes) => Message::Round2(bytes.to_vec()),
        }
    }
}

/// Queued messages of the current ceremony, by recipient.
type MessageQueues = BTreeMap<u16, VecDeque<(CeremonyId, QueuedMessage)>>;

struct CeremonyState {
    current: Option<Ceremony>,
    /// When the current ceremony began, or this process started.
    since: Monotonic,
    rng: ChaCha20Rng,
    /// The confirmations of all verifiers, by the digest of what they confirm, and then by signer.
    confirmations: BTreeMap<Digest, BTreeMap<VerifierId, Envelope>>,
    /// The confirmations that this verifier has signed.
    own_confirmations: Vec<Envelope>,
}

/// The parts of a [`CeremonyRunner`].
pub(crate) struct CeremonyParts<S> {
    pub(crate) store: S,
    pub(crate) vault: Arc<Vault>,
    pub(crate) rules: BallotRules,
    pub(crate) seat: OwnSeat,
    pub(crate) boot: BootRecord,
    pub(crate) alarm: Alarm,
    pub(crate) rng: ChaCha20Rng,
}

/// Runs ceremonies for this verifier.
pub(crate) struct CeremonyRunner<S> {
    store: S,
    vault: Arc<Vault>,
    rules: BallotRules,
    seat: OwnSeat,
    boot: BootRecord,
    alarm: Alarm,
    /// Start of the clock for deadlines.
    started: Monotonic,
    state: Mutex<CeremonyState>,
    queues: Lock<MessageQueues>,
    /// The quorum has a key, so no ceremony is needed.
    has_key: AtomicBool,
}

impl<S: Store> CeremonyRunner<S> {
    /// Starts with the shares in the store, and confirms each of them again.
    pub(crate) fn new(parts: CeremonyParts<S>, shares: &[InactiveShare]) -> CeremonyRunner<S> {
        let CeremonyParts { store, vault, rules, seat, boot, alarm, rng } = parts;
        let own_confirmations = confirm_stored_shares(shares, &rules, &seat);
        let mut state = CeremonyState {
            current: None,
            since: Monotonic::now(),
            rng,
            confirmations: BTreeMap::new(),
            own_confirmations: own_confirmations.clone(),
        };
        for confirmation in own_confirmations {
            take_confirmation(&mut state, &rules, &confirmation)
                .ignore("this verifier has just signed it, so it cannot be refused");
        }
        CeremonyRunner {
            store,
            vault,
            rules,
            seat,
            boot,
            alarm,
            started: Monotonic::now(),
            state: Mutex::new(state),
            queues: Lock::new(BTreeMap::new()),
            has_key: AtomicBool::new(false),
        }
    }

    /// Ends all ceremonies, because the quorum has a key.
    pub(crate) fn end(&self) {
        self.has_key.store(true, Ordering::Release);
        self.queues().clear();
    }

    fn is_over(&self) -> bool {
        self.has_key.load(Ordering::Acquire) || self.alarm.is_raised()
    }

    /// Handles a peer's message.
    ///
    /// # Errors
    /// The refusal code. `too_early` asks the peer to retry.
    pub(crate) async fn receive(&self, message: Message) -> Result<(), Refusal> {
        if self.is_over() {
            return Err(Refusal::AlreadySpent);
        }
        let mut state = self.state.lock().await;
        match message {
            Message::Round1(bytes) => self.round1(&mut state, &bytes).await,
            Message::Round2(bytes) => {
                let bytes = Zeroizing::new(bytes);
                let current = state.current.as_mut().ok_or(Refusal::TooEarly)?;
                let effects = current.handle_round2(&bytes);
                let effects = effects.map_err(|fault| self.refuse(&fault))?;
                self.run(&mut state, effects).await
            }
            Message::Confirmation(bytes) => {
                let envelope = Envelope::from_canonical(&bytes).map_err(|_| Refusal::NotCanonical)?;
                take_confirmation(&mut state, &self.rules, &envelope)
            }
        }
    }

    /// Handles a round-1 message. Joins a new ceremony of member 1.
    async fn round1(&self, state: &mut CeremonyState, bytes: &[u8]) -> Result<(), Refusal> {
        let envelope = Envelope::from_canonical(bytes).map_err(|_| Refusal::NotCanonical)?;
        let message = envelope.open::<CeremonyRound1>().map_err(|_| Refusal::BadSignature)?;
        let id = message.record().ceremony;
        if state.current.as_ref().map(Ceremony::id) != Some(id) {
            self.check_initiator(&message)?;
            self.begin(state, id).await?;
        }
        let current = state.current.as_mut().ok_or(Refusal::TooEarly)?;
        let effects = current.handle_round1(&envelope);
        let effects = effects.map_err(|fault| self.refuse(&fault))?;
        self.run(state, effects).await
    }

    /// Checks that this message may make the verifier join a new ceremony. Only a message of member 1 may. Other
    /// members get `TooEarly`, so that they retry after the message of member 1 has arrived.
    fn check_initiator(&self, message: &Signed<CeremonyRound1>) -> Result<(), Refusal> {
        let initiator = self.rules.by_identifier(INITIATOR_IDENTIFIER);
        let is_by_initiator = initiator.is_some_and(|it| it.vote_key == *message.key())
            && message.record().identifier == INITIATOR_IDENTIFIER
            && *message.scope() == self.rules.scope();
        if self.seat.identifier == INITIATOR_IDENTIFIER {
            // Member 1 begins ceremonies itself, and never joins one.
            return Err(Refusal::AlreadySpent);
        }
        if is_by_initiator { Ok(()) } else { Err(Refusal::TooEarly) }
    }

    /// Begins a ceremony, and drops an unfinished one.
    async fn begin(&self, state: &mut CeremonyState, id: CeremonyId) -> Result<(), Refusal> {
        let store = self.store.clone();
        let stored = world::blocking(move || store::ceremony(&store, &id))
            .await
            .map_err(|error| self.stop_on_storage_error(&error))?;
        let deadline = self.now().saturating_add(CEREMONY_TIMEOUT_MS);
        let begin = Ceremony::begin(
            self.rules.clone(),
            self.seat.clone(),
            id,
            stored.as_ref(),
            self.boot.clone(),
            deadline,
            &mut state.rng,
        );
        let (ceremony, effects) = begin.map_err(|fault| self.refuse(&fault))?;
        tracing::info!(ceremony = ?id.nonce, "the key ceremony begins");
        state.current = Some(ceremony);
        state.since = Monotonic::now();
        self.queues().clear();
        self.run(state, effects).await
    }

    /// Executes effects in order.
    async fn run(&self, state: &mut CeremonyState, effects: Vec<CeremonyEffect>) -> Result<(), Refusal> {
        let id = state.current.as_ref().map(Ceremony::id);
        for effect in effects {
            match effect {
                CeremonyEffect::Persist(rows) => driver::persist(&self.store, &self.vault, rows, Vec::new())
                    .await
                    .map_err(|error| self.stop_on_storage_error(&error))?,
                CeremonyEffect::Broadcast(envelope) => {
                    let bytes = envelope.to_canonical();
                    for verifier in &self.rules.roster().verifiers {
                        self.enqueue(id, verifier.identifier, QueuedMessage::Round1(bytes.clone()));
                    }
                }
                CeremonyEffect::SendTo { to, message } => {
                    self.enqueue(id, to, QueuedMessage::Round2(message));
                }
                CeremonyEffect::Confirm(envelope) => {
                    self.read_back(&envelope).await?;
                    tracing::info!("made a key share; it becomes active when the journal accepts the key");
                    take_confirmation(state, &self.rules, &envelope)?;
                    state.own_confirmations.push(envelope);
                }
            }
        }
        Ok(())
    }

    /// Reads the share back from the store and checks it, so that only a share that survives a restart is confirmed.
    async fn read_back(&self, confirmation: &Envelope) -> Result<(), Refusal> {
        let store = self.store.clone();
        let vault = Arc::clone(&self.vault);
        let organism = self.rules.scope().organism_id;
        let identifier = self.seat.identifier;
        let found = world::blocking(move || store::shares(&store, &vault, organism, identifier)).await;
        let shares = found.map_err(|error| self.stop_on_storage_error(&error))?;
        let mut stored_confirmations = shares.iter().filter_map(|it| it.confirmation(&self.seat).ok());
        if stored_confirmations.any(|stored| stored.to_canonical() == confirmation.body.0) {
            return Ok(());
        }
        let lost = StorageError::Unreadable("share that was just written");
        Err(self.stop_on_storage_error(&lost))
    }

    /// Queues a message for the member `to`, unless that member is this verifier or there is no ceremony.
    fn enqueue(&self, id: Option<CeremonyId>, to: u16, message: QueuedMessage) {
        if let Some(id) = id
            && to != self.seat.identifier
        {
            self.queues().entry(to).or_default().push_back((id, message));
        }
    }

    fn queues(&self) -> std::sync::MutexGuard<'_, MessageQueues> {
        self.queues.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Stops the process, because the store has failed. Returns the refusal for the request that was being handled.
    fn stop_on_storage_error(&self, error: &StorageError) -> Refusal {
        self.alarm.raise(FatalCause::Storage(error.to_string()));
        Refusal::NotSupported
    }

    /// Logs a refused message and returns the code for its sender.
    fn refuse(&self, fault: &redlatch_ballot::CeremonyFault) -> Refusal {
        let refusal = fault.refusal();
        if refusal != Refusal::TooEarly {
            tracing::warn!(%fault, "refused a ceremony message");
        }
        refusal
    }

    /// The next queued message for a member.
    fn next_message(&self, member: u16) -> Option<(CeremonyId, Message)> {
        let queues = self.queues();
        let (id, waiting) = queues.get(&member)?.front()?;
        Some((*id, waiting.message()))
    }

    /// Removes the next message for a member, if it belongs to this ceremony.
    fn dequeue(&self, member: u16, id: &CeremonyId) {
        if let Some(queue) = self.queues().get_mut(&member)
            && queue.front().is_some_and(|(first, _)| first == id)
        {
            queue.pop_front();
        }
    }

    /// Returns four confirmations of the same transcript, sorted by verifier. `None` until all four have arrived.
    async fn complete_confirmations(&self) -> Option<Vec<Envelope>> {
        let state = self.state.lock().await;
        let verifier_count = self.rules.roster().verifiers.len();
        let complete = state.confirmations.values().find(|it| it.len() == verifier_count)?;
        Some(complete.values().cloned().collect())
    }

    /// Whether a new ceremony should begin. This is so at once if the current ceremony has failed, or if there is
    /// neither a ceremony nor a share. If this verifier has a share, from a finished ceremony or from before a restart,
    /// the other confirmations may still arrive. It then first waits until `CEREMONY_TIMEOUT_MS` have passed.
    async fn is_ceremony_due(&self) -> bool {
        let mut state = self.state.lock().await;
        let now = self.now();
        let waited = state.since.elapsed() >= Duration::from_millis(CEREMONY_TIMEOUT_MS);
        let has_no_share = state.own_confirmations.is_empty();
        match &mut state.current {
            None => has_no_share || waited,
            Some(current) => {
                if let Err(fault) = current.handle_timeout(now) {
                    tracing::warn!(%fault, "the key ceremony failed");
                }
                current.has_failed() || (current.is_finished() && waited)
            }
        }
    }

    async fn begin_new_ceremony(&self) {
        let mut state = self.state.lock().await;
        let mut nonce = Digest::ZERO;
        state.rng.fill_bytes(&mut nonce.0);
        let id = CeremonyId {
            nonce,
            roster_epoch: self.rules.roster().roster_epoch,
            quorum_key_epoch: self.rules.next_key_epoch(),
        };
        self.begin(&mut state, id).await.ignore("`begin` reports a failure itself, and the loop in `lead` retries");
    }
}

/// Signs a confirmation for each stored share that can still become part of the next key. All other shares are void.
fn confirm_stored_shares(shares: &[InactiveShare], rules: &BallotRules, seat: &OwnSeat) -> Vec<Envelope> {
    let roster = rules.roster().roster_epoch;
    let is_pending = |share: &&InactiveShare| {
        rules.quorum_key().is_none() && share.epoch() == rules.next_key_epoch() && share.roster_epoch() == roster
    };
    let confirmed = |share: &InactiveShare| match share.confirm(rules, seat) {
        Ok(confirmation) => Some(confirmation),
        Err(error) => {
            tracing::warn!(%error, "cannot confirm a stored key share");
            None
        }
    };
    shares.iter().filter(is_pending).filter_map(confirmed).collect()
}

/// Stores a confirmation, if it is signed by the verifier that it names and is for the next key of this roster.
fn take_confirmation(state: &mut CeremonyState, rules: &BallotRules, envelope: &Envelope) -> Result<(), Refusal> {
    let signed = envelope.open::<KeyConfirmation>().map_err(|_| Refusal::BadSignature)?;
    let record = signed.record();
    let verifier = rules.roster().verifier_by_vote_key(signed.key());
    let authentic =
        verifier.is_some_and(|seat| seat.verifier_id == record.verifier_id) && *signed.scope() == rules.scope();
    if !authentic {
        return Err(Refusal::Unauthorized);
    }
    if record.quorum_key_epoch != rules.next_key_epoch() || record.roster_epoch != rules.roster().roster_epoch {
        return Err(Refusal::StaleRoster);
    }
    // All four verifiers must agree on these values.
    let agreed =
        Digest::of_parts(&[&record.transcript_digest.0, &record.group_key.0, &record.public_key_package_digest.0]);
    let confirmations = state.confirmations.entry(agreed).or_default();
    confirmations.insert(record.verifier_id.clone(), envelope.clone());
    Ok(())
}

/// Delivers queued messages to a peer in order. Retries until the peer accepts or refuses each of them.
pub(crate) async fn deliver_messages<S: Store>(ceremony_runner: Arc<CeremonyRunner<S>>, peer: Peer) {
    while !ceremony_runner.is_over() {
        let Some((id, message)) = ceremony_runner.next_message(peer.identifier) else {
            world::sleep(POLL_INTERVAL).await;
            continue;
        };
        match peer.ceremony(message).await {
            Some(Ok(())) => ceremony_runner.dequeue(peer.identifier, &id),
            Some(Err(Refusal::TooEarly)) | None => world::sleep(POLL_INTERVAL).await,
            Some(Err(refusal)) => {
                tracing::warn!(peer = %peer.verifier_id, %refusal, "the peer refuses a ceremony message");
                ceremony_runner.dequeue(peer.identifier, &id);
            }
        }
    }
}

/// Runs on the other three members: sends this verifier's confirmations to member 1 until the quorum has a key. Also
/// checks the deadline of the current ceremony.
pub(crate) async fn confirm<S: Store>(ceremony_runner: Arc<CeremonyRunner<S>>, initiator: Peer) {
    while !ceremony_runner.is_over() {
        let own_confirmations = {
            let mut state = ceremony_runner.state.lock().await;
            let now = ceremony_runner.now();
            if let Some(Err(fault)) = state.current.as_mut().map(|it| it.handle_timeout(now)) {
                tracing::warn!(%fault, "the key ceremony failed");
            }
            state.own_confirmations.clone()
        };
        for confirmation in own_confirmations {
            let message = Message::Confirmation(confirmation.to_canonical());
            // The result does not matter, because the next pass of the loop sends the confirmation again.
            let _ = peer_accepts(&initiator, message).await;
        }
        world::sleep(POLL_INTERVAL).await;
    }
}

async fn peer_accepts(peer: &Peer, message: Message) -> bool {
    matches!(peer.ceremony(message).await, Some(Ok(())))
}

/// Runs on member 1: begins ceremonies while there is no key, and submits the result of a complete one. `ready` returns
/// true if the journal was read to its end and has no key, and all peers are online.
pub(crate) async fn lead<S: Store>(
    ceremony_runner: Arc<CeremonyRunner<S>>,
    nodes: Nodes,
    ready: impl Fn() -> bool + Send,
) {
    let mut last_refusal = None;
    while !ceremony_runner.is_over() {
        if let Some(confirmations) = ceremony_runner.complete_confirmations().await {
            let refusal = submit(&nodes, confirmations).await;
            // A stopped journal takes the key only after persons have reset the stop, which may take hours.
            // So log a refusal only if it differs from the previous one.
            if let Some(refusal) = refusal.filter(|it| Some(*it) != last_refusal) {
                tracing::warn!(%refusal, "the journal does not accept the quorum key yet");
            }
            last_refusal = refusal;
            world::sleep(SUBMIT_RETRY_PAUSE).await;
        } else if ready() && ceremony_runner.seat.key.fault().is_none() && ceremony_runner.is_ceremony_due().await {
            ceremony_runner.begin_new_ceremony().await;
        } else {
            world::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Submits the key once. Returns the journal's refusal, if any.
async fn submit(nodes: &Nodes, confirmations: Vec<Envelope>) -> Option<Refusal> {
    let command = RawCommand::ActivateQuorumKey(confirmations).to_canonical();
    let submitted = nodes.submit(&command, &Retry::SameAnswer, SUBMIT_DEADLINE, Duration::ZERO).await;
    match submitted.map(|it| it.accepted()) {
        Ok(Ok(_)) => tracing::info!("submitted the quorum key to the journal"),
        Ok(Err(refusal)) => return Some(refusal),
        Err(error) => tracing::warn!(%error, "cannot submit the quorum key; retrying"),
    }
    None
}
