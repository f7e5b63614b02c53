//! Landings that take longer than a call. A task lands the commit and keeps a record, and calls only read that record.
//!
//! ```text
//!   land ─▶ record ─▶ task: checks ─▶ event id in the record ─▶ intent ─▶ decision ─▶ push ─▶ end in the record
//!   wait, or a new server ─▶ record without an end or a task ─▶ new task, with that event id
//! ```
//!
//! With a landing queue the task only submits a request and watches it, so the landing also ends without a server.

use std::fs::File;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_client::answer::{Landed, Location, Queue};
use redlatch_client::git::Git;
use redlatch_client::intent::NOT_WANTED;
use redlatch_client::{ExitCode, Failure, FailureCause, Progress, Refusal, Reporter, Step, land, refused};
use redlatch_types::Digest;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::inspect::Nothing;
use super::store::{Slot, Store};
use crate::context::{Door, LANDINGS_MAX};
use crate::reply::{Next, Reply, State};
use crate::words::{Digits, GitName, Id, Key, Mission, parse, usage};

/// Pause between two looks at a record.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Pause between two searches for landings without a task.
const RESUME_INTERVAL: Duration = Duration::from_secs(30);
/// Persons have one hour for a decision, and the gate has another one.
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
    /// Number of a pull request to land, in place of `commit`.
    #[schemars(range(max = u32::MAX))]
    pull_request: Option<u32>,
    /// Only if you were given a mission (a tracked task): its name, such as m7.
    mission: Option<Mission>,
    /// Only with `mission`: the number of its current step.
    step: Option<u16>,
    /// An idempotency key of your choice: a repeat with it returns the first result. Without a key, a repeat tries
    /// a refused landing again.
    key: Option<Key>,
}

/// How far a landing is.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Landing {
    landing: Key,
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
}

#[derive(Clone, Serialize, Deserialize)]
struct Record {
    /// `key` is removed. If the caller gave no key, `commit` is a full id.
    request: Land,
    /// The caller's name for the commit, which leads to a repaired commit too.
    name: Option<GitName>,
    landing: Landing,
    /// Stored before the proposal is sent, so a later task finds the same intent.
    event_id: Option<String>,
    waits_for_persons: bool,
    /// When the event id was stored, in milliseconds since 1970.
    proposed_at_ms: u64,
    end: Option<Reply<Landing>>,
}

/// Why a call looks at a landing.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Wait,
    /// It tries a refused landing again.
    Land,
    /// It gets the first outcome.
    LandWithKey,
}

pub(crate) async fn land(door: Arc<Door>, mut request: Land) -> Result<Reply<Landing>, Failure> {
    let store = Store::open(&door.client)?;
    let git = Git::in_folder(Path::new("."));
    if request.pull_request.is_some() && (request.rebase || request.commit.is_some()) {
        return Err(usage("`pull_request` takes no `commit` and no `rebase`"));
    }
    let commit = git.named_commit(request.commit.as_ref().map_or("HEAD", |it| &it.0))?.0.to_string();
    let name = request.commit.clone().filter(|it| !commit.starts_with(&it.0));
    let (key, purpose) = match request.key.take() {
        Some(key) => (key, Purpose::LandWithKey),
        None => {
            // The current branch decides the default of `ref`.
            let mut branch = None;
            if request.pull_request.is_none() {
                request.commit = Some(GitName(commit.clone()));
                branch = git.line(&["branch", "--show-current"]).ok();
            }
            let digest = Digest::of(json!([request, branch]).to_string().as_bytes());
            (Key(digest.to_string()[..16].to_owned()), Purpose::Land)
        }
    };
    let slot = store.slot(&key);
    let landing = Landing {
        landing: key,
        commit,
        reference: None,
        intent: None,
        request: None,
        progress: String::new(),
        check_failed: false,
        location: None,
    };
    let asked =
        Record { request, name, landing, event_id: None, waits_for_persons: false, proposed_at_ms: 0, end: None };
    follow(&door, &slot, asked, purpose).await
}

pub(super) async fn wait(door: &Arc<Door>, key: &Key) -> Result<Reply<Landing>, Failure> {
    let slot = Store::open(&door.client)?.slot(key);
    let unknown = || usage(format!("this clone has no landing {}", key.0)).hint("Call land.");
    follow(door, &slot, slot.read()?.ok_or_else(unknown)?, Purpose::Wait).await
}

/// Continues each landing whose intent may still count, and that has no task. Persons may approve it at any time.
pub(crate) async fn resume(door: Arc<Door>) {
    let is_open = |it: &Record| {
        // A server can die before it has noted the intent.
        (it.landing.intent.is_some() || it.end.is_none())
            && it.event_id.is_some()
            && it.landing.request.is_none()
            && world::now_unix_ms().saturating_sub(it.proposed_at_ms) < INTENT_LIFE_MS
            && it.end.as_ref().is_none_or(Reply::is_interrupted)
    };
    loop {
        for slot in Store::open(&door.client).map(|it| it.recent()).unwrap_or_default() {
            if let (Ok(Some(lock)), Ok(Some(record))) = (slot.try_lock(), slot.read())
                && is_open(&record)
            {
                // The next `wait` reports the cause.
                let _ = start(&door, &slot, lock, record);
            }
        }
        world::sleep(RESUME_INTERVAL).await;
    }
}

/// Waits for the end of a landing, and starts its task if it has none. `last` is the request, or the stored record.
async fn follow(
    door: &Arc<Door>,
    slot: &Slot,
    mut last: Record,
    mut purpose: Purpose,
) -> Result<Reply<Landing>, Failure> {
    let until = Monotonic::now().plus(door.wait);
    loop {
        let lock = slot.try_lock()?;
        let stored = slot.read::<Record>()?;
        if stored.as_ref().is_some_and(|it| it.request != last.request) {
            return Err(refused(Refusal::IdempotencyConflict).hint("This key names another landing. Choose a new key."));
        }
        match (lock, stored) {
            (Some(lock), Some(stored)) => {
                let record = match &stored.end {
                    Some(end) if purpose == Purpose::Wait => return Ok(end.clone()),
                    Some(end) if end.is_interrupted() => stored,
                    Some(end) => match (intent_state(door, &stored).await?.as_str(), end.state) {
                        ("claimed" | "done", State::Done) => return Ok(end.clone()),
                        // Only the push has failed, and the decision still counts.
                        ("committed", State::Refused) => stored,
                        _ if purpose == Purpose::LandWithKey => return Ok(end.clone()),
                        _ => last.clone(),
                    },
                    None => stored,
                };
                start(door, slot, lock, record)?;
                purpose = Purpose::Wait;
            }
            (Some(lock), None) => {
                start(door, slot, lock, last.clone())?;
                purpose = Purpose::Wait;
            }
            (None, Some(stored)) if stored.end.is_none() => {
                last = stored;
                purpose = Purpose::Wait;
            }
            // Another call reads the record, or is about to write it.
            (None, _) => {}
        }
        if Monotonic::now() >= until && purpose == Purpose::Wait {
            return Ok(last.waiting());
        }
        world::sleep(POLL_INTERVAL).await;
    }
}

/// What has become of the landing's intent, in one word. Empty if it has none that counts.
async fn intent_state(door: &Door, record: &Record) -> Result<String, Failure> {
    match (&record.landing.intent, &record.event_id) {
        (Some(intent), Some(_)) => Ok(door.client.intent(parse("intent", intent)?).await?.state),
        _ => Ok(String::new()),
    }
}

/// Starts the task that lands the commit. The task holds `lock` until the record has its end.
fn start(door: &Arc<Door>, slot: &Slot, lock: File, record: Record) -> Result<(), Failure> {
    let permit = Arc::clone(&door.landings).try_acquire_owned().map_err(|_| {
        Failure::new(ExitCode::Unavailable, format!("this server works on {LANDINGS_MAX} landings already"))
    })?;
    let request = record.request()?;
    let record = Record { end: None, ..record };
    slot.write(&record)?;
    let slot = slot.clone();
    let record = Mutex::new(record);
    let update_record = Arc::new(move |change: &dyn Fn(&mut Record)| {
        let mut record = record.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut record);
        // If the end is lost, the next call starts a task, and reports why it cannot write.
        let _ = slot.write(&*record);
    });
    let note = Arc::clone(&update_record);
    let client = door.client.with_reporter(Reporter::new(move |progress| note(&|it| it.note(&progress))));
    let door = Arc::clone(door);
    world::spawn(async move {
        let landed = async {
            door.check_agent(client.deadline()).await?;
            Ok::<_, Failure>(client.land(&request).await?)
        };
        let landed = landed.await;
        update_record(&|record| {
            if let Ok(answer) = &landed {
                record.landing.intent = Some(answer.intent.to_string());
            }
            record.end = Some(match &landed {
                Ok(answer) => record.landed(answer),
                Err(failure) => record.failed(failure),
            });
        });
        drop((lock, permit));
    });
    Ok(())
}

impl Record {
    /// The request that begins this landing, or continues it.
    fn request(&self) -> Result<land::Land, Failure> {
        let asked = &self.request;
        let landing = &self.landing;
        let reference = landing.reference.as_ref().or(asked.reference.as_ref().map(|it| &it.0));
        // The forge may have merged a pull request whose intent is frozen. Only its commit counts then.
        let is_frozen = self.event_id.is_some() && (landing.intent.is_some() || landing.request.is_some());
        let pull_request = asked.pull_request.filter(|_| !is_frozen).map(u64::from);
        Ok(land::Land {
            event_id: self.event_id.as_deref().map(|it| parse("event_id", it)).transpose()?,
            rebase: asked.rebase && self.event_id.is_none(),
            new_branch: asked.new_branch,
            ask: asked.ask,
            is_durable: true,
            pull_request,
            mission: asked.mission.as_ref().map(Mission::number),
            step: asked.step.map(u64::from),
            ..land::Land::new("", reference.map_or("", String::as_str), &landing.commit)
        })
    }

    fn note(&mut self, progress: &Progress) {
        match progress {
            Progress::EventId(id) => {
                self.forget_intent();
                self.event_id = Some(id.to_string());
                self.proposed_at_ms = world::now_unix_ms();
                return;
            }
            Progress::Landing(commit, branch) => {
                if *commit != self.landing.commit {
                    self.forget_intent();
                }
                self.landing.commit.clone_from(commit);
                self.landing.reference = Some(branch.reference.to_string());
            }
            Progress::Step(_, Step::Frozen(intent)) => self.landing.intent = Some(intent.to_string()),
            Progress::Queued(id) => self.landing.request = Some(id.to_string()),
            Progress::WaitingForPersons(_) => self.waits_for_persons = true,
            Progress::Step(_, Step::Authorized(_)) => self.waits_for_persons = false,
            Progress::Withdrawn(_) => {
                self.event_id = None;
                return;
            }
            Progress::ProposingAgain(_) => self.forget_intent(),
            _ => {}
        }
        let line = match progress {
            // The position in the journal would read as a percentage.
            Progress::Step(_, step) => step.to_string(),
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

    fn waiting(&self) -> Reply<Landing> {
        let persons_decide = self.waits_for_persons && self.landing.intent.is_some();
        let text = if !persons_decide {
            "The landing goes on. Wait for it."
        } else if self.landing.request.is_some() {
            "Persons decide. Tell your user. The landing goes on without you."
        } else {
            "Persons decide, and have an hour. Tell your user. The landing goes on while you do other work."
        };
        let next = Next::call(text, "wait", json!({ "landing": self.landing.landing }));
        Reply::new(State::Waiting, self.landing.clone(), next)
    }

    fn landed(&self, answer: &Landed) -> Reply<Landing> {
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

    fn failed(&self, failure: &Failure) -> Reply<Landing> {
        let asked = &self.request;
        let check_failed = failure.cause == Some(FailureCause::CheckFailed);
        let progress = if check_failed { "a check has failed".to_owned() } else { self.landing.progress.clone() };
        let landing = Landing { progress, check_failed, ..self.landing.clone() };
        let mut reply = Reply::from(failure.clone());
        // The agent may have made other commits since.
        let same = Land {
            commit: asked.pull_request.is_none().then(|| GitName(landing.commit.clone())),
            reference: landing.reference.clone().map(GitName),
            ..asked.clone()
        };
        let again = |text, request: Land| Next::call(text, "land", json!(request));
        let next = match failure.cause {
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
                Land { commit: self.name.clone(), ..same },
            ),
            Some(FailureCause::BranchMoved) if asked.pull_request.is_none() => {
                again("The branch has moved on. Land with a rebase.", Land { rebase: true, ..same })
            }
            Some(FailureCause::Declined) if landing.request.is_some() => {
                Next::say("A person has sent the change back. untrusted_text has the reasons and comments.")
            }
            Some(FailureCause::BranchNameSlip) => Next::say(
                "The name looks like a typo of the default branch. Correct `ref`, or set `new_branch` to create this branch.",
            ),
            Some(FailureCause::NoGrant) if !asked.ask => again(
                "You have no permission to land this alone. Ask persons to decide it.",
                Land { ask: true, ..same },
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
    intent: Option<Digits>,
    /// The id `request` in the answer of `land` or `wait`. Use it if the answer has one.
    request: Option<Digits>,
    /// Why, for people.
    reason: Option<String>,
    /// An idempotency key of your choice: a repeat with it returns the first result.
    key: Option<Key>,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct Withdrawn {
    /// A landing request may have none.
    intent: Option<Id>,
}

pub(crate) async fn withdraw(door: Arc<Door>, request: Withdraw) -> Result<Reply<Withdrawn>, Failure> {
    let Withdraw { intent, request, reason, key } = request;
    let reason = reason.as_deref().unwrap_or(NOT_WANTED);
    let event_id = key.as_ref().map(Key::event_id);
    let intent = match (intent, request) {
        (Some(intent), None) => door.client.find_intent(&parse("intent", &intent.0)?).await?,
        (None, Some(request)) => {
            let id = door.client.find_request(&parse("request", &request.0)?).await?;
            let intent = door.client.remove_request(id, reason).await?.intent.map(Id);
            return Ok(Reply::new(State::Done, Withdrawn { intent }, Next::say("The request is withdrawn.")));
        }
        _ => return Err(usage("name one of `intent` and `request`")),
    };
    door.client.withdraw(intent, reason, event_id).await?;
    Ok(Reply::new(
        State::Done,
        Withdrawn { intent: Some(Id(intent.to_string())) },
        Next::say("The request is withdrawn."),
    ))
}

pub(crate) async fn queue(door: Arc<Door>, _: Nothing) -> Result<Reply<Queue>, Failure> {
    let queue = door.client.queue().await?;
    let text = if queue.entries.is_empty() { "The queue is empty." } else { "These requests go on without you." };
    Ok(Reply::new(State::Done, queue, Next::say(text)))
}
