//! The hash chain of the outbox, and its check against a position that another party remembers.
//!
//! Each entry is one signed RED with a consecutive number. Its hash covers the entry and the previous hash.

use std::fmt;

use minicbor::{Decode, Encode};
use redlatch_types::records::{JournalRecovery, RedRecord};
use redlatch_types::{Canonical, Digest, Envelope, OrganismId, OutboxEpoch, PublicKey};

/// An entry's position in the chain of REDs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct OutboxPosition {
    /// The entry's number. 0 before the first entry.
    #[n(0)]
    pub number: OutboxEpoch,
    /// The chain's hash after the entry. [`Digest::ZERO`] before the first entry.
    #[n(1)]
    pub hash: Digest,
}

impl OutboxPosition {
    /// The position in an empty chain.
    pub const ZERO: OutboxPosition = OutboxPosition { number: OutboxEpoch(0), hash: Digest::ZERO };

    /// The last RED that a recovery of the journal names.
    pub fn named_by(recovery: &JournalRecovery) -> OutboxPosition {
        match recovery.outbox_epoch {
            OutboxEpoch(0) => OutboxPosition::ZERO,
            number => OutboxPosition { number, hash: recovery.outbox_root },
        }
    }
}

impl fmt::Display for OutboxPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.number, self.hash)
    }
}

/// The owner of a chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChainOwner {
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
    /// Its hash does not follow from the previous entry.
    #[error("entry {number} does not continue the previous entry")]
    Unlinked {
        /// Its number.
        number: OutboxEpoch,
    },
    /// The chain ends before a remembered position.
    #[error("the chain ends at {end}, but {remembered} is remembered")]
    Shorter {
        /// The end of the chain.
        end: OutboxPosition,
        /// The remembered position.
        remembered: OutboxPosition,
    },
    /// At the number of a remembered position, the chain has a different hash.
    #[error("the chain has another root at {remembered}")]
    Forked {
        /// The remembered position.
        remembered: OutboxPosition,
    },
}

/// Reads a chain in order, entry by entry.
#[derive(Debug)]
pub(super) struct ChainReader {
    owner: ChainOwner,
    /// The position of the last checked entry.
    pub(super) position: OutboxPosition,
}

impl ChainReader {
    pub(super) fn new(owner: ChainOwner, start: OutboxPosition) -> ChainReader {
        ChainReader { owner, position: start }
    }

    /// Checks that `envelope` is the next entry, with a valid signature, and advances to it.
    pub(super) fn next(&mut self, envelope: &Envelope) -> Result<(), ChainFault> {
        let after = self.position.number;
        let signed = envelope.open::<RedRecord>().map_err(|_| ChainFault::NotSigned { after })?;
        self.advance(envelope, signed.record())
    }

    /// Like `next`, for an entry that waits for its signature.
    pub(super) fn next_unsigned(&mut self, envelope: &Envelope) -> Result<(), ChainFault> {
        let after = self.position.number;
        let entry = RedRecord::from_canonical(&envelope.body.0).map_err(|_| ChainFault::NotSigned { after })?;
        self.advance(envelope, &entry)
    }

    fn advance(&mut self, envelope: &Envelope, entry: &RedRecord) -> Result<(), ChainFault> {
        let number = entry.outbox_epoch;
        let expected = self.position.number.next();
        if envelope.key != self.owner.key || envelope.scope.organism_id != self.owner.organism_id {
            return Err(ChainFault::Foreign { number });
        }
        if number != expected {
            let found = number;
            return Err(ChainFault::Gap { expected, found });
        }
        if entry.previous_outbox_root_digest != self.position.hash || !entry.has_valid_root() {
            return Err(ChainFault::Unlinked { number });
        }
        self.position = OutboxPosition { number, hash: entry.signed_outbox_root_digest };
        Ok(())
    }
}

/// Checks that `entries` form the chain after `start`, and that the chain contains what another party
/// remembers. This proves that no entry was changed, left out, repeated or signed
/// by another writer. Returns the position of the last entry.
pub fn verify_chain<'a>(
    owner: ChainOwner,
    start: OutboxPosition,
    entries: impl IntoIterator<Item = &'a Envelope>,
    remembered: OutboxPosition,
) -> Result<OutboxPosition, ChainFault> {
    let mut reader = ChainReader::new(owner, start);
    let mut own_hash = (start.number == remembered.number).then_some(start.hash);
    for envelope in entries {
        reader.next(envelope)?;
        if reader.position.number == remembered.number {
            own_hash = Some(reader.position.hash);
        }
    }
    let end = reader.position;
    if end.number < remembered.number {
        return Err(ChainFault::Shorter { end, remembered });
    }
    match own_hash {
        Some(hash) if hash == remembered.hash => Ok(end),
        _ => Err(ChainFault::Forked { remembered }),
    }
}
