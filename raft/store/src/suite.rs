//! Tests of the promises of [`Engine`]. Each promise has a named check. The checks run on the real
//! engine, on the simulated one, and on engines that each break one promise on purpose. The suite
//! must catch each of those broken engines, which are in `mutants`.
//!
//! Checks that need a power loss or a failing disk run on simulated disks only.
//! `tests/sync_before_ack.rs` watches the system calls to show that the real engine syncs before it answers.

use futures::FutureExt;
use futures::executor::block_on;

use super::format::FORMAT_KEY;
use super::*;

mod mutants;

/// A check can open the store repeatedly, as successive processes would.
trait StoreUnderTest {
    type Engine: Engine + std::fmt::Debug;
    fn open(&self) -> Result<Self::Engine, StorageFault>;
    /// The simulated disk under the engine. `None` for the real engine.
    fn disk(&self) -> Option<&SimDisk>;
}

impl StoreUnderTest for SimDisk {
    type Engine = SimEngine;
    fn open(&self) -> Result<SimEngine, StorageFault> {
        SimDisk::open(self)
    }
    fn disk(&self) -> Option<&SimDisk> {
        Some(self)
    }
}

/// The result of a check. The error says which expectation was not met.
type PromiseResult = Result<(), String>;

/// The name and function of a check. The variant says which kind of disk the check needs.
enum PromiseCheck<R> {
    AnyDisk { name: &'static str, run: fn(&R) -> PromiseResult },
    SimulatedDisk { name: &'static str, run: fn(&R, &SimDisk) -> PromiseResult },
}

macro_rules! ensure {
    ($truth:expr, $($why:tt)+) => {
        if !$truth {
            return Err(format!($($why)+));
        }
    };
}

fn checks<R: StoreUnderTest>() -> Vec<PromiseCheck<R>> {
    use PromiseCheck::{AnyDisk, SimulatedDisk};
    vec![
        AnyDisk { name: "reads_show_what_was_written", run: reads_show_what_was_written },
        AnyDisk { name: "ranges_are_half_open", run: ranges_are_half_open },
        AnyDisk { name: "families_are_separate", run: families_are_separate },
        AnyDisk { name: "a_batch_takes_effect_in_order", run: a_batch_takes_effect_in_order },
        AnyDisk { name: "calls_keep_their_order", run: calls_keep_their_order },
        AnyDisk { name: "a_new_process_sees_everything", run: a_new_process_sees_everything },
        AnyDisk { name: "one_process_at_a_time", run: one_process_at_a_time },
        AnyDisk { name: "the_format_is_checked_first", run: the_format_is_checked_first },
        AnyDisk { name: "a_reported_fault_is_final", run: a_reported_fault_is_final },
        SimulatedDisk { name: "synced_survives_power_loss", run: synced_survives_power_loss },
        SimulatedDisk { name: "synced_covers_earlier_buffered", run: synced_covers_earlier_buffered },
        SimulatedDisk { name: "acknowledged_only_after_sync", run: acknowledged_only_after_sync },
        SimulatedDisk { name: "power_loss_keeps_a_prefix", run: power_loss_keeps_a_prefix },
        SimulatedDisk { name: "a_batch_is_whole", run: a_batch_is_whole },
        SimulatedDisk { name: "opening_makes_data_durable", run: opening_makes_data_durable },
        SimulatedDisk { name: "a_failed_sync_is_final", run: a_failed_sync_is_final },
        SimulatedDisk { name: "a_failed_write_is_final", run: a_failed_write_is_final },
        SimulatedDisk { name: "a_full_disk_is_final", run: a_full_disk_is_final },
        SimulatedDisk { name: "a_damaged_log_is_refused", run: a_damaged_log_is_refused },
    ]
}

/// Runs every check that the disk allows, each on a new store. Returns the name and the message of each
/// failed check.
fn failures<R: StoreUnderTest>(new: impl Fn() -> R) -> Vec<(&'static str, String)> {
    let mut failures = Vec::new();
    for check in checks::<R>() {
        let store = new();
        let (name, result) = match check {
            PromiseCheck::AnyDisk { name, run } => (name, run(&store)),
            PromiseCheck::SimulatedDisk { name, run } => match store.disk() {
                Some(disk) => (name, run(&store, disk)),
                None => continue,
            },
        };
        failures.extend(result.err().map(|why| (name, why)));
    }
    failures
}

#[test]
fn the_simulated_engine_keeps_every_promise() {
    assert_eq!(failures(SimDisk::new), []);
}

#[cfg(not(madsim))]
#[test]
fn the_real_engine_keeps_every_promise() {
    struct Directory(tempfile::TempDir);
    impl StoreUnderTest for Directory {
        type Engine = RocksEngine;
        fn open(&self) -> Result<RocksEngine, StorageFault> {
            RocksEngine::open(self.0.path(), RocksOptions { ballast_bytes: 1 << 16 })
        }
        fn disk(&self) -> Option<&SimDisk> {
            None
        }
    }
    assert_eq!(failures(|| Directory(tempfile::tempdir().expect("temporary directory"))), []);
}

fn unexpected(fault: StorageFault) -> String {
    format!("unexpected fault: {fault}")
}

fn put(
    engine: &impl Engine,
    family: Family,
    key: &str,
    value: &str,
    durability: Durability,
) -> Result<(), StorageFault> {
    let mut batch = WriteBatch::new();
    batch.put(family, key, value);
    block_on(engine.write(batch, durability))
}

fn has(engine: &impl Engine, family: Family, key: &str) -> Result<bool, String> {
    engine.get(family, key.as_bytes()).map(|found| found.is_some()).map_err(unexpected)
}

fn keys(engine: &impl Engine, family: Family, from: &str, to: &str) -> Result<Vec<String>, String> {
    let rows = engine.scan(family, from.as_bytes(), to.as_bytes(), 100).map_err(unexpected)?;
    Ok(rows.into_iter().map(|(key, _)| String::from_utf8_lossy(&key).into_owned()).collect())
}

use Durability::{Buffered, Synced};
use Family::{Index, Leaves, Log, Meta, Nodes};

fn reads_show_what_was_written<R: StoreUnderTest>(store: &R) -> PromiseResult {
    let engine = store.open().map_err(unexpected)?;
    for (key, value) in [("b", "1"), ("a", "2"), ("c", "3"), ("b", "4")] {
        put(&engine, Log, key, value, Buffered).map_err(unexpected)?;
    }
    ensure!(engine.get(Log, b"b").map_err(unexpected)? == Some(b"4".to_vec()), "b must have its last value");
    ensure!(engine.get(Log, b"d").map_err(unexpected)?.is_none(), "a key that was never written must not exist");
    ensure!(keys(&engine, Log, "a", "z")? == ["a", "b", "c"], "a scan must ascend");
    ensure!(engine.scan(Log, b"a", b"z", 2).map_err(unexpected)?.len() == 2, "a scan must obey its limit");
    let last = engine.last(Log).map_err(unexpected)?;
    ensure!(last == Some((b"c".to_vec(), b"3".to_vec())), "last must return the greatest key");
    let mut batch = WriteBatch::new();
    batch.delete(Log, "c");
    block_on(engine.write(batch, Synced)).map_err(unexpected)?;
    ensure!(keys(&engine, Log, "a", "z")? == ["a", "b"], "a deleted key must be gone");
    Ok(())
}

fn ranges_are_half_open<R: StoreUnderTest>(store: &R) -> PromiseResult {
    let engine = store.open().map_err(unexpected)?;
    for key in ["a", "b", "c", "d"] {
        put(&engine, Log, key, "", Buffered).map_err(unexpected)?;
    }
    ensure!(keys(&engine, Log, "b", "d")? == ["b", "c"], "a scan of [b, d) must return b and c");
    ensure!(keys(&engine, Log, "d", "b")?.is_empty(), "a scan of a reversed range must be empty");
    let mut batch = WriteBatch::new();
    batch.delete_range(Log, "b", "d");
    batch.delete_range(Log, "z", "a");
    block_on(engine.write(batch, Synced)).map_err(unexpected)?;
    ensure!(keys(&engine, Log, "a", "z")? == ["a", "d"], "a deletion of [b, d) must leave a and d");
    Ok(())
}

fn families_are_separate<R: StoreUnderTest>(store: &R) -> PromiseResult {
    let engine = store.open().map_err(unexpected)?;
    for family in Family::ALL {
        put(&engine, family, "key", family.name(), Buffered).map_err(unexpected)?;
    }
    for family in Family::ALL {
        let found = engine.get(family, b"key").map_err(unexpected)?;
        ensure!(found == Some(family.name().into()), "{family:?} must have its own value");
    }
    Ok(())
}

fn a_batch_takes_effect_in_order<R: StoreUnderTest>(store: &R) -> PromiseResult {
    let engine = store.open().map_err(unexpected)?;
    let mut batch = WriteBatch::new();
    batch.put(Log, "a", "early");
    batch.put(Log, "b", "early");
    batch.delete_range(Log, "a", "z");
    batch.put(Log, "b", "late");
    block_on(engine.write(batch, Synced)).map_err(unexpected)?;
    ensure!(!has(&engine, Log, "a")?, "a was written before the deletion, so it must be gone");
    ensure!(
        engine.get(Log, b"b").map_err(unexpected)? == Some(b"late".to_vec()),
        "b was written after the deletion, so it must exist"
    );
    Ok(())
}

fn calls_keep_their_order<R: StoreUnderTest>(store: &R) -> PromiseResult {
    let engine = store.open().map_err(unexpected)?;
    let write = |value: usize, durability| {
        let mut batch = WriteBatch::new();
        batch.put(Meta, "value", value.to_string());
        batch.put(Leaves, value.to_string(), "");
        engine.write(batch, durability)
    };
    let mut waiting: Vec<_> =
        (0..20).map(|value| write(value, if value % 3 == 0 { Synced } else { Buffered })).collect();
    // Dropping the future does not undo the write.
    drop(waiting.remove(7));
    for written in waiting.into_iter().rev() {
        block_on(written).map_err(unexpected)?;
    }
    ensure!(engine.get(Meta, b"value").map_err(unexpected)? == Some(b"19".to_vec()), "the last call must win");
    ensure!(has(&engine, Leaves, "7")?, "the batch of the dropped future must exist");
    Ok(())
}

fn a_new_process_sees_everything<R: StoreUnderTest>(store: &R) -> PromiseResult {
    let engine = store.open().map_err(unexpected)?;
    put(&engine, Log, "synced", "", Synced).map_err(unexpected)?;
    put(&engine, Nodes, "buffered", "", Buffered).map_err(unexpected)?;
    drop(engine);
    let engine = store.open().map_err(unexpected)?;
    ensure!(has(&engine, Log, "synced")?, "the synced key must exist");
    ensure!(has(&engine, Nodes, "buffered")?, "the buffered key must exist, because no power was lost");
    Ok(())
}

fn one_process_at_a_time<R: StoreUnderTest>(store: &R) -> PromiseResult {
    let engine = store.open().map_err(unexpected)?;
    let clone = engine.clone();
    drop(engine);
    let second = store.open();
    ensure!(matches!(second, Err(StorageFault::Locked { .. })), "a second open must fail: {second:?}");
    drop(clone);
    store.open().map(drop).map_err(unexpected)
}

fn the_format_is_checked_first<R: StoreUnderTest>(store: &R) -> PromiseResult {
    let engine = store.open().map_err(unexpected)?;
    let later = FormatRecord { format: FORMAT + 1, reader_min: FORMAT + 1 };
    let mut batch = WriteBatch::new();
    batch.put(Meta, FORMAT_KEY, later.to_bytes());
    block_on(engine.write(batch, Synced)).map_err(unexpected)?;
    drop(engine);
    let refused = store.open().map(drop);
    let expected = StorageFault::NewerFormat { needed: FORMAT + 1, readable: FORMAT };
    ensure!(refused == Err(expected), "the store of a later release must be refused: {refused:?}");
    Ok(())
}

fn a_reported_fault_is_final<R: StoreUnderTest>(store: &R) -> PromiseResult {
    let engine = store.open().map_err(unexpected)?;
    put(&engine, Log, "a", "", Synced).map_err(unexpected)?;
    engine.record_fault(StorageFault::Corrupt { what: "entry 7".into(), detail: "test".into() });
    refuses_every_call(&engine)
}

/// Checks that an engine has stopped after a fault: all reads and writes fail, and `failed` resolves.
fn refuses_every_call(engine: &impl Engine) -> PromiseResult {
    let is_stopped = |result: Result<(), StorageFault>| matches!(result, Err(StorageFault::Stopped { .. }));
    for durability in [Buffered, Synced] {
        let written = put(engine, Log, "later", "", durability);
        ensure!(is_stopped(written.clone()), "a {durability:?} write after the fault must fail: {written:?}");
    }
    ensure!(is_stopped(engine.get(Log, b"a").map(drop)), "get after the fault must fail");
    ensure!(is_stopped(engine.scan(Log, b"a", b"b", 1).map(drop)), "scan after the fault must fail");
    ensure!(is_stopped(engine.last(Log).map(drop)), "last after the fault must fail");
    ensure!(engine.failed().now_or_never().is_some(), "a waiting task must learn of the fault");
    Ok(())
}

fn synced_survives_power_loss<R: StoreUnderTest>(store: &R, disk: &SimDisk) -> PromiseResult {
    for number in 0..5 {
        let engine = store.open().map_err(unexpected)?;
        put(&engine, Log, &number.to_string(), "", Synced).map_err(unexpected)?;
        put(&engine, Log, "unsynced", "", Buffered).map_err(unexpected)?;
        disk.power_loss(0);
    }
    let engine = store.open().map_err(unexpected)?;
    ensure!(keys(&engine, Log, "0", "9")? == ["0", "1", "2", "3", "4"], "only the synced keys must exist");
    Ok(())
}

fn synced_covers_earlier_buffered<R: StoreUnderTest>(store: &R, disk: &SimDisk) -> PromiseResult {
    let engine = store.open().map_err(unexpected)?;
    put(&engine, Leaves, "leaf", "", Buffered).map_err(unexpected)?;
    put(&engine, Nodes, "node", "", Buffered).map_err(unexpected)?;
    put(&engine, Log, "entry", "", Synced).map_err(unexpected)?;
    disk.power_loss(0);
    let engine = store.open().map_err(unexpected)?;
    ensure!(has(&engine, Leaves, "leaf")?, "the later fsync must cover the leaf");
    ensure!(has(&engine, Nodes, "node")?, "the later fsync must cover the node");
    Ok(())
}

fn acknowledged_only_after_sync<R: StoreUnderTest>(store: &R, disk: &SimDisk) -> PromiseResult {
    let engine = store.open().map_err(unexpected)?;
    let write = |key: &str| {
        let mut batch = WriteBatch::new();
        batch.put(Log, key, "");
        engine.write(batch, Synced)
    };
    disk.block_syncs();
    let mut blocked = Box::pin(write("a"));
    ensure!((&mut blocked).now_or_never().is_none(), "a synced write must wait for its fsync");
    disk.release_syncs();
    block_on(blocked).map_err(unexpected)?;
    disk.block_syncs();
    let mut blocked = Box::pin(write("b"));
    ensure!((&mut blocked).now_or_never().is_none(), "a synced write must wait for its fsync");
    disk.power_loss(0);
    ensure!(block_on(blocked).is_err(), "a write must fail if the power is lost before its fsync ends");
    disk.release_syncs();
    let engine = store.open().map_err(unexpected)?;
    ensure!(has(&engine, Log, "a")?, "a was acknowledged, so it must exist");
    ensure!(!has(&engine, Log, "b")?, "no fsync covered b, so it must be gone");
    Ok(())
}

fn power_loss_keeps_a_prefix<R: StoreUnderTest>(store: &R, disk: &SimDisk) -> PromiseResult {
    drop(store.open().map_err(unexpected)?);
    let before = disk.image();
    let all = ["a", "b", "c", "d", "e", "f"];
    for keep in 0..=all.len() {
        let engine = store.open().map_err(unexpected)?;
        for (at, key) in all.iter().enumerate() {
            let family = [Log, Log, Leaves][at % 3];
            put(&engine, family, key, "", Buffered).map_err(unexpected)?;
        }
        disk.power_loss(keep);
        let engine = store.open().map_err(unexpected)?;
        let mut kept = [keys(&engine, Log, "a", "z")?, keys(&engine, Leaves, "a", "z")?].concat();
        kept.sort();
        ensure!(
            all.starts_with(&kept.iter().map(String::as_str).collect::<Vec<_>>()),
            "the oldest batches must survive: {kept:?}"
        );
        disk.rollback(&before);
    }
    Ok(())
}

fn a_batch_is_whole<R: StoreUnderTest>(store: &R, disk: &SimDisk) -> PromiseResult {
    drop(store.open().map_err(unexpected)?);
    let before = disk.image();
    for keep in 0..4 {
        let engine = store.open().map_err(unexpected)?;
        let mut batch = WriteBatch::new();
        for family in [Leaves, Nodes, Index, Meta] {
            batch.put(family, "entry 120", "applied");
        }
        block_on(engine.write(batch, Buffered)).map_err(unexpected)?;
        disk.power_loss(keep);
        let engine = store.open().map_err(unexpected)?;
        let mut found = 0;
        for family in [Leaves, Nodes, Index, Meta] {
            found += usize::from(has(&engine, family, "entry 120")?);
        }
        ensure!(found == 0 || found == 4, "a batch must be applied as a whole: {found} of 4 rows after a crash");
        disk.rollback(&before);
    }
    Ok(())
}

fn opening_makes_data_durable<R: StoreUnderTest>(store: &R, disk: &SimDisk) -> PromiseResult {
    let engine = store.open().map_err(unexpected)?;
    put(&engine, Log, "a", "", Buffered).map_err(unexpected)?;
    disk.kill();
    let engine = store.open().map_err(unexpected)?;
    ensure!(has(&engine, Log, "a")?, "a killed process must lose no data");
    disk.power_loss(0);
    let engine = store.open().map_err(unexpected)?;
    ensure!(has(&engine, Log, "a")?, "data that an open has shown must survive");
    Ok(())
}

fn a_failed_sync_is_final<R: StoreUnderTest>(store: &R, disk: &SimDisk) -> PromiseResult {
    let engine = store.open().map_err(unexpected)?;
    put(&engine, Log, "a", "", Synced).map_err(unexpected)?;
    disk.fail_syncs(1);
    let failed = put(&engine, Log, "b", "", Synced);
    ensure!(matches!(failed, Err(StorageFault::Io { .. })), "the failing sync must return its error: {failed:?}");
    refuses_every_call(&engine)?;
    disk.kill();
    let engine = store.open().map_err(unexpected)?;
    ensure!(has(&engine, Log, "a")?, "data from before the fault must exist");
    ensure!(!has(&engine, Log, "b")?, "the data of the failed sync must be gone");
    Ok(())
}

fn a_failed_write_is_final<R: StoreUnderTest>(store: &R, disk: &SimDisk) -> PromiseResult {
    for left in [FailedWrite::Absent, FailedWrite::Present] {
        let engine = store.open().map_err(unexpected)?;
        disk.fail_writes(1, left);
        let failed = put(&engine, Log, "b", "", Buffered);
        ensure!(matches!(failed, Err(StorageFault::Io { .. })), "the failing write must return its error: {failed:?}");
        refuses_every_call(&engine)?;
        disk.power_loss(0);
    }
    Ok(())
}

fn a_damaged_log_is_refused<R: StoreUnderTest>(store: &R, disk: &SimDisk) -> PromiseResult {
    let engine = store.open().map_err(unexpected)?;
    put(&engine, Log, "a", "", Synced).map_err(unexpected)?;
    ensure!(!disk.damage(), "synced data must not be damaged");
    let engine = store.open().map_err(unexpected)?;
    let before = disk.image();
    put(&engine, Log, "b", "", Buffered).map_err(unexpected)?;
    ensure!(disk.damage(), "unsynced data must be damaged");
    for _ in 0..2 {
        let refused = store.open().map(drop);
        ensure!(matches!(refused, Err(StorageFault::Corrupt { .. })), "a damaged log must be refused: {refused:?}");
    }
    disk.rollback(&before);
    let engine = store.open().map_err(unexpected)?;
    ensure!(has(&engine, Log, "a")?, "an undamaged disk must open");
    Ok(())
}

fn a_full_disk_is_final<R: StoreUnderTest>(store: &R, disk: &SimDisk) -> PromiseResult {
    let engine = store.open().map_err(unexpected)?;
    put(&engine, Log, "a", "", Synced).map_err(unexpected)?;
    disk.set_budget(Some(disk.used() + 8));
    let full = put(&engine, Log, "b", "too long for what is left", Synced);
    ensure!(matches!(full, Err(StorageFault::Full { .. })), "a write that does not fit must fail: {full:?}");
    refuses_every_call(&engine)?;
    drop(engine);
    disk.set_budget(None);
    let engine = store.open().map_err(unexpected)?;
    ensure!(has(&engine, Log, "a")?, "data from before the full disk must exist");
    ensure!(!has(&engine, Log, "b")?, "the failed write must leave nothing");
    put(&engine, Log, "b", "fits again", Synced).map_err(unexpected)
}
