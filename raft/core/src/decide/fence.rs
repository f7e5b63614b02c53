//! The fence: the one place where a latch, a freeze or a newer epoch stops positive commands.
//!
//! A latch is a RED of the sentinel whose stop is not complete yet. A ground records what is frozen
//! and why. It stays until persons reset it.
//!
//! The fence judges a command at its position in the journal, and not at the time when it was
//! proposed (M1-L4, M1-I14, M1-I34). [`crate::scope`] says what a stop covers.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use redlatch_types::event::Ground;
use redlatch_types::limits::SCOPE_LEVEL;
use redlatch_types::reach::Reach;
use redlatch_types::records::{ActionPayload, AuthorityVariant, RedScope, ResetPayload, SovereignActionIntentV1};
use redlatch_types::{GroundNumber, Refusal};

use super::proof::check_stop_path;
use super::{ensure, governance, require};
use crate::admit::Command;
use crate::authority::{Authority, Intent};
use crate::mission::{check_intent_step, check_money};
use crate::planted::Bug;
use crate::rules_digests::RulesDigests;
use crate::scope::{Act, acts_of};
use crate::{declined, evidence};

/// Refuses a positive act in these cases: a latch or freeze covers it, issuance is frozen, an earlier effect on its
/// resource must be undone, or its blocks or its autonomy epoch are not those in force.
pub(crate) fn fence(state: &Authority, act: Act<'_>) -> Result<(), Refusal> {
    let governance = governance(state)?;
    check_stops(state, act, governance.feature_level)?;
    let Act::Intent(Intent { intent, .. }) = act else {
        return Ok(());
    };
    // This stops every subject.
    let waits = intent.action.is_operational()
        && state.has_open_rollback(&intent.payload.resource())
        && !Bug::BuiltOnWhatIsUndone.planted();
    require(!waits, Refusal::Frozen, Bug::FreezeUnseen)?;
    ensure(governance.has_versions_of(intent), Refusal::StaleScope)?;
    let is_current = intent.autonomy_epoch == governance.epoch.autonomy_epoch;
    require(is_current, Refusal::EpochFenced, Bug::EpochUnfenced)
}

/// Refuses a command that has passed its own checks, if a stop covers one of its acts.
pub(super) fn fence_command(state: &Authority, command: &Command) -> Result<(), Refusal> {
    let level = state.feature_level();
    if level < SCOPE_LEVEL {
        return Ok(());
    }
    let mut acts = acts_of(state, command).into_iter();
    acts.try_for_each(|it| check_stops(state, it, level))
}

/// Refuses an act that a latch or freeze covers, by the rules of a feature level. Only a reset passes a freeze that covers
/// it, and only if it names every ground.
pub(crate) fn check_stops(state: &Authority, act: Act<'_>, level: u64) -> Result<(), Refusal> {
    let intent = if let Act::Intent(live) = act { Some(&live.intent) } else { None };
    let changes_organism = matches!(act, Act::Organism) || intent.is_some_and(|it| !it.action.is_operational());
    // Persons must be able to end a stop of everything.
    let is_consent = matches!(act, Act::Consent(..));
    let counts = |it: &&RedScope| !is_consent || **it != RedScope::Everything;
    let reach = LazyCell::new(|| state.reach(act, level));

    let latched = state.pending_latches().any(|latch| {
        let scopes = latch.receipt.mandate.scopes.iter().filter(counts);
        changes_organism || Reach::clone(&reach).while_pending().meets(scopes)
    });
    require(!latched, Refusal::RedLatched, Bug::LatchUnseen)?;
    let mut grounds = state.grounds.values();
    let frozen = if let Some(ActionPayload::ResetFrozen(reset)) = intent.map(|it| &it.payload) {
        !names_every_ground(grounds, reset)
    } else {
        governance(state)?.epoch.issuance_frozen && !is_consent
            || grounds.any(|it| changes_organism || reach.meets(it.scopes.iter().filter(counts)))
    };
    require(!frozen, Refusal::Frozen, Bug::FreezeUnseen)
}

/// Whether the reset names live grounds only, and also names every other ground that shares a scope
/// with them.
pub fn names_every_ground<'a>(grounds: impl Iterator<Item = &'a Ground> + Clone, reset: &ResetPayload) -> bool {
    let named = |ground: &Ground| reset.grounds.contains(&ground.number);
    let scopes = grounds.clone().filter(|it| named(it));
    let scopes: Vec<&RedScope> = scopes.flat_map(|it| &it.scopes).collect();
    let live: BTreeSet<GroundNumber> = grounds.clone().map(|it| it.number).collect();
    let all_live = reset.grounds.iter().all(|number| live.contains(number));
    let shares = |scope: &RedScope| {
        *scope == RedScope::Everything || scopes.contains(&&RedScope::Everything) || scopes.contains(&scope)
    };
    let mut others = grounds.filter(|it| !named(it));
    let no_ground_remains = others.all(|it| !it.scopes.iter().any(shares));
    // `check_payload` refuses a reset that names no ground.
    all_live && (no_ground_remains || Bug::ResetForgetsGrounds.planted())
}

/// Whether the intent is allowed after the constitution has expired. Persons may then still reset a
/// freeze and amend the constitution. Otherwise nothing could end that state.
fn allowed_after_expiry(intent: &SovereignActionIntentV1) -> bool {
    intent.required_authority_variant == AuthorityVariant::Human
        && matches!(intent.payload, ActionPayload::ConstitutionAmend(_) | ActionPayload::ResetFrozen(_))
}

/// Refuses an intent if the governance has changed since the freeze, a party is no longer enrolled,
/// or its grant has ended (M1-I27, M1-L13). Also refuses every intent while the stop path is not
/// proven.
pub(super) fn check_still_authorised(state: &Authority, intent: &Intent) -> Result<(), Refusal> {
    let governance = governance(state)?;
    let now = state.clock.state_time;
    let i = &intent.intent;
    if now >= i.expires_at {
        return Err(Refusal::Expired);
    }
    let rules = RulesDigests::of(governance);
    let unchanged = i.active_mode == governance.epoch.active_mode
        && i.autonomy_activation_receipt_id == governance.epoch.activation_receipt_id
        && i.constitution_epoch == governance.constitution.constitution_epoch
        && i.constitution_digest == rules.constitution
        && i.constitution_digest == governance.epoch.constitution_digest
        && governance.epoch.effective_at <= now
        && i.safety_kernel_digest == rules.kernel
        && i.quorum_policy_digest == rules.quorum_policy
        && i.independence_spec_digest == rules.independence_spec
        && i.action_policy_registry_digest == crate::registry::registry_digest()
        && i.expected_store_epoch == governance.organism_epoch;
    require(unchanged, Refusal::EpochFenced, Bug::GovernanceUnchecked)?;
    let constitution_ended = governance.constitution.expires_at_optional.is_some_and(|end| now >= end);
    let ended = constitution_ended && !allowed_after_expiry(i);
    require(!ended, Refusal::Expired, Bug::EndedConstitutionServes)?;
    let parties = [Some(&i.caller_subject_id), i.executor_subject_id_optional.as_ref()];
    if parties.into_iter().flatten().any(|subject| governance.enrolled(subject).is_none()) {
        return Err(Refusal::Unauthorized);
    }
    check_grant(state, i)?;
    // An intent from before the feature level of missions can be about money.
    check_money(governance, &i.payload)?;
    check_intent_step(state, i)?;
    declined::check_intent(state, i)?;
    evidence::check_intent(state, i)?;
    check_stop_path(state)
}

/// Refuses an intent whose grant is revoked, expired or used up.
fn check_grant(state: &Authority, intent: &SovereignActionIntentV1) -> Result<(), Refusal> {
    let governance = governance(state)?;
    let Some(id) = &intent.applicable_grant_id else {
        // Without a grant only persons decide.
        let human = intent.required_authority_variant == AuthorityVariant::Human;
        return human.then_some(()).ok_or(Refusal::Unauthorized);
    };
    let grant = governance.grants.get(id).ok_or(Refusal::Unauthorized)?;
    if state.clock.state_time >= grant.grant.expires_at {
        return Err(Refusal::Expired);
    }
    // A change of the organism comes here again after its COMMIT has spent the canary. PREPARE counts for it.
    let left = match intent.action.is_external() {
        true => grant.left(state.clock.state_time),
        false => grant.budget_left(state.clock.state_time),
    };
    if left == 0 {
        return Err(Refusal::BudgetExceeded);
    }
    Ok(())
}

/// Refuses a second positive step of one intent in the same entry. Each step needs an entry of its
/// own, so that a RED can come before it.
pub(crate) fn one_step_per_entry(state: &Authority, intent: &redlatch_types::IntentDigest) -> Result<(), Refusal> {
    let first = !state.stepped.contains(intent);
    require(first, Refusal::TooEarly, Bug::StepsShareAnEntry)
}

/// Refuses a record that has expired, or that is valid for longer than `max`.
pub(super) fn check_lifetime(state: &Authority, issued: u64, expires: u64, max: u64) -> Result<(), Refusal> {
    let now = state.clock.state_time;
    if expires <= now {
        return Err(Refusal::Expired);
    }
    // A signer can only know a state time that the journal has had.
    if issued > now || expires.saturating_sub(issued) > max {
        return Err(Refusal::TimeStale);
    }
    Ok(())
}
