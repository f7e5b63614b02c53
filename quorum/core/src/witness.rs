//! The witness: cosigns a head of the journal only if it continues the last cosigned one.
//!
//! The journal is a Merkle tree. A head is the signed size and root of that tree. A node sends a
//! new head with a consistency proof from an older tree (size, root):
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
//! Three of four witnesses must cosign a head. Any two such groups share two witnesses. So one
//! dishonest witness is not enough for two histories. A witness does not judge the content.
//!
//! After the loss of the journal, an act of the offline root begins a new history from the surviving leaves. `kept` is
//! the head of those leaves. A witness *enters* the new history, which means that it switches to it, only by that act:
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
use redlatch_types::policy::{HeadError, NotMet, Policy, RequiredSigners};
use redlatch_types::records::{JournalHead, JournalRecovery};
use redlatch_types::{Bytes, Digest};

use crate::planted::Bug;

/// A witness's record. It must be durable before the witness answers.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct WitnessRecord {
    /// The last cosigned head with the nodes' signatures, in text form (a signed note). Empty if the witness
    /// has entered a history and has not cosigned any head.
    #[n(0)]
    pub last: Bytes,
    /// A head that contradicts the last one.
    #[n(1)]
    pub contradiction: Option<Bytes>,
    /// The history that the witness has entered. Absent in a journal that was never recovered.
    #[n(2)]
    pub entered: Option<EnteredHistory>,
}

/// A history of the journal that a witness has entered by an act of the root.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct EnteredHistory {
    /// Number of the history.
    #[n(0)]
    pub history: u64,
    /// The first proof in this history must begin here.
    #[n(1)]
    pub begin: JournalHead,
}

/// A head that a node submits for cosigning.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Presented {
    /// Size of the tree where the proof begins. 0 for the empty tree.
    pub old_size: u64,
    /// The root at that size, in the history of the new head.
    pub old_root: Digest,
    /// Consistency proof from that tree to the new head (RFC 9162 §2.1.4).
    pub proof: Vec<Digest>,
    /// The new head with the signatures of the nodes.
    pub head: Note,
}

/// A witness's answer to a head.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Witnessing {
    /// Cosign the head once the record is durable. `None` means that this witness has cosigned
    /// the head before, so there is nothing to store.
    Cosign(Option<WitnessRecord>),
    /// The head is not cosigned, because the proof must begin at the witness's last head. Contains that last head.
    Last(Box<Note>),
    /// The witness has not cosigned any head of this history. The proof must begin at this size.
    Begin(u64),
    /// The witness has seen two histories. Once the record is durable, tell the sentinel.
    Forked(WitnessRecord),
}

impl Witnessing {
    /// The record that must be durable before the answer.
    pub fn keeps(&self) -> Option<&WitnessRecord> {
        match self {
            Witnessing::Cosign(record) => record.as_ref(),
            Witnessing::Forked(record) => Some(record),
            Witnessing::Last(_) | Witnessing::Begin(_) => None,
        }
    }
}

/// Why a head is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotWitnessed {
    /// The nodes in force have not signed it.
    #[error(transparent)]
    Head(#[from] HeadError),
    /// The consistency proof is invalid.
    #[error("the consistency proof of the head is invalid: {0}")]
    Proof(#[from] ProofError),
    /// The head belongs to a new history that does not contain the leaves that this witness knows.
    #[error("the new history does not contain the {0} leaves with which it must begin")]
    OtherBeginning(u64),
    /// This witness has seen two histories.
    #[error("this witness has seen two histories of the journal and cosigns no more heads")]
    Forked,
}

/// Why a witness does not enter a new history. Nothing has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NotEntered {
    /// The act names another Merkle root for a head that this witness has cosigned.
    #[error(
        "the act of the root begins history {history} from other leaves: this witness has cosigned another head of size {size}"
    )]
    OtherLeaves {
        /// The new history.
        history: u64,
        /// Number of leaves in the cosigned head.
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
        /// Number of leaves in the cosigned head.
        size: u64,
    },
}

/// The stored bytes are not a witness's record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the stored record of the last cosigned head cannot be read")]
pub struct UnreadableRecord;

/// The last cosigned head: decoded, and as the signed text.
#[derive(Debug, Clone)]
struct Last {
    head: Checkpoint,
    note: Note,
}

/// A witness of one journal.
#[derive(Debug, Clone, Default)]
pub struct Witness {
    last: Option<Last>,
    contradiction: Option<Note>,
    entered: Option<EnteredHistory>,
    /// The head that the root has named as kept when it last replaced parties in this history.
    kept_head: Option<JournalHead>,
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
        let last = if stored.last.0.is_empty() && stored.entered.is_some() {
            None
        } else {
            let last = note(&stored.last)?;
            let head = Checkpoint::parse(last.text()).map_err(|_| UnreadableRecord)?;
            Some(Last { head, note: last })
        };
        Ok(Witness {
            last,
            contradiction: stored.contradiction.as_ref().map(note).transpose()?,
            entered: stored.entered,
            kept_head: None,
        })
    }

    /// Sets the head that the root has named as kept when it last replaced parties in this history. If this witness has
    /// never cosigned, its first head must extend that head. Without this rule, two new witnesses could cosign a
    /// journal that lacks leaves which the lost witnesses had cosigned.
    #[must_use]
    pub fn with_kept_head(self, kept_head: Option<JournalHead>) -> Witness {
        Witness { kept_head, ..self }
    }

    /// The last cosigned head, with the nodes' signatures.
    pub fn last(&self) -> Option<&Note> {
        self.last.as_ref().map(|last| &last.note)
    }

    /// Size of the last cosigned head. 0 if there is none.
    pub fn size(&self) -> u64 {
        self.last.as_ref().map_or(0, |last| last.head.size)
    }

    /// Two heads that contradict each other, if the witness has seen any.
    pub fn contradiction(&self) -> Option<(&Note, &Note)> {
        let last = self.last.as_ref()?;
        self.contradiction.as_ref().map(|other| (&last.note, other))
    }

    /// Enters the history that an act of the root begins. From then on this witness refuses heads of
    /// earlier histories. The caller has proven the act, and calls this for several acts in their
    /// order. Returns the record that must be durable before the witness is used again, or `None` if
    /// it has entered this history or a later one before.
    ///
    /// # Errors
    /// [`NotEntered`]. Nothing has changed then.
    pub fn enter(&mut self, recovery: &JournalRecovery) -> Result<Option<WitnessRecord>, NotEntered> {
        let history = recovery.history;
        if history <= self.history() {
            return Ok(None);
        }
        let own_head = self.begin();
        let size = own_head.size;
        let contradicts = |it: &JournalHead| it.size == size && it.root != own_head.root;
        if [recovery.kept, recovery.last_seen].iter().any(contradicts) {
            return Err(NotEntered::OtherLeaves { history, size });
        }
        // The new history must not repeat a number, such as a marker, that a lost leaf has issued. The act reserves
        // a margin for lost leaves that it does not know, and each leaf raises a counter by at most one. So this
        // witness must not know of more such leaves than the margin.
        let last_seen = recovery.last_seen.size;
        let unreported = size.saturating_sub(last_seen);
        if unreported > recovery.margin() && !Bug::LostLeavesIgnored.planted() {
            return Err(NotEntered::TooManyLost { history, last_seen, size });
        }
        // If this witness's head is larger than the kept head, it covers lost leaves, and the new history cannot extend
        // it. The first proof then begins at the kept head.
        let kept = recovery.kept;
        let begin = if size > kept.size { kept } else { own_head };
        self.entered = Some(EnteredHistory { history, begin });
        Ok(Some(self.record()))
    }

    /// Checks a head, which the nodes of `policy` must have signed. After [`Witnessing::Cosign`], that head
    /// is the witness's last head. If the returned record cannot be made durable, do not use the witness again.
    ///
    /// # Errors
    /// [`NotWitnessed`]. Nothing has changed then.
    pub fn present(&mut self, policy: &Policy, presented: Presented) -> Result<Witnessing, NotWitnessed> {
        if self.contradiction.is_some() {
            return Err(NotWitnessed::Forked);
        }
        let accepted = policy.accept(&presented.head, RequiredSigners::Nodes)?;
        let head = accepted.checkpoint;
        self.check_origin(head.origin)?;
        let Some(last) = self.last_of_this_history() else {
            return self.present_first(head, presented);
        };
        let last_size = last.head.size;
        let last_root = last.head.root;
        let same_history = if head.size == last_size {
            head.root == last_root
        } else if head.size < last_size || presented.old_size != last_size {
            // The proof does not lead from the last head to this head, so the two cannot be compared.
            return Ok(Witnessing::Last(Box::new(last.note.clone())));
        } else {
            // Verify against the root that the node names. A valid proof from another root shows a second history.
            presented.verify_proof(last_size, &presented.old_root, &head)?;
            presented.old_root == last_root || Bug::AnyHistoryWitnessed.planted()
        };
        if !same_history {
            self.contradiction = Some(presented.head);
            return Ok(Witnessing::Forked(self.record()));
        }
        if head.size == last_size {
            return Ok(Witnessing::Cosign(None));
        }
        Ok(self.advance(head, presented.head))
    }

    /// Checks the first head that this witness is to cosign in its current history.
    fn present_first(&mut self, head: Checkpoint, presented: Presented) -> Result<Witnessing, NotWitnessed> {
        let kept_head = self.kept_head.filter(|_| self.last.is_none() && !Bug::KeptHeadIgnored.planted());
        let begin = kept_head.unwrap_or_else(|| self.begin());
        if head.size < begin.size || presented.old_size != begin.size {
            return Ok(Witnessing::Begin(begin.size));
        }
        if begin.size > 0 && presented.old_root != begin.root {
            return Err(NotWitnessed::OtherBeginning(begin.size));
        }
        presented.verify_proof(begin.size, &begin.root, &head)?;
        Ok(self.advance(head, presented.head))
    }

    /// Refuses a head of another journal, or of a history that the witness has left or not entered.
    fn check_origin(&self, found: Origin) -> Result<(), HeadError> {
        let last_origin = self.last.as_ref().map_or(found, |last| last.head.origin);
        let history = if Bug::OldHistoryWitnessed.planted() { found.history } else { self.history() };
        // The *stage* in the origin names the kind of organism, such as production or development. It may change only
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

    /// The history whose heads this witness cosigns.
    fn history(&self) -> u64 {
        self.entered.map_or(0, |it| it.history)
    }

    /// The last cosigned head, unless it belongs to an earlier history.
    fn last_of_this_history(&self) -> Option<&Last> {
        let history = self.history();
        let last = self.last.as_ref();
        last.filter(|last| last.head.origin.history == history)
    }

    /// The tree where the next proof must begin.
    fn begin(&self) -> JournalHead {
        match (self.last_of_this_history(), &self.entered) {
            (Some(last), _) => JournalHead { size: last.head.size, root: last.head.root },
            (None, Some(entered)) => entered.begin,
            (None, None) => JournalHead { size: 0, root: merkle::empty_root() },
        }
    }

    /// Makes `head` the last one.
    fn advance(&mut self, head: Checkpoint, note: Note) -> Witnessing {
        self.last = Some(Last { head, note });
        Witnessing::Cosign(Some(self.record()))
    }

    fn record(&self) -> WitnessRecord {
        let bytes = |note: &Note| Bytes(note.to_string().into_bytes());
        WitnessRecord {
            last: self.last().map(bytes).unwrap_or_default(),
            contradiction: self.contradiction.as_ref().map(bytes),
            entered: self.entered,
        }
    }
}

impl Presented {
    /// Verifies the proof from the tree of `size` leaves with this root to the head.
    fn verify_proof(&self, size: u64, root: &Digest, head: &Checkpoint) -> Result<(), ProofError> {
        merkle::verify_consistency(size, root, head.size, &head.root, &self.proof)
    }
}

#[cfg(test)]
mod tests;
