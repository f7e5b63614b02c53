//! CLAIM and OUTCOME: the executor claims a committed effect before it makes the effect, and reports the
//! outcome afterwards.
//!
//! The claim is the last step that a stop can refuse. The effect is then *withheld*: it never happens. An effect that
//! is not claimed before its deadline *lapses*.

use redlatch_types::event::{Accepted, Event};
use redlatch_types::records::{ClientIdentity, EffectClaim, EffectOutcome, OutcomeKind};
use redlatch_types::{MarkerNumber, Refusal, Signed, TransactionId};

use super::{Outcome, rollback};
use crate::authority::{Authority, EffectStage, TrackedIntent, Transaction, TransactionStage};
use crate::fence::{check_stop_path, fence, one_step_per_entry};
use crate::guard::{Decision, check_scope, governance, require};
use crate::mission::check_money;
use crate::planted::Bug;
use crate::scope::Act;

/// Claims the effect of a marker for its executor. A latch or freeze that came first withholds the effect. That is the
/// only refusal of a claim that also writes an event. The event records that the effect needs neither a claim nor a
/// rollback later.
pub(super) fn claim(state: &Authority, claim: &Signed<EffectClaim>) -> Outcome {
    match try_claim(state, claim) {
        Ok((events, accepted)) => Outcome { events, reply: Ok(accepted) },
        Err((refusal, events)) => Outcome { events, reply: Err(refusal) },
    }
}

/// A refusal, and the record of a withheld effect if there is one.
type ClaimRefused = (Refusal, Vec<Event>);

fn try_claim(state: &Authority, claim: &Signed<EffectClaim>) -> Result<(Vec<Event>, Accepted), ClaimRefused> {
    let without_events = |refusal| (refusal, Vec::new());
    let record = claim.record();
    let (live, transaction) = transaction_of_claim(state, claim).map_err(without_events)?;
    let TransactionStage::Committed(marker, effect) = &transaction.stage else {
        return Err(without_events(Refusal::WrongState));
    };
    if marker.marker != record.marker || live.intent.payload.resource().id() != record.resource_id {
        return Err(without_events(Refusal::CandidateMismatch));
    }
    match effect {
        EffectStage::Unclaimed => {}
        // A repeat of the first claim gets the same answer.
        EffectStage::Claimed(_, key) if *key == record.effect_key => {
            return Ok((Vec::new(), Accepted::EffectClaimed(marker.marker)));
        }
        EffectStage::Withheld(_) => return Err(without_events(Refusal::RedLatched)),
        EffectStage::Claimed(..) if Bug::EffectClaimedAgain.planted() => {}
        EffectStage::Claimed(..)
        | EffectStage::Done(..)
        | EffectStage::Failed(..)
        | EffectStage::Unknown
        | EffectStage::RolledBack(..) => return Err(without_events(Refusal::AlreadySpent)),
    }
    let in_time = state.clock.state_time < marker.effect_deadline;
    require(in_time, Refusal::EffectLapsed, Bug::ClaimedAfterItsTime).map_err(without_events)?;
    if let Err(refusal) = fence(state, Act::Intent(live)) {
        let withheld = Event::EffectWithheld(record.transaction_id, marker.marker);
        return Err((refusal, vec![withheld]));
    }
    // FREEZE refuses effects on money only from the feature level of missions on. This intent may be older.
    governance(state).and_then(|it| check_money(it, &live.intent.payload)).map_err(without_events)?;
    check_stop_path(state).map_err(without_events)?;
    // Marker and claim need an entry each, so that a RED can come between them.
    one_step_per_entry(state, &live.intent.digest()).map_err(without_events)?;
    Ok((
        vec![Event::EffectClaimed(record.transaction_id, marker.marker, record.effect_key, claim.envelope().clone())],
        Accepted::EffectClaimed(marker.marker),
    ))
}

/// Whether a claim of the effect with this marker number would be withheld now. A replay of the journal uses this to
/// verify an `EffectWithheld` leaf.
pub(crate) fn is_withheld(state: &Authority, id: &TransactionId, number: MarkerNumber) -> bool {
    let Some(transaction) = state.transactions.get(id) else {
        return false;
    };
    let TransactionStage::Committed(marker, EffectStage::Unclaimed) = &transaction.stage else {
        return false;
    };
    let live = state.intents.get(&marker.intent_digest);
    marker.marker == number
        && state.clock.state_time < marker.effect_deadline
        && live.is_some_and(|it| fence(state, Act::Intent(it)).is_err())
}

/// Returns the intent and the transaction of a claim. Refuses the claim unless the intent's executor has signed it. A
/// change inside the journal has no executor, so no party can claim it.
fn transaction_of_claim<'a>(
    state: &'a Authority,
    claim: &Signed<EffectClaim>,
) -> Result<(&'a TrackedIntent, &'a Transaction), Refusal> {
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
    scope: &redlatch_types::Scope,
    signer: Option<&ClientIdentity>,
    id: &TransactionId,
) -> Result<(&'a TrackedIntent, &'a Transaction), Refusal> {
    let governance = governance(state)?;
    check_scope(governance, scope)?;
    let subject = signer.ok_or(Refusal::Unauthorized)?;
    let transaction = state.transactions.get(id).ok_or(Refusal::UnknownTransaction)?;
    let live = state.intents.get(&transaction.transaction.binding.intent_digest).ok_or(Refusal::UnknownIntent)?;
    let is_executor = live.intent.executor_subject_id.as_ref() == Some(&subject.subject_id);
    is_executor.then_some((live, transaction)).ok_or(Refusal::Unauthorized)
}

/// Reports how a claimed effect or an ordered rollback ended. The report counts only if it names
/// the current claim.
pub(super) fn report(state: &Authority, outcome: &Signed<EffectOutcome>) -> Decision {
    let record = outcome.record();
    if let Some(ordered) = state.rollbacks.get(&record.transaction_id) {
        return rollback::answer(state, ordered, outcome);
    }
    let (_, transaction) = transaction_of_executor(
        state,
        outcome.scope(),
        governance(state)?.reporter_by_key(outcome.key()),
        &record.transaction_id,
    )?;
    let TransactionStage::Committed(marker, effect) = &transaction.stage else {
        return Err(Refusal::WrongState);
    };
    let is_same_marker = marker.marker == record.marker;
    require(is_same_marker, Refusal::CandidateMismatch, Bug::OutcomeOfAnyMarker)?;
    let accepted = Accepted::EffectReported(record.outcome);
    match (effect, record.outcome) {
        (EffectStage::Claimed(claim, _), _) if *claim == record.claim_digest => {}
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
    Ok((vec![reported(outcome)], accepted))
}

/// The event for the outcome of an effect or of a rollback.
pub(super) fn reported(outcome: &Signed<EffectOutcome>) -> Event {
    let record = outcome.record();
    Event::EffectReported(
        record.transaction_id,
        record.outcome,
        record.observed_head.clone(),
        outcome.envelope().clone(),
    )
}
