//! The scenarios `persons_disagree` and `owners`: persons give conflicting answers, while leaders are killed or cut
//! off. `workload/persons.rs` plays the persons.

use std::time::Duration;

use super::{another_leader, expect, first_leader};
use crate::faults::Fault;
use crate::workload::Workload;
use crate::world::{Failure, World};

/// How often a leader is killed or cut off.
const ROUNDS: u64 = 4;
/// Each round runs this long with its fault, and as long again without it.
const ROUND_TIME: Duration = Duration::from_secs(5);
/// How long it may take until persons have approved changes and declined others.
const ENDINGS_TIMEOUT: Duration = Duration::from_secs(120);
/// At least this many changes must be approved, and at least this many declined.
const ENDINGS: usize = 3;

/// Two of three persons must approve each change. Their random answers approve some changes and decline others.
pub(super) async fn disagree(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::idle(world);
    load.start_persons(world);
    answer_under_faults(world, load).await
}

/// Every second call has an owner, who must approve it. Another person's approval is enough only for the calls without
/// an owner.
pub(super) async fn with_owners(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::idle(world);
    load.start_owners(world);
    let load = answer_under_faults(world, load).await?;
    let observed = world.context.observed();
    let has_owned =
        observed.journal.persons.endings.values().any(|ending| ending.is_approved && !ending.owners.is_empty());
    expect(has_owned, || "no owned call was approved".to_owned())?;
    Ok(load)
}

async fn answer_under_faults(world: &mut World, load: Workload) -> Result<Workload, Failure> {
    first_leader(world).await?;
    wait_for_endings(world, 1).await?;
    let mut rng = world.seed.rng("scenario");
    for _ in 0..ROUNDS {
        let leader = first_leader(world).await?;
        // Mostly cut the leader off: it then still receives answers, while the next leader receives different answers.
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
    Ok(load)
}

/// Waits until persons have approved this many changes and declined as many.
async fn wait_for_endings(world: &mut World, number: usize) -> Result<(), Failure> {
    let have_ended = |world: &World| {
        let observed = world.context.observed();
        let endings = &observed.journal.persons.endings;
        let approved = endings.values().filter(|it| it.is_approved).count();
        let declined = endings.len() - approved;
        (approved >= number && declined >= number).then_some(())
    };
    let what = format!("persons have approved {number} changes and declined as many");
    world.until(&what, ENDINGS_TIMEOUT, have_ended).await
}
