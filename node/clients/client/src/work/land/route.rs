//! Chooses who gets a commit checked and decided, and then moves the branch.
//!
//! On the queued route, the git gate's service does that. On the direct route, this process does.

use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_types::SubjectId;
use redlatch_types::records::GitRef;

use super::direct::DirectStart;
use super::plan::{LandingCaller, LandingOrigin, LandingPlan};
use super::queued::{QueuedStart, SERVICE_ABSENCE_MAX};
use super::retries::AttemptOptions;
use super::{Land, RETRY_PAUSE, resume};
use crate::failure::Failure;
use crate::git::ObjectId;

/// Who does one attempt, and where the attempt starts.
pub(super) enum LandingRoute {
    /// The gate's service.
    Queued(QueuedStart),
    /// This process.
    Direct(DirectStart),
}

impl LandingRoute {
    /// A repeated landing keeps its route. A new landing uses the queue if a gate's service can take it.
    pub(super) async fn choose(
        caller: &LandingCaller,
        plan: &LandingPlan<'_>,
        options: AttemptOptions,
    ) -> Result<LandingRoute, Failure> {
        if options.may_find_intent
            && let Some(open) = resume::open_intent(caller, plan).await?
        {
            return Ok(LandingRoute::Direct(DirectStart::Found(open)));
        }
        Ok(match plan.origin {
            LandingOrigin::Request(id) => LandingRoute::Queued(QueuedStart::Resume(id)),
            LandingOrigin::Intent(intent) => LandingRoute::Direct(DirectStart::Resume(intent)),
            LandingOrigin::New { command, store_version } => match &plan.queue_gate {
                Some(gate) => LandingRoute::Queued(QueuedStart::Submit { command, gate: gate.clone() }),
                None => LandingRoute::Direct(DirectStart::Freeze { command, store_version }),
            },
        })
    }
}

/// The routes that an operation of the client accepts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AllowedRoutes {
    Both,
    Queued,
    Direct,
}

/// Returns the gate whose service can take the landing, or `None` if the landing must take the direct route. If the
/// subject has an open request for the same commit, the gate is returned even while its service is not running.
///
/// # Errors
/// [`Failure`] if the landing needs the queue, and cannot use it.
pub(super) async fn queue_gate(
    caller: &LandingCaller,
    arguments: &Land,
    allowed: AllowedRoutes,
    branch: &GitRef,
    commit: &ObjectId,
) -> Result<Option<SubjectId>, Failure> {
    let LandingCaller { client, signer, rules } = caller;
    let needs_queue = allowed == AllowedRoutes::Queued || arguments.method.is_some();
    let without_queue = |obstacle: Failure| if needs_queue { Err(obstacle) } else { Ok(None) };
    let needs = "--detach, --merge and --squash need the landing queue";
    if !rules.constitution.protects(branch) {
        let obstacle = Failure::usage(format!("{needs}, which has only protected refs"));
        return without_queue(obstacle.hint(format!("use git push for {}", branch.reference)));
    }
    if !needs_queue && (allowed == AllowedRoutes::Direct || resume::has_own_build(caller, arguments, commit).await) {
        return Ok(None);
    }
    let gate = match arguments.executor.clone().map_or_else(|| rules.only_executor(&branch.repository), Ok) {
        Ok(gate) => gate,
        Err(obstacle) => return without_queue(obstacle),
    };
    let started = Monotonic::now();
    loop {
        let listing = client.clone().listing(branch.repository.as_str()).await?;
        let has_open_request = listing
            .entries
            .iter()
            .any(|(entry, _)| entry.agent == signer.subject.subject_id && entry.request.land.new.0 == commit.bytes());
        if listing.is_service_running(&gate) || has_open_request {
            return Ok(Some(gate));
        }
        if !needs_queue || started.elapsed() >= SERVICE_ABSENCE_MAX {
            break;
        }
        world::sleep(RETRY_PAUSE).await;
    }
    let obstacle = Failure::new(ExitCode::Unavailable, format!("unavailable: {needs}, but no git gate's service runs"));
    without_queue(obstacle.hint("start redlatch gate watch or redlatch gate relay, or land without these options"))
}
