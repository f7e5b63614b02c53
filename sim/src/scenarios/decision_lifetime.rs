//! The scenario `life_across_leaders`, about decisions that outlive their leader. A decision expires after five
//! minutes, and a new leader must not extend that time.

use redlatch_types::command::RawCommand;

use super::hostile_coordinator::{AGENT, HostileCoordinator, OTHER_AGENT, TICK_AGE, authorize};
use super::{another_leader, first_leader};
use crate::faults::Fault;
use crate::workload::Workload;
use crate::world::{Failure, World};

/// How far the nodes' clocks advance under each leader. A decision is still valid after three such steps, and has
/// expired after four.
const TIME_PER_LEADER_MS: i64 = 85_000;

/// Two decisions wait while one leader after another is killed. Each new leader tries to decide again. The
/// decisions must still expire at the time that the first leader gave them.
pub(super) async fn across_leaders(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::idle(world);
    let mut coordinator = HostileCoordinator::begin(world).await?;
    let prepared_later = coordinator.freeze_and_decide(AGENT).await?;
    let never_prepared = coordinator.freeze_and_decide(OTHER_AGENT).await?;
    for leader_number in 1..=3 {
        replace_leader(&mut coordinator, leader_number).await?;
        let second_decision = coordinator.build_valid_decision(never_prepared.intent)?;
        let what = "a decision by the next leader as well";
        coordinator.expect_refused(what, authorize(second_decision)).await?;
    }
    let transaction = coordinator.prepare_transaction(prepared_later).await?;
    replace_leader(&mut coordinator, 4).await?;
    let prepare =
        RawCommand::Prepare { intent_digest: never_prepared.intent, capability_id: never_prepared.capability };
    let expired_steps = [("PREPARE", prepare), ("COMMIT", RawCommand::Commit(transaction))];
    for (step, command) in expired_steps {
        let what = format!("{step} under the fifth leader");
        coordinator.expect_refused(&what, command).await?;
    }
    Ok(load)
}

/// Moves all clocks ahead by another `TIME_PER_LEADER_MS`, kills the leader, and attaches the coordinator to the next
/// leader. `leader_number` counts the killed leaders, from 1.
async fn replace_leader(coordinator: &mut HostileCoordinator<'_>, leader_number: i64) -> Result<(), Failure> {
    let world = &mut *coordinator.world;
    let leader = first_leader(world).await?;
    for node in world.nodes() {
        world.apply_fault(Fault::Clock { node, ahead_ms: leader_number * TIME_PER_LEADER_MS, percent: 100 });
    }
    world.apply_fault(Fault::Kill(leader));
    let next = another_leader(world, leader).await?;
    world.start(leader);
    world.run(TICK_AGE).await?;
    let raft = world.machine(next).raft();
    coordinator.raft =
        raft.ok_or_else(|| Failure::Unexpected(format!("n{next} is down, though it was just elected")))?;
    coordinator.prove_stop_path().await
}
