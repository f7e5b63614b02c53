//! The answer of `chaos`. Times that end in `at_ms` count from the beginning of the run.

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `chaos`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ChaosReport {
    /// `held`, `broken`, or `incomplete` if the run was interrupted or nothing has landed.
    pub verdict: String,
    pub promises: Vec<ChaosPromise>,
    pub organism: String,
    pub date: String,
    pub build: String,
    /// `None` if the user has injected the faults.
    pub seed: Option<Decimal>,
    pub nodes: u32,
    pub duration_ms: Decimal,
    pub gaps: Vec<ChaosGap>,
    pub faults: Vec<ChaosFault>,
    /// Each fault that this machine cannot inject, with the reason.
    pub not_injected: Vec<String>,
    pub reds: Vec<ChaosRed>,
    pub leaders: Vec<ChaosLeader>,
    pub landings: Vec<ChaosLanding>,
    pub approvals: Decimal,
    pub missions: Decimal,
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
    pub name: String,
    pub statement: String,
    /// `held`, `broken` or `not_tested`.
    pub state: String,
    /// How many cases were checked.
    pub checked: Decimal,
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
    pub kind: String,
    pub description: String,
    /// `goes_on`, `returns` or `stops`: what landings must do.
    pub expected: String,
    pub begun_at_ms: Decimal,
    pub ended_at_ms: Decimal,
    /// From the order of this fault's RED until the actuator holds it.
    pub hold_ms: Option<Decimal>,
    /// From that order until the latch.
    pub latch_ms: Option<Decimal>,
    /// From the end of the fault until the next landing.
    pub next_landing_ms: Option<Decimal>,
    pub elections: Decimal,
}

/// One RED.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ChaosRed {
    pub at_ms: Decimal,
    pub scope: String,
    /// The class of the action that it has raced: `land`, `external_effect` or `release_promote`.
    pub against: Option<String>,
    /// The gap at which it was aimed. `None` if its agent had frozen no intent.
    pub aimed_before: Option<String>,
    /// The gap in which it was latched. `None` if the action had ended.
    pub latched_before: Option<String>,
    pub hold_ms: Option<Decimal>,
    pub latch_ms: Option<Decimal>,
}

/// A node that was seen to lead.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ChaosLeader {
    pub at_ms: Decimal,
    pub node: String,
    pub term: Decimal,
}

/// One attempt to land a commit.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ChaosLanding {
    pub at_ms: Decimal,
    pub took_ms: Decimal,
    pub branch: String,
    /// Why it has not landed. `None` if it has.
    pub failure: Option<String>,
}
