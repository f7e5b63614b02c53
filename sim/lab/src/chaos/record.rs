//! The *record* of a chaos run: everything that the observer has seen, and every answer that a client has received.
//!
//! During the run, all tasks write to the record through a shared `Log`. Afterwards the checks and the report read it.
//! All times are milliseconds since the beginning of the run.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_types::event::Event;
use redlatch_types::records::{ActionClass, RedScope};
use redlatch_types::{IntentDigest, OutboxEpoch};
use tokio::sync::watch;

use super::schedule::Fault;

/// The time between two steps of an action, named after the later step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Gap {
    Authorize,
    Prepare,
    Commit,
    Claim,
    Move,
}

impl Gap {
    pub(super) const ALL: [Gap; 5] = [Gap::Authorize, Gap::Prepare, Gap::Commit, Gap::Claim, Gap::Move];

    pub(super) fn word(self) -> &'static str {
        match self {
            Gap::Authorize => "authorize",
            Gap::Prepare => "prepare",
            Gap::Commit => "commit",
            Gap::Claim => "claim",
            Gap::Move => "move",
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Record {
    pub(super) organism: String,
    pub(super) date: String,
    pub(super) seed: Option<u64>,
    pub(super) nodes: usize,
    pub(super) duration: u64,
    pub(super) is_interrupted: bool,
    /// The git gate's freshness limit: how old the statuses on which it relies may be when it moves a ref.
    pub(super) freshness: u64,
    /// One explanation for each kind of fault that this machine cannot inject.
    pub(super) not_injected: Vec<String>,
    /// By position: the time at which any node first showed a leaf there, and that leaf.
    pub(super) leaves: BTreeMap<u64, (u64, Event)>,
    /// By node: its journal at the end of the run.
    pub(super) journals: BTreeMap<String, BTreeMap<u64, Event>>,
    /// The size of the journal that the observer had seen when it began to read the final `journals`.
    pub(super) awaited: u64,
    /// The positions that the journal has filled while the run waited for the open landing requests, near its end. A
    /// request that was submitted before this range must have ended before the range ends.
    pub(super) queue_wait: Range<u64>,
    pub(super) attempts: Vec<Attempt>,
    /// The answer to each approval, with the approval's position in the journal.
    pub(super) approvals: Vec<Acknowledged>,
    /// The answer to each backup, with the position of the last saved leaf.
    pub(super) backups: Vec<Acknowledged>,
    /// Why the final backup has failed, if it has. A backup checks the whole journal, and also checks that the journal
    /// continues the earlier backups.
    pub(super) backup_failure: Option<String>,
    /// The number of completed missions.
    pub(super) missions: u64,
    pub(super) statuses: Vec<Status>,
    /// By branch: the time at which the last read of the branch began, and the commit that the read found. The commit
    /// is empty if the branch does not exist.
    pub(super) heads: BTreeMap<String, (u64, String)>,
    pub(super) moves: Vec<Move>,
    /// By Raft term: the time at which the term's leader was first seen, and that leader's name.
    pub(super) leaders: BTreeMap<u64, (u64, String)>,
    pub(super) reds: Vec<Red>,
    pub(super) faults: Vec<Injected>,
    /// If the organism has not recovered from a fault or a stop: what was still wrong. This usually ends the run early.
    pub(super) stall: Option<String>,
}

/// An agent's attempt to land one commit.
#[derive(Clone, Debug)]
pub(super) struct Attempt {
    pub(super) branch: String,
    pub(super) begun: u64,
    pub(super) ended: u64,
    /// What `redlatch land` has answered: the intent and the position of its COMMIT, or why the commit has not landed.
    pub(super) told: Result<(IntentDigest, u64), String>,
}

/// An answer which says that the journal has a leaf at this position.
#[derive(Clone, Copy, Debug)]
pub(super) struct Acknowledged {
    pub(super) at: u64,
    pub(super) position: u64,
}

/// A signed status of a node.
#[derive(Clone, Debug)]
pub(super) struct Status {
    pub(super) node: String,
    /// When the observer asked for the status.
    pub(super) asked: u64,
    /// The size of the journal in the status.
    pub(super) leaves: u64,
}

/// A branch has moved at some time between two reads, or the program of an effector's resource has started.
#[derive(Clone, Debug)]
pub(super) struct Move {
    pub(super) branch: String,
    pub(super) to: String,
    /// The move happened after this time, at which the last read that found the old commit began.
    pub(super) after: u64,
    /// The move happened before this time, at which the first read that found the new commit ended.
    pub(super) before: u64,
}

/// A RED that the sentinel has accepted.
#[derive(Clone, Debug)]
pub(super) struct Red {
    /// When the officer sent the order.
    pub(super) ordered: u64,
    pub(super) number: OutboxEpoch,
    pub(super) scope: RedScope,
    /// The intent that the RED races, and the gap at which it was aimed. `None` if no intent came in time.
    pub(super) aim: Option<(IntentDigest, Gap)>,
    /// The class of that intent's action.
    pub(super) against: Option<ActionClass>,
    /// When the actuator first reported this RED. `None` if it has not done so in time.
    pub(super) held: Option<u64>,
}

/// A fault that has ended.
#[derive(Clone, Debug)]
pub(super) struct Injected {
    pub(super) fault: Fault,
    pub(super) description: String,
    pub(super) begun: u64,
    /// The time from which the fault had its full effect.
    pub(super) effective: u64,
    pub(super) ended: u64,
    /// When the run stopped waiting for the next landing.
    pub(super) left: u64,
}

impl Record {
    /// The attempts that have landed.
    pub(super) fn landed(&self) -> impl Iterator<Item = &Attempt> {
        self.attempts.iter().filter(|it| it.told.is_ok())
    }

    /// Returns the earliest time after `time` at which a successful landing has ended.
    pub(super) fn landing_after(&self, time: u64) -> Option<u64> {
        self.landed().map(|it| it.ended).filter(|it| *it > time).min()
    }

    /// The size of the journal as far as the observer has seen it. This is also the position of the next leaf.
    pub(super) fn size(&self) -> u64 {
        self.leaves.last_key_value().map_or(0, |(last, _)| last + 1)
    }

    /// Finds the first leaf from position `from` on for which `read` returns a value. Returns the time at which that
    /// leaf was seen, and the value.
    pub(super) fn find<T>(&self, from: u64, read: impl Fn(&Event) -> Option<T>) -> Option<(u64, T)> {
        let mut leaves = self.leaves.range(from..);
        leaves.find_map(|(_, (at, event))| Some((*at, read(event)?)))
    }

    pub(super) fn leader(&self) -> Option<String> {
        self.leaders.values().next_back().map(|(_, it)| it.clone())
    }

    /// Records the commit of a branch, which was read between the times `begun` and `ended`. Also records a move if the
    /// previous read found a different commit.
    pub(super) fn read_head(&mut self, branch: &str, head: String, (begun, ended): (u64, u64)) {
        let earlier = self.heads.insert(branch.to_owned(), (begun, head.clone()));
        if let Some((after, _)) = earlier.filter(|(_, it)| *it != head) {
            self.moves.push(Move { branch: branch.to_owned(), to: head, after, before: ended });
        }
    }
}

/// A handle to the record while the run writes it, with the run's clock. All clones share one record.
#[derive(Clone)]
pub(super) struct Log {
    begun: Monotonic,
    record: Arc<watch::Sender<Record>>,
}

impl Log {
    pub(super) fn new(record: Record) -> Log {
        Log { begun: Monotonic::now(), record: Arc::new(watch::Sender::new(record)) }
    }

    pub(super) fn now(&self) -> u64 {
        u64::try_from(self.begun.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.begun.elapsed()
    }

    pub(super) fn write(&self, change: impl FnOnce(&mut Record)) {
        self.record.send_modify(change);
    }

    pub(super) fn read<T>(&self, query: impl FnOnce(&Record) -> T) -> T {
        query(&self.record.borrow())
    }

    /// Runs `query` after each change of the record, until it returns a value. Returns `None` if `limit` passes first.
    pub(super) async fn until<T>(&self, limit: Duration, query: impl Fn(&Record) -> Option<T>) -> Option<T> {
        let mut changes = self.record.subscribe();
        let answer = async {
            loop {
                if let Some(answer) = self.read(&query) {
                    return Some(answer);
                }
                changes.changed().await.ok()?;
            }
        };
        world::timeout(limit, answer).await.ok()?
    }

    /// The record at the end of the run.
    pub(super) fn finish(&self) -> Record {
        let mut record = self.record.send_replace(Record::default());
        record.duration = self.now();
        record
    }
}
