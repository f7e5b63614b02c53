//! What happened in one run, for the invariants: what each disk stored, what each node applied and stated,
//! and what clients were promised.
//!
//! This file only records, and [`crate::invariants`] checks the record. A test can therefore build a record of its own
//! and check one invariant on it.

use std::collections::{BTreeMap, BTreeSet, btree_map};

use redlatch_journal::Authority;
use redlatch_journal::mission::MissionPosition;
pub use redlatch_promises::facts::{Fact, Step};
use redlatch_types::checkpoint::Checkpoint;
use redlatch_types::event::Event;
use redlatch_types::records::{RedScope, ScopeState};
use redlatch_types::{Canonical, Digest, IntentDigest, MissionNumber, VerifierId};

use crate::facts;
use crate::journal::Journal;
use crate::oracle::Promises;

/// A Raft vote on disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct VoteSeen {
    /// Term.
    pub term: u64,
    /// Candidate.
    pub candidate: Option<u64>,
    /// Whether the candidate is known to have won.
    pub committed: bool,
}

/// An event of a node's disk, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskEvent {
    /// A process opened the disk and found this vote and this last applied index.
    Opened {
        /// Vote.
        vote: Option<VoteSeen>,
        /// Last applied index.
        applied: Option<u64>,
    },
    /// A vote that was reported as synced.
    Voted(VoteSeen),
    /// A last applied index that was written and is perhaps not synced.
    Applied(u64),
    /// Everything up to this applied index is synced.
    AppliedSynced(u64),
    /// The disk was replaced by an older image or an empty disk. Earlier events no longer count.
    Replaced,
    /// The node may rejoin as a learner after its disk was replaced.
    MayRejoin,
}

/// A receipt that a client received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReceiptSeen {
    /// Position of its leaf.
    pub position: u64,
    /// Digest of its leaf.
    pub leaf: Digest,
    /// Number of leaves under its head.
    pub size: u64,
    /// Root of the tree under its head.
    pub root: Digest,
    /// Whether it verifies under the organism's policy, or why not.
    pub verified: Result<(), String>,
}

/// A signed status that a client received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StatusSeen {
    /// The node that signed it.
    pub node: u64,
    /// When the client asked, in microseconds.
    pub asked_us: u64,
    /// The intent that the question named.
    pub intent: Option<IntentDigest>,
    /// The answer: whether the scope is free or stopped.
    pub scope: ScopeState,
    /// Number of leaves in the journal that the node answered from.
    pub size: u64,
    /// Number of REDs that had been signed by the time the client read the answer.
    pub reds: usize,
}

/// A ballot as a verifier's disk stored it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BallotSeen {
    /// Digest of the signed vote.
    pub vote: Digest,
    /// Digest of the seal list under which the vote was opened, if it was opened.
    pub seal_list: Option<Digest>,
    /// The commitments to this ballot's nonces.
    pub nonces: Vec<NonceSeen>,
    /// Signing packages for which the verifier released a share.
    pub packages: Vec<Digest>,
}

impl BallotSeen {
    /// A ballot that contains only a vote.
    pub fn of(vote: Digest) -> BallotSeen {
        BallotSeen { vote, seal_list: None, nonces: Vec::new(), packages: Vec::new() }
    }
}

/// The commitment to a nonce.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NonceSeen {
    /// The verifier's boot to which the nonce belongs.
    pub boot: u64,
    /// Number of the batch in which the verifier generated the nonce.
    pub batch: u64,
    /// Digest of the commitment.
    pub commitment: Digest,
}

/// A RED that the sentinel has stored durably.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaisedSeen {
    /// When the sentinel confirmed it, in microseconds.
    pub at_us: u64,
    /// Digest of its record.
    pub record: Digest,
}

/// The actuator's HOLD from a certain time on, as its disk stored it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HoldSeen {
    /// Since when, in microseconds.
    pub at_us: u64,
    /// The scopes in which the actuator denies everything.
    pub scopes: BTreeSet<RedScope>,
}

/// A push that the gate allowed. Its ref may move from then on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AllowedPush {
    /// When, in microseconds.
    pub at_us: u64,
    /// The intent that authorizes the push.
    pub intent: IntentDigest,
    /// Whether the gate also asks the actuator.
    pub asks_actuator: bool,
}

/// A ref that has moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RefMove {
    /// When, in microseconds.
    pub at_us: u64,
    /// The intent that moved the ref, or whose move was undone.
    pub intent: IntentDigest,
    /// Whether this move undoes an earlier one.
    pub is_rollback: bool,
}

/// What happened at the gate and in its repository.
#[derive(Clone, Debug, Default)]
pub struct GateSeen {
    /// Whether the world has a gate.
    pub is_present: bool,
    /// Each HOLD that the actuator stored, in order.
    pub held: Vec<HoldSeen>,
    /// Pushes that the gate allowed, in order.
    pub let_through: Vec<AllowedPush>,
    /// Refs that have moved, in order.
    pub moved: Vec<RefMove>,
    /// Whether two effectors run in place of the hooks.
    pub has_effectors: bool,
    /// The calls that an effector has seen. The start of such a call is recorded as the move of a ref.
    pub calls: BTreeSet<IntentDigest>,
}

/// The journal of one node after the run has settled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FinalJournal {
    /// Digest of each leaf, from position 0 on.
    pub leaves: Vec<Digest>,
    /// Digest of the state.
    pub state: Digest,
}

/// A node that won an election, with its log at that time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Elected {
    /// The node.
    pub node: u64,
    /// The first index that its log can hold. A snapshot covers the entries before.
    pub from: u64,
    /// By index: term and digest of the entry.
    pub log: BTreeMap<u64, (u64, Digest)>,
    /// The highest index that any node had applied at that time.
    pub applied: u64,
}

/// By value: the nodes that reported it. All nodes should report the same value, so a second entry is a contradiction.
pub type Observed<T> = BTreeMap<T, BTreeSet<u64>>;

/// Everything that was recorded in a run. If the nodes lose the journal, its next history has a record of its
/// own.
#[derive(Clone, Debug, Default)]
pub struct RunObservations {
    /// Number of the journal's history.
    pub number: u64,
    /// The record of the previous, lost history. `None` in the first history.
    pub earlier: Option<Box<RunObservations>>,
    /// Number of leaves that this history keeps of the earlier one.
    pub kept: u64,
    /// Size and Merkle root of the kept leaves, from two sources: the backup, and the act that the root key signed. If
    /// the two agree, the set has one element.
    pub kept_heads: BTreeSet<(u64, Digest)>,
    /// By number of a history: digest of the state with which each node began it.
    pub beginnings: BTreeMap<u64, Observed<Digest>>,
    /// Nodes that ran with the store of an earlier history.
    pub outdated_nodes: BTreeSet<u64>,
    /// Heads of an earlier history that a witness signed after the end of that history: the witness and the
    /// size.
    pub outdated_heads: BTreeSet<(String, u64)>,
    /// By node: the events of its disk.
    pub disks: BTreeMap<u64, Vec<DiskEvent>>,
    /// By term: the leader.
    pub leaders: BTreeMap<u64, Observed<u64>>,
    /// By term: the winner of the election.
    pub elected: BTreeMap<u64, Elected>,
    /// By index: term and digest of the applied entry.
    pub entries: BTreeMap<u64, Observed<(u64, Digest)>>,
    /// By position: digest of the written leaf.
    pub leaves: BTreeMap<u64, Observed<Digest>>,
    /// By position: when a leaf was first written there, in microseconds.
    pub written: BTreeMap<u64, u64>,
    /// By position: the fact of the first leaf that any node wrote there.
    pub facts: BTreeMap<u64, Fact>,
    /// What the leaves say about decisions, effects and stops.
    pub journal: Journal,
    /// By index of an applied entry: fingerprint of the state after it.
    pub states: BTreeMap<u64, Observed<Digest>>,
    /// By mission and event number: the mission's path in the state. The path is the current step, followed by the
    /// branches that interrupt it.
    pub mission_paths: BTreeMap<(MissionNumber, u64), Vec<MissionPosition>>,
    /// By node: sizes of the heads that it cosigned. Heads right after a stop are left out, because every
    /// node cosigns those at any time.
    pub cosigned: BTreeMap<u64, BTreeSet<u64>>,
    /// By size: roots of the heads that nodes and witnesses signed, with the signers.
    pub heads: BTreeMap<u64, BTreeMap<Digest, BTreeSet<String>>>,
    /// Receipts that clients received.
    pub receipts: Vec<ReceiptSeen>,
    /// Statuses that clients received.
    pub statuses: Vec<StatusSeen>,
    /// What clients and the sentinel were promised.
    pub promises: Promises,
    /// By verifier and intent: every version of the ballot that the disk stored.
    pub ballots: BTreeMap<(VerifierId, IntentDigest), Vec<BallotSeen>>,
    /// By verifier and intent: the votes that the journal counted.
    pub counted: BTreeMap<(VerifierId, IntentDigest), BTreeSet<Digest>>,
    /// What happened at the gate. Empty in a world without one.
    pub gate: GateSeen,
    /// What the brain's service did, in order. Empty in a world without one.
    pub brain: Vec<BrainEvent>,
    /// REDs that the sentinel has accepted.
    pub raised: Vec<RaisedSeen>,
    /// When the faults ended, in microseconds. `None` while faults continue.
    pub faults_ended_us: Option<u64>,
    /// When the invariants were last checked, in microseconds.
    pub checked_us: u64,
    /// By node: its journal after the run has settled.
    pub final_journals: BTreeMap<u64, FinalJournal>,
}

impl RunObservations {
    /// Begins the record of the history that follows the lost history `earlier`, and keeps the leaves `kept`. Verifiers
    /// and the gate keep their stores, so their parts of the record are copied.
    pub fn after(earlier: RunObservations, kept: &[Vec<u8>]) -> RunObservations {
        let mut next = RunObservations {
            number: earlier.number + 1,
            kept: kept.len() as u64,
            ballots: earlier.ballots.clone(),
            counted: earlier.counted.clone(),
            gate: GateSeen {
                // Drop the allowed pushes. They were already checked against the leaves of the lost history.
                let_through: Vec::new(),
                ..earlier.gate.clone()
            },
            ..RunObservations::default()
        };
        for (position, leaf) in (0..).zip(kept) {
            let written_us = earlier.written.get(&position).copied();
            // The leaves come from a backup, so record them for node 0, which does not exist.
            next.take_leaf(written_us.unwrap_or_default(), position, leaf, 0);
        }
        next.earlier = Some(Box::new(earlier));
        next
    }

    /// Records in `map` that `node` reported `value` under `key`.
    pub fn observe<K: Ord, T: Ord>(map: &mut BTreeMap<K, Observed<T>>, key: K, value: T, node: u64) {
        map.entry(key).or_default().entry(value).or_default().insert(node);
    }

    /// Records the path of the mission that holds the slot, unless a path is already recorded for its last event.
    pub fn take_mission_path(&mut self, authority: &Authority) {
        let slot = authority.mission_in_slot();
        if let Some((number, mission)) = slot.and_then(|number| Some((number, authority.mission(number)?))) {
            let paths = self.mission_paths.entry((number, mission.event_number));
            paths.or_insert_with(|| mission.path.clone());
        }
    }

    /// Records a head that a node or a witness signed.
    pub fn sign(&mut self, size: u64, root: Digest, who: &str) {
        let roots = self.heads.entry(size).or_default();
        roots.entry(root).or_default().insert(who.to_owned());
    }

    /// Records the head in a witness's store. A head of an earlier history is in order only if the witness signed it
    /// before that history ended. Otherwise it is added to `outdated_heads`.
    pub fn witness(&mut self, head: &Checkpoint, who: &str) {
        if head.origin.history == self.number {
            return self.sign(head.size, head.root, who);
        }
        let earlier = self.earlier.as_ref();
        let signers = earlier.and_then(|earlier| earlier.heads.get(&head.size)?.get(&head.root));
        if !signers.is_some_and(|it| it.contains(who)) {
            self.outdated_heads.insert((who.to_owned(), head.size));
        }
    }

    /// Records a leaf that a node has written. Returns whether it is the first leaf at its position.
    pub fn take_leaf(&mut self, now_us: u64, position: u64, leaf: &[u8], node: u64) -> bool {
        RunObservations::observe(&mut self.leaves, position, Digest::of(leaf), node);
        let btree_map::Entry::Vacant(first) = self.facts.entry(position) else {
            return false;
        };
        first.insert(facts::of(leaf));
        self.written.insert(position, now_us);
        if let Ok(event) = Event::from_canonical(leaf) {
            self.journal.take(position, &event);
        }
        for (verifier, intent, vote) in facts::counted(leaf) {
            let votes = self.counted.entry((verifier, intent)).or_default();
            votes.insert(vote);
        }
        true
    }

    /// The scopes whose stop covers an intent. `None` if its freeze was not seen.
    pub fn scopes_of(&self, asked: IntentDigest) -> Option<&BTreeSet<RedScope>> {
        self.facts.values().find_map(|fact| match fact {
            Fact::Frozen { intent, scopes, .. } if *intent == asked => Some(scopes),
            _ => None,
        })
    }
}

/// One step of the brain's service.
#[derive(Clone, Debug)]
pub enum BrainEvent {
    /// A process has started.
    Started,
    /// A caller was told that its write is stored.
    Acknowledged {
        /// The repository.
        brain: String,
        /// The record.
        record: u64,
    },
    /// A caller has read a snapshot.
    Answered {
        /// The repository.
        brain: String,
        /// The snapshot's generation.
        generation: u64,
    },
    /// A subject has tried to cancel a job.
    CancelAsked {
        /// The job.
        job: u64,
        /// The subject.
        subject: String,
    },
    /// The service has listed a job as cancelled.
    Cancelled {
        /// The job.
        job: u64,
        /// The subject that has started the job. `None` if the service started it itself.
        caller: Option<String>,
    },
    /// A brain has read its disks.
    Loaded {
        /// The repository.
        brain: String,
        /// The generation of its checkpoint, or 0.
        generation: u64,
        /// Its records.
        records: BTreeSet<u64>,
    },
}

/// The first key under which nodes reported different values.
pub fn contradiction<K: Copy, T>(map: &BTreeMap<K, Observed<T>>) -> Option<(K, &Observed<T>)> {
    map.iter().find(|(_, values)| values.len() > 1).map(|(key, values)| (*key, values))
}
