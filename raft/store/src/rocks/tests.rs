//! Tests of the real engine with damaged files, failing background work and a full volume.

use futures::FutureExt;
use futures::executor::block_on;

use super::*;

const OPTIONS: RocksOptions = RocksOptions { ballast_bytes: 1 << 16 };
const ROWS: u64 = 12;

fn open(dir: &Path) -> Result<RocksEngine, StorageFault> {
    RocksEngine::open(dir, OPTIONS)
}

fn put(engine: &RocksEngine, at: u64) -> Result<(), StorageFault> {
    let mut batch = WriteBatch::new();
    batch.put(Family::Log, at.to_be_bytes(), at.to_string());
    batch.put(Family::Leaves, at.to_be_bytes(), at.to_string());
    block_on(engine.write(batch, Durability::Synced))
}

/// A store whose log holds `ROWS` synced batches after its first one. Returns the log file.
fn store_with_one_log(dir: &Path) -> PathBuf {
    // After the first open the log is empty. The later batches are replayed from one file.
    drop(open(dir).expect("the store must open"));
    let engine = open(dir).expect("the store must open");
    for at in 0..ROWS {
        put(&engine, at).expect("the write must succeed");
    }
    drop(engine);
    let logs = fs::read_dir(dir.join("db")).expect("listed").map(|file| file.expect("entry").path());
    let mut logs: Vec<_> = logs
        .filter(|path| path.extension().is_some_and(|name| name == "log"))
        .filter(|path| path.metadata().is_ok_and(|meta| meta.len() > 0))
        .collect();
    assert_eq!(logs.len(), 1, "one log file: {logs:?}");
    logs.remove(0)
}

/// Opens a copy of the store with other bytes as its log file. `Some(n)` means that it opened and
/// holds the first `n` batches, each as a whole.
fn batches_after_opening(dir: &Path, log: &Path, bytes: &[u8]) -> Option<u64> {
    let copy = tempfile::tempdir().expect("temporary directory");
    fs::create_dir(copy.path().join("db")).expect("made");
    for file in fs::read_dir(dir.join("db")).expect("listed") {
        let file = file.expect("entry");
        fs::copy(file.path(), copy.path().join("db").join(file.file_name())).expect("copied");
    }
    fs::write(copy.path().join("db").join(log.file_name().expect("a file")), bytes).expect("written");
    let engine = open(copy.path()).ok()?;
    let expected: Vec<Row> = (0..ROWS).map(|at| (at.to_be_bytes().to_vec(), at.to_string().into_bytes())).collect();
    let found = engine.scan(Family::Log, &[], &[u8::MAX; 9], usize::MAX).expect("readable");
    assert!(expected.starts_with(&found), "the store must hold an unaltered prefix: {found:?}");
    let leaves = engine.scan(Family::Leaves, &[], &[u8::MAX; 9], usize::MAX).expect("readable");
    assert_eq!(leaves, found, "both families must hold the same batches");
    Some(found.len() as u64)
}

#[test]
fn opens_a_cut_log_with_all_complete_batches() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let log = store_with_one_log(dir.path());
    let bytes = fs::read(&log).expect("readable");
    assert_eq!(batches_after_opening(dir.path(), &log, &bytes), Some(ROWS));
    let mut before = 0;
    for cut in (0..bytes.len()).step_by(23) {
        let kept = batches_after_opening(dir.path(), &log, &bytes[..cut]).expect("a store with a cut log must open");
        assert!(kept >= before && kept < ROWS, "a longer log must not lose batches: {kept} in {cut} bytes");
        before = kept;
    }
    assert_eq!(before, ROWS - 1, "only the cut record may be lost");
}

/// What recovery does with a flipped bit depends on its place. A flipped length makes the record
/// seem to reach beyond the end of the file, like an incomplete record. This engine alone cannot
/// tell them apart. The peers can, because they remember this node's last log id.
#[test]
fn a_flipped_bit_never_changes_a_value() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let log = store_with_one_log(dir.path());
    let bytes = fs::read(&log).expect("readable");
    let (mut refused, mut torn) = (0, 0);
    for at in (0..bytes.len()).step_by(11) {
        let mut flipped = bytes.clone();
        flipped[at] ^= 0x10;
        match batches_after_opening(dir.path(), &log, &flipped) {
            None => refused += 1,
            Some(kept) => {
                assert!(kept < ROWS, "the flip at {at} must be detected");
                torn += 1;
            }
        }
    }
    assert!(refused > 5 * torn, "most flips must be refused: {refused} refused, {torn} taken for a cut log");
    // A flip inside the last acknowledged value is always refused.
    let mut flipped = bytes.clone();
    let last = flipped.len() - 1;
    flipped[last] ^= 1;
    assert_eq!(batches_after_opening(dir.path(), &log, &flipped), None);
}

/// A store whose last batch ends in zeros, as a power loss can leave it.
fn store_with_torn_log(dir: &Path) {
    let log = store_with_one_log(dir);
    let mut bytes = fs::read(&log).expect("readable");
    let length = bytes.len();
    bytes[length - 9..].fill(0);
    fs::write(log, bytes).expect("written");
}

fn open_cutting(dir: &Path, options: RocksOptions) -> Result<RocksEngine, StorageFault> {
    let mut mark = WriteBatch::new();
    mark.put(Family::Meta, "mark", "");
    RocksEngine::open_cutting(dir, options, &mark)
}

/// The number of batches in the store, and whether it has the mark.
fn content(engine: Result<RocksEngine, StorageFault>) -> (u64, bool) {
    let engine = engine.expect("the store must open");
    let rows = engine.scan(Family::Log, &[], &[u8::MAX; 9], usize::MAX);
    let mark = engine.get(Family::Meta, b"mark").expect("readable");
    (rows.expect("readable").len() as u64, mark.is_some())
}

#[test]
fn a_torn_log_can_be_read_and_opens_only_with_a_mark() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    store_with_torn_log(dir);
    let read = RocksEngine::open_read_only(dir);
    assert!(read.as_ref().is_ok_and(RocksEngine::had_damaged_log));
    assert_eq!(content(read), (ROWS - 1, false));
    for _ in 0..2 {
        assert!(open(dir).is_err_and(|fault| fault.is_damaged_log()));
    }
    assert_eq!(content(open_cutting(dir, OPTIONS)), (ROWS - 1, true));
    assert_eq!(content(open(dir)), (ROWS - 1, true));
}

#[test]
fn a_cut_that_ends_before_its_mark_leaves_the_log_damaged() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    store_with_torn_log(dir);
    // This open fails after RocksDB has dropped the damaged log.
    let ballast_bytes = 1 << 60;
    assert!(open_cutting(dir, RocksOptions { ballast_bytes }).is_err());
    drop(open_db(dir, REFUSE_DAMAGE).expect("RocksDB must see no damage any more"));
    assert!(open(dir).is_err_and(|fault| fault.is_damaged_log()));
    assert_eq!(content(open_cutting(dir, OPTIONS)), (ROWS - 1, true));
}

#[test]
fn cuts_and_marks_nothing_but_a_damaged_log() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    store_with_one_log(dir);
    assert_eq!(content(open_cutting(dir, OPTIONS)), (ROWS, false));
    fs::write(dir.join("db/CURRENT"), "damaged").expect("written");
    assert!(open_cutting(dir, OPTIONS).is_err_and(|fault| !fault.is_damaged_log()));
    assert_eq!(is_being_cut(dir), Ok(false));
}

#[test]
fn a_missing_log_file_never_leaves_a_gap() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let log = store_with_one_log(dir.path());
    let kept = batches_after_opening(dir.path(), &log, &[]);
    assert!(kept.is_none_or(|kept| kept == 0), "{kept:?}");
}

/// Makes the next flush fail in the background, by placing directories where its files should go.
fn break_flushes(engine: &RocksEngine) {
    let store = &engine.open.store;
    for number in 0..200 {
        #[expect(clippy::let_underscore_must_use, reason = "existing names belong to RocksDB")]
        let _ = fs::create_dir(store.dir.join(format!("db/{number:06}.sst")));
    }
    let family = store.handle(Family::Log).expect("family");
    store.db.flush_cf(family).expect_err("no file can be made");
}

#[test]
fn a_write_after_a_background_error_fails_for_good() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let engine = open(dir.path()).expect("the store must open");
    put(&engine, 1).expect("the write must succeed");
    break_flushes(&engine);
    put(&engine, 2).expect_err("a write after a failed flush must fail");
    let fault = engine.failed().now_or_never().expect("the process must learn of the fault");
    assert!(matches!(fault, StorageFault::Io { .. }), "{fault:?}");
}

#[test]
fn an_idle_store_notices_a_background_error() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let engine = open(dir.path()).expect("the store must open");
    put(&engine, 1).expect("the write must succeed");
    break_flushes(&engine);
    // No call is made. The writing thread notices the fault by itself.
    let fault = block_on(engine.failed());
    let during = "writing in the background";
    assert!(matches!(fault, StorageFault::Io { during: found, .. } if found == during), "{fault:?}");
}

#[test]
fn a_full_volume_frees_the_ballast_and_records_the_reason() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let ballast = dir.path().join("ballast");
    let engine = open(dir.path()).expect("the store must open");
    put(&engine, 1).expect("the write must succeed");
    assert_eq!(ballast.metadata().expect("reserved").len(), OPTIONS.ballast_bytes);
    engine.record_fault(StorageFault::Full { detail: "no space left".into() });
    assert!(!ballast.exists(), "the ballast must be freed");
    let reason = fs::read_to_string(dir.path().join("stopped")).expect("the reason must be recorded");
    assert!(reason.contains("full"), "{reason}");
    put(&engine, 2).expect_err("a stopped store must refuse writes");
    drop(engine);
    let engine = open(dir.path()).expect("the store must open once there is room");
    assert!(ballast.exists() && !dir.path().join("stopped").exists());
    assert_eq!(engine.get(Family::Log, &1_u64.to_be_bytes()), Ok(Some(b"1".to_vec())));
    assert_eq!(engine.get(Family::Log, &2_u64.to_be_bytes()), Ok(None));
}

#[test]
fn a_store_without_room_for_its_ballast_does_not_open() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let refused = RocksEngine::open(dir.path(), RocksOptions { ballast_bytes: 1 << 60 });
    assert!(refused.is_err());
    assert!(!dir.path().join("ballast").exists(), "a partial ballast must be removed");
    open(dir.path()).expect("the store must open with a ballast that fits");
}

#[test]
fn a_store_without_its_format_record_is_not_opened() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let engine = open(dir.path()).expect("the store must open");
    put(&engine, 1).expect("the write must succeed");
    let mut batch = WriteBatch::new();
    batch.delete(Family::Meta, FORMAT_KEY);
    block_on(engine.write(batch, Durability::Synced)).expect("the write must succeed");
    drop(engine);
    let refused = open(dir.path()).map(drop);
    assert!(matches!(refused, Err(StorageFault::Corrupt { .. })), "{refused:?}");
}

#[test]
fn reports_its_own_space_and_that_of_the_volume() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let engine = open(dir.path()).expect("the store must open");
    let usage = engine.usage().expect("known").expect("a volume");
    assert!(usage.free > 0, "{usage:?}");
    assert!(usage.used >= OPTIONS.ballast_bytes, "{usage:?}");
}

#[test]
fn gives_the_space_of_deleted_leaves_back() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let engine = open(dir.path()).expect("the store must open");
    let key = |at: u64| at.to_be_bytes();
    let mut batch = WriteBatch::new();
    for at in 0..64 {
        batch.put(Family::Leaves, key(at), vec![7; 1 << 18]);
    }
    block_on(engine.write(batch, Durability::Synced)).expect("the write must succeed");
    let tables = || {
        let store = &engine.open.store;
        let family = store.handle(Family::Leaves).expect("family");
        let size = properties::LIVE_SST_FILES_SIZE;
        let size = store.db.property_int_value_cf(family, size);
        size.expect("known").expect("a number")
    };
    let reclaim = || engine.reclaim(Family::Leaves, &key(0), &key(60));
    reclaim().expect("nothing is deleted yet");
    let before = tables();
    let mut batch = WriteBatch::new();
    batch.delete_range(Family::Leaves, key(0), key(60));
    block_on(engine.write(batch, Durability::Synced)).expect("the write must succeed");
    reclaim().expect("reclaimed");
    assert!(tables() < before / 2, "{} of {before}", tables());
    let kept = engine.get(Family::Leaves, &key(60)).expect("readable");
    assert!(kept.is_some(), "only the range may go");
}

#[test]
fn memory_stays_within_its_limits_while_the_store_grows() {
    /// Together the rows have twice as many bytes as the memtables may hold.
    const ROWS_PER_FAMILY: u64 = 512;
    let dir = tempfile::tempdir().expect("temporary directory");
    let engine = open(dir.path()).expect("the store must open");
    let store = &engine.open.store;
    let bytes = |family: Family, property: &'static properties::PropName| {
        let family = store.handle(family).expect("family");
        let bytes = store.db.property_int_value_cf(family, property);
        bytes.expect("known").expect("a number")
    };
    let until_idle = rocksdb::WaitForCompactOptions::default();
    for first in (0..ROWS_PER_FAMILY).step_by(8) {
        let mut batch = WriteBatch::new();
        for at in first..first + 8 {
            batch.put(Family::Log, at.to_be_bytes(), vec![7; 1 << 16]);
            batch.put(Family::Leaves, at.to_be_bytes(), vec![7; 1 << 16]);
        }
        block_on(engine.write(batch, Durability::Buffered)).expect("the write must succeed");
        // A memtable needs its memory until the end of its flush.
        let flushed = store.db.wait_for_compact(&until_idle);
        flushed.expect("the flush must succeed");
        let sizes = Family::ALL.map(|it| bytes(it, properties::CUR_SIZE_ALL_MEM_TABLES));
        let total: u64 = sizes.iter().sum();
        assert!(total <= MEMTABLE_BYTES_MAX as u64, "{sizes:?}");
    }
    for family in [Family::Log, Family::Leaves] {
        let rows = engine.scan(family, &[], &[u8::MAX; 9], usize::MAX);
        assert_eq!(rows.expect("readable").len() as u64, ROWS_PER_FAMILY);
    }
    let cached = bytes(Family::Leaves, properties::BLOCK_CACHE_USAGE);
    assert!(cached <= BLOCK_CACHE_BYTES as u64, "{cached}");
}

#[test]
fn a_read_only_store_shows_every_batch_and_changes_nothing() {
    let dir = tempfile::tempdir().expect("temporary directory");
    store_with_one_log(dir.path());
    let files = || {
        let mut files: Vec<_> = [dir.path().to_owned(), dir.path().join("db")]
            .iter()
            .flat_map(|folder| fs::read_dir(folder).expect("listed"))
            .map(|file| file.expect("entry"))
            .map(|file| (file.path(), file.metadata().expect("readable").len()))
            .collect();
        files.sort();
        files
    };
    let before = files();
    let engine = RocksEngine::open_read_only(dir.path()).expect("the store must open");
    let rows = engine.scan(Family::Log, &[], &[u8::MAX; 9], usize::MAX);
    assert_eq!(rows.expect("readable").len() as u64, ROWS);
    put(&engine, ROWS).expect_err("nothing may be written");
    assert_eq!(files(), before);
    let locked = RocksEngine::open_read_only(dir.path());
    assert!(matches!(locked, Err(StorageFault::Locked { .. })));
    drop(engine);
    fs::remove_file(dir.path().join("lock")).expect("removed");
    RocksEngine::open_read_only(dir.path()).expect("a store that was moved aside must open");
    let empty = tempfile::tempdir().expect("temporary directory");
    assert!(RocksEngine::open_read_only(empty.path()).is_err());
    assert_eq!(fs::read_dir(empty.path()).expect("listed").count(), 0);
}
