//! Signs a tree head after each entry, collects the heads of peers, and creates receipts.
//!
//! The journal is a Merkle tree, and a head is its size and root. A head is cosigned once a
//! majority of nodes has signed it. A receipt proves that a leaf is in the tree of a cosigned head.
//! The state machine calls the cosigner after each entry, and `tasks/exchange.rs` exchanges heads with the peers.
//!
//! A node signs heads in ascending order. After a restart it signs only once its tree contains the
//! last signed head again. If a node sees a *fork*, that is two different roots for one size, it signs nothing more.
//! No command waits for the signatures of other nodes.
//!
//! A *positive marker* is an event that permits something. During a *hold* (see [`CosignHold`] for the reasons), the
//! node withholds its signature from heads with new positive markers. It never withholds the head of a stop.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use redlatch_base::Ignore;
use redlatch_base::world;
use redlatch_model::settings::NodeSigningKeys;
use redlatch_store::{Engine, Family, StorageFault, framed, unframed};
use redlatch_types::checkpoint::{Checkpoint, Origin};
use redlatch_types::event::Event;
use redlatch_types::note::{KeyName, SignatureLine};
use redlatch_types::policy::RequiredSigners;
use redlatch_types::receipt::{Receipt, TlogProof};
use redlatch_types::records::SafetyState;
use redlatch_types::{Digest, RosterEpoch};
use tokio::sync::{Notify, watch};

use crate::archive::Archive;
use crate::heads::{CosignedHead, Fork, HeadCollector, HeadKeys, OwnTree, RosterStep, SignedHead};
use crate::planted::Bug;
use deferred::Deferred;
use witnessed::Witnessed;

mod deferred;
mod witnessed;

/// Key in `Meta` of the last head that this node has signed: size u64, root.
pub(crate) const LAST_SIGNED_KEY: &[u8] = b"cosign/last";

/// How many of its own signed heads this node keeps, for peers that lag.
const RECENT_MAX: usize = 32;

/// Why this node signs no head with a new positive marker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CosignHold {
    /// The node withholds nothing.
    #[default]
    None,
    /// The node has received a valid RED (a signed order to stop), and its journal has not latched
    /// it.
    RedHeld,
    /// The node's clock differs from state time by more than 2 s.
    ClockUnfit,
}

/// The kind of an entry. It decides whether the entry's head may be withheld.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HeadKind {
    /// Neither a marker nor part of a stop.
    Neutral,
    /// The entry has a positive marker.
    Positive,
    /// The entry has a latch, another step of a stop, an act of the root or a changed roster. Its
    /// head is always signed.
    Stop,
}

impl HeadKind {
    /// The kind of an entry with these events.
    pub(crate) fn of<'a>(events: impl IntoIterator<Item = &'a Event>) -> HeadKind {
        let is_always_signed = |event: &Event| match event {
            // An amendment also publishes an epoch, but it permits something. Only the epoch of a
            // stop counts.
            Event::EpochPublished(epoch) => epoch.safety_state == SafetyState::Stopped,
            // Readers need this head to learn of the nodes that sign the later heads.
            Event::RosterChanged(_) => true,
            event => event.is_stop(),
        };
        let mut kind = HeadKind::Neutral;
        for event in events {
            if is_always_signed(event) {
                return HeadKind::Stop;
            }
            if event.is_positive_marker() {
                kind = HeadKind::Positive;
            }
        }
        kind
    }
}

/// The head of an entry that may be signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnsignedHead {
    /// Number of leaves after the entry.
    pub size: u64,
    /// Root of the tree.
    pub root: Digest,
    /// State time after the entry, milliseconds.
    pub state_time_ms: u64,
    /// Whether the cosignature carries the time of signing (c2sp.org/tlog-cosignature). Otherwise it
    /// carries state time, because sentinels of earlier releases use the cosignature's time as the time of a GREEN.
    pub has_signing_time: bool,
    /// The entry's kind.
    pub kind: HeadKind,
}

impl UnsignedHead {
    /// Returns the time for a cosignature that is made now. It is never earlier than state time. State time never runs
    /// ahead of every honest clock, so a clock that is behind state time is taken to be wrong.
    fn cosignature_time_ms(&self) -> u64 {
        if self.has_signing_time { world::now_unix_ms().max(self.state_time_ms) } else { self.state_time_ms }
    }
}

#[derive(Debug)]
struct Inner {
    collector: HeadCollector,
    /// Size and root of the last head that this node has signed with this disk, also before a restart.
    last_signed: Option<(u64, Digest)>,
    /// Whether the tree is known to contain `last_signed`. This is checked again after each restart.
    tree_has_last_signed: bool,
    hold: CosignHold,
    /// The latest head that was withheld. Later heads are withheld too, until the hold ends or a
    /// stop follows.
    withheld: Option<UnsignedHead>,
    /// The evidence of the first fork that this node has seen.
    fork: Option<Box<Fork>>,
    /// The last heads that this node has signed, in ascending order.
    recent: VecDeque<SignedHead>,
    /// Number of leaves on disk.
    written: u64,
    witnessed: Witnessed,
    /// The heads that wait to be signed, if the keys are in a hardware token.
    deferred: Deferred,
}

/// Signs and collects heads.
#[derive(Debug)]
pub struct Cosigner<E> {
    own_id: u64,
    keys: NodeSigningKeys,
    archive: Archive<E>,
    inner: Mutex<Inner>,
    /// Size of the highest head that a majority has cosigned.
    cosigned: watch::Sender<u64>,
    /// Size of the highest head that this node has signed.
    signed: watch::Sender<u64>,
    /// Size of the highest head that the witnesses have cosigned.
    witnessed: watch::Sender<u64>,
    /// Size of the highest witnessed head that this node itself got from the witnesses.
    own_witnessed: watch::Sender<u64>,
    /// Receipts wait for a cosigned head of at least this size.
    head_demand: watch::Sender<u64>,
    /// Receipts of leaves below this size need the signatures of witnesses.
    witness_demand: watch::Sender<u64>,
    /// Notified when a deferred head may have become signable.
    deferred_changed: Notify,
    origin: Origin,
    cosigner_name: KeyName,
}

/// The tree on disk, for comparisons with peers' heads.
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
    /// Creates the cosigner, and reads the last signed head from the store. `roster_keys` verify the heads of peers.
    ///
    /// # Errors
    /// Any fault of the store. `Corrupt` if the record is damaged.
    pub fn open(
        own_id: u64,
        keys: NodeSigningKeys,
        roster_keys: HeadKeys,
        cosigner_name: KeyName,
        archive: Archive<E>,
    ) -> Result<Self, StorageFault> {
        let origin = roster_keys.origin;
        let engine = archive.engine();
        let last_signed = match engine.get(Family::Meta, LAST_SIGNED_KEY)? {
            None => None,
            Some(stored) => Some(decode_last(&stored).map_err(|fault| engine.record_fault(fault))?),
        };
        let inner = Inner {
            collector: HeadCollector::new(roster_keys),
            tree_has_last_signed: last_signed.is_none(),
            last_signed,
            hold: CosignHold::None,
            withheld: None,
            fork: None,
            recent: VecDeque::new(),
            written: 0,
            witnessed: Witnessed::default(),
            deferred: Deferred::default(),
        };
        Ok(Self {
            own_id,
            keys,
            archive,
            inner: Mutex::new(inner),
            cosigned: watch::Sender::new(0),
            signed: watch::Sender::new(0),
            witnessed: watch::Sender::new(0),
            own_witnessed: watch::Sender::new(0),
            head_demand: watch::Sender::new(0),
            witness_demand: watch::Sender::new(0),
            deferred_changed: Notify::new(),
            origin,
            cosigner_name,
        })
    }

    /// Signs the head of an entry that is not written yet, if this node may sign it.
    ///
    /// Returns the signed head, and the record to store under `LAST_SIGNED_KEY`. The caller writes the record in the
    /// entry's batch and then calls [`Cosigner::announce`], which makes the head public.
    ///
    /// Returns `None` if the head is not signed now. A node without a vote signs nothing, and forgets the head that it
    /// withheld. If the keys are in a hardware token, the head is only queued.
    pub fn try_sign(&self, unsigned: UnsignedHead, has_vote: bool) -> Option<(SignedHead, Vec<u8>)> {
        let mut inner = self.lock();
        if !has_vote {
            inner.deferred.lose_vote();
            inner.withheld = None;
            return None;
        }
        if inner.fork.is_some() || !self.contains_last_signed(&mut inner, &unsigned) {
            return None;
        }
        let on_hold =
            inner.hold != CosignHold::None && unsigned.kind == HeadKind::Positive && !Bug::CosignedUnderRed.planted();
        // A later head covers the marker of a withheld head too, so it is withheld as well.
        if unsigned.kind != HeadKind::Stop && (on_hold || inner.withheld.is_some()) {
            inner.withheld = Some(unsigned);
            return None;
        }
        inner.withheld = None;
        self.sign(&mut inner, &unsigned)
    }

    /// Whether the tree contains the last head that this node signed before its restart. Returns `false` while the tree
    /// is smaller than that head. If the tree has a different root at that size, this records a fork.
    fn contains_last_signed(&self, inner: &mut Inner, unsigned: &UnsignedHead) -> bool {
        let Some((size, root)) = inner.last_signed.filter(|_| !inner.tree_has_last_signed) else {
            // This node has never signed a head, or the tree has passed this check already.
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
                inner.tree_has_last_signed = true;
                true
            }
            Some(found) => {
                tracing::error!(size, signed = %root, %found, "this node has signed another journal before");
                if let Some(head) = self.create_head(&UnsignedHead { size, root: found, ..*unsigned }) {
                    inner.fork = Some(Box::new(Fork { expected: root, found: Box::new(head) }));
                }
                false
            }
        }
    }

    /// Signs a head, or queues it for the hardware token. The result is as for `try_sign`.
    fn sign(&self, inner: &mut Inner, unsigned: &UnsignedHead) -> Option<(SignedHead, Vec<u8>)> {
        // Heads are never signed backwards. Signing the same head again gives the same signature.
        if inner.last_signed.is_some_and(|(size, _)| unsigned.size < size) {
            return None;
        }
        if self.defers() {
            inner.last_signed = Some((unsigned.size, unsigned.root));
            inner.defer(*unsigned);
            return None;
        }
        let head = self.create_head(unsigned)?;
        inner.last_signed = Some((unsigned.size, unsigned.root));
        Some((head, encode_last(unsigned.size, &unsigned.root)))
    }

    /// Signs with the log key and with the cosigner key. `None` if the time is invalid, or a token fails.
    fn create_head(&self, unsigned: &UnsignedHead) -> Option<SignedHead> {
        let text = Checkpoint { origin: self.origin, size: unsigned.size, root: unsigned.root }.to_string();
        let time_ms = unsigned.cosignature_time_ms();
        let log_signature = SignatureLine::by_log(self.origin.log_name(), &self.keys.log, &text);
        let cosignature =
            SignatureLine::by_cosigner(self.cosigner_name.clone(), &self.keys.cosigner, &text, time_ms / 1_000).ok()?;
        if log_signature.lacks_signature() || cosignature.lacks_signature() {
            return None;
        }
        Some(SignedHead {
            node: self.own_id,
            size: unsigned.size,
            root: unsigned.root,
            time_ms,
            log_signature,
            cosignature,
        })
    }

    /// Tells the cosigner that `written` leaves are on disk. Publishes this node's head, if it has
    /// signed one, and looks for new majorities.
    pub fn announce(&self, written: u64, head: Option<SignedHead>) {
        let mut inner = self.lock();
        inner.written = inner.written.max(written);
        self.deferred_changed.notify_one();
        if let Some(head) = head {
            let size = head.size;
            if inner.recent.len() == RECENT_MAX {
                inner.recent.pop_front();
            }
            inner.recent.push_back(head.clone());
            self.record(&mut inner, head);
            self.signed.send_replace(size);
        }
        self.find_majorities(&mut inner);
    }

    /// Asks the peers for their heads now, because a receipt waits for a head of at least `size`.
    /// Without this call, nodes send their heads only at intervals, several in one message.
    pub(crate) fn needs_head(&self, size: u64) {
        self.head_demand.send_if_modified(|demand| {
            let later = size > *demand;
            *demand = size.max(*demand);
            later
        });
    }

    /// Follows the size of the head for which receipts wait.
    pub(crate) fn watch_head_demand(&self) -> watch::Receiver<u64> {
        self.head_demand.subscribe()
    }

    /// Whether a receipt waits for a head that no majority has cosigned yet.
    pub(crate) fn is_head_awaited(&self) -> bool {
        *self.head_demand.borrow() > *self.cosigned.borrow()
    }

    /// Returns once some receipt needs a head that no majority has cosigned yet.
    pub(crate) async fn head_awaited(&self) {
        let mut demand = self.watch_head_demand();
        demand
            .wait_for(|demand| *demand > *self.cosigned.borrow())
            .await
            .ignore("the sender lives as long as this cosigner, so this cannot fail");
    }

    /// Records signed heads from peers, and looks for new majorities. Heads with invalid signatures are ignored.
    pub fn receive(&self, heads: Vec<SignedHead>) {
        let (keys, unverified) = {
            let inner = self.lock();
            let tree = self.written_tree(&inner);
            let collector = &inner.collector;
            let useful = collector.useful_heads(heads, self.own_id, &tree);
            (collector.keys().clone(), useful)
        };
        // Check signatures without the lock, because apply needs it.
        let valid = unverified.into_iter().filter(|head| keys.verify(head).is_ok());
        let valid: Vec<_> = valid.collect();
        let mut inner = self.lock();
        for head in valid {
            self.record(&mut inner, head);
        }
        // Do this even without a new head. The roster may have changed, and known heads may now
        // have a majority.
        self.find_majorities(&mut inner);
    }

    fn record(&self, inner: &mut Inner, head: SignedHead) {
        let tree = self.written_tree(inner);
        if let Err(fork) = inner.collector.record(head, &tree) {
            degrade(inner, fork);
        }
    }

    fn find_majorities(&self, inner: &mut Inner) {
        let tree = self.written_tree(inner);
        match inner.collector.find_majorities(&tree) {
            Err(fork) => degrade(inner, fork),
            Ok(false) => {}
            Ok(true) => {
                let size = inner.collector.cosigned().map_or(0, |head| head.size);
                self.cosigned.send_replace(size);
            }
        }
        self.check_witnessed_ahead(inner);
    }

    /// Counts majorities with the keys of another roster from now on.
    pub fn follow(&self, keys: HeadKeys) {
        self.lock().collector.follow(keys);
    }

    /// Starts to collect the signatures that prove a change of the roster (a *step*). They come from the previous
    /// roster.
    pub fn expect_step(&self, step: RosterStep) {
        self.lock().collector.expect_step(step);
    }

    /// Whether a roster step still waits for its proof.
    pub fn waits_for_steps(&self) -> bool {
        !self.lock().collector.steps().is_empty()
    }

    /// Forgets the steps up to `epoch`, because something else has proven them.
    pub fn forget_steps(&self, epoch: RosterEpoch) {
        self.lock().collector.forget_steps(epoch);
    }

    /// The journal's origin.
    pub fn origin(&self) -> Origin {
        self.origin
    }

    /// The roster changes that a majority of the previous roster has signed since the last call,
    /// each with its receipt. A change is left out if its leaf or proof is missing on this disk.
    /// In that case an installed snapshot has skipped the leaf, and that snapshot has proven the change.
    pub fn proven_steps(&self) -> Result<Vec<(RosterStep, Receipt)>, StorageFault> {
        let proven = {
            let mut inner = self.lock();
            let tree = self.written_tree(&inner);
            inner.collector.proven_steps(&tree)
        };
        let mut receipts = Vec::with_capacity(proven.len());
        for (step, head) in proven {
            if let Some(receipt) = self.receipt_under(step.position, &head)? {
                receipts.push((step, receipt));
            }
        }
        Ok(receipts)
    }

    /// Accepts the head of a verified snapshot as cosigned.
    pub fn start_from(&self, head: CosignedHead) {
        let mut inner = self.lock();
        inner.collector.start_from(head);
        let size = inner.collector.cosigned().map_or(0, |head| head.size);
        self.cosigned.send_replace(size);
    }

    /// Returns this node's recently signed heads of at least `size`, in ascending order. If all its heads are smaller,
    /// returns only the last one.
    pub fn recent(&self, size: u64) -> Vec<SignedHead> {
        let inner = self.lock();
        let heads: Vec<_> = inner.recent.iter().filter(|head| head.size >= size).cloned().collect();
        match (heads.is_empty(), inner.recent.back()) {
            (true, Some(last)) => vec![last.clone()],
            _ => heads,
        }
    }

    /// Follows the size of the highest head that this node has signed.
    pub fn watch_signed(&self) -> watch::Receiver<u64> {
        self.signed.subscribe()
    }

    /// Follows the size of the highest head that a majority has cosigned.
    pub fn watch_cosigned(&self) -> watch::Receiver<u64> {
        self.cosigned.subscribe()
    }

    /// The highest head that a majority has cosigned.
    pub fn cosigned(&self) -> Option<CosignedHead> {
        self.lock().collector.cosigned().cloned()
    }

    /// The head of exactly `size`, if a majority has cosigned it.
    pub fn cosigned_at(&self, size: u64) -> Option<CosignedHead> {
        let inner = self.lock();
        let tree = self.written_tree(&inner);
        inner.collector.cosigned_at(size, &tree)
    }

    /// Keeps collecting cosignatures for the head of `size`, even if a higher head gets its
    /// majority first.
    pub fn keep_collecting(&self, size: u64) {
        self.lock().collector.keep_collecting(size);
        // Exchange heads now. Before the next regular exchange, this node could sign more than `RECENT_MAX` further
        // heads, and so forget this one.
        self.needs_head(size);
    }

    /// The keys with which heads are verified.
    pub fn keys(&self) -> HeadKeys {
        self.lock().collector.keys().clone()
    }

    /// The evidence, if this node has seen two histories.
    pub fn fork(&self) -> Option<Fork> {
        self.lock().fork.as_deref().cloned()
    }

    /// Sets the hold. When the hold ends, this signs the latest withheld head, and returns the head and its record.
    /// The caller must write the record before it calls [`Cosigner::announce`].
    pub fn hold(&self, hold: CosignHold) -> Option<(SignedHead, Vec<u8>)> {
        let mut inner = self.lock();
        inner.hold = hold;
        self.deferred_changed.notify_one();
        if hold != CosignHold::None || inner.fork.is_some() {
            return None;
        }
        // A withheld head covers a positive marker, even if its own entry has none.
        let unsigned = UnsignedHead { kind: HeadKind::Positive, ..inner.withheld.take()? };
        self.sign(&mut inner, &unsigned)
    }

    /// The receipt of a leaf under the highest head with the required signers. `None` if that head
    /// does not cover the leaf yet, or if a part of the tree is still being fetched.
    pub fn receipt(&self, position: u64, required_signers: RequiredSigners) -> Result<Option<Receipt>, StorageFault> {
        let head = match required_signers {
            RequiredSigners::Nodes => self.cosigned(),
            RequiredSigners::Quorum => self.witnessed(),
        };
        match head.filter(|head| head.size > position) {
            Some(head) => self.receipt_under(position, &head),
            None => Ok(None),
        }
    }

    /// Returns the receipt of a leaf in the tree of `head`. `None` if the leaf or a part of its proof is missing on
    /// disk.
    fn receipt_under(&self, position: u64, head: &CosignedHead) -> Result<Option<Receipt>, StorageFault> {
        let leaf = self.archive.leaf(position)?;
        let hashes = self.archive.inclusion(head.size, position)?;
        Ok(match (leaf, hashes) {
            (Some(leaf), Some(hashes)) => {
                Some(Receipt { leaf, proof: TlogProof { index: position, hashes, head: head.note.clone() } })
            }
            _ => None,
        })
    }

    fn written_tree(&self, inner: &Inner) -> WrittenTree<'_, E> {
        WrittenTree { archive: &self.archive, size: inner.written }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        // A panic cannot leave these values half changed.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Records the first fork. From then on the node is *degraded*: it signs no more heads.
fn degrade(inner: &mut Inner, fork: Box<Fork>) {
    if inner.fork.is_none() {
        tracing::error!(%fork, "degraded: this node cosigns nothing more");
        inner.fork = Some(fork);
    }
}

fn encode_last(size: u64, root: &Digest) -> Vec<u8> {
    let mut bytes = size.to_be_bytes().to_vec();
    bytes.extend_from_slice(&root.0);
    framed(&bytes)
}

fn decode_last(stored: &[u8]) -> Result<(u64, Digest), StorageFault> {
    let what = "last cosigned head";
    let bytes = unframed(what, stored)?;
    let corrupt = || StorageFault::Corrupt { what: what.into(), detail: "not 40 bytes".into() };
    let (size, root) = bytes.split_first_chunk::<8>().ok_or_else(corrupt)?;
    let root = root.try_into().map_err(|_| corrupt())?;
    Ok((u64::from_be_bytes(*size), Digest(root)))
}

#[cfg(test)]
mod tests;
