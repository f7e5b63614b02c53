//! The fence: the one check that refuses positive commands after a stop or in a newer epoch.
//!
//! The fence judges a command at its position in the journal, and not at the time when it was proposed. A stop blocks
//! commands first through its pending latch, and then until persons reset it. [`crate::stops::scope`] says what a stop
//! covers.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use redlatch_types::event::StopInForce;
use redlatch_types::limits::{LATEST_LEVEL, PROOF_TEST_AGE_MS_MAX, SCOPE_LEVEL};
use redlatch_types::reach::Reach;
use redlatch_types::records::{ActionPayload, RedScope, ResetPayload};
use redlatch_types::{Refusal, StopNumber};

use crate::admit::Command;
use crate::authority::{Authority, TrackedIntent};
use crate::guard::{ensure, governance, require};
use crate::planted::Bug;
use crate::stops::scope::{PositiveAct, acts_of};

impl Authority {
    /// Returns the refusal if a stop covers the act now. This applies the rules of the latest feature level, whatever
    /// the organism's level is. So a node can hold back a job even if its journal would still accept the result.
    pub fn stop_of(&self, act: PositiveAct<'_>) -> Option<Refusal> {
        check_stops(self, act, LATEST_LEVEL).err()
    }
}

/// Refuses a positive act if a stop covers it, or if the epoch's flag `issuance_frozen` is set.
///
/// A step of an intent is also refused if an earlier effect on its resource must still be undone, if its block versions
/// or its autonomy epoch are not those in force, or if the quorum awaits a new key.
pub(crate) fn fence(state: &Authority, act: PositiveAct<'_>) -> Result<(), Refusal> {
    let governance = governance(state)?;
    check_stops(state, act, governance.feature_level)?;
    let PositiveAct::Intent(TrackedIntent { intent, .. }) = act else {
        return Ok(());
    };
    // An open rollback closes its resource for every subject, also for those that the stop does not name.
    let waits_for_rollback = intent.action.is_operational()
        && state.has_open_rollback(&intent.payload.resource())
        && !Bug::BuiltOnWhatIsUndone.planted();
    require(!waits_for_rollback, Refusal::Frozen, Bug::FreezeUnseen)?;
    ensure(governance.has_versions_of(intent), Refusal::StaleScope)?;
    let is_current = intent.autonomy_epoch == governance.epoch.autonomy_epoch;
    require(is_current, Refusal::EpochFenced, Bug::EpochUnfenced)?;
    // After the root has replaced a verifier, only a reset may proceed until the quorum has a new key. Only the key
    // ceremony proves that no surviving verifier still cosigns together with the replaced ones.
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

/// Refuses an act that a latch or a stop in force covers, by the rules of a feature level. Every stop covers a change
/// of the organism, except a reset that `names_every_stop` accepts. Even that reset passes no latch.
fn check_stops(state: &Authority, act: PositiveAct<'_>, level: u64) -> Result<(), Refusal> {
    let intent = if let PositiveAct::Intent(live) = act { Some(&live.intent) } else { None };
    let changes_organism = matches!(act, PositiveAct::Organism) || intent.is_some_and(|it| !it.action.is_operational());
    // A stop of everything does not cover a person's approval (`Consent`). Otherwise persons could never end that stop.
    let is_consent = matches!(act, PositiveAct::Consent { .. });
    let scope_applies = |scope: &&RedScope| !is_consent || **scope != RedScope::Everything;
    let reach = LazyCell::new(|| state.reach(act, level));

    // While a latch is pending, the reach also includes the subjects that the act only lists, such as a check's
    // runners.
    let is_latched = state.pending_latches().any(|latch| {
        let scopes = latch.receipt.mandate.scopes.iter().filter(scope_applies);
        changes_organism || Reach::clone(&reach).while_pending().meets(scopes)
    });
    require(!is_latched, Refusal::RedLatched, Bug::LatchUnseen)?;
    let mut stops = state.stops.values();
    let is_stopped = if let Some(ActionPayload::ResetFrozen(reset)) = intent.map(|it| &it.payload) {
        !names_every_stop(stops, reset)
    } else {
        let is_issuance_frozen = governance(state)?.epoch.issuance_frozen && !is_consent;
        is_issuance_frozen
            || stops.any(|stop| changes_organism || reach.meets(stop.scopes.iter().filter(scope_applies)))
    };
    require(!is_stopped, Refusal::Frozen, Bug::FreezeUnseen)
}

/// Whether all stops that the reset names are in `stops`, the stops in force, and no other stop shares a scope
/// with them.
pub fn names_every_stop<'a>(stops: impl Iterator<Item = &'a StopInForce> + Clone, reset: &ResetPayload) -> bool {
    let is_named = |stop: &StopInForce| reset.grounds.contains(&stop.number);
    let scopes = stops.clone().filter(|it| is_named(it));
    let scopes: Vec<&RedScope> = scopes.flat_map(|it| &it.scopes).collect();
    let live: BTreeSet<StopNumber> = stops.clone().map(|it| it.number).collect();
    let all_live = reset.grounds.iter().all(|number| live.contains(number));
    let overlaps_named_scopes = |scope: &RedScope| {
        *scope == RedScope::Everything || scopes.contains(&&RedScope::Everything) || scopes.contains(&scope)
    };
    let mut others = stops.filter(|it| !is_named(it));
    let no_stop_remains = others.all(|stop| !stop.scopes.iter().any(overlaps_named_scopes));
    // `check_payload` refuses a reset that names no stop.
    all_live && (no_stop_remains || Bug::ResetForgetsGrounds.planted())
}

/// Refuses a second positive step of one intent in the same entry. Each step needs an entry of its
/// own, so that a RED can come before it.
pub(crate) fn one_step_per_entry(state: &Authority, intent: &redlatch_types::IntentDigest) -> Result<(), Refusal> {
    let is_first_step = !state.stepped.contains(intent);
    require(is_first_step, Refusal::TooEarly, Bug::StepsShareAnEntry)
}

/// Refuses positive commands if the last test pulse, which proves that a stop would arrive, is too old.
pub(crate) fn check_stop_path(state: &Authority) -> Result<(), Refusal> {
    let age = state.stop_path_age_ms(state.clock.state_time);
    let stale = age.is_some_and(|age| age > PROOF_TEST_AGE_MS_MAX);
    require(!stale, Refusal::SentinelRequired, Bug::StopPathUntested)
}
