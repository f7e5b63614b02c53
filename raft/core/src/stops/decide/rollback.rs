//! Rollbacks: a stop orders them in the same journal entry that writes the stop's marker. The executor of each effect
//! then answers the order with how its rollback ended. Until it is done, the resource accepts no new effect.
//!
//! ```text
//!   SafetyClaim ─▶ marker · RollbackOrdered for each effect ─▶ the resource is blocked
//!                       └─ executor ─▶ done ─▶ usable, at its old head
//!                                  └─▶ failed, unknown ─▶ blocked until persons reset what stopped it
//! ```
//!
//! Only an answer ends an order. So an order in the journal never expires.

use redlatch_types::event::Acceptance;
use redlatch_types::records::{EffectOutcome, OutcomeKind, ResolvePayload, RollbackOrder, SafetyMarker};
use redlatch_types::{Refusal, Signed};

use crate::authority::{Authority, EffectStage, OrderedRollback, TransactionStage};
use crate::decide::claims;
use crate::guard::{Decision, check_scope, governance, require};
use crate::planted::Bug;

/// Returns the rollback orders of a stop: one for every effect that the mandate undoes and that may be visible
/// outside. The latest effect comes first.
pub(super) fn orders_of(state: &Authority, stop: &SafetyMarker) -> Vec<RollbackOrder> {
    let effects = state.effects_in_world();
    let mut orders: Vec<RollbackOrder> = effects
        .filter_map(|(_, transaction)| {
            let TransactionStage::Committed { marker, .. } = &transaction.stage else {
                return None;
            };
            let tracked = state.intents.get(&marker.intent_digest)?;
            let undone = stop.mandate.rolls_back(&tracked.intent);
            if undone { RollbackOrder::of(stop, marker, &tracked.intent) } else { None }
        })
        .collect();
    orders.sort_by_key(RollbackOrder::undo_order);
    orders
}

/// Records the executor's answer to a rollback. The answer counts only if it names this order and
/// may follow the last answer.
pub(crate) fn answer(state: &Authority, rollback: &OrderedRollback, outcome: &Signed<EffectOutcome>) -> Decision {
    let order = &rollback.order;
    let record = outcome.record();
    let governance = governance(state)?;
    check_scope(governance, outcome.scope())?;
    let subject = governance.reporter_by_key(outcome.key());
    if subject.is_none_or(|reporter| reporter.subject_id != order.executor_subject_id) {
        return Err(Refusal::Unauthorized);
    }
    if record.marker != order.marker || record.claim_digest != order.digest() {
        return Err(Refusal::CandidateMismatch);
    }
    let matches_head = order.admits(record.outcome, &record.observed_head);
    require(matches_head, Refusal::CandidateMismatch, Bug::UndoneByWord)?;
    let accepted = Acceptance::EffectReported(record.outcome);
    if rollback.answer == Some(record.outcome) {
        return Ok((Vec::new(), accepted));
    }
    // While the executor may still make the original effect, no answer about its rollback is accepted.
    if !may_follow(rollback.answer, record.outcome) || is_effect_in_progress(state, order) {
        return Err(Refusal::WrongState);
    }
    Ok((vec![claims::outcome_event(outcome)], accepted))
}

/// Whether the answer `next` may follow `last`. `done` is final. A failed or unknown rollback can
/// succeed later, once newer effects on the resource are undone.
fn may_follow(last: Option<OutcomeKind>, next: OutcomeKind) -> bool {
    match last {
        None => true,
        Some(OutcomeKind::Done) => false,
        Some(OutcomeKind::Failed | OutcomeKind::OutcomeUnknown) => next != OutcomeKind::OutcomeUnknown,
    }
}

/// Whether the executor has claimed the effect and not reported its outcome.
fn is_effect_in_progress(state: &Authority, order: &RollbackOrder) -> bool {
    let transaction = state.transactions.get(&order.compensates);
    transaction.is_some_and(|transaction| {
        matches!(transaction.stage, TransactionStage::Committed { effect: EffectStage::Claimed { .. }, .. })
    })
}

/// Checks that a person may report how a rollback ended: only if its executor has not answered, or
/// has answered that the outcome is unknown.
pub(crate) fn check_resolution(
    state: &Authority,
    rollback: &OrderedRollback,
    resolve: &ResolvePayload,
) -> Result<(), Refusal> {
    let is_consistent = resolve.outcome != OutcomeKind::OutcomeUnknown
        && rollback.order.admits(resolve.outcome, &resolve.observed_head);
    // If the effect's claim is still open, a person must resolve the claim first. The effect may
    // still be made.
    if rollback.has_outcome() || !is_consistent || is_effect_in_progress(state, &rollback.order) {
        return Err(Refusal::WrongState);
    }
    Ok(())
}
