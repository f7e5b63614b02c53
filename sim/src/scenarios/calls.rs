//! Two effectors race for each guarded call, while they and the leader are killed, and a RED comes.

use std::time::Duration;

use redlatch_types::IntentDigest;
use redlatch_types::records::{OutcomeKind, RedScope};

use super::organism::{STEP_TIMEOUT, final_counts, raise, run_outside, wait_for_complete_stops};
use super::parties::begin;
use super::relays::wait_until_reported;
use super::{expect, first_leader};
use crate::faults::Fault;
use crate::organism::GATE;
use crate::workload::{Counts, Workload};
use crate::world::{Failure, World};

/// How many calls meet a crash.
const CRASHES: u8 = 8;
/// About how long a call takes from its commit to its outcome, in milliseconds.
const CALL_MS: u64 = 3_000;
/// Longer than an effector needs for a call after its restart.
const RESTART_TIME: Duration = Duration::from_secs(10);

pub(super) async fn calls(world: &mut World) -> Result<Counts, Failure> {
    world.stage.history().gate.has_effectors = true;
    let (parties, load) = begin(world).await?;
    let mut rng = world.seed.rng("crashes");
    let calm = commit(world, &load, "calm").await?;
    wait_until_reported(world, calm, OutcomeKind::Done).await?;
    for number in 0..CRASHES {
        commit(world, &load, &format!("crash {number}")).await?;
        let leader = first_leader(world).await?;
        world.run(Duration::from_millis(rng.below(CALL_MS))).await?;
        if rng.below(3) == 0 {
            world.apply_fault(Fault::Kill(leader));
            world.run(Duration::from_millis(rng.below(CALL_MS))).await?;
            world.start(leader);
        }
        parties.kill(GATE);
        parties.start(GATE);
        world.run(RESTART_TIME).await?;
    }
    let last = commit(world, &load, "last").await?;
    wait_until_reported(world, last, OutcomeKind::Done).await?;

    parties.kill(GATE);
    let stopped = commit(world, &load, "stopped").await?;
    raise(world, RedScope::Intent(stopped), "red").await?;
    wait_for_complete_stops(world, 1).await?;
    parties.start(GATE);
    world.run(RESTART_TIME).await?;
    let has_started = world.stage.history().gate.moved.iter().any(|it| it.intent == stopped);
    expect(!has_started, || "a stopped call has started".to_owned())?;
    final_counts(&parties, &load)
}

async fn commit(world: &mut World, load: &Workload, purpose: &str) -> Result<IntentDigest, Failure> {
    let (people, mut rng) = (load.clone(), world.seed.rng(purpose));
    let committed = run_outside(world, async move { people.commit_call(&mut rng).await });
    world.until("a call is committed", STEP_TIMEOUT, |_| committed()).await
}
