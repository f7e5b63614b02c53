//! Decides how long an approved review stays valid.
//!
//! A new autonomy epoch voids the review, unless the epoch comes from a harmless change of the organism. A new warning
//! needs a new review. From [`TEAM_LEVEL`] on, COMMIT does not use the approval up: only the end of the request does.

use redlatch_types::event::Event;
use redlatch_types::limits::TEAM_LEVEL;
use redlatch_types::records::{
    ActionPayload, ActorKind, DeclineRelation, GrantPayload, Intent, NoteKind, QueueChange, QueueEvent, SubjectPayload,
};
use redlatch_types::{AutonomyEpoch, IntentDigest};

use super::QueuedRequest;
use crate::authority::{Authority, EffectStage};
use crate::planted::Bug;

impl Authority {
    /// Whether a review from an earlier epoch has been kept for the current epoch.
    pub fn keeps_review(&self, review: &Intent) -> bool {
        let facts = review.request.as_ref().and_then(|request| self.request_facts.get(&request.request_id));
        let Some(governance) = &self.governance else { return false };
        let kept = facts.and_then(|it| it.kept_review);
        kept.is_some_and(|kept| kept == (review.digest(), governance.epoch.autonomy_epoch))
    }

    /// Whether a review is live, and is either from the current epoch or has been kept for it.
    pub(super) fn is_review_valid(&self, review: IntentDigest) -> bool {
        self.is_current(review) || self.intents.get(&review).is_some_and(|it| self.keeps_review(&it.intent))
    }

    /// Whether a committed landing uses this review, and can still move its ref. A person's answer to the review would
    /// then come too late.
    pub(crate) fn is_in_use(&self, review: IntentDigest) -> bool {
        let entry = self.queue.iter().find(|entry| entry.review.as_ref().is_some_and(|it| it.intent_digest == review));
        entry.is_some_and(|it| self.is_committed(it)) && !Bug::CommittedReviewIsAnswered.planted()
    }

    /// Whether the gate has claimed the landing of a request, or still can.
    pub(crate) fn is_committed(&self, entry: &QueuedRequest) -> bool {
        match entry.intent.and_then(|it| self.effect_of(it)) {
            None | Some(EffectStage::Failed(_) | EffectStage::Withheld(_)) => false,
            Some(_) => !self.has_lapsed(entry),
        }
    }

    /// Whether the gate has missed the deadline to claim the landing, so that the request goes on with a new intent.
    /// Always false below [`TEAM_LEVEL`], where the missed deadline ends the request.
    pub(super) fn has_lapsed(&self, entry: &QueuedRequest) -> bool {
        let effect = entry.intent.and_then(|it| self.effect_of(it));
        let deadline = entry.intent.and_then(|it| self.claim_deadline(it));
        self.feature_level() >= TEAM_LEVEL
            && matches!(effect, Some(EffectStage::Unclaimed))
            && deadline.is_some_and(|it| self.clock.state_time >= it)
    }
}

/// Whether a change of the organism is harmless for a review. It must not touch what the approving persons have relied
/// on: checks, rules, keys and persons. Only promoting or renewing a grant, and adding an agent, are harmless.
fn is_harmless(change: &ActionPayload) -> bool {
    if let ActionPayload::GrantChange(grant_change) = change {
        return matches!(**grant_change, GrantPayload::Promote(_) | GrantPayload::Renew(_));
    }
    let ActionPayload::SubjectChange(change) = change else { return false };
    match &**change {
        SubjectPayload::Enrol(subject) => subject.actor_kind == ActorKind::Agent,
        SubjectPayload::Admit(it) => it.subject.actor_kind == ActorKind::Agent && it.human_keys.is_empty(),
        SubjectPayload::Rotate(_)
        | SubjectPayload::Rescope { .. }
        | SubjectPayload::Readmit { .. }
        | SubjectPayload::AddRepository(_)
        | SubjectPayload::Revoke(_) => false,
    }
}

/// The approved reviews that survive a change of the organism, each with the event that keeps it for the next epoch.
pub(crate) fn kept_reviews(
    state: &Authority,
    change: &ActionPayload,
    next: AutonomyEpoch,
) -> Vec<(IntentDigest, Event)> {
    if state.feature_level() < TEAM_LEVEL || (!is_harmless(change) && !Bug::AnyChangeIsHarmless.planted()) {
        return Vec::new();
    }
    let kept = |entry: &QueuedRequest| {
        let review = entry.review.as_ref()?.intent_digest;
        let event =
            QueueEvent { request_id: entry.id, change: QueueChange::ReviewKept(next), ended_intents: Vec::new() };
        (state.is_review_valid(review) && state.is_approved(review))
            .then(|| (review, Event::Queue { record: Box::new(event), origination: None }))
    };
    state.queue.iter().filter_map(kept).collect()
}

/// Whether an intent has a warning that persons have not read in the review.
pub(crate) fn has_new_warning(state: &Authority, intent: &Intent, review: &Intent) -> bool {
    let decliner = |intent: &Intent| intent.declined.as_ref().map(|decline| decline.decliner.clone());
    // These warnings end for all later landings once persons approve one landing that shows them. So the review
    // must have shown the same warning.
    let one_time_warning = |intent: &Intent| {
        let relation = intent.declined.as_ref().map(|decline| decline.relation);
        relation.filter(|relation| {
            matches!(relation, DeclineRelation::Forgotten | DeclineRelation::Unread | DeclineRelation::NotUndone)
        })
    };
    decliner(intent).is_some_and(|it| Some(it) != decliner(review))
        || one_time_warning(intent).is_some_and(|warning| Some(warning) != one_time_warning(review))
        || intent.redefined_checks.iter().any(|check| !review.redefined_checks.contains(check))
        || !has_read_notes(state, intent, review)
}

/// Whether the review has shown every warning among the intent's notes. From [`TEAM_LEVEL`] on, only the kind and the
/// sentence of a warning are compared, because its log differs on each tip.
fn has_read_notes(state: &Authority, intent: &Intent, review: &Intent) -> bool {
    if state.feature_level() < TEAM_LEVEL {
        let reasons = |intent: &Intent| {
            Vec::from_iter(intent.only_old_tests().into_iter().flatten().map(|(name, tests)| (name, tests.reasons())))
        };
        let shown = reasons(review);
        return reasons(intent).iter().all(|it| shown.contains(it));
    }
    let shown = review.notes();
    // Skip the notes about redefined checks. The digest of the change already covers the files that define a check.
    let mut warnings =
        intent.notes().into_iter().filter(|(_, note)| note.kind.is_warning() && note.kind != NoteKind::Redefined);
    warnings.all(|(check, note)| {
        shown.iter().any(|(name, seen)| *name == check && seen.kind == note.kind && seen.text == note.text)
    })
}
