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

mod branch;
mod checks;
mod decision;
mod evidence;
mod follow;
mod gate_claim;
mod lfs;
mod location;
mod push_branch;
pub(crate) mod rebase;
mod relayed;
mod request;
mod resume;
mod revert;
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
use decision::Proposer;
use evidence::Evidence;
use follow::Follower;
use push_branch::{push_branch, push_wait};
use request::Route;

/// How long to wait for COMMIT, and then for the gate, if there is no `--wait` and persons do not decide.
const WAIT: Duration = Duration::from_secs(120);
/// How long to wait for the gate's report after the push.
const REPORT_WAIT: Duration = Duration::from_secs(10);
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

/// The resolved arguments. They are checked against source repository, journal and branch before anything is sent.
struct Plan<'a> {
    /// The source repository.
    git: Git,
    source: &'a Path,
    format: ObjectFormat,
    /// Path or URL of the gated repository.
    remote: &'a str,
    land: LandPayload,
    creates_protected_ref: bool,
    /// Whether a prepared or committed intent has reserved the branch.
    is_reserved: bool,
    commit: ObjectId,
    /// The commit that the caller has named, if `commit` is a rebase of it.
    rebased_from: Option<ObjectId>,
    evidence: Vec<Evidence>,
    executor: Option<&'a SubjectId>,
    mission: Option<MissionNumber>,
    start: Start,
    /// What the command asks for. A repeat with the same event id must ask for the same.
    request_digest: Digest,
    /// The time limit that the caller has set.
    wait: Option<Duration>,
    /// Whether persons decide if no grant reaches the landing.
    ask: bool,
    /// The waived checks, ascending.
    waived: Vec<Name>,
    pull_request: Option<PullRequestV1>,
    /// The gate whose service carries the landing.
    carrier: Option<SubjectId>,
}

impl Plan<'_> {
    /// The digests of the evidence, ascending.
    fn evidence_digests(&self) -> Vec<Digest> {
        Vec::from_iter(BTreeSet::from_iter(self.evidence.iter().map(|it| it.digest)))
    }

    /// An earlier attempt keeps its route. A new landing uses the queue if a service carries it.
    fn is_queued(&self) -> bool {
        match self.start {
            Start::Request(_) => true,
            Start::Resume(_) | Start::Found(..) => false,
            Start::Freeze(..) => self.carrier.is_some(),
        }
    }
}

/// What the clone and its remote say about a landing.
struct Resolved {
    commit: ObjectId,
    rebased_from: Option<ObjectId>,
    format: ObjectFormat,
    pull_request: Option<PullRequestV1>,
    /// The head of the branch, if the search for the branch has shown it.
    listed_head: Option<Vec<u8>>,
    /// The gate whose service carries the landing.
    carrier: Option<SubjectId>,
    /// Whether that service builds the commit that lands.
    is_built: bool,
}

/// How one attempt has ended, unless it has failed.
enum Attempt {
    /// The answer, and the failure that the gate reports after the push.
    Committed(Box<Landed>, Option<Failure>),
    /// The gate's service has stopped before the first intent, and the request is withdrawn.
    ServiceStopped,
}

/// Where a landing starts.
enum Start {
    /// With a new intent, on this version of the branch in the journal. If the version changes before COMMIT, the
    /// landing is refused.
    Freeze(Request, u64),
    /// With the intent of an earlier attempt, which the caller has named.
    Resume(IntentDigest),
    /// With an open intent for the same landing, which the command with this event id has frozen.
    Found(IntentDigest, EventId),
    /// With the landing request of an earlier attempt.
    Request(Digest),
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

/// Submits a request, and follows it.
async fn through_queue(
    client: &Client,
    who: (&Signer, &InForce),
    arguments: &Land,
    mut plan: Plan<'_>,
) -> Result<Attempt, Failure> {
    let (id, is_new) = request::submit(client, who, arguments, &mut plan).await?;
    client.report(Progress::Queued(id));
    Follower::new(client, who, &plan, id).run(arguments, is_new).await
}

/// Fills in what the clone says, and rebases the commit if no gate does. A name such as HEAD becomes an id, because
/// it may mean another commit later.
async fn complete(
    arguments: &mut Land,
    route: Route,
    client: &Client,
    signer: &Signer,
    in_force: &InForce,
) -> Result<Resolved, Failure> {
    let git = Git::in_folder(&arguments.source).with_lazy_fetch();
    let find_target = || {
        let remote = Remote::find(client, (signer, in_force), &git, arguments.repository.as_ref(), &arguments.repo)?;
        if !arguments.reference.is_empty() {
            return Ok(((arguments.reference.clone(), None), remote));
        }
        let protection = in_force.constitution.protection_of(&remote.name);
        let is_target = |it: &str| arguments.pull_request.is_none() && protection.covers(it);
        Ok::<_, Failure>((clone::branch(&git, &remote.address, is_target)?, remote))
    };
    let (target, named) = together(find_target, || git.named_commit(&arguments.commit));
    let (named, format) = named.map_err(no_source)?;
    let ((reference, listed_head), remote) = target?;
    let mut commit = named.clone();
    arguments.reference = reference;
    if arguments.rebase
        && (!arguments.evidence.is_empty() || arguments.intent.is_some() || arguments.event_id.is_some())
    {
        return Err(usage("--rebase makes another commit, so it takes no --evidence, --intent or --event-id"));
    }
    let branch = GitRef { repository: remote.name.clone(), reference: branch::name(&git, &arguments.reference)? };
    let carrier = request::carrier(client, (signer, in_force), (arguments, route), (&branch, &commit)).await?;
    let is_built = carrier.is_some() && arguments.queued_method() != LandingMethod::Exact;
    let mut pull_request = None;
    if let Some(number) = arguments.pull_request {
        let (request, merged) =
            relayed::candidate(&git, &remote, in_force, number, &branch.reference, client.reporter())?;
        commit = ObjectId::of_bytes(&request.head.0).filter(|_| is_built).map_or(merged, |(head, _)| head);
        pull_request = Some(request);
    }
    if arguments.rebase && !is_built {
        let branch = (remote.address.as_str(), branch.reference.as_str());
        commit = rebase::on_branch(&git, branch, &commit, format, client.reporter())?;
    }
    if commit != named {
        git.commit(&commit, format)?;
    }
    arguments.commit = commit.to_string();
    (arguments.repository, arguments.repo) = (Some(remote.name), remote.address);
    Ok(Resolved {
        rebased_from: (arguments.rebase && commit != named).then_some(named),
        commit,
        format,
        pull_request,
        listed_head,
        carrier,
        is_built,
    })
}

/// Gets one intent decided, and pushes its commit.
async fn attempt(client: &Client, signer: &Signer, in_force: &InForce, mut plan: Plan<'_>) -> Result<Attempt, Failure> {
    branch::check_moves(&plan)?;
    announce(client, &plan);
    let is_new = matches!(plan.start, Start::Freeze(..));
    send_candidate(client, signer, &plan, is_new)?;
    let mut checked = if is_new { checks::collect(client, signer, in_force, &plan).await? } else { Checked::default() };
    if !checked.evidence.is_empty() {
        // The gate may have removed a ref that nothing named during the checks.
        plan.evidence.append(&mut checked.evidence);
        push_candidate(&plan, (signer, *client.signed_status().await?.scope()))?;
    }
    let plan = &plan;
    let proposer = Proposer { client, signer, in_force, plan, checked };
    let (mut watch, commit_leaf) = proposer.commit().await?;
    let intent = watch.intent();
    // The wait for COMMIT may have used up the deadline.
    client.restart_deadline();
    let transaction = commit_leaf.transaction;
    let is_relayed = in_force.relayed.contains(plan.land.resource.repository.as_str());
    let landed_at = match plan.start {
        Start::Resume(_) | Start::Found(..) => gate_claim::landed_at(client, transaction).await,
        Start::Freeze(..) | Start::Request(_) => None,
    };
    let outcome = if let Some(position) = landed_at {
        // Git refuses to push a commit again after a later landing.
        Some((position, OutcomeKind::Done))
    } else if is_relayed {
        let wait = push_wait(client, plan, &watch, &commit_leaf);
        Some(relayed::outcome(client, &watch, plan, transaction, wait).await?)
    } else {
        let until = Monotonic::now().plus(push_wait(client, plan, &watch, &commit_leaf));
        push_branch(client, plan, &watch, until).await?;
        gate_claim::check(client, &plan.land.resource, transaction, until).await?;
        client.report(Progress::Pushed);
        watch.outcome(REPORT_WAIT).await?
    };
    let addresses = location::addresses(&plan.git, plan.remote);
    Ok(report(plan, (&plan.land.old, &plan.commit), (intent, &commit_leaf), outcome, (&addresses, is_relayed)))
}

/// Reports what is about to land, and how the landing starts.
fn announce(client: &Client, plan: &Plan<'_>) {
    client.report(Progress::Landing(plan.commit.to_string(), plan.land.resource.clone()));
    if let Start::Found(intent, event_id) = plan.start {
        client.report(Progress::EventId(event_id));
        client.reporter().notice(format!("continuing your open intent {intent}"));
    } else if plan.is_reserved && !plan.is_queued() {
        // Otherwise only PREPARE would show it.
        client.report(Progress::BranchReserved);
    }
    if plan.creates_protected_ref {
        client.reporter().notice(format!(
            "{} does not exist yet: this landing creates it, and it is protected",
            plan.land.resource.reference
        ));
    }
}

/// Sends the commit, its evidence and its Git LFS content to the gated repository. A new landing must move the branch
/// forward.
fn send_candidate(client: &Client, signer: &Signer, plan: &Plan<'_>, is_new: bool) -> Result<(), Failure> {
    let scope = client.rosters().scope();
    if is_new {
        branch::complete_history(plan, client.reporter())?;
    }
    let inspect = || {
        if is_new {
            branch::check_moves_forward(plan)?;
        }
        // The forge has the files of a pull request already.
        Ok::<_, Failure>(plan.pull_request.is_none() && lfs::may_add_content(plan)?)
    };
    let (pushed, may_add_lfs) = together(|| push_candidate(plan, (signer, scope)), inspect);
    client.report(Progress::CandidatePushed(pushed?));
    if may_add_lfs? {
        lfs::upload(client, plan)?;
    }
    Ok(())
}

/// Checks the source repository, the journal and the branch.
async fn plan<'a>(
    arguments: &'a Land,
    resolved: Resolved,
    client: &Client,
    signer: &Signer,
    in_force: &InForce,
) -> Result<Plan<'a>, Failure> {
    let Resolved { commit, format, is_built, .. } = resolved;
    let git = Git::in_folder(&arguments.source).with_lazy_fetch();
    let resource = GitRef {
        repository: arguments.repository.clone().ok_or_else(|| signer.no_repository())?,
        reference: branch::name(&git, &arguments.reference)?,
    };
    // A repeat is the same request if commit and branch are the same, whatever names the user gave for them.
    let mut content = [resource.to_canonical(), commit.bytes().to_vec()].concat();
    content.extend(arguments.mission.iter().flat_map(|it| it.0.to_be_bytes()));
    let request_digest = Digest::of(&content);
    let request = client.request(signer, arguments.event_id, request_digest);
    let (request, first) = request.await?;
    // An earlier push may have moved the branch already, so its current head does not matter.
    let earlier = resume::earlier(client, first, arguments.intent, (&resource, &commit)).await?;
    let (start, land, is_reserved) = if let Some((start, land)) = earlier {
        (start, land, false)
    } else {
        if let Some(mission) = arguments.mission {
            mission::check_landing(client, mission, arguments.step, resource.id()).await?;
        }
        let listed = resolved.listed_head;
        let read_head = || push::remote_head(&git, &arguments.repo, resource.reference.as_str(), format);
        let (old, state) = branch::state(client, &resource, (listed, is_built), read_head).await?;
        let land = LandPayload { resource, old: Bytes(old), new: Bytes(commit.bytes().to_vec()) };
        (Start::Freeze(request, state.store_version), land, state.reserved_by.is_some())
    };
    let organism = client.genesis.organism_id();
    let subjects = &in_force.subjects;
    let evidence = evidence::read(&arguments.evidence, &land, organism, subjects)?;
    Ok(Plan {
        git,
        source: &arguments.source,
        format,
        remote: &arguments.repo,
        waived: Vec::from_iter(BTreeSet::from_iter(arguments.waive.clone())),
        pull_request: resolved.pull_request,
        carrier: resolved.carrier,
        creates_protected_ref: land.old.0.is_empty() && in_force.constitution.protects(&land.resource),
        is_reserved,
        land,
        commit,
        rebased_from: resolved.rebased_from,
        evidence,
        executor: arguments.executor.as_ref(),
        mission: arguments.mission,
        start,
        request_digest,
        ask: arguments.ask,
        wait: arguments.wait.map(|it| it.min(TIME_LIMIT_MAX)),
    })
}

/// The failure of the first call of git in the source repository.
fn no_source(error: GitError) -> Failure {
    let failure = Failure::from(error);
    match failure.hint {
        Some(_) => failure,
        None => failure.hint("run this command in a git repository, or name one with --source"),
    }
}

/// Pushes the candidate and its evidence to the gate, signed by this subject. Returns the candidate's ref.
fn push_candidate(plan: &Plan<'_>, seal: Seal<'_>) -> Result<String, Failure> {
    let remote = Remote { name: plan.land.resource.repository.clone(), address: plan.remote.to_owned() };
    let mut refs = vec![Stored::candidate(&plan.commit)];
    for evidence in &plan.evidence {
        refs.push(Stored::blob(&plan.git, EVIDENCE, &evidence.bytes)?);
    }
    push::store(&plan.git, &remote, &refs, seal)?;
    Ok(refs.swap_remove(0).reference)
}

fn resume_hint(intent: IntentDigest) -> String {
    format!("continue with redlatch land … --intent {intent}")
}

fn report(
    plan: &Plan<'_>,
    (old, commit): (&Bytes, &ObjectId),
    (intent, commit_leaf): (IntentDigest, &CommitLeaf),
    outcome: Option<(u64, OutcomeKind)>,
    (addresses, is_relayed): (&location::Addresses, bool),
) -> Attempt {
    let outcome_word = outcome.map_or("not_reported_yet", |(_, kind)| kind.word());
    let failure = outcome.and_then(|(_, kind)| outcome_failure(&plan.land.resource, intent, kind));

    let answer = Landed {
        intent,
        transaction: commit_leaf.transaction.to_string(),
        marker: commit_leaf.marker.0.into(),
        position: commit_leaf.position.into(),
        repository: plan.land.resource.repository.to_string(),
        r#ref: plan.land.resource.reference.to_string(),
        old: hex::encode(&old.0),
        new: commit.to_string(),
        outcome: outcome_word.to_owned(),
        outcome_position: outcome.map(|(position, _)| Decimal(position)),
        creates_protected_ref: plan.creates_protected_ref,
        location: location::of(&plan.git, (addresses, plan.land.resource.reference.as_str()), commit, is_relayed),
    };
    Attempt::Committed(Box::new(answer), failure)
}

/// The failure for an outcome other than `done`. Git accepted the push, but something else has moved the branch since.
fn outcome_failure(branch: &GitRef, intent: IntentDigest, outcome: OutcomeKind) -> Option<Failure> {
    let GitRef { repository, reference } = branch;
    let text = match outcome {
        OutcomeKind::Done => return None,
        OutcomeKind::Failed => {
            format!("the git gate reports that {reference} of {repository} is not at the commit")
        }
        OutcomeKind::OutcomeUnknown => {
            format!("the git gate cannot tell whether the commit landed on {reference} of {repository}")
        }
    };
    let hint = format!("look at the branch, then run redlatch intent show {intent}");
    Some(Failure::new(ExitCode::Error, text).hint(hint))
}
