//! The scenario `random`. It plays a script of node faults and stops under load, and people reset the stops. Unless a
//! script is given, the seed generates it.

use std::time::Duration;

use redlatch_base::Role;
use redlatch_base::world::sleep;

use super::organism::run_outside;
use super::play::{play, reach_final_goals};
use super::{Options, first_leader};
use crate::liveness::SETTLE_TIMEOUT;
use crate::organism::{AGENTS, agent_name};
use crate::workload::{Plan, Workload};
use crate::world::{Failure, World};

/// Plays the script and lets everything settle. In the end every agent must be able to land a change, which
/// shows that no stop lasts for ever.
pub(super) async fn random_faults(world: &mut World, options: &Options) -> Result<Workload, Failure> {
    let plan = Plan { reds: 0, ..Plan::default() };
    let load = Workload::start(world, plan);
    load.start_ordered_reds(world);
    load.start_actuator(world);
    first_leader(world).await?;
    play(world, &load, "random", options).await?;
    world.repair();
    reach_final_goals(world, &load).await?;
    let landed = run_outside(world, land_for_every_agent(load.clone()));
    world.until("every agent lands a change", SETTLE_TIMEOUT, |_| landed()).await?;
    Ok(load)
}

async fn land_for_every_agent(load: Workload) {
    let mut rng = load.rng("afterwards");
    for agent in 1..=AGENTS {
        let nodes = load.nodes(Role::Client, &agent_name(agent), None);
        while load.land(&nodes, agent, &mut rng).await.is_none() {
            sleep(Duration::from_millis(100)).await;
        }
    }
}
