//! The transaction of a stop. A RED's latch holds the mandate: what to stop, and how. The
//! transaction carries the mandate out. It is the only transaction without a positive decision.
//!
//! The actuator drives the transaction with four commands: `store_intent`, `prepare`, `claim` and `finish`.
//! If an attempt expires before its claim, the actuator stores a new one.
//!
//! The journal derives every attempt from the latch, and compares it with the submitted attempt. So the
//! actuator cannot widen or redirect the mandate. Only one attempt claims the latch, and that attempt gets the
//! stop's marker.

use redlatch_types::event::{Acceptance, Event};
use redlatch_types::limits::SAFETY_ATTEMPT_TTL_MS;
use redlatch_types::mandate::{Mandate, NegativeVerb};
use redlatch_types::records::{
    AbortReason, AttemptParameters, AutonomyGrant, EpochRecord, RedScope, SafetyActionIntent, SafetyCapability,
    SafetyMarker, SafetyState, TransactionVariant, grants_digest,
};
use redlatch_types::{LatchNumber, Refusal, Signed, TransactionId};

use super::rollback;
use crate::authority::{Authority, Governance, Latch, LatchState, StopAttempt, TransactionStage};
use crate::decide::transaction::snapshot;
use crate::decide::{activate, check_signer, requirements};
use crate::guard::{Decision, governance, require};
use crate::planted::Bug;
use crate::stops::scope::PositiveAct;

/// Stores the attempt's bytes before the actuator signs them. A new attempt is refused while the previous attempt is
/// still valid.
pub(crate) fn store_intent(state: &Authority, attempt: &SafetyActionIntent) -> Decision {
    let governance = governance(state)?;
    let latch = pending_latch(state, attempt.latch_epoch)?;
    let digest = attempt.digest();
    if let Some(current) = &latch.attempt {
        if current.intent.digest() == digest {
            return Ok((Vec::new(), Acceptance::SafetyStored { attempt_digest: digest }));
        }
        if is_attempt_valid(state, current) {
            return Err(Refusal::WrongState);
        }
    }
    let previous = latch.attempt.as_ref().map(|a| &a.intent);
    // These are the only values in which two attempts for one latch differ.
    let rebase = AttemptParameters {
        attempt_sequence: previous.map_or(1, |p| p.attempt_sequence + 1),
        previous_attempt: previous.map(SafetyActionIntent::digest),
        expected_autonomy_epoch: governance.epoch.autonomy_epoch,
        attempt_idempotency_key: attempt.attempt_idempotency_key,
        nonce: attempt.nonce,
    };
    let reuses_nonce_or_key = previous
        .is_some_and(|p| p.nonce == attempt.nonce || p.attempt_idempotency_key == attempt.attempt_idempotency_key);
    let derived = SafetyActionIntent::derive(&latch.receipt, governance.roster.actuator.pin_digest(), rebase);
    let matches_mandate = !reuses_nonce_or_key && derived == *attempt;
    require(matches_mandate, Refusal::MandateMismatch, Bug::MandateUnchecked)?;
    Ok((
        vec![Event::SafetyIntentStored { attempt: Box::new(derived) }],
        Acceptance::SafetyStored { attempt_digest: digest },
    ))
}

/// The latch, if it is still PENDING. An attempt that comes too late gets `stale_latch_claim`.
fn pending_latch(state: &Authority, number: LatchNumber) -> Result<&Latch, Refusal> {
    match state.latches.get(&number) {
        Some(latch) if latch.state == LatchState::Pending || Bug::LatchHasTwoStops.planted() => Ok(latch),
        Some(_) => Err(Refusal::StaleLatchClaim),
        // The latch was issued, and has ended since.
        None if number.0 >= 1 && number <= state.issued.latch => Err(Refusal::StaleLatchClaim),
        None => Err(Refusal::WrongState),
    }
}

/// Whether the attempt is still valid. An attempt ends when it expires, or when the autonomy epoch changes. Its latch
/// stays in force.
fn is_attempt_valid(state: &Authority, attempt: &StopAttempt) -> bool {
    if Bug::AttemptNeverDies.planted() {
        return true;
    }
    let current_epoch =
        state.governance.as_ref().is_some_and(|g| g.epoch.autonomy_epoch == attempt.intent.expected_autonomy_epoch);
    current_epoch && state.clock.state_time < attempt.stored_at + SAFETY_ATTEMPT_TTL_MS
}

/// Prepares the attempt that the pinned actuator signed. Nothing is visible outside yet.
pub(crate) fn prepare(state: &Authority, capability: &Signed<SafetyCapability>) -> Decision {
    let governance = governance(state)?;
    if !Bug::AnybodyActuates.planted() {
        check_signer(governance, capability, &governance.roster.actuator.key)?;
    }
    let record = capability.record();
    let id = record.transaction_id();
    let latch = pending_latch(state, record.latch_epoch)?;
    let attempt = latch.attempt.as_ref().ok_or(Refusal::WrongState)?;
    if attempt.prepared == Some(id) && !Bug::AttemptSpentTwice.planted() {
        return Ok((Vec::new(), Acceptance::SafetyPrepared(id)));
    }
    if *record != SafetyCapability::of(&attempt.intent) {
        return Err(Refusal::MandateMismatch);
    }
    if !is_attempt_valid(state, attempt) {
        return Err(Refusal::Expired);
    }
    Ok((
        vec![Event::SafetyPrepared {
            transaction_id: id,
            capability: Box::new(record.clone()),
            envelope: capability.envelope().clone(),
        }],
        Acceptance::SafetyPrepared(id),
    ))
}

/// Claims the latch for the prepared attempt, and carries out the stop. The events are the claim, the marker, the new
/// autonomy epoch, the changes of grants, the aborts and the rollback orders, in this order and in one entry.
pub(crate) fn claim(state: &Authority, id: &TransactionId) -> Decision {
    let governance = governance(state)?;
    // A second claim is refused here. A claimed latch keeps the attempt that claimed it, because `store_intent` refuses
    // further attempts.
    let PreparedAttempt { latch, attempt } = prepared_attempt(state, id)?;
    if latch.state != LatchState::Pending {
        return Err(Refusal::WrongState);
    }
    // A valid attempt expects the epoch in force. The change of epoch starts and ends in this entry, so the changes of
    // two stops never overlap.
    if !is_attempt_valid(state, attempt) {
        return Err(Refusal::Expired);
    }
    let number = latch.receipt.latch_epoch;
    let old_epoch = governance.epoch.autonomy_epoch;
    let mandate = latch.receipt.mandate.clone();
    let mut marker = SafetyMarker {
        marker: state.issued.marker.next(),
        transaction_id: *id,
        latch_epoch: number,
        safety_intent_digest: attempt.intent.digest(),
        old_autonomy_epoch: old_epoch,
        new_autonomy_epoch: old_epoch.next(),
        committed_at: state.clock.state_time,
        mandate,
        compensates: Vec::new(),
        transaction_variant: TransactionVariant::SafetyKernel,
        positive_authority_decision_forbidden: !Bug::StopRestsOnADecision.planted(),
        safety_capability_id: SafetyCapability::of(&attempt.intent).id(),
        authorization_snapshot: snapshot(state, governance),
    };
    let rollbacks = rollback::orders_of(state, &marker);
    marker.compensates = rollbacks.iter().map(|order| order.compensates).collect();
    marker.compensates.sort();
    debug_assert!(marker.is_sound());
    let accepted = Acceptance::SafetyCommitted(marker.marker);
    let mut events = vec![
        Event::LatchCommitting { latch: number, transaction_id: *id },
        Event::SafetyCommitted { marker: Box::new(marker) },
    ];
    let now = state.clock.state_time;
    let grants = grants_after_stop(governance, &latch.receipt.mandate, now);
    if !Bug::EpochNotPublished.planted() {
        events.push(Event::EpochPublished {
            record: Box::new(EpochRecord {
                autonomy_epoch: old_epoch.next(),
                grants_digest: grants_digest(grants.remaining.iter()),
                effective_at: state.clock.state_time,
                safety_state: SafetyState::Stopped,
                ..governance.epoch.clone()
            }),
        });
    }
    events.extend(grants.events);
    events.extend(abort_events(state, latch));
    let ordered = |order| Event::RollbackOrdered { order: Box::new(order) };
    events.extend(rollbacks.into_iter().map(ordered));
    Ok((events, accepted))
}

struct GrantsAfterStop {
    events: Vec<Event>,
    /// All grants as they are after these events.
    remaining: Vec<AutonomyGrant>,
}

/// Revokes or demotes the grants in the mandate's scopes, if the mandate asks for that.
fn grants_after_stop(governance: &Governance, mandate: &Mandate, now: u64) -> GrantsAfterStop {
    let mut events = Vec::new();
    let mut remaining = Vec::new();
    for (id, stored) in &governance.grants {
        let is_in_scope = mandate.scopes.iter().any(|s| match s {
            RedScope::Everything => true,
            RedScope::Subject(subject) => *subject == stored.grant.subject_id,
            RedScope::Repository(name) => stored.grant.reaches_into(name),
            RedScope::Intent(..) | RedScope::Mission(..) | RedScope::ActionClass(..) => false,
        });
        if is_in_scope && mandate.verbs.contains(&NegativeVerb::Revoke) {
            events.push(Event::GrantRevoked { grant_id: *id });
        } else if is_in_scope && mandate.verbs.contains(&NegativeVerb::Demote) {
            let grant = &stored.grant;
            let tier = requirements::one_lower(grant.restorable_tier.unwrap_or(grant.max_tier));
            let lowered = activate::lowered(governance, grant, tier, now);
            remaining.push(lowered.clone());
            events.push(Event::GrantDemoted { old_id: *id, grant: Box::new(lowered) });
        } else {
            remaining.push(stored.grant.clone());
        }
    }
    GrantsAfterStop { events, remaining }
}

/// Aborts the prepared transactions in scope, if the mandate asks for it.
fn abort_events(state: &Authority, latch: &Latch) -> Vec<Event> {
    let mandate = &latch.receipt.mandate;
    if !mandate.verbs.contains(&NegativeVerb::AbortPrepare) {
        return Vec::new();
    }
    let prepared = state.transactions.iter().filter(|(_, t)| t.stage == TransactionStage::Prepared);
    prepared
        .filter_map(|(id, stored)| {
            let intent = stored.transaction.binding.intent_digest;
            let act = PositiveAct::Intent(state.intents.get(&intent)?);
            let covered = state.reach(act, state.feature_level()).meets(&mandate.scopes);
            covered.then_some(Event::Aborted {
                transaction_id: *id,
                intent_digest: intent,
                reason: AbortReason::RedLatched,
            })
        })
        .collect()
}

struct PreparedAttempt<'a> {
    latch: &'a Latch,
    attempt: &'a StopAttempt,
}

/// Finds the attempt that was prepared as the transaction `id`.
fn prepared_attempt<'a>(state: &'a Authority, id: &TransactionId) -> Result<PreparedAttempt<'a>, Refusal> {
    state
        .latches
        .values()
        .find_map(|latch| {
            let attempt = latch.attempt.as_ref()?;
            (attempt.prepared == Some(*id)).then_some(PreparedAttempt { latch, attempt })
        })
        .ok_or(Refusal::UnknownTransaction)
}

/// Ends the latch. Its rollbacks were ordered in the entry of the marker and may end later. The
/// stop stays in force until a reset.
pub(crate) fn finish(state: &Authority, id: &TransactionId) -> Decision {
    governance(state)?;
    let latch = prepared_attempt(state, id)?.latch;
    let number = latch.receipt.latch_epoch;
    match latch.state {
        LatchState::Terminal(_) => Ok((Vec::new(), Acceptance::SafetyTerminal(number))),
        LatchState::Committing(_) => {
            Ok((vec![Event::SafetyTerminal { latch: number, transaction_id: *id }], Acceptance::SafetyTerminal(number)))
        }
        LatchState::Pending => Err(Refusal::WrongState),
    }
}
