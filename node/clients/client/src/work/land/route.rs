//! Chooses the route.

use redlatch_types::limits::QUEUE_LEVEL;

use super::queued::CARRIER_WAIT;

use super::*;

/// Who carries a landing.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Route {
    /// The gate's service if it runs, and otherwise this process.
    Any,
    /// Only the gate's service.
    Queue,
    /// Only this process.
    Direct,
}

/// The gate whose service is to carry the landing. An open request for the same commit keeps it in the queue.
///
/// # Errors
/// [`Failure`] if the landing needs the queue, and cannot use it.
pub(super) async fn carrier(
    client: &Client,
    (signer, in_force): (&Signer, &InForce),
    (arguments, route): (&Land, Route),
    (branch, commit): (&GitRef, &ObjectId),
) -> Result<Option<SubjectId>, Failure> {
    let is_needed = route == Route::Queue || arguments.method.is_some();
    let needs = |what: &str| format!("--detach, --merge and --squash need the landing queue, {what}");
    let obstacle = if in_force.feature_level < QUEUE_LEVEL {
        usage(&needs(&format!("which needs feature level {QUEUE_LEVEL}"))).hint("an operator runs redlatch raise-level")
    } else if !in_force.constitution.protects(branch) {
        usage(&needs("which has only protected refs")).hint(format!("use git push for {}", branch.reference))
    } else if !is_needed && (route == Route::Direct || resume::has_own_build(client, signer, arguments, commit).await) {
        return Ok(None);
    } else {
        let gate = arguments.executor.clone().map_or_else(|| in_force.only_gate(&branch.repository), Ok);
        let started = Monotonic::now();
        while let Ok(gate) = &gate {
            let listing = client.clone().listing(branch.repository.as_str(), false).await?;
            let mut own = listing.entries.iter().filter(|(it, _)| it.agent == signer.subject.subject_id);
            if listing.is_carried_by(gate) || own.any(|(it, _)| it.request.land.new.0 == commit.bytes()) {
                return Ok(Some(gate.clone()));
            } else if !is_needed || started.elapsed() >= CARRIER_WAIT {
                break;
            }
            world::sleep(RETRY_PAUSE).await;
        }
        gate.err().unwrap_or_else(|| {
            Failure::new(ExitCode::Unavailable, format!("unavailable: {}", needs("but no git gate's service runs")))
                .hint("start redlatch gate watch or redlatch gate relay, or land without these options")
        })
    };
    if is_needed { Err(obstacle) } else { Ok(None) }
}
