//! Signs a tree head after each entry, collects the tree heads of peers, and creates receipts. The state machine calls
//! the cosigner after each entry, and `tasks/exchange.rs` talks to the peers.
//!
//! A node signs tree heads in ascending order. After a restart it signs only once its tree contains the last signed one
//! again. If a node sees two different roots for one size, it signs nothing more. No command waits for the signatures
//! of other nodes.
//!
//! While it has a [`WithholdReason`], the node signs no tree head with a new marker that permits something. It never
//! withholds the tree head of a stop.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use redlatch_base::Ignore;
use redlatch_base::world;
use redlatch_model::settings::NodeSigningKeys;
use redlatch_store::{Engine, Family, StorageFault, WriteBatch, framed, unframed};
use redlatch_types::checkpoint::{Checkpoint, Origin};
use redlatch_types::event::Event;
use redlatch_types::note::{KeyName, SignatureLine};
use redlatch_types::policy::RequiredSigners;
use redlatch_types::receipt::{Receipt, TlogProof};
use redlatch_types::records::SafetyState;
use redlatch_types::{Digest, RosterEpoch};
use tokio::sync::{Notify, watch};

use crate::archive::Archive;
use crate::heads::{
    JournalFork, MajorityTreeHead, OwnTree, PendingRosterChange, ProvenRosterChange, SignedTreeHead, TreeHeadCollector,
    TreeHeadKeys,
};
use crate::planted::Bug;
use signing_queue::SigningQueue;
pub use witnessed::ForkEvidence;
use witnessed::WitnessedTreeHeads;

mod signing_queue;
mod witnessed;

/// Key in `Meta` of the last tree head that this node has signed: size u64, root.
const LAST_SIGNED_KEY: &[u8] = b"cosign/last";

/// How many of its own signed tree heads this node keeps, for peers that lag.
const RECENT_MAX: usize = 32;

/// Why this node signs no tree head with a new positive marker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WithholdReason {
    /// The node withholds nothing.
    #[default]
    None,
    /// The node has received a valid RED, and its journal has not latched it.
    RedHeld,
    /// The node's clock differs from state time by more than 2 s.
    ClockUnfit,
}

/// The kind of an entry. It decides whether the entry's tree head may be withheld.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TreeHeadKind {
    /// Neither a marker nor part of a stop.
    Neutral,
    /// The entry has a positive marker.
    Positive,
    /// The entry has a latch, another step of a stop, an act of the root or a changed roster. Its
    /// tree head is always signed.
    Stop,
}

impl TreeHeadKind {
    /// The kind of an entry with these events.
    pub(crate) fn of<'a>(events: impl IntoIterator<Item = &'a Event>) -> TreeHeadKind {
        let is_always_signed = |event: &Event| match event {
            // An amendment also publishes an epoch, but it permits something. Only the epoch of a
            // stop counts.
            Event::EpochPublished { record: epoch } => epoch.safety_state == SafetyState::Stopped,
            // Readers need this tree head to learn of the nodes that sign the later heads.
            Event::RosterChanged { .. } => true,
            event => event.is_stop(),
        };
        let mut kind = TreeHeadKind::Neutral;
        for event in events {
            if is_always_signed(event) {
                return TreeHeadKind::Stop;
            }
            if event.permits_something() {
                kind = TreeHeadKind::Positive;
            }
        }
        kind
    }
}

/// The tree head of an entry that may be signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnsignedTreeHead {
    /// Number of leaves after the entry.
    pub size: u64,
    /// Root of the tree.
    pub root: Digest,
    /// State time after the entry, milliseconds.
    pub state_time_ms: u64,
    /// Whether the cosignature has the time of signing (c2sp.org/tlog-cosignature). Otherwise it
    /// has state time, because sentinels of earlier releases use the cosignature's time as the time of a GREEN.
    pub has_signing_time: bool,
    /// The entry's kind.
    pub kind: TreeHeadKind,
}

impl UnsignedTreeHead {
    /// Returns the time for a cosignature that is made now. It is never earlier than state time. State time never runs
    /// ahead of every honest clock, so a clock that is behind state time is taken to be wrong.
    fn cosignature_time_ms(&self) -> u64 {
        if self.has_signing_time { world::now_unix_ms().max(self.state_time_ms) } else { self.state_time_ms }
    }
}

/// The last tree head that this node has signed with this disk, also before a restart.
#[derive(Clone, Copy, Debug)]
struct LastSigned {
    size: u64,
    root: Digest,
}

#[derive(Debug)]
struct CosignerState {
    collector: TreeHeadCollector,
    last_signed: Option<LastSigned>,
    /// Whether the tree is known to contain `last_signed`. This is checked again after each restart.
    tree_has_last_signed: bool,
    withhold_reason: WithholdReason,
    /// The latest tree head that was withheld. Later heads are withheld too, until the reason ends or a
    /// stop follows.
    withheld: Option<UnsignedTreeHead>,
    /// The evidence of the first fork that this node has seen.
    fork: Option<Box<JournalFork>>,
    /// The last tree heads that this node has signed, in ascending order.
    recent: VecDeque<SignedTreeHead>,
    /// Number of leaves on disk.
    written_size: u64,
    witnessed: WitnessedTreeHeads,
    /// The tree heads that wait to be signed, if the keys are in a hardware token.
    signing_queue: SigningQueue,
}

/// Signs and collects tree heads.
#[derive(Debug)]
pub struct Cosigner<E> {
    own_id: u64,
    keys: NodeSigningKeys,
    archive: Archive<E>,
    state: Mutex<CosignerState>,
    /// Size of the highest tree head that a majority has cosigned.
    cosigned: watch::Sender<u64>,
    /// Size of the highest tree head that this node has signed.
    signed: watch::Sender<u64>,
    /// Size of the highest tree head that the witnesses have cosigned.
    witnessed: watch::Sender<u64>,
    /// Size of the highest witnessed tree head that this node itself got from the witnesses.
    own_witnessed: watch::Sender<u64>,
    /// Receipts wait for a cosigned tree head of at least this size.
    tree_head_demand: watch::Sender<u64>,
    /// Receipts of leaves below this size need the signatures of witnesses.
    witness_demand: watch::Sender<u64>,
    /// Notified when a queued tree head may have become signable.
    signing_queue_changed: Notify,
    origin: Origin,
    cosigner_name: KeyName,
}

/// The tree on disk, for comparisons with peers' tree heads.
struct WrittenTree<'a, E> {
    archive: &'a Archive<E>,
    size: u64,
}

impl<E: Engine> OwnTree for WrittenTree<'_, E> {
    fn size(&self) -> u64 {
        self.size
    }

    fn root_at(&self, size: u64) -> Option<Digest> {
        // A fault of the store already stops the process. Here it only means that the root is
        // unknown.
        self.archive.root_at(size).ok().flatten()
    }
}

impl<E: Engine> Cosigner<E> {
    /// Creates the cosigner, and reads the last signed tree head from the store. `roster_keys` verify the heads of
    /// peers.
    ///
    /// # Errors
    /// Any fault of the store. `Corrupt` if the record is damaged.
    pub fn open(
        own_id: u64,
        keys: NodeSigningKeys,
        roster_keys: TreeHeadKeys,
        cosigner_name: KeyName,
        archive: Archive<E>,
    ) -> Result<Self, StorageFault> {
        let origin = roster_keys.origin;
        let engine = archive.engine();
        let last_signed = match engine.get(Family::Meta, LAST_SIGNED_KEY)? {
            None => None,
            Some(stored) => Some(decode_last_signed(&stored).map_err(|fault| engine.record_fault(fault))?),
        };
        let state = CosignerState {
            collector: TreeHeadCollector::new(roster_keys),
            tree_has_last_signed: last_signed.is_none(),
            last_signed,
            withhold_reason: WithholdReason::None,
            withheld: None,
            fork: None,
            recent: VecDeque::new(),
            written_size: 0,
            witnessed: WitnessedTreeHeads::default(),
            signing_queue: SigningQueue::default(),
        };
        Ok(Self {
            own_id,
            keys,
            archive,
            state: Mutex::new(state),
            cosigned: watch::Sender::new(0),
            signed: watch::Sender::new(0),
            witnessed: watch::Sender::new(0),
            own_witnessed: watch::Sender::new(0),
            tree_head_demand: watch::Sender::new(0),
            witness_demand: watch::Sender::new(0),
            signing_queue_changed: Notify::new(),
            origin,
            cosigner_name,
        })
    }

    /// Signs the tree head of an entry that is not written yet, if this node may sign it.
    ///
    /// The caller writes the result in the entry's batch (`put_last_signed`), and then calls [`Cosigner::announce`],
    /// which makes it public.
    ///
    /// Returns `None` if the head is not signed now. If the keys are in a hardware token, the head is only queued. A
    /// node without a vote must call [`Cosigner::lose_vote`] instead.
    pub fn try_sign(&self, unsigned: UnsignedTreeHead) -> Option<SignedTreeHead> {
        let mut state = self.lock();
        if state.fork.is_some() || !self.contains_last_signed(&mut state, &unsigned) {
            return None;
        }
        let must_withhold = state.withhold_reason != WithholdReason::None
            && unsigned.kind == TreeHeadKind::Positive
            && !Bug::CosignedUnderRed.planted();
        // A later tree head covers the marker of a withheld head too, so it is withheld as well.
        if unsigned.kind != TreeHeadKind::Stop && (must_withhold || state.withheld.is_some()) {
            state.withheld = Some(unsigned);
            return None;
        }
        state.withheld = None;
        self.sign(&mut state, &unsigned)
    }

    /// Forgets the withheld tree head, and the waiting ones that only a voter may sign.
    pub fn lose_vote(&self) {
        let mut state = self.lock();
        state.signing_queue.lose_vote();
        state.withheld = None;
    }

    /// Whether the tree contains the last tree head that this node signed before its restart. Returns `false` while the
    /// tree is smaller than that head. If the tree has a different root at that size, this records a fork.
    fn contains_last_signed(&self, state: &mut CosignerState, unsigned: &UnsignedTreeHead) -> bool {
        let Some(LastSigned { size, root }) = state.last_signed.filter(|_| !state.tree_has_last_signed) else {
            // This node has never signed a tree head, or the tree has passed this check already.
            return true;
        };
        let current_root = match size.cmp(&unsigned.size) {
            std::cmp::Ordering::Greater => return false,
            std::cmp::Ordering::Equal => Some(unsigned.root),
            std::cmp::Ordering::Less => self.archive.root_at(size).ok().flatten(),
        };
        match current_root {
            None => false,
            Some(found) if found == root => {
                state.tree_has_last_signed = true;
                true
            }
            Some(found) => {
                tracing::error!(size, signed = %root, %found, "this node has signed another journal before");
                if let Some(tree_head) = self.create_tree_head(&UnsignedTreeHead { size, root: found, ..*unsigned }) {
                    state.fork = Some(Box::new(JournalFork { expected: root, found: Box::new(tree_head) }));
                }
                false
            }
        }
    }

    /// Signs a tree head, or queues it for the hardware token. The result is as for `try_sign`.
    fn sign(&self, state: &mut CosignerState, unsigned: &UnsignedTreeHead) -> Option<SignedTreeHead> {
        // Tree heads are never signed backwards. Signing the same head again gives the same signature.
        if state.last_signed.is_some_and(|last| unsigned.size < last.size) {
            return None;
        }
        if self.signs_in_background() {
            state.last_signed = Some(LastSigned { size: unsigned.size, root: unsigned.root });
            state.queue_for_signing(*unsigned);
            return None;
        }
        let tree_head = self.create_tree_head(unsigned)?;
        state.last_signed = Some(LastSigned { size: unsigned.size, root: unsigned.root });
        Some(tree_head)
    }

    /// Signs with the log key and with the cosigner key. `None` if the time is invalid, or a token fails.
    fn create_tree_head(&self, unsigned: &UnsignedTreeHead) -> Option<SignedTreeHead> {
        let text = Checkpoint { origin: self.origin, size: unsigned.size, root: unsigned.root }.to_string();
        let time_ms = unsigned.cosignature_time_ms();
        let log_signature = SignatureLine::by_log(self.origin.log_name(), &self.keys.log, &text);
        let cosignature =
            SignatureLine::by_cosigner(self.cosigner_name.clone(), &self.keys.cosigner, &text, time_ms / 1_000).ok()?;
        if log_signature.lacks_signature() || cosignature.lacks_signature() {
            return None;
        }
        Some(SignedTreeHead {
            node: self.own_id,
            size: unsigned.size,
            root: unsigned.root,
            time_ms,
            log_signature,
            cosignature,
        })
    }

    /// Tells the cosigner that `written_size` leaves are on disk. Publishes this node's tree head, if it has
    /// signed one, and looks for new majorities.
    pub fn announce(&self, written_size: u64, tree_head: Option<SignedTreeHead>) {
        let mut state = self.lock();
        state.written_size = state.written_size.max(written_size);
        self.signing_queue_changed.notify_one();
        if let Some(tree_head) = tree_head {
            let size = tree_head.size;
            if state.recent.len() == RECENT_MAX {
                state.recent.pop_front();
            }
            state.recent.push_back(tree_head.clone());
            self.record(&mut state, tree_head);
            self.signed.send_replace(size);
        }
        self.find_majorities(&mut state);
    }

    /// Asks the peers for their tree heads now, because a receipt waits for a head of at least `size`.
    /// Without this call, nodes send their heads only at intervals, several in one message.
    pub(crate) fn needs_tree_head(&self, size: u64) {
        self.tree_head_demand.send_if_modified(|demand| {
            let later = size > *demand;
            *demand = size.max(*demand);
            later
        });
    }

    /// Follows the size of the tree head for which receipts wait.
    pub(crate) fn watch_tree_head_demand(&self) -> watch::Receiver<u64> {
        self.tree_head_demand.subscribe()
    }

    /// Whether a receipt waits for a tree head that no majority has cosigned yet.
    pub(crate) fn is_tree_head_awaited(&self) -> bool {
        *self.tree_head_demand.borrow() > *self.cosigned.borrow()
    }

    /// Returns once some receipt needs a tree head that no majority has cosigned yet.
    pub(crate) async fn tree_head_awaited(&self) {
        let mut demand = self.watch_tree_head_demand();
        demand
            .wait_for(|demand| *demand > *self.cosigned.borrow())
            .await
            .ignore("the sender lives as long as this cosigner, so this cannot fail");
    }

    /// Records signed tree heads from peers, and looks for new majorities. Heads with invalid signatures are ignored.
    pub fn receive(&self, tree_heads: Vec<SignedTreeHead>) {
        let (keys, unverified) = {
            let state = self.lock();
            let tree = self.written_tree(&state);
            let collector = &state.collector;
            let useful = collector.useful_tree_heads(tree_heads, self.own_id, &tree);
            (collector.keys().clone(), useful)
        };
        // Check signatures without the lock, because apply needs it.
        let valid = unverified.into_iter().filter(|tree_head| keys.verify(tree_head).is_ok());
        let valid: Vec<_> = valid.collect();
        let mut state = self.lock();
        for tree_head in valid {
            self.record(&mut state, tree_head);
        }
        // Do this even without a new tree head. The roster may have changed, and known heads may now
        // have a majority.
        self.find_majorities(&mut state);
    }

    fn record(&self, state: &mut CosignerState, tree_head: SignedTreeHead) {
        let tree = self.written_tree(state);
        if let Err(fork) = state.collector.record(tree_head, &tree) {
            record_fork(state, fork);
        }
    }

    fn find_majorities(&self, state: &mut CosignerState) {
        let tree = self.written_tree(state);
        match state.collector.find_majorities(&tree) {
            Err(fork) => record_fork(state, fork),
            Ok(false) => {}
            Ok(true) => {
                let size = state.collector.cosigned().map_or(0, |tree_head| tree_head.size);
                self.cosigned.send_replace(size);
            }
        }
        self.check_witnessed_ahead(state);
    }

    /// Counts majorities with the keys of another roster from now on.
    pub fn follow(&self, keys: TreeHeadKeys) {
        self.lock().collector.follow(keys);
    }

    /// Starts to collect the signatures with which the previous roster proves this change.
    pub fn expect_roster_change(&self, change: PendingRosterChange) {
        self.lock().collector.expect_roster_change(change);
    }

    /// Whether a change of the roster still waits for its proof.
    pub fn has_unproven_roster_change(&self) -> bool {
        !self.lock().collector.pending_changes().is_empty()
    }

    /// Forgets the changes up to `epoch`, because something else has proven them.
    pub fn forget_roster_changes(&self, epoch: RosterEpoch) {
        self.lock().collector.forget_roster_changes(epoch);
    }

    /// The journal's origin.
    pub fn origin(&self) -> Origin {
        self.origin
    }

    /// Returns the receipts of the roster changes that the previous roster has proven since the last call, by epoch. A
    /// change is left out if its leaf or proof is missing on this disk. In that case an installed snapshot has skipped
    /// the leaf, and that snapshot has proven the change.
    pub fn take_proven_links(&self) -> Result<Vec<(RosterEpoch, Receipt)>, StorageFault> {
        let proven = {
            let mut state = self.lock();
            let tree = self.written_tree(&state);
            state.collector.take_proven_changes(&tree)
        };
        let mut receipts = Vec::with_capacity(proven.len());
        for ProvenRosterChange { change, tree_head } in proven {
            if let Some(receipt) = self.receipt_under(change.position, &tree_head)? {
                receipts.push((change.epoch, receipt));
            }
        }
        Ok(receipts)
    }

    /// Accepts the tree head of a verified snapshot as cosigned.
    pub fn start_from(&self, tree_head: MajorityTreeHead) {
        let mut state = self.lock();
        state.collector.start_from(tree_head);
        let size = state.collector.cosigned().map_or(0, |tree_head| tree_head.size);
        self.cosigned.send_replace(size);
    }

    /// Returns this node's recently signed tree heads of at least `size`, in ascending order. If all its heads are
    /// smaller, returns only the last one.
    pub fn recent(&self, size: u64) -> Vec<SignedTreeHead> {
        let state = self.lock();
        let tree_heads: Vec<_> = state.recent.iter().filter(|tree_head| tree_head.size >= size).cloned().collect();
        match (tree_heads.is_empty(), state.recent.back()) {
            (true, Some(last)) => vec![last.clone()],
            _ => tree_heads,
        }
    }

    /// Follows the size of the highest tree head that this node has signed.
    pub fn watch_signed(&self) -> watch::Receiver<u64> {
        self.signed.subscribe()
    }

    /// Follows the size of the highest tree head that a majority has cosigned.
    pub fn watch_cosigned(&self) -> watch::Receiver<u64> {
        self.cosigned.subscribe()
    }

    /// The highest tree head that a majority has cosigned.
    pub fn cosigned(&self) -> Option<MajorityTreeHead> {
        self.lock().collector.cosigned().cloned()
    }

    /// The tree head of exactly `size`, if a majority has cosigned it.
    pub fn cosigned_at(&self, size: u64) -> Option<MajorityTreeHead> {
        let state = self.lock();
        let tree = self.written_tree(&state);
        state.collector.cosigned_at(size, &tree)
    }

    /// Keeps collecting cosignatures for the tree head of `size`, even if a higher head gets its
    /// majority first.
    pub fn keep_collecting(&self, size: u64) {
        self.lock().collector.keep_collecting(size);
        // Exchange tree heads now. Before the next regular exchange, this node could sign more than `RECENT_MAX`
        // further heads, and so forget this one.
        self.needs_tree_head(size);
    }

    /// The keys with which tree heads are verified.
    pub fn keys(&self) -> TreeHeadKeys {
        self.lock().collector.keys().clone()
    }

    /// The evidence, if this node has seen two histories.
    pub fn fork(&self) -> Option<JournalFork> {
        self.lock().fork.as_deref().cloned()
    }

    /// Once there is no reason to withhold, this signs and returns the latest withheld tree head. The caller must write
    /// it before it calls [`Cosigner::announce`].
    pub fn set_withhold_reason(&self, reason: WithholdReason) -> Option<SignedTreeHead> {
        let mut state = self.lock();
        state.withhold_reason = reason;
        self.signing_queue_changed.notify_one();
        if reason != WithholdReason::None || state.fork.is_some() {
            return None;
        }
        // A withheld tree head covers a positive marker, even if its own entry has none.
        let unsigned = UnsignedTreeHead { kind: TreeHeadKind::Positive, ..state.withheld.take()? };
        self.sign(&mut state, &unsigned)
    }

    /// The receipt of a leaf under the highest tree head with the required signers. `None` if that head
    /// does not cover the leaf yet, or if a part of the tree is still being fetched.
    pub fn receipt(&self, position: u64, required_signers: RequiredSigners) -> Result<Option<Receipt>, StorageFault> {
        let tree_head = match required_signers {
            RequiredSigners::Nodes => self.cosigned(),
            RequiredSigners::Quorum => self.witnessed(),
        };
        match tree_head.filter(|tree_head| tree_head.size > position) {
            Some(tree_head) => self.receipt_under(position, &tree_head),
            None => Ok(None),
        }
    }

    /// Returns the receipt of a leaf in the tree of `tree_head`. `None` if the leaf or a part of its proof is missing
    /// on disk.
    fn receipt_under(&self, position: u64, tree_head: &MajorityTreeHead) -> Result<Option<Receipt>, StorageFault> {
        let leaf = self.archive.leaf(position)?;
        let hashes = self.archive.inclusion(tree_head.size, position)?;
        Ok(match (leaf, hashes) {
            (Some(leaf), Some(hashes)) => {
                Some(Receipt { leaf, proof: TlogProof { index: position, hashes, tree_head: tree_head.note.clone() } })
            }
            _ => None,
        })
    }

    fn written_tree(&self, state: &CosignerState) -> WrittenTree<'_, E> {
        WrittenTree { archive: &self.archive, size: state.written_size }
    }

    fn lock(&self) -> MutexGuard<'_, CosignerState> {
        // A panic cannot leave these values half changed.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Records the first fork. From then on the node signs nothing.
fn record_fork(state: &mut CosignerState, fork: Box<JournalFork>) {
    if state.fork.is_none() {
        tracing::error!(%fork, "degraded: this node cosigns nothing more");
        state.fork = Some(fork);
    }
}

/// Records in `batch` that this node has signed `tree_head`.
pub(crate) fn put_last_signed(batch: &mut WriteBatch, tree_head: &SignedTreeHead) {
    let mut bytes = tree_head.size.to_be_bytes().to_vec();
    bytes.extend_from_slice(&tree_head.root.0);
    batch.put(Family::Meta, LAST_SIGNED_KEY, framed(&bytes));
}

fn decode_last_signed(stored: &[u8]) -> Result<LastSigned, StorageFault> {
    let what = "last cosigned head";
    let bytes = unframed(what, stored)?;
    let corrupt = || StorageFault::Corrupt { what: what.into(), detail: "not 40 bytes".into() };
    let (size, root) = bytes.split_first_chunk::<8>().ok_or_else(corrupt)?;
    let root = root.try_into().map_err(|_| corrupt())?;
    Ok(LastSigned { size: u64::from_be_bytes(*size), root: Digest(root) })
}

#[cfg(test)]
mod tests;
