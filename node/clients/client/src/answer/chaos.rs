//! The answer of `chaos`. Times that end in `at_ms` count from the beginning of the run.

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
    /// The races between REDs and actions.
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
    /// How many programs of guarded calls have started.
    #[serde(default)]
    pub calls: Decimal,
    /// How many programs of promotions have started.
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
    /// Where it was broken.
    pub findings: Vec<String>,
}

/// The races in the gap before one step of a landing, call or promotion.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ChaosGap {
    /// `authorize`, `prepare`, `commit`, `claim` or `move`.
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
    /// `goes_on`, `returns` or `stops`: what landings must do.
    pub expected: String,
    /// When it began.
    pub begun_at_ms: Decimal,
    /// When it ended.
    pub ended_at_ms: Decimal,
    /// From the order of this fault's RED until the actuator holds it.
    pub hold_ms: Option<Decimal>,
    /// From that order until the latch.
    pub latch_ms: Option<Decimal>,
    /// From the end of the fault until the next landing.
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
    /// The class of the action that it has raced: `land`, `external_effect` or `release_promote`.
    pub against: Option<String>,
    /// The gap at which it was aimed. `None` if its agent had frozen no intent.
    pub aimed_before: Option<String>,
    /// The gap in which it was latched. `None` if the action had ended.
    pub latched_before: Option<String>,
    /// From its order until the actuator holds it.
    pub hold_ms: Option<Decimal>,
    /// From its order until the latch.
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
    /// Why it has not landed. `None` if it has.
    pub failure: Option<String>,
}

/// `chaos --week`: what a team has done, and the faults.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ChaosWeek {
    /// `held` or `broken`.
    pub verdict: String,
    /// The seed of the steps.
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
    /// The folder with the files of the run, which a fault keeps.
    pub folder: Option<String>,
}
