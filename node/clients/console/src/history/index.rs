//! The index of the journal: one short row for each action, stop and mission. The task in `history.rs` passes every
//! leaf to `HistoryIndex::apply` in order, and pages read the rows. This file reads no clock, no file and no node.

use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};
use redlatch_client::mission::facts::act;
use redlatch_client::queue::describe_end;
use redlatch_client::red::show::verdict_of;
use redlatch_journal::summary;
use redlatch_model::view::shorten;
use redlatch_terminal::screen::split_cause;
use redlatch_types::event::{Event, StopInForce};
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::{
    AbortReason, ActionClass, ActionPayload, EffectOutcome, EvidenceAct, Intent, MissionAct, MissionBasis,
    MissionChange, MissionDisposition, MissionEventRecord, OutcomeKind, QueueChange, QueueEvent, RedVerdict,
    RequestEnd, ReviewAnswer, ReviewVerdict, RunAct, Withdrawal,
};
use redlatch_types::{
    Bytes, Canonical, Digest, IntentDigest, LatchNumber, MissionNumber, Refusal, SubjectId, TransactionId,
};

use crate::html::list;

/// How many characters of a text a row keeps.
const TEXT_CHARS_MAX: usize = 200;

/// How an action has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub(crate) enum ActionOutcome {
    #[n(0)]
    Open,
    #[n(1)]
    Done,
    #[n(2)]
    Declined,
    #[n(3)]
    Withdrawn,
    #[n(4)]
    Expired,
    #[n(5)]
    Voided,
    #[n(6)]
    Stopped,
    #[n(7)]
    Failed,
    #[n(8)]
    Unknown,
    #[n(9)]
    BeingUndone,
    #[n(10)]
    Undone,
    #[n(11)]
    NotUndone,
    #[n(12)]
    Refused,
    /// Another intent has committed with the approvals of this review.
    #[n(13)]
    Spent,
    /// Its landing request goes on with another intent.
    #[n(14)]
    Replaced,
}

impl ActionOutcome {
    /// The word for each outcome, in the order of the variants.
    pub(crate) const WORDS: [&str; 15] = [
        "open",
        "done",
        "declined",
        "withdrawn",
        "expired",
        "voided",
        "stopped",
        "failed",
        "outcome_unknown",
        "being_undone",
        "undone",
        "not_undone",
        "refused",
        "spent",
        "replaced",
    ];

    pub(crate) fn word(self) -> &'static str {
        ActionOutcome::WORDS[self as usize]
    }

    /// The outcome of the intents that end with their landing request.
    fn of_request(cause: RequestEnd) -> ActionOutcome {
        match cause {
            RequestEnd::Landed | RequestEnd::NotMoved => ActionOutcome::Spent,
            RequestEnd::Withdrawn | RequestEnd::Removed => ActionOutcome::Withdrawn,
            RequestEnd::SentBack => ActionOutcome::Declined,
            RequestEnd::Stopped => ActionOutcome::Stopped,
            RequestEnd::Expired => ActionOutcome::Expired,
            RequestEnd::Revoked | RequestEnd::Conflict | RequestEnd::Empty => ActionOutcome::Voided,
            RequestEnd::CheckFailed | RequestEnd::Refused => ActionOutcome::Refused,
        }
    }
}

/// An intent, and what became of it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ActionRow {
    #[n(0)]
    pub(crate) intent: IntentDigest,
    #[n(1)]
    pub(crate) frozen_at: u64,
    #[n(2)]
    pub(crate) class: ActionClass,
    #[n(3)]
    pub(crate) proposer: SubjectId,
    /// The repository, or another realm.
    #[n(4)]
    pub(crate) realm: String,
    /// The ref of a landing, or else the change in a few words.
    #[n(5)]
    pub(crate) what: String,
    /// The commit of a landing.
    #[n(6)]
    pub(crate) commit: Option<Bytes>,
    #[n(7)]
    pub(crate) outcome: ActionOutcome,
    /// The last reason that a party gave.
    #[n(8)]
    pub(crate) reason: String,
    /// The position of the leaf whose receipt the pages offer: the COMMIT, or else the leaf that ended the intent, or
    /// else the intent's freeze.
    #[n(9)]
    pub(crate) receipt: u64,
    /// The stop that has ended or undone the action.
    #[n(10)]
    pub(crate) stop_number: Option<u64>,
    /// The persons who have declined, and why.
    #[n(11)]
    pub(crate) declines: Vec<(SubjectId, String)>,
    #[n(12)]
    pub(crate) mission: Option<MissionNumber>,
    /// The person who has marked it as wrong, and why.
    #[n(13)]
    pub(crate) error_report: Option<(SubjectId, String)>,
    /// The reviewers that have sealed a verdict, each with its verdict and summary once they are revealed.
    #[n(14)]
    pub(crate) verdicts: BTreeMap<SubjectId, Option<(ReviewVerdict, String)>>,
    /// Whether it only collects the approvals of a change.
    #[n(15)]
    pub(crate) is_review: bool,
    /// The review whose approvals decide this landing.
    #[n(16)]
    pub(crate) approved_in: Option<IntentDigest>,
    /// The landing that has spent this review.
    #[n(17)]
    pub(crate) spent_by: Option<IntentDigest>,
    #[n(18)]
    pub(crate) run_verdict: Option<Box<RunVerdict>>,
    /// The landing request of a review, and when the review expires.
    #[n(19)]
    pub(crate) request_and_expiry: Option<(Digest, u64)>,
    /// An earlier landing whose rollback has failed. If this action lands, it closes that rollback order.
    #[n(20)]
    pub(crate) closes: Option<IntentDigest>,
}

/// The verdict of a mission's reviewer on the commit of a run. Unlike `ActionRow::verdicts`, it is never sealed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct RunVerdict {
    #[n(0)]
    pub(crate) reviewer: SubjectId,
    #[n(1)]
    pub(crate) commit: Bytes,
    #[n(2)]
    pub(crate) answer: ReviewAnswer,
}

impl ActionRow {
    pub(crate) fn new(digest: IntentDigest, frozen_at: u64, intent: &Intent, position: u64) -> ActionRow {
        let land = intent.payload.land();
        let what = summary::what(&intent.payload);
        let (_, cause) = split_cause(&what);
        ActionRow {
            intent: digest,
            frozen_at,
            class: intent.action,
            proposer: intent.proposer_subject_id.clone(),
            realm: intent.payload.resource().realm().to_owned(),
            what: shortened(land.map_or(&headline(&intent.payload), |it| it.resource.reference.as_str())),
            commit: land.map(|it| it.new.clone()),
            outcome: ActionOutcome::Open,
            reason: shortened(cause.unwrap_or_default()),
            receipt: position,
            stop_number: None,
            declines: Vec::new(),
            error_report: None,
            verdicts: BTreeMap::new(),
            mission: intent.mission_id.as_ref().and_then(|it| it.number()),
            is_review: intent.is_review(),
            approved_in: intent.approved_review().map(|it| it.intent_digest),
            spent_by: None,
            request_and_expiry: intent
                .request
                .as_ref()
                .filter(|_| intent.is_review())
                .map(|it| (it.request_id, intent.expires_at)),
            closes: intent.declined.as_ref().and_then(|it| it.closed_rollback()),
            run_verdict: None,
        }
    }

    /// Whether its commit may be on the branch.
    pub(crate) fn may_have_landed(&self) -> bool {
        self.commit.is_some()
            && matches!(
                self.outcome,
                ActionOutcome::Done | ActionOutcome::Unknown | ActionOutcome::BeingUndone | ActionOutcome::NotUndone
            )
    }
}

/// What an action asks for, as a heading. The heading contains no free text.
pub(crate) fn headline(payload: &ActionPayload) -> String {
    let what = summary::what(payload);
    match payload {
        ActionPayload::ConstitutionAmend(_) => "Amend the constitution".to_owned(),
        ActionPayload::ModeActivate(_) => format!("Change the mode to {what}"),
        ActionPayload::ResetFrozen(it) => format!("Reset stop {}", list(&it.grounds)),
        ActionPayload::Call(it) => format!("Run {}", it.call.action),
        ActionPayload::GrantChange(_) => format!("Grant: {what}"),
        ActionPayload::SubjectChange(_) => format!("Subject: {what}"),
        ActionPayload::KeyChange(_) => format!("Passkey: {what}"),
        ActionPayload::EvidenceChange(Some(_)) => "Set the evidence rule".to_owned(),
        ActionPayload::ReleasePromote(it) => format!("Promote to {}", it.resource.path),
        _ => what,
    }
}

fn shortened(text: &str) -> String {
    shorten(text.to_owned(), TEXT_CHARS_MAX)
}

/// A stop, with the details from the leaf that began it. `latch` and `red` are `None` unless that leaf latched a RED.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct StopRow {
    #[n(0)]
    pub(crate) record: StopInForce,
    #[n(1)]
    pub(crate) latch: Option<u64>,
    #[n(2)]
    pub(crate) red: Option<RedVerdict>,
    #[n(3)]
    pub(crate) reason: String,
    #[n(4)]
    pub(crate) at: Option<u64>,
    #[n(5)]
    pub(crate) verbs: Vec<NegativeVerb>,
    #[n(6)]
    pub(crate) position: Option<u64>,
    /// The intent that has reset it, and when.
    #[n(7)]
    pub(crate) reset: Option<(IntentDigest, u64)>,
}

impl StopRow {
    /// A stop of which only the number, scopes and cause are known, and not the leaf with the details.
    pub(crate) fn without_details(record: &StopInForce) -> StopRow {
        StopRow {
            record: record.clone(),
            latch: None,
            red: None,
            reason: String::new(),
            at: None,
            verbs: Vec::new(),
            position: None,
            reset: None,
        }
    }

    /// The stop that this event begins. `None` if the event stops nothing.
    pub(crate) fn of_leaf(position: u64, event: &Event) -> Option<StopRow> {
        let position = Some(position);
        match event {
            Event::RedLatched { receipt, stop: record, envelope, .. } => {
                let red = verdict_of(envelope);
                Some(StopRow {
                    latch: Some(receipt.latch_epoch.0),
                    reason: red.iter().map(|it| it.reason.as_str()).collect(),
                    red,
                    at: Some(receipt.latched_at),
                    verbs: receipt.mandate.verbs.clone(),
                    position,
                    ..StopRow::without_details(record)
                })
            }
            Event::RootActed { act, stop: Some(record), .. } => {
                Some(StopRow { reason: act.reason.to_string(), position, ..StopRow::without_details(record) })
            }
            _ => None,
        }
    }
}

/// A mission, live or ended.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct MissionRow {
    #[n(0)]
    pub(crate) goal: String,
    #[n(1)]
    pub(crate) agent: SubjectId,
    /// The state time of each event.
    #[n(2)]
    pub(crate) times: Vec<u64>,
    #[n(3)]
    pub(crate) end: Option<MissionDisposition>,
    #[n(4)]
    pub(crate) is_release: bool,
    /// The latest verdict on a run of this mission.
    #[n(5)]
    pub(crate) run_verdict: Option<Box<RunVerdict>>,
}

/// Which actions to list. A filter that is `None` matches every action.
#[derive(Debug, Default)]
pub(crate) struct ActionFilter {
    pub(crate) realm: Option<String>,
    pub(crate) proposer: Option<String>,
    pub(crate) outcome: Option<String>,
    pub(crate) from: Option<u64>,
    pub(crate) until: Option<u64>,
}

impl ActionFilter {
    pub(crate) fn matches(&self, action: &ActionRow) -> bool {
        let allows = |wanted: &Option<String>, found: &str| wanted.as_ref().is_none_or(|it| it == found);
        allows(&self.realm, &action.realm)
            && allows(&self.proposer, action.proposer.as_str())
            && allows(&self.outcome, action.outcome.word())
            && (self.from.unwrap_or(0)..=self.until.unwrap_or(u64::MAX)).contains(&action.frozen_at)
    }
}

/// The rows of all leaves so far, oldest first.
#[derive(Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct HistoryIndex {
    #[n(0)]
    pub(crate) actions: Vec<ActionRow>,
    #[n(1)]
    pub(crate) stops: Vec<StopRow>,
    #[n(2)]
    pub(crate) missions: BTreeMap<u64, MissionRow>,
    #[n(3)]
    pub(crate) realms: BTreeSet<String>,
    #[n(4)]
    pub(crate) proposers: BTreeSet<String>,
    /// The index in `actions` of each intent.
    #[n(5)]
    action_indexes: BTreeMap<IntentDigest, usize>,
    /// The intents of the transactions that have no final outcome, rollbacks included.
    #[n(6)]
    transactions: BTreeMap<TransactionId, IntentDigest>,
    /// When each open intent expires. No leaf records an expiry, so each tick is compared with these times. An intent
    /// loses its entry when an executor claims its effect, because it cannot expire after that.
    #[n(7)]
    deadlines: BTreeMap<IntentDigest, u64>,
    #[n(8)]
    state_time: u64,
    /// The number of the stop that acted last. Actions that later leaves end as stopped are attributed to this stop.
    #[n(9)]
    acting_stop: Option<u64>,
    /// The change of the organism that was activated last. A reset in the following leaves is attributed to this
    /// intent.
    #[n(10)]
    acting_intent: Option<IntentDigest>,
}

impl HistoryIndex {
    pub(crate) fn action(&self, intent: &IntentDigest) -> Option<&ActionRow> {
        self.actions.get(*self.action_indexes.get(intent)?)
    }

    fn stop_number_of(&self, latch: LatchNumber) -> Option<u64> {
        Some(self.stops.iter().rfind(|it| it.latch == Some(latch.0))?.record.number.0)
    }

    /// Updates the rows with the next leaf of the journal.
    pub(crate) fn apply(&mut self, position: u64, event: &Event) {
        match event {
            Event::Ticked { state_time, .. } => {
                self.state_time = *state_time;
                // An act of the root carries no time, so its stop gets the time of the next tick. The previous tick
                // would be wrong after a recovery, because that tick is as old as the backup.
                for stop in &mut self.stops {
                    stop.at.get_or_insert(*state_time);
                }
                self.end_overdue(*state_time, ActionOutcome::Expired);
            }
            Event::EpochPublished { .. } => {
                let outcome = if self.acting_stop.is_some() { ActionOutcome::Stopped } else { ActionOutcome::Voided };
                self.end_overdue(u64::MAX, outcome);
            }
            Event::Frozen { digest, frozen_at: at, intent, .. } => {
                let action = ActionRow {
                    run_verdict: self.run_verdict(intent),
                    ..ActionRow::new(*digest, *at, intent, position)
                };
                self.realms.insert(action.realm.clone());
                self.proposers.insert(action.proposer.to_string());
                self.action_indexes.insert(*digest, self.actions.len());
                self.deadlines.insert(*digest, intent.expires_at);
                self.actions.push(action);
            }
            Event::RedLatched { .. } | Event::RootActed { .. } => {
                if let Some(stop) = StopRow::of_leaf(position, event) {
                    self.acting_stop = Some(stop.record.number.0);
                    // An act of the root begins a new epoch without an `EpochPublished` leaf, so end all open intents.
                    if stop.latch.is_none() {
                        self.end_overdue(u64::MAX, ActionOutcome::Stopped);
                    }
                    self.stops.push(stop);
                }
            }
            Event::LatchCommitting { latch, .. } => self.acting_stop = self.stop_number_of(*latch),
            Event::StopsReset { stops: numbers } => {
                for stop in self.stops.iter_mut().filter(|stop| numbers.contains(&stop.record.number)) {
                    stop.reset = self.acting_intent.map(|it| (it, self.state_time));
                }
            }
            Event::Queue { record: event, .. } => self.apply_to_request(position, event),
            Event::Mission { record: event } => self.apply_to_mission(event),
            Event::Evidence { act, origination: origin } => _ = self.apply_evidence(act, origin.subject_id.clone()),
            _ => {
                self.apply_to_decision(position, event);
                self.apply_to_effect(event);
            }
        }
    }

    /// The mission's latest run verdict, if it is about this landing's commit: the commit of the landing request, or
    /// the proposed commit if the landing has no request.
    fn run_verdict(&self, intent: &Intent) -> Option<Box<RunVerdict>> {
        let mission = self.missions.get(&intent.mission_id.as_ref()?.number()?.0)?;
        let commit = intent.request.as_ref().map_or(&intent.payload.land()?.new, |it| &it.head);
        mission.run_verdict.clone().filter(|it| it.commit == *commit)
    }

    fn apply_to_request(&mut self, position: u64, event: &QueueEvent) {
        self.reopen_review(event);
        let outcome = event.end().map_or(ActionOutcome::Replaced, |end| ActionOutcome::of_request(end.cause));
        let reason = event.end().map(describe_end).unwrap_or_default().replace("\n  ", "; ");
        for intent in &event.ended_intents {
            let was_committed = self.transactions.extract_if(.., |_, it| it == intent).count() > 0;
            if self.action(intent).is_some_and(|it| it.outcome == ActionOutcome::Open)
                && let Some(action) = self.end(*intent, outcome, &reason)
                && !was_committed
            {
                action.receipt = position;
            }
        }
    }

    /// Marks an ended review as open again. From feature level 11 on, a review stays valid after a harmless change of
    /// the organism (`ReviewKept`), and after the request has dropped the landing that spent the review (`Dropped`).
    fn reopen_review(&mut self, event: &QueueEvent) {
        if !matches!(event.change, QueueChange::ReviewKept(_) | QueueChange::Dropped(_)) {
            return;
        }
        let review = self
            .actions
            .iter_mut()
            .rfind(|action| action.request_and_expiry.is_some_and(|(id, _)| id == event.request_id));
        let Some(review) = review else { return };
        let Some((_, expires_at)) = review.request_and_expiry else { return };
        let stays_valid = match event.change {
            QueueChange::Dropped(landing) => review.spent_by == Some(landing),
            _ => review.outcome == ActionOutcome::Voided,
        };
        if stays_valid && !event.ended_intents.contains(&review.intent) {
            review.outcome = ActionOutcome::Open;
            review.spent_by = None;
            self.deadlines.insert(review.intent, expires_at);
        }
    }

    /// Marks the review of a committed landing as spent. No leaf records that: the landing's COMMIT implies it.
    fn spend_review(&mut self, position: u64, intent: IntentDigest) {
        if let Some(approved_in) = self.action(&intent).and_then(|it| it.approved_in)
            && let Some(review) = self.end(approved_in, ActionOutcome::Spent, "")
        {
            review.spent_by = Some(intent);
            review.receipt = position;
        }
    }

    fn action_mut(&mut self, intent: &IntentDigest) -> Option<&mut ActionRow> {
        self.actions.get_mut(*self.action_indexes.get(intent)?)
    }

    /// Records a person's error report, or a reviewer's verdict. `None` if the act is about no known intent.
    fn apply_evidence(&mut self, act: &EvidenceAct, by: SubjectId) -> Option<()> {
        match act {
            EvidenceAct::MarkWrong { intent, reason, .. } => {
                self.action_mut(intent)?.error_report = Some((by, reason.to_string()))
            }
            EvidenceAct::Seal { intent, .. } => _ = self.action_mut(intent)?.verdicts.insert(by, None),
            EvidenceAct::Reveal { intent, review, .. } => {
                let shown = (review.verdict, shortened(review.summary.as_str()));
                self.action_mut(intent)?.verdicts.insert(by, Some(shown));
            }
            _ => return None,
        }
        Some(())
    }

    /// Records a step in deciding an intent. `None` if the event is no such step, or if the intent is unknown.
    fn apply_to_decision(&mut self, position: u64, event: &Event) -> Option<()> {
        let action = match event {
            Event::Authorized { authorization } => {
                let deadline = self.deadlines.get_mut(&authorization.decision.binding.intent_digest)?;
                *deadline = authorization.capability.expires_at.min(*deadline);
                return Some(());
            }
            Event::DeclineRecorded { intent_digest: intent, person, decline } => {
                let action = self.actions.get_mut(*self.action_indexes.get(intent)?)?;
                action.declines.push((person.clone(), decline.reason.to_string()));
                return Some(());
            }
            Event::Committed { marker } => {
                let intent = marker.intent_digest;
                self.spend_review(position, intent);
                let action = self.actions.get_mut(*self.action_indexes.get(&intent)?)?;
                self.transactions.insert(marker.transaction_id, intent);
                self.deadlines.insert(intent, marker.effect_deadline);
                action
            }
            Event::Withdrawn { intent_digest: intent, origination: origin } => {
                let reason = Withdrawal::from_canonical(&origin.payload.0).ok()?.reason;
                // No leaf records a refusal. But redlatch's tools withdraw a refused intent, with the refusal's code as
                // the reason.
                let code = reason.as_str().trim_start_matches("refused: ").trim_start_matches("unavailable: ");
                let code = code.split([':', ' ']).next()?;
                let outcome = match code.parse() {
                    Ok(Refusal::RedLatched | Refusal::Frozen) if self.acting_stop.is_some() => ActionOutcome::Stopped,
                    Ok(_) => ActionOutcome::Refused,
                    Err(_) => ActionOutcome::Withdrawn,
                };
                self.end_if_open(*intent, outcome, reason.as_str())?
            }
            Event::Declined { intent_digest: intent, reason, .. } => {
                self.end(*intent, ActionOutcome::Declined, reason.as_str())?
            }
            Event::Voided { intent_digest: intent, .. } => self.end_if_open(*intent, ActionOutcome::Voided, "")?,
            Event::Aborted { intent_digest: intent, reason, .. } => {
                let outcome = match reason {
                    AbortReason::Withdrawn => ActionOutcome::Withdrawn,
                    AbortReason::Expired => ActionOutcome::Expired,
                    AbortReason::RedLatched | AbortReason::Frozen => ActionOutcome::Stopped,
                    AbortReason::EpochFenced | AbortReason::StaleHead | AbortReason::GrantEnded => {
                        ActionOutcome::Voided
                    }
                };
                self.end_if_open(*intent, outcome, "")?
            }
            _ => return None,
        };
        action.receipt = position;
        Some(())
    }

    /// Records what happens after COMMIT. `None` if the event is about something else, or about an unknown transaction.
    fn apply_to_effect(&mut self, event: &Event) -> Option<()> {
        match event {
            Event::Activated { transaction_id: id, .. } => {
                self.acting_stop = None;
                self.acting_intent = self.transactions.remove(id);
                self.end(self.acting_intent?, ActionOutcome::Done, "")?;
            }
            Event::EffectClaimed { transaction_id: id, .. } => {
                self.deadlines.remove(self.transactions.get(id)?);
            }
            Event::EffectWithheld { transaction_id: id, .. } => {
                let intent = self.transactions.remove(id)?;
                self.end_if_open(intent, ActionOutcome::Stopped, "")?;
            }
            Event::RollbackOrdered { order } => {
                // From now on only the rollback's outcome counts, even if the effect's outcome arrives later.
                self.transactions.remove(&order.compensates);
                self.transactions.insert(order.transaction_id, order.intent_digest);
                self.end(order.intent_digest, ActionOutcome::BeingUndone, "")?.stop_number =
                    self.stop_number_of(order.latch_epoch);
            }
            Event::EffectReported { transaction_id: id, outcome: kind, envelope, .. } => {
                let detail = EffectOutcome::from_canonical(&envelope.body.0).ok()?.detail;
                self.record_effect_outcome(id, *kind, detail.as_str())?;
            }
            Event::EffectResolved { transaction_id: id, outcome: kind, .. } => {
                self.record_effect_outcome(id, *kind, "")?
            }
            _ => return None,
        }
        Some(())
    }

    /// Records the outcome of an effect or of its rollback. `None` if the transaction is not known.
    fn record_effect_outcome(&mut self, id: &TransactionId, kind: OutcomeKind, detail: &str) -> Option<()> {
        let intent = *self.transactions.get(id)?;
        let is_rollback =
            matches!(self.action(&intent)?.outcome, ActionOutcome::BeingUndone | ActionOutcome::NotUndone);
        let outcome = match (is_rollback, kind) {
            (false, OutcomeKind::Done) => ActionOutcome::Done,
            (false, OutcomeKind::Failed) => ActionOutcome::Failed,
            (false, OutcomeKind::OutcomeUnknown) => ActionOutcome::Unknown,
            (true, OutcomeKind::Done) => ActionOutcome::Undone,
            (true, _) => ActionOutcome::NotUndone,
        };
        if kind == OutcomeKind::Done {
            self.transactions.remove(id);
        }
        self.end(intent, outcome, if kind == OutcomeKind::Done { "" } else { detail }).map(drop)
    }

    /// Ends an intent that has not taken effect. Keeps an earlier outcome, because later leaves only clean up.
    fn end_if_open(&mut self, intent: IntentDigest, outcome: ActionOutcome, reason: &str) -> Option<&mut ActionRow> {
        let earlier = self.action(&intent)?.outcome;
        self.end(intent, if earlier == ActionOutcome::Open { outcome } else { earlier }, reason)
    }

    fn end(&mut self, intent: IntentDigest, outcome: ActionOutcome, reason: &str) -> Option<&mut ActionRow> {
        self.deadlines.remove(&intent);
        let action = self.actions.get_mut(*self.action_indexes.get(&intent)?)?;
        action.outcome = outcome;
        if outcome == ActionOutcome::Stopped {
            action.stop_number = action.stop_number.or(self.acting_stop);
        }
        if !reason.is_empty() {
            action.reason = shortened(reason);
        }
        Some(action)
    }

    /// Ends the open intents whose deadline is at or before `until`. `u64::MAX` ends every intent that has a deadline.
    fn end_overdue(&mut self, until: u64, outcome: ActionOutcome) {
        for (intent, _) in Vec::from_iter(self.deadlines.extract_if(.., |_, it| *it <= until)) {
            self.end(intent, outcome, "");
        }
    }

    fn apply_to_mission(&mut self, event: &MissionEventRecord) {
        if let (MissionChange::Drafted(_), Some(MissionAct::New(brief))) = (&event.change, act(event)) {
            let row = MissionRow {
                is_release: brief.manifest().is_some(),
                goal: shortened(brief.goal.as_str()),
                agent: brief.agent,
                times: Vec::new(),
                end: None,
                run_verdict: None,
            };
            self.missions.insert(event.mission.0, row);
        }
        let Some(row) = self.missions.get_mut(&event.mission.0) else {
            return;
        };
        row.times.push(self.state_time);
        if let (MissionBasis::Command(by), Some(MissionAct::Run { act, .. })) = (&event.basis, act(event))
            && let RunAct::Review { commit, answer, .. } = *act
        {
            row.run_verdict = Some(Box::new(RunVerdict { reviewer: by.subject_id.clone(), commit, answer }));
        }
        let mut ended = &[][..];
        match &event.change {
            MissionChange::Assigned(agent) => row.agent = agent.clone(),
            MissionChange::Closing { ended_intents: intents, .. } => ended = intents,
            MissionChange::Closed(packet) => {
                row.end = Some(packet.disposition);
                ended = &packet.ended_intents[..];
            }
            _ => {}
        }
        for intent in ended {
            if self.deadlines.contains_key(intent) {
                self.end(*intent, ActionOutcome::Voided, "");
            }
        }
    }
}
