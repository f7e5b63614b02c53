//! The landing queue. docs/internals/queue.md has its rules.
//!
//! The git gate builds the commit of each landing request, asks for checks, and freezes an intent. A request can need
//! several intents, one after the other. It can also have a *review*: an intent by which persons approve the change,
//! whichever commit finally lands it.
//!
//! - `state` is what the journal keeps about open requests.
//! - `decide` checks what agents, persons and git gates ask of the queue.
//! - `plan` gives each request its next step.
//! - `proposal` composes what a request proposes.
//! - `stack` finds the parent of a request.
//! - `review` says how long an approval lasts.
//! - `evolve` applies the events.
//! - `summary` renders requests and reviews for persons.
//! - This file finds the requests that end without a command.

mod decide;
mod evolve;
mod plan;
mod proposal;
mod review;
mod stack;
mod state;
pub(crate) mod summary;

use redlatch_types::event::Event;
use redlatch_types::limits::{REQUEST_PUSH_RETRIES_MAX, TEAM_LEVEL};
use redlatch_types::records::{EndedRequest, LandingRequest, QueueChange, QueueEvent, RequestEnd, Text};
use redlatch_types::{IntentDigest, Refusal};

pub(crate) use decide::{act, request_end_event};
pub(crate) use evolve::{answered, changed, committed, intent_frozen};
pub use plan::QueueStep;
pub(crate) use plan::needs_named_base;
pub(crate) use proposal::{approves_change, check_request, proposal};
pub(crate) use review::{has_new_warning, kept_reviews};
pub use stack::REWRITTEN_COMMITS_MAX;
pub(crate) use stack::rollback_ordered;
pub use state::{QueuedBuild, QueuedRequest, RequestFacts, RewrittenLanding};

use crate::authority::intent_index::is_open;
use crate::authority::{Authority, EffectStage, Governance, IntentStage, TransactionStage};
use crate::planted::Bug;
use crate::stops::scope::PositiveAct;

impl Authority {
    fn transaction_stage(&self, intent: IntentDigest) -> Option<&TransactionStage> {
        let IntentStage::InTransaction(id) = &self.intents.get(&intent)?.stage else { return None };
        Some(&self.transactions.get(id)?.stage)
    }

    /// The stage of a committed intent's effect.
    pub(crate) fn effect_of(&self, intent: IntentDigest) -> Option<&EffectStage> {
        let TransactionStage::Committed { effect, .. } = self.transaction_stage(intent)? else { return None };
        Some(effect)
    }

    /// The time until which the gate can claim a committed intent.
    fn claim_deadline(&self, intent: IntentDigest) -> Option<u64> {
        let TransactionStage::Committed { marker, .. } = self.transaction_stage(intent)? else { return None };
        Some(marker.effect_deadline)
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
pub(crate) fn end(entry: &QueuedRequest, cause: RequestEnd, refusal: Option<Refusal>) -> EndedRequest {
    EndedRequest { cause, refusal, remarks: Vec::new(), receipt: None, intent: entry.intents().next() }
}

/// The event that ends a request, its uncommitted intents, and the review that its committed intent has used.
pub(crate) fn ended(state: &Authority, entry: &QueuedRequest, end: EndedRequest) -> QueueEvent {
    let spent = spent_review(state, entry);
    // After these ends, a committed intent that is still unclaimed must end too. Otherwise another service of the same
    // gate could still claim the landing.
    let forbids_claim = matches!(end.cause, RequestEnd::Refused | RequestEnd::Withdrawn)
        || (end.cause == RequestEnd::Stopped && escapes_stop(state, entry));
    let ends_all_intents =
        forbids_claim && matches!(entry.intent.and_then(|it| state.effect_of(it)), None | Some(EffectStage::Unclaimed));
    QueueEvent {
        request_id: entry.id,
        change: QueueChange::Ended(Box::new(end)),
        ended_intents: entry
            .intents()
            .filter(|intent| ends_all_intents || state.is_uncommitted(intent) || Some(*intent) == spent)
            .collect(),
    }
}

/// Whether no stop covers the request's intent, although a stop ends the request. That can happen from [`TEAM_LEVEL`]
/// on, when a RED names only the review of a committed landing.
fn escapes_stop(state: &Authority, entry: &QueuedRequest) -> bool {
    let live = entry.intent.and_then(|it| state.intents.get(&it));
    state.feature_level() >= TEAM_LEVEL
        && live.is_some_and(|tracked| state.stop_of(PositiveAct::Intent(tracked)).is_none())
}

/// The event after which a request goes on without one of its intents.
pub(crate) fn dropped(state: &Authority, entry: &QueuedRequest, intent: IntentDigest) -> QueueEvent {
    let spent = spent_review(state, entry).filter(|_| state.feature_level() < TEAM_LEVEL);
    let ended_intents = if state.is_uncommitted(&intent) { vec![intent] } else { Vec::from_iter(spent) };
    QueueEvent { request_id: entry.id, change: QueueChange::Dropped(intent), ended_intents }
}

/// The review that a committed intent has used. `None` if the request has no committed intent. Below [`TEAM_LEVEL`],
/// COMMIT has already ended that review, but no leaf has recorded its end.
fn spent_review(state: &Authority, entry: &QueuedRequest) -> Option<IntentDigest> {
    state.effect_of(entry.intent?)?;
    entry.review.as_ref().map(|it| it.intent_digest)
}

/// Whether the queue tries a request again after a failed push.
///
/// The queue does not retry for a relay or a mission, because those retry by themselves. Nor does it retry in a new
/// epoch: a stop may have come during the push and been reset since, and a stop ends a request for good.
fn retries_push(state: &Authority, entry: &QueuedRequest) -> bool {
    entry.push_retries < REQUEST_PUSH_RETRIES_MAX
        && entry.request.mission_id.is_none()
        && !state.is_relayed(&entry.request.land.resource.repository)
        && entry.intent.is_some_and(|it| state.is_current(it))
}

/// Whether the constitution maps the request's forge account to the subject that the request names. True for a request
/// that comes from no forge account.
pub(crate) fn has_decided_asker(governance: &Governance, request: &LandingRequest) -> bool {
    request.asker.as_ref().is_none_or(|asker| {
        let rules = governance.constitution.forge_rules_of(&request.land.resource.repository);
        rules
            .subject_of(asker.account_id)
            .is_some_and(|ruled| *ruled.subject == asker.subject_id && ruled.is_mapped == asker.is_mapped)
    })
}

/// The event for the first request that must end now without a command. `None` if all requests can go on.
pub(crate) fn due(state: &Authority) -> Option<Event> {
    state.queue.iter().find_map(|entry| {
        let end = own_end(state, entry).or_else(|| end_with_parent(state, entry))?;
        Some(Event::Queue { record: Box::new(ended(state, entry, end)), origination: None })
    })
}

/// The end of a request whose parent is not on the branch, and never will be.
fn end_with_parent(state: &Authority, entry: &QueuedRequest) -> Option<EndedRequest> {
    let parent = state.lost_parent(entry).filter(|_| !state.is_committed(entry))?;
    let reason = format!(
        "it builds on request {}, which has not landed or was undone; a new request brings the commits of both",
        parent.request_id
    );
    let remarks = vec![(entry.request.executor_subject_id.clone(), Text::lossy(&reason))];
    Some(EndedRequest { remarks, ..end(entry, RequestEnd::Refused, None) })
}

/// The end of a request that must end now, whatever its parent does. `None` if the request goes on.
fn own_end(state: &Authority, entry: &QueuedRequest) -> Option<EndedRequest> {
    let governance = state.governance.as_ref()?;
    let request = &entry.request;
    let now = state.clock.state_time;
    // A final outcome ends the request at once, and a claimed landing always waits for its outcome. In all other cases,
    // `claimable_until` is the deadline for the gate's claim, or `None` if the gate has nothing to claim.
    let claimable_until = match entry.intent.and_then(|it| state.effect_of(it)) {
        Some(EffectStage::Done(_)) => return Some(end(entry, RequestEnd::Landed, None)),
        Some(EffectStage::Failed(_)) if retries_push(state, entry) => None,
        Some(EffectStage::Failed(_) | EffectStage::Unknown | EffectStage::RolledBack(_)) => {
            return Some(end(entry, RequestEnd::NotMoved, None));
        }
        Some(EffectStage::Claimed { .. }) => return None,
        Some(EffectStage::Unclaimed) if state.has_lapsed(entry) => None,
        Some(EffectStage::Unclaimed) => {
            entry.intent.filter(|it| state.is_current(*it)).and_then(|it| state.claim_deadline(it))
        }
        Some(EffectStage::Withheld(_)) | None => None,
    };
    let intents = entry.intents().filter_map(|digest| Some(&state.intents.get(&digest)?.intent));
    // A stop can cover the request through one of its intents, or cover the request itself (the final `None`).
    let mut acts =
        intents.map(Some).chain([None]).map(|intent| PositiveAct::Request { agent: &entry.agent, request, intent });
    if let Some(stop) = acts.find_map(|it| state.stop_of(it)).filter(|_| !Bug::RequestOutlivesStop.planted()) {
        return Some(end(entry, RequestEnd::Stopped, Some(stop)));
    }
    let are_enrolled = [&entry.agent, &request.executor_subject_id].iter().all(|it| governance.enrolled(it).is_some());
    if !are_enrolled || governance.subject_by_key(&entry.key).is_none() || !has_decided_asker(governance, request) {
        return Some(end(entry, RequestEnd::Revoked, Some(Refusal::Unauthorized)));
    }
    let has_mission_ended = request.mission_id.as_ref().is_some_and(|id| {
        let mission = id.number().and_then(|number| state.mission(number));
        mission.is_none_or(|it| it.closing.is_some())
    });
    if claimable_until.is_none() && has_mission_ended {
        return Some(end(entry, RequestEnd::Refused, Some(Refusal::UnknownMission)));
    }
    match claimable_until {
        Some(deadline) => (now >= deadline).then(|| end(entry, RequestEnd::NotMoved, Some(Refusal::EffectLapsed))),
        None => (now >= request.expires_at).then(|| end(entry, RequestEnd::Expired, Some(Refusal::Expired))),
    }
}
