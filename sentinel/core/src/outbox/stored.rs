//! The outbox on disk: one state record, and one record per entry.
//!
//! An *entry* is one RED of the outbox's hash chain, and a *head* is the number and hash of an entry.
//!
//! All records of a change are written in one transaction ([`Write`]). The transaction first checks the *writer
//! generation*, a number that grows whenever a process opens the outbox. So if a second process opens the same
//! folder, the first process stops at its next write.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};
use redlatch_types::records::RedScope;
use redlatch_types::{Canonical, Envelope, GroundNumber, LatchNumber, NotCanonical, OutboxEpoch, SubjectId};

use super::chain::{ChainFault, ChainReader, Head, Owner};
use super::history::OutboxHistory;

/// The progress of an entry, and of the stop that it asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum Progress {
    /// Signed and stored. The sentinel has no proof yet that the journal has latched it.
    #[n(1)]
    Chained,
    /// The journal has recorded it as the latch with this number. The stop is in progress.
    #[n(2)]
    Latched(#[n(0)] LatchNumber),
    /// The stop is complete. The sentinel sends its acknowledgement to the journal.
    #[n(3)]
    Terminal(#[n(0)] LatchNumber),
    /// The journal holds the acknowledgement.
    #[n(4)]
    Closed,
}

/// The head that an entry continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum Link {
    /// The previous entry in this store.
    #[n(1)]
    Previous,
    /// A head that others remember and this store has lost.
    #[n(2)]
    Remembered(#[n(0)] Head),
}

/// One entry as stored.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct StoredEntry {
    /// The entry as signed. It lacks its signature while the sentinel's token fails.
    #[n(0)]
    pub envelope: Envelope,
    /// Its progress.
    #[n(1)]
    pub progress: Progress,
    /// The head that it continues.
    #[n(2)]
    pub link: Link,
}

/// A RED that is in force until a reset.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct RedInForce {
    /// Its number in the outbox.
    #[n(0)]
    pub number: OutboxEpoch,
    /// The scope that it stops.
    #[n(1)]
    pub scope: RedScope,
    /// The journal's number for this stop, which a reset must name. `None` until the latch is proven.
    #[n(2)]
    pub ground: Option<GroundNumber>,
    /// Whether its stop is complete, and the journal holds the acknowledgement. The RED is in force even then.
    #[n(3)]
    pub is_over: bool,
    /// The proposer of the intent that triggered it. `None` if no intent did.
    #[n(4)]
    pub proposer: Option<SubjectId>,
    /// Numbers of earlier REDs that this one repeats in a new history of the journal.
    #[n(5)]
    pub repeats: Option<Vec<OutboxEpoch>>,
}

impl RedInForce {
    /// Whether this is the RED with that number, or repeats it.
    pub fn is(&self, red: OutboxEpoch) -> bool {
        self.number == red || self.repeats.iter().flatten().any(|it| *it == red)
    }
}

/// Why the outbox is damaged. It stays damaged until the root replaces the sentinel's key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum Damage {
    /// Another party remembers a longer chain.
    #[n(1)]
    RolledBack(#[n(0)] Head),
    /// Another party remembers a different chain.
    #[n(2)]
    Forked(#[n(0)] Head),
    /// The records were missing or unreadable.
    #[n(3)]
    Lost,
}

/// The state record.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct OutboxState {
    /// Grows with every process that opens the outbox.
    #[n(0)]
    pub generation: u64,
    /// The head before the first stored entry. All entries up to it are closed.
    #[n(1)]
    pub base: Head,
    /// The head after the last stored entry.
    #[n(2)]
    pub head: Head,
    /// The highest number that another party is known to remember.
    #[n(3)]
    pub protected: OutboxEpoch,
    /// The damage, if there is any.
    #[n(4)]
    pub damage: Option<Damage>,
    /// REDs in force.
    #[n(5)]
    pub standing: Vec<RedInForce>,
    /// The history of the journal that the outbox has entered. `None` before the first recovery.
    #[n(6)]
    pub entered: Option<OutboxHistory>,
}

/// What a [`Write`] does with entries that it does not name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keep {
    /// Keeps them.
    Rest,
    /// Deletes them first.
    Nothing,
}

/// One synced transaction. If the generation in the store is not the expected one, the caller must
/// refuse the write and end the process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Write {
    /// The expected generation in the store. `None` means that there must be no state record.
    pub expected_generation: Option<u64>,
    /// What happens to the entries that are not named here.
    pub keep: Keep,
    /// The new state record.
    pub state: OutboxState,
    /// Entries to store.
    pub put: BTreeMap<OutboxEpoch, StoredEntry>,
    /// Entries to delete.
    pub delete: Vec<OutboxEpoch>,
}

/// The records on disk: the bytes of the state record, and those of the entries in ascending order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Found {
    /// The state record.
    pub state: Option<Vec<u8>>,
    /// The entries.
    pub entries: Vec<Vec<u8>>,
}

/// Why the stored outbox cannot be used. The sentinel must not treat it as empty. See
/// [`super::Outbox::after_loss`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Corrupt {
    /// The state record is missing.
    #[error("the outbox record is missing from the store")]
    Missing,
    /// A record cannot be decoded.
    #[error("an outbox record cannot be read: {0}")]
    Unreadable(#[from] NotCanonical),
    /// The entries do not form a chain.
    #[error(transparent)]
    Chain(#[from] ChainFault),
}

/// Decodes the records and checks the chain from base to head. Returns the state record and the entries.
///
/// `may_be_unsigned` is set if the key is in a hardware token. An entry that is not latched yet may then lack
/// its signature, because the token may have failed.
pub(super) fn read(
    owner: Owner,
    found: &Found,
    may_be_unsigned: bool,
) -> Result<(OutboxState, BTreeMap<OutboxEpoch, StoredEntry>), Corrupt> {
    let state = found.state.as_ref().ok_or(Corrupt::Missing)?;
    let state = OutboxState::from_canonical(state)?;
    let mut reader = ChainReader::new(owner, state.base);
    let mut entries = BTreeMap::new();
    for bytes in &found.entries {
        let entry = StoredEntry::from_canonical(bytes)?;
        // In a damaged outbox, an entry may continue a head that another party remembers. Any other gap in the
        // chain is corruption.
        if let Link::Remembered(head) = entry.link
            && state.damage.is_some()
        {
            reader.head = head;
        }
        if may_be_unsigned && entry.progress == Progress::Chained && entry.envelope.lacks_signature() {
            reader.next_unsigned(&entry.envelope)?;
        } else {
            reader.next(&entry.envelope)?;
        }
        entries.insert(reader.head.number, entry);
    }
    if reader.head.number < state.head.number {
        return Err(ChainFault::Shorter { end: reader.head, anchor: state.head }.into());
    }
    if reader.head != state.head {
        return Err(ChainFault::Forked { anchor: state.head }.into());
    }
    Ok((state, entries))
}
