//! Takes the landing requests of one repository through the landing queue. The service of a git gate runs this code.
//!
//! The service performs each step of a request, such as building the commit or moving the ref, and reports it to the
//! journal in a signed `QueueAct`.
//!
//! The journal names the next step of each request, so the service stores nothing. After a restart, the service
//! continues where the previous process has stopped. If a second service runs, it only repeats steps.

mod forge;
mod lines;
mod packs;
mod size;
#[cfg(test)]
mod tests;
mod trouble;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::exit::ExitCode;
use redlatch_base::routine::Routine;
use redlatch_base::world::{self, Monotonic};
use redlatch_gate::GateError;
use redlatch_gate::push::{CANDIDATES, EVIDENCE};
use redlatch_journal::queue::{QueueStep, QueuedRequest};
use redlatch_link::fetch_checks::{checked_fetch, reports_missing_or_bad_objects};
use redlatch_link::rebuild::{BuildError, Rebuild, has_conflict};
use redlatch_proto::v1;
use redlatch_proto::v1::support_request::Support;
use redlatch_types::limits::REQUEST_REMARKS_MAX;
use redlatch_types::records::{
    AuthorityVariant, BuildResult, CandidateBuild, LandPayload, LandingMethod, ParentRequest, QueueAct, RequestEnd,
    Text,
};
use redlatch_types::{Bytes, Digest, IntentDigest, Name, Refusal};

use crate::checks::receipt_in;
use crate::client::{Client, SubjectSigner};
use crate::failure::{Failure, FailureCause, refused};
use crate::git::{Git, GitError, ObjectId, listed_refs};
use crate::in_force::InForce;
use crate::intent::cause::{CommitProspect, RefusalCause};
use crate::intent::watch::IntentWatch;
use crate::lost_changes::BuildCommits;
use crate::push;
use crate::work::queue::QueueListing;

pub use forge::{ForgeLanding, ListedCommit, PullRequests};
use lines::ChangedLinesCache;
use packs::{PackContents, PackSender};
use trouble::StuckBranches;

/// Pause before a step is repeated, and between two heartbeats to the leader.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Longest pause between two tries at a step that asks a forge.
const FORGE_PAUSE_MAX: Duration = Duration::from_secs(120);
/// How long a request waits while the journal refuses its decision as unauthorized, expired or over budget. Then the
/// request ends, because it keeps the other requests waiting.
const DECISION_WAIT: Duration = Duration::from_secs(120);
/// How often the service asks again for the findings of verifiers that have rejected a request. The findings matter,
/// because a request that is only too large goes to persons.
const FINDINGS_ASKS_MAX: usize = 10;
/// Pause before a request's second intent during an outage. The pause doubles with each further intent, at most eight
/// times, because the sentinel limits the rate of intents.
const OUTAGE_PAUSE: Duration = Duration::from_secs(10);
/// Makes `for-each-ref` print what `ls-remote` prints.
const REF_FORMAT: &str = "--format=%(objectname)%09%(refname)";

/// Moves a ref directly, without a push, in a repository whose git gate consists of hooks. It makes the same checks as
/// the hooks.
pub trait RefMover: Send + Sync {
    /// Called when the ballot of a landing begins. It may save time by already making the checks that depend only on
    /// the landing's old and new commit.
    fn prepare(&self, _land: &LandPayload, _intent: IntentDigest) {}

    /// Claims a committed landing, moves its ref, and reports the outcome. Returns `false`, and does nothing, if the
    /// landing needs a push. The call blocks, so that a service finishes the move before it shuts down.
    ///
    /// # Errors
    /// [`GateError`] if the ref has not moved, or if its outcome is not reported yet.
    fn land(&self, git: &Git, land: &LandPayload, intent: IntentDigest) -> Result<bool, GateError>;
}

/// A repository on a forge.
#[derive(Clone)]
pub struct ForgeRemote {
    /// A git command that logs in to the forge.
    pub remote: Git,
    /// The repository's URL.
    pub url: String,
}

/// The repository whose landing queue a service drives.
#[derive(Clone)]
pub struct GatedRepository {
    /// The gated repository itself, or a relay's bare copy of it.
    pub git: Git,
    /// For a relay: the repository on the forge.
    pub forge: Option<ForgeRemote>,
    /// For a relay: the pull requests of the forge.
    pub pull_requests: Option<Arc<dyn PullRequests>>,
    /// For a gate with hooks: lands without a push.
    pub mover: Option<Arc<dyn RefMover>>,
}

impl GatedRepository {
    /// For a relay, fetches the object with this id or ref from the forge, unless the local copy has it. Does nothing
    /// for a gate with hooks.
    fn fetch(&self, name: &str) -> Result<(), GitError> {
        if let Some(ForgeRemote { remote, url }) = &self.forge
            && self.git.run(&["cat-file", "-e", name]).is_err()
        {
            // Store the object under a ref. Git then tells the forge that it has the object, which keeps the next fetch
            // small.
            let spec = format!("+{name}:{}", if name.starts_with("refs/") { name } else { "refs/kept/queue" });
            let options = ["-q", "--no-tags", "--no-write-fetch-head", "--end-of-options", url, &spec];
            match remote.run(&checked_fetch(&options)) {
                Err(GitError::Failed { stderr, .. }) if reports_missing_or_bad_objects(&stderr) => {
                    return Err(GitError::NotFetched { name: name.to_owned(), reason: stderr });
                }
                fetched => fetched?,
            };
        }
        Ok(())
    }

    /// Parses a commit id, and fetches the commit if a relay's copy lacks it. `None` if `id` is empty or invalid.
    fn commit(&self, id: &Bytes) -> Result<Option<ObjectId>, GitError> {
        let id = ObjectId::of_bytes(&id.0).map(|(it, _)| it);
        if let Some(id) = &id {
            self.fetch(&id.to_string())?;
            self.read(id)?;
        }
        Ok(id)
    }

    /// Like [`GatedRepository::commit`], for an id that must be valid.
    fn present_commit(&self, id: &Bytes) -> Result<ObjectId, GitError> {
        self.commit(id)?.ok_or_else(|| GitError::NoCommit(hex::encode(&id.0)))
    }

    /// The commit at which a ref is in the gated repository. Empty if the ref does not exist.
    fn tip(&self, reference: &Text) -> Result<Bytes, Failure> {
        // For a local ref, try `for-each-ref` first: it needs one process, and `ls-remote` needs three. But only
        // `ls-remote` can read HEAD.
        if self.forge.is_none()
            && let Ok(listed) = self.git.run(&["for-each-ref", REF_FORMAT, "--end-of-options", reference.as_str()])
            && let Some(tip) = listed_refs(&listed).remove(reference.as_str())
        {
            return Ok(Bytes(tip));
        }
        let (git, address) = self.forge.as_ref().map_or((&self.git, "."), |forge| (&forge.remote, forge.url.as_str()));
        let tip = push::remote_tip(git, address, reference.as_str(), self.git.format()?)?;
        Ok(Bytes(tip.map(|it| it.bytes().to_vec()).unwrap_or_default()))
    }

    /// Stores a built commit where runners and verifiers fetch candidates.
    fn publish(&self, commit: &ObjectId) -> Result<Vec<u8>, GitError> {
        self.set_ref(&format!("{CANDIDATES}{commit}"), commit)
    }

    /// Moves a branch that is not protected to a candidate.
    ///
    /// # Errors
    /// [`GitError`] if the repository lacks the candidate, or refuses the push.
    pub fn set_unprotected_branch(&self, reference: &str, commit: &Bytes) -> Result<(), GitError> {
        self.set_ref(reference, &self.present_commit(commit)?).map(drop)
    }

    fn set_ref(&self, reference: &str, commit: &ObjectId) -> Result<Vec<u8>, GitError> {
        match &self.forge {
            Some(ForgeRemote { remote, url }) => {
                remote.run(&["push", "-q", "--end-of-options", url, &format!("+{commit}:{reference}")])
            }
            None => self.git.run(&["update-ref", reference, &commit.to_string()]),
        }
    }
}

/// The state of the retries for the current step of one request.
struct StepRetries {
    step: QueueStep,
    /// When the service first saw this step.
    since: Monotonic,
    /// The earliest time for the next try.
    next: Monotonic,
    /// How many tries have failed by the request's own fault.
    own_failures: u32,
    /// Whether the last try has failed for any other reason.
    is_trouble: bool,
    /// Since when such tries fail, although the repository passes its self-test.
    unexplained_since: Option<Monotonic>,
    /// Empty if no try has failed.
    last_error: String,
}

impl StepRetries {
    fn first(step: &QueueStep) -> StepRetries {
        let now = Monotonic::now();
        let step = step.clone();
        StepRetries {
            step,
            since: now,
            next: now,
            own_failures: 0,
            is_trouble: false,
            unexplained_since: None,
            last_error: String::new(),
        }
    }
}

/// Performs the steps of the landing requests of one repository.
pub struct QueueDriver {
    repository: Name,
    tries: BTreeMap<Digest, StepRetries>,
    lines: ChangedLinesCache,
    packs: PackSender,
    stuck_branches: StuckBranches,
    routine: Routine,
}

impl QueueDriver {
    /// A driver for this repository. It contacts no node until `run` is called. A round of `routine` fails
    /// while a trouble of this machine holds up a request or a branch.
    pub fn new(repository: Name, routine: Routine) -> QueueDriver {
        let lines = ChangedLinesCache::default();
        let packs = PackSender::default();
        QueueDriver {
            repository,
            tries: BTreeMap::new(),
            lines,
            packs,
            stuck_branches: StuckBranches::default(),
            routine,
        }
    }

    /// Performs steps for about this long. `client` has the gate's key.
    ///
    /// # Errors
    /// [`Failure`] if the nodes do not answer, or if git is too old. The caller tries again.
    pub async fn run(&mut self, client: &Client, gated: &GatedRepository, time: Duration) -> Result<(), Failure> {
        if !gated.git.has_version([2, 38])? {
            return Err(Failure::usage("the landing queue needs git 2.38 or later, so agents land by themselves"));
        }
        let gated = &GatedRepository { git: gated.git.clone().with_reader(), ..gated.clone() };
        // Heartbeats need a task of their own, because calls of git block this task.
        let mut tasks = tokio::task::JoinSet::new();
        let is_asking = Arc::new(AtomicBool::new(false));
        tasks.spawn(send_heartbeats(client.clone(), self.repository.clone(), Arc::clone(&is_asking)));
        let started = Monotonic::now();
        let mut known_version = None;
        while started.elapsed() < time {
            let client = client.for_call().await?;
            is_asking.store(true, Ordering::Relaxed);
            let listing = client.listing_after(known_version, self.queue_request()).await?;
            is_asking.store(false, Ordering::Relaxed);
            self.try_due_steps(&client, gated, &listing).await?;
            let troubled = self.tries.values().find(|it| it.is_trouble).map(|it| &it.last_error);
            self.routine.note(self.stuck_branches.error().or(troubled).map_or(Ok(()), Err));
            known_version = Some(listing.version);
        }
        Ok(())
    }

    /// Builds the message that asks the leader for the queue. The message also tells the leader why steps have failed.
    fn queue_request(&self) -> v1::QueueRequest {
        let failed = self.tries.iter().filter(|(_, tries)| !tries.last_error.is_empty());
        let errors = failed.map(|(id, tries)| v1::StepError {
            request_id: id.0.to_vec(),
            text: Text::lossy(&tries.last_error).to_string(),
        });
        v1::QueueRequest {
            repository: self.repository.to_string(),
            is_carrying: true,
            known_version: Vec::new(),
            errors: Some(v1::StepErrors { errors: errors.collect() }),
        }
    }

    /// Tries the next step of each request once. Skips steps that only wait, and steps whose retry is not due yet.
    async fn try_due_steps(
        &mut self,
        client: &Client,
        gated: &GatedRepository,
        listing: &QueueListing,
    ) -> Result<(), Failure> {
        self.tries.retain(|id, tries| listing.find(*id).is_some_and(|(_, step)| *step == tries.step));
        self.stuck_branches.retain(gated, listing);
        for (entry, step) in &listing.entries {
            if matches!(
                step,
                QueueStep::Persons { .. } | QueueStep::Behind(_) | QueueStep::Reserved | QueueStep::Checks(_)
            ) {
                continue;
            }
            let tries = self.tries.entry(entry.id).or_insert_with(|| StepRetries::first(step));
            if Monotonic::now() < tries.next {
                continue;
            }
            client.restart_deadline();
            let (signer, rules) = &client.signer().await?;
            // In a held organism, only a committed landing goes on. The other steps wait for the raise.
            let is_due = !rules.is_held() || matches!(step, QueueStep::Move(_));
            if is_due && signer.subject.subject_id == entry.request.executor_subject_id {
                let holds_up_others = listing.entries.iter().any(|(_, it)| *it == QueueStep::Behind(entry.id));
                StepContext {
                    client,
                    signer,
                    rules,
                    gated,
                    lines: &self.lines,
                    packs: &self.packs,
                    stuck_branches: &self.stuck_branches,
                    entry,
                }
                .try_step(tries, holds_up_others)
                .await?;
                if matches!(step, QueueStep::Move(_)) && gated.forge.is_none() {
                    let moved = if tries.last_error.is_empty() { Ok(()) } else { Err(tries.last_error.as_str()) };
                    self.stuck_branches.note(&entry.request.land.resource.reference, moved);
                }
            }
            // The pause grows with the age of the step. It may grow longer on a forge, because a request can wait there
            // for days, and each try uses calls of the forge's API.
            let waits_for_forge = gated.forge.is_some()
                && matches!(
                    step,
                    QueueStep::Forge(_) | QueueStep::Build { .. } | QueueStep::BuildChild { .. } | QueueStep::Freeze(_)
                );
            let pause_max = if waits_for_forge { FORGE_PAUSE_MAX } else { RETRY_PAUSE };
            tries.next = Monotonic::now().plus((tries.since.elapsed() / 4).clamp(RETRY_PAUSE, pause_max));
        }
        Ok(())
    }
}

/// Keeps telling the leader that this service runs. Sends nothing while `is_asking` is set, because the service's
/// pending call for the queue tells the leader the same.
async fn send_heartbeats(client: Client, repository: Name, is_asking: Arc<AtomicBool>) {
    loop {
        world::sleep(RETRY_PAUSE).await;
        if !is_asking.load(Ordering::Relaxed) {
            client
                .clone()
                .listing_as_service(repository.as_str())
                .await
                .ignore("`QueueDriver::run` notices an outage itself, and reports it");
        }
    }
}

/// One request of this gate, with everything that is needed to perform its step.
struct StepContext<'a> {
    client: &'a Client,
    signer: &'a SubjectSigner,
    rules: &'a InForce,
    gated: &'a GatedRepository,
    lines: &'a ChangedLinesCache,
    packs: &'a PackSender,
    stuck_branches: &'a StuckBranches,
    entry: &'a QueuedRequest,
}

struct BuiltCommit {
    commit: Bytes,
    change_digest: Digest,
}

impl StepContext<'_> {
    /// Does the work of a step. Returns the act to submit to the journal, or `None` if there is nothing to submit yet.
    async fn work(&self, tries: &StepRetries) -> Result<Option<QueueAct>, Failure> {
        if let Some(pull_requests) = &self.gated.pull_requests
            && let Some(act) = pull_requests.before(self.entry, &tries.step, &self.rules.constitution).await?
        {
            return Ok(Some(act));
        }
        if matches!(tries.step, QueueStep::Freeze(_) | QueueStep::Build { is_ahead: false, .. }) {
            self.stuck_branches.check(self.gated, &self.entry.request.land.resource.reference)?;
        }
        match &tries.step {
            QueueStep::Forge(_) => Ok(None),
            QueueStep::List(above) => self.list(above.as_ref()).map(Some),
            QueueStep::Build { is_ahead, .. } if *is_ahead && !self.journal_has_tip().await? => Ok(None),
            QueueStep::Build { onto, .. } => self.build(onto.clone(), None).await.map(Some),
            QueueStep::BuildChild { onto, parent, .. } => self.build(onto.clone(), Some(parent)).await.map(Some),
            QueueStep::Decision(intent) => self.follow_decision(*intent, tries.since.elapsed()).await,
            QueueStep::Move(intent) => self.move_ref(*intent).map(|()| None),
            QueueStep::Freeze(receipts) if !receipts.is_empty() => {
                if let Some(land) = self.entry.landing() {
                    self.send_pack(&land.new, None, receipts).await;
                }
                Ok(Some(QueueAct::Advance { request_id: self.entry.id }))
            }
            // `RequestCheck`, `Freeze`, `Drop` and `End` need no git: the journal makes them when the gate asks.
            // `try_due_steps` skips the steps that only wait.
            _ => Ok(Some(QueueAct::Advance { request_id: self.entry.id })),
        }
    }

    /// Whether the journal knows the tip of the request's ref, which it does after the ref's first landing.
    ///
    /// Until then, the journal assumes that the base of a build is the ref's tip, so the gate must not build on a
    /// request that has not landed. If that request never lands, its commit would still count as the tip.
    async fn journal_has_tip(&self) -> Result<bool, Failure> {
        let branch = self.entry.request.land.resource.id();
        Ok(self.client.ask(async |left| self.client.nodes.resource(branch, left).await).await?.head.is_some())
    }

    /// Tries the step once, and submits its act. Ends the request if [`StepRetries::record_failure`] says so.
    async fn try_step(&self, tries: &mut StepRetries, holds_up_others: bool) -> Result<(), Failure> {
        let id = self.entry.id;
        let failure = match self.work(tries).await {
            Ok(None) => None,
            Ok(Some(act)) => match self.client.act_on_queue(self.signer, &act).await? {
                Ok(_) if self.is_ready_after(&act, &tries.step) => {
                    let frozen = self.client.act_on_queue(self.signer, &QueueAct::Advance { request_id: id }).await?;
                    frozen.ignore("the next round asks for the freeze again");
                    None
                }
                // The request has another step by now.
                Ok(_) | Err(Refusal::WrongState | Refusal::StaleHead | Refusal::UnknownIntent) => None,
                Err(refusal) => Some(refused(refusal)),
            },
            Err(failure) => Some(failure),
        };
        let Some(failure) = failure else {
            tries.is_trouble = false;
            tries.last_error.clear();
            return Ok(());
        };
        if tries.last_error != failure.text {
            tries.last_error.clone_from(&failure.text);
            self.client.reporter().notice(format!("request {id} waits: {}", failure.text));
        }
        if tries.record_failure(&failure, self.gated, holds_up_others) {
            let ended = self.client.act_on_queue(self.signer, &self.end(&failure)).await?;
            ended.ignore("a refusal means that the request has moved on");
        }
        Ok(())
    }

    /// Whether the freeze is the only step that can follow this accepted act, so that the service need not ask for the
    /// next step. That is so after a successful build on the ref's tip, if no check can apply to the ref. It is never
    /// so for a relay, which must ask its forge before each freeze.
    fn is_ready_after(&self, act: &QueueAct, step: &QueueStep) -> bool {
        matches!(act, QueueAct::Build { build: CandidateBuild { result: BuildResult::Commit { .. }, .. }, .. })
            && matches!(step, QueueStep::Build { is_ahead: false, .. })
            && self.gated.forge.is_none()
            && self.rules.constitution.possible_checks_of(&self.entry.request.land.resource).next().is_none()
    }

    /// The act that ends the request as refused, with the lines of the failure as its remarks.
    fn end(&self, failure: &Failure) -> QueueAct {
        let lines = failure.text.trim_start_matches("refused: ").lines().take(REQUEST_REMARKS_MAX);
        let remarks = lines.map(|it| Text::lossy(it.trim())).collect();
        QueueAct::End { request_id: self.entry.id, cause: RequestEnd::Refused, refusal: failure.refusal, remarks }
    }

    /// The act that ends the request, if its change since `base` exceeds the hard limit on size. Otherwise `None`.
    fn end_if_huge(&self, base: &Bytes) -> Result<Option<QueueAct>, GitError> {
        let excess = size::excess(&self.gated.git, base, &self.entry.request.land.new)?;
        let refusal = Some(Refusal::LimitExceeded);
        Ok(excess.map(|remark| QueueAct::End {
            request_id: self.entry.id,
            cause: RequestEnd::Refused,
            refusal,
            remarks: vec![Text::lossy(&remark)],
        }))
    }

    /// Returns the act that lists the commits and changed lines that the request adds to its base. `above`, if given,
    /// is a commit of another request that this one contains, and only what follows it is listed. For a huge change,
    /// returns the act that ends the request.
    fn list(&self, above: Option<&Bytes>) -> Result<QueueAct, Failure> {
        let git = &self.gated.git;
        let land = &self.entry.request.land;
        let head = self.gated.present_commit(&land.new)?;
        let mut bases = Vec::new();
        for base in [&land.old].into_iter().chain(above) {
            bases.extend(self.gated.commit(base)?);
        }
        if let Some(end) = self.end_if_huge(above.unwrap_or(&land.old))? {
            return Ok(end);
        }
        let lines = self.lines.between(git, above.unwrap_or(&land.old), &land.new)?;
        // List only the newest commits that fit. Commits that have landed as a squash pile up on an agent's branch, but
        // the parent's commit is among the newest.
        let contents = git.newest_contents(&head, &Vec::from_iter(&bases))?.contents;
        Ok(QueueAct::List {
            request_id: self.entry.id,
            parent_commit: above.cloned(),
            contents: contents.with_lines(lines.as_ref()),
        })
    }

    /// Builds the request's commit on top of `onto`, or on the ref's current tip if `onto` is `None`. Returns the act
    /// that reports the commit, a conflict or an empty change, or the act that ends a huge request.
    async fn build(&self, onto: Option<Bytes>, parent: Option<&ParentRequest>) -> Result<QueueAct, Failure> {
        let git = &self.gated.git;
        let request = &self.entry.request;
        let onto = onto.map_or_else(|| self.gated.tip(&request.land.resource.reference), Ok)?;
        let head = self.gated.present_commit(&request.land.new)?;
        if has_conflict(&self.gated.read(&head)?) {
            let remark = Text::lossy("the commit has an unresolved conflict: run jj resolve, and land again");
            return Ok(QueueAct::End {
                request_id: self.entry.id,
                cause: RequestEnd::Refused,
                refusal: None,
                remarks: vec![remark],
            });
        }
        // A new branch without a base is compared with the default branch, as the hooks do.
        let base = match &request.base {
            Some(base) => self.gated.commit(&base.head)?,
            None if onto.0.is_empty() => self.gated.commit(&self.gated.tip(&Text::lossy("HEAD"))?)?,
            None => self.gated.commit(&onto)?,
        };
        // A request for a new branch or tag has no `List` step, so check its size here.
        if request.land.old.0.is_empty()
            && let Some(base) = &base
            && let Some(end) = self.end_if_huge(&Bytes(base.bytes().to_vec()))?
        {
            return Ok(end);
        }
        let message = match self.entry.requested().message_digest() {
            Some(digest) => self.gated.stored_message(digest).await?,
            None => Vec::new(),
        };
        let result = match self.rebuild(&onto, parent, message).await {
            Ok(BuiltCommit { commit, change_digest }) => {
                let mut contents = if commit == request.land.new {
                    git.contents(&head, base.as_ref())?
                } else {
                    let (id, _) = ObjectId::of_bytes(&commit.0).ok_or(GitError::Unreadable("hash-object"))?;
                    let parent = parent.and_then(|it| ObjectId::of_bytes(&it.commit.0)).map(|(id, _)| id);
                    self.gated.publish(&id)?;
                    git.rebased_contents(&id, &head, base.as_ref(), parent.as_ref())?
                };
                contents = contents.with_lines(self.lines.between(git, &onto, &commit)?.as_ref());
                let owner_rules = self.rules.constitution.path_rules(&request.land.resource.repository);
                let below = request.base.as_ref().map_or(&onto, |it| &it.head);
                contents = git.list_owned(contents, &owner_rules, below, &commit)?;
                self.send_pack(&commit, base.as_ref(), &request.evidence).await;
                BuildResult::Commit { commit, contents, change_digest }
            }
            Err(BuildError::Conflict(reason)) => BuildResult::Conflict(Text::lossy(&reason)),
            Err(BuildError::Empty) => BuildResult::Empty,
            Err(error @ (BuildError::Git(_) | BuildError::OtherCommit(_))) => {
                return Err(Failure::new(ExitCode::Error, error.to_string()));
            }
        };
        Ok(QueueAct::Build { request_id: self.entry.id, build: CandidateBuild { onto, result } })
    }

    /// Sends the verifiers these evidence files, and the git objects that `commit` and the requested commit add to
    /// `base`. A relay sends nothing: a pack states what the repository contains, and the relay's copy may differ from
    /// the forge.
    async fn send_pack(&self, commit: &Bytes, base: Option<&ObjectId>, evidence: &[Digest]) {
        if self.gated.forge.is_some() {
            return;
        }
        let land = &self.entry.request.land;
        let mut candidates = vec![commit.clone(), land.new.clone()];
        candidates.dedup();
        let repository = land.resource.repository.clone();
        let contents = PackContents { repository, candidates, base: base.cloned(), evidence: evidence.to_vec() };
        self.packs.send(self.client, self.signer, &self.gated.git, contents).await;
    }

    /// Builds the commit of the request on top of `onto`.
    async fn rebuild(
        &self,
        onto: &Bytes,
        parent: Option<&ParentRequest>,
        message: Vec<u8>,
    ) -> Result<BuiltCommit, BuildError> {
        let mut requested = self.entry.requested();
        if let Some(parent) = parent {
            requested.base.clone_from(&parent.commit);
        }
        let landed = parent.and_then(|it| it.landed_as.as_ref()).unwrap_or(&requested.base);
        let mut rebuild =
            Rebuild::new(&self.gated.git, &requested, onto).with_message(message).at_level(self.rules.feature_level);
        if self.gated.forge.is_some() {
            rebuild = rebuild.reapplying_undone();
        }
        let built = rebuild.commit_after(landed).await;
        if requested.method == LandingMethod::Exact {
            return Ok(BuiltCommit { commit: built?, change_digest: Digest::ZERO });
        }
        let result = if built == Err(BuildError::Empty) { onto } else { built.as_ref().map_err(Clone::clone)? };
        let [head, onto, result] = [&requested.head, onto, result].map(|it| hex::encode(&it.0));
        let landed = parent.map(|it| hex::encode(&it.commit.0));
        let objection = BuildCommits { authored: &head, onto: &onto, result: &result, landed: landed.as_deref() }
            .objection(&self.gated.git);
        if let Some(objection) = objection.map_err(|it| BuildError::Git(it.to_string()))? {
            return Err(BuildError::Conflict(objection));
        }
        let commit = built?;
        let checks = Vec::from_iter(self.rules.constitution.possible_checks_of(&self.entry.request.land.resource));
        let change_digest = rebuild.change_digest(&commit, &checks, self.rules.feature_level).await?;
        Ok(BuiltCommit { commit, change_digest })
    }

    /// Checks how the decision on an intent is going. The journal does not record a rejection, so the service asks the
    /// leader. `waited` is the time since the step began.
    ///
    /// Returns `None` to keep waiting. Otherwise returns the act that asks for a new intent, that sends a change to
    /// persons because of its size, or that ends the request.
    async fn follow_decision(&self, intent: IntentDigest, waited: Duration) -> Result<Option<QueueAct>, Failure> {
        let mut watch = IntentWatch::new(self.client, intent).await?;
        if watch.record().required_authority_variant == AuthorityVariant::Policy {
            self.send_receipts(&watch).await?;
        }
        // Do not ask for the cause at first. Most decisions take less than `RETRY_PAUSE`, and the questions would only
        // delay them.
        if waited < RETRY_PAUSE {
            if let Some((mover, land)) = self.gated.mover.as_ref().zip(self.entry.landing()) {
                mover.prepare(&land, intent);
            }
            return Ok(None);
        }
        let Some(cause) = watch.fetch_cause().await else {
            return Ok(None);
        };
        for _ in 0..FINDINGS_ASKS_MAX {
            if cause.prospect == CommitProspect::Waiting || !watch.objections.lacks_findings() {
                break;
            }
            world::sleep(RETRY_PAUSE).await;
            watch.fetch_cause().await;
        }
        let failure = watch.objections.explain(cause.failure());
        let is_outage = cause.prospect == CommitProspect::Interrupted || failure.is_caused_by_outage();
        let is_overtaken = matches!(cause.kind, Some(FailureCause::Stopped | FailureCause::EpochEnded))
            || matches!(cause.refusal(), Some(Refusal::StaleHead | Refusal::ResourceReserved));
        let lacks_right =
            matches!(cause.refusal(), Some(Refusal::Unauthorized | Refusal::Expired | Refusal::BudgetExceeded));
        let pause = OUTAGE_PAUSE * (1 << self.entry.intents_frozen.saturating_sub(1).min(8));
        let threshold = self.rules.constitution.independence_spec.quorum_threshold;
        let too_large = watch.objections.only_size(threshold, watch.record().feature_level);
        Ok(match cause.prospect {
            CommitProspect::Waiting if !lacks_right || waited < DECISION_WAIT => None,
            _ if let Some(limit) = too_large => Some(QueueAct::TooLarge { request_id: self.entry.id, intent, limit }),
            _ if is_outage || is_overtaken => {
                (waited >= pause).then_some(QueueAct::Retry { request_id: self.entry.id, intent })
            }
            _ => Some(self.end(&failure)),
        })
    }

    /// Sends the leader the gate receipts from which a policy decides the intent. This is repeated on each try, because
    /// a leader keeps them only in memory.
    async fn send_receipts(&self, watch: &IntentWatch<'_>) -> Result<(), Failure> {
        let mut receipts = Vec::new();
        for reference in watch.record().evidence.iter().map(|it| format!("{EVIDENCE}{it}")) {
            self.gated.fetch(&reference)?;
            let bytes = self.gated.git.run(&["cat-file", "blob", &reference])?;
            receipts.extend(receipt_in(&bytes).map(|_| bytes));
        }
        if receipts.is_empty() {
            return Err(RefusalCause::new(Refusal::InsufficientQuorum, FailureCause::ReceiptsMissing).failure());
        }
        let receipts = Support::Receipts(v1::GateReceipts { intent_digest: watch.intent().0.0.to_vec(), receipts });
        match self.client.nodes.support(receipts, self.client.left()).await?.refusal.parse() {
            // An answer without a refusal has no code to parse.
            Ok(Refusal::UnknownIntent) | Err(_) => Ok(()),
            Ok(refusal) => Err(refused(refusal)),
        }
    }

    /// Moves the ref for a committed intent, directly if possible, and otherwise with a local push. Does nothing for a
    /// relay, which moves refs in a loop of its own.
    fn move_ref(&self, intent: IntentDigest) -> Result<(), Failure> {
        if self.gated.forge.is_some() {
            return Ok(());
        }
        let Some(land) = self.entry.landing() else { return Ok(()) };
        let reference = land.resource.reference.as_str();
        if let Some(mover) = &self.gated.mover
            && mover.land(&self.gated.git, &land, intent).map_err(|it| push::gate_failure(it, reference))?
        {
            return Ok(());
        }
        let (commit, _) = ObjectId::of_bytes(&land.new.0).ok_or(GitError::Unreadable("an id"))?;
        push::landing(&self.gated.git, ".", &commit, reference, intent)
    }
}
