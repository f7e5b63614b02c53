//! JSON answers of `chaos`, which injects faults into a running organism, lets REDs race against actions, and then
//! checks that the journal has kept its promises.
//!
//! Members whose names end in `at_ms` count from the beginning of the run.

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `chaos`: the report, which is also in `report.json`. Times count from the beginning of the run.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ChaosReport {
    /// `held`, `broken`, or `incomplete` if the run was interrupted or nothing has landed.
    pub verdict: String,
    /// The checked promises.
    pub promises: Vec<ChaosPromise>,
    /// Id of the organism.
    pub organism: String,
    /// When it ran.
    pub date: String,
    /// The build that ran.
    pub build: String,
    /// The seed of the faults. `None` if the user has injected them.
    pub seed: Option<Decimal>,
    /// Number of nodes.
    pub nodes: u32,
    /// Duration of the run.
    pub duration_ms: Decimal,
    /// The results of the races between REDs and actions, for each gap between two steps of an action.
    pub gaps: Vec<ChaosGap>,
    /// The injected faults.
    pub faults: Vec<ChaosFault>,
    /// Each fault that this machine cannot inject, with the reason.
    pub not_injected: Vec<String>,
    /// The raised REDs.
    pub reds: Vec<ChaosRed>,
    /// The leaders that were seen.
    pub leaders: Vec<ChaosLeader>,
    /// The attempts to land.
    pub landings: Vec<ChaosLanding>,
    /// Number of approvals.
    pub approvals: Decimal,
    /// Number of missions.
    pub missions: Decimal,
    /// Number of backups.
    pub backups: Decimal,
    /// How many times the program of a guarded call has started.
    #[serde(default)]
    pub calls: Decimal,
    /// How many times the program that promotes a release has started.
    #[serde(default)]
    pub promotions: Decimal,
}

/// One promise, and what the checker has found.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ChaosPromise {
    /// Its name.
    pub name: String,
    /// The promise in a sentence.
    pub statement: String,
    /// `held`, `broken` or `not_tested`.
    pub state: String,
    /// How many cases were checked.
    pub checked: Decimal,
    /// The cases in which the promise was broken.
    pub findings: Vec<String>,
}

/// The results of the races in one gap: the time just before one step of a landing, call or promotion.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ChaosGap {
    /// The step that ends the gap: `authorize`, `prepare`, `commit`, `claim` or `move`.
    pub before: String,
    /// REDs that were aimed at this gap, and came before the step.
    pub red_won: Decimal,
    /// REDs that were aimed at this gap, and came after the step.
    pub landing_won: Decimal,
    /// REDs that were latched exactly in this gap. 0 means that the gap was not tested.
    pub hits: Decimal,
}

/// One fault.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ChaosFault {
    /// The kind of fault.
    pub kind: String,
    /// The fault in words.
    pub description: String,
    /// How landings must behave under this fault: `goes_on`, `returns` or `stops`.
    pub expected: String,
    /// When it began.
    pub begun_at_ms: Decimal,
    /// When it ended.
    pub ended_at_ms: Decimal,
    /// If the fault includes a RED: the time from ordering the RED until the actuator blocks its scope.
    pub hold_ms: Option<Decimal>,
    /// The time from ordering that RED until the journal latches it.
    pub latch_ms: Option<Decimal>,
    /// The time from the end of the fault until the next landing.
    pub next_landing_ms: Option<Decimal>,
    /// Number of elections.
    pub elections: Decimal,
}

/// One RED.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ChaosRed {
    /// When, counted from the beginning of the run.
    pub at_ms: Decimal,
    /// What the RED stops.
    pub scope: String,
    /// The class of the action against which the RED has raced: `land`, `external_effect` or `release_promote`.
    pub against: Option<String>,
    /// The step before which the RED was meant to arrive. `None` if the agent had frozen no intent.
    pub aimed_before: Option<String>,
    /// The step before which the RED was latched. `None` if the action had already ended.
    pub latched_before: Option<String>,
    /// The time from ordering the RED until the actuator blocks its scope.
    pub hold_ms: Option<Decimal>,
    /// The time from ordering the RED until the journal latches it.
    pub latch_ms: Option<Decimal>,
}

/// A node that was seen to lead.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ChaosLeader {
    /// When, counted from the beginning of the run.
    pub at_ms: Decimal,
    /// Name of the node.
    pub node: String,
    /// The Raft term.
    pub term: Decimal,
}

/// One attempt to land a commit.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ChaosLanding {
    /// When, counted from the beginning of the run.
    pub at_ms: Decimal,
    /// How long it took.
    pub took_ms: Decimal,
    /// The branch.
    pub branch: String,
    /// Why the commit has not landed. `None` if it has landed.
    pub failure: Option<String>,
}

/// `chaos --sweep`: how many troubles were tried, and which promises were broken.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ChaosSweep {
    /// `held` or `broken`.
    pub verdict: String,
    /// The seed that has ordered the cases.
    pub seed: Decimal,
    /// Number of cases that a whole sweep has.
    pub known: Decimal,
    /// Number of cases that were played.
    pub cases: Decimal,
    /// Number of played cases whose call did not come again, so that nothing failed.
    pub missed: Decimal,
    /// Each broken promise, after the name of its case.
    pub faults: Vec<String>,
    /// The folder with the files of the run. `None` if `faults` is empty, because the folder is then not kept.
    pub folder: Option<String>,
}

/// `chaos --week`: what a simulated team has done, and which promises were broken.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ChaosWeek {
    /// `held` or `broken`.
    pub verdict: String,
    /// The seed from which the team's steps were generated.
    pub seed: Decimal,
    /// Number of steps that were made.
    pub steps: Decimal,
    /// Number of requests that have landed.
    pub landings: Decimal,
    /// Number of approvals.
    pub approvals: Decimal,
    /// Number of declines, removals and rollbacks.
    pub refusals: Decimal,
    /// Each broken promise.
    pub faults: Vec<String>,
    /// The folder with the files of the run. `None` if `faults` is empty, because the folder is then not kept.
    pub folder: Option<String>,
}
