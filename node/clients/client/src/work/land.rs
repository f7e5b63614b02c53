//! Gets a commit decided, and then moves its branch.
//!
//! ```text
//!   candidate, evidence, Git LFS ─▶ gate
//!   named checks ─▶ runners ─▶ receipts ─▶ FreezeIntent ─▶ authorized ▸ prepared ▸ committed
//!   branch, with the intent ─▶ gate ◀───────────────────────────────────────────────┘
//! ```
//!
//! A gate is the program in front of a git repository that moves a branch only for a committed intent. This call
//! only proposes and pushes: the nodes decide, and the gate moves the branch. If the call gives up before COMMIT, it
//! withdraws the intent.
//!
//! If the gate's service runs, that service makes all steps after the first line. This call then submits a request
//! (`request`), and reports its steps (`follow`).

mod answer;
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
mod revert;
mod route;
mod send;
mod target;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use checks::Checked;
use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_gate::push::EVIDENCE;
use redlatch_types::records::{GitRef, LandPayload, LandingMethod, OutcomeKind, PullRequestV1};
use redlatch_types::{Bytes, Canonical, Digest, EventId, IntentDigest, MissionNumber, Name, Refusal, SubjectId};

use crate::answer::{Decimal, Landed, QueueEntry};
use crate::client::request::Request;
use crate::client::{Client, Signer, TIME_LIMIT_MAX};
use crate::clone::{self, Remote};
use crate::environment::together;
use crate::failure::{Failure, Unsuccessful, usage};
use crate::git::{Git, GitError, ObjectFormat, ObjectId};
use crate::in_force::InForce;
use crate::intent::cause::Circumstances;
use crate::intent::watch::CommitLeaf;
use crate::progress::Progress;
use crate::push;
use crate::push::{Seal, Stored};
use crate::work::mission;
use answer::{self as location, *};
use decision::Proposer;
use direct::{attempt, decision, gate_claim, push_branch};
use evidence::Evidence;
use follow::Follower;
use plan::*;
use push_branch::{push_branch, push_wait};
use queued::{self as request, follow, through_queue};
use route::Route;
use send::*;
use target::*;

/// How long to wait for COMMIT, and then for the gate, if there is no `--wait` and persons do not decide.
const WAIT: Duration = Duration::from_secs(120);
/// First pause before a step is retried that an outage has prevented.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// How often a landing is rebased at most.
const RACES_MAX: u32 = 64;

/// What to land, and where.
#[derive(Clone, Debug)]
pub struct Land {
    /// Path or URL of the gated repository. If empty, the configuration or the remote of `source` says it.
    pub repo: String,
    /// The repository's name in grants. Not needed if `repo` tells it, or if the subject may use only one.
    pub repository: Option<Name>,
    /// The branch: main, or refs/heads/main. If empty, the one that the current branch follows, or else the default branch.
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
    /// Let persons decide if no grant reaches the landing.
    pub ask: bool,
    /// If the branch has moved on, rebase the commit on it, and land the result.
    pub rebase: bool,
    /// Create the branch even if its name looks like a slip of the default branch.
    pub new_branch: bool,
    /// Named checks without which persons are to decide.
    pub waive: Vec<Name>,
    /// Land this pull request of the forge in place of `commit`: its head, or a merge commit on the branch.
    pub pull_request: Option<u64>,
    /// A method that needs the landing queue. Default: a rebase with `rebase`, a merge for a pull request, or else exact.
    pub method: Option<LandingMethod>,
    /// Without `wait`, a request in the landing queue lives for seven days, and the call waits that long.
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

    /// The method of the request in the queue. Evidence is about one commit.
    fn queued_method(&self) -> LandingMethod {
        self.method.unwrap_or(match self.pull_request {
            _ if self.rebase => LandingMethod::Rebase,
            Some(_) if self.evidence.is_empty() => LandingMethod::Merge,
            _ => LandingMethod::Exact,
        })
    }
}

impl Client {
    /// Proposes a landing, waits for its decision, and pushes the commit through the gate. If the subject has an open
    /// intent for the same landing, the call continues that intent.
    ///
    /// # Errors
    /// A refusal, an outage, or an unknown outcome. The error also has the answer if git has accepted the push, and the
    /// gate then reports that the branch is not at the commit.
    ///
    /// # Examples
    /// Rebase if another landing came first, and ask persons if no grant reaches the landing:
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
    pub async fn land(&self, request: &Land) -> Result<Landed, Unsuccessful<Landed>> {
        let (answer, failure) = land(self.for_call().await?, request.clone()).await?;
        Unsuccessful::unless(failure, answer)
    }

    /// Puts a landing into the queue, and returns at once. Without `wait`, the request lives for seven days.
    ///
    /// # Errors
    /// [`Failure`] if the journal refuses the request, or if no gate's service runs.
    pub async fn request_landing(&self, request: &Land) -> Result<QueueEntry, Failure> {
        let client = &self.for_call().await?;
        let mut request = Land { is_durable: true, ..request.clone() };
        let (signer, in_force) = &client.signer().await?;
        let resolved = complete(&mut request, Route::Queue, client, signer, in_force).await?;
        let mut plan = plan(&request, resolved, client, signer, in_force).await?;
        check_new_name(&request, &plan)?;
        let submitted = request::submit(client, (signer, in_force), &request, &mut plan).await;
        let (id, _) = submitted.map_err(|it| client.with_event_id(it))?;
        request::warn_without_grant(client, (signer, in_force), &plan);
        let mut entry = self.landing_request(id).await?;
        entry.next.get_or_insert_with(|| format!("redlatch queue show {id}"));
        Ok(entry)
    }

    /// Gets the named checks of a landing run, without proposing it. The gate must have the commit.
    pub(crate) async fn pass_checks(&self, mut request: Land) -> Result<(), Failure> {
        let client = &self.for_call().await?;
        let (signer, in_force) = &client.signer().await?;
        let resolved = complete(&mut request, Route::Direct, client, signer, in_force).await?;
        let plan = plan(&request, resolved, client, signer, in_force).await?;
        checks::collect(client, signer, in_force, &plan).await.map(drop)
    }
}

/// The answer, and the failure that the gate reports after the push. Begins again if a change to the organism voids the
/// intent, or if another landing came first and this one can follow it.
async fn land(mut client: Client, mut arguments: Land) -> Result<(Landed, Option<Failure>), Failure> {
    let mut races = 0;
    let mut was_drift = false;
    let mut original = None;
    let mut may_continue = arguments.intent.is_none() && arguments.event_id.is_none();
    loop {
        let started = Monotonic::now();
        let (signer, in_force) = client.signer().await?;
        let circumstances = Circumstances::of(&client, &in_force).await?;
        let mut resolved = complete(&mut arguments, Route::Any, &client, &signer, &in_force).await?;
        original = original.or(resolved.rebased_from);
        resolved.rebased_from = original.clone();
        let mut may_propose = true;
        let mut was_found = false;
        let mut creates_ref = false;
        let attempted = async {
            let mut plan = plan(&arguments, resolved, &client, &signer, &in_force).await?;
            may_propose = matches!(plan.start, Start::Freeze(..));
            creates_ref = plan.land.old.0.is_empty();
            check_new_name(&arguments, &plan)?;
            if may_continue && let Some(found) = resume::open_intent(&client, &signer, &plan).await? {
                (plan.start, was_found) = (found, true);
            }
            if plan.is_queued() {
                Box::pin(through_queue(&client, (&signer, &in_force), &arguments, plan)).await
            } else {
                attempt(&client, &signer, &in_force, plan).await
            }
        };
        let attempted = attempted.await;
        let wait = arguments.wait.map(|it| it.saturating_sub(started.elapsed()));
        let failure = match attempted {
            Ok(Attempt::Committed(answer, failure)) => {
                return Ok((*answer, failure.map(|it| client.with_event_id(it))));
            }
            Ok(Attempt::ServiceStopped) => {
                client.report(Progress::ProposingAgain("the git gate's service has stopped".to_owned()));
                (arguments.wait, arguments.intent, arguments.event_id) = (wait, None, None);
                continue;
            }
            Err(failure) => client.with_event_id(failure),
        };
        // A new branch names the head of the branch that it has left. If that one moves, the commit needs no rebase.
        let may_follow = arguments.rebase || arguments.pull_request.is_some() || creates_ref;
        // The first decline in a repository refuses its open landings.
        let has_lost = may_follow && races < RACES_MAX && branch::has_lost_a_race(&failure, &mut was_drift)
            || races == 0 && failure.refusal == Some(Refusal::WrongVariant);
        if !may_propose || wait == Some(Duration::ZERO) {
            return Err(failure);
        } else if has_lost {
            races += 1;
            world::sleep(RETRY_PAUSE).await;
        } else if was_found && (failure.is_caused_by_outage() || failure.refusal == Some(Refusal::Expired)) {
            may_continue = false;
            client.report(Progress::ProposingAgain("the earlier intent has ended".to_owned()));
        } else if circumstances.allow_another_proposal(&client, &failure).await {
            let cause = "a change to the organism came between";
            client.report(Progress::ProposingAgain(cause.to_owned()));
        } else {
            return Err(failure);
        }
        (arguments.wait, arguments.event_id) = (wait, None);
        client = client.for_call().await?;
    }
}

/// Refuses a new branch whose name looks like a slip. Persons have confirmed the branches of a mission.
fn check_new_name(arguments: &Land, plan: &Plan<'_>) -> Result<(), Failure> {
    let is_new = matches!(plan.start, Start::Freeze(..)) && plan.land.old.0.is_empty();
    if is_new && !arguments.new_branch && arguments.mission.is_none() {
        branch::check_new_name(&plan.git, plan.remote, plan.land.resource.reference.as_str())?;
    }
    Ok(())
}
