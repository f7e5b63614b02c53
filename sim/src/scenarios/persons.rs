//! Scenarios about persons who do not agree, while leaders are killed or cut off.

use std::time::Duration;

use super::{another_leader, expect, first_leader};
use crate::faults::Fault;
use crate::liveness::settle;
use crate::workload::{Counts, Workload};
use crate::world::{Failure, World};

/// How often a leader is killed or cut off.
const ROUNDS: u64 = 4;
/// Time with a fault, and time without one.
const ROUND_TIME: Duration = Duration::from_secs(5);
/// How long it may take until persons have approved changes and declined others.
const ENDINGS_TIMEOUT: Duration = Duration::from_secs(120);
/// The number of changes that must end in each way.
const ENDINGS: usize = 3;

/// Two of three persons must approve each change. Their answers decide some changes and end others.
pub(super) async fn disagree(world: &mut World) -> Result<Counts, Failure> {
    let load = Workload::idle(world);
    load.start_persons(world);
    answer_under_faults(world, load).await
}

/// Every second call needs its owner. The answers of another person decide only the other calls.
pub(super) async fn with_owners(world: &mut World) -> Result<Counts, Failure> {
    let load = Workload::idle(world);
    load.start_owners(world);
    let counts = answer_under_faults(world, load).await?;
    let history = world.stage.history();
    let has_owned = history.journal.persons.endings.values().any(|it| it.is_approved && !it.owners.is_empty());
    expect(has_owned, || "no owned call was approved".to_owned())?;
    Ok(counts)
}

async fn answer_under_faults(world: &mut World, load: Workload) -> Result<Counts, Failure> {
    first_leader(world).await?;
    wait_for_endings(world, 1).await?;
    let mut rng = world.seed.rng("scenario");
    for _ in 0..ROUNDS {
        let leader = first_leader(world).await?;
        // A leader that is cut off still takes answers, while the next leader takes others.
        let fault = match rng.percent(70) {
            true => Fault::Isolate(leader),
            false => Fault::Kill(leader),
        };
        world.apply_fault(fault);
        another_leader(world, leader).await?;
        world.run(ROUND_TIME).await?;
        world.apply_fault(Fault::Heal);
        world.apply_fault(Fault::StartAll);
        world.run(ROUND_TIME).await?;
    }
    wait_for_endings(world, ENDINGS).await?;
    settle(world, &load, &[]).await?;
    Ok(load.counts())
}

/// Waits until persons have approved this many changes and declined as many.
async fn wait_for_endings(world: &mut World, number: usize) -> Result<(), Failure> {
    let have_ended = |world: &World| {
        let history = world.stage.history();
        let endings = &history.journal.persons.endings;
        let approved = endings.values().filter(|it| it.is_approved).count();
        let declined = endings.len() - approved;
        (approved >= number && declined >= number).then_some(())
    };
    let what = format!("persons have approved {number} changes and declined as many");
    world.until(&what, ENDINGS_TIMEOUT, have_ended).await
}
