//! Records each approval or decline of a person when it arrives. Below [`APPROVAL_LEVEL`], the command that decides an
//! intent contains the approvals instead.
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

use redlatch_types::event::{Acceptance, Event};
use redlatch_types::limits::{APPROVALS_PER_INTENT_MAX, STOP_LEVEL};
use redlatch_types::records::{
    ActionPayload, HumanApproval, HumanDecline, KeyPayload, RequestEnd, SubjectPayload, Text,
};
use redlatch_types::{IntentDigest, Refusal, SubjectId};

use super::human::{PersonApproval, ValidAnswer, can_be_approved, check_answer};
use crate::admit::{HumanAuthorization, SignedApproval, SignedDecline};
use crate::authority::{Authority, Governance, RecordedAnswer, TrackedIntent};
use crate::guard::{Decision, governance};
use crate::persons::{check_approver, is_owner, may_approve};
use crate::planted::Bug;
use crate::queue::request_end_event;
use crate::revocations;
use crate::stops::fence::fence;
use crate::stops::scope::PositiveAct;

/// Records a person's approval. It permits nothing, so only a stop that names the person refuses it.
pub(in crate::decide) fn record_approval(state: &Authority, approval: &SignedApproval) -> Decision {
    let ValidAnswer { intent, person } = match check_recordable(state, approval, None)? {
        AnswerCheck::New(answer) => answer,
        AnswerCheck::Repeat(intent) => return Ok((Vec::new(), Acceptance::ApprovalRecorded(intent))),
    };
    let record = Box::new(approval.record().clone());
    Ok((
        vec![Event::ApprovalRecorded { intent_digest: intent, person, approval: record }],
        Acceptance::ApprovalRecorded(intent),
    ))
}

/// Records that a person declines an intent. Ends the intent if too few persons remain who could
/// approve it.
pub(in crate::decide) fn record_decline(state: &Authority, decline: &SignedDecline) -> Decision {
    let assertion = &decline.assertion;
    let reason = &decline.reason;
    let ValidAnswer { intent, person } = match check_recordable(state, assertion, Some(reason))? {
        AnswerCheck::New(answer) => answer,
        AnswerCheck::Repeat(intent) => return Ok((Vec::new(), Acceptance::DeclineRecorded(intent))),
    };
    let can_still_be_approved = enough_remain(state, intent, &person)?;
    let record = HumanDecline { assertion: assertion.record().clone(), reason: reason.clone() };
    let mut events =
        vec![Event::DeclineRecorded { intent_digest: intent, person: person.clone(), decline: Box::new(record) }];
    if !can_still_be_approved && !Bug::DeclinedIntentGoesOn.planted() {
        let end = request_end_event(state, intent, RequestEnd::SentBack, &person, reason);
        events.push(Event::Declined { intent_digest: intent, person, reason: reason.clone() });
        events.extend(end);
    }
    Ok((events, Acceptance::DeclineRecorded(intent)))
}

/// Whether enough persons could still approve the intent after this person has declined it. Always `false` for an
/// intent of the landing queue, because a single decline ends a landing request. From [`STOP_LEVEL`] on, the same
/// holds for a newcomer or a new passkey: the person who declines may have heard another code.
fn enough_remain(state: &Authority, intent: IntentDigest, person: &SubjectId) -> Result<bool, Refusal> {
    let tracked = state.intents.get(&intent).ok_or(Refusal::UnknownIntent)?;
    let earlier = state.declines_of(intent).map(|(person, _)| person);
    let decliners: BTreeSet<&SubjectId> = earlier.chain([person]).collect();
    if state.feature_level() >= STOP_LEVEL && admits_newcomer(&tracked.intent.payload) {
        return Ok(false);
    }
    if state.revocations.iter().any(|it| it.intent == intent) {
        return Ok(!revocations::is_declined(governance(state)?, &tracked.intent, &decliners));
    }
    Ok(tracked.intent.request.is_none() && can_be_approved(state, governance(state)?, &tracked.intent, &decliners))
}

/// Whether the action admits a subject or a passkey, whose code persons compare with the newcomer.
fn admits_newcomer(payload: &ActionPayload) -> bool {
    matches!(payload, ActionPayload::SubjectChange(it) if matches!(**it, SubjectPayload::Admit(_)))
        || matches!(payload, ActionPayload::KeyChange(it) if !matches!(**it, KeyPayload::Revoke(_)))
}

enum AnswerCheck {
    New(ValidAnswer),
    /// The journal has recorded exactly this answer about this intent already.
    Repeat(IntentDigest),
}

/// Checks whether the journal can record an approval or a decline.
fn check_recordable(
    state: &Authority,
    assertion: &SignedApproval,
    decline_reason: Option<&Text>,
) -> Result<AnswerCheck, Refusal> {
    let governance = governance(state)?;
    if !state.records_approvals() {
        return Err(Refusal::FeatureLevel);
    }
    let record = assertion.record();
    if let Some(EarlierAnswer { intent, recorded }) = earlier_answer(state, governance, record) {
        let is_repeat = recorded.assertion == *record && recorded.decline_reason.as_ref() == decline_reason;
        // A challenge counts once.
        return if is_repeat { Ok(AnswerCheck::Repeat(intent)) } else { Err(Refusal::AlreadySpent) };
    }
    let answer = check_answer(state, assertion, decline_reason)?;
    if !has_room(state, answer.intent, &answer.person, decline_reason.is_some()) {
        return Err(Refusal::LimitExceeded);
    }
    Ok(AnswerCheck::New(answer))
}

/// Whether the journal can record one more approval or, if `declines` is set, one more decline. The two kinds are
/// limited separately, so declines never keep out an approval. Even at the limit, a person can replace their approval
/// with a decline, and an owner can answer.
fn has_room(state: &Authority, intent: IntentDigest, person: &SubjectId, declines: bool) -> bool {
    let same_answers = state
        .answers_of(intent)
        .filter(|(other, answer)| **other != *person && answer.decline_reason.is_some() == declines);
    let takes_back = declines && state.approvals_of(intent).any(|(approver, _)| approver == person);
    let owns_it = state.intents.get(&intent).is_some_and(|it| is_owner(&it.intent, person));
    takes_back || owns_it || same_answers.count() < APPROVALS_PER_INTENT_MAX
}

struct EarlierAnswer<'a> {
    intent: IntentDigest,
    recorded: &'a RecordedAnswer,
}

/// Finds the recorded answer to the challenge that `record` answers.
fn earlier_answer<'a>(
    state: &'a Authority,
    governance: &Governance,
    record: &HumanApproval,
) -> Option<EarlierAnswer<'a>> {
    let person = &governance.human_keys.get(&record.key_id)?.key.subject_id;
    let answers = state.answers.iter();
    let mut of_person = answers
        .filter_map(|(intent, by_person)| Some(EarlierAnswer { intent: *intent, recorded: by_person.get(person)? }));
    of_person.find(|earlier| earlier.recorded.assertion.challenge_id == record.challenge_id)
}

/// Returns the recorded approvals that count for the decision, sorted by challenge id. The approval of a stopped person
/// does not count. Refuses a command that contains approvals itself.
pub(super) fn approvals<'a>(
    state: &'a Authority,
    governance: &Governance,
    tracked: &TrackedIntent,
    submitted: &HumanAuthorization,
) -> Result<Vec<PersonApproval<'a>>, Refusal> {
    if !submitted.approvals.is_empty() {
        return Err(Refusal::NotCanonical);
    }
    let recorded = state.approvals_of(submitted.intent_digest);
    let mut counting: Vec<PersonApproval<'a>> = recorded
        .filter(|(person, approval)| still_counts(governance, tracked, person, approval))
        .filter(|(person, _)| {
            fence(state, PositiveAct::Consent { subject: person, intent: Some(&tracked.intent) }).is_ok()
        })
        .map(|(person, record)| PersonApproval { person: person.clone(), record })
        .collect();
    counting.sort_by_key(|approval| approval.record.challenge_id);
    Ok(counting)
}

/// Whether the person and the key may still approve the intent.
fn still_counts(
    governance: &Governance,
    tracked: &TrackedIntent,
    person: &SubjectId,
    approval: &HumanApproval,
) -> bool {
    let enrolled = governance.human_keys.get(&approval.key_id);
    check_approver(governance, &tracked.intent, person).is_ok()
        && enrolled.is_some_and(|enrolled| may_approve(governance, &tracked.intent, &enrolled.key))
}
