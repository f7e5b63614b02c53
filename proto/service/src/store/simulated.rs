//! A simulated store in memory, on a disk that can crash, fail a sync, or go back in time.
//!
//! The disk belongs to the simulation and survives the process that uses it. A commit first changes the tables in the
//! process's memory, and then syncs them to the disk. A crash keeps only what was synced. An interrupted commit is
//! there as a whole or not at all. Only the tests of the real store simulate half-written pages.
//! [`redlatch_base::world::blocking`] simulates the time of a commit.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use redlatch_base::key_value::{Pair, Reader, Store, StoreError, Table, Writer};

/// Most synced images that are kept for [`SimDisk::rollback`].
const HISTORY_MAX: usize = 256;

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

/// The content of all tables. Images share a table until one of them changes it.
#[derive(Clone, Default, PartialEq, Eq)]
struct DiskImage(BTreeMap<Table, Arc<Rows>>);

/// What a failed sync has done to the disk. The process cannot know it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncFailure {
    /// Nothing was written.
    Lost,
    /// Everything was written before the error.
    Written,
}

/// A simulated disk. Clones are the same disk.
#[derive(Clone, Default)]
pub struct SimDisk(Arc<Mutex<DiskState>>);

#[derive(Default)]
struct DiskState {
    /// Every synced image, oldest first. The first is the empty disk, the last is the present state.
    synced: Vec<DiskImage>,
    /// Counts power losses. A store that was opened before the last one is dead.
    boots: u64,
    opened: bool,
    next_sync: Option<SyncFailure>,
    /// Whether the disk rejects every commit that needs more room.
    is_full: bool,
    #[cfg(test)]
    defect: Option<Defect>,
}

/// Defects that the test suite must notice.
#[cfg(test)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Defect {
    /// Acknowledges a commit before the sync.
    AcknowledgesEarly,
    /// Keeps the writes of a failed transaction.
    KeepsAborted,
    /// Continues after a failed sync.
    RetriesSync,
    /// Syncs each table separately.
    HalvesCommits,
    /// Reports success on a full disk.
    SwallowsFull,
    /// Shows later writes to an open view.
    MovesViews,
}

impl SimDisk {
    /// An empty disk.
    pub fn new() -> SimDisk {
        SimDisk::default()
    }

    #[cfg(test)]
    pub(super) fn with(defect: Defect) -> SimDisk {
        let disk = SimDisk::new();
        disk.lock().defect = Some(defect);
        disk
    }

    /// Opens the store on this disk.
    ///
    /// # Errors
    /// [`StoreError::Locked`] while another store on it is open.
    pub fn open(&self) -> Result<SimStore, StoreError> {
        let mut state = self.lock();
        if state.opened {
            return Err(StoreError::Locked { path: "simulated disk".into(), pid: None });
        }
        state.opened = true;
        let volatile = VolatileState { image: state.durable(), failed: false };
        let store = OpenSimStore { disk: self.clone(), boot: state.boots, volatile: Mutex::new(volatile) };
        Ok(SimStore(Arc::new(store)))
    }

    /// Simulates power loss: only durable data is left, and open stores are dead.
    pub fn crash(&self) {
        let mut state = self.lock();
        state.boots += 1;
        state.opened = false;
        state.next_sync = None;
    }

    /// Makes the next sync fail, once.
    pub fn fail_next_sync(&self, how: SyncFailure) {
        self.lock().next_sync = Some(how);
    }

    /// Cancels [`SimDisk::fail_next_sync`], if no sync has failed since.
    pub fn cancel_sync_failure(&self) {
        self.lock().next_sync = None;
    }

    /// Sets whether the disk is full.
    pub fn set_full(&self, is_full: bool) {
        self.lock().is_full = is_full;
    }

    /// The number of synced commits.
    pub fn syncs(&self) -> usize {
        self.lock().synced.len().saturating_sub(1)
    }

    /// Simulates power loss, after which the disk is as it was `commits` syncs ago, or as far back as its history goes.
    pub fn rollback(&self, commits: usize) {
        self.crash();
        let mut state = self.lock();
        let kept = state.synced.len().saturating_sub(commits).max(1);
        state.synced.truncate(kept);
    }

    fn lock(&self) -> MutexGuard<'_, DiskState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl DiskState {
    fn durable(&mut self) -> DiskImage {
        if self.synced.is_empty() {
            self.synced.push(DiskImage::default());
        }
        self.synced.last().cloned().unwrap_or_default()
    }

    fn sync(&mut self, image: &DiskImage) -> Result<(), StoreError> {
        #[cfg(test)]
        if self.defect == Some(Defect::AcknowledgesEarly) {
            return Ok(());
        }
        if self.is_full && image.bytes() > self.durable().bytes() {
            #[cfg(test)]
            if self.defect == Some(Defect::SwallowsFull) {
                return Ok(());
            }
            return Err(StoreError::Failed("no space left on device".into()));
        }
        let failure = self.next_sync.take();
        #[cfg(test)]
        if failure.is_some() && self.defect == Some(Defect::HalvesCommits) {
            let half = self.durable().with_half_of(image);
            self.synced.push(half);
        }
        if failure != Some(SyncFailure::Lost) {
            self.synced.push(image.clone());
            if self.synced.len() > HISTORY_MAX {
                self.synced.remove(0);
            }
        }
        match failure {
            None => Ok(()),
            Some(_) => Err(StoreError::Failed("fsync: input/output error".into())),
        }
    }
}

/// A store on a simulated disk.
#[derive(Clone)]
pub struct SimStore(Arc<OpenSimStore>);

/// One use of a disk, from `SimDisk::open` until the store is dropped or the disk crashes.
struct OpenSimStore {
    disk: SimDisk,
    /// The disk's `boots` when the store was opened.
    boot: u64,
    volatile: Mutex<VolatileState>,
}

struct VolatileState {
    image: DiskImage,
    failed: bool,
}

impl Drop for OpenSimStore {
    fn drop(&mut self) {
        let mut state = self.disk.lock();
        // Release the disk only if it has not crashed meanwhile. After a crash, another store may have opened it.
        if state.boots == self.boot {
            state.opened = false;
        }
    }
}

impl OpenSimStore {
    fn lock(&self) -> MutexGuard<'_, VolatileState> {
        self.volatile.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn check(&self, volatile: &VolatileState) -> Result<(), StoreError> {
        if self.disk.lock().boots != self.boot {
            return Err(StoreError::Failed("the process was killed".into()));
        }
        if volatile.failed {
            return Err(StoreError::Failed("it has failed before; restart the process".into()));
        }
        Ok(())
    }
}

impl Store for SimStore {
    fn read<R, E: From<StoreError>>(&self, work: impl FnOnce(&dyn Reader) -> Result<R, E>) -> Result<R, E> {
        let volatile = self.0.lock();
        self.0.check(&volatile)?;
        let view = volatile.image.clone();
        // Readers do not block writers, and may themselves write meanwhile.
        drop(volatile);
        #[cfg(test)]
        if self.0.disk.lock().defect == Some(Defect::MovesViews) {
            return work(&UnstableView(self.clone()));
        }
        work(&view)
    }

    fn write<R, E: From<StoreError>>(&self, work: impl FnOnce(&mut dyn Writer) -> Result<R, E>) -> Result<R, E> {
        let mut volatile = self.0.lock();
        self.0.check(&volatile)?;
        let mut edit = volatile.image.clone();
        let result = work(&mut edit);
        #[cfg(test)]
        if result.is_err() && self.0.disk.lock().defect == Some(Defect::KeepsAborted) {
            volatile.image = edit.clone();
        }
        let value = result?;
        volatile.image = edit;
        let synced = self.0.disk.lock().sync(&volatile.image);
        volatile.failed = synced.is_err();
        #[cfg(test)]
        if self.0.disk.lock().defect == Some(Defect::RetriesSync) {
            volatile.failed = false;
        }
        synced?;
        Ok(value)
    }
}

impl DiskImage {
    /// Bytes of keys and values.
    fn bytes(&self) -> usize {
        let rows = self.0.values().flat_map(|rows| rows.iter());
        rows.map(|(key, value)| key.len() + value.len()).sum()
    }

    /// Returns this image with the first changed table of `other`, if several tables differ.
    #[cfg(test)]
    fn with_half_of(mut self, other: &DiskImage) -> DiskImage {
        let changed: Vec<_> = other.0.iter().filter(|&(table, rows)| self.0.get(table) != Some(rows)).collect();
        if let [(table, rows), _, ..] = changed[..] {
            self.0.insert(*table, Arc::clone(rows));
        }
        self
    }
}

/// A view that shows later writes: a defect.
#[cfg(test)]
struct UnstableView(SimStore);

#[cfg(test)]
impl Reader for UnstableView {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.0.0.lock().image.get(table, key)
    }

    fn range(&self, table: Table, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<Pair>, StoreError> {
        self.0.0.lock().image.range(table, from, to, limit)
    }
}

impl Reader for DiskImage {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self.0.get(&table).and_then(|rows| rows.get(key)).cloned())
    }

    fn range(&self, table: Table, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<Pair>, StoreError> {
        let Some(rows) = self.0.get(&table) else {
            return Ok(Vec::new());
        };
        if to.is_some_and(|to| to <= from) {
            return Ok(Vec::new());
        }
        let end = to.map_or(Bound::Unbounded, Bound::Excluded);
        let found = rows.range::<[u8], _>((Bound::Included(from), end));
        Ok(found.take(limit).map(|(key, value)| (key.clone(), value.clone())).collect())
    }
}

impl Writer for DiskImage {
    fn put(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        Arc::make_mut(self.0.entry(table).or_default()).insert(key.to_vec(), value.to_vec());
        Ok(())
    }

    fn delete(&mut self, table: Table, key: &[u8]) -> Result<(), StoreError> {
        if let Some(rows) = self.0.get_mut(&table) {
            Arc::make_mut(rows).remove(key);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VOTES: Table = Table("votes");

    #[test]
    fn a_failed_sync_may_or_may_not_have_written() {
        for (how, found) in [(SyncFailure::Lost, None), (SyncFailure::Written, Some(b"yes".to_vec()))] {
            let disk = SimDisk::new();
            let store = disk.open().expect("it must open");
            disk.fail_next_sync(how);
            assert!(matches!(store.put(VOTES, b"k", b"yes"), Err(StoreError::Failed(_))));
            disk.crash();
            assert_eq!(
                disk.open().expect("it must open").get(VOTES, b"k").expect("the read must succeed"),
                found,
                "{how:?}"
            );
        }
    }

    #[test]
    fn a_cancelled_sync_failure_does_not_happen() {
        let disk = SimDisk::new();
        disk.fail_next_sync(SyncFailure::Lost);
        disk.cancel_sync_failure();
        let store = disk.open().expect("it must open");
        store.put(VOTES, b"k", b"yes").expect("the write must succeed");
    }

    #[test]
    fn a_rollback_brings_an_earlier_synced_image_back() {
        let disk = SimDisk::new();
        let store = disk.open().expect("it must open");
        for value in [b"1", b"2", b"3"] {
            store.put(VOTES, b"k", value).expect("the write must succeed");
        }
        assert_eq!(disk.syncs(), 3);
        disk.rollback(2);
        assert!(store.get(VOTES, b"k").is_err(), "a store from before the power loss must fail");
        assert_eq!(
            disk.open().expect("it must open").get(VOTES, b"k").expect("the read must succeed"),
            Some(b"1".to_vec())
        );
        disk.rollback(100);
        assert_eq!(disk.open().expect("it must open").get(VOTES, b"k").expect("the read must succeed"), None);
    }

    #[test]
    fn one_store_at_a_time() {
        let disk = SimDisk::new();
        let store = disk.open().expect("it must open");
        assert!(matches!(disk.open(), Err(StoreError::Locked { .. })));
        let other = store.clone();
        drop(store);
        assert!(matches!(disk.open(), Err(StoreError::Locked { .. })), "a clone keeps the disk open");
        drop(other);
        let before_crash = disk.open().expect("no store is open");
        disk.crash();
        let after_crash = disk.open().expect("a crash closes all stores");
        drop(before_crash);
        assert!(
            matches!(disk.open(), Err(StoreError::Locked { .. })),
            "dropping a store from before the crash must not close the new one"
        );
        drop(after_crash);
    }
}
