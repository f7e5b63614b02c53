//! The past of a path through the exploration: the ids that later steps name, and events that may
//! happen only once.

use redlatch_types::event::Event;
use redlatch_types::records::{RedLatchReceipt, SafetyActionIntent, SafetyCapability};
use redlatch_types::{AutonomyEpoch, CapabilityId, IntentDigest, LatchNumber, MarkerNumber, TransactionId};

use super::compose::SignedCommandId;
use super::step::Move;

/// The past of one goal. A goal is the purpose of an intent, such as a landing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct GoalHistory {
    pub(super) intent: Option<IntentDigest>,
    /// The point of time at which the intent was frozen.
    pub(super) frozen_at: usize,
    /// The last issued capability. PREPARE spends it.
    pub(super) capability: Option<CapabilityId>,
    pub(super) transaction: Option<TransactionId>,
    pub(super) marker: Option<MarkerNumber>,
}

/// The past of one RED.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct RedPast {
    pub(super) latch: Option<LatchNumber>,
    /// Whether an attempt's transaction has claimed the latch.
    pub(super) claimed: bool,
    pub(super) attempts: Vec<SafetyActionIntent>,
}

impl RedPast {
    /// The transaction of an attempt, by the attempt's number.
    pub(super) fn transaction(&self, attempt: u64) -> Option<TransactionId> {
        let stored = self.attempts.iter().find(|a| a.attempt_sequence == attempt)?;
        Some(SafetyCapability::of(stored).transaction_id())
    }
}

/// Index of the RED that caused the latch. `None` for other latches.
pub(super) fn red_index(receipt: &RedLatchReceipt) -> Option<usize> {
    usize::try_from(receipt.sentinel_outbox_epoch.0).ok()?.checked_sub(1)
}

/// The past of one path.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Past {
    pub(super) goals: Vec<GoalHistory>,
    pub(super) reds: Vec<RedPast>,
    /// The point of time at which each autonomy epoch began, in order.
    pub(super) epoch_starts: Vec<(AutonomyEpoch, usize)>,
    /// Signed commands that were accepted, in order.
    pub(super) accepted: Vec<SignedCommandId>,
}

impl Past {
    pub(super) fn start(goals: usize, reds: usize, epoch: AutonomyEpoch) -> Past {
        Past {
            goals: vec![GoalHistory::default(); goals],
            reds: vec![RedPast::default(); reds],
            epoch_starts: vec![(epoch, 0)],
            accepted: Vec::new(),
        }
    }

    /// The goal that became this intent.
    pub(super) fn goal(&self, intent: &IntentDigest) -> Option<usize> {
        self.goals.iter().position(|w| w.intent == Some(*intent))
    }

    /// The goal that this transaction carries out.
    pub(super) fn goal_of(&self, id: &TransactionId) -> Option<usize> {
        self.goals.iter().position(|w| w.transaction == Some(*id))
    }

    /// The RED that became this latch.
    pub(super) fn red(&self, latch: LatchNumber) -> Option<usize> {
        self.reds.iter().position(|r| r.latch == Some(latch))
    }

    /// The past after one more step.
    pub(super) fn after(
        &self,
        step: &Move,
        command_id: Option<SignedCommandId>,
        events: &[Event],
        point: usize,
    ) -> Past {
        let mut past = self.clone();
        past.accepted.extend(command_id);
        for event in events {
            past.record_event(step, event, point);
        }
        past
    }

    fn record_event(&mut self, step: &Move, event: &Event, point: usize) {
        match event {
            Event::Frozen { digest, .. } => {
                if let Move::Freeze(goal) = step {
                    self.goals[*goal].intent = Some(*digest);
                    self.goals[*goal].frozen_at = point;
                }
            }
            Event::Authorized { authorization: body } => {
                if let Some(goal) = self.goal(&body.decision.binding.intent_digest) {
                    self.goals[goal].capability = Some(body.capability_id);
                }
            }
            Event::Prepared { transaction_id: id, transaction } => {
                if let Some(goal) = self.goal(&transaction.binding.intent_digest) {
                    self.goals[goal].transaction = Some(*id);
                }
            }
            Event::Committed { marker } => {
                if let Some(goal) = self.goal(&marker.intent_digest) {
                    self.goals[goal].marker = Some(marker.marker);
                }
            }
            Event::RedLatched { receipt, .. } => {
                if let Some(red) = red_index(receipt).and_then(|n| self.reds.get_mut(n)) {
                    red.latch.get_or_insert(receipt.latch_epoch);
                }
            }
            Event::SafetyIntentStored { attempt } => {
                if let Some(red) = self.red(attempt.latch_epoch) {
                    self.reds[red].attempts.push((**attempt).clone());
                }
            }
            Event::LatchCommitting { latch, .. } => {
                if let Some(red) = self.red(*latch) {
                    self.reds[red].claimed = true;
                }
            }
            Event::EpochPublished { record: epoch } => self.epoch_starts.push((epoch.autonomy_epoch, point)),
            _ => {}
        }
    }
}
