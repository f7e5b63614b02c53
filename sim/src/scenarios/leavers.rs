//! The scenario `leavers`: persons with two computers leave, and passkeys are replaced, all at the same time. So each
//! change voids the revocations that wait. Then a stopped agent goes on proposing.

use std::time::Duration;

use redlatch_base::Role;
use redlatch_types::records::RedScope;

use super::organism::{STEP_TIMEOUT, raise, run_outside, subject};
use super::parties::begin;
use super::play::reach_final_goals;
use super::upgrades::reach;
use crate::goals::Goal;
use crate::organism::agent_name;
use crate::workload::Workload;
use crate::world::{Failure, World};

pub(super) async fn run(world: &mut World) -> Result<Workload, Failure> {
    let (_, load) = begin(world).await?;
    for goal in [Goal::Leaver(1), Goal::Leaver(2), Goal::SpareKey(3)] {
        load.goal(world, goal);
    }
    reach(world, &load, Goal::Helper(4)).await?;
    raise(world, RedScope::Subject(subject(1)), "stop of an agent").await?;
    world.run(Duration::from_secs(10)).await?;
    let answered = run_outside(world, {
        let load = load.clone();
        async move {
            let nodes = load.nodes(Role::Client, &agent_name(1), None);
            load.freeze(&nodes, 1, &mut load.rng("stopped")).await.is_some()
        }
    });
    world.until("the stopped agent has an answer", STEP_TIMEOUT, |_| answered()).await?;
    reach_final_goals(world, &load).await?;
    Ok(load)
}
