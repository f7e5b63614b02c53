//! HOLD: the scopes that the actuator denies at once, without a quorum.
//!
//! The journal *latches* a RED when it records it. Each latch has a *ground*, the numbered reason
//! why its scopes are frozen. A ground is live until a reset names it.
//!
//! The sentinel's REDs form a numbered hash *chain*. The *root* of a RED is the chain's hash after that RED,
//! and has nothing to do with the root key. A *gap* means that earlier REDs are missing, and a *fork* that two
//! REDs contradict each other. A *beat* is the sentinel's regular sign of life, and names its last RED.
//! A *read point* is a length of the journal that a majority of the nodes has reported.
//!
//! ```text
//!   authentic RED ──────▶┐
//!   proven latch ───────▶├─ held scopes ──Persist──▶ answer to the sentinel
//!   lost state, gap, fork ▶┘      │
//!   live grounds, proven ──────▶ narrow, but keep the REDs that are not latched yet
//!   reset of a ground, proven ─▶ release this ground
//!                                 ▼
//!          permits(intent) = nothing held covers it ∧ fresh beat ∧ no RED outstanding
//! ```
//!
//! - If the stored state is missing, truncated, changed or written by a newer release, HOLD is
//!   everything.
//! - A RED enters HOLD as soon as it arrives. It stays there until the proven live grounds of the
//!   journal no longer contain it, even if the RED's cause lasted only a moment.
//! - While the sentinel sends no beats, the actuator denies everything, but nothing is latched. It
//!   also denies everything while the last beat names a RED that has not arrived.
//! - HOLD is bounded. With too many scopes it becomes *everything*.
//!
//! HOLD does not stop the cluster and grants no authority. Gates ask for it in addition to the
//! journal.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use minicbor::{Decode, Encode};
use redlatch_types::event::{Event, Ground, GroundCause};
use redlatch_types::mandate::covers;
use redlatch_types::proven::ProvenEvent;
use redlatch_types::records::{Intent, JournalRecovery, PermitBeat, RedScope, SentinelBeat, SentinelLine};
use redlatch_types::{Bytes, Canonical, Digest, GroundNumber, OutboxEpoch, PublicKey};

use crate::verify_red::{AuthenticBeat, AuthenticRed};

/// Most held scopes. With more of them HOLD becomes *everything*.
pub const HELD_MAX: usize = 256;
/// Most roots of earlier REDs that are remembered. With them, the actuator can distinguish a repeated
/// RED from a fork.
pub const ROOTS_MAX: usize = 256;
/// The sentinel counts as silent if its last beat is older than this, by the actuator's monotonic
/// clock.
pub const BEAT_AGE_MAX_MS: u64 = 1_000;

/// Why a scope is held.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum Cause {
    /// This RED.
    #[n(1)]
    Red(#[n(0)] OutboxEpoch),
    /// This ground of the journal.
    #[n(2)]
    Ground(#[n(0)] GroundNumber),
    /// The REDs before this one are missing.
    #[n(3)]
    Gap(#[n(0)] OutboxEpoch),
    /// Two signed REDs do not fit into one chain, or one of them cannot be read.
    #[n(4)]
    Fork(#[n(0)] OutboxEpoch),
    /// The stored state was missing or unreadable, or belonged to an earlier sentinel or an earlier
    /// history of the journal. Also used when there were too many scopes.
    #[n(5)]
    NoMemory,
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
    pub cause: Cause,
}

/// Number and root of a RED in the sentinel's chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct RedChainPosition {
    /// The RED's number. 0 before the first one.
    #[n(0)]
    pub number: OutboxEpoch,
    /// The chain's root after this RED.
    #[n(1)]
    pub root: Digest,
}

impl RedChainPosition {
    /// The last RED that a recovery of the journal names.
    pub(crate) fn named_by(recovery: &JournalRecovery) -> RedChainPosition {
        match recovery.outbox_epoch {
            OutboxEpoch(0) => NOTHING_SEEN,
            number => RedChainPosition { number, root: recovery.outbox_root },
        }
    }
}

/// The state before the first RED of a chain.
pub(crate) const NOTHING_SEEN: RedChainPosition = RedChainPosition { number: OutboxEpoch(0), root: Digest::ZERO };

/// The stored state.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
struct HoldState {
    /// The last RED of the chain. If REDs are missing, this is the last RED before the first gap.
    #[n(0)]
    seen: RedChainPosition,
    /// The chain's root after each of the last REDs.
    #[n(1)]
    roots: BTreeMap<OutboxEpoch, Digest>,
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
    previous: Digest,
    #[n(1)]
    root: Digest,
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

/// The journal's live grounds at one read point. The caller must have them from a majority of
/// nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LiveGrounds {
    /// Number of leaves at the read point.
    pub size: u64,
    /// The last RED that was latched in order.
    pub watermark: RedChainPosition,
    /// All live grounds.
    pub grounds: Vec<Ground>,
}

/// Why HOLD stays as it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NotNarrowed {
    /// HOLD already uses a later read point.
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
pub enum Answer {
    /// The actuator knows no reason against the action.
    Permit,
    /// The gate must not act.
    Deny(Denial),
}

/// Why a gate must not act.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Denial {
    /// HOLD covers the intent.
    #[error("held: {0}")]
    Held(Cause),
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
pub enum Effect {
    /// Write and sync these bytes. They replace the stored state.
    Persist(Vec<u8>),
    /// Answer the sentinel that all REDs up to this one are stored.
    Stored(RedChainPosition),
}

#[derive(Debug, Clone)]
struct LastBeat {
    beat: SentinelBeat,
    /// When the beat arrived, in milliseconds of the actuator's monotonic clock.
    at: u64,
}

impl LastBeat {
    fn is_fresh(&self, now: u64) -> bool {
        now.saturating_sub(self.at) <= BEAT_AGE_MAX_MS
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
        let known = stored.and_then(read);
        let state = known.filter(|state| state.sentinel == sentinel);
        let state = state.unwrap_or_else(|| HoldState {
            seen: NOTHING_SEEN,
            roots: BTreeMap::new(),
            held: vec![everything(Cause::NoMemory)],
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
        let state = HoldState { held: vec![everything(Cause::NoMemory)], narrowed_at_size: 0, ..read(stored)? };
        Some(sealed(&state))
    }

    /// The held scopes.
    pub fn held(&self) -> impl Iterator<Item = &HeldScope> {
        self.held.iter()
    }

    /// The last RED seen.
    pub fn seen(&self) -> RedChainPosition {
        self.state.seen
    }

    /// Holds the scopes of an authentic RED, stores them and answers. `source` is the frozen intent
    /// that the RED names, if its bytes are known. Without those bytes the actuator may have to hold
    /// everything.
    pub fn handle_red(&mut self, red: &AuthenticRed, source: Option<&Intent>, out: &mut Vec<Effect>) {
        match red.entry() {
            // The RED cannot be read, so its number and scopes are unknown. It counts as a fork at number 0.
            None => self.hold(everything(Cause::Fork(OutboxEpoch(0)))),
            Some(entry) => {
                let new_red = RedChainPosition { number: entry.outbox_epoch, root: entry.signed_outbox_root_digest };
                if !self.is_repeat(new_red) {
                    self.add_to_chain(new_red, entry.previous_outbox_root_digest);
                    let cause = Cause::Red(new_red.number);
                    for scope in red.scopes(source) {
                        self.hold(HeldScope { scope, cause });
                    }
                }
            }
        }
        self.store(out);
        out.push(Effect::Stored(self.state.seen));
    }

    /// Holds the ground of a proven latch, even if its RED has not arrived.
    pub fn handle_latch(&mut self, event: &ProvenEvent, out: &mut Vec<Effect>) {
        let Event::RedLatched(_, _, ground, _) = event.event() else {
            return;
        };
        // HOLD was already narrowed at a read point after this latch. So the ground is either held, or was reset.
        if event.index() < self.state.narrowed_at_size {
            return;
        }
        self.hold_ground(ground);
        self.store(out);
    }

    /// Holds the ground of an act of the root. If the act replaces the sentinel, the next start
    /// begins with HOLD *everything*.
    pub fn handle_root_act(&mut self, event: &ProvenEvent, out: &mut Vec<Effect>) {
        let Event::RootActed(_, Some(ground), _) = event.event() else {
            return;
        };
        self.hold_ground(ground);
        self.store(out);
    }

    /// Releases the grounds that a proven reset names. Scopes with the cause `Cause::Red` stay held
    /// until [`Hold::narrow`], which compares all latches.
    pub fn handle_reset(&mut self, event: &ProvenEvent, out: &mut Vec<Effect>) {
        let Event::GroundsReset(grounds) = event.event() else {
            return;
        };
        let ended = |h: &HeldScope| matches!(h.cause, Cause::Ground(n) if grounds.contains(&n));
        self.held.retain(|h| !ended(h));
        self.store(out);
    }

    /// Records a beat. A beat that is not newer than the last one is ignored.
    pub fn handle_beat(&mut self, beat: &AuthenticBeat, now: u64) {
        let beat = beat.record();
        let order = |b: &SentinelBeat| (b.writer_generation, b.sequence);
        let is_newer = self.last_beat.as_ref().is_none_or(|last_beat| order(beat) > order(&last_beat.beat));
        if is_newer {
            self.last_beat = Some(LastBeat { beat: beat.clone(), at: now });
        }
    }

    /// Replaces the held scopes by the journal's live grounds and the REDs that are not latched
    /// yet. Apart from a reset, only this narrows HOLD.
    ///
    /// # Errors
    /// [`NotNarrowed`]. HOLD is then not narrower than before.
    pub fn narrow(&mut self, live: &LiveGrounds, now: u64, out: &mut Vec<Effect>) -> Result<(), NotNarrowed> {
        let watermark = live.watermark.number;
        if live.size <= self.state.narrowed_at_size {
            return Err(NotNarrowed::Stale);
        }
        let root_here = self.state.roots.get(&watermark);
        if root_here.is_some_and(|root| *root != live.watermark.root) {
            self.hold(everything(Cause::Fork(watermark)));
            self.store(out);
            return Err(NotNarrowed::OtherChain);
        }
        // After a loss of memory, the scopes of unlatched REDs may be unknown. So a fresh beat must show that
        // the journal has latched every RED.
        if self.held.iter().any(|h| h.cause == Cause::NoMemory) {
            let last_beat = self.last_beat.as_ref().filter(|h| h.is_fresh(now));
            let last_beat = last_beat.ok_or(NotNarrowed::SentinelSilent)?;
            let last_red = last_beat.beat.outbox_epoch.max(self.state.seen.number);
            if last_red > watermark {
                return Err(NotNarrowed::NotLatched);
            }
        }
        // After a fork the journal freezes everything, with a ground of its own. `Cause::Fork` stays held until
        // that ground is live.
        let is_fork = |g: &Ground| matches!(g.cause, GroundCause::ChainBreak(_));
        let fork_is_frozen = live.grounds.iter().any(is_fork);
        self.held.retain(|h| match h.cause {
            Cause::Red(number) | Cause::Gap(number) => number > watermark,
            Cause::Fork(_) => !fork_is_frozen,
            // The live grounds are added again below.
            Cause::Ground(_) | Cause::NoMemory => false,
        });
        live.grounds.iter().for_each(|g| self.hold_ground(g));
        self.state.narrowed_at_size = live.size;
        if live.watermark.number > self.state.seen.number {
            self.advance_to(live.watermark);
        }
        self.store(out);
        Ok(())
    }

    /// Whether a gate may act on `intent`, as far as the actuator knows.
    pub fn permits(&self, intent: &Intent, now: u64) -> Answer {
        if let Some(held) = self.held.iter().find(|h| covers(&h.scope, intent)) {
            return Answer::Deny(Denial::Held(held.cause));
        }
        match self.line(now) {
            SentinelLine::Beating => Answer::Permit,
            SentinelLine::Silent => Answer::Deny(Denial::SentinelSilent),
            SentinelLine::RedOutstanding => Answer::Deny(Denial::RedOutstanding),
            SentinelLine::Behind => Answer::Deny(Denial::OutboxBehind),
        }
    }

    /// The state of the line to the sentinel. In every state except `Beating`, gates must deny everything.
    pub fn line(&self, now: u64) -> SentinelLine {
        let Some(last_beat) = self.last_beat.as_ref().filter(|h| h.is_fresh(now)) else {
            return SentinelLine::Silent;
        };
        let beat = &last_beat.beat;
        let seen = self.state.seen;
        if beat.outbox_epoch > seen.number {
            return SentinelLine::RedOutstanding;
        }
        if beat.outbox_epoch < seen.number || beat.outbox_root_digest != seen.root {
            return SentinelLine::Behind;
        }
        SentinelLine::Beating
    }

    /// The permit beat that answers a gate's nonce.
    pub fn permit_beat(&self, nonce: Digest, now: u64) -> PermitBeat {
        let mut held: Vec<RedScope> = self.held.iter().map(|h| h.scope.clone()).collect();
        // `self.held` is sorted by scope, so equal scopes are adjacent.
        held.dedup();
        PermitBeat { nonce, held, sentinel: self.line(now), seen_outbox_epoch: self.state.seen.number }
    }

    /// Whether the journal's live grounds could narrow HOLD. They could if something is held for
    /// another cause than a ground, or if the actuator missed a RED. The actuator may learn of a missed
    /// RED only from the journal, because the sentinel does not deliver a RED whose stop is complete.
    pub fn could_narrow(&self) -> bool {
        let has_other_cause = |h: &HeldScope| !matches!(h.cause, Cause::Ground(_));
        let last_beat = self.last_beat.as_ref();
        let is_behind = last_beat.is_some_and(|h| h.beat.outbox_epoch > self.state.seen.number);
        is_behind || self.held.iter().any(has_other_cause)
    }

    fn is_repeat(&self, red: RedChainPosition) -> bool {
        let known = self.state.roots.get(&red.number);
        let early = self.state.early.get(&red.number).map(|e| &e.root);
        match known.or(early) {
            Some(root) => *root == red.root,
            // The RED is older than the remembered ones, or was latched before this actuator knew
            // of it.
            None => red.number <= self.state.seen.number,
        }
    }

    /// Adds a new RED to the chain. `previous` is the root that the RED names as its predecessor. After a gap
    /// or fork, everything is held.
    fn add_to_chain(&mut self, red: RedChainPosition, previous: Digest) {
        let seen = self.state.seen;
        let roots = &self.state.roots;
        let early = &self.state.early;
        let has_other_root = roots.contains_key(&red.number) || early.contains_key(&red.number);
        let is_next = red.number == seen.number.next();
        let has_other_predecessor = is_next && previous != seen.root;
        if has_other_root || has_other_predecessor {
            self.hold(everything(Cause::Fork(red.number)));
        }
        if is_next {
            self.advance_to(red);
        } else if red.number > seen.number {
            self.hold(everything(Cause::Gap(red.number)));
            let root = red.root;
            self.state.early.insert(red.number, EarlyRed { previous, root });
            if self.state.early.len() > ROOTS_MAX {
                self.state.early.pop_last();
            }
        }
    }

    /// Advances to `red`, and to the later REDs that were waiting for it.
    fn advance_to(&mut self, red: RedChainPosition) {
        let mut red = red;
        loop {
            self.state.seen = red;
            self.state.roots.insert(red.number, red.root);
            self.state.early.retain(|number, _| *number > red.number);
            while self.state.roots.len() > ROOTS_MAX {
                self.state.roots.pop_first();
            }
            let number = red.number.next();
            let Some(early) = self.state.early.remove(&number) else {
                return;
            };
            if early.previous != red.root {
                self.hold(everything(Cause::Fork(number)));
            }
            let root = early.root;
            red = RedChainPosition { number, root };
        }
    }

    fn hold_ground(&mut self, ground: &Ground) {
        let cause = Cause::Ground(ground.number);
        for scope in &ground.scopes {
            let scope = scope.clone();
            self.hold(HeldScope { scope, cause });
        }
    }

    /// Adds a held scope. If there are too many, HOLD becomes everything.
    fn hold(&mut self, held: HeldScope) {
        self.held.insert(held);
        if self.held.len() > HELD_MAX {
            // Keep one entry with `Cause::Fork`, because only the journal's ground for the fork may release it.
            let is_fork = |h: &&HeldScope| matches!(h.cause, Cause::Fork(_));
            let fork = self.held.iter().find(is_fork).cloned();
            self.held = BTreeSet::from([everything(Cause::NoMemory)]);
            self.held.extend(fork);
        }
    }

    /// Stores the state, if it has changed.
    fn store(&mut self, out: &mut Vec<Effect>) {
        self.state.held = self.held.iter().cloned().collect();
        let bytes = sealed(&self.state);
        if bytes != self.stored {
            self.stored.clone_from(&bytes);
            out.push(Effect::Persist(bytes));
        }
    }
}

fn everything(cause: Cause) -> HeldScope {
    HeldScope { scope: RedScope::Everything, cause }
}

/// Encodes the state as it is stored.
fn sealed(state: &HoldState) -> Vec<u8> {
    let state = Bytes(state.to_canonical());
    let digest = Digest::of(&state.0);
    ChecksummedState { state, digest }.to_canonical()
}

/// Decodes the stored state. `None` if the bytes are not exactly what was stored.
fn read(bytes: &[u8]) -> Option<HoldState> {
    let sealed = ChecksummedState::from_canonical(bytes).ok()?;
    if Digest::of(&sealed.state.0) != sealed.digest {
        return None;
    }
    HoldState::from_canonical(&sealed.state.0).ok()
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cause::Red(n) => write!(f, "RED {n}"),
            Cause::Ground(n) => write!(f, "ground {n} of the journal"),
            Cause::Gap(n) => write!(f, "REDs before {n} are missing"),
            Cause::Fork(n) => write!(f, "two chains at RED {n}, or an unreadable RED"),
            Cause::NoMemory => f.write_str("the actuator has lost its state, or holds too many scopes"),
        }
    }
}
