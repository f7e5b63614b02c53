//! The record of a chaos run: everything that the observer has seen, and every answer that a client has received.
//!
//! All tasks write to the record through a shared `RunRecorder`. Afterwards the checks and the report read it.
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

use super::schedule::PlannedFault;

/// The time between two steps of an action, named after the later step. Each RED of a run is aimed at one gap.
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
pub(super) struct RunRecord {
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
    /// By position.
    pub(super) leaves: BTreeMap<u64, SeenLeaf>,
    /// By node: its journal at the end of the run.
    pub(super) journals: BTreeMap<String, BTreeMap<u64, Event>>,
    /// The size of the journal that the observer had seen when it began to read the final `journals`.
    pub(super) size_before_final_read: u64,
    /// The positions that the journal has filled while the run waited for the open landing requests, near its end. A
    /// request that was submitted before this range must have ended before the range ends.
    pub(super) queue_wait: Range<u64>,
    pub(super) attempts: Vec<AgentAttempt>,
    /// The answer to each approval, with the approval's position in the journal.
    pub(super) approvals: Vec<AcknowledgedPosition>,
    /// The answer to each backup, with the position of the last saved leaf.
    pub(super) backups: Vec<AcknowledgedPosition>,
    /// Why the final backup has failed, if it has. A backup checks the whole journal, and also checks that the journal
    /// continues the earlier backups.
    pub(super) backup_failure: Option<String>,
    /// The number of completed missions.
    pub(super) missions: u64,
    pub(super) statuses: Vec<SeenStatus>,
    /// By branch: the result of the last read.
    pub(super) tips: BTreeMap<String, SeenTip>,
    pub(super) moves: Vec<ObservedMove>,
    /// By Raft term.
    pub(super) leaders: BTreeMap<u64, SeenLeader>,
    pub(super) reds: Vec<RecordedRed>,
    pub(super) faults: Vec<EndedFault>,
    /// If the organism has not recovered from a fault or a stop: what was still wrong. This usually ends the run early.
    pub(super) stall: Option<String>,
}

#[derive(Clone, Debug)]
pub(super) struct SeenLeaf {
    /// When any node first showed a leaf at this position.
    pub(super) at: u64,
    pub(super) event: Event,
}

#[derive(Clone, Debug)]
pub(super) struct SeenTip {
    pub(super) read_begun: u64,
    /// Empty if the branch does not exist.
    pub(super) commit: String,
}

#[derive(Clone, Debug)]
pub(super) struct SeenLeader {
    /// When the node was first seen to lead.
    pub(super) at: u64,
    pub(super) node: String,
}

/// An agent's attempt to land one commit.
#[derive(Clone, Debug)]
pub(super) struct AgentAttempt {
    pub(super) branch: String,
    pub(super) begun: u64,
    pub(super) ended: u64,
    /// What `redlatch land` has answered. The error says why the commit has not landed.
    pub(super) answer: Result<AcknowledgedLanding, String>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct AcknowledgedLanding {
    pub(super) intent: IntentDigest,
    /// The position of its COMMIT.
    pub(super) position: u64,
}

/// An answer which says that the journal has a leaf at this position.
#[derive(Clone, Copy, Debug)]
pub(super) struct AcknowledgedPosition {
    pub(super) at: u64,
    pub(super) position: u64,
}

/// A signed status of a node.
#[derive(Clone, Debug)]
pub(super) struct SeenStatus {
    pub(super) node: String,
    /// When the observer asked for the status.
    pub(super) asked: u64,
    /// The size of the journal in the status.
    pub(super) leaves: u64,
}

/// A branch has moved at some time between two reads, or the program of an effector's resource has started.
#[derive(Clone, Debug)]
pub(super) struct ObservedMove {
    pub(super) branch: String,
    pub(super) to: String,
    /// The move happened after this time, at which the last read that found the old commit began.
    pub(super) after: u64,
    /// The move happened before this time, at which the first read that found the new commit ended.
    pub(super) before: u64,
}

/// A RED that the sentinel has accepted.
#[derive(Clone, Debug)]
pub(super) struct RecordedRed {
    /// When the officer sent the order.
    pub(super) ordered: u64,
    pub(super) number: OutboxEpoch,
    pub(super) scope: RedScope,
    /// `None` if no intent came in time.
    pub(super) aim: Option<RedAim>,
    /// The class of the raced action.
    pub(super) against: Option<ActionClass>,
    /// When the actuator first reported this RED. `None` if it has not done so in time.
    pub(super) held: Option<u64>,
}

/// The intent that a RED races, and the gap in which it should be latched.
#[derive(Clone, Copy, Debug)]
pub(super) struct RedAim {
    pub(super) intent: IntentDigest,
    pub(super) gap: Gap,
}

#[derive(Clone, Debug)]
pub(super) struct EndedFault {
    pub(super) fault: PlannedFault,
    pub(super) description: String,
    pub(super) begun: u64,
    /// The time from which the fault had its full effect.
    pub(super) effective: u64,
    pub(super) ended: u64,
    /// When the run stopped waiting for the next landing.
    pub(super) wait_ended: u64,
}

impl RunRecord {
    /// The attempts that have landed.
    pub(super) fn landed(&self) -> impl Iterator<Item = &AgentAttempt> {
        self.attempts.iter().filter(|it| it.answer.is_ok())
    }

    /// Returns the earliest time after `time` at which a successful landing has ended.
    pub(super) fn landing_after(&self, time: u64) -> Option<u64> {
        self.landed().map(|it| it.ended).filter(|it| *it > time).min()
    }

    /// The size of the journal as far as the observer has seen it. This is also the position of the next leaf.
    pub(super) fn size(&self) -> u64 {
        self.leaves.last_key_value().map_or(0, |(last, _)| last + 1)
    }

    /// The first value that `read` returns for a leaf from position `from` on.
    pub(super) fn find<T>(&self, from: u64, read: impl Fn(&Event) -> Option<T>) -> Option<T> {
        self.leaves.range(from..).find_map(|(_, leaf)| read(&leaf.event))
    }

    pub(super) fn leader(&self) -> Option<String> {
        self.leaders.values().next_back().map(|it| it.node.clone())
    }

    /// Records the commit of a branch, which was read between the times `begun` and `ended`. Also records a move if the
    /// previous read found a different commit.
    pub(super) fn record_tip(&mut self, branch: &str, tip: String, begun: u64, ended: u64) {
        let earlier = self.tips.insert(branch.to_owned(), SeenTip { read_begun: begun, commit: tip.clone() });
        if let Some(earlier) = earlier.filter(|it| it.commit != tip) {
            self.moves.push(ObservedMove {
                branch: branch.to_owned(),
                to: tip,
                after: earlier.read_begun,
                before: ended,
            });
        }
    }
}

/// A handle to the record while the run writes it, with the run's clock. All clones share one record.
#[derive(Clone)]
pub(super) struct RunRecorder {
    begun: Monotonic,
    record: Arc<watch::Sender<RunRecord>>,
}

impl RunRecorder {
    pub(super) fn new(record: RunRecord) -> RunRecorder {
        RunRecorder { begun: Monotonic::now(), record: Arc::new(watch::Sender::new(record)) }
    }

    pub(super) fn now(&self) -> u64 {
        u64::try_from(self.begun.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.begun.elapsed()
    }

    pub(super) fn write(&self, change: impl FnOnce(&mut RunRecord)) {
        self.record.send_modify(change);
    }

    pub(super) fn read<T>(&self, query: impl FnOnce(&RunRecord) -> T) -> T {
        query(&self.record.borrow())
    }

    /// Runs `query` after each change of the record, until it returns a value. Returns `None` if `limit` passes first.
    pub(super) async fn until<T>(&self, limit: Duration, query: impl Fn(&RunRecord) -> Option<T>) -> Option<T> {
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
    pub(super) fn finish(&self) -> RunRecord {
        let mut record = self.record.send_replace(RunRecord::default());
        record.duration = self.now();
        record
    }
}
