//! The witness: cosigns a tree head only if it continues the last cosigned one.
//!
//! A tree head is the signed size and root of the journal's Merkle tree. A node sends a
//! new tree head with a consistency proof from an older tree (size, root):
//!
//! ```text
//!   the proof begins at the last cosigned head    ─▶ store the new head, then cosign it
//!   the proof begins at another size              ─▶ answer with the last head: the node must prove from there
//!   the proof begins at the last head's size,
//!     but at another root, and is valid           ─▶ two histories: store both, report, never cosign again
//! ```
//!
//! The rule is that of a C2SP `tlog-witness`, with one addition: the node also names the root where
//! its proof begins. So the witness can tell a damaged proof from a valid proof of another history. A damaged proof
//! is only refused, and is never taken as evidence against the nodes.
//!
//! Three of four witnesses must cosign a tree head. Any two such groups share two witnesses. So one
//! dishonest witness is not enough for two histories. A witness does not judge the content.
//!
//! After the loss of the journal, an act of the offline root begins a new history from the surviving leaves. `kept` is
//! the tree head of those leaves. A witness switches to the new history only by that act:
//!
//! ```text
//!   earlier history   0 ─── kept ┄┄ lost leaves       its heads are refused from now on
//!   new history       0 ─── kept ─── act ─── …        the first proof begins at the last cosigned head,
//!                                                     or at `kept`, if that head covers lost leaves
//! ```

use minicbor::{Decode, Encode};
use redlatch_types::checkpoint::{Checkpoint, Origin};
use redlatch_types::merkle::{self, ProofError};
use redlatch_types::note::Note;
use redlatch_types::policy::{NotMet, Policy, RequiredSigners, TreeHeadError};
use redlatch_types::records::{JournalRecovery, JournalTreeHead};
use redlatch_types::{Bytes, Digest};

use crate::planted::Bug;

/// A witness's record. It must be durable before the witness answers.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct WitnessRecord {
    /// The last cosigned tree head with the nodes' signatures, in text form (a signed note). Empty if the witness
    /// has switched to a history and has not cosigned any tree head.
    #[n(0)]
    pub last: Bytes,
    /// A tree head that contradicts the last one.
    #[n(1)]
    pub contradiction: Option<Bytes>,
    /// The history to which the witness has switched. Absent in a journal that was never recovered.
    #[n(2)]
    pub current_history: Option<CurrentHistory>,
}

/// A history of the journal to which a witness has switched by an act of the root.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct CurrentHistory {
    /// Number of the history.
    #[n(0)]
    pub history: u64,
    /// The first proof in this history must begin here.
    #[n(1)]
    pub proof_start: JournalTreeHead,
}

/// A tree head that a node submits for cosigning.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CosignRequest {
    /// Size of the tree where the proof begins. 0 for the empty tree.
    pub old_size: u64,
    /// The root at that size, in the history of the new tree head.
    pub old_root: Digest,
    /// Consistency proof from that tree to the new tree head (RFC 9162 §2.1.4).
    pub proof: Vec<Digest>,
    /// The new tree head with the signatures of the nodes.
    pub tree_head: Note,
}

/// A witness's answer to a tree head.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WitnessOutcome {
    /// Cosign the tree head once the record is durable. `None` means that this witness has cosigned
    /// the tree head before, so there is nothing to store.
    Cosign(Option<WitnessRecord>),
    /// The tree head is not cosigned, because the proof must begin at the witness's last tree head. Contains that last
    /// tree head.
    ProveFromLast(Box<Note>),
    /// The witness has not cosigned any tree head of this history. The proof must begin at this size.
    ProveFromSize(u64),
    /// The witness has seen two histories. Once the record is durable, tell the sentinel.
    Forked(WitnessRecord),
}

impl WitnessOutcome {
    /// The record that must be durable before the answer.
    pub fn record_to_store(&self) -> Option<&WitnessRecord> {
        match self {
            WitnessOutcome::Cosign(record) => record.as_ref(),
            WitnessOutcome::Forked(record) => Some(record),
            WitnessOutcome::ProveFromLast(_) | WitnessOutcome::ProveFromSize(_) => None,
        }
    }
}

/// Why a tree head is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CosignRefusal {
    /// The nodes in force have not signed it.
    #[error(transparent)]
    Head(#[from] TreeHeadError),
    /// The consistency proof is invalid.
    #[error("the consistency proof of the head is invalid: {0}")]
    Proof(#[from] ProofError),
    /// The tree head belongs to a new history that does not contain the leaves that this witness knows.
    #[error("the new history does not contain the {0} leaves with which it must begin")]
    OtherBeginning(u64),
    /// This witness has seen two histories.
    #[error("this witness has seen two histories of the journal and cosigns no more heads")]
    Forked,
}

/// Why a witness does not switch to a new history. Nothing has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HistorySwitchError {
    /// The act names another Merkle root for a tree head that this witness has cosigned.
    #[error(
        "the act of the root begins history {history} from other leaves: this witness has cosigned another head of size {size}"
    )]
    OtherLeaves {
        /// The new history.
        history: u64,
        /// Number of leaves in the cosigned tree head.
        size: u64,
    },
    /// This witness knows of so many more lost leaves than the act that they may have issued numbers above the act's
    /// `last_number`. The new history would issue those numbers again.
    #[error(
        "the act of the root begins history {history} and knows {last_seen} earlier leaves, but this witness has cosigned {size}: numbers could repeat"
    )]
    TooManyLost {
        /// The new history.
        history: u64,
        /// Number of leaves that the act knows.
        last_seen: u64,
        /// Number of leaves in the cosigned tree head.
        size: u64,
    },
}

/// The stored bytes are not a witness's record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the stored record of the last cosigned head cannot be read")]
pub struct UnreadableRecord;

/// The last cosigned tree head: decoded, and as the signed text.
#[derive(Debug, Clone)]
struct CosignedTreeHead {
    tree_head: Checkpoint,
    note: Note,
}

/// A witness of one journal.
#[derive(Debug, Clone, Default)]
pub struct Witness {
    last: Option<CosignedTreeHead>,
    contradiction: Option<Note>,
    current_history: Option<CurrentHistory>,
    /// The tree head that the root named when it last replaced parties in this history.
    required_tree_head: Option<JournalTreeHead>,
}

impl Witness {
    /// Resumes from the stored record. Without a record, the witness is new.
    ///
    /// # Errors
    /// [`UnreadableRecord`]. The witness must not start anew, because it could then cosign another
    /// history.
    pub fn resume(stored: Option<&WitnessRecord>) -> Result<Witness, UnreadableRecord> {
        let Some(stored) = stored else {
            return Ok(Witness::default());
        };
        let note = |bytes: &Bytes| {
            let text = str::from_utf8(&bytes.0).map_err(|_| UnreadableRecord)?;
            Note::parse(text).map_err(|_| UnreadableRecord)
        };
        let last = if stored.last.0.is_empty() && stored.current_history.is_some() {
            None
        } else {
            let last = note(&stored.last)?;
            let tree_head = Checkpoint::parse(last.text()).map_err(|_| UnreadableRecord)?;
            Some(CosignedTreeHead { tree_head, note: last })
        };
        Ok(Witness {
            last,
            contradiction: stored.contradiction.as_ref().map(note).transpose()?,
            current_history: stored.current_history,
            required_tree_head: None,
        })
    }

    /// Sets the tree head that the root named when it last replaced parties in this history. If this witness has
    /// never cosigned, its first tree head must extend that tree head. Without this rule, two new witnesses could
    /// cosign a journal that lacks leaves which the lost witnesses had cosigned.
    #[must_use]
    pub fn with_required_tree_head(self, required_tree_head: Option<JournalTreeHead>) -> Witness {
        Witness { required_tree_head, ..self }
    }

    /// The last cosigned tree head, with the nodes' signatures.
    pub fn last(&self) -> Option<&Note> {
        self.last.as_ref().map(|last| &last.note)
    }

    /// Size of the last cosigned tree head. 0 if there is none.
    pub fn size(&self) -> u64 {
        self.last.as_ref().map_or(0, |last| last.tree_head.size)
    }

    /// Two tree heads that contradict each other, if the witness has seen any.
    pub fn contradiction(&self) -> Option<(&Note, &Note)> {
        let last = self.last.as_ref()?;
        self.contradiction.as_ref().map(|other| (&last.note, other))
    }

    /// Switches to the history that an act of the root begins. From then on this witness refuses tree heads of
    /// earlier histories. The caller has proven the act, and calls this for several acts in their
    /// order. Returns the record that must be durable before the witness is used again, or `None` if
    /// it has switched to this history or a later one before.
    ///
    /// # Errors
    /// [`HistorySwitchError`]. Nothing has changed then.
    pub fn switch_history(&mut self, recovery: &JournalRecovery) -> Result<Option<WitnessRecord>, HistorySwitchError> {
        let history = recovery.history;
        if history <= self.history() {
            return Ok(None);
        }
        let own_tree_head = self.proof_start();
        let size = own_tree_head.size;
        let contradicts = |named: &JournalTreeHead| named.size == size && named.root != own_tree_head.root;
        if [recovery.kept, recovery.last_seen].iter().any(contradicts) {
            return Err(HistorySwitchError::OtherLeaves { history, size });
        }
        // The new history must not repeat a number, such as a marker, that a lost leaf has issued. The act reserves
        // a margin for lost leaves that it does not know, and each leaf raises a counter by at most one. So this
        // witness must not know of more such leaves than the margin.
        let last_seen = recovery.last_seen.size;
        let unreported = size.saturating_sub(last_seen);
        if unreported > recovery.margin() && !Bug::LostLeavesIgnored.planted() {
            return Err(HistorySwitchError::TooManyLost { history, last_seen, size });
        }
        // If this witness's tree head is larger than the kept tree head, it covers lost leaves, and the new history
        // cannot extend it. The first proof then begins at the kept tree head.
        let kept = recovery.kept;
        let proof_start = if size > kept.size { kept } else { own_tree_head };
        self.current_history = Some(CurrentHistory { history, proof_start });
        Ok(Some(self.record()))
    }

    /// Checks a tree head, which the nodes of `policy` must have signed. After [`WitnessOutcome::Cosign`], that tree
    /// head is the witness's last tree head. If the returned record cannot be made durable, do not use the witness
    /// again.
    ///
    /// # Errors
    /// [`CosignRefusal`]. Nothing has changed then.
    pub fn check_tree_head(
        &mut self,
        policy: &Policy,
        request: CosignRequest,
    ) -> Result<WitnessOutcome, CosignRefusal> {
        if self.contradiction.is_some() {
            return Err(CosignRefusal::Forked);
        }
        let accepted = policy.accept(&request.tree_head, RequiredSigners::Nodes)?;
        let tree_head = accepted.checkpoint;
        self.check_origin(tree_head.origin)?;
        let Some(last) = self.last_of_this_history() else {
            return self.check_first_tree_head(tree_head, request);
        };
        let last_size = last.tree_head.size;
        let last_root = last.tree_head.root;
        let same_history = if tree_head.size == last_size {
            tree_head.root == last_root
        } else if tree_head.size < last_size || request.old_size != last_size {
            // The proof does not lead from the last tree head to this tree head, so the two cannot be compared.
            return Ok(WitnessOutcome::ProveFromLast(Box::new(last.note.clone())));
        } else {
            // Verify against the root that the node names. A valid proof from another root shows a second history.
            request.verify_proof(last_size, &request.old_root, &tree_head)?;
            request.old_root == last_root || Bug::AnyHistoryWitnessed.planted()
        };
        if !same_history {
            self.contradiction = Some(request.tree_head);
            return Ok(WitnessOutcome::Forked(self.record()));
        }
        if tree_head.size == last_size {
            return Ok(WitnessOutcome::Cosign(None));
        }
        Ok(self.advance(tree_head, request.tree_head))
    }

    /// Checks the first tree head that this witness is to cosign in its current history.
    fn check_first_tree_head(
        &mut self,
        tree_head: Checkpoint,
        request: CosignRequest,
    ) -> Result<WitnessOutcome, CosignRefusal> {
        let required_tree_head =
            self.required_tree_head.filter(|_| self.last.is_none() && !Bug::KeptHeadIgnored.planted());
        let proof_start = required_tree_head.unwrap_or_else(|| self.proof_start());
        if tree_head.size < proof_start.size || request.old_size != proof_start.size {
            return Ok(WitnessOutcome::ProveFromSize(proof_start.size));
        }
        if proof_start.size > 0 && request.old_root != proof_start.root {
            return Err(CosignRefusal::OtherBeginning(proof_start.size));
        }
        request.verify_proof(proof_start.size, &proof_start.root, &tree_head)?;
        Ok(self.advance(tree_head, request.tree_head))
    }

    /// Refuses a tree head of another journal, or of a history that the witness has left or not switched to.
    fn check_origin(&self, found: Origin) -> Result<(), TreeHeadError> {
        let last_origin = self.last.as_ref().map_or(found, |last| last.tree_head.origin);
        let history = if Bug::OldHistoryWitnessed.planted() { found.history } else { self.history() };
        // The stage in the origin, such as production or development, may change only
        // when an organism on one server grows to separate servers, which also begins a new history.
        let may_grow = history > last_origin.history && last_origin.stage.leads_to(found.stage);
        let stage = if may_grow { found.stage } else { last_origin.stage };
        let expected = Origin { stage, history, ..last_origin };
        if expected == found {
            return Ok(());
        }
        // Another origin is another journal. It needs its own policy and its own record.
        Err(NotMet::OtherOrigin { expected, found }.into())
    }

    /// The history whose tree heads this witness cosigns.
    fn history(&self) -> u64 {
        self.current_history.map_or(0, |it| it.history)
    }

    /// The last cosigned tree head, unless it belongs to an earlier history.
    fn last_of_this_history(&self) -> Option<&CosignedTreeHead> {
        let history = self.history();
        let last = self.last.as_ref();
        last.filter(|last| last.tree_head.origin.history == history)
    }

    /// The tree where the next proof must begin.
    fn proof_start(&self) -> JournalTreeHead {
        match (self.last_of_this_history(), &self.current_history) {
            (Some(last), _) => JournalTreeHead { size: last.tree_head.size, root: last.tree_head.root },
            (None, Some(current_history)) => current_history.proof_start,
            (None, None) => JournalTreeHead { size: 0, root: merkle::empty_root() },
        }
    }

    /// Makes `tree_head` the last one.
    fn advance(&mut self, tree_head: Checkpoint, note: Note) -> WitnessOutcome {
        self.last = Some(CosignedTreeHead { tree_head, note });
        WitnessOutcome::Cosign(Some(self.record()))
    }

    fn record(&self) -> WitnessRecord {
        let bytes = |note: &Note| Bytes(note.to_string().into_bytes());
        WitnessRecord {
            last: self.last().map(bytes).unwrap_or_default(),
            contradiction: self.contradiction.as_ref().map(bytes),
            current_history: self.current_history,
        }
    }
}

impl CosignRequest {
    /// Verifies the proof from the tree of `size` leaves with this root to the tree head.
    fn verify_proof(&self, size: u64, root: &Digest, tree_head: &Checkpoint) -> Result<(), ProofError> {
        merkle::verify_consistency(size, root, tree_head.size, &tree_head.root, &self.proof)
    }
}

#[cfg(test)]
mod tests;
