//! The test suite of all stores. It runs on redb, on redb over a disk that crashes, and on the simulated store. It also
//! runs on stores with one planted defect each, and must notice every defect.

use redlatch_base::key_value::{Pair, Store, StoreError, Table};

use super::simulated::Defect;
use super::{SimDisk, SimStore, SyncFailure};

const VOTES: Table = Table("votes");
const SEALS: Table = Table("seals");

/// A disk for the store under test. It can have faults.
trait Medium {
    type Store: Store;
    fn open(&self) -> Result<Self::Store, StoreError>;
    /// Simulates power loss, as well as the medium can.
    fn crash(&self);
    /// Makes the next sync fail and lose its data. Returns false if the medium cannot do that.
    fn fail_next_sync(&self) -> bool;
    /// Cuts the power during the next sync. Each unsynced part is then written, lost, or written with a flipped bit,
    /// chosen by a generator with this seed. Returns false if the medium cannot do that.
    fn tear_next_sync(&self, seed: u64) -> bool;
    /// Fills the disk, or makes room again. Returns false if the medium cannot do that.
    fn set_full(&self, is_full: bool) -> bool;
}

/// How many torn commits are tried, each with another seed.
const TORN_COMMITS: u64 = 24;

type SuiteResult = Result<(), String>;

fn ensure(what: &str, condition: bool) -> SuiteResult {
    if condition { Ok(()) } else { Err(what.to_owned()) }
}

fn text(error: StoreError) -> String {
    error.to_string()
}

fn pair(key: &[u8], value: &[u8]) -> Pair {
    (key.to_vec(), value.to_vec())
}

/// Runs the whole suite. The error names the first property that does not hold.
fn run<M: Medium>(fresh: impl Fn() -> M) -> SuiteResult {
    reads_what_it_wrote(&fresh())?;
    ranges_are_ordered_and_bounded(&fresh())?;
    a_failed_transaction_leaves_nothing(&fresh())?;
    a_transaction_reads_its_own_writes(&fresh())?;
    a_view_does_not_move(&fresh())?;
    acknowledged_is_durable(&fresh())?;
    a_failed_sync_is_final(&fresh())?;
    a_commit_under_way_is_whole_or_not_there(&fresh())?;
    a_full_disk_is_final(&fresh())
}

fn reads_what_it_wrote(medium: &impl Medium) -> SuiteResult {
    let store = medium.open().map_err(text)?;
    ensure("an empty table has no keys", store.get(VOTES, b"a").map_err(text)?.is_none())?;
    store.put(VOTES, b"a", b"1").map_err(text)?;
    store.put(SEALS, b"a", b"2").map_err(text)?;
    ensure("tables are apart", store.get(VOTES, b"a").map_err(text)? == Some(b"1".to_vec()))?;
    store.put(VOTES, b"a", b"").map_err(text)?;
    ensure("an empty value is a value", store.get(VOTES, b"a").map_err(text)? == Some(vec![]))?;
    store.write(|view| view.delete(VOTES, b"a")).map_err(text)?;
    store.write(|view| view.delete(VOTES, b"never")).map_err(text)?;
    ensure("deleted is gone", store.get(VOTES, b"a").map_err(text)?.is_none())
}

fn ranges_are_ordered_and_bounded(medium: &impl Medium) -> SuiteResult {
    let store = medium.open().map_err(text)?;
    let none = store.range(VOTES, b"", None, 9).map_err(text)?;
    ensure("an empty table has an empty range", none.is_empty())?;
    for key in [&b"c"[..], b"a", b"ab", b"b", b""] {
        store.put(VOTES, key, key).map_err(text)?;
    }
    let keys = |from: &[u8], to: Option<&[u8]>, limit| -> Result<Vec<Vec<u8>>, String> {
        Ok(store.range(VOTES, from, to, limit).map_err(text)?.into_iter().map(|(key, _)| key).collect())
    };
    let all: Vec<Vec<u8>> = [&b""[..], b"a", b"ab", b"b", b"c"].map(<[u8]>::to_vec).into();
    ensure("all keys ascend", keys(b"", None, 9)? == all)?;
    ensure("from is in, to is out", keys(b"a", Some(b"b"), 9)? == all[1..3])?;
    ensure("the limit limits", keys(b"a", None, 2)? == all[1..3])?;
    ensure("nothing lies between equals", keys(b"b", Some(b"b"), 9)?.is_empty())?;
    ensure("nothing lies backwards", keys(b"c", Some(b"a"), 9)?.is_empty())
}

fn a_failed_transaction_leaves_nothing(medium: &impl Medium) -> SuiteResult {
    let store = medium.open().map_err(text)?;
    store.put(VOTES, b"a", b"1").map_err(text)?;
    let refused: Result<(), StoreError> = store.write(|view| {
        view.put(VOTES, b"a", b"2")?;
        view.put(SEALS, b"b", b"2")?;
        Err(StoreError::Failed("the work says no".into()))
    });
    ensure("the work's error comes back", refused.is_err())?;
    ensure("an aborted put is undone", store.get(VOTES, b"a").map_err(text)? == Some(b"1".to_vec()))?;
    ensure("an aborted key is not there", store.get(SEALS, b"b").map_err(text)?.is_none())?;
    store.put(VOTES, b"c", b"3").map_err(text)?;
    ensure("an abort does not stop the store", store.get(VOTES, b"c").map_err(text)?.is_some())
}

fn a_transaction_reads_its_own_writes(medium: &impl Medium) -> SuiteResult {
    let store = medium.open().map_err(text)?;
    let seen = store.write(|view| {
        view.put(VOTES, b"a", b"1")?;
        view.put(VOTES, b"b", b"2")?;
        view.delete(VOTES, b"a")?;
        view.range(VOTES, b"", None, 9)
    });
    ensure("a transaction reads its own writes", seen.map_err(text)? == [pair(b"b", b"2")])
}

fn a_view_does_not_move(medium: &impl Medium) -> SuiteResult {
    let store = medium.open().map_err(text)?;
    store.put(VOTES, b"a", b"1").map_err(text)?;
    let seen = store.read(|view| {
        store.put(VOTES, b"a", b"2")?;
        view.get(VOTES, b"a")
    });
    ensure("a view does not move", seen.map_err(text)? == Some(b"1".to_vec()))
}

fn acknowledged_is_durable(medium: &impl Medium) -> SuiteResult {
    for boot_count in 0u8..4 {
        let store = medium.open().map_err(text)?;
        let before = store.range(VOTES, b"", None, 99).map_err(text)?;
        ensure("acknowledged is durable", before.len() == usize::from(boot_count))?;
        store
            .write(|view| {
                view.put(VOTES, &[boot_count], b"vote")?;
                view.put(SEALS, b"last", &[boot_count])
            })
            .map_err(text)?;
        medium.crash();
        drop(store);
    }
    let store = medium.open().map_err(text)?;
    ensure("both tables were committed", store.get(SEALS, b"last").map_err(text)? == Some(vec![3]))
}

fn a_failed_sync_is_final(medium: &impl Medium) -> SuiteResult {
    let store = medium.open().map_err(text)?;
    store.put(VOTES, b"a", b"1").map_err(text)?;
    if !medium.fail_next_sync() {
        return Ok(());
    }
    ensure("a failed sync is reported", store.put(VOTES, b"b", b"2").is_err())?;
    ensure("nothing is written after a failed sync", store.put(VOTES, b"c", b"3").is_err())?;
    ensure("nothing is read after a failed sync", store.get(VOTES, b"a").is_err())?;
    medium.crash();
    drop(store);
    let store = medium.open().map_err(text)?;
    let found = store.range(VOTES, b"", None, 9).map_err(text)?;
    ensure("what was acknowledged before is there, and only that", found == [pair(b"a", b"1")])
}

fn a_commit_under_way_is_whole_or_not_there(medium: &impl Medium) -> SuiteResult {
    let mut expected = 0u8;
    for seed in 0..TORN_COMMITS {
        let store = medium.open().map_err(text)?;
        // Use several pages, so that there is something to tear.
        let pad = vec![expected; 9_000];
        store.put(VOTES, b"pad", &pad).map_err(text)?;
        if !medium.tear_next_sync(seed) {
            return Ok(());
        }
        let next = expected.wrapping_add(1);
        let torn = store.write(|view| {
            view.put(VOTES, b"last", &[next])?;
            view.put(VOTES, b"pad", &vec![next; 9_000])?;
            view.put(SEALS, b"last", &[next])
        });
        ensure("a torn commit is not acknowledged", torn.is_err())?;
        medium.crash();
        drop(store);
        let store = medium.open().map_err(text)?;
        let last = |table| -> Result<u8, String> {
            let found = store.get(table, b"last").map_err(text)?;
            Ok(found.and_then(|it| it.first().copied()).unwrap_or_default())
        };
        let vote = last(VOTES)?;
        let seal = last(SEALS)?;
        let pad = store.get(VOTES, b"pad").map_err(text)?;
        ensure(
            "a torn commit is whole or not there",
            vote == seal && (vote == expected || vote == next) && pad == Some(vec![vote; 9_000]),
        )?;
        expected = vote;
    }
    Ok(())
}

fn a_full_disk_is_final(medium: &impl Medium) -> SuiteResult {
    let store = medium.open().map_err(text)?;
    store.put(VOTES, b"a", b"1").map_err(text)?;
    if !medium.set_full(true) {
        return Ok(());
    }
    let large = vec![7; 64 << 10];
    let written = (0u8..100).find(|&at| store.put(SEALS, &[at], &large).is_err());
    let Some(written) = written else {
        return ensure("a full disk is reported", false);
    };
    ensure("nothing is written after the disk was full", store.put(VOTES, b"b", b"2").is_err())?;
    ensure("nothing is read after the disk was full", store.get(VOTES, b"a").is_err())?;
    medium.crash();
    drop(store);
    medium.set_full(false);
    let store = medium.open().map_err(text)?;
    let found = store.range(SEALS, b"", None, 200).map_err(text)?;
    ensure(
        "what was acknowledged before the disk was full is there, and only that",
        found.len() == usize::from(written) && store.range(VOTES, b"", None, 9).map_err(text)? == [pair(b"a", b"1")],
    )?;
    store.put(SEALS, b"again", &large).map_err(text)
}

impl Medium for SimDisk {
    type Store = SimStore;

    fn open(&self) -> Result<SimStore, StoreError> {
        SimDisk::open(self)
    }

    fn crash(&self) {
        SimDisk::crash(self);
    }

    fn fail_next_sync(&self) -> bool {
        SimDisk::fail_next_sync(self, SyncFailure::Lost);
        true
    }

    fn tear_next_sync(&self, seed: u64) -> bool {
        let how = if seed % 2 == 1 { SyncFailure::Written } else { SyncFailure::Lost };
        SimDisk::fail_next_sync(self, how);
        true
    }

    fn set_full(&self, is_full: bool) -> bool {
        SimDisk::set_full(self, is_full);
        true
    }
}

#[test]
fn simulated_store_passes_the_suite() {
    assert_eq!(run(SimDisk::new), Ok(()));
}

#[test]
fn suite_detects_each_planted_defect() {
    let cases = [
        (Defect::AcknowledgesEarly, "acknowledged is durable"),
        (Defect::KeepsAborted, "an aborted put is undone"),
        (Defect::RetriesSync, "nothing is written after a failed sync"),
        (Defect::HalvesCommits, "a torn commit is whole or not there"),
        (Defect::SwallowsFull, "a full disk is reported"),
        (Defect::MovesViews, "a view does not move"),
    ];
    for (defect, property) in cases {
        assert_eq!(run(|| SimDisk::with(defect)), Err(property.to_owned()), "{defect:?}");
    }
}

#[cfg(not(madsim))]
mod disk {
    //! redb on a real file, and on a disk in memory that loses unsynced pages.

    use std::io;
    use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

    use rand_chacha::ChaCha20Rng;
    use rand_core::{RngCore, SeedableRng};
    use redb::{BackendError, Database, StorageBackend};

    use super::super::{DataFolder, RedbStore};
    use super::*;

    struct Folder(tempfile::TempDir);

    impl Medium for Folder {
        type Store = RedbStore;

        fn open(&self) -> Result<RedbStore, StoreError> {
            RedbStore::open(DataFolder::open(self.0.path())?)
        }

        fn crash(&self) {}

        fn fail_next_sync(&self) -> bool {
            false
        }

        fn tear_next_sync(&self, _: u64) -> bool {
            false
        }

        fn set_full(&self, _: bool) -> bool {
            false
        }
    }

    #[derive(Clone, Debug, Default)]
    struct Pages(Arc<Mutex<DiskState>>);

    #[derive(Debug, Default)]
    struct DiskState {
        volatile: Vec<u8>,
        durable: Vec<u8>,
        boots: u64,
        fail_next_sync: bool,
        tear_next_sync: Option<u64>,
        is_full: bool,
    }

    /// Access to the disk until the next crash. After the crash every access fails.
    #[derive(Debug)]
    struct DiskAccess {
        pages: Pages,
        boot: u64,
    }

    impl Pages {
        fn lock(&self) -> MutexGuard<'_, DiskState> {
            self.0.lock().unwrap_or_else(PoisonError::into_inner)
        }
    }

    /// A disk writes a sector as a whole or not at all.
    const SECTOR: usize = 512;

    impl DiskState {
        /// Writes some of the unsynced sectors, loses others, and flips a bit in a few. The first sector is always
        /// written as a whole or not at all, because redb requires that of a disk.
        fn tear(&mut self, mut rng: ChaCha20Rng) {
            let mut torn = self.durable.clone();
            torn.resize(self.volatile.len(), 0);
            let written_percent = match rng.next_u32() % 4 {
                0 => 2,
                1 => 50,
                2 => 97,
                _ => 100,
            };
            let sectors = torn.chunks_mut(SECTOR).zip(self.volatile.chunks(SECTOR));
            for (at, (old, new)) in sectors.enumerate() {
                if old == new || rng.next_u32() % 100 >= written_percent {
                    continue;
                }
                old.copy_from_slice(new);
                if at > 0 && rng.next_u32().is_multiple_of(64) {
                    old[at % new.len()] ^= 1;
                }
            }
            self.durable = torn;
            self.boots += 1;
        }
    }

    impl DiskAccess {
        fn state(&self) -> io::Result<MutexGuard<'_, DiskState>> {
            let state = self.pages.lock();
            if state.boots == self.boot { Ok(state) } else { Err(io::Error::other("no power")) }
        }
    }

    fn span(offset: u64, len: usize) -> std::ops::Range<usize> {
        let start = usize::try_from(offset).expect("a small disk");
        start..start + len
    }

    impl StorageBackend for DiskAccess {
        fn len(&self) -> Result<u64, BackendError> {
            Ok(self.state()?.volatile.len() as u64)
        }

        fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
            let state = self.state()?;
            let found = state.volatile.get(span(offset, out.len())).ok_or(io::Error::other("past the end"))?;
            out.copy_from_slice(found);
            Ok(())
        }

        fn set_len(&self, len: u64) -> Result<(), BackendError> {
            let mut state = self.state()?;
            let len = span(len, 0).start;
            if state.is_full && len > state.volatile.len() {
                return Err(io::Error::from(io::ErrorKind::StorageFull).into());
            }
            state.volatile.resize(len, 0);
            Ok(())
        }

        fn sync_data(&self) -> Result<(), BackendError> {
            let mut state = self.state()?;
            if std::mem::take(&mut state.fail_next_sync) {
                return Err(io::Error::other("fsync: input/output error").into());
            }
            if let Some(seed) = state.tear_next_sync.take() {
                state.tear(ChaCha20Rng::seed_from_u64(seed));
                return Err(io::Error::other("no power").into());
            }
            state.durable = state.volatile.clone();
            Ok(())
        }

        fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
            let mut state = self.state()?;
            let target = state.volatile.get_mut(span(offset, data.len())).ok_or(io::Error::other("past the end"))?;
            target.copy_from_slice(data);
            Ok(())
        }
    }

    impl Medium for Pages {
        type Store = RedbStore;

        fn open(&self) -> Result<RedbStore, StoreError> {
            let access = DiskAccess { pages: self.clone(), boot: self.lock().boots };
            let database = Database::builder().create_with_backend(access);
            Ok(RedbStore::from_database(database.map_err(|error| StoreError::Failed(error.to_string()))?, None))
        }

        fn crash(&self) {
            let mut state = self.lock();
            state.volatile = state.durable.clone();
            state.boots += 1;
            state.fail_next_sync = false;
            state.tear_next_sync = None;
        }

        fn fail_next_sync(&self) -> bool {
            self.lock().fail_next_sync = true;
            true
        }

        fn tear_next_sync(&self, seed: u64) -> bool {
            self.lock().tear_next_sync = Some(seed);
            true
        }

        fn set_full(&self, is_full: bool) -> bool {
            self.lock().is_full = is_full;
            true
        }
    }

    #[test]
    fn redb_passes_the_suite_on_a_file() {
        assert_eq!(run(|| Folder(tempfile::tempdir().expect("a temporary folder"))), Ok(()));
    }

    #[test]
    fn redb_passes_the_suite_with_power_loss() {
        assert_eq!(run(Pages::default), Ok(()));
    }

    #[test]
    fn a_second_process_is_refused() {
        let folder = Folder(tempfile::tempdir().expect("a temporary folder"));
        let store = folder.open().expect("it must open");
        assert!(matches!(folder.open(), Err(StoreError::Locked { .. })));
        drop(store);
        assert!(folder.open().is_ok());
    }
}
