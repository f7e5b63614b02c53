//! The loop in which `gate watch` and the relay commit receipts to a special ref, from which `redlatch audit` fetches
//! them.

use std::path::Path;
use std::time::Duration;

use redlatch_base::exit;
use redlatch_base::routine::{Routine, RoutinePlan};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_client::audit::ReceiptPublisher;
use redlatch_client::queue_driver::GatedRepository;
use redlatch_gate::GateError;
use redlatch_types::Name;

use crate::config;

/// Pause between two reads of the journal. The receipts of all landings during one pause go into one commit.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How often the receipts' ref is checked for damage, and the gate's files and the login of a forge are read again.
const REPAIR_INTERVAL: Duration = Duration::from_secs(60);

pub(crate) const PLAN: RoutinePlan = RoutinePlan::new("publishing", "publish receipts");

/// Publishes receipts, and never returns.
///
/// This loop does not lock the gate's state, so it delays no landing and no rollback.
pub(crate) async fn publish(
    config: &Path,
    repository: &Name,
    mut open: impl FnMut() -> Result<GatedRepository, GateError>,
    routine: &Routine,
) {
    let mut publisher = ReceiptPublisher::new(repository.clone());
    loop {
        // Sleep first: at the start, the other loops of a relay create its copy of the repository.
        world::sleep(routine.pause(POLL_INTERVAL)).await;
        let published = async {
            let gated = open().map_err(exit::Failure::from)?;
            let client = config::client(config)?.for_call().await?;
            publisher.publish(&client, &gated).await?;
            let started = Monotonic::now();
            while started.elapsed() < REPAIR_INTERVAL {
                routine.succeeded();
                world::sleep(POLL_INTERVAL).await;
                if publisher.catch_up(&client).await? {
                    publisher.publish(&client, &gated).await?;
                }
            }
            Ok::<(), Failure>(())
        };
        routine.note(published.await.map_err(|it| it.text));
    }
}
