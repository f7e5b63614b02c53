//! Follows a landing request to its end, and reports its steps. `redlatch land` runs this after it has put the request
//! into the queue.
//!
//! The git gate's service builds the commit, asks for checks, freezes an intent, and moves the branch. This module
//! polls the queue, and reads the journal's leaves about the intent. It acts in only two cases. If the time runs out,
//! it withdraws a request that this command has created. If the service has stopped, it takes over.

use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_journal::IndexKey;
use redlatch_journal::queue::{QueueStep, QueuedRequest};
use redlatch_proto::v1;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::limits::DAY_MS;
use redlatch_types::records::{
    ActionPayload, AutonomyGrant, EndedRequest, LandingMethod, NoteKind, QueueAct, RequestEnd, Text,
};
use redlatch_types::{Digest, IntentDigest, Refusal, TransactionId};

use super::SERVICE_ABSENCE_MAX;
use crate::client::Client;
use crate::failure::{Failure, FailureCause, refused};
use crate::git::ObjectId;
use crate::intent::cause::RefusalCause;
use crate::intent::request_end::{conflict_hint, end_failure, freeze_failure};
use crate::intent::watch::{CommitLeaf, CommitWait, IntentWatch};
use crate::progress::Progress;
use crate::push;
use crate::work::land::answer::{self, AttemptEnd, RefMove, RemoteAddresses};
use crate::work::land::checks::{CheckCollector, OUTAGE_WAIT};
use crate::work::land::plan::{LandingCaller, LandingPlan};
use crate::work::land::{WAIT, rebase, relayed};
use crate::work::queue::QueueListing;

/// The pause between two polls of the queue grows by this much for every other request in the queue. The reason is that
/// each change of the queue wakes the commands of all those requests.
const PAUSE_PER_REQUEST_MS: u64 = 5;
/// Longest pause between two polls of the queue.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long the leaves of an intent are read before the queue is polled again.
const READ_TIME: Duration = Duration::from_secs(1);

/// The current intent of the request. A request can have several intents, one after the other.
struct WatchedIntent<'a> {
    watch: IntentWatch<'a>,
    /// The last result of reading its leaves.
    progress: CommitWait,
}

pub(super) struct RequestFollower<'a> {
    caller: &'a LandingCaller,
    plan: &'a LandingPlan<'a>,
    id: Digest,
    checks: CheckCollector<'a>,
    /// The addresses that the final answer needs. They are looked up at the start, while the service begins its work.
    addresses: RemoteAddresses,
    intent: Option<WatchedIntent<'a>>,
    /// The step at which the request was last seen, and when that step was first seen.
    step: Option<(QueueStep, Monotonic)>,
    /// The last description of the request's state, such as "waits for check test".
    summary: String,
    /// Set while a check has no runner: the failure to report if no runner comes, and when the wait began.
    missing_runner: Option<(Failure, Monotonic)>,
    /// Set while the leader knows of no running service of the gate: when this was first seen.
    service_absent_since: Option<Monotonic>,
    /// Set while the request's intent is committed: when this was first seen.
    committed_at: Option<Monotonic>,
}

impl<'a> RequestFollower<'a> {
    pub(super) fn new(caller: &'a LandingCaller, plan: &'a LandingPlan<'a>, id: Digest) -> Self {
        RequestFollower {
            caller,
            plan,
            id,
            checks: CheckCollector::new(caller, plan),
            addresses: answer::addresses(&plan.git, plan.remote),
            intent: None,
            step: None,
            summary: String::new(),
            missing_runner: None,
            service_absent_since: None,
            committed_at: None,
        }
    }

    /// Waits for the end of the request. `may_withdraw` is true if this command has created the request, and so may
    /// withdraw it when the time runs out.
    ///
    /// # Errors
    /// [`Failure`] with the cause. The request can then no longer land, unless the failure is indeterminate.
    pub(super) async fn run(mut self, may_withdraw: bool) -> Result<AttemptEnd, Failure> {
        let client = &self.caller.client;
        let started = Monotonic::now();
        let mut answered_at = started;
        let mut known_version = None;
        loop {
            client.restart_deadline();
            let mut pause = POLL_INTERVAL;
            let repository = self.plan.land.resource.repository.to_string();
            match client
                .listing_after(known_version.take(), v1::QueueRequest { repository, ..Default::default() })
                .await
            {
                Ok(listing) if listing.find(self.id).is_some() => {
                    answered_at = Monotonic::now();
                    self.observe(&listing).await;
                    if self.has_service_stopped() && self.take_over(&listing).await? {
                        return Ok(AttemptEnd::ServiceStopped);
                    }
                    let other_requests = listing.entries.len() as u64 - 1;
                    pause = pause.min(Duration::from_millis(PAUSE_PER_REQUEST_MS * other_requests));
                    known_version = Some(listing.version);
                }
                // The nodes refuse to answer a revoked agent. Its requests have ended, so stop waiting.
                Err(denied) if denied.code == ExitCode::Refused => return Err(denied),
                // The request has left the queue, or no node has answered. Look for its end, until the wait is over.
                listing => match client.request_end(self.id).await {
                    Ok(Some(end)) => return self.finish(&end).await,
                    _ if answered_at.elapsed() < self.plan.wait.unwrap_or(WAIT) => {}
                    _ => return Err(self.still_open(&listing.err().map_or("no node has it".to_owned(), |it| it.text))),
                },
            }
            if self.is_out_of_time(started) {
                let failure = self.not_in_time();
                if !may_withdraw || self.committed_at.is_some() {
                    return Err(self.still_open(&format!("it {}", self.summary)));
                } else if self.withdraw(&failure.text).await? {
                    return Err(failure);
                }
            }
            if !pause.is_zero() {
                world::sleep(pause).await;
            }
        }
    }

    /// Updates the follower from a listing of the queue, and reports what has changed about the request.
    async fn observe(&mut self, listing: &QueueListing) {
        let Some((entry, step)) = listing.find(self.id) else { return };
        let is_service_running = listing.is_service_running(&entry.request.executor_subject_id);
        self.service_absent_since =
            (!is_service_running).then(|| self.service_absent_since.unwrap_or_else(Monotonic::now));
        let summary = listing.describe(entry, step).summary;
        if summary != self.summary {
            let reporter = self.caller.client.reporter();
            if !is_service_running || listing.error_of(self.id).is_some() || matches!(step, QueueStep::Forge(1..)) {
                reporter.notice(format!("the request {summary}"));
            } else if matches!(step, QueueStep::Behind(_) | QueueStep::Reserved) {
                reporter.detail(format!("the request {summary}"));
            }
        }
        self.summary = summary;
        let is_new_step = self.step.as_ref().is_none_or(|(last, _)| last != step);
        if is_new_step {
            self.step = Some((step.clone(), Monotonic::now()));
        }
        if let Some(land) = entry.landing()
            && (is_new_step || matches!(step, QueueStep::Checks(_)))
        {
            let since = self.missing_runner.take().map_or_else(Monotonic::now, |(_, since)| since);
            self.missing_runner = self.checks.observe(&land).await.map(|failure| (failure, since));
        }
        self.committed_at =
            matches!(step, QueueStep::Move(_)).then(|| self.committed_at.unwrap_or_else(Monotonic::now));
        if let QueueStep::Persons { intent, .. } | QueueStep::Decision(intent) | QueueStep::Move(intent) = step {
            self.read_intent(*intent, READ_TIME).await;
        }
    }

    /// Whether the gate's service has been absent for so long that it counts as stopped.
    fn has_service_stopped(&self) -> bool {
        self.service_absent_since.is_some_and(|since| since.elapsed() >= SERVICE_ABSENCE_MAX)
    }

    /// Continues a request after the gate's service has stopped. If the intent is committed, this pushes the branch. If
    /// the request has no intent yet, and this process can do the same landing directly, this withdraws the request.
    ///
    /// Returns true if the request was withdrawn. The caller then starts a new attempt to land.
    async fn take_over(&self, listing: &QueueListing) -> Result<bool, Failure> {
        let Some((entry, step)) = listing.find(self.id) else { return Ok(false) };
        if let QueueStep::Move(intent) = step {
            self.push(entry, *intent);
        }
        // A request that lives for a day or more is meant to outlive this command, so it is not withdrawn.
        let is_short_lived = entry.request.expires_at.saturating_sub(entry.requested_at) < DAY_MS;
        let arguments = self.plan.arguments;
        let can_land_directly = arguments.method.is_none()
            && [LandingMethod::Exact, arguments.queued_method()].contains(&entry.request.method);
        if !is_short_lived || !can_land_directly || entry.intents().next().is_some() {
            return Ok(false);
        }
        self.withdraw("the gate's service has stopped").await
    }

    /// Moves the ref in place of a service that has stopped. Errors are ignored, because the journal shows whether the
    /// ref has moved. On a forge this does nothing, because only the relay moves refs there.
    fn push(&self, entry: &QueuedRequest, intent: IntentDigest) {
        let LandingPlan { git, remote, .. } = self.plan;
        if self.plan.is_relayed {
            return;
        }
        let Some(land) = entry.landing() else { return };
        let Some((commit, format)) = ObjectId::of_bytes(&land.new.0) else { return };
        if rebase::fetch(git, remote, &commit.to_string(), &commit, format).is_ok() {
            push::landing(git, remote, &commit, land.resource.reference.as_str(), intent)
                .ignore("the gate has the commit already, or the request shows that it lacks it");
        }
    }

    /// Reads and reports the next leaves of an intent, for at most `time`. For an intent that is seen for the first
    /// time, this also reports the built commit, and why persons decide. Returns early during an outage.
    async fn read_intent(&mut self, intent: IntentDigest, time: Duration) {
        if self.intent.as_ref().is_none_or(|it| it.watch.intent() != intent) {
            let Ok(watch) = IntentWatch::new(&self.caller.client, intent).await else { return };
            let Some(land) = watch.record().payload.land() else { return };
            self.checks.observe(land).await;
            if land.new.0 != self.plan.commit.bytes() {
                self.caller
                    .client
                    .report(Progress::Built { onto: hex::encode(&land.old.0), commit: hex::encode(&land.new.0) });
            }
            if watch.is_for_persons() && watch.record().approved_review().is_none() {
                let canary_pause =
                    self.grant().and_then(|grant| self.caller.rules.canary_pause(grant, world::now_unix_ms()));
                // The checks have reported the other notes.
                let notes = watch.record().notes().into_iter();
                let notes = notes.filter(|(_, note)| note.kind.is_warning() && !note.kind.is_from_receipt());
                let notes = notes.map(|(name, note)| {
                    let hint = format!("; if it needs no test: redlatch propose check {name} --exempt PATTERN");
                    let hint = if note.kind == NoteKind::Untested { hint.as_str() } else { "" };
                    crate::escape::line(&format!("{name}: {note}{hint}"))
                });
                for reason in canary_pause.into_iter().chain(watch.earlier_decline()).chain(notes) {
                    self.caller.client.reporter().notice(format!("persons decide: {reason}"));
                }
                self.caller.client.report(Progress::WaitingForPersons(watch.expires_at()));
            }
            self.intent = Some(WatchedIntent { watch, progress: CommitWait::TimedOut(None) });
        }
        let Some(WatchedIntent { watch, progress }) = &mut self.intent else { return };
        if matches!(progress, CommitWait::TimedOut(_)) {
            let Ok(result) = watch.await_commit(Monotonic::now().plus(time)).await else { return };
            match result {
                // A rejection is not final, because a new leader can still get the intent decided. So remember the
                // cause, and keep reading until a leaf of the journal commits or ends the intent.
                CommitWait::Rejected(cause) => *progress = CommitWait::TimedOut(Some(cause)),
                other => *progress = other,
            }
        }
    }

    /// Whether the command should stop waiting. Without `--wait`, only three waits have a limit: for the gate after
    /// COMMIT, for the decision, and for a runner. For a durable request, they have no limit either.
    fn is_out_of_time(&self, started: Monotonic) -> bool {
        if let Some(wait) = self.plan.wait {
            // COMMIT starts a second wait, for the gate.
            return match self.committed_at {
                Some(since) => since.elapsed() >= wait.max(self.caller.client.deadline()),
                None => started.elapsed() >= wait,
            };
        }
        let ballot_time = self.intent.as_ref().map_or(Duration::ZERO, |it| it.watch.ballot_time());
        match (self.committed_at, &self.step) {
            _ if self.plan.is_durable => false,
            (Some(since), _) => since.elapsed() >= WAIT,
            (None, Some((QueueStep::Decision(_), since))) => since.elapsed() >= WAIT + ballot_time,
            (None, _) => self.missing_runner.as_ref().is_some_and(|(_, since)| since.elapsed() >= OUTAGE_WAIT),
        }
    }

    /// The failure to return when the time has run out. It names the last thing that held the request up.
    fn not_in_time(&self) -> Failure {
        let unavailable =
            |text: &str, hint| Failure::new(ExitCode::Unavailable, format!("unavailable: {text}")).hint(hint);
        let failure = match (&self.missing_runner, self.intent.as_ref().map(|it| &it.progress), &self.step) {
            (Some((no_runner, _)), ..) => no_runner.clone(),
            (_, Some(CommitWait::TimedOut(Some(cause))), _) => cause.failure(),
            (.., Some((QueueStep::Persons { .. }, _))) => unavailable(
                "no COMMIT in time: too few persons have approved",
                "run this command again when persons can decide; with --detach they have seven days",
            ),
            _ => unavailable(
                &format!("no COMMIT in time; the last state of the request: {}", self.summary),
                "see redlatch status and redlatch queue, then land again with a longer --wait, or with --detach",
            ),
        };
        match &self.intent {
            Some(watched) => watched.watch.objections.explain(failure),
            None => failure,
        }
    }

    fn still_open(&self, cause: &str) -> Failure {
        let text = format!("indeterminate: request {} may still land: {cause}", self.id);
        Failure::new(ExitCode::Indeterminate, text)
            .hint(format!("run this command again to continue it, or see redlatch queue show {}", self.id))
    }

    /// The failure for a request that has ended, if its outcome cannot be read from any node.
    fn unreadable_outcome(&self) -> Failure {
        Failure::new(ExitCode::Indeterminate, "indeterminate: the request has ended, but no node shows its outcome")
            .hint(format!("see redlatch queue show {}", self.id))
    }

    /// Withdraws the request. Returns false if it is too late, because the request has ended or is committed.
    async fn withdraw(&self, reason: &str) -> Result<bool, Failure> {
        let act = QueueAct::End {
            request_id: self.id,
            cause: RequestEnd::Withdrawn,
            refusal: None,
            remarks: vec![Text::lossy(reason)],
        };
        let LandingCaller { client, signer, .. } = self.caller;
        match client.act_on_queue(signer, &act).await.map_err(|it| self.still_open(&it.text))? {
            Ok(_) => Ok(true),
            Err(Refusal::UnknownIntent | Refusal::WrongState) => Ok(false),
            Err(refusal) => Err(self.still_open(&refusal.to_string())),
        }
    }

    /// Turns the end of the request into the command's answer, or into the most specific failure that explains the end.
    async fn finish(&mut self, end: &EndedRequest) -> Result<AttemptEnd, Failure> {
        let not_in_time = self.not_in_time();
        let is_decided = matches!(end.cause, RequestEnd::Landed | RequestEnd::NotMoved);
        if let Some(intent) = end.intent {
            self.read_intent(intent, if is_decided { WAIT } else { READ_TIME }).await;
        }
        let mut watched = self.intent.take().filter(|watched| Some(watched.watch.intent()) == end.intent);
        let cause = match &mut watched {
            Some(WatchedIntent { watch, progress: CommitWait::Committed(leaf) })
                if is_decided && end.refusal.is_none() =>
            {
                return self.landed(watch, leaf).await;
            }
            Some(watched) => watched.watch.fetch_cause().await.filter(|it| it.refusal() == end.refusal),
            None => None,
        };
        let failure = match (end.cause, end.refusal, cause) {
            (RequestEnd::Landed, ..) => return Err(self.unreadable_outcome()),
            (RequestEnd::Expired, ..) if self.step.is_some() && !self.plan.is_durable => return Err(not_in_time),
            // An outage has used up the request's time or its intents.
            (_, Some(Refusal::Expired | Refusal::LimitExceeded), _) if not_in_time.is_caused_by_outage() => {
                return Err(not_in_time);
            }
            (RequestEnd::CheckFailed, ..) => self.check_failure(end).await,
            (RequestEnd::Conflict, ..) => {
                let LandingPlan { arguments, remote, land, .. } = self.plan;
                end_failure(end).hint(conflict_hint(&arguments.source, remote, land.resource.reference.as_str()))
            }
            (RequestEnd::Refused, Some(refusal), _) if end.remarks.is_empty() => {
                let has_authority = self.plan.arguments.ask || self.grant().is_some();
                freeze_failure(refusal, self.plan.arguments.mission.is_some(), has_authority)
            }
            // The remarks already name the limit and what to do. Drop the default hint of `LimitExceeded`, which is
            // about too much open work.
            (RequestEnd::Refused, Some(Refusal::LimitExceeded), None) => {
                return Err(Failure { hint: None, ..end_failure(end) });
            }
            (RequestEnd::Refused, _, Some(cause)) => {
                return Err(Failure { text: end_failure(end).text, ..cause.failure() });
            }
            (RequestEnd::Refused, ..) => return Err(end_failure(end)),
            _ => end_failure(end),
        };
        Err(match &watched {
            Some(watched) => watched.watch.objections.explain_findings(failure),
            None => failure,
        })
    }

    /// The failure of a check. Names the checked commit if the gate has built it.
    async fn check_failure(&self, end: &EndedRequest) -> Failure {
        let mut failure = self.checks.failure_in(end).await.unwrap_or_else(|| end_failure(end));
        let built = self.caller.client.failed_build(self.id, end).await;
        if let Some(built) = built.filter(|it| it.new != self.plan.land.new) {
            let commit = hex::encode(built.new.0);
            let onto = hex::encode(built.old.0);
            failure.text += &format!("\nthe check ran on commit {commit}, which is your change on top of {onto}");
        }
        failure
    }

    /// The caller's grant that covers this landing.
    fn grant(&self) -> Option<&AutonomyGrant> {
        let payload = ActionPayload::Land(self.plan.land.clone());
        self.caller.rules.grant(&self.caller.signer.subject.subject_id, &payload, world::now_unix_ms())
    }

    /// Waits for the gate's report on the committed intent, and makes the answer. Fails if a stop undoes the landing.
    async fn landed(&self, watch: &mut IntentWatch<'_>, leaf: &CommitLeaf) -> Result<AttemptEnd, Failure> {
        let client = &self.caller.client;
        let plan = self.plan;
        if is_undone(client, leaf.transaction).await {
            return Err(RefusalCause::new(Refusal::Frozen, FailureCause::Stopped)
                .and(": it undoes this landing")
                .failure());
        }
        let outcome = if self.plan.is_relayed {
            Some(relayed::outcome(client, watch, plan, leaf.transaction, WAIT).await?)
        } else {
            Some(watch.outcome(WAIT).await?.ok_or_else(|| self.unreadable_outcome())?)
        };
        let land = watch.record().payload.land().ok_or_else(|| refused(Refusal::UnknownIntent))?;
        let (commit, format) = ObjectId::of_bytes(&land.new.0).ok_or_else(|| refused(Refusal::UnknownIntent))?;
        if commit != plan.commit {
            // The gate has built another commit, so fetch it into the clone. A failed fetch does not fail the landing.
            rebase::fetch(&plan.git, plan.remote, land.resource.reference.as_str(), &commit, format)
                .ignore("the commit has landed, whether the clone has it or not");
        }
        let moved = RefMove { intent: watch.intent(), commit_leaf: leaf, old: &land.old, new: &commit, outcome };
        Ok(answer::committed(plan, moved, &self.addresses))
    }
}

/// Whether a stop has ordered the rollback of a landing.
async fn is_undone(client: &Client, transaction: TransactionId) -> bool {
    let at = At::IndexKey(IndexKey::Rollback(transaction).to_bytes());
    client.ask(async |within| client.nodes.leaf(at, within).await).await.is_ok()
}
