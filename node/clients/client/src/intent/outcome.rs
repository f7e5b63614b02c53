//! Derives the outcome of an intent from the journal's last leaf about it, for `redlatch intent show`.
//!
//! Each outcome has a stable word for programs, a sentence for people, and often a next step for the reader. An intent
//! that succeeds is frozen, authorized, prepared and committed. Then its executor claims the effect
//! and reports the result, or the journal itself puts a change to the organism into force.

use redlatch_gate::rules::binding::call_of;
use redlatch_journal::summary;
use redlatch_types::event::Event;
use redlatch_types::records::{
    AbortReason, AuthorityVariant, CommitMarker, EndedRequest, Intent, OutcomeKind, PositiveTransaction, RequestEnd,
    ResourceRef, Withdrawal,
};
use redlatch_types::time::rfc3339;
use redlatch_types::{Bytes, Canonical, IntentDigest, Refusal, TransactionId};

use super::cause::RefusalCause;
use super::report::IntentFacts;
use super::request_end::{REPLACED, describe_end};
use crate::authenticator;
use crate::failure::FailureCause;
use crate::intent::watch::{AFTER_DECLINE, declined_by, refusal_of};
use crate::reported;

/// The outcome of an intent so far, derived from the last leaf about it.
#[derive(Clone, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub(super) enum IntentOutcome {
    /// Frozen, and no node reports a refusal.
    Undecided,
    /// The nodes say that the intent will not commit.
    Refused(Refusal),
    /// The proposer withdrew the intent, with this reason.
    Withdrawn(String),
    /// Persons declined the intent. The text says who declined last, and why.
    Declined(String),
    /// A new epoch has ended the intent before its effect.
    Voided,
    /// The intent, or the decision on it, has expired.
    Expired,
    /// The intent is a review, and its approvals were used to decide the intent with this digest.
    Spent(IntentDigest),
    /// Decided, but not prepared yet.
    Authorized,
    /// The transaction is prepared.
    Prepared,
    /// The transaction was aborted before COMMIT.
    Aborted(AbortReason),
    /// Committed. The executor can claim the effect until this state time.
    Committed(u64),
    /// Committed, but the executor did not claim the effect in time.
    Lapsed,
    /// The executor has claimed the effect and is carrying it out.
    Claimed,
    /// A stop came before the effect, so it was not carried out.
    Withheld,
    /// The executor has reported this outcome, and this head of the resource.
    Ended(OutcomeKind, Bytes),
    /// A stop has ordered a rollback. The value is the rollback's outcome, or `None` if none is reported yet.
    Undoing(Option<OutcomeKind>),
    /// A change to the organism is in force.
    InForce,
}

impl IntentOutcome {
    /// Derives the outcome from the last leaf at state time `now`. `rollback` is the transaction that undoes the
    /// effect. `final_refusal` is why the intent will not commit, as a node reports it.
    pub(super) fn of(
        last: &Event,
        rollback: Option<TransactionId>,
        intent: &Intent,
        final_refusal: Option<Refusal>,
        now: u64,
    ) -> IntentOutcome {
        match last {
            Event::Authorized { authorization: body } if body.capability.expires_at <= now => IntentOutcome::Expired,
            Event::Authorized { .. } => final_refusal.map_or(IntentOutcome::Authorized, IntentOutcome::Refused),
            Event::Prepared { .. } => IntentOutcome::Prepared,
            Event::Committed { marker } => IntentOutcome::of_marker(marker, now),
            Event::Aborted { reason, .. } => IntentOutcome::Aborted(reason.clone()),
            Event::Withdrawn { origination: origin, .. } => {
                let withdrawal = Withdrawal::from_canonical(&origin.payload.0);
                IntentOutcome::Withdrawn(withdrawal.map_or(String::new(), |it| it.reason.to_string()))
            }
            Event::Declined { person, reason, .. } => IntentOutcome::Declined(declined_by(person, reason)),
            // The landing queue has ended this intent. Either its request has ended, or it goes on with another intent.
            Event::Queue { record: queued, .. } => {
                queued.end().map_or(IntentOutcome::Withdrawn(REPLACED.to_owned()), IntentOutcome::of_request)
            }
            Event::Voided { .. } => IntentOutcome::Voided,
            Event::EffectClaimed { .. } => IntentOutcome::Claimed,
            Event::EffectWithheld { .. } => IntentOutcome::Withheld,
            Event::RollbackOrdered { .. } => IntentOutcome::Undoing(None),
            Event::EffectReported { transaction_id: id, outcome, .. }
            | Event::EffectResolved { transaction_id: id, outcome, .. }
                if rollback == Some(*id) =>
            {
                IntentOutcome::Undoing(Some(*outcome))
            }
            Event::EffectReported { outcome, observed_head: head, .. }
            | Event::EffectResolved { outcome, observed_head: head, .. } => {
                IntentOutcome::Ended(*outcome, head.clone())
            }
            Event::Activated { .. } => IntentOutcome::InForce,
            _ if intent.expires_at <= now => IntentOutcome::Expired,
            _ => final_refusal.map_or(IntentOutcome::Undecided, IntentOutcome::Refused),
        }
    }

    /// The outcome of an intent that has ended with its landing request.
    fn of_request(end: &EndedRequest) -> IntentOutcome {
        let text = describe_end(end).replace("\n  ", "; ");
        match (end.cause, end.refusal, end.intent) {
            (RequestEnd::Landed | RequestEnd::NotMoved, _, Some(intent)) => IntentOutcome::Spent(intent),
            (RequestEnd::SentBack, ..) => IntentOutcome::Declined(text),
            (RequestEnd::Expired, ..) => IntentOutcome::Expired,
            (RequestEnd::Stopped, Some(stop), _) => IntentOutcome::Refused(stop),
            _ => IntentOutcome::Withdrawn(text),
        }
    }

    fn of_marker(marker: &CommitMarker, now: u64) -> IntentOutcome {
        if marker.effect_deadline <= now {
            IntentOutcome::Lapsed
        } else {
            IntentOutcome::Committed(marker.effect_deadline)
        }
    }

    /// The stable word for programs, as listed in docs/reference/output.md.
    pub(super) fn word(&self) -> &'static str {
        match self {
            IntentOutcome::Ended(outcome, _) => outcome.word(),
            IntentOutcome::Undoing(None) => "being_undone",
            IntentOutcome::Undoing(Some(OutcomeKind::Done)) => "undone",
            IntentOutcome::Undoing(Some(_)) => "not_undone",
            other => other.into(),
        }
    }

    /// Whether the intent has no decision.
    pub(super) fn is_undecided(&self) -> bool {
        matches!(
            self,
            IntentOutcome::Undecided | IntentOutcome::Refused(_) | IntentOutcome::Withdrawn(_) | IntentOutcome::Expired
        )
    }

    /// The sentence for people. `cause` is why the intent has not committed, as the nodes report it.
    pub(super) fn summary(&self, intent: &Intent, cause: Option<&RefusalCause>) -> String {
        // Without an executor, the journal itself carries out the change.
        let executor = intent.executor_subject_id.as_ref();
        let executor = executor.map_or("the journal", |it| it.as_str());
        let resource = intent.payload.resource();
        let why = |refusal| explanation(refusal, cause);
        let current_refusal = cause.and_then(RefusalCause::refusal);
        match self {
            IntentOutcome::Undecided => match current_refusal {
                Some(refusal) => format!("not decided yet, because of {}", why(refusal)),
                None => "not decided yet".to_owned(),
            },
            IntentOutcome::Refused(refusal) => why(*refusal),
            IntentOutcome::Withdrawn(reason) | IntentOutcome::Declined(reason) => reason.clone(),
            IntentOutcome::Voided if intent.action.is_external() => {
                "a change or a stop of the organism came first: it was not carried out".to_owned()
            }
            IntentOutcome::Voided => "another change to the organism came into force while it waited".to_owned(),
            IntentOutcome::Spent(by) => format!("persons have approved this change, and intent {by} has used that"),
            IntentOutcome::Expired => "expired before COMMIT".to_owned(),
            IntentOutcome::Authorized => match current_refusal {
                Some(refusal) => {
                    format!("decided, but not prepared yet, because of {}", why(refusal))
                }
                None => "decided; PREPARE is next".to_owned(),
            },
            IntentOutcome::Prepared => "decided and prepared; COMMIT is next".to_owned(),
            IntentOutcome::Aborted(reason) => {
                format!("aborted after the decision, before COMMIT: {}", why(refusal_of(reason)))
            }
            IntentOutcome::Committed(until) => {
                format!("committed; {executor} can carry it out until {}", rfc3339(*until))
            }
            IntentOutcome::Lapsed => {
                format!("committed, but {executor} did not carry it out in time")
            }
            IntentOutcome::Claimed => format!("committed; {executor} is carrying it out"),
            IntentOutcome::Withheld => "committed, but a stop came first: it was not carried out".to_owned(),
            IntentOutcome::Ended(outcome, head) => describe_report(*outcome, head, executor, &resource),
            IntentOutcome::Undoing(None) => {
                format!("a stop came after the effect; {executor} must undo it")
            }
            IntentOutcome::Undoing(Some(OutcomeKind::Done)) => {
                format!("a stop came after the effect; {executor} has undone it")
            }
            IntentOutcome::Undoing(Some(_)) => format!(
                "a stop came after the effect; {executor} could not undo it; {resource} stays closed until a reset"
            ),
            IntentOutcome::InForce => format!("the change to {resource} is in force"),
        }
    }

    /// The next step for the reader, or `None` if there is nothing to do.
    pub(super) fn next(
        &self,
        facts: &IntentFacts,
        transaction: Option<&TransactionId>,
        cause: Option<&RefusalCause>,
    ) -> Option<String> {
        let digest = &facts.digest;
        let intent = &facts.intent;
        let hint = |refusal: Refusal| RefusalCause::of_refusal(refusal).hint().map(str::to_owned);
        let cause_hint = cause.and_then(RefusalCause::hint);
        let by_persons = intent.required_authority_variant == AuthorityVariant::Human;
        match self {
            IntentOutcome::Spent(by) => Some(format!("redlatch intent show {by}")),
            IntentOutcome::Undecided if by_persons && cause.is_none() => {
                let approve = format!("redlatch approve {digest}");
                Some(authenticator::command_for_person(facts.kind, approve))
            }
            IntentOutcome::Undecided | IntentOutcome::Refused(_) | IntentOutcome::Authorized => {
                cause_hint.map(str::to_owned)
            }
            IntentOutcome::Withdrawn(reason) => {
                // The stored reason may name the cause or the refusal that has led to the withdrawal.
                let of_cause =
                    reported::cause_in(reason).and_then(FailureCause::hint).or(cause_hint).map(str::to_owned);
                of_cause.or_else(|| reported::refusal_in(reason).and_then(hint))
            }
            IntentOutcome::Declined(_) => Some(AFTER_DECLINE.to_owned()),
            IntentOutcome::Voided => hint(Refusal::EpochFenced),
            IntentOutcome::Expired => hint(Refusal::Expired),
            IntentOutcome::Aborted(reason) => hint(refusal_of(reason)),
            IntentOutcome::Committed(_) if intent.payload.land().is_some() => {
                Some(format!("redlatch land … --intent {digest}"))
            }
            IntentOutcome::Committed(_) if call_of(intent).is_some() => Some(format!("redlatch effect wait {digest}")),
            IntentOutcome::Committed(_) if intent.action.is_external() => {
                Some(format!("redlatch effect claim {digest}"))
            }
            IntentOutcome::Lapsed => hint(Refusal::EffectLapsed),
            IntentOutcome::Withheld => hint(Refusal::RedLatched),
            IntentOutcome::Ended(OutcomeKind::OutcomeUnknown, _) => {
                let id = transaction.map(ToString::to_string).unwrap_or_default();
                Some(format!("check the resource, then report `done` or `failed`: redlatch propose resolve {id} done"))
            }
            IntentOutcome::Ended(OutcomeKind::Failed, _) => Some(after_failure(intent).to_owned()),
            IntentOutcome::Undoing(Some(OutcomeKind::Failed | OutcomeKind::OutcomeUnknown)) => {
                Some("redlatch red show has the reason; resetting the stop reopens the resource".to_owned())
            }
            IntentOutcome::Ended(..)
            | IntentOutcome::Undoing(_)
            | IntentOutcome::InForce
            | IntentOutcome::Claimed
            | IntentOutcome::Committed(_)
            | IntentOutcome::Prepared => None,
        }
    }
}

/// Says what an executor has reported.
fn describe_report(outcome: OutcomeKind, head: &Bytes, executor: &str, resource: &ResourceRef) -> String {
    let head = summary::head_text(head);
    match outcome {
        OutcomeKind::Done => format!("{resource} is at {head}"),
        OutcomeKind::Failed => {
            format!("{executor} reports that the effect did not happen; {resource} is at {head}")
        }
        OutcomeKind::OutcomeUnknown => {
            format!("{executor} does not know whether the effect happened")
        }
    }
}

/// The transaction of a decided intent.
pub(super) fn transaction<'a>(events: impl IntoIterator<Item = &'a Event>) -> Option<TransactionId> {
    events.into_iter().find_map(|event| match event {
        Event::Authorized { authorization: body } => Some(PositiveTransaction::id_of(&body.capability_id)),
        _ => None,
    })
}

/// The transaction of the latest rollback order.
pub(super) fn rollback<'a>(events: impl IntoIterator<Item = &'a Event>) -> Option<TransactionId> {
    let orders = events.into_iter().filter_map(|event| match event {
        Event::RollbackOrdered { order } => Some(order.transaction_id),
        _ => None,
    });
    orders.last()
}

/// The code of a refusal, its meaning, and its cause if that is known.
fn explanation(refusal: Refusal, cause: Option<&RefusalCause>) -> String {
    let meaning = format!("{}: {}", refusal.code(), clause(refusal.what()));
    match cause.filter(|it| !it.what.is_empty()) {
        Some(cause) => format!("{meaning}; cause: {}", cause.what),
        None => meaning,
    }
}

/// Changes a sentence so that it can follow a colon: lower-case first letter, no full stop.
fn clause(text: &str) -> String {
    let mut letters = text.trim_end_matches('.').chars();
    let first = letters.next().map(|it| it.to_ascii_lowercase());
    first.into_iter().chain(letters).collect()
}

fn after_failure(intent: &Intent) -> &'static str {
    match intent.payload.call() {
        Some(_) => "remove the cause, then make a new call",
        None => "propose the action again",
    }
}
