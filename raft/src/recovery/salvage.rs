//! Reads the journal of a node that does not run, after a majority of the nodes is lost.
//!
//! ```text
//!   leaves ─▶ 0 … applied │ end of the log: entries that the node had not applied yet
//!                         └▶ applied here, as a new leader would ─▶ more leaves
//! ```
//!
//! The end of the log matters, because the lost majority may have acknowledged a command that this node has only in its
//! log. A recovery collects these leaves for the new history.
//!
//! Nothing in the store changes. Nothing here is proven either: the caller checks every leaf again by the journal's
//! rules.

use openraft::{EntryPayload, RaftLogReader};
use redlatch_journal::State;
use redlatch_store::{Engine, Family, StorageFault};
use redlatch_types::Digest;

use crate::apply::base;
use crate::apply::record::{AppliedRecord, LeafGap};
use crate::archive::Archive;
use crate::log::admission::{AdmittedBatch, admit_batch};
use crate::log::log_store::LogStore;

/// The store of a node that does not run.
#[derive(Debug)]
pub struct StoppedStore<E> {
    engine: E,
}

/// The result of applying the entries at the end of a log, which the node had not applied yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEnd {
    /// The new leaves. They follow the leaves that the node had applied.
    pub leaves: Vec<Vec<u8>>,
    /// Term of the last entry. If the logs of two nodes differ, a majority may have acknowledged the log that ends with
    /// the higher term and index.
    pub term: u64,
    /// Index of the last entry.
    pub index: u64,
}

impl<E: Engine> StoppedStore<E> {
    /// Reads the store in `engine`.
    pub fn new(engine: E) -> Self {
        Self { engine }
    }

    /// Returns the number of leaves that the node had applied. If it still lacked leaves after a snapshot, only those
    /// before the first missing leaf count.
    pub fn size(&self) -> Result<u64, StorageFault> {
        if let Some(gap) = LeafGap::stored(&self.engine)? {
            return Ok(gap.from);
        }
        let last = self.engine.last(Family::Leaves)?;
        let position = last.and_then(|(key, _)| <[u8; 8]>::try_from(key).ok());
        Ok(position.map_or(0, |key| u64::from_be_bytes(key).saturating_add(1)))
    }

    /// Digest of the act that began the history of this store. `None` in the first history, and if
    /// the log of a restored store has not begun yet.
    pub fn begun_by(&self) -> Result<Option<Digest>, StorageFault> {
        if !self.has_log()? {
            return Ok(None);
        }
        Ok(base::stored(&self.engine)?.map(|base| base.act))
    }

    /// Whether the log has an entry. The log of a restored store is empty until its history begins.
    pub fn has_log(&self) -> Result<bool, StorageFault> {
        let log = LogStore::open(self.engine.clone())?;
        Ok(log.durable().last.is_some())
    }

    /// Consecutive leaves of `[from, to)`, up to the first one that is not stored.
    pub fn leaves(&self, from: u64, to: u64) -> Result<Vec<Vec<u8>>, StorageFault> {
        Archive::new(self.engine.clone()).leaves(from, to, usize::MAX)
    }

    /// Applies the entries that the node had not applied, and returns their leaves. `state` must be the state after the
    /// node's stored leaves. Returns `None` if the log is empty, or if the node lacked leaves.
    ///
    /// # Errors
    /// Any fault of the store. `Corrupt` if an entry is missing.
    pub async fn log_end(&self, mut state: State) -> Result<Option<LogEnd>, StorageFault> {
        if LeafGap::stored(&self.engine)?.is_some() {
            return Ok(None);
        }
        let mut log = LogStore::open(self.engine.clone())?;
        let Some(last) = log.durable().last else {
            return Ok(None);
        };
        let applied = AppliedRecord::stored(&self.engine)?;
        let mut next = applied.map_or(0, |it| it.log_id.index.saturating_add(1));
        let mut leaves = Vec::new();
        while next <= last.index {
            let end = last.index.saturating_add(1);
            let entries = log.limited_get_log_entries(next, end).await;
            let entries = entries.map_err(|error| corrupt(error.to_string()))?;
            if entries.first().map(|entry| entry.log_id.index) != Some(next) {
                return Err(corrupt(format!("entry {next} is missing")));
            }
            for entry in entries {
                next = entry.log_id.index.saturating_add(1);
                let EntryPayload::Normal(batch) = &entry.payload else {
                    continue;
                };
                if let Some(AdmittedBatch { entry, commands }) = admit_batch(batch, &entry.log_id) {
                    leaves.extend(state.apply_admitted(entry, &commands).leaves);
                }
            }
        }
        Ok(Some(LogEnd { leaves, term: last.leader_id.term, index: last.index }))
    }
}

fn corrupt(detail: String) -> StorageFault {
    StorageFault::Corrupt { what: "raft log".into(), detail }
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;
    use openraft::storage::RaftLogStorageExt;
    use redlatch_journal::EntryId;
    use redlatch_store::{Durability, SimDisk, SimEngine, WriteBatch};

    use super::*;
    use crate::apply::record::{APPLIED_KEY, GAP_KEY};
    use crate::archive;
    use crate::log::batch::{Batch, BatchContent};
    use crate::log::config::{Entry, LogId, StoredMembership};
    use crate::recovery::seed::seed;
    use redlatch_kit::{MAIN, NO_COMMIT, World, recovery_act};

    fn log_id(index: u64) -> LogId {
        LogId::new_term_index(1, index)
    }

    /// A log with the entries of `world`, after one entry without commands. The node has applied
    /// the first `applied` entries with commands. Returns their number of leaves too.
    fn store(world: &World, applied: usize) -> (SimEngine, usize) {
        let engine = SimDisk::new().open().expect("the disk must open");
        let mut log = LogStore::open(engine.clone()).expect("a new log");
        let first = Entry { log_id: log_id(0), payload: EntryPayload::Blank };
        let batches = (1..).zip(&world.entries).map(|(index, commands)| {
            let content = BatchContent { term: 1, leader: 1, commands: commands.clone() };
            Entry { log_id: log_id(index), payload: EntryPayload::Normal(Batch::new(&content).expect("small")) }
        });
        let entries: Vec<Entry> = std::iter::once(first).chain(batches).collect();
        block_on(log.blocking_append(entries)).expect("written");
        block_on(log.synced(u64::MAX)).expect("synced");

        let mut state = State::new();
        let mut batch = WriteBatch::new();
        for (index, commands) in (1..).zip(&world.entries[..applied]) {
            let at = EntryId { term: 1, leader: 1, index };
            let result = state.apply(at, commands);
            archive::put(&mut batch, result.first_leaf, result.leaves, &[], []);
        }
        let record = AppliedRecord { log_id: log_id(applied as u64), membership: StoredMembership::default() };
        batch.put(Family::Meta, APPLIED_KEY, record.to_bytes());
        block_on(engine.write(batch, Durability::Synced)).expect("written");
        let size = usize::try_from(state.size_and_root().size).expect("small");
        (engine, size)
    }

    fn state_after(leaves: &[Vec<u8>]) -> State {
        let mut state = State::new();
        for leaf in leaves {
            state.replay(leaf).expect("an event");
        }
        state
    }

    #[test]
    fn the_end_of_the_log_leads_to_the_leaves_that_were_not_applied() {
        let mut world = World::new();
        world.land(MAIN, NO_COMMIT, 1);
        for applied in 0..=world.entries.len() {
            let (engine, size) = store(&world, applied);
            let stopped = StoppedStore::new(engine);
            assert_eq!(stopped.size().expect("readable"), size as u64);
            let leaves = stopped.leaves(0, u64::MAX).expect("readable");
            assert_eq!(leaves, world.leaves[..size]);
            let end = block_on(stopped.log_end(state_after(&leaves))).expect("readable");
            let end = end.expect("the log is not empty");
            assert_eq!(end.leaves, world.leaves[size..], "{applied} entries");
            assert_eq!((end.term, end.index), (1, world.entries.len() as u64));
        }
    }

    #[test]
    fn tells_which_act_has_begun_the_log() {
        let world = World::new();
        let (in_first_history, _) = store(&world, 0);
        let first = StoppedStore::new(in_first_history).begun_by();
        assert_eq!(first, Ok(None));
        let act = recovery_act(&world, |_| {});
        let engine = SimDisk::new().open().expect("the disk must open");
        let leaves = world.leaves.iter().cloned().map(Ok);
        let seeded = seed(&engine, leaves, &[], act.envelope(), &mut |_| {});
        seeded.expect("the act must follow");
        let restored = StoppedStore::new(engine.clone());
        assert_eq!(restored.begun_by(), Ok(None));
        let mut log = LogStore::open(engine).expect("a new log");
        let entry = Entry { log_id: log_id(0), payload: EntryPayload::Blank };
        block_on(log.blocking_append(vec![entry])).expect("written");
        block_on(log.synced(u64::MAX)).expect("synced");
        assert_eq!(restored.begun_by(), Ok(Some(act.envelope().digest())));
    }

    #[test]
    fn a_node_that_lacks_leaves_shows_only_those_before_them() {
        let world = World::new();
        let (engine, size) = store(&world, world.entries.len());
        let gap = LeafGap { from: 1, to: size as u64 };
        let mut batch = WriteBatch::new();
        batch.put(Family::Meta, GAP_KEY, gap.to_bytes());
        block_on(engine.write(batch, Durability::Synced)).expect("written");
        let stopped = StoppedStore::new(engine);
        assert_eq!(stopped.size().expect("readable"), 1);
        let end = block_on(stopped.log_end(State::new())).expect("readable");
        assert_eq!(end, None);
    }
}
