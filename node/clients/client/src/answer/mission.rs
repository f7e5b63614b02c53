//! JSON answers of `mission`. A mission is named by its number, such as `m7`.

use redlatch_types::MissionNumber;
use serde::{Deserialize, Serialize};

use super::Decimal;

/// `mission new` and every other command that changes a mission: `confirm`, `claim`, `verify`, `branch` and so on.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct MissionChanged {
    /// The mission, such as `m7`.
    #[serde(with = "super::as_mission")]
    pub mission: MissionNumber,
    /// What the command did, for example `claimed`. `closing` or `asked` if the mission cannot end at once.
    pub result: String,
    /// Number of the event in its mission.
    pub head: Decimal,
    /// The id under which the journal knows the request. `None` for commands of runners and persons.
    pub event_id: Option<String>,
}

/// `mission list`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct LiveMissions {
    /// The missions that have not ended.
    pub missions: Vec<LiveMission>,
    /// How many ended missions still lack the record that `mission export` writes.
    pub pending_records: Decimal,
}

/// A mission that has not ended.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct LiveMission {
    /// The mission, such as `m7`.
    pub mission: String,
    /// What the mission is for.
    pub goal: String,
    /// Name of the agent.
    pub agent: String,
    /// Whether it holds the slot. Only the mission that holds the slot is open.
    pub has_slot: bool,
    /// Its place among the missions that wait for the slot. `None` if it does not wait.
    pub queue: Option<Decimal>,
    /// Number of its steps.
    pub total_steps: Decimal,
    /// Number of its proven steps.
    pub proven_steps: Decimal,
    /// What the mission waits for.
    pub next: String,
    /// Code of the reason why the mission cannot advance. `None` if nothing stops it.
    pub stopped_by: Option<String>,
}

/// `mission next`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct MissionNextStep {
    /// The mission, such as `m7`.
    pub mission: String,
    /// What the mission is for.
    pub goal: String,
    /// What the mission waits for: `ready`, `confirm`, `wait`, `prepare`, `unready`, `land`, `claim`, `verify`,
    /// `judge`, `advance`, `resolve`, `panel`, `run`, `clean` or `complete`.
    pub next: String,
    /// The subjects who can take this next step. Empty if the journal takes it.
    pub who: Vec<String>,
    /// Code of the reason why the mission cannot advance. `None` if nothing stops it.
    pub stopped_by: Option<String>,
    /// The current step or branch. `None` if there is none.
    pub contract: Option<MissionContract>,
    /// What the agent has claimed: a commit, a text for the judge, or a digest. `None` if it has claimed nothing.
    pub claimed: Option<String>,
    /// The person who declined last, and the reason. `None` once the agent has acted on the decline.
    pub declined: Option<String>,
    /// A runner's signed reason why the last claim is false. `None` if no runner has refuted the claim.
    pub failed: Option<String>,
    /// Time of an agent's last action, in RFC 3339 and UTC.
    pub waiting_since: Option<String>,
    /// The command to run. `None` if the journal goes on by itself.
    pub command: Option<String>,
    /// The last run. `None` before the first one.
    pub run: Option<MissionRun>,
    /// The name of an earlier mission, followed by the approved notes that it has left for this mission.
    pub received: Option<String>,
    /// The panel's decision, and the last debriefs and findings about the current work.
    #[serde(default)]
    pub findings: Vec<MissionEvent>,
    /// What the mission waits for.
    pub waiting: Option<MissionWait>,
}

/// What a live mission waits for.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MissionWait {
    /// One sentence that says who must do what. It contains no text that an agent or a program wrote.
    pub text: String,
    /// Why the awaited services are not ready or have failed, in their own words.
    pub reasons: Vec<String>,
    /// The persons who can still approve its landing or promotion. Empty if it waits for something else.
    pub deciders: Vec<String>,
    /// The command that a person must run. `None` if the mission needs no person now.
    pub command: Option<String>,
}

/// A step or a branch of a mission, and what proves it.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct MissionContract {
    /// Number of the step. `None` for a branch.
    pub step: Option<Decimal>,
    /// Number of the branch. `None` for a step.
    pub branch: Option<Decimal>,
    /// What the branch is about. `None` for a step.
    pub kind: Option<String>,
    /// Name of the branch's cause. `None` for a step.
    pub cause: Option<String>,
    /// `open` or `proven`. A branch can also be `blocking` or `parked`.
    pub state: String,
    /// The phase of the mission to which it belongs.
    pub phase: String,
    /// What must be true.
    pub claim: String,
    /// How it is proven.
    pub method: String,
    /// Repository or host of the target.
    pub place: String,
    /// The target: what the method of proof runs, moves or reads.
    pub target: String,
    /// The result that proves it.
    pub expected: String,
    /// The runners that may verify it.
    pub verifiers: Vec<String>,
    /// Whether it is proven.
    pub proven: bool,
    /// What a worker must do, what a panel is asked, or the notes of a carry-forward.
    pub task: Option<String>,
    /// The terms about workers, panel and deadline. They cannot change once persons have confirmed them.
    #[serde(default)]
    pub terms: Vec<MissionTerm>,
}

/// `mission show`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct MissionReport {
    /// The mission, such as `m7`.
    pub mission: String,
    /// What the mission is for.
    pub goal: String,
    /// `draft`, `queued`, `open`, or how the mission ended.
    pub state: String,
    /// State time at its end. `None` if it has not ended.
    pub ended_at: Option<String>,
    /// Whether its record for people is `pending` or `written`. `None` if it has not ended.
    pub record: Option<String>,
    /// Name of the agent.
    pub agent: String,
    /// The current step, followed by the open branches, each nested in the previous entry. Empty if no work is going
    /// on.
    pub path: Vec<String>,
    /// What it waits for, as in `mission next`.
    pub next: Option<String>,
    /// Code of the reason why the mission cannot advance. `None` if nothing stops it.
    pub stopped_by: Option<String>,
    /// How much it may spend.
    pub budget: Decimal,
    /// How much it has spent.
    pub spent: Decimal,
    /// The repositories and hosts that the mission may use.
    pub places: Vec<String>,
    /// The repositories and hosts that it has used.
    pub used: Vec<String>,
    /// Its steps.
    pub steps: Vec<MissionContract>,
    /// All branches, also those that have ended.
    pub branches: Vec<MissionContract>,
    /// What has happened to it.
    pub events: Vec<MissionEvent>,
    /// The last run. `None` before the first one.
    pub run: Option<MissionRun>,
    /// The name of an earlier mission, followed by the approved notes that it has left for this mission.
    pub received: Option<String>,
    /// What it waits for. `None` after its end.
    pub waiting: Option<MissionWait>,
    /// What its programs have used. `None` if no proxy has reported anything.
    pub usage: Option<MissionUsage>,
}

/// What the proxies have measured for the programs of workers and reviewers. The mission's `spent` includes `cost` and
/// `reserved`.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MissionUsage {
    /// Tokens sent to providers.
    pub input_tokens: Decimal,
    /// Tokens received from providers.
    pub output_tokens: Decimal,
    /// The cost of the programs that have ended.
    pub cost: Decimal,
    /// The amount reserved for programs that still run, or whose service has crashed.
    pub reserved: Decimal,
    /// The hosts that programs have reached.
    pub contacted: Vec<String>,
    /// The hosts that the proxies have refused.
    pub refused: Vec<String>,
    /// Whether these two lists are incomplete.
    pub is_cut: bool,
}

/// `mission export`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ExportedMissions {
    /// The folder with the records.
    pub folder: String,
    /// The missions whose records this run has written.
    pub missions: Vec<String>,
    /// Number of records in the folder.
    pub records: Decimal,
    /// Number of records that the journal counts as written.
    pub confirmed: Decimal,
}

/// An event of a mission.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct MissionEvent {
    /// Number of the event in its mission.
    pub head: Decimal,
    /// What has happened.
    pub change: String,
    /// Who caused it: a subject, or `journal`.
    pub by: String,
    /// The note that came with the event, or empty. The note of `run_ended` begins with the cause, such as
    /// `check_failed`.
    pub note: String,
}

/// One term of a step, as persons read it before they confirm.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct MissionTerm {
    /// Name of the term.
    pub name: String,
    /// Its value, for people.
    pub value: String,
}

/// One attempt of a worker at a landing.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct MissionRun {
    /// The phase of the run.
    pub phase: String,
    /// Number of the attempt.
    pub attempt: Decimal,
    /// Name of the worker. `None` in the phase `judging`.
    pub worker: Option<String>,
    /// Id of the execution. In the phase `judging`, the id of the panel.
    pub execution_id: String,
    /// The worker's commit. `None` until the worker has delivered it.
    pub commit: Option<String>,
}

/// A part of what the program of a worker or reviewer has printed.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RunLog {
    /// The worker or reviewer.
    pub by: String,
    /// Id of the execution.
    pub execution_id: String,
    /// The output as it was printed.
    pub text: String,
    /// The output for people: no colours, and sentences in place of an agent's JSON events.
    #[serde(default)]
    pub steps: Vec<String>,
}

/// `mission watch`: one line for each update. Exactly one of the optional members is set.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MissionUpdate {
    /// The mission, such as `m7`.
    pub mission: String,
    /// A new event.
    pub event: Option<MissionEvent>,
    /// New output of a program.
    pub log: Option<RunLog>,
    /// What the mission waits for.
    pub waiting: Option<MissionWait>,
    /// How the mission has ended.
    pub outcome: Option<String>,
    /// The command that a person must run to decide now.
    pub command: Option<String>,
}
