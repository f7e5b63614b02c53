//! The tools with which an agent works on a mission.
//!
//! `mission_new` proposes a mission, and `mission_update` reports on it. `mission_next` and `wait` return what the
//! mission waits for, and who must act. Each reply also suggests the agent's next call.

use std::sync::Arc;
use std::time::Duration;

use redlatch_base::file::{self, Access, FileError};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::answer::{MissionChanged, MissionNextStep, MissionRun};
use redlatch_client::mission::{self, BranchOptions, ClaimOptions, ContractOptions, Delegation, RequestedAct};
use redlatch_client::{Client, ExitCode, Failure};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::argument_types::{GitName, IdempotencyKey, MissionName, NumberString, parse, usage};
use crate::context::ToolContext;
use crate::reply::{Next, Reply, State};

/// Pause between two queries of a mission's position, during `wait`.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How many lines of each live log an answer has.
const LOG_LINES_MAX: usize = 30;

/// Where a mission is.
#[derive(Default, Serialize, JsonSchema)]
pub(crate) struct Position {
    mission: Option<String>,
    goal: String,
    /// What the mission waits for, such as `land` or `confirm`. `nothing` after its end.
    waits_for: String,
    /// Who can do that.
    who: Vec<String>,
    /// Who must do what, in one sentence.
    #[serde(skip_serializing_if = "Option::is_none")]
    waiting: Option<String>,
    /// What must be true after the current step or branch.
    #[serde(skip_serializing_if = "Option::is_none")]
    claim: Option<String>,
    /// The command, ref, file or URL that proves it.
    #[serde(skip_serializing_if = "Option::is_none")]
    target: Option<String>,
    /// Why a runner or a person has said no.
    #[serde(skip_serializing_if = "Option::is_none")]
    objection: Option<String>,
    /// How the mission has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    outcome: Option<String>,
    /// The last attempt of a worker.
    #[serde(skip_serializing_if = "Option::is_none")]
    run: Option<Run>,
    /// A panel's decision, and the last debriefs and findings.
    #[serde(skip_serializing_if = "Option::is_none")]
    findings: Option<Vec<String>>,
    /// The approved notes of an earlier mission.
    #[serde(skip_serializing_if = "Option::is_none")]
    received: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct Run {
    phase: String,
    attempt: String,
    worker: Option<String>,
    execution_id: String,
    /// The last lines that its programs have printed, each after its author.
    log: Vec<String>,
}

/// Returns the run together with the last lines of its live logs.
async fn with_log(client: &Client, run: Option<MissionRun>) -> Option<Run> {
    let run = run?;
    let logs = client.run_logs(LOG_LINES_MAX).await;
    let logs_of_run = logs.iter().filter(|log| log.execution_id == run.execution_id);
    Some(Run {
        log: logs_of_run.flat_map(|log| log.steps.iter().map(|it| format!("{}: {it}", log.by))).collect(),
        phase: run.phase,
        attempt: run.attempt.to_string(),
        worker: run.worker,
        execution_id: run.execution_id,
    })
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct WhichMission {
    /// The mission, such as m7. Default: your own.
    mission: Option<MissionName>,
}

/// Returns the caller's live mission, or `None` if there is none. Among several missions, prefers the one that holds
/// the slot (the right to work), and otherwise takes the first.
pub(crate) async fn own(client: &Client) -> Result<Option<MissionName>, Failure> {
    let client = client.for_call().await?;
    let (caller, _) = client.signer().await?;
    let missions = client.missions_of(&caller.subject.subject_id).await?;
    Ok(missions.first().map(|it| MissionName(it.id().to_string())))
}

pub(crate) async fn next(context: Arc<ToolContext>, which: WhichMission) -> Result<Reply<Position>, Failure> {
    let named = match which.mission {
        Some(named) => Some(named),
        None => own(&context.client).await?,
    };
    let Some(name) = named else {
        let position = Position { waits_for: "nothing".to_owned(), ..Position::default() };
        return Ok(Reply::new(State::Done, position, Next::say("You have no mission. You can land without one.")));
    };
    position(&context.client, &name).await
}

pub(super) async fn wait(context: &ToolContext, name: &MissionName) -> Result<Reply<Position>, Failure> {
    let until = Monotonic::now().plus(context.wait);
    loop {
        let reply = position(&context.client, name).await?;
        if reply.state != State::Waiting || Monotonic::now() >= until {
            return Ok(reply);
        }
        world::sleep(POLL_INTERVAL).await;
    }
}

async fn position(client: &Client, name: &MissionName) -> Result<Reply<Position>, Failure> {
    let step = match client.next_step(Some(name.number())).await {
        Ok(step) => step,
        Err(failure) if failure.code == ExitCode::Unavailable => return Err(failure),
        // A mission that has ended has no next step. Report its outcome instead of the failure.
        Err(failure) => {
            let report = client.mission(name.number()).await?;
            if report.ended_at.is_none() {
                return Err(failure);
            }
            let position = Position {
                mission: Some(report.mission),
                goal: report.goal,
                waits_for: "nothing".to_owned(),
                outcome: Some(report.state),
                ..Position::default()
            };
            return Ok(Reply::new(State::Done, position, Next::say("The mission has ended.")));
        }
    };
    let StepAdvice { state, next } = advice(&step);
    let (claim, target) = step.contract.map(|contract| (contract.claim, contract.target)).unzip();
    let mut findings = Vec::from_iter(
        step.findings.iter().map(|finding| format!("{} by {}: {}", finding.change, finding.by, finding.note)),
    );
    findings.extend(step.waiting.iter().flat_map(|it| it.reasons.clone()));
    let position = Position {
        mission: Some(step.mission),
        goal: step.goal,
        waits_for: step.next,
        who: step.who,
        waiting: step.waiting.map(|it| it.text),
        claim,
        target,
        objection: step.failed.or(step.declined),
        outcome: None,
        run: with_log(client, step.run).await,
        findings: Some(findings).filter(|it| !it.is_empty()),
        received: step.received,
    };
    Ok(Reply::new(state, position, next))
}

struct StepAdvice {
    state: State,
    next: Next,
}

/// `step.command` is the command line that `redlatch mission next` suggests, such as `redlatch mission watch m7`. This
/// function translates that command line into the call of a tool that does the same.
fn advice(step: &MissionNextStep) -> StepAdvice {
    let words: Vec<&str> = step.command.iter().flat_map(|it| it.split(' ')).collect();
    let subcommand = words.get(2);
    // Returns the word that follows the option `name`.
    let option = |name: &str| words.iter().skip_while(|it| **it != name).nth(1).copied();
    let number = |text: Option<&str>| text.and_then(|it| it.parse::<u32>().ok());
    let mission = &step.mission;
    let update = |text, action: &str, mut arguments: Value| {
        arguments["mission"] = json!(mission);
        arguments["action"] = json!(action);
        Next::call(text, "mission_update", arguments)
    };
    let wait =
        |text| StepAdvice { state: State::Waiting, next: Next::call(text, "wait", json!({ "mission": mission })) };
    let next = match step.next.as_str() {
        _ if matches!(step.stopped_by.as_deref(), Some("red_latched" | "frozen")) => {
            return StepAdvice { state: State::Stopped, next: Next::stopped() };
        }
        _ if subcommand == Some(&"watch") => return wait("The mission runs by itself. Wait."),
        _ if subcommand == Some(&"give-up") => {
            update("Only a new mission can repair this step. Give up, and say why in `note`.", "give_up", json!({}))
        }
        "ready" => {
            Next::call("Send the mission's brief again, as `brief`.", "mission_new", json!({ "renew": mission }))
        }
        "land" => Next::call(
            "Do the work of this step, commit it, and land it.",
            "land",
            json!({ "mission": mission, "step": number(option("--step")), "ref": option("--ref") }),
        ),
        "claim" if option("--land").is_some() => update(
            "The step has failed on the landed commit. Open a branch that lands a repair.",
            "branch",
            json!({ "cause": option("--cause"), "land": option("--land") }),
        ),
        "claim" => update(
            "Make the claim true, and then say so. Others verify it, and read your `note`.",
            "claim",
            json!({ "commit": option("--commit"), "absent": words.contains(&"--absent") }),
        ),
        "resolve" => update("Work on this open branch, or park it.", "enter", json!({ "branch": words.last() })),
        "complete" => update("Every step is proven. Complete the mission.", "complete", json!({})),
        "run" => return wait("A person must decide the landing. Tell your user, and wait."),
        "confirm" | "judge" | "unready" => return wait("A person must answer. Tell your user, and wait."),
        _ => return wait("Others work on the mission. Wait."),
    };
    StepAdvice { state: State::Done, next }
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct Changed {
    mission: String,
    /// What the call did, such as `claimed`.
    result: String,
}

fn changed(answer: MissionChanged) -> Reply<Changed> {
    let changed = Changed { mission: answer.mission.id().to_string(), result: answer.result };
    let text = match changed.result.as_str() {
        "closing" => "The mission ends only after its cleanup. Ask what remains.",
        "asked" => "A person with the role founder must agree first. Tell your user.",
        _ => "Ask what follows.",
    };
    let next = Next::call(text, "mission_next", json!({ "mission": changed.mission }));
    Reply::new(State::Done, changed, next)
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Propose {
    /// TOML with `goal = "…"` and `[[steps]]`. A step has `land = "main"`, or `command = "make test"`, or `read = "URL"`
    /// with `expected = "…"`, or `judge = "…"` with `claim = "…"`.
    /// With `work = "what to do"`, workers make the landing.
    brief: String,
    /// Propose nothing, and only check again that this mission can start.
    renew: Option<MissionName>,
    /// An idempotency key of your choice: a repeat with it returns the first result.
    key: Option<IdempotencyKey>,
}

/// The operation `mission_new`. The client library reads a brief only from a file, so the brief is written to a
/// temporary file. In the text of a failure, the argument's name replaces that file's path.
pub(crate) async fn propose(context: Arc<ToolContext>, request: Propose) -> Result<Reply<Changed>, Failure> {
    let folder = tempfile::tempdir().map_err(FileError::io("create a folder in", &std::env::temp_dir()))?;
    let file = folder.path().join("brief");
    file::create_file(&file, request.brief.as_bytes(), Access::Private)?;
    let path = file.display().to_string();
    let request = mission::NewMission {
        file,
        renew: request.renew.as_ref().map(MissionName::number),
        event_id: request.key.as_ref().map(IdempotencyKey::event_id),
    };
    match context.client.propose_mission(&request).await {
        Ok(proposed) => Ok(changed(proposed.answer)),
        Err(failure) => Err(Failure { text: failure.text.replace(&path, "`brief`"), ..failure }),
    }
}

#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum Action {
    Claim,
    Branch,
    Enter,
    Park,
    Spend,
    Complete,
    Cancel,
    GiveUp,
    Note,
    Delegate,
    CarryForward,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Update {
    /// The mission, such as m7.
    mission: MissionName,
    /// `claim` that the step is done. Open a `branch`, a side task, for something unforeseen, and `enter` or `park` it.
    /// `spend` before a paid action. `cancel` a draft.
    /// Keep a `note`. `delegate` a part of a run. `carry_forward` a note to the next mission.
    action: Action,
    /// For people: an explanation, the purpose of `spend`, or the reason to `give_up`.
    /// For `delegate`: what to do.
    note: Option<String>,
    /// claim: the commit on which the step holds.
    commit: Option<GitName>,
    /// claim: the target does not exist.
    #[serde(default)]
    absent: bool,
    /// branch: a short name of the cause.
    cause: Option<String>,
    /// branch: issue (default), tool_gap, consent, spending or judgement.
    kind: Option<String>,
    /// branch: a landing on this ref ends it.
    land: Option<GitName>,
    /// branch: it ends when a runner sees this command pass.
    command: Option<String>,
    /// branch: it ends when a person has looked at this, and agrees with `note`.
    judge: Option<String>,
    /// enter, park: number of the branch.
    branch: Option<NumberString>,
    /// spend, or a branch of the kind spending: the amount.
    amount: Option<NumberString>,
    /// delegate: the paths that may change.
    paths: Option<Vec<String>>,
    /// delegate: the worker. Default: the first fallback.
    to: Option<String>,
    /// An idempotency key of your choice: a repeat with it returns the first result.
    key: Option<IdempotencyKey>,
}

impl Update {
    /// Fails if an argument that the action needs is missing.
    fn act(self) -> Result<RequestedAct, Failure> {
        let missing = |name| usage(format!("this action needs `{name}`"));
        let branch = self.branch.map(|it| it.value()).ok_or_else(|| missing("branch"));
        let amount = self.amount.map(|it| it.value());
        let note = self.note;
        Ok(match self.action {
            Action::Claim => RequestedAct::Claim(ClaimOptions {
                commit: self.commit.map(|it| it.0),
                absent: self.absent,
                note: note.unwrap_or_default(),
                ..ClaimOptions::default()
            }),
            Action::Branch => RequestedAct::Branch(Box::new(BranchOptions {
                cause: parse("cause", &self.cause.ok_or_else(|| missing("cause"))?)?,
                kind: parse("kind", self.kind.as_deref().unwrap_or("issue"))?,
                parallel: false,
                amount: amount.unwrap_or_default(),
                contract: ContractOptions {
                    land: self.land.map(|it| it.0),
                    command: self.command,
                    judge: self.judge,
                    claim: note,
                    ..ContractOptions::default()
                },
            })),
            Action::Enter => RequestedAct::Enter(branch?),
            Action::Park => RequestedAct::Park(branch?),
            Action::Spend => RequestedAct::Spend {
                amount: amount.ok_or_else(|| missing("amount"))?,
                purpose: note.ok_or_else(|| missing("note"))?,
            },
            Action::Complete => RequestedAct::Complete(note.into_iter().collect()),
            Action::Note => RequestedAct::Note(note.ok_or_else(|| missing("note"))?),
            Action::CarryForward => RequestedAct::CarryForward(vec![note.ok_or_else(|| missing("note"))?]),
            Action::Delegate => RequestedAct::Delegate(Delegation {
                work: note.ok_or_else(|| missing("note"))?,
                paths: self.paths.ok_or_else(|| missing("paths"))?,
                to: self.to.map(|it| parse("to", &it)).transpose()?,
                attempts: None,
            }),
            Action::Cancel => RequestedAct::CancelDraft,
            Action::GiveUp => RequestedAct::GiveUp(note.ok_or_else(|| missing("note"))?),
        })
    }
}

pub(crate) async fn update(context: Arc<ToolContext>, update: Update) -> Result<Reply<Changed>, Failure> {
    let mission = update.mission.number();
    let event_id = update.key.as_ref().map(IdempotencyKey::event_id);
    Ok(changed(context.client.act_on_mission(mission, &update.act()?, event_id).await?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_waits_while_a_worker_service_acts_for_it() {
        for next in ["run", "claim", "complete"] {
            let command = "redlatch mission watch m7";
            let step = json!({ "mission": "m7", "goal": "", "next": next, "who": [], "command": command });
            assert!(advice(&serde_json::from_value(step).unwrap()).state == State::Waiting);
        }
    }
}
