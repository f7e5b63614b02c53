//! The hash chain of the outbox, and its check against a head that another party remembers.
//!
//! Each *entry* is one signed RED with a consecutive number. Its *root* is a hash over the entry and the
//! previous root, and has nothing to do with the root key. A *head* is the number and root of an entry.
//! The *base* is the head before the first entry that is read, and an *anchor* is a remembered head that the
//! chain must contain.

use std::fmt;

use minicbor::{Decode, Encode};
use redlatch_types::records::{JournalRecovery, RedRecord};
use redlatch_types::{Canonical, Digest, Envelope, OrganismId, OutboxEpoch, PublicKey};

/// The number of an entry and the chain's root after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Head {
    /// The entry's number. 0 before the first entry.
    #[n(0)]
    pub number: OutboxEpoch,
    /// The root after the entry. [`Digest::ZERO`] before the first entry.
    #[n(1)]
    pub root: Digest,
}

impl Head {
    /// The head of an empty chain.
    pub const ZERO: Head = Head { number: OutboxEpoch(0), root: Digest::ZERO };

    /// The last RED that a recovery of the journal names.
    pub fn named_by(recovery: &JournalRecovery) -> Head {
        match recovery.outbox_epoch {
            OutboxEpoch(0) => Head::ZERO,
            number => Head { number, root: recovery.outbox_root },
        }
    }
}

impl fmt::Display for Head {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.number, self.root)
    }
}

/// The owner of a chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Owner {
    /// The organism.
    pub organism_id: OrganismId,
    /// The sentinel's key.
    pub key: PublicKey,
}

/// Why a chain is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChainFault {
    /// The signature is invalid, or the body is not an outbox entry.
    #[error("the entry after {after} is not a signed outbox entry")]
    NotSigned {
        /// Number of the previous entry.
        after: OutboxEpoch,
    },
    /// Another key signed it, or it belongs to another organism.
    #[error("entry {number} belongs to another sentinel or organism")]
    Foreign {
        /// Its number.
        number: OutboxEpoch,
    },
    /// A number is missing, repeated or out of order.
    #[error("expected entry {expected}, found entry {found}")]
    Gap {
        /// The expected number.
        expected: OutboxEpoch,
        /// The number that was found.
        found: OutboxEpoch,
    },
    /// Its root does not follow from the previous entry.
    #[error("entry {number} does not continue the previous entry")]
    Unlinked {
        /// Its number.
        number: OutboxEpoch,
    },
    /// The chain ends before a remembered head.
    #[error("the chain ends at {end}, but {anchor} is remembered")]
    Shorter {
        /// The end of the chain.
        end: Head,
        /// The remembered head.
        anchor: Head,
    },
    /// At the number of a remembered head, the chain has a different root.
    #[error("the chain has another root at {anchor}")]
    Forked {
        /// The remembered head.
        anchor: Head,
    },
}

/// Reads a chain in order, entry by entry.
#[derive(Debug)]
pub(super) struct ChainReader {
    owner: Owner,
    /// The head after the last checked entry.
    pub(super) head: Head,
}

impl ChainReader {
    pub(super) fn new(owner: Owner, base: Head) -> ChainReader {
        ChainReader { owner, head: base }
    }

    /// Checks that `envelope` is the next entry, with a valid signature, and advances `head` to it.
    pub(super) fn next(&mut self, envelope: &Envelope) -> Result<(), ChainFault> {
        let after = self.head.number;
        let signed = envelope.open::<RedRecord>().map_err(|_| ChainFault::NotSigned { after })?;
        self.advance(envelope, signed.record())
    }

    /// Like `next`, for an entry that waits for its signature.
    pub(super) fn next_unsigned(&mut self, envelope: &Envelope) -> Result<(), ChainFault> {
        let after = self.head.number;
        let entry = RedRecord::from_canonical(&envelope.body.0).map_err(|_| ChainFault::NotSigned { after })?;
        self.advance(envelope, &entry)
    }

    fn advance(&mut self, envelope: &Envelope, entry: &RedRecord) -> Result<(), ChainFault> {
        let number = entry.outbox_epoch;
        let expected = self.head.number.next();
        if envelope.key != self.owner.key || envelope.scope.organism_id != self.owner.organism_id {
            return Err(ChainFault::Foreign { number });
        }
        if number != expected {
            let found = number;
            return Err(ChainFault::Gap { expected, found });
        }
        if entry.previous_outbox_root_digest != self.head.root || !entry.has_valid_root() {
            return Err(ChainFault::Unlinked { number });
        }
        self.head = Head { number, root: entry.signed_outbox_root_digest };
        Ok(())
    }
}

/// Checks that `entries` form the chain after `base`, and that the chain contains `anchor`, which
/// another party remembers. This proves that no entry was changed, left out, repeated or signed
/// by another writer. Returns the head after the last entry.
pub fn verify_chain<'a>(
    owner: Owner,
    base: Head,
    entries: impl IntoIterator<Item = &'a Envelope>,
    anchor: Head,
) -> Result<Head, ChainFault> {
    let mut reader = ChainReader::new(owner, base);
    let mut root_at_anchor = (base.number == anchor.number).then_some(base.root);
    for envelope in entries {
        reader.next(envelope)?;
        if reader.head.number == anchor.number {
            root_at_anchor = Some(reader.head.root);
        }
    }
    let end = reader.head;
    if end.number < anchor.number {
        return Err(ChainFault::Shorter { end, anchor });
    }
    match root_at_anchor {
        Some(root) if root == anchor.root => Ok(end),
        _ => Err(ChainFault::Forked { anchor }),
    }
}
