//! The outbox on disk: one state record, and one record per entry.
//!
//! All records of a change are written in one transaction ([`OutboxWrite`]), which first checks the stored generation.
//! So if a second process opens the same folder, the first process stops at its next write.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};
use redlatch_types::records::RedScope;
use redlatch_types::{Canonical, Envelope, LatchNumber, NotCanonical, OutboxEpoch, StopNumber, SubjectId};

use super::chain::{ChainFault, ChainOwner, ChainReader, OutboxPosition};
use super::history::OutboxHistory;

/// The progress of an entry, and of the stop that it asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum EntryProgress {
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

/// What an entry continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum EntryLink {
    /// The previous entry in this store.
    #[n(1)]
    Previous,
    /// A position that others remember and this store has lost.
    #[n(2)]
    Remembered(#[n(0)] OutboxPosition),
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
    pub progress: EntryProgress,
    /// What it continues.
    #[n(2)]
    pub link: EntryLink,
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
    pub stop_number: Option<StopNumber>,
    /// Whether its stop is complete, and the journal holds the acknowledgement. The RED is in force even then.
    #[n(3)]
    pub is_stop_complete: bool,
    /// The proposer of the intent that triggered it. `None` if no intent did.
    #[n(4)]
    pub proposer: Option<SubjectId>,
    /// Numbers of earlier REDs that this one repeats in a new history of the journal.
    #[n(5)]
    pub repeats: Option<Vec<OutboxEpoch>>,
}

impl RedInForce {
    /// Whether this is the RED with that number, or repeats it.
    pub fn is_or_repeats(&self, red: OutboxEpoch) -> bool {
        self.number == red || self.repeats.iter().flatten().any(|it| *it == red)
    }
}

/// Why the outbox is damaged. It stays damaged until the root replaces the sentinel's key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum OutboxDamage {
    /// Another party remembers a longer chain.
    #[n(1)]
    RolledBack(#[n(0)] OutboxPosition),
    /// Another party remembers a different chain.
    #[n(2)]
    Forked(#[n(0)] OutboxPosition),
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
    /// The position before the first stored entry. All entries up to it are closed.
    #[n(1)]
    pub last_deleted: OutboxPosition,
    /// The position of the last stored entry.
    #[n(2)]
    pub last_red: OutboxPosition,
    /// The highest number that another party is known to remember.
    #[n(3)]
    pub highest_remembered: OutboxEpoch,
    /// The damage, if there is any.
    #[n(4)]
    pub damage: Option<OutboxDamage>,
    /// REDs in force.
    #[n(5)]
    pub reds_in_force: Vec<RedInForce>,
    /// The history of the journal that the outbox has entered. `None` before the first recovery.
    #[n(6)]
    pub history: Option<OutboxHistory>,
}

/// What an [`OutboxWrite`] does with entries that it does not name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OtherEntries {
    /// Keeps them.
    Keep,
    /// Deletes them first.
    Delete,
}

/// One synced transaction. If the generation in the store is not the expected one, the caller must
/// refuse the write and end the process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutboxWrite {
    /// The expected generation in the store. `None` means that there must be no state record.
    pub expected_generation: Option<u64>,
    /// What happens to the entries that are not named here.
    pub other_entries: OtherEntries,
    /// The new state record.
    pub state: OutboxState,
    /// Entries to store.
    pub put: BTreeMap<OutboxEpoch, StoredEntry>,
    /// Entries to delete.
    pub delete: Vec<OutboxEpoch>,
}

/// The records on disk: the bytes of the state record, and those of the entries in ascending order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OutboxRecords {
    /// The state record.
    pub state: Option<Vec<u8>>,
    /// The entries.
    pub entries: Vec<Vec<u8>>,
}

/// Why the stored outbox cannot be used. The sentinel must not treat it as empty. See
/// [`super::Outbox::after_loss`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CorruptOutbox {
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

pub(super) struct DecodedOutbox {
    pub(super) state: OutboxState,
    pub(super) entries: BTreeMap<OutboxEpoch, StoredEntry>,
}

/// Decodes the records, and checks that the entries form a complete chain.
///
/// `may_be_unsigned` is set if the key is in a hardware token. An entry that is not latched yet may then lack
/// its signature, because the token may have failed.
pub(super) fn decode(
    owner: ChainOwner,
    records: &OutboxRecords,
    may_be_unsigned: bool,
) -> Result<DecodedOutbox, CorruptOutbox> {
    let state = records.state.as_ref().ok_or(CorruptOutbox::Missing)?;
    let state = OutboxState::from_canonical(state)?;
    let mut reader = ChainReader::new(owner, state.last_deleted);
    let mut entries = BTreeMap::new();
    for bytes in &records.entries {
        let entry = StoredEntry::from_canonical(bytes)?;
        // In a damaged outbox, an entry may continue a position that another party remembers. Any other gap in the
        // chain is corruption.
        if let EntryLink::Remembered(remembered) = entry.link
            && state.damage.is_some()
        {
            reader.position = remembered;
        }
        if may_be_unsigned && entry.progress == EntryProgress::Chained && entry.envelope.lacks_signature() {
            reader.next_unsigned(&entry.envelope)?;
        } else {
            reader.next(&entry.envelope)?;
        }
        entries.insert(reader.position.number, entry);
    }
    if reader.position.number < state.last_red.number {
        return Err(ChainFault::Shorter { end: reader.position, remembered: state.last_red }.into());
    }
    if reader.position != state.last_red {
        return Err(ChainFault::Forked { remembered: state.last_red }.into());
    }
    Ok(DecodedOutbox { state, entries })
}
