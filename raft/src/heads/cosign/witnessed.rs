//! Tree heads that witnesses have signed too, besides a majority of nodes. The witnesses are the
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

use super::{Cosigner, CosignerState, record_fork};
use crate::heads::{BadTreeHead, JournalFork, MajorityTreeHead, OwnTree, SignedTreeHead};

/// The witnessed tree heads that this node knows.
#[derive(Debug, Default)]
pub(super) struct WitnessedTreeHeads {
    /// The highest witnessed tree head that matches this node's tree.
    highest: Option<MajorityTreeHead>,
    /// A higher witnessed tree head from a peer. It waits until this node's tree is large enough for a comparison.
    ahead: Option<MajorityTreeHead>,
}

/// The two signed tree heads that prove a fork to the sentinel.
#[derive(Debug, PartialEq, Eq)]
pub struct ForkEvidence {
    /// The one that contradicts this node's tree.
    pub other: Note,
    /// One of this node's tree.
    pub own: Note,
}

impl<E: Engine> Cosigner<E> {
    /// The highest tree head that a majority of nodes and enough witnesses have cosigned.
    pub fn witnessed(&self) -> Option<MajorityTreeHead> {
        self.lock().witnessed.highest.clone()
    }

    /// Follows the size of the highest witnessed tree head.
    pub fn watch_witnessed(&self) -> watch::Receiver<u64> {
        self.witnessed.subscribe()
    }

    /// Notes that receipts of leaves below `size` need the witnesses, and asks the peers for their
    /// tree heads now.
    pub fn needs_witnesses(&self, size: u64) {
        self.needs_tree_head(size);
        self.raise_witness_demand(size);
    }

    /// Notes that the leaves of a new entry need the witnesses.
    ///
    /// Only the entry's leader asks the peers for their tree heads now, and its request includes the leader's own head.
    /// Another node asks only if a receipt is requested from that node.
    pub(crate) fn expect_witnesses(&self, size: u64, leader: u64) {
        if leader == self.own_id {
            self.needs_tree_head(size);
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

    /// Verifies and records a tree head that a majority of voters and enough witnesses have cosigned. It may come from
    /// any sender. If this node's tree is still smaller than the head, the head is kept until the tree has grown.
    ///
    /// # Errors
    /// [`BadTreeHead`] if cosignatures are missing or invalid. Nothing has changed then.
    pub fn receive_witnessed(&self, note: &Note) -> Result<(), BadTreeHead> {
        let received = Checkpoint::parse(note.text()).map_err(|_| BadTreeHead::Signature)?;
        let is_at_least_as_good = |known: MajorityTreeHead| rank(&known) >= (received.size, note.signatures().len());
        if self.witnessed().is_some_and(is_at_least_as_good) {
            return Ok(());
        }
        // Check signatures without the lock, because apply needs it.
        let tree_head = self.keys().witnessed(note)?;
        let mut state = self.lock();
        let ahead = state.witnessed.ahead.as_ref();
        if ahead.is_none_or(|known| is_higher(&tree_head, known)) {
            state.witnessed.ahead = Some(tree_head);
        }
        self.check_witnessed_ahead(&mut state);
        Ok(())
    }

    /// Records a tree head for which this node itself has collected the witness signatures, and has it sent to the
    /// peers at once.
    ///
    /// In contrast, a witnessed head from a peer is passed on only with the next head that this node signs, because
    /// that peer informs the other nodes itself.
    ///
    /// # Errors
    /// [`BadTreeHead`], as for a head from a peer.
    pub fn receive_own_witnessed(&self, note: &Note) -> Result<(), BadTreeHead> {
        self.receive_witnessed(note)?;
        self.own_witnessed.send_replace(*self.witnessed.borrow());
        Ok(())
    }

    /// Follows the size of the highest tree head for which this node itself has collected the witness
    /// signatures.
    pub fn watch_own_witnessed(&self) -> watch::Receiver<u64> {
        self.own_witnessed.subscribe()
    }

    /// Returns the note of `tree_head`, and adds those `lines` that are valid signatures of witnesses.
    pub fn with_witnesses(&self, tree_head: &MajorityTreeHead, lines: &[SignatureLine]) -> Note {
        let keys = self.keys();
        let mut note = tree_head.note.clone();
        for line in lines {
            if keys.is_by_witness(note.text(), line) {
                note.add(line.clone()).ignore("if the note is full, it keeps the signatures that it has");
            }
        }
        note
    }

    /// A tree head of this node's tree: the last cosigned one, or else the last one that this node
    /// signed.
    fn own_note(&self) -> Option<Note> {
        if let Some(tree_head) = self.cosigned() {
            return Some(tree_head.note);
        }
        self.signed_note(self.recent(u64::MAX).pop()?)
    }

    /// Returns `None` if there is no fork, or if a signed tree head of this node's tree is still missing. A node that
    /// has signed nothing since its start must first get that head from its peers.
    pub fn contradiction(&self) -> Option<ForkEvidence> {
        let found = self.signed_note(*self.fork()?.found)?;
        let own_note = self.own_note().filter(|note| note.text() != found.text())?;
        Some(ForkEvidence { other: found, own: own_note })
    }

    fn signed_note(&self, tree_head: SignedTreeHead) -> Option<Note> {
        let text = self.keys().text(tree_head.size, &tree_head.root);
        let mut note = Note::new(text, tree_head.log_signature).ok()?;
        note.add(tree_head.cosignature).ok()?;
        Some(note)
    }

    /// Records the last tree head that a witness knows, and returns its size. The head may belong to
    /// another history, so it is compared with this node's tree like a peer's head.
    ///
    /// # Errors
    /// [`BadTreeHead`] if it is not a head of this journal.
    pub fn receive_witness_tree_head(&self, note: &Note) -> Result<u64, BadTreeHead> {
        let checkpoint = Checkpoint::parse(note.text()).map_err(|_| BadTreeHead::Signature)?;
        if checkpoint.origin != self.origin {
            return Err(BadTreeHead::Signature);
        }
        // The signer may have left the roster since. Then only the size is used.
        if let Ok(signed) = self.keys().tree_head_in(note) {
            self.receive(vec![signed]);
        }
        Ok(checkpoint.size)
    }

    /// Compares the waiting tree head (`ahead`) with this node's tree, once the tree is large enough. A matching head
    /// may become the highest witnessed head. A different root is a fork.
    pub(super) fn check_witnessed_ahead(&self, state: &mut CosignerState) {
        let Some(tree_head) = state.witnessed.ahead.take() else {
            return;
        };
        let tree = self.written_tree(state);
        if tree_head.size > tree.size() {
            state.witnessed.ahead = Some(tree_head);
            return;
        }
        match tree.root_at(tree_head.size) {
            // Leaves below a snapshot are still missing. Peers will send the tree head again.
            None => {}
            Some(root) if root == tree_head.root => {
                let highest = state.witnessed.highest.as_ref();
                if highest.is_none_or(|known| is_higher(&tree_head, known)) {
                    let size = tree_head.size;
                    state.witnessed.highest = Some(tree_head);
                    self.witnessed.send_replace(size);
                }
            }
            Some(expected) => {
                if let Ok(found) = state.collector.keys().tree_head_in(&tree_head.note) {
                    let found = Box::new(found);
                    record_fork(state, Box::new(JournalFork { expected, found }));
                }
            }
        }
    }
}

/// Whether `tree_head` is higher than `known`, or has more signatures at the same size.
fn is_higher(tree_head: &MajorityTreeHead, known: &MajorityTreeHead) -> bool {
    rank(tree_head) > rank(known)
}

/// A higher tree head is better. At the same size, more signatures are better.
fn rank(tree_head: &MajorityTreeHead) -> (u64, usize) {
    (tree_head.size, tree_head.note.signatures().len())
}
