//! Says when the journal needs a tick to move state time. The leader ticks by these rules, and the
//! other nodes use the same rules to notice a leader that fails to tick.
//!
//! The rules judge the same state differently after a deadline, for example because an intent expires. If you add a
//! rule that compares state time with a stored time, add its deadline here. Otherwise the rule takes effect only with
//! the next command or test pulse.

use redlatch_journal::Authority;
use redlatch_journal::authority::{EffectStage, Governance, Grant, IntentStage, TransactionStage};
use redlatch_types::limits::{
    CHECK_TTL_MS, COMPENSATION_WINDOW_MS, PROOF_TEST_AGE_MS_MAX, SAFETY_ATTEMPT_TTL_MS, SCOPE_LEVEL,
};

/// Whether the leader ticks only when a deadline needs it. At lower feature levels, the leader ticks at regular
/// intervals while anything is live.
pub fn ticks_on_demand(authority: &Authority) -> bool {
    authority.feature_level() >= SCOPE_LEVEL
}

/// Whether a prepared transaction, an unspent permission or an open challenge can expire.
pub fn has_deadlines(authority: &Authority) -> bool {
    !authority.challenges.is_empty() || awaits_commit(authority)
}

/// Whether a tick is due: the clock `now_ms` has reached a deadline that state time has not reached yet. Between a
/// decision and its COMMIT a tick is always due, so that a permission expires on time.
pub fn is_tick_due(authority: &Authority, now_ms: u64) -> bool {
    let state_time = authority.clock.state_time;
    let Some(governance) = authority.governance.as_ref() else {
        return false;
    };
    let mut deadlines =
        of_actions(authority).chain(of_work(authority)).chain(of_stop_path(authority)).chain(of_rules(governance));
    // Time alone also changes two values of a grant: its count for today, and whether it is running out. A tick is due
    // if either value at `now_ms` differs from the value at state time.
    let budget = |grant: &Grant, now| (grant.committed_today(now), grant.grant.is_running_out(grant.committed, now));
    awaits_commit(authority)
        || deadlines.any(|deadline| state_time < deadline && deadline <= now_ms)
        || governance.grants.values().any(|grant| budget(grant, state_time) != budget(grant, now_ms.max(state_time)))
}

/// Whether any intent is decided or prepared, but not committed yet.
fn awaits_commit(authority: &Authority) -> bool {
    authority.prepared_transactions().next().is_some()
        || authority.unfinished_intents().any(|(_, live)| matches!(live.stage, IntentStage::Authorized(_)))
}

/// The deadlines of intents, effects and challenges. An effect has up to two: the deadline of its marker, and the end
/// of the window for which the state keeps a finished transaction.
fn of_actions(authority: &Authority) -> impl Iterator<Item = u64> {
    let intents = authority.unfinished_intents().map(|(_, it)| &it.intent);
    let window_end = |since: u64| Some(since.saturating_add(COMPENSATION_WINDOW_MS));
    let effects = authority.transactions.values().flat_map(move |transaction| match &transaction.stage {
        TransactionStage::Prepared => [None, None],
        TransactionStage::Committed { marker, effect } => match effect {
            EffectStage::Unclaimed => [Some(marker.effect_deadline), window_end(marker.effect_deadline)],
            EffectStage::Claimed { .. } | EffectStage::Unknown => [Some(marker.effect_deadline), None],
            EffectStage::Done(at)
            | EffectStage::Failed(at)
            | EffectStage::Withheld(at)
            | EffectStage::RolledBack(at) => [None, window_end(*at)],
        },
    });
    intents
        .flat_map(|intent| [intent.expires_at, intent.payload.activates_at()])
        .chain(effects.flatten())
        .chain(authority.challenges.values().map(|it| it.expires_at))
}

/// The deadlines of landing requests, check jobs, measurements, sealed verdicts and missions.
fn of_work(authority: &Authority) -> impl Iterator<Item = u64> {
    let requests = authority.queue.iter().map(|it| it.request.expires_at);
    requests
        .chain(authority.checks.values().map(|job| job.requested_at.saturating_add(CHECK_TTL_MS)))
        .chain(authority.evidence.measurement_requests.values().map(|it| it.expires_at))
        .chain(authority.evidence.seals.values().map(|(_, expires_at)| *expires_at))
        .chain(authority.mission_deadlines())
}

/// The times at which attempts at a stop expire, and at which the last proof of the stop path becomes too old.
fn of_stop_path(authority: &Authority) -> impl Iterator<Item = u64> {
    let attempts = authority.pending_latches().filter_map(|it| it.attempt.as_ref());
    let unproven_at = authority.stop_path_proven_at.saturating_add(PROOF_TEST_AGE_MS_MAX + 1);
    attempts.map(|attempt| attempt.stored_at.saturating_add(SAFETY_ATTEMPT_TTL_MS)).chain([unproven_at])
}

/// The times at which admissions, grants, canaries and the constitution end.
fn of_rules(governance: &Governance) -> impl Iterator<Item = u64> {
    let admissions = governance.subjects.values().filter_map(|subject| Some(subject.admission.as_ref()?.expires_at));
    admissions
        .chain(governance.grants.values().map(|it| it.grant.expires_at))
        .chain(governance.grants.values().filter_map(|it| it.canary?.ends_at))
        .chain(governance.constitution.expires_at)
}
