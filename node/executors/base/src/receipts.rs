//! The loop in which `gate watch` and the relay publish receipts for `redlatch audit`.
//!
//! To *publish* a receipt is to commit it to a special ref of the repository, from which an auditor can fetch it.

use std::path::Path;
use std::time::Duration;

use redlatch_base::exit;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_client::audit::Publisher;
use redlatch_client::carrier::GatedRepository;
use redlatch_gate::GateError;
use redlatch_proto::v1;
use redlatch_terminal::output::note;
use redlatch_types::Name;
use tokio::sync::watch;

use crate::config;

/// Pause between two reads of the journal. The receipts of all landings during one pause go into one commit.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How often the receipts' ref is checked for damage, and the gate's files and the login of a forge are read again.
const REPAIR_INTERVAL: Duration = Duration::from_secs(60);
/// How long the published receipts may lag without a warning.
const LAG_MAX: Duration = Duration::from_secs(120);

/// Returns a warning if the publisher has been behind the journal for longer than `LAG_MAX`.
pub(crate) fn lag(repository: &str, since_caught_up: Duration) -> Option<v1::Fault> {
    (since_caught_up > LAG_MAX).then(|| v1::Fault {
        repository: repository.to_owned(),
        text: "lags in publishing receipts, so an audit cannot prove new landings".to_owned(),
        next: "Read its log".to_owned(),
        is_blocking: false,
    })
}

/// Publishes receipts, and never returns. Sends the time to `caught_up` whenever all receipts are published.
///
/// This loop does not lock the gate's state, so it delays no landing and no rollback.
pub(crate) async fn publish(
    config: &Path,
    repository: &Name,
    mut open: impl FnMut() -> Result<GatedRepository, GateError>,
    caught_up: &watch::Sender<Monotonic>,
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
                caught_up.send_replace(Monotonic::now());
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_lag_warns_and_blocks_no_landing() {
        assert_eq!(lag("demo", REPAIR_INTERVAL), None);
        assert!(lag("demo", 2 * LAG_MAX).is_some_and(|it| !it.is_blocking));
    }
}
