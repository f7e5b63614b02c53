//! The loop in which `gate watch` and the relay publish receipts for `redlatch audit`.

use std::path::Path;
use std::time::Duration;

use redlatch_base::exit;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_client::audit::Publisher;
use redlatch_client::queue::GatedRepository;
use redlatch_gate::GateError;
use redlatch_terminal::output::note;
use redlatch_types::Name;

use crate::config;

/// Pause between two looks at the journal. The landings of this time share one commit.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How often the ref is checked for damage, and the gate's files and the login of a forge are read again.
const REPAIR_INTERVAL: Duration = Duration::from_secs(60);

/// Publishes without end. It does not lock the gate's state, so it delays no landing and no rollback.
pub(crate) async fn publish(
    config: &Path,
    repository: &Name,
    mut open: impl FnMut() -> Result<GatedRepository, GateError>,
) {
    let mut publisher = Publisher::new(repository.clone());
    let mut last_fault = String::new();
    let mut pause = POLL_INTERVAL;
    loop {
        // Sleep first: at the start, the other loops of a relay create its copy of the repository.
        world::sleep(pause).await;
        let published = async {
            let gated = open().map_err(exit::Failure::from)?;
            let client = config::client(config)?.for_call().await?;
            publisher.publish(&client, &gated).await?;
            last_fault = String::new();
            pause = POLL_INTERVAL;
            let started = Monotonic::now();
            while started.elapsed() < REPAIR_INTERVAL {
                world::sleep(POLL_INTERVAL).await;
                if publisher.catch_up(&client).await? {
                    publisher.publish(&client, &gated).await?;
                }
            }
            Ok::<(), Failure>(())
        };
        if let Err(failure) = published.await {
            if failure.text != last_fault {
                note(&format!("redlatch: {repository}: cannot publish receipts yet: {}", failure.text));
            }
            last_fault = failure.text;
            // Back off, because a forge may limit the rate.
            pause = (pause * 2).min(REPAIR_INTERVAL);
        }
    }
}
