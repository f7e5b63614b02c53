//! Records each *answer* of a person, an approval or a decline, when it arrives. Below [`APPROVAL_LEVEL`], the command
//! that decides an intent carries the approvals instead.
//!
//! ```text
//!   approval ─┬─▶ replaces the person's earlier answer ─▶ enough approvals: AuthorizeHuman decides
//!   decline ──┘                                       └─▶ too few persons remain: the intent ends
//! ```
//!
//! A person may approve two intents in one order, and the journal may decide them in the other.
//! The person's authenticator has one signature counter for both approvals. So the journal compares the counter when an
//! approval arrives, and not again when it decides. Recorded answers also survive a change of the leader.
//!
//! [`APPROVAL_LEVEL`]: redlatch_types::limits::APPROVAL_LEVEL

use std::collections::BTreeSet;

use redlatch_types::event::{Accepted, Event};
use redlatch_types::limits::{APPROVALS_PER_INTENT_MAX, STOP_LEVEL};
use redlatch_types::records::{
    ActionPayload, HumanApproval, HumanDecline, KeyPayload, RequestEnd, SubjectPayload, Text,
};
use redlatch_types::{IntentDigest, Refusal, SubjectId};

use super::human::{Approval, can_be_approved, check_answer};
use crate::admit::{HumanAuthorization, SignedApproval, SignedDecline};
use crate::authority::{Authority, Governance, RecordedAnswer, TrackedIntent};
use crate::decide::queue::ended_with;
use crate::fence::fence;
use crate::guard::{Decision, governance};
use crate::persons::{check_approver, is_owner, may_approve};
use crate::planted::Bug;
use crate::revocations;
use crate::scope::Act;

/// Records a person's approval. It permits nothing, so only a stop that names the person refuses it.
pub(in crate::decide) fn record_approval(state: &Authority, approval: &SignedApproval) -> Decision {
    let (intent, person) = check_new(state, approval, None)?;
    let record = Box::new(approval.record().clone());
    let event = person.map(|person| Event::ApprovalRecorded(intent, person, record));
    let events = event.into_iter().collect();
    Ok((events, Accepted::ApprovalRecorded(intent)))
}

/// Records that a person declines an intent. Ends the intent if too few persons remain who could
/// approve it.
pub(in crate::decide) fn record_decline(state: &Authority, decline: &SignedDecline) -> Decision {
    let assertion = &decline.assertion;
    let reason = &decline.reason;
    let (intent, person) = check_new(state, assertion, Some(reason))?;
    let accepted = Accepted::DeclineRecorded(intent);
    let Some(person) = person else {
        // The journal has recorded this decline already.
        return Ok((Vec::new(), accepted));
    };
    let can_still_be_approved = enough_remain(state, intent, &person)?;
    let record = HumanDecline { assertion: assertion.record().clone(), reason: reason.clone() };
    let mut events = vec![Event::DeclineRecorded(intent, person.clone(), Box::new(record))];
    if !can_still_be_approved && !Bug::DeclinedIntentGoesOn.planted() {
        let end = ended_with(state, intent, RequestEnd::SentBack, (&person, reason));
        events.push(Event::Declined(intent, person, reason.clone()));
        events.extend(end);
    }
    Ok((events, accepted))
}

/// Whether enough persons could still approve the intent after this person has declined it. Always `false` for an
/// intent of the landing queue, because a single decline ends a landing request. From [`STOP_LEVEL`] on, the same
/// holds for a newcomer or a new passkey: the person who declines may have heard another code.
fn enough_remain(state: &Authority, intent: IntentDigest, person: &SubjectId) -> Result<bool, Refusal> {
    let live = state.intents.get(&intent).ok_or(Refusal::UnknownIntent)?;
    let earlier = state.declines_of(intent).map(|(person, _)| person);
    let decliners: BTreeSet<&SubjectId> = earlier.chain([person]).collect();
    if state.feature_level() >= STOP_LEVEL && admits_newcomer(&live.intent.payload) {
        return Ok(false);
    }
    if state.revocations.iter().any(|it| it.intent == intent) {
        return Ok(!revocations::is_declined(governance(state)?, &live.intent, &decliners));
    }
    Ok(live.intent.request.is_none() && can_be_approved(state, governance(state)?, &live.intent, &decliners))
}

/// Whether the action admits a subject or a passkey, whose code persons compare with the newcomer.
fn admits_newcomer(payload: &ActionPayload) -> bool {
    matches!(payload, ActionPayload::SubjectChange(it) if matches!(**it, SubjectPayload::Admit(_)))
        || matches!(payload, ActionPayload::KeyChange(it) if !matches!(**it, KeyPayload::Revoke(_)))
}

/// Checks an answer. Returns its intent and the person, or no person if the journal has recorded
/// exactly this answer already.
fn check_new(
    state: &Authority,
    assertion: &SignedApproval,
    decline_reason: Option<&Text>,
) -> Result<(IntentDigest, Option<SubjectId>), Refusal> {
    let governance = governance(state)?;
    if !state.records_approvals() {
        return Err(Refusal::FeatureLevel);
    }
    let record = assertion.record();
    if let Some((intent, recorded)) = recorded_answer(state, governance, record) {
        let is_repeat = recorded.assertion == *record && recorded.decline_reason.as_ref() == decline_reason;
        // A challenge counts once.
        return if is_repeat { Ok((intent, None)) } else { Err(Refusal::AlreadySpent) };
    }
    let (intent, person) = check_answer(state, assertion, decline_reason)?;
    if !has_room(state, intent, &person, decline_reason.is_some()) {
        return Err(Refusal::LimitExceeded);
    }
    Ok((intent, Some(person)))
}

/// Whether the journal can record one more approval or, if `declines` is set, one more decline. The two kinds are
/// limited separately, so declines never keep out an approval. Even at the limit, a person can replace their approval
/// with a decline, and an owner can answer.
fn has_room(state: &Authority, intent: IntentDigest, person: &SubjectId, declines: bool) -> bool {
    let same_answers =
        state.answers_of(intent).filter(|(it, answer)| **it != *person && answer.decline_reason.is_some() == declines);
    let takes_back = declines && state.approvals_of(intent).any(|(it, _)| it == person);
    let owns_it = state.intents.get(&intent).is_some_and(|it| is_owner(&it.intent, person));
    takes_back || owns_it || same_answers.count() < APPROVALS_PER_INTENT_MAX
}

/// Finds the recorded answer to the challenge that `record` answers. Returns it with its intent.
fn recorded_answer<'a>(
    state: &'a Authority,
    governance: &Governance,
    record: &HumanApproval,
) -> Option<(IntentDigest, &'a RecordedAnswer)> {
    let person = &governance.human_keys.get(&record.key_id)?.key.subject_id;
    let answers = state.answers.iter();
    let mut of_person = answers.filter_map(|(intent, it)| Some((*intent, it.get(person)?)));
    of_person.find(|(_, answer)| answer.assertion.challenge_id == record.challenge_id)
}

/// Returns the recorded approvals that count for the decision, sorted by challenge id. The approval of a stopped person
/// does not count. Refuses a command that carries approvals itself.
pub(super) fn approvals<'a>(
    state: &'a Authority,
    governance: &Governance,
    live: &TrackedIntent,
    submitted: &HumanAuthorization,
) -> Result<Vec<Approval<'a>>, Refusal> {
    if !submitted.approvals.is_empty() {
        return Err(Refusal::NotCanonical);
    }
    let recorded = state.approvals_of(submitted.intent_digest);
    let mut counting: Vec<Approval<'a>> = recorded
        .filter(|(person, approval)| still_counts(governance, live, person, approval))
        .filter(|(person, _)| fence(state, Act::Consent(person, Some(&live.intent))).is_ok())
        .map(|(person, approval)| (person.clone(), approval))
        .collect();
    counting.sort_by_key(|(_, approval)| approval.challenge_id);
    Ok(counting)
}

/// Whether the person and the key may still approve the intent.
fn still_counts(governance: &Governance, live: &TrackedIntent, person: &SubjectId, approval: &HumanApproval) -> bool {
    let enrolled = governance.human_keys.get(&approval.key_id);
    check_approver(governance, &live.intent, person).is_ok()
        && enrolled.is_some_and(|it| may_approve(governance, &live.intent, &it.key))
}
