//! Hands a landing to the service of its gate, as a signed request.

pub(super) mod follow;

use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_types::event::Accepted;
use redlatch_types::limits::{REQUEST_TTL_MS_MAX, REQUESTS_OPEN_PER_SUBJECT_MAX};
use redlatch_types::records::{ActionPayload, AuthorityVariant, GitRef, LandingMethod, LandingRequestV1, QueueActV1};
use redlatch_types::{Bytes, Digest, MissionNumber, Refusal, SubjectId};

use super::decision::{COMMAND_TTL_MS, REVIEW_TIME, variant};
use super::*;
use crate::client::{Client, Signer};
use crate::failure::{Failure, refused, unexpected_answer, usage};
use crate::git::ObjectId;
use crate::in_force::InForce;
use crate::intent::cause::Cause;
use crate::intent::proposal;
use crate::intent::request_end::{already_contained, freeze_failure};

/// How long a gate's service may take to call a new leader.
pub(super) const CARRIER_WAIT: Duration = Duration::from_secs(5);

/// Pushes the candidate, and submits the request. Returns its id, and whether it is new.
pub(super) async fn submit(
    client: &Client,
    (signer, in_force): (&Signer, &InForce),
    arguments: &Land,
    plan: &mut Plan<'_>,
) -> Result<(Digest, bool), Failure> {
    let (command, gate) = match (&plan.start, plan.carrier.clone()) {
        (Start::Request(id), _) => return Ok((*id, false)),
        (Start::Freeze(command, _), Some(gate)) => (*command, gate),
        _ => return Err(usage("this intent has no landing request").hint("continue it without --detach")),
    };
    if arguments.method == Some(LandingMethod::Squash) && plan.land.old.0.is_empty() {
        return Err(usage("--squash needs an existing branch").hint("leave out --squash"));
    }
    let method = if plan.land.old.0.is_empty() { LandingMethod::Exact } else { arguments.queued_method() };
    branch::check_moves(plan)?;
    if method != LandingMethod::Exact && !plan.land.resource.is_tag() {
        plan.land.old = fork_point(client, plan)?;
    }
    if plan.land.old == plan.land.new {
        return Err(already_contained());
    }
    announce(client, plan);
    send_candidate(client, signer, plan, true)?;
    let mut request = LandingRequestV1 {
        ingress: signer.ingress,
        asks_persons: plan.ask,
        mission_id_optional: plan.mission.map(MissionNumber::id),
        evidence: plan.evidence_digests(),
        waived_checks: plan.waived.clone(),
        base_optional: checks::checked_base(client, in_force, plan).await?,
        pull_request_optional: plan.pull_request.clone(),
        ..LandingRequestV1::new(plan.land.clone(), method, gate, 0)
    };
    let listing = client.listing(plan.land.resource.repository.as_str(), false).await?;
    let lifetime_ms = lifetime_ms(in_force, arguments, plan);
    let submitted = client.submit_stamped(signer, &command, COMMAND_TTL_MS, |stamp| {
        // State time lags while the journal is idle. That must not shorten the lifetime.
        let start = stamp.state_time.max(world::now_unix_ms());
        request.expires_at = start.saturating_add(lifetime_ms).min(stamp.state_time + REQUEST_TTL_MS_MAX);
        signer.queue(stamp, &command, &QueueActV1::Request(Box::new(request.clone())))
    });
    let submitted = submitted.await.map_err(|failure| match failure.code {
        ExitCode::Indeterminate if arguments.rebase => failure.hint("run this command again to continue the request"),
        _ => failure,
    });
    match submitted?.accepted() {
        Ok(Accepted::Queued(id)) if listing.find(id).is_some() => {
            announce_repeat(client, id).await;
            Ok((id, false))
        }
        Ok(Accepted::Queued(id)) => Ok((id, true)),
        Ok(other) => Err(unexpected_answer(&other)),
        Err(refusal) => Err(request_failure(refusal, plan)),
    }
}

fn request_failure(refusal: Refusal, plan: &Plan<'_>) -> Failure {
    match refusal {
        Refusal::RedLatched | Refusal::Frozen => Cause::of_refusal(refusal).failure(),
        Refusal::LimitExceeded => refused(refusal).hint(format!(
            "the queue is full, or has {REQUESTS_OPEN_PER_SUBJECT_MAX} requests of yours: see redlatch queue, and wait \
             or end one with redlatch queue remove"
        )),
        _ => freeze_failure(refusal, plan.mission.is_some(), true),
    }
}

/// A repeat can extend a request, but not its frozen intent.
async fn announce_repeat(client: &Client, id: Digest) {
    client.reporter().notice(format!("continuing your open request {id}"));
    if let Ok(entry) = client.landing_request(id).await {
        let intent = entry.intent.map_or("", |_| "; if its intent expires earlier, it gets a new one");
        client.reporter().notice(format!("the request lives until {}{intent}", entry.expires_at));
    }
}

/// This is no refusal, because only the checks show whether persons decide anyway.
pub(super) fn warn_without_grant(client: &Client, (signer, in_force): (&Signer, &InForce), plan: &Plan<'_>) {
    let payload = ActionPayload::Land(plan.land.clone());
    let is_for_persons = plan.ask || !plan.waived.is_empty() || in_force.constitution.reserves(&payload);
    if !is_for_persons
        && let Ok(proposed) = proposal(signer, in_force, payload, plan.carrier.clone(), world::now_unix_ms())
        && proposed.applicable_grant_id.is_none()
        && variant(in_force, &proposed) != Some(AuthorityVariant::Human)
    {
        client.reporter().notice(
            "warning: no grant reaches this landing. It will be refused, unless the change itself needs persons. To \
             let persons decide, end this request with redlatch queue remove, and run this command again with --ask",
        );
    }
}

/// Without `--wait`, the checks get their time limits, and persons an hour.
fn lifetime_ms(in_force: &InForce, arguments: &Land, plan: &Plan<'_>) -> u64 {
    let checks = in_force.constitution.possible_checks_of(&plan.land.resource);
    let lifetime = match plan.wait {
        Some(wait) => wait.max(Duration::from_secs(1)),
        None if arguments.is_durable => return REQUEST_TTL_MS_MAX,
        None => REVIEW_TIME + Duration::from_secs(checks.map(|it| it.time_limit_seconds).sum()),
    };
    u64::try_from(lifetime.as_millis()).unwrap_or(u64::MAX)
}

/// The commit at which the change leaves its branch.
fn fork_point(client: &Client, plan: &Plan<'_>) -> Result<Bytes, Failure> {
    let Plan { git, land, commit, .. } = plan;
    let (head, format) = ObjectId::of_bytes(&land.old.0).ok_or_else(|| refused(Refusal::StaleHead))?;
    rebase::fetch(git, plan.remote, land.resource.reference.as_str(), &head, format)?;
    rebase::deepen(git, &head, commit, client.reporter())?;
    let found = git.line(&["merge-base", &head.to_string(), &commit.to_string()]).ok();
    found.and_then(|it| hex::decode(it).ok()).map(Bytes).ok_or_else(|| {
        let what = "the commit and the branch have no common history";
        Cause::over(Refusal::UnlandableCandidate, what).failure().hint("check --repo and --ref")
    })
}

/// Submits a request, and follows it.
pub(super) async fn through_queue(
    client: &Client,
    who: (&Signer, &InForce),
    arguments: &Land,
    mut plan: Plan<'_>,
) -> Result<Attempt, Failure> {
    let (id, is_new) = request::submit(client, who, arguments, &mut plan).await?;
    client.report(Progress::Queued(id));
    Follower::new(client, who, &plan, id).run(arguments, is_new).await
}
