//! Says when the journal needs a *tick*, the command that moves state time. The leader ticks by these rules, and the
//! other nodes judge the leader by them.
//!
//! A *deadline* is a time at which the same state gets another meaning. A new rule that compares state time with a
//! stored time needs its deadline here. Otherwise it takes effect only with the next command or test pulse.

use redlatch_journal::Authority;
use redlatch_journal::authority::{EffectStage, Governance, Grant, IntentStage, TransactionStage};
use redlatch_types::limits::{
    CHECK_TTL_MS, COMPENSATION_WINDOW_MS, PROOF_TEST_AGE_MS_MAX, SAFETY_ATTEMPT_TTL_MS, SCOPE_LEVEL,
};

/// Whether ticks wait for deadlines. At lower feature levels they are regular while anything is live.
pub fn ticks_on_demand(authority: &Authority) -> bool {
    authority.feature_level() >= SCOPE_LEVEL
}

/// Whether a prepared transaction, an unspent permission or an open challenge can expire.
pub fn has_deadlines(authority: &Authority) -> bool {
    !authority.challenges.is_empty() || awaits_commit(authority)
}

/// Whether a deadline lies after state time and not after `now_ms`. Between a decision and its COMMIT a tick is always
/// due, so that a permission expires on time.
pub fn is_tick_due(authority: &Authority, now_ms: u64) -> bool {
    let state_time = authority.clock.state_time;
    let Some(governance) = authority.governance.as_ref() else {
        return false;
    };
    let mut deadlines =
        of_actions(authority).chain(of_work(authority)).chain(of_stop_path(authority)).chain(of_rules(governance));
    // These two values of a grant also change with time alone.
    let budget = |it: &Grant, now| (it.committed_today(now), it.grant.is_running_out(it.committed, now));
    awaits_commit(authority)
        || deadlines.any(|it| state_time < it && it <= now_ms)
        || governance.grants.values().any(|it| budget(it, state_time) != budget(it, now_ms.max(state_time)))
}

fn awaits_commit(authority: &Authority) -> bool {
    authority.prepared_transactions().next().is_some()
        || authority.unfinished_intents().any(|(_, it)| matches!(it.stage, IntentStage::Authorized(_)))
}

fn of_actions(authority: &Authority) -> impl Iterator<Item = u64> {
    let intents = authority.unfinished_intents().map(|(_, it)| &it.intent);
    let window_end = |since: u64| Some(since.saturating_add(COMPENSATION_WINDOW_MS));
    let effects = authority.transactions.values().flat_map(move |it| match &it.stage {
        TransactionStage::Prepared => [None, None],
        TransactionStage::Committed(marker, effect) => match effect {
            EffectStage::Unclaimed => [Some(marker.effect_deadline), window_end(marker.effect_deadline)],
            EffectStage::Claimed(..) | EffectStage::Unknown => [Some(marker.effect_deadline), None],
            EffectStage::Done(at)
            | EffectStage::Failed(at)
            | EffectStage::Withheld(at)
            | EffectStage::RolledBack(at) => [None, window_end(*at)],
        },
    });
    intents
        .flat_map(|it| [it.expires_at, it.payload.activates_at()])
        .chain(effects.flatten())
        .chain(authority.challenges.values().map(|it| it.expires_at))
}

fn of_work(authority: &Authority) -> impl Iterator<Item = u64> {
    let requests = authority.queue.iter().map(|it| it.request.expires_at);
    requests
        .chain(authority.checks.values().map(|it| it.requested_at.saturating_add(CHECK_TTL_MS)))
        .chain(authority.evidence.measurings.values().map(|it| it.expires_at))
        .chain(authority.evidence.seals.values().map(|(_, expires_at)| *expires_at))
        .chain(authority.mission_deadlines())
}

fn of_stop_path(authority: &Authority) -> impl Iterator<Item = u64> {
    let attempts = authority.pending_latches().filter_map(|it| it.attempt.as_ref());
    let unproven_at = authority.stop_path_proven_at.saturating_add(PROOF_TEST_AGE_MS_MAX + 1);
    attempts.map(|it| it.stored_at.saturating_add(SAFETY_ATTEMPT_TTL_MS)).chain([unproven_at])
}

fn of_rules(governance: &Governance) -> impl Iterator<Item = u64> {
    let admissions = governance.subjects.values().filter_map(|it| Some(it.admission_optional.as_ref()?.expires_at));
    admissions
        .chain(governance.grants.values().map(|it| it.grant.expires_at))
        .chain(governance.grants.values().filter_map(|it| it.canary_optional?.ends_at))
        .chain(governance.constitution.expires_at_optional)
}
