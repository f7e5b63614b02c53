//! An idle organism writes almost nothing, but misses no deadline.
//!
//! Each step is an idle minute of all parties, so `--steps 60` simulates the whole hour. An hour without test pulses
//! follows. To save processor time, the clocks jump over most of that one.

use std::time::Duration;

use redlatch_base::world::now_unix_ms;
use redlatch_raft::planted::{HOSTILE, Hostile};
use redlatch_types::Canonical;
use redlatch_types::event::Event;

use super::gates::{wait_until_gate_is_idle, wait_until_landed};
use super::organism::{FREE_AGENT, START_TIMEOUT, land, wait_until_ready};
use super::parties::begin;
use super::withholding_leaders::{make_hostile_node_lead, state_time};
use super::{Options, expect, expect_new_terms_at_most, first_leader, highest_term};
use crate::faults::Fault;
use crate::liveness::{all_leaves, settle};
use crate::parties::Parties;
use crate::party_faults::{PartyFault, all_parties};
use crate::trace::Who;
use crate::workload::{Counts, Workload};
use crate::world::{Failure, World};

/// Longer than the proof of the stop path lasts.
const JUMP_MS: u32 = 10 * 60 * 1_000;
const JUMPS: u32 = 6;
/// Enough for the leader's own tick, but not for a request of its peers.
const TICKED_WITHIN: Duration = Duration::from_secs(12);
/// Enough for the peers to request a tick, and to depose a leader that writes none.
const DEPOSED_WITHIN: Duration = Duration::from_secs(30);

pub(super) async fn after_a_landing(world: &mut World, options: &Options) -> Result<Counts, Failure> {
    let (parties, load) = begin(world).await?;
    land_and_finish(world, &parties, &load, "first").await?;
    let term = highest_term(world);
    with_pulses(world, options.steps.unwrap_or(2)).await?;
    without_pulses(world, &parties).await?;
    restart_follower(world).await?;
    expect_new_terms_at_most(world, term, 0)?;

    parties.apply_fault(PartyFault::StartAll);
    wait_until_ready(world, &parties, &all_parties(), START_TIMEOUT).await?;
    land_and_finish(world, &parties, &load, "late").await?;
    miss_a_deadline(world, &parties).await?;
    settle(world, &load, &[]).await?;
    Ok(load.counts())
}

async fn land_and_finish(
    world: &mut World,
    parties: &Parties,
    load: &Workload,
    purpose: &'static str,
) -> Result<(), Failure> {
    let intent = land(world, parties, load, FREE_AGENT, purpose).await?;
    wait_until_landed(world, intent).await?;
    wait_until_gate_is_idle(world).await
}

/// One tick follows the landing. Each minute adds a test pulse with its tick.
async fn with_pulses(world: &mut World, minutes: u64) -> Result<(), Failure> {
    let since_landing = |world: &World| {
        Vec::from_iter(events(world).into_iter().rev().take_while(|it| !matches!(it, Event::EffectReported(..))))
    };
    world.until("a tick follows the landing", TICKED_WITHIN, |it| since_landing(it).pop()).await?;
    world.run(Duration::from_secs(60 * minutes)).await?;
    let idle = since_landing(world);
    let pulses = idle.iter().filter(|it| matches!(it, Event::StopPathProven(..))).count();
    let report = format!("{minutes} idle minutes add {} leaves, with {pulses} test pulses", idle.len());
    world.stage.note(Who::World, &report);
    expect(minutes.abs_diff(pulses as u64) <= 1 && idle.len() <= 2 * pulses + 1, || report)
}

/// The only deadline of the hour is the end of the stop path's proof.
async fn without_pulses(world: &mut World, parties: &Parties) -> Result<(), Failure> {
    all_parties().into_iter().for_each(|it| parties.kill(it));
    world.run(Duration::from_secs(1)).await?;
    let before = events(world).len();
    for jumps in 1..=JUMPS {
        set_clocks(world, parties, jumps);
        world.run(TICKED_WITHIN).await?;
        let count = events(world).len() - before;
        expect(count == 1, || format!("{count} leaves without test pulses, expected one tick"))?;
    }
    Ok(())
}

/// A restarted node gets a new tick with which it can compare its clock.
async fn restart_follower(world: &mut World) -> Result<(), Failure> {
    let leader = first_leader(world).await?;
    let follower = world.next_node(leader);
    world.apply_fault(Fault::Kill(follower));
    world.start(follower);
    wait_for_true_time(world, JUMPS).await
}

/// A leader that writes no tick stays until a deadline passes.
async fn miss_a_deadline(world: &mut World, parties: &Parties) -> Result<(), Failure> {
    all_parties().into_iter().for_each(|it| parties.kill(it));
    make_hostile_node_lead(world).await?;
    world.run(DEPOSED_WITHIN).await?;
    let _hostile = Hostile::KeepsTime.plant();
    let leads = |world: &World| world.leader().is_some_and(|(node, _)| node == HOSTILE);
    world.run(DEPOSED_WITHIN).await?;
    expect(leads(world), || "the leader was deposed although no tick was due".into())?;
    set_clocks(world, parties, JUMPS + 1);
    wait_for_true_time(world, JUMPS + 1).await?;
    expect(!leads(world), || "the hostile node still leads".into())
}

async fn wait_for_true_time(world: &mut World, jumps: u32) -> Result<(), Failure> {
    let now = now_unix_ms() + u64::from(jumps * JUMP_MS);
    world.until("state time catches up", DEPOSED_WITHIN, |it| (state_time(it) >= now).then_some(())).await
}

fn set_clocks(world: &mut World, parties: &Parties, jumps: u32) {
    let ahead_ms = i64::from(jumps * JUMP_MS);
    world.nodes().for_each(|it| world.apply_fault(Fault::Clock(it, ahead_ms, 100)));
    all_parties().into_iter().for_each(|it| parties.apply_fault(PartyFault::Clock(it, ahead_ms, 100)));
}

/// The longest journal of any node.
fn events(world: &World) -> Vec<Event> {
    let journals = world.seats().filter_map(|it| all_leaves(&it.raft()?).ok());
    journals.max_by_key(Vec::len).iter().flatten().filter_map(|it| Event::from_canonical(it).ok()).collect()
}
