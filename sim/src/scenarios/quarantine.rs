//! The scenario `quarantine`: nodes with bad data go into quarantine, and an operator lets them rejoin as learners.
//! Landings must continue meanwhile.

use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::Role;
use redlatch_link::nodes::CallError;
use redlatch_proto::v1;
use redlatch_store::{Durability, Engine, Family, SimDisk, WriteBatch};
use redlatch_types::NodeId;
use redlatch_types::records::{NodeSeat, RedScope};

use super::organism::{
    FREE_AGENT, START_TIMEOUT, STEP_TIMEOUT, land, raise, run_outside, subject, wait_for_complete_stops,
    wait_until_ready,
};
use super::rosters::promote;
use super::{expect, first_leader};
use crate::faults::Fault;
use crate::organism::{OFFICER, node_name};
use crate::parties::Parties;
use crate::party_faults::all_parties;
use crate::workload::Workload;
use crate::world::{Failure, World};

/// Long enough for an election, and for the verifiers to learn a new roster.
const PAUSE: Duration = Duration::from_secs(5);

/// Node 1 gets a disk with a flipped byte, and later node 2 gets an old image of its disk. Both rejoin. Then node 3 is
/// wiped, so the last landing and the stop need the votes of both rejoined nodes.
pub(super) async fn flipped_byte_and_old_disk(world: &mut World) -> Result<Workload, Failure> {
    let parties = Parties::start_all(world);
    let load = Workload::idle(world);
    first_leader(world).await?;
    wait_until_ready(world, &parties, &all_parties(), START_TIMEOUT).await?;
    let old_disk = world.machine(2).disk().copy();
    land(world, &parties, &load, FREE_AGENT, "first").await?;
    let flipped = with_flipped_byte(world, 1).await;
    for (node, disk, reason, landings) in
        [(1, flipped, "the store is damaged", ["second", "third"]), (2, old_disk, "rolled_back", ["fourth", "fifth"])]
    {
        enter_quarantine(world, node, disk).await?;
        let quarantined_image = world.machine(node).disk().image();
        expect_no_vote(world, 3).await?;
        expect_quarantine(world, &load, node, reason).await?;
        land(world, &parties, &load, FREE_AGENT, landings[0]).await?;
        expect(world.machine(node).disk().image() == quarantined_image, || {
            "a store has changed in quarantine".to_owned()
        })?;
        rejoin(world, &load, node).await?;
        expect_no_vote(world, 3).await?;
        land(world, &parties, &load, FREE_AGENT, landings[1]).await?;
        promote(world, &load, node).await?;
        world.run(PAUSE).await?;
    }
    enter_quarantine(world, 3, SimDisk::new()).await?;
    land(world, &parties, &load, FREE_AGENT, "last").await?;
    world.mark_faults_ended();
    raise(world, RedScope::Subject(subject(FREE_AGENT + 1)), "red").await?;
    wait_for_complete_stops(world, 1).await?;
    expect_quarantine(world, &load, 3, "rolled_back").await?;
    world.retire(3);
    Ok(load)
}

/// A copy of a node's disk, in which one byte of one leaf is flipped.
async fn with_flipped_byte(world: &World, node: u64) -> SimDisk {
    let disk = world.machine(node).disk().copy();
    let store = disk.open().expect("the copy is intact");
    let mut rng = world.seed.rng("flipped byte");
    let mut below = |count: usize| usize::try_from(rng.below(count as u64)).unwrap_or_default();
    let mut leaves = store.scan(Family::Leaves, &[], &[0xff], usize::MAX).expect("the copy is readable");
    let (key, mut leaf) = leaves.swap_remove(below(leaves.len()));
    let at = below(leaf.len());
    leaf[at] ^= 0xff;
    let mut batch = WriteBatch::new();
    batch.put(Family::Leaves, key, leaf);
    store.write(batch, Durability::Synced).await.expect("the copy is writable");
    disk
}

/// Gives the node this bad disk. Its first process notices the bad data and exits, and the next runs in quarantine.
async fn enter_quarantine(world: &mut World, node: u64, disk: SimDisk) -> Result<(), Failure> {
    world.machine(node).enable_quarantine();
    world.replace_disk(node, disk);
    world.start(node);
    restart_after_exit(world, node).await
}

/// Waits until the node's process exits, and starts it again. A real process replaces itself when it enters or leaves
/// quarantine, but a simulated process can only exit.
async fn restart_after_exit(world: &mut World, node: u64) -> Result<(), Failure> {
    world.until("the process ends", STEP_TIMEOUT, |world| world.machine(node).exit()).await?;
    world.start(node);
    world.run(PAUSE).await
}

/// Checks that the node with lost data does not vote. It kills the node `healthy` for a while, and the other two nodes
/// must then commit nothing.
async fn expect_no_vote(world: &mut World, healthy: u64) -> Result<(), Failure> {
    world.apply_fault(Fault::Kill(healthy));
    world.run(Duration::from_secs(1)).await?;
    let applied = |world: &World| world.context.observed().entries.len();
    let before = applied(world);
    world.run(PAUSE).await?;
    expect(applied(world) == before, || "a node that has lost data has counted for a majority".to_owned())?;
    world.start(healthy);
    world.run(PAUSE).await
}

/// Checks that the node reports its quarantine with this reason, and that an ordinary client cannot end the quarantine.
async fn expect_quarantine(world: &mut World, load: &Workload, node: u64, reason: &'static str) -> Result<(), Failure> {
    let (nodes, name) = (load.nodes(Role::Client, OFFICER, None), node_name(node));
    let answers = run_outside(world, async move {
        let is_denied = matches!(nodes.end_quarantine(&name, PAUSE).await, Err(CallError::Denied(_)));
        let (shown, is_quarantined) = nodes.cluster_or_quarantined(&name, v1::ClusterRequest::default(), PAUSE).await;
        is_denied && is_quarantined && format!("{shown:?}").contains(reason)
    });
    let is_as_expected = world.until("the node answers", STEP_TIMEOUT, |_| answers()).await?;
    expect(is_as_expected, || format!("node {node} is not in quarantine with the reason `{reason}`"))
}

/// Has an operator end the node's quarantine, and waits until the roster lists the node as a learner.
async fn rejoin(world: &mut World, load: &Workload, node: u64) -> Result<(), Failure> {
    let nodes = load.nodes(Role::Operator, OFFICER, None);
    world.spawn(async move {
        nodes.end_quarantine(&node_name(node), PAUSE).await.ignore("the end of the process may cut off the answer");
    });
    restart_after_exit(world, node).await?;
    let is_learner = |_: &World| (load.roster()?.node(NodeId(node))?.seat == NodeSeat::Learner).then_some(());
    world.until("the node is a learner", STEP_TIMEOUT, is_learner).await?;
    world.run(PAUSE).await
}
