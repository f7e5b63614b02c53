//! Applies the events of the stop path: the chain of REDs, latches, attempts to stop, rollback orders and resets.
//!
//! Only `evolve` calls these functions. `state.outbox` records how far the journal has followed the sentinel's chain of
//! REDs.

use redlatch_types::event::{RedArrival, StopInForce};
use redlatch_types::limits::SCOPE_LEVEL;
use redlatch_types::records::{RedLatchReceipt, RedScope, RollbackOrder, SafetyActionIntent};
use redlatch_types::{Digest, Envelope, LatchNumber, OutboxEpoch, StopNumber, TransactionId};

use crate::authority::{Authority, Latch, LatchState, OrderedRollback, OutboxWatermark, StopAttempt};
use crate::planted::Bug;
use crate::{declined, heads, queue};

/// Advances the chain to a RED that was latched early, and whose predecessors have arrived since.
pub(crate) fn red_chained(outbox: &mut OutboxWatermark, number: OutboxEpoch, root: Digest) {
    outbox.number = number;
    outbox.root = Some(root);
    outbox.early.remove(&number);
}

pub(crate) fn attempt_stored(state: &mut Authority, attempt: &SafetyActionIntent) {
    let stored_at = state.clock.state_time;
    if let Some(latch) = state.latches.get_mut(&attempt.latch_epoch) {
        latch.attempt = Some(StopAttempt { intent: attempt.clone(), stored_at, prepared: None });
    }
}

pub(crate) fn attempt_prepared(state: &mut Authority, number: LatchNumber, id: TransactionId) {
    let latch = state.latches.get_mut(&number);
    if let Some(attempt) = latch.and_then(|it| it.attempt.as_mut()) {
        attempt.prepared = Some(id);
    }
}

pub(crate) fn latch_claimed(state: &mut Authority, number: LatchNumber, id: TransactionId) {
    if let Some(latch) = state.latches.get_mut(&number) {
        latch.state = LatchState::Committing(id);
    }
}

pub(crate) fn rollback_ordered(state: &mut Authority, order: &RollbackOrder) {
    let ordered = OrderedRollback { order: order.clone(), answer: None };
    state.rollbacks.insert(order.transaction_id, ordered);
    heads::rollback_ordered(state, order);
    declined::remember_rollback(state, order.intent_digest);
    queue::rollback_ordered(state, order);
}

pub(crate) fn stop_finished(state: &mut Authority, number: LatchNumber, id: TransactionId) {
    // A replaced sentinel sends no acknowledgement, so its latch ends here.
    if number <= state.outbox.begins_after {
        state.latches.remove(&number);
    } else if let Some(latch) = state.latches.get_mut(&number) {
        latch.state = LatchState::Terminal(id);
    }
}

/// Records a RED's position in the sentinel's chain.
fn record_chain_position(
    outbox: &mut OutboxWatermark,
    receipt: &RedLatchReceipt,
    arrival: RedArrival,
    envelope: &Envelope,
) {
    let number = receipt.sentinel_outbox_epoch;
    let root = receipt.sentinel_outbox_root_digest;
    match arrival {
        RedArrival::Next => {
            outbox.number = number;
            outbox.root = Some(root);
        }
        RedArrival::Early => {
            outbox.early.insert(number, root);
        }
        RedArrival::Broken | RedArrival::Unreadable => {
            outbox.broken.insert(envelope.digest());
        }
    }
}

pub(crate) fn red_latched(
    state: &mut Authority,
    receipt: &RedLatchReceipt,
    arrival: RedArrival,
    stop: &StopInForce,
    envelope: &Envelope,
) {
    record_chain_position(&mut state.outbox, receipt, arrival, envelope);
    state.issued.latch = receipt.latch_epoch;
    state.issued.stop = stop.number;
    state.stops.insert(stop.number, stop.clone());
    let latch = Latch { receipt: receipt.clone(), state: LatchState::Pending, attempt: None };
    state.latches.insert(receipt.latch_epoch, latch);
}

/// Ends the stops that persons have reset.
pub(crate) fn stops_reset(state: &mut Authority, numbers: &[StopNumber]) {
    // From `SCOPE_LEVEL` on, a subject that these stops have named is trusted only from this time. Its earlier receipts
    // are void.
    let governance = state.governance.iter().filter(|it| it.feature_level >= SCOPE_LEVEL);
    for subject in governance.flat_map(|it| it.subjects.keys()) {
        let scope = RedScope::Subject(subject.clone());
        if numbers.iter().filter_map(|id| state.stops.get(id)).any(|stop| stop.scopes.contains(&scope)) {
            state.trusted_since.insert(subject.clone(), state.clock.state_time);
        }
    }
    state.stops.retain(|number, _| !numbers.contains(number));
    // The cause of the stop may have been a runner, so every check runs again.
    if !Bug::ResultOutlivesStop.planted() {
        state.checks.clear();
    }
    // Forget answered rollbacks whose stop is reset. A rollback without an answer is still due.
    let mut rollbacks = std::mem::take(&mut state.rollbacks);
    rollbacks.retain(|_, rollback| rollback.answer.is_none() || state.is_stopped_by_latch(rollback.order.latch_epoch));
    state.rollbacks = rollbacks;
}
