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

use super::checks::{begin_landing, start_runner, start_with_check, wait_until_committed};
use super::expect;
use super::organism::{FREE_AGENT, STEP_TIMEOUT, land, run_outside, wait_until_ready};
use crate::faults::Fault;
use crate::goals::Goal;
use crate::organism::{AGENTS, OFFICER, node_name};
use crate::party_faults::all_parties;
use crate::workload::{Candidate, Plan, Workload};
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
    for machine in world.machines() {
        machine.install(OLD_LEVEL);
    }
    let (parties, load) = start_with_check(world).await?;
    let _runner = start_runner(world, &load, "runner").await?;
    // The free agent makes no load, because it could withdraw the scenario's own landings.
    for agent in (1..=AGENTS).filter(|it| *it != FREE_AGENT) {
        load.start_agent(world, agent, Plan { pause_ms: 2_500, ..Plan::default() });
    }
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
        world.machine(node).install(LATEST_LEVEL);
        world.run(INSTALL_TIME).await?;
        world.start(node);
        land(world, &parties, &load, FREE_AGENT, landing).await?;
        let runs = |world: &World| world.machine(node).raft();
        world.until("the new build runs", STEP_TIMEOUT, runs).await?;
    }
    reach(world, &load, Goal::Revoke(AGENTS)).await?;
    raise_during_a_check(world, &load).await?;
    reach(world, &load, Goal::Revoke(AGENTS - 1)).await?;
    world.apply_fault(Fault::PowerLossEverywhere(0));
    world.apply_fault(Fault::StartAll);
    land(world, &parties, &load, FREE_AGENT, "after the power was gone").await?;
    expect_level(world, LATEST_LEVEL).await?;
    Ok(load)
}

/// One check ends before the raise, and another one runs during the raise. The journal refuses the second receipt for
/// its old form, so the runner must run that check again.
async fn raise_during_a_check(world: &mut World, load: &Workload) -> Result<(), Failure> {
    let landing = begin_landing(world, load, FREE_AGENT, Candidate::Good).await?;
    wait_until_committed(world, landing).await?;
    let landing = begin_landing(world, load, FREE_AGENT, Candidate::Good).await?;
    expect_level(world, OLD_LEVEL).await?;
    ask_for_raise(world, load).await?;
    expect_level(world, LATEST_LEVEL).await?;
    wait_until_committed(world, landing).await?;
    let begun = load.counts().of("checks begun");
    expect(begun == 3, || format!("{begun} checks have begun, expected 3"))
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
