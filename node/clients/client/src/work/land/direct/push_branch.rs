//! The last step of a direct landing: pushes the branch after COMMIT.
//!
//! The git gate receives the push, claims the committed intent in the journal, and then lets the branch move.

use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_types::IntentDigest;

use super::resume_hint;
use crate::client::Client;
use crate::failure::Failure;
use crate::intent::watch::{CommitLeaf, IntentWatch};
use crate::progress::Progress;
use crate::push;
use crate::work::land::plan::LandingPlan;
use crate::work::land::{RETRY_PAUSE, WAIT};

/// Longest pause between two pushes.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(2);

/// How long an outage may delay the push. The limit is `leaf.effect_time`, the time in which the gate must claim the
/// intent. If persons have decided, the default is that whole time, so that an outage does not waste their approval.
pub(super) fn push_wait(
    client: &Client,
    plan: &LandingPlan<'_>,
    watch: &IntentWatch<'_>,
    leaf: &CommitLeaf,
) -> Duration {
    let default = if watch.is_for_persons() { leaf.effect_time } else { WAIT };
    let wait = plan.wait.unwrap_or(default).max(client.deadline());
    wait.min(leaf.effect_time)
}

/// Pushes the branch after COMMIT. A repeated push leads to the same claim, so the push is retried through an outage.
pub(super) async fn push_branch(
    client: &Client,
    plan: &LandingPlan<'_>,
    watch: &IntentWatch<'_>,
    until: Monotonic,
) -> Result<(), Failure> {
    let reference = plan.land.resource.reference.as_str();
    let intent = watch.intent();
    let mut pause = RETRY_PAUSE;
    let mut last_reason = String::new();
    loop {
        let pushed = push::landing(&plan.git, plan.remote, &plan.commit, reference, intent);
        let Err(failure) = pushed else {
            return Ok(());
        };
        let is_temporary = push::is_temporary(&failure);
        if is_temporary || failure.code != ExitCode::Refused {
            // A gate that is down cannot report a stop, so ask the nodes whether the intent can still be claimed.
            watch.check_claimable().await?;
        }
        if !is_temporary || until.since(Monotonic::now()) <= pause {
            return Err(after_commit(failure, intent));
        }
        if failure.text != last_reason {
            client.report(Progress::RetryingPush(failure.text.clone()));
        }
        last_reason = failure.text;
        world::sleep(pause).await;
        pause = (pause * 2).min(RETRY_PAUSE_MAX);
    }
}

/// Adds a hint on how to continue after a failed push, because the decision still counts. A refusal by the gate is
/// returned unchanged.
pub(super) fn after_commit(failure: Failure, intent: IntentDigest) -> Failure {
    let first_step = match failure.code {
        ExitCode::Refused => return failure,
        ExitCode::Unavailable | ExitCode::Indeterminate => "find the party that is down with redlatch status",
        _ => failure.hint.as_deref().unwrap_or("remove that cause"),
    };
    let hint = format!("{first_step}; the decision still counts, so then {}", resume_hint(intent));
    failure.hint(hint)
}
