//! Gets a commit decided, and then moves its branch.
//!
//! ```text
//!   candidate, evidence, Git LFS ─▶ gate
//!   named checks ─▶ runners ─▶ receipts ─▶ FreezeIntent ─▶ authorized ▸ prepared ▸ committed
//!   branch, with the intent ─▶ gate ◀───────────────────────────────────────────────┘
//! ```
//!
//! This call only proposes and pushes: the nodes decide, and the git gate moves the branch. If the call gives up before
//! COMMIT, it withdraws the intent.
//!
//! A landing takes these steps:
//!
//! 1. `target` resolves repository, branch and commit, once. For each attempt, it makes a candidate and a `plan`.
//!    Before that, `route::queue_gate` checks whether the gate runs a service for the landing queue. Such a service
//!    rebases or merges the commit itself, so the candidate depends on the answer.
//! 2. `LandingRoute::choose` gives a new landing to that service, if there is one. A repeated landing keeps the route,
//!    queued or direct, that it had before.
//! 3. `queued` hands the plan to the gate's service, which makes all steps after the diagram's first line
//!    (see [`crate::queue_driver::QueueDriver`]). Without that service, `direct` makes those steps in this process.
//! 4. `answer` describes the moved branch. After a failure, `retries` decides whether another attempt follows.

mod answer;
mod basis;
mod branch;
mod checks;
mod direct;
mod evidence;
mod lfs;
mod plan;
mod queued;
pub(crate) mod rebase;
mod relayed;
mod resume;
mod retries;
mod revert;
mod route;
mod send;
mod target;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_types::records::LandingMethod;
use redlatch_types::{EventId, IntentDigest, MissionNumber, Name, SubjectId};

use crate::answer::{LandedCommit, QueueEntry};
use crate::client::Client;
use crate::failure::{Failure, FailureWithAnswer};
use crate::intent::cause::ProposalBaseline;
use crate::progress::Progress;
use answer::AttemptEnd;
pub use basis::LandingBasis;
use plan::{LandingCaller, LandingPlan};
use retries::{AttemptOptions, FailedAttempt, Retries, RetryDecision};
use route::{AllowedRoutes, LandingRoute};
use target::{LandingCandidate, LandingTarget};

/// How long to wait for COMMIT, and then for the gate, if there is no `--wait` and persons do not decide.
const WAIT: Duration = Duration::from_secs(120);
/// The first pause before retrying a step that has failed because of an outage.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// How long persons have to decide, without `--wait`.
const REVIEW_TIME: Duration = Duration::from_secs(60 * 60);
/// How long a signed command is valid, in state time.
const COMMAND_TTL_MS: u64 = 10 * 60 * 1_000;

/// What to land, and where.
#[derive(Clone, Debug)]
pub struct Land {
    /// Path or URL of the gated repository. If empty, it is taken from the configuration or from the remote of
    /// `source`.
    pub repo: String,
    /// The repository's name in grants. Not needed if it follows from `repo`, or if the subject may use only one
    /// repository.
    pub repository: Option<Name>,
    /// The branch: main, or refs/heads/main. If empty, the upstream of the current branch, or else the default branch.
    pub reference: String,
    /// The commit to land: an id, a branch, or any other name that git resolves in `source`.
    pub commit: String,
    /// Local repository that contains the commit.
    pub source: PathBuf,
    /// Evidence for exactly this commit: gate receipts, or in-toto attestations in DSSE envelopes.
    pub evidence: Vec<PathBuf>,
    /// Subject name of the gate that moves the branch. Not needed if the repository has only one gate.
    pub executor: Option<SubjectId>,
    /// Land for the current position of this mission.
    pub mission: Option<MissionNumber>,
    /// Number of the mission's current step. Leave it out in a branch of the mission.
    pub step: Option<u64>,
    /// Continue with this frozen intent instead of freezing a new one.
    pub intent: Option<IntentDigest>,
    /// How long to wait for COMMIT, and then for the gate. Default: 120 seconds, or as long as the intent lives
    /// (one hour) if persons decide.
    pub wait: Option<Duration>,
    /// Event id of an earlier attempt: continue with the intent that it froze.
    pub event_id: Option<EventId>,
    /// Let persons decide if no grant covers the landing.
    pub ask: bool,
    /// If the branch has moved on, rebase the commit on it, and land the result.
    pub rebase: bool,
    /// Create the branch even if its name looks like a typo for the default branch.
    pub new_branch: bool,
    /// Named checks to skip. Persons then decide the landing.
    pub waive: Vec<Name>,
    /// Land this pull request of the forge in place of `commit`: its head, or a merge commit on the branch.
    pub pull_request: Option<u64>,
    /// How the landing queue builds the commit. Setting this requires the queue. Default: a rebase with `rebase`, a
    /// merge for a pull request, or else exact.
    pub method: Option<LandingMethod>,
    /// If this is set and `wait` is not, a request in the landing queue lives for seven days, and the call waits that
    /// long.
    pub is_durable: bool,
}

impl Land {
    /// Lands a commit of the repository in the current folder, without evidence.
    pub fn new(repo: &str, reference: &str, commit: &str) -> Land {
        Land {
            repo: repo.to_owned(),
            repository: None,
            reference: reference.to_owned(),
            commit: commit.to_owned(),
            source: PathBuf::from("."),
            evidence: Vec::new(),
            executor: None,
            mission: None,
            step: None,
            intent: None,
            wait: None,
            event_id: None,
            ask: false,
            rebase: false,
            new_branch: false,
            waive: Vec::new(),
            pull_request: None,
            method: None,
            is_durable: false,
        }
    }

    /// The method of the request in the queue. A pull request with evidence lands exactly as it is, because the
    /// evidence would not apply to a new merge commit.
    fn queued_method(&self) -> LandingMethod {
        self.method.unwrap_or(match self.pull_request {
            _ if self.rebase => LandingMethod::Rebase,
            Some(_) if self.evidence.is_empty() => LandingMethod::Merge,
            _ => LandingMethod::Exact,
        })
    }
}

impl Client {
    /// Lands a commit, and waits until its branch has moved.
    ///
    /// If the gate's service can take the landing, the call puts a request into the landing queue, and follows it.
    /// Otherwise the call proposes the landing, waits for its decision, and pushes the commit through the gate. If the
    /// subject has an open request or intent for the same landing, the call continues it.
    ///
    /// # Errors
    /// A refusal, an outage, or an unknown outcome. The error also has the answer if git has accepted the push, and the
    /// gate then reports that the branch is not at the commit.
    ///
    /// # Examples
    /// Rebase if another landing came first, and ask persons if no grant covers the landing:
    ///
    /// ```no_run
    /// use redlatch_client::land::Land;
    /// use redlatch_client::{Client, Failure, FailureCause};
    ///
    /// async fn land_head(client: &Client) -> Result<(), Failure> {
    ///     let mut request = Land::new("/srv/git/demo.git", "main", "HEAD");
    ///     loop {
    ///         let Err(failure) = client.land(&request).await.map_err(Failure::from) else {
    ///             return Ok(());
    ///         };
    ///         match failure.cause {
    ///             Some(FailureCause::AlreadyLanded) => return Ok(()),
    ///             Some(FailureCause::BranchMoved) if !request.rebase => request.rebase = true,
    ///             Some(FailureCause::NoGrant) if !request.ask => request.ask = true,
    ///             _ => return Err(failure),
    ///         }
    ///     }
    /// }
    /// ```
    pub async fn land(&self, request: &Land) -> Result<LandedCommit, FailureWithAnswer<LandedCommit>> {
        let mut attempt = LandingAttempt::begin(self.for_call().await?).await?;
        let target = LandingTarget::resolve(&attempt.caller, request)?;
        let mut retries = Retries::new(request);
        let mut previous = None;
        loop {
            let candidate = target.candidate(&attempt.caller, AllowedRoutes::Both, previous.as_ref()).await?;
            let ending = attempt.run(&target, &candidate, retries.options()).await;
            retries.spend(attempt.started.elapsed());
            let client = match ending {
                Ok(AttemptEnd::Committed { answer, failure }) => {
                    return FailureWithAnswer::unless(
                        failure.map(|failure| attempt.caller.client.with_event_id(failure)),
                        *answer,
                    );
                }
                Ok(AttemptEnd::ServiceStopped) => {
                    retries.after_service_stop();
                    attempt.report_retry("the git gate's service has stopped");
                    attempt.caller.client
                }
                Err(failed) => {
                    let retry = retries.after(&failed);
                    attempt.retry_or_fail(retry, failed.failure).await?;
                    attempt.caller.client.for_call().await?
                }
            };
            attempt = LandingAttempt::begin(client).await?;
            previous = Some(candidate);
        }
    }

    /// Puts a landing into the queue, and returns at once. Without `wait`, the request lives for seven days.
    ///
    /// # Errors
    /// [`Failure`] if the journal refuses the request, or if no gate's service runs.
    pub async fn request_landing(&self, request: &Land) -> Result<QueueEntry, Failure> {
        let caller = &LandingCaller::new(self.for_call().await?).await?;
        let target = LandingTarget::resolve(caller, request)?;
        let candidate = target.candidate(caller, AllowedRoutes::Queued, None).await?;
        let options = AttemptOptions { is_durable: true, may_find_intent: false, ..AttemptOptions::first(request) };
        let mut plan = target.plan(caller, &candidate, options).await?;
        check_new_name(&plan)?;
        let submitted = match LandingRoute::choose(caller, &plan, options).await? {
            LandingRoute::Queued(start) => queued::submit(caller, &mut plan, start).await,
            LandingRoute::Direct(_) => {
                Err(Failure::usage("this intent has no landing request").hint("continue it without --detach"))
            }
        };
        let id = submitted.map_err(|it| caller.client.with_event_id(it))?.id;
        queued::warn_without_grant(caller, &plan);
        let mut entry = self.landing_request(id).await?;
        entry.next.get_or_insert_with(|| format!("redlatch queue show {id}"));
        Ok(entry)
    }

    /// Gets the named checks of a landing run, without proposing it. The gate must have the commit.
    pub(crate) async fn pass_checks(&self, request: Land) -> Result<(), Failure> {
        let caller = &LandingCaller::new(self.for_call().await?).await?;
        let target = LandingTarget::resolve(caller, &request)?;
        let candidate = target.candidate(caller, AllowedRoutes::Direct, None).await?;
        let plan = target.plan(caller, &candidate, AttemptOptions::first(&request)).await?;
        checks::collect(caller, &plan).await.map(drop)
    }
}

/// One attempt to land, under the rules that are in force at its start.
struct LandingAttempt {
    started: Monotonic,
    caller: LandingCaller,
    baseline: ProposalBaseline,
}

impl LandingAttempt {
    async fn begin(client: Client) -> Result<LandingAttempt, Failure> {
        let started = Monotonic::now();
        let caller = LandingCaller::new(client).await?;
        let baseline = ProposalBaseline::of(&caller.client, &caller.rules).await?;
        Ok(LandingAttempt { started, caller, baseline })
    }

    /// Plans the landing, chooses its route, and follows that route to the end.
    async fn run(
        &self,
        target: &LandingTarget<'_>,
        candidate: &LandingCandidate,
        options: AttemptOptions,
    ) -> Result<AttemptEnd, FailedAttempt> {
        let caller = &self.caller;
        let plan = target.plan(caller, candidate, options).await?;
        check_new_name(&plan)?;
        let route = LandingRoute::choose(caller, &plan, options).await?;

        let is_repeat = !plan.is_new();
        let creates_ref = plan.creates_ref();
        let has_found_intent = matches!(route, LandingRoute::Direct(direct::DirectStart::Found(..)));
        let ending = match route {
            LandingRoute::Queued(start) => Box::pin(queued::land(caller, plan, start)).await,
            LandingRoute::Direct(start) => direct::land(caller, plan, start).await,
        };
        ending.map_err(|failure| FailedAttempt { failure, is_repeat, creates_ref, has_found_intent })
    }

    /// Waits until the next attempt may begin. Returns the failure if no further attempt follows.
    async fn retry_or_fail(&self, retry: RetryDecision, failure: Failure) -> Result<(), Failure> {
        let client = &self.caller.client;
        let failure = client.with_event_id(failure);
        match retry {
            RetryDecision::Never => return Err(failure),
            RetryDecision::AfterPause => world::sleep(RETRY_PAUSE).await,
            RetryDecision::WithNewIntent => self.report_retry("the earlier intent has ended"),
            RetryDecision::IfOrganismChanged => {
                if !self.baseline.allow_another_proposal(client, &failure).await {
                    return Err(failure);
                }
                self.report_retry("a change to the organism came between");
            }
        }
        Ok(())
    }

    fn report_retry(&self, cause: &str) {
        self.caller.client.report(Progress::ProposingAgain(cause.to_owned()));
    }
}

/// Refuses to create a branch whose name looks like a typo for the default branch. Skips the test if `new_branch` is
/// set. Also skips it in a mission, because persons have confirmed the mission's branches.
fn check_new_name(plan: &LandingPlan<'_>) -> Result<(), Failure> {
    let is_confirmed = plan.arguments.new_branch || plan.arguments.mission.is_some();
    if plan.is_new() && plan.creates_ref() && !is_confirmed {
        branch::check_new_name(&plan.git, plan.remote, plan.land.resource.reference.as_str())?;
    }
    Ok(())
}
