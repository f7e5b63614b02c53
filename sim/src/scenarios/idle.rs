//! The scenario `idle`: an idle organism writes almost nothing, but misses no deadline.
//!
//! In the first phase all parties run, and the sentinel sends its test pulses. Each pulse counts only for a
//! limited time. `--steps` sets the length of this phase in minutes, so `--steps 60` simulates a whole hour.
//!
//! The second phase is an hour without parties, and so without pulses. To save processor time, the clocks jump over
//! most of that hour. At the end, a leader misses a deadline and must be deposed.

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
use crate::liveness::all_leaves;
use crate::parties::Parties;
use crate::party_faults::{PartyFault, all_parties};
use crate::trace::Who;
use crate::workload::Workload;
use crate::world::{Failure, World};

/// The size of one jump of the clocks. The proof of the stop path expires within one jump.
const JUMP_MS: u32 = 10 * 60 * 1_000;
/// Number of jumps in the hour without pulses.
const JUMPS: u32 = 6;
/// Long enough for the leader to write a tick by itself, but too short for its peers to request a tick.
const TICKED_WITHIN: Duration = Duration::from_secs(12);
/// Long enough for the peers to request a tick, and to depose a leader that does not write it.
const DEPOSED_WITHIN: Duration = Duration::from_secs(30);

pub(super) async fn after_a_landing(world: &mut World, options: &Options) -> Result<Workload, Failure> {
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
    Ok(load)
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

/// Idles for `minutes`, and checks how much the journal grows. It may gain one tick after the landing, and about once a
/// minute a test pulse with its tick.
async fn with_pulses(world: &mut World, minutes: u64) -> Result<(), Failure> {
    let since_landing = |world: &World| {
        Vec::from_iter(
            events(world).into_iter().rev().take_while(|event| !matches!(event, Event::EffectReported { .. })),
        )
    };
    world.until("a tick follows the landing", TICKED_WITHIN, |it| since_landing(it).pop()).await?;
    world.run(Duration::from_secs(60 * minutes)).await?;
    let idle_events = since_landing(world);
    let pulses = idle_events.iter().filter(|event| matches!(event, Event::StopPathProven { .. })).count();
    let report = format!("{minutes} idle minutes add {} leaves, with {pulses} test pulses", idle_events.len());
    world.context.note(Who::World, &report);
    expect(minutes.abs_diff(pulses as u64) <= 1 && idle_events.len() <= 2 * pulses + 1, || report)
}

/// Kills all parties, and jumps through an hour. The journal must gain exactly one tick, because only one deadline
/// passes in that hour: the proof of the stop path expires.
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

/// Restarts a follower. The leader must then write a new tick, so that the follower can compare its clock with it.
async fn restart_follower(world: &mut World) -> Result<(), Failure> {
    let leader = first_leader(world).await?;
    let follower = world.next_node(leader);
    world.apply_fault(Fault::Kill(follower));
    world.start(follower);
    wait_for_true_time(world, JUMPS).await
}

/// Makes the leader refuse to write ticks. It must stay leader while no tick is due, and must be deposed once a jump of
/// the clocks passes a deadline.
async fn miss_a_deadline(world: &mut World, parties: &Parties) -> Result<(), Failure> {
    all_parties().into_iter().for_each(|it| parties.kill(it));
    make_hostile_node_lead(world).await?;
    world.run(DEPOSED_WITHIN).await?;
    let _hostile = Hostile::KeepsTime.plant();
    let hostile_node_leads = |world: &World| world.leader().is_some_and(|(node, _)| node == HOSTILE);
    world.run(DEPOSED_WITHIN).await?;
    expect(hostile_node_leads(world), || "the leader was deposed although no tick was due".into())?;
    set_clocks(world, parties, JUMPS + 1);
    wait_for_true_time(world, JUMPS + 1).await?;
    expect(!hostile_node_leads(world), || "the hostile node still leads".into())
}

/// Waits until state time has reached the time that the clocks show after this many jumps.
async fn wait_for_true_time(world: &mut World, jumps: u32) -> Result<(), Failure> {
    let now = now_unix_ms() + u64::from(jumps * JUMP_MS);
    world.until("state time catches up", DEPOSED_WITHIN, |world| (state_time(world) >= now).then_some(())).await
}

/// Sets the clocks of all nodes and parties ahead by this many jumps in total.
fn set_clocks(world: &mut World, parties: &Parties, jumps: u32) {
    let ahead_ms = i64::from(jumps * JUMP_MS);
    world.nodes().for_each(|node| world.apply_fault(Fault::Clock { node, ahead_ms, percent: 100 }));
    all_parties()
        .into_iter()
        .for_each(|party| parties.apply_fault(PartyFault::Clock { who: party, ahead_ms, percent: 100 }));
}

/// Returns the events of the longest journal that a running node has.
fn events(world: &World) -> Vec<Event> {
    let journals = world.machines().filter_map(|it| all_leaves(&it.raft()?).ok());
    journals.max_by_key(Vec::len).iter().flatten().filter_map(|it| Event::from_canonical(it).ok()).collect()
}
