//! The outbox: the sentinel's signed REDs, in a hash chain without gaps. It never loses a RED, and
//! sends each one until its stop is complete.
//!
//! The journal *latches* a RED: it records the RED, and freezes its scope. Later a *terminal* event records that the
//! actuator has completed the stop. An *entry* is one RED of the chain, and is *open* until its stop is complete.
//! Its *root* is the chain's hash after it. The *base* is the last entry that was closed and deleted.
//!
//! ```text
//!   RED requests ─merge─▶ chain ─▶ Persist ─▶ Deliver(actuator) ─▶ Deliver(node 1) …
//!
//!   Chained ──latch──▶ Latched ──terminal──▶ Terminal ──acknowledged──▶ Closed ─▶ deleted
//!   (an entry's progress; each step needs a proven event, and is stored by the next Persist)
//! ```
//!
//! - **Never lost.** A RED is signed and stored in one step. It is then delivered to all receivers,
//!   with growing pauses, until a latch and a terminal event are proven. Every delivery begins with
//!   the first entry that is not acknowledged, and has no gaps.
//! - **Stored without a token.** If the hardware token with the key fails, the RED is chained and stored without its
//!   signature. It withholds intents at once, and is delivered when the token has signed it.
//! - **Bounded.** Equal requests of rules are merged before they are chained. The last slot for open entries
//!   is reserved for a RED of scope *everything*. When the other slots are full, further requests
//!   join this RED. No request is dropped.
//! - **Not rolled back.** Other parties remember a *head*, the number and hash of the last RED that
//!   they know ([`Memory`]). The outbox is compared with these heads. If their chain is longer or
//!   different, the outbox is damaged for good. It then allows no GREEN, and chains a RED of scope
//!   *everything* after the head that they know.
//! - **In force until a reset.** The RED of a closed entry still stands. Each latch has a *ground*,
//!   a numbered reason for the freeze. Only a proven `GroundsReset` that names this ground ends the
//!   RED.
//! - **Continued after a loss.** If the nodes have lost the journal, every RED in force is signed
//!   again for the new one ([`Outbox::enter_history`]).
//!
//! The outbox accepts no latch, terminal state or reset without proof. It does not close an entry
//! merely because a receiver has it. It never weakens or withdraws a RED.

mod chain;
mod deliver;
mod history;
mod lanes;
mod memories;
mod request;
mod standing;
mod stored;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use redlatch_types::event::Event;
use redlatch_types::proven::ProvenEvent;
use redlatch_types::records::{RedLatchReceipt, RedRecord, RedVerdict};
use redlatch_types::{
    Bytes, Canonical, Digest, Envelope, GroundNumber, IntentDigest, LatchNumber, NodeId, OutboxEpoch, Scope,
    SigningKey, VerifierId,
};

pub use chain::{ChainFault, Head, Owner, verify_chain};
pub use deliver::Delivery;
pub use history::OutboxHistory;
use lanes::Lanes;
pub use lanes::{RETRY_FIRST_MS, RETRY_MAX_MS, Receiver};
pub use memories::{Memory, OtherMemories, VERIFIERS_OFFLINE_MAX};
pub use request::{RedRequest, stops};
use request::{asks_for, coalesce, is_everything, lost_request, verdict_record, widened};
pub use standing::{OutboxStatus, STANDING_KEPT_MAX, STANDING_MAX};
pub use stored::{Corrupt, Damage, Found, Keep, Link, OutboxState, Progress, RedInForce, StoredEntry, Write};

/// Most entries whose stop is not complete. The last slot is reserved for scope *everything*.
pub const OPEN_MAX: usize = 128;
/// Most entries in the store. A closed entry stays until all earlier ones are closed.
pub const KEPT_MAX: usize = 2 * OPEN_MAX;
/// Most bytes of one delivery. The rest follows after the acknowledgement.
pub const SEGMENT_BYTES_MAX: usize = 192 * 1024;

/// Whether the state of the outbox allows a GREEN.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Health {
    /// The outbox has room, and no party remembers more than it holds.
    Sound,
    /// Some parties have not said since the start what they remember.
    Unconfirmed,
    /// At most the reserved slot is free.
    Full,
    /// A party remembers a longer or different chain.
    Damaged,
}

impl fmt::Display for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Health::Sound => "sound",
            Health::Unconfirmed => "not yet compared with what others remember",
            Health::Full => "no room but for a RED of scope everything",
            Health::Damaged => "others remember another chain",
        })
    }
}

/// Evidence that the actuator has lost REDs: it remembers fewer than it had acknowledged before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Forgotten {
    /// The last RED that it had acknowledged.
    pub stored: OutboxEpoch,
    /// The last RED that it remembered afterwards.
    pub remembered: OutboxEpoch,
}

impl fmt::Display for Forgotten {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the actuator has stored RED {} and remembers RED {}: its disk went back in time",
            self.stored, self.remembered
        )
    }
}

/// The work for the caller, in order. If a `Persist` fails, the caller must do nothing after it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Write and sync.
    Persist(Box<Write>),
    /// Send this delivery. If the actuator answers, the caller passes the answer to `handle_answer`.
    Deliver(Delivery),
    /// Tell the operator that the outbox is damaged.
    Alarm(Damage),
}

/// The sentinel that writes the outbox.
#[derive(Debug)]
pub struct Writer {
    /// Organism and its epoch.
    pub scope: Scope,
    /// The sentinel's key.
    pub key: SigningKey,
    /// Nodes of the roster.
    pub nodes: Vec<NodeId>,
    /// The parties that remember the outbox, besides journal and actuator.
    pub others: OtherMemories,
}

/// The outbox.
#[derive(Debug)]
pub struct Outbox {
    writer: Writer,
    state: OutboxState,
    entries: BTreeMap<OutboxEpoch, StoredEntry>,
    /// The decoded content of each entry: scope, verbs and reason.
    verdicts: BTreeMap<OutboxEpoch, RedVerdict>,
    /// The parties that have said since the start what they remember.
    answered_by: BTreeSet<Memory>,
    /// The head in the counter file, which is a copy on other storage. `None` until that file was read.
    counter_head: Option<Head>,
    /// The highest number that the actuator has acknowledged.
    acknowledged: OutboxEpoch,
    /// The first answer in which the actuator named a lower number than it had acknowledged.
    forgotten: Option<Forgotten>,
    lanes: Lanes,
    /// Changes since the last write.
    unwritten: Option<Unwritten>,
}

/// Changes for the next [`Effect::Persist`].
#[derive(Debug)]
struct Unwritten {
    expected_generation: Option<u64>,
    keep: Keep,
    put: BTreeSet<OutboxEpoch>,
    delete: Vec<OutboxEpoch>,
}

impl Outbox {
    /// The outbox of a new sentinel that never had one.
    pub fn first(writer: Writer, out: &mut Vec<Effect>) -> Outbox {
        Outbox::created(writer, None, None, out)
    }

    /// Creates a damaged outbox in place of one whose records are missing or unreadable. It raises a RED of
    /// scope *everything* as soon as any party says which head it remembers. `generation` is the writer generation in
    /// the store, if that can be read.
    pub fn after_loss(writer: Writer, generation: Option<u64>, out: &mut Vec<Effect>) -> Outbox {
        let outbox = Outbox::created(writer, Some(Damage::Lost), generation, out);
        out.push(Effect::Alarm(Damage::Lost));
        outbox
    }

    fn created(
        writer: Writer,
        damage: Option<Damage>,
        stored_generation: Option<u64>,
        out: &mut Vec<Effect>,
    ) -> Outbox {
        let state = OutboxState {
            generation: stored_generation.map_or(1, |g| g.saturating_add(1)),
            base: Head::ZERO,
            head: Head::ZERO,
            protected: OutboxEpoch(0),
            damage,
            standing: Vec::new(),
            entered: None,
        };
        let mut outbox = Outbox::from_records(writer, state, BTreeMap::new(), stored_generation);
        outbox.plan_write(None).keep = Keep::Nothing;
        // A new outbox has nothing to deliver, so the time does not matter.
        outbox.write_and_deliver(0, out);
        outbox
    }

    /// Opens the stored outbox, and raises its *writer generation*. That number counts the processes that have opened
    /// the outbox, and every write checks it. So an earlier process that still runs cannot write any more.
    ///
    /// # Errors
    /// [`Corrupt`] if the records are missing or unreadable, or do not form a complete chain.
    pub fn open(writer: Writer, found: &Found, now: u64, out: &mut Vec<Effect>) -> Result<Outbox, Corrupt> {
        let owner = Owner { organism_id: writer.scope.organism_id, key: writer.key.public_key() };
        let may_be_unsigned = writer.key.is_external();
        let (mut state, entries) = stored::read(owner, found, may_be_unsigned)?;
        let stored_generation = state.generation;
        state.generation = stored_generation.saturating_add(1);
        let mut outbox = Outbox::from_records(writer, state, entries, Some(stored_generation));
        outbox.lanes.make_due(now);
        outbox.write_and_deliver(now, out);
        Ok(outbox)
    }

    /// An outbox with these records. Its first write expects this generation in the store.
    fn from_records(
        writer: Writer,
        state: OutboxState,
        entries: BTreeMap<OutboxEpoch, StoredEntry>,
        expected_generation: Option<u64>,
    ) -> Outbox {
        let verdicts =
            entries.iter().filter_map(|(number, entry)| Some((*number, verdict_of(&entry.envelope)?))).collect();
        Outbox {
            lanes: Lanes::new(&writer.nodes, state.base.number),
            writer,
            state,
            entries,
            verdicts,
            answered_by: BTreeSet::new(),
            counter_head: None,
            acknowledged: OutboxEpoch(0),
            forgotten: None,
            unwritten: Some(Unwritten {
                expected_generation,
                keep: Keep::Rest,
                put: BTreeSet::new(),
                delete: Vec::new(),
            }),
        }
    }

    /// Number and root of the last entry.
    pub fn head(&self) -> Head {
        self.state.head
    }

    /// The writer generation of this process.
    pub fn generation(&self) -> u64 {
        self.state.generation
    }

    /// The highest number that the actuator has acknowledged since this process started. Answers to
    /// later messages must name at least this number.
    pub fn stored(&self) -> OutboxEpoch {
        self.acknowledged
    }

    /// The first loss of memory of the actuator since this process started.
    pub fn forgotten(&self) -> Option<Forgotten> {
        self.forgotten
    }

    /// Handles an answer of the actuator, which names the head `known`. `stored` is the value of [`Outbox::stored`]
    /// when the request was sent. If `known` is lower, the actuator has forgotten REDs. The present value would not do
    /// for this test, because answers can overtake each other.
    pub fn handle_answer(&mut self, stored: OutboxEpoch, known: Head, now: u64, out: &mut Vec<Effect>) {
        let remembered = known.number;
        if remembered < stored {
            let forgotten = Forgotten { stored, remembered };
            self.forgotten.get_or_insert(forgotten);
        }
        self.handle_remembered(Memory::Actuator, known, now, out);
    }

    /// The stored entries with their progress.
    pub fn entries(&self) -> impl Iterator<Item = (OutboxEpoch, &StoredEntry)> {
        self.entries.iter().map(|(number, entry)| (*number, entry))
    }

    /// Whether the state of the outbox allows a GREEN.
    pub fn health(&self) -> Health {
        if self.state.damage.is_some() {
            Health::Damaged
        } else if !self.missing_answers().is_empty() {
            Health::Unconfirmed
        } else if !self.has_room() {
            Health::Full
        } else {
            Health::Sound
        }
    }

    /// The part of the outbox that the judge needs.
    pub fn outbox_status(&self) -> OutboxStatus<'_> {
        OutboxStatus { health: self.health(), standing: &self.state.standing }
    }

    /// When [`Outbox::handle_timeout`] is due next. `None` if nothing is pending.
    pub fn next_wakeup(&self) -> Option<u64> {
        self.lanes.next_due()
    }

    /// Repeats the deliveries that are due.
    pub fn handle_timeout(&mut self, now: u64, out: &mut Vec<Effect>) {
        self.write_and_deliver(now, out);
    }

    /// Switches to the nodes and verifiers of a new roster.
    pub fn handle_roster(
        &mut self,
        nodes: &[NodeId],
        verifiers: BTreeSet<VerifierId>,
        now: u64,
        out: &mut Vec<Effect>,
    ) {
        self.writer.others.verifiers = verifiers;
        self.lanes.set_nodes(nodes, self.state.base.number);
        self.lanes.make_due(now);
        self.write_and_deliver(now, out);
    }

    /// Chains REDs, stores them in one write and sends them. Returns the entry number for each
    /// request. Never refuses.
    pub fn handle_reds(&mut self, reds: Vec<RedRequest>, now: u64, out: &mut Vec<Effect>) -> Vec<OutboxEpoch> {
        let (merged, indexes) = coalesce(reds);
        let numbers: Vec<_> = merged.iter().map(|red| self.entry_for(red)).collect();
        self.lanes.make_due(now);
        self.write_and_deliver(now, out);
        indexes.into_iter().filter_map(|index| numbers.get(index).copied()).collect()
    }

    /// Like [`Outbox::handle_reds`], for the order of an officer. While the outbox has room, an order joins no other
    /// RED, so that those who reset read each person and each reason.
    pub fn handle_order(&mut self, order: &RedRequest, now: u64, out: &mut Vec<Effect>) -> OutboxEpoch {
        let number = self.new_entry(order);
        self.lanes.make_due(now);
        self.write_and_deliver(now, out);
        number
    }

    /// Compares the outbox with the head that a party remembers. The actuator's answer also
    /// acknowledges all entries up to that head.
    pub fn handle_remembered(&mut self, memory: Memory, known: Head, now: u64, out: &mut Vec<Effect>) {
        let is_actuator = memory == Memory::Actuator;
        self.record_answer(memory, known);
        let agrees = self.compare(known, now, out);
        if self.state.damage.is_some() && !self.has_red_on_everything() {
            self.raise_red_on_everything(&lost_request(), now);
        }
        if agrees && known.number > self.state.protected {
            self.state.protected = known.number;
            self.plan_write(None);
        }
        if is_actuator {
            self.acknowledged = self.acknowledged.max(known.number);
            let delivered_through = if agrees { known.number } else { self.state.base.number };
            self.acknowledge(delivered_through, now);
        }
        self.write_and_deliver(now, out);
    }

    /// Updates the entries with a proven event: a latch, a terminal event, an acknowledgement or a
    /// reset. Ignores other events, and leaves that are older than the present history.
    pub fn handle_event(&mut self, event: &ProvenEvent, now: u64, out: &mut Vec<Effect>) {
        if !self.is_before_history(event.index()) {
            self.follow_event(event.event(), now, out);
        }
        self.write_and_deliver(now, out);
    }

    fn follow_event(&mut self, event: &Event, now: u64, out: &mut Vec<Effect>) {
        let own_key = self.writer.key.public_key();
        match event {
            Event::RedLatched(receipt, _, ground, red) if red.key == own_key => {
                self.latched(receipt, ground.number, now, out);
            }
            Event::SafetyTerminal(latch, _) => self.advance(Progress::Latched(*latch), Progress::Terminal(*latch), now),
            Event::OutboxAcknowledged(latch, _) => self.close(*latch, now),
            Event::GroundsReset(grounds) => self.reset(grounds),
            Event::Bootstrapped(..)
            | Event::Ticked(..)
            | Event::QuorumKeyActivated(..)
            | Event::Frozen(..)
            | Event::Authorized(..)
            | Event::Prepared(..)
            | Event::Committed(..)
            | Event::Aborted(..)
            | Event::Withdrawn(..)
            | Event::EffectClaimed(..)
            | Event::EffectReported(..)
            | Event::EffectWithheld(..)
            | Event::RedLatched(..)
            | Event::RedChained(..)
            | Event::GrantRevoked(..)
            | Event::GrantDemoted(..)
            | Event::SafetyIntentStored(..)
            | Event::SafetyPrepared(..)
            | Event::LatchCommitting(..)
            | Event::SafetyCommitted(..)
            | Event::EpochPublished(..)
            | Event::Refused(..)
            | Event::StateRoot(..)
            | Event::ChallengeIssued(..)
            | Event::Activated(..)
            | Event::ConstitutionAmended(..)
            | Event::GrantGiven(..)
            | Event::SubjectChanged(..)
            | Event::HumanKeyChanged(..)
            | Event::RosterChanged(..)
            | Event::QuorumKeyVoided(..)
            | Event::RootActed(..)
            | Event::FeatureLevelRaised(..)
            | Event::EffectResolved(..)
            | Event::NodeRejoined(..)
            | Event::StopPathProven(..)
            | Event::RollbackOrdered(..)
            | Event::BootCounted(..)
            | Event::ApprovalRecorded(..)
            | Event::DeclineRecorded(..)
            | Event::Declined(..)
            | Event::Mission(..)
            | Event::MissionsRecorded(..)
            | Event::Voided(..)
            | Event::CheckRequested(..)
            | Event::CheckReported(..)
            | Event::GateReported(..)
            | Event::Queue(..)
            | Event::Evidence(..)
            | Event::HeadAdopted(..)
            | Event::RepositoryAdded(..) => {}
        }
    }

    /// Returns the number of the entry for `red`: an open entry that already asks for as much, or a new entry.
    fn entry_for(&mut self, red: &RedRequest) -> OutboxEpoch {
        self.open_entry(|verdict, source| asks_for(verdict, source, red)).unwrap_or_else(|| self.new_entry(red))
    }

    /// Chains `red`, and returns its number. If the outbox has no room, returns the RED on everything in the reserved
    /// slot.
    fn new_entry(&mut self, red: &RedRequest) -> OutboxEpoch {
        if self.has_room() {
            return self.chain(red, Link::Previous);
        }
        let on_everything = self.open_entry(|verdict, _| is_everything(verdict));
        on_everything.unwrap_or_else(|| self.chain(&widened(red), Link::Previous))
    }

    /// Whether more than the reserved slot is free.
    fn has_room(&self) -> bool {
        let open = self.entries.values().filter(|e| is_open(e.progress));
        open.count() + 1 < OPEN_MAX && self.entries.len() + 1 < KEPT_MAX
    }

    /// The first open entry whose verdict and source match.
    fn open_entry(&self, matches: impl Fn(&RedVerdict, Option<IntentDigest>) -> bool) -> Option<OutboxEpoch> {
        let open = self.entries.iter().filter(|(_, e)| is_open(e.progress));
        open.filter_map(|(number, entry)| {
            let verdict = self.verdicts.get(number)?;
            let record = record_of(&entry.envelope)?;
            matches(verdict, record.source_intent_digest).then_some(*number)
        })
        .next()
    }

    /// Signs `red` as the next entry of the chain. Returns its number.
    fn chain(&mut self, red: &RedRequest, link: Link) -> OutboxEpoch {
        if let Link::Remembered(head) = link {
            self.state.head = head;
        }
        let verdict = verdict_record(red);
        let red_verdict = Bytes(verdict.to_canonical());
        let number = self.state.head.number.next();
        let root =
            RedRecord::root_after(&self.state.head.root, number, &Digest::of(&red_verdict.0), red.source.as_ref());
        let record = RedRecord {
            outbox_epoch: number,
            previous_outbox_root_digest: self.state.head.root,
            red_verdict,
            source_intent_digest: red.source,
            signed_outbox_root_digest: root,
            protected_latest_outbox_epoch: self.state.protected,
        };
        let entry = StoredEntry {
            envelope: Envelope::seal(self.writer.scope, &self.writer.key, &record),
            progress: Progress::Chained,
            link,
        };
        self.entries.insert(number, entry);
        self.verdicts.insert(number, verdict);
        self.state.head = Head { number, root };
        self.add_standing(number, red);
        self.plan_write(Some(number));
        number
    }

    /// Returns whether this chain contains the head `known`. If the chain contradicts `known`, marks the outbox as
    /// damaged. If `known` is later than the chain's end, also chains a RED on everything after `known`.
    fn compare(&mut self, known: Head, now: u64, out: &mut Vec<Effect>) -> bool {
        if known.number > self.state.head.number {
            self.damage(Damage::RolledBack(known), out);
            self.chain(&lost_request(), Link::Remembered(known));
            self.lanes.make_due(now);
            return false;
        }
        match self.root_at(known.number) {
            Some(root) if root != known.root => {
                self.damage(Damage::Forked(known), out);
                false
            }
            Some(_) => true,
            // The entry was closed and deleted, so this old head cannot be checked. That is no damage.
            None => false,
        }
    }

    /// Marks the outbox as damaged, and reports new damage to the operator.
    fn damage(&mut self, damage: Damage, out: &mut Vec<Effect>) {
        if self.state.damage != Some(damage) {
            self.state.damage = Some(damage);
            self.plan_write(None);
            out.push(Effect::Alarm(damage));
        }
    }

    fn raise_red_on_everything(&mut self, red: &RedRequest, now: u64) {
        self.chain(red, Link::Previous);
        self.lanes.make_due(now);
    }

    /// The root after `number`. `None` if it is not stored any more.
    fn root_at(&self, number: OutboxEpoch) -> Option<Digest> {
        if number == OutboxEpoch(0) {
            return Some(Digest::ZERO);
        }
        if number == self.state.base.number {
            return Some(self.state.base.root);
        }
        let entry = self.entries.get(&number)?;
        Some(record_of(&entry.envelope)?.signed_outbox_root_digest)
    }

    /// Records that the actuator has all entries up to `number`.
    fn acknowledge(&mut self, number: OutboxEpoch, now: u64) {
        let through = number.max(self.state.base.number);
        if let Some(lane) = self.lanes.lane_mut(Receiver::Actuator) {
            let has_progressed = through > lane.acknowledged;
            // The number may also go back. The actuator then gets these entries again.
            lane.acknowledged = through;
            if has_progressed {
                lane.make_due(now);
            }
        }
    }

    /// Records the latch of a RED. If the RED is unknown or contradicts the chain, marks the outbox as damaged.
    fn latched(&mut self, receipt: &RedLatchReceipt, ground: GroundNumber, now: u64, out: &mut Vec<Effect>) {
        let known = Head { number: receipt.sentinel_outbox_epoch, root: receipt.sentinel_outbox_root_digest };
        let is_own_entry = self.root_at(known.number) == Some(known.root);
        if known.number == OutboxEpoch(0) {
            // Number 0 means that the journal could not read the RED. This outbox creates only readable REDs, so
            // another writer has used its key.
            self.damage(Damage::Forked(known), out);
        }
        // Called for its effect: a contradiction marks the outbox as damaged.
        self.compare(known, now, out);
        if self.state.damage.is_some() && !self.has_red_on_everything() {
            self.raise_red_on_everything(&lost_request(), now);
        }
        let latched = Progress::Latched(receipt.latch_epoch);
        if let Some(entry) = self.entries.get_mut(&known.number)
            && is_own_entry
            && entry.progress == Progress::Chained
        {
            entry.progress = latched;
            if let Some(standing) = self.standing_mut(known.number) {
                standing.ground = Some(ground);
            }
            self.plan_write(Some(known.number));
            self.lanes.make_due(now);
        }
    }

    /// Finds the entry whose progress is `from`, and sets its progress to `to`. Does nothing without such an entry.
    fn advance(&mut self, from: Progress, to: Progress, now: u64) {
        let found = self.entries.iter_mut().find(|(_, e)| e.progress == from);
        if let Some((number, entry)) = found {
            entry.progress = to;
            let number = *number;
            if to == Progress::Closed
                && let Some(standing) = self.standing_mut(number)
            {
                // The stop is complete, but the RED still stands.
                standing.is_over = true;
            }
            self.plan_write(Some(number));
            self.lanes.make_due(now);
        }
    }

    /// Closes the entry of a latch whose acknowledgement is in the journal.
    fn close(&mut self, latch: LatchNumber, now: u64) {
        self.advance(Progress::Terminal(latch), Progress::Closed, now);
        self.prune();
    }

    /// Deletes closed entries from the front. `base` becomes the head of the last deleted entry.
    fn prune(&mut self) {
        while let Some((number, entry)) = self.entries.first_key_value() {
            if entry.progress != Progress::Closed {
                break;
            }
            let number = *number;
            if let Some(root) = self.root_at(number) {
                self.state.base = Head { number, root };
            }
            self.entries.remove(&number);
            self.verdicts.remove(&number);
            let unwritten = self.plan_write(None);
            unwritten.put.remove(&number);
            unwritten.delete.push(number);
        }
    }

    /// Plans a write of the state record, and of `entry` if it is given. Returns all planned changes.
    fn plan_write(&mut self, entry: Option<OutboxEpoch>) -> &mut Unwritten {
        let generation = self.state.generation;
        let unwritten = self.unwritten.get_or_insert_with(|| Unwritten {
            expected_generation: Some(generation),
            keep: Keep::Rest,
            put: BTreeSet::new(),
            delete: Vec::new(),
        });
        unwritten.put.extend(entry);
        unwritten
    }

    /// Checks the conditions that hold after every input. For tests and simulation.
    ///
    /// # Panics
    /// If an entry is missing between base and head, or if no delivery is planned for an entry that
    /// is not closed.
    pub fn check(&self) {
        let last = self.entries.last_key_value().map(|(n, _)| *n);
        assert_eq!(last.unwrap_or(self.state.base.number), self.state.head.number);
        let mut before = self.state.base.number;
        for (number, entry) in &self.entries {
            assert!(entry.link != Link::Previous || *number == before.next());
            before = *number;
        }
        let is_pending = self.entries.values().any(|e| e.progress != Progress::Closed);
        // One receiver is the actuator.
        let has_nodes = self.lanes.receivers().len() > 1;
        assert!(!is_pending || !has_nodes || self.next_wakeup().is_some());
        assert!(self.unwritten.is_none());
    }
}

/// Whether the stop of an entry is not complete.
fn is_open(progress: Progress) -> bool {
    matches!(progress, Progress::Chained | Progress::Latched(_))
}

fn record_of(envelope: &Envelope) -> Option<RedRecord> {
    RedRecord::from_canonical(&envelope.body.0).ok()
}

pub(crate) fn verdict_of(envelope: &Envelope) -> Option<RedVerdict> {
    RedVerdict::from_canonical(&record_of(envelope)?.red_verdict.0).ok()
}
