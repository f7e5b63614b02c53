//! The state machine that openraft drives. It applies each entry to the journal's state, and writes
//! all results of the entry in one engine batch. So a crash cannot leave half an entry. The results
//! are events, and each event is a leaf of the journal's Merkle tree.
//!
//! ```text
//!   entry, admitted ──▶ State ──▶ one buffered write: leaves, nodes, index, last applied, signed head
//!                                    └──▶ then: publish position and head, return the outcomes to openraft
//! ```
//!
//! After a restart the state is rebuilt from the stored snapshot and the log up to the last applied
//! entry. So the applied state never goes back. The rebuilt leaves must equal the stored ones.
//!
//! From time to time the journal writes a StateRoot leaf, with the digest of the whole state. Only
//! such a state can become a snapshot, and only after a majority has signed a tree head with that
//! leaf. This file judges no command and waits for no peer.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use futures::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use redlatch_journal::{EntryId, EntryResults, State};
use redlatch_store::{Durability, Engine, Family, StorageFault, WriteBatch};
use redlatch_types::NodeId;
use redlatch_types::chain::TrustedRoster;
use redlatch_types::event::Event;
use redlatch_types::records::Roster;
use tokio::sync::watch;

use crate::apply::base::JournalStart;
use crate::apply::bumps::{BumpCounters, BumpCounts};
use crate::apply::record::{APPLIED_KEY, AppliedRecord, GAP_KEY, LeafGap};
use crate::apply::snapshot::{self, BadSnapshot, VerifiedSnapshot};
use crate::archive::{self, Archive};
use crate::heads::cosign::{Cosigner, TreeHeadKind, UnsignedTreeHead, WithholdReason, put_last_signed};
use crate::heads::{TreeHeadKeys, chain};
use crate::log::admission::{AdmittedBatch, EarlyAdmissions};
use crate::log::applied::AppliedEntry;
use crate::log::config::{
    Entry, EntryOutcome, LogId, Membership, Snapshot, SnapshotMeta, StorageError, StoredMembership, TypeConfig,
};
use crate::log::log_store::LogStore;
use crate::members::membership::Seats;
use crate::members::rejoined::RejoinRecord;
use crate::planted::Bug;

mod links;
mod rebuilt;

pub(crate) use links::WitnessProgress;
use rebuilt::RebuiltState;

/// The position up to which this node has applied and written the journal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AppliedPosition {
    /// The last entry, blank and membership entries included. Its `leader` is known only if the entry is a batch of
    /// commands, and is 0 otherwise.
    pub entry: Option<EntryId>,
    /// Number of leaves in the journal.
    pub size: u64,
    /// State time in milliseconds. 0 before genesis.
    pub state_time_ms: u64,
}

impl AppliedPosition {
    /// The entry's log id, which openraft orders by term and then by index.
    pub(crate) fn log_id(&self) -> Option<LogId> {
        self.entry.map(|entry| LogId::new_term_index(entry.term, entry.index))
    }
}

/// A state that becomes a snapshot once a majority has signed the tree head at its `size`.
#[derive(Debug)]
struct PendingSnapshot {
    size: u64,
    meta: SnapshotMeta,
    state: Vec<u8>,
    /// The StateRoot leaf, which is the last leaf of the tree.
    leaf: Vec<u8>,
}

/// What the state machine tracks beside the journal's state, under one lock.
#[derive(Debug)]
struct Bookkeeping {
    membership: StoredMembership,
    pending_snapshot: Option<PendingSnapshot>,
    /// The missing leaves, as recorded on disk. Change this only while holding the lock under which the matching write
    /// is issued.
    gap: Option<LeafGap>,
    /// The last log id in the newest snapshot that this process has received from a peer and written.
    received: Option<LogId>,
}

/// Raft's membership after the last applied entry.
pub(crate) struct AppliedMembership {
    /// Index of that entry.
    pub(crate) index: Option<u64>,
    pub(crate) membership: Membership,
}

/// The state machine. Clones share one state.
#[derive(Debug)]
pub struct StateMachine<E> {
    inner: Arc<MachineParts<E>>,
}

#[derive(Debug)]
struct MachineParts<E> {
    own_id: NodeId,
    engine: E,
    log_store: LogStore<E>,
    admissions: Arc<EarlyAdmissions>,
    state: RwLock<State>,
    bookkeeping: Mutex<Bookkeeping>,
    applied_position: watch::Sender<AppliedPosition>,
    /// Trust in the first roster of this history: that of the genesis file, or of the act that began
    /// the history. It is used until the genesis is applied.
    first_trust: TrustedRoster,
    /// The roster in force: the applied one, or that of the genesis file before genesis is applied.
    roster: watch::Sender<Arc<Roster>>,
    cosigner: Arc<Cosigner<E>>,
    rejoined: Arc<RejoinRecord<E>>,
    /// Number of leaves that the stored snapshot covers. 0 if there is no snapshot.
    snapshot_size: watch::Sender<u64>,
    bumps: BumpCounters,
}

impl<E> Clone for StateMachine<E> {
    fn clone(&self) -> Self {
        Self { inner: Arc::clone(&self.inner) }
    }
}

impl<E: Engine> StateMachine<E> {
    /// Rebuilds the state from the stored snapshot and the log up to the last applied entry.
    ///
    /// # Errors
    /// Any fault of the store. `Corrupt` if snapshot, log and leaves contradict each other.
    pub(crate) async fn open(
        log_store: &LogStore<E>,
        own_id: NodeId,
        mut journal_start: JournalStart,
        cosigner: Arc<Cosigner<E>>,
        rejoined: Arc<RejoinRecord<E>>,
    ) -> Result<Self, StorageFault> {
        let engine = log_store.engine().clone();
        let mut rebuilt = RebuiltState::start(&engine, &cosigner, &mut journal_start)?;
        let first_trust = journal_start.trust;
        let snapshot_size = if rebuilt.last.is_some() { rebuilt.state.log.frontier.size() } else { 0 };
        if !Bug::StartFromSnapshot.planted() {
            rebuilt.catch_up(&engine, log_store).await?;
        }
        if Bug::OutcomesForgotten.planted() {
            rebuilt.state.authority.idempotency.clear();
        }
        let RebuiltState { state, last, membership, tree_head, pending_snapshot } = rebuilt;
        let applied_position = position_at(&state, last);
        let gap = LeafGap::stored(&engine)?;
        let roster = applied_roster(&state).unwrap_or_else(|| first_trust.roster().clone());
        set_signers(&engine, &cosigner, &roster)?;
        for change in chain::pending(&engine, cosigner.origin())? {
            cosigner.expect_roster_change(change);
        }
        if let Some(pending_snapshot) = &pending_snapshot {
            cosigner.keep_collecting(pending_snapshot.size);
        }
        let machine = Self {
            inner: Arc::new(MachineParts {
                own_id,
                engine,
                log_store: log_store.clone(),
                admissions: log_store.admissions(),
                state: RwLock::new(state),
                bookkeeping: Mutex::new(Bookkeeping { membership, pending_snapshot, gap, received: None }),
                applied_position: watch::Sender::new(applied_position),
                first_trust,
                roster: watch::Sender::new(Arc::new(roster)),
                cosigner,
                rejoined,
                snapshot_size: watch::Sender::new(snapshot_size),
                bumps: BumpCounters::default(),
            }),
        };
        if tree_head.is_some() && applied_position.entry.is_none() {
            // A tree head without any applied entry belongs to the act that began this history. Readers outside the
            // cluster wait until the witnesses have signed it.
            machine.inner.cosigner.needs_witnesses(applied_position.size);
        }
        let tree_head = tree_head.filter(|_| machine.counts_for_majority());
        machine.sign_again(applied_position.size, tree_head).await?;
        Ok(machine)
    }

    /// Signs the last tree head again, for peers that have not received it. The caller passes a `tree_head` only if
    /// this node has a vote.
    async fn sign_again(&self, size: u64, tree_head: Option<UnsignedTreeHead>) -> Result<(), StorageFault> {
        let signed = tree_head.and_then(|tree_head| self.inner.cosigner.try_sign(tree_head));
        if let Some(signed) = &signed {
            let mut batch = WriteBatch::new();
            put_last_signed(&mut batch, signed);
            self.inner.engine.write(batch, Durability::Buffered).await?;
        }
        self.inner.cosigner.announce(size, signed);
        Ok(())
    }

    /// The position up to which the journal is applied and written.
    pub fn applied_position(&self) -> AppliedPosition {
        *self.inner.applied_position.borrow()
    }

    /// How often entries that this process applied have raised the autonomy epoch.
    pub(crate) fn epoch_bumps(&self) -> BumpCounts {
        self.inner.bumps.counts()
    }

    /// Follows [`StateMachine::applied_position`].
    pub fn watch_applied_position(&self) -> watch::Receiver<AppliedPosition> {
        self.inner.applied_position.subscribe()
    }

    /// Follows the number of leaves that the stored snapshot covers.
    pub(crate) fn watch_snapshot_size(&self) -> watch::Receiver<u64> {
        self.inner.snapshot_size.subscribe()
    }

    /// Reads the state under a short lock.
    pub fn read<R>(&self, query: impl FnOnce(&State) -> R) -> R {
        // `apply` never fails, so a panic elsewhere cannot leave the state half changed.
        query(&self.inner.state.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// The roster in force: the applied one, or that of the genesis file before genesis is applied.
    pub fn roster(&self) -> Arc<Roster> {
        Arc::clone(&self.inner.roster.borrow())
    }

    /// Follows the roster in force.
    pub(crate) fn watch_roster(&self) -> watch::Receiver<Arc<Roster>> {
        self.inner.roster.subscribe()
    }

    /// Whether the votes and signatures of this node count towards a majority. It must be a voter
    /// of the roster in force, and that roster must refer to this node's current disk.
    pub fn counts_for_majority(&self) -> bool {
        self.roster_covers_disk() && is_voter(&self.roster(), self.inner.own_id)
    }

    /// Whether the roster in force refers to this node's current disk. It does not if the node has
    /// rejoined with a new disk since.
    pub(crate) fn roster_covers_disk(&self) -> bool {
        let applied = self.applied_position().entry.map(|entry| entry.index);
        self.inner.rejoined.roster_covers_disk(applied)
    }

    /// Verifies a received snapshot, starting from the roster in force.
    pub(crate) fn verify_snapshot(&self, meta: &SnapshotMeta, bytes: &[u8]) -> Result<VerifiedSnapshot, BadSnapshot> {
        let trust = self.trust().ok_or(BadSnapshot::OtherJournal)?;
        snapshot::verify(meta, bytes, &trust)
    }

    /// Trust in the roster in force. `None` if the roster gives no valid trust policy.
    pub(crate) fn trust(&self) -> Option<TrustedRoster> {
        let applied = self.read(|state| {
            let governance = state.authority.governance.as_ref()?;
            Some((governance.roster.clone(), governance.root_in_force()))
        });
        match applied {
            None => Some(self.inner.first_trust.clone()),
            Some((roster, root)) => TrustedRoster::of_roster(self.inner.cosigner.origin(), roster, root).ok(),
        }
    }

    /// Stores the pending snapshot if a majority has signed its tree head. Returns whether it did.
    pub(crate) async fn store_pending_snapshot(&self) -> Result<bool, StorageFault> {
        if self.inner.cosigner.has_unproven_roster_change() {
            // A new node could not verify a snapshot with an incomplete chain of rosters.
            return Ok(false);
        }
        let pending_size = self.bookkeeping().pending_snapshot.as_ref().map(|pending_snapshot| pending_snapshot.size);
        let Some(tree_head) = pending_size.and_then(|size| self.inner.cosigner.cosigned_at(size)) else {
            return Ok(false);
        };
        let pending_snapshot =
            self.bookkeeping().pending_snapshot.take_if(|pending_snapshot| pending_snapshot.size == tree_head.size);
        let Some(PendingSnapshot { size, meta, state, leaf }) = pending_snapshot else {
            return Ok(false);
        };
        let archive = Archive::new(self.inner.engine.clone());
        let Some(hashes) = archive.inclusion(size, size - 1)? else {
            return Ok(false);
        };
        let links = chain::links(&self.inner.engine)?;
        let bytes = snapshot::encode(state, leaf, hashes, &links, &tree_head);
        let mut batch = WriteBatch::new();
        snapshot::put(&mut batch, &meta, &bytes);
        let written = {
            let bookkeeping = self.bookkeeping();
            if meta.last_log_id <= bookkeeping.received {
                // A newer snapshot has arrived meanwhile. The log below it may be purged already.
                return Ok(false);
            }
            self.inner.engine.write(batch, Durability::Synced)
        };
        written.await?;
        self.inner.snapshot_size.send_replace(size);
        Ok(true)
    }

    /// Sets why the cosigner withholds its signature from new tree heads. Once there is no reason, this stores and
    /// announces the latest withheld one.
    pub(crate) async fn set_withhold_reason(&self, reason: WithholdReason) -> Result<(), StorageFault> {
        let Some(tree_head) = self.inner.cosigner.set_withhold_reason(reason) else {
            return Ok(());
        };
        let mut batch = WriteBatch::new();
        put_last_signed(&mut batch, &tree_head);
        self.inner.engine.write(batch, Durability::Buffered).await?;
        self.inner.cosigner.announce(self.applied_position().size, Some(tree_head));
        Ok(())
    }

    pub(crate) fn applied_membership(&self) -> AppliedMembership {
        let index = self.applied_position().entry.map(|entry| entry.index);
        AppliedMembership { index, membership: self.bookkeeping().membership.membership().clone() }
    }

    /// Leaves below an installed snapshot that this node still lacks.
    pub(crate) fn gap(&self) -> Option<LeafGap> {
        self.bookkeeping().gap
    }

    /// Removes the record of `gap`, because its leaves are written and proven. Does nothing if a
    /// newer snapshot has changed the gap.
    pub(crate) async fn close_gap(&self, gap: LeafGap) -> Result<(), StorageFault> {
        let written = {
            let mut bookkeeping = self.bookkeeping();
            if bookkeeping.gap != Some(gap) {
                return Ok(());
            }
            bookkeeping.gap = None;
            let mut batch = WriteBatch::new();
            batch.delete(Family::Meta, GAP_KEY);
            self.inner.engine.write(batch, Durability::Synced)
        };
        written.await
    }

    async fn apply_entry(&self, entry: Entry) -> Result<EntryOutcome, StorageFault> {
        let log_id = entry.log_id;
        match entry.payload {
            EntryPayload::Blank => self.apply_without_commands(log_id, None).await,
            EntryPayload::Membership(membership) => {
                let stored = StoredMembership::new(Some(log_id), membership);
                self.apply_without_commands(log_id, Some(stored)).await
            }
            EntryPayload::Normal(batch) => {
                let admitted = self.inner.admissions.take(log_id, &batch).await;
                match admitted {
                    // The batch is malformed, or was built in another term. Every node skips it.
                    None => {
                        self.apply_without_commands(log_id, None).await?;
                        Ok(EntryOutcome::Void)
                    }
                    Some(AdmittedBatch { entry, commands }) => {
                        let roster_before = self.roster();
                        let applied = self.state().apply_admitted(entry, &commands);
                        self.store_results(entry, log_id, applied, &roster_before).await
                    }
                }
            }
        }
    }

    /// Records an entry without commands.
    async fn apply_without_commands(
        &self,
        log_id: LogId,
        membership: Option<StoredMembership>,
    ) -> Result<EntryOutcome, StorageFault> {
        if let Some(membership) = membership {
            self.bookkeeping().membership = membership;
        }
        let mut batch = WriteBatch::new();
        self.put_applied(&mut batch, log_id);
        self.inner.engine.write(batch, Durability::Buffered).await?;
        self.publish_position(self.read(|state| position_at(state, Some(log_id))));
        Ok(EntryOutcome::Empty)
    }

    /// Publishes a new position, after its data is written.
    fn publish_position(&self, applied_position: AppliedPosition) {
        #[cfg(madsim)]
        if let Some(entry) = applied_position.entry {
            self.read(|state| self.inner.engine.show_state(entry.index, state));
        }
        self.inner.applied_position.send_replace(applied_position);
    }

    /// The roster in force, if it is newer than `roster_before`.
    fn newer_roster(&self, roster_before: &Roster) -> Option<Roster> {
        self.read(|state| {
            let governance = state.authority.governance.as_ref()?;
            let roster = &governance.roster;
            (roster.roster_epoch != roster_before.roster_epoch).then(|| roster.clone())
        })
    }

    /// Writes the results of a batch, then publishes them. `roster_before` is the roster from before the batch.
    async fn store_results(
        &self,
        entry: EntryId,
        log_id: LogId,
        applied: EntryResults,
        roster_before: &Roster,
    ) -> Result<EntryOutcome, StorageFault> {
        let newer_roster = self.newer_roster(roster_before);
        let roster_after = newer_roster.as_ref().unwrap_or(roster_before);
        // A removed node signs the tree head of its own removal, and no later one.
        let is_signer = is_voter(roster_before, self.inner.own_id) || is_voter(roster_after, self.inner.own_id);
        let has_vote = is_signer && self.inner.rejoined.roster_covers_disk(Some(log_id.index));
        let cosigner = &self.inner.cosigner;
        let tree_head = self.read(|state| tree_head_of(&applied, state));
        if tree_head.is_some() && !has_vote {
            cosigner.lose_vote();
        }
        let signed = tree_head.filter(|_| has_vote).and_then(|tree_head| cosigner.try_sign(tree_head));
        let pending_snapshot = self.pending_snapshot(log_id, &applied, roster_after);
        let changes = chain::changes_in(&applied, roster_before, cosigner.origin())
            .map_err(|error| corrupt(&self.inner.engine, "roster", &error.to_string()))?;
        let needs_witnesses = applied.events().any(Event::needs_witnesses);
        self.inner.bumps.count_in(applied.events());
        let EntryResults { outcomes, first_leaf, leaves, nodes, index, .. } = applied;
        let size = first_leaf + leaves.len() as u64;
        let mut batch = WriteBatch::new();
        let index = index.into_iter().map(|(key, position)| (key.to_bytes(), position));
        archive::put(&mut batch, first_leaf, leaves, &nodes, index);
        self.put_applied(&mut batch, log_id);
        if let Some(signed) = &signed {
            put_last_signed(&mut batch, signed);
        }
        for change in &changes {
            chain::put_pending(&mut batch, change);
        }
        self.inner.engine.write(batch, Durability::Buffered).await?;

        if let Some(roster) = newer_roster {
            set_signers(&self.inner.engine, cosigner, &roster)?;
            for change in changes {
                cosigner.expect_roster_change(change.pending);
            }
            self.inner.roster.send_replace(Arc::new(roster));
        }
        if let Some(pending_snapshot) = pending_snapshot {
            self.inner.cosigner.keep_collecting(pending_snapshot.size);
            self.bookkeeping().pending_snapshot = Some(pending_snapshot);
        }
        let applied_position =
            self.read(|state| AppliedPosition { entry: Some(entry), ..position_at(state, Some(log_id)) });
        self.publish_position(applied_position);
        let cosigner = &self.inner.cosigner;
        cosigner.announce(size, signed);
        if needs_witnesses {
            cosigner.expect_witnesses(size, entry.leader);
        }
        let applied = AppliedEntry::new(entry, outcomes, first_leaf..size);
        Ok(EntryOutcome::Applied(Arc::new(applied)))
    }

    /// The state after this entry, if it can become a snapshot. For that, the entry must end with a StateRoot leaf.
    /// Raft's membership must also match the roster, because no node would accept the snapshot otherwise.
    fn pending_snapshot(&self, log_id: LogId, applied: &EntryResults, roster: &Roster) -> Option<PendingSnapshot> {
        let leaf = applied.leaves.last().filter(|_| applied.state_root.is_some())?.clone();
        let membership = self.bookkeeping().membership.clone();
        if !Seats::of(roster).equals(membership.membership()) {
            return None;
        }
        let meta = SnapshotMeta { last_log_id: Some(log_id), last_membership: membership };
        let (size, state) = self.read(|state| {
            let bytes = state.to_bytes_with(&applied.authority);
            (state.log.frontier.size(), bytes)
        });
        Some(PendingSnapshot { size, meta, state, leaf })
    }

    fn put_applied(&self, batch: &mut WriteBatch, log_id: LogId) {
        let membership = self.bookkeeping().membership.clone();
        batch.put(Family::Meta, APPLIED_KEY, AppliedRecord { log_id, membership }.to_bytes());
    }

    /// Verifies and stores a snapshot from a peer, and replaces the state by the snapshot's state. The leaves that this
    /// skips are recorded as a gap, to be fetched later.
    async fn install(&self, meta: &SnapshotMeta, bytes: Vec<u8>) -> Result<(), StorageFault> {
        if meta.last_log_id <= self.applied_position().log_id() {
            // Ignore a delayed, older snapshot, because the applied state never goes back.
            return Ok(());
        }
        let VerifiedSnapshot { state, tree_head, links } = self
            .verify_snapshot(meta, &bytes)
            .map_err(|bad| corrupt(&self.inner.engine, "received snapshot", &bad.to_string()))?;
        let applied_size = self.applied_position().size;
        let mut batch = WriteBatch::new();
        snapshot::put(&mut batch, meta, &bytes);
        for (epoch, link) in &links {
            chain::put_link(&mut batch, *epoch, link);
        }
        if let Some(log_id) = meta.last_log_id {
            let membership = meta.last_membership.clone();
            batch.put(Family::Meta, APPLIED_KEY, AppliedRecord { log_id, membership }.to_bytes());
        }
        let written = {
            let mut bookkeeping = self.bookkeeping();
            let from = bookkeeping.gap.map_or(applied_size, |gap| gap.from.min(applied_size));
            let gap = LeafGap { from, to: tree_head.size };
            batch.put(Family::Meta, GAP_KEY, gap.to_bytes());
            bookkeeping.gap = Some(gap);
            bookkeeping.membership = meta.last_membership.clone();
            bookkeeping.pending_snapshot = None;
            bookkeeping.received = meta.last_log_id;
            // Calling `write` already fixes the order of writes, even before the await. The call is under the lock, so
            // no other change of the gap or the snapshot can come between.
            self.inner.engine.write(batch, Durability::Synced)
        };
        written.await?;

        let applied_position = position_at(&state, meta.last_log_id);
        let roster = applied_roster(&state);
        *self.state() = state;
        if let Some(roster) = roster {
            // The snapshot's links prove the rosters after the last applied roster, so no new change needs a proof.
            // Earlier changes stay pending.
            set_signers(&self.inner.engine, &self.inner.cosigner, &roster)?;
            self.inner.roster.send_replace(Arc::new(roster));
        }
        self.publish_position(applied_position);
        self.inner.cosigner.start_from(tree_head);
        self.inner.cosigner.announce(applied_position.size, None);
        self.inner.snapshot_size.send_replace(applied_position.size);
        Ok(())
    }

    fn state(&self) -> std::sync::RwLockWriteGuard<'_, State> {
        self.inner.state.write().unwrap_or_else(PoisonError::into_inner)
    }

    fn bookkeeping(&self) -> MutexGuard<'_, Bookkeeping> {
        self.inner.bookkeeping.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn applied_roster(state: &State) -> Option<Roster> {
    let governance = state.authority.governance.as_ref();
    governance.map(|governance| governance.roster.clone())
}

fn is_voter(roster: &Roster, own_id: NodeId) -> bool {
    roster.voters().any(|node| node.node_id == own_id)
}

/// Makes the cosigner count majorities of this roster. The journal accepts no roster with an invalid key, so an error
/// here means that the store is damaged.
fn set_signers<E: Engine>(engine: &E, cosigner: &Cosigner<E>, roster: &Roster) -> Result<(), StorageFault> {
    let keys =
        TreeHeadKeys::new(cosigner.origin(), roster).map_err(|error| corrupt(engine, "roster", &error.to_string()))?;
    cosigner.follow(keys);
    Ok(())
}

/// The position of `state`, whose last applied entry is `last`. The state records the leader only of its last batch, so
/// the leader of any other entry is given as 0.
fn position_at(state: &State, last: Option<LogId>) -> AppliedPosition {
    AppliedPosition {
        entry: last.map(|id| EntryId {
            term: id.leader_id.term,
            leader: if state.log.last.index == id.index { state.log.last.leader } else { 0 },
            index: id.index,
        }),
        size: state.log.frontier.size(),
        state_time_ms: state.authority.clock.state_time,
    }
}

/// The tree head that nodes must sign after an entry. `None` if the entry needs no signed head.
fn tree_head_of(applied: &EntryResults, state: &State) -> Option<UnsignedTreeHead> {
    let tree_head = applied.tree_head?;
    Some(UnsignedTreeHead {
        size: tree_head.size,
        root: tree_head.root,
        state_time_ms: tree_head.state_time_ms,
        has_signing_time: state.authority.records_approvals(),
        kind: TreeHeadKind::of(applied.events()),
    })
}

fn corrupt<E: Engine>(engine: &E, what: &str, detail: &str) -> StorageFault {
    engine.record_fault(StorageFault::Corrupt { what: what.into(), detail: detail.into() })
}

impl<E: Engine> RaftStateMachine<TypeConfig> for StateMachine<E> {
    type SnapshotData = Vec<u8>;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), StorageError> {
        Ok((self.applied_position().log_id(), self.bookkeeping().membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> Result<(), StorageError>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, StorageError>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            // The other nodes can commit an entry before this node has synced it. Wait for the sync, because a restart
            // rebuilds the state from the log up to the last applied entry.
            self.inner.log_store.synced(entry.log_id.index).await?;
            let outcome = self.apply_entry(entry).await?;
            if let Some(responder) = responder {
                responder.send(outcome);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: Vec<u8>) -> Result<(), StorageError> {
        Ok(self.install(meta, snapshot).await?)
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, StorageError> {
        Ok(snapshot::load(&self.inner.engine)?)
    }
}

/// openraft asks for a snapshot only after [`StateMachine::store_pending_snapshot`] has stored one.
impl<E: Engine> RaftSnapshotBuilder<TypeConfig> for StateMachine<E> {
    type SnapshotData = Vec<u8>;

    async fn build_snapshot(&mut self) -> Result<Snapshot, StorageError> {
        self.get_current_snapshot().await?.ok_or_else(|| StorageError::other("no snapshot is stored yet"))
    }
}
