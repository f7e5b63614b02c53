//! PREPARE, COMMIT and ABORT of positive transactions.
//!
//! PREPARE spends the one-shot capability of a decided intent and reserves its resource. COMMIT checks everything again
//! and writes the marker, under which the executor may make the effect. ABORT removes a prepared transaction that can
//! no longer commit.

use redlatch_types::event::{Acceptance, Event};
use redlatch_types::limits::{PREPARE_TTL_MS, RESOURCES_MAX};
use redlatch_types::records::{
    AbortReason, AuthorizationSnapshot, AutonomyCapability, CommitMarker, CommonBindingSet, Intent,
    PositiveTransaction, TransactionVariant,
};
use redlatch_types::{Canonical, CapabilityId, Digest, IntentDigest, MarkerNumber, Refusal, TransactionId};

use super::effects;
use super::payload::check_payload;
use super::recheck::check_still_authorised;
use crate::authority::{
    Authority, Governance, IntentStage, TrackedIntent, Transaction, TransactionStage, UnspentPermit,
};
use crate::evidence;
use crate::guard::{Decision, ensure, governance, require};
use crate::planted::Bug;
use crate::stops::fence::{fence, one_step_per_entry};
use crate::stops::scope::PositiveAct;

/// Spends the capability and stores the values that COMMIT compares. Nothing is visible outside
/// yet.
pub(super) fn prepare(state: &Authority, digest: &IntentDigest, capability: &CapabilityId) -> Decision {
    let governance = governance(state)?;
    let tracked = state.intents.get(digest).ok_or(Refusal::UnknownIntent)?;
    let permit = match &tracked.stage {
        IntentStage::Frozen => return Err(Refusal::WrongState),
        IntentStage::InTransaction(id) => return repeated_prepare(*id, capability),
        IntentStage::Authorized(permit) => permit,
    };
    let is_same_capability = permit.capability.id() == *capability;
    require(is_same_capability, Refusal::Unauthorized, Bug::AnyCapabilityPrepares)?;
    fence(state, PositiveAct::Intent(tracked))?;
    one_step_per_entry(state, digest)?;
    check_still_authorised(state, tracked)?;
    let now = state.clock.state_time;
    if now >= permit.capability.expires_at || now >= permit.verdict_expires_at {
        return Err(Refusal::Expired);
    }
    check_permit(governance, tracked, digest, permit)?;
    check_still_allowed(state, &tracked.intent)?;
    let id = PositiveTransaction::id_of(capability);
    check_reservation(state, &tracked.intent, &id)?;
    check_budget(state, governance, &tracked.intent)?;
    let transaction = Box::new(new_transaction(state, governance, tracked, permit, *capability));
    Ok((vec![Event::Prepared { transaction_id: id, transaction }], Acceptance::Prepared(id)))
}

/// Answers a PREPARE for an intent that already has the transaction `id`. The same capability gets the first outcome.
/// Another capability is refused, because this intent is already spent.
fn repeated_prepare(id: TransactionId, capability: &CapabilityId) -> Decision {
    if PositiveTransaction::id_of(capability) == id {
        Ok((Vec::new(), Acceptance::Prepared(id)))
    } else {
        Err(Refusal::AlreadySpent)
    }
}

/// Checks field by field that the capability belongs to this intent, decision and grant.
fn check_permit(
    governance: &Governance,
    tracked: &TrackedIntent,
    digest: &IntentDigest,
    permit: &UnspentPermit,
) -> Result<(), Refusal> {
    let capability = &permit.capability;
    let intent = &tracked.intent;
    let grant = match &intent.applicable_grant_id {
        Some(id) => Some(governance.grants.get(id).ok_or(Refusal::Unauthorized)?),
        None => None,
    };
    let fits = capability.binding == CommonBindingSet::of(intent, *digest)
        && capability.authority_decision_digest == permit.decision.digest()
        && capability.nonce == AutonomyCapability::nonce_of(&permit.decision.digest())
        && capability.effective_tier == intent.tier
        && capability.audience == intent.audience
        && capability.action == intent.action
        && capability.applicable_grant_id == intent.applicable_grant_id
        && capability.applicable_grant_digest == intent.applicable_grant_digest
        && capability.idempotency_key == intent.idempotency_key
        && capability.capability_kind == intent.required_authority_variant
        && capability.budget == grant.map(|budgeted| budgeted.grant.budget);
    ensure(fits, Refusal::Unauthorized)
}

/// Checks what may have changed since the freeze: the resource and parties behind each effect, and
/// whether the action is still allowed.
fn check_still_allowed(state: &Authority, intent: &Intent) -> Result<(), Refusal> {
    let governance = governance(state)?;
    effects::check(state, governance, intent)?;
    let proposer = governance.enrolled(&intent.proposer_subject_id).ok_or(Refusal::Unauthorized)?;
    check_payload(state, governance, proposer, &intent.payload)
}

/// Checks that no other transaction holds the resource. A transaction holds nothing once it has expired, a stop or a
/// new epoch has voided it, or its effect has passed its deadline unclaimed.
fn check_reservation(state: &Authority, intent: &Intent, requester: &TransactionId) -> Result<(), Refusal> {
    let resource = state.resources.get(&intent.payload.resource().id());
    if resource.is_none() && state.resources.len() >= RESOURCES_MAX {
        return Err(Refusal::LimitExceeded);
    }
    let holder =
        resource.and_then(|r| r.reserved_by).filter(|holder| holder != requester && !overtakes(state, intent, holder));
    match holder {
        Some(other) if holds_reservation(state, &other) && !Bug::ReservationIgnored.planted() => {
            Err(Refusal::ResourceReserved)
        }
        _ => Ok(()),
    }
}

/// Whether a change of the organism may ignore the reservation of the transaction `holder`.
///
/// This is possible only under an evidence rule, in two cases. First, `intent` lowers a mode or a grant, while the
/// holder rests on measured evidence or waits for a later activation time: a lowering must not wait for a rise. Second,
/// the holder has lost its evidence. The change that is activated first voids the other.
fn overtakes(state: &Authority, intent: &Intent, holder: &TransactionId) -> bool {
    let governance = state
        .governance
        .as_ref()
        .filter(|governance| governance.evidence_rule().is_some() && !intent.action.is_external());
    let holder_intent =
        state.transactions.get(holder).and_then(|stored| state.intents.get(&stored.transaction.binding.intent_digest));
    let (Some(governance), Some(holder_intent)) = (governance, holder_intent) else {
        return false;
    };
    let is_urgent = governance.is_lowered_by(&intent.payload)
        && (holder_intent.intent.measured.is_some()
            || holder_intent.intent.payload.activates_at() > state.clock.state_time);
    (is_urgent && !Bug::LoweringWaits.planted()) || evidence::check_intent(state, &holder_intent.intent).is_err()
}

/// Whether a transaction still holds its resource and its share of the budget.
fn holds_reservation(state: &Authority, id: &TransactionId) -> bool {
    let Some(transaction) = state.transactions.get(id) else {
        return false;
    };
    match &transaction.stage {
        TransactionStage::Prepared => void_reason(state, transaction).is_none(),
        TransactionStage::Committed { .. } => state.has_pending_effect(id),
    }
}

/// Checks that committed and prepared actions together stay within the grant's budget.
fn check_budget(state: &Authority, governance: &Governance, intent: &Intent) -> Result<(), Refusal> {
    let Some(id) = &intent.applicable_grant_id else {
        return Ok(());
    };
    let grant = governance.grants.get(id).ok_or(Refusal::Unauthorized)?;
    let prepared_count = state
        .prepared_transactions()
        .filter(|prepared| prepared.transaction.applicable_grant_id == intent.applicable_grant_id)
        .filter(|prepared| holds_reservation(state, prepared.id))
        .count() as u64;
    let within_budget = prepared_count < grant.left(state.clock.state_time);
    require(within_budget, Refusal::BudgetExceeded, Bug::BudgetIgnored)
}

/// Builds the transaction record that PREPARE stores.
fn new_transaction(
    state: &Authority,
    governance: &Governance,
    tracked: &TrackedIntent,
    permit: &UnspentPermit,
    capability_id: CapabilityId,
) -> PositiveTransaction {
    let binding = permit.capability.binding.clone();
    let now = state.clock.state_time;
    PositiveTransaction {
        identity_role_binding_digest: PositiveTransaction::role_binding(&binding),
        binding,
        transaction_variant: TransactionVariant::PositiveAuthority,
        capability_kind: permit.decision.authority_kind,
        capability_id,
        authority_decision_digest: permit.capability.authority_decision_digest,
        applicable_grant_id: tracked.intent.applicable_grant_id,
        sentinel_verdict_digest: permit.decision.sentinel_verdict_digest,
        promotion_target_subject_id: tracked.intent.promotion_target_subject_id.clone(),
        expected_active_mode: governance.epoch.active_mode,
        expected_activation_receipt_id: governance.epoch.activation_receipt_id,
        expected_pending_red_set_digest: state.pending_red_set_digest(),
        expected_red_latch_epoch: state.issued.latch,
        tick: state.clock.tick,
        prepared_at: now,
        expires_at: (now + PREPARE_TTL_MS).min(permit.verdict_expires_at).min(tracked.intent.expires_at),
        decision_digest: permit.decision.decision_digest,
        effective_tier: permit.decision.effective_tier,
        idempotency_key: permit.capability.idempotency_key,
        nonce: permit.capability.nonce,
        rollback_plan_digest: tracked.intent.rollback.digest(&tracked.intent.payload),
    }
}

/// Checks all conditions again at this position and writes the marker.
pub(super) fn commit(state: &Authority, id: &TransactionId) -> Decision {
    let governance = governance(state)?;
    let transaction = state.transactions.get(id).ok_or(Refusal::UnknownTransaction)?;
    if let TransactionStage::Committed { marker, .. } = &transaction.stage {
        return Ok((Vec::new(), Acceptance::Committed(marker.marker)));
    }
    let digest = transaction.transaction.binding.intent_digest;
    let tracked = state.intents.get(&digest).ok_or(Refusal::UnknownIntent)?;
    fence(state, PositiveAct::Intent(tracked))?;
    one_step_per_entry(state, &digest)?;
    if !Bug::PreparedIsEnough.planted() {
        revalidate(state, governance, tracked, transaction)?;
    }
    check_still_allowed(state, &tracked.intent)?;
    check_reservation(state, &tracked.intent, id)?;
    let marker = marker_of(state, governance, tracked, transaction, *id);
    let number = marker.marker;
    Ok((vec![Event::Committed { marker: Box::new(marker) }], Acceptance::Committed(number)))
}

/// Checks that everything that PREPARE stored is still true.
fn revalidate(
    state: &Authority,
    governance: &Governance,
    tracked: &TrackedIntent,
    transaction: &Transaction,
) -> Result<(), Refusal> {
    let stored = &transaction.transaction;
    if state.clock.state_time >= stored.expires_at || state.clock.state_time >= transaction.verdict_expires_at {
        return Err(Refusal::Expired);
    }
    check_still_authorised(state, tracked)?;
    let digest = tracked.intent.digest();
    let unchanged = stored.binding == CommonBindingSet::of(&tracked.intent, digest)
        && stored.effective_tier == Some(tracked.intent.tier)
        && stored.idempotency_key == tracked.intent.idempotency_key
        && stored.nonce == AutonomyCapability::nonce_of(&stored.authority_decision_digest)
        && stored.rollback_plan_digest == tracked.intent.rollback.digest(&tracked.intent.payload)
        && stored.expected_active_mode == governance.epoch.active_mode
        && stored.expected_activation_receipt_id == governance.epoch.activation_receipt_id
        && stored.identity_role_binding_digest == PositiveTransaction::role_binding(&stored.binding);
    ensure(unchanged, Refusal::EpochFenced)
}

/// Returns the mode, epochs, grants and time that are in force. A marker records them for audits long after this entry.
pub(crate) fn snapshot(state: &Authority, governance: &Governance) -> AuthorizationSnapshot {
    AuthorizationSnapshot {
        active_mode: governance.epoch.active_mode,
        activation_receipt_id: governance.epoch.activation_receipt_id,
        constitution_epoch: governance.constitution.constitution_epoch,
        autonomy_epoch: governance.epoch.autonomy_epoch,
        grants_digest: governance.grants_digest(),
        latch_epoch: state.issued.latch,
        tick: state.clock.tick,
        state_time: state.clock.state_time,
    }
}

fn marker_of(
    state: &Authority,
    governance: &Governance,
    tracked: &TrackedIntent,
    transaction: &Transaction,
    id: TransactionId,
) -> CommitMarker {
    let now = state.clock.state_time;
    CommitMarker {
        marker: MarkerNumber(state.issued.marker.0).next(),
        transaction_id: id,
        intent_digest: transaction.transaction.binding.intent_digest,
        transaction_digest: Digest::of(&transaction.transaction.to_canonical()),
        committed_at: now,
        authorization_snapshot: snapshot(state, governance),
        effect_deadline: now.max(tracked.intent.payload.activates_at()) + tracked.intent.effect_deadline_ms,
        blocks: tracked.intent.blocks.clone(),
    }
}

/// Aborts a prepared transaction, if the given reason is true in this state.
pub(super) fn abort(state: &Authority, id: &TransactionId, reason: &AbortReason) -> Decision {
    governance(state)?;
    let transaction = state.transactions.get(id).ok_or(Refusal::UnknownTransaction)?;
    if transaction.stage != TransactionStage::Prepared {
        return Err(Refusal::WrongState);
    }
    let is_true = void_reason(state, transaction).as_ref() == Some(reason);
    require(is_true, Refusal::WrongState, Bug::AbortForNoReason)?;
    let intent = transaction.transaction.binding.intent_digest;
    Ok((
        vec![Event::Aborted { transaction_id: *id, intent_digest: intent, reason: reason.clone() }],
        Acceptance::Aborted(*id),
    ))
}

/// The reason why a prepared transaction can no longer COMMIT. `None` if it still can.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "an abort has few reasons, and `Expired` is recorded for all other refusals"
)]
pub(super) fn void_reason(state: &Authority, transaction: &Transaction) -> Option<AbortReason> {
    let digest = transaction.transaction.binding.intent_digest;
    let Some(tracked) = state.intents.get(&digest) else {
        return Some(AbortReason::Expired);
    };
    let fenced = fence(state, PositiveAct::Intent(tracked)).err();
    let refusal = fenced
        .or_else(|| {
            let governance = state.governance.as_ref()?;
            revalidate(state, governance, tracked, transaction).err()
        })
        .or_else(|| check_still_allowed(state, &tracked.intent).err());
    match refusal? {
        Refusal::RedLatched => Some(AbortReason::RedLatched),
        Refusal::Frozen => Some(AbortReason::Frozen),
        Refusal::EpochFenced => Some(AbortReason::EpochFenced),
        Refusal::StaleHead | Refusal::StaleScope => Some(AbortReason::StaleHead),
        Refusal::Unauthorized | Refusal::BudgetExceeded => Some(AbortReason::GrantEnded),
        _ => Some(AbortReason::Expired),
    }
}
