//! The engine of a real node: RocksDB with one column family per [`Family`] and one write-ahead log (WAL).
//!
//! ```text
//!   write() ------------ WAL (page cache), memtables ------------> readers see the batch
//!      └─ Synced: thread "redlatch-disk": one fsync for all that wait --> the future resolves
//!   get(), scan(), last() ------------------ memtables, block cache, files ------------> caller
//!
//!   <dir>/lock      held as long as the store is open
//!   <dir>/ballast   reserved space, so that a node can stop cleanly on a full volume
//!   <dir>/stopped   why the last process stopped, if the disk was the reason
//!   <dir>/db/       RocksDB
//!   <dir>/db/cut    exists from before a damaged WAL is cut off until the loss is recorded durably
//! ```
//!
//! The caller writes to the page cache, which takes microseconds. Only the disk thread waits for the disk. Writes go on
//! during an fsync, and those that arrive meanwhile share the next fsync. This engine does not compress, and does not
//! let RocksDB resume after a background error.

use std::fmt;
use std::fs::{self, File, TryLockError};
use std::future::Future;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::Duration;

use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, Cache, ColumnFamily, ColumnFamilyDescriptor, CompactOptions, DB,
    DBCompressionType, DBRecoveryMode, Direction, ErrorKind, IteratorMode, LogLevel, Options, ReadOptions,
    WriteOptions, properties,
};
use tokio::sync::oneshot;

use super::format::{self, FORMAT_KEY};
use super::{Durability, Engine, Family, FirstFault, FormatRecord, Op, Row, StorageFault, VolumeUsage, WriteBatch};

/// The folder with RocksDB's files, in the data folder.
pub const DB_FOLDER: &str = "db";

/// While this file exists in [`DB_FOLDER`], the WAL counts as damaged. It is there so that it moves with that folder.
const CUT_FILE: &str = "cut";

/// The normal recovery mode. It drops half a record at the end of the WAL, and refuses any other damage. A process that
/// is killed during a write leaves such a record, which was never acknowledged. With the stricter mode
/// `AbsoluteConsistency`, the store would not open after a kill.
const REFUSE_DAMAGE: DBRecoveryMode = DBRecoveryMode::TolerateCorruptedTailRecords;

/// This recovery mode silently drops a damaged record and all later ones, acknowledged or not.
const CUT_AT_DAMAGE: DBRecoveryMode = DBRecoveryMode::PointInTime;

/// Default size of the ballast file.
pub const BALLAST_BYTES: u64 = 64 << 20;

/// How often an idle store checks for background errors.
const BACKGROUND_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Most bytes in the write-ahead log. Every open replays the WAL, so this limits how long an open takes.
const WAL_BYTES_MAX: u64 = 128 << 20;

/// Most bytes in the memtables of all families together. RocksDB then flushes the oldest memtable.
const MEMTABLE_BYTES_MAX: usize = 32 << 20;

/// Most bytes of blocks in memory, indexes and filters included. The page cache of the system holds
/// more of the files.
const BLOCK_CACHE_BYTES: usize = 8 << 20;

/// Flushed files that `Nodes` and `Index` collect before a compaction.
const FILES_BEFORE_COMPACTION: i32 = 12;

/// Options for opening a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RocksOptions {
    /// Size of the ballast file in bytes.
    pub ballast_bytes: u64,
}

impl Default for RocksOptions {
    fn default() -> Self {
        Self { ballast_bytes: BALLAST_BYTES }
    }
}

/// RocksDB in one directory. Clones share the open store.
#[derive(Clone)]
pub struct RocksEngine {
    open: Arc<OpenStore>,
}

/// Keeps every process from opening the store of a data folder. The lock ends when this is dropped.
#[derive(Debug)]
pub struct StoreLock {
    _lock: File,
}

impl StoreLock {
    /// Locks the store in `dir`. Creates the folder if it is missing.
    ///
    /// # Errors
    /// `Locked` if a process has opened the store, or `Io`.
    pub fn new(dir: &Path) -> Result<StoreLock, StorageFault> {
        Ok(StoreLock { _lock: lock(dir)? })
    }
}

struct OpenStore {
    store: Arc<RocksStore>,
    /// The queue of callers that wait for the next fsync. `None` in a read-only store, and while the store closes.
    waiting: Option<Sender<SyncReply>>,
    syncer: Option<JoinHandle<()>>,
    /// Released last, after RocksDB has closed.
    _lock: Option<File>,
}

struct RocksStore {
    db: DB,
    first_fault: FirstFault,
    dir: PathBuf,
    /// Whether nothing in `dir` may change, not even because of a fault.
    is_read_only: bool,
    /// Whether the WAL was damaged at the open. The store shows the batches before the damage.
    had_damaged_log: bool,
}

type SyncReply = oneshot::Sender<Result<(), StorageFault>>;

impl fmt::Debug for RocksEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RocksEngine").field("dir", &self.open.store.dir).finish_non_exhaustive()
    }
}

impl RocksEngine {
    /// Opens the store in `dir`, or creates one. Blocks while RocksDB replays its WAL.
    ///
    /// # Errors
    /// `Locked` if another process has opened it. `Full` if the ballast does not fit. `Corrupt` if
    /// the WAL or a file is damaged. Also `Io` and the faults of the format record.
    pub fn open(dir: &Path, options: RocksOptions) -> Result<Self, StorageFault> {
        Self::open_with(dir, options, None)
    }

    /// Like [`RocksEngine::open`], but drops a damaged record of the WAL and all later ones, and then stores
    /// `loss_record` durably. Acknowledged batches may be lost then. A store without damage gets no such record.
    ///
    /// # Errors
    /// As [`RocksEngine::open`], except for [`StorageFault::damaged_log`].
    pub fn open_cutting(dir: &Path, options: RocksOptions, loss_record: &WriteBatch) -> Result<Self, StorageFault> {
        Self::open_with(dir, options, Some(loss_record))
    }

    fn open_with(dir: &Path, options: RocksOptions, loss_record: Option<&WriteBatch>) -> Result<Self, StorageFault> {
        let lock = lock(dir)?;
        // From here on, `loss_record` is set only if the WAL was cut.
        let (db, loss_record) = match open_undamaged(dir) {
            Err(fault) if fault.is_damaged_log() && loss_record.is_some() => (cut_log(dir)?, loss_record),
            opened => (opened?, None),
        };
        let store = Arc::new(RocksStore {
            db,
            first_fault: FirstFault::new(),
            dir: dir.to_owned(),
            is_read_only: false,
            had_damaged_log: loss_record.is_some(),
        });
        ensure_ballast(dir, options.ballast_bytes)?;
        store.ensure_format()?;
        if let Some(loss_record) = loss_record {
            store.finish_cut(loss_record)?;
        }
        report_last_stop(dir);
        let (waiting, queue) = mpsc::channel();
        let syncer = {
            let store = Arc::clone(&store);
            std::thread::Builder::new()
                .name("redlatch-disk".into())
                .spawn(move || store.run_disk_thread(&queue))
                .map_err(|error| io_fault("starting the disk thread", &error))?
        };
        Ok(Self {
            open: Arc::new(OpenStore { store, waiting: Some(waiting), syncer: Some(syncer), _lock: Some(lock) }),
        })
    }

    /// Opens the store of a stopped node for reading. Changes nothing in `dir`, and refuses every
    /// write. Reads a damaged WAL up to the damage: see [`RocksEngine::had_damaged_log`].
    ///
    /// # Errors
    /// `Locked` if a process has opened the store. `Io` if there is no store in `dir`. Also `Corrupt`
    /// and the faults of the format record.
    pub fn open_read_only(dir: &Path) -> Result<Self, StorageFault> {
        let lock = match File::open(dir.join("lock")) {
            Ok(lock) => Some(lock_file(lock, dir)?),
            // A store that was moved aside has no lock file, and no process can have opened it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(io_fault("opening the data directory", &error)),
        };
        let store = match RocksStore::open_for_reading(dir, REFUSE_DAMAGE) {
            Err(StorageFault::Corrupt { .. }) => RocksStore::open_for_reading(dir, CUT_AT_DAMAGE)?,
            opened => opened?,
        };
        Ok(Self { open: Arc::new(OpenStore { store: Arc::new(store), waiting: None, syncer: None, _lock: lock }) })
    }

    /// Whether the WAL was damaged at the open. The store may then lack acknowledged batches.
    pub fn had_damaged_log(&self) -> bool {
        self.open.store.had_damaged_log
    }
}

impl Drop for OpenStore {
    fn drop(&mut self) {
        // The thread ends when the channel closes. It finishes its current fsync first.
        self.waiting = None;
        if let Some(syncer) = self.syncer.take() {
            #[expect(clippy::let_underscore_must_use, reason = "a panic was printed already")]
            let _ = syncer.join();
        }
    }
}

impl Engine for RocksEngine {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, StorageFault> {
        self.open.store.unless_failed(|store| {
            let found = store.db.get_pinned_cf(store.handle(family)?, key);
            Ok(found.map_err(|error| rocks_fault("reading", &error))?.map(|value| value.to_vec()))
        })
    }

    fn scan(&self, family: Family, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StorageFault> {
        if from >= to {
            return self.open.store.first_fault.check().map(|()| Vec::new());
        }
        self.open.store.unless_failed(|store| {
            let mut options = ReadOptions::default();
            options.set_iterate_upper_bound(to);
            let start = IteratorMode::From(from, Direction::Forward);
            rows(store.db.iterator_cf_opt(store.handle(family)?, options, start).take(limit))
        })
    }

    fn last(&self, family: Family) -> Result<Option<Row>, StorageFault> {
        self.open.store.unless_failed(|store| {
            let from_end = store.db.iterator_cf(store.handle(family)?, IteratorMode::End);
            Ok(rows(from_end.take(1))?.pop())
        })
    }

    fn write(
        &self,
        batch: WriteBatch,
        durability: Durability,
    ) -> impl Future<Output = Result<(), StorageFault>> + Send + 'static {
        let written = self.open.store.write(&batch);
        let synced = (written.is_ok() && durability == Durability::Synced).then(|| {
            let (reply, answer) = oneshot::channel();
            if let Some(waiting) = &self.open.waiting {
                #[expect(clippy::let_underscore_must_use, reason = "waiting for `answer` fails too")]
                let _ = waiting.send(reply);
            }
            // The future holds the store open until the fsync has ended.
            (answer, Arc::clone(&self.open))
        });
        async move {
            written?;
            let Some((answer, open)) = synced else {
                return Ok(());
            };
            answer.await.unwrap_or_else(|_| {
                Err(open.store.fail(StorageFault::Io { during: "syncing", detail: "the disk thread has ended".into() }))
            })
        }
    }

    fn reclaim(&self, family: Family, from: &[u8], to: &[u8]) -> Result<(), StorageFault> {
        self.open.store.unless_failed(|store| {
            let mut options = CompactOptions::default();
            // Other families must be able to compact meanwhile, or their writes would have to wait.
            options.set_exclusive_manual_compaction(false);
            let family = store.handle(family)?;
            store.db.compact_range_cf_opt(family, Some(from), Some(to), &options);
            store.check_background()
        })
    }

    fn usage(&self) -> Result<Option<VolumeUsage>, StorageFault> {
        let dir = &self.open.store.dir;
        let checked = |bytes: io::Result<u64>| bytes.map_err(|error| io_fault("asking for free space", &error));
        Ok(Some(VolumeUsage {
            used: checked(bytes_in(dir))? + checked(bytes_in(&dir.join(DB_FOLDER)))?,
            free: checked(free_bytes(dir))?,
        }))
    }

    fn record_fault(&self, fault: StorageFault) -> StorageFault {
        self.open.store.fail(fault)
    }

    fn failed(&self) -> impl Future<Output = StorageFault> + Send + 'static {
        self.open.store.first_fault.wait()
    }
}

impl RocksStore {
    /// Opens RocksDB without a change of its files, and checks the format.
    fn open_for_reading(dir: &Path, recovery: DBRecoveryMode) -> Result<RocksStore, StorageFault> {
        let mut options = db_options(recovery);
        options.create_if_missing(false);
        options.create_missing_column_families(false);
        let path = dir.join(DB_FOLDER);
        let found = DB::list_cf(&options, &path);
        let opened = found.and_then(|found| DB::open_cf_descriptors_read_only(&options, &path, families(found), false));
        let store = RocksStore {
            db: opened.map_err(|error| rocks_fault("opening", &error))?,
            first_fault: FirstFault::new(),
            dir: dir.to_owned(),
            is_read_only: true,
            had_damaged_log: recovery == CUT_AT_DAMAGE || is_being_cut(dir)?,
        };
        store.check_format()?;
        Ok(store)
    }

    /// Syncs `loss_record`, and only then removes [`CUT_FILE`].
    fn finish_cut(&self, loss_record: &WriteBatch) -> Result<(), StorageFault> {
        self.write(loss_record)?;
        self.sync()?;
        let folder = self.dir.join(DB_FOLDER);
        fs::remove_file(folder.join(CUT_FILE))
            .and_then(|()| File::open(&folder)?.sync_all())
            .map_err(|error| io_fault("cutting the damaged log", &error))
    }

    /// Answers the waiting callers, with one fsync for all of them. While idle, it checks for background errors.
    fn run_disk_thread(&self, queue: &Receiver<SyncReply>) {
        loop {
            match queue.recv_timeout(BACKGROUND_CHECK_INTERVAL) {
                Ok(first) => {
                    // Each caller has written its batch before it began to wait, so one fsync covers them all.
                    let waiting: Vec<SyncReply> = std::iter::once(first).chain(queue.try_iter()).collect();
                    let result = self.sync();
                    for reply in waiting {
                        #[expect(clippy::let_underscore_must_use, reason = "the caller may have dropped its future")]
                        let _ = reply.send(result.clone());
                    }
                }
                Err(RecvTimeoutError::Timeout) => {
                    #[expect(clippy::let_underscore_must_use, reason = "the fuse keeps the fault for the next call")]
                    let _ = self.unless_failed(RocksStore::check_background);
                }
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    /// Writes a batch to the write-ahead log and the memtables, without an fsync.
    fn write(&self, batch: &WriteBatch) -> Result<(), StorageFault> {
        self.unless_failed(|store| {
            let mut converted = rocksdb::WriteBatch::default();
            store.add(batch, &mut converted)?;
            let written = store.db.write_opt(converted, &WriteOptions::default());
            written.map_err(|error| rocks_fault("writing", &error))
        })
    }

    /// Makes everything durable that is written so far. Writes go on meanwhile.
    fn sync(&self) -> Result<(), StorageFault> {
        self.unless_failed(|store| {
            let synced = store.db.flush_wal(true);
            synced.map_err(|error| rocks_fault("syncing", &error))?;
            store.check_background()
        })
    }

    fn add(&self, batch: &WriteBatch, to: &mut rocksdb::WriteBatch) -> Result<(), StorageFault> {
        for op in batch.ops() {
            match op {
                Op::Put { family, key, value } => to.put_cf(self.handle(*family)?, key, value),
                Op::Delete { family, key } => to.delete_cf(self.handle(*family)?, key),
                Op::DeleteRange { family, from, to: end } => {
                    to.delete_range_cf(self.handle(*family)?, from, end);
                }
            }
        }
        Ok(())
    }

    /// Checks for a failed flush or compaction, which no call reports. RocksDB would retry and
    /// clear its error, but the error count stays.
    fn check_background(&self) -> Result<(), StorageFault> {
        let errors = self
            .db
            .property_int_value(properties::BACKGROUND_ERRORS)
            .map_err(|error| rocks_fault("asking for background errors", &error))?;
        match errors {
            None | Some(0) => Ok(()),
            Some(count) => Err(StorageFault::Io {
                during: "writing in the background",
                detail: format!("RocksDB counts {count} background errors, see db/LOG"),
            }),
        }
    }

    /// Runs one call unless the store has failed. A failing call stops the store.
    fn unless_failed<T>(&self, call: impl FnOnce(&RocksStore) -> Result<T, StorageFault>) -> Result<T, StorageFault> {
        self.first_fault.check()?;
        call(self).map_err(|fault| self.fail(fault))
    }

    /// Handles the first fault: frees the ballast if the disk is full, writes the reason for the
    /// operator, and stops the store.
    fn fail(&self, fault: StorageFault) -> StorageFault {
        if self.first_fault.check().is_ok() && !self.is_read_only {
            if matches!(fault.first(), StorageFault::Full { .. }) {
                // If the removal fails, the only harm is that the file `stopped` may not fit.
                #[expect(clippy::let_underscore_must_use, reason = "at worst `stopped` does not fit")]
                let _ = fs::remove_file(self.dir.join("ballast"));
            }
            #[expect(clippy::let_underscore_must_use, reason = "the log has the fault too")]
            let _ = fs::write(self.dir.join("stopped"), format!("{}\n", fault.first()));
        }
        self.first_fault.record(fault)
    }

    /// Checks the format record of a store that is not new.
    fn check_format(&self) -> Result<(), StorageFault> {
        let stored = self.db.get_cf(self.handle(Family::Meta)?, FORMAT_KEY);
        let stored = stored.map_err(|error| rocks_fault("reading the format", &error))?;
        format::judge(stored.as_deref()).map(|_| ())
    }

    /// Writes the format record into a new store, or checks the record of an existing one.
    fn ensure_format(&self) -> Result<(), StorageFault> {
        let meta = self.handle(Family::Meta)?;
        let stored = self.db.get_cf(meta, FORMAT_KEY);
        let stored = stored.map_err(|error| rocks_fault("reading the format", &error))?;
        if stored.is_some() || !self.is_empty()? {
            return format::judge(stored.as_deref()).map(|_| ());
        }
        let mut synced = WriteOptions::default();
        synced.set_sync(true);
        self.db
            .put_cf_opt(meta, FORMAT_KEY, FormatRecord::CURRENT.to_bytes(), &synced)
            .map_err(|error| rocks_fault("writing the format", &error))
    }

    fn is_empty(&self) -> Result<bool, StorageFault> {
        for family in Family::ALL {
            let first = self.db.iterator_cf(self.handle(family)?, IteratorMode::Start);
            if !rows(first.take(1))?.is_empty() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn handle(&self, family: Family) -> Result<&ColumnFamily, StorageFault> {
        self.db.cf_handle(family.name()).ok_or_else(|| StorageFault::Corrupt {
            what: format!("family {}", family.name()),
            detail: "not in the store".into(),
        })
    }
}

type RocksRow = Result<(Box<[u8]>, Box<[u8]>), rocksdb::Error>;

fn rows(found: impl Iterator<Item = RocksRow>) -> Result<Vec<Row>, StorageFault> {
    found
        .map(|row| match row {
            Ok((key, value)) => Ok((key.into_vec(), value.into_vec())),
            Err(error) => Err(rocks_fault("reading", &error)),
        })
        .collect()
}

/// Locks the directory for this process. RocksDB has a lock of its own, but reports a conflict only as an error text.
fn lock(dir: &Path) -> Result<File, StorageFault> {
    let failed = |error: &io::Error| io_fault("opening the data directory", error);
    fs::create_dir_all(dir).map_err(|error| failed(&error))?;
    if let Some(parent) = dir.parent().filter(|parent| !parent.as_os_str().is_empty()) {
        // A new directory survives a crash only after its parent is synced.
        File::open(parent).and_then(|parent| parent.sync_all()).map_err(|error| failed(&error))?;
    }
    let file = File::create(dir.join("lock")).map_err(|error| failed(&error))?;
    lock_file(file, dir)
}

/// Locks the open lock file of `dir`.
fn lock_file(file: File, dir: &Path) -> Result<File, StorageFault> {
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(StorageFault::Locked { path: dir.display().to_string() }),
        Err(TryLockError::Error(error)) => Err(io_fault("opening the data directory", &error)),
    }
}

fn is_being_cut(dir: &Path) -> Result<bool, StorageFault> {
    let found = fs::exists(dir.join(DB_FOLDER).join(CUT_FILE));
    found.map_err(|error| io_fault("opening the data directory", &error))
}

/// Opens RocksDB if nothing is damaged. Reports [`StorageFault::damaged_log`] if a cut would help.
fn open_undamaged(dir: &Path) -> Result<DB, StorageFault> {
    if is_being_cut(dir)? {
        return Err(StorageFault::damaged_log("its cut was interrupted"));
    }
    open_db(dir, REFUSE_DAMAGE).map_err(|fault| match fault {
        StorageFault::Corrupt { detail, .. } if RocksStore::open_for_reading(dir, CUT_AT_DAMAGE).is_ok() => {
            StorageFault::damaged_log(detail)
        }
        fault => fault,
    })
}

/// Opens RocksDB in the mode that cuts the WAL, and RocksDB then deletes the damaged log file. [`CUT_FILE`] is made
/// durable first, because afterwards nothing else would reveal the loss.
fn cut_log(dir: &Path) -> Result<DB, StorageFault> {
    let folder = dir.join(DB_FOLDER);
    File::create(folder.join(CUT_FILE))
        .and_then(|file| file.sync_all())
        .and_then(|()| File::open(&folder)?.sync_all())
        .map_err(|error| io_fault("cutting the damaged log", &error))?;
    tracing::warn!("the write-ahead log is damaged, and is cut before the damage");
    open_db(dir, CUT_AT_DAMAGE)
}

/// Opens RocksDB. If the volume is full, frees the ballast and tries once more. Nothing has been
/// acknowledged yet, so this retry hides no fault.
fn open_db(dir: &Path, recovery: DBRecoveryMode) -> Result<DB, StorageFault> {
    let path = dir.join(DB_FOLDER);
    let open = || {
        let options = db_options(recovery);
        let found = if path.join("CURRENT").exists() { DB::list_cf(&options, &path)? } else { Vec::new() };
        DB::open_cf_descriptors(&options, &path, families(found))
    };
    let first_fault = match open() {
        Ok(db) => return Ok(db),
        Err(error) => rocks_fault("opening", &error),
    };
    let ballast = dir.join("ballast");
    match first_fault {
        StorageFault::Full { .. } if fs::remove_file(&ballast).is_ok() => {
            open().map_err(|error| rocks_fault("opening", &error))
        }
        fault => Err(fault),
    }
}

fn db_options(recovery: DBRecoveryMode) -> Options {
    let mut options = Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    options.set_paranoid_checks(true);
    options.set_wal_recovery_mode(recovery);
    // Refuse to open if a log file is missing, or shorter than when it was last synced.
    options.set_track_and_verify_wals_in_manifest(true);
    // A recycled file has old content after its end, so half a record would look like damage.
    options.set_recycle_log_file_num(0);
    // Each batch goes to the operating system before `write` returns. So a SIGKILL loses nothing.
    options.set_manual_wal_flush(false);
    options.set_max_total_wal_size(WAL_BYTES_MAX);
    options.set_db_write_buffer_size(MEMTABLE_BYTES_MAX);
    options.set_max_open_files(512);
    options.set_max_background_jobs(2);
    options.set_keep_log_file_num(4);
    options.set_max_log_file_size(16 << 20);
    options.set_log_level(LogLevel::Warn);
    options
}

/// Returns the families of this release, and those in `found` that a later release has added. RocksDB must open them
/// all. Only then can the format record be read, which says whether this release may use the store.
fn families(found: Vec<String>) -> Vec<ColumnFamilyDescriptor> {
    let cache = Cache::new_lru_cache(BLOCK_CACHE_BYTES);
    let own_names = Family::ALL.map(Family::name);
    let later_names = found.into_iter().filter(|name| !own_names.contains(&name.as_str()));
    own_names
        .iter()
        .map(|name| (*name).to_owned())
        .chain(later_names)
        .map(|name| {
            let options = family_options(&name, &cache);
            ColumnFamilyDescriptor::new(name, options)
        })
        .collect()
}

fn family_options(name: &str, cache: &Cache) -> Options {
    let mut blocks = BlockBasedOptions::default();
    blocks.set_block_cache(cache);
    // Indexes and filters grow with the journal, so they count towards the cache's limit and can be evicted.
    blocks.set_cache_index_and_filter_blocks(true);
    blocks.set_pin_l0_filter_and_index_blocks_in_cache(true);
    // Split each file's index and filter into parts, so that a read loads only the parts that it needs. The whole
    // filter of a large file would not fit into a shard of the cache, so each read would load it again.
    blocks.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
    blocks.set_partition_filters(true);
    let mut options = Options::default();
    if name == Family::Nodes.name() || name == Family::Index.name() {
        // These families are read by single keys, which often do not exist. A Bloom filter answers such reads quickly.
        blocks.set_bloom_filter(10.0, false);
        // New keys are spread over the whole family, so each compaction rewrites most of it. Compact less often.
        options.set_level_zero_file_num_compaction_trigger(FILES_BEFORE_COMPACTION);
    }
    options.set_block_based_table_factory(&blocks);
    options.set_compression_type(DBCompressionType::None);
    options
}

/// The space that a process without privileges can still use.
fn free_bytes(dir: &Path) -> io::Result<u64> {
    let space = rustix::fs::statvfs(dir)?;
    Ok(space.f_bavail.saturating_mul(space.f_frsize))
}

/// Reserves the ballast. Without it, the next full disk would leave no space to stop cleanly.
fn ensure_ballast(dir: &Path, bytes: u64) -> Result<(), StorageFault> {
    let path = dir.join("ballast");
    let allocate = || -> io::Result<()> {
        let file = File::options().create(true).truncate(false).write(true).open(&path)?;
        if file.metadata()?.len() != bytes {
            file.set_len(0)?;
            rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, bytes)?;
            file.sync_all()?;
        }
        Ok(())
    };
    allocate().map_err(|error| {
        #[expect(clippy::let_underscore_must_use, reason = "the node can start with a partial ballast")]
        let _ = fs::remove_file(&path);
        match error.kind() {
            io::ErrorKind::StorageFull => StorageFault::Full {
                detail: format!("{bytes} bytes of ballast do not fit; free that much and start again"),
            },
            _ => io_fault("reserving the ballast", &error),
        }
    })
}

/// Space that the files of a folder take, without those in its subfolders.
fn bytes_in(folder: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(folder)? {
        match entry?.metadata() {
            // A block of `st_blocks` has 512 bytes on every file system.
            Ok(found) if found.is_file() => bytes += found.blocks() * 512,
            // A missing file is no error, because RocksDB deletes files at any time.
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(bytes)
}

fn report_last_stop(dir: &Path) {
    let path = dir.join("stopped");
    if let Ok(reason) = fs::read_to_string(&path) {
        tracing::warn!(reason = reason.trim(), "the last process stopped because of its disk");
        #[expect(clippy::let_underscore_must_use, reason = "the file may be absent")]
        let _ = fs::remove_file(&path);
    }
}

fn io_fault(during: &'static str, error: &io::Error) -> StorageFault {
    match error.kind() {
        io::ErrorKind::StorageFull => StorageFault::Full { detail: error.to_string() },
        _ => StorageFault::Io { during, detail: error.to_string() },
    }
}

/// Converts an error of RocksDB. Its C interface returns a text that begins with the kind. A full disk can be
/// recognized only by the system's message in that text. The message is always English, because no locale is ever set.
fn rocks_fault(during: &'static str, error: &rocksdb::Error) -> StorageFault {
    let detail = error.as_ref().to_owned();
    match error.kind() {
        ErrorKind::Corruption => StorageFault::Corrupt { what: format!("found while {during}"), detail },
        _ if detail.contains("No space left on device") => StorageFault::Full { detail },
        _ => StorageFault::Io { during, detail },
    }
}

#[cfg(test)]
mod tests;
