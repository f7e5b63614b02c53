//! Applies the events of the queue, and keeps its order.
//!
//! Functions return `Option<()>` only to leave early with `?`. `None` is no error.

use std::collections::BTreeMap;

use redlatch_types::event::{Accepted, Origination};
use redlatch_types::limits::TEAM_LEVEL;
use redlatch_types::records::{
    AuthorityVariant, LandingRequestV1, OnForgeV1, QueueChange, QueueEventV1, RequestEnd, ReviewedV1,
    SovereignActionIntentV1,
};
use redlatch_types::{Digest, IntentDigest, SubjectId};

use super::{Built, Entry, stack};
use crate::authority::{Authority, EffectStage};
use crate::declined;
use crate::updates::{end_intent, store_first_outcome};

/// Applies a change of a request.
pub(crate) fn changed(state: &mut Authority, event: &QueueEventV1, origin: Option<&Origination>) -> Option<()> {
    let id = event.request_id;
    if let Some(origin) = origin {
        store_first_outcome(state, origin, Accepted::Queued(id));
    }
    match &event.change {
        QueueChange::Requested(request) => join(state, entry(state, id, origin?, request)),
        QueueChange::Repeated(expires_at) => entry_mut(state, id)?.request.expires_at = *expires_at,
        QueueChange::Built(build, is_ahead) => {
            let epoch = state.governance.as_ref()?.epoch.autonomy_epoch;
            entry_mut(state, id)?.built = Some(Built { build: build.clone(), is_ahead: *is_ahead, epoch });
        }
        QueueChange::OnForge(seen) => {
            // At the end of the line it leaves the builds of the others valid.
            let entry = Entry { on_forge: seen.clone(), ..take(state, id)? };
            state.queue.push(entry);
        }
        QueueChange::Dropped(intent) => drop_intent(state, id, *intent)?,
        QueueChange::TooLarge(intent, limit) => {
            drop_intent(state, id, *intent)?;
            state.request_facts.entry(id).or_default().too_large = Some(limit.clone());
        }
        QueueChange::Listed(own) => state.request_facts.entry(id).or_default().own = Some(own.clone()),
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
            if let Some((intent, person)) = event.sent_back() {
                declined::remember(state, intent, person);
            }
            if let Some((person, _)) = end.remarks.last().filter(|_| end.cause == RequestEnd::Removed) {
                declined::remember_removal(state, id, person);
            }
            stack::ending(state, id, end.cause);
            take(state, id);
        }
    }
    event.ended_intents.iter().for_each(|it| end_intent(state, it));
    Some(())
}

/// Gives a request the intent that was frozen for it.
pub(crate) fn intent_frozen(state: &mut Authority, digest: IntentDigest, it: &SovereignActionIntentV1) -> Option<()> {
    let entry = entry_mut(state, it.request_optional.as_ref()?.request_id)?;
    entry.intents_frozen += 1;
    if it.is_review() {
        entry.review = Some(ReviewedV1 { intent_digest: digest, land: it.payload.land()?.clone() });
    } else {
        entry.intent = Some(digest);
    }
    Some(())
}

/// Moves a request to the end when persons answer its review, so that the builds of the others stay valid. Call this
/// before the answer is recorded.
pub(crate) fn answered(state: &mut Authority, intent: IntentDigest) -> Option<()> {
    let review = &state.intents.get(&intent)?.intent;
    if !review.is_review() || state.is_approved(intent) {
        return None;
    }
    let entry = take(state, review.request_optional.as_ref()?.request_id)?;
    state.queue.push(entry);
    Some(())
}

/// Spends the approval of a change. From [`TEAM_LEVEL`] on, the end of its request does that.
pub(crate) fn committed(state: &mut Authority, intent: &IntentDigest) -> Option<()> {
    if state.feature_level() >= TEAM_LEVEL {
        return None;
    }
    let review = state.intents.get(intent)?.intent.approved_review()?.intent_digest;
    end_intent(state, &review);
    Some(())
}

fn entry(state: &Authority, id: Digest, origin: &Origination, request: &LandingRequestV1) -> Entry {
    Entry {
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
        on_forge: OnForgeV1::default(),
    }
}

fn entry_mut(state: &mut Authority, id: Digest) -> Option<&mut Entry> {
    state.queue.iter_mut().find(|it| it.id == id)
}

fn take(state: &mut Authority, id: Digest) -> Option<Entry> {
    let index = state.queue.iter().position(|it| it.id == id)?;
    Some(state.queue.remove(index))
}

fn is_for_persons(state: &Authority, intent: IntentDigest) -> bool {
    state.intents.get(&intent).is_some_and(|it| it.intent.required_authority_variant == AuthorityVariant::Human)
}

/// Lets the agents of a ref take turns. An agent's nth entry goes behind its own entries, and before the first entry
/// there that has a later turn than n. Entries that persons decide do not count.
fn join(state: &mut Authority, new: Entry) {
    let counts = |it: &Entry| {
        it.request.land.resource == new.request.land.resource
            && !it.intents().any(|intent| is_for_persons(state, intent))
    };
    let is_own = |it: &Entry| counts(it) && it.agent == new.agent;
    let turn = state.queue.iter().filter(|it| is_own(it)).count() + 1;
    let last_own = state.queue.iter().rposition(is_own);
    let mut turns: BTreeMap<&SubjectId, usize> = BTreeMap::new();
    let later = state.queue.iter().enumerate().filter(|(_, it)| counts(it)).find(|(index, it)| {
        let own_turn = turns.entry(&it.agent).or_default();
        *own_turn += 1;
        *own_turn > turn && last_own.is_none_or(|last| *index > last)
    });
    state.queue.insert(later.map_or(state.queue.len(), |(index, _)| index), new);
}

fn drop_intent(state: &mut Authority, id: Digest, intent: IntentDigest) -> Option<()> {
    let was_outside = is_for_persons(state, intent) && !state.is_approved(intent);
    let has_failed = matches!(state.effect_of(intent), Some((EffectStage::Failed(_), _)));
    let entry = entry_mut(state, id)?;
    entry.push_retries += u32::from(has_failed);
    if entry.intent == Some(intent) {
        entry.intent = None;
    } else {
        entry.earlier_review = entry.review.take();
    }
    if was_outside {
        let entry = take(state, id)?;
        state.queue.push(entry);
    }
    Some(())
}
