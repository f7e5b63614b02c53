//! The fence: the one place where a latch, a freeze or a newer epoch stops positive commands.
//!
//! A latch is a RED of the sentinel whose stop is not complete yet. A ground records what is frozen
//! and why. It stays until persons reset it.
//!
//! The fence judges a command at its position in the journal, and not at the time when it was
//! proposed. [`crate::scope`] says what a stop covers.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use redlatch_types::event::Ground;
use redlatch_types::limits::{LATEST_LEVEL, PROOF_TEST_AGE_MS_MAX, SCOPE_LEVEL};
use redlatch_types::reach::Reach;
use redlatch_types::records::{ActionPayload, RedScope, ResetPayload};
use redlatch_types::{GroundNumber, Refusal};

use crate::admit::Command;
use crate::authority::{Authority, Intent};
use crate::guard::{ensure, governance, require};
use crate::planted::Bug;
use crate::scope::{Act, acts_of};

impl Authority {
    /// Why an act must not happen now. It judges by the latest rules at every feature level, so that a node can keep
    /// back a job that its journal would still accept.
    pub fn stop_of(&self, act: Act<'_>) -> Option<Refusal> {
        check_stops(self, act, LATEST_LEVEL).err()
    }
}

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
    require(is_current, Refusal::EpochFenced, Bug::EpochUnfenced)?;
    // Only the key ceremony shows that no surviving verifier still cosigns for the replaced ones.
    let awaits_key = governance.awaits_key && !matches!(intent.payload, ActionPayload::ResetFrozen(_));
    require(!awaits_key, Refusal::StaleRoster, Bug::DecidedBeforeNewKey)
}

/// Refuses a command that has passed its own checks, if a stop covers one of its acts.
pub(crate) fn fence_command(state: &Authority, command: &Command) -> Result<(), Refusal> {
    let level = state.feature_level();
    if level < SCOPE_LEVEL {
        return Ok(());
    }
    let mut acts = acts_of(state, command).into_iter();
    acts.try_for_each(|it| check_stops(state, it, level))
}

/// Refuses an act that a latch or freeze covers, by the rules of a feature level. Only a reset passes a freeze that
/// covers it, and only if it names every ground.
fn check_stops(state: &Authority, act: Act<'_>, level: u64) -> Result<(), Refusal> {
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
        let is_issuance_frozen = governance(state)?.epoch.issuance_frozen && !is_consent;
        is_issuance_frozen || grounds.any(|it| changes_organism || reach.meets(it.scopes.iter().filter(counts)))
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

/// Refuses a second positive step of one intent in the same entry. Each step needs an entry of its
/// own, so that a RED can come before it.
pub(crate) fn one_step_per_entry(state: &Authority, intent: &redlatch_types::IntentDigest) -> Result<(), Refusal> {
    let first = !state.stepped.contains(intent);
    require(first, Refusal::TooEarly, Bug::StepsShareAnEntry)
}

/// Refuses positive commands while the stop path is not proven.
pub(crate) fn check_stop_path(state: &Authority) -> Result<(), Refusal> {
    let age = state.stop_path_age_ms(state.clock.state_time);
    let stale = age.is_some_and(|age| age > PROOF_TEST_AGE_MS_MAX);
    require(!stale, Refusal::SentinelRequired, Bug::StopPathUntested)
}
