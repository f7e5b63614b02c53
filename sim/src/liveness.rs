//! Checks liveness after the faults have ended. Each of these must happen within 30 s of simulated time: a
//! node leads, the cluster accepts a new freeze, every signed RED is latched, and all nodes have applied the
//! same entries.
//!
//! Then this file reads the journals of all nodes, leaf by leaf, for the invariants that compare them.
//! The run has then *settled*. A missed deadline fails the run.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use redlatch_base::Role;
use redlatch_store::StorageFault;
use redlatch_types::Digest;

use crate::observations::FinalJournal;
use crate::organism::{AGENTS, agent_name};
use crate::process::Raft;
use crate::trace::Who;
use crate::workload::Workload;
use crate::world::{Failure, World};

/// How long `settle` waits for each of its conditions.
pub const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Ends every fault and waits until the cluster serves and all nodes agree. Retired nodes stay down.
pub(crate) async fn settle(world: &mut World, load: &Workload) -> Result<(), Failure> {
    world.context.note(Who::World, "the faults end");
    world.repair();
    world.mark_faults_ended();
    let members = world.members();
    world.until("every node runs", SETTLE_TIMEOUT, |world| all_nodes_run(world, &members)).await?;
    world.until("a leader", SETTLE_TIMEOUT, World::leader).await?;
    wait_until_serving(world, load).await?;
    let latched = |_: &World| (load.reds_waiting() == 0).then_some(());
    world.until("every signed RED is latched", SETTLE_TIMEOUT, latched).await?;
    load.stop();
    world.until("all nodes agree", SETTLE_TIMEOUT, |world| all_nodes_agree(world, &members)).await?;
    for node in members {
        read_journal(world, node)?;
    }
    world.context.note(Who::World, "settled");
    world.check_invariants()?;
    match load.misbehaved() {
        None => Ok(()),
        Some(what) => Err(Failure::Unexpected(format!("an answer that no honest node gives: {what}"))),
    }
}

/// Waits until a new client can freeze an intent.
async fn wait_until_serving(world: &mut World, load: &Workload) -> Result<(), Failure> {
    let is_served = Arc::new(AtomicBool::new(false));
    let (client, result) = (load.clone(), Arc::clone(&is_served));
    world.spawn(async move {
        let mut rng = client.rng("liveness");
        // A stopped agent cannot propose, so the agents take turns.
        for agent in (1..=AGENTS).cycle() {
            let nodes = client.nodes(Role::Client, &agent_name(agent), None);
            if client.freeze(&nodes, agent, &mut rng).await.is_some() {
                break;
            }
            redlatch_base::world::sleep(Duration::from_millis(100)).await;
        }
        result.store(true, Ordering::Relaxed);
    });
    let is_served = |_: &World| is_served.load(Ordering::Relaxed).then_some(());
    world.until("a freeze is accepted", SETTLE_TIMEOUT, is_served).await
}

fn all_nodes_run(world: &World, members: &[u64]) -> Option<()> {
    members.iter().all(|node| world.machine(*node).raft().is_some()).then_some(())
}

/// Returns `Some` once all members have applied the last entry of the leader's log and hold every leaf.
fn all_nodes_agree(world: &World, members: &[u64]) -> Option<()> {
    let (_, leader) = world.leader()?;
    let last = leader.metrics().last_log_index;
    let rafts: Option<Vec<Raft>> = members.iter().map(|node| world.machine(*node).raft()).collect();
    let is_equal = rafts?.iter().all(|raft| {
        let metrics = raft.metrics();
        metrics.applied_position.entry.map(|entry| entry.index) == last
            && metrics.applied_position.size == leader.applied_position().size
            && metrics.leaves_missing == 0
    });
    is_equal.then_some(())
}

/// Records every leaf of a node for the invariants.
fn read_journal(world: &World, node: u64) -> Result<(), Failure> {
    let raft = world.machine(node).raft();
    let raft = raft.ok_or_else(|| Failure::Unexpected(format!("node {node} stopped before its journal was read")))?;
    let leaves = all_leaves(&raft).map_err(|fault| Failure::Unexpected(fault.to_string()))?;
    let mut journal = FinalJournal { leaves: Vec::new(), state: raft.read(|state| state.digest()) };
    let now_us = world.context.now_us();
    let mut observed = world.context.observed();
    for (position, leaf) in (0..).zip(leaves) {
        journal.leaves.push(Digest::of(&leaf));
        observed.take_leaf(now_us, position, &leaf, node);
    }
    observed.final_journals.insert(node, journal);
    Ok(())
}

/// All leaves of a node's journal.
pub(crate) fn all_leaves(raft: &Raft) -> Result<Vec<Vec<u8>>, StorageFault> {
    let size = raft.applied_position().size;
    let mut leaves: Vec<Vec<u8>> = Vec::new();
    loop {
        let batch = raft.leaves(leaves.len() as u64, size)?;
        if batch.is_empty() {
            return Ok(leaves);
        }
        leaves.extend(batch);
    }
}
