//! `requests_land_once`: with a landing request, an agent lets one git gate carry out one landing in its name. That
//! permission lasts until the request ends or a RED stops it.
//!
//! The gate builds the commit and freezes an intent for it. It may drop that intent and try again with a new one, but
//! a claimed intent only if its push has failed.

use redlatch_types::records::{LandingMethod, RequestEnd};

use super::Invariant;
use crate::observations::RunObservations;
use crate::requests::Request;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "requests_land_once",
    statement: "every request ends, and its gate lands it at most once, as requested, and never after a RED in its scope",
    reason: "the gate has no authority of its own",
    check: |observed| {
        observed
            .journal
            .requests
            .check(|request| find_unpermitted_step(request).or_else(|| find_wrong_end(observed, request)))
    },
};

/// Describes something that was done for the request although the agent's request does not permit it.
fn find_unpermitted_step(request: &Request) -> Option<&'static str> {
    let (record, intents) = (&request.record, || request.intents.values());
    let is_exact = record.method == LandingMethod::Exact;
    if request.builders.iter().any(|it| *it != record.executor_subject_id) {
        Some("is carried by another subject than its gate")
    } else if intents().any(|intent| intent.record.caller_subject_id != request.agent) {
        Some("has an intent of another subject than its agent")
    } else if is_exact && intents().any(|intent| intent.record.payload.land() != Some(&record.land)) {
        Some("has an intent for another commit than the exact one")
    } else {
        let has_dropped_live_claim =
            intents().any(|intent| intent.is_dropped && intent.claimed_at.is_some() && intent.failed_at.is_none());
        has_dropped_live_claim.then_some("goes on without a claimed intent")
    }
}

/// Describes what is wrong with the claims of the request or with its end. `None` if both are in order.
fn find_wrong_end(observed: &RunObservations, request: &Request) -> Option<&'static str> {
    let intents = || request.intents.values();
    // `find_unpermitted_step` has checked that each dropped claim has failed, so those claims do not count here.
    let claims = Vec::from_iter(intents().filter(|it| !it.is_dropped).filter_map(|it| it.claimed_at));
    let ended_at = request.end.as_ref().map_or(u64::MAX, |(at, _)| *at);
    let stopped_at = request.stopped_at.unwrap_or(ended_at);
    let has_moved = observed
        .gate
        .moved
        .iter()
        .any(|ref_move| !ref_move.is_rollback && request.intents.contains_key(&ref_move.intent));
    match (&claims[..], request.cause()) {
        ([_, _, ..], _) => Some("is claimed twice"),
        _ if intents().any(|it| it.claimed_at > Some(stopped_at)) => {
            Some("is claimed after its end, or after a RED in its scope")
        }
        // A latch ends an unclaimed request in the same Raft entry, so no tick may lie between the latch and the end.
        ([], _) if observed.journal.ticks.range(stopped_at..ended_at).next().is_some() => Some("outlives a RED"),
        (_, None) => (!observed.final_journals.is_empty()).then_some("never ends"),
        (_, Some(cause)) => (has_moved != (cause == RequestEnd::Landed)).then_some("has an end that its ref disproves"),
    }
}
