//! The storage engine of a simulated node: the product's own simulated engine with a recorder around it. It
//! can also crash a node at one exact write. With a planted fault, it breaks a promise of the storage engine.
//!
//! ```text
//!   node ──write──▶ RecordedEngine ─(fault?)─▶ SimEngine on a SimDisk
//!                        └─▶ RunObservations: votes, applied entries, leaves, as the node assumes them stored
//! ```
//!
//! The recorder decodes the stored bytes itself, with the record layouts that `log_store`, `record` and `archive`
//! document.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::world;
use redlatch_journal::State;
use redlatch_proto::v1;
use redlatch_store::{Durability, Engine, Family, Op, Row, SimDisk, SimEngine, StorageFault, WriteBatch, unframed};
use redlatch_types::Digest;

use crate::facts;
use crate::observations::{DiskEvent, Elected, RunObservations, VoteSeen};
use crate::organism::node_name;
use crate::process::RunContext;
use crate::replayed_messages::PeerMessage;
use crate::trace::{What, Who, Word};

const VOTE: &[u8] = b"raft/vote";
const PURGED: &[u8] = b"raft/purged";
const APPLIED: &[u8] = b"sm/applied";
const COSIGNED: &[u8] = b"cosign/last";
/// A key that sorts after every key of the log.
const LOG_END: [u8; 9] = [u8::MAX; 9];

/// The node whose disk drops leaves under [`DiskBug::LeavesDropped`].
const NODE_WITHOUT_SOME_LEAVES: u64 = 3;

/// How much later the real sync comes under [`DiskBug::AppendAnsweredEarly`].
const SYNC_DELAY: Duration = Duration::from_millis(300);

/// A promise of the storage engine that a planted fault breaks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DiskBug {
    /// None: the disk keeps all promises.
    #[default]
    None,
    /// Reports appends to the log as synced and never syncs them.
    AppendUnsynced,
    /// Reports appends to the log as synced 300 ms too early.
    AppendAnsweredEarly,
    /// Reports votes as synced and never syncs them.
    VoteUnsynced,
    /// Drops some leaves of applied entries, on one node.
    LeavesDropped,
}

/// A write after which a node is to lose power.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrashAt {
    /// The log was truncated, and the entries that replace its tail are not appended yet.
    Truncate,
}

/// A crash trap that a node's storage engine shares with the world.
#[derive(Clone, Default)]
pub struct CrashTrap(Arc<Mutex<TrapState>>);

#[derive(Default)]
struct TrapState {
    crash_at: Option<CrashAt>,
    triggered: bool,
}

impl CrashTrap {
    /// Arms the trap: the next such write is synced, and the node never gets an answer.
    pub fn arm(&self, at: CrashAt) {
        *self.lock() = TrapState { crash_at: Some(at), triggered: false };
    }

    /// Disarms the trap.
    pub fn disarm(&self) {
        *self.lock() = TrapState::default();
    }

    /// Whether the trap was triggered.
    pub fn was_triggered(&self) -> bool {
        self.lock().triggered
    }

    /// Triggers the trap if it is armed for this kind of write. Returns whether it did.
    fn triggers(&self, what: Option<CrashAt>) -> bool {
        let mut armed = self.lock();
        let triggers = what.is_some() && armed.crash_at == what;
        if triggers {
            *armed = TrapState { crash_at: None, triggered: true };
        }
        triggers
    }

    fn lock(&self) -> MutexGuard<'_, TrapState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The storage engine of a node from one start to the next.
#[derive(Clone)]
pub struct RecordedEngine {
    inner: SimEngine,
    node: u64,
    context: RunContext,
    log: Arc<Mutex<LogMirror>>,
    crash_trap: CrashTrap,
    disk_bug: DiskBug,
    /// The last applied index when the disk was opened. The node applies entries up to this index again.
    applied_at_opening: u64,
}

impl std::fmt::Debug for RecordedEngine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "RecordedEngine({})", self.node)
    }
}

/// The recorder's copy of the Raft log. It is needed to find the entry of an applied index.
#[derive(Default)]
struct LogMirror {
    /// By index: term and digest of the entry.
    entries: BTreeMap<u64, (u64, Digest)>,
    /// The last applied index that was recorded.
    applied: u64,
    /// The term in which this node leads, according to its vote.
    leading_term: Option<u64>,
}

/// What the recorder needs from a batch of writes.
#[derive(Default)]
struct BatchSummary {
    vote: Option<VoteSeen>,
    applied: Option<u64>,
    /// Position and bytes of each new leaf of the journal.
    leaves: Vec<(u64, Vec<u8>)>,
    /// Size and root of the head that the node cosigns with this batch.
    cosigned: Option<(u64, Digest)>,
    /// Whether the batch appends entries to the Raft log.
    appends: bool,
    /// The kind of this write, if a crash trap can be armed for it.
    crash_point: Option<CrashAt>,
}

impl RecordedEngine {
    /// Opens a disk and records what it contains.
    pub fn open(
        disk: &SimDisk,
        node: u64,
        context: &RunContext,
        crash_trap: &CrashTrap,
        disk_bug: DiskBug,
    ) -> Result<RecordedEngine, StorageFault> {
        let inner = disk.open()?;
        let mut engine = RecordedEngine {
            inner,
            node,
            context: context.clone(),
            log: Arc::default(),
            crash_trap: crash_trap.clone(),
            disk_bug,
            applied_at_opening: 0,
        };
        engine.applied_at_opening = engine.record_opening()?;
        Ok(engine)
    }

    /// Records the contents of the disk. Returns the last applied index.
    fn record_opening(&self) -> Result<u64, StorageFault> {
        let vote = self.inner.get(Family::Meta, VOTE)?.as_deref().and_then(vote_in);
        let applied = self.inner.get(Family::Meta, APPLIED)?.as_deref().and_then(applied_in);
        for (key, value) in self.inner.scan(Family::Log, &[], &LOG_END, usize::MAX)? {
            self.mirror().append(&key, &value);
        }
        let opened = DiskEvent::Opened { vote, applied };
        self.observed().disks.entry(self.node).or_default().push(opened);
        if let Some(applied) = applied {
            self.record_applied(applied);
        }
        Ok(applied.unwrap_or_default())
    }

    /// Records every entry up to `index` as applied by this node.
    fn record_applied(&self, index: u64) {
        let mut mirror = self.mirror();
        let from = mirror.applied.min(index);
        let reached: Vec<(u64, (u64, Digest))> =
            mirror.entries.range(from..=index).map(|(at, entry)| (*at, *entry)).collect();
        mirror.applied = index;
        let mut observed = self.observed();
        for (at, entry) in reached {
            RunObservations::observe(&mut observed.entries, at, entry, self.node);
        }
    }

    /// Records the node's log if this batch shows that the node has just won an election. The winner stores a committed
    /// vote for itself.
    fn record_election(&self, summary: &BatchSummary) {
        let won = summary.vote.filter(|vote| vote.committed);
        let Some(VoteSeen { term, .. }) = won.filter(|vote| vote.candidate == Some(self.node)) else {
            return;
        };
        let mirror = self.mirror();
        let first = mirror.entries.keys().next();
        let from = first.copied().unwrap_or(mirror.applied + 1);
        let log = mirror.entries.clone();
        let mut observed = self.observed();
        let applied = observed.entries.keys().next_back().copied();
        observed.elected.entry(term).or_insert(Elected {
            node: self.node,
            from,
            log,
            applied: applied.unwrap_or_default(),
        });
    }

    /// Records a batch that the node considers stored.
    fn record(&self, summary: BatchSummary) {
        if let Some(index) = summary.applied {
            self.record_applied(index);
        }
        if let Some(VoteSeen { term, candidate, committed }) = summary.vote {
            let candidate = Word(node_name(candidate.unwrap_or_default()));
            let what = if committed {
                let leader = candidate;
                What::Follows { leader, term }
            } else {
                What::Votes { candidate, term }
            };
            self.context.note(Who::Node(self.node), what);
        }
        let now_us = self.context.now_us();
        let is_always_cosigned = summary.leaves.iter().any(|(_, leaf)| facts::is_always_cosigned(leaf));
        let mut observed = self.observed();
        for (position, leaf) in summary.leaves {
            if observed.take_leaf(now_us, position, &leaf, self.node) {
                let what = facts::leaf_event(position, &leaf);
                self.context.note(Who::Node(self.node), what);
            }
        }
        if let Some((size, root)) = summary.cosigned {
            if !is_always_cosigned {
                observed.cosigned.entry(self.node).or_default().insert(size);
            }
            observed.sign(size, root, &node_name(self.node));
        }
        let events = observed.disks.entry(self.node).or_default();
        events.extend(summary.applied.map(DiskEvent::Applied));
        events.extend(summary.vote.map(DiskEvent::Voted));
        if let Some(VoteSeen { term, candidate: Some(leader), committed: true }) = summary.vote {
            RunObservations::observe(&mut observed.leaders, term, leader, self.node);
        }
    }

    /// After a real sync: records that everything applied before it is durable.
    fn record_sync(&self, applied: u64) {
        let mut observed = self.observed();
        let events = observed.disks.entry(self.node).or_default();
        events.push(DiskEvent::AppliedSynced(applied));
    }

    /// Reconstructs the message that the node sends once this write is durable: a leader's append, or a candidate's
    /// vote request. `None` for any other write. The world keeps these messages, so that a fault can deliver them
    /// again. If the batch has a vote, this also notes whether the node leads.
    fn message(&self, summary: &BatchSummary, ops: &[Op]) -> Option<PeerMessage> {
        let mut mirror = self.mirror();
        let log_id = |(index, (term, _)): (&u64, &(u64, Digest))| v1::RaftLogId { term: *term, index: *index };
        if let Some(vote) = summary.vote {
            let is_own_vote = vote.candidate == Some(self.node);
            mirror.leading_term = (is_own_vote && vote.committed).then_some(vote.term);
            return (is_own_vote && !vote.committed).then(|| {
                PeerMessage::Vote(v1::VoteRequest {
                    sender: self.node,
                    vote: Some(self.vote(vote.term, false)),
                    last_log_id: mirror.entries.last_key_value().map(log_id),
                })
            });
        }
        let term = mirror.leading_term.filter(|_| summary.appends)?;
        let appended: Vec<(u64, Vec<u8>)> = ops.iter().filter_map(appended).collect();
        let first = appended.first()?.0;
        let previous = mirror.entries.get_key_value(&first.checked_sub(1)?)?;
        Some(PeerMessage::Append(v1::AppendRequest {
            sender: self.node,
            vote: Some(self.vote(term, true)),
            previous: Some(log_id(previous)),
            // The disk does not store the commit index. The follower learns it from a later message.
            committed: None,
            entries: appended.into_iter().map(|(_, entry)| entry).collect(),
            rows: Vec::new(),
        }))
    }

    fn vote(&self, term: u64, committed: bool) -> v1::RaftVote {
        v1::RaftVote { term, node: Some(self.node), committed }
    }

    /// Whether the planted fault skips the sync of this batch.
    fn breaks_promise_for(&self, summary: &BatchSummary) -> bool {
        match self.disk_bug {
            DiskBug::None | DiskBug::LeavesDropped => false,
            DiskBug::AppendUnsynced | DiskBug::AppendAnsweredEarly => summary.appends,
            DiskBug::VoteUnsynced => summary.vote.is_some(),
        }
    }

    /// Removes every sixteenth leaf from a batch, if the planted fault is [`DiskBug::LeavesDropped`].
    fn without_some_leaves(&self, batch: WriteBatch) -> WriteBatch {
        if self.disk_bug != DiskBug::LeavesDropped || self.node != NODE_WITHOUT_SOME_LEAVES {
            return batch;
        }
        let mut remaining = WriteBatch::new();
        for op in batch.into_ops() {
            match op {
                Op::Put { family: Family::Leaves, key, .. } if index_of(&key).is_some_and(|at| at % 16 == 9) => {}
                Op::Put { family, key, value } => remaining.put(family, key, value),
                Op::Delete { family, key } => remaining.delete(family, key),
                Op::DeleteRange { family, from, to } => remaining.delete_range(family, from, to),
            }
        }
        remaining
    }

    fn mirror(&self) -> MutexGuard<'_, LogMirror> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn observed(&self) -> MutexGuard<'_, RunObservations> {
        self.context.observed()
    }
}

/// Index and bytes of the entry that an operation appends to the log.
fn appended(op: &Op) -> Option<(u64, Vec<u8>)> {
    match op {
        Op::Put { family: Family::Log, key, value } => {
            index_of(key).zip(unframed("entry", value).ok().map(<[u8]>::to_vec))
        }
        _ => None,
    }
}

impl LogMirror {
    fn append(&mut self, key: &[u8], value: &[u8]) {
        let entry = index_of(key).zip(unframed("entry", value).ok());
        if let Some((index, entry)) = entry
            && let Some(term) = entry.first_chunk::<8>()
        {
            self.entries.insert(index, (u64::from_be_bytes(*term), Digest::of(entry)));
        }
    }

    /// Applies a batch's changes to the copy of the log.
    fn change(&mut self, ops: &[Op]) {
        for op in ops {
            match op {
                Op::Put { family: Family::Log, key, value } => self.append(key, value),
                Op::DeleteRange { family: Family::Log, from, to } => {
                    let last = index_of(to).unwrap_or(u64::MAX);
                    let first = index_of(from).unwrap_or_default();
                    self.entries.retain(|index, _| *index < first || *index >= last);
                }
                _ => {}
            }
        }
    }
}

impl BatchSummary {
    fn of(batch: &WriteBatch) -> BatchSummary {
        let mut summary = BatchSummary::default();
        // A purge deletes a range of the log too, but it is not a truncation.
        let purges = batch.ops().iter().any(|op| matches!(op, Op::Put { key, .. } if key == PURGED));
        for op in batch.ops() {
            match op {
                Op::Put { family: Family::Meta, key, value } if key == VOTE => {
                    summary.vote = vote_in(value);
                }
                Op::Put { family: Family::Meta, key, value } if key == APPLIED => {
                    summary.applied = applied_in(value);
                }
                Op::Put { family: Family::Meta, key, value } if key == COSIGNED => {
                    summary.cosigned = tree_head_in(value);
                }
                Op::Put { family: Family::Leaves, key, value } => {
                    summary.leaves.extend(index_of(key).map(|at| (at, value.clone())));
                }
                Op::Put { family: Family::Log, .. } => summary.appends = true,
                Op::DeleteRange { family: Family::Log, .. } if !purges => {
                    summary.crash_point = Some(CrashAt::Truncate);
                }
                _ => {}
            }
        }
        summary
    }
}

impl Engine for RecordedEngine {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, StorageFault> {
        self.inner.get(family, key)
    }

    fn scan(&self, family: Family, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StorageFault> {
        self.inner.scan(family, from, to, limit)
    }

    fn last(&self, family: Family) -> Result<Option<Row>, StorageFault> {
        self.inner.last(family)
    }

    fn write(
        &self,
        batch: WriteBatch,
        durability: Durability,
    ) -> impl Future<Output = Result<(), StorageFault>> + Send + 'static {
        let summary = BatchSummary::of(&batch);
        self.mirror().change(batch.ops());
        let message = self.message(&summary, batch.ops());
        self.record_election(&summary);
        let skips_sync = durability == Durability::Synced && self.breaks_promise_for(&summary);
        let write_durability = if skips_sync { Durability::Buffered } else { durability };
        let applied_before = self.mirror().applied;
        // The order of writes is fixed here, not when the future is polled.
        let written = self.inner.write(self.without_some_leaves(batch), write_durability);
        let this = self.clone();
        async move {
            written.await?;
            message.into_iter().for_each(|message| this.context.sent_messages.keep(message));
            if write_durability == Durability::Synced {
                this.record_sync(applied_before);
            } else if skips_sync && this.disk_bug == DiskBug::AppendAnsweredEarly {
                world::spawn(sync_after_delay(this.inner.clone()));
            }
            if this.crash_trap.triggers(summary.crash_point) {
                return std::future::pending().await;
            }
            this.record(summary);
            Ok(())
        }
    }

    fn record_fault(&self, fault: StorageFault) -> StorageFault {
        self.inner.record_fault(fault)
    }

    fn failed(&self) -> impl Future<Output = StorageFault> + Send + 'static {
        self.inner.failed()
    }

    fn show_state(&self, index: u64, state: &State) {
        let digest = self.context.show_state(self.node, index, &state.authority);
        if index > self.applied_at_opening {
            let applied = What::Applied {
                index,
                leaves: state.log.frontier.size(),
                state: Word(digest.to_string()[..12].to_owned()),
            };
            self.context.note(Who::Node(self.node), applied);
        }
    }
}

/// Makes all earlier writes durable, with an empty synced write.
async fn sync_after_delay(engine: SimEngine) {
    world::sleep(SYNC_DELAY).await;
    engine
        .write(WriteBatch::new(), Durability::Synced)
        .await
        .ignore("after a storage fault, the engine itself ends the process");
}

fn index_of(key: &[u8]) -> Option<u64> {
    key.try_into().ok().map(u64::from_be_bytes)
}

/// Decodes a vote. Its layout is the term (u64), a byte that says whether a candidate (u64) follows, and a byte that
/// says whether the vote is committed.
fn vote_in(value: &[u8]) -> Option<VoteSeen> {
    let (term, rest) = unframed("vote", value).ok()?.split_first_chunk::<8>()?;
    let (candidate, committed) = match rest {
        [0, committed] => (None, *committed),
        [1, candidate @ .., committed] => (index_of(candidate), *committed),
        _ => return None,
    };
    Some(VoteSeen { term: u64::from_be_bytes(*term), candidate, committed: committed == 1 })
}

/// Decodes size and root of the head that was cosigned last.
fn tree_head_in(value: &[u8]) -> Option<(u64, Digest)> {
    let head = unframed("cosigned", value).ok()?;
    let (size, root) = head.split_first_chunk::<8>()?;
    Some((u64::from_be_bytes(*size), Digest(root.try_into().ok()?)))
}

/// Decodes the last applied index. The record begins with term and index.
fn applied_in(value: &[u8]) -> Option<u64> {
    let (_, rest) = unframed("applied", value).ok()?.split_first_chunk::<8>()?;
    rest.first_chunk::<8>().map(|index| u64::from_be_bytes(*index))
}

#[cfg(test)]
mod tests {
    use redlatch_store::framed;

    use super::*;

    #[test]
    fn decodes_votes_heads_and_applied_indexes() {
        let vote = [&7_u64.to_be_bytes()[..], &[1], &3_u64.to_be_bytes(), &[1]].concat();
        let seen = VoteSeen { term: 7, candidate: Some(3), committed: true };
        assert_eq!(vote_in(&framed(&vote)), Some(seen));
        let without_candidate = [&7_u64.to_be_bytes()[..], &[0, 0]].concat();
        let seen = VoteSeen { term: 7, candidate: None, committed: false };
        assert_eq!(vote_in(&framed(&without_candidate)), Some(seen));
        let applied = [&2_u64.to_be_bytes()[..], &9_u64.to_be_bytes(), &[0, 1, 2]].concat();
        assert_eq!(applied_in(&framed(&applied)), Some(9));
        let head = [&11_u64.to_be_bytes()[..], &[0; 32]].concat();
        assert_eq!(tree_head_in(&framed(&head)), Some((11, Digest::ZERO)));
        assert_eq!((vote_in(b"damaged"), applied_in(b"damaged")), (None, None));
    }

    #[test]
    fn the_log_mirror_follows_the_log() {
        let entry = |term: u64| framed(&[&term.to_be_bytes()[..], b"rest"].concat());
        let mut batch = WriteBatch::new();
        for (index, term) in [(1_u64, 1), (2, 1), (3, 2), (4, 2)] {
            batch.put(Family::Log, index.to_be_bytes(), entry(term));
        }
        batch.delete_range(Family::Log, 4_u64.to_be_bytes(), LOG_END);
        batch.delete_range(Family::Log, 0_u64.to_be_bytes(), 2_u64.to_be_bytes());
        let mut mirror = LogMirror::default();
        mirror.change(batch.ops());
        let remaining: Vec<(u64, u64)> = mirror.entries.iter().map(|(index, (term, _))| (*index, *term)).collect();
        assert_eq!(remaining, [(2, 1), (3, 2)]);
        assert_eq!(BatchSummary::of(&batch).crash_point, Some(CrashAt::Truncate));
        batch.put(Family::Meta, PURGED, "point");
        assert_eq!(BatchSummary::of(&batch).crash_point, None);
    }
}
