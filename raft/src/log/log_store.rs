//! The Raft log and vote on an [`Engine`]. It implements openraft's `RaftLogStorage`.
//!
//! | family | key | value, after a checksum | written |
//! |---|---|---|---|
//! | `Log` | index, u64 big-endian | the entry as [`crate::log::entry`] encodes it | synced, per append |
//! | `Meta` | `raft/vote` | term u64, candidate (0, or 1 and u64), committed u8 | synced |
//! | `Meta` | `raft/purged` | term u64, index u64 | synced, with the deletion |
//!
//! An append is one synced batch. Readers see it at once, so a leader sends the entries during its own
//! fsync. openraft counts and acknowledges this node's copy only after the fsync. It may apply a
//! committed entry earlier, so `machine` waits for [`LogStore::synced`].
//!
//! This module does not detect a disk that has lost data. For that, each node keeps a table of what its peers have
//! acknowledged (`peers`). Changed rows of that table are written together with the next append, so they cost no fsync
//! of their own.
//!
//! Every fault is final, and every later call fails. This module does not apply entries.

use std::cmp::Ordering;
use std::collections::VecDeque;
use std::fmt::{self, Debug};
use std::ops::{Bound, Range, RangeBounds};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{EntryPayload, LogIdOptionExt, OptionalSend, RaftLogReader};
use redlatch_base::world::{self, Monotonic};
use redlatch_store::{Durability, Engine, Family, Row, StorageFault, WriteBatch, framed, unframed};

use crate::log::admission::EarlyAdmissions;
use crate::log::config::{Entry, LeaderId, LogId, Membership, NO_CANDIDATE, StorageError, TypeConfig, Vote};
use crate::log::entry;
use crate::log::recent_entries::RecentEntries;
use crate::planted::Bug;

const VOTE_KEY: &[u8] = b"raft/vote";
const PURGED_KEY: &[u8] = b"raft/purged";

/// A key above all keys of the log.
const LOG_END: [u8; 9] = [u8::MAX; 9];

/// Once an AppendEntries message has this many bytes, no further entry is added to it. Messages are small, so that
/// replication still makes progress if the connection often breaks.
const READ_BYTES_MAX: usize = 128 << 10;

/// Rows that one call of the engine reads. The number is small, because each row is an entry of up to 1 MiB.
const READ_ROWS: usize = 4;

/// The synced vote and log end of this node. No crash can lose them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DurableLog {
    /// The vote.
    pub vote: Option<Vote>,
    /// The last log id. If the log is empty, the last purged one.
    pub last: Option<LogId>,
}

/// The log store. Clones share one log, and openraft makes one write at a time.
#[derive(Debug)]
pub struct LogStore<E> {
    shared: Arc<SharedLog<E>>,
}

#[derive(Debug)]
struct SharedLog<E> {
    engine: E,
    /// The early signature checks of entries. Each append starts them, and the state machine takes the results.
    admissions: Arc<EarlyAdmissions>,
    cached: Mutex<CachedLogState>,
}

#[derive(Debug)]
struct CachedLogState {
    durable: DurableLog,
    /// The last log id. Its fsync may still run.
    last: Option<LogId>,
    /// Appends whose fsync still runs, oldest first.
    running: VecDeque<RunningAppend>,
    /// The last entry that was deleted because a snapshot covers it.
    purged: Option<LogId>,
    /// The newest entries, so that most reads need no disk.
    recent: RecentEntries,
    /// Rows of `Meta` that wait for the next append.
    piggybacked_rows: Vec<Row>,
}

/// An append whose fsync may still run.
struct RunningAppend {
    last: LogId,
    since: Monotonic,
    synced: Shared<BoxFuture<'static, Result<(), StorageFault>>>,
}

impl Debug for RunningAppend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RunningAppend({})", self.last)
    }
}

impl<E> Clone for LogStore<E> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared) }
    }
}

impl<E: Engine> LogStore<E> {
    /// Reads the vote and both ends of the log.
    ///
    /// # Errors
    /// `Corrupt` if a record is damaged, or if the log does not follow the last purged entry. Also
    /// any other fault of the engine.
    pub fn open(engine: E) -> Result<Self, StorageFault> {
        let cached = CachedLogState::read(&engine).map_err(|fault| engine.record_fault(fault))?;
        Ok(Self { shared: Arc::new(SharedLog { engine, admissions: Arc::default(), cached: Mutex::new(cached) }) })
    }

    /// The engine that stores the log.
    pub fn engine(&self) -> &E {
        &self.shared.engine
    }

    /// Turns on the signature checks that run while entries are written, and returns the handle from which the state
    /// machine takes their results.
    pub(crate) fn admissions(&self) -> Arc<EarlyAdmissions> {
        self.shared.admissions.enable();
        Arc::clone(&self.shared.admissions)
    }

    /// The synced vote and last entry.
    pub fn durable(&self) -> DurableLog {
        let mut cached = self.cached();
        cached.note_finished_appends();
        cached.durable
    }

    /// Waits until all entries up to the one at `index` are durable on this disk.
    ///
    /// # Errors
    /// Any fault of the engine. The entries may be lost then.
    pub(crate) async fn synced(&self, index: u64) -> Result<(), StorageFault> {
        let covering_fsync = {
            let mut cached = self.cached();
            cached.note_finished_appends();
            if cached.durable.last.is_some_and(|last| last.index >= index) {
                // A later append may still run. These entries do not need its fsync.
                return Ok(());
            }
            // Writes become durable in their order. So wait for the first append that reaches `index`, or for the last
            // append if none does.
            let mut running = cached.running.iter();
            running
                .find(|append| append.last.index >= index)
                .or(cached.running.back())
                .map(|append| append.synced.clone())
        };
        match covering_fsync {
            None => Ok(()),
            Some(synced) => {
                synced.await?;
                self.cached().note_finished_appends();
                Ok(())
            }
        }
    }

    /// Whether an append has been waiting for its fsync for longer than `limit`.
    pub(crate) fn is_stalled(&self, limit: Duration) -> bool {
        let mut cached = self.cached();
        cached.note_finished_appends();
        let oldest = cached.running.front();
        oldest.is_some_and(|append| append.since.elapsed() > limit)
    }

    /// Adds a `Meta` row to the next append, which makes it durable with its fsync. A later row
    /// with the same key replaces a waiting one. Until that append the row exists in memory only.
    pub fn add_to_next_append(&self, key: Vec<u8>, value: Vec<u8>) {
        let mut cached = self.cached();
        cached.piggybacked_rows.retain(|(waiting, _)| *waiting != key);
        cached.piggybacked_rows.push((key, value));
    }

    fn cached(&self) -> MutexGuard<'_, CachedLogState> {
        // The values are plain and replaced as a whole, so they stay usable after a panic
        // elsewhere.
        self.shared.cached.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn write_synced(&self, batch: WriteBatch) -> Result<(), StorageFault> {
        self.engine().write(batch, Durability::Synced).await
    }

    /// Writes entries and starts their fsync.
    fn append_entries(&self, entries: &[Entry]) -> Result<(), StorageFault> {
        let Some(last) = entries.last().map(|entry| entry.log_id) else {
            return Ok(());
        };
        self.check_consecutive(entries)?;
        let mut batch = WriteBatch::new();
        for entry in entries {
            batch.put(Family::Log, log_key(entry.log_id.index), framed(&entry::encode(entry)));
        }
        for (key, value) in std::mem::take(&mut self.cached().piggybacked_rows) {
            batch.put(Family::Meta, key, value);
        }
        let synced = self.engine().write(batch, Durability::Synced);
        let synced = synced.boxed().shared();
        // Poll once without waiting. A failed write returns its error at once, and the fsync may have finished already.
        let finished = synced.clone().now_or_never().transpose()?;
        self.note_append(entries, last, synced, finished.is_some());
        // The disk syncs the entries meanwhile.
        self.shared.admissions.begin(entries);
        Ok(())
    }

    /// Remembers written entries, and that their fsync may still run.
    fn note_append(
        &self,
        entries: &[Entry],
        last: LogId,
        synced: Shared<BoxFuture<'static, Result<(), StorageFault>>>,
        is_synced: bool,
    ) {
        let mut cached = self.cached();
        cached.note_finished_appends();
        cached.last = Some(last);
        for entry in entries {
            cached.recent.push(entry.clone());
        }
        if is_synced || Bug::PromisesUnsynced.planted() {
            cached.running.clear();
            cached.durable.last = Some(last);
        } else {
            cached.running.push_back(RunningAppend { last, since: Monotonic::now(), synced });
        }
    }

    /// Refuses entries that would leave a gap in the log.
    fn check_consecutive(&self, entries: &[Entry]) -> Result<(), StorageFault> {
        let mut last = self.cached().last;
        for entry in entries {
            if last.is_some_and(|last| last.index.checked_add(1) != Some(entry.log_id.index)) {
                return Err(self.engine().record_fault(StorageFault::OutOfOrder {
                    detail: format!("entry {} was appended after {last:?}", entry.log_id),
                }));
            }
            last = Some(entry.log_id);
        }
        Ok(())
    }

    async fn write_vote(&self, vote: Vote) -> Result<(), StorageFault> {
        if self.durable().vote.is_some_and(|old| is_lower(&vote, &old)) {
            return Err(self.engine().record_fault(StorageFault::OutOfOrder {
                detail: format!("vote {vote} was saved after {:?}", self.durable().vote),
            }));
        }
        self.raise_vote(vote, WriteBatch::new()).await
    }

    /// Saves a vote together with `batch`, without comparing it with the stored vote. Apart from openraft's own writes,
    /// this may be called only before openraft runs.
    pub(crate) async fn raise_vote(&self, vote: Vote, mut batch: WriteBatch) -> Result<(), StorageFault> {
        batch.put(Family::Meta, VOTE_KEY, framed(&encode_vote(&vote)));
        self.write_synced(batch).await?;
        self.cached().durable.vote = Some(vote);
        Ok(())
    }

    /// Waits until every append is durable.
    async fn finish_appends(&self) -> Result<(), StorageFault> {
        self.synced(u64::MAX).await
    }

    /// Truncates the log: deletes all entries after `new_last`, or all entries if it is `None`.
    async fn remove_after(&self, new_last: Option<LogId>) -> Result<(), StorageFault> {
        self.finish_appends().await?;
        // The entries may be gone from now on, so they do not count as durable any more.
        {
            let mut cached = self.cached();
            cached.durable.last = new_last;
            cached.last = new_last;
            cached.recent.clear();
        }
        let mut batch = WriteBatch::new();
        batch.delete_range(Family::Log, log_key(new_last.next_index()), LOG_END);
        self.write_synced(batch).await
    }

    /// Purges the log: deletes the entries up to and including `upto`, and stores that log id.
    async fn remove_upto(&self, upto: LogId) -> Result<(), StorageFault> {
        self.finish_appends().await?;
        let mut batch = WriteBatch::new();
        batch.put(Family::Meta, PURGED_KEY, framed(&encode_log_id(&upto)));
        let end = upto.index.checked_add(1).map_or(LOG_END.to_vec(), |next| log_key(next).to_vec());
        batch.delete_range(Family::Log, log_key(0), end);
        self.write_synced(batch).await?;
        let mut cached = self.cached();
        cached.purged = Some(upto);
        cached.recent.clear();
        if cached.last.is_none_or(|last| last.index <= upto.index) {
            cached.last = Some(upto);
            cached.durable.last = Some(upto);
        }
        Ok(())
    }

    /// The last membership in a range of the log.
    pub(crate) fn membership_in(&self, range: Range<u64>) -> Result<Option<Membership>, StorageFault> {
        let entries = self.read(range.start, range.end, usize::MAX)?;
        let last = entries.into_iter().rev().find_map(|entry| match entry.payload {
            EntryPayload::Membership(membership) => Some(membership),
            _ => None,
        });
        Ok(last)
    }

    /// Returns the entries of `[from, to)`. Stops after the entry with which their size reaches `bytes_max`, so the
    /// first entry is returned even if it is larger than that.
    fn read(&self, from: u64, to: u64, bytes_max: usize) -> Result<Vec<Entry>, StorageFault> {
        let recent = self.cached().recent.range(from, to, bytes_max);
        if let Some(recent) = recent {
            // After a fault, reads from memory must fail too. An empty scan reads nothing, but reports such a fault.
            self.engine().scan(Family::Log, &[], &[], 0)?;
            return Ok(recent);
        }
        let mut entries: Vec<Entry> = Vec::new();
        let mut next = from;
        let mut bytes = 0;
        while next < to && bytes < bytes_max {
            let rows = self.engine().scan(Family::Log, &log_key(next), &log_key(to), READ_ROWS)?;
            if rows.is_empty() {
                break;
            }
            for row in &rows {
                let entry = decode_entry(row).map_err(|fault| self.engine().record_fault(fault))?;
                let index = entry.log_id.index;
                if !entries.is_empty() && index != next {
                    return Err(self.engine().record_fault(missing_entry(next)));
                }
                let (_, value) = row;
                bytes += value.len();
                next = index.saturating_add(1);
                entries.push(entry);
                if bytes >= bytes_max {
                    break;
                }
            }
        }
        Ok(entries)
    }
}

impl CachedLogState {
    fn read<E: Engine>(engine: &E) -> Result<Self, StorageFault> {
        let vote = read_meta(engine, VOTE_KEY, "vote", decode_vote)?;
        let purged = read_meta(engine, PURGED_KEY, "purge point", decode_log_id)?;
        let last = engine.last(Family::Log)?.as_ref().map(decode_entry).transpose()?;
        let first = engine.scan(Family::Log, &log_key(0), &LOG_END, 1)?;
        let first_index = first.first().map(decode_entry).transpose()?.map(|entry| entry.log_id.index);
        if let (Some(purged), Some(first_index)) = (purged, first_index)
            && purged.index.checked_add(1) != Some(first_index)
        {
            return Err(missing_entry(purged.index.saturating_add(1)));
        }
        let last = last.map(|entry| entry.log_id).or(purged);
        Ok(Self {
            durable: DurableLog { vote, last },
            last,
            running: VecDeque::new(),
            purged,
            recent: RecentEntries::default(),
            piggybacked_rows: Vec::new(),
        })
    }

    /// Removes the appends whose fsync has ended, and counts their entries as durable.
    fn note_finished_appends(&mut self) {
        let is_synced = |append: &RunningAppend| {
            let synced = append.synced.clone().now_or_never();
            matches!(synced, Some(Ok(())))
        };
        // Writes become durable in their order, so all appends before the last synced one are durable too.
        if let Some(at) = self.running.iter().rposition(is_synced) {
            self.durable.last = Some(self.running[at].last);
            self.running.drain(..=at);
        }
    }
}

impl<E: Engine> RaftLogReader<TypeConfig> for LogStore<E> {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, StorageError> {
        let range = half_open(&range);
        Ok(self.read(range.start, range.end, usize::MAX)?)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, StorageError> {
        Ok(self.read(start, end, READ_BYTES_MAX)?)
    }

    /// Returns the stored vote, always as not committed. openraft reads the vote once, when it starts. With a committed
    /// vote the node would report its old leader and look ready, before it has heard from any leader.
    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        let vote = read_meta(self.engine(), VOTE_KEY, "vote", decode_vote);
        let vote = vote.map_err(|fault| self.engine().record_fault(fault))?;
        Ok(vote.map(|vote| Vote { committed: false, ..vote }))
    }
}

impl<E: Engine> RaftLogStorage<TypeConfig> for LogStore<E> {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, StorageError> {
        let cached = CachedLogState::read(self.engine()).map_err(|fault| self.engine().record_fault(fault))?;
        Ok(LogState { last_purged_log_id: cached.purged, last_log_id: cached.last })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        Ok(self.write_vote(*vote).await?)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        self.append_entries(&entries)?;
        let running = self.cached().running.back().map(|append| append.synced.clone());
        match running {
            None => callback.io_completed(Ok(())),
            Some(synced) => drop(world::spawn(async move { callback.io_completed(synced.await.map_err(Into::into)) })),
        }
        Ok(())
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), StorageError> {
        Ok(self.remove_after(last_log_id).await?)
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), StorageError> {
        Ok(self.remove_upto(log_id).await?)
    }
}

/// Whether `vote` is lower than `old`. Votes for two candidates in one term cannot be ordered, so
/// the second one is treated like a lower vote.
fn is_lower(vote: &Vote, old: &Vote) -> bool {
    matches!(vote.partial_cmp(old), None | Some(Ordering::Less))
}

fn missing_entry(index: u64) -> StorageFault {
    StorageFault::Corrupt { what: "raft log".into(), detail: format!("entry {index} is missing between others") }
}

fn log_key(index: u64) -> [u8; 8] {
    index.to_be_bytes()
}

fn half_open(range: &impl RangeBounds<u64>) -> Range<u64> {
    let from = match range.start_bound() {
        Bound::Included(first) => *first,
        Bound::Excluded(before) => before.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let to = match range.end_bound() {
        Bound::Included(last) => last.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    from..to
}

fn decode_entry(row: &Row) -> Result<Entry, StorageFault> {
    let (key, value) = row;
    let corrupt = |detail: String| StorageFault::Corrupt { what: "raft log entry".into(), detail };
    let entry = entry::decode(unframed("raft log entry", value)?).map_err(|error| corrupt(error.to_string()))?;
    if *key == log_key(entry.log_id.index) {
        Ok(entry)
    } else {
        Err(corrupt(format!("entry {} is under another key", entry.log_id)))
    }
}

fn read_meta<E: Engine, T>(
    engine: &E,
    key: &[u8],
    what: &'static str,
    decode: impl FnOnce(&[u8]) -> Option<T>,
) -> Result<Option<T>, StorageFault> {
    let Some(value) = engine.get(Family::Meta, key)? else {
        return Ok(None);
    };
    let decoded = decode(unframed(what, &value)?);
    decoded.map(Some).ok_or_else(|| StorageFault::Corrupt {
        what: what.into(),
        detail: "the record does not have the expected form".into(),
    })
}

fn encode_vote(vote: &Vote) -> Vec<u8> {
    let mut bytes = vote.leader_id.term.to_be_bytes().to_vec();
    match vote.leader_id.voted_for {
        NO_CANDIDATE => bytes.push(0),
        candidate => {
            bytes.push(1);
            bytes.extend_from_slice(&candidate.to_be_bytes());
        }
    }
    bytes.push(u8::from(vote.committed));
    bytes
}

fn decode_vote(bytes: &[u8]) -> Option<Vote> {
    let (term, rest) = bytes.split_first_chunk()?;
    let (voted_for, committed) = match rest {
        [0, committed] => (NO_CANDIDATE, committed),
        [1, candidate @ .., committed] => (u64::from_be_bytes(candidate.try_into().ok()?), committed),
        _ => return None,
    };
    let leader_id = LeaderId { term: u64::from_be_bytes(*term), voted_for };
    match committed {
        0 => Some(Vote { leader_id, committed: false }),
        1 => Some(Vote { leader_id, committed: true }),
        _ => None,
    }
}

fn encode_log_id(log_id: &LogId) -> Vec<u8> {
    [log_id.leader_id.term.to_be_bytes(), log_id.index.to_be_bytes()].concat()
}

fn decode_log_id(bytes: &[u8]) -> Option<LogId> {
    let (term, index) = bytes.split_first_chunk()?;
    Some(LogId::new_term_index(u64::from_be_bytes(*term), u64::from_be_bytes(index.try_into().ok()?)))
}

#[cfg(test)]
mod tests;
