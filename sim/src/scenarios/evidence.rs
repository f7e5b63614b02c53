//! The scenario `evidence`: an agent earns the tier A3 and loses it, and then a release reaches the channel stable.
//!
//! `workload/evidence.rs` has the steps of these three parts. This file kills one leader after another meanwhile.

use std::time::Duration;

use super::organism::{run_outside, wait_for_complete_stops};
use super::parties::begin;
use super::{another_leader, first_leader};
use crate::faults::Fault;
use crate::organism::GATE;
use crate::workload::Workload;
use crate::workload::evidence::{EvidenceSteps, Surprise};
use crate::world::{Failure, World};

/// The scenario fails if one part is still unfinished after this many leaders were killed.
const LEADERS_MAX: u64 = 60;
/// The longest time for which a node leads, in milliseconds.
const TERM_MS_MAX: u64 = 2_000;

pub(super) async fn evidence(world: &mut World) -> Result<Workload, Failure> {
    let (parties, load) = begin(world).await?;
    across_leaders(world, "the agent earns A3", EvidenceSteps::new(&load, "earn").earn()).await?;
    across_leaders(world, "the agent loses A3", EvidenceSteps::new(&load, "lose").lose()).await?;
    // Effectors publish a release, so restart the gate's party with effectors in place of the git hooks.
    parties.kill(GATE);
    world.context.observed().gate.has_effectors = true;
    parties.start(GATE);
    across_leaders(world, "the release is in stable", EvidenceSteps::new(&load, "release").release()).await?;
    // Two runners have reported the agent's error to the sentinel again and again. That must cause exactly one stop.
    wait_for_complete_stops(world, 1).await?;
    Ok(load)
}

/// Runs one part, and kills each leader after a random time until the part has ended. `what` describes the
/// state that the part must reach.
async fn across_leaders(
    world: &mut World,
    what: &str,
    part: impl Future<Output = Result<(), Surprise>> + Send + 'static,
) -> Result<(), Failure> {
    let (ended, mut rng) = (run_outside(world, part), world.seed.rng(what));
    for _ in 0..LEADERS_MAX {
        let term = Duration::from_millis(rng.between(200, TERM_MS_MAX));
        match world.until(what, term, |_| ended()).await {
            // The part is still running, and this leader's time is up.
            Err(Failure::Stuck { .. }) => {}
            other => {
                return other?.map_err(|surprise| Failure::Unexpected(format!("before {what}: {surprise}")));
            }
        }
        let leader = first_leader(world).await?;
        world.apply_fault(Fault::Kill(leader));
        another_leader(world, leader).await?;
        world.start(leader);
    }
    Err(Failure::Unexpected(format!("{LEADERS_MAX} leaders have died before {what}")))
}
