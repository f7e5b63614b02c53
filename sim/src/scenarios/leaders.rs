//! Scenarios about leaders, partitions and clocks.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use redlatch_base::Role;
use redlatch_base::world::{now_unix_ms, sleep};
use redlatch_model::view::{self, StatusQuery};
use redlatch_types::records::{RedScope, ScopeState};
use redlatch_types::{Digest, NodeId};

use super::{Options, another_leader, expect, first_leader};
use crate::faults::Fault;
use crate::observations::StatusSeen;
use crate::organism::agent_name;
use crate::planted::Plant;
use crate::workload::{Plan, Workload, sign_and_deliver_red};
use crate::world::{Failure, World};

/// The leader is killed again and again.
pub(super) async fn killed(world: &mut World, options: &Options) -> Result<Workload, Failure> {
    let load = Workload::start(world, Plan::default());
    let mut rng = world.seed.rng("scenario");
    let mut leader = first_leader(world).await?;
    for _ in 0..options.steps.unwrap_or(5) {
        world.run(Duration::from_millis(rng.between(800, 4_000))).await?;
        world.apply_fault(Fault::Kill(leader));
        let next = another_leader(world, leader).await?;
        world.run(Duration::from_millis(rng.between(1, 2_000))).await?;
        world.start(leader);
        leader = next;
    }
    Ok(load)
}

/// The leader is killed again and again, on a slow network. The two remaining nodes campaign at the same time, and
/// their vote requests cross.
pub(super) async fn split_votes(world: &mut World, options: &Options) -> Result<Workload, Failure> {
    let load = Workload::start(world, Plan { pause_ms: 1_500, ..Plan::default() });
    let mut leader = first_leader(world).await?;
    for _ in 0..options.steps.unwrap_or(12) {
        world.apply_fault(Fault::SlowNetwork(250));
        world.run(Duration::from_secs(2)).await?;
        world.apply_fault(Fault::Kill(leader));
        world.run(Duration::from_secs(5)).await?;
        world.apply_fault(Fault::SlowNetwork(5));
        let next = another_leader(world, leader).await?;
        world.start(leader);
        leader = next;
    }
    Ok(load)
}

/// One node is alone for a minute and then reconnects.
pub(super) async fn partition_heal(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::start(world, Plan { pause_ms: 1_500, ..Plan::default() });
    let leader = first_leader(world).await?;
    let alone = world.next_node(leader);
    world.run(Duration::from_secs(2)).await?;
    world.apply_fault(Fault::Isolate(alone));
    world.run(Duration::from_secs(60)).await?;
    let before = load.counts().of("frozen");
    world.apply_fault(Fault::Heal);
    // Ten election timeouts.
    let span = Duration::from_secs(10);
    let serves_again = |_: &World| (load.counts().of("frozen") > before + 3).then_some(());
    world.until("the whole cluster serves again", span, serves_again).await?;
    Ok(load)
}

/// A client asks a leader that is cut off whether anything is latched, while the next leader latches a RED.
/// The deposed leader must not answer `Free` any more. Before that, a client repeats a command.
pub(super) async fn deposed_status(world: &mut World, options: &Options) -> Result<Workload, Failure> {
    let load = Workload::start(world, Plan { reds: 0, ..Plan::default() });
    let old_leader = first_leader(world).await?;
    world.run(Duration::from_secs(3)).await?;
    repeat_a_freeze(world, &load).await?;
    let free_answers = Arc::new(AtomicU64::new(0));
    let unanswered = Arc::new(AtomicU64::new(0));
    world.spawn(keep_asking(load.clone(), old_leader, Arc::clone(&free_answers), Arc::clone(&unanswered)));
    world.run(Duration::from_secs(1)).await?;
    expect(free_answers.load(Ordering::Relaxed) > 0, || "the leader does not answer free".into())?;
    world.apply_fault(Fault::Isolate(old_leader));
    let new_leader = another_leader(world, old_leader).await?;
    let (client, mut rng) = (load.clone(), world.seed.rng("scenario"));
    let mut outbox = world.context.organism.outbox();
    world.spawn(async move {
        sign_and_deliver_red(&client, &mut outbox, RedScope::Everything, Some(new_leader), &mut rng).await;
    });
    let latched = |_: &World| (load.counts().of("latched") > 0).then_some(());
    world.until("the RED is latched", Duration::from_secs(10), latched).await?;
    unanswered.store(0, Ordering::Relaxed);
    if options.plant == Some(Plant::StatusWithoutReadPoint) {
        record_status_without_read_point(world, old_leader);
    }
    world.run(Duration::from_secs(8)).await?;
    expect(unanswered.load(Ordering::Relaxed) > 0, || "no client asked the deposed leader".into())?;
    Ok(load)
}

/// Waits until a client has repeated a freeze that the journal had accepted. Without this step only a rare
/// loss of an answer would cause such a repeat.
async fn repeat_a_freeze(world: &mut World, load: &Workload) -> Result<(), Failure> {
    let (client, mut rng) = (load.clone(), load.rng("repeater"));
    world.spawn(async move {
        let nodes = client.nodes(Role::Client, &agent_name(1), None);
        while client.freeze_twice(&nodes, 1, &mut rng).await.is_none() {
            sleep(Duration::from_millis(100)).await;
        }
    });
    let repeated = |_: &World| (load.counts().of("repeated") > 0).then_some(());
    world.until("a freeze is repeated", Duration::from_secs(10), repeated).await
}

/// Asks one node again and again, until the world ends, whether anything is stopped. Counts the node's `Free` answers,
/// and the questions that get no answer.
async fn keep_asking(load: Workload, node: u64, free_answers: Arc<AtomicU64>, unanswered: Arc<AtomicU64>) {
    let nodes = load.nodes(Role::Client, "agent-1", None);
    let mut rng = load.rng("asker");
    loop {
        match load.ask_status(&nodes, Some(node), None, rng.digest()).await {
            Some((_, ScopeState::Free)) => free_answers.fetch_add(1, Ordering::Relaxed),
            Some(_) => 0,
            None => unanswered.fetch_add(1, Ordering::Relaxed),
        };
        sleep(Duration::from_millis(100)).await;
    }
}

/// Imitates a bug that an invariant must find. It records the status that a node would give from its local state, if it
/// did not first confirm with a majority that this state is current.
fn record_status_without_read_point(world: &World, node: u64) {
    let Some(raft) = world.machine(node).raft() else {
        return;
    };
    let question = StatusQuery { nonce: Digest::ZERO, intent: None };
    let status = raft.read(|state| view::status(&state.authority, 0, NodeId(node), question, &[]));
    let scope = status.map_or(ScopeState::Latched, |status| status.scope);
    let asked_us = world.context.now_us() + 1;
    let seen = StatusSeen { node, asked_us, intent: None, scope, size: 0, reds: 0 };
    world.context.observed().statuses.push(seen);
}

/// One clock is wrong by an hour, then by two minutes in the other direction. State time follows the other
/// clocks.
pub(super) async fn clock_step(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::start(world, Plan::default());
    let leader = first_leader(world).await?;
    let mut rng = world.seed.rng("scenario");
    world.run(Duration::from_secs(3)).await?;
    for ahead_ms in [3_600_000, -120_000, 0] {
        // The wrong clock can be the leader's.
        let victim = if rng.percent(50) { leader } else { world.next_node(leader) };
        for node in world.nodes() {
            world.apply_fault(Fault::Clock { node, ahead_ms: 0, percent: 100 });
        }
        world.apply_fault(Fault::Clock { node: victim, ahead_ms, percent: 100 });
        let before = load.counts().of("frozen");
        for _ in 0..8 {
            world.run(Duration::from_secs(1)).await?;
            state_time_is_honest(world)?;
        }
        let served = load.counts().of("frozen") > before;
        expect(served, || format!("no freeze was accepted while a clock was {ahead_ms} ms ahead"))?;
    }
    Ok(load)
}

/// Checks that state time is not ahead of the true time. It may be 5 s behind, because only commands of
/// clients make the leader write ticks.
pub(super) fn state_time_is_honest(world: &World) -> Result<(), Failure> {
    let now = now_unix_ms();
    for raft in world.machines().filter_map(|machine| machine.raft()) {
        let state_time = raft.applied_position().state_time_ms;
        let honest = state_time <= now && state_time + 5_000 > now;
        expect(honest, || format!("state time is {state_time}, but the true time is {now}"))?;
    }
    Ok(())
}
