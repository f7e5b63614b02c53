//! Three brains share the memory for one, while their disk is slow or full and their process loses power.
//! Meanwhile subjects start and cancel jobs.

use std::time::Duration;

use madsim::runtime::Handle;
use redlatch_base::world::set_disk;

use super::{expect, first_leader};
use crate::liveness::{SETTLE_TIMEOUT, settle};
use crate::workload::{BrainHost, Counts, Workload};
use crate::world::{Failure, World};

const PROCESSES: u64 = 3;
/// Some jobs take longer than their deadline on such a disk.
const DISK_TIME: Duration = Duration::from_millis(250);

pub(super) async fn brain(world: &mut World) -> Result<Counts, Failure> {
    let load = Workload::idle(world);
    first_leader(world).await?;
    let (host, mut rng) = (BrainHost::new(&load), world.seed.rng("brain faults"));
    for number in 0..PROCESSES {
        let process = Handle::current().create_node().name("brain").build();
        set_disk(process.id(), DISK_TIME);
        process.spawn(host.clone().run(number));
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
    settle(world, &load, &[]).await?;
    let counts = load.counts();
    expect(counts.of("brains loaded") > 3 * PROCESSES, || format!("no brain was evicted: {counts}"))?;
    Ok(counts)
}
