//! How long an approved review lasts. From [`TEAM_LEVEL`] on, only the end of its request spends it.

use redlatch_types::event::Event;
use redlatch_types::limits::TEAM_LEVEL;
use redlatch_types::records::{
    ActionPayload, ActorKind, DeclineRelation, GrantPayload, NoteKind, QueueChange, QueueEventV1,
    SovereignActionIntentV1, SubjectPayload,
};
use redlatch_types::{AutonomyEpoch, IntentDigest};

use super::Entry;
use crate::authority::{Authority, EffectStage};
use crate::planted::Bug;

impl Authority {
    /// Whether a review from an earlier epoch holds in the epoch in force.
    pub fn keeps_review(&self, review: &SovereignActionIntentV1) -> bool {
        let facts = review.request_optional.as_ref().and_then(|it| self.request_facts.get(&it.request_id));
        let Some(governance) = &self.governance else { return false };
        let kept = facts.and_then(|it| it.kept_review);
        kept.is_some_and(|kept| kept == (review.digest(), governance.epoch.autonomy_epoch))
    }

    /// Whether a review is live, and holds in the epoch in force.
    pub(super) fn holds(&self, review: IntentDigest) -> bool {
        self.is_current(review) || self.intents.get(&review).is_some_and(|it| self.keeps_review(&it.intent))
    }

    /// Whether a committed landing uses this review, and can still move its ref. An answer would come too late.
    pub(crate) fn is_in_use(&self, review: IntentDigest) -> bool {
        let entry = self.queue.iter().find(|entry| entry.review.as_ref().is_some_and(|it| it.intent_digest == review));
        entry.is_some_and(|it| self.is_committed(it)) && !Bug::CommittedReviewIsAnswered.planted()
    }

    /// Whether the gate has claimed the landing of a request, or still can.
    pub(crate) fn is_committed(&self, entry: &Entry) -> bool {
        match entry.intent.and_then(|it| self.effect_of(it)) {
            None | Some((EffectStage::Failed(_) | EffectStage::Withheld(_), _)) => false,
            Some(_) => !self.has_lapsed(entry),
        }
    }

    /// Whether the gate has missed the time to claim a landing. From [`TEAM_LEVEL`] on, the request goes on.
    pub(super) fn has_lapsed(&self, entry: &Entry) -> bool {
        let effect = entry.intent.and_then(|it| self.effect_of(it));
        self.feature_level() >= TEAM_LEVEL
            && matches!(effect, Some((EffectStage::Unclaimed, deadline)) if self.clock.state_time >= deadline)
    }
}

/// Whether a change of the organism leaves untouched all that persons have weighed: checks, rules, keys and persons.
fn is_harmless(change: &ActionPayload) -> bool {
    if let ActionPayload::GrantChange(it) = change {
        return matches!(**it, GrantPayload::Promote(_) | GrantPayload::Renew(_));
    }
    let ActionPayload::SubjectChange(change) = change else { return false };
    match &**change {
        SubjectPayload::Enrol(subject) => subject.actor_kind == ActorKind::Agent,
        SubjectPayload::Admit(it) => it.subject.actor_kind == ActorKind::Agent && it.human_keys.is_empty(),
        SubjectPayload::Rotate(_)
        | SubjectPayload::Rescope(..)
        | SubjectPayload::Readmit(..)
        | SubjectPayload::AddRepository(_)
        | SubjectPayload::Revoke(_) => false,
    }
}

/// The approved reviews that survive a change of the organism, each with the event that carries it into the next epoch.
pub(crate) fn kept_reviews(
    state: &Authority,
    change: &ActionPayload,
    next: AutonomyEpoch,
) -> Vec<(IntentDigest, Event)> {
    if state.feature_level() < TEAM_LEVEL || (!is_harmless(change) && !Bug::AnyChangeIsHarmless.planted()) {
        return Vec::new();
    }
    let kept = |entry: &Entry| {
        let review = entry.review.as_ref()?.intent_digest;
        let event =
            QueueEventV1 { request_id: entry.id, change: QueueChange::ReviewKept(next), ended_intents: Vec::new() };
        (state.holds(review) && state.is_approved(review)).then(|| (review, Event::Queue(Box::new(event), None)))
    };
    state.queue.iter().filter_map(kept).collect()
}

/// Whether an intent has a warning that persons have not read in the review.
pub(crate) fn warns_of_more(
    state: &Authority,
    intent: &SovereignActionIntentV1,
    review: &SovereignActionIntentV1,
) -> bool {
    let decliner =
        |it: &SovereignActionIntentV1| it.declined_optional.as_ref().map(|decline| decline.decliner_optional.clone());
    // The approval of a landing ends these warnings for all later ones.
    let ended_warning = |it: &SovereignActionIntentV1| {
        let relation = it.declined_optional.as_ref().map(|decline| decline.relation);
        relation.filter(|relation| matches!(relation, DeclineRelation::Forgotten | DeclineRelation::NotUndone))
    };
    decliner(intent).is_some_and(|it| Some(it) != decliner(review))
        || ended_warning(intent).is_some_and(|it| Some(it) != ended_warning(review))
        || intent.redefined_checks.iter().any(|it| !review.redefined_checks.contains(it))
        || !has_read_notes(state, intent, review)
}

/// From [`TEAM_LEVEL`] on, only the sentences of the warnings count. Their logs differ on each head.
fn has_read_notes(state: &Authority, intent: &SovereignActionIntentV1, review: &SovereignActionIntentV1) -> bool {
    if state.feature_level() < TEAM_LEVEL {
        let read = Vec::from_iter(review.weakened_checks.iter().map(|(name, it)| (name, it.reasons())));
        return intent.weakened_checks.iter().all(|(name, it)| read.contains(&(name, it.reasons())));
    }
    let read = review.notes();
    // The digest of the change covers the files that redefine a check.
    let mut warnings =
        intent.notes().into_iter().filter(|(_, it)| it.kind.is_warning() && it.kind != NoteKind::Redefined);
    warnings.all(|(check, note)| {
        read.iter().any(|(name, it)| *name == check && it.kind == note.kind && it.text == note.text)
    })
}
