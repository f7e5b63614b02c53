//! Scenarios about single network links that are broken or have little bandwidth. No such link may prevent decisions,
//! or depose a leader that can do its work.

use std::time::Duration;

use futures::future::join_all;
use redlatch_raft::proposal_queues::CommandClass;
use redlatch_types::limits::COMMAND_BYTES_MAX;
use redlatch_types::records::RedScope;

use super::disks::many_entries;
use super::organism::{FREE_AGENT, START_TIMEOUT, has_fact, land, raise, wait_for_complete_stops, wait_until_ready};
use super::{expect, expect_new_terms_at_most, first_leader, highest_term};
use crate::faults::Fault;
use crate::liveness::SETTLE_TIMEOUT;
use crate::observations::Fact;
use crate::organism::{ACTUATOR, SENTINEL, VERIFIERS};
use crate::parties::Parties;
use crate::party_faults::{Party, PartyFault, all_parties};
use crate::workload::Workload;
use crate::world::{Failure, World};

/// More latches than the actuator reads in one batch.
const WAITING_REDS: usize = 70;

/// A follower restarts behind a narrow link, and must catch up on a snapshot and large entries. Then the other follower
/// is killed, so that the leader can commit only over the narrow link.
pub(super) async fn narrow(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::idle(world);
    let leader = first_leader(world).await?;
    let slow = world.next_node(leader);
    world.run(Duration::from_secs(2)).await?;
    world.apply_fault(Fault::Kill(slow));
    many_entries(world).await?;
    for _ in 0..3 {
        commit_large_entry(world).await?;
    }
    let term = highest_term(world);
    world.apply_fault(Fault::Narrow(slow));
    world.start(slow);
    let has_caught_up = |world: &World| {
        let (follower_metrics, (_, leader)) = (world.machine(slow).raft()?.metrics(), world.leader()?);
        let has_all = follower_metrics.applied_position.entry == leader.applied_position().entry;
        (has_all && follower_metrics.snapshot_index.is_some() && follower_metrics.leaves_missing == 0).then_some(())
    };
    let what = "the follower behind the narrow link has caught up";
    world.until(what, SETTLE_TIMEOUT, has_caught_up).await?;
    world.apply_fault(Fault::Kill(world.next_node(slow)));
    commit_large_entry(world).await?;
    expect_new_terms_at_most(world, term, 0)?;
    Ok(load)
}

/// Commits nearly 1 MiB of commands that the journal refuses.
async fn commit_large_entry(world: &mut World) -> Result<(), Failure> {
    let (_, raft) = world.until("a leader", SETTLE_TIMEOUT, World::leader).await?;
    let command = |_| raft.propose(CommandClass::Safety, vec![0; COMMAND_BYTES_MAX - 1_024], SETTLE_TIMEOUT);
    let outcomes = join_all((0..4).map(command)).await;
    let error = outcomes.into_iter().find_map(Result::err);
    expect(error.is_none(), || format!("a large entry is not committed: {error:?}"))
}

/// Cuts the leader off from the sentinel, and later from two verifiers, while the other nodes still reach them. Each
/// time a landing must commit after at most one election.
///
/// At the end no node reaches the sentinel. Another leader would not help then, so there must be no election.
pub(super) async fn leader_loses_parties(world: &mut World) -> Result<Workload, Failure> {
    let parties = Parties::start_all(world);
    let load = Workload::idle(world);
    first_leader(world).await?;
    wait_until_ready(world, &parties, &all_parties(), START_TIMEOUT).await?;
    let outages: [(&[Party], _); 2] =
        [(&[SENTINEL], "without the sentinel"), (&[VERIFIERS[2].0, VERIFIERS[3].0], "without two verifiers")];
    for (unreachable_parties, purpose) in outages {
        let (leader, term) = (first_leader(world).await?, highest_term(world));
        for party in unreachable_parties {
            parties.apply_fault(PartyFault::CutFromNode(party, leader));
        }
        land(world, &parties, &load, FREE_AGENT, purpose).await?;
        world.run(Duration::from_secs(10)).await?;
        expect_new_terms_at_most(world, term, 1)?;
        parties.apply_fault(PartyFault::Heal);
    }
    let term = highest_term(world);
    parties.apply_fault(PartyFault::CutFromAllNodes(SENTINEL));
    world.run(Duration::from_secs(30)).await?;
    expect_new_terms_at_most(world, term, 0)?;
    parties.apply_fault(PartyFault::Heal);
    land(world, &parties, &load, FREE_AGENT, "last").await?;
    Ok(load)
}

/// Many REDs are raised while the actuator is down. It restarts behind slow links, so one pass over the leaves of their
/// latches takes several seconds. It must still complete every stop.
pub(super) async fn actuator_lags(world: &mut World) -> Result<Workload, Failure> {
    let parties = Parties::start_all(world);
    let load = Workload::idle(world);
    first_leader(world).await?;
    wait_until_ready(world, &parties, &all_parties(), START_TIMEOUT).await?;
    parties.kill(ACTUATOR);
    for number in 0..WAITING_REDS {
        let mission = format!("mission-{number}");
        raise(world, RedScope::Mission(mission.parse().expect("the name is valid")), &mission).await?;
    }
    world.apply_fault(Fault::SlowNetwork(80));
    parties.start(ACTUATOR);
    let has_ended = |world: &World| has_fact(&world.context, |it| matches!(it, Fact::Terminal(_))).then_some(());
    world.until("the first stop is complete", 4 * SETTLE_TIMEOUT, has_ended).await?;
    world.apply_fault(Fault::SlowNetwork(2));
    wait_for_complete_stops(world, WAITING_REDS).await?;
    Ok(load)
}

/// A follower that has the whole log is cut off for three seconds, first from all nodes and then only from the leader.
/// Its return must cause no election.
pub(super) async fn follower_returns(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::idle(world);
    let leader = first_leader(world).await?;
    let follower = world.next_node(leader);
    world.run(Duration::from_secs(2)).await?;
    let term = highest_term(world);
    for fault in [Fault::Isolate(follower), Fault::HalfOpen(leader, follower)] {
        world.apply_fault(fault);
        world.run(Duration::from_secs(3)).await?;
        world.apply_fault(Fault::Heal);
        world.run(Duration::from_secs(5)).await?;
        expect_new_terms_at_most(world, term, 0)?;
    }
    Ok(load)
}
