//! Lets the forge's CI test a commit in place of the sandbox.
//!
//! A runner does this for a check whose terms name a result of the CI. To start the CI, the runner pushes the commit to
//! a temporary, unprotected branch with a random name.
//!
//! ```text
//!   push the branch ─▶ read the newest result until it is final ─▶ remove the branch
//! ```

use std::process::ExitStatus;
use std::time::Duration;

use futures::future::BoxFuture;
use redlatch_base::Ignore;
use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_types::records::ForgeCi;
use redlatch_types::{Canonical, Digest};

use super::{Attest, CommandEnd, CommandRun};
use crate::client::random;
use crate::escape;
use crate::failure::Failure;
use crate::git::{Git, GitError, ObjectId};

/// The prefix of the temporary branches. They must be branches, because no CI starts for a ref below `refs/redlatch/`.
pub(crate) const BRANCHES: &str = "refs/heads/redlatch-ci/";
/// The pause between two reads grows with the wait, within these bounds.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(500);
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(20);
/// How long the push of a commit may take.
const PUSH_TIMEOUT: Duration = Duration::from_secs(5 * 60);
/// How long to wait if the CI reports no run at all, for example after `[skip ci]`. The wait is limited because it
/// occupies a slot of the runner.
const START_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// How long the removal of a branch may take.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(20);

/// Reads the results of the CI of one repository.
pub trait CiReader: std::fmt::Debug + Send + Sync {
    /// The newest result that `source` has for exactly this commit. `None` if there is no result yet. A run of a
    /// workflow is accepted only if a push to `branch` has started it.
    fn newest<'a>(
        &'a self,
        source: &'a ForgeCi,
        commit: &'a str,
        branch: &'a str,
    ) -> BoxFuture<'a, Result<Option<CiResult>, Failure>>;
}

/// A status, a check run, or a run of a workflow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CiResult {
    /// Its id on the forge.
    pub id: u64,
    /// The outcome as the forge names it, such as `success`. `None` while the CI still runs.
    pub conclusion: Option<String>,
    /// The page of the run.
    pub url: String,
}

impl CiResult {
    /// Only `success` passes. A skipped or neutral run has tested nothing, although GitHub's own rules accept it.
    fn has_passed(&self) -> bool {
        self.conclusion.as_deref() == Some("success")
    }
}

/// A branch on the forge. Dropping it removes the branch, so the branch is also removed when the job is cancelled.
struct CiBranch<'a> {
    git: Git,
    remote: &'a str,
    reference: &'a str,
}

impl CiBranch<'_> {
    fn push(&self, commit: &str) -> Result<(), GitError> {
        let options = ["push", "--no-follow-tags", "--no-verify", "--no-signed", "--recurse-submodules=no"];
        let update = format!("{commit}:{}", self.reference);
        self.git.run(&[&options[..], &["--end-of-options", self.remote, &update]].concat()).map(drop)
    }
}

impl Drop for CiBranch<'_> {
    fn drop(&mut self) {
        self.git = self.git.clone().within(REMOVAL_TIMEOUT);
        // Pushing no commit deletes the branch. A failure is ignored: each run has a branch name of its own, so a
        // leftover branch changes no later result.
        self.push("").ignore("a leftover branch changes no later result");
    }
}

/// Starts the CI for a commit, and waits for its result until the time limit. If the CI has already passed this commit,
/// returns that result without a push.
///
/// # Errors
/// [`Failure`] if the forge refuses the push or the token, or does not answer. That says nothing about the commit.
pub(super) async fn run(
    reader: &dyn CiReader,
    source: &ForgeCi,
    git: &Git,
    attest: &Attest,
    commit: &ObjectId,
) -> Result<CommandRun, Failure> {
    let started_at = world::now_unix_ms();
    let commit = commit.to_string();
    // The name is random, because an agent that knew it in advance could plant its own data in the CI's caches for that
    // branch.
    let reference = format!("{BRANCHES}{}", hex::encode(&random().0[..12]));
    let read = || reader.newest(source, &commit, reference.trim_start_matches("refs/heads/"));
    let mut result = read().await?;
    if !result.as_ref().is_some_and(CiResult::has_passed) {
        let branch =
            CiBranch { git: git.for_remote().within(PUSH_TIMEOUT), remote: &attest.repo, reference: &reference };
        branch.push(&commit)?;
        result = wait(read, result, Duration::from_secs(attest.time_limit)).await?;
    }
    let (end, state) = match &result {
        Some(newest) if newest.has_passed() => (CommandEnd::Exit(ExitStatus::default()), "success".to_owned()),
        Some(CiResult { conclusion: Some(conclusion), .. }) => {
            let conclusion = escape::line(&format!("{conclusion:.40}"));
            (CommandEnd::Stopped(format!("the forge's CI reports {conclusion}")), conclusion)
        }
        Some(_) => (CommandEnd::TimeLimit(attest.time_limit), "still running".to_owned()),
        None => {
            let waited = attest.time_limit.min(START_TIMEOUT.as_secs());
            (CommandEnd::TimeLimit(waited), format!("no result; a push to {BRANCHES}* must start it"))
        }
    };
    let url = result.map(|result| escape::line(&format!("{:.500}", result.url))).unwrap_or_default();
    Ok(CommandRun {
        end,
        started_at,
        ended_at: world::now_unix_ms().max(started_at),
        environment: Digest::of(&source.to_canonical()),
        log: format!("commit {commit}\n{source}: {state}\n{url}\n").into_bytes(),
    })
}

/// Polls the CI until it reports a finished result other than `earlier`, the result from before the push. So an old
/// failure does not end the new attempt. At the time limit, returns the answer of the last poll.
async fn wait<F: Future<Output = Result<Option<CiResult>, Failure>>>(
    read: impl Fn() -> F,
    mut earlier: Option<CiResult>,
    limit: Duration,
) -> Result<Option<CiResult>, Failure> {
    let begun = Monotonic::now();
    loop {
        let pause = (begun.elapsed() / 10).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX);
        world::sleep(pause.min(limit.saturating_sub(begun.elapsed()))).await;
        match read().await {
            answer if begun.elapsed() >= limit => return answer,
            Ok(None) if begun.elapsed() >= START_TIMEOUT => return Ok(None),
            Ok(result) if result == earlier => {}
            Ok(result @ Some(CiResult { conclusion: Some(_), .. })) => return Ok(result),
            Ok(result) => earlier = result,
            Err(failure) if failure.code == ExitCode::Unavailable => {}
            Err(failure) => return Err(failure),
        }
    }
}
