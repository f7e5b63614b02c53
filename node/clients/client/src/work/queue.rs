//! The commands of `redlatch queue`: they list landing requests, end them, and move them to the front.
//!
//! An agent puts a request into the queue with [`crate::land`]. The git gate's service, the [`QueueDriver`], then takes the
//! request through its steps.

mod ended;
mod titles;

use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_journal::IndexKey;
use redlatch_link::nodes::CallError;
use redlatch_proto::v1;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::limits::REQUEST_REMARKS_MAX;
use redlatch_types::records::{EndedRequest, LandingRequest, QueueAct, QueueChange, RequestEnd, Text};
use redlatch_types::time::rfc3339;
use redlatch_types::{Canonical, Digest, IntentDigest, Refusal, SubjectId};

pub use crate::intent::request_end::describe_end;
pub use redlatch_journal::queue::{QueueStep, QueuedRequest};

use crate::answer::{Queue, QueueEntry};
use crate::checks::{candidate_of, running_time};
use crate::client::request::RequestIdentity;
use crate::client::{Client, SubjectSigner};
use crate::escape;
use crate::failure::{Failure, refused};

/// How long an act on a request is valid, in state time.
pub(crate) const ACT_TTL_MS: u64 = 60 * 1_000;
/// Pause between two polls, if the node cannot hold a call open until the queue changes.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a removal waits until the git gate has recorded the request's changed lines.
const CHANGED_LINES_WAIT: Duration = Duration::from_secs(10);
/// Digits of a request's id in a sentence.
const SHORT_ID_DIGITS: usize = 12;

/// The leader's view of the queue. Nothing proves it.
#[derive(Default)]
pub(crate) struct QueueListing {
    pub(crate) entries: Vec<(QueuedRequest, QueueStep)>,
    running_gates: Vec<String>,
    /// Identifies this state of the queue, so that the next call can wait for a change.
    pub(crate) version: Vec<u8>,
    errors: Vec<v1::StepError>,
}

impl QueueListing {
    pub(crate) fn is_service_running(&self, gate: &SubjectId) -> bool {
        self.running_gates.iter().any(|it| it == gate.as_str())
    }

    pub(crate) fn find(&self, id: Digest) -> Option<&(QueuedRequest, QueueStep)> {
        self.entries.iter().find(|(it, _)| it.id == id)
    }

    /// Why the gate's last try at the present step of a request has failed.
    pub(crate) fn error_of(&self, id: Digest) -> Option<&str> {
        self.errors.iter().find(|it| it.request_id == id.0).map(|it| it.text.as_str())
    }

    pub(crate) fn describe(&self, entry: &QueuedRequest, step: &QueueStep) -> QueueEntry {
        fn names(all: &[impl ToString]) -> Vec<String> {
            all.iter().map(ToString::to_string).collect()
        }
        let gate = &entry.request.executor_subject_id;
        let (state, waits_for, mut summary) = match step {
            QueueStep::Checks(checks) => {
                ("checks", names(checks), format!("waits for check {}", names(checks).join(", ")))
            }
            QueueStep::Persons { persons, .. } => {
                ("persons", names(persons), format!("waits for persons: {}", names(persons).join(", ")))
            }
            QueueStep::Behind(id) => {
                let agent = self.find(*id).map_or("another agent", |(it, _)| it.agent.as_str());
                ("behind", names(&[id]), format!("waits for request {} of {agent}", &id.to_string()[..SHORT_ID_DIGITS]))
            }
            QueueStep::Reserved => ("reserved", Vec::new(), "waits for a rollback or another landing".to_owned()),
            QueueStep::Forge(count @ 1..) => {
                ("forge", Vec::new(), format!("waits for approvals on the forge: it needs {count}"))
            }
            QueueStep::Decision(_) => ("decision", Vec::new(), "waits for its decision".to_owned()),
            QueueStep::Move(_) => ("gate", names(&[gate]), "waits for the git gate to move the ref".to_owned()),
            _ => ("gate", names(&[gate]), "waits for the git gate".to_owned()),
        };
        if !self.is_service_running(gate) {
            summary += &format!("; the service of {gate} does not run");
        } else if let Some(error) = self.error_of(entry.id) {
            summary += &format!("; last error: {}", escape::line(error));
        }
        QueueEntry {
            commit: entry.landing().map(|it| hex::encode(it.new.0)),
            intent: entry.intents().next().map(|it| it.to_string()),
            waits_for,
            ..entry_from_request(entry.id, &entry.agent, &entry.request, state, summary)
        }
    }
}

/// The parts of a queue entry that follow from the request itself, with the given state and summary.
fn entry_from_request(
    id: Digest,
    agent: &SubjectId,
    request: &LandingRequest,
    state: &str,
    summary: String,
) -> QueueEntry {
    QueueEntry {
        request: id.to_string(),
        agent: agent.to_string(),
        repository: request.land.resource.repository.to_string(),
        r#ref: request.land.resource.reference.to_string(),
        method: request.method.to_string(),
        head: hex::encode(&request.land.new.0),
        commit: None,
        intent: None,
        expires_at: rfc3339(request.expires_at),
        state: state.to_owned(),
        waits_for: Vec::new(),
        summary,
        next: None,
    }
}

pub(crate) struct RequestWithAgent {
    pub(crate) agent: SubjectId,
    pub(crate) request: LandingRequest,
}

fn unreadable() -> Failure {
    Failure::new(ExitCode::Error, "cannot read the queue").hint("install the same version of redlatch as on the nodes")
}

impl Client {
    /// The open landing requests of all repositories, each with what it waits for.
    ///
    /// # Errors
    /// [`Failure`] if no leader answers.
    pub async fn queue(&self) -> Result<Queue, Failure> {
        let listing = self.for_call().await?.whole_listing().await?;
        Ok(Queue {
            entries: listing.entries.iter().map(|(entry, step)| listing.describe(entry, step)).collect(),
            carriers: listing.running_gates,
        })
    }

    /// Like [`Client::queue`], with [the times of the running checks](Client::with_check_times).
    ///
    /// # Errors
    /// [`Failure`] if no leader answers.
    pub async fn timed_queue(&self) -> Result<Queue, Failure> {
        let Queue { entries, carriers } = self.queue().await?;
        let timed = entries.into_iter().map(|it| self.with_check_times(it));
        Ok(Queue { entries: futures::future::join_all(timed).await, carriers })
    }

    /// Adds to the summary of a request for how long its checks have run. Adds nothing if the leader does not answer.
    pub async fn with_check_times(&self, mut entry: QueueEntry) -> QueueEntry {
        for job in self.jobs_of(&entry).await.unwrap_or_default() {
            if let Some(ms) = job.running_ms {
                entry.summary += &format!("; {} has run for {}", escape::line(&job.name), running_time(ms));
            }
        }
        entry
    }

    /// The jobs of a request that waits for its checks.
    async fn jobs_of(&self, entry: &QueueEntry) -> Option<Vec<v1::CheckJob>> {
        let commit = entry.commit.as_ref().filter(|_| entry.state == "checks")?;
        let candidate = candidate_of(&entry.repository, commit)?;
        let client = self.for_call().await.ok()?;
        let listed = client.ask(async |left| client.nodes.checks(candidate, left).await).await.ok()?;
        Some(listed.jobs)
    }

    /// One landing request, whether it is open or has ended.
    ///
    /// # Errors
    /// [`Failure`] if no leader answers, or if the journal has no such request.
    pub async fn landing_request(&self, id: Digest) -> Result<QueueEntry, Failure> {
        let client = self.for_call().await?;
        let listing = client.whole_listing().await?;
        if let Some((entry, step)) = listing.find(id) {
            return Ok(listing.describe(entry, step));
        }
        let unknown =
            || Failure::usage(format!("the journal has no landing request {id}")).hint("redlatch queue lists them");
        let end = client.request_end(id).await?.ok_or_else(unknown)?;
        client.ended_request(id, &end).await
    }

    /// Takes a request out of the queue, as its agent, a person or an operator. From feature level 11 on, a removal by
    /// a subject other than the agent counts as a "no": if the same work is proposed again, persons must decide it.
    ///
    /// # Errors
    /// [`Failure`] if the request has ended or is committed, or if it belongs to another agent.
    pub async fn remove_request(&self, id: Digest, reason: &str) -> Result<QueueEntry, Failure> {
        let agent = self.landing_request(id).await?.agent;
        let (signer, _) = self.for_call().await?.signer().await?;
        let is_own = agent == signer.subject.subject_id.as_str();
        let remarks = [reason.to_owned()];
        if is_own {
            return self.end_request(id, RequestEnd::Withdrawn, &remarks).await;
        }
        self.for_call().await?.wait_for_changed_lines(id).await?;
        self.end_request(id, RequestEnd::Removed, &remarks).await
    }

    /// Waits for at most [`CHANGED_LINES_WAIT`] until the git gate has recorded the changed lines of a request.
    /// Without those lines, a removal sends unrelated landings to persons too.
    async fn wait_for_changed_lines(&self, id: Digest) -> Result<(), Failure> {
        let started = Monotonic::now();
        let mut listing = self.whole_listing().await?;
        while matches!(listing.find(id), Some((_, QueueStep::List(_)))) && started.elapsed() <= CHANGED_LINES_WAIT {
            self.restart_deadline();
            listing = self.listing_after(Some(listing.version), v1::QueueRequest::default()).await?;
        }
        Ok(())
    }

    /// Like [`Client::remove_request`], but the removal does not count as a "no", so the agent may ask again.
    ///
    /// # Errors
    /// [`Failure`] if the request has ended or is committed, or if it belongs to another agent.
    pub async fn withdraw_request(&self, id: Digest, reason: &str) -> Result<QueueEntry, Failure> {
        // In a held organism only the agent can withdraw, and no removal counts as a "no".
        if self.for_call().await?.in_force().await?.is_held() {
            return self.remove_request(id, reason).await;
        }
        self.end_request(id, RequestEnd::Withdrawn, &[reason.to_owned()]).await
    }

    /// Moves a request to the front of the queue. It still waits for its parent, and for a landing that has begun.
    ///
    /// # Errors
    /// [`Failure`] if the request has ended, or if the subject is no person or operator.
    pub async fn move_request_to_front(&self, id: Digest) -> Result<QueueEntry, Failure> {
        let client = self.for_call().await?;
        let (signer, in_force) = client.signer().await?;
        in_force.check_not_held()?;
        match client.act_on_queue(&signer, &QueueAct::Front { request_id: id }).await? {
            Ok(_) => self.landing_request(id).await,
            Err(refusal @ Refusal::UnknownIntent) => {
                Err(refused(refusal).hint("redlatch queue show says how it has ended"))
            }
            Err(refusal @ Refusal::Unauthorized) => Err(refused(refusal).hint("ask a person or an operator")),
            Err(other) => Err(refused(other)),
        }
    }

    /// Asks the agent of a request for changes. A comment on a line begins with `PATH:LINE: `. If the same work is
    /// proposed again, persons must decide it.
    ///
    /// # Errors
    /// [`Failure`] if the request has ended or is committed, or if the subject is no person or operator.
    pub async fn send_back(&self, id: Digest, comments: &[String]) -> Result<QueueEntry, Failure> {
        self.end_request(id, RequestEnd::SentBack, comments).await
    }

    async fn end_request(&self, id: Digest, cause: RequestEnd, remarks: &[String]) -> Result<QueueEntry, Failure> {
        let one_line = remarks.iter().map(|remark| Vec::from_iter(remark.split_whitespace()).join(" "));
        let remarks: Result<Vec<Text>, _> = one_line.filter(|it| !it.is_empty()).map(|it| Text::new(&it)).collect();
        let remarks = remarks.map_err(|error| Failure::usage(format!("a reason or comment is invalid: {error}")))?;
        if !(1..=REQUEST_REMARKS_MAX).contains(&remarks.len()) {
            return Err(Failure::usage(format!(
                "give 1 to {REQUEST_REMARKS_MAX} reasons and comments, not {}",
                remarks.len()
            )));
        }
        let client = self.for_call().await?;
        let (signer, _) = client.signer().await?;
        let refusal =
            match client.act_on_queue(&signer, &QueueAct::End { request_id: id, cause, refusal: None, remarks }).await?
            {
                Ok(_) => return self.landing_request(id).await,
                Err(refusal) => refusal,
            };
        let (what, hint) = match refusal {
            Refusal::UnknownIntent => ("the request is not open", "redlatch queue show says how it has ended"),
            Refusal::WrongState => ("the landing is committed", "only a stop prevents it now: redlatch red --help"),
            Refusal::TooEarly => {
                ("the request has no intent to review yet", "wait, or use redlatch queue remove --reason")
            }
            Refusal::Unauthorized => ("an agent can only withdraw its own request", "ask a person"),
            other => return Err(refused(other)),
        };
        Err(Failure::of_refusal(refusal, format!("refused: {}: {what}", refusal.code())).hint(hint))
    }

    /// The requests of all repositories, for a caller that is no gate's service.
    async fn whole_listing(&self) -> Result<QueueListing, Failure> {
        self.listing_after(None, v1::QueueRequest::default()).await
    }

    /// The requests of one repository, or of all repositories if the name is empty.
    pub(crate) async fn listing(&self, repository: &str) -> Result<QueueListing, Failure> {
        self.listing_after(None, v1::QueueRequest { repository: repository.to_owned(), ..Default::default() }).await
    }

    /// Like [`Client::listing`], and tells the leader that the calling gate's service is running.
    pub(crate) async fn listing_as_service(&self, repository: &str) -> Result<QueueListing, Failure> {
        let request = v1::QueueRequest { repository: repository.to_owned(), is_carrying: true, ..Default::default() };
        self.listing_after(None, request).await
    }

    /// Like [`Client::listing`], but if the queue still has the version `known_version`, the leader waits a moment for
    /// a change before it answers.
    pub(crate) async fn listing_after(
        &self,
        known_version: Option<Vec<u8>>,
        request: v1::QueueRequest,
    ) -> Result<QueueListing, Failure> {
        // An empty version comes from a node that cannot wait for a change, so wait here instead.
        if known_version.as_ref().is_some_and(Vec::is_empty) {
            world::sleep(POLL_INTERVAL).await;
        }
        let request = v1::QueueRequest { known_version: known_version.unwrap_or_default(), ..request };
        let v1::QueueResponse { entries, carriers, version, errors } =
            self.ask(async |time_left| self.nodes.queue(request, time_left).await).await?;
        let entries: Result<_, _> = entries.iter().map(|it| Canonical::from_canonical(it)).collect();
        Ok(QueueListing { entries: entries.map_err(|_| unreadable())?, running_gates: carriers, version, errors })
    }

    /// A request and its agent, without a proof.
    pub(crate) async fn signed_request(&self, id: Digest) -> Result<RequestWithAgent, Failure> {
        if let Ok(Event::Queue { record: event, origination: Some(by) }) =
            Event::from_canonical(&self.leaf(&IndexKey::Requested(id)).await?.1)
            && let QueueChange::Requested(request) = event.change
        {
            return Ok(RequestWithAgent { agent: request.agent(&by.subject_id).clone(), request: *request });
        }
        Err(unreadable())
    }

    /// Whether an open request has this intent, and is not about to drop it.
    pub(crate) async fn is_used_by_open_request(&self, intent: IntentDigest) -> bool {
        let listing = self.whole_listing().await.unwrap_or_default();
        listing
            .entries
            .iter()
            .any(|(entry, step)| entry.intents().any(|it| it == intent) && *step != QueueStep::Drop(intent))
    }

    /// The last intent of a request that has ended or is open. `None` if it has none, or if no node answers.
    pub(crate) async fn last_intent_of(&self, id: Digest) -> Option<IntentDigest> {
        if let Some(end) = self.request_end(id).await.ok()? {
            return end.intent;
        }
        match self.whole_listing().await.ok()?.find(id) {
            Some((entry, _)) => entry.intents().next(),
            // The request may have ended between the two calls.
            None => self.request_end(id).await.ok()??.intent,
        }
    }

    /// How a request has ended. `None` if the answering node has no such record, for example because the request is
    /// open.
    pub(crate) async fn request_end(&self, id: Digest) -> Result<Option<EndedRequest>, Failure> {
        let at = At::IndexKey(IndexKey::RequestEnded(id).to_bytes());
        match self.ask(async |time_left| self.nodes.leaf(at, time_left).await).await {
            Err(CallError::Absent(_)) => Ok(None),
            found => match Event::from_canonical(&found?.1) {
                Ok(Event::Queue { record: event, .. }) => Ok(event.end().cloned()),
                _ => Err(unreadable()),
            },
        }
    }

    /// Signs and submits an act on the queue. The inner result is the journal's reply.
    pub(crate) async fn act_on_queue(
        &self,
        signer: &SubjectSigner,
        act: &QueueAct,
    ) -> Result<Result<Acceptance, Refusal>, Failure> {
        let request = RequestIdentity::unrepeatable();
        self.restart_deadline();
        Ok(self.submit_stamped(signer, &request, ACT_TTL_MS, |it| signer.queue(it, &request, act)).await?.accepted())
    }
}
