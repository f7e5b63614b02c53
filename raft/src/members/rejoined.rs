//! Records on disk whether this node has rejoined with a new disk, and in which entry. Rosters from
//! earlier entries refer to the lost disk, so they give this node no vote.
//!
//! A node whose disk has lost data comes back as a learner, by a `Rejoin` command (`tasks/rejoin.rs`).

use std::sync::{Mutex, PoisonError};

use redlatch_store::{Durability, Engine, Family, StorageFault, WriteBatch, framed, unframed};

const REJOIN_KEY: &[u8] = b"peer/rejoin";
/// The record's value while the `Rejoin` is not in the journal yet. Afterwards the value is the index of its entry.
const NOT_JOURNALED: u64 = u64::MAX;
/// The record's value after a damaged write-ahead log was cut, until the rejoin begins. Earlier builds refuse this
/// value, so they cannot vote with such a store either.
const LOG_CUT: &[u8] = b"cut";

/// Returns the write for a store whose damaged log is cut, or that leaves quarantine. Such a store may have lost
/// a vote or an acknowledged entry, even if no peer remembers them. So a node with this record comes back as a learner.
pub fn data_loss_record() -> WriteBatch {
    let mut batch = WriteBatch::new();
    batch.put(Family::Meta, REJOIN_KEY, framed(LOG_CUT));
    batch
}

/// From which entry on the roster refers to this node's current disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiskCoveredSince {
    /// This disk has never lost data.
    Always,
    /// The `Rejoin` is not journaled yet, or this node does not know its entry.
    Unknown,
    /// The `Rejoin` is in this entry.
    Entry(u64),
}

/// The rejoin record on disk, with a copy of its value in memory.
#[derive(Debug)]
pub(crate) struct RejoinRecord<E> {
    engine: E,
    since: Mutex<DiskCoveredSince>,
    was_log_cut: bool,
}

impl<E: Engine> RejoinRecord<E> {
    /// Reads the record.
    ///
    /// # Errors
    /// Any fault of the store. `Corrupt` if the record is damaged.
    pub(crate) fn open(engine: E) -> Result<Self, StorageFault> {
        let stored = engine.get(Family::Meta, REJOIN_KEY)?;
        let was_log_cut = stored == Some(framed(LOG_CUT));
        let since = match stored {
            None => DiskCoveredSince::Always,
            Some(_) if was_log_cut => DiskCoveredSince::Unknown,
            Some(stored) => decode(&stored).map_err(|fault| engine.record_fault(fault))?,
        };
        Ok(Self { engine, since: Mutex::new(since), was_log_cut })
    }

    /// Whether the store had the [`data_loss_record`] at this boot. [`Self::begin`] replaces that record.
    pub(crate) fn was_log_cut(&self) -> bool {
        self.was_log_cut
    }

    /// Returns from which entry on the roster refers to this disk.
    pub(crate) fn since(&self) -> DiskCoveredSince {
        // The value is plain, so it stays usable after a panic elsewhere.
        *self.since.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the roster that is in force after the entry `index` refers to this disk. `None` means that no entry is
    /// applied yet.
    pub(crate) fn roster_covers_disk(&self, index: Option<u64>) -> bool {
        match self.since() {
            DiskCoveredSince::Always => true,
            DiskCoveredSince::Unknown => false,
            DiskCoveredSince::Entry(entry) => index >= Some(entry),
        }
    }

    /// Starts a rejoin, and puts the record into `batch`. The caller writes that batch together with the node's raised
    /// vote and boot number.
    pub(crate) fn begin(&self, batch: &mut WriteBatch) {
        self.set(DiskCoveredSince::Unknown);
        batch.put(Family::Meta, REJOIN_KEY, encode(NOT_JOURNALED));
    }

    /// Records the entry of the `Rejoin`.
    pub(crate) async fn record_entry(&self, index: u64) -> Result<(), StorageFault> {
        let mut batch = WriteBatch::new();
        batch.put(Family::Meta, REJOIN_KEY, encode(index));
        self.engine.write(batch, Durability::Synced).await?;
        self.set(DiskCoveredSince::Entry(index));
        Ok(())
    }

    fn set(&self, since: DiskCoveredSince) {
        *self.since.lock().unwrap_or_else(PoisonError::into_inner) = since;
    }
}

fn encode(index: u64) -> Vec<u8> {
    framed(&index.to_be_bytes())
}

fn decode(stored: &[u8]) -> Result<DiskCoveredSince, StorageFault> {
    let what = "rejoin record";
    let bytes = unframed(what, stored)?;
    match <[u8; 8]>::try_from(bytes).map(u64::from_be_bytes) {
        Ok(NOT_JOURNALED) => Ok(DiskCoveredSince::Unknown),
        Ok(index) => Ok(DiskCoveredSince::Entry(index)),
        Err(_) => Err(StorageFault::Corrupt { what: what.into(), detail: "not 8 bytes".into() }),
    }
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;
    use redlatch_store::SimDisk;

    use super::*;

    #[test]
    fn no_roster_covers_a_disk_whose_log_was_cut() {
        let disk = SimDisk::new();
        let engine = disk.open_cutting(&data_loss_record()).expect("opens");
        let intact = RejoinRecord::open(engine).expect("readable");
        assert!(!intact.was_log_cut() && intact.roster_covers_disk(None));
        let mut batch = WriteBatch::new();
        batch.put(Family::Log, "entry", "");
        block_on(intact.engine.write(batch, Durability::Buffered)).expect("written");
        assert!(disk.damage());
        assert!(disk.open().is_err_and(|fault| fault.is_damaged_log()));
        disk.open_cutting(&data_loss_record()).expect("opens");
        disk.power_loss(0);
        let cut = RejoinRecord::open(disk.open().expect("opens")).expect("readable");
        assert!(cut.was_log_cut() && !cut.roster_covers_disk(Some(1_000)));
        assert!(decode(&framed(LOG_CUT)).is_err(), "as in earlier builds");
    }

    #[test]
    fn the_roster_covers_the_new_disk_from_the_rejoin_on() {
        let disk = SimDisk::new();
        let open = || RejoinRecord::open(disk.open().expect("opens")).expect("readable");
        let first = open();
        assert!(first.roster_covers_disk(None) && first.roster_covers_disk(Some(3)));
        let mut batch = WriteBatch::new();
        first.begin(&mut batch);
        assert!(!first.roster_covers_disk(Some(1_000)), "no roster may cover the new disk before the rejoin");
        block_on(first.engine.write(batch, Durability::Synced)).expect("written");
        drop(first);
        disk.power_loss(0);
        let second = open();
        assert_eq!(second.since(), DiskCoveredSince::Unknown);
        assert!(!second.roster_covers_disk(Some(1_000)));
        block_on(second.record_entry(40)).expect("written");
        drop(second);
        disk.power_loss(0);
        let third = open();
        assert_eq!([None, Some(39), Some(40)].map(|index| third.roster_covers_disk(index)), [false, false, true]);
    }
}
