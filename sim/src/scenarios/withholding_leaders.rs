//! Scenarios about leaders that keep REDs or ticks out of the journal, and about the cost of deposing them.
//!
//! Each misbehaviour is a planted fault in the real node, and lasts until the guard from `plant()` is dropped.
//! Most of these bugs affect only the node `HOSTILE`, so those scenarios first make that node the leader.

use std::time::Duration;

use redlatch_model::deadlines::has_deadlines;
use redlatch_raft::planted::{HOSTILE, Hostile};
use redlatch_types::records::RedScope;

use super::hostile_coordinator::{AGENT, HostileCoordinator};
use super::leaders::state_time_is_honest;
use super::organism::subject;
use super::{another_leader, expect, expect_new_terms_at_most, first_leader, highest_term};
use crate::faults::Fault;
use crate::observations::Fact;
use crate::workload::{Plan, Workload, reds};
use crate::world::{Failure, World};

/// How long a RED may wait for its latch while the leader withholds it. The other nodes wait for four election
/// timeouts, then the leader's lease must end, and then an election follows. The sum is doubled for lost messages.
const LATCHED_WITHIN: Duration = Duration::from_secs(12);
/// How long after its first leaf a new leader may take to latch a RED that it already holds: one or two
/// commits.
const LATCHED_FIRST: Duration = Duration::from_millis(50);
/// How long state time may stand still while the leader writes no ticks. The other nodes complain after 15 s, and the
/// limit allows twice that time.
const TICKED_WITHIN: Duration = Duration::from_secs(30);
/// A generous limit for `holds_time_back`. If time stands still, an invariant should fail the run before this limit.
const GIVEN_UP_AFTER: Duration = Duration::from_secs(60);

/// The leader latches no RED. Another leader is elected and latches it.
pub(super) async fn keeps_a_red(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::start(world, without_reds());
    make_hostile_node_lead(world).await?;
    world.run(Duration::from_secs(3)).await?;
    let hostile = Hostile::KeepsReds.plant();
    let before = highest_term(world);
    sign_reds(world, &load, 1);
    let latched = |_: &World| (load.counts().of("latched") == 1).then_some(());
    world.until("the RED is latched", LATCHED_WITHIN, latched).await?;
    let leader = world.leader().map(|(node, _)| node);
    expect(leader != Some(HOSTILE), || "the hostile node still leads".into())?;
    world.run(Duration::from_secs(20)).await?;
    expect_new_terms_at_most(world, before, 3)?;
    drop(hostile);
    Ok(load)
}

/// A RED is signed while no node leads. The next leader latches it before anything else.
pub(super) async fn red_between_leaders(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::start(world, without_reds());
    let leader = first_leader(world).await?;
    world.run(Duration::from_secs(3)).await?;
    world.apply_fault(Fault::Kill(leader));
    let leaves_before = world.context.observed().facts.len();
    sign_reds(world, &load, 1);
    let latch = |world: &World| {
        let observed = world.context.observed();
        let mut later = observed.facts.iter().skip(leaves_before);
        let latch = later.find(|(_, fact)| matches!(fact, Fact::Latched { .. }));
        latch.map(|(position, _)| *position)
    };
    let latch_position = world.until("the RED is latched", LATCHED_WITHIN, latch).await?;
    let took = {
        let written_at_us = &world.context.observed().written;
        let first_new_leaf_us = written_at_us.values().nth(leaves_before);
        Duration::from_micros(written_at_us[&latch_position] - first_new_leaf_us.unwrap_or(&0))
    };
    expect(took <= LATCHED_FIRST, || format!("the RED was latched only {took:?} after the new leader's first leaf"))?;
    world.start(leader);
    Ok(load)
}

/// The leader writes no tick although something is about to expire. Another leader is elected, and time
/// continues.
pub(super) async fn keeps_no_time(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::start(world, without_reds());
    make_hostile_node_lead(world).await?;
    // The other nodes need a tick only if something can expire. Retry until the bug is on while the state has a
    // deadline.
    let hostile = loop {
        world.run(Duration::from_secs(2)).await?;
        let hostile = Hostile::KeepsTime.plant();
        // Commands that clients have already sent still pass, until the last tick is too old for them.
        world.run(Duration::from_secs(2)).await?;
        let has_deadline = |world: &World| {
            let raft = world.machine(HOSTILE).raft();
            raft.is_some_and(|raft| raft.read(|state| has_deadlines(&state.authority)))
        };
        if has_deadline(world) {
            break hostile;
        }
    };
    let (before, time) = (highest_term(world), state_time(world));
    let ticked = |world: &World| (state_time(world) > time).then_some(());
    world.until("state time advances", TICKED_WITHIN, ticked).await?;
    let leader = world.leader().map(|(node, _)| node);
    expect(leader != Some(HOSTILE), || "the hostile node still leads".into())?;
    expect_new_terms_at_most(world, before, 3)?;
    drop(hostile);
    Ok(load)
}

/// The leader reports that its own clock stands still, and adds only one other clock to a tick. State time
/// then stands still, and a capability never expires. Another leader is elected, and time continues.
pub(super) async fn holds_time_back(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::idle(world);
    // The agents make the leader write ticks.
    load.agents(world, without_reds());
    make_hostile_node_lead(world).await?;
    let mut coordinator = HostileCoordinator::begin(world).await?;
    // The capability of this decision expires by state time, so the other nodes notice that time stands still.
    coordinator.freeze_and_decide(AGENT).await?;
    let hostile = Hostile::HoldsTimeBack.plant();
    world.mark_faults_ended();
    // A tick may still be under way.
    world.run(Duration::from_secs(2)).await?;
    let (before, time) = (highest_term(world), state_time(world));
    let ticked = |world: &World| (state_time(world) > time).then_some(());
    world.until("state time advances", GIVEN_UP_AFTER, ticked).await?;
    let leader = world.leader().map(|(node, _)| node);
    expect(leader != Some(HOSTILE), || "the hostile node still leads".into())?;
    expect_new_terms_at_most(world, before, 3)?;
    for _ in 0..10 {
        world.run(Duration::from_secs(1)).await?;
        // A single clock that stands still cannot stop the other two.
        state_time_is_honest(world)?;
    }
    drop(hostile);
    Ok(load)
}

/// For a minute no leader latches any of several REDs, over slow links. The nodes depose each leader, and
/// give each one more time than the last.
pub(super) async fn no_storm(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::start(world, without_reds());
    first_leader(world).await?;
    world.run(Duration::from_secs(3)).await?;
    world.apply_fault(Fault::SlowNetwork(80));
    let hostile = Hostile::AllKeepReds.plant();
    let before = highest_term(world);
    sign_reds(world, &load, 4);
    world.run(Duration::from_secs(60)).await?;
    expect(highest_term(world) > before, || "no leader was deposed, although no RED is latched".into())?;
    // Leaders are deposed after 4, 8, 16 and 32 s, with one split vote each.
    expect_new_terms_at_most(world, before, 8)?;
    drop(hostile);
    let latched = |_: &World| (load.reds_waiting() == 0).then_some(());
    world.until("the REDs are latched", Duration::from_secs(10), latched).await?;
    Ok(load)
}

fn without_reds() -> Plan {
    Plan { reds: 0, ..Plan::default() }
}

/// Kills leaders until the hostile node leads.
pub(super) async fn make_hostile_node_lead(world: &mut World) -> Result<(), Failure> {
    let mut leader = first_leader(world).await?;
    while leader != HOSTILE {
        // Let the leader replicate its first entry. Otherwise the hostile node can stay behind, and never win.
        world.run(Duration::from_millis(200)).await?;
        world.apply_fault(Fault::Kill(leader));
        let next = another_leader(world, leader).await?;
        world.start(leader);
        leader = next;
    }
    Ok(())
}

/// Signs REDs as the sentinel, each against a different agent, and sends them to every node until they are latched.
fn sign_reds(world: &World, load: &Workload, count: u64) {
    let (load, mut rng) = (load.clone(), world.seed.rng("grievance"));
    let mut outbox = world.context.organism.outbox();
    world.spawn(async move {
        let scopes = (1..=count).map(|agent| RedScope::Subject(subject(agent)));
        reds(&load, &mut outbox, scopes.collect(), None, &mut rng).await;
    });
}

/// The latest state time that any running node has applied, in milliseconds.
pub(super) fn state_time(world: &World) -> u64 {
    let rafts = world.machines().filter_map(|machine| machine.raft());
    rafts.map(|raft| raft.applied_position().state_time_ms).max().unwrap_or(0)
}
