//! HOLD: the scopes that the actuator denies at once, without a quorum.
//!
//! The sentinel's REDs form a numbered hash chain. Its beats show that it is alive, and name its last RED.
//!
//! ```text
//!   authentic RED ──────▶┐
//!   proven latch ───────▶├─ held scopes ──Persist──▶ answer to the sentinel
//!   lost state, gap, fork ▶┘      │
//!   stops in force, proven ────▶ narrow, but keep the REDs that are not latched yet
//!   reset of a stop, proven ───▶ release this stop
//!                                 ▼
//!          permits(intent) = nothing held covers it ∧ fresh beat ∧ no RED outstanding
//! ```
//!
//! - If the stored state is missing, truncated, changed or written by a newer release, HOLD is
//!   everything.
//! - A RED enters HOLD as soon as it arrives. It stays there until the journal's proven stops in force no longer
//!   contain it, even if the RED's cause lasted only a moment.
//! - While the sentinel sends no beats, the actuator denies everything, but nothing is latched. It
//!   also denies everything while the last beat names a RED that has not arrived.
//! - HOLD is bounded. With too many scopes it becomes everything.
//!
//! HOLD does not stop the cluster and grants no authority. Gates ask for it in addition to the
//! journal.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use minicbor::{Decode, Encode};
use redlatch_types::event::{Event, StopCause, StopInForce};
use redlatch_types::mandate::covers;
use redlatch_types::proven::ProvenEvent;
use redlatch_types::records::{Intent, JournalRecovery, PermitBeat, RedScope, SentinelBeat, SentinelHealth};
use redlatch_types::{Bytes, Canonical, Digest, OutboxEpoch, PublicKey, StopNumber};

use crate::verify_red::{AuthenticBeat, AuthenticRed};

/// Most held scopes. With more of them HOLD becomes everything.
pub const HELD_MAX: usize = 256;
/// Most hashes of earlier REDs that are remembered. With them, the actuator can distinguish a repeated
/// RED from a fork.
pub const HASHES_MAX: usize = 256;
/// The sentinel counts as silent if its last beat is older than this, by the actuator's monotonic
/// clock.
pub const BEAT_AGE_MAX_MS: u64 = 1_000;

/// Why a scope is held.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum HoldCause {
    /// This RED.
    #[n(1)]
    Red(#[n(0)] OutboxEpoch),
    /// This stop of the journal.
    #[n(2)]
    Stop(#[n(0)] StopNumber),
    /// The REDs before this one are missing.
    #[n(3)]
    Gap(#[n(0)] OutboxEpoch),
    /// Two signed REDs do not fit into one chain, or one of them cannot be read.
    #[n(4)]
    Fork(#[n(0)] OutboxEpoch),
    /// The stored state was missing or unreadable, or belonged to an earlier sentinel or an earlier
    /// history of the journal. Also used when there were too many scopes.
    #[n(5)]
    StateLost,
}

/// One held scope.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(map)]
pub struct HeldScope {
    /// The scope.
    #[n(0)]
    pub scope: RedScope,
    /// The cause.
    #[n(1)]
    pub cause: HoldCause,
}

/// A RED's position in the sentinel's chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct RedChainPosition {
    /// The RED's number. 0 before the first one.
    #[n(0)]
    pub number: OutboxEpoch,
    /// The chain's hash after this RED.
    #[n(1)]
    pub hash: Digest,
}

impl RedChainPosition {
    /// The last RED that a recovery of the journal names.
    pub(crate) fn named_by(recovery: &JournalRecovery) -> RedChainPosition {
        match recovery.outbox_epoch {
            OutboxEpoch(0) => NO_RED,
            number => RedChainPosition { number, hash: recovery.outbox_root },
        }
    }
}

/// The state before the first RED of a chain.
pub(crate) const NO_RED: RedChainPosition = RedChainPosition { number: OutboxEpoch(0), hash: Digest::ZERO };

/// The stored state.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
struct HoldState {
    /// The last RED of the chain. If REDs are missing, this is the last RED before the first gap.
    #[n(0)]
    last_red: RedChainPosition,
    /// The chain's hash after each of the last REDs.
    #[n(1)]
    hashes: BTreeMap<OutboxEpoch, Digest>,
    #[n(2)]
    held: Vec<HeldScope>,
    /// Size of the journal when HOLD was last narrowed.
    #[n(3)]
    narrowed_at_size: u64,
    /// REDs after the first gap.
    #[n(4)]
    early: BTreeMap<OutboxEpoch, EarlyRed>,
    /// The sentinel whose chain this is.
    #[n(5)]
    sentinel: PublicKey,
}

/// A RED that arrived before its predecessors.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
struct EarlyRed {
    #[n(0)]
    previous_hash: Digest,
    #[n(1)]
    hash: Digest,
}

/// The stored form: the encoded state and its digest. The digest reveals any changed byte.
#[derive(Debug, Encode, Decode)]
#[cbor(map)]
struct ChecksummedState {
    #[n(0)]
    state: Bytes,
    #[n(1)]
    digest: Digest,
}

/// The journal's stops in force. The caller must have them from a majority of nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JournalStops {
    /// The size of the journal that the majority has reported.
    pub size: u64,
    /// The last RED that was latched in order.
    pub last_latched_red: RedChainPosition,
    /// All stops that are not reset.
    pub stops_in_force: Vec<StopInForce>,
}

/// Why HOLD stays as it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NotNarrowed {
    /// HOLD was already narrowed at this size of the journal, or a later one.
    #[error("the grounds are older than those that HOLD already uses")]
    Stale,
    /// The actuator has lost its memory. Only the sentinel can tell which REDs exist, and it is
    /// silent.
    #[error("the actuator has lost its memory, and the sentinel sends no beats")]
    SentinelSilent,
    /// The actuator has lost its memory, and some REDs are not latched yet. It may not know their scopes.
    #[error("the sentinel has REDs that the journal has not latched")]
    NotLatched,
    /// The journal's last RED belongs to another chain than the actuator's.
    #[error("the last RED in the journal belongs to another chain")]
    OtherChain,
}

/// The answer to a gate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HoldAnswer {
    /// The actuator knows no reason against the action.
    Permit,
    /// The gate must not act.
    Deny(HoldDenial),
}

/// Why a gate must not act.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HoldDenial {
    /// HOLD covers the intent.
    #[error("held: {0}")]
    Held(HoldCause),
    /// The last beat of the sentinel is too old.
    #[error("the sentinel is silent")]
    SentinelSilent,
    /// The sentinel has signed a RED that has not arrived.
    #[error("the sentinel has signed a RED that has not arrived")]
    RedOutstanding,
    /// The sentinel's outbox is shorter than before, or a different one.
    #[error("the sentinel's outbox has lost or changed a RED")]
    OutboxBehind,
}

/// The work for the caller, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HoldEffect {
    /// Write and sync these bytes. They replace the stored state.
    Persist(Vec<u8>),
    /// Answer the sentinel that all REDs up to this one are stored.
    Stored(RedChainPosition),
}

#[derive(Debug, Clone)]
struct LastBeat {
    beat: SentinelBeat,
    /// When the beat arrived, in milliseconds of the actuator's monotonic clock.
    arrived_at: u64,
}

impl LastBeat {
    fn is_fresh(&self, now: u64) -> bool {
        now.saturating_sub(self.arrived_at) <= BEAT_AGE_MAX_MS
    }
}

/// HOLD and the state behind it.
#[derive(Debug, Clone)]
pub struct Hold {
    state: HoldState,
    held: BTreeSet<HeldScope>,
    last_beat: Option<LastBeat>,
    /// The bytes in the store.
    stored: Vec<u8>,
}

impl Hold {
    /// Loads HOLD for the sentinel in force. HOLD is everything if the bytes are missing or
    /// unreadable, which includes a fresh installation. HOLD is also everything if the bytes belong to a
    /// sentinel that the root has replaced.
    pub fn load(stored: Option<&[u8]>, sentinel: PublicKey) -> Hold {
        let state = stored.and_then(decode_with_checksum).filter(|state| state.sentinel == sentinel);
        let state = state.unwrap_or_else(|| HoldState {
            last_red: NO_RED,
            hashes: BTreeMap::new(),
            held: vec![everything(HoldCause::StateLost)],
            narrowed_at_size: 0,
            early: BTreeMap::new(),
            sentinel,
        });
        Hold {
            held: state.held.iter().cloned().collect(),
            state,
            last_beat: None,
            stored: stored.unwrap_or_default().to_vec(),
        }
    }

    /// The bytes to store when the journal begins a new history. HOLD is everything, because lost
    /// leaves may have released a scope. Only the chain of REDs stays: it shows whether the sentinel
    /// has lost one. `None` if the bytes are unreadable.
    pub fn in_new_history(stored: &[u8]) -> Option<Vec<u8>> {
        let state = HoldState {
            held: vec![everything(HoldCause::StateLost)],
            narrowed_at_size: 0,
            ..decode_with_checksum(stored)?
        };
        Some(encode_with_checksum(&state))
    }

    /// The held scopes.
    pub fn held(&self) -> impl Iterator<Item = &HeldScope> {
        self.held.iter()
    }

    /// The last RED of the chain, or the last one before a gap.
    pub fn last_red(&self) -> RedChainPosition {
        self.state.last_red
    }

    /// Holds the scopes of an authentic RED, stores them and answers. `source` is the frozen intent
    /// that the RED names, if its bytes are known. Without those bytes the actuator may have to hold
    /// everything.
    pub fn handle_red(&mut self, red: &AuthenticRed, source: Option<&Intent>, out: &mut Vec<HoldEffect>) {
        match red.entry() {
            // The RED cannot be read, so its number and scopes are unknown. It counts as a fork at number 0.
            None => self.hold(everything(HoldCause::Fork(OutboxEpoch(0)))),
            Some(entry) => {
                let new_red = RedChainPosition { number: entry.outbox_epoch, hash: entry.signed_outbox_root_digest };
                if !self.is_repeat(new_red) {
                    self.add_to_chain(new_red, entry.previous_outbox_root_digest);
                    let cause = HoldCause::Red(new_red.number);
                    for scope in red.scopes(source) {
                        self.hold(HeldScope { scope, cause });
                    }
                }
            }
        }
        self.store(out);
        out.push(HoldEffect::Stored(self.state.last_red));
    }

    /// Holds the stop of a proven latch, even if its RED has not arrived.
    pub fn handle_latch(&mut self, event: &ProvenEvent, out: &mut Vec<HoldEffect>) {
        let Event::RedLatched { stop, .. } = event.event() else {
            return;
        };
        // HOLD was already narrowed after this latch. So its stop is either held, or was reset.
        if event.index() < self.state.narrowed_at_size {
            return;
        }
        self.hold_stop(stop);
        self.store(out);
    }

    /// Holds the stop of an act of the root. If the act replaces the sentinel, the next start
    /// begins with HOLD on everything.
    pub fn handle_root_act(&mut self, event: &ProvenEvent, out: &mut Vec<HoldEffect>) {
        let Event::RootActed { stop: Some(stop), .. } = event.event() else {
            return;
        };
        self.hold_stop(stop);
        self.store(out);
    }

    /// Releases the stops that a proven reset names. Scopes with the cause `HoldCause::Red` stay held
    /// until [`Hold::narrow`], which compares all latches.
    pub fn handle_reset(&mut self, event: &ProvenEvent, out: &mut Vec<HoldEffect>) {
        let Event::StopsReset { stops: numbers } = event.event() else {
            return;
        };
        let ended = |held: &HeldScope| matches!(held.cause, HoldCause::Stop(n) if numbers.contains(&n));
        self.held.retain(|held| !ended(held));
        self.store(out);
    }

    /// Records a beat. A beat that is not newer than the last one is ignored.
    pub fn handle_beat(&mut self, beat: &AuthenticBeat, now: u64) {
        let beat = beat.record();
        let order = |beat: &SentinelBeat| (beat.writer_generation, beat.sequence);
        let is_newer = self.last_beat.as_ref().is_none_or(|last_beat| order(beat) > order(&last_beat.beat));
        if is_newer {
            self.last_beat = Some(LastBeat { beat: beat.clone(), arrived_at: now });
        }
    }

    /// Replaces the held scopes by the journal's stops in force and the REDs that are not latched
    /// yet. Apart from a reset, only this narrows HOLD.
    ///
    /// # Errors
    /// [`NotNarrowed`]. HOLD is then not narrower than before.
    pub fn narrow(&mut self, journal: &JournalStops, now: u64, out: &mut Vec<HoldEffect>) -> Result<(), NotNarrowed> {
        let latched_number = journal.last_latched_red.number;
        if journal.size <= self.state.narrowed_at_size {
            return Err(NotNarrowed::Stale);
        }
        let hash_here = self.state.hashes.get(&latched_number);
        if hash_here.is_some_and(|hash| *hash != journal.last_latched_red.hash) {
            self.hold(everything(HoldCause::Fork(latched_number)));
            self.store(out);
            return Err(NotNarrowed::OtherChain);
        }
        // After a loss of memory, the scopes of unlatched REDs may be unknown. So a fresh beat must show that
        // the journal has latched every RED.
        if self.held.iter().any(|held| held.cause == HoldCause::StateLost) {
            let last_beat = self.last_beat.as_ref().filter(|it| it.is_fresh(now));
            let last_beat = last_beat.ok_or(NotNarrowed::SentinelSilent)?;
            let last_number = last_beat.beat.outbox_epoch.max(self.state.last_red.number);
            if last_number > latched_number {
                return Err(NotNarrowed::NotLatched);
            }
        }
        // After a fork the journal stops everything. `HoldCause::Fork` stays held until that stop is in force.
        let is_fork = |stop: &StopInForce| matches!(stop.cause, StopCause::ChainBreak(_));
        let is_fork_stopped = journal.stops_in_force.iter().any(is_fork);
        self.held.retain(|held| match held.cause {
            HoldCause::Red(number) | HoldCause::Gap(number) => number > latched_number,
            HoldCause::Fork(_) => !is_fork_stopped,
            // The stops in force are added again below.
            HoldCause::Stop(_) | HoldCause::StateLost => false,
        });
        for stop in &journal.stops_in_force {
            self.hold_stop(stop);
        }
        self.state.narrowed_at_size = journal.size;
        if journal.last_latched_red.number > self.state.last_red.number {
            self.advance_to(journal.last_latched_red);
        }
        self.store(out);
        Ok(())
    }

    /// Whether a gate may act on `intent`, as far as the actuator knows.
    pub fn permits(&self, intent: &Intent, now: u64) -> HoldAnswer {
        if let Some(held) = self.held.iter().find(|held| covers(&held.scope, intent)) {
            return HoldAnswer::Deny(HoldDenial::Held(held.cause));
        }
        match self.line(now) {
            SentinelHealth::Beating => HoldAnswer::Permit,
            SentinelHealth::Silent => HoldAnswer::Deny(HoldDenial::SentinelSilent),
            SentinelHealth::RedOutstanding => HoldAnswer::Deny(HoldDenial::RedOutstanding),
            SentinelHealth::Behind => HoldAnswer::Deny(HoldDenial::OutboxBehind),
        }
    }

    /// The state of the line to the sentinel. In every state except `Beating`, gates must deny everything.
    pub fn line(&self, now: u64) -> SentinelHealth {
        let Some(last_beat) = self.last_beat.as_ref().filter(|it| it.is_fresh(now)) else {
            return SentinelHealth::Silent;
        };
        let beat = &last_beat.beat;
        let last_red = self.state.last_red;
        if beat.outbox_epoch > last_red.number {
            return SentinelHealth::RedOutstanding;
        }
        if beat.outbox_epoch < last_red.number || beat.outbox_root_digest != last_red.hash {
            return SentinelHealth::Behind;
        }
        SentinelHealth::Beating
    }

    /// The permit beat that answers a gate's nonce.
    pub fn permit_beat(&self, nonce: Digest, now: u64) -> PermitBeat {
        let mut held: Vec<RedScope> = self.held.iter().map(|held| held.scope.clone()).collect();
        // `self.held` is sorted by scope, so equal scopes are adjacent.
        held.dedup();
        PermitBeat { nonce, held, sentinel: self.line(now), seen_outbox_epoch: self.state.last_red.number }
    }

    /// Whether the journal's stops in force could narrow HOLD. They could if something is held for
    /// another cause than such a stop, or if the actuator missed a RED. The actuator may learn of a missed
    /// RED only from the journal, because the sentinel does not deliver a RED whose stop is complete.
    pub fn could_narrow(&self) -> bool {
        let has_other_cause = |held: &HeldScope| !matches!(held.cause, HoldCause::Stop(_));
        let last_beat = self.last_beat.as_ref();
        let is_behind = last_beat.is_some_and(|last| last.beat.outbox_epoch > self.state.last_red.number);
        is_behind || self.held.iter().any(has_other_cause)
    }

    fn is_repeat(&self, red: RedChainPosition) -> bool {
        let chained = self.state.hashes.get(&red.number);
        let early = self.state.early.get(&red.number).map(|it| &it.hash);
        match chained.or(early) {
            Some(hash) => *hash == red.hash,
            // The RED is older than the remembered ones, or was latched before this actuator knew
            // of it.
            None => red.number <= self.state.last_red.number,
        }
    }

    /// Adds a new RED to the chain. After a gap or fork, everything is held.
    fn add_to_chain(&mut self, red: RedChainPosition, previous_hash: Digest) {
        let last_red = self.state.last_red;
        let hashes = &self.state.hashes;
        let early = &self.state.early;
        let has_other_hash = hashes.contains_key(&red.number) || early.contains_key(&red.number);
        let is_next = red.number == last_red.number.next();
        let has_other_predecessor = is_next && previous_hash != last_red.hash;
        if has_other_hash || has_other_predecessor {
            self.hold(everything(HoldCause::Fork(red.number)));
        }
        if is_next {
            self.advance_to(red);
        } else if red.number > last_red.number {
            self.hold(everything(HoldCause::Gap(red.number)));
            let hash = red.hash;
            self.state.early.insert(red.number, EarlyRed { previous_hash, hash });
            if self.state.early.len() > HASHES_MAX {
                self.state.early.pop_last();
            }
        }
    }

    /// Advances to `red`, and to the later REDs that were waiting for it.
    fn advance_to(&mut self, mut red: RedChainPosition) {
        loop {
            self.state.last_red = red;
            self.state.hashes.insert(red.number, red.hash);
            self.state.early.retain(|number, _| *number > red.number);
            while self.state.hashes.len() > HASHES_MAX {
                self.state.hashes.pop_first();
            }
            let number = red.number.next();
            let Some(early) = self.state.early.remove(&number) else {
                return;
            };
            if early.previous_hash != red.hash {
                self.hold(everything(HoldCause::Fork(number)));
            }
            let hash = early.hash;
            red = RedChainPosition { number, hash };
        }
    }

    fn hold_stop(&mut self, stop: &StopInForce) {
        let cause = HoldCause::Stop(stop.number);
        for scope in &stop.scopes {
            let scope = scope.clone();
            self.hold(HeldScope { scope, cause });
        }
    }

    /// Adds a held scope. If there are too many, HOLD becomes everything.
    fn hold(&mut self, held: HeldScope) {
        self.held.insert(held);
        if self.held.len() > HELD_MAX {
            // Keep one entry with `HoldCause::Fork`, because only the journal's stop for the fork may release it.
            let is_fork = |held: &&HeldScope| matches!(held.cause, HoldCause::Fork(_));
            let fork = self.held.iter().find(is_fork).cloned();
            self.held = BTreeSet::from([everything(HoldCause::StateLost)]);
            self.held.extend(fork);
        }
    }

    /// Stores the state, if it has changed.
    fn store(&mut self, out: &mut Vec<HoldEffect>) {
        self.state.held = self.held.iter().cloned().collect();
        let bytes = encode_with_checksum(&self.state);
        if bytes != self.stored {
            self.stored.clone_from(&bytes);
            out.push(HoldEffect::Persist(bytes));
        }
    }
}

fn everything(cause: HoldCause) -> HeldScope {
    HeldScope { scope: RedScope::Everything, cause }
}

fn encode_with_checksum(state: &HoldState) -> Vec<u8> {
    let state = Bytes(state.to_canonical());
    let digest = Digest::of(&state.0);
    ChecksummedState { state, digest }.to_canonical()
}

/// `None` if the bytes are not exactly what was stored.
fn decode_with_checksum(bytes: &[u8]) -> Option<HoldState> {
    let stored = ChecksummedState::from_canonical(bytes).ok()?;
    if Digest::of(&stored.state.0) != stored.digest {
        return None;
    }
    HoldState::from_canonical(&stored.state.0).ok()
}

impl fmt::Display for HoldCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            HoldCause::Red(n) => write!(f, "RED {n}"),
            HoldCause::Stop(n) => write!(f, "ground {n} of the journal"),
            HoldCause::Gap(n) => write!(f, "REDs before {n} are missing"),
            HoldCause::Fork(n) => write!(f, "two chains at RED {n}, or an unreadable RED"),
            HoldCause::StateLost => f.write_str("the actuator has lost its state, or holds too many scopes"),
        }
    }
}
