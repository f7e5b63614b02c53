//! The fence: the one place where a latch, a freeze or a newer epoch stops positive commands.
//!
//! A latch is a RED of the sentinel whose stop is not complete yet. A ground records what is frozen
//! and why. It stays until persons reset it.
//!
//! The fence judges a command at its position in the journal, and not at the time when it was
//! proposed (M1-L4, M1-I14, M1-I34).

use std::collections::BTreeSet;

use redlatch_types::event::Ground;
use redlatch_types::mandate::covers;
use redlatch_types::records::{
    ActionClass, ActionPayload, AuthorityVariant, RedScope, ResetPayload, SovereignActionIntentV1,
};
use redlatch_types::{GroundNumber, MissionId, Name, Refusal, SubjectId};

use super::proof::check_stop_path;
use super::{governance, require};
use crate::authority::{Authority, Governance, Intent};
use crate::evidence;
use crate::mission::{check_intent_step, check_money};
use crate::planted::Bug;
use crate::rules_digests::RulesDigests;

/// The target of a positive command.
pub(crate) enum Target<'a> {
    /// Day-to-day work: one intent.
    Intent(&'a SovereignActionIntentV1),
    /// A change of the organism by this intent. Any latch or freeze stops it, even a narrow one.
    Governance(&'a SovereignActionIntentV1),
    /// A change of the organism without an intent.
    Organism,
    /// A step of a mission, and the agent that does its work.
    Mission(&'a MissionId, &'a SubjectId),
    /// A named check in a repository, and its proposer or runner.
    Check(&'a Name, &'a SubjectId),
    /// A reset of frozen grounds. It alone passes a freeze, and only if it names every ground.
    Reset(&'a SovereignActionIntentV1, &'a ResetPayload),
}

impl<'a> Target<'a> {
    /// The target of `intent`.
    pub(super) fn of(intent: &'a SovereignActionIntentV1) -> Target<'a> {
        if let ActionPayload::ResetFrozen(reset) = &intent.payload {
            Target::Reset(intent, reset)
        } else if intent.action.is_operational() {
            Target::Intent(intent)
        } else {
            Target::Governance(intent)
        }
    }

    fn intent(&self) -> Option<&'a SovereignActionIntentV1> {
        match self {
            Target::Intent(intent) | Target::Governance(intent) | Target::Reset(intent, _) => {
                Some(intent)
            }
            Target::Organism | Target::Mission(..) | Target::Check(..) => None,
        }
    }

    /// Whether an earlier effect on the same resource must still be undone. This stops every
    /// subject.
    fn has_open_rollback(&self, state: &Authority) -> bool {
        match self {
            Target::Intent(intent) => state.has_open_rollback(&intent.payload.resource()),
            Target::Governance(_)
            | Target::Organism
            | Target::Reset(..)
            | Target::Mission(..)
            | Target::Check(..) => false,
        }
    }

    /// Whether the scopes name a party whose result a landing or release can rest on. Only a latch needs
    /// this rule: its stop voids the intent, and a later intent cannot use that party's results.
    fn has_runner_among(&self, governance: &Governance, scopes: &[RedScope]) -> bool {
        let is_named = |it: &SubjectId| scopes.contains(&RedScope::Subject(it.clone()));
        if let Some(manifest) = self.intent().and_then(|it| it.promoted_manifest()) {
            let terms = &manifest.terms;
            return terms.runners.iter().chain(&terms.reviewers).any(is_named);
        }
        let Some(land) = self.intent().and_then(|it| it.payload.land()) else {
            return false;
        };
        let checks = governance.constitution.possible_checks_of(&land.resource);
        checks.flat_map(|it| &it.runners).any(is_named)
    }

    fn stopped_by(&self, scopes: &[RedScope]) -> bool {
        match self {
            Target::Intent(intent) => scopes.iter().any(|s| {
                let unseen = matches!(s, RedScope::Subject(_)) && Bug::SubjectUnfenced.planted();
                covers(s, intent) && !unseen
            }),
            Target::Mission(mission, agent) => scopes.iter().any(|scope| match scope {
                RedScope::Everything => true,
                RedScope::Mission(stopped) => stopped == *mission,
                RedScope::Subject(stopped) => stopped == *agent,
                RedScope::Intent(_) | RedScope::ActionClass(_) | RedScope::Repository(_) => false,
            }),
            Target::Check(repository, subject) => scopes.iter().any(|scope| match scope {
                RedScope::Everything => true,
                RedScope::Subject(stopped) => stopped == *subject,
                RedScope::Repository(stopped) => stopped == *repository,
                RedScope::ActionClass(class) => *class == ActionClass::Land,
                RedScope::Intent(_) | RedScope::Mission(_) => false,
            }),
            Target::Governance(_) | Target::Organism | Target::Reset(..) => true,
        }
    }
}

/// Refuses a positive command on `target` in these cases: a latch or freeze covers it, issuance is
/// frozen, an earlier effect on its resource must be undone, or its blocks or its autonomy epoch
/// are not those in force.
pub(crate) fn fence(state: &Authority, target: Target<'_>) -> Result<(), Refusal> {
    let governance = governance(state)?;
    let latched = state.pending_latches().any(|latch| {
        let scopes = &latch.receipt.mandate.scopes;
        target.stopped_by(scopes)
            || target.has_runner_among(governance, scopes)
            || target
                .intent()
                .is_some_and(|it| crate::mission::has_party_among(state, it, scopes))
    });
    require(!latched, Refusal::RedLatched, Bug::LatchUnseen)?;
    let frozen = match &target {
        Target::Reset(_, reset) => !names_every_ground(state.grounds.values(), reset),
        Target::Intent(_)
        | Target::Governance(_)
        | Target::Organism
        | Target::Mission(..)
        | Target::Check(..) => {
            governance.epoch.issuance_frozen
                || state.grounds.values().any(|g| target.stopped_by(&g.scopes))
                || (target.has_open_rollback(state) && !Bug::BuiltOnWhatIsUndone.planted())
        }
    };
    require(!frozen, Refusal::Frozen, Bug::FreezeUnseen)?;
    match target.intent() {
        Some(intent) if !governance.has_versions_of(intent) => Err(Refusal::StaleScope),
        Some(intent)
            if intent.autonomy_epoch != governance.epoch.autonomy_epoch
                && !Bug::EpochUnfenced.planted() =>
        {
            Err(Refusal::EpochFenced)
        }
        _ => Ok(()),
    }
}

/// Whether the reset names live grounds only, and also names every other ground that shares a scope
/// with them.
pub fn names_every_ground<'a>(
    grounds: impl Iterator<Item = &'a Ground> + Clone,
    reset: &ResetPayload,
) -> bool {
    let named = |ground: &Ground| reset.grounds.contains(&ground.number);
    let scopes = grounds.clone().filter(|it| named(it));
    let scopes: Vec<&RedScope> = scopes.flat_map(|it| &it.scopes).collect();
    let live: BTreeSet<GroundNumber> = grounds.clone().map(|it| it.number).collect();
    let all_live = reset.grounds.iter().all(|number| live.contains(number));
    let shares = |scope: &RedScope| {
        *scope == RedScope::Everything
            || scopes.contains(&&RedScope::Everything)
            || scopes.contains(&scope)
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
        && matches!(
            intent.payload,
            ActionPayload::ConstitutionAmend(_) | ActionPayload::ResetFrozen(_)
        )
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
    let constitution_ended = governance
        .constitution
        .expires_at_optional
        .is_some_and(|end| now >= end);
    let ended = constitution_ended && !allowed_after_expiry(i);
    require(!ended, Refusal::Expired, Bug::EndedConstitutionServes)?;
    let parties = [
        Some(&i.caller_subject_id),
        i.executor_subject_id_optional.as_ref(),
    ];
    if parties
        .into_iter()
        .flatten()
        .any(|subject| governance.enrolled(subject).is_none())
    {
        return Err(Refusal::Unauthorized);
    }
    check_grant(state, i)?;
    // An intent from before the feature level of missions can be about money.
    check_money(governance, &i.payload)?;
    check_intent_step(state, i)?;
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
pub(crate) fn one_step_per_entry(
    state: &Authority,
    intent: &redlatch_types::IntentDigest,
) -> Result<(), Refusal> {
    let first = !state.stepped.contains(intent);
    require(first, Refusal::TooEarly, Bug::StepsShareAnEntry)
}

/// Refuses a record that has expired, or that is valid for longer than `max`.
pub(super) fn check_lifetime(
    state: &Authority,
    issued: u64,
    expires: u64,
    max: u64,
) -> Result<(), Refusal> {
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
