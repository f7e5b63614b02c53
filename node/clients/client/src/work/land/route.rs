//! Chooses who *carries* a landing, that is, who gets the commit checked and decided, and then moves the branch.
//!
//! On the queued route, the git gate's service carries the landing. On the direct route, this process does.

use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_types::SubjectId;
use redlatch_types::records::GitRef;

use super::plan::{Caller, Origin, Plan};
use super::queued::{self, CARRIER_WAIT};
use super::retries::AttemptOptions;
use super::{Land, RETRY_PAUSE, direct, resume};
use crate::failure::Failure;
use crate::git::ObjectId;

/// Who carries one attempt, and where the attempt starts.
pub(super) enum Route {
    /// The gate's service.
    Queued(queued::Start),
    /// This process.
    Direct(direct::Start),
}

impl Route {
    /// A repeated landing keeps its route. A new landing uses the queue if a gate's service can carry it.
    pub(super) async fn choose(caller: &Caller, plan: &Plan<'_>, options: AttemptOptions) -> Result<Route, Failure> {
        if options.may_find_intent
            && let Some((intent, event_id)) = resume::open_intent(caller, plan).await?
        {
            return Ok(Route::Direct(direct::Start::Found(intent, event_id)));
        }
        Ok(match plan.origin {
            Origin::Request(id) => Route::Queued(queued::Start::Resume(id)),
            Origin::Intent(intent) => Route::Direct(direct::Start::Resume(intent)),
            Origin::New { command, store_version } => match &plan.carrier {
                Some(gate) => Route::Queued(queued::Start::Submit(command, gate.clone())),
                None => Route::Direct(direct::Start::Freeze(command, store_version)),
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

/// Returns the gate whose service can carry the landing, or `None` if the landing must take the direct route. If the
/// subject has an open request for the same commit, the gate is returned even while its service is not running.
///
/// # Errors
/// [`Failure`] if the landing needs the queue, and cannot use it.
pub(super) async fn carrier(
    caller: &Caller,
    arguments: &Land,
    allowed: AllowedRoutes,
    branch: &GitRef,
    commit: &ObjectId,
) -> Result<Option<SubjectId>, Failure> {
    let Caller { client, signer, rules } = caller;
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
    let gate = match arguments.executor.clone().map_or_else(|| rules.only_gate(&branch.repository), Ok) {
        Ok(gate) => gate,
        Err(obstacle) => return without_queue(obstacle),
    };
    let started = Monotonic::now();
    loop {
        let is_carrying = false;
        let listing = client.clone().listing(branch.repository.as_str(), is_carrying).await?;
        let has_open_request = listing
            .entries
            .iter()
            .any(|(entry, _)| entry.agent == signer.subject.subject_id && entry.request.land.new.0 == commit.bytes());
        if listing.is_carried_by(&gate) || has_open_request {
            return Ok(Some(gate));
        }
        if !needs_queue || started.elapsed() >= CARRIER_WAIT {
            break;
        }
        world::sleep(RETRY_PAUSE).await;
    }
    let obstacle = Failure::new(ExitCode::Unavailable, format!("unavailable: {needs}, but no git gate's service runs"));
    without_queue(obstacle.hint("start redlatch gate watch or redlatch gate relay, or land without these options"))
}
