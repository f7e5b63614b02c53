//! The scenario `brain`: one service serves three brains, but may keep only one of them in memory. So it must evict
//! brains and load them again.
//!
//! The service's disk is slow and at times full, and its machine loses power. Meanwhile subjects start and cancel jobs.

use std::time::Duration;

use madsim::runtime::Handle;
use redlatch_base::world::set_disk;

use super::{expect, first_leader};
use crate::liveness::SETTLE_TIMEOUT;
use crate::workload::{BrainHost, Workload};
use crate::world::{Failure, World};

/// How many times the service starts. Each process ends with a power loss.
const PROCESSES: u64 = 3;
/// The delay of the slow disk. It is long enough that some jobs miss their deadline.
const DISK_TIME: Duration = Duration::from_millis(250);

pub(super) async fn brain(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::idle(world);
    first_leader(world).await?;
    let (host, mut rng) = (BrainHost::new(&load), world.seed.rng("brain faults"));
    for number in 0..PROCESSES {
        let process = Handle::current().create_node().name("brain").build();
        set_disk(process.id(), DISK_TIME);
        process.spawn(host.clone().run(number));
        // The disk for checkpoints has room, is full, and has room again. Each phase waits for one counter to rise.
        for (is_full, awaited) in [(false, "brain writes"), (true, "failed checkpoints"), (false, "checkpoints")] {
            host.checkpoints.set_full(is_full);
            let before = load.counts().of(awaited);
            world.until(awaited, SETTLE_TIMEOUT, |_| (load.counts().of(awaited) > before).then_some(())).await?;
            world.run(Duration::from_millis(rng.between(2_000, 6_000))).await?;
        }
        let awaited = "cancelled jobs seen";
        world.until(awaited, SETTLE_TIMEOUT, |_| (load.counts().of(awaited) > 0).then_some(())).await?;
        Handle::current().kill(process.id());
        host.records.crash();
        host.checkpoints.crash();
    }
    let counts = load.counts();
    // Without an eviction, each process would load each of the three brains at most once.
    expect(counts.of("brains loaded") > 3 * PROCESSES, || format!("no brain was evicted: {counts}"))?;
    Ok(load)
}
