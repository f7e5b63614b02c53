//! The scenario `rolling_upgrade`: nodes get a new build one after another. Once all nodes have it, an operator raises
//! the feature level. A simulated build is just the highest feature level that the node supports.

use std::time::Duration;

use redlatch_base::Role;
use redlatch_base::world::sleep;
use redlatch_journal::Authority;
use redlatch_journal::registry::SERVED_LEVEL;
use redlatch_link::nodes::Retry;
use redlatch_types::Canonical;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Accepted;
use redlatch_types::limits::{PROOF_LEVEL, PROOF_TEST_AGE_MS_MAX};

use super::organism::{FREE_AGENT, START_TIMEOUT, STEP_TIMEOUT, land, run_outside, wait_until_ready};
use super::{expect, first_leader};
use crate::faults::Fault;
use crate::goals::Goal;
use crate::liveness::settle;
use crate::organism::{AGENTS, OFFICER, node_name};
use crate::parties::Parties;
use crate::party_faults::all_parties;
use crate::workload::{Counts, Workload};
use crate::world::{Failure, World};

/// The feature level of the old build, at which the organism begins.
const OLD_LEVEL: u64 = PROOF_LEVEL - 1;
/// The feature level of the new build.
const NEW_LEVEL: u64 = SERVED_LEVEL;
const DEADLINE: Duration = Duration::from_secs(5);
/// How long a person's decision may take.
const GOAL_TIMEOUT: Duration = Duration::from_secs(90);

/// Landings and decisions of people continue while the builds differ. The level stays the same until the last node has
/// the new build. The new level survives a power loss of all nodes.
pub(super) async fn rolling(world: &mut World) -> Result<Counts, Failure> {
    for seat in world.seats() {
        seat.install(OLD_LEVEL);
    }
    let parties = Parties::start_all(world);
    let load = Workload::idle(world);
    first_leader(world).await?;
    wait_until_ready(world, &parties, &all_parties(), START_TIMEOUT).await?;
    let landings = ["with one new build", "with two", "with three"];
    for (node, landing) in world.nodes().zip(landings) {
        let level = raise_feature_level(world, &load).await?;
        expect(level != Some(NEW_LEVEL), || {
            format!("the feature level was raised although n{node} has the old build")
        })?;
        world.apply_fault(Fault::Kill(node));
        world.seat(node).install(NEW_LEVEL);
        world.run(Duration::from_secs(1)).await?;
        world.start(node);
        land(world, &parties, &load, FREE_AGENT, landing).await?;
        let runs = |world: &World| world.seat(node).raft();
        world.until("the new build runs", STEP_TIMEOUT, runs).await?;
    }
    reach(world, &load, Goal::Revoke(AGENTS)).await?;
    let level = raise_feature_level(world, &load).await?;
    expect(level == Some(NEW_LEVEL), || {
        format!("all nodes support level {NEW_LEVEL}, but the journal did not raise the organism to it")
    })?;
    // The new level refuses decisions until a test pulse has passed the stop path.
    let proven = |world: &World| {
        let raft = world.nodes().find_map(|node| world.seat(node).raft())?;
        raft.read(|state| stop_path_is_proven(&state.authority)).then_some(())
    };
    let what = "the stop path is proven";
    world.until(what, STEP_TIMEOUT, proven).await?;
    land(world, &parties, &load, FREE_AGENT, "at the new level").await?;
    reach(world, &load, Goal::Revoke(AGENTS - 1)).await?;
    world.apply_fault(Fault::PowerLossEverywhere(0));
    world.apply_fault(Fault::StartAll);
    land(world, &parties, &load, FREE_AGENT, "after the power was gone").await?;
    settle(world, &load, &[]).await?;
    Ok(load.counts())
}

fn stop_path_is_proven(authority: &Authority) -> bool {
    let age = authority.stop_path_age_ms(authority.clock.state_time);
    age.is_some_and(|age| age <= PROOF_TEST_AGE_MS_MAX)
}

/// Gives people a goal that needs a person's approval, and waits until they have reached it.
pub(super) async fn reach(world: &mut World, load: &Workload, goal: Goal) -> Result<(), Failure> {
    load.goal(world, goal);
    let met = |_: &World| (load.open_goals() == 0).then_some(());
    let what = format!("people have reached the goal: {goal}");
    world.until(&what, GOAL_TIMEOUT, met).await
}

/// An operator asks every node for the feature level of its build and submits the answers. Returns the new
/// level if the journal accepts them.
async fn raise_feature_level(world: &mut World, load: &Workload) -> Result<Option<u64>, Failure> {
    let names: Vec<String> = world.nodes().map(node_name).collect();
    let nodes = load.nodes(Role::Operator, OFFICER, None);
    let raised = run_outside(world, async move {
        let mut supports = Vec::new();
        for name in names {
            loop {
                match nodes.feature(&name, DEADLINE).await {
                    Ok(support) => break supports.push(support),
                    Err(_) => sleep(Duration::from_millis(100)).await,
                }
            }
        }
        let command = RawCommand::RaiseFeatureLevel(supports).to_canonical();
        let retry = Retry::SameAnswer;
        loop {
            let submitted = nodes.submit(&command, &retry, DEADLINE, Duration::ZERO).await;
            match submitted.map(|it| it.accepted()) {
                Ok(Ok(Accepted::FeatureLevelRaised(level))) => return Some(level),
                Ok(_) => return None,
                Err(_) => sleep(Duration::from_millis(100)).await,
            }
        }
    });
    let what = "the operator has an answer";
    world.until(what, STEP_TIMEOUT, |_| raised()).await
}
