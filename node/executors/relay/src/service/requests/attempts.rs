//! What the journal says about the attempts to land each pull request. The relay passes each leaf to
//! [`AttemptTracker::apply`], and shows the current attempt in its comment and status.

use std::collections::BTreeMap;

use redlatch_base::world::Monotonic;
use redlatch_client::answer::IntentReport;
use redlatch_client::queue::QueuedRequest;
use redlatch_client::{Client, Failure};
use redlatch_terminal::output::note;
use redlatch_types::event::Event;
use redlatch_types::records::{
    EffectOutcome, EndedRequest, ForgeRequester, LandPayload, LandingMethod, OutcomeKind, PullRequestLink, QueueChange,
    QueueEvent, RequestedLanding,
};
use redlatch_types::{Canonical, Digest, IntentDigest, Name, TransactionId};

/// Most pull requests that are followed.
const FOLLOWED_MAX: usize = 256;
/// Most attempts without a COMMIT that are remembered for one pull request.
const ATTEMPTS_MAX: usize = 16;

/// The landing request behind an attempt.
pub(super) struct AttemptRequest {
    pub(super) id: Digest,
    pub(super) method: LandingMethod,
    pub(super) asker: Option<ForgeRequester>,
}

impl From<RequestedLanding> for AttemptRequest {
    fn from(request: RequestedLanding) -> AttemptRequest {
        AttemptRequest { id: request.request_id, method: request.method, asker: request.asker }
    }
}

/// One landing request in the queue, or one landing that an agent drives itself outside the queue.
pub(super) struct PullAttempt {
    pub(super) land: LandPayload,
    /// The pull request's number, and the head that is to land.
    pub(super) pull: PullRequestLink,
    /// `None` for a landing outside the queue.
    pub(super) queued: Option<AttemptRequest>,
    pub(super) end: Option<EndedRequest>,
    /// Why the relay has given it up after its COMMIT.
    pub(super) reason: Option<String>,
    intent: Option<IntentDigest>,
    /// Its transaction, from the COMMIT on.
    transaction: Option<TransactionId>,
    /// Whether the relay can no longer claim it.
    is_void: bool,
    is_done: bool,
}

impl PullAttempt {
    fn new(land: LandPayload, pull: PullRequestLink, queued: Option<AttemptRequest>) -> PullAttempt {
        PullAttempt {
            land,
            pull,
            queued,
            end: None,
            reason: None,
            intent: None,
            transaction: None,
            is_void: false,
            is_done: false,
        }
    }

    /// Whether it is committed, and neither given up nor void.
    fn is_landing(&self) -> bool {
        self.transaction.is_some() && self.reason.is_none() && !self.is_void
    }

    pub(super) fn is_of(&self, request: Digest) -> bool {
        self.queued.as_ref().is_some_and(|it| it.id == request)
    }
}

/// The attempts for one pull request.
pub(super) struct PullAttempts {
    /// The committed attempts, and the attempts for the pull request's latest head. The newest is last. Never empty.
    attempts: Vec<PullAttempt>,
    /// When a leaf has last changed one of the attempts.
    pub(super) changed_at: Monotonic,
    /// Whether comment and status are final, so that they need no update until another leaf changes an attempt.
    pub(super) is_final: bool,
}

pub(super) struct CurrentAttempt<'a> {
    pub(super) attempt: &'a PullAttempt,
    /// The journal's report on the attempt's intent, if it has one.
    pub(super) report: Option<IntentReport>,
}

impl PullAttempts {
    /// The attempt to show.
    pub(super) async fn current(&mut self, client: &Client) -> Result<CurrentAttempt<'_>, Failure> {
        loop {
            // Prefer a committed attempt to the newest one. An agent that retries after a timeout is refused, although
            // its first attempt lands. If the committed attempt turns out to be void, the loop chooses again.
            let landing = self.attempts.iter().rposition(PullAttempt::is_landing);
            let index = landing.unwrap_or(self.attempts.len() - 1);
            let Some(intent) = self.attempts[index].intent else {
                return Ok(CurrentAttempt { attempt: &self.attempts[index], report: None });
            };
            let report = client.intent(intent).await?;
            let is_void = ["withheld", "voided", "lapsed", "withdrawn", "undone"].contains(&report.state.as_str());
            self.attempts[index].is_void = is_void;
            if landing.is_none() || !is_void {
                return Ok(CurrentAttempt { attempt: &self.attempts[index], report: Some(report) });
            }
        }
    }
}

/// The attempts in one repository, by the number of their pull request.
#[derive(Default)]
pub(super) struct AttemptTracker(BTreeMap<u64, PullAttempts>);

impl AttemptTracker {
    pub(super) fn followed(&mut self, number: u64) -> Option<&mut PullAttempts> {
        self.0.get_mut(&number)
    }

    pub(super) fn unfinished(&self) -> Vec<u64> {
        self.0.iter().filter(|(_, it)| !it.is_final).map(|(number, _)| *number).collect()
    }

    /// Follows an open request, even if its leaves are older than those that the relay has read.
    pub(super) fn adopt(&mut self, entry: &QueuedRequest) {
        let is_followed = |number| self.0.get(&number).is_some_and(|it| !it.is_final);
        if let Some(pull) = entry.pull_request().filter(|it| !is_followed(it.number)) {
            let land = entry.landing().unwrap_or_else(|| entry.request.land.clone());
            self.add(PullAttempt {
                intent: entry.intents().next(),
                ..PullAttempt::new(land, pull, Some(entry.requested().into()))
            });
        }
    }

    /// Applies a leaf. The result is an `Option` only so that `?` can skip a leaf that adds no attempt.
    pub(super) fn apply(&mut self, event: Event, repository: &Name) -> Option<()> {
        let new = match event {
            Event::CheckRequested { job, .. } => {
                PullAttempt::new(job.request.land, job.request.pull_request?, job.requested.map(AttemptRequest::from))
            }
            Event::Frozen { digest, intent, .. } => {
                let land = intent.payload.land()?.clone();
                let queued = intent.request.map(|it| AttemptRequest::from(*it));
                PullAttempt { intent: Some(digest), ..PullAttempt::new(land, intent.pull_request?, queued) }
            }
            Event::Queue { record: event, .. } => self.apply_queue_event(*event)?,
            other => return self.apply_step(other),
        };
        if new.land.resource.repository != *repository {
            return None;
        }
        self.add(new);
        Some(())
    }

    /// Applies an event of the queue. Returns an attempt only for a new request.
    fn apply_queue_event(&mut self, QueueEvent { request_id: id, change, .. }: QueueEvent) -> Option<PullAttempt> {
        match change {
            QueueChange::Requested(requested) => {
                let queued = AttemptRequest { id, method: requested.method, asker: requested.asker };
                return Some(PullAttempt::new(requested.land, requested.pull_request?, Some(queued)));
            }
            QueueChange::Dropped(_) | QueueChange::TooLarge { .. } => {
                let attempt = self.find_to_change(|it| it.is_of(id))?;
                attempt.intent = None;
                attempt.transaction = None;
            }
            QueueChange::Ended(end) => self.find_to_change(|it| it.is_of(id))?.end = Some(*end),
            QueueChange::Built { .. }
            | QueueChange::Repeated { .. }
            | QueueChange::OnForge(_)
            | QueueChange::Listed(_)
            | QueueChange::Stacked(_)
            | QueueChange::ReviewKept(_)
            | QueueChange::MovedToFront => {}
        }
        None
    }

    /// Applies a COMMIT, an outcome or a rollback order to its attempt. `None` if the event changes no attempt.
    fn apply_step(&mut self, event: Event) -> Option<()> {
        match event {
            Event::Committed { marker } => {
                self.find_to_change(|attempt| attempt.intent == Some(marker.intent_digest))?.transaction =
                    Some(marker.transaction_id);
            }
            Event::EffectReported { transaction_id: id, outcome: OutcomeKind::Failed, envelope: report, .. } => {
                let reason = EffectOutcome::from_canonical(&report.body.0).map(|it| it.detail.to_string());
                self.find_to_change(|it| it.transaction == Some(id))?.reason = reason.ok();
            }
            Event::EffectReported { transaction_id: id, outcome: OutcomeKind::Done, .. } => {
                self.find_to_change(|it| it.transaction == Some(id))?.is_done = true
            }
            // Only causes an update of comment and status.
            Event::RollbackOrdered { order } => {
                _ = self.find_to_change(|attempt| attempt.intent == Some(order.intent_digest))?
            }
            _ => return None,
        }
        Some(())
    }

    /// Adds the newest attempt of a pull request. Keeps the earlier attempts that are still landing, and those for the
    /// same head while there is room. Replaces an earlier attempt of the same landing request.
    fn add(&mut self, new: PullAttempt) {
        let number = new.pull.number;
        let mut attempts = self.0.remove(&number).map(|it| it.attempts).unwrap_or_default();
        let is_full = attempts.len() >= ATTEMPTS_MAX;
        attempts.retain(|earlier| {
            let is_in_flight = earlier.is_landing() && !earlier.is_done;
            let has_same_head = earlier.pull == new.pull;
            is_in_flight || (has_same_head && !is_full)
        });
        if let Some(queued) = &new.queued {
            attempts.retain(|earlier| !earlier.is_of(queued.id));
        }
        attempts.push(new);
        self.0.insert(number, PullAttempts { attempts, changed_at: Monotonic::now(), is_final: false });
        self.forget_oldest();
    }

    /// Keeps the number of pull requests within its limit. Prefers to forget one whose feedback is final.
    fn forget_oldest(&mut self) {
        if self.0.len() <= FOLLOWED_MAX {
            return;
        }
        let oldest = self.0.iter().min_by_key(|(_, pull)| (!pull.is_final, pull.changed_at)).map(|(number, _)| *number);
        if let Some(oldest) = oldest
            && self.0.remove(&oldest).is_some_and(|it| !it.is_final)
        {
            note(&format!(
                "redlatch: pull request {oldest} gets no more updates, because {FOLLOWED_MAX} newer ones are open"
            ));
        }
    }

    /// Finds the latest attempt that `is_wanted` selects, and marks its pull request for an update.
    fn find_to_change(&mut self, is_wanted: impl Fn(&PullAttempt) -> bool) -> Option<&mut PullAttempt> {
        let followed = self.0.values_mut().find(|it| it.attempts.iter().any(&is_wanted))?;
        followed.is_final = false;
        followed.changed_at = Monotonic::now();
        followed.attempts.iter_mut().rfind(|it| is_wanted(it))
    }
}
