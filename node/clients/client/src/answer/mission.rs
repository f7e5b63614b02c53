//! JSON answers of `mission`. Missions are written `m7`.

use redlatch_types::MissionNumber;
use serde::{Deserialize, Serialize};

use super::Decimal;

/// Every command that changes a mission: `new`, `confirm`, `claim`, `verify`, `branch` and so on.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct MissionChanged {
    #[serde(with = "super::as_mission")]
    pub mission: MissionNumber,
    /// What the command did, for example `claimed`.
    pub result: String,
    /// Number of the event in its mission.
    pub head: Decimal,
    /// `None` for commands of runners and persons.
    pub event_id: Option<String>,
}

/// `mission list`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct LiveMissions {
    pub missions: Vec<LiveMission>,
    /// How many missions have ended without a record for people.
    pub pending_records: Decimal,
}

/// A mission that has not ended.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct LiveMission {
    pub mission: String,
    pub goal: String,
    pub agent: String,
    pub has_slot: bool,
    /// Its place among the missions that wait for the slot. `None` if it does not wait.
    pub queue: Option<Decimal>,
    pub total_steps: Decimal,
    pub proven_steps: Decimal,
    /// What the mission waits for.
    pub next: String,
    /// Code of the reason why it makes no step. `None` if nothing stops it.
    pub stopped_by: Option<String>,
}

/// `mission next`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct NextStep {
    pub mission: String,
    pub goal: String,
    /// What the mission waits for.
    pub next: String,
    /// Subjects who can do that. Empty if the journal does it.
    pub who: Vec<String>,
    pub stopped_by: Option<String>,
    /// The current step or branch. `None` if there is none.
    pub contract: Option<MissionContract>,
    /// What the agent has claimed: a commit, a text for the judge, or a digest. `None` if it has claimed nothing.
    pub claimed: Option<String>,
    /// The person who said no last, and the reason. `None` if the agent has acted on it.
    pub declined: Option<String>,
    /// Why the last claim does not hold, as a runner has signed it. `None` if no runner has refuted it.
    pub failed: Option<String>,
    /// When an agent has acted last. RFC 3339 in UTC.
    pub waiting_since: Option<String>,
    /// The command to run. `None` if the journal goes on by itself.
    pub command: Option<String>,
    /// The last run. `None` before the first one.
    pub run: Option<MissionRun>,
    /// The approved notes of an earlier mission, after its name.
    pub received: Option<String>,
    /// The panel's decision, and the last debriefs and findings about the current work.
    #[serde(default)]
    pub findings: Vec<MissionEvent>,
    pub waiting: Option<MissionWait>,
}

/// What a live mission waits for.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MissionWait {
    /// One sentence that says who must do what. It has no text of an agent or a program.
    pub text: String,
    /// Why the awaited services are not ready or have failed, in their own words.
    pub reasons: Vec<String>,
    /// The persons who can still approve its landing or promotion. Empty if it waits for something else.
    pub deciders: Vec<String>,
    /// The command of the person who must act. `None` if the mission needs no person now.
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
    pub phase: String,
    pub claim: String,
    pub method: String,
    pub place: String,
    pub target: String,
    pub expected: String,
    pub verifiers: Vec<String>,
    pub proven: bool,
    /// What a worker must do, what a panel is asked, or the notes of a carry-forward.
    pub task: Option<String>,
    /// What the confirmation freezes about workers, panel and deadline.
    #[serde(default)]
    pub terms: Vec<MissionTerm>,
}

/// `mission show`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct MissionReport {
    pub mission: String,
    pub goal: String,
    /// `draft`, `queued`, `open`, or how the mission ended.
    pub state: String,
    /// State time at its end. `None` if it has not ended.
    pub ended_at: Option<String>,
    /// Whether its record for people is `pending` or `written`. `None` if it has not ended.
    pub record: Option<String>,
    pub agent: String,
    /// The current step, then the branches that are open one inside the other. Empty if no work is going on.
    pub path: Vec<String>,
    pub next: Option<String>,
    pub stopped_by: Option<String>,
    pub budget: Decimal,
    pub spent: Decimal,
    /// What the mission may use.
    pub places: Vec<String>,
    /// The places that it has used.
    pub used: Vec<String>,
    pub steps: Vec<MissionContract>,
    /// All branches, also those that have ended.
    pub branches: Vec<MissionContract>,
    pub events: Vec<MissionEvent>,
    /// The last run. `None` before the first one.
    pub run: Option<MissionRun>,
    /// The approved notes of an earlier mission, after its name.
    pub received: Option<String>,
    /// `None` after its end.
    pub waiting: Option<MissionWait>,
    /// `None` if no proxy has reported anything.
    pub usage: Option<MissionUsage>,
}

/// What the proxies have measured. The mission's `spent` includes `cost` and `reserved`.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MissionUsage {
    pub input_tokens: Decimal,
    pub output_tokens: Decimal,
    /// The cost of the programs that have ended.
    pub cost: Decimal,
    /// The reservations of the programs that still run, or whose service has crashed.
    pub reserved: Decimal,
    pub contacted: Vec<String>,
    pub refused: Vec<String>,
    /// Whether a host is missing in these lists.
    pub is_cut: bool,
}

/// `mission export`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ExportedMissions {
    pub folder: String,
    /// The missions whose records this run has written.
    pub missions: Vec<String>,
    /// Number of records in the folder.
    pub records: Decimal,
    /// Number of records that the journal knows of.
    pub confirmed: Decimal,
}

/// An event of a mission.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct MissionEvent {
    pub head: Decimal,
    pub change: String,
    /// Who caused it: a subject, or `journal`.
    pub by: String,
    /// What they wrote about it. Empty if nothing.
    pub note: String,
}

/// One term of a step, as persons read it before they confirm.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct MissionTerm {
    pub name: String,
    pub value: String,
}

/// One attempt of a worker at a landing.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct MissionRun {
    pub phase: String,
    pub attempt: Decimal,
    /// `None` in the phase `judging`.
    pub worker: Option<String>,
    /// In the phase `judging`, the id of the panel.
    pub execution_id: String,
    /// `None` until the worker has delivered it.
    pub commit: Option<String>,
}

/// A part of what the program of a worker or reviewer has printed.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RunLog {
    pub by: String,
    pub execution_id: String,
    pub text: String,
    /// The output for people: no colours, and sentences in place of an agent's JSON events.
    #[serde(default)]
    pub steps: Vec<String>,
}

/// One line of `mission watch`. Exactly one of the optional members is set.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MissionUpdate {
    pub mission: String,
    pub event: Option<MissionEvent>,
    pub log: Option<RunLog>,
    pub waiting: Option<MissionWait>,
    /// How the mission has ended.
    pub outcome: Option<String>,
    /// The command of the person who must decide now.
    pub command: Option<String>,
}
