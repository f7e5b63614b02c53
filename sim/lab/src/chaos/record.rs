//! Everything that a run has seen and was told. Times are milliseconds since its beginning.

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

/// The time between two steps of an action, named after the later one.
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
    /// How old the gate's statuses may be when a ref moves.
    pub(super) freshness: u64,
    pub(super) not_injected: Vec<String>,
    /// By position: the leaf that a node has shown first, and when.
    pub(super) leaves: BTreeMap<u64, (u64, Event)>,
    /// By node: its journal at the end of the run.
    pub(super) journals: BTreeMap<String, BTreeMap<u64, Event>>,
    /// How many leaves were shown when the journals were read.
    pub(super) awaited: u64,
    /// The positions of the journal during the last wait for the queue. Earlier requests must end before the wait does.
    pub(super) queue_wait: Range<u64>,
    pub(super) attempts: Vec<Attempt>,
    /// Answers that name a position in the journal, other than those to landings.
    pub(super) approvals: Vec<Acknowledged>,
    pub(super) backups: Vec<Acknowledged>,
    /// Why the last backup has failed. It checks the whole journal, and that it continues the earlier backups.
    pub(super) backup_failure: Option<String>,
    pub(super) missions: u64,
    pub(super) statuses: Vec<Status>,
    /// By branch: its commit when it was last read, and when that read began. Empty if the branch does not exist.
    pub(super) heads: BTreeMap<String, (u64, String)>,
    pub(super) moves: Vec<Move>,
    /// By term: its leader, and when it was seen first.
    pub(super) leaders: BTreeMap<u64, (u64, String)>,
    pub(super) reds: Vec<Red>,
    pub(super) faults: Vec<Injected>,
    /// Why the run has ended early: the organism did not become whole again.
    pub(super) stall: Option<String>,
}

/// An agent's attempt to land one commit.
#[derive(Clone, Debug)]
pub(super) struct Attempt {
    pub(super) branch: String,
    pub(super) begun: u64,
    pub(super) ended: u64,
    /// The intent and the position of its COMMIT, or why it has not landed.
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
    pub(super) asked: u64,
    pub(super) leaves: u64,
}

/// A branch has moved at some time between two reads, or the program of an effector's resource has started.
#[derive(Clone, Debug)]
pub(super) struct Move {
    pub(super) branch: String,
    pub(super) to: String,
    pub(super) after: u64,
    pub(super) before: u64,
}

/// A RED that the sentinel has accepted.
#[derive(Clone, Debug)]
pub(super) struct Red {
    pub(super) ordered: u64,
    pub(super) number: OutboxEpoch,
    pub(super) scope: RedScope,
    /// The action that it races.
    pub(super) aim: Option<(IntentDigest, Gap)>,
    pub(super) against: Option<ActionClass>,
    /// When the actuator was seen to have it.
    pub(super) held: Option<u64>,
}

/// A fault that has ended.
#[derive(Clone, Debug)]
pub(super) struct Injected {
    pub(super) fault: Fault,
    pub(super) description: String,
    pub(super) begun: u64,
    /// From here on the fault had its full effect.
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

    /// When the first landing after this time has ended.
    pub(super) fn landing_after(&self, time: u64) -> Option<u64> {
        self.landed().map(|it| it.ended).filter(|it| *it > time).min()
    }

    /// The next position of the journal.
    pub(super) fn size(&self) -> u64 {
        self.leaves.last_key_value().map_or(0, |(last, _)| last + 1)
    }

    /// The first answer of `read` for the leaves from a position on, with the time of its leaf.
    pub(super) fn find<T>(&self, from: u64, read: impl Fn(&Event) -> Option<T>) -> Option<(u64, T)> {
        let mut leaves = self.leaves.range(from..);
        leaves.find_map(|(_, (at, event))| Some((*at, read(event)?)))
    }

    pub(super) fn leader(&self) -> Option<String> {
        self.leaders.values().next_back().map(|(_, it)| it.clone())
    }

    /// Notes the commit of a branch, which was read between these two times.
    pub(super) fn read_head(&mut self, branch: &str, head: String, (begun, ended): (u64, u64)) {
        let earlier = self.heads.insert(branch.to_owned(), (begun, head.clone()));
        if let Some((after, _)) = earlier.filter(|(_, it)| *it != head) {
            self.moves.push(Move { branch: branch.to_owned(), to: head, after, before: ended });
        }
    }
}

/// The record while the run writes it. Clones share it.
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

    /// Waits until `query` has an answer. `None` after the time limit.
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
