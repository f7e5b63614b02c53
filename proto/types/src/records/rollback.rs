//! Rollback orders: a stop can demand that committed effects be undone. The journal then issues one
//! order for each effect.

use std::cmp::Reverse;

use minicbor::{Decode, Encode};

use super::action::{ResourceRef, RollbackPlan};
use super::effect::OutcomeKind;
use super::intent::Intent;
use super::safety::SafetyMarker;
use super::transaction::CommitMarker;
use crate::bytes::{Bytes, Digest};
use crate::codec::Canonical;
use crate::ids::{IntentDigest, LatchNumber, MarkerNumber, SubjectId, TransactionId};

/// The order to undo one committed effect by the plan that its intent binds. The order is a safety
/// transaction of its own.
///
/// It contains everything that the executor needs, so one proven leaf is enough to act. The
/// executor answers with an [`super::EffectOutcome`] that names this transaction, this marker and
/// this order's digest.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RollbackOrder {
    /// The rollback's transaction.
    #[n(0)]
    pub transaction_id: TransactionId,
    /// Marker of the stop that orders the rollback. Together with the history it is the fencing
    /// token.
    #[n(1)]
    pub marker: MarkerNumber,
    /// The latch whose mandate asks for the rollback.
    #[n(2)]
    pub latch_epoch: LatchNumber,
    /// The transaction whose effect is undone.
    #[n(3)]
    pub compensates: TransactionId,
    /// Marker of that transaction. If several effects changed one resource, the latest is undone
    /// first.
    #[n(4)]
    pub compensated_marker: MarkerNumber,
    /// The intent of that transaction. It binds the plan.
    #[n(5)]
    pub intent_digest: IntentDigest,
    /// The executor that made the effect, and must undo it.
    #[n(6)]
    pub executor_subject_id: SubjectId,
    /// The plan.
    #[n(7)]
    pub plan: RollbackPlan,
    /// The resource.
    #[n(8)]
    pub resource: ResourceRef,
    /// Head of the resource before the effect.
    #[n(9)]
    pub old: Bytes,
    /// Head of the resource after the effect.
    #[n(10)]
    pub new: Bytes,
}

/// The landing that a revert commit claims to undo.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UndoneLanding {
    /// The branch's tip before the landing.
    pub old: Bytes,
    /// The commit that had landed.
    pub new: Bytes,
}

impl RollbackOrder {
    /// Builds the order by which `stop` undoes the effect of `intent`, whose commit marker is `committed`. Returns
    /// `None` if the action took effect inside the journal, because such an action has no executor.
    pub fn of(stop: &SafetyMarker, committed: &CommitMarker, intent: &Intent) -> Option<RollbackOrder> {
        let (old, new) = intent.payload.old_and_new_head()?;
        Some(RollbackOrder {
            transaction_id: RollbackOrder::id_of(&stop.transaction_id, &committed.transaction_id),
            marker: stop.marker,
            latch_epoch: stop.latch_epoch,
            compensates: committed.transaction_id,
            compensated_marker: committed.marker,
            intent_digest: committed.intent_digest,
            executor_subject_id: intent.executor_subject_id.clone()?,
            plan: intent.rollback.clone(),
            resource: intent.payload.resource(),
            old: old.clone(),
            new: new.clone(),
        })
    }

    /// Derives the order's `transaction_id` from the transactions of the stop and of the effect. So one stop has only
    /// one rollback transaction for each effect.
    fn id_of(stop: &TransactionId, compensates: &TransactionId) -> TransactionId {
        TransactionId(Digest::of_parts(&[b"redlatch/v1/rollback-id\0", &stop.0.0, &compensates.0.0]))
    }

    /// Sort key for the order of execution. The latest effect comes first, because undoing it
    /// restores the head that the previous effect left.
    pub fn undo_order(&self) -> Reverse<(MarkerNumber, MarkerNumber)> {
        Reverse((self.compensated_marker, self.marker))
    }

    /// The message of the commit by which a relay undoes a landing. Runners find undone commits by this message, so it
    /// never changes.
    pub fn revert_message(&self) -> String {
        let old = hex::encode(&self.old.0);
        let new = hex::encode(&self.new.0);
        format!("Undo {new}\n\nThe stop with latch {} has ordered the files of {old}.", self.latch_epoch)
    }

    /// The undone landing, if `message` is a [revert's](Self::revert_message).
    pub fn reverted_by(message: &str) -> Option<UndoneLanding> {
        let (new, rest) = message.strip_prefix("Undo ")?.split_once("\n\nThe stop with latch ")?;
        let (_, old) = rest.trim_end().strip_suffix('.')?.split_once(" has ordered the files of ")?;
        Some(UndoneLanding { old: Bytes(hex::decode(old).ok()?), new: Bytes(hex::decode(new).ok()?) })
    }

    /// Digest of the order. The executor's answer contains this digest where other outcomes contain that of a claim.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }

    /// Whether the executor's `outcome` is consistent with the resource being at `head`.
    ///
    /// Normally the effect is undone exactly if the resource has its old head again. A revert instead adds a commit
    /// with the old files, and only the executor can see which files a commit has. So after a revert, `Done` only needs
    /// a head of the right length that differs from the undone commit.
    pub fn admits(&self, outcome: OutcomeKind, head: &Bytes) -> bool {
        match outcome {
            OutcomeKind::Done if self.plan == RollbackPlan::Revert && !self.old.0.is_empty() => {
                *head != self.new && head.0.len() == self.new.0.len()
            }
            OutcomeKind::Done => *head == self.old,
            OutcomeKind::Failed => *head != self.old,
            OutcomeKind::OutcomeUnknown => true,
        }
    }
}
