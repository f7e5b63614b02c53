//! The scenario `rolling_upgrade`: the processes get a new build one after another. Once all have it, an operator raises
//! the feature level. A node's simulated build is just the highest feature level that it supports. The other parties
//! only restart.

use std::time::Duration;

use redlatch_base::Role;
use redlatch_base::world::sleep;
use redlatch_link::nodes::Retry;
use redlatch_types::Canonical;
use redlatch_types::command::RawCommand;
use redlatch_types::limits::{LATEST_LEVEL, TEAM_LEVEL};

use super::expect;
use super::organism::{FREE_AGENT, STEP_TIMEOUT, land, run_outside, wait_until_ready};
use super::parties::begin;
use crate::faults::Fault;
use crate::goals::Goal;
use crate::organism::{AGENTS, OFFICER, node_name};
use crate::party_faults::all_parties;
use crate::workload::Workload;
use crate::world::{Failure, World};

/// The feature level of the old build: the lowest level at which an organism does daily work.
pub(super) const OLD_LEVEL: u64 = TEAM_LEVEL;
const DEADLINE: Duration = Duration::from_secs(5);
/// How long a process is down for its upgrade.
const INSTALL_TIME: Duration = Duration::from_secs(1);
/// How long a person's decision may take.
const GOAL_TIMEOUT: Duration = Duration::from_secs(90);

/// Landings and decisions of people continue while the builds differ. The level stays the same until the last node has
/// the new build. The latest level survives a power loss of all nodes.
pub(super) async fn rolling(world: &mut World) -> Result<Workload, Failure> {
    for seat in world.seats() {
        seat.install(OLD_LEVEL);
    }
    let (parties, load) = begin(world).await?;
    for party in all_parties() {
        parties.kill(party);
        world.run(INSTALL_TIME).await?;
        parties.start(party);
        wait_until_ready(world, &parties, &[party], STEP_TIMEOUT).await?;
        land(world, &parties, &load, FREE_AGENT, party).await?;
    }
    let landings = ["with one new build", "with two", "with three"];
    for (node, landing) in world.nodes().zip(landings) {
        ask_for_raise(world, &load).await?;
        expect_level(world, OLD_LEVEL).await?;
        world.apply_fault(Fault::Kill(node));
        world.seat(node).install(LATEST_LEVEL);
        world.run(INSTALL_TIME).await?;
        world.start(node);
        land(world, &parties, &load, FREE_AGENT, landing).await?;
        let runs = |world: &World| world.seat(node).raft();
        world.until("the new build runs", STEP_TIMEOUT, runs).await?;
    }
    reach(world, &load, Goal::Revoke(AGENTS)).await?;
    ask_for_raise(world, &load).await?;
    expect_level(world, LATEST_LEVEL).await?;
    land(world, &parties, &load, FREE_AGENT, "at the latest level").await?;
    reach(world, &load, Goal::Revoke(AGENTS - 1)).await?;
    world.apply_fault(Fault::PowerLossEverywhere(0));
    world.apply_fault(Fault::StartAll);
    land(world, &parties, &load, FREE_AGENT, "after the power was gone").await?;
    expect_level(world, LATEST_LEVEL).await?;
    Ok(load)
}

async fn expect_level(world: &mut World, expected: u64) -> Result<(), Failure> {
    let (_, raft) = world.until("a leader", STEP_TIMEOUT, World::leader).await?;
    let level = raft.read(|state| state.authority.feature_level());
    expect(level == expected, || format!("the organism has feature level {level}, expected {expected}"))
}

/// Gives people a goal that needs a person's approval, and waits until they have reached it.
pub(super) async fn reach(world: &mut World, load: &Workload, goal: Goal) -> Result<(), Failure> {
    load.goal(world, goal);
    let met = |_: &World| (load.open_goals() == 0).then_some(());
    let what = format!("people have reached the goal: {goal}");
    world.until(&what, GOAL_TIMEOUT, met).await
}

/// An operator asks every node for the feature level of its build, submits the answers, and waits until the journal has
/// accepted or refused them.
async fn ask_for_raise(world: &mut World, load: &Workload) -> Result<(), Failure> {
    let names: Vec<String> = world.nodes().map(node_name).collect();
    let nodes = load.nodes(Role::Operator, OFFICER, None);
    let answered = run_outside(world, async move {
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
        while nodes.submit(&command, &Retry::SameAnswer, DEADLINE, Duration::ZERO).await.is_err() {
            sleep(Duration::from_millis(100)).await;
        }
    });
    let what = "the operator has an answer";
    world.until(what, STEP_TIMEOUT, |_| answered()).await
}
