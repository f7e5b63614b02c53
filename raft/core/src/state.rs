//! Defines `State`, which every node replicates, and applies one Raft entry to it.
//!
//! ```text
//!   entry ──▶ clear stepped ──▶ for each command: admit ▸ decide ▸ evolve ▸ leaf ▸ missions
//!         └──▶ StateRoot leaf, if the entry crosses a boundary or asks for one
//! ```
//!
//! `stepped` lists the intents and missions that made a step in the current entry, because each of their steps needs an
//! entry of its own. After each command, the missions make the steps that are due.
//!
//! The state keeps only the few hashes of the Merkle tree that are needed to append a leaf. The caller stores the
//! leaves, the tree nodes and the archive index.
//!
//! A `StateRoot` leaf records the digest of the authority. It ends an entry in which a command asks for a checkpoint,
//! or in which the number of leaves reaches a multiple of `STATE_ROOT_EVERY_LEAVES`.

use minicbor::{Decode, Encode};
use redlatch_types::event::{Acceptance, Event, StateRoot};
use redlatch_types::limits::STATE_ROOT_EVERY_LEAVES;
use redlatch_types::records::{JournalTreeHead, RootAct};
use redlatch_types::tree::{Frontier, NodeIndex};
use redlatch_types::{Canonical, Digest, NotCanonical, Refusal, RosterEpoch, Signed, merkle};

use crate::admit::{Command, admit};
use crate::authority::Authority;
use crate::decide::{CommandOutcome, decide, due_revocation, recovery};
use crate::evolve::evolve;
use crate::index::IndexKey;
use crate::{mission, queue};

/// The id of a Raft entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Encode, Decode)]
#[cbor(map)]
pub struct EntryId {
    /// Term.
    #[n(0)]
    pub term: u64,
    /// Node that led in that term.
    #[n(1)]
    pub leader: u64,
    /// Index.
    #[n(2)]
    pub index: u64,
}

/// The part of the state that decisions do not see.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Encode, Decode)]
#[cbor(map)]
pub struct Log {
    /// The tree over all leaves.
    #[n(0)]
    pub frontier: Frontier,
    /// The last entry applied.
    #[n(1)]
    pub last: EntryId,
}

/// The replicated state.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Encode, Decode)]
#[cbor(map)]
pub struct State {
    /// The part on which decisions depend.
    #[n(0)]
    pub authority: Authority,
    /// The part that decisions do not see.
    #[n(1)]
    pub log: Log,
}

/// Size and root of the tree after an entry, and the state time that its signature covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct TreeHead {
    /// Leaves.
    #[n(0)]
    pub size: u64,
    /// RFC 6962 root.
    #[n(1)]
    pub root: Digest,
    /// State time, milliseconds.
    #[n(2)]
    pub state_time_ms: u64,
}

/// The results of one entry. The caller stores them in one write and answers the clients from them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct EntryResults {
    /// One outcome per command, in order.
    pub outcomes: Vec<CommandOutcome>,
    /// Position of the first new leaf.
    pub first_leaf: u64,
    /// The canonical bytes of [`EntryResults::events`].
    pub leaves: Vec<Vec<u8>>,
    /// Tree nodes that this entry completed.
    pub nodes: Vec<(NodeIndex, Digest)>,
    /// New rows of the archive index: key and leaf position.
    pub index: Vec<(IndexKey, u64)>,
    /// The tree head that nodes must sign after this entry. `None` if no event of the entry needs one.
    pub tree_head: Option<TreeHead>,
    /// The last event, if it is a `StateRoot`. A snapshot can be taken only at such a leaf.
    pub state_root: Option<Event>,
    /// The canonical bytes of the authority, if the last leaf is a `StateRoot`. Pass them to
    /// [`State::to_bytes_with`], so that a snapshot does not encode the authority a second time.
    pub authority: Vec<u8>,
}

impl EntryResults {
    /// The events, in order. Each is a leaf.
    pub fn events(&self) -> impl Iterator<Item = &Event> {
        let decided = self.outcomes.iter().flat_map(|outcome| &outcome.events);
        decided.chain(&self.state_root)
    }
}

impl State {
    /// The state before genesis.
    pub fn new() -> State {
        State::default()
    }

    /// Admits and applies the commands of one entry.
    pub fn apply(&mut self, at: EntryId, commands: &[Vec<u8>]) -> EntryResults {
        let admitted: Vec<_> = commands.iter().map(|it| admit(it)).collect();
        self.apply_admitted(at, &admitted)
    }

    /// Applies the commands of one entry. `admitted` holds the results of [`admit`], which the
    /// caller may have computed in parallel or cached. This function never fails.
    pub fn apply_admitted(&mut self, at: EntryId, admitted: &[Result<Command, Refusal>]) -> EntryResults {
        let mut applied = EntryResults { first_leaf: self.log.frontier.size(), ..EntryResults::default() };
        self.authority.stepped.clear();
        let mut asks_for_checkpoint = false;
        for command in admitted {
            let outcome = match command {
                Ok(command) => decide(&self.authority, command),
                Err(refusal) => CommandOutcome { events: Vec::new(), reply: Err(*refusal) },
            };
            asks_for_checkpoint |= outcome.reply == Ok(Acceptance::Checkpointed);
            self.apply_outcome(outcome, &mut applied);
        }
        self.log.last = at;
        if asks_for_checkpoint || self.needs_state_root(applied.first_leaf) {
            self.append_state_root(&mut applied);
        }
        if applied.events().any(Event::needs_tree_head) {
            applied.tree_head = Some(self.tree_head());
        }
        applied
    }

    /// Begins a new history after the leaves so far, with an act of the root that names a recovery.
    /// The Raft log of the new history begins at index 0.
    ///
    /// # Errors
    /// [`Refusal`] if the act does not follow these leaves. The state is then unchanged.
    pub fn begin_history(&mut self, act: &Signed<RootAct>) -> Result<EntryResults, Refusal> {
        let mut applied = EntryResults { first_leaf: self.log.frontier.size(), ..EntryResults::default() };
        let (events, accepted) = recovery::begin(&self.authority, self.size_and_root(), act)?;
        self.authority.stepped.clear();
        let outcome = CommandOutcome { events, reply: Ok(accepted) };
        self.apply_outcome(outcome, &mut applied);
        self.log.last = EntryId::default();
        self.append_state_root(&mut applied);
        applied.tree_head = Some(self.tree_head());
        Ok(applied)
    }

    /// Size and root of the leaves so far, in the form in which a recovery names the leaves that it keeps.
    pub fn size_and_root(&self) -> JournalTreeHead {
        JournalTreeHead { size: self.log.frontier.size(), root: self.log.frontier.root() }
    }

    /// The highest number of any kind that the leaves so far have issued. It is 0 before genesis. After a recovery, the
    /// new history continues its numbering above this number.
    pub fn highest_number(&self) -> u64 {
        let governance = self.authority.governance.as_ref();
        governance.map_or(0, |governance| recovery::highest_number(&self.authority, governance))
    }

    /// Applies one stored leaf, as a replay does. The tree grows by that leaf, as it does in `apply`.
    ///
    /// # Errors
    /// [`NotCanonical`] if the bytes are not an event. The state is then unchanged.
    pub fn replay(&mut self, leaf: &[u8]) -> Result<Event, NotCanonical> {
        let event = Event::from_canonical(leaf)?;
        self.replay_event(&event, leaf);
        Ok(event)
    }

    /// Applies a stored leaf that is decoded already.
    pub(crate) fn replay_event(&mut self, event: &Event, leaf: &[u8]) {
        evolve(&mut self.authority, event);
        // Leaves do not show where an entry ends. `stepped` matters only within an entry, so clear it after each leaf.
        self.authority.stepped.clear();
        self.log.frontier.append(merkle::leaf_hash(leaf), &mut Vec::new());
    }

    /// The head of the tree as it is now.
    pub fn tree_head(&self) -> TreeHead {
        TreeHead {
            size: self.log.frontier.size(),
            root: self.log.frontier.root(),
            state_time_ms: self.authority.clock.state_time,
        }
    }

    /// SHA-256 of the canonical authority.
    pub fn digest(&self) -> Digest {
        self.authority.digest()
    }

    /// The state's canonical bytes, for a snapshot.
    pub fn to_bytes(&self) -> Vec<u8> {
        self.to_canonical()
    }

    /// The bytes of [`State::to_bytes`]. `authority` must be the canonical bytes of this state's
    /// authority, as in [`EntryResults::authority`].
    pub fn to_bytes_with(&self, authority: &[u8]) -> Vec<u8> {
        let log = self.log.to_canonical();
        let mut bytes = Vec::with_capacity(authority.len() + log.len() + 3);
        // A CBOR map with two members: 0 is the authority, and 1 is the log.
        bytes.extend_from_slice(&[0xa2, 0]);
        bytes.extend_from_slice(authority);
        bytes.push(1);
        bytes.extend_from_slice(&log);
        bytes
    }

    /// Decodes the state of a snapshot.
    ///
    /// # Errors
    /// [`NotCanonical`] if the bytes are not canonical. The caller must prove the state against a
    /// cosigned tree head.
    pub fn from_bytes(bytes: &[u8]) -> Result<State, NotCanonical> {
        State::from_canonical(bytes)
    }

    /// Applies the events of a decision, and then the events of missions and requests that follow without a command.
    fn apply_outcome(&mut self, mut outcome: CommandOutcome, applied: &mut EntryResults) {
        for event in &outcome.events {
            evolve(&mut self.authority, event);
            self.append(event, applied);
        }
        let derived = self.derive_events(&outcome.events, applied);
        outcome.events.extend(derived);
        applied.outcomes.push(outcome);
    }

    /// Applies and returns the events of missions, requests and revocations that follow from a command's events, or
    /// that are due in this state.
    fn derive_events(&mut self, decided: &[Event], applied: &mut EntryResults) -> Vec<Event> {
        let mut derived = Vec::new();
        for event in decided {
            for event in mission::consequences(&self.authority, event) {
                evolve(&mut self.authority, &event);
                self.append(&event, applied);
                derived.push(event);
            }
        }
        let due =
            |state: &Authority| queue::due(state).or_else(|| mission::due(state)).or_else(|| due_revocation(state));
        while let Some(event) = due(&self.authority) {
            evolve(&mut self.authority, &event);
            self.append(&event, applied);
            derived.push(event);
        }
        derived
    }

    fn append(&mut self, event: &Event, applied: &mut EntryResults) {
        let leaf = event.to_canonical();
        let position = self.log.frontier.size();
        self.log.frontier.append(merkle::leaf_hash(&leaf), &mut applied.nodes);
        applied.index.extend(IndexKey::of(event).into_iter().map(|key| (key, position)));
        applied.leaves.push(leaf);
    }

    /// Ends the last entry with a `StateRoot` leaf.
    fn append_state_root(&mut self, applied: &mut EntryResults) {
        self.authority.stepped.clear();
        let authority = self.authority.to_canonical();
        let root = self.state_root(self.log.last, Digest::of(&authority));
        let root = Event::StateRoot { root };
        self.append(&root, applied);
        applied.state_root = Some(root);
        applied.authority = authority;
    }

    /// Whether the tree has reached a new multiple of `STATE_ROOT_EVERY_LEAVES` since it had `before` leaves.
    fn needs_state_root(&self, before: u64) -> bool {
        let after = self.log.frontier.size();
        before / STATE_ROOT_EVERY_LEAVES != after / STATE_ROOT_EVERY_LEAVES
    }

    /// The `StateRoot` record for this position. `authority_digest` covers the authority with an
    /// empty `stepped`, because the next entry and a snapshot both start with an empty `stepped`.
    pub(crate) fn state_root(&self, at: EntryId, authority_digest: Digest) -> StateRoot {
        StateRoot {
            authority_digest,
            term: at.term,
            index: at.index,
            roster_epoch: self.authority.governance.as_ref().map_or(RosterEpoch(0), |it| it.roster.roster_epoch),
            size: self.log.frontier.size(),
        }
    }
}
