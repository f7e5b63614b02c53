//! Carries out the stop of a proven latch. A stop is a journal transaction of four commands, and may need several
//! attempts.
//!
//! ```text
//!   proven latch ─derive─▶ Derived ─Store─▶ Stored ─sign, Prepare─▶ Prepared ─Claim─▶ Claimed ─Finish─▶ done
//!                             ▲                │                       │
//!                             └─ new attempt ◀─┴── expired, or the autonomy epoch has risen
//! ```
//!
//! - An attempt is computed from its latch ([`SafetyActionIntent::derive`]). Only the fields of `AttemptParameters` change
//!   between attempts. The actuator does not sign a stored attempt that differs in anything else.
//! - The actuator signs an attempt's capability only after a receipt proves that the journal has stored the attempt.
//!   The signature is deterministic, so a repeat has the same bytes and the same transaction.
//! - A latch is PENDING and keeps its mandate until its stop is complete. New attempts follow as often as needed.
//!   Only a receipt ends a latch, never a node's answer.
//! - The actuator works on one latch at a time, because each claim raises the autonomy epoch and so
//!   ends the other attempts.
//! - Every step is stored before it is sent, and every command may be repeated.
//!
//! This module sends only [`SafetyCommand`]s. It does not hold anything ([`crate::hold`] does), and does not judge
//! whether a RED was right. `context` calls its handlers, and `driver` carries out the effects that they append to
//! `out`. The argument `now` is in milliseconds.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event, RedArrival};
use redlatch_types::mandate::Mandate;
use redlatch_types::proven::ProvenEvent;
use redlatch_types::records::{AttemptParameters, Intent, RedLatchReceipt, SafetyActionIntent, SafetyCapability};
use redlatch_types::{
    AutonomyEpoch, Canonical, Digest, Envelope, IntentDigest, LatchNumber, NotCanonical, Refusal, SignatureScope,
    SigningKey, TransactionId,
};

use crate::planted::Bug;
use crate::verify_red::{NotAuthentic, RedVerifier};

/// First pause before a command is repeated, in milliseconds.
pub const RETRY_FIRST_MS: u64 = 100;
/// Longest pause.
pub const RETRY_MAX_MS: u64 = 5_000;

/// A command that the actuator may send to the journal. Each is a step of a stop, and none permits an action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SafetyCommand {
    /// Store the attempt's bytes before the actuator signs them.
    Store(Box<SafetyActionIntent>),
    /// Prepare the attempt of this capability.
    Prepare(Envelope),
    /// Claim the latch.
    Claim(TransactionId),
    /// Complete the stop.
    Finish(TransactionId),
}

impl From<SafetyCommand> for RawCommand {
    fn from(command: SafetyCommand) -> RawCommand {
        match command {
            SafetyCommand::Store(attempt) => RawCommand::StoreSafetyIntent(attempt),
            SafetyCommand::Prepare(capability) => RawCommand::PrepareSafety(capability),
            SafetyCommand::Claim(transaction) => RawCommand::ClaimSafety(transaction),
            SafetyCommand::Finish(transaction) => RawCommand::FinishSafety(transaction),
        }
    }
}

/// The progress of the current attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum AttemptStage {
    /// Derived from the latch. The journal may not have it yet.
    #[n(1)]
    Derived,
    /// Proven to be stored. The actuator may sign it.
    #[n(2)]
    Stored,
    /// Prepared in this transaction.
    #[n(3)]
    Prepared(#[n(0)] TransactionId),
    /// This transaction has claimed the latch.
    #[n(4)]
    Claimed(#[n(0)] TransactionId),
}

/// A latch whose stop is in progress. It is stored under the latch's number.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct StopInProgress {
    /// The latch.
    #[n(0)]
    pub latch: RedLatchReceipt,
    /// The current attempt.
    #[n(1)]
    pub attempt: SafetyActionIntent,
    /// The last attempt that the journal is proven to have stored.
    #[n(2)]
    pub stored: Option<SafetyActionIntent>,
    /// The progress of the current attempt.
    #[n(3)]
    pub stage: AttemptStage,
}

/// The work for the caller, in order. If a `Persist` fails, the caller must do nothing after it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AttemptEffect {
    /// Write and sync this under the latch's number.
    Persist(Box<StopInProgress>),
    /// Delete the record of this latch, because its stop is complete.
    Forget(LatchNumber),
    /// Send a command to the journal. If an answer arrives, the caller passes it to `handle_reply`.
    Submit {
        /// The latch.
        latch: LatchNumber,
        /// Digest of the attempt. With it, a late answer about an earlier attempt can be ignored.
        attempt: Digest,
        /// The command.
        command: SafetyCommand,
    },
    /// Fetch the proven events of this latch.
    FetchEvents(LatchNumber),
    /// Fetch all live latches with their proven events.
    FetchLiveLatches,
    /// Tell the operator.
    Alarm(StuckStop),
}

/// Why a stop is stuck. This must not happen. The latch stays PENDING meanwhile and keeps its scope stopped.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StuckStop {
    /// The journal stored an attempt that does not follow from its latch.
    #[error("latch {0}: the stored attempt does not follow from the latch")]
    NotDerived(LatchNumber),
    /// The journal does not accept this actuator's key or pin.
    #[error("latch {latch}: the journal does not accept this actuator: {refusal}")]
    NotAccepted {
        /// The latch.
        latch: LatchNumber,
        /// The journal's answer.
        refusal: Refusal,
    },
}

/// Why the actuator makes no attempt for a latch.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LatchRefused {
    /// The event is not a latch.
    #[error("the proven event is not a latch")]
    NotALatch,
    /// The pinned sentinel did not sign the latch's RED.
    #[error("the pinned sentinel did not sign the latch's RED: {0}")]
    NotAuthentic(#[from] NotAuthentic),
    /// The digest or outbox position in the latch does not match the signed RED in the same event.
    #[error("the latch names another RED than the one it contains")]
    OtherRed,
    /// The latch's mandate does not follow from its RED.
    #[error("the latch's mandate does not follow from its RED")]
    OtherMandate,
    /// The mandate can only be computed with the bytes of this frozen intent.
    #[error("the frozen intent {0} is needed to recompute the mandate")]
    SourceMissing(IntentDigest),
}

/// A stored attempt cannot be read. It is dropped, because the journal's events will restore it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a stored attempt cannot be read: {0}")]
pub struct UnreadableAttempt(#[from] NotCanonical);

/// The actuator's key and pin.
#[derive(Debug)]
pub struct AttemptSigner {
    /// Organism and its epoch.
    pub scope: SignatureScope,
    /// The actuator's key.
    pub key: SigningKey,
    /// The actuator's pin: identity, key, builds and policy.
    pub pin: Digest,
}

/// The latches whose stop is in progress.
#[derive(Debug)]
pub struct StopAttempts {
    signer: AttemptSigner,
    /// The highest known autonomy epoch.
    epoch: AutonomyEpoch,
    active_stops: BTreeMap<LatchNumber, ActiveStop>,
    /// The stops of all latches up to this one are complete.
    complete_through: LatchNumber,
    /// Latches after `complete_through` whose stop is complete.
    complete_out_of_order: BTreeMap<LatchNumber, ()>,
}

/// The result of [`StopAttempts::open`].
#[derive(Debug)]
pub struct ResumedAttempts {
    /// The attempts that could be read.
    pub attempts: StopAttempts,
    /// An error for each other record. Its loss does no harm.
    pub unreadable: Vec<UnreadableAttempt>,
}

#[derive(Debug)]
struct ActiveStop {
    record: StopInProgress,
    /// Milliseconds until the command is repeated.
    pause: u64,
    /// When the next command is due.
    due: u64,
    /// How often the command was repeated at the longest pause.
    slow_repeats: u32,
}

impl StopAttempts {
    /// Resumes the stored attempts and asks for the live latches. `epoch` is the autonomy epoch in force, as far as the
    /// actuator knows. The caller must supply it, because an act of the root raises it without `EpochPublished`.
    pub fn open<'a>(
        signer: AttemptSigner,
        epoch: AutonomyEpoch,
        stored: impl IntoIterator<Item = &'a [u8]>,
        now: u64,
        out: &mut Vec<AttemptEffect>,
    ) -> ResumedAttempts {
        let mut attempts = StopAttempts {
            signer,
            epoch,
            active_stops: BTreeMap::new(),
            complete_through: LatchNumber(0),
            complete_out_of_order: BTreeMap::new(),
        };
        let mut unreadable = Vec::new();
        for bytes in stored {
            match StopInProgress::from_canonical(bytes) {
                Ok(record) => attempts.insert(record, now),
                Err(error) => unreadable.push(error.into()),
            }
        }
        out.push(AttemptEffect::FetchLiveLatches);
        attempts.send_due_command(now, out);
        ResumedAttempts { attempts, unreadable }
    }

    /// The latches whose stop is in progress.
    pub fn active_stops(&self) -> impl Iterator<Item = &StopInProgress> {
        self.active_stops.values().map(|stop| &stop.record)
    }

    /// When [`StopAttempts::handle_timeout`] is due next. `None` if no stop is in progress.
    pub fn next_wakeup(&self) -> Option<u64> {
        self.current_stop().map(|stop| stop.due)
    }

    /// Starts the stop of a proven latch. A repeat, or a latch whose stop is complete, changes
    /// nothing. `source` is the frozen intent that the RED names, if the actuator has its bytes.
    ///
    /// # Errors
    /// [`LatchRefused`]. The actuator then makes no attempt, and keeps holding what it holds.
    pub fn handle_latch(
        &mut self,
        event: &ProvenEvent,
        verifier: &RedVerifier,
        source: Option<&Intent>,
        now: u64,
        random: &mut dyn FnMut() -> Digest,
        out: &mut Vec<AttemptEffect>,
    ) -> Result<(), LatchRefused> {
        let Event::RedLatched { receipt, arrival: chain_place, envelope, .. } = event.event() else {
            return Err(LatchRefused::NotALatch);
        };
        if self.active_stops.contains_key(&receipt.latch_epoch) || self.is_complete(receipt.latch_epoch) {
            return Ok(());
        }
        check_mandate(receipt, *chain_place, envelope, verifier, source)?;
        let attempt = self.derive(receipt, None, random);
        let record = StopInProgress { latch: (**receipt).clone(), attempt, stored: None, stage: AttemptStage::Derived };
        out.push(AttemptEffect::Persist(Box::new(record.clone())));
        self.insert(record, now);
        self.send_due_command(now, out);
        Ok(())
    }

    /// Updates the attempts with a proven event that belongs to a stop. Ignores other events.
    pub fn handle_event(
        &mut self,
        event: &ProvenEvent,
        now: u64,
        random: &mut dyn FnMut() -> Digest,
        out: &mut Vec<AttemptEffect>,
    ) {
        match event.event() {
            Event::SafetyIntentStored { attempt: stored } => self.handle_stored(stored, now, random, out),
            Event::SafetyPrepared { transaction_id: id, capability, .. } => {
                let attempt = capability.safety_intent_digest;
                self.handle_prepared(capability.latch_epoch, attempt, *id, now, out);
            }
            Event::LatchCommitting { latch, transaction_id: id } => self.handle_claimed(*latch, *id, now, out),
            Event::SafetyCommitted { marker } => {
                self.handle_claimed(marker.latch_epoch, marker.transaction_id, now, out);
            }
            Event::EpochPublished { record: epoch } => self.advance_epoch(epoch.autonomy_epoch, now, random, out),
            Event::SafetyTerminal { latch, .. } | Event::OutboxAcknowledged { latch, .. } => {
                self.complete(*latch, out);
            }
            _ => {}
        }
        self.send_due_command(now, out);
    }

    /// Records the autonomy epoch in force. This covers acts of the root, which raise it without `EpochPublished`.
    pub fn handle_epoch_in_force(
        &mut self,
        epoch: AutonomyEpoch,
        now: u64,
        random: &mut dyn FnMut() -> Digest,
        out: &mut Vec<AttemptEffect>,
    ) {
        self.advance_epoch(epoch, now, random, out);
        self.send_due_command(now, out);
    }

    /// Handles a node's answer to a command. The answer proves nothing. It only decides what to ask or send next.
    /// An answer about an attempt that is not the current one is ignored.
    pub fn handle_reply(
        &mut self,
        latch: LatchNumber,
        attempt: Digest,
        reply: &Result<Acceptance, Refusal>,
        now: u64,
        random: &mut dyn FnMut() -> Digest,
        out: &mut Vec<AttemptEffect>,
    ) {
        let current = self.active_stops.get(&latch).map(|stop| stop.record.attempt.digest());
        if current != Some(attempt) {
            return;
        }
        match reply {
            Ok(Acceptance::SafetyPrepared(id)) => self.handle_prepared(latch, attempt, *id, now, out),
            Ok(Acceptance::SafetyCommitted(_)) => {
                if let Some(AttemptStage::Prepared(id)) = self.stage(latch) {
                    self.handle_claimed(latch, id, now, out);
                }
            }
            Ok(_) => out.push(AttemptEffect::FetchEvents(latch)),
            Err(refusal) => self.handle_refusal(latch, *refusal, now, random, out),
        }
        self.send_due_command(now, out);
    }

    /// Repeats the command that is due.
    pub fn handle_timeout(&mut self, now: u64, out: &mut Vec<AttemptEffect>) {
        self.send_due_command(now, out);
    }

    fn handle_refusal(
        &mut self,
        latch: LatchNumber,
        refusal: Refusal,
        now: u64,
        random: &mut dyn FnMut() -> Digest,
        out: &mut Vec<AttemptEffect>,
    ) {
        match refusal {
            // The attempt has ended, but the latch has not.
            Refusal::Expired | Refusal::EpochFenced => {
                out.push(AttemptEffect::FetchEvents(latch));
                self.replace_attempt(latch, random, out);
                self.delay_next_command(latch, now);
            }
            // The journal has an attempt or epoch that is not known here. Derive a new attempt from
            // what is known, and ask for the missing events.
            Refusal::MandateMismatch if self.stage(latch) == Some(AttemptStage::Derived) => {
                out.push(AttemptEffect::FetchEvents(latch));
                self.replace_attempt(latch, random, out);
                self.delay_next_command(latch, now);
            }
            // The journal stores no new attempt while its stored attempt is still valid.
            Refusal::WrongState if self.stage(latch) == Some(AttemptStage::Derived) => {
                out.push(AttemptEffect::FetchEvents(latch));
                self.return_to_stored(latch, out);
                self.delay_next_command(latch, now);
            }
            Refusal::Unauthorized | Refusal::WrongOrganism | Refusal::BadSignature => {
                out.push(AttemptEffect::Alarm(StuckStop::NotAccepted { latch, refusal }));
            }
            // The step is done already, or another attempt is in progress. Only the events can tell.
            _ => out.push(AttemptEffect::FetchEvents(latch)),
        }
    }

    /// Handles the proof that the journal has stored an attempt, which any sender may have submitted.
    ///
    /// If the attempt follows from its latch and has this actuator's pin, it becomes the current attempt. An attempt
    /// with another pin must be from before an act of the root, so it is accepted only if its epoch has ended. The
    /// actuator then derives a new attempt, which names the stored one as its predecessor.
    fn handle_stored(
        &mut self,
        stored: &SafetyActionIntent,
        now: u64,
        random: &mut dyn FnMut() -> Digest,
        out: &mut Vec<AttemptEffect>,
    ) {
        let pin = self.signer.pin;
        let Some(stop) = self.active_stops.get_mut(&stored.latch_epoch) else {
            return;
        };
        let record = &mut stop.record;
        if matches!(record.stage, AttemptStage::Claimed(_)) || is_older(stored, record.stored.as_ref()) {
            return;
        }
        let is_current = record.attempt == *stored;
        let is_known = record.stored.as_ref() == Some(stored);
        let awaits_this_proof = is_current && record.stage == AttemptStage::Derived;
        if is_known && !awaits_this_proof {
            return;
        }
        let has_own_pin = stored.actuator_identity_key_binary_policy_digest == pin;
        let has_ended = stored.expected_autonomy_epoch < self.epoch;
        if !follows_from_latch(stored, record) || !(has_own_pin || has_ended) {
            out.push(AttemptEffect::Alarm(StuckStop::NotDerived(stored.latch_epoch)));
            return;
        }
        record.stored = Some(stored.clone());
        if has_own_pin {
            record.attempt = stored.clone();
            record.stage = AttemptStage::Stored;
        }
        stop.reset_backoff(now);
        if !has_own_pin {
            return self.replace_attempt(stored.latch_epoch, random, out);
        }
        out.push(AttemptEffect::Persist(Box::new(stop.record.clone())));
    }

    fn handle_prepared(
        &mut self,
        latch: LatchNumber,
        attempt: Digest,
        id: TransactionId,
        now: u64,
        out: &mut Vec<AttemptEffect>,
    ) {
        let Some(stop) = self.active_stops.get_mut(&latch) else {
            return;
        };
        let record = &mut stop.record;
        let is_own_transaction = SafetyCapability::of(&record.attempt).transaction_id() == id;
        if is_own_transaction && record.attempt.digest() == attempt && record.stage == AttemptStage::Stored {
            record.stage = AttemptStage::Prepared(id);
            stop.reset_backoff(now);
            out.push(AttemptEffect::Persist(Box::new(stop.record.clone())));
        }
    }

    fn handle_claimed(&mut self, latch: LatchNumber, id: TransactionId, now: u64, out: &mut Vec<AttemptEffect>) {
        let Some(stop) = self.active_stops.get_mut(&latch) else {
            return;
        };
        if stop.record.stage != AttemptStage::Claimed(id) {
            stop.record.stage = AttemptStage::Claimed(id);
            stop.reset_backoff(now);
            out.push(AttemptEffect::Persist(Box::new(stop.record.clone())));
        }
    }

    /// Drops the attempt of a completed stop. Remembers the latch, so that reading it again starts no new attempt.
    fn complete(&mut self, latch: LatchNumber, out: &mut Vec<AttemptEffect>) {
        if self.active_stops.remove(&latch).is_some() {
            out.push(AttemptEffect::Forget(latch));
        }
        self.complete_out_of_order.insert(latch, ());
        while self.complete_out_of_order.remove(&self.complete_through.next()).is_some() {
            self.complete_through = self.complete_through.next();
        }
        while self.complete_out_of_order.len() > COMPLETE_OUT_OF_ORDER_MAX {
            self.complete_out_of_order.pop_first();
        }
    }

    fn is_complete(&self, latch: LatchNumber) -> bool {
        latch <= self.complete_through || self.complete_out_of_order.contains_key(&latch)
    }

    /// Records the epoch in force, and replaces each attempt that expects a lower epoch, because such an attempt has
    /// ended. A claimed attempt stays, because its own claim has raised the epoch.
    fn advance_epoch(
        &mut self,
        epoch: AutonomyEpoch,
        now: u64,
        random: &mut dyn FnMut() -> Digest,
        out: &mut Vec<AttemptEffect>,
    ) {
        self.epoch = self.epoch.max(epoch);
        let outdated: Vec<_> = self
            .active_stops
            .iter()
            .filter(|(_, stop)| !matches!(stop.record.stage, AttemptStage::Claimed(_)))
            .filter(|(_, stop)| stop.record.attempt.expected_autonomy_epoch < self.epoch)
            .map(|(latch, _)| *latch)
            .collect();
        for latch in outdated {
            self.replace_attempt(latch, random, out);
            if let Some(stop) = self.active_stops.get_mut(&latch) {
                stop.reset_backoff(now);
            }
        }
    }

    /// Only the fields of `AttemptParameters` differ in the new attempt. A claimed attempt is never replaced.
    fn replace_attempt(
        &mut self,
        latch: LatchNumber,
        random: &mut dyn FnMut() -> Digest,
        out: &mut Vec<AttemptEffect>,
    ) {
        let Some(stop) = self.active_stops.get(&latch) else {
            return;
        };
        if matches!(stop.record.stage, AttemptStage::Claimed(_)) || Bug::DeadAttemptKept.planted() {
            return;
        }
        let attempt = self.derive(&stop.record.latch, stop.record.stored.as_ref(), random);
        if let Some(stop) = self.active_stops.get_mut(&latch) {
            stop.record.attempt = attempt;
            stop.record.stage = AttemptStage::Derived;
            out.push(AttemptEffect::Persist(Box::new(stop.record.clone())));
        }
    }

    /// Continues with the stored attempt, because it is still valid.
    fn return_to_stored(&mut self, latch: LatchNumber, out: &mut Vec<AttemptEffect>) {
        if let Some(stop) = self.active_stops.get_mut(&latch)
            && let Some(stored) = &stop.record.stored
        {
            stop.record.attempt = stored.clone();
            stop.record.stage = AttemptStage::Stored;
            out.push(AttemptEffect::Persist(Box::new(stop.record.clone())));
        }
    }

    /// Waits before the next command, so that a node that keeps refusing does not cause a tight
    /// loop.
    fn delay_next_command(&mut self, latch: LatchNumber, now: u64) {
        if let Some(stop) = self.active_stops.get_mut(&latch) {
            stop.due = now.saturating_add(stop.pause);
            stop.back_off();
        }
    }

    /// Derives an attempt from a latch. `stored` is the attempt that it replaces.
    fn derive(
        &self,
        latch: &RedLatchReceipt,
        stored: Option<&SafetyActionIntent>,
        random: &mut dyn FnMut() -> Digest,
    ) -> SafetyActionIntent {
        let attempt_sequence = stored.map_or(1, |stored| stored.attempt_sequence.saturating_add(1));
        // The idempotency key and the nonce include the sequence number. So they are new even if `random` repeats.
        let mut fresh = |purpose: &[u8]| {
            let sequence = attempt_sequence.to_be_bytes();
            Digest::of_parts(&[purpose, &latch.digest().0, &sequence, &random().0])
        };
        let rebase = AttemptParameters {
            attempt_sequence,
            previous_attempt: stored.map(SafetyActionIntent::digest),
            expected_autonomy_epoch: self.epoch.max(latch.autonomy_epoch),
            attempt_idempotency_key: fresh(b"redlatch/v1/safety-idempotency-key\0"),
            nonce: fresh(b"redlatch/v1/safety-nonce\0"),
        };
        SafetyActionIntent::derive(latch, self.signer.pin, rebase)
    }

    fn stage(&self, latch: LatchNumber) -> Option<AttemptStage> {
        self.active_stops.get(&latch).map(|stop| stop.record.stage)
    }

    fn insert(&mut self, record: StopInProgress, now: u64) {
        self.epoch = self.epoch.max(record.attempt.expected_autonomy_epoch);
        let stop = ActiveStop { pause: RETRY_FIRST_MS, due: now, slow_repeats: 0, record };
        self.active_stops.insert(stop.record.latch.latch_epoch, stop);
    }

    /// The stop that the actuator works on: the stop with the fewest `slow_repeats`, and among those the stop of the
    /// lowest latch. So a stuck stop does not block the others.
    fn current_stop(&self) -> Option<&ActiveStop> {
        let order = |stop: &&ActiveStop| (stop.slow_repeats, stop.record.latch.latch_epoch);
        self.active_stops.values().min_by_key(order)
    }

    /// Sends the next command of the current stop, if it is due.
    fn send_due_command(&mut self, now: u64, out: &mut Vec<AttemptEffect>) {
        let Some(latch) = self.current_stop().map(|stop| stop.record.latch.latch_epoch) else {
            return;
        };
        let Some(stop) = self.active_stops.get_mut(&latch).filter(|stop| stop.due <= now) else {
            return;
        };
        let is_repeat = stop.pause != RETRY_FIRST_MS;
        stop.due = now.saturating_add(stop.pause);
        stop.back_off();
        let record = &stop.record;
        let command = match record.stage {
            AttemptStage::Derived => SafetyCommand::Store(Box::new(record.attempt.clone())),
            AttemptStage::Stored => {
                match Envelope::try_sign(self.signer.scope, &self.signer.key, &SafetyCapability::of(&record.attempt)) {
                    Ok(capability) => SafetyCommand::Prepare(capability),
                    // Signing has failed. The command is due again after the pause.
                    Err(_) => return,
                }
            }
            AttemptStage::Prepared(id) => SafetyCommand::Claim(id),
            AttemptStage::Claimed(id) => SafetyCommand::Finish(id),
        };
        let attempt = record.attempt.digest();
        out.push(AttemptEffect::Submit { latch, attempt, command });
        // The earlier command may have succeeded although its answer was lost. The journal's events will tell.
        if is_repeat {
            out.push(AttemptEffect::FetchEvents(latch));
        }
    }
}

/// Size limit of `StopAttempts::complete_out_of_order`.
const COMPLETE_OUT_OF_ORDER_MAX: usize = 1_024;

impl ActiveStop {
    /// After progress the next command is due at once.
    fn reset_backoff(&mut self, now: u64) {
        self.pause = RETRY_FIRST_MS;
        self.due = now;
        self.slow_repeats = 0;
    }

    /// Doubles the pause. At its maximum, raises `slow_repeats` instead, so that `current_stop` prefers another latch.
    fn back_off(&mut self) {
        self.pause = self.pause.saturating_mul(2);
        if self.pause > RETRY_MAX_MS {
            self.pause = RETRY_MAX_MS;
            self.slow_repeats = self.slow_repeats.saturating_add(1);
        }
    }
}

fn is_older(attempt: &SafetyActionIntent, stored: Option<&SafetyActionIntent>) -> bool {
    stored.is_some_and(|stored| attempt.attempt_sequence < stored.attempt_sequence)
}

/// Whether a stored attempt follows from its latch. The pin and the fields of `AttemptParameters` may have any value.
fn follows_from_latch(attempt: &SafetyActionIntent, record: &StopInProgress) -> bool {
    let pin = attempt.actuator_identity_key_binary_policy_digest;
    let rebase = AttemptParameters {
        attempt_sequence: attempt.attempt_sequence,
        previous_attempt: attempt.previous_attempt_digest,
        expected_autonomy_epoch: attempt.expected_autonomy_epoch,
        attempt_idempotency_key: attempt.attempt_idempotency_key,
        nonce: attempt.nonce,
    };
    SafetyActionIntent::derive(&record.latch, pin, rebase) == *attempt
}

/// Checks that the latch belongs to its RED, and that its mandate follows from this RED. The
/// journal may always widen the mandate to everything. `source` is the frozen intent that the RED
/// names.
fn check_mandate(
    receipt: &RedLatchReceipt,
    chain_place: RedArrival,
    envelope: &Envelope,
    verifier: &RedVerifier,
    source: Option<&Intent>,
) -> Result<(), LatchRefused> {
    let red = verifier.latched_red(envelope)?;
    let is_its_red = match red.entry() {
        Some(entry) => {
            receipt.red_verdict_digest == entry.red_verdict_digest()
                && receipt.sentinel_outbox_epoch == entry.outbox_epoch
                && receipt.sentinel_outbox_root_digest == entry.signed_outbox_root_digest
        }
        None => receipt.red_verdict_digest == red.digest(),
    };
    if !is_its_red {
        return Err(LatchRefused::OtherRed);
    }
    if receipt.mandate == Mandate::everything() {
        return Ok(());
    }
    let source = source.filter(|intent| red.source() == Some(intent.digest()));
    // A mandate of less than everything is valid only for a RED that was latched in the order of the outbox.
    if chain_place == RedArrival::Next && receipt.mandate == red.mandate(source) {
        return Ok(());
    }
    match red.source() {
        Some(intent) if source.is_none() => Err(LatchRefused::SourceMissing(intent)),
        _ => Err(LatchRefused::OtherMandate),
    }
}
