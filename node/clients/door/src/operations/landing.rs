//! The tools with which an agent lands a commit: `land`, `wait`, `withdraw` and `queue`.
//!
//! A landing can take much longer than one call of a tool may. So a background task lands the commit, and writes its
//! progress and its final reply to a record in the clone's git folder. The calls only watch that record. The running
//! task holds the record's lock. If a server dies, a new task continues from the record.
//!
//! ```text
//!   land ─▶ record ─▶ task: checks ─▶ event id in the record ─▶ intent ─▶ decision ─▶ push ─▶ end in the record
//!   wait, or a new server ─▶ record without an end or a task ─▶ new task, with that event id
//! ```
//!
//! With a landing queue, the task only submits a request and watches it. The landing then finishes even if this server
//! has exited. A dry run has a task and a record too, but never an event id, so only a call restarts it.

use std::fs::File;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::answer::{LandedCommit, Location, PredictedOutcome, Queue};
use redlatch_client::git::Git;
use redlatch_client::intent::NOT_WANTED;
use redlatch_client::{ExitCode, Failure, FailureCause, Progress, Refusal, Reporter, Step, land, refused};
use redlatch_types::Digest;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::dry_run::{self, DryRunResult, Predicted};
use super::inspect::Nothing;
use super::store::{LandingStore, RecordFile};
use crate::argument_types::{FullId, GitName, IdPrefix, IdempotencyKey, MissionName, parse, usage};
use crate::context::{LANDINGS_MAX, ToolContext};
use crate::reply::{Next, Reply, State};

/// Pause between two reads of a record.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Pause between two searches for landings without a task.
const RESUME_INTERVAL: Duration = Duration::from_secs(30);
/// How long a landing's intent can stay usable. Persons have one hour to decide, and the git gate has one more hour.
const INTENT_LIFE_MS: u64 = 2 * 60 * 60 * 1_000;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Land {
    /// The commit to land. Default: HEAD.
    commit: Option<GitName>,
    /// The branch, such as main. Default: the one that the current branch follows, or else the default branch.
    #[serde(rename = "ref")]
    reference: Option<GitName>,
    /// If the branch has moved on, rebase the commit, and land the result. Your files stay as they are.
    #[serde(default)]
    rebase: bool,
    /// Create the branch even if its name looks like a typo of the default branch.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    new_branch: bool,
    /// Let persons decide if you have no permission to land this alone.
    #[serde(default)]
    ask: bool,
    /// Only run the checks here, and predict the result. Nothing lands.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    dry_run: bool,
    /// Number of a pull request to land, in place of `commit`.
    #[schemars(range(max = u32::MAX))]
    pull_request: Option<u32>,
    /// Only if you were given a mission (a tracked task): its name, such as m7.
    mission: Option<MissionName>,
    /// Only with `mission`: the number of its current step.
    step: Option<u16>,
    /// An idempotency key of your choice: a repeat with it returns the first result. Without a key, a repeat tries
    /// a refused landing again.
    key: Option<IdempotencyKey>,
}

/// How far a landing is.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Landing {
    landing: IdempotencyKey,
    /// After a rebase, the new commit.
    commit: String,
    #[serde(rename = "ref")]
    reference: Option<String>,
    intent: Option<String>,
    /// Id of the request, if the landing queue has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    request: Option<String>,
    /// The latest step.
    progress: String,
    /// Whether a check has run and failed. The code is then `check_missing`, as for a check that has not run.
    #[serde(default)]
    check_failed: bool,
    /// Where the commit is, once it has landed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    location: Option<Location>,
    /// The result of a dry run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    dry_run: Option<Box<Predicted>>,
}

/// The stored state of one landing.
#[derive(Clone, Serialize, Deserialize)]
struct LandingRecord {
    /// The arguments of `land`, without `key`. If the caller gave neither a key nor a pull request, `commit` is
    /// resolved to a full id.
    request: Land,
    /// The name that the caller gave as `commit`, such as a branch. `None` if the caller gave an id, or nothing.
    /// After a failed check, the advice uses this name, because the name will also point to the repaired commit.
    name: Option<GitName>,
    /// What the request's names and defaults meant at the call: the commit, and the current branch if it decides `ref`.
    #[serde(default)]
    meaning: Option<(String, Option<String>)>,
    landing: Landing,
    /// Stored before the proposal is sent, so a later task finds the same intent.
    event_id: Option<String>,
    waits_for_persons: bool,
    /// When the event id was stored, in milliseconds since 1970.
    proposed_at_ms: u64,
    /// The final reply. `None` while a task runs, or if the task's server has died.
    end: Option<Reply<Landing>>,
}

enum TaskSuccess {
    Landed(Box<LandedCommit>),
    DryRun(Box<DryRunResult>),
}

/// Why a call reads a record.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CallPurpose {
    /// The call only waits, and returns any end that the record has.
    Wait,
    /// `land` without a key, which tries a refused landing again.
    Land,
    /// `land` with a key, which returns the outcome of the first call with that key.
    LandWithKey,
}

/// The operation `land`. Starts a landing, or finds the same landing again, and waits for a limited time for its end.
pub(crate) async fn land(context: Arc<ToolContext>, mut request: Land) -> Result<Reply<Landing>, Failure> {
    let store = LandingStore::open(&context.client)?;
    let git = Git::in_folder(Path::new("."));
    if request.pull_request.is_some() && (request.rebase || request.dry_run || request.commit.is_some()) {
        return Err(usage("`pull_request` takes no `commit`, no `rebase` and no `dry_run`"));
    }
    let commit = git.named_commit(request.commit.as_ref().map_or("HEAD", |it| &it.0))?.0.to_string();
    let is_of_clone = request.pull_request.is_none();
    if is_of_clone && request.commit.as_ref().is_none_or(|it| it.0 == "HEAD") {
        redlatch_client::lost_changes::check_finished(&git)?;
    }
    let branch = is_of_clone.then(|| git.line(&["branch", "--show-current"])).transpose()?;
    let meaning = is_of_clone.then(|| (commit.clone(), branch.clone().filter(|_| request.reference.is_none())));
    let name = request.commit.clone().filter(|it| !commit.starts_with(&it.0));
    let (key, purpose) = match request.key.take() {
        Some(key) => (key, CallPurpose::LandWithKey),
        None => {
            // Derive the key from the request, so that the same request finds the same record. The key includes the
            // current branch, because that branch decides the default of `ref`.
            if is_of_clone {
                request.commit = Some(GitName(commit.clone()));
            }
            let digest = Digest::of(json!([request, branch]).to_string().as_bytes());
            (IdempotencyKey(digest.to_string()[..16].to_owned()), CallPurpose::Land)
        }
    };
    let record_file = store.record_file(&key);
    let landing = Landing {
        landing: key,
        commit,
        reference: None,
        intent: None,
        request: None,
        progress: String::new(),
        check_failed: false,
        location: None,
        dry_run: None,
    };
    let asked = LandingRecord {
        request,
        name,
        meaning,
        landing,
        event_id: None,
        waits_for_persons: false,
        proposed_at_ms: 0,
        end: None,
    };
    await_landing(&context, &record_file, asked, purpose).await
}

pub(super) async fn wait(context: &Arc<ToolContext>, key: &IdempotencyKey) -> Result<Reply<Landing>, Failure> {
    let record_file = LandingStore::open(&context.client)?.record_file(key);
    let unknown = || usage(format!("this clone has no landing {}", key.0)).hint("Call land.");
    await_landing(context, &record_file, record_file.read()?.ok_or_else(unknown)?, CallPurpose::Wait).await
}

/// Runs as long as the server. Starts a task for each unfinished landing that has no task, if its intent may still be
/// usable. Persons may approve that intent at any time, and a task must then push the commit. A landing in the queue
/// needs no task.
pub(crate) async fn resume(context: Arc<ToolContext>) {
    let needs_task = |record: &LandingRecord| {
        // A record without an end may have an intent that it does not list: the server can die before it stores it.
        let may_have_intent = (record.landing.intent.is_some() || record.end.is_none()) && record.event_id.is_some();
        let is_queued = record.landing.request.is_some();
        may_have_intent
            && !is_queued
            && world::now_unix_ms().saturating_sub(record.proposed_at_ms) < INTENT_LIFE_MS
            && record.end.as_ref().is_none_or(Reply::is_interrupted)
    };
    loop {
        for record_file in LandingStore::open(&context.client).map(|it| it.recent()).unwrap_or_default() {
            if let (Ok(Some(lock)), Ok(Some(record))) = (record_file.try_lock(), record_file.read())
                && needs_task(&record)
            {
                start_task(&context, &record_file, lock, record)
                    .ignore("if the task cannot start, the agent's next `wait` reports why");
            }
        }
        world::sleep(RESUME_INTERVAL).await;
    }
}

/// Waits for the end of a landing, and starts a task for it if no task runs. Answers `waiting` after `door.wait`.
///
/// `last` is the latest record that this call knows. For `land` it begins as a new record with only the request, and
/// for `wait` as the stored record.
async fn await_landing(
    context: &Arc<ToolContext>,
    record_file: &RecordFile,
    mut last: LandingRecord,
    mut purpose: CallPurpose,
) -> Result<Reply<Landing>, Failure> {
    let until = Monotonic::now().plus(context.wait);
    loop {
        let lock = record_file.try_lock()?;
        let stored = record_file.read::<LandingRecord>()?;
        let means_other = |record: &LandingRecord| record.meaning.is_some() && record.meaning != last.meaning;
        if stored.as_ref().is_some_and(|record| record.request != last.request || means_other(record)) {
            return Err(refused(Refusal::IdempotencyConflict).hint("This key names another landing. Choose a new key."));
        }
        match (lock, stored) {
            // No task runs. Return the stored end, or else start a task. With `stored`, the task continues the landing.
            // With `last`, the task begins it anew.
            (Some(lock), Some(stored)) => {
                let record = match &stored.end {
                    Some(end) if purpose == CallPurpose::Wait => return Ok(end.clone()),
                    Some(end) if end.is_interrupted() => stored,
                    Some(end) => match (intent_state(context, &stored).await?.as_str(), end.state) {
                        ("claimed" | "done", State::Done) => return Ok(end.clone()),
                        // Only the push has failed, and the decision is still valid.
                        ("committed", State::Refused) => stored,
                        _ if purpose == CallPurpose::LandWithKey => return Ok(end.clone()),
                        _ => last.clone(),
                    },
                    None => stored,
                };
                start_task(context, record_file, lock, record)?;
                purpose = CallPurpose::Wait;
            }
            // The landing is new.
            (Some(lock), None) => {
                start_task(context, record_file, lock, last.clone())?;
                purpose = CallPurpose::Wait;
            }
            // A task is working on the landing.
            (None, Some(stored)) if stored.end.is_none() => {
                last = stored;
                purpose = CallPurpose::Wait;
            }
            // Another call reads the record, or is about to write it.
            (None, _) => {}
        }
        if Monotonic::now() >= until && purpose == CallPurpose::Wait {
            return Ok(last.waiting_reply());
        }
        world::sleep(POLL_INTERVAL).await;
    }
}

/// Asks the nodes for the state of the landing's intent, such as `committed` or `done`. Returns an empty string if the
/// landing has no intent, or has withdrawn it.
async fn intent_state(context: &ToolContext, record: &LandingRecord) -> Result<String, Failure> {
    match (&record.landing.intent, &record.event_id) {
        (Some(intent), Some(_)) => Ok(context.client.intent(parse("intent", intent)?).await?.state),
        _ => Ok(String::new()),
    }
}

/// Starts the task that lands the commit. The task holds `lock` until the record has its end.
fn start_task(
    context: &Arc<ToolContext>,
    record_file: &RecordFile,
    lock: File,
    record: LandingRecord,
) -> Result<(), Failure> {
    let is_dry_run = record.request.dry_run;
    let (permits, work) = if is_dry_run {
        (&context.dry_runs, "another dry run".to_owned())
    } else {
        (&context.landings, format!("{LANDINGS_MAX} landings"))
    };
    let permit = Arc::clone(permits)
        .try_acquire_owned()
        .map_err(|_| Failure::new(ExitCode::Unavailable, format!("this server works on {work} already")))?;
    let request = record.request()?;
    let record = LandingRecord { end: None, ..record };
    record_file.write(&record)?;
    let record_file = record_file.clone();
    let record = Mutex::new(record);
    let update_record = Arc::new(move |change: &dyn Fn(&mut LandingRecord)| {
        let mut record = record.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut record);
        // A failed write is ignored. If the end is not stored, the agent's next call tries to start a new task, and
        // then reports why the record cannot be written.
        record_file.write(&*record).ignore("the next call reports why the record cannot be written");
    });
    let update = Arc::clone(&update_record);
    let client = context
        .client
        .with_reporter(Reporter::new(move |progress| update(&|record| record.record_progress(&progress))));
    let context = Arc::clone(context);
    world::spawn(async move {
        let task_result = async {
            context.check_agent(client.deadline()).await?;
            if is_dry_run {
                return Ok(TaskSuccess::DryRun(Box::new(dry_run::predict(&context.client, &request).await?)));
            }
            Ok::<_, Failure>(TaskSuccess::Landed(Box::new(client.land(&request).await?)))
        };
        let task_result = task_result.await;
        update_record(&|record| {
            if let Ok(TaskSuccess::Landed(answer)) = &task_result {
                record.landing.intent = Some(answer.intent.to_string());
            }
            record.end = Some(match &task_result {
                Ok(TaskSuccess::Landed(answer)) => record.landed_reply(answer),
                Ok(TaskSuccess::DryRun(result)) => record.dry_run_reply(&result.reference, &result.predicted),
                Err(failure) => record.failed_reply(failure),
            });
        });
        // A call sees the end once the lock is free, and may then need the permit.
        drop((permit, lock));
    });
    Ok(())
}

impl LandingRecord {
    /// The request that begins this landing, or continues it.
    fn request(&self) -> Result<land::Land, Failure> {
        let asked = &self.request;
        let landing = &self.landing;
        let reference = landing.reference.as_ref().or(asked.reference.as_ref().map(|it| &it.0));
        // Once the intent is frozen or the request is queued, the forge may already have merged the pull request.
        // From then on, the landing names only the commit, and not the pull request.
        let is_frozen = self.event_id.is_some() && (landing.intent.is_some() || landing.request.is_some());
        let pull_request = asked.pull_request.filter(|_| !is_frozen).map(u64::from);
        Ok(land::Land {
            event_id: self.event_id.as_deref().map(|it| parse("event_id", it)).transpose()?,
            rebase: asked.rebase && self.event_id.is_none(),
            new_branch: asked.new_branch,
            ask: asked.ask,
            is_durable: true,
            pull_request,
            mission: asked.mission.as_ref().map(MissionName::number),
            step: asked.step.map(u64::from),
            ..land::Land::new("", reference.map_or("", String::as_str), &landing.commit)
        })
    }

    /// Updates the record with one progress report from the client library.
    fn record_progress(&mut self, progress: &Progress) {
        match progress {
            Progress::EventId(id) => {
                self.forget_intent();
                self.event_id = Some(id.to_string());
                self.proposed_at_ms = world::now_unix_ms();
                return;
            }
            Progress::Landing { commit, branch } => {
                if *commit != self.landing.commit {
                    self.forget_intent();
                }
                self.landing.commit.clone_from(commit);
                self.landing.reference = Some(branch.reference.to_string());
            }
            Progress::Step { step: Step::Frozen(intent), .. } => self.landing.intent = Some(intent.to_string()),
            Progress::Queued(id) => self.landing.request = Some(id.to_string()),
            Progress::WaitingForPersons(_) => self.waits_for_persons = true,
            Progress::Step { step: Step::Authorized(_), .. } => self.waits_for_persons = false,
            Progress::Withdrawn(_) => {
                self.event_id = None;
                return;
            }
            Progress::ProposingAgain(_) => self.forget_intent(),
            _ => {}
        }
        let line = match progress {
            // Leave out the step's position in the journal, because an agent would mistake it for a percentage.
            Progress::Step { step, .. } => step.to_string(),
            other => other.to_string(),
        };
        self.landing.progress = Vec::from_iter(line.split_whitespace()).join(" ");
    }

    fn forget_intent(&mut self) {
        self.event_id = None;
        self.landing.intent = None;
        self.waits_for_persons = false;
        self.landing.request = None;
    }

    fn waiting_reply(&self) -> Reply<Landing> {
        let persons_decide = self.waits_for_persons && self.landing.intent.is_some();
        let text = if self.request.dry_run {
            "The dry run goes on. Wait for it."
        } else if !persons_decide {
            "The landing goes on. Wait for it."
        } else if self.landing.request.is_some() {
            "Persons decide. Tell your user. The landing goes on without you."
        } else {
            "Persons decide, and have an hour. Tell your user. The landing goes on while you do other work."
        };
        let next = Next::call(text, "wait", json!({ "landing": self.landing.landing }));
        Reply::new(State::Waiting, self.landing.clone(), next)
    }

    fn landed_reply(&self, answer: &LandedCommit) -> Reply<Landing> {
        let location = &answer.location;
        let sentences = [
            (true, "The commit has landed."),
            (answer.creates_protected_ref, "The landing has created the branch, which is protected."),
            (
                location.push_command.is_some(),
                "Origin is not updated. Tell your user that location.push_command pushes the commit there and, after a landing through the queue, the proof of its approval.",
            ),
            (location.pull_command.is_some(), "Update your branch with location.pull_command."),
        ];
        let text = Vec::from_iter(sentences.iter().filter(|(applies, _)| *applies).map(|(_, text)| *text)).join(" ");
        let next = match &self.request.mission {
            Some(mission) => Next::call(&text, "mission_next", json!({ "mission": mission })),
            None => Next::say(&text),
        };
        let landing = Landing {
            commit: answer.new.clone(),
            progress: "landed".to_owned(),
            location: Some(location.clone()),
            ..self.landing.clone()
        };
        Reply::new(State::Done, landing, next)
    }

    /// Returns the reply for a dry run with a verdict. Unless the commit fails, the advice is the same landing for real.
    fn dry_run_reply(&self, reference: &str, predicted: &Predicted) -> Reply<Landing> {
        let landing = Landing {
            reference: Some(reference.to_owned()),
            progress: "nothing has landed".to_owned(),
            dry_run: Some(Box::new(predicted.clone())),
            ..self.landing.clone()
        };
        let real = json!(Land {
            commit: Some(GitName(landing.commit.clone())),
            reference: Some(GitName(reference.to_owned())),
            dry_run: false,
            ..self.request.clone()
        });
        let next = match predicted.verdict {
            PredictedOutcome::Alone => Next::call(
                "Nothing has landed. The checks would ask no person, but permissions and owners are not predicted. This call lands the commit.",
                "land",
                real,
            ),
            PredictedOutcome::Ask => Next::call(
                "Nothing has landed. Persons would decide, and `dry_run.reasons` says why. If the task needs these changes, this call lands the commit.",
                "land",
                real,
            ),
            PredictedOutcome::Fails => {
                Next::say("The landing would fail, and `dry_run` says why. Repair the code, and commit.")
            }
        };
        Reply::new(State::Done, landing, next)
    }

    /// Returns the reply for a failed landing, with advice that fits the cause.
    fn failed_reply(&self, failure: &Failure) -> Reply<Landing> {
        let asked = &self.request;
        let check_failed = failure.cause == Some(FailureCause::CheckFailed);
        let progress = if check_failed { "a check has failed".to_owned() } else { self.landing.progress.clone() };
        let landing = Landing { progress, check_failed, ..self.landing.clone() };
        let mut reply = Reply::from(failure.clone());
        // A suggested retry names the exact commit and branch, because the agent may have made other commits since.
        let same_landing = Land {
            commit: asked.pull_request.is_none().then(|| GitName(landing.commit.clone())),
            reference: landing.reference.clone().map(GitName),
            ..asked.clone()
        };
        let again = |text, request: Land| Next::call(text, "land", json!(request));
        let next = match failure.cause {
            // The task has withdrawn the intent while it waited for persons, which has cleared the event id.
            _ if reply.is_interrupted() && self.waits_for_persons && self.event_id.is_none() => {
                reply.state = State::Refused;
                reply.code = Some(Refusal::Expired.code().to_owned());
                Next::say("Persons have not decided in time. Tell your user.")
            }
            _ if reply.is_interrupted() || failure.is_caused_by_outage() => {
                if reply.state == State::Refused {
                    reply.state = State::Unavailable;
                }
                let key = Some(landing.landing.clone());
                again(
                    "An outage has interrupted the landing. Repeat the call in a minute.",
                    Land { key, ..asked.clone() },
                )
            }
            Some(FailureCause::AlreadyLanded) => {
                Next::say("The branch has the commit already. There is nothing to land.")
            }
            Some(FailureCause::CheckFailed) => again(
                "A check has failed. First repair the code and commit, and only then call `land`. `check_log` has more of the log.",
                Land { commit: self.name.clone(), ..same_landing },
            ),
            Some(FailureCause::BranchMoved) if asked.pull_request.is_none() => {
                again("The branch has moved on. Land with a rebase.", Land { rebase: true, ..same_landing })
            }
            Some(FailureCause::Declined) if landing.request.is_some() => {
                Next::say("A person has sent the change back. untrusted_text has the reasons and comments.")
            }
            Some(FailureCause::BranchNameSlip) => Next::say(
                "The name looks like a typo of the default branch. Correct `ref`, or set `new_branch` to create this branch.",
            ),
            Some(FailureCause::NoGrant) if !asked.ask => again(
                "You have no permission to land this alone. Ask persons to decide it.",
                Land { ask: true, ..same_landing },
            ),
            _ => reply.next.clone(),
        };
        Reply { next, untrusted_data: Some(landing), ..reply }
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Withdraw {
    /// Only if the earlier answer has no `request`: its id `intent`.
    intent: Option<IdPrefix>,
    /// The id `request` in the answer of `land` or `wait`. Use it if the answer has one.
    request: Option<IdPrefix>,
    /// Why, for people.
    reason: Option<String>,
    /// An idempotency key of your choice: a repeat with it returns the first result.
    key: Option<IdempotencyKey>,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct Withdrawn {
    /// A landing request may have none.
    intent: Option<FullId>,
}

pub(crate) async fn withdraw(context: Arc<ToolContext>, request: Withdraw) -> Result<Reply<Withdrawn>, Failure> {
    let Withdraw { intent, request, reason, key } = request;
    let reason = reason.as_deref().unwrap_or(NOT_WANTED);
    let event_id = key.as_ref().map(IdempotencyKey::event_id);
    let intent = match (intent, request) {
        (Some(intent), None) => context.client.find_intent(&parse("intent", &intent.0)?).await?,
        (None, Some(request)) => {
            let id = context.client.find_request(&parse("request", &request.0)?).await?;
            let intent = context.client.remove_request(id, reason).await?.intent.map(FullId);
            return Ok(Reply::new(State::Done, Withdrawn { intent }, Next::say("The request is withdrawn.")));
        }
        _ => return Err(usage("name one of `intent` and `request`")),
    };
    context.client.withdraw(intent, reason, event_id).await?;
    Ok(Reply::new(
        State::Done,
        Withdrawn { intent: Some(FullId(intent.to_string())) },
        Next::say("The request is withdrawn."),
    ))
}

pub(crate) async fn queue(context: Arc<ToolContext>, _: Nothing) -> Result<Reply<Queue>, Failure> {
    let queue = context.client.queue().await?;
    let text = if queue.entries.is_empty() { "The queue is empty." } else { "These requests go on without you." };
    Ok(Reply::new(State::Done, queue, Next::say(text)))
}
