//! The landing queue. docs/internals/queue.md has its rules.
//!
//! An agent's landing *request* is one *entry* of the queue. The git gate builds the request's commit, asks for checks,
//! and freezes an intent. A request can need several intents, one after the other. It can also have a *review*: an
//! intent by which persons approve the change, whichever commit finally lands it.
//!
//! - `plan` gives each request its next step.
//! - `proposal` composes what a request proposes.
//! - `stack` finds the parent of a request.
//! - `review` says how long an approval lasts.
//! - `evolve` applies the events.
//! - This file finds the requests that end without a command.

mod evolve;
mod plan;
mod proposal;
mod review;
mod stack;

use redlatch_types::event::Event;
use redlatch_types::limits::{REQUEST_PUSH_RETRIES_MAX, TEAM_LEVEL};
use redlatch_types::records::{EndedRequest, LandingRequest, QueueChange, QueueEvent, RequestEnd, Text};
use redlatch_types::{IntentDigest, Refusal};

pub(crate) use evolve::{answered, changed, committed, intent_frozen};
pub use plan::Step;
pub(crate) use plan::is_pinned;
pub(crate) use proposal::{approves_change, check_request, proposal};
pub(crate) use review::{kept_reviews, warns_of_more};
pub use stack::REWRITTEN_COMMITS_MAX;
pub(crate) use stack::rollback_ordered;

pub use crate::authority::queue::{Built, Entry, RequestFacts, Rewritten};

use crate::authority::intent_index::is_open;
use crate::authority::{Authority, EffectStage, Governance, IntentStage, TransactionStage};
use crate::planted::Bug;
use crate::scope::Act;

impl Authority {
    /// The state of a committed intent's effect, and the deadline of its claim.
    pub(crate) fn effect_of(&self, intent: IntentDigest) -> Option<(&EffectStage, u64)> {
        let IntentStage::InTransaction(id) = &self.intents.get(&intent)?.stage else {
            return None;
        };
        match &self.transactions.get(id)?.stage {
            TransactionStage::Committed(marker, effect) => Some((effect, marker.effect_deadline)),
            TransactionStage::Prepared => None,
        }
    }

    /// Whether an intent is live and from the epoch in force.
    fn is_current(&self, intent: IntentDigest) -> bool {
        let Some(governance) = &self.governance else { return false };
        self.intents.get(&intent).is_some_and(|live| live.intent.autonomy_epoch == governance.epoch.autonomy_epoch)
    }

    fn is_uncommitted(&self, intent: &IntentDigest) -> bool {
        self.intents.get(intent).is_some_and(|it| is_open(self, &it.stage))
    }

    /// Whether enough persons have approved an intent.
    fn is_approved(&self, intent: IntentDigest) -> bool {
        self.approvals_of(intent).count() as u64 >= self.approvals_needed(intent)
    }
}

/// The end of a request, without remarks.
pub(crate) fn end(entry: &Entry, cause: RequestEnd, refusal: Option<Refusal>) -> EndedRequest {
    EndedRequest { cause, refusal, remarks: Vec::new(), receipt: None, intent: entry.intents().next() }
}

/// The event that ends a request, its uncommitted intents, and the review that its committed intent has used.
pub(crate) fn ended(state: &Authority, entry: &Entry, end: EndedRequest) -> QueueEvent {
    let spent = spent_review(state, entry);
    // After these ends, a committed intent that is still unclaimed must end too. Otherwise another service of the same
    // gate could still claim the landing.
    let forbids_claim = matches!(end.cause, RequestEnd::Refused | RequestEnd::Withdrawn)
        || (end.cause == RequestEnd::Stopped && escapes_stop(state, entry));
    let ends_all_intents = forbids_claim
        && matches!(entry.intent.and_then(|it| state.effect_of(it)), None | Some((EffectStage::Unclaimed, _)));
    QueueEvent {
        request_id: entry.id,
        change: QueueChange::Ended(Box::new(end)),
        ended_intents: entry
            .intents()
            .filter(|it| ends_all_intents || state.is_uncommitted(it) || Some(*it) == spent)
            .collect(),
    }
}

/// Whether no stop covers the request's intent, although a stop ends the request. That can happen from [`TEAM_LEVEL`]
/// on, when a RED names only the review of a committed landing.
fn escapes_stop(state: &Authority, entry: &Entry) -> bool {
    let live = entry.intent.and_then(|it| state.intents.get(&it));
    state.feature_level() >= TEAM_LEVEL && live.is_some_and(|it| state.stop_of(Act::Intent(it)).is_none())
}

/// The event after which a request goes on without one of its intents.
pub(crate) fn dropped(state: &Authority, entry: &Entry, intent: IntentDigest) -> QueueEvent {
    let spent = spent_review(state, entry).filter(|_| state.feature_level() < TEAM_LEVEL);
    let ended_intents = if state.is_uncommitted(&intent) { vec![intent] } else { Vec::from_iter(spent) };
    QueueEvent { request_id: entry.id, change: QueueChange::Dropped(intent), ended_intents }
}

/// The review that a committed intent has used. `None` if the request has no committed intent. Below [`TEAM_LEVEL`],
/// COMMIT has already ended that review, but no leaf has recorded its end.
fn spent_review(state: &Authority, entry: &Entry) -> Option<IntentDigest> {
    state.effect_of(entry.intent?)?;
    entry.review.as_ref().map(|it| it.intent_digest)
}

/// Whether the queue tries a request again after a failed push.
///
/// The queue does not retry for a relay or a mission, because those retry by themselves. Nor does it retry in a new
/// epoch: a stop may have come during the push and been reset since, and a stop ends a request for good.
fn retries_push(state: &Authority, entry: &Entry) -> bool {
    entry.push_retries < REQUEST_PUSH_RETRIES_MAX
        && entry.request.mission_id.is_none()
        && !state.is_relayed(&entry.request.land.resource.repository)
        && entry.intent.is_some_and(|it| state.is_current(it))
}

/// Whether the constitution maps the request's forge account to the subject that the request names. True for a request
/// that comes from no forge account.
pub(crate) fn has_decided_asker(governance: &Governance, request: &LandingRequest) -> bool {
    request.asker.as_ref().is_none_or(|it| {
        let rules = governance.constitution.forge_rules_of(&request.land.resource.repository);
        rules.subject_of(it.account_id) == Some((&it.subject_id, it.is_mapped))
    })
}

/// The event for the first request that must end now without a command. `None` if all requests can go on.
pub(crate) fn due(state: &Authority) -> Option<Event> {
    state.queue.iter().find_map(|entry| {
        let own_end = cause_of_end(state, entry).map(|(cause, refusal)| end(entry, cause, refusal));
        let end = own_end.or_else(|| end_with_parent(state, entry))?;
        Some(Event::Queue(Box::new(ended(state, entry, end)), None))
    })
}

/// The end of a request whose parent is not on the branch, and never will be.
fn end_with_parent(state: &Authority, entry: &Entry) -> Option<EndedRequest> {
    let parent = state.lost_parent(entry).filter(|_| !state.is_committed(entry))?;
    let reason = format!(
        "it builds on request {}, which has not landed or was undone; a new request brings the commits of both",
        parent.request_id
    );
    let remarks = vec![(entry.request.executor_subject_id.clone(), Text::lossy(&reason))];
    Some(EndedRequest { remarks, ..end(entry, RequestEnd::Refused, None) })
}

/// Returns why the request must end now, and the refusal to report with that end. `None` if the request goes on.
fn cause_of_end(state: &Authority, entry: &Entry) -> Option<(RequestEnd, Option<Refusal>)> {
    let governance = state.governance.as_ref()?;
    let request = &entry.request;
    let now = state.clock.state_time;
    // A final outcome ends the request at once, and a claimed landing always waits for its outcome. In all other cases,
    // `claimable_until` is the deadline for the gate's claim, or `None` if the gate has nothing to claim.
    let claimable_until = match entry.intent.and_then(|it| state.effect_of(it)) {
        Some((EffectStage::Done(_), _)) => return Some((RequestEnd::Landed, None)),
        Some((EffectStage::Failed(_), _)) if retries_push(state, entry) => None,
        Some((EffectStage::Failed(_) | EffectStage::Unknown | EffectStage::RolledBack(_), _)) => {
            return Some((RequestEnd::NotMoved, None));
        }
        Some((EffectStage::Claimed(..), _)) => return None,
        Some((EffectStage::Unclaimed, _)) if state.has_lapsed(entry) => None,
        Some((EffectStage::Unclaimed, deadline)) => entry.intent.filter(|it| state.is_current(*it)).map(|_| deadline),
        Some((EffectStage::Withheld(_), _)) | None => None,
    };
    let intents = entry.intents().filter_map(|it| Some(&state.intents.get(&it)?.intent));
    // A stop can cover the request through one of its intents, or cover the request itself (the final `None`).
    let mut acts = intents.map(Some).chain([None]).map(|it| Act::Request(&entry.agent, request, it));
    if let Some(stop) = acts.find_map(|it| state.stop_of(it)).filter(|_| !Bug::RequestOutlivesStop.planted()) {
        return Some((RequestEnd::Stopped, Some(stop)));
    }
    let are_enrolled = [&entry.agent, &request.executor_subject_id].iter().all(|it| governance.enrolled(it).is_some());
    if !are_enrolled || governance.subject_by_key(&entry.key).is_none() || !has_decided_asker(governance, request) {
        return Some((RequestEnd::Revoked, Some(Refusal::Unauthorized)));
    }
    let has_mission_ended = request.mission_id.as_ref().is_some_and(|id| {
        let mission = id.number().and_then(|number| state.mission(number));
        mission.is_none_or(|it| it.closing.is_some())
    });
    if claimable_until.is_none() && has_mission_ended {
        return Some((RequestEnd::Refused, Some(Refusal::UnknownMission)));
    }
    match claimable_until {
        Some(deadline) => (now >= deadline).then_some((RequestEnd::NotMoved, Some(Refusal::EffectLapsed))),
        None => (now >= request.expires_at).then_some((RequestEnd::Expired, Some(Refusal::Expired))),
    }
}
