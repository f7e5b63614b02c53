//! Requests for REDs: when two requests are equal, and the requests that the outbox makes itself.

use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::{RedScope, RedVerdictV1, SentinelRedOutboxV1, Text};
use redlatch_types::{Canonical, Digest, IntentDigest, OutboxEpoch, SubjectId};

/// A requested RED. It comes from a rule or from a safety officer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedRequest {
    /// Unique id, drawn by the caller.
    pub verdict_id: Digest,
    /// The scope to stop.
    pub scope: RedScope,
    /// Verbs in addition to freeze and fence.
    pub verbs: Vec<NegativeVerb>,
    /// The bound plan, if a rollback is requested.
    pub rollback_plan: Option<Digest>,
    /// The intent that it is about. For the scope of one intent this is that intent.
    pub source: Option<IntentDigest>,
    /// The proposer of the intent that triggered it. `None` if no intent did.
    pub proposer: Option<SubjectId>,
    /// The reason, for people.
    pub reason: Text,
    /// The last state time that the sentinel knew.
    pub issued_at: u64,
}

/// Whether a RED on `standing` stops everything that a RED on `asked` would stop.
pub fn stops(standing: &RedScope, asked: &RedScope) -> bool {
    *standing == RedScope::Everything || standing == asked
}

pub(super) fn is_everything(verdict: &RedVerdictV1) -> bool {
    scope_of(verdict) == Some(RedScope::Everything)
}

fn scope_of(verdict: &RedVerdictV1) -> Option<RedScope> {
    RedScope::from_kind_and_value(verdict.scope_kind, &verdict.scope_value)
}

/// Whether an entry with this verdict and source asks for at least as much as `red`.
pub(super) fn asks_for(verdict: &RedVerdictV1, source: Option<IntentDigest>, red: &RedRequest) -> bool {
    let plan = verdict.rollback_candidate_plan_digest_optional;
    scope_of(verdict).as_ref() == Some(&red.scope)
        && source == red.source
        && plan == red.rollback_plan
        && red.verbs.iter().all(|v| verdict.negative_verbs.contains(&v.number()))
}

/// Merges requests with the same scope, source and plan. A merged request has the latest reason and
/// all verbs. Returns the merged requests, and for each given request the index of its merged one.
pub(super) fn coalesce(reds: Vec<RedRequest>) -> (Vec<RedRequest>, Vec<usize>) {
    let mut merged: Vec<RedRequest> = Vec::new();
    let mut indexes = Vec::new();
    for mut red in reds {
        if let RedScope::Intent(intent) = red.scope {
            red.source = Some(intent);
        }
        let same =
            |m: &RedRequest| (&m.scope, m.source, m.rollback_plan) == (&red.scope, red.source, red.rollback_plan);
        let index = merged.iter().position(same);
        indexes.push(index.unwrap_or(merged.len()));
        match index.and_then(|index| merged.get_mut(index)) {
            Some(earlier) => {
                red.verbs.append(&mut earlier.verbs);
                *earlier = red;
            }
            None => merged.push(red),
        }
    }
    (merged, indexes)
}

/// The record that the sentinel signs for a request.
pub(super) fn verdict_record(red: &RedRequest) -> RedVerdictV1 {
    let (scope_kind, scope_value) = red.scope.to_kind_and_value();
    let mut negative_verbs: Vec<u64> = red.verbs.iter().map(|v| v.number()).collect();
    negative_verbs.sort_unstable();
    negative_verbs.dedup();
    RedVerdictV1 {
        verdict_id: red.verdict_id,
        scope_kind,
        scope_value,
        negative_verbs,
        rollback_candidate_plan_digest_optional: red.rollback_plan,
        reason: red.reason.clone(),
        issued_at: red.issued_at,
    }
}

/// The request for the reserved slot: scope everything, without further verbs.
pub(super) fn widened(red: &RedRequest) -> RedRequest {
    RedRequest {
        scope: RedScope::Everything,
        verbs: Vec::new(),
        rollback_plan: None,
        source: None,
        proposer: None,
        reason: Text::lossy(&format!("the outbox is full; widened: {}", red.reason)),
        ..red.clone()
    }
}

/// The request of a damaged outbox. Its id needs no randomness, because the entry's number and root
/// make it unique.
pub(super) fn lost_request() -> RedRequest {
    own_request("the outbox is shorter than others remember, or contains other REDs")
}

/// The request of an outbox whose counter cannot be read.
pub(super) fn counter_unreadable_request() -> RedRequest {
    own_request("the counter of the outbox cannot be read, so REDs may be missing in the outbox")
}

/// The request that repeats a RED of a replaced sentinel. Without a readable entry its scope is everything.
pub(super) fn inherited_request(number: OutboxEpoch, entry: Option<&SentinelRedOutboxV1>) -> RedRequest {
    let origin = format!("repeats RED {number} of a replaced sentinel");
    let readable = entry.and_then(|entry| {
        let verdict = RedVerdictV1::from_canonical(&entry.red_verdict.0).ok()?;
        Some(RedRequest {
            verdict_id: verdict.verdict_id,
            scope: scope_of(&verdict)?,
            verbs: verdict.negative_verbs.iter().filter_map(|it| NegativeVerb::from_number(*it)).collect(),
            rollback_plan: verdict.rollback_candidate_plan_digest_optional,
            source: entry.source_intent_digest_optional,
            proposer: None,
            reason: Text::lossy(&format!("{origin}: {}", verdict.reason)),
            issued_at: verdict.issued_at,
        })
    });
    readable.unwrap_or_else(|| own_request(&format!("{origin}: its scope and reason are lost")))
}

/// A request of the outbox itself: scope everything.
fn own_request(reason: &str) -> RedRequest {
    RedRequest {
        verdict_id: Digest::of(b"redlatch/v1/outbox-damaged"),
        scope: RedScope::Everything,
        verbs: Vec::new(),
        rollback_plan: None,
        source: None,
        proposer: None,
        reason: Text::lossy(reason),
        issued_at: 0,
    }
}
