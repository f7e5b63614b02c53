//! The scenario `node_is_replaced`: people admit an agent, and then a new node that replaces a dead node.
//!
//! No configuration file contains the address of the new node. The other processes must learn it from the admission,
//! which is part of the roster.

use std::time::Duration;

use redlatch_types::NodeId;
use redlatch_types::records::{NodeJoining, RosterNode, RosterPayload};

use super::organism::{FREE_AGENT, START_TIMEOUT, land, run_outside, wait_until_ready};
use super::{expect, first_leader};
use crate::faults::Fault;
use crate::goals::members::{admission, client, newcomer};
use crate::parties::Parties;
use crate::party_faults::all_parties;
use crate::workload::Workload;
use crate::world::{Failure, World};

/// How long a change of the organism may take.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(90);
/// How long the verifiers may take to learn a new roster. The scenario waits this long before a landing, because an
/// earlier ballot would end without a decision, and the simulated agent does not propose again.
const LEARNING_TIME: Duration = Duration::from_secs(2);

/// Runs the scenario. Between the lawful changes it tries forged changes, which the journal must refuse.
///
/// At the end a second founding node dies, so the last landing succeeds only if every party works with the new node.
pub(super) async fn node_is_replaced(world: &mut World) -> Result<Workload, Failure> {
    let parties = Parties::start_all(world);
    let load = Workload::idle(world);
    let leader = first_leader(world).await?;
    wait_until_ready(world, &parties, &all_parties(), START_TIMEOUT).await?;
    land(world, &parties, &load, FREE_AGENT, "before the admissions").await?;
    admit_agents(world, &load).await?;

    let dead = world.next_node(leader);
    world.apply_fault(Fault::Kill(dead));
    join(world, &load, dead).await?;
    let forged_removal = run_outside(world, {
        let load = load.clone();
        async move { load.remove_undecided(NodeId(dead)).await }
    });
    let is_removed = world.until("the journal answers", CHANGE_TIMEOUT, |_| forged_removal()).await?;
    expect(!is_removed, || "a node has left before its successor could vote".to_owned())?;
    world.run(LEARNING_TIME).await?;
    land(world, &parties, &load, FREE_AGENT, "before the newcomer runs").await?;

    // Start the process of the new node.
    world.add();
    let is_replaced = |_: &World| load.roster()?.node(NodeId(dead)).is_none().then_some(());
    world.until("the dead node has left", CHANGE_TIMEOUT, is_replaced).await?;
    world.run(LEARNING_TIME).await?;
    land(world, &parties, &load, FREE_AGENT, "after the replacement").await?;
    world.run(Duration::from_secs(5)).await?;
    world.apply_fault(Fault::Kill(leader));
    land(world, &parties, &load, FREE_AGENT, "with the vote of the newcomer").await?;
    world.retire(dead);
    Ok(load)
}

/// Tries to admit two agents, whose real key is key 1. The first admission shows people key 2 instead, so the journal
/// must refuse it. The second admission shows the real key, and must succeed.
async fn admit_agents(world: &mut World, load: &Workload) -> Result<(), Failure> {
    for (number, shown_key) in [(1, 2), (2, 1)] {
        let [mut agent, shown] = [1, shown_key].map(|key| client(&world.context.organism, number, key));
        agent.admission =
            Some(Box::new(admission(&world.context.organism, "agent", agent.subject_id.as_str(), &[shown.public_key])));
        let (load, mut rng) = (load.clone(), world.seed.rng(&format!("admission {number}")));
        let answer = run_outside(world, async move { load.admit(agent, &mut rng).await });
        let is_admitted = world.until("the admission ends", CHANGE_TIMEOUT, |_| answer()).await?;
        expect(is_admitted == (shown_key == 1), || format!("helper {number} is admitted: {is_admitted}"))?;
    }
    Ok(())
}

/// People decide that a new node takes the place of a dead one.
async fn join(world: &mut World, load: &Workload, dead: u64) -> Result<(), Failure> {
    let node = RosterNode {
        joining: Some(NodeJoining { replaces: Some(NodeId(dead)) }),
        ..newcomer(&world.context.organism, world.nodes().end() + 1)
    };
    let (load, mut rng) = (load.clone(), world.seed.rng("joining"));
    let joined = run_outside(world, async move { load.change_roster(RosterPayload::Join(node), &mut rng).await });
    world.until("the newcomer is in the roster", CHANGE_TIMEOUT, |_| joined()).await
}
