//! The checks that every step of an intent repeats, because the state can change after the freeze.

use redlatch_types::Refusal;
use redlatch_types::records::{ActionPayload, AuthorityVariant, Intent};

use crate::authority::{Authority, TrackedIntent};
use crate::guard::{ensure, governance, require};
use crate::mission::{check_intent_step, check_money};
use crate::planted::Bug;
use crate::rules_digests::RulesDigests;
use crate::stops::fence::check_stop_path;
use crate::{declined, evidence};

/// Refuses an intent if the governance has changed since the freeze, a party is no longer enrolled,
/// or its grant has ended. Also refuses every intent while the stop path is not
/// proven.
pub(super) fn check_still_authorised(state: &Authority, tracked: &TrackedIntent) -> Result<(), Refusal> {
    let governance = governance(state)?;
    let now = state.clock.state_time;
    let intent = &tracked.intent;
    if now >= intent.expires_at {
        return Err(Refusal::Expired);
    }
    let rules = RulesDigests::of(governance);
    let unchanged = intent.active_mode == governance.epoch.active_mode
        && intent.autonomy_activation_receipt_id == governance.epoch.activation_receipt_id
        && intent.constitution_epoch == governance.constitution.constitution_epoch
        && intent.constitution_digest == rules.constitution
        && intent.constitution_digest == governance.epoch.constitution_digest
        && governance.epoch.effective_at <= now
        && intent.safety_kernel_digest == rules.kernel
        && intent.quorum_policy_digest == rules.quorum_policy
        && intent.independence_spec_digest == rules.independence_spec
        && intent.action_policy_registry_digest == crate::registry::registry_digest()
        && intent.expected_store_epoch == governance.organism_epoch;
    require(unchanged, Refusal::EpochFenced, Bug::GovernanceUnchecked)?;
    let constitution_ended = governance.constitution.expires_at.is_some_and(|end| now >= end);
    let ended = constitution_ended && !allowed_after_expiry(intent);
    require(!ended, Refusal::Expired, Bug::EndedConstitutionServes)?;
    let parties = [Some(&intent.caller_subject_id), intent.executor_subject_id.as_ref()];
    if parties.into_iter().flatten().any(|subject| governance.enrolled(subject).is_none()) {
        return Err(Refusal::Unauthorized);
    }
    check_grant(state, intent)?;
    // FREEZE refuses effects on money only from the feature level of missions on. This intent may be older.
    check_money(governance, &intent.payload)?;
    check_intent_step(state, intent)?;
    declined::check_intent(state, intent)?;
    evidence::check_intent(state, intent)?;
    check_stop_path(state)
}

/// Whether the intent is allowed after the constitution has expired. Persons may then still reset a stop and amend
/// the constitution. Otherwise the organism could never act again.
fn allowed_after_expiry(intent: &Intent) -> bool {
    intent.required_authority_variant == AuthorityVariant::Human
        && matches!(intent.payload, ActionPayload::ConstitutionAmend(_) | ActionPayload::ResetFrozen(_))
}

/// Refuses an intent whose grant is revoked, expired or used up.
fn check_grant(state: &Authority, intent: &Intent) -> Result<(), Refusal> {
    let governance = governance(state)?;
    let Some(id) = &intent.applicable_grant_id else {
        // Without a grant only persons decide.
        let human = intent.required_authority_variant == AuthorityVariant::Human;
        return ensure(human, Refusal::Unauthorized);
    };
    let grant = governance.grants.get(id).ok_or(Refusal::Unauthorized)?;
    if state.clock.state_time >= grant.grant.expires_at {
        return Err(Refusal::Expired);
    }
    // For a change of the organism, ignore the grant's canary. The activation runs this check after COMMIT, which may
    // have spent the canary's last action. PREPARE enforces the canary for such a change.
    let actions_left = if intent.action.is_external() {
        grant.left(state.clock.state_time)
    } else {
        grant.budget_left(state.clock.state_time)
    };
    if actions_left == 0 {
        return Err(Refusal::BudgetExceeded);
    }
    Ok(())
}
