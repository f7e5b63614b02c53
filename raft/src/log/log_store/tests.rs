//! Tests of the log store on disks that lose data, fail and come back.

use futures::FutureExt;
use futures::executor::block_on;
use openraft::{EntryPayload, RaftLogReader};
use redlatch_store::{SimDisk, SimEngine};

use super::*;
use crate::log::batch::{Batch, BatchContent};

mod property;

type Store = LogStore<SimEngine>;

fn start(disk: &SimDisk) -> Store {
    LogStore::open(disk.open().expect("the disk must open")).expect("a sound log")
}

/// Appends entries and waits until they are durable.
async fn append<E: Engine>(
    store: &mut LogStore<E>,
    entries: impl IntoIterator<Item = Entry>,
) -> Result<(), StorageFault> {
    let entries: Vec<Entry> = entries.into_iter().collect();
    store.append_entries(&entries)?;
    store.synced(u64::MAX).await
}

fn id(term: u64, index: u64) -> LogId {
    LogId::new_term_index(term, index)
}

fn entry(term: u64, index: u64) -> Entry {
    let content = BatchContent { term, leader: 1, commands: vec![index.to_be_bytes().to_vec()] };
    let payload = EntryPayload::Normal(Batch::new(&content).expect("small"));
    Entry { log_id: id(term, index), payload }
}

fn entries(term: u64, indexes: std::ops::RangeInclusive<u64>) -> Vec<Entry> {
    indexes.map(|index| entry(term, index)).collect()
}

fn log_ids(store: &mut Store) -> Vec<LogId> {
    let entries = block_on(store.try_get_log_entries(..)).expect("readable");
    entries.iter().map(|entry| entry.log_id).collect()
}

fn ids(term: u64, indexes: std::ops::RangeInclusive<u64>) -> Vec<LogId> {
    indexes.map(|index| id(term, index)).collect()
}

#[test]
fn an_acknowledged_append_survives_power_loss() {
    let disk = SimDisk::new();
    let mut store = start(&disk);
    block_on(append(&mut store, entries(1, 1..=3))).expect("the write must succeed");
    block_on(store.save_vote(&Vote::new(2, 3))).expect("the write must succeed");
    disk.power_loss(0);
    let mut store = start(&disk);
    assert_eq!(log_ids(&mut store), ids(1, 1..=3));
    let durable = DurableLog { vote: Some(Vote::new(2, 3)), last: Some(id(1, 3)) };
    assert_eq!(store.durable(), durable);
}

#[test]
fn only_synced_entries_count_as_durable() {
    let disk = SimDisk::new();
    let mut store = start(&disk);
    block_on(append(&mut store, entries(1, 1..=1))).expect("the write must succeed");
    disk.block_syncs();
    store.append_entries(&entries(1, 2..=2)).expect("openraft must not wait");
    assert_eq!(log_ids(&mut store), ids(1, 1..=2), "followers get the entry");
    assert_eq!(store.durable().last, Some(id(1, 1)));
    assert_eq!(store.synced(2).now_or_never(), None, "the fsync still runs");
    assert_eq!(
        store.synced(1).now_or_never(),
        Some(Ok(())),
        "a durable entry must not wait for the fsync of the next one"
    );
    assert!(store.is_stalled(Duration::ZERO));
    assert!(!store.is_stalled(Duration::MAX));
    assert!(store.save_vote(&Vote::new(2, 3)).now_or_never().is_none(), "the vote must wait for the fsync too");
    assert_eq!(store.durable().vote, None);
    disk.power_loss(0);
    assert_eq!(log_ids(&mut start(&disk)), ids(1, 1..=1));
}

#[test]
fn an_fsync_makes_all_earlier_appends_durable() {
    let disk = SimDisk::new();
    let mut store = start(&disk);
    disk.block_syncs();
    for index in 1..=3 {
        store.append_entries(&entries(1, index..=index)).expect("not waiting");
    }
    disk.release_syncs();
    block_on(store.synced(2)).expect("the fsync must succeed");
    assert!(store.durable().last >= Some(id(1, 2)));
    block_on(store.truncate_after(Some(id(1, 1)))).expect("the write must succeed");
    assert_eq!(store.durable().last, Some(id(1, 1)));
    disk.power_loss(0);
    assert_eq!(log_ids(&mut start(&disk)), ids(1, 1..=1));
}

#[test]
fn a_restarted_node_knows_no_leader() {
    let disk = SimDisk::new();
    let mut store = start(&disk);
    block_on(store.save_vote(&Vote::new_committed(5, 2))).expect("the write must succeed");
    disk.kill();
    let mut store = start(&disk);
    assert_eq!(block_on(store.read_vote()).expect("readable"), Some(Vote::new(5, 2)));
    assert_eq!(store.durable().vote, Some(Vote::new_committed(5, 2)));
}

#[test]
fn refuses_every_call_after_a_failed_fsync() {
    let disk = SimDisk::new();
    let mut store = start(&disk);
    block_on(append(&mut store, entries(1, 1..=1))).expect("the write must succeed");
    disk.fail_syncs(1);
    block_on(append(&mut store, entries(1, 2..=2))).expect_err("EIO");
    // The disk would report success now.
    block_on(append(&mut store, entries(1, 2..=2))).expect_err("the store must refuse every call after a fault");
    block_on(store.save_vote(&Vote::new(1, 1))).expect_err("the store must refuse every call after a fault");
    block_on(store.truncate_after(Some(id(1, 1)))).expect_err("the store must refuse every call after a fault");
    block_on(store.purge(id(1, 1))).expect_err("the store must refuse every call after a fault");
    block_on(store.try_get_log_entries(..)).expect_err("the store must refuse every call after a fault");
    block_on(store.read_vote()).expect_err("the store must refuse every call after a fault");
    block_on(store.get_log_state()).expect_err("the store must refuse every call after a fault");
    assert_eq!(store.durable().last, Some(id(1, 1)));
    disk.kill();
    assert_eq!(log_ids(&mut start(&disk)), ids(1, 1..=1), "only synced entries survive");
}

#[test]
fn reads_new_entries_like_older_ones() {
    let disk = SimDisk::new();
    let mut store = start(&disk);
    let read = |store: &mut Store, range| {
        let entries = block_on(store.try_get_log_entries(range)).ok()?;
        Some(entries.iter().map(|it| it.log_id).collect::<Vec<_>>())
    };
    block_on(append(&mut store, entries(1, 1..=5))).expect("the write must succeed");
    assert_eq!(read(&mut store, 3..5), Some(ids(1, 3..=4)));
    block_on(store.truncate_after(Some(id(1, 2)))).expect("the write must succeed");
    assert_eq!(read(&mut store, 3..5), Some(vec![]));
    block_on(append(&mut store, entries(2, 3..=4))).expect("the write must succeed");
    assert_eq!(read(&mut store, 3..9), Some(ids(2, 3..=4)));
    block_on(store.purge(id(2, 3))).expect("the write must succeed");
    assert_eq!(read(&mut store, 3..4), Some(vec![]));
    block_on(append(&mut store, entries(2, 5..=5))).expect("the write must succeed");
    disk.fail_syncs(1);
    block_on(append(&mut store, entries(2, 6..=6))).expect_err("EIO");
    let after_fault = read(&mut store, 5..6);
    assert_eq!(after_fault, None, "the store must refuse every call after a fault");
}

#[test]
fn a_failed_fsync_is_reported() {
    let disk = SimDisk::new();
    let mut store = start(&disk);
    disk.fail_syncs(1);
    let error = block_on(append(&mut store, entries(1, 1..=1))).expect_err("EIO");
    assert!(error.to_string().contains("simulated EIO"), "{error}");
    let failed = store.engine().failed().now_or_never().expect("the process must learn of the fault");
    assert!(matches!(failed, StorageFault::Io { during: "syncing", .. }), "{failed:?}");
}

#[test]
fn recovers_from_a_crash_between_truncate_and_append() {
    let disk = SimDisk::new();
    let mut store = start(&disk);
    block_on(append(&mut store, entries(1, 1..=5))).expect("the write must succeed");
    block_on(store.truncate_after(Some(id(1, 2)))).expect("the write must succeed");
    disk.power_loss(0);
    let mut store = start(&disk);
    assert_eq!(log_ids(&mut store), ids(1, 1..=2));
    assert_eq!(store.durable().last, Some(id(1, 2)));
    block_on(append(&mut store, entries(2, 3..=4))).expect("the write must succeed");
    disk.power_loss(0);
    assert_eq!(log_ids(&mut start(&disk)), [ids(1, 1..=2), ids(2, 3..=4)].concat());
}

#[test]
fn purge_survives_power_loss_and_is_the_last_log_id_of_an_empty_log() {
    let disk = SimDisk::new();
    let mut store = start(&disk);
    block_on(append(&mut store, entries(1, 1..=5))).expect("the write must succeed");
    block_on(store.purge(id(1, 3))).expect("the write must succeed");
    disk.power_loss(0);
    let mut store = start(&disk);
    assert_eq!(log_ids(&mut store), ids(1, 4..=5));
    // As after a snapshot that reaches beyond the log.
    block_on(store.purge(id(2, 9))).expect("the write must succeed");
    disk.power_loss(0);
    let mut store = start(&disk);
    let state = block_on(store.get_log_state()).expect("readable");
    assert_eq!((state.last_purged_log_id, state.last_log_id), (Some(id(2, 9)), Some(id(2, 9))));
    assert_eq!(store.durable().last, Some(id(2, 9)));
    block_on(append(&mut store, entries(2, 10..=10))).expect("follows the purge point");
}

#[test]
fn writes_waiting_rows_with_the_next_append() {
    let disk = SimDisk::new();
    let mut store = start(&disk);
    store.add_to_next_append(b"peer/2".to_vec(), b"old".to_vec());
    store.add_to_next_append(b"peer/2".to_vec(), b"new".to_vec());
    assert_eq!(disk.unsynced(), 0, "the row must wait for the next append");
    block_on(append(&mut store, entries(1, 1..=1))).expect("the write must succeed");
    disk.power_loss(0);
    let store = start(&disk);
    assert_eq!(store.engine().get(Family::Meta, b"peer/2"), Ok(Some(b"new".to_vec())));
}

#[test]
fn refuses_a_lower_or_second_vote() {
    let disk = SimDisk::new();
    for lower in [Vote::new(4, 2), Vote::new(5, 3), Vote::new(5, 2)] {
        let mut store = start(&disk);
        block_on(store.save_vote(&Vote::new_committed(5, 2))).expect("the write must succeed");
        block_on(store.save_vote(&lower)).expect_err("a lower or second vote must be refused");
        disk.kill();
        assert_eq!(start(&disk).durable().vote, Some(Vote::new_committed(5, 2)));
        disk.kill();
    }
}

#[test]
fn refuses_an_append_that_would_leave_a_gap() {
    let disk = SimDisk::new();
    let mut store = start(&disk);
    block_on(append(&mut store, entries(1, 1..=2))).expect("the write must succeed");
    block_on(append(&mut store, entries(1, 4..=4))).expect_err("3 is missing");
    disk.kill();
    assert_eq!(log_ids(&mut start(&disk)), ids(1, 1..=2));
}

#[test]
fn reports_a_damaged_log_entry() {
    let disk = SimDisk::new();
    let mut store = start(&disk);
    block_on(append(&mut store, entries(1, 1..=3))).expect("the write must succeed");
    let sound = store.engine().get(Family::Log, &log_key(2)).expect("readable").expect("there");
    let mut flipped = sound.clone();
    flipped[12] ^= 1;
    let misplaced = store.engine().get(Family::Log, &log_key(1)).expect("readable").expect("there");
    for damaged in [Some(flipped), Some(sound[..9].to_vec()), Some(misplaced), None] {
        let mut batch = WriteBatch::new();
        match &damaged {
            Some(value) => batch.put(Family::Log, log_key(2), value.clone()),
            None => batch.delete(Family::Log, log_key(2)),
        }
        let mut store = start(&disk.copy());
        block_on(store.write_synced(batch)).expect("the write must succeed");
        block_on(store.try_get_log_entries(1..4)).expect_err("entry 2 is damaged");
        let fault = store.engine().failed().now_or_never().expect("fatal");
        assert!(matches!(fault, StorageFault::Corrupt { .. }), "{damaged:?}: {fault:?}");
    }
}

#[test]
fn refuses_a_log_with_a_gap_after_its_purge_point() {
    let disk = SimDisk::new();
    let mut store = start(&disk);
    block_on(append(&mut store, entries(1, 1..=5))).expect("the write must succeed");
    block_on(store.purge(id(1, 2))).expect("the write must succeed");
    let mut batch = WriteBatch::new();
    batch.delete(Family::Log, log_key(3));
    block_on(store.write_synced(batch)).expect("the write must succeed");
    disk.kill();
    let opened = LogStore::open(disk.open().expect("the disk must open"));
    assert!(matches!(opened, Err(StorageFault::Corrupt { .. })), "{opened:?}");
}

#[test]
fn limits_the_bytes_of_one_read() {
    let disk = SimDisk::new();
    let mut store = start(&disk);
    let large = |index| {
        let commands = vec![vec![7; 1 << 19]; 2];
        let content = BatchContent { term: 1, leader: 1, commands };
        let payload = EntryPayload::Normal(Batch::new(&content).expect("within limits"));
        Entry { log_id: id(1, index), payload }
    };
    block_on(append(&mut store, (1..=12).map(large))).expect("the write must succeed");
    let limited = block_on(store.limited_get_log_entries(1, 13)).expect("readable");
    assert_eq!(limited[0].log_id, id(1, 1));
    assert_eq!(limited.len(), 1);
    assert_eq!(block_on(store.try_get_log_entries(1..13)).expect("readable").len(), 12);
    assert_eq!(block_on(store.limited_get_log_entries(3, 3)).expect("readable").len(), 0);
}

#[test]
fn every_vote_round_trips_and_no_bytes_panic() {
    let unnamed = Vote::new(3, NO_CANDIDATE);
    assert_eq!(encode_vote(&unnamed), [0, 0, 0, 0, 0, 0, 0, 3, 0, 0], "as every release stores it");
    for vote in [unnamed, Vote::new(3, 9), Vote::new_committed(u64::MAX, u64::MAX)] {
        let bytes = encode_vote(&vote);
        assert_eq!(decode_vote(&bytes), Some(vote));
        for cut in 0..bytes.len() {
            assert_ne!(decode_vote(&bytes[..cut]), Some(vote));
        }
    }
}

#[cfg(not(madsim))]
mod openraft_suite;
