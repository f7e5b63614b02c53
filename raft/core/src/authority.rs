//! `Authority`: the replicated state that the journal's decisions depend on. [`crate::decide`] reads it, and `evolve`
//! changes it. The submodules hold the governance and the state of small features. The larger features keep their part
//! in their own folder, such as `queue/state.rs`.
//!
//! The state contains the journal's own counters, but no positions in the Raft log. So two sequences of commands that
//! have the same effect lead to equal states. Its size is bounded: finished records are removed, and a missing record
//! counts as spent or void.

pub(crate) mod calls;
pub(crate) mod declined;
mod governance;
pub(crate) mod intent_index;
pub mod revocations;

use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};
use redlatch_types::event::{Acceptance, StopCause, StopInForce};
use redlatch_types::limits::APPROVAL_LEVEL;
use redlatch_types::records::{
    ApprovalChallenge, AuthorityDecision, AutonomyCapability, ChangedLines, CommitMarker, GateReport, GitRef,
    HumanApproval, Intent, OutcomeKind, PositiveTransaction, RedLatchReceipt, ResourceRef, RollbackOrder,
    SafetyActionIntent, Text,
};
use redlatch_types::{
    Bytes, Canonical, ChallengeId, Digest, EventId, IntentDigest, LatchNumber, MarkerNumber, Name, OutboxEpoch,
    PublicKey, ResourceId, SignatureScope, StopNumber, SubjectId, TickNumber, TransactionId,
};

pub use governance::{Governance, Grant, HumanKey, QuorumKey};

use crate::checks::{CheckJob, LatestBlockReceipt, TriedTree};
use crate::evidence::EvidenceState;
use crate::mission::Missions;
use crate::planted::Bug;
use crate::queue::{QueuedRequest, RequestFacts, RewrittenLanding};

use calls::CallMemory;
use declined::RefusedWork;
use intent_index::{IntentIndex, is_open};
use revocations::WaitingRevocation;

/// The replicated state that decisions depend on.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Encode, Decode)]
#[cbor(map)]
pub struct Authority {
    /// The parties and the rules in force. `None` before genesis.
    #[n(0)]
    pub governance: Option<Governance>,
    /// State time.
    #[n(1)]
    pub clock: StateClock,
    /// The frozen intents, each with the step that it has reached.
    #[n(2)]
    pub intents: BTreeMap<IntentDigest, TrackedIntent>,
    /// The transactions of permitted actions.
    #[n(3)]
    pub transactions: BTreeMap<TransactionId, Transaction>,
    /// The REDs that the journal has accepted and the sentinel has not acknowledged yet.
    #[n(4)]
    pub latches: BTreeMap<LatchNumber, Latch>,
    /// The stops in force, each with its scopes and its cause.
    #[n(5)]
    pub stops: BTreeMap<StopNumber, StopInForce>,
    /// How far the journal has latched the sentinel's chain of REDs.
    #[n(6)]
    pub outbox: OutboxWatermark,
    /// Resources that an effect has changed or that a transaction reserves.
    #[n(7)]
    pub resources: BTreeMap<ResourceId, TrackedResource>,
    /// The first outcome of each client command, by client and event id, so that a repeated command gets the same
    /// answer. An outcome is kept until its command expires.
    #[n(8)]
    pub idempotency: BTreeMap<SubjectId, BTreeMap<EventId, FirstOutcome>>,
    /// How many refused commands of each subject the journal has recorded since the last tick.
    #[n(9)]
    pub audits: BTreeMap<SubjectId, u64>,
    /// The last number issued of each kind.
    #[n(10)]
    pub issued: IssuedNumbers,
    /// Intents and missions that made a positive step in the entry that is being applied. A second
    /// step in the same entry is refused.
    #[n(11)]
    pub stepped: BTreeSet<IntentDigest>,
    /// Open challenges to persons. Their nonces are reserved.
    #[n(12)]
    pub challenges: BTreeMap<ChallengeId, ApprovalChallenge>,
    /// The state time of the last proof that the stop path works. 0 if there is none.
    #[n(13)]
    pub stop_path_proven_at: u64,
    /// Ordered rollbacks. Each stays until its executor has answered and the stop of its latch is reset.
    #[n(14)]
    pub rollbacks: BTreeMap<TransactionId, OrderedRollback>,
    /// The latest boot of each verifier, by vote key. There is at most one for each verifier in the roster.
    #[n(15)]
    pub boots: BTreeMap<PublicKey, LatestBoot>,
    /// Persons' last answers about undecided intents. Not encoded if empty, so that the state then has the same
    /// bytes as in builds below [`APPROVAL_LEVEL`].
    #[n(16)]
    #[cbor(skip_if = "BTreeMap::is_empty")]
    pub answers: BTreeMap<IntentDigest, BTreeMap<SubjectId, RecordedAnswer>>,
    /// Missions. `None`, and not encoded, until the journal has the first one.
    #[n(17)]
    pub missions: Option<Missions>,
    /// Requests for named checks with their results, by job id. Not encoded if empty.
    #[n(18)]
    #[cbor(skip_if = "BTreeMap::is_empty")]
    pub checks: BTreeMap<Digest, CheckJob>,
    /// The last report of each repository's gate. Not encoded if empty.
    #[n(19)]
    #[cbor(skip_if = "BTreeMap::is_empty")]
    pub gates: BTreeMap<Name, GateReport>,
    /// The last receipt of each block, by repository and name. Not encoded if empty.
    #[n(20)]
    #[cbor(skip_if = "BTreeMap::is_empty")]
    pub block_receipts: BTreeMap<(Name, Name), LatestBlockReceipt>,
    /// Measurements of track records, reviewers' sealed verdicts, and release candidates. Not encoded if empty.
    #[n(21)]
    #[cbor(skip_if = "EvidenceState::is_empty")]
    pub evidence: EvidenceState,
    /// The branch and the commit of each landing that a stop has undone, the oldest first. Not encoded if empty.
    #[n(22)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub undone: Vec<(GitRef, Bytes)>,
    /// For each subject that a stop has named: the state time at which the last such stop was reset. Receipts that the
    /// subject signed before that time are void. Not encoded if empty.
    #[n(23)]
    #[cbor(skip_if = "BTreeMap::is_empty")]
    pub trusted_since: BTreeMap<SubjectId, u64>,
    /// The work that persons have refused. Not encoded if empty. It is always empty below feature level 10.
    #[n(24)]
    #[cbor(skip_if = "RefusedWork::is_empty")]
    pub declined: RefusedWork,
    /// The open landing requests, in their order. Not encoded if empty.
    #[n(25)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub queue: Vec<QueuedRequest>,
    /// Further facts about the open requests, by id. Not encoded if empty. It is always empty below feature level 11.
    #[n(26)]
    #[cbor(skip_if = "BTreeMap::is_empty")]
    pub request_facts: BTreeMap<Digest, RequestFacts>,
    /// The latest requests that have landed as a rebase or a squash, the oldest first. Not encoded if empty.
    #[n(27)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub rewritten: Vec<RewrittenLanding>,
    /// The landings whose rollback has failed, each with its branch, the oldest first. Not encoded if empty.
    #[n(28)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub not_undone: Vec<(GitRef, IntentDigest)>,
    /// The git trees on which a check has failed, or has passed with a warning, the oldest first. Kept only for checks
    /// that have a number of tries. Not encoded if empty.
    #[n(29)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub tried_trees: Vec<TriedTree>,
    /// The guarded calls whose repeats the journal refuses. Not encoded if empty. It is always empty below feature
    /// level 11.
    #[n(30)]
    #[cbor(skip_if = "CallMemory::is_empty")]
    pub calls: CallMemory,
    /// The proposed revocations that are not in force yet. Not encoded if empty. It is always empty below feature
    /// level 12.
    #[n(31)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub revocations: Vec<WaitingRevocation>,
    /// Whether persons have yet to accept or refuse the safe defaults of feature level 12. Not encoded if false.
    #[n(32)]
    #[cbor(skip_if = "std::ops::Not::not")]
    pub persons_review_is_due: bool,
    /// The same for the root, whose next act answers. Not encoded if false.
    #[n(33)]
    #[cbor(skip_if = "std::ops::Not::not")]
    pub root_review_is_due: bool,
    /// An index of the unfinished intents. It is derived from the other fields, so it is not encoded.
    #[cbor(skip)]
    pub(crate) intent_index: IntentIndex,
}

/// A person's last answer about an intent: an approval or a decline.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RecordedAnswer {
    /// The assertion that signs the answer.
    #[n(0)]
    pub assertion: HumanApproval,
    /// Why the person declines. `None` if they approve.
    #[n(1)]
    pub decline_reason: Option<Text>,
}

/// State time and the tick that set it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Encode, Decode)]
#[cbor(map)]
pub struct StateClock {
    /// Number of the last tick.
    #[n(0)]
    pub tick: TickNumber,
    /// State time, milliseconds since the Unix epoch.
    #[n(1)]
    pub state_time: u64,
}

/// An intent: an action whose bytes are frozen, and the step that it has reached.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct TrackedIntent {
    /// The intent.
    #[n(0)]
    pub intent: Intent,
    /// State time of the freeze.
    #[n(1)]
    pub frozen_at: u64,
    /// The last step that the intent has made.
    #[n(2)]
    pub stage: IntentStage,
    /// The persons who have approved it, or the runners on whose receipts a policy has decided. Not encoded if empty.
    /// It is always empty below feature level 10.
    #[n(3)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub deciders: Vec<SubjectId>,
    /// The lines that a landing changes, in case persons refuse it or a stop undoes it. `None` below feature level 11.
    #[n(4)]
    pub lines: Option<ChangedLines>,
}

/// The steps of an intent. Each step needs an entry of its own in the Raft log.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum IntentStage {
    /// The intent is durable, and parties may sign their votes and verdicts on it.
    #[n(1)]
    Frozen,
    /// The intent is decided, and its capability is unspent.
    #[n(2)]
    Authorized(#[n(0)] Box<UnspentPermit>),
    /// This transaction has spent the capability.
    #[n(3)]
    InTransaction(#[n(0)] TransactionId),
}

/// A decision with its unspent capability.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct UnspentPermit {
    /// The decision.
    #[n(0)]
    pub decision: AuthorityDecision,
    /// The capability.
    #[n(1)]
    pub capability: AutonomyCapability,
    /// When the sentinel's verdict expires.
    #[n(2)]
    pub verdict_expires_at: u64,
}

/// One permitted action, from PREPARE through COMMIT to its effect.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Transaction {
    /// The transaction as PREPARE stored it.
    #[n(0)]
    pub transaction: PositiveTransaction,
    /// When the sentinel's verdict expires.
    #[n(1)]
    pub verdict_expires_at: u64,
    /// The last step of the transaction.
    #[n(2)]
    pub stage: TransactionStage,
}

/// The steps of a positive transaction.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum TransactionStage {
    /// Prepared. Nothing is visible outside yet.
    #[n(1)]
    Prepared,
    /// Committed. The executor may now make the effect.
    #[n(2)]
    Committed {
        /// The marker that COMMIT has written.
        #[n(0)]
        marker: Box<CommitMarker>,
        /// How far the effect has come.
        #[n(1)]
        effect: EffectStage,
    },
}

/// The state of a committed effect.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum EffectStage {
    /// The executor has not claimed the effect.
    #[n(1)]
    Unclaimed,
    /// The executor has claimed the effect. The effect may be visible outside.
    #[n(2)]
    Claimed {
        /// Digest of the signed claim, which the report of the outcome must name.
        #[n(0)]
        claim_digest: Digest,
        /// A claim with the same key is a repeat.
        #[n(1)]
        effect_key: Digest,
    },
    /// The executor reported at this state time that it made the effect.
    #[n(3)]
    Done(#[n(0)] u64),
    /// The executor reported at this state time that it did not make the effect.
    #[n(4)]
    Failed(#[n(0)] u64),
    /// The outcome is unknown. The resource stays reserved until the executor or a person reports.
    #[n(5)]
    Unknown,
    /// A stop withheld the effect at this state time, before the claim.
    #[n(6)]
    Withheld(#[n(0)] u64),
    /// The effect was made, and a rollback undid it at this state time.
    #[n(7)]
    RolledBack(#[n(0)] u64),
}

/// An ordered rollback and its executor's last answer.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct OrderedRollback {
    /// The order.
    #[n(0)]
    pub order: RollbackOrder,
    /// The executor's last answer. `None` before the first one.
    #[n(1)]
    pub answer: Option<OutcomeKind>,
}

impl OrderedRollback {
    /// Whether the effect is undone. Until then the journal permits no new effect on the resource.
    pub fn is_done(&self) -> bool {
        self.answer == Some(OutcomeKind::Done)
    }

    /// Whether it is known how the rollback ended. A failed rollback can still succeed later.
    pub fn has_outcome(&self) -> bool {
        matches!(self.answer, Some(OutcomeKind::Done | OutcomeKind::Failed))
    }
}

/// A latched RED and the current attempt to carry out its stop.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Latch {
    /// The latch's receipt. It holds the mandate.
    #[n(0)]
    pub receipt: RedLatchReceipt,
    /// The latch's state.
    #[n(1)]
    pub state: LatchState,
    /// The last attempt. Earlier attempts are void.
    #[n(2)]
    pub attempt: Option<StopAttempt>,
}

/// The states of a latch: PENDING, COMMITTING, TERMINAL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Encode, Decode)]
pub enum LatchState {
    /// PENDING: the RED is latched, and no stop has committed yet.
    #[n(1)]
    Pending,
    /// COMMITTING: this transaction has claimed the latch.
    #[n(2)]
    Committing(#[n(0)] TransactionId),
    /// TERMINAL: this transaction has carried out the stop.
    #[n(3)]
    Terminal(#[n(0)] TransactionId),
}

/// An attempt of the actuator to complete a stop.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct StopAttempt {
    /// The attempt as it was stored, before the actuator signed it.
    #[n(0)]
    pub intent: SafetyActionIntent,
    /// State time at which it was stored.
    #[n(1)]
    pub stored_at: u64,
    /// Its transaction. `None` until the attempt is prepared.
    #[n(2)]
    pub prepared: Option<TransactionId>,
}

/// The latest boot of a verifier that the journal knows.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct LatestBoot {
    /// The boot's number.
    #[n(0)]
    pub generation: u64,
    /// Distinguishes two boots with the same number.
    #[n(1)]
    pub boot: Digest,
    /// The last tick before the journal counted this boot.
    #[n(2)]
    pub tick: TickNumber,
}

/// How far the journal has latched the sentinel's hash chain of REDs without a gap, and which REDs came out of order.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Encode, Decode)]
#[cbor(map)]
pub struct OutboxWatermark {
    /// Number of the last RED that was latched in order.
    #[n(0)]
    pub number: OutboxEpoch,
    /// Outbox root after that RED.
    #[n(1)]
    pub root: Option<Digest>,
    /// REDs that were latched before one of their predecessors: number and root.
    #[n(2)]
    pub early: BTreeMap<OutboxEpoch, Digest>,
    /// REDs that were latched although they do not fit into the chain: digests of their bodies.
    #[n(3)]
    pub broken: BTreeSet<Digest>,
    /// Latches up to this number do not belong to the current chain. They are from a sentinel that the root has
    /// replaced, or from before a recovery.
    #[n(4)]
    pub begins_after: LatchNumber,
}

/// A resource that effects change.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct TrackedResource {
    /// What it is.
    #[n(0)]
    pub resource: ResourceRef,
    /// Its head in the journal. `None` before the first reported effect.
    #[n(1)]
    pub head: Option<Bytes>,
    /// Grows by one with every reported effect.
    #[n(2)]
    pub store_version: u64,
    /// The transaction that reserved the resource last. It may have ended since.
    #[n(3)]
    pub reserved_by: Option<TransactionId>,
}

/// The first outcome of a client's command.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct FirstOutcome {
    /// Digest of the payload.
    #[n(0)]
    pub payload_digest: Digest,
    /// The outcome.
    #[n(1)]
    pub accepted: Acceptance,
    /// When the journal forgets it.
    #[n(2)]
    pub expires_at: u64,
}

/// Last numbers issued, by kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Encode, Decode)]
#[cbor(map)]
pub struct IssuedNumbers {
    /// Commit markers, positive ones and those of stops.
    #[n(0)]
    pub marker: MarkerNumber,
    /// Latches.
    #[n(1)]
    pub latch: LatchNumber,
    /// Stops.
    #[n(2)]
    pub stop: StopNumber,
}

/// A transaction that is prepared and not committed yet.
#[derive(Debug, Clone, Copy)]
pub struct PreparedTransaction<'a> {
    /// The transaction's id.
    pub id: &'a TransactionId,
    /// The transaction as PREPARE stored it.
    pub transaction: &'a PositiveTransaction,
    /// The intent whose capability the transaction has spent.
    pub intent: &'a Intent,
}

impl Authority {
    /// SHA-256 of the canonical bytes.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }

    /// The organism and epoch for which a record must be signed now. `None` before genesis.
    pub fn scope(&self) -> Option<SignatureScope> {
        self.governance.as_ref().map(Governance::scope)
    }

    /// The feature level. 0 before genesis.
    pub fn feature_level(&self) -> u64 {
        self.governance.as_ref().map_or(0, |it| it.feature_level)
    }

    /// Age of the last proof of the stop path at `now`, in milliseconds. `None` before the genesis.
    pub fn stop_path_age_ms(&self, now: u64) -> Option<u64> {
        self.governance.as_ref().map(|_| now.saturating_sub(self.stop_path_proven_at))
    }

    /// Whether the journal records approvals when they arrive. Otherwise the approvals are submitted
    /// with the command that decides the intent.
    pub fn records_approvals(&self) -> bool {
        let governance = self.governance.as_ref();
        governance.is_some_and(|it| it.feature_level >= APPROVAL_LEVEL)
    }

    /// The intents that may need another step, ascending by digest. Finished intents stay in the
    /// state for [`COMPENSATION_WINDOW_MS`], and there can be many thousands of them. The index skips
    /// them. But a state that was decoded or copied has no index until it applies an event, and then this method
    /// returns all intents.
    ///
    /// [`COMPENSATION_WINDOW_MS`]: redlatch_types::limits::COMPENSATION_WINDOW_MS
    pub fn unfinished_intents(&self) -> impl Iterator<Item = (&IntentDigest, &TrackedIntent)> {
        let intents = &self.intents;
        let unfinished = self.intent_index.unfinished(intents);
        // Only one of the two chained iterators yields anything: the index if it is current, and otherwise all intents.
        let all = unfinished.is_none().then_some(intents);
        let unfinished = unfinished.into_iter().flatten();
        unfinished.filter_map(move |digest| intents.get_key_value(digest)).chain(all.into_iter().flatten())
    }

    /// Number of open intents that a subject has proposed.
    pub fn open_intents_of(&self, subject: &SubjectId) -> usize {
        let indexed = self.intent_index.open_count_of(self.intents.len(), subject);
        indexed.unwrap_or_else(|| {
            let open = self
                .intents
                .values()
                .filter(|tracked| tracked.intent.caller_subject_id == *subject && is_open(self, &tracked.stage));
            open.count()
        })
    }

    /// The transactions that are prepared and not committed yet.
    pub fn prepared_transactions(&self) -> impl Iterator<Item = PreparedTransaction<'_>> {
        let transactions = &self.transactions;
        self.unfinished_intents().filter_map(move |(_, tracked)| {
            let IntentStage::InTransaction(id) = &tracked.stage else {
                return None;
            };
            let Transaction { transaction, stage, .. } = transactions.get(id)?;
            let prepared = PreparedTransaction { id, transaction, intent: &tracked.intent };
            (*stage == TransactionStage::Prepared).then_some(prepared)
        })
    }

    /// Returns a copy with only the governance, the clock, the stops and the counters. `decide` applies a change of the
    /// governance or a RED to such a copy, to judge the next one against the result. Copying the whole state would be
    /// slow, because it contains every action of the last day.
    pub(crate) fn without_actions(&self) -> Authority {
        Authority {
            governance: self.governance.clone(),
            clock: self.clock,
            latches: self.latches.clone(),
            stops: self.stops.clone(),
            outbox: self.outbox.clone(),
            issued: self.issued,
            ..Authority::default()
        }
    }

    /// The open landing request with this id.
    pub fn request(&self, id: &Digest) -> Option<&QueuedRequest> {
        self.queue.iter().find(|it| it.id == *id)
    }

    /// The recorded answers about an intent, ascending by person. If the intent lands a change that persons have
    /// approved in a review, these are the answers about that review.
    pub fn answers_of(&self, intent: IntentDigest) -> impl Iterator<Item = (&SubjectId, &RecordedAnswer)> {
        let review = self.intents.get(&intent).and_then(|it| it.intent.approved_review());
        self.answers.get(&review.map_or(intent, |it| it.intent_digest)).into_iter().flatten()
    }

    /// The recorded approvals of an intent, ascending by person.
    pub fn approvals_of(&self, intent: IntentDigest) -> impl Iterator<Item = (&SubjectId, &HumanApproval)> {
        let answers = self.answers_of(intent);
        let approvals = answers.filter(|(_, answer)| answer.decline_reason.is_none() || Bug::DeclineApproves.planted());
        approvals.map(|(person, answer)| (person, &answer.assertion))
    }

    /// The persons who decline an intent, with their reasons, ascending by person.
    pub fn declines_of(&self, intent: IntentDigest) -> impl Iterator<Item = (&SubjectId, &Text)> {
        let answers = self.answers_of(intent);
        answers.filter_map(|(person, answer)| Some((person, answer.decline_reason.as_ref()?)))
    }

    /// Latches that stop positive commands: all that are not TERMINAL.
    pub fn pending_latches(&self) -> impl Iterator<Item = &Latch> {
        self.latches.values().filter(|l| !matches!(l.state, LatchState::Terminal(_)))
    }

    /// Digest over the numbers of the pending latches. PREPARE stores it in the transaction.
    pub fn pending_red_set_digest(&self) -> Digest {
        let pending: Vec<_> = self.pending_latches().map(|l| l.receipt.latch_epoch).collect();
        Digest::of(&pending.to_canonical())
    }

    /// Whether `resource` has an ordered rollback that is not done. No party may change the resource until the
    /// rollback is done, or until persons have reset the stop of its latch.
    pub fn has_open_rollback(&self, resource: &ResourceRef) -> bool {
        let mut open = self.rollbacks.values().filter(|it| !it.is_done());
        open.any(|it| it.order.resource == *resource)
    }

    /// Whether the stop that `latch` has caused is still in force.
    pub fn is_stopped_by_latch(&self, latch: LatchNumber) -> bool {
        self.stops.values().any(|stop| stop.cause == StopCause::Latch(latch))
    }

    /// Whether a transaction is committed, and its effect can still happen or has no known outcome.
    pub(crate) fn has_pending_effect(&self, id: &TransactionId) -> bool {
        let Some(Transaction { transaction, stage: TransactionStage::Committed { marker, effect }, .. }) =
            self.transactions.get(id)
        else {
            return false;
        };
        match effect {
            EffectStage::Unclaimed => {
                // A transaction of an earlier autonomy epoch is never claimed or activated. So a reset after a stop
                // need not wait for its deadline.
                let epoch = transaction.binding.autonomy_epoch;
                let is_current = self.governance.as_ref().is_some_and(|it| it.epoch.autonomy_epoch == epoch);
                self.clock.state_time < marker.effect_deadline && is_current
            }
            EffectStage::Claimed { .. } | EffectStage::Unknown => true,
            EffectStage::Done(_) | EffectStage::Failed(_) | EffectStage::Withheld(_) | EffectStage::RolledBack(_) => {
                false
            }
        }
    }

    /// Committed transactions whose effect may be visible outside.
    pub fn effects_in_world(&self) -> impl Iterator<Item = (&TransactionId, &Transaction)> {
        self.transactions.iter().filter(|(_, transaction)| {
            matches!(
                transaction.stage,
                TransactionStage::Committed {
                    effect: EffectStage::Claimed { .. } | EffectStage::Done(_) | EffectStage::Unknown,
                    ..
                }
            )
        })
    }
}
