//! Collects what the leaves of the journal say about landing requests, for the invariants of the landing queue. This
//! file calls none of the queue's own rules, so that a defect in those rules is detected.
//!
//! The git gate builds a request's commit on top of a *base*, which may not have landed yet, and freezes an intent for
//! it. A *review* is an intent that persons answer, but that is never decided itself. A later intent uses its
//! approvals.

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
    pub carriers: BTreeSet<SubjectId>,
    /// The commit on top of which it was last built.
    pub base: Option<Bytes>,
    /// Whether `base` was the head of the branch at some time between that build and the request's end.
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
    /// Whether its base was the head at the freeze. For a review, the head at the build counts too.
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
    /// The head of each branch, as the gate reported it after the last landing of a request.
    heads: BTreeMap<GitRef, Bytes>,
    /// The frozen intents of *harmless* changes: changes of the organism that leave the approvals of a review valid.
    harmless_changes: BTreeSet<IntentDigest>,
    /// The numbers of the epochs that such a change has begun.
    harmless_epochs: BTreeSet<u64>,
}

/// Whether a change only admits an agent, or promotes or renews a grant.
fn is_harmless(change: &ActionPayload) -> bool {
    match change {
        ActionPayload::GrantChange(it) => matches!(**it, GrantPayload::Promote(_) | GrantPayload::Renew(_)),
        ActionPayload::SubjectChange(it) => match &**it {
            SubjectPayload::Enrol(subject) => subject.actor_kind == ActorKind::Agent,
            SubjectPayload::Admit(it) => it.subject.actor_kind == ActorKind::Agent && it.human_keys.is_empty(),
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
            RedScope::Intent(it) => self.intents.get(it).is_some_and(|it| !it.is_dropped),
        }
    }
}

impl Requests {
    /// Records the first leaf that was written at a position. `intents` has the intent of each transaction.
    pub(crate) fn take(&mut self, position: u64, event: &Event, intents: &BTreeMap<TransactionId, IntentDigest>) {
        match event {
            Event::Frozen { digest, intent: record, .. } if is_harmless(&record.payload) => {
                self.harmless_changes.insert(*digest);
            }
            Event::Activated { transaction_id: id, receipt, .. }
                if intents.get(id).is_some_and(|it| self.harmless_changes.contains(it)) =>
            {
                self.harmless_epochs.insert(receipt.activated_autonomy_epoch.0);
            }
            _ => {}
        }
        self.steps += u64::from(self.follow(position, event, intents).is_some());
        for request in self.by_id.values_mut().filter(|it| it.end.is_none()) {
            let head = self.heads.get(&request.record.land.resource).cloned().unwrap_or_default();
            request.has_landed_base |= request.base == Some(head);
            if matches!(event, Event::RedLatched { stop: ground, .. } if ground.scopes.iter().any(|it| request.is_in(it))) {
                request.stopped_at.get_or_insert(position);
            }
        }
    }

    /// Whether only harmless changes lie between the epoch of a review and the epoch of its use.
    pub(crate) fn approval_lasts(&self, reviewed: AutonomyEpoch, used: AutonomyEpoch) -> bool {
        (reviewed.0 + 1..=used.0).all(|it| self.harmless_epochs.contains(&it))
    }

    /// Returns the first contradiction that `find` sees in a request.
    pub(crate) fn check(&self, find: impl Fn(&Request) -> Option<&'static str>) -> Result<(), String> {
        let found = self.by_id.iter().find_map(|(id, it)| Some(format!("request {id} {}", find(it)?)));
        found.map_or(Ok(()), Err)
    }

    /// Updates the request that the event belongs to. Returns `None` if the event advances no request.
    fn follow(&mut self, position: u64, event: &Event, intents: &BTreeMap<TransactionId, IntentDigest>) -> Option<()> {
        match event {
            Event::Queue { record: it, origination: origin } => self.change(position, it.request_id, &it.change, origin.as_deref())?,
            Event::Frozen { digest, intent: record, origination: Some(origin), .. } => {
                let request = self.by_id.get_mut(&record.request.as_ref()?.request_id)?;
                let land = record.payload.land()?;
                let has_landed_base = land.old == self.heads.get(&land.resource).cloned().unwrap_or_default()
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
                request.carriers.insert(origin.subject_id.clone());
            }
            Event::Authorized { authorization: it } => {
                let digest = it.decision.binding.intent_digest;
                let signed = it.confirmations.iter().filter_map(|it| it.open::<ChangeConfirmation>().ok());
                let keys = signed.filter(|it| it.record().intent_digest == digest).map(|it| *it.key());
                self.intent(&digest)?.confirmers = Some(keys.collect());
            }
            Event::EffectClaimed { transaction_id: id, .. } => self.intent(intents.get(id)?)?.claimed_at = Some(position),
            Event::EffectReported { transaction_id: id, outcome: OutcomeKind::Done, observed_head: head, .. } => {
                let branch = self.intent(intents.get(id)?)?.record.payload.land()?.resource.clone();
                self.heads.insert(branch, head.clone());
            }
            Event::EffectReported { transaction_id: id, outcome: OutcomeKind::Failed, .. } | Event::EffectResolved { transaction_id: id, outcome: OutcomeKind::Failed, .. } => {
                self.intent(intents.get(id)?)?.failed_at = Some(position);
            }
            // The next two events change nothing here, but count as progress of a request.
            Event::Committed { marker: it } if self.intent(&it.intent_digest).is_some() => {}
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
                    carriers: BTreeSet::new(),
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
                request.carriers.insert(origin?.subject_id.clone());
            }
            QueueChange::Dropped(intent) | QueueChange::TooLarge { intent, .. } => self.intent(intent)?.is_dropped = true,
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
