//! Heads that witnesses have signed too, besides a majority of nodes. The witnesses are the
//! verifiers of the roster. They sign only one history, so the nodes alone cannot show two.
//! Receipts of leaves that permit something need their signatures.
//!
//! ```text
//!   such a leaf is written ─▶ a driver sends the cosigned head to the witnesses ─▶ their signatures
//!   a peer's witnessed head ─────────────────────────────────────────────────────┬──────────────┘
//!                                                        is it in this node's tree? ▼
//!                                              receipts, and on to the other peers
//! ```
//!
//! Only receipts wait for witnesses. The journal and the stop path work without them.

use redlatch_base::Ignore;
use redlatch_store::Engine;
use redlatch_types::checkpoint::Checkpoint;
use redlatch_types::note::{Note, SignatureLine};
use tokio::sync::watch;

use super::{Cosigner, Inner, degrade};
use crate::heads::{BadHead, CosignedHead, Fork, OwnTree, SignedHead};

/// The witnessed heads that this node knows.
#[derive(Debug, Default)]
pub(super) struct Witnessed {
    /// The highest witnessed head that matches this node's tree.
    highest: Option<CosignedHead>,
    /// A higher witnessed head from a peer. It waits until this node's tree is large enough for a comparison.
    ahead: Option<CosignedHead>,
}

impl<E: Engine> Cosigner<E> {
    /// The highest head that a majority of nodes and enough witnesses have cosigned.
    pub fn witnessed(&self) -> Option<CosignedHead> {
        self.lock().witnessed.highest.clone()
    }

    /// Follows the size of the highest witnessed head.
    pub fn watch_witnessed(&self) -> watch::Receiver<u64> {
        self.witnessed.subscribe()
    }

    /// Notes that receipts of leaves below `size` need the witnesses, and asks the peers for their
    /// heads now.
    pub fn needs_witnesses(&self, size: u64) {
        self.needs_head(size);
        self.raise_witness_demand(size);
    }

    /// Notes that the leaves of a new entry need the witnesses.
    ///
    /// Only the entry's leader asks the peers for their heads now, and its request carries the leader's own head.
    /// Another node asks only if a receipt is requested from that node.
    pub(crate) fn expect_witnesses(&self, size: u64, leader: u64) {
        if leader == self.own_id {
            self.needs_head(size);
        }
        self.raise_witness_demand(size);
    }

    fn raise_witness_demand(&self, size: u64) {
        self.witness_demand.send_if_modified(|witness_demand| {
            let later = size > *witness_demand;
            *witness_demand = size.max(*witness_demand);
            later
        });
    }

    /// Follows the size below which receipts need the witnesses.
    pub fn watch_witness_demand(&self) -> watch::Receiver<u64> {
        self.witness_demand.subscribe()
    }

    /// Verifies and records a head that a majority of voters and enough witnesses have cosigned. It may come from any
    /// sender. If this node's tree is still smaller than the head, the head is kept until the tree has grown.
    ///
    /// # Errors
    /// [`BadHead`] if cosignatures are missing or invalid. Nothing has changed then.
    pub fn receive_witnessed(&self, note: &Note) -> Result<(), BadHead> {
        let received = Checkpoint::parse(note.text()).map_err(|_| BadHead::Signature)?;
        let is_at_least_as_good = |known: CosignedHead| rank(&known) >= (received.size, note.signatures().len());
        if self.witnessed().is_some_and(is_at_least_as_good) {
            return Ok(());
        }
        // Check signatures without the lock, because apply needs it.
        let head = self.keys().witnessed(note)?;
        let mut inner = self.lock();
        let ahead = inner.witnessed.ahead.as_ref();
        if ahead.is_none_or(|known| is_higher(&head, known)) {
            inner.witnessed.ahead = Some(head);
        }
        self.check_witnessed_ahead(&mut inner);
        Ok(())
    }

    /// Records a head for which this node itself has collected the witness signatures, and has it sent to the peers at
    /// once.
    ///
    /// In contrast, a witnessed head from a peer is passed on only with the next head that this node signs, because
    /// that peer informs the other nodes itself.
    ///
    /// # Errors
    /// [`BadHead`], as for a head from a peer.
    pub fn receive_own_witnessed(&self, note: &Note) -> Result<(), BadHead> {
        self.receive_witnessed(note)?;
        self.own_witnessed.send_replace(*self.witnessed.borrow());
        Ok(())
    }

    /// Follows the size of the highest head for which this node itself has collected the witness
    /// signatures.
    pub fn watch_own_witnessed(&self) -> watch::Receiver<u64> {
        self.own_witnessed.subscribe()
    }

    /// Returns the signed text (the *note*) of `head`, and adds those `lines` that are valid signatures of witnesses.
    pub fn with_witnesses(&self, head: &CosignedHead, lines: &[SignatureLine]) -> Note {
        let keys = self.keys();
        let mut note = head.note.clone();
        for line in lines {
            if keys.is_by_witness(note.text(), line) {
                note.add(line.clone()).ignore("if the note is full, it keeps the signatures that it has");
            }
        }
        note
    }

    /// A head of this node's tree: the last cosigned one, or else the last one that this node
    /// signed.
    fn own_note(&self) -> Option<Note> {
        if let Some(head) = self.cosigned() {
            return Some(head.note);
        }
        self.signed_note(self.recent(u64::MAX).pop()?)
    }

    /// Returns the two signed heads that prove a fork to the sentinel: the contradicting head, and a head of this
    /// node's tree.
    ///
    /// Returns `None` if there is no fork, or if the second head is still missing. A node that has signed nothing since
    /// its start must first get that head from its peers.
    pub fn contradiction(&self) -> Option<(Note, Note)> {
        let found = self.signed_note(*self.fork()?.found)?;
        let own_note = self.own_note().filter(|note| note.text() != found.text())?;
        Some((found, own_note))
    }

    fn signed_note(&self, head: SignedHead) -> Option<Note> {
        let text = self.keys().text(head.size, &head.root);
        let mut note = Note::new(text, head.log_signature).ok()?;
        note.add(head.cosignature).ok()?;
        Some(note)
    }

    /// Records the last head that a witness knows, and returns its size. The head may belong to
    /// another history, so it is compared with this node's tree like a peer's head.
    ///
    /// # Errors
    /// [`BadHead`] if it is not a head of this journal.
    pub fn receive_witness_head(&self, note: &Note) -> Result<u64, BadHead> {
        let checkpoint = Checkpoint::parse(note.text()).map_err(|_| BadHead::Signature)?;
        if checkpoint.origin != self.origin {
            return Err(BadHead::Signature);
        }
        // The signer may have left the roster since. Then only the size is used.
        if let Ok(signed) = self.keys().head_in(note) {
            self.receive(vec![signed]);
        }
        Ok(checkpoint.size)
    }

    /// Compares the waiting head (`ahead`) with this node's tree, once the tree is large enough. A matching head may
    /// become the highest witnessed head. A different root is a fork.
    pub(super) fn check_witnessed_ahead(&self, inner: &mut Inner) {
        let Some(head) = inner.witnessed.ahead.take() else {
            return;
        };
        let tree = self.written_tree(inner);
        if head.size > tree.size() {
            inner.witnessed.ahead = Some(head);
            return;
        }
        match tree.root_at(head.size) {
            // Leaves below a snapshot are still missing. Peers will send the head again.
            None => {}
            Some(root) if root == head.root => {
                let highest = inner.witnessed.highest.as_ref();
                if highest.is_none_or(|known| is_higher(&head, known)) {
                    let size = head.size;
                    inner.witnessed.highest = Some(head);
                    self.witnessed.send_replace(size);
                }
            }
            Some(expected) => {
                if let Ok(found) = inner.collector.keys().head_in(&head.note) {
                    let found = Box::new(found);
                    degrade(inner, Box::new(Fork { expected, found }));
                }
            }
        }
    }
}

/// Whether `head` is higher than `known`, or has more signatures at the same size.
fn is_higher(head: &CosignedHead, known: &CosignedHead) -> bool {
    rank(head) > rank(known)
}

/// A higher head is better. At the same size, more signatures are better.
fn rank(head: &CosignedHead) -> (u64, usize) {
    (head.size, head.note.signatures().len())
}
