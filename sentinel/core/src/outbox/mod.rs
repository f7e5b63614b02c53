//! The outbox: the sentinel's signed REDs, as the entries of a hash chain without gaps. It never loses a RED, and
//! sends each one until the actuator has completed its stop.
//!
//! ```text
//!   RED requests ─merge─▶ chain ─▶ Persist ─▶ Deliver(actuator) ─▶ Deliver(node 1) …
//!
//!   Chained ──latch──▶ Latched ──stop complete──▶ Terminal ──acknowledged──▶ Closed ─▶ deleted
//!   (an entry's progress; each step needs a proven event, and is stored by the next Persist)
//! ```
//!
//! - **Never lost.** A RED is signed and stored in one step. It is then delivered to all receivers,
//!   with growing pauses, until its latch and the completion of its stop are proven. Every delivery begins with
//!   the first entry that is not acknowledged, and has no gaps.
//! - **Stored without a token.** If the hardware token with the key fails, the RED is chained and stored without its
//!   signature. It withholds intents at once, and is delivered when the token has signed it.
//! - **Bounded.** Equal requests of rules are merged before they are chained. The last slot for incomplete stops
//!   is reserved for a RED on everything. When the other slots are full, further requests join this RED. No request
//!   is dropped.
//! - **Not rolled back.** Other parties remember the last RED that they know ([`RememberingParty`]). If their chain is
//!   longer or different, the outbox is damaged for good. It then allows no GREEN, and chains a RED on everything
//!   after the RED that they know.
//! - **In force until a reset.** The RED of a closed entry is still in force. Only a proven reset that names its stop
//!   ends it.
//! - **Continued after a loss.** If the nodes have lost the journal, every RED in force is signed
//!   again for the new one ([`Outbox::enter_history`]).
//!
//! The outbox accepts no latch, completed stop or reset without proof. It does not close an entry
//! merely because a receiver has it. It never weakens or withdraws a RED.

mod chain;
mod deliver;
mod history;
mod reds_in_force;
mod remembering_parties;
mod request;
mod schedule;
mod stored;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use redlatch_types::event::Event;
use redlatch_types::proven::ProvenEvent;
use redlatch_types::records::{RedLatchReceipt, RedRecord, RedVerdict};
use redlatch_types::{
    Bytes, Canonical, Digest, Envelope, IntentDigest, LatchNumber, NodeId, OutboxEpoch, SignatureScope, SigningKey,
    StopNumber, VerifierId,
};

pub use chain::{ChainFault, ChainOwner, OutboxPosition, verify_chain};
pub use deliver::RedDelivery;
pub use history::OutboxHistory;
pub use reds_in_force::{OutboxStatus, REDS_IN_FORCE_KEPT_MAX, REDS_IN_FORCE_MAX};
pub use remembering_parties::{OtherParties, RememberingParty, VERIFIERS_OFFLINE_MAX};
use request::{MergedRequests, asks_for, coalesce, is_everything, lost_request, verdict_record, widened};
pub use request::{RedRequest, scope_covers};
use schedule::DeliverySchedules;
pub use schedule::{RETRY_FIRST_MS, RETRY_MAX_MS, RedReceiver};
use stored::DecodedOutbox;
pub use stored::{
    CorruptOutbox, EntryLink, EntryProgress, OtherEntries, OutboxDamage, OutboxRecords, OutboxState, OutboxWrite,
    RedInForce, StoredEntry,
};

/// Most entries whose stop is not complete. The last slot is reserved for a RED on everything.
pub const INCOMPLETE_STOPS_MAX: usize = 128;
/// Most entries in the store. A closed entry stays until all earlier ones are closed.
pub const KEPT_MAX: usize = 2 * INCOMPLETE_STOPS_MAX;
/// Most bytes of one delivery. The rest follows after the acknowledgement.
pub const SEGMENT_BYTES_MAX: usize = 192 * 1024;

/// Whether the state of the outbox allows a GREEN.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutboxHealth {
    /// The outbox has room, and no party remembers more than it holds.
    Healthy,
    /// Some parties have not said since the start what they remember.
    Unconfirmed,
    /// At most the reserved slot is free.
    Full,
    /// A party remembers a longer or different chain.
    Damaged,
}

impl fmt::Display for OutboxHealth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            OutboxHealth::Healthy => "sound",
            OutboxHealth::Unconfirmed => "not yet compared with what others remember",
            OutboxHealth::Full => "no room but for a RED of scope everything",
            OutboxHealth::Damaged => "others remember another chain",
        })
    }
}

/// Evidence that the actuator has lost REDs: it remembers fewer than it had acknowledged before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ActuatorRollback {
    /// The last RED that it had acknowledged.
    pub acknowledged: OutboxEpoch,
    /// The last RED that it remembered afterwards.
    pub remembered: OutboxEpoch,
}

impl fmt::Display for ActuatorRollback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the actuator has stored RED {} and remembers RED {}: its disk went back in time",
            self.acknowledged, self.remembered
        )
    }
}

/// The work for the caller, in order. If a `Persist` fails, the caller must do nothing after it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OutboxEffect {
    /// Write and sync.
    Persist(Box<OutboxWrite>),
    /// Send this delivery. If the actuator answers, the caller passes the answer to `handle_answer`.
    Deliver(RedDelivery),
    /// Tell the operator that the outbox is damaged.
    Alarm(OutboxDamage),
}

/// The sentinel that writes the outbox.
#[derive(Debug)]
pub struct OutboxWriter {
    /// Organism and its epoch.
    pub scope: SignatureScope,
    /// The sentinel's key.
    pub key: SigningKey,
    /// Nodes of the roster.
    pub nodes: Vec<NodeId>,
    /// The parties that remember the outbox, besides journal and actuator.
    pub others: OtherParties,
}

/// The outbox.
#[derive(Debug)]
pub struct Outbox {
    writer: OutboxWriter,
    state: OutboxState,
    entries: BTreeMap<OutboxEpoch, StoredEntry>,
    /// The decoded content of each entry: scope, verbs and reason.
    verdicts: BTreeMap<OutboxEpoch, RedVerdict>,
    /// The parties that have said since the start what they remember.
    answered_by: BTreeSet<RememberingParty>,
    /// The position in the counter file, which is a copy on other storage. `None` until that file was read.
    counter_position: Option<OutboxPosition>,
    /// The highest number that the actuator has acknowledged.
    acknowledged: OutboxEpoch,
    /// The first answer in which the actuator named a lower number than it had acknowledged.
    actuator_rollback: Option<ActuatorRollback>,
    schedules: DeliverySchedules,
    /// Changes since the last write.
    pending_write: Option<PendingWrite>,
}

/// Changes for the next [`OutboxEffect::Persist`].
#[derive(Debug)]
struct PendingWrite {
    expected_generation: Option<u64>,
    other_entries: OtherEntries,
    put: BTreeSet<OutboxEpoch>,
    delete: Vec<OutboxEpoch>,
}

impl Outbox {
    /// The outbox of a new sentinel that never had one.
    pub fn first(writer: OutboxWriter, out: &mut Vec<OutboxEffect>) -> Outbox {
        Outbox::create(writer, None, None, out)
    }

    /// Creates a damaged outbox in place of one whose records are missing or unreadable. It raises a RED on
    /// everything as soon as any party says what it remembers. `generation` comes from the store, if that can be read.
    pub fn after_loss(writer: OutboxWriter, generation: Option<u64>, out: &mut Vec<OutboxEffect>) -> Outbox {
        let outbox = Outbox::create(writer, Some(OutboxDamage::Lost), generation, out);
        out.push(OutboxEffect::Alarm(OutboxDamage::Lost));
        outbox
    }

    fn create(
        writer: OutboxWriter,
        damage: Option<OutboxDamage>,
        stored_generation: Option<u64>,
        out: &mut Vec<OutboxEffect>,
    ) -> Outbox {
        let state = OutboxState {
            generation: stored_generation.map_or(1, |it| it.saturating_add(1)),
            last_deleted: OutboxPosition::ZERO,
            last_red: OutboxPosition::ZERO,
            highest_remembered: OutboxEpoch(0),
            damage,
            reds_in_force: Vec::new(),
            history: None,
        };
        let mut outbox = Outbox::from_records(writer, state, BTreeMap::new(), stored_generation);
        outbox.plan_write(None).other_entries = OtherEntries::Delete;
        // A new outbox has nothing to deliver, so the time does not matter.
        outbox.write_and_deliver(0, out);
        outbox
    }

    /// Opens the stored outbox, and raises its generation. Every write checks that number, so an earlier process that
    /// still runs cannot write any more.
    ///
    /// # Errors
    /// [`CorruptOutbox`] if the records are missing or unreadable, or do not form a complete chain.
    pub fn open(
        writer: OutboxWriter,
        records: &OutboxRecords,
        now: u64,
        out: &mut Vec<OutboxEffect>,
    ) -> Result<Outbox, CorruptOutbox> {
        let owner = ChainOwner { organism_id: writer.scope.organism_id, key: writer.key.public_key() };
        let may_be_unsigned = writer.key.is_external();
        let DecodedOutbox { mut state, entries } = stored::decode(owner, records, may_be_unsigned)?;
        let stored_generation = state.generation;
        state.generation = stored_generation.saturating_add(1);
        let mut outbox = Outbox::from_records(writer, state, entries, Some(stored_generation));
        outbox.schedules.make_due(now);
        outbox.write_and_deliver(now, out);
        Ok(outbox)
    }

    /// An outbox with these records. Its first write expects this generation in the store.
    fn from_records(
        writer: OutboxWriter,
        state: OutboxState,
        entries: BTreeMap<OutboxEpoch, StoredEntry>,
        expected_generation: Option<u64>,
    ) -> Outbox {
        let verdicts =
            entries.iter().filter_map(|(number, entry)| Some((*number, verdict_of(&entry.envelope)?))).collect();
        Outbox {
            schedules: DeliverySchedules::new(&writer.nodes, state.last_deleted.number),
            writer,
            state,
            entries,
            verdicts,
            answered_by: BTreeSet::new(),
            counter_position: None,
            acknowledged: OutboxEpoch(0),
            actuator_rollback: None,
            pending_write: Some(PendingWrite {
                expected_generation,
                other_entries: OtherEntries::Keep,
                put: BTreeSet::new(),
                delete: Vec::new(),
            }),
        }
    }

    /// The position of the last entry.
    pub fn last_red(&self) -> OutboxPosition {
        self.state.last_red
    }

    /// How many processes have opened the outbox, including this one.
    pub fn generation(&self) -> u64 {
        self.state.generation
    }

    /// The highest number that the actuator has acknowledged since this process started. Answers to
    /// later messages must name at least this number.
    pub fn acknowledged(&self) -> OutboxEpoch {
        self.acknowledged
    }

    /// The first loss of memory of the actuator since this process started.
    pub fn actuator_rollback(&self) -> Option<ActuatorRollback> {
        self.actuator_rollback
    }

    /// Handles an answer of the actuator. `acknowledged` is the value of [`Outbox::acknowledged`] when the request was
    /// sent. If the answer is lower, the actuator has lost REDs. The present value would not do for this test, because
    /// answers can overtake each other.
    pub fn handle_answer(
        &mut self,
        acknowledged: OutboxEpoch,
        remembered: OutboxPosition,
        now: u64,
        out: &mut Vec<OutboxEffect>,
    ) {
        if remembered.number < acknowledged {
            self.actuator_rollback.get_or_insert(ActuatorRollback { acknowledged, remembered: remembered.number });
        }
        self.handle_remembered(RememberingParty::Actuator, remembered, now, out);
    }

    /// The stored entries with their progress.
    pub fn entries(&self) -> impl Iterator<Item = (OutboxEpoch, &StoredEntry)> {
        self.entries.iter().map(|(number, entry)| (*number, entry))
    }

    /// Whether the state of the outbox allows a GREEN.
    pub fn health(&self) -> OutboxHealth {
        if self.state.damage.is_some() {
            OutboxHealth::Damaged
        } else if !self.missing_answers().is_empty() {
            OutboxHealth::Unconfirmed
        } else if !self.has_room() {
            OutboxHealth::Full
        } else {
            OutboxHealth::Healthy
        }
    }

    /// The part of the outbox that the judge needs.
    pub fn outbox_status(&self) -> OutboxStatus<'_> {
        OutboxStatus { health: self.health(), reds_in_force: &self.state.reds_in_force }
    }

    /// When [`Outbox::handle_timeout`] is due next. `None` if nothing is pending.
    pub fn next_wakeup(&self) -> Option<u64> {
        self.schedules.next_due()
    }

    /// Repeats the deliveries that are due.
    pub fn handle_timeout(&mut self, now: u64, out: &mut Vec<OutboxEffect>) {
        self.write_and_deliver(now, out);
    }

    /// Switches to the nodes and verifiers of a new roster.
    pub fn handle_roster(
        &mut self,
        nodes: &[NodeId],
        verifiers: BTreeSet<VerifierId>,
        now: u64,
        out: &mut Vec<OutboxEffect>,
    ) {
        self.writer.others.verifiers = verifiers;
        self.schedules.set_nodes(nodes, self.state.last_deleted.number);
        self.schedules.make_due(now);
        self.write_and_deliver(now, out);
    }

    /// Chains REDs, stores them in one write and sends them. Returns the entry number for each
    /// request. Never refuses.
    pub fn handle_reds(&mut self, reds: Vec<RedRequest>, now: u64, out: &mut Vec<OutboxEffect>) -> Vec<OutboxEpoch> {
        let MergedRequests { requests, indexes } = coalesce(reds);
        let numbers: Vec<_> = requests.iter().map(|red| self.entry_for(red)).collect();
        self.schedules.make_due(now);
        self.write_and_deliver(now, out);
        indexes.into_iter().filter_map(|index| numbers.get(index).copied()).collect()
    }

    /// Like [`Outbox::handle_reds`], for the order of an officer. While the outbox has room, an order joins no other
    /// RED, so that those who reset read each person and each reason.
    pub fn handle_order(&mut self, order: &RedRequest, now: u64, out: &mut Vec<OutboxEffect>) -> OutboxEpoch {
        let number = self.new_entry(order);
        self.schedules.make_due(now);
        self.write_and_deliver(now, out);
        number
    }

    /// Compares the outbox with the last RED that a party remembers. The actuator's answer also
    /// acknowledges all entries up to that RED.
    pub fn handle_remembered(
        &mut self,
        party: RememberingParty,
        remembered: OutboxPosition,
        now: u64,
        out: &mut Vec<OutboxEffect>,
    ) {
        let is_actuator = party == RememberingParty::Actuator;
        self.record_answer(party, remembered);
        let agrees = self.compare_remembered(remembered, now, out);
        if self.state.damage.is_some() && !self.has_red_on_everything() {
            self.raise_red_on_everything(&lost_request(), now);
        }
        if agrees && remembered.number > self.state.highest_remembered {
            self.state.highest_remembered = remembered.number;
            self.plan_write(None);
        }
        if is_actuator {
            self.acknowledged = self.acknowledged.max(remembered.number);
            let delivered_through = if agrees { remembered.number } else { self.state.last_deleted.number };
            self.acknowledge(delivered_through, now);
        }
        self.write_and_deliver(now, out);
    }

    /// Updates the entries with a proven event: a latch, a completed stop, an acknowledgement or a
    /// reset. Ignores other events, and leaves that are older than the present history.
    pub fn handle_event(&mut self, event: &ProvenEvent, now: u64, out: &mut Vec<OutboxEffect>) {
        if !self.is_before_history(event.index()) {
            self.follow_event(event.event(), now, out);
        }
        self.write_and_deliver(now, out);
    }

    fn follow_event(&mut self, event: &Event, now: u64, out: &mut Vec<OutboxEffect>) {
        let own_key = self.writer.key.public_key();
        match event {
            Event::RedLatched { receipt, stop, envelope: red, .. } if red.key == own_key => {
                self.handle_latch(receipt, stop.number, now, out);
            }
            Event::SafetyTerminal { latch, .. } => {
                self.advance(EntryProgress::Latched(*latch), EntryProgress::Terminal(*latch), now)
            }
            Event::OutboxAcknowledged { latch, .. } => self.close(*latch, now),
            Event::StopsReset { stops: stop_numbers } => self.reset(stop_numbers),
            Event::Bootstrapped { .. }
            | Event::Ticked { .. }
            | Event::QuorumKeyActivated { .. }
            | Event::Frozen { .. }
            | Event::Authorized { .. }
            | Event::Prepared { .. }
            | Event::Committed { .. }
            | Event::Aborted { .. }
            | Event::Withdrawn { .. }
            | Event::EffectClaimed { .. }
            | Event::EffectReported { .. }
            | Event::EffectWithheld { .. }
            | Event::RedLatched { .. }
            | Event::RedChained { .. }
            | Event::GrantRevoked { .. }
            | Event::GrantDemoted { .. }
            | Event::SafetyIntentStored { .. }
            | Event::SafetyPrepared { .. }
            | Event::LatchCommitting { .. }
            | Event::SafetyCommitted { .. }
            | Event::EpochPublished { .. }
            | Event::Refused { .. }
            | Event::StateRoot { .. }
            | Event::ChallengeIssued { .. }
            | Event::Activated { .. }
            | Event::ConstitutionAmended { .. }
            | Event::GrantGiven { .. }
            | Event::SubjectChanged { .. }
            | Event::HumanKeyChanged { .. }
            | Event::RosterChanged { .. }
            | Event::QuorumKeyVoided { .. }
            | Event::RootActed { .. }
            | Event::FeatureLevelRaised { .. }
            | Event::EffectResolved { .. }
            | Event::NodeRejoined { .. }
            | Event::StopPathProven { .. }
            | Event::RollbackOrdered { .. }
            | Event::BootCounted { .. }
            | Event::ApprovalRecorded { .. }
            | Event::DeclineRecorded { .. }
            | Event::Declined { .. }
            | Event::Mission { .. }
            | Event::MissionsRecorded { .. }
            | Event::Voided { .. }
            | Event::CheckRequested { .. }
            | Event::CheckReported { .. }
            | Event::GateReported { .. }
            | Event::Queue { .. }
            | Event::Evidence { .. }
            | Event::HeadAdopted { .. }
            | Event::RepositoryAdded { .. } => {}
        }
    }

    /// Returns the number of the entry for `red`: an incomplete one that asks for as much, or a new one.
    fn entry_for(&mut self, red: &RedRequest) -> OutboxEpoch {
        self.find_incomplete_entry(|verdict, source| asks_for(verdict, source, red))
            .unwrap_or_else(|| self.new_entry(red))
    }

    /// Chains `red`, and returns its number. If the outbox has no room, returns the RED on everything in the reserved
    /// slot.
    fn new_entry(&mut self, red: &RedRequest) -> OutboxEpoch {
        if self.has_room() {
            return self.append(red, EntryLink::Previous);
        }
        let on_everything = self.find_incomplete_entry(|verdict, _| is_everything(verdict));
        on_everything.unwrap_or_else(|| self.append(&widened(red), EntryLink::Previous))
    }

    /// Whether more than the reserved slot is free.
    fn has_room(&self) -> bool {
        let incomplete = self.entries.values().filter(|entry| is_stop_incomplete(entry.progress));
        incomplete.count() + 1 < INCOMPLETE_STOPS_MAX && self.entries.len() + 1 < KEPT_MAX
    }

    /// The first entry with an incomplete stop whose verdict and source match.
    fn find_incomplete_entry(
        &self,
        matches: impl Fn(&RedVerdict, Option<IntentDigest>) -> bool,
    ) -> Option<OutboxEpoch> {
        let incomplete = self.entries.iter().filter(|(_, entry)| is_stop_incomplete(entry.progress));
        incomplete
            .filter_map(|(number, entry)| {
                let verdict = self.verdicts.get(number)?;
                let record = record_of(&entry.envelope)?;
                matches(verdict, record.source_intent_digest).then_some(*number)
            })
            .next()
    }

    /// Signs `red` as the next entry of the chain. Returns its number.
    fn append(&mut self, red: &RedRequest, link: EntryLink) -> OutboxEpoch {
        if let EntryLink::Remembered(remembered) = link {
            self.state.last_red = remembered;
        }
        let verdict = verdict_record(red);
        let red_verdict = Bytes(verdict.to_canonical());
        let number = self.state.last_red.number.next();
        let hash =
            RedRecord::root_after(&self.state.last_red.hash, number, &Digest::of(&red_verdict.0), red.source.as_ref());
        let record = RedRecord {
            outbox_epoch: number,
            previous_outbox_root_digest: self.state.last_red.hash,
            red_verdict,
            source_intent_digest: red.source,
            signed_outbox_root_digest: hash,
            protected_latest_outbox_epoch: self.state.highest_remembered,
        };
        let entry = StoredEntry {
            envelope: Envelope::sign(self.writer.scope, &self.writer.key, &record),
            progress: EntryProgress::Chained,
            link,
        };
        self.entries.insert(number, entry);
        self.verdicts.insert(number, verdict);
        self.state.last_red = OutboxPosition { number, hash };
        self.add_red_in_force(number, red);
        self.plan_write(Some(number));
        number
    }

    /// Returns whether this chain contains `remembered`. If the chain contradicts it, marks the outbox as damaged. If
    /// it is later than the chain's end, also chains a RED on everything after it.
    fn compare_remembered(&mut self, remembered: OutboxPosition, now: u64, out: &mut Vec<OutboxEffect>) -> bool {
        if remembered.number > self.state.last_red.number {
            self.mark_damaged(OutboxDamage::RolledBack(remembered), out);
            self.append(&lost_request(), EntryLink::Remembered(remembered));
            self.schedules.make_due(now);
            return false;
        }
        match self.hash_at(remembered.number) {
            Some(hash) if hash != remembered.hash => {
                self.mark_damaged(OutboxDamage::Forked(remembered), out);
                false
            }
            Some(_) => true,
            // The entry was closed and deleted, so this old position cannot be checked. That is no damage.
            None => false,
        }
    }

    /// Marks the outbox as damaged, and reports new damage to the operator.
    fn mark_damaged(&mut self, damage: OutboxDamage, out: &mut Vec<OutboxEffect>) {
        if self.state.damage != Some(damage) {
            self.state.damage = Some(damage);
            self.plan_write(None);
            out.push(OutboxEffect::Alarm(damage));
        }
    }

    fn raise_red_on_everything(&mut self, red: &RedRequest, now: u64) {
        self.append(red, EntryLink::Previous);
        self.schedules.make_due(now);
    }

    /// The chain's hash after `number`. `None` if it is not stored any more.
    fn hash_at(&self, number: OutboxEpoch) -> Option<Digest> {
        if number == OutboxEpoch(0) {
            return Some(Digest::ZERO);
        }
        if number == self.state.last_deleted.number {
            return Some(self.state.last_deleted.hash);
        }
        let entry = self.entries.get(&number)?;
        Some(record_of(&entry.envelope)?.signed_outbox_root_digest)
    }

    /// Records that the actuator has all entries up to `number`.
    fn acknowledge(&mut self, number: OutboxEpoch, now: u64) {
        let through = number.max(self.state.last_deleted.number);
        if let Some(schedule) = self.schedules.schedule_mut(RedReceiver::Actuator) {
            let has_progressed = through > schedule.acknowledged;
            // The number may also go back. The actuator then gets these entries again.
            schedule.acknowledged = through;
            if has_progressed {
                schedule.make_due(now);
            }
        }
    }

    /// Records the latch of a RED. If the RED is unknown or contradicts the chain, marks the outbox as damaged.
    fn handle_latch(
        &mut self,
        receipt: &RedLatchReceipt,
        stop_number: StopNumber,
        now: u64,
        out: &mut Vec<OutboxEffect>,
    ) {
        let remembered =
            OutboxPosition { number: receipt.sentinel_outbox_epoch, hash: receipt.sentinel_outbox_root_digest };
        let is_own_entry = self.hash_at(remembered.number) == Some(remembered.hash);
        if remembered.number == OutboxEpoch(0) {
            // Number 0 means that the journal could not read the RED. This outbox creates only readable REDs, so
            // another writer has used its key.
            self.mark_damaged(OutboxDamage::Forked(remembered), out);
        }
        // Called for its effect: a contradiction marks the outbox as damaged.
        self.compare_remembered(remembered, now, out);
        if self.state.damage.is_some() && !self.has_red_on_everything() {
            self.raise_red_on_everything(&lost_request(), now);
        }
        let latched = EntryProgress::Latched(receipt.latch_epoch);
        if let Some(entry) = self.entries.get_mut(&remembered.number)
            && is_own_entry
            && entry.progress == EntryProgress::Chained
        {
            entry.progress = latched;
            if let Some(red) = self.red_in_force_mut(remembered.number) {
                red.stop_number = Some(stop_number);
            }
            self.plan_write(Some(remembered.number));
            self.schedules.make_due(now);
        }
    }

    /// Finds the entry whose progress is `from`, and sets its progress to `to`. Does nothing without such an entry.
    fn advance(&mut self, from: EntryProgress, to: EntryProgress, now: u64) {
        let found = self.entries.iter_mut().find(|(_, entry)| entry.progress == from);
        if let Some((number, entry)) = found {
            entry.progress = to;
            let number = *number;
            if to == EntryProgress::Closed
                && let Some(red) = self.red_in_force_mut(number)
            {
                // The stop is complete, but the RED is still in force.
                red.is_stop_complete = true;
            }
            self.plan_write(Some(number));
            self.schedules.make_due(now);
        }
    }

    /// Closes the entry of a latch whose acknowledgement is in the journal.
    fn close(&mut self, latch: LatchNumber, now: u64) {
        self.advance(EntryProgress::Terminal(latch), EntryProgress::Closed, now);
        self.prune();
    }

    /// Deletes closed entries from the front.
    fn prune(&mut self) {
        while let Some((number, entry)) = self.entries.first_key_value() {
            if entry.progress != EntryProgress::Closed {
                break;
            }
            let number = *number;
            if let Some(hash) = self.hash_at(number) {
                self.state.last_deleted = OutboxPosition { number, hash };
            }
            self.entries.remove(&number);
            self.verdicts.remove(&number);
            let pending_write = self.plan_write(None);
            pending_write.put.remove(&number);
            pending_write.delete.push(number);
        }
    }

    /// Plans a write of the state record, and of `entry` if it is given. Returns all planned changes.
    fn plan_write(&mut self, entry: Option<OutboxEpoch>) -> &mut PendingWrite {
        let generation = self.state.generation;
        let pending_write = self.pending_write.get_or_insert_with(|| PendingWrite {
            expected_generation: Some(generation),
            other_entries: OtherEntries::Keep,
            put: BTreeSet::new(),
            delete: Vec::new(),
        });
        pending_write.put.extend(entry);
        pending_write
    }

    /// Checks the conditions that hold after every input. For tests and simulation.
    ///
    /// # Panics
    /// If an entry is missing in the stored chain, or if no delivery is planned for an entry that
    /// is not closed.
    pub fn check(&self) {
        let last = self.entries.last_key_value().map(|(number, _)| *number);
        assert_eq!(last.unwrap_or(self.state.last_deleted.number), self.state.last_red.number);
        let mut before = self.state.last_deleted.number;
        for (number, entry) in &self.entries {
            assert!(entry.link != EntryLink::Previous || *number == before.next());
            before = *number;
        }
        let is_pending = self.entries.values().any(|entry| entry.progress != EntryProgress::Closed);
        // One receiver is the actuator.
        let has_nodes = self.schedules.receivers().len() > 1;
        assert!(!is_pending || !has_nodes || self.next_wakeup().is_some());
        assert!(self.pending_write.is_none());
    }
}

fn is_stop_incomplete(progress: EntryProgress) -> bool {
    matches!(progress, EntryProgress::Chained | EntryProgress::Latched(_))
}

fn record_of(envelope: &Envelope) -> Option<RedRecord> {
    RedRecord::from_canonical(&envelope.body.0).ok()
}

pub(crate) fn verdict_of(envelope: &Envelope) -> Option<RedVerdict> {
    RedVerdict::from_canonical(&record_of(envelope)?.red_verdict.0).ok()
}
