//! Collects what the leaves of the journal say about landing requests, for the invariants of the landing queue. This
//! file calls none of the queue's own rules, so that a defect in those rules is detected.
//!
//! The git gate builds a request's commit on a base that may not have landed yet, and freezes an intent for it. An
//! intent that persons review is never decided itself: a later intent uses its approvals.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::event::{Event, Origination};
use redlatch_types::records::{
    ActionClass, ActionPayload, ActorKind, ChangeConfirmation, ChangedLines, EndedRequest, GitRef, GrantPayload,
    Intent, LandingRequest, OutcomeKind, QueueChange, RedScope, RequestEnd, SubjectPayload,
};
use redlatch_types::{AutonomyEpoch, Bytes, Digest, IntentDigest, PublicKey, SubjectId, TransactionId};

/// One request, from its first leaf on.
#[derive(Clone, Debug)]
pub struct Request {
    /// Its agent.
    pub agent: SubjectId,
    /// What the agent has signed.
    pub record: LandingRequest,
    /// Position of its first leaf.
    pub requested_at: u64,
    /// The subjects that have built it, or have frozen an intent for it.
    pub builders: BTreeSet<SubjectId>,
    /// The commit on top of which it was last built.
    pub base: Option<Bytes>,
    /// Whether `base` was the tip of the branch at some time between that build and the request's end.
    pub has_landed_base: bool,
    /// Position of the first RED in its scope while it was open.
    pub stopped_at: Option<u64>,
    /// Its end, with the position.
    pub end: Option<(u64, EndedRequest)>,
    /// The request on which it builds.
    pub parent: Option<Digest>,
    /// The lines that it changes, without those of its parent, as the gate has listed them.
    pub lines: Option<ChangedLines>,
    /// Its intents and reviews.
    pub intents: BTreeMap<IntentDigest, RequestIntent>,
}

/// An intent or a review of a request.
#[derive(Clone, Debug)]
pub struct RequestIntent {
    /// The frozen record.
    pub record: Intent,
    /// Whether its base was the tip at the freeze. For a review, the tip at the build counts too.
    pub has_landed_base: bool,
    /// The keys that confirm this intent in its decision. `None` while it is undecided.
    pub confirmers: Option<BTreeSet<PublicKey>>,
    /// Position of the gate's claim.
    pub claimed_at: Option<u64>,
    /// Position of the gate's report that the ref has not moved.
    pub failed_at: Option<u64>,
    /// Whether the gate has given up this intent, and the request continues without it.
    pub is_dropped: bool,
}

/// All requests.
#[derive(Clone, Debug, Default)]
pub struct Requests {
    /// The requests by id.
    pub by_id: BTreeMap<Digest, Request>,
    /// Number of leaves that have advanced a request.
    pub steps: u64,
    /// The tip of each branch, as the gate reported it after the last landing of a request.
    tips: BTreeMap<GitRef, Bytes>,
    /// The frozen changes of the organism that leave the approvals of a review valid.
    approval_keeping_changes: BTreeSet<IntentDigest>,
    /// The numbers of the epochs that such a change has begun.
    approval_keeping_epochs: BTreeSet<u64>,
}

/// Whether a change only admits an agent, or promotes or renews a grant.
fn keeps_approvals(change: &ActionPayload) -> bool {
    match change {
        ActionPayload::GrantChange(change) => matches!(**change, GrantPayload::Promote(_) | GrantPayload::Renew(_)),
        ActionPayload::SubjectChange(change) => match &**change {
            SubjectPayload::Enrol(subject) => subject.actor_kind == ActorKind::Agent,
            SubjectPayload::Admit(admit) => admit.subject.actor_kind == ActorKind::Agent && admit.human_keys.is_empty(),
            _ => false,
        },
        _ => false,
    }
}

impl Request {
    /// Why the request has ended. `None` while it is open.
    pub fn cause(&self) -> Option<RequestEnd> {
        self.end.as_ref().map(|(_, it)| it.cause)
    }

    /// Whether a stop of this scope covers the request.
    fn is_in(&self, scope: &RedScope) -> bool {
        match scope {
            RedScope::Everything => true,
            RedScope::Repository(it) => *it == self.record.land.resource.repository,
            RedScope::ActionClass(it) => *it == ActionClass::Land,
            RedScope::Subject(it) => *it == self.agent || *it == self.record.executor_subject_id,
            RedScope::Mission(it) => Some(it) == self.record.mission_id.as_ref(),
            RedScope::Intent(digest) => self.intents.get(digest).is_some_and(|it| !it.is_dropped),
        }
    }
}

impl Requests {
    /// Records the first leaf that was written at a position. `intents` has the intent of each transaction.
    pub(crate) fn take(&mut self, position: u64, event: &Event, intents: &BTreeMap<TransactionId, IntentDigest>) {
        match event {
            Event::Frozen { digest, intent: record, .. } if keeps_approvals(&record.payload) => {
                self.approval_keeping_changes.insert(*digest);
            }
            Event::Activated { transaction_id: id, receipt, .. }
                if intents.get(id).is_some_and(|intent| self.approval_keeping_changes.contains(intent)) =>
            {
                self.approval_keeping_epochs.insert(receipt.activated_autonomy_epoch.0);
            }
            _ => {}
        }
        self.steps += u64::from(self.follow(position, event, intents).is_some());
        for request in self.by_id.values_mut().filter(|it| it.end.is_none()) {
            let tip = self.tips.get(&request.record.land.resource).cloned().unwrap_or_default();
            request.has_landed_base |= request.base == Some(tip);
            if matches!(event, Event::RedLatched { stop, .. } if stop.scopes.iter().any(|it| request.is_in(it))) {
                request.stopped_at.get_or_insert(position);
            }
        }
    }

    /// Whether every change between the epoch of a review and the epoch of its use keeps approvals.
    pub(crate) fn approval_lasts(&self, reviewed: AutonomyEpoch, used: AutonomyEpoch) -> bool {
        (reviewed.0 + 1..=used.0).all(|epoch| self.approval_keeping_epochs.contains(&epoch))
    }

    /// Returns the first contradiction that `find` sees in a request.
    pub(crate) fn check(&self, find: impl Fn(&Request) -> Option<&'static str>) -> Result<(), String> {
        let found = self.by_id.iter().find_map(|(id, request)| Some(format!("request {id} {}", find(request)?)));
        found.map_or(Ok(()), Err)
    }

    /// Updates the request that the event belongs to. Returns `None` if the event advances no request.
    fn follow(&mut self, position: u64, event: &Event, intents: &BTreeMap<TransactionId, IntentDigest>) -> Option<()> {
        match event {
            Event::Queue { record, origination: origin } => {
                self.change(position, record.request_id, &record.change, origin.as_deref())?
            }
            Event::Frozen { digest, intent: record, origination: Some(origin), .. } => {
                let request = self.by_id.get_mut(&record.request.as_ref()?.request_id)?;
                let land = record.payload.land()?;
                let has_landed_base = land.old == self.tips.get(&land.resource).cloned().unwrap_or_default()
                    || record.is_review() && request.has_landed_base && request.base.as_ref() == Some(&land.old);
                let record = (**record).clone();
                let intent = RequestIntent {
                    record,
                    has_landed_base,
                    confirmers: None,
                    claimed_at: None,
                    failed_at: None,
                    is_dropped: false,
                };
                request.intents.insert(*digest, intent);
                request.builders.insert(origin.subject_id.clone());
            }
            Event::Authorized { authorization } => {
                let digest = authorization.decision.binding.intent_digest;
                let signed = authorization
                    .confirmations
                    .iter()
                    .filter_map(|envelope| envelope.open::<ChangeConfirmation>().ok());
                let keys =
                    signed.filter(|confirmation| confirmation.record().intent_digest == digest).map(|it| *it.key());
                self.intent(&digest)?.confirmers = Some(keys.collect());
            }
            Event::EffectClaimed { transaction_id: id, .. } => {
                self.intent(intents.get(id)?)?.claimed_at = Some(position)
            }
            Event::EffectReported { transaction_id: id, outcome: OutcomeKind::Done, observed_head: tip, .. } => {
                let branch = self.intent(intents.get(id)?)?.record.payload.land()?.resource.clone();
                self.tips.insert(branch, tip.clone());
            }
            Event::EffectReported { transaction_id: id, outcome: OutcomeKind::Failed, .. }
            | Event::EffectResolved { transaction_id: id, outcome: OutcomeKind::Failed, .. } => {
                self.intent(intents.get(id)?)?.failed_at = Some(position);
            }
            // The next two events change nothing here, but count as progress of a request.
            Event::Committed { marker } if self.intent(&marker.intent_digest).is_some() => {}
            Event::CheckRequested { job, .. } if job.requested.is_some() => {}
            _ => return None,
        }
        Some(())
    }

    fn change(&mut self, position: u64, id: Digest, change: &QueueChange, origin: Option<&Origination>) -> Option<()> {
        match change {
            QueueChange::Requested(record) => {
                self.by_id.entry(id).or_insert(Request {
                    agent: record.agent(&origin?.subject_id).clone(),
                    record: (**record).clone(),
                    requested_at: position,
                    builders: BTreeSet::new(),
                    base: None,
                    has_landed_base: false,
                    stopped_at: None,
                    end: None,
                    parent: None,
                    lines: None,
                    intents: BTreeMap::new(),
                });
            }
            QueueChange::Built { build, .. } => {
                let request = self.by_id.get_mut(&id)?;
                (request.base, request.has_landed_base) = (Some(build.onto.clone()), false);
                request.builders.insert(origin?.subject_id.clone());
            }
            QueueChange::Dropped(intent) | QueueChange::TooLarge { intent, .. } => {
                self.intent(intent)?.is_dropped = true
            }
            QueueChange::Ended(end) => self.by_id.get_mut(&id)?.end = Some((position, (**end).clone())),
            QueueChange::Listed(own) => self.by_id.get_mut(&id)?.lines = own.lines().cloned(),
            QueueChange::Stacked(parent) => self.by_id.get_mut(&id)?.parent = Some(parent.request_id),
            QueueChange::Repeated { .. }
            | QueueChange::OnForge(_)
            | QueueChange::ReviewKept(_)
            | QueueChange::MovedToFront => {}
        }
        Some(())
    }

    fn intent(&mut self, digest: &IntentDigest) -> Option<&mut RequestIntent> {
        self.by_id.values_mut().find_map(|it| it.intents.get_mut(digest))
    }
}
