//! CLAIM and OUTCOME: the executor claims a committed effect before it makes the effect, and reports the
//! outcome afterwards.
//!
//! The claim is the last step that a stop can refuse. The effect then never happens, and neither does an effect that is
//! not claimed before its deadline.

use redlatch_types::event::{Acceptance, Event};
use redlatch_types::records::{ClientIdentity, EffectClaim, EffectOutcome, OutcomeKind};
use redlatch_types::{MarkerNumber, Refusal, Signed, TransactionId};

use super::CommandOutcome;
use crate::authority::{Authority, EffectStage, TrackedIntent, Transaction, TransactionStage};
use crate::guard::{Decision, check_scope, governance, require};
use crate::mission::check_money;
use crate::planted::Bug;
use crate::stops::decide::rollback;
use crate::stops::fence::{check_stop_path, fence, one_step_per_entry};
use crate::stops::scope::PositiveAct;

/// Claims the effect of a marker for its executor. A stop that came first withholds the effect. That is the
/// only refusal of a claim that also writes an event. The event records that the effect needs neither a claim nor a
/// rollback later.
pub(super) fn claim(state: &Authority, claim: &Signed<EffectClaim>) -> CommandOutcome {
    match try_claim(state, claim) {
        Ok((events, accepted)) => CommandOutcome { events, reply: Ok(accepted) },
        Err(RefusedClaim { refusal, events }) => CommandOutcome { events, reply: Err(refusal) },
    }
}

struct RefusedClaim {
    refusal: Refusal,
    /// The record of the withheld effect, if there is one.
    events: Vec<Event>,
}

struct ExecutorTransaction<'a> {
    tracked: &'a TrackedIntent,
    transaction: &'a Transaction,
}

fn try_claim(state: &Authority, claim: &Signed<EffectClaim>) -> Result<(Vec<Event>, Acceptance), RefusedClaim> {
    let without_events = |refusal| RefusedClaim { refusal, events: Vec::new() };
    let record = claim.record();
    let ExecutorTransaction { tracked, transaction } = transaction_of_claim(state, claim).map_err(without_events)?;
    let TransactionStage::Committed { marker, effect } = &transaction.stage else {
        return Err(without_events(Refusal::WrongState));
    };
    if marker.marker != record.marker || tracked.intent.payload.resource().id() != record.resource_id {
        return Err(without_events(Refusal::CandidateMismatch));
    }
    match effect {
        EffectStage::Unclaimed => {}
        // A repeat of the first claim gets the same answer.
        EffectStage::Claimed { effect_key, .. } if *effect_key == record.effect_key => {
            return Ok((Vec::new(), Acceptance::EffectClaimed(marker.marker)));
        }
        EffectStage::Withheld(_) => return Err(without_events(Refusal::RedLatched)),
        EffectStage::Claimed { .. } if Bug::EffectClaimedAgain.planted() => {}
        EffectStage::Claimed { .. }
        | EffectStage::Done(..)
        | EffectStage::Failed(..)
        | EffectStage::Unknown
        | EffectStage::RolledBack(..) => return Err(without_events(Refusal::AlreadySpent)),
    }
    let in_time = state.clock.state_time < marker.effect_deadline;
    require(in_time, Refusal::EffectLapsed, Bug::ClaimedAfterItsTime).map_err(without_events)?;
    if let Err(refusal) = fence(state, PositiveAct::Intent(tracked)) {
        let withheld = Event::EffectWithheld { transaction_id: record.transaction_id, marker: marker.marker };
        return Err(RefusedClaim { refusal, events: vec![withheld] });
    }
    // FREEZE refuses effects on money only from the feature level of missions on. This intent may be older.
    governance(state)
        .and_then(|governance| check_money(governance, &tracked.intent.payload))
        .map_err(without_events)?;
    check_stop_path(state).map_err(without_events)?;
    // Marker and claim need an entry each, so that a RED can come between them.
    one_step_per_entry(state, &tracked.intent.digest()).map_err(without_events)?;
    Ok((
        vec![Event::EffectClaimed {
            transaction_id: record.transaction_id,
            marker: marker.marker,
            effect_key: record.effect_key,
            envelope: claim.envelope().clone(),
        }],
        Acceptance::EffectClaimed(marker.marker),
    ))
}

/// Whether a claim of the effect with this marker number would be withheld now. A replay of the journal uses this to
/// verify an `EffectWithheld` leaf.
pub(crate) fn is_withheld(state: &Authority, id: &TransactionId, number: MarkerNumber) -> bool {
    let Some(transaction) = state.transactions.get(id) else {
        return false;
    };
    let TransactionStage::Committed { marker, effect: EffectStage::Unclaimed } = &transaction.stage else {
        return false;
    };
    let tracked = state.intents.get(&marker.intent_digest);
    marker.marker == number
        && state.clock.state_time < marker.effect_deadline
        && tracked.is_some_and(|tracked| fence(state, PositiveAct::Intent(tracked)).is_err())
}

/// Returns the intent and the transaction of a claim. Refuses the claim unless the intent's executor has signed it. A
/// change inside the journal has no executor, so no party can claim it.
fn transaction_of_claim<'a>(
    state: &'a Authority,
    claim: &Signed<EffectClaim>,
) -> Result<ExecutorTransaction<'a>, Refusal> {
    transaction_of_executor(
        state,
        claim.scope(),
        governance(state)?.subject_by_key(claim.key()),
        &claim.record().transaction_id,
    )
}

/// Returns the transaction `id` with its intent. Refuses unless `signer` is the intent's executor.
fn transaction_of_executor<'a>(
    state: &'a Authority,
    scope: &redlatch_types::SignatureScope,
    signer: Option<&ClientIdentity>,
    id: &TransactionId,
) -> Result<ExecutorTransaction<'a>, Refusal> {
    let governance = governance(state)?;
    check_scope(governance, scope)?;
    let subject = signer.ok_or(Refusal::Unauthorized)?;
    let transaction = state.transactions.get(id).ok_or(Refusal::UnknownTransaction)?;
    let tracked = state.intents.get(&transaction.transaction.binding.intent_digest).ok_or(Refusal::UnknownIntent)?;
    let is_executor = tracked.intent.executor_subject_id.as_ref() == Some(&subject.subject_id);
    is_executor.then_some(ExecutorTransaction { tracked, transaction }).ok_or(Refusal::Unauthorized)
}

/// Reports how a claimed effect or an ordered rollback ended. The report counts only if it names
/// the current claim.
pub(super) fn report(state: &Authority, outcome: &Signed<EffectOutcome>) -> Decision {
    let record = outcome.record();
    if let Some(ordered) = state.rollbacks.get(&record.transaction_id) {
        return rollback::answer(state, ordered, outcome);
    }
    let ExecutorTransaction { transaction, .. } = transaction_of_executor(
        state,
        outcome.scope(),
        governance(state)?.reporter_by_key(outcome.key()),
        &record.transaction_id,
    )?;
    let TransactionStage::Committed { marker, effect } = &transaction.stage else {
        return Err(Refusal::WrongState);
    };
    let is_same_marker = marker.marker == record.marker;
    require(is_same_marker, Refusal::CandidateMismatch, Bug::OutcomeOfAnyMarker)?;
    let accepted = Acceptance::EffectReported(record.outcome);
    match (effect, record.outcome) {
        (EffectStage::Claimed { claim_digest, .. }, _) if *claim_digest == record.claim_digest => {}
        // The executor may report later how an unknown outcome ended.
        (EffectStage::Unknown, OutcomeKind::Done | OutcomeKind::Failed) => {}
        // A repeat of the recorded outcome writes no event.
        (EffectStage::Done(_), OutcomeKind::Done)
        | (EffectStage::Failed(_), OutcomeKind::Failed)
        | (EffectStage::Unknown, OutcomeKind::OutcomeUnknown) => {
            return Ok((Vec::new(), accepted));
        }
        _ => return Err(Refusal::WrongState),
    }
    Ok((vec![outcome_event(outcome)], accepted))
}

/// The event for the outcome of an effect or of a rollback.
pub(crate) fn outcome_event(outcome: &Signed<EffectOutcome>) -> Event {
    let record = outcome.record();
    Event::EffectReported {
        transaction_id: record.transaction_id,
        outcome: record.outcome,
        observed_head: record.observed_head.clone(),
        envelope: outcome.envelope().clone(),
    }
}
