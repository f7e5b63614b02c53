//! A simulated disk that can fail on demand, and the engine on it. The simulated cluster uses it,
//! and so do tests that need a power loss.
//!
//! ```text
//!             write                      fsync (covers what was written when it began)
//!   batches ----------> pending ----------------------------------------> durable
//!                          \____________ readers see both ________________/
//!
//!   kill        the process ends, the operating system lives: pending stays
//!   power_loss  durable stays, and so do as many of the oldest pending batches as the caller says
//!   damage      power loss that tears what was not synced: only `open_cutting` opens the disk
//!   rollback    an earlier durable image, as a restored VM snapshot would give
//! ```
//!
//! The disk outlives the node. [`SimDisk`] is the disk, and [`SimEngine`] is one process that has
//! opened it.
//!
//! Failing reads and flipped bits in synced data are not simulated. The tests of the real engine
//! cover those faults by damaging files.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::future::Future;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use tokio::sync::oneshot;

use super::format::{self, FORMAT_KEY};
use super::{Durability, Engine, Family, FirstFault, FormatRecord, Op, Row, StorageFault, WriteBatch};

/// Returns how long the next fsync takes. In the simulator, the closure uses the node's own random
/// source. Outside the simulator the duration is ignored.
pub type SyncDelay = Box<dyn FnMut() -> Duration + Send>;

/// What a failed write leaves on the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailedWrite {
    /// Nothing reached the file.
    Absent,
    /// The bytes reached the file before the error was returned.
    Present,
}

/// The durable content of a disk. `SimDisk::rollback` sets a disk back to this content.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SimDiskImage(Families);

/// A simulated disk. Clones share it.
#[derive(Clone)]
pub struct SimDisk {
    disk: Arc<Mutex<SimDiskState>>,
}

/// The rows of all families, and the total size of their keys and values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Families {
    maps: [BTreeMap<Vec<u8>, Vec<u8>>; Family::ALL.len()],
    bytes: u64,
}

struct SimDiskState {
    /// What a reader sees: `durable` with all pending batches applied.
    visible: Families,
    durable: Families,
    /// Batches that are written and not durable yet, oldest first. There are `written - synced` of them.
    pending: VecDeque<WriteBatch>,
    /// Number of batches that were written.
    written: u64,
    /// Number of batches that are durable.
    synced: u64,
    /// Set when an fsync fails, to the number of batches that were durable then. All batches after those are lost.
    /// Later fsyncs report success, but do not make the lost batches durable.
    lost_after: Option<u64>,
    /// Whether a record in the unsynced end of the log is torn.
    damaged: bool,
    /// Identifies the process that has opened the disk. The number grows when that process ends, and calls with an
    /// earlier number fail.
    boot: u64,
    /// Has a strong reference while an engine has the disk open.
    open: Weak<()>,
    /// Most bytes of keys and values that fit on the disk. `None` means no limit.
    budget: Option<u64>,
    /// How many of the next fsyncs fail.
    sync_failures: u32,
    /// How many of the next writes fail.
    write_failures: u32,
    failed_write: FailedWrite,
    delay: SyncDelay,
    /// `Some` while a test blocks fsyncs. Each sender releases one waiting fsync.
    blocked_syncs: Option<Vec<oneshot::Sender<()>>>,
    syncs: u64,
}

impl Families {
    fn apply(&mut self, batch: &WriteBatch) {
        for op in batch.ops() {
            match op {
                Op::Put { family, key, value } => {
                    let old = self.maps[family.slot()].insert(key.clone(), value.clone());
                    self.bytes += (key.len() + value.len()) as u64;
                    self.subtract_bytes(key, old);
                }
                Op::Delete { family, key } => {
                    let old = self.maps[family.slot()].remove(key);
                    self.subtract_bytes(key, old);
                }
                Op::DeleteRange { family, from, to } => {
                    for key in self.keys(*family, from, to) {
                        let old = self.maps[family.slot()].remove(&key);
                        self.subtract_bytes(&key, old);
                    }
                }
            }
        }
    }

    fn subtract_bytes(&mut self, key: &[u8], old: Option<Vec<u8>>) {
        if let Some(value) = old {
            self.bytes -= (key.len() + value.len()) as u64;
        }
    }

    fn keys(&self, family: Family, from: &[u8], to: &[u8]) -> Vec<Vec<u8>> {
        self.rows(family, from, to).map(|(key, _)| key.clone()).collect()
    }

    fn rows(&self, family: Family, from: &[u8], to: &[u8]) -> impl Iterator<Item = (&Vec<u8>, &Vec<u8>)> {
        // `BTreeMap::range` panics on a reversed range.
        let to = to.max(from);
        self.maps[family.slot()].range(from.to_vec()..to.to_vec())
    }

    fn is_empty(&self) -> bool {
        self.maps.iter().all(BTreeMap::is_empty)
    }
}

impl Default for SimDisk {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for SimDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let disk = self.lock();
        f.debug_struct("SimDisk")
            .field("boot", &disk.boot)
            .field("written", &disk.written)
            .field("synced", &disk.synced)
            .finish_non_exhaustive()
    }
}

/// Controls of the disk, for tests.
impl SimDisk {
    /// An empty disk without limits or faults, on which fsyncs end at once.
    pub fn new() -> Self {
        Self {
            disk: Arc::new(Mutex::new(SimDiskState {
                visible: Families::default(),
                durable: Families::default(),
                pending: VecDeque::new(),
                written: 0,
                synced: 0,
                lost_after: None,
                damaged: false,
                boot: 0,
                open: Weak::new(),
                budget: None,
                sync_failures: 0,
                write_failures: 0,
                failed_write: FailedWrite::Absent,
                delay: Box::new(|| Duration::ZERO),
                blocked_syncs: None,
                syncs: 0,
            })),
        }
    }

    /// Opens the disk for one process. As with the real engine, only one process can have it open at a
    /// time, and the format record is checked. Unsynced batches that the previous process has left are
    /// made durable first, so a power loss cannot take back what the new process reads.
    ///
    /// # Errors
    /// `Locked` if another engine is open. `Corrupt` if the log is damaged. `NewerFormat`, `OlderFormat`
    /// or `Corrupt` if this release does not accept the format record.
    pub fn open(&self) -> Result<SimEngine, StorageFault> {
        self.open_with(None)
    }

    /// Like [`SimDisk::open`], but also opens a damaged log, by cutting off its damaged end. It then stores
    /// `loss_record` durably, so that the caller can tell later that the log was cut. On a disk
    /// without damage, it is not stored.
    ///
    /// # Errors
    /// As [`SimDisk::open`], except for a damaged log.
    pub fn open_cutting(&self, loss_record: &WriteBatch) -> Result<SimEngine, StorageFault> {
        self.open_with(Some(loss_record))
    }

    fn open_with(&self, loss_record: Option<&WriteBatch>) -> Result<SimEngine, StorageFault> {
        let mut disk = self.lock();
        if disk.open.strong_count() > 0 {
            return Err(StorageFault::Locked { path: "simulated disk".into() });
        }
        if disk.damaged && loss_record.is_none() {
            let detail = "a record does not fit its checksum";
            return Err(StorageFault::damaged_log(detail));
        }
        disk.end_process();
        let all_written = disk.written;
        disk.make_durable(all_written);
        if disk.visible.is_empty() {
            let mut format_batch = WriteBatch::new();
            format_batch.put(Family::Meta, FORMAT_KEY, FormatRecord::CURRENT.to_bytes());
            disk.visible.apply(&format_batch);
            disk.durable.apply(&format_batch);
        } else {
            let meta = &disk.visible.maps[Family::Meta.slot()];
            format::judge(meta.get(FORMAT_KEY).map(Vec::as_slice))?;
        }
        if disk.damaged
            && let Some(loss_record) = loss_record
        {
            disk.visible.apply(loss_record);
            disk.durable.apply(loss_record);
            disk.damaged = false;
        }
        let process = Arc::new(());
        disk.open = Arc::downgrade(&process);
        Ok(SimEngine {
            disk: self.clone(),
            boot: disk.boot,
            first_fault: Arc::new(FirstFault::new()),
            _process: process,
        })
    }

    /// Kills the process (SIGKILL), while the operating system keeps running. Unsynced batches
    /// stay, except those whose fsync has failed. Running fsyncs fail, and so do later calls of the old engine.
    pub fn kill(&self) {
        self.lock().end_process();
    }

    /// Cuts the power. The durable batches stay, and the oldest `keep` of the unsynced ones. The
    /// log then ends between two batches. A real power loss can also tear a record: see
    /// [`SimDisk::damage`]. Returns how many batches were lost.
    pub fn power_loss(&self, keep: usize) -> usize {
        let mut disk = self.lock();
        let keep = keep.min(disk.pending.len());
        let lost = disk.pending.len() - keep;
        let upto = disk.synced + keep as u64;
        disk.make_durable(upto);
        disk.drop_unsynced();
        disk.end_process();
        lost
    }

    /// Cuts the power and corrupts the unsynced data, as zeroed bytes or a flipped bit would. Returns
    /// whether the disk is damaged afterwards: without unsynced data there is nothing to corrupt.
    ///
    /// As with the real engine, only [`SimDisk::open_cutting`] opens a damaged disk, because the same
    /// damage could have hit acknowledged data.
    pub fn damage(&self) -> bool {
        let mut disk = self.lock();
        disk.damaged |= !disk.pending.is_empty();
        disk.drop_unsynced();
        disk.end_process();
        disk.damaged
    }

    /// How many batches a power loss could lose now.
    pub fn unsynced(&self) -> usize {
        self.lock().pending.len()
    }

    /// Successful fsyncs since the disk was created.
    pub fn syncs(&self) -> u64 {
        self.lock().syncs
    }

    /// The data that would survive a power loss.
    pub fn image(&self) -> SimDiskImage {
        SimDiskImage(self.lock().durable.clone())
    }

    /// A new disk with this one's durable content, like a copied data directory.
    pub fn copy(&self) -> SimDisk {
        let copy = SimDisk::new();
        copy.rollback(&self.image());
        copy
    }

    /// Sets the disk back to an earlier image and ends the process.
    pub fn rollback(&self, image: &SimDiskImage) {
        let mut disk = self.lock();
        disk.durable = image.0.clone();
        disk.damaged = false;
        disk.drop_unsynced();
        disk.end_process();
    }
}

/// Faults that tests can set.
impl SimDisk {
    /// Makes the next `count` fsyncs fail with EIO. Later fsyncs report success again, but the data
    /// of the failed ones is lost.
    pub fn fail_syncs(&self, count: u32) {
        self.lock().sync_failures = count;
    }

    /// Makes the next `count` writes fail. `left_on_disk` says whether their bytes reach the file anyway.
    pub fn fail_writes(&self, count: u32, left_on_disk: FailedWrite) {
        let mut disk = self.lock();
        disk.write_failures = count;
        disk.failed_write = left_on_disk;
    }

    /// Limits the disk to `bytes` of keys and values. `None` removes the limit.
    pub fn set_budget(&self, bytes: Option<u64>) {
        self.lock().budget = bytes;
    }

    /// Bytes of keys and values that a reader sees. Tests use it to choose a limit.
    pub fn used(&self) -> u64 {
        self.lock().visible.bytes
    }

    /// Sets how long fsyncs take from now on, in the simulated world.
    pub fn set_sync_delay(&self, delay: SyncDelay) {
        self.lock().delay = delay;
    }

    /// Blocks all fsyncs until [`SimDisk::release_syncs`], like a disk that hangs.
    pub fn block_syncs(&self) {
        self.lock().blocked_syncs.get_or_insert_default();
    }

    /// Lets blocked fsyncs continue, in the order in which they began.
    pub fn release_syncs(&self) {
        for release in self.lock().blocked_syncs.take().into_iter().flatten() {
            #[expect(clippy::let_underscore_must_use, reason = "the waiting write may have been dropped")]
            let _ = release.send(());
        }
    }
}

/// Calls of the process that has opened the disk. The argument `boot` identifies that process.
impl SimDisk {
    /// Appends a batch to the write-ahead log.
    pub(super) fn append_batch(&self, boot: u64, batch: WriteBatch) -> Result<(), StorageFault> {
        let mut disk = self.lock();
        disk.check_boot(boot, "writing")?;
        let failing = disk.write_failures > 0;
        if failing {
            disk.write_failures -= 1;
        }
        if !failing || disk.failed_write == FailedWrite::Present {
            disk.check_budget(&batch)?;
            disk.visible.apply(&batch);
            disk.pending.push_back(batch);
            disk.written += 1;
        }
        if failing { Err(io("writing", "simulated EIO")) } else { Ok(()) }
    }

    /// Runs one fsync of the write-ahead log. The fsync lasts as long as the disk's `SyncDelay` says.
    pub(super) async fn sync(&self, boot: u64) -> Result<(), StorageFault> {
        let RunningSync { upto, delay, release } = self.lock().begin_sync(boot)?;
        if let Some(release) = release {
            #[expect(
                clippy::let_underscore_must_use,
                reason = "dropping the sender also ends this wait; that happens when the process ends"
            )]
            let _ = release.await;
        }
        pause(delay).await;
        self.lock().end_sync(boot, upto)
    }

    fn read<T>(&self, boot: u64, read: impl FnOnce(&Families) -> T) -> Result<T, StorageFault> {
        let disk = self.lock();
        disk.check_boot(boot, "reading")?;
        Ok(read(&disk.visible))
    }

    fn lock(&self) -> MutexGuard<'_, SimDiskState> {
        // A test that panics should show its own message, not that of a poisoned lock.
        self.disk.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct RunningSync {
    /// Number of batches that the fsync covers.
    upto: u64,
    delay: Duration,
    /// `Some` if a test blocks fsyncs.
    release: Option<oneshot::Receiver<()>>,
}

impl SimDiskState {
    fn check_boot(&self, boot: u64, during: &'static str) -> Result<(), StorageFault> {
        if self.boot == boot { Ok(()) } else { Err(io(during, "the process that opened the disk is gone")) }
    }

    fn check_budget(&self, batch: &WriteBatch) -> Result<(), StorageFault> {
        let needed = self.visible.bytes + batch.byte_len() as u64;
        match self.budget {
            Some(budget) if needed > budget => {
                Err(StorageFault::Full { detail: format!("{needed} bytes of {budget}") })
            }
            _ => Ok(()),
        }
    }

    fn begin_sync(&mut self, boot: u64) -> Result<RunningSync, StorageFault> {
        self.check_boot(boot, "syncing")?;
        let release = self.blocked_syncs.as_mut().map(|blocked_syncs| {
            let (sender, release) = oneshot::channel();
            blocked_syncs.push(sender);
            release
        });
        Ok(RunningSync { upto: self.written, delay: (self.delay)(), release })
    }

    /// Ends an fsync that covers the first `upto` batches. Batches that a failed fsync has lost do not become durable.
    fn end_sync(&mut self, boot: u64, upto: u64) -> Result<(), StorageFault> {
        self.check_boot(boot, "syncing")?;
        if self.sync_failures > 0 {
            self.sync_failures -= 1;
            self.lost_after.get_or_insert(self.synced);
            return Err(io("syncing", "simulated EIO"));
        }
        self.make_durable(self.lost_after.map_or(upto, |lost| lost.min(upto)));
        self.syncs += 1;
        Ok(())
    }

    /// Makes the batches up to position `upto` durable. If two fsyncs end out of order, the fsync
    /// that began later has already done the work of both.
    fn make_durable(&mut self, upto: u64) {
        while self.synced < upto {
            let Some(batch) = self.pending.pop_front() else {
                break;
            };
            self.durable.apply(&batch);
            self.synced += 1;
        }
    }

    /// Drops everything that is not durable.
    fn drop_unsynced(&mut self) {
        self.visible = self.durable.clone();
        self.pending.clear();
        self.written = self.synced;
        self.lost_after = None;
    }

    /// Ends the process that has the disk open. If one of its fsyncs has failed, the unsynced batches are dropped.
    fn end_process(&mut self) {
        if self.lost_after.is_some() {
            self.drop_unsynced();
        }
        self.boot += 1;
        self.open = Weak::new();
        // Dropping the senders wakes the blocked fsyncs, which then fail because `boot` has changed.
        if let Some(blocked_syncs) = &mut self.blocked_syncs {
            blocked_syncs.clear();
        }
    }
}

fn io(during: &'static str, detail: &str) -> StorageFault {
    StorageFault::Io { during, detail: detail.into() }
}

#[cfg(madsim)]
async fn pause(delay: Duration) {
    if !delay.is_zero() {
        madsim::time::sleep(delay).await;
    }
}

#[cfg(not(madsim))]
async fn pause(_: Duration) {}

/// One process that has opened a [`SimDisk`].
#[derive(Clone)]
pub struct SimEngine {
    disk: SimDisk,
    boot: u64,
    first_fault: Arc<FirstFault>,
    /// The disk is locked while a clone of this exists.
    _process: Arc<()>,
}

impl fmt::Debug for SimEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimEngine").field("boot", &self.boot).finish_non_exhaustive()
    }
}

impl SimEngine {
    /// The disk under this engine.
    pub fn disk(&self) -> &SimDisk {
        &self.disk
    }

    #[cfg(test)]
    pub(super) fn boot(&self) -> u64 {
        self.boot
    }

    fn read<T>(&self, read: impl FnOnce(&Families) -> T) -> Result<T, StorageFault> {
        self.first_fault.check()?;
        self.disk.read(self.boot, read).map_err(|fault| self.first_fault.record(fault))
    }
}

impl Engine for SimEngine {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, StorageFault> {
        self.read(|families| families.maps[family.slot()].get(key).cloned())
    }

    fn scan(&self, family: Family, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StorageFault> {
        self.read(|families| {
            let rows = families.rows(family, from, to).take(limit);
            rows.map(|(key, value)| (key.clone(), value.clone())).collect()
        })
    }

    fn last(&self, family: Family) -> Result<Option<Row>, StorageFault> {
        self.read(|families| {
            let last = families.maps[family.slot()].last_key_value();
            last.map(|(key, value)| (key.clone(), value.clone()))
        })
    }

    fn write(
        &self,
        batch: WriteBatch,
        durability: Durability,
    ) -> impl Future<Output = Result<(), StorageFault>> + Send + 'static {
        // The batch is appended before the future is polled, so writes keep the order of their calls.
        let appended = self
            .first_fault
            .check()
            .and_then(|()| self.disk.append_batch(self.boot, batch).map_err(|fault| self.first_fault.record(fault)));
        let this = self.clone();
        async move {
            appended?;
            if durability == Durability::Synced {
                this.disk.sync(this.boot).await.map_err(|fault| this.first_fault.record(fault))?;
            }
            // Another write may have failed meanwhile. Nothing is acknowledged after a fault.
            this.first_fault.check()
        }
    }

    fn record_fault(&self, fault: StorageFault) -> StorageFault {
        self.first_fault.record(fault)
    }

    fn failed(&self) -> impl Future<Output = StorageFault> + Send + 'static {
        self.first_fault.wait()
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use futures::executor::block_on;

    use super::*;

    fn write(engine: &SimEngine, key: &str, durability: Durability) -> impl Future<Output = Result<(), StorageFault>> {
        let mut batch = WriteBatch::new();
        batch.put(Family::Log, key, "");
        engine.write(batch, durability)
    }

    #[test]
    fn an_fsync_covers_only_earlier_writes() {
        let disk = SimDisk::new();
        let engine = disk.open().expect("the disk must open");
        disk.block_syncs();
        let mut first = Box::pin(write(&engine, "a", Durability::Synced));
        assert_eq!((&mut first).now_or_never(), None);
        block_on(write(&engine, "b", Durability::Buffered)).expect("buffered");
        disk.release_syncs();
        block_on(first).expect("synced");
        assert_eq!(disk.power_loss(0), 1, "the fsync must not cover b, which was written later");
        let engine = disk.open().expect("the disk must open");
        assert!(engine.get(Family::Log, b"a").expect("readable").is_some());
        assert_eq!(engine.get(Family::Log, b"b"), Ok(None));
    }

    #[test]
    fn simulates_an_fsync_that_reports_success_after_a_failed_one() {
        let disk = SimDisk::new();
        let engine = disk.open().expect("the disk must open");
        disk.fail_syncs(1);
        block_on(write(&engine, "a", Durability::Synced)).expect_err("EIO");
        block_on(disk.sync(engine.boot())).expect("the second fsync must report success");
        assert_eq!(disk.unsynced(), 1);
    }

    #[test]
    fn a_failed_write_may_exist_after_a_crash() {
        for (left, found) in [(FailedWrite::Absent, None), (FailedWrite::Present, Some(vec![]))] {
            let disk = SimDisk::new();
            let engine = disk.open().expect("the disk must open");
            disk.fail_writes(1, left);
            block_on(write(&engine, "a", Durability::Buffered)).expect_err("EIO");
            disk.kill();
            let engine = disk.open().expect("the disk must open");
            assert_eq!(engine.get(Family::Log, b"a"), Ok(found));
        }
    }

    #[test]
    fn a_rolled_back_disk_has_its_earlier_data() {
        let disk = SimDisk::new();
        let engine = disk.open().expect("the disk must open");
        block_on(write(&engine, "a", Durability::Synced)).expect("synced");
        let then = disk.image();
        block_on(write(&engine, "b", Durability::Synced)).expect("synced");
        disk.rollback(&then);
        block_on(write(&engine, "c", Durability::Synced)).expect_err("the old process must not write any more");
        assert_eq!(disk.image(), then);
        let engine = disk.open().expect("the disk must open");
        assert_eq!(engine.get(Family::Log, b"b"), Ok(None));
    }

    #[cfg(madsim)]
    #[test]
    fn a_slow_disk_takes_its_time_in_the_simulated_world() {
        madsim::runtime::Runtime::new().block_on(async {
            let disk = SimDisk::new();
            disk.set_sync_delay(Box::new(|| Duration::from_millis(40)));
            let engine = disk.open().expect("the disk must open");
            let start = madsim::time::Instant::now();
            write(&engine, "a", Durability::Buffered).await.expect("buffered");
            assert!(start.elapsed() < Duration::from_millis(10));
            write(&engine, "a", Durability::Synced).await.expect("synced");
            assert!(start.elapsed() >= Duration::from_millis(40));
        });
    }
}
