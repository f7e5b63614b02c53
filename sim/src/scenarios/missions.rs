//! Scenarios about missions. Agents complete missions while the usual workload also runs. Meanwhile leaders are killed,
//! nodes lose power, the network splits, and a RED stops one mission.

use std::time::Duration;

use redlatch_journal::Authority;
use redlatch_types::MissionId;
use redlatch_types::records::{MissionChange, MissionDisposition, RedScope};

use super::play::reach_final_goals;
use super::{Options, another_leader, expect, first_leader};
use crate::faults::Fault;
use crate::liveness::SETTLE_TIMEOUT;
use crate::mission_acts::BRANCHES;
use crate::observations::Fact;
use crate::workload::{Plan, Workload};
use crate::world::{Failure, World};

/// Number of missions that must end.
const MISSIONS: u64 = 3;
/// How often a leader fails.
const ROUNDS: u64 = 4;
/// How long the work may take to reach its next milestone.
const MISSIONS_TIMEOUT: Duration = Duration::from_secs(180);
/// How long a stopped mission is watched after its stop is complete.
const STOPPED_PERIOD: Duration = Duration::from_secs(5);

/// A RED stops the first mission until people reset it. Then leaders fail until all missions are complete.
pub(super) async fn under_faults(world: &mut World, options: &Options) -> Result<Workload, Failure> {
    let plan = Plan { pause_ms: 1_500, reds: 0, ..Plan::default() };
    let load = Workload::start(world, plan);
    load.start_ordered_reds(world);
    load.start_actuator(world);
    load.start_missions(world, MISSIONS);
    first_leader(world).await?;
    stop_a_mission(world, &load).await?;
    reach_final_goals(world, &load).await?;
    let mut rng = world.seed.rng("scenario");
    for _ in 0..options.steps.unwrap_or(ROUNDS) {
        let leader = first_leader(world).await?;
        let fault = match rng.below(3) {
            0 => Fault::Kill(leader),
            1 => Fault::PowerLoss { node: leader, keep: 0 },
            _ => Fault::Isolate(leader),
        };
        world.apply_fault(fault);
        another_leader(world, leader).await?;
        let pause = Duration::from_millis(rng.between(500, 3_000));
        world.run(pause).await?;
        world.apply_fault(Fault::Heal);
        world.apply_fault(Fault::StartAll);
        world.run(pause).await?;
    }
    let what = "all missions are complete";
    let complete = |world: &World| (count_complete(world) == MISSIONS).then_some(());
    world.until(what, MISSIONS_TIMEOUT, complete).await?;
    Ok(load)
}

/// The leader is killed after each event of a mission, until the mission is complete.
pub(super) async fn leader_killed_after_each_event(world: &mut World) -> Result<Workload, Failure> {
    let plan = Plan { pause_ms: 1_500, reds: 0, ..Plan::default() };
    let load = Workload::start(world, plan);
    load.start_missions(world, 1);
    let mut events = 0;
    while count_complete(world) == 0 {
        let next_event = move |world: &World| {
            let seen = world.context.observed().journal.missions.len();
            (seen > events).then_some(seen)
        };
        let what = "the mission has its next event";
        events = world.until(what, MISSIONS_TIMEOUT, next_event).await?;
        let leader = first_leader(world).await?;
        world.apply_fault(Fault::Kill(leader));
        another_leader(world, leader).await?;
        world.start(leader);
    }
    Ok(load)
}

/// Stops a mission whose remaining steps need no landing, and then kills the leader. The mission must not complete
/// while it is stopped.
async fn stop_a_mission(world: &mut World, load: &Workload) -> Result<(), Failure> {
    let without_landings = |world: &World| {
        let (_, raft) = world.leader()?;
        raft.read(|state| mission_without_landings(&state.authority))
    };
    let what = "a mission has made its last landing";
    let mission = world.until(what, MISSIONS_TIMEOUT, without_landings).await?;
    load.order(RedScope::Mission(mission.clone()));
    let is_terminal = |world: &World| {
        let observed = world.context.observed();
        let mut facts = observed.facts.values();
        facts.any(|fact| matches!(fact, Fact::Terminal(_))).then_some(())
    };
    let what = "the stop of the mission is complete";
    world.until(what, SETTLE_TIMEOUT, is_terminal).await?;
    let leader = first_leader(world).await?;
    world.apply_fault(Fault::Kill(leader));
    another_leader(world, leader).await?;
    world.start(leader);
    world.run(STOPPED_PERIOD).await?;
    expect(count_complete(world) == 0, || format!("mission {mission} was complete before the RED stopped it"))
}

/// The mission in the slot, if none of its remaining contracts needs a landing.
fn mission_without_landings(state: &Authority) -> Option<MissionId> {
    let number = state.mission_in_slot()?;
    let mission = state.mission(number)?;
    // Branch number `BRANCHES - 1` is the mission's last branch that needs a landing. While that branch is open, the
    // path has three positions: the step, the first branch, and that branch.
    let has_landed = mission.last_branch >= BRANCHES - 1 && mission.path.len() <= 2;
    has_landed.then(|| number.id())
}

/// Number of missions that succeeded.
pub(super) fn count_complete(world: &World) -> u64 {
    let observed = world.context.observed();
    let events = observed.journal.missions.values();
    let complete = events.filter(|event| match &event.change {
        MissionChange::Closed(packet) => packet.disposition == MissionDisposition::Complete,
        _ => false,
    });
    complete.count() as u64
}
