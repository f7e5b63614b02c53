//! Scenarios about disks: power loss, crashes at one exact write, failed fsyncs, old disk images and
//! snapshots.

use std::time::Duration;

use redlatch_raft::proposal_queues::CommandClass;
use redlatch_store::SimDisk;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Acceptance;
use redlatch_types::records::AbortReason;
use redlatch_types::{Canonical, Digest, TransactionId};

use super::{Options, another_leader, expect, first_leader};
use crate::disk::CrashAt;
use crate::faults::Fault;
use crate::liveness::SETTLE_TIMEOUT;
use crate::observations::{DiskEvent, VoteSeen};
use crate::workload::{Plan, Workload};
use crate::world::{Failure, World};

/// How many log entries a node misses while it is down. The leader keeps fewer entries than this after a snapshot.
const ENTRIES_AWAY: u64 = 1_300;

/// All nodes lose power at the same moment, under load.
pub(super) async fn all_lose_power(world: &mut World, options: &Options) -> Result<Workload, Failure> {
    let load = Workload::start(world, Plan::default());
    let mut rng = world.seed.rng("scenario");
    first_leader(world).await?;
    for _ in 0..options.steps.unwrap_or(4) {
        let before = load.counts().of("frozen");
        let span = Duration::from_secs(20);
        let served = |_: &World| (load.counts().of("frozen") > before + 8).then_some(());
        world.until("freezes are acknowledged", span, served).await?;
        world.run(Duration::from_millis(rng.below(300))).await?;
        // How many of each node's oldest unsynced writes survive. With more than 0, the log may be torn among them.
        let keep = usize::try_from(rng.below(3)).unwrap_or_default();
        world.apply_fault(Fault::PowerLossEverywhere(keep));
        world.run(Duration::from_millis(rng.below(500))).await?;
        world.apply_fault(Fault::StartAll);
    }
    Ok(load)
}

/// A node loses power right after it has voted.
pub(super) async fn voter_loses_power(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::start(world, Plan::default());
    for _ in 0..4 {
        let leader = first_leader(world).await?;
        world.run(Duration::from_secs(1)).await?;
        let terms_before: Vec<u64> = world.nodes().map(|node| last_vote(world, node).term).collect();
        world.apply_fault(Fault::Isolate(leader));
        let voter = world
            .until("a node votes", SETTLE_TIMEOUT, |world| {
                world.nodes().zip(&terms_before).find_map(|(node, term_before)| {
                    (node != leader && last_vote(world, node).term > *term_before).then_some(node)
                })
            })
            .await?;
        world.apply_fault(Fault::PowerLoss { node: voter, keep: 0 });
        world.run(Duration::from_millis(300)).await?;
        world.start(voter);
        world.apply_fault(Fault::Heal);
        world.run(Duration::from_secs(3)).await?;
    }
    Ok(load)
}

/// The last vote that the node's disk reported as synced.
fn last_vote(world: &World, node: u64) -> VoteSeen {
    let observed = world.context.observed();
    let events = observed.disks.get(&node).into_iter().flatten().rev();
    let mut votes = events.filter_map(|event| match event {
        DiskEvent::Voted(vote) => Some(*vote),
        _ => None,
    });
    votes.next().unwrap_or_default()
}

/// Cuts a leader off until another one leads, and then reconnects it. Returns whether the old leader
/// truncates its log. If so, a trap in its disk halts it right after the truncation, so that the caller can cut its
/// power at exactly that point.
async fn crashes_at_truncation(world: &mut World, old_leader: u64) -> Result<bool, Failure> {
    world.run(Duration::from_secs(2)).await?;
    world.apply_fault(Fault::Isolate(old_leader));
    another_leader(world, old_leader).await?;
    world.run(Duration::from_secs(3)).await?;
    world.machine(old_leader).crash_trap().arm(CrashAt::Truncate);
    world.apply_fault(Fault::Heal);
    let was_triggered = |world: &World| world.machine(old_leader).crash_trap().was_triggered().then_some(());
    match world.until("the old leader truncates its log", SETTLE_TIMEOUT, was_triggered).await {
        Err(Failure::Stuck { .. }) => {
            world.machine(old_leader).crash_trap().disarm();
            Ok(false)
        }
        other => other.map(|()| true),
    }
}

/// A deposed leader truncates its log and loses power before it appends the new entries.
pub(super) async fn crash_after_truncate(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::start(world, Plan::default());
    let mut old_leader = first_leader(world).await?;
    // Clients still reach a leader that is cut off. It appends entries alone, which must be truncated later.
    // Sometimes no client reaches it in time; then the scenario cuts off the next leader.
    while !crashes_at_truncation(world, old_leader).await? {
        old_leader = first_leader(world).await?;
    }
    world.apply_fault(Fault::PowerLoss { node: old_leader, keep: 0 });
    world.run(Duration::from_secs(1)).await?;
    world.start(old_leader);
    let is_running = |world: &World| world.machine(old_leader).raft();
    world.until("the node runs again, because a truncation is no rollback", SETTLE_TIMEOUT, is_running).await?;
    Ok(load)
}

/// An fsync fails: the process exits and the others continue.
pub(super) async fn failed_sync(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::start(world, Plan::default());
    let leader = first_leader(world).await?;
    for victim in [leader, world.next_node(leader)] {
        world.run(Duration::from_secs(2)).await?;
        world.apply_fault(Fault::FailedSync(victim));
        let ended = |world: &World| world.machine(victim).exit();
        let reason = world.until("the process exits", Duration::from_secs(5), ended).await?;
        expect(reason.contains("had to stop: storage"), || format!("the node exited for another reason: {reason}"))?;
        let before = load.counts().of("frozen");
        let served = |_: &World| (load.counts().of("frozen") > before + 3).then_some(());
        world.until("the others continue", Duration::from_secs(15), served).await?;
        world.start(victim);
    }
    Ok(load)
}

/// A node restarts with an earlier image of its own disk. It must say so and never vote again.
pub(super) async fn rolled_back(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::start(world, Plan::default());
    let leader = first_leader(world).await?;
    let victim = world.next_node(leader);
    world.run(Duration::from_secs(3)).await?;
    let earlier = world.machine(victim).disk().copy();
    world.run(Duration::from_secs(6)).await?;
    world.replace_disk(victim, earlier);
    expect_rollback_refusal(world, victim).await?;
    // Kill the leader. The one healthy node that remains could win an election only with the rolled-back node's vote.
    world.apply_fault(Fault::Kill(leader));
    world.run(Duration::from_secs(5)).await?;
    expect(world.leader().is_none(), || "a rolled-back node helped to elect a leader".into())?;
    world.start(leader);
    world.retire(victim);
    Ok(load)
}

/// A node restarts with an empty disk. It must say so and never vote again.
pub(super) async fn wiped(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::start(world, Plan::default());
    let leader = first_leader(world).await?;
    let victim = world.next_node(leader);
    world.run(Duration::from_secs(4)).await?;
    world.replace_disk(victim, SimDisk::new());
    expect_rollback_refusal(world, victim).await?;
    world.retire(victim);
    Ok(load)
}

/// Starts the node, and checks that it exits because it has noticed the loss of data on its disk.
async fn expect_rollback_refusal(world: &mut World, victim: u64) -> Result<(), Failure> {
    world.start(victim);
    let ended = |world: &World| world.machine(victim).exit();
    let reason = world.until("the node refuses to run", Duration::from_secs(10), ended).await?;
    expect(reason.contains("rolled_back"), || format!("the node exited for another reason: {reason}"))?;
    world.run(Duration::from_secs(5)).await
}

/// A node was down for so long that the others have purged the log entries that it needs. It installs a
/// snapshot and fetches the leaves.
pub(super) async fn snapshot(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::start(world, Plan { reds: 1, ..Plan::default() });
    let leader = first_leader(world).await?;
    let absent_node = world.next_node(leader);
    world.run(Duration::from_secs(2)).await?;
    let last_index_before = world.machine(absent_node).raft().and_then(|raft| raft.metrics().last_log_index);
    world.apply_fault(Fault::Kill(absent_node));
    many_entries(world).await?;
    let purged = move |world: &World| {
        let (_, raft) = world.leader()?;
        (raft.metrics().purged_index > last_index_before).then_some(())
    };
    world.until("the log is purged beyond what the node has", SETTLE_TIMEOUT, purged).await?;
    world.start(absent_node);
    let installed = |world: &World| {
        let metrics = world.machine(absent_node).raft()?.metrics();
        (metrics.snapshot_index > last_index_before && metrics.leaves_missing == 0).then_some(())
    };
    world.until("the snapshot is installed and its leaves are there", SETTLE_TIMEOUT, installed).await?;
    Ok(load)
}

/// Appends many entries that change nothing, with a checkpoint near the end.
pub(super) async fn many_entries(world: &mut World) -> Result<(), Failure> {
    // No transaction has this id, so the abort has no effect.
    let no_op = RawCommand::Abort { transaction_id: TransactionId(Digest::ZERO), reason: AbortReason::Expired };
    let no_op = no_op.to_canonical();
    for at in 0..ENTRIES_AWAY {
        let (_, raft) = world.until("a leader", SETTLE_TIMEOUT, World::leader).await?;
        let is_checkpoint = at + 20 == ENTRIES_AWAY;
        let command = if is_checkpoint { RawCommand::Checkpoint.to_canonical() } else { no_op.clone() };
        let deadline = Duration::from_secs(5);
        let committed = raft.propose(CommandClass::Safety, command, deadline).await;
        if is_checkpoint {
            let reply = committed.map(|it| it.outcome.reply);
            let done = matches!(reply, Ok(Ok(Acceptance::Checkpointed)));
            expect(done, || format!("no checkpoint: {reply:?}"))?;
        }
        if at % 100 == 0 {
            world.check_invariants()?;
        }
    }
    Ok(())
}
