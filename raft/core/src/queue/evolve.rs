//! Applies the events of the landing queue, and keeps its entries in order.
//!
//! Each entry is built on the entry before it. So an entry that has waited for persons or for a forge rejoins at the
//! end of the queue, where it does not invalidate the builds of other entries.
//!
//! Functions return `Option<()>` only to leave early with `?`. `None` is no error.

use std::collections::BTreeMap;

use redlatch_types::event::{Acceptance, Origination};
use redlatch_types::limits::TEAM_LEVEL;
use redlatch_types::records::{
    AuthorityVariant, ForgeObservation, Intent, LandingRequest, QueueChange, QueueEvent, RequestEnd, ReviewedCommits,
    SentBackRequest,
};
use redlatch_types::{Digest, IntentDigest, SubjectId};

use super::{QueuedBuild, QueuedRequest, stack};
use crate::authority::{Authority, EffectStage};
use crate::declined;
use crate::updates::{end_intent, store_first_outcome};

/// Applies a change of a request.
pub(crate) fn changed(state: &mut Authority, event: &QueueEvent, origin: Option<&Origination>) -> Option<()> {
    let id = event.request_id;
    if let Some(origin) = origin {
        store_first_outcome(state, origin, Acceptance::Queued { request_id: id });
    }
    match &event.change {
        QueueChange::Requested(request) => join(state, new_entry(state, id, origin?, request)),
        QueueChange::Repeated { expires_at } => entry_mut(state, id)?.request.expires_at = *expires_at,
        QueueChange::Built { build, is_ahead } => {
            let epoch = state.governance.as_ref()?.epoch.autonomy_epoch;
            entry_mut(state, id)?.built = Some(QueuedBuild { build: build.clone(), is_ahead: *is_ahead, epoch });
        }
        QueueChange::OnForge(seen) => {
            // Move the entry to the end of the queue, so that the builds of the other entries stay valid.
            let entry = QueuedRequest { on_forge: seen.clone(), ..take(state, id)? };
            state.queue.push(entry);
        }
        QueueChange::Dropped(intent) => drop_intent(state, id, *intent)?,
        QueueChange::TooLarge { intent, limit } => {
            drop_intent(state, id, *intent)?;
            state.request_facts.entry(id).or_default().too_large = Some(limit.clone());
        }
        QueueChange::Listed(contents) => state.request_facts.entry(id).or_default().own = Some(contents.clone()),
        QueueChange::Stacked(parent) => {
            entry_mut(state, id)?.built = None;
            state.request_facts.entry(id).or_default().parent = Some(parent.clone());
        }
        QueueChange::ReviewKept(epoch) => {
            let review = state.request(&id)?.review.as_ref()?.intent_digest;
            state.request_facts.entry(id).or_default().kept_review = Some((review, *epoch));
        }
        QueueChange::MovedToFront => {
            let entry = take(state, id)?;
            state.queue.insert(0, entry);
        }
        QueueChange::Ended(end) => {
            // Work that a person has sent back or removed is remembered as refused work.
            if let Some(SentBackRequest { intent, person }) = event.sent_back() {
                declined::remember(state, intent, person);
            }
            if let Some((person, _)) = end.remarks.last().filter(|_| end.cause == RequestEnd::Removed) {
                declined::remember_removal(state, id, person);
            }
            stack::request_ending(state, id, end.cause);
            take(state, id);
        }
    }
    event.ended_intents.iter().for_each(|it| end_intent(state, it));
    Some(())
}

/// Gives a request the intent that was frozen for it.
pub(crate) fn intent_frozen(state: &mut Authority, digest: IntentDigest, intent: &Intent) -> Option<()> {
    let entry = entry_mut(state, intent.request.as_ref()?.request_id)?;
    entry.intents_frozen += 1;
    if intent.is_review() {
        entry.review = Some(ReviewedCommits { intent_digest: digest, land: intent.payload.land()?.clone() });
    } else {
        entry.intent = Some(digest);
    }
    Some(())
}

/// Moves a request to the end of the queue when a person answers its review, so that the builds of the other entries
/// stay valid. A request whose review is already approved does not move, so call this before the answer is recorded.
pub(crate) fn answered(state: &mut Authority, intent: IntentDigest) -> Option<()> {
    let review = &state.intents.get(&intent)?.intent;
    if !review.is_review() || state.is_approved(intent) {
        return None;
    }
    let entry = take(state, review.request.as_ref()?.request_id)?;
    state.queue.push(entry);
    Some(())
}

/// Ends the approved review that a newly committed intent has used, so that the approval cannot be used again. From
/// [`TEAM_LEVEL`] on this does nothing, because the review then lasts until its request ends.
pub(crate) fn committed(state: &mut Authority, intent: &IntentDigest) -> Option<()> {
    if state.feature_level() >= TEAM_LEVEL {
        return None;
    }
    let review = state.intents.get(intent)?.intent.approved_review()?.intent_digest;
    end_intent(state, &review);
    Some(())
}

fn new_entry(state: &Authority, id: Digest, origin: &Origination, request: &LandingRequest) -> QueuedRequest {
    QueuedRequest {
        id,
        agent: request.agent(&origin.subject_id).clone(),
        key: origin.envelope.key,
        request: request.clone(),
        requested_at: state.clock.state_time,
        built: None,
        intent: None,
        review: None,
        earlier_review: None,
        intents_frozen: 0,
        push_retries: 0,
        on_forge: ForgeObservation::default(),
    }
}

fn entry_mut(state: &mut Authority, id: Digest) -> Option<&mut QueuedRequest> {
    state.queue.iter_mut().find(|it| it.id == id)
}

/// Removes an entry from the queue, and returns it.
fn take(state: &mut Authority, id: Digest) -> Option<QueuedRequest> {
    let index = state.queue.iter().position(|it| it.id == id)?;
    Some(state.queue.remove(index))
}

fn is_for_persons(state: &Authority, intent: IntentDigest) -> bool {
    state
        .intents
        .get(&intent)
        .is_some_and(|tracked| tracked.intent.required_authority_variant == AuthorityVariant::Human)
}

/// Inserts a new entry so that the agents of a ref take turns.
///
/// Suppose that the new entry is its agent's n-th on the ref. It goes behind all entries of that agent, and from there
/// in front of the first entry that has n or more entries of its own agent before it. If there is no such entry, it
/// goes to the end. Entries that persons decide are ignored.
fn join(state: &mut Authority, new: QueuedRequest) {
    let takes_turns = |entry: &QueuedRequest| {
        entry.request.land.resource == new.request.land.resource
            && !entry.intents().any(|intent| is_for_persons(state, intent))
    };
    let is_of_same_agent = |entry: &QueuedRequest| takes_turns(entry) && entry.agent == new.agent;
    let new_turn = state.queue.iter().filter(|it| is_of_same_agent(it)).count() + 1;
    let last_of_same_agent = state.queue.iter().rposition(is_of_same_agent);
    let mut turns: BTreeMap<&SubjectId, usize> = BTreeMap::new();
    let mut insert_at = state.queue.len();
    for (index, entry) in state.queue.iter().enumerate().filter(|(_, it)| takes_turns(it)) {
        let entry_turn = turns.entry(&entry.agent).or_default();
        *entry_turn += 1;
        if *entry_turn > new_turn && last_of_same_agent.is_none_or(|last| index > last) {
            insert_at = index;
            break;
        }
    }
    state.queue.insert(insert_at, new);
}

/// Takes an intent or a review away from its entry. If the entry was waiting for persons, outside the merge train,
/// it rejoins at the end of the queue.
fn drop_intent(state: &mut Authority, id: Digest, intent: IntentDigest) -> Option<()> {
    let was_waiting_for_persons = is_for_persons(state, intent) && !state.is_approved(intent);
    let has_failed = matches!(state.effect_of(intent), Some(EffectStage::Failed(_)));
    let entry = entry_mut(state, id)?;
    entry.push_retries += u32::from(has_failed);
    if entry.intent == Some(intent) {
        entry.intent = None;
    } else {
        entry.earlier_review = entry.review.take();
    }
    if was_waiting_for_persons {
        let entry = take(state, id)?;
        state.queue.push(entry);
    }
    Some(())
}
