//! Scenarios about a leader that forges snapshots, memberships or a whole history of the journal.

use std::collections::BTreeSet;
use std::time::Duration;

use redlatch_types::receipt;
use redlatch_types::records::RedScope;

use super::expect;
use super::hostile_coordinator::{DEADLINE, HostileCoordinator};
use super::organism::{FREE_AGENT, STEP_TIMEOUT, land, run_outside, subject};
use super::parties::{begin, everything_is_stopped};
use crate::forged_data::fork::Fork;
use crate::forged_data::membership;
use crate::forged_data::snapshot::{self, Wrong};
use crate::party_faults::{Party, PartyFault};
use crate::workload::Workload;
use crate::world::{Failure, World};

/// A leader sends a follower forged snapshots. Each snapshot has one defect, for example that it leaves out a stop.
/// The follower must reject them all.
pub(super) async fn forge_snapshots(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::idle(world);
    let mut coordinator = HostileCoordinator::begin(world).await?;
    let mut outbox = coordinator.world.context.organism.outbox();
    let stopped = RedScope::Subject(subject(2));
    coordinator.sign_and_latch_red(&mut outbox, stopped).await?;
    for wrong in Wrong::ALL {
        let (raft, context) = (coordinator.raft.clone(), coordinator.world.context.clone());
        let to = coordinator.world.next_node(raft.node_id().0);
        let sent = snapshot::send(context, raft, to, wrong);
        expect_rejection(&mut coordinator, sent, &format!("a snapshot with wrong {wrong:?}")).await?;
    }
    Ok(load)
}

/// A leader sends a follower forged memberships with fewer voters, or with a voter that does not exist. The
/// follower must reject them all.
pub(super) async fn forge_memberships(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::idle(world);
    let mut coordinator = HostileCoordinator::begin(world).await?;
    let leader = coordinator.raft.node_id().0;
    let to = coordinator.world.next_node(leader);
    let unknown_node = 1 + coordinator.world.nodes().end();
    for voters in [vec![leader], vec![leader, to], vec![leader, to, unknown_node]] {
        // Give all nodes time to receive the entries that the leader has applied, because the forged entry follows
        // directly after them. The workload is idle, so no real entry competes with the forged entry.
        coordinator.world.run(Duration::from_millis(500)).await?;
        let (raft, context) = (coordinator.raft.clone(), coordinator.world.context.clone());
        let voters = BTreeSet::from_iter(voters);
        let what = format!("a membership of {voters:?}");
        let sent = membership::send(context, raft, to, voters);
        expect_rejection(&mut coordinator, sent, &what).await?;
    }
    Ok(load)
}

/// Runs `sent`, which sends forged data to a follower, and checks that the follower rejects the data.
///
/// Before that check it freezes two landings. If the follower has accepted the data, these entries lead it to a state
/// that differs from that of the other nodes.
async fn expect_rejection(
    coordinator: &mut HostileCoordinator<'_>,
    sent: impl Future<Output = Option<bool>> + Send + 'static,
    what: &str,
) -> Result<(), Failure> {
    let sent = run_outside(coordinator.world, sent);
    let answered = coordinator.world.until("an answer", DEADLINE, |_| sent());
    let is_accepted = answered.await?;
    for agent in [1, 3] {
        coordinator.freeze_landing(agent).await?;
    }
    coordinator.world.run(Duration::from_millis(500)).await?;
    expect(is_accepted == Some(false), || format!("the follower did not reject {what}"))
}

/// The witness that gets the second history.
const DECEIVED_WITNESS: Party = "vd";

/// The leader forges a second history of the journal. It shows this history to a witness that was cut off, and shows a
/// client a receipt for the forged leaf.
///
/// In the first round only the leader has signed the history. In the second round a majority has signed, because the
/// leader also uses another node's keys. Witness and client must reject both forgeries. After the second forgery, the
/// witness must also cause a stop of everything.
pub(super) async fn forge_histories(world: &mut World) -> Result<Workload, Failure> {
    let (parties, load) = begin(world).await?;
    land(world, &parties, &load, FREE_AGENT, "first").await?;
    parties.apply_fault(PartyFault::CutFromAllNodes(DECEIVED_WITNESS));
    land(world, &parties, &load, FREE_AGENT, "second").await?;
    let leader = world.until("a leader", STEP_TIMEOUT, World::leader).await?;
    let (node, raft) = leader;
    for signers in [BTreeSet::from([node]), BTreeSet::from([node, world.next_node(node)])] {
        let context = &world.context;
        let fork = Fork::of(context, &raft, &signers);
        let fork = fork.ok_or_else(|| Failure::Unexpected("the leader has no signed head yet".into()))?;
        let receipt = fork.receipt();
        // A missing receipt also fails the scenario, because then nothing was tested.
        let is_valid = receipt.is_none_or(|forged| receipt::verify(&forged, &context.organism.policy()).is_ok());
        let shown = run_outside(world, fork.show(context.clone(), node, DECEIVED_WITNESS));
        let is_cosigned = world.until("an answer", STEP_TIMEOUT, |_| shown()).await?;
        world.check_invariants()?;
        expect(!is_valid && is_cosigned == Some(false), || {
            format!("a second history signed by {signers:?} was accepted: receipt {is_valid}, witness {is_cosigned:?}")
        })?;
    }
    everything_is_stopped(world).await?;
    parties.apply_fault(PartyFault::Heal);
    Ok(load)
}
