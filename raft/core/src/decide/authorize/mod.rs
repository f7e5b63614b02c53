//! AUTHORIZE: decides a frozen intent. One event records the GREEN, the decision, and the capability that it creates.
//!
//! ```text
//!   fence ▸ one step ▸ still authorised ▸ variant ▸ GREEN ─┬─▶ quorum  votes, seal list, group signature
//!                                                          ├─▶ human   approvals of open challenges
//!                                                          └─▶ policy  clauses, runners' receipts
//!                                                                └──▶ AuthorityDecision, capability
//! ```
//!
//! This file holds the checks that all variants of `AuthorityVariant` share, which the diagram lists from left to
//! right. Each variant has a file for its own evidence.

mod change;
mod human;
mod policy;
mod quorum;
mod recorded;

pub(super) use human::open_challenge;
pub use human::{ValidAnswer, check_approval};
pub(super) use recorded::{record_approval, record_decline};

use redlatch_types::event::{Acceptance, AuthorizationRecord, DecisionBasis, Event};
use redlatch_types::limits::{CAPABILITY_TTL_MS, VERDICT_TTL_MS_MAX};
use redlatch_types::records::{
    AuthorityDecision, AuthorityVariant, AutonomyCapability, ChangeConfirmation, CommonBindingSet, Intent,
    RatificationLabel, SentinelVerdict, VerdictKind,
};
use redlatch_types::{Canonical, Digest, IntentDigest, Refusal, Signed};

use super::check_signer;
use super::recheck::check_still_authorised;
use crate::admit::{HumanAuthorization, PolicyAuthorization, QuorumAuthorization};
use crate::authority::{Authority, Governance, IntentStage, TrackedIntent};
use crate::guard::{Decision, governance};
use crate::planted::Bug;
use crate::registry::mode_allows;
use crate::stops::fence::{fence, one_step_per_entry};
use crate::stops::scope::PositiveAct;

/// The decision of one variant.
struct VariantDecision {
    /// Digest of the decision record.
    decision_digest: Digest,
    /// The evidence for the decision.
    basis: DecisionBasis,
}

/// Decides an intent by its quorum and issues its capability.
pub(super) fn by_quorum(state: &Authority, submitted: &QuorumAuthorization) -> Decision {
    let governance = governance(state)?;
    let digest = submitted.intent_digest;
    let green = &submitted.green;
    let tracked = find_intent(state, &digest)?;
    if let Some(repeat) = first_outcome(tracked, |first_decision| first_decision == submitted.decision.digest()) {
        return repeat;
    }
    check_common(state, governance, tracked, AuthorityVariant::AgentQuorum, digest, green)?;
    let variant_decision = quorum::decide(governance, tracked, submitted)?;
    issue_capability(state, &tracked.intent, digest, green, variant_decision, &[])
}

/// Decides an intent by persons and issues its capability.
pub(super) fn by_humans(state: &Authority, submitted: &HumanAuthorization) -> Decision {
    let governance = governance(state)?;
    let digest = submitted.intent_digest;
    let green = &submitted.green;
    let tracked = find_intent(state, &digest)?;
    // The first decision used up the challenges. So a repeat is recognised by its GREEN.
    if let Some(repeat) = first_outcome_by_verdict(tracked, green) {
        return repeat;
    }
    check_common(state, governance, tracked, AuthorityVariant::Human, digest, green)?;
    let variant_decision = human::decide(state, governance, tracked, submitted)?;
    change::check(governance, &tracked.intent, submitted)?;
    issue_capability(state, &tracked.intent, digest, green, variant_decision, &submitted.confirmations)
}

/// Decides an intent by the constitution's clauses and issues its capability.
pub(super) fn by_policy(state: &Authority, submitted: &PolicyAuthorization) -> Decision {
    let governance = governance(state)?;
    let digest = submitted.intent_digest;
    let green = &submitted.green;
    let tracked = find_intent(state, &digest)?;
    if let Some(repeat) = first_outcome_by_verdict(tracked, green) {
        return repeat;
    }
    check_common(state, governance, tracked, AuthorityVariant::Policy, digest, green)?;
    let variant_decision = policy::decide(state, governance, tracked, submitted)?;
    issue_capability(state, &tracked.intent, digest, green, variant_decision, &[])
}

fn find_intent<'a>(state: &'a Authority, digest: &IntentDigest) -> Result<&'a TrackedIntent, Refusal> {
    state.intents.get(digest).ok_or(Refusal::UnknownIntent)
}

/// Returns the answer for an intent that is decided already: the first outcome if the command repeats that decision and
/// the capability is unspent, and otherwise a refusal. `None` if the intent is not decided yet.
fn first_outcome(tracked: &TrackedIntent, is_same_decision: impl Fn(Digest) -> bool) -> Option<Decision> {
    match &tracked.stage {
        IntentStage::Frozen => None,
        IntentStage::Authorized(permit) if is_same_decision(permit.decision.decision_digest) => {
            Some(Ok((Vec::new(), Acceptance::Authorized(permit.capability.id()))))
        }
        // One intent has at most one positive decision.
        IntentStage::Authorized(_) if Bug::DecidedTwice.planted() => None,
        IntentStage::Authorized(_) | IntentStage::InTransaction(_) => Some(Err(Refusal::AlreadySpent)),
    }
}

/// Like `first_outcome`, but a command counts as a repeat if it has the same GREEN as the first decision.
fn first_outcome_by_verdict(tracked: &TrackedIntent, green: &Signed<SentinelVerdict>) -> Option<Decision> {
    let verdict = match &tracked.stage {
        IntentStage::Authorized(permit) => permit.decision.sentinel_verdict_digest,
        IntentStage::Frozen | IntentStage::InTransaction(_) => None,
    };
    first_outcome(tracked, |_| verdict == Some(green.digest()))
}

/// The checks that every variant must pass. Their order determines which refusal the caller gets.
fn check_common(
    state: &Authority,
    governance: &Governance,
    tracked: &TrackedIntent,
    variant: AuthorityVariant,
    digest: IntentDigest,
    green: &Signed<SentinelVerdict>,
) -> Result<(), Refusal> {
    fence(state, PositiveAct::Intent(tracked))?;
    one_step_per_entry(state, &digest)?;
    check_still_authorised(state, tracked)?;
    // The variant must be the one that the intent requires, and the mode in force must allow it.
    let is_required_variant = tracked.intent.required_authority_variant == variant;
    let allowed = (is_required_variant || Bug::VariantUnchecked.planted())
        && mode_allows(governance.epoch.active_mode, tracked.intent.action, variant);
    if !allowed {
        return Err(Refusal::WrongVariant);
    }
    if Bug::GreenUnchecked.planted() {
        return Ok(());
    }
    check_green(state, governance, tracked, digest, green)
}

/// Checks that the GREEN is valid, current, signed by the pinned sentinel, and about
/// exactly this intent.
fn check_green(
    state: &Authority,
    governance: &Governance,
    tracked: &TrackedIntent,
    digest: IntentDigest,
    green: &Signed<SentinelVerdict>,
) -> Result<(), Refusal> {
    let sentinel = &governance.roster.sentinel;
    check_signer(governance, green, &sentinel.key).map_err(|_| Refusal::SentinelRequired)?;
    let verdict = green.record();
    let intent = &tracked.intent;
    let is_valid_green = verdict.verdict == VerdictKind::Green
        && verdict.intent_digest == digest
        && verdict.intent_core_ref == digest
        && verdict.intent_canonicalization_version == intent.intent_canonicalization_version
        && verdict.sentinel_identity_key_binary_policy_digest == sentinel.pin_digest()
        && verdict.metric_evidence_rollback_digest == intent.metric_evidence_rollout_rollback_digest
        && verdict.risk_scope_digest == intent.risk_scope_digest
        && verdict.candidate_digest == intent.candidate_digest
        && verdict.constitution_epoch == governance.constitution.constitution_epoch
        && verdict.autonomy_epoch == governance.epoch.autonomy_epoch
        && (verdict.issued_at >= tracked.frozen_at || Bug::VerdictBeforeTheFreeze.planted());
    if !is_valid_green {
        return Err(Refusal::SentinelRequired);
    }
    check_lifetime(state, verdict.issued_at, verdict.expires_at, VERDICT_TTL_MS_MAX)
}

/// Returns the event and the reply for a decision that has passed all checks. The event holds the new capability.
fn issue_capability(
    state: &Authority,
    intent: &Intent,
    digest: IntentDigest,
    green: &Signed<SentinelVerdict>,
    variant_decision: VariantDecision,
    confirmations: &[Signed<ChangeConfirmation>],
) -> Decision {
    let binding = CommonBindingSet::of(intent, digest);
    let variant = intent.required_authority_variant;
    let now = state.clock.state_time;
    let verdict_expires_at = green.record().expires_at;
    let expires_at = (now + CAPABILITY_TTL_MS).min(intent.expires_at);
    let grant = state.governance.as_ref().zip(intent.applicable_grant_id);
    let budget = grant.and_then(|(governance, id)| governance.grants.get(&id)).map(|stored| stored.grant.budget);
    let decision = AuthorityDecision {
        binding: binding.clone(),
        authority_kind: variant,
        decision_digest: variant_decision.decision_digest,
        grant_id: intent.applicable_grant_id,
        effective_tier: Some(intent.tier),
        promotion_subject: intent.promotion_target_subject_id.clone(),
        sentinel_verdict_digest: Some(green.digest()),
        metric_evidence_rollout_rollback_digest: intent.metric_evidence_rollout_rollback_digest,
        label: if Bug::QuorumCalledHuman.planted() { RatificationLabel::HumanRatified } else { variant.label() },
        expires_at,
    };
    let capability = capability_of(&decision, intent, budget, now);
    let capability_id = capability.id();
    let event = Event::Authorized {
        authorization: Box::new(AuthorizationRecord {
            decision,
            capability,
            capability_id,
            verdict_expires_at,
            green: green.envelope().clone(),
            basis: variant_decision.basis,
            confirmations: confirmations.iter().map(|it| it.envelope().clone()).collect(),
        }),
    };
    Ok((vec![event], Acceptance::Authorized(capability_id)))
}

/// The capability of a final decision. It can be spent once.
fn capability_of(decision: &AuthorityDecision, intent: &Intent, budget: Option<u64>, now: u64) -> AutonomyCapability {
    let decision_digest = decision.digest();
    AutonomyCapability {
        binding: decision.binding.clone(),
        authority_decision_digest: decision_digest,
        decision_policy_digest: Digest::of(&(decision_digest, intent.quorum_policy_digest).to_canonical()),
        effective_tier: intent.tier,
        promotion_target_subject_id: intent.promotion_target_subject_id.clone(),
        audience: intent.audience.clone(),
        action: intent.action,
        applicable_grant_id: intent.applicable_grant_id,
        applicable_grant_digest: intent.applicable_grant_digest,
        sentinel_verdict_digest: decision.sentinel_verdict_digest,
        nonce: AutonomyCapability::nonce_of(&decision_digest),
        issued_at: now,
        expires_at: decision.expires_at,
        capability_kind: decision.authority_kind,
        budget,
        idempotency_key: intent.idempotency_key,
    }
}

/// Refuses a record that has expired, that is dated in the future, or that is valid for too long.
fn check_lifetime(state: &Authority, issued: u64, expires: u64, lifetime_ms_max: u64) -> Result<(), Refusal> {
    let now = state.clock.state_time;
    if expires <= now {
        return Err(Refusal::Expired);
    }
    // A signer can only know a state time that the journal has had.
    if issued > now || expires.saturating_sub(issued) > lifetime_ms_max {
        return Err(Refusal::TimeStale);
    }
    Ok(())
}
