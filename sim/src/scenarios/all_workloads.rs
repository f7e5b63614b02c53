//! The scenario `all_workloads`: every kind of work runs under REDs of every scope, with resets and rollbacks.
//!
//! `workload/red_exercise.rs` does the work, raises the REDs and resets the stops. This file kills leaders meanwhile, and
//! waits for the end of that workload.

use std::time::Duration;

use super::{another_leader, expect, first_leader};
use crate::faults::Fault;
use crate::workload::Workload;
use crate::world::{Failure, World};

/// How many times the leader is killed.
const KILLS: u64 = 2;
/// The longest wait before each kill, in milliseconds.
const TERM_MS_MAX: u64 = 20_000;
const WORK_TIMEOUT: Duration = Duration::from_secs(600);

/// Runs the scenario. The invariants check that the stops are obeyed. This function only checks that the work has
/// included at least one rollback and one admission.
pub(super) async fn under_reds(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::for_all_workloads(world);
    let mut rng = world.seed.rng("scenario");
    for _ in 0..KILLS {
        let term = Duration::from_millis(rng.below(TERM_MS_MAX));
        world.run(term).await?;
        let leader = first_leader(world).await?;
        world.apply_fault(Fault::Kill(leader));
        another_leader(world, leader).await?;
        world.start(leader);
    }
    let is_over = |_: &World| (load.counts().of("drills") > 0).then_some(());
    let what = "a RED has met each kind of work, and every stop is reset";
    world.until(what, WORK_TIMEOUT, is_over).await?;
    let journal = &world.context.observed().journal;
    let counts = [journal.rollbacks.len(), journal.admitted.len()];
    expect(!counts.contains(&0), || format!("the drill lacks a rollback or an admission: {counts:?}"))?;
    Ok(load)
}
