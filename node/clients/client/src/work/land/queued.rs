//! The queued route: hands a landing to the service of its gate as a signed request, and follows that request.
//!
//! The service builds the commit, gets it checked and decided, and moves the branch: see [`crate::queue_driver::QueueDriver`].

mod follow;

use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world;
use redlatch_types::event::Acceptance;
use redlatch_types::limits::{REQUEST_TTL_MS_MAX, REQUESTS_OPEN_PER_SUBJECT_MAX};
use redlatch_types::records::{ActionPayload, AuthorityVariant, LandingMethod, LandingRequest, QueueAct};
use redlatch_types::{Bytes, Digest, MissionNumber, Refusal, SubjectId};

use super::answer::AttemptEnd;
use super::plan::{LandingCaller, LandingPlan};
use super::send::{announce_new_ref, send_candidate};
use super::{COMMAND_TTL_MS, REVIEW_TIME, branch, checks, rebase};
use crate::client::Client;
use crate::client::request::RequestIdentity;
use crate::failure::{Failure, refused, unexpected_answer};
use crate::git::ObjectId;
use crate::in_force::InForce;
use crate::intent::cause::RefusalCause;
use crate::intent::proposal;
use crate::intent::request_end::{already_contained, freeze_failure};
use crate::progress::Progress;
use follow::RequestFollower;

/// How long the leader may know of no service of a gate before the service counts as stopped. After a change of leader,
/// a running service needs some time to contact the new leader.
pub(super) const SERVICE_ABSENCE_MAX: Duration = Duration::from_secs(5);

/// Where a queued landing starts.
pub(super) enum QueuedStart {
    /// With a new request for this gate.
    Submit { command: RequestIdentity, gate: SubjectId },
    /// With the request of an earlier command.
    Resume(Digest),
}

pub(super) struct SubmittedRequest {
    pub(super) id: Digest,
    /// Whether this command has created the request.
    pub(super) is_new: bool,
}

/// Submits the request, and follows it to its end.
pub(super) async fn land(
    caller: &LandingCaller,
    mut plan: LandingPlan<'_>,
    start: QueuedStart,
) -> Result<AttemptEnd, Failure> {
    let SubmittedRequest { id, is_new } = submit(caller, &mut plan, start).await?;
    caller.client.report(Progress::Queued(id));
    RequestFollower::new(caller, &plan, id).run(is_new).await
}

/// Pushes the candidate, and submits the request.
pub(super) async fn submit(
    caller: &LandingCaller,
    plan: &mut LandingPlan<'_>,
    start: QueuedStart,
) -> Result<SubmittedRequest, Failure> {
    let LandingCaller { client, signer, rules } = caller;
    let arguments = plan.arguments;
    let (command, gate) = match start {
        QueuedStart::Submit { command, gate } => (command, gate),
        QueuedStart::Resume(id) => return Ok(SubmittedRequest { id, is_new: false }),
    };
    if arguments.method == Some(LandingMethod::Squash) && plan.creates_ref() {
        return Err(Failure::usage("--squash needs an existing branch").hint("leave out --squash"));
    }
    let method = if plan.creates_ref() { LandingMethod::Exact } else { arguments.queued_method() };
    branch::check_moves(plan)?;
    if method != LandingMethod::Exact && !plan.land.resource.is_tag() {
        plan.land.old = fork_point(client, plan)?;
    }
    if plan.land.old == plan.land.new {
        return Err(already_contained());
    }
    client.report(Progress::Landing { commit: plan.commit.to_string(), branch: plan.land.resource.clone() });
    announce_new_ref(client, plan);
    let is_new = true;
    send_candidate(caller, plan, is_new)?;
    // The expiry is 0 until the state time is known, below.
    let mut request = LandingRequest {
        ingress: signer.ingress,
        asks_persons: arguments.ask,
        mission_id: arguments.mission.map(MissionNumber::id),
        evidence: plan.evidence_digests(),
        waived_checks: plan.waived.clone(),
        base: checks::checked_base(caller, plan).await?,
        pull_request: plan.pull_request.clone(),
        ..LandingRequest::new(plan.land.clone(), method, gate, 0)
    };
    // The queue before the submission tells a new request from a repeated one.
    let queue_before = client.listing(plan.land.resource.repository.as_str()).await?;
    let lifetime_ms = lifetime_ms(rules, plan);
    let submitted = client.submit_stamped(signer, &command, COMMAND_TTL_MS, |stamp| {
        // State time lags while the journal is idle. That must not shorten the lifetime.
        let start = stamp.state_time.max(world::now_unix_ms());
        request.expires_at = start.saturating_add(lifetime_ms).min(stamp.state_time + REQUEST_TTL_MS_MAX);
        signer.queue(stamp, &command, &QueueAct::Request(Box::new(request.clone())))
    });
    let submitted = submitted.await.map_err(|failure| match failure.code {
        ExitCode::Indeterminate if arguments.rebase => failure.hint("run this command again to continue the request"),
        _ => failure,
    });
    match submitted?.accepted() {
        Ok(Acceptance::Queued { request_id: id }) if queue_before.find(id).is_some() => {
            announce_repeat(client, id).await;
            Ok(SubmittedRequest { id, is_new: false })
        }
        Ok(Acceptance::Queued { request_id: id }) => Ok(SubmittedRequest { id, is_new: true }),
        Ok(other) => Err(unexpected_answer(&other)),
        Err(refusal) => Err(request_failure(refusal, plan)),
    }
}

fn request_failure(refusal: Refusal, plan: &LandingPlan<'_>) -> Failure {
    match refusal {
        Refusal::RedLatched | Refusal::Frozen => RefusalCause::of_refusal(refusal).failure(),
        Refusal::LimitExceeded => refused(refusal).hint(format!(
            "the queue is full, or has {REQUESTS_OPEN_PER_SUBJECT_MAX} requests of yours: see redlatch queue, and wait \
             or end one with redlatch queue remove"
        )),
        _ => {
            let has_authority = true;
            freeze_failure(refusal, plan.arguments.mission.is_some(), has_authority)
        }
    }
}

/// Tells the caller that this command continues an open request, and when that request expires. A repeated command can
/// extend the life of a request, but not the life of an intent that is already frozen.
async fn announce_repeat(client: &Client, id: Digest) {
    client.reporter().detail(format!("continuing your open request {id}"));
    if let Ok(entry) = client.landing_request(id).await {
        let intent = entry.intent.map_or("", |_| "; if its intent expires earlier, it gets a new one");
        client.reporter().detail(format!("the request lives until {}{intent}", entry.expires_at));
    }
}

/// Warns if none of the caller's grants covers the landing. This is only a warning, because the checks may still find
/// that persons must decide the landing, and then no grant is needed.
pub(super) fn warn_without_grant(caller: &LandingCaller, plan: &LandingPlan<'_>) {
    let LandingCaller { client, signer, rules } = caller;
    let payload = ActionPayload::Land(plan.land.clone());
    let is_for_persons = plan.arguments.ask || !plan.waived.is_empty() || rules.constitution.reserves(&payload);
    if !is_for_persons
        && let Ok(proposed) = proposal(signer, rules, payload, plan.queue_gate.clone(), world::now_unix_ms())
        && proposed.applicable_grant_id.is_none()
        && caller.predict_authority(&proposed) != Some(AuthorityVariant::Human)
    {
        client.reporter().notice(
            "warning: no grant reaches this landing. It will be refused, unless the change itself needs persons. To \
             let persons decide, end this request with redlatch queue remove, and run this command again with --ask",
        );
    }
}

/// How long the request lives. That is the time of `--wait` if it is given, and otherwise seven days for a durable
/// request. Any other request gets the sum of the checks' time limits, plus an hour for persons to decide.
fn lifetime_ms(rules: &InForce, plan: &LandingPlan<'_>) -> u64 {
    let checks = rules.constitution.possible_checks_of(&plan.land.resource);
    let lifetime = match plan.wait {
        Some(wait) => wait.max(Duration::from_secs(1)),
        None if plan.is_durable => return REQUEST_TTL_MS_MAX,
        None => REVIEW_TIME + Duration::from_secs(checks.map(|it| it.time_limit_seconds).sum()),
    };
    u64::try_from(lifetime.as_millis()).unwrap_or(u64::MAX)
}

/// The merge base of the plan's commit and the tip of the branch. Fetches history if the clone lacks it.
fn fork_point(client: &Client, plan: &LandingPlan<'_>) -> Result<Bytes, Failure> {
    let LandingPlan { git, land, commit, .. } = plan;
    let (tip, format) = ObjectId::of_bytes(&land.old.0).ok_or_else(|| refused(Refusal::StaleHead))?;
    let merge_base = || {
        let found = git.line(&["merge-base", &tip.to_string(), &commit.to_string()]).ok()?;
        hex::decode(found).ok().map(Bytes)
    };
    // Most clones have the tip and all its history.
    if !plan.was_shallow
        && let Some(found) = merge_base()
    {
        return Ok(found);
    }
    rebase::fetch(git, plan.remote, land.resource.reference.as_str(), &tip, format)?;
    rebase::deepen(git, &tip, commit, client.reporter())?;
    merge_base().ok_or_else(|| {
        let what = "the commit and the branch have no common history";
        RefusalCause::over(Refusal::UnlandableCandidate, what).failure().hint("check --repo and --ref")
    })
}
