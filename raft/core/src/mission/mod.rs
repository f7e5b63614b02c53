//! Missions: an agent's whole piece of work, which advances only on proof.
//!
//! ```text
//!   draft ─ready, confirmed─▶ queue ─slot is free─▶ step ─proven─▶ step ─▶ … ─▶ complete
//!                                                    │  ▲
//!                                             branch ▼  │ proven: back to where the work stopped
//!                                                   branch ─▶ branch …
//! ```
//!
//! A draft is ready once its readiness steps are proven. Persons confirm it afterwards.
//!
//! Only the mission in the slot works. Its `path` is a stack of *positions*: first the current step, then each branch
//! that has interrupted the position before it. The mission works on the last position, until that is proven as its
//! contract says. So after a branch, the work returns to exactly where it stopped.
//!
//! - `decide` checks what agents, runners and persons sign.
//! - `delivery` keeps what a mission has landed, and on which commits its commands have passed.
//! - `derived` finds what follows from the state without a command.
//! - `distrust` voids the proofs and confirmations of a stopped party, if the mission has not acted on them yet.
//! - `evolve` applies the events.
//! - `next` says what a mission waits for.
//! - `preparation` keeps a confirmed mission in the queue until its workers are ready.
//! - `state` is what the journal keeps about missions that have not ended.
//! - `work` has the runs, panels and deadlines of steps that run by themselves.
//!
//! A mission that ended leaves the state. Its leaves remain, and operators export them as records
//! for people. The state only counts these records.

mod decide;
mod delivery;
mod derived;
mod distrust;
mod evolve;
mod next;
mod preparation;
mod state;
mod work;

use redlatch_types::records::Intent;
use redlatch_types::{Bytes, Canonical, Digest, IntentDigest, MissionNumber, Refusal};

pub(crate) use decide::{answer, check_intent_step, check_money, check_proposal, command, verify};
pub(crate) use derived::{consequences, due};
pub(crate) use evolve::{changed, intent_frozen, records_confirmed};
pub use next::NextAct;
pub use state::delivery::{MissionDelivery, PassedStep};
pub use state::work::{MissionWork, OpenPanel, PanelStage, PositionId, PositionProgress, WorkerReadiness, WorkerRun};
pub use state::{AgentClaim, Mission, MissionPosition, Missions, PendingClose, StoredReadiness};
pub use work::Duty;

use crate::authority::{Authority, IntentStage};
use crate::planted::Bug;
use crate::stops::fence::check_stop_path;
use crate::stops::scope::PositiveAct;

impl Authority {
    /// Why the mission makes no step now: a stop, or a stop path that is not proven.
    /// `None` if the mission may go on.
    pub fn mission_stopped_by(&self, number: MissionNumber) -> Option<Refusal> {
        let mission = self.mission(number)?;
        let stop = self.stop_of(PositiveAct::Mission { mission: number, party: &mission.agent });
        stop.filter(|_| !Bug::MissionIgnoresRed.planted()).or_else(|| check_stop_path(self).err())
    }
}

/// The live mission for which an intent was proposed.
fn mission_of<'a>(state: &'a Authority, intent: &Intent) -> Option<(MissionNumber, &'a Mission)> {
    let number = intent.mission_id.as_ref()?.number()?;
    Some((number, state.mission(number)?))
}

/// Digest of the tips of all refs on which the mission's steps land.
fn tips_digest(state: &Authority, mission: &Mission) -> Digest {
    let landings = mission.scope.steps.iter();
    let landings = landings.filter_map(|step| step.landing.as_ref());
    let tips: Vec<Option<Bytes>> = landings.map(|id| state.fingerprint_of(id)).collect();
    Digest::of(&tips.to_canonical())
}

/// Whether a landing is permitted, but its outcome is not known yet. Until then, no other landing may replace it.
fn is_in_flight(state: &Authority, landing: &IntentDigest) -> bool {
    let Some(live) = state.intents.get(landing) else {
        return false;
    };
    let IntentStage::InTransaction(id) = &live.stage else {
        return false;
    };
    state.has_pending_effect(id)
}

/// The mission's key in [`Authority::stepped`], the set of what has already made a step in the current Raft entry. That
/// set holds digests of intents, so a mission gets an artificial digest.
fn step_key(number: MissionNumber) -> IntentDigest {
    let number = number.0.to_be_bytes();
    IntentDigest(Digest::of_parts(&[b"redlatch/v1/mission-step\0", &number]))
}
